//! Tests of the search and its evidence, and helpers for the tests of models: an oracle, the enumeration of
//! all small histories, random histories.

mod agreement;
mod evidence;
mod excerpt;
pub(crate) mod exhaustive;
mod in_doubt;
mod notation;
pub(crate) mod oracle;
pub(crate) mod order_free;
mod quirky_register;
pub(crate) mod random;
mod recorded;
mod small_registers;
pub(crate) mod tally;
mod unsound;
mod verdicts;

pub(crate) use tally::Tally;

use super::shortcut::Shortcut;
use super::task::Task;

use super::Insight;
use super::judge::decide;
use super::schedule::Schedule;
use super::search::{Search, Strategy, search};
use super::search_result::{DoubtMode, SearchResult, SearchStats};
use super::slot_set::{HeapSlots, InlineSlots};
use super::unsound::{UnsoundReduction, with_reduction};
use super::usage::BudgetUsage;
use elenchus_core::budget::Budget;
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use std::sync::atomic::{AtomicU64, AtomicUsize};

/// The search's answer for the operations of one key. There must be at least one.
fn answer<M: Model>(model: &M, operations: &[Operation<M::Op, M::Ret>]) -> SearchResult {
    let (budget, memory) = (Budget::unlimited(), AtomicUsize::new(0));
    let key = model.key(&operations[0].op);
    decide(
        model,
        &key,
        Task::all(operations).collect(),
        Strategy::Sequential,
        &mut BudgetUsage::new(&budget, &memory),
        &mut SearchStats::default(),
    )
}

/// The breadth-first search's answer in one mode.
fn answer_in<M: Model>(mode: DoubtMode, model: &M, operations: &[Operation<M::Op, M::Ret>]) -> SearchResult {
    let (budget, memory) = (Budget::unlimited(), AtomicUsize::new(0));
    let usage = &mut BudgetUsage::new(&budget, &memory);
    let tasks = Task::all(operations).collect();
    let init = model.init(&model.key(&operations[0].op));
    let schedule = Schedule::new(model, init, tasks, usage).expect("the budget has no limit");
    let search = Search::<InlineSlots<1>>::new(&schedule);
    search.breadth(mode, (false, u64::MAX), usage, &mut SearchStats::default())
}

/// The depth-first search's answer.
fn answer_in_depth<M: Model>(model: &M, operations: &[Operation<M::Op, M::Ret>]) -> SearchResult {
    let (budget, memory) = (Budget::unlimited(), AtomicUsize::new(0));
    let usage = &mut BudgetUsage::new(&budget, &memory);
    let init = model.init(&model.key(&operations[0].op));
    let tasks = Task::all(operations).collect();
    let schedule = Schedule::new(model, init, tasks, usage).expect("the budget has no limit");
    Search::<HeapSlots>::new(&schedule).depth(
        u64::MAX,
        &AtomicU64::new(0),
        usage,
        &mut SearchStats::default(),
    )
}

/// The answers of [`answer`] and [`answer_in_depth`], over one schedule.
fn answers_of_both_searches<M: Model>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
) -> [SearchResult; 2] {
    let (budget, memory) = (Budget::unlimited(), AtomicUsize::new(0));
    let usage = &mut BudgetUsage::new(&budget, &memory);
    let init = model.init(&model.key(&operations[0].op));
    let schedule =
        Schedule::new(model, init, Task::all(operations).collect(), usage).expect("the budget has no limit");
    let answer = search(&schedule, Strategy::Sequential, usage, &mut SearchStats::default());
    let found = &AtomicU64::new(0);
    let in_depth =
        Search::<HeapSlots>::new(&schedule).depth(u64::MAX, found, usage, &mut SearchStats::default());
    [answer, in_depth]
}

/// The search's answer with this strategy, without a first breadth-first attempt.
fn answer_in_order<M: Model>(
    order: Strategy,
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
) -> SearchResult {
    let (budget, memory) = (Budget::unlimited(), AtomicUsize::new(0));
    let usage = &mut BudgetUsage::new(&budget, &memory);
    let init = model.init(&model.key(&operations[0].op));
    let tasks = Task::all(operations).collect();
    let schedule = Schedule::new(model, init, tasks, usage).expect("the budget has no limit");
    Search::<InlineSlots<1>>::new(&schedule).first_limit(0).search(order, usage, &mut SearchStats::default())
}

/// Whether the operations of one key are linearizable, by search alone.
pub(crate) fn search_says<M: Model>(model: &M, operations: &[Operation<M::Op, M::Ret>]) -> bool {
    if operations.is_empty() {
        return true;
    }
    match answer(model, operations) {
        SearchResult::Linearizable => true,
        SearchResult::Refuted(_) => false,
        SearchResult::Unknown(..) => unreachable!("the budget has no limit"),
    }
}

/// The same, with the unsound assumption that a state which is no source does not matter.
pub(crate) fn search_says_blind_to_growth<M: Model>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
) -> bool {
    with_reduction(UnsoundReduction::GrowthIsIgnored, || search_says(model, operations))
}

/// Compares the search and the model's shortcut with the oracle, on the operations of one object.
#[track_caller]
pub(crate) fn compare<M: Insight>(model: &M, operations: &[Operation<M::Op, M::Ret>]) -> Tally {
    let expected = oracle::is_linearizable(model, operations);
    if !operations.is_empty() {
        let [answer, in_depth] = answers_of_both_searches(model, operations);
        assert_eq!(answer == SearchResult::Linearizable, expected, "by the search: {operations:#?}");
        assert_eq!(
            in_depth == SearchResult::Linearizable,
            expected,
            "by the search in depth: {operations:#?}"
        );
    }
    let by_shortcut = compare_shortcut(model, operations, expected);
    Tally { histories: 1, linearizable: expected.into(), by_shortcut: by_shortcut.into() }
}

/// Compares the checker's decision with the oracle: the shortcut's, or the search's if the shortcut cannot
/// decide.
#[track_caller]
pub(crate) fn judge<M: Insight>(model: &M, operations: &[Operation<M::Op, M::Ret>]) -> Tally {
    let expected = oracle::is_linearizable(model, operations);
    let by_shortcut = compare_shortcut(model, operations, expected);
    if !by_shortcut {
        compare_search(model, operations, expected);
    }
    Tally { histories: 1, linearizable: expected.into(), by_shortcut: by_shortcut.into() }
}

#[track_caller]
fn compare_search<M: Model>(model: &M, operations: &[Operation<M::Op, M::Ret>], expected: bool) {
    assert_eq!(search_says(model, operations), expected, "by the search: {operations:#?}");
}

/// Returns whether the shortcut decided. A contradiction that it names must hold with all other operations
/// released.
#[track_caller]
fn compare_shortcut<M: Insight>(model: &M, operations: &[Operation<M::Op, M::Ret>], expected: bool) -> bool {
    let says = model.shortcut(&Task::all(operations).collect::<Vec<_>>());
    match &says {
        None | Some(Shortcut::RefutedAt(_)) => {}
        Some(Shortcut::Linearizable) => assert!(expected, "the shortcut accepts: {operations:#?}"),
        Some(Shortcut::Refuted(ids)) => {
            assert!(!expected, "the shortcut refutes: {operations:#?}");
            if !ids.is_empty() {
                let rest = all_but_released(operations, ids);
                assert!(
                    !oracle::is_linearizable(model, &rest),
                    "no contradiction: {ids:?} of {operations:#?}"
                );
            }
        }
    }
    if let Some(Shortcut::RefutedAt(id)) = says {
        assert!(!expected, "the shortcut refutes: {operations:#?}");
        let failed = agreement::earliest_failure(model, operations);
        assert_eq!(failed, Some(operations[id as usize].done), "{operations:#?}");
    }
    says.is_some()
}

fn not_done<R>(outcome: &Outcome<R>) -> bool {
    matches!(outcome, Outcome::Fail(Failure::NotDone(_)))
}

/// The operations, all but these released. An operation that certainly did not happen is no task and stays as
/// it is.
fn all_but_released<O: Clone, R: Clone>(operations: &[Operation<O, R>], ids: &[u32]) -> Vec<Operation<O, R>> {
    let release =
        |(id, operation): (u32, &Operation<O, R>)| match ids.contains(&id) || not_done(&operation.outcome) {
            true => operation.clone(),
            false => Operation {
                outcome: Outcome::info("released"),
                call: 0,
                done: Operation::<O, R>::OPEN,
                ..operation.clone()
            },
        };
    (0..).zip(operations).map(release).collect()
}
