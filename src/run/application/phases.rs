//! When the command runs: without faults, again and again under faults, and after healing.

use super::{Application, control};
use crate::run::Failed;
use crate::run::any_workload::{AnyWorkload, Opaque};
use crate::run::audit::Auditor;
use crate::run::context::Trial;
use crate::run::event_loop::{Alarm, End, Limits, Log, Runner};
use crate::run::live_checks;
use crate::run::phases::final_phase;
use crate::run::progress::Progress;
use elenchus_core::command_run::{FUNCTION, Phase};
use elenchus_core::generator::{Action, Context, Event, Generator, Next, What};
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::world::World;
use std::rc::Rc;
use std::time::Duration;

/// Longer than any trial. The command keeps its own time limit.
const FOREVER: Duration = Duration::from_secs(365 * 24 * 3_600);
/// The least time between the starts of two runs. A command may fail at once while its database is down.
const RUN_INTERVAL: Duration = Duration::from_millis(100);
/// The pause before a run that has failed after healing is repeated.
const SECOND_CHANCE_PAUSE: Duration = Duration::from_secs(5);

/// Carries out a trial that has an application, and writes its history.
pub(in crate::run) fn drive(
    trial: &Trial<'_>,
    application: &Rc<Application>,
    log: Log,
    world: &mut dyn World<Opaque, Opaque>,
) -> Result<End, Failed> {
    let plan = &trial.plan;
    let starting = application.clone();
    let mut progress = Progress::new(!plan.has_faults(), (FOREVER, Duration::ZERO));
    let limits = Limits { operation: FOREVER, fault: plan.fault_timeout() };
    let runner = Runner::new(&*trial.workload, world, &mut progress, log, plan.concurrency, limits)
        .with_writes(plan.writes.clone())
        .with_requests(application.requests.clone());
    let mut driver = Driver { trial, application, runner, runs: 0 };

    let notes = [application.environment.overridden(), application.environment.other_servers()];
    notes.iter().flatten().for_each(|note| message!("{note}"));
    let started = driver.runner.await_task(async move {
        starting.start_workers().await?;
        control::serve(starting)
    })?;
    let end = match started.transpose()? {
        None => End::Interrupted,
        Some(()) if plan.only_stays_up() => driver.stay_up()?,
        Some(()) => driver.test()?,
    };
    driver.runner.heal_all()?;
    application.calls().iter().try_for_each(|call| driver.runner.note(&call.note()))?;
    drop(driver);
    progress.finish();
    Ok(end)
}

struct Driver<'d> {
    trial: &'d Trial<'d>,
    application: &'d Rc<Application>,
    runner: Runner<'d, AnyWorkload>,
    runs: i64,
}

impl Driver<'_> {
    /// Only serves requests for faults. Ctrl-C is the usual end of that.
    fn stay_up(&mut self) -> Result<End, Failed> {
        self.runner.run(&mut UntilStopped(self.application))?;
        Ok(End::Completed)
    }

    fn test(&mut self) -> Result<End, Failed> {
        let has_faults = self.trial.plan.has_faults();
        // A command that passes only once would fail after healing, whatever the faults did.
        let runs_before = if has_faults { 2 } else { 1 };
        for _ in 0..runs_before {
            if self.run(Phase::Before, Duration::ZERO)? == End::Interrupted {
                return Ok(End::Interrupted);
            }
            if !self.is_worth_repeating() {
                break;
            }
        }
        let auditor = Auditor::of(self.trial);
        if has_faults
            && self.is_worth_repeating()
            && self.test_with_faults(auditor.as_ref())? == End::Interrupted
        {
            return Ok(End::Interrupted);
        }
        if self.has_passed() && (has_faults || self.application.faults.were_any_healed()) {
            let application = self.application.clone();
            if self.runner.await_task(async move { application.note_crash_loops().await })?.is_none() {
                return Ok(End::Interrupted);
            }
        }
        if live_checks::run(self.trial, &mut self.runner)? == End::Interrupted {
            return Ok(End::Interrupted);
        }
        let has_passed = self.has_passed();
        auditor.map_or(Ok(End::Completed), |auditor| auditor.run(&mut self.runner, has_passed, None))
    }

    fn test_with_faults(&mut self, auditor: Option<&Auditor<'_>>) -> Result<End, Failed> {
        let plan = &self.trial.plan;
        self.runner.announce(&format!(
            "the command has passed twice; repeating it with faults for {}",
            plan.time_limit
        ))?;
        self.runner.follow(plan.fault_schedule(false), Alarm::new(self.trial));
        let end = self.run(Phase::Faults, plan.time_limit.0)?;
        self.runner.heal_all()?;
        if end == End::Interrupted || self.trial.early_end.get().is_some() {
            return Ok(end);
        }
        self.runner.note(&final_phase())?;
        if let Some(auditor) = auditor {
            auditor.revive(&mut self.runner)?;
        }
        self.runner.await_readiness()?;
        let end = self.run_after_recovery(Duration::ZERO)?;
        if end == End::Interrupted || self.has_passed() {
            return Ok(end);
        }
        self.runner.announce("the command has failed after healing; running it once more")?;
        self.run_after_recovery(SECOND_CHANCE_PAUSE)
    }

    fn run_after_recovery(&mut self, pause: Duration) -> Result<End, Failed> {
        let application = self.application.clone();
        let recovered = self.runner.await_task(async move {
            tokio::time::sleep(pause).await;
            application.await_leader(application.start_timeout).await;
            application.await_recovery().await
        })?;
        if recovered.is_none() { Ok(End::Interrupted) } else { self.run(Phase::Healed, Duration::ZERO) }
    }

    /// Runs the command once, and again until this time has passed.
    fn run(&mut self, phase: Phase, time: Duration) -> Result<End, Failed> {
        self.application.command.phase.set(phase);
        let until = self.runner.now() + time;
        let mut runs =
            Runs { workload: &*self.trial.workload, count: &mut self.runs, until, last_start: None };
        Ok(self.runner.run(&mut runs)?)
    }

    /// A command that has not reached the cluster may be writing to another database.
    fn is_worth_repeating(&self) -> bool {
        self.has_passed() && self.application.requests_sent() > 0
    }

    fn has_passed(&self) -> bool {
        self.application.command.has_passed.get()
    }
}

/// Runs of the command, of which the last begins before `until`.
struct Runs<'r> {
    workload: &'r AnyWorkload,
    /// Those of the whole trial.
    count: &'r mut i64,
    until: Time,
    last_start: Option<Time>,
}

impl Generator<Opaque, Opaque> for Runs<'_> {
    fn next(&mut self, cx: &mut Context) -> Next<Opaque> {
        match (self.last_start.map(|start| start + RUN_INTERVAL), cx.pick()) {
            (Some(_), _) if cx.now >= self.until => Next::Done,
            (_, None) => Next::Wait(None),
            (Some(due), _) if cx.now < due => Next::Wait(Some(due)),
            (_, Some(slot)) => {
                let run = self.workload.decode_op(FUNCTION, None, &Value::Int(*self.count + 1));
                Next::Invoke(slot, Action::Client(run.expect("the workload of an application has runs")))
            }
        }
    }

    fn update(&mut self, _cx: &mut Context, event: &Event<Opaque, Opaque>) {
        if let What::Invoked(_) = event.what {
            *self.count += 1;
            self.last_start = Some(event.time);
        }
    }
}

struct UntilStopped<'u>(&'u Application);

impl Generator<Opaque, Opaque> for UntilStopped<'_> {
    fn next(&mut self, cx: &mut Context) -> Next<Opaque> {
        if self.0.is_stopped.get() { Next::Done } else { Next::Wait(Some(cx.now + FOREVER)) }
    }
}
