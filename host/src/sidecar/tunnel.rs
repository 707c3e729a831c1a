//! Many connections over one byte stream, which ends when either side has been silent for a lease.
//!
//! Opening a connection is answered, so that a refusal is known before anything is sent. A connection that loses
//! bytes ends with a reset. Each has its own window: a paused server holds up no other connection.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, BufWriter};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// The most bytes in a frame.
const PAYLOAD_MAX: usize = 32 << 10;
/// How many frames of a connection may be on their way. They are acknowledged in batches of half as many.
const WINDOW: usize = 64;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// The payload is the address.
    Open,
    Opened,
    /// The payload is the reason.
    Refused,
    Data,
    Acknowledged,
    End,
    Reset,
    Ping,
}

const KINDS: [Kind; 8] = [
    Kind::Open,
    Kind::Opened,
    Kind::Refused,
    Kind::Data,
    Kind::Acknowledged,
    Kind::End,
    Kind::Reset,
    Kind::Ping,
];

struct Frame {
    kind: Kind,
    channel: u32,
    payload: Vec<u8>,
}

/// One end of a tunnel.
#[derive(Clone)]
pub(crate) struct Tunnel(Arc<Shared>);

struct Shared {
    outgoing: UnboundedSender<Frame>,
    channels: Mutex<BTreeMap<u32, Inbox>>,
    next: AtomicU32,
    /// Notified of each frame of a connection that arrives.
    received: Notify,
    /// Whether nothing was sent since then.
    is_silent: AtomicBool,
}

struct Inbox {
    frames: UnboundedSender<Frame>,
    window: Arc<Semaphore>,
}

impl Drop for Inbox {
    fn drop(&mut self) {
        self.window.close();
    }
}

/// Ends all connections when nothing carries their frames any more.
struct Closing(Tunnel);

impl Drop for Closing {
    fn drop(&mut self) {
        self.0.channels().clear();
    }
}

/// One connection. Dropping it resets the other end.
pub(crate) struct Channel {
    tunnel: Tunnel,
    id: u32,
    frames: UnboundedReceiver<Frame>,
    window: Arc<Semaphore>,
}

impl Tunnel {
    /// The tunnel over this stream, and the future that carries its frames and returns why it has ended. `accept`
    /// gets each connection that the other end opens, with its address.
    pub fn new(
        stream: impl AsyncRead + AsyncWrite,
        lease: Duration,
        accept: impl Fn(Channel, String),
    ) -> (Tunnel, impl Future<Output = io::Error>) {
        let (outgoing, frames) = unbounded_channel();
        let tunnel = Tunnel(Arc::new(Shared {
            outgoing,
            channels: Mutex::default(),
            next: AtomicU32::new(0),
            received: Notify::new(),
            is_silent: AtomicBool::new(false),
        }));
        let closing = Closing(tunnel.clone());
        let carry = async move {
            let Closing(own) = &closing;
            let (reader, writer) = tokio::io::split(stream);
            let Err(why) = tokio::select! {
                ended = own.receive(reader, lease, accept) => ended,
                ended = transmit(writer, frames) => ended,
                ended = own.ping(lease / 5) => ended,
            };
            why
        };
        (tunnel, carry)
    }

    /// Connects the other end to an address. After an error, nothing was sent there.
    pub async fn open(&self, address: &str) -> io::Result<Channel> {
        let mut channel = self.channel(self.0.next.fetch_add(1, Ordering::Relaxed));
        channel.send(Kind::Open, address.into())?;
        match channel.frames.recv().await {
            Some(Frame { kind: Kind::Opened, .. }) => Ok(channel),
            Some(Frame { payload, .. }) => {
                Err(io::Error::new(io::ErrorKind::ConnectionRefused, String::from_utf8_lossy(&payload)))
            }
            None => Err(closed()),
        }
    }

    /// Sends something soon after each arrival, until the tunnel ends. If a jump host leaves Nagle's algorithm on, its
    /// next frame would otherwise wait 40 ms for a delayed ACK.
    pub async fn acknowledge_promptly(&self) -> io::Result<Never> {
        loop {
            self.0.received.notified().await;
            tokio::time::sleep(Duration::from_millis(1)).await;
            if self.0.is_silent.load(Ordering::Relaxed) {
                self.send(Kind::Ping, 0, Vec::new())?;
            }
        }
    }

    fn channels(&self) -> MutexGuard<'_, BTreeMap<u32, Inbox>> {
        self.0.channels.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn channel(&self, id: u32) -> Channel {
        let ((sender, frames), window) = (unbounded_channel(), Arc::new(Semaphore::new(WINDOW)));
        self.channels().insert(id, Inbox { frames: sender, window: window.clone() });
        Channel { tunnel: self.clone(), id, frames, window }
    }

    fn send(&self, kind: Kind, channel: u32, payload: Vec<u8>) -> io::Result<()> {
        self.0.is_silent.store(false, Ordering::Relaxed);
        self.0.outgoing.send(Frame { kind, channel, payload }).map_err(|_| closed())
    }

    async fn ping(&self, interval: Duration) -> io::Result<Never> {
        loop {
            self.send(Kind::Ping, 0, Vec::new())?;
            tokio::time::sleep(interval).await;
        }
    }

    async fn receive(
        &self,
        reader: impl AsyncRead + Unpin,
        lease: Duration,
        accept: impl Fn(Channel, String),
    ) -> io::Result<Never> {
        let mut reader = BufReader::new(reader);
        loop {
            let silent = |_| io::Error::other(format!("no message for {lease:?}"));
            let frame = tokio::time::timeout(lease, read_frame(&mut reader)).await.map_err(silent)??;
            if frame.kind != Kind::Ping {
                self.0.is_silent.store(true, Ordering::Relaxed);
                self.0.received.notify_one();
            }
            match frame.kind {
                Kind::Ping => {}
                Kind::Open => {
                    accept(self.channel(frame.channel), String::from_utf8_lossy(&frame.payload).into())
                }
                Kind::Reset => drop(self.channels().remove(&frame.channel)),
                kind => match self.channels().get(&frame.channel) {
                    Some(inbox) if kind == Kind::Acknowledged => inbox.window.add_permits(WINDOW / 2),
                    Some(inbox) => drop(inbox.frames.send(frame)),
                    None => {}
                },
            }
        }
    }
}

type Never = std::convert::Infallible;

fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, "the relay's stream has ended")
}

async fn read_frame(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<Frame> {
    let kind = KINDS.get(usize::from(reader.read_u8().await?));
    let (channel, length) = (reader.read_u32().await?, reader.read_u32().await? as usize);
    let kind = *kind.filter(|_| length <= PAYLOAD_MAX).ok_or(io::ErrorKind::InvalidData)?;
    let mut payload = vec![0; length];
    reader.read_exact(&mut payload).await?;
    Ok(Frame { kind, channel, payload })
}

async fn transmit(
    writer: impl AsyncWrite + Unpin,
    mut frames: UnboundedReceiver<Frame>,
) -> io::Result<Never> {
    let mut writer = BufWriter::new(writer);
    while let Some(Frame { kind, channel, payload }) = frames.recv().await {
        writer.write_u8(kind as u8).await?;
        writer.write_u32(channel).await?;
        writer.write_u32(payload.len() as u32).await?;
        writer.write_all(&payload).await?;
        if frames.is_empty() {
            writer.flush().await?;
        }
    }
    Err(closed())
}

impl Channel {
    fn send(&self, kind: Kind, payload: Vec<u8>) -> io::Result<()> {
        self.tunnel.send(kind, self.id, payload)
    }

    /// Answers the other end's [`Tunnel::open`]. Returns the connection, unless it has failed.
    pub fn answer<S>(&self, connected: io::Result<S>) -> Option<S> {
        // An error means that the tunnel has ended, which forwarding notices too.
        let _ = match &connected {
            Ok(_) => self.send(Kind::Opened, Vec::new()),
            Err(why) => self.send(Kind::Refused, why.to_string().into()),
        };
        connected.ok()
    }

    /// Forwards in both directions until both have ended in order, or one has failed.
    pub async fn forward(mut self, stream: impl AsyncRead + AsyncWrite) -> io::Result<()> {
        let (mut reader, mut writer) = tokio::io::split(stream);
        let Channel { tunnel, id, frames, window } = &mut self;
        // A write that fails has consumed the peer's reset, and the next read would see an orderly close.
        let is_reset = AtomicBool::new(false);
        let send = async {
            let mut buffer = vec![0; PAYLOAD_MAX];
            loop {
                match reader.read(&mut buffer).await? {
                    0 if is_reset.load(Ordering::Relaxed) => {
                        return Err(io::ErrorKind::ConnectionReset.into());
                    }
                    0 => return tunnel.send(Kind::End, *id, Vec::new()),
                    length => {
                        window.acquire().await.map_err(|_| closed())?.forget();
                        tunnel.send(Kind::Data, *id, buffer[..length].into())?;
                    }
                }
            }
        };
        let deliver = async {
            for count in 1_usize.. {
                let frame = frames.recv().await.ok_or_else(closed)?;
                if frame.kind == Kind::End {
                    let _ = writer.shutdown().await;
                    break;
                }
                if writer.write_all(&frame.payload).await.is_err() {
                    is_reset.store(true, Ordering::Relaxed);
                    break;
                }
                if count % (WINDOW / 2) == 0 {
                    tunnel.send(Kind::Acknowledged, *id, Vec::new())?;
                }
            }
            Ok(())
        };
        tokio::try_join!(send, deliver).map(drop)
    }

    /// As [`Channel::forward`]. The socket is reset unless that ends in order, also if the future is dropped.
    pub async fn forward_tcp(self, stream: TcpStream) {
        struct Reset(Option<TcpStream>);
        impl Drop for Reset {
            fn drop(&mut self) {
                // It fails only on a connection that is reset already.
                let _ = self.0.as_ref().map(TcpStream::set_zero_linger);
            }
        }
        let _ = stream.set_nodelay(true);
        let mut reset = Reset(None);
        if self.forward(reset.0.insert(stream)).await.is_ok() {
            reset.0 = None;
        }
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.tunnel.channels().remove(&self.id);
        let _ = self.send(Kind::Reset, Vec::new());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    const LEASE: Duration = Duration::from_secs(60);

    /// A tunnel whose other end connects to TCP addresses.
    fn tunnel() -> Tunnel {
        let (near, far) = tokio::io::duplex(1 << 16);
        let connect = |channel: Channel, address: String| {
            tokio::spawn(async move {
                let Some(server) = channel.answer(TcpStream::connect(address).await) else { return };
                channel.forward_tcp(server).await;
            });
        };
        tokio::spawn(Tunnel::new(far, LEASE, connect).1);
        let (tunnel, carry) = Tunnel::new(near, LEASE, |_, _| {});
        tokio::spawn(carry);
        tunnel
    }

    /// A client and its server, connected through the tunnel.
    async fn connection(tunnel: &Tunnel) -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let channel = tunnel.open(&address.to_string()).await.unwrap();
        let server = listener.accept().await.unwrap().0;
        let client = TcpStream::connect(address).await.unwrap();
        tokio::spawn(channel.forward_tcp(listener.accept().await.unwrap().0));
        (client, server)
    }

    #[tokio::test]
    async fn a_refusal_an_orderly_close_and_a_reset_stay_distinct() {
        let tunnel = tunnel();
        let bound = tokio::net::TcpSocket::new_v4().unwrap();
        bound.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let refused = tunnel.open(&bound.local_addr().unwrap().to_string()).await.err().unwrap();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        for is_reset in [false, true] {
            let (mut client, mut server) = connection(&tunnel).await;
            server.write_all(b"half a rep").await.unwrap();
            client.read_exact(&mut [0; 10]).await.unwrap();
            if is_reset {
                server.set_zero_linger().unwrap();
            }
            drop(server);
            assert_eq!(client.read(&mut [0]).await.is_err(), is_reset);
        }
    }

    #[tokio::test]
    async fn a_server_that_does_not_read_holds_up_only_its_own_client() {
        let tunnel = tunnel();
        let (mut stalled, mut paused) = connection(&tunnel).await;
        let sent: Vec<u8> = (0..=250).cycle().take(1 << 16).collect::<Vec<u8>>().repeat(512);
        let expected = sent.clone();
        let sending = tokio::spawn(async move { stalled.write_all(&sent).await.unwrap() });
        let (mut client, mut server) = connection(&tunnel).await;
        for round in 0..1_000 {
            client.write_u32(round).await.unwrap();
            assert_eq!(server.read_u32().await.unwrap(), round);
        }
        assert!(!sending.is_finished(), "the window must bound what is buffered");
        let mut received = Vec::new();
        paused.read_to_end(&mut received).await.unwrap();
        assert!(received == expected);
    }

    #[tokio::test]
    async fn a_silent_peer_ends_the_tunnel_after_the_lease() {
        let (near, _silent) = tokio::io::duplex(1 << 16);
        let (tunnel, carry) = Tunnel::new(near, Duration::from_millis(50), |_, _| {});
        let (why, opened) = tokio::join!(carry, tunnel.open("anywhere"));
        assert_eq!(why.to_string(), "no message for 50ms");
        assert!(opened.is_err() && tunnel.open("anywhere").await.is_err());
    }
}
