//! Reports what a check has decided while it runs: at once if the last report was long ago, otherwise a
//! little later, so that reports take little time.
//!
//! If an earlier process has crashed with this job, each part is announced before it is examined, so that the
//! next crash shows which part causes it. Parts that an earlier process has decided are not examined again.

use super::worker::send;
use crate::check::job::{Decisions, Earlier, Job, Message};
use elenchus_core::checker::{Decided, Known, Watch};
use elenchus_core::verdict::Validity;
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// Runs a check, and reports its decisions meanwhile.
pub fn watched<T>(job: &Job, check: impl FnOnce(&dyn Watch) -> T) -> T {
    let reporter = Reporter::after(job.earlier.as_ref());
    std::thread::scope(|scope| {
        scope.spawn(|| reporter.send_delayed());
        // The reporting thread must end, even if the check panics.
        let _end = EndOnDrop(&reporter);
        check(&reporter)
    })
}

/// A file that reports how much of it was read.
pub struct ReportedFile {
    file: File,
    read: u64,
}

impl ReportedFile {
    /// The bytes between two reports.
    const STEP: u64 = 1 << 22;

    pub fn open(path: &Path) -> io::Result<ReportedFile> {
        Ok(ReportedFile { file: File::open(path)?, read: 0 })
    }
}

impl Read for ReportedFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read(buffer)?;
        self.read += count as u64;
        if self.read % Self::STEP < count as u64 {
            send(&Message::Reading(self.read))?;
        }
        Ok(count)
    }
}

#[derive(Default)]
struct Reporter {
    /// The decisions of earlier processes; `None` if there were none.
    known: Option<HashMap<usize, Known>>,
    state: Mutex<State>,
    news: Condvar,
}

#[derive(Default)]
struct State {
    /// Decisions that were not reported yet.
    news: Decisions,
    /// When the last report was sent.
    said: Option<Instant>,
    /// Whether there is anything to report.
    stale: bool,
    ended: bool,
    /// How many anomalies were reported.
    anomalies: usize,
    /// How many checkers have begun; each begins with its part 0.
    checkers: usize,
}

/// The least time between two reports.
const INTERVAL: Duration = Duration::from_millis(20);
/// The most anomalies that are reported.
const ANOMALIES_MAX: usize = 8;

impl Watch for Reporter {
    fn begins(&self, part: usize) -> Option<Known> {
        if part > 0 && self.known.is_none() {
            return None;
        }
        let checkers = {
            let mut state = self.state();
            state.checkers += usize::from(part == 0);
            state.checkers
        };
        let known = self.known.as_ref()?.get(&part).cloned();
        // Another checker uses the same numbers for its parts, so that a valid part of one says nothing about
        // the other.
        let known = known.filter(|known| *known != Known::Valid || checkers == 1);
        if known.is_none() {
            // If the parent has closed the pipe, this process will be ended soon.
            let _ = send(&Message::Begun(part));
        }
        known
    }

    fn decided(&self, part: Decided) {
        let mut state = self.state();
        state.news.parts = part.parts;
        state.news.mixed = state.checkers > 1;
        let list = match part.validity {
            Validity::Valid => &mut state.news.valid,
            Validity::Unknown => &mut state.news.unknown,
            Validity::Invalid => &mut state.news.invalid,
        };
        list.push(part.part);
        // A violation is reported at once, so that a crash cannot lose it.
        let urgent = part.validity == Validity::Invalid && state.anomalies < ANOMALIES_MAX;
        if urgent {
            state.anomalies += 1;
            state.news.anomalies.extend(part.anomaly.map(|anomaly| (part.part, anomaly)));
        }
        let was_stale = std::mem::replace(&mut state.stale, true);
        if urgent
            || self.known.is_some()
            || !was_stale && state.said.is_none_or(|said| said.elapsed() >= INTERVAL)
        {
            state.say();
        } else if !was_stale {
            self.news.notify_one();
        }
    }
}

impl Reporter {
    fn after(earlier: Option<&Earlier>) -> Reporter {
        let known = earlier.map(|Earlier { valid, crashing, .. }| {
            let valid = valid.iter().map(|part| (*part, Known::Valid));
            let crashing = crashing.iter().map(|(part, why)| (*part, Known::Hopeless(why.clone())));
            valid.chain(crashing).collect()
        });
        Reporter { known, ..Reporter::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no thread panics while it holds the lock")
    }

    /// Sends the reports that were delayed.
    fn send_delayed(&self) {
        let mut state = self.state();
        while !state.ended {
            state = if state.stale {
                self.news.wait_timeout(state, INTERVAL).expect("no thread panics while it holds the lock").0
            } else {
                self.news.wait(state).expect("no thread panics while it holds the lock")
            };
            if state.stale && state.said.is_none_or(|said| said.elapsed() >= INTERVAL) {
                state.say();
            }
        }
    }
}

impl State {
    fn say(&mut self) {
        // If the parent has closed the pipe, this process will be ended soon.
        let _ = send(&Message::Decided(std::mem::take(&mut self.news)));
        self.said = Some(Instant::now());
        self.stale = false;
    }
}

struct EndOnDrop<'a>(&'a Reporter);

impl Drop for EndOnDrop<'_> {
    fn drop(&mut self) {
        self.0.state().ended = true;
        self.0.news.notify_one();
    }
}
