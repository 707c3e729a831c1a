//! Finds the owners of locks in the results, where Hazelcast's tests record them.
//!
//! An operation that timed out has no result. Its owner is that of the same process, or of the same thread: Jepsen adds
//! the number of threads to a process that has timed out. If neither is known, the owner is guessed. A history that passes
//! with a guess has an explanation, and one that fails is invalid only if it also fails with one owner for all.

use super::field;
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Checker, Watch};
use elenchus_core::event::{Event, Index, Kind};
use elenchus_core::history::{History, Malformed};
use elenchus_core::process::Process;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use std::collections::{BTreeMap, HashMap};

const NAMES: [&str; 2] = ["owner", "client"];

/// Checks a history of locks with the owners of its results in its arguments.
pub(super) fn check(
    checker: &dyn Checker,
    history: &History,
    budget: &Budget,
    watch: &dyn Watch,
) -> Result<Verdict, Malformed> {
    let Some(owners) = Owners::of(history) else { return checker.check_watched(history, budget, watch) };
    let named = history.rewritten(&mut |call, done| {
        let owner = owners.by_process.get(&call.process).cloned();
        move_owner(call, done, owner);
        Ok(())
    })?;
    let Some(guessed) = owners.first_guess else { return checker.check_watched(&named, budget, watch) };
    let verdict = checker.check(&named, budget)?;
    if verdict.validity != Validity::Invalid {
        return Ok(verdict);
    }
    let shared = named.rewritten(&mut |call, done| {
        with_one_owner(call, done);
        Ok(())
    })?;
    if checker.check(&shared, budget)?.validity == Validity::Invalid {
        return Ok(verdict);
    }
    let why = format!(
        "the operation at event {guessed} has no owner (record it in the invocation), which may explain this: {}",
        verdict.why
    );
    Ok(Verdict::new(checker.name(), Validity::Unknown, why))
}

fn is_about_locks(f: &str) -> bool {
    matches!(f, "acquire" | "release")
}

fn owner_in(value: &Value) -> Option<&Value> {
    NAMES.iter().find_map(|name| field(value, name)).filter(|owner| !owner.is_nil())
}

struct Owners {
    by_process: BTreeMap<Process, Value>,
    /// The first operation that may have had an effect, and whose owner is not known.
    first_guess: Option<Index>,
}

impl Owners {
    /// `None` unless some operation has its owner only in its result.
    fn of(history: &History) -> Option<Owners> {
        let calls =
            || history.invocations().filter(|call| is_about_locks(history.event_without_value(*call).f));
        let late_owner = |call: Index| owner_in(history.value(history.partner(call)?));
        if !calls().any(|call| late_owner(call).is_some() && owner_in(history.value(call)).is_none()) {
            return None;
        }
        let owner = |call: Index| owner_in(history.value(call)).or_else(|| late_owner(call));
        let mut by_process: BTreeMap<Process, Value> = BTreeMap::new();
        let mut ambiguous = Vec::new();
        for (call, owner) in calls().filter_map(|call| Some((call, owner(call)?))) {
            if by_process.entry(history.process(call)).or_insert_with(|| owner.clone()) != owner {
                ambiguous.push(history.process(call));
            }
        }
        let threads = threads(&by_process);
        let by_thread: HashMap<u32, Value> = match threads {
            Some(threads) => {
                by_process.iter().map(|(process, owner)| (process.0 % threads, owner.clone())).collect()
            }
            None => HashMap::new(),
        };
        let mut first_calls: HashMap<Process, Index> = HashMap::new();
        calls().for_each(|call| _ = first_calls.entry(history.process(call)).or_insert(call));
        let mut newcomers: Vec<(Index, Value)> =
            by_process.iter().map(|(process, owner)| (first_calls[process], owner.clone())).collect();
        newcomers.sort_unstable();

        let mut first_guess = None;
        let has_failed =
            |call: Index| history.partner(call).is_some_and(|done| history.kind(done) == Kind::Fail);
        for call in calls().filter(|call| owner(*call).is_none() && !has_failed(*call)) {
            let process = history.process(call);
            let of_thread = threads.and_then(|threads| by_thread.get(&(process.0 % threads)));
            let known = by_process.get(&process).or(of_thread).cloned();
            if known.is_none() || ambiguous.contains(&process) {
                first_guess.get_or_insert(call);
            }
            // The client most likely goes on as the next new process.
            let ended = history.partner(call).unwrap_or(Index::MAX);
            let successor = newcomers.get(newcomers.partition_point(|(first, _)| *first < ended));
            let guess = successor.map_or(Value::Int(process.0.into()), |(_, owner)| owner.clone());
            by_process.insert(process, known.unwrap_or(guess));
        }
        Some(Owners { by_process, first_guess })
    }
}

/// The number of threads, if the processes of each owner, and only those, differ by its multiples.
fn threads(owners: &BTreeMap<Process, Value>) -> Option<u32> {
    let mut first_processes: HashMap<&Value, u32> = HashMap::new();
    let mut threads = 0;
    for (process, owner) in owners {
        let mut distance = process.0 - *first_processes.entry(owner).or_insert(process.0);
        // Euclid's algorithm.
        while distance != 0 {
            (threads, distance) = (distance, threads % distance);
        }
    }
    let mut of_owners: Vec<u32> =
        first_processes.values().map(|first| first.checked_rem(threads)).collect::<Option<_>>()?;
    of_owners.sort_unstable();
    of_owners.dedup();
    (of_owners.len() == first_processes.len()).then_some(threads)
}

/// Gives the invocation the owner of its result, or else this one.
fn move_owner(call: &mut Event, done: Option<&mut Event>, otherwise: Option<Value>) {
    if !is_about_locks(&call.f) || owner_in(&call.value).is_some() {
        return;
    }
    let late = done.as_ref().and_then(|done| owner_in(&done.value)).cloned();
    let Some(owner) = late.or(otherwise) else { return };
    if let Some(done) = done {
        done.value = match done.value == call.value {
            true => Value::Nil,
            // Hazelcast's tests give a release the token 0, which stands for none.
            false if &*call.f == "release" && field(&done.value, "fence") == Some(&Value::Int(0)) => {
                super::without_token(&without_owner(&done.value))
            }
            false => without_owner(&done.value),
        };
    }
    call.value = with_owner(&call.value, owner);
}

/// Lets every client hold and release what any other has acquired. A refusal then says nothing.
fn with_one_owner(call: &mut Event, done: Option<&mut Event>) {
    if !is_about_locks(&call.f) {
        return;
    }
    call.value = with_owner(&call.value, Value::str("anybody"));
    if let Some(done) = done.filter(|done| done.kind == Kind::Fail || done.value == Value::Bool(false)) {
        done.kind = Kind::Fail;
        done.error = None;
    }
}

fn with_owner(argument: &Value, owner: Value) -> Value {
    let others = match without_owner(argument) {
        Value::Map(entries) => entries.into_vec(),
        permits @ Value::Int(_) => vec![(Value::keyword("permits"), permits)],
        _ => Vec::new(),
    };
    Value::Map([(Value::keyword("owner"), owner)].into_iter().chain(others).collect())
}

fn without_owner(value: &Value) -> Value {
    super::without_entries(value, &NAMES)
}
