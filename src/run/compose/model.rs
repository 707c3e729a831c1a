//! The services of a compose file as Compose resolves them, and what in them prevents or endangers a trial.

use super::yaml;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::docker::{Engine, entries, items, text};
use elenchus_systems::described::description::ClusterDescription;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;

/// The output of `compose config`. It may contain secrets.
pub(crate) struct Model {
    pub(super) root: Value,
    pub(super) project: String,
    /// The paths of the volumes that each image declares, once the engine was asked.
    pub(super) image_volumes: BTreeMap<String, Vec<String>>,
    /// `cluster.compose.write-through`, and the directory that its paths are relative to.
    pub(super) write_through: Vec<String>,
    pub(super) directory: PathBuf,
}

/// A service of the file.
#[derive(Clone, Copy)]
pub(crate) struct Service<'m> {
    pub name: &'m str,
    pub keys: &'m Value,
}

impl Model {
    pub(crate) fn parse(config: &str, project: &str) -> Result<Model, Cause> {
        // The error has a position, but none of the text, which may contain secrets.
        let root = yaml::parse(config).map_err(|error| {
            format!("`compose config` did not print valid YAML ({error}); run it to see what it prints")
        })?;
        Ok(Model {
            root,
            project: project.into(),
            image_volumes: BTreeMap::new(),
            write_through: Vec::new(),
            directory: PathBuf::new(),
        })
    }

    /// The same without the services whose profiles are not in this comma-separated list. Compose v2 has left them out
    /// itself.
    pub(super) fn with_profiles(mut self, active: &str) -> Model {
        let is_active = |profile: &Value| active.split(',').any(|it| it.trim() == text(profile));
        if self.is_of_v1()
            && let Some(Value::Object(services)) = self.root.get_mut("services")
        {
            services.retain(|_, keys| keys["profiles"].is_null() || items(&keys["profiles"]).any(is_active));
        }
        self
    }

    /// Whether Compose v1 has printed it, which leaves out the project's name.
    pub(super) fn is_of_v1(&self) -> bool {
        self.root["name"].is_null()
    }

    pub fn services(&self) -> impl Iterator<Item = Service<'_>> {
        entries(&self.root["services"]).map(|(name, keys)| Service { name, keys })
    }

    /// The environment variables of all services.
    pub(super) fn variables(&self) -> impl Iterator<Item = (&String, &str)> {
        let all = self.services().flat_map(|service| entries(&service.keys["environment"]));
        all.map(|(name, value)| (name, text(value)))
    }

    /// Checks that the services which the campaign names exist, and that faults can be confined to them.
    pub fn check(&self, description: &ClusterDescription) -> Result<(), Cause> {
        let unknown = |key: &str, name: &str, known: Vec<String>| {
            let known = known.join(", ");
            format!(
                "cluster.compose.{key}: the file has no service `{name}`; expected one of {known}, or a service whose profile is in COMPOSE_PROFILES"
            )
        };
        let nodes = description.compose_nodes().unwrap_or_default();
        for node in &nodes {
            let service = self.services().find(|service| service.nodes().contains(node));
            let all = || self.services().flat_map(Service::nodes).collect();
            let service = service.ok_or_else(|| unknown("nodes", node, all()))?;
            if let Some(port) = description.ports_of(node).get("client").map(u16::to_string)
                && service.ports().all(|(_, target)| target != port)
                && let Some((_, target)) = service.ports().find(|(published, _)| *published == port)
            {
                let fix = format!("clients connect to the container itself, so use {target}");
                let name = service.name;
                return Err(
                    format!("cluster.ports.client: {port} is a published port of {name}; {fix}").into()
                );
            }
            for key in ["network_mode", "pid"] {
                if let Some(mode) = service.shares_namespace(key) {
                    let why =
                        "a node needs its own network and processes, so that faults affect nothing else";
                    return Err(format!("the service {} has `{key}: {mode}`; {why}", service.name).into());
                }
            }
        }
        for name in description.compose.iter().flat_map(|compose| &compose.one_shot).flatten() {
            let others =
                self.services().filter(|service| service.nodes().iter().all(|it| !nodes.contains(it)));
            let others: Vec<String> = others.map(|service| service.name.to_owned()).collect();
            if !others.contains(name) {
                return Err(unknown("one-shot", name, others).into());
            }
        }
        Ok(())
    }

    /// Checks that the engine has what the file expects of it, and adds the options of the volumes that exist.
    pub async fn complete(&mut self, engine: &Engine) -> Result<(), Cause> {
        self.image_volumes = self.check_images(engine).await?;
        for kind in ["networks", "volumes"] {
            let named: Vec<(String, String)> =
                self.named(kind).map(|(key, name)| (key.into(), name.into())).collect();
            for (key, name) in named {
                let keys = &mut self.root[kind][key];
                match engine.get(&format!("/{kind}/{name}")).await {
                    Ok(mut found) => keys["driver_opts"] = found["Options"].take(),
                    Err(refusal) if refusal.status == 404 && is_external(keys) => {
                        return Err(format!(
                            "{name} is in the file's external {kind}, but does not exist: create it"
                        )
                        .into());
                    }
                    Err(refusal) if refusal.status == 404 => {}
                    Err(refusal) => return Err(format!("`{name}` in {kind}: {}", refusal.message).into()),
                }
            }
        }
        Ok(())
    }

    /// Checks that the engine has every image that Compose does not build. A trial never pulls one. Returns
    /// the paths of their volumes.
    async fn check_images(&self, engine: &Engine) -> Result<BTreeMap<String, Vec<String>>, Cause> {
        let mut volumes = BTreeMap::new();
        for service in self.services().filter(|service| !service.key("image").is_empty()) {
            let image = service.key("image");
            match engine.get(&format!("/images/{image}/json")).await {
                Ok(about) => {
                    let paths = entries(&about["Config"]["Volumes"]).map(|(path, _)| path.clone());
                    volumes.insert(image.to_owned(), paths.collect());
                }
                Err(_) if service.is_built() => {}
                Err(refusal) if refusal.status == 404 => {
                    let remedy = "build it, or run `docker compose pull`";
                    let name = service.name;
                    return Err(
                        format!("the engine has no image {image} for the service {name}: {remedy}").into()
                    );
                }
                Err(refusal) => return Err(format!("the image `{image}`: {}", refusal.message).into()),
            }
        }
        Ok(volumes)
    }

    /// The service of a node.
    pub(crate) fn service_of(&self, node: &NodeId) -> Result<Service<'_>, Cause> {
        let name = node.node().to_string();
        let service = self.services().find(|service| service.nodes().contains(&name));
        Ok(service.ok_or_else(|| format!("the compose file has no service for {node}"))?)
    }

    /// The IPv4 addresses that the file gives a service.
    pub(crate) fn addresses_of(&self, service: &str) -> Vec<Ipv4Addr> {
        let networks = entries(&self.root["services"][service]["networks"]);
        networks.filter_map(|(_, network)| text(&network["ipv4_address"]).parse().ok()).collect()
    }

    /// What two trials of the file cannot have at the same time.
    pub fn fixed(&self) -> Vec<String> {
        let names = self.services().map(|service| service.key("container_name").to_owned());
        let ports = self.services().flat_map(Service::ports).map(|(published, _)| published.to_owned());
        let pools =
            entries(&self.root["networks"]).flat_map(|(_, network)| items(&network["ipam"]["config"]));
        let subnets = pools.map(|pool| text(&pool["subnet"]).to_owned());
        let lists = [
            listed("container names", names),
            listed("host ports", ports),
            listed("subnets", subnets),
            listed("network names", self.named("networks").map(|(_, name)| name.to_owned())),
        ];
        lists.into_iter().flatten().collect()
    }

    pub fn warnings(&self) -> Vec<String> {
        let joined = |list: Vec<String>| (!list.is_empty()).then(|| list.join(" and "));
        let fixed = joined(self.fixed())
            .map(|what| format!("the compose file fixes {what}, so its trials run one at a time"));
        let lasting = joined(self.lasting())
            .map(|what| format!("trials write to {what}, whose data can carry over to the next trial"));
        fixed.into_iter().chain(lasting).collect()
    }

    /// The networks or volumes whose names are not those of the project: each key, with its name.
    pub(super) fn named(&self, kind: &str) -> impl Iterator<Item = (&str, &str)> + use<'_> {
        entries(&self.root[kind]).filter_map(|(key, keys)| {
            let name = keys["name"].as_str().or(is_external(keys).then_some(key.as_str()))?;
            (!name.starts_with(&self.project)).then_some((key.as_str(), name))
        })
    }
}

fn is_external(keys: &Value) -> bool {
    !keys["external"].is_null() && keys["external"] != "false"
}

impl<'m> Service<'m> {
    pub fn key(self, key: &str) -> &'m str {
        text(&self.keys[key])
    }

    /// The names that its containers have as nodes: its own, with a number if it has several.
    pub fn nodes(self) -> Vec<String> {
        let name = self.name.replace('.', "-");
        let replicas = self.keys["scale"].as_str().or(self.keys["deploy"]["replicas"].as_str());
        match replicas.and_then(|count| count.parse().ok()).unwrap_or(1u16) {
            1 => vec![name],
            count => (1..=count).map(|number| format!("{name}-{number}")).collect(),
        }
    }

    /// Its published ports: that of the host, which is empty if the engine chooses it, and that of the container.
    pub fn ports(self) -> impl Iterator<Item = (&'m str, &'m str)> {
        items(&self.keys["ports"]).map(|port| match port.as_str() {
            Some(short) => {
                let mut parts = short.split('/').next().unwrap_or_default().rsplit(':');
                let target = parts.next().unwrap_or_default();
                (parts.next().unwrap_or_default(), target)
            }
            None => (text(&port["published"]), text(&port["target"])),
        })
    }

    /// The mode in `network_mode` or `pid`, if that leaves it without its own namespace.
    pub(crate) fn shares_namespace(self, key: &str) -> Option<&'m str> {
        self.key(key).split(':').next().filter(|mode| ["host", "none", "service", "container"].contains(mode))
    }

    /// Whether Compose builds its image if that is missing.
    pub(crate) fn is_built(self) -> bool {
        !self.keys["build"].is_null()
    }

    /// Whether nothing suggests that it keeps running.
    pub(crate) fn may_be_one_shot(self) -> bool {
        let is_kept_running = matches!(self.key("restart"), "always" | "unless-stopped");
        !is_kept_running && ["healthcheck", "ports", "expose"].iter().all(|key| self.keys[key].is_null())
    }
}

/// `host ports (80, 443)`; `None` without any.
pub(super) fn listed(kind: &str, values: impl Iterator<Item = String>) -> Option<String> {
    let mut values: Vec<String> = values.filter(|value| !value.is_empty()).collect();
    values.sort();
    values.dedup();
    (!values.is_empty()).then(|| format!("{kind} ({})", values.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    const V1: &str = "services:\n  db.a:\n    container_name: one\n    ports:\n    - 127.0.0.1:81:80/tcp\n    \
        - target: 90\n    volumes:\n    - /no/data:/data:rw\n    - /no/conf:/conf:ro\n    - own:/own:rw\n    - theirs:/t\n  b:\n    \
        network_mode: host\n    scale: 2\nvolumes:\n  own: {}\n  theirs:\n    external: true\n";
    const V2: &str = "services:\n  db.a:\n    container_name: one\n    ports:\n      - target: 80\n        \
        published: \"81\"\n      - target: 90\n    volumes:\n      - type: bind\n        source: /no/data\n      \
        - type: volume\n        source: theirs\n      \
        - type: bind\n        source: /no/conf\n        read_only: true\n  b:\n    network_mode: host\n    \
        deploy:\n      replicas: 2\nvolumes:\n  own:\n    name: p_own\n  theirs:\n    name: theirs\n";

    #[test]
    fn both_versions_of_compose_give_the_same_findings() {
        for config in [V1, V2] {
            let mut model = Model::parse(config, "p").unwrap();
            model.write_through = vec!["/no".into(), "theirs".into()];
            assert_eq!(model.fixed(), ["container names (one)", "host ports (81)"]);
            assert_eq!(model.lasting(), ["bind mounts (/no/data)", "volumes (theirs)"]);
            let check = |node: &str| {
                let text = format!("client.kind = 'etcd'\ncompose = {{ file = 'f', nodes = ['{node}'] }}");
                model.check(&toml::from_str(&text).unwrap()).map_err(|why| why.to_string())
            };
            assert_eq!(check("db-a"), Ok(()));
            assert!(check("b-2").unwrap_err().contains("`network_mode: host`"));
            let published =
                "client.kind = 'etcd'\nports.client = 81\ncompose = { file = 'f', nodes = ['db-a'] }";
            assert!(model.check(&toml::from_str(published).unwrap()).unwrap_err().0.contains("use 80"));
            assert!(check("b").unwrap_err().contains("expected one of b-1, b-2, db-a"));
        }
    }

    #[test]
    fn only_services_with_an_active_profile_count() {
        let config = "services:\n  a:\n    image: x\n  b:\n    profiles:\n    - debug\n    - all\n";
        let count = |config: &str, active| {
            Model::parse(config, "p").unwrap().with_profiles(active).services().count()
        };
        assert_eq!(
            [count(config, ""), count(config, "web, all"), count(&format!("name: p\n{config}"), "")],
            [1, 2, 2]
        );
    }
}
