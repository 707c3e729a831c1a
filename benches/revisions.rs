//! Measures `elenchus check` on histories of the `revisions` workload, of which 2% are indeterminate.
//!
//! `cargo bench --bench revisions`. The table has the CPU time and peak memory of the whole command.

mod usage;

use std::process::{Command, Stdio};

fn main() {
    let store = tempfile::tempdir().expect("a temporary directory");
    let run = |arguments: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_elenchus"));
        command.args(arguments.split(' ')).current_dir(&store).stdout(Stdio::null());
        let (status, seconds, memory) = usage::wait(command.spawn().expect("the program starts"));
        assert_eq!(status, 0, "{arguments}");
        (seconds, memory >> 10)
    };
    println!(
        "| Trial | Operations | File (MB) | CPU time (s) | Memory (MB) | Bytes per operation |\n|---|---|---|---|---|---|"
    );
    for flags in ["--time-limit 70s --without watches", "--time-limit 50s"] {
        run(&format!("test --system memory -w revisions --rate 20000 --seed 1 --store . {flags}"));
        let path = store.path().join("history.jsonl");
        std::fs::rename(store.path().join("latest/history.jsonl"), &path).expect("the trial has a history");
        let (seconds, memory) = run("check history.jsonl");
        let text = std::fs::read_to_string(path).expect("it was just checked");
        println!(
            "| `{flags}` | {} | {} | {seconds:.1} | {memory} | {} |",
            text.lines().count() / 2,
            text.len() >> 20,
            ((memory as usize) << 20) / (text.lines().count() / 2)
        );
    }
}
