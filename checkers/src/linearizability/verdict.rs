//! Turns findings into a verdict: sentences, figures, and whether enough was examined.

use super::judge::{Answer, Finding};
use super::witness::{Evidence, evidence_after, wrong_read};
use super::{Case, Insight, Subject, Telling, WITNESS_SHOWN_MAX};
use super::{NEVER, Position};
use crate::anomaly_names::anomaly_name;
use crate::exhibits;
use crate::vacuity::{Coverage, observes};
use elenchus_core::budget::Budget;
use elenchus_core::event::Index;
use elenchus_core::figure;
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::sorting::OrderBy;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use std::time::Duration;

/// The checker's name in `verdicts.json`.
pub const NAME: &str = "linearizability";

/// The number of refuted keys with evidence; the others are only counted.
pub(super) const ANOMALIES_MAX: usize = 8;
/// The number of operations shown of a witness that could not be minimised.
const EXHIBITS_MAX: usize = 24;
/// The witness of a longer key that needed a search is sought in the log up to its failure. Its values mostly repeat, and
/// each later write of one would otherwise belong to the witness.
const UNCUT_MAX: usize = 48;
/// The number of neighbouring operations shown with a witness.
const CONTEXT_MAX: usize = 6;
/// The number of writers that are added to a witness. A chain of cas operations may be endless.
const WRITERS_MAX: usize = 16;
/// A model whose shortcut takes less than this explains the anomaly even after the deadline.
const QUICK: Duration = Duration::from_millis(50);
/// The number of operations listed from the end of the longest partial linearization.
const PARTIAL_MAX: usize = 64;

pub(super) fn verdict<M: Insight>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    findings: Vec<Finding<M::Key>>,
    subject: Subject,
    budget: &Budget,
) -> Verdict {
    let mut keys = Vec::with_capacity(findings.len());
    let mut of_keys = Vec::with_capacity(findings.len());
    let mut coverage = Coverage::default();
    for finding in findings {
        let own = || finding.operations.iter().map(|at| &operations[*at]);
        let observed_at = own().rfind(|operation| observes(model, operation)).map(|operation| operation.call);
        own().for_each(|operation| coverage.add(model, operation, observed_at));
        let Finding { key, operations, answer, searched, configurations, frontier_max, took } = finding;
        of_keys.push(Finding {
            key: keys.len(),
            operations,
            answer,
            searched,
            configurations,
            frontier_max,
            took,
        });
        keys.push(key);
    }
    overall_verdict(
        &ModelHistory { model, operations, keys: &keys },
        (operations.len(), keys.len(), coverage),
        &of_keys,
        subject,
        budget,
    )
}

/// The checked history, independent of the model's types. Keys and operations are given by their indices.
pub(super) trait JudgedHistory {
    /// The position of an operation's call.
    fn call(&self, at: usize) -> Index;

    /// The operations of a key without those that failed without effect and began after `failed` had returned.
    /// They cannot explain it even if their failure was reported wrongly, so they are no evidence.
    fn without_later_failures(&self, part: &[usize], failed: usize) -> Vec<usize>;

    /// The evidence on a refuted key, for a model whose shortcut is known to take this long.
    fn evidence(&self, finding: &Finding<usize>, failed: usize, budget: (&Budget, Duration)) -> Evidence;

    /// The anomaly of a key without evidence: it only names the operation that failed.
    fn anomaly_without_evidence(&self, key: usize, failed: usize) -> Anomaly;

    /// The anomaly of a key, explained by the model.
    fn describe_anomaly(&self, finding: &Finding<usize>, found: Evidence, budget: &Budget) -> Anomaly;
}

pub(super) struct ModelHistory<'a, M: Model> {
    pub model: &'a M,
    pub operations: &'a [Operation<M::Op, M::Ret>],
    pub keys: &'a [M::Key],
}

/// The verdict on so many operations and keys. A key that is linearizable without a search needs no finding, and only
/// the [`ANOMALIES_MAX`] that fail first need their operations, unless the budget asks for every class.
pub(super) fn overall_verdict(
    judged: &dyn JudgedHistory,
    (operations, keys, coverage): (usize, usize, Coverage),
    findings: &[Finding<usize>],
    subject: Subject,
    budget: &Budget,
) -> Verdict {
    let mut refuted: Vec<(&Finding<usize>, usize, u32)> = Vec::new();
    let mut unknown: Vec<(&Finding<usize>, &str)> = Vec::new();
    for finding in findings {
        match &finding.answer {
            Answer::Linearizable => {}
            Answer::Refuted { failed, at } => refuted.push((finding, *failed, *at)),
            Answer::Unknown { why, .. } => unknown.push((finding, why)),
        }
    }
    refuted.order_by_key(|(_, _, at)| *at);
    let undecided =
        unknown.first().map(|(_, why)| format!("{} of {keys} keys are undecided: {why}", unknown.len()));
    let mut verdict = if let Some((_, _, at)) = refuted.first() {
        let violation = invalid(anomalies(judged, &refuted, budget), refuted.len(), *at);
        match undecided {
            Some(gap) => violation.with(figure::NOT_SEARCHED, vec![gap]),
            None => violation,
        }
    } else if let Some(why) = undecided {
        Verdict::new(NAME, Validity::Unknown, why)
    } else {
        let keys = exhibits::count(keys, "key");
        let kept = match operations {
            1 => format!("the only operation on {keys} is linearizable"),
            n => format!("all {n} operations on {keys} are linearizable"),
        };
        match (coverage.vacuous(), subject) {
            (None, _) => Verdict::new(NAME, Validity::Valid, kept),
            (Some(why), Subject::Trial) => Verdict::new(NAME, Validity::Unknown, why),
            (Some(why), Subject::History) => {
                Verdict::new(NAME, Validity::Valid, format!("{kept}, but {why}"))
            }
        }
    };
    if let Some(first) = unknown.iter().filter_map(|(finding, _)| reached(finding)).min() {
        verdict = verdict.with(figure::REACHED, first);
    }
    let sum = findings.iter().map(|finding| finding.configurations).sum::<u64>();
    let record_frontier = findings.iter().map(|finding| finding.frontier_max).max().unwrap_or(0);
    let searched = findings.iter().filter(|finding| finding.searched).count();
    verdict = verdict
        .with_figure("keys", keys)
        .with_figure("keys_searched", searched)
        .with_figure("keys_invalid", refuted.len())
        .with_figure("keys_unknown", unknown.len())
        .with_figure("configurations", sum)
        .with_figure("frontier_max", record_frontier);
    coverage.add_figures(verdict)
}

fn reached(finding: &Finding<usize>) -> Option<u32> {
    match finding.answer {
        Answer::Unknown { reached, .. } => Some(reached),
        _ => None,
    }
}

fn invalid(anomalies: Vec<(Anomaly, Vec<u32>)>, keys: usize, at: u32) -> Verdict {
    let first = anomalies.first().map_or_else(String::new, |(anomaly, _)| anomaly.sentence.clone());
    let why = match keys {
        1 => first,
        _ if keys > anomalies.len() && anomalies.len() > 1 => {
            let which = if anomalies.len() <= ANOMALIES_MAX { "the first " } else { "" };
            format!("{first}; {keys} keys are not linearizable, showing {which}{}", anomalies.len())
        }
        _ => format!("{first}; {keys} keys are not linearizable"),
    };
    let mut verdict = Verdict::new(NAME, Validity::Invalid, why).with(figure::PREFIX_END, at);
    verdict.class = anomalies.first().map(|(anomaly, _)| anomaly.class.clone());
    if let Some((_, partial)) = anomalies.first() {
        verdict = verdict.with_figure("partial_linearization", partial.clone());
    }
    verdict.anomalies = anomalies.into_iter().map(|(anomaly, _)| anomaly).collect();
    verdict
}

/// The anomalies of the keys that failed first, and if needed one of each further class. Each comes with
/// the calls of its longest partial linearization.
fn anomalies(
    judged: &dyn JudgedHistory,
    refuted: &[(&Finding<usize>, usize, u32)],
    budget: &Budget,
) -> Vec<(Anomaly, Vec<u32>)> {
    if budget.evidence_max.is_zero() {
        let first = refuted.first();
        return first
            .map(|(finding, failed, _)| (judged.anomaly_without_evidence(finding.key, *failed), vec![]))
            .into_iter()
            .collect();
    }
    let anomaly = |(finding, failed, _): &(&Finding<usize>, usize, u32), budget: &Budget| {
        let took = finding.took;
        let limits = match budget.remaining() {
            Some(left) => budget.clone().within(left.saturating_sub(2 * took)),
            None => budget.clone(),
        };
        let operations = judged.without_later_failures(&finding.operations, *failed);
        let finding = &Finding { operations, answer: finding.answer.clone(), ..**finding };
        let found = judged.evidence(finding, *failed, (&limits, took));
        let partial = &found.partial[found.partial.len().saturating_sub(PARTIAL_MAX)..];
        let partial = partial.iter().map(|at| judged.call(*at)).collect();
        (judged.describe_anomaly(finding, found, budget), partial)
    };
    let for_evidence = || budget.clone().within(budget.evidence_max);
    let (first, later) = refuted.split_at(refuted.len().min(ANOMALIES_MAX));
    let shared = for_evidence();
    let mut shown = Vec::from_iter(first.iter().map(|key| anomaly(key, &shared)));
    if !budget.needs_every_class() {
        return shown;
    }
    for key in later.iter().take_while(|_| !budget.is_over()) {
        let found = anomaly(key, &for_evidence());
        if shown.iter().all(|(known, _)| known.class != found.0.class) {
            // A report has room for only the first few.
            shown.insert(1, found);
        }
    }
    shown
}

fn is_not_done<O, R>(operation: &Operation<O, R>) -> bool {
    matches!(operation.outcome, Outcome::Fail(Failure::NotDone(_)))
}

/// What the sentence says of evidence that was not made as small as it can be.
fn not_minimal(shown: usize, all: usize) -> String {
    match shown < all {
        true => {
            format!(
                "; the counterexample is not minimal: it has {all} operations, showing the nearest {shown}"
            )
        }
        false => "; the counterexample is not minimal".to_owned(),
    }
}

/// The anomaly of a key without evidence: it only names the operation that failed.
pub(super) fn anomaly_without_evidence<M: Insight>(
    model: &M,
    key: &M::Key,
    guilty: &Operation<M::Op, M::Ret>,
) -> Anomaly {
    let case = Case::<M> { key: model.key_text(key), operations: vec![], witness: vec![], guilty };
    let Telling { class, sentence, .. } = case.plainly(model);
    let sentence = format!("{}: {sentence}", anomaly_name(class));
    let mut exhibit = Exhibit::of(guilty, model.describe(&guilty.op, &guilty.outcome));
    exhibit.guilty = true;
    Anomaly { class: class.to_owned(), key: case.key, sentence, operations: vec![exhibit], context: vec![] }
}

impl<M: Insight> JudgedHistory for ModelHistory<'_, M> {
    fn call(&self, at: usize) -> Index {
        self.operations[at].call
    }

    fn without_later_failures(&self, part: &[usize], failed: usize) -> Vec<usize> {
        let is_later_failure = |other| is_not_done(other) && self.operations[failed].precedes(other);
        part.iter().copied().filter(|at| !is_later_failure(&self.operations[*at])).collect()
    }

    fn evidence(&self, finding: &Finding<usize>, failed: usize, budget: (&Budget, Duration)) -> Evidence {
        let is_cut = finding.searched && finding.operations.len() > UNCUT_MAX;
        let horizon = if is_cut { Position::from(self.operations[failed].done) + 1 } else { NEVER };
        evidence_after(self.model, self.operations, &finding.operations, failed, horizon, budget)
    }

    fn anomaly_without_evidence(&self, key: usize, failed: usize) -> Anomaly {
        anomaly_without_evidence(self.model, &self.keys[key], &self.operations[failed])
    }

    fn describe_anomaly(&self, finding: &Finding<usize>, found: Evidence, budget: &Budget) -> Anomaly {
        let ModelHistory { model, operations, keys } = self;
        let of = |items: &[usize]| items.iter().map(|i| &operations[*i]).collect::<Vec<_>>();
        let key = model.key_text(&keys[finding.key]);
        let guilty = &operations[found.guilty];
        let mut case = Case { key, operations: of(&finding.operations), witness: of(&found.witness), guilty };
        // An explanation takes about as long as one call of the shortcut.
        let has_time = finding.took < QUICK || budget.remaining().is_none_or(|left| left > finding.took);
        let mut explanation = if has_time { model.tell(&case) } else { case.plainly(model) };
        let (all, plain) = (case.witness.len(), case.plainly(model));
        let is_named = |operation: &&Operation<M::Op, M::Ret>| explanation.named.contains(&operation.call);
        let named: Vec<_> = case.operations.iter().copied().filter(is_named).collect();
        let blamed = named.iter().find(|o| explanation.named[0] == o.call).copied().unwrap_or(guilty);
        if !found.minimal {
            // Nothing shows that these matter, unless the sentence names them.
            case.witness.retain(|operation| !is_not_done(operation));
            case.witness = exhibits::nearest(&case.witness, blamed, EXHIBITS_MAX);
        }
        // A superset of a witness is still a proof.
        case.witness = [model.proof(&case), named, vec![blamed]].concat();
        case.witness.extend(writers(*model, &case));
        case.witness.order_by_key(|operation| operation.call);
        case.witness.dedup_by_key(|operation| operation.call);
        if explanation == plain && found.minimal {
            // This sentence counts the operations that are shown.
            explanation = case.plainly(model);
        } else if found.minimal {
            let counted = |count| format!("no order of these {count} operations");
            explanation.sentence =
                explanation.sentence.replacen(&counted(all), &counted(case.witness.len()), 1);
        }
        let parts = (&finding.operations[..], &found.witness[..]);
        let wrong = wrong_read(*model, operations, parts, blamed.call, (budget, finding.took))
            .map(|at| &operations[at]);
        let wrong = wrong.filter(|read| case.witness.iter().any(|shown| shown.call == read.call));
        if let Some(Operation { op, outcome, process, .. }) = wrong {
            explanation.sentence = format!(
                "removing `{}`{} by process {process} resolves the contradiction; with it, {}",
                model.describe(op, outcome),
                case.of_key(),
                explanation.sentence
            );
        }
        let blamed = wrong.unwrap_or(blamed);
        let mut sentence = format!("{}: {}", anomaly_name(explanation.class), explanation.sentence);
        if !found.minimal {
            sentence.push_str(&not_minimal(case.witness.len(), all));
        }
        let exhibit = |operation: &Operation<M::Op, M::Ret>| {
            let mut exhibit = Exhibit::of(operation, model.describe(&operation.op, &operation.outcome));
            exhibit.guilty = operation.call == blamed.call;
            exhibit
        };
        let shown: Vec<_> = case.witness.iter().map(|operation| exhibit(operation)).collect();
        let interval = |at: usize| (operations[at].call, operations[at].done);
        let centre = (blamed.call, blamed.done);
        let context = context(&finding.operations, centre, &shown, &interval, &|at| exhibit(&operations[at]));
        Anomaly { class: explanation.class.to_owned(), key: case.key, sentence, operations: shown, context }
    }
}

/// The operations that wrote the values which those of the witness found, and so on. The proof does not need them, but
/// without them a value seems to come from nowhere.
fn writers<'h, M: Insight>(model: &M, case: &Case<'h, M>) -> Vec<&'h Operation<M::Op, M::Ret>> {
    let (mut shown, given) = (case.witness.clone(), case.witness.len());
    let mut next = 0;
    while let Some(&reader) = shown.get(next).filter(|_| given + WRITERS_MAX < WITNESS_SHOWN_MAX) {
        next += 1;
        for value in model.values_found(reader) {
            let is_writer = |other: &&Operation<M::Op, M::Ret>| {
                let may_have_happened = !matches!(other.outcome, Outcome::Fail(_));
                may_have_happened && !reader.precedes(other) && model.writes_value(other, &value)
            };
            if shown.len() < given + WRITERS_MAX && !shown.iter().any(is_writer) {
                shown.extend(case.operations.iter().copied().rfind(is_writer));
            }
        }
    }
    shown.split_off(given)
}

/// The operations of a key that are shown beside its witness: those nearest to `centre`. `interval` gives the
/// call and the return of an operation.
fn context(
    part: &[usize],
    centre: (Index, Index),
    shown: &[Exhibit],
    interval: &dyn Fn(usize) -> (Index, Index),
    exhibit: &dyn Fn(usize) -> Exhibit,
) -> Vec<Exhibit> {
    let is_hidden = |call: Index| shown.binary_search_by_key(&call, |other| other.call).is_err();
    let others: Vec<usize> = part.iter().copied().filter(|at| is_hidden(interval(*at).0)).collect();
    let intervals: Vec<_> = others.iter().map(|at| interval(*at)).collect();
    let nearest = exhibits::nearest_intervals(&intervals, centre, CONTEXT_MAX);
    nearest.into_iter().map(|at| exhibit(others[at])).collect()
}
