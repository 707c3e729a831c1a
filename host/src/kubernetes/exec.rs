//! Runs commands inside a container of a pod, as its user and in its working directory.

use super::Kubectl;
use super::kubectl::last_line;
use crate::docker::NOT_RUNNING;
use crate::shell::{quoted, without_limit};
use elenchus_core::LocalFuture;
use elenchus_core::host::{Host, Ran};
use elenchus_core::outcome::Cause;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::Duration;

/// What kubectl prints after the output of a command that has failed.
pub(super) const EXITED: &str = "command terminated with exit code ";
/// What kubectl, the kubelet and containerd say about a container that does not run.
const DOWN: [&str; 6] = [
    "container not found",
    "(NotFound)",
    "pod does not exist",
    "does not have a host assigned",
    "CONTAINER_EXITED",
    "cannot exec in",
];
const NO_FILES: &str = "files cannot be copied into a pod";

/// A container of whichever pod has this name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodContainer {
    /// The pod's namespace.
    pub kubectl: Kubectl,
    /// The pod's name.
    pub pod: String,
    /// The container's name.
    pub container: String,
}

impl PodContainer {
    async fn exec(&self, argv: &[String], env: &[(String, String)], limit: Duration) -> Result<Ran, Cause> {
        let container = format!("--container={}", self.container);
        let mut arguments = vec!["exec", &self.pod, &container, "--quiet"];
        let mut script = String::new();
        if env.is_empty() {
            arguments.extend(["--"].into_iter().chain(without_limit(argv).iter().map(String::as_str)));
        } else {
            // The values may be secrets, and the arguments are in the URL of the request, which is audited.
            arguments.extend(["--stdin", "--", "sh"]);
            script.extend(env.iter().map(|(name, value)| format!("export {name}={}\n", quoted(value))));
            script +=
                &format!("exec {} </dev/null\n", Vec::from_iter(argv.iter().map(|it| quoted(it))).join(" "));
        }
        let output = self.kubectl.output(&arguments, &script, limit).await?;
        let printed = String::from_utf8_lossy(&output.stderr);
        let (stderr, code) = match printed.rsplit_once(EXITED) {
            _ if output.status.success() => (&*printed, "0"),
            Some((stderr, code)) => (stderr, code.trim()),
            None if DOWN.iter().any(|words| printed.contains(words)) => return Err(NOT_RUNNING.into()),
            None => return Err(format!("kubectl exec: {}", last_line(&output.stderr)).into()),
        };
        let (is_success, ending) = (output.status.success(), format!("exit status: {code}"));
        Ok(Ran { is_success, ending, stdout: output.stdout, stderr: stderr.into() })
    }
}

impl Host for PodContainer {
    fn run<'a>(
        &'a self,
        argv: &'a [String],
        _: &'a Path,
        limit: Duration,
    ) -> LocalFuture<'a, Result<Ran, Cause>> {
        Box::pin(self.exec(argv, &[], limit))
    }

    fn run_with_env<'a>(
        &'a self,
        argv: &'a [String],
        env: &'a [(String, String)],
        _: &'a Path,
        limit: Duration,
    ) -> LocalFuture<'a, Result<Ran, Cause>> {
        Box::pin(self.exec(argv, env, limit))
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
