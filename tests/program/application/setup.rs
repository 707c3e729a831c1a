//! `--setup`, and the snapshot from which the trials of a hunt start.

use super::Project;
use super::runners::notes;
use crate::common::is_here;
use crate::common::live::User;
use std::fs;
use std::os::unix::fs::PermissionsExt;

/// A command that runs the script `look`, and then fails, so that its hunt ends after one trial. The preparation of the
/// snapshot needs to know whether that script has passed.
pub(super) const FAILS_AFTER_LOOKING: &str =
    r#"--set application.shared-paths=log -- sh -c 'sh look && test -n "$ELENCHUS_ONLY_PREPARE"'"#;

/// A project with the directory `log`, which all trials are to share.
fn with_log(user: User) -> Option<Project> {
    let project = Project::new(user)?;
    let log = project.directory().join("log");
    fs::create_dir(&log).expect("our own directory");
    fs::set_permissions(log, fs::Permissions::from_mode(0o777)).expect("our own directory");
    Some(project)
}

pub(super) fn with_postgres(user: User) -> Option<Project> {
    with_server("postgres", user)
}

fn with_server(system: &str, user: User) -> Option<Project> {
    crate::systems::binary(system)?;
    with_log(user)
}

fn with_redis() -> Option<Project> {
    if is_here("redis-server") { with_log(User::Myself) } else { None }
}

impl Project {
    pub(super) fn logged(&self, name: &str) -> String {
        fs::read_to_string(self.directory().join("log").join(name)).unwrap_or_default()
    }

    /// Runs one trial of a hunt with these two scripts. Returns how often the set-up ran, and what `look` printed.
    fn hunt_once(&self, system: &str, setup: &str, look: &str, note: &str) -> (usize, String) {
        self.write("prepare", &format!("set -e; echo >> log/setups; {setup}"));
        self.write("look", &format!("({look}) > log/seen 2>&1"));
        self.run(&format!("hunt --system {system} --seed 1 --setup 'sh prepare' {FAILS_AFTER_LOOKING}"))
            .expect(2, &["must first pass without faults", note]);
        let hunts = fs::read_dir(self.store.0.join(system)).expect("the hunt's directory");
        assert!(hunts.flatten().all(|hunt| !hunt.path().join("snapshot").exists()));
        (self.logged("setups").lines().count(), self.logged("seen"))
    }
}

#[test]
fn the_calls_of_the_set_up_get_no_fault_and_are_not_counted() {
    let Some(project) = with_redis() else { return };
    let count = "redis-cli -p $REDIS_PORT incr visits";
    let fault = r#"--set 'application.call-faults=[{ action = "lose-reply", call = "INCR visits" }]'"#;
    let command = "-- sh -c 'test $(redis-cli -p $REDIS_PORT get visits) = 1'";
    project
        .run(&format!("test --system redis --setup '{count}' {fault} {command}"))
        .expect(2, &["INCR visits"]);
    let calls =
        Vec::from_iter(notes(&project, "application-call", "senders").into_iter().map(|(name, _)| name));
    assert_eq!(calls, ["GET visits"]);

    project.run(&format!("test --system redis --setup '{count}' -- true")).expect(2, &["sent nothing"]);
    project.run(&format!("up --system redis --setup '{count}' {command}")).expect(0, &[]);
}

#[test]
fn a_failed_set_up_is_quoted_and_is_no_violation() {
    let Some(project) = with_redis() else { return };
    for command in ["test", "hunt"] {
        project
            .run(&format!(
                "{command} --system redis --setup 'echo no such revision; exit 3' -- touch log/ran"
            ))
            .expect(255, &["the set-up failed", "exited with code 3", "no such revision"]);
    }
    project.run("test --system redis --setup true").expect(254, &["add `-- COMMAND`"]);
}

#[test]
fn a_trial_of_a_hunt_starts_with_the_rows_and_the_files_of_the_set_up() {
    let Some(project) = with_postgres(User::Myself) else { return };
    fs::create_dir(project.directory().join("build")).expect("our own directory");
    project.write("build/stale", "");
    let setup = "psql -Xc 'create unlogged table seeds as select 42'; rm -r build jobs.py; mkdir build; touch build/new";
    let look = "psql -XAtc 'table seeds'; ls build; test -e jobs.py || echo removed";
    assert_eq!(project.hunt_once("postgres", setup, look, ""), (1, "42\nnew\nremoved\n".into()));
    assert!(project.directory().join("build/stale").exists());
}

#[test]
fn each_trial_sets_up_what_a_server_keeps_in_memory() {
    let Some(project) = with_redis() else { return };
    let setup = "redis-cli -p $REDIS_PORT script load 'return 42' > script";
    let look = "redis-cli -p $REDIS_PORT evalsha $(cat script) 0";
    assert_eq!(project.hunt_once("redis", setup, look, "each trial runs the set-up"), (2, "42\n".into()));
}

#[test]
fn a_set_up_that_only_greets_redis_runs_once() {
    let Some(project) = with_redis() else { return };
    let setup = "redis-cli -p $REDIS_PORT -3 -n 1 ping > greeting";
    assert_eq!(project.hunt_once("redis", setup, "cat greeting", ""), (1, "PONG\n".into()));
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_each_trial_sets_up_a_memory_table() {
    let Some(project) = with_server("mysql", User::Myself) else { return };
    let sql = "mariadb -N -h $MYSQL_HOST -P $MYSQL_PORT -u $MYSQL_USER $MYSQL_DATABASE -e";
    let setup = format!("{sql} 'create table seeds engine = memory select 42'");
    let look = format!("{sql} 'select * from seeds'");
    assert_eq!(project.hunt_once("mysql", &setup, &look, "a `MEMORY` table"), (2, "42\n".into()));
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_data_that_expires_in_the_snapshot_is_no_violation() {
    let Some(project) = with_redis() else { return };
    project.write("log/runs", "");
    project.write("test_token.py", include_str!("test_token.py"));
    let flags = "--system redis --seed 1 --jobs 1 --set application.shared-paths=log";
    project
        .run(&format!("hunt {flags} --setup 'wc -c < log/runs > issued' -- python3 -m unittest test_token"))
        .expect(2, &["not confirmed"]);
}

#[test]
fn each_trial_sets_up_a_file_that_has_its_port() {
    let Some(project) = with_redis() else { return };
    let look = "redis-cli -p $(cat port) ping";
    assert_eq!(
        project.hunt_once("redis", "echo $REDIS_PORT > port", look, "`port` names a port"),
        (2, "PONG\n".into())
    );
}

#[test]
fn a_hunt_keeps_bytecode_except_for_sources_that_a_trial_writes() {
    let Some(project) = with_redis() else { return };
    project.write("old.py", "");
    let import = "python3 -c 'import old, new'";
    let setup = format!("touch new.py; {import}");
    let look = "ls $ELENCHUS_BYTECODE$PWD/__pycache__ | cut -d . -f 1";
    assert_eq!(project.hunt_once("redis", &setup, look, ""), (1, "old\n".into()));
}
