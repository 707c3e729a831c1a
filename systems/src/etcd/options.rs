//! The keys of `client = { kind = "etcd" }`.

use super::gateway::Login;
use super::{CAPABILITIES, EtcdConnector};
use crate::described::client::{AnyConnector, ClientKind, ClientNodes, ClientOptions, default_address};
use crate::described::description::{InvalidDescription, Secret};
use elenchus_core::client::Capability;
use elenchus_core::outcome::Cause;
use serde::{Deserialize, Serialize};
use std::rc::Rc;

pub(crate) const KIND: ClientKind =
    ClientKind::new::<EtcdOptions>("etcd", "etcd v3, over its JSON gateway").with_tls();

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct EtcdOptions {
    #[serde(default = "default_address")]
    pub address: String,
    /// Whether nodes answer reads without the leader.
    #[serde(default)]
    pub serializable: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<Secret>,
}

impl ClientOptions for EtcdOptions {
    fn capabilities(&self) -> Vec<Capability> {
        CAPABILITIES.to_vec()
    }

    fn templates(&self) -> Vec<(&str, &str)> {
        let user = self.user.as_deref().map(|user| ("user", user));
        user.into_iter().chain([("address", self.address.as_str())]).collect()
    }

    fn connector(&self, nodes: &ClientNodes<'_>) -> Result<Rc<dyn AnyConnector>, Cause> {
        let login = self.user.as_ref().zip(self.password.as_ref());
        let login = login
            .map(|(user, password)| Login { user: nodes.fill(0, user), password: nodes.secret(0, password) });
        Ok(Rc::new(EtcdConnector::to(nodes.endpoints(&self.address)?, self.serializable, login.as_ref())))
    }

    fn check(&self) -> Result<(), InvalidDescription> {
        match (&self.user, &self.password) {
            (Some(_), None) => Err(InvalidDescription::in_client("user", "needs a `password`: add one")),
            (None, Some(_)) => Err(InvalidDescription::in_client("password", "needs a `user`: add one")),
            _ => Ok(()),
        }
    }

    fn secrets(&self) -> Vec<(String, &Secret)> {
        self.password.iter().map(|password| ("password".to_owned(), password)).collect()
    }

    fn routes_itself(&self) -> bool {
        true
    }
}
