//! What a live trial's directory says about its violation and its faults.

use super::candidate::Candidate;
use super::reached_points;
use crate::check::checks::audit;
use crate::check::observers::faults::requested;
use crate::check::report::cause::client_doubts;
use crate::check::symptom::{self, WrongData};
use crate::check::verdicts::Verdicts;
use crate::check::{judge, signature};
use crate::files::{self, file};
use crate::plan::TrialSpec;
use crate::plan::script::ViolationKind;
use crate::reproduce::shrink::from_trial;
use elenchus_core::command_run::{CommandRun, Phase};
use elenchus_core::fault::{Cut, Fault, Link, Shape, Target};
use elenchus_core::history::History;
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_core::{fault_log, figure};
use elenchus_nemeses::TimedFault;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;

/// The trial that is shrunk.
pub(crate) struct Original {
    pub plan: TrialSpec,
    pub violation: ViolationKind,
    /// Whether only the same class counts as the same violation.
    keeps_class: bool,
    /// The signature that a run must have, if the class has many causes.
    signature: Option<String>,
    /// The family of its crash, whose other signatures count too.
    pub family: Option<String>,
    /// The signature that it had in the trial.
    pub leading_signature: String,
    /// Where its data is wrong, if the other forms of that count too.
    wrong_data: Option<WrongData>,
    /// Why the client may be at fault.
    pub(super) doubts: Vec<String>,
    /// The faults that it injected, at their real times.
    pub whole: Candidate,
    /// When the violation was first visible; the time limit if only the final checks show it.
    pub seen_ms: u64,
}

impl Original {
    /// Reads the trial of this plan. `keep` selects the violation, as `CHECKER` or `CHECKER/CLASS`.
    pub fn read(plan: TrialSpec, directory: &Path, keep: Option<&str>) -> Result<Original, String> {
        let mut verdicts: Verdicts = files::read_json(&directory.join(file::VERDICTS))
            .map_err(|e| format!("{e}; check the trial first, with `elenchus check`"))?;
        let path = directory.join(file::HISTORY);
        let history = files::read_history(&path).map_err(|e| format!("{}: {e}", path.display()))?.history;
        if plan.audit.is_none() {
            // An earlier release did not record why a node was down.
            verdicts.verdicts = judge::with_down_nodes(directory, &plan, &history, verdicts.verdicts)
                .map_err(|e| e.to_string())?;
        }
        let (violation, signature) = from_trial::violation(&verdicts, keep)?;
        let limit_ms = if plan.has_call_faults() { 0 } else { plan.time_limit.0.as_millis() as u64 };
        let start = schedule_start(&history);
        let millis = |time: Time| time.since(start).as_millis() as u64;

        let verdict = verdicts.verdicts.iter().find(|verdict| verdict.checker == violation.checker);
        let anomalies = verdict.iter().flat_map(|verdict| &verdict.anomalies);
        let anomalies = anomalies.filter(|anomaly| anomaly.class == violation.class);
        let first = anomalies
            .filter_map(|it| Some((crate::reproduce::shrink::seen_at(it)?, it)))
            .min_by_key(|(at, _)| *at);
        let traced = verdict.and_then(|verdict| figure::FIRST_NS.of(verdict).map(Time));
        let seen_ms = first.map(|(at, _)| at).or(traced).map_or(limit_ms, millis).min(limit_ms);

        // A final read only reveals a lost write. The faults that matter are near the write.
        let operations = first.iter().flat_map(|(_, anomaly)| &anomaly.operations);
        let times = operations.map(|it| millis(it.ended.unwrap_or(it.called))).filter(|ms| *ms < limit_ms);
        let times: Vec<u64> = times.collect();
        let mut faults = injected(&plan, &history, start);
        faults.sort_by_key(|fault| {
            let distance = |ms: &u64| {
                let after_end = ms.saturating_sub(fault.at_ms + fault.lasts_ms);
                (after_end + fault.at_ms.saturating_sub(*ms), ms.abs_diff(fault.at_ms))
            };
            (fault.at_ms > seen_ms, times.iter().map(distance).min().unwrap_or(distance(&seen_ms)))
        });
        let keeps_class = keep.is_none_or(|keep| keep.contains('/'));
        // The signatures of a checker program are only its classes, of which any will then do.
        let class_signature = format!("{}/{}", violation.checker, violation.class);
        let signature = signature.filter(|signature| keeps_class || *signature != class_signature);
        let unnamed = violation.class.is_empty().then(|| violation.checker.clone());
        let leading_signature = signature.clone().or(unnamed).unwrap_or(class_signature);
        let families = verdict.and_then(|verdict| signature::FAMILIES.of(verdict)).unwrap_or_default();
        let original = Original {
            family: families.get(&leading_signature).cloned(),
            leading_signature,
            wrong_data: None,
            doubts: client_doubts(&Vec::from_iter(verdict.cloned())),
            whole: Candidate::new(limit_ms, faults).at_calls(plan.call_faults()),
            plan,
            violation,
            keeps_class,
            signature,
            seen_ms,
        };
        Ok(if keep.is_none() { original.in_any_form() } else { original })
    }

    /// The same for the violation that a hunt knows by this signature.
    pub fn of_finding(plan: TrialSpec, directory: &Path, signature: &str) -> Result<Original, String> {
        let original = Original::read(plan, directory, Some(signature))?;
        Ok(Original { leading_signature: signature.into(), ..original }.in_any_form())
    }

    /// One loss can show as a stale read, a lost write or diverged replicas.
    fn in_any_form(self) -> Original {
        match symptom::wrong_data(&self.leading_signature) {
            None => self,
            wrong_data => Original { wrong_data, keeps_class: false, signature: None, ..self },
        }
    }

    /// For each of these violations that is a form of its own, whether its data is wrong in the other place.
    pub(super) fn siblings(&self, signatures: &[String]) -> impl Iterator<Item = bool> {
        let is_elsewhere = |signature: &String| Some(self.wrong_data? != symptom::wrong_data(signature)?);
        signatures.iter().filter_map(is_elsewhere)
    }

    /// Whether a run can end at its first wrong answer, because that is a reproduction.
    pub(super) fn can_end_early(&self) -> bool {
        let is_allowed = self.plan.testbed().can().fail_fast.is_ok() && self.plan.accept.is_empty();
        is_allowed && self.wrong_data == Some(WrongData::AtClients)
    }

    /// The kinds of fault that were injected before the violation.
    pub(super) fn active_kinds(&self) -> Vec<String> {
        let earlier = self.whole.faults.iter().filter(|fault| fault.at_ms <= self.seen_ms);
        self.whole.with(&Vec::from_iter(earlier.cloned())).kinds()
    }

    /// Whether this verdict has the same signature, or else a violation of the same checker and, if that matters, class.
    pub(super) fn is_reproduced_by(&self, verdict: &Verdict) -> bool {
        if let Some(signature) = &self.signature {
            let families = signature::FAMILIES.of(verdict).unwrap_or_default();
            let is_kin =
                |found: &String| self.family.is_some() && families.get(found) == self.family.as_ref();
            return signature::of(verdict)
                .iter()
                .any(|found| signature::is_named(found, signature) || is_kin(found));
        }
        // A node that has exited is not the cluster that hung.
        if verdict.figures.contains_key(audit::down_nodes::FIGURE) {
            return false;
        }
        let ViolationKind { checker, class } = &self.violation;
        let has_class = verdict.class.as_deref().unwrap_or_default() == class
            || verdict.anomalies.iter().any(|anomaly| anomaly.class == *class);
        verdict.checker == *checker
            && verdict.validity == Validity::Invalid
            && (has_class || !self.keeps_class)
    }
}

impl fmt::Display for Original {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ViolationKind { checker, class } = &self.violation;
        if let Some(signature) = &self.signature {
            f.write_str(signature)
        } else if class.is_empty() || !self.keeps_class {
            f.write_str(checker)
        } else {
            write!(f, "{checker}/{class}")
        }
    }
}

/// The time of the history from which a schedule counts. Its clock already runs while the cluster starts and its client
/// is probed, and while an application's command runs without faults.
fn schedule_start(history: &History) -> Time {
    let last_before = CommandRun::all(history).into_iter().rfind(|(run, _)| run.phase == Phase::Before);
    let first_operation = || history.invocations().next().map_or(Time::ZERO, |call| history.time(call));
    last_before.map_or_else(first_operation, |(_, end)| end)
}

/// The faults that took effect. The history has those of scenarios too, which no plan lists.
fn injected(plan: &TrialSpec, history: &History, start: Time) -> Vec<TimedFault> {
    let notes = fault_log::notes(history);
    let timed = |span: &fault_log::Span| {
        span.proof_injected.as_ref()?;
        let (index, at) = span.inject?;
        let (_, from) = span.from()?;
        let fault = span.target.clone()?;
        // The user who names a node in a schedule means that node.
        let is_written = plan.schedule.iter().any(|written| written.fault == fault);
        let mut faults = reached_points::pinned(fault, &reached_points::of(span, &notes));
        if !is_written {
            let elected = notes.iter().filter(|note| note.is(NoteKind::Leader) && note.index < index);
            let elected = elected.filter_map(|note| note.field("node")).map(NodeId::new);
            let latest: BTreeMap<_, _> = elected.map(|it| (it.role().map(str::to_owned), it)).collect();
            for fault in &mut faults {
                latest.values().for_each(|leader| aim_at_leader(fault, leader, &plan.nodes));
            }
        }
        let until = span.heal.map_or(history.latest_time(), |(_, time)| time);
        let lasts_ms = until.since(from).as_millis() as u64;
        let at_ms = at.since(start).as_millis() as u64;
        Some(faults.into_iter().map(move |fault| TimedFault::new(at_ms, lasts_ms, fault)))
    };
    // The command requests these in every run.
    let requested = requested(history);
    fault_log::spans(history)
        .iter()
        .filter(|span| !requested.contains(&span.id))
        .filter_map(timed)
        .flatten()
        .collect()
}

/// Makes a fault that names the leader follow the leadership, since another run elects another node.
/// Scenarios record their leader by name, and a random target may have been the leader by chance.
fn aim_at_leader(fault: &mut Fault, leader: &NodeId, nodes: &[NodeId]) {
    let roles = Vec::from_iter(leader.role().map(str::to_owned));
    if !fault.roles.is_empty() && !roles.iter().all(|role| fault.roles.contains(role)) {
        return;
    }
    if let Some((shape, cut)) = fault.partition_mut() {
        let Cut::Links(links) = &*cut else { return };
        let Some(companions) = companions(links, &leader.node(), nodes) else { return };
        (*shape, *cut) = (Shape::Primaries, Cut::Primaries { companions });
        fault.roles = roles;
        return;
    }
    let Some(Target::Nodes(named)) = fault.nodes() else { return };
    let [named] = &named[..] else { return };
    if named == leader || (*named == leader.node() && fault.roles == roles) {
        fault.nodes_mut().into_iter().for_each(|target| *target = Target::Primaries);
        fault.roles = roles;
    }
}

/// The other nodes on the leader's side, if the links cut it off alone or with a minority.
fn companions(links: &[Link], leader: &NodeId, nodes: &[NodeId]) -> Option<Vec<NodeId>> {
    let (near, far) = sides(links, leader, nodes)?;
    let is_minority = near.len() == 1 || near.len() < far.len();
    is_minority.then(|| near.into_iter().filter(|node| node != leader).collect())
}

/// The side of this node and the other one, if the links are exactly those between two sides.
pub(super) fn sides(links: &[Link], node: &NodeId, nodes: &[NodeId]) -> Option<(Vec<NodeId>, Vec<NodeId>)> {
    let cut: BTreeSet<_> = links.iter().map(|link| (&link.from, &link.to)).collect();
    let (far, near): (Vec<NodeId>, Vec<NodeId>) =
        nodes.iter().cloned().partition(|to| cut.contains(&(node, to)));
    let between = near.iter().flat_map(|one| far.iter().flat_map(move |other| [(one, other), (other, one)]));
    let is_exact = between.collect::<BTreeSet<_>>() == cut;
    is_exact.then_some((near, far))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Campaign;
    use std::time::Duration;

    fn fault(text: &str) -> Fault {
        let campaign = Campaign::parse(&format!("[[schedule]]\nat = '1s'\nfault = {{ {text} }}")).unwrap();
        let (nodes, instances) = (NodeId::numbered(5), [NodeId::new("n2/pd")]);
        campaign.schedule[0].to_timed_fault(&nodes, &instances, Duration::from_secs(9)).unwrap().fault
    }

    #[test]
    fn a_schedule_begins_with_the_first_operation_and_not_with_an_earlier_note() {
        use elenchus_core::event::{Event, Kind};
        use elenchus_core::process::Process;
        let event = |ms: u64, process, kind| Event {
            time: Duration::from_millis(ms).into(),
            process,
            kind,
            f: "read".into(),
            key: None,
            value: elenchus_core::value::Value::Nil,
            error: None,
            extra: Vec::new(),
        };
        let events = [event(100, Process::NEMESIS, Kind::Info), event(3_000, Process(0), Kind::Invoke)];
        assert_eq!(schedule_start(&History::seal(events).unwrap()), Duration::from_secs(3).into());
    }

    #[test]
    fn faults_on_the_leader_follow_the_leadership_and_others_keep_their_nodes() {
        let with_n4 = "partition.cut.primaries.companions = ['n4']";
        for (leader, named, aimed) in [
            ("n2", "kill.nodes = 'n2'", Some("kill.nodes = 'primaries'")),
            ("n2", "partition.cut = 'n2|*'", Some("partition.cut = 'primaries'")),
            ("n2", "partition.cut = 'n2,n4|*'", Some(with_n4)),
            ("n2/pd", "pause.nodes = 'n2/pd'", Some("pause = { nodes = 'primaries', roles = 'pd' }")),
            (
                "n2/pd",
                "pause = { nodes = 'n2', roles = 'pd' }",
                Some("pause = { nodes = 'primaries', roles = 'pd' }"),
            ),
            ("n2/pd", "partition.cut = 'n2|*'", Some("partition = { cut = 'primaries', roles = 'pd' }")),
            ("n2/pd", "pause = { nodes = 'n2', roles = 'kv' }", None),
            ("n2/pd", "pause.nodes = 'n2'", None),
            ("n2", "kill.nodes = 'n1'", None),
            ("n2", "kill.nodes = ['n1', 'n2']", None),
            ("n2", "partition.cut = 'n1|*'", None),
            ("n2", "partition.cut = 'n2>*'", None),
            ("n2", "partition.cut = 'n2|n3'", None),
        ] {
            let mut changed = fault(named);
            aim_at_leader(&mut changed, &NodeId::new(leader), &NodeId::numbered(5));
            assert_eq!(changed, fault(aimed.unwrap_or(named)), "{named}");
        }
    }
}
