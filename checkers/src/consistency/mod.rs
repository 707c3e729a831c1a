//! Consistency conditions weaker than linearizability, for histories of registers.
//!
//! | module | condition | source |
//! |---|---|---|
//! | `sequential` | one order of all operations explains all answers and keeps the order of each process | Lamport 1979 |
//! | `monotonic_reads` | no process reads an older value after a newer one | Terry et al. 1994 |
//! | `read_your_writes` | no process reads a value older than its own last write | Terry et al. 1994 |
//! | `monotonic_writes` | all processes see the writes of one process in its order | Terry et al. 1994 |
//! | `writes_follow_reads` | all processes see a write after the values that its writer had read before | Terry et al. 1994 |
//! | [`regular`] | no read returns a value that was overwritten before the read began | Lamport 1986 |
//! | `staleness` | how old the oldest value was that a read returned | Aiyer, Alvisi, Bazzi 2005 |
//!
//! Only staleness and regularity depend on real time. `docs/reference/conditions.md` has every definition with a history that
//! violates it. The four session guarantees are defined over orders of versions that keep each process's own
//! writes in order (`arbitration`, stricter than Terry et al.). They match each read with the write that it
//! read from, so each value must be written only once (*versions*). Operations that cannot be matched are
//! left out; if a history contains such operations and no violation is found, it is `unknown`.
//!
//! A process of the log is a session. A successful cas is a read followed by a write of the same process; a
//! refused cas that says what it saw is a read; an indeterminate operation shows nothing, but its value may
//! be read. Each module states its condition exactly and rejects only histories that violate it. Every
//! sequentially consistent history satisfies the session guarantees, and every linearizable one all conditions.

pub(crate) mod arbitration;
pub(crate) mod monotonic_reads;
pub(crate) mod monotonic_writes;
pub(crate) mod read_your_writes;
pub mod regular;
pub(crate) mod sequential;
pub(crate) mod staleness;
pub(crate) mod writes_follow_reads;

mod order;
mod versions;

use crate::exhibits;
use crate::linearizability::Subject;
use crate::models::catalogue::{Choices, FailedCas};
use crate::models::register::{Register, RegisterOp, RegisterRet, RegisterVocabulary, failed_cas_is_refused};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::history::{History, Malformed};
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};

type RegisterOperation = Operation<RegisterOp, RegisterRet>;

/// A condition by its name.
pub struct Condition {
    /// The name, as `--condition` takes it.
    pub name: &'static str,
    /// One line about it.
    pub about: &'static str,
    /// The checker of registers under this condition; an error says what was expected of the choices.
    pub checker: fn(&Choices) -> Result<Box<dyn Checker>, String>,
}

/// All conditions except linearizability, which is [`crate::linearizability`].
pub const CONDITIONS: &[Condition] = &[
    Condition {
        name: sequential::NAME,
        about: "all operations fit one total order that preserves each process's order",
        checker: |choices| Ok(of(choices, sequential::NAME, sequential::judge)),
    },
    Condition {
        name: monotonic_reads::NAME,
        about: "a process never sees an older value after a newer one; its own writes count in program order",
        checker: |choices| Ok(of(choices, monotonic_reads::NAME, monotonic_reads::judge)),
    },
    Condition {
        name: read_your_writes::NAME,
        about: "a process sees its own latest write, or a newer one",
        checker: |choices| Ok(of(choices, read_your_writes::NAME, read_your_writes::judge)),
    },
    Condition {
        name: monotonic_writes::NAME,
        about: "all processes see each process's writes in the order it made them",
        checker: |choices| Ok(of(choices, monotonic_writes::NAME, monotonic_writes::judge)),
    },
    Condition {
        name: writes_follow_reads::NAME,
        about: "all processes see a write after the values that its writer had read",
        checker: |choices| Ok(of(choices, writes_follow_reads::NAME, writes_follow_reads::judge)),
    },
    Condition {
        name: staleness::NAME,
        about: "measures the maximum staleness of reads, in versions and in seconds",
        checker: |choices| Ok(of(choices, staleness::NAME, staleness::judge)),
    },
    Condition {
        name: regular::NAME,
        about: "a read returns the latest preceding write, or a concurrent write",
        checker: |choices| Ok(of(choices, regular::NAME, regular::judge)),
    },
];

/// The condition of this name.
pub fn named(name: &str) -> Option<&'static Condition> {
    CONDITIONS.iter().find(|condition| condition.name == name)
}

/// Checks operations on registers, given in the order of their calls.
type Judge = fn(&Register, &[RegisterOperation], &Budget) -> Verdict;

/// The checker of a condition.
struct OfRegisters {
    name: &'static str,
    register: Register,
    failed_cas: FailedCas,
    subject: Subject,
    judge: Judge,
}

fn of(choices: &Choices, name: &'static str, judge: Judge) -> Box<dyn Checker> {
    let initial = choices.initial.clone().unwrap_or(Value::Nil);
    let register = Register { initial, nil_reads: choices.nil_reads };
    let (failed_cas, subject) = (choices.failed_cas, choices.subject);
    Box::new(OfRegisters { name, register, failed_cas, subject, judge })
}

impl Checker for OfRegisters {
    fn name(&self) -> &str {
        self.name
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        let mut operations = history.operations(&RegisterVocabulary)?;
        if self.failed_cas == FailedCas::Refused {
            operations.iter_mut().for_each(failed_cas_is_refused);
        }
        let mut verdict = (self.judge)(&self.register, &operations, budget);
        let reads = operations.iter().filter(|o| reads(o)).count();
        if verdict.validity == Validity::Valid && reads == 0 {
            verdict.why = "no read succeeded, so nothing was checked".to_owned();
            if self.subject == Subject::Trial {
                verdict.validity = Validity::Unknown;
            }
        }
        Ok(verdict.with_figure("operations", operations.len()).with_figure("reads", reads))
    }
}

/// Whether the operation shows the value of a register.
fn reads(operation: &RegisterOperation) -> bool {
    matches!(operation.op, RegisterOp::Read { .. } | RegisterOp::Cas { .. })
        && !operation.outcome.is_info()
        && !matches!(operation.outcome, Outcome::Fail(elenchus_core::outcome::Failure::NotDone(_)))
}

/// `` `read 3 of x` by process 1 ``, without the key if there is only one register.
fn name(register: &Register, operation: &RegisterOperation) -> String {
    format!("`{}` by process {}", describe_with_key(register, operation), operation.process)
}

/// `write 3 to x`, `read 3 of x`; without the key if there is only one register.
fn describe_with_key(register: &Register, operation: &RegisterOperation) -> String {
    let text = register.describe(&operation.op, &operation.outcome);
    let (what, at) = match &operation.op {
        RegisterOp::Read { .. } if operation.outcome.is_ok() => (text.clone(), "of"),
        RegisterOp::Read { .. } => ("read".to_owned(), "of"),
        RegisterOp::Write { value, .. } => (format!("write {value}"), "to"),
        RegisterOp::Cas { from, to, .. } => (format!("cas {from} → {to}"), "on"),
    };
    match (operation.op.key(), text.strip_prefix(&what)) {
        (key, Some(rest)) if !key.is_nil() => format!("{what} {at} {key}{rest}"),
        _ => text,
    }
}

/// The anomaly that these operations prove; `guilty` is the one that violates the condition.
fn anomaly(
    register: &Register,
    operations: &[RegisterOperation],
    (class, sentence): (&str, String),
    (proof, guilty): (&[usize], usize),
) -> Anomaly {
    let mut proof = proof.to_vec();
    proof.push(guilty);
    proof.sort_unstable();
    proof.dedup();
    let shown: Vec<&RegisterOperation> = proof.iter().map(|i| &operations[*i]).collect();
    let mut keys: Vec<&Value> = Vec::new();
    for operation in &shown {
        if !keys.contains(&operation.op.key()) {
            keys.push(operation.op.key());
        }
    }
    let near: Vec<&RegisterOperation> = operations
        .iter()
        .filter(|o| keys.contains(&o.op.key()) && proof.iter().all(|i| operations[*i].call != o.call))
        .collect();
    let exhibit = |operation: &&RegisterOperation| {
        // If all operations have the same key, the title contains it.
        let text = match keys.len() {
            1 => register.describe(&operation.op, &operation.outcome),
            _ => describe_with_key(register, operation),
        };
        let mut exhibit = Exhibit::of(operation, text);
        exhibit.guilty = operation.call == operations[guilty].call;
        exhibit
    };
    let titles: Vec<String> = keys.iter().filter(|key| !key.is_nil()).map(ToString::to_string).collect();
    Anomaly {
        class: class.to_owned(),
        key: (!titles.is_empty()).then(|| titles.join(", ")),
        sentence,
        operations: shown.iter().map(exhibit).collect(),
        context: exhibits::nearest(&near, &operations[guilty], 6).iter().map(exhibit).collect(),
    }
}

/// The invalid verdict for this anomaly.
fn invalid_verdict(name: &str, anomaly: Anomaly) -> Verdict {
    let mut verdict = Verdict::new(name, Validity::Invalid, anomaly.sentence.clone());
    verdict.class = Some(anomaly.class.clone());
    verdict.anomalies = vec![anomaly];
    verdict
}

#[cfg(test)]
mod tests;
