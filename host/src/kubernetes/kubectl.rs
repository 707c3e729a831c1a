//! Runs `kubectl` for one namespace of one context.

use super::Pod;
use crate::docker::items;
use elenchus_core::outcome::Cause;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::process::{Output, Stdio};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};

/// The time limit of a request.
const LIMIT: Duration = Duration::from_secs(30);

/// A namespace of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kubectl {
    /// The context in the user's kubeconfig.
    pub context: String,
    /// The namespace.
    pub namespace: String,
}

impl Kubectl {
    /// Starts `kubectl`, with pipes for its standard streams. It ends with the child, or with the calling thread.
    pub(super) fn spawn(&self, arguments: &[&str]) -> Result<Child, Cause> {
        // To kubectl, an empty name is the current one.
        if self.context.is_empty() || self.namespace.is_empty() {
            return Err("the context and the namespace must be named".into());
        }
        let mut command = Command::new("kubectl");
        command.arg(format!("--context={}", self.context)).arg(format!("--namespace={}", self.namespace));
        // A user's preferences may change the defaults of commands.
        command.args(arguments).env("KUBERC", "off").kill_on_drop(true);
        // Ctrl-C must leave it running, since healing needs it.
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        #[cfg(target_os = "linux")]
        crate::signals::end_with_caller(command.as_std_mut());
        command
            .spawn()
            .map_err(|error| format!("cannot run kubectl: {error}; install it, and add it to PATH").into())
    }

    /// Runs it to its end, with this standard input.
    pub(super) async fn output(
        &self,
        arguments: &[&str],
        input: &str,
        limit: Duration,
    ) -> Result<Output, Cause> {
        let mut child = self.spawn(arguments)?;
        let mut stdin = child.stdin.take().expect("it is a pipe");
        // If it does not read its input, its status says why.
        let write = async move { drop(stdin.write_all(input.as_bytes()).await) };
        let ran = tokio::time::timeout(limit, async { tokio::join!(write, child.wait_with_output()).1 });
        Ok(ran.await.map_err(|_| format!("timed out after {limit:?}"))??)
    }

    /// As [`Kubectl::output`], for a request that must succeed.
    pub(super) async fn run(&self, arguments: &[&str], input: &str) -> Result<Vec<u8>, Cause> {
        let failed = |why: &str| format!("kubectl {}: {why}", arguments[0]).into();
        match self.output(arguments, input, LIMIT).await {
            Ok(output) if output.status.success() => Ok(output.stdout),
            Ok(output) => Err(failed(&last_line(&output.stderr))),
            Err(why) if why.0.contains("kubectl") => Err(why),
            Err(why) => Err(failed(&why.0)),
        }
    }

    /// The pods that match a label selector; all of the namespace if it is empty.
    pub async fn pods(&self, selector: &str) -> Result<Vec<Pod>, Cause> {
        let list = self.run(&["get", "pods", &format!("--selector={selector}"), "--output=json"], "").await?;
        let list: Value = serde_json::from_slice(&list).map_err(|error| format!("kubectl get: {error}"))?;
        Ok(items(&list["items"]).cloned().map(Pod).collect())
    }

    /// The names of the StatefulSets that create a pod without waiting until the previous one is ready.
    pub async fn parallel_sets(&self) -> Result<Vec<String>, Cause> {
        let list = self.run(&["get", "statefulsets", "--output=json"], "").await?;
        let list: Value = serde_json::from_slice(&list).map_err(|error| format!("kubectl get: {error}"))?;
        let parallel = items(&list["items"]).filter(|set| set["spec"]["podManagementPolicy"] == "Parallel");
        Ok(parallel.filter_map(|set| set["metadata"]["name"].as_str()).map(str::to_owned).collect())
    }

    /// Whether the user may do this to pods, or to a subresource of theirs.
    pub async fn may(&self, verb: &str, subresource: &str) -> Result<bool, Cause> {
        let question = ["auth", "can-i", verb, "pods", &format!("--subresource={subresource}")];
        let output = self.output(&question, "", LIMIT).await?;
        match output.stdout.starts_with(b"no") {
            false if !output.status.success() => {
                Err(format!("kubectl auth: {}", last_line(&output.stderr)).into())
            }
            is_denied => Ok(!is_denied),
        }
    }

    /// Sends a body to the path of a pod, with this suffix.
    pub(super) async fn send(&self, verb: &str, pod: &Pod, suffix: &str, body: &Value) -> Result<(), Cause> {
        let path = format!("--raw=/api/v1/namespaces/{}/pods/{}{suffix}", self.namespace, pod.name());
        self.run(&[verb, &path, "--filename=-"], &body.to_string()).await.map(drop)
    }

    /// Gives a container of this very pod another image.
    pub(super) async fn set_image(&self, pod: &Pod, container: &str, image: &str) -> Result<(), Cause> {
        let containers = json!([{ "name": container, "image": image }]);
        let patch = json!({ "metadata": { "uid": pod.uid() }, "spec": { "containers": containers } });
        self.run(&["patch", "pod", pod.name(), &format!("--patch={patch}")], "").await.map(drop)
    }

    /// Begins the graceful deletion of this very pod, and of no later one with its name.
    pub(super) async fn delete(&self, pod: &Pod) -> Result<(), Cause> {
        let options =
            json!({ "apiVersion": "v1", "kind": "DeleteOptions", "preconditions": { "uid": pod.uid() } });
        self.send("delete", pod, "", &options).await
    }
}

/// The error among what kubectl has printed. Its warnings and retries come before that.
pub(super) fn last_line(stderr: &[u8]) -> String {
    let text = String::from_utf8_lossy(stderr);
    let line = text.lines().rfind(|line| !line.trim().is_empty() && !line.starts_with(super::exec::EXITED));
    line.unwrap_or("no message").trim().replace(char::is_control, " ")
}
