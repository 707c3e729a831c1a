//! The SQL database of a plan, in a temporary directory that is removed once it has been healed. A stored trial
//! thus keeps its logs and data.

use crate::files::{self, file, read_json};
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::run::database::{connect, start};
use crate::run::{Failed, launch};
use crate::store::heal::is_healed;
use crate::store::remove::{Part, remove};
use elenchus_core::LocalFuture;
use elenchus_systems::sql::SqlConnector;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Calls `body` with the database, and with a future that resolves when the user wants it to end. This process must
/// have one thread.
pub(crate) fn with<T: Serialize + DeserializeOwned>(
    registry: &Registry,
    plan: &TrialSpec,
    body: impl AsyncFnOnce(&SqlConnector, LocalFuture<'_, ()>) -> T,
) -> Result<T, String> {
    plan.require_secrets().map_err(|missing| format!("{}: {missing}", file::PLAN))?;
    let created = files::temporary_trial("elenchus-replay-");
    let (directory, folder) =
        created.map_err(|error| format!("cannot create a temporary directory: {error}"))?;
    let folder = folder.as_path();
    if plan.testbed() == crate::plan::Testbed::External {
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
    let text = plan.stored_text().map_err(|error| error.to_string())?;
    files::write_verbatim(&folder.join(file::PLAN), text.as_bytes())
        .map_err(|e| format!("{}: {e}", folder.display()))?;
    // With local nodes, `body` runs in another process.
    let result = folder.join("result.json");
    let ran = launch::on_testbed(registry, &plan, folder, false, |choice| {
        let body = async |sql: &SqlConnector, stop: LocalFuture<'_, ()>| {
            let written = files::write_verbatim_json(&result, &body(sql, stop).await);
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
            let _ = directory.keep();
            return Err(format!("{why}; the logs are kept in {}", folder.display()));
        }
        Err(why) => Err(why),
    };
    if !is_healed(folder) {
        let _ = directory.keep();
        message!("elenchus: the cluster was not removed; run `elenchus heal {}`", folder.display());
    }
    result
}
