//! Packet faults for kernels without a packet queue: packets of peers are redirected to an `ifb` device of
//! the trial, where `netem` or `tbf` handles them, and are then received by the original interface.
//!
//! An ingress filter of the node selects the affected packets and counts them. The egress disciplines of an
//! interface, which may belong to others on a host, are never changed; nor is an interface that has an
//! ingress discipline already. When a fault ends the filter is removed, and the device stays until the next
//! fault: packets that wait in it are still delivered late and in order. Cuts apply after the redirection, as
//! after the queue.
//!
//! Packets of a stream that the kernel has merged are treated as one.

use super::classifier::{program, spare};
use crate::local::isolation::{Refusal, step};
use crate::local::netlink;
use crate::local::netlink::qdisc::{self, Netem, RedirectFilter};
use crate::local::netlink::routes::{self, Interface};
use crate::local::netlink::socket::Socket;
use elenchus_core::fault::PacketFault;
use std::collections::BTreeSet;
use std::io;
use std::net::Ipv4Addr;

/// How many packets may wait.
const PACKETS_MAX: u32 = 16_384;
/// How many bytes may wait for a wire of limited rate, at least; otherwise those of one second.
const BACKLOG_MIN: u64 = 8 << 10;
/// The longest name of an interface.
const NAME_MAX: usize = 15;
/// The loopback is interface 1 in every network namespace.
const LOOPBACK: u32 = 1;
/// An Ethernet header with a VLAN tag, and some reserve.
const FRAME_HEADER_MAX: u32 = 64;

/// The redirection of the packets to one node.
#[derive(Debug)]
pub(super) struct IngressRedirect {
    route: Socket,
    name: String,
    /// The `ifb` device, if it exists.
    device: Option<u32>,
    /// The interfaces whose packets are redirected.
    redirected: Vec<u32>,
    spared_ports: Vec<u16>,
}

impl IngressRedirect {
    /// No redirection yet, in the current network namespace. No other program there may use a device of this
    /// name.
    pub fn open(name: &str) -> Result<IngressRedirect, Refusal> {
        let route = step("netlink socket", Socket::route())?;
        Ok(IngressRedirect {
            route,
            name: name.into(),
            device: None,
            redirected: vec![],
            spared_ports: vec![],
        })
    }

    /// The same, which redirects no TCP packets with these ports.
    pub fn sparing(mut self, ports: &[u16]) -> IngressRedirect {
        self.spared_ports = ports.into();
        self
    }

    /// Injects a fault into packets from these addresses.
    pub fn set_fault(&mut self, fault: PacketFault, sources: &[Ipv4Addr]) -> Result<(), Refusal> {
        let interfaces = self.interfaces(sources)?;
        self.install(fault, sources, &interfaces)
    }

    /// The interfaces that lead to these addresses, and so receive their packets.
    fn interfaces(&mut self, sources: &[Ipv4Addr]) -> Result<Vec<Interface>, Refusal> {
        let mut found = BTreeSet::new();
        for source in sources {
            let routes = step("route to a peer", self.route.transact(vec![routes::route_to(*source)]))?;
            found.extend(routes.iter().filter_map(|route| routes::parse_route(route)));
        }
        found.remove(&LOOPBACK);
        let all = found.into_iter().map(|index| interface(&mut self.route, routes::link(index)));
        let all = all.collect::<Result<Vec<_>, _>>()?;
        // A node without peers receives no packets of peers.
        if all.is_empty() && !sources.is_empty() {
            return Err(Refusal { step: "route to a peer".into(), errno: libc::ENETUNREACH });
        }
        Ok(all)
    }

    /// Redirects packets received on these interfaces to the discipline of this fault. On an error nothing is
    /// redirected.
    pub(super) fn install(
        &mut self,
        fault: PacketFault,
        sources: &[Ipv4Addr],
        interfaces: &[Interface],
    ) -> Result<(), Refusal> {
        self.close()?;
        let led = self.try_install(fault, sources, interfaces);
        if led.is_err() {
            // The first error is more useful than one of the clean-up.
            let _ = self.close();
        }
        led
    }

    fn try_install(
        &mut self,
        fault: PacketFault,
        sources: &[Ipv4Addr],
        interfaces: &[Interface],
    ) -> Result<(), Refusal> {
        step("`ifb` device", self.route.request(routes::ifb(&self.name)))?;
        let device = interface(&mut self.route, routes::link_named(&self.name))?.index;
        self.device = Some(device);
        let mtu = interfaces.iter().map(|interface| interface.mtu).max().unwrap_or(0);
        let discipline = match fault {
            PacketFault::Rate { kbit } => rate_limit(device, kbit, mtu),
            other => qdisc::netem(device, netem_action(other), PACKETS_MAX),
        };
        let kind = if matches!(fault, PacketFault::Rate { .. }) { "tbf" } else { "netem" };
        step(kind, self.route.request(discipline))?;
        let program = [spare(&self.spared_ports), program(fault, sources)].concat();
        for Interface { index, .. } in interfaces {
            let ingress = self.route.request(qdisc::ingress(*index));
            step("ingress discipline (sch_ingress)", ingress)?;
            self.redirected.push(*index);
            let redirect = self.route.request(qdisc::redirect(*index, &program, device));
            step("redirecting filter (cls_bpf, act_mirred)", redirect)?;
        }
        Ok(())
    }

    /// Heals the fault; packets in the device are still delivered late. Returns how many packets the fault
    /// has affected; 0 if there was none.
    pub fn clear_fault(&mut self) -> Result<u64, Refusal> {
        let mut affected = 0;
        while let (Some(interface), Some(device)) = (self.redirected.last(), self.device) {
            affected += step("ingress filters", remove_redirect(&mut self.route, *interface, device))?;
            self.redirected.pop();
        }
        Ok(affected)
    }

    /// Removes everything that was added. Packets that still wait are lost.
    fn close(&mut self) -> Result<(), Refusal> {
        self.clear_fault()?;
        if let Some(device) = self.device {
            let deleted = ignore_missing(self.route.request(routes::delete_link(device)));
            step("`ifb` device", deleted)?;
            self.device = None;
        }
        Ok(())
    }
}

impl Drop for IngressRedirect {
    fn drop(&mut self) {
        // In a namespace of the trial the device ends with it; on a host it is in the list of faults to undo.
        let _ = self.close();
    }
}

/// What `netem` does with the selected packets. All others bypass the device, and so overtake those that are
/// delayed there.
fn netem_action(fault: PacketFault) -> Netem {
    let ns = |ms: u64| ms.saturating_mul(1_000_000);
    match fault {
        PacketFault::Delay { ms, jitter_ms } => Netem::Delay { ns: ns(ms), jitter_ns: ns(jitter_ms) },
        PacketFault::Reorder { ms, .. } => Netem::Delay { ns: ns(ms), jitter_ns: 0 },
        PacketFault::Loss { .. } => Netem::Drop,
        PacketFault::Duplicate { .. } => Netem::Duplicate,
        PacketFault::Corrupt { .. } => Netem::Corrupt,
        PacketFault::Rate { .. } => unreachable!("a rate is handled by tbf"),
    }
}

/// A wire of this rate: packets that would wait for more than a second are dropped.
fn rate_limit(device: u32, kbit: u64, mtu: u32) -> netlink::Message {
    let rate = kbit.max(1).saturating_mul(125);
    // At high rates timers are too coarse for single packets.
    let burst = u64::from(mtu + FRAME_HEADER_MAX).max(rate / 200);
    let narrow = |bytes: u64| u32::try_from(bytes).unwrap_or(u32::MAX);
    qdisc::tbf(device, rate, narrow(burst), narrow(rate.max(BACKLOG_MIN).saturating_add(burst)))
}

fn interface(route: &mut Socket, question: netlink::Message) -> Result<Interface, Refusal> {
    let answer = step("interface", route.transact(vec![question]))?;
    let found = answer.iter().find_map(|one| Interface::parse(one));
    found.ok_or_else(|| Refusal { step: "interface".into(), errno: libc::EPROTO })
}

/// The name of the device that belongs to the tables of this name.
pub(crate) fn device_name(table: &str) -> &str {
    &table[..table.len().min(NAME_MAX)]
}

/// Removes the device of this name from the current network namespace, with the filters that redirect packets
/// to it. It is no error if there is none. Filters of others stay.
pub(crate) fn remove_device(name: &str) -> io::Result<()> {
    let mut route = Socket::route()?;
    let found = match route.transact(vec![routes::link_named(name)]) {
        Err(error) if error.raw_os_error() == Some(libc::ENODEV) => return Ok(()),
        other => other?,
    };
    let Some(device) = found.iter().find_map(|one| Interface::parse(one)) else { return Ok(()) };
    let all = route.transact(vec![qdisc::list_disciplines()])?;
    for interface in all.iter().filter_map(|one| qdisc::parse_ingress(one)) {
        if redirects_to(device.index, &filters(&mut route, interface)?) {
            remove_redirect(&mut route, interface, device.index)?;
        }
    }
    route.request(routes::delete_link(device.index))
}

fn filters(route: &mut Socket, interface: u32) -> io::Result<Vec<Vec<u8>>> {
    let mut listed = route.transact(vec![qdisc::list_redirects(interface)])?;
    listed.retain(|one| qdisc::is_filter(one));
    Ok(listed)
}

fn redirects_to(device: u32, filters: &[Vec<u8>]) -> bool {
    filters.iter().filter_map(|one| RedirectFilter::parse(one)).any(|one| one.to == device)
}

/// Removes the redirection from this interface to the device. Returns how many packets were redirected.
/// Filters of others on the interface stay; it is no error if the filter was already removed.
fn remove_redirect(route: &mut Socket, interface: u32, device: u32) -> io::Result<u64> {
    let all = filters(route, interface)?;
    let redirects: Vec<RedirectFilter> = all.iter().filter_map(|one| RedirectFilter::parse(one)).collect();
    let redirects: Vec<RedirectFilter> = redirects.into_iter().filter(|one| one.to == device).collect();
    for redirect in &redirects {
        ignore_missing(route.request(redirect.delete()))?;
    }
    if redirects.len() == all.len() {
        ignore_missing(route.request(qdisc::delete_ingress(interface)))?;
    }
    Ok(redirects.iter().map(|one| one.packets).sum())
}

fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if [libc::ENODEV, libc::ENOENT].contains(&error.raw_os_error().unwrap_or(0)) => Ok(()),
        other => other,
    }
}

/// Tests everything that the packet faults need, in the current network namespace, which must be otherwise
/// unused.
pub(super) fn self_test() -> Result<(), Refusal> {
    const TEST_INTERFACE: &str = "test";
    let mut redirect = IngressRedirect::open("elenchus")?;
    step("`ifb` device", redirect.route.request(routes::ifb(TEST_INTERFACE)))?;
    let test_interface = interface(&mut redirect.route, routes::link_named(TEST_INTERFACE))?;
    for fault in [PacketFault::Delay { ms: 1, jitter_ms: 0 }, PacketFault::Rate { kbit: 1 }] {
        redirect.install(fault, &[Ipv4Addr::LOCALHOST], &[test_interface])?;
        redirect.clear_fault()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sched::{CloneFlags, unshare};
    use std::thread;

    const RATE: PacketFault = PacketFault::Rate { kbit: 1_000 };
    const PEER: &[Ipv4Addr] = &[Ipv4Addr::LOCALHOST];

    /// Runs `act` in a network namespace with an interface that could receive packets; skipped if the kernel
    /// does not support it, or does not permit it.
    fn with_interface(act: impl FnOnce(&mut Socket, Interface) + Send) {
        let acted = |scope| {
            unshare(CloneFlags::CLONE_NEWNET).map_err(|error| Refusal::new("unshare", &error.into()))?;
            let mut route = step("netlink socket", Socket::route())?;
            step("ifb", route.request(routes::ifb("card")))?;
            let interface = interface(&mut route, routes::link_named("card"))?;
            IngressRedirect::open("probe")?.install(RATE, PEER, &[interface])?;
            act(&mut route, interface);
            Ok::<_, Refusal>(scope)
        };
        let ended = thread::scope(|scope| scope.spawn(|| acted(())).join().expect("no panic"));
        if let Err(refusal) = ended {
            crate::needs::skip("netem", &refusal.to_string());
        }
    }

    fn is_there(route: &mut Socket, name: &str) -> bool {
        route.transact(vec![routes::link_named(name)]).is_ok()
    }

    fn diversions(route: &mut Socket, interface: Interface) -> Option<usize> {
        let listed = route.transact(vec![qdisc::list_redirects(interface.index)]).ok()?;
        Some(listed.iter().filter_map(|one| RedirectFilter::parse(one)).count())
    }

    #[test]
    fn a_healed_fault_leaves_no_filter_and_no_device() {
        with_interface(|route, interface| {
            let mut redirect = IngressRedirect::open("device").unwrap();
            redirect.install(RATE, PEER, &[interface]).unwrap();
            assert_eq!(diversions(route, interface), Some(1));
            assert_eq!(redirect.clear_fault(), Ok(0));
            assert_eq!(diversions(route, interface).unwrap_or(0), 0);
            assert!(is_there(route, "device"), "packets may still wait in it");
            redirect.install(RATE, PEER, &[interface]).unwrap();
            drop(redirect);
            assert!(!is_there(route, "device"));
            assert_eq!(diversions(route, interface).unwrap_or(0), 0);
        });
    }

    #[test]
    fn an_ingress_discipline_of_others_is_not_changed() {
        with_interface(|route, interface| {
            let mut others = IngressRedirect::open("other").unwrap();
            others.install(RATE, PEER, &[interface]).unwrap();
            let mut redirects = IngressRedirect::open("device").unwrap();
            let refusal = redirects.install(RATE, PEER, &[interface]).unwrap_err();
            assert_eq!(refusal.errno, libc::EEXIST, "{refusal}");
            assert!(refusal.step.contains("ingress"), "{refusal}");
            assert!(!is_there(route, "device"));
            remove_device("device").unwrap();
            assert_eq!(diversions(route, interface), Some(1));
        });
    }

    #[test]
    fn filters_of_others_are_not_removed() {
        with_interface(|route, interface| {
            let mut redirects = IngressRedirect::open("device").unwrap();
            redirects.install(RATE, PEER, &[interface]).unwrap();
            let others = qdisc::redirect(interface.index, &program(RATE, PEER), interface.index);
            // The same priority, with another handle.
            route.request(others).unwrap();
            assert_eq!(diversions(route, interface), Some(2));
            drop(redirects);
            assert_eq!(diversions(route, interface), Some(1));
            assert!(!is_there(route, "device"));
        });
    }

    #[test]
    fn a_redirection_of_a_killed_process_is_removed_by_name() {
        with_interface(|route, interface| {
            let mut killed = IngressRedirect::open("device").unwrap();
            killed.install(RATE, PEER, &[interface]).unwrap();
            std::mem::forget(killed);
            remove_device("device").unwrap();
            assert!(!is_there(route, "device"));
            assert_eq!(diversions(route, interface).unwrap_or(0), 0);
            remove_device("device").unwrap();
        });
    }
}
