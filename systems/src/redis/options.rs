//! The keys of `client = { kind = "redis" }`.

use super::connection::Login;
use super::{CAPABILITIES, RedisConnector};
use crate::described::client::{AnyConnector, ClientKind, ClientNodes, ClientOptions, default_address};
use crate::described::description::{InvalidDescription, Secret};
use elenchus_core::client::Capability;
use elenchus_core::outcome::Cause;
use serde::{Deserialize, Serialize};
use std::rc::Rc;

pub(crate) const KIND: ClientKind =
    ClientKind::new::<RedisOptions>("redis", "Redis or Valkey, standalone or with replicas").with_tls();

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct RedisOptions {
    #[serde(default = "default_address")]
    address: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    password: Option<Secret>,
    #[serde(default, skip_serializing_if = "Eviction::is_refused")]
    eviction: Eviction,
}

/// Whether a running server may be tested although it could evict other keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Eviction {
    #[default]
    Refuse,
    Allow,
}

impl Eviction {
    fn is_refused(&self) -> bool {
        *self == Eviction::Refuse
    }
}

impl ClientOptions for RedisOptions {
    fn capabilities(&self) -> Vec<Capability> {
        CAPABILITIES.to_vec()
    }

    fn templates(&self) -> Vec<(&str, &str)> {
        let user = self.user.as_deref().map(|user| ("user", user));
        user.into_iter().chain([("address", self.address.as_str())]).collect()
    }

    fn connector(&self, nodes: &ClientNodes<'_>) -> Result<Rc<dyn AnyConnector>, Cause> {
        let login = self.password.as_ref().map(|password| {
            let user = self.user.as_deref().map(|user| nodes.fill(0, user));
            Rc::new(Login { user, password: nodes.secret(0, password) })
        });
        let may_evict = !self.eviction.is_refused();
        Ok(Rc::new(RedisConnector { nodes: nodes.endpoints(&self.address)?.into(), login, may_evict }))
    }

    fn check(&self) -> Result<(), InvalidDescription> {
        if self.user.is_some() && self.password.is_none() {
            return Err(InvalidDescription::in_client(
                "user",
                "needs a `password`; any will do for `nopass`",
            ));
        }
        Ok(())
    }

    fn secrets(&self) -> Vec<(String, &Secret)> {
        self.password.iter().map(|password| ("password".to_owned(), password)).collect()
    }

    fn routes_itself(&self) -> bool {
        true
    }
}
