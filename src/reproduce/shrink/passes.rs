//! The passes that reduce a script, and their order.
//!
//! Everything after the violation is left out first, since that is cheap and removes much. Then faults,
//! operations, nodes, network faults and time are reduced in turn, until a whole round changes nothing or the
//! budget is spent.

use super::ddmin::{ddmin, sweep};
use super::redraw::{self, Redraws};
use super::trials::{Reproduction, Trials};
use super::{coarse, random_search};
use crate::plan::TrialSpec;
use crate::plan::script::Script;
use elenchus_core::fault::{Cut, Fault, FaultAction, Target};
use elenchus_core::process::NodeId;
use elenchus_core::sorting::OrderBy;
use elenchus_nemeses::FaultKind;
use elenchus_reference::sim::{Latency, MessageFault, NetworkConditions, Simulation};
use serde::{Deserialize, Serialize};
use std::fmt::{self, Display, Formatter};
use std::time::Instant;

/// A millisecond in nanoseconds.
const MS: u64 = 1_000_000;
/// How many seeds are tried for a set of few operations.
const SET_SEEDS: u64 = 12;
/// How many seeds are tried for a coarse reduction.
const COARSE_SEEDS: u64 = 80;
/// How many scripts a round of the random search draws.
const DRAWS: u64 = 1_500;
/// The same if many items are left or nothing else helps: it takes seconds, and leaving out items one by one
/// a minute.
const DRAWS_MANY: u64 = 16_000;
/// How many scripts with new message faults are drawn at a time.
const REDRAWS: u64 = 200;
/// Numbers of entries after which a snapshot is taken: with frequent snapshots, fewer operations cause one.
const SNAPSHOTS: [u64; 3] = [2, 5, 20];
/// With at most so many faults and operations, the long random search at the end is skipped.
const FEW: usize = 4;
/// With more faults and operations than this, the random search draws more scripts.
const MANY: usize = 40;

/// One pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pass {
    /// Leaves out everything after the violation.
    End,
    /// Leaves out message faults, and tries short scripts that draw new ones.
    Messages,
    /// Tries scripts that are far smaller: one or two faults, a few operations, only the last moments.
    Coarse,
    /// Tries the same items at random times and in random order.
    Random,
    /// Leaves out faults.
    Faults,
    /// Leaves out operations.
    Operations,
    /// Leaves out nodes.
    Nodes,
    /// Leaves out lost, duplicated and late messages, and differing latencies.
    Network,
    /// Shortens the time between events, and leaves out healings that are not needed.
    Time,
}

impl Pass {
    /// The name that the command line prints.
    pub fn name(self) -> &'static str {
        match self {
            Pass::End => "end",
            Pass::Messages => "messages",
            Pass::Coarse => "coarse",
            Pass::Random => "random",
            Pass::Faults => "faults",
            Pass::Operations => "operations",
            Pass::Nodes => "nodes",
            Pass::Network => "network",
            Pass::Time => "time",
        }
    }

    /// All passes, in their order.
    pub const ALL: [Pass; 9] = [
        Pass::End,
        Pass::Messages,
        Pass::Coarse,
        Pass::Random,
        Pass::Faults,
        Pass::Operations,
        Pass::Nodes,
        Pass::Network,
        Pass::Time,
    ];
}

/// The size of a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Size {
    /// Faults, including message faults.
    #[serde(rename = "strikes")]
    pub faults: usize,
    /// Operations.
    pub operations: usize,
    /// Nodes.
    pub nodes: usize,
}

impl Size {
    /// The size of a plan's script.
    pub fn of(plan: &TrialSpec) -> Size {
        let script = plan.script.as_ref();
        Size {
            faults: script.map_or(0, |script| script.faults.len()) + plan.listed_message_faults().len(),
            operations: script.map_or(0, |script| script.operations.len()),
            nodes: plan.nodes.len(),
        }
    }
}

impl Display for Size {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let s = |count: usize| if count == 1 { "" } else { "s" };
        let Size { faults, operations, nodes } = *self;
        write!(
            f,
            "{faults} fault{}, {operations} operation{}, {nodes} node{}",
            s(faults),
            s(operations),
            s(nodes)
        )
    }
}

/// Reduces a script.
pub struct Shrinker<'t, 'r> {
    trials: &'t Trials<'r>,
    best: TrialSpec,
    /// The violation as the smallest plan shows it.
    reproduction: Reproduction,
    redraws: Redraws,
}

impl<'t, 'r> Shrinker<'t, 'r> {
    /// Begins with a plan that has a script; `None` if the script does not show the violation.
    pub fn begin(trials: &'t Trials<'r>, plan: TrialSpec) -> Option<Shrinker<'t, 'r>> {
        plan.script.as_ref()?;
        let (_, best, reproduction) = trials.first(&[plan])?;
        Some(Shrinker { trials, redraws: Redraws::of(&best), best, reproduction })
    }

    /// The smallest plan so far.
    pub fn best(&self) -> &TrialSpec {
        &self.best
    }

    /// The size of the smallest plan so far.
    pub fn size(&self) -> Size {
        Size::of(&self.best)
    }

    /// Runs all passes until nothing changes; `report` is called after each pass.
    pub fn run(&mut self, mut report: impl FnMut(Pass, &Shrinker<'t, 'r>)) {
        loop {
            let before = self.best.clone();
            for pass in Pass::ALL {
                if self.trials.is_exhausted() {
                    return;
                }
                if pass == Pass::Messages && self.best.message_faults.is_none() {
                    continue;
                }
                self.pass(pass);
                report(pass, self);
            }
            if self.best == before && (self.items() <= FEW || !self.search_randomly(DRAWS_MANY)) {
                return;
            }
        }
    }

    /// Runs one pass.
    pub fn pass(&mut self, pass: Pass) {
        match pass {
            Pass::End => self.cut_end(),
            Pass::Messages => {
                self.redraw();
                self.prune();
            }
            Pass::Coarse => self.reduce_coarsely(),
            Pass::Random => drop(self.search_randomly(if self.items() > MANY { DRAWS_MANY } else { DRAWS })),
            Pass::Faults => {
                self.leave_out(|script| &mut script.faults);
                self.leave_out_message_faults();
            }
            Pass::Operations => {
                self.try_small_sets();
                self.close_long_gaps();
                self.leave_out(|script| &mut script.operations);
            }
            Pass::Nodes => self.drop_nodes(),
            Pass::Network => self.simplify_network(),
            Pass::Time => self.shorten(),
        }
    }

    fn script(&self) -> &Script {
        self.best.script.as_ref().expect("the first plan has a script")
    }

    /// The smallest plan with a changed script.
    fn with(&self, change: impl FnOnce(&mut Script)) -> TrialSpec {
        coarse::with(&self.best, change)
    }

    /// Replaces the smallest plan by the first of these that shows the violation. Returns its position.
    fn take(&mut self, candidates: &[TrialSpec]) -> Option<usize> {
        let (number, best, reproduction) = self.trials.first(candidates)?;
        (self.best, self.reproduction) = (best, reproduction);
        Some(number)
    }

    /// Replaces the smallest plan by this one if it shows the violation with the same random choices.
    fn take_exactly(&mut self, plan: TrialSpec) -> bool {
        let Some((_, best, reproduction)) = self.trials.first_with_own_seed(&[plan]) else { return false };
        (self.best, self.reproduction) = (best, reproduction);
        true
    }

    /// The smallest plan with these message faults.
    fn with_message_faults(&self, faults: &[MessageFault]) -> TrialSpec {
        let mut plan = self.best.clone();
        plan.change_message_faults(|listed| *listed = faults.to_vec());
        plan
    }

    /// Leaves out the message faults that made no difference, which is most of them.
    fn prune(&mut self) {
        let until = self.trials.attempt_deadline();
        let mut faults = self.best.listed_message_faults().to_vec();
        // An old message that was ignored can go without changing the rest of the trial, so these go first.
        faults.order_by_key(MessageFault::is_delivery);
        let (others, deliveries) = faults.split_at(faults.partition_point(|fault| !fault.is_delivery()));
        let mut shows = |deliveries: &[MessageFault], others: &[MessageFault]| {
            (Instant::now() < until && !self.trials.is_exhausted())
                .then(|| self.take_exactly(self.with_message_faults(&[deliveries, others].concat())))
        };
        let deliveries = sweep(deliveries.to_vec(), |fewer| shows(fewer, others));
        sweep(others.to_vec(), |fewer| shows(&deliveries, fewer));
    }

    /// Leaves out the operations that made no difference.
    fn prune_operations(&mut self) {
        sweep(self.script().operations.clone(), |fewer| {
            let plan = self.with(|script| script.operations = fewer.to_vec());
            (!self.trials.is_exhausted()).then(|| self.take_exactly(plan))
        });
    }

    /// Searches for the violation again in short scripts. With a few operations less, another node wins an election,
    /// and the listed message faults miss their steps; drawing new ones is often faster than finding a seed that fits.
    fn redraw(&mut self) {
        let (usual, longest) = (self.trials.attempt_deadline(), self.trials.halfway());
        while self.items() > redraw::ITEMS_MIN && !self.trials.is_exhausted() {
            // The other passes achieve little while there are many message faults.
            let is_stuck = self.best.listed_message_faults().len() > redraw::ITEMS_MIN;
            if Instant::now() >= if is_stuck { longest } else { usual } {
                return;
            }
            let hit = self.trials.first_with_own_seed(&self.redraws.peek(REDRAWS));
            self.redraws.next += hit.as_ref().map_or(REDRAWS, |(number, ..)| *number as u64 + 1);
            let Some((_, plan, _)) = hit else { continue };
            let listed = self.trials.listed(&plan).and_then(|plan| Shrinker::begin(self.trials, plan));
            let Some(mut other) = listed else { continue };
            other.cut_at_violation();
            other.prune();
            other.prune_operations();
            if other.items() < self.items() {
                (self.best, self.reproduction) = (other.best, other.reproduction);
            }
        }
    }

    fn leave_out_message_faults(&mut self) {
        ddmin(self.best.listed_message_faults().to_vec(), &mut |candidates: &[Vec<MessageFault>]| {
            let plans: Vec<TrialSpec> =
                candidates.iter().map(|list| self.with_message_faults(list)).collect();
            self.take(&plans)
        });
    }

    fn cut_at_violation(&mut self) {
        let at = self.reproduction.at.0;
        let mut plan = self.with(|script| cut(script, at));
        plan.change_message_faults(|faults| faults.retain(|fault| fault.at_ns() <= at));
        if plan != self.best {
            self.take(&[plan]);
        }
    }

    fn cut_end(&mut self) {
        self.cut_at_violation();
        if !self.has_many_message_faults() {
            self.try_small_sets();
            self.close_long_gaps();
        }
    }

    /// Shortens gaps of more than a second: all at once, or else the longest. Short trials make all later
    /// passes cheaper.
    fn close_long_gaps(&mut self) {
        loop {
            let times = times(&self.best);
            let starts = std::iter::once(0).chain(times.iter().copied());
            let mut gaps: Vec<(u64, u64)> = starts.zip(times.iter().copied()).collect();
            gaps.retain(|(start, end)| end - start > 1_000 * MS);
            // From the end, so that a closed gap does not move the others.
            gaps.reverse();
            let closed = |gaps: &[(u64, u64)], to: u64| {
                gaps.iter()
                    .fold(self.best.clone(), |plan, (start, end)| close(plan, *start, end - start - to))
            };
            let longest = gaps.iter().copied().max_by_key(|(start, end)| end - start);
            let Some(longest) = longest else { return };
            let candidates = [
                closed(&gaps, 20 * MS),
                closed(&gaps, 500 * MS),
                closed(&[longest], 20 * MS),
                closed(&[longest], (longest.1 - longest.0) / 2),
            ];
            if self.trials.is_exhausted() || self.take(&candidates).is_none() {
                return;
            }
        }
    }

    /// Tries small sets of operations before operations are left out one by one.
    fn try_small_sets(&mut self) {
        while !self.trials.is_exhausted() {
            let candidates = coarse::operations(&self.best, &self.reproduction);
            if self.take_with_seeds(&candidates, SET_SEEDS).is_none() {
                return;
            }
        }
    }

    /// Tries scripts that differ much from the current one; smaller scripts close to it may not show the
    /// violation.
    fn reduce_coarsely(&mut self) {
        let all: [(Vec<TrialSpec>, u64); 3] = [
            (coarse::faults_only(&self.best), COARSE_SEEDS),
            (coarse::operations_only(&self.best, &self.reproduction), COARSE_SEEDS),
            (coarse::last_moments(&self.best, &self.reproduction), SET_SEEDS),
        ];
        for (candidates, seeds) in all {
            if self.take_with_seeds(&candidates, seeds).is_some() {
                return self.cut_end();
            }
        }
    }

    /// Searches at random until a whole round finds nothing smaller. Returns whether any round did.
    fn search_randomly(&mut self, draws: u64) -> bool {
        // Each draw copies the plan, which takes too long with many message faults.
        if self.has_many_message_faults() {
            return false;
        }
        for round in 0.. {
            let seed = self.best.seed.stream("dice").nth(round);
            let draws = (0..draws)
                .filter_map(|number| random_search::draw(&self.best, &self.reproduction, seed.nth(number)));
            let Some((_, best, reproduction)) = self.trials.first_with_own_seed(&draws.collect::<Vec<_>>())
            else {
                return round > 0;
            };
            (self.best, self.reproduction) = (best, reproduction);
            self.cut_end();
        }
        false
    }

    /// With so many, the smallest change to the script makes most of them miss their steps.
    fn has_many_message_faults(&self) -> bool {
        self.best.listed_message_faults().len() > MANY
    }

    /// The number of faults and operations.
    fn items(&self) -> usize {
        self.size().faults + self.size().operations
    }

    /// As `take`, with so many seeds for each plan.
    fn take_with_seeds(&mut self, candidates: &[TrialSpec], seeds: u64) -> Option<usize> {
        let (number, best, reproduction) = self.trials.first_with_seeds(candidates, seeds)?;
        (self.best, self.reproduction) = (best, reproduction);
        Some(number)
    }

    fn leave_out<T: Clone>(&mut self, items: fn(&mut Script) -> &mut Vec<T>) {
        let all =
            std::mem::take(items(self.best.clone().script.as_mut().expect("the first plan has a script")));
        ddmin(all, &mut |candidates: &[Vec<T>]| {
            let plan = |list: &Vec<T>| self.with(|script| items(script).clone_from(list));
            let plans: Vec<TrialSpec> = candidates.iter().map(plan).collect();
            self.take(&plans)
        });
    }

    fn drop_nodes(&mut self) {
        while self.best.nodes.len() > nodes_min(&self.best) {
            let nodes = self.best.nodes.clone();
            // From the end, so that the other nodes keep their names, by which random choices are drawn.
            let fewest = all_but_three(&nodes)
                .into_iter()
                .map(|gone| gone.into_iter().fold(self.best.clone(), |plan, node| without(&plan, &node)));
            let one_less = nodes.iter().rev().map(|node| without(&self.best, node));
            let candidates: Vec<TrialSpec> = match nodes.len() {
                0..=4 => one_less.collect(),
                _ if nodes_min(&self.best) > 3 => one_less.collect(),
                _ => fewest.chain(one_less).collect(),
            };
            if self.take(&candidates).is_none() {
                return;
            }
        }
    }

    fn simplify_network(&mut self) {
        let constant = |us| Latency::Constant { us };
        let changes: [fn(NetworkConditions, Latency) -> NetworkConditions; 5] = [
            |weather, _| NetworkConditions { priorities: None, ..weather },
            |weather, _| weather.reliable(),
            |weather, latency| NetworkConditions { latency, ..weather },
            |weather, latency| NetworkConditions { client_latency: latency, ..weather },
            |weather, latency| NetworkConditions { sync: latency, ..weather },
        ];
        // With frequent snapshots, fewer operations cause one.
        let often = SNAPSHOTS.into_iter().filter_map(|every| coarse::with_snapshots(&self.best, every));
        let often: Vec<TrialSpec> = often.collect();
        self.take(&often);
        for change in changes {
            let mut plan = self.best.clone();
            let simulation = plan.simulation.unwrap_or_default();
            let weather = change(simulation.conditions, constant(500));
            if weather != simulation.conditions {
                plan.simulation = Some(Simulation { conditions: weather, ..simulation });
                self.take(&[plan]);
            }
        }
    }

    fn shorten(&mut self) {
        for number in 0..self.script().faults.len() {
            if self.script().faults[number].heal_ns.is_some() {
                let plan = self.with(|script| script.faults[number].heal_ns = None);
                self.take(&[plan]);
            }
        }
        let mut from = 0;
        while let Some((start, end)) = gap_after(&self.best, from) {
            if self.trials.is_exhausted() {
                return;
            }
            let gaps = [MS, (end - start) / 8, (end - start) / 2];
            let candidates: Vec<TrialSpec> = gaps
                .into_iter()
                .filter(|gap| *gap < end - start)
                .map(|gap| close(self.best.clone(), start, end - start - gap))
                .collect();
            let taken = self.take(&candidates);
            from = taken.map_or(end, |number| start + gaps[number]);
        }
    }
}

/// The fewest nodes of a smaller script. With liars all stay: fewer nodes tolerate fewer of them, so that the
/// violation would no longer show a bug.
pub(super) fn nodes_min(plan: &TrialSpec) -> usize {
    if plan.has_fault(FaultKind::Byzantine) { plan.nodes.len() } else { plan.nodes_min() }
}

/// For each set of three nodes, the nodes to leave out.
fn all_but_three(nodes: &[NodeId]) -> Vec<Vec<NodeId>> {
    let mut all = Vec::new();
    let count = nodes.len();
    for a in 0..count {
        for b in a + 1..count {
            for c in b + 1..count {
                let stays = |place: usize| [a, b, c].contains(&place);
                all.push(
                    (0..count).filter(|place| !stays(*place)).map(|place| nodes[place].clone()).collect(),
                );
            }
        }
    }
    all
}

/// Leaves out what comes after this time.
fn cut(script: &mut Script, at: u64) {
    script.operations.retain(|step| step.at_ns <= at);
    script.faults.retain(|scripted| scripted.at_ns <= at);
    for scripted in &mut script.faults {
        scripted.heal_ns = scripted.heal_ns.filter(|heal| *heal <= at);
    }
    script.final_ns = script.final_ns.filter(|time| *time <= at);
    script.until_ns = script.until_ns.min(at);
}

/// The times of all events and of the end, sorted.
fn times(plan: &TrialSpec) -> Vec<u64> {
    let Some(script) = &plan.script else { return Vec::new() };
    let faults = script.faults.iter().flat_map(|scripted| [Some(scripted.at_ns), scripted.heal_ns]).flatten();
    let faults = faults.chain(plan.listed_message_faults().iter().map(MessageFault::at_ns));
    let operations = script.operations.iter().map(|step| step.at_ns);
    let mut times: Vec<u64> = faults.chain(operations).chain([script.until_ns]).collect();
    times.sort_unstable();
    times.dedup();
    times
}

/// The first gap of more than four milliseconds that begins at `from` or later.
fn gap_after(plan: &TrialSpec, from: u64) -> Option<(u64, u64)> {
    let times = times(plan);
    let starts = std::iter::once(0).chain(times.iter().copied());
    starts.zip(times.iter().copied()).find(|(start, end)| *start >= from && end - start > 4 * MS)
}

/// Moves everything after `start` to an earlier time, by at most `by`.
fn close(mut plan: TrialSpec, start: u64, by: u64) -> TrialSpec {
    plan.retime(|at| at - if at > start { by.min(at - start) } else { 0 });
    plan
}

/// The plan without a node. Its clients use other nodes, and faults no longer affect it.
pub(super) fn without(plan: &TrialSpec, gone: &NodeId) -> TrialSpec {
    let mut plan = plan.clone();
    plan.nodes.retain(|node| node != gone);
    plan.change_message_faults(|faults| faults.retain_mut(|fault| fault.remove_node(gone)));
    let nodes = &plan.nodes;
    let Some(script) = &mut plan.script else { return plan };
    // The last reads and their checker expect slot `i` on node `i mod nodes`.
    let moves_all = script.ends_with_workload();
    for (slot, seat) in script.slot_nodes.iter_mut().enumerate() {
        if seat == gone || moves_all {
            seat.clone_from(&nodes[slot % nodes.len()]);
        }
    }
    script.faults.retain_mut(|scripted| remove_target(&mut scripted.fault, gone));
    plan
}

/// Takes a node out of a fault's targets. Returns whether any target is left.
fn remove_target(fault: &mut Fault, gone: &NodeId) -> bool {
    if let FaultAction::Partition { cut, .. } = &mut fault.action {
        let Cut::Links(links) = cut else { return true };
        links.retain(|link| link.from != *gone && link.to != *gone);
        return !links.is_empty();
    }
    if let Some(Target::Nodes(nodes)) = fault.nodes_mut() {
        nodes.retain(|node| node != gone);
        return !nodes.is_empty();
    }
    true
}
