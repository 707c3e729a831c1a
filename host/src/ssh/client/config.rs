//! OpenSSH's client configuration, for machines without `ssh`: the keywords for a host's address, user, keys, jump host
//! and `known_hosts`.
//!
//! As in `ssh_config(5)`, the first value of a keyword applies, and `IdentityFile` accumulates. Other
//! keywords are ignored. `Match` blocks are supported with `all`, and with `host` or `originalhost` alone;
//! others depend on more than the name and are ignored. Deliberately absent: `Include`, certificates.

use super::pattern::list_matches;
use serde::{Deserialize, Serialize};

/// A parsed configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    blocks: Vec<Block>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Block {
    condition: Condition,
    settings: HostConfig,
}

/// The hosts that a block applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Condition {
    /// By the name that the user typed.
    Host(Vec<String>),
    /// By the value of `HostName` in the blocks above, if there is one.
    HostName(Vec<String>),
    Always,
    Never,
}

/// How an unknown host key is treated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Trust {
    /// It is refused.
    #[default]
    Check,
    /// It is accepted and stored; a changed key is refused.
    AcceptNew,
    /// Any key is accepted.
    Off,
}

/// The settings for one host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostConfig {
    /// Its real name or address.
    pub host_name: Option<String>,
    /// The user name on the host.
    pub user: Option<String>,
    /// The port of its SSH server.
    pub port: Option<u16>,
    /// Private keys, in the order in which they are tried.
    pub identity_files: Vec<String>,
    /// The host through which it is reached.
    pub proxy_jump: Option<String>,
    /// The user's files with host keys.
    pub known_hosts_files: Option<Vec<String>>,
    /// The system's files with host keys.
    pub system_known_hosts_files: Option<Vec<String>>,
    /// How keys that are not in these files are treated.
    pub trust: Option<Trust>,
}

/// An invalid line.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {what}")]
pub struct ConfigError {
    /// The line, from 1.
    pub line: usize,
    /// What is wrong with it.
    pub what: String,
}

impl Config {
    /// Parses the text of a configuration.
    pub fn parse(text: &str) -> Result<Config, ConfigError> {
        let mut blocks = vec![Block { condition: Condition::Always, settings: HostConfig::default() }];
        for (number, line) in text.lines().enumerate() {
            let wrong = |what| ConfigError { line: number + 1, what };
            let words = words(line).map_err(wrong)?;
            let Some((keyword, values)) = words.split_first() else { continue };
            match keyword.to_ascii_lowercase().as_str() {
                "host" if values.is_empty() => return Err(wrong("`Host` needs at least one pattern".into())),
                "host" => blocks.push(Block {
                    condition: Condition::Host(values.to_vec()),
                    settings: HostConfig::default(),
                }),
                "match" => {
                    blocks.push(Block { condition: match_condition(values), settings: HostConfig::default() })
                }
                lower => {
                    let setting = setting(lower, keyword, values).map_err(wrong)?;
                    blocks.last_mut().expect("there is a first one").settings.add(setting);
                }
            }
        }
        Ok(Config { blocks })
    }

    /// The settings for the host that the user calls `name`.
    pub fn find(&self, name: &str) -> HostConfig {
        let mut found = HostConfig::default();
        let resolved = |host: &str| host.replace("%h", name).replace("%%", "%");
        let matches =
            |patterns: &[String], host: &str| list_matches(patterns.iter().map(String::as_str), host);
        for block in &self.blocks {
            let applies = match &block.condition {
                Condition::Host(patterns) => matches(patterns, name),
                Condition::HostName(patterns) => {
                    matches(patterns, &found.host_name.as_deref().map_or(name.to_owned(), resolved))
                }
                Condition::Always => true,
                Condition::Never => false,
            };
            if applies {
                found.add(block.settings.clone());
            }
        }
        found.host_name = found.host_name.as_deref().map(resolved);
        found
    }
}

impl HostConfig {
    /// Adds settings that come later in the file: the first value of each counts, and identity files add up.
    fn add(&mut self, later: HostConfig) {
        let first = std::mem::take(self);
        *self = HostConfig {
            host_name: first.host_name.or(later.host_name),
            user: first.user.or(later.user),
            port: first.port.or(later.port),
            identity_files: [first.identity_files, later.identity_files].concat(),
            proxy_jump: first.proxy_jump.or(later.proxy_jump),
            known_hosts_files: first.known_hosts_files.or(later.known_hosts_files),
            system_known_hosts_files: first.system_known_hosts_files.or(later.system_known_hosts_files),
            trust: first.trust.or(later.trust),
        };
    }
}

/// The condition of a `Match` block, if it depends on the name alone.
fn match_condition(words: &[String]) -> Condition {
    match words {
        [all] if all.eq_ignore_ascii_case("all") => Condition::Always,
        [what, patterns] => {
            let patterns = patterns.split(',').map(str::to_owned).collect();
            match what.to_ascii_lowercase().as_str() {
                "host" => Condition::HostName(patterns),
                "originalhost" => Condition::Host(patterns),
                _ => Condition::Never,
            }
        }
        _ => Condition::Never,
    }
}

/// What one line sets, which is nothing if its keyword is not supported. `lower` is the keyword in lower case.
fn setting(lower: &str, keyword: &str, values: &[String]) -> Result<HostConfig, String> {
    let all = || match values.first() {
        Some(first) if !first.is_empty() => Ok(values.to_vec()),
        _ => Err(format!("`{keyword}` has no value")),
    };
    let one = || match &all()?[..] {
        [value] => Ok(value.clone()),
        _ => Err(format!("`{keyword}` takes one value; quote it if it contains a space")),
    };
    let mut set = HostConfig::default();
    match lower {
        "hostname" => set.host_name = Some(one()?),
        "user" => set.user = Some(one()?),
        "port" => set.port = Some(port(&one()?)?),
        "identityfile" => set.identity_files.push(one()?),
        "proxyjump" => set.proxy_jump = Some(one()?),
        "userknownhostsfile" => set.known_hosts_files = Some(all()?),
        "globalknownhostsfile" => set.system_known_hosts_files = Some(all()?),
        "stricthostkeychecking" => set.trust = Some(trust(keyword, &one()?)?),
        _ => {}
    }
    Ok(set)
}

fn trust(keyword: &str, value: &str) -> Result<Trust, String> {
    match value.to_ascii_lowercase().as_str() {
        // `ask` is treated as `yes`, because there may be no user at the terminal.
        "yes" | "ask" => Ok(Trust::Check),
        "accept-new" => Ok(Trust::AcceptNew),
        "no" | "off" => Ok(Trust::Off),
        _ => Err(format!("`{keyword}` must be yes, ask, accept-new, no or off, not `{value}`")),
    }
}

/// Parses a port number.
pub(super) fn port(text: &str) -> Result<u16, String> {
    match text.parse() {
        Ok(0) | Err(_) => Err(format!("`{text}` is not a valid port: expected 1 to 65535")),
        Ok(port) => Ok(port),
    }
}

/// Splits a line into words at white space, and the keyword also at one `=`. Quotes keep white space. `#`
/// begins a comment where a word could begin.
fn words(line: &str) -> Result<Vec<String>, String> {
    let mut words: Vec<String> = vec![];
    let mut rest = line.trim_start();
    while !rest.is_empty() && !rest.starts_with('#') {
        if let Some(quoted) = rest.strip_prefix('"') {
            let (word, after) = quoted.split_once('"').ok_or("unclosed quote")?;
            words.push(word.to_owned());
            rest = after;
        } else {
            let is_first = words.is_empty();
            let end = rest.find(|c: char| c.is_whitespace() || (is_first && c == '=')).unwrap_or(rest.len());
            words.push(rest[..end].to_owned());
            rest = &rest[end..];
        }
        rest = rest.trim_start();
        if words.len() == 1
            && let Some(after) = rest.strip_prefix('=')
        {
            rest = after.trim_start();
        }
    }
    if words.first().is_some_and(String::is_empty) {
        return Err("the keyword is missing".into());
    }
    Ok(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "
User everybody
Host n1 n2 !n9
  HostName=10.0.0.%h
  port 2222
  IdentityFile \"~/my keys/a\"   # the first
Host n*
\tUser second
  IdentityFile ~/b
  ProxyJump admin@gate:2200
  UserKnownHostsFile /a /b
  ServerAliveInterval 5
Match host 10.0.0.n2,n3
  StrictHostKeyChecking accept-new
Match exec \"true\"
  Port 1
Match all
  StrictHostKeyChecking no
";

    #[test]
    fn the_first_value_applies_and_keys_accumulate() {
        let config = Config::parse(TEXT).expect("a valid configuration");
        let n1 = config.find("n1");
        assert_eq!(n1.host_name.as_deref(), Some("10.0.0.n1"));
        assert_eq!((n1.user.as_deref(), n1.port), (Some("everybody"), Some(2222)));
        assert_eq!(n1.identity_files, ["~/my keys/a", "~/b"]);
        assert_eq!(n1.proxy_jump.as_deref(), Some("admin@gate:2200"));
        assert_eq!(n1.known_hosts_files, Some(vec!["/a".to_owned(), "/b".to_owned()]));
        assert_eq!(n1.trust, Some(Trust::Off));
        assert_eq!(config.find("n2").trust, Some(Trust::AcceptNew));
        assert_eq!(config.find("n3").trust, Some(Trust::AcceptNew), "it has no other name");
        assert_eq!(config.find("n9").port, None);
        assert_eq!(config.find("other").identity_files, Vec::<String>::new());
    }

    #[test]
    fn match_compares_the_name_that_it_says() {
        let config = "Host n1\nHostName 10.0.0.1\nMatch host n1\nPort 1\nMatch originalhost n1\nPort 2";
        assert_eq!(Config::parse(config).expect("a valid configuration").find("n1").port, Some(2));
    }

    #[test]
    fn invalid_lines_are_refused_with_their_number() {
        for (text, word) in [
            ("\nPort ssh", "`ssh` is not a valid port"),
            ("\nPort 0", "is not a valid port"),
            ("\nPort 65536", "is not a valid port"),
            ("\nUser", "no value"),
            ("\nUser \"\"", "no value"),
            ("\nUser a b", "one value"),
            ("\nIdentityFile \"a", "unclosed quote"),
            ("\nHost", "at least one pattern"),
            ("\n= x", "keyword is missing"),
            ("\nStrictHostKeyChecking perhaps", "perhaps"),
        ] {
            let error = Config::parse(text).expect_err(text);
            assert!(error.line == 2 && error.what.contains(word), "{text:?}: {error}");
        }
    }

    #[test]
    fn garbage_gives_no_settings_and_does_not_panic() {
        for text in ["\0\u{1}\u{2}", "====", "Host \u{fffd}", "Match", "Match host", "\"\"", "é = ü", "#"] {
            if let Ok(config) = Config::parse(text) {
                assert_eq!(config.find("n1"), HostConfig::default(), "{text:?}");
            }
        }
    }
}
