//! Which nodes a fault affects: drawn before the trial, or the leaders at the time of the injection.

use elenchus_core::cluster::Cluster;
use elenchus_core::fault::Target;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// How many nodes a fault affects, or which.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reach {
    /// One node.
    One,
    /// As many as possible, while the others are still a majority.
    Minority,
    /// As few as possible, so that the others are no majority.
    Majority,
    /// Every node.
    All,
    /// The leaders at the time of the injection.
    Primaries,
}

impl Reach {
    /// All of them, for faults that any number of nodes can have.
    pub(crate) const ALL: [Reach; 5] =
        [Reach::One, Reach::Minority, Reach::Majority, Reach::All, Reach::Primaries];

    /// How many of `nodes` nodes this is; there is usually one leader.
    pub fn size(self, nodes: usize) -> usize {
        match self {
            Reach::One | Reach::Primaries => 1,
            Reach::Minority => minority(nodes).max(1),
            Reach::Majority => nodes / 2 + 1,
            Reach::All => nodes,
        }
    }
}

/// How many of `nodes` nodes may fail while the others are still a majority.
pub fn minority(nodes: usize) -> usize {
    nodes.saturating_sub(1) / 2
}

/// Draws nodes, each with the same probability, in the order of the cluster.
pub fn draw(rng: &mut Rng, nodes: &[NodeId], reach: Reach) -> Target {
    if reach == Reach::Primaries {
        return Target::Primaries;
    }
    let mut order: Vec<usize> = (0..nodes.len()).collect();
    rng.shuffle(&mut order);
    order.truncate(reach.size(nodes.len()));
    order.sort_unstable();
    Target::Nodes(order.into_iter().map(|at| nodes[at].clone()).collect())
}

/// The instances of these roles (of all, if there are none) that a target means now. If no node leads this is an
/// error: a fault for the leaders must not affect others.
pub(crate) async fn instances(
    cluster: &dyn Cluster,
    target: &Target,
    roles: &[String],
) -> Result<Vec<NodeId>, Cause> {
    let is_selected =
        |instance: &&NodeId| roles.is_empty() || roles.iter().any(|role| instance.role() == Some(role));
    let selected = cluster.instances().iter().filter(is_selected);
    let of_roles = if roles.is_empty() { String::new() } else { format!(" of {}", roles.join(", ")) };
    let (found, none): (Vec<NodeId>, _) = match target {
        Target::Primaries => {
            let leaders = cluster.primaries().await?;
            let found = selected.filter(|instance| leaders.contains(instance)).cloned();
            (found.collect(), format!("no node reports that it is the leader{of_roles}"))
        }
        Target::Nodes(names) => {
            let is_known =
                |name: &NodeId| cluster.nodes().contains(name) || cluster.instances().contains(name);
            if let Some(unknown) = names.iter().find(|name| !is_known(name)) {
                return Err(format!("{unknown} is not a node of this cluster").into());
            }
            let named =
                |name: NodeId| selected.clone().filter(move |one| **one == name || one.node() == name);
            let found = distinct(names.iter().cloned().flat_map(named).cloned());
            if names.is_empty() {
                return Ok(found);
            }
            (found, format!("no instance{of_roles} runs on {}", self::names(names)))
        }
    };
    if found.is_empty() { Err(none.into()) } else { Ok(found) }
}

/// The nodes that these instances run on.
pub(crate) fn nodes_of(instances: &[NodeId]) -> Vec<NodeId> {
    distinct(instances.iter().map(NodeId::node))
}

fn distinct(names: impl Iterator<Item = NodeId>) -> Vec<NodeId> {
    let mut seen = BTreeSet::new();
    names.filter(|name| seen.insert(name.clone())).collect()
}

/// The names of these nodes, for a sentence.
pub(crate) fn names<'n>(nodes: impl IntoIterator<Item = &'n NodeId>) -> String {
    nodes.into_iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeCluster, block_on, nodes};
    use elenchus_core::random::Seed;

    #[test]
    fn reaches_have_the_sizes_of_quorums() {
        let sizes =
            |nodes| [Reach::One, Reach::Minority, Reach::Majority, Reach::All].map(|reach| reach.size(nodes));
        assert_eq!(
            [1, 2, 3, 4, 5, 6, 7].map(sizes),
            [
                [1, 1, 1, 1],
                [1, 1, 2, 2],
                [1, 1, 2, 3],
                [1, 1, 3, 4],
                [1, 2, 3, 5],
                [1, 2, 4, 6],
                [1, 3, 4, 7]
            ]
        );
    }

    #[test]
    fn a_target_means_the_instances_of_the_selected_roles() {
        let all = ["n1/pd", "n1/kv", "n2/pd", "n2/kv", "n3/kv"].map(NodeId::new);
        let cluster = FakeCluster::with_instances(3, all.to_vec());
        cluster.set_leaders(&["n2/pd", "n3/kv"]);
        let resolved = |target: Target, roles: &[&str]| {
            let roles: Vec<String> = roles.iter().map(|role| (*role).to_owned()).collect();
            block_on(instances(&cluster, &target, &roles))
                .map_or_else(|why| why.to_string(), |found| names(&found))
        };
        assert_eq!(resolved(nodes(&["n1", "n3"]), &[]), "n1/pd, n1/kv, n3/kv");
        assert_eq!(resolved(nodes(&["n1", "n3"]), &["pd"]), "n1/pd");
        assert_eq!(resolved(nodes(&["n2/kv", "n2"]), &[]), "n2/kv, n2/pd");
        assert_eq!(resolved(nodes(&["n3"]), &["pd"]), "no instance of pd runs on n3");
        assert_eq!(resolved(Target::Primaries, &["pd"]), "n2/pd");
        cluster.set_leaders(&["n3/kv"]);
        assert_eq!(resolved(Target::Primaries, &["pd"]), "no node reports that it is the leader of pd");
    }

    #[test]
    fn all_nodes_are_drawn_equally_often() {
        let (nodes, mut rng) = (NodeId::numbered(5), Seed(1).rng());
        for reach in [Reach::One, Reach::Minority, Reach::Majority] {
            let mut drawn_count = [0; 5];
            for _ in 0..2000 {
                let Target::Nodes(drawn) = draw(&mut rng, &nodes, reach) else {
                    panic!("drawn nodes were expected")
                };
                assert_eq!(drawn.len(), reach.size(5));
                assert!(drawn.is_sorted());
                drawn
                    .iter()
                    .for_each(|node| drawn_count[nodes.iter().position(|n| n == node).expect("a node")] += 1);
            }
            let fair = 400 * reach.size(5);
            assert!(
                drawn_count.iter().all(|&n| (fair - 120..fair + 120).contains(&n)),
                "{reach:?}: {drawn_count:?}"
            );
        }
    }
}
