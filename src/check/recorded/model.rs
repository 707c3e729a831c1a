//! Chooses the model that a history is checked by.

use super::input::Input;
use super::{brokers, maelstrom, suggestions};
use crate::check::extra_models;
use crate::check::job::{FailedCas, Job, NilReading};
use crate::files::text_file;
use crate::programs::{self, Program};
use crate::settings::custom::{is_model_file, is_model_program};
use elenchus_checkers::Linearizability;
use elenchus_checkers::bank::RecordedBank;
use elenchus_checkers::consistency::{self, CONDITIONS};
use elenchus_checkers::linearizability::Subject;
use elenchus_checkers::linearizability::program::ProgramModel;
use elenchus_checkers::models::catalogue::{self, CATALOGUE, Choices, Entry};
use elenchus_checkers::models::compiled;
use elenchus_checkers::models::fit;
use elenchus_checkers::models::register::NilReads;
use elenchus_checkers::models::results::{LINEARIZABLE_BANK, has_fencing_tokens, with_results};
use elenchus_checkers::models::table::Table;
use elenchus_checkers::stored_values::StoredValues;
use elenchus_checkers::transactions::{self, Isolation, LEVELS, Level, Objects, UNTESTED};
use elenchus_core::checker::Checker;
use elenchus_core::history::{History, StepFunction};
use elenchus_core::mapping::{Mapping, ResultMeaning};
use elenchus_core::value::Value;
use elenchus_workloads::broker_files;
use elenchus_workloads::custom::OWN_MODELS;
use elenchus_workloads::maelstrom::Challenge;
use elenchus_workloads::set::EVENTUAL;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

/// A model that fits the history, with its checkers.
pub struct Candidate {
    /// Its name.
    pub name: String,
    /// One checker for each condition.
    pub checkers: Vec<Box<dyn Checker>>,
    /// Whether the model makes assumptions in favour of the history. Then its `valid` only shows that an
    /// `invalid` by another model proves nothing.
    pub is_lenient: bool,
    /// Why an `invalid` by this model would prove nothing, if the history's values do not fit a detected
    /// model.
    pub doubt: Option<String>,
}

/// Why there is no model.
pub enum NoModel {
    /// The options are wrong.
    Wrong(String),
    /// The model is ambiguous.
    Unclear(String),
}

/// The models that fit, the most likely first: the one that the user named, or all different models that have
/// every function of the history. The caller must find out which of them can decode it.
pub fn candidates(job: &Job, input: &Input) -> Result<Vec<Candidate>, NoModel> {
    let mut candidates = fitting(job, input)?;
    let is_program = job.model_program().is_some();
    let needs_model =
        |(_, meaning): &&(String, ResultMeaning)| !is_program || *meaning != ResultMeaning::Ignored;
    if let Some((f, meaning)) = input.mapping.results().iter().find(needs_model)
        && let Some(other) = candidates.iter().find(|candidate| !takes_meanings(job, &candidate.name))
    {
        let rule = meaning.rule(f);
        return Err(NoModel::Wrong(format!(
            "--map: `{rule}`: this check of {} has no such results",
            other.name
        )));
    }
    // The history of a trial with `value-size` has its damaged values only as errors, which no model reads.
    if StoredValues::finds_any(&input.recording.history) {
        candidates.iter_mut().for_each(|candidate| candidate.checkers.push(Box::new(StoredValues)));
    }
    Ok(candidates)
}

/// Whether the checkers of a candidate use the meanings that a mapping gives to results.
fn takes_meanings(job: &Job, model: &str) -> bool {
    let is_by_default = job.conditions.iter().all(|name| is_linearizability(name) || name == EVENTUAL);
    is_by_default && catalogue::named(model).is_some_and(|entry| objects(entry).is_none())
}

fn fitting(job: &Job, input: &Input) -> Result<Vec<Candidate>, NoModel> {
    let choices = choices(job, input)?;
    // Ignoring a counter's nil reads by default would hide its loss.
    let of_counter = Choices {
        nil_reads: job.nil_reads.map_or(NilReads::SawNil, |_| choices.nil_reads),
        ..choices.clone()
    };
    let make = |entry: &Entry| {
        candidate(job, entry, if entry.name == "counter" { &of_counter } else { &choices }, &input.mapping)
    };
    if let Some(candidate) = brokers::candidate(job, input).map_err(NoModel::Wrong)? {
        return Ok(vec![candidate]);
    }
    if job.conditions.iter().any(|name| name == EVENTUAL) {
        return Ok(vec![eventual_set(job, input, &choices)?]);
    }
    if let Some(name) = &job.model {
        return match (catalogue::named(name), maelstrom::challenge(name)) {
            (Some(entry), _) => Ok(vec![make(entry)?]),
            (None, Some(challenge)) => Ok(vec![maelstrom::candidate(job, challenge, input)?]),
            (None, None) => Ok(vec![without_entry(job, name, &choices, &input.mapping)?]),
        };
    }
    let functions = input.functions();
    if input.sessions.is_some() {
        return Ok(vec![of_transactions(job, false, &choices)?]);
    }
    let has_all = |entry: &&Entry| entry.has_all(functions.iter().copied());
    let workload = input.recording.header.as_ref().and_then(|header| catalogue::named(&header.workload));
    // The bank of a trial also has transactions on write-once keys, which its checker skips.
    let is_bank = |entry: &Entry| {
        entry.name == "bank" && entry.has_all(functions.iter().copied().filter(|f| *f != "txn"))
    };
    if let Some(entry) = workload.filter(|entry| has_all(entry) || is_bank(entry)) {
        return Ok(vec![make(entry)?]);
    }
    let history = &input.recording.history;
    if let Some(entry) =
        catalogue::named(PREDICATE).filter(|entry| has_all(entry) && has_rows(history, &functions))
    {
        return Ok(vec![make(entry)?]);
    }
    if let Some(found) = fit::transactions(history) {
        let append = found.append || job.initial.is_none() && only_reads_lists(history);
        return Ok(vec![of_transactions(job, append, &choices)?]);
    }
    // Without a transaction that can be decoded, the message must say what is wrong with the first one.
    if functions.iter().all(|f| *f == "txn") {
        let append = history.invocations().any(|call| history.value(call).to_string().contains("append"));
        return Ok(vec![of_transactions(job, append, &choices)?]);
    }
    let mut entries: Vec<&Entry> = CATALOGUE.iter().filter(has_all).collect();
    // Whether reads may lag behind is for the user to say.
    entries.retain(|entry| entry.name != SET_FULL);
    // Two names of the same checker count as one.
    let mut seen = BTreeSet::new();
    entries.retain(|entry| seen.insert(entry.checker as usize));
    if entries.is_empty() {
        let functions: Vec<&str> = functions.into_iter().collect();
        let fit = suggestions::for_model(job, input, None);
        return Err(NoModel::Unclear(format!(
            "no model supports all of its operations ({}){}; `elenchus list models` shows the built-in ones; \
             {OWN_MODELS}, and pass it to --model",
            functions.join(", "),
            fit.unwrap_or_default(),
        )));
    }
    // Without reads, only a counter's adds can be checked.
    if functions.iter().eq(&["add"]) && returns_counts(history) {
        entries.retain(|entry| entry.name == "counter");
    }
    // Tokens order the holders of a lock, so it has one at a time.
    if entries.iter().any(|entry| entry.name == SEMAPHORE) && has_fencing_tokens(history) {
        entries.retain(|entry| entry.name != SEMAPHORE);
    }
    let entries = if job.conditions.iter().all(|name| is_linearizability(name)) {
        entries
    } else {
        registers(entries)?
    };
    // A model that rejects the initial value is not meant, if there is another one.
    let guess = |entry: &Entry| match make(entry) {
        Err(_)
            if choices.initial.is_none() && entry.name == SEMAPHORE && input.mapping.results().is_empty() =>
        {
            Ok(enough_permits(entry, &choices)?)
        }
        made => made.map(|candidate| Candidate { doubt: doubt(job, entry, history), ..candidate }),
    };
    let mut made: Vec<Result<Candidate, NoModel>> = match entries[..] {
        [entry] => {
            vec![make(entry).map(|candidate| Candidate { doubt: doubt(job, entry, history), ..candidate })]
        }
        _ => entries.into_iter().map(guess).collect(),
    };
    if made.iter().any(Result::is_ok) {
        made.retain(Result::is_ok);
    }
    made.into_iter().collect()
}

/// Whether some operation returned a number that is neither its argument nor a flag.
fn returns_counts(history: &History) -> bool {
    history.invocations().any(|call| {
        let result = history.partner(call).map(|done| history.value(done));
        result.is_some_and(|result| {
            result != history.value(call) && result.as_int().is_some_and(|n| !(0..=1).contains(&n))
        })
    })
}

/// The model of transactions on rows.
const PREDICATE: &str = "predicate";

/// Whether the history has an operation or a step that only that model has.
fn has_rows(history: &History, functions: &BTreeSet<&str>) -> bool {
    let steps = history.unpacked_values().iter().filter_map(Value::as_items).flatten();
    let mut verbs = steps.filter_map(|step| step.as_items()?.first()?.as_text());
    functions.contains("init") || verbs.any(|f| ["rp", "insert", "update", "delete"].contains(&f))
}

/// The model of sets whose reads may lag behind.
const SET_FULL: &str = "set-full";

/// That model, if `--consistency eventual` can mean it.
fn eventual_set(job: &Job, input: &Input, choices: &Choices) -> Result<Candidate, NoModel> {
    let entry = catalogue::named(SET_FULL).expect("it is in the catalogue");
    let is_set = job
        .model
        .as_deref()
        .map_or(entry.has_all(input.functions()), |name| ["set", SET_FULL].contains(&name));
    if !is_set || job.conditions.len() > 1 {
        let why = format!("--consistency: `{EVENTUAL}` applies only to sets, and without other conditions");
        return Err(NoModel::Wrong(why));
    }
    candidate(&Job { conditions: Vec::new(), ..job.clone() }, entry, choices, &input.mapping)
}

/// Why the history's values do not fit a model that was detected by the names of functions.
fn doubt(job: &Job, entry: &Entry, history: &History) -> Option<String> {
    // With `--tuples no`, a list is not a key with its value.
    let misfit = fit::misfit(entry, history, job.tuples == Some(false))?;
    Some(format!("the model is ambiguous: {}", misfit.sentence(entry, history)))
}

/// Whether no step writes, and one returned a list. As a register's value, an empty list would be a garbage read.
fn only_reads_lists(history: &History) -> bool {
    let (packed, steps) = (history.packed(), history.packed().steps());
    steps.iter().all(|step| step.function == StepFunction::Read)
        && steps.iter().any(|step| packed.value(step).0.as_items().is_some())
        && history.invocations().all(|call| history.packed_steps(call).is_some())
}

/// Transactions are checked by isolation levels.
fn of_transactions(job: &Job, append: bool, choices: &Choices) -> Result<Candidate, NoModel> {
    let name = if append { "list-append" } else { "rw-register" };
    candidate(job, catalogue::named(name).expect("it is in the catalogue"), choices, &Mapping::default())
}

/// The model that has no default for its initial value.
const SEMAPHORE: &str = "semaphore";

/// A semaphore with enough permits for all acquisitions, for histories without a known number of permits.
fn enough_permits(entry: &Entry, choices: &Choices) -> Result<Candidate, NoModel> {
    let choices = Choices { initial: Some(Value::Int(u32::MAX.into())), ..choices.clone() };
    let checker = (entry.checker)(&choices).map_err(NoModel::Wrong)?;
    let name = "semaphore with enough permits".to_owned();
    Ok(Candidate { name, checkers: vec![checker], is_lenient: true, doubt: None })
}

/// A model of the catalogue with the requested conditions.
fn candidate(job: &Job, entry: &Entry, choices: &Choices, mapping: &Mapping) -> Result<Candidate, NoModel> {
    let wrong = |e: String| NoModel::Wrong(format!("--initial: {e}"));
    let objects = objects(entry);
    if objects.is_some() && job.nil_reads == Some(NilReading::Nothing) {
        let why =
            "--nil-reads nothing: in a transaction, a nil read means an empty list or an unwritten register";
        return Err(NoModel::Wrong(why.into()));
    }
    if let Some(objects) = objects.filter(|_| !job.conditions.is_empty()) {
        let levels = job.conditions.iter().map(|name| level(name)).collect::<Result<_, _>>();
        let checker = Isolation::new(objects, levels.map_err(NoModel::Wrong)?);
        let checker = if entry.name == PREDICATE { checker.of_rows() } else { checker };
        let checker = Box::new(checker.starting_as(choices.initial.as_ref()).map_err(wrong)?);
        let name = entry.name.to_owned();
        return Ok(Candidate { name, checkers: vec![checker], is_lenient: false, doubt: None });
    }
    let unfit_rule = |why: String| NoModel::Wrong(format!("--map: {why}"));
    let by_default = || {
        let first = match entry.name {
            BANK => Box::new(bank(job, choices).map_err(wrong)?),
            _ => (entry.checker)(choices).map_err(wrong)?,
        };
        entry.checkers_around(first, choices, mapping).map_err(unfit_rule)
    };
    let of_condition = |name: &String| match consistency::named(name) {
        Some(condition) => {
            registers(vec![entry])?;
            // As in a trial, a history without a successful read is `unknown`.
            Ok(vec![
                (condition.checker)(&Choices { subject: Subject::Trial, ..choices.clone() })
                    .map_err(wrong)?,
            ])
        }
        None if !is_linearizability(name) => Err(NoModel::Wrong(format!(
            "--consistency: `{name}` is an isolation level, but the history has no transactions"
        ))),
        None if entry.name == BANK => {
            let machine = bank(job, choices).map_err(wrong)?.linearizable(choices.subject);
            let mut checkers = by_default()?;
            checkers.push(with_results(LINEARIZABLE_BANK, machine, choices, mapping).map_err(unfit_rule)?);
            Ok(checkers)
        }
        None => match by_default()? {
            checkers if checkers[0].name() == LINEARIZABILITY => Ok(checkers),
            _ => Err(NoModel::Wrong(format!(
                "--consistency: the model {} is not checked for `{name}`",
                entry.name
            ))),
        },
    };
    let checkers = match &job.conditions[..] {
        [] => by_default()?,
        names => {
            names.iter().map(of_condition).collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect()
        }
    };
    Ok(Candidate { name: entry.name.to_owned(), checkers, is_lenient: false, doubt: None })
}

/// The model that checks only totals, unless linearizability is requested.
const BANK: &str = "bank";

fn bank(job: &Job, choices: &Choices) -> Result<RecordedBank, String> {
    let bank = RecordedBank::new(choices.initial.as_ref())?;
    Ok(if job.negative_balances { bank.allow_debts() } else { bank })
}

/// What the transactions of a model read and write, if it is checked by isolation levels.
fn objects(entry: &Entry) -> Option<Objects> {
    match entry.name {
        "list-append" => Some(Objects::Lists),
        "rw-register" | PREDICATE => Some(Objects::Registers),
        _ => None,
    }
}

/// Finds an isolation level.
fn level(name: &str) -> Result<&'static Level, String> {
    let known = || LEVELS.iter().map(|level| level.name).collect::<Vec<_>>().join(", ");
    transactions::named(name).ok_or_else(|| {
        let what = match name {
            LINEARIZABILITY => {
                "applies to single objects; the equivalent for transactions is `strict-serializable`"
            }
            "linearizable" => {
                "is `linearizability` for single objects, and `strict-serializable` for transactions"
            }
            name if UNTESTED.contains(&name) => "is not supported for transactions",
            _ => "is not an isolation level",
        };
        format!("--consistency: `{name}` {what}; expected one of {}", known())
    })
}

/// The registers among these models. Conditions other than linearizability are known for registers only.
fn registers(entries: Vec<&Entry>) -> Result<Vec<&Entry>, NoModel> {
    let is_register = |entry: &&Entry| ["register", "cas-register"].contains(&entry.name);
    let registers: Vec<&Entry> = entries.into_iter().filter(is_register).collect();
    if registers.is_empty() {
        let why = "--consistency: applies only to register and transaction histories";
        return Err(NoModel::Wrong(why.into()));
    }
    Ok(registers)
}

/// A model that is not in the catalogue: the user's program, a table of transitions, or one that this program added.
fn without_entry(job: &Job, name: &str, choices: &Choices, mapping: &Mapping) -> Result<Candidate, NoModel> {
    if !job.conditions.iter().all(|name| is_linearizability(name)) {
        registers(Vec::new())?;
    }
    let checker = match extra_models::named(name) {
        Some(checker) => checker,
        None if is_model_program(name) => {
            if job.initial.is_some() {
                return Err(NoModel::Wrong("--initial: a model program has its own initial state".into()));
            }
            let program = Arc::new(Program::at(Path::new(name)));
            Box::new(ProgramModel::new(program, choices.subject, Vec::new()).with_mapping(mapping))
        }
        None if is_model_file(name) => {
            let mut table = table(name).map_err(NoModel::Wrong)?;
            if let Some(initial) = &choices.initial {
                table = table.starting_as(initial).map_err(|e| NoModel::Wrong(format!("--initial: {e}")))?;
            }
            compiled::table(Linearizability::new(table.clone(), table).of(choices.subject))
        }
        None => return Err(NoModel::Wrong(unknown(name))),
    };
    Ok(Candidate { name: name.to_owned(), checkers: vec![checker], is_lenient: false, doubt: None })
}

fn table(path: &str) -> Result<Table, String> {
    let text = text_file::read(Path::new(path)).map_err(|e| format!("--model: cannot read {path}: {e}"))?;
    Table::parse(&text).map_err(|e| format!("--model: {path}: {e}"))
}

/// Checks that a model exists.
pub fn validate(name: &str) -> Result<(), String> {
    if catalogue::named(name).is_some()
        || maelstrom::challenge(name).is_some()
        || extra_models::named(name).is_some()
        || broker_files::MODELS.contains(&name)
    {
        return Ok(());
    }
    if is_model_program(name) {
        return programs::check_path(Path::new(name)).map_err(|how| format!("--model: {name} {how}"));
    }
    if is_model_file(name) { table(name).map(drop) } else { Err(unknown(name)) }
}

/// Checks that a condition exists.
pub fn validate_condition(name: &str) -> Result<(), String> {
    if is_linearizability(name)
        || name == EVENTUAL
        || consistency::named(name).is_some()
        || transactions::named(name).is_some()
        || broker_files::is_guarantee(name)
    {
        return Ok(());
    }
    if UNTESTED.contains(&name) {
        return level(name).map(drop);
    }
    if let Some(meant) = transactions::nearest(name) {
        return Err(format!("--consistency: unknown condition `{name}`; did you mean `{meant}`?"));
    }
    let known: Vec<&str> = CONDITIONS.iter().map(|condition| condition.name).collect();
    let levels: Vec<&str> = LEVELS.iter().map(|level| level.name).collect();
    Err(format!(
        "--consistency: unknown condition `{name}`; expected one of {LINEARIZABILITY}, {}, for sets {EVENTUAL}, or for \
         transactions {}",
        known.join(", "),
        levels.join(", ")
    ))
}

/// The condition by default.
pub const LINEARIZABILITY: &str = elenchus_checkers::linearizability::NAME;

/// Whether a condition is that one, by either of its names.
pub(super) fn is_linearizability(name: &str) -> bool {
    [LINEARIZABILITY, "linearizable"].contains(&name)
}

fn unknown(name: &str) -> String {
    format!("--model: unknown model `{name}`; expected one of {}; {OWN_MODELS}", names())
}

fn names() -> String {
    let workloads = Challenge::ALL.map(Challenge::name);
    CATALOGUE
        .iter()
        .map(|entry| entry.name)
        .chain(broker_files::MODELS)
        .chain(workloads)
        .chain([maelstrom::KAFKA_BY_MAELSTROM])
        .collect::<Vec<_>>()
        .join(", ")
}

/// How to read the history: as the user said, or as usual for its format.
fn choices(job: &Job, input: &Input) -> Result<Choices, NoModel> {
    let nil_reads = match job.nil_reads {
        Some(NilReading::Saw) => NilReads::SawNil,
        Some(NilReading::Nothing) => NilReads::SawNothing,
        None if input.habits.has_unknown_reads => NilReads::SawNothing,
        None => NilReads::SawNil,
    };
    let failed_cas = match job.failed_cas {
        Some(FailedCas::Refused) => catalogue::FailedCas::Refused,
        Some(FailedCas::NotDone) | None => catalogue::FailedCas::NotDone,
    };
    let initial = job.initial.as_deref().map(super::flags::read_value).transpose();
    let initial = initial.map_err(|e| NoModel::Wrong(format!("--initial: {e}")))?;
    let initial = initial.map(|value| if input.mapping.is_absent(&value) { Value::Nil } else { value });
    // The header of a file is reliable. Nil there means that it has no initial value.
    let header = input.recording.header.as_ref().map(|header| header.initial.clone());
    let initial = initial.or(header.filter(|initial| !initial.is_nil()));
    Ok(Choices { initial, nil_reads, failed_cas, subject: Subject::History })
}
