//! What the latest release documents can still be planned.
//!
//! `tests/released/COMMIT-campaigns.tar.gz` has the complete campaigns of that commit's manual and examples. They are
//! frozen, so that an edit of the manual cannot hide that one has stopped working. The files that they name are empty,
//! and `program.sh` stands for their test programs.

use super::testbed_tests::{TESTBEDS, columns, plan};
use crate::plan::{CampaignPlan, Testbed};
use crate::registry::Registry;
use crate::settings::Campaign;
use crate::settings::selection::Selection;
use crate::settings::source::Source;
use std::fs;
use std::path::{Path, PathBuf};

const ARCHIVE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/42bf5a9-campaigns.tar.gz");

/// The workloads of that release: those for any key-value store…
const KEY_VALUE: &str = "register set decide bank append wr long-fork write-skew counter";
/// …those that `--system memory` runs too…
const COORDINATION: &str = "lock watch revisions lease";
/// …those that need a client of their kind…
const SPECIAL: &str = "predicate queue log topics";
/// …and Maelstrom's, which need a client program and a cluster that starts empty.
const MAELSTROM: &str =
    "echo unique-ids broadcast g-set g-counter pn-counter lin-kv kafka txn-list-append txn-rw-register";

/// The capabilities that a client program needs for a workload.
fn capabilities(workload: &str) -> &'static str {
    match workload {
        "append" | "wr" | "long-fork" | "write-skew" | "bank" => "['kv', 'txn']",
        "predicate" => "['kv', 'predicates']",
        "watch" => "['watch']",
        "lock" => "['kv', 'lock']",
        "revisions" => "['kv', 'revisions', 'old-revisions', 'compaction', 'streams']",
        "lease" => "['kv', 'lease']",
        "queue" => "['queue']",
        "log" => "['log']",
        "topics" => "['topics']",
        _ => "['kv']",
    }
}

fn workloads_on(testbed: Testbed) -> Vec<&'static str> {
    let groups: &[&str] = match testbed {
        Testbed::Simulation | Testbed::Bundled => &[KEY_VALUE],
        Testbed::Memory => &[KEY_VALUE, COORDINATION],
        Testbed::External | Testbed::Kubernetes => &[KEY_VALUE, COORDINATION, SPECIAL],
        _ => &[KEY_VALUE, COORDINATION, SPECIAL, MAELSTROM],
    };
    groups.iter().flat_map(|group| group.split(' ')).collect()
}

#[test]
fn every_workload_is_planned_on_every_kind_of_cluster_that_allows_it() {
    let mut refused = Vec::new();
    for testbed in TESTBEDS {
        let is_described = ![Testbed::Memory, Testbed::Simulation, Testbed::Bundled].contains(&testbed);
        for column in columns(testbed) {
            for workload in workloads_on(testbed) {
                let chosen = format!("workload = '{workload}'");
                let offered = format!("cluster.client.capabilities = {}", capabilities(workload));
                let mut settings = vec![chosen.as_str()];
                if is_described {
                    settings.extend([
                        "cluster.client.kind = 'exec'",
                        "cluster.client.command = ['client']",
                        &offered,
                    ]);
                }
                refused.extend(
                    plan(&column, &settings).err().map(|why| format!("{workload} on {}: {why}", column.name)),
                );
            }
        }
    }
    assert!(refused.is_empty(), "{}", refused.join("\n"));
}

#[test]
fn kafka_itself_still_refuses_the_workload_of_its_name() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("campaign.toml");
    fs::write(&file, "system = 'kafka'\nworkload = 'kafka'").unwrap();
    assert!(planned(&file).unwrap_err().contains("the one for Kafka itself is `topics`"));
}

fn campaigns_in(path: &Path) -> Vec<PathBuf> {
    match path.read_dir() {
        Ok(entries) => entries.flat_map(|entry| campaigns_in(&entry.unwrap().path())).collect(),
        Err(_) if path.extension().is_some_and(|extension| extension == "toml") => vec![path.into()],
        Err(_) => Vec::new(),
    }
}

/// Gives a campaign what planning would learn from a compiler, a driver, Kubernetes or the user's variables.
fn with_answers(text: &str, root: &Path) -> String {
    let mut campaign: toml::Table = text.parse().unwrap();
    if let Some(program) = campaign.get_mut("workload").and_then(|workload| workload.get_mut("program")) {
        *program = root.join("program.sh").to_str().unwrap().into();
    }
    let pods = campaign.get_mut("cluster").and_then(|cluster| cluster.get_mut("kubernetes")?.as_table_mut());
    if let Some(pods) = pods {
        pods.insert("selected".into(), vec!["n1", "n2", "n3"].into());
    }
    let keys = serde_json::json!(campaign);
    crate::settings::toml_text::table("", keys.as_object().unwrap())
        .replace(r#"["auto"]"#, r#"["kv", "txn"]"#)
        // Its value becomes a secret for all tests of this process, so no other test may have it.
        .replace("PGPASSWORD", "CARGO_PKG_LICENSE")
}

/// Plans a campaign without a variant, and with each of its own.
fn planned(file: &Path) -> Result<(), String> {
    let source = Source::read(Some(file), None, &|_| false).map_err(|error| error.to_string())?;
    let keys: toml::Table = fs::read_to_string(file).unwrap().parse().unwrap();
    let variants =
        keys.get("variant").and_then(|variants| variants.as_table()).into_iter().flat_map(|it| it.keys());
    for selection in
        variants.map(|name| Selection::default().with_variant(name)).chain([Selection::default()])
    {
        let merged =
            source.merge(&selection, &Campaign::default(), None).map_err(|error| error.to_string())?;
        CampaignPlan::of(&Registry::builtin(), &merged.campaign, 1, None)
            .map_err(|why| source.describe(&merged, &why))?;
    }
    Ok(())
}

#[test]
fn every_complete_campaign_of_the_release_is_planned() {
    let root = tempfile::tempdir().unwrap();
    let archive = flate2::read::GzDecoder::new(fs::File::open(ARCHIVE).unwrap());
    tar::Archive::new(archive).unpack(root.path()).unwrap();
    let files = campaigns_in(root.path());
    assert!(files.len() > 60, "only {} campaigns were found", files.len());
    let mut refused = Vec::new();
    for file in files {
        fs::write(&file, with_answers(&fs::read_to_string(&file).unwrap(), root.path())).unwrap();
        refused.extend(planned(&file).err().map(|why| format!("{}: {why}", file.display())));
    }
    assert!(refused.is_empty(), "{}", refused.join("\n"));
}
