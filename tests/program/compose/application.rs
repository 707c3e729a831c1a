//! A command as the workload, with the application and its database in the compose file of `examples/your-tests`.

use super::{Campaign, Images, docker, image};
use crate::common::live::{is_root, turn};
use crate::common::parallel::all_at_once;
use crate::common::verdicts::Verdicts;
use crate::common::{events, is_here, json, skip, text};
use std::fs;
use std::process::Command;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples");
/// The example's way to take a job that may be lost, and the one that leaves it in the queue.
const UNSAFE: &str = "LPOP jobs";
const SAFE: &str = "LINDEX jobs 0";

/// The image of both services.
struct Receipts {
    name: String,
    _engine: Images,
}

impl Receipts {
    /// `None` without an engine or Redis.
    fn make(test: &str) -> Option<Receipts> {
        let engine = Images::make()?;
        is_here("redis-server").then_some(())?;
        let name = image(test);
        let programs = ["redis-server", "redis-cli", "sh", "grep", "head", "sleep"];
        let made =
            Command::new(format!("{EXAMPLES}/compose/image.sh")).arg(&name).args(programs).output().unwrap();
        assert!(made.status.success(), "{made:?}");
        Some(Receipts { name, _engine: engine })
    }

    /// The example's files, with a campaign that ends with this text.
    fn campaign(&self, take: &str, rest: &str) -> Campaign {
        let image = &self.name;
        let campaign = Campaign::new(&format!(
            "system = 'redis'\n[cluster.compose]\nfile = 'compose.yaml'\nenv = {{ IMAGE = '{image}', TAKE = '{take}' }}\n{rest}"
        ));
        for file in ["compose.yaml", "worker.sh", "test.sh"] {
            fs::copy(format!("{EXAMPLES}/your-tests/compose/{file}"), campaign.0.0.join(file)).unwrap();
        }
        campaign
    }

    /// Runs the example's test with a fault at a call of the worker, and checks that nothing is left.
    #[track_caller]
    fn with_fault(&self, take: &str, (action, place): (&str, &str), code: i32) -> Verdicts {
        let fault = format!("{{ action = '{action}', caller = 'worker', {place} }}");
        let campaign = self.campaign(take, &format!("[application]\ncall-faults = [{fault}]"));
        expect(&campaign, "-- ./test.sh", code);
        assert!(
            events(&campaign.trial()).iter().any(|event| event["f"] == "call-fault"),
            "{action} has not hit"
        );
        Verdicts::of(&campaign.trial())
    }
}

impl Drop for Receipts {
    fn drop(&mut self) {
        docker(&["rmi", &self.name]);
    }
}

#[track_caller]
fn expect(campaign: &Campaign, flags: &str, code: i32) -> String {
    let _turn = turn();
    let (ended, said) = campaign.0.run(&format!("test campaign.toml --store . {flags}"));
    assert_eq!(ended, Some(code), "{said}");
    assert_eq!(campaign.objects(), "");
    said
}

#[test]
#[ignore = "slow: the gate runs it, also on Podman"]
fn gate_only_on_each_engine_a_service_that_loses_a_job_fails_and_one_that_keeps_it_passes() {
    let Some(receipts) = Receipts::make("receipts") else { return };
    let loses_it = || {
        _ = receipts
            .with_fault(UNSAFE, ("lose-reply", "call = 'LPOP jobs', reply = 'value'"), 1)
            .expect("command", "invalid")
    };
    let survives_a_kill = || {
        _ = receipts
            .with_fault(SAFE, ("kill-caller", "call = 'LINDEX jobs', reply = 'value'"), 0)
            .expect("command", "valid")
    };
    let survives_a_restart =
        || _ = receipts.with_fault(SAFE, ("restart", "call = 'SET receipt:#'"), 0).expect("command", "valid");
    all_at_once(&[&loses_it, &survives_a_kill, &survives_a_restart]);
}

#[test]
#[ignore = "slow: the gate runs it, also on Podman"]
fn gate_only_on_each_engine_other_users_and_containers_cannot_reach_the_servers() {
    if !is_root() {
        return skip("root", "only root can connect as another user");
    }
    let Some(receipts) = Receipts::make("fence") else { return };
    let mut campaign = receipts.campaign(SAFE, "");
    fs::write(
        campaign.0.0.join("wait.sh"),
        "./test.sh && echo ready && until [ -e done ]; do sleep 0.1; done",
    )
    .unwrap();
    let _turn = turn();
    campaign.start_with(&["--", "sh", "wait.sh"]);
    campaign.await_text("logs/command/output.log", "ready");

    let project = json(&campaign.trial().join("compose/images.json"))["project"].clone();
    let project = project.as_str().unwrap();
    let of_redis = "--format={{range .NetworkSettings.Networks}}{{.IPAddress}} {{.Gateway}}{{end}}";
    let addresses = docker(&["inspect", of_redis, &format!("{project}-redis-1")]);
    let (server, gateway) = addresses.trim().split_once(' ').unwrap();
    let answers = |before: &[&str], host: &str, port: &str| {
        let ping = Command::new(before[0])
            .args(&before[1..])
            .args(["redis-cli", "-h", host, "-p", port, "PING"])
            .output();
        ping.unwrap().stdout == b"PONG\n"
    };
    assert!(answers(&["env"], server, "6379"));
    assert!(!answers(&["setpriv", "--reuid=65534"], server, "6379"));

    let listeners = text(&Command::new("ss").args(["-Hltn", "src", gateway]).output().unwrap().stdout);
    let mut ports =
        listeners.split_whitespace().filter_map(|word| word.strip_prefix(gateway)?.strip_prefix(':'));
    let worker = format!("{project}-worker-1");
    let network = format!("--network={project}_default");
    // Podman's DNS server listens there too, and so may a trial that had this subnet a moment ago.
    let is_forwarded = |port: &&str| *port != "53" && answers(&["docker", "exec", &worker], gateway, port);
    let forwarded =
        ports.find(is_forwarded).unwrap_or_else(|| panic!("no port admits the worker: {listeners}"));
    let stranger = ["docker", "run", "--rm", &network, &receipts.name];
    assert!(answers(&stranger, server, "6379") && !answers(&stranger, gateway, forwarded));

    fs::write(campaign.0.0.join("done"), "").unwrap();
    campaign.finish(0);
    let tables = text(&Command::new("nft").args(["list", "tables"]).output().unwrap().stdout);
    assert!(!tables.contains(project), "{tables}");
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_fixture_gets_the_services_and_a_job_that_needs_a_worker_is_refused() {
    let Some(receipts) = Receipts::make("fixture") else { return };
    let campaign = receipts.campaign(SAFE, "");
    let script =
        "set -e; elenchus fault kill worker; if ./test.sh; then exit 1; fi; elenchus fault heal; ./test.sh";
    fs::write(campaign.0.0.join("faults.sh"), script).unwrap();
    let turn = turn();
    let (ended, said) = campaign.0.run("up campaign.toml --store . -- sh faults.sh");
    drop(turn);
    assert_eq!(ended, Some(0), "{said}");

    let file = campaign.0.0.join("compose.yaml");
    let seed =
        format!("  seed: {{ image: '{}', command: 'true', depends_on: [worker] }}\n  worker:", receipts.name);
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("  worker:", &seed)).unwrap();
    let (ended, said) = campaign.0.run("test campaign.toml --store . -- ./test.sh");
    assert!(ended == Some(254) && said.contains("seed depends on the worker worker"), "{said}");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_trial_says_so_if_its_faults_cannot_reach_the_calls_or_the_data() {
    let Some(receipts) = Receipts::make("unreached") else { return };
    let with = |old: &str, new: &str, rest: &str| {
        let campaign = receipts.campaign(SAFE, rest);
        let file = campaign.0.0.join("compose.yaml");
        fs::write(&file, fs::read_to_string(&file).unwrap().replace(old, new)).unwrap();
        fs::write(campaign.0.0.join("ping.sh"), "redis-cli -e -u \"$REDIS_URL\" PING").unwrap();
        campaign
    };
    let idle_worker =
        with("sh /worker.sh", "sh -c 'while sleep 1; do :; done'", "[application]\ncall-faults = []");
    let said = expect(&idle_worker, "-- sh ping.sh", 0);
    assert!(said.contains("no call of worker passed through the proxy"), "{said}");

    let power = "--nemesis power --time-limit 6s --nemesis-interval 1s -- sh ping.sh";
    let data_elsewhere = with("--dir /data", "--dir /tmp", "");
    expect(&data_elsewhere, power, 2);
    Verdicts::of(&data_elsewhere.trial()).expect("faults", "unknown");
    expect(&with("", "", ""), power, 0);
}
