//! Reads a log block by block: its text need not fit in memory, and it may still grow.
//!
//! [`Block::parse`] needs no other block, so that one thread can parse while another one builds the history. The result,
//! and every error, is that of [`super::read`] on the whole text.

use super::plain_event;
use super::read::{Content, has_object_a_line};
use crate::format::json::Reader;
use crate::format::plain_event::{Contents, PlainEvent};
use crate::format::text::{ReadError, ended, line_end};
use crate::format::{Format, Recording, detect_text};
use crate::history::{History, HistoryBuilder};

/// Some lines of a log. A block can be used again, which saves its allocations.
#[derive(Default)]
pub struct Block {
    pub(in crate::format) text: Vec<u8>,
    /// The end of each line, and its event; one without fields if it is not plain.
    pub(in crate::format) lines: Vec<(usize, PlainEvent)>,
    pub(in crate::format) contents: Contents,
}

impl Block {
    /// Takes the complete lines from `text`, and parses them. The beginning of the next line stays in `text`.
    pub fn parse(&mut self, text: &mut Vec<u8>) {
        self.take_lines(text);
        let mut reader = Reader::new(&[]);
        Block::parse_lines(&self.text, &mut self.lines, |text, event| {
            (reader.bytes, reader.at) = (text, 0);
            plain_event::parse(&mut reader, event, &mut self.contents)?;
            Some(reader.at)
        });
    }

    pub(in crate::format) fn take_lines(&mut self, text: &mut Vec<u8>) {
        let complete = text.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        std::mem::swap(&mut self.text, text);
        text.clear();
        self.contents.clear();
        text.extend(self.text.drain(complete..));
    }

    /// Sets `lines` to those of a text. `parse` fills in the event of the first line of what it gets, and returns the length
    /// of that line; `None` if it is not plain.
    #[inline(always)]
    pub(in crate::format) fn parse_lines<'t>(
        text: &'t [u8],
        lines: &mut Vec<(usize, PlainEvent)>,
        mut parse: impl FnMut(&'t [u8], &mut PlainEvent) -> Option<usize>,
    ) {
        lines.clear();
        let mut start = 0;
        while start < text.len() {
            lines.extend(std::iter::once_with(Default::default));
            let (end, event) = lines.last_mut().expect("it was just added");
            *end = match parse(&text[start..], event) {
                Some(length) => start + length,
                None => {
                    *event = PlainEvent::default();
                    line_end(text, start)
                }
            };
            start = *end + 1;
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
        Stream::new(HistoryBuilder::new())
    }
}

impl Stream {
    pub(crate) fn new(builder: HistoryBuilder) -> Stream {
        Stream { content: Content::new(builder), lines: 0 }
    }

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
        self.content.builder.expect_more();
        let (text, mut start) = (std::str::from_utf8(&block.text), 0);
        for &(end, ref event) in &block.lines {
            self.lines += 1;
            let index = self.content.next_index();
            let builder = &mut self.content.builder;
            let added = match text {
                Ok(text) => event.add_to(builder, index, &text[start..], &mut block.contents),
                Err(_) => None,
            };
            if added.is_none() {
                let line = &block.text[start..end];
                let added = self.content.add_line(line);
                added.map_err(|error| ReadError {
                    line: self.lines,
                    ..ReadError::at(line, error.at, error.what)
                })?;
            }
            start = end + 1;
        }
        block.lines.clear();
        Ok(())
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
