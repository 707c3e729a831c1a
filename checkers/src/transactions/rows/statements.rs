//! Turns the recorded steps of a transaction, here called statements, into reads and writes of single rows.

use crate::transactions::steps::{End, KeyNumbers, NIL, Step, Transactions, answers, not_steps};
use elenchus_core::event::Index;
use elenchus_core::history::{History, Malformed};
use elenchus_core::rows::Predicate;
use elenchus_core::value::Value;
use rustc_hash::FxHashMap;

/// How many writes all predicates together may cover, beside so many for each event. A larger history is refused.
const COVERED_MAX: (usize, usize) = (20_000_000, 100);

/// What a statement does. The writes are in the order of a row's life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::transactions) enum Verb {
    Init,
    Insert,
    Update,
    Delete,
    Read,
    Select,
}

#[derive(Clone, Copy)]
pub(super) struct Statement<'h> {
    pub verb: Verb,
    /// The key or the predicate.
    pub subject: &'h Value,
    /// The value that a write replaced; nil if it does not say.
    pub from: &'h Value,
    /// What it wrote or returned.
    pub value: &'h Value,
}

/// The statement that a step comes from.
#[derive(Clone, Copy)]
pub(in crate::transactions) struct Origin {
    pub verb: Verb,
    pub transaction: u32,
    /// Its position in the transaction.
    pub position: u32,
    predicate: u32,
}

/// What the steps of [`Transactions`] do not say about a history of rows.
pub(in crate::transactions) struct Statements {
    pub origins: Vec<Origin>,
    predicates: Vec<Predicate>,
}

impl<'h> Statement<'h> {
    /// Calls `add` with each statement of the transaction that has this invocation.
    pub fn each(
        history: &'h History,
        call: Index,
        mut add: impl FnMut(Statement<'h>) -> Result<(), String>,
    ) -> Result<(), Malformed> {
        let (end, index) = End::of(history, call);
        let (value, has_results) = (history.value(index), end == End::Committed);
        let added = match (&*history.names()[usize::from(history.name_id(call))], value.as_items()) {
            ("init", _) => each_row(history.value(call), |subject, value| {
                add(Statement { verb: Verb::Init, subject, from: NIL, value })
            }),
            // Jepsen polls with these until the `init` has reached a replica, and does not check them either.
            ("await-init", _) => Ok(()),
            (_, Some(steps)) => steps.iter().try_for_each(|step| add(Statement::decode(step, has_results)?)),
            (_, None) => Err(not_steps(value)),
        };
        added.map_err(|what| Malformed { index, what })
    }

    fn decode(step: &'h Value, has_result: bool) -> Result<Statement<'h>, String> {
        let wrong = || {
            format!(
                "expected [:r key value], [:rp predicate rows], [:insert key value], [:w key value], \
                 [:update key [old new]] or [:delete key], found {step}"
            )
        };
        let Some([f, subject, rest @ ..]) = step.as_items() else { return Err(wrong()) };
        let (verb, from, value) = match (f.as_text().unwrap_or_default(), rest) {
            ("r" | "read", [value]) => (Verb::Read, NIL, value),
            ("rp", [rows]) => (Verb::Select, NIL, rows),
            ("r" | "read", []) if !has_result => (Verb::Read, NIL, NIL),
            ("rp", []) if !has_result => (Verb::Select, NIL, NIL),
            ("insert", [value]) => (Verb::Insert, NIL, value),
            ("w" | "write", [value]) => (Verb::Update, NIL, value),
            ("update", [pair]) => match pair.as_items() {
                Some([from, to]) => (Verb::Update, from, to),
                _ => return Err(wrong()),
            },
            ("delete", [] | [_]) => (Verb::Delete, rest.first().unwrap_or(NIL), NIL),
            _ => return Err(wrong()),
        };
        Ok(Statement { verb, subject, from, value })
    }
}

/// Calls `add` with each entry of a map, or of a list of pairs.
pub(super) fn each_row<'h>(
    rows: &'h Value,
    mut add: impl FnMut(&'h Value, &'h Value) -> Result<(), String>,
) -> Result<(), String> {
    let wrong = || format!("expected rows, such as {{:x 1}}, [[:x 1]] or {{}}, found {rows}");
    let mut add = |key, value: &'h Value| if value.is_nil() { Err(wrong()) } else { add(key, value) };
    match rows {
        Value::Map(rows) => rows.iter().try_for_each(|(key, value)| add(key, value)),
        rows => rows.as_items().ok_or_else(wrong)?.iter().try_for_each(|row| match row.as_items() {
            Some([key, value]) => add(key, value),
            _ => Err(wrong()),
        }),
    }
}

/// A version that may have committed: its object with its key or value as an integer, its row, and its value.
type Entry<'h> = ((Option<u32>, i64), u32, &'h Value);

struct Decoder<'h> {
    all: Transactions<'h>,
    statements: Statements,
    numbers: KeyNumbers<'h>,
    /// The integer keys, if some key is an integer in quotes. JSON has no other way to write it in a map.
    integers: Option<FxHashMap<i64, &'h Value>>,
    by_key: Vec<Entry<'h>>,
    by_value: Vec<Entry<'h>>,
    /// A written key, and a written value, that is not an integer.
    non_integers: [Option<&'h Value>; 2],
    /// For each row, the last predicate that has a step for it.
    last_predicates: Vec<u32>,
    covered_left: usize,
}

impl Statements {
    pub fn of(history: &History) -> Result<(Transactions<'_>, Statements), Malformed> {
        let mut decoder = Decoder {
            all: Transactions::empty(history),
            statements: Statements { origins: Vec::new(), predicates: vec![Predicate::default()] },
            numbers: KeyNumbers::default(),
            integers: None,
            by_key: Vec::new(),
            by_value: Vec::new(),
            non_integers: [None; 2],
            last_predicates: Vec::new(),
            covered_left: COVERED_MAX.0 + COVERED_MAX.1 * history.len(),
        };
        decoder.index(history)?;
        for call in history.invocations() {
            decoder.add_transaction(history, call)?;
        }
        decoder.all.statements = decoder.statements.origins.iter().map(|origin| origin.position).collect();
        Ok((decoder.all, decoder.statements))
    }

    /// The predicate of a read. That of a read by key matches any version that exists.
    pub(super) fn predicate(&self, step: u32) -> &Predicate {
        &self.predicates[self.origins[step as usize].predicate as usize]
    }

    /// Whether a step stands for a row that a predicate read did not return.
    pub fn is_omission(&self, all: &Transactions<'_>, step: u32) -> bool {
        self.origins[step as usize].verb == Verb::Select && all.steps[step as usize].value.is_nil()
    }
}

impl<'h> Decoder<'h> {
    fn row(&mut self, history: &'h History, call: Index, mut key: &'h Value) -> u32 {
        if let Value::Str(text) = key
            && let Ok(number) = text.parse()
        {
            key = self.integers.get_or_insert_with(|| integer_keys(history)).get(&number).unwrap_or(&key);
        }
        let row = self.numbers.of(history.key_id(call), key, &mut self.all.keys);
        self.last_predicates.resize(self.all.keys.len(), 0);
        row
    }

    /// Sorts the versions, so that a predicate need not look at those outside its range.
    fn index(&mut self, history: &'h History) -> Result<(), Malformed> {
        for call in history.invocations().filter(|call| End::of(history, *call).0 != End::Aborted) {
            Statement::each(history, call, |Statement { verb, subject, value, .. }| {
                if verb < Verb::Delete {
                    let row = self.row(history, call, subject);
                    let (object, key) = self.all.keys[row as usize];
                    for (known, new) in self.non_integers.iter_mut().zip([key, value]) {
                        *known = known.or(Some(new).filter(|new| new.as_int().is_none() && !new.is_nil()));
                    }
                    self.by_key.push(((object, key.as_int().unwrap_or(0)), row, value));
                    self.by_value.push(((object, value.as_int().unwrap_or(0)), row, value));
                }
                Ok(())
            })?;
        }
        for index in [&mut self.by_key, &mut self.by_value] {
            index.sort_unstable_by_key(|entry| entry.0);
        }
        Ok(())
    }

    fn add_transaction(&mut self, history: &'h History, call: Index) -> Result<(), Malformed> {
        let ((end, index), asked) = (End::of(history, call), history.value(call));
        if let Some(answered) = history.value(index).as_items()
            && !answers(asked.as_items().unwrap_or_default(), answered)
        {
            return Err(Malformed {
                index,
                what: format!("expected the invocation's steps, {asked}, with their results"),
            });
        }
        let (transaction, mut position) = (self.all.all.len() as u32, 0);
        Statement::each(history, call, |Statement { verb, subject, from, value }| {
            let mut origin = Origin { verb, transaction, position, predicate: 0 };
            position += 1;
            match verb {
                Verb::Read | Verb::Select if end != End::Committed => {}
                Verb::Select => {
                    origin.predicate = self.add_select(history, call, Predicate::decode(subject)?, value)?
                }
                _ => {
                    let key = self.row(history, call, subject);
                    self.all.steps.extend((!from.is_nil()).then_some(Step {
                        key,
                        is_write: false,
                        value: from,
                    }));
                    self.all.steps.push(Step { key, is_write: verb != Verb::Read, value });
                }
            }
            self.statements.origins.resize(self.all.steps.len(), origin);
            Ok(())
        })?;
        self.all.push(history, call, end);
        Ok(())
    }

    /// Adds a read of each row that was returned, and a read of nil for each other row that matches at some time.
    /// The result is the number of the predicate.
    fn add_select(
        &mut self,
        history: &'h History,
        call: Index,
        predicate: Predicate,
        rows: &'h Value,
    ) -> Result<u32, String> {
        let [key, value] = self.non_integers;
        if let Some(other) = predicate.keys.and(key).or(predicate.values.or(predicate.modulo).and(value)) {
            return Err(format!("`{predicate}` compares integers, but a row has {other}; record integers"));
        }
        let number = self.statements.predicates.len() as u32;
        self.statements.predicates.push(predicate);
        each_row(rows, |key, value| {
            let key = self.row(history, call, key);
            self.last_predicates[key as usize] = number;
            self.all.steps.push(Step { key, is_write: false, value });
            Ok(())
        })?;
        let index = if predicate.keys.is_some() { &self.by_key } else { &self.by_value };
        let (low, high) = predicate.keys.or(predicate.values).unwrap_or((i64::MIN, i64::MAX));
        let object = history.key_id(call);
        let covered = &index[index.partition_point(|entry| entry.0 < (object, low))..];
        for &(_, key, value) in covered.iter().take_while(|entry| entry.0 <= (object, high)) {
            self.covered_left = self.covered_left.checked_sub(1).ok_or_else(|| {
                format!(
                    "the predicates cover more than {} writes in all; split the history, or use ranges",
                    COVERED_MAX.0
                )
            })?;
            let last = &mut self.last_predicates[key as usize];
            if *last != number && predicate.matches(self.all.keys[key as usize].1, value) {
                *last = number;
                self.all.steps.push(Step { key, is_write: false, value: NIL });
            }
        }
        Ok(number)
    }
}

fn integer_keys<'h>(history: &'h History) -> FxHashMap<i64, &'h Value> {
    let mut keys = FxHashMap::default();
    let mut add = |key: &'h Value, _: &'h Value| {
        keys.extend(key.as_int().zip(Some(key)));
        Ok(())
    };
    for call in history.invocations() {
        // The decoder reports what is malformed.
        let _ = Statement::each(history, call, |it| match it.verb {
            Verb::Select if !it.value.is_nil() => each_row(it.value, &mut add),
            _ => add(it.subject, NIL),
        });
    }
    keys
}
