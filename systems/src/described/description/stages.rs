//! The order in which roles start, and which of them need each other.

use super::{ClusterDescription, InvalidDescription, RoleDescription};
use elenchus_core::process::NodeId;
use elenchus_core::sorting::CollectMap;
use petgraph::algo::{astar, toposort};
use petgraph::graph::{DiGraph, NodeIndex};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a cluster may take to come up, unless `start-timeout` says otherwise.
pub const START_TIMEOUT: Duration = Duration::from_secs(30);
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

    /// The roles that this one depends on, directly or through others.
    pub fn dependencies(&self, role: &str) -> BTreeSet<&str> {
        self.reachable_roles(role, |role| role.depends_on.iter().collect())
    }

    /// The roles that this one waits for at the start, directly or through others.
    pub fn earlier_roles(&self, role: &str) -> BTreeSet<&str> {
        self.reachable_roles(role, |role| role.after.iter().chain(&role.depends_on).collect())
    }

    fn reachable_roles(&self, from: &str, next: fn(&RoleDescription) -> Vec<&String>) -> BTreeSet<&str> {
        let mut found = BTreeSet::new();
        let mut pending = Vec::from_iter(self.role.get(from));
        while let Some(role) = pending.pop() {
            for name in next(role) {
                if found.insert(name.as_str()) {
                    pending.extend(self.role.get(name));
                }
            }
        }
        found
    }

    /// The stage of each role: the first one that follows all roles of its `after` and `depends-on`.
    pub(super) fn stage_numbers(&self) -> Result<BTreeMap<&str, usize>, InvalidDescription> {
        // The error is at the key in which `role` names `earlier`.
        let invalid = |role: &str, earlier: &str, what| {
            let is_dependency = self.role[role].depends_on.iter().any(|name| name == earlier);
            let key = if is_dependency { "depends-on" } else { "after" };
            InvalidDescription { key: format!("role.{role}.{key}"), what }
        };
        // An edge leads from a role to one that it waits for.
        let mut graph = DiGraph::<&str, ()>::new();
        let vertices: BTreeMap<&str, NodeIndex> =
            self.role.keys().map(|name| (name.as_str(), graph.add_node(name))).collect_map();
        for (name, role) in &self.role {
            for earlier in role.after.iter().chain(&role.depends_on) {
                let earlier = vertices
                    .get(earlier.as_str())
                    .ok_or_else(|| invalid(name, earlier, self.no_role(earlier)))?;
                graph.add_edge(vertices[name.as_str()], *earlier, ());
            }
        }
        let order = toposort(&graph, None).map_err(|found| {
            let cycle = cycle(&graph);
            let what =
                format!("the roles wait for each other ({}): remove one of these", cycle.join(" after "));
            match cycle[..] {
                [role, earlier, ..] => invalid(role, earlier, what),
                _ => invalid(graph[found.node_id()], "", what),
            }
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
    fn a_dependency_is_transitive_and_orders_the_start() {
        let description = described("a.depends-on = ['b']\nb.depends-on = ['c']\nc.after = ['d']\nd = {}");
        assert_eq!(description.dependencies("a"), ["b", "c"].into());
        assert_eq!(description.earlier_roles("a"), ["b", "c", "d"].into());
        assert_eq!(description.stage_numbers().unwrap()["a"], 3);

        let error = |roles| described(roles).stage_numbers().unwrap_err().to_string();
        assert!(error("a.depends-on = ['x']").starts_with("cluster.role.a.depends-on: there is no role `x`"));
        let cycle = error("a.depends-on = ['b']\nb.after = ['a']");
        assert!(
            cycle.starts_with("cluster.role.a.depends-on") && cycle.contains("(a after b after a)"),
            "{cycle}"
        );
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
