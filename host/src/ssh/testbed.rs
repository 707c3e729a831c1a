//! The hosts of a running trial.

use super::choose_directory;
use super::helper::Helper;
use super::network::{Network, NodeNeeds};
use super::ports::{OCCUPIED_REMEDY, servers_on};
use super::system_host::SshSystemHost;
use super::undo::{self, HostList, agent_folder};
use super::{ANSWER_MAX, FETCH_MAX, HostsError, LOGIN_MAX, UPLOAD_MAX, on_all_hosts};
use crate::agent::protocol::ClosedPorts;
use crate::agent::{AgentError, AgentHost, AgentMachines, Availability, Connect, Stream};
use crate::logs::{KEPT_MAX, fresh};
use crate::machines::DataFolder;
use crate::shell::quoted;
use crate::ssh::client::{Access, Purpose, Settings, SshCause, SshHost};
use elenchus_core::host::Host;
use elenchus_core::process::NodeId;
use elenchus_core::system::System;
use std::cell::OnceCell;
use std::fmt::Display;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// The hosts of a running trial, each with the helper on it.
pub struct SshTestbed {
    hosts: Vec<SshHost>,
    network: OnceCell<Network>,
    /// The trial's directory on the hosts.
    folder: String,
    helper: Helper,
    host_clock: bool,
    /// The trial's directory on this machine.
    here: PathBuf,
}

/// Where an instance runs.
pub struct HostedInstance {
    /// The address that its peers and clients use.
    pub address: String,
    /// The files and commands of its host.
    pub host: Rc<dyn Host>,
    /// Its directory on the host.
    pub folder: PathBuf,
}

impl SshTestbed {
    /// Connects to all hosts in parallel, checks them, chooses a directory there and writes the list of hosts. `here` is
    /// the trial's directory on this machine.
    pub async fn reach(accesses: Vec<Access>, ssh: &Settings, here: &Path) -> Result<SshTestbed, HostsError> {
        let hosts = accesses.iter().map(|access| SshHost::new(access.clone(), ssh.sudo));
        let hosts = hosts.collect::<Result<Vec<_>, _>>().map_err(HostsError::Threads)?;
        on_all_hosts(&hosts, |host| async move { host.connect(LOGIN_MAX).await }).await?;
        let infos = on_all_hosts(&hosts, |host| async move { host.info(ANSWER_MAX).await }).await?;
        for (host, info) in hosts.iter().zip(infos) {
            info.check_platform()
                .map_err(|error| HostsError::Platform { node: host.node().clone(), error })?;
        }
        let helper = Helper::new(&choose_directory(&hosts, ssh).await?)?;
        let trial = format!("{:016x}", RandomState::new().hash_one(std::process::id()));
        let testbed = SshTestbed {
            hosts,
            network: OnceCell::new(),
            folder: format!("{}/{trial}", helper.base),
            helper,
            host_clock: ssh.host_clock,
            here: here.to_owned(),
        };
        HostList::new(accesses, ssh.sudo, testbed.folder.clone(), testbed.helper.path.clone()).write(here)?;
        Ok(testbed)
    }

    /// Installs the helper where it is missing, and starts the agents. Returns a report, a line for each
    /// host.
    pub async fn start_agents(
        &self,
        limits_resources: bool,
        isolates_memory: bool,
    ) -> Result<Vec<String>, HostsError> {
        let started = on_all_hosts(&self.hosts, |host| {
            let agent = AgentSetup {
                folder: self.folder.clone(),
                helper: self.helper.clone(),
                limits_resources,
                // The nodes must be able to reach their own directories.
                isolates_memory: isolates_memory && !self.folder.starts_with("/dev/shm/"),
                clock: if self.host_clock { "host" } else { "processes" },
            };
            async move { agent.start(&host).await }
        });
        started.await
    }

    /// Runs [`Network::survey`]. It follows [`SshTestbed::start_agents`], which keeps other trials off the ports.
    pub async fn survey(&self, needs: &[NodeNeeds], can_be_relayed: bool) -> Result<&Network, HostsError> {
        let network = Network::survey(&self.hosts, needs, &self.helper.path, can_be_relayed).await?;
        Ok(self.network.get_or_init(|| network))
    }

    /// The result of [`SshTestbed::survey`].
    pub fn network(&self) -> &Network {
        self.network.get().expect("the survey comes first")
    }

    /// The directory of Elenchus on the hosts.
    pub fn directory(&self) -> &str {
        &self.helper.base
    }

    /// Connects to the agents. Must be called inside a `LocalSet`.
    pub async fn machines(&self) -> Result<AgentMachines, HostsError> {
        let mut agents = vec![];
        for (host, route) in self.hosts.iter().zip(&self.network().routes) {
            agents.push(AgentHost {
                node: host.node().clone(),
                addresses: route.sources.iter().copied().collect(),
                login_ports: route.login_ports.clone(),
                user: None,
                work: self.connect(host),
                heal: self.connect(host),
            });
        }
        let mut machines = AgentMachines::open(agents).await?;
        if let Some(relay) = &self.network().relay {
            machines.relay_trouble = relay.trouble.clone();
        }
        Ok(machines)
    }

    /// Checks that all units can be nodes, before any of them is changed. Returns the effects of a trial on
    /// other units, a line each; the error names those that cannot be nodes.
    pub async fn examine(&self, units: &[(NodeId, String)]) -> Result<Vec<String>, HostsError> {
        let examined = on_all_hosts(&self.hosts, |host| {
            let unit = units.iter().find(|(node, _)| node == host.node()).map(|(_, unit)| unit.clone());
            let helper = self.helper.path.clone();
            async move {
                let Some(unit) = unit else { return Ok(None) };
                match super::examine_unit(&host, &helper, &unit).await? {
                    Availability::Yes(what) => Ok(Some(format!("{}: {what}", host.node()))),
                    Availability::No(why) => Err(host.error(SshCause::Failed(why))),
                }
            }
        });
        Ok(examined.await?.into_iter().flatten().collect())
    }

    /// Checks that no server on a node's host has one of its ports.
    pub async fn refuse_occupied(&self, needs: &[NodeNeeds]) -> Result<(), HostsError> {
        let network = self.network();
        let checks =
            self.hosts.iter().zip(needs).zip(&network.routes).map(async |((host, needs), route)| match needs
                .ports
                .occupied(host, route, network)
                .await?
            {
                Some(why) => Err(host.error(SshCause::Failed(format!("{why}: {OCCUPIED_REMEDY}")))),
                None => Ok(()),
            });
        let errors = futures_util::future::join_all(checks).await.into_iter().filter_map(Result::err);
        let failures = Vec::from_iter(errors.map(super::HostFailure::Ssh));
        if failures.is_empty() { Ok(()) } else { Err(HostsError::Failed(failures)) }
    }

    /// Closes the nodes' declared ports to all but the hosts and this machine. Returns why some hosts cannot do that, a
    /// line each. It follows [`SshTestbed::refuse_occupied`], so no other server has those ports at a node's address.
    pub async fn close_ports(
        &self,
        machines: &AgentMachines,
        needs: &[NodeNeeds],
    ) -> Result<Vec<String>, HostsError> {
        let network = self.network();
        let hosts = self.hosts.iter().zip(needs).zip(&network.routes);
        let closings = hosts.map(async |((host, needs), route)| -> Result<Option<String>, HostsError> {
            let ports = needs.ports.declared.clone();
            let spared = servers_on(host, &ports).await?;
            let closed = ClosedPorts { ports, admitted: network.callers_of(route), spared };
            match machines.close(host.node(), closed).await {
                Ok(()) => Ok(None),
                Err(refusal @ AgentError::Refused { .. }) => Ok(Some(refusal.to_string())),
                Err(error) => Err(error.into()),
            }
        });
        Ok(futures_util::future::try_join_all(closings).await?.into_iter().flatten().collect())
    }

    /// The faults that some host does not support, with a message that names the host and the reason.
    pub fn unsupported_faults<F: Clone + Display>(
        &self,
        machines: &AgentMachines,
        faults: &[F],
    ) -> Result<Vec<(F, String)>, HostsError> {
        let mut unsupported = vec![];
        for host in &self.hosts {
            let hello = machines.hello(host.node())?;
            for fault in faults {
                if let Some(Availability::No(why)) = hello.features.get(&fault.to_string()) {
                    let cause = SshCause::Failed(format!("it does not support `{fault}`: {why}"));
                    unsupported.push((fault.clone(), host.error(cause).to_string()));
                }
            }
        }
        Ok(unsupported)
    }

    /// Prepares these data directories for disk faults and file damage.
    pub async fn prepare_data(
        &self,
        machines: &AgentMachines,
        folders: &[(NodeId, DataFolder)],
    ) -> Result<(), HostsError> {
        for (node, folder) in folders {
            // Created by the SSH user and not by root, as everything next to it.
            self.instance(node)?.host.folder(&folder.path).await.map_err(HostsError::DataFolder)?;
            machines.store(node, folder).await?;
        }
        Ok(())
    }

    fn connect(&self, host: &SshHost) -> Connect {
        let (helper, folder) = (quoted(&self.helper.path), quoted(&agent_folder(&self.folder)));
        // The first argument begins with the controller's address, which is never cut off.
        let command = format!("exec {helper} agent attach --folder {folder} --from \"${{1%% *}}\"");
        let host = host.clone();
        Rc::new(move || {
            let (host, command) = (host.clone(), command.clone());
            Box::pin(async move {
                let stream = host.stream(&command, ANSWER_MAX).await.map_err(io::Error::other)?;
                let (reader, writer) = stream.socket.into_split();
                Ok(Stream { reader: Box::new(reader), writer: Box::new(writer) })
            })
        })
    }

    /// Where an instance runs: on the host of its node.
    pub fn instance(&self, instance: &NodeId) -> Result<HostedInstance, HostsError> {
        let mut hosts = self.hosts.iter().zip(&self.network().routes);
        let found = hosts.find(|(host, _)| *host.node() == instance.node());
        let (host, route) = found.ok_or_else(|| HostsError::NoHost(instance.clone()))?;
        Ok(HostedInstance {
            address: route.address.clone(),
            host: Rc::new(SshSystemHost(host.clone())),
            folder: Path::new(&self.folder).join(instance.as_str()),
        })
    }

    /// The path of this program on the hosts.
    pub fn helper(&self) -> &str {
        &self.helper.path
    }

    /// The directory for the node's output, on its host.
    fn logs(&self, node: &NodeId) -> PathBuf {
        Path::new(&agent_folder(&self.folder)).join("logs").join(node.as_str())
    }

    /// The file for the node's output, on its host.
    pub fn output(&self, node: &NodeId) -> PathBuf {
        self.logs(node).join("output.log")
    }

    /// Fetches each instance's output, and the files and directories that the system names, into
    /// `to/INSTANCE`. Returns the failures, a line each. A host that does not answer is waited for only once.
    pub async fn collect(&self, system: &dyn System, instances: &[NodeId], to: &Path) -> Vec<String> {
        let command = format!("chmod -R a+rX -- {}/logs", quoted(&agent_folder(&self.folder)));
        let fetched = on_all_hosts(&self.hosts, |host| {
            let here = instances.iter().filter(|instance| instance.node() == *host.node());
            let logs: Vec<LogCopy> =
                here.map(|one| self.log_copy(one.clone(), system.logs(one), to.join(one.as_str()))).collect();
            let to = to.join(host.node().as_str());
            // The output of all instances of a node is below the node's directory.
            let output = self.logs(host.node());
            let command = command.clone();
            async move {
                if let Err(error) = host.run_as_root(Purpose::Work, &command, FETCH_MAX).await {
                    return Ok(vec![format!("logs: {error}")]);
                }
                let output = host.download(&output, &to, UPLOAD_MAX).await;
                let mut lines: Vec<String> =
                    output.err().map(|error| format!("logs: {error}")).into_iter().collect();
                for logs in logs {
                    if !logs.fetch(&host, &mut lines).await {
                        break;
                    }
                }
                Ok(lines)
            }
        });
        match fetched.await {
            Ok(lines) => lines.into_iter().flatten().collect(),
            Err(why) => vec![why.to_string()],
        }
    }

    /// Fetches those of an instance's files and directories that exist into `to`. Returns the failures.
    pub async fn fetch_existing(&self, instance: NodeId, paths: Vec<PathBuf>, to: PathBuf) -> Vec<String> {
        let Some(host) = self.hosts.iter().find(|host| *host.node() == instance.node()) else {
            return vec![HostsError::NoHost(instance).to_string()];
        };
        let mut lines = Vec::new();
        LogCopy { must_exist: false, ..self.log_copy(instance, paths, to) }.fetch(host, &mut lines).await;
        lines
    }

    fn log_copy(&self, instance: NodeId, paths: Vec<PathBuf>, to: PathBuf) -> LogCopy {
        let copies = format!("{}/kept/{}", self.folder, instance.as_str().replace('/', "."));
        LogCopy { copies, instance, paths, to, must_exist: true }
    }

    /// Ends the agents, which undo all changes, and removes what the trial put on the hosts. The error names
    /// hosts that cannot be reached; their agents undo everything when the lease ends, and `heal` does the
    /// rest.
    pub async fn clean_up(&self) -> Result<(), HostsError> {
        undo::clean_up(&self.hosts, &self.folder, &self.helper.path).await?;
        HostList::remove(&self.here);
        Ok(())
    }
}

/// The logs of an instance, and where they are copied.
struct LogCopy {
    instance: NodeId,
    /// The files and directories.
    paths: Vec<PathBuf>,
    /// The start of the paths on the host for copies that the SSH user can read.
    copies: String,
    /// The directory on this machine.
    to: PathBuf,
    /// Whether a missing log is a failure.
    must_exist: bool,
}

impl LogCopy {
    /// Fetches the logs, and adds a line for each failure. `false`: the host does not answer.
    async fn fetch(&self, host: &SshHost, lines: &mut Vec<String>) -> bool {
        for (number, from) in (1..).zip(&self.paths) {
            let failure = |why: String| format!("{}: cannot save {}: {why}", self.instance, from.display());
            let copies = format!("{}.{number}", self.copies);
            let copied = host.run_as_root(Purpose::Work, &copy_command(from, &copies), FETCH_MAX).await;
            match copied {
                Ok(output) if output.is_success() => {
                    let copy = Path::new(&copies).join(from.file_name().unwrap_or_default());
                    if let Err(error) = std::fs::create_dir_all(&self.to) {
                        lines.push(failure(error.to_string()));
                    } else if let Err(error) = host.download(&copy, &fresh(&self.to, from), UPLOAD_MAX).await
                    {
                        lines.push(failure(error.to_string()));
                    }
                }
                Ok(output) if output.code == Some(MISSING) && !self.must_exist => {}
                Ok(output) => lines.push(failure(output.status_with_error())),
                Err(error) => {
                    lines.push(failure(error.to_string()));
                    return false;
                }
            }
        }
        true
    }
}

/// The exit code of [`copy_command`] if there is nothing to copy.
const MISSING: i32 = 66;

/// The command that copies a file or a directory to where every user can read it, and replaces the previous copy.
/// Links are removed: they could lead to any file.
fn copy_command(from: &Path, to: &str) -> String {
    let (from, to) = (quoted(&from.to_string_lossy()), quoted(to));
    let most = KEPT_MAX >> 10;
    format!(
        "if test -L {from} || test ! -e {from}; then echo it does not exist >&2; exit {MISSING}; fi; size=$(du \
         -sk -- {from} | cut -f1); if test \"$size\" -gt {most}; then echo \"$size KiB exceeds the \
         limit of {most} KiB\" >&2; exit 1; fi; rm -rf -- {to} && mkdir -p -- {to} && cp -RP -- {from} {to}/ && find {to} \
         -type l -delete && chmod -R a+rX -- {to}"
    )
}

/// The settings of the agent on one host.
struct AgentSetup {
    folder: String,
    helper: Helper,
    clock: &'static str,
    limits_resources: bool,
    isolates_memory: bool,
}

impl AgentSetup {
    async fn start(&self, host: &SshHost) -> Result<String, crate::ssh::client::SshError> {
        let is_installed = self.helper.install(host).await?;
        let command = format!("mkdir -p -- {}", quoted(&self.folder));
        let output = host.run(Purpose::Work, &command, ANSWER_MAX).await?;
        host.expect(&output, "create the trial directory")?;
        let serve = format!(
            "{} agent serve --lock-host --folder {} --node {} --clock {}{}{}",
            quoted(&self.helper.path),
            quoted(&agent_folder(&self.folder)),
            quoted(host.node().as_str()),
            self.clock,
            if self.limits_resources { " --limit-resources" } else { "" },
            if self.isolates_memory { " --isolate-memory" } else { "" }
        );
        let output = host.run_as_root(Purpose::Work, &serve, ANSWER_MAX).await?;
        host.expect(&output, "start the agent")?;
        let how = if is_installed { "was already installed" } else { "was installed" };
        Ok(format!("{}: the helper {how}, and the agent is running", host.node()))
    }
}
