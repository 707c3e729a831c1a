//! The anomalies of a history whose versions have a known order, and the levels that it satisfies.

use super::cycles::{CycleKind, Order, Proof};
use super::finding::{Anomaly, Case, Refutation};
use super::graph::{Graph, RW, WR};
use super::levels::{LEVELS, Level};
use super::shown::Shown;
use super::steps::Transactions;
use super::tangles::{self, Search, Tangle};
use super::{prefix, simplest, time, visibility};
use elenchus_core::budget::Budget;
use std::collections::BTreeMap;

/// How many edges the searches that are not linear may follow, for each order. A level that depends on a search that ran
/// out is undecided.
pub(super) const EDGES_MAX: usize = 50_000_000;

/// What is asked, and what it may cost.
pub(super) struct Effort<'e> {
    pub levels: &'e [&'static Level],
    pub budget: &'e Budget,
    pub edges_max: usize,
    /// The longest history of registers in which all levels are examined although only weak ones are requested.
    pub surveyed_steps_max: usize,
}

/// What a history shows about the isolation of its transactions.
pub(super) struct Examined {
    pub shown: Shown,
    /// The cycles, each with the anomaly that it proves.
    pub cycles: Vec<(Anomaly, Proof)>,
    /// How many shortest cycles of a class were seen, if they were enumerated.
    pub cycle_counts: BTreeMap<Anomaly, usize>,
    /// Anomalies that may have been missed, each with the reason.
    pub gaps: Vec<(Anomaly, String)>,
    /// The levels that hold on all keys that could be examined.
    pub holds: Vec<&'static Level>,
    /// Whether a transaction read what another one wrote.
    pub has_read: bool,
    /// Levels that are violated, whether or not a known anomaly shows it.
    pub violated: Vec<&'static Level>,
    /// The proofs of that, for requested levels.
    pub refutations: Vec<Refutation>,
    /// With rows, the anomalies come from several graphs, each with the levels that it rules out.
    pub parts: Vec<(Vec<&'static Level>, Examined)>,
    /// Whether the anomalies rest on the assumption that a read was not dirty.
    assumes_committed_reads: bool,
}

/// Finds the anomalies of a history, from what its lists or registers show.
pub(super) fn examine(all: &Transactions<'_>, mut shown: Shown, effort: &Effort<'_>) -> Examined {
    let mut edges = std::mem::take(&mut shown.edges);
    let has_read = edges.iter().any(|edge| edge.kind == WR);
    let order = if all.is_timed { Order::RealTime } else { Order::Process };
    let nodes = time::connect(&all.all, order, shown.nodes, &mut edges);
    let graph = Graph::new(all.all.len() as u32, nodes, &edges);
    drop(edges);
    let timed = tangles::of(&graph, Order::RealTime, &shown.unordered);
    let mut examined = Examined::of(all, shown, has_read);
    if let Some(key) = examined.shown.without_order {
        let why = format!(
            "the reads of key {} disagree on the order of its appends (incompatible-order), so dirty \
             writes cannot be checked",
            all.keys[key as usize].1
        );
        examined.gaps.push((Anomaly::Cycle(CycleKind::Writes, Order::None), why));
    }
    if !timed.is_empty() {
        let mut known = None;
        for order in [Order::None, Order::Process] {
            let tangles = tangles::of(&graph, order, &examined.shown.unordered);
            known = examined.find_cycles(all, &tangles, (order, known), effort);
            // A history that allows snapshots has no read that misses what it depends on.
            if order == Order::Process && known.is_some_and(|kind| kind < CycleKind::Any) {
                examined.check_visibility(all, &tangles, effort);
            }
        }
        examined.find_cycles(all, &timed, (Order::RealTime, known), effort);
        examined.check_prefix(&graph, effort);
    }
    let levels = LEVELS.iter().chain(effort.levels.iter().copied());
    examined.holds = levels.filter(|level| examined.has_no_anomaly(level)).collect();
    examined
}

impl Examined {
    /// The findings of `shown`, and nothing else yet.
    pub fn of(all: &Transactions<'_>, shown: Shown, has_read: bool) -> Examined {
        let untimed = (!all.is_timed).then(|| {
            let why = "the history's format does not record when transactions began and ended";
            (Anomaly::Cycle(CycleKind::Writes, Order::RealTime), why.to_owned())
        });
        Examined {
            shown,
            cycles: Vec::new(),
            cycle_counts: BTreeMap::new(),
            gaps: untimed.into_iter().collect(),
            holds: Vec::new(),
            has_read,
            violated: Vec::new(),
            refutations: Vec::new(),
            parts: Vec::new(),
            assumes_committed_reads: false,
        }
    }

    /// Adds the worst cycle under an order, if it is worse than the kind that is known. The result is the worst kind.
    fn find_cycles(
        &mut self,
        all: &Transactions<'_>,
        tangles: &[Tangle],
        (order, known): (Order, Option<CycleKind>),
        effort: &Effort<'_>,
    ) -> Option<CycleKind> {
        let before = self.cycles.len();
        let mut search = Search { all, order, known, edges_left: effort.edges_max, is_exhausted: false };
        // Without time and without a read that is known to be overwritten, such a cycle is a lost update.
        let is_lost_update = |proof: &Proof| {
            (proof.kind, proof.order) == (CycleKind::Single, Order::None)
                && !proof.is_one_case
                && !proof.cycle.has(RW)
        };
        search
            .worst(tangles)
            .into_iter()
            .filter(|proof| !is_lost_update(proof))
            .for_each(|proof| self.add(proof));
        if (order, search.known) == (Order::None, Some(CycleKind::Single))
            && self.shown.findings.of(Anomaly::LostUpdate).is_empty()
        {
            let cycle = tangles.iter().find_map(Tangle::lost_update);
            self.cycles.extend(cycle.map(|cycle| (Anomaly::LostUpdate, Proof::of(cycle))));
        }
        if search.is_exhausted {
            let why = format!("the cycle search reached its limit of {} edges (EDGES_MAX)", effort.edges_max);
            self.gaps.push((Anomaly::Cycle(CycleKind::Single, order), why));
        }
        if search.known.is_some() && !self.cycles.iter().any(|(_, proof)| proof.kind == CycleKind::Any) {
            tangles::write_skew(tangles, order).into_iter().for_each(|cycle| self.add(Proof::of(cycle)));
        }
        for (anomaly, proof) in &mut self.cycles[before..] {
            if matches!(anomaly, Anomaly::Cycle(..)) {
                let count = simplest::simplify(all, &self.shown.findings, tangles, proof);
                self.cycle_counts.insert(name(*anomaly, proof), count);
            }
        }
        search.known
    }

    fn check_visibility(&mut self, all: &Transactions<'_>, tangles: &[Tangle], effort: &Effort<'_>) {
        self.shown.causes.sort_unstable();
        tangles.iter().for_each(|tangle| visibility::fractured(all, tangle, &mut self.shown));
        // Such a cycle rules out causal consistency already, and leaves the clocks without an order.
        let is_circular = |(_, proof): &(Anomaly, Proof)| proof.kind <= CycleKind::Information;
        if self.cycles.iter().any(is_circular) {
            return;
        }
        let depends = |level: &&Level| level.excludes(Anomaly::CausalViolation) && !self.is_ruled_out(level);
        let is_asked = effort.levels.iter().any(depends);
        // If no verdict depends on it, the check only completes the list of possible levels.
        let mut left = effort.edges_max;
        let mut may_continue = |edges: usize| {
            left = left.saturating_sub(edges);
            (is_asked || left > 0) && !effort.budget.is_over()
        };
        if !tangles.iter().all(|tangle| visibility::uncausal(all, tangle, &mut self.shown, &mut may_continue))
        {
            let why = "the causality check reached the time limit (--check-timeout)";
            self.gaps.push((Anomaly::CausalViolation, why.to_owned()));
        }
    }

    /// Checks the prefix levels that do not follow from the others.
    fn check_prefix(&mut self, graph: &Graph, effort: &Effort<'_>) {
        let mut levels: Vec<&Level> = LEVELS.iter().filter(|level| level.is_prefix()).collect();
        levels.extend(effort.levels.iter().filter(|level| level.is_prefix() && !LEVELS.contains(level)));
        for level in levels {
            let is_implied =
                |other: &Level| !other.is_prefix() && other.implies(level) && self.has_no_anomaly(other);
            if self.is_explained(level) || LEVELS.iter().any(is_implied) {
                continue;
            }
            let Some(cycle) = prefix::cycle(graph, &self.shown.missed, level.order) else { continue };
            self.violated.push(level);
            if effort.levels.iter().any(|asked| asked.implies(level) && !self.is_explained(asked)) {
                let anomaly = Anomaly::Cycle(cycle.kind(), cycle.order());
                self.refutations.push(Refutation::new(
                    level,
                    anomaly,
                    cycle.transactions(),
                    vec![Case::of(&cycle)],
                ));
            }
        }
    }

    /// Whether the searches for a level's anomalies were complete, and found none.
    fn has_no_anomaly(&self, level: &Level) -> bool {
        !self.is_ruled_out(level) && !self.gaps.iter().any(|(anomaly, _)| level.excludes(*anomaly))
    }

    fn add(&mut self, proof: Proof) {
        self.cycles.push((Anomaly::Cycle(proof.kind, proof.order), proof));
    }

    /// Itself and its parts, each with those of these levels that it rules out.
    pub fn graphs(&self, levels: &[&'static Level]) -> Vec<(Vec<&'static Level>, &Examined)> {
        let among =
            |is_out: &dyn Fn(&Level) -> bool| levels.iter().copied().filter(|level| is_out(level)).collect();
        let parts = self.parts.iter().map(|(out, part)| (among(&|level| out.contains(&level)), part));
        [(among(&|level| self.is_ruled_out(level)), self)].into_iter().chain(parts).collect()
    }

    /// A repeated value is attributed to a committed write, so anomalies do not refute levels that allow dirty reads.
    pub(crate) fn excuse_dirty_reads(&mut self) {
        self.assumes_committed_reads = self.shown.findings.of(Anomaly::GarbageRead).is_empty();
        let why = "it is violated unless a read of a repeated value was dirty; write unique values";
        self.gaps.push((Anomaly::Cycle(CycleKind::Writes, Order::None), why.to_owned()));
    }

    pub fn is_ruled_out(&self, level: &Level) -> bool {
        if self.assumes_committed_reads && !level.excludes(Anomaly::AbortedRead) {
            return false;
        }
        self.violated.iter().any(|violated| level.implies(violated))
            || self.is_explained(level)
            || self.parts.iter().any(|(levels, _)| levels.contains(&level))
    }

    /// Whether there is an example of an anomaly that a level excludes.
    pub fn is_explained(&self, level: &Level) -> bool {
        let cycles = self.cycles.iter().map(|(anomaly, _)| anomaly);
        let cycles = cycles.chain(self.refutations.iter().map(|one| &one.anomaly));
        cycles.chain(self.shown.findings.0.keys()).any(|anomaly| level.excludes(*anomaly))
            || self.refutations.iter().any(|one| level.implies(one.level))
            || level.is_monotonic_view() && !self.shown.vanished.is_empty()
    }

    /// Why a level neither holds nor is ruled out.
    pub(crate) fn why_undecided(&self, level: &Level) -> &str {
        let gap = self.gaps.iter().find(|(anomaly, _)| level.excludes(*anomaly));
        &gap.expect("a level without a gap is decided").1
    }

    /// Whether a level implies another in this history. With phantoms, repeatable read does not prevent read skew.
    fn implies(&self, level: &Level, other: &Level) -> bool {
        let is_exempt =
            !self.parts.is_empty() && level.allows_phantoms() && other.cycles.excludes(CycleKind::Single);
        level.implies(other) && !is_exempt
    }

    /// The weakest levels that the history rules out.
    pub(crate) fn weakest_ruled_out(&self) -> Vec<&'static str> {
        let out = || LEVELS.iter().filter(|level| self.is_ruled_out(level));
        let is_weakest = |level: &&Level| !out().any(|other| other != *level && self.implies(level, other));
        out().filter(is_weakest).map(|level| level.name).collect()
    }

    /// Whether a level was checked on all keys, and holds.
    pub fn is_holding(&self, level: &Level) -> bool {
        self.holds.contains(&level) && self.shown.repeated.is_empty()
    }

    /// The strongest levels that were checked on all keys, and hold.
    pub(crate) fn strongest_holding(&self) -> Vec<&'static str> {
        let holding = || LEVELS.iter().filter(|level| self.is_holding(level));
        let is_strongest =
            |level: &&Level| !holding().any(|other| other != *level && self.implies(other, level));
        holding().filter(is_strongest).map(|level| level.name).collect()
    }
}

/// The name of a cycle follows its links. A cycle of writes through an indeterminate transaction is still G0, although it
/// only rules out what G1c does.
pub(super) fn name(proven: Anomaly, proof: &Proof) -> Anomaly {
    match proven {
        Anomaly::Cycle(_, order) => Anomaly::Cycle(proof.cycle.kind(), order),
        other => other,
    }
}
