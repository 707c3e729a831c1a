//! Leads from the name that a user expected to the flag that a command has. Clap goes only by spelling.

use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, Error};
use std::ffi::OsString;

/// Names for one thing, among them Jepsen's and Elle's. The first that a command has is suggested.
const SYNONYMS: [&str; 17] = [
    "count test-count trials runs iterations repeat",
    "budget time-limit duration time",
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

/// The error with the flag that was probably meant.
pub(super) fn with_tip(mut error: Error, root: &Command, arguments: &[OsString]) -> Error {
    let context = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let flag = context(ContextKind::InvalidArg);
    let value = context(ContextKind::InvalidValue).to_lowercase();
    let is_level = ["serial", "read", "snapshot"].iter().any(|part| value.contains(part));
    let tip = match error.kind() {
        ErrorKind::UnknownArgument => {
            synonym(invoked(root, arguments), &flag).map(|name| format!("did you mean '--{name}'?"))
        }
        _ if flag.starts_with("--isolation ") && is_level => Some(
            "'--session-isolation' sets the level of SQL sessions, and '--consistency' the one to check"
                .into(),
        ),
        _ => None,
    };
    if let Some(tip) = tip {
        error.remove(ContextKind::SuggestedArg);
        // It has the flag that clap has guessed.
        error.remove(ContextKind::Usage);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![StyledStr::from(tip)]));
    }
    error
}

fn invoked<'c>(root: &'c Command, arguments: &[OsString]) -> &'c Command {
    arguments.iter().skip(1).fold(root, |command, word| command.find_subcommand(word).unwrap_or(command))
}

fn synonym(command: &Command, flag: &str) -> Option<&'static str> {
    let typed = flag.strip_prefix("--")?;
    let groups = SYNONYMS.iter().map(|names| names.split(' '));
    let mut candidates = groups.filter(|names| names.clone().any(|name| name == typed)).flatten();
    candidates.find(|name| command.get_arguments().any(|arg| arg.get_long() == Some(name)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::Registry;

    #[test]
    fn a_misnamed_flag_leads_to_the_one_that_the_command_has() {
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
        ] {
            let words = Vec::from_iter(format!("elenchus {line}").split(' ').map(OsString::from));
            let error = root.clone().try_get_matches_from(&words).unwrap_err();
            let text = with_tip(error, &root, &words).to_string();
            assert!(text.contains(&format!("'{meant}'")) && !text.contains("--junit"), "{line}: {text}");
        }
    }
}
