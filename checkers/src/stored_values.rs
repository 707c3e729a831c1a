//! Reports torn and foreign values in a trial with `value-size`.
//!
//! The history has only the number in each large value. The client verifies the rest when it reads
//! the value, and ends the operation with an error that [`Damage::error`] words.

use crate::exhibits::count;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::history::{History, Malformed};
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use std::collections::BTreeSet;

const NAME: &str = "stored-values";
/// The number of values that are described; the figure counts all.
const ANOMALIES_MAX: usize = 8;

/// What is wrong with a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// No client wrote these bytes.
    Torn,
    /// It is intact, but was written to another key.
    Foreign,
}

impl Damage {
    fn class(self) -> &'static str {
        match self {
            Damage::Torn => "torn-value",
            Damage::Foreign => "foreign-value",
        }
    }

    /// The error of an operation that found such a value.
    pub fn error(self, details: &str) -> String {
        format!("[{}] {details}", self.class())
    }

    /// The damage in an error, which a workload may have prefixed, and its details.
    fn in_error(error: &str) -> Option<(Damage, &str)> {
        let details = |damage: Damage| Some((damage, error.split_once(&damage.error(""))?.1));
        [Damage::Torn, Damage::Foreign].into_iter().find_map(details)
    }
}

/// Gives `invalid` if any operation found a damaged value.
#[derive(Clone, Copy, Debug)]
pub struct StoredValues;

impl StoredValues {
    /// Whether an operation of this history found a damaged value.
    pub fn finds_any(history: &History) -> bool {
        history.errors().any(|(_, error)| error.as_text().and_then(Damage::in_error).is_some())
    }
}

impl Checker for StoredValues {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let damaged = history.errors().filter_map(|(done, error)| {
            Some((history.partner(done)?, done, Damage::in_error(error.as_text()?)?))
        });
        let damaged: Vec<_> = damaged.collect();
        // A campaign may accept the class of the first ones.
        let mut classes = BTreeSet::new();
        let shown = damaged.iter().enumerate().filter(|(position, (.., (damage, _)))| {
            classes.insert(damage.class()) || *position < ANOMALIES_MAX
        });
        let anomalies = shown.map(|(_, &(call, done, (damage, details)))| {
            let (event, class) = (history.event(call), damage.class());
            let (process, what) = (event.process.0, class.replace('-', " "));
            let exhibit = Exhibit {
                call,
                done: Some(done),
                process,
                text: format!("{} found a {what}", event.f),
                called: event.time,
                ended: Some(history.time(done)),
                guilty: true,
            };
            Anomaly {
                class: class.into(),
                key: event.key.map(ToString::to_string),
                sentence: format!("process {process} read {details}"),
                operations: vec![exhibit],
                context: Vec::new(),
            }
        });
        let anomalies: Vec<Anomaly> = anomalies.collect();
        let verdict = match anomalies.first() {
            None => Verdict::new(NAME, Validity::Valid, "no operation found a torn or foreign value"),
            Some(first) => {
                let all = count(damaged.len(), "operation");
                let why = format!("{}; {all} found damaged values", first.sentence);
                Verdict { class: Some(first.class.clone()), ..Verdict::new(NAME, Validity::Invalid, why) }
            }
        };
        Ok(Verdict { anomalies, ..verdict }.with_figure("operations_damaged", damaged.len()))
    }
}
