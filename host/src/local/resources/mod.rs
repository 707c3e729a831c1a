//! Resource limits of nodes, and their suspension, by cgroups.
//!
//! A node starts in `groups` of the trial, and stays in them. Their names contain the token of the trial, so
//! that [`sweep`] finds exactly the groups that a killed trial left behind. Only a user with write permission
//! there can limit a node: usually root.
//!
//! In version 2 a process is in one group only. So a limit and a `freezer::Freeze` of one node share a
//! group there.

pub(crate) mod controllers;
pub mod freezer;
#[cfg(target_os = "linux")]
pub(crate) mod groups;
pub(crate) mod hierarchy;
#[cfg(target_os = "linux")]
pub(super) mod sweeper;

use elenchus_core::fault::Limit;
use hierarchy::{CgroupError, Controller, Hierarchy, Version};
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The period of the CPU quota.
const PERIOD_US: u64 = 100_000;
/// The prefix of all group names.
const PREFIX: &str = "elenchus-";
/// How long killed processes may take to leave a group, or to release their memory.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

/// A resource limit that is in force.
#[derive(Debug)]
pub struct Restriction {
    hierarchy: Hierarchy,
    limit: Limit,
    group: PathBuf,
    /// How often earlier limits of the same group had taken effect.
    earlier: u64,
    /// The processes that were killed to apply the limit.
    killed: BTreeSet<i32>,
}

impl Restriction {
    /// Limits these processes of `node`, in the trial with this token.
    pub(crate) fn impose(token: &str, node: &str, pids: &[i32], limit: Limit) -> io::Result<Restriction> {
        // Usually that was done before the trial. If it failed then, this reports why.
        controllers::enable(token)?;
        let hierarchy = find_hierarchy(controller(limit)).map_err(io::Error::other)?;
        Restriction::impose_in(hierarchy, &group_name(token, node), pids, limit)
    }

    fn impose_in(hierarchy: Hierarchy, name: &str, pids: &[i32], limit: Limit) -> io::Result<Restriction> {
        let group = hierarchy.parent.join(name);
        create(&group)?;
        let mut restriction = Restriction { hierarchy, limit, group, earlier: 0, killed: BTreeSet::new() };
        restriction.earlier = restriction.times_applied().unwrap_or(0);
        let imposed = restriction.limit().and_then(|()| restriction.add_processes(pids));
        match imposed {
            Ok(()) => Ok(restriction),
            Err(error) => {
                restriction.lift(false)?;
                Err(error)
            }
        }
    }

    /// Limits these processes, too. Those that have ended are ignored.
    pub(crate) fn add_processes(&self, pids: &[i32]) -> io::Result<()> {
        pids.iter().try_for_each(|pid| move_process(&self.group, *pid))
    }

    /// The path of its group.
    pub fn group(&self) -> &Path {
        &self.group
    }

    /// Whether the processes started in this group, and stay in it when the limit ends.
    pub(crate) fn keeps_group(&self) -> bool {
        self.hierarchy.version == Version::Two || matches!(self.limit, Limit::Memory { .. })
    }

    /// How often the limit took effect so far: throttled CPU time, refused memory.
    pub(crate) fn times_applied(&self) -> io::Result<u64> {
        Ok(self.read_counter()?.saturating_sub(self.earlier) + self.killed.len() as u64)
    }

    fn read_counter(&self) -> io::Result<u64> {
        let (file, keys): (&str, &[&str]) = match (self.limit, self.hierarchy.version) {
            (Limit::Cpu { .. }, _) => ("cpu.stat", &["nr_throttled"]),
            (Limit::Memory { .. }, Version::Two) => ("memory.events", &["max", "oom_kill"]),
            (Limit::Memory { .. }, Version::One) => {
                let text = read(&self.group.join("memory.failcnt"))?;
                return text.trim().parse().map_err(io::Error::other);
            }
        };
        Ok(sum_of_keys(&read(&self.group.join(file))?, keys))
    }

    /// Ends the limit. The processes return to their previous group, and this one is removed; with `keep`
    /// they stay in it. Returns how often the limit took effect. It can be called again after an error.
    pub fn lift(&self, keep: bool) -> io::Result<u64> {
        if !self.group.exists() {
            return Ok(0);
        }
        let times_applied = self.times_applied().unwrap_or(0);
        match keep {
            true => self.unlimit()?,
            false => move_out_and_remove(&self.group, &self.hierarchy.home)?,
        }
        Ok(times_applied)
    }

    /// With swap, a node over its memory limit would only be slow.
    fn allow_swap(&self, is_allowed: bool) -> io::Result<()> {
        let name =
            if self.hierarchy.version == Version::One { "memory.swappiness" } else { "memory.swap.max" };
        let file = self.group.join(name);
        if controller(self.limit) != Controller::Memory || !file.exists() {
            return Ok(());
        }
        match (is_allowed, self.hierarchy.version) {
            (false, _) => write(&file, "0"),
            (true, Version::One) => write(&file, &read(&self.hierarchy.parent.join(name))?),
            (true, Version::Two) => write(&file, "max"),
        }
    }

    fn unlimit(&self) -> io::Result<()> {
        self.allow_swap(true)?;
        let put = |file: &str, text: &str| write(&self.group.join(file), text);
        match (self.limit, self.hierarchy.version) {
            (Limit::Cpu { .. }, Version::One) => put("cpu.cfs_quota_us", "-1"),
            (Limit::Cpu { .. }, Version::Two) => put("cpu.max", &format!("max {PERIOD_US}")),
            (Limit::Memory { .. }, Version::One) => put("memory.limit_in_bytes", "-1"),
            (Limit::Memory { .. }, Version::Two) => put("memory.max", "max"),
        }
    }

    fn limit(&mut self) -> io::Result<()> {
        self.allow_swap(false)?;
        let put = |file: &str, text: String| write(&self.group.join(file), &text);
        match (self.limit, self.hierarchy.version) {
            (Limit::Cpu { percent }, version) => {
                let quota = (PERIOD_US * u64::from(percent) / 100).max(1_000);
                match version {
                    Version::One => {
                        put("cpu.cfs_period_us", PERIOD_US.to_string())?;
                        put("cpu.cfs_quota_us", quota.to_string())
                    }
                    Version::Two => put("cpu.max", format!("{quota} {PERIOD_US}")),
                }
            }
            (Limit::Memory { mib }, Version::One) => self.limit_memory_v1("memory.limit_in_bytes", mib << 20),
            (Limit::Memory { mib }, Version::Two) => put("memory.max", (mib << 20).to_string()),
        }
    }

    /// Limits memory, whatever is in use. Version 2 kills processes until the rest fits; version 1 refuses
    /// such a limit, so the same is done here.
    fn limit_memory_v1(&mut self, file: &str, bytes: u64) -> io::Result<()> {
        let deadline = Instant::now() + KILL_TIMEOUT;
        loop {
            match write(&self.group.join(file), &bytes.to_string()) {
                Err(error) if error.kind() == io::ErrorKind::ResourceBusy && Instant::now() < deadline => {
                    if let Some(pid) =
                        processes_in(&self.group)?.into_iter().max_by_key(|pid| oom_score(*pid))
                    {
                        kill(pid);
                        self.killed.insert(pid);
                    }
                    std::thread::sleep(Duration::from_millis(10));
                }
                other => return other,
            }
        }
    }
}

/// The name of an instance's cgroup. With the slash of `n1/pd`, it would be a nested group.
fn group_name(token: &str, instance: &str) -> String {
    format!("{PREFIX}{token}-{}", instance.replace('/', "@"))
}

/// Whether this user may limit resources here: returns how, or what is missing and how to get it. Changes
/// nothing.
pub fn probe() -> Result<String, CgroupError> {
    let mut ways = Vec::new();
    for controller in Controller::ALL {
        let hierarchy = find_hierarchy(controller)?;
        check_writable(&hierarchy.parent)?;
        if hierarchy.version == Version::Two {
            controllers::lacking(&hierarchy.parent, controller)?;
        }
        ways.push(format!("{} in {}", controller.as_str(), hierarchy.parent.display()));
    }
    Ok(ways.join(", "))
}

/// Whether this user may create groups there, and move processes into them.
fn check_writable(parent: &Path) -> Result<(), CgroupError> {
    let access = |path: &Path| nix::unistd::access(path, nix::unistd::AccessFlags::W_OK);
    access(parent)
        .and_then(|()| access(&parent.join("cgroup.procs")))
        .map_err(|errno| CgroupError::NotWritable { parent: parent.into(), errno })
}

/// Removes the groups that a trial with this token left behind, and kills the processes in them, which belong
/// to its nodes.
pub fn sweep(token: &str) -> io::Result<usize> {
    let prefix = format!("{PREFIX}{token}-");
    let of_version_one =
        Controller::ALL.into_iter().flat_map(find_hierarchy).filter(|it| it.version == Version::One);
    // `heal` may run in another cgroup than the trial did.
    let unified = hierarchy::read_layout().and_then(|(mounts, _)| hierarchy::unified_root(&mounts));
    let mut pending = Vec::from_iter(of_version_one.map(|hierarchy| hierarchy.parent).chain(unified));
    let mut swept = 0;
    while let Some(parent) = pending.pop() {
        let entries = fs::read_dir(&parent).into_iter().flatten().flatten();
        let groups = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        let (own, others): (Vec<_>, Vec<_>) =
            groups.partition(|it| it.file_name().to_string_lossy().starts_with(&prefix));
        for group in own.iter().map(fs::DirEntry::path) {
            // `heal` and the trial's sweeper may both be at work.
            freezer::thaw(&group).or_else(|error| if group.exists() { Err(error) } else { Ok(()) })?;
            remove(&group)?;
            swept += usize::from(!group.ends_with(group_name(token, controllers::CLAIM)));
        }
        if !own.is_empty() && parent.join(hierarchy::CALLERS).exists() {
            controllers::restore(&parent)?;
        }
        pending.extend(others.iter().map(fs::DirEntry::path));
    }
    Ok(swept)
}

/// Creates a group, unless it exists.
fn create(group: &Path) -> io::Result<()> {
    match fs::create_dir(group) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(with_path(group, error)),
        _ => Ok(()),
    }
}

/// Kills all processes in the group, and removes it.
fn remove(group: &Path) -> io::Result<()> {
    let deadline = Instant::now() + KILL_TIMEOUT;
    loop {
        match fs::remove_dir(group) {
            Ok(()) => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) if Instant::now() > deadline => return Err(with_path(group, error)),
            Err(_) => {}
        }
        processes_in(group).unwrap_or_default().into_iter().for_each(kill);
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// The processes in a group, without those of other pid namespaces, which have no pid here.
fn processes_in(group: &Path) -> io::Result<Vec<i32>> {
    let processes_in = read(&group.join("cgroup.procs"))?;
    Ok(processes_in.lines().filter_map(|line| line.trim().parse().ok()).filter(|pid| *pid > 0).collect())
}

fn kill(pid: i32) {
    // It may have ended meanwhile.
    let _ = nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), nix::sys::signal::Signal::SIGKILL);
}

/// The OOM score of a process, and its resident memory.
fn oom_score(pid: i32) -> (u64, u64) {
    let read = |file: &str| fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
    let pages = read("statm").split_whitespace().nth(1).and_then(|pages| pages.parse().ok());
    (read("oom_score").trim().parse().unwrap_or(0), pages.unwrap_or(0))
}

fn controller(limit: Limit) -> Controller {
    match limit {
        Limit::Cpu { .. } => Controller::Cpu,
        Limit::Memory { .. } => Controller::Memory,
    }
}

fn find_hierarchy(controller: Controller) -> Result<Hierarchy, CgroupError> {
    let (mounts, own) = hierarchy::read_layout()?;
    hierarchy::find(controller, &mounts, &own)
}

/// Moves all processes back to `home` and removes the group.
fn move_out_and_remove(group: &Path, home: &Path) -> io::Result<()> {
    // Processes that start meanwhile are found in the next round.
    for _ in 0..50 {
        processes_in(group)?.into_iter().try_for_each(|pid| move_process(home, pid))?;
        match fs::remove_dir(group) {
            Ok(()) => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(_) => std::thread::sleep(std::time::Duration::from_millis(10)),
        }
    }
    Err(io::Error::other(format!(
        "{}: cannot move the remaining processes out of this cgroup",
        group.display()
    )))
}

/// Moves a process into a group. One that has ended is ignored.
fn move_process(group: &Path, pid: i32) -> io::Result<()> {
    match write(&group.join("cgroup.procs"), &pid.to_string()) {
        Err(error) if error.raw_os_error() == Some(libc::ESRCH) => Ok(()),
        other => other,
    }
}

/// The sum of the values with these keys, from lines of key and value.
fn sum_of_keys(text: &str, keys: &[&str]) -> u64 {
    let lines = text.lines().filter_map(|line| line.split_once(' '));
    lines.filter(|(key, _)| keys.contains(key)).filter_map(|(_, n)| n.trim().parse::<u64>().ok()).sum()
}

fn read(path: &Path) -> io::Result<String> {
    fs::read_to_string(path).map_err(|error| with_path(path, error))
}

/// Writes the whole text at once, as the kernel requires.
fn write(path: &Path, text: &str) -> io::Result<()> {
    let opened = fs::OpenOptions::new().write(true).open(path);
    let written = opened.and_then(|mut file| io::Write::write_all(&mut file, text.as_bytes()));
    match written {
        // The caller checks this errno, which a message would hide.
        Err(error) if error.raw_os_error() == Some(libc::ESRCH) => Err(error),
        other => other.map_err(|error| with_path(path, error)),
    }
}

fn with_path(path: &Path, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_summed_by_exact_key() {
        let text = "low 0\nhigh 1\nmax 12\noom 3\noom_kill 2\nbroken\nmax x\n";
        assert_eq!(sum_of_keys(text, &["max", "oom_kill"]), 14);
        assert_eq!(sum_of_keys("", &["max"]), 0);
    }

    #[test]
    fn a_group_that_cannot_be_created_is_in_the_error() {
        let nowhere = PathBuf::from("/proc/elenchus-no-such-folder");
        let hierarchy = Hierarchy { version: Version::Two, parent: nowhere.clone(), home: nowhere };
        let refused = Restriction::impose_in(hierarchy, "x", &[], Limit::Cpu { percent: 5 });
        assert!(refused.expect_err("nothing can be made in /proc").to_string().contains("no-such-folder"));
    }

    #[test]
    fn ending_a_limit_keeps_a_shared_group() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path().join("shared");
        let group = folder.join("n1");
        fs::create_dir_all(&group).expect("a folder of this test");
        let put = |file: &str, text: &str| fs::write(group.join(file), text).expect("a file of this test");
        put("cpu.max", "max 100000");
        put("cpu.stat", "nr_periods 40\nnr_throttled 7\n");
        put("cgroup.procs", "");
        let hierarchy = Hierarchy { version: Version::Two, parent: folder.clone(), home: folder.clone() };
        let limit = Restriction::impose_in(hierarchy, "n1", &[], Limit::Cpu { percent: 5 }).expect("imposed");
        let max = || fs::read_to_string(group.join("cpu.max")).expect("it is there");
        assert!(max().starts_with("5000 100000"), "{}", max());
        put("cpu.stat", "nr_periods 50\nnr_throttled 9\n");
        assert_eq!(limit.lift(true).expect("lifted"), 2, "earlier limits are not counted");
        assert!(max().starts_with("max 100000") && group.exists(), "{}", max());
    }

    #[test]
    fn a_node_cannot_swap_while_its_memory_is_limited() {
        let folder = tempfile::tempdir().unwrap();
        let group = folder.path().join("n1");
        fs::create_dir(&group).unwrap();
        for file in ["memory.max", "memory.swap.max", "memory.events", "cgroup.procs"] {
            fs::write(group.join(file), "").unwrap();
        }
        let parent = folder.path().to_owned();
        let hierarchy = Hierarchy { version: Version::Two, parent: parent.clone(), home: parent };
        let swap = || fs::read_to_string(group.join("memory.swap.max")).unwrap();
        let limit = Restriction::impose_in(hierarchy, "n1", &[], Limit::Memory { mib: 64 }).unwrap();
        assert_eq!(swap(), "0");
        limit.lift(true).unwrap();
        assert_eq!(swap(), "max");
    }

    /// A process that uses CPU time until it is killed.
    struct Spinner(std::process::Child);

    impl Spinner {
        fn start() -> Spinner {
            let spin = "while :; do :; done";
            Spinner(std::process::Command::new("sh").args(["-c", spin]).spawn().expect("a shell"))
        }
    }

    impl Drop for Spinner {
        fn drop(&mut self) {
            let _ = self.0.kill();
            let _ = self.0.wait();
        }
    }

    #[test]
    fn a_cpu_limit_takes_effect_and_ends() {
        if let Err(why) = probe() {
            crate::needs::skip("cgroups", &why.to_string());
            return;
        }
        let spinner = Spinner::start();
        let (token, pid) = (format!("test{}", std::process::id()), spinner.0.id() as i32);
        let limit = Limit::Cpu { percent: 5 };
        let restriction = Restriction::impose(&token, "n1", &[pid], limit).expect("it may");
        let mut times_applied = 0;
        for _ in 0..100 {
            std::thread::sleep(std::time::Duration::from_millis(50));
            times_applied = restriction.times_applied().expect("a readable group");
            if times_applied > 2 {
                break;
            }
        }
        assert!(times_applied > 2, "only {times_applied} times");
        assert!(restriction.lift(false).expect("lifted") >= times_applied);
        assert!(!restriction.group.exists());
        assert_eq!(sweep(&token).expect("swept"), 0);
        assert_eq!(restriction.lift(false).expect("again"), 0);
    }

    #[test]
    fn only_groups_of_the_killed_trial_are_removed() {
        if let Err(why) = probe() {
            crate::needs::skip("cgroups", &why.to_string());
            return;
        }
        let spinner = Spinner::start();
        let (mine, other) = (format!("sweep{}", std::process::id()), format!("other{}", std::process::id()));
        let limit = Limit::Memory { mib: 64 };
        let left = Restriction::impose(&mine, "n1", &[spinner.0.id() as i32], limit).expect("it may");
        let kept = Restriction::impose(&other, "n1", &[], limit).expect("it may");
        assert_eq!(sweep(&mine).expect("swept"), 1);
        assert!(!left.group.exists() && kept.group.exists());
        kept.lift(false).expect("lifted");
    }
}
