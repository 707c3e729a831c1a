//! Enables the controllers of cgroup v2 below the caller's cgroup, and restores it after the last trial there.
//!
//! A cgroup with processes cannot enable controllers for its children, unless it is the root (cgroups(7), "no internal
//! processes"). So the caller's processes move into a leaf meanwhile, where the same limits apply to them:
//!
//! ```text
//! the caller's cgroup
//! ├─ elenchus.callers       its processes
//! │  └─ cpu-1               we have enabled `cpu` one level above the caller's cgroup
//! ├─ elenchus-TOKEN-.limits this trial needs the controllers
//! └─ elenchus-TOKEN-n1
//! ```
//!
//! The empty cgroups are the journal, which concurrent trials share and which survives `kill -9`.

use super::hierarchy::{CALLERS, CgroupError, Controller, Version};
use super::{PREFIX, check_writable, create, find_hierarchy, group_name, move_out_and_remove, move_process};
use super::{processes_in, with_path, write};
use nix::fcntl::{Flock, FlockArg};
use std::fs::{self, File};
use std::io;
use std::path::Path;

const SUBTREE: &str = "cgroup.subtree_control";
/// No node has this name.
pub(super) const CLAIM: &str = ".limits";
/// How often processes are moved, since more may start meanwhile.
const ROUNDS_MAX: usize = 50;

fn lists(file: &Path, controller: Controller) -> bool {
    fs::read_to_string(file).is_ok_and(|text| text.split_whitespace().any(|name| name == controller.as_str()))
}

/// The cgroups from `caller` upwards that must enable the controller; an error if this user cannot do that.
pub(super) fn lacking(caller: &Path, controller: Controller) -> Result<Vec<&Path>, CgroupError> {
    let mut lacking = Vec::new();
    for group in caller.ancestors() {
        if lists(&group.join(SUBTREE), controller) {
            return Ok(lacking);
        }
        if check_writable(group).is_err() {
            break;
        }
        lacking.push(group);
        if lists(&group.join("cgroup.controllers"), controller) {
            return Ok(lacking);
        }
    }
    Err(CgroupError::NotDelegated { path: caller.into(), controller })
}

fn lock(caller: &Path) -> io::Result<Flock<File>> {
    Flock::lock(File::open(caller)?, FlockArg::LockExclusive)
        .map_err(|(_, errno)| with_path(caller, errno.into()))
}

/// Prepares for the limits of the trial with this token, until it is swept. This must come before its nodes start, whose
/// memory is counted only from now on, and before it enters a PID namespace, which hides the caller's processes.
pub(crate) fn enable(token: &str) -> io::Result<()> {
    for controller in Controller::ALL {
        let hierarchy = find_hierarchy(controller).map_err(io::Error::other)?;
        if hierarchy.version == Version::One {
            continue;
        }
        let caller = &hierarchy.parent;
        let _lock = lock(caller)?;
        create(&caller.join(group_name(token, CLAIM)))?;
        let lacking = lacking(caller, controller).map_err(io::Error::other)?;
        if !lacking.is_empty() {
            vacate(caller)?;
        }
        for (level, group) in lacking.iter().enumerate().rev() {
            create(&caller.join(CALLERS).join(format!("{}-{level}", controller.as_str())))?;
            write(&group.join(SUBTREE), &format!("+{}", controller.as_str()))?;
        }
    }
    Ok(())
}

fn vacate(caller: &Path) -> io::Result<()> {
    let leaf = caller.join(CALLERS);
    create(&leaf)?;
    let is_root = !caller.join("cgroup.type").exists();
    for _ in 0..ROUNDS_MAX {
        let pids = processes_in(caller)?;
        if is_root || pids.is_empty() {
            break;
        }
        pids.into_iter().try_for_each(|pid| move_process(&leaf, pid))?;
    }
    Ok(())
}

/// Undoes [`enable`], unless another trial still has a cgroup there.
pub(super) fn restore(caller: &Path) -> io::Result<()> {
    let leaf = caller.join(CALLERS);
    let _lock = lock(caller)?;
    let is_in_use =
        fs::read_dir(caller)?.flatten().any(|it| it.file_name().to_string_lossy().starts_with(PREFIX));
    if is_in_use || !leaf.exists() {
        return Ok(());
    }
    for (level, group) in caller.ancestors().enumerate() {
        for name in Controller::ALL.map(Controller::as_str) {
            let entry = leaf.join(format!("{name}-{level}"));
            if entry.exists() {
                // The kernel refuses if another cgroup has come to depend on it.
                let _ = write(&group.join(SUBTREE), &format!("-{name}"));
                fs::remove_dir(&entry).map_err(|error| with_path(&entry, error))?;
            }
        }
    }
    move_out_and_remove(&leaf, caller)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_controller_is_enabled_from_the_nearest_cgroup_that_has_it() {
        let mount = tempfile::tempdir().unwrap();
        let root = mount.path().join("root");
        let slice = root.join("system.slice");
        let unit = slice.join("job.service");
        for (group, has, enables) in
            [(&root, "cpu memory", "memory"), (&slice, "memory", "memory"), (&unit, "memory", "")]
        {
            fs::create_dir(group).unwrap();
            for (name, text) in [("cgroup.controllers", has), (SUBTREE, enables), ("cgroup.procs", "")] {
                fs::write(group.join(name), text).unwrap();
            }
        }
        assert_eq!(lacking(&unit, Controller::Memory).unwrap(), [&unit]);
        assert_eq!(lacking(&unit, Controller::Cpu).unwrap(), [&unit, &slice, &root]);
        assert!(lacking(&root, Controller::Memory).unwrap().is_empty());
        fs::write(root.join("cgroup.controllers"), "cpuset memory").unwrap();
        assert!(lacking(&unit, Controller::Cpu).unwrap_err().to_string().contains("`cpu`"));
    }
}
