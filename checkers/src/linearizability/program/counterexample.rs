//! The few operations that show why a key is not linearizable, and the model's states between them.
//!
//! The usual witness lets all other operations happen at any time, with any result. A user's model may learn from results
//! what the state is, such as the id that a server chose, so such operations would contradict each other falsely. The
//! counterexample therefore follows the longest valid order. It names the update after which the failed operation's result
//! is no longer possible, and the operation that forces this update to come first.

use super::calls::{Recorded, contains, has_failed};
use super::contest::Contest;
use super::session::{Session, Stop};
use super::timeline::{Task, Timeline};
use crate::anomaly_names::anomaly_name;
use crate::exhibits;
use elenchus_core::event::Index;
use elenchus_core::figure::ModelState;
use elenchus_core::outcome::Outcome;
use elenchus_core::program::one_line;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Anomaly, Exhibit};
use std::collections::BTreeSet;

/// The most steps that are tried at once.
const TRIED_MAX: usize = 2_000;
/// The most updates that are shown before a result that was never possible.
const UPDATES_MAX: usize = 3;
/// The most failed or indeterminate operations that are shown because the result has their argument.
const SOURCES_MAX: usize = 2;
/// How many of the last states are shown, in addition to those around the decisive update.
const STATES_MAX: usize = 6;
/// The most concurrent operations that are drawn beside the counterexample.
const CONTEXT_MAX: usize = 6;
/// The longest text of a state in the sentence, in characters.
const STATE_IN_SENTENCE_MAX: usize = 200;

#[derive(Clone)]
pub(super) struct Counterexample {
    pub anomaly: Anomaly,
    pub states: Vec<ModelState>,
    /// The updates of the longest valid order, as positions among the operations of the key.
    pub order: Vec<usize>,
}

/// The longest valid order of a refuted key.
struct Order<'k> {
    operations: &'k [&'k Recorded],
    timeline: &'k Timeline,
    updates: Vec<&'k Task>,
    /// The state before each update, and the last one.
    states: Vec<u32>,
    failed: &'k Task,
}

/// The class of a violation, such as `stale-get-balance-result`. Campaigns accept it by this name.
fn class(failed: &Recorded, was_possible: bool) -> String {
    let name = failed.op.name().to_lowercase();
    let words = Vec::from_iter(name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()));
    format!("{}-{}-result", if was_possible { "stale" } else { "impossible" }, words.join("-"))
}

/// The anomaly that names only the operation which no order explains.
fn plain(class: String, key: Option<&str>, failed: &Recorded, text: String) -> Anomaly {
    let of_key = key.map(|key| format!(" of key {key}")).unwrap_or_default();
    let sentence = format!(
        "{}: no order of the operations explains `{text}`{of_key} by process {}",
        anomaly_name(&class),
        failed.process
    );
    let operations = vec![Exhibit { guilty: true, ..Exhibit::of(failed, text) }];
    Anomaly { class, key: key.map(str::to_owned), sentence, operations, context: Vec::new() }
}

/// `needs_evidence` says whether a violation of some class needs more than its failed operation.
pub(super) fn find(
    key: Option<&str>,
    operations: &[&Recorded],
    (contest, failed): (&Contest, &Task),
    session: &mut Session<'_>,
    needs_evidence: impl FnOnce(&str) -> bool,
) -> Result<Counterexample, Stop> {
    let order = Order::of(operations, contest, failed);
    let decisive = order.decisive_update(session)?;
    let failed = operations[order.failed.at as usize];
    let class = class(failed, decisive.is_some());
    if !needs_evidence(&class) {
        let anomaly = plain(class, key, failed, failed.op.text(&failed.outcome));
        return Ok(Counterexample { anomaly, states: Vec::new(), order: Vec::new() });
    }
    let mut shown = match decisive {
        Some(update) => order.around(update, session)?,
        None => order.since_last_success(),
    };
    shown.insert(order.failed.at);

    let last = order.updates.len();
    let mut moments = BTreeSet::from_iter(last.saturating_sub(STATES_MAX - 1)..=last);
    moments.extend(decisive.iter().flat_map(|update| [*update, update + 1]));
    let states = Vec::from_iter(moments.iter().map(|moment| order.states[*moment]));
    let update_before = |moment: usize| moment.checked_sub(1).map(|at| order.updates[at].at);
    let context = order.context(&shown);
    let described =
        shown.iter().chain(&context).copied().chain(moments.iter().filter_map(|it| update_before(*it)));
    let described =
        Vec::from_iter(described.filter_map(|at| order.timeline.tasks.iter().find(|task| task.at == at)));
    let texts = session.show(&states, &Vec::from_iter(described.iter().map(|task| task.operation)))?;
    let text = |at: u32| {
        let own =
            described.iter().position(|task| task.at == at).and_then(|place| texts.operations[place].clone());
        let Recorded { op, outcome, .. } = operations[at as usize];
        own.unwrap_or_else(|| op.text(outcome))
    };
    let exhibit = |at: &u32| Exhibit {
        guilty: *at == order.failed.at,
        ..Exhibit::of(operations[*at as usize], text(*at))
    };

    let mut anomaly = plain(class, key, failed, text(order.failed.at));
    let when = match decisive {
        Some(update) => format!("was last possible before `{}`", text(order.updates[update].at)),
        None => "was never possible".to_owned(),
    };
    let state = one_line(texts.states.last().map_or("", String::as_str), STATE_IN_SENTENCE_MAX);
    anomaly.sentence +=
        &format!("; in the longest valid order, that result {when}, and the state is `{state}`");
    anomaly.operations = shown.iter().map(exhibit).collect();
    anomaly.context = context.iter().map(exhibit).collect();
    let row = |(moment, state): (&usize, &String)| ModelState {
        updates: *moment,
        after: update_before(*moment).map(text),
        state: state.clone(),
        allows_result: decisive == Some(*moment),
    };
    Ok(Counterexample {
        anomaly,
        states: moments.iter().zip(&texts.states).map(row).collect(),
        order: order.updates.iter().map(|task| task.at as usize).collect(),
    })
}

impl<'k> Order<'k> {
    fn of(operations: &'k [&'k Recorded], contest: &'k Contest, failed: &'k Task) -> Order<'k> {
        let timeline = &contest.timeline;
        let (updates, states) = contest.refutation().longest_order();
        Order {
            operations,
            timeline,
            updates: updates.iter().map(|task| timeline.task(*task)).collect(),
            states,
            failed,
        }
    }

    /// The update that ended the last state in which the failed operation was possible.
    fn decisive_update(&self, session: &mut Session<'_>) -> Result<Option<usize>, Stop> {
        let earlier = &self.states[..self.updates.len()];
        for (number, states) in earlier.chunks(TRIED_MAX).enumerate().rev() {
            let steps = Vec::from_iter(states.iter().map(|state| (*state, self.failed.operation)));
            let answers = session.probe(&steps)?.unwrap_or_default();
            if let Some(at) = answers.iter().rposition(|next| !next.states().is_empty()) {
                return Ok(Some(number * TRIED_MAX + at));
            }
        }
        Ok(None)
    }

    /// The decisive update, the one before it if that had made the result possible, and an operation that shows the
    /// effect of the decisive update before the failed one began.
    fn around(&self, decisive: usize, session: &mut Session<'_>) -> Result<BTreeSet<u32>, Stop> {
        let update = self.updates[decisive];
        let mut shown = BTreeSet::from([update.at]);
        if let Some(previous) = decisive.checked_sub(1) {
            let before =
                session.probe(&[(self.states[previous], self.failed.operation)])?.unwrap_or_default();
            if before.iter().all(|next| next.states().is_empty()) {
                shown.insert(self.updates[previous].at);
            }
        }
        if update.done < self.failed.call {
            return Ok(shown);
        }
        let is_between = |task: &&Task| update.call < task.done && task.done < self.failed.call;
        let is_earlier_update =
            |task: &Task| self.updates[..decisive].iter().any(|other| other.at == task.at);
        let between = self.timeline.tasks.iter().rev().filter(is_between).take(TRIED_MAX);
        let between = Vec::from_iter(between.filter(|task| !is_earlier_update(task)));
        let steps = Vec::from_iter(between.iter().map(|task| (self.states[decisive], task.operation)));
        let answers = session.probe(&steps)?.unwrap_or_default();
        let observer =
            between.iter().zip(answers).find(|(_, next)| next.states().is_empty()).map(|(task, _)| *task);
        let later_update = self.updates[decisive..].iter().copied().find(|task| task.done < self.failed.call);
        shown.extend(observer.or(later_update).map(|task| task.at));
        Ok(shown)
    }

    /// The last success of the failed function, the updates since then, and the operations without a result whose
    /// arguments are in the failed one's result.
    fn since_last_success(&self) -> BTreeSet<u32> {
        let failed = self.operations[self.failed.at as usize];
        let is_success =
            |other: &&Recorded| other.op.f == failed.op.f && other.outcome.is_ok() && other.precedes(failed);
        let success = self.operations.iter().rposition(is_success);
        let since: Index = success.map_or(0, |at| self.operations[at].call);
        let updates = self.updates.iter().rev().take_while(|task| task.done > since).take(UPDATES_MAX);

        let is_seen = |argument: &Value| {
            !argument.is_nil() && matches!(&failed.outcome, Outcome::Ok(result) if contains(result, argument))
        };
        let is_source = |at: &usize| {
            let other = self.operations[*at];
            (has_failed(other) || other.outcome.is_info())
                && other.call < failed.done
                && is_seen(&other.op.value)
        };
        let sources = (0..self.operations.len()).rev().filter(is_source).take(SOURCES_MAX);
        let others = success.into_iter().chain(sources).map(|at| at as u32);
        updates.map(|task| task.at).chain(others).collect()
    }

    /// The other operations that are nearest to the failed one.
    fn context(&self, shown: &BTreeSet<u32>) -> Vec<u32> {
        let others = Vec::from_iter(self.timeline.tasks.iter().filter(|task| !shown.contains(&task.at)));
        let intervals = Vec::from_iter(others.iter().map(|task| (task.call, task.done)));
        let nearest =
            exhibits::nearest_intervals(&intervals, (self.failed.call, self.failed.done), CONTEXT_MAX);
        nearest.into_iter().map(|at| others[at].at).collect()
    }
}
