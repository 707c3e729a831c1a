//! Says in the verdict `recovery` which nodes were down in the end, and why.

use super::excuses::LISTED;
use super::failures::{Failure, Failures};
use super::{Trial, summary};
use crate::check::signature::{self, Finding};
use crate::plan::TrialSpec;
use crate::run::audit::record::Down;
use elenchus_checkers::recovery::{CLASS, NAME};
use elenchus_core::figure;
use elenchus_core::process::NodeId;
use elenchus_core::verdict::{Validity, Verdict};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The figure with the first node that had exited, and its last words.
pub(crate) const FIGURE: &str = "node_down";
/// The class in the signature, if no crash finding has the same cause.
pub(crate) const NODE_DOWN: &str = "node-down";

/// The instances that have exited at some time, and whose nodes served no final read.
pub(super) fn silent(verdicts: &[Verdict]) -> Vec<Down> {
    let crashes = verdicts.iter().find_map(|verdict| figure::CRASHES.of(verdict)).unwrap_or_default();
    let answers = verdicts.iter().find_map(|verdict| figure::FIRST_OK_MS.of(verdict)).unwrap_or_default();
    let exited =
        BTreeSet::from_iter(crashes.iter().filter_map(|crash| crash["node"].as_str()).map(NodeId::new));
    let silent = exited.into_iter().filter(|it| answers.get(it.node().as_str()) == Some(&Value::Null));
    silent.map(|instance| Down { instance, not_ready: None }).collect()
}

/// The verdict `recovery` of a trial with these nodes down. `of_reads` is that of the final reads alone.
pub(super) fn recovery(
    trial: &Trial<'_>,
    down: &[Down],
    failures: &Failures<'_>,
    of_reads: &Verdict,
) -> Verdict {
    let plan = trial.plan;
    let outages = Vec::from_iter(down.iter().map(|down| Outage::of(down, failures)));
    let sentences = summary(&Vec::from_iter(outages.iter().map(|outage| outage.sentence(trial))));
    let were_served = of_reads.validity == Validity::Valid;
    let why = if were_served {
        format!("the final reads were served, but in the end {sentences}")
    } else {
        format!("{}; {sentences}", of_reads.why)
    };
    let mut recovery = Verdict { why, ..of_reads.clone() };
    if let Some(Failure { instance, cause, .. }) = outages.iter().find_map(|outage| outage.failure) {
        let log = Vec::from_iter(cause.quote.lines().map(elenchus_secrets::hide_in_command));
        recovery = recovery.with_figure(FIGURE, json!({ "node": instance, "log": log }));
    }

    let is_violation = |outage: &&Outage<'_>| match plan.audit {
        Some(_) => plan.require_recovery && !outage.is_excused(trial),
        None => of_reads.validity == Validity::Invalid,
    };
    let mut findings =
        Vec::from_iter(outages.iter().filter(is_violation).map(|outage| outage.finding(trial)));
    findings.dedup_by(|one, other| one.signature == other.signature);
    if !findings.is_empty() {
        return signature::with_findings(recovery, findings);
    }
    if were_served && !plan.require_recovery && outages.iter().all(|outage| outage.is_left_to_crashes(plan)) {
        let why = format!("not checked on every node: {}", recovery.why);
        return Verdict { why, ..recovery }.with(figure::UNCHECKED, true);
    }
    Verdict { validity: Validity::Unknown, class: None, anomalies: Vec::new(), ..recovery }
}

/// An instance that is down, with its last exit.
struct Outage<'o> {
    down: &'o Down,
    failure: Option<&'o Failure<'o>>,
}

impl<'o> Outage<'o> {
    fn of(down: &'o Down, failures: &'o Failures<'o>) -> Outage<'o> {
        let last = failures.all.iter().rfind(|it| it.exit.is_some() && *it.instance == down.instance);
        Outage { down, failure: last.filter(|_| down.not_ready.is_none()) }
    }

    /// Whether the verdict `crashes` fails because of it, or it must keep the exit code of an older campaign.
    fn is_left_to_crashes(&self, plan: &TrialSpec) -> bool {
        self.failure.is_some_and(|it| !plan.has_strict_audit() || it.validity(plan) == Validity::Invalid)
    }

    fn is_excused(&self, trial: &Trial<'_>) -> bool {
        let Some(Failure { excuse: Some(excuse), exit: Some(exit), .. }) = self.failure else { return false };
        // A campaign expects some exits, but not that a node never starts again.
        let cannot_start = *excuse == LISTED && exit.follows_final_restart;
        // Whoever requires recovery from damaged files means that the node must start with them.
        !cannot_start && !trial.was_damaged(&self.down.instance)
    }

    fn sentence(&self, trial: &Trial<'_>) -> String {
        let Down { instance, not_ready } = self.down;
        match (self.failure, not_ready) {
            (Some(failure @ Failure { exit: Some(exit), .. }), _) => {
                format!("{instance} had exited ({}){}", exit.how, failure.evidence(trial))
            }
            (_, Some(error)) => format!("{instance} kept failing its `ready` probe: {}", trial.quoted(error)),
            _ => format!("{instance} had exited"),
        }
    }

    fn finding(&self, trial: &Trial<'_>) -> Finding {
        let signature = match self.failure {
            Some(failure) if failure.validity(trial.plan) == Validity::Invalid => failure.signature(),
            Some(failure) => signature::at_site(
                signature::new(NAME, NODE_DOWN, &failure.cause.identity),
                &failure.cause.site,
            ),
            None => format!("{NAME}/not-ready"),
        };
        Finding { signature, class: CLASS.into(), sentence: self.sentence(trial) }
    }
}
