//! What can be seen of a fault from outside: probes that stop succeeding, a new leader, a moved clock.

use super::evidence::Seen;
use elenchus_core::fault::Link;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::system::{Primaries, System};
use elenchus_systems::described::DescribedSystem;
use elenchus_systems::described::description::ClusterDescription;
use futures_util::future::{join_all, select_ok};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// A node counts as answering if it does so within this time, and as silent after twice as long. A node
/// that is merely slow is neither.
const PROMPT: Duration = Duration::from_secs(1);

/// A question that a running node answers.
#[derive(Clone, Copy)]
pub(super) enum Probe {
    Connect,
    Ready,
    Leader,
}

impl Probe {
    fn name(self) -> &'static str {
        match self {
            Probe::Connect => "connecting",
            Probe::Ready => "`ready`",
            Probe::Leader => "`leader`",
        }
    }
}

/// Probes the nodes of a cluster.
pub(super) struct Observer<'o> {
    pub description: &'o ClusterDescription,
    pub system: &'o DescribedSystem,
}

impl Observer<'_> {
    /// The probes that the node answers promptly.
    pub async fn answered(&self, node: &NodeId) -> Vec<Probe> {
        let mut probes = vec![Probe::Connect];
        probes.extend(self.description.ready_needs_answer().then_some(Probe::Ready));
        probes.extend(self.description.leader.is_some().then_some(Probe::Leader));
        let ask = async |probe| self.ask(probe, node, self.prompt()).await.ok().map(|()| probe);
        join_all(probes.into_iter().map(ask)).await.into_iter().flatten().collect()
    }

    /// Whether one of the probes that the node answered before a fault fails now.
    pub(crate) async fn stopped_answering(&self, node: &NodeId, answered: &[Probe]) -> Seen {
        if answered.is_empty() {
            return Seen::miss("the command succeeded, but the node was already not answering");
        }
        let fails =
            |probe| Box::pin(async move { self.ask(probe, node, 2 * self.prompt()).await.err().ok_or(()) });
        match select_ok(answered.iter().copied().map(fails)).await {
            Ok((why, _)) => Seen::hit(format!("stopped answering ({why})")),
            Err(()) => {
                let names: Vec<&str> = answered.iter().map(|probe| probe.name()).collect();
                Seen::miss(format!(
                    "the command succeeded, but the node still answers ({})",
                    names.join(", ")
                ))
            }
        }
    }

    /// Which of these nodes are ready, and which lead.
    pub async fn health<'n>(&self, nodes: impl Iterator<Item = &'n NodeId>) -> Health {
        let at = Instant::now();
        let state = async |node: &'n NodeId| {
            let ready = async {
                let has_probe = self.description.ready_needs_answer();
                let ready =
                    if has_probe { self.ask(Probe::Ready, node, 2 * self.prompt()).await } else { Ok(()) };
                (ready.is_ok() && at.elapsed() <= self.prompt(), ready.err())
            };
            let ((is_ready, failure), leads) =
                tokio::join!(ready, timeout(self.prompt(), self.system.leads(node)));
            let leads = matches!(leads, Ok(Ok(leadership)) if leadership.leads);
            NodeHealth { node: node.clone(), is_ready, failure, leads }
        };
        Health { at, nodes: join_all(nodes.map(state)).await }
    }

    fn prompt(&self) -> Duration {
        PROMPT.max(self.system.leader_timeout())
    }

    async fn ask(&self, probe: Probe, node: &NodeId, limit: Duration) -> Result<(), String> {
        let answer = async {
            match probe {
                Probe::Connect => {
                    let address = self.description.address(node.as_str()).unwrap_or_default();
                    TcpStream::connect(address)
                        .await
                        .map(drop)
                        .map_err(|error| Cause::from(error.to_string()))
                }
                Probe::Ready => self.system.ready(node).await,
                Probe::Leader => self.system.leads(node).await.map(drop),
            }
        };
        let answer = timeout(limit, answer).await;
        let answer = answer.unwrap_or_else(|_| Err(format!("no answer within {limit:?}").into()));
        answer.map_err(|why| format!("{}: {why}", probe.name()))
    }
}

/// What the probes of some nodes showed.
pub(super) struct Health {
    pub at: Instant,
    nodes: Vec<NodeHealth>,
}

struct NodeHealth {
    node: NodeId,
    is_ready: bool,
    /// Why `ready` failed. A node that answers late is not ready and has no failure.
    failure: Option<String>,
    leads: bool,
}

impl Health {
    /// Whether a change since `before` is due to the cut of these links. Other faults have `affected`
    /// some nodes meanwhile.
    pub fn changed_by(&self, links: &[Link], before: &Health, affected: &[&NodeId]) -> Seen {
        let is_cut = |node: &NodeId| links.iter().any(|link| link.from == *node || link.to == *node);
        let was = |node: &NodeId, state: fn(&NodeHealth) -> bool| {
            before.nodes.iter().any(|old| old.node == *node && state(old))
        };
        // If no node is ready, a kill may have cost the cluster its majority.
        let is_local = affected.is_empty() || self.nodes.iter().any(|now| now.is_ready);
        for NodeHealth { node, failure, .. } in &self.nodes {
            if let Some(why) = failure
                && is_local
                && is_cut(node)
                && !affected.contains(&node)
                && was(node, |old| old.is_ready)
            {
                return Seen::hit(format!("{node} stopped being ready ({why})"));
            }
        }
        let old = before.nodes.iter().find(|old| old.leads && is_cut(&old.node));
        let new = self.nodes.iter().find(|now| now.leads && !was(&now.node, |old| old.leads));
        match (old.zip(new), affected.is_empty()) {
            (Some((old, new)), true) => {
                Seen::hit(format!("the leader changed from {} to {}", old.node, new.node))
            }
            (_, true) => Seen::miss("all nodes stayed ready, and no new leader was seen"),
            (_, false) => Seen::miss("its effect could not be distinguished from those of other faults"),
        }
    }
}

/// How far a node's clock is ahead of the controller's, in seconds: at least and at most.
#[derive(Clone, Copy)]
pub(super) struct ClockReading(f64, f64);

impl ClockReading {
    /// Reads the output of a command that printed the node's time between these two moments.
    pub fn parse(output: &str, began: SystemTime, ended: SystemTime) -> Result<ClockReading, Cause> {
        let text = output.trim();
        let is_number = text.chars().all(|c| c.is_ascii_digit() || c == '.');
        let Some(time) = text.parse::<f64>().ok().filter(|time| is_number && *time < 1e11) else {
            let shown = elenchus_report::escape::shorten(text, 80);
            return Err(
                format!("read-clock printed {shown:?}; expected seconds, as from `date +%s.%N`").into()
            );
        };
        let resolution =
            0.1_f64.powi(text.split_once('.').map_or(0, |(_, digits)| digits.len().min(6)) as i32);
        let seconds = |at: SystemTime| at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
        Ok(ClockReading(time - seconds(ended), time + resolution - seconds(began)))
    }

    /// Whether the clock has certainly moved in the direction of this offset.
    pub fn moved_from(self, before: ClockReading, offset_ms: i64) -> Seen {
        let (least, most) = (self.0 - before.1, self.1 - before.0);
        let moved = format!("the clock moved by {least:+.3} to {most:+.3} s");
        match (offset_ms > 0 && least > 0.0) || (offset_ms < 0 && most < 0.0) {
            true => Seen::hit(moved),
            false => Seen::miss(format!("{moved}, which does not confirm a jump of {offset_ms} ms")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One letter per node: it **l**eads, is **r**eady, is **s**low or **f**ails.
    fn health(states: &str) -> Health {
        let node = |(node, state): (NodeId, char)| NodeHealth {
            node,
            is_ready: "lr".contains(state),
            failure: (state == 'f').then(|| "503".into()),
            leads: state == 'l',
        };
        let nodes = NodeId::numbered(states.len()).into_iter().zip(states.chars()).map(node).collect();
        Health { at: Instant::now(), nodes }
    }

    #[test]
    fn a_partition_gets_no_credit_for_the_effects_of_other_faults() {
        let links = [Link { from: NodeId::new("n1"), to: NodeId::new("n2") }];
        for (before, after, affected, hit) in [
            ("lrr", "lrr", None, false),
            ("lrr", "lfr", None, true),
            ("lrr", "fff", None, true),
            ("lrr", "rrl", None, true),
            ("lrr", "lfr", Some("n3"), true),
            ("lrr", "lsr", None, false),
            ("lfr", "lfr", None, false),
            ("lrr", "lrf", None, false),
            ("rrr", "rrl", None, false),
            ("lrr", "lfr", Some("n2"), false),
            ("lrr", "fff", Some("n3"), false),
            ("lrr", "rrl", Some("n2"), false),
        ] {
            let affected = affected.map(NodeId::new);
            let seen = health(after).changed_by(&links, &health(before), &Vec::from_iter(&affected));
            assert_eq!(seen.hit, hit, "{before} to {after}, {affected:?}: {}", seen.text);
        }
    }

    #[test]
    fn a_clock_has_moved_only_beyond_the_error_of_its_readings() {
        let at = |ms| UNIX_EPOCH + Duration::from_millis(ms);
        let moved = |before, after, offset_ms| {
            let before = ClockReading::parse(before, at(100_000), at(100_200)).unwrap();
            ClockReading::parse(after, at(101_000), at(101_200)).unwrap().moved_from(before, offset_ms).hit
        };
        assert!(moved("500.100", "506.100\n", 5_000) && moved("500.100", "496.100", -5_000));
        assert!(!moved("500.100", "501.100", 5_000), "a clock that was wrong before");
        assert!(!moved("500.100", "496.100", 5_000), "the wrong direction");
        assert!(!moved("500.000", "501.190", 100), "a slow command");
        assert!(!moved("500", "502", 500), "whole seconds");
        for output in ["", "Mon Jan 1", "NaN", "1700000000.%N", "1700000000000"] {
            assert!(ClockReading::parse(output, at(0), at(0)).is_err(), "{output}");
        }
    }
}
