//! Known systems in containers: `--image`, `--compose` and drafts.

use super::{Campaign, EXAMPLE, Images, assert_hits, docker, image, schedule};
use crate::common::live::turn;
use crate::common::verdicts::Verdicts;
use crate::common::{Store, is_here, json, proofs};
use serde_json::{Value, json};
use std::fs;
use std::process::Command;

/// The roles of each entry that has several.
const ROLES: [(&str, &[&str]); 5] = [
    ("patroni", &["etcd", "patroni"]),
    ("seaweedfs", &["store", "gateway"]),
    ("tidb", &["pd", "tikv", "tidb"]),
    ("tikv", &["pd", "tikv", "tidb"]),
    ("yugabytedb", &["master", "tserver"]),
];

/// A directory with a campaign of this system for an empty compose file, which planning does not read.
fn campaign(system: &str, keys: &str) -> Store {
    let store = Store::new("known");
    fs::write(store.0.join("f.yaml"), "").unwrap();
    let text = format!("system = '{system}'\ncluster.compose.file = 'f.yaml'\n{keys}");
    fs::write(store.0.join("c.toml"), text).unwrap();
    store
}

#[track_caller]
fn plan(store: &Store, flags: &str) -> Value {
    let (code, said) = store.run(&format!("plan {flags}"));
    assert_eq!(code, Some(0), "{flags}: {said}");
    serde_json::from_str::<Value>(&said).unwrap()["trials"][0].take()
}

#[track_caller]
fn refused(store: &Store, command: &str, words: &str) {
    let (code, said) = store.run(command);
    assert!(code == Some(254) && said.contains(words), "{command}: {said}");
}

#[test]
fn every_entry_plans_with_an_image_and_with_a_compose_file() {
    // `s3` has no server to put into a container.
    for system in elenchus_systems::catalogue::ENTRIES.iter().map(|entry| entry.name).filter(|it| *it != "s3")
    {
        let keys = match ROLES.iter().find(|(name, _)| *name == system) {
            Some((_, roles)) => {
                roles.iter().map(|it| format!("cluster.role.{it}.nodes = ['{it}1', '{it}2']\n")).collect()
            }
            None => "cluster.compose.nodes = ['a', 'b', 'c']".to_owned(),
        };
        let store = campaign(system, &keys);
        assert_eq!(plan(&store, &format!("--system {system} --image a/b:1"))["cluster"]["image"], "a/b:1");
        // The entry's own files are not in the containers of a compose file.
        let mut cluster = plan(&store, "c.toml")["cluster"].take();
        cluster["client"].take();
        for word in [".sh", ".py", "{binary}", "{bindir}", "{dir}", "{data}"] {
            assert!(!cluster.to_string().contains(word), "{system}: {word} in {cluster}");
        }
    }
}

#[test]
fn each_role_needs_an_image() {
    let store = Store::new("known");
    let trial = plan(&store, "--system tidb --image pd=b --image a");
    assert_eq!(
        (&trial["cluster"]["image"], &trial["cluster"]["role"]["pd"]["image"]),
        (&json!("a"), &json!("b"))
    );
    assert!(trial["again"].as_str().unwrap().contains("--image pd=b --image a"), "{trial}");
    for (flags, words) in [
        ("tidb --image pd=a --image tidb=a", "add `--image tikv=IMAGE`; the vendor's image is pingcap/tikv"),
        ("tidb --image dp=a", "expected one of the roles"),
        ("etcd --image pd=a", "has no roles"),
        ("etcd --image a --image b", "already have an image"),
        ("etcd --image a/../b", "expected an image"),
    ] {
        refused(&store, &format!("plan --system {flags}"), words);
    }
}

#[test]
fn a_variant_with_disk_faults_plans_with_an_image() {
    let trial = plan(&Store::new("known"), "--system etcd --image a --variant power");
    assert_eq!(trial["nemesis"], json!(["power"]));
}

#[test]
fn what_a_compose_file_overrules_is_refused_or_reported() {
    let etcd = campaign("etcd", "cluster.compose.nodes = ['a', 'b']\ncluster.compose.client-ports.b = 1");
    refused(&etcd, "plan c.toml --variant no-fsync", "changes `cluster.env.ETCD_UNSAFE_NO_FSYNC`");
    refused(&etcd, "plan c.toml --set cluster.env.A='a'", "the compose file says");
    refused(&etcd, "plan c.toml --image a", "cannot be combined");
    assert_eq!(plan(&etcd, "c.toml --variant serializable-reads")["cluster"]["client"]["serializable"], true);

    let redis = campaign("redis", "cluster.compose.nodes = ['a']");
    refused(&redis, "plan c.toml --variant sentinel", "changes `cluster.role.sentinel.");
    let server = plan(&redis, "c.toml")["server"].take();
    assert!(
        server["overrides"].is_null() && server["not-run"].to_string().contains("appendfsync"),
        "{server}"
    );

    refused(&campaign("redis", "cluster.role.db.nodes = ['a']"), "plan c.toml", "role `server` is missing");
    refused(
        &campaign("etcd", "undecided = ['which?']"),
        "plan c.toml",
        "line 3: this draft has open questions",
    );
}

#[test]
fn a_load_balancer_has_the_clients_and_gets_no_faults() {
    let roles = "[cluster.role]\ndb.nodes = ['a', 'b', 'c']\n\
                 lb = { nodes = ['lb'], clients = true, faults = false, ports.client = 1 }";
    let trial = plan(&campaign("cockroachdb", roles), "c.toml --nemesis kill,partition,packets,reindex");
    let cluster = &trial["cluster"];
    assert_eq!(
        (&cluster["setup"]["node"], &cluster["role"]["db"]["ports"]["client"]),
        (&json!("a/db"), &json!(26257))
    );
    assert!(cluster["role"]["db"]["clients"].is_null(), "{cluster}");
    let options = trial["nemesis-options"].as_object().unwrap();
    assert!(options.len() == 4 && options.values().all(|it| it["roles"] == json!(["db"])), "{options:?}");
}

/// An image for one test.
struct Own(String);

impl Own {
    /// `None` if a program is not installed.
    fn of(programs: &[&str]) -> Option<Own> {
        programs.iter().all(|program| is_here(program)).then_some(())?;
        let name = image(programs[0]);
        let made = Command::new(format!("{EXAMPLE}/image.sh")).arg(&name).args(programs).output().unwrap();
        assert!(made.status.success(), "{made:?}");
        Some(Own(name))
    }
}

impl Drop for Own {
    fn drop(&mut self) {
        docker(&["rmi", &self.0]);
    }
}

/// Runs one trial in the campaign's store, and checks that nothing is left.
#[track_caller]
fn trial(campaign: &Campaign, flags: &str, code: i32) -> String {
    let (ended, said) = campaign.0.run(&format!("test {flags} --store ."));
    assert_eq!(ended, Some(code), "{said}");
    assert_eq!(campaign.objects(), "");
    said
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_known_system_in_an_image_is_valid_under_faults() {
    let (Some(_images), _turn) = (Images::make(), turn()) else { return };
    let faults = schedule(&[(1, 2, "partition = { cut = 'n1|n2,n3' }"), (4, 1, "kill = { nodes = 'n1' }")]);
    // Random faults beside these could leave the cluster without a quorum for the whole trial.
    let keys = "system = 'etcd'\nnemesis = 'none'\ntime-limit = '8s'\nrate = 100";
    let campaign = Campaign::new(&format!("{keys}\n{faults}"));
    trial(&campaign, &format!("campaign.toml --image {}", image("etcd")), 0);
    assert_hits(&campaign.trial(), &["partition", "kill"]);
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_stock_redis_is_not_blamed_for_the_loss_that_it_documents() {
    let (Some(_images), _turn) = (Images::make(), turn()) else { return };
    if !crate::common::is_here("redis-server") {
        return;
    }
    let redis = image("redis");
    let mut script = std::process::Command::new(format!("{}/image.sh", super::EXAMPLE));
    assert!(
        script.args([&redis, "redis-server", "redis-cli", "sh", "grep", "head"]).status().unwrap().success()
    );
    let keys = "system = 'redis'\nworkload = 'set'\nnemesis = 'none'\ntime-limit = '4s'\n\
                cluster.compose = { file = 'f.yaml', nodes = ['db'] }";
    let campaign = Campaign::new(&format!("{keys}\n{}", schedule(&[(1, 1, "kill = { nodes = 'db' }")])));
    let start_with = |flags: &str| {
        let command = format!("redis-server --protected-mode no --dir /tmp {flags}");
        let file = format!("services: {{ db: {{ image: '{redis}', command: '{command}' }} }}");
        fs::write(campaign.0.0.join("f.yaml"), file).unwrap();
    };
    start_with("");
    assert!(trial(&campaign, "campaign.toml", 2).contains("containers.configured"));
    trial(&campaign, "campaign.toml --set containers.configured=true", 1);
    start_with("--appendonly yes --appendfsync always");
    trial(&campaign, "campaign.toml", 0);
    super::docker(&["rmi", &redis]);
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_etcd_is_valid_in_an_image_unless_reads_are_serializable() {
    let (Some(_images), _turn) = (Images::make(), turn()) else { return };
    let (campaign, flags) = (Campaign::new(""), format!("--system etcd --image {}", image("etcd")));
    refused(
        &campaign.0,
        "test --system etcd --image test-elenchus-absent",
        "run `docker pull test-elenchus-absent`",
    );
    refused(&campaign.0, &format!("test {flags} --nemesis defragment"), "the fault `defragment` needs sh");

    let said = trial(&campaign, &flags, 0);
    assert!(said.contains("server: etcd Version"), "{said}");
    assert_hits(&campaign.trial(), &["partition", "kill", "pause"]);
    assert!(json(&campaign.trial().join("compose/images.json"))["containers"][0]["image-id"].is_string());

    let said = trial(&campaign, &format!("{flags} --variant serializable-reads"), 1);
    Verdicts::of(&campaign.trial()).expect_anomaly("linearizability", "stale-read");
    assert!(said.contains(&format!("--image {}", image("etcd"))), "{said}");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_cockroachdb_is_valid_in_an_image() {
    let (Some(_images), _turn) = (Images::make(), turn()) else { return };
    let Some(own) = Own::of(&["cockroach", "sh", "grep", "sleep"]) else { return };
    let campaign = Campaign::new("");
    trial(&campaign, &format!("--system cockroachdb --image {}", own.0), 0);
    assert_hits(&campaign.trial(), &["partition", "kill", "pause"]);
}

/// It has files, install steps, two stages, and two containers for each node.
#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_sentinel_failover_in_an_image_loses_writes() {
    let (Some(_images), _turn) = (Images::make(), turn()) else { return };
    let Some(own) = Own::of(&["redis-server", "sh", "bash", "awk", "grep"]) else { return };
    let campaign = Campaign::new("");
    let said = trial(&campaign, &format!("--system redis --variant sentinel --image {}", own.0), 1);
    assert!(said.contains("containers: 6"), "{said}");
    Verdicts::of(&campaign.trial()).expect_anomaly("set-full", "lost");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_draft_runs_as_it_is_and_through_its_proxy() {
    let (Some(_images), _turn) = (Images::make(), turn()) else { return };
    let campaign = Campaign::new("");
    let gateway = "  lb:\n    image: IMAGE\n    depends_on: [etcd1, etcd2, etcd3]\n    command: etcd gateway start --listen-addr=0.0.0.0:9 --retry-delay=1s \
                   --endpoints=etcd1:2379,etcd2:2379,etcd3:2379\n\nvolumes:\n  data1";
    let file =
        fs::read_to_string(format!("{EXAMPLE}/compose.yaml")).unwrap().replace("volumes:\n  data1", gateway);
    let file = file.replace("${ETCD_IMAGE:-etcd:local}", "IMAGE").replace("IMAGE", &image("etcd"));
    fs::write(campaign.0.0.join("f.yaml"), file).unwrap();
    let (code, said) = campaign.0.run("init --compose f.yaml -o c.toml");
    assert_eq!(code, Some(0), "{said}");
    let nodes = json!(["etcd1", "etcd2", "etcd3"]);
    assert_eq!(plan(&campaign.0, "--system etcd --compose f.yaml")["nodes"], nodes);
    trial(&campaign, "c.toml --nemesis kill --time-limit 10s", 0);

    let draft = fs::read_to_string(campaign.0.0.join("c.toml")).unwrap();
    let roles = format!("[cluster.role]\ndb.nodes = {nodes}\nbalancer");
    let draft =
        draft.replacen("\nnodes =", "\n# nodes =", 1).replace("# balancer", &roles).replace("PORT", "9");
    fs::write(campaign.0.0.join("c.toml"), draft).unwrap();
    trial(&campaign, "c.toml --nemesis kill,partition --timeout 1s", 0);
    assert!(proofs(&campaign.trial(), "kill").iter().all(|(text, _)| !text.contains("balancer")));
}
