//! Runs libtest-mimic in test executables that also serve as their own child processes.

use libtest_mimic::{Arguments, Completion, Failed, Trial};
use std::process::ExitCode;

/// The options that take their value from the next argument.
const WITH_VALUE: [&str; 6] = ["--test-threads", "--skip", "--format", "--color", "--logfile", "-Z"];

/// Runs the tests that the command line selects, on `threads` threads unless it says otherwise.
///
/// libtest-mimic takes one filter only, but `cargo test --workspace -- a b` passes both to every
/// executable. As in libtest, a test runs if it matches any of them.
pub fn run(mut tests: Vec<Trial>, threads: usize) -> ExitCode {
    let mut words = std::env::args();
    let (mut options, mut filters) = (Vec::from_iter(words.next()), vec![]);
    while let Some(word) = words.next() {
        if !word.starts_with('-') {
            filters.push(word);
        } else if WITH_VALUE.contains(&word.as_str()) {
            options.extend([word].into_iter().chain(words.next()));
        } else {
            options.push(word);
        }
    }
    let mut arguments = Arguments::from_iter(options);
    arguments.test_threads.get_or_insert(threads);
    let with_filter = |filter| Arguments { filter: Some(filter), ..arguments.clone() };
    let filters: Vec<Arguments> = filters.into_iter().map(with_filter).collect();
    tests.retain(|test| filters.is_empty() || filters.iter().any(|filter| !filter.is_filtered_out(test)));
    libtest_mimic::run(&arguments, tests).exit_code()
}

/// A test that may find that it cannot run on this machine. That is printed like any other skip.
#[allow(dead_code, reason = "not every executable has such tests")]
pub fn skippable(
    name: impl Into<String>,
    test: impl FnOnce() -> Result<Completion, Failed> + Send + 'static,
) -> Trial {
    let name = name.into();
    Trial::ignorable_test(name.clone(), move || {
        let completion = test()?;
        if let Completion::Ignored { reason: Some(why) } = &completion {
            crate::needs::print_skipped(&name, why);
        }
        Ok(completion)
    })
}
