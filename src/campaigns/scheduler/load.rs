//! Whether this machine has room for another live trial.

use elenchus_host::platform::read_proc;
use std::time::{Duration, Instant};

/// How long the load is measured before each start. Servers are busiest right after they start.
const WINDOW: Duration = Duration::from_secs(2);
/// The share of CPU time that must be idle, in percent.
const IDLE_MIN: u64 = 25;
/// Experiments come in groups, so several may start after a window with this share.
const IDLE_FOR_SEVERAL: u64 = 60;
const SEVERAL: usize = 3;
const MEMORY_MIN_KIB: u64 = 1 << 20;

/// A measurement that has begun.
pub(super) struct Load {
    began: Instant,
    ticks: Option<Ticks>,
    /// How many more trials may start in this window.
    starts_left: usize,
}

/// The time of all CPUs since boot.
#[derive(Clone, Copy)]
struct Ticks {
    idle: u64,
    all: u64,
}

impl Load {
    pub fn new() -> Load {
        Load { began: Instant::now(), ticks: ticks(&read_proc("stat").unwrap_or_default()), starts_left: 0 }
    }

    /// True until [`Load::note_start`] has used up what the last window allows, and never if the load cannot be read.
    pub fn has_room(&mut self) -> bool {
        if self.began.elapsed() >= WINDOW {
            self.starts_left = self.measure();
        }
        self.starts_left > 0
    }

    /// Whether the machine was mostly idle in the last window, and nothing has started since.
    pub fn is_quiet(&mut self) -> bool {
        self.has_room() && self.starts_left == SEVERAL
    }

    /// Only a trial that `comes_in_groups` leaves room for another in the same window.
    pub fn note_start(&mut self, comes_in_groups: bool) {
        self.starts_left = if comes_in_groups { self.starts_left.saturating_sub(1) } else { 0 };
    }

    /// Begins the next window, and returns for how many starts the last one had room.
    fn measure(&mut self) -> usize {
        let before = std::mem::replace(self, Load::new()).ticks;
        room(before, self.ticks, &read_proc("meminfo").unwrap_or_default()).unwrap_or(0)
    }
}

/// The fields are those of proc_stat(5), up to `steal`. Waiting for a disk counts as idle.
fn ticks(stat: &str) -> Option<Ticks> {
    let fields: Vec<u64> = stat.split_whitespace().skip(1).take(8).flat_map(str::parse).collect();
    Some(Ticks { idle: fields.get(3)? + fields.get(4)?, all: fields.iter().sum() })
}

fn room(before: Option<Ticks>, after: Option<Ticks>, meminfo: &str) -> Option<usize> {
    let available: u64 = meminfo.split_once("MemAvailable:")?.1.split_whitespace().next()?.parse().ok()?;
    let (idle, all) = (after?.idle.checked_sub(before?.idle)?, after?.all.checked_sub(before?.all)?);
    let by_cpu = match (100 * idle).checked_div(all)? {
        ..IDLE_MIN => 0,
        IDLE_MIN..IDLE_FOR_SEVERAL => 1,
        _ => SEVERAL,
    };
    Some(by_cpu.min((available / MEMORY_MIN_KIB) as usize))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trial_needs_idle_cpus_and_free_memory() {
        let room = |stat, kib: u64| {
            room(ticks("cpu  0 0 0 900 0 0 0 0 0 0"), ticks(stat), &format!("MemAvailable:  {kib} kB\n"))
        };
        assert_eq!(room("cpu  100 0 100 1100 0 0 0 0 0 0", 4 << 20), Some(1));
        assert_eq!(room("cpu  10 0 10 1100 0 0 0 0 0 0", 4 << 20), Some(SEVERAL));
        assert_eq!(room("cpu  100 0 100 1100 0 0 0 0 0 0", 4 << 10), Some(0));
        assert_eq!(room("cpu  100 0 100 950 0 0 0 150 0 0", 4 << 20), Some(0));
        assert_eq!(room("", 4 << 20), None);
    }
}
