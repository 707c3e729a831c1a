//! Parses a line of JSON that is a [`PlainEvent`].

use crate::format::json::{EDN, Reader};
use crate::format::plain_event::{Contents, PlainEvent};
use crate::format::plain_reader::{PlainReader, cut_at_line_end, short_place};
use crate::history::ParsedPart;
use crate::value::Value;
use std::ops::Range;

/// Sets the fields of an event to those of the reader's line; `None` if that is no plain event.
pub(super) fn parse(reader: &mut Reader<'_>, event: &mut PlainEvent, contents: &mut Contents) -> Option<()> {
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
        field(reader, b"\"f\":", &mut event.f, |reader| short_place(reader.plain_string()?))?;
        field(reader, b"\"key\":", &mut event.key, |reader| reader.plain_value(contents))?;
        field(reader, b"\"value\":", &mut event.value, |reader| reader.event_value(contents))?;
        field(reader, b"\"error\":", &mut event.error, |reader| reader.plain_value(contents))?;
        if reader.at == before {
            reader.extra_field(event, contents)?;
            end_field(reader)?;
        }
        if reader.bytes[reader.at - 1] == b'}' {
            return Some(());
        }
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
    end_field(reader)
}

#[inline(always)]
fn end_field(reader: &mut Reader<'_>) -> Option<()> {
    reader.separator().or_else(|| (reader.eat(b"}") && reader.is_at_line_end()).then_some(()))
}

impl PlainReader for Reader<'_> {
    const NIL: &'static [u8] = b"null";
    const STEPS: [&'static [u8]; 3] = [b"[\"r\"", b"[\"w\"", b"[\"append\""];
    const KAFKA_STEPS: [&'static [u8]; 2] = [b"[\"send\"", b"[\"poll\""];
    const HAS_KEYWORDS: bool = false;

    fn line(&self) -> &[u8] {
        self.bytes
    }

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

    fn plain_keyword(&mut self) -> Option<Range<u32>> {
        None
    }

    #[inline(always)]
    fn field_name(&mut self) -> Option<Range<u32>> {
        let name = self.plain_string()?;
        self.eat(b":").then(|| _ = self.eat(b" "))?;
        Some(name)
    }

    #[inline(always)]
    fn key_part(&mut self, parts: &mut Vec<ParsedPart>, _depth: usize) -> Option<()> {
        let name = self.field_name()?;
        // Such an object stands for another value.
        if &self.bytes[name.start as usize..name.end as usize] == EDN.as_bytes() {
            return None;
        }
        parts.push(ParsedPart::Str(name));
        Some(())
    }

    fn general_value(&mut self, depth: usize) -> Option<Value> {
        self.bytes = cut_at_line_end(self.bytes, self.at);
        self.value(depth).ok()
    }
}
