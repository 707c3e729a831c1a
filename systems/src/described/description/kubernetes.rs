//! `[cluster.kubernetes]`: nodes that are pods, and are already running.

use super::{ClusterDescription, InvalidDescription, Ready};
use elenchus_core::quantity::Span;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

const LEASE: Duration = Duration::from_secs(20);
const LEASES: RangeInclusive<Duration> = Duration::from_secs(5)..=Duration::from_secs(600);

/// `[cluster.kubernetes]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct Kubernetes {
    /// The context in the user's kubeconfig.
    pub context: String,
    /// The namespace of the pods.
    pub namespace: String,
    /// An image with `elenchus` in its `PATH`.
    pub sidecar_image: String,
    /// How long faults stay in force without word from the controller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<Span>,
    /// Whether the pod of a killed container is deleted if the kubelet delays its restart.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_back_off: bool,
    /// The pods of a cluster without roles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<Pods>,
    /// The pods of each role.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub role: BTreeMap<String, Pods>,
    /// The names of the pods that were selected when the trial was planned, which is not a key of the file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub selected: Vec<String>,
}

/// `[cluster.kubernetes.pods]`, or `[cluster.kubernetes.role.NAME]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    rename_all = "kebab-case",
    deny_unknown_fields,
    expecting = "a table such as { selector = \"app=etcd\" }"
)]
#[non_exhaustive]
pub struct Pods {
    /// Their label selector.
    pub selector: String,
    /// The container of the server, if they have several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<String>,
    /// The volumes that end with a pod, and hold none of the server's data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disposable: Vec<String>,
    /// Whether the server needs no files to survive a restart.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stateless: bool,
}

impl Kubernetes {
    /// How long faults stay in force without word from the controller.
    pub fn lease(&self) -> Duration {
        self.lease.map_or(LEASE, |span| span.0)
    }

    /// Each group of pods, after its role and its key.
    pub fn groups(&self) -> impl Iterator<Item = (Option<&str>, String, &Pods)> {
        let roles =
            self.role.iter().map(|(name, pods)| (Some(&**name), format!("kubernetes.role.{name}"), pods));
        self.pods.iter().map(|pods| (None, "kubernetes.pods".to_owned(), pods)).chain(roles)
    }
}

impl ClusterDescription {
    /// Checks the description of a cluster whose nodes are pods.
    pub(super) fn check_kubernetes(&self, kubernetes: &Kubernetes) -> Result<(), InvalidDescription> {
        let invalid = |key: &str, what: &str| Err(InvalidDescription { key: key.into(), what: what.into() });
        if self.compose.is_some() {
            return invalid("compose", "cannot be combined with [cluster.kubernetes]: remove one of them");
        }
        self.check_container_keys("[cluster.kubernetes]", "the pod's spec says how containers run")?;
        let Kubernetes { context, namespace, sidecar_image, .. } = kubernetes;
        if context.trim().is_empty() {
            return invalid("kubernetes.context", "must be named; `kubectl config get-contexts` lists them");
        }
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if namespace.is_empty() || !namespace.chars().all(is_plain) {
            return invalid("kubernetes.namespace", "must be a name of lowercase letters, digits and -");
        }
        if sidecar_image.is_empty() || sidecar_image.contains(char::is_whitespace) {
            return invalid(
                "kubernetes.sidecar-image",
                "must name an image; `elenchus init examples/image` writes its recipe",
            );
        }
        if !LEASES.contains(&kubernetes.lease()) {
            return invalid("kubernetes.lease", "must be between 5s and 10m");
        }
        if let Some((_, key, _)) = kubernetes.groups().find(|(.., pods)| pods.selector.trim().is_empty()) {
            return invalid(&(key + ".selector"), "would select every pod: write one such as \"app=etcd\"");
        }
        if let Some((prefix, _)) =
            self.sections().into_iter().find(|(_, it)| matches!(it.ready, Ready::Log(_)))
        {
            return invalid(
                &(prefix + "ready.log"),
                "the pods have started already: use `tcp`, `http` or `command`",
            );
        }
        if let Some(name) = kubernetes.role.keys().find(|name| !self.role.contains_key(*name)) {
            let what = format!("there is no such role: add [cluster.role.{name}]");
            return invalid(&format!("kubernetes.role.{name}"), &what);
        }
        if let Some(name) = self.role.keys().find(|name| !kubernetes.role.contains_key(*name)) {
            let what = format!("has no pods: add [cluster.kubernetes.role.{name}] with a `selector`");
            return invalid(&format!("role.{name}"), &what);
        }
        match (self.role.is_empty(), &kubernetes.pods) {
            (true, Some(_)) => Ok(()),
            (true, None) => {
                invalid("kubernetes", "selects no pods: add `pods = { selector = \"app=NAME\" }`")
            }
            (false, Some(_)) => {
                invalid("kubernetes.pods", "in a cluster with roles, each role has its own pods")
            }
            (false, None) => self.check_roles(),
        }
    }
}
