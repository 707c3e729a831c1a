//! Cutting links, and closing ports, with rules in the host's packet filter.
//!
//! As in local trials, a link is cut at its receiver, by the addresses of its sender. On a host other
//! programs use the filter too, so all rules of the agent are in a table of its own (nftables), or in a chain
//! of its own with one jump to it (`iptables`, where the kernel has no nftables). No other trial uses the
//! same name.

use super::programs;
use super::protocol::{ClosedPorts, Peer};
use super::undo::{FaultList, Undo};
use crate::local::connections::Connections;
use crate::local::filter::{self as nftables, Filter};
use crate::local::links::{DirectedLink, LinkBackend};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::net::IpAddr;

/// Drops packets from some addresses, all of one version of IP.
trait SourceFilter: Send {
    /// Exempts the TCP connections with these ports. It must come first.
    fn spare(&mut self, ports: &[u16]) -> io::Result<()>;
    /// Closes ports. A filter that does so is used for nothing else.
    fn close(&mut self, closed: &ClosedPorts) -> io::Result<()>;
    fn block(&mut self, sources: &[IpAddr]) -> io::Result<()>;
    /// As `block`, but connections that send packets are reset.
    fn reset(&mut self, sources: &[IpAddr]) -> io::Result<()>;
    fn unblock(&mut self, sources: &[IpAddr]) -> io::Result<()>;
    /// How many packets from this address were dropped since it was blocked; 0 if it is not.
    fn count(&mut self, source: IpAddr) -> io::Result<u64>;
}

/// How links are cut.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FilterRequest {
    /// With nftables where the kernel has it, else with `iptables`.
    #[default]
    Auto,
    /// With nftables only.
    Nftables,
    /// With the program `iptables` only.
    Iptables,
}

/// The agent's part of the host's packet filter.
pub(super) struct Firewall {
    /// The addresses of each node.
    sources: Vec<Vec<IpAddr>>,
    /// Whether each node runs on this host.
    here: Vec<bool>,
    v4: Option<Box<dyn SourceFilter>>,
    v6: Option<Box<dyn SourceFilter>>,
    /// `None` if the kernel cannot end connections.
    connections: Option<Connections>,
    /// How many connections were ended on each link since it was cut.
    ended: BTreeMap<DirectedLink, u64>,
}

impl Firewall {
    /// Creates the table or chain under this name, listed first so that it can be removed. Tries everything
    /// that a cut needs. `here` says whether a node runs on this host.
    pub fn set_up(
        name: &str,
        request: FilterRequest,
        peers: &[Peer],
        here: impl Fn(&Peer) -> bool,
        faults: &mut FaultList,
    ) -> Result<Firewall, String> {
        let uses = |v6: bool| peers.iter().flat_map(|p| &p.addresses).any(|a| a.is_ipv6() == v6);
        let spared = Peer::all_login_ports(peers);
        let mut firewall = Firewall {
            sources: peers.iter().map(|peer| peer.addresses.clone()).collect(),
            here: peers.iter().map(here).collect(),
            v4: None,
            v6: None,
            connections: Connections::open().ok().map(|connections| connections.sparing(&spared)),
            ended: BTreeMap::new(),
        };
        if uses(false) {
            firewall.v4 = Some(open_filter(name, request, false, faults)?);
        }
        if uses(true) {
            firewall.v6 = Some(open_filter(name, request, true, faults)?);
        }
        for filter in firewall.v4.iter_mut().chain(&mut firewall.v6) {
            filter.spare(&spared).map_err(|error| format!("cannot exempt SSH from partitions: {error}"))?;
        }
        Ok(firewall)
    }

    fn change(
        &mut self,
        links: &[DirectedLink],
        mut act: impl FnMut(&mut dyn SourceFilter, &[IpAddr]) -> io::Result<()>,
    ) -> io::Result<()> {
        if let Some(link) = links.iter().find(|link| !self.here[link.to]) {
            return Err(io::Error::other(format!("node {} does not run on this host", link.to + 1)));
        }
        let sources = links.iter().flat_map(|link| self.sources[link.from].iter().copied());
        let (v4, v6): (Vec<IpAddr>, Vec<IpAddr>) = sources.partition(IpAddr::is_ipv4);
        for (filter, sources) in [(&mut self.v4, v4), (&mut self.v6, v6)] {
            if let (Some(filter), [_, ..]) = (filter, &sources[..]) {
                act(&mut **filter, &sources)?;
            }
        }
        Ok(())
    }

    /// Ends the connections between the two nodes of this link and no others; the other end is notified.
    fn end_connections(&mut self, link: DirectedLink) -> io::Result<()> {
        if let Some(connections) = &mut self.connections {
            let ended = connections.end_between(&self.sources[link.to], &self.sources[link.from])?;
            *self.ended.entry(link).or_default() += ended;
        }
        Ok(())
    }

    /// Adds rules for all these links, or for none.
    fn add(
        &mut self,
        links: &[DirectedLink],
        act: impl FnMut(&mut dyn SourceFilter, &[IpAddr]) -> io::Result<()>,
    ) -> io::Result<()> {
        let added = self.change(links, act);
        if added.is_err() {
            // The change is atomic for each version of IP, but not for both together.
            let _ = self.mend(links);
        }
        added
    }
}

impl LinkBackend for Firewall {
    fn cut(&mut self, links: &[DirectedLink]) -> io::Result<()> {
        self.add(links, |filter, sources| filter.block(sources))
    }

    fn reset(&mut self, links: &[DirectedLink]) -> io::Result<()> {
        self.add(links, |filter, sources| filter.reset(sources))?;
        let ended = links.iter().try_for_each(|link| self.end_connections(*link));
        if ended.is_err() {
            let _ = self.mend(links);
        }
        ended
    }

    fn mend(&mut self, links: &[DirectedLink]) -> io::Result<()> {
        self.change(links, |filter, sources| filter.unblock(sources))?;
        self.ended.retain(|link, _| !links.contains(link));
        Ok(())
    }

    fn held_back(&mut self, links: &[DirectedLink]) -> io::Result<Vec<u64>> {
        let mut counts = vec![];
        for link in links {
            let mut count = self.ended.get(link).copied().unwrap_or(0);
            for source in self.sources[link.from].clone() {
                let filter = if source.is_ipv4() { &mut self.v4 } else { &mut self.v6 };
                count += filter.as_mut().map_or(Ok(0), |filter| filter.count(source))?;
            }
            counts.push(count);
        }
        Ok(counts)
    }
}

/// Closes ports with tables or chains of this name, which are listed first so that they can be removed.
pub(super) fn close_ports(
    name: &str,
    request: FilterRequest,
    closed: &ClosedPorts,
    faults: &mut FaultList,
) -> Result<(), String> {
    // A server may listen on IPv6 although the trial does not use it.
    let has_ipv6 = std::path::Path::new("/proc/net/if_inet6").exists();
    for v6 in [false].into_iter().chain(has_ipv6.then_some(true)) {
        open_filter(name, request, v6, faults)?.close(closed).map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// The first of the requested filters that this kernel supports, for this version of IP.
fn open_filter(
    name: &str,
    request: FilterRequest,
    v6: bool,
    faults: &mut FaultList,
) -> Result<Box<dyn SourceFilter>, String> {
    // Without the permission nothing can be made or removed, so nothing is listed.
    check_permission()?;

    let mut errors = vec![];
    if request != FilterRequest::Iptables {
        faults.begin(Undo::Tables { name: name.into() })?;
        match if v6 { Filter::v6(name) } else { Filter::v4(name) } {
            Ok(filter) => return Ok(Box::new(filter)),
            Err(error) => errors.push(format!("nftables: {error}")),
        }
    }
    if request != FilterRequest::Nftables {
        faults.begin(Undo::Chains { name: name.into() })?;
        match IptablesChain::create(name, v6) {
            Ok(chain) => return Ok(Box::new(chain)),
            Err(why) => errors.push(why),
        }
    }
    Err(errors.join("; "))
}

/// How this host could cut links, based on permissions and programs alone.
pub(super) fn probe(request: FilterRequest) -> Result<String, String> {
    check_permission()?;
    let mut errors = vec![];
    if request != FilterRequest::Iptables {
        match nftables::probe() {
            Ok(()) => return Ok("nftables, in a dedicated table".into()),
            Err(error) => errors.push(format!("nftables: {error}")),
        }
    }
    if request != FilterRequest::Nftables {
        match programs::run("iptables", &["-w", "5", "-S", "INPUT"]) {
            Ok(_) => return Ok("iptables, in a dedicated chain".into()),
            Err(why) => errors.push(why),
        }
    }
    Err(errors.join("; "))
}

/// Checks that the process may change the packet filter.
pub(super) fn check_permission() -> Result<(), String> {
    match super::features::has_capability(super::features::NET_ADMIN) {
        true => Ok(()),
        false => {
            Err("changing the packet filter needs root (CAP_NET_ADMIN): log in as root, or pass --sudo"
                .into())
        }
    }
}

/// Removes the nftables tables of this name.
pub(super) fn remove_tables(name: &str) -> Result<(), String> {
    nftables::remove(name).map_err(|error| format!("nftables table {name}: {error}"))
}

/// Removes the `iptables` and `ip6tables` chains of this name.
pub(super) fn remove_chains(name: &str) -> Result<(), String> {
    for v6 in [false, true] {
        let mut chain = IptablesChain { name: name.into(), program: program(v6) };
        if chain.run(&["-S", name]).is_ok() {
            chain.remove()?;
        }
    }
    Ok(())
}

impl SourceFilter for Filter {
    fn spare(&mut self, ports: &[u16]) -> io::Result<()> {
        Filter::spare(self, ports)
    }

    fn close(&mut self, closed: &ClosedPorts) -> io::Result<()> {
        Filter::close(self, closed)
    }

    fn block(&mut self, sources: &[IpAddr]) -> io::Result<()> {
        Filter::drop_from(self, sources)
    }

    fn reset(&mut self, sources: &[IpAddr]) -> io::Result<()> {
        Filter::reject_from(self, sources)
    }

    fn unblock(&mut self, sources: &[IpAddr]) -> io::Result<()> {
        Filter::accept_from(self, sources)
    }

    fn count(&mut self, source: IpAddr) -> io::Result<u64> {
        self.dropped(source)
    }
}

/// A chain in `iptables`.
struct IptablesChain {
    name: String,
    program: &'static str,
}

fn program(v6: bool) -> &'static str {
    if v6 { "ip6tables" } else { "iptables" }
}

impl IptablesChain {
    fn create(name: &str, v6: bool) -> Result<IptablesChain, String> {
        let chain = IptablesChain { name: name.into(), program: program(v6) };
        chain.run(&["-N", name])?;
        chain.run(&["-I", "INPUT", "1", "-j", name])?;
        Ok(chain)
    }

    fn run(&self, arguments: &[&str]) -> Result<String, String> {
        let arguments = ["-w", "5"].iter().chain(arguments).copied().collect::<Vec<_>>();
        programs::run(self.program, &arguments)
    }

    fn rule(&self, change: &str, source: &dyn Display) -> io::Result<()> {
        let source = source.to_string();
        self.run(&[change, &self.name, "-s", &source, "-j", "DROP"]).map(|_| ()).map_err(io::Error::other)
    }

    /// Removes the jumps to the chain, its rules and the chain.
    fn remove(&mut self) -> Result<(), String> {
        let name = self.name.clone();
        while self.run(&["-C", "INPUT", "-j", &name]).is_ok() {
            self.run(&["-D", "INPUT", "-j", &name])?;
        }
        self.run(&["-F", &name])?;
        self.run(&["-X", &name]).map(|_| ())
    }
}

impl SourceFilter for IptablesChain {
    fn spare(&mut self, ports: &[u16]) -> io::Result<()> {
        for port in ports.iter().map(u16::to_string) {
            for side in ["--sport", "--dport"] {
                self.run(&["-A", &self.name, "-p", "tcp", side, &port, "-j", "RETURN"])
                    .map_err(io::Error::other)?;
            }
        }
        Ok(())
    }

    fn close(&mut self, closed: &ClosedPorts) -> io::Result<()> {
        let is_own_version = |address: IpAddr| self.program == program(address.is_ipv6());
        let admitted = closed.admitted.iter().filter(|source| is_own_version(**source));
        let spared = closed.spared.iter().filter(|server| is_own_version(server.ip()));
        let mut rules = vec!["-i lo -j RETURN".to_owned()];
        rules.extend(admitted.map(|source| format!("-s {source} -j RETURN")));
        rules.extend(
            spared.map(|server| format!("-d {} -p tcp --dport {} -j RETURN", server.ip(), server.port())),
        );
        rules.extend(closed.ports.iter().map(|port| format!("-p tcp --dport {port} -j DROP")));
        for rule in rules {
            let arguments = Vec::from_iter(["-A", &self.name].into_iter().chain(rule.split(' ')));
            self.run(&arguments).map_err(io::Error::other)?;
        }
        Ok(())
    }

    fn block(&mut self, sources: &[IpAddr]) -> io::Result<()> {
        for (done, source) in sources.iter().enumerate() {
            if let Err(error) = self.rule("-A", source) {
                let _ = self.unblock(&sources[..done]);
                return Err(error);
            }
        }
        Ok(())
    }

    fn reset(&mut self, _sources: &[IpAddr]) -> io::Result<()> {
        Err(io::Error::other("resetting connections requires nftables; `iptables` can only drop packets"))
    }

    fn unblock(&mut self, sources: &[IpAddr]) -> io::Result<()> {
        for source in sources {
            if self.rule("-C", source).is_ok() {
                self.rule("-D", source)?;
            }
        }
        Ok(())
    }

    fn count(&mut self, source: IpAddr) -> io::Result<u64> {
        let rules = self.run(&["-v", "-S", &self.name]).map_err(io::Error::other)?;
        Ok(rules.lines().find_map(|rule| dropped_packets(rule, source)).unwrap_or(0))
    }
}

/// How many packets a rule has dropped, if it is for this address: `-A chain -s 10.0.0.1/32 -c 3 180 -j
/// DROP`.
fn dropped_packets(rule: &str, source: IpAddr) -> Option<u64> {
    let words: Vec<&str> = rule.split_whitespace().collect();
    let after = |flag: &str| words.get(words.iter().position(|word| *word == flag)? + 1).copied();
    let address = after("-s")?.split('/').next()?.parse::<IpAddr>().ok()?;
    if address == source { after("-c")?.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_read_from_the_rule_of_their_address() {
        let v4: IpAddr = "10.77.0.3".parse().unwrap();
        let v6: IpAddr = "fd00::3".parse().unwrap();
        assert_eq!(dropped_packets("-A elenchus-1 -s 10.77.0.3/32 -c 3 180 -j DROP", v4), Some(3));
        assert_eq!(dropped_packets("-A elenchus-1 -s fd00:0::3/128 -c 4 180 -j DROP", v6), Some(4));
        assert_eq!(dropped_packets("-A elenchus-1 -s 10.77.0.33/32 -c 3 180 -j DROP", v4), None);
        for garbage in ["", "-N elenchus-1", "-A x -s", "-A x -s 10.77.0.3/32 -c", "-A x -s y -c 1"] {
            assert_eq!(dropped_packets(garbage, v4), None, "{garbage}");
        }
    }
}
