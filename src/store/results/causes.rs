//! Groups the violations of a hunt by their causes, as far as experiments have shown those.

use super::{Ending, Row, Rows};
use crate::check::checks::audit::MEMBERS;
use crate::check::report::cause::Cause;
use crate::check::symptom::{WrongData, checker, wrong_data};
use crate::files::file;
use elenchus_core::fault_traits::Trait;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// These faults only silence a node or its links, so a bug that one of them triggers is usually triggered by the others.
const SILENCES: [&str; 5] = ["partition", "packets", "connections", "pause", "resources"];
/// These only restart a node, which several others do too.
const RESTARTS: [&str; 2] = ["kill", "stop"];

/// The cause of one violation of a trial.
#[derive(Clone, Debug)]
pub(crate) struct Explanation {
    pub trial: usize,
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
            all.extend(
                outs.filter_map(|out| Some(Explanation { trial: row.trial, cause: Cause::read(&out)?, out })),
            );
        }
    }
    all
}

impl Explanation {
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

    /// Whether its data is wrong in the same place as that of this signature.
    fn shows_in(&self, signature: &str) -> bool {
        self.cause.symptoms.iter().any(|symptom| wrong_data(symptom) == wrong_data(signature))
    }

    /// Whether two investigations have arrived at the same cause.
    fn repeats(&self, earlier: &Explanation) -> bool {
        let is_loss = wrong_data(&self.cause.signature).is_some();
        match (self.cause.needs.as_deref(), earlier.cause.needs.as_deref()) {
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
    fn fault_kinds(&self) -> Vec<String> {
        [&self.hit[..], &self.also_injected].concat()
    }
}

/// The trials with this result, by finding. Only invalid ones have causes.
pub(crate) fn grouped<'r>(rows: &'r Rows, end: Ending, explanations: &'r [Explanation]) -> Vec<Finding<'r>> {
    let first_alike =
        |at: usize| (0..at).find(|earlier| explanations[at].repeats(&explanations[*earlier])).unwrap_or(at);
    let mut findings: BTreeMap<(String, Option<usize>), Finding<'_>> = BTreeMap::new();
    for (signature, trials) in super::findings::grouped(rows, end) {
        for row in trials {
            let root = root(row, &signature, explanations);
            let fitting = (0..explanations.len())
                .filter(|at| end == Ending::Invalid && explanations[*at].explains(row, &root));
            // One that was established in this very trial is the surest.
            let doubt = |at: &usize| {
                let Explanation { trial, cause, .. } = &explanations[*at];
                (cause.needs.is_none(), *trial != row.trial, cause.signature != root)
            };
            let position = fitting.min_by_key(doubt).map(first_alike);
            let explanation = position.map(|at| &explanations[at]);
            let signatures = explanation.map_or_else(|| vec![root.clone()], |it| it.cause.symptoms.clone());
            let key = (signatures.first().cloned().unwrap_or_default(), position);
            let finding =
                findings.entry(key).or_insert(Finding { signatures, trials: Vec::new(), explanation });
            finding.signatures.push(signature.clone());
            finding.trials.push(row);
        }
    }
    findings.into_values().map(Finding::without_repetitions).collect()
}

/// The violation of a trial that probably accounts for this one, or else itself. The list of members is replicated data
/// too, so it can differ whenever the replicas do.
fn root(row: &Row, signature: &str, explanations: &[Explanation]) -> String {
    let has_own_cause =
        explanations.iter().any(|it| it.cause.signature == signature && it.cause.needs.is_some());
    if checker(signature) != MEMBERS || has_own_cause {
        return signature.into();
    }
    let is_divergence = |other: &String| wrong_data(other) == Some(WrongData::InReplicas);
    let is_explained = |other: &String| explanations.iter().any(|it| it.explains(row, other));
    row.findings().into_keys().filter(is_divergence).find(is_explained).unwrap_or(signature.into())
}

impl Finding<'_> {
    /// How many of its trials lacked the very fault that its cause names, and only had a similar one. That casts no doubt
    /// on a crash, whose signature identifies it.
    pub fn trials_with_other_faults(&self) -> usize {
        let loss = self.explanation.filter(|explanation| wrong_data(&explanation.cause.signature).is_some());
        let needs = loss.and_then(|explanation| explanation.cause.needs.as_deref()).unwrap_or_default();
        self.trials
            .iter()
            .filter(|row| needs.iter().any(|needed| !row.fault_kinds().contains(needed)))
            .count()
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
            ..Cause::default()
        };
        Explanation { trial, out: PathBuf::new(), cause }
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
        assert_eq!(groups(&trials, &[]).len(), 3);
    }

    #[test]
    fn two_losses_with_one_signature_stay_apart_by_their_faults() {
        let trials: [(&str, &[&str]); 3] =
            [(STALE, &["upgrade"]), (STALE, &["power"]), (STALE, &["power", "kill"])];
        let explanations = [explanation(0, &[STALE], &["upgrade"]), explanation(1, &[STALE], &["power"])];
        assert_eq!(groups(&trials, &explanations), [vec![0], vec![1, 2]]);
    }

    #[test]
    fn two_bugs_with_one_trigger_stay_apart_by_their_signatures() {
        let trials: [(&str, &[&str]); 2] = [("crashes/panic", &["stop"]), ("shutdown/hang", &["stop"])];
        let explanations =
            [explanation(0, &["crashes/panic"], &["stop"]), explanation(1, &["shutdown/hang"], &["stop"])];
        assert_eq!(groups(&trials, &explanations), [[0], [1]]);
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
    fn any_silence_is_the_same_trigger_and_a_restart_is_another() {
        let trials: [(&str, &[&str]); 3] = [(STALE, &["partition"]), (STALE, &["pause"]), (STALE, &["kill"])];
        let explanations = [explanation(0, &[STALE], &["partition"]), explanation(1, &[STALE], &["pause"])];
        assert_eq!(groups(&trials, &explanations), [vec![0, 1], vec![2]]);
    }
}
