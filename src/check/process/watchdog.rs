//! Lets a child process judge histories, and kills it at the deadline.
//!
//! The checkers test their budget between two steps of a model. They cannot interrupt a step that never
//! returns, or that allocates until the process dies. Therefore histories are checked in a child process
//! (this program), and the results that it reported are kept. One child checks many files; if it had to be
//! killed, the next file gets a new one.
//!
//! If a child crashes before the deadline, another one continues in the time that is left. It examines one
//! key at a time and announces each, so that the next crash shows which key causes it. A third child then
//! checks all other keys. Decided keys are not examined again.

use super::child::Worker;
use super::memory;
use super::progress::{ProgressLine, Stage};
use crate::check::job::{Decisions, Earlier, Exhibits, Job, Judged, LintMessage, Message, Read, Request};
use crate::check::outline::Outline;
use crate::files::file;
use crate::settings::quantity::Span;
use elenchus_core::event::Index;
use elenchus_core::figure;
use elenchus_core::verdict::{Anomaly, Validity, Verdict};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant, SystemTime};

/// The result of a job.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The format and the notes on reading.
    pub read: Read,
    /// The model, if there was one.
    pub model: Option<String>,
    /// The verdicts, or why there are none.
    pub answer: Answer,
    /// What the later checks need to know of the history, if it is a trial's.
    pub outline: Option<Box<Outline>>,
    /// Likely mistakes in the recording.
    pub lints: Vec<LintMessage>,
    /// The report or why there is none, if one was requested.
    pub report: Option<Result<PathBuf, String>>,
}

/// The verdicts on one file, or why there are none.
#[derive(Debug)]
pub enum Answer {
    /// Verdicts.
    Verdicts(Vec<Verdict>),
    /// The input or the options are wrong.
    Refused(String),
    /// The program failed.
    Broken(String),
}

impl Default for Answer {
    fn default() -> Answer {
        Answer::Broken("the checker process sent no result".into())
    }
}

/// The time after the deadline in which a check can end by itself.
const GRACE: Duration = Duration::from_millis(500);
/// The time between two looks at the memory of the child process.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Assigns jobs to a child process.
#[derive(Default)]
pub struct Watchdog {
    worker: Option<Worker>,
    /// The process that follows a running trial, and the directory of the trial.
    follower: Option<(Worker, OsString)>,
    /// When any check is cut off, whatever its job allows.
    end: Option<Instant>,
}

impl Watchdog {
    pub fn until(end: Option<Instant>) -> Watchdog {
        Watchdog { worker: None, follower: None, end }
    }

    /// Begins to check a trial that is about to run; [`Watchdog::judge`] does the rest. If no process can be
    /// started now, that method does it all.
    pub fn begin(&mut self, job: &Job) {
        let job = Job { is_running: true, ..job.clone() };
        self.follower = self.assign(&job).ok().map(|worker| (worker, job.path));
    }

    /// Checks one history, in little more time than the job allows.
    pub fn judge(&mut self, job: &Job) -> Outcome {
        let files = Files::of(job);
        let mut job_state = JobState { end: self.end, ..JobState::default() };
        let mut round = job.clone();
        loop {
            let worker = match self.follower.take().filter(|(_, folder)| *folder == job.path) {
                Some((follower, _)) => {
                    // It may be in a step that does not end.
                    job_state.start_clock(job);
                    follower.end_trial()
                }
                None => self.assign(&round),
            };
            let worker = match worker {
                Ok(worker) => worker,
                Err(e) => return broken(&e),
            };
            let crash = match job_state.follow(worker, &round) {
                Ok(worker) => {
                    // This process has read standard input to its end, and cannot receive another job from
                    // there.
                    let can_go_on = job.path != "-";
                    // Memory that its allocator has kept would count for the next file.
                    let is_small =
                        |worker: &Worker| !job.memory_covers_history || worker.held() <= memory::PROGRAM;
                    self.worker = Some(worker).filter(|worker| can_go_on && is_small(worker));
                    return job_state.outcome;
                }
                Err(crash) => crash,
            };
            match job_state.again(&round, &crash) {
                Some(next) if files == Files::of(job) => round = next,
                _ => return job_state.cut_off(&round, &crash.why),
            }
        }
    }

    /// Lets the process that checked the last trial build its report. Returns the page, if it did.
    pub fn report(&mut self) -> Option<PathBuf> {
        match self.ask(&Request::Report)? {
            Message::Reported(built) => built.ok(),
            _ => None,
        }
    }

    /// The operations of these events of the last trial; `None` if its process has ended.
    pub fn exhibits(&mut self, events: Vec<Index>) -> Option<Result<Exhibits, String>> {
        match self.ask(&Request::Exhibits(events))? {
            Message::Exhibits(exhibits) => Some(exhibits),
            _ => None,
        }
    }

    /// The answer of the process that checked the last trial, if it still has the history.
    fn ask(&mut self, request: &Request) -> Option<Message> {
        let mut worker = self.worker.take()?.request(request).ok()?;
        let mut answer = None;
        loop {
            match worker.next(GRACE) {
                Ok(Message::Done) => break,
                Ok(message) => answer = Some(message),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return None,
            }
        }
        self.worker = Some(worker);
        answer
    }

    /// A child process that has the job.
    fn assign(&mut self, job: &Job) -> io::Result<Worker> {
        if job.path == "-" {
            return Worker::start(job);
        }
        self.worker
            .take()
            .map_or_else(|| Worker::start(job), Ok)?
            .request(&Request::Judge(Box::new(job.clone())))
    }
}

fn broken(error: &io::Error) -> Outcome {
    let why = format!("the checker process failed: {error}");
    Outcome { answer: Answer::Broken(why), ..Outcome::default() }
}

/// The sizes and times of a job's files. If they change, earlier decisions no longer apply.
#[derive(PartialEq)]
struct Files(Vec<Option<(u64, SystemTime)>>);

impl Files {
    fn of(job: &Job) -> Files {
        let look = |path: &Path| {
            let data = std::fs::metadata(path).ok()?;
            Some((data.len(), data.modified().ok()?))
        };
        let model = job.model.as_ref().map(PathBuf::from);
        let plan = job.trial.then(|| Path::new(&job.path).join(file::PLAN));
        Files([Some(job.history()), model, plan].into_iter().flatten().map(|path| look(&path)).collect())
    }
}

/// The early end of a child process.
struct Crash {
    why: String,
    /// Whether it was killed at the deadline.
    late: bool,
}

/// The progress of one job over all child processes.
#[derive(Default)]
struct JobState {
    outcome: Outcome,
    deadline: Option<Instant>,
    /// That of the watchdog.
    end: Option<Instant>,
    /// Whether there is a verdict, so that only the report is missing.
    judged: bool,
    progress: Progress,
    /// The bytes of the file that were read.
    bytes_read: u64,
    line: ProgressLine,
    /// The verdicts of the checkers that are quick.
    quick: Vec<Verdict>,
    /// The part that is being examined; only known after an earlier crash.
    begun: Option<usize>,
    /// The parts that caused crashes, and how.
    crashing: BTreeMap<usize, String>,
}

/// The decisions so far.
#[derive(Default)]
struct Progress {
    parts: usize,
    /// For each part. Nearly all are valid, and there may be millions.
    is_valid: Vec<bool>,
    unknown: BTreeSet<usize>,
    invalid: BTreeSet<usize>,
    /// The first invalid parts, without evidence.
    anomalies: BTreeMap<usize, Anomaly>,
    /// Whether different checkers use the same numbers for their parts.
    mixed: bool,
}

impl JobState {
    /// Handles messages until the job is done or the child process has ended.
    fn follow(&mut self, mut worker: Worker, job: &Job) -> Result<Worker, Crash> {
        loop {
            match worker.next(LOOK_EVERY) {
                Ok(Message::Done) => return Ok(worker),
                Ok(message) => self.handle(message, job),
                Err(RecvTimeoutError::Timeout) if self.is_late() && !worker.is_sending() => {
                    let why = format!(
                        "the time limit ({}) was reached during a step that did not finish, and the check \
                         was killed",
                        Span(job.allowed())
                    );
                    return Err(Crash { why, late: true });
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(Crash { why: worker.failure(job), late: false });
                }
            }
            if !self.judged && self.end.is_some_and(|end| Instant::now() >= end) {
                return Err(Crash {
                    why: "the budget was spent before the check had ended".into(),
                    late: true,
                });
            }
            if job.memory_covers_history && worker.held().saturating_sub(memory::PROGRAM) > job.memory {
                // The unread messages name the part that used the memory, and hold the decisions before it.
                worker.last_messages().into_iter().for_each(|message| self.handle(message, job));
                let read = self.deadline.map(|_| &self.outcome.read);
                return Err(Crash { why: memory::exceeded(job, read), late: false });
            }
            if self.line.is_due() && !self.judged {
                let stage = self.stage(job);
                self.line.show(Path::new(&job.path), stage);
            }
        }
    }

    fn is_late(&self) -> bool {
        !self.judged && self.deadline.is_some_and(|deadline| Instant::now() >= deadline)
    }

    fn stage(&self, job: &Job) -> Stage {
        let Some(deadline) = self.deadline else {
            let all = std::fs::metadata(job.history()).map_or(0, |data| data.len());
            return Stage::Reading { done: self.bytes_read, all };
        };
        let Progress { parts, unknown, invalid, .. } = &self.progress;
        let (done, all) =
            ((self.progress.valid().count() + unknown.len() + invalid.len()) as u64, *parts as u64);
        Stage::Judging { done, all, limit: deadline.saturating_duration_since(Instant::now() + GRACE) }
    }

    fn start_clock(&mut self, job: &Job) {
        self.deadline = Instant::now().checked_add(job.timeout.saturating_add(GRACE));
        self.line.begin_stage();
    }

    fn handle(&mut self, message: Message, job: &Job) {
        match message {
            Message::Reading(bytes) => self.bytes_read = bytes,
            Message::Read(read) => {
                self.outcome.read = read;
                if job.earlier.is_none() {
                    self.start_clock(job);
                }
            }
            Message::Quick(verdicts) => self.quick = verdicts,
            Message::Outlined(outline) => self.outcome.outline = Some(outline),
            Message::Begun(part) => self.begun = Some(part),
            Message::Decided(news) => self.progress.add(news),
            Message::Judged(judged) => self.conclude(judged),
            Message::Refused(why) => (self.outcome.answer, self.judged) = (Answer::Refused(why), true),
            Message::Broken(why) => (self.outcome.answer, self.judged) = (Answer::Broken(why), true),
            Message::Reported(report) => self.outcome.report = Some(report),
            Message::Exhibits(_) | Message::Done => {}
        }
    }

    fn conclude(&mut self, Judged { model, verdicts, lints, notes }: Judged) {
        self.outcome.model = model;
        self.outcome.lints = lints;
        self.outcome.read.notes.extend(notes);
        self.judged = true;
        // A violation is proven, even if a later process had no time for that part.
        let lost = Verdict::merge(&verdicts) != Validity::Invalid && !self.progress.anomalies.is_empty();
        let why = "the last checker process ran out of time before it could repeat an earlier one's results";
        let earlier = lost.then(|| self.progress.verdict(why));
        self.outcome.answer = Answer::Verdicts(earlier.into_iter().chain(verdicts).collect());
    }

    /// The job for the next process, if another one could get further.
    fn again(&mut self, job: &Job, crash: &Crash) -> Option<Job> {
        if self.judged || crash.late || job.path == "-" || self.progress.mixed {
            return None;
        }
        if job.earlier.is_some() {
            // A crash outside of all parts would happen again.
            self.crashing.insert(self.begun.take()?, crash.why.clone());
        }
        let left = self.deadline?.saturating_duration_since(Instant::now());
        let timeout = left.checked_sub(GRACE).filter(|left| !left.is_zero())?;
        let earlier = Earlier {
            allowed: job.allowed(),
            valid: self.progress.valid().collect(),
            crashing: self.crashing.clone().into_iter().collect(),
        };
        Some(Job { timeout, earlier: Some(earlier), ..job.clone() })
    }

    /// The result of a job that no process could finish.
    fn cut_off(mut self, job: &Job, why: &str) -> Outcome {
        self.outcome.report = job.report.as_ref().map(|_| Err(why.to_owned()));
        if self.judged {
            return self.outcome;
        }
        let first = match (self.progress.parts, self.deadline) {
            (0, None) => nothing(&format!("while reading the history, {why}")),
            (0, Some(_)) => nothing(why),
            _ => self.progress.verdict(why),
        };
        self.outcome.answer = Answer::Verdicts([first].into_iter().chain(self.quick).collect());
        self.outcome.model.clone_from(&job.model);
        self.outcome
    }
}

fn nothing(why: &str) -> Verdict {
    Verdict::new("check", Validity::Unknown, format!("undecided: {why}"))
}

impl Progress {
    fn valid(&self) -> impl Iterator<Item = usize> {
        self.is_valid.iter().enumerate().filter_map(|(part, is_valid)| is_valid.then_some(part))
    }

    fn add(&mut self, news: Decisions) {
        self.parts = news.parts;
        self.mixed |= news.mixed;
        for part in news.valid {
            self.is_valid.resize(self.is_valid.len().max(part + 1), false);
            self.is_valid[part] = true;
        }
        self.unknown.extend(news.unknown);
        self.invalid.extend(news.invalid);
        self.anomalies.extend(news.anomalies);
    }

    /// The verdict of an unfinished check: decisions are kept, the rest is unknown.
    fn verdict(&self, why: &str) -> Verdict {
        let parts = self.parts;
        let decided = self.invalid.len() + self.valid().filter(|part| !self.invalid.contains(part)).count();
        let undecided = parts.saturating_sub(decided);
        let rest = match undecided {
            0 => format!("all {parts} keys were decided, but no further details are available: {why}"),
            _ => format!("{undecided} of {parts} keys are undecided: {why}"),
        };
        let checker = elenchus_checkers::linearizability::NAME;
        let mut verdict = match self.anomalies.values().next() {
            None => Verdict::new(checker, Validity::Unknown, rest),
            Some(first) => Verdict::new(checker, Validity::Invalid, format!("{}; {rest}", first.sentence))
                .with(figure::NOT_SEARCHED, vec![rest]),
        };
        verdict.class = self.anomalies.values().next().map(|first| first.class.clone());
        verdict.anomalies = self.anomalies.values().cloned().collect();
        verdict
            .with_figure("keys", parts)
            .with_figure("keys_invalid", self.invalid.len())
            .with_figure("keys_unknown", undecided)
    }
}
