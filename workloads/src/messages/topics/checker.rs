//! The checker `kafka`, for the histories of a real driver.

use super::losses::FinalReads;
use super::step_table::{Marker, StepTable};
use super::steps::{self, is_committed, sends};
use super::syntax::has_steps;
use super::{group, order, read_steps, story, transactions};
use crate::messages::log::rules::{self, Log, Logs};
use crate::recorded::operations;
use crate::recorded::{Findings, Placement, Recorded, count, json};
use elenchus_checkers::story::Story;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::Index;
use elenchus_core::history::{EventRef, History, Malformed};
use elenchus_core::verdict::Verdict;
use std::time::Duration;

/// These cause other anomalies, such as skipped and reused offsets.
const CAUSES: [&str; 4] = ["unfenced-producer", "torn-transaction", "G1a", "lost-write"];

/// Its time is about linear in the size of the history, so it needs no budget.
pub(in crate::messages) struct Kafka {
    pub loss_timeout: Duration,
}

impl Checker for Kafka {
    fn name(&self) -> &str {
        "kafka"
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        // A driver talks to all brokers, so its own node says nothing.
        let placement = Placement::default();
        let mut recorded = Recorded::with(operations(history, without_steps).collect(), history, &placement)
            .described_by(story::describe);
        let steps = read_steps::all(&recorded.ops, history)?;
        steps.attach(&mut recorded.ops);
        let mut findings = Findings::new(&recorded);
        let mut logs = rules::collect(&mut findings, steps::of_logs);
        logs.values_mut().for_each(Log::keep_only_records);
        validate_messages(&recorded, &steps, &logs)?;
        transactions::infer_commits(&mut findings, &mut logs);

        let finals = FinalReads::of(&recorded, &logs, self.loss_timeout);
        transactions::check_atomicity(&mut findings, &logs, &finals);
        let (whole, losses) = finals.check(&mut findings, &logs);
        for log in logs.values() {
            transactions::check_origins(&mut findings, log);
            rules::check_unknown(&mut findings, log);
        }
        transactions::check_cycles(&mut findings, &logs);
        order::check_sends(&mut findings, &logs);
        logs.values().for_each(|log| rules::check_append_order(&mut findings, log));
        order::check_polls(&mut findings, &logs);
        order::check_starts(&mut findings, &logs);
        let consumed = group::check(&mut findings, &logs, &finals);

        findings.prefer(&CAUSES);
        let parts: Result<Vec<Option<String>>, String> =
            [whole.map(Some), count_transactions(&recorded), consumed].into_iter().collect();
        let verdict = findings
            .headline(self.name(), parts.map(|parts| Vec::from_iter(parts.into_iter().flatten()).join("; ")));
        let stories = Vec::from_iter(
            verdict.anomalies.iter().map(|anomaly| story::of(anomaly, &recorded, &logs, &finals)),
        );
        Ok(Story::add_all(&stories, losses.add_to(verdict)))
    }
}

/// The history would keep each value that it has to unpack.
fn without_steps(history: &History, index: Index) -> EventRef<'_> {
    let event = history.event_without_value(index);
    if has_steps(event.f) { event } else { history.event(index) }
}

/// A message must identify its send.
fn validate_messages(
    recorded: &Recorded<'_>,
    steps: &StepTable,
    logs: &Logs<'_, '_>,
) -> Result<(), Malformed> {
    let distinct =
        logs.values().flat_map(|log| &log.messages).filter(|message| message.append.is_some()).count();
    let mut all = recorded.ops.iter().flat_map(|op| sends(op).map(move |sent| (op, sent)));
    if steps.sends() == distinct {
        return Ok(());
    }
    let mut seen = std::collections::BTreeSet::new();
    all.find(|(_, sent)| !seen.insert((sent.key, sent.message))).map_or(Ok(()), |(op, sent)| {
        let what =
            format!("expected unique messages, but {} is sent to {} again", json(sent.message), sent.key);
        Err(Malformed { index: op.call.index, what })
    })
}

fn count_transactions(recorded: &Recorded<'_>) -> Result<Option<String>, String> {
    let mut all = 0;
    let mut committed = 0;
    let mut aborted = 0;
    let mut fenced = 0;
    for op in recorded.ops.iter().filter(|op| steps::is_transaction(op)) {
        let was_ended_by = |marker| op.ok().is_some() && op.steps.has(marker);
        all += 1;
        committed += usize::from(is_committed(op));
        aborted += usize::from(was_ended_by(Marker::Abort) || op.has_failed());
        fenced += usize::from(was_ended_by(Marker::Fence));
    }
    match committed {
        0 if all == 0 => Ok(None),
        0 => Err("no transaction committed, so transactions were not checked".into()),
        _ => Ok(Some(format!(
            "{} committed, {aborted} aborted and {fenced} fenced",
            count(committed, "transaction")
        ))),
    }
}
