//! The checks of a recorder, and their assertions.

use super::saved::{self, Encoded};
use super::snapshot::Snapshot;
use super::step_model::{MEMORY_MAX, StepModel, TIME_MAX};
use super::{Recorder, timeline};
use crate::models::catalogue::{self, CATALOGUE, Choices};
use crate::transactions::{self, Answers, Isolation, LEVELS, Objects, Step, TransactionVocabulary};
use crate::{check_all, lint};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::figure;
use elenchus_core::history::History;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::plain;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_core::workload::Vocabulary;
use serde::Serialize;
use std::fmt::Debug;
use std::hash::Hash;

impl<O, R> Recorder<O, R>
where
    O: Clone + Debug + PartialEq + Send + Sync,
    R: Clone + Debug + PartialEq + Send + Sync,
{
    /// Asserts that the operations are linearizable under your own model. `step` applies an operation to the
    /// state and returns its result, as a sequential implementation would. It must be deterministic, and
    /// accept operations in any order. [`Recorder::assert_model`] also takes keys and a budget.
    ///
    /// # Panics
    /// Unless the verdict is `valid`. The message has the counterexample, and names a new file in the temporary
    /// directory that `elenchus check --report` draws.
    #[track_caller]
    pub fn assert_linearizable<S>(&self, initial: S, step: impl Fn(&mut S, &O) -> R + Sync)
    where
        S: Clone + Debug + Eq + Hash + Send + Sync,
    {
        self.assert_model(&StepModel::new(initial, step));
    }

    /// As [`Recorder::assert_linearizable`], but returns the verdict.
    pub fn check_linearizable<S>(&self, initial: S, step: impl Fn(&mut S, &O) -> R + Sync) -> Verdict
    where
        S: Clone + Debug + Eq + Hash + Send + Sync,
    {
        self.check_model(&StepModel::new(initial, step))
    }

    /// Asserts that the operations are linearizable under a model.
    ///
    /// # Panics
    /// As [`Recorder::assert_linearizable`].
    #[track_caller]
    pub fn assert_model<S, K>(&self, model: &StepModel<'_, S, O, R, K>)
    where
        S: Clone + Debug + Eq + Hash + Send + Sync,
        K: Clone + Debug + Ord + Send + Sync,
    {
        let Snapshot { operations, gap } = self.snapshot(false);
        let verdict = unless(gap, model.check(&operations));
        if verdict.validity != Validity::Valid {
            fail(&verdict, "", Some(&as_text(&operations)), None, None);
        }
    }

    /// As [`Recorder::assert_model`], but returns the verdict.
    pub fn check_model<S, K>(&self, model: &StepModel<'_, S, O, R, K>) -> Verdict
    where
        S: Clone + Debug + Eq + Hash + Send + Sync,
        K: Clone + Debug + Ord + Send + Sync,
    {
        let Snapshot { operations, gap } = self.snapshot(false);
        unless(gap, model.check(&operations))
    }
}

impl<K: Clone + Serialize, V: Clone + Serialize, R: Clone + Serialize> Recorder<(&str, K, V), R> {
    /// Asserts that the operations are valid under a built-in model, such as `"register"` or `"fifo-queue"`. An
    /// operation is `(function, key, argument)`, and the key is `()` if there is only one object.
    ///
    /// # Panics
    /// As [`Recorder::assert_linearizable`].
    #[track_caller]
    pub fn assert_valid_as(&self, model: &str) {
        self.checked_as(model).assert(model, None);
    }

    /// As [`Recorder::assert_valid_as`], but returns the verdict.
    pub fn check_as(&self, model: &str) -> Verdict {
        self.checked_as(model).verdict
    }

    fn checked_as(&self, model: &str) -> Checked {
        let op = |(f, key, value): &(&str, K, V)| {
            Ok(((*f).to_owned(), Some(json(key)?).filter(|key| !key.is_nil()), json(value)?))
        };
        let checkers = catalogue::named(model)
            .ok_or_else(|| unknown_name("model", model, CATALOGUE.iter().map(|entry| entry.name)))
            .and_then(|entry| entry.checkers(&Choices::default()));
        let is_lock = catalogue::named(model).is_some_and(|entry| entry.functions.contains(&"acquire"));
        Checked::of(self.snapshot(is_lock), op, |_, result| json(result), checkers)
    }
}

impl Recorder<Vec<Step>, Answers> {
    /// Asserts that transactions satisfy an isolation level, such as `"serializable"`. The model is
    /// `"list-append"` or `"rw-register"`. A result has one list for each step: what a read saw, and an empty one
    /// for a write. Each client is a session.
    ///
    /// # Panics
    /// As [`Recorder::assert_linearizable`].
    #[track_caller]
    pub fn assert_isolation(&self, model: &str, level: &str) {
        self.checked_isolation(model, level)
            .assert(model, transactions::named(level).map(|level| level.name));
    }

    /// As [`Recorder::assert_isolation`], but returns the verdict.
    pub fn check_isolation(&self, model: &str, level: &str) -> Verdict {
        self.checked_isolation(model, level).verdict
    }

    fn checked_isolation(&self, model: &str, level: &str) -> Checked {
        const MODELS: [(&str, Objects); 2] =
            [("list-append", Objects::Lists), ("rw-register", Objects::Registers)];
        let Some((_, objects)) = MODELS.into_iter().find(|(name, _)| *name == model) else {
            return Checked::refused(unknown_name("model", model, MODELS.iter().map(|(name, _)| *name)));
        };
        let checkers = transactions::named(level)
            .ok_or_else(|| unknown_name("isolation level", level, LEVELS.iter().map(|level| level.name)))
            .map(|level| vec![Box::new(Isolation::new(objects, vec![level])) as Box<dyn Checker>]);
        let vocabulary = TransactionVocabulary(objects);
        let result = |steps: &Vec<Step>, answers: &Answers| {
            // The vocabulary would drop what does not fit, and that would not be checked.
            let fits = |(step, seen): (&Step, &Vec<i64>)| match step {
                Step::Read(_) => objects == Objects::Lists || seen.len() < 2,
                Step::Write(..) => seen.is_empty(),
            };
            match steps.len() == answers.len() && steps.iter().zip(answers).all(fits) {
                true => Ok(vocabulary.encode_ret(steps, answers)),
                false => Err(format!(
                    "{steps:?} returned {answers:?}; expected one list for each step: empty for a write, and with \
                     at most one value for a read of a register"
                )),
            }
        };
        let op = |steps: &Vec<Step>| Ok(("txn".into(), None, vocabulary.encode_op(steps).value));
        Checked::of(self.snapshot(false), op, result, checkers)
    }
}

/// Withdraws a pass if there is a gap. Nobody reads the warnings of a test that passes.
fn unless(gap: Option<String>, verdict: Verdict) -> Verdict {
    let why = match gap {
        _ if verdict.validity == Validity::Invalid => return verdict,
        Some(why) if verdict.validity == Validity::Valid || why == verdict.why => why,
        Some(why) => format!("{}; {why}", verdict.why),
        None if figure::ANSWERS_UNEXAMINED.of(&verdict).is_some() => {
            format!("{}. Leave these results out, or check them with your own model", verdict.why)
        }
        None => return verdict,
    };
    Verdict { validity: Validity::Unknown, why, ..verdict }
}

/// The verdict of built-in checkers, with the history if there is one.
struct Checked {
    verdict: Verdict,
    history: Option<History>,
}

impl Checked {
    fn of<O, R>(
        Snapshot { operations, gap }: Snapshot<O, R>,
        op: impl Fn(&O) -> Result<(String, Option<Value>, Value), String>,
        result: impl Fn(&O, &R) -> Result<Value, String>,
        checkers: Result<Vec<Box<dyn Checker>>, String>,
    ) -> Checked {
        match checkers.and_then(|checkers| Ok((checkers, encoded(&operations, op, result)?))) {
            Ok((checkers, history)) => {
                Checked { verdict: unless(gap, worst(checkers, &history)), history: Some(history) }
            }
            Err(why) => Checked::refused(why),
        }
    }

    fn refused(why: String) -> Checked {
        Checked { verdict: Verdict::new("check", Validity::Unknown, why), history: None }
    }

    #[track_caller]
    fn assert(&self, model: &str, level: Option<&str>) {
        if self.verdict.validity != Validity::Valid {
            fail(&self.verdict, "", self.history.as_ref(), Some(model), level);
        }
    }
}

fn worst(checkers: Vec<Box<dyn Checker>>, history: &History) -> Verdict {
    let mut verdict = match check_all(checkers, history, &Budget::new(TIME_MAX, MEMORY_MAX)) {
        Ok(verdicts) => {
            verdicts.into_iter().rev().max_by_key(|it| it.validity).expect("a model has a checker")
        }
        Err(malformed) => {
            let why = malformed.to_string().replace("recorded as fail", "completed with `refused()`");
            Checked::refused(format!("the history does not fit the model: {why}")).verdict
        }
    };
    let mut lints = lint::lint(history, lint::Habits::default());
    lints.retain(|lint| lint.mistake != lint::Mistake::WentOnAfterInfo);
    if let Some(warning) = lint::warning(history, &lints, &verdict).filter(|it| !verdict.why.contains(it)) {
        verdict.why = format!("{warning}; {}", verdict.why);
    }
    verdict
}

fn encoded<O, R>(
    operations: &[Operation<O, R>],
    encode_op: impl Fn(&O) -> Result<(String, Option<Value>, Value), String>,
    encode_result: impl Fn(&O, &R) -> Result<Value, String>,
) -> Result<History, String> {
    let encode = |it: &Operation<O, R>| -> Result<Encoded, String> {
        let outcome = match &it.outcome {
            Outcome::Ok(result) => Outcome::Ok(encode_result(&it.op, result)?),
            Outcome::Fail(Failure::Refused(saw)) => Outcome::Fail(Failure::Refused(
                saw.as_ref().map(|saw| encode_result(&it.op, saw)).transpose()?,
            )),
            Outcome::Fail(Failure::NotDone(cause)) => Outcome::not_done(cause.clone()),
            Outcome::Info(cause) => Outcome::info(cause.clone()),
        };
        let Operation { process, call, done, called, ended, .. } = *it;
        Ok(Operation { process, op: encode_op(&it.op)?, outcome, call, done, called, ended })
    };
    Ok(saved::history(operations.iter().map(encode).collect::<Result<_, _>>()?))
}

/// The history of operations that only the test can interpret.
pub(super) fn as_text<O: Debug, R: Debug>(operations: &[Operation<O, R>]) -> History {
    let text = |value: &dyn Debug| Value::str(&format!("{value:?}"));
    encoded(operations, |op| Ok(("call".into(), None, text(op))), |_, result| Ok(text(result)))
        .expect("every value has a text")
}

fn json(value: &impl Serialize) -> Result<Value, String> {
    serde_json::to_value(value)
        .map(plain::from_json)
        .map_err(|why| format!("a value has no JSON form: {why}"))
}

fn unknown_name<'a>(kind: &str, name: &str, known: impl Iterator<Item = &'a str>) -> String {
    format!("unknown {kind} `{name}`; expected one of {}", known.collect::<Vec<_>>().join(", "))
}

/// Fails the test. `details` are further lines, each after a line break.
#[track_caller]
pub(super) fn fail(
    verdict: &Verdict,
    details: &str,
    history: Option<&History>,
    model: Option<&str>,
    level: Option<&str>,
) -> ! {
    let message = timeline::with_verdict(verdict) + details;
    let flag =
        |name: &str, value: Option<&str>| value.map(|it| format!(" --{name} {it}")).unwrap_or_default();
    let flags = flag("model", model) + &flag("consistency", level);
    match history.filter(|history| !history.is_empty()).map(|history| saved::save(history, model, verdict)) {
        Some(Ok(path)) if verdict.validity == Validity::Unknown => {
            panic!("{message}\nthe history is in {}", path.display())
        }
        Some(Ok(path)) => {
            let path = path.with_extension("").display().to_string().replace('\'', r"'\''");
            panic!("{message}\nto draw the history: elenchus check '{path}.jsonl'{flags} --report '{path}'")
        }
        Some(Err(why)) => {
            panic!("{message}\ncannot save the history in {}: {why}", std::env::temp_dir().display())
        }
        None => panic!("{message}"),
    }
}
