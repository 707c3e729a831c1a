//! Which services of a compose file are the application that a command tests.

use super::{classify_all, mentioned_names, settings};
use crate::run::compose::application::host_of;
use crate::run::compose::{Model, Service};
use crate::settings::application::ComposedApplication;
use crate::settings::containers::recognise::Purpose;
use elenchus_host::docker::{entries, text};
use elenchus_systems::described::description::ClusterDescription;

/// The services that keep running and use a node, directly or through each other.
pub(crate) fn of(model: &Model, description: &ClusterDescription) -> ComposedApplication {
    let node_names = description.compose_nodes().unwrap_or_default();
    let is_node = |service: &Service<'_>| service.nodes().iter().any(|name| node_names.contains(name));
    let nodes = Vec::from_iter(model.services().filter(is_node));
    let needed =
        closure(nodes.clone(), model.services().collect(), |service, other| other.depends_on(service));
    let one_shot =
        description.compose.as_ref().and_then(|compose| compose.one_shot.clone()).unwrap_or_default();
    let may_be_worker = |(service, purpose): &(Service<'_>, Purpose)| {
        matches!(purpose, Purpose::Unknown | Purpose::Unclear(_) | Purpose::Proxy)
            && needed.iter().all(|other| other.name != service.name)
            && one_shot.iter().all(|name| name != service.name)
            && !model.is_entangled(*service)
    };
    let candidates = classify_all(model).into_iter().filter(may_be_worker).map(|(service, _)| service);
    let workers = closure(nodes.clone(), candidates.collect(), uses).split_off(nodes.len());

    let mut application = ComposedApplication::default();
    let is_of_node = |url: &str| {
        host_of(url)
            .is_some_and(|host| nodes.iter().any(|node| node.host_names().any(|it| it == &url[host.clone()])))
    };
    for worker in workers {
        application.workers.extend(worker.nodes());
        for (name, _) in entries(&worker.keys["environment"]).filter(|(_, value)| is_of_node(text(value))) {
            if name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
                application.urls.entry(name.clone()).or_insert_with(|| worker.name.to_owned());
            }
        }
    }
    application
}

fn uses(service: Service<'_>, other: Service<'_>) -> bool {
    let settings = settings(service);
    let names = mentioned_names(&settings);
    service.depends_on(other) || other.host_names().any(|name| names.contains(name))
}

/// The first services, followed by each of the rest that is related to an earlier one.
fn closure<'m>(
    mut found: Vec<Service<'m>>,
    mut rest: Vec<Service<'m>>,
    is_related: impl Fn(Service<'m>, Service<'m>) -> bool,
) -> Vec<Service<'m>> {
    rest.retain(|service| found.iter().all(|other| other.name != service.name));
    while let Some(next) = rest.iter().position(|it| found.iter().any(|other| is_related(*it, *other))) {
        found.push(rest.remove(next));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "services:
  db: { image: postgres, depends_on: { vault: {} } }
  vault: { image: secrets, environment: { OWNER: db } }
  migrate: { image: shop, depends_on: { db: {} } }
  api: { image: shop, environment: { DATABASE_URL: 'postgres://shop:secret@db/shop', MAIL: 'smtp://mail' } }
  jobs: { image: shop, depends_on: { db: {} }, deploy: { replicas: 2 } }
  front: { image: nginx, depends_on: { api: {} } }
  mail: { image: mailhog }
  cache: { image: redis, depends_on: { db: {} } }
  monitor: { image: monitor, network_mode: host, depends_on: { db: {} } }
";

    #[test]
    fn the_workers_are_the_lasting_services_that_use_a_node() {
        let description = "client.kind = 'etcd'\ncompose = { file = 'f', nodes = ['db'] }";
        let found = of(&Model::parse(FILE, "p").unwrap(), &toml::from_str(description).unwrap());
        assert_eq!(found.workers, ["api", "front", "jobs-1", "jobs-2"]);
        assert_eq!(Vec::from_iter(found.urls), [("DATABASE_URL".into(), "api".into())]);
    }
}
