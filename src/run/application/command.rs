//! Runs the application's command, which is the one operation of its trial.

use super::Application;
use super::environment::Environment;
use super::output::{self, Output};
use super::runners::Sources;
use super::runners::junit::Reports;
use super::workspace;
use crate::plan::TrialSpec;
use crate::run::launch::{Company, company};
use crate::run::live::RecordNote;
use crate::settings::application;
use crate::settings::quantity::Span;
use elenchus_core::LocalFuture;
use elenchus_core::application_call::ApplicationCall;
use elenchus_core::client::{Capability, Client, Connector, Request, Response};
use elenchus_core::command_run::{COMMAND, CommandRun, Phase, WorkerCall};
use elenchus_core::outcome::{Cause, Outcome};
use elenchus_core::process::{NodeId, Process};
use elenchus_core::value::Value;
use elenchus_core::workload::Call;
use elenchus_core::world::Note;
use elenchus_host::local::outside::Files;
use elenchus_host::local::{Exits, Spawn, Status, Supervisor};
use elenchus_systems::proxy::TestEvents;
use std::cell::{Cell, OnceCell};
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

/// How long the first run may take by default.
const FIRST_TIMEOUT: Duration = Duration::from_secs(3_600);
/// A later run may take this long, plus so many times as long as the first. Retry timers often wait for a minute.
const LATER_TIMEOUT: Duration = Duration::from_secs(120);
const LATER_FACTOR: u32 = 3;
/// How often new output of the first run is shown.
const SHOWING_INTERVAL: Duration = Duration::from_millis(100);
/// The size of its log from which the middle of each run's output is left out.
const OUTPUT_BYTES_MAX: u64 = 16 << 20;
const WORKER_CALLS_MAX: usize = 300;

pub(super) struct Command {
    pub application: application::Application,
    name: NodeId,
    spawn: Spawn,
    files: Files,
    project: PathBuf,
    events: TestEvents,
    supervisor: Supervisor,
    exits: Mutex<Exits>,
    record: OnceCell<RecordNote>,
    /// For how long faults may hold up a run.
    fault_time: Duration,
    first_took: OnceCell<Duration>,
    /// That of the next run.
    pub phase: Cell<Phase>,
    /// Whether the last run has passed.
    pub has_passed: Cell<bool>,
}

impl Command {
    pub fn new(
        plan: &TrialSpec,
        (environment, events): (&Environment, TestEvents),
        folder: &Path,
        supervisor: Supervisor,
        exits: Exits,
        files: Files,
    ) -> Result<Command, String> {
        let application = plan.application.clone().unwrap_or_default();
        let name = NodeId::new(COMMAND);
        let log = crate::run::testbed::local::output(folder)(&name);
        if let Some(directory) = log.parent().filter(|_| !application.command.is_empty()) {
            std::fs::create_dir_all(directory)
                .map_err(|error| format!("{}: {error}", directory.display()))?;
        }
        let spawn = Spawn {
            argv: application.command.clone(),
            env: environment.variables(),
            unset: environment.unset.clone(),
            redirects: environment.redirects.clone(),
            cwd: Some(application.directory.clone()),
            stdout: log.clone(),
            stderr: log,
            is_job: true,
            output_max: Some(OUTPUT_BYTES_MAX),
            ..Spawn::default()
        };
        let fault_time = match application.call_faults {
            Some(_) => application.patience.map_or(Duration::ZERO, |patience| patience.0),
            None => plan.time_limit.0,
        };
        Ok(Command {
            project: workspace::project(&application).map_err(|error| error.to_string())?,
            events,
            application,
            name,
            spawn,
            files,
            supervisor,
            exits: Mutex::new(exits),
            record: OnceCell::new(),
            fault_time,
            first_took: OnceCell::new(),
            phase: Cell::default(),
            has_passed: Cell::new(false),
        })
    }

    pub fn record_with(&self, record: RecordNote) {
        self.record.get_or_init(|| record);
    }

    pub fn record(&self, note: Note) {
        if let Some(record) = self.record.get() {
            record(note);
        }
    }

    /// Ends all processes of the current run.
    pub async fn kill(&self) {
        // Whatever is left ends with the trial.
        let _ = self.supervisor.kill(&self.name).await;
    }

    /// Stops the current run for this time, if there is one.
    pub async fn pause_for(&self, time: Duration) {
        // Without a run there is nothing to pause, and the next one waits instead.
        let _ = self.supervisor.pause(&self.name).await;
        tokio::time::sleep(time).await;
        let _ = self.supervisor.resume(&self.name).await;
    }

    fn timeout(&self) -> Duration {
        let own = match (self.application.timeout, self.first_took.get()) {
            (Some(timeout), _) => timeout.0,
            (None, None) => FIRST_TIMEOUT,
            (None, Some(first)) => LATER_TIMEOUT + Duration::from_secs((*first * LATER_FACTOR).as_secs()),
        };
        if self.phase.get() == Phase::Faults { own + self.fault_time } else { own }
    }

    async fn run(&self, number: u64) -> Result<CommandRun, String> {
        let mut output = Output::begin(&self.spawn.stdout, number).map_err(|error| error.to_string())?;
        let find = |place: &Path| self.files.path(&self.application.directory.join(place));
        let reports = Reports::before_run(&self.application, find);
        let is_shown = number == 1 && company() == Company::Alone;
        let timeout = self.timeout();
        let began = Instant::now();
        let show = || {
            if is_shown {
                output.show();
            }
        };
        let status = self.execute(timeout, show).await?;
        let took = began.elapsed();
        self.first_took.get_or_init(|| took);
        if is_shown {
            output.show_rest();
        }

        let printed = output.end();
        let exit = match status {
            None => Some(format!("did not end within {}", Span(timeout))),
            Some(Status::Exited(0)) => None,
            Some(status) => Some(status.to_string()),
        };
        let sources = Sources {
            exit,
            events: self.events.take_results(),
            junit: reports.after_run(),
            selection: &self.application.tests,
            is_first_run: number == 1,
            printed: &printed,
            find: &|path| self.files.path(&self.project.join(path)),
        };
        Ok(CommandRun {
            number,
            phase: self.phase.get(),
            took,
            has_hung: status.is_none(),
            last_lines: elenchus_secrets::hide_recognised(&output::last_lines(&printed)),
            ..sources.read()
        })
    }

    /// How the command ended; `None` if it was killed after `timeout`. No process of it is left.
    async fn execute(
        &self,
        timeout: Duration,
        mut meanwhile: impl FnMut(),
    ) -> Result<Option<Status>, String> {
        let mut exits = self.exits.lock().await;
        let pid = self.supervisor.start(&self.name, &self.spawn).await.map_err(|why| why.to_string())?;
        let deadline = Instant::now() + timeout;
        let status = loop {
            match tokio::time::timeout(SHOWING_INTERVAL, exits.recv()).await {
                Ok(Some(exit)) if exit.pid == pid => break Some(exit.status),
                // That of an earlier run, which was killed.
                Ok(Some(_)) => {}
                Ok(None) => return Err("its supervisor is gone".into()),
                Err(_) if Instant::now() >= deadline => break None,
                Err(_) => meanwhile(),
            }
        };
        self.kill().await;
        Ok(status)
    }
}

impl Application {
    /// Runs the command, records how it ended, and heals the faults that it has left.
    async fn run_command(&self, number: u64) -> Outcome<Value> {
        let requests_before = self.requests_sent();
        let calls_before = self.worker_calls();
        let mut run = self.command.run(number).await.unwrap_or_else(|why| CommandRun {
            number,
            phase: self.command.phase.get(),
            failure: Some(format!("could not be run: {why}")),
            ..CommandRun::default()
        });
        self.note_connections();
        run.requests = self.requests_sent() - requests_before;
        run.repetitions = self.armed.faults.take_repetitions();
        if matches!(run.phase, Phase::Healed | Phase::NewWorkers) {
            run.worker_calls = answered_since(&calls_before, self.worker_calls());
        }
        self.command.has_passed.set(run.failure.is_none());
        self.command.record(run.note());
        if number == 1 && self.command.application.call_faults.is_some() {
            self.command.record(self.armed.faults.disarm().note());
        }
        // The history has any error.
        let _ = self.heal(None).await;
        run.summary().map_or(Outcome::Ok(Value::str("passed")), Outcome::not_done)
    }
}

/// The calls that have had further values in reply.
fn answered_since(before: &[ApplicationCall], now: Vec<ApplicationCall>) -> Vec<WorkerCall> {
    let values = |call: &ApplicationCall| call.values + call.pushes;
    let earlier =
        HashMap::<_, _>::from_iter(before.iter().map(|call| ((&call.caller, &call.name), values(call))));
    let since = |call: &ApplicationCall| WorkerCall {
        worker: call.caller.clone(),
        call: call.name.clone(),
        values: values(call) - earlier.get(&(&call.caller, &call.name)).copied().unwrap_or(0),
    };
    now.iter().map(since).filter(|call| call.values > 0).take(WORKER_CALLS_MAX).collect()
}

/// The connector of the trial, and its client.
pub(super) struct Launcher(pub Rc<Application>);

impl Connector for Launcher {
    fn capabilities(&self) -> &[Capability] {
        &[]
    }

    fn connect<'a>(
        &'a self,
        _node: &'a NodeId,
        _process: Process,
    ) -> LocalFuture<'a, Result<Box<dyn Client>, Cause>> {
        Box::pin(async { Ok(Box::new(Launcher(self.0.clone())) as Box<dyn Client>) })
    }
}

impl Client for Launcher {
    fn call<'a>(&'a mut self, _request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        Box::pin(async { Outcome::not_done("an application takes no requests") })
    }

    fn call_custom<'a>(&'a mut self, call: &'a Call) -> LocalFuture<'a, Outcome<Value>> {
        Box::pin(self.0.run_command(call.value.as_int().unwrap_or_default().unsigned_abs()))
    }
}
