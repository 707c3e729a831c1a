//! Lists whose reads are not all prefixes of one sequence of appends that may have committed.
//!
//! Each such list has an anomaly that rules out read committed. The levels below that only exclude dirty
//! writes, so the order of the committed appends is all that is still needed.

use super::finding::Anomaly;
use super::shown::Shown;
use super::steps::{End, Transactions};
use elenchus_core::value::Value;
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;

/// A read, and the step and the transaction that appended each of its elements.
type Read = (u32, Vec<(u32, u32)>);

/// Finds the anomalies of one key, given its steps with their transactions and the append of each element.
pub(super) fn examine(
    all: &Transactions<'_>,
    steps: &[(u32, u32)],
    append_of: impl Fn(&Value) -> Option<(u32, u32)>,
    shown: &mut Shown,
) {
    let end = |transaction: u32| all.all[transaction as usize].end;
    let committed = || steps.iter().filter(|(_, transaction)| all.is_committed(*transaction));
    // Later reads of a list repeat what is wrong with it.
    let mut reported = BTreeSet::new();
    let mut report = |anomaly: Anomaly, steps: &[u32]| {
        if reported.insert(anomaly) {
            shown.findings.add(anomaly, steps.to_vec());
        }
    };
    let mut reads: Vec<Read> = Vec::new();
    let mut last_read_of: FxHashMap<u32, u32> = FxHashMap::default();
    for &(read, _) in committed().filter(|(step, _)| !all.steps[*step as usize].is_write) {
        let (mut appends, mut aborted) = (Vec::new(), None);
        for element in all.list(read) {
            let Some((append, writer)) = append_of(element) else {
                report(Anomaly::GarbageRead, &[read]);
                continue;
            };
            if last_read_of.insert(append, read) == Some(read) {
                report(Anomaly::DuplicateElements, &[read, append]);
            } else if end(writer) == End::Aborted {
                report(Anomaly::AbortedRead, &[read, append]);
                aborted = Some(append);
            } else {
                if let Some(aborted) = aborted.filter(|_| end(writer) == End::Committed) {
                    report(Anomaly::DirtyUpdate, &[append, aborted, read]);
                }
                shown.has_happened[writer as usize] = true;
                appends.push((append, writer));
            }
        }
        reads.push((read, appends));
    }
    if let Err(pair) = longest(&reads) {
        report(Anomaly::IncompatibleOrder, &pair);
    }
    for (_, appends) in &mut reads {
        appends.retain(|(_, writer)| all.is_committed(*writer));
    }
    let key = all.steps[steps[0].0 as usize].key;
    let Ok(order) = longest(&reads) else {
        shown.without_order = Some(key);
        return;
    };
    for (position, (append, _)) in (0..).zip(order) {
        shown.versions[*append as usize] = position;
    }
    // The order must also keep that of each transaction's own appends.
    let appends = committed().filter(|(step, _)| all.steps[*step as usize].is_write);
    if !appends.map(|(step, writer)| (*writer, shown.versions[*step as usize])).is_sorted() {
        shown.without_order = Some(key);
    }
    let is_unread = |step: &u32| all.steps[*step as usize].is_write && !last_read_of.contains_key(step);
    let unread = committed().filter(|(step, _)| is_unread(step)).map(|(_, writer)| *writer);
    shown.order_writers(all, order.iter().map(|(_, writer)| *writer), unread);
}

/// The appends of the longest read, or two reads of which neither is a prefix of the other.
fn longest(reads: &[Read]) -> Result<&[(u32, u32)], [u32; 2]> {
    let mut longest: (u32, &[(u32, u32)]) = (0, &[]);
    for (read, appends) in reads {
        if longest.1.starts_with(appends) {
            continue;
        }
        if !appends.starts_with(longest.1) {
            return Err([*read, longest.0]);
        }
        longest = (*read, appends);
    }
    Ok(longest.1)
}
