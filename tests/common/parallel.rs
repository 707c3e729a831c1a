//! Runs the parts of a test at once, since trials mostly wait.
//!
//! Either each part takes its own [turn](super::live::turn), or the caller holds one for a few small parts. A part that
//! waits for a turn while its caller holds one can deadlock.

use std::thread;

/// Runs each case in its own thread. The threads are named after the test, for the message of a skip or a failure.
pub fn side_by_side<C: Send>(cases: impl IntoIterator<Item = C>, run: impl Fn(C) + Sync) {
    let test = thread::current().name().unwrap_or_default().to_owned();
    thread::scope(|scope| {
        for case in cases {
            thread::Builder::new().name(test.clone()).spawn_scoped(scope, || run(case)).expect("a thread");
        }
    });
}

/// The same for steps that have no code in common.
pub fn all_at_once(steps: &[&(dyn Fn() + Sync)]) {
    side_by_side(steps, |step| step());
}
