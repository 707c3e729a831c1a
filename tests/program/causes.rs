//! From a finding to its cause: parallel trials of a user's own system, experiments, doubts about the client, and `retest`.

use crate::common::live::{nothing_left, turn};
use crate::common::parallel::side_by_side;
use crate::common::verdicts::{Verdicts, expect_why};
use crate::common::{Store, is_here, json, skip, text};
use std::fs;

pub(crate) const CAMPAIGN: &str = r#"
nodes = 1
rate = 50
concurrency = 2
time-limit = "2s"
final-restart = ["none"]
nemesis = "none"

[cluster]
command = ["python3", "{campaign}/causes.py", "{ip}", "{data}/log"]
ports.client = 7000
ready.tcp = "{ip}:{port.client}"

[cluster.client]
kind = "http"
get = { method = "GET", path = "/{key:path}", value = "/value", absent = [404] }
put = { method = "POST", path = "/{key:path}", json = '{"to": {value}}' }
cas = { method = "POST", path = "/{key:path}", json = '{"from": {from}, "to": {to}}', refused = [409], value = "/value" }
"#;

/// A directory with the server and this campaign. `None` if this machine cannot run it.
pub(crate) fn project(campaign: &str) -> Option<Store> {
    if !is_here("python3") {
        return None;
    }
    if !std::process::Command::new("unshare")
        .args(["-Urnpf", "true"])
        .output()
        .is_ok_and(|it| it.status.success())
    {
        skip("namespaces", "the kernel grants no namespaces");
        return None;
    }
    let store = Store::new("causes");
    fs::write(store.0.join("causes.py"), include_str!("causes.py")).expect("our own directory");
    fs::write(store.0.join("c.toml"), campaign).expect("our own directory");
    Some(store)
}

#[track_caller]
pub(crate) fn expect(store: &Store, words: &str, code: i32, parts: &[&str]) -> String {
    let _turn = turn();
    let (ended, said) = store.run(words);
    assert_eq!(ended, Some(code), "{words}\n{said}");
    for part in parts {
        assert!(said.contains(part), "`{part}` is missing in:\n{said}");
    }
    said
}

#[test]
fn trials_that_share_a_file_run_one_at_a_time_and_others_do_not() {
    // Each start empties the file, so that the trials only disturb each other while they overlap.
    let shared =
        r#"["sh", "-c", ": > {campaign}/log; exec python3 {campaign}/causes.py {ip} {campaign}/log"]"#;
    let temporary = r#"["sh", "-c", "exec python3 {campaign}/causes.py {ip} $TMPDIR/log"]"#;
    side_by_side([(shared, true), (temporary, false)], |(command, is_shared)| {
        let own = r#"["python3", "{campaign}/causes.py", "{ip}", "{data}/log"]"#;
        let Some(store) = project(&CAMPAIGN.replace(own, command)) else { return };
        let said = expect(&store, "hunt c.toml --budget 8s --fail-on invalid", 0, &["findings: 0;"]);
        let note = format!("writes to {}/log", store.0.canonicalize().expect("it exists").display());
        assert_eq!(said.contains(&note), is_shared, "{said}");
        assert_eq!(said.contains("one at a time"), is_shared, "{said}");
        nothing_left(&store);
    });
}

#[test]
fn a_client_that_calls_an_indeterminate_write_failed_is_the_suspect() {
    let mistaken = CAMPAIGN.replace("json = ", "not-done = [503], json = ");
    let Some(store) = project(&mistaken) else { return };
    expect(&store, "test c.toml --set cluster.env.MODE=slow", 1, &["suspect the client first", "503"]);
    let page = fs::read_to_string(store.0.join("store/latest/report/index.html")).expect("a report");
    assert!(page.find("suspect the client") < page.find("id=\"verdict\"") && page.contains("id=\"cause\""));
}

#[test]
fn a_real_loss_is_not_blamed_on_the_client_whose_requests_have_failed() {
    let kill = "schedule = [{ at = '2s', for = '500ms', fault.kill.nodes = 'n1' }]";
    let Some(store) = project(&format!("{kill}\n{CAMPAIGN}")) else { return };
    expect(&store, "test c.toml --set cluster.env.MODE=forgets --time-limit 4s", 1, &[]);
    let verdicts = Verdicts::of(&store.0.join("store/latest"));
    assert!(
        verdicts.expect("linearizability", "invalid")["figures"]["client_doubt"].is_null(),
        "{}",
        verdicts.0
    );
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_hunt_names_the_cause_of_a_loss_and_retest_confirms_its_fix() {
    let faults = "schedule = [{ at = '1s', for = '300ms', fault.pause.nodes = 'n1' }, \
                  { at = '3s', for = '300ms', fault.kill.nodes = 'n1' }]";
    let campaign =
        format!("{faults}\n{CAMPAIGN}").replace("ports.client", "env.MODE = 'forgets'\nports.client");
    let Some(store) = project(&campaign) else { return };
    let flags = "--time-limit 5s --workload register --rate 50 --concurrency 2 --key-count 1";
    let hunt = format!("hunt c.toml --budget 60s --summary summary.md {flags}");
    let said = expect(&store, &hunt, 1, &["findings: 1;", "cause: "]);
    assert!(said.contains("report --bundle"), "{said}");
    let summary = fs::read_to_string(store.0.join("summary.md")).expect("a summary");
    assert!(summary.contains("### Finding: linearizability/") && summary.contains("\nCause: "), "{summary}");
    let index = fs::read_to_string(store.0.join("store/latest/../index.html")).expect("an index");
    assert!(index.contains("<p>Cause: "), "{index}");

    // A busy machine may have left the hunt too little time.
    expect(&store, "shrink store/latest", 0, &["resuming after", "after the fault `kill`", "log `skipping "]);
    let cause = json(&store.0.join("store/latest/shrunk/cause.json"));
    assert_eq!(cause["needs"], serde_json::json!(["kill"]));
    assert_eq!(cause["controls"][0]["reproduced"], 0);
    let page = fs::read_to_string(store.0.join("store/latest/report/index.html")).expect("a report");
    assert!(page.contains("after the fault <code>kill</code>"));
    expect(&store, "report --bundle store/latest --output b.tgz", 0, &[]);
    let mut unpack = std::process::Command::new("tar");
    let issue = unpack.args(["-xzOf", "b.tgz", "--wildcards", "*/ISSUE.md"]).current_dir(&store.0).output();
    assert!(text(&issue.expect("tar starts").stdout).contains("after the fault `kill`"));

    fs::copy(store.0.join("store/latest/shrunk/shrunk.toml"), store.0.join("regression.toml"))
        .expect("a result");
    expect(
        &store,
        "retest regression.toml --binary /bin/true",
        254,
        &["names that program only by its path"],
    );
    expect(&store, "retest regression.toml", 1, &["still finds a violation"]);
    expect(&store, "retest regression.toml --set cluster.env.MODE=fixed", 0, &["with the bug still there."]);
    nothing_left(&store);
}

/// The campaign with kills at crash points. The store does not sync, so it promises no more.
fn with_crash_points(keys: &str) -> Option<Store> {
    let faults = format!("nemesis.crash-point = {{ modes = ['kill']{keys} }}\nnemesis-interval = '1s'");
    let campaign = CAMPAIGN.replace("nemesis = \"none\"", &faults).replace("rate = 50", "rate = 200");
    elenchus_host::local::disk::probe().map_err(|why| skip("fuse", &why.to_string())).ok()?;
    project(&campaign)
}

#[test]
fn a_preferred_crash_point_is_tried_and_a_mistyped_one_is_refused() {
    side_by_side(
        [("unlinks", "before rename log", 1), ("compacts", "after rename log", 0)],
        |(mode, point, code)| {
            let Some(store) = with_crash_points(&format!(", prefer = ['{point}', 'after sync nope']")) else {
                return;
            };
            let flags = format!("--set cluster.env.MODE={mode} --time-limit 8s");
            expect(&store, &format!("test c.toml {flags}"), code, &[]);
            let verdicts = Verdicts::of(&store.0.join("store/latest"));
            let faults = verdicts.expect("faults", "valid");
            assert_eq!(faults["figures"]["crash_point_actions"][point][0], "kill", "{faults}");
            expect_why(faults, "no node passed the preferred point `after sync nope`");
        },
    );
    let Some(store) = with_crash_points(", prefer = ['rename log']") else { return };
    expect(&store, "plan c.toml", 254, &["line 7", "`rename log` is not a crash point"]);
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_hunt_sweeps_the_crash_points_and_names_the_one_that_loses_data() {
    let Some(store) = with_crash_points("") else { return };
    let hunt = "hunt c.toml --workload register --time-limit 10s --budget 2m --jobs 4 --set cluster.env.MODE";
    let said = expect(&store, &format!("{hunt}=compacts"), 0, &["crash points covered: ", ", 0 by a power"]);
    // Only a new log that an earlier crash has left behind is truncated, so those two points take luck.
    let covered = said.split_once("crash points covered: ").and_then(|(_, rest)| rest.split(' ').next());
    assert!(covered.and_then(|count| count.parse::<u32>().ok()) >= Some(8), "{said}");
    let missed = said.lines().filter_map(|line| line.strip_prefix("crash points that no fault reached: "));
    assert!(missed.flat_map(|points| points.split(", ")).all(|point| point.contains("truncate")), "{said}");
    expect(&store, &format!("{hunt}=unlinks"), 1, &["findings: 1;"]);
    // The hunt may have found it too late for all experiments.
    expect(&store, "shrink store/latest", 0, &["after the fault `crash-point`", "The crash point: "]);
    let reduced = fs::read_to_string(store.0.join("store/latest/shrunk/shrunk.toml")).expect("a result");
    assert!(reduced.contains(r#"after = "unlink""#) || reduced.contains(r#"before = "rename""#), "{reduced}");
}

#[test]
fn retest_needs_a_measured_rate_and_counts_only_trials_that_pass() {
    let store = Store::new("retest");
    let write = |keys: &str| {
        let campaign = format!("system = 'memory'\nrate = 500\ntime-limit = '200ms'\n{keys}");
        fs::write(store.0.join("c.toml"), campaign).expect("our own directory");
    };
    let rate = "[about]\nreproduced = 5\nruns = 5";
    write("");
    expect(&store, "retest c.toml", 254, &["how often its violation occurs"]);
    write("[about]\nreproduced = 6\nruns = 5");
    expect(&store, "retest c.toml", 254, &["about.reproduced"]);
    write(rate);
    expect(&store, "retest c.toml --set time-limit=1ms", 254, &["the campaign as it is"]);
    expect(&store, "retest c.toml", 0, &["4 trials in a row passed", "0.5%"]);
    write(&format!("{rate}\n[[checker]]\nname = 'mine'\ncommand = ['false']"));
    expect(&store, "retest c.toml", 2, &["too few trials had a verdict"]);
}

#[test]
fn retest_claims_nothing_for_an_edited_campaign() {
    let store = Store::new("retest-edited");
    let write = |keys: &str| {
        let about = "[about]\nreproduced = 5\nruns = 5\nchecksum = 'c57ecac1'";
        fs::write(
            store.0.join("c.toml"),
            format!("system = 'memory'\ntime-limit = '200ms'\n{keys}\n{about}"),
        )
        .expect("our own directory");
    };
    write("name = 'moved'\nrate = 500 # as measured");
    expect(&store, "retest c.toml", 0, &["0.5% with the bug still there."]);
    write("rate = 400");
    let said = expect(&store, "retest c.toml --junit junit.xml", 2, &["was edited"]);
    assert!(!said.contains('%'), "{said}");
    assert!(fs::read_to_string(store.0.join("junit.xml")).expect("a file").contains("may miss the bug"));
}

#[test]
fn retest_sees_its_finding_although_it_is_accepted_and_lets_another_pass() {
    let store = Store::new("retest-accepted");
    fs::write(
        store.0.join("check.sh"),
        r#"echo '{"verdict": "invalid", "reason": "wrong", "class": "wrong"}'"#,
    )
    .expect("our own directory");
    let write = |finding: &str| {
        let checker = "[[checker]]\nname = 'mine'\ncommand = ['sh', 'check.sh']";
        let keys = "system = 'memory'\nrate = 500\ntime-limit = '200ms'\naccept = ['mine/wrong']";
        fs::write(
            store.0.join("c.toml"),
            format!("{keys}\n{checker}\n[about]\nreproduced = 5\nruns = 5\n{finding}"),
        )
        .expect("our own directory");
    };
    for finding in ["", "finding = 'mine/wrong'"] {
        write(finding);
        expect(&store, "retest c.toml", 1, &["accepting it does not fix it"]);
    }
    write("finding = 'linearizability/stale-read'");
    expect(&store, "retest c.toml", 0, &["4 trials in a row passed"]);
}
