//! The figures of a verdict that later stages decide by.
//!
//! A [`Verdict`] has them as JSON, by name. So a checker and its readers share one constant, which has the
//! figure's name and type, and no reader depends on the wording of a sentence.

use crate::verdict::Validity;
use crate::verdict::Verdict;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::marker::PhantomData;

/// A figure whose value is a `T`.
pub struct Figure<T>(&'static str, PhantomData<T>);

impl<T: DeserializeOwned> Figure<T> {
    pub const fn new(name: &'static str) -> Figure<T> {
        Figure(name, PhantomData)
    }

    pub const fn name(&self) -> &'static str {
        self.0
    }

    /// Its value in this verdict.
    pub fn of(&self, verdict: &Verdict) -> Option<T> {
        T::deserialize(verdict.figures.get(self.0)?).ok()
    }
}

impl Verdict {
    /// The same verdict with this figure.
    #[must_use]
    pub fn with<T: Serialize>(self, figure: Figure<T>, value: T) -> Verdict {
        self.with_figure(figure.0, json!(value))
    }

    /// Why it is no clean pass, although it does not fail its trial.
    pub fn caveat(&self) -> Option<Caveat> {
        let has_items =
            |name| self.figures.get(name).and_then(Value::as_array).is_some_and(|it| !it.is_empty());
        if self.validity != Validity::Valid {
            None
        } else if has_items(ACCEPTED.0) {
            Some(Caveat::Accepted)
        } else if has_items(CRASHES.0) || has_items(TRACES.0) {
            Some(Caveat::Warning)
        } else {
            (UNCHECKED.of(self) == Some(true)).then_some(Caveat::Skipped)
        }
    }
}

/// What people are shown instead of `valid`. Stored verdicts and exit codes have only three results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Caveat {
    /// Nothing was checked, and the campaign did not require it.
    Skipped,
    /// A crash or a failed assertion that does not count as a violation.
    Warning,
    /// A violation whose signature the campaign accepts.
    Accepted,
}

impl Caveat {
    pub fn word(self) -> &'static str {
        match self {
            Caveat::Skipped => "skipped",
            Caveat::Warning => "warning",
            Caveat::Accepted => "accepted",
        }
    }
}

/// What a program printed about one failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trace {
    pub signature: String,
    /// Where it is from, such as `logs/n1/output.log:17`.
    pub source: String,
    pub lines: Vec<String>,
}

/// A state of a model program on the way to a violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModelState {
    /// How many updates have led to it.
    pub updates: usize,
    /// The last of them.
    pub after: Option<String>,
    pub state: String,
    /// Whether the result that no order explains is possible in it.
    pub allows_result: bool,
}

/// Why a verdict is `unknown`, if a later stage treats that case differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// Too little succeeded for any check to fail.
    NothingChecked,
    /// A client's response does not fit the model.
    UnfitResponse,
}

/// What a history shows about an isolation level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum LevelStatus {
    Violated,
    Holds,
    NotChecked,
}

/// How many operations had each outcome.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct Outcomes {
    pub ok: u64,
    pub fail: u64,
    pub info: u64,
}

impl Outcomes {
    /// Those of all operations, in the verdict of `stats`.
    pub fn of(stats: &Verdict) -> Option<Outcomes> {
        Some(Outcomes { ok: OK.of(stats)?, fail: FAIL.of(stats)?, info: INFO.of(stats)? })
    }

    pub fn total(self) -> u64 {
        self.ok + self.fail + self.info
    }
}

pub const REASON: Figure<Reason> = Figure::new("unknown_reason");
pub const WARNINGS: Figure<Vec<String>> = Figure::new("warnings");
pub const UNCHECKED: Figure<bool> = Figure::new("unchecked");
/// The signature of each anomaly, if they have separate causes that their classes do not tell apart.
pub const SIGNATURES: Figure<Vec<String>> = Figure::new("signatures");
/// How many violations of each class a checker program has listed. One anomaly of each class comes first.
pub const VIOLATIONS: Figure<BTreeMap<String, usize>> = Figure::new("violations");
/// The signatures of the violations that the campaign accepts.
pub const ACCEPTED: Figure<Vec<String>> = Figure::new("accepted_signatures");
/// What a check could not examine. A violation outweighs that, until it is accepted.
pub const NOT_SEARCHED: Figure<Vec<String>> = Figure::new("not_searched");
pub const TRACES: Figure<Vec<Trace>> = Figure::new("stack_traces");
/// Whether a workload's checker has compared answers that each node gave itself.
pub const COMPARED_REPLICAS: Figure<bool> = Figure::new("compared_replicas");
/// When a violation in the traces became visible.
pub const FIRST_NS: Figure<u64> = Figure::new("first_ns");

// Of `stats`, `availability` and `evidence`.
pub const OK: Figure<u64> = Figure::new("ok");
pub const FAIL: Figure<u64> = Figure::new("fail");
pub const INFO: Figure<u64> = Figure::new("info");
pub const BY_F: Figure<BTreeMap<String, Outcomes>> = Figure::new("by_f");
pub const OPERATIONS: Figure<u64> = Figure::new("operations");
pub const REQUESTED: Figure<u64> = Figure::new("requested");
pub const INVOKED: Figure<u64> = Figure::new("invoked");

// Of `faults`, `crashes` and `recovery`.
pub const INJECTED: Figure<usize> = Figure::new("injected");
pub const BY_KIND: Figure<Value> = Figure::new("by_kind");
/// The faults that the system is not made to survive.
pub const BEYOND_ASSUMPTIONS: Figure<Vec<String>> = Figure::new("beyond_assumptions");
/// How many faults did to the program what no real failure would do.
pub const UNFIT: Figure<usize> = Figure::new("unfit");
pub const UNHEALED: Figure<usize> = Figure::new("unhealed");
pub const SCENARIOS: Figure<Vec<Value>> = Figure::new("scenarios");
/// Why each of these scenarios could not run.
pub const SCENARIOS_LEFT_OUT: Figure<BTreeMap<String, String>> = Figure::new("scenarios_left_out");
pub const CRASHES: Figure<Vec<Value>> = Figure::new("crashes");
pub const FIRST_OK_MS: Figure<Map<String, Value>> = Figure::new("first_ok_ms");

// Of `isolation`, `linearizability` and `consensus`.
pub const ANOMALIES: Figure<BTreeMap<String, usize>> = Figure::new("anomalies");
pub const CYCLES: Figure<Value> = Figure::new("cycles");
pub const CYCLE_COUNTS: Figure<BTreeMap<String, usize>> = Figure::new("cycle_counts");
pub const LEVELS: Figure<BTreeMap<String, LevelStatus>> = Figure::new("levels");
pub const REQUESTED_LEVELS: Figure<Vec<String>> = Figure::new("requested");
/// The weakest isolation levels that the history violates.
pub const RULED_OUT: Figure<Vec<String>> = Figure::new("ruled_out");
/// The strongest isolation levels that it satisfies.
pub const POSSIBLE: Figure<Vec<String>> = Figure::new("possible");
/// How far an undecided search came.
pub const REACHED: Figure<u32> = Figure::new("reached");
pub const ANSWERS_UNEXAMINED: Figure<usize> = Figure::new("answers_unexamined");
/// The position of the first return that no linearization survives.
pub const PREFIX_END: Figure<u32> = Figure::new("prefix_end");
/// The rules of a mapping by which the results of updates were checked, although the user did not state them.
pub const RESULTS_READ_AS: Figure<String> = Figure::new("results_read_as");
/// The last states of the longest valid order, by the call of the operation that each anomaly blames.
pub const MODEL_STATES: Figure<BTreeMap<u32, Vec<ModelState>>> = Figure::new("model_states");
pub const TERMS: Figure<u64> = Figure::new("terms");

// Of `sql-sessions`, and of Maelstrom's sets.
pub const SQL_SERVERS: Figure<Value> = Figure::new("servers");
/// The element of the first anomaly, whose messages the report follows.
pub const ELEMENT: Figure<Value> = Figure::new("element");
/// How many milliseconds an element took to become stable, by quantile.
pub const STABLE_LATENCIES: Figure<Map<String, Value>> = Figure::new("stable_latencies");
