//! Reads a log block by block: its text need not fit in memory, and it may still grow.
//!
//! [`Block::parse`] needs no other block, so that one thread can parse while another one builds the history. The result,
//! and every error, is that of [`super::read`] on the whole text.

use super::plain_event::PlainEvent;
use super::read::{Content, has_object_a_line};
use crate::format::json::Reader;
use crate::format::text::{ReadError, ended, line_end};
use crate::format::{Format, Recording, detect_text};
use crate::history::{Draft, History, HistoryBuilder};
use crate::time::Time;
use crate::value::Value;

/// Some lines of a log. A block can be used again, which saves its allocations.
#[derive(Default)]
pub struct Block {
    text: Vec<u8>,
    /// The end of each line, and its event; one without fields if it is not plain.
    lines: Vec<(usize, PlainEvent)>,
}

impl Block {
    /// Takes the complete lines from `text`, and parses them. The beginning of the next line stays in `text`.
    pub fn parse(&mut self, text: &mut Vec<u8>) {
        let complete = text.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        std::mem::swap(&mut self.text, text);
        text.clear();
        text.extend(self.text.drain(complete..));
        self.lines.clear();
        let (mut reader, mut start) = (Reader::new(&[]), 0);
        while start < complete {
            let end = line_end(&self.text, start);
            (reader.bytes, reader.at) = (&self.text[start..end], 0);
            self.lines.extend(std::iter::once_with(|| (end, PlainEvent::default())));
            let (_, event) = self.lines.last_mut().expect("it was just added");
            if event.parse(&mut reader).is_none() {
                *event = PlainEvent::default();
            }
            start = end + 1;
        }
    }
}

/// A log of which some blocks were read.
pub struct Stream {
    content: Content,
    lines: usize,
}

impl Default for Stream {
    fn default() -> Stream {
        Stream { content: Content::new(HistoryBuilder::new()), lines: 0 }
    }
}

impl Stream {
    /// Whether a file with this beginning can be read in blocks: it has UTF-8, line feeds and an event on each line.
    pub fn can_read(beginning: &[u8]) -> bool {
        let (first, rest) = beginning.split_at(line_end(beginning, 0));
        first.starts_with(b"{\"")
            && !first.contains(&b'\r')
            && !rest.trim_ascii().is_empty()
            && detect_text(beginning) == Format::Jsonl
            && has_object_a_line(beginning)
    }

    /// Adds the next block. After an error the stream lacks lines, and must not be used.
    pub fn add(&mut self, block: &mut Block) -> Result<(), ReadError> {
        let (text, mut start) = (std::str::from_utf8(&block.text), 0);
        for (end, event) in block.lines.drain(..) {
            self.lines += 1;
            if text.ok().and_then(|text| self.add_plain(event, &text[start..])).is_none() {
                let line = &block.text[start..end];
                let added = self.content.add_line(line);
                added.map_err(|error| ReadError {
                    line: self.lines,
                    ..ReadError::at(line, error.at, error.what)
                })?;
            }
            start = end + 1;
        }
        Ok(())
    }

    /// `None` if the event was not added.
    #[inline(always)]
    fn add_plain(&mut self, event: PlainEvent, line: &str) -> Option<()> {
        let position = self.content.builder.len() as u64;
        event.index.is_none_or(|index| u64::from(index) == self.content.next_index()).then_some(())?;
        let draft = Draft {
            time: Time(event.time.unwrap_or(position)),
            process: event.process?,
            kind: event.kind?,
            f: event.f.map(|name| &line[name.start.into()..name.end.into()])?,
            key: event.key,
            value: event.value.unwrap_or(Value::Nil),
            error: event.error,
            extra: Vec::new(),
        };
        self.content.builder.push_draft(draft).ok()
    }

    /// The history so far.
    pub fn history(&self) -> &History {
        self.content.builder.history()
    }

    /// Ends the log with what follows its last line feed.
    pub fn finish(mut self, rest: &[u8]) -> Result<Recording, ReadError> {
        let Err(error) = self.content.add_line(rest) else { return Ok(self.content.finish(None)) };
        // Messages take the number of a line from the text before it.
        let mut text = vec![b'\n'; self.lines];
        text.extend_from_slice(rest);
        Ok(self.content.finish(ended(&text, self.lines, Err(error.after(self.lines)))?))
    }
}
