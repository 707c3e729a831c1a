//! Chooses the anomalies that a verdict shows, each under one name.
//!
//! The same transactions often match several definitions: a lost update is also a G-single cycle, and so is a fractured
//! read. The most specific name that needs the fewest assumptions about time is shown. The verdict does not depend on
//! this choice, as long as one anomaly is left.

use super::cycles::{CycleKind, Order, Proof};
use super::examined::{self, Examined};
use super::finding::{Anomaly, Finding, Refutation};
use super::levels::Level;
use super::simplest::complexity;
use super::steps::Transactions;
use elenchus_core::sorting::OrderBy;
use std::collections::BTreeSet;

/// How many anomalies are shown.
const ANOMALIES_MAX: usize = 8;
/// How many of them may have the same name.
const SAME_NAME_MAX: usize = 4;

/// What proves an anomaly.
pub(super) enum Evidence<'e> {
    Steps(&'e Finding),
    Cycle(Anomaly, &'e Proof),
    Cases(&'e Refutation),
}

impl Evidence<'_> {
    fn anomaly(&self) -> Anomaly {
        match self {
            Evidence::Steps(finding) => finding.anomaly,
            Evidence::Cycle(anomaly, _) => *anomaly,
            Evidence::Cases(refutation) => refutation.anomaly,
        }
    }

    /// Its transactions, in ascending order.
    pub fn transactions(&self, all: &Transactions<'_>) -> Vec<u32> {
        match self {
            Evidence::Steps(finding) => finding.transactions(all),
            Evidence::Cycle(_, proof) => proof.cycle.transactions(),
            Evidence::Cases(refutation) => {
                BTreeSet::from_iter(refutation.transactions.clone()).into_iter().collect()
            }
        }
    }
}

fn is_subset(part: &[u32], whole: &[u32]) -> bool {
    part.iter().all(|transaction| whole.binary_search(transaction).is_ok())
}

/// The simplest few of these findings, the simplest first.
fn simplest<'e>(all: &Transactions<'_>, found: &'e [Finding]) -> impl Iterator<Item = &'e Finding> + use<'e> {
    let mut ranked: Vec<_> =
        found.iter().map(|one| complexity(all, &one.transactions(all))).zip(0..).collect();
    if ranked.len() > SAME_NAME_MAX {
        ranked.select_nth_unstable(SAME_NAME_MAX);
        ranked.truncate(SAME_NAME_MAX);
    }
    ranked.sort_unstable();
    ranked.into_iter().map(|(_, at): (_, usize)| &found[at])
}

/// The anomalies that these levels exclude: the simplest of each name first, the worst before the others.
pub(super) fn select<'e>(
    all: &Transactions<'_>,
    examined: &'e Examined,
    levels: &[&Level],
) -> Vec<Evidence<'e>> {
    // A refutation stays on record even if a dirty read of a repeated value excuses it.
    if levels.is_empty() {
        return Vec::new();
    }
    let is_excluded = |anomaly: Anomaly| levels.iter().any(|level| level.excludes(anomaly));
    let cycles = examined.cycles.iter().filter(|(anomaly, _)| is_excluded(*anomaly));
    let mut candidates: Vec<Evidence<'_>> =
        cycles.map(|(anomaly, proof)| Evidence::Cycle(examined::name(*anomaly, proof), proof)).collect();
    let has_single =
        candidates.iter().any(|cycle| matches!(cycle.anomaly(), Anomaly::Cycle(CycleKind::Single, _)));
    let findings = &examined.shown.findings;
    if is_excluded(Anomaly::LostUpdate) {
        // Also lost updates that are not shown must not appear under another name.
        candidates.retain(|cycle| {
            let transactions = cycle.transactions(all);
            let is_part = |lost: &Finding| is_subset(&lost.transactions(all), &transactions);
            cycle.anomaly() < Anomaly::Cycle(CycleKind::Single, Order::None)
                || !findings.of(Anomaly::LostUpdate).iter().any(is_part)
        });
    }
    for (anomaly, found) in &findings.0 {
        let is_case_of_single = matches!(anomaly, Anomaly::FracturedRead | Anomaly::CausalViolation);
        if is_excluded(*anomaly) && !(has_single && is_case_of_single) {
            candidates.extend(simplest(all, found).map(Evidence::Steps));
        }
    }
    if levels.iter().any(|level| level.is_monotonic_view()) {
        candidates.extend(simplest(all, &examined.shown.vanished).map(Evidence::Steps));
    }
    candidates.extend(examined.refutations.iter().map(Evidence::Cases));
    candidates.order_by_key(|evidence| match evidence.anomaly() {
        anomaly @ Anomaly::Cycle(_, order) => (order, anomaly),
        Anomaly::CausalViolation => (Order::Process, Anomaly::CausalViolation),
        anomaly => (Order::None, anomaly),
    });
    let mut shown: Vec<(Anomaly, Vec<u32>)> = Vec::new();
    candidates.retain(|evidence| {
        let (anomaly, own) = (evidence.anomaly(), evidence.transactions(all));
        let is_same = |(name, other): &(Anomaly, Vec<u32>)| {
            *other == own || (*name != anomaly && (is_subset(other, &own) || is_subset(&own, other)))
        };
        let is_new = !shown.iter().any(is_same);
        shown.extend(is_new.then_some((anomaly, own)));
        is_new
    });
    candidates.order_by_key(Evidence::anomaly);
    let mut names = BTreeSet::new();
    let (first, more): (Vec<_>, Vec<_>) = candidates.into_iter().partition(|one| names.insert(one.anomaly()));
    first.into_iter().chain(more).take(ANOMALIES_MAX).collect()
}
