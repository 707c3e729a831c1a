//! When the command runs: without faults, again and again under faults, and after healing; or once with faults at its calls.

use super::{Application, control};
use crate::run::Failed;
use crate::run::any_workload::{AnyWorkload, Opaque};
use crate::run::audit::Auditor;
use crate::run::context::Trial;
use crate::run::event_loop::{Alarm, End, Limits, Log, Runner};
use crate::run::live_checks;
use crate::run::phases::final_phase;
use crate::run::progress::Progress;
use elenchus_core::application_call::ApplicationCall;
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
/// The same after a call fault, when the first run follows at once, and a worker may still be backing off.
const BACKOFF_PAUSE: Duration = Duration::from_secs(30);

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
    let mut driver = Driver { trial, application, runner, runs: 0, startup_calls: Some(Vec::new()) };

    application.environment.overridden().inspect(|note| message!("{note}"));
    let started = driver.runner.await_task(async move {
        starting.serve_call_faults();
        starting.follow_connections();
        starting.follow_leader();
        starting.start_workers().await?;
        control::serve(starting)
    })?;
    driver.startup_calls = Some(application.calls());
    let end = match started.transpose()? {
        None => End::Interrupted,
        Some(()) if plan.only_stays_up() => driver.stay_up()?,
        Some(()) => match application.command.application.call_faults.as_deref() {
            None => driver.test()?,
            Some([]) => driver.record()?,
            Some(_) => driver.test_call_faults()?,
        },
    };
    application.note_connections();
    application.note_cut_output();
    driver.runner.heal_all()?;
    driver.note_calls()?;
    drop(driver);
    progress.finish();
    Ok(end)
}

struct Driver<'d> {
    trial: &'d Trial<'d>,
    application: &'d Rc<Application>,
    runner: Runner<'d, AnyWorkload>,
    runs: i64,
    /// The calls before the first run; `None` once the calls are in the history.
    startup_calls: Option<Vec<ApplicationCall>>,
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
        if self.has_passed()
            && (has_faults || self.application.faults.were_any_healed())
            && !self.wait(async |application| application.note_crash_loops().await)?
        {
            return Ok(End::Interrupted);
        }
        self.run_checks(auditor)
    }

    fn run_checks(&mut self, auditor: Option<Auditor<'_>>) -> Result<End, Failed> {
        if live_checks::run(self.trial, &mut self.runner)? == End::Interrupted {
            return Ok(End::Interrupted);
        }
        // After a call fault, the last run may have failed although the nodes are well.
        let has_recovered = self.has_passed() || self.application.command.application.call_faults.is_some();
        auditor.map_or(Ok(End::Completed), |auditor| auditor.run(&mut self.runner, has_recovered, None))
    }

    fn note_calls(&mut self) -> Result<(), Failed> {
        let Some(startup_calls) = self.startup_calls.take() else { return Ok(()) };
        for call in self.application.calls() {
            let is_of_startup = startup_calls.contains(&call);
            self.runner.note(&ApplicationCall { is_of_startup, ..call }.note())?;
        }
        Ok(())
    }

    /// Lists the calls of the first run, which are those that a call fault can hit. A second run shows whether the command
    /// can be repeated.
    fn record(&mut self) -> Result<End, Failed> {
        if self.run(Phase::Before, Duration::ZERO)? == End::Interrupted {
            return Ok(End::Interrupted);
        }
        self.note_calls()?;
        let auditor = Auditor::of(self.trial);
        if self.is_worth_repeating() && self.run(Phase::Before, Duration::ZERO)? == End::Interrupted {
            return Ok(End::Interrupted);
        }
        self.run_checks(auditor)
    }

    fn test_call_faults(&mut self) -> Result<End, Failed> {
        // A fault may have hit while a worker started.
        let is_ready = self.wait(async |application| {
            if application.armed.has_hit() {
                application.armed.await_end().await;
                application.await_recovery().await;
                application.armed.await_end().await;
                application.armed.await_release().await;
            }
        })?;
        if !is_ready || self.run(Phase::Faults, Duration::ZERO)? == End::Interrupted {
            return Ok(End::Interrupted);
        }
        let has_failed = !self.has_passed();
        if !self.end_call_faults()? {
            return Ok(End::Interrupted);
        }
        let auditor = Auditor::of(self.trial);
        if !self.application.armed.has_hit() || self.application.sightings.has_stopped_any() {
            return self.run_checks(auditor);
        }
        if self.application.command.application.repeatable != Some(false)
            && self.seek_stall()? == End::Interrupted
        {
            return Ok(End::Interrupted);
        }
        let needs_control = has_failed && self.has_passed() && self.application.armed.arm_control();
        if needs_control && self.run_control()? == End::Interrupted {
            return Ok(End::Interrupted);
        }
        if !self.wait(async |application| application.note_crash_loops().await)? {
            return Ok(End::Interrupted);
        }
        self.run_checks(auditor)
    }

    fn run_control(&mut self) -> Result<End, Failed> {
        let end = self.run(Phase::Control, Duration::ZERO)?;
        self.application.armed.faults.disarm();
        Ok(if self.end_call_faults()? { end } else { End::Interrupted })
    }

    /// Returns false if the trial was interrupted.
    fn end_call_faults(&mut self) -> Result<bool, Failed> {
        self.wait(async |application| {
            application.armed.end_on_connections();
            application.armed.await_end().await;
            application.armed.await_release().await;
        })
    }

    /// Runs the command after healing. If it fails twice, new workers show whether the old ones were to blame.
    fn seek_stall(&mut self) -> Result<End, Failed> {
        for pause in [Duration::ZERO, BACKOFF_PAUSE] {
            let end = self.run_after_recovery(pause)?;
            if end == End::Interrupted || self.has_passed() {
                return Ok(end);
            }
        }
        if self.trial.plan.workers().is_empty() {
            return Ok(End::Completed);
        }
        let is_replaced = self.wait(async |application| {
            // If the old ones are left, the next run fails too, and nothing is concluded.
            let _ = application.replace_workers().await;
            application.await_recovery().await;
        })?;
        if is_replaced { self.run(Phase::NewWorkers, Duration::ZERO) } else { Ok(End::Interrupted) }
    }

    /// Runs a task beside the event loop. Returns false if the trial was interrupted.
    fn wait(&mut self, task: impl AsyncFnOnce(&Application) + 'static) -> Result<bool, Failed> {
        let application = self.application.clone();
        Ok(self.runner.await_task(async move { task(&application).await })?.is_some())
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

    fn is_worth_repeating(&self) -> bool {
        self.has_passed()
            && self.application.requests_sent() > 0
            && !self.application.sightings.has_stopped_any()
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
