//! The operations that a recorder has so far, and why passing them would say too little.

use super::{Log, Recorder, locked, saved};
use crate::evidence::OK_SHARE_MIN;
use crate::exhibits::count;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use std::sync::Arc;
use std::sync::atomic::Ordering;

const PANICKED: &str = "a thread or task panicked while it had a client, so its other operations never ran; see its \
                        message, and unwrap the result of joining it";
const SEQUENTIAL: &str = "no two operations overlapped, so concurrency was not tested; run them with `Rounds`, or on \
                          threads that start at a barrier (`#[tokio::test]` has only one thread). If they are meant \
                          to be sequential, use one client or `Recorder::allow_sequential`";
const WAIT: &str = "wait for all threads and tasks before the check";

pub(super) struct Snapshot<O, R> {
    pub operations: Vec<Operation<O, R>>,
    /// Why a pass would say too little.
    pub gap: Option<String>,
}

impl<O: Clone, R: Clone> Recorder<O, R> {
    /// With `has_owners`, a process owns locks, and so remains the same for all operations of a client.
    pub(super) fn snapshot(&self, has_owners: bool) -> Snapshot<O, R> {
        let is_waiting = |log: &&Log<O, R>| Arc::strong_count(log) > 1 && locked(log).is_empty();
        let waiting = locked(&self.logs).iter().filter(is_waiting).count();
        let mut operations = self.prefix(|log| log.clone());
        saved::close_gaps(&mut operations);
        let gap = self.gap(&operations, waiting);
        if !has_owners {
            self.separate_indeterminate(&mut operations);
        }
        Snapshot { operations, gap }
    }

    fn gap(&self, operations: &[Operation<O, R>], waiting_clients: usize) -> Option<String> {
        let all = operations.len();
        let in_flight = operations.iter().filter(|it| it.ended.is_none()).count();
        let answered = operations.iter().filter(|it| is_answered(it)).count();
        let needs_overlap = !self.allows_sequential && locked(&self.logs).len() > 1;
        Some(if self.counters.has_panicked.load(Ordering::SeqCst) {
            PANICKED.to_owned()
        } else if in_flight > 0 {
            format!("{} still in flight; {WAIT}", count(in_flight, "operation"))
        } else if waiting_clients > 0 {
            format!(
                "{} recorded nothing yet; {WAIT}, and drop unused clients",
                count(waiting_clients, "client")
            )
        } else if !operations.iter().any(|it| it.outcome.is_ok()) {
            "no operation succeeded, so nothing was checked".to_owned()
        } else if (answered as f64) < OK_SHARE_MIN * all as f64 {
            format!("only {answered} of {all} operations were answered, so too little was checked")
        } else if needs_overlap && !has_overlap(operations) {
            SEQUENTIAL.to_owned()
        } else {
            return None;
        })
    }
}

fn is_answered<O, R>(operation: &Operation<O, R>) -> bool {
    matches!(operation.outcome, Outcome::Ok(_) | Outcome::Fail(Failure::Refused(_)))
}

/// Whether two completed operations overlap. An indeterminate one overlaps all later ones only by definition.
pub(super) fn has_overlap<O, R>(operations: &[Operation<O, R>]) -> bool {
    let completed = operations.iter().filter(|it| !it.outcome.is_info());
    completed.clone().zip(completed.skip(1)).any(|(earlier, later)| !earlier.precedes(later))
}
