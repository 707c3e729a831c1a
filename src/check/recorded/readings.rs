//! The ways to read a file that leaves something open. Each is checked, and there is a verdict only if they agree.
//!
//! What the results of updates mean is a question for the model (`checkers/src/models/results/`).

use super::flags::READS;
use super::input::Input;
use super::statuses::{self, Meaning, Status};
use crate::check::job::{Job, NilReading};
use elenchus_core::access::Access;
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::History;
use elenchus_core::mapping::Mapping;
use elenchus_core::value::Value;
use std::collections::BTreeSet;

/// The most readings that are checked.
const READINGS_MAX: usize = 32;
/// The models of which Knossos has none, so that its convention for reads of nil is only a guess.
const BEYOND_KNOSSOS: [&str; 5] = ["kv", "set", "set-full", "grow-only-set", "append-log"];

/// One way to read a file.
#[derive(Clone, Debug, Default)]
pub(super) struct Reading {
    /// The flags that select it.
    pub flags: Vec<String>,
    /// The rules that do the same to the history as it was read.
    rules: Vec<String>,
    nil_reads: Option<NilReading>,
}

impl Reading {
    fn of_rule(rule: String) -> Reading {
        Reading { flags: vec![format!("--map {}", quoted(&rule))], rules: vec![rule], nil_reads: None }
    }

    fn of_nil_reads(word: &str, nil_reads: NilReading) -> Reading {
        Reading { flags: vec![format!("--nil-reads {word}")], rules: Vec::new(), nil_reads: Some(nil_reads) }
    }

    fn and(&self, other: &Reading) -> Reading {
        Reading {
            flags: [&self.flags[..], &other.flags].concat(),
            rules: [&self.rules[..], &other.rules].concat(),
            nil_reads: self.nil_reads.or(other.nil_reads),
        }
    }

    /// The job and the file as they are with this reading.
    pub fn applied(&self, job: &Job, input: &Input) -> Result<(Job, Input), String> {
        let mapping = Mapping::parse(&self.rules).map_err(|error| error.to_string())?;
        let named = mapping.translate_names(&input.recording.history).map_err(|error| error.to_string())?;
        let history = mapping.translate_values(&named).map_err(|error| error.to_string())?;
        let mut input = input.with_history(history.into_owned());
        input.habits.settle_absence(&mapping);
        Ok((Job { nil_reads: job.nil_reads.or(self.nil_reads), ..job.clone() }, input))
    }
}

/// A rule as a shell needs it.
pub(super) fn quoted(rule: &str) -> String {
    let is_plain = rule.chars().all(|c| c.is_ascii_alphanumeric() || "-_:=,./".contains(c));
    if is_plain { rule.into() } else { format!("'{}'", rule.replace('\'', r"'\''")) }
}

/// The readings of a file.
pub(super) struct Readings {
    /// The first one checks the most. There are none if nothing is open.
    pub all: Vec<Reading>,
    /// Whether a history that passes with the first one passes with all.
    pub first_implies_all: bool,
    /// What is open, each as a phrase.
    pub subjects: Vec<String>,
}

/// Something that a file leaves open.
struct Question {
    subject: String,
    answers: Vec<Reading>,
    /// Whether the first answer only adds constraints to the others.
    is_nested: bool,
}

/// The readings of a file. An error says which flags would make them fewer.
pub(super) fn of(job: &Job, input: &Input) -> Result<Readings, String> {
    let is_built_in = job.model.as_deref().is_none_or(super::unused::is_built_in);
    let mut questions = Vec::new();
    if is_built_in && input.sessions.is_none() {
        questions.extend(refusals(input));
        questions.extend(statuses_of_reads(input));
        questions.extend(number_two(input));
        questions.extend(nil_reads(job, input));
    }
    let mut all = Vec::from_iter((!questions.is_empty()).then(Reading::default));
    for question in &questions {
        all = all
            .iter()
            .flat_map(|earlier| question.answers.iter().map(|answer| earlier.and(answer)))
            .collect();
        if all.len() > READINGS_MAX {
            let choices = questions.iter().map(|question| {
                let flags: Vec<String> =
                    question.answers.iter().map(|answer| answer.flags.join(" ")).collect();
                flags.join(" or ")
            });
            let choices = choices.collect::<Vec<_>>().join("; ");
            return Err(format!("the file can be read in more than {READINGS_MAX} ways; choose {choices}"));
        }
    }
    let first_implies_all = questions.iter().all(|question| question.is_nested);
    Ok(Readings {
        all,
        first_implies_all,
        subjects: questions.into_iter().map(|question| question.subject).collect(),
    })
}

/// The invocation and the completion of each successful operation.
pub(super) fn successes(history: &History) -> impl Iterator<Item = (Index, Index)> {
    let completions = history.invocations().filter_map(|call| Some((call, history.partner(call)?)));
    completions.filter(|(_, done)| history.kind(*done) == Kind::Ok)
}

/// A refused read or delete may have found nothing. Go programs write both that and a failure as `Ok: false`, and leave
/// the field false where it means nothing.
fn refusals(input: &Input) -> Vec<Question> {
    let history = &input.recording.history;
    let is_go = input.habits.go.is_some();
    let refusals = history.annotated_events().filter(|event| event.is_refusal());
    let without_value =
        refusals.filter(|event| event.error.and_then(Value::as_items).is_some_and(|error| error.len() == 1));
    let functions: BTreeSet<&str> = without_value.map(|event| event.f).collect();
    let question = |f: &str| {
        let may_find_nothing =
            matches!(f, "get" | "read" | "delete") || is_go && (READS.contains(&f) || f == "contains");
        let is_blind = f != "cas" && Access::of(f, &Value::Nil, None) == Access::Write;
        let may_be_unset =
            is_go && is_blind && successes(history).all(|(call, _)| history.event_without_value(call).f != f);
        // A set refuses to add an element that it has, and to remove one that it lacks.
        let may_observe = is_go && matches!(f, "add" | "remove");
        let words =
            [("absent", may_find_nothing), ("refused", may_observe), ("ok", may_be_unset), ("failed", true)];
        let words = words.into_iter().filter(|(_, is_plausible)| *is_plausible);
        let answers: Vec<Reading> =
            words.map(|(word, _)| Reading::of_rule(format!("{f}:refused={word}"))).collect();
        let subject =
            if is_go { format!("`Ok: false` means in `{f}`") } else { format!("a refused `{f}` means") };
        (answers.len() > 1).then(|| Question {
            subject: format!("what {subject}"),
            answers,
            is_nested: !may_be_unset,
        })
    };
    functions.into_iter().filter(|f| !input.mapping.settles_refusals(f)).filter_map(question).collect()
}

/// A read that has found a value, or found nothing, may say so with a status that otherwise makes it indeterminate.
fn statuses_of_reads(input: &Input) -> Vec<Question> {
    let question = |status: Status<'_>| {
        let answer = match status.meaning {
            _ if !statuses::is_read(status.f) => return None,
            Meaning::Success => "ok",
            Meaning::Absence | Meaning::PerhapsAbsence if input.habits.go.is_some() => "absent",
            _ => return None,
        };
        Some(Question {
            subject: format!("what the error {} of `{}` means", status.error, status.f),
            answers: [answer, "indeterminate"].map(|word| Reading::of_rule(status.rule(word))).into(),
            is_nested: true,
        })
    };
    statuses::of(input).into_iter().filter_map(question).collect()
}

/// Function 2 is an append in the MIT labs, and a delete in many other programs. Only an append needs an argument.
fn number_two(input: &Input) -> Option<Question> {
    input.habits.go.as_ref().filter(|go| go.has_guessed_append)?;
    let history = &input.recording.history;
    let has_argument = |f: &str| {
        let mut calls = history.invocations().map(|call| history.event(call));
        calls.any(|call| call.f == f && !super::zero_values::is_zero(call.value))
    };
    // Some generators give every operation a value.
    if has_argument("append") && !has_argument("get") {
        return None;
    }
    let answer =
        |f: &str| Reading { rules: vec![format!("append={f}")], ..Reading::of_rule(format!("2={f}")) };
    Some(Question {
        subject: "what function 2 is".into(),
        answers: ["delete", "append"].map(answer).into(),
        is_nested: false,
    })
}

/// In EDN, a read of nil is one without a result for Knossos, and one of an absent key or an empty set for others.
fn nil_reads(job: &Job, input: &Input) -> Option<Question> {
    if job.nil_reads.is_some() || !input.habits.has_unknown_reads {
        return None;
    }
    let history = &input.recording.history;
    let reads = || {
        successes(history).filter(|(call, _)| matches!(history.event_without_value(*call).f, "get" | "read"))
    };
    let is_beyond_knossos = match &job.model {
        Some(model) => BEYOND_KNOSSOS.contains(&model.as_str()),
        None => {
            let functions = input.functions();
            let is_collection =
                |(_, done)| !matches!(*history.uncached_value(done), Value::Nil | Value::Int(_));
            functions.contains("get")
                || ["add", "append"].iter().any(|f| functions.contains(f)) && reads().any(is_collection)
        }
    };
    (is_beyond_knossos && reads().any(|(_, done)| history.has_nil_value(done))).then(|| Question {
        subject: "what a read of nil means".into(),
        answers: vec![
            Reading::of_nil_reads("saw", NilReading::Saw),
            Reading::of_nil_reads("nothing", NilReading::Nothing),
        ],
        is_nested: true,
    })
}
