//! The file in which the guards of a trial, each in its own process, tell each other and the controller what they see.

use super::Destination;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;

/// One line of the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// The application has started a server.
    Listens(Destination),
    /// It connects the socket with this cookie to one of the trial's ports.
    Opened(u64),
    /// It has reached a server outside the trial. Each guard says so once.
    Passed(Destination),
    /// It has used a system's usual port, and so reached the trial's server. Each guard says so once for each system.
    Redirected(Destination),
    /// It has spoken the system's protocol to a server outside the trial.
    Stopped(Destination),
    /// The kernel did not show where it wanted to connect, so that was refused.
    Hidden,
}

/// The file, for reading and appending.
#[derive(Debug)]
pub struct Events {
    writer: File,
    reader: BufReader<File>,
    /// The beginning of a line that is being written.
    line: Vec<u8>,
}

impl Events {
    /// Creates the file unless it exists.
    pub fn open(path: &Path) -> io::Result<Events> {
        let writer = File::options().append(true).create(true).open(path)?;
        Ok(Events { writer, reader: BufReader::new(File::open(path)?), line: Vec::new() })
    }

    pub(super) fn write(&self, event: &Event) {
        // One `write` keeps the line whole. The controller notices a full disk.
        let _ = serde_json::to_string(event).map(|json| (&self.writer).write_all((json + "\n").as_bytes()));
    }

    /// The events since the last call.
    pub fn read(&mut self) -> Vec<Event> {
        let mut events = Vec::new();
        while self.reader.read_until(b'\n', &mut self.line).is_ok() && self.line.ends_with(b"\n") {
            events.extend(serde_json::from_slice::<Event>(&self.line));
            self.line.clear();
        }
        events
    }
}
