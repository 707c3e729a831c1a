//! Verdicts that follow from what the tests and the server did, whatever the wording.

use super::runners::has_modules;
use super::sweeps::{LOST_REPLY, counter};
use super::{ASK, Project};
use crate::common::is_here;
use crate::common::live::User;
use crate::common::parallel::side_by_side;

const TESTS: &str = "-- python3 -m unittest orders";

fn orders() -> Option<Project> {
    let project = counter()?;
    project.write("orders.py", include_str!("orders.py"));
    Some(project)
}

#[test]
fn only_a_write_that_took_effect_too_often_is_a_duplicate_and_a_skip_is_no_pass() {
    let cases = [
        ("OwnError", 1, "the server ran it twice"),
        ("TwiceOnPurpose", 2, "if that is allowed"),
        ("SameInNextTest", 0, "passed"),
        ("Skips", 2, "ran only 1 of its 2 tests"),
        ("KnownToFail", 2, "skipped its only test"),
    ];
    side_by_side(cases, |(class, code, said)| {
        let Some(project) = orders() else { return };
        project.with_call_faults(LOST_REPLY, &format!("{TESTS}.{class}")).expect(code, &[said]);
    });
}

#[test]
fn a_refused_retry_is_a_false_error_only_if_the_caller_gets_it() {
    let lost = r#"{ action = "lose-reply", call = "PUT /orders/#" }"#;
    side_by_side(
        [("FalseError", 1, "false-error"), ("KnowsItsRetry", 0, "passed")],
        |(class, code, said)| {
            let Some(project) = orders() else { return };
            project.with_call_faults(lost, &format!("{TESTS}.{class}")).expect(code, &[said]);
        },
    );
}

#[test]
fn a_job_that_a_thread_of_the_test_has_put_off_is_not_lost_but_an_error_that_one_hides_is_found() {
    let fault = r#"--set 'application.call-faults=[{ action = "lose-request", call = "SADD sent" }]'"#;
    side_by_side([("queue", 2, "late rather than lost"), ("direct", 1, "0 != 1")], |(mode, code, said)| {
        if !is_here("redis-server") || !has_modules("redis") {
            return;
        }
        let Some(project) = Project::new(User::Myself) else { return };
        project.write("mailer.py", include_str!("mailer.py"));
        project.write("test_mailer.py", include_str!("test_mailer.py"));
        project
            .run(&format!("test --system redis {fault} -- env MODE={mode} python3 -m unittest test_mailer"))
            .expect(code, &[said]);
    });
}

#[test]
fn an_error_that_the_application_catches_is_a_violation_only_if_it_hides_a_loss() {
    let cases = [
        ("cached", "lose-reply", "GET home", 2, "turned the error into a result"),
        ("fill", "lose-request", "SET news", 2, "which a cache may ignore"),
        ("order", "lose-request", "SET order", 1, "None != 'new'"),
        ("take", "lose-reply", "LPOP jobs", 1, "None != 'render'"),
        ("script", "lose-request", "EVAL 900b6d jobs", 2, "the job stayed in its queue"),
        ("work", "lose-request", "LPOP jobs", 2, "the job stayed in its queue"),
        ("work", "lose-request", "APPEND about", 2, "ended a function of the test"),
    ];
    side_by_side(cases, |(test, action, call, code, said)| {
        if !is_here("redis-server") || !has_modules("redis") {
            return;
        }
        let Some(project) = Project::new(User::Myself) else { return };
        project.write("pages.py", include_str!("pages.py"));
        project.write("test_pages.py", include_str!("test_pages.py"));
        let fault =
            format!(r#"--set 'application.call-faults=[{{ action = "{action}", call = "{call}" }}]'"#);
        project
            .run(&format!("test --system redis {fault} -- python3 -m unittest test_pages.Pages.test_{test}"))
            .expect(code, &[said]);
    });
}

#[test]
fn a_test_whose_clock_a_restart_outlasts_is_not_accused() {
    let Some(project) = orders() else { return };
    let restart = r#"{ action = "restart", call = "GET /health" }"#;
    project.with_call_faults(restart, &format!("{TESTS}.Hasty")).expect(2, &["that much delay"]);
}

#[test]
fn a_delay_is_a_violation_if_it_opens_a_race_and_not_if_it_outlasts_a_deadline() {
    let delay = r#"{ action = "delay-reply", call = "GET /orders/#" }"#;
    side_by_side([("Race", 1, "another connection"), ("Deadline", 2, "outlasted")], |(class, code, said)| {
        let Some(project) = orders() else { return };
        project.with_call_faults(delay, &format!("{TESTS}.{class}")).expect(code, &[said]);
    });
}

#[test]
fn under_random_faults_an_assertion_that_fails_of_a_duplicate_is_a_violation() {
    let fault = r#"{ at = "0s", for = "5s", fault.connections = { nodes = "n1", mode.reset = "50%" } }"#;
    side_by_side(
        [("KeepsRetrying", 1, "ran it twice"), ("Deadline", 0, "after healing")],
        |(class, code, said)| {
            let Some(project) = orders() else { return };
            let flags = format!("--time-limit 6s --set 'schedule=[{fault}]'");
            project.run(&format!("test campaign.toml {flags} {TESTS}.{class}")).expect(code, &[said]);
        },
    );
}

#[test]
fn neither_skips_nor_other_files_hide_that_nothing_has_passed() {
    let suite = |body: &str| {
        format!("import unittest\nclass T(unittest.TestCase):\n    def test(self): self.{body}('no')")
    };
    let cases = [
        ("skipTest", "python3 -m unittest", "skipped its only test"),
        ("fail", "python3 -m unittest; echo '<coverage/>' > coverage.xml", "reports failed tests"),
        ("assertTrue", "python3 -m unittest; : > junit.xml", "junit.xml cannot be read"),
    ];
    side_by_side(cases, |(body, script, said)| {
        let Some(project) = Project::new(User::Myself) else { return };
        project.write("test_it.py", &suite(body));
        project.test("", &format!("{ASK} count; {script}")).expect(2, &[said]);
    });
}

#[test]
fn the_report_lists_the_tests_and_a_mistyped_selection_is_no_pass() {
    side_by_side(
        [("test_with_server", 0, "passed"), ("test_with_sever", 2, "did not run")],
        |(test, code, said)| {
            let Some(project) = orders() else { return };
            let selection =
                format!(r#"'application.tests=["orders.Skips.test_always", "orders.Skips.{test}"]'"#);
            project.run(&format!("test campaign.toml --set {selection} {TESTS}")).expect(code, &[said]);
            let page =
                std::fs::read_to_string(project.store.latest().join("report/index.html")).expect("a report");
            assert!(page.contains("<pre>orders.Skips.test_always\n"));
        },
    );
}

#[test]
fn a_retry_by_the_runner_does_not_hide_a_duplicate() {
    let Some(project) = orders() else { return };
    let twice = "import orders, unittest\n\
                 for attempt in range(2):\n    \
                     result = unittest.TextTestRunner().run(unittest.TestSuite([orders.Retries('test')]))";
    project.write("twice.py", twice);
    let quiet = "-- sh -c 'python3 twice.py 2> /dev/null'";
    project.with_call_faults(LOST_REPLY, quiet).expect(1, &["passed only at a retry", "duplicate-write"]);
}

#[test]
fn a_worker_without_calls_was_not_tested_unless_that_is_accepted() {
    let Some(project) = Project::new(User::Myself) else { return };
    let flags = r#"--worker 'sleep 600' --time-limit 2s --set 'schedule=[{ at = "300ms", for = "500ms", fault.pause.nodes = "n1" }]'"#;
    let idle = project.test(flags, &format!("{ASK} count"));
    idle.expect(2, &["made no call"]);
    let signature =
        idle.said.split('`').find(|part| part.starts_with("command/idle-worker-")).expect("a signature");
    project.test(&format!("{flags} --accept {signature}"), &format!("{ASK} count")).expect(0, &[]);
}

#[test]
fn a_hunt_that_has_tested_nothing_fails_even_if_only_violations_should() {
    let Some(project) = orders() else { return };
    let hunt = "hunt campaign.toml --budget 1s --fail-on invalid -- sh -c 'sleep 1; python3 -m unittest orders.Skips'";
    project.run(hunt).expect(2, &["no fault has hit"]);
}

#[test]
#[ignore = "slow: .ci/full runs it"]
fn full_only_a_hunt_reaches_a_late_write_with_a_random_name_and_spares_the_fixture() {
    let Some(project) = orders() else { return };
    let hunt = project.run(&format!("hunt campaign.toml --budget 75s --jobs 2 {TESTS}.LateAndRandom"));
    hunt.expect(
        1,
        &[
            "POST /orders/<any>",
            "test_2_careless",
            "findings: 1;",
            "only fixtures and assertions make them: 1",
        ],
    );
}
