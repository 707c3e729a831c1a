//! The order in which roles start.

use super::{ClusterDescription, InvalidDescription};
use elenchus_core::process::NodeId;
use elenchus_core::sorting::CollectMap;
use petgraph::algo::{astar, toposort};
use petgraph::graph::{DiGraph, NodeIndex};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a cluster may take to come up, unless `start-timeout` says otherwise.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The same for containers, whose first health check runs after 30 s by default.
const COMPOSE_START_TIMEOUT: Duration = Duration::from_secs(120);

impl ClusterDescription {
    /// The instances on these nodes, grouped by the stage in which they start. A stage begins when
    /// the one before it is ready. Without roles there is one stage.
    pub fn stages(&self, nodes: &[NodeId]) -> Vec<Vec<NodeId>> {
        // A description with a cycle is refused when the trial is planned.
        let numbers = self.stage_numbers().unwrap_or_default();
        let mut stages: BTreeMap<Option<usize>, Vec<NodeId>> = BTreeMap::new();
        for instance in self.instances(nodes) {
            let number = self.role_of(&instance).and_then(|role| numbers.get(role).copied());
            stages.entry(number).or_default().push(instance);
        }
        stages.into_values().collect()
    }

    /// How long the cluster may take to come up, with all its stages.
    pub fn start_limit(&self) -> Duration {
        let default = if self.has_containers() { COMPOSE_START_TIMEOUT } else { START_TIMEOUT };
        self.start_timeout.map_or(default, |span| span.0)
    }

    /// The stage of each role: the first one that follows all roles of its `after`.
    pub(super) fn stage_numbers(&self) -> Result<BTreeMap<&str, usize>, InvalidDescription> {
        let invalid = |role: &str, what| InvalidDescription { key: format!("role.{role}.after"), what };
        // An edge leads from a role to one that it waits for.
        let mut graph = DiGraph::<&str, ()>::new();
        let vertices: BTreeMap<&str, NodeIndex> =
            self.role.keys().map(|name| (name.as_str(), graph.add_node(name))).collect_map();
        for (name, role) in &self.role {
            for earlier in &role.after {
                let earlier =
                    vertices.get(earlier.as_str()).ok_or_else(|| invalid(name, self.no_role(earlier)))?;
                graph.add_edge(vertices[name.as_str()], *earlier, ());
            }
        }
        let order = toposort(&graph, None).map_err(|found| {
            let cycle = cycle(&graph).join(" after ");
            let role = cycle.split(' ').next().filter(|role| !role.is_empty());
            let what = format!("the roles wait for each other ({cycle}): remove one of these");
            invalid(role.unwrap_or(graph[found.node_id()]), what)
        })?;
        let mut numbers = BTreeMap::new();
        for vertex in order.into_iter().rev() {
            let number = graph.neighbors(vertex).map(|earlier| numbers[graph[earlier]] + 1).max();
            numbers.insert(graph[vertex], number.unwrap_or(0));
        }
        Ok(numbers)
    }

    /// The error for a name that is not a role.
    pub(super) fn no_role(&self, name: &str) -> String {
        format!("there is no role `{name}`; expected one of {}", self.role_names().join(", "))
    }
}

/// The roles of one cycle; the first one is also the last.
fn cycle<'d>(graph: &DiGraph<&'d str, ()>) -> Vec<&'d str> {
    let through = |edge: &petgraph::graph::Edge<()>| {
        let (_, back) = astar(graph, edge.target(), |vertex| vertex == edge.source(), |_| 1, |_| 0)?;
        Some([edge.source()].into_iter().chain(back).map(|vertex| graph[vertex]).collect())
    };
    graph.raw_edges().iter().find_map(through).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn described(roles: &str) -> ClusterDescription {
        toml::from_str(&format!("client = {{ kind = 'etcd' }}\n[role]\n{roles}")).unwrap()
    }

    #[test]
    fn a_role_starts_in_the_first_stage_after_all_that_it_names() {
        let description = described("a.after = ['kv', 'pd']\nkv.after = ['pd']\npd = {}\nui = {}");
        let stages = [&["n1/pd", "n1/ui"][..], &["n1/kv"], &["n1/a"]];
        let stages = stages.map(|stage| stage.iter().map(|name| NodeId::new(name)).collect::<Vec<_>>());
        assert_eq!(description.stages(&NodeId::numbered(1)), stages);
    }

    #[test]
    fn a_cycle_is_named() {
        let error = |roles| described(roles).stage_numbers().unwrap_err().to_string();
        let long = error("a.after = ['b']\nb.after = ['c']\nc.after = ['d']\nd.after = ['b']");
        assert!(
            long.starts_with("cluster.role.b.after") && long.contains("(b after c after d after b)"),
            "{long}"
        );
        assert!(error("a.after = ['a']").contains("(a after a)"));
        assert!(error("a.after = ['x']").contains("there is no role `x`; expected one of a"));
    }
}
