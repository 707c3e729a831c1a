//! The interface of a host for systems: the files of its node, and commands next to the node's process.

use crate::shell::quoted;
use crate::ssh::client::{Access, Purpose, SshHost};
use elenchus_core::LocalFuture;
use elenchus_core::host::{Host, Ran};
use elenchus_core::outcome::Cause;
use std::path::Path;
use std::time::Duration;

/// A host that is reached over SSH.
pub(super) struct SshSystemHost(pub SshHost);

/// A host outside of any trial. It connects when it is first used.
pub fn system_host(access: Access, sudo: bool) -> std::io::Result<impl Host> {
    SshHost::new(access, sudo).map(SshSystemHost)
}

impl Host for SshSystemHost {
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
        let words: Vec<String> = argv.iter().map(|word| quoted(word)).collect();
        let command = format!("cd {} && {}", quoted(&folder.to_string_lossy()), words.join(" "));
        Box::pin(async move {
            let output = self.0.run_as_root_with_env(&command, env, limit).await.map_err(cause)?;
            Ok(Ran {
                is_success: output.is_success(),
                ending: output.status(),
                stdout: output.stdout,
                stderr: output.stderr,
            })
        })
    }

    fn write<'a>(&'a self, path: &'a Path, text: &'a str) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            if let Some(folder) = path.parent() {
                self.folder(folder).await?;
            }
            let bytes = text.as_bytes().to_vec();
            self.0.write(path, bytes, 0o644, super::ANSWER_MAX).await.map_err(cause)
        })
    }

    fn put<'a>(&'a self, from: &'a Path, to: &'a Path) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            if let Some(folder) = to.parent() {
                self.folder(folder).await?;
            }
            self.0.upload(from, to, super::UPLOAD_MAX).await.map_err(cause)
        })
    }

    /// Created by the SSH user and not by root: this user also writes the files in it.
    fn folder<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, Result<(), Cause>> {
        let command = format!("mkdir -p -- {}", quoted(&path.to_string_lossy()));
        Box::pin(async move {
            let made = self.0.run(Purpose::Work, &command, super::ANSWER_MAX).await.map_err(cause)?;
            match made.is_success() {
                true => Ok(()),
                false => Err(format!("{}: {command}: {}", self.0.node(), made.status_with_error()).into()),
            }
        })
    }
}

fn cause(error: impl std::fmt::Display) -> Cause {
    Cause::from(error.to_string())
}
