//! Finds the functions that a model does not check, by giving it results that the system never returned.

use super::results::{Content, Results};
use super::session::{Next, Session, Step, Stop, Variant};
use elenchus_core::access::Access;
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;
use std::collections::{BTreeMap, BTreeSet};

/// How many steps of each function are varied.
const SAMPLES_MAX: usize = 8;
/// How many results are made up for each of them.
const VARIATIONS_MAX: usize = 48;
/// A number is changed by so much, which is beyond what an approximate result may be off by.
const FAR: i64 = 1_000_003;
const TEXT: &str = "a made-up result";

/// The functions of a history, and what is known about them before the model is asked.
pub(super) struct Functions<'f> {
    pub results: BTreeMap<String, Results<'f>>,
    pub is_read: &'f (dyn Fn(&str) -> bool + Sync),
    /// Those whose results the user has said not to check, in lower case.
    pub ignored: &'f [String],
}

/// What the model has done with recorded and made-up results.
#[derive(Default)]
pub(super) struct Reactions {
    pub rejects_anything: bool,
    /// The functions that have changed a state.
    updates: BTreeSet<String>,
    /// Those whose results made a difference.
    checked: BTreeSet<String>,
    /// Those for which it has accepted a made-up result, each with an example.
    accepted: BTreeMap<String, String>,
}

impl Reactions {
    /// Varies the steps that the searches of a session have asked.
    pub fn of(session: &mut Session<'_>, functions: &Functions<'_>) -> Result<Reactions, Stop> {
        let mut reactions = Reactions::default();
        let mut possible: BTreeMap<_, Vec<Step>> = BTreeMap::new();
        for (step, next) in session.answered() {
            let (call, outcome) = session.operation(step.1);
            if next.states().is_empty() {
                reactions.rejects_anything |= !outcome.is_info();
                continue;
            }
            let name = call.name();
            if next.states() != [step.0] && !reactions.updates.contains(&*name) {
                reactions.updates.insert(name.to_string());
            }
            if outcome.is_ok() {
                possible.entry(name).or_default().push(step);
            }
        }
        let (needed, others): (Vec<_>, Vec<_>) =
            possible.iter().partition(|(name, _)| reactions.needs_check(name, functions));
        for (name, steps) in needed {
            reactions.vary_function(name, steps, session, functions)?;
        }
        for (name, steps) in others {
            if !reactions.rejects_anything {
                reactions.vary_function(name, steps, session, functions)?;
            }
        }
        Ok(reactions)
    }

    pub fn merge(&mut self, other: Reactions) {
        self.rejects_anything |= other.rejects_anything;
        self.updates.extend(other.updates);
        self.checked.extend(other.checked);
        self.accepted.extend(other.accepted);
    }

    /// The functions that the model does not check although it should, each with a made-up operation that it accepts.
    pub fn unchecked(&self, functions: &Functions<'_>) -> Vec<(&str, &str)> {
        let accepted = self.accepted.iter().map(|(name, example)| (&**name, &**example));
        accepted
            .filter(|(name, _)| !self.checked.contains(*name) && self.needs_check(name, functions))
            .collect()
    }

    fn needs_check(&self, name: &str, functions: &Functions<'_>) -> bool {
        let Some(results) = functions.results.get(name) else { return false };
        let is_update = self.updates.contains(name) || Access::of(name, &Value::Nil, None) == Access::Write;
        match results.content {
            _ if functions.ignored.contains(&name.to_ascii_lowercase()) => false,
            Content::Informative => true,
            Content::Constant => !is_update,
            Content::Blank => !is_update && (functions.is_read)(name),
        }
    }

    /// Varies a few of a function's possible steps, until that makes a difference.
    fn vary_function(
        &mut self,
        name: &str,
        steps: &[Step],
        session: &mut Session<'_>,
        functions: &Functions<'_>,
    ) -> Result<(), Stop> {
        let is_read = (functions.is_read)(name);
        for &(before, operation) in steps.iter().rev().step_by(steps.len().div_ceil(SAMPLES_MAX)) {
            let Outcome::Ok(result) = session.operation(operation).1 else { continue };
            let Some(recorded) = session.known((before, operation)).cloned() else { continue };
            let others = functions.results.get(name).into_iter().flat_map(|results| &results.examples);
            let others = others.filter(|other| **other != result).map(|other| (*other).clone());
            let made_up = Vec::from_iter(others.chain(variations(result)).take(VARIATIONS_MAX));
            // A first read may tell the model what the state is, so that only a second one can be wrong.
            let after = recorded.states()[0];
            let states = if is_read && after != before { vec![before, after] } else { vec![before] };
            for result in made_up {
                let varied = session.vary(operation, Variant::Returning(result));
                for &state in &states {
                    // An error proves nothing: a typed model cannot even decode some of these.
                    let Some(next) = probe(session, (state, varied))? else { continue };
                    let is_rejected = next.states().is_empty();
                    self.rejects_anything |= is_rejected;
                    // The result of an update may decide its effect, which later operations then check.
                    if is_rejected || !is_read && next.states() != recorded.states() {
                        self.checked.insert(name.into());
                        return Ok(());
                    }
                    self.accepted.entry(name.into()).or_insert_with(|| session.text(varied));
                }
            }
            // An operation without a result, such as taking a lock, can still be impossible.
            if probe(session, (after, operation))?.is_some_and(|next| next.states().is_empty()) {
                self.rejects_anything = true;
                self.checked.extend(is_read.then(|| name.into()));
            }
        }
        // A model that fails on every other result does not accept them.
        self.rejects_anything |= !self.accepted.contains_key(name);
        Ok(())
    }
}

fn probe(session: &mut Session<'_>, step: Step) -> Result<Option<Next>, Stop> {
    Ok(session.probe(&[step])?.and_then(|mut answers| answers.pop()))
}

/// Values that differ from this one in one place. They keep its types, as far as it shows them.
fn variations(value: &Value) -> Vec<Value> {
    let any_type = || [Value::Int(FAR), Value::str(TEXT), Value::Bool(false), Value::Bool(true)];
    match value {
        Value::Nil => any_type().into_iter().chain(variations(&Value::vector([]))).collect(),
        Value::Bool(truth) => vec![Value::Bool(!truth)],
        Value::Int(number) => [FAR, -FAR, 1].map(|change| Value::Int(number.wrapping_add(change))).into(),
        Value::BigInt(_) => vec![Value::Int(FAR)],
        Value::Float(number) => vec![Value::Float(number * 2.0 + FAR as f64), Value::Float(-FAR as f64)],
        Value::Tagged(tagged) => variations(&tagged.1),
        Value::List(items) | Value::Vector(items) | Value::Set(items) => {
            let Some((last, others)) = items.split_last() else {
                return any_type().map(|item| Value::vector([item])).into();
            };
            let shorter = Value::Vector(others.into());
            let longer = Value::vector(items.iter().chain([last]).cloned());
            let changed = with_one_varied(items, |item| item).into_iter().map(Value::Vector);
            [shorter, longer].into_iter().chain(changed).collect()
        }
        Value::Map(entries) if entries.is_empty() => {
            any_type().map(|item| Value::Map([(Value::str("1"), item)].into())).into()
        }
        Value::Map(entries) => {
            let shorter = Value::Map(entries[1..].into());
            let changed = with_one_varied(entries, |(_, item)| item).into_iter().map(Value::Map);
            changed.chain([shorter]).collect()
        }
        _ => vec![Value::str(TEXT)],
    }
}

/// Copies of a collection, each with one value varied. Every item has its turn before any has a second one.
fn with_one_varied<T: Clone>(items: &[T], value_of: fn(&mut T) -> &mut Value) -> Vec<Box<[T]>> {
    let first_items = items.iter().take(VARIATIONS_MAX);
    let of_items = Vec::from_iter(first_items.map(|item| variations(value_of(&mut item.clone()))));
    let of_turn =
        |turn: usize| of_items.iter().enumerate().filter_map(move |(at, all)| Some((at, all.get(turn)?)));
    let copy = |(at, value): (usize, &Value)| {
        let mut copy = Box::<[T]>::from(items);
        *value_of(&mut copy[at]) = value.clone();
        copy
    };
    (0..VARIATIONS_MAX).flat_map(of_turn).take(VARIATIONS_MAX).map(copy).collect()
}
