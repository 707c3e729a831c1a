//! Gives a trial copies of the user's directories and volumes that its services could change.
//!
//! Every mount of such a place is redirected, also a read-only one, so that the services still share their files.

use super::model::listed;
use super::storage::{Declared, declared, device};
use super::{Model, Service};
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{Copies, Originals, Project, text};
use serde_json::{Value, json};
use std::path::{Component, Path, PathBuf};

/// These have the state of the kernel, and no data.
const OF_THE_KERNEL: [&str; 3] = ["/dev", "/proc", "/sys"];
const REMEDY: &str = "add `:ro` to a mount that is only read, replace it in `overrides` of [cluster.compose], or list \
    it in `write-through` there if trials may change it";

/// A place with data of the user.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place<'m> {
    /// A file or directory, after following links.
    Path(PathBuf),
    /// The volume with this key in the file.
    Volume(&'m str),
}

/// The copies of one trial.
pub(crate) struct Redirection<'m> {
    model: &'m Model,
    paths: Vec<PathBuf>,
    /// The keys of the volumes, in the order of their copies.
    volumes: Vec<&'m str>,
    copies: Copies,
}

impl Model {
    /// The place behind a mount's source, unless it ends with the trial or holds no data.
    fn place<'m>(&self, source: &'m str) -> Option<Place<'m>> {
        if !source.starts_with('/') {
            let is_named = self.named("volumes").any(|(key, _)| key == source);
            let has_device = device(&self.root["volumes"][source]["driver_opts"]).is_some();
            return (is_named || has_device).then_some(Place::Volume(source));
        }
        let path = resolved(Path::new(source));
        let is_special = path.metadata().is_ok_and(|it| !it.is_dir() && !it.is_file());
        let is_of_kernel = OF_THE_KERNEL.iter().any(|directory| path.starts_with(directory));
        (!is_special && !is_of_kernel).then_some(Place::Path(path))
    }

    /// Whether `write-through` lets trials change it.
    fn is_written_through(&self, place: &Place<'_>) -> bool {
        self.write_through.iter().any(|listed| match place {
            Place::Path(path) => path.starts_with(resolved(&self.directory.join(listed))),
            Place::Volume(key) => key == listed || self.root["volumes"][key]["name"] == *listed,
        })
    }

    /// The places that a service can write to.
    fn writable_places(&self) -> Vec<Place<'_>> {
        let mounts = self.services().flat_map(declared).filter(|mount| !mount.is_read_only);
        let mut places = Vec::from_iter(mounts.filter_map(|mount| self.place(mount.source)));
        places.sort();
        places.dedup();
        places
    }

    /// Whether a trial can find data that is not its own in a place that it writes to.
    pub(crate) fn has_earlier_data(&self) -> bool {
        !self.writable_places().is_empty()
    }

    /// Whether trials get a copy of what a writable mount with this source leads to.
    pub(super) fn is_copied(&self, source: &str) -> bool {
        self.place(source).is_some_and(|place| !self.is_written_through(&place))
    }

    /// Where data can outlive a trial.
    pub fn lasting(&self) -> Vec<String> {
        let mut places = self.writable_places();
        places.retain(|place| self.is_written_through(place));
        self.describe(&places)
    }

    /// `bind mounts (/srv/db)` and `volumes (theirs)`.
    fn describe(&self, places: &[Place<'_>]) -> Vec<String> {
        let (paths, volumes) = split(places);
        let paths = paths.iter().map(|path| path.display().to_string());
        let volumes = volumes.into_iter().map(|key| self.volume_name(key).unwrap_or(key).to_owned());
        [listed("bind mounts", paths), listed("volumes", volumes)].into_iter().flatten().collect()
    }

    fn volume_name(&self, key: &str) -> Option<&str> {
        self.named("volumes").find(|(named, _)| *named == key).map(|(_, name)| name)
    }

    /// Makes the copies that the file needs, if it needs any. `program` is Elenchus.
    pub async fn copy(&self, project: &Project, program: &Path) -> Result<Option<Redirection<'_>>, Cause> {
        let mut places = self.writable_places();
        places.retain(|place| !self.is_written_through(place));
        if places.is_empty() {
            return Ok(None);
        }
        let (paths, volumes) = split(&places);
        let copied = async {
            let mut originals = self.original_paths(&paths);
            for key in &volumes {
                originals.volumes.push(self.original_volume(key, project).await?);
            }
            project.copy(&originals, program).await
        };
        let copies = copied.await.map_err(|why| {
            let what = self.describe(&places).join(" and ");
            format!("the trial needs its own copy of the {what}, and cannot make it ({why}): {REMEDY}")
        })?;
        Ok(Some(Redirection { model: self, paths, volumes, copies }))
    }

    fn original_paths(&self, copied: &[PathBuf]) -> Originals {
        // Without the permission to look, only the engine can tell.
        let is_missing = |path: &Path| matches!(path.try_exists(), Ok(false));
        let is_nested = |path: &Path| copied.iter().any(|other| other != path && path.starts_with(other));
        let paths = copied.iter().filter(|path| !is_nested(path) && !is_missing(path));
        let sources = self.services().flat_map(declared).filter_map(|mount| self.copied_path(&mount, copied));
        Originals {
            paths: paths.cloned().collect(),
            missing: sources.filter(|path| is_missing(path)).collect(),
            volumes: Vec::new(),
        }
    }

    /// The source of a bind mount, if that is one of the copied paths or below one.
    fn copied_path(&self, mount: &Declared<'_>, copied: &[PathBuf]) -> Option<PathBuf> {
        match self.place(mount.source).filter(|place| !self.is_written_through(place))? {
            Place::Path(path) if copied.iter().any(|root| path.starts_with(root)) => Some(path),
            _ => None,
        }
    }

    /// What the engine can mount to read a volume, unless that does not exist yet.
    async fn original_volume(&self, key: &str, project: &Project) -> Result<Option<String>, Cause> {
        if let Some(name) = self.volume_name(key) {
            match project.engine.get(&format!("/volumes/{name}")).await {
                Ok(_) => return Ok(Some(name.into())),
                Err(refusal) if refusal.status == 404 => {}
                Err(refusal) => return Err(refusal.into()),
            }
        }
        let options = &self.root["volumes"][key]["driver_opts"];
        let is_bind = text(&options["o"]).split(',').any(|option| matches!(option, "bind" | "rbind"));
        match device(options) {
            None => Ok(None),
            Some(directory) if is_bind => Ok(Path::new(directory).exists().then(|| directory.into())),
            Some(device) => Err(format!("the volume {key} is on {device}").into()),
        }
    }
}

impl Redirection<'_> {
    /// The mounts that replace those of a service. Compose matches them by their targets.
    pub fn mounts(&self, service: Service<'_>) -> Vec<Value> {
        declared(service).filter_map(|mount| self.replacement(&mount)).collect()
    }

    fn replacement(&self, mount: &Declared<'_>) -> Option<Value> {
        let mut keys = json!({ "target": mount.target, "read_only": mount.is_read_only });
        if let Some(path) = self.model.copied_path(mount, &self.paths) {
            keys["type"] = "bind".into();
            keys["source"] = format!("{}{}", self.copies.root.display(), path.display()).into();
        } else {
            let position = self.volumes.iter().position(|key| *key == mount.source)?;
            keys["type"] = "volume".into();
            keys["source"] = self.copies.volumes[position].as_str().into();
            keys["volume"]["nocopy"] = (mount.keys["volume"]["nocopy"] == "true").into();
            if let Some(subpath) = mount.keys["volume"]["subpath"].as_str() {
                keys["volume"]["subpath"] = subpath.into();
            }
        }
        Some(keys)
    }

    /// The copies of volumes, as the top-level `volumes` of a compose file.
    pub fn volumes(&self) -> Value {
        self.copies.volumes.iter().map(|name| (name.clone(), json!({ "external": true }))).collect()
    }
}

fn split<'m>(places: &[Place<'m>]) -> (Vec<PathBuf>, Vec<&'m str>) {
    let mut paths = Vec::new();
    let mut volumes = Vec::new();
    for place in places {
        match place {
            Place::Path(path) => paths.push(path.clone()),
            Place::Volume(key) => volumes.push(*key),
        }
    }
    (paths, volumes)
}

/// An absolute path after following links, as far as it exists.
fn resolved(path: &Path) -> PathBuf {
    let mut resolved = PathBuf::new();
    for component in path.components() {
        match component {
            Component::ParentDir => drop(resolved.pop()),
            other => resolved.push(other),
        }
        resolved = resolved.canonicalize().unwrap_or(resolved);
    }
    resolved
}

#[cfg(test)]
mod tests {
    use super::*;

    fn model(mounts: &str, write_through: &[&str]) -> Model {
        let volumes = "volumes:\n  own: {}\n  theirs:\n    name: shop\n  bound:\n    driver_opts:\n      o: bind\n      \
                       device: /no/home\n";
        let mut model =
            Model::parse(&format!("services:\n  db:\n    volumes: [{mounts}]\n{volumes}"), "p").unwrap();
        model.directory = "/no".into();
        model.write_through = write_through.iter().map(|listed| (*listed).to_owned()).collect();
        model
    }

    #[test]
    fn whatever_a_service_could_change_is_copied_unless_it_is_listed() {
        let mounts =
            "'/no/data:/a', '/etc/passwd:/b', 'theirs:/c', 'bound:/d', 'own:/e', '/dev/null:/f', '/sys:/g'";
        let sources = ["/no/data", "/etc/passwd", "theirs", "bound", "own", "/dev/null", "/sys"];
        let by_default = model(mounts, &[]);
        assert_eq!(sources.map(|it| by_default.is_copied(it)), [true, true, true, true, false, false, false]);
        assert!(by_default.lasting().is_empty());

        let listed = model(mounts, &["./data", "shop"]);
        assert_eq!(sources.map(|it| listed.is_copied(it)), [false, true, false, true, false, false, false]);
        assert_eq!(listed.lasting(), ["bind mounts (/no/data)", "volumes (shop)"]);
        assert!(!model("'/no/data:/a:ro', 'theirs:/c:ro'", &[]).has_earlier_data());
    }

    #[test]
    fn every_mount_below_a_copied_directory_leads_into_that_copy() {
        let model = model("'/etc:/a', '/etc/passwd:/b', '/etc/no/such:/c:ro', '/usr:/d:ro'", &[]);
        let (paths, volumes) = split(&model.writable_places());
        let etc = resolved(Path::new("/etc"));
        let Originals { paths: copied, missing, .. } = model.original_paths(&paths);
        assert_eq!(copied, [etc.as_path()]);
        assert_eq!(missing, [etc.join("no/such")]);

        let copies = Copies { root: "/copy".into(), volumes: Vec::new() };
        let mounts =
            Redirection { model: &model, paths, volumes, copies }.mounts(model.services().next().unwrap());
        assert_eq!(Vec::from_iter(mounts.iter().map(|mount| text(&mount["target"]))), ["/a", "/b", "/c"]);
        assert_eq!(mounts[2]["source"], format!("/copy{}/no/such", etc.display()));
        assert_eq!(mounts[2]["read_only"], true);
    }
}
