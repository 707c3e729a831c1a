//! Where the services keep their data: whether it outlives a trial, and whether it survives a kill.

use super::Model;
use super::model::{Service, listed};
use crate::plan::TrialSpec;
use elenchus_core::fault::Limit;
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{entries, items, text};
use elenchus_nemeses::FaultName;
use elenchus_systems::described::description::ClusterDescription;
use regex_automata::meta::Regex;
use serde_json::Value;
use std::path::Path;

/// The directories that programs expect to be empty after a reboot.
const TEMPORARY: [&str; 7] =
    ["/tmp", "/var/tmp", "/run", "/var/run", "/var/log", "/var/cache", SHARED_MEMORY];
/// The `tmpfs` that every container has.
const SHARED_MEMORY: &str = "/dev/shm";
/// A flag or variable that names a place for data, and its path.
const DATA_SETTING: &str = r#"(?i-u)([a-z0-9_.-]*(?:data|dir|store|storage|dbpath|wal)[a-z0-9_.-]*)[= ]+["']?(?:path=)?(/[a-z0-9_./-]*)"#;
/// Parts of the names of such settings that are for something else.
const NOT_DATA: [&str; 8] = ["tmp", "temp", "socket", "log", "run", "pid", "cache", "mkdir"];

/// A mount that a container can write to.
pub(super) struct Mount<'m> {
    pub target: &'m str,
    /// The key of its volume in the file, or its path on this machine; empty for an anonymous volume.
    pub source: &'m str,
    /// The name of its volume, unless that belongs to the project.
    pub volume: Option<&'m str>,
    /// The directory behind it, on this machine or a file server.
    pub directory: Option<&'m str>,
    pub is_in_memory: bool,
}

/// The directory behind a volume with these options of its driver, if that is not the engine's own.
pub(super) fn device(options: &Value) -> Option<&str> {
    options["device"].as_str().filter(|_| !is_in_memory(options))
}

fn is_in_memory(options: &Value) -> bool {
    matches!(text(&options["type"]), "tmpfs" | "ramfs")
}

/// Whether the plan has a fault that ends the processes of a container.
pub(super) fn kills(plan: &TrialSpec) -> bool {
    let mut planned = plan.schedule.iter().map(|timed| &timed.fault).chain(plan.scenario_faults());
    plan.has_fault(FaultName::Kill)
        || plan.stops_nodes()
        || plan.changes_files()
        || plan.nemesis.contains(&FaultName::Resources.into())
        || planned.any(|it| matches!(it.mode(), Some(Limit::Memory { .. })))
}

impl Model {
    /// The writable mounts of a service, in every notation.
    pub(super) fn mounts<'m>(&'m self, service: Service<'m>) -> Vec<Mount<'m>> {
        let tmpfs = |target| Mount { target, source: "", volume: None, directory: None, is_in_memory: true };
        let listed = &service.keys["tmpfs"];
        let listed = items(listed).chain([listed]).filter_map(|mount| mount.as_str()?.split(':').next());
        let others = items(&service.keys["volumes"]).filter_map(|mount| {
            let (source, target) =
                match mount.as_str().map(|short| short.split(':').collect::<Vec<_>>()).as_deref() {
                    Some([_, _, modes]) if modes.split(',').any(|mode| mode == "ro") => return None,
                    Some([source, target, ..]) => (*source, *target),
                    Some([target]) => ("", *target),
                    Some(_) => return None,
                    None if mount["read_only"] == "true" => return None,
                    None => (text(&mount["source"]), text(&mount["target"])),
                };
            if mount["type"] == "tmpfs" {
                return Some(tmpfs(target));
            }
            // A mounted file is configuration.
            let is_directory = |path: &&str| Path::new(path).is_dir() || !Path::new(path).exists();
            let options = &self.root["volumes"][source]["driver_opts"];
            Some(Mount {
                target,
                source,
                volume: self.named("volumes").find(|(key, _)| *key == source).map(|(_, name)| name),
                directory: source.starts_with('/').then_some(source).filter(is_directory).or(device(options)),
                is_in_memory: is_in_memory(options),
            })
        });
        listed.map(tmpfs).chain(others).collect()
    }

    /// Where data can outlive a trial.
    pub fn lasting(&self) -> Vec<String> {
        let mounts: Vec<Mount<'_>> = self.services().flat_map(|service| self.mounts(service)).collect();
        let directories = mounts.iter().filter_map(|mount| mount.directory.map(str::to_owned));
        let volumes = mounts.iter().filter_map(|mount| mount.volume.map(str::to_owned));
        [listed("bind mounts", directories), listed("volumes", volumes)].into_iter().flatten().collect()
    }

    /// Refuses to kill a node whose data is in memory: a correct system would lose writes. Returns a warning about the
    /// other `tmpfs` mounts of nodes, since a configuration file may put data there.
    pub fn check_tmpfs(
        &self,
        description: &ClusterDescription,
        kills: bool,
    ) -> Result<Option<String>, Cause> {
        let nodes = description.compose_nodes().unwrap_or_default();
        let disposable = description.compose.iter().flat_map(|compose| &compose.disposable);
        let disposable: Vec<&Path> = disposable.map(Path::new).collect();
        let mut doubtful = Vec::new();
        for service in self.services().filter(|service| service.nodes().iter().any(|it| nodes.contains(it))) {
            let (mounts, data) = (self.mounts(service), data_paths(service));
            let in_memory = mounts.iter().filter(|mount| mount.is_in_memory).map(|mount| mount.target);
            // The innermost mount holds a path.
            let holder = |path: &String| {
                let targets = mounts.iter().map(|mount| mount.target).chain([SHARED_MEMORY]);
                targets.filter(|target| Path::new(path).starts_with(target)).max_by_key(|target| target.len())
            };
            let is_private =
                service.key("ipc") != "host" && mounts.iter().all(|it| it.target != SHARED_MEMORY);
            let has_data = |target: &str| data.iter().any(|path| holder(path) == Some(target));
            let shared = Some(SHARED_MEMORY).filter(|target| is_private && has_data(target));
            for target in in_memory.chain(shared).filter(|target| !disposable.contains(&Path::new(target))) {
                let is_temporary = TEMPORARY.iter().any(|directory| Path::new(target).starts_with(directory));
                if kills && (has_data(target) || !is_temporary) {
                    return Err(format!(
                        "the node {} has {target} on tmpfs, which is emptied when its container restarts, so a correct \
                         system would lose data: use a volume, or leave out `kill`, `resources` and the other faults that restart nodes. If nothing there \
                         must survive, set `disposable = [\"{target}\"]` in [cluster.compose]",
                        service.name
                    )
                    .into());
                }
                doubtful.push(target.to_owned());
            }
        }
        Ok(listed("tmpfs mounts", doubtful.into_iter()).map(|mounts| {
            format!(
                "a node that restarts loses what it keeps in its {mounts}; if that is no data, list them in \
                 `disposable` of [cluster.compose]"
            )
        }))
    }
}

/// The paths that a service's settings seem to choose for its data.
fn data_paths(service: Service<'_>) -> Vec<String> {
    let words = ["entrypoint", "command"].map(|key| &service.keys[key]);
    let mut settings: Vec<String> = words
        .into_iter()
        .flat_map(|words| items(words).chain([words]))
        .map(|word| text(word).into())
        .collect();
    settings
        .extend(entries(&service.keys["environment"]).map(|(name, value)| format!("{name}={}", text(value))));
    let (settings, expression) =
        (settings.join(" "), Regex::new(DATA_SETTING).expect("the expression is valid"));
    let paths = expression.captures_iter(&settings).filter_map(|found| {
        let (name, path) =
            (settings[found.get_group(1)?.range()].to_lowercase(), &settings[found.get_group(2)?.range()]);
        (!NOT_DATA.iter().any(|part| name.contains(part))).then(|| path.to_owned())
    });
    paths.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn model(keys: &str) -> Model {
        let volumes = "volumes:\n  ram:\n    driver_opts:\n      type: tmpfs\n      device: tmpfs\n  mine:\n    \
                       driver_opts:\n      o: bind\n      device: /no/home\n  own: {}\n";
        Model::parse(&format!("services:\n  db:\n    {}\n{volumes}", keys.replace('\n', "\n    ")), "p")
            .unwrap()
    }

    fn checked(keys: &str, compose: &str, kills: bool) -> Result<Option<String>, Cause> {
        let text = format!("client.kind = 'etcd'\n[compose]\nfile = 'f'\nnodes = ['db']\n{compose}");
        model(keys).check_tmpfs(&toml::from_str(&text).unwrap(), kills)
    }

    #[test]
    fn data_in_memory_is_not_killed_in_any_notation() {
        for (keys, target) in [
            ("tmpfs: /srv", "/srv"),
            ("tmpfs:\n- /run\n- /srv:size=1g", "/srv"),
            ("volumes:\n- type: tmpfs\n  target: /srv", "/srv"),
            ("volumes:\n- ram:/srv:rw", "/srv"),
            ("volumes:\n- type: volume\n  source: ram\n  target: /srv", "/srv"),
            ("tmpfs: /tmp\ncommand:\n- db\n- --data-dir\n- /tmp/db", "/tmp"),
            ("environment:\n  PGDATA: /dev/shm/pg", "/dev/shm"),
        ] {
            let why = checked(keys, "", true).expect_err(keys).0;
            assert!(why.contains(&format!("db has {target} on tmpfs")), "{why}");
            assert!(checked(keys, "", false).unwrap().unwrap().contains(target), "{keys}");
            assert_eq!(
                checked(keys, &format!("disposable = ['{target}/', '/run']"), true),
                Ok(None),
                "{keys}"
            );
        }
    }

    #[test]
    fn temporary_files_in_memory_are_only_mentioned() {
        for keys in [
            "tmpfs: /tmp\nenvironment:\n  TMPDIR: /tmp",
            "tmpfs: /tmp\ncommand: db --dir /tmp/db\nvolumes:\n- own:/tmp/db:rw",
        ] {
            assert!(checked(keys, "", true).unwrap().unwrap().contains("(/tmp)"), "{keys}");
        }
        assert_eq!(checked("volumes:\n- own:/srv:rw\n- /anonymous", "", true), Ok(None));
    }

    #[test]
    fn a_volume_that_is_a_directory_outlives_the_trial() {
        assert_eq!(model("volumes:\n- mine:/a:rw\n- ram:/b\n- own:/c").lasting(), ["bind mounts (/no/home)"]);
        assert!(model("volumes:\n- mine:/a:ro").lasting().is_empty());
    }
}
