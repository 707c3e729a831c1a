//! Where the services keep their data, and whether it survives a kill.

use super::Model;
use super::model::{Service, listed};
use crate::plan::TrialSpec;
use elenchus_core::fault::Limit;
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{entries, items, text};
use elenchus_nemeses::FaultKind;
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

/// One of a service's `volumes`, in either notation.
pub(super) struct Declared<'m> {
    /// As [`Mount::source`].
    pub source: &'m str,
    pub target: &'m str,
    pub is_read_only: bool,
    /// The other keys of the long notation.
    pub keys: &'m Value,
}

pub(super) fn declared(service: Service<'_>) -> impl Iterator<Item = Declared<'_>> {
    items(&service.keys["volumes"]).map(|keys| {
        let Some(short) = keys.as_str() else {
            let is_read_only = keys["read_only"] == "true";
            return Declared {
                source: text(&keys["source"]),
                target: text(&keys["target"]),
                is_read_only,
                keys,
            };
        };
        let (source, rest) = short.split_once(':').unwrap_or(("", short));
        let (target, modes) = rest.split_once(':').unwrap_or((rest, ""));
        Declared { source, target, is_read_only: modes.split(',').any(|mode| mode == "ro"), keys }
    })
}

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
    plan.has_fault(FaultKind::Kill)
        || plan.stops_nodes()
        || plan.changes_files()
        || plan.nemesis.contains(&FaultKind::Resources)
        || planned.any(|it| matches!(it.mode(), Some(Limit::Memory { .. })))
}

impl Model {
    /// The writable mounts of a service, in every notation.
    pub(super) fn mounts<'m>(&'m self, service: Service<'m>) -> Vec<Mount<'m>> {
        let tmpfs = |target| Mount { target, source: "", volume: None, directory: None, is_in_memory: true };
        let listed = &service.keys["tmpfs"];
        let listed = items(listed).chain([listed]).filter_map(|mount| mount.as_str()?.split(':').next());
        let writable = declared(service).filter(|mount| !mount.is_read_only);
        let others = writable.map(|Declared { source, target, keys, .. }| {
            if keys["type"] == "tmpfs" {
                return tmpfs(target);
            }
            // A mounted file is configuration.
            let is_directory = |path: &&str| Path::new(path).is_dir() || !Path::new(path).exists();
            let options = &self.root["volumes"][source]["driver_opts"];
            Mount {
                target,
                source,
                volume: self.named("volumes").find(|(key, _)| *key == source).map(|(_, name)| name),
                directory: source.starts_with('/').then_some(source).filter(is_directory).or(device(options)),
                is_in_memory: is_in_memory(options),
            }
        });
        listed.map(tmpfs).chain(others).collect()
    }

    /// Refuses to kill a node whose data is in memory: a correct system would lose writes. Returns a warning about the
    /// other `tmpfs` mounts of nodes, since a configuration file may put data there.
    pub(crate) fn check_tmpfs(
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
        let volumes =
            "volumes:\n  ram:\n    driver_opts:\n      type: tmpfs\n      device: tmpfs\n  own: {}\n";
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
}
