//! `restart = "on-exit"` and `depends-on`: when an instance that ended by itself may be started again.
//!
//! The nemesis does not know about these restarts. So each instance remembers what faults ask of it,
//! and a restart never undoes a kill, a pause or a clock fault.

use crate::plan::TrialSpec;
use elenchus_core::fault::ClockFault;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::CollectMap;
use elenchus_systems::described::description::Restart;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::Instant;

/// The delay before a restart. It doubles with each exit that follows soon after a start…
const DELAY_MIN: Duration = Duration::from_millis(100);
/// …up to this. Restarts never stop, since a crash loop may end with the fault that causes it.
const DELAY_MAX: Duration = Duration::from_secs(4);
/// An instance that ran for this long is not in a crash loop.
const STABLE_AFTER: Duration = Duration::from_secs(5);

/// The instances that may be restarted.
pub struct Restarts {
    instances: BTreeMap<NodeId, Mutex<Supervised>>,
    /// Those that are restarted after any exit.
    always: BTreeSet<NodeId>,
    /// Those whose last exit fell into an outage of a dependency, or may yet turn out to.
    excused: RefCell<BTreeSet<NodeId>>,
    has_ended: Cell<bool>,
}

/// The state of one instance. It is locked while the instance is acted on, so that a restart and a
/// fault never overlap.
#[derive(Default)]
pub struct Supervised {
    is_killed: bool,
    is_paused: bool,
    /// The clock fault that a new process must get too.
    pub clock: Option<ClockFault>,
    started: Option<Instant>,
    delay: Duration,
}

/// What a fault, or the start of the trial, is about to do to an instance.
#[derive(Clone, Copy, Debug)]
pub enum Change {
    Start,
    Kill,
    Pause,
    Resume,
    Clock(Option<ClockFault>),
}

impl Restarts {
    pub fn of(plan: &TrialSpec) -> Restarts {
        let is_restarted = |instance: &NodeId| {
            plan.cluster
                .as_ref()
                .is_some_and(|cluster| cluster.settings_of(instance).restart == Some(Restart::OnExit))
        };
        let is_dependent = |instance: &NodeId| match (&plan.cluster, instance.role()) {
            (Some(cluster), Some(role)) => !cluster.dependencies(role).is_empty(),
            _ => false,
        };
        let dependents = plan.instances().into_iter().filter(is_dependent);
        let restarts = Restarts {
            instances: dependents.map(|one| (one, Mutex::default())).collect_map(),
            always: BTreeSet::new(),
            excused: RefCell::default(),
            has_ended: Cell::new(false),
        };
        restarts.after_any_exit(plan.instances().into_iter().filter(is_restarted).collect())
    }

    /// The same, in which exactly these instances are restarted whatever their dependencies do.
    pub fn after_any_exit(mut self, instances: Vec<NodeId>) -> Restarts {
        self.instances.extend(instances.iter().map(|one| (one.clone(), Mutex::default())));
        Restarts { always: instances.into_iter().collect(), ..self }
    }

    /// Whether the instance is restarted when it ends. For a dependent one, its last exit decides.
    pub fn covers(&self, instance: &NodeId) -> bool {
        !self.has_ended.get() && (self.always.contains(instance) || self.is_excused(instance))
    }

    pub fn is_excused(&self, instance: &NodeId) -> bool {
        self.excused.borrow().contains(instance)
    }

    /// Notes whether an outage of a dependency explains the instance's last exit.
    pub fn set_excused(&self, instance: &NodeId, is_excused: bool) {
        if is_excused {
            self.excused.borrow_mut().insert(instance.clone());
        } else {
            self.excused.borrow_mut().remove(instance);
        }
    }

    /// No instance is restarted from now on.
    pub fn end(&self) {
        self.has_ended.set(true);
    }

    /// The state of an instance that may be restarted.
    pub async fn lock(&self, instance: &NodeId) -> Option<MutexGuard<'_, Supervised>> {
        let state = self.instances.get(instance)?.lock().await;
        (!self.has_ended.get()).then_some(state)
    }

    /// Records a change. The instance is not restarted while the result is held.
    pub async fn begin(&self, instance: &NodeId, change: Change) -> Option<MutexGuard<'_, Supervised>> {
        let mut state = self.lock(instance).await?;
        state.apply(change);
        Some(state)
    }
}

impl Supervised {
    pub fn apply(&mut self, change: Change) {
        match change {
            Change::Start => (self.is_killed, self.started) = (false, Some(Instant::now())),
            // The nemesis pauses the next process, and sets its clock, if a fault still asks for that.
            Change::Kill => *self = Supervised { is_killed: true, ..Supervised::default() },
            Change::Pause => self.is_paused = true,
            Change::Resume => self.is_paused = false,
            Change::Clock(fault) => self.clock = fault,
        }
    }

    /// Whether a fault keeps the instance down or paused.
    pub fn is_held(&self) -> bool {
        self.is_killed || self.is_paused
    }

    /// How long to wait before the next attempt to restart it.
    pub fn next_delay(&mut self) -> Duration {
        let was_stable = self.started.take().is_some_and(|started| started.elapsed() >= STABLE_AFTER);
        self.delay = if was_stable { DELAY_MIN } else { (self.delay * 2).clamp(DELAY_MIN, DELAY_MAX) };
        self.delay
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_loop_is_slowed_down_until_the_instance_has_run_for_a_while() {
        let mut state = Supervised::default();
        let delays = [(); 8].map(|()| state.next_delay().as_millis());
        assert_eq!(delays, [100, 200, 400, 800, 1_600, 3_200, 4_000, 4_000]);
        state.started = Instant::now().checked_sub(STABLE_AFTER);
        assert_eq!(state.next_delay(), DELAY_MIN);
    }

    #[test]
    fn an_instance_is_held_until_its_kill_and_its_pause_are_healed() {
        use Change::{Kill, Pause, Resume, Start};
        let mut state = Supervised::default();
        let held = [Start, Pause, Start, Resume, Kill, Resume, Start, Pause, Kill, Start].map(|change| {
            state.apply(change);
            state.is_held()
        });
        assert_eq!(held, [false, true, true, false, true, true, false, true, true, false]);
    }
}
