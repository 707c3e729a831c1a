//! Lists the keys that a testbed accepts but has no use for, so that the verdict can name them.

use crate::plan::Testbed;
use crate::settings::{Campaign, Server, dropped_keys};

/// What the plan records about the server, with those keys added.
pub(super) fn added_to_server(campaign: &Campaign) -> Option<Server> {
    let mut server = campaign.server.clone();
    for sentence in [exits(campaign), graceful_restarts(campaign), hosts(campaign)].into_iter().flatten() {
        server.get_or_insert_default().dropped.push(sentence);
    }
    server
}

fn exits(campaign: &Campaign) -> Option<String> {
    let reason = match campaign.testbed() {
        Testbed::Memory | Testbed::Simulation => "there are no processes that could exit",
        Testbed::External => "Elenchus does not see the processes of an external cluster",
        _ => return None,
    };
    given([("on-crash", campaign.on_crash.is_some())], reason)
}

fn graceful_restarts(campaign: &Campaign) -> Option<String> {
    let cluster = campaign.cluster.as_ref()?;
    let is_orchestrated = matches!(campaign.testbed(), Testbed::Compose | Testbed::Kubernetes);
    if is_orchestrated || campaign.testbed().manages_servers() {
        let has_pairs = cluster.upgrade.as_ref().is_some_and(|upgrade| !upgrade.replace.is_empty());
        let keys = [("cluster.upgrade.replace", has_pairs && is_orchestrated)];
        return given(keys, "the containers' own settings say how the nodes run");
    }
    let has_signal = cluster.sections().iter().any(|(_, section)| section.stop_signal.is_some());
    let keys = [
        ("cluster.stop-signal", has_signal),
        ("cluster.stop-timeout", cluster.stop_timeout.is_some()),
        ("cluster.upgrade", cluster.upgrade.is_some()),
    ];
    given(keys, "graceful restarts need local nodes, SSH hosts or containers")
}

fn hosts(campaign: &Campaign) -> Option<String> {
    let is_unused = campaign.testbed() == Testbed::External && campaign.cluster.as_ref()?.hosts.is_some();
    given([("cluster.hosts", is_unused)], "the commands of an external cluster run on this machine")
}

/// The sentence about those of these keys that the campaign has.
fn given<const N: usize>(keys: [(&str, bool); N], reason: &str) -> Option<String> {
    dropped_keys::sentence(keys.into_iter().filter(|(_, is_given)| *is_given).map(|(key, _)| key), reason)
}
