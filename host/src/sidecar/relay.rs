//! Connects clients to pods, containers and SSH hosts that this machine has no route to.
//!
//! `kubectl port-forward` and `ssh -L` accept a connection before they know whether the server does, which would turn every
//! definite failure into an indeterminate one.

use crate::sidecar::tunnel::Tunnel;
use elenchus_core::process::NodeId;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::net::{TcpListener, TcpStream};

/// The ways to the nodes of a trial.
#[derive(Clone, Default)]
pub struct Relay(Arc<Mutex<BTreeMap<NodeId, Entrance>>>);

#[derive(Clone)]
struct Entrance {
    /// The node's `{ip}`. For a pod it is the DNS name, which its replacements have too.
    host: String,
    /// The tunnel and the address that the node listens on, while the tunnel is open.
    open: Option<(Tunnel, IpAddr)>,
}

impl Relay {
    fn entrances(&self) -> MutexGuard<'_, BTreeMap<NodeId, Entrance>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn open(&self, node: NodeId, host: String, tunnel: Tunnel, address: IpAddr) {
        self.entrances().insert(node, Entrance { host, open: Some((tunnel, address)) });
    }

    pub(crate) fn close(&self, node: &NodeId) {
        self.entrances().entry(node.clone()).and_modify(|entrance| entrance.open = None);
    }

    pub(crate) fn tunnel(&self, node: &NodeId) -> Option<Tunnel> {
        Some(self.entrances().get(node)?.open.clone()?.0)
    }

    /// The DNS name of a node's pod, once its sidecar has answered.
    pub fn host(&self, node: &NodeId) -> Option<String> {
        Some(self.entrances().get(node)?.host.clone())
    }

    /// Connects to `host:port`. A node is reached from within, where no fault interferes, and any other host from
    /// `node`. After an error, nothing was sent.
    pub async fn connect(&self, node: &NodeId, address: &str) -> io::Result<TcpStream> {
        let (tunnel, address) = self.route(node, address).ok_or_else(|| {
            io::Error::new(
                io::ErrorKind::ConnectionRefused,
                "the node is down, or its relay is not connected",
            )
        })?;
        let channel = tunnel.open(&address).await?;
        // Clients and their libraries need a real socket.
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let client = TcpStream::connect(listener.local_addr()?).await?;
        loop {
            let (socket, from) = listener.accept().await?;
            if from == client.local_addr()? {
                tokio::spawn(channel.forward_tcp(socket));
                return Ok(client);
            }
        }
    }

    fn route(&self, node: &NodeId, address: &str) -> Option<(Tunnel, String)> {
        let entrances = self.entrances();
        let own = entrances.get(node)?;
        let named = address.rsplit_once(':').and_then(|(host, port)| {
            let entrance = [own]
                .into_iter()
                .chain(entrances.values())
                .find(|it| it.host == host.trim_matches(['[', ']']))?;
            Some((entrance, port.parse().ok()?))
        });
        match named {
            Some((pod, port)) => {
                pod.open.clone().map(|(tunnel, ip)| (tunnel, SocketAddr::new(ip, port).to_string()))
            }
            None => own.open.clone().map(|(tunnel, _)| (tunnel, address.to_owned())),
        }
    }
}
