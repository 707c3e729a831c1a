use super::*;
use crate::check::observers::timing::Timing;
use crate::plan::TrialSpec;
use crate::preflight::setup::{Reach, Setup};
use crate::registry::Registry;
use crate::settings::Campaign;
use crate::settings::selection::Selection;
use serde_json::json;
use std::collections::BTreeSet;
use std::fs;

/// Calls `test` with the space of a campaign file and flags, which are given as TOML too.
fn with_space<T>(text: &str, flags: &str, test: impl FnOnce(&Space<'_>) -> T) -> Result<T, String> {
    let (file, registry) = (tempfile::NamedTempFile::new().unwrap(), Registry::builtin());
    fs::write(&file, text).unwrap();
    let flags = (&Campaign::parse(flags).unwrap(), &Selection::default());
    let setup = Setup::new(&registry, Some(file.path()), flags, Reach::ThisMachine)?;
    Ok(test(&Space::new(&setup, flags, setup.plan(1)?.trials.remove(0))?))
}

fn drawn(text: &str, flags: &str, count: u64, rows: &Rows) -> Vec<TrialSpec> {
    let all = |space: &Space<'_>| {
        (0..count)
            .map(|seed| draw::trial(space, Seed(seed), rows, &[], &Steering::default()).unwrap().0)
            .collect()
    };
    with_space(text, flags, all).unwrap()
}

/// The trials of a hunt in which everything hits.
fn hunted(text: &str, flags: &str, count: usize) -> Vec<TrialSpec> {
    let mut rows = Rows::new();
    let mut next = |space: &Space<'_>, trial: usize| {
        let (plan, drawn) = draw::trial(space, Seed(trial as u64), &rows, &[], &Steering::default()).unwrap();
        rows.insert(trial, Row { drawn, hit: names(&plan), ..Row::example(Ending::Valid, &[]) });
        plan
    };
    with_space(text, flags, |space| (0..count).map(|trial| next(space, trial)).collect()).unwrap()
}

/// The scenarios of a trial, or else its faults.
fn names(plan: &TrialSpec) -> Vec<String> {
    let faults = || plan.nemesis.iter().map(ToString::to_string).collect();
    plan.scenarios.as_ref().map_or_else(faults, |it| it.required.clone())
}

/// A trial of a system that sustains 30 operations per second.
fn measured(failover_ms: u64) -> Row {
    let failover_ms = [("kill".into(), 10), ("pause".into(), failover_ms)].into();
    let timing = Timing { failover_ms, rate: 30, is_saturated: true, ..Timing::default() };
    let hit = vec!["kill".into(), "pause".into()];
    let drawn = [("nemesis".into(), vec![0])].into();
    Row { hit, drawn, timing: Some(timing), workload: "register".into(), ..Row::example(Ending::Valid, &[]) }
}

fn distinct<T: Ord>(trials: &[TrialSpec], of: impl Fn(&TrialSpec) -> T) -> Vec<T> {
    Vec::from_iter(BTreeSet::from_iter(trials.iter().map(of)))
}

const CLUSTER: &str = "cluster = { command = ['db'], ports.client = 1, client.kind = 'etcd' }\n";

#[test]
fn every_value_of_every_known_system_can_be_planned() {
    for entry in crate::settings::catalogue::with_servers() {
        let check = |space: &Space<'_>| {
            assert!(space.settings.iter().any(|varied| varied.at.is_some()), "{}", entry.name);
            // Which faults are possible depends on this machine.
            assert!(space.left_out.iter().all(|why| why.starts_with("nemesis")), "{:?}", space.left_out);
        };
        with_space(&format!("system = '{}'", entry.name), "", check).unwrap();
    }
}

#[test]
fn trials_stay_within_the_guarantee_and_the_faults_of_their_campaign() {
    let text =
        format!("{CLUSTER}consistency = 'sequential'\nnemesis.pause = {{}}\nnemesis.kill.targets = ['one']");
    let trials = hunted(&text, "", 60);
    assert_eq!(distinct(&trials, |it| (it.workload.clone(), it.nodes.len())), [("register".into(), 5)]);
    let faults = distinct(&trials, |it| json!(it.nemesis).to_string());
    assert_eq!(faults, [r#"["kill","pause"]"#, r#"["kill"]"#, r#"["pause"]"#, r#"["scenarios"]"#, "[]"]);
    let with_scenario = trials.iter().find(|it| it.scenarios.is_some()).unwrap();
    assert!(
        with_scenario.again.contains("long-pause") && with_scenario.time_limit.0.as_secs() == 2 * (20 + 41)
    );
    assert!(hunted(&text, "time-limit = '20s'", 12).iter().all(|it| it.scenarios.is_none()));
    assert_eq!(distinct(&trials, |it| it.rate as u64), [100, 200, 400, 800]);
    assert!(trials.iter().all(|it| it.require_recovery && it.fail_fast));
    for lenient in ["require-recovery = false", "nemesis = 'damage'"] {
        let trials = drawn(&format!("{CLUSTER}{lenient}"), "", 4, &Rows::new());
        assert!(trials.iter().all(|it| it.nemesis.is_empty() || !it.require_recovery), "{lenient}");
    }
}

#[test]
fn a_campaign_can_limit_the_built_in_scenarios() {
    let scenarios = |name: &str, fault: &str| {
        let text = format!("system = 'etcd'\nvary.scenarios = ['{name}']\nnemesis = '{fault}'");
        with_space(&text, "", |space| (space.scenarios.join(" "), space.left_out.join(" ")))
    };
    for fault in ["kill", "scenarios"] {
        assert_eq!(scenarios("dead-leader", fault).unwrap().0, "dead-leader");
    }
    let (drawn, left_out) = scenarios("dead-leader", "pause").unwrap();
    assert!(drawn.is_empty() && left_out.contains("dead-leader"), "{drawn}; {left_out}");
    assert!(scenarios("dead", "kill").unwrap_err().contains("expected one of"));
}

#[test]
fn a_single_node_gets_no_fault_that_needs_peers() {
    let text = "system = 'etcd'\nvary = { nodes = [1, 3], nemesis = ['move-leader'] }";
    let mut trials = drawn(text, "", 10, &Rows::new());
    assert_eq!(distinct(&trials, |it| it.nodes.len()), [1, 3]);
    trials.retain(|it| !it.nemesis.is_empty());
    assert_eq!(distinct(&trials, |it| it.nodes.len()), [3]);
}

#[test]
fn a_server_setting_reaches_the_plan_and_the_command() {
    let trials = drawn(&format!("{CLUSTER}vary.cluster.command = [['...', '-v']]"), "", 8, &Rows::new());
    let seen = |it: &TrialSpec| {
        (
            it.cluster.as_ref().unwrap().command.join(" "),
            it.again.contains(r#"--set 'cluster.command=["...","-v"]'"#),
        )
    };
    assert_eq!(distinct(&trials, seen), [("db".into(), false), ("db -v".into(), true)]);
}

#[test]
fn what_a_flag_a_variant_or_a_file_sets_does_not_vary() {
    let text = "system = 'redis'\nvariant = 'transactions'\nrate = 7\ncluster.role.server.command = ['db']";
    let keys = |space: &Space<'_>| Vec::from_iter(space.settings.iter().map(|varied| varied.key()));
    assert_eq!(
        with_space(text, "key-count = 4", keys).unwrap(),
        ["concurrency", "max-writes-per-key", "value-size"]
    );
}

#[test]
fn a_weak_level_draws_no_workload_with_a_stronger_check() {
    let text = "system = 'memory'\nworkload = 'append'\nconsistency = 'read-committed'";
    let workloads = distinct(&drawn(text, "", 30, &Rows::new()), |it| it.workload.clone());
    assert_eq!(workloads, ["append", "wr", "write-skew"]);
}

#[test]
fn what_was_asked_for_and_never_decided_is_listed() {
    let text =
        format!("{CLUSTER}scenarios = ['full-restart']\nvary = {{ nemesis = ['pause'], rate = [1, 2] }}");
    let row =
        |end, rate| (rate, Row { drawn: [("rate".into(), vec![rate])].into(), ..Row::example(end, &[]) });
    let rows = [row(Ending::Valid, 0), row(Ending::Unknown, 1)].into();
    assert_eq!(
        with_space(&text, "", |space| space.untested(&rows)).unwrap(),
        ["pause", "full-restart", "rate=2"]
    );
}

#[test]
fn mistakes_are_refused_with_their_line() {
    for (key, why) in [
        ("consistency = ['causal']", "cannot vary"),
        ("cluster.client.serializable = [true]", "cannot vary"),
        ("rate = 5", "a list"),
        ("rate = []", "a list"),
        ("rate = [-1]", "out of range"),
        ("cluster.env.A = [1]", "in quotes"),
        ("cluster.command = ['...', '-v']", "each command is a list"),
        ("cluster.command = [['nice', '...']]", "first word"),
        ("nemesis = ['flood']", "unknown fault"),
        ("workload = ['counter']", "cannot check sequential"),
        ("max-txn-length = [2]", "not `register`"),
    ] {
        let error = with_space(&format!("{CLUSTER}consistency = 'sequential'\n[vary]\n{key}"), "", |_| ())
            .unwrap_err();
        assert!(error.contains("line 4: vary.") && error.contains(why), "{error}");
    }
}

#[test]
fn a_value_that_reached_a_rare_event_is_drawn_more_often() {
    let row = |trial: usize| Row {
        drawn: [("rate".into(), vec![usize::from(trial > 0)])].into(),
        events: [("rare".into(), trial == 0), ("common".into(), true)].into(),
        ..Row::example(Ending::Valid, &[])
    };
    let rows = (0..20).map(|trial| (trial, row(trial))).collect();
    assert_eq!(picker::Picker::new(Seed(0), &rows, &[]).weights("rate", 2), [242, 100]);
    let trials = drawn("system = 'memory'\nvary.rate = [1, 2]", "", 100, &rows);
    assert!((59..83).contains(&trials.iter().filter(|it| it.rate == 1.0).count()));
}

#[test]
fn a_few_trials_of_each_signature_are_kept_and_the_first_of_a_finding_always() {
    for (bytes_max, expected) in [(u64::MAX, &[0, 1, 2, 4, 5, 6][..]), (0, &[0, 4, 6])] {
        let (folder, mut rows) = (tempfile::tempdir().unwrap(), Rows::new());
        let path = |row: &Row| folder.path().join(row.directory());
        for (trial, found) in ["a/x", "a/x", "a/x", "a/x", "a/y", "b/x", "a/x"].into_iter().enumerate() {
            let row = Row {
                trial,
                ..Row::example(if trial == 5 { Ending::Unknown } else { Ending::Invalid }, &[found])
            };
            fs::create_dir(path(&row)).unwrap();
            fs::write(path(&row).join("plan.json"), r#"{"workload": "set", "seed": 1, "again": ""}"#)
                .unwrap();
            fs::write(path(&row).join(if trial == 6 { "notes.txt" } else { "setup.log" }), "").unwrap();
            Retention { folder: folder.path(), bytes_max }.admit(&row, &rows, &[]);
            rows.insert(trial, row);
        }
        rows.retain(|_, row| path(row).exists());
        assert_eq!(Vec::from_iter(rows.into_keys()), expected);
    }
}

#[test]
fn asking_for_scenarios_removes_none() {
    let scenarios =
        |keys: &str| with_space(&format!("{CLUSTER}{keys}"), "", |space| space.scenarios.join(" ")).unwrap();
    let all = scenarios("nemesis = 'pause,scenarios'");
    assert!(all.contains("long-pause") && all.contains("full-restart"), "{all}");
    assert_eq!(scenarios("nemesis = 'pause,scenarios'\nscenarios = ['full-restart']"), "full-restart");
}

#[test]
fn a_hunt_says_what_its_campaign_leaves_out() {
    let gaps = |text: &str| with_space(text, "", gaps::of).unwrap().join("\n");
    let own = "cluster = { command = ['db'], ports.client = 1, client = { kind = 'exec', command = ['c'], capabilities = ['kv'] } }";
    for part in ["`power`", "`crash-point`", "cluster.membership", "cluster.audit.digest", "[cluster.leader]"]
    {
        assert!(gaps(own).contains(part), "{part}: {}", gaps(own));
    }
    assert!(!gaps(&own.replace("'kv'", "'kv', 'peek'")).contains("replicas"));
    assert_eq!(gaps("system = 'etcd'"), "");
}

#[test]
fn known_findings_and_unknown_trials_lower_a_weight() {
    let ends = [Ending::Valid, Ending::Invalid, Ending::Unknown];
    let row = |trial: usize| Row {
        drawn: [("rate".into(), vec![trial % 3])].into(),
        ..Row::example(ends[trial % 3], &["a/x"])
    };
    let rows = (0..27).map(|trial| (trial, row(trial))).collect();
    assert_eq!(picker::Picker::new(Seed(0), &rows, &[]).weights("rate", 4), [100, 55, 19, 1_500]);
}

#[test]
fn a_hunt_measures_first_and_then_covers_its_faults_and_scenarios() {
    let text = "nemesis = 'partition,kill,pause,clock'";
    let (first, _) = with_space(text, "", |space| {
        draw::calibration(space, Seed(1), Duration::from_secs(100), &Steering::default())
    })
    .unwrap()
    .unwrap();
    assert_eq!(names(&first), ["dead-leader", "isolate-leaders"]);
    assert_eq!(first.time_limit.0.as_secs(), 25);
    let trials = hunted(text, "", 16);
    let covered = |trials: &[TrialSpec]| BTreeSet::from_iter(trials.iter().flat_map(names));
    assert_eq!(Vec::from_iter(covered(&trials[..2])), ["clock", "kill", "partition", "pause"]);
    assert_eq!(covered(&trials).len(), 4 + with_space(text, "", |space| space.scenarios.len()).unwrap());
}

#[test]
fn the_measurements_reach_the_command_of_a_trial_unless_the_user_has_decided() {
    let text = format!("{CLUSTER}nemesis = 'pause'\nvary.workload = ['register']");
    let rows = [(0, measured(9_000))].into();
    let trials = drawn(&text, "", 40, &rows);
    assert_eq!(distinct(&trials, |it| it.nemesis_interval.0.as_millis()), [2_500, 9_000]);
    for flag in ["--failover-time 9s", "--rate 30 ", "--soft-time-limit 54s"] {
        assert!(trials.iter().all(|it| it.again.contains(flag)), "{flag}: {}", trials[0].again);
    }
    let flags = "rate = 70\ntime-limit = '5s'\nnemesis-interval = '1s'\nfailover-time = '2s'";
    for trial in drawn(&text, flags, 4, &rows) {
        let times =
            json!([trial.time_limit, trial.soft_time_limit, trial.nemesis_interval, trial.failover_time]);
        assert_eq!((trial.rate, times), (70.0, json!(["5s", null, "1s", "2s"])));
    }
}

#[test]
fn a_fault_with_limits_is_never_hurried() {
    let intervals = |faults| {
        let trials = drawn(&format!("{CLUSTER}{faults}"), "", 40, &[(0, measured(600))].into());
        distinct(&trials, |it| it.nemesis_interval.0.as_millis())
    };
    assert_eq!(intervals("nemesis = 'kill'"), [300, 2_500]);
    assert_eq!(intervals("nemesis.kill.targets = ['one']"), [2_500]);
}

#[test]
fn the_failover_time_follows_the_server_setting_that_explains_it() {
    let settings =
        |trial: usize| Drawn::from([("cache".into(), vec![trial % 3]), ("tick".into(), vec![trial % 2])]);
    let row = |trial: usize| Row { drawn: settings(trial), ..measured([300, 4_000][trial % 2]) };
    let rows = (0..12).map(|trial| (trial, row(trial))).collect();
    let failover =
        |trial| Calibration::of(&rows, "set", &settings(trial)).unwrap().failover.unwrap().as_millis();
    assert_eq!([0, 1].map(failover), [300, 4_000]);
}

#[test]
fn a_hunt_notices_that_no_leader_was_replaced() {
    let lacks = |timing| {
        let rows = [(0, Row { hit: vec!["kill".into()], timing, ..measured(1) })].into();
        with_space("system = 'etcd'", "", |space| gaps::lacks_failover(&space.base, &rows)).unwrap()
    };
    assert!(lacks(Some(Timing::default())));
    assert!(!lacks(measured(1).timing));
}

#[test]
fn a_hunt_of_scenarios_alone_runs_one_even_if_none_fits() {
    let text = format!("{CLUSTER}nemesis = 'scenarios'");
    let trials = drawn(&text, "time-limit = '100ms'\nrate = 1", 4, &Rows::new());
    assert!(trials.iter().all(|it| it.scenarios.is_some()));
}

#[test]
fn a_running_cluster_keeps_the_length_and_the_interval_of_its_faults() {
    let text = "nemesis = 'connections'\ncluster = { external = true, addresses.n1 = '127.0.0.1:1', client.kind = 'etcd' }";
    let trials = drawn(text, "", 10, &[(0, measured(9_000))].into());
    assert_eq!(distinct(&trials, |it| it.nemesis_interval.0.as_millis()), [2_500]);
    assert!(trials.iter().all(|it| it.failover_time.is_none()));
}

#[test]
fn a_workload_prefers_the_faults_that_it_has_not_had() {
    let row = |at: usize| {
        let drawn = [("workload".into(), vec![at]), ("nemesis".into(), vec![at])].into();
        (at, Row { drawn, ..measured(1) })
    };
    let rows = [row(0), row(1)].into();
    for (had, other) in [(0, 1), (1, 0)] {
        let mut picker = picker::Picker::new(Seed(1), &rows, &[]);
        picker.workload = vec![had];
        let weights = picker.covering_weights("nemesis", &["kill", "pause"]);
        assert!(weights[other] > 4 * weights[had], "{weights:?}");
    }
}

#[test]
fn the_strict_disk_is_drawn_for_the_disk_faults_of_a_system_that_syncs() {
    if let Err(why) = elenchus_host::local::disk::probe() {
        return eprintln!("SKIPPED fuse: {why}");
    }
    let kinds = |keys: &str, flags: &str| {
        distinct(&hunted(&format!("{CLUSTER}{keys}"), flags, 16), |it| {
            (it.needs_disks(), !it.strict_disk.is_lenient())
        })
    };
    let syncing = "nemesis = 'pause,power'";
    assert_eq!(kinds(syncing, ""), [(false, false), (true, false), (true, true)]);
    assert_eq!(kinds(syncing, "strict-disk = true"), [(false, false), (true, true)]);
    for keys in ["nemesis = 'pause,disk'", "nemesis = 'pause,power'\nstrict-disk = false"] {
        assert_eq!(kinds(keys, ""), [(false, false), (true, false)], "{keys}");
    }
}

#[test]
fn an_avoided_fault_is_drawn_neither_alone_nor_in_a_scenario() {
    let steering = Steering { avoided: vec!["kill".into()], runs_to_end: true, is_brief: false };
    with_space("nemesis = ['kill', 'partition']", "", |space| {
        let plan = |seed| draw::trial(space, Seed(seed), &Rows::new(), &[], &steering).unwrap().0;
        let plans = Vec::from_iter((0..20).map(plan));
        assert!(
            plans.iter().all(|plan| !plan.has_fault(elenchus_nemeses::FaultKind::Kill) && !plan.fail_fast)
        );
        assert!(plans.iter().all(TrialSpec::has_faults));
    })
    .unwrap();
}

#[test]
fn the_sweep_of_crash_points_stays_within_the_modes_and_targets_of_the_campaign() {
    let limits = "crash-point = { modes = ['kill', 'stall'], targets = ['one'] }";
    let point = "after rename db";
    let rows = Rows::from([(0, Row { crash_points: [(point.into(), false)].into(), ..measured(100) })]);
    for tables in
        [format!("nemesis.{limits}"), format!("fault.{limits}\nvary.nemesis = ['kill', 'crash-point']")]
    {
        let swept = |space: &Space<'_>| {
            // Which faults are possible depends on this machine.
            let offer = CrashSweep::new(&space.crash_point_settings()?).due(&rows).unwrap();
            let (plan, _) =
                draw::sweeping(space, Seed(1), &rows, &[], (&Steering::default(), &offer)).unwrap().unwrap();
            Some(json!(plan.nemesis_options)["crash-point"].clone())
        };
        let Ok(Some(options)) =
            with_space(&format!("{}{tables}", CLUSTER.replace("['db']", "['db', '{data}']")), "", swept)
        else {
            assert!(elenchus_host::local::disk::probe().is_err(), "{tables}");
            continue;
        };
        assert_eq!(options, json!({ "modes": ["kill"], "targets": ["one"], "prefer": [point] }));
    }
}
