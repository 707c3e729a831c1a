//! Tells whether a reduced campaign is still the one whose rate of reproduction was measured.

use serde_json::{Map, Value};

/// The keys that do not bear on the rate. `retest` sees through `accept`.
const IGNORED: [&str; 5] = ["about", "accept", "campaign-directory", "name", "requires"];
/// The keys of `[cluster]` that decide what counts as a violation. A fix may change any other.
pub(crate) const CHECKS_OF_CLUSTER: [&str; 2] = ["audit", "logs"];
/// The keys whose slashes are not those of a path on this machine.
const WITHOUT_PATHS: [&str; 4] = ["call", "pattern", "schedule", "cluster"];

/// A checksum of the load, the faults and the checks of a campaign file. Its layout and its paths do not count, so
/// that the file can move into a repository.
pub(crate) fn checksum(text: &str) -> Option<String> {
    let mut keys: Map<String, Value> = toml::from_str(text).ok()?;
    keys.retain(|key, _| !IGNORED.contains(&key.as_str()));
    if let Some(Value::Object(cluster)) = keys.get_mut("cluster") {
        cluster.retain(|key, _| CHECKS_OF_CLUSTER.contains(&key.as_str()));
    }
    let mut campaign = Value::Object(keys);
    remove_paths(&mut campaign);
    campaign.sort_all_objects();
    Some(sha1_smol::Sha1::from(campaign.to_string()).hexdigest()[..8].to_owned())
}

fn remove_paths(value: &mut Value) {
    match value {
        Value::String(text) => {
            // The name of the file stays, since another test or model is another campaign.
            let names = text.split(' ').map(|word| word.rsplit('/').next().unwrap_or(word));
            *text = Vec::from_iter(names).join(" ");
        }
        Value::Array(items) => items.iter_mut().for_each(remove_paths),
        Value::Object(entries) => {
            entries
                .iter_mut()
                .filter(|(key, _)| !WITHOUT_PATHS.contains(&key.as_str()))
                .for_each(|(_, it)| remove_paths(it));
            entries.remove("directory");
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CAMPAIGN: &str = "rate = 50\ncampaign-directory = '/srv/a'\nchecker = [{ command = ['/srv/a/check.py'] }]\n\
        schedule = [{ at = '1s', fault.kill.nodes = 'n1/db' }]\n[cluster]\ncommand = ['/srv/a/db', '--bug']\n";

    #[test]
    fn other_faults_load_or_checks_change_it() {
        for (old, new) in [
            ("50", "5"),
            ("n1/", "n2/"),
            ("kill", "pause"),
            ("check.py", "true"),
            ("[cluster]", "[cluster]\naudit.expected-exits = ['.']"),
        ] {
            assert_ne!(checksum(&CAMPAIGN.replace(old, new)), checksum(CAMPAIGN), "{new}");
        }
    }

    #[test]
    fn a_move_a_comment_or_a_fix_of_the_server_does_not() {
        for (old, new) in [("/srv/a", "."), ("rate = 50", "# Mine.\nname = 'b'\nrate=50"), (", '--bug'", "")]
        {
            assert_eq!(checksum(&CAMPAIGN.replace(old, new)).unwrap(), checksum(CAMPAIGN).unwrap(), "{new}");
        }
    }
}
