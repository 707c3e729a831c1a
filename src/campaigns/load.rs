//! Whether this machine has room for another live trial.

use elenchus_host::platform::read_proc;
use std::time::{Duration, Instant};

/// How long the load is measured before each start. Servers are busiest right after they start.
const WINDOW: Duration = Duration::from_secs(2);
/// The share of CPU time that must be idle, in percent.
const IDLE_MIN: u64 = 25;
const MEMORY_MIN_KIB: u64 = 1 << 20;

/// A measurement that has begun.
pub(super) struct Load {
    began: Instant,
    ticks: Option<Ticks>,
}

/// The time of all CPUs since boot.
#[derive(Clone, Copy)]
struct Ticks {
    idle: u64,
    all: u64,
}

impl Load {
    pub fn new() -> Load {
        Load { began: Instant::now(), ticks: ticks(&read_proc("stat").unwrap_or_default()) }
    }

    /// True at most once per [`WINDOW`], and never if the load cannot be read.
    pub fn has_room(&mut self) -> bool {
        if self.began.elapsed() < WINDOW {
            return false;
        }
        let before = std::mem::replace(self, Load::new()).ticks;
        has_room(before, self.ticks, &read_proc("meminfo").unwrap_or_default()) == Some(true)
    }
}

/// The fields are those of proc_stat(5), up to `steal`. Waiting for a disk counts as idle.
fn ticks(stat: &str) -> Option<Ticks> {
    let fields: Vec<u64> = stat.split_whitespace().skip(1).take(8).flat_map(str::parse).collect();
    Some(Ticks { idle: fields.get(3)? + fields.get(4)?, all: fields.iter().sum() })
}

fn has_room(before: Option<Ticks>, after: Option<Ticks>, meminfo: &str) -> Option<bool> {
    let available: u64 = meminfo.split_once("MemAvailable:")?.1.split_whitespace().next()?.parse().ok()?;
    let (idle, all) = (after?.idle.checked_sub(before?.idle)?, after?.all.checked_sub(before?.all)?);
    Some((100 * idle).checked_div(all)? >= IDLE_MIN && available >= MEMORY_MIN_KIB)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trial_needs_idle_cpus_and_free_memory() {
        let room = |stat, kib: u64| {
            has_room(ticks("cpu  0 0 0 900 0 0 0 0 0 0"), ticks(stat), &format!("MemAvailable:  {kib} kB\n"))
        };
        assert_eq!(room("cpu  100 0 100 1100 0 0 0 0 0 0", 4 << 20), Some(true));
        assert_eq!(room("cpu  100 0 100 1100 0 0 0 0 0 0", 4 << 10), Some(false));
        assert_eq!(room("cpu  100 0 100 950 0 0 0 150 0 0", 4 << 20), Some(false));
        assert_eq!(room("", 4 << 20), None);
    }
}
