//! Whether the healed cluster answers on every node, and accepts a write.
//!
//! A note in the history marks the beginning of the final phase: all faults are healed, and clients observe
//! every object on every node. A node that does not answer then was not examined, and neither was its data.
//! Reads alone would pass a cluster that stays read-only, so a write to a fresh key follows them.

mod answers;
mod doubts;
mod probe;

use crate::exhibits::span;
use crate::trial::{Placement, calls_after, ended, error_text, final_phase, quoted, working_calls};
use answers::{Answer, Healing, NodeAnswers};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::{Index, Kind};
use elenchus_core::figure;
use elenchus_core::history::{History, Malformed};
use elenchus_core::process::NodeId;
use elenchus_core::sorting::CollectMap;
use elenchus_core::time::Time;
use elenchus_core::verdict::{Anomaly, Validity, Verdict};
use probe::Probe;
use serde_json::{Map, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long after the nodes are ready each of them must have answered, and writes are tried.
pub const RECOVERY_TIME_MAX: Duration = Duration::from_secs(30);

/// A longer pause between the requests to a node makes its recovery time imprecise, and is mentioned.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// Gives `unknown` (or `invalid`, if recovery is required) if a node gave no ok answer within 30 s of
/// being ready in the final phase, or if no node accepted the probing write.
#[derive(Clone, Debug)]
pub struct Recovery {
    placement: Placement,
    required: bool,
    expects_probe: bool,
    expects_operations: bool,
    expects_only_tried: bool,
    expects_keys: bool,
    writes: Option<Vec<String>>,
}

/// The checker's name in verdicts.
pub const NAME: &str = "recovery";
/// The class of a violation that rests only on requests that failed.
pub const CLASS: &str = "no-recovery";

/// What was found of reads or of writes. `invalid` stands only if recovery is required.
type Finding = (Validity, String);

impl Recovery {
    /// A checker for a trial on `nodes` with `concurrency` slots. With `required`, a missing recovery is a
    /// violation.
    pub fn new(nodes: Vec<NodeId>, concurrency: u32, required: bool) -> Recovery {
        let placement = Placement { nodes, concurrency };
        Recovery {
            placement,
            required,
            expects_probe: false,
            expects_operations: false,
            expects_only_tried: false,
            expects_keys: false,
            writes: None,
        }
    }

    /// The same checker for a trial that tries a write after its final reads, and records the result in
    /// `probe` notes. A history without an accepted write is then never valid.
    #[must_use]
    pub fn with_write_probe(self) -> Recovery {
        Recovery { expects_probe: true, ..self }
    }

    /// The same checker for a workload whose writes are not known. Every operation that succeeded
    /// before the final phase must be answered in it, and a refusal counts as an answer.
    #[must_use]
    pub fn with_every_operation(self) -> Recovery {
        Recovery { expects_operations: true, ..self }
    }

    /// The same for a workload that cannot make an operation to order. Only those that it sends again must be answered.
    #[must_use]
    pub fn with_every_tried_operation(self) -> Recovery {
        Recovery { expects_only_tried: true, ..self.with_every_operation() }
    }

    /// The same checker for a workload that repeats each final `read` until it succeeds. A key that no node
    /// served makes the verdict `unknown`.
    #[must_use]
    pub fn with_every_key(self) -> Recovery {
        Recovery { expects_keys: true, ..self }
    }

    /// The same checker, which knows the functions that the workload declares as writes.
    #[must_use]
    pub fn with_writes(self, writes: Option<Vec<String>>) -> Recovery {
        Recovery { writes, ..self }
    }

    /// The most common error of these nodes after `since`: a replica may refuse every request.
    fn common_error(&self, history: &History, since: Index, nodes: &[usize]) -> Option<String> {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for call in calls_after(history, since) {
            let node = self.placement.node_of(call.invocation.process);
            let error = call.completion.and_then(|completion| completion.error);
            if let Some(error) = error.filter(|_| node.is_some_and(|node| nodes.contains(&node))) {
                *counts.entry(error_text(error)).or_default() += 1;
            }
        }
        counts.into_iter().max_by_key(|(_, count)| *count).map(|(error, _)| error)
    }

    fn reads(&self, history: &History, healing: &Healing, answers: &[NodeAnswers]) -> Finding {
        let (phase, _) = healing.final_phase;
        let silent = silent_nodes(answers, healing);
        if silent.is_empty() {
            let unread = self.expects_keys.then(|| unread_keys(history, phase)).flatten();
            return unread.unwrap_or_else(|| (Validity::Valid, self.recovery_time(healing, answers)));
        }
        let names: Vec<&str> = silent.iter().map(|node| self.placement.nodes[*node].as_str()).collect();
        let error = self.common_error(history, phase, &silent);
        let why = format!(
            "after healing, {} of {} nodes served no final read within {}: {}{}",
            silent.len(),
            answers.len(),
            span(RECOVERY_TIME_MAX),
            names.join(", "),
            error.map_or_else(String::new, |error| format!("; most common error: {}", quoted(&error)))
        );
        (Validity::Invalid, why)
    }

    fn recovery_time(&self, healing: &Healing, answers: &[NodeAnswers]) -> String {
        let recovered = self.placement.nodes.iter().zip(answers);
        let recovered = recovered.filter_map(|(node, answers)| Some((node, answers.recovered(healing)?)));
        let (node, last) = recovered.max_by_key(|(_, answer)| answer.at).expect("every node answered");
        let forwarded = self.placement.nodes.iter().zip(answers).filter(|(_, answers)| !answers.has_own);
        let forwarded = Vec::from_iter(forwarded.map(|(node, _)| node.as_str())).join(", ");
        let nodes = if !forwarded.is_empty() {
            &format!("other nodes served the clients of {forwarded}; the cluster")
        } else if self.placement.without_client().is_some() {
            "every node with a client"
        } else {
            "every node"
        };
        let within = format!("{nodes} answered within {}", span(healing.until(last.at)));
        if !healing.had_faults {
            format!("{within} of the start of the final reads")
        } else if last.pause > PAUSE_MAX {
            let pause = span(last.pause);
            format!("{within} of healing (possibly sooner: {node} got no new request for {pause})")
        } else {
            format!("{within} of healing")
        }
    }

    fn writes(&self, probe: &Probe, healing: &Healing) -> Finding {
        let after = |time: Time| span(healing.until(time));
        let origin = if healing.had_faults { "healing" } else { "the start of the final reads" };
        match probe {
            Probe::Missing => {
                (Validity::Unknown, "writes were not checked: the history has no write probe".into())
            }
            Probe::Skipped(why) => (Validity::Unknown, format!("writes were not checked: {why}")),
            // The probe follows the final reads, so its time says nothing about when writes became possible.
            Probe::Accepted { failed: None, .. } if !healing.had_faults => {
                (Validity::Valid, "a write succeeded".into())
            }
            Probe::Accepted { failed: None, .. } => {
                (Validity::Valid, "a write succeeded on the first attempt".into())
            }
            Probe::Accepted { at, failed: Some(failed) } => {
                let (at, failed) = (after(*at), after(*failed));
                (
                    Validity::Valid,
                    format!("a write succeeded {at} after {origin} (last failed attempt at {failed})"),
                )
            }
            Probe::Failed { attempts, node, error } => {
                let ((validity, excuse), error) = (self.excuse(healing), quoted(error));
                let why = format!(
                    "no write succeeded after healing ({attempts} attempted){excuse}; last error, on \
                     {node}: {error}"
                );
                (validity, why)
            }
        }
    }

    /// Whether every operation that had worked was answered again.
    fn operations(&self, history: &History, healing: &Healing) -> Finding {
        let phase = healing.final_phase.0;
        let worked = working_calls(history).filter(|call| ended(history, *call) == Kind::Ok);
        let mut missing: BTreeSet<&str> = worked.map(|call| history.event_without_value(call).f).collect();
        let completions = || calls_after(history, phase).filter_map(|call| call.completion);
        for answer in completions().filter(|done| done.kind == Kind::Ok || done.is_refusal()) {
            missing.remove(answer.f);
        }
        if self.expects_only_tried {
            let tried = BTreeSet::from_iter(calls_after(history, phase).map(|call| call.invocation.f));
            if tried.is_empty() {
                return (Validity::Unknown, "no operation was generated after healing".into());
            }
            if !missing.is_empty() && missing.is_disjoint(&tried) {
                return (
                    Validity::Valid,
                    "every operation that was generated after healing was answered".into(),
                );
            }
            missing.retain(|f| tried.contains(f));
        }
        let Some(f) = missing.first() else {
            return (Validity::Valid, "every operation that had succeeded earlier was answered again".into());
        };
        let error = completions().filter(|done| done.f == *f).filter_map(|done| done.error).last();
        let error =
            error.map_or_else(String::new, |error| format!("; last error: {}", quoted(&error_text(error))));
        let (validity, excuse) = self.excuse(healing);
        (validity, format!("no `{f}` was answered after healing{excuse}{error}"))
    }

    /// What failed writes prove, and why they may not be the cluster's fault.
    fn excuse(&self, healing: &Healing) -> Finding {
        match self.placement.without_client() {
            Some(nodes) => (Validity::Unknown, format!(", but no client uses {nodes} (raise --concurrency)")),
            None if !healing.is_complete => (Validity::Unknown, ", but a fault could not be healed".into()),
            None => (Validity::Invalid, String::new()),
        }
    }

    /// Joins the findings, the worst first.
    fn verdict(&self, reads: Finding, writes: Option<Finding>) -> Verdict {
        let (validity, why) = match writes {
            None => reads,
            Some(writes) if writes.0 > reads.0 => (writes.0, format!("{}; {}", writes.1, reads.1)),
            Some(writes) => (reads.0, format!("{}; {}", reads.1, writes.1)),
        };
        if validity != Validity::Invalid || !self.required {
            return Verdict::new(NAME, validity.min(Validity::Unknown), why);
        }
        let (class, sentence) = (CLASS.to_owned(), why.clone());
        let anomaly = Anomaly { class, key: None, sentence, operations: Vec::new(), context: Vec::new() };
        Verdict { class: Some(CLASS.into()), anomalies: vec![anomaly], ..Verdict::new(NAME, validity, why) }
    }
}

/// The nodes that served no final read in time.
fn silent_nodes(answers: &[NodeAnswers], healing: &Healing) -> Vec<usize> {
    let is_late = |answer: Answer| answer.at.since(healing.ready) > RECOVERY_TIME_MAX;
    (0..answers.len()).filter(|node| answers[*node].in_final_phase.is_none_or(is_late)).collect()
}

/// The keys whose final reads all failed. A failed read contradicts no model, so a store that reports its lost
/// data as errors would pass. It is no proof of a loss either: the time for final reads may have run out.
fn unread_keys(history: &History, phase: Index) -> Option<Finding> {
    let reads = || calls_after(history, phase).filter(|call| call.invocation.f == "read");
    let mut keys = BTreeMap::new();
    for (key, done) in reads().filter_map(|call| Some((call.invocation.key?, call.completion))) {
        let (is_served, error) = keys.entry(key).or_insert((false, None));
        *is_served |= done.as_ref().is_some_and(|done| done.kind == Kind::Ok);
        *error = error.or(done.and_then(|done| done.error));
    }
    let all = keys.len();
    keys.retain(|_, (is_served, _)| !*is_served);
    let (key, (_, error)) = keys.first_key_value()?;
    let error = error.map_or_else(|| "no answer".into(), |error| quoted(&error_text(error)));
    let why = format!(
        "after healing, no node served {} of {all} keys, so their data may be lost; key {key}: {error}",
        keys.len()
    );
    Some((Validity::Unknown, why))
}

impl Checker for Recovery {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let unknown = |why: &str| Ok(Verdict::new(NAME, Validity::Unknown, why));
        let Some(phase) = final_phase(history) else {
            return unknown("the trial ended before its final phase, so recovery was not checked");
        };
        if self.placement.reachable() == 0 {
            return unknown("the nodes are unknown, so recovery was not checked");
        }
        let healing = Healing::of(history, phase);
        let answers = answers::by_node(history, &self.placement, &healing, self.expects_operations);
        let probe = self.expects_probe.then(|| Probe::of(history));
        let reads = self.reads(history, &healing, &answers);
        let was_cut_short = history.latest_time().since(healing.ready) < RECOVERY_TIME_MAX;
        let operations = self.expects_operations.then(|| self.operations(history, &healing));
        let is_unfinished = match &operations {
            Some(operations) => operations.0.max(reads.0) == Validity::Invalid,
            None => reads.0 == Validity::Invalid && probe == Some(Probe::Missing),
        };
        if is_unfinished && was_cut_short {
            return unknown("the trial ended during its final reads, so recovery was not checked");
        }
        let millis = |time: Time| healing.until(time).as_millis() as u64;
        let first_ok = self.placement.nodes.iter().zip(&answers).map(|(node, answers)| {
            (node.to_string(), json!(answers.recovered(&healing).map(|answer| millis(answer.at))))
        });
        let writes = probe.as_ref().map(|probe| self.writes(probe, &healing)).or(operations);
        let mut verdict = self.verdict(reads, writes);
        let silent = silent_nodes(&answers, &healing);
        let outage = doubts::Outage { history, placement: &self.placement, healing: &healing, silent };
        if verdict.validity == Validity::Invalid
            && let Some(doubt) = outage.doubt(self.writes.as_deref())
        {
            verdict = Verdict::new(
                NAME,
                Validity::Unknown,
                format!("not proven, because {doubt}: {}", verdict.why),
            );
        }
        let verdict = verdict.with(figure::FIRST_OK_MS, first_ok.collect_map::<Map<_, _>>());
        Ok(match probe {
            Some(Probe::Accepted { at, .. }) => verdict.with_figure("write_ok_ms", millis(at)),
            _ => verdict,
        })
    }
}

#[cfg(test)]
mod tests;
