//! Up to five hosts on one network, made of namespaces. Each can lose its network link, its `sshd`, its free disk
//! space or its power.
//!
//! A host is an init process in its own namespaces. It mounts a small disk over `/var/tmp` and its own `/etc`
//! over the machine's, and reaps orphans. Killing it is a power failure. Files in the testbed's folder (host
//! keys) survive that, files on the small disk do not.

use super::roles;
use elenchus_core::host::destination::Destination;
use elenchus_core::process::NodeId;
use elenchus_host::shell::quoted;
use elenchus_systems::described::hosts::Ssh;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus};
use nix::unistd::Pid;
use std::cell::RefCell;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Output, Stdio};
use std::time::{Duration, Instant};

/// The number of hosts, unless a test asks for fewer.
pub const HOSTS: usize = 5;
/// The testbed's folder: a file system in memory, in its own mount namespace.
const FOLDER: &str = "/mnt";
/// Where hosts see the machine's control groups.
pub const CONTROL_GROUPS: &str = "/mnt/cgroup";
/// The `PATH` of hosts. A folder in the `PATH` of these tests may not exist there, because each host has its
/// own `/tmp`.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// The size of a host's disk. etcd allocates twice 64 MB before its first entry.
const DISK: &str = "400m";
/// The password of `tester`, and its hash for `crypt`.
pub const PASSWORD: &str = "open sesame";
const SHADOW: &str = "tester:$6$bed$uXSaZilS8MJt5T5rpdqbQYFRpOmg0rxQJhxplnR/XVvCfFIlPyDWci36a.VR10YeXxdTqYqmmdHYowB9k71va0:19000:0:99999:7:::";

/// The hosts n1, n2…, at 10.77.0.1, 10.77.0.2…
pub struct Testbed {
    pub folder: PathBuf,
    /// The path of the test that the hosts are for.
    pub test: &'static str,
    /// The SHA-1 hash of the program under test.
    program_hash: String,
    hosts: RefCell<Vec<Option<Child>>>,
}

impl Testbed {
    /// Creates the network and starts the hosts. Must be called in new namespaces.
    pub fn create(test: &'static str, count: usize, program_hash: &str) -> Testbed {
        let folder = PathBuf::from(FOLDER);
        run("mount", &["-t", "tmpfs", "-o", "mode=755", "tmpfs", FOLDER]);
        run("mount", &["-t", "tmpfs", "-o", "mode=755", "tmpfs", "/run"]);
        show_control_groups();
        run("ip", &["link", "set", "lo", "up"]);
        run("ip", &["link", "add", "br0", "type", "bridge"]);
        run("ip", &["addr", "add", "10.77.0.254/24", "dev", "br0"]);
        run("ip", &["link", "set", "br0", "up"]);
        for key in ["user", "other"] {
            keygen(&folder.join(key), "");
        }
        keygen(&folder.join("locked"), "a passphrase");
        let public = ["user", "locked"]
            .map(|key| fs::read_to_string(folder.join(format!("{key}.pub"))).expect("a key"));
        fs::write(folder.join("authorized_keys"), public.concat()).expect("a writable folder");
        fs::create_dir_all(folder.join("home/.ssh")).expect("a writable folder");
        let testbed = Testbed { folder, test, program_hash: program_hash.into(), hosts: RefCell::default() };
        testbed.write_sha1sum();
        let mut known = String::new();
        for i in 1..=count {
            keygen(&testbed.folder.join(format!("host{i}")), "");
            let public = fs::read_to_string(testbed.folder.join(format!("host{i}.pub"))).expect("a key");
            let mut words = public.split(' ');
            let (kind, key) = (words.next().expect("a kind"), words.next().expect("a key"));
            known.push_str(&format!("{} {kind} {}\n", address(i), key.trim()));
            testbed.hosts.borrow_mut().push(None);
            run("ip", &["netns", "add", &format!("n{i}")]);
            testbed.connect(i);
        }
        fs::write(testbed.folder.join("home/.ssh/known_hosts"), known).expect("a writable folder");
        testbed.start(&Vec::from_iter(1..=count), "host");
        testbed
    }

    /// Writes the `sha1sum` of hosts with a linked helper, which would otherwise hash the same large file for every
    /// command. It knows the hash of that file, and leaves every other input to the real program.
    fn write_sha1sum(&self) {
        let real = crate::common::in_path("sha1sum").expect("it is installed");
        fs::create_dir(self.folder.join("real")).expect("a writable folder");
        fs::copy(real, self.folder.join("real/sha1sum")).expect("a writable folder");
        let program = quoted(crate::common::program());
        let hash = &self.program_hash;
        let script = format!(
            "#!/bin/sh\n[ $# = 0 ] && [ /dev/stdin -ef {program} ] && exec echo '{hash}  -'\n\
             exec {FOLDER}/real/sha1sum \"$@\"\n"
        );
        let path = self.folder.join("sha1sum");
        fs::write(&path, script).expect("a writable folder");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("a writable file");
    }

    /// The SSH settings for tests that are not about logging in.
    pub fn ssh(&self) -> Ssh {
        Ssh { key: Some(self.folder.join("user")), ..Ssh::default() }
    }

    /// A host as in a campaign.
    pub fn place(&self, i: usize) -> Destination {
        format!("root@{}", address(i)).parse().expect("a place")
    }

    pub fn node(&self, i: usize) -> NodeId {
        NodeId::new(&format!("n{i}"))
    }

    fn connect(&self, i: usize) {
        let (outer, node, ip) = (format!("v{i}"), format!("n{i}"), format!("{}/24", address(i)));
        run("ip", &["link", "add", &outer, "type", "veth", "peer", "name", "eth0", "netns", &node]);
        run("ip", &["link", "set", &outer, "master", "br0", "up"]);
        run("ip", &["-n", &node, "addr", "add", &ip, "dev", "eth0"]);
        run("ip", &["-n", &node, "link", "set", "eth0", "up"]);
        run("ip", &["-n", &node, "link", "set", "lo", "up"]);
    }

    /// Connects or disconnects the host's network link.
    pub fn set_link(&self, i: usize, is_up: bool) {
        run("ip", &["link", "set", &format!("v{i}"), if is_up { "up" } else { "down" }]);
    }

    /// Starts the host and waits until its `sshd` listens.
    pub fn power_on(&self, i: usize) {
        self.start(&[i], "host");
    }

    /// Restarts these hosts with systemd as their init; each stays so until it is switched off.
    pub fn boot_systemd(&self, hosts: &[usize]) {
        hosts.iter().for_each(|&i| self.power_off(i));
        self.start(hosts, "systemd");
    }

    /// Starts these hosts side by side. `init` is the role of this program on them.
    fn start(&self, hosts: &[usize], init: &str) {
        hosts.iter().for_each(|&i| self.spawn_init(i, init));
        for &i in hosts {
            let name = format!("n{i}");
            eventually(&format!("{name} is up"), || ready_file(&name, &self.folder).exists());
            self.start_sshd(i);
        }
    }

    fn spawn_init(&self, i: usize, init: &str) {
        let name = format!("n{i}");
        let _ = fs::remove_file(ready_file(&name, &self.folder));
        // systemd needs its own control group. Only a process in the group can make it the root of a control
        // group namespace.
        let group = control_group(i);
        if let Some(group) = group.as_ref().filter(|_| init == "systemd") {
            fs::create_dir_all(group).expect("a writable control group");
        }
        let group = group.filter(|group| group.exists()).map(|group| group.join("cgroup.procs"));
        let mut command = Command::new("sh");
        command.args(["-c", "test -z \"$0\" || echo $$ > \"$0\"; exec \"$@\""]);
        command.arg(group.unwrap_or_default()).args(["ip", "netns", "exec", &name, "unshare"]);
        command.args(["--fork", "--kill-child", "--pid", "--mount", "--uts", "--ipc", "--mount-proc"]);
        command.args((init == "systemd").then_some("--cgroup"));
        let (arguments, (variable, role)) = roles::role_command(self.test, &[init, &name, FOLDER]);
        command.args(arguments).env(variable, role).stdin(Stdio::null());
        let host = command.env("PATH", PATH).spawn().expect("a shell runs");
        self.hosts.borrow_mut()[i - 1] = Some(host);
    }

    /// Kills all processes of the host.
    pub fn power_off(&self, i: usize) {
        if let Some(mut host) = self.hosts.borrow_mut()[i - 1].take() {
            let init = init_of(&host);
            if let Some(init) = init {
                // The death of its parent is not enough: the kernel drops the parent-death signal when a
                // thread executes a program.
                let _ = kill(Pid::from_raw(init), Signal::SIGKILL);
            }
            host.kill().expect("a child process");
            host.wait().expect("a child process");
            // Its parent is dead, and this process is the init of the PID namespace, so it has to reap it.
            let is_reaped = |pid| {
                let asked = nix::sys::wait::waitpid(Pid::from_raw(pid), Some(WaitPidFlag::WNOHANG));
                !matches!(asked, Ok(WaitStatus::StillAlive))
            };
            eventually("the host is off", || init.is_none_or(is_reaped));
            if let Some(group) = control_group(i) {
                eventually("its control groups are gone", || {
                    !group.exists() || remove_groups(&group).is_ok()
                });
            }
        }
    }

    /// Runs a shell command on the host, without SSH.
    pub fn shell(&self, i: usize, command: &str) -> Output {
        let init = self.init(i).to_string();
        let mut nsenter = Command::new("nsenter");
        nsenter.args(["-t", &init, "-n", "-m", "-p", "-u", "-i", "-C", "sh", "-c", command]);
        nsenter.env("PATH", PATH).stdin(Stdio::null()).output().expect("nsenter runs")
    }

    /// Gives these hosts the helper in `folder`, as after an earlier trial by `user`. Uploading an unoptimised program
    /// takes longer than most tests, so it is left to a few tests, and a few hosts.
    pub fn link_helper(&self, hosts: impl IntoIterator<Item = usize>, user: &str, folder: &str) {
        let program = quoted(crate::common::program());
        let script = format!(
            "install -d -o {user} {folder} {folder}/bin && ln -s {program} {folder}/bin/elenchus-{:.16} && \
             mount --bind {FOLDER}/sha1sum \"$(command -v sha1sum)\"",
            self.program_hash
        );
        for i in hosts {
            crate::common::expect_code(&self.shell(i, &script), 0);
        }
    }

    pub fn start_sshd(&self, i: usize) {
        let host = format!("{FOLDER}/host{i}");
        let options = [
            "UsePAM=no",
            "StrictModes=no",
            "PidFile=/run/sshd.pid",
            "PasswordAuthentication=yes",
            "PermitRootLogin=prohibit-password",
            "MaxStartups=200",
            "AuthorizedKeysFile=/mnt/authorized_keys",
        ];
        let options: String = options.iter().map(|option| format!(" -o '{option}'")).collect();
        // A test may add settings there, and send SIGHUP.
        let output = self.shell(i, &format!("touch /run/sshd.conf; /usr/sbin/sshd -f /run/sshd.conf -h {host} -E {FOLDER}/sshd{i}.log{options}"));
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let at = (address(i), 22);
        eventually("sshd listens", || std::net::TcpStream::connect((at.0.as_str(), at.1)).is_ok());
    }

    /// Kills the host's `sshd` with all sessions.
    pub fn kill_sshd(&self, i: usize) {
        self.signal_sshd(i, Signal::SIGKILL);
        eventually("sshd is gone", || self.sshd(i).is_empty());
    }

    /// Stops the host's `sshd`: connections are accepted, but not answered.
    pub fn stop_sshd(&self, i: usize) {
        self.signal_sshd(i, Signal::SIGSTOP);
    }

    fn signal_sshd(&self, i: usize, signal: Signal) {
        for pid in self.sshd(i) {
            // It may have ended meanwhile.
            let _ = kill(Pid::from_raw(pid), signal);
        }
    }

    /// The `sshd` processes of the host.
    fn sshd(&self, i: usize) -> Vec<i32> {
        let is_sshd =
            |pid: &i32| fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name == "sshd\n");
        self.pids(i).into_iter().filter(is_sshd).collect()
    }

    /// The command lines of the host's processes, except its init and `sshd`.
    pub fn processes(&self, i: usize) -> Vec<String> {
        let line = |pid: i32| {
            let words = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            String::from_utf8_lossy(&words).replace('\0', " ")
        };
        // Zombies have no command line.
        self.other_pids(i).into_iter().map(line).filter(|l| !l.is_empty()).collect()
    }

    fn other_pids(&self, i: usize) -> Vec<i32> {
        let known = [vec![self.init(i)], self.sshd(i)].concat();
        self.pids(i).into_iter().filter(|pid| !known.contains(pid)).collect()
    }

    fn pids(&self, i: usize) -> Vec<i32> {
        let space = |pid: i32| fs::read_link(format!("/proc/{pid}/ns/pid")).ok();
        let Some(own) = space(self.init(i)) else { return vec![] };
        let entries = fs::read_dir("/proc").expect("/proc");
        let pids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
        pids.filter(|pid| space(*pid).as_ref() == Some(&own)).collect()
    }

    /// Fills the host's disk completely.
    pub fn fill_disk(&self, i: usize) {
        self.shell(i, "cat /dev/zero > /var/tmp/filler 2>/dev/null");
    }

    pub fn empty_disk(&self, i: usize) {
        self.shell(i, "rm -f /var/tmp/filler");
    }

    fn init(&self, i: usize) -> i32 {
        let hosts = self.hosts.borrow();
        let host = hosts[i - 1].as_ref().expect("the host is on");
        init_of(host).expect("the host has an init")
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        let count = self.hosts.borrow().len();
        (1..=count).for_each(|i| self.power_off(i));
    }
}

/// The host's init: the only child of the process that created its namespaces.
fn init_of(host: &Child) -> Option<i32> {
    let pid = host.id();
    fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"))
        .ok()?
        .split_whitespace()
        .next()?
        .parse()
        .ok()
}

/// Mounts the machine's control groups where hosts see them, because `ip netns` hides `/sys`. Agents create
/// groups only below the group of this process.
fn show_control_groups() {
    if !Path::new("/sys/fs/cgroup").exists() {
        return;
    }
    fs::create_dir_all(CONTROL_GROUPS).expect("a writable folder");
    run("mount", &["--rbind", "/sys/fs/cgroup", CONTROL_GROUPS]);
}

/// The control group of version 2 in which a host's systemd runs; `None` if the machine has none.
pub fn control_group(i: usize) -> Option<PathBuf> {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let (mounts, own) = (read("/proc/mounts"), read("/proc/self/cgroup"));
    let mount = mounts.lines().find_map(|line| {
        let fields: Vec<&str> = line.split(' ').collect();
        (fields.get(2) == Some(&"cgroup2")).then(|| PathBuf::from(fields[1]))
    });
    let own = own.lines().find_map(|line| line.strip_prefix("0::/"));
    // Other tests have the same process numbers, in their own namespaces.
    let space = fs::read_link("/proc/self/ns/pid").ok()?;
    let space: String = space.to_str()?.chars().filter(char::is_ascii_digit).collect();
    Some(mount?.join(own?).join(format!("elenchus-bed-{space}-n{i}")))
}

/// Removes a control group and those in it; fails while it has processes.
fn remove_groups(group: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(group)?.flatten().filter(|entry| entry.path().is_dir()) {
        remove_groups(&entry.path())?;
    }
    fs::remove_dir(group)
}

/// The address of a host.
pub fn address(i: usize) -> String {
    format!("10.77.0.{i}")
}

/// Runs as the init of a host, forever.
pub fn run_init(name: &str, folder: &Path) -> ExitCode {
    set_up_files(name, folder);
    fs::write(ready_file(name, folder), "").expect("the testbed's folder");
    loop {
        // Orphans are children of this process.
        if nix::sys::wait::waitpid(None, None).is_err() {
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

/// Runs as the init of a host until systemd replaces it.
pub fn run_systemd(name: &str, folder: &Path) -> ExitCode {
    set_up_files(name, folder);
    // The script creates the file: while a thread starts a program, the process has no namespaces to enter.
    let mut shell = Command::new("sh");
    shell.env("READY", ready_file(name, folder)).arg("-c").arg(include_str!("systemd.sh"));
    let error = shell.exec();
    panic!("no shell: {error}");
}

/// The file that exists once the host can be used.
fn ready_file(name: &str, folder: &Path) -> PathBuf {
    folder.join(format!("{name}.ready"))
}

/// Creates the host's own files.
fn set_up_files(name: &str, folder: &Path) {
    let etc = folder.join(format!("{name}.etc"));
    let (upper, work) = (etc.join("upper"), etc.join("work"));
    for folder in [&upper, &work] {
        fs::create_dir_all(folder).expect("the testbed's folder");
    }
    fs::write("/proc/sys/kernel/hostname", name).expect("a writable host name");
    let layers = format!("lowerdir=/etc,upperdir={},workdir={}", upper.display(), work.display());
    run("mount", &["-t", "overlay", "-o", &layers, "overlay", "/etc"]);
    for (place, options) in [("/run", "mode=755"), ("/tmp", "mode=1777"), ("/root", "mode=700")] {
        run("mount", &["-t", "tmpfs", "-o", options, "tmpfs", place]);
    }
    run("mount", &["-t", "tmpfs", "-o", &format!("mode=1777,size={DISK}"), "tmpfs", "/var/tmp"]);
    fs::create_dir_all("/run/sshd").expect("a writable folder");
    fs::write("/etc/hostname", format!("{name}\n")).expect("a writable folder");
    let hosts: String = (1..=9).map(|i| format!("{} n{i}\n", address(i))).collect();
    fs::write("/etc/hosts", format!("127.0.0.1 localhost\n{hosts}")).expect("a writable folder");
    add_line("/etc/passwd", "tester:x:12345:12345::/tmp:/bin/sh");
    add_line("/etc/shadow", SHADOW);
    fs::create_dir_all("/etc/sudoers.d").expect("a writable folder");
    fs::write("/etc/sudoers.d/tester", "tester ALL=(ALL) NOPASSWD: ALL\n").expect("a writable folder");
    fs::set_permissions("/etc/sudoers.d/tester", fs::Permissions::from_mode(0o440)).expect("a writable file");
}

fn add_line(file: &str, line: &str) {
    let text = fs::read_to_string(file).unwrap_or_default();
    if !text.lines().any(|known| known == line) {
        fs::write(file, format!("{text}{line}\n")).expect("a writable folder");
    }
}

/// Waits until the condition is true.
#[track_caller]
pub fn eventually(what: &str, condition: impl Fn() -> bool) {
    let end = Instant::now() + Duration::from_secs(30);
    while !condition() {
        assert!(Instant::now() < end, "not within 30 s: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[track_caller]
fn run(program: &str, arguments: &[&str]) {
    let output =
        Command::new(program).args(arguments).stdin(Stdio::null()).output().expect("it is installed");
    assert!(output.status.success(), "{program} {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}

fn keygen(file: &Path, passphrase: &str) {
    let path = file.to_str().expect("text");
    // A passphrase gets one round of key derivation, since each round costs CPU time.
    run("ssh-keygen", &["-q", "-a", "1", "-t", "ed25519", "-N", passphrase, "-C", "bed", "-f", path]);
    fs::set_permissions(file, fs::Permissions::from_mode(0o600)).expect("a writable file");
}
