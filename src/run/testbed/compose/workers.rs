//! Prepares the services of a compose file that are the workers of an application. The application starts them.

use super::file::FileNodes;
use crate::run::application::{ServiceWorker, Services};
use crate::run::compose::application::host_of;
use crate::run::launch;
use crate::settings::application::Variable;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::docker::{DockerMachines, Member, NodeContainer, own_address_towards};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::PathBuf;
use std::rc::Rc;

/// The networks of each container by its name, with its address on each. Clients use the first.
type Addresses = BTreeMap<String, Vec<(String, Ipv4Addr)>>;

impl FileNodes<'_> {
    /// `workers` are the containers of the application, each with the file for its output. The nodes must be running,
    /// since Podman has no network before that.
    pub(super) async fn services(
        &self,
        workers: Vec<(Member, PathBuf)>,
        addresses: &Addresses,
    ) -> Result<Services, Cause> {
        let mut services = Services { urls: self.urls(addresses)?, ..Services::default() };
        for node in &self.plan.nodes {
            let own = &addresses[node.as_str()];
            services.aliases.extend(own[1..].iter().map(|(_, alias)| (own[0].1, *alias)));
        }
        let mut containers = Vec::new();
        for (member, output) in self.in_starting_order(workers)? {
            let name = NodeId::new(&member.name);
            let service = self.model.service_of(&name)?;
            let own = addresses[&member.name].clone();
            let container = member.container.by_name().await?;
            services.workers.push(ServiceWorker {
                name: name.clone(),
                container: container.clone(),
                address: service.first_port().map(|port| SocketAddrV4::new(own[0].1, port)),
                gateway: self.gateway(&own, addresses)?,
                sources: own.iter().map(|(_, address)| *address).collect(),
            });
            let recipe = Some(self.recipe(service, &member.container).await?);
            containers.push(NodeContainer {
                instance: name,
                container,
                addresses: own,
                output,
                assertions: None,
                data: None,
                recipe,
            });
        }
        if !containers.is_empty() {
            let machines = DockerMachines::of_workers(self.project, containers, &launch::program()?).await?;
            services.machines = Some(Rc::new(machines));
        }
        Ok(services)
    }

    /// This machine's address on a network that a worker shares with a node. A worker without one never uses it.
    fn gateway(&self, own: &[(String, Ipv4Addr)], addresses: &Addresses) -> Result<Ipv4Addr, Cause> {
        let mut of_nodes = self.plan.nodes.iter().flat_map(|node| &addresses[node.as_str()]);
        let any = of_nodes.clone().next();
        let shared = of_nodes.find(|(network, _)| own.iter().any(|(other, _)| other == network));
        own_address_towards(shared.or(any).ok_or("the trial has no node")?.1)
    }

    fn in_starting_order(&self, mut rest: Vec<(Member, PathBuf)>) -> Result<Vec<(Member, PathBuf)>, Cause> {
        let service = |member: &Member| self.model.services().find(|service| service.name == member.service);
        let waits_for = |one: &Member, other: &Member| {
            service(one).zip(service(other)).is_some_and(|(one, other)| one.depends_on(other))
        };
        let mut ordered = Vec::new();
        while !rest.is_empty() {
            let next = rest.iter().position(|(one, _)| rest.iter().all(|(other, _)| !waits_for(one, other)));
            ordered.push(rest.remove(next.ok_or("the workers depend on each other in a circle")?));
        }
        Ok(ordered)
    }

    /// The variables that come from a service, with the address of a node in place of its name.
    fn urls(&self, addresses: &Addresses) -> Result<BTreeMap<String, String>, Cause> {
        let mut urls = BTreeMap::new();
        for (name, variable) in self.plan.application.iter().flat_map(|application| &application.env) {
            let Variable::OfService { service } = variable else { continue };
            let mut url = self.model.url(service, name)?.to_owned();
            let host = host_of(&url).unwrap_or_default();
            let has_name = |node: &&NodeId| {
                self.model
                    .service_of(node)
                    .is_ok_and(|it| it.host_names().any(|own| own == &url[host.clone()]))
            };
            if let Some(node) = self.plan.nodes.iter().find(has_name) {
                url.replace_range(host, &addresses[node.as_str()][0].1.to_string());
            }
            urls.insert(name.clone(), url);
        }
        Ok(urls)
    }
}
