//! Turns TOML into a [`Campaign`].

use super::{
    Campaign, CampaignError, Document, client_errors, custom, fields, layers, nemesis, selection, source,
    workloads,
};
use serde::Deserializer;
use std::path::Path;
use toml::Spanned;
use toml::de::DeTable;

impl Campaign {
    /// Reads a campaign file, without looking for its server; returns its text too.
    pub fn read(path: &Path) -> Result<(Campaign, String), CampaignError> {
        let source = source::Source::read(Some(path), None, &|_| false)?;
        let campaign = source.merge(&selection::Selection::default(), &Campaign::default(), None)?.campaign;
        Ok((campaign, source.text().unwrap_or_default().into()))
    }

    /// Reads the text of a campaign that has no variants and names no known system.
    pub fn parse(text: &str) -> Result<Campaign, toml::de::Error> {
        let mut table = DeTable::parse(text)?.into_inner();
        // Only a hunt uses this table, and it reads its campaign from a file.
        if table.get("vary").is_some_and(|vary| vary.get_ref().is_table()) {
            table.remove("vary");
        }
        // The same holds for this one, and for the flags that use it.
        table.remove(fields::CONTAINERS.key());
        let document = Document { keys: layers::to_json(&table), ..Document::default() }.into();
        let campaign = Campaign::from_table(table).map_err(|mut error| {
            // With the text, the error names line and column.
            error.set_input(Some(text));
            error
        })?;
        Ok(Campaign { document, ..campaign })
    }

    pub(super) fn from_table(mut table: DeTable<'_>) -> Result<Campaign, toml::de::Error> {
        let is_simulated = rename_simulated(&mut table);
        let custom_workload = custom::take_workload(&mut table)?;
        let document = || toml::Deserializer::from(Spanned::new(0..0, table.clone()));
        let campaign = document().deserialize_map(workloads::CampaignVisitor);
        let campaign = campaign.map_err(|error| client_errors::locate(&table, error))?;
        let nemesis_options = nemesis::options(document(), &campaign.schedule, &campaign.scenario)?;
        Ok(Campaign { sim: campaign.sim || is_simulated, custom_workload, nemesis_options, ..campaign })
    }

    /// Whether any layer sets this top-level key, even to its default.
    pub(crate) fn sets(&self, key: &str) -> bool {
        self.document.keys.contains_key(key)
    }

    /// Whether it names or defines scenarios.
    pub(crate) fn has_scenarios(&self) -> bool {
        !self.scenarios.is_empty() || !self.scenario.is_empty()
    }
}

/// The table `[cluster]` of a simulated cluster is the campaign's `simulation`. Whether it was one.
fn rename_simulated(campaign: &mut DeTable<'_>) -> bool {
    let Some((key, cluster)) = campaign.remove_entry("cluster") else { return false };
    let kind = cluster.get_ref().get("kind").and_then(|kind| kind.get_ref().as_str());
    let is_simulated = kind == Some("simulated");
    let key = if is_simulated { Spanned::new(key.span(), "simulation".into()) } else { key };
    campaign.insert(key, cluster);
    is_simulated
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Nodes;

    #[track_caller]
    fn refused(text: &str, line: &str, word: &str) {
        let error = Campaign::parse(text).expect_err("it must be refused").to_string();
        assert!(error.contains(line) && error.contains(word), "{error}");
    }

    #[test]
    fn a_cluster_can_be_a_simulated_one() {
        let texts = [
            "cluster = { kind = \"simulated\", snapshot-every = 50 }",
            "nodes = 3\n[cluster]\nkind = \"simulated\"\nsnapshot-every = 50\n",
            "[cluster]\nkind = \"simulated\"\nsnapshot-every = 50\n[cluster.conditions]\nloss-ppm = 9",
            "cluster.kind = \"simulated\"\ncluster.snapshot-every = 50",
        ];
        for text in texts {
            let campaign = Campaign::parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            let simulation = campaign.simulation.expect("it says what it is like");
            assert!(campaign.sim && campaign.cluster.is_none() && simulation.snapshot_every == 50);
        }
        let error = Campaign::parse("nodes = 3\n[cluster]\nkind = \"simulated\"\nspeed = 1\n").unwrap_err();
        assert!(error.to_string().contains("line 4") && error.to_string().contains("speed"), "{error}");
        assert!(Campaign::parse("[cluster]\nkind = \"imagined\"").is_err());
    }

    #[test]
    fn a_campaign_reads_as_it_is_written() {
        let campaign = Campaign::parse(
            "workload = \"bank\"\nnodes = 3\nconcurrency = \"2n\"\nrate = 100\ntime-limit = \"5s\"\nnemesis = [\"kill\", \"pause\"]\n",
        )
        .expect("it is well written");
        assert_eq!(campaign.nodes, Some(Nodes(vec!["n1".into(), "n2".into(), "n3".into()])));
        assert_eq!(campaign.nemesis, "kill,pause".parse().ok());
    }

    #[test]
    fn mistakes_are_refused_with_line_and_key() {
        refused("workload = \"bank\"\nnode = 3\n", "line 2", "node");
        refused("\ntime-limit = \"20\"\n", "line 2", "20s");
        refused("nemesis = [\"earthquake\"]\n", "line 1", "earthquake");
        refused("nodes = 0\n", "line 1", "at least one node");
        refused("nodes = [\"a\", \"a\"]\n", "line 1", "twice");
        refused("port-base = 99999\n", "line 1", "port-base");
        refused("bug = [\"no-such-bug\"]\n", "line 1", "no-such-bug");
        refused("consistency = \"eventful\"\n", "line 1", "sequential");
        refused("lease-ttl = \"2\"\n", "line 1", "lease-ttl");
        refused("fencing = true\nkey-count = -1\n", "line 2", "expected u32");
        refused("\nvalues = \"few\"\n", "line 2", "`unique` or `small`");
        refused("fencing = true\nkey-cont = 1\n", "line 2", "`key-count`");
    }
}
