//! Runs the application's command, which is the one operation of its trial.

use super::Application;
use super::environment::Environment;
use super::output::{self, Output};
use super::runners::junit::Reports;
use super::runners::{ONLY_PREPARE, SELECTION_VARIABLES, Sources};
use super::workspace;
use crate::plan::TrialSpec;
use crate::run::launch::{Company, company};
use crate::run::live::RecordNote;
use crate::settings::application;
use crate::settings::quantity::Span;
use elenchus_core::LocalFuture;
use elenchus_core::application_call::ApplicationCall;
use elenchus_core::call_fault::needs_no_comparison;
use elenchus_core::client::{Capability, Client, Connector, Request, Response};
use elenchus_core::command_run::{COMMAND, CommandRun, Phase, WorkerCall};
use elenchus_core::outcome::{Cause, Outcome};
use elenchus_core::process::{NodeId, Process};
use elenchus_core::program::one_line;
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
/// How many calls of the workers, and of the command, the note of a run lists.
const LISTED_CALLS_MAX: usize = 300;
/// How much of a failed set-up's output its error quotes.
const QUOTED_LINES: usize = 3;
const QUOTED_CHARS_MAX: usize = 600;

/// What runs in the command's place, and is no operation of the trial.
pub(super) enum Extra<'s> {
    /// This shell command.
    Setup(&'s str),
    /// The command, whose plugin ends it before its first test.
    UpToFirstTest,
}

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
    /// Whether the run with the call faults speaks for itself.
    pub needs_no_comparison: Cell<bool>,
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
        let runs_anything = !application.command.is_empty() || application.setup.is_some();
        if runs_anything && let Some(directory) = log.parent() {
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
            needs_no_comparison: Cell::new(false),
        })
    }

    pub(crate) fn record_with(&self, record: RecordNote) {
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
    pub(crate) async fn pause_for(&self, time: Duration) {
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

    /// An error says how it ended, and quotes its output.
    pub async fn run_extra(&self, extra: Extra<'_>) -> Result<(), String> {
        let log = self.spawn.stdout.with_file_name("setup.log");
        let mut spawn = Spawn { stdout: log.clone(), stderr: log.clone(), ..self.spawn.clone() };
        spawn.env.retain(|(name, _)| !SELECTION_VARIABLES.contains(&name.as_str()));
        match extra {
            Extra::Setup(script) => spawn.argv = vec!["sh".into(), "-c".into(), script.into()],
            Extra::UpToFirstTest => spawn.env.push((ONLY_PREPARE.into(), "1".into())),
        }
        let mut output = Output::begin(&log, "set-up").map_err(|error| error.to_string())?;
        let status = self.execute(&spawn, FIRST_TIMEOUT, &mut output, company() == Company::Alone).await?;
        // Its tests and crashes are not those of the first run.
        self.events.take_results();
        let Some(exit) = failure(status, FIRST_TIMEOUT) else { return Ok(()) };
        let printed = elenchus_secrets::hide_recognised(&output.end());
        let mut last =
            Vec::from_iter(printed.lines().rev().filter(|it| !it.trim().is_empty()).take(QUOTED_LINES));
        if last.is_empty() {
            return Err(format!("it {exit}, and printed nothing"));
        }
        last.reverse();
        let last = one_line(&last.join(" / "), QUOTED_CHARS_MAX);
        Err(format!("it {exit}; its output in {} ends with `{last}`", log.display()))
    }

    async fn run(&self, number: u64) -> Result<CommandRun, String> {
        let mut output =
            Output::begin(&self.spawn.stdout, &format!("run {number}")).map_err(|error| error.to_string())?;
        let find = |place: &Path| self.files.path(&self.application.directory.join(place));
        let reports = Reports::before_run(&self.application, find);
        let is_shown = number == 1 && company() == Company::Alone;
        let timeout = self.timeout();
        let began = Instant::now();
        let status = self.execute(&self.spawn, timeout, &mut output, is_shown).await?;
        let took = began.elapsed();
        self.first_took.get_or_init(|| took);

        let printed = output.end();
        let sources = Sources {
            exit: failure(status, timeout),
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
        spawn: &Spawn,
        timeout: Duration,
        output: &mut Output,
        is_shown: bool,
    ) -> Result<Option<Status>, String> {
        let mut exits = self.exits.lock().await;
        let pid = self.supervisor.start(&self.name, spawn).await.map_err(|why| why.to_string())?;
        let deadline = Instant::now() + timeout;
        let status = loop {
            match tokio::time::timeout(SHOWING_INTERVAL, exits.recv()).await {
                Ok(Some(exit)) if exit.pid == pid => break Some(exit.status),
                // That of an earlier run, which was killed.
                Ok(Some(_)) => {}
                Ok(None) => return Err("its supervisor is gone".into()),
                Err(_) if Instant::now() >= deadline => break None,
                Err(_) if is_shown => _ = output.show(),
                Err(_) => {}
            }
            self.events.catch_up();
        };
        self.kill().await;
        if is_shown {
            output.show_rest();
        }
        Ok(status)
    }
}

/// How a process has ended, as in "exited with code 1"; `None` if it exited with code 0.
fn failure(status: Option<Status>, timeout: Duration) -> Option<String> {
    match status {
        None => Some(format!("did not end within {}", Span(timeout))),
        Some(Status::Exited(0)) => None,
        Some(status) => Some(status.to_string()),
    }
}

impl Application {
    /// Runs the command, records how it ended, and heals the faults that it has left.
    async fn run_command(&self, number: u64) -> Outcome<Value> {
        let requests_before = self.requests_sent();
        let calls_before = self.worker_calls();
        let own_before = self.gateway.calls(COMMAND);
        let mut run = self.command.run(number).await.unwrap_or_else(|why| CommandRun {
            number,
            phase: self.command.phase.get(),
            failure: Some(format!("could not be run: {why}")),
            ..CommandRun::default()
        });
        // A runner that was killed during its migrations could not say that they have ended.
        let _ = self.setup_calls.set_running(false);
        self.note_connections();
        run.requests = self.requests_sent() - requests_before;
        run.repetitions = self.armed.faults.take_repetitions();
        if matches!(run.phase, Phase::Healed | Phase::NewWorkers) {
            run.worker_calls = answered_since(&calls_before, self.worker_calls());
            run.own_calls = sent_since(&own_before, self.gateway.calls(COMMAND));
        }
        self.command.has_passed.set(run.failure.is_none());
        self.command.record(run.note());
        if number == 1 && self.command.application.call_faults.is_some() {
            let log = self.armed.faults.disarm();
            self.command.needs_no_comparison.set(needs_no_comparison(&run, &log.hits));
            self.command.record(log.note());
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
    now.iter().map(since).filter(|call| call.values > 0).take(LISTED_CALLS_MAX).collect()
}

/// The names of the calls that have had further requests. A part of them would mislead, so there are none if they are too many.
fn sent_since(before: &[ApplicationCall], now: Vec<ApplicationCall>) -> Vec<String> {
    // A log only grows at its end.
    let earlier = before.iter().map(|call| call.requests).chain(std::iter::repeat(0));
    let sent = now.into_iter().zip(earlier).filter(|(call, earlier)| call.requests > *earlier);
    let names = Vec::from_iter(sent.map(|(call, _)| call.name));
    if names.len() > LISTED_CALLS_MAX { Vec::new() } else { names }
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
