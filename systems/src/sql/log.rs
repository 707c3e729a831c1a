//! The statements that the clients send, recorded where they are sent.
//!
//! After a first line with the version, each line of the file is a JSON object with a `process`, a `time` in nanoseconds
//! on the history's clock, and either the `sql` that was sent or the `rows` that the last `SELECT` returned. A statement
//! is recorded before it is sent, because its answer may never come. It `continues` if it belongs to the same request
//! as the one before, and has a `node` if the client chooses its server.

use serde::Serialize;
use std::cell::RefCell;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::rc::Rc;
use std::time::Instant;

/// Recording ends at this size.
const BYTES_MAX: usize = 1 << 30;
/// Longer results are cut: each read of a set returns all of its elements.
const VALUE_CHARS_MAX: usize = 400;

/// The log of one connector. It records nothing until it is started.
#[derive(Default)]
pub(super) struct Log(RefCell<Option<Sink>>);

struct Sink {
    file: BufWriter<File>,
    began: Instant,
    bytes: usize,
}

impl Log {
    pub fn start(&self, file: File, began: Instant) -> io::Result<()> {
        let mut file = BufWriter::with_capacity(1 << 16, file);
        writeln!(file, r#"{{"version":1}}"#)?;
        self.0.replace(Some(Sink { file, began, bytes: 0 }));
        Ok(())
    }

    /// Writes what is buffered, and records nothing more.
    pub fn stop(&self) {
        self.0.take();
    }
}

/// Writes the statements of one process to a log.
#[derive(Clone, Default)]
pub(super) struct Recorder {
    pub log: Rc<Log>,
    pub process: u32,
    pub node: Option<String>,
    pub continues: bool,
}

#[derive(Serialize)]
struct Line<'l> {
    process: u32,
    time: u128,
    #[serde(skip_serializing_if = "Option::is_none")]
    sql: Option<&'l str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rows: Option<&'l [String]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<&'l str>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    continues: bool,
}

impl Recorder {
    pub fn sent(&self, sql: &str) {
        self.write(Some(sql), None);
    }

    /// Records the result of a `SELECT`.
    pub fn selected(&self, value: Option<&str>) {
        let cut = |value: &str| match value.char_indices().nth(VALUE_CHARS_MAX) {
            Some((end, _)) => format!("{}…", &value[..end]),
            None => value.to_owned(),
        };
        self.write(None, Some(value.map(cut).as_slice()));
    }

    pub fn write(&self, sql: Option<&str>, rows: Option<&[String]>) {
        let mut log = self.log.0.borrow_mut();
        let Some(sink) = &mut *log else { return };
        let line = Line {
            process: self.process,
            time: sink.began.elapsed().as_nanos(),
            sql,
            rows,
            node: self.node.as_deref(),
            continues: self.continues,
        };
        let mut line = serde_json::to_vec(&line).expect("a line is plain data");
        line.push(b'\n');
        sink.bytes += line.len();
        // The log only explains. A trial does not fail because it cannot be written.
        if sink.bytes > BYTES_MAX || sink.file.write_all(&line).is_err() {
            *log = None;
        }
    }
}
