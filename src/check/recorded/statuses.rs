//! The statuses and errors that made operations indeterminate, although they may be answers, such as `found`.

use super::flags::READS;
use super::input::Input;
use super::{markers, unused, zero_values};
use crate::check::job::{Job, NilReading};
use elenchus_checkers::linearizability::program::is_named_like_a_read;
use elenchus_core::event::{Index, Kind};
use elenchus_core::value::Value;
use std::collections::BTreeMap;

/// Statuses of any operation that has succeeded.
const SUCCESSES: &str = "found hit value done succeeded successful completed applied committed acked created updated \
    stored written deleted 200 201 204";
/// Statuses of a read that has certainly found nothing.
const ABSENCES: &str = "nil null none miss absent notfound keynotfound nosuchkey nokey errnokey";
/// Parts of the errors that may mean the same.
const PARTS_OF_ABSENCES: &str = "notfound nokey nosuchkey notexist empty norows missing keyerror redisnil";
/// Parts of the errors that are no answer, whatever value is recorded with them.
const PARTS_OF_FAILURES: &str = "time deadline err fail unknown indeterminate ambiguous maybe pending unavailable \
    refused reject abort cancel closed reset conn eof leader retry crash exception info true false";

/// What a status is most likely to mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    Success,
    Absence,
    /// It resembles "not found", but so does "quorum missing".
    PerhapsAbsence,
    Failure,
    Unclear,
}

/// A status of one function that no rule settles.
pub(super) struct Status<'h> {
    pub f: &'h str,
    pub error: &'h Value,
    /// The first event that has it.
    pub event: Index,
    pub meaning: Meaning,
}

pub(super) fn is_read(f: &str) -> bool {
    READS.contains(&f) || is_named_like_a_read(f)
}

/// The open statuses of a file. Jepsen's events have a type for their outcome, so their errors are only reasons.
pub(super) fn of(input: &Input) -> Vec<Status<'_>> {
    if input.habits.go.is_none() && input.mapping.is_empty() {
        return Vec::new();
    }
    let history = &input.recording.history;
    let mut found: BTreeMap<(&str, &Value), (Index, bool)> = BTreeMap::new();
    for event in history.annotated_events().filter(|it| it.kind == Kind::Info && !it.process.is_nemesis()) {
        let Some((error, call)) = event.error.zip(history.partner(event.index)) else { continue };
        let value = history.value(event.index);
        let (_, has_value) = found.entry((event.f, error)).or_insert((event.index, false));
        let is_placeholder = zero_values::is_zero(value) || *value == Value::Int(-1);
        *has_value |= !is_placeholder && value != history.value(call);
    }
    let open = found.into_iter().filter(|((f, error), _)| !input.mapping.settles_error(f, error));
    let status =
        |((f, error), (event, has_value))| Status { f, error, event, meaning: meaning(f, error, has_value) };
    open.map(status).collect()
}

fn meaning(f: &str, error: &Value, has_value: bool) -> Meaning {
    let text = error.as_text().map_or_else(|| error.to_string(), str::to_owned).to_ascii_lowercase();
    let word: String = text.chars().filter(char::is_ascii_alphanumeric).collect();
    let is_one_of = |words: &str| words.split(' ').any(|other| other == word);
    let has_one_of = |parts: &str| parts.split(' ').any(|part| word.contains(part));
    let is_http_error = word.parse().is_ok_and(|number: u16| (400..600).contains(&number));
    match () {
        () if is_one_of(SUCCESSES) => Meaning::Success,
        () if !is_read(f) => Meaning::Unclear,
        () if is_one_of(ABSENCES) => Meaning::Absence,
        () if word == "404" || has_one_of(PARTS_OF_ABSENCES) => Meaning::PerhapsAbsence,
        () if is_http_error || has_one_of(PARTS_OF_FAILURES) => Meaning::Failure,
        () if has_value => Meaning::Success,
        () => Meaning::Unclear,
    }
}

impl Status<'_> {
    /// The rule that gives it this meaning in its function.
    pub fn rule(&self, word: &str) -> String {
        format!("{}:{}={word}", self.f, self.written())
    }

    fn written(&self) -> String {
        let bare =
            self.error.as_text().filter(|text| text.chars().all(|c| c.is_ascii_alphabetic() || c == '_'));
        bare.map_or_else(|| self.error.to_string(), str::to_owned)
    }
}

/// The rules for the statuses whose meaning is clear.
pub(super) fn rules(input: &Input) -> Vec<String> {
    let statuses = of(input);
    let mut rules = Vec::new();
    for status in &statuses {
        let mut namesakes = statuses.iter().filter(|other| other.error == status.error);
        let rule = match status.meaning {
            Meaning::Success if namesakes.all(|other| other.meaning == Meaning::Success) => {
                format!("{}=ok", status.written())
            }
            Meaning::Success => status.rule("ok"),
            Meaning::Absence => status.rule("absent"),
            Meaning::PerhapsAbsence | Meaning::Failure | Meaning::Unclear => continue,
        };
        if !rules.contains(&rule) {
            rules.push(rule);
        }
    }
    rules
}

/// What has become of the reads of a file, if its mapping leaves none to check.
pub(super) fn lost_reads(job: &Job, input: &Input) -> Option<String> {
    let has_own_model = !job.model.as_deref().is_none_or(unused::is_built_in);
    let history = &input.recording.history;
    let ignored = markers::ignored(history).find(|(_, f)| is_read(input.mapping.function(f)));
    let statuses = Vec::from_iter(of(input).into_iter().filter(|status| is_read(status.f)));
    let answer = statuses.iter().find(|status| status.meaning == Meaning::Success);
    // One of the file's readings checks these.
    let has_absence =
        statuses.iter().any(|it| matches!(it.meaning, Meaning::Absence | Meaning::PerhapsAbsence));
    let is_mapped = !input.mapping.is_empty() || ignored.is_some() || answer.is_some();
    if !is_mapped
        || has_absence && answer.is_none() && !has_own_model
        || history.invocations().any(|call| observes(job, input, call, has_own_model))
    {
        return None;
    }
    if let Some(Status { f, error, event, .. }) = answer.or(statuses.first()) {
        let error = crate::terminal::shortened(&error.to_string()).to_string();
        return Some(format!("`{f}` counts as indeterminate because of the error {error} (event {event})"));
    }
    if let Some((event, f)) = ignored {
        return Some(format!("`{f}` is ignored (event {event})"));
    }
    let read =
        history.invocations().map(|call| history.event_without_value(call)).find(|call| is_read(call.f))?;
    Some(format!("no `{}` has a result", read.f))
}

/// Whether an operation has an answer that depends on the state.
fn observes(job: &Job, input: &Input, call: Index, has_own_model: bool) -> bool {
    let history = &input.recording.history;
    let Some(done) = history.partner(call) else { return false };
    let completion = history.event_without_value(done);
    if completion.kind != Kind::Ok {
        return is_read(completion.f) && history.event(done).is_refusal();
    }
    let nil_is_no_result =
        job.nil_reads.map_or(input.habits.has_unknown_reads, |it| it == NilReading::Nothing);
    if completion.f == "read" && history.has_nil_value(done) && nil_is_no_result && !has_own_model {
        return false;
    }
    // The user's model may check the result of any function.
    let has_own_result = || {
        let result = history.value(done);
        !matches!(result, Value::Nil | Value::Bool(_))
            && result.as_text().is_none()
            && result != history.value(call)
    };
    is_read(completion.f)
        || matches!(completion.f, "acquire" | "txn" | "watch")
        || has_own_model && has_own_result()
}
