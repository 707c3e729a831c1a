//! From a campaign file to a cluster that works: required programs, set-up, the leader probe, and members that rejoin.

use crate::common::live::turn;
use crate::common::parallel::all_at_once;
use crate::common::verdicts::{Verdicts, expect_why};
use crate::common::{Store, events, is_here, skip};

/// A campaign for the example's store, with these keys at its top and in `[cluster]`.
fn campaign(top: &str, cluster: &str) -> String {
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/python-client");
    format!(
        r#"rate = 60
concurrency = 1
ok-min = "1%"
{top}
[cluster]
command = ["python3", "{example}/store.py", "{{node}}", "{{ip}}", "{{port.client}}", "0", "{{peers:{{ip}}:{{port.client}}}}"]
ports = {{ client = 7000 }}
client = {{ kind = "exec", command = ["python3", "{example}/client.py"] }}
{cluster}
"#
    )
}

/// Runs a command on the campaign; `None` if this machine cannot run its nodes.
fn run(store: &Store, command: &str, campaign: &str) -> Option<(Option<i32>, String)> {
    if !is_here("python3") {
        return None;
    }
    std::fs::write(store.0.join("campaign.toml"), campaign).expect("our own directory");
    let (code, said) = store.run(&format!("{command} campaign.toml"));
    if said.contains("no isolation") || said.contains("allows no namespaces") {
        skip("namespaces", "the kernel grants no namespaces");
        return None;
    }
    Some((code, said))
}

/// Runs a trial in its own store and turn.
fn run_trial(campaign: &str) -> Option<(Store, Option<i32>, String)> {
    let _turn = turn();
    let store = Store::new("startup");
    let (code, said) = run(&store, "test", campaign)?;
    Some((store, code, said))
}

/// A short trial of one node, which leads once the file `leads` is in its directory.
fn one_node(probe: &str, more: &str) -> String {
    let ready = r#"ready = { tcp = "{ip}:{port.client}" }"#;
    let command = format!(r#"["sh", "-c", "{probe}; test -e leads && echo [true] || echo [false]"]"#);
    let cluster =
        format!("{ready}\n{more}\n[cluster.leader]\ncommand = {command}\nleader = \"/0\"\nis = \"true\"");
    campaign("nodes = 1\nnemesis = \"none\"\ntime-limit = \"1s\"", &cluster)
}

#[test]
fn the_set_up_may_create_the_leader_or_need_one() {
    let creates_it = || {
        let founds = one_node("true", r#"setup = { run = ["touch leads"] }"#);
        let Some((_store, code, said)) = run_trial(&(founds + "after-setup = true")) else { return };
        assert_eq!(code, Some(0), "{said}");
    };
    // The election ends only after the second command has failed, and the first one cannot be repeated.
    let is_retried = || {
        let setup = r#"setup = { run = ["mkdir once", "test -e leads || { touch leads; false; }"] }"#;
        let needs = one_node("true", &format!("start-timeout = \"8s\"\n{setup}"));
        let Some((_store, code, said)) = run_trial(&needs) else { return };
        assert_eq!(code, Some(0), "{said}");
    };
    // This one leads from its eighth probe on, and its set-up would not notice that it came too early.
    let waits_for_it = || {
        let probe = "echo >> asked; test $(wc -l < asked) -lt 8 || touch leads";
        let waits = one_node(probe, r#"setup = { run = ["cp leads {campaign}/had-leader; true"] }"#);
        let Some((store, code, said)) = run_trial(&waits) else { return };
        assert!(code == Some(0) && store.0.join("had-leader").exists(), "{said}");
    };
    all_at_once(&[&creates_it, &is_retried, &waits_for_it]);
}

#[test]
fn a_slow_leader_probe_is_named_and_can_be_allowed() {
    let slow = |more: &str| one_node("sleep 1.5", &format!("install = [\"touch leads\"]\n{more}"));
    let is_named = || {
        let Some((_store, code, said)) = run_trial(&slow("start-timeout = \"5s\"")) else { return };
        assert_eq!(code, Some(255), "{said}");
        assert!(
            said.contains("n1: no answer within 1s") && said.contains("cluster.leader.timeout"),
            "{said}"
        );
    };
    let is_allowed = || {
        let Some((store, code, said)) = run_trial(&(slow("") + "timeout = \"4s\"")) else { return };
        assert_eq!(code, Some(0), "{said}");
        let (code, said) = run(&store, "plan", &(slow("") + "timeout = \"1m\"")).expect("it ran before");
        assert!(code == Some(254) && said.contains("leader.timeout"), "{said}");
    };
    all_at_once(&[&is_named, &is_allowed]);
}

#[test]
fn required_programs_are_checked_and_the_rest_is_named() {
    let store = Store::new("requires");
    let requiring = |programs: &str| campaign(&format!("requires = [{programs}]"), "");
    let Some((code, said)) = run(&store, "doctor", &requiring("")) else { return };
    assert!(code == Some(0) && !said.contains("everything it needs"), "{said}");
    assert!(said.contains("Not checked: the programs that the scripts in `command` run"), "{said}");
    let missing = requiring(r#""sh", "elenchus-no-such-server""#);
    for (command, expected) in [("doctor", 1), ("test", 254)] {
        let (code, said) = run(&store, command, &missing).expect("it ran before");
        assert!(code == Some(expected) && said.contains("program elenchus-no-such-server"), "{said}");
    }
}

#[test]
#[ignore = "it waits for a member that joins late; .ci/run runs it"]
fn gate_only_no_further_member_is_removed_while_one_has_not_rejoined() {
    let (_turn, store) = (turn(), Store::new("rejoin"));
    let removal = |at: &str, node: &str| {
        format!(
            "[[schedule]]\nat = \"{at}\"\nfor = \"500ms\"\nfault = {{ membership = {{ nodes = \"{node}\" }} }}\n"
        )
    };
    // A removed node is ready again only after 16 s, which outlasts the trial and one attempt to add it.
    let cluster = r#"ready = { command = ["bash", "-c", "! find . -name stuck -newermt '-16 seconds' | grep -q . && : <>/dev/tcp/{ip}/{port.client}"] }
membership = { remove = "touch stuck {campaign}/removed-{node}", add = "true" }"#;
    let top = format!(
        "nodes = 3\ntime-limit = \"6s\"\nconverges = false\n{}{}",
        removal("1s", "n2"),
        removal("4s", "n3")
    );
    let Some((code, said)) = run(&store, "test", &campaign(&top, cluster)) else { return };
    assert_eq!(code, Some(2), "{said}");
    let verdicts = Verdicts::of(&store.0.join("store/latest"));
    expect_why(verdicts.expect("faults", "unknown"), "not removed, because n2 has not rejoined");
    assert!(store.0.join("removed-n2").exists() && !store.0.join("removed-n3").exists(), "{said}");
    let history = serde_json::Value::from(events(&store.0.join("store/latest"))).to_string();
    let (failed, added) = (history.find("is not ready after 9s"), history.find("n2: added back"));
    assert!(failed.is_some() && failed < added, "{history}");
}

#[test]
fn a_server_that_never_answers_ends_the_trial_at_the_start_timeout() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap();
    std::thread::scope(|scope| {
        for kind in ["redis", "zookeeper", "postgres", "mysql"] {
            scope.spawn(move || {
                let store = Store::new("silent");
                let login = if ["postgres", "mysql"].contains(&kind) { "client.user = 'me'" } else { "" };
                let campaign = format!(
                    "[cluster]\nexternal = true\nstart-timeout = '300ms'\naddresses.n1 = '{address}'\n\
                     client.kind = '{kind}'\n{login}"
                );
                std::fs::write(store.0.join("campaign.toml"), campaign).unwrap();
                let (code, said) = store.run("test campaign.toml");
                assert!(code == Some(255) && said.contains("not ready after 300ms"), "{kind}: {said}");
            });
        }
    });
}

#[test]
fn client_check_starts_all_nodes_if_one_is_not_enough_and_an_exit_is_quoted() {
    let (_turn, store) = (turn(), Store::new("all-nodes"));
    let script = r#"test -n '{others:x}' || { echo too few >&2; exit 7; }; exec \"$@\""#;
    let cluster = campaign("nodes = 2", r#"ready = { tcp = "{ip}:{port.client}" }"#);
    let cluster =
        cluster.replacen("command = [", &format!(r#"command = ["sh", "-c", "{script}", "sh", "#), 1);
    let Some((code, said)) = run(&store, "client check --campaign", &cluster) else { return };
    assert!(code == Some(0) && said.contains("starting all 2 nodes"), "{said}");
    assert!(said.matches("code 7").count() == 1 && said.contains("ends with `too few`"), "{said}");
    let (code, said) = run(&store, "test --nodes 1 --nemesis none", &cluster).expect("it ran before");
    assert!(code == Some(255) && said.contains("n1 exited with code 7; its log in"), "{said}");
}

#[test]
fn client_check_blames_no_client_for_a_node_that_starts_alone_and_serves_nothing() {
    let (_turn, store) = (turn(), Store::new("no-quorum"));
    let client = r#"command = ["sh", "-c", "test -n '{others:x}' && exec \"$@\"", "sh", "#;
    let cluster = campaign("nodes = 2", r#"ready = { tcp = "{ip}:{port.client}" }"#);
    let cluster = cluster.replace(r#""exec", command = ["#, &format!(r#""exec", {client}"#));
    let Some((code, said)) = run(&store, "client check --campaign", &cluster) else { return };
    assert!(code == Some(0) && said.contains("starting all 2 nodes"), "{said}");
}

#[test]
fn what_is_made_for_sharing_hides_the_secrets_of_the_campaign() {
    let (_turn, store) = (turn(), Store::new("secrets"));
    let env = "env = { DB_PASSWORD = 'sesame-1', UPSTREAM = 'db://me:sesame-2@db' }\nready.tcp = '{ip}:7000'";
    let cluster = campaign(
        "nodes = 1\nnemesis = 'none'\ntime-limit = '300ms'\nlog-pattern = [{ pattern = 'login' }]",
        env,
    );
    let script = r#"command = ["sh", "-c", "echo login $DB_PASSWORD; exec \"$@\"", "sh", "#;
    let cluster = cluster.replacen("command = [", script, 1);
    for command in ["test --junit a.xml --summary a.md", "campaign --count 1 --junit b.xml --summary b.md"] {
        let Some((code, said)) = run(&store, command, &cluster) else { return };
        assert_eq!(code, Some(1), "{said}");
    }
    let (mut pending, mut shared) = (vec![store.0.clone()], 0);
    while let Some(path) = pending.pop() {
        pending.extend(path.read_dir().into_iter().flatten().map(|entry| entry.unwrap().path()));
        if path.extension().is_some_and(|it| it == "html" || it == "xml" || it == "md") {
            let text = std::fs::read_to_string(&path).unwrap();
            assert!(!text.contains("sesame") && text.contains("login [redacted]"), "{}", path.display());
            shared += 1;
        }
    }
    assert!(shared >= 7, "{shared}");
}

/// A short trial of one node, without a leader probe.
fn alone(top: &str, cluster: &str) -> String {
    let top = format!("nodes = 1\ntime-limit = '1s'\nseed = 1\n{top}");
    campaign(&top, &format!("ready.tcp = '{{ip}}:{{port.client}}'\n{cluster}"))
}

#[test]
fn a_finished_campaign_of_the_users_program_runs_again_unless_it_is_resumed() {
    let _turn = turn();
    let store = Store::new("own-program");
    let campaign = alone("nemesis = 'none'", "");
    let has_resumed = |flags: &str| {
        let (_, said) = run(&store, &format!("campaign --count 1 --time-limit 300ms{flags}"), &campaign)?;
        Some(said.contains("1 already done"))
    };
    for (flags, expected) in
        [("", false), (" --resume", true), ("", false), (" --shard 1/2", false), (" --shard 1/2", false)]
    {
        let Some(has_resumed) = has_resumed(flags) else { return };
        assert_eq!(has_resumed, expected, "{flags}");
    }
}

/// The same trial, whose node or client runs this script first.
fn after_script(campaign: &str, program: &str, script: &str) -> String {
    let start = format!(r#""python3", "{}/examples/python-client/{program}.py""#, env!("CARGO_MANIFEST_DIR"));
    campaign.replace(&start, &format!(r#""sh", "-c", '{script}; exec "$@"', "sh", {start}"#))
}

#[test]
fn a_node_that_exits_during_the_start_is_an_error_whoever_answers() {
    let _turn = turn();
    let store = Store::new("early-exit");
    let answered = campaign("nodes = 1\nnemesis = 'none'", "ready.command = ['sleep', '1']");
    let Some((code, said)) = run(&store, "test", &after_script(&answered, "store", "exit 3")) else { return };
    assert!(code == Some(255) && said.contains("did not come up: n1 exited"), "{said}");
}

#[test]
fn the_main_phase_waits_for_its_clients() {
    let _turn = turn();
    let store = Store::new("slow-clients");
    let quiet = alone("nemesis = 'none'\ntimeout = '1s'", "");
    // The first client prepares the workload. The others take longer than the timeout and the time limit.
    let slow = after_script(&quiet, "client", "mkdir {dir}/first || sleep 1.5");
    let Some((_, said)) = run(&store, "test --store .", &slow) else { return };
    let events = events(&store.latest());
    // The client is replaced after it has failed the delete, and the new one starts as slowly.
    let left_out = events.iter().filter(|it| it["f"] == "left-out").map(|it| &it["value"]["request"]);
    assert_eq!(Vec::from_iter(left_out), ["delete"], "{said}");
    let first = events.iter().find(|it| it["process"].is_number() && it["type"] != "invoke");
    let first = first.expect(&said);
    assert!(first["type"] == "ok" || first["error"][0] == "refused", "{first}");
    let broken = after_script(&quiet, "client", "mkdir {dir}/first || exit 1");
    let (code, said) = run(&store, "test", &broken).expect("it ran before");
    assert!(code == Some(255) && said.contains("1 of 1 clients did not open"), "{said}");
}

#[test]
fn the_final_reads_wait_until_a_restarted_node_is_ready() {
    let _turn = turn();
    let store = Store::new("slow-restart");
    let killed = alone("schedule = [{ at = '500ms', for = '200ms', fault.kill.nodes = 'n1' }]", "");
    let Some((_, said)) =
        run(&store, "test --store .", &after_script(&killed, "store", "mkdir first || sleep 2"))
    else {
        return;
    };
    let events = events(&store.latest());
    let final_phase = events.iter().skip_while(|event| event["value"]["phase"] != "final");
    let kinds = Vec::from_iter(final_phase.filter(|event| event["f"] == "read").map(|event| &event["type"]));
    assert!(!kinds.is_empty() && kinds.iter().all(|kind| *kind != "fail"), "{said}");
}

#[test]
fn a_crash_for_lack_of_our_disk_space_or_files_is_no_violation() {
    let _turn = turn();
    let store = Store::new("shortage");
    let campaign = alone("nemesis = 'none'\non-crash = 'fail'", "");
    let Some((_, said)) = run(&store, "test --store .", &campaign) else { return };
    let trial = store.latest();
    let history = std::fs::read_to_string(trial.join("history.jsonl")).expect(&said);
    let mut exit = events(&trial).pop().expect(&said);
    exit["f"] = "exit".into();
    exit["value"] = serde_json::json!({ "node": "n1", "status": "exited with code 1" });
    exit.get_mut("index").into_iter().for_each(|index| *index = (index.as_u64().unwrap() + 1).into());
    std::fs::write(trial.join("history.jsonl"), format!("{history}{exit}\n")).unwrap();
    for (log, expected) in
        [("Segmentation fault", 1), ("fallocate: No space left on device", 2), ("too many open files", 2)]
    {
        std::fs::write(trial.join("logs/n1/output.log"), log).unwrap();
        let (code, said) = store.run("check latest");
        assert_eq!(code, Some(expected), "{said}");
        let verdicts = Verdicts::of(&trial);
        let crashes = verdicts.expect("crashes", if expected == 1 { "invalid" } else { "unknown" });
        assert_eq!(crashes["why"].to_string().contains("not proven"), expected == 2, "{crashes}");
    }
}

#[test]
fn the_usual_limit_on_open_files_is_raised() {
    let script = "test $(ulimit -Hn) -gt 8192 || exit 9; ulimit -Sn 1024; exec \"$0\" doctor -v --sim";
    let output =
        std::process::Command::new("sh").args(["-c", script, crate::common::program()]).output().unwrap();
    if output.status.code() == Some(9) || !cfg!(target_os = "linux") {
        return skip("open-files", "the hard limit is low");
    }
    let said = crate::common::text(&output.stdout);
    assert!(said.lines().any(|line| line.contains("open files") && line.contains("up to")), "{said}");
}

#[test]
fn doctor_points_out_placeholders_in_a_file_that_is_copied_unchanged() {
    let store = Store::new("unfilled");
    let campaign = alone("nemesis = 'none'", "files.'server.conf' = { file = 'server.conf' }");
    for (text, is_named) in [("listen {ip}", true), ("listen ${ip}", false)] {
        std::fs::write(store.0.join("server.conf"), text).unwrap();
        let Some((_, said)) = run(&store, "doctor", &campaign) else { return };
        assert_eq!(said.contains("`{ip}` in server.conf"), is_named, "{said}");
    }
}

#[test]
fn a_client_that_counts_the_nodes_needs_all_addresses() {
    let store = Store::new("one-address");
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let campaign = format!(
        "[cluster]\nexternal = true\nstart-timeout = '300ms'\naddresses.n1 = '{}'\n\
         client = {{ kind = 'exec', command = ['false', '{{count}}'] }}",
        silent.local_addr().unwrap()
    );
    let Some((_, said)) = run(&store, "test", &campaign) else { return };
    assert!(said.contains("may not be replicated; list all servers"), "{said}");
}

#[test]
fn without_namespaces_the_remedy_fits_the_campaign() {
    let store = Store::new("no-namespaces");
    std::fs::write(store.0.join("campaign.toml"), alone("nemesis = 'none'", "")).unwrap();
    // The limit applies only inside the new user namespace.
    let script =
        "echo 0 >/proc/sys/user/max_net_namespaces && echo limited && exec \"$0\" test campaign.toml";
    let mut unshare = std::process::Command::new("unshare");
    unshare.args(["--user", "--map-root-user", "sh", "-c", script, crate::common::program()]);
    let output = unshare.current_dir(&store.0).output().ok();
    let Some(output) = output.filter(|it| it.stdout.starts_with(b"limited") && is_here("python3")) else {
        return skip("namespaces", "the kernel grants no user namespace");
    };
    let said = crate::common::text(&output.stderr);
    assert!(said.contains("sysctl") && !said.contains("--isolation proxy"), "{said}");
}
