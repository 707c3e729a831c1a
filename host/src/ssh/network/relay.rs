//! Keeps a tunnel for the clients open to each host.

use super::Route;
use crate::agent::relay::LEASE;
use crate::machines::RelayTrouble;
use crate::shell::quoted;
use crate::sidecar::relay::Relay;
use crate::sidecar::tunnel::Tunnel;
use crate::ssh::ANSWER_MAX;
use crate::ssh::client::{SshError, SshHost};
use elenchus_core::process::NodeId;
use futures_util::future::try_join_all;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

const RECONNECT_PAUSE: Duration = Duration::from_millis(200);
/// A round trip that takes longer is a stall.
const STALL_MIN: Duration = Duration::from_secs(1);

/// The relay to all hosts. Dropping it ends their processes for it.
#[derive(Default)]
pub(in crate::ssh) struct HostRelay {
    pub relay: Relay,
    pub trouble: Arc<RelayTrouble>,
    tunnels: JoinSet<()>,
}

/// What it takes to open the tunnel to one host.
struct Way {
    relay: Relay,
    trouble: Arc<RelayTrouble>,
    host: SshHost,
    route: Route,
    command: String,
}

impl HostRelay {
    pub async fn open(hosts: &[SshHost], routes: &[Route], helper: &str) -> Result<HostRelay, SshError> {
        let mut opened = HostRelay::default();
        let ways = Vec::from_iter(hosts.iter().zip(routes).map(|(host, route)| Way {
            relay: opened.relay.clone(),
            trouble: opened.trouble.clone(),
            host: host.clone(),
            route: route.clone(),
            command: format!("exec {} agent relay", quoted(helper)),
        }));
        for (tunnel, way) in try_join_all(ways.iter().map(Way::open)).await?.into_iter().zip(ways) {
            opened.tunnels.spawn(async move {
                let why = tunnel.await;
                way.trouble
                    .outage
                    .get_or_init(|| format!("the clients' relay to {} broke ({why})", way.route.node));
                way.keep_open().await;
            });
        }
        Ok(opened)
    }
}

impl Way {
    /// Returns the future that carries the tunnel until it breaks.
    async fn open(&self) -> Result<impl Future<Output = io::Error> + use<>, SshError> {
        let stream = self.host.stream(&self.command, ANSWER_MAX).await?;
        let (tunnel, carry) = Tunnel::new(stream.socket, LEASE, |_, _| {});
        self.relay.open(self.route.node.clone(), self.route.address.clone(), tunnel.clone(), self.route.bind);
        let stalls = note_stalls(tunnel.clone(), self.route.node.clone(), self.trouble.clone());
        Ok(async move {
            tokio::select! {
                why = carry => why,
                never = stalls => match never {},
                Err(why) = tunnel.acknowledge_promptly() => why,
            }
        })
    }

    async fn keep_open(&self) {
        loop {
            self.relay.close(&self.route.node);
            tokio::time::sleep(RECONNECT_PAUSE).await;
            if let Ok(tunnel) = self.open().await {
                tunnel.await;
            }
        }
    }
}

async fn note_stalls(tunnel: Tunnel, node: NodeId, trouble: Arc<RelayTrouble>) -> std::convert::Infallible {
    // The host refuses an empty address at once, but first its process has to start.
    let _ = tunnel.open("").await;
    loop {
        tokio::time::sleep(STALL_MIN / 4).await;
        if tokio::time::timeout(STALL_MIN, tunnel.open("")).await.is_err() {
            trouble
                .stall
                .get_or_init(|| format!("the clients' relay to {node} stalled for over {STALL_MIN:?}"));
        }
    }
}
