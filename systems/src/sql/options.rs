//! The client kinds `postgres` and `mysql`, which have the same keys.

use super::description::{Protocol, SqlDescription};
use super::usage::Form;
use super::{CAPABILITIES, SqlConnector};
use crate::described::client::{AnyConnector, ClientKind, ClientNodes, ClientOptions};
use crate::described::description::{InvalidDescription, Secret};
use elenchus_core::client::Capability;
use elenchus_core::outcome::Cause;
use serde::{Deserialize, Serialize};

use std::path::Path;
use std::rc::Rc;

pub(crate) const POSTGRES: ClientKind = ClientKind::new::<PostgresOptions>(
    "postgres",
    "SQL over the PostgreSQL protocol: PostgreSQL, CockroachDB, YugabyteDB",
)
// `tls` and `tls-ca` are fields of `SqlDescription`.
.with_tls_keys(&["tls-cert", "tls-key"]);
pub(crate) const MYSQL: ClientKind =
    ClientKind::new::<MysqlOptions>("mysql", "SQL over the MySQL protocol: MySQL, MariaDB, TiDB");

pub(crate) type PostgresOptions = SqlOptions<true>;
pub(crate) type MysqlOptions = SqlOptions<false>;

/// The protocol is part of the type, because it is not a key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct SqlOptions<const IS_POSTGRES: bool> {
    pub keys: SqlDescription,
}

impl<const IS_POSTGRES: bool> SqlOptions<IS_POSTGRES> {
    const PROTOCOL: Protocol = if IS_POSTGRES { Protocol::Postgres } else { Protocol::Mysql };
}

impl<const IS_POSTGRES: bool> ClientOptions for SqlOptions<IS_POSTGRES> {
    fn capabilities(&self) -> Vec<Capability> {
        CAPABILITIES.to_vec()
    }

    fn templates(&self) -> Vec<(&str, &str)> {
        let given = [("user", &self.keys.user), ("database", &self.keys.database)];
        let given = given.into_iter().filter_map(|(key, text)| Some((key, text.as_deref()?)));
        given.chain([("address", self.keys.address.as_str())]).collect()
    }

    fn connector(&self, nodes: &ClientNodes<'_>) -> Result<Rc<dyn AnyConnector>, Cause> {
        let keys = &self.keys;
        // User, password and database are the same on all nodes.
        let password = keys.password.as_ref().map(|password| nodes.secret(0, password));
        let fill = |text: &Option<String>| text.as_deref().map(|text| nodes.fill(0, text));
        let filled =
            SqlDescription { user: fill(&keys.user), database: fill(&keys.database), ..keys.clone() };
        let endpoints = nodes.endpoints(&keys.address)?;
        Ok(Rc::new(SqlConnector::to(Self::PROTOCOL, &filled, password, &nodes.tls(), endpoints)))
    }

    fn routes_itself(&self) -> bool {
        true
    }

    fn check(&self) -> Result<(), InvalidDescription> {
        if IS_POSTGRES && !self.keys.prepare {
            let what = "only `mysql` clients can turn it off; remove the key".into();
            return Err(InvalidDescription { key: "client.prepare".into(), what });
        }
        if IS_POSTGRES && self.keys.statements.contains(&Form::Autocommit) && !self.keys.route.is_node() {
            let what = "`autocommit` fixes the level of a connection, which a standby may refuse; remove it or `route`".into();
            return Err(InvalidDescription { key: "client.statements".into(), what });
        }
        self.keys.check()
    }

    fn resolve(&mut self, directory: &Path) -> Result<(), InvalidDescription> {
        self.keys.tls_ca = self.keys.tls_ca.take().map(|file| directory.join(file));
        Ok(())
    }

    fn secrets(&self) -> Vec<(String, &Secret)> {
        self.keys.secrets()
    }

    fn database(&self) -> Option<(Protocol, &SqlDescription)> {
        Some((Self::PROTOCOL, &self.keys))
    }

    fn database_mut(&mut self) -> Option<&mut SqlDescription> {
        Some(&mut self.keys)
    }
}
