//! Checks that the final reads find the same rows by their values as by their keys.
//!
//! Weak isolation levels let a predicate read miss a row, and a group is not read again once it has been replaced. So an
//! index could lose its entries unnoticed.

use super::mix::{all_rows, all_values};
use elenchus_checkers::convergence::CONVERGENCE_TIME_MAX;
use elenchus_checkers::durability::Durability;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::fault_log;
use elenchus_core::history::{History, Malformed};
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::process::NodeId;
use elenchus_core::rows::{Answers, RowVocabulary, Step};
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use std::collections::BTreeMap;

const CLASS: &str = "index-mismatch";

type Read = Operation<Vec<Step>, Answers>;

/// Reads a group by its keys, and then by its values.
pub(super) fn read(group: i64) -> Vec<Step> {
    vec![Step::Select(all_rows(group)), Step::Select(all_values(group))]
}

/// Describes a row that only one half of such a read has found.
pub(super) fn mismatch(answers: &Answers) -> Option<String> {
    let [by_key, by_value] = &answers[..] else { return None };
    let unindexed = by_key.iter().find(|row| !by_value.contains(row)).map(|row| (row, "key", "value"));
    let dangling = by_value.iter().find(|row| !by_key.contains(row)).map(|row| (row, "value", "key"));
    let ((key, value), found, missed) = unindexed.or(dangling)?;
    Some(format!("row {key} = {value} is found by its {found}, but not by its {missed}"))
}

/// The durability of the rows, and of the index on their values.
#[derive(Clone)]
pub(super) struct WithIndex {
    pub rows: Durability,
    /// The node of each slot.
    pub slot_nodes: Vec<NodeId>,
}

impl WithIndex {
    /// The final reads of groups, in the order of their calls.
    fn reads(history: &History) -> Result<Vec<Read>, Malformed> {
        let notes = fault_log::notes(history);
        let Some(phase) = notes.iter().find(|note| note.begins_final_phase()) else {
            return Ok(Vec::new());
        };
        let calls = history.invocations().filter(|call| *call > phase.index);
        let mut reads: Vec<Read> =
            calls.map(|call| history.operation(&RowVocabulary, call)).collect::<Result<_, _>>()?;
        reads.retain(|read| matches!(read.op[..], [Step::Select(_), Step::Select(_)]));
        Ok(reads)
    }

    /// The worst result of any group on any node; `None` if all agree in the end.
    fn judge(&self, reads: &[Read]) -> Option<Verdict> {
        let settled = reads.first()?.called + CONVERGENCE_TIME_MAX;
        let mut answered: BTreeMap<_, Vec<(&Read, Option<String>)>> = BTreeMap::new();
        for read in reads {
            let node = &self.slot_nodes[(read.process.0 as usize).checked_rem(self.slot_nodes.len())?];
            let own = answered.entry((node, read.op[0].predicate()?.keys)).or_default();
            if let Outcome::Ok(answers) = &read.outcome {
                own.push((read, mismatch(answers)));
            }
        }
        let mut doubt = None;
        for ((node, _), own) in answered {
            match &own[..] {
                [.., (_, None)] => {}
                // A late commit may come between the two queries once, and an index may lag for a while.
                [.., (earlier, Some(same)), (last, Some(what))]
                    if same == what && last.ended >= Some(settled) =>
                {
                    return Some(self.violation(node, what, [earlier, last]));
                }
                [.., (_, Some(what))] => {
                    doubt = Some(format!("on {node}, {what}, but the index may only be late"))
                }
                [] => doubt = Some(format!("on {node}, a final read by value never succeeded")),
            }
        }
        doubt.map(|why| Verdict::new(self.name(), Validity::Unknown, why))
    }

    fn violation(&self, node: &NodeId, what: &str, reads: [&Read; 2]) -> Verdict {
        let sentence =
            format!("on {node}, {what}, even {} s after the last write", CONVERGENCE_TIME_MAX.as_secs());
        let exhibit = |read: &Read| Exhibit { guilty: true, ..Exhibit::of(read, format!("read: {what}")) };
        let verdict = Verdict::new(self.name(), Validity::Invalid, &sentence);
        let operations = reads.map(exhibit).into();
        let anomaly = Anomaly { class: CLASS.into(), key: None, sentence, operations, context: Vec::new() };
        Verdict { class: Some(CLASS.into()), anomalies: vec![anomaly], ..verdict }
    }
}

impl Checker for WithIndex {
    fn name(&self) -> &str {
        self.rows.name()
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        let of_rows = self.rows.check(history, budget)?;
        Ok(match self.judge(&WithIndex::reads(history)?) {
            Some(of_index) if of_index.validity > of_rows.validity => {
                Verdict { figures: of_rows.figures, ..of_index }
            }
            _ => of_rows,
        })
    }
}
