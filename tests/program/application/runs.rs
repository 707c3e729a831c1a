//! When a command passes, fails or has checked nothing.

use super::{ASK, Ended, Project};
use crate::common::live::{User, is_root};
use crate::common::parallel::side_by_side;
use crate::common::ports;
use crate::common::verdicts::expect_why;

const KILL: &str =
    r#"--time-limit 3s --set 'schedule=[{ at = "300ms", for = "1s", fault.kill.nodes = "n1" }]'"#;

fn with_worker(project: &Project, mode: &str, faults: &str) -> Ended {
    project.test(&format!("{faults} --worker 'python3 jobs.py worker {mode}'"), "python3 jobs.py test")
}

#[test]
fn a_command_runs_as_its_user_in_its_directory_and_reaches_advertised_addresses() {
    side_by_side([User::Myself, User::Nobody], |user| {
        let Some(project) = Project::new(user) else { return };
        let script = format!(
            "set -e; echo user $(id -u) in $PWD; {ASK} 'put a' $ELENCHUS_N1; echo queued $({ASK} count $({ASK} where))"
        );
        let id =
            if is_root() && matches!(user, User::Nobody) { 65534 } else { nix::unistd::getuid().as_raw() };
        let place = format!("user {id} in {}", project.directory().display());
        project.test("", &script).expect(0, &[&place, "queued 1", "no faults were injected"]);
        assert_eq!(project.directory().read_dir().expect("our own directory").count(), 2);
    });
}

#[test]
fn the_database_of_the_environment_is_overridden_and_never_reached() {
    let Some(project) = Project::new(User::Myself) else { return };
    let own = ports::listener();
    let address = own.local_addr().expect("bound").to_string();
    let mut trial = project.command("test campaign.toml -- sh -c");
    trial.arg(format!("test -z \"$JOBS_SOCKET\" && {ASK} count"));
    let ended = Ended::of(trial.env("JOBS_URL", &address).env("JOBS_SOCKET", "/run/jobs"));
    ended.expect(0, &["overriding JOBS_URL, JOBS_SOCKET"]);
    assert!(!ended.said.contains(&address), "{}", ended.said);
    own.set_nonblocking(true).expect("a socket");
    assert!(own.accept().is_err());
}

#[test]
fn the_secrets_of_an_application_are_neither_shown_nor_recorded() {
    let Some(project) = Project::new(User::Myself) else { return };
    let secrets = ["Variable9secret", "Url9secret"];
    let variables =
        format!("APP_PASSWORD = '{}'\nAPP_URL = 'jobs://ada:{}@{{ip}}'\n", secrets[0], secrets[1]);
    project.write("campaign.toml", &format!("{}{variables}", super::CAMPAIGN));
    let print = "echo printed $APP_PASSWORD $APP_URL";
    let ended = project.test(&format!("--worker '{print}; exec sleep 600'"), &format!("{print}; exit 1"));
    ended.expect(2, &["printed [redacted]"]);
    let files = [
        "history.jsonl",
        "verdicts.json",
        "settings.toml",
        "report/index.html",
        "logs/command/output.log",
        "logs/worker/output.log",
    ];
    let stored =
        files.map(|name| std::fs::read_to_string(project.store.latest().join(name)).expect("a record"));
    for (name, text) in files.iter().zip(&stored).chain([(&"the terminal", &ended.said)]) {
        assert!(!secrets.iter().any(|secret| text.contains(secret)), "{name}: {text}");
    }
}

#[test]
fn a_command_that_has_not_tested_the_cluster_is_unknown() {
    let junit = r#"<testsuite><testcase classname="jobs" name="retries"><failure/></testcase></testsuite>"#;
    let cases = [
        (
            "",
            "echo no module named jobs; exit 3".to_owned(),
            "must first pass without faults, but it exited with code 3",
        ),
        ("--worker 'sleep 1; python3 -c None.x'", "sleep 3; exit 1".into(), "must first pass"),
        (KILL, "mkdir once".into(), "sent nothing to the cluster"),
        ("", format!("{ASK} count; echo '{junit}' > junit.xml"), "retries"),
        ("--set application.junit=r.xml", format!("{ASK} count"), "wrote no JUnit report to r.xml"),
        ("--set application.timeout=1s", "sleep 600".into(), "did not end within 1s"),
        (KILL, format!("{ASK} count && mkdir once"), "must be repeatable"),
    ];
    side_by_side(cases, |(flags, script, why)| {
        let Some(project) = Project::new(User::Myself) else { return };
        project.test(flags, &script).expect(2, &[]);
        expect_why(project.verdicts().expect("command", "unknown"), why);
    });
}

#[test]
fn a_worker_that_stalls_after_a_restart_of_the_server_is_a_violation() {
    let Some(project) = Project::new(User::Myself) else { return };
    with_worker(&project, "stalls", KILL).expect(1, &["the job was not done", "during kill n1"]);
    project.verdicts().expect_anomaly("command", "fails-after-healing");
    let page = std::fs::read_to_string(project.store.latest().join("report/index.html")).expect("a report");
    assert!(page.contains("the job was not done"));
    let checked = crate::common::elenchus(&["check", project.store.latest().to_str().expect("text")]);
    crate::common::expect_code(&checked, 1);
}

#[test]
fn random_kills_reach_the_worker_without_hiding_that_it_stalls() {
    let Some(project) = Project::new(User::Myself) else { return };
    with_worker(&project, "stalls", "--nemesis kill --seed 1").expect(1, &["fails after healing"]);
    let kills = crate::common::proofs(&project.store.latest(), "kill");
    assert!(kills[0].0.starts_with("worker"), "{kills:?}");
}

#[test]
fn a_worker_that_exits_and_is_restarted_passes_although_runs_fail_during_the_fault() {
    let Some(project) = Project::new(User::Myself) else { return };
    with_worker(&project, "exits", KILL)
        .expect(0, &["failed during kill n1", "expected of a worker after a fault", "See the warning above"]);
}

#[test]
fn a_worker_in_a_script_may_die_of_a_connection_error_but_not_of_a_programming_error() {
    let cases = [(User::Myself, "raises", 0), (User::Nobody, "raises", 0), (User::Myself, "blunders", 1)];
    side_by_side(cases, |(user, mode, code)| {
        let Some(project) = Project::new(user) else { return };
        let flags = format!("{KILL} --test-count 2 --worker 'python3 jobs.py worker {mode} | cat'");
        let parts: &[&str] = if code == 1 { &["TypeError"] } else { &[] };
        project.test(&flags, "python3 jobs.py test").expect(code, parts);
    });
}

#[test]
fn a_command_that_hangs_after_healing_is_a_violation_and_one_that_recovers_late_is_unknown() {
    // The trial notes its final phase in the history.
    const BEFORE_HEALING: &str = r#"! grep -q '"f":"phase"' "$ELENCHUS_TRIAL_DIR/history.jsonl""#;
    let cases = [
        (format!("{ASK} count && {{ {BEFORE_HEALING} || sleep 600; }}"), 1, "hangs after healing"),
        (format!("{ASK} count && {{ {BEFORE_HEALING} || ! mkdir failed-once; }}"), 2, "but then passed"),
    ];
    side_by_side(cases, |(script, code, why)| {
        let Some(project) = Project::new(User::Myself) else { return };
        project.test(&format!("{KILL} --set application.timeout=4s"), &script).expect(code, &[why]);
    });
}

#[test]
fn a_worker_that_exits_without_a_fault_is_a_violation() {
    let Some(project) = Project::new(User::Myself) else { return };
    let worker = r#"--set 'application.worker.mailer={ command = "echo up; until rm stop; do sleep 0.1; done 2>&-; exit 3", ready.log = "up" }'"#;
    let script = format!("touch stop; while test -e stop; do sleep 0.1; done; sleep 1; {ASK} count");
    project.test(worker, &script).expect(1, &["mailer exited unexpectedly"]);
}

#[test]
fn another_server_on_the_port_of_a_worker_is_not_taken_for_it() {
    let Some(project) = Project::new(User::Myself) else { return };
    let other = ports::listener();
    let address = other.local_addr().expect("bound");
    let worker =
        format!(r#"--set 'application.worker.api={{ command = "sleep 600", ready.tcp = "{address}" }}'"#);
    project.test(&worker, "true").expect(255, &["is in use before the worker `api`"]);
}

#[test]
fn the_command_that_repeats_a_trial_keeps_its_worker_whole() {
    let Some(project) = Project::new(User::Myself) else { return };
    project
        .test("--worker 'sleep -- 600'", "false")
        .expect(2, &["--worker 'sleep -- 600' ", " -- sh -c false"]);
}

#[test]
fn what_a_command_cannot_use_is_refused() {
    let Some(project) = Project::new(User::Myself) else { return };
    for (words, why) in [
        ("test campaign.toml -- no-such-program", "is not in PATH"),
        ("test campaign.toml --rate 5 -- true", "`rate` applies only"),
        ("test campaign.toml --worker true", "needs a command"),
        ("test --system postgres --at 127.0.0.1:1 -- true", "on this machine"),
        ("up --system nope", "`nope`"),
        ("test -- true", "needs a known system"),
        ("up campaign.toml --nemesis kill", "use `elenchus fault`"),
        ("hunt campaign.toml --nemesis kill -- true", "with `elenchus test`"),
        ("fault kill n1", "no cluster is running"),
    ] {
        project.run(words).expect(254, &[why]);
    }
}
