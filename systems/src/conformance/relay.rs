//! A TCP relay between a client and its running node, which breaks their connections at a chosen point.

use crate::exec::Node;
use crate::proxy::{ConnectionProxy, Dialer};
use elenchus_core::random::Seed;
use elenchus_host::redirect::Redirects;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::future::pending;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// What the client sees of a broken connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Symptom {
    /// It is closed.
    HangUp,
    /// It stays open, and nothing arrives.
    Silence,
}

impl Symptom {
    pub(super) fn describe(self) -> &'static str {
        match self {
            Symptom::HangUp => "the connection closed",
            Symptom::Silence => "the connection went silent",
        }
    }
}

/// Where the connections break. They stay broken.
#[derive(Clone, Copy, Debug)]
pub(super) struct Break {
    /// The number of the first reply that is lost, from 1; with 0 the next request is lost.
    pub reply: u32,
    pub symptom: Symptom,
    /// Whether new connections work afterwards, so that a client can retry.
    pub heals: bool,
}

/// The relay. Dropping it closes all its connections.
pub(super) struct Relay {
    /// The node, with the relay's addresses.
    pub node: Node,
    /// Leads a program to the relay if it connects to the addresses that the servers advertise.
    pub redirects: Redirects,
    state: Rc<State>,
    _listeners: JoinSet<()>,
}

#[derive(Default)]
struct State {
    planned: Cell<Option<Break>>,
    /// The replies since the break was planned, on all connections.
    replies: Cell<u32>,
    broken: Cell<Option<Break>>,
    holds_replies: Cell<bool>,
    released: Notify,
    is_used: Cell<bool>,
    is_used_after_break: Cell<bool>,
    /// Ends the forwarding on all open connections.
    cut: Notify,
}

impl Relay {
    /// `cluster` has the addresses of all nodes, as far as they are known.
    pub(super) async fn start(to: &Node, cluster: Vec<String>) -> io::Result<Relay> {
        let mut node = to.clone();
        let state = Rc::new(State::default());
        let mut listeners = JoinSet::new();
        let mut redirects = Redirects::default();
        for address in BTreeSet::from_iter(to.addresses.values().chain(&cluster)) {
            let listener = TcpListener::bind("127.0.0.1:0").await?;
            let local = listener.local_addr()?;
            redirects.add(address, local.port());
            for (name, _) in to.addresses.iter().filter(|(_, own)| *own == address) {
                node.addresses.insert(name.clone(), local.to_string());
            }
            listeners.spawn_local(accept(listener, address.clone(), state.clone()));
        }
        node.ip = "127.0.0.1".into();
        Ok(Relay { node, redirects, state, _listeners: listeners })
    }

    /// Closes the open connections. New ones work.
    pub(super) fn close_connections(&self) {
        self.state.cut.notify_waiters();
    }

    /// Keeps the node's replies back, or delivers them.
    pub(super) fn hold_replies(&self, holds: bool) {
        self.state.holds_replies.set(holds);
        self.state.released.notify_waiters();
    }

    pub(super) fn plan(&self, planned: Break) {
        self.state.planned.set(Some(planned));
    }

    /// Whether the planned break has happened.
    pub(super) fn is_broken(&self) -> bool {
        self.state.broken.get().is_some()
    }

    /// Whether the client has sent anything through the relay.
    pub(super) fn is_used(&self) -> bool {
        self.state.is_used.get()
    }

    /// Whether the client has sent anything to the node on a connection that it opened after the break.
    pub(super) fn is_used_after_break(&self) -> bool {
        self.state.is_used_after_break.get()
    }

    /// A proxy that leads a built-in client to this relay. Unlike the relay's addresses, it leaves the client
    /// the node's own name for TLS, and does not redirect an address that is not one of the node's.
    pub(super) fn proxy(&self, to: &Node) -> io::Result<ConnectionProxy> {
        let routes = to.addresses.values().cloned().zip(self.node.addresses.values().cloned());
        let routes: Vec<(String, String)> = routes.collect();
        let dialer: Dialer = Arc::new(move |_, address| {
            let relayed = routes.iter().find(|(direct, _)| *direct == address);
            Box::pin(TcpStream::connect(relayed.map_or(address, |(_, relayed)| relayed.clone())))
        });
        Ok(ConnectionProxy::start(Seed(0))?.with_dialer(dialer))
    }
}

impl State {
    /// Breaks the connections if the planned point is reached; returns whether they are broken.
    fn breaks(&self) -> bool {
        if let Some(planned) = self.planned.get().filter(|planned| planned.reply == self.replies.get()) {
            self.broken.set(Some(planned));
            self.cut.notify_waiters();
        }
        self.broken.get().is_some()
    }
}

async fn accept(listener: TcpListener, to: String, state: Rc<State>) {
    let mut connections = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        connections.spawn_local(relay(client, to.clone(), state.clone()));
    }
}

async fn relay(mut client: TcpStream, to: String, state: Rc<State>) {
    let Ok(mut node) = TcpStream::connect(to).await else { return };
    match state.broken.get() {
        None => tokio::select! {
            _ = forward(&mut client, &mut node, &state) => {}
            () = state.cut.notified() => {}
        },
        Some(Break { heals: true, .. }) => {
            let (mut from_client, mut to_client) = client.split();
            let (mut from_node, mut to_node) = node.split();
            let requests = async {
                if from_client.peek(&mut [0]).await? > 0 {
                    state.is_used_after_break.set(true);
                }
                copy(&mut from_client, &mut to_node).await
            };
            tokio::select! {
                _ = requests => return,
                _ = copy(&mut from_node, &mut to_client) => return,
            }
        }
        Some(_) => {}
    }
    let Some(broken) = state.broken.get() else { return };
    if broken.symptom == Symptom::HangUp {
        drop(client);
    }
    // The node's side stays open: some servers cancel a request when its connection closes.
    pending().await
}

/// Forwards bytes until the node closes the connection or the planned break is reached.
async fn forward(client: &mut TcpStream, node: &mut TcpStream, state: &State) -> io::Result<()> {
    client.set_nodelay(true)?;
    node.set_nodelay(true)?;
    let (mut request, mut reply) = ([0; 8192], [0; 8192]);
    let (mut is_sending, mut awaits_reply) = (true, false);
    loop {
        tokio::select! {
            read = client.read(&mut request), if is_sending => match read? {
                0 => {
                    is_sending = false;
                    node.shutdown().await?;
                }
                _ if state.breaks() => return Ok(()),
                length => {
                    state.is_used.set(true);
                    awaits_reply = true;
                    node.write_all(&request[..length]).await?;
                }
            },
            read = node.read(&mut reply) => {
                let length = read?;
                // The protocol is unknown, so a reply is whatever the node sends first after the client.
                if length > 0 && std::mem::take(&mut awaits_reply) && state.planned.get().is_some() {
                    state.replies.set(state.replies.get() + 1);
                    state.breaks();
                }
                if length == 0 || state.broken.get().is_some() {
                    return Ok(());
                }

                while state.holds_replies.get() {
                    state.released.notified().await;
                }
                client.write_all(&reply[..length]).await?;
            }
        }
    }
}
