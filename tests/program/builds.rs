//! What differs between Cargo's profiles.

use crate::common::{Store, UNOPTIMISED, is_here, program_command, text};
use std::process::Command;

#[test]
fn only_an_unoptimised_program_says_so_and_only_once() {
    let store = Store::new("unoptimised");
    let notes = |words: &str| {
        let output = program_command().args(words.split(' ')).current_dir(&store.0).output().unwrap();
        String::from_utf8_lossy(&output.stderr).matches(UNOPTIMISED).count()
    };
    let expected = usize::from(cfg!(unoptimised));
    assert_eq!(notes("test --system memory --rate 100 --time-limit 200ms"), expected);
    assert_eq!(notes("check store/latest"), expected);
    assert_eq!(notes("list"), 0);
}

#[test]
fn only_development_builds_use_the_systems_openssl_and_only_if_it_is_installed() {
    if !is_here("bash") || !is_here("pkg-config") {
        return;
    }
    let libraries = Store::new("pkg-config");
    let is_vendored = |profile: &str| {
        let mut wrapper = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.cargo/rustc-wrapper"));
        wrapper.args(["echo", "--cfg", "feature=\"vendored\"", "--cfg", "other", "--out-dir"]);
        wrapper.arg(format!("/target/{profile}/build/openssl-sys-1"));
        wrapper.env("CARGO_PKG_NAME", "openssl-sys").env("CARGO_CRATE_NAME", "build_script_main");
        wrapper.env("PKG_CONFIG_LIBDIR", &libraries.0).env_remove("PKG_CONFIG_PATH");
        let arguments = text(&wrapper.output().expect("it starts").stdout);
        assert!(arguments.contains("--cfg other --out-dir"), "{arguments}");
        arguments.contains("vendored")
    };
    assert!(is_vendored("debug"));
    std::fs::write(libraries.0.join("openssl.pc"), "Name: OpenSSL\nDescription: TLS\nVersion: 3.0.0\n")
        .unwrap();
    assert_eq!(["debug", "hunt", "thorough", "release"].map(is_vendored), [false, false, false, true]);
}
