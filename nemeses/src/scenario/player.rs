//! Chooses the scenarios of a trial one after the other, and keeps what is known about the cluster.

use super::execution::Execution;
use super::{Awaited, Scenario, ScenarioPlan, Step, Targets};
use elenchus_core::fault::{Fault, FaultId};
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::time::Time;
use elenchus_core::world::Note;
use std::collections::BTreeMap;
use std::time::Duration;

/// Shorter failovers are rounded up, or faults that are timed by them would not affect any message.
const FAILOVER_MIN: Duration = Duration::from_millis(100);
/// A scenario that has missed so often does not keep a trial beyond its soft limit.
const MISSES_MAX: u32 = 3;

/// What the schedule must do for the scenarios.
#[derive(Debug)]
pub(crate) enum Cue {
    Inject(Fault),
    Heal(FaultId),
    Note(Note),
    /// Nothing until this time, or (`None`) until the next event.
    Wait(Option<Time>),
}

/// What the trial has shown so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Observations {
    /// The instance that was last seen to become the leader, and when.
    pub leader: Option<(NodeId, Time)>,
    /// The times from a fault to the next leader.
    pub failovers: Vec<Duration>,
    /// The number of acknowledged writes.
    pub writes: u64,
    pub last_write: Option<Time>,
    /// When a client of each node last succeeded. A former leader counts only once it has answered as a follower.
    pub answers: BTreeMap<NodeId, Time>,
}

/// Runs scenarios until the time is up.
#[derive(Clone, Debug)]
pub(crate) struct Player {
    plan: ScenarioPlan,
    nodes: Vec<NodeId>,
    rng: Rng,
    /// The scenarios whose turn has not come yet, as indexes into the plan.
    deck: Vec<usize>,
    seen: Observations,
    running: Option<(usize, Execution)>,
    /// For each scenario of the plan, how often it may still miss; 0 once it has hit.
    tries_left: Vec<u32>,
    /// For each scenario, the `follower` with which it has last missed.
    missed_with: Vec<Option<NodeId>>,
    /// Whether the soft limit has passed, so that no scenario is repeated once it has hit.
    pub is_overtime: bool,
    /// Whether no scenario is left for the overtime, and the cluster has recovered from the last.
    pub is_finished: bool,
    has_begun: bool,
    /// The next scenario begins with the first write that is acknowledged after this time of the schedule.
    rest_until: Duration,
    /// After a long outage, the cluster works undisturbed until then.
    calm_until: Time,
}

impl Player {
    pub fn new(plan: ScenarioPlan, nodes: &[NodeId], from: Duration, seed: Seed) -> Player {
        Player {
            tries_left: vec![MISSES_MAX; plan.scenarios.len()],
            missed_with: vec![None; plan.scenarios.len()],
            is_overtime: false,
            is_finished: false,
            plan,
            nodes: nodes.to_vec(),
            rng: seed.rng(),
            deck: Vec::new(),
            seen: Observations::default(),
            running: None,
            has_begun: false,
            rest_until: from,
            calm_until: Time::ZERO,
        }
    }

    /// What to do now, in a schedule that lasts from `start` to `end`. A fault that is injected gets `id`.
    pub fn step(&mut self, now: Time, (start, end): (Time, Time), id: FaultId) -> Cue {
        if let Some((at, running)) = &mut self.running {
            let cue = if now < end { running.step(now, id, &mut self.seen) } else { None };
            if let Some(cue) = cue {
                return cue;
            }
            let note = running.end_note();
            let tries_left = &mut self.tries_left[*at];
            *tries_left = if running.has_hit() { 0 } else { tries_left.saturating_sub(1) };
            if !running.has_hit() {
                self.missed_with[*at] = Some(running.follower());
            }
            self.running = None;
            self.rest(now.since(start));
            return Cue::Note(note);
        }
        if now >= end {
            return Cue::Wait(None);
        }
        // A write shows that the cluster has recovered. Some workloads have none, so the wait is limited.
        let rested = start + self.rest_until;
        let latest = rested + self.plan.failover.0.max(self.failover()) * 4;
        let lacks_leader =
            self.seen.leader.is_none() && self.plan.scenarios.iter().any(Scenario::needs_leader);
        if (lacks_leader || self.seen.last_write.is_none_or(|write| write < rested.max(self.calm_until)))
            && now < latest
        {
            return Cue::Wait(Some(latest));
        }
        self.is_finished = self.is_overtime && self.tries_left.iter().all(|tries| *tries == 0);
        let Some(chosen) = self.choose(now.since(start), end.since(now)) else {
            self.rest(now.since(start));
            return Cue::Wait(Some(start + self.rest_until));
        };
        let mut nodes = self.nodes.clone();
        self.rng.shuffle(&mut nodes);
        // Without a leader probe, it may have been a leader that nothing replaces.
        nodes.sort_by_key(|node| {
            self.seen.leader.is_none() && self.missed_with[chosen].as_ref() == Some(node)
        });
        let targets = Targets::new(nodes, self.seen.leader.as_ref().map(|(leader, _)| leader.clone()));
        let (scenario, seed) = (self.plan.scenarios[chosen].clone(), Seed(self.rng.next_u64()));
        let execution = Execution::new(scenario, targets, self.failover(), seed);
        self.has_begun = true;
        let note = execution.begin_note(self.plan.knows_failover || !self.seen.failovers.is_empty());
        self.running = Some((chosen, execution));
        Cue::Note(note)
    }

    /// Takes note of an observation. Returns whether it belongs in the history: a log line does only if a
    /// step was waiting for it.
    pub fn noted(&mut self, note: &Note, now: Time) -> bool {
        let field = |name| note.fields.iter().find(|(key, _)| *key == name).map(|(_, value)| value.as_str());
        match (note.kind(), field("node").map(NodeId::new), field("pattern")) {
            (Some(NoteKind::Leader), Some(node), _) => {
                self.seen.answers.remove(&node.node());
                self.seen.leader = Some((node, now));
            }
            (Some(NoteKind::Log), Some(node), Some(pattern)) => {
                return self.running().is_some_and(|running| running.logged(&node, pattern));
            }
            _ => {}
        }
        true
    }

    /// `rest`: how long the cluster should work before the next fault.
    pub fn acknowledged_write(&mut self, now: Time, rest: Duration) {
        if rest > self.failover() / 2 {
            self.calm_until = now + rest;
        }
        self.seen.writes += 1;
        self.seen.last_write = Some(now);
    }

    /// An operation through this node has succeeded.
    pub fn answered(&mut self, node: &NodeId, now: Time) {
        if self.seen.leader.as_ref().is_none_or(|(leader, _)| leader.node() != *node) {
            self.seen.answers.insert(node.clone(), now);
        }
    }

    pub fn running(&mut self) -> Option<&mut Execution> {
        self.running.as_mut().map(|(_, running)| running)
    }

    /// The median of the observed failover times; of two, the shorter.
    fn failover(&self) -> Duration {
        let mut sorted = self.seen.failovers.clone();
        sorted.sort_unstable();
        let planned = self.plan.failover.0;
        let observed = sorted.get(sorted.len().saturating_sub(1) / 2).copied();
        let observed = observed.filter(|observed| !self.plan.knows_failover || *observed > planned);
        observed.unwrap_or(planned).max(FAILOVER_MIN)
    }

    fn rest(&mut self, elapsed: Duration) {
        let failover = self.failover();
        self.rest_until = elapsed + self.rng.duration(failover / 4, failover);
    }

    /// The next scenario that is likely to end within `left`. Each has its turn before any is repeated. The first
    /// of a trial is one that measures the failover time, or else the shortest, even if it may not end.
    fn choose(&mut self, elapsed: Duration, left: Duration) -> Option<usize> {
        let (scenarios, failover) = (&self.plan.scenarios, self.failover());
        let per_write = elapsed.div_f64(self.seen.writes.max(1) as f64);
        let length = |at: usize| expected_length(&scenarios[at], failover, per_write);
        let is_possible = |at: &usize| self.seen.leader.is_some() || !scenarios[*at].needs_leader();
        let is_due = |at: usize| if self.is_overtime { self.tries_left[at] > 0 } else { length(at) <= left };
        let fits = |at: &usize| is_possible(at) && is_due(*at);
        if !self.deck.iter().any(fits) {
            self.deck = (0..scenarios.len()).collect();
            self.rng.shuffle(&mut self.deck);
        }
        let deck = || self.deck.iter().copied();
        let chosen = match self.has_begun {
            true => deck().find(fits),
            false => (deck().filter(fits).find(|at| scenarios[*at].has_failover()))
                .or_else(|| deck().filter(is_possible).min_by_key(|at| length(*at))),
        }?;
        self.deck.retain(|at| *at != chosen);
        Some(chosen)
    }
}

pub(super) fn expected_length(scenario: &Scenario, failover: Duration, per_write: Duration) -> Duration {
    let mut round = Duration::ZERO;
    for step in &scenario.steps {
        round += step.ramp().map_or(Duration::ZERO, |ramp| ramp.longest(failover));
        round = match step {
            Step::Inject { lasts: Some(time), .. } | Step::Sleep(time) => round + time.longest(failover),
            Step::Heal { after: Some(time), .. } => round.max(time.longest(failover)),
            Step::Wait { event: Awaited::Writes(count), .. } => {
                round + per_write.mul_f64(*count as f64).max(failover / 2)
            }
            Step::Wait { .. } => round + failover * 3 / 2,
            Step::Inject { .. } | Step::Heal { .. } => round,
        };
    }
    round.mul_f64(scenario.repeat as f64)
}
