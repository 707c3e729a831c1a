//! Measures `elenchus check` on a million operations in the format of Jepsen's Kafka workload.
//!
//! `cargo bench --bench kafka`. It needs Python, for the generator of the tests.

mod usage;

use std::process::{Command, Stdio};
use std::time::Instant;

const GENERATOR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/kafka/histories.py");

fn main() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("history.edn");
    let written = Command::new("python3").args([GENERATOR, "write", "1000000"]).arg(&path).status();
    assert!(written.expect("Python starts").success());

    let mut check = Command::new(env!("CARGO_BIN_EXE_elenchus"));
    check.args(["check", "--model", "kafka"]).arg(&path).stdout(Stdio::null());
    let began = Instant::now();
    let (status, cpu_seconds, kilobytes) = usage::wait(check.spawn().expect("the program starts"));
    assert_eq!(status, 0);
    println!("{:.1?}, {cpu_seconds:.1} s of CPU time, {} MB", began.elapsed(), kilobytes >> 10);
}
