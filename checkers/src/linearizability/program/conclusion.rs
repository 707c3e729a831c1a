//! The verdict on the keys that a model program has decided, with the sentences and figures of any other model.

use super::calls::Recorded;
use super::group::{Key, Rest};
use super::made_up::{Functions, Reactions};
use crate::linearizability::verdict::{JudgedHistory, overall_verdict};
use crate::linearizability::{Answer, Evidence, Finding, NAME, Subject};
use crate::vacuity::Coverage;
use elenchus_core::budget::Budget;
use elenchus_core::event::Index;
use elenchus_core::figure;
use elenchus_core::mapping::ResultMeaning;
use elenchus_core::outcome::Outcome;
use elenchus_core::verdict::{Anomaly, Validity, Verdict};
use std::collections::BTreeMap;
use std::time::Duration;

/// What is known about the model.
pub(super) struct Model<'m> {
    pub name: &'m str,
    pub reactions: Reactions,
    pub functions: &'m Functions<'m>,
}

pub(super) fn verdict(keys: &[Key<'_>], model: &Model<'_>, subject: Subject, budget: &Budget) -> Verdict {
    let judged = Judged::of(keys);
    let findings = Vec::from_iter((0..keys.len()).filter_map(|key| judged.finding(key)));
    let counts = (judged.operations.len(), keys.len(), coverage(keys, model));
    let verdict = overall_verdict(&judged, counts, &findings, subject, budget);
    let unchecked = unchecked_functions(model).or_else(|| nothing_checked(&judged, model, subject));
    match (verdict.validity, unchecked) {
        (Validity::Invalid, _) => with_all_violations(verdict, keys, model, budget),
        (Validity::Valid, Some(why)) => {
            Verdict { figures: verdict.figures, ..Verdict::new(NAME, Validity::Unknown, why) }
        }
        _ => verdict,
    }
}

fn unchecked_functions(model: &Model<'_>) -> Option<String> {
    let unchecked = model.reactions.unchecked(model.functions);
    let (first, example) = unchecked.first()?;
    let names = Vec::from_iter(unchecked.iter().map(|(name, _)| format!("`{name}`")));
    Some(format!(
        "the model {} does not check {}: it accepts every result, even the made-up `{example}`; make it reject \
         impossible results, or if they say nothing about the state, map `{}`",
        model.name,
        names.join(", "),
        ResultMeaning::Ignored.rule(first),
    ))
}

fn nothing_checked(judged: &Judged<'_>, model: &Model<'_>, subject: Subject) -> Option<String> {
    // A file that has only updates with nothing to check is linearizable by any model.
    let has_results = subject == Subject::Trial || judged.operations.iter().any(|it| has_own_result(it));
    (has_results && !model.reactions.rejects_anything).then(|| {
        format!(
            "the model {} accepts every result, even a made-up one, so nothing was checked; make it reject impossible \
             results",
            model.name
        )
    })
}

/// Adds the classes that were found after the first violations of their keys, what may hide further ones, and the states.
fn with_all_violations(
    mut verdict: Verdict,
    keys: &[Key<'_>],
    model: &Model<'_>,
    budget: &Budget,
) -> Verdict {
    let counterexamples = || keys.iter().flat_map(|key| &key.counterexamples);
    let mut gaps = figure::NOT_SEARCHED.of(&verdict).unwrap_or_default();
    gaps.extend(unchecked_functions(model));
    if budget.needs_every_class() {
        for found in counterexamples() {
            if verdict.anomalies.iter().all(|shown| shown.class != found.anomaly.class) {
                // A report has room for only the first few.
                verdict.anomalies.insert(1, found.anomaly.clone());
            }
        }
        gaps.extend(keys.iter().filter(|key| key.is_refuted()).find_map(|key| match &key.rest {
            Rest::Checked => None,
            Rest::Unchecked(why) => {
                Some(format!("some operations after a violation were not checked: {why}"))
            }
        }));
    }
    if !gaps.is_empty() {
        verdict = verdict.with(figure::NOT_SEARCHED, gaps);
    }
    let shown =
        counterexamples().filter(|it| !it.states.is_empty() && verdict.anomalies.contains(&it.anomaly));
    let guilty = |anomaly: &Anomaly| anomaly.operations.iter().find(|it| it.guilty).map_or(0, |it| it.call);
    let states = BTreeMap::from_iter(shown.map(|found| (guilty(&found.anomaly), found.states.clone())));
    if states.is_empty() { verdict } else { verdict.with(figure::MODEL_STATES, states) }
}

fn has_own_result(operation: &Recorded) -> bool {
    matches!(&operation.outcome, Outcome::Ok(result) if !result.is_nil() && *result != operation.op.value)
}

/// Any result may depend on the state, so every later success counts as an observation.
fn coverage(keys: &[Key<'_>], model: &Model<'_>) -> Coverage {
    let mut coverage = Coverage::default();
    for key in keys {
        let last_success = key.operations.iter().rfind(|operation| operation.outcome.is_ok());
        for operation in &key.operations {
            coverage.count(&operation.outcome);
            if operation.outcome.is_ok() && !(model.functions.is_read)(&operation.op.f) {
                coverage.mutation(last_success.is_some_and(|last| operation.precedes(last)));
            }
        }
    }
    coverage
}

/// The operations of all keys in one list, key after key.
struct Judged<'j> {
    keys: &'j [Key<'j>],
    operations: Vec<&'j Recorded>,
    /// Where each key begins.
    firsts: Vec<usize>,
}

impl<'j> Judged<'j> {
    fn of(keys: &'j [Key<'j>]) -> Judged<'j> {
        let mut judged = Judged { keys, operations: Vec::new(), firsts: Vec::new() };
        for key in keys {
            judged.firsts.push(judged.operations.len());
            judged.operations.extend(&key.operations);
        }
        judged
    }

    fn finding(&self, key: usize) -> Option<Finding<usize>> {
        let answer = match self.keys[key].answer.clone()? {
            Answer::Refuted { failed, at } => Answer::Refuted { failed: self.firsts[key] + failed, at },
            answer => answer,
        };
        let configurations = self.keys[key].work;
        let operations = Vec::new();
        Some(Finding {
            key,
            operations,
            answer,
            searched: true,
            configurations,
            frontier_max: 0,
            took: Duration::ZERO,
        })
    }
}

/// The counterexamples were found while the model's session lasted, so this only hands them over.
impl JudgedHistory for Judged<'_> {
    fn call(&self, at: usize) -> Index {
        self.operations[at].call
    }

    fn without_later_failures(&self, part: &[usize], _failed: usize) -> Vec<usize> {
        part.to_vec()
    }

    fn evidence(&self, finding: &Finding<usize>, failed: usize, _budget: (&Budget, Duration)) -> Evidence {
        let order = self.keys[finding.key].counterexamples.iter().take(1).flat_map(|found| &found.order);
        let partial = order.map(|at| self.firsts[finding.key] + at).collect();
        Evidence { witness: vec![failed], minimal: false, guilty: failed, partial }
    }

    fn anomaly_without_evidence(&self, key: usize, _failed: usize) -> Anomaly {
        self.keys[key].counterexamples.first().expect("a refuted key has a counterexample").anomaly.clone()
    }

    fn describe_anomaly(&self, finding: &Finding<usize>, found: Evidence, _budget: &Budget) -> Anomaly {
        self.anomaly_without_evidence(finding.key, found.guilty)
    }
}
