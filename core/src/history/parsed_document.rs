//! A nested value as the fast readers parse it: a flat list of parts, which needs no allocation of its own.

use crate::value::Value;
use std::ops::Range;

/// A collection is followed by its items, and a map by each key with its value.
#[derive(Clone)]
pub(crate) enum ParsedPart {
    Nil,
    Bool(bool),
    Int(i64),
    /// A whole vector of two integers, such as an offset with its message. Most of a poll consists of these.
    Pair(i64, i64),
    /// The place of its name in the line.
    Keyword(Range<u32>),
    /// The place of its text in the line.
    Str(Range<u32>),
    /// The number of its items.
    Vector(u32),
    /// The number of its entries.
    Map(u32),
}

/// The parts of one value, and the line that they were parsed from.
#[derive(Clone, Copy)]
pub(crate) struct ParsedDocument<'a> {
    pub parts: &'a [ParsedPart],
    pub line: &'a str,
}

impl<'a> ParsedDocument<'a> {
    pub fn text(&self, place: &Range<u32>) -> &'a str {
        &self.line[place.start as usize..place.end as usize]
    }

    pub fn into_value(mut self) -> Value {
        self.take_value()
    }

    fn take_value(&mut self) -> Value {
        match self.parts.split_off_first().expect("a value is parsed whole") {
            ParsedPart::Nil => Value::Nil,
            ParsedPart::Bool(truth) => Value::Bool(*truth),
            ParsedPart::Int(number) => Value::Int(*number),
            ParsedPart::Pair(first, second) => Value::vector([*first, *second].map(Value::Int)),
            ParsedPart::Keyword(name) => Value::keyword(self.text(name)),
            ParsedPart::Str(text) => Value::str(self.text(text)),
            ParsedPart::Vector(length) => Value::vector((0..*length).map(|_| self.take_value())),
            ParsedPart::Map(length) => {
                Value::Map((0..*length).map(|_| (self.take_value(), self.take_value())).collect())
            }
        }
    }
}
