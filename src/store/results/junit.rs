//! The results of trials as JUnit XML, for CI.

use super::{Ending, Row};
use std::fmt::Write;

/// One trial, as a test case.
pub struct TestCase {
    /// The names of the campaign and the workload.
    pub name: String,
    /// The trial's seed.
    pub seed: u64,
    /// In a sweep, its faults, which say more than its seed.
    pub faults: Option<String>,
    /// The result.
    pub end: Ending,
    /// Whether it has tested nothing, through no fault of the system's.
    pub is_skipped: bool,
    /// The reasons of the verdicts.
    pub why: String,
    /// The signatures of its violations.
    pub signatures: Vec<String>,
    /// The signatures of the violations that the campaign accepts.
    pub accepted: Vec<String>,
    /// A note on a valid trial, such as a node that crashed.
    pub remark: String,
    /// How long it took, in seconds.
    pub seconds: f64,
}

impl TestCase {
    /// A trial of this campaign. The name includes the nemesis, because several nemeses share each seed.
    pub fn of(campaign: &str, row: &Row) -> TestCase {
        TestCase {
            name: format!("{campaign}.{}.{}", row.workload, row.nemesis),
            seed: row.seed,
            faults: row.call_faults(),
            end: row.end,
            is_skipped: row.is_void(),
            why: format!("{}; run it again: {}", row.why, row.again),
            remark: row.why.clone(),
            signatures: row.findings().into_keys().collect(),
            accepted: row.accepted.clone(),
            seconds: row.ms as f64 / 1e3,
        }
    }

    /// A trial of `test` or `retest`, which has just ended.
    pub fn of_test(campaign: &str, row: &Row) -> TestCase {
        TestCase {
            name: format!("{campaign}.{}", row.workload),
            faults: None,
            is_skipped: false,
            why: row.account().into(),
            remark: row.details.remarks.clone(),
            signatures: row.details.signatures.clone(),
            ..TestCase::of(campaign, row)
        }
    }

    /// The error of a campaign that stopped before all its trials had run.
    pub fn unfinished(campaign: &str, seed: u64, why: &str) -> TestCase {
        let (name, why) = (campaign.to_owned(), why.to_owned());
        TestCase {
            name,
            seed,
            faults: None,
            end: Ending::Broken,
            is_skipped: false,
            why,
            signatures: Vec::new(),
            accepted: Vec::new(),
            remark: String::new(),
            seconds: 0.0,
        }
    }
}

/// The trials as one test suite. A violation is a failure. A trial that failed or was not decided is an
/// error, since it showed nothing.
pub fn render(cases: &[TestCase]) -> String {
    let ends = || cases.iter().filter(|case| !case.is_skipped).map(|case| case.end);
    let count = |wanted: &dyn Fn(Ending) -> bool| ends().filter(|end| wanted(*end)).count();
    let failures = count(&|end| end == Ending::Invalid);
    let errors = count(&|end| !matches!(end, Ending::Valid | Ending::Invalid));
    let mut xml = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    let _ = writeln!(
        xml,
        "<testsuite name=\"elenchus\" tests=\"{}\" failures=\"{failures}\" errors=\"{errors}\">",
        cases.len()
    );
    for case in cases {
        let name = escaped(&case.name);
        let faults = case.faults.as_ref().map(|faults| format!("{}, ", escaped(faults))).unwrap_or_default();
        let _ = write!(
            xml,
            "  <testcase classname=\"{name}\" name=\"{faults}seed {}\" time=\"{:.3}\"",
            case.seed, case.seconds
        );
        let _ = match result_element(case) + &output_element(case) {
            elements if elements.is_empty() => writeln!(xml, "/>"),
            elements => writeln!(xml, ">{elements}</testcase>"),
        };
    }
    xml.push_str("</testsuite>\n");
    xml
}

/// Empty for a trial that passed.
fn result_element(case: &TestCase) -> String {
    let why = escaped(&case.why);
    match case.end {
        _ if case.is_skipped => format!("<skipped message=\"{why}\"/>"),
        Ending::Valid => String::new(),
        // Some CI systems show the attribute, others the text.
        Ending::Invalid => {
            let signatures = escaped(&case.signatures.join(" "));
            format!("<failure message=\"{why}\" type=\"{signatures}\">{why}</failure>")
        }
        _ => format!("<error message=\"{why}\">{why}</error>"),
    }
}

/// The remark on a valid trial, and the accepted findings of any trial; empty if there are none.
fn output_element(case: &TestCase) -> String {
    let mut notes = Vec::new();
    if case.end == Ending::Valid && !case.remark.is_empty() {
        notes.push(case.remark.clone());
    }
    let is_named = |signature: &String| notes.iter().any(|note| note.contains(signature));
    if !case.accepted.iter().all(is_named) {
        notes.push(format!("accepted findings: {}", case.accepted.join(", ")));
    }
    if notes.is_empty() {
        return String::new();
    }
    format!("<system-out>{}</system-out>", escaped(&notes.join("; ")))
}

/// Escapes text for an attribute in XML 1.0.
fn escaped(text: &str) -> String {
    let mut out = String::new();
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            c if c < ' ' => out.push(' '),
            c => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_violation_is_a_failure_and_an_undecided_trial_an_error() {
        let case = |end| TestCase {
            name: "a<b".into(),
            seed: 7,
            faults: None,
            end,
            is_skipped: false,
            why: "\"x\" & y".into(),
            remark: String::new(),
            seconds: 1.5,
            signatures: vec!["set/lost".into()],
            accepted: Vec::new(),
        };
        for end in [Ending::Valid, Ending::Invalid] {
            let xml = render(&[TestCase { accepted: vec!["set/stale".into()], ..case(end) }]);
            assert!(
                xml.contains("<system-out>accepted findings: set/stale</system-out></testcase>"),
                "{xml}"
            );
        }
        let crashed = TestCase { remark: "n2 ended".into(), ..case(Ending::Valid) };
        assert!(render(&[crashed]).contains("><system-out>n2 ended</system-out></testcase>"));
        let missed =
            TestCase { is_skipped: true, faults: Some("reset at `a`".into()), ..case(Ending::Unknown) };
        let xml = render(&[missed]);
        for part in ["errors=\"0\"", "name=\"reset at `a`, seed 7\"", "<skipped "] {
            assert!(xml.contains(part), "{xml}");
        }
        let xml = render(&[case(Ending::Valid), case(Ending::Invalid), case(Ending::Unknown)]);
        assert!(xml.contains("tests=\"3\" failures=\"1\" errors=\"1\""), "{xml}");
        let why = "&quot;x&quot; &amp; y";
        assert!(
            xml.contains(&format!("<failure message=\"{why}\" type=\"set/lost\">{why}</failure>")),
            "{xml}"
        );
        assert!(xml.contains("a&lt;b") && !xml.contains("a<b"), "{xml}");
    }
}
