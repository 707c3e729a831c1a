//! Released items that have a successor. They are frozen, and work by conversion (`docs/reference/stability.md`).

#![allow(deprecated)]

use crate::conformance::{Check, Line, Status, Subject, Violation};
use crate::described::client::{ClientSpec, default_address};
use crate::described::description::{
    ClusterDescription, Content, InvalidDescription, LeaderProbe, Membership, NodeSettings, Ready, Secret,
    Setup, Wipe,
};
use crate::described::hosts::{Hosts, Ssh};
use crate::described::template::{NodeVariables, Template, TemplateError};
use crate::described::{DescribedSystem, Placement};
use crate::etcd::options::EtcdOptions;
use crate::exec::options::{ExecOptions, Offered};
use crate::http_client::description::{HttpDescription, HttpOptions};
use crate::sql::description::{Protocol, SqlDescription};
use crate::sql::options::{MysqlOptions, PostgresOptions, SqlOptions};
use crate::{etcd, exec, http_client, sql};
use elenchus_core::client::Capability;
use elenchus_core::frozen;
use elenchus_core::quantity::Span;
use elenchus_core::sorting::CollectMap;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

frozen! {
    /// The predecessor of [`LeaderProbe`], which documents the fields.
    #[deprecated(note = "use `LeaderProbe`")]
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(from = "LeaderProbe", into = "LeaderProbe")]
    pub struct Leader => LeaderProbe {
        http: Option<String>,
        post: Option<String>,
        command: Option<Vec<String>>,
        leader: String,
        is: String,
        term: Option<String>,
    }
    converted {}
    added { timeout: None, after_setup: None, interval: None }
}

frozen! {
    /// The predecessor of [`ClusterDescription`], which documents the fields and methods.
    #[deprecated(note = "use `ClusterDescription`")]
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(from = "ClusterDescription", into = "ClusterDescription")]
    pub struct Description => ClusterDescription {
        command: Vec<String>,
        unit: Option<String>,
        env: BTreeMap<String, Secret>,
        node: BTreeMap<String, NodeSettings>,
        user: Option<String>,
        stop: Option<Vec<String>>,
        wipe: Wipe,
        logs: Vec<String>,
        external: bool,
        addresses: BTreeMap<String, String>,
        ports: BTreeMap<String, u16>,
        files: BTreeMap<String, Content>,
        upload: BTreeMap<String, PathBuf>,
        install: Vec<String>,
        setup: Option<Setup>,
        ready: Ready,
        start_timeout: Option<Span>,
        membership: Option<Membership>,
        assumptions: Vec<String>,
        hosts: Option<Hosts>,
        ssh: Option<Ssh>,
        campaign: String,
    }
    converted { leader: Option<Leader>, client: Client }
    added { role: BTreeMap::new(), restart: None, install_timeout: None, after_restart: Vec::new(),
        stop_signal: None,
        stop_timeout: None,
        upgrade: None, private_tmp: None, control: None, compose: None, image: None, kubernetes: None, audit: None, bind: BTreeMap::new() }
}

#[allow(missing_docs)]
impl Description {
    fn successor(&self) -> ClusterDescription {
        self.clone().into()
    }

    pub fn check(&self) -> Result<(), InvalidDescription> {
        self.successor().check()
    }

    pub fn address(&self, node: &str) -> Option<(String, u16)> {
        self.successor().address(node)
    }

    pub fn ports_of(&self, node: &str) -> BTreeMap<String, u16> {
        self.successor().ports_of(node)
    }

    pub fn is_unwiped(&self) -> bool {
        self.successor().is_unwiped()
    }

    pub fn has_units(&self) -> bool {
        self.successor().has_units()
    }

    pub fn resolved(self, folder: &Path) -> Result<Description, InvalidDescription> {
        ClusterDescription::from(self).resolved(folder).map(Description::from)
    }

    pub fn template(&self, text: &str) -> Result<Template, TemplateError> {
        self.successor().template(text)
    }

    pub fn fill(&self, text: &str, me: usize, nodes: &[NodeVariables]) -> String {
        self.successor().fill(text, me, nodes)
    }

    // The following return references into `self`, which a converted copy cannot.

    pub fn unit_of(&self, node: &str) -> Option<&str> {
        match self.node.get(node) {
            Some(NodeSettings { command: Some(_), .. }) => None,
            own => own.and_then(|own| own.unit.as_deref()).or(self.unit.as_deref()),
        }
    }

    pub fn command_of(&self, node: &str) -> &[String] {
        self.node.get(node).and_then(|own| own.command.as_ref()).unwrap_or(&self.command)
    }

    pub fn env_of(&self, node: &str) -> BTreeMap<&str, &Secret> {
        let own = self.node.get(node).into_iter().flat_map(|own| &own.env);
        self.env.iter().chain(own).map(|(name, value)| (name.as_str(), value)).collect_map()
    }

    pub fn secrets(&self) -> Vec<(String, &str)> {
        crate::described::description::secrets(&self.env, &self.node, self.client.secrets())
    }
}

/// The predecessor of [`ClientSpec`], with the kinds of the releases.
///
/// Any other kind, and a client with newer keys, is converted to an `Exec` that has its capabilities
/// and no command, so that [`Description::check`] refuses it.
#[deprecated(note = "use `described::client::ClientSpec`")]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, tag = "kind")]
pub enum Client {
    /// A program of the user, one process per client.
    Exec {
        /// The program and its arguments.
        command: Vec<String>,
        /// Its capabilities.
        #[serde(default = "exec::options::default_capabilities")]
        capabilities: Vec<Offered>,
        /// How long it may take from its start until it has opened its connection.
        #[serde(default = "exec::options::default_start_timeout", rename = "start-timeout")]
        start_timeout: Span,
    },
    /// etcd's JSON gateway.
    Etcd {
        /// Its address: `{ip}:{port.client}`.
        #[serde(default = "default_address")]
        address: String,
        /// Whether nodes answer reads without the leader.
        #[serde(default)]
        serializable: bool,
    },
    /// HTTP requests that are described one by one.
    Http(Box<HttpDescription>),
    /// PostgreSQL's protocol.
    Postgres(Box<SqlDescription>),
    /// MySQL's protocol.
    Mysql(Box<SqlDescription>),
}

impl Client {
    /// The capabilities that it offers to workloads.
    pub fn capabilities(&self) -> Vec<Capability> {
        ClientSpec::from(self.clone()).capabilities()
    }

    /// The database that it connects to, if it is one, and the protocol.
    pub fn database(&self) -> Option<(Protocol, &SqlDescription)> {
        match self {
            Client::Postgres(database) => Some((Protocol::Postgres, database)),
            Client::Mysql(database) => Some((Protocol::Mysql, database)),
            _ => None,
        }
    }

    fn inexpressible(new: &ClientSpec) -> Client {
        let capabilities = new.capabilities().into_iter().filter_map(|one| Offered::named(one.name()));
        let start_timeout = exec::options::default_start_timeout();
        Client::Exec { command: Vec::new(), capabilities: capabilities.collect(), start_timeout }
    }

    /// The values that may be secrets, each with its key.
    fn secrets(&self) -> Vec<(String, &Secret)> {
        match self {
            Client::Http(http) => http_client::description::secrets(&http.headers),
            Client::Postgres(database) | Client::Mysql(database) => database.secrets(),
            Client::Exec { .. } | Client::Etcd { .. } => Vec::new(),
        }
    }
}

impl From<Client> for ClientSpec {
    fn from(old: Client) -> ClientSpec {
        match old {
            Client::Exec { command, capabilities, start_timeout } => ClientSpec::built_in(
                exec::options::KIND,
                ExecOptions::new(command, capabilities, start_timeout),
            ),
            Client::Etcd { address, serializable } => {
                let options = EtcdOptions { address, serializable, user: None, password: None };
                ClientSpec::built_in(etcd::options::KIND, options)
            }
            Client::Http(http) => {
                ClientSpec::built_in(http_client::description::KIND, HttpOptions::from(*http))
            }
            Client::Postgres(keys) => {
                ClientSpec::built_in(sql::options::POSTGRES, PostgresOptions::from(*keys))
            }
            Client::Mysql(keys) => ClientSpec::built_in(sql::options::MYSQL, MysqlOptions::from(*keys)),
        }
    }
}

impl From<ClientSpec> for Client {
    fn from(new: ClientSpec) -> Client {
        if new.has_tls_keys() || new.sql_usage() != Default::default() {
            Client::inexpressible(&new)
        } else if let Some(ExecOptions {
            command,
            capabilities,
            start_timeout,
            user: None,
            password: None,
            database: None,
            ..
        }) = new.options().cloned()
            && let Some(capabilities) = capabilities.iter().map(|it| it.standard()).collect()
        {
            Client::Exec { command, capabilities, start_timeout }
        } else if let Some(EtcdOptions { address, serializable, user: None, password: None }) =
            new.options().cloned()
        {
            Client::Etcd { address, serializable }
        } else if let Some(http) = new.options::<HttpOptions>().filter(|http| !http.has_later_keys()).cloned()
        {
            Client::Http(Box::new(http.into()))
        } else if let Some(SqlOptions { keys, .. }) = new.options::<PostgresOptions>().cloned() {
            Client::Postgres(Box::new(keys))
        } else if let Some(SqlOptions { keys, .. }) = new.options::<MysqlOptions>().cloned() {
            Client::Mysql(Box::new(keys))
        } else {
            Client::inexpressible(&new)
        }
    }
}

/// `frozen!` converts a field by calling `map`, which only optional fields have otherwise.
trait RequiredField: Sized {
    fn map<T>(self, convert: fn(Self) -> T) -> T {
        convert(self)
    }
}

impl RequiredField for Client {}
impl RequiredField for ClientSpec {}

impl DescribedSystem {
    /// The predecessor of [`DescribedSystem::from_description`].
    #[deprecated(note = "use `DescribedSystem::from_description`")]
    pub fn new(description: Description, placements: Vec<Placement>) -> Result<DescribedSystem, String> {
        DescribedSystem::from_description(description.into(), placements)
    }
}

/// The predecessor of [`Check`], which documents the fields.
#[deprecated(note = "use `Check`")]
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct Finding {
    pub name: &'static str,
    pub result: Result<String, Violation>,
    pub lines: Vec<Line>,
}

impl Subject<'_> {
    /// The predecessor of [`Subject::run`]. The text of a check that did not run begins with `not run`.
    #[deprecated(note = "use `Subject::run`, which distinguishes skipped checks from passed ones")]
    pub async fn examine(&self) -> Vec<Finding> {
        let finding = |Check { name, status, lines }| {
            let result = match status {
                Status::Passed(text) => Ok(text),
                Status::NotRun(why) => Ok(format!("not run: {why}")),
                Status::Failed(violation) => Err(violation),
            };
            Finding { name, result, lines }
        };
        self.run().await.into_iter().map(finding).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = r#"
        command = ["server"]
        env = { A = "1", B = { env = "SECRET" } }
        node.n2 = { command = ["other"], env = { A = "2" } }
        leader = { http = "http://{ip}/", leader = "/leader", is = "{node}" }
        client = { kind = "etcd", address = "{ip}:1" }
    "#;

    #[test]
    fn a_released_client_is_stored_and_converted_like_its_successor() {
        for text in [
            "kind = 'exec'\ncommand = ['client', '{ip}']\ncapabilities = ['kv', 'txn']",
            "kind = 'etcd'\nserializable = true",
            "kind = 'http'\nheaders = { Token = { env = 'T' } }\nget = { method = 'GET', path = '/' }",
            "kind = 'postgres'\npassword = { env = 'P' }\ntables = 2",
            "kind = 'mysql'\nuser = 'me'\ntls = 'require'",
        ] {
            let old: Client = toml::from_str(text).expect(text);
            let new: ClientSpec = toml::from_str(text).expect(text);
            let stored = serde_json::to_string_pretty(&old).expect("JSON");
            assert_eq!(serde_json::to_string_pretty(&new).expect("JSON"), stored);
            assert_eq!(serde_json::from_str::<ClientSpec>(&stored).expect(&stored), new);
            assert_eq!((old.database(), old.secrets()), (new.database(), new.secrets()));
            assert_eq!((ClientSpec::from(old.clone()), Client::from(new.clone())), (new, old));
        }
    }

    #[test]
    fn mistakes_in_a_client_have_the_released_messages() {
        for text in [
            "",
            "kind = 'no-such-kind'",
            "kind = 5",
            "kind = 'exec'",
            "kind = 'exec'\ncommand = 'client'",
            "kind = 'exec'\ncommand = ['client']\nstart-timeout = 5.5",
            "kind = 'mysql'\nadress = 'a'",
            "kind = 'http'\nget = { method = 'GET' }",
            "kind = 'postgres'\nisolation = 'none'",
            "kind = 'mysql'\ntables = -1",
        ] {
            let text = format!("[client]\n{text}");
            let old = toml::from_str::<BTreeMap<String, Client>>(&text).expect_err(&text);
            let new = toml::from_str::<BTreeMap<String, ClientSpec>>(&text).expect_err(&text);
            // New kinds and keys extend the list at the end of a message.
            let (old, new) = (old.to_string(), new.to_string());
            assert!(new.starts_with(old.trim_end()), "{old}\n{new}");
        }
    }

    #[test]
    fn a_released_description_answers_like_its_successor() {
        let old: Description = toml::from_str(TEXT).expect("valid");
        let new: ClusterDescription = toml::from_str(TEXT).expect("valid");
        assert_eq!(ClusterDescription::from(old.clone()), new);
        assert_eq!(serde_json::to_value(&old).ok(), serde_json::to_value(&new).ok());
        assert_eq!((old.check(), old.secrets()), (Ok(()), vec![("env.B".to_owned(), "SECRET")]));
        for node in ["n1", "n2"] {
            assert_eq!(
                (old.command_of(node), old.env_of(node), old.unit_of(node)),
                (new.command_of(node), new.env_of(node), new.unit_of(node))
            );
        }
    }
}
