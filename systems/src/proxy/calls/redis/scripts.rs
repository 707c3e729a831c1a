//! The commands in the text of a Lua script.
//!
//! A client may send a script's text on one connection and its hash on another, so the whole process shares one table.

use super::super::names;
use super::super::pieces::KEPT_MAX;
use super::commands::{always_adds, can_write, takes};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The table is emptied when it is full. A script is then unknown until its text is sent again.
const SCRIPTS_MAX: usize = 4 << 10;
const SHOWN_COMMANDS_MAX: usize = 5;
const COMMAND_BYTES_MAX: usize = 24;
const HASH_CHARS: usize = 40;
/// The code after one of these keywords may not run.
const BRANCHES: [&str; 7] = ["and", "for", "function", "if", "or", "repeat", "while"];

static SCRIPTS: Mutex<BTreeMap<String, Script>> = Mutex::new(BTreeMap::new());

#[derive(Clone)]
pub(super) struct Script {
    /// Its first distinct commands, such as `HSET, LPUSH`.
    pub commands: String,
    pub can_write: bool,
    /// Whether it calls a command such as `INCR` before any branch. Any other script may be a poll or a read.
    pub always_adds: bool,
    /// Whether it calls a command such as `RPOP`.
    pub takes: bool,
}

/// Returns its hash.
pub(super) fn learn(text: &[u8]) -> String {
    let hash = names::hash(text);
    if known(&hash).is_none() {
        let script = read(text);
        let mut scripts = table();
        if scripts.len() >= SCRIPTS_MAX {
            scripts.clear();
        }
        scripts.insert(hash.clone(), script);
    }
    hash
}

pub(super) fn known(hash: &str) -> Option<Script> {
    table().get(hash).cloned()
}

/// The hash in the argument of `EVALSHA`, in the form that [`learn`] returns.
pub(super) fn hash_in(argument: &[u8]) -> String {
    let digits = argument.iter().filter(|byte| byte.is_ascii_hexdigit()).take(HASH_CHARS);
    digits.map(|digit| char::from(digit.to_ascii_lowercase())).collect()
}

fn table() -> MutexGuard<'static, BTreeMap<String, Script>> {
    SCRIPTS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Finds `redis.call`, `redis.pcall` and aliases such as `rcall` by the end of their names.
fn read(text: &[u8]) -> Script {
    let code = without_comments(&String::from_utf8_lossy(text));
    let mut shown = Vec::new();
    // The end of a very long script is not seen.
    let mut writes = text.len() >= KEPT_MAX;
    let mut adds = false;
    let mut has_take = false;
    for (at, call) in code.match_indices("call") {
        let before = &code[..at];
        let after = code[at + call.len()..].trim_start();
        let Some(arguments) = after.strip_prefix('(') else {
            writes |= is_hidden_alias(before);
            continue;
        };
        let Some(command) = quoted_command(arguments) else {
            // The script computes the command.
            writes = true;
            continue;
        };
        writes |= can_write(&command);
        has_take |= takes(&command);
        adds |= always_adds(&command) && !has_branch(before);
        if shown.len() < SHOWN_COMMANDS_MAX && !shown.contains(&command) {
            shown.push(command);
        }
    }
    Script { commands: shown.join(", "), can_write: writes, always_adds: adds, takes: has_take }
}

fn has_branch(code: &str) -> bool {
    code.split(|it: char| !it.is_ascii_alphanumeric() && it != '_').any(|word| BRANCHES.contains(&word))
}

/// Whether the code before `call` gives that function a name by which its uses will not be found.
fn is_hidden_alias(before: &str) -> bool {
    let before = before.strip_suffix('p').unwrap_or(before);
    let Some(before) = before.strip_suffix("redis.").or(before.strip_suffix("server.")) else { return false };
    !before.trim_end_matches([' ', '=']).ends_with("call")
}

fn quoted_command(arguments: &str) -> Option<String> {
    let (command, after) = arguments.trim_start().strip_prefix(['"', '\''])?.split_once(['"', '\''])?;
    let is_word = command.bytes().all(|byte| byte.is_ascii_alphabetic() || b"._".contains(&byte));
    let is_whole = after.trim_start().starts_with([',', ')']);
    (is_word && is_whole && (1..=COMMAND_BYTES_MAX).contains(&command.len()))
        .then(|| command.to_ascii_uppercase())
}

fn without_comments(mut text: &str) -> String {
    let mut code = String::new();
    while let Some((before, comment)) = text.split_once("--") {
        code += before;
        let end = if comment.starts_with("[[") { "]]" } else { "\n" };
        text = comment.split_once(end).map_or("", |(_, after)| after);
    }
    code + text
}
