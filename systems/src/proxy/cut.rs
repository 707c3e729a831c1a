//! What a call fault does to its connection, once everything before its message has been delivered.

use super::calls::http_refusal;
use super::relay::reset;
use super::strike::Strike;
use elenchus_core::call_fault::Action;
use std::time::Duration;
use tokio::io::{AsyncWriteExt, copy, sink};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// A reply is held until its caller gives up, or for this long, which outlasts a timeout of ten seconds.
pub const DELAY_MAX: Duration = Duration::from_secs(11);
/// A silence outlasts a timeout of thirty seconds.
pub const SILENCE_MAX: Duration = Duration::from_secs(35);
/// How long a closed connection accepts the client's further bytes. Unread ones would turn the close into a reset.
const DRAINING_MAX: Duration = Duration::from_secs(2);

/// A fault at a message in the bytes that were just read.
pub(super) struct Cut {
    /// How many of those bytes belong to earlier messages.
    pub at: usize,
    pub strike: Strike,
}

/// Returns when a delayed reply is due.
pub(super) async fn delay(strike: &Strike) {
    let _ = timeout(DELAY_MAX, strike.ended()).await;
    strike.end();
}

/// Ends a connection in the way of its fault.
pub(super) async fn end(mut client: TcpStream, mut node: TcpStream, strike: &Strike) {
    match strike.fault.action {
        Action::LoseRequest | Action::LoseReply | Action::DelayReply => {
            strike.end();
            drop(node);
            close(client).await;
        }
        Action::Http429 | Action::Http503 => {
            strike.end();
            drop(node);
            let response = http_refusal(strike.fault.action, &strike.fault.call);
            let _ = client.write_all(response.as_bytes()).await;
            close(client).await;
        }
        // They edit the traffic, and never cut it.
        Action::Conflict | Action::ReadOnly => {}
        Action::Reset => {
            strike.end();
            reset([client, node]);
        }
        Action::Silence => {
            tokio::select! {
                () = discard(&mut client) => strike.give_up(),
                _ = timeout(SILENCE_MAX, strike.ended()) => strike.end(),
            }
            reset([client, node]);
        }
        Action::KillCaller => {
            tokio::select! {
                () = discard(&mut client) => {}
                () = strike.ended() => {}
            }
        }
        Action::Restart | Action::Outage | Action::Failover => {
            // The client gets the server's last words, such as PostgreSQL's `FATAL: terminating connection`.
            tokio::select! {
                _ = copy(&mut node, &mut client) => {}
                () = strike.ended() => {}
            }
            drop(node);
            close(client).await;
        }
    }
}

/// Returns when the client has closed or reset its connection.
async fn discard(client: &mut TcpStream) {
    let _ = copy(client, &mut sink()).await;
}

async fn close(mut client: TcpStream) {
    let _ = client.shutdown().await;
    let _ = timeout(DRAINING_MAX, discard(&mut client)).await;
}
