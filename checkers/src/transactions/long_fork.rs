//! Long forks: two reads that saw two writes in different orders.
//!
//! Each key is written once, and several keys are read at once. Under snapshot isolation all reads fit one order of the
//! writes, so that of two reads one saw at least what the other did. Parallel snapshot isolation lacks that.

use super::cycles::through;
use super::graph::{Edge, Graph, WR};
use super::steps::{APPEND, End, Key, Transactions, WRITE, key_name};
use crate::models::fit;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::Index;
use elenchus_core::history::{History, Malformed};
use elenchus_core::sorting::OrderBy;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use rustc_hash::{FxHashMap, FxHashSet};

/// The checker of reads that saw writes in different orders.
#[derive(Clone, Copy, Debug)]
pub struct LongFork;

/// The name of the checker.
pub const NAME: &str = "long-fork";
/// How many forks are explained. One is enough for the verdict.
const FORKS_MAX: usize = 8;

/// One read of several keys.
struct Read<'h> {
    done: Index,
    /// Each key, and whether it had a value.
    keys: Vec<(Key<'h>, bool)>,
}

/// The successful reads of several keys.
fn reads<'h>(all: &Transactions<'h>) -> Vec<Read<'h>> {
    let read = |number: u32| {
        // Only a transaction's first step on a key shows its snapshot.
        let mut touched = FxHashSet::default();
        let first = all.steps_of(number).iter().filter(|step| touched.insert(step.key) && !step.is_write);
        let keys: Vec<_> = first.map(|step| (all.keys[step.key as usize], !step.value.is_nil())).collect();
        (keys.len() > 1).then(|| Read { done: all.all[number as usize].done, keys })
    };
    (0..all.all.len() as u32).filter(|number| all.is_committed(*number)).filter_map(read).collect()
}

/// A warning if a read returned a value that nobody wrote. A fork depends only on whether a key has one.
fn unwritten(history: &History, all: &Transactions<'_>) -> Option<String> {
    let possible = (0..all.all.len() as u32).filter(|number| all.all[*number as usize].end != End::Aborted);
    let steps = || possible.clone().flat_map(|number| all.steps_of(number));
    let written: FxHashSet<_> =
        steps().filter(|step| step.is_write).map(|step| (step.key, step.value)).collect();
    let read = steps().find(|step| !step.value.is_nil() && !written.contains(&(step.key, step.value)))?;
    let key = key_name(history, all.keys[read.key as usize]);
    Some(format!("; warning: {} was read from {key} but never written, which rw-register checks", read.value))
}

impl Checker for LongFork {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let has_lists = fit::transactions(history).is_some_and(|found| found.append);
        let all = Transactions::of(history, if has_lists { APPEND } else { WRITE })?;
        let reads = reads(&all);
        // A read follows the write of each key that it saw, and precedes those of its other keys.
        let count = reads.len() as u32;
        let (mut writes, mut edges) = (FxHashMap::default(), Vec::new());
        for (number, read) in (0..).zip(&reads) {
            for (key, is_present) in &read.keys {
                let next = count + writes.len() as u32;
                let write = *writes.entry(key).or_insert(next);
                let (from, to) = if *is_present { (write, number) } else { (number, write) };
                edges.push(Edge { from, to, kind: WR });
            }
        }
        if edges.len() == writes.len() {
            let why = "no two successful multi-key reads share a key, so nothing was checked";
            return Ok(Verdict::new(NAME, Validity::Unknown, why));
        }
        let graph = Graph::new(count, count + writes.len() as u32, &edges);
        let mut components = graph.components(WR);
        components.iter_mut().for_each(|members| members.sort_unstable());
        components.sort_unstable();
        let fork = |members: &Vec<u32>| {
            let cycle = through(&graph.part(members), WR, WR)?.among(members);
            Some(anomaly(history, cycle.links.iter().map(|(read, _)| &reads[*read as usize]).collect()))
        };
        let forks: Vec<Anomaly> = components.iter().take(FORKS_MAX).filter_map(fork).collect();
        let Some(first) = forks.first() else {
            let warning = unwritten(history, &all).filter(|_| !has_lists).unwrap_or_default();
            let why = format!("{count} reads agree on one write order{warning}");
            return Ok(Verdict::new(NAME, Validity::Valid, why));
        };
        let mut verdict = Verdict::new(NAME, Validity::Invalid, first.sentence.clone());
        verdict.class = Some(NAME.into());
        verdict.anomalies = forks;
        Ok(verdict)
    }
}

/// The anomaly of reads of which each lacks a key that the next one has. The one that ended last is blamed.
fn anomaly(history: &History, mut reads: Vec<&Read<'_>>) -> Anomaly {
    let count = reads.len();
    let last = (0..count).max_by_key(|at| reads[*at].done).unwrap_or(0);
    reads.rotate_left(last);
    let missed = |at: usize| {
        let is_seen_next = |(key, is_present): &&(Key<'_>, bool)| {
            !is_present && reads[(at + 1) % count].keys.contains(&(*key, true))
        };
        let (key, _) = reads[at % count].keys.iter().find(is_seen_next).expect("the two are linked by a key");
        key_name(history, *key)
    };
    let process = |read: &Read<'_>| history.process(read.done).0;
    let clause = |at: usize| {
        format!(
            "process {} found a value in {} but none in {}",
            process(reads[at]),
            missed(at + count - 1),
            missed(at)
        )
    };
    let clauses: Vec<String> = (0..count).map(clause).collect();
    let sentence = format!("{}: no order of the writes explains this", clauses.join(", and "));
    let exhibit = |(at, read): (usize, &&Read<'_>)| {
        let call = history.partner(read.done).expect("it is a completion");
        let (called, ended) = (history.time(call), Some(history.time(read.done)));
        let text = format!("read {}", history.value(read.done));
        Exhibit { call, done: Some(read.done), process: process(read), text, called, ended, guilty: at == 0 }
    };
    let mut operations: Vec<Exhibit> = reads.iter().enumerate().map(exhibit).collect();
    operations.order_by_key(|exhibit| exhibit.call);
    let ((object, _), _) = reads[0].keys[0];
    let key = object.map(|object| history.keys()[object as usize].to_string());
    Anomaly { class: NAME.into(), key, sentence, operations, context: vec![] }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::format;

    fn judged(reads: &[[&str; 2]]) -> Validity {
        let event = |kind: &str, values: &[&str; 2]| {
            format!(
                "{{:type :{kind}, :f :txn, :process 0, :value [[:r 1 {}] [:r 2 {}]]}}\n",
                values[0], values[1]
            )
        };
        let text: String =
            reads.iter().map(|read| event("invoke", &["nil", "nil"]) + &event("ok", read)).collect();
        let history = format::read(text.as_bytes(), None).expect("a history").history;
        LongFork.check(&history, &Budget::unlimited()).expect("a verdict").validity
    }

    #[test]
    fn two_reads_that_each_lack_a_write_of_the_other_are_a_fork() {
        assert_eq!(judged(&[["1", "nil"], ["nil", "1"]]), Validity::Invalid);
        assert_eq!(judged(&[["1", "1"], ["nil", "nil"], ["1", "nil"], ["1", "nil"]]), Validity::Valid);
        assert_eq!(judged(&[["1", "nil"]]), Validity::Unknown);
    }
}
