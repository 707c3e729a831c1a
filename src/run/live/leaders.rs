//! Asks the nodes of a cluster which of them is the leader.

use crate::plan::TrialSpec;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::system::{Leadership, System};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

/// Instances that elect a leader among themselves: those of one role, or all nodes.
#[derive(Clone, Debug)]
pub struct LeaderGroup {
    /// The role, if the cluster has roles.
    pub role: Option<String>,
    /// Its instances.
    pub instances: Vec<NodeId>,
    /// `after-setup` of its leader probe.
    pub after_setup: Option<bool>,
}

/// The groups of a trial whose leader can be probed.
pub fn groups(plan: &TrialSpec) -> Vec<LeaderGroup> {
    let all = |after_setup| LeaderGroup { role: None, instances: plan.nodes.clone(), after_setup };
    let Some(cluster) = &plan.cluster else { return vec![all(None)] };
    let roles = cluster.role.iter().filter_map(|(name, role)| {
        let after_setup = role.leader.as_ref()?.after_setup;
        let instances = plan.instances().into_iter().filter(|instance| instance.role() == Some(name));
        Some(LeaderGroup { role: Some(name.clone()), instances: instances.collect(), after_setup })
    });
    roles.chain(cluster.leader.iter().map(|leader| all(leader.after_setup))).collect()
}

/// The `interval` of the leader probe, for the instances whose campaign sets it.
pub fn intervals(plan: &TrialSpec) -> BTreeMap<NodeId, Duration> {
    let interval = |instance: NodeId| {
        let interval = plan.cluster.as_ref()?.settings_of(&instance).leader?.interval?;
        Some((instance, interval.0))
    };
    plan.instances().into_iter().filter_map(interval).collect()
}

/// The nodes that report that they are the leader, with their terms. All nodes are asked at once, and may take the
/// system's leader timeout to answer, or `patience` if that is longer. Without a leader, the error has the last error of
/// a probe.
pub async fn find(
    system: &Rc<dyn System>,
    nodes: &[NodeId],
    patience: Duration,
) -> Result<Vec<(NodeId, u64)>, Cause> {
    let spawn = |node: &NodeId| tokio::task::spawn_local(ask(system.clone(), node.clone(), patience));
    let (mut leaders, mut errors) = (Vec::new(), Vec::new());
    for (node, asked) in nodes.iter().zip(nodes.iter().map(spawn).collect::<Vec<_>>()) {
        match asked.await.unwrap_or_else(|error| Err(error.to_string().into())) {
            Ok(leadership) => leaders.extend(leadership.leads.then(|| (node.clone(), leadership.term))),
            Err(why) => errors.push(format!("{node}: {why}")),
        }
    }
    const NONE: &str = "no node reports that it is the leader";
    match errors.last() {
        _ if !leaders.is_empty() => Ok(leaders),
        None => Err(NONE.into()),
        Some(last) => {
            Err(format!("{NONE} (the probe failed on {} of {} nodes; {last})", errors.len(), nodes.len())
                .into())
        }
    }
}

pub async fn ask(system: Rc<dyn System>, node: NodeId, patience: Duration) -> Result<Leadership, Cause> {
    let primaries = system.primaries().ok_or("this system does not report its leader")?;
    let limit = primaries.leader_timeout().max(patience);
    let setting = match node.role() {
        _ if system.name() != crate::registry::DESCRIBED => String::new(),
        Some(role) => format!(", set by `cluster.role.{role}.leader.timeout`"),
        None => ", set by `cluster.leader.timeout`".to_owned(),
    };
    let answer = tokio::time::timeout(limit, primaries.leads(&node)).await;
    answer.unwrap_or_else(|_| Err(format!("no answer within {limit:?}{setting}").into()))
}
