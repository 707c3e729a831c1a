//! The model of a custom workload: its checkers, and whether the operations fit it.

use super::argument::{Replies, Source};
use super::{CustomSpec, OperationSpec};
use crate::set::EVENTUAL;
use elenchus_checkers::bank::RecordedBank;
use elenchus_checkers::consistency;
use elenchus_checkers::linearizability::program::ProgramModel;
use elenchus_checkers::linearizability::{self, Subject};
use elenchus_checkers::models::catalogue::{self, CATALOGUE, Choices, Entry};
use elenchus_checkers::models::results::{self, LINEARIZABLE_BANK};
use elenchus_checkers::models::table::Table;
use elenchus_checkers::transactions::{self, Isolation, Objects};
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Checker, Unwatched, Watch};
use elenchus_core::event::{Event, Kind};
use elenchus_core::figure;
use elenchus_core::history::{EventRef, History, Malformed};
use elenchus_core::mapping::{Mapping, ResultMeaning};
use elenchus_core::model::Model as _;
use elenchus_core::plain::from_json;
use elenchus_core::process::Process;
use elenchus_core::program::{StoredProgram, TestProgram};
use elenchus_core::random::Seed;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_core::workload::Vocabulary;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

/// The models whose operations depend on earlier ones in a way that a list cannot express.
const UNSUPPORTED: [&str; 7] =
    ["long-fork", "guarded-set", "fenced-guarded-set", "watch", "versioned-kv", "revisions", "lease"];
/// The models that are checked by isolation levels.
const TRANSACTIONS: [&str; 3] = ["list-append", "rw-register", "predicate"];
/// The operations of built-in models whose answers need not say anything about the state.
const BLIND: [&str; 14] = [
    "write",
    "put",
    "append",
    "delete",
    "add",
    "inc",
    "increment",
    "dec",
    "decrement",
    "reset",
    "enqueue",
    "push",
    "insert",
    "transfer",
];
/// What to do if no built-in model fits.
pub const OWN_MODELS: &str = "for other operations, write a step function in FILE.py, FILE.go or FILE.java \
    (docs/guides/own-operations.md), or a table in FILE.toml";
/// How many arguments of each operation are tried on the model.
const SAMPLES: usize = 64;

/// A model. A table is stored whole, so that a trial can be checked without its campaign.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Model {
    /// A model of the catalogue, by name.
    BuiltIn(String),
    /// The text of a transition table.
    Table(String),
    /// The user's program, with a copy of its sources.
    Program(StoredProgram),
}

/// Why a model cannot check a workload, by the key at fault.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ModelError {
    /// `model`
    #[error("{0}")]
    Model(String),
    /// `initial`
    #[error("{0}")]
    Initial(String),
    /// `map`
    #[error("{0}")]
    Map(String),
    /// `consistency`
    #[error("{0}")]
    Consistency(String),
    /// The operation at this position of [`CustomSpec::all`].
    #[error("{1}")]
    Operation(usize, String),
}

impl CustomSpec {
    /// Refuses a workload that its model cannot check, or would pass without examining anything.
    pub fn check_model(&self, consistency: Option<&str>) -> Result<(), ModelError> {
        let mapping = self.mapping()?;
        let checkers = self.model_checkers(consistency, &mapping)?;
        let is_checked = |operation: &&OperationSpec| !mapping.ignores(operation.f.name());
        let functions =
            || self.all().filter(is_checked).map(|operation| mapping.function(operation.f.name()));
        let misfit = |fits: &dyn Fn(&OperationSpec) -> Result<(), String>| {
            let check = |(at, operation)| fits(operation).map_err(|why| ModelError::Operation(at, why));
            // What a reply will be is not known yet.
            let can_be_drawn = |operation: &OperationSpec| operation.value.sources().is_empty();
            let operations = self.all().enumerate();
            operations
                .filter(|(_, operation)| is_checked(operation) && can_be_drawn(operation))
                .try_for_each(check)
        };
        match &self.model {
            None if !mapping.is_empty() => Err(ModelError::Map("it needs a `model`".into())),
            None | Some(Model::Program(_)) => Ok(()),
            Some(Model::BuiltIn(name)) => {
                let entry = entry(name)?;
                misfit(&|operation| fits_entry(entry, &checkers, operation, &mapping))?;
                if self.generator.is_some() {
                    return Ok(());
                }
                if functions().all(|f| BLIND.contains(&f)) && !states_results(&mapping) {
                    let reads = entry.functions.iter().filter(|f| !BLIND.contains(f)).copied();
                    let reads = reads.collect::<Vec<_>>().join(", ");
                    let why = format!(
                        "no operation observes the state, so nothing is checked; add one of: {reads}"
                    );
                    return Err(ModelError::Model(why));
                }
                match entry.needs.iter().find(|need| functions().all(|f| f != **need)) {
                    Some(f) => Err(ModelError::Model(format!("the model {name} needs the operation `{f}`"))),
                    None => Ok(()),
                }
            }
            Some(Model::Table(text)) => {
                let table = table(text)?;
                misfit(&|operation| fits_table(&table, operation, &mapping))?;
                let has_many_keys = self.keys.get() > 1 || self.operations_per_key.is_some();
                if has_many_keys && !separates_keys(&table) {
                    let why = "a workload with several keys needs a table with `partition = \"key\"`";
                    return Err(ModelError::Model(why.into()));
                }
                Ok(())
            }
        }
    }

    /// The checker that runs the model program. [`Workload::checkers`](elenchus_core::workload::Workload::checkers) has
    /// one of the same name in its place, which runs nothing, since a plan may come from anybody.
    pub fn program_checker(&self, program: Arc<dyn TestProgram>) -> Box<dyn Checker> {
        let mapping = self.mapping().unwrap_or_default();
        let declared = |operation: &OperationSpec| {
            Some((mapping.function(operation.f.name()).into(), !operation.write?))
        };
        let model = ProgramModel::new(program, Subject::Trial, self.all().filter_map(declared).collect());
        Box::new(Lenient { checker: Ok(Box::new(model.with_mapping(&mapping))), mapping })
    }

    pub(super) fn mapping(&self) -> Result<Mapping, ModelError> {
        Mapping::parse(&self.map).map_err(|error| ModelError::Map(error.to_string()))
    }

    /// The checkers of a history that the mapping has translated.
    fn model_checkers(
        &self,
        consistency: Option<&str>,
        mapping: &Mapping,
    ) -> Result<Vec<Box<dyn Checker>>, ModelError> {
        let initial = self.initial.clone().map(from_json);
        let choices = Choices { initial, subject: Subject::Trial, ..Choices::default() };
        let unfit = || {
            ModelError::Consistency(format!(
                "`{}` does not apply to this model: weaker conditions apply to register and cas-register, \
                 isolation levels to list-append and rw-register, and eventual to set",
                consistency.unwrap_or_default()
            ))
        };
        let with_results = |entry: &Entry| {
            let first = (entry.checker)(&choices).map_err(ModelError::Initial)?;
            entry.checkers_around(first, &choices, mapping).map_err(ModelError::Map)
        };
        match (&self.model, consistency) {
            (Some(Model::BuiltIn(name)), None) if name == LINEARIZABLE_BANK => {
                let bank = RecordedBank::new(choices.initial.as_ref()).map_err(ModelError::Initial)?;
                let machine = results::with_results(
                    LINEARIZABLE_BANK,
                    bank.linearizable(choices.subject),
                    &choices,
                    mapping,
                );
                return Ok(with_results(entry(name)?)?
                    .into_iter()
                    .chain([machine.map_err(ModelError::Map)?])
                    .collect());
            }
            (Some(Model::BuiltIn(name)), None) if !TRANSACTIONS.contains(&name.as_str()) => {
                return with_results(entry(name)?);
            }
            (Some(Model::BuiltIn(name)), Some(EVENTUAL)) if matches!(name.as_str(), "set" | "set-full") => {
                return with_results(entry("set-full")?);
            }
            _ => {}
        }
        let is_program = matches!(self.model, Some(Model::Program(_)));
        let is_unfit =
            |(_, meaning): &&(String, ResultMeaning)| !is_program || *meaning != ResultMeaning::Ignored;
        if let Some((f, meaning)) = mapping.results().iter().find(is_unfit) {
            return Err(ModelError::Map(format!("`{}`: this check has no such results", meaning.rule(f))));
        }
        let entry = match &self.model {
            Some(Model::BuiltIn(name)) => entry(name)?,
            _ if consistency.is_some() => return Err(unfit()),
            Some(Model::Program(_)) if self.initial.is_some() => {
                return Err(ModelError::Initial("a model program has its own initial state".into()));
            }
            Some(Model::Program(program)) => return Ok(vec![Box::new(NotRun(program.path()))]),
            Some(Model::Table(text)) => {
                table(text)?;
                return Ok(vec![catalogue::of_table(text, &choices).map_err(ModelError::Initial)?]);
            }
            None if self.initial.is_some() => return Err(ModelError::Initial("it needs a `model`".into())),
            None => return Ok(Vec::new()),
        };
        let checkers = match (entry.name, consistency) {
            (name, level) if TRANSACTIONS.contains(&name) => {
                let level = transactions::named(level.unwrap_or("strict-serializable")).ok_or_else(unfit)?;
                let objects = if entry.name == "list-append" { Objects::Lists } else { Objects::Registers };
                let checker = Isolation::new(objects, vec![level]).of_trial();
                let checker = if entry.name == "predicate" { checker.of_rows() } else { checker };
                checker.starting_as(choices.initial.as_ref()).map(|checker| vec![Box::new(checker) as _])
            }
            ("register" | "cas-register", Some(name)) => {
                if matches!(choices.initial, Some(Value::Map(_))) {
                    return Err(ModelError::Initial(format!("`{name}` takes one value for all keys")));
                }
                (consistency::named(name).ok_or_else(unfit)?.checker)(&choices).map(|checker| vec![checker])
            }
            _ => return Err(unfit()),
        };
        checkers.map_err(ModelError::Initial)
    }
}

/// Whether the result of some update is said to show the state.
fn states_results(mapping: &Mapping) -> bool {
    mapping.results().iter().any(|(_, meaning)| *meaning != ResultMeaning::Ignored)
}

/// The history with the model's names and values.
fn translated<'h>(history: &'h History, mapping: &Mapping) -> Result<Cow<'h, History>, Malformed> {
    match mapping.translate_names(history)? {
        Cow::Borrowed(history) => mapping.translate_values(history),
        Cow::Owned(named) => Ok(Cow::Owned(mapping.translate_values(&named)?.into_owned())),
    }
}

fn entry(name: &str) -> Result<&'static Entry, ModelError> {
    if UNSUPPORTED.contains(&name) {
        let why =
            format!("the operations of {name} depend on each other, so they cannot be generated at random");
        return Err(ModelError::Model(why));
    }
    catalogue::named(if name == LINEARIZABLE_BANK { "bank" } else { name }).ok_or_else(|| {
        let known = CATALOGUE.iter().map(|entry| entry.name).filter(|name| !UNSUPPORTED.contains(name));
        let known = known.collect::<Vec<_>>().join(", ");
        ModelError::Model(format!("unknown model `{name}`; expected one of {known}; {OWN_MODELS}"))
    })
}

fn table(text: &str) -> Result<Table, ModelError> {
    Table::parse(text).map_err(|error| ModelError::Model(format!("in the table: {error}")))
}

fn samples(operation: &OperationSpec) -> impl Iterator<Item = Value> {
    let (mut source, mut previous) = (Source { rng: Seed(0).rng(), next_unique: 1 }, None);
    let count = if operation.value.is_constant() { 1 } else { SAMPLES };
    (0..count).map(move |_| operation.value.draw(&mut source, &mut previous, &Replies::default()))
}

/// The samples of an operation as a translated history, in which each one has failed.
fn failures(operation: &OperationSpec, mapping: &Mapping) -> Result<History, Malformed> {
    let events = samples(operation).flat_map(|value| {
        [Kind::Invoke, Kind::Fail].map(|kind| Event {
            time: Time::ZERO,
            process: Process(0),
            kind,
            f: operation.f.name().into(),
            key: Some(Value::Int(0)),
            value: value.clone(),
            error: None,
            extra: Vec::new(),
        })
    });
    Ok(translated(&History::seal(events)?, mapping)?.into_owned())
}

/// The catalogue hides the vocabularies, so the checkers get a history of failed operations.
fn fits_entry(
    entry: &Entry,
    checkers: &[Box<dyn Checker>],
    operation: &OperationSpec,
    mapping: &Mapping,
) -> Result<(), String> {
    let name = entry.name;
    let f = mapping.function(operation.f.name());
    if !entry.functions.contains(&f) {
        return Err(format!(
            "the model {name} has no operation `{f}`; its operations are {}; `map` can rename or ignore yours, as in \
             map = [\"{}={}\"]",
            entry.functions.join(", "),
            operation.f.name(),
            entry.functions[0],
        ));
    }
    let budget = Budget::unlimited().with_evidence(Duration::ZERO);
    let check = |history| checkers.iter().try_for_each(|checker| checker.check(&history, &budget).map(drop));
    failures(operation, mapping).and_then(check).map_err(|malformed| {
        format!("the `value` of `{}` does not fit the model {name}: {}", operation.f.name(), malformed.what)
    })
}

fn fits_table(table: &Table, operation: &OperationSpec, mapping: &Mapping) -> Result<(), String> {
    let history = failures(operation, mapping).map_err(|malformed| malformed.what)?;
    history.invocations().try_for_each(|call| {
        let EventRef { f, value, .. } = history.event(call);
        match table.has_row(&table.decode_op(f, None, value)?) {
            true => Ok(()),
            false => Err(format!("{} has no transition for `{f}` with the argument {value}", table.name())),
        }
    })
}

fn separates_keys(table: &Table) -> bool {
    let object = |key| {
        let operation = table.decode_op(table.functions().first()?, Some(&Value::Int(key)), &Value::Nil);
        Some(table.key(&operation.ok()?))
    };
    object(0) != object(1)
}

/// The checkers of the model. The plan of another version may have one that this version refuses.
pub(super) fn checkers(spec: &CustomSpec, consistency: Option<&str>) -> Vec<Box<dyn Checker>> {
    let mapped = |checker| Box::new(Lenient { checker, mapping: spec.mapping().unwrap_or_default() }) as _;
    match spec.mapping().and_then(|mapping| spec.model_checkers(consistency, &mapping)) {
        Ok(checkers) => checkers.into_iter().map(Ok).map(mapped).collect(),
        Err(why) => vec![mapped(Err(why))],
    }
}

/// Stands in for a model program that the user has not asked to run.
struct NotRun(std::path::PathBuf);

impl Checker for NotRun {
    fn name(&self) -> &str {
        linearizability::NAME
    }

    fn check(&self, _history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let why = format!(
            "not run: the model is the program {}, and a stored plan can have any program. If you trust this trial, pass \
             --run-checkers",
            self.0.display()
        );
        Ok(Verdict::new(self.name(), Validity::Unknown, why))
    }
}

/// A checker that answers `unknown` if it cannot decode an answer. A client may answer anything, and
/// that must not cost the verdicts of the other checkers.
struct Lenient {
    checker: Result<Box<dyn Checker>, ModelError>,
    mapping: Mapping,
}

impl Checker for Lenient {
    fn name(&self) -> &str {
        self.checker.as_ref().map_or("model", |checker| checker.name())
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        self.check_watched(history, budget, &Unwatched)
    }

    fn check_watched(
        &self,
        history: &History,
        budget: &Budget,
        watch: &dyn Watch,
    ) -> Result<Verdict, Malformed> {
        let unknown = |why| Verdict::new(self.name(), Validity::Unknown, why);
        let check = |checker: &dyn Checker| {
            checker.check_watched(&*translated(history, &self.mapping)?, budget, watch)
        };
        Ok(match self.checker.as_deref().map(check) {
            Ok(Ok(verdict)) => verdict,
            Ok(Err(malformed)) => unknown(format!("a client response does not fit the model: {malformed}"))
                .with(figure::REASON, figure::Reason::UnfitResponse),
            Err(why) => unknown(format!("the plan's model cannot be used: {why}")),
        })
    }
}
