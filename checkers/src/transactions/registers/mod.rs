//! Decides isolation levels for registers.
//!
//! A blind write does not show which version it replaced. A level holds if some order of the versions has no anomaly
//! that it excludes, and is violated if every order has one.
//!
//! | module | contents |
//! |---|---|
//! | `sources`, `ambiguous` | the write that each read returned; the search for it if values repeat |
//! | `accesses` | the version that each read saw; parts of a history |
//! | `known` | the edges that hold in every order, for the search for cycles that lists use too |
//! | `saturation` | the levels up to causal consistency, in polynomial time |
//! | `guess`, `polygraph`, `solver`, `dag` | prefix consistency and the levels that forbid lost updates |
//! | `verify` | the check of the solver's order |
//! | `cases` | the explanation of a violation |
//! | `work` | limits |

mod accesses;
mod ambiguous;
mod cases;
pub(super) mod dag;
mod guess;
mod known;
mod polygraph;
mod saturation;
mod solver;
mod sources;
mod verify;
pub(super) mod work;

use super::cycles::{CycleKind, Exhausted, Order};
use super::examined::{self, Effort, Examined};
use super::finding::{Anomaly, Case, Refutation};
use super::levels::{Excluded, GUESSES, LEVELS, Level};
use super::steps::{End, Transactions};
use accesses::Accesses;
use elenchus_core::sorting::OrderBy;
use elenchus_core::value::Value;
use rustc_hash::FxHashMap;
use sources::Repeats;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;
use verify::Schedule;
use work::Work;

/// In a history with more steps, a request for weak levels does not pay for a look at the others. If they hold, that is
/// so from a tenth of this on.
pub(super) const SURVEYED_STEPS_MAX: usize = 50_000;
/// So many passes of the check for causal consistency cost about as much as an easy search.
const CAUSAL_PASSES_MAX: usize = 16;
/// The work for levels that were not requested: what the requested ones took, and this much.
const OTHER_LEVELS_WORK: usize = 20_000_000;
/// The work for making a counterexample smaller, and the same for explaining it.
const EVIDENCE_WORK: usize = 100_000_000;
/// A violation needs a name and its transactions even if no evidence is asked for.
const EVIDENCE_TIME_MIN: Duration = Duration::from_secs(1);

/// Finds the anomalies of a history of registers, and the levels that hold. A key that `initial` lacks starts as nil.
pub(super) fn examine(
    all: &Transactions<'_>,
    initial: &BTreeMap<Value, Value>,
    effort: &Effort<'_>,
) -> Examined {
    let steps = all.steps.len();
    if steps > effort.surveyed_steps_max / 10 && !effort.levels.iter().any(|level| level.needs_search()) {
        let examined = decide(all, initial, effort, false);
        if steps > effort.surveyed_steps_max
            || !effort.levels.iter().any(|level| examined.is_ruled_out(level))
        {
            return examined;
        }
    }
    decide(all, initial, effort, true)
}

fn decide(
    all: &Transactions<'_>,
    initial: &BTreeMap<Value, Value>,
    effort: &Effort<'_>,
    is_surveyed: bool,
) -> Examined {
    let initial: Vec<&Value> =
        all.keys.iter().map(|(_, key)| initial.get(key).unwrap_or(&Value::Nil)).collect();
    let owners = sources::owners(all);
    let (sources, repeats) = sources::of(all, &initial, &owners);
    let (accesses, mut shown) = Accesses::of(all, &owners, sources);
    drop(owners);
    shown.ambiguous = repeats.reads.iter().map(|(read, _)| *read).collect();
    let mut examined = if is_surveyed {
        let is_complete = known::connect(all, &accesses, &mut shown);
        let mut examined = examined::examine(all, shown, effort);
        examined.holds.retain(|_| is_complete && repeats.reads.is_empty());
        examined
    } else {
        Examined::of(all, shown, accesses.read_from().next().is_some())
    };
    examined.has_read |= !repeats.reads.is_empty();
    let (cores, ambiguous_cores) = Default::default();
    let mut decider =
        Decider { all, accesses, repeats, initial, effort, examined, cores, ambiguous_cores, spent: 0 };
    effort.levels.iter().for_each(|level| decider.decide_requested(level));
    if is_surveyed && !effort.budget.evidence_max.is_zero() {
        decider.decide_others();
    }
    for level in effort.levels {
        if decider.examined.is_ruled_out(level) && !decider.examined.is_explained(level) {
            decider.explain(level);
        }
    }
    if decider.repeats.is_any_read {
        decider.examined.excuse_dirty_reads();
    }
    decider.examined
}

/// Transactions that violate a level by themselves, or `None` if it holds.
fn violation(accesses: &Accesses, level: &Level, work: &Work) -> Result<Option<Vec<u32>>, Exhausted> {
    Ok(solve(accesses, level, work)?.err())
}

/// The same, with the schedule of a level that needs a search.
fn solve(
    accesses: &Accesses,
    level: &Level,
    work: &Work,
) -> Result<Result<Option<Schedule>, Vec<u32>>, Exhausted> {
    let solution = match level.needs_search() {
        true => solver::solve(accesses, level, work)?.map(Some),
        false => saturation::violation(accesses, level, work)?.map_or(Ok(None), Err),
    };
    Ok(solution.map_err(|core| completed(accesses, core)))
}

/// Sorts transactions, and adds a reader for each indeterminate one, which shows that it committed.
fn completed(accesses: &Accesses, mut core: Vec<u32>) -> Vec<u32> {
    let is_indeterminate = |own: &&u32| accesses.transactions[**own as usize].end == End::InDoubt;
    let mut readers: FxHashMap<u32, u32> =
        core.iter().filter(is_indeterminate).map(|own| (*own, *own)).collect();
    if !readers.is_empty() {
        for edge in accesses.read_from() {
            readers.entry(edge.from).and_modify(|reader| *reader = edge.to);
        }
    }
    core.extend(readers.into_values());
    core.sort_unstable();
    core.dedup();
    core
}

struct Decider<'d, 'h> {
    all: &'d Transactions<'h>,
    /// Without the ambiguous reads.
    accesses: Accesses,
    repeats: Repeats,
    initial: Vec<&'d Value>,
    effort: &'d Effort<'d>,
    examined: Examined,
    /// Levels that are violated, each with transactions that show it.
    cores: Vec<(&'static Level, Vec<u32>)>,
    /// The same where it takes ambiguous reads to show it.
    ambiguous_cores: Vec<(&'static Level, Vec<u32>)>,
    /// The work for the requested levels.
    spent: usize,
}

impl Decider<'_, '_> {
    fn is_open(&self, level: &Level) -> bool {
        let can_hold = self.all.is_timed || level.order != Order::RealTime;
        can_hold && !self.examined.holds.contains(&level) && !self.examined.is_ruled_out(level)
    }

    fn decide_requested(&mut self, level: &'static Level) {
        if level.cycles == Excluded::Uncausal {
            self.try_stronger_than_causal(level);
        }
        // Most systems respect real time or sessions even if they do not promise it, and that leaves far fewer choices.
        let is_guess = |other: &&Level| {
            let is_alike = [level.cycles, level.cycles.max(Excluded::Nonadjacent)].contains(&other.cycles);
            level.cycles >= Excluded::Single && is_alike && other.implies(level) && *other != level
        };
        let mut guesses: Vec<&Level> = LEVELS.iter().rev().chain(GUESSES).filter(is_guess).collect();
        guesses.order_by_key(|other| Reverse(other.order));
        for other in guesses.into_iter().chain([level]) {
            let budget = self.effort.budget.clone();
            let share = budget.remaining().filter(|_| other != level).map(|time| time / 2);
            let work =
                Work::new(&share.into_iter().fold(budget, |budget, time| budget.within(time)), usize::MAX);
            if self.is_open(level) && self.decide(other, &work).is_err() && other == level {
                let mut why =
                    "the search for an order of the writes reached the time limit (--check-timeout)"
                        .to_owned();
                if !self.repeats.reads.is_empty() {
                    why += "; it is much faster if no value is written twice to a key";
                }
                self.examined.gaps.insert(0, (Anomaly::Cycle(CycleKind::Writes, Order::None), why));
            }
            self.spent += work.spent();
        }
    }

    /// Causal consistency takes a pass for every few processes, and each timeout adds a process. A level with real
    /// time needs no such passes, so it gets as much work as they would take.
    fn try_stronger_than_causal(&mut self, causal: &Level) {
        let passes = if self.all.is_timed { saturation::passes(&self.accesses) } else { 0 };
        let work = Work::new(self.effort.budget, passes.saturating_mul(8 * self.accesses.size()));
        for other in LEVELS.iter().rev().chain(GUESSES).filter(|other| other.order == Order::RealTime) {
            if passes > CAUSAL_PASSES_MAX && other.implies(causal) && self.is_open(causal) {
                let _ = self.decide(other, &work);
            }
        }
    }

    /// Decides as many other levels as a limited amount of work allows: first the cheap ones, and of each kind the
    /// strongest first.
    fn decide_others(&mut self) {
        let budget = self.effort.budget.clone().within(self.effort.budget.evidence_max);
        let work = Work::new(&budget, self.spent.saturating_add(OTHER_LEVELS_WORK));
        let mut levels: Vec<&Level> = LEVELS.iter().rev().collect();
        levels.order_by_key(|level| level.needs_search());
        let _ = levels.into_iter().try_for_each(|level| self.decide(level, &work));
    }

    /// Decides a level, and with it those that follow from the result.
    fn decide(&mut self, level: &'static Level, work: &Work) -> Result<(), Exhausted> {
        if !self.is_open(level) {
            return Ok(());
        }
        let core = match solve(&self.accesses, level, work)? {
            Ok(schedule) => return self.confirm(level, schedule, work),
            Err(core) => core,
        };
        self.rule_out(level, &core);
        // The same transactions may violate weaker levels.
        let (part, work) = (self.accesses.part(&core), Work::new(&work.budget, OTHER_LEVELS_WORK));
        for other in LEVELS {
            if self.is_open(other) && matches!(violation(&part, other, &work), Ok(Some(_))) {
                self.rule_out(other, &core);
            }
        }
        Ok(())
    }

    /// Decides a level that holds without the ambiguous reads.
    fn confirm(
        &mut self,
        level: &'static Level,
        schedule: Option<Schedule>,
        work: &Work,
    ) -> Result<(), Exhausted> {
        let solution = match self.repeats.reads.is_empty() {
            true => Ok((Vec::new(), schedule)),
            false => ambiguous::solve(self.all, &self.repeats, level, schedule, work)?,
        };
        match solution {
            Ok((sources, Some(schedule)))
                if !verify::accepts(self.all, &self.initial, &sources, level, &schedule) =>
            {
                self.report_bug("the order that the solver found is wrong");
            }
            Ok(_) => {
                self.examined.holds.extend(LEVELS.iter().chain([level]).filter(|other| level.implies(other)))
            }
            Err(core) => {
                self.examined.violated.push(level);
                self.ambiguous_cores.push((level, core));
            }
        }
        Ok(())
    }

    fn rule_out(&mut self, level: &'static Level, core: &[u32]) {
        self.examined.violated.push(level);
        self.cores.push((level, core.to_vec()));
    }

    fn report_bug(&mut self, what: &str) {
        debug_assert!(false, "{what}");
        let why = format!("{what}; this is a bug in Elenchus, please report it");
        self.examined.gaps.insert(0, (Anomaly::Cycle(CycleKind::Writes, Order::None), why));
    }

    /// Adds the explanation of a violated level.
    fn explain(&mut self, requested: &'static Level) {
        let proofs = self.cores.iter().filter(|(level, _)| requested.implies(level));
        let Some((mut level, mut core)) = proofs.min_by_key(|(_, core)| core.len()).cloned() else {
            let proofs = self.ambiguous_cores.iter().filter(|(level, _)| requested.implies(level));
            let (level, core) =
                proofs.min_by_key(|(level, _)| (level.order, level.cycles)).expect("it is violated").clone();
            let refutation = Refutation::new(level, name(requested, level, &[]), core, Vec::new());
            return self.examined.refutations.push(refutation);
        };
        let budget =
            self.effort.budget.clone().within(self.effort.budget.evidence_max.max(EVIDENCE_TIME_MIN));
        let work = Work::new(&budget, EVIDENCE_WORK);
        // The weakest level names the anomaly, so that the name does not depend on the requested one. From consistent
        // view on, a fractured read or a causality violation goes by the name of its cycle.
        let mut weaker: Vec<&Level> = LEVELS.iter().filter(|other| requested.implies(other)).collect();
        weaker.order_by_key(|other| (other.order, other.cycles));
        let part = self.accesses.part(&core);
        level = weaker
            .into_iter()
            .find(|other| matches!(violation(&part, other, &work), Ok(Some(_))))
            .unwrap_or(level);
        let _ = self.minimise(&mut core, level, &work);
        let cases = match cases::of(&self.accesses.part(&core), level, &Work::new(&budget, EVIDENCE_WORK)) {
            Ok(Some(cases)) => cases,
            Err(Exhausted) => Vec::new(),
            Ok(None) => {
                self.examined.violated.clear();
                return self.report_bug("the counterexample that was found is wrong");
            }
        };
        let cases: Vec<Case> = cases.into_iter().map(|case| case.among(&core)).collect();
        self.rule_out(level, &core);
        self.examined.refutations.push(Refutation::new(level, name(requested, level, &cases), core, cases));
    }

    /// Removes transactions as long as the rest violates the level: first many at once, then one at a time.
    fn minimise(&self, core: &mut Vec<u32>, level: &Level, work: &Work) -> Result<(), Exhausted> {
        let mut size = core.len();
        while size > 1 {
            size = size.min(core.len()).div_ceil(2);
            let mut at = 0;
            while at < core.len() {
                let rest = [&core[..at], &core[(at + size).min(core.len())..]].concat();
                match violation(&self.accesses.part(&rest), level, work)? {
                    Some(smaller) => {
                        let first = core[at];
                        *core = smaller.into_iter().map(|own| rest[own as usize]).collect();
                        at = core.partition_point(|own| *own < first);
                    }
                    None => at += size,
                }
            }
        }
        Ok(())
    }
}

/// The anomaly that these cases prove, at the `weakest` level that they violate.
fn name(requested: &Level, weakest: &Level, cases: &[Case]) -> Anomaly {
    let mildest = CycleKind::ALL.into_iter().rfind(|kind| weakest.cycles.excludes(*kind));
    let kind = cases.iter().map(|case| case.cycle().kind()).max();
    let order = cases.iter().map(|case| case.cycle().order()).max().unwrap_or(weakest.order);
    match weakest.cycles {
        Excluded::Information if weakest.keeps_updates => Anomaly::LostUpdate,
        Excluded::Fractured if requested.cycles < Excluded::Single => Anomaly::FracturedRead,
        Excluded::Uncausal if requested.cycles < Excluded::Single && kind != Some(CycleKind::Information) => {
            Anomaly::CausalViolation
        }
        Excluded::Fractured | Excluded::Uncausal => Anomaly::Cycle(kind.unwrap_or(CycleKind::Single), order),
        _ => Anomaly::Cycle(kind.or(mildest).unwrap_or(CycleKind::Any), order),
    }
}
