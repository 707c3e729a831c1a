//! Where the nodes of a trial run, and what they are.

use super::{Impossible, cluster, impossible, maelstrom, protocol, simulation};
use crate::plan::{Members, Testbed};
use crate::registry::{self, Registry, SystemEntry};
use crate::settings::maelstrom::MaelstromSpec;
use crate::settings::{Campaign, Tolerates};
use elenchus_core::host::IsolationRequest;
use elenchus_core::process::NodeId;
use elenchus_core::random::Seed;
use elenchus_reference::protocols::{NodeSettings, Protocol};
use elenchus_reference::sim::Simulation;
use elenchus_systems::described::description::ClusterDescription;

pub(super) struct Placement<'r> {
    pub testbed: Testbed,
    pub system: &'r SystemEntry,
    /// Its name in the plan, which marks a user's system that shadows a built-in one.
    pub system_name: String,
    pub nodes: Vec<NodeId>,
    servers: Servers,
    /// The protocol of the bundled cluster, and its settings. Other systems have the defaults.
    pub protocol: &'static Protocol,
    pub replicas: NodeSettings,
    pub isolation: IsolationRequest,
    pub port_base: Option<u16>,
    /// The programs that must be installed where the nodes run.
    pub requires: Vec<String>,
}

/// What a testbed needs to know to run or reach its nodes.
enum Servers {
    /// The program knows the system by its name.
    Registered,
    Simulated(Simulation),
    Maelstrom(MaelstromSpec),
    Described(Box<ClusterDescription>),
}

impl<'r> Placement<'r> {
    pub fn of(registry: &'r Registry, campaign: &Campaign, seed: Seed) -> Result<Placement<'r>, Impossible> {
        let testbed = campaign.testbed();
        let system = system(registry, campaign)?;
        let protocol = protocol::chosen(registry, campaign)?;
        let nodes = cluster::nodes(campaign, protocol)?;
        refuse_idle_keys(campaign)?;
        let servers = match (&campaign.cluster, testbed) {
            (Some(description), _) => {
                Servers::Described(Box::new(cluster::described(campaign, description, &nodes)?))
            }
            (None, Testbed::Simulation) => Servers::Simulated(simulation::of(campaign)?),
            (None, Testbed::Maelstrom) => Servers::Maelstrom(maelstrom::nodes(campaign)?),
            (None, _) => Servers::Registered,
        };
        let shadowing = campaign.system.clone().filter(|name| registry::is_shadowing(name));
        Ok(Placement {
            testbed,
            system,
            system_name: shadowing.unwrap_or_else(|| system.name.into()),
            servers,
            protocol,
            replicas: protocol::replicas(registry, campaign, protocol, nodes.len(), seed)?,
            isolation: cluster::isolation(campaign),
            port_base: port_base(campaign, nodes.len())?,
            requires: cluster::requires(campaign)?,
            nodes,
        })
    }

    pub fn cluster(&self) -> Option<&ClusterDescription> {
        match &self.servers {
            Servers::Described(description) => Some(description),
            _ => None,
        }
    }

    pub fn simulation(&self) -> Option<Simulation> {
        match self.servers {
            Servers::Simulated(simulation) => Some(simulation),
            _ => None,
        }
    }

    pub fn node_program(&self) -> Option<&MaelstromSpec> {
        match &self.servers {
            Servers::Maelstrom(spec) => Some(spec),
            _ => None,
        }
    }

    pub fn members(&self) -> Members<'_> {
        Members { nodes: &self.nodes, cluster: self.cluster() }
    }

    /// How many of the nodes may fail, if the campaign or the protocol says so.
    pub fn tolerates(&self, stated: Option<Tolerates>) -> Option<usize> {
        match stated {
            Some(stated) => Some(stated.of(self.nodes.len())),
            None if self.testbed.can().protocols => self.protocol.tolerates(&self.replicas),
            None => None,
        }
    }
}

/// Refuses options that would have no effect.
fn refuse_idle_keys(campaign: &Campaign) -> Result<(), Impossible> {
    let can = campaign.testbed().can();
    let simulated = if can.virtual_time { Ok(()) } else { Err("only applies to simulations: add `--sim`") };
    // The ports of a described cluster are refused below.
    let has_port_base = campaign.port_base.is_some() && campaign.cluster.is_none();
    for (key, is_given, possible) in [
        ("fail-fast", campaign.fail_fast, can.fail_fast),
        ("priorities", campaign.priorities.is_some(), simulated),
        ("simulation", campaign.simulation.is_some(), simulated),
        ("isolation", campaign.isolation.is_some(), can.isolation),
        ("port-base", has_port_base, can.isolation),
        ("leave-running", campaign.leave_running, can.leave_running),
        ("transaction-isolation", campaign.transaction_isolation.is_some(), can.transaction_isolation),
        ("trace", campaign.trace.is_some(), can.trace),
        ("compress-traces", campaign.compress_traces.is_some() && !can.protocols, can.trace),
    ] {
        if is_given {
            possible.map_err(|why| impossible(key, why))?;
        }
    }
    cluster::refuse_ssh_flags(campaign)?;
    let mut sections = campaign.cluster.iter().flat_map(|cluster| cluster.sections());
    let runs_hooks = campaign.testbed().manages_servers();
    if !runs_hooks && sections.any(|(_, section)| !section.after_restart.is_empty()) {
        return Err(impossible(
            "cluster",
            "after-restart: only local nodes and those on SSH hosts or in Docker support it",
        ));
    }
    let is_sql = campaign.cluster.as_ref().is_some_and(|cluster| cluster.client.database().is_some());
    if campaign.session_isolation.is_some() && !is_sql {
        let kinds = elenchus_systems::described::client::kinds().iter().filter(|kind| kind.is_sql());
        let names = kinds.map(|kind| format!("`{}`", kind.name)).collect::<Vec<_>>().join(" and ");
        let what = format!(
            "only the {names} clients have SQL sessions; use `--consistency` to select the level to check"
        );
        return Err(impossible("session-isolation", what));
    }
    if campaign.isolation == Some(IsolationRequest::Proxy) && campaign.cluster.is_some() {
        let what = "a described cluster needs namespaces, because each node has its own address";
        return Err(impossible("isolation", what));
    }
    if campaign.port_base.is_some() && campaign.cluster.is_some() {
        return Err(impossible("port-base", "a described cluster sets its ports in `cluster.ports`"));
    }
    if campaign.port_base.is_some() && campaign.isolation == Some(IsolationRequest::Namespaces) {
        return Err(impossible(
            "port-base",
            "has no effect with namespaces, where each node has its own address",
        ));
    }
    Ok(())
}

fn system<'r>(registry: &'r Registry, campaign: &Campaign) -> Result<&'r SystemEntry, Impossible> {
    let system = match (campaign.sim, campaign.system.as_deref()) {
        (true, None | Some("bundled" | registry::SIMULATED)) => Some(registry::SIMULATED),
        (true, Some(name)) => {
            return Err(impossible(
                "sim",
                format!("the system `{name}` cannot be simulated: remove `sim` or `system`"),
            ));
        }
        (false, name) => name,
    };
    let name = match (&campaign.cluster, system) {
        (Some(_), None) => registry::DESCRIBED,
        (Some(_), Some(registry::SIMULATED)) => {
            let what = "only the bundled cluster can be simulated, not the one that `[cluster]` describes";
            return Err(impossible("sim", what));
        }
        (Some(_), Some(name)) if name != registry::DESCRIBED => {
            let what = format!("`{name}` and `[cluster]` each select a system: remove one of them");
            return Err(impossible("system", what));
        }
        (None, Some(registry::DESCRIBED)) => {
            return Err(impossible("system", "this system needs a campaign file with a `[cluster]` table"));
        }
        (_, name) => name.unwrap_or("bundled"),
    };
    registry.planned_system(name).ok_or_else(|| {
        let mut known: Vec<&str> = registry.systems().iter().map(|entry| entry.name).collect();
        known.extend(registry.known_systems().map(|entry| entry.name));
        let is_about = |entry: &&str| crate::settings::catalogue::ALSO_TESTS.contains(&(*entry, name));
        let others = match known.iter().copied().find(is_about) {
            Some(entry) => format!("use `{entry}` to test it, with --binary if needed"),
            None => crate::settings::similar::expected(name, &known),
        };
        impossible("system", format!("unknown system `{name}`: {others}"))
    })
}

fn port_base(campaign: &Campaign, nodes: usize) -> Result<Option<u16>, Impossible> {
    let Some(base) = campaign.port_base else { return Ok(None) };
    let end = usize::from(base) + nodes;
    if base < 1024 || end > 65_536 {
        return Err(impossible(
            "port-base",
            format!("the ports of {nodes} nodes, starting at {base}, must be between 1024 and 65535"),
        ));
    }
    for port in base..=(end - 1) as u16 {
        // The port is released at once.
        std::net::TcpListener::bind(("127.0.0.1", port))
            .map_err(|e| impossible("port-base", format!("port {port} cannot be used: {e}")))?;
    }
    Ok(Some(base))
}
