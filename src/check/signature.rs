//! The signature of a violation: the one name by which hunts, `shrink`, `--expected`, JUnit and bundles know it.
//!
//! It is `CHECKER/CLASS`. Where one class has many causes, as crashes do, a fingerprint of the cause follows:
//! `crashes/panic-1a2b3c4d`. Campaigns store signatures, so a change to a fingerprint is a change of format.
//!
//! If the line of the source code is known, four more digits stand for it. The first eight are the short form, which
//! earlier releases printed, and which stays the same when the code moves.

use elenchus_core::figure::{self, ACCEPTED, SIGNATURES};
use elenchus_core::verdict::{Anomaly, Validity, Verdict};
use std::collections::{BTreeMap, BTreeSet};

const FINGERPRINT_DIGITS: usize = 8;
const SITE_DIGITS: usize = 4;

/// The signature of the cause that has this `identity`.
pub(super) fn new(checker: &str, class: &str, identity: &str) -> String {
    format!("{checker}/{class}-{:.FINGERPRINT_DIGITS$}", sha1_smol::Sha1::from(identity).hexdigest())
}

/// The same for a cause at this `site` in the source code, which may be empty.
pub(super) fn at_site(signature: String, site: &str) -> String {
    if site.is_empty() {
        return signature;
    }
    format!("{signature}{:.SITE_DIGITS$}", sha1_smol::Sha1::from(site).hexdigest())
}

/// A signature without its fingerprint, if it has one.
fn general(signature: &str) -> Option<&str> {
    let (general, last) = signature.rsplit_once('-')?;
    let has_length = [FINGERPRINT_DIGITS, FINGERPRINT_DIGITS + SITE_DIGITS].contains(&last.len());
    (has_length && last.bytes().all(|it| it.is_ascii_hexdigit())).then_some(general)
}

pub(crate) fn has_fingerprint(signature: &str) -> bool {
    general(signature).is_some()
}

/// The digits after a signature's class, if it has any.
pub(crate) fn fingerprint(signature: &str) -> Option<&str> {
    Some(&signature[general(signature)?.len() + 1..])
}

/// A signature without the digits of its site.
pub(crate) fn short(signature: &str) -> &str {
    general(signature).map_or(signature, |general| &signature[..general.len() + 1 + FINGERPRINT_DIGITS])
}

/// Whether a user means this signature by `name`, which may leave out its checker, its site or its fingerprint.
pub(crate) fn is_named(signature: &str, name: &str) -> bool {
    let mut forms = [signature, short(signature)].into_iter().chain(general(signature));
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

/// The violations of a verdict, by whether a campaign accepts their signatures.
pub(super) struct Acceptance {
    pub known: Vec<String>,
    pub new: Vec<String>,
    /// The new ones whose short form is accepted, but could stand for another bug.
    pub too_vague: Vec<String>,
}

impl Acceptance {
    pub fn of(verdict: &Verdict, accepted: &[String]) -> Acceptance {
        let found = of(verdict);
        let vague = VAGUE.of(verdict).unwrap_or_default();
        // A short signature was accepted for one bug, so it must not hide another in the same function.
        let is_ambiguous = |signature: &String| {
            vague.contains(signature)
                || found.iter().any(|other| other != signature && short(other) == short(signature))
        };
        let is_listed = |form: &str| accepted.iter().any(|it| it == form);
        let former = FORMER.of(verdict).unwrap_or_default();
        let is_known = |signature: &String| {
            is_listed(signature)
                || is_listed(short(signature)) && !is_ambiguous(signature)
                || former.get(signature).is_some_and(|former| is_listed(former))
        };
        let (known, new): (Vec<String>, Vec<String>) = found.iter().cloned().partition(is_known);
        let too_vague = new.iter().filter(|it| is_listed(short(it))).cloned().collect();
        Acceptance { known, new, too_vague }
    }
}

/// The first anomaly of a verdict that has this signature.
pub(super) fn anomaly<'v>(verdict: &'v Verdict, signature: &str) -> Option<&'v Anomaly> {
    let position = of_anomalies(verdict).iter().position(|own| own == signature)?;
    verdict.anomalies.get(position)
}

/// The signatures whose short form would fit almost any crash of their function, so that it accepts none.
pub(super) const VAGUE: figure::Figure<Vec<String>> = figure::Figure::new("vague_signatures");

/// The signatures that an earlier release printed for the same failures, by today's signature.
pub(super) const FORMER: figure::Figure<BTreeMap<String, String>> = figure::Figure::new("former_signatures");

/// What the signatures of one crash, or of the failures after one kind of retry, have in common.
pub(crate) const FAMILIES: figure::Figure<BTreeMap<String, String>> =
    figure::Figure::new("signature_families");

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
