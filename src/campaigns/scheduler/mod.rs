//! Runs the trials of every command. A [`Series`] only says which trial comes next, and takes the results.
//!
//! | module | what it does |
//! |---|---|
//! | `jobs` | the threads on which trials run |
//! | `load`, `pace` | whether the machine has room for another live trial; which trials only wait |
//! | `budget` | when a hunt starts no more trials, and when it interrupts the last ones |
//! | `confirmation` | runs a doubtful trial again, and stores the outcome with it |
//! | `lateness` | tells late work from lost work |

mod budget;
mod confirmation;
mod jobs;
mod lateness;
mod load;
mod pace;

pub(crate) use budget::{Budget, Deadline};
pub(crate) use confirmation::Method;
pub(crate) use lateness::{PATIENCE, Patience};

use super::examine::{Examined, Neighbours, Purpose, Trial};
use crate::registry::Registry;
use crate::run::launch::Company;
use crate::run::sharing::Parallelism;
use crate::terminal;
use confirmation::{Repetition, Suspect, Suspects};
use elenchus_host::signals::EndSignals;
use jobs::{Done, Job, Jobs};
use load::Load;
use pace::Pace;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How often the load, the signals and the budget are looked at.
const TICK: Duration = Duration::from_millis(500);
/// So many live trials run whatever the load, if there are as many jobs.
const LIVE_MIN: usize = 2;

/// Where the trials come from, and where their results go.
pub(crate) trait Series {
    type Purpose: Purpose;

    /// The trial to start now. `None` until a running one has ended, or for good if none runs.
    fn next(&mut self, parallelism: Parallelism) -> Result<Option<(Trial, Self::Purpose)>, String>;

    /// How a result must be confirmed before it is recorded; `None` if it stands.
    fn doubt(&self, _purpose: &Self::Purpose, _examined: &Examined) -> Option<Method> {
        None
    }

    /// Takes a result. It gets none of a trial that a signal or the deadline has kept from a verdict.
    fn record(&mut self, purpose: Self::Purpose, examined: Examined) -> Result<(), String>;

    /// How many of its live trials may work at once whatever the load, if that is more than usual.
    fn working_min(&self) -> usize {
        0
    }

    /// Whether it has found that its trials disturb each other.
    fn is_serial(&self) -> bool {
        false
    }

    /// Is called regularly, with the number of running trials.
    fn show(&self, _running: usize) {}
}

/// How the trials of a series run.
#[derive(Clone, Copy)]
pub(crate) enum Mode {
    /// One after the other, with the terminal to themselves. Between them, signals have their usual effect.
    Foreground,
    /// On so many threads of this process. They have nothing to heal, so a signal may end it at any moment.
    Simulated(usize),
    /// As many at once as the machine has room for. This must begin before any thread is started.
    Live(Parallelism, Option<Budget>),
}

/// Why a series stopped early.
pub(crate) enum Stop {
    Interrupted,
    /// A trial could not be planned, or a result could not be written.
    Failed(String),
}

impl Mode {
    fn parallelism(self) -> Parallelism {
        match self {
            Mode::Foreground => Parallelism::given(1),
            Mode::Simulated(jobs) => Parallelism::given(jobs),
            Mode::Live(parallelism, _) => parallelism,
        }
    }

    fn budget(self) -> Option<Budget> {
        if let Mode::Live(_, budget) = self { budget } else { None }
    }

    fn company(self) -> Company {
        if let Mode::Foreground = self { Company::Alone } else { Company::Series }
    }
}

/// Runs the trials of a series until it has no more.
pub(crate) fn run<S: Series>(registry: &Registry, series: &mut S, mode: Mode) -> Option<Stop> {
    // Threads inherit the blocked signals. One that did not block them would end the process.
    let signals = match mode {
        Mode::Foreground | Mode::Simulated(_) => None,
        Mode::Live(..) => match EndSignals::take(true) {
            Ok(signals) => Some(signals),
            Err(error) => return Some(Stop::Failed(format!("cannot block signals: {error}"))),
        },
    };
    let parallelism = mode.parallelism();
    terminal::set_shared(parallelism.jobs_max() > 1);
    let deadline = mode.budget().map(Budget::deadline);
    std::thread::scope(|scope| {
        let jobs = match mode.company() {
            Company::Alone => Jobs::on_this_thread(registry),
            Company::Series => Jobs::on_threads(scope, parallelism.jobs_max(), registry, deadline),
        };
        let scheduler = Scheduler {
            series,
            mode,
            jobs,
            signals: signals.as_ref(),
            deadline,
            parallelism,
            load: Load::new(),
            pace: Pace::default(),
            running: BTreeMap::new(),
            started: 0,
            suspects: Suspects::default(),
            is_ending: false,
            stop: None,
        };
        scheduler.run()
    })
}

struct Scheduler<'s, S: Series> {
    series: &'s mut S,
    mode: Mode,
    jobs: Jobs<'s, S::Purpose>,
    /// Only for live trials, which must heal their faults before the program ends.
    signals: Option<&'s EndSignals>,
    deadline: Option<Deadline>,
    parallelism: Parallelism,
    load: Load,
    pace: Pace,
    /// By the number of their start.
    running: BTreeMap<usize, Running>,
    started: usize,
    suspects: Suspects<S::Purpose>,
    /// Whether a signal or the deadline has interrupted the running trials.
    is_ending: bool,
    stop: Option<Stop>,
}

struct Running {
    began: Instant,
    neighbours: Neighbours,
    /// `None` in a trial's first run.
    repetition: Option<Repetition>,
}

impl Running {
    fn must_be_alone(&self) -> bool {
        self.repetition.as_ref().is_some_and(Repetition::must_be_alone)
    }
}

impl<S: Series> Scheduler<'_, S> {
    fn run(mut self) -> Option<Stop> {
        loop {
            while self.has_free_job() && self.start_next() {
                self.series.show(self.running.len());
            }
            if self.running.is_empty() {
                break;
            }
            let done = self.jobs.wait(TICK);
            self.notice_end();
            if let Some(done) = done {
                self.end(done);
            }
            // A single live trial writes the status line itself.
            if self.parallelism.jobs_max() > 1 {
                self.series.show(self.running.len());
            }
        }
        for (purpose, examined) in self.suspects.give_up() {
            self.record(purpose, examined);
        }
        self.series.show(0);
        terminal::set_status_prefix(String::new());
        terminal::clear_status();
        self.stop
    }

    fn has_free_job(&mut self) -> bool {
        self.notice_end();
        let jobs = if self.series.is_serial() { 1 } else { self.parallelism.jobs() };
        !self.is_ending && self.stop.is_none() && self.running.len() < jobs
    }

    /// Notices a signal, which has reached the running trials too, or the deadline, at which it interrupts them.
    fn notice_end(&mut self) {
        let Some(signals) = self.signals else { return };
        let is_interrupted = signals.received();
        if is_interrupted && self.stop.is_none() {
            self.stop = Some(Stop::Interrupted);
            if !self.running.is_empty() {
                message!("\nelenchus: interrupted: healing faults and checking the history");
            }
        }
        let is_overdue = self.deadline.is_some_and(Deadline::has_passed);
        if is_overdue && !self.is_ending && !self.running.is_empty() {
            message!(
                "the budget is spent; stopping the trials that are still running: {}",
                self.running.len()
            );
            signals.end_children();
        }
        self.is_ending |= is_interrupted || is_overdue;
    }

    /// Returns whether it has started a trial. Confirmations go first.
    fn start_next(&mut self) -> bool {
        let is_confirming = self.running.values().any(Running::must_be_alone);
        if (is_confirming || self.suspects.has_any_to_run_alone()) && !self.do_all_wait() {
            return false;
        }
        if let Some(suspect) = self.suspects.take_to_run_alone() {
            self.repeat(suspect);
            return true;
        }
        if !self.has_room() {
            return false;
        }
        if let Some(suspect) = self.suspects.take_to_wait_for(self.deadline) {
            self.repeat(suspect);
            return true;
        }
        if self.mode.budget().is_some_and(|budget| budget.left().is_zero()) {
            return false;
        }
        match self.series.next(self.parallelism) {
            Ok(Some((trial, purpose))) => {
                self.start(trial, purpose, None);
                true
            }
            Ok(None) => false,
            Err(why) => {
                self.stop = Some(Stop::Failed(why));
                false
            }
        }
    }

    fn has_room(&mut self) -> bool {
        let is_working = |running: &&Running| !self.pace.is_waiting(running.began.elapsed());
        let working = self.running.values().filter(is_working).count();
        let working_min = self.series.working_min().max(LIVE_MIN);
        !matches!(self.mode, Mode::Live(..)) || working < working_min || self.load.has_room()
    }

    /// Whether the running trials leave the machine to another one. A paused command is known to, and of any other trial
    /// the machine's load must show it.
    fn do_all_wait(&mut self) -> bool {
        let is_waiting = |running: &Running| self.pace.is_waiting(running.began.elapsed());
        let is_paused = |running: &Running| {
            running.repetition.is_some() && !running.must_be_alone() && running.began.elapsed() < PATIENCE
        };
        self.running.values().all(is_waiting)
            && (self.running.values().all(is_paused) || self.load.is_quiet())
    }

    fn repeat(&mut self, suspect: Suspect<S::Purpose>) {
        let (trial, purpose, repetition) = suspect.repeat();
        self.start(trial, purpose, Some(repetition));
    }

    fn start(&mut self, trial: Trial, purpose: S::Purpose, repetition: Option<Repetition>) {
        self.load.note_start(purpose.comes_in_groups());
        let is_alone = self.running.is_empty() || matches!(self.mode, Mode::Simulated(_));
        let neighbours = if is_alone { Neighbours::None } else { Neighbours::Busy };
        for other in self.running.values_mut() {
            other.neighbours = neighbours;
        }
        self.started += 1;
        self.running.insert(self.started, Running { began: Instant::now(), neighbours, repetition });
        let watch = self.parallelism.watch(self.mode.company());
        self.jobs.start(Job { id: self.started, trial, purpose, watch });
    }

    fn end(&mut self, Done { id, purpose, mut examined, watch }: Done<S::Purpose>) {
        let running = self.running.remove(&id).expect("each job ends once");
        let is_sharing = self.parallelism.learn(&watch);
        examined.neighbours = match &running.repetition {
            // Any others only waited.
            Some(repetition) if repetition.must_be_alone() => Neighbours::None,
            _ if is_sharing => Neighbours::Sharing,
            _ => running.neighbours,
        };
        self.pace.learn(&examined.row);
        examined.is_interrupted |= self.is_ending;
        let is_cut_off = self.is_ending && !examined.has_verdict();
        let series = &*self.series;
        let doubt = |purpose: &S::Purpose, examined: &Examined| series.doubt(purpose, examined);
        let settled = match running.repetition {
            None if is_cut_off => Vec::new(),
            None => self.suspects.admit(purpose, examined, &doubt),
            Some(repetition) if is_cut_off => self.suspects.put_back(purpose, repetition),
            Some(repetition) => self.suspects.settle(purpose, repetition, examined, &doubt),
        };
        for (purpose, examined) in settled {
            self.record(purpose, examined);
        }
    }

    fn record(&mut self, purpose: S::Purpose, examined: Examined) {
        if let Err(why) = self.series.record(purpose, examined) {
            self.stop.get_or_insert(Stop::Failed(why));
        }
    }
}
