//! Mounts a private `/tmp` for the calling process.

use super::PrivateTmp;
use crate::local::mounts::{bind, context, create_mount_point};
use crate::local::namespaces::{Identity, map_user};
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, DirBuilder, Permissions};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Component, Path, PathBuf};
use std::process::Command;
use std::{env, io};

const TMP: &str = "/tmp";

impl PrivateTmp {
    /// Moves this process, which must have a single thread, into a mount namespace with this `/tmp`, and
    /// prepares a command for running there.
    pub fn enter(&self, command: &mut Command) -> io::Result<()> {
        // An inherited one may name a directory that is hidden now.
        command.env_remove("TMPDIR");
        let entered = self.mount(Path::new(command.get_program()));
        entered.map_err(|error| io::Error::new(error.kind(), format!("private-tmp: {error}")))
    }

    fn mount(&self, program: &Path) -> io::Result<()> {
        self.create().map_err(context(self.directory.display()))?;
        let mut keep = self.keep.clone();
        keep.push(program.to_owned());
        keep.extend(env::current_exe());
        keep.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
        new_namespace()?;
        // Mounts of the machine still arrive here, but the following ones stay in this namespace.
        mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_SLAVE, None::<&str>)
            .map_err(context("cannot stop mounts from propagating"))?;
        for name in shared_entries(&keep) {
            let (from, to) = (Path::new(TMP).join(&name), self.directory.join(&name));
            // A program may also be one that an install step put into the private directory.
            if from.exists() {
                create_mount_point(&from, &to).map_err(context(to.display()))?;
                bind(&from, &to)?;
            }
        }
        bind(&self.directory, Path::new(TMP))
    }

    fn create(&self) -> io::Result<()> {
        // Everybody may write to the directory, so only the node may reach it.
        DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
        fs::set_permissions(&self.directory, Permissions::from_mode(0o1777))
    }
}

/// Enters a new mount namespace, inside a new user namespace if this user may not mount otherwise.
fn new_namespace() -> io::Result<()> {
    let identity = Identity::current();
    match unshare(CloneFlags::CLONE_NEWNS) {
        Err(Errno::EPERM) => {
            let refused =
                "a mount namespace needs root or a user namespace, which this machine does not allow";
            unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS).map_err(context(refused))?;
            map_user(identity).map_err(io::Error::other).map_err(context(refused))
        }
        other => other.map_err(context("cannot create a mount namespace")),
    }
}

/// The entries of `/tmp` that these paths lead through, as written or after following links.
fn shared_entries(paths: &[PathBuf]) -> BTreeSet<OsString> {
    let roots = [PathBuf::from(TMP), fs::canonicalize(TMP).unwrap_or_else(|_| TMP.into())];
    let entry = |path: PathBuf| match roots
        .iter()
        .find_map(|root| path.strip_prefix(root).ok())?
        .components()
        .next()?
    {
        Component::Normal(name) => Some(name.to_owned()),
        _ => None,
    };
    let absolute = paths.iter().filter(|path| path.is_absolute());
    absolute
        .flat_map(|path| [Some(path.clone()), path.canonicalize().ok()])
        .flatten()
        .filter_map(entry)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_entries_of_tmp_are_shared() {
        let paths =
            ["/tmp/a/b/c", "/tmp/a/d", "/tmp/program", "/tmp", "/tmp/..", "/tmpfs/x", "/usr/bin", "tmp/e"];
        assert_eq!(shared_entries(&paths.map(PathBuf::from)), ["a".into(), "program".into()].into());
    }
}
