//! Runs commands inside a container, as its user and in its working directory.

use super::{Container, POLL, stream, text};
use elenchus_core::LocalFuture;
use elenchus_core::host::{Host, Ran};
use elenchus_core::outcome::Cause;
use serde_json::json;
use std::path::Path;
use std::time::Duration;

/// The error of a command that has not run, because its container is down or paused.
pub const NOT_RUNNING: &str = "the container is not running";
const NO_FILES: &str = "files cannot be copied into a container";

impl Container {
    async fn exec(&self, argv: &[String], env: &[(String, String)]) -> Result<Ran, Cause> {
        let command = crate::shell::without_limit(argv);
        let env: Vec<String> = env.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let request = json!({ "Cmd": command, "Env": env, "AttachStdout": true, "AttachStderr": true });
        let no_pause = self.delay_pauses().await;
        let created = match self.post("exec", &request).await {
            Err(refusal) if self.was_not_running(&refusal).await => return Err(NOT_RUNNING.into()),
            created => created?,
        };
        let path = format!("/exec/{}", text(&created["Id"]));
        let output = self.start_exec(path.clone(), no_pause).await?;
        let (mut stdout, mut stderr) = stream::read_output(output).await?;
        loop {
            let about = self.engine.get(&format!("{path}/json")).await?;
            if let Some(code) = about["ExitCode"].as_i64().filter(|_| about["Running"] != true) {
                // The engine reports on standard output that it cannot start the program.
                if matches!(code, 126 | 127) && stderr.is_empty() {
                    std::mem::swap(&mut stdout, &mut stderr);
                }
                return Ok(Ran {
                    is_success: code == 0,
                    ending: format!("exit status: {code}"),
                    stdout,
                    stderr,
                });
            }
            tokio::time::sleep(POLL).await;
        }
    }
}

impl Host for Container {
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
        _: &'a Path,
        limit: Duration,
    ) -> LocalFuture<'a, Result<Ran, Cause>> {
        Box::pin(async move {
            let ran = tokio::time::timeout(limit, self.exec(argv, env)).await;
            ran.unwrap_or_else(|_| Err(format!("timed out after {limit:?}").into()))
        })
    }

    fn write<'a>(&'a self, _: &'a Path, _: &'a str) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async { Err(NO_FILES.into()) })
    }

    fn put<'a>(&'a self, _: &'a Path, _: &'a Path) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async { Err(NO_FILES.into()) })
    }

    /// A container has the directories of its image and its volumes.
    fn folder<'a>(&'a self, _: &'a Path) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async { Ok(()) })
    }
}
