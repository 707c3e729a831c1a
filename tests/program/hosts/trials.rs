//! Complete trials on the testbed's hosts, through the command line.

use super::testbed::{CONTROL_GROUPS, Testbed, eventually};
use super::transport::has_sudo;
use crate::common::verdicts::Verdicts;
use crate::common::{is_here, program, skip, text};
use elenchus_host::ssh::FOLDER;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use std::fs;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

super::on_hosts! {
    #[ignore = "slow: the full suite runs it"]
    full_only_trial_ends_and_names_a_host_without_network => link_down;
    #[ignore = "slow: the full suite runs it"]
    full_only_trial_ends_and_names_a_host_without_sshd => sshd_killed_and_disk_filled;
    #[ignore = "slow: the full suite runs it"]
    full_only_trial_etcd_is_valid_under_partitions_kills_and_pauses => etcd;
    #[ignore = "slow: the full suite runs it"]
    full_only_trial_etcd_is_valid_under_membership_changes => members;
    #[ignore = "slow: the full suite runs it"]
    full_only_trial_etcd_is_valid_under_power_and_disk_faults => power;
    #[ignore = "slow: the full suite runs it"]
    full_only_trial_etcd_is_valid_under_processor_limits => resources;
    #[ignore = "slow: the full suite runs it"]
    full_only_trial_etcd_is_valid_under_connection_faults_and_kills => connections;
    doctor_and_trial_name_what_each_host_lacks_and_leave_nothing => doctor;
    #[ignore = "slow: the full suite runs it"]
    full_only_trial_of_all_faults_omits_unsupported_ones => left_out;
    interrupted_trial_by_sudo_leaves_nothing => interrupted;
    a_stop_reaches_a_trap_and_hits_only_a_ready_server => stops, hosts = 1;
    trial_with_an_unsupported_named_fault_is_refused => not_allowed;
    killed_trial_is_healed_on_its_hosts => killed_and_healed;
    trial_on_a_host_without_openssl_names_the_cause_every_time => without_openssl, hosts = 2;
}

const CAMPAIGN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/program/hosts/etcd.toml");
const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/etcd-ssh/campaign.toml");

pub fn has_etcd() -> bool {
    is_here("etcd")
}

/// A running trial.
pub struct Trial {
    pub child: Child,
    store: PathBuf,
}

fn begin(testbed: &Testbed, name: &str, more: &[&str]) -> Trial {
    begin_with(testbed, CAMPAIGN, name, more)
}

pub fn begin_with(testbed: &Testbed, campaign: &str, name: &str, more: &[&str]) -> Trial {
    let store = testbed.folder.join("store").join(name);
    let key = testbed.folder.join("user");
    let mut command = Command::new(program());
    command.args(["test", campaign, "--concurrency", "2n"]);
    if !more.contains(&"--rate") {
        command.args(["--rate", "100"]);
    }
    if !more.contains(&"--seed") {
        command.args(["--seed", "7"]);
    }
    command.arg("--store").arg(&store).arg("--ssh-private-key").arg(key).args(more);
    command.env("HOME", testbed.folder.join("home")).env_remove("SSH_AUTH_SOCK");
    let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    Trial { child: child.expect("the program starts"), store }
}

impl Trial {
    pub fn folder(&self) -> Option<PathBuf> {
        self.store.join("current").canonicalize().ok()
    }

    /// The number of lines in its history.
    pub fn events(&self) -> usize {
        let history = self.folder().map(|folder| folder.join("history.jsonl"));
        history.and_then(|path| fs::read_to_string(path).ok()).map_or(0, |text| text.lines().count())
    }

    /// Waits until clients have executed operations.
    pub fn wait_for_operations(&mut self) {
        for _ in 0..1200 {
            if self.events() > 50 {
                return;
            }
            if self.child.try_wait().expect("a child process").is_some() {
                break;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        let _ = self.child.kill();
        let mut output = String::new();
        let _ = self.child.stderr.take().map(|mut stderr| stderr.read_to_string(&mut output));
        panic!("the trial executed no operations: {output}");
    }

    /// Its exit code, its output and its folder.
    pub fn end(self) -> (Option<i32>, String, PathBuf) {
        let folder = self.folder();
        let ended = self.child.wait_with_output().expect("a child process");
        let output =
            [ended.stdout, ended.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat();
        println!("{output}");
        (
            ended.status.code(),
            output,
            folder.or_else(|| self.store.join("current").canonicalize().ok()).unwrap_or_default(),
        )
    }
}

/// Checks that nothing of Elenchus is left on this host: no process, no packet filter rule, no folder except
/// the helper's.
#[track_caller]
pub fn expect_nothing_left(testbed: &Testbed, i: usize) {
    let left = || -> Vec<String> {
        testbed.processes(i).into_iter().filter(|line| !line.contains("ps ") && !line.is_empty()).collect()
    };
    let end = Instant::now() + Duration::from_secs(30);
    while !left().is_empty() {
        assert!(Instant::now() < end, "n{i} still runs {:?}", left());
        std::thread::sleep(Duration::from_millis(20));
    }
    let output = testbed.shell(i, "grep elenchus /proc/mounts");
    assert!(output.stdout.is_empty(), "n{i}: {}", String::from_utf8_lossy(&output.stdout));
    let output = testbed.shell(i, "cd /var/tmp; ls -d elenchus/* tester/* 2>/dev/null; nft list tables");
    let output = String::from_utf8_lossy(&output.stdout);
    assert!(!output.is_empty() && output.lines().all(|line| line.ends_with("/bin")), "n{i}: {output}");
}

/// One short trial for each workload; with `ELENCHUS_LONG`, five of a minute, to be run by hand.
fn etcd(testbed: &Testbed) {
    testbed.link_helper(2..=5, "root", FOLDER);
    let is_long = std::env::var_os("ELENCHUS_LONG").is_some();
    let (trials, time_limit) = if is_long { (5, "60s") } else { (1, "20s") };
    for (workload, trial) in ["register", "set"].into_iter().flat_map(|w| (0..trials).map(move |i| (w, i))) {
        if has_etcd() {
            etcd_with(testbed, workload, time_limit, 7 + trial);
        }
    }
}

fn connections(testbed: &Testbed) {
    if !has_etcd() {
        return;
    }
    let trial = begin(testbed, "connections", &["--time-limit", "20s", "--nemesis", "connections,kill"]);
    let (code, output, folder) = trial.end();
    assert_eq!(code, Some(0), "{output}");
    assert!(crate::common::proofs(&folder, "connections").iter().any(|(_, is_hit)| *is_hit), "{output}");
}

fn members(testbed: &Testbed) {
    if !has_etcd() {
        return;
    }
    let trial = begin_with(testbed, EXAMPLE, "members", &["--time-limit", "20s", "--nemesis", "membership"]);
    let (code, output, folder) = trial.end();
    assert_eq!(code, Some(0), "{output}");
    let text = fs::read_to_string(folder.join("history.jsonl")).expect("a history");
    assert!(text.contains("added back as a new member"), "{output}");
    (1..=5).for_each(|i| expect_nothing_left(testbed, i));
}

fn stops(testbed: &Testbed) {
    if !is_here("python3") {
        return;
    }
    testbed.link_helper([1], "root", FOLDER);
    // Its second start never gets ready, although the output has the line of the earlier ones.
    let script = "echo >> starts; sleep 600 & trap 'kill $!; sleep 0.7; exit 7' TERM; [ $(wc -l < starts) = 2 ] || echo up; wait";
    let campaign = format!(
        "nemesis = 'none'\ntime-limit = '4s'\n\
         schedule = [{{ at = '0s', for = '100ms', fault.stop.nodes = 'all' }}, {{ at = '3s', for = '100ms', fault.stop.nodes = 'all' }}]\n\
         cluster.command = ['sh', '-c', \"{script}\"]\ncluster.ready.log = 'up'\ncluster.client.kind = 'exec'\n\
         cluster.client.capabilities = ['kv']\ncluster.client.command = ['python3', '{{campaign}}/client.py', 'own']\n"
    );
    let path = testbed.folder.join("stop.toml");
    fs::write(&path, campaign).unwrap();
    fs::write(testbed.folder.join("client.py"), crate::audit::CLIENT).unwrap();
    let trial = begin_with(testbed, path.to_str().unwrap(), "stop", &["--hosts", "root@10.77.0.1"]);
    let (code, said, folder) = trial.end();
    assert_eq!(code, Some(2), "{said}");
    let verdicts = Verdicts::of(&folder);
    let why = verdicts.expect("faults", "unknown")["why"].as_str().expect("a reason");
    assert!(why.contains("fault 2 of the schedule (stop) never hit") && !why.contains("fault 1 of"), "{why}");
    assert!(why.contains("was not ready, and exited with code 7"), "{why}");
    expect_nothing_left(testbed, 1);
}

pub fn has_fuse() -> bool {
    let has = fs::OpenOptions::new().read(true).write(true).open("/dev/fuse").is_ok();
    if !has {
        skip("fuse", "/dev/fuse cannot be opened");
    }
    has
}

fn power(testbed: &Testbed) {
    if !has_etcd() || !has_fuse() {
        return;
    }
    let text = fs::read_to_string(CAMPAIGN).expect("the campaign");
    // With `sudo`, the folder under the disk belongs to another user than the process that mounts it.
    let by_sudo = "user = \"tester\"\nsudo = true\nfolder = \"/var/tmp/tester\"";
    let text = if has_sudo() { text.replace("user = \"root\"", by_sudo) } else { text };
    // The file in `logs` is copied back, although only root can read it, and the missing one is reported.
    let path = testbed.folder.join("power.toml");
    // The file is created by a program in the campaign's folder, which is uploaded first.
    let tools = testbed.folder.join("tools");
    fs::create_dir_all(&tools).expect("a writable folder");
    let step = "#!/bin/sh\nmkdir -m 700 own; echo one > own/a.log; chmod 600 own/a.log; ln -s /etc/shadow own/link\n";
    fs::write(tools.join("step"), step).expect("a writable file");
    fs::set_permissions(tools.join("step"), fs::Permissions::from_mode(0o755)).expect("a writable file");
    let install = "upload = { \"my/tools\" = \"tools\" }\ninstall = [\"my/tools/step\"]";
    let more = format!("[cluster]\nlogs = [\"own\", \"no/such.log\"]\n{install}");
    fs::write(&path, text.replace("[cluster]", &more)).expect("a writable file");
    let more = ["--time-limit", "15s", "--nemesis", "power,disk", "--nemesis-interval", "1500ms"];
    let (code, output, folder) = begin_with(testbed, path.to_str().expect("text"), "power", &more).end();
    // If a named fault had no effect, the exit code would not be 0.
    assert_eq!(code, Some(0), "{output}");
    let text = fs::read_to_string(folder.join("history.jsonl")).expect("a history");
    assert!(text.contains("\"power\"") && text.contains("\"disk\""), "{output}");
    let setup = fs::read_to_string(folder.join("setup.log")).expect("a log");
    for i in 1..=5 {
        expect_nothing_left(testbed, i);
        let own = folder.join(format!("logs/n{i}/own"));
        assert_eq!(fs::read_to_string(own.join("a.log")).expect("it was copied"), "one\n", "{setup}");
        assert!(!own.join("link").exists(), "links are not followed");
        assert!(
            setup.contains(&format!("n{i}: "))
                && setup.contains("cannot save")
                && setup.contains("no/such.log"),
            "{setup}"
        );
    }
}

/// The control groups with the token of the agent on this host. Other trials on this machine have groups too.
fn groups(token: &str) -> String {
    let name = format!("elenchus-{token}-*");
    let found = Command::new("find").args([CONTROL_GROUPS, "-type", "d", "-name", &name]).output();
    String::from_utf8_lossy(&found.expect("find").stdout).into_owned()
}

/// The token of the agent on a host, from the first line of its journal.
fn token(testbed: &Testbed, i: usize) -> String {
    let journal = testbed.shell(i, "find /var/tmp/elenchus -name journal.jsonl -exec head -qn1 {} +").stdout;
    let first: Value = serde_json::from_slice(&journal).expect("one journal, with a first line");
    first["trial"]["token"].as_str().expect("a token").to_owned()
}

fn resources(testbed: &Testbed) {
    if !has_etcd() {
        return;
    }
    if let Err(why) = elenchus_host::local::resources::probe() {
        skip("cgroups", &why.to_string());
        return;
    }
    let more = ["--time-limit", "8s", "--nemesis", "resources", "--nemesis-interval", "1s", "--rate", "400"];
    let mut trial = begin(testbed, "resources", &more);
    trial.wait_for_operations();
    let tokens: Vec<String> = (1..=5).map(|i| token(testbed, i)).collect();
    assert!(tokens.iter().all(|token| !groups(token).is_empty()), "each node has its groups");
    let (code, output, _) = trial.end();
    assert_eq!(code, Some(0), "{output}");
    (1..=5).for_each(|i| expect_nothing_left(testbed, i));
    eventually("no group is left", || tokens.iter().all(|token| groups(token).is_empty()));
}

/// The doctor's exit code and findings for the example.
fn run_doctor(testbed: &Testbed, home: &str, more: &[&str]) -> (Option<i32>, Vec<Value>) {
    let mut command = Command::new(program());
    command
        .args(["doctor", CAMPAIGN, "--json", "--ssh-private-key"])
        .arg(testbed.folder.join("user"))
        .args(more);
    let output = command.env("HOME", testbed.folder.join(home)).env_remove("SSH_AUTH_SOCK").output();
    let output = output.expect("the program starts");
    let text = String::from_utf8_lossy(&output.stdout);
    let report: Value = serde_json::from_str(&text).unwrap_or_else(|e| panic!("{e}: {text}"));
    (output.status.code(), report["findings"].as_array().expect("a list").clone())
}

fn doctor(testbed: &Testbed) {
    if !has_etcd() {
        return;
    }
    testbed.link_helper(2..=5, "root", FOLDER);
    let find = |findings: &[Value], what: &str| {
        let found = findings.iter().find(|finding| finding["what"] == what);
        found.unwrap_or_else(|| panic!("nothing of {what}: {findings:#?}")).clone()
    };
    let (code, findings) = run_doctor(testbed, "home", &["--nemesis", "partition,kill"]);
    assert_eq!(code, Some(0), "{findings:#?}");
    for i in 1..=5 {
        for what in [
            "reached",
            "system",
            "root",
            "ports",
            "addresses",
            "from peers",
            "sha1sum",
            "room",
            "helper",
            "clock",
            "program etcd",
            "fault partition",
        ] {
            let finding = find(&findings, &format!("n{i} {what}"));
            assert_eq!(finding["ok"], true, "{finding}");
        }
        assert!(
            find(&findings, &format!("n{i} clock"))["why"]
                .as_str()
                .is_some_and(|w| w.contains("give or take"))
        );
        expect_nothing_left(testbed, i);
    }

    assert!(testbed.shell(2, "mount --bind /dev/null /dev/fuse").status.success());
    testbed.power_off(3);
    testbed.fill_disk(5);
    let ssh_folder = testbed.folder.join("home-without-n4/.ssh");
    fs::create_dir_all(&ssh_folder).expect("a writable folder");
    let known =
        fs::read_to_string(testbed.folder.join("home/.ssh/known_hosts")).expect("the testbed wrote it");
    let known: String = known.split_inclusive('\n').filter(|line| !line.starts_with("10.77.0.4 ")).collect();
    fs::write(ssh_folder.join("known_hosts"), known).expect("a writable folder");
    // Both commands wait for n3 until their time limit for a login, so they run side by side.
    let trial = begin(testbed, "off", &["--time-limit", "5s"]);
    let (code, findings) = run_doctor(testbed, "home-without-n4", &["--nemesis", "power,kill"]);
    assert!(testbed.shell(2, "umount /dev/fuse").status.success());
    assert_eq!(code, Some(1), "{findings:#?}");
    for (what, is_needed) in [
        ("n2 fault power", true),
        ("n2 fault disk", false),
        ("n3 reached", true),
        ("n4 host key", true),
        ("n5 room", true),
    ] {
        let finding = find(&findings, what);
        assert_eq!((&finding["ok"], &finding["needed"]), (&false.into(), &is_needed.into()), "{finding}");
        for key in ["why", "lost", "remedy"] {
            assert!(finding[key].as_str().is_some_and(|text| !text.is_empty()), "{finding}");
        }
    }
    assert!(find(&findings, "n1 fault kill")["ok"] == true);
    [1, 2, 4].into_iter().for_each(|i| expect_nothing_left(testbed, i));
    expect_refusal_for_n3(testbed, trial);
}

fn without_openssl(testbed: &Testbed) {
    if !has_etcd() {
        return;
    }
    testbed.link_helper([1], "root", FOLDER);
    let libraries = text(&Command::new("ldd").arg(program()).output().expect("ldd starts").stdout);
    let Some(library) = libraries.split_whitespace().find(|word| word.contains("/libssl.so")) else {
        return skip("shared-openssl", "this binary links OpenSSL statically");
    };
    assert!(testbed.shell(2, &format!("mount --bind /dev/null {library}")).status.success());
    // The second trial finds the helper installed.
    for name in ["first", "second"] {
        let (code, output, _) = begin(testbed, name, &["--nodes", "n1,n2", "--time-limit", "5s"]).end();
        assert_eq!(code, Some(255), "{output}");
        assert!(output.contains("n2 (root@10.77.0.2:22): this binary cannot run"), "{output}");
        assert!(output.contains("libssl.so") && output.contains("cargo run --release"), "{output}");
    }
}

fn left_out(testbed: &Testbed) {
    if !has_etcd() || !has_fuse() {
        return;
    }
    assert!(testbed.shell(2, "mount --bind /dev/null /dev/fuse").status.success());
    let (named, output, _) =
        begin(testbed, "lacking", &["--time-limit", "5s", "--nemesis", "kill,power"]).end();
    assert!(named == Some(255) && output.contains("n2 (root@10.77.0.2:22)"), "{output}");
    assert!(output.contains("it does not support `power`: ") && !output.contains("n1 ("), "{output}");
    let more = ["--time-limit", "10s", "--nemesis", "all", "--nemesis-interval", "1s"];
    let (code, output, folder) = begin_with(testbed, EXAMPLE, "all", &more).end();
    assert!(testbed.shell(2, "umount /dev/fuse").status.success());
    assert_eq!(code, Some(0), "{output}");
    for fault in ["power", "disk"] {
        let line = format!("skipped: n2 (root@10.77.0.2:22): it does not support `{fault}`: ");
        assert!(output.contains(&line), "{output}");
        let text = fs::read_to_string(folder.join("history.jsonl")).expect("a history");
        assert!(!text.contains(&format!("\"f\":\"{fault}\"")), "{fault} was left out");
    }
    assert!(fs::read_to_string(folder.join("trial.json")).expect("a record").contains("left_out"));
    (1..=5).for_each(|i| expect_nothing_left(testbed, i));
}

fn etcd_with(testbed: &Testbed, workload: &str, time_limit: &str, seed: u64) {
    let (name, seed) = (format!("{workload}-{seed}"), seed.to_string());
    let more = ["-w", workload, "--time-limit", time_limit, "--nemesis-interval", "3s", "--seed", &seed];
    let trial = begin(testbed, &name, &more);
    let (code, output, folder) = trial.end();
    assert_eq!(code, Some(0), "{output}");
    let text = fs::read_to_string(folder.join("history.jsonl")).expect("a history");
    let events =
        text.lines().skip(1).map(|line| serde_json::from_str::<Value>(line).expect("a line of JSON"));
    let ok = events.filter(|event| event["type"] == "ok").count();
    assert!(ok >= 200, "only {ok} operations succeeded");
    for i in 1..=5 {
        expect_nothing_left(testbed, i);
        let log = folder.join(format!("logs/n{i}/output.log"));
        let log = fs::read_to_string(&log).unwrap_or_else(|e| panic!("{}: {e}", log.display()));
        assert!(log.contains("etcd"), "the log of n{i} was copied");
    }
    assert!(!folder.join("hosts.json").exists(), "the list of hosts is removed");
    let secrets = Command::new("grep").args(["-rl", "PRIVATE KEY"]).arg(&folder).output().expect("grep");
    assert!(secrets.stdout.is_empty(), "no key is in the store");
}

/// A time limit that leaves it to the loss of a host to end the trial.
const UNTIL_LOST: &str = "3m";

fn link_down(testbed: &Testbed) {
    if !has_etcd() {
        return;
    }
    let mut trial = begin(testbed, "cable", &["--time-limit", UNTIL_LOST, "--nemesis", "kill"]);
    trial.wait_for_operations();
    testbed.set_link(3, false);
    let (code, output, folder) = trial.end();
    // n3 never answers again, so the trial cannot be valid, but it is not invalid either.
    assert_eq!(code, Some(2), "{output}");
    assert!(output.contains("n3") && output.contains("10.77.0.3"), "{output}");
    assert!(folder.join("verdicts.json").exists(), "what was recorded is judged");
    for i in [1, 2, 4, 5] {
        let output = testbed.shell(i, "pgrep etcd");
        assert!(output.stdout.is_empty(), "no node runs on n{i}");
    }
    testbed.set_link(3, true);
    let healed = heal(testbed, &folder);
    assert!(healed.contains("nothing is left on its 5 hosts"), "{healed}");
    expect_nothing_left(testbed, 3);
}

fn sshd_killed_and_disk_filled(testbed: &Testbed) {
    if !has_etcd() {
        return;
    }
    let mut trial = begin(testbed, "sshd", &["--time-limit", UNTIL_LOST, "--nemesis", "none"]);
    trial.wait_for_operations();
    testbed.kill_sshd(2);
    testbed.fill_disk(4);
    let (code, output, folder) = trial.end();
    assert_eq!(code, Some(2), "{output}");
    assert!(output.contains("n2") && output.contains("10.77.0.2"), "{output}");
    assert!(folder.join("verdicts.json").exists(), "what was recorded is judged");
    testbed.start_sshd(2);
    testbed.empty_disk(4);
    heal(testbed, &folder);
    (1..=5).for_each(|i| expect_nothing_left(testbed, i));
}

fn interrupted(testbed: &Testbed) {
    if !has_etcd() || !has_sudo() {
        return;
    }
    testbed.link_helper(2..=5, "tester", "/var/tmp/tester");
    let text = fs::read_to_string(CAMPAIGN).expect("the campaign");
    assert!(text.contains("user = \"root\""), "the campaign names its user");
    let path = testbed.folder.join("sudo.toml");
    let by_sudo = |more: &str| {
        let user = format!("user = \"tester\"\nsudo = true\n{more}");
        fs::write(&path, text.replace("user = \"root\"", &user)).expect("a writable file");
        path.to_str().expect("text")
    };
    (1..=5).for_each(|i| drop(testbed.shell(i, "mkdir -p /var/tmp/elenchus/bin")));
    let (code, output, _) =
        begin_with(testbed, by_sudo("folder = \"/var/tmp/elenchus\""), "another", &["--time-limit", "5s"])
            .end();
    assert!(
        code == Some(255) && output.contains("n3") && output.contains("belongs to another user"),
        "{output}"
    );
    let more = ["--time-limit", "60s", "--nemesis", "partition,kill"];
    let campaign = by_sudo("folder = \"/var/tmp/tester\"");
    let mut trial = begin_with(testbed, campaign, "sudo", &more);
    trial.wait_for_operations();
    kill(Pid::from_raw(trial.child.id() as i32), Signal::SIGINT).expect("a child process");
    let (code, output, folder) = trial.end();
    assert_eq!(code, Some(2), "{output}");
    assert!(fs::read_to_string(folder.join("trial.json")).expect("a record").contains("interrupted"));
    for i in 1..=5 {
        expect_nothing_left(testbed, i);
        assert!(folder.join(format!("logs/n{i}/output.log")).exists(), "the log of n{i} was copied");
    }
}

fn not_allowed(testbed: &Testbed) {
    testbed.link_helper(1..=5, "tester", "/var/tmp/tester");
    let text = fs::read_to_string(CAMPAIGN).expect("the campaign");
    let path = testbed.folder.join("user.toml");
    let user = "user = \"tester\"\nfolder = \"/var/tmp/tester\"";
    fs::write(&path, text.replace("user = \"root\"", user)).expect("a writable file");
    let faults = "partition,packets,power,kill";
    let (code, output, _) =
        begin_with(testbed, path.to_str().expect("text"), "user", &["--nemesis", faults]).end();
    assert!(code == Some(255) && output.contains("n1 (tester@10.77.0.1:22)"), "{output}");
    for fault in ["partition", "packets", "power"] {
        assert!(output.contains(&format!("it does not support `{fault}`")), "{output}");
    }
    assert!(!output.contains("support `kill`"), "{output}");
    (1..=5).for_each(|i| expect_nothing_left(testbed, i));
}

fn killed_and_healed(testbed: &Testbed) {
    if !has_etcd() {
        return;
    }
    testbed.link_helper(1..=5, "root", FOLDER);
    let more = ["--time-limit", "60s", "--nemesis", "partition", "--nemesis-interval", "3s"];
    let mut trial = begin(testbed, "killed", &more);
    trial.wait_for_operations();
    let folder = trial.folder().expect("it runs");
    let rules = || {
        (1..=5)
            .any(|i| !testbed.shell(i, "nft list tables; iptables -S | grep -i elenchus").stdout.is_empty())
    };
    eventually("a link is cut", rules);
    let running = heal(testbed, &folder);
    assert!(running.contains("still runs"), "{running}");
    trial.child.kill().and_then(|()| trial.child.wait()).expect("a child process");
    let healed = heal(testbed, &folder);
    assert!(healed.contains("nothing is left on its 5 hosts"), "{healed}");
    (1..=5).for_each(|i| expect_nothing_left(testbed, i));
}

/// Checks that a trial was refused because n3 is off, and started nothing on the other hosts.
fn expect_refusal_for_n3(testbed: &Testbed, trial: Trial) {
    let (code, output, _) = trial.end();
    assert_eq!(code, Some(255), "{output}");
    assert!(output.contains("n3") && output.contains("10.77.0.3"), "{output}");
    assert!(!output.contains("n1 ("), "the other hosts work: {output}");
    for i in [1, 2, 4, 5] {
        assert!(testbed.processes(i).is_empty(), "nothing was started on n{i}");
    }
}

pub fn heal(testbed: &Testbed, folder: &Path) -> String {
    let mut command = Command::new(program());
    let output = command.arg("heal").arg(folder).env("HOME", testbed.folder.join("home")).output();
    let output = output.expect("the program starts");
    [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat()
}
