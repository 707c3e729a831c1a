//! The requests to a model's process, and what it has answered since its last `reset`.
//!
//! States and operations are numbers here. Each step is asked once, in a batch with all others that are wanted.

use super::calls::Call;
use elenchus_core::budget::Budget;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::program::{self, Connection, Part, TestProgram, Trouble, one_line};
use elenchus_core::value::Value;
use rustc_hash::FxHashMap;
use serde::Deserialize;
use serde::de::{self, DeserializeOwned, IgnoredAny};
use std::fmt::{self, Write};
use std::time::Duration;

/// The most steps or operations in one request.
const BATCH_MAX: usize = 1_024;
/// How long a request may take. The libraries report a hanging step sooner, with its traceback.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);
/// A request may outlast the deadline by this much, which saves starting another process for the next check.
const GRACE: Duration = Duration::from_millis(300);
/// What a state is assumed to take in the model's process.
const STATE_BYTES: usize = 1_024;
/// The longest text of a state, in characters.
const STATE_TEXT_MAX: usize = 600;

/// A state, and an operation that is applied to it.
pub(super) type Step = (u32, u32);

/// Why the model cannot be asked any further.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    OutOfTime,
    /// It cannot be trusted. The text continues "the model …".
    Broken(String),
}

/// The states that can follow a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Next {
    Impossible,
    One(u32),
    /// The model has listed them, and so has thought about the choices, even if there is only one.
    AnyOf(Box<[u32]>),
}

impl Next {
    pub fn states(&self) -> &[u32] {
        match self {
            Next::Impossible => &[],
            Next::One(state) => std::slice::from_ref(state),
            Next::AnyOf(states) => states,
        }
    }
}

/// The descriptions of some states and operations.
#[derive(Deserialize)]
pub(super) struct Shown {
    pub states: Vec<String>,
    pub operations: Vec<Option<String>>,
}

/// How the model gets a recorded operation.
#[derive(Clone)]
pub(super) enum Variant {
    AsRecorded,
    /// Indeterminate, and without a partial result.
    Indeterminate,
    Returning(Value),
}

struct Defined<'s> {
    call: &'s Call,
    outcome: &'s Outcome<Value>,
    variant: Variant,
}

impl Defined<'_> {
    /// Its definition or its text.
    fn written(&self, write: fn(&Call, &Outcome<Value>) -> String) -> String {
        let outcome = match &self.variant {
            Variant::AsRecorded => return write(self.call, self.outcome),
            Variant::Indeterminate => Outcome::info("made up"),
            Variant::Returning(result) => Outcome::Ok(result.clone()),
        };
        write(&Call { partial: None, ..self.call.clone() }, &outcome)
    }
}

/// An error that the model has reported, with its position among the steps.
type ModelError = (String, Option<usize>);

pub(super) struct Session<'s> {
    program: &'s dyn TestProgram,
    connection: &'s mut dyn Connection,
    budget: &'s Budget,
    /// The states in which a key may begin.
    pub initial: Vec<u32>,
    operations: Vec<Defined<'s>>,
    /// How many of these the process knows.
    defined: usize,
    /// `None` while a step is only wanted.
    answers: FxHashMap<Step, Option<Next>>,
    wanted: Vec<Step>,
    /// The wanted steps that may never occur in any order of the operations.
    speculative: Vec<Step>,
    /// Whether the model has failed on one of those.
    pub refuses_speculation: bool,
    /// The answered steps, in the order in which they were asked.
    log: Vec<Step>,
    states: u32,
}

impl<'s> Session<'s> {
    pub fn begin(
        program: &'s dyn TestProgram,
        connection: &'s mut dyn Connection,
        budget: &'s Budget,
    ) -> Result<Session<'s>, Stop> {
        let mut session = Session {
            program,
            connection,
            budget,
            initial: vec![0],
            operations: Vec::new(),
            defined: 0,
            answers: FxHashMap::default(),
            wanted: Vec::new(),
            speculative: Vec::new(),
            refuses_speculation: false,
            log: Vec::new(),
            states: 1,
        };
        let answer: serde_json::Value =
            session.request(r#"{"op":"reset"}"#).map_err(|trouble| session.stop(trouble))?;
        // Any other answer only acknowledges the request.
        if let Ok(initial) = Vec::<u32>::deserialize(answer)
            && !initial.is_empty()
        {
            session.initial = initial;
        }
        Ok(session)
    }

    /// Numbers an operation. The process gets it with the next request.
    pub fn define(&mut self, call: &'s Call, outcome: &'s Outcome<Value>) -> u32 {
        self.operations.push(Defined { call, outcome, variant: Variant::AsRecorded });
        self.operations.len() as u32 - 1
    }

    /// Numbers an operation that differs from this one only in its outcome.
    pub fn vary(&mut self, number: u32, variant: Variant) -> u32 {
        let (call, outcome) = self.operation(number);
        self.operations.push(Defined { call, outcome, variant });
        self.operations.len() as u32 - 1
    }

    /// An operation as it was recorded.
    pub fn operation(&self, number: u32) -> (&'s Call, &'s Outcome<Value>) {
        let Defined { call, outcome, .. } = self.operations[number as usize];
        (call, outcome)
    }

    pub fn is_as_recorded(&self, number: u32) -> bool {
        matches!(self.operations[number as usize].variant, Variant::AsRecorded)
    }

    /// The answer to a step, if it was asked.
    pub fn known(&self, step: Step) -> Option<&Next> {
        self.answers.get(&step)?.as_ref()
    }

    /// The same, but [`Session::ask_wanted`] will ask an unknown step.
    pub fn want(&mut self, step: Step, is_speculative: bool) -> Option<&Next> {
        let wanted = if is_speculative { &mut self.speculative } else { &mut self.wanted };
        let add = || {
            wanted.push(step);
            None
        };
        self.answers.entry(step).or_insert_with(add).as_ref()
    }

    /// The steps that were asked, with their answers.
    pub fn answered(&self) -> impl DoubleEndedIterator<Item = (Step, &Next)> {
        self.log.iter().filter_map(|step| Some((*step, self.known(*step)?)))
    }

    /// An estimate of the memory that the answers take, here and in the process.
    pub fn bytes(&self) -> usize {
        2 * self.answers.capacity() * size_of::<(Step, Next)>() + self.states as usize * STATE_BYTES
    }

    pub fn ask_wanted(&mut self) -> Result<(), Stop> {
        let steps = std::mem::take(&mut self.wanted);
        for batch in steps.chunks(BATCH_MAX) {
            let answers = self.ask(batch)?;
            self.remember(batch, answers)?;
        }

        let steps = std::mem::take(&mut self.speculative);
        if let Some(answers) = self.probe(&steps)? {
            return self.remember(&steps, answers);
        }
        // A search that needs one of them will want it again.
        self.refuses_speculation = true;
        for step in &steps {
            self.answers.remove(step);
        }
        self.log.extend(steps);
        Ok(())
    }

    fn remember(&mut self, steps: &[Step], answers: Vec<Next>) -> Result<(), Stop> {
        for (step, next) in steps.iter().zip(answers) {
            self.refuse_changing_refusal(*step, &next)?;
            self.answers.insert(*step, Some(next));
            self.log.push(*step);
        }
        Ok(())
    }

    /// Asks steps without remembering their answers.
    pub fn ask(&mut self, steps: &[Step]) -> Result<Vec<Next>, Stop> {
        self.try_ask(steps)?
            .map_err(|(message, at)| self.failed_at(at.and_then(|at| steps.get(at)), &message))
    }

    /// The same for steps that the model need not handle: `None` if it reports an error.
    pub fn probe(&mut self, steps: &[Step]) -> Result<Option<Vec<Next>>, Stop> {
        Ok(self.try_ask(steps)?.ok())
    }

    /// The result of the model's key function for each operation.
    pub fn keys(&mut self) -> Result<Vec<serde_json::Value>, Stop> {
        self.send_operations()?;
        let numbers = Vec::from_iter(0..self.operations.len() as u32);
        let mut keys = Vec::new();
        for batch in numbers.chunks(BATCH_MAX) {
            let request = format!(r#"{{"op":"keys","operations":{batch:?}}}"#);
            match self.request::<Vec<serde_json::Value>>(&request) {
                Ok(some) if some.len() == batch.len() => keys.extend(some),
                Ok(some) => return Err(miscounted(some.len(), batch.len())),
                Err(Trouble::Error { message, at: Some(at) }) if at < batch.len() => {
                    let text = self.text(batch[at]);
                    return Err(Stop::Broken(format!("failed to give the key of `{text}`: {message}")));
                }
                Err(trouble) => return Err(self.stop(trouble)),
            }
        }
        Ok(keys)
    }

    pub fn show(&mut self, states: &[u32], operations: &[u32]) -> Result<Shown, Stop> {
        self.send_operations()?;
        let request = format!(r#"{{"op":"show","states":{states:?},"operations":{operations:?}}}"#);
        let shown: Shown = self.request(&request).map_err(|trouble| self.stop(trouble))?;
        if shown.states.len() != states.len() || shown.operations.len() != operations.len() {
            return Err(miscounted(
                shown.states.len() + shown.operations.len(),
                states.len() + operations.len(),
            ));
        }
        let harmless = |text: &String| one_line(text, STATE_TEXT_MAX);
        Ok(Shown {
            states: shown.states.iter().map(harmless).collect(),
            operations: shown.operations.iter().map(|text| text.as_ref().map(harmless)).collect(),
        })
    }

    /// An operation, for a message.
    pub fn text(&self, operation: u32) -> String {
        self.operations[operation as usize].written(Call::text)
    }

    /// A step, for a message. The process may be unable to describe the state.
    pub fn step_text(&mut self, (state, operation): Step) -> String {
        let shown = self.show(&[state], &[]).ok().and_then(|mut shown| shown.states.pop());
        let place = shown.map(|state| format!(" in the state `{state}`")).unwrap_or_default();
        format!("`{}`{place}", self.text(operation))
    }

    fn request<T: DeserializeOwned>(&mut self, request: &str) -> Result<T, Trouble> {
        program::ask(self.connection, request, request_limit(self.budget))
    }

    fn send_operations(&mut self) -> Result<(), Stop> {
        while self.defined < self.operations.len() {
            let end = self.operations.len().min(self.defined + BATCH_MAX);
            let request = define_request(&self.operations[self.defined..end]);
            self.request::<IgnoredAny>(&request).map_err(|trouble| self.stop(trouble))?;
            self.defined = end;
        }
        Ok(())
    }

    fn try_ask(&mut self, steps: &[Step]) -> Result<Result<Vec<Next>, ModelError>, Stop> {
        self.send_operations()?;
        let mut answers = Vec::with_capacity(steps.len());
        for batch in steps.chunks(BATCH_MAX) {
            match self.request::<Vec<Next>>(&step_request(batch)) {
                Ok(some) if some.len() == batch.len() => answers.extend(some),
                Ok(some) => return Err(miscounted(some.len(), batch.len())),
                Err(Trouble::Error { message, at }) => {
                    return Ok(Err((message, at.map(|at| at.saturating_add(answers.len())))));
                }
                Err(trouble) => return Err(self.stop_in(batch, trouble)),
            }
        }
        let last = answers.iter().flat_map(Next::states).max();
        self.states = self.states.max(last.map_or(0, |last| last.saturating_add(1)));
        Ok(Ok(answers))
    }

    /// A model that ignores the result would apply an operation that the store has refused.
    fn refuse_changing_refusal(&mut self, step: Step, next: &Next) -> Result<(), Stop> {
        let is_refusal = self.is_as_recorded(step.1)
            && matches!(self.operation(step.1).1, Outcome::Fail(Failure::Refused(_)));
        if !is_refusal || !matches!(next, Next::One(state) if *state != step.0) {
            return Ok(());
        }
        Err(Stop::Broken(format!(
            "returned another state for {}, although a refused operation has no effect; return the same state if the \
             refusal is possible in it",
            self.step_text(step)
        )))
    }

    fn failed_at(&mut self, step: Option<&Step>, message: &str) -> Stop {
        Stop::Broken(match step {
            Some(step) => format!("failed on {}: {message}", self.step_text(*step)),
            None => format!("failed: {message}"),
        })
    }

    fn stop(&self, trouble: Trouble) -> Stop {
        match trouble {
            Trouble::Silent if self.budget.is_over() => Stop::OutOfTime,
            Trouble::Silent => {
                Stop::Broken(format!("did not answer within {} s", REQUEST_TIME_MAX.as_secs()))
            }
            Trouble::Gone(how) => Stop::Broken(how),
            Trouble::Error { message, .. } => Stop::Broken(format!("failed: {message}")),
        }
    }

    /// The same for a process that was lost during a batch, with the step that is to blame.
    fn stop_in(&self, batch: &[Step], trouble: Trouble) -> Stop {
        match self.stop(trouble) {
            Stop::Broken(how) => match self.find_fatal_step(batch) {
                Some((_, operation)) => {
                    Stop::Broken(format!("failed on `{}`: it {how}", self.text(operation)))
                }
                None => Stop::Broken(how),
            },
            stop => stop,
        }
    }

    /// Repeats the session in a new process, and the last batch one step at a time.
    fn find_fatal_step(&self, batch: &[Step]) -> Option<Step> {
        let mut connection = self.program.start(Part::Model).ok()?;
        let mut succeeds = |request: String| {
            program::ask::<IgnoredAny>(&mut *connection, &request, request_limit(self.budget)).is_ok()
        };
        let definitions = self.operations.chunks(BATCH_MAX).map(define_request);
        let mut earlier = definitions.chain(self.log.chunks(BATCH_MAX).map(step_request));
        if !earlier.all(&mut succeeds) {
            return None;
        }
        let fatal = batch.iter().find(|step| !succeeds(step_request(&[**step])));
        if self.budget.is_over() { None } else { fatal.copied() }
    }
}

fn request_limit(budget: &Budget) -> Duration {
    budget.remaining().map_or(REQUEST_TIME_MAX, |left| left.saturating_add(GRACE).min(REQUEST_TIME_MAX))
}

fn miscounted(answers: usize, questions: usize) -> Stop {
    Stop::Broken(format!("gave {answers} answers to a request for {questions}"))
}

fn define_request(operations: &[Defined<'_>]) -> String {
    let definitions = Vec::from_iter(operations.iter().map(|operation| operation.written(Call::definition)));
    format!(r#"{{"op":"define","operations":[{}]}}"#, definitions.join(","))
}

fn step_request(steps: &[Step]) -> String {
    let list = |part: fn(&Step) -> u32| {
        let mut numbers = String::with_capacity(6 * steps.len());
        steps.iter().for_each(|step| _ = write!(numbers, "{},", part(step)));
        numbers.pop();
        numbers
    };
    format!(r#"{{"op":"step","states":[{}],"operations":[{}]}}"#, list(|step| step.0), list(|step| step.1))
}

/// An untagged enum would buffer every answer, and could not say what it expects.
impl<'de> Deserialize<'de> for Next {
    fn deserialize<D: de::Deserializer<'de>>(deserializer: D) -> Result<Next, D::Error> {
        struct Visitor;
        impl<'de> de::Visitor<'de> for Visitor {
            type Value = Next;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("null, the number of a state, or a list of such numbers")
            }

            fn visit_unit<E: de::Error>(self) -> Result<Next, E> {
                Ok(Next::Impossible)
            }

            fn visit_u64<E: de::Error>(self, number: u64) -> Result<Next, E> {
                u32::try_from(number).map(Next::One).map_err(E::custom)
            }

            fn visit_seq<A: de::SeqAccess<'de>>(self, items: A) -> Result<Next, A::Error> {
                let mut states = Vec::<u32>::deserialize(de::value::SeqAccessDeserializer::new(items))?;
                states.sort_unstable();
                states.dedup();
                Ok(Next::AnyOf(states.into()))
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}
