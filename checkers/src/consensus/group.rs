//! The invariants of one Raft group. A cluster with one log is one group.

use super::Examined;
use super::append_only::AppendOnly;
use super::durability::Durability;
use super::election_safety::ElectionSafety;
use super::leader_completeness::LeaderCompleteness;
use super::log_matching::LogMatching;
use super::monotonic::Monotonic;
use super::node_state::{LineContext, Location, NodeState, Registry};
use super::one_vote::OneVote;
use super::persistent_state::PersistentState;
use super::quorums::Quorums;
use super::state_machine_safety::StateMachineSafety;
use super::violation::Violations;
use elenchus_core::trace::{Line, Role, name};

#[derive(Debug, Default)]
pub(super) struct Group {
    nodes: Vec<NodeState>,
    election_safety: ElectionSafety,
    append_only: AppendOnly,
    log_matching: LogMatching,
    leader_completeness: LeaderCompleteness,
    state_machine_safety: StateMachineSafety,
    one_vote: OneVote,
    persistent_state: PersistentState,
    durability: Durability,
    quorums: Quorums,
    monotonic: Monotonic,
}

impl Group {
    /// With `may_forget`, a node that lost data from its disk is not reported.
    pub fn new(may_forget: bool) -> Group {
        let mut group = Group::default();
        if may_forget {
            group.persistent_state.allow_data_loss();
            group.one_vote.allow_data_loss();
        }
        group
    }

    /// Takes a message of replication that repeats the state of its node, as most lines of Raft do. Only an
    /// acknowledgement in it can be a new violation, and later ones may cite it. `false` for any other line.
    pub fn observe_repetition(
        &mut self,
        line: &Line,
        location: Location,
        registry: &mut Registry,
        violations: &mut Violations,
    ) -> bool {
        let node = location.node;
        let (Some(message), Some(now)) = (&line.message, self.nodes.get(node)) else { return false };
        if !now.is_repeated_by(line) || self.quorums.is_undecided(node) {
            return false;
        }
        registry.intern(&message.from);
        registry.intern(&message.to);
        if message.reject == Some(false) {
            let context = LineContext { line, location, node, before: now.as_before(), now, registry };
            self.persistent_state.observe(&context, violations);
            self.durability.observe(&context, violations);
            self.quorums.observe_message(&context);
        }
        if line.role == Some(Role::Leader) {
            self.append_only.repeat(location);
        }
        self.monotonic.repeat(location);
        true
    }

    /// Checks a line, and returns it with the state of its node.
    pub fn observe<'a>(
        &'a mut self,
        line: &'a Line,
        location: Location,
        registry: &'a mut Registry,
        violations: &mut Violations,
    ) -> LineContext<'a> {
        let node = location.node;
        if self.nodes.len() <= node {
            self.nodes.resize_with(node + 1, NodeState::default);
        }
        let before = self.nodes[node].update(line, registry);
        let context = LineContext { line, location, node, before, now: &self.nodes[node], registry };
        if !is_bare_message(line) {
            self.election_safety.observe(&context, violations);
            self.append_only.observe(&context, violations);
            self.log_matching.observe(&context, violations);
            self.leader_completeness.observe(&context);
            self.state_machine_safety.observe(&context, violations);
            self.one_vote.observe(&context, violations);
            self.persistent_state.observe(&context, violations);
            self.durability.observe(&context, violations);
        }
        self.quorums.observe(&context, violations);
        self.monotonic.observe(&context, violations);
        context
    }

    /// Runs the checks that need all lines, and adds what was examined.
    pub fn finish(self, registry: &Registry, violations: &mut Violations, examined: &mut Examined) {
        self.leader_completeness.finish(self.state_machine_safety.entries(), registry, violations);
        self.quorums.intersection.finish(registry, violations);
        examined.terms += self.election_safety.terms() as u64;
        examined.leaders += self.leader_completeness.elections() as u64;
        examined.elections += self.quorums.elections();
        examined.commits += self.quorums.commits();
        examined.entries += self.log_matching.compared();
        examined.committed += self.state_machine_safety.committed() as u64;
        examined.states += self.state_machine_safety.compared();
        examined.votes += self.one_vote.votes() as u64;
        examined.acknowledgements += self.durability.acknowledgements();
        examined.restarts += self.persistent_state.restarts();
    }
}

/// Whether a line has only a message of another protocol than Raft. Most lines of such protocols do.
/// The invariants that skip it all need a role, a term, a commit index or one of Raft's names.
fn is_bare_message(line: &Line) -> bool {
    matches!(line, Line { role: None, term: None, commit: None, .. })
        && matches!(&*line.name, name::SEND_MESSAGE | name::RECEIVE_MESSAGE)
}
