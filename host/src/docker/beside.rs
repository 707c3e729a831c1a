//! Runs a command in a new container that has the image and the volumes of a node.
//!
//! `docker exec` needs a running container, and its command ends with that. A data check runs once the node is down, and
//! a node may exit as soon as a command has removed it from its cluster.

use super::cluster::Cluster;
use super::node::Replacement;
use super::{Command, items, text};
use elenchus_core::LocalFuture;
use elenchus_core::host::{Host, Ran};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use serde_json::json;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

const NO_FILES: &str = "files cannot be copied beside a container";

/// The host of such commands.
pub(super) struct Beside {
    pub cluster: Rc<Cluster>,
    pub node: NodeId,
}

impl Beside {
    /// Returns the exit code too.
    pub async fn run_for_code(&self, mut command: Command, limit: Duration) -> Result<(i64, Ran), Cause> {
        let node = self.cluster.node(&self.node)?;
        // The engine finds a name in `PATH` by itself.
        let names_path = command.argv.first().is_some_and(|program| program.starts_with('/'));
        if names_path && let Some(Replacement { replacer, current, .. }) = &node.replacement {
            let release = current.borrow().release;
            command.argv = replacer.image(release).located(command.argv).await?;
        }
        let (network, _) = node.addresses.first().ok_or("the node is on no network of the trial")?;
        let address = self.cluster.project.spare_address(network, node.number).await?;
        let about = node.container.inspect().await?;
        let inherited = items(&about["Config"]["Env"]).map(|variable| text(variable).to_owned());
        let request = json!({
            "Image": about["Image"],
            "Entrypoint": command.argv,
            "Env": Vec::from_iter(inherited.chain(command.assignments())),
            "User": about["Config"]["User"],
            "WorkingDir": about["Config"]["WorkingDir"],
            "HostConfig": { "VolumesFrom": [about["Id"]], "NetworkMode": network },
            "NetworkingConfig": { "EndpointsConfig": { network: { "IPAMConfig": { "IPv4Address": address } } } },
        });
        self.cluster.project.run_for_code(request, limit).await
    }
}

impl Host for Beside {
    fn run<'a>(
        &'a self,
        argv: &'a [String],
        _: &'a Path,
        limit: Duration,
    ) -> LocalFuture<'a, Result<Ran, Cause>> {
        let command = Command { argv: argv.to_vec(), env: Vec::new() };
        let beside = Beside { cluster: self.cluster.clone(), node: self.node.clone() };
        // A container that was left behind would keep the address.
        Box::pin(crate::sidecar::detached(async move { Ok(beside.run_for_code(command, limit).await?.1) }))
    }

    fn write<'a>(&'a self, _: &'a Path, _: &'a str) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async { Err(NO_FILES.into()) })
    }

    fn put<'a>(&'a self, _: &'a Path, _: &'a Path) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async { Err(NO_FILES.into()) })
    }

    fn folder<'a>(&'a self, _: &'a Path) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async { Err(NO_FILES.into()) })
    }
}
