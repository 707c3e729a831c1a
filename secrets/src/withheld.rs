//! Keeps the secrets of the command line out of the files that must run again, such as a plan.
//!
//! Such a file has `[redacted$ELENCHUS_SECRET_1]` in place of a secret. The process that got the command line knows the
//! values, its children get them as variables, and for a later command the user sets those.

use super::decode::View;
use super::{Secrets, known, learn_value, recognise, replaced_by};
use memchr::memmem;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{env, fmt};

const START: &str = "[redacted$";
/// A number follows. A file may come from somebody else, so it cannot name any other variable.
const VARIABLE: &str = "ELENCHUS_SECRET_";

static WITHHELD: Mutex<Withheld> = Mutex::new(Withheld::new());

fn withheld() -> MutexGuard<'static, Withheld> {
    WITHHELD.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Hides the secrets in the arguments of this process from now on, and withholds them from stored files.
pub fn learn_command_line(arguments: Vec<String>) {
    super::learn(&arguments.clone().into());
    withheld().arguments = arguments;
}

/// Gives each secret of the command line its variable. That makes the files of an earlier run of this command readable.
pub fn name_withheld() {
    let known = known();
    withheld().name_secrets(&known);
}

/// Replaces the secrets of the command line in a value that is about to be stored.
pub fn withhold(value: &mut Value) {
    name_withheld();
    let known = known();
    withheld().withhold(&known, value);
}

/// Puts back the secrets of a stored value. Those whose variables are not set stay withheld.
pub fn restore(value: &mut Value) {
    change_texts(value, &mut |text| *text = restored(text));
}

/// The same for one text.
pub fn restored(text: &str) -> String {
    let ranges = Vec::from_iter(placeholders(text));
    replaced_by(text, &ranges, |placeholder| {
        let Some(secret) = withheld().value_of(variable_of(placeholder)) else { return placeholder.into() };
        learn_value(&secret);
        secret
    })
}

/// The variables with which another process can restore what this one has withheld.
pub fn withheld_variables() -> BTreeMap<String, String> {
    withheld().values.clone()
}

/// The variables of the secrets that could not be restored.
#[derive(Debug, PartialEq, Eq)]
pub struct Missing {
    /// Their names.
    pub variables: BTreeSet<String>,
}

impl Missing {
    /// An error if a secret is still withheld from this text.
    pub fn check(text: &str) -> Result<(), Missing> {
        let variables = BTreeSet::from_iter(placeholders(text).map(|at| variable_of(&text[at]).to_owned()));
        if variables.is_empty() { Ok(()) } else { Err(Missing { variables }) }
    }
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps =
            self.variables.iter().map(|name| format!("{name} to the text that `{START}{name}]` replaces"));
        let steps = Vec::from_iter(steps).join(", and ");
        write!(f, "a secret of the command line was left out here: set the variable {steps}")
    }
}

impl std::error::Error for Missing {}

/// Where a text stands for withheld secrets.
pub(super) fn placeholders(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices(START).filter_map(|(start, _)| {
        let rest = text[start + START.len()..].strip_prefix(VARIABLE)?;
        let after = rest.trim_start_matches(|c: char| c.is_ascii_digit()).strip_prefix(']')?;
        Some(start..text.len() - after.len())
    })
}

fn variable_of(placeholder: &str) -> &str {
    &placeholder[START.len()..placeholder.len() - 1]
}

fn change_texts(value: &mut Value, change: &mut dyn FnMut(&mut String)) {
    match value {
        Value::String(text) => change(text),
        Value::Array(items) => items.iter_mut().for_each(|item| change_texts(item, change)),
        Value::Object(entries) => entries.values_mut().for_each(|item| change_texts(item, change)),
        _ => {}
    }
}

pub(super) struct Withheld {
    pub arguments: Vec<String>,
    /// The secret that each variable stands for.
    pub values: BTreeMap<String, String>,
    /// How many secrets were known when they were last compared with the arguments.
    compared: usize,
}

impl Withheld {
    pub const fn new() -> Withheld {
        Withheld { arguments: Vec::new(), values: BTreeMap::new(), compared: 0 }
    }

    /// Gives a variable to each known secret that the arguments have. They are numbered in the order of the command
    /// line, so that the same command can restore the files of its earlier run.
    pub fn name_secrets(&mut self, known: &Secrets) {
        let secrets = &known.found.secrets;
        if std::mem::replace(&mut self.compared, secrets.len()) == secrets.len() {
            return;
        }
        let recognised = recognise::all_in(&self.arguments.clone().into());
        let views = View::all(self.arguments.join(" ").as_bytes());
        let mut given = Vec::new();
        for secret in secrets {
            // Any argument may contain a weak password by chance.
            if recognised.contains(secret) || known.is_unmistakable(secret) {
                let at = views.iter().find_map(|view| memmem::find(&view.bytes, secret.as_bytes()));
                given.extend(at.map(|at| (at, secret)));
            }
        }
        given.sort();
        for (_, secret) in given {
            if self.variable_for(secret).is_none() {
                self.values.insert(self.new_variable(secret), secret.clone());
            }
        }
    }

    /// The first one that stands for no other secret.
    fn new_variable(&self, secret: &str) -> String {
        let is_free = |name: &String| {
            !self.values.contains_key(name) && env::var_os(name).is_none_or(|value| value == secret)
        };
        (1..).map(|number| format!("{VARIABLE}{number}")).find(is_free).expect("some number is free")
    }

    fn variable_for(&self, secret: &str) -> Option<&String> {
        self.values.iter().find(|(_, value)| *value == secret).map(|(name, _)| name)
    }

    fn value_of(&mut self, variable: &str) -> Option<String> {
        if !self.values.contains_key(variable) {
            // CI services set the variable of an undefined secret to the empty text.
            let secret = env::var(variable).ok().filter(|secret| !secret.is_empty())?;
            self.values.insert(variable.into(), secret);
        }
        self.values.get(variable).cloned()
    }

    pub fn withhold(&self, known: &Secrets, value: &mut Value) {
        if self.values.is_empty() {
            return;
        }
        let placeholder = |secret: &str| self.variable_for(secret).map(|name| format!("{START}{name}]"));
        // A weak password is replaced only where the words around it show what it is.
        recognise::replace("", value, &mut |secret| placeholder(secret).unwrap_or_else(|| secret.into()));
        let mut strong = Vec::from_iter(self.values.values().filter(|secret| known.is_unmistakable(secret)));
        // One secret may be a part of another.
        strong.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        change_texts(value, &mut |text| {
            for secret in &strong {
                let taken = Vec::from_iter(placeholders(text));
                let found = text.match_indices(*secret).map(|(at, _)| at..at + secret.len());
                let free = found
                    .filter(|it| taken.iter().all(|taken| it.end <= taken.start || taken.end <= it.start));
                *text = replaced_by(text, &Vec::from_iter(free), |_| placeholder(secret).unwrap_or_default());
            }
        });
    }
}
