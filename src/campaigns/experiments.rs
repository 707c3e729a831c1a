//! Runs the experiments of one investigation without a hunt around them, as `shrink` does.

use super::load::Load;
use super::scheduler::{LIVE_MIN, Stop, TICK};
use crate::check::judge::Judge;
use crate::registry::Registry;
use crate::reproduce::shrink::live::Investigation;
use crate::run::sharing::Parallelism;
use crate::terminal;
use elenchus_host::signals::EndSignals;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::channel;

/// Calls `on_run` with a line about each. It must be called before any thread is started.
pub(crate) fn run(
    registry: &Registry,
    investigation: &mut Investigation,
    mut parallelism: Parallelism,
    on_run: impl Fn(&str),
) -> Result<Option<Stop>, String> {
    let signals = EndSignals::take(true).map_err(|error| format!("cannot handle signals: {error}"))?;
    terminal::set_shared(parallelism.jobs_max() > 1);
    let (done, ended) = channel();
    let mut load = Load::new();
    let mut running = 0;
    std::thread::scope(|scope| {
        loop {
            let left = investigation.time_left().as_secs();
            terminal::set_status_prefix(format!("{}:{:02} left ", left / 60, left % 60));
            while !signals.received()
                && running < parallelism.jobs()
                && (running < LIVE_MIN || load.has_room_for_experiment())
                && let Some(experiment) = investigation.next(parallelism.jobs())
            {
                let mut watch = parallelism.watch();
                let done = done.clone();
                running += 1;
                load.note_start();
                scope.spawn(move || {
                    let run = || experiment.run(registry, &mut Judge::default(), &mut watch);
                    let finished = catch_unwind(AssertUnwindSafe(run));
                    let _ = done.send((finished, watch));
                });
            }
            if running == 0 {
                break;
            }
            let Ok((finished, watch)) = ended.recv_timeout(TICK) else { continue };
            let mut finished = finished.unwrap_or_else(|panic| resume_unwind(panic));
            running -= 1;
            if parallelism.learn(&watch) || signals.received() {
                finished.discard();
            }
            investigation.record(finished).inspect(|line| on_run(line));
        }
    });
    terminal::set_status_prefix(String::new());
    let failure = investigation.failure.clone().map(Stop::Failed);
    Ok(failure.or(signals.received().then_some(Stop::Interrupted)))
}
