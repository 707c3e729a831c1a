//! Links the program to a fixed address.
//!
//! Otherwise the loader relocates 90,000 pointers at each start, which takes longer than the check of a small history.
//! The stack, the heap and the libraries still have random addresses. With `ELENCHUS_PIE=1` the program has one too.

use std::env;

fn main() {
    println!("cargo::rerun-if-env-changed=ELENCHUS_PIE");
    let is = |name: &str, value: &str| env::var(name).is_ok_and(|found| found == value);
    let is_static =
        env::var("CARGO_CFG_TARGET_FEATURE").is_ok_and(|features| features.contains("crt-static"));
    if is("CARGO_CFG_TARGET_OS", "linux")
        && is("CARGO_CFG_TARGET_ENV", "gnu")
        && !is_static
        && !is("ELENCHUS_PIE", "1")
    {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}
