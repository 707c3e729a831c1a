//! Finds the cgroups: one hierarchy for each controller (version 1), or one for all (version 2).
//!
//! The layout is read from the mounts and from the groups of this process; nothing is created. See
//! cgroups(7).

use nix::errno::Errno;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The leaf that holds the processes of the caller's cgroup while controllers are enabled there.
pub(super) const CALLERS: &str = "elenchus.callers";

/// Why cgroups cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum CgroupError {
    /// A file in `/proc` cannot be read.
    #[error("{path}: {error}")]
    Unreadable {
        /// The file.
        path: &'static str,
        /// The cause.
        error: io::Error,
    },
    /// No cgroup v2 file system is mounted.
    #[error("cgroup v2 is not mounted")]
    NotMounted,
    /// This process is in no group of the controller's v1 hierarchy.
    #[error("this process is not in any `{}` cgroup", .0.as_str())]
    NotInHierarchy(Controller),
    /// This process is in no group of the v2 hierarchy.
    #[error("this process is not in any v2 cgroup")]
    NotInUnified,
    /// The caller's cgroup lacks a controller, and this user cannot enable it.
    #[error("the `{}` controller is not delegated to {}", controller.as_str(), path.display())]
    NotDelegated {
        /// The group.
        path: PathBuf,
        /// The controller.
        controller: Controller,
    },
    /// This user may not write to the parent group.
    #[error("{}: {}; run as root, or in a delegated cgroup", parent.display(), errno.desc())]
    NotWritable {
        /// The group.
        parent: PathBuf,
        /// The cause.
        errno: Errno,
    },
}

/// A resource that a group can limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Controller {
    /// CPU time.
    Cpu,
    /// Memory.
    Memory,
}

impl Controller {
    pub(super) const ALL: [Controller; 2] = [Controller::Cpu, Controller::Memory];

    /// Its name in kernel files.
    pub fn as_str(self) -> &'static str {
        match self {
            Controller::Cpu => "cpu",
            Controller::Memory => "memory",
        }
    }
}

/// The version, which determines the files of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// One hierarchy for each controller.
    One,
    /// One hierarchy for all.
    Two,
}

/// Where groups with a controller can be created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hierarchy {
    /// Their version.
    pub version: Version,
    /// The caller's cgroup. New groups are created in it, so that its limits cover the nodes.
    pub parent: PathBuf,
    /// The group that processes came from and return to.
    pub home: PathBuf,
}

/// The hierarchy of a controller, from the text of `/proc/mounts` and `/proc/self/cgroup`; an error contains
/// what is missing.
pub fn find(controller: Controller, mounts: &str, own: &str) -> Result<Hierarchy, CgroupError> {
    let name = controller.as_str();
    if let Some(mount) = mount(mounts, "cgroup", |options| options.split(',').any(|option| option == name)) {
        let place = place(own, |controllers| controllers.split(',').any(|one| one == name));
        let home = under(&mount, place.ok_or(CgroupError::NotInHierarchy(controller))?);
        return Ok(Hierarchy { version: Version::One, parent: home.clone(), home });
    }
    unified(mounts, own)
}

/// The hierarchy of version 2, whose groups can always be frozen, from the text of `/proc/mounts` and
/// `/proc/self/cgroup`; an error contains what is missing.
pub fn unified(mounts: &str, own: &str) -> Result<Hierarchy, CgroupError> {
    let home = under(&unified_root(mounts)?, place(own, str::is_empty).ok_or(CgroupError::NotInUnified)?);
    let parent = home.parent().filter(|_| home.ends_with(CALLERS)).unwrap_or(&home).to_owned();
    Ok(Hierarchy { version: Version::Two, parent, home })
}

/// Where the hierarchy of version 2 is mounted.
pub(super) fn unified_root(mounts: &str) -> Result<PathBuf, CgroupError> {
    mount(mounts, "cgroup2", |_| true).ok_or(CgroupError::NotMounted)
}

/// The text of `/proc/mounts` and of `/proc/self/cgroup`.
pub(super) fn read_layout() -> Result<(String, String), CgroupError> {
    let read = |path| fs::read_to_string(path).map_err(|error| CgroupError::Unreadable { path, error });
    Ok((read("/proc/mounts")?, read("/proc/self/cgroup")?))
}

/// The mount point of a file system of this type.
fn mount(mounts: &str, kind: &str, fits: impl Fn(&str) -> bool) -> Option<PathBuf> {
    mounts.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [_, with_path, its_kind, options, ..] = fields[..] else { return None };
        (its_kind == kind && fits(options)).then(|| PathBuf::from(with_path))
    })
}

/// The path in the first line of `/proc/PID/cgroup` whose controllers match (`3:cpu,cpuacct:/a/b`).
fn place(own: &str, fits: impl Fn(&str) -> bool) -> Option<&str> {
    own.lines().find_map(|line| {
        let mut fields = line.splitn(3, ':');
        let (_, controllers, path) = (fields.next()?, fields.next()?, fields.next()?);
        fits(controllers).then_some(path)
    })
}

fn under(mount: &Path, place: &str) -> PathBuf {
    let place = place.trim_start_matches('/');
    if place.is_empty() { mount.to_owned() } else { mount.join(place) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "cgroup /sys/fs/cgroup/cpu,cpuacct cgroup rw,relatime,cpu,cpuacct 0 0\n\
                       cgroup /sys/fs/cgroup/memory cgroup rw,memory 0 0\n\
                       cgroup2 /sys/fs/cgroup/unified cgroup2 rw 0 0\n";
    const TWO: &str = "cgroup2 /sys/fs/cgroup cgroup2 rw,nosuid,nsdelegate 0 0\n";

    #[test]
    fn in_version_one_each_controller_has_its_own_path() {
        let own = "4:memory:/jobs/a:b\n1:cpu,cpuacct:/\n0::/\n";
        let found = |controller| find(controller, ONE, own).expect("it is there");
        assert_eq!(found(Controller::Cpu).parent, PathBuf::from("/sys/fs/cgroup/cpu,cpuacct"));
        let memory = found(Controller::Memory);
        assert_eq!(memory.home, PathBuf::from("/sys/fs/cgroup/memory/jobs/a:b"));
        assert_eq!((memory.version, &memory.parent), (Version::One, &memory.home));
    }

    #[test]
    fn in_version_two_groups_are_created_in_the_callers_cgroup() {
        for own in ["0::/user.slice/session-1.scope\n", "0::/user.slice/session-1.scope/elenchus.callers\n"] {
            let found = find(Controller::Cpu, TWO, own).expect("it is there");
            assert_eq!(found.parent, PathBuf::from("/sys/fs/cgroup/user.slice/session-1.scope"));
        }
    }

    #[test]
    fn the_unified_hierarchy_is_found_beside_those_of_version_one() {
        let found = unified(ONE, "4:memory:/jobs\n0::/user/me\n").expect("it is there");
        assert_eq!(found.parent, PathBuf::from("/sys/fs/cgroup/unified/user/me"));
        for (mounts, own) in [("", ""), (TWO, "1:cpu:/"), ("cgroup /x cgroup rw,freezer 0 0", "0::/")] {
            assert!(unified(mounts, own).is_err(), "{mounts:?} {own:?}");
        }
    }

    #[test]
    fn a_machine_without_control_groups_is_an_error() {
        for (mounts, own) in [("", ""), ("x", "y"), (ONE, ""), (TWO, "0:"), ("a b cgroup", "1:cpu:/")] {
            assert!(find(Controller::Cpu, mounts, own).is_err(), "{mounts:?} {own:?}");
        }
    }
}
