//! What a trial in containers would run, for the identity of a campaign.

use super::{Model, Program, block_on};
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{Engine, text};
use elenchus_systems::described::description::{ClusterDescription, Compose};
use std::collections::BTreeMap;

/// The same in every campaign, since it is part of the names of networks and volumes.
const PROJECT: &str = "elenchus";

pub(crate) struct Resolved {
    /// The files, merged and with the values of their variables. It may contain secrets.
    pub config: String,
    /// The ID of each image that the engine has.
    pub images: BTreeMap<String, String>,
    /// Whether Compose builds an image.
    pub builds: bool,
}

pub(crate) fn resolved(compose: &Compose) -> Result<Resolved, Cause> {
    block_on(async {
        let engine = Engine::selected().await?;
        let config = Program::find(compose, PROJECT).await?.config().await?;
        let model = Model::parse(&config, PROJECT)?;
        let images = ids(&engine, model.services().map(|service| service.key("image").to_owned())).await;
        let builds = config.lines().any(|line| line.starts_with("    build:"));
        Ok(Resolved { config, images, builds })
    })
}

/// The ID of each image that a description names and the engine has.
pub(crate) fn image_ids(description: &ClusterDescription) -> Result<BTreeMap<String, String>, Cause> {
    let names = description.sections().into_iter().filter_map(|(_, section)| section.image);
    block_on(async { Ok(ids(&Engine::selected().await?, names).await) })
}

async fn ids(engine: &Engine, names: impl Iterator<Item = String>) -> BTreeMap<String, String> {
    let mut ids = BTreeMap::new();
    for name in names.filter(|name| !name.is_empty()) {
        if let Ok(found) = engine.get(&format!("/images/{name}/json")).await {
            ids.insert(name, text(&found["Id"]).to_owned());
        }
    }
    ids
}
