//! One scenario while it runs: the step that it has reached, and its active faults.

use super::player::{Cue, Observations};
use super::{Awaited, FaultTemplate, Scenario, Step, Targets};
use elenchus_core::fault::{FaultId, PacketFault};
use elenchus_core::marker::Marker;
use elenchus_core::note::NoteKind;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::time::Time;
use elenchus_core::world::Note;
use std::time::Duration;

/// By default a step waits this many failovers for its event, and at least `TIMEOUT_MIN`: detecting a paused
/// leader can take much longer than the failovers seen so far, if those followed a crash.
const TIMEOUT_FAILOVERS: u32 = 8;
const TIMEOUT_MIN: Duration = Duration::from_secs(5);
/// A growing delay is this many faults, each of which replaces the one before.
const STAGES: u32 = 16;
/// The failovers that a node gets to rejoin, if its clients cannot show when it has.
const REJOIN_FAILOVERS: u32 = 2;
/// An answer may still be on its way for this long after a fault.
const LATE_ANSWER: Duration = Duration::from_millis(100);

#[derive(Clone, Debug)]
pub(crate) struct Execution {
    scenario: Scenario,
    targets: Targets,
    /// It is fixed for the whole scenario, so that its durations stay in proportion.
    failover: Duration,
    rng: Rng,
    /// The number of steps that have begun, over all rounds.
    begun: usize,
    state: State,
    next_stage: Option<Injection>,
    active: Vec<ActiveFault>,
    injected: Vec<FaultId>,
    /// How many of them are known to have hit.
    hits: usize,
    last_injection: Time,
    /// When the latest fault took effect, unless a failover was measured since.
    disturbed: Option<Time>,
    /// Why the remaining steps are skipped.
    missed: Option<String>,
    /// Whether only the final healing is left.
    is_ending: bool,
}

#[derive(Clone, Debug)]
enum State {
    Injecting(FaultId, Box<Injection>),
    /// Sleeps, then heals these faults and waits until they are gone.
    Sleeping {
        until: Time,
        heals: Vec<FaultId>,
    },
    Waiting {
        event: Awaited,
        since: Time,
        timeout: Option<Duration>,
        writes_before: u64,
    },
}

/// A fault of the current step.
#[derive(Clone, Debug)]
struct Injection {
    template: FaultTemplate,
    lasts: Option<Duration>,
    /// Its delay is `stage / STAGES` of the full one, and the next stage follows after `pause`.
    stage: u32,
    pause: Duration,
    replaces: Option<FaultId>,
}

#[derive(Clone, Debug)]
struct ActiveFault {
    id: FaultId,
    kind: String,
    since: Time,
    is_healing: bool,
}

/// The state after a step that has ended.
const READY: State = State::Sleeping { until: Time::ZERO, heals: Vec::new() };

impl Execution {
    pub(super) fn new(scenario: Scenario, targets: Targets, failover: Duration, seed: Seed) -> Execution {
        Execution {
            scenario,
            targets,
            failover,
            rng: seed.rng(),
            begun: 0,
            state: READY,
            next_stage: None,
            active: Vec::new(),
            injected: Vec::new(),
            hits: 0,
            last_injection: Time::ZERO,
            disturbed: None,
            missed: None,
            is_ending: false,
        }
    }

    /// What to do now; `None` once the scenario has ended. A fault that is injected gets `id`.
    pub(super) fn step(&mut self, now: Time, id: FaultId, seen: &mut Observations) -> Option<Cue> {
        loop {
            if let Some(cue) = self.continue_step(now, seen) {
                return Some(cue);
            }
            if self.is_ending {
                return None;
            }
            if let Some(injection) = self.next_stage.take().filter(|_| self.missed.is_none()) {
                return Some(self.inject(injection, id, now));
            }
            self.is_ending = self.missed.is_some() || self.begun >= self.steps();
            if self.is_ending {
                self.state = State::Sleeping { until: now, heals: self.faults_of(None) };
            } else if let Some(cue) = self.begin_step(now, id, seen) {
                return Some(cue);
            }
        }
    }

    /// `None` if the current step has ended.
    fn continue_step(&mut self, now: Time, seen: &mut Observations) -> Option<Cue> {
        match &mut self.state {
            State::Injecting(..) => Some(Cue::Wait(None)),
            State::Sleeping { until, .. } if now < *until => Some(Cue::Wait(Some(*until))),
            State::Sleeping { heals, .. } => {
                let Some(id) = heals.pop() else {
                    return self.active.iter().any(|fault| fault.is_healing).then_some(Cue::Wait(None));
                };
                self.active.iter_mut().for_each(|fault| fault.is_healing |= fault.id == id);
                Some(Cue::Heal(id))
            }
            State::Waiting { event, since, timeout, writes_before } => {
                let event = event.clone();
                let since = *since;
                let writes = seen.writes - *writes_before;
                // A slow system may take its time, as long as it makes progress.
                let last_write =
                    seen.last_write.filter(|_| writes > 0 && matches!(event, Awaited::Writes(_)));
                let until = match *timeout {
                    Some(timeout) => since + timeout,
                    None => {
                        last_write.unwrap_or(since) + (self.failover * TIMEOUT_FAILOVERS).max(TIMEOUT_MIN)
                    }
                };
                let missing = match event {
                    Awaited::Rejoin(node) if self.last_answer(&node, seen) > Some(since) => return None,
                    Awaited::NewLeader if self.finds_new_leader(seen) => return None,
                    Awaited::Writes(count) if writes >= count => return None,
                    _ if now < until => return Some(Cue::Wait(Some(until))),
                    Awaited::NewLeader => "no other node became the leader".to_owned(),
                    Awaited::Writes(1) => "no write was acknowledged".to_owned(),
                    Awaited::Writes(count) => format!("only {writes} of {count} writes were acknowledged"),
                    Awaited::Log { pattern, .. } => format!("no log line matched `{pattern}`"),
                    Awaited::Rejoin(node) => format!("{} did not rejoin", self.targets.node(&node)),
                };
                self.miss(&format!("{missing} in time"));
                None
            }
        }
    }

    fn begin_step(&mut self, now: Time, id: FaultId, seen: &Observations) -> Option<Cue> {
        let at = self.begun % self.scenario.steps.len();
        if at == 0 && self.targets.new_leader.is_some() {
            self.targets.leader = self.targets.new_leader.take();
        }
        self.begun += 1;
        let failover = self.failover;
        match self.scenario.steps[at].clone() {
            Step::Inject { one_of, lasts } => {
                if one_of.is_empty() {
                    self.miss("there is no fault to choose from");
                    return None;
                }
                let template = self.rng.pick(&one_of).clone();
                let lasts = lasts.map(|time| time.draw(&mut self.rng, failover));
                let ramp = template.ramp.map(|time| time.draw(&mut self.rng, failover));
                let stage = if ramp.is_some() { 1 } else { STAGES };
                let pause = ramp.unwrap_or_default() / (STAGES - 1);
                return Some(self.inject(
                    Injection { template, lasts, stage, pause, replaces: None },
                    id,
                    now,
                ));
            }
            Step::Heal { kind, after } => {
                let heals = self.faults_of(kind.as_deref());
                let oldest = self.active.iter().find(|fault| heals.contains(&fault.id));
                let after = after.map_or(Duration::ZERO, |time| time.draw(&mut self.rng, failover));
                self.state =
                    State::Sleeping { until: oldest.map_or(now, |fault| fault.since + after), heals };
            }
            Step::Sleep(time) => {
                let until = now + time.draw(&mut self.rng, failover);
                self.state = State::Sleeping { until, heals: Vec::new() };
            }
            Step::Wait { event: Awaited::Rejoin(node), .. } if !self.has_fallen_silent(&node, seen) => {
                self.state = State::Sleeping { until: now + failover * REJOIN_FAILOVERS, heals: Vec::new() };
            }
            Step::Wait { event, timeout } => {
                let timeout = timeout.map(|time| time.draw(&mut self.rng, failover));
                self.state = State::Waiting { event, since: now, timeout, writes_before: seen.writes };
            }
        }
        None
    }

    fn last_answer(&self, node: &NodeId, seen: &Observations) -> Option<Time> {
        seen.answers.get(&self.targets.node(node).node()).copied()
    }

    /// False if the node's clients follow the leader, or if it only answers as the leader.
    fn has_fallen_silent(&self, node: &NodeId, seen: &Observations) -> bool {
        self.last_answer(node, seen).is_some_and(|at| at < self.last_injection + LATE_ANSWER)
    }

    pub(super) fn follower(&self) -> NodeId {
        self.targets.node(&NodeId::new(super::targets::FOLLOWER))
    }

    /// Whether all its steps have hit, once it has ended.
    pub(super) fn has_hit(&self) -> bool {
        self.missed.is_none() && self.hits == self.injected.len()
    }

    fn inject(&mut self, injection: Injection, id: FaultId, now: Time) -> Cue {
        let mut fault = self.targets.bind(&injection.template.fault);
        if let (Some(delay), Some(mode)) = (injection.template.delay, fault.mode_mut()) {
            let [low, high] = [delay.shortest(self.failover), delay.longest(self.failover)]
                .map(|it| (it * injection.stage / STAGES).as_millis() as u64);
            *mode = PacketFault::Delay { ms: low.midpoint(high).max(1), jitter_ms: (high - low) / 2 };
        }
        self.active.push(ActiveFault { id, kind: fault.name().into(), since: now, is_healing: false });
        self.injected.push(id);
        self.state = State::Injecting(id, Box::new(injection));
        Cue::Inject(fault)
    }

    /// The oldest active fault of a kind, or all faults, in the reverse order of their healing.
    fn faults_of(&self, kind: Option<&str>) -> Vec<FaultId> {
        match kind {
            None => self.active.iter().rev().map(|fault| fault.id).collect(),
            Some(kind) => Vec::from_iter(self.active.iter().find(|fault| fault.kind == kind).map(|it| it.id)),
        }
    }

    /// Whether another node of the leader's role has taken over. If so, it becomes `new-leader`.
    fn finds_new_leader(&mut self, seen: &mut Observations) -> bool {
        let known = self.targets.new_leader.as_ref().or(self.targets.leader.as_ref());
        let is_new = |node: &NodeId| known.is_some_and(|known| known != node && known.role() == node.role());
        let Some((node, elected)) = seen.leader.clone().filter(|(node, _)| is_new(node)) else {
            return false;
        };
        self.targets.new_leader = Some(node);
        seen.failovers.extend(self.disturbed.take().filter(|at| *at < elected).map(|at| elected.since(at)));
        true
    }

    pub fn injected(&mut self, fault: FaultId, now: Time, error: Option<&Cause>) {
        let State::Injecting(id, injection) = self.state.clone() else { return };
        if id != fault {
            return;
        }
        self.active.iter_mut().filter(|active| active.id == id).for_each(|active| active.since = now);
        self.disturbed = Some(now);
        self.last_injection = now;
        // Only the full delay must hit. An earlier stage may be too short for any packet.
        self.injected.retain(|earlier| Some(*earlier) != injection.replaces);
        let (mut until, mut heals) = (now, Vec::from_iter(injection.replaces));
        if error.is_none() && injection.stage < STAGES {
            until = now + injection.pause;
            self.next_stage =
                Some(Injection { stage: injection.stage + 1, replaces: Some(id), ..*injection });
        } else if let Some(lasts) = injection.lasts.filter(|_| error.is_none()) {
            until = now + lasts;
            heals.insert(0, id);
        }
        self.state = State::Sleeping { until, heals };
        if let Some(error) = error {
            self.miss(&format!("the injection failed: {error}"));
        }
    }

    /// The fault is healed, or the schedule has given up on it.
    pub fn ended(&mut self, id: FaultId, is_healed: bool, has_hit: bool) {
        self.hits += usize::from(has_hit && self.injected.contains(&id));
        if !is_healed && self.active.iter().any(|fault| fault.id == id) {
            self.miss(&format!("fault {} could not be healed", id.0));
        }
        self.active.retain(|fault| fault.id != id);
    }

    /// A line of this instance matches the pattern. Returns whether the current step was waiting for that.
    pub(super) fn logged(&mut self, instance: &NodeId, matched: &str) -> bool {
        let State::Waiting { event: Awaited::Log { pattern, node }, .. } = &self.state else { return false };
        let is_from = |node: NodeId| node == *instance || node == instance.node();
        let is_awaited =
            pattern == matched && node.as_ref().is_none_or(|node| is_from(self.targets.node(node)));
        if is_awaited {
            self.state = READY;
        }
        is_awaited
    }

    fn steps(&self) -> usize {
        self.scenario.steps.len().saturating_mul(self.scenario.repeat)
    }

    fn miss(&mut self, why: &str) {
        let (done, steps) = (self.begun.saturating_sub(1), self.scenario.steps.len().max(1));
        let round =
            if self.scenario.repeat > 1 { format!(" of round {}", done / steps + 1) } else { "".into() };
        self.missed.get_or_insert(format!("step {}{round}: {why}", done % steps + 1));
    }

    pub(super) fn begin_note(&self, is_observed: bool) -> Note {
        let key = if is_observed { "failover-ms" } else { "assumed-failover-ms" };
        self.note("begin", [(key, self.failover.as_millis().to_string())])
    }

    /// The last note, also of a scenario that the end of the trial cuts short.
    pub(super) fn end_note(&mut self) -> Note {
        if !self.is_ending {
            self.miss(Marker::TrialEnded.phrase());
        }
        let faults: Vec<String> = self.injected.iter().map(|id| id.0.to_string()).collect();
        let missed = self.missed.clone().map(|why| ("missed", why));
        self.note("end", [("faults", faults.join(","))].into_iter().chain(missed))
    }

    fn note(&self, event: &str, more: impl IntoIterator<Item = (&'static str, String)>) -> Note {
        let fields = [("name", self.scenario.name.clone()), ("event", event.to_owned())];
        NoteKind::Scenario.with(fields.into_iter().chain(more).collect())
    }
}
