//! Decides the levels up to causal consistency, without a search (Biswas & Enea 2019; Møldrup & Pavlogiannis 2025).
//!
//! At these levels, what a transaction must see does not depend on the order of the versions. If it must see a writer of
//! a key and read another version, that writer came first. The level holds exactly if these edges form no cycle with the
//! others.

use super::accesses::{Access, Accesses};
use super::work::Work;
use crate::transactions::cycles::{Exhausted, shortest, through, topological_order, transactions_only};
use crate::transactions::graph::{Edge, Graph, Kind, PROCESS, WR, WW};
use crate::transactions::levels::{Excluded, Level};
use crate::transactions::steps::End;
use crate::transactions::time;
use rustc_hash::{FxHashMap, FxHashSet};

/// How many processes the vector clocks cover in one pass. More processes take more passes, but no more memory.
const LANES: usize = 32;

/// A read, and a writer of its key that it must see and did not read from.
#[derive(Clone, Copy)]
struct Visible {
    read: u32,
    writer: u32,
}

/// Transactions that violate the level by themselves, or `None` if it holds.
pub(super) fn violation(
    accesses: &Accesses,
    level: &Level,
    work: &Work,
) -> Result<Option<Vec<u32>>, Exhausted> {
    work.spend(4 * accesses.size())?;
    let (mut edges, kind): (Vec<Edge>, Kind) = match level.cycles {
        Excluded::Writes => (updates(accesses).collect(), WW),
        _ => (accesses.read_from().collect(), WR),
    };
    let nodes = time::connect(&accesses.transactions, level.order, accesses.count(), &mut edges);
    let graph = Graph::new(accesses.count(), nodes, &edges);
    if let Some(cycle) = through(&graph, kind, Kind::MAX) {
        return Ok(Some(ends(&cycle.links).collect()));
    }
    let visible = match level.cycles {
        Excluded::Fractured if level.is_monotonic_view() => observed_earlier(accesses, work)?,
        Excluded::Fractured => observed(accesses, work)?,
        Excluded::Uncausal => happened_before(accesses, &graph, work)?,
        _ => return Ok(None),
    };
    let source = |one: &Visible| accesses.writer(accesses.reads[one.read as usize].seen);
    // The reader, the writer, and the transactions that make the one see the other.
    let support = |one: &Visible| {
        let (reader, mut left) = (accesses.reads[one.read as usize].transaction, usize::MAX);
        let path = shortest(&graph, (one.writer, reader), Kind::MAX, |_, _| true, &mut left);
        let links = transactions_only(&graph, path.expect("the reader sees the writer").1);
        ends(&links).chain([reader, one.writer]).collect::<Vec<u32>>()
    };
    if let Some(stale) = visible.iter().find(|one| source(one).is_none()) {
        return Ok(Some(support(stale)));
    }
    edges
        .extend(visible.iter().filter_map(|one| Some(Edge { from: one.writer, to: source(one)?, kind: WW })));
    let Some(cycle) = through(&Graph::new(accesses.count(), nodes, &edges), WW, Kind::MAX) else {
        return Ok(None);
    };
    let pairs = cycle.links.iter().zip(cycle.links.iter().cycle().skip(1));
    let mut inferred: FxHashSet<(u32, Option<u32>)> =
        pairs.filter(|((_, kind), _)| *kind == WW).map(|((from, _), (to, _))| (*from, Some(*to))).collect();
    let causes = visible.iter().filter(|one| inferred.remove(&(one.writer, source(one))));
    Ok(Some(causes.flat_map(support).chain(ends(&cycle.links)).collect()))
}

/// The transactions of a path or cycle, without those that only continue the order of a process.
fn ends(links: &[(u32, Kind)]) -> impl Iterator<Item = u32> + '_ {
    let is_needed = |at: &usize| *at == 0 || links[*at].1 & links[*at - 1].1 != PROCESS;
    (0..links.len()).filter(is_needed).map(|at| links[at].0)
}

/// An edge to each write from the one that it is based on. Below read committed, an indeterminate transaction may have
/// aborted although it was read.
fn updates(accesses: &Accesses) -> impl Iterator<Item = Edge> + '_ {
    let edge =
        |write: &Access| Some(Edge { from: accesses.writer(write.seen)?, to: write.transaction, kind: WW });
    let is_certain = |edge: &Edge| accesses.transactions[edge.from as usize].end == End::Committed;
    accesses.writes.iter().filter_map(edge).filter(is_certain)
}

/// Read atomic: a transaction sees those that it read from.
fn observed(accesses: &Accesses, work: &Work) -> Result<Vec<Visible>, Exhausted> {
    let (mut visible, mut writers) = (Vec::new(), Vec::new());
    // The position of the latest read of each key.
    let mut latest = vec![u32::MAX; accesses.keys];
    let mut end = 0;
    for reads in accesses.reads.chunk_by(|one, other| one.transaction == other.transaction) {
        let own = end..end + reads.len() as u32;
        end = own.end;
        own.clone().zip(reads).for_each(|(at, read)| latest[read.key as usize] = at);
        writers.clear();
        writers.extend(reads.iter().filter_map(|read| accesses.writer(read.seen)));
        writers.sort_unstable();
        writers.dedup();
        for &writer in &writers {
            let mut compare = |read: u32, version: u32| {
                if own.contains(&read) && accesses.reads[read as usize].seen != version {
                    visible.push(Visible { read, writer });
                }
            };
            // Scanning the shorter list keeps a transaction that writes every key from being scanned for each reader.
            let versions = accesses.versions_of(writer);
            work.spend(versions.len().min(4 * reads.len()))?;
            if versions.len() <= 4 * reads.len() {
                versions.for_each(|version| {
                    compare(latest[accesses.writes[version].key as usize], version as u32)
                });
            } else {
                for (at, read) in own.clone().zip(reads) {
                    accesses.version(writer, read.key).into_iter().for_each(|version| compare(at, version));
                }
            }
        }
    }
    Ok(visible)
}

/// Monotonic atomic view: a read sees those that earlier reads of its transaction read from.
fn observed_earlier(accesses: &Accesses, work: &Work) -> Result<Vec<Visible>, Exhausted> {
    let mut visible = Vec::new();
    let mut writers = Vec::new();
    let mut reader = None;
    for (at, read) in (0..).zip(&accesses.reads) {
        if reader.replace(read.transaction) != Some(read.transaction) {
            writers.clear();
        }
        work.spend(writers.len())?;
        for &writer in &writers {
            if accesses.version(writer, read.key).is_some_and(|version| version != read.seen) {
                visible.push(Visible { read: at, writer });
            }
        }
        writers.extend(accesses.writer(read.seen).filter(|writer| !writers.contains(writer)));
    }
    Ok(visible)
}

/// Causal consistency: a transaction sees those that precede it in `graph`. Of each process only the last such writer
/// counts, and only if it does not precede the writer that was read.
fn happened_before(accesses: &Accesses, graph: &Graph, work: &Work) -> Result<Vec<Visible>, Exhausted> {
    let position = topological_order(graph, Kind::MAX);
    let mut order = vec![0; position.len()];
    (0..).zip(&position).for_each(|(node, at)| order[*at as usize] = node);
    let reads = accesses.by_key(&accesses.reads);
    // For each transaction and each process of the pass: its writers below this number happened before.
    let mut clocks = vec![[0u32; LANES]; order.len()];
    let mut lanes: Vec<Option<u8>> = vec![None; order.len()];
    let mut visible = Vec::new();
    for batch in writers_by_process(accesses).chunks(LANES) {
        work.spend(4 * graph.size())?;
        clocks.fill([0; LANES]);
        lanes.fill(None);
        let mut writes: Vec<(u32, u8, u32)> = Vec::new();
        for (lane, process) in (0..).zip(batch) {
            for &writer in process {
                lanes[writer as usize] = Some(lane);
                writes.extend(accesses.writes_of(writer).iter().map(|write| (write.key, lane, writer)));
            }
        }
        let inclusive = |mut clock: [u32; LANES], node: u32| {
            lanes[node as usize].into_iter().for_each(|lane| clock[usize::from(lane)] = node + 1);
            clock
        };
        let first = batch.iter().map(|process| position[process[0] as usize]).min().unwrap_or(0);
        for &node in &order[first as usize..] {
            let clock = inclusive(clocks[node as usize], node);
            for (to, _) in graph.edges(node, Kind::MAX) {
                clocks[to as usize].iter_mut().zip(&clock).for_each(|(own, other)| *own = *other.max(own));
            }
        }
        writes.sort_unstable();
        for written in writes.chunk_by(|one, other| one.0 == other.0) {
            // The writes of each process, with a position that follows the reads, which are roughly in order.
            let mut processes: Vec<_> =
                written.chunk_by(|one, other| one.1 == other.1).map(|own| (own, 0)).collect();
            for &read in reads.of(written[0].0) {
                work.spend(processes.len())?;
                let Access { transaction, seen, .. } = accesses.reads[read as usize];
                let source = accesses.writer(seen);
                let known = source.map_or([0; LANES], |source| inclusive(clocks[source as usize], source));
                for (own, end) in &mut processes {
                    let lane = usize::from(own[0].1);
                    let bound = clocks[transaction as usize][lane];
                    if bound == known[lane] {
                        continue;
                    }
                    if own.get(*end).is_some_and(|next| next.2 < bound)
                        || (*end > 0 && own[*end - 1].2 >= bound)
                    {
                        *end = own.partition_point(|(.., writer)| *writer < bound);
                    }
                    if let Some(&(.., writer)) = own[..*end].last().filter(|last| last.2 >= known[lane]) {
                        if source.is_none() {
                            return Ok(vec![Visible { read, writer }]);
                        }
                        visible.push(Visible { read, writer });
                    }
                }
            }
        }
    }
    Ok(visible)
}

/// How many passes causal consistency takes.
pub(super) fn passes(accesses: &Accesses) -> usize {
    writers_by_process(accesses).len().div_ceil(LANES)
}

/// For each process its transactions that wrote, in order.
fn writers_by_process(accesses: &Accesses) -> Vec<Vec<u32>> {
    let (mut processes, mut numbers) = (Vec::<Vec<u32>>::new(), FxHashMap::default());
    for (own, one) in
        (0..).zip(&accesses.transactions).filter(|(own, _)| !accesses.writes_of(*own).is_empty())
    {
        let number = *numbers.entry((one.object, one.process)).or_insert(processes.len());
        processes.resize_with(processes.len().max(number + 1), Vec::new);
        processes[number].push(own);
        // What a process does after an indeterminate transaction need not follow it.
        if one.end != End::Committed {
            numbers.remove(&(one.object, one.process));
        }
    }
    processes
}
