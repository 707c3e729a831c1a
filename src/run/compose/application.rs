//! The services of a file that are the workers of an application, and the URLs by which they reach the nodes.

use super::{Model, Service};
use crate::plan::TrialSpec;
use crate::settings::application::Variable;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::docker::{entries, items, text};
use std::ops::Range;

impl<'m> Service<'m> {
    /// The names and the fixed addresses by which other services can reach it.
    pub(crate) fn host_names(self) -> impl Iterator<Item = &'m str> {
        let networks = entries(&self.keys["networks"]).map(|(_, network)| network);
        let of_networks =
            networks.flat_map(|it| items(&it["aliases"]).chain([&it["ipv4_address"]])).map(text);
        let own = [self.name, self.key("hostname"), self.key("container_name")];
        own.into_iter().chain(of_networks).filter(|name| !name.is_empty())
    }

    /// Whether Compose starts the other service before it.
    pub fn depends_on(self, other: Service<'_>) -> bool {
        let linked = items(&self.keys["links"]).filter_map(|link| text(link).split(':').next());
        let listed = items(&self.keys["depends_on"]).map(text);
        self.keys["depends_on"].get(other.name).is_some()
            || linked.chain(listed).any(|name| name == other.name)
    }

    /// The first port on which the file says that it listens.
    pub(crate) fn first_port(self) -> Option<u16> {
        let exposed = items(&self.keys["expose"]).filter_map(|port| text(port).split('/').next());
        self.ports().map(|(_, target)| target).chain(exposed).find_map(|port| port.parse().ok())
    }
}

/// Where the host of a URL is, as in `postgres://app:secret@db:5432/shop`.
pub(crate) fn host_of(url: &str) -> Option<Range<usize>> {
    let authority_start = url.find("://")? + "://".len();
    let authority = url[authority_start..].split(['/', '?']).next()?;
    let start = authority.rfind('@').map_or(0, |at| at + 1);
    let length = authority[start..].split([':', ',', ';']).next()?.len();
    Some(authority_start + start..authority_start + start + length)
}

impl Model {
    /// Whether a service is one of these workers.
    pub(crate) fn is_worker(service: Service<'_>, workers: &[NodeId]) -> bool {
        service.nodes().iter().any(|name| workers.contains(&NodeId::new(name)))
    }

    /// Whether the service shares a namespace or its volumes with another one, so that its container must stay.
    pub(crate) fn is_entangled(&self, service: Service<'_>) -> bool {
        const NAMESPACES: [&str; 3] = ["network_mode", "pid", "ipc"];
        let joins = NAMESPACES.iter().any(|key| service.shares_namespace(key).is_some());
        let is_joined = |other: Service<'_>| {
            let owners = NAMESPACES.iter().filter_map(|key| other.key(key).strip_prefix("service:"));
            let sources = items(&other.keys["volumes_from"]).flat_map(|source| text(source).split(':'));
            owners.chain(sources).any(|name| name == service.name)
        };
        joins || self.services().any(is_joined)
    }

    /// Checks that the services which a trial's application names exist, and can start after all others.
    pub(super) fn check_application(&self, plan: &TrialSpec) -> Result<(), Cause> {
        let workers = plan.worker_services();
        for worker in &workers {
            let missing =
                |_| format!("the worker `{worker}` has no `command`, and is no service of the compose file");
            let service = self.service_of(worker).map_err(missing)?;
            if self.is_entangled(service) {
                return Err(format!(
                    "the worker `{worker}` shares a namespace or `volumes_from`; a worker needs its own"
                )
                .into());
            }
            let waits =
                |other: &Service<'_>| other.depends_on(service) && !Model::is_worker(*other, &workers);
            if let Some(Service { name, .. }) = self.services().find(waits) {
                return Err(format!(
                    "the service {name} depends on the worker {worker}, which starts only after all other services; \
                     give {name} a profile, and run it from the command"
                )
                .into());
            }
        }
        for (name, variable) in plan.application.iter().flat_map(|application| &application.env) {
            if let Variable::OfService { service } = variable {
                self.url(service, name)?;
            }
        }
        Ok(())
    }

    /// The URL that a service has in a variable.
    pub fn url(&self, service: &str, variable: &str) -> Result<&str, Cause> {
        let url = text(&self.root["services"][service]["environment"][variable]);
        match host_of(url) {
            Some(_) => Ok(url),
            None => {
                Err(format!("application.env.{variable}: the service {service} has no URL of that name")
                    .into())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_of_a_url_is_found_after_any_login() {
        let host = |url: &'static str| host_of(url).map(|place| &url[place]);
        assert_eq!(host("postgres://db:p@ss@primary:5432/db?host=a@b"), Some("primary"));
        assert_eq!(host("jdbc:mysql://db/shop"), Some("db"));
        assert_eq!(host("redis://cache"), Some("cache"));
        assert_eq!(host("db:5432"), None);
    }
}
