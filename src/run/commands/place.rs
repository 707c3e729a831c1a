//! Where `elenchus heal` runs a command of the journal.

use elenchus_core::LocalFuture;
use elenchus_core::host::{Host, Ran};
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{Container, Engine};
use elenchus_host::kubernetes::PodContainer;
use elenchus_host::ssh::client::Access;
use elenchus_host::ssh::system_host;
use elenchus_systems::described::LocalHost;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::Duration;

/// Where a command runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Place {
    /// The machine of the controller, outside of any namespaces of the trial.
    ThisMachine,
    /// The network of a local trial.
    TrialNetwork,
    /// An SSH host.
    Host { access: Box<Access>, sudo: bool },
    /// A container of the Docker engine at this address.
    Container { host: String, id: String },
    /// A container of a Kubernetes pod.
    Pod(PodContainer),
    /// A Compose project on such an engine. Its entry has no command: the project is removed.
    Project { host: String, name: String },
}

impl Place {
    /// Whether the cluster ended with its trial. A command that needs its nodes then fails, however often it runs.
    pub(super) fn has_lost_its_cluster(&self) -> bool {
        !matches!(self, Place::ThisMachine | Place::Project { .. } | Place::Pod(_))
    }

    /// The machine, once it is known to be reachable.
    pub(super) async fn reach(&self, limit: Duration) -> Result<Box<dyn Host>, Cause> {
        match self {
            Place::Container { host, id } => {
                Ok(Box::new(Container { engine: Engine::connect(host.clone()).await?, id: id.clone() }))
            }
            Place::ThisMachine | Place::Project { .. } => Ok(Box::new(LocalHost)),
            Place::Pod(container) => Ok(Box::new(container.clone())),
            Place::TrialNetwork => Ok(Box::new(Offline)),
            Place::Host { access, sudo } => {
                let host = system_host((**access).clone(), *sudo).map_err(|error| error.to_string())?;
                host.run(&["true".into()], Path::new("/"), limit).await?;
                Ok(Box::new(host))
            }
        }
    }
}

/// This machine without a network. A local trial's network ends with it, and on the machine's own network the
/// addresses of its nodes may belong to somebody else.
struct Offline;

impl Host for Offline {
    fn run<'a>(
        &'a self,
        argv: &'a [String],
        directory: &'a Path,
        limit: Duration,
    ) -> LocalFuture<'a, Result<Ran, Cause>> {
        self.run_with_env(argv, &[], directory, limit)
    }

    fn run_with_env<'a>(
        &'a self,
        argv: &'a [String],
        env: &'a [(String, String)],
        directory: &'a Path,
        limit: Duration,
    ) -> LocalFuture<'a, Result<Ran, Cause>> {
        let user = (!nix::unistd::geteuid().is_root()).then_some("--map-root-user");
        let words = ["unshare", "--net"].into_iter().chain(user).map(str::to_owned);
        let argv: Vec<String> = words.chain(argv.iter().cloned()).collect();
        Box::pin(async move {
            // The trial may have removed its nodes' directories.
            LocalHost.folder(directory).await?;
            let ran = LocalHost.run_with_env(&argv, env, directory, limit).await;
            ran.map_err(|why| format!("unshare: {why}").into())
        })
    }

    fn write<'a>(&'a self, path: &'a Path, text: &'a str) -> LocalFuture<'a, Result<(), Cause>> {
        LocalHost.write(path, text)
    }

    fn put<'a>(&'a self, from: &'a Path, to: &'a Path) -> LocalFuture<'a, Result<(), Cause>> {
        LocalHost.put(from, to)
    }

    fn folder<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, Result<(), Cause>> {
        LocalHost.folder(path)
    }
}
