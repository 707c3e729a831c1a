use super::*;
use crate::mix::shares;
use crate::options::KindOptions;
use crate::testing::{DEFAULT, draw_options as options};
use elenchus_core::fault::{Cut, CutMode, DiskFault, Fault, FaultAction, PacketFault, Shape, Target};
use std::collections::BTreeMap;

/// The kinds that the simulator or the local machine injects without further settings.
fn plain_kinds() -> Vec<FaultKind> {
    FaultKind::builtin().take_while(|kind| *kind != FaultKind::Connections).collect()
}

fn draw(options: &DrawOptions) -> Vec<TimedFault> {
    options.draw(&NemesisOptions::default(), false)
}

impl TimedFault {
    fn end_ms(&self) -> u64 {
        self.at_ms + self.lasts_ms
    }
}

fn of_kind<'s>(plan: &'s [TimedFault], name: &'s str) -> impl Iterator<Item = &'s TimedFault> {
    plan.iter().filter(move |scheduled| scheduled.fault.name() == name)
}

/// The shape or target of a fault on five nodes.
fn aim(fault: &Fault) -> Aim {
    match (&fault.action, fault.nodes()) {
        (FaultAction::Partition { shape, .. }, _) => Aim::Shape(*shape),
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
    let alone = plain_kinds().into_iter().map(|kind| vec![kind]);
    let together = [DEFAULT.to_vec(), plain_kinds()];
    for faults in alone.chain(together) {
        let mut counts: BTreeMap<FaultKind, Vec<Aim>> = BTreeMap::new();
        for seed in 0..1_000 {
            for scheduled in draw(&DrawOptions { faults: faults.clone(), ..options(seed) }) {
                counts.entry(FaultKind::of(&scheduled.fault)).or_default().push(aim(&scheduled.fault));
            }
        }
        for kind in &faults {
            let aims = &counts[kind];
            for (aim, share) in shares(&KindOptions::all(kind, 5).aims()) {
                let counted = aims.iter().filter(|known| **known == aim).count() as f64 / aims.len() as f64;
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
        |one: &TimedFault| matches!(one.fault.action, FaultAction::Partition { shape: Shape::Bridge, .. });
    let plans = |named: bool| (0..500).map(move |seed| options(seed).draw(&NemesisOptions::default(), named));
    let is_first = |plan: Vec<TimedFault>| of_kind(&plan, "partition").next().is_some_and(bridge);
    assert!(!plans(true).any(is_first) && plans(false).any(is_first));
    assert!(plans(true).any(|plan| of_kind(&plan, "partition").any(bridge)), "later ones may be");
}

#[test]
fn a_leader_is_deposed_in_every_trial_and_in_most_twice() {
    let deposes = |scheduled: &&TimedFault| match scheduled.fault.name() {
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
            let plan = draw(&DrawOptions { until: Duration::from_secs(until), interval, ..options(seed) });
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
        for name in DEFAULT.iter().map(FaultKind::as_str) {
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
    let overlaps = |plan: &[TimedFault]| plan.windows(2).any(|two| two[1].at_ms < two[0].end_ms());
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
        let faults = vec![FaultKind::Packets];
        let plans = (0..30).map(|seed| DrawOptions { faults: faults.clone(), ..options(seed) });
        let faults = plans.flat_map(|options| {
            let mut plan = draw(&options);
            if streams {
                for timed in &mut plan {
                    timed.adapt_to_streams(options.seed, &NemesisOptions::default());
                }
            }
            plan
        });
        faults
            .filter_map(|scheduled| match scheduled.fault.action {
                FaultAction::Packets { trouble, .. } => Some(trouble),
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
        let plans = (0..100).map(|seed| draw(&DrawOptions { resets, ..options(seed) }));
        let faults = plans.flatten().map(|scheduled| scheduled.fault);
        faults
            .filter_map(|fault| match fault.action {
                FaultAction::Partition { manner, .. } => Some(manner == CutMode::Reset),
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
        let plan = draw(&DrawOptions { primaries: false, ..options(seed) });
        assert!(!plan.iter().any(|scheduled| scheduled.fault.is_at_leaders()));
    }
}

/// How many nodes a majority has to do without, as the plan counts.
fn load(fault: &Fault) -> usize {
    match &fault.action {
        FaultAction::Partition { cut: Cut::Primaries { companions }, .. } => companions.len() + 1,
        FaultAction::Partition { shape, .. } => partition::load(*shape, 5),
        FaultAction::Clock { .. } | FaultAction::Packets { .. } => 0,
        FaultAction::Disk { ailment: DiskFault::SlowSync { .. }, .. } => 0,
        _ => match fault.nodes() {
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
            match &scheduled.fault.action {
                FaultAction::Partition { shape, .. } => *shapes.entry(format!("{shape:?}")).or_insert(0) += 1,
                FaultAction::Kill { nodes: Target::Nodes(nodes) }
                | FaultAction::Pause { nodes: Target::Nodes(nodes) }
                | FaultAction::Clock { nodes: Target::Nodes(nodes), .. } => {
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
        .with(FaultKind::Partition, KindOptions::Shapes(vec![Shape::Halves, Shape::OneWay]))
        .with(FaultKind::Kill, KindOptions::Targets(vec![Reach::Minority]));
    let mut aims: BTreeMap<String, usize> = BTreeMap::new();
    for scheduled in (0..100).flat_map(|seed| options(seed).draw(&allowed, false)) {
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
    let kinds = [FaultKind::Kill, FaultKind::Power, FaultKind::Disk, FaultKind::Membership];
    let restricted =
        kinds[..3].iter().fold(NemesisOptions::default(), |all, kind| all.with(kind.clone(), minorities()));
    let all_down = |allowed: &NemesisOptions| {
        let faults = kinds.to_vec();
        let plans = (0..200).map(|seed| DrawOptions { faults: faults.clone(), ..options(seed) });
        let is_down = |plan: Vec<TimedFault>| {
            let down = |ms: u64| {
                let in_force =
                    plan.iter().filter(|scheduled| scheduled.at_ms <= ms && ms < scheduled.end_ms());
                in_force.map(|scheduled| load(&scheduled.fault)).sum::<usize>()
            };
            plan.iter().any(|scheduled| down(scheduled.at_ms) >= 5)
        };
        plans.filter(|options| is_down(options.draw(allowed, false))).count()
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
        for faults in [vec![FaultKind::Partition], DEFAULT.to_vec(), plain_kinds()[..10].to_vec()] {
            for nodes in [3, 5] {
                let nodes = NodeId::numbered(nodes);
                let (membership_during_partitions, primaries) = (seed % 2 == 0, seed % 5 > 0);
                let options = DrawOptions {
                    faults: faults.clone(),
                    nodes,
                    membership_during_partitions,
                    primaries,
                    ..options(seed)
                };
                all += &serde_json::to_string(&options.draw_legacy()).expect("a plan is JSON");
            }
        }
    }
    assert_eq!(digest(&all), 0xd98e_99a0_c84b_c2f2, "trials of stored plans cannot be repeated");
}

#[test]
fn small_clusters_get_all_faults_that_are_possible() {
    for (nodes, seed) in [1, 2, 3, 4, 7].into_iter().flat_map(|nodes| (0..50).map(move |seed| (nodes, seed)))
    {
        let plan = draw(&DrawOptions { nodes: NodeId::numbered(nodes), ..options(seed) });
        assert_eq!(of_kind(&plan, "partition").count() > 0, nodes > 1, "{nodes} nodes, seed {seed}");
        assert!(["kill", "pause", "clock"].iter().all(|name| of_kind(&plan, name).count() > 0));
    }
}

#[test]
fn all_kinds_together_are_injected_and_leave_a_majority_most_of_the_time() {
    for seed in 0..100 {
        let until = Duration::from_secs(60);
        let plan = draw(&DrawOptions { faults: plain_kinds(), until, ..options(seed) });
        for name in plain_kinds().iter().map(FaultKind::as_str) {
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
        let faults = vec![FaultKind::Partition, FaultKind::Membership];
        let plans = (0..50).map(|seed| {
            draw(&DrawOptions {
                membership_during_partitions: during_partitions,
                faults: faults.clone(),
                ..options(seed)
            })
        });
        let is_during = |plan: &Vec<TimedFault>| {
            of_kind(plan, "membership").any(|scheduled| {
                let at = |cut: &TimedFault| cut.at_ms <= scheduled.at_ms && scheduled.at_ms < cut.end_ms();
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
            draw(&DrawOptions {
                membership_during_partitions: during_partitions,
                faults: plain_kinds()[..10].to_vec(),
                ..options(seed)
            })
        });
        let soon = |plan: &Vec<TimedFault>| {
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
    for kind in [FaultKind::Damage, FaultKind::Membership] {
        for scheduled in draw(&DrawOptions { faults: vec![kind], ..options(3) }) {
            assert!(matches!(scheduled.fault.nodes(), Some(Target::Nodes(nodes)) if nodes.len() == 1));
        }
    }
}

#[test]
fn the_plan_is_empty_without_faults_or_without_time() {
    assert_eq!(draw(&DrawOptions { faults: vec![], ..options(1) }), []);
    assert_eq!(draw(&DrawOptions { until: Duration::ZERO, ..options(1) }), []);
    let at_once = draw(&DrawOptions { interval: Duration::ZERO, ..options(1) });
    assert!(at_once.len() < 100, "without an interval the duration of the faults limits their number");
    assert_eq!(
        draw(&DrawOptions { nodes: NodeId::numbered(1), faults: vec![FaultKind::Partition], ..options(1) }),
        []
    );
}

#[test]
fn a_plan_without_end_has_a_maximal_length() {
    let plan = draw(&DrawOptions { until: Duration::MAX, ..options(1) });
    assert_eq!(plan.len(), FAULTS_MAX);
}

#[test]
fn one_kind_alone_is_injected_repeatedly() {
    for fault in plain_kinds() {
        let plan = draw(&DrawOptions { faults: vec![fault.clone()], ..options(4) });
        assert!(plan.len() >= 3, "{fault}: {}", plan.len());
    }
}

#[test]
fn confined_damage_stays_on_one_minority() {
    for (confines_damage, expected) in [(true, 2), (false, 5)] {
        let options = DrawOptions {
            faults: vec![FaultKind::Damage],
            until: Duration::from_secs(600),
            confines_damage,
            ..options(1)
        };
        let faults = options.draw(&NemesisOptions::default(), true);
        let nodes = faults.iter().map(|timed| format!("{:?}", timed.fault.nodes()));
        assert_eq!(std::collections::BTreeSet::from_iter(nodes).len(), expected);
    }
}

#[test]
fn with_a_known_failover_only_faults_at_the_leader_must_be_long() {
    let mut options = options(1);
    options.faults = vec![FaultKind::Partition];
    options.interval = Duration::from_millis(200);
    options.until = Duration::from_secs(600);
    options.failover = Some(Duration::from_secs(8));
    let mut plan = options.draw(&NemesisOptions::default(), true);
    // The end of the trial may cut it short.
    plan.pop();
    let (long, short): (Vec<_>, Vec<_>) = plan.iter().partition(|timed| timed.fault.is_at_leaders());
    assert!(long.len() > 5 && long.iter().all(|timed| timed.lasts_ms >= 10_000));
    assert!(short.len() > 5 && short.iter().all(|timed| timed.lasts_ms <= 300));
}

#[test]
fn with_a_known_failover_long_faults_do_not_hold_up_other_kinds() {
    let mut options = options(1);
    options.faults = vec![FaultKind::Partition, FaultKind::Clock];
    options.interval = Duration::from_millis(200);
    options.until = Duration::from_secs(600);
    options.failover = Some(Duration::from_secs(8));
    let plan = options.draw(&NemesisOptions::default(), true);
    let partitions = plan.iter().filter(|timed| timed.fault.name() == "partition").count();
    assert!(partitions > 20 && plan.len() > 3 * partitions, "{partitions} of {}", plan.len());
}

#[test]
fn some_faults_at_the_leader_outlast_a_quick_failover_by_far() {
    let mut options = options(1);
    options.faults = vec![FaultKind::Pause];
    options.interval = Duration::from_millis(200);
    options.until = Duration::from_secs(300);
    options.failover = Some(Duration::from_millis(300));
    let mut plan = options.draw(&NemesisOptions::default(), true);
    plan.retain(|timed| timed.fault.is_at_leaders());
    let long = plan.iter().filter(|timed| timed.lasts_ms >= 2_500).count();
    assert!(5 * long > plan.len() && 2 * long < plan.len(), "{long} of {}", plan.len());
}
