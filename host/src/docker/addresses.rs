//! Gives each container an address that it keeps when it restarts.
//!
//! The engine hands out the lowest free address at each start, so two killed nodes may swap theirs. Clients would then
//! talk to the wrong node, and systems that store addresses would fail through no fault of their own. The engine fixes
//! addresses only in a network with a declared subnet. So between creating and starting the containers, each network
//! of the project is created again, with the subnet that the engine has chosen.

use super::{Container, Member, Project, entries, items, text};
use crate::platform::is_in_container;
use elenchus_core::outcome::Cause;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::ops::Range;

/// How often a network is created again if another program takes its subnet meanwhile.
const ATTEMPTS: usize = 5;
/// The first minor version of the API in which `connect` keeps a `mac_address`.
const KEEPS_MAC: u32 = 54;

/// A container, and its settings on one network.
type Endpoint<'m> = (&'m Member, Value);
/// The networks of each container by its name, with its address on each. Clients use the first.
type Addresses = BTreeMap<String, Vec<(String, Ipv4Addr)>>;

impl Project {
    /// Fixes the addresses of containers that have not started.
    ///
    /// Networks that the project does not own stay as they are. A node that has no other gets one for its clients.
    /// `written` returns the addresses that the file gives a container, which Podman does not report before it starts.
    pub async fn fix_addresses(
        &self,
        members: &[Member],
        nodes: &[String],
        written: impl Fn(&Member) -> Vec<Ipv4Addr>,
    ) -> Result<Addresses, Cause> {
        let mut networks: Vec<Value> = items(&self.list("/networks").await?).cloned().collect();
        networks.retain(|network| network["Driver"] == "bridge" && subnet(network).is_some());
        networks.sort_by_key(|network| (network["Internal"] == true, text(&network["Name"]).to_owned()));
        let mut addresses = BTreeMap::new();
        for network in networks {
            let mut endpoints = Vec::new();
            for member in members {
                let settings = &member.container.inspect().await?["NetworkSettings"]["Networks"];
                if let Some(endpoint) = settings.get(text(&network["Name"])) {
                    let request = json!({ "Container": member.container.id, "Force": true });
                    self.engine
                        .post(&format!("/networks/{}/disconnect", text(&network["Name"])), &request)
                        .await?;
                    let mut endpoint = endpoint.clone();
                    let is_in_subnet = |address: &Ipv4Addr| {
                        subnet(&network).is_some_and(|(_, first, last)| (first..last).contains(address))
                    };
                    if let Some(address) = written(member).into_iter().find(is_in_subnet) {
                        endpoint["IPAMConfig"]["IPv4Address"] = address.to_string().into();
                    }
                    endpoints.push((member, endpoint));
                }
            }
            self.connect(&self.declare_subnet(network).await?, endpoints, &mut addresses).await?;
        }
        let is_missing =
            |member: &&Member| nodes.contains(&member.name) && !addresses.contains_key(&member.name);
        let missing: Vec<Endpoint<'_>> =
            members.iter().filter(is_missing).map(|it| (it, json!({}))).collect();
        if !missing.is_empty() {
            let network = json!({ "Name": format!("{}_elenchus", self.name), "Labels": self.labels() });
            let network = self.declare_subnet(self.create_network(&network).await?).await?;
            self.connect(&network, missing, &mut addresses).await?;
        }
        Ok(addresses)
    }

    /// Creates a network without a route to the outside. Returns its name and this many addresses for containers.
    pub async fn private_network(&self, count: usize) -> Result<(String, Vec<Ipv4Addr>), Cause> {
        let name = format!("{}_elenchus", self.name);
        let network = json!({ "Name": name, "Labels": self.labels(), "Internal": true });
        let network = self.declare_subnet(self.create_network(&network).await?).await?;
        let free = subnet(&network).into_iter().flat_map(|(_, first, last)| (first..last).skip(2));
        let addresses: Vec<Ipv4Addr> = free.take(count).collect();
        if addresses.len() < count {
            return Err(format!("the network {name} has no IPv4 addresses for {count} containers").into());
        }
        addresses.first().map_or(Ok(()), |address| self.check_network(&network, *address))?;
        Ok((name, addresses))
    }

    /// An address for the short-lived container with this number. The engine would choose that of a node which is down.
    pub(super) async fn spare_address(&self, network: &str, number: usize) -> Result<Ipv4Addr, Cause> {
        let about = self.engine.get(&format!("/networks/{network}")).await?;
        let spare = subnet(&about).and_then(|(_, first, last)| (first..last).nth_back(number));
        Ok(spare.ok_or_else(|| format!("the network {network} has no spare address"))?)
    }

    async fn create_network(&self, network: &Value) -> Result<Value, Cause> {
        let created = self.engine.post("/networks/create", network).await?;
        Ok(self.engine.get(&format!("/networks/{}", text(&created["Id"]))).await?)
    }

    async fn declare_subnet(&self, mut network: Value) -> Result<Value, Cause> {
        let mut attempts = 1;
        loop {
            self.engine.delete(&format!("/networks/{}", text(&network["Id"]))).await?;
            match self.create_network(&network).await {
                Err(_) if attempts < ATTEMPTS => attempts += 1,
                created => return created,
            }
            network["IPAM"]["Config"] = json!([]);
            network = self.create_network(&network).await?;
        }
    }

    /// Connects containers with the addresses that their file gives them, or else with free ones.
    async fn connect(
        &self,
        network: &Value,
        endpoints: Vec<Endpoint<'_>>,
        addresses: &mut Addresses,
    ) -> Result<(), Cause> {
        let name = text(&network["Name"]);
        let (pool, first, last) =
            subnet(network).ok_or_else(|| format!("the network {name} has no IPv4 subnet"))?;
        let parse = |address: &Value| text(address).parse::<Ipv4Addr>().ok();
        let own = |endpoint: &Value| parse(&endpoint["IPAMConfig"]["IPv4Address"]);
        let reserved =
            entries(&pool["AuxiliaryAddresses"]).map(|(_, address)| address).chain([&pool["Gateway"]]);
        let taken: Vec<Ipv4Addr> =
            reserved.filter_map(parse).chain(endpoints.iter().filter_map(|(_, it)| own(it))).collect();
        // The first one after the subnet's own is the default gateway.
        let mut free = (first..last).skip(2).filter(|address| !taken.contains(address));
        for (Member { name: member, container, .. }, mut endpoint) in endpoints {
            let address = own(&endpoint).or_else(|| free.next());
            let address =
                address.ok_or_else(|| format!("the network {name} has no address left for {member}"))?;
            // Without this alias, Compose v1 connects the container again when it starts it.
            let aliases = items(&endpoint["Aliases"]).map(text).chain([container.short_id()]);
            endpoint["Aliases"] = json!(aliases.collect::<Vec<_>>());
            endpoint["IPAMConfig"]["IPv4Address"] = address.to_string().into();
            endpoint["NetworkID"] = network["Id"].clone();
            let request = json!({ "Container": container.id, "EndpointConfig": endpoint });
            let has_mac = !text(&endpoint["MacAddress"]).is_empty();
            let engine = if has_mac { self.engine.preferring(KEEPS_MAC) } else { self.engine.clone() };
            engine.post(&format!("/networks/{name}/connect"), &request).await?;
            let known = addresses.entry(member.clone()).or_default();
            if known.is_empty() {
                self.check_network(network, address)?;
            }
            known.push((name.to_owned(), address));
        }
        Ok(())
    }

    /// Podman creates the bridge of a network only when a container starts, so [`Container::check_route`] decides there.
    fn check_network(&self, network: &Value, address: Ipv4Addr) -> Result<(), Cause> {
        match subnet(network) {
            Some((_, first, last)) if !self.engine.is_podman && !self.engine.is_rootless => {
                check_route(address, first..last)
            }
            _ => Ok(()),
        }
    }
}

impl Container {
    /// Checks that this machine is on a network of the container, if that runs and clients need no relay.
    pub(super) async fn check_route(&self) -> Result<(), Cause> {
        if self.engine.is_rootless {
            return Ok(());
        }
        let about = self.inspect().await?;
        let mut result = Ok(());
        for (_, endpoint) in entries(&about["NetworkSettings"]["Networks"]) {
            let Ok(address) = text(&endpoint["IPAddress"]).parse() else { continue };
            let Some((first, last)) = bounds(address, endpoint["IPPrefixLen"].as_u64().unwrap_or_default())
            else {
                continue;
            };
            result = check_route(address, first..last);
            if result.is_ok() {
                break;
            }
        }
        result
    }
}

/// The address from which this machine reaches a container, and at which that reaches this machine.
pub fn own_address_towards(container: Ipv4Addr) -> Result<Ipv4Addr, Cause> {
    // This sends nothing: it only asks the kernel for the route.
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect((container, 9))?;
    match socket.local_addr()?.ip() {
        IpAddr::V4(own) => Ok(own),
        IpAddr::V6(own) => Err(format!("{own} is not an IPv4 address").into()),
    }
}

/// Checks that this machine reaches an address from within its subnet. Otherwise it may belong to another host.
fn check_route(address: Ipv4Addr, subnet: Range<Ipv4Addr>) -> Result<(), Cause> {
    if own_address_towards(address).is_ok_and(|source| subnet.contains(&source)) {
        return Ok(());
    }
    let remedy = match is_in_container() {
        true => "add `--network host` to `docker run`",
        false => "run Elenchus in the network namespace of the engine",
    };
    Err(format!(
        "this machine is not on the network of the container at {address}, to which clients connect: {remedy}"
    )
    .into())
}

/// The first and the last address of the subnet that has this one.
fn bounds(address: Ipv4Addr, prefix: u64) -> Option<(Ipv4Addr, Ipv4Addr)> {
    let hosts = u32::MAX.checked_shr(prefix.try_into().ok()?)?;
    Some((Ipv4Addr::from_bits(address.to_bits() & !hosts), Ipv4Addr::from_bits(address.to_bits() | hosts)))
}

/// The IPv4 pool of a network, with its first and its last address.
fn subnet(network: &Value) -> Option<(&Value, Ipv4Addr, Ipv4Addr)> {
    items(&network["IPAM"]["Config"]).find_map(|pool| {
        let (address, prefix) = text(&pool["Subnet"]).split_once('/')?;
        let (first, last) = bounds(address.parse().ok()?, prefix.parse().ok()?)?;
        Some((pool, first, last))
    })
}
