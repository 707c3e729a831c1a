//! The `[scenario.NAME]` tables of a campaign file, and the library, which is written the same way.

use super::schedule;
use elenchus_core::process::NodeId;
use elenchus_nemeses::scenario::{Awaited, FaultTemplate, Interval, OTHERS, Scenario, Step};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::LazyLock;
use toml::{Spanned, Value};

/// Scenarios by name.
pub type Tables = BTreeMap<String, ScenarioTable>;

/// The word in `scenarios` that selects the whole library.
pub(crate) const LIBRARY: &str = "library";

const REPEAT_MAX: usize = 1_000;
const WRITES_MAX: u64 = 1_000_000_000;

/// One `[scenario.NAME]` table.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table `[scenario.NAME]` with `steps`")]
pub struct ScenarioTable {
    #[serde(default)]
    pub(crate) about: String,
    #[serde(default)]
    pub(crate) source: String,
    repeat: Option<Spanned<usize>>,
    steps: Spanned<Vec<Spanned<StepTable>>>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a step, such as { wait = \"write\" }")]
struct StepTable {
    fault: Option<Value>,
    #[serde(rename = "for")]
    lasts: Option<Interval>,
    ramp: Option<Interval>,
    heal: Option<String>,
    after: Option<Interval>,
    sleep: Option<Interval>,
    wait: Option<EventName>,
    count: Option<u64>,
    pattern: Option<String>,
    event: Option<String>,
    node: Option<NodeId>,
    timeout: Option<Interval>,
}

#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum EventName {
    NewLeader,
    Write,
    Log,
    Rejoin,
}

/// The scenarios that come with Elenchus.
#[derive(Deserialize)]
pub(crate) struct Builtin {
    #[serde(rename = "scenario")]
    pub library: Tables,
    /// These run only by name or in a hunt: they take long, or need more than `scenarios` has always assumed.
    pub extra: Tables,
}

pub(crate) static BUILTIN: LazyLock<Builtin> =
    LazyLock::new(|| toml::from_str(include_str!("scenarios.toml")).expect("a test reads the library"));

impl Builtin {
    pub fn all(&self) -> impl Iterator<Item = (&String, &ScenarioTable)> + Clone {
        self.library.iter().chain(&self.extra)
    }
}

/// The patterns of `[log-events]`, by name.
type Events = BTreeMap<String, Spanned<String>>;

impl ScenarioTable {
    /// Whether one of its steps injects the fault of this name.
    pub(super) fn injects(&self, name: &str) -> bool {
        let mut faults = self.steps.get_ref().iter().filter_map(|step| step.get_ref().fault.as_ref());
        faults.any(|fault| fault.get(name).is_some())
    }

    /// The scenario. An error has its position in the file.
    pub(crate) fn to_scenario(&self, name: &str, events: &Events) -> Result<Scenario, (usize, String)> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
        if name.is_empty() || name == LIBRARY || !name.chars().all(is_plain) {
            return Err((
                self.place(None),
                format!("a name has letters, digits, - and _, and is not `{LIBRARY}`"),
            ));
        }
        let repeat = match &self.repeat {
            Some(repeat) if !(1..=REPEAT_MAX).contains(repeat.get_ref()) => {
                return Err((repeat.span().start, format!("`repeat` must be from 1 to {REPEAT_MAX}")));
            }
            repeat => repeat.as_ref().map_or(1, |repeat| *repeat.get_ref()),
        };
        let step = |(at, table): (usize, &Spanned<StepTable>)| {
            let step = table.get_ref().clone().into_step(events);
            step.map_err(|why| (table.span().start, format!("step {}: {why}", at + 1)))
        };
        let steps: Vec<Step> = self.steps.get_ref().iter().enumerate().map(step).collect::<Result<_, _>>()?;
        if !steps.iter().any(|step| matches!(step, Step::Inject { .. })) {
            return Err((self.place(None), "it injects nothing: add a step with `fault`".into()));
        }
        Ok(Scenario::new(name, steps, repeat))
    }

    /// The position in the file of the step with this index, or of all steps.
    pub(crate) fn place(&self, step: Option<usize>) -> usize {
        step.and_then(|at| self.steps.get_ref().get(at)).map_or(self.steps.span(), Spanned::span).start
    }
}

impl StepTable {
    /// The planner supplies the faults of `fault = "any"`, which has none here.
    fn into_step(mut self, events: &Events) -> Result<Step, String> {
        let (step, others) = if let Some(fault) = self.fault.take() {
            let mut one_of = faults(fault)?;
            if !one_of.is_empty() && one_of.iter().all(|template| template.delay.is_some()) {
                let ramp = self.ramp.take();
                one_of.iter_mut().for_each(|template| template.ramp = ramp);
            }
            (
                Step::Inject { one_of, lasts: self.lasts.take() },
                "`fault` only takes `for`, and `ramp` with a packet delay such as \"2s\"",
            )
        } else if let Some(kind) = self.heal.take() {
            let kind = (kind != "all").then_some(kind);
            (Step::Heal { kind, after: self.after.take() }, "`heal` only takes `after`")
        } else if let Some(time) = self.sleep.take() {
            (Step::Sleep(time), "`sleep` takes no other key")
        } else if let Some(name) = self.wait.take() {
            let step = Step::Wait { event: self.event(name, events)?, timeout: self.timeout.take() };
            (
                step,
                "`wait` only takes `timeout`, `count` for writes, `node` for a rejoin, and `node` and either `pattern` or `event` for a log line",
            )
        } else {
            return Err("a step needs one of `fault`, `heal`, `sleep` and `wait`".into());
        };
        if self == StepTable::default() { Ok(step) } else { Err(others.into()) }
    }

    fn event(&mut self, name: EventName, events: &Events) -> Result<Awaited, String> {
        match name {
            EventName::NewLeader => Ok(Awaited::NewLeader),
            EventName::Rejoin => {
                Ok(Awaited::Rejoin(self.node.take().ok_or("`wait = \"rejoin\"` needs `node`")?))
            }
            EventName::Write => match self.count.take().unwrap_or(1) {
                count @ 1..=WRITES_MAX => Ok(Awaited::Writes(count)),
                _ => Err(format!("`count` must be from 1 to {WRITES_MAX}")),
            },
            EventName::Log => {
                let pattern = match self.event.take() {
                    Some(name) => {
                        events.get(&name).ok_or(format!("[log-events] has no {name:?}"))?.get_ref().clone()
                    }
                    None => {
                        self.pattern.take().ok_or("`wait = \"log\"` needs `pattern = 'REGEX'` or `event`")?
                    }
                };
                Ok(Awaited::Log { pattern, node: self.node.take() })
            }
        }
    }
}

fn faults(value: Value) -> Result<Vec<FaultTemplate>, String> {
    match value {
        Value::String(word) if word == "any" => Ok(Vec::new()),
        Value::Array(choices) if !choices.is_empty() => choices.into_iter().map(fault).collect(),
        one => Ok(vec![fault(one)?]),
    }
}

/// A fault as in `[[schedule]]`, except that the delay of packets can be an [`Interval`].
fn fault(value: Value) -> Result<FaultTemplate, String> {
    let Value::Table(mut words) = value else {
        return Err(
            "`fault` is a fault such as { kill = { nodes = \"leader\" } }, a list of them, or \"any\"".into(),
        );
    };
    let parameters = words.get_mut("packets").and_then(Value::as_table_mut);
    let written = parameters.and_then(|table| table.iter_mut().find_map(|(_, mode)| mode.get_mut("delay")));
    let delay = match written {
        Some(Value::String(text)) => Some(std::mem::replace(text, "1ms".into()).parse()?),
        _ => None,
    };
    Ok(FaultTemplate::new(schedule::read(&words, Some(&[NodeId::new(OTHERS)]))?, delay))
}
