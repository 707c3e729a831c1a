//! Liveness: a quorum that is up and connected must answer writes.
//!
//! `periods` finds the stretches of a trial in which the faults leave a quorum, and do not change. In each of
//! them, `silence` looks for writes of the quorum's clients that stay unanswered beyond a bound. `ranges`
//! adds periods for each range of a Multi-Raft cluster.

mod periods;
mod ranges;
mod silence;

use crate::exhibits::{count, span};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::{Index, Kind};
use elenchus_core::figure;
use elenchus_core::history::{History, Malformed};
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use periods::Period;
use ranges::Ranges;
use serde_json::{Value as Json, json};
use silence::Silence;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

/// The checker's name in verdicts.
pub const NAME: &str = "progress";
/// The name of the figure that is present if the trial could not have shown a stall.
pub(crate) const UNCHECKED_FIGURE: &str = elenchus_core::figure::UNCHECKED.name();
const CLASS: &str = "no-progress";
/// The most stalls that are described; the figures list all.
const DESCRIBED_MAX: usize = 3;

/// Reports `no-progress` if a quorum was up and connected, and answered no write within a bound. That is a
/// warning unless progress is [required](Progress::required).
#[derive(Clone, Debug)]
pub struct Progress {
    nodes: Vec<NodeId>,
    slot_nodes: Vec<NodeId>,
    tolerates: usize,
    within: Duration,
    is_required: bool,
    doubt: Option<String>,
    lasting: Vec<String>,
    ranges: Option<Ranges>,
    needs_every_node: bool,
    writes: Option<Vec<String>>,
}

/// A silence that exceeds the bound, with the writes that prove it.
struct Stall<'p> {
    period: &'p Period,
    silence: &'p Silence,
    proof: Vec<Index>,
}

impl Progress {
    /// A checker for a cluster that must answer writes `within` this time while at most `tolerates` of its
    /// `nodes` are down or cut off. `slot_nodes` has the node of each client slot.
    pub fn new(nodes: Vec<NodeId>, slot_nodes: Vec<NodeId>, tolerates: usize, within: Duration) -> Progress {
        Progress {
            nodes,
            slot_nodes,
            tolerates,
            within,
            is_required: false,
            doubt: None,
            lasting: Vec::new(),
            ranges: None,
            needs_every_node: false,
            writes: None,
        }
    }

    /// Sets whether a stall is a violation.
    #[must_use]
    pub fn required(self, is_required: bool) -> Progress {
        Progress { is_required, ..self }
    }

    /// Sets a reason why a correct system could stall in this trial. A stall is then never a violation.
    #[must_use]
    pub fn with_doubt(self, doubt: Option<String>) -> Progress {
        Progress { doubt, ..self }
    }

    /// Adds a kind of fault whose effects outlast its healing. It excuses the rest of the trial.
    #[must_use]
    pub fn with_lasting_fault(mut self, kind: &str) -> Progress {
        self.lasting.push(kind.into());
        self
    }

    /// Also checks each of the bundled Multi-Raft's `count` ranges on its own. `of_key` gives the range of a key,
    /// from 1. Every operation must use a single key: a transaction can make one range wait for another.
    #[must_use]
    pub fn with_ranges(
        self,
        count: u32,
        of_key: impl Fn(&Value) -> u32 + Send + Sync + RefUnwindSafe + 'static,
    ) -> Progress {
        Progress { ranges: Some(Ranges { count, of_key: Arc::new(of_key) }), ..self }
    }

    /// For a system whose followers may reject writes: a stall is a violation only if writes were overdue on every
    /// node of the quorum that has clients.
    #[must_use]
    pub fn without_forwarding(self) -> Progress {
        Progress { needs_every_node: true, ..self }
    }

    /// Sets the functions that the workload declares as writes.
    #[must_use]
    pub fn with_writes(self, writes: Option<Vec<String>>) -> Progress {
        Progress { writes, ..self }
    }

    /// Why a stall may be no bug.
    fn doubt(&self, history: &History, Stall { period, silence, .. }: &Stall<'_>) -> Option<String> {
        let is_untried = |node: &&NodeId| {
            let mut overdue =
                silence.writes.iter().filter(|call| silence.is_overdue(history, **call, self.within));
            self.slot_nodes.contains(node)
                && !overdue.any(|call| {
                    silence::node_of(&history.event_without_value(*call), &self.slot_nodes) == Some(*node)
                })
        };
        // The bundled nodes, which forward writes, accept any value.
        let is_rejected =
            self.needs_every_node && crate::trial::rejects_all_values(history, self.writes.as_deref());
        let rejection =
            is_rejected.then(|| "no write ever succeeded, so the store may reject these values".into());
        self.doubt.clone().or(rejection).or_else(|| {
            let untried = period.clients.iter().filter(|_| self.needs_every_node).find(is_untried)?;
            Some(format!("too few writes were sent to {untried}, which may be the leader (raise --rate)"))
        })
    }

    fn sentence(&self, history: &History, Stall { period, silence, .. }: &Stall<'_>) -> String {
        let quorum: Vec<&str> = period.quorum.iter().map(NodeId::as_str).collect();
        let faults = match period.faults.is_empty() {
            true => "no fault was active".to_owned(),
            false => format!("active faults: {}", period.faults.join("; ")),
        };
        let at = |time: Time| format!("{:.2} s", time.as_secs_f64());
        let (subject, keys) = match period.range {
            None => (format!("a quorum ({}) was", quorum.join(", ")), ""),
            Some(range) => {
                (format!("a quorum of range {range} (among {}) was", quorum.join(", ")), " to its keys")
            }
        };
        format!(
            "{subject} up and connected from {} to {}, but answered none of {}{keys} (bound: {}); {faults}",
            at(silence.from(history)),
            at(silence.until.1),
            count(silence.writes.len(), "write"),
            span(self.within)
        )
    }

    fn stalled(&self, history: &History, stalls: &[Stall<'_>]) -> Verdict {
        let described = || stalls.iter().take(DESCRIBED_MAX);
        let more = match stalls.len() {
            1 => String::new(),
            all => format!(" ({all} stalls in all)"),
        };
        let doubt = self.doubt(history, &stalls[0]);
        if self.is_required && doubt.is_none() {
            let anomaly = |stall: &Stall<'_>| Anomaly {
                class: CLASS.into(),
                key: None,
                sentence: self.sentence(history, stall),
                operations: stall.proof.iter().map(|call| exhibit(history, *call, stall.silence)).collect(),
                context: Vec::new(),
            };
            let proven = described().filter(|stall| self.doubt(history, stall).is_none());
            let anomalies: Vec<Anomaly> = proven.map(anomaly).collect();
            let verdict = Verdict::new(NAME, Validity::Invalid, format!("{}{more}", anomalies[0].sentence));
            return Verdict { class: Some(CLASS.into()), anomalies, ..verdict };
        }
        let consequence = match doubt {
            Some(doubt) => format!("this proves no bug, because {doubt}"),
            None => "--require-progress makes this a violation".into(),
        };
        let length = span(stalls[0].silence.length(history));
        let why = format!("warning: a quorum answered no write for {length}{more}; {consequence}");
        let warnings: Vec<String> =
            described().map(|stall| format!("no progress: {}", self.sentence(history, stall))).collect();
        let validity = if self.is_required { Validity::Unknown } else { Validity::Valid };
        Verdict::new(NAME, validity, why).with(figure::WARNINGS, warnings)
    }

    /// Whether the history shows anything about progress. If not, the verdict is `unknown`.
    pub fn applies_to(&self, history: &History) -> bool {
        let shows = |period: &Period| {
            let (answered, silences) = silence::of(history, period, self);
            !answered.is_empty()
                || silences.iter().any(|silence| silence.proof(history, self.within).is_some())
        };
        periods::of(history, self).iter().any(shows)
    }
}

impl Checker for Progress {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let periods = periods::of(history, self);
        let found: Vec<_> = periods.iter().map(|period| silence::of(history, period, self)).collect();
        // A write can count for both the cluster and its range.
        let mut answered: Vec<Index> = found.iter().flat_map(|(answered, _)| answered).copied().collect();
        answered.sort_unstable();
        answered.dedup();
        let answered = answered.len();
        let silences = || {
            let of_periods = periods.iter().zip(&found);
            of_periods
                .flat_map(|(period, (_, silences))| silences.iter().map(move |silence| (period, silence)))
        };
        let mut stalls: Vec<Stall<'_>> = silences()
            .filter_map(|(period, silence)| {
                Some(Stall { period, silence, proof: silence.proof(history, self.within)? })
            })
            .collect();
        // While the whole cluster is stalled, so is each range.
        let whole = stalls.iter().filter(|stall| stall.period.range.is_none());
        let whole: Vec<&Silence> = whole.map(|stall| stall.silence).collect();
        stalls.retain(|stall| {
            let is_covered = |whole: &&Silence| whole.writes.binary_search(&stall.proof[0]).is_ok();
            stall.period.range.is_none() || !whole.iter().any(is_covered)
        });
        stalls.sort_by_cached_key(|stall| (self.doubt(history, stall).is_some(), stall.proof[0]));
        let longest_wait = silences().map(|(_, silence)| silence.length(history)).max().unwrap_or_default();
        // A period without writes shows nothing, however long it is.
        let tried =
            periods.iter().zip(&found).filter(|(_, found)| !found.0.is_empty() || !found.1.is_empty());
        let longest_period = tried.map(|(period, _)| period.length()).max().unwrap_or_default();
        let quorum =
            format!("{} of {} nodes", self.nodes.len().saturating_sub(self.tolerates), self.nodes.len());
        let or_range = if self.ranges.is_some() { " (or a quorum of the key's range)" } else { "" };
        let quorum = quorum + or_range;
        let verdict = if !stalls.is_empty() {
            self.stalled(history, &stalls)
        } else if answered == 0 {
            let why = format!(
                "progress was not checked: no write was answered while {quorum} were up and connected, and too \
                 few were attempted then"
            );
            Verdict::new(NAME, Validity::Unknown, why).with_figure(UNCHECKED_FIGURE, true)
        } else if longest_period < self.within {
            let (validity, advice) = match self.is_required {
                true => {
                    (Validity::Unknown, "raise --time-limit, lengthen a fault or lower --progress-within")
                }
                false => (Validity::Valid, "--require-progress plans a longer fault"),
            };
            let why = format!(
                "not checked: a stall takes {}, but no quorum was sent writes under unchanged faults for more \
                 than {}; {advice}",
                span(self.within),
                span(longest_period)
            );
            Verdict::new(NAME, validity, why).with_figure(UNCHECKED_FIGURE, true)
        } else {
            let (validity, limit) = if longest_wait > self.within {
                (
                    if self.is_required { Validity::Unknown } else { Validity::Valid },
                    ", but too few writes were overdue to call it a stall; lengthen the fault or raise --rate",
                )
            } else {
                (Validity::Valid, "")
            };
            let why = format!(
                "while at least {quorum} were up and connected, the longest wait for a write was {}; the bound is {}{limit}",
                span(longest_wait),
                span(self.within)
            );
            Verdict::new(NAME, validity, why)
        };
        Ok(verdict
            .with_figure("tolerates", self.tolerates)
            .with_figure("within_ms", self.within.as_millis() as u64)
            .with_figure("answered", answered)
            .with_figure("longest_period_ms", longest_period.as_millis() as u64)
            .with_figure("longest_wait_ms", longest_wait.as_millis() as u64)
            .with_figure("stalls", stalls.iter().map(|stall| figure(history, stall)).collect::<Vec<_>>()))
    }
}

fn figure(history: &History, Stall { period, silence, .. }: &Stall<'_>) -> Json {
    json!({
        "from_s": silence.from(history).as_secs_f64(),
        "until_s": silence.until.1.as_secs_f64(),
        "quorum": period.quorum,
        "range": period.range,
        "faults": period.faults,
        "writes": silence.writes.len(),
    })
}

fn exhibit(history: &History, call: Index, silence: &Silence) -> Exhibit {
    let invocation = history.event(call);
    let completion = history.partner(call).filter(|done| *done < silence.until.0);
    let failure = completion.filter(|done| history.kind(*done) == Kind::Fail);
    let key = invocation.key.map(|key| format!(" on key {key}")).unwrap_or_default();
    let outcome = if failure.is_some() { "failed" } else { "no answer" };
    Exhibit {
        call,
        done: failure,
        process: invocation.process.0,
        text: format!("{} {}{key}: {outcome}", invocation.f, invocation.value),
        called: invocation.time,
        ended: Some(completion.map_or(silence.until.1, |done| history.time(done))),
        guilty: false,
    }
}

#[cfg(test)]
mod tests;
