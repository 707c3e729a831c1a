//! Long forks: two reads that saw two writes in different orders.
//!
//! Each key is written once, and several keys are read at once. Under snapshot isolation all reads fit one order of the
//! writes, so that of two reads one saw at least what the other did. Parallel snapshot isolation lacks that.

use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::{History, Malformed};
use elenchus_core::small::OrderByKey;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use std::collections::BTreeMap;

/// The checker of reads that saw writes in different orders.
#[derive(Clone, Copy, Debug)]
pub struct LongFork;

const NAME: &str = "long-fork";

/// One read of several keys.
struct Read<'h> {
    done: Index,
    /// The keys that had a value, in their order.
    present: Vec<&'h Value>,
}

impl Checker for LongFork {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        // Reads of the same keys can be compared.
        let mut groups: BTreeMap<Vec<&Value>, Vec<Read<'_>>> = BTreeMap::new();
        for done in history.invocations().filter_map(|call| history.partner(call)) {
            if history.kind(done) != Kind::Ok {
                continue;
            }
            let (mut keys, mut present) = (Vec::new(), Vec::new());
            for step in history.value(done).as_items().unwrap_or_default() {
                match step.as_items() {
                    Some([f, key, value]) if matches!(f.as_text(), Some("r" | "read")) => {
                        keys.push(key);
                        present.extend((!value.is_nil()).then_some(key));
                    }
                    Some([_, _, _]) => {}
                    _ => {
                        let what =
                            format!("expected the steps of a transaction, found {}", history.value(done));
                        return Err(Malformed { index: done, what });
                    }
                }
            }
            keys.sort();
            present.sort();
            if keys.len() > 1 {
                groups.entry(keys).or_default().push(Read { done, present });
            }
        }
        let count: usize = groups.values().map(Vec::len).sum();
        if count < 2 {
            return Ok(Verdict::new(NAME, Validity::Unknown, "no two reads of several keys succeeded"));
        }
        let mut forks = Vec::new();
        for reads in groups.values_mut() {
            // If each read has all that the one before has, they fit one order.
            reads.order_by_key(|read| (read.present.len(), read.done));
            let has_all =
                |pair: &&[Read<'_>]| pair[0].present.iter().all(|key| pair[1].present.contains(key));
            forks.extend(
                reads.windows(2).find(|pair| !has_all(pair)).map(|pair| anomaly(history, &pair[0], &pair[1])),
            );
        }
        let Some(first) = forks.first() else {
            let why = format!("{count} reads fit one order of the writes");
            return Ok(Verdict::new(NAME, Validity::Valid, why));
        };
        let mut verdict = Verdict::new(NAME, Validity::Invalid, first.sentence.clone());
        verdict.class = Some(NAME.into());
        verdict.anomalies = forks;
        Ok(verdict)
    }
}

fn anomaly(history: &History, one: &Read<'_>, other: &Read<'_>) -> Anomaly {
    let only = |a: &Read<'_>, b: &Read<'_>| {
        let key = a.present.iter().find(|key| !b.present.contains(key));
        key.map(ToString::to_string).unwrap_or_default()
    };
    let process = |read: &Read<'_>| history.process(read.done).0;
    let exhibit = |read: &Read<'_>, guilty: bool| {
        let call = history.partner(read.done).expect("it is a completion");
        let (called, ended) = (history.time(call), Some(history.time(read.done)));
        let text = format!("read {}", history.value(read.done));
        Exhibit { call, done: Some(read.done), process: process(read), text, called, ended, guilty }
    };
    let sentence = format!(
        "process {} saw the write of key {} and not that of key {}, and process {} the other way round",
        process(one),
        only(one, other),
        only(other, one),
        process(other)
    );
    let mut operations = vec![exhibit(one, false), exhibit(other, true)];
    operations.order_by_key(|exhibit| exhibit.call);
    Anomaly { class: NAME.into(), key: None, sentence, operations, context: vec![] }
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
