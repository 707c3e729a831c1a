//! Counts how often each write has taken effect, over all connections of an application.

use super::calls::Write;
use elenchus_core::command_run::Repetition;
use std::collections::{BTreeMap, HashMap};

/// After so many different writes in one run, only those whose reply was lost are added.
const WRITES_MAX: usize = 200_000;
const REPETITIONS_MAX: usize = 200;

/// What has become of the reply that confirmed a write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Delivery {
    Delivered,
    Lost,
}

#[derive(Default)]
pub(super) struct Ledger(HashMap<u64, Repetition>);

impl Ledger {
    pub fn commit(&mut self, caller: &str, write: &Write, delivery: Delivery) {
        let is_lost = delivery == Delivery::Lost;
        let has_room = self.0.len() < WRITES_MAX || is_lost || self.0.contains_key(&write.digest);
        if write.is_idempotent || !has_room {
            return;
        }
        let entry = self.0.entry(write.digest).or_insert_with(|| Repetition {
            caller: caller.into(),
            call: write.call.clone(),
            ..Repetition::default()
        });
        entry.times += 1;
        entry.has_lost_reply |= is_lost;
    }

    /// The most repeated write of each call, with and without a lost reply. The counts start anew.
    pub fn take_repetitions(&mut self) -> Vec<Repetition> {
        let mut most: BTreeMap<(bool, String), Repetition> = BTreeMap::new();
        for (_, write) in self.0.drain().filter(|(_, write)| write.times > 1) {
            let known = most.entry((!write.has_lost_reply, write.call.clone())).or_default();
            if write.times > known.times {
                *known = write;
            }
        }
        most.into_values().take(REPETITIONS_MAX).collect()
    }
}
