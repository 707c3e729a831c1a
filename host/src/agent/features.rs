//! Which faults and features a host supports: probed before any fault is injected, without changing anything.

use super::clock;
use super::firewall::{self, FilterRequest};
use super::protocol::Availability;
use super::systemd;
use crate::local::disk;
use elenchus_core::fault_traits::Trait;
use std::collections::BTreeMap;
use std::fs;

/// `CAP_NET_ADMIN`: changing the network.
pub(super) const NET_ADMIN: u32 = 12;
/// `CAP_SYS_TIME`: setting the clock.
pub(super) const SYS_TIME: u32 = 25;

/// What this host supports, by the name of the fault or feature.
pub fn probe_features(filter: FilterRequest, host_clock: bool) -> BTreeMap<String, Availability> {
    let root = match nix::unistd::Uid::effective().is_root() {
        true => Ok("root".to_owned()),
        false => Err(format!("running as user {}, without sudo", nix::unistd::Uid::effective())),
    };
    // The probe runs in namespaces of its own, in which every user has the capability; a real fault needs
    // it on the host.
    let packets = match firewall::check_permission() {
        Ok(()) => crate::local::packets::probe().into(),
        Err(why) => Availability::No(why),
    };
    let features = [
        ("kill", Availability::Yes("signals to every process of a node".into())),
        ("pause", Availability::Yes(probe_pause())),
        ("partition", firewall::probe(filter).into()),
        ("resources", crate::local::resources::probe().into()),
        ("packets", packets),
        ("clock", clock::probe(host_clock).into()),
        ("stop", Availability::Yes("a signal, or the campaign's command".into())),
        ("upgrade", Availability::Yes("a restart with another command".into())),
        ("threads", crate::local::threads::probe().into()),
        ("damage", Availability::Yes("the files of a stopped node".into())),
        ("user", root.into()),
        ("unit", systemd::probe().into()),
    ];
    let disk = Availability::from(disk::probe_current_process());
    let of_disks = Trait::NeedsDisk.faults().map(|name| (name, disk.clone()));
    features.into_iter().chain(of_disks).map(|(name, availability)| (name.to_owned(), availability)).collect()
}

fn probe_pause() -> String {
    match crate::local::resources::freezer::probe() {
        Ok(group) => format!("cgroup freezer, {group}"),
        Err(_) => "signals to every process of a node".to_owned(),
    }
}

/// Whether this process has a capability, according to `/proc/self/status`.
pub(super) fn has_capability(number: u32) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    effective_capabilities(&status).is_some_and(|mask| mask >> number & 1 == 1)
}

fn effective_capabilities(status: &str) -> Option<u64> {
    let mask = status.lines().find_map(|line| line.strip_prefix("CapEff:"))?;
    u64::from_str_radix(mask.trim(), 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capabilities_are_read_from_the_effective_mask() {
        let status = "Name:\tx\nCapPrm:\t0000000000000000\nCapEff:\t0000000000001000\n";
        assert_eq!(effective_capabilities(status).map(|mask| mask >> NET_ADMIN & 1), Some(1));
        assert_eq!(effective_capabilities(status).map(|mask| mask >> SYS_TIME & 1), Some(0));
        assert_eq!(effective_capabilities("CapEff:\tgarbage"), None);
        assert_eq!(effective_capabilities(""), None);
    }
}
