//! Checks a trial in the child process. The history of a running trial is read and checked while it grows, so
//! that little is left to do at its end.

use super::early::EarlyCheck;
use super::partial_results::{self, ReportedFile};
use super::worker::{allow, budget, send};
use super::{client_doubt, exhibits, limits};
use crate::check::job::{Job, Judged, Message, Read};
use crate::check::outline::Outline;
use crate::check::trace::Traces;
use crate::check::verdicts::{self, JudgeError};
use crate::check::{conclude, extra_models, nodes, observers, signature};
use crate::files::{file, read_json};
use crate::plan::TrialSpec;
use crate::registry::Registry;
use elenchus_checkers::{Checks, check_all};
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Checker, Unwatched};
use elenchus_core::event::Index;
use elenchus_core::format::{Format, Recording};
use elenchus_core::history::{History, Malformed};
use elenchus_core::store::history_file::{self, GrowingLog, HistoryError};
use elenchus_core::verdict::Verdict;
use elenchus_host::memory;
use elenchus_report::folder::Folder;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

/// The time between two looks at a growing history.
const PAUSE: Duration = Duration::from_millis(250);
/// The time for checking after each look. The nodes need the processors more.
const AHEAD_MAX: Duration = Duration::from_millis(50);

/// The observers of a history with more events run on two threads.
const ONE_THREAD_MAX: usize = 1 << 20;

/// The trial that was checked last. Its report need not read the history again.
pub struct JudgedTrial {
    folder: PathBuf,
    recording: Recording,
}

impl JudgedTrial {
    /// Sends the operations that these events belong to.
    pub fn exhibits(&self, events: &[Index]) -> io::Result<()> {
        send(&Message::Exhibits(exhibits::of(events, &self.recording.history)))
    }

    /// Builds the report, once the parent has written the verdicts, and sends the result.
    pub fn report(self) -> io::Result<()> {
        memory::release_unused();
        let read = Folder::with_history(&self.folder, self.recording);
        let built = read.and_then(|read| elenchus_report::build(&self.folder, read));
        send(&Message::Reported(built.map(|built| built.page).map_err(|error| error.to_string())))
    }
}

/// Checks the trial of a job, and sends the result.
pub fn judge(
    job: &Job,
    registry: &Registry,
    began: Instant,
    judged_trial: &mut Option<JudgedTrial>,
) -> io::Result<()> {
    let verdicts = std::thread::scope(|scope| {
        let (announce, end) = channel();
        if job.is_running {
            scope.spawn(move || {
                io::stdin().lines().next();
                drop(announce);
            });
        }
        verdicts(job, registry, began, &end)
    });
    limits::lift();
    send(&match verdicts {
        Ok((verdicts, recording)) => {
            *judged_trial = Some(JudgedTrial { folder: job.path.clone().into(), recording });
            Message::Judged(Judged { verdicts, ..Judged::default() })
        }
        Err(error) => Message::Refused(error.to_string()),
    })
}

/// Checkers that only collect statistics are quick, and report first. A closed pipe shows when the result is sent.
fn verdicts(
    job: &Job,
    registry: &Registry,
    began: Instant,
    end: &Receiver<()>,
) -> Result<(Vec<Verdict>, Recording), JudgeError> {
    let folder = Path::new(&job.path);
    let plan = verdicts::plan(folder)?;
    let mut checkers = match extra_models::named(&plan.workload) {
        Some(model) => vec![model],
        None => verdicts::checkers(&plan, registry)?,
    };
    if job.run_checkers {
        plan.allow_model_program(&mut checkers);
    }
    let traces: Vec<_> = Traces::of(folder, &plan).into_iter().map(|traces| Box::new(traces) as _).collect();
    let (mut checks, mut traces) = (Checks::new(&checkers), Checks::new(&traces));
    let recording = if job.is_running {
        follow(job, [&mut checks, &mut traces], EarlyCheck::new(folder, &plan, &checkers), end)
    } else {
        read(job)
    };
    let recording = recording.map_err(|error| verdicts::unreadable(folder, error))?;
    let history = &recording.history;
    let malformed = |malformed| JudgeError::Malformed { path: job.history(), malformed };
    let _ = send(&Message::Read(Read { format: Format::Jsonl.name().into(), ..Read::default() }));

    let trace_bytes = trace_bytes(folder, &plan);
    allow(job, history, trace_bytes.unwrap_or(0));
    let budget = budget(job, began);
    let budget = if accepts_anomalies(&plan) { budget.with_every_class() } else { budget };
    let record = read_json(&folder.join(file::TRIAL)).ok();
    let observers = observers::of(&plan, record.as_ref(), history, registry);
    let mut observed = observe(observers, history, &budget).map_err(malformed)?;
    if trace_bytes.is_some() {
        observed.extend(traces.finish(history, &budget, &Unwatched).map_err(malformed)?);
    }
    // The parent gets these first, because the search may never end.
    let _ = send(&Message::Quick(observed.clone()));
    let _ = send(&Message::Outlined(Box::new(Outline::of(history, &plan))));
    // The allocator would not use what these steps have freed for the checkers on other threads.
    memory::release_unused();
    let judged =
        partial_results::watched(job, |watch| checks.finish(history, &budget, watch)).map_err(malformed)?;

    let mut verdicts = [judged, observed].concat();
    if budget.is_over() {
        conclude::mark_unfinished(&mut verdicts);
    }
    // The other testbeds have no client but our own.
    if plan.cluster.is_some() {
        conclude::doubt_client(&mut verdicts, client_doubt::of(&checkers, history, &budget));
    }
    let slot_nodes = plan.slot_nodes();
    let is_routed = plan.cluster.as_ref().is_some_and(|cluster| !cluster.client.sql_route().is_node());
    conclude::add_nodes(&mut verdicts, |verdict| {
        let by_slot = nodes::of(verdict, history, plan.concurrency, &slot_nodes);
        if is_routed { nodes::routed(by_slot, history, folder) } else { by_slot }
    });
    conclude::name_power_failures(&mut verdicts, history, &plan);
    Ok((verdicts, recording))
}

/// Whether the plan accepts a class of anomalies. The other signatures stand for one cause, such as a crash.
fn accepts_anomalies(plan: &TrialSpec) -> bool {
    plan.accept.iter().any(|accepted| !signature::has_fingerprint(accepted))
}

/// The size of the nodes' traces; `None` if there are none to check.
fn trace_bytes(folder: &Path, plan: &TrialSpec) -> Option<usize> {
    let traces = Traces::of(folder, plan)?;
    // A script is checked while it runs.
    if plan.script.is_some() || !traces.folder.is_dir() {
        return None;
    }
    Some(usize::try_from(Traces::size(&traces.folder)).unwrap_or(usize::MAX))
}

/// The verdicts of the observers. Each of the first four reads all events.
fn observe(
    mut first: Vec<Box<dyn Checker>>,
    history: &History,
    budget: &Budget,
) -> Result<Vec<Verdict>, Malformed> {
    if history.len() <= ONE_THREAD_MAX {
        return check_all(first, history, budget);
    }
    let second = first.split_off(first.len().min(3));
    std::thread::scope(|scope| {
        let second = scope.spawn(|| check_all(second, history, budget));
        Ok([check_all(first, history, budget)?, second.join().expect("panics of checkers are caught")?]
            .concat())
    })
}

fn read(job: &Job) -> Result<Recording, HistoryError> {
    history_file::read_trial(&mut ReportedFile::open(&job.history())?)
}

/// Reads and checks the history until `end` is closed. Returns all of it.
fn follow(
    job: &Job,
    mut all: [&mut Checks<'_>; 2],
    mut early: EarlyCheck<'_>,
    end: &Receiver<()>,
) -> Result<Recording, HistoryError> {
    let runs_after = |pause| end.recv_timeout(pause) == Err(RecvTimeoutError::Timeout);
    // The file exists once the cluster is ready.
    while !job.history().exists() && runs_after(PAUSE) {}
    let (mut file, mut log) = (File::open(job.history())?, GrowingLog::packed());
    while runs_after(PAUSE) {
        limits::lift();
        while log.read_on(&mut file)? && runs_after(Duration::ZERO) {}
        allow(job, log.history(), 0);
        for checks in &mut all {
            checks.advance(log.history(), &Budget::new(AHEAD_MAX, job.memory).with_threads(1));
        }
        if runs_after(Duration::ZERO) {
            early.look(log.history(), all[0].suspects_violation());
        }
    }
    limits::lift();
    log.finish(&mut file)
}
