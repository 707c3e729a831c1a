//! Turns the plan of a trial without `settings.toml` back into the keys of a campaign.
//!
//! A trial with a later key also has that file, so only the keys that known systems use are added here.

use crate::plan::TrialSpec;
use crate::registry::{DESCRIBED, Registry};
use crate::settings::workloads;
use elenchus_core::process::NodeId;
use serde_json::{Map, Value, json};

/// Campaign keys that are written only if their default gives another plan, with their places in a plan. The
/// planner refuses many of them where they have no effect.
const OPTIONAL: [(&str, &str); 21] = [
    ("protocol-options", "/protocol-options"),
    ("bug", "/bugs"),
    ("trace", "/trace"),
    ("isolation", "/isolation"),
    ("port-base", "/port-base"),
    ("transaction-isolation", "/transactions/isolation"),
    ("retry-reads", "/retry-reads"),
    ("key-prefix", "/key-prefix"),
    ("requires", "/requires"),
    ("require-recovery", "/require-recovery"),
    ("require-progress", "/progress/required"),
    ("progress-within", "/progress/within"),
    ("on-crash", "/on-crash"),
    ("converges", "/converges"),
    ("ok-min", "/ok-min"),
    ("silence-max", "/silence-max"),
    ("check-timeout", "/check-timeout"),
    ("check-memory", "/check-memory"),
    ("strict-disk", "/strict-disk"),
    ("rto-min", "/rto-min"),
    ("compress-traces", "/compress-traces"),
];

/// The optional keys in which the `wanted` plan differs from that of the required keys alone.
pub(super) fn optional_keys(wanted: &Value, default: &Value) -> Vec<(String, Value)> {
    let differing = |(key, place): &(&str, &str)| {
        let value = wanted.pointer(place).filter(|value| Some(*value) != default.pointer(place))?;
        Some(((*key).to_owned(), value.clone()))
    };
    OPTIONAL.iter().filter_map(differing).collect()
}

/// The keys without which the campaign may not be valid, and those that a reader wants to see.
pub(super) fn required_keys(
    registry: &Registry,
    plan: &TrialSpec,
    mut resolved: Map<String, Value>,
) -> Vec<(String, Value)> {
    let is_numbered = plan.nodes == NodeId::numbered(plan.nodes.len());
    // The names of external nodes are not restricted, and come from their addresses.
    let is_listed = plan
        .testbed()
        .listed_nodes(plan.cluster.as_ref())
        .is_some_and(|(_, names)| names.iter().map(String::as_str).eq(plan.nodes.iter().map(NodeId::as_str)));
    let nodes = if is_numbered { json!(plan.nodes.len()) } else { json!(plan.nodes) };
    let mut resolved = |key: &'static str| (key, resolved.remove(key).unwrap_or_default());
    let keys = [
        resolved("name"),
        resolved("campaign-directory"),
        ("system", json!(Some(&plan.system).filter(|system| *system != DESCRIBED))),
        ("protocol", json!((!plan.has_default_protocol()).then_some(&plan.protocol))),
        ("quorums", json!(plan.quorums.map(|sizes| [sizes.promises, sizes.accepts]))),
        resolved("workload"),
        ("consistency", json!(plan.consistency.chosen())),
        ("nodes", if is_listed { Value::Null } else { nodes }),
        ("tolerates", json!(plan.progress.as_ref().and_then(|progress| progress.tolerates))),
        ("concurrency", json!(plan.concurrency)),
        ("rate", json!(plan.rate)),
        ("timeout", json!(plan.timeout)),
        resolved("log-pattern"),
        resolved("checker"),
        resolved("cluster"),
    ];
    let keys =
        keys.into_iter().filter(|(_, value)| *value != json!([])).map(|(key, value)| (key.to_owned(), value));
    let workload = registry.workload_info(&plan.workload);
    let default =
        |name: &str| match workload.and_then(|it| it.option(name).map(|option| it.default_of(option))) {
            None => workloads::option(name).map(|option| option.default()),
            own => own,
        };
    // A custom workload does not wait by default.
    let is_set = |(name, value): &(String, Value)| {
        name == "final-wait" || default(name).is_some_and(|default| default != *value)
    };
    keys.chain(plan.options().into_iter().filter(is_set)).collect()
}
