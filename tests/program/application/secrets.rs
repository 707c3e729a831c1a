//! The secrets of an application's command line, and of its variables.

use super::{ASK, CAMPAIGN, Ended, Project};
use crate::common::live::{User, signal, turn};
use crate::common::text;
use nix::sys::signal::Signal;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const SECRET: &str = "Zq-walnut-7310";

/// The files at or below a path that contain a text.
fn files_with(text: &str, path: &Path) -> Vec<PathBuf> {
    if path.is_dir() && !path.is_symlink() {
        let entries = path.read_dir().expect("our own directory").flatten();
        return entries.flat_map(|entry| files_with(text, &entry.path())).collect();
    }
    let has_it = path.is_file()
        && std::fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(text));
    Vec::from_iter(has_it.then(|| path.to_owned()))
}

#[test]
fn the_command_gets_a_secret_of_the_command_line_and_no_file_does() {
    for secret in [SECRET, "walnut"] {
        let Some(project) = Project::new(User::Myself) else { return };
        let length = "--password=".len() + secret.len();
        let script = format!(r#"echo "got $1"; {ASK} count && [ ${{#1}} = {length} ]"#);
        let ended = Ended::of(project.command("test campaign.toml -- sh -c").args([
            &script,
            "sh",
            &format!("--password={secret}"),
        ]));
        ended.expect(0, &["got --password=[redacted]"]);
        assert_eq!(files_with(secret, &project.store.0), Vec::<PathBuf>::new());

        let trial = project.store.latest();
        assert_eq!(project.store.run(&format!("check {}", trial.display())).0, Some(0));
        let again = format!("test {}/settings.toml", trial.display());
        project.run(&again).expect(254, &["set the variable ELENCHUS_SECRET_1"]);
        Ended::of(project.command(&again).env("ELENCHUS_SECRET_1", secret)).expect(0, &[]);
        assert_eq!(files_with(secret, &project.store.0), Vec::<PathBuf>::new());
    }
}

#[test]
fn the_data_that_a_failed_trial_keeps_has_no_secret_of_the_command_line() {
    let Some(project) = Project::new(User::Myself) else { return };
    project.test(&format!("--set 'cluster.files.conf=password={SECRET}'"), "exit 1").expect(2, &[]);
    assert!(project.store.latest().join("data/n1/conf").is_file());
    assert_eq!(files_with(SECRET, &project.store.0), Vec::<PathBuf>::new());
}

#[test]
fn the_exports_of_up_show_no_secret_and_can_be_pasted() {
    let Some(project) = Project::new(User::Myself) else { return };
    project.write("campaign.toml", &format!("{CAMPAIGN}LOGIN_URL = 'jobs://me:{SECRET}@{{ip}}'\n"));
    let _turn = turn();
    let mut up =
        project.command("up campaign.toml").stdout(Stdio::piped()).spawn().expect("the program starts");
    let lines = BufReader::new(up.stdout.as_mut().expect("a pipe")).lines().map_while(Result::ok);
    let printed = lines.take_while(|line| !line.starts_with("The cluster is up"));
    let exports = Vec::from_iter(printed.filter(|line| line.starts_with("export "))).join("\n");
    let pasted = Command::new("sh").arg("-c").arg(format!("{exports}\necho \"$LOGIN_URL\"")).output();
    signal(up.id(), Signal::SIGINT);
    up.wait().expect("our child");

    assert!(!exports.contains(SECRET), "{exports}");
    assert_eq!(text(&pasted.expect("sh starts").stdout), format!("jobs://me:{SECRET}@127.0.0.1\n"));
}

#[test]
fn heal_removes_the_secrets_from_the_logs_of_a_killed_trial() {
    let Some(project) = Project::new(User::Myself) else { return };
    let _turn = turn();
    let mut program = project.command(r#"test campaign.toml -- sh -c 'echo "got $2"; sleep 600' sh --token"#);
    let mut killed =
        program.arg(SECRET).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the program starts");
    let deadline = Instant::now() + Duration::from_secs(60);
    let keeps_secret = || !files_with(SECRET, &project.store.0).is_empty();
    while !keeps_secret() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(50));
    }
    killed.kill().expect("our child");
    killed.wait().expect("our child");
    assert!(keeps_secret(), "the command never ran");

    let heal = |variables: &[(&str, &str)]| {
        let output =
            project.command("heal").envs(variables.iter().copied()).output().expect("the program starts");
        text(&output.stdout) + &text(&output.stderr)
    };
    // The trial's processes take a moment to end.
    while !heal(&[]).contains("set ELENCHUS_SECRET_1 as in the trial") {
        assert!(Instant::now() < deadline, "{}", heal(&[]));
    }
    heal(&[("ELENCHUS_SECRET_1", SECRET)]);
    assert!(!keeps_secret());
    assert_eq!(heal(&[]), "nothing to heal\n");
}
