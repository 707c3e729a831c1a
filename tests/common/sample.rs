//! The size of tests that try many cases.
//!
//! `cargo test` is unoptimised, so such a test runs a sample of its cases there, and always the same one. `.ci/full`
//! sets `ELENCHUS_THOROUGH`, and runs all of them in an optimised build.

#![allow(dead_code)] // Each test binary uses a part of this.

use std::ops::{Div, Range};

/// Whether all cases are wanted.
pub fn is_thorough() -> bool {
    std::env::var_os("ELENCHUS_THOROUGH").is_some()
}

/// A number of cases, or another size of a test.
pub fn size<T>(sample: T, thorough: T) -> T {
    if is_thorough() { thorough } else { sample }
}

/// A large number of cases, or a twentieth of it in a sample. Bounds on how often something happens take it too.
pub fn scaled<T: From<u8> + Div<Output = T>>(thorough: T) -> T {
    thorough / T::from(size(20, 1))
}

/// The first seeds, unless `ELENCHUS_SEEDS` selects others.
pub fn seeds(sample: u64, thorough: u64) -> Range<u64> {
    selected_seeds().unwrap_or(0..size(sample, thorough))
}

/// The seeds in `ELENCHUS_SEEDS`, which is `FROM..TO` or a count.
pub fn selected_seeds() -> Option<Range<u64>> {
    let text = std::env::var("ELENCHUS_SEEDS").ok()?;
    let (from, to) = text.split_once("..").unwrap_or(("0", &text));
    let number = |text: &str| text.parse().expect("ELENCHUS_SEEDS is FROM..TO or a count");
    Some(number(from)..number(to))
}
