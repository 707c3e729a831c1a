//! The signature of a violation: the one name by which hunts, `shrink`, `--expected`, JUnit and bundles know it.
//!
//! It is `CHECKER/CLASS`. Where one class has many causes, as crashes do, a fingerprint of the cause follows:
//! `crashes/panic-1a2b3c4d`. Campaigns store signatures, so a change to a fingerprint is a change of format.

use elenchus_core::figure::{self, ACCEPTED, SIGNATURES};
use elenchus_core::verdict::{Anomaly, Validity, Verdict};
use std::collections::BTreeSet;

const FINGERPRINT_DIGITS: usize = 8;

/// The signature of the cause that has this `identity`.
pub(super) fn new(checker: &str, class: &str, identity: &str) -> String {
    format!("{checker}/{class}-{:.FINGERPRINT_DIGITS$}", sha1_smol::Sha1::from(identity).hexdigest())
}

/// Whether a user means this signature by `name`, which may leave out its checker or its fingerprint.
pub(crate) fn is_named(signature: &str, name: &str) -> bool {
    let is_fingerprint =
        |text: &str| text.len() == FINGERPRINT_DIGITS && text.bytes().all(|it| it.is_ascii_hexdigit());
    let general =
        signature.rsplit_once('-').filter(|(_, last)| is_fingerprint(last)).map(|(general, _)| general);
    let mut forms = [signature].into_iter().chain(general);
    forms.any(|form| form == name || form.split_once('/').is_some_and(|(_, class)| class == name))
}

/// The signature of each anomaly of a verdict.
fn of_anomalies(verdict: &Verdict) -> Vec<String> {
    let by_class = |anomaly: &Anomaly| format!("{}/{}", verdict.checker, anomaly.class);
    let stated = SIGNATURES.of(verdict).filter(|all| all.len() == verdict.anomalies.len());
    stated.unwrap_or_else(|| verdict.anomalies.iter().map(by_class).collect())
}

/// The signatures of all violations of a verdict, each once.
pub(crate) fn of(verdict: &Verdict) -> Vec<String> {
    if verdict.validity != Validity::Invalid {
        return Vec::new();
    }
    let mut all = Vec::new();
    if SIGNATURES.of(verdict).is_none() {
        // A checker shows only some of its anomalies.
        let counted = figure::ANOMALIES.of(verdict).into_iter().flatten().filter(|(_, count)| *count > 0);
        let classes = verdict.class.clone().into_iter().chain(counted.map(|(class, _)| class));
        all.extend(classes.map(|class| format!("{}/{class}", verdict.checker)));
    }
    all.extend(of_anomalies(verdict));
    let mut known = BTreeSet::from_iter(ACCEPTED.of(verdict).unwrap_or_default());
    all.retain(|signature| known.insert(signature.clone()));
    if all.is_empty() { vec![verdict.checker.clone()] } else { all }
}

/// The same for a whole trial.
pub(crate) fn of_trial(verdicts: &[Verdict]) -> Vec<String> {
    let mut known = BTreeSet::new();
    verdicts.iter().flat_map(of).filter(|signature| known.insert(signature.clone())).collect()
}

/// A violation that no operation shows.
pub(super) struct Finding {
    pub signature: String,
    pub class: String,
    pub sentence: String,
}

/// The same verdict, which is `invalid` with these findings, if there are any.
pub(super) fn with_findings(verdict: Verdict, findings: Vec<Finding>) -> Verdict {
    let Some(first) = findings.first() else { return verdict };
    let class = Some(first.class.clone());
    let signatures = findings.iter().map(|finding| finding.signature.clone()).collect();
    let anomaly = |Finding { class, sentence, .. }| Anomaly {
        class,
        key: None,
        sentence,
        operations: Vec::new(),
        context: Vec::new(),
    };
    let anomalies = findings.into_iter().map(anomaly).collect();
    Verdict { validity: Validity::Invalid, class, anomalies, ..verdict }.with(SIGNATURES, signatures)
}

/// Lets the violations with these signatures pass. They stay in their verdict, and become warnings.
pub(super) fn accept(accepted: &[String], verdict: &mut Verdict) {
    let (known, new): (Vec<String>, Vec<String>) =
        of(verdict).into_iter().partition(|it| accepted.contains(it));
    if known.is_empty() {
        return;
    }
    let mut warnings = figure::WARNINGS.of(verdict).unwrap_or_default();
    warnings.push(format!("known findings occurred, which the campaign accepts: {}", known.join(", ")));
    let mut rest = verdict.clone().with(figure::WARNINGS, warnings).with(ACCEPTED, known);
    if let Some(first) = new.first() {
        let position = of_anomalies(verdict).iter().position(|signature| signature == first);
        if let Some(anomaly) = position.map(|position| &verdict.anomalies[position]) {
            rest.why.clone_from(&anomaly.sentence);
            rest.class = Some(anomaly.class.clone());
        }
    } else if let Some(gap) = NOT_SEARCHED.of(verdict).and_then(|gaps| gaps.into_iter().next()) {
        rest.validity = Validity::Unknown;
        rest.why = format!("{gap}; {}", rest.why);
    } else {
        rest.validity = Validity::Valid;
    }
    *verdict = rest;
}

/// What a check of logs could not examine. A violation outweighs that, until it is accepted.
pub(super) const NOT_SEARCHED: figure::Figure<Vec<String>> = figure::Figure::new("not_searched");

/// The violations of a verdict whose anomalies have separate causes, each with its signature.
pub(crate) fn separate(verdict: &Verdict) -> Vec<(String, &Anomaly)> {
    let is_separate = SIGNATURES.of(verdict).is_some()
        || verdict.checker == elenchus_checkers::revisions::NAME && verdict.anomalies.len() > 1;
    let mut open = BTreeSet::from_iter(of(verdict));
    let all = of_anomalies(verdict).into_iter().zip(&verdict.anomalies);
    all.filter(|(signature, _)| is_separate && open.remove(signature)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::figure::Caveat;

    fn crashes(causes: &[&str]) -> Verdict {
        let finding = |cause: &&str| Finding {
            signature: new("crashes", "panic", cause),
            class: "panic".into(),
            sentence: cause.to_string(),
        };
        with_findings(
            Verdict::new("crashes", Validity::Valid, causes[0]),
            causes.iter().map(finding).collect(),
        )
    }

    #[test]
    fn an_accepted_finding_hides_no_new_one() {
        let accepted = of(&crashes(&["old"]));
        let mut both = crashes(&["old", "new"]);
        accept(&accepted, &mut both);
        assert_eq!((of(&both), &*both.why), (of(&crashes(&["new"])), "new"));

        let mut incomplete = crashes(&["old"]).with(NOT_SEARCHED, vec!["a log is missing".into()]);
        accept(&accepted, &mut incomplete);
        assert_eq!(incomplete.validity, Validity::Unknown);

        let mut alone = crashes(&["old"]);
        accept(&accepted, &mut alone);
        assert_eq!((alone.caveat(), alone.anomalies.len()), (Some(Caveat::Accepted), 1));
    }

    #[test]
    fn a_name_may_omit_the_checker_or_the_fingerprint() {
        let signature = "recovery/node-down-1a2b3c4d";
        for name in [signature, "recovery/node-down", "node-down", "node-down-1a2b3c4d"] {
            assert!(is_named(signature, name), "{name}");
        }
        for name in ["recovery/node", "recovery/node-down-1a2b3c4e", "crashes/node-down"] {
            assert!(!is_named(signature, name), "{name}");
        }
    }
}
