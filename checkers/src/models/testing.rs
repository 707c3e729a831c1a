//! What the tests of several models share.

pub mod container;

use crate::linearizability::{Answer, Insight, Shortcut, Task, WithoutShortcut, check_operations, judge};
use elenchus_core::budget::Budget;
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::process::Process;
use elenchus_core::time::Time;
use elenchus_core::verdict::Verdict;
use elenchus_core::workload::Vocabulary;
use std::time::Duration;

/// An operation of a model.
pub type OperationOf<M> = Operation<<M as Model>::Op, <M as Model>::Ret>;

/// A timeout, a refusal without an answer, and each answer as a success and as a refusal.
pub fn outcomes_with<R: Clone>(answers: impl IntoIterator<Item = R>) -> Vec<Outcome<R>> {
    let mut outcomes = vec![Outcome::info("timeout"), Outcome::Fail(Failure::Refused(None))];
    for answer in answers {
        outcomes.extend([Outcome::Ok(answer.clone()), Outcome::Fail(Failure::Refused(Some(answer)))]);
    }
    outcomes
}

/// Checks the hints about single steps for each operation, outcome and state. Returns the number of
/// possible steps.
#[track_caller]
pub fn check_hints<M: Model>(
    model: &M,
    ops: &[M::Op],
    outcomes: &[Outcome<M::Ret>],
    states: &[M::State],
) -> usize {
    let mut possible = 0;
    for (op, outcome) in ops.iter().flat_map(|op| outcomes.iter().map(move |outcome| (op, outcome))) {
        let step = |state| model.step(state, op, outcome).into_iter().collect::<Vec<_>>();
        for state in states {
            let (after, case) = (step(state), format!("{op:?} {outcome:?} from {state:?}"));
            if model.inert(op, outcome) {
                assert!(after.iter().all(|next| next == state), "inert: {case}");
            }
            if model.source(op, outcome).is_some_and(|source| source != *state) {
                assert!(after.is_empty(), "source: {case}");
            }
            if let Some(excluded) = model.excludes(op, outcome) {
                let expected = if *state == excluded { &[] } else { std::slice::from_ref(state) };
                assert_eq!(after, expected, "excludes: {case}");
            }
            if model.grows(op, outcome) {
                let has_grown = after.iter().all(|next| model.grows_into(state, next));
                assert!(!after.is_empty() && has_grown, "grows: {case}");
            }
            if let Some(target) = model.target(op) {
                assert!(after.iter().all(|next| next == state || *next == target), "target: {case}");
            }
            if model.overwrites(op) && !matches!(outcome, Outcome::Fail(_)) {
                assert!(after.len() == 1 && after == step(&states[0]), "overwrites: {case}");
            }
            possible += after.len();
        }
    }
    possible
}

/// Checks that an operation and its answers are decoded as they were encoded.
#[track_caller]
pub fn check_encoding<V: Vocabulary>(vocabulary: &V, op: V::Op, answers: &[V::Ret]) {
    let call = vocabulary.encode_op(&op);
    assert_eq!(vocabulary.decode_op(call.f, call.key.as_ref(), &call.value).as_ref(), Ok(&op));
    for answer in answers {
        assert_eq!(vocabulary.decode_ret(&op, &vocabulary.encode_ret(&op, answer)).as_ref(), Ok(answer));
    }
}

/// Whether the operations are linearizable, by search alone; `None` if that takes too long.
pub fn by_search<M: Model>(model: &M, operations: &[OperationOf<M>]) -> Option<bool> {
    let budget = Budget::new(Duration::from_secs(2), 256 << 20);
    match judge(&WithoutShortcut(model), operations, &budget).pop()?.answer {
        Answer::Linearizable => Some(true),
        Answer::Refuted { .. } => Some(false),
        Answer::Unknown { .. } => None,
    }
}

/// Whether the operations are linearizable, by the model's shortcut.
pub fn by_shortcut<M: Insight>(model: &M, operations: &[OperationOf<M>]) -> Option<bool> {
    let tasks: Vec<Task<'_, M>> = Task::all(operations).collect();
    model.shortcut(&tasks).map(|shortcut| shortcut == Shortcut::Linearizable)
}

/// Checks that search and shortcut agree on the history of each seed. Returns how many histories
/// both decided, and how many of these they refuted.
#[track_caller]
pub fn compare_with_search<M: Insight>(
    model: &M,
    seeds: u64,
    mut history: impl FnMut(u64) -> Vec<OperationOf<M>>,
) -> (u32, u32) {
    let (mut decided, mut refuted) = (0, 0);
    for seed in 0..seeds {
        let operations = history(seed);
        if let (Some(search), Some(shortcut)) =
            (by_search(model, &operations), by_shortcut(model, &operations))
        {
            assert_eq!(search, shortcut, "seed {seed}");
            decided += 1;
            refuted += u32::from(!search);
        }
    }
    (decided, refuted)
}

/// The verdict on the history of these rows.
pub fn verdict_on<M: Insight>(
    model: &M,
    rows: &[(&str, u32, u32, u32)],
    parse: impl Fn(&str) -> (M::Op, Outcome<M::Ret>, bool),
) -> Verdict {
    check_operations(model, &operations_of::<M>(rows, parse), &Budget::unlimited())
}

/// A history with a row for each operation: its name, its process, and its call and
/// return in milliseconds. `parse` gives a name's operation, outcome, and whether it never returns.
pub fn operations_of<M: Model>(
    rows: &[(&str, u32, u32, u32)],
    parse: impl Fn(&str) -> (M::Op, Outcome<M::Ret>, bool),
) -> Vec<OperationOf<M>> {
    let time = |at: u32| Time(u64::from(at) * 1_000_000);
    let operation = |&(name, process, call, done): &(&str, u32, u32, u32)| {
        let (op, outcome, open) = parse(name);
        let (called, ended) = (time(call), Some(time(done)));
        let done = if open { OperationOf::<M>::OPEN } else { done };
        Operation { process: Process(process), op, outcome, call, done, called, ended }
    };
    rows.iter().map(operation).collect()
}

/// Checks the class of a verdict, and its sentence without the name of the anomaly.
#[track_caller]
pub fn check_sentence(verdict: &Verdict, class: &str, sentence: &str) {
    let words = crate::anomaly_names::without_name(class, &verdict.why);
    assert_eq!((verdict.class.as_deref(), words), (Some(class), sentence));
}
