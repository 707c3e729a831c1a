//! Which faults are possible where. Each fault's definition says so for a `Place`; the planner asks here, and
//! `elenchus list --faults` prints the answers as a table.
//!
//! A machine may not support what the table allows (a kernel without packet queue and `netem`, no access to `/dev/fuse`):
//! the machine is probed, which changes nothing. `all` leaves out impossible faults; a fault that the user names is
//! refused with the reason.

use super::Testbed;
use elenchus_core::fault::PacketFault;
use elenchus_host::local::proxy;
use elenchus_host::machines::LocalMachines;
use elenchus_nemeses::{FaultKind, Place};
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

/// A column of the table: a testbed, and whether Elenchus runs as root.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Column {
    pub title: &'static str,
    pub testbed: Testbed,
    pub is_root: bool,
}

/// The testbeds that have faults.
pub(crate) const COLUMNS: &[Column] = &[
    Column { title: "simulated", testbed: Testbed::Simulation, is_root: true },
    Column { title: "bundled", testbed: Testbed::Bundled, is_root: true },
    Column { title: "local, root", testbed: Testbed::Local, is_root: true },
    Column { title: "local, no root", testbed: Testbed::Local, is_root: false },
    Column { title: "SSH hosts", testbed: Testbed::Hosts, is_root: true },
    Column { title: "image", testbed: Testbed::Images, is_root: false },
    Column { title: "compose", testbed: Testbed::Compose, is_root: false },
    Column { title: "Kubernetes", testbed: Testbed::Kubernetes, is_root: false },
    Column { title: "external", testbed: Testbed::External, is_root: false },
];

/// Something besides a fault that not every testbed has.
pub(crate) struct Feature {
    /// Its name in the manual.
    pub name: &'static str,
    pub is_on: fn(Testbed) -> bool,
}

/// The further rows of the table.
pub(crate) const FEATURES: &[Feature] = &[
    Feature {
        name: "`strict-disk`",
        is_on: |testbed| !testbed.can().virtual_time && testbed.method(&FaultKind::Disk).is_ok(),
    },
    Feature {
        name: "`final-restart`",
        is_on: |testbed| !testbed.can().virtual_time && !testbed.can().shared,
    },
    Feature { name: "`digest` and `members`", is_on: |testbed| !testbed.can().protocols },
    Feature { name: "`data-check`", is_on: Testbed::manages_servers },
    Feature { name: "`after-restart`", is_on: Testbed::manages_servers },
    Feature {
        name: "`log-pattern`",
        is_on: |testbed| testbed.can().logs.is_ok() && testbed != Testbed::External,
    },
    Feature { name: "the nodes' assertions", is_on: Testbed::manages_servers },
    Feature { name: "`application.command`, and `up`", is_on: Testbed::runs_applications },
    Feature { name: "`--jobs`", is_on: |testbed| testbed.can().parallel.is_ok() },
];

impl Column {
    /// How a fault is injected on this testbed; an error says why it is impossible.
    pub(crate) fn method(&self, fault: &FaultKind) -> Result<&'static str, &'static str> {
        (fault.definition().support)(self.testbed.place(self.is_root))
    }
}

/// Whether a proxy can inject this packet fault.
pub fn packet_fault_by_proxy(fault: PacketFault) -> Result<(), &'static str> {
    match proxy::is_supported(fault) {
        true => Ok(()),
        false => Err(
            "a proxy can only delay and throttle byte streams; other packet faults need namespaces, so remove \
             `--isolation proxy`",
        ),
    }
}

impl Testbed {
    /// What its nodes are to a fault.
    fn place(self, is_root: bool) -> Place {
        match self {
            Testbed::Memory => Place::Undescribed,
            Testbed::Maelstrom => Place::Maelstrom,
            Testbed::Simulation => Place::Simulation,
            Testbed::Bundled => Place::Bundled,
            Testbed::Local => Place::Local { is_root },
            Testbed::Hosts => Place::Hosts,
            Testbed::External => Place::External,
            Testbed::Compose | Testbed::Images => Place::Compose,
            Testbed::Kubernetes => Place::Kubernetes,
        }
    }

    /// How a fault is injected here for the current user; an error says why it is impossible.
    pub(crate) fn method(self, fault: &FaultKind) -> Result<&'static str, &'static str> {
        (fault.definition().support)(self.place(nix::unistd::geteuid().is_root()))
    }

    /// Whether this machine has what the fault needs; an error says what is missing.
    pub(crate) fn probe(self, fault: &FaultKind) -> Result<(), String> {
        let is_bundled = self == Testbed::Bundled;
        // The bundled nodes have their own clock source.
        if !self.can().local_processes || is_bundled && *fault == FaultKind::Clock {
            return Ok(());
        }
        probe_machine(fault.as_str()).map_err(|why| match is_bundled && *fault == FaultKind::Packets {
            true => format!("{why}; `--isolation proxy` can still delay and throttle connections"),
            false => why,
        })
    }

    /// How a fault is injected here, on this machine; an error says why it is impossible.
    pub(crate) fn available(self, fault: &FaultKind) -> Result<&'static str, String> {
        let how = self.method(fault)?;
        self.probe(fault).map(|()| how)
    }

    /// As [`Testbed::available`], with a proxy on each link instead of network namespaces.
    pub(crate) fn available_by_proxy(self, fault: &FaultKind) -> Result<(), String> {
        fault.definition().without_namespaces?;
        self.method(fault)?;
        // The proxy slows streams down itself and needs nothing of the machine.
        if *fault == FaultKind::Packets { Ok(()) } else { self.probe(fault) }
    }
}

/// A probe forks, and a hunt plans many candidates for each trial, so a success is remembered. A failure may be
/// temporary.
fn probe_machine(fault: &str) -> Result<(), String> {
    static POSSIBLE: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let possible = || POSSIBLE.lock().unwrap_or_else(PoisonError::into_inner);
    if !possible().contains(fault) {
        LocalMachines::probe(fault).map_err(|why| why.to_string())?;
        possible().insert(fault.to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_faults_are_possible_on_the_bundled_cluster() {
        for fault in [FaultKind::Partition, FaultKind::Kill, FaultKind::Pause, FaultKind::Clock] {
            assert!(Testbed::Bundled.available(&fault).is_ok(), "{fault}");
        }
    }
}
