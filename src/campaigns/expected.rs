//! Compares the trials of a variant with the verdict that its campaign documents.

use crate::check::signature;
use crate::settings::about::{About, Expect, Variant};
use crate::settings::containers::OWN_SETTINGS;
use crate::settings::versions::{Versions, version_in};
use crate::store::results::{Ending, Row};
use elenchus_core::figure;
use elenchus_core::verdict::Anomaly;
use elenchus_core::verdict::{Validity, Verdict};
use serde::Serialize;
use std::collections::BTreeSet;

/// Each checker that found a violation, with the classes of its anomalies.
pub(crate) type Violations = Vec<(String, BTreeSet<String>)>;

/// The violations among these verdicts, by the names that the variant has for them.
pub(crate) fn violations(verdicts: &[Verdict], variant: &Variant) -> Violations {
    let invalid = verdicts.iter().filter(|verdict| verdict.validity == Validity::Invalid);
    invalid.map(|verdict| (verdict.checker.clone(), names(verdict, variant))).collect()
}

/// A name for each violation of a verdict. A variant may name one by its class, or by a part of its signature.
fn names(verdict: &Verdict, variant: &Variant) -> BTreeSet<String> {
    let name = |signature: &str, class: &str| {
        let (checker, rest) = signature.split_once('/').unwrap_or(("", signature));
        // A node that is down has the signature of its crash.
        let is_cause = |name: &str| name == checker && checker != verdict.checker;
        let own = variant
            .names()
            .find(|name| *name == class || is_cause(name) || signature::is_named(signature, name));
        own.map_or(rest, String::as_str).to_owned()
    };
    if figure::SIGNATURES.of(verdict).is_some() {
        return signature::separate(verdict)
            .iter()
            .map(|(signature, Anomaly { class, .. })| name(signature, class))
            .collect();
    }
    let accepted = figure::ACCEPTED.of(verdict).unwrap_or_default();
    let classes = verdict.class.iter().chain(verdict.anomalies.iter().map(|it| &it.class));
    let signed = classes.map(|class| (format!("{}/{class}", verdict.checker), class));
    signed
        .filter(|(signature, _)| !accepted.contains(signature))
        .map(|(signature, class)| name(&signature, class))
        .collect()
}

/// The result of a variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Outcome {
    AsDocumented,
    /// An anomaly that needs luck did not occur. This is no disagreement.
    NotSeen,
    /// The violation that the variant's `known-bug` describes.
    KnownBug,
    NotAsDocumented,
    Unknown,
    Broken,
    NotRun,
}

impl Outcome {
    pub fn words(self) -> &'static str {
        match self {
            Outcome::AsDocumented => "as documented",
            Outcome::NotSeen => "not seen",
            Outcome::KnownBug => "known bug",
            Outcome::NotAsDocumented => "NOT AS DOCUMENTED",
            Outcome::Unknown => "unknown",
            Outcome::Broken => "broken",
            Outcome::NotRun => "not run",
        }
    }
}

/// What the trials of a variant ran on.
#[derive(Default)]
pub(crate) struct Conditions<'a> {
    /// The parts of its campaign that were left out.
    pub not_run: &'a [String],
    /// The flags and keys with which the user has changed its load or its servers.
    pub changed: &'a [String],
    /// The `[about]` of its campaign.
    pub about: Option<&'a About>,
    /// What the server's version command printed.
    pub version: Option<&'a str>,
}

impl Conditions<'_> {
    /// Whether the server has the variant's known bug; an error says why that is not known.
    fn has_bug(&self, variant: &Variant) -> Result<bool, &'static str> {
        let tested = self.about.into_iter().flat_map(|about| &about.tested);
        let tested = || tested.filter_map(|text| Versions::named_in(text)).collect();
        let affected: Vec<Versions> = variant.affects.clone().unwrap_or_else(tested);
        match self.version.and_then(version_in) {
            // A campaign that cannot tell versions apart.
            _ if variant.affects.is_none() && self.about.is_none_or(|about| about.version.is_empty()) => {
                Ok(true)
            }
            _ if affected.is_empty() => Err("`known-bug` names no versions: list them in `affects`"),
            Some(version) => Ok(affected.iter().any(|versions| versions.contains(&version))),
            None => Err("the server's version is not known"),
        }
    }
}

/// The outcome of a variant with these trials, and its reason. The `violations` are those of the last.
pub(crate) fn compare(
    variant: &Variant,
    expect: Expect,
    (trials, violations): (&[Row], &Violations),
    conditions: &Conditions<'_>,
) -> (Outcome, String) {
    let changed = conditions.changed.join(", ");
    let (outcome, why) = match &violations[..] {
        [] => without_violation(variant, expect, trials, conditions),
        _ => with_violations(variant, expect, violations, conditions),
    };
    let settings =
        Vec::from_iter(conditions.not_run.iter().filter(|it| it.starts_with(OWN_SETTINGS)).cloned());
    match outcome {
        // The documented behaviour may depend on them.
        Outcome::NotAsDocumented if !settings.is_empty() => {
            (Outcome::Unknown, format!("{why}, but without {}", settings.join("; and without ")))
        }
        _ if changed.is_empty() => (outcome, why),
        Outcome::NotAsDocumented if !violations.is_empty() => {
            (outcome, format!("{why} (with your {changed})"))
        }
        Outcome::NotSeen | Outcome::NotAsDocumented => (
            Outcome::Unknown,
            format!("the anomaly was not seen, but {changed} may have prevented it: leave that out"),
        ),
        _ => (outcome, why),
    }
}

fn with_violations(
    variant: &Variant,
    expect: Expect,
    violations: &[(String, BTreeSet<String>)],
    conditions: &Conditions<'_>,
) -> (Outcome, String) {
    let (mut found, mut unexpected) = (Vec::new(), Vec::new());
    for (checker, classes) in violations {
        let names: Vec<&String> = if classes.is_empty() { vec![checker] } else { classes.iter().collect() };
        // This checker's classes are only descriptions of one kind of violation.
        let is_one = checker == elenchus_checkers::linearizability::NAME
            && names.iter().any(|name| variant.allows(name));
        let others = names.iter().filter(|name| !is_one && !variant.allows(checker) && !variant.allows(name));
        unexpected.extend(
            others.map(|name| if *name == checker { checker.clone() } else { format!("{checker}/{name}") }),
        );
        found.extend(names.into_iter().map(String::as_str));
    }
    let (found, wanted) = (found.join(", "), variant.anomalies());
    let is_found =
        |name| violations.iter().any(|(checker, classes)| checker == name || classes.contains(name));
    let disagreement = |why| (Outcome::NotAsDocumented, why);
    match (&variant.known_bug, expect) {
        (None, Expect::Valid) => disagreement(found),
        (_, Expect::Valid) if wanted.is_empty() => disagreement(found),
        _ if wanted.is_empty() => (Outcome::AsDocumented, found),
        _ if !wanted.iter().any(is_found) => {
            disagreement(format!("{found}, instead of {}", wanted.join(" or ")))
        }
        _ if !unexpected.is_empty() => {
            disagreement(format!("{}, besides the expected anomaly", unexpected.join(", ")))
        }
        (None, _) => (Outcome::AsDocumented, found),
        (Some(bug), _) => match conditions.has_bug(variant) {
            Ok(true) => (Outcome::KnownBug, format!("{found}, contrary to the documentation: {bug}")),
            Ok(false) => disagreement(format!(
                "{found}, although this version is not among those with the known bug: {bug}"
            )),
            Err(why) => (Outcome::Unknown, format!("{found}, which may be a known bug ({bug}), but {why}")),
        },
    }
}

fn without_violation(
    variant: &Variant,
    expect: Expect,
    trials: &[Row],
    conditions: &Conditions<'_>,
) -> (Outcome, String) {
    let not_run = conditions.not_run;
    // A trial without a verdict could have been the one with the anomaly.
    let trouble = |end, outcome| {
        trials.iter().find(|row| row.end == end).map(|row| (outcome, row.account().to_owned()))
    };
    trouble(Ending::Broken, Outcome::Broken)
        .or_else(|| trouble(Ending::Unknown, Outcome::Unknown))
        .unwrap_or_else(|| match expect {
            _ if !not_run.is_empty() => {
                (Outcome::NotRun, format!("valid without {}", not_run.join("; and without ")))
            }
            _ if variant.known_bug.is_some() && conditions.has_bug(variant) != Ok(false) => {
                (Outcome::NotSeen, String::new())
            }
            Expect::Valid => (Outcome::AsDocumented, String::new()),
            Expect::Invalid if variant.trials() > 1 => (Outcome::NotSeen, String::new()),
            Expect::Invalid => (Outcome::NotAsDocumented, "no violation was found".into()),
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A trial's result, with its violations.
    type Seen = (Ending, Violations);

    const VALID: Seen = (Ending::Valid, Vec::new());

    /// Violations, each as `CHECKER/CLASS/CLASS…`.
    fn invalid(violations: &[&str]) -> Seen {
        let split = |text: &&str| {
            let mut names = text.split('/').map(str::to_owned);
            (names.next().unwrap(), names.collect())
        };
        (Ending::Invalid, violations.iter().map(split).collect())
    }

    fn outcome_of(
        variant: &Variant,
        expect: Expect,
        trials: &[Seen],
        conditions: &Conditions<'_>,
    ) -> Outcome {
        let rows = Vec::from_iter(trials.iter().map(|(end, _)| Row::example(*end, &[])));
        compare(variant, expect, (&rows, &trials[trials.len() - 1].1), conditions).0
    }

    fn outcome(keys: &str, seen: Seen, conditions: &Conditions<'_>) -> Outcome {
        let variant: Variant = toml::from_str(keys).unwrap();
        outcome_of(&variant, variant.expect.unwrap(), &[seen], conditions)
    }

    #[test]
    fn every_violation_must_be_expected() {
        let keys =
            "expect = 'invalid'\nanomaly = ['G2-item', 'stale-read']\nalso = ['internal', 'convergence']";
        for (violations, is_expected) in [
            (&["isolation/G2-item/internal", "convergence/diverged"][..], true),
            (&["linearizability/stale-read/reappeared"], true),
            (&["isolation/internal"], false),
            (&["isolation/G2-item/G1a"], false),
            (&["isolation/G2-item", "log-patterns"], false),
        ] {
            let expected = if is_expected { Outcome::AsDocumented } else { Outcome::NotAsDocumented };
            assert_eq!(
                outcome(keys, invalid(violations), &Conditions::default()),
                expected,
                "{violations:?}"
            );
        }
    }

    #[test]
    fn a_server_without_the_documented_settings_is_not_blamed() {
        for (not_run, expected) in [(OWN_SETTINGS, Outcome::Unknown), ("faults", Outcome::NotAsDocumented)] {
            let conditions = Conditions { not_run: &[not_run.into()], ..Conditions::default() };
            assert_eq!(outcome("expect = 'valid'", invalid(&["set-full/lost"]), &conditions), expected);
        }
    }

    #[test]
    fn a_known_bug_excuses_only_its_versions() {
        let keys = "expect = 'valid'\nknown-bug = 'b'\nanomaly = 'lost'\n";
        for (affects, tested, version, expected) in [
            ("affects = ['..2.1']", "", Some("db 2.0.9"), Outcome::KnownBug),
            ("affects = ['..2.1']", "'2.1'", Some("db 2.1.0"), Outcome::NotAsDocumented),
            ("affects = ['..2.1']", "", None, Outcome::Unknown),
            ("", "'DB 2.1'", Some("db 2.1.0"), Outcome::KnownBug),
            ("", "'DB 2.1'", Some("db 9.9.9"), Outcome::NotAsDocumented),
            ("", "", Some("db 2.1.0"), Outcome::Unknown),
        ] {
            let about: About = toml::from_str(&format!("version = ['db']\ntested = [{tested}]")).unwrap();
            let conditions = Conditions { about: Some(&about), version, ..Conditions::default() };
            assert_eq!(
                outcome(&format!("{keys}{affects}"), invalid(&["set/lost"]), &conditions),
                expected,
                "{version:?}"
            );
        }
    }

    #[test]
    fn an_absent_anomaly_says_nothing_under_another_load() {
        let conditions = Conditions { changed: &["`rate`".into()], ..Conditions::default() };
        for keys in ["expect = 'invalid'", "expect = 'invalid'\ntrials = 3"] {
            assert_eq!(outcome(keys, VALID, &conditions), Outcome::Unknown);
        }
    }

    #[test]
    fn only_the_documented_verdict_is_an_agreement() {
        let stale = || invalid(&["linearizable/stale-read"]);
        let unknown = || (Ending::Unknown, Vec::new());
        let broken = || (Ending::Broken, Vec::new());
        for (keys, trials, outcome) in [
            ("expect = 'valid'", vec![VALID], Outcome::AsDocumented),
            ("expect = 'valid'", vec![stale()], Outcome::NotAsDocumented),
            ("expect = 'valid'\ntrials = 2", vec![unknown(), VALID], Outcome::Unknown),
            ("expect = 'valid'\nknown-bug = 'b'\nanomaly = 'stale-read'", vec![stale()], Outcome::KnownBug),
            ("expect = 'valid'\nknown-bug = 'b'\nanomaly = 'other'", vec![stale()], Outcome::NotAsDocumented),
            ("expect = 'invalid'", vec![VALID], Outcome::NotAsDocumented),
            ("expect = 'invalid'\nanomaly = 'linearizable'", vec![stale()], Outcome::AsDocumented),
            ("expect = 'invalid'\nanomaly = ['lost-write']", vec![stale()], Outcome::NotAsDocumented),
            ("expect = 'invalid'\ntrials = 2", vec![VALID, VALID], Outcome::NotSeen),
            ("expect = 'invalid'\ntrials = 2", vec![broken(), stale()], Outcome::AsDocumented),
            ("expect = 'invalid'\ntrials = 3", vec![unknown(), broken(), VALID], Outcome::Broken),
        ] {
            let variant: Variant = toml::from_str(keys).unwrap();
            assert_eq!(
                outcome_of(&variant, variant.expect.unwrap(), &trials, &Conditions::default()),
                outcome,
                "{keys}: {trials:?}"
            );
            if trials == [VALID] {
                let conditions = Conditions { not_run: &["faults".into()], ..Conditions::default() };
                assert_eq!(outcome_of(&variant, Expect::Valid, &trials, &conditions), Outcome::NotRun);
            }
        }
    }
}
