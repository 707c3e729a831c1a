//! Turns a campaign that starts its cluster into one for a cluster that is already running.

use super::fields;
use super::layers::{self, Table};
use toml::de::DeValue;

/// The keys of `[cluster]` that do not depend on how the servers are started.
pub(super) const INDEPENDENT: [&str; 6] =
    ["client", "assumptions", "start-timeout", "external", "addresses", "control"];

/// Whether these keys make the cluster external.
pub(super) fn is_external(layer: &Table) -> bool {
    fields::EXTERNAL.get(layer) == Some(true)
}

/// The dotted keys that a layer sets or unsets, each with its position.
pub(super) fn changed_keys(layer: &Table) -> Vec<(usize, String)> {
    let set = layers::leaves(layer).into_iter().map(|(key, value)| (value.span().start, key));
    let unset = fields::UNSET.value(layer).and_then(|keys| keys.get_ref().as_array()).into_iter().flatten();
    set.chain(unset.filter_map(|key| Some((key.span().start, key.get_ref().as_str()?.into())))).collect()
}

/// A key with which a layer changes the servers, and its position.
pub(super) fn server_key(layer: &Table) -> Option<(usize, String)> {
    changed_keys(layer).into_iter().find_map(|(at, key)| Some((at, of_servers(&key)?)))
}

/// The key of `[cluster]` with which a dotted key changes the servers, if it does.
pub(super) fn of_servers(dotted: &str) -> Option<String> {
    let key = dotted.strip_prefix("cluster.")?.split('.').next()?;
    // A running cluster is the same with other probes.
    let is_probe = ["leader", "ready"].contains(&key);
    (!is_probe && !INDEPENDENT.contains(&key)).then(|| format!("cluster.{key}"))
}

/// Removes what starts the servers. Without control commands the faults go too.
pub(super) fn strip(base: &mut Table, has_control: bool) -> Stripped {
    fields::CLUSTER.retain(base, |key| INDEPENDENT.contains(&key));
    // It may name a port that only the started servers have.
    fields::CLIENT_ADDRESS.remove(base);
    fields::READY_TCP.set(base, "{ip}:{port.client}");
    strip_machine(base);
    fields::VARIED_CLUSTER.remove(base);
    fields::VARIED_NODES.remove(base);
    fields::VARIED_FAULTS.remove(base);
    fields::FAULT_LIBRARY.remove(base);
    fields::LOG_EVENTS.remove(base);

    let is_quiet = fields::NEMESIS.value(base).is_some_and(|nemesis| match nemesis.get_ref() {
        DeValue::Array(faults) => faults.is_empty(),
        other => other.as_str() == Some("none"),
    });
    let faults = !has_control && (!is_quiet || fields::SCHEDULE.is_set(base));
    if faults {
        fields::NEMESIS.remove(base);
        fields::SCHEDULE.remove(base);
    }
    Stripped { faults, log_patterns: fields::LOG_PATTERN.remove(base).is_some() }
}

/// Removes the top-level keys that describe the machines of the servers.
pub(super) fn strip_machine(layer: &mut Table) {
    fields::NODES.remove(layer);
    fields::REQUIRES.remove(layer);
}

/// What a campaign would test, and cannot on a running cluster.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stripped {
    faults: bool,
    log_patterns: bool,
}

impl Stripped {
    /// The parts that are not run, each with the reason. `has_faults`: the user has chosen other faults.
    pub fn not_run(self, has_faults: bool) -> impl Iterator<Item = &'static str> {
        let faults = "the campaign's faults: a running cluster needs `[cluster.control]` for them; `--nemesis \
                      connections` works without";
        let patterns = "the campaign's log patterns: the logs of a running cluster cannot be read";
        (self.faults && !has_faults)
            .then_some(faults)
            .into_iter()
            .chain(self.log_patterns.then_some(patterns))
    }
}
