//! What a command changes in the user's files, and who can read the store.

use super::{ASK, Ended, Project};
use crate::common::live::{User, is_root, nothing_left, turn};
use crate::common::parallel::side_by_side;
use crate::common::{skip, text};
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const NOBODY: u32 = 65534;
/// A trial whose command gets a copy, and runs twice.
const RECORDING: &str = "--set application.call-faults=[]";

impl Project {
    /// A project in a repository that belongs to its user, with a file of the user's there, at home and in `/tmp`.
    fn with_own_files(user: User) -> Option<Project> {
        let project = Project::new(user)?;
        for directory in ["project/.git", "project/fixtures", "home/.cache"] {
            fs::create_dir_all(project.store.0.join(directory)).expect("our own directory");
        }
        for file in OWN_FILES {
            fs::write(project.store.0.join(file), "mine\n").expect("our own directory");
        }
        if is_root() && matches!(user, User::Nobody) {
            give_away(&project.store.0);
        }
        Some(project)
    }

    fn at_home(&self, words: &str, script: &str) -> Command {
        let mut command = self.command(&format!("{words} -- sh -ec"));
        command.arg(script).env("HOME", self.store.0.join("home"));
        command
    }

    #[track_caller]
    fn expect_own_files(&self) {
        for file in OWN_FILES {
            assert_eq!(fs::read_to_string(self.store.0.join(file)).expect(file), "mine\n", "{file}");
        }
        assert!(!self.directory().join("new").exists());
    }
}

const OWN_FILES: [&str; 4] = ["project/settings", "project/fixtures/orders", "home/profile", "in-tmp"];
const DAMAGE: &str = "echo $$ > settings; rm -rf fixtures; echo x > ~/profile; echo x > ../in-tmp; touch new";

fn give_away(path: &Path) {
    chown(path, Some(NOBODY), Some(NOBODY)).expect("root may");
    path.read_dir().into_iter().flatten().flatten().for_each(|entry| give_away(&entry.path()));
}

#[test]
fn parallel_trials_each_change_their_own_copy() {
    side_by_side([User::Myself, User::Nobody], |user| {
        let Some(project) = Project::with_own_files(user) else { return };
        let script = format!(
            "grep -x mine settings; {DAMAGE}; echo $ELENCHUS_TRIAL_DIR > settings; sleep 1; \
             grep -x $ELENCHUS_TRIAL_DIR settings; test $(ls $ELENCHUS_TRIAL_DIR/.. | wc -l) = 1; {ASK} count"
        );
        let campaign = fs::read_to_string(project.directory().join("campaign.toml")).expect("it was written");
        let command = serde_json::json!(["sh", "-ec", script]);
        project.write("campaign.toml", &format!("application.command = {command}\n{campaign}"));
        let mut series = project.command("campaign campaign.toml --count 4 --jobs 3");
        let ended = Ended::of(series.env("HOME", project.store.0.join("home")));
        ended.expect(0, &[]);
        assert!(!ended.said.contains("one at a time") && !ended.said.contains("mine"), "{}", ended.said);
        project.expect_own_files();
    });
}

#[test]
fn a_kill_in_the_middle_of_a_test_leaves_the_project_as_it_was() {
    side_by_side([User::Myself, User::Nobody], |user| {
        let Some(project) = Project::with_own_files(user) else { return };
        let _turn = turn();
        let script = format!("{DAMAGE}; mkdir -m 500 locked; touch ~/.cache/began; sleep 600");
        let mut hunt = project.at_home("hunt campaign.toml", &script);
        let mut hunt = hunt.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the program starts");
        let began = project.store.0.join("home/.cache/began");
        let deadline = Instant::now() + Duration::from_secs(60);
        while !began.exists() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(50));
        }
        hunt.kill().expect("our child");
        hunt.wait().expect("our child");
        assert!(began.exists(), "a cache is the real one");
        nothing_left(&project.store);
        project.expect_own_files();
        let healed = project.command("heal").output().expect("the program starts");
        assert!(text(&healed.stdout).contains("removed the nodes' data"), "{healed:?}");
    });
}

#[test]
fn a_test_can_rename_a_directory_of_the_project() {
    side_by_side([User::Myself, User::Nobody], |user| {
        let Some(project) = Project::with_own_files(user) else { return };
        let rename = r#"python3 -c 'import os, sys; os.rename(*sys.argv[1:])'"#;
        let script =
            format!("{rename} fixtures/ aside; grep mine aside/orders; {rename} aside fixtures; {ASK} count");
        Ended::of(&mut project.at_home(&format!("test campaign.toml {RECORDING}"), &script)).expect(0, &[]);
        project.expect_own_files();
    });
}

#[test]
fn a_test_can_move_files_into_the_project_and_copy_all_of_it() {
    side_by_side([User::Myself, User::Nobody], |user| {
        let Some(project) = Project::with_own_files(user) else { return };
        let replace = r#"python3 -c 'import os, sys; os.replace(*sys.argv[1:])'"#;
        let script = format!(
            "new=$(mktemp); echo theirs > $new; {replace} $new settings; grep theirs settings; test ! -e $new; \
             test -z \"$(find $ELENCHUS_TRIAL_DIR/data -name settings)\"; {ASK} count"
        );
        Ended::of(&mut project.at_home(&format!("test campaign.toml {RECORDING}"), &script)).expect(0, &[]);
        project.expect_own_files();
    });
}

#[test]
fn a_link_out_of_the_project_leads_to_a_copy_too() {
    let Some(project) = Project::new(User::Myself) else { return };
    let elsewhere = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("our own directory");
    fs::write(elsewhere.path().join("photo"), "mine").expect("our own directory");
    std::os::unix::fs::symlink(elsewhere.path(), project.directory().join("uploads"))
        .expect("our own directory");
    project.test(RECORDING, &format!("rm -f uploads/photo; {ASK} count")).expect(0, &[]);
    assert!(elsewhere.path().join("photo").exists());
}

#[test]
fn a_plain_run_leaves_its_report_and_a_copy_has_the_report_read() {
    let Some(project) = Project::with_own_files(User::Myself) else { return };
    let report = r#"<testsuite><testcase name="pays"><failure/></testcase></testsuite>"#;
    let script = format!("{ASK} count; echo '{report}' > junit.xml");
    project.test(RECORDING, &script).expect(2, &["pays"]);
    assert!(!project.directory().join("junit.xml").exists());
    project.test("", &script).expect(2, &["pays"]);
    assert!(project.directory().join("junit.xml").exists());
}

#[test]
fn a_shared_path_and_the_socket_of_another_server_stay_real() {
    let Some(project) = Project::with_own_files(User::Myself) else { return };
    let _server = UnixListener::bind(project.store.0.join("agent")).expect("our own directory");
    let connect = r#"python3 -c 'import socket; socket.socket(socket.AF_UNIX).connect("../agent")'"#;
    let flags = format!("{RECORDING} --set application.shared-paths=fixtures");
    project.test(&flags, &format!("set -e; {connect}; touch fixtures/kept new; {ASK} count")).expect(0, &[]);
    assert!(project.directory().join("fixtures/kept").exists());
    project.expect_own_files();
    project.test(&flags.replace("fixtures", "missing"), "true").expect(255, &["missing", "create it first"]);
}

#[test]
fn trials_run_one_at_a_time_where_the_kernel_refuses_a_copy() {
    if !is_root() {
        return skip("root", "only root can mount for another user");
    }
    let Some(project) = Project::with_own_files(User::Nobody) else { return };
    let campaign = fs::read_to_string(project.directory().join("campaign.toml")).expect("it was written");
    let command = serde_json::json!(["sh", "-ec", format!("mkdir busy; sleep 1; rmdir busy; {ASK} count")]);
    project.write("campaign.toml", &format!("application.command = {command}\n{campaign}"));
    // Without privileges, overlayfs takes no directory with a mount inside.
    let series = project.command("campaign campaign.toml --count 3 --jobs 3");
    let mut mounted = Command::new("unshare");
    mounted.args(["-m", "sh", "-ec", r#"mount -t tmpfs tmpfs fixtures; exec "$@""#, "sh"]);
    mounted.arg(series.get_program()).args(series.get_args()).current_dir(project.directory());
    Ended::of(mounted.env("HOME", project.store.0.join("home")))
        .expect(0, &["one at a time", "no copy-on-write view of", "/project"]);
}

#[test]
fn a_store_is_closed_to_other_users_but_not_to_a_node_that_is_one() {
    if !is_root() {
        return skip("root", "only root can run a node as another user");
    }
    let Some(project) = crate::systems::binary("postgres").and_then(|_| Project::new(User::Myself)) else {
        return;
    };
    let reads_plan = || {
        let mut reader = Command::new("setpriv");
        reader.args(["--reuid=65534", "--regid=65534", "--clear-groups", "cat"]);
        reader
            .arg(project.store.latest().join("plan.json"))
            .output()
            .expect("setpriv starts")
            .status
            .success()
    };
    project.run("test --system postgres -- psql -Xc 'select 1'").expect(0, &[]);
    assert!(!reads_plan());

    fs::set_permissions(&project.store.0, fs::Permissions::from_mode(0o700)).expect("our own directory");
    project.run("test --system postgres -- psql -Xc 'select 1'").expect(0, &[]);
    assert_eq!(project.store.0.metadata().expect("it exists").permissions().mode() & 0o777, 0o700);
}
