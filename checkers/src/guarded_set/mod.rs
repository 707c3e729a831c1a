//! Checks histories of a lock and the set that it guards: acquire, add or read, release.
//!
//! There are two variants. Without tokens, two clients never hold the lock at once, and no acknowledged
//! element is lost from the set ([`MutualExclusion`], [`GuardedSet`]). With fencing, each add names the token
//! of its grant: two clients may hold the lock at once, but the set loses nothing and tokens increase
//! ([`GuardedSet`], [`FencingTokens`]). The adds of a history show which variant it is (`Guarded`).

pub(crate) mod exclusion;
#[cfg(test)]
mod notation;
pub(crate) mod tokens;
pub mod vocabulary;

pub use exclusion::MutualExclusion;
pub use tokens::FencingTokens;

use crate::models::set::SetOp;
use crate::set_full::SetFull;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::history::{History, Malformed};
use elenchus_core::verdict::Verdict;
use vocabulary::{GuardedOp, GuardedVocabulary, of_sets, without_answered_reads};

/// Checks that the guarded set contains all added elements.
#[derive(Clone, Copy, Debug, Default)]
pub struct GuardedSet;

impl Checker for GuardedSet {
    fn name(&self) -> &str {
        "set-full"
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        let decode = |call| Ok(of_sets(&[history.operation(&GuardedVocabulary, call)?]).pop());
        SetFull::linearizable().check_with(&Default::default(), history, &decode, budget)
    }
}

/// Checks the set of a history of unknown origin. A history whose adds belong to the other variant is
/// malformed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Guarded {
    /// Whether each add names the token under which it is made.
    pub fencing: bool,
}

impl Checker for Guarded {
    fn name(&self) -> &str {
        GuardedSet.name()
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        let operations = without_answered_reads(history)?;
        let is_foreign = |op: &GuardedOp| match op {
            GuardedOp::Lock(_) => false,
            GuardedOp::AddUnder { .. } => !self.fencing,
            GuardedOp::Set(op) => self.fencing && matches!(op, SetOp::Add { .. }),
        };
        if let Some(foreign) = operations.iter().find(|operation| is_foreign(&operation.op)) {
            let what = match self.fencing {
                true => {
                    "this add has no token: expected {\"element\": 5, \"token\": 12}; without tokens, use \
                     the guarded-set model"
                }
                false => "this add has a token: use the fenced-guarded-set model",
            };
            return Err(Malformed { index: foreign.call, what: what.into() });
        }
        GuardedSet.check(history, budget)
    }
}

#[cfg(test)]
mod tests {
    use super::notation::history;
    use super::*;
    use elenchus_core::verdict::Validity;

    #[test]
    fn an_element_that_a_second_holder_overwrote_is_lost() {
        let verdict = GuardedSet
            .check(
                &history(&[
                    "0 invoke acquire",
                    "0 ok acquire 5",
                    "0 invoke add 1",
                    "1 invoke acquire",
                    "1 ok acquire 8",
                    "1 invoke add 2",
                    "1 ok add 2",
                    "0 ok add 1",
                    "2 invoke read",
                    "2 ok read 1",
                ]),
                &Budget::unlimited(),
            )
            .expect("it can be judged");
        assert_eq!((verdict.validity, verdict.class.as_deref()), (Validity::Invalid, Some("lost")));
    }
}
