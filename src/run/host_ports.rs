//! The ports that a trial uses on its SSH hosts.

use crate::plan::TrialSpec;
use elenchus_core::process::NodeId;
use elenchus_host::ssh::Ports;
use elenchus_systems::described::description::ClusterDescription;
use regex_automata::meta::Regex;
use serde_json::json;

/// The ports that the instances of a node declare, and those that the campaign spells out, as in `{ip}:7000`.
pub(super) fn of(plan: &TrialSpec, description: &ClusterDescription, node: &NodeId) -> Ports {
    let mut ports = Ports { is_probed_at_address: true, ..Ports::default() };
    for instance in plan.instances().iter().filter(|instance| instance.node() == *node) {
        let settings = description.settings_of(instance);
        ports.numbers.extend(settings.ports.values());
        ports.declared.extend(settings.ports.values());
        ports.is_probed_at_address &= json!(settings.ready).to_string().contains("{ip}");
        // A command may name a service that the server only depends on, so it is not searched.
        let client = description.has_clients(instance).then_some(&description.client);
        let dialled = json!([settings.ready, settings.leader, client]).to_string();
        let is_dialled = |name: &str| name == "client" || dialled.contains(&format!("{{port.{name}}}"));
        ports
            .dialled
            .extend(settings.ports.iter().filter(|(name, _)| is_dialled(name)).map(|(_, port)| port));
        ports.dialled.extend(spelled_out(&dialled));
        ports.numbers.extend(&ports.dialled);
    }
    ports
}

/// The host before a port is ignored, since a node has many names.
fn spelled_out(templates: &str) -> Vec<u16> {
    let in_address = r"[a-zA-Z0-9}\]]:([0-9]{2,5})(?:[^a-zA-Z0-9@:]|$)";
    let as_argument = r#"(?:(?i-u:port)|\{ip\}(?:[", ]+-[pP])?)[",:= ]+([0-9]{4,5})(?-u:\b)"#;
    let ports = Regex::new_many(&[in_address, as_argument]).expect("the expressions are valid");
    let numbers = ports.captures_iter(templates).filter_map(|found| found.get_group(1));
    numbers.filter_map(|number| templates[number.range()].parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_found_however_its_host_is_written() {
        for host in ["{ip}", "10.0.0.1", "db1.test", "db{index}", "[fd00:22::1]", "redis://me:22@db"] {
            assert_eq!(spelled_out(&json!({ "address": format!("{host}:6379") }).to_string()), [6379]);
        }
        for words in [json!(["{ip}", "6379"]), json!("cli -h {ip} -p 6379"), json!({ "DB_PORT": "6379" })] {
            assert_eq!(spelled_out(&words.to_string()), [6379], "{words}");
        }
        let others = json!({ "ok": [200], "limit": 8080, "json": r#"{"ttl":22}"#, "at": "{ip}:{port.a}" });
        assert!(spelled_out(&others.to_string()).is_empty());
    }
}
