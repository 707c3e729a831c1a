//! Checks that the elements added to a set stay in it.
//!
//! Each element is checked separately, as in Jepsen's set-full. It is *known* once its add was acknowledged,
//! or a read that contains it returned; every read that begins later must contain it. An element that a later
//! read misses is *stale* if a read that began still later contains it again, and *lost* if none does. A read
//! must not contain an element that was never added (*unexpected*), nor one twice (*duplicated*). An add in
//! doubt may take effect at any time or never, but once read its element must stay.
//!
//! Not checked: whether all reads together are in one order, which linearizability also requires.

mod element;
mod reads;

use crate::exhibits::count;
use crate::linearizability::Spent;
use crate::models::set::{SetOp, SetRet, SetVocabulary};
use crate::trial::final_phase;
use crate::vacuity::{Coverage, lacks_update, no_update};
use element::{Element, Status};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::Index;
use elenchus_core::figure;
use elenchus_core::history::{History, Malformed};
use elenchus_core::operation::Operation;
use elenchus_core::sorting::OrderBy;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use reads::Reads;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

type SetOperation = Operation<SetOp, SetRet>;

/// The checker.
#[derive(Clone, Copy, Debug)]
pub struct SetFull {
    linearizable: bool,
    is_trial: bool,
}

/// The name of the checker.
pub const NAME: &str = "set-full";
/// The number of anomalies of each class that are described; the others are counted.
const ANOMALIES_MAX: usize = 8;
/// The number of elements listed of each class.
const LISTED_MAX: usize = 32;

impl SetFull {
    /// A set must contain an element as soon as it is known: stale elements are violations.
    pub fn linearizable() -> SetFull {
        SetFull { linearizable: true, is_trial: false }
    }

    /// A set may contain an element later, but must not lose it: stale elements are only counted.
    pub fn eventual() -> SetFull {
        SetFull { linearizable: false, is_trial: false }
    }

    /// The same for a trial, in which only a final read shows that an eventually consistent set lost an element.
    #[must_use]
    pub fn of_trial(self) -> SetFull {
        SetFull { is_trial: true, ..self }
    }

    /// The verdict on operations given in the order of their calls.
    pub fn judge(&self, operations: &[SetOperation], budget: &Budget) -> Verdict {
        self.judge_from(&BTreeSet::new(), operations, budget)
    }

    /// The verdict if every set contains these elements before the first operation.
    pub(crate) fn judge_from(
        &self,
        initial: &BTreeSet<Value>,
        operations: &[SetOperation],
        budget: &Budget,
    ) -> Verdict {
        self.verdict(initial, operations, 0, budget)
    }

    fn verdict(
        &self,
        initial: &BTreeSet<Value>,
        operations: &[SetOperation],
        settled: Index,
        budget: &Budget,
    ) -> Verdict {
        let mut by_key: BTreeMap<&Value, Vec<&SetOperation>> = BTreeMap::new();
        for operation in operations {
            by_key.entry(operation.op.key()).or_default().push(operation);
        }
        let mut report = Report { linearizable: self.linearizable, settled, ..Report::default() };
        by_key.iter().for_each(|(key, own)| report.examine(key, initial, own, budget));
        report.verdict(by_key.len(), initial)
    }

    pub(crate) fn check_from(
        &self,
        initial: &BTreeSet<Value>,
        history: &History,
        budget: &Budget,
    ) -> Result<Verdict, Malformed> {
        self.check_with(initial, history, &|call| history.operation(&SetVocabulary, call).map(Some), budget)
    }

    /// Decodes one set at a time: decoded reads take many times the memory that they take in the history.
    pub(crate) fn check_with(
        &self,
        initial: &BTreeSet<Value>,
        history: &History,
        decode: &dyn Fn(Index) -> Result<Option<SetOperation>, Malformed>,
        budget: &Budget,
    ) -> Result<Verdict, Malformed> {
        let settled = match self.is_trial && !self.linearizable {
            true => final_phase(history).map_or(Index::MAX, |(index, _)| index),
            false => 0,
        };
        let mut by_key: BTreeMap<Value, Vec<Index>> = BTreeMap::new();
        for call in history.invocations() {
            if let Some(operation) = decode(call)? {
                by_key.entry(operation.op.key().clone()).or_default().push(call);
            }
        }
        let mut report = Report { linearizable: self.linearizable, settled, ..Report::default() };
        for (key, calls) in &by_key {
            let own = calls.iter().filter_map(|call| decode(*call).transpose());
            report.examine(key, initial, &Vec::from_iter(&own.collect::<Result<Vec<_>, _>>()?), budget);
        }
        Ok(report.verdict(by_key.len(), initial))
    }
}

impl Checker for SetFull {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        self.check_from(&BTreeSet::new(), history, budget)
    }
}

/// The results for all sets.
#[derive(Default)]
struct Report {
    linearizable: bool,
    /// Reads that begin before this position may lag behind.
    settled: Index,
    /// The number of elements that are missing from the last read, which began too early to show a loss.
    unsettled: usize,
    /// Whether an add succeeded, if there was any.
    has_added: Option<bool>,
    coverage: Coverage,
    reads: usize,
    /// For each set that was not examined, the limit that was reached.
    unexamined: Vec<Spent>,
    /// The number of elements with each status, by its name, and the first of them.
    statuses: BTreeMap<&'static str, (usize, Vec<String>)>,
    anomalies: Vec<(Status, Anomaly)>,
}

impl Report {
    fn examine(
        &mut self,
        key: &Value,
        initial: &BTreeSet<Value>,
        operations: &[&SetOperation],
        budget: &Budget,
    ) {
        for operation in operations {
            self.coverage.count(&operation.outcome);
            if matches!(operation.op, SetOp::Add { .. }) {
                self.has_added = self.has_added.max(Some(operation.outcome.is_ok()));
            }
        }
        let reads = match Reads::new(initial, operations, budget) {
            Ok(reads) => reads,
            Err(spent) => return self.unexamined.push(spent),
        };
        self.reads += reads.len();
        for operation in operations {
            if operation.outcome.is_ok() && matches!(operation.op, SetOp::Add { .. }) {
                self.coverage.mutation(reads.last_call().is_some_and(|call| operation.done < call));
            }
        }
        for element in reads.elements(operations) {
            let mut status = element.status();
            if status == Status::Lost && element.missing_from.is_some_and(|read| read.call < self.settled) {
                self.unsettled += 1;
                status = Status::Never;
            }
            let (number, listed) = self.statuses.entry(status.name()).or_default();
            *number += 1;
            if !matches!(status, Status::Stable | Status::Never) && listed.len() < LISTED_MAX {
                listed.push(element.value.to_string());
            }
            if status.breaks(self.linearizable) && *number <= ANOMALIES_MAX {
                self.anomalies.push((status, anomaly(key, &element, status)));
            }
        }
    }

    fn verdict(mut self, keys: usize, initial: &BTreeSet<Value>) -> Verdict {
        self.anomalies.order_by_key(|(status, _)| *status);
        let of = |status: Status| self.statuses.get(status.name()).map_or(0, |(number, _)| *number);
        let unchecked = self.unexamined.first().map(|spent| {
            format!("{} of {keys} sets were not checked: {}", self.unexamined.len(), spent.why())
        });
        let verdict = if let Some((_, first)) = self.anomalies.first() {
            let all: Vec<String> = Status::ALL
                .iter()
                .filter(|status| status.breaks(self.linearizable) && of(**status) > 0)
                .map(|status| format!("{} {}", of(*status), status.name()))
                .collect();
            let why = format!("{} (total: {})", first.sentence, all.join(", "));
            let mut verdict = Verdict::new(NAME, Validity::Invalid, why);
            verdict.class = Some(first.class.clone());
            match unchecked {
                Some(gap) => verdict.with(figure::NOT_SEARCHED, vec![gap]),
                None => verdict,
            }
        } else if let Some(why) = unchecked {
            Verdict::new(NAME, Validity::Unknown, why)
        } else if self.reads == 0 {
            Verdict::new(NAME, Validity::Unknown, "no read succeeded, so nothing was checked")
        } else if self.unsettled > 0 {
            let missing = count(self.unsettled, "missing element");
            Verdict::new(
                NAME,
                Validity::Unknown,
                format!("no final read succeeded, so {missing} may only be late"),
            )
        } else if lacks_update(self.has_added.into_iter(), !initial.is_empty()) {
            Verdict::new(NAME, Validity::Unknown, no_update("add"))
        } else if let Some(why) = self.coverage.vacuous() {
            Verdict::new(NAME, Validity::Unknown, why)
        } else {
            let (elements, reads) =
                (count(of(Status::Stable) + of(Status::Stale), "element"), count(self.reads, "read"));
            let why = match of(Status::Stale) {
                0 => format!("all {elements} that {reads} should contain are present"),
                stale => {
                    format!("no element was lost; {reads} showed {elements}, of which {stale} appeared late")
                }
            };
            Verdict::new(NAME, Validity::Valid, why)
        };
        let mut verdict = self.coverage.add_figures(verdict).with_figure("reads", self.reads);
        for status in Status::ALL {
            let (number, listed) = self.statuses.remove(status.name()).unwrap_or_default();
            verdict = verdict.with_figure(status.name(), number);
            if !listed.is_empty() {
                verdict = verdict.with_figure(&format!("{}_elements", status.name()), json!(listed));
            }
        }
        verdict.anomalies = self.anomalies.into_iter().map(|(_, anomaly)| anomaly).collect();
        verdict
    }
}

fn anomaly(key: &Value, element: &Element<'_>, status: Status) -> Anomaly {
    let set = if key.is_nil() { String::new() } else { format!(" of set {key}") };
    let (sentence, shown) = element.evidence(status, &set);
    let exhibit = |(operation, guilty): &(&SetOperation, bool)| {
        let mut exhibit = Exhibit::of(operation, element.describe(operation));
        exhibit.guilty = *guilty;
        exhibit
    };
    let mut operations: Vec<Exhibit> = shown.iter().map(exhibit).collect();
    operations.order_by_key(|exhibit| exhibit.call);
    operations.dedup_by_key(|exhibit| exhibit.call);
    Anomaly {
        class: status.name().to_owned(),
        key: (!key.is_nil()).then(|| key.to_string()),
        sentence,
        operations,
        context: Vec::new(),
    }
}

#[cfg(test)]
mod tests;
