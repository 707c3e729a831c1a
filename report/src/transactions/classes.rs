//! The classes of anomalies in a history, including those that the requested level allows.

use super::levels::{Levels, Status};
use elenchus_checkers::transactions::{Anomaly, CycleKind, LEVELS, Level, Order};
use elenchus_core::figure;
use elenchus_core::sorting::OrderBy;
use elenchus_core::verdict::Verdict;

/// A class that was found.
#[derive(Clone, Debug, PartialEq)]
pub struct Class {
    /// Its name in `verdicts.json`.
    pub name: String,
    /// How often it was found. The history may have more.
    pub count: u64,
    /// What it means; empty for a class of a later version.
    pub meaning: String,
    /// The weakest levels that forbid it.
    pub rules_out: Vec<&'static str>,
    /// Whether the requested levels are known to allow it.
    pub is_allowed: bool,
}

/// The classes of a verdict: forbidden ones first, the worst before the others.
pub fn of(verdict: &Verdict, levels: &Levels) -> Vec<Class> {
    let requested = &levels.requested;
    // These forbid only some cases of a class, so only the examples in the verdict are known to violate them.
    let is_violated_in_part = |level: &&Level| {
        (level.is_prefix() || level.is_monotonic_view()) && levels.status(level) == Status::Violated
    };
    let partial: Vec<&Level> = requested.iter().copied().filter(is_violated_in_part).collect();
    let mut counts = figure::ANOMALIES.of(verdict).unwrap_or_default();
    counts.extend(figure::CYCLE_COUNTS.of(verdict).unwrap_or_default());
    let class = |(name, count): (String, usize)| {
        let count = count as u64;
        let of_predicate = Anomaly::of_predicate(&name);
        let anomaly = Anomaly::named(&name).or(of_predicate);
        let is_exempt =
            |level: &Level| level.allows_phantoms() && matches!(of_predicate, Some(Anomaly::Cycle(..)));
        let excludes =
            |level: &Level| anomaly.is_some_and(|anomaly| level.excludes(anomaly)) && !is_exempt(level);
        let is_of_partial = verdict.anomalies.iter().any(|shown| shown.class == name)
            && !requested.iter().any(|level| excludes(level));
        let forbids = |level: &Level| excludes(level) || (is_of_partial && partial.contains(&level));
        let is_weakest = |level: &Level| {
            !LEVELS.iter().any(|other| other != level && level.implies(other) && forbids(other))
        };
        let weakest = LEVELS.iter().filter(|level| forbids(level) && is_weakest(level));
        Class {
            name,
            count,
            meaning: of_predicate.map(meaning_with_predicate).or(anomaly.map(meaning)).unwrap_or_default(),
            rules_out: weakest.map(|level| level.name).collect(),
            is_allowed: anomaly.is_some()
                && partial.is_empty()
                && !requested.is_empty()
                && !requested.iter().any(|level| forbids(level)),
        }
    };
    let mut classes: Vec<Class> = counts.into_iter().map(class).collect();
    classes.order_by_key(|class| (class.is_allowed, Anomaly::named(&class.name)));
    classes
}

fn meaning_with_predicate(anomaly: Anomaly) -> String {
    match anomaly {
        Anomaly::Internal => "A row entered or left a predicate between two reads of one transaction.".into(),
        Anomaly::AbortedRead => "A predicate read missed an initial row that always matched.".into(),
        Anomaly::IncompatibleOrder => "A predicate read returned a row twice.".into(),
        cycle => meaning(cycle) + " A predicate read missed a row.",
    }
}

fn meaning(anomaly: Anomaly) -> String {
    let meaning = match anomaly {
        Anomaly::GarbageRead => "A read returned a value that nobody wrote",
        Anomaly::DuplicateElements => "A list contained an element twice",
        Anomaly::CyclicVersions | Anomaly::IncompatibleOrder => "A key's versions have no consistent order",
        Anomaly::AbortedRead => "A read saw a write of an aborted transaction",
        Anomaly::IntermediateRead => "A read saw a write that its transaction later replaced",
        Anomaly::DirtyUpdate => "A write built on an aborted write",
        Anomaly::FutureRead => "A transaction saw its own write before making it",
        Anomaly::MissedOwnWrite => "A transaction did not see its own write",
        Anomaly::Internal => "Another transaction's write appeared between a transaction's operations",
        Anomaly::LostUpdate => "Another transaction wrote between a read and the write based on it",
        Anomaly::FracturedRead => "A transaction saw only some of another's writes",
        Anomaly::CausalViolation => "A read missed a write that causally precedes it",
        Anomaly::Cycle(CycleKind::Writes, _) => "A cycle of ww dependencies",
        Anomaly::Cycle(CycleKind::Information, _) => "A cycle of wr and ww dependencies",
        Anomaly::Cycle(CycleKind::Single, _) => "A cycle with exactly one rw dependency",
        Anomaly::Cycle(CycleKind::Nonadjacent, _) => "A cycle with several rw dependencies, no two in a row",
        Anomaly::Cycle(CycleKind::Any, _) => "A cycle with two rw dependencies in a row",
    };
    match anomaly {
        Anomaly::Cycle(_, Order::Process) => format!("{meaning}, counting process order."),
        Anomaly::Cycle(_, Order::RealTime) => format!("{meaning}, counting real-time order."),
        _ => format!("{meaning}."),
    }
}
