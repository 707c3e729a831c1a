//! The task that keeps a session alive: it sends pings, and reconnects until the session expires.
//!
//! A request is never sent twice. One that is open when the connection breaks ends with an error,
//! and new ones wait for the next connection.

use super::wire::{Error, Op, Reply, Writer, status};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

// The request numbers that the protocol reserves.
const NOTIFICATION: i32 = -1;
const PING: i32 = -2;
const LOGIN: i32 = -4;

const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

type Answer = oneshot::Sender<Result<Reply, Error>>;
type Requests = mpsc::UnboundedReceiver<(Vec<u8>, Answer)>;

/// The ID and the password of a session. The default asks for a new one.
pub(super) type Credentials = (i64, [u8; 16]);

/// A session. Dropping it closes it, which deletes its ephemeral znodes.
pub(super) struct Connection {
    requests: mpsc::UnboundedSender<(Vec<u8>, Answer)>,
    shared: Arc<Shared>,
    /// The session timeout that the server granted.
    pub timeout: Duration,
    pub credentials: Credentials,
}

#[derive(Default)]
struct Shared {
    is_connected: AtomicBool,
    changed: Notify,
}

impl Connection {
    /// Makes one attempt to open a session. That of a `lease` is neither reconnected nor closed, but left to expire.
    pub(super) async fn open(
        address: String,
        login: Option<String>,
        timeout: Duration,
        lease: Option<Credentials>,
    ) -> Result<Self, Error> {
        let (shared, heard) = (Arc::<Shared>::default(), Instant::now());
        let mut task = Task {
            address,
            login,
            timeout,
            credentials: lease.unwrap_or_default(),
            is_lease: lease.is_some(),
            zxid: 0,
            heard,
            shared: shared.clone(),
        };
        let stream = task.connect().await?;
        let ((requests, receiver), timeout, credentials) =
            (mpsc::unbounded_channel(), task.timeout, task.credentials);
        tokio::spawn(task.run(stream, receiver));
        Ok(Connection { requests, shared, timeout, credentials })
    }

    pub(super) fn is_connected(&self) -> bool {
        self.shared.is_connected.load(Relaxed)
    }

    pub(super) async fn call(&self, op: Op<'_>) -> Result<Reply, Error> {
        let (answer, reply) = oneshot::channel();
        // If the task has ended, `answer` is dropped.
        _ = self.requests.send((op.encode(), answer));
        reply.await.unwrap_or(Err(Error::SessionExpired))
    }

    /// Waits until a watch fires, or may have been lost with its connection.
    pub(super) async fn changed(&self) {
        self.shared.changed.notified().await;
    }
}

struct Task {
    address: String,
    login: Option<String>,
    timeout: Duration,
    credentials: Credentials,
    is_lease: bool,
    /// The latest transaction seen. A server that is behind it refuses the session.
    zxid: i64,
    /// When the server last sent something.
    heard: Instant,
    shared: Arc<Shared>,
}

impl Task {
    /// Leaves time for two more connections before the session expires.
    fn silence_max(&self) -> Duration {
        self.timeout * 2 / 5
    }

    fn silent(&self) -> Error {
        Error::ConnectionLoss(format!("no response in {:?}", self.silence_max()))
    }

    async fn run(mut self, mut stream: TcpStream, mut requests: Requests) {
        loop {
            let mut open = VecDeque::new();
            let ended = self.serve(stream, &mut requests, &mut open).await;
            self.shared.is_connected.store(false, Relaxed);
            self.shared.changed.notify_one();
            let Err(error) = ended else { return };
            open.into_iter().for_each(|(_, answer)| _ = answer.send(Err(error.clone())));
            if self.is_lease || matches!(error, Error::SessionExpired | Error::AuthFailed) {
                return;
            }
            // A server that cannot be reached cannot report the expiry (ZOOKEEPER-4508).
            match timeout_at(self.heard + self.timeout * 7 / 5, self.reconnect()).await {
                Ok(Some(next)) => stream = next,
                _ => return,
            }
        }
    }

    /// `None` if the session has expired.
    async fn reconnect(&mut self) -> Option<TcpStream> {
        loop {
            match self.connect().await {
                Ok(stream) => return Some(stream),
                Err(Error::SessionExpired) => return None,
                Err(_) => sleep(RECONNECT_PAUSE).await,
            }
        }
    }

    async fn connect(&mut self) -> Result<TcpStream, Error> {
        let millis = i32::try_from(self.timeout.as_millis()).unwrap_or(i32::MAX);
        // The protocol's version comes first, and the flag refuses a read-only server.
        let hello = Writer::default().int(0).long(self.zxid).int(millis).long(self.credentials.0);
        let hello = Writer::default().bytes(&hello.bytes(&self.credentials.1).flag(false).0);
        let handshake = async {
            let (mut stream, mut received) = (TcpStream::connect(&self.address).await?, Vec::new());
            stream.set_nodelay(true)?;
            stream.write_all(&hello.0).await?;
            loop {
                receive(&mut stream, &mut received).await?;
                if let Some(reply) = Reply::split(&mut received) {
                    return Ok::<_, Error>((stream, reply));
                }
            }
        };
        let (stream, mut reply) =
            timeout(self.silence_max(), handshake).await.map_err(|_| self.silent())??;
        let (_version, granted, id) = (reply.int()?, reply.int()?, reply.long()?);
        if id == 0 || granted <= 0 {
            return Err(Error::SessionExpired);
        }
        self.credentials = (id, reply.bytes()?.try_into().map_err(|_| Error::Malformed)?);
        (self.timeout, self.heard) = (Duration::from_millis(granted as u64), Instant::now());
        self.shared.is_connected.store(true, Relaxed);
        Ok(stream)
    }

    /// Passes requests and replies until the connection fails or the session is closed.
    async fn serve(
        &mut self,
        mut stream: TcpStream,
        requests: &mut Requests,
        open: &mut VecDeque<(i32, Answer)>,
    ) -> Result<(), Error> {
        let frame = |xid, op: &[u8]| Writer::default().bytes(&Writer::default().int(xid).raw(op).0).0;
        let login = self.login.as_ref().map(|login| frame(LOGIN, &Op::Login(login).encode()));
        let (mut unsent, mut received) = (login.unwrap_or_default(), Vec::new());
        let (mut reader, mut writer) = stream.split();
        let (mut xid, mut is_closing) = (0, false);
        let ping_interval = (self.timeout * 3 / 20).min(Duration::from_secs(10));
        let mut sent = Instant::now();
        while !(is_closing && open.is_empty()) {
            tokio::select! {
                // After a stall of this process, replies that have arrived disprove the silence.
                biased;
                result = receive(&mut reader, &mut received) => {
                    result?;
                    self.heard = Instant::now();
                    while let Some(reply) = Reply::split(&mut received) {
                        self.deliver(reply, open)?;
                    }
                }
                count = writer.write(&unsent), if !unsent.is_empty() => {
                    unsent.drain(..count?);
                    sent = Instant::now();
                }
                request = requests.recv(), if !is_closing => {
                    is_closing = request.is_none();
                    if is_closing && self.is_lease {
                        break;
                    }
                    let (op, answer) = request.unwrap_or_else(|| (Op::Close.encode(), oneshot::channel().0));
                    xid = xid % i32::MAX + 1;
                    unsent.extend(frame(xid, &op));
                    open.push_back((xid, answer));
                }
                () = sleep_until(self.heard + self.silence_max()) => return Err(self.silent()),
                () = sleep_until(sent + ping_interval), if unsent.is_empty() => {
                    unsent = frame(PING, &Op::Ping.encode());
                }
            }
        }
        Ok(())
    }

    fn deliver(&mut self, mut reply: Reply, open: &mut VecDeque<(i32, Answer)>) -> Result<(), Error> {
        let (xid, zxid, status) = (reply.int()?, reply.long()?, status(reply.int()?));
        match (xid, status) {
            (_, Err(error @ (Error::SessionExpired | Error::AuthFailed))) => return Err(error),
            (NOTIFICATION, _) => self.shared.changed.notify_one(),
            (PING | LOGIN, _) => {}
            // The server answers in order.
            (_, status) if open.front().is_some_and(|(oldest, _)| *oldest == xid) => {
                self.zxid = self.zxid.max(zxid);
                let (_, answer) = open.pop_front().expect("it has a front");
                _ = answer.send(status.map(|()| reply));
            }
            _ => return Err(Error::Malformed),
        }
        Ok(())
    }
}

async fn receive(reader: &mut (impl AsyncReadExt + Unpin), received: &mut Vec<u8>) -> Result<(), Error> {
    received.reserve(4096);
    match reader.read_buf(received).await? {
        0 => Err(Error::ConnectionLoss("the server closed it".into())),
        _ => Ok(()),
    }
}
