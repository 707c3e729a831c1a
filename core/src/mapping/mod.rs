//! Translates the words of a history into those of Elenchus (`docs/reference/mapping.md`).
//!
//! Readers ask for the names of the fields that make an event. Everything else is translated afterwards, and every event
//! keeps its position, so that messages still point into the user's file.
//!
//! | module | contents |
//! |---|---|
//! | `rule` | the syntax of a rule |
//! | `names` | renames functions, and moves fields to where the models read them |
//! | `values` | replaces the values that mean "absent" or "failed" |

mod names;
mod rule;
#[cfg(test)]
mod tests;
mod values;

pub use rule::{ResultMeaning, RuleError};

use crate::event::Kind;
use crate::value::Value;
use rule::{Ours, Rule};
use std::mem::discriminant;
use std::sync::Arc;

/// The name that [`Mapping::field`] gives to a field which is left out.
pub(crate) const IGNORED: &str = "#ignored";

/// The function of the notes that replace the events of an ignored function. Their value is that function.
pub const IGNORED_EVENT: &str = "ignored";
/// The same for an `info` event of a client that completes nothing.
pub const MARKER_EVENT: &str = "marker";

/// Some rules. Clones share the record of which rules were used.
#[derive(Clone, Debug, Default)]
pub struct Mapping {
    rules: Arc<[Rule]>,
    /// Whether the input and the output of a Porcupine operation stay as they are.
    pub(crate) keeps_structs: bool,
}

impl Mapping {
    /// Reads lists of rules, such as `set=write,ping=ignore`.
    pub fn parse<T: AsRef<str>>(lists: &[T]) -> Result<Mapping, RuleError> {
        let mut rules: Vec<Rule> = Vec::new();
        for text in lists.iter().flat_map(|list| rule::split(list.as_ref())) {
            let rule = Rule::parse(text)?;
            let is_rival = |earlier: &&Rule| {
                let is_same_side = earlier.function == rule.function && earlier.name == rule.name;
                is_same_side && discriminant(&earlier.ours) == discriminant(&rule.ours)
            };
            match rules.iter().find(is_rival) {
                Some(earlier) if earlier.ours != rule.ours => {
                    return Err(RuleError::conflict(&rule, earlier));
                }
                Some(_) => {}
                None => rules.push(rule),
            }
        }
        Ok(Mapping { rules: rules.into(), keeps_structs: false })
    }

    /// The same rules for the user's own model, which knows the structs of their Go program.
    pub fn with_whole_structs(self) -> Mapping {
        Mapping { keeps_structs: true, ..self }
    }

    /// Whether there is no rule.
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    /// The rules that have changed nothing so far.
    pub fn unused(&self) -> impl Iterator<Item = &str> {
        self.rules.iter().filter(|rule| !rule.is_used()).map(|rule| &*rule.text)
    }

    /// Our name of a function.
    pub fn function<'a>(&'a self, theirs: &'a str) -> &'a str {
        self.renamed_function(theirs).unwrap_or(theirs)
    }

    /// The same, if a rule says so.
    pub(crate) fn renamed_function(&self, theirs: &str) -> Option<&str> {
        self.rules.iter().find_map(|rule| match &rule.ours {
            Ours::Function(ours) if rule.names(theirs) => {
                rule.mark_used();
                Some(&**ours)
            }
            _ => None,
        })
    }

    /// Whether the events of this function are left out.
    pub fn ignores(&self, f: &str) -> bool {
        let ignores = |rule: &&Rule| rule.ours == Ours::Ignore && rule.function.is_none() && rule.names(f);
        self.rules.iter().find(ignores).map(Rule::mark_used).is_some()
    }

    /// The functions whose results have a stated meaning, by our names.
    pub fn results(&self) -> Vec<(String, ResultMeaning)> {
        let stated = self.rules.iter().filter_map(|rule| match (&rule.function, &rule.ours) {
            (Some(f), Ours::Result(meaning)) => {
                rule.mark_used();
                Some((self.function(f).to_ascii_lowercase(), *meaning))
            }
            _ => None,
        });
        stated.collect()
    }

    /// Whether some value stands for nil.
    pub fn names_absent(&self) -> bool {
        self.rules.iter().any(|rule| rule.ours == Ours::Absent)
    }

    /// Whether this value stands for nil in every function.
    pub fn is_absent(&self, value: &Value) -> bool {
        self.applying(None).any(|rule| rule.ours == Ours::Absent && rule.is_value(value))
    }

    /// Whether a rule says what it means if an operation of this function is refused.
    pub fn settles_refusals(&self, f: &str) -> bool {
        self.settles_error(f, &Value::str(values::REFUSED))
    }

    /// The same for any error.
    pub fn settles_error(&self, f: &str, error: &Value) -> bool {
        self.applying(Some(f)).any(|rule| rule.is_error(error))
    }

    /// The rules that still matter after a history was translated: they state meanings, or settle a question without a
    /// change.
    pub fn lasting_rules(&self) -> Vec<String> {
        let is_lasting =
            |rule: &&Rule| matches!(rule.ours, Ours::Refused | Ours::Kind(Kind::Info)) && rule.is_used();
        let outcomes = self.rules.iter().filter(is_lasting).map(|rule| rule.text.clone());
        self.results().iter().map(|(f, meaning)| meaning.rule(f)).chain(outcomes).collect()
    }

    /// Whether the fields are those of an operation with its call and its return, and not those of an event.
    pub(crate) fn names_operations(&self) -> bool {
        self.rules.iter().any(|rule| matches!(rule.ours, Ours::Field("call" | "return")))
    }

    /// Whether it may change how the line of an event is parsed.
    pub(crate) fn changes_events(&self) -> bool {
        self.applying(None).any(Rule::is_for_readers)
    }

    /// Our name of a field with this content, in an operation of the function `f` if that is known.
    pub(crate) fn field<'a>(&self, f: Option<&str>, theirs: &'a str, content: &Value) -> &'a str {
        let rule = self.applying(f).find(|rule| rule.names_field(theirs, content));
        rule.and_then(|rule| rule.mark_used().field()).unwrap_or(theirs)
    }

    /// The nanoseconds in one unit of the file's times, by the name of their field, such as `call_us`.
    pub(crate) fn time_unit(&self) -> u64 {
        let of_times =
            self.rules.iter().filter(|rule| matches!(rule.ours, Ours::Field("time" | "call" | "return")));
        of_times.filter_map(|rule| without_time_unit(&rule.name).1).next().unwrap_or(1)
    }

    /// Our name of a field while an event is parsed. Most fields are left to [`Mapping::translate_names`], since an
    /// event may have two that become its value.
    pub(crate) fn event_field(&self, theirs: &str) -> Option<&'static str> {
        let rule = self.applying(None).find(|rule| rule.field().is_some() && rule.names(theirs));
        rule.filter(|rule| rule.is_for_readers())?.mark_used().field()
    }

    /// The kind of event that a type stands for.
    pub(crate) fn kind(&self, theirs: &str) -> Option<Kind> {
        self.applying(None).find_map(|rule| match rule.ours {
            Ours::Kind(kind) if rule.names(theirs) => {
                rule.mark_used();
                Some(kind)
            }
            _ => None,
        })
    }

    /// The rules for an operation of this function, by either of its names. Those for it alone come first.
    fn applying(&self, f: Option<&str>) -> impl Iterator<Item = &Rule> {
        let is_own = move |rule: &&Rule| {
            let Some((own, f)) = rule.function.as_deref().zip(f) else { return false };
            own.eq_ignore_ascii_case(f) || self.function(own) == f || self.function(f) == own
        };
        self.rules.iter().filter(is_own).chain(self.rules.iter().filter(|rule| rule.function.is_none()))
    }
}

/// The name of a field for a time in lower case, without the unit at its end, and the nanoseconds in that unit.
pub fn without_time_unit(name: &str) -> (String, Option<u64>) {
    // Seconds come last, since the names of the other units end like theirs.
    const UNITS: [(&str, u64); 4] = [
        ("ns nsec nano nanos nanoseconds", 1),
        ("us µs usec micro micros microseconds", 1_000),
        ("ms msec milli millis milliseconds", 1_000_000),
        ("_s -s sec secs seconds", 1_000_000_000),
    ];
    let name = name.to_lowercase();
    let mut endings = UNITS.iter().flat_map(|(words, nanos)| words.split(' ').map(|word| (word, *nanos)));
    match endings.find_map(|(word, nanos)| Some((name.strip_suffix(word)?, nanos))) {
        Some((stem, nanos)) => (stem.to_owned(), Some(nanos)),
        None => (name, None),
    }
}

impl Rule {
    /// Whether it names a field without which there is no event, or takes one of an event's usual fields away.
    fn is_for_readers(&self) -> bool {
        let is_usual = |name: &str| crate::format::FIELD_NAMES.contains(&name);
        match self.field() {
            Some("process" | "type" | "f" | "time") => true,
            Some(ours) => is_usual(&self.name) && (ours == IGNORED || is_usual(ours)),
            None => false,
        }
    }
}
