//! Anomalies of transactions, with the names that are usual for them (Adya 1999; Kingsbury & Alvaro 2020).

use super::cycles::{Cycle, CycleKind, Order};
use super::graph::Kind;
use super::levels::Level;
use super::steps::Transactions;
use elenchus_core::sorting::OrderBy;
use std::collections::BTreeMap;

/// A kind of anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Anomaly {
    /// A value was read that no transaction wrote.
    GarbageRead,
    /// A read has an element twice.
    DuplicateElements,
    /// The versions of a key have no order.
    CyclicVersions,
    /// Two reads of a key, neither of which is a beginning of the other.
    IncompatibleOrder,
    /// A value of an aborted transaction was read.
    AbortedRead,
    /// A value was read that its own transaction overwrote.
    IntermediateRead,
    /// A committed transaction built on the value of an aborted one.
    DirtyUpdate,
    /// A transaction read what it wrote only later.
    FutureRead,
    /// A transaction did not read what it had written before.
    MissedOwnWrite,
    /// Another transaction's write appeared between two steps of a transaction on one key.
    Internal,
    /// Another transaction wrote between the read and the write of one key.
    LostUpdate,
    /// The order between transactions has a cycle.
    Cycle(CycleKind, Order),
    /// A transaction saw only a part of what another one wrote.
    FracturedRead,
    /// A read misses a write that had happened before, by what processes had done and seen.
    CausalViolation,
}

impl Anomaly {
    /// The anomaly with this [name](Anomaly::name).
    pub fn named(name: &str) -> Option<Anomaly> {
        Anomaly::all().find(|anomaly| anomaly.name() == name)
    }

    /// The anomaly whose form with a predicate has this name, if that is a name of its own.
    pub fn of_predicate(name: &str) -> Option<Anomaly> {
        Anomaly::all().find(|anomaly| anomaly.class(true) == name && anomaly.name() != name)
    }

    /// Its name, with or without a predicate. Those forms are no variants, because this type cannot grow.
    pub(super) fn class(self, has_predicate: bool) -> String {
        match self {
            _ if !has_predicate => self.name().into(),
            Anomaly::Internal => "PMP".into(),
            Anomaly::AbortedRead => "predicate-read-miss".into(),
            Anomaly::IncompatibleOrder => "duplicate-row".into(),
            _ => self.name().replace("-item", ""),
        }
    }

    fn all() -> impl Iterator<Item = Anomaly> {
        use Anomaly::*;
        let orders = [Order::None, Order::Process, Order::RealTime];
        let cycles = CycleKind::ALL.into_iter().flat_map(move |kind| orders.map(|order| Cycle(kind, order)));
        let others = [
            GarbageRead,
            DuplicateElements,
            CyclicVersions,
            IncompatibleOrder,
            AbortedRead,
            IntermediateRead,
            DirtyUpdate,
            FutureRead,
            MissedOwnWrite,
            Internal,
            LostUpdate,
            FracturedRead,
            CausalViolation,
        ];
        cycles.chain(others)
    }

    /// The name in `--json`: `G1a`, `G-single-item-realtime`.
    pub fn name(self) -> &'static str {
        use {CycleKind as C, Order as O};
        match self {
            Anomaly::GarbageRead => "garbage-read",
            Anomaly::DuplicateElements => "duplicate-elements",
            Anomaly::CyclicVersions => "cyclic-versions",
            Anomaly::IncompatibleOrder => "incompatible-order",
            Anomaly::AbortedRead => "G1a",
            Anomaly::IntermediateRead => "G1b",
            Anomaly::DirtyUpdate => "dirty-update",
            Anomaly::FutureRead => "future-read",
            Anomaly::MissedOwnWrite => "missed-own-write",
            Anomaly::Internal => "internal",
            Anomaly::FracturedRead => "fractured-read",
            Anomaly::CausalViolation => "causal-violation",
            Anomaly::LostUpdate => "lost-update",
            Anomaly::Cycle(C::Writes, O::None) => "G0",
            Anomaly::Cycle(C::Writes, O::Process) => "G0-process",
            Anomaly::Cycle(C::Writes, O::RealTime) => "G0-realtime",
            Anomaly::Cycle(C::Information, O::None) => "G1c",
            Anomaly::Cycle(C::Information, O::Process) => "G1c-process",
            Anomaly::Cycle(C::Information, O::RealTime) => "G1c-realtime",
            Anomaly::Cycle(C::Single, O::None) => "G-single-item",
            Anomaly::Cycle(C::Single, O::Process) => "G-single-item-process",
            Anomaly::Cycle(C::Single, O::RealTime) => "G-single-item-realtime",
            Anomaly::Cycle(C::Nonadjacent, O::None) => "G-nonadjacent-item",
            Anomaly::Cycle(C::Nonadjacent, O::Process) => "G-nonadjacent-item-process",
            Anomaly::Cycle(C::Nonadjacent, O::RealTime) => "G-nonadjacent-item-realtime",
            Anomaly::Cycle(C::Any, O::None) => "G2-item",
            Anomaly::Cycle(C::Any, O::Process) => "G2-item-process",
            Anomaly::Cycle(C::Any, O::RealTime) => "G2-item-realtime",
        }
    }
}

/// An anomaly that a few steps prove.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Finding {
    pub anomaly: Anomaly,
    /// The steps that contradict one another. The first is the one that is blamed.
    pub steps: Vec<u32>,
}

impl Finding {
    /// The transactions of its steps, in ascending order.
    pub fn transactions(&self, all: &Transactions<'_>) -> Vec<u32> {
        let mut transactions: Vec<u32> = self.steps.iter().map(|step| all.transaction_of(*step)).collect();
        transactions.sort_unstable();
        transactions.dedup();
        transactions
    }
}

/// The findings of a history, by their anomaly.
#[derive(Clone, Debug, Default)]
pub(super) struct Findings(pub BTreeMap<Anomaly, Vec<Finding>>);

impl Findings {
    pub fn add(&mut self, anomaly: Anomaly, steps: Vec<u32>) {
        self.0.entry(anomaly).or_default().push(Finding { anomaly, steps });
    }

    pub fn of(&self, anomaly: Anomaly) -> &[Finding] {
        self.0.get(&anomaly).map_or(&[], Vec::as_slice)
    }
}

/// A dependency between two transactions, with the steps that cause it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Link {
    pub kind: Kind,
    pub transactions: [u32; 2],
    pub steps: Option<(u32, u32)>,
}

/// A cycle that exists if some writes have a certain order.
#[derive(Clone, Debug)]
pub(super) struct Case {
    /// The order of these writes.
    pub assumed: Vec<Link>,
    pub links: Vec<Link>,
}

impl Case {
    /// A cycle that assumes nothing.
    pub fn of(cycle: &Cycle) -> Case {
        let pairs = cycle.links.iter().zip(cycle.links.iter().cycle().skip(1));
        let links =
            pairs.map(|(&(from, kind), &(to, _))| Link { kind, transactions: [from, to], steps: None });
        Case { assumed: Vec::new(), links: links.collect() }
    }

    pub fn cycle(&self) -> Cycle {
        Cycle { links: self.links.iter().map(|link| (link.transactions[0], link.kind)).collect() }
    }

    /// The same case in the history of which these transactions are a part.
    pub fn among(mut self, members: &[u32]) -> Case {
        let ends = self.assumed.iter_mut().chain(&mut self.links).flat_map(|link| &mut link.transactions);
        ends.for_each(|end| *end = members[*end as usize]);
        self
    }
}

/// Transactions that have an anomaly in whichever order they wrote.
pub(super) struct Refutation {
    /// The level that they violate.
    pub level: &'static Level,
    pub anomaly: Anomaly,
    /// Those on the cycle of the first case in its order, then the others.
    pub transactions: Vec<u32>,
    /// Cases that cover all orders, the one with the mildest cycle first. Empty if finding them took too long.
    pub cases: Vec<Case>,
}

impl Refutation {
    pub fn new(
        level: &'static Level,
        anomaly: Anomaly,
        mut transactions: Vec<u32>,
        mut cases: Vec<Case>,
    ) -> Refutation {
        cases.order_by_key(|case| std::cmp::Reverse((case.cycle().kind(), case.cycle().order())));
        let cycle = cases.first().map_or(&[][..], |case| &case.links);
        transactions.sort_by_cached_key(|own| {
            cycle.iter().position(|link| link.transactions[0] == *own).unwrap_or(usize::MAX)
        });
        Refutation { level, anomaly, transactions, cases }
    }
}
