//! Gives an application a copy-on-write view of some directories, with overlayfs.
//!
//! What its processes change there is written to the trial's directory instead. So no other trial sees it, and nothing
//! has to be restored, however the trial ends.

use super::{IN_MEMORY, UPPER, View, kept_changes, renames};
use crate::local::disk::mount_points;
use crate::local::mounts::{Original, bind, create_mount_point, tmpfs};
use nix::mount::{MsFlags, mount};
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt, chown};
use std::path::{Path, PathBuf};

/// The top-level directories that belong to the kernel, its services or the distribution.
const SYSTEM: [&str; 10] = ["boot", "dev", "etc", "lost+found", "nix", "proc", "run", "snap", "sys", "usr"];
/// So deep, as in `/var/lib/postgresql`, are directories copied one by one because of a mount beside them.
const DEPTH_MAX: usize = 3;

/// What the application sees at a path, and below it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Layer {
    Copy,
    Real,
    Empty,
}

/// Mounts the view in this process's namespace. Returns the directories that could not be copied, and are therefore
/// still the real ones, each with the reason.
pub(super) fn enter(view: &View) -> io::Result<Vec<String>> {
    // Each path is opened before any mount hides it. A directory is sorted before those inside it.
    let open = |(path, layer): (PathBuf, Layer)| Some((Original::open(&path).ok()?, path, layer));
    let layers = Vec::from_iter(layers(view)?.into_iter().filter_map(open));
    let changes = Original::open(&view.changes)?;
    let mut refusals = Vec::new();
    let mut overlays = Vec::new();
    let mut inherited = kept_changes(&changes.path())?.unwrap_or_default();
    for (original, path, layer) in &layers {
        // The name is the same in every view, so that one can begin with the changes of another.
        let name = sha1_smol::Sha1::from(path.as_os_str().as_encoded_bytes()).digest().to_string();
        match layer {
            Layer::Copy if inherited.iter().any(|upper| upper.starts_with(&name)) => {
                overlay(original, path, &changes.path().join(&name))?;
                inherited.retain(|upper| !upper.starts_with(&name));
                overlays.push(path);
            }
            Layer::Copy => match copy(original, path, &changes.path().join(name)) {
                Ok(()) => overlays.push(path),
                Err(_) if !view.copied.contains(path) && !path.starts_with(&view.project) => {}
                Err(error) => refusals.push(format!("{} ({error})", path.display())),
            },
            Layer::Real => {
                let from = original.path();
                // It may lie deep in a directory that seems empty.
                if view.real.contains(path) {
                    path.parent().map_or(Ok(()), fs::create_dir_all)?;
                }
                let shown = create_mount_point(&from, path).and_then(|()| bind(&from, path));
                // A socket or a mount of another program may have gone meanwhile.
                if view.real.contains(path) {
                    shown?;
                }
            }
            Layer::Empty => tmpfs(path, 0o755)?,
        }
    }
    if !inherited.is_empty() {
        return Err(io::Error::other("the machine's mounts have changed since the set-up changed its files"));
    }
    renames::enable(&overlays);
    Ok(refusals)
}

fn layers(view: &View) -> io::Result<BTreeMap<PathBuf, Layer>> {
    let mounts = mount_points()?;
    let tops = subdirectories(Path::new("/")).filter(|top| !SYSTEM.iter().any(|name| top.ends_with(name)));
    let mut copied = Vec::from_iter(tops.flat_map(|top| without_mounts(top, &mounts, DEPTH_MAX)));
    copied.retain(|directory| !view.real.iter().any(|real| directory.starts_with(real)));
    copied.extend(view.copied.clone());
    let is_covered = |path: &PathBuf| copied.iter().any(|directory| path.starts_with(directory));

    let mut layers = BTreeMap::new();
    // An overlay shows neither the mounts below it, nor the servers behind its sockets.
    for point in mounts.into_iter().filter(is_covered) {
        let is_of_project = point.starts_with(&view.project) && point.is_dir();
        layers.insert(point, if is_of_project { Layer::Copy } else { Layer::Real });
    }
    layers.extend(sockets().into_iter().filter(is_covered).map(|path| (path, Layer::Real)));
    layers.extend(copied.iter().map(|path| (path.clone(), Layer::Copy)));
    // A test that copies its project would otherwise copy that copy too, without end.
    layers.insert(view.changes.clone(), Layer::Empty);
    layers.extend(view.hidden.iter().map(|path| (path.clone(), Layer::Empty)));
    layers.extend(view.real.iter().map(|path| (path.clone(), Layer::Real)));
    Ok(layers)
}

fn subdirectories(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path())
}

/// The directory, or else those of its parts that have no mount in them. Only root could copy any other.
fn without_mounts(directory: PathBuf, mounts: &[PathBuf], depth: usize) -> Vec<PathBuf> {
    if !mounts.iter().any(|point| point.starts_with(&directory) && *point != directory) {
        return vec![directory];
    }
    if depth == 1 {
        return Vec::new();
    }
    let parts = subdirectories(&directory).filter(|part| !mounts.contains(part));
    parts.flat_map(|part| without_mounts(part, mounts, depth - 1)).collect()
}

/// The Unix sockets of this machine's servers.
fn sockets() -> Vec<PathBuf> {
    let table = fs::read("/proc/net/unix").unwrap_or_default();
    let table = String::from_utf8_lossy(&table);
    let paths = table.lines().filter_map(|line| Path::new(&line[line.find(" /")? + 1..]).canonicalize().ok());
    paths.filter(|path| path.metadata().is_ok_and(|data| data.file_type().is_socket())).collect()
}

fn copy(original: &Original, point: &Path, changes: &Path) -> io::Result<()> {
    if point.parent().is_none() {
        return Err(io::Error::other("it is the root directory"));
    }
    // An earlier attempt at the trial's namespaces may have made it.
    fs::create_dir_all(changes)?;
    // NFS, FUSE and the overlay of a container cannot hold the changes.
    overlay(original, point, changes).or_else(|_| {
        fs::write(changes.join(IN_MEMORY), "")?;
        tmpfs(changes, 0o700)?;
        overlay(original, point, changes)
    })
}

fn overlay(original: &Original, point: &Path, changes: &Path) -> io::Result<()> {
    let upper = changes.join(UPPER);
    fs::create_dir_all(&upper)?;
    // The kernel refuses one that an earlier attempt at the trial's namespaces has used.
    let work = tempfile::tempdir_in(changes)?.keep();
    // The top of the view has the attributes of this directory. Only root can give it away.
    let attributes = original.path().metadata()?;
    let _ = chown(&upper, Some(attributes.uid()), Some(attributes.gid()));
    fs::set_permissions(&upper, attributes.permissions())?;

    let attributes = if is_in_user_namespace() { "userxattr" } else { "redirect_dir=on" };
    // Without `volatile`, the end of each trial would sync the whole disk.
    let options = format!(
        "lowerdir={},upperdir={},workdir={},{attributes},volatile",
        original.path().display(),
        upper.display(),
        work.display()
    );
    Ok(mount(Some("elenchus"), point, Some("overlay"), MsFlags::empty(), Some(&*options))?)
}

/// Only the first user namespace maps all users.
fn is_in_user_namespace() -> bool {
    fs::read_to_string("/proc/self/uid_map").is_ok_and(|map| !map.contains(&u32::MAX.to_string()))
}
