//! A pod as the API describes it.

use crate::docker::{items, text};
use serde_json::{Value, json};
use std::net::IpAddr;
use std::time::Duration;

/// The JSON of a pod; `null` while there is none.
#[derive(Clone, Debug, Default)]
pub struct Pod(pub Value);

impl Pod {
    /// Its name, which a StatefulSet gives to its replacement too.
    pub fn name(&self) -> &str {
        text(&self.0["metadata"]["name"])
    }

    pub(super) fn uid(&self) -> &str {
        text(&self.0["metadata"]["uid"])
    }

    /// Whether it exists, is not being deleted, and has not ended for good.
    pub fn is_alive(&self) -> bool {
        !self.uid().is_empty()
            && self.0["metadata"]["deletionTimestamp"].is_null()
            && !matches!(text(&self.0["status"]["phase"]), "Succeeded" | "Failed")
    }

    /// The object that manages it; `null` if there is none.
    pub fn owner(&self) -> &Value {
        items(&self.0["metadata"]["ownerReferences"])
            .find(|it| it["controller"] == true)
            .unwrap_or(&Value::Null)
    }

    /// Its containers, without the init containers and the ephemeral ones.
    pub fn containers(&self) -> impl Iterator<Item = &Value> {
        items(&self.0["spec"]["containers"])
    }

    /// The container of this name; `null` if there is none.
    pub fn container(&self, name: &str) -> &Value {
        self.containers().find(|it| it["name"] == name).unwrap_or(&Value::Null)
    }

    /// How long the kubelet lets its containers shut down.
    pub fn grace_period(&self) -> Option<Duration> {
        self.0["spec"]["terminationGracePeriodSeconds"].as_u64().map(Duration::from_secs)
    }

    pub(super) fn addresses(&self) -> Vec<IpAddr> {
        items(&self.0["status"]["podIPs"]).filter_map(|it| text(&it["ip"]).parse().ok()).collect()
    }

    fn statuses(&self) -> impl Iterator<Item = &Value> {
        let lists = ["containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses"];
        lists.into_iter().flat_map(|list| items(&self.0["status"][list]))
    }

    /// The status of any of its containers; `null` if there is none yet.
    pub(super) fn status(&self, container: &str) -> &Value {
        self.statuses().find(|it| it["name"] == container).unwrap_or(&Value::Null)
    }

    /// The ID of a container, if it runs.
    pub(super) fn running(&self, container: &str) -> Option<&str> {
        let status = self.status(container);
        status["state"].get("running").and(status["containerID"].as_str())
    }

    /// The state of its newest ephemeral container.
    pub(super) fn describe_last_ephemeral(&self) -> String {
        self.describe(
            items(&self.0["spec"]["ephemeralContainers"]).last().map_or("it", |it| text(&it["name"])),
        )
    }

    /// The state of a container, in words.
    pub(super) fn describe(&self, container: &str) -> String {
        let state = &self.status(container)["state"];
        let detail = |state: &Value| format!("{} {}", text(&state["reason"]), text(&state["message"]));
        let why = match () {
            () if self.uid().is_empty() => "the pod does not exist".into(),
            () if !self.is_alive() => "the pod is being deleted, or has ended".into(),
            () if state["running"].is_object() => format!("{container} is running"),
            () if state["waiting"].is_object() => {
                format!("{container} is waiting: {}", detail(&state["waiting"]))
            }
            () if state["terminated"].is_object() => {
                let ended = &state["terminated"];
                format!("{container} exited with code {}: {}", ended["exitCode"], detail(ended))
            }
            () => format!("the pod is {}, and {container} has not started", text(&self.0["status"]["phase"])),
        };
        why.trim().replace(char::is_control, " ")
    }

    /// What a trial keeps of it: where it ran, and the digests of its images. Its spec may have secrets.
    pub(super) fn record(&self) -> Value {
        let pulled = self.statuses().filter(|it| !text(&it["imageID"]).is_empty());
        let images = pulled
            .map(|it| json!({ "container": it["name"], "image": it["image"], "digest": it["imageID"] }));
        json!({
            "name": self.name(),
            "uid": self.uid(),
            "node": self.0["spec"]["nodeName"],
            "addresses": self.addresses(),
            "images": Vec::from_iter(images),
        })
    }
}
