//! A port that leads each new connection to the node that is the leader then, as a load balancer would.

use super::ConnectionProxy;
use super::relay::reset;
use super::route::{BACKLOG, Entrance, Forwarded, RETRY_PAUSE};
use elenchus_core::process::NodeId;
use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;

/// Asks the trial for the leader. Without one, it is dropped.
pub type LeaderQuestion = oneshot::Sender<NodeId>;

struct Balancer {
    routes: BTreeMap<NodeId, Forwarded>,
    questions: UnboundedSender<LeaderQuestion>,
}

impl ConnectionProxy {
    /// Opens such a port. `routes` are those of the same entrance to each node's port for clients.
    pub(crate) fn follow_leader(
        &self,
        entrance: Entrance,
        routes: BTreeMap<NodeId, Forwarded>,
        questions: UnboundedSender<LeaderQuestion>,
    ) -> io::Result<SocketAddrV4> {
        let _inside = self.runtime.enter();
        let listener = entrance.bind(0)?.listen(BACKLOG)?;
        let local = SocketAddrV4::new(entrance.ip, listener.local_addr()?.port());
        let balancer = Arc::new(Balancer { routes, questions });
        tokio::spawn(async move {
            loop {
                match listener.accept().await {
                    Ok((client, peer)) if !entrance.admits(local.into(), peer) => reset([client]),
                    Ok((client, peer)) => drop(tokio::spawn(balancer.clone().connect(client, peer))),
                    Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
                }
            }
        });
        Ok(local)
    }
}

impl Balancer {
    async fn connect(self: Arc<Self>, client: TcpStream, peer: SocketAddr) {
        let (question, answer) = oneshot::channel();
        // The receiver is gone only after the end of the trial, and the question is then dropped.
        let _ = self.questions.send(question);
        match answer.await.ok().and_then(|leader| self.routes.get(&leader)) {
            Some(Forwarded(route)) => route.clone().connect(client, peer).await,
            None => reset([client]),
        }
    }
}
