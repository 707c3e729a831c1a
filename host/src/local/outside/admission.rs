//! Keeps the other users of this machine out of the ports that lead to a trial's nodes.

use crate::local::warn;
use crate::peers::{Peer, Peers};
use crate::redirect::guard::{Event, Events};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Mutex, Once, PoisonError};

pub(super) struct Admission {
    peers: Peers,
    sockets: Mutex<OwnSockets>,
    warning: Once,
}

/// The sockets that the application has connected. It may run as any user, and may close one before it is accepted.
struct OwnSockets {
    events: Events,
    cookies: BTreeSet<u64>,
}

impl Admission {
    pub fn new(peers: Peers, events: Events) -> Admission {
        let sockets = Mutex::new(OwnSockets { events, cookies: BTreeSet::new() });
        Admission { peers, sockets, warning: Once::new() }
    }

    pub fn admits(&self, local: SocketAddr, remote: SocketAddr) -> bool {
        match self.peers.of(local, remote) {
            Peer::Trusted => true,
            Peer::Other { cookie } if self.is_own(cookie) => true,
            Peer::Other { .. } => {
                let why = "only the user who has started the trial can use its servers";
                self.warning.call_once(|| warn(format_args!("refused a connection to {local}: {why}")));
                false
            }
            Peer::Elsewhere => false,
        }
    }

    fn is_own(&self, cookie: u64) -> bool {
        let OwnSockets { events, cookies } =
            &mut *self.sockets.lock().unwrap_or_else(PoisonError::into_inner);
        for event in events.read() {
            if let Event::Opened(cookie) = event {
                cookies.insert(cookie);
            }
        }
        cookies.remove(&cookie)
    }
}
