//! Checks long histories of many registers by their dependencies.
//!
//! The search keeps every order of the writes that no read has told apart, and with many registers these multiply. But
//! transactions on registers are linearizable if and only if they are strictly serializable (Herlihy & Wing 1990, section
//! 3.3), and if each value is written once, the checker of isolation decides that in about linear time.

use super::{Access, MultiRegister, steps};
use crate::linearizability::NAME;
use crate::models::key_of;
use crate::models::register::NilReads;
use crate::transactions::{self, Isolation, Objects};
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Checker, Unwatched, Watch};
use elenchus_core::event::{Event, Kind};
use elenchus_core::history::{History, Malformed};
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use std::collections::HashSet;
use std::time::Duration;

/// The search comes first for so long, since its counterexamples are minimal.
const SEARCH_TIME: Duration = Duration::from_millis(250);

/// The checker of a multi-register.
pub(in crate::models) struct SearchOrGraph {
    pub search: Box<dyn Checker>,
    pub model: MultiRegister,
}

impl Checker for SearchOrGraph {
    fn name(&self) -> &str {
        self.search.name()
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        self.check_watched(history, budget, &Unwatched)
    }

    fn check_watched(
        &self,
        history: &History,
        budget: &Budget,
        watch: &dyn Watch,
    ) -> Result<Verdict, Malformed> {
        let Some(transactions) = as_transactions(&self.model, history) else {
            return self.search.check_watched(history, budget, watch);
        };
        let brief = budget.clone().within(SEARCH_TIME).with_evidence(Duration::ZERO);
        let searched = self.search.check(history, &brief)?;
        let verdict = match searched.validity {
            Validity::Valid => return Ok(searched),
            Validity::Invalid => None,
            Validity::Unknown => by_graph(&transactions, budget),
        };
        verdict.map_or_else(|| self.search.check_watched(history, budget, watch), Ok)
    }
}

/// The verdict by dependencies, if there is one within half of the time.
fn by_graph(transactions: &History, budget: &Budget) -> Option<Verdict> {
    let level = transactions::named("strict-serializable").expect("it is a level");
    let share = budget.remaining().map_or(budget.clone(), |left| budget.clone().within(left / 2));
    let verdict = Isolation::new(Objects::Registers, vec![level]).check(transactions, &share).ok()?;
    (verdict.validity != Validity::Unknown).then(|| Verdict { checker: NAME.into(), ..verdict })
}

/// The same history for the checker of isolation, in which every register starts as nil. `None` if a value is written
/// twice, or an operation does not fit that checker.
fn as_transactions(model: &MultiRegister, history: &History) -> Option<History> {
    let initial = |register: &Value| model.initial.get(register).unwrap_or(&Value::Nil);
    let mut written = HashSet::new();
    let mut translate = |event: &mut Event, group: &Value| {
        let mut translated = Vec::new();
        for (access, value) in steps(&event.value)? {
            let (Access::Read { register } | Access::Write { register, .. }) = &access;
            let name = if group.is_nil() {
                register.clone()
            } else {
                Value::vector([group.clone(), register.clone()])
            };
            let is_initial = value == *initial(register);
            let step = match access {
                Access::Write { .. } if is_initial || value.is_nil() => {
                    return Err("the initial value".to_owned());
                }
                Access::Write { .. }
                    if event.kind == Kind::Invoke && !written.insert((name.clone(), value.clone())) =>
                {
                    return Err("a repeated value".to_owned());
                }
                Access::Write { .. } => [Value::keyword("w"), name, value],
                Access::Read { .. } if event.kind != Kind::Ok => [Value::keyword("r"), name, Value::Nil],
                Access::Read { .. } if value.is_nil() && model.nil_reads == NilReads::SawNothing => continue,
                Access::Read { .. } if value.is_nil() && !is_initial => {
                    return Err("a read of nil".to_owned());
                }
                Access::Read { .. } => {
                    [Value::keyword("r"), name, if is_initial { Value::Nil } else { value }]
                }
            };
            translated.push(Value::vector(step));
        }
        event.f = "txn".into();
        event.key = None;
        event.value = Value::vector(translated);
        Ok(())
    };
    let transactions = history.rewritten(&mut |call, done| {
        let group = key_of(call.key.as_ref());
        translate(call, &group)?;
        match done {
            Some(done) if done.at(0).is_refusal() => return Err("a refusal".to_owned()),
            Some(done) if done.kind == Kind::Ok => {
                translate(done, &group)?;
                // The invocation must have the same steps, without the reads that were left out.
                call.value = Value::vector(done.value.as_items().into_iter().flatten().map(without_result));
            }
            Some(done) => {
                *done = Event { f: call.f.clone(), key: None, value: call.value.clone(), ..done.clone() }
            }
            None => {}
        }
        Ok(())
    });
    transactions.ok()
}

fn without_result(step: &Value) -> Value {
    match step.as_items() {
        Some([f, register, _]) if f.as_text() == Some("r") => {
            Value::vector([f.clone(), register.clone(), Value::Nil])
        }
        _ => step.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::{MultiRegisterOp, MultiRegisterRet, MultiRegisterVocabulary, Registers};
    use super::*;
    use crate::linearizability::tests::oracle::is_linearizable;
    use crate::synthetic::{self, Simulation};
    use elenchus_core::model::Model;
    use elenchus_core::outcome::Outcome;
    use elenchus_core::random::{Rng, Seed};

    /// Only one value of each register can be read, and it is the initial one or one that was written.
    fn answer(model: &MultiRegister, state: &Registers, op: &MultiRegisterOp) -> Outcome<MultiRegisterRet> {
        let reads = op.0.iter().filter(|access| matches!(access, Access::Read { .. })).count() as u32;
        let digits = |number: i64| (0..reads).map(move |at| Value::Int(number / 20_i64.pow(at) % 20));
        let mut all =
            (0..20_i64.pow(reads)).map(|number| Outcome::Ok(MultiRegisterRet(digits(number).collect())));
        all.find(|outcome| model.step(state, op, outcome).into_iter().next().is_some()).expect("one is right")
    }

    #[test]
    fn the_graph_agrees_with_the_oracle() {
        let mut rng = Seed(5).rng();
        let mut counts = [0; 2];
        for round in 0..400 {
            let nil_reads = if round % 2 == 0 { NilReads::SawNil } else { NilReads::SawNothing };
            let model = MultiRegister {
                initial: (0..3).map(|key| (Value::Int(key), Value::Int(0))).collect(),
                nil_reads,
            };
            let choose = |rng: &mut Rng, number: usize, _: &Registers| {
                let step = |at: usize| {
                    let register = Value::Int(rng.below(3) as i64);
                    let value = Value::Int((2 * number + at + 1) as i64);
                    if rng.chance(1, 2) {
                        Access::Read { register }
                    } else {
                        Access::Write { register, value }
                    }
                };
                MultiRegisterOp((0..2).map(step).collect())
            };
            let simulation =
                Simulation { operations: 7, clients: 3, doubt_permille: 150, seed: rng.next_u64() };
            let mut operations =
                simulation.run(&model, model.init(&()), choose, |state, op| answer(&model, state, op));
            if let Outcome::Ok(MultiRegisterRet(seen)) = &mut operations[rng.between(3, 6) as usize].outcome
                && let Some(first) = seen.first_mut()
            {
                *first = if rng.chance(1, 5) { Value::Nil } else { Value::Int(rng.below(8) as i64) };
            }
            let history = synthetic::history(&MultiRegisterVocabulary, &operations);
            let verdict = as_transactions(&model, &history)
                .and_then(|history| by_graph(&history, &Budget::unlimited()));
            if let Some(verdict) = verdict {
                let expected = is_linearizable(&model, &operations);
                assert_eq!(verdict.validity == Validity::Valid, expected, "{verdict}\n{operations:#?}");
                counts[usize::from(expected)] += 1;
            }
        }
        assert!(counts.iter().all(|count| *count > 100), "{counts:?}");
    }
}
