//! One value of a campaign, as `--set` gives it or a hunt draws it.

use super::layers::{self, Table};
use super::toml_text;
use elenchus_secrets::MARK;
use serde_json::Value;
use std::fmt;
use std::str::FromStr;
use toml::de::DeValue;

/// The keys of the servers' configuration, for messages.
pub(super) const SERVER_KEYS: &str = "`command`, `env.NAME` or `files.\"NAME\"` of `cluster` or `cluster.role.NAME`, `cluster.client.command` or `cluster.client.statements`";
/// As the first word of a command, it stands for the campaign's command.
pub(super) const INHERITED: &str = "...";

/// A key and its value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Setting {
    pub path: Vec<String>,
    pub value: Value,
}

impl Setting {
    /// Whether a key configures the servers, or chooses among equivalent statements. The others say what is tested, or where.
    pub(super) fn is_of_servers(path: &[String]) -> bool {
        match &Vec::from_iter(path.iter().map(String::as_str))[..] {
            ["cluster", "client", "statements" | "command"] => true,
            ["cluster", "role", _, rest @ ..] | ["cluster", rest @ ..] => {
                matches!(rest, ["command"] | ["env" | "files", _])
            }
            _ => false,
        }
    }

    /// The words that it adds to the campaign's command, if it does that.
    pub(crate) fn added_words(&self) -> Option<&[Value]> {
        let (first, added) = self.value.as_array()?.split_first()?;
        (first == INHERITED).then_some(added)
    }

    /// Writes it into a campaign.
    pub(super) fn apply(&self, campaign: &mut Table) {
        let mut value = layers::from_json(&self.value);
        let extends_command = self.value[0] == INHERITED && Setting::is_of_servers(&self.path);
        if let (true, DeValue::Array(words)) = (extends_command, &mut value) {
            let old = layers::get(campaign, &self.path.join(".")).and_then(|old| old.get_ref().as_array());
            *words = old.into_iter().flatten().chain(&words[1..]).cloned().collect();
        }
        let nested = self.path.iter().rfold(value, |inner, key| layers::table_of(key, inner));
        layers::merge(campaign, nested.as_table().cloned().unwrap_or_default());
    }
}

impl FromStr for Setting {
    type Err = String;

    fn from_str(text: &str) -> Result<Setting, String> {
        let form = r#"expected KEY=VALUE in TOML, such as rate=50 or 'cluster.env.LOG="debug"'"#;
        let mut value = parse(text).or_else(|| parse(&with_quotes(text)?)).ok_or(form)?;
        let mut path = Vec::new();
        while let Some((key, inner)) = only_member(&value) {
            path.push(key);
            value = inner;
        }
        if path.is_empty() || has_null(&value) {
            return Err(form.into());
        }
        if matches!(&path[..], [.., table, _, key] if table == "env" && key == "env") {
            path.pop();
            value = serde_json::json!({ "env": value });
        }
        if let key @ ("system" | "variant") = &*path[0] {
            return Err(format!("this selects the campaign whose keys are set: use --{key}"));
        }
        if text.contains(MARK) {
            return Err(format!("a secret was left out here: replace `{MARK}`"));
        }
        if Setting::is_of_servers(&path) {
            check(&path, &value)?;
        }
        Ok(Setting { path, value })
    }
}

fn parse(text: &str) -> Option<Value> {
    toml::from_str(text).ok()
}

/// A shell removes the quotes of `timeout="5s"`.
fn with_quotes(text: &str) -> Option<String> {
    let (key, value) = text.split_once('=')?;
    let value = value.trim();
    let is_plain = !value.is_empty() && !value.starts_with(['[', '{', '"', '\'']);
    is_plain.then(|| format!("{key}={}", Value::from(value)))
}

fn only_member(table: &Value) -> Option<(String, Value)> {
    let members = table.as_object().filter(|members| members.len() == 1)?;
    members.clone().into_iter().next()
}

/// TOML's `nan` and `inf` become null, which cannot be written back.
fn has_null(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_null),
        Value::Object(members) => members.values().any(has_null),
        other => other.is_null(),
    }
}

/// Refuses a value that does not fit its key of the servers' configuration.
pub(super) fn check(path: &[String], value: &Value) -> Result<(), &'static str> {
    // The keys of `env` and `files` have one more part.
    let is_command = matches!(path.len(), 2 | 4) || path[1..] == ["client", "command"];
    match value.as_array().filter(|words| words.iter().all(Value::is_string)) {
        words if path[1] == "client" && !is_command => {
            words.map(drop).ok_or(r#"expected a list of forms, such as ["upsert"]"#)
        }
        _ if path[path.len() - 2] == "env" && value["env"].is_string() => Ok(()),
        _ if !is_command => value
            .as_str()
            .map(drop)
            .ok_or(r#"expected a string in quotes, such as "10" (in a shell, '"10"')"#),
        None => Err(r#"each command is a list of strings, such as ["...", "-v"]"#),
        Some(words) if words.iter().skip(1).any(|word| word == INHERITED) => {
            Err(r#""..." must be the first word"#)
        }
        Some(_) => Ok(()),
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", toml_text::dotted(&self.path), on_one_line(&self.value))
    }
}

fn on_one_line(value: &Value) -> String {
    let member =
        |(key, value)| format!("{}={}", toml_text::dotted(std::slice::from_ref(key)), on_one_line(value));
    match value {
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(on_one_line)).join(",")),
        Value::Object(members) => format!("{{{}}}", Vec::from_iter(members.iter().map(member)).join(",")),
        // Strings and numbers in JSON are TOML too.
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_printed_so_that_it_reads_the_same() {
        for (typed, printed) in [
            ("rate = 5", "rate=5"),
            ("cluster.start-timeout=60s", r#"cluster.start-timeout="60s""#),
            ("cluster.files.'a.conf'=x=1", r#"cluster.files."a.conf"="x=1""#),
            ("cluster.env.A={env='B'}", r#"cluster.env.A={env="B"}"#),
            ("schedule=[{at='1s', for='2s'}]", r#"schedule=[{at="1s",for="2s"}]"#),
        ] {
            let setting: Setting = typed.parse().unwrap();
            assert_eq!(setting.to_string(), printed);
            assert_eq!(printed.parse(), Ok(setting));
        }
    }

    #[test]
    fn what_is_not_one_setting_is_refused() {
        for typed in
            ["", "rate", "rate=", "=5", "rate=nan", "a=[1", "a=1\nb=2", "system=etcd", "cluster.env.A=1"]
        {
            assert!(typed.parse::<Setting>().is_err(), "{typed}");
        }
    }
}
