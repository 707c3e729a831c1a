//! Takes the steps of an application's trial, which its plan lists.

use super::{Application, control};
use crate::plan::steps::Step;
use crate::run::Failed;
use crate::run::any_workload::{AnyWorkload, Opaque};
use crate::run::audit::Auditor;
use crate::run::context::Trial;
use crate::run::event_loop::{Alarm, End, Limits, Log, Runner};
use crate::run::live_checks;
use crate::run::phases::final_phase;
use crate::run::progress::Progress;
use crate::run::snapshot::Snapshot;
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
    let mut driver = Driver {
        trial,
        application,
        runner,
        runs: 0,
        startup_calls: Some(Vec::new()),
        must_recover: false,
        has_failed_with_call_faults: false,
    };

    if let Some(stage) = application.snapshot.as_ref().and_then(Snapshot::stage) {
        let plan = plan.clone();
        let prepared = driver.runner.await_task(async move { starting.prepare(stage, &plan).await })?;
        return Ok(prepared.transpose()?.map_or(End::Interrupted, |()| End::Completed));
    }
    application.environment.overridden().inspect(|note| message!("{note}"));
    let started = driver.runner.await_task(async move {
        starting.serve_call_faults();
        starting.follow_connections();
        starting.follow_leader();
        starting.set_up().await?;
        starting.start_workers().await?;
        control::serve(starting)
    })?;
    driver.startup_calls = Some(application.calls());
    let end = match started.transpose()? {
        None => End::Interrupted,
        Some(()) => driver.take_steps()?,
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
    /// Whether faults have hit and were healed, so that the application must now recover.
    must_recover: bool,
    has_failed_with_call_faults: bool,
}

impl Driver<'_> {
    fn take_steps(&mut self) -> Result<End, Failed> {
        for step in &self.trial.plan.steps {
            if self.is_due(*step) && self.take(*step)? == End::Interrupted {
                return Ok(End::Interrupted);
            }
        }
        Ok(End::Completed)
    }

    fn is_due(&self, step: Step) -> bool {
        let was_healed = self.application.command.phase.get() == Phase::Healed;
        match step {
            Step::StayUp | Step::ListCalls | Step::RunWithCallFaults | Step::Check => true,
            Step::Run => self.runs == 0 || self.is_worth_repeating(),
            Step::RunUnderFaults => self.is_worth_repeating(),
            Step::RunAfterHealing(_) => self.must_recover && !(was_healed && self.has_passed()),
            Step::RunWithNewWorkers => was_healed && !self.has_passed(),
            Step::RunControl => self.must_recover && self.has_failed_with_call_faults && self.has_passed(),
            Step::WatchWorkers if self.trial.plan.has_call_faults() => self.must_recover,
            Step::WatchWorkers => {
                self.has_passed()
                    && (self.trial.plan.has_faults() || self.application.faults.were_any_healed())
            }
        }
    }

    fn take(&mut self, step: Step) -> Result<End, Failed> {
        match step {
            // Ctrl-C is the usual end of that.
            Step::StayUp => {
                Ok(self.runner.run(&mut UntilStopped(self.application)).map(|_| End::Completed)?)
            }
            Step::Run => self.run(Phase::Before, Duration::ZERO),
            Step::ListCalls => self.note_calls().map(|()| End::Completed),
            Step::RunUnderFaults => self.run_under_faults(),
            Step::RunWithCallFaults => self.run_with_call_faults(),
            Step::RunAfterHealing(pause) => self.run_after_healing(pause.0),
            Step::RunWithNewWorkers => self.run_with_new_workers(),
            Step::RunControl => self.run_control(),
            Step::WatchWorkers => self.wait(async |application| application.note_crash_loops().await),
            Step::Check => self.check(),
        }
    }

    fn check(&mut self) -> Result<End, Failed> {
        if live_checks::run(self.trial, &mut self.runner)? == End::Interrupted {
            return Ok(End::Interrupted);
        }
        // After a call fault, the last run may have failed although the nodes are well.
        let has_recovered = self.has_passed() || self.application.command.application.call_faults.is_some();
        let auditor = Auditor::of(self.trial);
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

    fn run_with_call_faults(&mut self) -> Result<End, Failed> {
        // A fault may have hit while a worker started.
        let ready = self.wait(async |application| {
            if application.armed.has_hit() {
                application.armed.await_end().await;
                application.await_recovery().await;
                application.armed.await_end().await;
                application.armed.await_release().await;
            }
        })?;
        if ready == End::Interrupted || self.run(Phase::Faults, Duration::ZERO)? == End::Interrupted {
            return Ok(End::Interrupted);
        }
        self.has_failed_with_call_faults = !self.has_passed();
        let end = self.end_call_faults()?;
        let is_settled =
            self.trial.plan.may_end_early() && self.application.command.needs_no_comparison.get();
        self.must_recover =
            self.application.armed.has_hit() && !self.application.sightings.has_stopped_any() && !is_settled;
        Ok(end)
    }

    fn run_control(&mut self) -> Result<End, Failed> {
        if !self.application.armed.arm_control() {
            return Ok(End::Completed);
        }
        let end = self.run(Phase::Control, Duration::ZERO)?;
        self.application.armed.faults.disarm();
        if end == End::Interrupted { Ok(end) } else { self.end_call_faults() }
    }

    fn end_call_faults(&mut self) -> Result<End, Failed> {
        self.wait(async |application| {
            application.armed.end_on_connections();
            application.armed.await_end().await;
            application.armed.await_release().await;
        })
    }

    fn run_with_new_workers(&mut self) -> Result<End, Failed> {
        let replaced = self.wait(async |application| {
            // If the old ones are left, the next run fails too, and nothing is concluded.
            let _ = application.replace_workers().await;
            application.await_recovery().await;
        })?;
        if replaced == End::Interrupted { Ok(replaced) } else { self.run(Phase::NewWorkers, Duration::ZERO) }
    }

    fn run_under_faults(&mut self) -> Result<End, Failed> {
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
        if let Some(auditor) = Auditor::of(self.trial) {
            auditor.revive(&mut self.runner)?;
        }
        self.runner.await_readiness()?;
        self.must_recover = true;
        Ok(End::Completed)
    }

    fn run_after_healing(&mut self, pause: Duration) -> Result<End, Failed> {
        if !pause.is_zero() {
            self.runner.announce("the command has failed after healing; running it once more")?;
        }
        let recovered = self.wait(async move |application| {
            tokio::time::sleep(pause).await;
            application.await_leader(application.start_timeout).await;
            application.await_recovery().await;
        })?;
        if recovered == End::Interrupted { Ok(recovered) } else { self.run(Phase::Healed, Duration::ZERO) }
    }

    /// Runs a task beside the event loop.
    fn wait(&mut self, task: impl AsyncFnOnce(&Application) + 'static) -> Result<End, Failed> {
        let application = self.application.clone();
        let ended = self.runner.await_task(async move { task(&application).await })?;
        Ok(ended.map_or(End::Interrupted, |()| End::Completed))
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
