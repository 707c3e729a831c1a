//! The controller's connections to one agent: one for work, one reserved for healing.
//!
//! A request is sent on its preferred connection, and again on a new one if that breaks. If no answer comes
//! for a while, it is sent on the other connection too; the agent executes it only once. One working
//! connection is therefore enough to meet the deadline. Exits arrive on both and are forwarded once.

use super::protocol::{Answer, Hello, Notice, NumberedRequest, Request, VERSION};
use crate::local::Exit;
use crate::local::protocol::encode;
use elenchus_core::LocalFuture;
use elenchus_core::process::NodeId;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;

/// A stream of bytes to `agent attach` on a host.
pub struct Stream {
    /// From the agent.
    pub reader: Box<dyn AsyncRead + Unpin>,
    /// To the agent.
    pub writer: Box<dyn AsyncWrite + Unpin>,
}

/// Opens a new stream at each call. Errors name the host.
pub type Connect = Rc<dyn Fn() -> LocalFuture<'static, io::Result<Stream>>>;

/// After this time without an answer, a request is sent on the other connection too.
const SECOND_CONNECTION_DELAY: Duration = Duration::from_secs(2);
/// The time limit for the answer to `hello` on a new stream.
const HELLO_LIMIT: Duration = Duration::from_secs(5);
/// The longest line that is read, in bytes; the output of a program is many times shorter.
const LINE_MAX: u64 = 8 << 20;
/// The pause before a stream is opened again.
const RECONNECT_PAUSE: Duration = Duration::from_millis(200);

/// Which of the two connections is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Injecting faults, starting and installing nodes.
    Work,
    /// Healing.
    Heal,
}

/// Sends requests to one agent.
pub(super) struct RpcClient {
    node: NodeId,
    session: String,
    connections: [Slot; 2],
    last_id: Cell<u64>,
    /// Whether the agent's lease has expired. It has ended then, so no request waits for it.
    pub has_expired: Cell<bool>,
    hello: RefCell<Option<Hello>>,
    exits: Rc<ExitNotifications>,
}

/// One of the two connections, if it is open.
struct Slot {
    connect: Connect,
    /// The mutex is held while a connection is opened, so that no second one is opened meanwhile.
    connection: tokio::sync::Mutex<Option<Rc<Connection>>>,
}

/// Forwards each exit once, although it arrives on both connections.
struct ExitNotifications {
    /// The number of the last exit received.
    last: Cell<u64>,
    exits: mpsc::UnboundedSender<Exit>,
}

impl RpcClient {
    /// A client for the agent of this node. Connections are opened when they are needed. `session` must be
    /// unique for each controller.
    pub fn new(
        node: NodeId,
        session: String,
        work: Connect,
        heal: Connect,
        exits: mpsc::UnboundedSender<Exit>,
    ) -> RpcClient {
        let slot = |connect| Slot { connect, connection: tokio::sync::Mutex::default() };
        RpcClient {
            node,
            session,
            connections: [slot(work), slot(heal)],
            last_id: Cell::new(0),
            has_expired: Cell::new(false),
            hello: RefCell::default(),
            exits: Rc::new(ExitNotifications { last: Cell::new(0), exits }),
        }
    }

    /// The node that the agent runs.
    pub fn node(&self) -> &NodeId {
        &self.node
    }

    /// The agent's answer to `hello`, once a connection was open.
    pub fn hello(&self) -> Option<Hello> {
        self.hello.borrow().clone()
    }

    /// Sends a request and waits for the answer. The outer error says why there is none within the limit, the
    /// inner one why the agent did not execute the request.
    pub async fn request(
        &self,
        request: Request,
        purpose: Purpose,
        limit: Duration,
    ) -> Result<Result<Answer, String>, String> {
        if self.has_expired.get() {
            return Err("its lease has expired".into());
        }
        let id = self.next_id();
        let text = encode(&NumberedRequest { id, request });
        log::trace!("{}: sending request {id} to the agent", self.node());
        let last_error = RefCell::new(String::from("the agent is not responding"));
        let other = if purpose == Purpose::Work { Purpose::Heal } else { Purpose::Work };
        let first = self.send_until_answered(purpose, id, &text, &last_error);
        let second = async {
            tokio::time::sleep(SECOND_CONNECTION_DELAY).await;
            self.send_until_answered(other, id, &text, &last_error).await
        };
        let answered = tokio::time::timeout(limit, async {
            tokio::select! { answer = first => answer, answer = second => answer }
        });
        let answer = answered.await;
        answer.map_err(|_| format!("no answer within {limit:?}: {}", last_error.borrow()))
    }

    /// Opens this connection if necessary, and checks that the agent answers on it in time. Closes it
    /// otherwise.
    pub async fn ping(&self, purpose: Purpose, limit: Duration) -> Result<(), String> {
        let id = self.next_id();
        let text = encode(&NumberedRequest { id, request: Request::Ping {} });
        let answered = tokio::time::timeout(limit, async {
            let connection = self.connection(purpose).await?;
            connection.send(id, &text).await.map_err(|()| connection.close_reason())?
        });
        match answered.await {
            Ok(answer) => answer.map(|_| ()),
            Err(_) => {
                let why = format!("no answer within {limit:?}");
                // Requests that wait on it are sent again on a new one.
                if let Ok(mut open) = self.connections[purpose as usize].connection.try_lock()
                    && let Some(connection) = open.take()
                {
                    connection.pending.close(why.clone());
                }
                Err(why)
            }
        }
    }

    fn next_id(&self) -> u64 {
        self.last_id.set(self.last_id.get() + 1);
        self.last_id.get()
    }

    /// Sends the request until it is answered, on new connections when old ones break.
    async fn send_until_answered(
        &self,
        purpose: Purpose,
        id: u64,
        text: &[u8],
        last_error: &RefCell<String>,
    ) -> Result<Answer, String> {
        loop {
            match self.connection(purpose).await {
                Ok(connection) => match connection.send(id, text).await {
                    Ok(answer) => return answer,
                    Err(()) => *last_error.borrow_mut() = connection.close_reason(),
                },
                Err(why) => *last_error.borrow_mut() = why,
            }
            tokio::time::sleep(RECONNECT_PAUSE).await;
        }
    }

    /// The open connection, or a new one on which the agent has answered `hello`.
    async fn connection(&self, purpose: Purpose) -> Result<Rc<Connection>, String> {
        let slot = &self.connections[purpose as usize];
        let mut open = slot.connection.lock().await;
        if let Some(connection) = open.as_ref().filter(|connection| connection.is_open()) {
            return Ok(connection.clone());
        }
        *open = None;
        let stream = (slot.connect)().await.map_err(|error| error.to_string())?;
        let connection = Rc::new(Connection::open(stream, self.exits.clone()));
        let id = self.next_id();
        let since = self.exits.last.get();
        let hello = Request::Hello { version: VERSION, session: self.session.clone(), since };
        let text = encode(&NumberedRequest { id, request: hello });
        match tokio::time::timeout(HELLO_LIMIT, connection.send(id, &text)).await {
            Err(_) => Err(format!("the agent did not answer `hello` within {HELLO_LIMIT:?}")),
            Ok(Err(())) => Err(connection.close_reason()),
            Ok(Ok(Err(why))) => Err(why),
            Ok(Ok(Ok(Answer::Hello(hello)))) => {
                self.hello.replace(Some(*hello));
                *open = Some(connection.clone());
                Ok(connection)
            }
            Ok(Ok(Ok(other))) => Err(format!("the agent answered `hello` with {other:?}")),
        }
    }
}

/// One open connection. Dropping it closes it.
struct Connection {
    outgoing: mpsc::UnboundedSender<Vec<u8>>,
    pending: Rc<PendingRequests>,
    tasks: [AbortHandle; 2],
}

#[derive(Default)]
struct PendingRequests {
    answers: RefCell<BTreeMap<u64, oneshot::Sender<Result<Answer, String>>>>,
    /// Why the connection is closed; no request is answered after that.
    closed: RefCell<Option<String>>,
}

impl PendingRequests {
    fn close(&self, why: String) {
        self.closed.borrow_mut().get_or_insert(why);
        self.answers.borrow_mut().clear();
    }

    fn complete(&self, id: u64, result: Result<Answer, String>) {
        // The request may have been given up.
        if let Some(answer) = self.answers.borrow_mut().remove(&id) {
            let _ = answer.send(result);
        }
    }
}

impl Connection {
    fn open(stream: Stream, exits: Rc<ExitNotifications>) -> Connection {
        let pending = Rc::new(PendingRequests::default());
        let (outgoing, lines) = mpsc::unbounded_channel();
        let reading = tokio::task::spawn_local(read_notices(stream.reader, pending.clone(), exits));
        let writing = tokio::task::spawn_local(write_lines(stream.writer, lines, pending.clone()));
        Connection { outgoing, pending, tasks: [reading.abort_handle(), writing.abort_handle()] }
    }

    fn is_open(&self) -> bool {
        self.pending.closed.borrow().is_none()
    }

    fn close_reason(&self) -> String {
        self.pending.closed.borrow().clone().unwrap_or_else(|| "the connection broke".into())
    }

    /// Sends a request. Returns the answer, or `Err(())` if the connection breaks before it arrives.
    async fn send(&self, id: u64, text: &[u8]) -> Result<Result<Answer, String>, ()> {
        if !self.is_open() {
            return Err(());
        }
        let (answer, answered) = oneshot::channel();
        self.pending.answers.borrow_mut().insert(id, answer);
        self.outgoing.send(text.to_vec()).map_err(|_| ())?;
        answered.await.map_err(|_| ())
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.tasks.iter().for_each(AbortHandle::abort);
        self.pending.close("the connection was closed".into());
    }
}

async fn read_notices(
    reader: Box<dyn AsyncRead + Unpin>,
    pending: Rc<PendingRequests>,
    exits: Rc<ExitNotifications>,
) {
    let mut reader = BufReader::new(reader);
    let mut text = vec![];
    let why = loop {
        text.clear();
        match (&mut reader).take(LINE_MAX).read_until(b'\n', &mut text).await {
            Ok(length) if length as u64 == LINE_MAX => {
                break "the agent sent a line that is too long".into();
            }
            Ok(0) => break "the agent, or the bridge to it, closed the connection".into(),
            Err(error) => break error.to_string(),
            Ok(_) => {}
        }
        match serde_json::from_slice(&text) {
            Ok(Notice::Done { id, answer }) => pending.complete(id, Ok(answer)),
            Ok(Notice::Failed { id, why }) => pending.complete(id, Err(why)),
            Ok(Notice::Exit { number, exit }) => exits.forward(number, exit),
            Ok(Notice::Closing { why }) => break why,
            Err(error) => {
                let start = String::from_utf8_lossy(&text[..text.len().min(80)]).into_owned();
                break format!("invalid response from the agent: {start:?}: {error}");
            }
        }
    };
    pending.close(why);
}

impl ExitNotifications {
    fn forward(&self, number: u64, exit: Exit) {
        if number > self.last.get() {
            self.last.set(number);
            // The receiver may have been dropped.
            let _ = self.exits.send(exit);
        }
    }
}

async fn write_lines(
    mut writer: Box<dyn AsyncWrite + Unpin>,
    mut lines: mpsc::UnboundedReceiver<Vec<u8>>,
    pending: Rc<PendingRequests>,
) {
    while let Some(line) = lines.recv().await {
        let written = async {
            writer.write_all(&line).await?;
            writer.flush().await
        };
        if let Err(error) = written.await {
            return pending.close(error.to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Instant;
    use tokio::io::{DuplexStream, duplex};

    /// Serves the agent's end of each new stream, given the number of streams opened before.
    type Server = Rc<dyn Fn(usize, DuplexStream) -> LocalFuture<'static, ()>>;

    fn connect(server: Server) -> Connect {
        let opened = Cell::new(0);
        Rc::new(move || {
            let (near, end) = duplex(1 << 12);
            tokio::task::spawn_local(server(opened.get(), end));
            opened.set(opened.get() + 1);
            let (reader, writer) = tokio::io::split(near);
            Box::pin(async move { Ok(Stream { reader: Box::new(reader), writer: Box::new(writer) }) })
        })
    }

    fn hello() -> Answer {
        Answer::Hello(Box::new(Hello {
            version: VERSION,
            program: "0".into(),
            arch: "any".into(),
            hostname: "h".into(),
            boot: "b".into(),
            pid: 1,
            nodes: vec![NodeId::new("n1")],
            lease_ms: 60_000,
            features: Default::default(),
        }))
    }

    /// An agent that answers each request with the number of requests so far.
    async fn serve(end: DuplexStream, count: Rc<Cell<u64>>) {
        let (reader, mut writer) = tokio::io::split(end);
        let mut lines = BufReader::new(reader).lines();
        while let Ok(Some(text)) = lines.next_line().await {
            let NumberedRequest { id, request } = serde_json::from_str(&text).unwrap();
            let answer = match request {
                Request::Hello { .. } => hello(),
                _ => {
                    count.set(count.get() + 1);
                    Answer::Affected(count.get())
                }
            };
            if writer.write_all(&encode(&Notice::Done { id, answer })).await.is_err() {
                return;
            }
        }
    }

    fn silent() -> Server {
        Rc::new(|_, mut end| Box::pin(async move { while let Ok(1..) = end.read(&mut [0; 512]).await {} }))
    }

    fn new_client(work: Server, heal: Server) -> RpcClient {
        let (exits, _) = mpsc::unbounded_channel();
        RpcClient::new(NodeId::new("n1"), "s".into(), connect(work), connect(heal), exits)
    }

    async fn in_local<T>(act: impl Future<Output = T>) -> T {
        tokio::task::LocalSet::new().run_until(act).await
    }

    const SHORT: Duration = Duration::from_millis(600);

    #[tokio::test(flavor = "current_thread")]
    async fn a_broken_connection_is_opened_again() {
        in_local(async {
            let count = Rc::new(Cell::new(0));
            let server: Server = Rc::new(move |opened, mut end| {
                let count = count.clone();
                Box::pin(async move {
                    match opened {
                        0 => drop(end),
                        1 => drop(end.write_all(b"what is this?\n").await),
                        _ => serve(end, count).await,
                    }
                })
            });
            let client = new_client(server, silent());
            let answer = client.request(Request::Ping {}, Purpose::Work, Duration::from_secs(20)).await;
            assert_eq!(answer, Ok(Ok(Answer::Affected(1))));
            assert_eq!(client.hello().unwrap().hostname, "h");
        })
        .await;
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_request_is_answered_on_the_other_connection() {
        in_local(async {
            let count = Rc::new(Cell::new(0));
            let server: Server = Rc::new(move |_, end| Box::pin(serve(end, count.clone())));
            let client = new_client(silent(), server);
            let answer = client.request(Request::Ping {}, Purpose::Work, Duration::from_secs(20)).await;
            assert_eq!(answer, Ok(Ok(Answer::Affected(1))));
        })
        .await;
    }

    #[tokio::test(flavor = "current_thread")]
    async fn silence_garbage_and_refusals_are_errors_within_the_deadline() {
        in_local(async {
            let began = Instant::now();
            let client = new_client(silent(), silent());
            let why = client.request(Request::Ping {}, Purpose::Work, SHORT).await.unwrap_err();
            assert!(why.contains("no answer within 600ms"), "{why}");
            assert!(client.ping(Purpose::Heal, SHORT).await.is_err());

            let shell: Server = Rc::new(|_, mut end| {
                Box::pin(async move {
                    let _ = end.write_all(b"bash: elenchus: command not found\n").await;
                    // It keeps reading, as a shell does.
                    while let Ok(1..) = end.read(&mut [0; 512]).await {}
                })
            });
            let client = new_client(shell, silent());
            let why = client.request(Request::Ping {}, Purpose::Work, SHORT).await.unwrap_err();
            assert!(why.contains("command not found"), "{why}");

            let endless: Server = Rc::new(|_, mut end| {
                Box::pin(async move { while end.write_all(&[b'x'; 1 << 12]).await.is_ok() {} })
            });
            let client = new_client(endless, silent());
            let long = Duration::from_secs(30);
            let why = client.ping(Purpose::Work, long).await.unwrap_err();
            assert!(why.contains("is too long"), "{why}");

            let refused: Connect = Rc::new(|| Box::pin(async { Err(io::Error::other("h: no route")) }));
            let (exits, _) = mpsc::unbounded_channel();
            let client = RpcClient::new(NodeId::new("n1"), "s".into(), refused.clone(), refused, exits);
            let why = client.request(Request::Ping {}, Purpose::Work, SHORT).await.unwrap_err();
            assert!(why.contains("h: no route"), "{why}");
            assert!(began.elapsed() < Duration::from_secs(60));
        })
        .await;
    }

    #[tokio::test(flavor = "current_thread")]
    async fn an_exit_that_arrives_twice_is_forwarded_once() {
        let (exits, mut received) = mpsc::unbounded_channel();
        let notifications = ExitNotifications { last: Cell::new(0), exits };
        let exit = |pid| Exit {
            node: NodeId::new("n1"),
            pid,
            status: crate::local::Status::Exited(0),
            expected: false,
        };
        for (number, pid) in [(1, 10), (1, 10), (2, 11), (1, 10)] {
            notifications.forward(number, exit(pid));
        }
        assert_eq!(received.recv().await.unwrap().pid, 10);
        assert_eq!(received.recv().await.unwrap().pid, 11);
        assert!(received.try_recv().is_err());
    }
}
