//! The live check of a test program, in each language.

use super::{expect, write};
use crate::common::live::turn;
use crate::common::parallel::side_by_side;
use crate::common::verdicts::{Verdicts, expect_passed, expect_why};
use crate::common::{Store, is_here};

const TEST: &str = "test c.toml --store . --time-limit 2s --timeout 30s --ok-min 0% --silence-max 60s";
const JOBS: &str = include_str!("jobs/jobs.py");

/// A project whose server is in `mode`, and whose check is in the file `program`.
fn project(program: &str, mode: &str) -> Store {
    let store = Store::new(&format!("live-{program}-{mode}"));
    expect(&store, "init python-workload", 0, &[]);
    write(&store, "server.py", include_str!("jobs/server.py"));
    write(&store, "jobs.py", JOBS);
    write(&store, "check.go", include_str!("jobs/check.go"));
    write(&store, "JobCheck.java", include_str!("jobs/JobCheck.java"));
    let campaign = format!(
        r#"nodes = 1
rate = 8
concurrency = 1
nemesis = "none"
[workload]
program = "{program}"
operation = [{{ f = "submit", value = "unique", write = true }}]
[cluster]
command = ["python3", "{{campaign}}/server.py", "{{ip}}", "{{port.client}}", "{mode}"]
ports = {{ client = 7000 }}
ready = {{ tcp = "{{ip}}:{{port.client}}" }}
client = {{ kind = "exec", command = ["python3", "{{campaign}}/jobs.py"], start-timeout = "30s" }}
"#
    );
    write(&store, "c.toml", &campaign);
    store
}

fn check_works(program: &str, tool: &str) {
    if !is_here("python3") || !is_here(tool) {
        return;
    }
    let cases: [(&str, &[&str]); 3] =
        [("slow", &[]), ("broken", &["lost-job", "duplicate-effect"]), ("stalled", &["stalled-backlog"])];
    side_by_side(cases, |(mode, classes)| {
        let _turn = turn();
        let store = project(program, mode);
        expect(&store, TEST, i32::from(!classes.is_empty()), &[]);
        let verdicts = Verdicts::of(&store.latest());
        for class in classes {
            verdicts.expect_anomaly("live-check", class);
        }
        if classes.is_empty() {
            expect_passed(&verdicts, "live-check");
        }
    });
}

#[test]
fn a_python_check_waits_for_the_backlog_and_reports_each_class() {
    check_works("jobs.py", "python3");
}

#[test]
#[ignore = "slow"]
fn gate_only_a_go_check_waits_for_the_backlog_and_reports_each_class() {
    check_works("check.go", "go");
}

#[test]
#[ignore = "slow"]
fn gate_only_a_java_check_waits_for_the_backlog_and_reports_each_class() {
    check_works("JobCheck.java", "javac");
}

#[test]
fn a_backlog_that_still_drains_is_unknown() {
    if !is_here("python3") {
        return;
    }
    let _turn = turn();
    let store = project("jobs.py", "endless");
    // The start-up takes more than the fifth of the timeout that the library keeps in reserve.
    let slow = "import os, time\nTIMEOUT = 20\ntime.sleep(5 * (os.environ.get('ELENCHUS_PART') == 'check'))";
    write(&store, "jobs.py", &JOBS.replace("TIMEOUT = 120", slow));
    expect(&store, TEST, 2, &[]);
    expect_why(Verdicts::of(&store.latest()).expect("live-check", "unknown"), "still draining");
}

#[test]
#[ignore = "slow"]
fn full_only_a_shrunk_campaign_keeps_the_check() {
    if !is_here("python3") {
        return;
    }
    let _turn = turn();
    let store = project("jobs.py", "broken");
    expect(&store, TEST, 1, &[]);
    let said = expect(&store, "shrink latest --out shrunk", 0, &[]);
    let campaign = std::fs::read_to_string(store.0.join("shrunk/shrunk.toml")).expect(&said);
    assert!(campaign.contains("program = ") && !campaign.contains("[[checker]]"), "{campaign}");
}
