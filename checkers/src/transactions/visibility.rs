//! What a transaction must see of others: all or nothing of each, and what happened before it (Liu et al. 2024, AWDIT).
//!
//! A reader that misses a write precedes its writer. If it also follows that writer, both are on a cycle with one
//! overwritten read, so only the transactions of one tangle need to be compared.

use super::cycles::topological_order;
use super::finding::Anomaly;
use super::finding::Finding;
use super::graph::{Edge, PROCESS, WR};
use super::shown::{Shown, UNPLACED};
use super::steps::Transactions;
use super::tangles::Tangle;
use rustc_hash::FxHashMap;

/// How many processes the vector clocks cover in one pass. More processes take more passes, but no more memory.
const BATCH: usize = 32;

/// For each key the transaction's read with the oldest version, of those that have a known version and precede its own
/// writes to the key.
fn oldest_reads(all: &Transactions<'_>, versions: &[u32], own: u32) -> FxHashMap<u32, usize> {
    let mut reads = FxHashMap::default();
    for step in all.range(own).rev() {
        let key = all.steps[step].key;
        if all.steps[step].is_write {
            reads.remove(&key);
        } else if versions[step] != UNPLACED
            && reads.get(&key).is_none_or(|read| versions[step] <= versions[*read])
        {
            reads.insert(key, step);
        }
    }
    reads
}

/// Finds reads that miss a write of a transaction from which the reader read something else.
pub(super) fn fractured(all: &Transactions<'_>, tangle: &Tangle, shown: &mut Shown) {
    let members = tangle.transactions();
    let versions = &shown.versions;
    let pair = |edge: Edge| (members[edge.to as usize], members[edge.from as usize]);
    let mut pairs: Vec<(u32, u32)> = tangle.part.all_edges(WR).map(pair).collect();
    pairs.sort_unstable();
    pairs.dedup();
    for pairs in pairs.chunk_by(|one, other| one.0 == other.0) {
        let reads = oldest_reads(all, versions, pairs[0].0);
        for (_, writer) in pairs {
            let missed = all.range(*writer).filter(|step| all.steps[*step].is_write).find_map(|write| {
                let read = *reads.get(&all.steps[write].key)?;
                (versions[write] >= versions[read]).then(|| vec![read as u32, write as u32])
            });
            if let Some(steps) = missed {
                shown.findings.add(Anomaly::FracturedRead, steps);
                shown.vanished.extend(vanishing(all, shown, pairs[0].0, *writer));
            }
        }
    }
}

/// A read that misses a write, although an earlier statement has read from the same writer.
fn vanishing(all: &Transactions<'_>, shown: &Shown, reader: u32, writer: u32) -> Option<Finding> {
    let versions = &shown.versions;
    let writes = all.range(writer).filter(|step| all.steps[*step].is_write);
    let last_writes: FxHashMap<u32, usize> = writes.map(|step| (all.steps[step].key, step)).collect();
    let statement = |step: usize| all.statements.get(step).map_or(step, |position| *position as usize);
    let mut own_writes: FxHashMap<u32, u32> = FxHashMap::default();
    let mut first_observation = None;
    for step in all.range(reader) {
        let key = all.steps[step].key;
        let Some(&write) = last_writes.get(&key) else { continue };
        let own_writes = own_writes.entry(key).or_default();
        if all.steps[step].is_write {
            *own_writes += 1;
            continue;
        }
        let misses = *own_writes == 0 && versions[step] != UNPLACED && versions[write] >= versions[step];
        if misses && first_observation.is_some_and(|first| first < statement(step)) {
            return Some(Finding { anomaly: Anomaly::FracturedRead, steps: vec![step as u32, write as u32] });
        }
        let observes = match all.statements.is_empty() {
            true => {
                !shown.ambiguous.contains(&(step as u32)) && all.returns(step, *own_writes as usize, write)
            }
            false => shown.causes.binary_search(&(write as u32, step as u32, WR)).is_ok(),
        };
        first_observation = first_observation.or(observes.then(|| statement(step)));
    }
    None
}

/// For each process its writes that happened, in order: the node and the step.
fn writes_by_process(all: &Transactions<'_>, tangle: &Tangle, shown: &Shown) -> Vec<Vec<(u32, usize)>> {
    let mut processes: Vec<Vec<(u32, usize)>> = Vec::new();
    let mut numbers: FxHashMap<u32, usize> = FxHashMap::default();
    for (node, own) in (0..).zip(tangle.transactions()).filter(|(_, own)| shown.has_happened[**own as usize])
    {
        let process = all.all[*own as usize].process;
        for write in all.range(*own).filter(|step| all.steps[*step].is_write) {
            let number = *numbers.entry(process).or_insert_with(|| {
                processes.push(Vec::new());
                processes.len() - 1
            });
            processes[number].push((node, write));
        }
        // What a process does after an indeterminate transaction need not follow it.
        if !all.is_committed(*own) {
            numbers.remove(&process);
        }
    }
    processes
}

/// Finds reads that miss a write that happened before them, in a tangle whose reads and processes form no cycle.
/// `may_continue` is asked between two passes, with the size of one. The result is false if it ended the search.
pub(super) fn uncausal(
    all: &Transactions<'_>,
    tangle: &Tangle,
    shown: &mut Shown,
    mut may_continue: impl FnMut(usize) -> bool,
) -> bool {
    let position = topological_order(&tangle.part, WR | PROCESS);
    let mut edges: Vec<Edge> = tangle.part.all_edges(WR | PROCESS).collect();
    edges.sort_by_key(|edge| position[edge.from as usize]);
    let mut reads: FxHashMap<u32, Vec<(u32, usize)>> = FxHashMap::default();
    for (node, own) in (0..).zip(tangle.transactions()) {
        for (key, read) in oldest_reads(all, &shown.versions, *own) {
            reads.entry(key).or_default().push((node, read));
        }
    }
    let count = tangle.transactions().len();
    // For each node and each process of the batch: its writers below this node happened before.
    let mut clocks = vec![[0u32; BATCH]; count];
    let mut lanes: Vec<Option<usize>> = vec![None; count];
    for (pass, batch) in writes_by_process(all, tangle, shown).chunks(BATCH).enumerate() {
        if pass > 0 && !may_continue(tangle.part.size()) {
            return false;
        }
        clocks.fill([0; BATCH]);
        lanes.fill(None);
        // Each write's key, lane, node and step.
        let mut writes: Vec<(u32, usize, u32, usize)> = Vec::new();
        for (lane, process) in batch.iter().enumerate() {
            for &(node, write) in process {
                lanes[node as usize] = Some(lane);
                writes.push((all.steps[write].key, lane, node, write));
            }
        }
        for &Edge { from, to, .. } in &edges {
            let mut clock = clocks[from as usize];
            lanes[from as usize].into_iter().for_each(|lane| clock[lane] = from + 1);
            clocks[to as usize].iter_mut().zip(clock).for_each(|(own, other)| *own = other.max(*own));
        }
        writes.sort_unstable();
        let mut found = Vec::new();
        for written in writes.chunk_by(|one, other| (one.0, one.1) == (other.0, other.1)) {
            let (key, lane, ..) = written[0];
            for &(reader, read) in reads.get(&key).into_iter().flatten() {
                // A process writes its versions in order, or else there is a cycle of writes.
                let before = written.partition_point(|(_, _, node, _)| *node < clocks[reader as usize][lane]);
                let last = written[..before].last().map(|(.., write)| *write);
                found.extend(
                    last.filter(|write| shown.versions[*write] >= shown.versions[read])
                        .map(|write| (read, write)),
                );
            }
        }
        found.sort_unstable();
        found.dedup_by_key(|(read, _)| *read);
        for (read, write) in &found {
            shown.findings.add(Anomaly::CausalViolation, vec![*read as u32, *write as u32]);
        }
        // More passes would only add evidence.
        if !found.is_empty() {
            break;
        }
    }
    true
}
