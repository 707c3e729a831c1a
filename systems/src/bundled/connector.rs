//! Opens clients of a bundled cluster.

use super::client::{BundledClient, Target};
use crate::proxy::ConnectionProxy;
use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Client, Connector};
use elenchus_core::outcome::Cause;
use elenchus_core::process::{NodeId, Process};
use std::net::SocketAddr;
use std::time::Duration;

/// The capabilities of its clients.
pub const CAPABILITIES: &[Capability] = &[Capability::Kv, Capability::Append, Capability::Txn];

/// How long an attempt to connect may take.
const CONNECT_MAX: Duration = Duration::from_secs(1);

/// The default time limit of an operation. It is well below the timeout of the event loop, so that the
/// client itself can decide whether the outcome is certain.
const OPERATION_MAX: Duration = Duration::from_secs(5);

/// Opens clients of a bundled cluster.
#[derive(Clone, Debug)]
pub(crate) struct BundledConnector {
    cluster: u64,
    nodes: Vec<(NodeId, SocketAddr)>,
    connect_max: Duration,
    operation_max: Duration,
    offers: &'static [Capability],
}

impl BundledConnector {
    /// A connector to these nodes of this cluster.
    pub fn new(cluster: u64, nodes: Vec<(NodeId, SocketAddr)>) -> BundledConnector {
        BundledConnector {
            cluster,
            nodes,
            connect_max: CONNECT_MAX,
            operation_max: OPERATION_MAX,
            offers: CAPABILITIES,
        }
    }

    /// The same connector to a cluster whose protocol offers this.
    pub fn offering(self, offers: &'static [Capability]) -> BundledConnector {
        BundledConnector { offers, ..self }
    }

    /// The same connector, but operations end after `limit` at the latest.
    pub fn with_operation_max(self, limit: Duration) -> BundledConnector {
        BundledConnector { operation_max: limit, ..self }
    }

    /// The same connector, whose clients connect through this proxy.
    pub(super) fn with_proxy(mut self, proxy: &ConnectionProxy) -> Result<BundledConnector, Cause> {
        for (node, address) in &mut self.nodes {
            *address = proxy.listen(node, &address.to_string())?;
        }
        Ok(self)
    }

    /// The target of clients of this node.
    pub fn target(&self, node: &NodeId) -> Option<Target> {
        let &(_, address) = self.nodes.iter().find(|(name, _)| name == node)?;
        let BundledConnector { cluster, connect_max, operation_max, .. } = *self;
        Some(Target { address, cluster, connect_max, operation_max })
    }
}

impl Connector for BundledConnector {
    fn capabilities(&self) -> &[Capability] {
        self.offers
    }

    fn connect<'a>(
        &'a self,
        node: &'a NodeId,
        _process: Process,
    ) -> LocalFuture<'a, Result<Box<dyn Client>, Cause>> {
        Box::pin(async move {
            let target = self.target(node).ok_or_else(|| format!("{node} is not a node of this cluster"))?;
            let client = BundledClient::connect(target).await?;
            Ok(Box::new(client) as Box<dyn Client>)
        })
    }
}
