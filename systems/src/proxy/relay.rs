//! Forwards one connection between a client and a node, and disrupts it.
//!
//! Each side receives a prefix of what the other sent. A stream that lost bytes always ends with a reset:
//! after an orderly close, a truncated message could pass for a complete one. Only a call fault, which knows where a
//! message ends, may close it or edit it.

use super::calls::Side;
use super::cut::{self, Cut};
use super::faults::{Fate, Hold, NodeFaults, Part};
use super::strike::Strike;
use super::tap::Tap;
use elenchus_core::call_fault::Action;
use std::borrow::Cow;
use std::future::pending;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::time::{sleep, timeout};

const BUFFER: usize = 16 << 10;
/// How many bytes are delivered together with a delayed request.
const DELAYED_MAX: usize = 16 << 20;
/// How long healing waits for a node to accept a delayed request.
const FLUSH_MAX: Duration = Duration::from_secs(1);
/// How long the connection stays open after a delayed request whose client has left. Many servers
/// cancel a request when its connection closes.
const LINGER: Duration = Duration::from_millis(500);

/// Why forwarding ended before both sides had closed.
enum Stop {
    /// A connection failed.
    Broken,
    /// A fault ends the connection at this request.
    Fault { request: Vec<u8>, part: Part, is_silent: bool, hold: Hold },
    /// A call fault ends it.
    Call(Box<Strike>),
}

/// Those who observe a connection.
pub(super) struct Observers<'o> {
    /// Counts what the client sends.
    pub requests: &'o AtomicU64,
    /// Only the connections of an application have one.
    pub tap: Option<Tap>,
}

impl Observers<'_> {
    fn watch<'b>(&self, side: Side, bytes: &'b [u8]) -> (Cow<'b, [u8]>, Option<Cut>) {
        if side == Side::Client {
            self.requests.fetch_add(1, Ordering::Relaxed);
        }
        self.tap.as_ref().map_or((bytes.into(), None), |tap| tap.watch(side, bytes))
    }
}

impl From<io::Error> for Stop {
    fn from(_: io::Error) -> Stop {
        Stop::Broken
    }
}

/// Forwards until both sides have closed.
pub(super) async fn relay(
    mut client: TcpStream,
    mut node: TcpStream,
    faults: &NodeFaults,
    observers: &Observers<'_>,
) {
    match forward(&mut client, &mut node, faults, observers).await {
        Ok(()) => {}
        Err(Stop::Broken) => reset([client, node]),
        Err(Stop::Call(strike)) => cut::end(client, node, &strike).await,
        Err(Stop::Fault { request, part, is_silent, hold }) => {
            let lost = async {
                match part {
                    Part::Request => lose_request(&mut client, is_silent, &hold).await,
                    Part::Reply => {
                        lose_reply((&mut client, &mut node), &request, is_silent, &hold, observers).await
                    }
                }
            };
            tokio::select! {
                biased;
                () = hold.healed() => {}
                _ = lost => {}
            }
            reset([client, node]);
        }
    }
}

/// Closes connections with a TCP reset.
pub(super) fn reset<const N: usize>(streams: [TcpStream; N]) {
    for stream in streams {
        // It fails only on a connection that is reset already.
        let _ = stream.set_zero_linger();
    }
}

async fn forward(
    client: &mut TcpStream,
    node: &mut TcpStream,
    faults: &NodeFaults,
    observers: &Observers<'_>,
) -> Result<(), Stop> {
    client.set_nodelay(true)?;
    node.set_nodelay(true)?;
    let ((mut from_client, mut to_client), (mut from_node, mut to_node)) = (client.split(), node.split());
    // A write that fails has consumed the node's reset, and the next read would see an orderly close.
    let is_node_reset = AtomicBool::new(false);
    let requests = async {
        let mut buffer = vec![0; BUFFER];
        loop {
            let length = from_client.read(&mut buffer).await?;
            if length == 0 {
                observers.tap.iter().for_each(Tap::close);
                let _ = to_node.shutdown().await;
                return Ok(());
            }
            let (request, cut) = observers.watch(Side::Client, &buffer[..length]);
            let request = &*request;
            if let Some(Cut { at, strike }) = cut {
                // The fault happens even if the node is gone.
                let _ = to_node.write_all(&request[..at]).await;
                return Err(Stop::Call(Box::new(strike)));
            }
            let stop = |part, is_silent, hold| Stop::Fault { request: request.into(), part, is_silent, hold };
            let sent = match faults.draw() {
                None => to_node.write_all(request).await,
                Some((Fate::Delayed(by), hold)) => {
                    delay(request.into(), by, &from_client, &mut to_node, hold).await?;
                    Ok(())
                }
                Some((Fate::Lost(part), hold)) => return Err(stop(part, true, hold)),
                Some((Fate::Reset(part), hold)) => return Err(stop(part, false, hold)),
            };
            if sent.is_err() {
                // What the node sent before is still delivered.
                is_node_reset.store(true, Ordering::Relaxed);
                return Ok(());
            }
        }
    };
    let replies = async {
        let mut buffer = vec![0; BUFFER];
        loop {
            let length = from_node.read(&mut buffer).await?;
            if length == 0 && is_node_reset.load(Ordering::Relaxed) {
                return Err(Stop::Broken);
            }
            let (reply, cut) = observers.watch(Side::Server, &buffer[..length]);
            let mut reply = &*reply;
            if let Some(Cut { at, strike }) = cut {
                let _ = to_client.write_all(&reply[..at]).await;
                if strike.fault.action != Action::DelayReply {
                    return Err(Stop::Call(Box::new(strike)));
                }
                cut::delay(&strike).await;
                reply = &reply[at..];
            }
            // A client that has left is no error here: its delayed request is still to be delivered.
            if to_client.write_all(reply).await.is_err() || length == 0 {
                let _ = to_client.shutdown().await;
                return Ok(());
            }
        }
    };
    tokio::try_join!(requests, replies).map(drop)
}

/// Delivers a request after a delay, or when healing begins, whether or not its client still waits.
async fn delay(
    mut request: Vec<u8>,
    by: Duration,
    client: &ReadHalf<'_>,
    node: &mut WriteHalf<'_>,
    hold: Hold,
) -> Result<(), Stop> {
    hold.count();
    let _ = timeout(by, hold.healed()).await;
    // What the client has sent meanwhile may be the rest of the request, and must not outlast healing either.
    let has_left = loop {
        match client.try_read_buf(&mut request) {
            Ok(0) => break Ok(true),
            Ok(_) if request.len() < DELAYED_MAX => {}
            Ok(_) => break Ok(false),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => break Ok(false),
            Err(_) => break Err(Stop::Broken),
        }
    };
    let overdue = async {
        hold.healed().await;
        sleep(FLUSH_MAX).await;
    };
    tokio::select! {
        sent = node.write_all(&request) => sent?,
        () = overdue => return Err(Stop::Broken),
    }
    if !matches!(has_left, Ok(false)) {
        let _ = timeout(LINGER, hold.healed()).await;
    }
    has_left.map(drop)
}

/// If it is silent, returns only when the client gives up.
async fn lose_request(client: &mut TcpStream, is_silent: bool, hold: &Hold) -> io::Result<()> {
    hold.count();
    if is_silent {
        tokio::io::copy(client, &mut tokio::io::sink()).await?;
    }
    Ok(())
}

/// Delivers the request and waits for the beginning of its reply; if it is silent, also until the
/// client gives up.
async fn lose_reply(
    (client, node): (&mut TcpStream, &mut TcpStream),
    request: &[u8],
    is_silent: bool,
    hold: &Hold,
    observers: &Observers<'_>,
) -> io::Result<()> {
    let (mut from_node, mut to_node) = node.split();
    // The request may have further parts.
    let requests = async {
        to_node.write_all(request).await?;
        tokio::io::copy(client, &mut to_node).await?;
        to_node.shutdown().await
    };
    let reply = async {
        let mut beginning = Vec::with_capacity(BUFFER);
        if from_node.read_buf(&mut beginning).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        hold.count();
        // It tells whether a write has taken effect.
        observers.tap.iter().for_each(Tap::close);
        observers.watch(Side::Server, &beginning);
        Ok(())
    };
    if is_silent {
        return tokio::try_join!(requests, reply).map(drop);
    }
    let failed = async {
        requests.await?;
        pending().await
    };
    tokio::select! {
        ended = reply => ended,
        ended = failed => ended,
    }
}
