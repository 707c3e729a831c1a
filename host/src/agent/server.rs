//! The server of an agent: its connections, its requests and its lease.
//!
//! Requests of one controller run concurrently, so that a slow one does not delay others; each is answered
//! when it has taken effect. Every request renews the lease. The agent ends when the lease ends, when it is
//! asked to, at SIGTERM, and when its supervisor is gone; it undoes all changes first.

use super::clock::TICK;
use super::handler::RequestHandler;
use super::protocol::{Answer, Attach, Hello, Notice, NumberedRequest, Request, VERSION};
use super::request_cache::{Lookup, RequestCache, RequestKey};
use crate::local::daemon::note;
use crate::local::protocol::{encode, write_lines};
use crate::local::{Exit, Exits};
use nix::sys::signal::Signal;
use nix::sys::signalfd::{SfdFlags, SignalFd};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader, Interest};
use tokio::net::unix::OwnedReadHalf;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc;
use tokio::time::Instant;

/// The longest line that is read, in bytes: enough for a request that writes a file.
const LINE_MAX: usize = 8 << 20;
/// How long an ending agent waits for running requests.
const REQUESTS_LIMIT: Duration = Duration::from_secs(5);

/// Sends lines on the connection to a controller.
type Outgoing = mpsc::UnboundedSender<Vec<u8>>;

/// A running agent.
pub(super) struct Server {
    handler: RequestHandler,
    hello: Hello,
    lease: Duration,
    last_request: Cell<Instant>,
    requests: RefCell<RequestCache<Outgoing>>,
    exits: RefCell<Vec<Exit>>,
    /// The connections that receive exits, by connection number.
    exit_subscribers: RefCell<BTreeMap<u64, Outgoing>>,
    running_requests: Cell<usize>,
    is_ending: Cell<bool>,
    end: mpsc::UnboundedSender<String>,
}

impl Server {
    /// Runs until something ends the agent, then undoes all changes. Returns a report: the reason first, then
    /// what was undone. Must run inside a `LocalSet`.
    pub async fn run(handler: RequestHandler, hello: Hello, listener: UnixListener) -> Vec<String> {
        let (end, mut ended) = mpsc::unbounded_channel();
        let server = Rc::new(Server {
            handler,
            lease: Duration::from_millis(hello.lease_ms),
            hello,
            last_request: Cell::new(Instant::now()),
            requests: RefCell::default(),
            exits: RefCell::default(),
            exit_subscribers: RefCell::default(),
            running_requests: Cell::new(0),
            is_ending: Cell::new(false),
            end,
        });
        tokio::task::spawn_local(server.clone().accept(listener));
        tokio::task::spawn_local(server.clone().watch_lease());
        tokio::task::spawn_local(server.clone().tick());
        tokio::task::spawn_local(server.clone().watch_sigterm());
        let why = ended.recv().await.unwrap_or_else(|| "all tasks have ended".into());
        server.is_ending.set(true);
        server.handler.clock().inspect(|clock| clock.close());
        let deadline = Instant::now() + REQUESTS_LIMIT;
        while server.running_requests.get() > 0 && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let mut report = vec![why];
        report.extend(server.handler.undo_everything().await);
        report
    }

    // ---- reasons to end -------------------------------------------------------------------------------

    async fn watch_lease(self: Rc<Self>) {
        loop {
            let lapses = self.last_request.get() + self.lease;
            if Instant::now() >= lapses {
                let why = format!("no request for {:?}: the lease has expired", self.lease);
                return drop(self.end.send(why));
            }
            tokio::time::sleep_until(lapses).await;
        }
    }

    async fn watch_sigterm(self: Rc<Self>) {
        // It was blocked before the process was forked, so no signal is lost.
        let flags = SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK;
        let received = match SignalFd::with_flags(&Signal::SIGTERM.into(), flags) {
            // SAFETY: the descriptor is the value's own, and stays open and the same as long as it lives.
            Ok(fd) => match unsafe { AsyncFd::register_with_interest(fd, Interest::READABLE) } {
                Ok(fd) => fd.readable().await.map(drop),
                Err(error) => Err(error.into()),
            },
            Err(errno) => Err(errno.into()),
        };
        // An agent that cannot receive the signal must not continue.
        let _ = self.end.send(match received {
            Ok(()) => "SIGTERM, or the supervisor is gone".into(),
            Err(error) => format!("cannot install a SIGTERM handler: {error}"),
        });
    }

    async fn tick(self: Rc<Self>) {
        let Some(clock) = self.handler.clock() else { return };
        loop {
            tokio::time::sleep(TICK).await;
            if clock.needs_ticks()
                && let Err(why) = clock.tick()
            {
                note(&format_args!("the clock: {why}"));
            }
        }
    }

    // ---- exits ----------------------------------------------------------------------------------------

    async fn forward_exits(self: Rc<Self>, mut exits: Exits) {
        while let Some(exit) = exits.recv().await {
            self.exits.borrow_mut().push(exit.clone());
            let number = self.exits.borrow().len() as u64;
            let line = encode(&Notice::Exit { number, exit });
            // Closed connections remove themselves from the list.
            self.exit_subscribers
                .borrow()
                .values()
                .for_each(|subscriber| drop(subscriber.send(line.clone())));
        }
        let _ = self.end.send("the supervisor is gone".into());
    }

    fn subscribe_to_exits(&self, connection: u64, since: u64, outgoing: &Outgoing) {
        let exits = self.exits.borrow();
        for (number, exit) in (1..).zip(exits.iter()).filter(|(number, _)| *number > since) {
            let _ = outgoing.send(encode(&Notice::Exit { number, exit: exit.clone() }));
        }
        self.exit_subscribers.borrow_mut().insert(connection, outgoing.clone());
    }

    // ---- connections ----------------------------------------------------------------------------------

    async fn accept(self: Rc<Self>, listener: UnixListener) {
        for connection in 0..=u64::MAX {
            match listener.accept().await {
                Ok((stream, _)) => {
                    tokio::task::spawn_local(self.clone().serve(connection, stream));
                }
                // Possibly out of file descriptors: others may be closed soon.
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }

    async fn serve(self: Rc<Self>, connection: u64, stream: UnixStream) {
        let (reader, writer) = stream.into_split();
        let (outgoing, lines) = mpsc::unbounded_channel();
        let writing = tokio::task::spawn_local(write_lines(writer, lines));
        if let Err(why) = self.clone().read_requests(connection, BufReader::new(reader), &outgoing).await {
            let _ = outgoing.send(encode(&Notice::Closing { why }));
        }
        self.exit_subscribers.borrow_mut().remove(&connection);
        drop(outgoing);
        // Pending answers keep the connection open as long as the controller reads.
        let _ = writing.await;
    }

    /// Reads and executes the requests on one connection. An error is sent to the controller before the
    /// connection is closed.
    async fn read_requests(
        self: Rc<Self>,
        connection: u64,
        mut reader: BufReader<OwnedReadHalf>,
        outgoing: &Outgoing,
    ) -> Result<(), String> {
        let Some(first) = next_line(&mut reader).await? else { return Ok(()) };
        let Attach { from } = parse(&first)?;
        if let Some(controller) = from {
            self.handler.protect(controller);
        }
        let mut session = None;
        while let Some(line) = next_line(&mut reader).await? {
            let NumberedRequest { id, request } = parse(&line)?;
            self.last_request.set(Instant::now());
            match (request, &session) {
                (Request::Hello { version, .. }, _) if version != VERSION => {
                    return Err(format!("the agent has protocol version {VERSION}, not {version}"));
                }
                (Request::Hello { session: new, since, .. }, _) => {
                    let hello = Answer::Hello(Box::new(self.hello.clone()));
                    let _ = outgoing.send(encode(&Notice::Done { id, answer: hello }));
                    self.subscribe_to_exits(connection, since, outgoing);
                    session = Some(new);
                }
                (request, Some(session)) => self.clone().dispatch((session.clone(), id), request, outgoing),
                (_, None) => return Err("the first request must be `hello`".into()),
            }
        }
        Ok(())
    }

    /// Executes the request, unless that was done before, and answers it.
    fn dispatch(self: Rc<Self>, key: RequestKey, request: Request, outgoing: &Outgoing) {
        match self.requests.borrow_mut().register(&key, outgoing.clone()) {
            Lookup::New => {}
            Lookup::Pending => return,
            Lookup::Answered(notice, outgoing) => return drop(outgoing.send(encode(&notice))),
        }
        let subject = request.subject();
        let is_current = subject.is_none_or(|s| self.requests.borrow_mut().is_current(&key, s));
        let server = self.clone();
        tokio::task::spawn_local(async move {
            server.running_requests.set(server.running_requests.get() + 1);
            let id = key.1;
            let result = if is_current {
                server.execute(request).await
            } else {
                Err("superseded by a later request".into())
            };
            let notice = match result {
                Ok(answer) => Notice::Done { id, answer },
                Err(why) => Notice::Failed { id, why },
            };
            server.running_requests.set(server.running_requests.get() - 1);
            let text = encode(&notice);
            for outgoing in server.requests.borrow_mut().complete(&key, notice) {
                // On a closed connection the answer is lost; the controller asks again on another.
                let _ = outgoing.send(text.clone());
            }
        });
    }

    async fn execute(self: &Rc<Self>, request: Request) -> Result<Answer, String> {
        if self.is_ending.get() {
            return Err("the agent is shutting down".into());
        }
        match request {
            Request::Ping {} => Ok(Answer::Done {}),
            Request::Peers { peers } => {
                if let Some(exits) = self.handler.set_peers(&peers)? {
                    tokio::task::spawn_local(self.clone().forward_exits(exits));
                }
                Ok(Answer::Done {})
            }
            Request::End {} => {
                let _ = self.end.send("the controller stopped the agent".into());
                Ok(Answer::Done {})
            }
            other => self.handler.execute(other).await,
        }
    }
}

fn parse<T: serde::de::DeserializeOwned>(line: &[u8]) -> Result<T, String> {
    serde_json::from_slice(line).map_err(|error| {
        let start = String::from_utf8_lossy(&line[..line.len().min(80)]).into_owned();
        format!("invalid request: {start:?}: {error}")
    })
}

/// The next line without its line end, or `None` once the connection is closed.
async fn next_line(reader: &mut BufReader<OwnedReadHalf>) -> Result<Option<Vec<u8>>, String> {
    let mut line = vec![];
    reader.take(LINE_MAX as u64 + 1).read_until(b'\n', &mut line).await.map_err(|error| error.to_string())?;
    match line.pop_if(|last| *last == b'\n') {
        None if line.len() > LINE_MAX => Err(format!("line longer than {LINE_MAX} bytes")),
        end => Ok(end.map(|_| line)),
    }
}
