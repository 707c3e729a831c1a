//! A described cluster on this machine, or an external one: the addresses and folders of its nodes.

use crate::files::file;
use crate::files::programs::account;
use crate::plan::TrialSpec;
use crate::run::context::SetupLog;
use crate::run::{Failed, launch, private_tmp};
use elenchus_core::process::NodeId;
use elenchus_host::local::LocalTestbed;
use elenchus_systems::described::description::ClusterDescription;
use elenchus_systems::described::{DescribedSystem, LocalHost, Placement};
use elenchus_systems::sql::SqlConnector;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// The system of a planned trial on this machine.
pub fn system(
    description: &ClusterDescription,
    plan: &TrialSpec,
    testbed: &LocalTestbed,
    folder: &Path,
) -> Result<DescribedSystem, String> {
    let folder = absolute(folder)?;
    for name in description.sections().into_iter().filter_map(|(_, section)| section.user) {
        account(&name)?;
    }
    let program =
        launch::program().map_err(|error| format!("cannot find this program's executable: {error}"))?;
    let placements = plan.instances().into_iter().map(|instance| {
        let address = testbed.addresses.listen(&instance.node()).ip().to_string();
        private_tmp::apply(plan, placement(&instance, address, &folder), &program.to_string_lossy())
    });
    DescribedSystem::from_description(description.clone(), placements.collect())
}

/// The system of an external cluster.
pub fn external(
    description: &ClusterDescription,
    plan: &TrialSpec,
    folder: &Path,
) -> Result<DescribedSystem, String> {
    let folder = absolute(folder)?;
    let placement = |node: &NodeId| {
        let (host, _) = description.address(node.as_str()).ok_or(format!("{node} has no address"))?;
        let logs = folder.join(file::LOGS).join(node.as_str());
        std::fs::create_dir_all(&logs).map_err(|error| format!("{}: {error}", logs.display()))?;
        Ok(placement(node, host, &folder))
    };
    DescribedSystem::from_description(
        description.clone(),
        plan.nodes.iter().map(placement).collect::<Result<_, String>>()?,
    )
}

/// Refuses an external cluster that could delete other data to make room for the trial's.
pub(in crate::run) async fn spare_other_data(
    system: &DescribedSystem,
    plan: &TrialSpec,
) -> Result<(), Failed> {
    let prefix = plan.key_prefix.as_deref().unwrap_or_default();
    system.spares_other_data(prefix).await.map_err(|why| Failed::Setup(why.to_string()))
}

/// Refuses an object store on which a trial would create the bucket, or test no conditional write.
pub(in crate::run) async fn check_bucket(system: &DescribedSystem, plan: &TrialSpec) -> Result<(), Failed> {
    let prefix = plan.key_prefix.as_deref().unwrap_or_default();
    system.check_bucket(prefix).await.map_err(|why| Failed::Setup(why.to_string()))
}

/// Logs in to a SQL database and creates its tables, before any client starts.
pub(in crate::run) async fn set_up_sql(
    sql: Option<&SqlConnector>,
    setup: &mut SetupLog,
) -> Result<(), Failed> {
    let Some(sql) = sql else { return Ok(()) };
    setup.line("logging in to the database and creating the tables");
    let lines = sql.set_up().await.map_err(|why| Failed::Setup(why.to_string()))?;
    lines.iter().for_each(|line| setup.line(line));
    Ok(())
}

/// The address and the folders of an instance, in the trial's folder.
fn placement(node: &NodeId, address: String, folder: &Path) -> Placement {
    let logs = folder.join(file::LOGS).join(node.as_str());
    Placement {
        node: node.clone(),
        address,
        host: Rc::new(LocalHost),
        folder: folder.join(file::DATA).join(node.as_str()),
        output: logs.join("output.log"),
        client_log: logs.join("client.log"),
    }
}

fn absolute(folder: &Path) -> Result<PathBuf, String> {
    std::path::absolute(folder).map_err(|error| format!("{}: {error}", folder.display()))
}
