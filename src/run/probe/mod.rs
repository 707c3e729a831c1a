//! The recovery probe: after the final reads, writes to fresh keys on all nodes until one succeeds.
//!
//! The writes are not operations of the history, so no workload checker or statistic sees them.
//! Their result is recorded in `probe` notes, which the recovery checker reads.

mod optional;
mod write;

pub(super) use optional::try_optional;
pub(super) use write::{ProbeWrite, SentWrites};

use super::any_workload::{AnyWorkload, Opaque};
use super::event_loop::{End, EventLoopError, Runner, stored_error};
use elenchus_checkers::recovery::RECOVERY_TIME_MAX;
use elenchus_core::generator::{Action, Context, Event, Generator, Next, What};
use elenchus_core::note::NoteKind;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::process::{NodeId, Slot};
use elenchus_core::time::Time;
use elenchus_core::world::Note;
use std::time::Duration;

/// How long writes are tried even if the final reads have used up [`RECOVERY_TIME_MAX`].
const TIME_MIN: Duration = Duration::from_secs(5);
/// The pause after a node's first failure. It doubles each time, up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// How a probe ended.
pub(super) enum Probed {
    /// A write succeeded, or there was none to try.
    Passed,
    /// With the last error.
    Failed(String),
    Interrupted,
}

/// Runs the probe. Slot `i` uses `nodes[i]`, and the final phase began at `final_phase`.
pub(super) fn run(
    runner: &mut Runner<'_, AnyWorkload>,
    write: Option<ProbeWrite>,
    nodes: &[NodeId],
    prefix: &str,
    final_phase: Time,
) -> Result<Probed, EventLoopError> {
    let Some(write) = write else {
        let why = "the workload sent no write, and requires no capability that includes one";
        return runner.note(&note(vec![("skipped", why.into())])).map(|()| Probed::Passed);
    };
    let until = (final_phase + RECOVERY_TIME_MAX).max(runner.now() + TIME_MIN);
    let mut probe = Probe {
        write,
        stem: &format!("{prefix}/probe"),
        until,
        nodes: vec![Attempts::default(); nodes.len()],
    };
    // Without notes, the checker knows that the cluster did not get its full time.
    let probed = probe.run(runner)?;
    if matches!(probed, Probed::Interrupted) {
        return Ok(probed);
    }
    for (node, attempts) in nodes.iter().zip(probe.nodes) {
        let mut fields = vec![
            ("node", node.to_string()),
            ("write", probe.write.name()),
            ("attempts", attempts.count.to_string()),
        ];
        fields.extend(attempts.accepted.map(|at| ("ok-ns", at.0.to_string())));
        if let Some((sent, error)) = attempts.failed {
            fields.extend([("failed-ns", sent.0.to_string()), ("error", error)]);
        }
        runner.note(&note(fields))?;
    }
    Ok(probed)
}

/// Runs the probe again on so many nodes, without notes. Its keys begin with `stem`.
pub(super) fn repeat(
    runner: &mut Runner<'_, AnyWorkload>,
    write: ProbeWrite,
    nodes: usize,
    stem: &str,
) -> Result<Probed, EventLoopError> {
    let until = runner.now() + RECOVERY_TIME_MAX;
    Probe { write, stem, until, nodes: vec![Attempts::default(); nodes] }.run(runner)
}

fn note(fields: Vec<(&'static str, String)>) -> Note {
    NoteKind::Probe.with(fields)
}

/// Generates one write at a time on each node.
struct Probe<'p> {
    write: ProbeWrite,
    stem: &'p str,
    /// No node is tried again after this time.
    until: Time,
    nodes: Vec<Attempts>,
}

impl Probe<'_> {
    fn run(&mut self, runner: &mut Runner<'_, AnyWorkload>) -> Result<Probed, EventLoopError> {
        if runner.run_unrecorded(self)? == End::Interrupted {
            return Ok(Probed::Interrupted);
        }
        if self.nodes.iter().any(|node| node.accepted.is_some()) {
            return Ok(Probed::Passed);
        }
        let last = self.nodes.iter().filter_map(|node| node.failed.clone()).max();
        Ok(Probed::Failed(last.map(|(_, error)| error).unwrap_or_default()))
    }
}

/// The writes to one node.
#[derive(Clone, Default)]
struct Attempts {
    count: u32,
    /// When the last one was sent.
    sent: Time,
    /// When the next one is due.
    due: Time,
    accepted: Option<Time>,
    /// When the last unsuccessful one was sent, and its error.
    failed: Option<(Time, String)>,
}

impl Generator<Opaque, Opaque> for Probe<'_> {
    fn next(&mut self, cx: &mut Context) -> Next<Opaque> {
        if self.nodes.iter().any(|node| node.accepted.is_some()) {
            return Next::Done;
        }
        let is_over = cx.now >= self.until;
        let mut wake = self.until;
        for (slot, node) in (0..).map(Slot).zip(&mut self.nodes).filter(|(slot, _)| cx.is_free(*slot)) {
            if node.count == 0 || (node.due <= cx.now && !is_over) {
                (node.count, node.sent) = (node.count + 1, cx.now);
                // An earlier attempt may still take effect, so each has its own key.
                let key = format!("{}-{}-{}", self.stem, slot.0, node.count);
                return Next::Invoke(slot, Action::Client(Opaque::probe(self.write.request(key))));
            }
            wake = wake.min(node.due);
        }
        if is_over { Next::Done } else { Next::Wait(Some(wake)) }
    }

    fn update(&mut self, _cx: &mut Context, event: &Event<Opaque, Opaque>) {
        let What::Done(_, outcome) = &event.what else { return };
        let node = &mut self.nodes[event.slot.0 as usize];
        let error = match outcome {
            Outcome::Ok(_) => return node.accepted = Some(event.time),
            Outcome::Fail(Failure::Refused(_)) => "refused, although the key is new".into(),
            Outcome::Fail(Failure::NotDone(cause)) | Outcome::Info(cause) => stored_error(cause).into_owned(),
        };
        node.failed = Some((node.sent, error));
        node.due = event.time + PAUSE_MIN.saturating_mul(2u32.saturating_pow(node.count - 1)).min(PAUSE_MAX);
    }
}
