//! Clusters whose nodes are the containers of a compose file.
//!
//! Compose only reads the file, and creates and starts its containers. Everything else is a request to the Docker
//! engine ([`elenchus_host::docker`]), so that cleaning up needs neither the file nor its variables.
//!
//! | module | purpose |
//! |---|---|
//! | `program` | runs Compose |
//! | `model`, `yaml` | the services of a file, and what prevents or endangers a trial |
//! | `storage`, `foreign` | where their data lives; the containers of others that share it, or their names |
//! | `copies` | gives a trial copies of the user's directories and volumes |
//! | `data` | the data volume of a node, and the faults that need one |
//! | `application` | the services that are the workers of an application |
//! | `project` | the name and the containers of a trial's project |
//! | `startup` | waits for health checks and one-shot services |
//! | `redact` | removes secrets from the copy of a file |
//! | `resolved` | the services and image IDs that identify a campaign |

pub(crate) mod application;
mod copies;
mod data;
mod foreign;
mod model;
mod program;
pub(crate) mod project;
pub(crate) mod redact;
mod resolved;
pub(crate) mod startup;
mod storage;
mod yaml;

pub(crate) use foreign::OtherTrials;
pub(crate) use model::{Model, Service};
pub(crate) use program::Program;
pub(crate) use redact::redacted;
pub(crate) use resolved::{image_ids, resolved};

use crate::plan::TrialSpec;
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{Engine, entries};
use elenchus_nemeses::FaultKind;
use elenchus_systems::described::description::Compose;
use std::sync::{Arc, Mutex, PoisonError};

/// Refuses faults of these trials that would make a correct system look broken, and returns warnings about the others.
pub(crate) fn check_faults(model: &Model, plans: &[TrialSpec]) -> Result<Vec<String>, Cause> {
    let Some(description) = plans.first().and_then(|plan| plan.cluster.as_ref()) else {
        return Ok(Vec::new());
    };
    plans.iter().try_for_each(|plan| model.check_data(plan))?;
    plans.iter().try_for_each(|plan| model.check_application(plan))?;
    let mut warnings = Vec::from_iter(model.check_tmpfs(description, plans.iter().any(storage::kills))?);
    let has_ipv6 = entries(&model.root["networks"]).any(|(_, network)| network["enable_ipv6"] == "true");
    if has_ipv6 && plans.iter().any(|plan| plan.has_fault(FaultKind::Packets)) {
        warnings.push("`packets` affects only IPv4, and the compose file enables IPv6".into());
    }
    Ok(warnings)
}

/// The services of a file, with what the engine knows about them. A hunt asks for every trial that it considers.
pub(crate) fn known_model(compose: &Compose) -> Result<Arc<Model>, Cause> {
    static KNOWN: Mutex<Vec<(Compose, Arc<Model>)>> = Mutex::new(Vec::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((_, model)) = known.iter().find(|(read, _)| read == compose) {
        return Ok(model.clone());
    }
    let model = Arc::new(block_on(async {
        let engine = Engine::selected().await?;
        let mut model = Program::find(compose, &project::fresh_name()).await?.model().await?;
        model.complete(&engine).await.map(|()| model)
    })?);
    known.push((compose.clone(), model.clone()));
    Ok(model)
}

/// Runs requests outside of a trial.
pub(crate) fn block_on<T>(future: impl Future<Output = Result<T, Cause>>) -> Result<T, Cause> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(future)
}
