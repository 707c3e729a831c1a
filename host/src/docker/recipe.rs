//! Replaces the container of a node by one with another image or command, and the same name, addresses and volumes.
//!
//! A container has the settings of its image mixed into its own. A recipe has only its own, so that those of a new image
//! take effect, as they would with `docker compose up`.

use super::launcher::Launcher;
use super::{Container, Image, Project, entries, items, text};
use elenchus_core::cluster::Release;
use elenchus_core::outcome::Cause;
use serde_json::{Map, Value, json};
use std::net::Ipv4Addr;
use std::rc::Rc;

/// The settings that no image provides.
const ALWAYS_OWN: [&str; 8] =
    ["Hostname", "Domainname", "Tty", "OpenStdin", "StopTimeout", "MacAddress", "Labels", "ExposedPorts"];

/// How to create the container of a node again.
pub struct Recipe {
    /// The node's image.
    pub image: Rc<Image>,
    /// Its image after an upgrade, if that is another one.
    pub new_image: Option<Rc<Image>>,
    /// The keys of the container's `Config` that do not come from its image.
    pub own_settings: Vec<&'static str>,
    /// The same for the names of its environment variables.
    pub own_variables: Vec<String>,
    /// The campaign's command with which it was created; empty if a compose file says how it runs.
    pub command: Command,
}

/// The arguments and the environment of a node's process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Command {
    /// The program and its arguments.
    pub argv: Vec<String>,
    /// Additional environment variables.
    pub env: Vec<(String, String)>,
}

impl Command {
    /// Its variables as the engine takes them.
    pub(super) fn assignments(&self) -> impl Iterator<Item = String> {
        self.env.iter().map(|(name, value)| format!("{name}={value}"))
    }
}

/// What may differ between the containers of one node.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Version {
    pub release: Release,
    pub command: Command,
}

/// A recipe, with what it has read from the node's first container.
pub(super) struct Replacer {
    project: Project,
    recipe: Recipe,
    config: Value,
    /// Its fixed address on each network. Podman does not report those of a stopped container.
    addresses: Vec<(String, Ipv4Addr)>,
    launcher: Option<Launcher>,
}

impl Replacer {
    pub async fn new(
        project: &Project,
        container: &Container,
        recipe: Recipe,
        addresses: Vec<(String, Ipv4Addr)>,
        launcher: Option<Launcher>,
    ) -> Result<Replacer, Cause> {
        let config =
            own_config(&container.inspect().await?["Config"], &recipe.own_settings, &recipe.own_variables);
        Ok(Replacer { project: project.clone(), recipe, config, addresses, launcher })
    }

    pub fn first_version(&self) -> Version {
        Version { release: Release::Old, command: self.recipe.command.clone() }
    }

    pub fn image(&self, release: Release) -> &Image {
        match (release, &self.recipe.new_image) {
            (Release::New, Some(image)) => image,
            _ => &self.recipe.image,
        }
    }

    /// Replaces a container that is down, and that no other container depends on. It must be known by its name.
    pub async fn replace(&self, container: &Container, version: &Version) -> Result<(), Cause> {
        let about = container.inspect().await?;
        let mut request = self.config(version).await?;
        request["HostConfig"] = host_config(&about, self.launcher.as_ref());
        // Old engines take only one network with a new container.
        let mut endpoints = self.endpoints(&about);
        let first = endpoints.remove_entry(text(&about["HostConfig"]["NetworkMode"]));
        let first = first.or_else(|| endpoints.remove_entry(&endpoints.keys().next()?.clone()));
        if let Some((network, endpoint)) = first {
            request["HostConfig"]["NetworkMode"] = network.as_str().into();
            request["NetworkingConfig"] = json!({ "EndpointsConfig": { network: endpoint } });
        }
        let engine = &self.project.engine;
        let successor = self.project.create("", request).await?;
        // Its anonymous volumes stay, and are removed with the successor.
        engine.delete(&format!("/containers/{}?force=1", container.id)).await?;
        successor.post(&format!("rename?name={}", container.id), &Value::Null).await?;
        for (network, endpoint) in endpoints {
            let request = json!({ "Container": successor.id, "EndpointConfig": endpoint });
            engine.post(&format!("/networks/{network}/connect"), &request).await?;
        }
        Ok(())
    }

    async fn config(&self, version: &Version) -> Result<Value, Cause> {
        let image = self.image(version.release);
        let mut config = self.config.clone();
        config["Image"] = image.name.as_str().into();
        if !version.command.argv.is_empty() {
            config["Entrypoint"] = image.located(version.command.argv.clone()).await?.into();
        }
        let own_variables = items(&config["Env"]).map(|variable| text(variable).to_owned());
        config["Env"] = own_variables.chain(version.command.assignments()).collect();
        if let Some(launcher) = &self.launcher {
            config["Entrypoint"] =
                [launcher.command.clone(), whole_command(&config, &image.config)].concat().into();
            config["Cmd"] = json!([]);
        }
        Ok(config)
    }

    /// The settings of the container on each of its networks.
    fn endpoints(&self, about: &Value) -> Map<String, Value> {
        let mut endpoints = Map::new();
        for (network, current) in entries(&about["NetworkSettings"]["Networks"]) {
            let mut endpoint = select(current, ["Aliases", "Links", "IPAMConfig", "DriverOpts"]);
            if let Some((_, address)) = self.addresses.iter().find(|(name, _)| name == network) {
                endpoint["IPAMConfig"]["IPv4Address"] = address.to_string().into();
            }
            endpoints.insert(network.clone(), endpoint);
        }
        endpoints
    }
}

/// Those of these members that an object has.
fn select<'k>(object: &Value, keys: impl IntoIterator<Item = &'k str>) -> Value {
    let present = keys.into_iter().filter(|key| !object[key].is_null());
    Value::Object(present.map(|key| (key.to_owned(), object[key].clone())).collect())
}

fn own_config(config: &Value, settings: &[&'static str], variables: &[String]) -> Value {
    let mut own = select(config, ALWAYS_OWN.into_iter().chain(settings.iter().copied()));
    let is_own = |assignment: &&str| variables.iter().any(|name| assignment.split('=').next() == Some(name));
    own["Env"] = items(&config["Env"]).map(text).filter(is_own).collect();
    own
}

/// The entry point with its arguments. A container that sets the former does not get the image's command.
fn whole_command(own: &Value, image: &Value) -> Vec<String> {
    let words = |list: &Value| Vec::from_iter(items(list).map(|word| text(word).to_owned()));
    let (entry_point, arguments) = match (&own["Entrypoint"], &own["Cmd"]) {
        (Value::Null, Value::Null) => (&image["Entrypoint"], &image["Cmd"]),
        (Value::Null, arguments) => (&image["Entrypoint"], arguments),
        both => both,
    };
    let mut entry_point = words(entry_point);
    // That is how an image's entry point is switched off.
    if entry_point == [""] {
        entry_point.clear();
    }
    [entry_point, words(arguments)].concat()
}

/// The container's current limits and policies. The successor takes over its volumes, including the anonymous ones.
fn host_config(about: &Value, launcher: Option<&Launcher>) -> Value {
    let mut settings = about["HostConfig"].clone();
    let mut mounts = Vec::from_iter(items(&settings["Mounts"]).filter(|it| it["Type"] == "tmpfs").cloned());
    if let Some(Launcher { mount, .. }) = launcher
        && items(&about["Mounts"]).all(|present| present["Destination"] != mount["Target"])
    {
        mounts.push(mount.clone());
    }
    // Podman reports these names in a form that it does not accept.
    for limit in settings["Ulimits"].as_array_mut().into_iter().flatten() {
        limit["Name"] = text(&limit["Name"]).trim_start_matches("RLIMIT_").to_lowercase().into();
    }
    settings["Mounts"] = mounts.into();
    settings["Binds"] = Value::Null;
    settings["VolumesFrom"] = json!([about["Id"]]);
    settings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_containers_own_settings_outlast_its_image() {
        let config = json!({ "Hostname": "a", "User": "old", "Cmd": ["x"], "Env": ["VERSION=1", "MODE=a=b", "MODES=c"] });
        let own = own_config(&config, &["Cmd"], &["MODE".into()]);
        assert_eq!(own, json!({ "Hostname": "a", "Cmd": ["x"], "Env": ["MODE=a=b"] }));
    }

    #[test]
    fn a_launcher_runs_what_the_engine_would_have() {
        let image = json!({ "Entrypoint": ["entry"], "Cmd": ["default"] });
        let command = |own: Value| whole_command(&own, &image).join(" ");
        assert_eq!(command(json!({})), "entry default");
        assert_eq!(command(json!({ "Cmd": ["own"] })), "entry own");
        assert_eq!(command(json!({ "Entrypoint": ["other"] })), "other");
        assert_eq!(command(json!({ "Entrypoint": [""], "Cmd": ["own"] })), "own");
    }
}
