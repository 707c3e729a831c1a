//! A client program that serves many connections.
//!
//! No id is used twice in a process, so a late answer finds nobody waiting.

use super::process::{Running, end_reason, kill_group};
use super::{Program, protocol};
use elenchus_core::outcome::Cause;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::sync::{mpsc, oneshot};

/// A program that does not answer `close` within this time is stuck as a whole.
const CLOSE_MAX: Duration = Duration::from_secs(5);

type Answer = oneshot::Receiver<String>;

/// The program runs until the last clone is dropped.
#[derive(Clone, Debug)]
pub(super) struct Multiplexer {
    state: Arc<Mutex<State>>,
    requests: mpsc::UnboundedSender<String>,
}

#[derive(Debug, Default)]
struct State {
    sent: u64,
    /// For each connection, the id of the request that awaits its answer.
    waiting: BTreeMap<u64, (u64, oneshot::Sender<String>)>,
    /// Why the program has ended.
    end: Option<Cause>,
    /// Dropping it kills the program.
    alive: Option<oneshot::Sender<()>>,
}

impl State {
    fn end(&mut self, why: Cause) {
        self.end.get_or_insert(why);
        self.waiting.clear();
        self.alive = None;
    }

    fn expect_answer(&mut self, connection: u64) -> Answer {
        let (sender, answer) = oneshot::channel();
        if self.end.is_none() {
            self.waiting.insert(connection, (self.sent, sender));
        }
        answer
    }

    fn deliver(&mut self, header: protocol::Header, line: String) {
        let is_awaited = self.waiting.get(&header.connection).is_some_and(|(id, _)| *id == header.id);
        if is_awaited && let Some((_, sender)) = self.waiting.remove(&header.connection) {
            let _ = sender.send(line);
        }
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Multiplexer {
    /// Takes over a program that has greeted, and has yet to answer its first `open`.
    pub fn adopt(running: Running) -> Opening {
        let Running { program, child, input, output, sent, .. } = running;
        let (alive, killed) = oneshot::channel();
        let (requests, outbox) = mpsc::unbounded_channel();
        let state = Arc::new(Mutex::new(State { sent, alive: Some(alive), ..State::default() }));
        let answer = lock(&state).expect_answer(sent);
        let multiplexer = Multiplexer { state: state.clone(), requests };
        let mut group = Group(child);
        tokio::spawn(async move {
            let seen = tokio::select! {
                biased;
                _ = killed => return,
                () = read_answers(output.into_inner(), &state, &program) => "it closed its output",
                () = write_requests(input, outbox) => "it closed its input",
                // One of its own children may keep the pipes open.
                _ = group.0.wait() => "it has ended",
            };
            let why = end_reason(&mut group.0, &program, seen).await;
            lock(&state).end(why);
        });
        Opening { connection: Connection { multiplexer, id: sent, is_closed: false }, answer }
    }

    pub fn is_running(&self) -> bool {
        lock(&self.state).end.is_none()
    }

    pub fn open(&self, request: protocol::Object) -> Opening {
        let (id, answer) = self.send(None, request);
        Opening { connection: Connection { multiplexer: self.clone(), id, is_closed: false }, answer }
    }

    /// Returns the request's id, which names the new connection if it has none.
    fn send(&self, connection: Option<u64>, mut request: protocol::Object) -> (u64, Answer) {
        let mut state = lock(&self.state);
        state.sent += 1;
        let id = state.sent;
        request.extend(connection.map(|connection| ("connection".to_owned(), connection.into())));
        // If the program has ended, the answer says so.
        let _ = self.requests.send(protocol::line(request, id));
        (id, state.expect_answer(connection.unwrap_or(id)))
    }

    async fn receive(&self, answer: &mut Answer) -> Result<String, Cause> {
        answer
            .await
            .map_err(|_| lock(&self.state).end.clone().unwrap_or_else(|| "the client has ended".into()))
    }
}

/// Dropping it kills the program and its children.
struct Group(Child);

impl Drop for Group {
    fn drop(&mut self) {
        self.0.id().into_iter().for_each(kill_group);
    }
}

async fn read_answers(mut output: BufReader<ChildStdout>, state: &Mutex<State>, program: &Program) {
    let mut bytes = Vec::new();
    while let Ok(1..) = output.read_until(b'\n', &mut bytes).await {
        let line = String::from_utf8_lossy(bytes.trim_ascii_end());
        match protocol::Header::of(&line) {
            Some(header) => lock(state).deliver(header, line.into_owned()),
            None => program.log_line(&line),
        }
        bytes.clear();
    }
}

async fn write_requests(mut input: ChildStdin, mut outbox: mpsc::UnboundedReceiver<String>) {
    while let Some(mut lines) = outbox.recv().await {
        lines.extend(std::iter::from_fn(|| outbox.try_recv().ok()));
        if input.write_all(lines.as_bytes()).await.is_err() {
            return;
        }
    }
}

/// A connection whose `open` has been sent.
pub(super) struct Opening {
    pub connection: Connection,
    answer: Answer,
}

impl Opening {
    pub async fn answer(&mut self) -> Result<String, Cause> {
        self.connection.multiplexer.receive(&mut self.answer).await
    }

    /// Closes the connection, and kills the program if it does not even answer that.
    pub async fn abandon(mut self) {
        self.connection.is_closed = true;
        if tokio::time::timeout(CLOSE_MAX, self.connection.exchange(protocol::close())).await.is_err() {
            let why =
                format!("the client was killed, because it did not answer `close` within {CLOSE_MAX:?}");
            lock(&self.connection.multiplexer.state).end(why.into());
        }
    }
}

/// Dropping it sends `close`.
pub(super) struct Connection {
    pub multiplexer: Multiplexer,
    /// The id of its `open`.
    pub id: u64,
    is_closed: bool,
}

impl Connection {
    /// Sends a request, and returns its id and its answer.
    pub async fn exchange(&mut self, request: protocol::Object) -> Result<(u64, String), Cause> {
        let (id, mut answer) = self.multiplexer.send(Some(self.id), request);
        Ok((id, self.multiplexer.receive(&mut answer).await?))
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if !self.is_closed {
            self.multiplexer.send(Some(self.id), protocol::close());
        }
    }
}
