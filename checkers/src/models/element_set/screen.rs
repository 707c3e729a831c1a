//! Checks the elements of a recorded history in bulk.
//!
//! A history has about as many elements as operations, so handling each as a key costs several times more than
//! [`added_once::decide`]. Here the log is read in its order, and no operation is built. An element that is not certainly
//! linearizable, or has an unusual event, is left to the general check.

use super::{ElementOp, ElementRet, ElementSet, ElementSetVocabulary, added_once};
use crate::linearizability::{NEVER, Position, Screened, Shortcut, Task};
use crate::vacuity::Coverage;
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::History;
use elenchus_core::model::Model;
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Process;
use elenchus_core::value::Value;
use elenchus_core::workload::Vocabulary;
use rustc_hash::FxHashMap;

/// An operation without its element.
#[derive(Clone, Copy)]
struct Brief {
    call: Index,
    /// Only if it succeeded.
    done: Index,
    /// A position in [`History::names`].
    function: u16,
    ending: Ending,
}

#[derive(Clone, Copy, PartialEq)]
enum Ending {
    True,
    False,
    Acknowledged,
    NotDone,
    Indeterminate,
    /// A refusal, or a result that is malformed or needs a warning.
    Unusual,
}

/// The outcome of each [`Ending`] but the last.
fn outcomes() -> [Outcome<ElementRet>; 5] {
    [
        Outcome::Ok(ElementRet::Answer(true)),
        Outcome::Ok(ElementRet::Answer(false)),
        Outcome::Ok(ElementRet::Done),
        Outcome::not_done(""),
        Outcome::info(""),
    ]
}

pub(super) fn screen(model: &ElementSet, history: &History) -> Screened {
    let decode = |f: &str| ElementSetVocabulary.decode_op(f, None, &Value::Nil).ok();
    let requests = Vec::from_iter(history.names().iter().map(|f| decode(f)));
    let elements = Elements::of(model, history);
    let briefs = elements.group(|call| brief(history, &requests, call), history);

    let outcomes = outcomes();
    let mut check = ElementCheck { model, requests: &requests, outcomes: &outcomes, tasks: Vec::new() };
    let mut screened = Screened::default();
    let mut rest = &briefs[..];
    for (count, is_initial) in elements.counts.iter().zip(elements.is_initial) {
        let own = rest.split_off(..*count as usize).expect("each operation was counted");
        if check.is_linearizable(own, is_initial) {
            screened.keys += 1;
            screened.operations += own.len();
            check.count(own, &mut screened.coverage);
        } else {
            screened.left.extend(own.iter().map(|brief| brief.call));
        }
    }
    screened.left.sort_unstable();
    screened
}

/// The elements of all sets, numbered in the order of their first calls.
#[derive(Default)]
struct Elements {
    /// The element of each operation.
    numbers: Vec<u32>,
    /// For each element, the number of its operations.
    counts: Vec<u32>,
    is_initial: Vec<bool>,
}

impl Elements {
    fn of(model: &ElementSet, history: &History) -> Elements {
        // Most elements are integers. In two halves, their entries take 16 bytes, and comparing them follows no reference.
        let mut integers: FxHashMap<(u32, u32, u32), u32> = FxHashMap::default();
        let mut others: FxHashMap<(u32, &Value), u32> = FxHashMap::default();
        let mut elements = Elements::default();
        for call in history.invocations() {
            // The key nil names the same set as no key.
            let set =
                history.key_id(call).filter(|id| !history.keys()[*id as usize].is_nil()).unwrap_or(u32::MAX);
            let element = history.value(call);
            let new = elements.counts.len() as u32;
            let number = match element {
                Value::Int(n) => *integers.entry((set, *n as u32, (n >> 32) as u32)).or_insert(new),
                other => *others.entry((set, other)).or_insert(new),
            };
            if number == new {
                elements.counts.push(0);
                elements.is_initial.push(model.initial.contains(element));
            }
            elements.counts[number as usize] += 1;
            elements.numbers.push(number);
        }
        elements
    }

    /// All operations, element by element (a counting sort).
    fn group(&self, brief: impl Fn(Index) -> Brief, history: &History) -> Vec<Brief> {
        let mut next = Vec::with_capacity(self.counts.len());
        let mut total = 0;
        for count in &self.counts {
            next.push(total);
            total += count;
        }
        let unset = Brief { call: 0, done: 0, function: 0, ending: Ending::Unusual };
        let mut briefs = vec![unset; self.numbers.len()];
        for (call, number) in history.invocations().zip(&self.numbers) {
            let place = &mut next[*number as usize];
            briefs[*place as usize] = brief(call);
            *place += 1;
        }
        briefs
    }
}

/// `requests` has an operation for each function that the model knows.
#[inline(always)]
fn brief(history: &History, requests: &[Option<ElementOp>], call: Index) -> Brief {
    let function = history.name_id(call);
    let done = history.partner(call).unwrap_or(call);
    let ending = match (&requests[usize::from(function)], history.kind(done)) {
        (None, _) => Ending::Unusual,
        (_, Kind::Invoke | Kind::Info) => Ending::Indeterminate,
        (_, Kind::Fail) if history.event_without_value(done).is_refusal() => Ending::Unusual,
        (_, Kind::Fail) => Ending::NotDone,
        (Some(op), Kind::Ok) => {
            let result = history.value(done);
            match ElementSetVocabulary.decode_ok(op, result) {
                Ok(ElementRet::Answer(true)) => Ending::True,
                Ok(ElementRet::Answer(false)) => Ending::False,
                Ok(ElementRet::Done) if result.is_nil() || result == history.value(call) => {
                    Ending::Acknowledged
                }
                _ => Ending::Unusual,
            }
        }
    };
    Brief { call, done, function, ending }
}

/// Checks one element after the other. Neither the decision nor the coverage depends on which element it is.
struct ElementCheck<'c> {
    model: &'c ElementSet,
    requests: &'c [Option<ElementOp>],
    outcomes: &'c [Outcome<ElementRet>],
    /// Kept for its allocation.
    tasks: Vec<Task<'c, ElementSet>>,
}

impl<'c> ElementCheck<'c> {
    /// `None` if the operation is unusual.
    #[inline(always)]
    fn decode(&self, brief: &Brief) -> Option<(&'c ElementOp, &'c Outcome<ElementRet>)> {
        self.requests[usize::from(brief.function)].as_ref().zip(self.outcomes.get(brief.ending as usize))
    }

    fn is_linearizable(&mut self, briefs: &[Brief], is_initial: bool) -> bool {
        self.tasks.clear();
        for (brief, id) in briefs.iter().zip(0..).filter(|(brief, _)| brief.ending != Ending::NotDone) {
            let Some((op, outcome)) = self.decode(brief) else { return false };
            let call = Position::from(brief.call) + 1;
            let done = if outcome.is_info() { NEVER } else { Position::from(brief.done) + 1 };
            self.tasks.push(Task { op, outcome, process: Process(0), call, done, id });
        }
        added_once::decide(is_initial, &self.tasks) == Some(Shortcut::Linearizable)
    }

    fn count(&self, briefs: &[Brief], coverage: &mut Coverage) {
        let observes = |brief: &&Brief| {
            self.decode(brief).is_some_and(|(op, outcome)| outcome.is_ok() && !self.model.overwrites(op))
        };
        let observed_at = briefs.iter().rfind(observes).map(|brief| brief.call);
        for brief in briefs {
            let Some((op, outcome)) = self.decode(brief) else { continue };
            coverage.add_outcome(self.model, op, outcome, observed_at.is_some_and(|call| brief.done < call));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linearizability::{Linearizability, Subject};
    use elenchus_core::budget::Budget;
    use elenchus_core::checker::Checker;
    use elenchus_core::format;
    use elenchus_core::random::{Rng, Seed};
    use elenchus_core::verdict::Validity;

    fn pick<'a>(rng: &mut Rng, choices: &[&'a str]) -> &'a str {
        choices[rng.below(choices.len() as u64) as usize]
    }

    /// Three processes on a few elements, with every kind of completion. The last operations may stay open.
    fn random_history(rng: &mut Rng) -> History {
        let mut completions: [Option<String>; 3] = Default::default();
        let mut text = String::new();
        for _ in 0..2 + rng.below(14) {
            let process = rng.below(3) as usize;
            if let Some(completion) = completions[process].take() {
                text += &completion;
                continue;
            }
            let f =
                if rng.below(100) == 0 { "clear" } else { pick(rng, &["add", "add", "remove", "contains"]) };
            let key = pick(rng, &["", "", "", ":key nil", ":key 5"]);
            let element = pick(rng, &["1", "2", "4294967297", "\"a\""]);
            let ending = match rng.below(20) {
                0 => ":fail".into(),
                1 => ":fail :error [\"refused\"]".into(),
                2..5 => ":info".into(),
                5..8 => format!(":ok :value {}", pick(rng, &[element, "nil", "9"])),
                _ => format!(":ok :value {}", (f == "add") != (rng.below(4) == 0)),
            };
            text += &format!("{{:process {process} :f :{f} {key} :type :invoke :value {element}}}\n");
            completions[process] = Some(format!("{{:process {process} :f :{f} {key} :type {ending}}}\n"));
        }
        format::read(text.as_bytes(), None).expect("it is EDN").history
    }

    #[test]
    fn screening_changes_no_verdict() {
        let mut rng = Seed(1).rng();
        let mut seen = Vec::new();
        for round in 0..1_500 {
            let history = random_history(&mut rng);
            let model = ElementSet { initial: (0..round % 2).map(|_| Value::Int(2)).collect() };
            let checker = || Linearizability::new(model.clone(), ElementSetVocabulary).of(Subject::History);
            let expected = checker().check(&history, &Budget::unlimited());
            assert_eq!(
                checker().with_screen(screen).check(&history, &Budget::unlimited()),
                expected,
                "{history:?}"
            );
            if screen(&model, &history).keys > 0 {
                seen.push(expected.ok().map(|verdict| verdict.validity));
            }
        }
        for outcome in [Some(Validity::Valid), Some(Validity::Invalid), None] {
            assert!(seen.iter().filter(|other| **other == outcome).count() > 50, "{outcome:?}");
        }
    }
}
