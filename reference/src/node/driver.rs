//! The task that owns the replica: it passes inputs to the replica and carries out the outputs, in batches.
//!
//! Invariant: no output leaves the node before the trace lines that precede it are in the kernel. Frames go
//! into outboxes during a batch, and are sent only at its end, after the trace was written. A
//! [`Output::Rename`] must be durable before later outputs take effect, so the batch waits for it; all other
//! file operations run concurrently and are reported when done.

use super::disk::{Command, Disk};
use super::inbound::InboundEvent;
use super::log::NodeLog;
use super::outbox::Outbox;
use super::{NodeError, NodeOptions};
use crate::clock::{Clock, Skew};
use crate::protocol::{Connection, Input, Output, Replica, Status, SyncId, Timer};
use crate::timers::Timers;
use crate::wire::{Answer, ToClient, ToNode};
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::{mpsc, oneshot};

/// The most inbound events in one batch, so that timers and answers are not delayed for long.
const BATCH_MAX: usize = 256;

/// The longest sleep without checking the clock.
const SLEEP_MAX: Duration = Duration::from_secs(3600);

/// The sources of a driver's inputs, except timers.
#[derive(Debug)]
pub struct Inputs {
    /// Messages from peers and clients.
    pub inbox: mpsc::Receiver<InboundEvent>,
    /// Completed syncs.
    pub disk: mpsc::UnboundedReceiver<Vec<SyncId>>,
    /// The request to stop.
    pub stop: oneshot::Receiver<()>,
}

/// See the module's documentation.
pub struct Driver {
    replica: Box<dyn Replica>,
    time: TrueClock,
    clock: Clock,
    timers: Timers,
    disk: Disk,
    trace: Option<Trace>,
    /// By node number; `None` for this node itself.
    peers: Vec<Option<Rc<Outbox>>>,
    clients: BTreeMap<Connection, Rc<Outbox>>,
    /// The outboxes that received frames in this batch.
    to_release: Vec<Rc<Outbox>>,
    commands: Vec<Command>,
    outputs: Vec<Output>,
    log: NodeLog,
    /// The role and term that were logged last.
    logged_role: (String, u64),
}

impl Driver {
    /// A driver of a new replica.
    pub fn new(
        options: &NodeOptions,
        replica: Box<dyn Replica>,
        disk: Disk,
        peers: Vec<Option<Rc<Outbox>>>,
        log: NodeLog,
    ) -> Result<Driver, NodeError> {
        Ok(Driver {
            replica,
            time: TrueClock::new(log.start()),
            clock: Clock::new(),
            timers: Timers::new(),
            disk,
            trace: options.trace.clone().map(Trace::open).transpose()?,
            peers,
            clients: BTreeMap::new(),
            to_release: Vec::new(),
            commands: Vec::new(),
            outputs: Vec::new(),
            log,
            logged_role: (String::new(), 0),
        })
    }

    /// Passes the replica its first input.
    pub fn restart(&mut self, files: Vec<(String, Vec<u8>)>) -> Result<(), NodeError> {
        let (count, bytes) = (files.len(), files.iter().map(|(_, bytes)| bytes.len()).sum::<usize>());
        self.log.write(format_args!("found {count} files with {bytes} bytes in total"));
        self.step(Input::Restart { files })?;
        for command in &self.commands {
            if let Command::Truncate { file, length } = command {
                self.log.write(format_args!(
                    "truncating {file} to {length} bytes: the last record is incomplete"
                ));
            }
        }
        self.end_batch()
    }

    /// Runs until the replica fails or a stop is requested.
    pub async fn run(&mut self, mut inputs: Inputs) -> Result<(), NodeError> {
        loop {
            let sleep = tokio::time::sleep(self.time_to_next_timer());
            tokio::select! {
                biased;
                _ = &mut inputs.stop => return Ok(()),
                synced = inputs.disk.recv() => self.synced(synced)?,
                Some(event) = inputs.inbox.recv() => self.handle_inbound(event)?,
                () = sleep, if self.timers.earliest().is_some() => {}
            }
            while let Ok(synced) = inputs.disk.try_recv() {
                self.synced(Some(synced))?;
            }
            for _ in 0..BATCH_MAX {
                let Ok(event) = inputs.inbox.try_recv() else { break };
                self.handle_inbound(event)?;
            }
            while let Some(timer) = self.timers.take_due(self.clock.read(self.time.now())) {
                self.step(Input::Timer(timer))?;
            }
            self.end_batch()?;
        }
    }

    /// The true time until the earliest timer.
    fn time_to_next_timer(&self) -> Duration {
        let Some(at) = self.timers.earliest() else { return SLEEP_MAX };
        Duration::from_nanos(self.clock.wait(at, self.time.now())).min(SLEEP_MAX)
    }

    /// `None` means that the disk thread has failed.
    fn synced(&mut self, ids: Option<Vec<SyncId>>) -> Result<(), NodeError> {
        let ids = ids.ok_or_else(|| self.disk.failure())?;
        ids.into_iter().try_for_each(|id| self.step(Input::Synced(id)))
    }

    fn handle_inbound(&mut self, event: InboundEvent) -> Result<(), NodeError> {
        match event {
            InboundEvent::ClientConnected(connection, outbox) => {
                self.clients.insert(connection, outbox);
                Ok(())
            }
            InboundEvent::Requests(connection, payloads) => {
                payloads.into_iter().try_for_each(|bytes| self.request(connection, bytes))
            }
            InboundEvent::ClientDisconnected(connection) => {
                self.clients.remove(&connection);
                self.step(Input::Closed { connection })
            }
            InboundEvent::Messages(from, payloads) => {
                payloads.into_iter().try_for_each(|bytes| self.step(Input::Message { from, bytes }))
            }
        }
    }

    /// Answers requests about the node itself; passes all others to the replica.
    fn request(&mut self, connection: Connection, bytes: Vec<u8>) -> Result<(), NodeError> {
        let id = match node_request(&bytes) {
            Some(ToNode::Status { id }) => id,
            Some(ToNode::Clock { id, offset_ns, rate_ppm, strobe_ms }) => {
                let skew = Skew { offset_ns, rate_ppm, strobe_ms };
                self.clock.set(skew, self.time.now());
                self.log.write(format_args!("the clock is set to {skew:?}"));
                // A deadline may be far away on the changed clock: let the replica compute its timers again.
                // Otherwise a cluster whose clocks were all set back would do nothing until the next request.
                self.step(Input::Timer(Timer(0)))?;
                id
            }
            _ => return self.step(Input::Request { connection, bytes }),
        };
        let clock_offset_ns = self.clock.offset(self.time.now());
        let answer = Answer::Status { status: self.replica.status(), clock_offset_ns };
        let payload =
            serde_json::to_vec(&ToClient { id, answer }).expect("a status has only text and numbers");
        self.reply(connection, &payload);
        Ok(())
    }

    fn step(&mut self, input: Input) -> Result<(), NodeError> {
        let now = self.clock.read(self.time.now());
        let mut outputs = std::mem::take(&mut self.outputs);
        self.replica.step(now, input, &mut outputs);
        outputs.drain(..).try_for_each(|output| self.execute(output))?;
        self.outputs = outputs;
        Ok(())
    }

    fn execute(&mut self, output: Output) -> Result<(), NodeError> {
        match output {
            Output::Send { to, bytes } => {
                if let Some(Some(outbox)) = self.peers.get(usize::from(to.0)) {
                    put(outbox, &bytes, &mut self.to_release);
                }
            }
            Output::Reply { connection, bytes } => self.reply(connection, &bytes),
            Output::SetTimer { timer, at } => self.timers.set(timer, at),
            Output::Write { file, offset, bytes } => {
                self.commands.push(Command::Write { file, offset, bytes })
            }
            Output::Truncate { file, length } => self.commands.push(Command::Truncate { file, length }),
            Output::Sync { id, file } => self.commands.push(Command::Sync { id, file }),
            Output::Remove { file } => self.commands.push(Command::Remove { file }),
            Output::Rename { from, to } => {
                self.commands.push(Command::Rename { from, to });
                self.submit();
                self.disk.wait_for_all()?;
            }
            Output::Trace(line) => {
                if let Some(trace) = &mut self.trace {
                    trace.add(&line);
                }
            }
            Output::Halt(why) => {
                self.end_batch()?;
                return Err(NodeError::Halted(why));
            }
        }
        Ok(())
    }

    fn reply(&mut self, connection: Connection, payload: &[u8]) {
        // A client that has disconnected gets no answer.
        if let Some(outbox) = self.clients.get(&connection) {
            put(outbox, payload, &mut self.to_release);
        }
    }

    fn submit(&mut self) {
        self.disk.submit(std::mem::take(&mut self.commands));
    }

    /// Starts file operations, writes the trace and releases the frames, in this order.
    fn end_batch(&mut self) -> Result<(), NodeError> {
        self.submit();
        if let Some(trace) = &mut self.trace {
            trace.flush()?;
        }
        for outbox in self.to_release.drain(..) {
            outbox.release();
        }
        self.log_role();
        Ok(())
    }

    fn log_role(&mut self) {
        let Status { role, term, .. } = self.replica.status();
        if self.logged_role != (role.clone(), term) {
            self.log.write(format_args!("is {role} in term {term}"));
            self.logged_role = (role, term);
        }
    }
}

/// Puts a frame into an outbox, to be released at the end of the batch.
fn put(outbox: &Rc<Outbox>, payload: &[u8], to_release: &mut Vec<Rc<Outbox>>) {
    outbox.put(payload);
    if !to_release.iter().any(|other| Rc::ptr_eq(other, outbox)) {
        to_release.push(outbox.clone());
    }
}

/// Parses a request that the node answers itself. Others return `None` without being parsed: the replica
/// parses them.
fn node_request(bytes: &[u8]) -> Option<ToNode> {
    let inside = bytes.trim_ascii_start().strip_prefix(b"{")?.trim_ascii_start();
    let is_for_node = inside.starts_with(b"\"status\"") || inside.starts_with(b"\"clock\"");
    if is_for_node { serde_json::from_slice(bytes).ok() } else { None }
}

/// The true time: nanoseconds since 1970 when the node started, growing from there without jumps.
///
/// It is so large that a clock that is set back by days does not reach zero, and about the same on all nodes,
/// so that their traces can be compared.
#[derive(Clone, Copy, Debug)]
struct TrueClock {
    start: Instant,
    start_ns: u64,
}

impl TrueClock {
    fn new(start: Instant) -> TrueClock {
        let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        TrueClock { start, start_ns: nanos(since_1970) }
    }

    fn now(self) -> u64 {
        self.start_ns.saturating_add(nanos(self.start.elapsed()))
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// The trace file.
struct Trace {
    path: PathBuf,
    file: File,
    lines: Vec<u8>,
}

impl Trace {
    /// Opens the file for appending. An incomplete last line, left by a crash, is ended first.
    fn open(path: PathBuf) -> Result<Trace, NodeError> {
        let open = || {
            let mut file = OpenOptions::new().read(true).append(true).create(true).open(&path)?;
            let mut last = *b"\n";
            if file.seek(SeekFrom::End(0))? > 0 {
                file.seek(SeekFrom::End(-1))?;
                file.read_exact(&mut last)?;
            }
            Ok((file, last == *b"\n"))
        };
        match open() {
            Ok((file, true)) => Ok(Trace { path, file, lines: Vec::new() }),
            Ok((file, false)) => Ok(Trace { path, file, lines: vec![b'\n'] }),
            Err(source) => Err(NodeError::Trace { path, source }),
        }
    }

    fn add(&mut self, line: &elenchus_core::trace::Line) {
        elenchus_core::trace::json::write(line, &mut self.lines);
        self.lines.push(b'\n');
    }

    /// Writes the lines to the kernel.
    fn flush(&mut self) -> Result<(), NodeError> {
        let written = self.file.write_all(&self.lines);
        self.lines.clear();
        written.map_err(|source| NodeError::Trace { path: self.path.clone(), source })
    }
}
