//! Finds the data volume of a node, and refuses the faults and checks that its service cannot have.

use super::storage::{Mount, declared};
use super::{Model, Service};
use crate::plan::TrialSpec;
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{items, text};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::Path;

impl Model {
    /// Checks that the nodes can have the trial's disk faults, upgrade and data check.
    pub(crate) fn check_data(&self, plan: &TrialSpec) -> Result<(), Cause> {
        let Some(description) = &plan.cluster else { return Ok(()) };
        let listed = description.compose.as_ref().map_or(&[][..], |compose| &compose.data);
        let mut upgraded_images = BTreeSet::new();
        for instance in plan.instances().iter().filter(|instance| description.gets_faults(instance)) {
            let service = self.service_of(instance)?;
            if plan.changes_files() {
                self.check_no_mount_below(service, &self.data_directory(service, listed)?)?;
            }
            if plan.needs_disks() || plan.has_upgrade() {
                self.check_replaceable(service)?;
            }
            if plan.has_upgrade() {
                self.check_has_volume(service, "an upgrade")?;
                check_program_is_of_image(service)?;
                upgraded_images.insert(service.key("image"));
            }
        }
        if upgraded_images.len() > 1 {
            let images = Vec::from_iter(upgraded_images).join(", ");
            let remedy = "give the other services a role with `faults = false`";
            return Err(format!("the upgrade would replace several images ({images}): {remedy}").into());
        }
        if plan.audit.is_some() && plan.audit_table().is_some_and(|table| table.data_check.is_some()) {
            for instance in plan.audited_instances() {
                self.check_has_volume(self.service_of(&instance)?, "`data-check`")?;
            }
        }
        Ok(())
    }

    /// The path of the volume whose files the faults of a node may change. `listed` is `cluster.compose.data`.
    pub(crate) fn data_directory(&self, service: Service<'_>, listed: &[String]) -> Result<String, Cause> {
        let mut volumes = self.volumes(service);
        let is_listed =
            |mount: &Mount<'_>| listed.iter().any(|path| Path::new(path) == Path::new(mount.target));
        volumes.retain(|mount| listed.is_empty() || is_listed(mount));
        let why = match &volumes[..] {
            [] if listed.is_empty() => "it has none: mount one at its data directory".into(),
            [] => {
                "`data` in [cluster.compose] lists none of its volumes: add the path at which it mounts one"
                    .into()
            }
            [only] => match self.other_owner(service, only) {
                None => return Ok(only.target.into()),
                Some(owner) => format!(
                    "{} is {owner}: give it its own with `overrides` in [cluster.compose]",
                    only.target
                ),
            },
            several => {
                let paths = Vec::from_iter(several.iter().map(|mount| mount.target)).join(", ");
                format!("it has several ({paths}): list the one with its data as `data` in [cluster.compose]")
            }
        };
        Err(format!("disk and membership faults need the data volume of {}, but {why}", service.name).into())
    }

    /// The volumes and directories that a service can write to, including those that only its image declares.
    fn volumes<'m>(&'m self, service: Service<'m>) -> Vec<Mount<'m>> {
        let mut mounts = self.mounts(service);
        for target in self.image_volumes.get(service.key("image")).into_iter().flatten() {
            if mounts.iter().all(|mount| Path::new(mount.target) != Path::new(target)) {
                mounts.push(Mount { target, source: "", volume: None, directory: None, is_in_memory: false });
            }
        }
        let is_file = |mount: &Mount<'_>| mount.source.starts_with('/') && mount.directory.is_none();
        mounts.retain(|mount| !mount.is_in_memory && !is_file(mount));
        mounts
    }

    /// Who else has the files of this mount, if anybody does.
    fn other_owner(&self, service: Service<'_>, mount: &Mount<'_>) -> Option<String> {
        if let Some(name) = mount.volume.or(mount.directory) {
            return Some(format!("{name}, which outlives the trial"));
        }
        if mount.source.is_empty() {
            return None;
        }
        if service.nodes().len() > 1 {
            return Some("shared by its replicas".into());
        }
        let has_ended_before = |other: &Service<'_>| {
            service.keys["depends_on"][other.name]["condition"] == "service_completed_successfully"
        };
        let mut others =
            self.services().filter(|other| other.name != service.name && !has_ended_before(other));
        let other = others.find(|other| self.mounts(*other).iter().any(|it| it.source == mount.source))?;
        Some(format!("shared with {}", other.name))
    }

    /// A simulated disk would cover such a mount, and the other faults would miss its files.
    fn check_no_mount_below(&self, service: Service<'_>, directory: &str) -> Result<(), Cause> {
        let writable =
            self.mounts(service).into_iter().chain(self.volumes(service)).map(|mount| mount.target);
        let of_files = ["configs", "secrets"].into_iter().flat_map(|key| items(&service.keys[key]));
        let written = declared(service).map(|mount| mount.target);
        let mut targets = written.chain(writable).chain(of_files.map(|file| text(&file["target"])));
        let is_below =
            |target: &&str| Path::new(target).ancestors().skip(1).any(|it| it == Path::new(directory));
        let Some(target) = targets.find(is_below) else { return Ok(()) };
        Err(format!(
            "disk and membership faults need all of {directory} in {} to be one volume, but {target} is mounted below \
             it: mount that elsewhere with `overrides` in [cluster.compose], or leave those faults out",
            service.name
        )
        .into())
    }

    fn check_has_volume(&self, service: Service<'_>, what: &str) -> Result<(), Cause> {
        if self.volumes(service).is_empty() {
            let name = service.name;
            let remedy = "mount one at its data directory";
            return Err(format!(
                "{what} needs a new container with the data of {name}, which has no volume: {remedy}"
            )
            .into());
        }
        Ok(())
    }

    /// Other containers refer to a node's by its ID, which a replacement changes.
    fn check_replaceable(&self, service: Service<'_>) -> Result<(), Cause> {
        let names_it = |reference: &str| {
            reference.trim_start_matches("service:").split(':').next() == Some(service.name)
        };
        let depends_on_it = |other: &Service<'_>| {
            let modes = ["network_mode", "pid", "ipc"].map(|key| other.key(key));
            modes.into_iter().chain(items(&other.keys["volumes_from"]).map(text)).any(names_it)
        };
        let Some(other) = self.services().find(depends_on_it) else { return Ok(()) };
        Err(format!(
            "upgrades and disk faults replace the container of {}, whose namespaces or volumes {} shares: leave those \
             faults out, or test the image with --image",
            service.name, other.name
        )
        .into())
    }
}

/// Refuses to upgrade a service whose program is mounted from this machine, and so would stay the same.
fn check_program_is_of_image(service: Service<'_>) -> Result<(), Cause> {
    let parts = ["entrypoint", "command"].map(|key| &service.keys[key]);
    let texts = parts.into_iter().flat_map(|part| items(part).chain([part])).map(text);
    let words = Vec::from_iter(texts.flat_map(str::split_whitespace).map(Path::new));
    let is_run = |target: &Path| words.iter().any(|word| target.ends_with(word));
    let mut mounts = declared(service).map(|mount| (mount.source, mount.target));
    let Some((source, _)) = mounts.find(|(source, target)| is_run(Path::new(target)) && is_binary(source))
    else {
        return Ok(());
    };
    let name = service.name;
    Err(format!(
        "{name} runs {source} from a bind mount, so a new image would not upgrade it: remove that mount with \
         `overrides` in [cluster.compose]"
    )
    .into())
}

/// Unlike a start script, a binary is the server itself.
fn is_binary(path: &str) -> bool {
    let mut magic = [0; 4];
    let is_read =
        Path::new(path).is_file() && File::open(path).and_then(|mut it| it.read_exact(&mut magic)).is_ok();
    is_read && magic == *b"\x7fELF"
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The service `db` with these volumes, beside another with these keys.
    fn model(volumes: &str, other: &str) -> Model {
        let services = format!("  db:\n    image: x\n    volumes: [{volumes}]\n  other:\n    {other}\n");
        Model::parse(
            &format!("services:\n{services}volumes:\n  own: {{}}\n  theirs:\n    external: true\n"),
            "p",
        )
        .unwrap()
    }

    fn directory(model: &Model, listed: &[&str]) -> String {
        let listed = Vec::from_iter(listed.iter().map(|path| (*path).to_owned()));
        model.data_directory(model.services().next().unwrap(), &listed).unwrap_or_else(|why| why.to_string())
    }

    #[test]
    fn the_data_directory_is_the_only_volume_or_the_listed_one() {
        let mut declared = model("'/etc/passwd:/conf'", "image: y");
        assert!(directory(&declared, &[]).contains("it has none"));
        declared.image_volumes.insert("x".into(), vec!["/var/db".into()]);
        assert_eq!(directory(&declared, &[]), "/var/db");

        let two = model("'own:/data', '/logs', 'theirs:/conf:ro'", "image: y");
        assert!(directory(&two, &[]).contains("several (/data, /logs)"));
        assert_eq!(directory(&two, &["/data/", "/elsewhere"]), "/data");
        assert!(directory(&two, &["/elsewhere"]).contains("lists none"));
    }

    #[test]
    fn faults_never_change_files_that_others_have() {
        for (volumes, other, words) in [
            ("'theirs:/data'", "image: y", "theirs, which outlives the trial"),
            ("'/no/home:/data'", "image: y", "/no/home, which outlives the trial"),
            ("'own:/data'", "volumes: ['own:/backup']", "shared with other"),
        ] {
            let said = directory(&model(volumes, other), &["/data"]);
            assert!(said.contains(words), "{said}");
        }
    }

    #[test]
    fn a_mount_below_the_data_directory_is_refused_even_if_it_is_read_only() {
        let check = |volumes: &str| {
            let model = model(&format!("'own:/data', {volumes}"), "image: y");
            model.check_no_mount_below(model.services().next().unwrap(), "/data/").is_ok()
        };
        assert!(check("'/etc/passwd:/database.conf:ro'"));
        assert!(!check("'/etc/passwd:/data/db.conf:ro'") && !check("{ type: tmpfs, target: /data/a/b }"));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_mounted_binary_cannot_be_upgraded_but_a_start_script_can_stay() {
        let check = |mount: &str| {
            let file = format!("services:\n  db:\n    command: [server, --fast]\n    volumes: ['{mount}']\n");
            check_program_is_of_image(Model::parse(&file, "p").unwrap().services().next().unwrap()).is_ok()
        };
        assert!(check("/etc/passwd:/usr/bin/server:ro") && check("/bin/sh:/usr/bin/debugger"));
        assert!(!check("/bin/sh:/usr/bin/server:ro"));
    }

    #[test]
    fn a_container_that_another_has_joined_is_not_replaced() {
        let is_replaceable = |other| {
            let model = model("", other);
            model.check_replaceable(model.services().next().unwrap()).is_ok()
        };
        assert!(is_replaceable("network_mode: service:db2"));
        assert!(!is_replaceable("network_mode: service:db") && !is_replaceable("volumes_from: ['db:ro']"));
    }
}
