//! The lines of `setup.log` that have the command of each node, with its placeholders filled in.

use super::file;
use elenchus_core::process::NodeId;
use elenchus_host::shell;
use std::path::Path;

const MARK: &str = " runs ";

/// The line of one instance. JSON keeps a script on one line.
pub(crate) fn line(instance: &NodeId, command: &[String]) -> String {
    format!("{instance}{MARK}{}", serde_json::json!(command))
}

/// Each instance of a trial with its command for a shell. Containers and systemd units have none.
pub(crate) fn read(directory: &Path) -> Vec<(String, String)> {
    let log = std::fs::read_to_string(directory.join(file::SETUP)).unwrap_or_default();
    log.lines().filter_map(parse).filter(|(_, command)| !command.is_empty()).collect()
}

fn parse(line: &str) -> Option<(String, String)> {
    let (before, command) = line.split_once(MARK)?;
    let (_time, instance) = before.trim_start().split_once(' ')?;
    let words: Vec<String> = serde_json::from_str(command).ok()?;
    Some((instance.into(), Vec::from_iter(words.iter().map(|word| shell::quoted(word))).join(" ")))
}
