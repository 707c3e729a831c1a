//! Saves the output of containers while they run, since Kubernetes forgets it with their pod.

use super::PodContainer;
use super::kubectl::last_line;
use crate::logs::KEPT_MAX;
use elenchus_core::outcome::Cause;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use tokio::io::AsyncReadExt;

/// Appends what a container has printed since a time (RFC 3339) to a file, until the container ends. `previous`: the
/// one before the last restart.
pub(super) async fn follow(of: &PodContainer, since: &str, previous: bool, to: &Path) -> Result<(), Cause> {
    let (container, since) = (format!("--container={}", of.container), format!("--since-time={since}"));
    let which = if previous { "--previous" } else { "--follow" };
    let mut child = of.kubectl.spawn(&["logs", &of.pod, &container, &since, which])?;
    let mut output = child.stdout.take().expect("it is a pipe");
    to.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    let (mut file, mut buffer) = (File::options().append(true).create(true).open(to)?, vec![0; 1 << 16]);
    while let length @ 1.. = output.read(&mut buffer).await? {
        if file.metadata()?.len() > KEPT_MAX {
            return Err(format!("larger than the limit of {} MiB", KEPT_MAX >> 20).into());
        }
        file.write_all(&buffer[..length])?;
    }
    let ended = child.wait_with_output().await?;
    if ended.status.success() { Ok(()) } else { Err(last_line(&ended.stderr).into()) }
}
