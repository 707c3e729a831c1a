//! Histories that Maelstrom has recorded: their workloads, and the checkers for them.

use super::input::Input;
use super::jepsen_store::{self, value_of};
use super::model::{Candidate, NoModel};
use crate::check::extra_models;
use crate::check::job::Job;
use elenchus_checkers::Stats;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::figure;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_workloads::broker_files;
use elenchus_workloads::maelstrom::{Challenge, Placement};
use std::borrow::Cow;
use std::path::Path;

/// The model that checks a history of `kafka` by Maelstrom's rules, and not by those of a real driver.
pub(super) const KAFKA_BY_MAELSTROM: &str = "maelstrom-kafka";

/// The workload that a model names.
pub(super) fn challenge(model: &str) -> Option<Challenge> {
    // Programs could give this name to their own models.
    let is_ours = model == KAFKA_BY_MAELSTROM && extra_models::named(model).is_none();
    if is_ours { Some(Challenge::Kafka) } else { Challenge::named(model) }
}

/// The job with the model of the workload that the user, the store or the functions name. The note says which.
pub(super) fn with_workload<'j>(job: Cow<'j, Job>, input: &Input) -> (Cow<'j, Job>, Option<String>) {
    let stored = || of_store(Path::new(&job.path)).map(|(challenge, _)| challenge);
    let found = match &job.model {
        Some(name) => challenge(name),
        None => stored().or_else(|| of_functions(input)),
    };
    let Some(challenge) = found else { return (job, None) };
    // The rules of Kafka follow from who wrote the file, never from which operations it happens to have.
    let is_of_trial = || {
        let header = input.recording.header.as_ref();
        header.is_some_and(|header| header.workload == challenge.name() && !header.nodes.is_empty())
    };
    let is_of_driver = challenge == Challenge::Kafka
        && job.model.as_deref() != Some(KAFKA_BY_MAELSTROM)
        && stored() != Some(challenge)
        && !is_of_trial();
    let note = (job.model.is_none() && !is_of_driver)
        .then(|| format!("checking Maelstrom's workload {}", challenge.name()));
    let mut job = job.into_owned();
    if matches!(challenge, Challenge::ListAppend | Challenge::RwRegister) && job.conditions.is_empty() {
        job.conditions.push("strict-serializable".into());
    }
    job.model = Some(if is_of_driver { challenge.name() } else { model_of(challenge) }.into());
    (Cow::Owned(job), note)
}

fn model_of(challenge: Challenge) -> &'static str {
    match challenge {
        Challenge::LinKv => "cas-register",
        Challenge::ListAppend => "list-append",
        Challenge::RwRegister => "rw-register",
        Challenge::Kafka => KAFKA_BY_MAELSTROM,
        other => other.name(),
    }
}

/// What Maelstrom requires of a run in its store, whatever the workload: every function succeeds at least once, and
/// as many operations as its `--availability` asks for.
pub(super) fn operations(job: &Job, input: &Input) -> Option<Verdict> {
    let challenge = |(challenge, _): &(Challenge, String)| job.model.as_deref() == Some(model_of(*challenge));
    let (_, log) = input.whole.then(|| of_store(Path::new(&job.path)))?.filter(challenge)?;
    let history = &input.recording.history;
    let mut stats = Stats::new(Vec::new(), 0).check(history, &Budget::unlimited()).ok()?;
    // A consumer is replaced by an operation that never succeeds.
    let by_f = figure::BY_F.of(&stats)?;
    let never: Vec<&str> =
        by_f.iter().filter(|(f, tally)| *f != "crash" && tally.ok == 0).map(|(f, _)| &**f).collect();
    (stats.validity, stats.why) = match &never[..] {
        [] => (
            Validity::Valid,
            format!("{} of {} operations succeeded", figure::OK.of(&stats)?, history.invocations().count()),
        ),
        _ => (
            Validity::Unknown,
            format!("no {} ever succeeded, which fails a Maelstrom test", never.join(" and no ")),
        ),
    };
    let availability = ["--availability", ":availability"].into_iter().find_map(|option| {
        let value = log.match_indices(option).find_map(|(at, _)| value_of(&log[at + option.len()..]))?;
        if value[0] == "total" { Some(1.0) } else { value[0].parse().ok() }
    });
    Some(crate::check::checks::maelstrom::operations(&stats, availability, true))
}

/// The workload of the run that has this history, and the beginning of its log. The workload is named there, or else
/// by `store/WORKLOAD/TIME/`.
fn of_store(history: &Path) -> Option<(Challenge, String)> {
    let history = history.canonicalize().ok()?;
    let run = history.parent()?;
    let log = jepsen_store::head(&run.join(jepsen_store::LOG)).unwrap_or_default();
    // Other Jepsen tests have workloads with the same names.
    if !run.join("node-logs").is_dir() && !log.contains("--bin") && !log.contains(":bin ") {
        return None;
    }
    let logged = ["--workload", " -w", ":workload"].into_iter().find_map(|option| {
        let mut values = log.match_indices(option).filter_map(|(at, _)| value_of(&log[at + option.len()..]));
        values.find_map(|names| Challenge::named(names.first()?))
    });
    Some((logged.or_else(|| Challenge::named(run.parent()?.file_name()?.to_str()?))?, log))
}

/// The workload whose functions no other model has.
fn of_functions(input: &Input) -> Option<Challenge> {
    let functions: Vec<&str> = input.functions().into_iter().collect();
    match functions[..] {
        ["echo"] => Some(Challenge::Echo),
        ["generate"] => Some(Challenge::UniqueIds),
        ["broadcast"] | ["broadcast", "read"] => Some(Challenge::Broadcast),
        _ => broker_files::is_of_kafka(&input.recording.history).then_some(Challenge::Kafka),
    }
}

/// The checkers of a workload that the catalogue has no model for.
pub(super) fn candidate(job: &Job, challenge: Challenge, input: &Input) -> Result<Candidate, NoModel> {
    let name = challenge.name();
    let refuse = |why: String| Err(NoModel::Wrong(why));
    if !job.conditions.is_empty() || job.initial.is_some() {
        return refuse(format!("--consistency and --initial do not apply to the workload {name}"));
    }
    if challenge == Challenge::Kafka && job.model.as_deref() != Some(KAFKA_BY_MAELSTROM) {
        let checkers = vec![broker_files::kafka_checker()];
        return Ok(Candidate { name: name.into(), checkers, is_lenient: false, doubt: None });
    }
    if let Some(other) = input.functions().into_iter().find(|f| !challenge.functions().contains(f)) {
        return refuse(format!(
            "the workload {name} has no operation `{other}`; choose another model with --model"
        ));
    }
    let placement = input
        .recording
        .header
        .as_ref()
        .map(|header| Placement::new(header.nodes.clone(), header.concurrency));
    let checkers = challenge.checkers(&placement.unwrap_or_default(), None);
    Ok(Candidate { name: name.into(), checkers, is_lenient: false, doubt: None })
}
