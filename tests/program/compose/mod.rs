//! Clusters of a compose file. The images are made from local files, so no registry is needed.
//!
//! `tests/docker.sh run COMMAND…` gives these tests a private engine.

mod application;
mod data;
mod known;
mod own_image;
mod services;

use crate::common::live::{signal, turn};
use crate::common::verdicts::Verdicts;
use crate::common::{
    Store, events, is_here, json, processes_naming, program, program_command, proofs, refused, skip, text,
};
use nix::sys::signal::Signal;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/compose");
const ETCD: &str = "client = { kind = 'etcd' }\nports = { client = 2379 }";

/// How many tests use the images.
static USERS: Mutex<usize> = Mutex::new(0);

/// The use of the images. The last test removes them, and that of the sidecars.
struct Images;

impl Images {
    /// `None` without an engine.
    fn make() -> Option<Images> {
        let run = |words: &[&str]| {
            let output = Command::new(words[0]).args(&words[1..]).output().ok();
            output.filter(|output| output.status.success()).map(|output| text(&output.stdout))
        };
        let works = |words: &[&str]| run(words).is_some();
        let is_usable = |info: String| !info.contains("rootless") && !info.contains("Docker Desktop");
        if !run(&["docker", "info"]).is_some_and(is_usable)
            || !works(&["docker", "compose", "version"]) && !works(&["docker-compose", "version"])
        {
            skip("docker", "there is no rootful Docker engine with Compose");
            return None;
        }
        (is_here("etcd") && is_here("etcdctl")).then_some(())?;
        let mut users = users();
        if *users == 0 {
            let script = format!("{EXAMPLE}/image.sh");
            assert!(works(&[&script, &image("etcd"), "etcd", "etcdctl", "bash", "sleep"]));
            assert!(works(&[&script, &image("node"), program()]));
        }
        *users += 1;
        Some(Images)
    }
}

impl Drop for Images {
    fn drop(&mut self) {
        let mut users = users();
        *users -= 1;
        if *users == 0 {
            let sidecars = docker(&["images", "--format", "{{.Repository}}:{{.Tag}}", "elenchus-sidecar"]);
            let _ = Command::new("docker")
                .args(["rmi", &image("etcd"), &image("node")])
                .args(sidecars.lines())
                .output();
        }
    }
}

fn users() -> MutexGuard<'static, usize> {
    USERS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn image(name: &str) -> String {
    format!("test-elenchus-{name}:{}", std::process::id())
}

fn docker(arguments: &[&str]) -> String {
    let output = Command::new("docker").args(arguments).output().expect("docker runs");
    assert!(output.status.success() || std::thread::panicking(), "{arguments:?}: {}", text(&output.stderr));
    text(&output.stdout)
}

/// A campaign in its own store. Dropping it removes what a failed test has left.
struct Campaign(Store, Option<Child>);

impl Campaign {
    fn new(text: &str) -> Campaign {
        let store = Store::new("compose");
        fs::write(store.0.join("campaign.toml"), text).unwrap();
        Campaign(store, None)
    }

    /// The example's cluster, with these keys at the top, in `[cluster]` and in `[cluster.compose]`.
    fn etcd(top: &str, cluster: &str, compose: &str) -> Campaign {
        Campaign::new(&format!(
            "rate = 100\nconcurrency = '2n'\nok-min = '1%'\ntimeout = '1s'\n{top}\n[cluster]\n{cluster}\n\
             [cluster.compose]\nfile = '{EXAMPLE}/compose.yaml'\nnodes = ['etcd1', 'etcd2', 'etcd3']\n\
             env.ETCD_IMAGE = '{}'\n{compose}",
            image("etcd")
        ))
    }

    fn start(&mut self) {
        self.start_with(&[]);
    }

    fn start_with(&mut self, more: &[&str]) {
        let output = fs::File::create(self.0.0.join("output")).unwrap();
        let mut command = program_command();
        command.args(["test", "campaign.toml", "--store", "."]).args(more).current_dir(&self.0.0);
        self.1 = Some(command.stdout(output.try_clone().unwrap()).stderr(output).spawn().unwrap());
    }

    /// Waits for the trial's end, checks that nothing is left, and returns what it printed.
    #[track_caller]
    fn finish(&mut self, code: i32) -> String {
        let status = self.1.take().unwrap().wait().unwrap();
        let said = fs::read_to_string(self.0.0.join("output")).unwrap();
        assert_eq!(status.code(), Some(code), "{said}");
        assert_eq!(self.objects(), "");
        said
    }

    /// Kills the program, and waits until the process of its trial has followed.
    fn kill(&mut self) {
        let Some(mut child) = self.1.take() else { return };
        let _ = child.kill().and_then(|()| child.wait());
        let parent = format!("--parent {} ", child.id());
        while !processes_naming(&parent).is_empty() {
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    fn trial(&self) -> PathBuf {
        self.0.current().expect("a trial has begun")
    }

    /// The containers, networks and volumes that are named after the trial's project.
    fn objects(&self) -> String {
        let record = json(&self.trial().join("compose/images.json"));
        let name = format!("--filter=name={}", record["project"].as_str().unwrap());
        [["ps", "-a"], ["network", "ls"], ["volume", "ls"]]
            .map(|[kind, all]| docker(&[kind, all, "-q", &name]))
            .concat()
    }

    #[track_caller]
    fn await_text(&self, file: &str, awaited: &str) {
        let began = Instant::now();
        while !self
            .0
            .current()
            .and_then(|it| fs::read_to_string(it.join(file)).ok())
            .is_some_and(|it| it.contains(awaited))
        {
            assert!(began.elapsed() < Duration::from_secs(120), "{file} lacks {awaited}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

impl Drop for Campaign {
    fn drop(&mut self) {
        self.kill();
        self.0.run("heal --store .");
    }
}

/// `[[schedule]]` for faults, each with its start and duration in seconds.
fn schedule(faults: &[(u32, u32, &str)]) -> String {
    let table = |(at, lasts, fault): &(u32, u32, &str)| {
        format!("[[schedule]]\nat = '{at}s'\nfor = '{lasts}s'\nfault = {{ {fault} }}\n")
    };
    faults.iter().map(table).collect()
}

#[track_caller]
fn assert_hits(trial: &Path, kinds: &[&str]) {
    for kind in kinds {
        let proofs = proofs(trial, kind);
        assert!(proofs.iter().any(|(_, hit)| *hit), "{kind}: {proofs:?}");
    }
}

#[test]
fn what_containers_cannot_do_is_refused_before_anything_starts() {
    let cases = [
        ("nemesis = 'membership'", "", "", "`cluster.membership` is missing"),
        ("nemesis = 'upgrade'", "upgrade.rollback = true", "", "pass their new image to --upgrade-to"),
        ("nodes = 5", "", "", "`nodes` in [cluster.compose]"),
        ("[nemesis.own]\ninject = 'true'\nrestart = true", "", "", "must be running"),
        ("", "command = ['etcd']", "", "the compose file says"),
        ("", "external = true", "", "cannot be combined"),
        ("", "", "clients = ['web']", "`web` is not in `nodes`: add it there if it should get faults"),
        ("", "", "overrides = ['absent.yaml']", "absent.yaml: No such file"),
    ];
    for (top, cluster, compose, words) in cases {
        let campaign = Campaign::etcd(top, &format!("{ETCD}\n{cluster}"), compose);
        refused(&["plan", campaign.0.0.join("campaign.toml").to_str().unwrap()], &[words]);
    }
}

#[test]
fn test_and_doctor_say_that_the_engine_is_missing() {
    let campaign = Campaign::etcd("", ETCD, "");
    let host = format!("unix://{}/absent.sock", campaign.0.0.display());
    for (verb, code) in [("test", 254), ("doctor", 1)] {
        let mut command = program_command();
        command.args([verb, "campaign.toml"]).current_dir(&campaign.0.0).env("DOCKER_HOST", &host);
        let output = command.output().unwrap();
        let said = text(&output.stdout) + &text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{said}");
        assert!(said.contains(&host) && said.contains("start Docker"), "{said}");
    }
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_faults_hit_an_image_without_a_shell() {
    let (Some(_images), _turn) = (Images::make(), turn()) else { return };
    let mut faults = vec![
        (3, 8, "packets = { nodes = 'all', mode = { delay = '5ms' } }"),
        (3, 8, "connections = { nodes = 'all', mode = { drop-reply = '10%' } }"),
        (3, 8, "resources = { nodes = ['n1', 'n3'], limit = { cpu = '1%' } }"),
        (3, 8, "partition = { cut = 'n3|n1,n2', mode = 'reset' }"),
        (4, 1, "pause = { nodes = 'n1' }"),
        (5, 1, "kill = { nodes = 'n2' }"),
    ];
    // Podman refuses limits.
    let has_limits = !docker(&["version"]).contains("Podman");
    faults.retain(|(_, _, fault)| has_limits || !fault.starts_with("resources"));
    let kinds = Vec::from_iter(faults.iter().filter_map(|(_, _, fault)| fault.split(' ').next()));
    let faults = schedule(&faults);
    let mut campaign = Campaign::new(&format!(
        "time-limit = '13s'\ntimeout = '1s'\nok-min = '1%'\n{faults}[cluster]\nports.client = 7000\nclient.kind = 'bundled'\n\
         [cluster.compose]\nfile = '{}/tests/program/compose/bundled.yaml'\nnodes = ['n1', 'n2', 'n3']\n\
         env = {{ IMAGE = '{}', NET = '10.213.{}' }}",
        env!("CARGO_MANIFEST_DIR"),
        image("node"),
        std::process::id() % 256,
    ));
    campaign.start();
    let said = campaign.finish(0);
    assert!(said.contains("fixes subnets"), "{said}");
    assert_hits(&campaign.trial(), &kinds);
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_two_etcd_trials_run_beside_each_other_and_a_partition_outlasts_kills() {
    let (Some(_images), _turn) = (Images::make(), turn()) else { return };
    let faults = schedule(&[
        (3, 11, "partition = { cut = 'etcd1|etcd2,etcd3' }"),
        (3, 9, "clock = { nodes = 'etcd3', skew = { bump = '30s' } }"),
        (3, 9, "mark = { nodes = 'etcd3' }"),
        (5, 1, "kill = { nodes = ['etcd1', 'etcd2'] }"),
    ]);
    let mark = "[nemesis]\nfaults = 'none'\n[nemesis.mark]\ninject = ['etcdctl', 'version']\nheal = ['etcd', '--version']";
    let mut valid = Campaign::etcd(&format!("time-limit = '15s'\n{mark}\n{faults}"), ETCD, "");
    let faults = schedule(&[(1, 6, "partition = { cut = 'etcd1|etcd2,etcd3' }")]);
    let serializable = "client = { kind = 'etcd', serializable = true }\nports.client = 2379";
    let mut stale = Campaign::etcd(&format!("time-limit = '8s'\n{faults}"), serializable, "");
    valid.start();
    stale.start();
    stale.finish(1);
    Verdicts::of(&stale.trial()).expect("linearizability", "invalid");
    valid.finish(0);

    let trial = valid.trial();
    assert_hits(&trial, &["partition", "clock", "mark", "kill"]);
    // Nothing that the clients of etcd1 have invoked since the cut can succeed until it heals.
    let events = events(&trial);
    let phase =
        |phase: &str| events.iter().position(|it| it["f"] == "partition" && it["value"]["phase"] == phase);
    let mut invoked = BTreeSet::new();
    for event in &events[phase("injected").unwrap()..phase("heal").unwrap()] {
        let Some(process) = event["process"].as_u64().filter(|process| process % 3 == 0) else { continue };
        assert!(event["type"] != "ok" || !invoked.contains(&process), "{event}");
        invoked.extend((event["type"] == "invoke").then_some(process));
    }
    assert!(!invoked.is_empty());

    assert!(
        fs::read_to_string(trial.join("logs/etcd1/output.log")).unwrap().matches("etcd Version").count() == 2
    );
    assert!(json(&trial.join("compose/images.json"))["containers"][0]["image-id"].is_string());
    let copy = fs::read_to_string(trial.join("compose/compose.yaml")).unwrap();
    assert!(copy.contains("data1:/data") && !copy.contains("example-cluster"), "{copy}");
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_hidden_crash_is_reported_and_only_the_trials_objects_are_removed() {
    let (Some(_images), _turn) = (Images::make(), turn()) else { return };
    let theirs = format!("test-elenchus-theirs-{}", std::process::id());
    docker(&[
        "run",
        "--detach",
        "--name",
        &theirs,
        "--network=none",
        "-v",
        &format!("{theirs}:/data"),
        &image("etcd"),
        "etcd",
    ]);
    let ending = std::panic::catch_unwind(|| {
        let faults = schedule(&[
            (1, 500, "pause = { nodes = 'etcd1' }"),
            (1, 500, "partition = { cut = 'etcd1|etcd2' }"),
        ]);
        let mut campaign =
            Campaign::etcd(&format!("time-limit = '600s'\n{faults}"), ETCD, "overrides = ['more.yaml']");
        let more = format!(
            "services:\n  seed:\n    image: {}\n    command: etcdctl --endpoints etcd1:2379 endpoint health\n    \
             depends_on: {{ etcd1: {{ condition: service_healthy }} }}\n    volumes: ['kept:/kept:ro']\n\
             volumes:\n  kept: {{ name: {theirs} }}\n",
            image("etcd")
        );
        fs::write(campaign.0.0.join("more.yaml"), more).unwrap();

        campaign.start();
        campaign.await_text("history.jsonl", "paused: container");
        let project = json(&campaign.trial().join("compose/images.json"))["project"].clone();
        let labels = [format!("project={}", project.as_str().unwrap()), "service=etcd2".into()];
        let [project, service] = labels.map(|label| format!("--filter=label=com.docker.compose.{label}"));
        docker(&["kill", docker(&["ps", "-q", &project, &service]).trim()]);
        campaign.await_text("history.jsonl", "\"f\":\"restart\"");
        signal(campaign.1.as_ref().unwrap().id(), Signal::SIGINT);
        let said = campaign.finish(2);
        assert!(said.contains("etcd2 exited unexpectedly") && said.contains("and was restarted"), "{said}");
        assert!(fs::read_to_string(campaign.trial().join("compose/seed.log")).unwrap().contains("healthy"));

        fs::remove_file(campaign.0.0.join("current")).unwrap();
        campaign.start();
        campaign.await_text("history.jsonl", "paused: container");
        campaign.kill();
        assert_ne!(campaign.objects(), "");
        let (code, said) = campaign.0.run("heal --store .");
        assert!(code == Some(0) && said.contains("remove the containers"), "{said}");
        assert_eq!(campaign.objects(), "");
    });
    let state =
        docker(&["inspect", "--type=container", "--format={{.State.Status}} {{.RestartCount}}", &theirs]);
    docker(&["rm", "--force", &theirs]);
    docker(&["volume", "rm", &theirs]);
    assert!(ending.is_ok() && state.trim() == "running 0", "{state}");
}

#[test]
#[ignore = "needs Docker: .ci/full runs it"]
fn full_only_the_guides_to_containers_end_as_they_show() {
    if let Some(_images) = Images::make() {
        crate::docs::walkthroughs::follow_guides(true);
    }
}
