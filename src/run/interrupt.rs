//! What a trial prints when the user interrupts it.

use super::launch::{Company, company};
use elenchus_host::signals::Listening;
use std::io;
use std::pin::Pin;

/// Resolves when the user wants the trial to end.
pub(super) type Stop = Pin<Box<dyn Future<Output = ()>>>;

/// Confirms the signal. The scheduler does that for all trials of a series.
pub(super) fn announce(more: &str) {
    if company() == Company::Alone {
        message!("\nelenchus: interrupted: healing faults and checking the history{more}");
    }
}

/// Waits for Ctrl-C until the first value is dropped; called inside the runtime that waits.
/// `by_force` is printed when a second Ctrl-C ends the process.
pub(super) fn listen(by_force: &'static str) -> io::Result<(Listening, Stop)> {
    let (listening, first) = Listening::begin(move || message!("\nelenchus: aborted; {by_force}"))?;
    let stop = async move {
        first.await;
        announce("; press Ctrl-C again to abort");
    };
    Ok((listening, Box::pin(stop)))
}
