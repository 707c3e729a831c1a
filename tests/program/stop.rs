//! The fault `stop`, with servers below all kinds of start scripts.
#![cfg(target_os = "linux")]

use crate::audit::{CLIENT, verdicts};
use crate::common::parallel::all_at_once;
use crate::common::verdicts::expect_why;
use crate::common::{Store, is_here};
use std::fs;

/// Its arguments are the signal that begins its shutdown, and how long that takes. A second signal spoils it, and so
/// does one to its worker.
const SERVER: &str = r#"
import os, signal, subprocess, sys, time
def shut_down(*_):
    signal.signal(wanted, signal.SIG_DFL)
    open("stopping", "w").close()
    time.sleep(float(sys.argv[2]) if sys.argv[2:] else 0.3)
    if worker.poll() is None:
        print("stopped", flush=True)
        open("stopped", "w").close()
    worker.kill()
    os._exit(0)
if os.path.exists("slow"):
    time.sleep(2)
worker = subprocess.Popen(["sleep", "600"])
wanted = signal.Signals[sys.argv[1]]
signal.signal(wanted, shut_down)
signal.signal(signal.SIGINT, signal.SIG_DFL)
print("up", flush=True)
time.sleep(600)
"#;

/// A campaign with a node for each of these Bash scripts, in which `$server` starts the server.
fn campaign(scripts: &[&str], schedule: &str, keys: &str) -> Option<Store> {
    if !is_here("python3") || !is_here("bash") {
        return None;
    }
    let store = Store::new("stop");
    for (number, script) in (1..).zip(scripts) {
        let text = format!("export server=\"python3 $1/server.py\"\n{script}\n");
        fs::write(store.0.join(format!("n{number}.sh")), text).unwrap();
    }
    let campaign = format!(
        "nodes = {}\nconcurrency = 2\nrate = 100\ntime-limit = '1s'\nnemesis = 'none'\nschedule = [{schedule}]\n{keys}\n\
         cluster.command = ['bash', '{{campaign}}/{{node}}.sh', '{{campaign}}']\ncluster.ready.log = 'up'\n\
         cluster.client.kind = 'exec'\ncluster.client.capabilities = ['kv']\n\
         cluster.client.command = ['python3', '{{campaign}}/client.py', 'own']\n",
        scripts.len()
    );
    fs::write(store.0.join("server.py"), SERVER).unwrap();
    fs::write(store.0.join("client.py"), CLIENT).unwrap();
    fs::write(store.0.join("c.toml"), campaign).unwrap();
    Some(store)
}

const STOP: &str = "{ at = '300ms', for = '100ms', fault.stop.nodes = 'all' }";

fn output(store: &Store, node: usize) -> String {
    let files = fs::read_dir(store.0.join(format!("store/latest/logs/n{node}"))).unwrap();
    files.filter_map(|file| fs::read_to_string(file.unwrap().path()).ok()).collect()
}

#[test]
fn every_kind_of_script_lets_its_server_shut_down() {
    let scripts = [
        "exec $server SIGTERM",
        "$server SIGTERM | tee log",
        "sh -c '$server SIGTERM; sleep 1; echo saved'",
        "$server SIGTERM & trap 'kill $!; wait $!' TERM; wait $!; sleep 1; echo saved",
        "$server SIGUSR1 & trap 'kill -USR1 $!; wait $!; exit' TERM; wait $!",
        "trap 'echo saved' TERM; $server SIGTERM; exit",
        "while :; do $server SIGTERM; done",
        "while :; do $server SIGTERM; sleep 600 & done",
        "while :; do $server SIGTERM; { sleep 1; echo saved; } & done",
        "trap : TERM; while :; do $server SIGTERM; done",
        "$server SIGTERM & while :; do sleep 1; done",
        // This one begins to sleep only after the stop has been requested.
        "mkfifo idle$$; exec 3<> idle$$; rm idle$$; $server SIGTERM 3 &\
          until [ -e stopping ]; do read -rt 0.05 <&3; done; while :; do sleep 1; done",
        // This one sleeps while a helper still runs, but it has waited for its server.
        "sh -c 'trap \"sleep 3; exit\" TERM; while :; do sleep 1; done' & $server SIGTERM & wait $!; sleep 1; echo saved",
        "exec python3 -c 'import subprocess, sys; subprocess.run(sys.argv[1:])' $server SIGTERM",
    ];
    let Some(store) = campaign(&scripts, STOP, "") else { return };
    let verdicts = verdicts(&store, "test c.toml", 0);
    assert_eq!(verdicts.expect("faults", "valid")["figures"]["hit"], 1);
    for verdict in verdicts.all() {
        assert!(!verdict["why"].to_string().contains("was killed"), "{verdict}");
    }
    for (node, script) in (1..).zip(scripts) {
        let output = output(&store, node);
        let has_saved = output.contains("saved") == script.contains("saved");
        assert!(output.contains("stopped") && has_saved, "{script}:\n{output}");
    }
}

#[test]
fn a_server_whose_script_forwards_the_signal_gets_no_second_one() {
    let script = "$server SIGTERM 3.5 & trap 'kill $!' TERM; wait $!; wait $!";
    let Some(store) = campaign(&[script], STOP, "cluster.stop-timeout = '6s'") else { return };
    assert_eq!(verdicts(&store, "test c.toml", 0).expect("faults", "valid")["figures"]["hit"], 1);
    assert!(output(&store, 1).contains("stopped"));
}

#[test]
fn a_server_that_outlasts_its_grace_period_hangs_and_a_script_does_not() {
    let keys = "cluster.stop-timeout = '3s'";
    let server_hangs = || {
        let Some(store) = campaign(&["trap '' TERM; $server SIGUSR1; exit"], STOP, keys) else { return };
        let verdicts = verdicts(&store, "test c.toml", 1);
        let shutdown = verdicts.expect("shutdown", "invalid");
        assert_eq!(shutdown["class"], "hang");
        expect_why(shutdown, "and was killed");
    };

    let lose_data = "python3 -c \"import sqlite3; sqlite3.connect('$1/client.py.db').executescript('UPDATE kv SET v = -1')\"";
    let script = format!("[ ! -e stopped ] || {lose_data}; $server SIGTERM; sleep 600");
    let script_hangs = || {
        let Some(store) = campaign(&[&script], STOP, keys) else { return };
        let verdicts = verdicts(&store, "test c.toml", 1);
        expect_why(verdicts.expect("shutdown", "valid"), "no violation because only a script");
        expect_why(
            verdicts.expect("linearizability", "invalid"),
            "n1 had been killed after failing to shut down",
        );
    };
    all_at_once(&[&server_hangs, &script_hangs]);
}

#[test]
fn a_stop_of_a_server_that_is_still_starting_is_no_hit() {
    let schedule = "{ at = '100ms', for = '100ms', fault.kill.nodes = 'n1' }, \
                    { at = '700ms', for = '100ms', fault.stop.nodes = 'n1' }";
    let script = "[ ! -e started ] || touch slow; touch started; exec $server SIGTERM";
    let Some(store) = campaign(&[script], schedule, "") else { return };
    expect_why(
        verdicts(&store, "test c.toml --time-limit 2s", 2).expect("faults", "unknown"),
        "was not ready",
    );
}

#[test]
fn a_stored_command_fault_with_a_later_built_in_name_keeps_its_verdict() {
    // The operations end during its injection, so that none meets the fault.
    let schedule = "{ at = '500ms', for = '100ms', fault.halt.nodes = 'n1' }";
    let keys = "fault.halt = { inject = 'sleep 2', heal = 'true' }";
    let Some(store) = campaign(&["exec $server SIGTERM"], schedule, keys) else { return };
    expect_why(verdicts(&store, "test c.toml", 2).expect("faults", "unknown"), "never hit");
    for [old, new] in [["halt", "stop"], ["stop", "upgrade"], ["upgrade", "threads"]] {
        for file in ["plan.json", "history.jsonl"] {
            let path = store.0.join("store/latest").join(file);
            let renamed =
                fs::read_to_string(&path).unwrap().replace(&format!("\"{old}\""), &format!("\"{new}\""));
            fs::write(path, renamed).unwrap();
        }
        let verdicts = verdicts(&store, "check store/latest", 2);
        expect_why(verdicts.expect("faults", "unknown"), &format!("({new}) never hit"));
    }
}
