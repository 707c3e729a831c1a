//! Prints the results of a check: lines for people, JSON for programs.

use crate::check::agreement::{Agreement, Checked, Summary};
use crate::check::process::watchdog::Answer;
use crate::files::is_trial;
use crate::terminal::{self, shortened};
use elenchus_checkers::without_name;
use elenchus_core::figure;
use elenchus_core::figure::Caveat;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use elenchus_report::validity_name;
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

/// Prints the result of one history. With `--dot`, `drawn` is the number of its cycles in the graph.
pub fn result(checked: &Checked<'_>, drawn: Option<usize>, style: Style) {
    if style.json {
        let mut object = object(checked);
        object.extend(drawn.map(|drawn| ("dot_cycles".to_owned(), json!(drawn))));
        output!("{}", Value::Object(object));
        return;
    }
    let path = checked.path().display();
    for note in &checked.outcome.read.notes {
        message!("{path}: {note}");
    }
    warn(checked, if style.evidence { 5 } else { 1 });
    match &checked.outcome.answer {
        // This message already names the path where necessary.
        Answer::Refused(why) => message!("elenchus: {why}"),
        Answer::Broken(why) => message!("elenchus: {path}: {why}"),
        Answer::Verdicts(verdicts) if style.evidence => {
            verdicts.iter().for_each(|v| print_verdict(checked, v))
        }
        Answer::Verdicts(verdicts) => line(checked, verdicts),
    }
    for verdict in checked.verdicts() {
        for warning in warnings(verdict).filter(|warning| !(style.evidence && verdict.why.contains(warning)))
        {
            terminal::wrapped(&format!("{path}: warning: "), warning);
        }
    }
    match &checked.outcome.report {
        Some(Ok(page)) => output!("{path}: report: {}", page.display()),
        Some(Err(why)) => message!("elenchus: {path}: cannot write the report: {why}"),
        None => {}
    }
    let Some(drawn) = drawn else { return };
    let all: usize = checked.verdicts().iter().map(|verdict| verdict.anomalies.len()).sum();
    if drawn < all {
        message!(
            "{path}: --dot leaves out {} of {all} anomalies: only cycles between transactions are drawn",
            all - drawn
        );
    }
}

/// The warnings of a verdict, which may be valid.
pub fn warnings(verdict: &Verdict) -> impl Iterator<Item = &str> {
    let all = verdict.figures.get(figure::WARNINGS.name()).and_then(Value::as_array);
    all.into_iter().flatten().filter_map(Value::as_str)
}

/// Reports what `--dot` wrote.
pub fn graph(path: &Path, cycles: usize, style: Style) {
    let path = path.display();
    match cycles {
        0 => message!("elenchus: --dot: there is no dependency cycle to draw; {path} has an empty graph"),
        _ if style.json => {}
        1 => output!("graph of 1 dependency cycle: {path}"),
        _ => output!("graph of {cycles} dependency cycles: {path}"),
    }
}

fn warn(checked: &Checked<'_>, shown_max: usize) {
    let (path, lints) = (checked.path().display(), &checked.outcome.lints);
    for lint in lints.iter().take(shown_max) {
        message!("{path}: warning: {}", lint.sentence);
    }
    if lints.len() > shown_max {
        message!("{path}: warning: {} more warnings; --json prints all", lints.len() - shown_max);
    }
}

/// Prints one line with the worst verdict.
fn line(checked: &Checked<'_>, verdicts: &[Verdict]) {
    let validity = Verdict::merge(verdicts);
    let why = verdicts.iter().find(|verdict| verdict.validity == validity).map_or("", |v| &v.why);
    print_line(checked, validity, None, why);
}

fn print_line(checked: &Checked<'_>, validity: Validity, caveat: Option<Caveat>, text: &str) {
    let (style, word) =
        caveat.map_or((validity, validity_name(validity)), |it| (Validity::Unknown, it.word()));
    let (path, remark) = (format!("{}: ", checked.path().display()), format!("{}: ", remark(checked)));
    terminal::verdict(style, [&path, word, &remark], text);
}

/// The format and the model, as far as they were detected and not given. A trial's plan states both.
pub fn detected(checked: &Checked<'_>) -> Option<String> {
    let (job, outcome) = (&checked.row.job, checked.outcome);
    let format = job.format.is_none().then(|| format!("format {}", outcome.read.format));
    let model = outcome.model.as_ref().filter(|_| job.model.is_none()).map(|model| format!("model {model}"));
    let parts: Vec<String> = format.into_iter().chain(model).collect();
    let is_known = !outcome.read.format.is_empty() && checked.validity().is_some();
    let is_planned = !job.names_a_model() && is_trial(checked.path());
    (is_known && !is_planned && !parts.is_empty()).then(|| parts.join(", "))
}

/// The anomalies that the manifest expects and that were not found.
fn missing_anomalies<'c>(checked: &Checked<'c>) -> Vec<&'c str> {
    checked.row.anomalies.iter().map(String::as_str).filter(|name| !checked.has(name)).collect()
}

/// ` (as expected)`, if a verdict was expected.
fn remark(checked: &Checked<'_>) -> String {
    let expected = checked.row.expected.map(validity_name).unwrap_or_default();
    match checked.agreement() {
        Agreement::NotExpected => String::new(),
        Agreement::Agrees => " (as expected)".into(),
        Agreement::Undecided => format!(" (expected {expected})"),
        Agreement::Disagrees if checked.row.expected == checked.validity() => {
            let missing = missing_anomalies(checked).join("` or `");
            let found = Vec::from_iter(checked.anomalies()).join(", ");
            let found = if found.is_empty() { "none" } else { &found };
            format!(" (DISAGREES: anomaly `{missing}` was not found; found: {found})")
        }
        Agreement::Disagrees => format!(" (DISAGREES: expected {expected})"),
    }
}

fn print_verdict(checked: &Checked<'_>, verdict: &Verdict) {
    print_line(checked, verdict.validity, verdict.caveat(), &format!("{}: {}", verdict.checker, verdict.why));
    for anomaly in &verdict.anomalies {
        // The reason of a verdict is often the sentence of its first anomaly.
        let sentence = Some(anomaly.sentence.as_str()).filter(|sentence| !verdict.why.contains(sentence));
        print_anomaly(verdict, anomaly, sentence);
    }
}

fn object(checked: &Checked<'_>) -> Map<String, Value> {
    let outcome = checked.outcome;
    let mut object = Map::new();
    let mut put = |name: &str, value: Value| drop(object.insert(name.into(), value));
    put("path", json!(checked.path().to_string_lossy()));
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
    if let Some(expected) = checked.row.expected {
        put("expected", json!(expected));
        put("agrees", json!(checked.agreement() == Agreement::Agrees));
    }
    if !checked.row.anomalies.is_empty() {
        put("missing_anomalies", json!(missing_anomalies(checked)));
    }
    match &outcome.report {
        Some(Ok(page)) => put("report", json!(page)),
        Some(Err(why)) => put("report_error", json!(why)),
        None => {}
    }
    object
}

fn print_anomaly(verdict: &Verdict, anomaly: &Anomaly, sentence: Option<&str>) {
    match sentence {
        Some(sentence) => {
            let sentence = without_name(&anomaly.class, sentence);
            terminal::wrapped(&format!("  {}: ", anomaly.class), sentence);
        }
        None if anomaly.operations.is_empty() => {}
        None => output!("  {}:", anomaly.class),
    }
    print_operations(verdict, anomaly);
}

/// Prints the operations that prove an anomaly.
pub fn print_operations(verdict: &Verdict, anomaly: &Anomaly) {
    for exhibit in &anomaly.operations {
        let Exhibit { process, call, .. } = exhibit;
        let text = shortened(&exhibit.text);
        let mark = if exhibit.guilty { "→" } else { " " };
        let node = verdict
            .node_of(exhibit)
            .map(|node| format!(" on {}", terminal::in_line(&shortened(node))))
            .unwrap_or_default();
        let done = exhibit.done.map_or_else(|| "never".to_owned(), |done| done.to_string());
        output!("   {mark} process {process:<4} {text:<40} [{call}, {done}]{node}");
    }
}

/// Prints the summary.
pub fn summary(summary: &Summary, style: Style) {
    let Summary { files, valid, invalid, unknown, refused, expected, agree, disagree } = summary;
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
