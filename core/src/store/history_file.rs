//! Reads a history from an open file, which may be large or still grow.
//!
//! Of JSON lines and EDN only a few blocks of text are in memory. One thread reads and parses them, another one builds
//! the history.

use crate::format::jsonl::{Block, Stream};
use crate::format::porcupine_json::{self, GoHabits};
use crate::format::{self, Format, ReadError, Recording, edn, encoding, wrapper};
use crate::history::{History, HistoryBuilder};
use crate::mapping::Mapping;
use std::io::{self, Read};
use std::sync::mpsc::{Receiver, Sender, channel};

/// The bytes of a block: with its events it fits the cache of a processor.
const BLOCK: usize = 256 << 10;
/// The blocks between the two threads. More would push each other out of the cache.
const BLOCKS: usize = 3;

/// Why there is no history.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// The source cannot be read.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// Its text is not a history.
    #[error(transparent)]
    Text(#[from] ReadError),
}

/// Reads a history in this format, or in the detected one.
pub fn read(
    source: &mut (dyn Read + Send),
    format: Option<Format>,
) -> Result<(Format, Recording), HistoryError> {
    read_into(HistoryBuilder::new(), source, format).map(|file| (file.format, file.recording))
}

/// The same with [packed](History::packed) transactions. That saves time and memory, unless something asks for the values
/// of most events.
pub fn read_packed(
    source: &mut (dyn Read + Send),
    format: Option<Format>,
) -> Result<(Format, Recording), HistoryError> {
    read_into(HistoryBuilder::packing(), source, format).map(|file| (file.format, file.recording))
}

/// A file from another harness.
pub struct ForeignFile {
    /// The format in which it was read.
    pub format: Format,
    /// Its contents.
    pub recording: Recording,
    /// Only for Porcupine's operations.
    pub habits: Option<GoHabits>,
}

/// As [`read_packed`], for a file that may have markers, and the names of a mapping for the fields of its events.
pub fn read_foreign(
    source: &mut (dyn Read + Send),
    format: Option<Format>,
    mapping: &Mapping,
) -> Result<ForeignFile, HistoryError> {
    let format = format.or(mapping.names_operations().then_some(Format::PorcupineJson));
    read_into(HistoryBuilder::packing().with_mapping(mapping.clone()), source, format)
}

/// The same for the log of a trial, which may have hours of operations.
pub fn read_trial(source: &mut (dyn Read + Send)) -> Result<Recording, HistoryError> {
    Ok(read_into(HistoryBuilder::for_trial(), source, Some(Format::Jsonl))?.recording)
}

fn read_into(
    builder: HistoryBuilder,
    source: &mut (dyn Read + Send),
    format: Option<Format>,
) -> Result<ForeignFile, HistoryError> {
    let of_events = |format, recording| ForeignFile { format, recording, habits: None };
    let mut text = Vec::new();
    let is_long = read_block(source, &mut text)?;
    let source = &mut encoding::Decoding::after(&mut text, source);
    // Blocks are parsed without the builder, and so without its mapping.
    let is_mapped = builder.mapping().is_some_and(Mapping::changes_events);
    let may_be_wrapped = builder.mapping().is_some() && wrapper::may_begin(&text);
    let is_streamed = is_long && !is_mapped && !may_be_wrapped;
    if is_streamed && format.is_none_or(|format| format == Format::Jsonl) && Stream::can_read(&text) {
        return Ok(of_events(
            Format::Jsonl,
            GrowingLog { stream: Stream::new(builder), text }.finish(source)?,
        ));
    }
    if is_streamed && format.is_none_or(|format| format == Format::Edn) && edn::Stream::can_read(&text) {
        let mut stream = edn::Stream::new(builder, &mut text);
        let rest = in_blocks(source, text, edn::Stream::parse, |block| {
            stream.add(block);
            Ok(())
        })?;
        return Ok(of_events(Format::Edn, stream.finish(&rest)?));
    }
    if is_long {
        source.read_to_end(&mut text)?;
    }
    // Decoding happens in place, so that the readers need not copy the text.
    let mut text = encoding::decode(text)?;
    let name = if may_be_wrapped { wrapper::remove(text.to_mut())? } else { None };
    let format = format.unwrap_or_else(|| format::detect(&text));
    let mut file = if format == Format::PorcupineJson {
        let (recording, habits) =
            porcupine_json::read_text(&text, &builder.mapping().cloned().unwrap_or_default())?;
        ForeignFile { format, recording, habits: Some(habits) }
    } else {
        of_events(format, format::read_into(builder, &text, format)?)
    };
    let note = |name| format!("the history is the array \"{name}\"; the rest of the file is not used");
    file.recording.complaints.extend(name.map(note));
    Ok(file)
}

/// The part of a log in JSON lines that was read. It must not be used after an error.
#[derive(Default)]
pub struct GrowingLog {
    stream: Stream,
    /// What was read and is not in `stream` yet.
    text: Vec<u8>,
}

impl GrowingLog {
    /// An empty log that is stored as by [`read_trial`].
    pub fn packed() -> GrowingLog {
        GrowingLog { stream: Stream::new(HistoryBuilder::for_trial()), text: Vec::new() }
    }

    /// Reads one more block, or as much as there is. Returns whether there may be more.
    pub fn read_on(&mut self, source: &mut dyn Read) -> Result<bool, HistoryError> {
        let (has_more, mut block) = (read_block(source, &mut self.text)?, Block::default());
        block.parse(&mut self.text);
        self.stream.add(&mut block)?;
        Ok(has_more)
    }

    /// The events that were read so far.
    pub fn history(&self) -> &History {
        self.stream.history()
    }

    /// Reads the rest.
    pub fn finish(self, source: &mut (dyn Read + Send)) -> Result<Recording, HistoryError> {
        let GrowingLog { mut stream, text } = self;
        let rest = in_blocks(source, text, Block::parse, |block| stream.add(block))?;
        Ok(stream.finish(&rest)?)
    }
}

/// Parses `text` and the rest of the source on another thread, and adds each block on this one. Returns what follows the
/// last line feed.
fn in_blocks(
    source: &mut (dyn Read + Send),
    text: Vec<u8>,
    parse: fn(&mut Block, &mut Vec<u8>),
    mut add: impl FnMut(&mut Block) -> Result<(), ReadError>,
) -> Result<Vec<u8>, HistoryError> {
    std::thread::scope(|scope| {
        let ((send_empty, empty), (send_parsed, parsed)) = (channel(), channel());
        (0..BLOCKS).for_each(|_| drop(send_empty.send(Block::default())));
        let parser = scope.spawn(move || parse_all(source, text, parse, &empty, &send_parsed));
        for mut block in parsed {
            add(&mut block)?;
            // The parser may have reached the end.
            let _ = send_empty.send(block);
        }
        Ok(parser.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?)
    })
}

/// Parses blocks until the source ends or a channel is closed. Returns what follows the last line feed.
fn parse_all(
    source: &mut dyn Read,
    mut text: Vec<u8>,
    parse: fn(&mut Block, &mut Vec<u8>),
    empty: &Receiver<Block>,
    parsed: &Sender<Block>,
) -> io::Result<Vec<u8>> {
    for mut block in empty {
        let has_more = read_block(source, &mut text)?;
        parse(&mut block, &mut text);
        if parsed.send(block).is_err() || !has_more {
            break;
        }
    }
    Ok(text)
}

/// Appends a block to `text`, and returns whether it is a full one. The text at least doubles, so that a long line takes
/// linear time.
fn read_block(source: &mut dyn Read, text: &mut Vec<u8>) -> io::Result<bool> {
    let wanted = BLOCK.max(text.len());
    text.reserve(wanted + 1);
    Ok(source.take(wanted as u64).read_to_end(text)? == wanted)
}
