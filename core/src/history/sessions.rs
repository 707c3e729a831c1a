//! Builds a history from a format that has sessions but no times.
//!
//! Each transaction becomes an invocation directly followed by its completion. Only the order within each process is
//! meaningful.

use super::column::Column;
use super::packed::{Packed, Packer, ParsedStep, StepFunction, StepValue};
use super::{Draft, History, HistoryBuilder, Malformed, PACKED};
use crate::event::Kind;
use crate::process::Process;
use crate::time::Time;
use crate::value::Value;
use std::ops::Range;

/// Collects the steps of transactions on registers, which may be interleaved.
#[derive(Default)]
pub(crate) struct SessionsBuilder {
    pub packed: Packed,
    packer: Packer,
    /// Each transaction's process, and whether it committed.
    pub transactions: Vec<(Process, bool)>,
    /// Consecutive steps of one transaction.
    runs: Vec<(u32, Range<u32>)>,
    /// Whether some steps belong to no run.
    has_gaps: bool,
}

impl SessionsBuilder {
    /// Adds a step to a transaction of `transactions`.
    #[inline(always)]
    pub fn push(&mut self, transaction: u32, is_write: bool, key: Value, value: Value) {
        let at = self.packed.steps.len() as u32;
        let function = if is_write { StepFunction::Write } else { StepFunction::Read };
        self.packer.push(&mut self.packed, ParsedStep { function, is_keyword: true, key, value });
        match self.runs.last_mut() {
            Some((last, run)) if *last == transaction => run.end += 1,
            _ => self.runs.push((transaction, at..at + 1)),
        }
    }

    /// Removes the transactions with which the first session begins, if they only write the initial value. Returns
    /// whether there were any.
    pub fn remove_setup(&mut self) -> bool {
        let Some(&(first, _)) = self.transactions.first() else { return false };
        let is_setup = |(transaction, run): &&(u32, Range<u32>)| {
            let mut steps = self.packed.steps[run.start as usize..run.end as usize].iter();
            self.transactions[*transaction as usize] == (first, true)
                && steps.all(|step| {
                    step.function == StepFunction::Write && step.value == StepValue::Own(Value::Nil)
                })
        };
        if !self.runs.first().is_some_and(|run| is_setup(&run)) {
            return false;
        }
        let others = self.runs.iter().filter(|run| !is_setup(run));
        let end = others.map(|(transaction, _)| *transaction).min().unwrap_or(u32::MAX);
        self.runs.retain(|(transaction, _)| *transaction >= end);
        self.has_gaps = end > 0;
        self.has_gaps
    }

    /// The history with the transactions in the order of their ranks, and without those that have no steps.
    pub fn seal(mut self, rank: impl Fn(u32) -> u64) -> Result<History, Malformed> {
        let mut packed = self.packed;
        let place = |(transaction, _): &(u32, Range<u32>)| (rank(*transaction), *transaction);
        if self.has_gaps || !self.runs.is_sorted_by_key(place) {
            self.runs.sort_by_key(place);
            let runs = self.runs.iter().map(|(_, run)| &packed.steps[run.start as usize..run.end as usize]);
            packed.steps = runs.flatten().cloned().collect();
        }
        packed.steps.shrink_to_fit();
        let (mut builder, mut end) = (HistoryBuilder::new(), 0);
        for runs in self.runs.chunk_by(|one, other| one.0 == other.0) {
            end += runs.iter().map(|(_, run)| run.end - run.start).sum::<u32>();
            packed.end_transaction(end);
            let (process, is_committed) = self.transactions[runs[0].0 as usize];
            for kind in [Kind::Invoke, if is_committed { Kind::Ok } else { Kind::Fail }] {
                builder.push_draft(Draft {
                    time: Time(builder.len() as u64),
                    process,
                    kind,
                    f: "txn",
                    key: None,
                    value: Value::Nil,
                    steps: &mut [],
                    error: None,
                    extra: Vec::new(),
                })?;
            }
        }
        let mut history = builder.seal();
        history.marks.iter_mut().for_each(|mark| *mark |= PACKED);
        history.values = Column::new(0);
        (0..history.len() as u32).for_each(|event| history.values.push(event / 2));
        Ok(History { packed: Box::new(packed), is_untimed: true, ..history })
    }
}
