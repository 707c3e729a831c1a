//! What is possible with Maelstrom nodes.

use super::{Abilities, USUAL};

pub(super) const ABILITIES: Abilities = Abilities {
    any_request: true,
    idles_without_rate: true,
    isolation: Err("Maelstrom nodes have no network to isolate"),
    leave_running: Err("Maelstrom nodes end with their trial"),
    client_check: Err("Maelstrom nodes have built-in clients, which need no test"),
    key_prefix: Err(super::NO_PREFIX),
    live_checks: Err("Maelstrom nodes have no addresses that a program could query"),
    fail_fast: Err("Maelstrom nodes are checked only at the end: remove this option"),
    ..USUAL
};

/// The files that only `maelstrom test` adds.
pub(super) const FILES: &str = "network.json messages.tsv messages.svg results.edn jepsen.log history.edn history.txt \
    latency-raw.png latency-quantiles.png rate.png node-logs node-logs/*.log";
