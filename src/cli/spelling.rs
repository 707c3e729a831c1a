//! Leads from what a user typed to the command or flag that was meant. Clap goes only by spelling.

use super::help;
use crate::registry::Registry;
use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, Error};
use std::ffi::OsString;
use std::path::Path;

/// Commands, each with the words that other tools have for it.
const COMMANDS: [(&str, &str); 13] = [
    ("test", "run exec trial"),
    ("hunt", "fuzz search explore find"),
    ("campaign", "test-all batch"),
    ("up", "start cluster"),
    ("fault", "inject nemesis kill partition pause"),
    ("check", "analyze analyse verify"),
    ("doctor", "validate lint preflight status"),
    ("shrink", "reduce minimize minimise"),
    ("retest", "rerun"),
    ("serve", "web browse open view"),
    ("init", "new create docs manual examples"),
    ("heal", "down stop cleanup recover"),
    ("store prune", "clean prune gc"),
];

/// Names for one thing, among them Jepsen's and Elle's. The first that a command has is suggested.
const SYNONYMS: [&str; 17] = [
    "budget time-limit duration time",
    "count test-count trials runs iterations repeat budget",
    "nemesis faults fault nemeses",
    "workload workloads",
    "nodes node-count replicas",
    "hosts host node nodes-file ssh",
    "concurrency clients threads workers",
    "jobs parallel",
    "rate qps ops",
    "store report out output output-dir directory dir",
    "system db",
    "binary bin server",
    "at address addresses endpoint endpoints url",
    "condition consistency model consistency-models level",
    "session-isolation condition isolation isolation-level",
    "leave-running leave-db-running",
    "password-env password",
];

/// The error with the command or flag that was probably meant.
pub(super) fn with_tip(mut error: Error, root: &Command, arguments: &[OsString]) -> Error {
    let context = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let command = invoked(root, arguments);
    let flag = context(ContextKind::InvalidArg);
    let value = context(ContextKind::InvalidValue).to_lowercase();
    let is_level = ["serial", "read", "snapshot"].iter().any(|part| value.contains(part));
    let tip = match error.kind() {
        ErrorKind::InvalidSubcommand if command.get_name() == root.get_name() => {
            let meant = meant_command(&context(ContextKind::InvalidSubcommand));
            meant.map(|meant| format!("did you mean '{} {meant}'?", root.get_name()))
        }
        ErrorKind::UnknownArgument if flag.starts_with('-') => {
            synonym(command, &flag).map(|name| format!("did you mean '--{name}'?"))
        }
        ErrorKind::UnknownArgument => {
            flag_for_word(command, &flag).map(|name| format!("did you mean '--{name} {flag}'?"))
        }
        _ if flag.starts_with("--isolation ") && is_level => Some(
            "'--session-isolation' sets the level of SQL sessions, and '--consistency' the one to check"
                .into(),
        ),
        _ => None,
    };
    if let Some(tip) = tip {
        error.remove(ContextKind::SuggestedArg);
        error.remove(ContextKind::SuggestedSubcommand);
        // It has the flag that clap has guessed.
        error.remove(ContextKind::Usage);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![StyledStr::from(tip)]));
    }
    error
}

/// What was probably meant by a campaign file that does not exist.
pub(super) fn instead_of_file(file: &Path, registry: &Registry) -> Option<String> {
    if file.is_file() {
        return None;
    }
    let word = file.to_str()?;
    let flag = if registry.known_systems().any(|system| system.name == word) || word == "memory" {
        "system"
    } else if registry.workload_info(word).is_some() {
        "workload"
    } else if registry.protocols().any(|protocol| protocol.name == word) {
        "protocol"
    } else if is_program(word) {
        return Some(format!(
            "to run it as your tests, put it after `--`, as in `--system postgres -- {word}`"
        ));
    } else {
        return None;
    };
    Some(format!("did you mean `--{flag} {word}`?"))
}

fn is_program(name: &str) -> bool {
    !name.contains('/') && crate::files::programs::in_path(name).is_some()
}

fn meant_command(typed: &str) -> Option<String> {
    if let Some((command, _)) = COMMANDS.iter().find(|(_, words)| words.split(' ').any(|word| word == typed))
    {
        return Some((*command).to_owned());
    }
    if typed == "version" {
        return Some("--version".into());
    }
    if crate::settings::catalogue::named(typed).is_some() {
        return Some(format!("test --system {typed}"));
    }
    typed.ends_with(".toml").then(|| format!("test {typed}"))
}

/// The flag that takes a word which the command does not take by itself.
fn flag_for_word(command: &Command, word: &str) -> Option<&'static str> {
    let name = match crate::settings::catalogue::named(word) {
        Some(_) => "system",
        None if word.ends_with(".toml") => "campaign",
        None => return None,
    };
    has_flag(command, name).then_some(name)
}

fn has_flag(command: &Command, name: &str) -> bool {
    command.get_arguments().any(|arg| arg.get_long() == Some(name))
        && !help::is_refused(command.get_name(), name)
}

fn invoked<'c>(root: &'c Command, arguments: &[OsString]) -> &'c Command {
    arguments.iter().skip(1).fold(root, |command, word| command.find_subcommand(word).unwrap_or(command))
}

fn synonym(command: &Command, flag: &str) -> Option<&'static str> {
    let typed = flag.strip_prefix("--")?;
    let groups = SYNONYMS.iter().map(|names| names.split(' '));
    let mut candidates = groups.filter(|names| names.clone().any(|name| name == typed)).flatten();
    candidates.find(|name| has_flag(command, name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_command_or_flag_leads_to_the_one_that_was_meant() {
        let root = crate::cli::command(&Registry::builtin());
        for (line, meant) in [
            ("test --count 3", "--test-count"),
            ("campaign --trials=3", "--count"),
            ("test --duration 5s", "--time-limit"),
            ("hunt --duration 5m", "--budget"),
            ("test --isolation SERIALIZABLE", "--session-isolation"),
            ("check h.edn --isolation serializable", "--condition"),
            ("client check --endpoints a:1", "--at"),
            ("test --nemsis kill", "--nemesis"),
            ("hunt --count 5", "--budget"),
            ("test --budget 5m", "--time-limit"),
            ("client check campaign.toml", "--campaign campaign.toml"),
            ("client check etcd", "--system etcd"),
            ("run", "elenchus test"),
            ("run campaign.toml", "elenchus test"),
            ("etcd", "elenchus test --system etcd"),
            ("clean", "elenchus store prune"),
            ("tset", "test"),
        ] {
            let words = Vec::from_iter(format!("elenchus {line}").split(' ').map(OsString::from));
            let error = root.clone().try_get_matches_from(&words).unwrap_err();
            let text = with_tip(error, &root, &words).to_string();
            assert!(text.contains(&format!("'{meant}'")) && !text.contains("--junit"), "{line}: {text}");
        }
    }

    #[test]
    fn a_name_in_place_of_a_file_leads_to_its_flag() {
        let tip = |word: &str| instead_of_file(Path::new(word), &Registry::builtin());
        assert_eq!(tip("etcd").as_deref(), Some("did you mean `--system etcd`?"));
        assert_eq!(tip("bank").as_deref(), Some("did you mean `--workload bank`?"));
        assert!(tip("sh").is_some_and(|tip| tip.contains("-- sh`")));
        assert_eq!(tip("missing.toml"), None);
    }
}
