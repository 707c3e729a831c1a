//! Linearizability by a model that is the user's program, in any language (`docs/reference/test-programs.md`).
//!
//! | module | contents |
//! |---|---|
//! | `calls` | operations as the program gets them |
//! | `session` | the protocol, and the answers so far |
//! | `keys` | splits the history into objects |
//! | `timeline`, `search` | the operations of one key, and an exact search that can wait for answers |
//! | `contest` | several such searches for one key |
//! | `late_returns` | checks the operations that return only at the end of the history |
//! | `partial_results` | checks what indeterminate operations have recorded |
//! | `group` | many keys in one session |
//! | `scrutiny` | finds the mistakes of a model that would make its verdict wrong |
//! | `results`, `made_up` | find the functions whose results a model should check, but does not |
//! | `blame` | the operation to which a violation is attributed |
//! | `counterexample` | a few operations of a refuted key, and the states between them |
//! | `conclusion` | the verdict |

mod blame;
mod calls;
mod conclusion;
mod contest;
mod counterexample;
mod group;
mod keys;
mod late_returns;
mod made_up;
mod partial_results;
mod results;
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
use calls::Recorded;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::history::{History, Malformed};
use elenchus_core::mapping::{Mapping, ResultMeaning};
use elenchus_core::outcome::Outcome;
use elenchus_core::program::{Connection, Part, TestProgram};
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use group::{AFTER_VIOLATION, Effort, Key, Pass, Rest};
use made_up::{Functions, Reactions};
use session::{Session, Stop};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// In the first pass, a group takes further keys until it has so many operations.
const GROUP_OPERATIONS: usize = 4_096;
/// The most processes of the model that run at once.
const PROCESSES_MAX: usize = 8;

/// The checker.
pub struct ProgramModel {
    program: Arc<dyn TestProgram>,
    subject: Subject,
    /// The functions that are declared to be reads or writes. For the others, the name decides.
    declared_reads: Vec<(String, bool)>,
    /// The functions whose results the model need not check, in lower case.
    ignored_results: Vec<String>,
    /// Processes of earlier groups and checks. A running trial is checked again and again.
    idle: Mutex<Vec<Box<dyn Connection>>>,
}

impl ProgramModel {
    /// A checker whose model is this program.
    pub fn new(program: Arc<dyn TestProgram>, subject: Subject, declared_reads: Vec<(String, bool)>) -> Self {
        ProgramModel { program, subject, declared_reads, ignored_results: Vec::new(), idle: Mutex::default() }
    }

    /// The same checker, which lets the model ignore the results that a rule such as `put:result=ignore` names.
    pub fn with_mapping(self, mapping: &Mapping) -> Self {
        let ignored = mapping.results().into_iter().filter(|(_, meaning)| *meaning == ResultMeaning::Ignored);
        ProgramModel { ignored_results: ignored.map(|(f, _)| f).collect(), ..self }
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
        let functions = Functions {
            results: results::by_function(operations),
            is_read: &|f| self.is_read(f),
            ignored: &self.ignored_results,
        };
        let mut reactions = Reactions::default();
        let last_pass = budget.needs_every_class().then_some(Pass::AfterViolations);
        for pass in [Pass::Quick, Pass::Thorough].into_iter().chain(last_pass) {
            let has_violation = keys.iter().any(Key::is_refuted);
            let searches = match budget.remaining() {
                _ if has_violation && !budget.needs_every_class() => budget.clone().within(AFTER_VIOLATION),
                // The model's answers are tested afterwards.
                Some(left) => budget.clone().within(left * 4 / 5),
                None => budget.clone(),
            };
            let effort = Effort { budget: searches, pass, is_read: functions.is_read };
            self.run_pass(&mut keys, effort, &functions, budget)?
                .into_iter()
                .for_each(|it| reactions.merge(it));
        }
        for key in &mut keys {
            key.answer.get_or_insert_with(|| Answer::Unknown { reached: 0, why: Spent::Time.why().into() });
        }
        let model = conclusion::Model { name: self.program.name(), reactions, functions: &functions };
        Ok(conclusion::verdict(&keys, &model, self.subject, budget))
    }

    /// Works on the keys that this pass is for. Returns how the model has reacted in each group.
    fn run_pass(
        &self,
        keys: &mut [Key<'_>],
        mut effort: Effort<'_>,
        functions: &Functions<'_>,
        budget: &Budget,
    ) -> Result<Vec<Reactions>, Stop> {
        let processes = budget.threads_max.min(PROCESSES_MAX);
        let is_undecided = |key: &&mut Key<'_>| key.answer.is_none();
        let groups = match effort.pass {
            Pass::Quick => groups_by_size(keys.iter_mut().collect()),
            Pass::Thorough => one_group_each(keys.iter_mut().filter(is_undecided).collect(), processes),
            Pass::AfterViolations => groups_by_size(keys.iter_mut().filter(|key| key.is_refuted()).collect()),
        };
        effort.budget.memory_max /= groups.len().clamp(1, processes);
        let groups = Vec::from_iter(groups.into_iter().map(Mutex::new));
        let broken = OnceLock::new();
        let reactions = run_jobs(groups.len(), processes, &|number| {
            if broken.get().is_some() || effort.budget.is_over() {
                return Reactions::default();
            }
            let keys = &mut *groups[number].lock().unwrap_or_else(PoisonError::into_inner);
            let decided = self.with_process(|connection| {
                let mut session = Session::begin(&*self.program, connection, budget)?;
                group::decide(keys, &mut session, &effort)?;
                Reactions::of(&mut session, functions)
            });
            decided.unwrap_or_else(|stop| {
                // The first violations stand, even if the model cannot go on after them.
                if effort.pass == Pass::AfterViolations {
                    keys.iter_mut().for_each(|key| key.rest = Rest::Unchecked(self.reason(&stop)));
                    return Reactions::default();
                }
                for key in keys {
                    key.answer = None;
                    key.counterexamples.clear();
                }
                if stop != Stop::OutOfTime {
                    broken.get_or_init(|| stop);
                }
                Reactions::default()
            })
        });
        broken.into_inner().map_or(Ok(reactions), Err)
    }

    fn reason(&self, stop: &Stop) -> String {
        match stop {
            Stop::OutOfTime => Spent::Time.why().to_owned(),
            Stop::Broken(how) => format!("the model {} {how}", self.program.name()),
        }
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
        let operations = calls::of(history)?;
        if has_only_empty_results(&operations) {
            let why = "every result is `{}`, so nothing can be checked; Go writes only the exported fields of a struct";
            return Ok(Verdict::new(NAME, Validity::Unknown, why));
        }
        Ok(match self.verdict(&operations, budget) {
            Ok(verdict) => lint::with_warning(history, verdict),
            Err(stop) => Verdict::new(NAME, Validity::Unknown, self.reason(&stop)),
        })
    }
}
