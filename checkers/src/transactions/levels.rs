//! Isolation levels, and which anomalies each of them excludes.

use super::cycles::{CycleKind, Order};
use super::finding::Anomaly;

/// What a level says about cycles. Each excludes what those before it exclude.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excluded {
    /// Cycles of overwritten writes.
    Writes,
    /// Also those with writes that were read.
    Information,
    /// Also transactions that are seen in part.
    Fractured,
    /// Also reads that miss what happened before.
    Uncausal,
    /// Also those with one overwritten read.
    Single,
    /// Also those without two overwritten reads in succession.
    Nonadjacent,
    /// All cycles.
    Any,
}

impl Excluded {
    /// The worst kind of cycle that is allowed.
    pub fn excludes(self, kind: CycleKind) -> bool {
        match kind {
            CycleKind::Writes => true,
            CycleKind::Information => self >= Excluded::Information,
            CycleKind::Single => self >= Excluded::Single,
            CycleKind::Nonadjacent => self >= Excluded::Nonadjacent,
            CycleKind::Any => self >= Excluded::Any,
        }
    }
}

/// An isolation level.
#[derive(Debug, PartialEq, Eq)]
pub struct Level {
    /// The name that messages use.
    pub name: &'static str,
    /// Other names for it.
    pub aliases: &'static [&'static str],
    /// The order that transactions must respect.
    pub order: Order,
    /// The cycles that it excludes.
    pub cycles: Excluded,
    /// Whether a transaction must see its own steps, and one state.
    pub is_internal: bool,
    /// Whether an update must follow the version that it read.
    pub keeps_updates: bool,
}

const fn level(
    name: &'static str,
    aliases: &'static [&'static str],
    order: Order,
    cycles: Excluded,
    is_internal: bool,
    keeps_updates: bool,
) -> Level {
    Level { name, aliases, order, cycles, is_internal, keeps_updates }
}

/// All levels that are tested.
pub const LEVELS: &[Level] = {
    use {Excluded as E, Order as O};
    &[
        level("read-uncommitted", &["PL-1"], O::None, E::Writes, false, false),
        level("read-committed", &["PL-2"], O::None, E::Information, false, false),
        level("cursor-stability", &["PL-CS"], O::None, E::Information, false, true),
        level("monotonic-atomic-view", &["MAV"], O::None, E::Fractured, false, false),
        level("read-atomic", &[], O::None, E::Fractured, true, false),
        level("causal", &["causal-consistency"], O::Process, E::Uncausal, true, false),
        level("prefix", &["prefix-consistency"], O::None, E::Nonadjacent, true, false),
        // Both are defined by the same cycles (Cerone & Gotsman 2018).
        level(
            "consistent-view",
            &["PL-2+", "parallel-snapshot-isolation", "PSI"],
            O::None,
            E::Single,
            false,
            true,
        ),
        level("repeatable-read", &["PL-2.99"], O::None, E::Any, false, true),
        level("snapshot-isolation", &["PL-SI", "SI", "snapshot"], O::None, E::Nonadjacent, true, true),
        level("serializable", &["PL-3", "conflict-serializable"], O::None, E::Any, true, true),
        level(
            "strong-session-read-uncommitted",
            &["strong-session-PL-1"],
            O::Process,
            E::Writes,
            false,
            false,
        ),
        level(
            "strong-session-read-committed",
            &["strong-session-PL-2"],
            O::Process,
            E::Information,
            false,
            false,
        ),
        level("strong-session-prefix", &[], O::Process, E::Nonadjacent, true, false),
        level("strong-session-snapshot-isolation", &[], O::Process, E::Nonadjacent, true, true),
        level("strong-session-serializable", &[], O::Process, E::Any, true, true),
        level("strong-read-uncommitted", &["strong-PL-1"], O::RealTime, E::Writes, false, false),
        level("strong-read-committed", &["strong-PL-2"], O::RealTime, E::Information, false, false),
        level("strong-snapshot-isolation", &[], O::RealTime, E::Nonadjacent, true, true),
        level("strict-serializable", &["PL-SS", "strong-serializable"], O::RealTime, E::Any, true, true),
    ]
};

/// Stronger forms of levels that need a search. If one holds, it leads to an order much sooner.
pub(super) const GUESSES: &[Level] = &[
    level("strong-consistent-view", &[], Order::RealTime, Excluded::Single, false, true),
    level("strong-session-consistent-view", &[], Order::Process, Excluded::Single, false, true),
    level("strong-prefix", &[], Order::RealTime, Excluded::Nonadjacent, true, false),
];

/// Levels that other tools accept by name, and that are not tested here.
pub const UNTESTED: &[&str] = &[
    "monotonic-view",
    "PL-2L",
    "monotonic-snapshot-read",
    "PL-MSR",
    "forward-consistent-view",
    "PL-FCV",
    "update-serializable",
    "PL-3U",
    "causal-cerone",
    "update-atomic",
    "1SR",
    "session-serializable",
    "view-serializable",
    "linearizable",
    "sequential",
    "PRAM",
    "monotonic-reads",
    "monotonic-writes",
    "read-your-writes",
    "writes-follow-reads",
];

/// Finds a level by its name: also `READ COMMITTED`, or `pl-3`.
pub fn named(name: &str) -> Option<&'static Level> {
    let name: String = name.trim().chars().map(|c| if matches!(c, ' ' | '_') { '-' } else { c }).collect();
    let is_name = |known: &str| known.eq_ignore_ascii_case(&name);
    LEVELS.iter().find(|level| is_name(level.name) || level.aliases.iter().any(|alias| is_name(alias)))
}

/// The level whose name differs least from a misspelt one.
pub fn nearest(name: &str) -> Option<&'static str> {
    const CHANGES_MAX: usize = 3;
    let name = name.trim().to_ascii_lowercase();
    let distance = |level: &Level| strsim::osa_distance(level.name, &name);
    let near = LEVELS.iter().map(|level| (distance(level), level.name));
    near.filter(|(distance, _)| *distance <= CHANGES_MAX).min().map(|(_, name)| name)
}

impl Level {
    /// Whether every history that satisfies this level satisfies `other`.
    pub fn implies(&self, other: &Level) -> bool {
        self.order >= other.order
            && self.cycles >= other.cycles
            && self.is_internal >= other.is_internal
            && self.keeps_updates >= other.keeps_updates
    }

    /// Whether it is snapshot isolation without the rule against concurrent writes. Such a level forbids only some
    /// cycles of the kinds with an overwritten read, so it [excludes](Level::excludes) none of these kinds.
    pub fn is_prefix(&self) -> bool {
        self.cycles == Excluded::Nonadjacent && !self.keeps_updates
    }

    /// Whether it forbids cycles between items only. With predicates, it then does not imply consistent view.
    pub fn allows_phantoms(&self) -> bool {
        self.cycles == Excluded::Any && !self.is_internal
    }

    /// Whether it is monotonic atomic view (Bailis et al. 2013, §5.1.2). It forbids only those fractured reads that miss
    /// a transaction which an earlier statement saw, so it does not [exclude](Level::excludes) that anomaly.
    pub fn is_monotonic_view(&self) -> bool {
        self.cycles == Excluded::Fractured && !self.is_internal
    }

    /// Whether deciding it is NP-complete for registers.
    pub(super) fn needs_search(&self) -> bool {
        self.keeps_updates || self.is_prefix()
    }

    /// Whether an anomaly proves that a history does not satisfy this level.
    pub fn excludes(&self, anomaly: Anomaly) -> bool {
        match anomaly {
            Anomaly::GarbageRead | Anomaly::DuplicateElements | Anomaly::CyclicVersions => true,
            Anomaly::IncompatibleOrder
            | Anomaly::AbortedRead
            | Anomaly::IntermediateRead
            | Anomaly::DirtyUpdate
            | Anomaly::MissedOwnWrite
            | Anomaly::FutureRead => self.cycles >= Excluded::Information,
            Anomaly::Internal => self.is_internal,
            Anomaly::LostUpdate => self.keeps_updates,
            Anomaly::FracturedRead => self.cycles >= Excluded::Fractured && !self.is_monotonic_view(),
            Anomaly::CausalViolation => self.cycles >= Excluded::Uncausal && self.order >= Order::Process,
            Anomaly::Cycle(kind, _) if self.is_prefix() && kind >= CycleKind::Single => false,
            Anomaly::Cycle(kind, order) => self.order >= order && self.cycles.excludes(kind),
        }
    }
}
