//! The processes of a test on hosts. All of them run this test binary; an environment variable selects the
//! role.
//!
//! The test starts a copy in new namespaces. This copy creates the hosts, runs the test's function, and
//! starts further copies as the init of each host.

use super::testbed::{self, Testbed};
use super::transport;
use crate::common::live::turn;
use crate::common::{in_path, needs, skip, text};
use nix::unistd::Uid;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::sync::LazyLock;

/// The variable that holds the role and its arguments, in JSON.
const ROLE: &str = "ELENCHUS_TEST_ROLE";
/// The programs with which hosts are created, from `PATH`.
const PROGRAMS: [&str; 7] = ["ssh-keygen", "ssh-agent", "ssh-add", "unshare", "nsenter", "mount", "ip"];
/// The server, which restarts itself by its absolute path.
const SSHD: &str = "/usr/sbin/sshd";

/// The SHA-1 hash of the program under test. The program is large, so the hash is computed once for all tests.
static PROGRAM_HASH: LazyLock<String> = LazyLock::new(|| {
    let program = std::fs::read(crate::common::program()).expect("the program");
    sha1_smol::Sha1::from(program).hexdigest()
});

/// Runs the test with this path on `count` hosts, or the role that this process was started for.
pub fn on_hosts(path: &'static str, count: usize, test: fn(&Testbed)) {
    let role = std::env::var(ROLE).unwrap_or_else(|_| "[]".into());
    let role: Vec<String> = serde_json::from_str(&role).expect("the variable is set by these tests");
    let role: Vec<&str> = role.iter().map(String::as_str).collect();
    let code = match role[..] {
        [] => return start(path),
        ["test", program_hash] => return test(&Testbed::create(path, count, program_hash)),
        ["host", name, folder] => testbed::run_init(name, folder.as_ref()),
        ["systemd", name, folder] => testbed::run_systemd(name, folder.as_ref()),
        ["login", place, options] => transport::log_in(place, options),
        _ => panic!("unknown role {role:?}"),
    };
    assert_eq!(code, ExitCode::SUCCESS);
}

/// The arguments that start this test binary in a role, in the test with this path, and the variable to set.
pub fn role_command(path: &str, role: &[&str]) -> (Vec<String>, (&'static str, String)) {
    let this = std::env::current_exe().expect("this program");
    // Test names do not contain the crate's name.
    let name = path.split_once("::").expect("a path begins with the crate").1;
    let arguments = [
        this.to_str().expect("text"),
        name,
        "--exact",
        "--include-ignored",
        "--nocapture",
        "--test-threads=1",
    ];
    let role = serde_json::to_string(role).expect("plain text");
    (arguments.map(String::from).to_vec(), (ROLE, role))
}

/// Runs the test in namespaces that end with it.
fn start(path: &str) {
    if let Err(why) = check_requirements() {
        return skip("sshd", &why);
    }
    // In this process, which counts the turns: five hosts load the machine as much as a local trial does.
    let _turn = turn();
    let (arguments, (variable, role)) = role_command(path, &["test", &PROGRAM_HASH]);
    let mut command = unshare();
    command.args(arguments).env(variable, role).stdin(Stdio::null());
    let output = command.output().expect("unshare runs");
    needs::forward_skipped(path, &text(&output.stdout));
    println!("{}{}", text(&output.stdout), text(&output.stderr));
    assert!(output.status.success(), "the test failed in its namespaces: {}", output.status);
}

fn unshare() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount", "--pid", "--uts", "--fork", "--kill-child", "--mount-proc"]);
    command
}

fn check_requirements() -> Result<(), String> {
    if !Uid::effective().is_root() {
        return Err("hosts made of namespaces need root".into());
    }
    if !Path::new(SSHD).exists() {
        return Err(format!("{SSHD} is not installed"));
    }
    if let Some(missing) = PROGRAMS.iter().find(|program| in_path(program).is_none()) {
        return Err(format!("{missing} is not in PATH"));
    }
    let tried = unshare().arg("true").output().map_err(|e| format!("unshare: {e}"))?;
    match tried.status.success() {
        true => Ok(()),
        false => Err(format!("the kernel grants no namespaces: {}", text(&tried.stderr).trim())),
    }
}
