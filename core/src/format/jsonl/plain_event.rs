//! Parses a line of JSON that is a [`PlainEvent`].

use crate::format::json::Reader;
use crate::format::plain_event::{PlainEvent, PlainReader};
use crate::history::ParsedStep;
use crate::value::Value;
use std::ops::Range;

/// Sets the fields of an event to those of the reader's line; `None` if that is no plain event.
pub(super) fn parse(
    reader: &mut Reader<'_>,
    event: &mut PlainEvent,
    steps: &mut Vec<ParsedStep>,
) -> Option<()> {
    reader.eat(b"{").then_some(())?;
    // The fields are mostly in this order, and then one round reads them all.
    loop {
        let before = reader.at;
        field(reader, b"\"index\":", &mut event.index, |reader| reader.natural()?.try_into().ok())?;
        field(reader, b"\"time\":", &mut event.time, Reader::natural)?;
        field(reader, b"\"process\":", &mut event.process, Reader::process)?;
        field(reader, b"\"type\":", &mut event.kind, |reader| {
            reader.eat(b"\"").then_some(())?;
            reader.kind().filter(|_| reader.eat(b"\""))
        })?;
        field(reader, b"\"f\":", &mut event.f, name)?;
        field(reader, b"\"key\":", &mut event.key, |reader| reader.plain_value(0))?;
        field(reader, b"\"value\":", &mut event.value, |reader| reader.event_value(steps, &mut event.steps))?;
        field(reader, b"\"error\":", &mut event.error, |reader| reader.plain_value(0))?;
        if reader.bytes[reader.at - 1] == b'}' {
            return Some(());
        }
        (reader.at > before).then_some(())?;
    }
}

/// Reads a field if it is the next one, with the comma or the end of the line after it.
#[inline(always)]
fn field<'a, T>(
    reader: &mut Reader<'a>,
    name: &[u8],
    field: &mut Option<T>,
    parse: impl FnOnce(&mut Reader<'a>) -> Option<T>,
) -> Option<()> {
    if field.is_some() || !reader.eat(name) {
        return Some(());
    }
    reader.eat(b" ");
    *field = Some(parse(reader)?);
    reader.separator().or_else(|| (reader.eat(b"}") && reader.at == reader.bytes.len()).then_some(()))
}

fn name(reader: &mut Reader<'_>) -> Option<Range<u16>> {
    reader.eat(b"\"").then_some(())?;
    let start = reader.at;
    reader.at += plain_length(reader.rest())?;
    let end = reader.at;
    reader.eat(b"\"").then_some(start.try_into().ok()?..end.try_into().ok()?)
}

/// The position of the first quote, escape or control character.
#[inline(always)]
fn plain_length(text: &[u8]) -> Option<usize> {
    let ends = |byte: u8| (byte == b'"') | (byte == b'\\') | (byte < b' ');
    // Names come in random order, so the end of a loop over their bytes is mostly mispredicted.
    match text.first_chunk().map(|first| u128::from_le_bytes(first.map(|byte| u8::from(ends(byte))))) {
        Some(marks @ 1..) => Some(marks.trailing_zeros() as usize / 8),
        _ => text.iter().position(|byte| ends(*byte)),
    }
}

impl PlainReader for Reader<'_> {
    const NIL: &'static [u8] = b"null";
    const STEPS: [&'static [u8]; 3] = [b"[\"r\"", b"[\"w\"", b"[\"append\""];
    const HAS_KEYWORDS: bool = false;

    #[inline(always)]
    fn rest(&self) -> &[u8] {
        &self.bytes[self.at..]
    }

    #[inline(always)]
    fn position(&mut self) -> &mut usize {
        &mut self.at
    }

    #[inline(always)]
    fn separator(&mut self) -> Option<()> {
        self.eat(b",").then(|| _ = self.eat(b" "))
    }

    fn general_value(&mut self, depth: usize) -> Option<Value> {
        self.value(depth).ok()
    }
}
