//! What the property tests share: small random histories of every model, and a brute-force oracle.
//!
//! Some answers are random and others are possible for the object, so that values repeat, refusals and
//! indeterminate operations occur together, and many histories are not linearizable.

pub mod models;

use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::process::Process;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::time::Time;
use std::ops::Range;

/// The seeds in `ELENCHUS_SEEDS`, or else the default.
pub fn seeds(default: Range<u32>) -> Range<u32> {
    crate::sample::selected_seeds().map_or(default, |seeds| seeds.start as u32..seeds.end as u32)
}

/// An operation and its possible answers.
pub type Kind<M> = (<M as Model>::Op, Vec<<M as Model>::Ret>);

/// Whether there is an order that explains the operations. All orders are tried (Wing & Gong 1993).
fn is_linearizable<M: Model>(model: &M, operations: &[&Operation<M::Op, M::Ret>], state: &M::State) -> bool {
    let certain = |o: &&&Operation<M::Op, M::Ret>| o.done != Operation::<M::Op, M::Ret>::OPEN;
    let Some(first_return) = operations.iter().filter(certain).map(|o| o.done).min() else { return true };
    operations.iter().enumerate().filter(|(_, next)| next.call < first_return).any(|(at, next)| {
        let rest = [&operations[..at], &operations[at + 1..]].concat();
        let states = model.step(state, &next.op, &next.outcome);
        states.into_iter().any(|after| is_linearizable(model, &rest, &after))
    })
}

/// Whether the operations of one key are linearizable, by brute force.
pub fn oracle<M: Model>(model: &M, operations: &[Operation<M::Op, M::Ret>]) -> bool {
    let not_done = |o: &&Operation<M::Op, M::Ret>| matches!(o.outcome, Outcome::Fail(Failure::NotDone(_)));
    let tasks: Vec<_> = operations.iter().filter(|o| !not_done(o)).collect();
    tasks.first().is_none_or(|first| is_linearizable(model, &tasks, &model.init(&model.key(&first.op))))
}

/// The same operations, all but these released: they may have happened at any time, or never.
pub fn released<O: Clone, R: Clone>(operations: &[Operation<O, R>], held: &[usize]) -> Vec<Operation<O, R>> {
    let free = |operation: &Operation<O, R>| Operation {
        outcome: Outcome::info("released"),
        call: 0,
        done: Operation::<O, R>::OPEN,
        ..operation.clone()
    };
    let one = |(i, o): (usize, &Operation<O, R>)| if held.contains(&i) { o.clone() } else { free(o) };
    operations.iter().enumerate().map(one).collect()
}

/// Two to seven random operations on one key, at positions below 28.
pub fn history<M: Model>(model: &M, kinds: &[Kind<M>], seed: u32) -> Vec<Operation<M::Op, M::Ret>> {
    let rng = Seed(u64::from(seed)).rng();
    Generator { model, kinds, rng, random_answers: u64::from(seed % 9) }.history()
}

struct Generator<'a, M: Model> {
    model: &'a M,
    kinds: &'a [Kind<M>],
    rng: Rng,
    /// The number of answers in ten, up to eight, that are random.
    random_answers: u64,
}

impl<M: Model> Generator<'_, M> {
    fn history(&mut self) -> Vec<Operation<M::Op, M::Ret>> {
        let (count, processes) = (self.rng.between(2, 7) as usize, self.rng.between(1, 4) as usize);
        let mut operations: Vec<Operation<M::Op, M::Ret>> = Vec::new();
        let mut open: Vec<Option<usize>> = vec![None; processes];
        let mut state = self.model.init(&self.model.key(&self.kinds[0].0));
        for at in 0..4 * count as u32 {
            let process = self.rng.below(processes as u64) as usize;
            match open[process].take() {
                None if operations.len() == count => {}
                None => {
                    let (op, outcome) = self.called(&mut state);
                    open[process] = Some(operations.len());
                    operations.push(Operation {
                        process: Process(process as u32),
                        op,
                        outcome,
                        call: at,
                        done: Operation::<M::Op, M::Ret>::OPEN,
                        called: Time(u64::from(at)),
                        ended: None,
                    });
                }
                Some(number) if !operations[number].outcome.is_info() => operations[number].done = at,
                Some(_) => {}
            }
        }
        for operation in &mut operations {
            let cut = operation.done == Operation::<M::Op, M::Ret>::OPEN;
            if cut && matches!(operation.outcome, Outcome::Fail(_)) {
                operation.outcome = Outcome::info("no completion");
            }
        }
        operations
    }

    /// An operation that takes effect at once, with its outcome: mostly one that is possible for the object.
    fn called(&mut self, state: &mut M::State) -> (M::Op, Outcome<M::Ret>) {
        let (op, answers) = &self.kinds[self.rng.below(self.kinds.len() as u64) as usize];
        let mut outcomes: Vec<Outcome<M::Ret>> = answers.iter().cloned().map(Outcome::Ok).collect();
        outcomes.push(Outcome::Fail(Failure::Refused(None)));
        outcomes.extend(answers.iter().cloned().map(|saw| Outcome::Fail(Failure::Refused(Some(saw)))));
        let outcome = match self.rng.below(10) {
            0 => Outcome::not_done("refused connection"),
            1 => Outcome::info("timeout"),
            drawn if drawn < 2 + self.random_answers => self.any(&outcomes),
            _ => {
                let ok: Vec<_> = outcomes[..answers.len()].to_vec();
                let is_possible =
                    |o: &Outcome<M::Ret>| self.model.step(state, op, o).into_iter().next().is_some();
                let possible: Vec<_> = ok.into_iter().filter(is_possible).collect();
                if possible.is_empty() { self.any(&outcomes) } else { self.any(&possible) }
            }
        };
        if !matches!(outcome, Outcome::Fail(_)) && (outcome.is_ok() || self.rng.below(2) == 0) {
            let after: Vec<_> = self.model.step(state, op, &outcome).into_iter().collect();
            if !after.is_empty() {
                *state = after[self.rng.below(after.len() as u64) as usize].clone();
            }
        }
        (op.clone(), outcome)
    }

    fn any<T: Clone>(&mut self, of: &[T]) -> T {
        of[self.rng.below(of.len() as u64) as usize].clone()
    }
}
