//! Trials through the relay: they find violations, invent none, and leave nothing behind.

use super::setups::Lab;
use super::testbed::{Testbed, eventually};
use crate::common::verdicts::Verdicts;
use crate::common::{events, proofs, text};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

super::on_hosts! {
    #[ignore = "slow: the gate runs it"]
    gate_only_serializable_reads_are_invalid => stale_reads;
    #[ignore = "slow: the gate runs it"]
    gate_only_a_live_check_reaches_every_node => live_check;
    #[ignore = "slow: the full suite runs it"]
    full_only_no_fault_cuts_the_way_through_a_node => through_a_node;
    #[ignore = "slow: the full suite runs it"]
    full_only_a_killed_controller_leaves_nothing => killed_controller;
    #[ignore = "slow: the full suite runs it"]
    full_only_a_lost_bastion_leaves_nothing_and_blames_nobody => lost_bastion;
    #[ignore = "slow: the full suite runs it"]
    full_only_requests_in_a_broken_relay_are_indeterminate => broken_relay;
    #[ignore = "slow: the full suite runs it"]
    full_only_the_relay_excuses_silence_but_no_crash => excuses;
    #[ignore = "slow: the full suite runs it"]
    full_only_postgresql_runs_as_its_own_user_on_a_hardened_host => postgres;
}

const BASTION: usize = 5;
const LONG_FAULTS: &str = "time-limit = '150s'\nschedule = [{ at = '1s', for = '140s', fault.partition.cut = 'n1|n2,n3' }, \
                           { at = '1s', for = '140s', fault.pause.nodes = 'n1' }]";

fn write_campaign(testbed: &Testbed, keys: &str) {
    std::fs::write(
        testbed.folder.join("db.toml"),
        format!("system = 'etcd'\nrate = 50\nnemesis = 'none'\n{keys}"),
    )
    .unwrap();
}

/// Starts the campaign, and waits until its history has this text.
fn begin(lab: &Lab<'_>, awaited: &str) -> Child {
    let child = lab.elenchus("test db.toml --require-recovery").stdout(Stdio::piped()).spawn().unwrap();
    eventually("the trial has a directory", || lab.trial().exists());
    eventually(awaited, || lab.history().contains(awaited));
    child
}

fn expect_nothing_after_the_lease(lab: &Lab<'_>) {
    assert!(lab.leftovers().iter().any(|it| it.starts_with("table")));
    let deadline = Instant::now() + Duration::from_secs(80);
    while !lab.leftovers().is_empty() {
        assert!(Instant::now() < deadline, "{:?}", lab.leftovers());
        std::thread::sleep(Duration::from_secs(1));
    }
}

fn stale_reads(testbed: &Testbed) {
    let Some(lab) = Lab::new(testbed, "bastion") else { return };
    let logins =
        || std::fs::read_to_string(testbed.folder.join("sshd5.log")).unwrap().matches("Accepted").count();
    let before = logins();
    // A drawn partition may leave every node connected to the leader.
    let cut = "schedule = [{ at = '1s', for = '18s', fault.partition.cut = 'n1|n2,n3' }]";
    write_campaign(testbed, &format!("variant = 'serializable-reads'\ntimeout = '1s'\n{cut}"));
    lab.run("test db.toml --fail-fast --rate 200", 1);
    // If the two writes overlap, either read may be the stale one, and the class does not name it.
    Verdicts::of(&lab.trial()).expect("linearizability", "invalid");
    assert_eq!(logins() - before, 2, "the command and the trial's process each log in to the bastion once");
}

/// It connects to the addresses that it is given, and then to those that the members advertise.
fn live_check(testbed: &Testbed) {
    const CHECKER: &str = r#"
import json, sys, urllib.request
fetch = urllib.request.build_opener(urllib.request.ProxyHandler({})).open
given = ["http://" + node["addresses"]["client"] for node in json.load(sys.stdin)["nodes"]]
members = json.load(fetch(given[0] + "/v3/cluster/member/list", b"{}", 20))["members"]
urls = given + [member["clientURLs"][0] for member in members]
answers = [fetch(url + "/version", None, 20).read() for url in urls]
print(json.dumps({"verdict": "valid", "reason": f"{len(answers)} answers"}))
"#;
    let Some(lab) = Lab::new(testbed, "bastion") else { return };
    let checker = format!("name = 'members'\nlive = true\ncommand = ['python3', '-c', '''{CHECKER}''']");
    write_campaign(testbed, &format!("time-limit = '2s'\n[[checker]]\n{checker}"));
    lab.run("test db.toml", 0);
    assert_eq!(Verdicts::of(&lab.trial()).expect("members", "valid")["why"], "6 answers");
}

/// The first two faults outlast the relay's lease.
fn through_a_node(testbed: &Testbed) {
    let Some(lab) = Lab::new(testbed, "jump-is-a-node") else { return };
    write_campaign(
        testbed,
        "time-limit = '34s'\nschedule = [
            { at = '1s', for = '12s', fault.partition.cut = 'n1|n2,n3' },
            { at = '14s', for = '12s', fault.packets = { nodes = 'n1', mode.loss = '100%' } },
            { at = '28s', for = '2s', fault.partition = { cut = 'n1|n2,n3', mode = 'reset' } },
        ]",
    );
    let said = lab.run("test db.toml", 0);
    let all = [proofs(&lab.trial(), "partition"), proofs(&lab.trial(), "packets")].concat();
    assert!(all.iter().filter(|(_, is_hit)| *is_hit).count() >= 3, "{all:?}");
    assert!(!lab.history().contains("lost-relay"), "{said}");
}

fn killed_controller(testbed: &Testbed) {
    let Some(lab) = Lab::new(testbed, "proxy-command") else { return };
    write_campaign(testbed, LONG_FAULTS);
    let mut trial = begin(&lab, "links cut");
    trial.kill().and_then(|()| trial.wait()).unwrap();
    expect_nothing_after_the_lease(&lab);
    lab.here("! grep -a 'elenchus[-]ssh' /proc/[0-9]*/cmdline");
    assert!(super::trials::heal(testbed, &lab.trial()).contains("nothing is left on its 3 hosts"));
}

fn lost_bastion(testbed: &Testbed) {
    let Some(lab) = Lab::new(testbed, "bastion") else { return };
    write_campaign(testbed, LONG_FAULTS);
    let trial = begin(&lab, "links cut");
    testbed.set_link(BASTION, false);
    expect_nothing_after_the_lease(&lab);
    let output = trial.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(2), "{}", text(&output.stdout));
}

fn broken_relay(testbed: &Testbed) {
    let Some(lab) = Lab::new(testbed, "bastion") else { return };
    write_campaign(testbed, "time-limit = '15s'\ntimeout = '10s'\nconcurrency = 30");
    let trial = begin(&lab, r#""type":"ok","f":"write""#);
    // Requests take effect, and their replies are lost with the connection.
    lab.there("iptables -A OUTPUT -d 10.77.0.5 -j DROP");
    std::thread::sleep(Duration::from_secs(1));
    testbed.kill_sshd(BASTION);
    lab.there("iptables -F OUTPUT");
    testbed.start_sshd(BASTION);
    crate::common::expect_code(&trial.wait_with_output().unwrap(), 0);
    assert!(lab.history().contains("lost-relay"));
    assert!(events(&lab.trial()).iter().any(|event| event["type"] == "info" && event["process"].is_number()));
}

fn excuses(testbed: &Testbed) {
    let Some(lab) = Lab::new(testbed, "bastion") else { return };
    let outcome = |keys: &str, code: i32, disturb: &dyn Fn()| {
        write_campaign(testbed, &format!("time-limit = '15s'\n{keys}"));
        let trial = begin(&lab, r#""type":"ok","f":"write""#);
        disturb();
        crate::common::expect_code(&trial.wait_with_output().unwrap(), code);
        let verdicts = Verdicts::of(&lab.trial());
        std::fs::remove_file(lab.trial()).unwrap();
        verdicts
    };
    let verdicts = outcome("require-progress = true\nprogress-within = '3s'\ntimeout = '1s'", 2, &|| {
        testbed.shell(BASTION, "iptables -A INPUT -j DROP; sleep 6; iptables -F INPUT");
    });
    let why = verdicts.expect("progress", "unknown")["why"].as_str().unwrap();
    assert!(why.contains("stalled"), "{why}");
    let verdicts = outcome("on-crash = 'fail'", 1, &|| {
        testbed.kill_sshd(BASTION);
        testbed.start_sshd(BASTION);
        testbed.shell(2, "kill -SEGV $(pidof etcd)");
    });
    let why = verdicts.expect("crashes", "invalid")["why"].as_str().unwrap();
    assert!(why.contains("SIGSEGV"), "{why}");
}

fn postgres(testbed: &Testbed) {
    if crate::systems::binary("postgres").is_none() {
        return;
    }
    let Some(mut lab) = Lab::new(testbed, "names talkative hardened") else { return };
    lab.hosts.truncate(1);
    lab.there("iptables -A INPUT -s 10.77.0.254 -p tcp ! --dport 22 -j DROP");
    lab.run("test --system postgres --time-limit 8s --nemesis none", 0);
}
