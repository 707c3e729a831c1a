//! Compares each search of a step function with brute force.

use super::*;
use crate::linearizability::{Answer, WithoutShortcut, judge};
use crate::sample::scaled;
use elenchus_core::operation::Operation;
use elenchus_core::process::Process;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::time::Time;

/// Values repeat, so that most operations change some states and not others.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Op {
    Get(usize),
    Put(usize, u8),
    Swap(usize, u8),
    PutIf(usize, u8, u8),
    /// It makes the keys depend on each other, so that guessed groups are wrong.
    Sum,
}

type State = [u8; 2];
type Recorded<'o> = Operation<&'o Op, Option<&'o u8>>;
const RESULTS: &[u8] = &[0, 1, 2, 3, 4];

fn step(state: &mut State, op: &Op) -> u8 {
    match *op {
        Op::Get(key) => return state[key],
        Op::Sum => return state[0] + state[1],
        Op::Swap(key, value) => return std::mem::replace(&mut state[key], value),
        Op::PutIf(key, expected, _) if state[key] != expected => {}
        Op::Put(key, value) | Op::PutIf(key, _, value) => state[key] = value,
    }
    0
}

fn model(budget: &Budget, has_hint: bool) -> StepFunction<'_, State, Op, u8, ()> {
    StepFunction {
        initial: &[0, 0],
        step: &step,
        key: None,
        is_read_only: if has_hint { &|op| matches!(op, Op::Get(_) | Op::Sum) } else { &|_| false },
        budget,
        memory: 0.into(),
        was_hard: false.into(),
        wrongly_read_only: OnceLock::new(),
    }
}

fn random_op(rng: &mut Rng) -> Op {
    let key = rng.below(2) as usize;
    let value = rng.below(3) as u8;
    let expected = rng.below(3) as u8;
    let get = Op::Get(key);
    *rng.pick(&[
        get,
        get,
        Op::Put(key, value),
        Op::Swap(key, value),
        Op::PutIf(key, expected, value),
        Op::Sum,
    ])
}

/// An execution with wide intervals, in which about two results are replaced.
fn random_history<'o>(rng: &mut Rng, ops: &'o [Op]) -> Vec<Recorded<'o>> {
    let mut state = State::default();
    let mut history = Vec::new();
    for (number, op) in (0..).zip(ops) {
        let call = 1_000 * (number + rng.below(4) as u32) + number;
        let done = 1_000 * (number + 4 + rng.below(2) as u32) + 500 + number;
        let is_lost = rng.chance(1, 10);
        let result = if is_lost { 0 } else { step(&mut state, op) };
        let (outcome, done) = match rng.below(ops.len() as u64) {
            _ if is_lost || rng.chance(1, 10) => (Outcome::info("timeout"), Recorded::OPEN),
            0 | 1 => (Outcome::Ok(Some(rng.pick(&RESULTS[..3]))), done),
            _ => (Outcome::Ok(Some(&RESULTS[usize::from(result)])), done),
        };
        history.push(Operation {
            process: Process(number),
            op,
            outcome,
            call,
            done,
            called: Time(0),
            ended: None,
        });
    }
    history.sort_by_key(|it| it.call);
    history
}

/// The first return that no order of the `rest` passes, or `OPEN` if one passes them all.
fn brute_force(state: State, rest: &[&Recorded<'_>]) -> u32 {
    let due = rest.iter().map(|it| it.done).min().unwrap_or(Recorded::OPEN);
    let mut farthest = due;
    for (at, first) in rest.iter().enumerate().filter(|(_, it)| it.call < due) {
        let mut next = state;
        let result = step(&mut next, first.op);
        if farthest != Recorded::OPEN
            && (first.outcome.is_info() || first.outcome == Outcome::Ok(Some(&result)))
        {
            farthest = farthest.max(brute_force(next, &[&rest[..at], &rest[at + 1..]].concat()));
        }
    }
    farthest
}

/// Forty reads that stay open throughout, so that the other operations get no bit in a dead end.
fn padded<'o>(history: &[Recorded<'o>]) -> Vec<Recorded<'o>> {
    let read = |call: u32| Operation {
        op: &Op::Sum,
        outcome: Outcome::Ok(Some(&0)),
        call,
        done: 1_000_000 + call,
        ..history[0].clone()
    };
    let shifted =
        |it: &Recorded<'o>| Operation { call: it.call + 40, done: it.done.saturating_add(40), ..it.clone() };
    (0..40).map(read).chain(history.iter().map(shifted)).collect()
}

#[test]
fn each_search_agrees_with_brute_force_small_and_padded() {
    let budget = Budget::unlimited();
    let mut refuted = 0;
    let mut grouped = 0;
    let mut swept = 0;
    for seed in 0..scaled(20_000) {
        let rng = &mut Seed(seed).rng();
        let ops: Vec<Op> = (0..rng.between(2, 8)).map(|_| random_op(rng)).collect();
        let mut history = random_history(rng, &ops);
        let mut expected = brute_force([0, 0], &Vec::from_iter(&history));
        if seed % 5 == 0 {
            history = padded(&history);
            expected = expected.saturating_add(40);
        }
        let model = model(&budget, seed % 2 == 0);
        let usage = || BudgetUsage::new(&budget, &model.memory);
        let tasks: Vec<_> = Task::all(&history).collect();
        // The shortest turns make both paths use each other's dead ends.
        let mut search = backtracking(&model, &[0, 0], &tasks, usage());
        let found = match std::iter::repeat_with(|| search.resume(1).unwrap()).flatten().next().unwrap() {
            Decision::Order(_) => Recorded::OPEN,
            Decision::RefutedAt(task) => history[task as usize].done,
        };
        assert_eq!(found, expected, "seed {seed}: {history:?}");
        if let Some(task) = search.resume_sweep(&mut sweep::Sweep::new(), u64::MAX).unwrap() {
            assert!(history[task as usize].done >= expected, "seed {seed}: {history:?}");
            swept += 1;
        }
        let is_accepted = groups::accept(&model, &[0, 0], &tasks, &usage);
        assert!(!is_accepted || expected == Recorded::OPEN, "seed {seed}: {history:?}");
        refuted += usize::from(expected != Recorded::OPEN);
        grouped += usize::from(is_accepted);
    }
    assert!(swept > refuted * 9 / 10, "the sweep refuted {swept} of {refuted}");
    assert!(
        refuted > scaled(4_000) && grouped > scaled(500),
        "{refuted} refuted, {grouped} accepted by groups"
    );
}

#[test]
fn the_competition_agrees_with_the_general_search_on_longer_histories() {
    let budget = Budget::unlimited();
    let mut refuted = 0;
    for seed in 0..scaled(400) {
        let rng = &mut Seed(seed).rng();
        let ops: Vec<Op> = (0..80).map(|_| random_op(rng)).collect();
        let history = random_history(rng, &ops);
        let found = judge(&model(&budget, seed % 2 == 0), &history, &budget).remove(0).answer;
        let expected = judge(&WithoutShortcut(&model(&budget, true)), &history, &budget).remove(0).answer;
        assert_eq!(found, expected, "seed {seed}");
        refuted += usize::from(found != Answer::Linearizable);
    }
    assert!((scaled(60)..scaled(340)).contains(&refuted), "{refuted}");
}

#[test]
fn a_dropped_idle_operation_can_still_take_effect() {
    let budget = Budget::unlimited();
    let timeouts =
        [&Op::PutIf(0, 1, 2)].into_iter().chain([&Op::Sum; 20]).map(|op| (op, Outcome::info("timeout")));
    let answered = [(&Op::Get(0), &0), (&Op::Put(0, 1), &0), (&Op::Get(0), &2)];
    let mut history = Vec::new();
    for (op, outcome) in timeouts.chain(answered.map(|(op, result)| (op, Outcome::Ok(Some(result))))) {
        let call = 2 * history.len() as u32;
        history.push(Operation {
            process: Process(call),
            op,
            outcome,
            call,
            done: call + 1,
            called: Time(0),
            ended: None,
        });
    }
    assert_eq!(judge(&model(&budget, false), &history, &budget)[0].answer, Answer::Linearizable);
    assert!(matches!(
        judge(&model(&budget, false), &history[1..], &budget)[0].answer,
        Answer::Refuted { .. }
    ));
}
