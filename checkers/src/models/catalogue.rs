//! The models against which a recorded history can be checked, by name.

use super::append_log::{AppendLog, AppendLogVocabulary};
use super::bag::{Bag, BagVocabulary};
use super::counter::{Counter, CounterVocabulary};
use super::element_set::ElementSet;
use super::fenced_mutex::FencedMutex;
use super::grow_only_set::GrowOnlySet;
use super::ignore_nil_reads::with_nil_reads;
use super::initial_values::{InitialValues, PerKey, WithHistory};
use super::kv::{Kv, KvOp, KvVocabulary};
use super::lock::names::NamedLocks;
use super::lock::{Holder, LockOp, LockRet, LockVocabulary, held_by_processes, paired, paired_permits};
use super::multi_register::{Independent, IndependentVocabulary, MultiRegister, SearchOrGraph};
use super::mutex::Mutex;
use super::needs_update::needs_update;
use super::priority_queue::{Priority, PriorityQueue, PriorityQueueVocabulary};
use super::queue::{Queue, QueueVocabulary};
use super::reentrant_mutex::ReentrantMutex;
use super::register::{NilReads, Register, RegisterVocabulary, failed_cas_is_refused};
use super::results::with_results;
use super::semaphore::Semaphore;
use super::set::{self, SetVocabulary};
use super::set_checker::SetChecker;
use super::stack::{Stack, StackVocabulary};
use super::table::Table;
use super::total_queue::TotalQueue;
use super::versioned_kv::VersionedKv;
use crate::bank::RecordedBank;
use crate::guarded_set::{FencingTokens, Guarded, MutualExclusion};
use crate::leases::Leases;
use crate::linearizability::{Insight, Linearizability, Reading, Subject};
use crate::revisions::Revisions;
use crate::set_full::SetFull;
use crate::transactions::{Isolation, LongFork, Objects};
use crate::watch::WatchChecker;
use elenchus_core::checker::Checker;
use elenchus_core::mapping::Mapping;
use elenchus_core::value::Value;
use elenchus_core::workload::Vocabulary;

/// A model and how it is found and checked.
pub struct Entry {
    /// The name, as the option `--model` expects it.
    pub name: &'static str,
    /// A description in one line.
    pub about: &'static str,
    /// The functions of its operations. A history with no other functions may belong to this model.
    pub functions: &'static [&'static str],
    /// The functions that a history must contain for the model to be guessed.
    pub needs: &'static [&'static str],
    /// Creates the checker of the model. An error says which choice is wrong and what was expected.
    pub checker: fn(&Choices) -> Result<Box<dyn Checker>, String>,
    /// Create the checkers of the model's further guarantees.
    pub beside: &'static [fn() -> Box<dyn Checker>],
}

impl Entry {
    /// Whether a history with these functions may belong to this model.
    pub fn has_all<'f>(&self, functions: impl IntoIterator<Item = &'f str>) -> bool {
        let mut missing = self.needs.to_vec();
        let has = |f: &str| {
            missing.retain(|need| *need != f);
            self.functions.contains(&f)
        };
        functions.into_iter().all(has) && missing.is_empty()
    }

    /// Creates all checkers of the model. An error says which choice is wrong and what was expected.
    pub fn checkers(&self, choices: &Choices) -> Result<Vec<Box<dyn Checker>>, String> {
        self.checkers_around((self.checker)(choices)?, choices, &Mapping::default())
    }

    /// The same with this first checker, for a mapping that may state what results mean. An error is about the mapping.
    pub fn checkers_around(
        &self,
        first: Box<dyn Checker>,
        choices: &Choices,
        mapping: &Mapping,
    ) -> Result<Vec<Box<dyn Checker>>, String> {
        let first = with_results(self.name, first, choices, mapping)?;
        Ok(std::iter::once(first).chain(self.beside.iter().map(|make| make())).collect())
    }
}

/// How a recorded history is interpreted.
#[derive(Clone, Debug)]
pub struct Choices {
    /// The initial value of the object; `None` for the model's default.
    pub initial: Option<Value>,
    /// How an `ok` read of nil is interpreted.
    pub nil_reads: NilReads,
    /// How a failed compare-and-set is interpreted.
    pub failed_cas: FailedCas,
    /// What is checked: a trial or a recorded history.
    pub subject: Subject,
}

/// How a failed compare-and-set is interpreted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FailedCas {
    /// It had no effect, for any reason (Jepsen).
    #[default]
    NotDone,
    /// It saw another value than the expected one (Porcupine, for Jepsen's logs of etcd).
    Refused,
}

impl Default for Choices {
    fn default() -> Choices {
        Choices {
            initial: None,
            nil_reads: NilReads::default(),
            failed_cas: FailedCas::default(),
            subject: Subject::History,
        }
    }
}

/// All models. If several match the functions of a history, the first one is guessed.
// A closure here must not name a generic checker: each crate that uses the list would compile it again.
pub const CATALOGUE: &[Entry] = &[
    Entry {
        name: "fifo-queue",
        about: "enqueue, dequeue and peek: first in, first out; nil if the queue is empty",
        functions: &["enqueue", "dequeue", "peek"],
        needs: &[],
        checker: fifo_queue,
        beside: &[],
    },
    Entry {
        name: "bag",
        about: "put and take (or enqueue and dequeue) in any order; nil if the bag is empty",
        functions: &["put", "take", "enqueue", "dequeue"],
        needs: &[],
        checker: bag,
        beside: &[],
    },
    Entry {
        name: "total-queue",
        about: "enqueue, dequeue and a final drain in any order: every value is returned at least once",
        functions: &["enqueue", "dequeue", "drain"],
        needs: &["drain"],
        checker: |choices| Ok(Box::new(TotalQueue { initial: initial_list(choices)? })),
        beside: &[],
    },
    Entry {
        name: "register",
        about: "read and write, one register per key",
        functions: &["read", "write"],
        needs: &[],
        checker: register,
        beside: &[],
    },
    Entry {
        name: "cas-register",
        about: "read, write and compare-and-set, one register per key",
        functions: &["read", "write", "cas"],
        needs: &[],
        checker: register,
        beside: &[],
    },
    Entry {
        name: "multi-register",
        about: "transactions that read and write several registers",
        functions: &["txn"],
        needs: &[],
        checker: multi_register,
        beside: &[],
    },
    Entry {
        name: "list-append",
        about: "transactions that append to and read lists; checked against an isolation level",
        functions: &["txn"],
        needs: &[],
        checker: |choices| isolation(Objects::Lists, choices),
        beside: &[],
    },
    Entry {
        name: "rw-register",
        about: "transactions that read and write registers; checked against an isolation level",
        functions: &["txn"],
        needs: &[],
        checker: |choices| isolation(Objects::Registers, choices),
        beside: &[],
    },
    Entry {
        name: "predicate",
        about: "transactions that change rows and read them by predicates; checked against an isolation level",
        functions: &["txn", "init", "await-init"],
        needs: &["txn"],
        checker: |choices| {
            Ok(Box::new(
                Isolation::unnamed(Objects::Registers).of_rows().starting_as(choices.initial.as_ref())?,
            ))
        },
        beside: &[],
    },
    Entry {
        name: "long-fork",
        about: "write each key once, read groups of keys atomically: all reads agree on one write order",
        functions: &["txn", "read", "write"],
        needs: &["txn"],
        checker: long_fork,
        beside: &[],
    },
    Entry {
        name: "bank",
        about: "transfer between accounts, read them atomically: the total is constant",
        functions: &["read", "transfer"],
        needs: &["transfer"],
        checker: bank,
        beside: &[],
    },
    Entry {
        name: "kv",
        about: "get, put, append, compare-and-set and delete; keys are independent",
        functions: &["get", "put", "append", "cas", "delete"],
        needs: &[],
        checker: kv,
        beside: &[],
    },
    Entry {
        name: "set",
        about: "add elements, read them all: no acknowledged element is lost, stale or duplicated",
        functions: &["add", "read"],
        needs: &[],
        checker: recorded_set,
        beside: &[],
    },
    Entry {
        name: "set-full",
        about: "the same, but reads may lag behind, as in Jepsen's set-full; never guessed",
        functions: &["add", "read"],
        needs: &[],
        checker: eventual_set,
        beside: &[],
    },
    Entry {
        name: "grow-only-set",
        about: "add elements, read them all: the reads are linearizable",
        functions: &["add", "read"],
        needs: &[],
        checker: grow_only_set,
        beside: &[],
    },
    Entry {
        name: "element-set",
        about: "add, remove and contains; elements are independent",
        functions: &["add", "remove", "contains"],
        needs: &[],
        checker: element_set,
        beside: &[],
    },
    Entry {
        name: "counter",
        about: "read a number, add to it (with or without returning the value), reset it",
        functions: CounterVocabulary::FUNCTIONS,
        needs: &[],
        checker: counter,
        beside: &[],
    },
    Entry {
        name: "stack",
        about: "push, pop and peek: last in, first out",
        functions: &["push", "pop", "peek", "top"],
        needs: &[],
        checker: stack,
        beside: &[],
    },
    Entry {
        name: "priority-queue",
        about: "insert, poll and peek integers, highest first",
        functions: &["insert", "add", "poll", "take-max", "peek"],
        needs: &[],
        checker: |choices| priority_queue(choices, Priority::Highest),
        beside: &[],
    },
    Entry {
        name: "min-priority-queue",
        about: "insert, poll and peek integers, lowest first",
        functions: &["insert", "add", "poll", "take-min", "peek"],
        needs: &[],
        checker: |choices| priority_queue(choices, Priority::Lowest),
        beside: &[],
    },
    Entry {
        name: "mutex",
        about: "acquire and release; any process may release it",
        functions: LOCK,
        needs: &[],
        checker: mutex,
        beside: &[],
    },
    Entry {
        name: "owned-mutex",
        about: "acquire and release; only its owner (the process, if none is named) may release it",
        functions: LOCK,
        needs: &[],
        checker: owned_mutex,
        beside: &[],
    },
    Entry {
        name: "reentrant-mutex",
        about: "acquire and release; the owner may acquire it repeatedly",
        functions: LOCK,
        needs: &[],
        checker: reentrant_mutex,
        beside: &[],
    },
    Entry {
        name: "fenced-mutex",
        about: "acquire and release; each acquire returns a larger token than any earlier one",
        functions: LOCK,
        needs: &[],
        checker: |choices| fenced_mutex(false, choices),
        beside: &[],
    },
    Entry {
        name: "reentrant-fenced-mutex",
        about: "the same; the owner may acquire it repeatedly and gets the same token",
        functions: LOCK,
        needs: &[],
        checker: |choices| fenced_mutex(true, choices),
        beside: &[],
    },
    Entry {
        name: "semaphore",
        about: "acquire and release permits; the initial value is the number of permits",
        functions: LOCK,
        needs: &[],
        checker: semaphore,
        beside: &[],
    },
    Entry {
        name: "append-log",
        about: "append, read at an offset, read all, poll from an offset to the end; offsets are consecutive",
        functions: &["append", "read", "poll"],
        needs: &[],
        checker: append_log,
        beside: &[],
    },
    Entry {
        name: "guarded-set",
        about: "a set guarded by a lock: the lock has one holder at a time, no acknowledged element is lost",
        functions: GUARDED,
        needs: &["acquire", "add"],
        checker: |choices| guarded(false, choices),
        beside: &[|| Box::new(NamedLocks { checker: Box::new(MutualExclusion), numbers: true })],
    },
    Entry {
        name: "fenced-guarded-set",
        about: "the same, each add with a fencing token: no acknowledged element is lost, tokens increase",
        functions: GUARDED,
        needs: &["acquire", "add"],
        checker: |choices| guarded(true, choices),
        beside: &[|| Box::new(NamedLocks { checker: Box::new(FencingTokens), numbers: true })],
    },
    Entry {
        name: "watch",
        about: "write keys and watch them: a watcher sees every change once, in order",
        functions: &["write", "watch"],
        needs: &["watch"],
        checker: watch,
        beside: &[],
    },
    Entry {
        name: "versioned-kv",
        about: "get a value with its version, put if the version matches, as in MIT 6.5840",
        functions: &["get-versioned", "put-versioned"],
        needs: &[],
        checker: versioned_kv,
        beside: &[],
    },
    Entry {
        name: "revisions",
        about: "transactions, ranges and watches of a store whose revisions order all writes",
        functions: &["commit", "read-range", "compact", "open-stream", "poll-stream"],
        needs: &[],
        checker: |choices| starting_empty(Box::new(Revisions::new(Vec::new(), 0)), choices),
        beside: &[],
    },
    Entry {
        name: "lease",
        about: "grant, renew and revoke leases: their keys last for the TTL, then vanish together",
        functions: &["grant", "renew", "revoke", "read-lease"],
        needs: &[],
        checker: |choices| starting_empty(Box::new(Leases), choices),
        beside: &[],
    },
];

/// The functions of a lock and of the set that the lock guards.
const GUARDED: &[&str] = &["acquire", "release", "add", "read"];

/// The functions of all locks.
const LOCK: &[&str] = &["acquire", "release"];

/// Creates the checker of a user-defined model, given as the text of a table ([`super::table`]). An error
/// names the position in the text or the choice that is wrong.
pub fn of_table(text: &str, choices: &Choices) -> Result<Box<dyn Checker>, String> {
    let table = Table::parse(text).map_err(|error| error.to_string())?;
    let table = match &choices.initial {
        Some(initial) => table.starting_as(initial)?,
        None => table,
    };
    Ok(Box::new(Linearizability::new(table.clone(), table).of(choices.subject)))
}

/// Finds a model by its name.
pub fn named(name: &str) -> Option<&'static Entry> {
    CATALOGUE.iter().find(|entry| entry.name == name)
}

fn bank(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    Ok(Box::new(RecordedBank::new(choices.initial.as_ref())?))
}

fn register(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    Ok(with_history_if_map(choices, |choices, values| {
        let register = |initial| Register { initial, nil_reads: choices.nil_reads };
        match values {
            Some(values) => {
                let model = PerKey::new(values, register, |_| false);
                with_cas(model, RegisterVocabulary, failed_cas_is_refused, choices)
            }
            None => {
                let model = register(choices.initial.clone().unwrap_or(Value::Nil));
                with_cas(model, RegisterVocabulary, failed_cas_is_refused, choices)
            }
        }
    }))
}

fn kv(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    Ok(with_history_if_map(choices, |choices, values| {
        let kv = |initial| Kv { initial, nil_reads: choices.nil_reads };
        match values {
            Some(values) => {
                let model = PerKey::new(values, kv, |op| matches!(op, KvOp::Delete { .. }));
                with_cas(model, KvVocabulary, super::kv::failed_cas_is_refused, choices)
            }
            None => {
                let model = kv(choices.initial.clone().unwrap_or(Value::Nil));
                with_cas(model, KvVocabulary, super::kv::failed_cas_is_refused, choices)
            }
        }
    }))
}

/// Only the history shows whether an initial map has a value for each key, or is itself the value.
fn with_history_if_map(
    choices: &Choices,
    make: fn(&Choices, Option<InitialValues>) -> Box<dyn Checker>,
) -> Box<dyn Checker> {
    let Some(initial @ Value::Map(_)) = choices.initial.clone() else { return make(choices, None) };
    let choices = choices.clone();
    Box::new(WithHistory(Box::new(move |history| make(&choices, InitialValues::of_keys(&initial, history)))))
}

/// The checker of a model with compare-and-set. `refuse` makes a refusal of a failed one.
fn with_cas<M, V>(
    model: M,
    vocabulary: V,
    refuse: Reading<V::Op, V::Ret>,
    choices: &Choices,
) -> Box<dyn Checker>
where
    V: Vocabulary,
    M: Insight<Op = V::Op, Ret = V::Ret> + Send + 'static,
{
    let checker = Linearizability::new(model, vocabulary).of(choices.subject);
    match choices.failed_cas {
        FailedCas::Refused => Box::new(checker.with_reading(refuse)),
        FailedCas::NotDone => Box::new(checker),
    }
}

fn multi_register(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    let Choices { nil_reads, subject, .. } = *choices;
    let make = move |initial| -> Box<dyn Checker> {
        let model = MultiRegister { initial, nil_reads };
        let search = Linearizability::new(Independent(model.clone()), IndependentVocabulary).of(subject);
        Box::new(SearchOrGraph { search: Box::new(search), model })
    };
    let Some(initial) = choices.initial.clone() else { return Ok(make([].into())) };
    if matches!(initial, Value::Map(_)) {
        MultiRegister::starting_as(&initial)?;
    }
    Ok(Box::new(WithHistory(Box::new(move |history| {
        make(InitialValues::of_steps(&initial, history).by_key)
    }))))
}

fn element_set(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    let initial = set::initial_elements(choices.initial.as_ref())?;
    let checker = ElementSet { initial }.checker().of(choices.subject);
    Ok(needs_update(&["contains", "remove"], choices, checker))
}

fn isolation(objects: Objects, choices: &Choices) -> Result<Box<dyn Checker>, String> {
    Ok(Box::new(Isolation::unnamed(objects).starting_as(choices.initial.as_ref())?))
}

fn recorded_set(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    let initial = set::initial_elements(choices.initial.as_ref())?;
    let checker =
        SetChecker { initial, whole: SetFull::linearizable(), elements: Some(element_set(choices)?) };
    Ok(with_nil_reads(choices.nil_reads, Box::new(checker)))
}

fn eventual_set(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    let initial = set::initial_elements(choices.initial.as_ref())?;
    let whole =
        if choices.subject == Subject::Trial { SetFull::eventual().of_trial() } else { SetFull::eventual() };
    Ok(with_nil_reads(choices.nil_reads, Box::new(SetChecker { initial, whole, elements: None })))
}

fn grow_only_set(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    let initial = set::initial_elements(choices.initial.as_ref())?;
    let checker = Linearizability::new(GrowOnlySet { initial }, SetVocabulary).of(choices.subject);
    Ok(with_nil_reads(choices.nil_reads, needs_update(&["read"], choices, checker)))
}

fn counter(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    let initial = match &choices.initial {
        None | Some(Value::Nil) => 0,
        Some(Value::Int(n)) => *n,
        Some(other) => {
            return Err(format!("the initial value of a counter must be a 64-bit integer, not {other}"));
        }
    };
    let checker = Linearizability::new(Counter { initial }, CounterVocabulary).of(choices.subject);
    Ok(with_nil_reads(choices.nil_reads, needs_update(&["read"], choices, checker)))
}

fn fifo_queue(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    let queue = Queue { initial: initial_list(choices)? };
    let checker = Linearizability::new(queue, QueueVocabulary).of(choices.subject);
    Ok(needs_update(&["dequeue", "peek"], choices, checker))
}

fn bag(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    let bag = Bag { initial: initial_list(choices)? };
    let checker = Linearizability::new(bag, BagVocabulary).of(choices.subject);
    Ok(needs_update(&["take", "dequeue"], choices, checker))
}

/// The initial values of a queue or a bag: a list.
pub(super) fn initial_list(choices: &Choices) -> Result<Vec<Value>, String> {
    match &choices.initial {
        None | Some(Value::Nil) => Ok(Vec::new()),
        Some(value) => match value.as_items() {
            Some(items) if !items.iter().any(Value::is_nil) => Ok(items.to_vec()),
            _ => {
                Err(format!("the initial value must be a list without nil, such as [1 2] or [], not {value}"))
            }
        },
    }
}

fn stack(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    let model = Stack::holding(choices.initial.as_ref().unwrap_or(&Value::Nil))?;
    let checker = Linearizability::new(model, StackVocabulary).of(choices.subject);
    Ok(needs_update(&["pop", "peek", "top"], choices, checker))
}

fn priority_queue(choices: &Choices, priority: Priority) -> Result<Box<dyn Checker>, String> {
    let model = PriorityQueue::holding(choices.initial.as_ref().unwrap_or(&Value::Nil), priority)?;
    let checker = Linearizability::new(model, PriorityQueueVocabulary { priority });
    Ok(needs_update(&["poll", "take-max", "take-min", "peek"], choices, checker.of(choices.subject)))
}

fn mutex(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    let initial = match &choices.initial {
        None | Some(Value::Nil | Value::Bool(false)) => None,
        Some(Value::Bool(true)) => Some(Holder::ANYBODY),
        Some(other) => {
            return Err(format!(
                "the initial value of a mutex must be true (held) or false (free), not {other}"
            ));
        }
    };
    let checker = Linearizability::new(Mutex { initial }, LockVocabulary::default()).of(choices.subject);
    Ok(Box::new(NamedLocks { checker: Box::new(checker.with_preparation(paired)), numbers: true }))
}

fn owned_mutex(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    let initial = choices.initial.clone().filter(|owner| !owner.is_nil()).map(Holder::of);
    let checker = Linearizability::new(Mutex { initial }, LockVocabulary::default()).of(choices.subject);
    Ok(Box::new(NamedLocks { checker: Box::new(checker.with_preparation(held_by_processes)), numbers: true }))
}

/// A lock that is initially free, with or without fencing tokens.
fn lock<M>(model: M, fenced: bool, choices: &Choices) -> Result<Box<dyn Checker>, String>
where
    M: Insight<Op = LockOp, Ret = LockRet> + Send + 'static,
{
    if let Some(initial) = choices.initial.as_ref().filter(|initial| !initial.is_nil()) {
        return Err(format!("this lock starts out free: the initial value must be nil, not {initial}"));
    }
    let checker = Linearizability::new(model, LockVocabulary { fenced }).of(choices.subject);
    Ok(Box::new(NamedLocks { checker: Box::new(checker.with_preparation(held_by_processes)), numbers: true }))
}

fn reentrant_mutex(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    lock(ReentrantMutex, false, choices)
}

fn fenced_mutex(reentrant: bool, choices: &Choices) -> Result<Box<dyn Checker>, String> {
    lock(FencedMutex { reentrant }, true, choices)
}

fn semaphore(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    let permits = match &choices.initial {
        Some(Value::Int(permits)) => u32::try_from(*permits).ok().filter(|permits| *permits > 0),
        _ => None,
    };
    let permits =
        permits.ok_or("the initial value of a semaphore must be its number of permits (at least 1)")?;
    let checker = Linearizability::new(Semaphore { permits }, LockVocabulary::default()).of(choices.subject);
    Ok(Box::new(NamedLocks { checker: Box::new(checker.with_preparation(paired_permits)), numbers: false }))
}

fn append_log(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    let initial = match choices.initial.as_ref().unwrap_or(&Value::Nil) {
        Value::Nil => Vec::new(),
        Value::Vector(entries) | Value::List(entries) => entries.to_vec(),
        other => return Err(format!("the initial value of a log must be a list of entries, not {other}")),
    };
    let checker = Linearizability::new(AppendLog { initial }, AppendLogVocabulary).of(choices.subject);
    Ok(with_nil_reads(choices.nil_reads, needs_update(&["read", "poll"], choices, checker)))
}

fn guarded(fencing: bool, choices: &Choices) -> Result<Box<dyn Checker>, String> {
    refuse_initial_value("the lock is free and the set is empty", choices)?;
    Ok(Box::new(NamedLocks { checker: Box::new(Guarded { fencing }), numbers: true }))
}

fn long_fork(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    refuse_initial_value("no key has a value", choices)?;
    Ok(Box::new(LongFork))
}

fn watch(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    starting_empty(Box::new(WatchChecker), choices)
}

fn versioned_kv(choices: &Choices) -> Result<Box<dyn Checker>, String> {
    starting_empty(Box::new(Linearizability::new(VersionedKv, VersionedKv).of(choices.subject)), choices)
}

fn starting_empty(checker: Box<dyn Checker>, choices: &Choices) -> Result<Box<dyn Checker>, String> {
    refuse_initial_value("no key has a value", choices)?;
    Ok(checker)
}

/// Refuses an initial value for a model that has none.
fn refuse_initial_value(state: &str, choices: &Choices) -> Result<(), String> {
    match choices.initial.as_ref().filter(|initial| !initial.is_nil()) {
        None => Ok(()),
        Some(initial) => Err(format!("{state} initially: the initial value must be nil, not {initial}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn the_initial_state_of_a_table_can_be_chosen() {
        let text = include_str!("../../../examples/lock.toml");
        let held = Choices { initial: Some(Value::str("held")), ..Choices::default() };
        assert!(of_table(text, &held).is_ok());
        let lost = Choices { initial: Some(Value::str("lost")), ..Choices::default() };
        let error = of_table(text, &lost).err();
        assert_eq!(error.as_deref(), Some("lock has no state `lost`; its states are free, held"));
        let error = of_table("initial = 3", &held).err();
        assert_eq!(error.as_deref(), Some("line 1, column 11: `initial` must be a string"));
    }

    #[test]
    fn a_wrong_initial_value_is_an_error_that_names_the_expected_one() {
        let wrong = |name, initial: Option<Value>| {
            let choices = Choices { initial, ..Choices::default() };
            (named(name).expect("it is known").checker)(&choices).err().expect("it is refused")
        };
        assert!(wrong("semaphore", None).contains("permits"));
        assert!(wrong("semaphore", Some(Value::Int(0))).contains("at least 1"));
        assert!(wrong("mutex", Some(Value::Int(3))).contains("true (held) or false (free)"));
        assert!(wrong("fenced-mutex", Some(Value::Int(3))).contains("nil"));
        assert!(wrong("append-log", Some(Value::Int(3))).contains("list of entries"));
    }

    #[test]
    fn names_are_unique_and_every_model_has_a_checker() {
        let names: BTreeSet<&str> = CATALOGUE.iter().map(|entry| entry.name).collect();
        assert_eq!(names.len(), CATALOGUE.len());
        for entry in CATALOGUE {
            assert_eq!(named(entry.name).map(|found| found.about), Some(entry.about));
            // The number of permits has no default.
            let initial = (entry.name == "semaphore").then_some(Value::Int(2));
            let choices = Choices { initial, ..Choices::default() };
            assert!((entry.checker)(&choices).is_ok(), "{}", entry.name);
        }
        assert!(named("no such model").is_none());
    }
}
