//! Faults that a campaign defines by command, and the keys that bound drawn faults.

use crate::common::live::{User, command, nothing_left, signal, turn};
use crate::common::parallel::side_by_side;
use crate::common::verdicts::{Verdicts, expect_why};
use crate::common::{Store, is_here, proofs, refused, required, text};
use nix::sys::signal::Signal;
use std::fs;
use std::process::Stdio;
use std::time::{Duration, Instant};

/// Writes a campaign for the example's store with these tables, and returns its path. Its directory has a
/// name that a shell would expand.
fn campaign(store: &Store, tables: &str) -> String {
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/python-client");
    let text = format!(
        r#"nodes = 1
rate = 60
concurrency = 2
ok-min = "1%"
time-limit = "4s"
{tables}
[cluster]
command = ["python3", "{{dir}}/store.py", "{{node}}", "{{ip}}", "{{port.client}}", "0", "{{peers:{{ip}}:{{port.client}}}}"]
files = {{ "store.py" = {{ file = "{example}/store.py" }} }}
ports = {{ client = 7000 }}
ready = {{ tcp = "{{ip}}:{{port.client}}" }}
client = {{ kind = "exec", command = ["python3", "{example}/client.py"] }}
"#
    );
    let directory = store.0.join(DIRECTORY);
    fs::create_dir_all(&directory).expect("our own directory");
    fs::set_permissions(&directory, fs::metadata(&store.0).unwrap().permissions())
        .expect("our own directory");
    fs::write(directory.join("campaign.toml"), text).expect("our own directory");
    directory.join("campaign.toml").to_str().expect("text").to_owned()
}

const DIRECTORY: &str = "a $(echo b) 'c";

/// Runs a trial with this time limit; `None` if this machine cannot run its nodes.
fn run(user: User, store: &Store, tables: &str, limit: &str) -> Option<(Option<i32>, String)> {
    is_here("python3").then_some(())?;
    let arguments =
        ["test", &campaign(store, tables), "--store", store.0.to_str().expect("text"), "--time-limit", limit];
    let output = command(user, &arguments).output().expect("the program starts");
    let said = text(&output.stdout) + &text(&output.stderr);
    (!said.contains("no isolation") || required("namespaces")).then_some((output.status.code(), said))
}

#[test]
fn a_command_fault_is_injected_proved_and_healed_with_and_without_root() {
    let tables = r#"
[nemesis]
faults = "none"
[nemesis.flag]
inject = 'touch "{campaign}/{node}"; echo raised'
proof = "test -e {campaign}/{node}"
heal = "mv {campaign}/{node} {campaign}/healed"
[[schedule]]
at = "200ms"
for = "1s"
fault = { flag = { nodes = "all" } }"#;
    side_by_side([User::Myself, User::Nobody], |user| {
        let (_turn, store) = (turn(), Store::new("command"));
        let Some((code, said)) = run(user, &store, tables, "1500ms") else { return };
        assert_eq!(code, Some(0), "{said}");
        let expected = [
            ("n1: `inject` succeeded: raised; n1: `proof` succeeded", true),
            ("n1: `heal` succeeded", false),
        ];
        assert_eq!(proofs(&store.latest(), "flag"), expected.map(|(text, hit)| (text.to_owned(), hit)));
        assert!(store.0.join(DIRECTORY).join("healed").exists());
        let page = fs::read_to_string(store.latest().join("report/index.html")).expect("a report");
        assert!(page.contains("band fault-flag") && page.contains("--fault-flag:"));
    });
}

#[test]
fn a_command_that_fails_hangs_or_is_not_proved_is_no_hit() {
    let tables = r#"nemesis-interval = "500ms"
[nemesis.fails]
inject = "echo no space >&2; exit 3"
[nemesis.hangs]
inject = "echo waiting; sleep 600"
timeout = "2s"
[nemesis.vacuous]
inject = "true"
heal = "true"
proof = "! no-such-probe"
[nemesis.unproved]
inject = "true"
proof = "echo still the leader; false"
timeout = "2s""#;
    let (_turn, store) = (turn(), Store::new("command-fails"));
    let Some((code, said)) = run(User::Myself, &store, tables, "4s") else { return };
    assert_eq!(code, Some(2), "{said}");
    let verdicts = Verdicts::of(&store.latest()).expect("faults", "unknown")["why"].to_string();
    for words in [
        "exit status: 3: no space",
        "timed out after 2s: waiting",
        "exit status: 1: still the leader",
        "`proof` already succeeded",
    ] {
        assert!(verdicts.contains(words), "`{words}` is missing in: {verdicts}");
    }
    assert_eq!(verdicts.matches("was requested but never hit").count(), 4, "{verdicts}");
}

#[test]
fn a_proof_may_hold_already_while_the_same_fault_is_in_force_or_if_nothing_heals_it() {
    let scheduled =
        |(at, name)| format!("[[schedule]]\nat = '{at}'\nfor = '1500ms'\nfault.{name}.nodes = 'n1'\n");
    let tables = "[nemesis]\nfaults = 'none'\n\
        [nemesis.lasting]\ninject = 'touch flag'\nheal = 'rm -f flag'\nproof = 'test -e flag'\n\
        [nemesis.instant]\ninject = 'true'\nproof = 'true'\n";
    let schedule = [("0s", "lasting"), ("0s", "instant"), ("500ms", "lasting")].map(scheduled).concat();
    let (_turn, store) = (turn(), Store::new("command-overlap"));
    let Some((code, said)) = run(User::Myself, &store, &format!("{tables}{schedule}"), "2s") else { return };
    assert_eq!(code, Some(0), "{said}");
    assert_eq!(Verdicts::of(&store.latest()).expect("faults", "valid")["figures"]["hit"], 3, "{said}");
}

#[test]
fn a_heal_that_fails_makes_the_trial_unknown() {
    let tables = "nemesis-interval = '1s'\n[nemesis.stuck]\ninject = \"true\"\nheal = \"echo busy; false\"";
    let (_turn, store) = (turn(), Store::new("command-stuck"));
    let Some((code, said)) = run(User::Myself, &store, tables, "2s") else { return };
    assert_eq!(code, Some(2), "{said}");
    let verdicts = Verdicts::of(&store.latest());
    let faults = verdicts.expect("faults", "unknown");
    expect_why(faults, "stuck could not be healed");
    expect_why(faults, "busy");
}

#[test]
fn heal_undoes_a_command_fault_after_kill_9_without_a_network() {
    if !is_here("python3") {
        return;
    }
    let tables = r#"
[nemesis]
faults = "none"
[nemesis.flag]
inject = "touch {campaign}/raised"
heal = "tail -n +3 /proc/net/dev > {campaign}/interfaces; rm {campaign}/raised"
[[schedule]]
at = "100ms"
fault = { flag = { nodes = "n1" } }"#;
    for user in [User::Myself, User::Nobody] {
        let (_turn, store) = (turn(), Store::new("command-heal"));
        let (path, raised) = (store.0.to_str().expect("text"), store.0.join(DIRECTORY).join("raised"));
        let mut trial =
            command(user, &["test", &campaign(&store, tables), "--store", path, "--time-limit", "10m"]);
        let mut trial =
            trial.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the program starts");
        let began = Instant::now();
        while !raised.exists() {
            if trial.try_wait().expect("a child").is_some() {
                return assert!(!required("namespaces"), "the trial ended before its fault");
            }
            assert!(began.elapsed() < Duration::from_secs(120), "the fault was never injected");
            std::thread::sleep(Duration::from_millis(20));
        }
        let journal = fs::read_to_string(store.current().unwrap().join("journal.jsonl")).expect("a journal");
        let lines = journal.lines().map(|line| line.parse::<serde_json::Value>().expect("JSON"));
        let controller =
            lines.map(|line| line["process"].clone()).find(|process| process["role"] == "controller");
        signal(
            controller.expect("it is listed")["identity"]["pid"].as_u64().expect("a pid") as u32,
            Signal::SIGKILL,
        );
        trial.wait().expect("a child");
        nothing_left(&store);
        assert!(raised.exists());
        let heal =
            || text(&command(user, &["heal", "--store", path]).output().expect("the program starts").stdout);
        let healed = heal();
        assert!(healed.contains("heal flag (fault 0) on n1") && !raised.exists(), "{healed}");
        let interfaces = fs::read_to_string(store.0.join(DIRECTORY).join("interfaces")).expect("heal ran");
        assert!(!interfaces.contains("eth"), "{interfaces}");
        assert_eq!(heal().trim(), "nothing to heal");
    }
}

#[test]
fn all_keeps_its_kinds_and_new_ones_are_selected_by_name_or_table() {
    let store = Store::new("command-plan");
    let kinds = |tables: &str, more: &[&str]| {
        let output =
            command(User::Myself, &[&["plan", &campaign(&store, tables)], more].concat()).output().unwrap();
        let plan: serde_json::Value = text(&output.stdout).parse().unwrap_or_else(|_| panic!("{output:?}"));
        let has = |kind: &str| plan["trials"][0]["nemesis"].as_array().unwrap().contains(&kind.into());
        ["kill", "connections", "compact"].map(has)
    };
    let compact = "[nemesis.compact]\ninject = \"true\"";
    assert_eq!(kinds(compact, &[]), [false, false, true]);
    assert_eq!(kinds(compact, &["--nemesis", "all"]), [true, false, false]);
    assert_eq!(kinds(compact, &["--nemesis", "all,connections,compact"]), [true, true, true]);
    assert_eq!(kinds(&format!("[nemesis]\nfaults = \"all\"\n{compact}"), &[]), [true, false, true]);
    assert_eq!(
        kinds(&format!("[nemesis]\nfaults = \"kill\"\n{compact}"), &["--nemesis", "compact"]),
        [false, false, true]
    );
}

#[test]
fn a_wrong_key_of_a_fault_is_refused_with_its_line() {
    let store = Store::new("command-keys");
    let schedule = |fault: &str| format!("[[schedule]]\nat = \"1s\"\nfault = {{ {fault} }}");
    for (tables, line, words) in [
        ("[nemesis.compact]\ninjekt = \"true\"", 7, "`injekt`"),
        ("[nemesis.compact]\nheal = \"true\"", 6, "needs an `inject` command"),
        ("[nemesis.compact]\ninject = \"true\"\nheal = \"echo {nod}\"", 8, "nod"),
        ("[nemesis.compact]\ninject = \"\"", 7, "empty"),
        ("[nemesis.compact]\ninject = \"true\"\ntimeout = \"2h\"", 8, "out of range"),
        ("[nemesis.compact]\ninject = \"true\"\ntargets = \"primaries\"", 8, "[cluster.leader]"),
        ("[nemesis.compact]\ninject = \"true\"\nenv = { A = { env = \"ELENCHUS_UNSET\" } }", 8, "is not set"),
        ("[nemesis]\nfaults = \"kill\"\n[nemesis.compact]\ninject = \"true\"", 9, "would be ignored"),
        ("[nemesis.compact]\ninject = \"true\"\nrestart = \"on-exit\"", 8, "true or false"),
        ("[nemesis.kill]\nmax-duration = 700", 7, "\"700ms\""),
        ("[log-pattern]\npattern = \"panic\"", 6, "double brackets"),
        ("[nemesis.kill]\ninject = \"true\"", 7, "built-in fault"),
        ("[nemesis.kill]\nroles = [\"pd\"]", 7, "no roles"),
        ("[nemesis.kill]\nmax-skew = \"1s\"", 7, "`max-duration`"),
        ("[nemesis.clock]\nmax-skew = \"1ms\"", 7, "100ms"),
        ("[nemesis.connections]\nmodes = [\"drop\"]", 7, "drop-reply"),
        ("[nemesis.damage]\nfiles = \"[\"", 7, "files"),
        (&schedule("compact = { nodes = \"n1\" }"), 8, "[nemesis.compact]"),
        (&schedule("kill = { nodes = \"n1\", files = \"*\" }"), 8, "only `damage`"),
        (&schedule("connections = { nodes = \"n1\", mode = { reset = \"0%\" } }"), 8, "1% to 100%"),
    ] {
        refused(&["plan", &campaign(&store, tables)], &[&format!("line {line}"), words]);
    }
    refused(&["plan", "--nemesis", "kil"], &["unknown fault `kil`", "kill"]);
    refused(&["plan", "--sim", "--nemesis", "connections"], &["a described cluster"]);
}

#[test]
fn a_hunt_runs_a_scenario_that_has_a_command_fault() {
    let store = Store::new("command-fault-in-a-hunt");
    let tables = "[fault.touch]\ninject = 'true'\n\
                  [scenario.mine]\nsteps = [{ fault.touch.nodes = 'n1', for = '300ms' }]";
    if !is_here("python3") {
        return;
    }
    let _turn = turn();
    let file = campaign(&store, tables);
    let directory = store.0.to_str().expect("text");
    let arguments =
        ["hunt", &file, "--store", directory, "--budget", "1s", "--time-limit", "3s", "--jobs", "1"];
    let output = command(User::Myself, &arguments).output().expect("the program starts");
    let said = text(&output.stdout) + &text(&output.stderr);
    if said.contains("no isolation") && !required("namespaces") {
        return;
    }
    assert!(output.status.success() && said.contains("trials that each scenario hit: mine"), "{said}");
}
