//! A testbed of namespaces: a bridge, and for each node a network namespace with a veth pair to it.
//!
//! The namespaces are anonymous: they exist as long as a process or a descriptor refers to them, so the
//! kernel removes them, their interfaces and their rules with the last process of the trial, however it ends.
//! The set-up is also the probe: a step that the kernel refuses is reported with its errno.
//!
//! The controller and its clients use the namespace of the bridge, at an address of their own. Addresses
//! cannot collide with those of the machine, which are in another namespace.

use super::firewall::NodeFilter;
use super::isolation::{Refusal, step};
use super::netlink;
use super::netlink::socket::Socket;
use elenchus_core::process::NodeId;
use nix::mount::{MsFlags, mount};
use nix::net::if_::if_nametoindex;
use nix::sched::{CloneFlags, setns, unshare};
use nix::unistd::{Gid, Uid};
use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};

/// How many nodes can have an address each.
pub const NODES_MAX: usize = 250;
/// The port that every node listens on.
const PORT: u16 = 7000;
const PREFIX: u8 = 24;
const BRIDGE: &str = "elenchus";

/// The user and group that a user namespace maps.
#[derive(Clone, Copy, Debug)]
pub struct Identity {
    user: Uid,
    group: Gid,
}

impl Identity {
    /// The user and group of this process, before a user namespace hides them.
    pub fn current() -> Identity {
        Identity { user: Uid::effective(), group: Gid::effective() }
    }
}

/// The namespaces of a trial.
#[derive(Debug)]
pub struct Namespaces {
    /// Each node's network namespace, in the order of the nodes.
    pub networks: Vec<OwnedFd>,
    /// Each node's packet filter.
    pub filters: Vec<NodeFilter>,
}

/// The addresses that the nodes listen on, in their order.
pub fn addresses(nodes: &[NodeId]) -> impl Iterator<Item = (NodeId, SocketAddr)> + '_ {
    nodes.iter().enumerate().map(|(place, node)| (node.clone(), SocketAddr::from((address(place), PORT))))
}

fn address(place: usize) -> Ipv4Addr {
    let host = u8::try_from(place + 1).expect("the number of nodes was checked");
    Ipv4Addr::new(10, 77, 0, host)
}

/// Creates the namespaces. Must be called by the first process of new mount and network namespaces, with
/// `identity` if it is in a new user namespace too.
pub fn set_up(nodes: &[NodeId], identity: Option<Identity>) -> Result<Namespaces, Refusal> {
    if let Some(identity) = identity {
        map_user(identity)?;
    }
    let private = MsFlags::MS_REC | MsFlags::MS_PRIVATE;
    step("private mounts", mount(None::<&str>, "/", None::<&str>, private, None::<&str>))?;
    mount_own_proc();

    let mut route = step("netlink socket", Socket::route())?;
    step("loopback up", route.request(netlink::link_up(1)))?;
    step("bridge", route.request(netlink::bridge(BRIDGE)))?;
    let bridge = step("bridge", if_nametoindex(BRIDGE))?;
    let own = Ipv4Addr::new(10, 77, 0, 254);
    step("address of the bridge", route.request(netlink::address(bridge, own, PREFIX)))?;

    let own_network = step("own network namespace", network())?;
    let mut all = Namespaces { networks: vec![], filters: vec![] };
    for (place, node) in nodes.iter().enumerate() {
        let made = connect_node(place, node, &mut route, bridge);
        step("return from a network namespace", setns(own_network.as_fd(), CloneFlags::CLONE_NEWNET))?;
        let (network, filter) = made?;
        all.networks.push(network);
        all.filters.push(filter);
    }
    Ok(all)
}

/// Programs that look themselves up by their pid need a /proc that belongs to their pid namespace. Where parts of /proc
/// are masked, as in a container, the kernel refuses the mount; other programs work without it.
pub(super) fn mount_own_proc() {
    let quiet = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    let _ = mount(Some("proc"), "/proc", Some("proc"), quiet, None::<&str>);
}

/// Maps the user and group to themselves in the new user namespace: a node that is executed there has the
/// rights of its user and no others, while this process, until it executes a program, has all privileges
/// inside the namespace.
pub(super) fn map_user(Identity { user, group }: Identity) -> Result<(), Refusal> {
    step("setgroups", fs::write("/proc/self/setgroups", "deny"))?;
    step("uid_map", fs::write("/proc/self/uid_map", format!("{user} {user} 1")))?;
    step("gid_map", fs::write("/proc/self/gid_map", format!("{group} {group} 1")))
}

fn network() -> io::Result<OwnedFd> {
    File::open("/proc/self/ns/net").map(OwnedFd::from)
}

/// Creates the network namespace of a node, enters it, and connects it to the bridge.
fn connect_node(
    place: usize,
    node: &NodeId,
    route: &mut Socket,
    bridge: u32,
) -> Result<(OwnedFd, NodeFilter), Refusal> {
    let name = |what: &str| format!("{what} of {node}");
    step(name("network namespace"), unshare(CloneFlags::CLONE_NEWNET))?;
    let network = step(name("network namespace"), network())?;
    let end = format!("node{}", place + 1);
    step(name("veth pair"), route.request(netlink::veth(&end, bridge, "eth0", network.as_raw_fd())))?;

    let mut inside = step(name("netlink socket"), Socket::route())?;
    let eth0 = step(name("veth pair"), if_nametoindex("eth0"))?;
    step(name("loopback"), inside.request(netlink::link_up(1)))?;
    step(name("address"), inside.request(netlink::address(eth0, address(place), PREFIX)))?;
    step(name("link"), inside.request(netlink::link_up(eth0)))?;
    let filter = step(name("packet filter (nftables)"), NodeFilter::build(address(place)))?;
    Ok((network, filter))
}
