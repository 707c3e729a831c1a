//! `elenchus up`, and the end of a command's processes.

use super::{ASK, Ended, Project};
use crate::common::live::{User, nothing_left, signal, turn};
use crate::common::parallel::side_by_side;
use crate::common::{processes_naming, text};
use nix::sys::signal::Signal;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use std::time::{Duration, Instant};

#[test]
fn up_returns_the_exit_code_of_its_command_and_starts_a_stored_trial_again() {
    let Some(project) = Project::new(User::Myself) else { return };
    let script = format!("echo queued $({ASK} count $({ASK} where)); exit 7");
    Ended::of(project.command("up campaign.toml -- sh -c").arg(&script)).expect(7, &["queued 0"]);
    project.test("", &format!("{ASK} count")).expect(0, &[]);
    let again = format!("up {} -- sh -c", project.store.latest().display());
    Ended::of(project.command(&again).arg(&script)).expect(7, &["queued 0"]);
    project.verdicts().expect("command", "valid");
    nothing_left(&project.store);
}

#[test]
fn up_takes_faults_from_another_terminal_until_ctrl_c() {
    let Some(project) = Project::new(User::Myself) else { return };
    let _turn = turn();
    let mut up =
        project.command("up campaign.toml").stdout(Stdio::piped()).spawn().expect("the program starts");
    let lines = BufReader::new(up.stdout.as_mut().expect("a pipe")).lines().map_while(Result::ok);
    let printed = Vec::from_iter(lines.take_while(|line| !line.starts_with("The cluster is up")));
    let paused = project.command("fault pause n1").output().expect("the program starts");
    let trial = printed.iter().find_map(|line| line.strip_prefix("export ELENCHUS_TRIAL_DIR="));
    let control = trial.and_then(|trial| std::fs::metadata(format!("{trial}/control")).ok());
    signal(up.id(), Signal::SIGINT);
    assert_eq!(up.wait().expect("our child").code(), Some(0));

    assert!(printed.iter().any(|line| line.starts_with("export JOBS_URL=127.0.0.1:")), "{printed:?}");
    assert!(text(&paused.stdout).contains("paused"), "{paused:?}");
    assert_eq!(control.expect("a directory").permissions().mode() & 0o777, 0o700);
    nothing_left(&project.store);
}

#[test]
fn the_processes_of_a_command_end_even_after_kill_9() {
    let cases = [User::Myself, User::Nobody].into_iter().flat_map(|user| [(user, "test"), (user, "up")]);
    side_by_side(cases, |(user, subcommand)| {
        let Some(project) = Project::new(user) else { return };
        let _turn = turn();
        let marker = format!("{}/daemon", project.store.0.display());
        let mut program = project.command(&format!("{subcommand} campaign.toml -- sh -c"));
        // Only the daemon has the whole marker in its command line.
        program
            .arg(r#"(setsid sh -c 'trap "" TERM HUP; sleep 600; true' "$0"/daemon &); sleep 600"#)
            .arg(&project.store.0);
        let mut child =
            program.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the program starts");
        let deadline = Instant::now() + Duration::from_secs(60);
        while processes_naming(&marker).is_empty() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(50));
        }
        let has_started = !processes_naming(&marker).is_empty();
        child.kill().expect("our child");
        child.wait().expect("our child");
        assert!(has_started, "{subcommand}");
        nothing_left(&project.store);
    });
}
