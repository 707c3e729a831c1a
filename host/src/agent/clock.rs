//! Changing the host's own clock with `clock_settime`, and correcting it.
//!
//! This is done only if the campaign allows it (`clock = "host"`), because every process on the host sees the
//! change. Services that would correct the clock are stopped meanwhile. The true time is stored as an
//! *epoch*: the true time at which the host booted. The time since boot, which no fault changes, gives the
//! true time at any later moment, also to a process that heals after the agent was killed. The epoch comes
//! from the host's clock, unless that was more than a second off the controller's: then it was wrong before
//! the fault, and the controller's clock is used.
//!
//! Services can take seconds to stop and start. Changes of the clock wait for that, one after the other; the
//! agent executes other requests meanwhile.
//!
//! All instances on the host share its clock. While several have a fault, the latest one is in force; the
//! clock is corrected when the last one is healed.
//!
//! The system is accessed through two traits, so that tests change no clock.

use super::programs;
use super::undo::{FaultList, Undo};
use elenchus_core::fault::ClockFault;
use elenchus_core::process::NodeId;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// How far the host's clock may be off the controller's before it is considered wrong: more than a network
/// delays a request.
const HOST_OFFSET_MAX_NS: i64 = 1_000_000_000;
/// How often the clock is set during a strobe or drift.
pub(super) const TICK: Duration = Duration::from_millis(20);
/// Services of systemd that correct the clock, by the names in common distributions.
const SERVICES: [&str; 9] =
    ["systemd-timesyncd", "chronyd", "chrony", "ntpd", "ntp", "ntpsec", "openntpd", "ptp4l", "phc2sys"];
/// The process names of these services, as the kernel shows them: the first 15 letters.
const SERVICE_PROCESSES: [&str; 5] = ["systemd-timesyn", "chronyd", "ntpd", "ptp4l", "phc2sys"];

/// The two clocks of a machine, in nanoseconds.
pub(super) trait SystemClocks {
    /// `CLOCK_REALTIME`: the time since 1970, which programs read.
    fn realtime(&self) -> Result<i64, String>;
    /// `CLOCK_BOOTTIME`: the time since the machine booted, suspension included.
    fn boottime(&self) -> Result<i64, String>;
    /// Sets `CLOCK_REALTIME`.
    fn set_realtime(&self, now_ns: i64) -> Result<(), String>;
}

/// The services that correct a machine's clock. The methods block, and are called in separate threads.
pub(super) trait TimeServices: Send + Sync {
    /// The names of those that run. An error if one runs that cannot be stopped.
    fn running(&self) -> Result<Vec<String>, String>;
    /// Stops a service.
    fn stop(&self, service: &str) -> Result<(), String>;
    /// Starts a service.
    fn start(&self, service: &str) -> Result<(), String>;
}

/// The clock of a host, and the services that correct it.
pub(super) struct HostClock {
    clocks: Rc<dyn SystemClocks>,
    services: Arc<dyn TimeServices>,
    active: RefCell<Option<ActiveFault>>,
    /// The instances that have a fault, the latest last. Empty unless `active` is set.
    requested: RefCell<Vec<(NodeId, ClockFault)>>,
    /// Held while the clock is changed.
    change_lock: tokio::sync::Mutex<()>,
    is_closed: Cell<bool>,
}

/// Kept while services are stopped.
#[derive(Clone)]
struct ActiveFault {
    /// `None` before the clock is changed and after it was corrected.
    fault: Option<ClockFault>,
    /// The time since boot at which the fault began.
    since_ns: i64,
    epoch_ns: i64,
    /// The services that were stopped.
    services: Vec<String>,
    /// The number of the entry in the list of changes.
    entry: u64,
}

impl HostClock {
    /// A clock without a fault.
    pub fn new(clocks: Rc<dyn SystemClocks>, services: Arc<dyn TimeServices>) -> HostClock {
        let (active, requested, change_lock, is_closed) = Default::default();
        HostClock { clocks, services, active, requested, change_lock, is_closed }
    }

    /// Injects the fault of an instance, or (with `None`) heals it. `now_ns` is the controller's time.
    /// Returns the resulting [`HostClock::offset_of`] the instance.
    pub async fn set_fault(
        &self,
        instance: &NodeId,
        fault: Option<ClockFault>,
        now_ns: i64,
        faults: &RefCell<FaultList>,
    ) -> Result<Option<i64>, String> {
        let _guard = self.change_lock.lock().await;
        self.requested.borrow_mut().retain(|(other, _)| other != instance);
        let remaining = self.requested.borrow().last().map(|(_, fault)| *fault);
        match fault.or(remaining) {
            None => self.correct(faults).await?,
            Some(fault) => self.inject(fault, now_ns, faults).await?,
        }
        self.requested.borrow_mut().extend(fault.map(|fault| (instance.clone(), fault)));
        self.offset_of(instance)
    }

    /// The offset from the true time, as proof for this instance's fault or its healing. `None` while a
    /// different fault of another instance is in force, because the offset then proves neither.
    pub fn offset_of(&self, instance: &NodeId) -> Result<Option<i64>, String> {
        let requested = self.requested.borrow();
        let own = requested.iter().find(|(other, _)| other == instance).map(|(_, fault)| fault);
        (own == requested.last().map(|(_, fault)| fault)).then(|| self.offset()).transpose()
    }

    /// Stops no more services: the agent is about to undo all changes.
    pub fn close(&self) {
        self.is_closed.set(true);
    }

    async fn inject(
        &self,
        fault: ClockFault,
        now_ns: i64,
        faults: &RefCell<FaultList>,
    ) -> Result<(), String> {
        let before = self.active.borrow().clone();
        let active = match before {
            // A drift continues when another instance joins or leaves it.
            Some(active) if active.fault == Some(fault) => return self.tick(),
            Some(active) => {
                // If the last correction failed halfway, some of them may run again.
                if active.fault.is_none() {
                    self.stop(&active.services).await?;
                }
                active
            }
            None => self.stop_services(now_ns, faults).await?,
        };
        *self.active.borrow_mut() = Some(active.clone());
        let since_ns = self.clocks.boottime()?;
        *self.active.borrow_mut() = Some(ActiveFault { fault: Some(fault), since_ns, ..active });
        self.tick()
    }

    /// Stores the true time and stops the services that would correct the clock.
    async fn stop_services(&self, now_ns: i64, faults: &RefCell<FaultList>) -> Result<ActiveFault, String> {
        let own = self.clocks.realtime()?;
        let true_ns = if (own - now_ns).abs() <= HOST_OFFSET_MAX_NS { own } else { now_ns };
        let since_ns = self.clocks.boottime()?;
        let epoch_ns = true_ns - since_ns;
        let services = self.with_services(|services| services.running()).await?;
        let undo = Undo::Clock { epoch_ns, services: services.clone() };
        let entry = faults.borrow_mut().begin(undo)?;
        if let Err(why) = self.stop(&services).await {
            // The clock is not changed yet. The stopped services are started again, now or by `heal`.
            if self.start(&services).await.is_ok() {
                let _ = faults.borrow_mut().end(entry);
            }
            return Err(why);
        }
        Ok(ActiveFault { fault: None, since_ns, epoch_ns, services, entry })
    }

    async fn correct(&self, faults: &RefCell<FaultList>) -> Result<(), String> {
        let Some(active) = self.active.borrow().clone() else { return Ok(()) };
        self.clocks.set_realtime(active.epoch_ns + self.clocks.boottime()?)?;
        // From here on `tick` must not set the clock again, however long the services take to start.
        *self.active.borrow_mut() = Some(ActiveFault { fault: None, ..active.clone() });
        self.start(&active.services).await?;
        *self.active.borrow_mut() = None;
        faults.borrow_mut().end(active.entry)
    }

    async fn stop(&self, names: &[String]) -> Result<(), String> {
        for name in names {
            if self.is_closed.get() {
                return Err("the agent is shutting down".into());
            }
            let name = name.clone();
            self.with_services(move |services| services.stop(&name)).await?;
        }
        Ok(())
    }

    /// Starts all these services, even if one fails; returns the first error.
    async fn start(&self, names: &[String]) -> Result<(), String> {
        let mut started = Ok(());
        for name in names {
            let name = name.clone();
            started = started.and(self.with_services(move |services| services.start(&name)).await);
        }
        started
    }

    /// Calls the services in a separate thread, because they block.
    async fn with_services<T: Send + 'static>(
        &self,
        what: impl FnOnce(&dyn TimeServices) -> Result<T, String> + Send + 'static,
    ) -> Result<T, String> {
        let services = self.services.clone();
        let asked = tokio::task::spawn_blocking(move || what(&*services)).await;
        asked
            .unwrap_or_else(|error| Err(format!("cannot control the time synchronization services: {error}")))
    }

    /// Sets the clock to its present false time. Must be called often.
    pub fn tick(&self) -> Result<(), String> {
        let active = self.active.borrow();
        let Some((active, fault)) = active.as_ref().and_then(|active| Some((active, active.fault?))) else {
            return Ok(());
        };
        let now_ns = self.clocks.boottime()?;
        self.clocks.set_realtime(active.epoch_ns + now_ns + fault_offset(fault, now_ns - active.since_ns))
    }

    /// Whether the fault needs repeated calls of [`HostClock::tick`].
    pub(crate) fn needs_ticks(&self) -> bool {
        let fault = self.active.borrow().as_ref().and_then(|active| active.fault);
        fault.is_some_and(|fault| !matches!(fault, ClockFault::Bump { .. }))
    }

    /// The present offset from the true time; 0 without a fault.
    fn offset(&self) -> Result<i64, String> {
        match self.active.borrow().as_ref() {
            None => Ok(0),
            Some(active) => Ok(self.clocks.realtime()? - active.epoch_ns - self.clocks.boottime()?),
        }
    }
}

/// The offset that a fault causes after this time.
fn fault_offset(fault: ClockFault, elapsed_ns: i64) -> i64 {
    const MILLISECOND: i64 = 1_000_000;
    match fault {
        ClockFault::Bump { delta_ms } => delta_ms.saturating_mul(MILLISECOND),
        ClockFault::Strobe { delta_ms, period_ms } => {
            let period = i64::try_from(period_ms).unwrap_or(i64::MAX).max(1).saturating_mul(MILLISECOND);
            if elapsed_ns / period % 2 == 0 { delta_ms.saturating_mul(MILLISECOND) } else { 0 }
        }
        ClockFault::Drift { rate_ppm } => {
            let offset = i128::from(elapsed_ns) * i128::from(rate_ppm) / 1_000_000;
            offset.clamp(i64::MIN.into(), i64::MAX.into()) as i64
        }
    }
}

/// Corrects a clock and starts the stopped services, as the list of changes has them. Blocks.
pub(super) fn undo(
    clocks: &dyn SystemClocks,
    services: &dyn TimeServices,
    epoch_ns: i64,
    stopped: &[String],
) -> Result<(), String> {
    clocks.set_realtime(epoch_ns + clocks.boottime()?)?;
    let started = stopped.iter().map(|service| services.start(service));
    started.fold(Ok(()), Result::and)
}

/// How the clock of a node's processes can be changed or, with `host_clock`, the host's own.
pub(super) fn probe(host_clock: bool) -> Result<String, String> {
    if !host_clock {
        return crate::local::vdso::probe().map_err(|error| error.to_string());
    }
    if !super::features::has_capability(super::features::SYS_TIME) {
        return Err("setting the clock needs root (CAP_SYS_TIME)".into());
    }
    let services = Systemd.running()?;
    let stopped = if services.is_empty() {
        String::new()
    } else {
        format!("; stops {} during the fault", services.join(", "))
    };
    Ok(format!("clock_settime on the whole host{stopped}"))
}

/// The clocks of this machine.
pub(super) struct KernelClocks;

impl KernelClocks {
    fn read(clock: libc::clockid_t) -> Result<i64, String> {
        let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: the kernel writes one timespec to where the pointer shows.
        if unsafe { libc::clock_gettime(clock, &mut now) } != 0 {
            return Err(format!("clock_gettime: {}", std::io::Error::last_os_error()));
        }
        Ok(now.tv_sec * 1_000_000_000 + now.tv_nsec)
    }
}

impl SystemClocks for KernelClocks {
    fn realtime(&self) -> Result<i64, String> {
        KernelClocks::read(libc::CLOCK_REALTIME)
    }

    fn boottime(&self) -> Result<i64, String> {
        KernelClocks::read(libc::CLOCK_BOOTTIME)
    }

    fn set_realtime(&self, now_ns: i64) -> Result<(), String> {
        let now = libc::timespec {
            tv_sec: now_ns.div_euclid(1_000_000_000),
            tv_nsec: now_ns.rem_euclid(1_000_000_000),
        };
        // SAFETY: the kernel reads one timespec from where the pointer shows.
        match unsafe { libc::clock_settime(libc::CLOCK_REALTIME, &now) } {
            0 => Ok(()),
            _ => Err(format!("clock_settime: {}", std::io::Error::last_os_error())),
        }
    }
}

/// The services of systemd.
pub(super) struct Systemd;

impl TimeServices for Systemd {
    fn running(&self) -> Result<Vec<String>, String> {
        let is_active =
            |service: &&&str| programs::run("systemctl", &["is-active", "--quiet", service]).is_ok();
        let running: Vec<String> = SERVICES.iter().filter(is_active).map(|s| (*s).to_owned()).collect();
        if running.is_empty()
            && let Some(name) = running_corrector()
        {
            return Err(format!(
                "{name} synchronizes the clock but is not a systemd service, so it cannot be stopped \
                 during the fault"
            ));
        }
        Ok(running)
    }

    fn stop(&self, service: &str) -> Result<(), String> {
        programs::run("systemctl", &["stop", service]).map(|_| ())
    }

    fn start(&self, service: &str) -> Result<(), String> {
        programs::run("systemctl", &["start", service]).map(|_| ())
    }
}

/// A process that corrects the clock, if one runs.
fn running_corrector() -> Option<&'static str> {
    let names = std::fs::read_dir("/proc").ok()?.flatten();
    let names: Vec<String> =
        names.filter_map(|entry| std::fs::read_to_string(entry.path().join("comm")).ok()).collect();
    SERVICE_PROCESSES
        .into_iter()
        .find(|running_corrector| names.iter().any(|name| name.trim() == *running_corrector))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::undo::{UndoExecutor, undo_all};
    use std::sync::Mutex;
    use std::sync::atomic::{AtomicBool, Ordering};
    use tempfile::{NamedTempFile, TempPath};

    const SECOND: i64 = 1_000_000_000;
    const NOW: i64 = 1_000_000 * SECOND;

    /// A machine that has been up for 100 s. Time passes when [`FakeClocks::advance`] is called.
    struct FakeClocks {
        up: Cell<i64>,
        offset: Cell<i64>,
        is_refused: Cell<bool>,
    }

    impl FakeClocks {
        fn advance(&self, ns: i64) {
            self.up.set(self.up.get() + ns);
        }
    }

    impl SystemClocks for FakeClocks {
        fn realtime(&self) -> Result<i64, String> {
            Ok(self.up.get() + self.offset.get())
        }

        fn boottime(&self) -> Result<i64, String> {
            Ok(self.up.get())
        }

        fn set_realtime(&self, now_ns: i64) -> Result<(), String> {
            if self.is_refused.get() {
                return Err("EPERM".into());
            }
            self.offset.set(now_ns - self.up.get());
            Ok(())
        }
    }

    #[derive(Default)]
    struct FakeTimeServices {
        running: Mutex<Vec<String>>,
        fails: AtomicBool,
        /// While this is set, stopping and starting block.
        is_slow: AtomicBool,
    }

    impl FakeTimeServices {
        fn running(&self) -> Vec<String> {
            self.running.lock().unwrap().clone()
        }

        fn block_while_slow(&self) {
            let deadline = std::time::Instant::now() + Duration::from_secs(60);
            while self.is_slow.load(Ordering::SeqCst) && std::time::Instant::now() < deadline {
                std::thread::sleep(Duration::from_millis(1));
            }
        }
    }

    impl TimeServices for FakeTimeServices {
        fn running(&self) -> Result<Vec<String>, String> {
            Ok(FakeTimeServices::running(self))
        }

        fn stop(&self, service: &str) -> Result<(), String> {
            self.block_while_slow();
            if self.fails.load(Ordering::SeqCst) {
                return Err(format!("{service} does not stop"));
            }
            self.running.lock().unwrap().retain(|s| s != service);
            Ok(())
        }

        fn start(&self, service: &str) -> Result<(), String> {
            self.block_while_slow();
            let mut running = self.running.lock().unwrap();
            if !running.iter().any(|s| s == service) {
                running.push(service.into());
            }
            Ok(())
        }
    }

    struct Fixture {
        clocks: Rc<FakeClocks>,
        services: Arc<FakeTimeServices>,
        clock: HostClock,
        faults: RefCell<FaultList>,
        path: TempPath,
        runtime: tokio::runtime::Runtime,
    }

    impl Fixture {
        fn new() -> Fixture {
            let path = NamedTempFile::new().unwrap().into_temp_path();
            let clocks = Rc::new(FakeClocks {
                up: Cell::new(100 * SECOND),
                offset: Cell::new(NOW - 100 * SECOND),
                is_refused: Cell::new(false),
            });
            let services = Arc::new(FakeTimeServices::default());
            services.running.lock().unwrap().push("chrony".into());
            let clock = HostClock::new(clocks.clone(), services.clone());
            let faults = RefCell::new(FaultList::create(&path).unwrap());
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            Fixture { clocks, services, clock, faults, path, runtime }
        }

        fn set_fault_blocking(&self, fault: Option<ClockFault>) -> Result<i64, String> {
            self.runtime.block_on(self.set_fault(fault))
        }

        async fn set_fault(&self, fault: Option<ClockFault>) -> Result<i64, String> {
            let offset = self.clock.set_fault(&NodeId::new("n1"), fault, NOW, &self.faults).await?;
            Ok(offset.expect("there is no other instance"))
        }

        /// The content of the list of changes.
        fn list(&self) -> String {
            std::fs::read_to_string(&self.path).unwrap()
        }

        fn is_correct(&self) -> bool {
            self.clocks.offset.get() == NOW - 100 * SECOND
        }
    }

    struct Heal<'a>(&'a Fixture);

    impl UndoExecutor for Heal<'_> {
        fn undo(&mut self, undo: &Undo) -> Result<(), String> {
            let Undo::Clock { epoch_ns, services } = undo else { return Err("not a clock".into()) };
            super::undo(&*self.0.clocks, &*self.0.services, *epoch_ns, services)
        }
    }

    #[test]
    fn services_are_stopped_until_a_bump_is_healed() {
        let fixture = Fixture::new();
        assert_eq!(
            fixture.set_fault_blocking(Some(ClockFault::Bump { delta_ms: -60_000 })),
            Ok(-60 * SECOND)
        );
        assert_eq!(fixture.services.running(), [] as [String; 0]);
        fixture.clocks.advance(5 * SECOND);
        assert_eq!(fixture.clock.offset(), Ok(-60 * SECOND));
        // The second fault is relative to the true time, not to the first fault.
        assert_eq!(fixture.set_fault_blocking(Some(ClockFault::Bump { delta_ms: 1_000 })), Ok(SECOND));
        assert_eq!(fixture.set_fault_blocking(None), Ok(0));
        assert!(fixture.is_correct());
        assert_eq!(fixture.services.running(), ["chrony"]);
        assert_eq!(fixture.set_fault_blocking(None), Ok(0));
        assert_eq!(undo_all(&fixture.path, &mut Heal(&fixture)).unwrap(), []);
    }

    #[test]
    fn overlapping_faults_of_two_instances_end_with_the_last() {
        let fixture = Fixture::new();
        let (pd, tikv) = (NodeId::new("n1/pd"), NodeId::new("n1/tikv"));
        let set = |instance, fault| {
            fixture.runtime.block_on(fixture.clock.set_fault(instance, fault, NOW, &fixture.faults)).unwrap()
        };
        let bump = |seconds: i64| Some(ClockFault::Bump { delta_ms: seconds * 1_000 });
        for (first, second, remaining) in [(&pd, &tikv, 2), (&tikv, &pd, 1)] {
            assert_eq!(set(&pd, bump(1)), Some(SECOND));
            assert_eq!(set(&tikv, bump(2)), Some(2 * SECOND));
            assert_eq!(fixture.clock.offset_of(&pd), Ok(None), "another fault is no proof");
            assert_eq!(set(first, None), None);
            assert_eq!(fixture.clock.offset_of(second), Ok(Some(remaining * SECOND)));
            assert!(fixture.services.running().is_empty());
            assert_eq!(set(second, None), Some(0));
            assert!(fixture.is_correct() && fixture.services.running() == ["chrony"]);
        }
        let drift = Some(ClockFault::Drift { rate_ppm: 500_000 });
        set(&pd, drift);
        fixture.clocks.advance(2 * SECOND);
        assert_eq!(set(&tikv, drift), Some(SECOND), "the same fault does not start over");
        assert_eq!(fixture.clock.offset_of(&pd), Ok(Some(SECOND)));
    }

    #[test]
    fn strobe_and_drift_follow_the_time_since_boot() {
        let fixture = Fixture::new();
        assert_eq!(
            fixture.set_fault_blocking(Some(ClockFault::Strobe { delta_ms: 300, period_ms: 100 })),
            Ok(300_000_000)
        );
        assert!(fixture.clock.needs_ticks());
        fixture.clocks.advance(150_000_000);
        fixture.clock.tick().unwrap();
        assert_eq!(fixture.clock.offset(), Ok(0));
        fixture.clocks.advance(100_000_000);
        fixture.clock.tick().unwrap();
        assert_eq!(fixture.clock.offset(), Ok(300_000_000));
        assert_eq!(fixture.set_fault_blocking(Some(ClockFault::Drift { rate_ppm: 500_000 })), Ok(0));
        fixture.clocks.advance(10 * SECOND);
        fixture.clock.tick().unwrap();
        assert_eq!(fixture.clock.offset(), Ok(5 * SECOND));
        fixture.set_fault_blocking(None).unwrap();
        assert!(fixture.is_correct() && !fixture.clock.needs_ticks());
        // Extreme values do not overflow.
        assert_eq!(fault_offset(ClockFault::Strobe { delta_ms: i64::MIN, period_ms: 0 }, 5), i64::MIN);
        assert_eq!(fault_offset(ClockFault::Drift { rate_ppm: i64::MAX }, i64::MAX), i64::MAX);
    }

    #[test]
    fn a_fault_of_a_killed_agent_is_undone_from_the_list() {
        let fixture = Fixture::new();
        fixture.set_fault_blocking(Some(ClockFault::Bump { delta_ms: 3_600_000 })).unwrap();
        fixture.clocks.advance(30 * SECOND);
        let undone = undo_all(&fixture.path, &mut Heal(&fixture)).unwrap();
        assert!(matches!(&undone[..], [(Undo::Clock { .. }, Ok(()))]), "{undone:?}");
        assert!(fixture.is_correct());
        assert_eq!(fixture.services.running(), ["chrony"]);
        assert_eq!(undo_all(&fixture.path, &mut Heal(&fixture)).unwrap(), []);
    }

    #[test]
    fn a_clock_that_was_wrong_before_is_set_to_the_controllers_time() {
        let fixture = Fixture::new();
        fixture.clocks.offset.set(fixture.clocks.offset.get() - 7 * SECOND);
        fixture.set_fault_blocking(Some(ClockFault::Bump { delta_ms: 10 })).unwrap();
        fixture.set_fault_blocking(None).unwrap();
        assert!(fixture.is_correct());
    }

    #[test]
    fn a_failed_fault_leaves_no_change() {
        let fixture = Fixture::new();
        fixture.services.fails.store(true, Ordering::SeqCst);
        assert!(
            fixture
                .set_fault_blocking(Some(ClockFault::Bump { delta_ms: 10 }))
                .unwrap_err()
                .contains("chrony")
        );
        assert!(fixture.is_correct());
        assert_eq!(fixture.clock.offset(), Ok(0));
        fixture.services.fails.store(false, Ordering::SeqCst);
        fixture.clocks.is_refused.set(true);
        assert_eq!(fixture.set_fault_blocking(Some(ClockFault::Bump { delta_ms: 10 })), Err("EPERM".into()));
        fixture.clocks.is_refused.set(false);
        fixture.set_fault_blocking(None).unwrap();
        assert!(fixture.is_correct());
        assert_eq!(fixture.services.running(), ["chrony"]);
    }

    /// Gives other tasks and threads time to continue.
    async fn yield_briefly() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }

    #[test]
    fn slow_services_do_not_block_the_agent_and_are_listed_before_they_stop() {
        let fixture = Fixture::new();
        fixture.services.is_slow.store(true, Ordering::SeqCst);
        fixture.runtime.block_on(async {
            let meanwhile = async {
                while !fixture.list().contains("\"clock\"") {
                    yield_briefly().await;
                }
                yield_briefly().await;
                assert!(fixture.is_correct() && fixture.services.running() == ["chrony"]);
                fixture.services.is_slow.store(false, Ordering::SeqCst);
            };
            let (offset, ()) =
                tokio::join!(fixture.set_fault(Some(ClockFault::Bump { delta_ms: 10 })), meanwhile);
            assert_eq!(offset, Ok(10_000_000));
        });
        assert_eq!(fixture.services.running(), [] as [String; 0]);
    }

    #[test]
    fn a_corrected_clock_stays_correct_while_services_start_slowly() {
        let fixture = Fixture::new();
        fixture.set_fault_blocking(Some(ClockFault::Strobe { delta_ms: 300, period_ms: 100 })).unwrap();
        fixture.services.is_slow.store(true, Ordering::SeqCst);
        fixture.runtime.block_on(async {
            let meanwhile = async {
                yield_briefly().await;
                assert!(fixture.is_correct() && !fixture.clock.needs_ticks());
                fixture.clock.tick().unwrap();
                assert!(fixture.is_correct() && fixture.clock.offset() == Ok(0));
                fixture.services.is_slow.store(false, Ordering::SeqCst);
            };
            assert_eq!(tokio::join!(fixture.set_fault(None), meanwhile).0, Ok(0));
        });
        assert_eq!(fixture.services.running(), ["chrony"]);
        assert_eq!(undo_all(&fixture.path, &mut Heal(&fixture)).unwrap(), []);
    }

    #[test]
    fn healing_waits_for_a_fault_that_is_still_being_injected() {
        let fixture = Fixture::new();
        fixture.services.is_slow.store(true, Ordering::SeqCst);
        fixture.runtime.block_on(async {
            let healed = async {
                yield_briefly().await;
                fixture.set_fault(None).await
            };
            let meanwhile = async {
                yield_briefly().await;
                yield_briefly().await;
                fixture.services.is_slow.store(false, Ordering::SeqCst);
            };
            let active = fixture.set_fault(Some(ClockFault::Bump { delta_ms: 10 }));
            assert_eq!(tokio::join!(active, healed, meanwhile), (Ok(10_000_000), Ok(0), ()));
        });
        assert!(fixture.is_correct() && fixture.services.running() == ["chrony"]);
    }

    #[test]
    fn an_ending_agent_stops_no_more_services_and_restarts_the_stopped_ones() {
        let fixture = Fixture::new();
        fixture.services.running.lock().unwrap().push("ntp".into());
        fixture.services.is_slow.store(true, Ordering::SeqCst);
        fixture.runtime.block_on(async {
            let meanwhile = async {
                while !fixture.list().contains("\"clock\"") {
                    yield_briefly().await;
                }
                fixture.clock.close();
                fixture.services.is_slow.store(false, Ordering::SeqCst);
            };
            let (active, ()) =
                tokio::join!(fixture.set_fault(Some(ClockFault::Bump { delta_ms: 10 })), meanwhile);
            assert!(active.unwrap_err().contains("shutting down"));
        });
        assert!(fixture.is_correct());
        assert_eq!(fixture.services.running(), ["ntp", "chrony"]);
        assert_eq!(undo_all(&fixture.path, &mut Heal(&fixture)).unwrap(), []);
    }
}
