//! Reads a history in EDN block by block, as [`crate::format::jsonl::Stream`] reads JSON lines.
//!
//! Most files have an event on each line. From the first line that is anything else, the text is kept and left to the
//! general reader. The result, and every error, is that of [`super::read`] on the whole text.

use super::Reader;
use super::history::{read_events, read_line, read_sequence};
use super::name::is_token;
use crate::format::Recording;
use crate::format::jsonl::Block;
use crate::format::plain_event::{Contents, PlainEvent};
use crate::format::plain_reader::{PlainReader, cut_at_line_end, short_place};
use crate::format::text::{ReadError, ended, line_end};
use crate::history::{HistoryBuilder, ParsedPart};
use crate::value::Value;
use std::ops::Range;

const RECORD: &[u8] = b"#jepsen.history.Op";

/// A history of which some blocks were read.
pub(crate) struct Stream {
    builder: HistoryBuilder,
    /// What precedes the first event: comments, and perhaps the bracket of a vector.
    head: Vec<u8>,
    is_vector: bool,
    lines: usize,
    /// The text for the general reader. The lines that were read are empty in it.
    rest: Option<Vec<u8>>,
}

impl Stream {
    /// Takes what precedes the first event from a beginning that [can be read](Stream::can_read).
    pub fn new(builder: HistoryBuilder, beginning: &mut Vec<u8>) -> Stream {
        let (length, is_vector) = head(beginning).unwrap_or_default();
        Stream { builder, head: beginning.drain(..length).collect(), is_vector, lines: 0, rest: None }
    }

    /// Whether a file with this beginning can be read in blocks.
    pub fn can_read(beginning: &[u8]) -> bool {
        head(beginning).is_some()
    }

    /// Takes the complete lines from `text` into a block, and parses them.
    pub fn parse(block: &mut Block, text: &mut Vec<u8>) {
        block.take_lines(text);
        let mut reader = Reader::new(&[]);
        Block::parse_lines(&block.text, &mut block.lines, |text, event| {
            reader.restart(text);
            plain_event(&mut reader, event, &mut block.contents)?;
            Some(reader.at)
        });
    }

    /// Adds the next block.
    pub fn add(&mut self, block: &mut Block) {
        let (text, mut start) = (std::str::from_utf8(&block.text), 0);
        for &(end, ref event) in block.lines.iter().take_while(|_| self.rest.is_none()) {
            let index = self.builder.len() as u64;
            let add =
                |text: &str| event.add_to(&mut self.builder, index, &text[start..], &mut block.contents);
            if text.ok().and_then(add).is_none()
                && read_line(&block.text[start..end], &mut self.builder).is_err()
            {
                break;
            }
            self.lines += 1;
            start = end + 1;
        }
        if start < block.text.len() {
            self.rest.get_or_insert_with(|| vec![b'\n'; self.lines]).extend_from_slice(&block.text[start..]);
        }
    }

    /// Ends the history with what follows its last line feed.
    pub fn finish(mut self, rest: &[u8]) -> Result<Recording, ReadError> {
        let lines = if rest.is_empty() && !self.is_vector { 0 } else { self.lines };
        let mut text = self.rest.unwrap_or_else(|| vec![b'\n'; lines]);
        text.extend_from_slice(rest);
        text.splice(..0, self.head);
        let (read, mut next) = (if self.is_vector { read_events } else { read_sequence }, 0);
        let read = read(&mut Reader::new(&text), &mut self.builder, &mut next);
        let torn = ended(&text, next, read)?;
        Ok(Recording { header: None, history: self.builder.seal(), torn, complaints: Vec::new() })
    }
}

/// Where the first event begins, and whether it is within a vector; `None` unless the text has UTF-8 and line feeds.
fn head(text: &[u8]) -> Option<(usize, bool)> {
    let mut reader = Reader::new(text);
    reader.skip(0).ok()?;
    let is_vector = reader.eat(b"[") || reader.eat(b"(");
    reader.skip(0).ok()?;
    let (first, end) = (reader.rest(), line_end(text, reader.at));
    let has_lines = end < text.len() && !text[..end].contains(&b'\r');
    (has_lines && (first.starts_with(b"{:") || first.starts_with(RECORD))).then_some((reader.at, is_vector))
}

/// Sets the fields of an event to those of the reader's line; `None` if that is no [`PlainEvent`].
fn plain_event(reader: &mut Reader<'_>, event: &mut PlainEvent, contents: &mut Contents) -> Option<()> {
    while reader.eat(b" ") {}
    reader.eat(RECORD);
    reader.eat(b"{").then_some(())?;
    // The fields are mostly in about this order, and then a round or two read them all.
    loop {
        let before = reader.at;
        field(reader, b":index ", &mut event.index, |reader| reader.natural()?.try_into().ok())?;
        field(reader, b":time ", &mut event.time, Reader::natural)?;
        field(reader, b":type :", &mut event.kind, Reader::kind)?;
        field(reader, b":process ", &mut event.process, Reader::process)?;
        field(reader, b":f ", &mut event.f, |reader| short_place(reader.plain_keyword()?))?;
        field(reader, b":key ", &mut event.key, |reader| reader.plain_value(contents))?;
        field(reader, b":value ", &mut event.value, |reader| reader.event_value(contents))?;
        field(reader, b":error ", &mut event.error, |reader| reader.plain_value(contents))?;
        if reader.eat(b"}") {
            _ = reader.eat(b",") || reader.eat(b" ");
            return reader.is_at_line_end().then_some(());
        }
        if reader.at == before {
            reader.extra_field(event, contents)?;
            end_field(reader)?;
        }
    }
}

/// Reads a field if it is the next one, with the separator after it.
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
    *field = Some(parse(reader)?);
    end_field(reader)
}

#[inline(always)]
fn end_field(reader: &mut Reader<'_>) -> Option<()> {
    reader.separator().or_else(|| (reader.peek() == Some(b'}')).then_some(()))
}

impl PlainReader for Reader<'_> {
    const NIL: &'static [u8] = b"nil";
    const STEPS: [&'static [u8]; 3] = [b"[:r", b"[:w", b"[:append"];
    const KAFKA_STEPS: [&'static [u8]; 2] = [b"[:send", b"[:poll"];
    const HAS_KEYWORDS: bool = true;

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
        (self.eat(b" ") || self.eat(b", ")).then_some(())
    }

    #[inline(always)]
    fn plain_keyword(&mut self) -> Option<Range<u32>> {
        self.eat(b":").then_some(())?;
        let start = self.at;
        self.at += self.rest().iter().position(|byte| !is_token(*byte)).filter(|length| *length > 0)?;
        Some(start.try_into().ok()?..self.at.try_into().ok()?)
    }

    fn field_name(&mut self) -> Option<Range<u32>> {
        let name = self.plain_keyword()?;
        self.separator()?;
        Some(name)
    }

    #[inline(always)]
    fn key_part(&mut self, parts: &mut Vec<ParsedPart>, depth: usize) -> Option<()> {
        self.parts(parts, depth)?;
        self.separator()
    }

    fn general_value(&mut self, depth: usize) -> Option<Value> {
        self.bytes = cut_at_line_end(self.bytes, self.at);
        self.skip(depth.max(1)).ok()?;
        self.value(depth).ok()
    }
}
