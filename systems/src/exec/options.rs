//! The keys of `client = { kind = "exec" }`.

use super::{ExecConnector, START_LIMIT};
use crate::described::client::{
    AnyConnector, ClientKind, ClientNodes, ClientOptions, ClientProgram, ClientSpec,
};
use crate::described::description::{InvalidDescription, Secret};
use crate::tls::Tls;
use elenchus_core::client::Capability;
use elenchus_core::outcome::Cause;
use elenchus_core::quantity::Span;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::rc::Rc;

pub(crate) const KIND: ClientKind =
    ClientKind::new::<ExecOptions>("exec", "your own program in any language")
        .requiring("command = [\"PROGRAM\"]")
        .with_tls();

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct ExecOptions {
    /// The program and its arguments.
    pub command: Vec<String>,
    #[serde(default = "default_declared")]
    pub capabilities: Vec<Declared>,
    /// How long it may take from its start until it has opened its connection.
    #[serde(default = "default_start_timeout")]
    pub start_timeout: Span,
    /// A command that fails if the program cannot run on this machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub self_test: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<Secret>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
}

/// The arguments that pass a client's login and TLS keys to its program.
pub(crate) fn login_arguments(client: &ClientSpec) -> Vec<String> {
    let Some(options) = client.options::<ExecOptions>() else { return Vec::new() };
    let tls = client.tls();
    let mode = match tls.tls {
        Tls::Off => None,
        Tls::Require => Some("require".to_owned()),
        Tls::Verify => Some("verify".to_owned()),
    };
    let variable = if let Some(Secret::Env { env }) = &options.password { Some(env.clone()) } else { None };
    let text = |file: Option<PathBuf>| file.map(|file| file.to_string_lossy().into_owned());
    let values = [
        ("user", options.user.clone()),
        ("password-env", variable),
        ("database", options.database.clone()),
        ("tls", mode),
        ("tls-ca", text(tls.tls_ca)),
        ("tls-cert", text(tls.tls_cert)),
        ("tls-key", text(tls.tls_key)),
    ];
    values.into_iter().filter_map(|(name, value)| Some(format!("--{name}={}", value?))).collect()
}

impl ClientOptions for ExecOptions {
    fn capabilities(&self) -> Vec<Capability> {
        let is_declared = |it: &Capability| self.capabilities.contains(&Declared::Capability(*it));
        Capability::LISTABLE.into_iter().filter(is_declared).collect()
    }

    fn templates(&self) -> Vec<(&str, &str)> {
        self.command.iter().map(|word| ("command", word.as_str())).collect()
    }

    fn connector(&self, nodes: &ClientNodes<'_>) -> Result<Rc<dyn AnyConnector>, Cause> {
        let connector = ExecConnector::new(nodes.programs(&self.command), self.capabilities());
        Ok(Rc::new(connector.with_start_limit(self.start_timeout.0).with_redirects(nodes.redirects.clone())))
    }

    fn check(&self) -> Result<(), InvalidDescription> {
        if self.command.is_empty() {
            return Err(InvalidDescription::in_client("command", "names no program"));
        }
        if let Some(Secret::Plain(_)) = self.password {
            let what = "would be visible in the program's arguments: write `{ env = \"NAME\" }`";
            return Err(InvalidDescription::in_client("password", what));
        }
        if self.self_test.iter().any(|word| word.replace("{campaign}", "").contains('{')) {
            return Err(InvalidDescription::in_client(
                "self-test",
                "must not contain braces other than `{campaign}`",
            ));
        }
        Ok(())
    }

    fn secrets(&self) -> Vec<(String, &Secret)> {
        self.password.iter().map(|password| ("password".to_owned(), password)).collect()
    }

    fn program(&self) -> Option<ClientProgram<'_>> {
        Some(ClientProgram {
            self_test: &self.self_test,
            ..ClientProgram::new(&self.command, self.start_timeout.0)
        })
    }
}

/// A word of `capabilities`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) enum Declared {
    Capability(Capability),
    /// What the program implements. A plan has that instead.
    Auto,
}

impl TryFrom<String> for Declared {
    type Error = String;

    fn try_from(name: String) -> Result<Declared, String> {
        let all = || Capability::LISTABLE.into_iter().map(Declared::Capability).chain([Declared::Auto]);
        all().find(|known| String::from(*known) == name).ok_or_else(|| {
            let known = Vec::from_iter(all().map(String::from)).join("`, `");
            format!("unknown variant `{name}`, expected one of `{known}`")
        })
    }
}

impl From<Declared> for String {
    fn from(declared: Declared) -> String {
        match declared {
            Declared::Capability(capability) => capability.name().into(),
            Declared::Auto => "auto".into(),
        }
    }
}

fn default_declared() -> Vec<Declared> {
    vec![Declared::Capability(Capability::Kv)]
}

fn default_start_timeout() -> Span {
    Span(START_LIMIT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_gets_its_login_by_reference() {
        let read = |keys: &str| {
            toml::from_str::<ClientSpec>(&format!("kind = 'exec'\ncommand = ['c']\n{keys}")).unwrap()
        };
        assert!(login_arguments(&read("tls = 'off'")).is_empty());
        let secured = read("user = 'me'\npassword = { env = 'PW' }\ntls = 'verify'\ntls-ca = '/a b.pem'");
        assert_eq!(
            login_arguments(&secured),
            ["--user=me", "--password-env=PW", "--tls=verify", "--tls-ca=/a b.pem"]
        );
        assert_eq!(read("password = 'text'").check().unwrap_err().key, "client.password");
        assert_eq!(read("self-test = ['c', '{ip}']").check().unwrap_err().key, "client.self-test");
    }
}
