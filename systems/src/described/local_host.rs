//! This machine as the host of nodes.

use elenchus_core::LocalFuture;
use elenchus_core::host::{Host, Ran};
use elenchus_core::outcome::Cause;
use elenchus_host::bounded;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

/// How many bytes at the end of each output stream are kept.
const OUTPUT_KEPT: usize = 4 << 20;

/// This machine.
#[derive(Clone, Copy, Debug)]
pub struct LocalHost;

impl Host for LocalHost {
    fn run<'a>(
        &'a self,
        argv: &'a [String],
        folder: &'a Path,
        limit: Duration,
    ) -> LocalFuture<'a, Result<Ran, Cause>> {
        self.run_with_env(argv, &[], folder, limit)
    }

    fn run_with_env<'a>(
        &'a self,
        argv: &'a [String],
        env: &'a [(String, String)],
        folder: &'a Path,
        limit: Duration,
    ) -> LocalFuture<'a, Result<Ran, Cause>> {
        Box::pin(async move {
            let (program, arguments) = argv.split_first().ok_or("the command is empty")?;
            let mut command = Command::new(program);
            command.args(arguments).envs(env.iter().cloned()).current_dir(folder);
            let Output { status, stdout, stderr } =
                bounded::run(command, limit, OUTPUT_KEPT).await.map_err(|e| e.to_string())?;
            Ok(Ran { is_success: status.success(), ending: status.to_string(), stdout, stderr })
        })
    }

    fn write<'a>(&'a self, path: &'a Path, text: &'a str) -> LocalFuture<'a, Result<(), Cause>> {
        let written =
            path.parent().map_or(Ok(()), std::fs::create_dir_all).and_then(|()| std::fs::write(path, text));
        Box::pin(async move { written.map_err(|e| format!("{}: {e}", path.display()).into()) })
    }

    fn put<'a>(&'a self, from: &'a Path, to: &'a Path) -> LocalFuture<'a, Result<(), Cause>> {
        let put =
            to.parent().map_or(Ok(()), std::fs::create_dir_all).map_err(|e| format!("{}: {e}", to.display()));
        let put = put.and_then(|()| copy(from, to));
        Box::pin(async move { put.map_err(Cause::from) })
    }

    fn folder<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, Result<(), Cause>> {
        let made = std::fs::create_dir_all(path);
        Box::pin(async move { made.map_err(|e| format!("{}: {e}", path.display()).into()) })
    }
}

/// Copies a file or a directory. Links to files are followed; links to directories are refused, since they
/// could point anywhere.
fn copy(from: &Path, to: &Path) -> Result<(), String> {
    let at = |path: &Path, error: std::io::Error| format!("{}: {error}", path.display());
    let metadata = std::fs::metadata(from).map_err(|e| at(from, e))?;
    if metadata.is_file() {
        return std::fs::copy(from, to).map(drop).map_err(|e| at(to, e));
    }
    if !metadata.is_dir() {
        return Err(format!("{} is neither a file nor a directory", from.display()));
    }
    if std::fs::symlink_metadata(from).map_err(|e| at(from, e))?.is_symlink() {
        return Err(format!("{} is a symbolic link to a directory", from.display()));
    }
    std::fs::create_dir_all(to).map_err(|e| at(to, e))?;
    for entry in std::fs::read_dir(from).map_err(|e| at(from, e))? {
        let entry = entry.map_err(|e| at(from, e))?;
        copy(&entry.path(), &to.join(entry.file_name()))?;
    }
    std::fs::set_permissions(to, metadata.permissions()).map_err(|e| at(to, e))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_folder_is_copied_with_permissions_and_links_to_folders_are_refused() {
        let directory = tempfile::tempdir().unwrap();
        let scratch = directory.path();
        let from = scratch.join("from");
        fs::create_dir_all(from.join("deep")).unwrap();
        fs::write(from.join("deep/server"), [0, 159, 146, 150]).unwrap();
        fs::set_permissions(from.join("deep/server"), fs::Permissions::from_mode(0o755)).unwrap();
        let to = scratch.join("there/to");
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        copy(&from, &to).unwrap();
        assert_eq!(fs::read(to.join("deep/server")).unwrap(), [0, 159, 146, 150], "binary files are copied");
        assert_eq!(fs::metadata(to.join("deep/server")).unwrap().permissions().mode() & 0o777, 0o755);
        std::os::unix::fs::symlink("/", from.join("out")).unwrap();
        assert!(
            copy(&from, &scratch.join("again")).unwrap_err().contains("is a symbolic link to a directory")
        );
        assert!(copy(&scratch.join("none"), &to).unwrap_err().contains("none"));
    }
}
