//! Roles that depend on others: which of their exits are findings, and when they are started again.

use crate::common::live::{User, command, turn};
use crate::common::parallel::side_by_side;
use crate::common::verdicts::{Verdicts, expect_why};
use crate::common::{Store, events, is_here, skip, text};

/// A database that takes a second to start, and a worker that exits whenever it cannot reach it.
const PROGRAM: &str = r#"
import os, signal, socket, sys, time

role, ip, mode = sys.argv[1:]
if role == "db":
    time.sleep(1)
    # The audit restarts only an instance that has written a file.
    open("data/table", "w").close()
    with socket.create_server((ip, 5432)) as server:
        while True:
            with server.accept()[0] as connection:
                connection.send(b"!")
if mode == "never-again" and os.path.exists("lost"):
    sys.exit("the lock file is stale")
began = time.monotonic()
while True:
    try:
        with socket.create_connection((ip, 5432), timeout=1 if mode == "impatient" else 60) as connection:
            connection.recv(1)
    except OSError:
        open("lost", "w").close()
        if mode == "segfault":
            os.kill(os.getpid(), signal.SIGSEGV)
        sys.exit("cannot reach the database")
    print("up", flush=True)
    if mode == "quits" and time.monotonic() - began > 2.5 and not os.path.exists("quit"):
        open("quit", "w").close()
        sys.exit("cannot reach the database")
    time.sleep(0.1)
"#;

const KILL: &str = "schedule = [{ at = '300ms', for = '1s', fault = { kill = { nodes = 'n1/db' } } }]";
const DEPENDS: &str = "depends-on = ['db']";

/// Runs a trial in which clients use a third role. `None` if this machine cannot run its nodes.
fn run(store: &Store, faults: &str, worker_keys: &str, mode: &str) -> Option<(Option<i32>, String)> {
    if !is_here("python3") {
        return None;
    }
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/python-client");
    let campaign = format!(
        r#"nodes = 2
rate = 60
concurrency = 2
ok-min = "1%"
time-limit = "4s"
audit = true
{faults}
[cluster]
client = {{ kind = "exec", command = ["python3", "{example}/client.py"], start-timeout = "30s" }}
[cluster.role.front]
command = ["python3", "{example}/store.py", "{{node}}", "{{ip}}", "{{port.client}}", "0", "{{peers:{{ip}}:{{port.client}}}}"]
nodes = ["n2"]
clients = true
ports = {{ client = 7000 }}
ready = {{ tcp = "{{ip}}:{{port.client}}" }}
[cluster.role.db]
command = ["python3", "{{campaign}}/program.py", "db", "{{ip}}", "-"]
nodes = ["n1"]
ready = {{ tcp = "{{ip}}:5432" }}
[cluster.role.worker]
command = ["python3", "{{campaign}}/program.py", "worker", "{{first.db:{{ip}}}}", "{mode}"]
nodes = ["n2"]
ready = {{ log = "up" }}
{worker_keys}
"#
    );
    std::fs::write(store.0.join("program.py"), PROGRAM).expect("our own directory");
    std::fs::write(store.0.join("campaign.toml"), campaign).expect("our own directory");
    let _turn = turn();
    let mut trial = command(User::Myself, &["test", "campaign.toml", "--store", "."]);
    let output = trial.current_dir(&store.0).output().expect("the program starts");
    let said = text(&output.stdout) + &text(&output.stderr);
    if said.contains("no isolation") || said.contains("allows no namespaces") {
        skip("namespaces", "the kernel grants no namespaces");
        return None;
    }
    Some((output.status.code(), said))
}

#[test]
fn a_worker_may_exit_while_its_database_is_unavailable() {
    let pause = "schedule = [{ at = '300ms', for = '2s', fault = { pause = { nodes = 'n1/db' } } }]";
    let partition = "schedule = [{ at = '300ms', for = '3s', fault.partition.cut = 'n1|n2' }]";
    let final_restart = "nemesis = 'none'\nfinal-restart = ['db']";
    let cases = [
        (KILL, "patient", "n1/db was down"),
        (pause, "impatient", "n1/db was paused"),
        (partition, "impatient", "n1/db was cut off"),
        (final_restart, "patient", "n1/db was"),
    ];
    side_by_side(cases, |(faults, mode, outage)| {
        let store = Store::new("depends-on");
        let Some((code, said)) = run(&store, faults, DEPENDS, mode) else { return };
        assert_eq!(code, Some(0), "{faults}: {said}");
        let verdicts = Verdicts::of(&store.latest());
        expect_why(verdicts.expect("crashes", "valid"), outage);
        expect_why(verdicts.expect("crashes", "valid"), "expected of a role with `depends-on`");
        let mut notes = events(&store.latest());
        notes.retain(|event| event["f"] == "exit" || event["f"] == "restart");
        assert_eq!(notes.last().expect("an exit")["f"], "restart", "{faults}: {notes:?}");
    });
}

#[test]
fn any_other_exit_of_that_worker_is_a_finding() {
    let cases = [
        ("nemesis = 'none'", "quits", "cannot reach the database"),
        (KILL, "segfault", "signal 11"),
        (KILL, "never-again", "the lock file is stale"),
    ];
    side_by_side(cases, |(faults, mode, evidence)| {
        let store = Store::new("depends-on-broken");
        let Some((code, said)) = run(&store, faults, DEPENDS, mode) else { return };
        assert_eq!(code, Some(1), "{mode}: {said}");
        expect_why(Verdicts::of(&store.latest()).expect("crashes", "invalid"), evidence);
    });
}

#[test]
fn a_role_with_only_after_is_told_of_depends_on() {
    let store = Store::new("depends-on-advice");
    let Some((code, said)) = run(&store, KILL, "after = ['db']", "patient") else { return };
    assert_eq!(code, Some(1), "{said}");
    let advice = r#"n1/db was down: if `worker` may exit without `db`, add `depends-on = ["db"]`"#;
    expect_why(Verdicts::of(&store.latest()).expect("crashes", "invalid"), advice);
}
