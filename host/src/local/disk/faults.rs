//! The disk fault in force, and how many operations it has affected.
//!
//! Slow syncs wait here, so that healing the fault or the end of the disk wakes up all of them.

use elenchus_core::fault::DiskFault;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The fault of a disk.
#[derive(Debug, Default)]
pub(super) struct FaultState {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    fault: Option<DiskFault>,
    /// How many operations the current fault has affected.
    affected: u64,
    /// How often the delays were ended early, by a change of the fault or otherwise.
    wakeups: u64,
    /// How often the power was lost.
    power_losses: u64,
}

/// The effect of the fault on a sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sync {
    /// None.
    Immediate,
    /// It fails.
    Fails,
    /// It is delayed.
    Delayed(Delayed),
}

/// A delayed sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Delayed {
    until: Instant,
    wakeups: u64,
    power_losses: u64,
}

impl FaultState {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the fault of the disk. Returns how many operations the previous one has affected.
    pub fn set(&self, fault: Option<DiskFault>) -> u64 {
        let mut state = self.state();
        state.fault = fault;
        state.wakeups += 1;
        self.changed.notify_all();
        std::mem::take(&mut state.affected)
    }

    /// Completes all delayed syncs now.
    pub fn complete_syncs(&self) {
        self.state().wakeups += 1;
        self.changed.notify_all();
    }

    /// Fails all delayed syncs, because the power was lost.
    pub fn power_lost(&self) {
        self.state().power_losses += 1;
        self.changed.notify_all();
    }

    /// Called when a sync begins.
    pub fn sync(&self) -> Sync {
        let mut state = self.state();
        match state.fault {
            Some(DiskFault::SlowSync { ms }) => {
                state.affected += 1;
                let until = Instant::now() + Duration::from_millis(ms);
                Sync::Delayed(Delayed { until, wakeups: state.wakeups, power_losses: state.power_losses })
            }
            Some(DiskFault::Failing) => {
                state.affected += 1;
                Sync::Fails
            }
            Some(DiskFault::Full) | None => Sync::Immediate,
        }
    }

    /// Waits as long as a delayed sync takes. False: the power was lost, and nothing may be synced any more.
    pub fn wait(&self, slow: Delayed) -> bool {
        let mut state = self.state();
        while state.wakeups == slow.wakeups && state.power_losses == slow.power_losses {
            let left = slow.until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break;
            }
            state = self.changed.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0;
        }
        state.power_losses == slow.power_losses
    }

    /// The error of a write, if it fails; `grows`: it needs space that the file does not have yet.
    pub fn write(&self, grows: bool) -> Result<(), nix::errno::Errno> {
        let mut state = self.state();
        let error = match state.fault {
            Some(DiskFault::Failing) => nix::errno::Errno::EIO,
            Some(DiskFault::Full) if grows => nix::errno::Errno::ENOSPC,
            _ => return Ok(()),
        };
        state.affected += 1;
        Err(error)
    }

    /// Whether the disk accepts writes that no program waits for.
    pub fn can_write(&self) -> bool {
        self.state().fault != Some(DiskFault::Failing)
    }

    /// Whether the disk is full.
    pub fn is_full(&self) -> bool {
        self.state().fault == Some(DiskFault::Full)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_counted_for_the_fault_that_affects_them() {
        let fault_state = FaultState::default();
        assert_eq!((fault_state.write(true), fault_state.sync()), (Ok(()), Sync::Immediate));
        assert_eq!(fault_state.set(Some(DiskFault::Full)), 0);
        assert_eq!(fault_state.write(true), Err(nix::errno::Errno::ENOSPC));
        assert_eq!((fault_state.write(false), fault_state.sync()), (Ok(()), Sync::Immediate));
        assert_eq!(fault_state.set(Some(DiskFault::Failing)), 1);
        assert_eq!(fault_state.write(false), Err(nix::errno::Errno::EIO));
        assert_eq!(fault_state.sync(), Sync::Fails);
        assert_eq!(fault_state.set(None), 2);
        assert_eq!(fault_state.set(None), 0);
    }

    #[test]
    fn a_healed_fault_ends_delayed_syncs_and_a_power_loss_fails_them() {
        let fault_state = FaultState::default();
        let begun = Instant::now();
        let slow = |fault_state: &FaultState| match fault_state.sync() {
            Sync::Delayed(slow) => slow,
            other => panic!("{other:?}"),
        };
        fault_state.set(Some(DiskFault::SlowSync { ms: 60_000 }));
        let (cured, dead) = (slow(&fault_state), slow(&fault_state));
        std::thread::scope(|scope| {
            let waits = scope.spawn(|| fault_state.wait(cured));
            fault_state.set(None);
            assert!(waits.join().unwrap());
        });
        fault_state.power_lost();
        assert!(!fault_state.wait(dead));
        assert!(begun.elapsed() < Duration::from_secs(30));
    }
}
