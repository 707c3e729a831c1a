//! Clusters with roles: stages, the nodes of clients, crashes, restarts, and mistakes in a campaign.

use crate::common::live::{User, command, nothing_left, turn};
use crate::common::parallel::side_by_side;
use crate::common::verdicts::{Verdicts, expect_why};
use crate::common::{Store, events, is_here, proofs, skip, text};
use serde_json::Value;

/// Runs a command on a campaign; `None` if this machine cannot run its nodes.
fn run_as(user: User, store: &Store, words: &[&str], campaign: &str) -> Option<(Option<i32>, String)> {
    if !is_here("python3") {
        return None;
    }
    // An unprivileged user may not be able to read the repository.
    for file in ["store.py", "client.py"] {
        let example = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/python-client");
        std::fs::copy(format!("{example}/{file}"), store.0.join(file)).expect("our own directory");
    }
    std::fs::write(store.0.join("campaign.toml"), campaign).expect("our own directory");
    let output = command(user, words).arg("campaign.toml").current_dir(&store.0).output();
    let output = output.expect("the program starts");
    let said = text(&output.stdout) + &text(&output.stderr);
    if said.contains("no isolation") || said.contains("allows no namespaces") {
        skip("namespaces", "the kernel grants no namespaces");
        return None;
    }
    Some((output.status.code(), said))
}

fn run(store: &Store, words: &[&str], campaign: &str) -> Option<(Option<i32>, String)> {
    run_as(User::Myself, store, words, campaign)
}

/// Two nodes. Clients use the role `front` on n2; `roles` follows its keys, and must run on n1.
fn campaign(top: &str, roles: &str) -> String {
    format!(
        r#"nodes = 2
rate = 60
concurrency = 2
ok-min = "1%"
time-limit = "1s"
{top}
[cluster]
client = {{ kind = "exec", command = ["python3", "{{campaign}}/client.py"], start-timeout = "30s" }}
[cluster.role.front]
command = ["python3", "{{campaign}}/store.py", "{{node}}", "{{ip}}", "{{port.client}}", "0", "{{peers:{{ip}}:{{port.client}}}}"]
nodes = ["n2"]
clients = true
ports = {{ client = 7000 }}
ready = {{ tcp = "{{ip}}:{{port.client}}" }}
{roles}
"#
    )
}

const NO_FAULTS: &str = r#"nemesis = "none""#;

/// The notes of one kind in the latest trial.
fn notes(store: &Store, kind: &str) -> Vec<Value> {
    let events = events(&store.0.join("store/latest")).into_iter();
    events.filter(|event| event["f"] == kind).map(|event| event["value"].clone()).collect()
}

#[test]
fn roles_start_in_stages_and_stop_in_reverse() {
    let roles = r#"after = ["back"]
stop = ["sh", "-c", "echo stop {role} >> {campaign}/order; false"]
files.peers = "{peers.back:{node}/{role}:{port.peer}} {local.back:{index}}"
logs = ["peers"]
[cluster.role.back]
command = ["sh", "-c", "echo up; exec sleep 600"]
ports = { peer = 7001 }
ready = { log = "up" }
wait = ["test -e tried || { touch tried; false; }", "echo waited on {node} >> {campaign}/order"]
stop = ["sh", "-c", "echo stop {role} >> {campaign}/order; false"]
leader = { command = ["echo", "[\"n1\"]"], leader = "/0", is = "{node}", timeout = "5s" }"#;
    side_by_side([User::Myself, User::Nobody], |user| {
        let (_turn, store) = (turn(), Store::new("roles"));
        let Some((code, said)) = run_as(user, &store, &["test"], &campaign(NO_FAULTS, roles)) else { return };
        assert!(code == Some(0) && said.contains("roles: 2 × back, 1 × front"), "{user:?}: {said}");
        let read = |path: &str| std::fs::read_to_string(store.0.join(path)).expect(path);
        assert_eq!(read("order"), "waited on n1\nstop front\nstop back\nstop back\n");
        assert_eq!(read("store/latest/logs/n2/front/peers"), "n1/back:7001,n2/back:7001 2");
        let log = read("store/latest/setup.log");
        let steps = ["n2/back is ready", "waiting for echo waited", "n2/front started", "a leader of back"];
        assert!(steps.map(|step| log.find(step).expect(step)).is_sorted(), "{log}");
        let leaders = notes(&store, "leader");
        assert!(!leaders.is_empty() && leaders.iter().all(|note| note["node"] == "n1/back"), "{leaders:?}");
        let page = read("store/latest/report/index.html");
        assert!(page.contains("role back") && page.contains(r#"href="../logs/n2/front/output.log""#));
        nothing_left(&store);
    });
}

#[test]
fn a_role_that_ends_during_startup_is_named() {
    let (_turn, store) = (turn(), Store::new("roles-startup"));
    // It counts as ready at once, and the stage never ends.
    let roles = "[cluster.role.back]\ncommand = ['sh', '-c', 'exit 3']\nnodes = 1\nwait = ['false']";
    let Some((code, said)) = run(&store, &["test"], &campaign(NO_FAULTS, roles)) else { return };
    assert!(code == Some(255) && said.contains("n1/back exited with code 3;"), "{said}");
}

#[test]
fn a_crash_is_reported_and_the_instance_is_restarted() {
    let (_turn, store) = (turn(), Store::new("roles-restart"));
    let roles = r#"[cluster.role.back]
command = ["sh", "-c", "mkdir once || { echo up; exec sleep 600; }; exit 3"]
nodes = 1
ready = { log = "up" }
restart = "on-exit""#;
    let campaign = campaign(NO_FAULTS, roles);
    let Some((code, said)) = run(&store, &["test", "--on-crash", "fail"], &campaign) else { return };
    assert_eq!(code, Some(1), "{said}");
    let verdicts = Verdicts::of(&store.0.join("store/latest"));
    let crash = "n1/back exited unexpectedly during startup (exited with code 3) and was restarted";
    expect_why(verdicts.expect("crashes", "invalid"), crash);
    assert_eq!(notes(&store, "restart").len(), 1);
}

#[test]
fn a_kill_of_one_role_spares_the_others_and_is_not_undone_by_a_restart() {
    let (_turn, store) = (turn(), Store::new("roles-kill"));
    let kill = "[[schedule]]\nat = '500ms'\nfor = '2s'\nfault = { kill = { nodes = 'n2', roles = ['back', 'idle'] } }";
    // `back` is in a crash loop, so a restart is due during the kill. It may be down, but the kill always hits `idle`.
    let roles = "[cluster.role.back]\ncommand = ['sleep', '0.3']\nrestart = 'on-exit'\n\
                 [cluster.role.idle]\ncommand = ['sleep', '600']";
    let words = ["test", "--time-limit", "3m", "--soft-time-limit", "2500ms"];
    let Some((code, said)) = run(&store, &words, &campaign(kill, roles)) else { return };
    assert_eq!(code, Some(0), "{said}");
    let folder = store.0.join("store/latest");
    let proofs = proofs(&folder, "kill");
    let is_of_those_roles = |(text, _): &(String, bool)| {
        text.contains("n2/back") && text.contains("n2/idle") && !text.contains("front")
    };
    assert!(proofs.len() == 2 && proofs.iter().all(is_of_those_roles), "{proofs:?}");
    let events = events(&folder);
    let phase = |name: &str| events.iter().position(|event| event["value"]["phase"] == name).expect(name);
    let is_restart = |event: &Value| event["f"] == "restart" && event["value"]["node"] == "n2/back";
    assert!(!events[phase("injected")..phase("heal")].iter().any(is_restart));
    assert!(notes(&store, "exit").iter().all(|note| note["node"] != "n2/front"));
}

#[test]
fn an_install_step_has_its_time_limit() {
    let (_turn, store) = (turn(), Store::new("roles-install"));
    let roles =
        "[cluster.role.back]\ncommand = ['true']\ninstall = ['exec sleep 600']\ninstall-timeout = '100ms'";
    let Some((code, said)) = run(&store, &["test"], &campaign(NO_FAULTS, roles)) else { return };
    assert!(code == Some(255) && said.contains("n1/back: exec sleep 600: timed out after 100ms"), "{said}");
}

#[test]
fn doctor_checks_the_program_of_every_role() {
    let store = Store::new("roles-doctor");
    let roles = "[cluster.role.back]\ncommand = ['elenchus-no-such-server']\nwait = ['true']";
    let Some((code, said)) = run(&store, &["doctor"], &campaign(NO_FAULTS, roles)) else { return };
    assert!(code == Some(1) && said.contains("missing: program elenchus-no-such-server"), "{said}");
    assert!(said.contains("`role.back.wait`"), "{said}");
}

#[test]
fn mistakes_are_refused_with_their_line() {
    let store = Store::new("roles-mistakes");
    for (wrong, message) in [
        ("after = ['back']", "(back after back)"),
        ("after = ['nope']", "there is no role `nope`; expected one of back, front"),
        ("nodes = 3", "3 is not between 1 and the number of nodes, 2"),
        ("nodes = ['n9']", "there is no node `n9`"),
        ("nodes = 'all'", "expected a number of nodes"),
        ("restart = 'always'", "expected `never` or `on-exit`"),
        ("unit = 'back'", "unknown field `unit`"),
        ("install-timeout = '5m'", "at most `start-timeout` (30s)"),
        ("user = 'elenchus-no-such-user'", "there is no user"),
        ("wait = ['{port.client}']", "no such port"),
        ("wait = ['{peers.nope:{ip}}']", "ROLE is one of back, front"),
        ("wait = ['{local.front:{ip}}']", "needs the instance n1/front"),
        ("node.n7.env.A = ''", "no such node runs `back`"),
        ("[cluster.role.'../x']", "is not a valid role name"),
        ("[cluster.role.x]", "role.x.command: names no program"),
        ("[cluster.role]\nx = { command = ['x'], ports.a = 7000 }", "`front` uses port 7000 too"),
        (
            "[cluster.role]\nx = { command = ['x'], clients = true, ports.client = 1 }",
            "already connect to `front`",
        ),
        ("[cluster.node.n1]\ncommand = ['x']", "move it to [cluster.role.NAME.node.n1]"),
        ("[cluster.setup]\nrun = []\nnode = 'n1'", "neither a node that clients connect to"),
    ] {
        let campaign = campaign(NO_FAULTS, &format!("[cluster.role.back]\ncommand = ['true']\n{wrong}"));
        let Some((code, said)) = run(&store, &["plan"], &campaign) else { return };
        let line = format!("line {}", campaign.lines().count());
        assert!(code == Some(254) && said.contains(message) && said.contains(&line), "{wrong}: {said}");
    }
    let beside = |key: &str| campaign("", "").replace("[cluster]\n", &format!("[cluster]\n{key}\n"));
    for (campaign, message) in [
        (beside("command = ['x']"), "line 8: cluster: command: in a cluster with roles"),
        (beside("external = true"), "role: has no effect on an external cluster"),
        (beside("membership = { remove = '', add = '' }"), "line 8: cluster: membership: is not supported"),
        (beside(""), "no role runs on n1"),
        (beside("").replace("clients = true", ""), "no role has `clients = true`"),
    ] {
        let (code, said) = run(&store, &["plan"], &campaign).expect("it ran before");
        assert!(code == Some(254) && said.contains(message), "{said}");
    }
}
