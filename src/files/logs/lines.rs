//! Reads a log file line by line in bounded memory, and decompresses it if necessary.

use flate2::bufread::MultiGzDecoder;
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};
use std::borrow::Cow;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

/// A longer line is read in several pieces.
pub(crate) const PIECE_MAX: usize = 1 << 20;

/// The lines of one file.
pub(crate) struct Lines {
    source: Box<dyn BufRead>,
    buffer: Vec<u8>,
    offset: u64,
}

/// A line or a part of one, without the line ending. Invalid UTF-8 is replaced by U+FFFD, so that `.`
/// matches it.
pub(crate) struct Piece<'l> {
    pub text: Cow<'l, str>,
    pub ends_line: bool,
    /// The number of bytes up to its end.
    pub end: u64,
}

/// The text of a log file.
pub(crate) fn decompressed(path: &Path) -> io::Result<Box<dyn BufRead>> {
    // Opening a FIFO would block.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut file = BufReader::new(File::open(path)?);
    // Searching compressed bytes would find nothing, and pass.
    let unsupported = |format| Err(io::Error::other(format!("{format} compression is not supported")));
    Ok(match file.fill_buf()? {
        [0x1f, 0x8b, ..] => Box::new(BufReader::new(MultiGzDecoder::new(file))),
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
            Box::new(BufReader::new(Zstd { file, decoder: FrameDecoder::new() }))
        }
        [0xfd, b'7', b'z', b'X', b'Z', ..] => return unsupported("xz"),
        [b'B', b'Z', b'h', b'1'..=b'9', ..] => return unsupported("bzip2"),
        [b'P', b'K', 3, 4, ..] => return unsupported("zip"),
        [0x04, 0x22, 0x4d, 0x18, ..] => return unsupported("lz4"),
        _ => Box::new(file),
    })
}

/// Whether [`decompressed`] unpacks this file.
pub(crate) fn is_compressed(path: &Path) -> bool {
    let mut magic = [0; 4];
    let read = File::open(path).and_then(|mut file| file.read_exact(&mut magic));
    read.is_ok()
        && matches!(magic, [0x1f, 0x8b, ..] | [0x28, 0xb5, 0x2f, 0xfd] | [0x50..=0x5f, 0x2a, 0x4d, 0x18])
}

impl Lines {
    pub fn open(path: &Path) -> io::Result<Lines> {
        Ok(Lines { source: decompressed(path)?, buffer: Vec::new(), offset: 0 })
    }

    /// The next piece; `None` at the end of the file.
    pub fn next_piece(&mut self) -> io::Result<Option<Piece<'_>>> {
        let Lines { source, buffer, offset } = self;
        buffer.clear();
        if source.take(PIECE_MAX as u64).read_until(b'\n', buffer)? == 0 {
            return Ok(None);
        }
        // Neither a character nor a CRLF is split between two pieces.
        while !buffer.ends_with(b"\n")
            && buffer.len() < PIECE_MAX + 3
            && let Some(&byte @ (0x80..=0xbf | b'\n')) = source.fill_buf()?.first()
        {
            buffer.push(byte);
            source.consume(1);
        }
        let line = buffer.strip_suffix(b"\n").map(|line| line.strip_suffix(b"\r").unwrap_or(line));
        let ends_line = line.is_some() || source.fill_buf()?.is_empty();
        *offset += buffer.len() as u64;
        let bytes = line.unwrap_or(buffer);
        // The strict check is several times as fast on ASCII.
        let text = str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed);
        Ok(Some(Piece { text, ends_line, end: *offset }))
    }
}

/// All frames of a zstd file. The library's own reader stops after the first.
struct Zstd {
    file: BufReader<File>,
    decoder: FrameDecoder,
}

impl Read for Zstd {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let Zstd { file, decoder } = self;
        while decoder.can_collect() == 0 {
            if !decoder.is_finished() {
                decoder
                    .decode_blocks(&mut *file, BlockDecodingStrategy::UptoBlocks(1))
                    .map_err(io::Error::other)?;
            } else if file.fill_buf()?.is_empty() {
                return Ok(0);
            } else {
                decoder.init(&mut *file).map_err(io::Error::other)?;
            }
        }
        decoder.read(into)
    }
}
