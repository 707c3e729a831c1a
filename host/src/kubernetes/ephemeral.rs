//! The ephemeral containers of the sidecars, each with only the privileges that the trial's faults need.

use super::{Kubectl, Pod, RETRY, until};
use crate::docker::{items, text};
use elenchus_core::outcome::Cause;
use serde_json::{Value, json};
use std::cell::RefCell;

/// How often a change of a pod is tried, which fails if the kubelet has reported something meanwhile.
const ATTEMPTS: usize = 8;
/// The reasons for waiting that do not pass by themselves: those that mean that the image is missing, and the others.
const NO_IMAGE: [&str; 4] = ["ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"];
const NO_START: [&str; 3] = ["CreateContainerError", "RunContainerError", "CreateContainerConfigError"];

/// What the sidecars of a trial are.
#[derive(Clone, Debug)]
pub struct Sidecars {
    /// An image with `elenchus` in its `PATH`.
    pub image: String,
    /// Whether they inject network faults.
    pub network: bool,
    /// Whether they act on processes.
    pub processes: bool,
}

impl Sidecars {
    /// The container of a pod's sidecar. As a mere relay, it meets the Pod Security Standard `restricted`.
    pub(super) fn of_pod(&self) -> Value {
        let is_root = self.network || self.processes;
        let mut security = json!({
            "runAsUser": if is_root { 0 } else { 65534 },
            "runAsNonRoot": !is_root,
            "allowPrivilegeEscalation": false,
            "seccompProfile": { "type": "RuntimeDefault" },
            "capabilities": { "drop": ["ALL"] },
        });
        if self.network {
            security["capabilities"]["add"] = json!(["NET_ADMIN", "NET_RAW"]);
        }
        json!({ "command": ["elenchus", "agent", "pod"], "securityContext": security })
    }

    /// The container of the sidecar of the processes in the container with this name and ID.
    pub(super) fn of_processes(&self, pod: &Pod, container: &str, id: &str) -> Value {
        let capabilities = json!({ "add": ["SYS_PTRACE", "SYS_CHROOT"] });
        let mut security = json!({ "runAsUser": 0, "runAsNonRoot": false, "capabilities": capabilities });
        // A process can be traced and patched only under the same profiles.
        let target = &pod.container(container)["securityContext"];
        for key in ["seccompProfile", "appArmorProfile", "seLinuxOptions"] {
            if let Some(profile) = target.get(key) {
                security[key] = profile.clone();
            }
        }
        let command = ["elenchus", "agent", "processes", id];
        json!({ "command": command, "securityContext": security, "targetContainerName": container })
    }

    /// Asks whether the cluster would admit them to a pod, without adding them.
    pub async fn try_on(&self, kubectl: &Kubectl, pod: &Pod, container: &str) -> Result<(), Cause> {
        let (mut pod, of_processes) = (pod.clone(), self.of_processes(pod, container, "0"));
        // Without a version, the request does not conflict with other changes.
        pod.0["metadata"]["resourceVersion"].take();
        for wanted in [self.of_pod()].into_iter().chain(self.processes.then_some(of_processes)) {
            self.append(&mut pod, wanted);
        }
        kubectl.send("replace", &pod, "/ephemeralcontainers?dryRun=All", &pod.0).await
    }

    /// Starts this container in a pod, unless it has the same one running, and returns its name.
    pub(super) async fn ensure(
        &self,
        kubectl: &Kubectl,
        pod: &RefCell<Pod>,
        wanted: &Value,
    ) -> Result<String, Cause> {
        let uid = pod.borrow().uid().to_owned();
        let is_same = || pod.borrow().uid() == uid && pod.borrow().is_alive();
        let name = self.add(kubectl, pod, wanted).await?;
        until(|| {
            let pod = pod.borrow();
            let state = &pod.status(&name)["state"];
            if !is_same() {
                Some(Err("the pod was deleted".into()))
            } else if has_failed(state) {
                let why = pod.describe(&name);
                Some(Err(format!(
                    "{why}; `sidecar-image` is {}, and must have this version of `elenchus` in its PATH",
                    self.image
                )
                .into()))
            } else {
                pod.running(&name).map(|_| Ok(name.clone()))
            }
        })
        .await
    }

    /// Adds this container to a pod's spec, unless that has the same one, and returns its name.
    async fn add(&self, kubectl: &Kubectl, pod: &RefCell<Pod>, wanted: &Value) -> Result<String, Cause> {
        let uid = pod.borrow().uid().to_owned();
        let is_same = || pod.borrow().uid() == uid && pod.borrow().is_alive();
        let mut attempts = 1..ATTEMPTS;
        loop {
            let mut changed = pod.borrow().clone();
            if let Some(name) = self.find(&changed, wanted) {
                return Ok(name);
            }
            let name = self.append(&mut changed, wanted.clone());
            match kubectl.send("replace", &changed, "/ephemeralcontainers", &changed.0).await {
                Ok(()) => return Ok(name),
                Err(why) if why.0.contains("(Conflict)") && is_same() && attempts.next().is_some() => {}
                Err(why) => return Err(why),
            }
            tokio::time::sleep(RETRY / 5).await;
        }
    }

    fn find(&self, pod: &Pod, wanted: &Value) -> Option<String> {
        let is_alike = |it: &&Value| {
            it["image"] == *self.image
                && ["command", "securityContext"].iter().all(|key| it[key] == wanted[key])
        };
        let mut names =
            items(&pod.0["spec"]["ephemeralContainers"]).filter(is_alike).map(|it| text(&it["name"]));
        names.find(|name| pod.status(name)["state"]["terminated"].is_null()).map(str::to_owned)
    }

    fn append(&self, pod: &mut Pod, mut container: Value) -> String {
        let list = &mut pod.0["spec"]["ephemeralContainers"];
        let name = format!("elenchus-{}", items(list).count() + 1);
        container["name"] = name.as_str().into();
        container["image"] = self.image.as_str().into();
        container["imagePullPolicy"] = "IfNotPresent".into();
        container["terminationMessagePolicy"] = "FallbackToLogsOnError".into();
        *list = items(list).cloned().chain([container]).collect();
        name
    }
}

/// Waits until the machine of a pod has an image. Only a container can ask for that, so it adds one that cannot start.
pub(super) async fn pull(kubectl: &Kubectl, pod: &RefCell<Pod>, image: &str) -> Result<(), Cause> {
    let unprivileged = Sidecars { image: image.into(), network: false, processes: false };
    let mut wanted = unprivileged.of_pod();
    wanted["command"] = json!(["/elenchus-only-pulls-this-image"]);
    let name = unprivileged.add(kubectl, pod, &wanted).await?;
    until(|| has_failed(&pod.borrow().status(&name)["state"]).then_some(())).await;
    let pod = pod.borrow();
    if NO_IMAGE.contains(&text(&pod.status(&name)["state"]["waiting"]["reason"])) {
        return Err(format!("cannot upgrade {} to {image}: {}", pod.name(), pod.describe(&name)).into());
    }
    Ok(())
}

/// Whether a container has ended, or will never start.
fn has_failed(state: &Value) -> bool {
    let reason = text(&state["waiting"]["reason"]);
    state["terminated"].is_object() || NO_IMAGE.contains(&reason) || NO_START.contains(&reason)
}
