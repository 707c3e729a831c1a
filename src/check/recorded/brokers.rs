//! Histories in the vocabulary of the `queue` and `log` workloads.

use super::input::Input;
use super::model::Candidate;
use crate::check::extra_models;
use crate::check::job::Job;
use elenchus_workloads::broker_files;

/// The checker of such a history; `None` if the options or the functions name another model.
pub(super) fn candidate(job: &Job, input: &Input) -> Result<Option<Candidate>, String> {
    let name = match job.model.as_deref() {
        // Programs could give these names to their own models.
        Some(name) => Some(name)
            .filter(|name| broker_files::MODELS.contains(name) && extra_models::named(name).is_none()),
        None => broker_files::model_of(&input.functions()),
    };
    let Some(name) = name else {
        return match job.conditions.iter().find(|name| broker_files::is_guarantee(name)) {
            Some(guarantee) => Err(format!("--consistency: `{guarantee}` applies only to the model queue")),
            None => Ok(None),
        };
    };
    if job.initial.is_some() {
        return Err(format!("--initial: a {name} starts empty; record the messages that it had"));
    }
    if input.recording.history.keys().len() > 1 {
        return Err(format!("the history has several keys; check one {name} at a time with --key"));
    }
    let checker = broker_files::checker(name, &job.conditions, input.recording.header.as_ref())?;
    Ok(Some(Candidate { name: name.into(), checkers: vec![checker], is_lenient: false, doubt: None }))
}
