//! Checks a recorded history key by key, also while it grows.
//!
//! A decoded operation takes several times the memory of its events. So a key is only a list of positions in the log, and
//! its operations exist while it is checked.

use super::judge::{Answer, Finding, Limits, run_jobs};
use super::recorded_keys::{Examined, RecordedKeys};
use super::unexamined::Unexamined;
use super::verdict::{ANOMALIES_MAX, overall_verdict};
use super::{Screened, Subject};
use crate::lint;
use crate::vacuity::Coverage;
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Decided, Incremental, Watch};
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::{History, Malformed};
use elenchus_core::sorting::OrderBy;
use elenchus_core::verdict::{Validity, Verdict};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Mutex;

/// A key with more operations is checked only at the end: it is in use for long, and would be checked again
/// and again.
const AHEAD_MAX: usize = 4_096;
/// A key with at most so many operations is short. That affects only the order of the checks, and their threads.
const SHORT_MAX: usize = 16;
/// A history with fewer events is decoded before any search, so that a malformed one is refused at once.
const DECODED_FIRST_MAX: usize = 1 << 18;

/// The check of one history.
pub(super) struct ByKey<'c> {
    recorded: Box<dyn RecordedKeys + 'c>,
    subject: Subject,
    /// In the order of their first calls.
    keys: Vec<Key>,
    /// The keys that have events which were not checked.
    changed: Vec<usize>,
    /// The first event that no key has yet.
    next: Index,
    has_refuted_key: bool,
}

#[derive(Default)]
struct Key {
    calls: Vec<Index>,
    /// Its latest event that was not checked.
    changed_at: Option<Index>,
    /// The result of its first operations if they are linearizable, and their number.
    valid: Option<(Box<Examined>, usize)>,
    /// Whether these have all ended and their final state is known. Otherwise `valid` ends with the next event.
    has_final_state: bool,
}

impl Key {
    /// The result of all its operations, if it follows from an earlier one.
    fn still_valid(&self, recorded: &dyn RecordedKeys, history: &History) -> Option<Examined> {
        let (valid, count) = self.valid.as_ref()?;
        recorded.extended(history, valid, &self.calls[*count..])
    }
}

/// What the verdict needs of the keys.
#[derive(Default)]
struct Results {
    findings: Vec<Finding<usize>>,
    excerpts: BTreeMap<usize, Vec<Index>>,
    coverage: Coverage,
    unexamined: Unexamined,
}

impl Results {
    fn add(&mut self, examined: Examined) {
        self.unexamined.merge(examined.unexamined);
        self.coverage.merge(&examined.coverage);
        self.excerpts.extend(examined.excerpt.map(|calls| (examined.key, calls)));
        let finding = examined.result.finding(examined.key, Vec::new());
        if finding.searched || finding.answer != Answer::Linearizable {
            self.findings.push(finding);
        }
    }
}

impl<'c> ByKey<'c> {
    pub fn new(recorded: Box<dyn RecordedKeys + 'c>, subject: Subject) -> ByKey<'c> {
        ByKey { recorded, subject, keys: Vec::new(), changed: Vec::new(), next: 0, has_refuted_key: false }
    }

    /// Adds the new events to their keys.
    fn assign(&mut self, history: &History) -> Result<(), Malformed> {
        let first = self.next;
        for index in first..history.len() as Index {
            self.next = index;
            let call = match history.kind(index) {
                Kind::Invoke => (!history.process(index).is_nemesis()).then_some(index),
                // The key of a new invocation has changed anyway.
                _ => history.partner(index).filter(|call| *call < first),
            };
            if let Some(call) = call {
                self.assign_event(history, index, call)?;
            }
        }
        self.next = history.len() as Index;
        Ok(())
    }

    /// Adds the event at `index`, which belongs to the operation invoked at `call`, to its key.
    #[inline]
    fn assign_event(&mut self, history: &History, index: Index, call: Index) -> Result<(), Malformed> {
        let number = self.recorded.number(history, call)?;
        if number == self.keys.len() {
            self.keys.push(Key::default());
        }
        let key = &mut self.keys[number];
        if call == index {
            key.calls.push(call);
        }
        if key.changed_at.replace(index).is_none() {
            key.valid.take_if(|_| !key.has_final_state);
            self.changed.push(number);
        }
        Ok(())
    }

    /// Adds the new events to their keys, except those of the keys that the checker's screen accepts.
    fn screen_and_assign(&mut self, history: &History) -> Result<Screened, Malformed> {
        // A check that has worked ahead has its keys already.
        let screened = if self.next == 0 { self.recorded.screen(history) } else { None };
        let Some(screened) = screened else {
            self.assign(history)?;
            return Ok(Screened::default());
        };
        for call in &screened.left {
            self.assign_event(history, *call, *call)?;
        }
        Ok(screened)
    }

    /// The result of each key. The longest keys are checked first, and short ones in the order of the log, which keeps
    /// their events in the cache. `screened` further keys are known to be valid.
    fn examine_all(
        &self,
        history: &History,
        screened: usize,
        budget: &Budget,
        watch: &dyn Watch,
    ) -> Result<Results, Malformed> {
        let parts = self.keys.len();
        let all_parts = parts + screened;
        // Partial results count only if the check is ended early, which is unlikely if nothing is left to do.
        if parts > 0 {
            for part in parts..all_parts {
                watch.decided(Decided { part, parts: all_parts, validity: Validity::Valid, anomaly: None });
            }
        }
        let mut numbers: Vec<usize> = (0..parts).collect();
        numbers.order_by_key(|number| Reverse(self.keys[*number].calls.len().max(SHORT_MAX)));
        let results = Mutex::new(Results::default());
        let limits = Limits::new(budget, parts);
        // Threads would spend more time on sharing such keys than on checking them.
        let are_tiny = parts > AHEAD_MAX
            && self.keys[numbers[0]].calls.len() <= 4 * SHORT_MAX
            && history.len() < SHORT_MAX * parts;
        let errors = run_jobs(parts, if are_tiny { 1 } else { budget.threads_max }, &|part| {
            let (key, known) = (&self.keys[numbers[part]], watch.begins(part));
            let (examined, anomaly) = match key.still_valid(&*self.recorded, history) {
                Some(valid) => (valid, None),
                None => self
                    .recorded
                    .examine(history, numbers[part], &key.calls, known, &limits)
                    .map_err(Box::new)?,
            };
            watch.decided(Decided { part, parts: all_parts, validity: examined.result.validity(), anomaly });
            results.lock().expect("adding does not panic").add(examined);
            Ok(())
        });
        errors.into_iter().collect::<Result<(), Box<Malformed>>>().map_err(|error| *error)?;
        Ok(results.into_inner().expect("adding does not panic"))
    }

    /// Gives the findings that fail first their operations, as indices into the returned calls.
    fn calls_for_evidence(
        &self,
        findings: &mut [Finding<usize>],
        excerpts: &BTreeMap<usize, Vec<Index>>,
        budget: &Budget,
    ) -> Vec<Index> {
        let mut refuted = Vec::new();
        for Finding { key, operations, answer, .. } in findings {
            if let Answer::Refuted { failed, at } = answer {
                refuted.push((*at, *key, operations, failed));
            }
        }
        refuted.order_by_key(|(at, ..)| *at);
        let mut calls = Vec::new();
        if !budget.needs_every_class() {
            refuted.truncate(ANOMALIES_MAX);
        }
        for (_, key, operations, failed) in refuted {
            let first = calls.len();
            calls.extend_from_slice(excerpts.get(&key).unwrap_or(&self.keys[key].calls));
            *operations = (first..calls.len()).collect();
            *failed += first;
        }
        calls
    }

    fn verdict(
        &mut self,
        history: &History,
        budget: &Budget,
        watch: &dyn Watch,
    ) -> Result<Verdict, Malformed> {
        let prepared = self.recorded.prepare(history)?;
        let screened = self.screen_and_assign(history)?;
        let Results { mut findings, excerpts, mut coverage, mut unexamined } =
            self.examine_all(history, screened.keys, budget, watch)?;
        coverage.merge(&screened.coverage);
        unexamined.merge(prepared);
        findings.sort_unstable_by(|one, other| self.recorded.compare(one.key, other.key));
        let calls = self.calls_for_evidence(&mut findings, &excerpts, budget);
        let operations: usize = self.keys.iter().map(|key| key.calls.len()).sum();
        let counts = (operations + screened.operations, self.keys.len() + screened.keys, coverage);
        let verdict = self.recorded.with_operations(history, &calls, &|judged| {
            overall_verdict(judged, counts, &findings, self.subject, budget)
        })?;
        Ok(unexamined.add_warning(history, lint::with_warning(history, verdict)))
    }
}

impl Incremental for ByKey<'_> {
    /// Checks the keys that had no event since the call before. Only valid results are kept.
    fn advance(&mut self, history: &History, budget: &Budget) {
        let first = self.next;
        if !self.recorded.has_fixed_keys() || self.assign(history).is_err() {
            return;
        }
        let limits = Limits::new(budget, self.keys.len());
        self.changed.retain(|number| {
            let key = &mut self.keys[*number];
            if key.changed_at >= Some(first) || key.calls.len() > AHEAD_MAX || budget.is_over() {
                return true;
            }
            key.changed_at = None;
            if key.still_valid(&*self.recorded, history).is_some() {
                return false;
            }
            let examined = self.recorded.examine(history, *number, &key.calls, None, &limits);
            let examined = examined.ok().map(|(examined, _)| (Box::new(examined), key.calls.len()));
            self.has_refuted_key |=
                examined.iter().any(|(it, _)| matches!(it.result.answer, Answer::Refuted { .. }));
            key.valid = examined.filter(|(examined, _)| examined.result.answer == Answer::Linearizable);
            key.has_final_state = key.valid.is_some()
                && key.calls.iter().all(|call| history.partner(*call).is_some())
                && self.recorded.keep_final_state(history, *number, &key.calls);
            false
        });
    }

    fn suspects_violation(&self) -> bool {
        self.has_refuted_key
    }

    fn finish(
        mut self: Box<Self>,
        history: &History,
        budget: &Budget,
        watch: &dyn Watch,
    ) -> Result<Verdict, Malformed> {
        if history.len() < DECODED_FIRST_MAX {
            self.recorded.validate(history)?;
        }
        // The user is told the first error in the log, whichever key met one first.
        self.verdict(history, budget, watch)
            .map_err(|any| self.recorded.validate(history).err().unwrap_or(any))
    }
}
