//! Writes the output of a process to its log, without the middle if there is too much of it.

use super::spawn::open_for_append;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, PipeReader, PipeWriter, Read, Write, pipe};
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;

/// How much of its beginning, and of its end, each process gets into the log, however large that is already.
const END_BYTES: usize = 512 << 10;
/// The capacity of the pipe, and so the most that a process can leave behind when it exits.
const PIPE_BYTES: usize = 1 << 20;

pub(super) struct BoundedOutput {
    /// `None` once all writers have closed it.
    pipe: Option<PipeReader>,
    buffer: Vec<u8>,
    log: Log<File>,
}

impl BoundedOutput {
    /// Also returns the end to which the process writes. The log grows freely until it has `bytes_max`.
    pub fn new(path: &Path, bytes_max: u64) -> io::Result<(BoundedOutput, PipeWriter)> {
        let file = open_for_append(path)?;
        let room = bytes_max.saturating_sub(file.metadata()?.len()).max(END_BYTES as u64);
        let (reader, writer) = pipe()?;
        fcntl(&reader, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        // A smaller pipe is only slower.
        let _ = fcntl(&reader, FcntlArg::F_SETPIPE_SZ(PIPE_BYTES as i32));
        let log = Log { file, room: room as usize, tail: VecDeque::new(), left_out: 0 };
        Ok((BoundedOutput { pipe: Some(reader), buffer: vec![0; PIPE_BYTES], log }, writer))
    }

    /// It is readable when there is something to [`copy`](Self::copy).
    pub fn pipe(&self) -> Option<BorrowedFd<'_>> {
        self.pipe.as_ref().map(AsFd::as_fd)
    }

    /// Takes what is in the pipe, without waiting for more.
    pub fn copy(&mut self) {
        let Some(pipe) = &mut self.pipe else { return };
        match pipe.read(&mut self.buffer) {
            Ok(0) => self.pipe = None,
            // The controller notices a full disk.
            Ok(length) => drop(self.log.add(&self.buffer[..length])),
            Err(_) => {}
        }
    }

    /// Completes the log, because a process has ended.
    pub fn flush(&mut self) {
        self.copy();
        let _ = self.log.write_tail();
    }
}

struct Log<W> {
    file: W,
    /// How many more bytes are written at once.
    room: usize,
    /// The last of the bytes beyond those.
    tail: VecDeque<u8>,
    left_out: u64,
}

impl<W: Write> Log<W> {
    fn add(&mut self, bytes: &[u8]) -> io::Result<()> {
        // A cut within a line could leave a piece of a secret, which is not recognised.
        let fitting = match bytes.get(self.room..) {
            Some(beyond) if self.room > 0 => {
                self.room + memchr::memchr(b'\n', beyond).map_or(0, |end| end + 1)
            }
            _ => self.room.min(bytes.len()),
        };
        let (head, rest) = bytes.split_at(fitting);
        self.room = self.room.saturating_sub(fitting);
        self.tail.extend(rest);
        let excess = self.tail.len().saturating_sub(END_BYTES);
        self.tail.drain(..excess);
        self.left_out += excess as u64;
        self.file.write_all(head)
    }

    fn write_tail(&mut self) -> io::Result<()> {
        let tail = Vec::from(std::mem::take(&mut self.tail));
        let left_out = std::mem::take(&mut self.left_out);
        if left_out == 0 {
            return self.file.write_all(&tail);
        }
        let start = memchr::memchr(b'\n', &tail).map_or(0, |end| end + 1);
        writeln!(self.file, "\n--- {} bytes of output were left out ---", left_out + start as u64)?;
        self.file.write_all(&tail[start..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn logged(room: usize, text: &str) -> String {
        let mut log = Log { file: Vec::new(), room, tail: VecDeque::new(), left_out: 0 };
        text.as_bytes().chunks(4096).for_each(|chunk| log.add(chunk).unwrap());
        log.write_tail().unwrap();
        String::from_utf8(log.file).unwrap()
    }

    #[test]
    fn only_whole_lines_of_the_middle_are_left_out_and_counted() {
        let text = String::from_iter((0..200_000).map(|number| format!("line {number}\n")));
        assert_eq!(logged(text.len() - END_BYTES, &text), text);

        let log = logged(100, &text);
        let (head, rest) = log.split_once("\n--- ").unwrap();
        let (count, tail) = rest.split_once(" bytes of output were left out ---\n").unwrap();
        assert!(text.starts_with(head) && head.ends_with('\n'));
        assert!(text.ends_with(tail) && tail.starts_with("line "));
        assert_eq!(head.len() + count.parse::<usize>().unwrap() + tail.len(), text.len());
    }
}
