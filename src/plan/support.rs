//! Which faults are possible where: a table that the planner uses and that `elenchus list --faults` prints.
//!
//! A machine may not support what the table allows (a kernel without packet queue and `netem`, no access to `/dev/fuse`):
//! [`probe`] tests the machine and changes nothing. `all` leaves out impossible faults; a fault that the user names is
//! refused with the reason.

use elenchus_core::fault::PacketFault;
use elenchus_host::local::{disk, packets, proxy, resources, vdso};
use elenchus_nemeses::FaultName;

/// Where the nodes run, as far as faults are concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestbedKind {
    /// The bundled cluster on this machine.
    Bundled,
    /// A described cluster on this machine, by root.
    Local,
    /// A described cluster on this machine, by another user.
    LocalUnprivileged,
    /// A described cluster on hosts over SSH.
    Hosts,
    /// The simulated bundled cluster.
    Simulation,
}

impl TestbedKind {
    /// All of them, in the order of the table's columns.
    pub const ALL: [TestbedKind; 5] = [
        TestbedKind::Simulation,
        TestbedKind::Bundled,
        TestbedKind::Local,
        TestbedKind::LocalUnprivileged,
        TestbedKind::Hosts,
    ];

    /// The testbed of a described cluster on this machine, for the current user.
    pub fn local() -> TestbedKind {
        if nix::unistd::geteuid().is_root() { TestbedKind::Local } else { TestbedKind::LocalUnprivileged }
    }

    /// The head of the table's column.
    pub fn describe(self) -> &'static str {
        match self {
            TestbedKind::Bundled => "bundled",
            TestbedKind::Local => "local, root",
            TestbedKind::LocalUnprivileged => "local, no root",
            TestbedKind::Hosts => "SSH hosts",
            TestbedKind::Simulation => "simulated",
        }
    }
}

/// Why `byzantine` is not possible on other clusters.
pub(crate) const NO_LIARS: &str = "only bundled nodes with `--protocol pbft` can be made to lie";

const LIARS: &str = "the node alters the messages that it sends, with `--protocol pbft`";

/// How a fault is injected on this testbed; an error says why it is impossible.
pub fn possible(fault: FaultName, testbed: TestbedKind) -> Result<&'static str, &'static str> {
    use FaultName::{Clock, Damage, Disk, Kill, Membership, Packets, Partition, Pause, Power, Resources};
    use TestbedKind::{Bundled, Hosts, LocalUnprivileged};
    if testbed == TestbedKind::Simulation {
        return simulated(fault);
    }
    match (fault, testbed) {
        (Partition, Hosts) => Ok("a packet filter table of its own on each host, by the agent"),
        (Kill, Hosts) => Ok("SIGKILL to every process that the node or the unit started, by the agent"),
        (Pause, Hosts) => Ok(
            "the kernel's freezer where control groups of version 2 can be made, else SIGSTOP and SIGCONT to every process \
                that the node started, by the agent",
        ),
        (Clock, Hosts) => Ok(
            "the clock that the vDSO shows to each of the node's processes, by the agent; the host's own clock \
                if `cluster.ssh.host-clock` says so",
        ),
        (Packets, Hosts) => {
            Ok("user-space packet queue on each host, else the kernel's `netem` and `tbf`, by the agent")
        }
        (Resources, Hosts) => Ok("a control group for the node's processes, by the agent"),
        (Membership, Hosts) => Ok("the commands that `cluster.membership` names, run on the node's host"),
        (Power | Disk, Hosts) => {
            Ok("a FUSE file system over the node's data folder, by the agent, where the host's \
                `/dev/fuse` is open")
        }
        (Damage, Hosts) => Ok("the stopped node's files, changed in its data folder, by the agent"),
        (Partition, Bundled) => Ok("packet filter in each node's network namespace, or a proxy on each link"),
        (Partition, _) => Ok("packet filter in each node's network namespace"),
        (Kill, _) => Ok("SIGKILL to every process that the node started"),
        (Pause, _) => Ok(
            "the kernel's freezer where control groups of version 2 can be made, else SIGSTOP and SIGCONT to every process \
                that the node started",
        ),
        (Clock, Bundled) => Ok("the node's own clock source, wall and timers both"),
        (Clock, _) => {
            Ok("the clock that the vDSO shows to each of the node's processes, the wall clock alone")
        }
        (Packets, Bundled) => Ok(
            "user-space packet queue in each node's network namespace, else the kernel's `netem` and `tbf`; a proxy on \
                each link delays and limits streams",
        ),
        (Packets, _) => Ok(
            "user-space packet queue in each node's network namespace, else the kernel's `netem` and `tbf`",
        ),
        (Power | Disk, _) => Ok("a FUSE file system over the node's data folder, where `/dev/fuse` is open"),
        (Damage, _) => Ok("the stopped node's files, changed in its data folder"),
        (Resources, LocalUnprivileged) => Err("control groups need root"),
        (Resources, _) => Ok("a control group for the node's processes"),
        (FaultName::Byzantine, Bundled) => Ok(LIARS),
        (FaultName::Byzantine, _) => Err(NO_LIARS),
        (Membership, Bundled) => Err("the bundled cluster has a fixed membership"),
        (Membership, _) => Ok("the commands that `cluster.membership` names"),
    }
}

/// Whether this fault is possible for nodes that are systemd units; an error says why not.
pub fn of_units(fault: FaultName) -> Result<(), &'static str> {
    match fault {
        FaultName::Power | FaultName::Disk | FaultName::Damage => {
            Err("nodes are units of systemd, and where they keep their data is not known here")
        }
        FaultName::Resources => {
            Err("nodes are units of systemd, which has given them control groups of its own")
        }
        FaultName::Byzantine => Err(NO_LIARS),
        FaultName::Membership => Err("nodes are units of systemd, whose data cannot be emptied here"),
        _ => Ok(()),
    }
}

fn simulated(fault: FaultName) -> Result<&'static str, &'static str> {
    match fault {
        FaultName::Partition => {
            Ok("messages on cut links are lost, or delayed until the partition is healed")
        }
        FaultName::Kill => Ok("the node's process ends at any point, often around a sync"),
        FaultName::Pause => Ok("the node does nothing; its messages wait"),
        FaultName::Clock => Ok("the node's own clock source, wall and timers both"),
        FaultName::Packets => Ok("messages are delayed, lost, duplicated or slowed down"),
        FaultName::Power => Ok("of unsynced data, any prefix remains, or (torn) any part"),
        FaultName::Disk => Ok("the node's syncs are slow, or its writes and syncs fail, which ends it"),
        FaultName::Damage => Ok("the stopped node's files are changed"),
        FaultName::Resources => Err("simulated nodes use no processor time and no memory"),
        FaultName::Byzantine => Ok(LIARS),
        FaultName::Membership => Ok(
            "requests of the nodes: single steps, a joint configuration, or several changes at once; sometimes a transfer of \
                leadership; a node that is added again has its old log",
        ),
    }
}

/// Whether this fault is possible on this testbed and machine with a proxy on each link instead of network namespaces; an
/// error says why not.
pub fn by_proxy(fault: FaultName, testbed: TestbedKind) -> Result<(), String> {
    match fault {
        // The proxy slows streams down itself and needs nothing of the machine.
        FaultName::Packets => possible(fault, testbed).map(drop).map_err(str::to_owned),
        FaultName::Power | FaultName::Disk => {
            Err("its mounts must end with the trial, as they do in namespaces; leave \
                out `--isolation proxy`"
                .into())
        }
        _ => available(fault, testbed).map(drop),
    }
}

/// Whether a proxy can inject this packet fault.
pub fn packet_fault_by_proxy(fault: PacketFault) -> Result<(), &'static str> {
    match proxy::is_supported(fault) {
        true => Ok(()),
        false => Err(
            "a proxy carries streams of bytes: it can delay and slow them down, but other packet faults need \
                namespaces; leave out `--isolation proxy`",
        ),
    }
}

/// Whether this machine has what the fault needs on this testbed; an error says what is missing.
pub fn probe(fault: FaultName, testbed: TestbedKind) -> Result<(), String> {
    if testbed == TestbedKind::Simulation {
        return Ok(());
    }
    match fault {
        FaultName::Packets if testbed == TestbedKind::Bundled => {
            let hint = |why| format!("{why}; with `--isolation proxy` streams can be late or slow");
            found(packets::probe()).map_err(hint)
        }
        FaultName::Packets if testbed != TestbedKind::Hosts => found(packets::probe()),
        FaultName::Resources if testbed != TestbedKind::Hosts => found(resources::probe()),
        FaultName::Clock if matches!(testbed, TestbedKind::Local | TestbedKind::LocalUnprivileged) => {
            found(vdso::probe())
        }
        FaultName::Power | FaultName::Disk if testbed != TestbedKind::Hosts => found(disk::probe()),
        // Signals and packet filters are tested when the testbed is set up, which names what is refused.
        _ => Ok(()),
    }
}

fn found(probed: Result<String, impl std::error::Error>) -> Result<(), String> {
    probed.map(drop).map_err(|error| error.to_string())
}

/// How a fault is injected on this testbed and machine; an error says why it is impossible.
pub fn available(fault: FaultName, testbed: TestbedKind) -> Result<&'static str, String> {
    let how = possible(fault, testbed)?;
    probe(fault, testbed).map(|()| how)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_faults_are_possible_on_the_bundled_cluster() {
        for fault in FaultName::DEFAULT {
            assert!(available(fault, TestbedKind::Bundled).is_ok(), "{fault}");
        }
    }
}
