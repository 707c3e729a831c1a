//! Checks that the committed offset does not go back.
//!
//! The last commit wins, so an older offset may return if its commit was still open, or is indeterminate. But a commit
//! takes effect at most once, so each such return needs its own.

use super::{COMMIT_OFFSET, READ_OFFSET};
use crate::recorded::{Findings, Op, json, precedes};
use elenchus_core::event::Index;
use elenchus_core::sorting::OrderBy;
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;

/// The commits of one offset that did not fail.
#[derive(Default)]
struct Commits {
    /// When the first began, and until when any may take effect.
    first: Index,
    last: Index,
    /// The intervals of those that no read has needed yet.
    unused: Vec<(Index, Index)>,
    /// The completion of the last read that needed one.
    used_until: Option<Index>,
}

impl Commits {
    /// Whether one of them can have taken effect between these positions.
    fn explain(&mut self, after: Index, before: Index) -> bool {
        if self.used_until.is_some_and(|until| after < until) {
            return after < self.last;
        }
        let possible =
            self.unused.iter().enumerate().filter(|(_, (began, end))| *began < before && after < *end);
        // The one that ends first is of least use to later reads.
        let Some((at, _)) = possible.min_by_key(|(_, (_, end))| *end) else { return false };
        self.unused.swap_remove(at);
        self.used_until = Some(before);
        true
    }
}

/// The offsets that were shown, each with a position after which it was the committed one. An entry is kept only while
/// no higher offset has a later position.
#[derive(Default)]
struct Sightings<'r, 'h>(BTreeMap<i64, (Index, &'r Op<'h>)>);

impl<'r, 'h> Sightings<'r, 'h> {
    fn add(&mut self, offset: i64, after: Index, op: &'r Op<'h>) {
        if self.0.range(offset..).next().is_some_and(|(_, (later, _))| *later >= after) {
            return;
        }
        while let Some((&lower, _)) = self.0.range(..offset).next_back().filter(|(_, (it, _))| *it <= after) {
            self.0.remove(&lower);
        }
        self.0.insert(offset, (after, op));
    }

    /// The latest one of a higher offset.
    fn above(&self, offset: Option<i64>) -> Option<(i64, Index, &'r Op<'h>)> {
        let lowest = offset.map_or(Some(i64::MIN), |offset| offset.checked_add(1))?;
        self.0.range(lowest..).next().map(|(offset, (after, op))| (*offset, *after, *op))
    }
}

/// Returns how many reads had an earlier offset to be compared with.
pub(super) fn check(findings: &mut Findings<'_, '_>) -> usize {
    let recorded = findings.recorded;
    let mut commits: FxHashMap<i64, Commits> = FxHashMap::default();
    for op in recorded.ops.iter().filter(|op| op.call.f == COMMIT_OFFSET && !op.has_failed()) {
        let Some(offset) = op.call.value.as_int() else { continue };
        let end = op.ok().map_or(Index::MAX, |done| done.index);
        let own = commits.entry(offset).or_insert(Commits { first: op.call.index, ..Commits::default() });
        own.last = own.last.max(end);
        own.unused.push((op.call.index, end));
    }
    let of_offsets = || recorded.ops.iter().filter(|op| [COMMIT_OFFSET, READ_OFFSET].contains(&op.call.f));
    let shown = of_offsets().filter_map(|op| Some((op, op.ok()?.value.as_int()?)));
    let mut shown: Vec<(&Op<'_>, i64)> = shown.filter(|(_, offset)| commits.contains_key(offset)).collect();
    shown.order_by_key(|(op, _)| op.ok().map(|done| done.index));
    let mut shown = shown.into_iter().peekable();
    let mut sightings = Sightings::default();
    let mut compared = 0;
    for (read, done) in
        of_offsets().filter(|op| op.call.f == READ_OFFSET).filter_map(|op| Some((op, op.ok()?)))
    {
        while let Some((earlier, offset)) = shown.next_if(|(earlier, _)| precedes(earlier, read)) {
            sightings.add(offset, earlier.call.index.max(commits[&offset].first), earlier);
        }
        compared += usize::from(!sightings.0.is_empty());
        let offset = done.value.as_int();
        let commit = offset.and_then(|offset| commits.get_mut(&offset)).filter(|own| own.first < done.index);
        let returned =
            || format!("{} returned the committed offset {}", recorded.node(read), json(done.value));
        if offset.is_some() && commit.is_none() {
            findings
                .add("unexpected-value", &[read], || format!("{}, which no client committed", returned()));
            continue;
        }
        let higher = sightings.above(offset);
        let after = higher.map_or(0, |(_, after, _)| after);
        let is_explained = commit.is_some_and(|own| own.explain(after, done.index));
        if let Some((before, _, earlier)) = higher.filter(|_| !is_explained) {
            findings.add("offset-regression", &[earlier, read], || {
                format!("{}, after it had been {before}", returned())
            });
        }
    }
    compared
}
