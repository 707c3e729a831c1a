//! The tests that the stack and the priority queue share, and their notation for operations.

use super::{OperationOf, check_hints, compare_with_search, outcomes_with};
use crate::anomaly_names::without_name;
use crate::linearizability::tests::Tally;
use crate::linearizability::tests::exhaustive::{Keep, Sort, compare_all, judge_all};
use crate::linearizability::tests::tally::assert_counts;
use crate::linearizability::{Insight, Shortcut, Task, check_operations};
use crate::sample::size;
use crate::synthetic::Simulation;
use elenchus_core::budget::Budget;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::process::Process;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::time::Time;
use elenchus_core::verdict::Validity;

/// An operation as a row of a history: its process, its name as in [`Container::sort`], its call and
/// its return.
pub type Row<'a> = (u32, &'a str, u32, u32);

pub const COMPLETE: &str = "+1 -1 +2 -2 +3 -3 -_";
pub const PEEKS: &str = "+1 -1 =1 +2 -2 =2 =_";
pub const DOUBT: &str = "+1 -1 +2 -2 +1? +2? -? =1 -_";
pub const KNOWN: &str = "+1 -1 +2 -2 +1* +2* -1* -2* =2 -_ -?";
pub const TWICE: &str = "+1 -1 =1 -_ +2 -2 +1? +1! -1?";
pub const REFUSED: &str = "+1 -1 =1 -! -1! -_! +1! =? +1?";

/// A model to which numbers are added, and whose first number is removed or peeked at.
pub trait Container: Insight + Default {
    const REMOVE: Self::Op;
    const PEEK: Self::Op;
    const DONE: Self::Ret;
    const EMPTY: Self::Ret;
    /// The small histories that are compared with the oracle.
    const KEEP: Keep<Self>;

    fn add(value: i64) -> Self::Op;

    /// The answer of a removal or a peek that found this value.
    fn found(value: i64) -> Self::Ret;

    /// The state after these values were added.
    fn state(values: &[i64]) -> Self::State;

    /// A history of a correct container.
    fn simulate(simulation: Simulation) -> Vec<OperationOf<Self>>;

    /// `+1` adds, `-1` removes, `=1` peeks; `-_` and `=_` found nothing, `-` alone does not say what
    /// it found. With `?` the operation is indeterminate; with `*` it may never have happened, but
    /// its answer is known if it did; with `!` it was refused.
    fn sort(name: &str) -> Sort<Self> {
        let (what, rest) = name.split_at(1);
        let (number, end) = rest.split_at(rest.find(['?', '*', '!']).unwrap_or(rest.len()));
        let value = number.parse().ok();
        let (op, ret) = match what {
            "+" => (Self::add(value.expect("an addition names its value")), Self::DONE),
            "-" => (Self::REMOVE, value.map_or(Self::EMPTY, Self::found)),
            _ => (Self::PEEK, value.map_or(Self::EMPTY, Self::found)),
        };
        match end {
            "?" => Sort::new(op, Outcome::info("timeout")),
            "*" => Sort::optional(op, Outcome::Ok(ret)),
            "!" if number.is_empty() => Sort::new(op, Outcome::Fail(Failure::Refused(None))),
            "!" => Sort::new(op, Outcome::Fail(Failure::Refused(Some(ret)))),
            _ => Sort::new(op, Outcome::Ok(ret)),
        }
    }

    fn sorts(names: &str) -> Vec<Sort<Self>> {
        names.split_whitespace().map(Self::sort).collect()
    }

    /// The history of these rows, which are in the order of their calls.
    fn history(rows: &[Row<'_>]) -> Vec<OperationOf<Self>> {
        let operation = |&(process, name, call, done): &Row<'_>| {
            let (op, outcome) = Self::sort(name).parts();
            let done = if outcome.is_info() { OperationOf::<Self>::OPEN } else { done };
            let (called, process) = (Time(u64::from(call)), Process(process));
            Operation { process, op, outcome, call, done, called, ended: None }
        };
        rows.iter().map(operation).collect()
    }
}

/// Compares search and shortcut with the oracle on all histories of `count` such operations. Returns
/// the number of histories, of linearizable ones, and of those decided without search.
pub fn all<M: Container>(model: &M, names: &str, count: usize) -> [u64; 3] {
    numbers(compare_all(model, &M::sorts(names), count, 3, M::KEEP))
}

/// The numbers of the checker alone, without the comparison with an exhaustive search.
pub fn judged<M: Container>(model: &M, names: &str, count: usize) -> [u64; 3] {
    numbers(judge_all(model, &M::sorts(names), count, M::KEEP))
}

fn numbers(Tally { histories, linearizable, by_shortcut }: Tally) -> [u64; 3] {
    [histories, linearizable, by_shortcut]
}

/// The enumeration determines the numbers of histories and linearizable ones: if they change, histories were
/// lost or gained. Hardly any history needs a search.
#[track_caller]
pub fn check<const N: usize>(numbers: [[u64; 3]; N], expected: [[u64; 2]; N]) {
    let expected = expected.map(|[histories, linearizable]| (histories, linearizable));
    assert_counts(numbers.map(|[histories, linearizable, _]| (histories, linearizable)), expected);
    let few_need_search = |[histories, _, known]: &[u64; 3]| (histories - known) * 1_000 <= *histories;
    assert!(numbers.iter().all(few_need_search), "{numbers:?}");
}

#[track_caller]
pub fn check_long_histories_are_accepted<M: Container>() {
    let mut open = Vec::new();
    for seed in 0..size(6, 120) {
        let (clients, doubt_permille) = (2 + seed as usize % 19, 10 * (seed % 6));
        let operations = M::simulate(Simulation { operations: 3_000, clients, doubt_permille, seed });
        match M::default().shortcut(&Task::all(&operations).collect::<Vec<_>>()) {
            Some(Shortcut::Linearizable) => {}
            Some(refuted) => panic!("seed {seed}: {refuted:?}"),
            None => open.push(seed),
        }
    }
    assert!(open.len() < 2, "{open:?}");
}

/// Compares search and shortcut on long histories, half of which `corrupt` may change.
#[track_caller]
pub fn check_search_agrees<M: Container>(corrupt: fn(&mut Rng, &mut [OperationOf<M>])) {
    let mut rng = Seed(5).rng();
    let (decided, refuted) = compare_with_search(&M::default(), size(10, 40), |seed| {
        let mut operations =
            M::simulate(Simulation { operations: 1_000, clients: 2, doubt_permille: 0, seed });
        if seed % 2 == 0 {
            corrupt(&mut rng, &mut operations);
        }
        operations
    });
    assert!(decided >= size(3, 10) && refuted >= size(1, 4), "{decided} decided, {refuted} refuted");
}

/// The class and the sentence of the first anomaly of an invalid history.
#[track_caller]
pub fn anomaly_of<M: Container>(rows: &[Row<'_>]) -> (String, String) {
    let verdict = check_operations(&M::default(), &M::history(rows), &Budget::unlimited());
    assert_eq!(verdict.validity, Validity::Invalid, "{}", verdict.why);
    let anomaly = &verdict.anomalies[0];
    (anomaly.class.clone(), without_name(&anomaly.class, &anomaly.sentence).to_owned())
}

#[track_caller]
pub fn check_anomaly<M: Container>(rows: &[Row<'_>], class: &str, sentence: &str) {
    assert_eq!(anomaly_of::<M>(rows), (class.to_owned(), sentence.to_owned()));
}

#[track_caller]
pub fn check_hints_in_every_state<M: Container>() {
    let states = [&[][..], &[1], &[2], &[1, 2], &[2, 1]].map(M::state);
    let outcomes = outcomes_with([M::DONE, M::EMPTY, M::found(1), M::found(2)]);
    let possible = check_hints(&M::default(), &[M::add(1), M::REMOVE, M::PEEK], &outcomes, &states);
    assert!(possible > 20, "hardly anything is possible");
}

#[track_caller]
pub fn check_inert_removals<M: Container>() {
    let (model, found) = (M::default(), Outcome::Ok(M::found(1)));
    assert!(!model.inert(&M::REMOVE, &found) && !model.inert(&M::REMOVE, &Outcome::info("timeout")));
    assert!(model.inert(&M::REMOVE, &Outcome::Ok(M::EMPTY)) && model.inert(&M::PEEK, &found));
}
