//! The verdict `assertions`, from the local output of the Antithesis SDKs (their protocol 1.1.0).

use super::{Trial, skipped, summary};
use crate::check::log_files::{LogFile, LogKind};
use crate::check::signature::{self, Finding};
use crate::files::logs::Lines;
use elenchus_core::figure::{self, Figure, Trace};
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_report::escape::shorten;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io;

pub(crate) const CHECKER: &str = "assertions";
/// The assertions that testing should reach, and whether this trial did.
pub(crate) const EVENTS: Figure<BTreeMap<String, bool>> = Figure::new("assertion_events");

/// The Go SDK's advice on how to build for its platform, which says nothing about the program.
const CGO_ADVICE: &str = "Go application under test compiled with CGO enabled";
const PROPERTIES_MAX: usize = 10_000;
const DETAILS_CHARS_MAX: usize = 4_000;

#[derive(Deserialize)]
struct Record {
    antithesis_assert: Option<Assertion>,
}

#[derive(Deserialize)]
struct Assertion {
    message: String,
    assert_type: AssertType,
    must_hit: bool,
    /// Otherwise the record only declares the assertion.
    hit: bool,
    #[serde(default)]
    condition: bool,
    #[serde(default)]
    details: Value,
    #[serde(default)]
    location: Value,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AssertType {
    Always,
    Sometimes,
    Reachability,
}

/// What is known of the assertions with one message.
#[derive(Default)]
struct Property {
    is_evaluated: bool,
    /// Whether it was reached, if it should be.
    event: Option<bool>,
    failure: Option<Failed>,
}

struct Failed {
    finding: Finding,
    trace: Trace,
    is_excused: bool,
}

/// `None` if no SDK wrote anything, and the campaign did not ask.
pub(super) fn verdict(trial: &Trial<'_>) -> Option<Verdict> {
    let is_strict = trial.plan.has_strict_audit();
    let mut properties = BTreeMap::new();
    let mut gaps = Vec::new();
    let logs = Vec::from_iter(trial.logs.files.iter().filter(|log| log.kind == LogKind::Assertions));
    if logs.is_empty() {
        let why = match trial.plan.testbed() {
            testbed if testbed.manages_servers() => {
                "no Antithesis SDK wrote any output; if the server has one, build it with the SDK enabled"
            }
            _ => "the output of the Antithesis SDKs is collected only from local nodes, SSH hosts and Docker",
        };
        return (is_strict && trial.plan.cluster.is_some())
            .then(|| skipped(CHECKER, format!("not checked: {why}")));
    }
    for log in logs {
        if let Err(error) = read(trial, log, &mut properties) {
            gaps.push(format!("not all assertions were read: {}: {error}", log.path.display()));
        }
    }
    let events =
        BTreeMap::from_iter(properties.iter().filter_map(|(message, it)| Some((message.clone(), it.event?))));
    let evaluated = properties.values().filter(|property| property.is_evaluated).count();
    let failures = properties.into_values().filter_map(|property| property.failure);
    let (excused, failed): (Vec<Failed>, Vec<Failed>) = failures.partition(|failure| failure.is_excused);
    let all = || failed.iter().chain(&excused);
    let sentences = Vec::from_iter(all().map(|it| it.finding.sentence.clone()).chain(gaps.clone()));
    let verdict = if !sentences.is_empty() {
        let validity = if is_strict && !gaps.is_empty() { Validity::Unknown } else { Validity::Valid };
        Verdict::new(CHECKER, validity, summary(&sentences))
            .with(figure::TRACES, all().map(|it| it.trace.clone()).collect())
            .with(figure::UNCHECKED, !gaps.is_empty())
            .with(figure::NOT_SEARCHED, if is_strict { gaps } else { Vec::new() })
            .with(super::EXPECTED, failed.is_empty())
    } else if evaluated == 0 {
        skipped(CHECKER, "not checked: an Antithesis SDK started, but evaluated no assertion")
    } else {
        let reached = events.values().filter(|is_reached| **is_reached).count();
        let why = format!(
            "no assertion failed (evaluated: {evaluated}; events reached: {reached} of {})",
            events.len()
        );
        Verdict::new(CHECKER, Validity::Valid, why)
    };
    let findings = failed.into_iter().filter(|_| is_strict).map(|failure| failure.finding).collect();
    Some(signature::with_findings(verdict.with(EVENTS, events), findings))
}

/// Reads as much of a file as possible. The error is about the first line that is not understood.
fn read(trial: &Trial<'_>, log: &LogFile, properties: &mut BTreeMap<String, Property>) -> io::Result<()> {
    let mut lines = Lines::open(&trial.folder.join(&log.path))?;
    let mut result = Ok(());
    let mut unfinished = None;
    let mut number = 0;
    while let Some(piece) = lines.next_piece()? {
        number += 1;
        if trial.budget.is_over() {
            return Err(io::Error::other("`check-timeout` was reached"));
        }
        if properties.len() > PROPERTIES_MAX {
            return Err(io::Error::other(format!(
                "there are more than {PROPERTIES_MAX} different assertions"
            )));
        }
        // A kill may cut the last line, but no other.
        result = result.and(unfinished.take().map_or(Ok(()), Err));
        let unreadable = |error| io::Error::other(format!("line {number}: {error}"));
        // Threads may interleave records and line endings. A process that truncates another's file leaves zeros.
        for record in serde_json::Deserializer::from_str(piece.text.trim_matches('\0')).into_iter() {
            match record {
                Ok(Record { antithesis_assert: Some(assertion) }) if assertion.message != CGO_ADVICE => {
                    properties.entry(assertion.message.clone()).or_default().add(&assertion, trial, log);
                }
                Ok(_) => {}
                Err(error) if error.is_eof() => unfinished = Some(unreadable(error)),
                Err(error) => result = result.and(Err(unreadable(error))),
            }
        }
    }
    result
}

impl Property {
    fn add(&mut self, assertion: &Assertion, trial: &Trial<'_>, log: &LogFile) {
        let Assertion { hit, condition, must_hit, .. } = *assertion;
        self.is_evaluated |= hit;
        let class = match assertion.assert_type {
            AssertType::Sometimes => return *self.event.get_or_insert(false) |= hit && condition,
            AssertType::Reachability if must_hit => return *self.event.get_or_insert(false) |= hit,
            AssertType::Reachability if hit => "unreachable",
            AssertType::Always if hit && !condition => "always",
            _ => return,
        };
        if self.failure.as_ref().is_none_or(|failure| failure.is_excused) {
            self.failure = Some(assertion.failed(class, trial, log));
        }
    }
}

impl Assertion {
    fn failed(&self, class: &str, trial: &Trial<'_>, log: &LogFile) -> Failed {
        let Assertion { message, details, location, .. } = self;
        let place = format!("{}:{}", location["file"].as_str().unwrap_or("unknown"), location["begin_line"]);
        let mut sentence =
            format!("the `{class}` assertion {} failed on {} ({place})", trial.quoted(message), log.instance);
        if details.as_object().is_some_and(|details| !details.is_empty()) {
            sentence += &format!(" with {}", trial.quoted(&details.to_string()));
        }
        // NATS, for one, declares I/O errors unreachable.
        let excuse = trial.blamed_fault(&log.instance, &format!("{message} {details}"));
        sentence.extend(excuse.map(|excuse| format!(", which is expected {excuse}")));

        let signature = signature::new(CHECKER, class, message);
        let text = shorten(&format!("{message}\n{place}\n{details:#}"), DETAILS_CHARS_MAX);
        let lines = Vec::from_iter(text.lines().map(str::to_owned));
        let trace = trial.trace(&signature, &log.path.to_string_lossy(), &lines);
        Failed {
            finding: Finding { signature, class: class.into(), sentence },
            trace,
            is_excused: excuse.is_some(),
        }
    }
}
