//! Follows the file to which the plugins in one process of an application, and in its children, write their events.
//!
//! A plugin announces a request before it sends it. So once the proxy has the request, the file says where it came from.

use super::call_log::locked;
use elenchus_core::origin::Origin;
use elenchus_core::test_report::{TestEvent, TestOutcome, TestPhase};
use std::collections::{BTreeMap, HashMap};
use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// A longer line is no event.
const LINE_BYTES_MAX: u64 = 4 << 20;
/// The most results that are kept until they are taken.
const RESULTS_MAX: usize = 1_000_000;
/// The disk space of what has been read is released in such steps.
const RELEASED_BYTES: u64 = 16 << 20;

/// By default there is no file, and no call has an origin.
#[derive(Clone, Default)]
pub struct TestEvents {
    reader: Option<Arc<Mutex<Reader>>>,
    /// For a worker, those of the command.
    of_command: Option<Arc<TestEvents>>,
}

struct Reader {
    file: BufReader<File>,
    /// The beginning of a line that is still being written.
    line: Vec<u8>,
    bytes_read: u64,
    /// The last `send` for each port.
    sends: HashMap<u16, Arc<Origin>>,
    /// The last one without a port, until a connection claims it. It must not stick to the calls of other programs.
    unclaimed: Option<Arc<Origin>>,
    claimed: HashMap<u16, Arc<Origin>>,
    /// The phase and the beginning of each test that has not ended, by its process and name.
    running: BTreeMap<(u32, String), (TestPhase, Instant)>,
    /// Those of the tests that have passed.
    durations: HashMap<String, Duration>,
    results: Vec<TestEvent>,
    /// The last name of a test, and the same without secrets.
    last_name: (String, String),
}

impl TestEvents {
    /// Creates the file.
    pub fn create(path: &Path) -> io::Result<TestEvents> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(true).open(path)?;
        let reader = Reader {
            file: BufReader::new(file),
            line: Vec::new(),
            bytes_read: 0,
            sends: HashMap::new(),
            unclaimed: None,
            claimed: HashMap::new(),
            running: BTreeMap::new(),
            durations: HashMap::new(),
            results: Vec::new(),
            last_name: Default::default(),
        };
        Ok(TestEvents { reader: Some(Arc::new(Mutex::new(reader))), of_command: None })
    }

    /// Makes them a worker's, whose calls belong to the test that the command is running.
    pub fn beside(self, command: &TestEvents) -> TestEvents {
        TestEvents { of_command: Some(Arc::new(command.clone())), ..self }
    }

    /// Reads the new events. They have no time of their own, so tests are timed as precisely as this is called often.
    pub fn catch_up(&self) {
        self.with(|_| ());
    }

    pub(super) fn is_of_worker(&self) -> bool {
        self.of_command.is_some()
    }

    /// The test that has caused a call from this origin.
    pub(super) fn cause_of(&self, origin: &Origin) -> Option<String> {
        match &self.of_command {
            Some(command) => command.current_test().test.clone(),
            None => origin.body().map(Into::into),
        }
    }

    /// How long a test of the command took; `None` unless it has passed.
    pub(super) fn duration_of(&self, test: &str) -> Option<Duration> {
        self.of_command.as_deref().unwrap_or(self).with(|reader| reader.durations.get(test).copied())
    }

    /// The events about runners and results since the last time. All processes that wrote them must have ended.
    pub fn take_results(&self) -> Vec<TestEvent> {
        self.with(|reader| {
            reader.sends.clear();
            reader.unclaimed = None;
            reader.claimed.clear();
            reader.running.clear();
            std::mem::take(&mut reader.results)
        })
    }

    /// Where the request has come from that the proxy has just read from this port.
    pub(super) fn origin_of_request(&self, port: u16) -> Arc<Origin> {
        self.with(|reader| {
            if let Some(own) = reader.sends.get(&port) {
                return own.clone();
            }
            reader.claimed.extend(reader.unclaimed.take().map(|origin| (port, origin)));
            reader.claimed.get(&port).cloned().unwrap_or_else(|| reader.only_test())
        })
    }

    /// The test that is running, unless there are several.
    pub(super) fn current_test(&self) -> Arc<Origin> {
        self.with(|reader| reader.only_test())
    }

    fn with<T: Default>(&self, look: impl FnOnce(&mut Reader) -> T) -> T {
        let Some(reader) = &self.reader else { return T::default() };
        let mut reader = locked(reader);
        reader.catch_up();
        look(&mut reader)
    }
}

impl Reader {
    fn catch_up(&mut self) {
        let steps_before = self.bytes_read / RELEASED_BYTES;
        while let Ok(length @ 1..) = (&mut self.file).take(LINE_BYTES_MAX).read_until(b'\n', &mut self.line) {
            self.bytes_read += length as u64;
            if self.line.ends_with(b"\n") || self.line.len() as u64 >= LINE_BYTES_MAX {
                if let Ok(event) = serde_json::from_slice(&self.line) {
                    self.apply(event);
                }
                self.line.clear();
            }
        }
        if self.bytes_read / RELEASED_BYTES > steps_before {
            self.release();
        }
    }

    fn apply(&mut self, mut event: TestEvent) {
        if let TestEvent::Phase { test, .. }
        | TestEvent::End { test, .. }
        | TestEvent::Send { origin: Origin { test: Some(test), .. }, .. } = &mut event
        {
            self.hide_secrets(test);
        }
        match event {
            TestEvent::Send { port: Some(port), origin } => _ = self.sends.insert(port, origin.into()),
            TestEvent::Send { port: None, origin } => self.unclaimed = Some(origin.into()),
            TestEvent::Phase { pid, test, phase } => {
                self.running.entry((pid, test)).or_insert((phase, Instant::now())).0 = phase;
            }
            result => {
                if let TestEvent::End { pid, test, outcome, .. } = &result
                    && let Some((_, began)) = self.running.remove(&(*pid, test.clone()))
                    && *outcome == TestOutcome::Passed
                    && self.durations.len() < RESULTS_MAX
                {
                    self.durations.insert(test.clone(), began.elapsed());
                }
                if self.results.len() < RESULTS_MAX {
                    self.results.push(result);
                }
            }
        }
    }

    /// The name of a test may have its parameters, such as a URL with a password.
    fn hide_secrets(&mut self, test: &mut String) {
        if self.last_name.0 != *test {
            self.last_name = (test.clone(), elenchus_secrets::hide_recognised(&elenchus_secrets::hide(test)));
        }
        test.clone_from(&self.last_name.1);
    }

    fn only_test(&self) -> Arc<Origin> {
        let only = self.running.first_key_value().filter(|_| self.running.len() == 1);
        let origin = only.map(|((_, test), (phase, _))| Origin {
            test: Some(test.clone()),
            phase: Some(*phase),
            ..Origin::default()
        });
        origin.unwrap_or_default().into()
    }

    /// Where the file system cannot do that, the file only takes more space until the trial ends.
    fn release(&self) {
        #[cfg(target_os = "linux")]
        {
            use nix::fcntl::{FallocateFlags, fallocate};
            let hole = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
            let _ = fallocate(self.file.get_ref(), hole, 0, self.bytes_read.cast_signed());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn a_request_has_the_last_origin_of_its_port_or_else_the_only_running_test() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let events = TestEvents::create(file.path()).unwrap();
        let write = |text: &str| file.as_file().write_all(text.as_bytes()).unwrap();
        let test = |port| events.origin_of_request(port).test.clone();
        write("{\"event\":\"phase\",\"pid\":1,\"test\":\"a\",\"phase\":\"call\"}\nno event\n");
        write("{\"event\":\"send\",\"pid\":2,\"port\":7,");
        assert_eq!(test(7).as_deref(), Some("a"));
        write("\"test\":\"b\"}\n{\"event\":\"phase\",\"pid\":2,\"test\":\"b\",\"phase\":\"call\"}\n");
        assert_eq!((test(7).as_deref(), test(8)), (Some("b"), None));
        write("{\"event\":\"send\",\"pid\":1,\"test\":\"c\"}\n");
        assert_eq!(
            [7, 8, 9, 8].map(test),
            [Some("b"), Some("c"), None, Some("c")].map(|it| it.map(Into::into))
        );
        write("{\"event\":\"send\",\"pid\":1,\"port\":7,\"test\":\"a[redis://bob:hunter2pw9@db]\"}\n");
        assert!(!test(7).unwrap().contains("hunter2"));
    }
}
