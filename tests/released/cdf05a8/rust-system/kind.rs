//! Makes the client available as a `kind` in a campaign's `[cluster.client]`.

use crate::client::{OFFERED, ShelfConnector};
use elenchus_core::client::Capability;
use elenchus_core::outcome::Cause;
use elenchus_systems::described::client::{
    AnyConnector, ClientKind, ClientNodes, ClientOptions, default_address,
};
use elenchus_systems::described::description::InvalidDescription;
use serde::{Deserialize, Serialize};
use std::rc::Rc;

/// `client = { kind = "shelf", namespace = "test/" }`
pub const SHELF: ClientKind =
    ClientKind::new::<ShelfOptions>("shelf", "JSON lines over TCP").requiring("namespace = \"NAME/\"");

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct ShelfOptions {
    #[serde(default = "default_address")]
    address: String,
    /// The prefix of every key.
    namespace: String,
}

impl ClientOptions for ShelfOptions {
    fn capabilities(&self) -> Vec<Capability> {
        OFFERED.to_vec()
    }

    fn templates(&self) -> Vec<(&str, &str)> {
        vec![("address", &self.address)]
    }

    fn connector(&self, nodes: &ClientNodes<'_>) -> Result<Rc<dyn AnyConnector>, Cause> {
        let addresses = nodes.fill_each(&self.address).into_iter().collect();
        Ok(Rc::new(ShelfConnector::new(addresses, &self.namespace)))
    }

    fn check(&self) -> Result<(), InvalidDescription> {
        if !self.namespace.ends_with('/') {
            return Err(InvalidDescription::in_client("namespace", "must end with `/`"));
        }
        Ok(())
    }
}
