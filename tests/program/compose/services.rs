//! What surrounds the nodes: other services, other people's containers, images and restarts.

use super::{Campaign, ETCD, Images, assert_hits, docker, image, schedule};
use crate::common::live::turn;
use crate::common::verdicts::Verdicts;
use crate::common::{events, json};
use std::fs;

/// One etcd node that listens on this port.
fn etcd(port: u16) -> String {
    format!(
        "etcd --data-dir /data --listen-client-urls http://0.0.0.0:{port} --advertise-client-urls http://db:{port}"
    )
}

/// A campaign for a compose file, in which `IMAGE` has etcd and bash.
fn campaign(top: &str, compose: &str, file: &str) -> Campaign {
    let campaign = Campaign::new(&format!(
        "rate = 20\nok-min = '1%'\ntimeout = '2s'\n{top}\n[cluster]\n{ETCD}\n[cluster.compose]\nfile = 'compose.yaml'\n{compose}"
    ));
    fs::write(campaign.0.0.join("compose.yaml"), file.replace("IMAGE", &image("etcd"))).unwrap();
    campaign
}

/// A container that is not a trial's, with its network and volume of the same name.
struct Theirs(String);

impl Drop for Theirs {
    fn drop(&mut self) {
        docker(&["rm", "--force", &self.0]);
        docker(&["network", "rm", &self.0]);
        docker(&["volume", "rm", &self.0]);
    }
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_trial_that_could_harm_others_or_mislead_is_refused() {
    let Some(_images) = Images::make() else { return };
    let name = format!("test-elenchus-shop-{}", std::process::id());
    docker(&["network", "create", &name]);
    let _theirs = Theirs(name.clone());
    let (volume, image) = (format!("--volume={name}:/data"), image("etcd"));
    docker(&[
        "run",
        "-d",
        "--name",
        &name,
        "--network",
        &name,
        "--network-alias=store",
        &volume,
        &image,
        "sleep",
        "600",
    ]);
    let shared = format!(
        "networks: {{ theirs: {{ external: true, name: {name} }} }}\nvolumes: {{ theirs: {{ name: {name} }} }}"
    );
    for (keys, refusal) in [
        ("image: IMAGE, networks: { theirs: { aliases: [store] } }", Some("also answers to `store`")),
        ("image: IMAGE, volumes: ['theirs:/data']", Some("uses the volume")),
        ("image: IMAGE, tmpfs: /data", Some("has /data on tmpfs")),
        ("image: test-elenchus-absent, profiles: [all]", Some("has no image")),
        ("image: IMAGE, networks: [theirs], volumes: ['theirs:/data:ro'], tmpfs: /run", None),
    ] {
        let file = format!("services: {{ db: {{ {keys} }} }}\n{shared}");
        let campaign = campaign("nemesis = 'kill'", "nodes = ['db']\nenv.COMPOSE_PROFILES = 'all'", &file);
        let (_, said) = campaign.0.run("doctor -v campaign.toml");
        let Some(refusal) = refusal else {
            assert!(said.contains("none shares a name") && !said.contains("on tmpfs"), "{said}");
            continue;
        };
        assert!(said.contains(refusal), "{said}");
        let (code, said) = campaign.0.run("test campaign.toml --store .");
        assert!(code == Some(254) && said.contains(refusal) && campaign.0.current().is_none(), "{said}");
    }
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_trial_changes_only_copies_of_the_users_files_and_volumes() {
    let (Some(_images), _turn) = (Images::make(), turn()) else { return };
    let name = format!("test-elenchus-kept-{}", std::process::id());
    docker(&["network", "create", &name]);
    let _theirs = Theirs(name.clone());
    let volume = format!("--volume={name}:/kept");
    let image = image("etcd");
    docker(&[
        "run",
        "--name",
        &name,
        "--network=none",
        &volume,
        &image,
        "bash",
        "-c",
        "echo mine > /kept/row",
    ]);
    // The job fails unless it sees the user's files, and the reader unless it sees what the job wrote.
    let file = format!(
        "services:\n  job:\n    image: IMAGE\n    volumes: ['.:/app', './app.conf:/conf', 'kept:/kept']\n    \
         command: [bash, -ec, 'for f in /app/src/main /conf /kept/row; do [ $$(<$$f) = mine ]; echo new > $$f; done']\n  \
         reader:\n    image: IMAGE\n    volumes: ['./src:/src:ro', 'kept:/kept:ro']\n    \
         depends_on: {{ job: {{ condition: service_completed_successfully }} }}\n    \
         command: [bash, -ec, '[ $$(</src/main)$$(</kept/row) = newnew ]']\n  \
         db: {{ image: IMAGE, command: '{}', volumes: ['./data:/data'] }}\n\
         volumes: {{ kept: {{ external: true, name: {name} }} }}",
        etcd(2379)
    );
    let top = format!("time-limit = '10s'\nnemesis = 'none'\n{}", schedule(&[(1, 1, "kill.nodes = 'db'")]));
    let mut campaign = campaign(&top, "nodes = ['db']\none-shot = ['job', 'reader']", &file);
    let project = campaign.0.0.clone();
    fs::create_dir(project.join("src")).unwrap();
    let files = ["src/main", "app.conf"].map(|file| project.join(file));
    files.iter().for_each(|file| fs::write(file, "mine").unwrap());

    campaign.start();
    campaign.finish(0);
    assert_eq!(files.map(|file| fs::read_to_string(file).unwrap()), ["mine", "mine"]);
    assert!(!project.join("data").exists());
    let row = docker(&["run", "--rm", "--network=none", &volume, &image, "bash", "-c", "echo $(</kept/row)"]);
    assert_eq!(row.trim(), "mine");

    // A sparse file is enough to exceed the limit.
    fs::File::create(project.join("huge")).unwrap().set_len(3 << 30).unwrap();
    let (code, said) = campaign.0.run("test campaign.toml --store .");
    assert!(code == Some(255) && said.contains("2 GiB") && said.contains("`write-through`"), "{said}");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_companion_restarts_with_its_node_and_the_crash_of_a_service_is_reported() {
    let (Some(_images), _turn) = (Images::make(), turn()) else { return };
    // Clients reach the node only through its companion. The image is in no registry, so pulling it would fail.
    let file = format!(
        "services:\n  db: {{ image: IMAGE, pull_policy: always, command: '{}', volumes: ['data:/data'] }}\n  \
         front:\n    image: IMAGE\n    network_mode: service:db\n    restart: always\n    \
         command: etcd gateway start --endpoints 127.0.0.1:3379 --listen-addr 0.0.0.0:2379 --retry-delay 1s\n  \
         worker:\n    image: IMAGE\n    volumes: ['./signals:/signals:ro']\n    \
         command: [bash, -c, 'until test -e /signals/crash; do sleep 0.2; done; echo no luck; exit 5']\n\
         volumes: {{ data: {{ driver_opts: {{ type: none, o: bind, device: DATA }} }} }}",
        etcd(3379)
    );
    let data = tempfile::tempdir().unwrap();
    let top = format!(
        "time-limit = '8s'\non-crash = 'fail'\nrequire-recovery = true\n{}",
        schedule(&[(2, 1, "kill.nodes = 'db'")])
    );
    let file = file.replace("DATA", data.path().to_str().unwrap());
    let mut campaign = campaign(&top, "nodes = ['db']\none-shot = []\nwrite-through = ['data']", &file);
    fs::create_dir(campaign.0.0.join("signals")).unwrap();
    campaign.start();
    campaign.await_text("history.jsonl", "\"f\":\"kill\"");
    fs::write(campaign.0.0.join("signals/crash"), "").unwrap();
    let said = campaign.finish(1);
    assert!(said.contains("worker exited unexpectedly") && said.contains("`no luck`"), "{said}");
    assert!(!said.contains("front exited"), "{said}");
    let verdicts = Verdicts::of(&campaign.trial());
    assert_eq!(verdicts.all().iter().filter(|it| it["validity"] == "invalid").count(), 1, "{said}");
    assert!(said.contains("trials write to volumes (data)"), "{said}");
    assert_eq!(json(&campaign.trial().join("trial.json"))["wiped"], false);
    let events = events(&campaign.trial());
    let healed = events.iter().position(|it| it["f"] == "kill" && it["value"]["phase"] == "healed").unwrap();
    assert!(events[healed..].iter().any(|it| it["type"] == "ok" && it["f"] == "read"), "{said}");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_no_packet_crosses_a_partition_when_a_node_restarts() {
    let (Some(_images), _turn) = (Images::make(), turn()) else { return };
    let net = format!("10.214.{}", std::process::id() % 256);
    // The listener prints how many datagrams it has received since its start.
    let file = format!(
        "services:\n  db: {{ image: IMAGE, command: '{}' }}\n  \
         sender:\n    image: IMAGE\n    \
         command: [bash, -c, 'while sleep 0.05; do echo >/dev/udp/{net}.9/9; done']\n  \
         listener:\n    image: IMAGE\n    networks: {{ default: {{ ipv4_address: {net}.9 }} }}\n    \
         command: [bash, -c, 'echo start; while sleep 0.5; do while read a b c d; do [[ $$a$$b = Udp:[0-9]* ]] && echo got $$c; done </proc/net/snmp; done']\n\
         networks: {{ default: {{ ipam: {{ config: [{{ subnet: {net}.0/24 }}] }} }} }}",
        etcd(2379)
    );
    let faults = schedule(&[
        (1, 500, "partition.cut = 'listener|sender'"),
        (1, 500, "packets = { nodes = 'listener', mode.delay = '50ms' }"),
        (4, 16, "kill.nodes = 'listener'"),
        // The sender forgets the listener's MAC address, so its packets wait for an ARP reply.
        (6, 1, "kill.nodes = 'sender'"),
    ]);
    let nodes = "nodes = ['db', 'sender', 'listener']\nclients = ['db']";
    let mut campaign = campaign(&format!("time-limit = '600s'\n{faults}"), nodes, &file);
    campaign.start();
    campaign.await_text("history.jsonl", "listener: restarted");
    std::thread::sleep(std::time::Duration::from_secs(3));
    let project = json(&campaign.trial().join("compose/images.json"))["project"].clone();
    let labels = [format!("project={}", project.as_str().unwrap()), "service=listener".into()];
    let [project, service] = labels.map(|label| format!("--filter=label=com.docker.compose.{label}"));
    let output = docker(&["logs", docker(&["ps", "-q", &project, &service]).trim()]);
    let (before, after) = output.rsplit_once("start\n").unwrap();
    assert!(before.lines().any(|line| line.starts_with("got") && line != "got 0"), "{output}");
    assert!(!after.is_empty() && after.lines().all(|line| line == "got 0"), "{output}");
    assert_hits(&campaign.trial(), &["kill"]);
}
