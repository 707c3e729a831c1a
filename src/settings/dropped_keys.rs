//! The keys that a campaign loses when a flag moves it to another testbed, so that its verdict can list them.

use super::layers::{self, Table};
use std::collections::BTreeSet;

/// The keys that are not worth listing. The flag that drops `nodes` names the nodes itself, `[fault]` only defines
/// faults, and the others have their own sentence in `Stripped::not_run`.
const UNLISTED: [&str; 4] = ["nodes", "fault", "nemesis", "log-pattern"];

/// The keys of a campaign as a user would name them: `cluster.env`, rather than each of its variables.
pub(super) fn keys(campaign: &Table) -> BTreeSet<String> {
    let named = |path: &[String]| {
        let depth = match Vec::from_iter(path.iter().map(String::as_str))[..] {
            [first, ..] if UNLISTED.contains(&first) => return None,
            // `--at` has the clients' port.
            ["cluster", "ports", "client"] => return None,
            ["vary", ..] => path.len(),
            ["cluster", "role", ..] => 4,
            ["cluster", "audit" | "client" | "ready" | "ports", ..] => 3,
            ["cluster", ..] => 2,
            _ => 1,
        };
        Some(path[..depth.min(path.len())].join("."))
    };
    layers::paths(campaign).iter().filter_map(|(path, _)| named(path)).collect()
}

/// Whether a key asks for a check. Of a known system only these are listed, since its user did not write the others.
pub(super) fn is_check(key: &str) -> bool {
    ["digest", "members", "data-check"].iter().any(|check| key.strip_prefix("cluster.audit.") == Some(check))
}

/// The sentence about the keys that were dropped for this reason, if there are any.
pub(crate) fn sentence<'k>(keys: impl Iterator<Item = &'k str>, reason: &str) -> Option<String> {
    let quoted = Vec::from_iter(keys.map(|key| format!("`{key}`")));
    (!quoted.is_empty()).then(|| format!("{}: {reason}", quoted.join(", ")))
}
