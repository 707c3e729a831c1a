//! Finds the mistakes in a description that the types of its keys allow.

use super::LeaderProbe;
use super::nodes::split;
use super::{ClusterDescription, Content, Membership, Ready, RoleDescription, Secret, Wipe};
use crate::described::template::TemplateError;
use std::collections::BTreeMap;
use std::path::{Component, Path};
use std::time::Duration;

/// An error in a description.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("cluster.{key}: {what}")]
pub struct InvalidDescription {
    /// The key that is wrong.
    pub key: String,
    /// What is wrong, and what to do.
    pub what: String,
}

impl InvalidDescription {
    /// An error in this key of `[cluster.client]`.
    pub fn in_client(key: &str, what: impl Into<String>) -> InvalidDescription {
        InvalidDescription { key: format!("client.{key}"), what: what.into() }
    }
}

impl ClusterDescription {
    /// Checks the description for errors that would prevent a trial.
    pub fn check(&self) -> Result<(), InvalidDescription> {
        let invalid = |key: &str, what: &str| InvalidDescription { key: key.into(), what: what.into() };
        if let Some(kubernetes) = &self.kubernetes {
            self.check_kubernetes(kubernetes)?;
        } else if let Some(compose) = &self.compose {
            self.check_compose(compose)?;
        } else if self.external {
            self.check_external()?;
        } else if !self.addresses.is_empty() {
            return Err(invalid("addresses", "applies only to an external cluster: add `external = true`"));
        } else if !self.role.is_empty() {
            self.check_roles()?;
        } else if self.command.is_empty() && self.unit.is_none() {
            return Err(invalid(
                "command",
                "names no program; to test a running cluster, set `external = true` and `addresses`",
            ));
        }
        self.check_units()?;
        self.check_images()?;
        self.check_control()?;
        if let Some(Membership { command: Some(command), .. }) = &self.membership
            && command.is_empty()
        {
            return Err(invalid("membership.command", "names no program"));
        }
        if self.stop_timeout.is_some_and(|span| !(1..=600).contains(&span.0.as_secs())) {
            return Err(invalid("stop-timeout", "must be between 1s and 10m"));
        }
        self.client.check()?;
        for (prefix, section) in self.sections() {
            section.check(self.start_limit()).map_err(|(key, what)| invalid(&(prefix + &key), &what))?;
        }
        let roles = self.role.keys().map(|name| Some(name.as_str()));
        for role in roles.chain(self.role.is_empty().then_some(None)) {
            for (key, text) in self.texts(role) {
                self.role_template(role, &text)
                    .map_err(|error| invalid(&key, &self.explain(role, &error)))?;
            }
        }
        Ok(())
    }

    /// The message for an error in a text of this role.
    fn explain(&self, role: Option<&str>, error: &TemplateError) -> String {
        match (role, error) {
            (Some(_), TemplateError::Unknown(_)) => format!(
                "{error}; for roles, {{role}}, {{count.ROLE}}, {{peers.ROLE:…}}, {{others.ROLE:…}}, \
                 {{first.ROLE:…}} or {{local.ROLE:…}}, where ROLE is one of {}",
                self.role_names().join(", ")
            ),
            (Some(role), TemplateError::Port { .. }) => format!(
                "{error} (expanded for `{role}`; use `{{local.ROLE:{{port.NAME}}}}` for another role's port)"
            ),
            _ => error.to_string(),
        }
    }

    /// Checks the description of a cluster whose nodes are systemd units.
    fn check_units(&self) -> Result<(), InvalidDescription> {
        let invalid = |key: &str, what: &str| Err(InvalidDescription { key: key.into(), what: what.into() });
        if self.unit.is_some() && !self.command.is_empty() {
            return invalid("unit", "a node is either a unit or a `command`: remove one of them");
        }
        for (name, own) in &self.node {
            if own.unit.is_some() && own.command.is_some() {
                return invalid(
                    &format!("node.{name}.unit"),
                    "a node is either a unit or a `command`: remove one of them",
                );
            }
            if self.unit_of(name).is_some() && !own.env.is_empty() {
                return invalid(&format!("node.{name}.env"), UNIT_FILE);
            }
        }
        if !self.has_units() {
            return Ok(());
        }
        if self.hosts.is_none() {
            let what = "systemd units are supported only on SSH hosts, where their state can be restored: \
                        add `hosts`, or use `command`";
            return invalid(if self.unit.is_some() { "unit" } else { "node" }, what);
        }
        let settings = [
            ("env", !self.env.is_empty()),
            ("user", self.user.is_some()),
            ("stop", self.stop.is_some()),
            ("restart", self.restart.is_some()),
            ("private-tmp", self.private_tmp.is_some()),
        ];
        if let Some((key, _)) = settings.into_iter().find(|(_, is_set)| *is_set) {
            return invalid(key, UNIT_FILE);
        }
        if self.membership.is_some() {
            return invalid(
                "membership",
                "a removed member loses its data, but the data directory of a unit is unknown",
            );
        }
        match self.ready {
            Ready::Log(_) => {
                invalid("ready.log", "a unit logs to the journal: use `tcp`, `http` or `command`")
            }
            _ => Ok(()),
        }
    }

    /// Checks the description of an external cluster.
    fn check_external(&self) -> Result<(), InvalidDescription> {
        let invalid = |key: &str, what: String| Err(InvalidDescription { key: key.into(), what });
        let settings = [
            ("command", !self.command.is_empty()),
            ("unit", self.unit.is_some()),
            ("env", !self.env.is_empty()),
            ("node", !self.node.is_empty()),
            ("user", self.user.is_some()),
            ("stop", self.stop.is_some()),
            ("role", !self.role.is_empty()),
            ("restart", self.restart.is_some()),
            ("private-tmp", self.private_tmp.is_some()),
            ("membership", self.membership.is_some()),
            ("ready.log", matches!(self.ready, Ready::Log(_))),
        ];
        if let Some((key, _)) = settings.into_iter().find(|(_, is_set)| *is_set) {
            return invalid(
                key,
                "has no effect on an external cluster, which is already running: remove it".into(),
            );
        }
        if self.addresses.is_empty() {
            return invalid(
                "addresses",
                "pass `--at HOST:PORT`, or set the address of each node: `addresses = { n1 = \"127.0.0.1:2379\" }`".into(),
            );
        }
        if self.wipe == Wipe::Said(true) {
            return invalid("wipe", "needs a list of shell commands, which run for each node".into());
        }
        match self.addresses.iter().find(|(_, address)| split(address).is_none()) {
            Some((name, address)) => invalid(
                &format!("addresses.{name}"),
                format!("`{address}` is not an address: write `host:port`"),
            ),
            None => Ok(()),
        }
    }

    /// All texts with placeholders that are filled for the instances of a role, each with its key.
    pub(super) fn texts(&self, role: Option<&str>) -> Vec<(String, String)> {
        let own = role.and_then(|name| self.role.get_key_value(name));
        let mut texts = self.top_level().texts("");
        texts.extend(own.into_iter().flat_map(|(name, own)| own.texts(&format!("role.{name}."))));
        let mut add = |key: String, text: &str| texts.push((key, text.to_owned()));
        let has_clients = own.is_none_or(|(_, own)| own.clients);
        self.unit.iter().for_each(|text| add("unit".into(), text));
        if let Some(setup) = &self.setup {
            let named = setup.node.as_deref().and_then(|name| Some(name.split_once('/')?.1));
            if role.is_none() || named.map_or(has_clients, |named| role == Some(named)) {
                setup.run.iter().for_each(|text| add("setup.run".into(), text));
            }
        }
        if let Some(Membership { remove, add: add_command, command }) = &self.membership {
            add("membership.remove".into(), remove);
            add("membership.add".into(), add_command);
            command.iter().flatten().for_each(|text| add("membership.command".into(), text));
        }
        if has_clients {
            for (key, text) in self.client.templates() {
                add(format!("client.{key}"), text);
            }
            for (key, secret) in self.client.secrets() {
                if let Secret::Plain(text) = secret {
                    add(format!("client.{key}"), text);
                }
            }
        }
        texts
    }
}

impl RoleDescription {
    /// Checks the keys that `[cluster]` and roles have in common. An error has the key and the message.
    fn check(&self, start_limit: Duration) -> Result<(), (String, String)> {
        let invalid = |key: &str, what: &str| Err((key.to_owned(), what.to_owned()));
        if let Some((name, _)) =
            self.node.iter().find(|(_, own)| own.command.as_ref().is_some_and(Vec::is_empty))
        {
            return invalid(&format!("node.{name}.command"), "names no program");
        }
        if self.stop.as_ref().is_some_and(Vec::is_empty) {
            return invalid("stop", "names no program");
        }
        if self.stop_signal.as_deref().is_some_and(|name| !STOP_SIGNALS.contains(&name)) {
            return invalid("stop-signal", &format!("expected one of {}", STOP_SIGNALS.join(", ")));
        }
        if let Some(Err(what)) = self.leader.as_ref().map(LeaderProbe::check) {
            return invalid("leader", what);
        }
        // Looking up the leader is part of injecting a fault, which must be done within `FAULT_TIMEOUT`.
        let timeout = self.leader.as_ref().and_then(|leader| leader.timeout);
        if timeout.is_some_and(|span| !(10..=5_000).contains(&span.0.as_millis())) {
            return invalid("leader.timeout", "must be between 10ms and 5s");
        }
        let interval = self.leader.as_ref().and_then(|leader| leader.interval);
        if interval.is_some_and(|span| !(10..=5_000).contains(&span.0.as_millis())) {
            return invalid("leader.interval", "must be between 10ms and 5s");
        }
        if self.install_timeout.is_some_and(|span| span.0.is_zero() || span.0 > start_limit) {
            let what = format!(
                "must be above 0 and at most `start-timeout` ({start_limit:?}), which includes all install steps"
            );
            return invalid("install-timeout", &what);
        }
        let named = self.files.keys().map(|name| ("files", name));
        for (key, name) in named.chain(self.upload.keys().map(|name| ("upload", name))) {
            if name.is_empty()
                || !Path::new(name).components().all(|part| matches!(part, Component::Normal(_)))
            {
                return invalid(key, &format!("`{name}` is outside the node's directory"));
            }
        }
        Ok(())
    }

    /// Its texts with placeholders, each with its key after `prefix`.
    fn texts(&self, prefix: &str) -> Vec<(String, String)> {
        let mut texts = Vec::new();
        let mut add = |key: &str, text: &str| texts.push((format!("{prefix}{key}"), text.to_owned()));
        self.command.iter().for_each(|text| add("command", text));
        self.install.iter().for_each(|text| add("install", text));
        self.wait.iter().for_each(|text| add("wait", text));
        for (name, content) in &self.files {
            if let Content::Text(text) = content {
                add(&format!("files.{name}"), text);
            }
        }
        self.stop.iter().flatten().for_each(|text| add("stop", text));
        self.wipe.iter().for_each(|text| add("wipe", text));
        self.after_restart.iter().for_each(|text| add("after-restart", text));
        self.logs.iter().for_each(|text| add("logs", text));
        let mut add_env = |table: &str, env: &BTreeMap<String, Secret>| {
            for (name, secret) in env {
                if let Secret::Plain(text) = secret {
                    add(&format!("{table}env.{name}"), text);
                }
            }
        };
        add_env("", &self.env);
        for (node, own) in &self.node {
            add_env(&format!("node.{node}."), &own.env);
        }
        for (node, own) in &self.node {
            own.command.iter().flatten().for_each(|text| add(&format!("node.{node}.command"), text));
            own.unit.iter().for_each(|text| add(&format!("node.{node}.unit"), text));
        }
        match &self.ready {
            Ready::Started | Ready::Log(_) => {}
            Ready::Tcp(text) => add("ready.tcp", text),
            Ready::Http(text) => add("ready.http", text),
            Ready::Command(command) => command.iter().for_each(|text| add("ready.command", text)),
        }
        if let Some(leader) = &self.leader {
            leader.http.iter().for_each(|text| add("leader.http", text));
            leader.command.iter().flatten().for_each(|text| add("leader.command", text));
            if let Some(is) = &leader.is {
                add("leader.is", is);
            }
        }
        texts
    }
}

const STOP_SIGNALS: [&str; 6] = ["SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2"];

/// The error for settings that belong to the file of a systemd unit.
const UNIT_FILE: &str = "belongs in the unit file (`systemctl edit UNIT`): remove it";
