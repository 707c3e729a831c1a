//! For every recorded history that is not linearizable, the witness refutes and is minimal. Skipped if the
//! recorded histories are not available.

use super::evidence::release_all_but;
use crate::linearizability::judge::decide;
use crate::linearizability::search::Strategy;
use crate::linearizability::search_result::{SearchResult, SearchStats};
use crate::linearizability::usage::BudgetUsage;
use crate::linearizability::{Answer, Insight, Shortcut, Task, evidence, judge};
use crate::models::kv::{Kv, KvVocabulary};
use crate::models::register::{NilReads, Register, RegisterVocabulary, failed_cas_is_refused};
use crate::sample::size;
use elenchus_core::budget::Budget;
use elenchus_core::format;
use elenchus_core::operation::Operation;
use elenchus_core::value::Value;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

/// Far more than is needed, so that a loaded machine does not fail the test.
fn budget() -> Budget {
    Budget::new(Duration::from_secs(600), 1 << 30).with_evidence(Duration::from_secs(600))
}

/// Whether these operations of one key are linearizable, by search and by the model's shortcut if it decides.
/// The search then gets little time, and if that runs out, the shortcut alone decides.
#[track_caller]
fn decide_both_ways<M: Insight>(
    name: &str,
    model: &M,
    key: &M::Key,
    operations: &[Operation<M::Op, M::Ret>],
) -> bool {
    let tasks: Vec<_> = Task::all(operations).collect();
    let shortcut = model.shortcut(&tasks).map(|shortcut| shortcut == Shortcut::Linearizable);
    let budget = if shortcut.is_some() { Budget::new(Duration::from_secs(2), 1 << 28) } else { budget() };
    let memory = AtomicUsize::new(0);
    let usage = &mut BudgetUsage::new(&budget, &memory);
    let found = match decide(model, key, tasks, Strategy::Sequential, usage, &mut SearchStats::default()) {
        SearchResult::Linearizable => true,
        SearchResult::Refuted(_) => false,
        SearchResult::Unknown(spent, _) => {
            println!("{name}: the search ended: {}", spent.why());
            return shortcut.expect("the shortcut knows where the search does not");
        }
    };
    assert!(
        shortcut.is_none_or(|shortcut| shortcut == found),
        "{name}: the shortcut and the search disagree"
    );
    found
}

/// Checks the witness of every refuted key; returns the size of each witness.
fn check<M: Insight>(name: &str, model: &M, operations: &[Operation<M::Op, M::Ret>]) -> Vec<usize> {
    let mut sizes = Vec::new();
    for finding in judge(model, operations, &budget()) {
        let Answer::Refuted { failed, .. } = finding.answer else { continue };
        let found = evidence(model, operations, &finding.operations, failed, &budget());
        let own: Vec<_> = finding.operations.iter().map(|i| operations[*i].clone()).collect();
        let place = |i: &usize| finding.operations.partition_point(|other| other < i);
        let witness: Vec<usize> = found.witness.iter().map(place).collect();
        assert!(found.minimal && found.witness.contains(&found.guilty), "{name}: {found:?}");
        assert!(
            !decide_both_ways(name, model, &finding.key, &release_all_but(&own, &witness)),
            "{name}: no witness"
        );
        for member in &witness {
            let less: Vec<usize> = witness.iter().copied().filter(|other| other != member).collect();
            assert!(
                decide_both_ways(name, model, &finding.key, &release_all_but(&own, &less)),
                "{name}: not minimal"
            );
        }
        sizes.push(witness.len());
    }
    assert!(!sizes.is_empty(), "{name} is not refuted");
    sizes
}

#[test]
fn the_witness_of_every_recorded_history_refutes_and_is_minimal() {
    let Some(folder) = crate::needs::recorded_histories() else { return };
    let manifest = std::fs::read_to_string(folder.join("manifest.tsv")).expect("the manifest is text");
    let mut sizes = Vec::new();
    let invalid = manifest.lines().filter(|line| line.ends_with("\tinvalid"));
    for line in invalid.step_by(size(12, 1)) {
        let columns: Vec<&str> = line.split('\t').collect();
        let (name, format, model) = (columns[0], columns[1], columns[2]);
        let bytes = std::fs::read(folder.join(name)).expect("the manifest names files that exist");
        let history = format::read(&bytes, None).expect("a recorded history is readable").history;
        let registers = || history.operations(&RegisterVocabulary).expect("it is a register's");
        sizes.extend(match (model, format) {
            ("cas-register", "jepsen-log") => {
                let mut operations = registers();
                operations.iter_mut().for_each(failed_cas_is_refused);
                check(name, &Register::default(), &operations)
            }
            ("cas-register", _) => {
                let model = Register { initial: Value::Int(0), nil_reads: NilReads::SawNothing };
                check(name, &model, &registers())
            }
            ("kv", _) => {
                let model = Kv { initial: Value::str(""), ..Kv::default() };
                check(name, &model, &history.operations(&KvVocabulary).expect("it is a store's"))
            }
            _ => panic!("{name}: unknown model {model}"),
        });
    }
    sizes.sort_unstable();
    println!("{} witnesses of {sizes:?} operations", sizes.len());
    assert!(sizes.len() >= size(4, 48));
}
