//! Prints the results of a check: lines for people, JSON for programs.

use super::watchdog::{Answer, Outcome};
use crate::cli::exit::Exit;
use crate::terminal::{in_line, shortened};
use elenchus_checkers::without_name;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use serde_json::{Map, Value, json};
use std::path::Path;

/// How results are printed.
#[derive(Clone, Copy, Debug)]
pub struct Style {
    /// As JSON, an object for each file.
    pub json: bool,
    /// With the evidence.
    pub evidence: bool,
}

/// The result of one file.
pub struct Shown<'a> {
    /// The file.
    pub path: &'a Path,
    /// The result.
    pub outcome: &'a Outcome,
    /// The verdict that the manifest expects.
    pub expected: Option<Validity>,
    /// The anomalies that the manifest expects.
    pub anomalies: &'a [String],
}

/// How the verdict relates to the expected one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agreement {
    /// No verdict was expected.
    NotExpected,
    /// The verdict is the expected one.
    Agrees,
    /// The history could not be decided, although a verdict was expected.
    Undecided,
    /// The verdict is the opposite of the expected one.
    Disagrees,
}

impl Shown<'_> {
    /// The worst of the verdicts, if there are any.
    pub fn validity(&self) -> Option<Validity> {
        match &self.outcome.answer {
            Answer::Verdicts(verdicts) => Some(Verdict::merge(verdicts)),
            Answer::Refused(_) | Answer::Broken(_) => None,
        }
    }

    /// Compares the verdict with the expected one.
    pub fn agreement(&self) -> Agreement {
        match (self.expected, self.validity()) {
            (None, _) => Agreement::NotExpected,
            (Some(expected), Some(found)) if expected == found => {
                if self.anomalies.iter().all(|name| self.has(name)) {
                    Agreement::Agrees
                } else {
                    Agreement::Disagrees
                }
            }
            (_, Some(Validity::Unknown) | None) => Agreement::Undecided,
            _ => Agreement::Disagrees,
        }
    }

    /// Whether an anomaly with this name was found.
    fn has(&self, name: &str) -> bool {
        let Answer::Verdicts(verdicts) = &self.outcome.answer else { return false };
        verdicts.iter().any(|verdict| {
            let named =
                verdict.figures.get("anomalies").is_some_and(|anomalies| anomalies.get(name).is_some());
            named || verdict.anomalies.iter().any(|anomaly| anomaly.class == name)
        })
    }

    /// The exit code for this file. If a verdict was expected, only its absence is a failure.
    pub fn exit(&self) -> Exit {
        let own = match &self.outcome.answer {
            Answer::Verdicts(verdicts) => Verdict::merge(verdicts).into(),
            Answer::Refused(_) => Exit::Usage,
            Answer::Broken(_) => Exit::Broken,
        };
        match self.agreement() {
            Agreement::Agrees => Exit::Valid,
            // Either the program or the expectation is wrong.
            Agreement::Disagrees => Exit::Broken,
            Agreement::NotExpected | Agreement::Undecided => own,
        }
    }

    /// Prints the result.
    pub fn show(&self, style: Style) {
        if style.json {
            output!("{}", Value::Object(self.object()));
            return;
        }
        let path = self.path.display();
        for note in &self.outcome.read.notes {
            message!("{path}: {note}");
        }
        self.warn(if style.evidence { 5 } else { 1 });
        match &self.outcome.answer {
            // This message already names the path where necessary.
            Answer::Refused(why) => message!("elenchus: {why}"),
            Answer::Broken(why) => message!("elenchus: {path}: {why}"),
            Answer::Verdicts(verdicts) if style.evidence => {
                verdicts.iter().for_each(|v| self.print_verdict(v))
            }
            Answer::Verdicts(verdicts) => self.line(verdicts),
        }
        match &self.outcome.report {
            Some(Ok(page)) => output!("{path}: report: {}", page.display()),
            Some(Err(why)) => message!("elenchus: {path}: the report could not be written: {why}"),
            None => {}
        }
    }

    fn warn(&self, shown_max: usize) {
        let (path, lints) = (self.path.display(), &self.outcome.lints);
        for lint in lints.iter().take(shown_max) {
            message!("{path}: warning: {}", lint.sentence);
        }
        if lints.len() > shown_max {
            message!("{path}: warning: {} more warnings; --json prints all", lints.len() - shown_max);
        }
    }

    /// Prints one line with the worst verdict.
    fn line(&self, verdicts: &[Verdict]) {
        let validity = Verdict::merge(verdicts);
        let why = verdicts.iter().find(|verdict| verdict.validity == validity).map_or("", |v| &v.why);
        output!("{}: {}{}: {}", self.path.display(), word(validity), self.remark(), in_line(why));
    }

    /// ` (as expected)`, if a verdict was expected.
    fn remark(&self) -> String {
        let expected = self.expected.map(word).unwrap_or_default();
        match self.agreement() {
            Agreement::NotExpected => String::new(),
            Agreement::Agrees => " (as expected)".into(),
            Agreement::Undecided => format!(" (expected {expected})"),
            Agreement::Disagrees if self.expected == self.validity() => {
                let missing: Vec<&str> =
                    self.anomalies.iter().map(String::as_str).filter(|name| !self.has(name)).collect();
                format!(" (DISAGREES: expected {})", missing.join(", "))
            }
            Agreement::Disagrees => format!(" (DISAGREES: expected {expected})"),
        }
    }

    fn print_verdict(&self, verdict: &Verdict) {
        let (path, validity) = (self.path.display(), word(verdict.validity));
        output!("{path}: {validity}{}: {}: {}", self.remark(), verdict.checker, in_line(&verdict.why));
        for anomaly in &verdict.anomalies {
            // The reason of a verdict is often the sentence of its first anomaly.
            let sentence = Some(anomaly.sentence.as_str()).filter(|sentence| *sentence != verdict.why);
            print_anomaly(anomaly, sentence);
        }
    }

    fn object(&self) -> Map<String, Value> {
        let outcome = self.outcome;
        let mut object = Map::new();
        let mut put = |name: &str, value: Value| drop(object.insert(name.into(), value));
        put("path", json!(self.path.to_string_lossy()));
        put("format", json!(outcome.read.format));
        put("model", json!(outcome.model));
        match &outcome.answer {
            Answer::Verdicts(verdicts) => {
                put("validity", json!(Verdict::merge(verdicts)));
                put("verdicts", json!(verdicts));
            }
            Answer::Refused(why) => put("error", json!(why)),
            Answer::Broken(why) => put("broken", json!(why)),
        }
        put("lints", json!(outcome.lints));
        put("notes", json!(outcome.read.notes));
        if let Some(expected) = self.expected {
            put("expected", json!(expected));
            put("agrees", json!(self.agreement() == Agreement::Agrees));
        }
        match &outcome.report {
            Some(Ok(page)) => put("report", json!(page)),
            Some(Err(why)) => put("report_error", json!(why)),
            None => {}
        }
        object
    }
}

fn print_anomaly(anomaly: &Anomaly, sentence: Option<&str>) {
    match sentence {
        Some(sentence) => {
            let sentence = without_name(&anomaly.class, sentence);
            output!("  {}: {}", anomaly.class, in_line(sentence));
        }
        None => output!("  {}:", anomaly.class),
    }
    print_operations(anomaly);
}

/// Prints the operations that prove an anomaly.
pub fn print_operations(anomaly: &Anomaly) {
    for exhibit in &anomaly.operations {
        let Exhibit { process, call, .. } = exhibit;
        let text = shortened(&exhibit.text);
        let mark = if exhibit.guilty { "→" } else { " " };
        let done = exhibit.done.map_or_else(|| "never".to_owned(), |done| done.to_string());
        output!("   {mark} process {process:<4} {text:<40} [{call}, {done}]");
    }
}

/// The summary of many files.
#[derive(Debug, Default)]
pub struct Summary {
    files: usize,
    valid: usize,
    invalid: usize,
    unknown: usize,
    refused: usize,
    expected: usize,
    agree: usize,
    disagree: usize,
}

impl Summary {
    /// Adds a result.
    pub fn count(&mut self, shown: &Shown<'_>) {
        self.files += 1;
        match shown.validity() {
            Some(Validity::Valid) => self.valid += 1,
            Some(Validity::Invalid) => self.invalid += 1,
            Some(Validity::Unknown) => self.unknown += 1,
            None => self.refused += 1,
        }
        self.expected += usize::from(shown.expected.is_some());
        self.agree += usize::from(shown.agreement() == Agreement::Agrees);
        self.disagree += usize::from(shown.agreement() == Agreement::Disagrees);
    }

    /// Prints the summary.
    pub fn show(&self, style: Style) {
        let Summary { files, valid, invalid, unknown, refused, expected, agree, disagree } = self;
        if style.json {
            output!(
                "{}",
                json!({"summary": {
                    "files": files, "valid": valid, "invalid": invalid, "unknown": unknown,
                    "unreadable": refused, "expected": expected, "agree": agree, "disagree": disagree,
                }})
            );
            return;
        }
        let others = [(unknown, "unknown"), (refused, "unreadable")];
        let others: String =
            others.iter().filter(|(n, _)| **n > 0).map(|(n, what)| format!(", {n} {what}")).collect();
        let agreement = match (disagree, expected - agree - disagree) {
            _ if *expected == 0 => "no verdicts were expected".to_owned(),
            (0, 0) => format!("all {expected} as expected"),
            (0, open) => format!("{agree} of {expected} as expected, {open} not decided"),
            (n, open) => format!("{n} of {expected} DISAGREE, {open} not decided"),
        };
        let histories = if *files == 1 { "history" } else { "histories" };
        output!("{files} {histories}: {valid} valid, {invalid} invalid{others}; {agreement}");
    }
}

fn word(validity: Validity) -> &'static str {
    match validity {
        Validity::Valid => "valid",
        Validity::Unknown => "unknown",
        Validity::Invalid => "invalid",
    }
}
