//! One value of the servers' configuration, as `--set` gives it or a hunt draws it.

use super::layers::{self, Table};
use super::toml_text;
use elenchus_report::secrets::MARK;
use serde_json::Value;
use std::fmt;
use std::str::FromStr;
use toml::de::{DeTable, DeValue};

/// The keys that can be set, for messages.
pub(super) const KEYS: &str = "`command`, `env.NAME` or `files.\"NAME\"` of `cluster` or `cluster.role.NAME`, `cluster.client.command` or `cluster.client.statements`";
/// As the first word of a command, it stands for the campaign's command.
pub(super) const INHERITED: &str = "...";

/// A key of the servers' configuration, and its value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ServerSetting {
    pub path: Vec<String>,
    pub value: Value,
}

impl ServerSetting {
    /// Whether a key configures the servers, or chooses among equivalent statements. The others say what is tested, or where.
    pub(super) fn has_key(path: &[String]) -> bool {
        match &Vec::from_iter(path.iter().map(String::as_str))[..] {
            ["cluster", "client", "statements" | "command"] => true,
            ["cluster", "role", _, rest @ ..] | ["cluster", rest @ ..] => {
                matches!(rest, ["command"] | ["env" | "files", _])
            }
            _ => false,
        }
    }

    /// Writes it into a campaign.
    pub(super) fn apply(&self, campaign: &mut Table) {
        let mut value = layers::from_json(&self.value);
        if let (true, DeValue::Array(words)) = (self.value[0] == INHERITED, &mut value) {
            let old = layers::get(campaign, &self.path.join(".")).and_then(|old| old.get_ref().as_array());
            *words = old.into_iter().flatten().chain(&words[1..]).cloned().collect();
        }
        let nested = self.path.iter().rfold(value, |inner, key| layers::table_of(key, inner));
        layers::merge(campaign, nested.as_table().cloned().unwrap_or_default());
    }
}

impl FromStr for ServerSetting {
    type Err = String;

    fn from_str(text: &str) -> Result<ServerSetting, String> {
        let form = r#"expected one KEY=VALUE in TOML, such as 'cluster.env.LOG="debug"'"#;
        // Parsed tables borrow their text.
        let table = DeTable::parse(text.to_owned().leak()).map_err(|_| form)?.into_inner();
        let [(path, value)] = &layers::paths(&table)[..] else { return Err(form.into()) };
        let mut path = path.clone();
        let mut value: Value = layers::read((*value).clone()).map_err(|_| form)?;
        if matches!(&path[..], [.., table, _, key] if table == "env" && key == "env") {
            path.pop();
            value = serde_json::json!({ "env": value });
        }
        if !ServerSetting::has_key(&path) {
            return Err(format!("the key must be {KEYS}; set others in a campaign file"));
        }
        if text.contains(MARK) {
            return Err(format!("a secret was left out here: replace `{MARK}`"));
        }
        check(&path, &value)?;
        Ok(ServerSetting { path, value })
    }
}

/// Refuses a value that does not fit its key.
pub(super) fn check(path: &[String], value: &Value) -> Result<(), &'static str> {
    // The keys of `env` and `files` have one more part.
    let is_command = matches!(path.len(), 2 | 4) || path[1..] == ["client", "command"];
    match value.as_array().filter(|words| words.iter().all(Value::is_string)) {
        words if path[1] == "client" && !is_command => {
            words.map(drop).ok_or(r#"expected a list of forms, such as ["upsert"]"#)
        }
        _ if path[path.len() - 2] == "env" && value["env"].is_string() => Ok(()),
        _ if !is_command => value.as_str().map(drop).ok_or("expected a string: put numbers in quotes"),
        None => Err(r#"each command is a list of strings, such as ["...", "-v"]"#),
        Some(words) if words.iter().skip(1).any(|word| word == INHERITED) => {
            Err(r#""..." must be the first word"#)
        }
        Some(_) => Ok(()),
    }
}

impl fmt::Display for ServerSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(variable) = self.value.get("env") {
            return write!(f, "{}={{env={variable}}}", toml_text::dotted(&self.path));
        }
        // Strings and lists in JSON are TOML too, and stay on one line.
        write!(f, "{}={}", toml_text::dotted(&self.path), self.value)
    }
}
