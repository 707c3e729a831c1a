//! The verdict of a checker, with the evidence for it.
//!
//! `valid < unknown < invalid`: the worst of several verdicts counts. If a checker could not examine a part
//! of the history, its verdict is `unknown`, with the reason in [`Verdict::why`].

use crate::event::Index;
use crate::process::Process;
use crate::time::Time;
use serde::{Deserialize, Serialize};
use std::fmt::{self, Write};

/// The three possible results, in ascending order: the largest of several counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Validity {
    /// The history was examined, and no violation was found.
    Valid,
    /// Not decided; the reason is in the verdict.
    Unknown,
    /// There is certainly a violation.
    Invalid,
}

/// The result of one checker for one history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Verdict {
    /// The checker's name.
    pub checker: String,
    /// The result.
    pub validity: Validity,
    /// A stable name of the violation (`stale-read`, `lost-write`, `nonlinearizable`…), for machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<String>,
    /// The reason, in one or two sentences.
    pub why: String,
    /// The anomalies, worst or earliest first. A checker may limit their number, and then mentions that in
    /// `why`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<Anomaly>,
    /// Numbers such as counts and quantiles. Their names never change.
    #[serde(default, skip_serializing_if = "serde_json::Map::is_empty")]
    pub figures: serde_json::Map<String, serde_json::Value>,
}

/// A violation, with the operations that prove it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Anomaly {
    /// A stable name of the violation.
    pub class: String,
    /// The key of the object as text, if the history has independent objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// A description: what an operation returned, what it should have returned, and because of which
    /// operations.
    pub sentence: String,
    /// The operations that prove it, in the order of their calls.
    pub operations: Vec<Exhibit>,
    /// Operations that are not part of the proof but help to understand it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub context: Vec<Exhibit>,
}

/// An operation that is shown as evidence.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Exhibit {
    /// Position of its invocation in the log.
    pub call: Index,
    /// Position of its completion, if it ended for certain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub done: Option<Index>,
    /// The process that invoked it.
    pub process: u32,
    /// The operation and its outcome as text: `read 3`, `cas 1 → 2 refused`.
    pub text: String,
    /// When it was invoked, in nanoseconds of the trial.
    pub called: Time,
    /// When it ended, if it did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended: Option<Time>,
    /// Whether this is the operation whose result no order can explain.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub guilty: bool,
}

impl Verdict {
    /// The name of the figure that maps the calls of the operations in the anomalies to their nodes.
    pub const NODES_FIGURE: &str = "operation_nodes";

    /// The node of an operation of one of its anomalies, if that is known.
    pub fn node_of(&self, exhibit: &Exhibit) -> Option<&str> {
        self.figures.get(Verdict::NODES_FIGURE)?.get(exhibit.call.to_string())?.as_str()
    }

    /// Whether the anomaly at this position stands for a class that a checker program has listed. No limit on the
    /// number of anomalies may hide it.
    pub fn leads_class(&self, position: usize) -> bool {
        let classes = self.figures.get(crate::figure::VIOLATIONS.name()).and_then(|it| it.as_object());
        classes.is_some_and(|classes| position < classes.len())
    }

    /// A verdict without evidence yet.
    pub fn new(checker: &str, validity: Validity, why: impl Into<String>) -> Verdict {
        Verdict {
            checker: checker.into(),
            validity,
            class: None,
            why: why.into(),
            anomalies: Vec::new(),
            figures: serde_json::Map::new(),
        }
    }

    /// The same verdict with one more figure.
    pub fn with_figure(mut self, name: &str, figure: impl Into<serde_json::Value>) -> Verdict {
        self.figures.insert(name.into(), figure.into());
        self
    }

    /// The worst of these results; `unknown` if there is none, since nothing was examined.
    pub fn merge(verdicts: &[Verdict]) -> Validity {
        verdicts.iter().map(|v| v.validity).max().unwrap_or(Validity::Unknown)
    }
}

/// The result and its reason, then the operations of the first anomaly with their positions in the history.
impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.validity {
            Validity::Valid => "valid: ",
            Validity::Unknown => "unknown: ",
            Validity::Invalid => "invalid: ",
        })?;
        write_text(f, &self.why)?;
        for exhibit in self.anomalies.iter().take(1).flat_map(|anomaly| &anomaly.operations) {
            let Exhibit { process, text, call, .. } = exhibit;
            let done = exhibit.done.map_or_else(|| "never".to_owned(), |done| done.to_string());
            write!(f, "\n  {} process {process:<4} ", if exhibit.guilty { '→' } else { ' ' })?;
            write_text(f, &format!("{text:<40} [{call}, {done}]"))?;
        }
        Ok(())
    }
}

/// Writes recorded text, which must not control the terminal.
fn write_text(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    text.chars()
        .try_for_each(|c| if c.is_control() { write!(f, "{}", c.escape_debug()) } else { f.write_char(c) })
}

impl Exhibit {
    /// The exhibit of an operation, described as `text`.
    pub fn of<O, R>(operation: &crate::operation::Operation<O, R>, text: String) -> Exhibit {
        let done = operation.done;
        Exhibit {
            call: operation.call,
            done: (done != crate::operation::Operation::<O, R>::OPEN).then_some(done),
            process: Process(operation.process.0).0,
            text,
            called: operation.called,
            ended: operation.ended,
            guilty: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verdict_is_displayed_without_control_characters() {
        let verdict = Verdict::new("x", Validity::Invalid, "read \u{1b}[2J\n");
        assert_eq!(verdict.to_string(), "invalid: read \\u{1b}[2J\\n");
    }

    #[test]
    fn the_worst_verdict_counts_and_none_is_unknown() {
        let of = |v| Verdict::new("x", v, "");
        assert_eq!(Verdict::merge(&[]), Validity::Unknown);
        assert_eq!(Verdict::merge(&[of(Validity::Valid)]), Validity::Valid);
        assert_eq!(Verdict::merge(&[of(Validity::Valid), of(Validity::Unknown)]), Validity::Unknown);
        assert_eq!(Verdict::merge(&[of(Validity::Invalid), of(Validity::Unknown)]), Validity::Invalid);
    }
}
