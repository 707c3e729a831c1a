//! Verdicts as data, so that a test of a verdict does not depend on how the terminal shows it.

use serde_json::Value;
use std::path::Path;

/// The verdicts of a trial or a history.
pub struct Verdicts(pub Value);

impl Verdicts {
    /// The `verdicts.json` of a trial's directory, which has the verdicts that `--json` prints.
    #[track_caller]
    pub fn of(trial: &Path) -> Verdicts {
        Verdicts(super::json(&trial.join("verdicts.json")))
    }

    /// The standard output of `test --json` or of `check --json` with one history.
    #[track_caller]
    pub fn printed(stdout: &[u8]) -> Verdicts {
        let parsed = serde_json::from_slice(stdout);
        Verdicts(parsed.unwrap_or_else(|error| panic!("{error}: {}", super::text(stdout))))
    }

    /// Every verdict, in order.
    pub fn all(&self) -> &[Value] {
        self.0["verdicts"].as_array().expect("a list of verdicts")
    }

    /// The first verdict of this checker, if it ran.
    pub fn find(&self, checker: &str) -> Option<&Value> {
        self.all().iter().find(|verdict| verdict["checker"] == checker)
    }

    /// Checks the validity of a checker's verdict, and returns that verdict.
    #[track_caller]
    pub fn expect(&self, checker: &str, validity: &str) -> &Value {
        let Some(verdict) = self.find(checker) else { panic!("no verdict of {checker}: {}", self.0) };
        assert_eq!(verdict["validity"], validity, "{verdict}");
        verdict
    }

    /// The classes of the anomalies that any checker has found.
    pub fn classes(&self) -> Vec<&str> {
        let anomalies = self.all().iter().filter_map(|verdict| verdict["anomalies"].as_array()).flatten();
        anomalies.filter_map(|anomaly| anomaly["class"].as_str()).collect()
    }

    /// Checks that a checker has found an anomaly of this class, and returns the first one.
    #[track_caller]
    pub fn expect_anomaly(&self, checker: &str, class: &str) -> &Value {
        let verdict = self.expect(checker, "invalid");
        let mut anomalies = verdict["anomalies"].as_array().into_iter().flatten();
        let Some(anomaly) = anomalies.find(|it| it["class"] == class) else {
            panic!("no {class}: {verdict}")
        };
        anomaly
    }
}

/// Checks that the reason of a verdict contains this text.
#[track_caller]
pub fn expect_why(verdict: &Value, part: &str) {
    assert!(
        verdict["why"].as_str().is_some_and(|why| why.contains(part)),
        "`{part}` is missing in {verdict}"
    );
}

/// Checks that a verdict is valid, and neither skipped nor a warning.
#[track_caller]
pub fn expect_passed<'v>(verdicts: &'v Verdicts, checker: &str) -> &'v Value {
    let verdict = verdicts.expect(checker, "valid");
    for caveat in ["unchecked", "crashes", "stack_traces", "accepted_signatures"] {
        assert!(verdict["figures"][caveat].is_null(), "{verdict}");
    }
    verdict
}

/// Checks that a checker had nothing to check.
#[track_caller]
pub fn expect_skipped<'v>(verdicts: &'v Verdicts, checker: &str) -> &'v Value {
    let verdict = verdicts.expect(checker, "valid");
    assert_eq!(verdict["figures"]["unchecked"], true, "{verdict}");
    verdict
}
