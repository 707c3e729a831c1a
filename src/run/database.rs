//! The SQL database of a plan, only for running a script on it. No workload runs and no fault is injected.
//!
//! A database that Elenchus starts gets a temporary directory, so that a stored trial keeps its logs and data. To one
//! that is already running, Elenchus only connects: the campaign's `wipe` and `setup` commands do not run.

use super::any_workload::{AnyWorkload, Untyped};
use super::context::Trial;
use super::event_loop::End;
use super::probe::SentWrites;
use super::testbed::{described, runtime};
use super::{Failed, TestbedChoice, launch};
use crate::check::verdicts::read_json;
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::store::heal::is_healed;
use crate::store::remove::{Part, remove};
use crate::store::{self, file};
use elenchus_core::LocalFuture;
use elenchus_host::signals::Listening;
use elenchus_systems::sql::SqlConnector;
use elenchus_workloads::set::{Adding, Set};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::path::Path;
use std::rc::Rc;
use tokio::task::LocalSet;

const NO_DATABASE: &str = "the campaign's client is not `postgres` or `mysql`";

/// Calls `body` with the database, and with a future that resolves when the user wants it to end. This process must
/// have one thread.
pub(crate) fn with<T: Serialize + DeserializeOwned>(
    registry: &Registry,
    plan: &TrialSpec,
    body: impl AsyncFnOnce(&SqlConnector, LocalFuture<'_, ()>) -> T,
) -> Result<T, String> {
    let directory = tempfile::TempDir::with_prefix("elenchus-replay-");
    let directory = directory.map_err(|error| format!("cannot create a temporary directory: {error}"))?;
    let folder = directory.path();
    if !plan.testbed().can().starts_nodes {
        return connect(plan, folder, body);
    }
    let plan = TrialSpec {
        nemesis: Vec::new(),
        schedule: Vec::new(),
        scenarios: None,
        drawn: None,
        leave_running: false,
        ..plan.clone()
    };
    // With a plan it is a trial, which `heal` accepts.
    store::write_json(&folder.join(file::PLAN), &plan).map_err(|e| format!("{}: {e}", folder.display()))?;
    // With local nodes, `body` runs in another process.
    let result = folder.join("result.json");
    let ran = launch::on_testbed(registry, &plan, folder, false, |choice| {
        let body = async |sql: &SqlConnector, stop: LocalFuture<'_, ()>| {
            let written = store::write_json(&result, &body(sql, stop).await);
            written.map_err(|error| Failed::Folder { path: result.clone(), error })
        };
        start(&plan, choice, folder, body).map_err(|failed| failed.to_string())
    });
    let result = match ran {
        Ok(()) if !result.exists() => Err("interrupted".into()),
        Ok(()) => read_json(&result).map_err(|error| error.to_string()),
        // The error may name a log.
        Err(why) if folder.join(file::LOGS).exists() => {
            let _ = remove(folder, Part::Data);
            return Err(format!("{why}; the logs are kept in {}", directory.keep().display()));
        }
        Err(why) => Err(why),
    };
    if !is_healed(folder) {
        message!("elenchus: the cluster was not removed; run `elenchus heal {}`", directory.keep().display());
    }
    result
}

fn start(
    plan: &TrialSpec,
    choice: TestbedChoice,
    folder: &Path,
    body: impl AsyncFnOnce(&SqlConnector, LocalFuture<'_, ()>) -> Result<(), Failed>,
) -> Result<(), Failed> {
    // A testbed needs a workload. This one prepares nothing.
    let workload: Rc<AnyWorkload> = Rc::new(Untyped(Set::new("", Adding::Cas), SentWrites::default()));
    let mut testbed = choice.open::<AnyWorkload>();
    let mut trial = Trial::begin(workload, plan, "", testbed.isolation(), folder)?;
    let ran = testbed.provision(&mut trial).and_then(|is_ready| {
        if !is_ready {
            return Ok(());
        }
        let database = testbed.live_world().zip(trial.sql.as_deref());
        let (world, sql) = database.ok_or_else(|| Failed::Setup(NO_DATABASE.into()))?;
        world.block_on_interruptible(async |stop| body(sql, stop).await)
    });
    let collected = testbed.collect(&mut trial, false);
    testbed.release(&mut trial);
    drop(testbed);
    trial.finish(ran.and(collected).map(|()| End::Completed))
}

fn connect<T>(
    plan: &TrialSpec,
    folder: &Path,
    body: impl AsyncFnOnce(&SqlConnector, LocalFuture<'_, ()>) -> T,
) -> Result<T, String> {
    let system = described::external(plan.cluster.as_ref().ok_or(NO_DATABASE)?, plan, folder)?;
    let sql = system.sql().ok_or(NO_DATABASE)?;
    let runtime = runtime().map_err(|failed| failed.to_string())?;
    LocalSet::new().block_on(&runtime, async {
        let aborted = || message!("\nelenchus: aborted; the script's table may be left in the database");
        let (_listening, stop) = Listening::begin(aborted).map_err(|error| error.to_string())?;
        Ok(body(&sql, Box::pin(stop)).await)
    })
}
