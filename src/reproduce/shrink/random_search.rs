//! Random search: scripts with one or two faults and a few operations of the current script, at random times.
//!
//! The violation may need the same items in another order, which neither leaving out items nor a coarse
//! reduction finds. Most scripts show nothing, but each takes only a millisecond or two.

use super::coarse;
use super::passes::{Size, nodes_min, without};
use super::trials::Reproduction;
use crate::plan::TrialSpec;
use crate::plan::script::{ScriptedFault, ScriptedOperation};
use elenchus_checkers::consensus;
use elenchus_core::fault::{Cut, Fault, FaultAction, Target};
use elenchus_core::process::NodeId;
use elenchus_core::random::{Rng, Seed};
use elenchus_workloads::properties::Data;
use std::collections::BTreeSet;

/// A millisecond in nanoseconds.
const MS: u64 = 1_000_000;
/// The most faults of a drawn script.
const FAULTS_MAX: usize = 2;
/// The most operations of a drawn script.
const OPERATIONS_MAX: usize = 5;
/// How many of the last operations are drawn from.
const POOL: usize = 48;
/// After how many entries snapshots are taken in a third of the scripts.
const SNAPSHOTS: u64 = 2;
/// The earliest time of an event, in nanoseconds.
const LEAD: u64 = 100 * MS;
/// Times between two events, in microseconds.
const GAPS: [u64; 8] = [0, 200, 1_000, 5_000, 50_000, 300_000, 1_000_000, 2_500_000];
/// How long a fault is in force, in milliseconds.
const SPANS: [u64; 4] = [50, 500, 1_500, 4_000];
/// How long a trial with faults goes on after its last event, in nanoseconds: long enough for an election.
const AFTER_FAULTS: u64 = 4_000 * MS;
/// The same for a trial without faults.
const AFTER_OPERATIONS: u64 = 500 * MS;

/// Draws a script that is smaller than the plan's; `None` if there can be none.
pub fn draw(plan: &TrialSpec, reproduction: &Reproduction, seed: Seed) -> Option<TrialSpec> {
    let mut rng = seed.rng();
    let script = plan.script.as_ref()?;
    let Size { faults, operations, nodes } = Size::of(plan);
    let drawn_nodes = if nodes > nodes_min(plan) && rng.chance(2, 3) { nodes_min(plan) } else { nodes };
    let room = (faults + operations + nodes).checked_sub(drawn_nodes + 1)?;
    let faults = draw_faults(&script.faults, &plan.nodes, room.min(FAULTS_MAX), &mut rng);
    let room = (room - faults.len()).min(OPERATIONS_MAX);
    let pool = pool(plan, reproduction);
    let can_be_none = script.violation.checker == consensus::NAME;
    // Only the checker of registers gives correct verdicts if a value is written twice.
    let may_repeat = plan.workload_properties().data == Data::Registers;
    let operations = draw_operations(&pool, room, can_be_none, may_repeat, &mut rng)?;
    let mut plan = at_random(plan, faults, operations, &mut rng);
    if rng.chance(1, 3) {
        plan = coarse::with_snapshots(&plan, SNAPSHOTS).unwrap_or(plan);
    }
    while plan.nodes.len() > drawn_nodes {
        let gone = rng.pick(&plan.nodes).clone();
        plan = without(&plan, &gone);
    }
    Some(plan)
}

/// The operations to draw from: the last ones, and only those on the key of the violation if it has one.
fn pool(plan: &TrialSpec, reproduction: &Reproduction) -> Vec<ScriptedOperation> {
    let Some(script) = &plan.script else { return Vec::new() };
    let concerns = |step: &&ScriptedOperation| {
        reproduction.key.is_none() || step.key().map(|key| key.to_string()) == reproduction.key
    };
    let all: Vec<&ScriptedOperation> = script.operations.iter().filter(concerns).collect();
    all[all.len().saturating_sub(POOL)..].iter().map(|step| (*step).clone()).collect()
}

/// Draws some of the faults, each with other nodes.
fn draw_faults(all: &[ScriptedFault], nodes: &[NodeId], max: usize, rng: &mut Rng) -> Vec<ScriptedFault> {
    let count = rng.between(0, max.min(all.len()) as u64) as usize;
    let mut drawn = all.to_vec();
    rng.shuffle(&mut drawn);
    // Two faults of the same kind may together exceed what the system tolerates, such as two drifts or two
    // minorities.
    let mut kinds = BTreeSet::new();
    drawn.retain(|scripted| kinds.len() < count && kinds.insert(scripted.fault.name().to_owned()));
    for scripted in &mut drawn {
        let mut others = nodes.to_vec();
        rng.shuffle(&mut others);
        rename(&mut scripted.fault, nodes, &others);
    }
    drawn
}

/// Draws some of the operations, in their order or another; the simplest operation replaces some of them.
/// `None` if at least one is required and there is none. Where a value must not be written twice, only reads
/// are drawn twice.
fn draw_operations(
    pool: &[ScriptedOperation],
    max: usize,
    can_be_none: bool,
    may_repeat: bool,
    rng: &mut Rng,
) -> Option<Vec<ScriptedOperation>> {
    let (least, most) = (usize::from(!can_be_none), max.min(pool.len()));
    if most < least {
        return None;
    }
    let count = rng.between(least as u64, most as u64) as usize;
    let mut places: Vec<usize> = (0..pool.len()).collect();
    rng.shuffle(&mut places);
    places.truncate(count);
    if rng.chance(1, 2) {
        places.sort_unstable();
    }
    let plainest = pool
        .iter()
        .filter(|step| may_repeat || step.value.is_null())
        .min_by_key(|step| step.value.to_string().len());
    let drawn = places.into_iter().map(|place| {
        let step = &pool[place];
        match plainest.filter(|_| rng.chance(1, 4)) {
            Some(plain) => ScriptedOperation { slot: step.slot, ..plain.clone() },
            None => step.clone(),
        }
    });
    Some(drawn.collect())
}

/// The plan with these faults and operations in a random order at random times.
fn at_random(
    plan: &TrialSpec,
    faults: Vec<ScriptedFault>,
    operations: Vec<ScriptedOperation>,
    rng: &mut Rng,
) -> TrialSpec {
    let mut plan = coarse::without_message_faults(plan);
    let Some(script) = &mut plan.script else { return plan };
    let after = if faults.is_empty() { AFTER_OPERATIONS } else { AFTER_FAULTS };
    let mut is_fault: Vec<bool> = faults.iter().map(|_| true).collect();
    is_fault.extend(operations.iter().map(|_| false));
    rng.shuffle(&mut is_fault);
    (script.faults, script.operations) = (faults, operations);
    let (mut faults, mut steps) = (script.faults.iter_mut(), script.operations.iter_mut());
    let mut now = LEAD + rng.below(500) * MS;
    // In a burst, faults meet operations whose messages are still under way.
    let burst_ns = rng.chance(1, 3).then(|| 1 << rng.between(18, 26));
    for is_fault in is_fault {
        now += match burst_ns {
            Some(longest) => rng.below(longest),
            None => rng.pick(&GAPS) * 1_000,
        };
        if !is_fault {
            steps.next().into_iter().for_each(|step| step.at_ns = now);
        } else if let Some(scripted) = faults.next() {
            scripted.at_ns = now;
            scripted.heal_ns = rng.chance(1, 2).then(|| now + rng.pick(&SPANS) * MS);
        }
    }
    script.final_ns = None;
    script.until_ns = now + after;
    script.variant = rng.below(1 << 20);
    plan
}

/// Moves a fault to other nodes: each node is replaced by the one at the same position in `others`.
fn rename(fault: &mut Fault, nodes: &[NodeId], others: &[NodeId]) {
    let renamed = |node: &mut NodeId| {
        if let Some(place) = nodes.iter().position(|one| one == node) {
            node.clone_from(&others[place]);
        }
    };
    if let FaultAction::Partition { cut: Cut::Links(links), .. } = &mut fault.action {
        for link in links {
            renamed(&mut link.from);
            renamed(&mut link.to);
        }
    } else if let Some(Target::Nodes(affected)) = fault.nodes_mut() {
        affected.iter_mut().for_each(renamed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reproduce::shrink::sample;
    use std::collections::BTreeSet;

    fn draws(plan: &TrialSpec) -> Vec<TrialSpec> {
        (0..400).filter_map(|number| draw(plan, &sample::reproduction(plan), Seed(3).nth(number))).collect()
    }

    #[test]
    fn every_script_is_valid_and_has_only_items_of_the_plan() {
        for checker in ["linearizability", consensus::NAME] {
            let mut plan = sample::plan(checker);
            plan.workload = "set".into();
            let script = plan.script.as_ref().unwrap();
            let draws = draws(&plan);
            assert_eq!(draws.len(), 400);
            for draw in &draws {
                let drawn = draw.script.as_ref().unwrap();
                drawn.fits(draw).unwrap();
                let kinds: BTreeSet<&str> =
                    drawn.faults.iter().map(|scripted| scripted.fault.name()).collect();
                assert_eq!(kinds.len(), drawn.faults.len(), "no two of a kind");
                let ids = |faults: &[ScriptedFault]| {
                    faults.iter().map(|scripted| scripted.id).collect::<BTreeSet<_>>()
                };
                assert!(ids(&drawn.faults).is_subset(&ids(&script.faults)));
                for step in &drawn.operations {
                    let is_known = |one: &ScriptedOperation| {
                        (&one.f, &one.key, &one.value) == (&step.f, &step.key, &step.value)
                    };
                    assert!(script.operations.iter().any(is_known), "{step:?}");
                    assert_eq!(step.key, Some(2.into()), "the contradiction is about key 2");
                }
                assert!(checker == consensus::NAME || !drawn.operations.is_empty());
                let writes = drawn.operations.iter().filter(|step| !step.value.is_null());
                let mut values: Vec<String> = writes.map(|step| step.value.to_string()).collect();
                values.sort();
                assert!(
                    values.windows(2).all(|two| two[0] != two[1]),
                    "nothing is written twice: {values:?}"
                );
                let ends = drawn.faults.iter().map(|scripted| scripted.at_ns);
                let last = ends.chain(drawn.operations.iter().map(|step| step.at_ns)).max();
                assert!(last.is_none_or(|last| LEAD <= last && last < drawn.until_ns));
            }
            let sizes: BTreeSet<(usize, usize, usize)> =
                draws.iter().map(Size::of).map(|size| (size.faults, size.operations, size.nodes)).collect();
            assert!(sizes.len() > 10, "{sizes:?}");
        }
    }

    #[test]
    fn every_script_is_smaller_and_follows_from_the_seed() {
        let large = sample::plan("linearizability");
        let again: Vec<TrialSpec> = draws(&large);
        assert!(draws(&large) == again);
        let small = again.into_iter().find(|draw| Size::of(draw).operations == 3).unwrap();
        let whole = |plan: &TrialSpec| plan.script.as_ref().unwrap().size(plan.nodes.len());
        assert!(draws(&small).iter().all(|draw| whole(draw) < whole(&small)));
    }

    #[test]
    fn nothing_is_drawn_from_a_minimal_script() {
        let mut plan = sample::plan("linearizability");
        let script = plan.script.as_mut().unwrap();
        script.faults.clear();
        script.operations.truncate(1);
        plan.nodes.truncate(3);
        assert!(draws(&plan).is_empty());
    }

    #[test]
    fn faults_are_drawn_for_all_nodes() {
        let plan = sample::plan(consensus::NAME);
        let mut killed = BTreeSet::new();
        for draw in draws(&plan) {
            for scripted in &draw.script.as_ref().unwrap().faults {
                if let FaultAction::Kill { nodes: Target::Nodes(nodes) } = &scripted.fault.action {
                    assert_eq!(nodes.len(), 1);
                    killed.extend(nodes.clone());
                }
            }
        }
        assert_eq!(killed, plan.nodes.iter().cloned().collect());
    }
}
