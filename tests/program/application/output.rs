//! A command or a worker that prints without end.

use super::{ASK, Project};
use crate::common::live::{User, nothing_left, signal, turn};
use crate::common::verdicts::expect_why;
use nix::sys::signal::Signal;
use std::process::Stdio;
use std::time::{Duration, Instant};

const MIB: u64 = 1 << 20;
const FLOOD: &str = "yes a line of a test that has lost its way, and goes on like this for ever and ever";

impl Project {
    fn log_size(&self) -> u64 {
        let log = self.store.current().map(|trial| trial.join("logs/command/output.log"));
        log.and_then(|log| log.metadata().ok()).map_or(0, |log| log.len())
    }
}

#[test]
fn the_end_of_a_flood_is_kept_and_still_decides() {
    let Some(project) = Project::new(User::Myself) else { return };
    let script = format!("{ASK} count; {FLOOD} | head -c 300M; echo; echo '=== 1 failed in 3.00s ==='");
    let ended = project.test("", &script);
    ended.expect(2, &["too much output to show", "its output reports failed tests"]);
    assert!(ended.said.len() < 2 * MIB as usize && project.log_size() < 20 * MIB);
}

#[test]
fn a_flood_obeys_the_timeout_and_ctrl_c() {
    let Some(project) = Project::new(User::Myself) else { return };
    project.test("--set application.timeout=1s", FLOOD).expect(2, &["did not end within 1s"]);

    let Some(project) = Project::new(User::Myself) else { return };
    let _turn = turn();
    let mut trial = project.command(&format!("test campaign.toml -- {FLOOD}"));
    let mut trial = trial.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the program starts");
    let deadline = Instant::now() + Duration::from_secs(60);
    while project.log_size() < 16 * MIB && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(50));
    }
    signal(trial.id(), Signal::SIGINT);
    assert_eq!(trial.wait().expect("our child").code(), Some(2));
    assert!((16 * MIB..20 * MIB).contains(&project.log_size()));
    nothing_left(&project.store);
}

#[test]
#[ignore = "slow: .ci/full runs it"]
fn full_only_a_trial_does_not_pass_if_the_output_of_a_worker_was_left_out() {
    let Some(project) = Project::new(User::Myself) else { return };
    let worker = format!("--worker '{FLOOD} | head -c 300M; touch printed; exec sleep 600'");
    project.test(&worker, &format!("until rm printed; do sleep 0.2; done 2>&-; {ASK} count")).expect(2, &[]);
    expect_why(project.verdicts().expect("command", "unknown"), "printed more than 256 MiB");
}
