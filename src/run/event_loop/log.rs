//! The history file of a running trial.
//!
//! The lines of one turn of the event loop are written by one `write(2)` before the world acts on them. A `kill -9` of the
//! controller can therefore lose completions, but no invocation that had an effect. There is no fsync, since the file only
//! has to survive the controller, not the machine.

use elenchus_core::event::{Index, Kind};
use elenchus_core::fault_log::Entry;
use elenchus_core::format::jsonl::{self, Header};
use elenchus_core::history::ANSWERED_BY;
use elenchus_core::history::EventRef;
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::process::NodeId;
use elenchus_core::process::Process;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Vocabulary};
use elenchus_secrets::{self as secrets, HistoryFilter};
use std::borrow::Cow;
use std::cell::RefCell;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// How often the log checks that its file still exists.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// The longest error that is stored whole, in bytes. A server may answer every request with megabytes.
const ERROR_BYTES_MAX: usize = 16 << 10;

/// The text of an error as the history has it.
pub(in crate::run) fn stored_error(Cause(text): &Cause) -> Cow<'_, str> {
    if text.len() <= ERROR_BYTES_MAX {
        return Cow::Borrowed(text);
    }
    let end = (0..=ERROR_BYTES_MAX).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0);
    format!("{}… ({} more bytes)", &text[..end], text.len() - end).into()
}

/// What a client has said about an operation, besides its outcome.
pub(super) struct Details {
    pub answered_by: Option<NodeId>,
    /// It replaces the value of an indeterminate operation.
    pub partial_result: Option<Value>,
}

/// An append-only `history.jsonl`, or the same in memory.
pub struct Log {
    file: Box<dyn Write>,
    named: Option<Named>,
    buffer: Vec<u8>,
    index: Index,
    /// The bytes that may stay unwritten after a turn of the event loop.
    unwritten_max: usize,
    filter: Option<HistoryFilter>,
}

impl Log {
    /// Creates the file, which must not exist, and writes its header.
    pub fn create(path: &Path, header: &Header) -> io::Result<Log> {
        let file = File::options().append(true).create_new(true).open(path)?;
        let named = Named { file: file.try_clone()?, path: path.into(), next_look: Time::ZERO };
        let mut log = Log { named: Some(named), ..Log::onto(file) };
        jsonl::write_header(&mut log.buffer, header);
        log.flush()?;
        Ok(log)
    }

    /// A log in memory, with its header.
    pub fn kept(pages: &Pages, header: &Header) -> Log {
        let mut log = Log::onto(pages.clone());
        jsonl::write_header(&mut log.buffer, header);
        log
    }

    /// A log that is appended to a file.
    pub(super) fn onto(file: impl Write + 'static) -> Log {
        Log {
            file: Box::new(file),
            named: None,
            buffer: Vec::with_capacity(1 << 16),
            index: 0,
            unwritten_max: 0,
            filter: None,
        }
    }

    /// The same log, written in large blocks. A simulated cluster ends with the controller, so that any beginning of its
    /// history is complete.
    #[must_use]
    pub fn in_blocks(self) -> Log {
        Log { unwritten_max: 1 << 16, ..self }
    }

    /// The same log, without the known secrets. A simulation has none, and must not depend on the environment.
    #[must_use]
    pub(in crate::run) fn without_secrets(self) -> Log {
        Log { filter: HistoryFilter::new(secrets::known()), ..self }
    }

    /// The number of events so far.
    pub(super) fn events(&self) -> u64 {
        self.index.into()
    }

    /// A client starts an operation.
    pub(super) fn invocation(&mut self, time: Time, process: Process, call: &Call) {
        self.line(self.event(time, process, Kind::Invoke, call));
    }

    /// A client's operation ended.
    pub(super) fn completion<V: Vocabulary + ?Sized>(
        &mut self,
        time: Time,
        process: Process,
        vocabulary: &V,
        op: &V::Op,
        outcome: &Outcome<V::Ret>,
        Details { answered_by, partial_result }: Details,
    ) {
        let mut call = vocabulary.encode_op(op);
        let (kind, error) = match outcome {
            Outcome::Ok(ret) => {
                let value = &vocabulary.encode_ret(op, ret);
                let node = answered_by.map(|node| (Arc::from(ANSWERED_BY), Value::str(node.as_str())));
                return self.line(EventRef {
                    value,
                    extra: node.as_slice(),
                    ..self.event(time, process, Kind::Ok, &call)
                });
            }
            Outcome::Fail(Failure::NotDone(cause)) => (Kind::Fail, Value::str(&stored_error(cause))),
            Outcome::Fail(Failure::Refused(saw)) => {
                let saw = saw.as_ref().map(|ret| vocabulary.encode_ret(op, ret));
                (Kind::Fail, Value::vector([Value::str("refused")].into_iter().chain(saw)))
            }
            Outcome::Info(cause) => {
                call.value = partial_result.unwrap_or(call.value);
                (Kind::Info, Value::str(&stored_error(cause)))
            }
        };
        self.line(EventRef { error: Some(&error), ..self.event(time, process, kind, &call) });
    }

    /// An event of the nemesis, or an observation.
    pub(super) fn entry(&mut self, time: Time, entry: &Entry) {
        let call = Call { f: "", key: None, value: Value::Nil };
        let event = self.event(time, Process::NEMESIS, Kind::Info, &call);
        self.line(EventRef { f: entry.f, value: &entry.value, error: entry.error.as_ref(), ..event });
    }

    fn event<'c>(&self, time: Time, process: Process, kind: Kind, call: &'c Call) -> EventRef<'c> {
        let Call { f, key, value } = call;
        EventRef {
            index: self.index,
            time,
            process,
            kind,
            f,
            key: key.as_ref(),
            value,
            error: None,
            extra: &[],
        }
    }

    fn line(&mut self, line: EventRef<'_>) {
        jsonl::write_event(&mut self.buffer, &line);
        self.index += 1;
    }

    /// Fails if the file was deleted. Writing would still succeed, but nothing could be read later.
    pub(super) fn look(&mut self, now: Time) -> io::Result<()> {
        match &mut self.named {
            Some(named) if now >= named.next_look && self.buffer.is_empty() => {
                named.next_look = now + LOOK_EVERY;
                named.look()
            }
            _ => Ok(()),
        }
    }

    /// Writes the lines of a turn of the event loop.
    pub(super) fn end_turn(&mut self) -> io::Result<()> {
        if self.buffer.len() > self.unwritten_max { self.flush() } else { Ok(()) }
    }

    /// Writes all lines to the file.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        if !self.buffer.is_empty() {
            if let Some(filter) = &mut self.filter {
                filter.apply(&mut self.buffer);
            }
            self.file.write_all(&self.buffer)?;
            self.buffer.clear();
        }
        Ok(())
    }
}

/// A file that must not be deleted while the trial runs.
struct Named {
    file: File,
    path: PathBuf,
    next_look: Time,
}

impl Named {
    fn look(&self) -> io::Result<()> {
        if self.file.metadata()?.nlink() > 0 {
            return Ok(());
        }
        let removed = format!("{} was removed while the trial was running", self.path.display());
        Err(io::Error::new(io::ErrorKind::NotFound, removed))
    }
}

/// A history in memory, to be read after the trial.
#[derive(Clone, Debug, Default)]
pub struct Pages(Rc<RefCell<Vec<u8>>>);

impl Pages {
    /// Takes the history out.
    pub fn take(&self) -> Vec<u8> {
        self.0.take()
    }
}

impl Write for Pages {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.borrow_mut().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
