//! Draws all faults of a trial from a seed, before the trial begins.
//!
//! The plan does not depend on what happens in the trial, so the same seed gives the same plan, byte for
//! byte, in every world. Each kind of fault draws from its own random stream, so that leaving one out does
//! not change the others more than their times require.
//!
//! The rules:
//! - every kind is injected once before any is injected twice, and two faults of a kind never overlap;
//! - different kinds overlap. If the faults in force together would leave no connected majority, the new one
//!   is short, or, if it cannot be short (a partition), it is delayed: a trial in which no operation can
//!   succeed tests little;
//! - if partitions are requested by name, the first cuts links that are in use, whichever node leads, so that
//!   a short trial has one that hits;
//! - partitions last long enough for an election;
//! - every shape and target has its share ([`crate::mix`]), the leaders a third: protocols fail where a new
//!   leader continues the work of the old one, and reads are stale on nodes that missed something.

use crate::draw::Drawer;
use crate::legacy::Legacy;
use crate::mix::{Aim, Mix};
use crate::options::NemesisOptions;
use crate::target::{Reach, minority};
use crate::{FaultKind, TimedFault, partition};
use elenchus_core::process::NodeId;
use elenchus_core::random::{Rng, Seed};
use std::collections::BTreeMap;
use std::time::Duration;

/// The input from which faults are drawn.
#[derive(Clone, Debug)]
pub struct DrawOptions {
    /// Which kinds of faults; may be empty.
    pub faults: Vec<FaultKind>,
    /// The mean time from one fault to the next, and about how long each lasts. It is shortened if the trial
    /// is too short for every kind.
    pub interval: Duration,
    /// The time after which all faults are healed and none is injected.
    pub until: Duration,
    /// The nodes.
    pub nodes: Vec<NodeId>,
    /// The nodes that clients connect to.
    pub client_nodes: Vec<NodeId>,
    /// The roles of the cluster, if it has any.
    pub roles: Vec<Role>,
    /// Whether the system reports its leaders.
    pub primaries: bool,
    /// Whether links can be cut by resetting their connections.
    pub resets: bool,
    /// Whether members may be removed and added during partitions. A cluster without a majority then waits
    /// until the partition heals.
    pub membership_during_partitions: bool,
    /// Whether all damage to files stays on one minority.
    pub confines_damage: bool,
    /// How long the system takes to replace its leader, if that is known.
    pub failover: Option<Duration>,
    /// The seed of all random choices.
    pub seed: Seed,
}

/// A role that faults can aim at.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Role {
    /// Its name.
    pub name: String,
    /// The nodes that run it.
    pub nodes: Vec<NodeId>,
    /// Whether its leader can be found.
    pub has_leader: bool,
}

impl Role {
    /// The role of this name, among these instances of a cluster.
    pub fn of(name: &str, instances: &[NodeId], has_leader: bool) -> Role {
        let nodes = instances.iter().filter(|instance| instance.role() == Some(name)).map(NodeId::node);
        Role { name: name.to_owned(), nodes: nodes.collect(), has_leader }
    }
}

impl DrawOptions {
    /// Draws faults within what is allowed, in the order of their times. `named`: the faults were requested by
    /// name, so that each kind must hit.
    pub fn draw(&self, allowed: &NemesisOptions, named: bool) -> Vec<TimedFault> {
        let mut faults = self.possible_kinds();
        let own_plan =
            |kind: &FaultKind| Some(kind.definition().plan?(&mut Drawer::new(kind, self, allowed.of(kind))));
        let mut plan = Vec::from_iter(faults.iter().filter_map(own_plan).flatten());
        faults.retain(|kind| kind.definition().plan.is_none());
        let mut mix = Mix::new(&faults, allowed, self);
        if named {
            mix.postpone_bridges();
        }
        faults.retain(|kind| mix.has(kind));
        let all = Aim::Target(Reach::All);
        let never_all = |kind: &FaultKind| {
            kind.targets().contains(&Reach::All) && !allowed.aims(kind, self.nodes.len()).contains(&all)
        };
        let keeps_one = faults.iter().any(|kind| kind.definition().ends_processes && never_all(kind));
        plan.extend(Planner::new(self, allowed, faults, Aims::Mix { mix, keeps_one }).plan());
        plan.sort_by_key(|fault| fault.at_ms);
        plan
    }

    /// Draws the faults of old plans, which list neither their faults nor shapes and targets. Their trials can be
    /// repeated only if this never changes.
    pub fn draw_legacy(&self) -> Vec<TimedFault> {
        let aims = Aims::Legacy(Legacy::default());
        Planner::new(self, &NemesisOptions::default(), self.possible_kinds(), aims).plan()
    }

    /// The fewest nodes that a fault aimed at one of these roles chooses from.
    pub(crate) fn nodes_of(&self, roles: &[String]) -> usize {
        let selected = self.roles.iter().filter(|role| roles.contains(&role.name));
        selected.map(|role| role.nodes.len()).min().unwrap_or(self.nodes.len())
    }

    /// The requested kinds that are possible with so many nodes, each once.
    fn possible_kinds(&self) -> Vec<FaultKind> {
        let is_possible =
            |kind: &&FaultKind| **kind != FaultKind::Scenarios && self.nodes.len() >= kind.nodes_min();
        let mut faults: Vec<FaultKind> = self.faults.iter().filter(is_possible).cloned().collect();
        faults.sort_unstable();
        faults.dedup();
        faults
    }
}

/// A fault that leaves no majority lasts at most so long, and at least half as long.
const SHORT_MS: u64 = 800;
/// During a partition, operators change the membership within so long.
const REACTION_MS: u64 = 500;
/// The time from the healing of one fault to the next of its kind.
const GAP_MS: u64 = 500;
/// A plan never has more faults than this: at the usual interval, two days.
const FAULTS_MAX: usize = 100_000;

/// How shapes and targets are chosen.
enum Aims {
    /// By the present rules.
    Mix {
        mix: Mix,
        /// Whether one node must run at any time: if one kind that ends processes may not affect all nodes,
        /// several kinds together may not either.
        keeps_one: bool,
    },
    /// By the rules of old plans.
    Legacy(Legacy),
}

/// A kind that is still to be injected in this round.
struct Pending {
    kind: FaultKind,
    /// Its shape or target, if that is known before its time.
    aim: Option<Aim>,
}

struct Planner<'o> {
    options: &'o DrawOptions,
    faults: Vec<FaultKind>,
    interval_ms: u64,
    gap_ms: u64,
    until_ms: u64,
    times: Rng,
    drawers: BTreeMap<FaultKind, Drawer<'o>>,
    aims: Aims,
    /// The kinds that are still to be injected in this round.
    pending: Vec<Pending>,
    plan: Vec<TimedFault>,
    /// The last fault of each kind: when it ends, and how many nodes a majority has to do without until then.
    last: BTreeMap<FaultKind, (u64, usize)>,
}

impl<'o> Planner<'o> {
    fn new(
        options: &'o DrawOptions,
        allowed: &'o NemesisOptions,
        faults: Vec<FaultKind>,
        aims: Aims,
    ) -> Planner<'o> {
        let seed = options.seed.stream("nemesis");
        let until_ms = u64::try_from(options.until.as_millis()).unwrap_or(u64::MAX);
        let asked_ms = u64::try_from(options.interval.as_millis()).unwrap_or(u64::MAX);
        let interval_ms = asked_ms.min(until_ms / (faults.len() as u64 + 2)).max(1);
        let drawer = |kind: &FaultKind| (kind.clone(), Drawer::new(kind, options, allowed.of(kind)));
        let drawers = faults.iter().map(drawer).collect();
        Planner {
            options,
            faults,
            interval_ms,
            gap_ms: if options.failover.is_some() { GAP_MS.min(interval_ms / 2) } else { GAP_MS },
            until_ms,
            times: seed.stream("when").rng(),
            drawers,
            aims,
            pending: Vec::new(),
            plan: Vec::new(),
            last: BTreeMap::new(),
        }
    }

    fn plan(mut self) -> Vec<TimedFault> {
        if self.faults.is_empty() {
            return Vec::new();
        }
        let mut now = self.times.between(self.interval_ms / 4, self.interval_ms * 3 / 4);
        // A fault that would be healed before it has an effect is not injected.
        while now < self.until_ms.saturating_sub(self.interval_ms / 2) && self.plan.len() < FAULTS_MAX {
            if self.pending.is_empty() || self.is_held_up_by_long_faults(now) {
                self.begin_round();
            }
            match (0..self.pending.len()).find(|&at| self.may_begin(&self.pending[at], now)) {
                Some(at) => {
                    let pending = self.pending.remove(at);
                    self.schedule(&pending, now);
                    now += match self.is_followed_by_membership(&pending.kind) {
                        true => self.times.between(1, REACTION_MS),
                        false => self.times.between(self.interval_ms / 2, self.interval_ms * 3 / 2).max(1),
                    };
                }
                // All pending kinds wait for a fault that is in force: try again when it ends.
                None => now = self.next_end(now),
            }
        }
        self.plan
    }

    /// Whether a membership change follows this fault at once, as when operators react to a partition. If so,
    /// it is moved to the front.
    fn is_followed_by_membership(&mut self, injected: &FaultKind) -> bool {
        if !self.options.membership_during_partitions || *injected != FaultKind::Partition {
            return false;
        }
        let Some(at) = self.pending.iter().position(|pending| pending.kind == FaultKind::Membership) else {
            return false;
        };
        let follows = self.times.chance(1, 2);
        if follows {
            self.pending.swap(0, at);
        }
        follows
    }

    /// Whether each pending kind waits for its own last fault. With a known failover time, faults differ so much in
    /// length that the others should not wait too.
    fn is_held_up_by_long_faults(&self, now: u64) -> bool {
        let is_active = |pending: &Pending| self.last.get(&pending.kind).is_some_and(|(end, _)| *end > now);
        self.options.failover.is_some() && self.pending.iter().all(is_active)
    }

    /// Begins a new round: every kind once, in random order. Those that are still pending go first.
    fn begin_round(&mut self) {
        let mut kinds = self.faults.clone();
        kinds.retain(|kind| self.pending.iter().all(|pending| pending.kind != *kind));
        self.times.shuffle(&mut kinds);
        let aims: Vec<Option<Aim>> = match &mut self.aims {
            Aims::Mix { mix, .. } => kinds.iter().map(|kind| Some(mix.next_aim(kind))).collect(),
            Aims::Legacy(legacy) => legacy.round(&kinds, self.options.primaries, &mut self.times),
        };
        self.pending.extend(kinds.into_iter().zip(aims).map(|(kind, aim)| Pending { kind, aim }));
    }

    fn may_begin(&self, pending: &Pending, now: u64) -> bool {
        let last = self.last.get(&pending.kind);
        let free = last.is_none_or(|(end, _)| end + self.gap_ms <= now) && self.keeps_one(pending, now);
        let load = self.load(now);
        let fits = |more: usize| load == 0 || load + more <= self.minority();
        // A partition cannot be short, and the end of the trial would shorten a late one.
        let in_time = last.is_none() || now.saturating_add(partition::DURATION_MS_MIN) <= self.until_ms;
        if pending.kind == FaultKind::Partition {
            free && fits(pending.aim.map_or(1, |aim| aim.load(self.options.nodes.len()))) && in_time
        } else if pending.kind == FaultKind::Pause && pending.aim.is_some_and(Aim::is_at_leaders) {
            // A leader that is paused for a short time keeps leadership: it is better paused later, and for long.
            free && fits(1)
        } else if pending.kind == FaultKind::Membership {
            // A removed member is missing until it has joined again, however soon the fault heals.
            free && (fits(1) || self.options.membership_during_partitions && load <= self.minority())
                && in_time
        } else {
            free
        }
    }

    /// Whether one node still runs during this fault, if one must.
    fn keeps_one(&self, pending: &Pending, now: u64) -> bool {
        let (Aims::Mix { keeps_one: true, .. }, Some(aim)) = (&self.aims, pending.aim) else { return true };
        if !pending.kind.definition().ends_processes || aim == Aim::Target(Reach::All) {
            return true;
        }
        let is_down = |(kind, (end, _)): &(&FaultKind, &(u64, usize))| {
            kind.definition().ends_processes && end + self.gap_ms > now
        };
        let down: usize = self.last.iter().filter(is_down).map(|(_, (_, load))| load).sum();
        let nodes = self.options.nodes.len();
        down == 0 || down + aim.load(nodes) < nodes
    }

    /// The next time after `now` at which a fault ends or its kind may be injected again.
    fn next_end(&self, now: u64) -> u64 {
        let ends = self.last.values().flat_map(|(end, _)| [*end, end + self.gap_ms]);
        ends.filter(|&end| end > now).min().unwrap_or(self.until_ms)
    }

    /// How many nodes a majority has to do without at `now`.
    fn load(&self, now: u64) -> usize {
        self.last.values().filter(|(end, _)| *end > now).map(|(_, load)| load).sum()
    }

    fn minority(&self) -> usize {
        minority(self.options.nodes.len())
    }

    /// The least duration of a fault that leaves a majority. Unless the failover time is known, any fault gets the
    /// time of a usual election. Some at the leader always do, since a lease may outlast a quick failover.
    fn duration_ms_min(&mut self, pending: &Pending) -> u64 {
        let definition = pending.kind.definition();
        let deposes = definition.deposes_leaders && pending.aim.is_some_and(Aim::is_at_leaders);
        match self.options.failover {
            Some(failover) if deposes => {
                let usual = if self.times.chance(1, 3) { definition.duration_ms_min } else { 0 };
                usual.max(failover.as_millis() as u64 * 5 / 4)
            }
            Some(_) if definition.deposes_leaders || definition.can_be_short => 0,
            _ => definition.duration_ms_min,
        }
    }

    fn schedule(&mut self, pending: &Pending, now: u64) {
        let (kind, definition) = (&pending.kind, pending.kind.definition());
        let room = self.minority().saturating_sub(self.load(now));
        let low = (self.interval_ms * 3 / 4).max(self.duration_ms_min(pending));
        let drawer = self.drawers.get_mut(kind).expect("every kind has a drawer");
        let aim = match (pending.aim, &self.aims) {
            (Some(aim), _) => aim,
            (None, Aims::Legacy(legacy)) => {
                legacy.aim(&mut drawer.rng, kind, self.options.nodes.len(), room, self.options.primaries)
            }
            (None, Aims::Mix { .. }) => unreachable!("the mix chooses a shape or target for every fault"),
        };
        let (mut fault, load) = drawer.draw(aim, now, room);
        let long = drawer.rng.between(low, (low * 5 / 3).max(self.interval_ms * 3 / 2));
        let short = drawer.rng.between(SHORT_MS / 2, SHORT_MS).min(long);
        let lasts_ms = if load > room && definition.can_be_short { short } else { long };
        let lasts_ms = lasts_ms.max((definition.needs_ms)(&fault));
        let lasts_ms = lasts_ms.min(self.until_ms.saturating_sub(now)).min(drawer.settings.max_duration_ms());
        (definition.bound)(drawer, &mut fault, lasts_ms);
        self.last.insert(kind.clone(), (now + lasts_ms, load));
        self.plan.push(TimedFault::new(now, lasts_ms, fault));
    }
}

#[cfg(test)]
mod tests;
