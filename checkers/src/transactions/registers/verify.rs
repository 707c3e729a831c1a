//! Checks a schedule against the definition of a level.
//!
//! It works on the recorded steps and shares nothing with the solver, so that a mistake there cannot yield `valid`.

use crate::transactions::cycles::{self, Order};
use crate::transactions::graph::{Edge, Graph, RW, WR, WW};
use crate::transactions::levels::{Excluded, Level};
use crate::transactions::steps::{End, Step, Transaction, Transactions};
use elenchus_core::value::Value;
use rustc_hash::FxHashMap;

/// For each transaction that takes effect, when it starts and when it commits. Without snapshots both are the same.
pub(super) type Schedule = Vec<Option<[u32; 2]>>;

/// Whether a schedule satisfies a level that needs a search. `initial` has the initial value of each key. If
/// values are ambiguous, `sources` has the write that each read is to return.
pub(super) fn accepts(
    all: &Transactions<'_>,
    initial: &[&Value],
    sources: &[u32],
    level: &Level,
    schedule: &Schedule,
) -> bool {
    let is_possible = |(one, times): (&Transaction, &Option<[u32; 2]>)| match times {
        Some([start, commit]) => {
            one.end != End::Aborted
                && (start == commit || (start < commit && level.cycles == Excluded::Nonadjacent))
        }
        None => one.end != End::Committed,
    };
    all.all.iter().zip(schedule).all(is_possible)
        && respects_time(all, level.order, schedule)
        && explains_reads(all, initial, sources, level, schedule)
}

fn respects_time(all: &Transactions<'_>, order: Order, schedule: &Schedule) -> bool {
    let mut events = Vec::new();
    for (one, times) in all.all.iter().zip(schedule).filter(|_| order != Order::None) {
        let scope = (one.object, (order == Order::Process).then_some(one.process));
        events.extend(
            times
                .iter()
                .flat_map(|[start, commit]| [(one.call, scope, Ok(*start)), (one.done, scope, Err(*commit))]),
        );
    }
    events.sort_unstable();
    // The latest commit of the transactions that have returned.
    let mut latest = FxHashMap::default();
    events.into_iter().all(|(_, scope, time)| {
        let latest: &mut Option<u32> = latest.entry(scope).or_default();
        *latest = (*latest).max(time.err());
        time.ok().is_none_or(|start| *latest < Some(start))
    })
}

/// A value of a key, with its writer and the time of the commit.
type Version<'h> = (&'h Value, Option<(u32, u32)>);

fn explains_reads(
    all: &Transactions<'_>,
    initial: &[&Value],
    sources: &[u32],
    level: &Level,
    schedule: &Schedule,
) -> bool {
    let mut order: Vec<(u32, u32, u32)> = (0..)
        .zip(schedule)
        .filter_map(|(own, times)| times.map(|[start, commit]| (commit, start, own)))
        .collect();
    order.sort_unstable();
    let mut versions: Vec<Vec<Version<'_>>> = initial.iter().map(|value| vec![(*value, None)]).collect();
    let (mut edges, mut reads) = (Vec::new(), Vec::new());
    for (commit, start, own) in order {
        let (mut written, mut read) = (FxHashMap::default(), FxHashMap::default());
        let is_visible = |(_, writer): &Version<'_>| writer.is_none_or(|(_, commit)| commit < start);
        for (step, &Step { key, is_write, value }) in all.range(own).zip(all.steps_of(own)) {
            let versions = &versions[key as usize];
            if is_write {
                written.insert(key, value);
            } else if !all.is_committed(own) || written.get(&key) == Some(&value) {
                continue;
            } else {
                let visible = &versions[..versions.partition_point(is_visible)];
                let is_source = |(writer, _): (u32, u32)| {
                    sources.get(step).is_none_or(|source| all.range(writer).contains(&(*source as usize)))
                };
                let seen = visible
                    .iter()
                    .rposition(|(other, writer)| *other == value && writer.is_none_or(is_source));
                let is_allowed =
                    |seen: &usize| level.cycles < Excluded::Nonadjacent || seen + 1 == visible.len();
                let Some(seen) = seen.filter(|seen| is_allowed(seen) && !written.contains_key(&key)) else {
                    return false;
                };
                read.insert(key, seen);
                reads.push((own, key, seen));
                edges.extend(versions[seen].1.map(|(from, _)| Edge { from, to: own, kind: WR }));
            }
        }
        for (key, value) in written {
            let versions = &mut versions[key as usize];
            let last = versions.len() - 1;
            let is_lost = !is_visible(&versions[last]) || read.get(&key).is_some_and(|seen| *seen != last);
            if is_lost && level.keeps_updates {
                return false;
            }
            edges.extend(versions[last].1.map(|(from, _)| Edge { from, to: own, kind: WW }));
            versions.push((value, Some((own, commit))));
        }
    }
    if level.cycles != Excluded::Single {
        return true;
    }
    let missed = reads.into_iter().filter_map(|(from, key, seen)| {
        let (to, _) = versions[key as usize].get(seen + 1)?.1?;
        (from != to).then_some(Edge { from, to, kind: RW })
    });
    let (count, mut left) = (all.all.len() as u32, usize::MAX);
    matches!(cycles::single(&Graph::new(count, count, &edges), missed, WW | WR, &mut left), Ok(None))
}
