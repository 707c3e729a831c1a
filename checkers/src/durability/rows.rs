//! Transactions on rows as transactions on registers, which is all that durability needs of them.

use crate::transactions::{Answers, Step};
use elenchus_core::event::Index;
use elenchus_core::history::{History, Malformed};
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::rows::{self, RowVocabulary};

/// What a delete writes.
pub(super) const DELETED: i64 = i64::MIN;

/// The reads by key, and for each change a read of the old value and a write of the new one.
pub fn as_registers(steps: &[rows::Step], outcome: &Outcome<rows::Answers>) -> (Vec<Step>, Outcome<Answers>) {
    let mut all = Vec::new();
    for (at, step) in steps.iter().enumerate() {
        match (*step, outcome) {
            (rows::Step::Read(key), Outcome::Ok(answers)) => {
                all.push((Step::Read(key), answers[at].iter().map(|(_, value)| *value).collect()));
            }
            (rows::Step::Change { key, from, to }, _) => {
                all.extend([
                    (Step::Read(key), Vec::from_iter(from)),
                    (Step::Write(key, to.unwrap_or(DELETED)), Vec::new()),
                ]);
            }
            _ => {}
        }
    }
    let (steps, answers): (_, Answers) = all.into_iter().unzip();
    (steps, outcome.clone().map(|_| answers))
}

pub(super) fn operation(history: &History, call: Index) -> Result<Operation<Vec<Step>, Answers>, Malformed> {
    let Operation { process, op, outcome, call, done, called, ended } =
        history.operation(&RowVocabulary, call)?;
    let (op, outcome) = as_registers(&op, &outcome);
    Ok(Operation { process, op, outcome, call, done, called, ended })
}
