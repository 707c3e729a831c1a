//! What each node and each watch reported for the revisions around a violation. The report draws it.

use super::log::Log;
use super::watches::Watch;
use super::{Violation, words};
use elenchus_core::coordination::{Key, Revision};
use elenchus_core::verdict::Verdict;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The figure that has a chart for each anomaly.
pub(super) const FIGURE: &str = "charts";
/// The revisions on each side of the violation.
const REACH: usize = 3;
const NODES_MAX: usize = 7;
const WATCHES_MAX: usize = 2;
/// The classes in which a node has the wrong write at a revision.
const DISPUTES: [&str; 3] = ["rejected-write-applied", "revision-conflict", "unwritten-value"];

/// The data from which the report draws a violation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Chart {
    /// The columns.
    pub revisions: Vec<Revision>,
    /// A node or a watch, and the lines of each of its cells.
    pub rows: Vec<(String, Vec<Vec<String>>)>,
    /// The row and the revision of the violation.
    pub marked: (String, Revision),
    /// The nodes that reported the disputed write at that revision, and those that reported another one.
    #[serde(default)]
    pub sides: [Vec<String>; 2],
}

impl Chart {
    /// The chart of one anomaly of a verdict, if it has one.
    pub fn of(verdict: &Verdict, anomaly: usize) -> Option<Chart> {
        Chart::deserialize(verdict.figures.get(FIGURE)?.get(anomaly)?).ok()
    }

    pub(super) fn new(log: &Log<'_>, watches: &[Watch<'_>], violation: &Violation<'_>) -> Chart {
        let (middle, guilty) = (violation.revision, log.checker.who(violation.guilty));
        // The log ends at a violation of its own, and has only one side of it.
        let claims = || {
            log.answers.iter().flat_map(|&answer| {
                let written = answer.writes.iter().filter_map(|write| Some((answer.applied_at()?, *write)));
                let seen = answer.changes().map(|change| (change.revision, (change.key, change.value)));
                written.chain(seen).map(move |(revision, write)| (answer, revision, write))
            })
        };
        let mut all = BTreeSet::from([middle]);
        all.extend(claims().map(|(_, revision, _)| revision));
        let first = all.range(..middle).rev().take(REACH).min().unwrap_or(&middle);
        let revisions = Vec::from_iter(all.range(first..).take(2 * REACH + 1).copied());
        let mut nodes = BTreeMap::from([(guilty.clone(), BTreeSet::new())]);
        for (answer, revision, write) in claims().filter(|(_, revision, _)| revisions.contains(revision)) {
            let who = log.checker.who(answer);
            if nodes.len() < NODES_MAX || nodes.contains_key(&who) {
                nodes.entry(who).or_default().insert((revision, write));
            }
        }
        let mut chart =
            Chart { revisions, rows: Vec::new(), marked: (guilty, middle), sides: Default::default() };
        for (node, writes) in nodes {
            chart.add_row(node, &mut writes.into_iter());
        }
        if DISPUTES.contains(&violation.class) {
            chart.sides = chart.sides();
        }
        let name =
            |watch: &Watch<'_>| format!("watch on {} from {}", log.checker.who(watch.open), watch.start);
        let own = violation.watch.map(|at| &watches[at]).inspect(|own| chart.marked.0 = name(own));
        let others = watches.iter().filter(|watch| (watch.start..=watch.delivered).contains(&middle));
        let mut names = BTreeSet::new();
        for watch in own.into_iter().chain(others).filter(|watch| names.insert(name(watch))).take(WATCHES_MAX)
        {
            chart.add_row(name(watch), &mut watch.events().map(|(_, it)| (it.revision, (it.key, it.value))));
        }
        chart
    }

    /// A range may show only a part of a transaction, so nodes agree if they have one value in common.
    fn sides(&self) -> [Vec<String>; 2] {
        let (guilty, revision) = &self.marked;
        let column = self.revisions.partition_point(|other| other < revision);
        let claims = || self.rows.iter().map(|(node, cells)| (node, &cells[column]));
        let value = |write: &String| write.rsplit('=').next().map(str::to_owned);
        let disputed = Vec::from_iter(
            claims().filter(|(node, _)| *node == guilty).flat_map(|(_, writes)| writes).map(value),
        );
        let mut sides: [Vec<String>; 2] = Default::default();
        for (node, writes) in claims().filter(|(_, writes)| !writes.is_empty()) {
            let differs = writes.iter().all(|write| !disputed.contains(&value(write)));
            sides[usize::from(differs)].push(node.clone());
        }
        sides
    }

    /// What to add to the sentence of the violation, if the nodes disagree.
    pub(super) fn divergence(&self) -> Option<String> {
        let [one, other] = self.sides.each_ref().map(|nodes| nodes.join(", "));
        let revision = self.marked.1;
        (!one.is_empty() && !other.is_empty()).then(|| {
            format!("; the replicas have diverged: revision {revision} on {one} differs from that on {other}")
        })
    }

    fn add_row(&mut self, name: String, writes: &mut dyn Iterator<Item = (Revision, (Key, Option<i64>))>) {
        let mut cells = vec![Vec::new(); self.revisions.len()];
        for (revision, write) in writes {
            if let Ok(column) = self.revisions.binary_search(&revision) {
                cells[column].push(words::write(&write));
            }
        }
        cells.iter_mut().for_each(|cell| cell.sort());
        self.rows.push((name, cells));
    }
}
