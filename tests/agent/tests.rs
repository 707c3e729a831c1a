//! Runs each scenario in its own process, trial and folder.

use crate::mimic;
use crate::scenarios::SCENARIOS;
use elenchus_core::process::NodeId;
use elenchus_host::local::{HostError, IsolationRequest, TestbedRequest, run_trial};
use libtest_mimic::{Completion, Failed};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{Gid, Uid};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::sync::OnceLock;

/// The exit code on a machine that cannot run scenarios.
const REFUSED: u8 = 77;

/// Runs one scenario in the controller of a trial with three nodes.
pub fn scenario(name: &str, folder: &str) -> ExitCode {
    if !Uid::effective().is_root()
        && let Err(why) = enter_user_namespace()
    {
        println!("no user namespace: {why}");
        return REFUSED.into();
    }
    let (_, play) = SCENARIOS.iter().find(|(known, _)| *known == name).expect("a scenario of this name");
    let nodes = NodeId::numbered(3);
    let request = TestbedRequest {
        outside: None,
        has_other_users: false,
        isolation: IsolationRequest::Namespaces,
        nodes: &nodes,
        limits_resources: false,
        port_base: None,
    };
    let ended = run_trial(request, Path::new(folder), |testbed| {
        play(testbed, Path::new(folder));
        0
    });
    match ended {
        Ok(ended) if ended.controller == Some(elenchus_host::local::Status::Exited(0)) => ExitCode::SUCCESS,
        Ok(ended) => {
            println!("the scenario's process: {:?}", ended.controller);
            ExitCode::FAILURE
        }
        Err(HostError::Refused(why)) => {
            println!("{why}");
            REFUSED.into()
        }
        Err(error) => panic!("{error}"),
    }
}

/// Enters a user namespace as root.
fn enter_user_namespace() -> std::io::Result<()> {
    let (user, group) = (Uid::effective(), Gid::effective());
    unshare(CloneFlags::CLONE_NEWUSER)?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("0 {user} 1"))?;
    fs::write("/proc/self/gid_map", format!("0 {group} 1"))
}

/// Runs the scenarios that the command line selects.
pub fn run_all() -> ExitCode {
    let base = tempfile::tempdir().unwrap();
    fs::set_permissions(&base, fs::Permissions::from_mode(0o755)).unwrap();
    let users: &[bool] = if Uid::effective().is_root() { &[false, true] } else { &[false] };
    let mut tests = vec![];
    for &(name, _) in SCENARIOS {
        for &is_nobody in users {
            let (base, user) = (base.path().to_owned(), if is_nobody { " as nobody" } else { "" });
            tests.push(mimic::skippable(format!("{name}{user}"), move || run(&base, name, is_nobody)));
        }
    }
    // The scenarios mostly wait, so more of them run at once than there are cores.
    let code = mimic::run(tests, 16);
    if code != ExitCode::SUCCESS {
        println!("the folders are kept: {}", base.keep().display());
    }
    code
}

/// Runs one scenario in its own process, and checks that nothing of it is left.
fn run(base: &Path, name: &str, is_nobody: bool) -> Result<Completion, Failed> {
    static PROGRAM: OnceLock<PathBuf> = OnceLock::new();
    // The user `nobody` may have no access to the build directory.
    let program = PROGRAM.get_or_init(|| {
        let program = base.join("program");
        fs::copy(std::env::current_exe().unwrap(), &program).unwrap();
        program
    });
    // Remaining processes are found by the folder's path, so no path may be the beginning of another.
    let folder = base.join(if is_nobody { "nobody" } else { "root" }).join(name);
    create_writable_folder(&folder);
    let mut command = Command::new(program);
    command.args(["scenario", name]).arg(&folder).stdin(Stdio::null());
    if name.contains("by_netem") {
        command.env(elenchus_host::local::packets::VARIABLE, "netem");
    }
    if is_nobody {
        command.uid(65534).gid(65534);
    }
    let output = command.output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let left = remaining_processes(&folder);
    match output.status.code() {
        Some(0) if left.is_empty() => {
            crate::needs::forward_skipped(name, &stdout);
            Ok(Completion::Completed)
        }
        Some(code) if code == i32::from(REFUSED) => Ok(Completion::ignored_with(stdout.trim())),
        _ => {
            let stderr = String::from_utf8_lossy(&output.stderr);
            Err(format!("{stdout}{stderr}left: {left:?}").into())
        }
    }
}

/// Creates a folder that every user may write to.
fn create_writable_folder(path: &Path) {
    fs::create_dir_all(path).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o777)).unwrap();
}

/// All processes except zombies with the scenario's folder in their arguments or environment.
fn remaining_processes(folder: &Path) -> Vec<String> {
    let folder = folder.to_str().unwrap();
    let mut left = vec![];
    for entry in fs::read_dir("/proc").unwrap().flatten() {
        let read = |name: &str| {
            let bytes = fs::read(entry.path().join(name)).unwrap_or_default();
            String::from_utf8_lossy(&bytes).into_owned()
        };
        let is_zombie = read("stat").rsplit_once(')').is_none_or(|(_, rest)| rest.starts_with(" Z"));
        if !is_zombie && (read("cmdline") + &read("environ")).contains(folder) {
            left.push(format!("{}: {}", entry.file_name().display(), read("cmdline").replace('\0', " ")));
        }
    }
    left
}
