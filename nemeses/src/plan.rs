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

use crate::legacy::Legacy;
use crate::mix::{Aim, Mix};
use crate::options::NemesisOptions;
use crate::registry::FaultName;
use crate::target::{Reach, minority};
use crate::{packets, partition};
use elenchus_core::fault::{Cut, Fault};
use elenchus_core::process::NodeId;
use elenchus_core::random::{Rng, Seed};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The input from which a schedule is drawn.
#[derive(Clone, Debug)]
pub struct ScheduleOptions {
    /// Which kinds of faults; may be empty.
    pub faults: Vec<FaultName>,
    /// The mean time from one fault to the next, and about how long each lasts. It is shortened if the trial
    /// is too short for every kind.
    pub interval: Duration,
    /// The time after which all faults are healed and none is injected.
    pub until: Duration,
    /// The nodes.
    pub nodes: Vec<NodeId>,
    /// Whether the system reports its leaders.
    pub primaries: bool,
    /// Whether links can be cut by resetting their connections.
    pub resets: bool,
    /// Whether nodes exchange byte streams (as through a proxy), which can only be delayed or slowed down.
    pub streams: bool,
    /// Whether members may be removed and added during partitions. A cluster without a majority then waits
    /// until the partition heals.
    pub membership_during_partitions: bool,
    /// The seed of all random choices.
    pub seed: Seed,
}

/// One fault of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScheduledFault {
    /// When it is injected, in milliseconds from the start of the schedule.
    pub at_ms: u64,
    /// How long it is in force, in milliseconds.
    pub lasts_ms: u64,
    /// What it is.
    pub fault: Fault,
}

impl ScheduledFault {
    fn end_ms(&self) -> u64 {
        self.at_ms + self.lasts_ms
    }

    /// Replaces a packet fault by one that is possible on byte streams.
    pub fn adapt_to_streams(&mut self, seed: Seed) {
        if let Fault::Packets { trouble, .. } = &mut self.fault {
            *trouble = packets::draw_for_streams(&mut seed.stream("streams").nth(self.at_ms).rng());
        }
    }
}

/// Draws faults of all shapes and targets, in the order of their times.
pub fn draw(options: &ScheduleOptions) -> Vec<ScheduledFault> {
    draw_with(options, &NemesisOptions::default(), false)
}

/// Draws faults of the allowed shapes and targets, in the order of their times. `named`: the faults were
/// requested by name, so that each kind must hit.
pub fn draw_with(options: &ScheduleOptions, allowed: &NemesisOptions, named: bool) -> Vec<ScheduledFault> {
    let mut faults = possible_kinds(options);
    let seed = options.seed.stream("nemesis").stream("mix");
    let mut mix = Mix::new(&faults, allowed, options.nodes.len(), options.primaries, seed);
    if named {
        mix.postpone_bridges();
    }
    faults.retain(|kind| mix.has(*kind));
    let all = Aim::Target(Reach::All);
    let never_all = |kind: &FaultName| {
        kind.targets().contains(&Reach::All) && !allowed.aims(*kind, options.nodes.len()).contains(&all)
    };
    let keeps_one = faults.iter().any(|kind| ends_processes(*kind) && never_all(kind));
    Planner::new(options, faults, Aims::Mix { mix, keeps_one }).plan()
}

/// Draws the faults of old plans, which list neither their faults nor shapes and targets. Their trials can be
/// repeated only if this never changes.
pub fn draw_legacy(options: &ScheduleOptions) -> Vec<ScheduledFault> {
    Planner::new(options, possible_kinds(options), Aims::Legacy(Legacy::default())).plan()
}

/// The requested kinds that are possible with so many nodes, each once.
fn possible_kinds(options: &ScheduleOptions) -> Vec<FaultName> {
    let is_possible = |fault: &FaultName| options.nodes.len() >= fault.nodes_min();
    let mut faults: Vec<FaultName> = options.faults.iter().copied().filter(is_possible).collect();
    faults.sort_unstable();
    faults.dedup();
    faults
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
    kind: FaultName,
    /// Its shape or target, if that is known before its time.
    aim: Option<Aim>,
}

struct Planner<'o> {
    options: &'o ScheduleOptions,
    faults: Vec<FaultName>,
    interval_ms: u64,
    until_ms: u64,
    times: Rng,
    streams: BTreeMap<FaultName, Rng>,
    aims: Aims,
    /// The kinds that are still to be injected in this round.
    pending: Vec<Pending>,
    plan: Vec<ScheduledFault>,
    /// The last fault of each kind: when it ends, and how many nodes a majority has to do without until then.
    last: BTreeMap<FaultName, (u64, usize)>,
}

impl<'o> Planner<'o> {
    fn new(options: &'o ScheduleOptions, faults: Vec<FaultName>, aims: Aims) -> Planner<'o> {
        let seed = options.seed.stream("nemesis");
        let until_ms = u64::try_from(options.until.as_millis()).unwrap_or(u64::MAX);
        let asked_ms = u64::try_from(options.interval.as_millis()).unwrap_or(u64::MAX);
        let interval_ms = asked_ms.min(until_ms / (faults.len() as u64 + 2)).max(1);
        let streams = faults.iter().map(|&fault| (fault, seed.stream(fault.as_str()).rng())).collect();
        Planner {
            options,
            faults,
            interval_ms,
            until_ms,
            times: seed.stream("when").rng(),
            streams,
            aims,
            pending: Vec::new(),
            plan: Vec::new(),
            last: BTreeMap::new(),
        }
    }

    fn plan(mut self) -> Vec<ScheduledFault> {
        if self.faults.is_empty() {
            return Vec::new();
        }
        let mut now = self.times.between(self.interval_ms / 4, self.interval_ms * 3 / 4);
        // A fault that would be healed before it has an effect is not injected.
        while now < self.until_ms.saturating_sub(self.interval_ms / 2) && self.plan.len() < FAULTS_MAX {
            if self.pending.is_empty() {
                self.begin_round();
            }
            match (0..self.pending.len()).find(|&at| self.may_begin(&self.pending[at], now)) {
                Some(at) => {
                    let pending = self.pending.remove(at);
                    self.schedule(&pending, now);
                    now += match self.is_followed_by_membership(pending.kind) {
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
    fn is_followed_by_membership(&mut self, injected: FaultName) -> bool {
        if !self.options.membership_during_partitions || injected != FaultName::Partition {
            return false;
        }
        let Some(at) = self.pending.iter().position(|pending| pending.kind == FaultName::Membership) else {
            return false;
        };
        let follows = self.times.chance(1, 2);
        if follows {
            self.pending.swap(0, at);
        }
        follows
    }

    /// Begins a new round: every kind once, in random order.
    fn begin_round(&mut self) {
        let mut kinds = self.faults.clone();
        self.times.shuffle(&mut kinds);
        let aims: Vec<Option<Aim>> = match &mut self.aims {
            Aims::Mix { mix, .. } => kinds.iter().map(|kind| Some(mix.next_aim(*kind))).collect(),
            Aims::Legacy(legacy) => legacy.round(&kinds, self.options.primaries, &mut self.times),
        };
        self.pending = kinds.into_iter().zip(aims).map(|(kind, aim)| Pending { kind, aim }).collect();
    }

    fn may_begin(&self, pending: &Pending, now: u64) -> bool {
        let last = self.last.get(&pending.kind);
        let free = last.is_none_or(|(end, _)| end + GAP_MS <= now) && self.keeps_one(pending, now);
        let load = self.load(now);
        let fits = |more: usize| load == 0 || load + more <= self.minority();
        // A partition cannot be short, and the end of the trial would shorten a late one.
        let in_time = last.is_none() || now.saturating_add(partition::DURATION_MS_MIN) <= self.until_ms;
        match pending.kind {
            FaultName::Partition => {
                free && fits(pending.aim.map_or(1, |aim| aim.load(self.options.nodes.len()))) && in_time
            }
            // A leader that is paused for a short time keeps leadership: it is better paused later, and for
            // long.
            FaultName::Pause if pending.aim.is_some_and(Aim::is_at_leaders) => free && fits(1),
            // A removed member is missing until it has joined again, however soon the fault heals.
            FaultName::Membership => {
                free && (fits(1) || self.options.membership_during_partitions && load <= self.minority())
                    && in_time
            }
            _ => free,
        }
    }

    /// Whether one node still runs during this fault, if one must.
    fn keeps_one(&self, pending: &Pending, now: u64) -> bool {
        let (Aims::Mix { keeps_one: true, .. }, Some(aim)) = (&self.aims, pending.aim) else { return true };
        if !ends_processes(pending.kind) || aim == Aim::Target(Reach::All) {
            return true;
        }
        let is_down =
            |(kind, (end, _)): &(&FaultName, &(u64, usize))| ends_processes(**kind) && end + GAP_MS > now;
        let down: usize = self.last.iter().filter(is_down).map(|(_, (_, load))| load).sum();
        let nodes = self.options.nodes.len();
        down == 0 || down + aim.load(nodes) < nodes
    }

    /// The next time after `now` at which a fault ends or its kind may be injected again.
    fn next_end(&self, now: u64) -> u64 {
        let ends = self.last.values().flat_map(|(end, _)| [*end, end + GAP_MS]);
        ends.filter(|&end| end > now).min().unwrap_or(self.until_ms)
    }

    /// How many nodes a majority has to do without at `now`.
    fn load(&self, now: u64) -> usize {
        self.last.values().filter(|(end, _)| *end > now).map(|(_, load)| load).sum()
    }

    fn minority(&self) -> usize {
        minority(self.options.nodes.len())
    }

    fn schedule(&mut self, pending: &Pending, now: u64) {
        let kind = pending.kind;
        let room = self.minority().saturating_sub(self.load(now));
        let nodes = &self.options.nodes;
        let rng = self.streams.get_mut(&kind).expect("every kind has a stream");
        let aim = match (pending.aim, &self.aims) {
            (Some(aim), _) => aim,
            (None, Aims::Legacy(legacy)) => legacy.aim(rng, kind, nodes.len(), room, self.options.primaries),
            (None, Aims::Mix { .. }) => unreachable!("the mix chooses a shape or target for every fault"),
        };
        let Drawn { fault, load, ms_min } = match aim {
            Aim::Shape(shape) => {
                let (fault, load) = limited(partition::draw(rng, nodes, shape), nodes.len(), room);
                let mode = self.options.seed.stream("manner").nth(now);
                let resets = self.options.resets && mode.rng().chance(1, 4);
                let fault = if resets { partition::with_resets(fault) } else { fault };
                Drawn { fault, load, ms_min: partition::DURATION_MS_MIN }
            }
            Aim::Target(reach) => on_nodes(rng, kind, nodes, reach),
        };
        let low = (self.interval_ms * 3 / 4).max(ms_min);
        let long = rng.between(low, (low * 5 / 3).max(self.interval_ms * 3 / 2));
        let short = rng.between(SHORT_MS / 2, SHORT_MS);
        let can_be_short = !matches!(kind, FaultName::Partition | FaultName::Membership);
        let lasts_ms = if load > room && can_be_short { short } else { long };
        let lasts_ms = lasts_ms.min(self.until_ms.saturating_sub(now));
        let mut scheduled = ScheduledFault { at_ms: now, lasts_ms, fault };
        if self.options.streams {
            scheduled.adapt_to_streams(self.options.seed);
        }
        self.last.insert(kind, (scheduled.end_ms(), load));
        self.plan.push(scheduled);
    }
}

/// A fault, how many nodes a majority has to do without while it lasts, and how long it lasts at least.
struct Drawn {
    fault: Fault,
    load: usize,
    ms_min: u64,
}

/// Draws a fault that affects nodes.
fn on_nodes(rng: &mut Rng, kind: FaultName, nodes: &[NodeId], reach: Reach) -> Drawn {
    let on_nodes = kind.kind().on_nodes.as_ref().expect("a partition has a shape, not a target");
    let fault = (on_nodes.draw)(rng, nodes, reach);
    let load = if (on_nodes.disables_nodes)(&fault) { reach.size(nodes.len()) } else { 0 };
    Drawn { fault, load, ms_min: on_nodes.duration_ms_min }
}

/// Whether the processes of the affected nodes end.
fn ends_processes(kind: FaultName) -> bool {
    kind.kind().on_nodes.as_ref().is_some_and(|on_nodes| on_nodes.ends_processes)
}

/// The same partition with its load. If there is no room for all companions of the leaders, some are left
/// out.
fn limited(mut fault: Fault, nodes: usize, room: usize) -> (Fault, usize) {
    let load = match &mut fault {
        Fault::Partition { cut: Cut::Primaries { companions }, .. } => {
            companions.truncate(room.saturating_sub(1));
            companions.len() + 1
        }
        Fault::Partition { shape, .. } => partition::load(*shape, nodes),
        _ => 0,
    };
    (fault, load)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mix::shares;
    use crate::options::KindOptions;
    use elenchus_core::fault::{CutMode, DiskFault, PacketFault, Shape, Target};
    use std::collections::BTreeMap;

    fn options(seed: u64) -> ScheduleOptions {
        ScheduleOptions {
            faults: FaultName::DEFAULT.to_vec(),
            interval: Duration::from_secs(2),
            until: Duration::from_secs(20),
            nodes: NodeId::numbered(5),
            primaries: true,
            resets: true,
            streams: false,
            membership_during_partitions: false,
            seed: Seed(seed),
        }
    }

    fn of_kind<'s>(plan: &'s [ScheduledFault], name: &'s str) -> impl Iterator<Item = &'s ScheduledFault> {
        plan.iter().filter(move |scheduled| scheduled.fault.name() == name)
    }

    /// The shape or target of a fault on five nodes.
    fn aim(fault: &Fault) -> Aim {
        match (fault, fault.nodes()) {
            (Fault::Partition { shape, .. }, _) => Aim::Shape(*shape),
            (_, Some(Target::Nodes(nodes))) => Aim::Target(match nodes.len() {
                1 => Reach::One,
                2 => Reach::Minority,
                3 => Reach::Majority,
                _ => Reach::All,
            }),
            _ => Aim::Target(Reach::Primaries),
        }
    }

    #[test]
    fn every_shape_and_target_has_its_share_of_a_thousand_plans() {
        let alone = FaultName::ALL.map(|kind| vec![kind]);
        let together = [FaultName::DEFAULT.to_vec(), FaultName::ALL.to_vec()];
        for faults in alone.into_iter().chain(together) {
            let mut counts: BTreeMap<&str, Vec<Aim>> = BTreeMap::new();
            for seed in 0..1_000 {
                for scheduled in draw(&ScheduleOptions { faults: faults.clone(), ..options(seed) }) {
                    counts.entry(scheduled.fault.name()).or_default().push(aim(&scheduled.fault));
                }
            }
            for kind in &faults {
                let aims = &counts[kind.as_str()];
                for (aim, share) in shares(&KindOptions::all(*kind, 5).aims()) {
                    let counted =
                        aims.iter().filter(|known| **known == aim).count() as f64 / aims.len() as f64;
                    let off = (counted - share).abs();
                    assert!(off < 0.035, "{kind} of {faults:?}: {aim}: {counted:.3}, not {share:.3}");
                }
            }
        }
    }

    #[test]
    fn the_same_seed_gives_the_same_plan_byte_for_byte() {
        let text = |seed| serde_json::to_string(&draw(&options(seed))).expect("a plan is JSON");
        assert_eq!(text(7), text(7));
        assert_ne!(text(7), text(8));
        let first: serde_json::Value = serde_json::from_str(&text(7)).expect("JSON");
        assert!(first[0]["at_ms"].is_u64() && first[0]["lasts_ms"].is_u64() && first[0]["fault"].is_object());
    }

    #[test]
    fn the_first_partition_is_no_bridge_if_partitions_are_named() {
        let bridge =
            |one: &ScheduledFault| matches!(one.fault, Fault::Partition { shape: Shape::Bridge, .. });
        let plans = |named: bool| {
            (0..500).map(move |seed| draw_with(&options(seed), &NemesisOptions::default(), named))
        };
        let is_first = |plan: Vec<ScheduledFault>| of_kind(&plan, "partition").next().is_some_and(bridge);
        assert!(!plans(true).any(is_first) && plans(false).any(is_first));
        assert!(plans(true).any(|plan| of_kind(&plan, "partition").any(bridge)), "later ones may be");
    }

    #[test]
    fn a_leader_is_deposed_in_every_trial_and_in_most_twice() {
        let deposes = |scheduled: &&ScheduledFault| match scheduled.fault.name() {
            "partition" => scheduled.lasts_ms >= partition::DURATION_MS_MIN,
            // A node that was dead comes back as a follower, however soon.
            "kill" => true,
            "pause" => scheduled.lasts_ms >= 2_000,
            _ => false,
        };
        let count = |seed| {
            let plan = draw(&options(seed));
            plan.iter().filter(|scheduled| scheduled.fault.is_at_leaders()).filter(deposes).count()
        };
        let counts: Vec<usize> = (0..500).map(count).collect();
        let twice = counts.iter().filter(|count| **count >= 2).count();
        assert!(counts.iter().all(|count| *count >= 1) && twice > 250, "{twice} {counts:?}");
    }

    #[test]
    fn every_kind_is_injected_once_before_any_is_injected_twice() {
        for seed in 0..500 {
            let plan = draw(&options(seed));
            let mut first: Vec<_> = plan.iter().take(4).map(|scheduled| scheduled.fault.name()).collect();
            first.sort_unstable();
            assert_eq!(first, ["clock", "kill", "partition", "pause"], "seed {seed}");
            assert!(
                plan[3].at_ms < 17_000,
                "seed {seed}: the last kind is first injected at {} ms",
                plan[3].at_ms
            );
        }
    }

    #[test]
    fn every_kind_is_injected_in_short_trials_too() {
        for (seed, until) in (0..100).flat_map(|seed| [5, 8, 12, 60].map(|until| (seed, until))) {
            for interval in [Duration::from_millis(200), Duration::from_secs(2), Duration::from_secs(30)] {
                let plan =
                    draw(&ScheduleOptions { until: Duration::from_secs(until), interval, ..options(seed) });
                let kinds: std::collections::BTreeSet<_> =
                    plan.iter().map(|scheduled| scheduled.fault.name()).collect();
                assert!(kinds.len() == 4 || until < 12, "seed {seed}, {until} s, {interval:?}: {kinds:?}");
                assert!(kinds.len() >= 2);
            }
        }
    }

    #[test]
    fn two_faults_of_a_kind_never_overlap_and_none_outlasts_the_trial() {
        for seed in 0..500 {
            let plan = draw(&options(seed));
            assert!(plan.is_sorted_by_key(|scheduled| scheduled.at_ms));
            for name in FaultName::DEFAULT.map(FaultName::as_str) {
                let faults: Vec<_> = of_kind(&plan, name).collect();
                assert!(
                    faults.windows(2).all(|two| two[0].end_ms() + GAP_MS <= two[1].at_ms),
                    "seed {seed}: {name}"
                );
            }
            assert!(plan.iter().all(|scheduled| scheduled.end_ms() <= 20_000 && scheduled.lasts_ms > 0));
        }
    }

    #[test]
    fn faults_of_different_kinds_overlap() {
        let overlaps = |plan: &[ScheduledFault]| plan.windows(2).any(|two| two[1].at_ms < two[0].end_ms());
        assert!((0..100).all(|seed| overlaps(&draw(&options(seed)))));
    }

    #[test]
    fn partitions_last_long_enough_for_an_election() {
        for seed in 0..500 {
            let plan = draw(&options(seed));
            let lengths: Vec<u64> = of_kind(&plan, "partition").map(|scheduled| scheduled.lasts_ms).collect();
            assert!(lengths.iter().all(|ms| *ms >= partition::DURATION_MS_MIN), "seed {seed}: {lengths:?}");
            assert!((3_000..=20_000).contains(&lengths.iter().sum::<u64>()));
        }
    }

    #[test]
    fn streams_are_only_delayed_or_slowed_down() {
        let packet_faults = |streams: bool| -> Vec<PacketFault> {
            let faults = vec![FaultName::Packets];
            let plans =
                (0..30).map(|seed| ScheduleOptions { streams, faults: faults.clone(), ..options(seed) });
            let faults = plans.flat_map(|options| draw(&options));
            faults
                .filter_map(|scheduled| match scheduled.fault {
                    Fault::Packets { trouble, .. } => Some(trouble),
                    _ => None,
                })
                .collect()
        };
        let late = |one: &&PacketFault| matches!(one, PacketFault::Delay { .. });
        let slow = |one: &&PacketFault| matches!(one, PacketFault::Rate { .. });
        let (of_streams, of_packets) = (packet_faults(true), packet_faults(false));
        assert_eq!(of_streams.len(), of_packets.len(), "nothing else changes");
        let counts = [of_streams.iter().filter(late).count(), of_streams.iter().filter(slow).count()];
        assert!(counts[0] > 20 && counts[1] > 20 && counts[0] + counts[1] == of_streams.len(), "{counts:?}");
        assert!(of_packets.iter().any(|one| !late(&one) && !slow(&one)));
    }

    #[test]
    fn some_partitions_reset_connections_if_that_is_possible() {
        let are_resets = |resets: bool| -> Vec<bool> {
            let plans = (0..100).map(|seed| draw(&ScheduleOptions { resets, ..options(seed) }));
            let faults = plans.flatten().map(|scheduled| scheduled.fault);
            faults
                .filter_map(|fault| match fault {
                    Fault::Partition { manner, .. } => Some(manner == CutMode::Reset),
                    _ => None,
                })
                .collect()
        };
        let share = |resets: &[bool]| resets.iter().filter(|reset| **reset).count() * 100 / resets.len();
        assert!((15..35).contains(&share(&are_resets(true))), "{}", share(&are_resets(true)));
        assert_eq!(share(&are_resets(false)), 0);
        // Nothing else changes.
        assert_eq!(are_resets(true).len(), are_resets(false).len());
    }

    #[test]
    fn no_fault_is_for_the_leaders_if_they_are_unknown() {
        for seed in 0..100 {
            let plan = draw(&ScheduleOptions { primaries: false, ..options(seed) });
            assert!(!plan.iter().any(|scheduled| scheduled.fault.is_at_leaders()));
        }
    }

    /// How many nodes a majority has to do without, as the plan counts.
    fn load(fault: &Fault) -> usize {
        match fault {
            Fault::Partition { cut: Cut::Primaries { companions }, .. } => companions.len() + 1,
            Fault::Partition { shape, .. } => partition::load(*shape, 5),
            Fault::Clock { .. } | Fault::Packets { .. } => 0,
            Fault::Disk { ailment: DiskFault::SlowSync { .. }, .. } => 0,
            fault => match fault.nodes() {
                Some(Target::Nodes(nodes)) => nodes.len(),
                _ => 1,
            },
        }
    }

    #[test]
    fn there_is_no_majority_only_for_short_times() {
        for seed in 0..500 {
            let plan = draw(&options(seed));
            let in_force = |ms: u64| plan.iter().filter(move |s| s.at_ms <= ms && ms < s.end_ms());
            let (mut lost, mut longest, mut run, mut working) = (0, 0, 0, 0);
            for ms in (0..20_000).step_by(10) {
                let down = in_force(ms).map(|scheduled| load(&scheduled.fault)).sum::<usize>() > 2;
                run = if down { run + 10 } else { 0 };
                longest = longest.max(run);
                lost += u64::from(down) * 10;
                working += u64::from(!down && in_force(ms).any(|s| s.fault.name() == "partition")) * 10;
            }
            assert!(longest <= 2 * SHORT_MS, "seed {seed}: {longest} ms without a majority");
            assert!(lost <= 5_000, "seed {seed}: {lost} ms without a majority in all");
            assert!(working >= 2_000, "seed {seed}: {working} ms to work in while partitioned");
        }
    }

    #[test]
    fn every_shape_and_reach_is_drawn_and_every_node_is_affected() {
        let (mut shapes, mut reaches, mut affected) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        for seed in 0..300 {
            for scheduled in draw(&options(seed)) {
                match &scheduled.fault {
                    Fault::Partition { shape, .. } => *shapes.entry(format!("{shape:?}")).or_insert(0) += 1,
                    Fault::Kill { nodes: Target::Nodes(nodes) }
                    | Fault::Pause { nodes: Target::Nodes(nodes) }
                    | Fault::Clock { nodes: Target::Nodes(nodes), .. } => {
                        *reaches.entry(nodes.len()).or_insert(0) += 1;
                        nodes.iter().for_each(|node| *affected.entry(node.clone()).or_insert(0) += 1);
                    }
                    _ => {}
                }
            }
        }
        assert!(shapes.len() == 6 && shapes.values().all(|&n| n > 20), "{shapes:?}");
        assert!(reaches.keys().eq(&[1, 2, 3, 5]) && reaches.values().all(|&n| n > 50), "{reaches:?}");
        let (least, most) = (affected.values().min().expect("five"), affected.values().max().expect("five"));
        assert!(affected.len() == 5 && most - least < most / 5, "{affected:?}");
    }

    #[test]
    fn only_allowed_shapes_and_targets_are_drawn() {
        let allowed = NemesisOptions::default()
            .with(FaultName::Partition, KindOptions::Shapes(vec![Shape::Halves, Shape::OneWay]))
            .with(FaultName::Kill, KindOptions::Targets(vec![Reach::Minority]));
        let mut aims: BTreeMap<String, usize> = BTreeMap::new();
        for scheduled in (0..100).flat_map(|seed| draw_with(&options(seed), &allowed, false)) {
            let name = scheduled.fault.name();
            if ["partition", "kill"].contains(&name) {
                *aims.entry(format!("{name} {}", aim(&scheduled.fault))).or_default() += 1;
            }
        }
        assert!(aims.keys().eq(["kill minority", "partition halves", "partition one-way"]), "{aims:?}");
    }

    #[test]
    fn one_node_runs_at_any_time_if_no_kind_may_affect_all() {
        let minorities = || KindOptions::Targets(vec![Reach::Minority, Reach::Majority, Reach::Primaries]);
        let kinds = [FaultName::Kill, FaultName::Power, FaultName::Disk, FaultName::Membership];
        let restricted =
            kinds[..3].iter().fold(NemesisOptions::default(), |all, kind| all.with(*kind, minorities()));
        let all_down = |allowed: &NemesisOptions| {
            let faults = kinds.to_vec();
            let plans = (0..200).map(|seed| ScheduleOptions { faults: faults.clone(), ..options(seed) });
            let is_down = |plan: Vec<ScheduledFault>| {
                let down = |ms: u64| {
                    let in_force =
                        plan.iter().filter(|scheduled| scheduled.at_ms <= ms && ms < scheduled.end_ms());
                    in_force.map(|scheduled| load(&scheduled.fault)).sum::<usize>()
                };
                plan.iter().any(|scheduled| down(scheduled.at_ms) >= 5)
            };
            plans.filter(|options| is_down(draw_with(options, allowed, false))).count()
        };
        assert_eq!(all_down(&restricted), 0);
        assert!(all_down(&NemesisOptions::default()) > 100);
    }

    /// FNV-1a, 64 bits.
    fn digest(text: &str) -> u64 {
        text.bytes()
            .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
    }

    #[test]
    fn the_faults_of_old_plans_never_change() {
        let mut all = String::new();
        for seed in 0..50 {
            // Old plans have the first ten kinds.
            for faults in
                [vec![FaultName::Partition], FaultName::DEFAULT.to_vec(), FaultName::ALL[..10].to_vec()]
            {
                for nodes in [3, 5] {
                    let nodes = NodeId::numbered(nodes);
                    let (membership_during_partitions, primaries) = (seed % 2 == 0, seed % 5 > 0);
                    let options = ScheduleOptions {
                        faults: faults.clone(),
                        nodes,
                        membership_during_partitions,
                        primaries,
                        ..options(seed)
                    };
                    all += &serde_json::to_string(&draw_legacy(&options)).expect("a plan is JSON");
                }
            }
        }
        assert_eq!(digest(&all), 0xd98e_99a0_c84b_c2f2, "trials of stored plans cannot be repeated");
    }

    #[test]
    fn small_clusters_get_all_faults_that_are_possible() {
        for (nodes, seed) in
            [1, 2, 3, 4, 7].into_iter().flat_map(|nodes| (0..50).map(move |seed| (nodes, seed)))
        {
            let plan = draw(&ScheduleOptions { nodes: NodeId::numbered(nodes), ..options(seed) });
            assert_eq!(of_kind(&plan, "partition").count() > 0, nodes > 1, "{nodes} nodes, seed {seed}");
            assert!(["kill", "pause", "clock"].iter().all(|name| of_kind(&plan, name).count() > 0));
        }
    }

    #[test]
    fn all_kinds_together_are_injected_and_leave_a_majority_most_of_the_time() {
        for seed in 0..100 {
            let until = Duration::from_secs(60);
            let plan = draw(&ScheduleOptions { faults: FaultName::ALL.to_vec(), until, ..options(seed) });
            for name in FaultName::ALL.map(FaultName::as_str) {
                assert!(of_kind(&plan, name).next().is_some(), "seed {seed}: no {name}");
            }
            let in_force = |ms: u64| plan.iter().filter(move |s| s.at_ms <= ms && ms < s.end_ms());
            let down = |ms: &u64| in_force(*ms).map(|scheduled| load(&scheduled.fault)).sum::<usize>() > 2;
            let lost = (0..60_000).step_by(10).filter(down).count() * 10;
            assert!(lost <= 25_000, "seed {seed}: {lost} ms of 60,000 without a majority");
        }
    }

    #[test]
    fn members_change_during_a_partition_only_if_that_is_requested() {
        let during = |during_partitions: bool| {
            let faults = vec![FaultName::Partition, FaultName::Membership];
            let plans = (0..50).map(|seed| {
                draw(&ScheduleOptions {
                    membership_during_partitions: during_partitions,
                    faults: faults.clone(),
                    ..options(seed)
                })
            });
            let is_during = |plan: &Vec<ScheduledFault>| {
                of_kind(plan, "membership").any(|scheduled| {
                    let at =
                        |cut: &ScheduledFault| cut.at_ms <= scheduled.at_ms && scheduled.at_ms < cut.end_ms();
                    of_kind(plan, "partition").any(|cut| at(cut) && load(&cut.fault) == 2)
                })
            };
            plans.filter(is_during).count()
        };
        assert_eq!(during(false), 0);
        assert!(during(true) > 10);
    }

    #[test]
    fn membership_changes_follow_partitions_at_once_if_that_is_requested() {
        let follow = |during_partitions: bool| {
            let plans = (0..50).map(|seed| {
                draw(&ScheduleOptions {
                    membership_during_partitions: during_partitions,
                    faults: crate::parse("all")
                        .expect("known")
                        .into_iter()
                        .chain([FaultName::Damage])
                        .collect(),
                    ..options(seed)
                })
            });
            let soon = |plan: &Vec<ScheduledFault>| {
                plan.windows(2).any(|two| {
                    let kinds = (two[0].fault.name(), two[1].fault.name());
                    kinds == ("partition", "membership") && two[1].at_ms - two[0].at_ms <= REACTION_MS
                })
            };
            plans.filter(soon).count()
        };
        assert!(follow(false) < 3, "by chance only");
        assert!(follow(true) >= 10, "{}", follow(true));
    }

    #[test]
    fn files_are_damaged_and_members_removed_one_node_at_a_time() {
        for kind in [FaultName::Damage, FaultName::Membership] {
            for scheduled in draw(&ScheduleOptions { faults: vec![kind], ..options(3) }) {
                assert!(matches!(scheduled.fault.nodes(), Some(Target::Nodes(nodes)) if nodes.len() == 1));
            }
        }
    }

    #[test]
    fn the_plan_is_empty_without_faults_or_without_time() {
        assert_eq!(draw(&ScheduleOptions { faults: vec![], ..options(1) }), []);
        assert_eq!(draw(&ScheduleOptions { until: Duration::ZERO, ..options(1) }), []);
        let at_once = draw(&ScheduleOptions { interval: Duration::ZERO, ..options(1) });
        assert!(at_once.len() < 100, "without an interval the duration of the faults limits their number");
        assert_eq!(
            draw(&ScheduleOptions {
                nodes: NodeId::numbered(1),
                faults: vec![FaultName::Partition],
                ..options(1)
            }),
            []
        );
    }

    #[test]
    fn a_plan_without_end_has_a_maximal_length() {
        let plan = draw(&ScheduleOptions { until: Duration::MAX, ..options(1) });
        assert_eq!(plan.len(), FAULTS_MAX);
    }

    #[test]
    fn one_kind_alone_is_injected_repeatedly() {
        for fault in FaultName::ALL {
            let plan = draw(&ScheduleOptions { faults: vec![fault], ..options(4) });
            assert!(plan.len() >= 3, "{fault}: {}", plan.len());
        }
    }
}
