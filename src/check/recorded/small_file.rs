//! Checks a small file in this process: a child process would take longer to start than the check.
//!
//! Only the bundled models are trusted with that, and only for a moment. Any other check is left to the child.

use super::{decide, input};
use crate::check::job::{Job, Judged};
use crate::check::process::watchdog::{Answer, Outcome};
use elenchus_checkers::models::catalogue;
use elenchus_core::budget::Budget;
use std::time::{Duration, Instant};

const BYTES_MAX: u64 = 64 << 10;
const TIME_MAX: Duration = Duration::from_millis(500);
/// A shorter timeout is enforced on a child.
const TIMEOUT_MIN: Duration = Duration::from_secs(2);
/// These need no search, so their time and memory are predictable for a file that is so many times larger.
const WEAK_LEVELS: ([&str; 3], u32) = (["read-committed", "read-atomic", "causal"], 48);

/// The outcome of a job; `None` if a child process must find it.
pub fn judge(job: &Job) -> Option<Outcome> {
    let is_bundled = job.model.as_deref().is_none_or(|name| catalogue::named(name).is_some());
    let has_tight_limits = job.memory_covers_history || job.timeout < TIMEOUT_MIN;
    let factor = match &job.conditions[..] {
        [level] if WEAK_LEVELS.0.contains(&level.as_str()) => WEAK_LEVELS.1,
        _ => 1,
    };
    if !is_bundled
        || has_tight_limits
        || job.report.is_some()
        || input::text_size(&job.history())? > BYTES_MAX * u64::from(factor)
    {
        return None;
    }
    let time = (TIME_MAX * factor).min(TIMEOUT_MIN);
    let began = Instant::now();
    let mut input = input::read(job).ok()?;
    let budget = Budget::new(time, job.memory);
    let budget = if job.evidence { budget } else { budget.with_evidence(Duration::ZERO) };
    let Judged { model, verdicts, lints, notes } = decide::judged(job, &input, &budget, false).ok()?;
    input.notes.extend(notes);
    // A check that came near its deadline may have left out evidence.
    (began.elapsed() < time / 2).then(|| Outcome {
        read: input.summary(),
        model,
        answer: Answer::Verdicts(verdicts),
        outline: None,
        lints,
        report: None,
    })
}
