//! Follows a plan: injects each fault at its time, heals it after its duration, and heals all at the end.
//!
//! A drawn fault waits until the previous one of its kind is healed, however long that takes, and while the
//! membership of one of its nodes changes. Its duration counts from the end of its injection. A fault that cannot be injected may be in force in part, so
//! it is healed at once, and injected again later under another id. A fault that cannot be healed is tried
//! again a few times.
//!
//! If a drawn fault on the leaders cannot be injected, usually because there is no leader, it affects another
//! node instead. A command, or a fault aimed at a role, is tried again as it is.
//!
//! A fault that the user wrote in the campaign file is injected at its time, even if others of its kind are
//! in force, and no other fault waits for it. The same goes for the steps of a scenario, which are never tried
//! again.

mod repeats;

use crate::hits::Hits;
use crate::kind::Definition;
use crate::pace::Pace;

use crate::scenario::{Cue, Player, ScenarioPlan};
use crate::target::{self, Reach};
use crate::{TimedFault, membership, partition};
use elenchus_core::fault::{Fault, FaultId, Shape, Target};
use elenchus_core::generator::{Context, Event, What};
use elenchus_core::process::NodeId;
use elenchus_core::random::Seed;
use elenchus_core::time::Time;
use elenchus_core::world::Note;
use repeats::Repeats;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// What a [`FaultSchedule`] asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FaultStep {
    /// Inject this fault now.
    Inject(FaultId, Fault),
    /// Heal this fault now.
    Heal(FaultId),
    /// Record that a scenario begins or ends.
    Note(Note),
    /// Ask again at this time at the latest, or (`None`) after a fault was injected or healed.
    Wait(Option<Time>),
    /// The time is over or the plan is used up, and every fault is healed or was tried too often.
    Done,
}

/// The schedule of a nemesis.
#[derive(Clone, Debug)]
pub struct FaultSchedule {
    until: Duration,
    start: Option<Time>,
    waiting: VecDeque<Planned>,
    active: Vec<Active>,
    next_id: u32,
    /// The nodes of which one is affected when no node leads, and the seed for the choice.
    substitutes: Option<(Vec<NodeId>, Seed)>,
    /// Nothing is due before this time, unless an event changes that. It saves most calls a search.
    idle_until: Option<Time>,
    scenarios: Option<Box<Player>>,
    /// When the scenarios continue, unless an event comes first.
    scenarios_due: Option<Time>,
    /// While no write is acknowledged, the time up to which the drawn faults wait for one.
    held_until: Option<Duration>,
    pace: Option<Pace>,
    hits: Hits,
    repeats: Repeats,
    /// The drawn kinds that have not hit yet.
    missing: BTreeSet<String>,
    soft_limit: Option<Duration>,
    has_ended_early: bool,
    /// Slot `i` uses node `i` modulo their number.
    client_nodes: Vec<NodeId>,
    /// Those that have not answered yet.
    unheard: Vec<NodeId>,
}

#[derive(Clone, Debug)]
struct Planned {
    scheduled: TimedFault,
    tries: u32,
    /// Whether the user wrote it in the campaign file.
    written: bool,
}

#[derive(Clone, Debug)]
struct Active {
    id: FaultId,
    planned: Planned,
    state: State,
    heals: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Injecting,
    /// To be healed at this time, or at the end.
    InForce(Time),
    Healing,
    /// Could not be healed; to be tried again at this time.
    HealFailed(Time),
}

/// How often the schedule tries to inject or to heal a fault.
pub const TRIES_MAX: u32 = 4;
/// The time from a failure to the next try.
pub const RETRY: Duration = Duration::from_millis(500);
/// With a soft limit there is time to wait this long for nodes that are still joining the cluster.
const JOINING_MAX: Duration = Duration::from_secs(5);
/// With a soft limit, the cluster gets its rest after so many faults even if a kind has not hit. That kind may need a
/// working cluster.
const UNPACED_MAX: u32 = 6;
/// While crash points wait for the steps of a recovery, the cluster gets its rest only once in so many faults.
const AIMED_IN_A_ROW: u32 = 3;

impl FaultSchedule {
    /// A schedule of these faults, in the order of their times. After `until` all are healed.
    pub fn of(plan: Vec<TimedFault>, until: Duration) -> FaultSchedule {
        let waiting = plan.iter().map(|scheduled| Planned::new(scheduled, false)).collect();
        let (start, active, next_id, substitutes, idle_until) = (None, Vec::new(), 0, None, None);
        let (scenarios, scenarios_due) = (None, None);
        FaultSchedule {
            until,
            start,
            waiting,
            active,
            next_id,
            substitutes,
            idle_until,
            scenarios,
            scenarios_due,
            held_until: None,
            pace: None,
            hits: Hits::default(),
            repeats: Repeats::default(),
            missing: plan.iter().map(|scheduled| scheduled.fault.name().to_owned()).collect(),
            soft_limit: None,
            has_ended_early: false,
            client_nodes: Vec::new(),
            unheard: Vec::new(),
        }
    }

    /// The same schedule, whose drawn faults on the leaders affect one of these nodes when no node leads.
    #[must_use]
    pub fn with_substitutes(mut self, nodes: &[NodeId], seed: Seed) -> FaultSchedule {
        self.substitutes = Some((nodes.to_vec(), seed.stream("substitutes")));
        self
    }

    /// The same schedule with faults that the user wrote: each is injected exactly at its time.
    #[must_use]
    pub fn with_written(mut self, written: &[TimedFault]) -> FaultSchedule {
        self.waiting.extend(written.iter().map(|scheduled| Planned::new(scheduled, true)));
        self.waiting.make_contiguous().sort_by_key(|planned| planned.scheduled.at_ms);
        self
    }

    /// The same schedule, which runs scenarios on these nodes from `from` on. They need to hear of
    /// [leaders and log lines](FaultSchedule::noted) and [writes](FaultSchedule::acknowledged_write).
    #[must_use]
    pub fn with_scenarios(
        self,
        plan: ScenarioPlan,
        nodes: &[NodeId],
        from: Duration,
        seed: Seed,
    ) -> FaultSchedule {
        FaultSchedule { scenarios: Some(Box::new(Player::new(plan, nodes, from, seed))), ..self }
    }

    /// The same schedule, whose drawn faults wait for the first [acknowledged
    /// write](FaultSchedule::acknowledged_write), for at most a quarter of its time. Before that, a fault
    /// has no data to lose.
    #[must_use]
    pub fn after_first_write(self) -> FaultSchedule {
        FaultSchedule { held_until: Some(self.until / 4), ..self }
    }

    /// The same schedule, whose gaps count from healing and grow with the cluster's outages. Drawn faults that
    /// are then too late for `until` are left out.
    #[must_use]
    pub fn paced(self, until: Duration) -> FaultSchedule {
        FaultSchedule { pace: Some(Pace { until, ..Pace::default() }), ..self }
    }

    /// The same schedule, which ends after this time as soon as every kind of fault and every scenario has hit.
    #[must_use]
    pub fn with_soft_limit(self, soft_limit: Option<Duration>) -> FaultSchedule {
        FaultSchedule { soft_limit, ..self }
    }

    /// The same schedule, whose scenarios see which of these nodes answer their clients.
    #[must_use]
    pub fn with_client_nodes(self, client_nodes: Vec<NodeId>) -> FaultSchedule {
        FaultSchedule { unheard: client_nodes.clone(), client_nodes, ..self }
    }

    /// Leaves the ids below this one to other faults.
    pub fn skip_ids_below(&mut self, id: FaultId) {
        self.next_id = self.next_id.max(id.0);
    }

    /// Whether it has ended by its soft limit, so that the operations should end too.
    pub fn has_ended_early(&self) -> bool {
        self.has_ended_early
    }

    /// Until when all faults wait for the nodes that have not answered yet. Written faults keep their times.
    fn joining_limit(&self) -> Option<Duration> {
        let may_wait = self.soft_limit.is_some() && !self.unheard.is_empty() && self.next_id == 0;
        (may_wait && self.waiting.iter().all(|planned| !planned.written))
            .then(|| JOINING_MAX.min(self.until / 4))
    }

    /// Whether more time would only repeat faults and scenarios.
    fn has_covered_all(&self) -> bool {
        let mut unfinished = self.waiting.iter().chain(self.active.iter().map(|active| &active.planned));
        self.missing.is_empty()
            && !unfinished.any(|planned| planned.written || planned.happens_once())
            && self.scenarios.as_ref().is_none_or(|player| player.is_finished)
    }

    /// When the next drawn or written fault is due, unless it waits for something else.
    pub fn next_injection(&self) -> Option<Time> {
        let at = due(self.waiting.iter().find(|planned| !self.must_wait(planned))?);
        (at < self.until).then_some(self.start? + at)
    }

    /// Ends the wait for a write. The next drawn fault begins at `earliest` or later.
    fn release(&mut self, earliest: Duration) {
        self.held_until = None;
        self.postpone_to(earliest);
    }

    fn postpone_to(&mut self, earliest: Duration) {
        let first = self.waiting.iter().find(|planned| !planned.written).map_or(earliest, due);
        self.postpone(earliest.saturating_sub(first));
    }

    /// Moves all drawn faults, so that those that were drawn apart stay apart.
    fn postpone(&mut self, delay: Duration) {
        // Once faults have begun, an upgrade keeps its time, or the others could push it out of the trial.
        let is_fixed = |planned: &Planned| planned.written || planned.happens_once() && self.next_id > 0;
        // An active fault moves too, or this delay would be added again when it heals.
        let active = self.active.iter_mut().map(|active| &mut active.planned);
        for planned in self.waiting.iter_mut().chain(active).filter(|planned| !is_fixed(planned)) {
            planned.scheduled.at_ms += delay.as_millis() as u64;
        }
        if let Some(pace) = &self.pace {
            self.waiting.retain(|Planned { scheduled, written, .. }| {
                let middle = Duration::from_millis(scheduled.at_ms + scheduled.lasts_ms / 2);
                *written || middle < pace.until || !pace.hit.contains(scheduled.fault.name())
            });
        }
        self.waiting.make_contiguous().sort_by_key(|planned| planned.scheduled.at_ms);
        self.idle_until = None;
    }

    /// Keeps the planned gap after a drawn fault that has just healed, and waits for the cluster to recover.
    fn rest_after(&mut self, healed: &Planned, now: Time) {
        let (Some(pace), Some(start)) = (&self.pace, self.start) else { return };
        let has_hit =
            |planned: &Planned| planned.written || pace.hit.contains(planned.scheduled.fault.name());
        let is_aimed =
            self.waiting.iter().any(|planned| crate::crash_point::is_aimed(&planned.scheduled.fault));
        if is_aimed && !self.next_id.is_multiple_of(AIMED_IN_A_ROW) {
            return;
        }
        let has_waited_enough = self.soft_limit.is_some() && self.next_id >= UNPACED_MAX;
        if !healed.written && (has_waited_enough || self.waiting.iter().all(has_hit)) {
            let elapsed = now.since(start);
            // Some workloads have no writes.
            self.held_until = pace.last_write.map(|_| elapsed + self.until / 4);
            self.postpone(
                elapsed.saturating_sub(due(healed) + Duration::from_millis(healed.scheduled.lasts_ms)),
            );
        }
    }

    /// Passes an observation of the cluster to the scenarios. Returns whether it belongs in the history.
    pub fn noted(&mut self, note: &Note, now: Time) -> bool {
        let Some(player) = &mut self.scenarios else { return true };
        self.idle_until = None;
        player.noted(note, now)
    }

    /// Tells the schedule and its scenarios that a client's write has succeeded.
    pub fn acknowledged_write(&mut self, now: Time) {
        let elapsed = self.start.map(|start| now.since(start));
        let rest =
            self.pace.as_mut().zip(elapsed).map_or(Duration::ZERO, |(pace, at)| pace.rest_after_write(at));
        if let Some(elapsed) = elapsed.filter(|_| self.held_until.is_some()) {
            self.release(elapsed + rest.min(self.until / 4));
        }
        if let Some(elapsed) = elapsed {
            self.repeat_after_write(elapsed);
        }
        if let Some(player) = &mut self.scenarios {
            self.idle_until = None;
            player.acknowledged_write(now, rest);
        }
    }

    /// What to do at this time. The first call starts the schedule.
    pub fn step(&mut self, now: Time) -> FaultStep {
        if let Some(time) = self.idle_until.filter(|&time| now < time) {
            return FaultStep::Wait(Some(time));
        }
        let start = *self.start.get_or_insert(now);
        let elapsed = now.since(start);
        if let Some(limit) = self.joining_limit().filter(|limit| elapsed < *limit) {
            self.postpone_to(elapsed);
            return FaultStep::Wait(Some(start + limit));
        }
        let is_overtime = self.soft_limit.is_some_and(|limit| elapsed >= limit);
        if self.held_until.is_some_and(|until| elapsed >= until) {
            self.release(elapsed);
        }
        if let Some(step) = self.play(now, start, is_overtime) {
            return step;
        }
        self.has_ended_early |= is_overtime && self.has_covered_all();
        let over = elapsed >= self.until || self.has_ended_early;
        if let Some(id) = self.heal(now, over) {
            return FaultStep::Heal(id);
        }
        if over {
            self.waiting.clear();
            return if self.active.is_empty() {
                FaultStep::Done
            } else {
                FaultStep::Wait(self.next_time(start))
            };
        }
        if let Some((id, fault)) = self.inject(elapsed) {
            return FaultStep::Inject(id, fault);
        }
        let soft_limit = self.soft_limit.filter(|_| !is_overtime);
        let is_used_up = self.waiting.is_empty() && self.active.is_empty() && self.scenarios.is_none();
        if is_used_up && self.repeats.is_empty() && soft_limit.is_none() {
            return FaultStep::Done;
        }
        let end = start + soft_limit.map_or(self.until, |limit| limit.min(self.until));
        self.idle_until = Some(self.next_time(start).map_or(end, |time| time.min(end)));
        FaultStep::Wait(self.idle_until)
    }

    /// Takes note of an event of the trial.
    pub fn update<O, R>(&mut self, event: &Event<O, R>) {
        self.idle_until = self.idle_until.filter(|_| event.slot != Context::NEMESIS);
        if let (What::Injected(id, Ok(proof)) | What::Healed(id, Ok(proof)), Some(pace)) =
            (&event.what, &mut self.pace)
        {
            let own = self.active.iter().filter(|active| active.id == *id && proof.hit);
            pace.hit.extend(own.map(|active| active.planned.scheduled.fault.name().to_owned()));
        }
        if let Some(id) = self.hits.ends_without_effect(event) {
            self.note_no_effect(id);
        }
        let has_hit = self.hits.ends_a_hit(event);
        match &event.what {
            What::Injected(id, result) => {
                self.injected(*id, event.time, result.is_ok());
                if let Some(scenario) = self.scenarios.as_mut().and_then(|player| player.running()) {
                    scenario.injected(*id, event.time, result.as_ref().err());
                }
            }
            What::Healed(id, result) => self.healed(*id, event.time, result.is_ok(), has_hit),
            What::Done(_, outcome) if outcome.is_ok() => self.answered(event.slot.0 as usize, event.time),
            _ => {}
        }
    }

    fn answered(&mut self, slot: usize, now: Time) {
        let Some(at) = slot.checked_rem(self.client_nodes.len()) else { return };
        let node = &self.client_nodes[at];
        if self.unheard.contains(node) {
            self.unheard.retain(|other| other != node);
            self.idle_until = None;
        }
        if let Some(player) = &mut self.scenarios {
            player.answered(node, now);
            self.idle_until = None;
        }
    }

    /// Follows the scenarios until they wait. The faults that they want healed become due.
    fn play(&mut self, now: Time, start: Time, is_overtime: bool) -> Option<FaultStep> {
        let player = self.scenarios.as_mut()?;
        player.is_overtime = is_overtime;
        loop {
            let id = FaultId(self.next_id);
            match player.step(now, (start, start + self.until), id) {
                Cue::Inject(fault) => {
                    let scheduled = TimedFault::new(0, self.until.as_millis() as u64, fault.clone());
                    let planned = Planned { scheduled, tries: TRIES_MAX, written: true };
                    self.next_id += 1;
                    self.active.push(Active { id, planned, state: State::Injecting, heals: 0 });
                    return Some(FaultStep::Inject(id, fault));
                }
                Cue::Heal(id) => {
                    let is_it = |it: &&mut Active| it.id == id && matches!(it.state, State::InForce(_));
                    self.active.iter_mut().filter(is_it).for_each(|it| it.state = State::InForce(now));
                }
                Cue::Note(note) => return Some(FaultStep::Note(note)),
                Cue::Wait(until) => {
                    self.scenarios_due = until;
                    return None;
                }
            }
        }
    }

    /// Whether this fault has to wait for another one: of its kind, or one that changes the membership of a
    /// node which this fault names. Such a change may take seconds, and nothing else is done to the node
    /// meanwhile: the fault would be in force on the other nodes for as long.
    fn must_wait(&self, planned: &Planned) -> bool {
        let fault = &planned.scheduled.fault;
        let delays = |active: &Active| {
            let other = &active.planned.scheduled.fault;
            // Two procedures at once would be an operator's mistake, such as adding an old member to an upgraded cluster.
            let are_procedures = [fault, other].iter().all(|it| Definition::of(it).procedure.is_some());
            other.name() == fault.name()
                || active.changes_members() && share_a_node(fault, other)
                || are_procedures
                || active.needs_calm()
        };
        let is_delayed = || self.active.iter().any(|active| !active.planned.written && delays(active));
        !planned.written && (self.held_until.is_some() || is_delayed())
    }

    /// Begins to heal the first fault that is due at `now`; any fault is, once the time is over.
    fn heal(&mut self, now: Time, over: bool) -> Option<FaultId> {
        let due = |active: &&mut Active| match active.state {
            State::InForce(until) => over || now >= until,
            State::HealFailed(until) => now >= until,
            State::Injecting | State::Healing => false,
        };
        let active = self.active.iter_mut().find(due)?;
        active.state = State::Healing;
        active.heals += 1;
        Some(active.id)
    }

    /// Begins to inject the first fault that is due at `elapsed` and need not wait.
    fn inject(&mut self, elapsed: Duration) -> Option<(FaultId, Fault)> {
        let ready = |planned: &Planned| due(planned) <= elapsed && !self.must_wait(planned);
        let at = self.waiting.iter().position(ready)?;
        let planned = self.waiting.remove(at)?;
        self.note_injection(&planned, elapsed);
        let (id, fault) = (FaultId(self.next_id), planned.scheduled.fault.clone());
        self.next_id += 1;
        self.active.push(Active { id, planned, state: State::Injecting, heals: 0 });
        Some((id, fault))
    }

    /// The next time at which something is due; `None` if an event must come first.
    fn next_time(&self, start: Time) -> Option<Time> {
        let injections = self.waiting.iter().filter(|planned| !self.must_wait(planned)).map(due);
        let heals = self.active.iter().filter_map(|active| match active.state {
            State::InForce(until) | State::HealFailed(until) => Some(until),
            State::Injecting | State::Healing => None,
        });
        injections.chain(self.held_until).map(|at| start + at).chain(heals).chain(self.scenarios_due).min()
    }

    fn injected(&mut self, id: FaultId, now: Time, ok: bool) {
        let Some(active) = self.active.iter_mut().find(|active| active.id == id) else { return };
        if active.state != State::Injecting {
            return;
        }
        let lasts = Duration::from_millis(active.planned.scheduled.lasts_ms);
        active.state = State::InForce(if ok { now + lasts } else { now });
        let Planned { scheduled, tries, written } = active.planned.clone();
        if !ok
            && tries + 1 < TRIES_MAX
            && let Some(start) = self.start
        {
            let substitute = self.substitutes.as_ref().filter(|_| !written);
            let substitute = substitute.and_then(|(nodes, seed)| substitute_for(&scheduled, nodes, *seed));
            let wait = if substitute.is_some() { Duration::ZERO } else { RETRY };
            let at_ms = (now.since(start) + wait).as_millis() as u64;
            let fault = substitute.unwrap_or(scheduled.fault);
            let scheduled = TimedFault::new(at_ms, scheduled.lasts_ms, fault);
            self.waiting.push_front(Planned { scheduled, tries: tries + 1, written });
        }
    }

    fn healed(&mut self, id: FaultId, now: Time, ok: bool, has_hit: bool) {
        let Some(at) = self.active.iter().position(|active| active.id == id) else { return };
        if ok || self.active[at].heals >= TRIES_MAX {
            let Active { planned, .. } = self.active.remove(at);
            if has_hit {
                self.missing.remove(planned.scheduled.fault.name());
            }
            self.rest_after(&planned, now);
            if planned.happens_once() {
                // What happens only once leaves a new cluster, which needs some load too.
                let elapsed = now.since(self.start.unwrap_or(now));
                self.soft_limit = self.soft_limit.map(|limit| limit.max(elapsed + limit / 4));
            }
            if let Some(scenario) = self.scenarios.as_mut().and_then(|player| player.running()) {
                scenario.ended(id, ok, has_hit);
            }
        } else {
            self.active[at].state = State::HealFailed(now + RETRY);
        }
    }
}

impl Active {
    fn needs_calm(&self) -> bool {
        let procedure = Definition::procedure_of(&self.planned.scheduled.fault);
        procedure.is_some_and(|it| it.needs_calm) && !matches!(self.state, State::InForce(_))
    }

    /// Whether nodes are being removed from the cluster or added to it, or have to be added first.
    fn changes_members(&self) -> bool {
        self.planned.scheduled.fault.name() == membership::KIND.name
            && !matches!(self.state, State::InForce(_))
    }
}

/// Whether both faults name the same node.
fn share_a_node(one: &Fault, other: &Fault) -> bool {
    match (one.nodes(), other.nodes()) {
        (Some(Target::Nodes(some)), Some(Target::Nodes(others))) => {
            some.iter().any(|node| others.contains(node))
        }
        _ => false,
    }
}

impl Planned {
    fn happens_once(&self) -> bool {
        Definition::of(&self.scheduled.fault).plan.is_some()
    }

    fn new(scheduled: &TimedFault, written: bool) -> Planned {
        Planned { scheduled: scheduled.clone(), tries: 0, written }
    }
}

/// The same fault on one node, if this one affects the leaders, or members that may not be removable.
fn substitute_for(scheduled: &TimedFault, nodes: &[NodeId], seed: Seed) -> Option<Fault> {
    let mut rng = seed.nth(scheduled.at_ms).rng();
    let mut fault = scheduled.fault.clone();
    let is_refusable = fault.name() == membership::KIND.name && Definition::has_steps(&fault);
    if !(fault.is_at_leaders() || is_refusable) || !fault.roles.is_empty() || fault.is_command() {
        return None;
    }
    match fault.partition_mut() {
        Some((shape, cut)) => {
            partition::shapes(nodes.len()).contains(&Shape::One).then_some(())?;
            (*shape, *cut) = (Shape::One, partition::cut(&mut rng, nodes, Shape::One));
        }
        None => *fault.nodes_mut()? = target::draw(&mut rng, nodes, Reach::One),
    }
    Some(fault)
}

fn due(planned: &Planned) -> Duration {
    Duration::from_millis(planned.scheduled.at_ms)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::draw_options as options;
    use elenchus_core::fault::{Cut, Fault, FaultAction, Proof, Target};
    use elenchus_core::generator::simulate::{End, Perfect, Pretend, Run, simulate};
    use elenchus_core::generator::{Action, Compose, Generator, Next, any, repeat};
    use elenchus_core::outcome::{Cause, Outcome};
    use elenchus_core::process::NodeId;
    use std::collections::{BTreeMap, BTreeSet};

    type Op = &'static str;

    /// Lets the simulator of generators drive a schedule.
    impl Generator<Op, ()> for FaultSchedule {
        fn next(&mut self, cx: &mut Context) -> Next<Op> {
            match self.step(cx.now) {
                FaultStep::Inject(id, fault) => Next::Invoke(Context::NEMESIS, Action::Inject(id, fault)),
                FaultStep::Heal(id) => Next::Invoke(Context::NEMESIS, Action::Heal(id)),
                FaultStep::Note(_) => unreachable!("these schedules have no scenarios"),
                FaultStep::Wait(until) => Next::Wait(until),
                FaultStep::Done => Next::Done,
            }
        }

        fn update(&mut self, _cx: &mut Context, event: &Event<Op, ()>) {
            FaultSchedule::update(self, event);
        }
    }

    fn drawn(seed: u64) -> FaultSchedule {
        let options = options(seed);
        let plan = options.draw(&crate::NemesisOptions::default(), false);
        FaultSchedule::of(plan, options.until).with_substitutes(&options.nodes, options.seed)
    }

    fn run(schedule: FaultSchedule, system: &mut dyn Pretend<Op, ()>) -> Run<Op, ()> {
        let run = simulate(&mut { schedule }, system, Context::new(2), 1000);
        assert_eq!(run.end, End::Done);
        run
    }

    /// `0.512 inject 0`, event by event.
    fn lines(run: &Run<Op, ()>) -> Vec<String> {
        let line = |event: &Event<Op, ()>| {
            let what = match &event.what {
                What::Inject(id, _) => format!("inject {}", id.0),
                What::Injected(id, result) => {
                    format!("injected {}{}", id.0, if result.is_ok() { "" } else { "!" })
                }
                What::Heal(id) => format!("heal {}", id.0),
                What::Healed(id, result) => {
                    format!("healed {}{}", id.0, if result.is_ok() { "" } else { "!" })
                }
                _ => "operation".to_owned(),
            };
            format!("{:.1} {what}", event.time.as_secs_f64())
        };
        run.events.iter().map(line).collect()
    }

    /// A system in which injections and healings of the faults with this name fail so many times.
    struct Failing {
        latency: Duration,
        failing: &'static str,
        inject: u32,
        heal: u32,
        names: BTreeMap<FaultId, String>,
    }

    impl Failing {
        fn new(failing: &'static str, inject: u32, heal: u32) -> Failing {
            Failing { latency: Duration::from_millis(100), failing, inject, heal, names: BTreeMap::new() }
        }

        fn result(
            &mut self,
            id: FaultId,
            left: fn(&mut Failing) -> &mut u32,
        ) -> (Duration, Result<Proof, Cause>) {
            let proof = Proof { nodes: vec![], links: vec![], hit: true, text: String::new() };
            let fails = self.names[&id] == self.failing && *left(self) > 0;
            if fails {
                *left(self) -= 1;
            }
            (self.latency, if fails { Err("failing".into()) } else { Ok(proof) })
        }
    }

    impl Pretend<Op, ()> for Failing {
        fn call(&mut self, _op: &Op) -> (Duration, Outcome<()>) {
            (self.latency, Outcome::Ok(()))
        }

        fn inject(&mut self, id: FaultId, fault: &Fault) -> (Duration, Result<Proof, Cause>) {
            self.names.insert(id, fault.name().into());
            self.result(id, |system| &mut system.inject)
        }

        fn heal(&mut self, id: FaultId) -> (Duration, Result<Proof, Cause>) {
            self.result(id, |system| &mut system.heal)
        }
    }

    fn scheduled(at_ms: u64, lasts_ms: u64, fault: Fault) -> TimedFault {
        TimedFault { at_ms, lasts_ms, fault }
    }

    fn kill() -> Fault {
        FaultAction::Kill { nodes: elenchus_core::fault::Target::Primaries }.into()
    }

    fn pause() -> Fault {
        FaultAction::Pause { nodes: elenchus_core::fault::Target::Primaries }.into()
    }

    #[test]
    fn faults_begin_and_end_as_planned_and_the_end_heals_the_rest() {
        let plan =
            vec![scheduled(500, 1000, kill()), scheduled(1000, 9000, pause()), scheduled(1200, 300, kill())];
        let run = run(FaultSchedule::of(plan, Duration::from_secs(4)), &mut Failing::new("", 0, 0));
        assert_eq!(
            lines(&run),
            [
                "0.5 inject 0",
                "0.6 injected 0",
                "1.0 inject 1",
                "1.1 injected 1",
                "1.6 heal 0",
                "1.7 healed 0",
                "1.7 inject 2",
                "1.8 injected 2",
                "2.1 heal 2",
                "2.2 healed 2",
                "4.0 heal 1",
                "4.1 healed 1"
            ]
        );
        assert_eq!(run.ended, Time(4_100_000_000));
    }

    #[test]
    fn a_fault_waits_while_the_membership_of_one_of_its_nodes_changes() {
        let on = |names: &[&str]| Target::Nodes(names.iter().map(|name| NodeId::new(name)).collect());
        let plan = vec![
            scheduled(500, 2000, FaultAction::Membership { nodes: on(&["n2"]), mode: None }.into()),
            scheduled(600, 300, FaultAction::Pause { nodes: on(&["n2", "n3"]) }.into()),
            scheduled(700, 300, FaultAction::Kill { nodes: on(&["n4"]) }.into()),
        ];
        let mut system = Failing { latency: Duration::from_secs(1), ..Failing::new("", 0, 0) };
        let run = run(FaultSchedule::of(plan, Duration::from_secs(9)), &mut system);
        let of_pause: Vec<String> = lines(&run).into_iter().filter(|line| line.ends_with('2')).collect();
        assert_eq!(of_pause, ["1.5 inject 2", "2.5 injected 2", "2.8 heal 2", "3.8 healed 2"]);
        assert_eq!(lines(&run)[..2], ["0.5 inject 0", "0.7 inject 1"]);
    }

    #[test]
    fn written_faults_are_injected_exactly_at_their_time() {
        let drawn = FaultSchedule::of(
            vec![scheduled(500, 2000, kill()), scheduled(900, 300, kill())],
            Duration::from_secs(4),
        );
        let written =
            [scheduled(1400, 9000, pause()), scheduled(1000, 1000, kill()), scheduled(1000, 2000, kill())];
        let run = run(drawn.with_written(&written), &mut Failing::new("", 0, 0));
        assert_eq!(
            lines(&run),
            [
                "0.5 inject 0",
                "0.6 injected 0",
                "1.0 inject 1",
                "1.0 inject 2",
                "1.1 injected 1",
                "1.1 injected 2",
                "1.4 inject 3",
                "1.5 injected 3",
                "2.1 heal 1",
                "2.2 healed 1",
                "2.6 heal 0",
                "2.7 healed 0",
                "2.7 inject 4",
                "2.8 injected 4",
                "3.1 heal 2",
                "3.1 heal 4",
                "3.2 healed 2",
                "3.2 healed 4",
                "4.0 heal 3",
                "4.1 healed 3"
            ]
        );
    }

    #[test]
    fn a_schedule_ends_with_its_last_fault() {
        let run = run(
            FaultSchedule::of(vec![scheduled(500, 100, kill())], Duration::from_secs(90)),
            &mut Failing::new("", 0, 0),
        );
        assert_eq!(run.ended, Time(800_000_000));
    }

    #[test]
    fn a_fault_that_could_not_be_injected_is_healed_and_tried_again() {
        let plan = vec![scheduled(500, 1000, kill())];
        let run = run(FaultSchedule::of(plan, Duration::from_secs(9)), &mut Failing::new("kill", 1, 0));
        assert_eq!(
            lines(&run),
            [
                "0.5 inject 0",
                "0.6 injected 0!",
                "0.6 heal 0",
                "0.7 healed 0",
                "1.1 inject 1",
                "1.2 injected 1",
                "2.2 heal 1",
                "2.3 healed 1"
            ]
        );
    }

    #[test]
    fn another_node_is_affected_when_no_node_leads() {
        let cut = partition::draw(&mut Seed(1).rng(), &NodeId::numbered(5), Shape::Primaries);
        for (fault, name) in [(kill(), "kill"), (cut, "partition")] {
            let drawn = FaultSchedule::of(vec![scheduled(500, 1000, fault.clone())], Duration::from_secs(9));
            let drawn = drawn.with_substitutes(&NodeId::numbered(5), Seed(7));
            let run = run(drawn, &mut Failing::new(name, 1, 0));
            assert_eq!(
                lines(&run),
                [
                    "0.5 inject 0",
                    "0.6 injected 0!",
                    "0.6 heal 0",
                    "0.7 healed 0",
                    "0.7 inject 1",
                    "0.8 injected 1",
                    "1.8 heal 1",
                    "1.9 healed 1"
                ]
            );
            let injected = run.events.iter().filter_map(|event| match &event.what {
                What::Inject(_, fault) => Some(fault.clone()),
                _ => None,
            });
            let injected: Vec<Fault> = injected.collect();
            assert_eq!((&injected[0], injected[1].name()), (&fault, name));
            match &injected[1].action {
                FaultAction::Partition { shape, cut: Cut::Links(links), .. } => {
                    assert_eq!((*shape, links.len()), (Shape::One, 8));
                }
                _ => assert!(matches!(injected[1].nodes(), Some(Target::Nodes(nodes)) if nodes.len() == 1)),
            }
        }
    }

    #[test]
    fn a_written_fault_on_the_leaders_is_tried_until_there_is_one() {
        let none =
            FaultSchedule::of(vec![], Duration::from_secs(9)).with_substitutes(&NodeId::numbered(5), Seed(7));
        let run = run(none.with_written(&[scheduled(500, 1000, kill())]), &mut Failing::new("kill", 1, 0));
        let injected = run
            .events
            .iter()
            .filter(|event| matches!(&event.what, What::Inject(_, fault) if *fault == kill()));
        assert_eq!(injected.count(), 2);
    }

    #[test]
    fn an_injection_is_tried_a_limited_number_of_times() {
        let plan = vec![scheduled(500, 1000, kill())];
        let run = run(FaultSchedule::of(plan, Duration::from_secs(60)), &mut Failing::new("kill", 99, 0));
        let injections = lines(&run).iter().filter(|line| line.contains("inject ")).count();
        assert_eq!(injections, TRIES_MAX as usize);
        let heals = lines(&run).iter().filter(|line| line.contains("healed ")).count();
        assert_eq!(heals, TRIES_MAX as usize);
    }

    #[test]
    fn a_fault_that_could_not_be_healed_is_tried_again_even_after_the_end() {
        let plan = vec![scheduled(500, 1000, kill()), scheduled(900, 100, kill())];
        let run = run(FaultSchedule::of(plan, Duration::from_secs(2)), &mut Failing::new("kill", 0, 2));
        assert_eq!(
            lines(&run),
            [
                "0.5 inject 0",
                "0.6 injected 0",
                "1.6 heal 0",
                "1.7 healed 0!",
                "2.2 heal 0",
                "2.3 healed 0!",
                "2.8 heal 0",
                "2.9 healed 0"
            ]
        );
    }

    #[test]
    fn the_schedule_ends_when_a_fault_never_heals() {
        let plan = vec![scheduled(500, 1000, kill())];
        let run = run(FaultSchedule::of(plan, Duration::from_secs(2)), &mut Failing::new("kill", 0, 99));
        let heals = lines(&run).iter().filter(|line| line.contains("healed 0!")).count();
        assert_eq!(heals, TRIES_MAX as usize);
    }

    #[test]
    fn every_fault_is_healed_at_the_end_also_after_failures() {
        for seed in 0..200 {
            let failing = ["", "partition", "kill", "pause", "clock"][seed as usize % 5];
            let run = run(drawn(seed), &mut Failing::new(failing, 2, 2));
            let (mut open, mut kinds, mut in_force) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
            for event in &run.events {
                match &event.what {
                    What::Inject(id, fault) => {
                        assert_eq!(open.insert(*id, fault.name()), None, "ids are never used twice");
                        assert!(in_force.insert(fault.name()), "seed {seed}: two {} at a time", fault.name());
                    }
                    What::Injected(id, Ok(_)) => drop(kinds.insert(open[id])),
                    What::Healed(id, Ok(_)) => {
                        let name = open.remove(id).expect("healed once");
                        in_force.remove(name);
                    }
                    _ => {}
                }
            }
            assert!(open.is_empty(), "seed {seed}: {open:?} not healed");
            assert_eq!(kinds.len(), 4, "seed {seed}: {kinds:?}");
            assert!(run.ended >= Time::from(Duration::from_secs(14)), "seed {seed}: {}", run.ended);
            assert!(run.ended <= Time::from(Duration::from_secs(22)), "seed {seed}: {}", run.ended);
        }
    }

    #[test]
    fn the_same_seed_gives_the_same_events() {
        let trial = |seed| run(drawn(seed), &mut Failing::new("kill", 1, 1)).events;
        assert_eq!(trial(11), trial(11));
        assert_ne!(trial(11), trial(12));
    }

    #[test]
    fn clients_invoke_operations_while_faults_are_in_force() {
        let clients =
            repeat("op").delay(Duration::from_millis(10)).time_limit(Duration::from_secs(20)).clients();
        let both = any(vec![clients.boxed::<Op, ()>(), drawn(3).nemesis().boxed()]);
        let run = simulate(&mut { both }, &mut Perfect(Duration::from_millis(5)), Context::new(2), 100_000);
        assert_eq!((run.end, run.invocations().len()), (End::Done, 2000));
        assert!(run.events.iter().any(|event| matches!(event.what, What::Healed(..))));
    }

    #[test]
    fn drawn_faults_wait_for_the_first_write_or_a_quarter_of_the_time() {
        let at = |ms| Time::from(Duration::from_millis(ms));
        let fault = |ms, fault: Fault| TimedFault::new(ms, 60_000, fault);
        let kill = FaultAction::Kill { nodes: Target::Primaries }.into();
        let pause = FaultAction::Pause { nodes: Target::Primaries }.into();
        let held = FaultSchedule::of(vec![fault(100, kill), fault(300, pause)], Duration::from_secs(20));
        let mut held = held.after_first_write();
        assert_eq!((held.step(at(0)), held.next_injection()), (FaultStep::Wait(Some(at(5000))), None));
        assert!(matches!(held.clone().step(at(5000)), FaultStep::Inject(..)));
        held.acknowledged_write(at(1000));
        assert!(matches!(held.step(at(1000)), FaultStep::Inject(..)));
        assert_eq!(held.next_injection(), Some(at(1200)), "the faults keep their distance");
    }

    #[test]
    fn an_empty_schedule_is_done_at_once() {
        assert_eq!(
            run(FaultSchedule::of(Vec::new(), Duration::ZERO), &mut Failing::new("", 0, 0)).events,
            []
        );
    }

    /// When kills that are planned every 3 s begin, in tenths of a second, if healing and recovery take so long.
    fn paced_kills(healing: u64, recovery: u64, hit: bool) -> Vec<u64> {
        paced_kills_within(None, healing, recovery, hit)
    }

    fn paced_kills_within(soft_limit: Option<Duration>, healing: u64, recovery: u64, hit: bool) -> Vec<u64> {
        let plan = (0..10).map(|nth| scheduled(1_000 + 3_000 * nth, 1_000, kill())).collect();
        let until = Duration::from_secs(30);
        let mut schedule = FaultSchedule::of(plan, until).paced(until).with_soft_limit(soft_limit);
        let proof = || Ok(Proof { nodes: vec![], links: vec![], hit, text: String::new() });
        let (mut kills, mut events, mut writable) = (Vec::new(), BTreeMap::<u64, What<(), ()>>::new(), 0);
        for tick in 0..300 {
            let time = Time(tick * 100_000_000);
            match schedule.step(time) {
                FaultStep::Inject(id, _) => {
                    kills.push(tick);
                    writable = tick + 10 + healing + recovery;
                    events.insert(tick, What::Injected(id, proof()));
                }
                FaultStep::Heal(id) => drop(events.insert(tick + healing, What::Healed(id, proof()))),
                _ => {}
            }
            if let Some(what) = events.remove(&tick) {
                let process = elenchus_core::process::Process::NEMESIS;
                schedule.update(&Event { time, slot: Context::NEMESIS, process, what });
            }
            if tick >= writable {
                schedule.acknowledged_write(time);
            }
        }
        kills
    }

    #[test]
    fn with_a_soft_limit_a_kind_that_never_hits_does_not_deny_the_cluster_its_rest() {
        let planned = paced_kills(0, 30, false);
        let paced = paced_kills_within(Some(Duration::from_secs(20)), 0, 30, false);
        assert_eq!(paced[..6], planned[..6]);
        assert!(paced.len() < planned.len(), "{paced:?}");
    }

    #[test]
    fn paced_faults_leave_a_slow_cluster_time_to_work() {
        let planned = Vec::from_iter((10..300).step_by(30));
        assert_eq!(paced_kills(0, 0, true), planned);
        assert_eq!(paced_kills(5, 0, true)[..3], [10, 45, 80], "the gap counts from healing");
        assert_eq!(paced_kills(0, 40, true), [10, 111, 212], "it works for as long as it was down");
        assert_eq!(paced_kills(0, 999, true), [10, 95, 180, 265], "the wait is limited");
        assert_eq!(paced_kills(0, 40, false), planned, "a kind must hit first");
    }

    #[test]
    fn a_delay_during_a_fault_is_not_added_again_when_it_heals() {
        let plan = [0, 3_000].map(|at_ms| scheduled(at_ms, 1_000, kill()));
        let until = Duration::from_secs(300);
        let mut schedule = FaultSchedule::of(plan.into(), until).paced(until);
        schedule.pace.as_mut().unwrap().hit.insert("kill".into());
        assert!(matches!(schedule.step(Time::ZERO), FaultStep::Inject(..)));
        schedule.postpone(Duration::from_secs(50));

        let slow = schedule.active.remove(0).planned;
        schedule.rest_after(&slow, Time::ZERO + Duration::from_secs(61));
        assert_eq!(due(&schedule.waiting[0]), Duration::from_secs(63));
    }
}
