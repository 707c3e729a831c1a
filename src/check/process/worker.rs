//! The child process that reads and checks histories, one job after the other.
//!
//! Everything that may hang, crash or use much memory happens here. Only the parent prints results.

use super::trial_job::{self, JudgedTrial};
use super::{limits, memory};
use crate::check::job::{Job, Judged, Message, Read, Request};
use crate::check::recorded::{decide, input, page};
use crate::registry::Registry;
use elenchus_core::budget::Budget;
use elenchus_core::history::History;
use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

/// Checks one job, or all jobs from standard input. Fails if a pipe to the parent breaks.
pub fn run(job: Option<&str>, registry: &Registry) -> io::Result<()> {
    limits::prepare();
    let judged_trial = &mut None;
    match job {
        Some(job) => answer(job, registry, judged_trial),
        // The job of a running trial reads standard input too, so that it is not locked here.
        None => std::iter::from_fn(|| io::stdin().lines().next())
            .try_for_each(|job| answer(&job?, registry, judged_trial)),
    }
}

/// Answers one request. An error only means that the parent has closed the pipe.
fn answer(request: &str, registry: &Registry, judged_trial: &mut Option<JudgedTrial>) -> io::Result<()> {
    match serde_json::from_slice(request.as_bytes()) {
        Ok(Request::Judge(job)) => {
            *judged_trial = None;
            let judged = catch_unwind(AssertUnwindSafe(|| judge(&job, registry, judged_trial)));
            judged.unwrap_or_else(|_| send(&Message::Broken("the program panicked".into())))?;
        }
        Ok(Request::Exhibits(events)) => {
            judged_trial.as_ref().map_or(Ok(()), |trial| trial.exhibits(&events))?
        }
        Ok(Request::Report) => judged_trial.take().map_or(Ok(()), JudgedTrial::report)?,
        Err(e) => send(&Message::Broken(format!("unreadable job: {e}")))?,
    }
    send(&Message::Done)
}

/// Sends a message to the parent.
pub fn send(message: &Message) -> io::Result<()> {
    let mut line = serde_json::to_vec(message).map_err(io::Error::other)?;
    line.push(b'\n');
    let mut out = io::stdout().lock();
    out.write_all(&line)?;
    out.flush()
}

/// Memory that is not counted: that of the program, and the arenas that the allocator creates for threads.
const SLACK: usize = 256 << 20;
/// Memory for the typed operation of one event.
const EVENT: usize = 512;

fn judge(job: &Job, registry: &Registry, judged_trial: &mut Option<JudgedTrial>) -> io::Result<()> {
    let began = Instant::now();
    let on_disk = std::fs::metadata(job.history()).map_or(0, |data| data.len() as usize);
    limits::grow_by(SLACK.saturating_add(job.memory).saturating_add(on_disk.saturating_mul(4)));
    if job.trial {
        return trial_job::judge(job, registry, began, judged_trial);
    }
    let input = match input::read(job) {
        Ok(input) => input,
        Err(why) => return send(&Message::Refused(why)),
    };
    let bytes = limits::held_by(std::process::id());
    send(&Message::Read(Read { bytes, ..input.summary() }))?;
    allow(job, &input.recording.history, 0);
    let mut budget = budget(job, began);
    if job.memory_covers_history {
        budget.memory_max = job.memory.saturating_sub(bytes.saturating_sub(memory::PROGRAM));
    }
    let judged = match decide::judged(job, &input, &budget, true) {
        Ok(judged) => judged,
        Err(why) => return send(&Message::Refused(why)),
    };
    limits::lift();
    send(&Message::Judged(Judged {
        model: judged.model.clone(),
        verdicts: judged.verdicts.clone(),
        ..judged
    }))?;
    match &job.report {
        None => Ok(()),
        Some(folder) => {
            let page = page::write(folder.as_ref(), job, &input, judged.model.as_deref(), &judged.verdicts);
            send(&Message::Reported(page))
        }
    }
}

/// Raises the memory limit to what the job allows, in addition to what is in use and `more`.
pub fn allow(job: &Job, history: &History, more: usize) {
    let needed = history.len().saturating_mul(EVENT);
    limits::grow_by(SLACK.saturating_add(job.memory).saturating_add(needed).saturating_add(more));
}

/// The budget of the check. After an earlier crash it includes the time for reading, and only one part is
/// examined at a time, so that the next crash can be attributed to a part.
pub fn budget(job: &Job, began: Instant) -> Budget {
    let budget = match &job.earlier {
        None => Budget::new(job.timeout, job.memory),
        Some(_) => Budget::new(job.timeout.saturating_sub(began.elapsed()), job.memory).with_threads(1),
    };
    if job.evidence { budget } else { budget.with_evidence(Duration::ZERO) }
}
