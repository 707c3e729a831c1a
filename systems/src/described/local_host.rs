//! This machine as the host of nodes.

use elenchus_core::LocalFuture;
use elenchus_core::host::{Host, Ran};
use elenchus_core::outcome::Cause;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::{Child, Command};

/// How many bytes at the end of each output stream are kept at least.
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
            command.args(arguments).envs(env.iter().cloned()).current_dir(folder).kill_on_drop(true);
            command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
            #[cfg(unix)]
            command.process_group(0);
            let mut group = ProcessGroup(command.spawn().map_err(|e| e.to_string())?);
            let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
            let ended = async {
                let (out, err) = (group.0.stdout.take(), group.0.stderr.take());
                tokio::try_join!(read_end(out, &mut stdout), read_end(err, &mut stderr))?;
                group.0.wait().await
            };
            let Ok(status) = tokio::time::timeout(limit, ended).await else {
                let mut why = format!("timed out after {limit:?}");
                if group.kill().await.is_some_and(|status| status.success()) {
                    why += ", because a background process kept its output open: add `>FILE 2>&1` there";
                }
                return Err(why.into());
            };
            let status = status.map_err(|e| e.to_string())?;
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

/// A command and the processes that it started. They are killed if it is dropped before the command has ended.
struct ProcessGroup(Child);

impl ProcessGroup {
    /// Kills the processes, and returns how the command ended.
    async fn kill(&mut self) -> Option<ExitStatus> {
        self.signal();
        tokio::time::timeout(Duration::from_secs(1), self.0.wait()).await.ok()?.ok()
    }

    fn signal(&self) {
        // The id is known only until the command is reaped, so it cannot belong to another group.
        #[cfg(unix)]
        if let Some(id) = self.0.id() {
            use nix::sys::signal::{Signal, killpg};
            let _ = killpg(nix::unistd::Pid::from_raw(id as i32), Signal::SIGKILL);
        }
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.signal();
    }
}

/// Reads a stream to its end. Of a long one, only the end is kept.
async fn read_end(stream: Option<impl AsyncRead + Unpin>, kept: &mut Vec<u8>) -> std::io::Result<()> {
    let Some(mut stream) = stream else { return Ok(()) };
    while stream.read_buf(kept).await? > 0 {
        if kept.len() > 2 * OUTPUT_KEPT {
            kept.drain(..kept.len() - OUTPUT_KEPT);
        }
    }
    Ok(())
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
