//! The verdict `crashes`: one finding for each cause of an exit, a panic or a race.

use super::failures::{Failure, Failures};
use super::formats::SEARCHED;
use super::{Trial, dependencies, skipped, summary};
use crate::check::signature::{self, FAMILIES, FORMER, Finding, VAGUE};
use crate::plan::{Testbed, TrialSpec};
use crate::settings::OnCrash;
use elenchus_core::figure;
use elenchus_core::note::NoteKind;
use elenchus_core::sorting::OrderBy;
use elenchus_core::verdict::{Anomaly, Validity, Verdict};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

pub(super) const CHECKER: &str = elenchus_checkers::crashes::NAME;
/// The class of every failure with an exit.
const EXIT_CLASS: &str = "node-crashed";

impl Failure<'_> {
    /// What it means for the trial.
    pub(super) fn validity(&self, plan: &TrialSpec) -> Validity {
        let Some(audit) = &plan.audit else { return Validity::Valid };
        match self.exit {
            Some(_) if plan.on_crash == OnCrash::Fail => Validity::Invalid,
            _ if self.excuse.is_some() || !audit.strict => Validity::Valid,
            Some(_) if !audit.strict_exits => Validity::Valid,
            None if self.child_signal.is_some() && !audit.strict_exits && plan.on_crash != OnCrash::Fail => {
                Validity::Valid
            }
            Some(exit) if exit.status.is_from_outside() => Validity::Unknown,
            _ => Validity::Invalid,
        }
    }

    /// Its message and its top frame, as far as it has them.
    pub(super) fn evidence(&self, trial: &Trial<'_>) -> String {
        let quote = Some(&self.cause.quote)
            .filter(|it| !it.is_empty())
            .map(|it| format!(" with the message {}", trial.quoted(it)));
        let place = Some(&self.cause.place).filter(|it| !it.is_empty()).map(|it| format!(" in {it}"));
        quote.into_iter().chain(place).collect()
    }

    fn sentence(&self, trial: &Trial<'_>) -> String {
        let Failure { instance, cause, source, .. } = self;
        if self.child_signal.is_some() {
            return format!(
                "a process of {instance} died of a fatal signal: {} ({source})",
                trial.quoted(&cause.quote)
            );
        }
        let Some(exit) = self.exit else {
            let who = if self.is_client { "a client of " } else { "" };
            let place = if cause.place.is_empty() { String::new() } else { format!(" in {}", cause.place) };
            return format!("{who}{instance} reported {}{place} ({source})", trial.quoted(&cause.quote));
        };
        let mut when = if exit.during_startup {
            "during startup".into()
        } else {
            format!("after {:.1} s", exit.time.as_secs_f64())
        };
        if let (Some(dependencies::EXCUSE), Some(outage)) = (self.excuse, &exit.outage) {
            when += &format!(", when {outage}");
        }
        let is_expected = self.excuse.is_some() && self.validity(trial.plan) == Validity::Valid;
        let manner = if is_expected { "" } else { " unexpectedly" };
        let restarted = if exit.was_restarted { " and was restarted" } else { "" };
        let call_faults = trial.outline.noted(NoteKind::CallFault).filter(|note| note.time <= exit.time);
        let call_faults = Vec::from_iter(call_faults.filter_map(|note| note.field("what")));
        let faults = match &exit.faults[..] {
            _ if is_expected => String::new(),
            _ if !call_faults.is_empty() => format!(", after {}", call_faults.join(", and then ")),
            _ if exit.during_shutdown => ", while it was shutting down".into(),
            [] if exit.follows_final_restart => ", when the audit had started it again".into(),
            [] => ", while no fault was active on it".into(),
            faults => format!(", while `{}` was active on it", faults.join("`, `")),
        };
        let uptime = exit.time.as_secs_f64() - exit.started.as_secs_f64();
        // What the process met at its start is often the cause, although that fault has healed.
        let is_young = uptime < exit.started.as_secs_f64() && !exit.during_startup && !is_expected;
        let age = if is_young { format!("; its process was {uptime:.1} s old") } else { String::new() };
        format!(
            "{instance} exited{manner} {when} ({}){}{restarted}{faults}{age}",
            exit.how,
            self.evidence(trial)
        )
    }
}

/// The failures with one signature.
struct Group<'f> {
    signature: String,
    validity: Validity,
    /// The worst first.
    failures: Vec<&'f Failure<'f>>,
}

impl<'f> Group<'f> {
    fn all(failures: &'f [Failure<'f>], plan: &TrialSpec) -> Vec<Group<'f>> {
        let mut sorted = Vec::from_iter(failures);
        sorted.order_by_key(|failure| (Reverse(failure.validity(plan)), failure.excuse.is_some()));
        let mut groups: Vec<Group<'f>> = Vec::new();
        for failure in sorted {
            let signature = failure.signature();
            match groups.iter_mut().find(|group| group.signature == signature) {
                Some(group) => group.failures.push(failure),
                None => groups.push(Group {
                    signature,
                    validity: failure.validity(plan),
                    failures: vec![failure],
                }),
            }
        }
        groups
    }

    fn sentence(&self, trial: &Trial<'_>) -> String {
        let first = self.failures[0];
        let mut sentence = first.sentence(trial);
        match (self.validity, &first.excuse) {
            (Validity::Valid, Some(excuse)) => sentence += &format!(", which is expected {excuse}"),
            (Validity::Unknown, _) => {
                sentence += "; another process or the OOM killer may have sent that signal"
            }
            _ => {}
        }
        let count: usize = self.failures.iter().map(|failure| failure.count).sum();
        if count > 1 {
            let instances =
                BTreeSet::from_iter(self.failures.iter().map(|failure| failure.instance.as_str()));
            sentence += &format!(" ({count} times, on {})", Vec::from_iter(instances).join(", "));
        }
        if let (None, Some(exit)) = (first.excuse, first.exit)
            && let Some(advice) = dependencies::advice(trial.plan, exit, &first.cause)
        {
            sentence += &format!("; {advice}");
        }
        sentence
    }

    fn finding(&self, trial: &Trial<'_>) -> Finding {
        let first = self.failures[0];
        let class = if first.exit.is_some() { EXIT_CLASS } else { first.cause.class };
        Finding { signature: self.signature.clone(), class: class.into(), sentence: self.sentence(trial) }
    }
}

/// `None` if nothing failed, and the campaign did not ask.
pub(super) fn verdict(trial: &Trial<'_>, failures: &Failures<'_>) -> Option<Verdict> {
    let is_strict = trial.plan.has_strict_audit();
    let groups = Group::all(&failures.all, trial.plan);
    // Some clusters have no logs to search, but a log that was cut has lost evidence that the trial had.
    let gaps = if is_strict { &failures.gaps } else { &trial.logs.cut };
    let mut doubts = Vec::from_iter(gaps.iter().map(|gap| format!("not all logs were searched: {gap}")));
    if groups.is_empty() && doubts.is_empty() {
        return is_strict.then(|| clean(trial, failures.lines));
    }
    let with = |validity| groups.iter().filter(move |group| group.validity == validity);
    let sentences = |validity| with(validity).map(|group| group.sentence(trial));
    doubts.extend(sentences(Validity::Unknown));
    let mut why = summary(&Vec::from_iter(
        sentences(Validity::Invalid).chain(doubts.clone()).chain(sentences(Validity::Valid)),
    ));
    let is_unexcused = with(Validity::Valid).any(|group| group.failures[0].excuse.is_none());
    if is_unexcused && !is_strict {
        why += "; with `audit = true`, this is a violation";
    }
    let traces = groups.iter().map(|group| {
        let Failure { source, cause, .. } = group.failures[0];
        trial.trace(&group.signature, source, cause.shown_lines())
    });
    let validity = if doubts.is_empty() { Validity::Valid } else { Validity::Unknown };
    let mut verdict = Verdict::new(CHECKER, validity, why)
        .with(figure::CRASHES, real_crashes(trial, failures))
        .with(figure::TRACES, traces.collect())
        .with(figure::NOT_SEARCHED, doubts)
        .with(super::EXPECTED, !is_unexcused);
    let invalid = Vec::from_iter(with(Validity::Invalid));
    verdict = with_accepted_forms(verdict, &invalid, trial.plan);
    let family = |group: &&Group<'_>| Some((group.signature.clone(), group.failures[0].family()?));
    let families = BTreeMap::from_iter(invalid.iter().filter_map(family));
    if !families.is_empty() {
        verdict = verdict.with(FAMILIES, families);
    }
    if let [only] = invalid[..]
        && let Some(exit) = only.failures[0].exit
    {
        verdict = verdict.with(figure::FIRST_NS, exit.time.0);
    }
    Some(signature::with_findings(
        verdict,
        with(Validity::Invalid).map(|group| group.finding(trial)).collect(),
    ))
}

/// Adds what `accept` must know about the signatures that earlier releases printed for these failures.
fn with_accepted_forms(mut verdict: Verdict, groups: &[&Group<'_>], plan: &TrialSpec) -> Verdict {
    let mut vague = Vec::new();
    let mut renamed = BTreeMap::new();
    for Group { signature, failures, .. } in groups {
        // A stored trial keeps its verdict.
        if failures[0].cause.is_vague() && !plan.predates_source_lines() {
            vague.push(signature.clone());
        }
        let mut formers = failures.iter().filter_map(|failure| failure.former_signature.as_ref());
        if let Some(former) = formers.find(|it| *it != signature && plan.accept.contains(it)) {
            renamed.insert(signature.clone(), former.clone());
        }
    }
    if !vague.is_empty() {
        verdict = verdict.with(VAGUE, vague);
    }
    if !renamed.is_empty() {
        verdict = verdict.with(FORMER, renamed);
    }
    verdict
}

/// The figure `crashes` without the clean shutdowns.
fn real_crashes(trial: &Trial<'_>, failures: &Failures<'_>) -> Vec<serde_json::Value> {
    let is_real = |exit| failures.all.iter().any(|it| it.exit.is_some_and(|own| std::ptr::eq(own, exit)));
    let is_clean = |position| trial.exits().get(position).is_some_and(|exit| !is_real(exit));
    trial
        .crashes
        .iter()
        .enumerate()
        .filter(|(position, _)| !is_clean(*position))
        .map(|(_, it)| it.clone())
        .collect()
}

/// The verdict of the checker `crashes`, which sees only the exit codes of shutdowns, without those that were clean.
/// `None` if all were.
pub(super) fn without_clean_shutdowns(
    trial: &Trial<'_>,
    failures: &Failures<'_>,
    of_exits: &Verdict,
) -> Option<Verdict> {
    let real = real_crashes(trial, failures);
    if real.is_empty() {
        return None;
    }
    if real.len() == trial.crashes.len() {
        return Some(of_exits.clone());
    }
    let exits = failures.all.iter().filter(|failure| failure.exit.is_some());
    let why = summary(&Vec::from_iter(exits.map(|failure| failure.sentence(trial))));
    let restate = |anomaly: &Anomaly| Anomaly { sentence: why.clone(), ..anomaly.clone() };
    let anomalies = of_exits.anomalies.iter().map(restate).collect();
    Some(Verdict { why, anomalies, ..of_exits.clone() }.with(figure::CRASHES, real))
}

fn clean(trial: &Trial<'_>, lines: u64) -> Verdict {
    let logs = format!("the logs report no {SEARCHED} (lines: {lines})");
    if trial.plan.testbed() != Testbed::External {
        Verdict::new(CHECKER, Validity::Valid, format!("no node exited during the trial, and {logs}"))
    } else if trial.logs.files.iter().any(|log| log.is_of(&log.instance)) {
        Verdict::new(CHECKER, Validity::Valid, logs)
    } else {
        skipped(CHECKER, "not checked: list the log files of an external cluster in `cluster.logs`")
    }
}
