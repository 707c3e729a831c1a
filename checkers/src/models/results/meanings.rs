//! What the results of each model's updates can mean.

use crate::models::catalogue::Choices;
use elenchus_core::mapping::ResultMeaning::{self, Changed, Ignored, New, Offset, Previous, Size, Token};
use elenchus_core::value::Value;

/// The name under which a bank is checked as a state machine. It is not in the catalogue.
pub const LINEARIZABLE_BANK: &str = "linearizable-bank";

/// Models whose results are checked in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Family {
    Counter,
    /// One value for each key.
    Cell,
    Collection,
    Log,
    /// A set that is read as a whole.
    Set,
    ElementSet,
    Lock,
    Other,
}

/// Some models, some of their updates, and the meanings of these results, the most usual one first.
const MEANINGS: &[(&str, Family, &str, &[ResultMeaning])] = &[
    ("counter", Family::Counter, "add inc increment dec decrement", &[New, Previous]),
    ("register cas-register", Family::Cell, "write", &[Previous]),
    ("register cas-register kv", Family::Cell, "cas", &[Previous, New]),
    ("kv", Family::Cell, "put", &[Previous]),
    ("kv", Family::Cell, "append", &[Previous, New, Size]),
    ("kv", Family::Cell, "delete", &[Previous, Changed]),
    ("fifo-queue bag", Family::Collection, "enqueue", &[Size, Offset]),
    ("bag", Family::Collection, "put", &[Size, Offset]),
    ("stack", Family::Collection, "push", &[Size, Offset]),
    ("priority-queue min-priority-queue", Family::Collection, "insert add", &[Size, Offset]),
    ("append-log", Family::Log, "append write", &[Offset, Size]),
    ("set set-full grow-only-set", Family::Set, "add write", &[Changed]),
    ("set", Family::ElementSet, "remove", &[Changed]),
    ("element-set", Family::ElementSet, "add remove", &[Changed]),
    ("mutex owned-mutex reentrant-mutex guarded-set", Family::Lock, "acquire", &[Token]),
    ("total-queue", Family::Other, "enqueue", &[]),
    ("bank linearizable-bank", Family::Other, "transfer", &[]),
];

/// An update of a model.
#[derive(Clone, Copy)]
pub(super) struct Update {
    pub f: &'static str,
    pub family: Family,
    meanings: &'static [ResultMeaning],
}

impl Update {
    /// The meanings that can be checked with this initial state.
    pub fn meanings(&self, choices: &Choices) -> Vec<ResultMeaning> {
        let can_be_checked = |meaning: &ResultMeaning| match (self.family, meaning, &choices.initial) {
            (Family::Cell, Size | Changed, Some(Value::Map(_))) => false,
            (Family::Lock, _, Some(initial)) => matches!(initial, Value::Nil | Value::Bool(false)),
            _ => true,
        };
        self.meanings.iter().copied().filter(can_be_checked).collect()
    }
}

/// The updates of a model whose results need an interpretation.
pub(super) fn updates(model: &str) -> impl Iterator<Item = Update> {
    let own = MEANINGS.iter().filter(move |(models, ..)| models.split(' ').any(|name| name == model));
    own.flat_map(|(_, family, functions, meanings)| {
        functions.split(' ').map(|f| Update { f, family: *family, meanings })
    })
}

pub(super) fn update(model: &str, f: &str) -> Option<Update> {
    updates(model).find(|update| update.f == f)
}

/// Refuses a meaning that the model cannot check.
pub(super) fn validate(
    model: &str,
    f: &str,
    meaning: ResultMeaning,
    choices: &Choices,
) -> Result<(), String> {
    let rule = meaning.rule(f);
    let Some(update) = update(model, f) else {
        return Err(format!("`{rule}`: the model {model} has no update `{f}` whose result needs a meaning"));
    };
    let known = [update.meanings(choices), vec![Ignored]].concat();
    if known.contains(&meaning) {
        return Ok(());
    }
    let words: Vec<&str> = known.into_iter().map(ResultMeaning::word).collect();
    Err(format!("`{rule}`: in the model {model}, expected one of {} after `=`", words.join(", ")))
}
