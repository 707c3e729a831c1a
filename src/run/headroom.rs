//! Notices that a trial is about to run out of disk space or memory, while enough is left to check it.

use crate::plan::TrialSpec;
use nix::sys::statvfs::statvfs;
use std::fs::read_to_string;
use std::path::Path;
use std::time::{Duration, Instant};

const LOOK_EVERY: Duration = Duration::from_millis(50);
/// A quarter of the space that was free at first is kept for the final reads, the logs and the report, within these
/// bounds if the disk allows it.
const DISK_RESERVE_MIN: u64 = 32 << 20;
const DISK_RESERVE_MAX: u64 = 2 << 30;
/// The memory that the report of any trial takes.
const REPORT_BYTES: u64 = 48 << 20;
/// For cgroup v2 and v1: the controller, the mount point, the files of the limit and the usage, and the prefix of the
/// statistics.
const CGROUPS: [[&str; 5]; 2] = [
    ["", "sys/fs/cgroup", "memory.max", "memory.current", ""],
    ["memory", "sys/fs/cgroup/memory", "memory.limit_in_bytes", "memory.usage_in_bytes", "total_"],
];

pub(super) struct Headroom<'t> {
    folder: &'t Path,
    disk_reserve: u64,
    /// The memory that the final check adds for each event.
    event_bytes: u64,
    due: Instant,
}

impl<'t> Headroom<'t> {
    pub fn new(folder: &'t Path, plan: &TrialSpec) -> Headroom<'t> {
        let check = plan.workload_properties().event_bytes;
        // The history of a live trial is in the checker's memory already.
        let event_bytes = if plan.testbed().can().virtual_time { 3 * check } else { check };
        let quarter = free_disk(folder).unwrap_or(0) / 4;
        let disk_reserve = quarter.clamp(DISK_RESERVE_MIN, DISK_RESERVE_MAX).min(3 * quarter);
        Headroom { folder, disk_reserve, event_bytes, due: Instant::now() + LOOK_EVERY }
    }

    /// Why a trial with so many events must end now, if it must.
    pub fn shortage(&mut self, events: u64) -> Option<String> {
        self.due = Some(Instant::now()).filter(|now| *now >= self.due)? + LOOK_EVERY;
        let disk = free_disk(self.folder).filter(|free| *free < self.disk_reserve);
        let disk = disk.map(|free| (free, "disk space", "free some, or choose another --store"));
        let memory =
            free_memory(Path::new("/")).filter(|free| *free < REPORT_BYTES + events * self.event_bytes);
        let (free, what, advice) =
            disk.or(memory.map(|free| (free, "memory", "lower --rate or --time-limit")))?;
        Some(format!("only {} MiB of {what} were left; {advice}", free >> 20))
    }
}

#[allow(clippy::useless_conversion, reason = "the types differ between platforms")]
fn free_disk(folder: &Path) -> Option<u64> {
    let disk = statvfs(folder).ok()?;
    Some(u64::from(disk.blocks_available()).saturating_mul(u64::from(disk.fragment_size())))
}

/// What the machine and each cgroup of this process have left, counting the page cache as free.
fn free_memory(root: &Path) -> Option<u64> {
    let field = |text: &str, name: &str| {
        text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse::<u64>().ok())
    };
    let machine = read_to_string(root.join("proc/meminfo")).ok()?;
    let (mut free, total) = (field(&machine, "MemAvailable:")? << 10, field(&machine, "MemTotal:")? << 10);
    let cgroups = read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    for [controller, mount, limit, usage, prefix] in CGROUPS {
        let left = |cgroup: &Path| {
            let read = |name: &str| read_to_string(root.join(mount).join(cgroup).join(name)).ok();
            let limit = field(&read(limit)?, "").filter(|limit| *limit < total)?;
            let statistics = read("memory.stat")?;
            let [hot, cold] =
                ["active", "inactive"].map(|list| field(&statistics, &format!("{prefix}{list}_file ")));
            Some((limit + hot? + cold?).saturating_sub(field(&read(usage)?, "")?))
        };
        let own = cgroups
            .lines()
            .filter_map(|line| line.split_once(':')?.1.strip_prefix(controller)?.strip_prefix(":/"));
        free = own.flat_map(|own| Path::new(own).ancestors()).filter_map(left).fold(free, u64::min);
    }
    Some(free)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tightest_limit_counts() {
        let root = tempfile::tempdir().unwrap();
        let free_with = |path: &str, text: &str| {
            std::fs::create_dir_all(root.path().join(path).parent().unwrap()).unwrap();
            std::fs::write(root.path().join(path), text).unwrap();
            free_memory(root.path())
        };
        assert_eq!(free_with("proc/self/cgroup", "4:memory:/elsewhere\n0::/a/b\n"), None);
        assert_eq!(free_with("proc/meminfo", "MemTotal: 9 kB\nMemAvailable:   2 kB\n"), Some(2048));
        free_with("sys/fs/cgroup/a/memory.current", "900\n");
        free_with("sys/fs/cgroup/a/memory.stat", "anon 7\ninactive_file 30\nactive_file 4\n");
        assert_eq!(free_with("sys/fs/cgroup/a/memory.max", "max\n"), Some(2048));
        assert_eq!(free_with("sys/fs/cgroup/a/memory.max", "1000\n"), Some(134));
        free_with("sys/fs/cgroup/memory/memory.usage_in_bytes", "90\n");
        free_with("sys/fs/cgroup/memory/memory.stat", "total_inactive_file 1\ntotal_active_file 1\n");
        assert_eq!(free_with("sys/fs/cgroup/memory/memory.limit_in_bytes", "100\n"), Some(12));
    }
}
