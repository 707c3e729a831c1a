//! The crash points that the trials of a campaign have passed, and what was tried at each.

use super::{Ending, Rows};
use crate::check::observers::crash_points::coverage;
use elenchus_core::crash_point::Action;
use std::collections::{BTreeMap, BTreeSet};

/// The most points that a line of the summary names.
const LISTED_MAX: usize = 20;

pub(crate) struct Point<'r> {
    pub name: &'r str,
    /// How many trials have passed it.
    pub trials: usize,
    is_hit: bool,
    /// What faults did there, in trials with a verdict.
    pub actions: BTreeSet<Action>,
}

/// All points, the rarest first.
pub(crate) fn all(rows: &Rows) -> Vec<Point<'_>> {
    let mut points: BTreeMap<&str, Point<'_>> = BTreeMap::new();
    for row in rows.values() {
        for (name, is_hit) in &row.crash_points {
            let point = points.entry(name).or_insert(Point {
                name,
                trials: 0,
                is_hit: false,
                actions: BTreeSet::new(),
            });
            point.trials += 1;
            point.is_hit |= is_hit;
            if matches!(row.end, Ending::Valid | Ending::Invalid) {
                point.actions.extend(row.crash_point_actions.get(name).into_iter().flatten());
            }
        }
    }
    let mut points = Vec::from_iter(points.into_values());
    points.sort_by_key(|point| point.trials);
    points
}

/// Lines that count the covered points, and name the others.
pub(super) fn summary(rows: &Rows) -> Vec<String> {
    let Some(mut covered) = coverage(rows.values().flat_map(|row| &row.crash_points)) else {
        return Vec::new();
    };
    let points = all(rows);
    let count = |action| points.iter().filter(|point| point.actions.contains(&action)).count();
    // The results of earlier releases have no actions.
    if points.iter().any(|point| !point.actions.is_empty()) {
        covered +=
            &format!(" ({} by a kill, {} by a power failure)", count(Action::Kill), count(Action::Power));
    }
    let missed = Vec::from_iter(points.iter().filter(|point| !point.is_hit).map(|point| point.name));
    if missed.is_empty() {
        return vec![covered];
    }
    let mut list = missed[..missed.len().min(LISTED_MAX)].join(", ");
    if missed.len() > LISTED_MAX {
        list += &format!(", and {} more in results.jsonl", missed.len() - LISTED_MAX);
    }
    vec![covered, format!("crash points that no fault reached: {list}")]
}
