//! The container of a project's [fence](crate::sidecar::fence).

use super::image::SidecarImage;
use super::sidecar::{self, Sidecar};
use super::{Project, items, text};
use crate::peers::trusted_users;
use crate::sidecar::client::{LIMIT, Transport, exchange};
use crate::sidecar::fence::Request;
use elenchus_core::outcome::Cause;
use serde_json::{Value, json};
use std::path::Path;

impl Project {
    /// Closes its networks to the other users of this machine, until it is removed. `program` is this program.
    pub async fn fence(&self, program: &Path) -> Result<(), Cause> {
        // This machine has no route to such containers.
        if self.engine.is_rootless {
            return Ok(());
        }
        let mut bridges = Vec::new();
        for network in items(&self.list("/networks").await?).filter(|network| network["Driver"] == "bridge") {
            bridges.push(self.bridge_of(network).await?);
        }
        let name = format!("{}-fence", self.name);
        let image = SidecarImage::ensure(&self.engine, program).await?;
        let settings = json!({ "NetworkMode": "host", "UsernsMode": "host", "CapAdd": ["NET_ADMIN"] });
        // A helper would be removed before the nodes.
        let container = self.create(&name, sidecar::request(&image, &["agent", "fence"], settings)).await?;
        let mut attached = sidecar::start_attached(&container).await?;
        let reply =
            exchange(&mut attached, Request { name, bridges, users: trusted_users() }, Sidecar::split);
        let reply =
            tokio::time::timeout(LIMIT, reply).await.map_err(|_| format!("no answer within {LIMIT:?}"))?;
        Ok(reply??)
    }

    /// The name of a network's interface on this machine.
    async fn bridge_of(&self, network: &Value) -> Result<String, Cause> {
        let id = text(&network["Id"]);
        if self.engine.is_podman {
            let mut own_api = self.engine.clone();
            own_api.prefix = "/v4.0.0/libpod".into();
            return Ok(text(&own_api.get(&format!("/networks/{id}/json")).await?["network_interface"]).into());
        }
        let chosen = network["Options"]["com.docker.network.bridge.name"].as_str();
        Ok(chosen.map_or_else(|| format!("br-{id:.12}"), str::to_owned))
    }
}
