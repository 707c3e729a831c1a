//! The tests, each in every setting that this machine supports.

use crate::mimic;
use crate::scenarios::{self, eventually};
use elenchus_core::process::NodeId;
use elenchus_host::local::processes::{self, Process};
use elenchus_host::local::{
    HealError, Healed, HostError, IsolationRequest, TestbedRequest, heal, packets, run_trial,
};
use libtest_mimic::Completion;
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{SigHandler, Signal, kill, signal};
use nix::unistd::{Gid, Pid, Uid};
use std::fs;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Output, Stdio};
use std::sync::OnceLock;

// ---- one trial, in a process of its own ---------------------------------------------------------------

/// Runs a scenario in a trial; prints the isolation and how the trial ended.
pub fn trial(scenario: &str, isolation: &str, folder: &str) -> ExitCode {
    let folder = Path::new(folder);
    if scenario == "refused" {
        refuse_network_namespaces();
    }
    let threads: Vec<_> = (0..usize::from(scenario == "threads"))
        .map(|_| std::thread::spawn(|| std::thread::sleep(std::time::Duration::from_secs(1))))
        .collect();
    let scenario = if ["refused", "threads"].contains(&scenario) { "nothing" } else { scenario };
    let outside = (mounts(), network());
    let nodes = NodeId::numbered(2);
    let wish = TestbedRequest {
        outside: None,
        has_other_users: false,
        isolation: isolation.parse().unwrap(),
        nodes: &nodes,
        limits_resources: false,
        port_base: None,
    };
    let ended = run_trial(wish, folder, |ground| {
        println!("isolation: {}", ground.isolation);
        scenarios::play(scenario, ground, folder)
    });
    drop(threads);
    assert_eq!(outside, (mounts(), network()), "the outer process changes no namespace");
    match ended {
        Ok(ended) => {
            let controller = ended.controller.map_or("lost".into(), |status| status.to_string());
            println!("controller {controller}; {} interrupts; {:?} left", ended.interrupts, ended.left);
        }
        Err(error @ (HostError::Refused(_) | HostError::Threads(_))) => println!("{error}"),
        Err(error) => panic!("{error}"),
    }
    ExitCode::SUCCESS
}

fn mounts() -> String {
    fs::read_to_string("/proc/self/mountinfo").unwrap()
}

fn network() -> PathBuf {
    fs::read_link("/proc/self/ns/net").unwrap()
}

/// Prints how packet faults are injected, or why they cannot be.
pub fn print_packet_backend() -> ExitCode {
    match packets::probe() {
        Ok(how) => println!("{how}"),
        Err(why) => println!("no backend: {why}"),
    }
    ExitCode::SUCCESS
}

/// Makes the kernel refuse network namespaces from now on.
fn refuse_network_namespaces() {
    let (user, group) = (Uid::effective(), Gid::effective());
    unshare(CloneFlags::CLONE_NEWUSER).unwrap();
    fs::write("/proc/self/setgroups", "deny").unwrap();
    fs::write("/proc/self/uid_map", format!("{user} {user} 1")).unwrap();
    fs::write("/proc/self/gid_map", format!("{group} {group} 1")).unwrap();
    fs::write("/proc/sys/user/max_net_namespaces", "0").unwrap();
}

// ---- the harness --------------------------------------------------------------------------------------

/// The setting in which a test runs its trials.
#[derive(Clone)]
struct Setting {
    program: PathBuf,
    folder: PathBuf,
    isolation: IsolationRequest,
    as_user_nobody: bool,
    /// The forced backend of packet faults; `None`: the first one that the kernel supports.
    backend: Option<&'static str>,
}

type Test = (&'static str, fn(&Setting));

/// Tests of packet faults, which run with each backend.
const PACKET_TESTS: &[Test] = &[
    ("packets_of_peers_are_delayed_in_order", packets_of_peers_are_delayed_in_order),
    (
        "packets_are_lost_duplicated_reordered_and_corrupted",
        packets_are_lost_duplicated_reordered_and_corrupted,
    ),
    ("streams_stay_intact_under_packet_faults", streams_stay_intact_under_packet_faults),
    (
        "a_cut_link_carries_no_delayed_packets_and_no_duplicates",
        a_cut_link_carries_no_delayed_packets_and_no_duplicates,
    ),
];

const TESTS: &[Test] = &[
    ("a_cut_has_a_direction_and_a_count", a_cut_has_a_direction_and_a_count),
    ("a_cut_by_resets_refuses_at_once", a_cut_by_resets_refuses_at_once),
    ("nodes_start_pause_resume_and_end", nodes_start_pause_resume_and_end),
    ("a_pause_stops_processes_in_other_process_groups", a_pause_stops_processes_in_other_process_groups),
    ("a_kill_ends_all_processes_of_a_node", a_kill_ends_all_processes_of_a_node),
    ("a_kill_that_a_process_survives_fails", a_kill_that_a_process_survives_fails),
    ("a_node_may_be_a_daemon", a_node_may_be_a_daemon),
    (
        "instances_of_a_node_are_paused_and_killed_separately",
        instances_of_a_node_are_paused_and_killed_separately,
    ),
    ("memory_in_use_counts_for_a_limit", memory_in_use_counts_for_a_limit),
    ("a_clock_fault_affects_one_node_only", a_clock_fault_affects_one_node_only),
    ("a_daemon_ends_with_its_trial", a_daemon_ends_with_its_trial),
    ("nodes_end_when_the_controller_disconnects", nodes_end_when_the_controller_disconnects),
    ("killing_the_outer_process_leaves_nothing", killing_the_outer_process_leaves_nothing),
    ("killing_the_supervisor_leaves_nothing", killing_the_supervisor_leaves_nothing),
    ("killing_the_controller_leaves_nothing", killing_the_controller_leaves_nothing),
    ("heal_ends_processes_that_outlived_their_trial", heal_ends_processes_that_outlived_their_trial),
    ("signals_reach_the_controller_as_messages", signals_reach_the_controller_as_messages),
    ("the_third_signal_ends_everything", the_third_signal_ends_everything),
    ("the_exit_status_of_the_controller_is_reported", the_exit_status_of_the_controller_is_reported),
];

/// Tests that do not depend on the isolation.
const TESTS_WITHOUT_ISOLATION: &[Test] = &[
    ("refused_namespaces_fall_back_to_the_proxy", refused_namespaces_fall_back_to_the_proxy),
    ("a_second_thread_is_refused", a_second_thread_is_refused),
    ("a_masked_proc_hides_no_process", a_masked_proc_hides_no_process),
    ("journals_of_other_boots_kill_no_process", journals_of_other_boots_kill_no_process),
];

/// Runs the tests that the command line selects.
pub fn run_all() -> ExitCode {
    // Under nohup SIGHUP is ignored, and trials keep that. The tests expect the behaviour in a terminal.
    // SAFETY: the default action runs no code of this process.
    unsafe { signal(Signal::SIGHUP, SigHandler::SigDfl) }.unwrap();
    let base = tempfile::tempdir().unwrap();
    fs::set_permissions(&base, fs::Permissions::from_mode(0o755)).unwrap();
    let trial = |(name, planned): (String, PlannedTest)| {
        let (base, folder) = (base.path().to_owned(), base.path().join(name.replace(' ', "-")));
        mimic::skippable(name, move || Ok(planned.run(&base, folder)))
    };
    let mut plan = plan();
    plan.sort_by_key(|(name, _)| !is_long(name));
    // The tests mostly wait, so more of them run at once than there are cores.
    mimic::run(plan.into_iter().map(trial).collect(), 16)
}

/// Whether a test waits for seconds. Such tests start first, so that the others run meanwhile.
fn is_long(name: &str) -> bool {
    name.contains("packet") || name.starts_with("a_kill_that_a_process_survives_fails")
}

/// A test in one setting.
struct PlannedTest {
    isolation: IsolationRequest,
    as_user_nobody: bool,
    backend: Option<&'static str>,
    test: fn(&Setting),
}

impl PlannedTest {
    fn run(self, base: &Path, folder: PathBuf) -> Completion {
        // Made by the first test that runs, so that listing the tests starts nothing.
        static PROGRAM: OnceLock<PathBuf> = OnceLock::new();
        static REFUSALS: [OnceLock<Option<String>>; 2] = [OnceLock::new(), OnceLock::new()];
        let PlannedTest { isolation, as_user_nobody, backend, test } = self;
        // The user nobody may have no access to the directory of this executable.
        let program = PROGRAM.get_or_init(|| {
            let program = base.join("program");
            fs::copy(std::env::current_exe().unwrap(), &program).unwrap();
            program
        });
        let setting = Setting { program: program.clone(), folder, isolation, as_user_nobody, backend };
        if isolation == IsolationRequest::Namespaces {
            let refused =
                REFUSALS[usize::from(as_user_nobody)].get_or_init(|| refusal(program, as_user_nobody, base));
            if let Some(why) = refused.clone().or_else(|| setting.missing_backend()) {
                return Completion::ignored_with(why);
            }
        }
        create_writable(&setting.folder);
        test(&setting);
        Completion::Completed
    }
}

/// Whether tests run as the user `nobody`: root runs both.
fn users() -> &'static [bool] {
    if Uid::effective().is_root() { &[false, true] } else { &[false] }
}

/// All tests in all settings that this user can have.
fn plan() -> Vec<(String, PlannedTest)> {
    let mut plan = vec![];
    for as_user_nobody in users().iter().copied() {
        let user = if as_user_nobody { " as nobody" } else { "" };
        let mut add = |tests: &mut dyn Iterator<Item = &Test>, setting: String, isolation, backend| {
            plan.extend(tests.map(|(name, test)| {
                (
                    format!("{name}{setting}{user}"),
                    PlannedTest { isolation, as_user_nobody, backend, test: *test },
                )
            }));
        };
        for isolation in [IsolationRequest::Namespaces, IsolationRequest::Proxy] {
            add(&mut PACKET_TESTS.iter().chain(TESTS), format!(" ({isolation})"), isolation, None);
        }
        let isolation = IsolationRequest::Namespaces;
        for backend in ["queue", "netem"] {
            add(&mut PACKET_TESTS.iter(), format!(" ({isolation}, {backend})"), isolation, Some(backend));
        }
        add(&mut TESTS_WITHOUT_ISOLATION.iter(), String::new(), IsolationRequest::Auto, None);
    }
    plan
}

/// Why this machine refuses namespaces to a user.
fn refusal(program: &Path, as_user_nobody: bool, base: &Path) -> Option<String> {
    let folder = base.join(format!("probe-{as_user_nobody}"));
    create_writable(&folder);
    let isolation = IsolationRequest::Namespaces;
    let probe = Setting { program: program.to_owned(), folder, isolation, as_user_nobody, backend: None };
    let answer = String::from_utf8(probe.run("nothing").stdout).unwrap();
    answer.strip_prefix("no isolation: ").map(|why| why.trim().to_owned())
}

/// Creates a directory that all users may write to.
fn create_writable(path: &Path) {
    fs::create_dir_all(path).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o777)).unwrap();
}

impl Setting {
    fn command(&self, scenario: &str) -> Command {
        let mut command = self.program();
        command.args(["trial", scenario, &self.isolation.to_string()]).arg(&self.folder);
        command
    }

    /// Why the forced backend of packet faults is not supported.
    fn missing_backend(&self) -> Option<String> {
        self.backend?;
        let output = self.program().arg("probe-packets").output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        said.strip_prefix("no backend: ").map(|why| why.trim().to_owned())
    }

    fn program(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.stdin(Stdio::null());
        if let Some(backend) = self.backend {
            command.env(packets::VARIABLE, backend);
        }
        if self.as_user_nobody {
            command.uid(65534).gid(65534);
        }
        command
    }

    /// Runs a whole trial, and checks that no process is left.
    fn run(&self, scenario: &str) -> Output {
        let output = self.command(scenario).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{scenario}: {}\n{stderr}", output.status);
        self.assert_no_process_is_left();
        // Used only if the test fails later.
        self.note(&stderr);
        output
    }

    fn note(&self, text: &str) {
        fs::write(self.folder.join("stderr"), text).unwrap();
    }

    #[track_caller]
    fn succeed(&self, scenario: &str) -> String {
        let output = self.run(scenario);
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(stdout.contains("controller exited with code 0; 0 interrupts; [] left"), "{stdout}{stderr}");
        crate::needs::forward_skipped(scenario, &stdout);
        stdout
    }

    /// Starts a trial and waits until its controller is ready.
    fn start_trial(&self, scenario: &str) -> Started {
        let mut child = Started(self.command(scenario).stdout(Stdio::piped()).spawn().unwrap());
        eventually("the trial is ready", || {
            assert_eq!(child.0.try_wait().unwrap(), None, "the trial ended before it was ready");
            self.folder.join("ready").exists()
        });
        child
    }

    /// The pids of this role in the journal.
    fn pids(&self, role: &str) -> Vec<Pid> {
        let journal = fs::read_to_string(self.folder.join("journal.jsonl")).unwrap();
        let lines = journal.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        let lines = lines.filter(|line| line["process"]["role"] == role);
        lines.map(|line| Pid::from_raw(line["process"]["identity"]["pid"].as_i64().unwrap() as i32)).collect()
    }

    /// The last one, which still runs.
    fn pid(&self, role: &str) -> Pid {
        *self.pids(role).last().unwrap_or_else(|| panic!("the journal names a {role}"))
    }

    /// All processes except zombies that have the directory of the trial in their arguments or environment.
    fn processes_left(&self) -> Vec<String> {
        let folder = self.folder.to_str().unwrap();
        let mut left = vec![];
        for entry in fs::read_dir("/proc").unwrap().flatten() {
            let path = entry.path();
            let read = |name: &str| {
                String::from_utf8_lossy(&fs::read(path.join(name)).unwrap_or_default()).into_owned()
            };
            let is_marked = [read("cmdline"), read("environ")].iter().any(|text| {
                text.split('\0').any(|word| word == folder || word.strip_prefix("MARK=") == Some(folder))
            });
            let is_zombie = read("stat").rsplit_once(')').is_none_or(|(_, rest)| rest.starts_with(" Z"));
            if is_marked && !is_zombie {
                left.push(format!("{}: {}", entry.file_name().display(), read("cmdline").replace('\0', " ")));
            }
        }
        left
    }

    #[track_caller]
    fn assert_no_process_is_left(&self) {
        assert_eq!(self.processes_left(), [] as [String; 0]);
    }

    /// Checks that no cgroup with the token of the trial is left.
    #[track_caller]
    fn assert_no_group_is_left(&self) {
        let journal = fs::read_to_string(self.folder.join("journal.jsonl")).unwrap();
        let trial: serde_json::Value = serde_json::from_str(journal.lines().next().unwrap()).unwrap();
        let name = format!("elenchus-{}", trial["trial"]["token"].as_str().unwrap());
        let groups = |folder: &Path| -> Vec<PathBuf> {
            let entries = fs::read_dir(folder).into_iter().flatten().flatten();
            entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect()
        };
        let top = groups(Path::new("/sys/fs/cgroup"));
        let all = top.iter().flat_map(|group| groups(group)).chain(top.iter().cloned());
        let left: Vec<PathBuf> = all.filter(|group| group.to_string_lossy().contains(&name)).collect();
        assert_eq!(left, [] as [PathBuf; 0]);
    }

    fn wait_until_no_process_is_left(&self) {
        eventually("nothing is left of the trial", || self.processes_left().is_empty());
    }
}

/// A running trial. It is killed if its test fails.
struct Started(Child);

impl Started {
    fn outer(&self) -> Pid {
        Pid::from_raw(self.0.id() as i32)
    }

    /// What the trial printed, once it has ended.
    fn finish(mut self) -> String {
        eventually("the trial ends", || self.0.try_wait().unwrap().is_some());
        let mut stdout = String::new();
        self.0.stdout.take().unwrap().read_to_string(&mut stdout).unwrap();
        stdout
    }

    fn kill(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

// ---- the tests ----------------------------------------------------------------------------------------

fn a_cut_has_a_direction_and_a_count(setting: &Setting) {
    let stdout = setting.succeed("links");
    assert!(stdout.contains(&format!("isolation: {}", setting.isolation)), "{stdout}");
}

fn a_cut_by_resets_refuses_at_once(setting: &Setting) {
    setting.succeed("resets");
}

/// Runs a scenario with packets, or with a proxy the one that expects refusals.
fn run_packet_scenario(setting: &Setting, scenario: &str) {
    if setting.isolation == IsolationRequest::Proxy {
        setting.succeed("packets-refused");
    } else {
        setting.succeed(scenario);
    }
}

fn packets_of_peers_are_delayed_in_order(setting: &Setting) {
    run_packet_scenario(setting, "packets-delayed");
}

fn packets_are_lost_duplicated_reordered_and_corrupted(setting: &Setting) {
    run_packet_scenario(setting, "packets-damaged");
}

fn streams_stay_intact_under_packet_faults(setting: &Setting) {
    let by_proxy = setting.isolation == IsolationRequest::Proxy;
    setting.succeed(if by_proxy { "packets-slow-streams" } else { "packets-streams" });
}

fn a_cut_link_carries_no_delayed_packets_and_no_duplicates(setting: &Setting) {
    run_packet_scenario(setting, "packets-cut");
}

fn nodes_start_pause_resume_and_end(setting: &Setting) {
    setting.succeed("nodes");
}

fn a_pause_stops_processes_in_other_process_groups(setting: &Setting) {
    setting.succeed("frozen");
    setting.assert_no_group_is_left();
}

fn a_kill_ends_all_processes_of_a_node(setting: &Setting) {
    setting.succeed("tree");
    setting.assert_no_group_is_left();
}

fn a_kill_that_a_process_survives_fails(setting: &Setting) {
    setting.succeed("survivor");
}

fn instances_of_a_node_are_paused_and_killed_separately(setting: &Setting) {
    setting.succeed("instances");
    setting.assert_no_group_is_left();
}

fn a_node_may_be_a_daemon(setting: &Setting) {
    setting.succeed("daemons");
    setting.assert_no_group_is_left();
}

fn memory_in_use_counts_for_a_limit(setting: &Setting) {
    setting.succeed("memory");
    setting.assert_no_group_is_left();
}

/// Like in a container: a part of `/proc` is hidden by a mount, so users may not mount one of their own.
fn a_masked_proc_hides_no_process(setting: &Setting) {
    if setting.as_user_nobody || !Uid::effective().is_root() {
        return crate::needs::skip("privileges", "only root can mask");
    }
    let script =
        "mount -t tmpfs none /proc/tty && exec setpriv --reuid=65534 --regid=65534 --clear-groups \"$@\"";
    for scenario in ["tree", "frozen"] {
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", script, "sh"]).arg(&setting.program);
        command.args(["trial", scenario, "namespaces"]).arg(&setting.folder).stdin(Stdio::null());
        let output = match command.output() {
            Ok(output) => output,
            Err(error) => return crate::needs::skip("privileges", &format!("unshare: {error}")),
        };
        let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
        if said.contains("no isolation: ") {
            return crate::needs::skip("privileges", &said);
        }
        assert!(said.contains("controller exited with code 0; 0 interrupts; [] left"), "{said}");
        setting.assert_no_process_is_left();
        fs::remove_file(setting.folder.join("journal.jsonl")).unwrap();
    }
}

fn a_clock_fault_affects_one_node_only(setting: &Setting) {
    if let Err(why) = elenchus_host::local::vdso::probe() {
        return crate::needs::skip("privileges", &why.to_string());
    }
    setting.succeed("clocks");
    setting.assert_no_process_is_left();
}

fn a_daemon_ends_with_its_trial(setting: &Setting) {
    setting.succeed("daemon");
    assert_eq!(heal(&setting.folder).unwrap(), Healed::Already);
}

fn nodes_end_when_the_controller_disconnects(setting: &Setting) {
    setting.succeed("disconnect");
}

fn killing_the_outer_process_leaves_nothing(setting: &Setting) {
    let mut child = setting.start_trial("wait");
    assert!(setting.processes_left().len() >= 6, "{:?}", setting.processes_left());
    child.kill();
    setting.wait_until_no_process_is_left();
    setting.assert_no_group_is_left();
    // Processes that it kills, if any, were about to end; the journal does not show that everything is
    // undone, so `heal` must check.
    assert!(matches!(heal(&setting.folder).unwrap(), Healed::Now { .. }));
    assert_eq!(heal(&setting.folder).unwrap(), Healed::Already);
}

fn killing_the_supervisor_leaves_nothing(setting: &Setting) {
    let child = setting.start_trial("wait");
    kill(setting.pid("supervisor"), Signal::SIGKILL).unwrap();
    let stdout = child.finish();
    assert!(stdout.contains("controller lost; 0 interrupts; [] left"), "{stdout}");
    setting.assert_no_process_is_left();
    setting.assert_no_group_is_left();
}

fn killing_the_controller_leaves_nothing(setting: &Setting) {
    let child = setting.start_trial("wait");
    kill(setting.pid("controller"), Signal::SIGKILL).unwrap();
    let stdout = child.finish();
    assert!(stdout.contains("controller was killed by signal 9; 0 interrupts; [] left"), "{stdout}");
    setting.assert_no_process_is_left();
    setting.assert_no_group_is_left();
}

fn heal_ends_processes_that_outlived_their_trial(setting: &Setting) {
    let mut child = setting.start_trial("wait");
    let outer = child.outer();
    // As long as the command runs, the trial is not healed.
    assert_eq!(heal(&setting.folder).unwrap(), Healed::Running { pid: outer.as_raw() });
    // The supervisor, and the sweeper, which would kill whatever is left in a cgroup.
    let children = processes::children(outer.as_raw()).into_iter().map(Pid::from_raw);
    let mut ancestors = Vec::from_iter([outer].into_iter().chain(children));
    // Without a pid namespace the subreaper of each node would kill it.
    let nodes = setting.pids("node").into_iter().filter_map(|pid| Process::find(pid.as_raw()));
    ancestors.extend(nodes.map(|node| Pid::from_raw(node.parent)));
    ancestors.iter().for_each(|pid| kill(*pid, Signal::SIGSTOP).unwrap());
    // The kernel may be faster: a process whose parent dies is killed, too.
    for pid in &ancestors {
        // It may already have ended.
        let _ = kill(*pid, Signal::SIGKILL);
    }
    child.kill();
    // The controller and the nodes end. Without a pid namespace a daemon does not, nor does a process that
    // left its process group, frozen or not.
    let daemons = if setting.isolation == IsolationRequest::Proxy { 2 } else { 0 };
    eventually("only daemons are left", || setting.processes_left().len() == daemons);
    // The journal alone is enough, wherever it is.
    let store = setting.folder.join("store");
    create_writable(&store.join("name"));
    let moved = store.join("name").join("time");
    fs::create_dir(&moved).unwrap();
    fs::copy(setting.folder.join("journal.jsonl"), moved.join("journal.jsonl")).unwrap();
    let healed = heal(&moved);
    let Ok(Healed::Now { killed }) = &healed else { panic!("{healed:?}") };
    assert!(killed.len() >= daemons);
    setting.assert_no_process_is_left();
    assert_eq!(heal(&moved).unwrap(), Healed::Already);
}

fn signals_reach_the_controller_as_messages(setting: &Setting) {
    let child = setting.start_trial("interrupts");
    let outer = child.outer();
    kill(outer, Signal::SIGINT).unwrap();
    eventually("the first signal arrives", || setting.folder.join("first").exists());
    kill(outer, Signal::SIGTERM).unwrap();
    let stdout = child.finish();
    assert!(stdout.contains("controller exited with code 0; 2 interrupts; [] left"), "{stdout}");
    setting.assert_no_process_is_left();
}

fn the_third_signal_ends_everything(setting: &Setting) {
    let child = setting.start_trial("ignore-signals");
    let outer = child.outer();
    [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP].iter().for_each(|signal| kill(outer, *signal).unwrap());
    let stdout = child.finish();
    assert!(stdout.contains("controller lost; 3 interrupts; [] left"), "{stdout}");
    setting.assert_no_process_is_left();
}

fn the_exit_status_of_the_controller_is_reported(setting: &Setting) {
    for (scenario, end) in [
        ("exit-7", "exited with code 7"),
        ("panic", "exited with code 255"),
        ("kill-itself", "was killed by signal 9"),
    ] {
        let journal = setting.folder.join("journal.jsonl");
        if journal.exists() {
            fs::remove_file(&journal).unwrap();
        }
        let stdout = String::from_utf8(setting.run(scenario).stdout).unwrap();
        assert!(stdout.contains(&format!("controller {end}; 0 interrupts; [] left")), "{stdout}");
    }
}

fn refused_namespaces_fall_back_to_the_proxy(setting: &Setting) {
    let stdout = setting.succeed("refused");
    assert!(stdout.contains("isolation: proxy (cannot create namespaces: clone("), "{stdout}");
    assert!(stdout.contains("ENOSPC"), "{stdout}");
    fs::remove_file(setting.folder.join("journal.jsonl")).unwrap();
    let strict = Setting { isolation: IsolationRequest::Namespaces, ..setting.clone() };
    let stdout = String::from_utf8(strict.run("refused").stdout).unwrap();
    assert!(stdout.starts_with("no isolation: clone(") && stdout.contains("ENOSPC"), "{stdout}");
    assert_eq!(heal(&setting.folder).unwrap(), Healed::Already);
}

fn a_second_thread_is_refused(setting: &Setting) {
    let stdout = String::from_utf8(setting.run("threads").stdout).unwrap();
    assert!(stdout.contains("single-threaded process"), "{stdout}");
}

fn journals_of_other_boots_kill_no_process(setting: &Setting) {
    setting.succeed("nothing");
    let path = setting.folder.join("journal.jsonl");
    let journal = fs::read_to_string(&path).unwrap();
    let mut bystander =
        Command::new(&setting.program).env(crate::test_node::ROLE, "sleeper").spawn().unwrap();
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
    let stat = fs::read_to_string(format!("/proc/{}/stat", bystander.id())).unwrap();
    let start = stat.rsplit_once(')').unwrap().1.split_whitespace().nth(19).unwrap();
    let trial = journal.lines().next().unwrap();
    let pid = bystander.id() as i32;
    let node = |start: &str| {
        format!("{{\"process\":{{\"role\":\"node\",\"identity\":{{\"pid\":{pid},\"start\":{start}}}}}}}\n")
    };
    // Another boot; then this boot, but an earlier process with this pid.
    let other_boot = trial.replace(boot.trim(), "00000000-0000-0000-0000-000000000000");
    for text in [format!("{other_boot}\n{}", node(start)), format!("{trial}\n{}", node("1"))] {
        fs::write(&path, &text).unwrap();
        assert_eq!(heal(&setting.folder).unwrap(), Healed::Now { killed: vec![] });
        assert_eq!(bystander.try_wait().unwrap(), None);
        assert_eq!(heal(&setting.folder).unwrap(), Healed::Already);
    }
    // An incomplete last line is ignored; an invalid line elsewhere is an error with its number.
    fs::write(&path, format!("{trial}\n{{\"process\":{{\"ro")).unwrap();
    assert_eq!(heal(&setting.folder).unwrap(), Healed::Now { killed: vec![] });
    assert_eq!(heal(&setting.folder).unwrap(), Healed::Already);
    fs::write(&path, format!("{trial}\nwhat?\n{}", node(start))).unwrap();
    assert!(matches!(heal(&setting.folder), Err(HealError::Unreadable { line: 2, .. })));
    // The process with the right identity is killed.
    fs::write(&path, format!("{trial}\n{}", node(start))).unwrap();
    assert_eq!(heal(&setting.folder).unwrap(), Healed::Now { killed: vec![pid] });
    bystander.wait().unwrap();
}
