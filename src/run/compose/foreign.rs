//! Finds the containers of others that a trial would harm: usually the user's own stack from the same file.

use super::storage::device;
use super::{Model, project};
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{Engine, LABEL, entries, items, text};
use serde_json::Value;
use std::path::{Path, PathBuf};

/// Whether the containers of other trials count. Before a trial has its turn, they may still go away.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OtherTrials {
    Ignore,
    Count,
}

impl Model {
    /// Refuses a trial that would share a name on a network, or data, with a container that exists already. `file` is
    /// the compose file.
    pub(crate) async fn check_alone(
        &self,
        engine: &Engine,
        file: &Path,
        trials: OtherTrials,
    ) -> Result<(), Cause> {
        for service in self.services() {
            let sources =
                items(&service.keys["volumes_from"]).filter_map(|it| text(it).strip_prefix("container:"));
            if let Some(name) = sources.into_iter().find(|source| !source.ends_with(":ro")) {
                let (name, service) = (name.trim_end_matches(":rw"), service.name);
                let remedy = "add `:ro` in `volumes_from`, or give it its own volumes";
                return Err(format!(
                    "the service {service} would write to the data of the container {name}: {remedy}"
                )
                .into());
            }
        }
        if !self.has_earlier_data() && self.named("networks").next().is_none() {
            return Ok(());
        }
        let volumes = engine.get("/volumes").await?["Volumes"].take();
        for listed in items(&engine.get("/containers/json?all=1").await?) {
            let is_trial = project::is_of_trial(text(&listed["Labels"][LABEL]));
            if is_trial && trials == OtherTrials::Ignore {
                continue;
            }
            // The list has no aliases.
            let other = match engine.get(&format!("/containers/{}/json", text(&listed["Id"]))).await {
                Err(refusal) if refusal.status == 404 => continue,
                other => other?,
            };
            let Some(shared) = self.shared_name(&other).or_else(|| self.shared_data(&other, &volumes, file))
            else {
                continue;
            };
            let remedy = match is_trial {
                true => {
                    "it belongs to another trial: wait for its end, or run `elenchus heal` if it was killed"
                }
                false => {
                    "remove it first, as with `docker compose down`, or give the trial its own networks and \
                          volumes with `overrides` in [cluster.compose]"
                }
            };
            let name = text(&other["Name"]).trim_start_matches('/');
            return Err(
                format!("the container {name} is not part of this trial, but {shared}; {remedy}").into()
            );
        }
        Ok(())
    }

    /// A name that would resolve both to a service and to this container. The trial's writes may then go to either.
    fn shared_name(&self, other: &Value) -> Option<String> {
        if other["State"]["Running"] != true {
            return None;
        }
        for (key, network) in self.named("networks") {
            let Some(endpoint) = other["NetworkSettings"]["Networks"].get(network) else { continue };
            let theirs =
                items(&endpoint["Aliases"]).chain(items(&endpoint["DNSNames"])).chain([&other["Name"]]);
            let theirs: Vec<&str> = theirs.map(|name| text(name).trim_start_matches('/')).collect();
            for service in self.services().filter(|service| service.key("network_mode").is_empty()) {
                let networks = &service.keys["networks"];
                if !(networks.is_null() && key == "default" || entries(networks).any(|(it, _)| it == key)) {
                    continue;
                }
                let ours = [service.name, service.key("container_name"), service.key("hostname")];
                let mut ours = ours.into_iter().chain(items(&networks[key]["aliases"]).map(text));
                if let Some(name) = ours.find(|name| theirs.iter().any(|it| it.eq_ignore_ascii_case(name))) {
                    return Some(format!(
                        "also answers to `{name}` on the network {network}, so the trial could write to it"
                    ));
                }
            }
        }
        None
    }

    /// A volume or directory of this container that a service would write to. It need not be running: its data is
    /// still somebody's. What the trial copies matters only while the container may be changing it.
    fn shared_data(&self, other: &Value, volumes: &Value, file: &Path) -> Option<String> {
        let resolved = |path: &str| Path::new(path).canonicalize().unwrap_or_else(|_| PathBuf::from(path));
        let file = file.canonicalize().unwrap_or_default();
        for ours in self.services().flat_map(|service| self.mounts(service)) {
            let is_copied = self.is_copied(ours.source);
            let danger =
                if is_copied { "may change while the trial copies it" } else { "the trial would write to" };
            for theirs in items(&other["Mounts"]) {
                let is_changing = other["State"]["Running"] == true && theirs["RW"] == true;
                if is_copied && !is_changing {
                    continue;
                }
                if let Some(volume) = ours.volume.filter(|volume| theirs["Name"] == *volume) {
                    return Some(format!("uses the volume {volume}, which {danger}"));
                }
                let volume = items(volumes).find(|volume| volume["Name"] == theirs["Name"]);
                let source =
                    volume.and_then(|volume| device(&volume["Options"])).unwrap_or(text(&theirs["Source"]));
                let Some(directory) = ours.directory.filter(|_| !source.is_empty()) else { continue };
                let (mine, source) = (resolved(directory), resolved(source));
                // A monitor or a development container mounts the whole machine or workspace, and owns no data there.
                let is_owner = theirs["RW"] == true && !file.starts_with(&source);
                if source == mine || is_owner && (source.starts_with(&mine) || mine.starts_with(&source)) {
                    return Some(format!(
                        "uses {directory}, which {danger} (add `:ro` if it only reads there)"
                    ));
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const CONFIG: &str = "services:\n  db:\n    networks:\n      back:\n        aliases:\n        - primary\n    \
        volumes:\n    - /no/app/data:/a:rw\n    - /no/conf:/b:ro\n    - kept:/c\n  web:\n    image: x\n\
        networks:\n  back:\n    name: shared\nvolumes:\n  kept:\n    external: true\n";

    #[test]
    fn a_name_is_shared_only_with_a_running_container_on_the_same_network() {
        let is_shared = |is_running: bool, network: &str, alias: &str| {
            let networks = json!({ "Networks": { network: { "Aliases": [alias] } } });
            let other =
                json!({ "Name": "/x", "State": { "Running": is_running }, "NetworkSettings": networks });
            Model::parse(CONFIG, "p").unwrap().shared_name(&other).is_some()
        };
        assert!(is_shared(true, "shared", "db") && is_shared(true, "shared", "Primary"));
        assert!(
            !is_shared(false, "shared", "db")
                && !is_shared(true, "other", "db")
                && !is_shared(true, "shared", "web")
        );
    }

    #[test]
    fn data_is_shared_by_name_or_by_directory() {
        let volumes = json!([{ "Name": "bound", "Options": { "o": "bind", "device": "/no/app/data" } }]);
        for (mount, is_shared) in [
            (json!({ "Name": "kept" }), true),
            (json!({ "Name": "bound", "Source": "/var/lib/docker/bound" }), true),
            (json!({ "Source": "/no/app/data/n1", "RW": true }), true),
            (json!({ "Source": "/no/app", "RW": true }), true),
            (json!({ "Source": "/no/app", "RW": false }), false),
            (json!({ "Source": "/", "RW": true }), false),
            (json!({ "Source": "/no/conf", "RW": true }), false),
            (json!({ "Source": "/no/app/database", "RW": true }), false),
        ] {
            let mut model = Model::parse(CONFIG, "p").unwrap();
            model.write_through = vec!["/no/app/data".into(), "kept".into()];
            let shared = model.shared_data(&json!({ "Mounts": [mount] }), &volumes, Path::new("."));
            assert_eq!(shared.is_some(), is_shared, "{mount}");
        }
    }

    #[test]
    fn copied_data_is_shared_only_with_a_container_that_is_changing_it() {
        let is_shared = |is_running: bool, is_writable: bool| {
            let other = json!({ "State": { "Running": is_running }, "Mounts": [{ "Name": "kept", "RW": is_writable }] });
            Model::parse(CONFIG, "p").unwrap().shared_data(&other, &Value::Null, Path::new(".")).is_some()
        };
        assert!(is_shared(true, true) && !is_shared(false, true) && !is_shared(true, false));
    }
}
