//! Checks a store whose revisions order all writes, and its watches, against
//! [etcd's guarantees](https://etcd.io/docs/v3.5/learning/api_guarantees/).
//!
//! Revisions give the order, so nothing is searched but the places of indeterminate deletes. They need not be
//! consecutive: other clients may write other keys.
//!
//! | module | step |
//! |---|---|
//! | `operations` | decodes the history into a compact form |
//! | `log` | finds the write of each revision, and compares the order with real time |
//! | `snapshots` | compares ranges and conditions with that log |
//! | `deletes` | explains the remaining absences by indeterminate deletes |
//! | `watches` | compares each watch with the completed log |
//! | `coverage` | decides whether a pass means anything |
//! | `words`, `chart` | describe a violation |

mod chart;
mod coverage;
mod deletes;
mod log;
mod operations;
mod snapshots;
#[cfg(test)]
mod tests;
mod watches;
mod words;

pub use chart::Chart;

use crate::anomaly_names::name_anomalies;
use crate::trial::{Placement, final_phase};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::coordination::{Coordination, Op, Reply, Revision};
use elenchus_core::history::{History, Malformed};
use elenchus_core::process::NodeId;
use elenchus_core::sorting::OrderBy;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use log::Log;
use operations::Operation;
use watches::Watch;

/// The checker's name in verdicts. Each of its anomalies has its own class, and probably its own cause.
pub const NAME: &str = "revisions";

/// An operation with all that the history says of it.
pub(crate) type Decoded = elenchus_core::operation::Operation<Op, Reply>;

/// The checker of the `revisions` workload.
pub struct Revisions(Placement);

struct Violation<'h> {
    class: &'static str,
    sentence: String,
    /// The middle of its chart.
    revision: Revision,
    guilty: &'h Operation,
    proof: Vec<&'h Operation>,
    /// Its position among all watches, if a watch is at fault.
    watch: Option<usize>,
}

impl<'h> Violation<'h> {
    fn new(class: &'static str, guilty: &'h Operation, revision: Revision, sentence: String) -> Self {
        Violation { class, sentence, revision, guilty, proof: Vec::new(), watch: None }
    }

    fn given(mut self, proof: impl IntoIterator<Item = &'h Operation>) -> Self {
        self.proof.extend(proof);
        self
    }

    fn anomaly(&self, log: &Log<'_>, watches: &[Watch<'_>]) -> Anomaly {
        let proof = Vec::from_iter(self.proof.iter().map(|operation| log.decoded(operation)));
        let mut anomaly =
            anomaly(self.class, self.sentence.clone(), &log.decoded(self.guilty), proof.iter().collect());
        for operation in self.proof.iter().chain([&self.guilty]) {
            let of_watch = self.watch.and_then(|at| watches[at].describe(operation, self.revision));
            let text =
                of_watch.or_else(|| words::events(operation.messages().iter(), self.revision_in(operation)));
            let exhibit = anomaly.operations.iter_mut().find(|exhibit| exhibit.call == operation.call);
            if let Some((exhibit, text)) = exhibit.zip(text) {
                exhibit.text = text;
            }
        }
        anomaly
    }

    /// The revision that a poll is shown for. Another replica may have a write of the proof at another one.
    fn revision_in(&self, poll: &Operation) -> Revision {
        let is_in_proof = |write| self.proof.iter().any(|operation| operation.writes.contains(&write));
        let put =
            poll.changes().find(|change| change.value.is_some() && is_in_proof((change.key, change.value)));
        put.filter(|_| poll.call != self.guilty.call).map_or(self.revision, |change| change.revision)
    }
}

/// Why the log cannot be completed.
enum Stop<'h> {
    Invalid(Violation<'h>),
    Unknown(String),
}

impl Revisions {
    /// A checker for a trial on `nodes` with `concurrency` slots. A recorded history has neither.
    pub fn new(nodes: Vec<NodeId>, concurrency: u32) -> Revisions {
        Revisions(Placement { nodes, concurrency })
    }

    /// The node of an operation, or else its process.
    fn who(&self, operation: &Operation) -> String {
        let node = self.0.node_of(operation.process).map(|node| self.0.nodes[node].to_string());
        node.unwrap_or_else(|| format!("process {}", operation.process.0))
    }
}

impl Checker for Revisions {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        let (operations, tallies) = decode(history)?;
        let mut log = Log::new(self, history, &operations)?;
        let watches = watches::collect(&log)?;
        // Once replicas disagree, most later answers are wrong, so only the first violation is of interest.
        let violations = match complete(&mut log, &watches, budget) {
            Ok(()) => watches::check(&log, &watches),
            Err(Stop::Invalid(violation)) => vec![violation],
            Err(Stop::Unknown(why)) => return Ok(Verdict::new(NAME, Validity::Unknown, why)),
        };
        let charts = Vec::from_iter(violations.iter().map(|violation| Chart::new(&log, &watches, violation)));
        let anomalies = violations.iter().zip(&charts).map(|(violation, chart)| {
            let mut anomaly = violation.anomaly(&log, &watches);
            // The rows of a recorded history are processes.
            anomaly.sentence.extend(chart.divergence().filter(|_| !self.0.nodes.is_empty()));
            anomaly
        });
        Ok(match invalid(NAME, anomalies.collect()) {
            Some(verdict) => verdict.with_figure(chart::FIGURE, serde_json::json!(charts)),
            None => coverage::verdict(&log, &watches, tallies, final_phase(history).is_some()),
        })
    }
}

fn decode(history: &History) -> Result<(Vec<Operation>, coverage::Tallies), Malformed> {
    let mut operations = Vec::with_capacity(history.invocations().count());
    let mut tallies = coverage::Tallies::default();
    for call in history.invocations() {
        let decoded = history.operation(&Coordination, call)?;
        if matches!(decoded.op, Op::Grant(_) | Op::Renew(_) | Op::Revoke(_) | Op::ReadLease(_)) {
            return Err(Malformed {
                index: call,
                what: "expected no leases: they have the model `lease`".into(),
            });
        }
        tallies.add(operations.len(), &decoded);
        operations.push(Operation::of(&decoded));
    }
    Ok((operations, tallies))
}

fn complete<'h>(log: &mut Log<'h>, watches: &[Watch<'h>], budget: &Budget) -> Result<(), Stop<'h>> {
    log.fill().map_err(Stop::Invalid)?;
    let absences = snapshots::check(log)?;
    deletes::place(log, &absences, watches, budget)
}

pub(crate) fn anomaly<'h>(
    class: &str,
    sentence: String,
    guilty: &'h Decoded,
    mut proof: Vec<&'h Decoded>,
) -> Anomaly {
    proof.push(guilty);
    proof.order_by_key(|operation| operation.call);
    proof.dedup_by_key(|operation| operation.call);
    let exhibit =
        |it: &Decoded| Exhibit { guilty: it.call == guilty.call, ..Exhibit::of(it, words::describe(it)) };
    let operations = proof.into_iter().map(exhibit).collect();
    Anomaly { class: class.into(), key: None, sentence, operations, context: Vec::new() }
}

/// The verdict with these anomalies, if there are any.
pub(crate) fn invalid(checker: &str, anomalies: Vec<Anomaly>) -> Option<Verdict> {
    let (first, others) = anomalies.split_first()?;
    let others = Vec::from_iter(others.iter().map(|other| crate::anomaly_name(&other.class))).join(", ");
    let also = if others.is_empty() { others } else { format!("; also: {others}") };
    let verdict = Verdict::new(checker, Validity::Invalid, format!("{}{also}", first.sentence));
    Some(name_anomalies(Verdict { class: Some(first.class.clone()), anomalies, ..verdict }))
}
