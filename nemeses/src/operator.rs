//! The steps of faults that go from node to node, as an operator does.

use crate::Place;
use crate::node_state::{Effect, NodeFault, NodeStates};
use elenchus_core::LocalFuture;
use elenchus_core::cluster::Cluster;
use elenchus_core::fault::{Fault, FaultId, Proof};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use futures_util::future::join_all;
use std::cell::RefCell;

/// A fault with several steps. Its healing may be repeated, and may follow an injection that was abandoned.
#[derive(Debug)]
pub(crate) struct Procedure {
    pub inject: Steps,
    pub heal: Steps,
    /// Whether other drawn faults wait for its steps, which need a healthy cluster.
    pub needs_calm: bool,
}

type Steps = for<'a> fn(&'a Operator<'a>) -> LocalFuture<'a, Result<(), Cause>>;

/// Carries out one phase of a fault, and collects its proof.
pub(crate) struct Operator<'a> {
    states: &'a NodeStates,
    pub cluster: &'a dyn Cluster,
    id: FaultId,
    pub fault: &'a Fault,
    pub targets: &'a [NodeId],
    proof: RefCell<Proof>,
}

impl<'a> Operator<'a> {
    pub fn new(
        states: &'a NodeStates,
        cluster: &'a dyn Cluster,
        id: FaultId,
        fault: &'a Fault,
        targets: &'a [NodeId],
    ) -> Operator<'a> {
        let proof = Proof { nodes: Vec::new(), links: Vec::new(), hit: false, text: String::new() };
        Operator { states, cluster, id, fault, targets, proof: proof.into() }
    }

    pub async fn run(&self, steps: Steps) -> Result<Proof, Cause> {
        steps(self).await?;
        let mut proof = self.proof.borrow().clone();
        if proof.text.is_empty() {
            proof.text = "no node needed a change".into();
        }
        Ok(proof)
    }

    /// Adds a step to the proof.
    pub fn report(&self, node: &NodeId, hit: bool, text: &str) {
        let mut proof = self.proof.borrow_mut();
        if !proof.nodes.contains(node) {
            proof.nodes.push(node.clone());
        }
        proof.hit |= hit;
        let separator = if proof.text.is_empty() { "" } else { "; " };
        proof.text += &format!("{separator}{node}: {text}");
    }

    /// Keeps a node down until [`Operator::bring_back`]. Returns whether that had an effect, and which.
    pub async fn take_down(&self, node: &NodeId, how: NodeFault) -> Result<(bool, String), Cause> {
        let effect = self
            .states
            .add(self.cluster, node, self.id, &how)
            .await
            .map_err(|why| format!("{node}: {why}"))?;
        Ok((effect.hit, effect.detail.unwrap_or_else(|| "was down or paused".into())))
    }

    /// Starts the node again, unless another fault prevents that.
    pub async fn bring_back(&self, node: &NodeId) -> Result<Effect, Cause> {
        self.states.remove(self.cluster, node, self.id).await.map_err(|why| format!("{node}: {why}").into())
    }

    pub async fn keeps_down(&self, node: &NodeId) -> bool {
        self.states.has(node, self.id).await
    }
}

/// Takes a step for all these nodes at the same time.
pub(crate) async fn at_once<'n, F: Future<Output = Result<(), Cause>>>(
    nodes: &'n [NodeId],
    step: impl Fn(&'n NodeId) -> F,
) -> Result<(), Cause> {
    join_all(nodes.iter().map(step)).await.into_iter().collect()
}

/// The support of a fault for which Elenchus must start the node's process or container.
pub(crate) fn support(place: Place, how: &'static str) -> Result<&'static str, &'static str> {
    match place {
        Place::Local { .. } | Place::Hosts | Place::Compose => Ok(how),
        Place::Simulation | Place::Bundled | Place::Undescribed => {
            Err("it needs a campaign with a `[cluster]` table")
        }
        Place::Units | Place::Kubernetes => Err("Elenchus does not start the server's process itself"),
        Place::Maelstrom | Place::External => Err(place.refusal()),
    }
}
