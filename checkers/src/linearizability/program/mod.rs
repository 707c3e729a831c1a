//! Linearizability by a model that is the user's program, in any language (`docs/reference/test-programs.md`).
//!
//! | module | contents |
//! |---|---|
//! | `calls` | operations as the program gets them |
//! | `session` | the protocol, and the answers so far |
//! | `keys` | splits the history into objects |
//! | `timeline`, `search` | the operations of one key, and an exact search that can wait for answers |
//! | `contest` | several such searches for one key |
//! | `group` | many keys in one session |
//! | `scrutiny` | finds the mistakes of a model that would make its verdict wrong |
//! | `counterexample` | a few operations of a refuted key, and the states between them |
//! | `conclusion` | the verdict |

mod calls;
mod conclusion;
mod contest;
mod counterexample;
mod group;
mod keys;
mod scrutiny;
mod search;
mod session;
#[cfg(test)]
mod tests;
mod timeline;

pub use calls::is_named_like_a_read;

use super::judge::run_jobs;
use super::{Answer, NAME, Spent, Subject};
use crate::lint;
use calls::{AnyCall, Recorded};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::history::{History, Malformed};
use elenchus_core::outcome::Outcome;
use elenchus_core::program::{Connection, Part, TestProgram};
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use group::{AFTER_VIOLATION, Effort, Key};
use session::{Session, Stop};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// In the first pass, a group takes further keys until it has so many operations.
const GROUP_OPERATIONS: usize = 4_096;
/// The most processes of the model that run at once.
const PROCESSES_MAX: usize = 8;
/// The first pass, the pass for hard keys, and one for those of them that need their indeterminate reads.
const PASSES: usize = 3;

/// The checker.
pub struct ProgramModel {
    program: Arc<dyn TestProgram>,
    subject: Subject,
    /// The functions that are declared to be reads or writes. For the others, the name decides.
    declared_reads: Vec<(String, bool)>,
    /// Processes of earlier groups and checks. A running trial is checked again and again.
    idle: Mutex<Vec<Box<dyn Connection>>>,
}

impl ProgramModel {
    pub fn new(program: Arc<dyn TestProgram>, subject: Subject, declared_reads: Vec<(String, bool)>) -> Self {
        ProgramModel { program, subject, declared_reads, idle: Mutex::default() }
    }

    fn is_read(&self, f: &str) -> bool {
        let declared = self.declared_reads.iter().find(|(name, _)| name == f);
        declared.map_or_else(|| is_named_like_a_read(f), |(_, is_read)| *is_read)
    }

    /// Lends a process. One that has had an error is not used again.
    fn with_process<T>(&self, work: impl FnOnce(&mut dyn Connection) -> Result<T, Stop>) -> Result<T, Stop> {
        let idle = || self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        let reused = idle().pop();
        let mut connection = match reused {
            Some(connection) => connection,
            None => self.program.start(Part::Model).map_err(Stop::Broken)?,
        };
        let result = work(&mut *connection)?;
        idle().push(connection);
        Ok(result)
    }

    fn verdict(&self, operations: &[Recorded], budget: &Budget) -> Result<Verdict, Stop> {
        let mut keys =
            self.with_process(|connection| keys::of(operations, &*self.program, connection, budget))?;
        let mut rejects_anything = false;
        for pass in 0..PASSES {
            let has_violation = keys.iter().any(|key| matches!(key.answer, Some(Answer::Refuted { .. })));
            let searches = match budget.remaining() {
                _ if has_violation && !budget.needs_every_class() => budget.clone().within(AFTER_VIOLATION),
                // The model's answers are tested afterwards.
                Some(left) => budget.clone().within(left * 4 / 5),
                None => budget.clone(),
            };
            rejects_anything |= self.run_pass(&mut keys, pass == 0, searches, budget)?;
        }
        for key in &mut keys {
            key.answer.get_or_insert_with(|| Answer::Unknown { reached: 0, why: Spent::Time.why().into() });
        }
        let model =
            conclusion::Model { name: self.program.name(), rejects_anything, is_read: &|f| self.is_read(f) };
        Ok(conclusion::verdict(&keys, &model, self.subject, budget))
    }

    /// Works on the undecided keys. Returns whether the model was seen to reject anything.
    fn run_pass(
        &self,
        keys: &mut [Key<'_>],
        is_quick: bool,
        mut searches: Budget,
        budget: &Budget,
    ) -> Result<bool, Stop> {
        let processes = budget.threads_max.min(PROCESSES_MAX);
        let undecided = Vec::from_iter(keys.iter_mut().filter(|key| key.answer.is_none()));
        let groups = if is_quick { groups_by_size(undecided) } else { one_group_each(undecided, processes) };
        searches.memory_max /= groups.len().clamp(1, processes);
        let effort = Effort { budget: searches, is_quick, is_read: &|f| self.is_read(f) };
        let groups = Vec::from_iter(groups.into_iter().map(Mutex::new));
        let broken = OnceLock::new();
        let rejections = run_jobs(groups.len(), processes, &|number| {
            if broken.get().is_some() || effort.budget.is_over() {
                return false;
            }
            let keys = &mut *groups[number].lock().unwrap_or_else(PoisonError::into_inner);
            let decided = self.with_process(|connection| {
                group::decide(keys, &mut Session::begin(&*self.program, connection, budget)?, &effort)
            });
            decided.unwrap_or_else(|stop| {
                keys.iter_mut().for_each(|key| key.answer = None);
                if stop != Stop::OutOfTime {
                    broken.get_or_init(|| stop);
                }
                false
            })
        });
        broken.into_inner().map_or(Ok(rejections.contains(&true)), Err)
    }
}

fn has_only_empty_results(operations: &[Recorded]) -> bool {
    let mut successes = operations.iter().filter(|operation| operation.outcome.is_ok()).peekable();
    successes.peek().is_some()
        && successes.all(|it| matches!(&it.outcome, Outcome::Ok(Value::Map(fields)) if fields.is_empty()))
}

fn groups_by_size<'k, 'h>(keys: Vec<&'k mut Key<'h>>) -> Vec<Vec<&'k mut Key<'h>>> {
    let mut groups: Vec<Vec<_>> = Vec::new();
    let mut size = GROUP_OPERATIONS;
    for key in keys {
        if size >= GROUP_OPERATIONS {
            groups.push(Vec::new());
            size = 0;
        }
        size += key.operations.len();
        groups.last_mut().expect("one was just added").push(key);
    }
    groups
}

/// All groups run at once, so that a key which cannot be decided does not take the time of the others.
fn one_group_each<T>(keys: Vec<T>, processes: usize) -> Vec<Vec<T>> {
    let mut groups = Vec::from_iter((0..processes.min(keys.len())).map(|_| Vec::new()));
    for (number, key) in keys.into_iter().enumerate() {
        groups[number % processes].push(key);
    }
    groups
}

impl Checker for ProgramModel {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        let operations = history.operations(&AnyCall)?;
        if has_only_empty_results(&operations) {
            let why = "every result is `{}`, so nothing can be checked; Go writes only the exported fields of a struct";
            return Ok(Verdict::new(NAME, Validity::Unknown, why));
        }
        let why = match self.verdict(&operations, budget) {
            Ok(verdict) => return Ok(lint::with_warning(history, verdict)),
            Err(Stop::OutOfTime) => Spent::Time.why().to_owned(),
            Err(Stop::Broken(how)) => format!("the model {} {how}", self.program.name()),
        };
        Ok(Verdict::new(NAME, Validity::Unknown, why))
    }
}
