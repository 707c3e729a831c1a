//! Groups the violations of a hunt by their causes, as far as experiments have shown those.

use super::{Ending, Row, Rows};
use crate::check::report::cause::{Cause, Rate};
use crate::check::signature::fingerprint;
use crate::check::symptom::{checker, is_test_failure, may_follow_from, wrong_data};
use crate::files::file;
use elenchus_core::fault_traits::{Trait, kills};
use elenchus_core::threads::THREADS;
use elenchus_nemeses::upgrade;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// These faults only silence a node or its links, so a bug that one of them triggers is usually triggered by the others.
const SILENCES: [&str; 5] = ["partition", "packets", "connections", "pause", "resources"];
/// These only restart a node, which several others do too.
const RESTARTS: [&str; 2] = [KILL, STOP];
const KILL: &str = "kill";
const STOP: &str = "stop";

/// The cause of one violation of a trial.
#[derive(Clone, Debug)]
pub(crate) struct Explanation {
    pub trial: usize,
    /// The workload of that trial, and of its experiments.
    pub workload: String,
    /// The directory of its investigation.
    pub out: PathBuf,
    pub cause: Cause,
}

/// The violations with one cause, or else with one signature.
pub(crate) struct Finding<'r> {
    /// The first is the one that it is shown by.
    pub signatures: Vec<String>,
    pub trials: Vec<&'r Row>,
    pub explanation: Option<&'r Explanation>,
}

/// The places for the investigations of a trial, which may have several violations.
pub(crate) fn directories(trial: &Path) -> impl Iterator<Item = PathBuf> {
    let further = (2..).map(|number| format!("{}-{number}", file::SHRUNK));
    [file::SHRUNK.to_owned()].into_iter().chain(further).map(|name| trial.join(name))
}

/// The causes that are stored with these trials, whose directories may be in any of the `shards`.
pub(crate) fn read(rows: &Rows, shards: &[PathBuf]) -> Vec<Explanation> {
    let mut all = Vec::new();
    for row in rows.values().filter(|row| row.end == Ending::Invalid) {
        for trial in shards.iter().map(|shard| shard.join(row.directory())) {
            let outs = directories(&trial).take_while(|out| out.is_dir());
            all.extend(outs.filter_map(|out| Some(Explanation::new(row, Cause::read(&out)?, out))));
        }
    }
    all
}

impl Explanation {
    pub fn new(row: &Row, cause: Cause, out: PathBuf) -> Explanation {
        Explanation { trial: row.trial, workload: row.workload.clone(), out, cause }
    }

    /// Whether it is also the cause of this violation of a trial.
    pub fn explains(&self, row: &Row, signature: &str) -> bool {
        let symptoms = &self.cause.symptoms;
        let is_listed = symptoms.iter().any(|symptom| symptom == signature);
        if wrong_data(signature).is_none() || wrong_data(&self.cause.signature).is_none() {
            return is_listed || row.is_of_family(signature, self.cause.family.as_deref());
        }
        // Two bugs can lose data with the same signature, and one can lose it with many.
        let has_checker = symptoms.iter().any(|symptom| checker(symptom) == checker(signature));
        match self.cause.needs.as_deref() {
            None | Some([]) => has_checker,
            Some(needs) => {
                row.trial == self.trial && has_checker
                    || has_triggers(&row.fault_kinds(), needs) && self.shows_in(signature)
            }
        }
    }

    /// Whether it explains this violation so well that no experiment is needed. The hunt has these `rows`.
    pub fn settles(&self, row: &Row, signature: &str, rows: &Rows) -> bool {
        let may_be_other =
            self.is_too_abrupt_for(row) || self.is_of_other_workload(row, rows) || self.lacks_restart_in(row);
        self.explains(row, signature) && !(wrong_data(signature).is_some() && may_be_other)
    }

    /// Whether it needs a `kill`, while a trial had only an upgrade, which stops its nodes gracefully.
    fn is_too_abrupt_for(&self, row: &Row) -> bool {
        let needs_kill = self.cause.needs.iter().flatten().any(|kind| kind == KILL);
        let restarts =
            Vec::from_iter(row.fault_kinds().into_iter().filter(|kind| Trait::Restarts.is_of(kind)));
        needs_kill && restarts == [upgrade::NAME]
    }

    /// Whether it needs the final restart, while a trial of another workload had no fault that restarts a node.
    fn lacks_restart_in(&self, row: &Row) -> bool {
        let has_restart = row.fault_kinds().iter().any(|kind| Trait::Restarts.is_of(kind));
        self.cause.needs_restart == Some(true) && self.workload != row.workload && !has_restart
    }

    /// Whether it occurs in every run without faults, while this trial had faults, and a workload that can pass. The bug
    /// may not show in that workload at all, and would otherwise hide every other loss.
    fn is_of_other_workload(&self, row: &Row, rows: &Rows) -> bool {
        let always_occurs = self.cause.needs_restart == Some(false) && !self.is_race();
        let can_pass =
            || rows.values().any(|other| other.workload == row.workload && other.end == Ending::Valid);
        always_occurs && self.workload != row.workload && !row.fault_kinds().is_empty() && can_pass()
    }

    /// Whether a trial lacked one of the very faults that it names, and every fault that includes that.
    fn is_lacking_in(&self, row: &Row) -> bool {
        let kinds = row.fault_kinds();
        self.cause.needs.iter().flatten().any(|needed| !kinds.iter().any(|kind| includes(kind, needed)))
    }

    /// Whether its data is wrong in the same place as that of this signature.
    fn shows_in(&self, signature: &str) -> bool {
        self.cause.symptoms.iter().any(|symptom| wrong_data(symptom) == wrong_data(signature))
    }

    /// Whether data goes wrong in only some runs, and by timing alone as far as is known. Chance then also decides whether
    /// a client sees the loss, or only a replica has it. Holding threads only makes such timing more likely.
    fn is_race(&self) -> bool {
        let Cause { signature, needs, reduced, .. } = &self.cause;
        let depends_on_timing = match needs.as_deref() {
            None | Some([]) => reduced.reproduced < reduced.runs,
            Some(kinds) => kinds == [THREADS],
        };
        wrong_data(signature).is_some() && depends_on_timing
    }

    /// Whether two investigations have arrived at the same cause.
    fn repeats(&self, earlier: &Explanation) -> bool {
        let is_loss = wrong_data(&self.cause.signature).is_some();
        let triggers = |explanation: &Explanation, other: &Explanation| {
            // The final restart is a kill, and may be needed as long as no experiment has ruled that out.
            let needs_restart = explanation.cause.needs_restart.or(other.cause.needs_restart);
            let needs = explanation.cause.needs.clone()?;
            Some(if needs.is_empty() && needs_restart == Some(true) { vec![KILL.to_owned()] } else { needs })
        };
        match (triggers(self, earlier).as_deref(), triggers(earlier, self).as_deref()) {
            _ if !is_loss => earlier.cause.symptoms.contains(&self.cause.signature),
            (Some(own), Some(other)) if has_triggers(own, other) && has_triggers(other, own) => self
                .cause
                .symptoms
                .iter()
                .any(|symptom| wrong_data(symptom).is_some() && earlier.shows_in(symptom)),
            _ => false,
        }
    }
}

/// Whether a kind of fault does all that the `needed` one does.
fn includes(kind: &str, needed: &str) -> bool {
    kind == needed || needed == KILL && kills(kind) || needed == STOP && kind == upgrade::NAME
}

/// Whether a trial with these kinds of fault had what a violation `needs`.
fn has_triggers(kinds: &[String], needs: &[String]) -> bool {
    let stands_for = |kind: &str, needed: &str| {
        kind == needed
            || SILENCES.contains(&needed) && SILENCES.contains(&kind)
            || RESTARTS.contains(&needed) && Trait::Restarts.is_of(kind)
    };
    needs.iter().all(|needed| kinds.iter().any(|kind| stands_for(kind, needed)))
}

impl Row {
    /// The kinds of fault that it had.
    pub(crate) fn fault_kinds(&self) -> Vec<String> {
        [&self.hit[..], &self.also_injected].concat()
    }
}

/// The trials with this result, by finding. Only invalid ones have causes.
pub(crate) fn grouped<'r>(rows: &'r Rows, end: Ending, explanations: &'r [Explanation]) -> Vec<Finding<'r>> {
    let explanations = if end == Ending::Invalid { explanations } else { &[] };
    let mut findings: BTreeMap<(String, Option<usize>), Finding<'_>> = BTreeMap::new();
    let by_signature = super::findings::grouped(rows, end);
    let mut unexplained = by_signature.clone();
    for (signature, trials) in &mut unexplained {
        trials
            .retain(|row| best_explanation(row, &root(row, signature, explanations), explanations).is_none());
    }
    unexplained.retain(|_, trials| !trials.is_empty());
    for (signature, trials) in &by_signature {
        for &row in trials {
            let root = root(row, signature, explanations);
            let position = best_explanation(row, &root, explanations);
            let explanation = position.map(|at| &explanations[at]);
            let signatures = match explanation {
                Some(explanation) => explanation.cause.symptoms.clone(),
                None => vec![representative(&root, &unexplained).to_owned()],
            };
            let key = (signatures.first().cloned().unwrap_or_default(), position);
            let finding =
                findings.entry(key).or_insert(Finding { signatures, trials: Vec::new(), explanation });
            finding.signatures.push(signature.clone());
            finding.trials.push(row);
        }
    }
    findings.into_values().map(Finding::without_repetitions).collect()
}

/// The position of the explanation under which this violation of a trial is listed.
fn best_explanation(row: &Row, signature: &str, explanations: &[Explanation]) -> Option<usize> {
    let positions = 0..explanations.len();
    // One that was established in this very trial is the surest.
    let doubt = |at: &usize| {
        let explanation @ Explanation { trial, workload, cause, .. } = &explanations[*at];
        let is_faultless = cause.needs.as_ref().is_some_and(Vec::is_empty);
        let is_unproven_here = explanation.is_lacking_in(row) || is_faultless && *workload != row.workload;
        (cause.needs.is_none(), *trial != row.trial, is_unproven_here, cause.signature != signature)
    };
    let first_alike =
        |at: usize| (0..at).find(|earlier| explanations[at].repeats(&explanations[*earlier])).unwrap_or(at);
    let fitting = positions.clone().filter(|at| explanations[*at].explains(row, signature));
    let best = fitting.min_by_key(doubt).map(first_alike);

    let has_other_cause = |at: usize| explanations[at].cause.needs.is_some() && !explanations[at].is_race();
    if wrong_data(signature).is_none() || best.is_some_and(has_other_cause) {
        return best;
    }
    let races = positions.filter(|at| explanations[*at].is_race());
    races.min_by_key(|at| explanations[*at].cause.needs.is_none()).or(best)
}

/// The violation of a trial that probably accounts for this one, or else itself.
fn root(row: &Row, signature: &str, explanations: &[Explanation]) -> String {
    // A fault that leads to it only now and then may merely give the other violation something more to damage.
    let is_reliable = |rate: Rate| 5 * rate.reproduced >= 4 * rate.runs;
    let is_own =
        |cause: &Cause| cause.signature == signature && cause.needs.is_some() && is_reliable(cause.reduced);
    if explanations.iter().any(|explanation| is_own(&explanation.cause)) {
        return signature.into();
    }
    let is_explained = |other: &String| explanations.iter().any(|it| it.explains(row, other));
    let mut possible = row.findings().into_keys().filter(|other| may_follow_from(signature, other));
    possible.find(is_explained).unwrap_or(signature.into())
}

/// The trials of each signature.
type BySignature<'r> = BTreeMap<String, Vec<&'r Row>>;

/// The one of `all` signatures that stands for those of the same bug, as far as that shows without an experiment. It is the
/// last one, because a duplicate write says more than the assertion that it has failed.
fn representative<'s>(signature: &'s str, all: &'s BySignature<'_>) -> &'s str {
    let mut later = all.keys().filter(|other| other.as_str() > signature);
    match later.rfind(|other| is_same_bug(signature, other, all)) {
        Some(other) => representative(other, all),
        None => signature,
    }
}

/// Whether two signatures are forms of one loss, or those of one crash, of one failure of a test, or of tests that fail of
/// the same call fault.
fn is_same_bug(one: &str, other: &str, all: &BySignature<'_>) -> bool {
    if wrong_data(one).is_some() {
        return checker(one) == checker(other);
    }
    let trials = |signature: &str| all.get(signature).into_iter().flatten();
    let family = trials(one).find_map(|row| row.family_of(one));
    let is_of_family = trials(other).any(|row| row.is_of_family(other, family));
    if is_of_family || !is_test_failure(one) || !is_test_failure(other) {
        return is_of_family;
    }
    let faults = |signature| BTreeSet::from_iter(trials(signature).filter_map(|row| row.call_faults()));
    fingerprint(one) == fingerprint(other) || !faults(one).is_disjoint(&faults(other))
}

impl Finding<'_> {
    /// Its trials that lacked the very fault that its cause names and only had a similar one, or whose loss no
    /// experiment has seen without faults. That casts no doubt on a crash, whose signature identifies it.
    pub(crate) fn trials_with_other_faults(&self, rows: &Rows, explanations: &[Explanation]) -> Vec<&Row> {
        let loss = self.explanation.filter(|explanation| wrong_data(&explanation.cause.signature).is_some());
        let Some(loss) = loss else { return Vec::new() };
        let was_tried =
            |row: &Row| explanations.iter().any(|it| it.workload == row.workload && it.repeats(loss));
        let is_doubtful =
            |row: &&Row| loss.is_lacking_in(row) || loss.is_of_other_workload(row, rows) && !was_tried(row);
        self.trials.iter().copied().filter(is_doubtful).collect()
    }

    /// Unless its cause is known: a violation of another finding that all its trials have too.
    pub fn companion(&self) -> Option<String> {
        if self.explanation.is_some_and(|explanation| explanation.cause.needs.is_some()) {
            return None;
        }
        let is_in_all = |other: &String| self.trials.iter().all(|row| row.findings().contains_key(other));
        let mut others = self.trials.first()?.findings().into_keys();
        others.find(|other| !self.signatures.contains(other) && is_in_all(other))
    }

    fn without_repetitions(mut self) -> Self {
        let mut known = BTreeSet::new();
        self.signatures.retain(|signature| known.insert(signature.clone()));
        self.trials.sort_by_key(|row| row.trial);
        self.trials.dedup_by_key(|row| row.trial);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const STALE: &str = "linearizability/stale-read";
    const DIVERGED: &str = "replicas/diverged";

    fn strings(texts: &[&str]) -> Vec<String> {
        texts.iter().map(|text| (*text).to_owned()).collect()
    }

    fn explanation(trial: usize, symptoms: &[&str], needs: &[&str]) -> Explanation {
        let cause = Cause {
            signature: symptoms[0].into(),
            symptoms: strings(symptoms),
            needs: Some(strings(needs)),
            needs_restart: needs.is_empty().then_some(false),
            ..Cause::default()
        };
        Explanation::new(&Row { trial, ..Row::example(Ending::Invalid, &[]) }, cause, PathBuf::new())
    }

    /// The trials of each finding. Each trial is given by its signature and its faults.
    fn groups(trials: &[(&str, &[&str])], explanations: &[Explanation]) -> Vec<Vec<usize>> {
        let row = |(trial, (signature, hit)): (usize, &(&str, &[&str]))| {
            (trial, Row { trial, hit: strings(hit), ..Row::example(Ending::Invalid, &[signature]) })
        };
        let rows = Rows::from_iter(trials.iter().enumerate().map(row));
        let findings = grouped(&rows, Ending::Invalid, explanations);
        let mut groups =
            Vec::from_iter(findings.iter().map(|it| Vec::from_iter(it.trials.iter().map(|row| row.trial))));
        groups.sort();
        groups
    }

    #[test]
    fn one_loss_is_one_finding_whatever_its_signature() {
        let trials: [(&str, &[&str]); 3] = [
            (STALE, &["upgrade"]),
            ("linearizability/reappeared", &["power", "upgrade"]),
            (DIVERGED, &["upgrade"]),
        ];
        assert_eq!(groups(&trials, &[explanation(0, &[STALE, DIVERGED], &["upgrade"])]), [[0, 1, 2]]);
        assert_eq!(groups(&trials, &[]), [vec![0, 1], vec![2]]);
    }

    #[test]
    fn two_losses_with_one_signature_stay_apart_by_their_faults() {
        let trials: [(&str, &[&str]); 3] =
            [(STALE, &["upgrade"]), (STALE, &["power"]), (STALE, &["power", "kill"])];
        let explanations = [explanation(0, &[STALE], &["upgrade"]), explanation(1, &[STALE], &["power"])];
        assert_eq!(groups(&trials, &explanations), [vec![0], vec![1, 2]]);
    }

    #[test]
    fn a_loss_after_an_upgrade_is_another_finding_unless_a_plain_restart_is_enough_for_it() {
        let trials: [(&str, &[&str]); 4] =
            [(STALE, &["kill"]), (STALE, &["upgrade"]), (STALE, &["upgrade", "pause"]), (STALE, &["power"])];
        let after_kill = explanation(0, &[STALE], &["kill"]);
        let is_settled = |(signature, hit): (&str, &[&str])| {
            after_kill.settles(
                &Row { trial: 9, hit: strings(hit), ..Row::example(Ending::Invalid, &[]) },
                signature,
                &Rows::new(),
            )
        };
        assert_eq!(trials.map(is_settled), [true, false, false, true]);

        let with = |needed| groups(&trials, &[after_kill.clone(), explanation(1, &[STALE], &[needed])]);
        assert_eq!(with("upgrade"), [[0, 3], [1, 2]]);
        assert_eq!(with("stop"), [[0, 1, 2, 3]]);
        assert_eq!(groups(&trials, &[after_kill]), [[0, 1, 2, 3]], "no experiment has told them apart");
    }

    #[test]
    fn a_loss_lists_the_trials_that_had_only_a_similar_fault_and_a_crash_does_not() {
        let with_other_faults = |signature: &str| {
            let row = |trial, hit| {
                (trial, Row { trial, hit: strings(&[hit]), ..Row::example(Ending::Invalid, &[signature]) })
            };
            let rows = Rows::from([row(0, "kill"), row(1, "stop"), row(2, "power")]);
            let explanations = [explanation(0, &[signature], &["kill"])];
            let findings = grouped(&rows, Ending::Invalid, &explanations);
            Vec::from_iter(
                findings[0].trials_with_other_faults(&rows, &explanations).iter().map(|row| row.trial),
            )
        };
        assert_eq!(with_other_faults(STALE), [1]);
        assert!(with_other_faults("crashes/panic").is_empty());
    }

    #[test]
    fn a_loss_without_faults_does_not_hide_one_in_a_workload_that_can_pass() {
        let row = |trial, workload: &str, hit: &[&str], end| {
            let found: &[&str] = if end == Ending::Valid { &[] } else { &[STALE] };
            (trial, Row { trial, workload: workload.into(), hit: strings(hit), ..Row::example(end, found) })
        };
        let rows = Rows::from([
            row(0, "set", &["pause"], Ending::Invalid),
            row(1, "counter", &["upgrade"], Ending::Invalid),
            row(2, "decide", &["pause"], Ending::Valid),
            row(3, "decide", &["upgrade"], Ending::Invalid),
            row(4, "decide", &["upgrade", "kill"], Ending::Invalid),
        ]);
        let always = explanation(0, &[STALE], &[]);
        assert_eq!([0, 1, 3].map(|trial| always.settles(&rows[&trial], STALE, &rows)), [true, true, false]);

        let in_decide = |needs| Explanation { workload: "decide".into(), ..explanation(3, &[STALE], needs) };
        let numbers = |trials: &[&Row]| Vec::from_iter(trials.iter().map(|row| row.trial));
        let doubtful = |explanations: &[Explanation]| {
            let findings = grouped(&rows, Ending::Invalid, explanations);
            Vec::from_iter(
                findings.iter().map(|it| numbers(&it.trials_with_other_faults(&rows, explanations))),
            )
        };
        assert_eq!(doubtful(std::slice::from_ref(&always)), [[3, 4]]);
        assert_eq!(doubtful(&[always.clone(), in_decide(&[])]), [[0; 0]], "it is one bug");

        let both = [always, in_decide(&["upgrade"])];
        let findings = grouped(&rows, Ending::Invalid, &both);
        assert_eq!(Vec::from_iter(findings.iter().map(|it| numbers(&it.trials))), [vec![0], vec![1, 3, 4]]);
    }

    #[test]
    fn a_loss_that_needs_the_final_restart_is_that_after_a_kill_and_not_that_without_either() {
        let faultless = |trial, needs_restart| {
            let mut stale = explanation(trial, &[STALE], &[]);
            stale.cause.needs_restart = needs_restart;
            stale
        };
        let trials: [(&str, &[&str]); 2] = [(STALE, &["pause"]), (STALE, &["kill"])];
        let beside_restart = |other| groups(&trials, &[faultless(0, Some(true)), other]).len();
        assert_eq!(beside_restart(explanation(1, &[STALE], &["kill"])), 1);
        assert_eq!(beside_restart(faultless(1, Some(true))), 1);
        assert_eq!(beside_restart(faultless(1, None)), 1);
        assert_eq!(beside_restart(faultless(1, Some(false))), 2);

        let is_settled = |hit| {
            let row =
                Row { workload: "decide".into(), hit: strings(&[hit]), ..Row::example(Ending::Invalid, &[]) };
            faultless(9, Some(true)).settles(&row, STALE, &Rows::new())
        };
        assert!(is_settled("kill") && !is_settled("pause"));
    }

    #[test]
    fn a_race_accounts_for_any_loss_without_a_cause_of_its_own() {
        let trials: [(&str, &[&str]); 2] = [(STALE, &["pause"]), (DIVERGED, &["threads", "upgrade"])];
        let without_faults = |reproduced| {
            let mut stale = explanation(0, &[STALE], &[]);
            stale.cause.reduced = Rate { reproduced, runs: 5 };
            stale
        };
        assert_eq!(groups(&trials, &[without_faults(2)]), [[0, 1]]);
        assert_eq!(
            groups(&trials, &[without_faults(2), explanation(1, &[DIVERGED], &["threads"])]),
            [[0, 1]]
        );
        assert_eq!(
            groups(&trials, &[without_faults(2), explanation(1, &[DIVERGED], &["upgrade"])]),
            [[0], [1]]
        );
        assert_eq!(groups(&trials, &[without_faults(5)]), [[0], [1]], "it never left the replicas different");
    }

    #[test]
    fn two_bugs_with_one_trigger_stay_apart_by_their_signatures() {
        let trials: [(&str, &[&str]); 2] = [("crashes/panic", &["stop"]), ("shutdown/hang", &["stop"])];
        let explanations =
            [explanation(0, &["crashes/panic"], &["stop"]), explanation(1, &["shutdown/hang"], &["stop"])];
        assert_eq!(groups(&trials, &explanations), [[0], [1]]);
    }

    #[test]
    fn one_failure_of_a_test_is_one_finding_whatever_preceded_it() {
        let trials: [(&str, &[&str]); 4] = [
            ("command/assertion-00000001", &[]),
            ("command/duplicate-write-00000001", &[]),
            ("command/assertion-00000002", &[]),
            ("command/stall-00000001", &[]),
        ];
        assert_eq!(groups(&trials, &[]), [vec![0, 1], vec![2], vec![3]]);
    }

    #[test]
    fn tests_that_fail_of_the_same_call_fault_are_one_finding() {
        let failure = |trial: usize, call: &str| {
            let fault = json!({ "action": "lose-reply", "call": call, "nth": trial + 1 });
            let sweep = serde_json::from_value(json!({ "faults": [fault] })).unwrap();
            let signature = format!("command/assertion-0000000{trial}");
            (trial, Row { trial, sweep, ..Row::example(Ending::Invalid, &[&signature]) })
        };
        let rows = Rows::from([failure(0, "RPUSH jobs"), failure(1, "INCR views"), failure(2, "RPUSH jobs")]);
        let findings = grouped(&rows, Ending::Invalid, &[]);
        assert_eq!(Vec::from_iter(findings.iter().map(|finding| finding.trials.len())), [1, 2]);
    }

    #[test]
    fn the_signatures_of_one_crash_are_one_finding() {
        let crash = |trial: usize, signature: &str, family: &str| {
            let mut row = Row { trial, ..Row::example(Ending::Invalid, &["crashes/exit"]) };
            row.found[0].signature = Some(signature.into());
            row.found[0].family = Some(family.into());
            (trial, row)
        };
        let rows =
            Rows::from([crash(0, "write", "closed"), crash(1, "sync", "closed"), crash(2, "open", "full")]);
        let mut explained = explanation(0, &["write"], &["stop"]);
        explained.cause.family = Some("closed".into());
        let explanations = [explained];
        let findings = grouped(&rows, Ending::Invalid, &explanations);
        let signatures = Vec::from_iter(findings.iter().map(|finding| finding.signatures.join(" ")));
        assert_eq!(signatures, ["open", "write sync"]);
        assert_eq!(grouped(&rows, Ending::Invalid, &[]).len(), 2, "a short hunt has no explanation");
    }

    #[test]
    fn members_that_differ_belong_to_diverged_replicas_unless_they_have_their_own_cause() {
        const MEMBERS: &str = "members/diverged";
        let rows =
            Rows::from([(0, Row::example(Ending::Invalid, &[MEMBERS, DIVERGED]))].map(|(trial, mut row)| {
                row.found.iter_mut().for_each(|found| found.why = Some(String::new()));
                (trial, row)
            }));
        let explanations = [explanation(0, &[DIVERGED], &[]), explanation(0, &[MEMBERS], &["membership"])];
        assert_eq!(grouped(&rows, Ending::Invalid, &explanations[..1]).len(), 1);
        assert_eq!(grouped(&rows, Ending::Invalid, &explanations).len(), 2);
        let companions = |explanations| {
            Vec::from_iter(grouped(&rows, Ending::Invalid, explanations).iter().map(Finding::companion))
        };
        assert_eq!(companions(&explanations), [None, None]);
        assert_eq!(companions(&[]), [Some(DIVERGED.into()), Some(MEMBERS.into())]);
    }

    #[test]
    fn members_that_differ_after_a_failed_assertion_belong_to_that() {
        let mut row = Row::example(Ending::Invalid, &["assertions/always", "members/diverged"]);
        row.found.iter_mut().for_each(|found| found.why = Some(String::new()));
        let rows = Rows::from([(0, row)]);
        let mut explanations = [
            explanation(0, &["assertions/always"], &[]),
            explanation(0, &["members/diverged"], &["membership"]),
        ];
        assert_eq!(grouped(&rows, Ending::Invalid, &explanations[..1]).len(), 1);
        assert_eq!(grouped(&rows, Ending::Invalid, &explanations).len(), 2);
        explanations[1].cause.reduced = Rate { reproduced: 5, runs: 10 };
        assert_eq!(grouped(&rows, Ending::Invalid, &explanations).len(), 1);
    }

    #[test]
    fn any_silence_is_the_same_trigger_and_a_restart_is_another() {
        let trials: [(&str, &[&str]); 3] = [(STALE, &["partition"]), (STALE, &["pause"]), (STALE, &["kill"])];
        let explanations = [explanation(0, &[STALE], &["partition"]), explanation(1, &[STALE], &["pause"])];
        assert_eq!(groups(&trials, &explanations), [vec![0, 1], vec![2]]);
    }
}
