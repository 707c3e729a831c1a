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
/// Runs the complete lines of its input, which end in `exec`. If it gets past them, it prints `$0` and fails.
///
/// On a busy node, `kubectl exec` can lose its input. A plain `sh` would then run nothing, and report success.
const RUN_INPUT: &str = r#"elenchus_script=
while IFS= read -r elenchus_line; do elenchus_script="$elenchus_script$elenchus_line
"; done
eval "$elenchus_script"
echo "$0" >&2
exit 1"#;
const INPUT_LOST: &str =
    "kubectl exec lost its input, so the command did not run; check the load of the node";
/// How often a command is sent again if it did not arrive.
const RETRIES: usize = 2;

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
        for _ in 0..=RETRIES {
            let ran = self.exec_once(argv, env, limit).await?;
            if !String::from_utf8_lossy(&ran.stderr).contains(INPUT_LOST) {
                return Ok(ran);
            }
        }
        Err(INPUT_LOST.into())
    }

    async fn exec_once(
        &self,
        argv: &[String],
        env: &[(String, String)],
        limit: Duration,
    ) -> Result<Ran, Cause> {
        let container = format!("--container={}", self.container);
        let mut arguments = vec!["exec", &self.pod, &container, "--quiet"];
        let mut input = String::new();
        if env.is_empty() {
            arguments.extend(["--"].into_iter().chain(without_limit(argv).iter().map(String::as_str)));
        } else {
            // The values may be secrets, and the arguments are in the URL of the request, which is audited.
            arguments.extend(["--stdin", "--", "sh", "-c", RUN_INPUT, INPUT_LOST]);
            input = script(argv, env);
        }
        let output = self.kubectl.output(&arguments, &input, limit).await?;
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

/// The input for [`RUN_INPUT`].
fn script(argv: &[String], env: &[(String, String)]) -> String {
    let exports =
        String::from_iter(env.iter().map(|(name, value)| format!("export {name}={}\n", quoted(value))));
    let command = Vec::from_iter(argv.iter().map(|word| quoted(word))).join(" ");
    format!("{exports}exec {command} </dev/null\n")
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

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use std::io::{Seek, Write};
    use std::process::{Command, Output};

    fn run_input(input: &str) -> Output {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(input.as_bytes()).unwrap();
        file.rewind().unwrap();
        Command::new("sh").args(["-c", RUN_INPUT, INPUT_LOST]).stdin(file).output().unwrap()
    }

    #[test]
    fn a_command_runs_whole_or_fails_without_running() {
        let argv = ["sh", "-c", "printf %s \"$A\" \"$@\"", "sh", "two\n\nlines", "end"].map(String::from);
        let whole = script(&argv, &[("A".into(), " it's\n\\ $HOME ".into())]);
        let output = run_input(&whole);
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
        assert_eq!(output.stdout, b" it's\n\\ $HOME two\n\nlinesend");

        for length in 0..whole.len() {
            let output = run_input(&whole[..length]);
            assert!(!output.status.success() && output.stdout.is_empty(), "{length}: {output:?}");
        }
        assert_eq!(last_line(&run_input("").stderr), INPUT_LOST);
    }
}
