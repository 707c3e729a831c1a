//! Finds the failures of a trial: the reports in its logs and the exits in its history, matched with each other.

use super::cause::Cause;
use super::crashes::CHECKER;
use super::excuses::{Excuses, LOST_CONNECTION};
use super::exits::{self, Exit, Status};
use super::formats::Layout;
use super::scan::{self, Report};
use super::timeline::When;
use super::{Trial, children};
use crate::check::log_files::{LogFile, LogKind};
use crate::check::signature;
use crate::plan::Testbed;
use crate::run::audit::record::Down;
use elenchus_core::process::NodeId;
use std::collections::BTreeSet;
use std::ops::Range;

/// How many different causes are kept, and how many places of each in one log.
const CAUSES_MAX: usize = 100;
const PLACES_MAX: usize = 10_000;
/// How many bytes other threads may log between a report and the exit that it causes.
const EPILOGUE_BYTES: u64 = 8 << 10;
/// The same in the log of clients, up to the end of the line about the exit.
const CLIENT_EPILOGUE_BYTES: u64 = 256;
/// The same between a report or an exit and a note about the same death.
const NOTE_DISTANCE_BYTES: u64 = 64 << 10;
/// The exit code of the race detectors.
const RACE_EXIT: Status = Status::Code(66);

/// A cause on one instance: with one exit, or so many times without.
pub(super) struct Failure<'t> {
    pub cause: Cause,
    pub instance: &'t NodeId,
    pub is_client: bool,
    /// `logs/n1/output.log:17`
    pub source: String,
    pub exit: Option<&'t Exit>,
    /// The signal, if a process below the main one has died of it.
    pub child_signal: Option<Status>,
    pub when: When,
    pub count: usize,
    /// Why it is no bug.
    pub excuse: Option<&'static str>,
    /// The signature of its exit alone, which it had in the releases that did not recognise its report.
    pub former_signature: Option<String>,
}

impl Failure<'_> {
    pub fn signature(&self) -> String {
        let class = format!("{}{}", if self.is_client { "client-" } else { "" }, self.cause.class);
        signature::at_site(signature::new(CHECKER, &class, &self.cause.identity), &self.cause.site)
    }

    /// What it shares with other failures of the same bug, if they can have other signatures.
    pub fn family(&self) -> Option<String> {
        Some(signature::new(CHECKER, self.cause.class, &self.cause.outline()?))
    }
}

pub(super) struct Failures<'t> {
    pub all: Vec<Failure<'t>>,
    /// How many lines were searched.
    pub lines: u64,
    /// Why others were not.
    pub gaps: Vec<String>,
}

impl<'t> Failures<'t> {
    pub fn of(trial: &'t Trial<'t>, down: &[Down]) -> Failures<'t> {
        let mut search = Search {
            trial,
            down,
            sightings: Vec::new(),
            listed_tracebacks: Vec::new(),
            silent_python_exits: BTreeSet::new(),
            lines: 0,
            gaps: trial.logs.gaps.clone(),
        };
        for log in trial.logs.files.iter().filter(|log| log.kind != LogKind::Assertions) {
            search.scan(log);
        }
        for instance in trial.plan.instances().iter().filter(|_| trial.plan.testbed() != Testbed::External) {
            if !trial.logs.files.iter().any(|log| log.is_of(instance)) {
                search.gaps.push(format!("{instance} has no log"));
            }
        }
        search.explain_python_exits();
        search.drop_explained_notes();
        let mut excuses = Excuses::new(trial);
        let mut all = Vec::new();
        for exit in trial.exits() {
            let last_lines = search.last_lines(exit);
            let bare = Cause::of_exit(exit.status, last_lines.1.clone(), &trial.plan.nodes);
            let former_signature = Some(signature::new(CHECKER, bare.class, &bare.identity));
            for failure in search.explain(exit, &last_lines) {
                let mut excuse = excuses.of_exit(exit, &failure.cause, &last_lines.1);
                // A shutdown closes connections, and a thread may report that just before the exit.
                if excuse.is_none() && exit.may_be_clean() {
                    excuse = excuses.of_report(&failure);
                }
                all.push(Failure { excuse, former_signature: former_signature.clone(), ..failure });
            }
        }
        for sighting in search.sightings.iter().filter(|sighting| !sighting.ends.is_empty()) {
            let failure = sighting.failure(trial, None);
            all.push(Failure { excuse: excuses.of_report(&failure), ..failure });
        }
        // Without a panic, the exit code of a shutdown means nothing.
        all.retain(|it| it.cause.class != "exit" || it.exit.is_none_or(|exit| !exit.during_shutdown));
        // Small servers and clients do that in every trial, so only a campaign that asks for an audit hears of it.
        all.retain(|failure| failure.excuse != Some(LOST_CONNECTION) || trial.plan.has_strict_audit());
        Failures { all, lines: search.lines, gaps: search.gaps }
    }
}

/// The reports with one cause in one log.
struct Sighting<'t> {
    cause: Cause,
    log: &'t LogFile,
    line: u64,
    /// Where those end that no exit has claimed.
    ends: Vec<u64>,
    child_signal: Option<Status>,
}

impl<'t> Sighting<'t> {
    fn failure(&self, trial: &Trial<'_>, exit: Option<&'t Exit>) -> Failure<'t> {
        let when = match exit {
            Some(exit) => exit.time..=exit.time,
            None => trial.events().timeline.when(self.log, &self.ends),
        };
        Failure {
            cause: self.cause.clone(),
            instance: &self.log.instance,
            is_client: self.log.kind == LogKind::Client,
            source: format!("{}:{}", self.log.path.display(), self.line),
            exit,
            child_signal: self.child_signal,
            when,
            count: if exit.is_some() { 1 } else { self.ends.len() },
            excuse: None,
            former_signature: None,
        }
    }

    /// Otherwise the process may have survived it, unless it was its last output.
    fn usually_causes(&self, exit: &Exit) -> bool {
        match self.cause.class {
            // The codes of Go and Rust.
            "panic" => matches!(exit.status, Status::Code(2 | 101) | Status::Signal(_)),
            "exception" => self.cause.quote.starts_with("Exception in thread \"main\""),
            _ => true,
        }
    }

    /// Whether such a report can end a process in this way.
    fn can_cause(&self, exit: &Exit) -> bool {
        self.log.is_of(&exit.instance)
            && self.child_signal.is_none()
            && !self.cause.is_routine
            && match self.cause.class {
                "data-race" => exit.status == RACE_EXIT,
                "signal" | "sanitizer" => !exit.status.is_from_outside(),
                _ => exit.status.is_voluntary(),
            }
    }
}

/// Whether an exit right after a report shows that the program did not survive what it may have caught.
fn is_last_word(report: &Report, exit: &Exit) -> bool {
    match report.format().layout {
        Layout::PythonAtExit => {
            exit.status == Status::Code(1) && (!exit.during_shutdown || report.is_whole_traceback())
        }
        _ => !exit.during_shutdown,
    }
}

struct Search<'t, 'd> {
    trial: &'t Trial<'t>,
    down: &'d [Down],
    sightings: Vec<Sighting<'t>>,
    /// The last traceback that reaches the top of its program, in each file of `cluster.logs`.
    listed_tracebacks: Vec<(&'t LogFile, Report)>,
    /// The instances on which a Python process has failed without a traceback in their output.
    silent_python_exits: BTreeSet<&'t NodeId>,
    lines: u64,
    gaps: Vec<String>,
}

impl<'t> Search<'t, '_> {
    fn scan(&mut self, log: &'t LogFile) {
        let trial = self.trial;
        let exits =
            trial.exits().iter().filter(|exit| exit.instance == log.instance && log.kind == LogKind::Output);
        let exit_offsets = Vec::from_iter(exits.filter_map(|exit| Some((exit, self.output_of(exit)?.end))));
        let ends_process = |report: &Report| {
            exit_offsets.iter().any(|(exit, offset)| *offset == report.end && is_last_word(report, exit))
        };
        let mut traceback: Option<Report> = None;
        let mut note: Option<Report> = None;
        let mut last_end = None;
        let scanned = scan::scan(&trial.folder.join(&log.path), &trial.budget, |report| {
            let follows_report =
                last_end.replace(report.end).is_some_and(|end| report.end - end <= CLIENT_EPILOGUE_BYTES);
            let last_traceback = traceback.take();
            match report.format().layout {
                _ if report.may_be_caught() && log.kind == LogKind::Listed && report.is_whole_traceback() => {
                    self.listed_tracebacks.retain(|(earlier, _)| !std::ptr::eq(*earlier, log));
                    self.listed_tracebacks.push((log, report));
                }
                _ if report.may_be_caught() && !ends_process(&report) => traceback = Some(report),
                Layout::ChildSignal => {
                    if note.take().is_none_or(|earlier| !children::is_same_death(&earlier, &report)) {
                        self.add_child_signal(log, &report);
                        note = Some(report);
                    }
                }
                Layout::ChildExit => {
                    let is_uncaught =
                        |it: &Report| report.end - it.end <= EPILOGUE_BYTES && it.is_whole_traceback();
                    if let Some(mut uncaught) = last_traceback.filter(is_uncaught) {
                        // A start script may exit with its child, and then the note is its last output.
                        uncaught.end = report.end;
                        self.add_report(log, uncaught);
                    } else {
                        self.silent_python_exits.insert(&log.instance);
                    }
                }
                Layout::ClientExit => {
                    let previous = if follows_report { last_traceback } else { None };
                    previous.into_iter().for_each(|uncaught| self.add_report(log, uncaught));
                    self.add_client_exit(log, report, follows_report);
                }
                Layout::Abort
                    if self
                        .sightings
                        .iter()
                        .any(|it| std::ptr::eq(it.log, log) && it.cause.class != "signal") => {}
                _ => self.add_report(log, report),
            }
        });
        match scanned {
            Ok(lines) => self.lines += lines,
            Err(error) => self.gaps.push(format!("{}: {error}", log.path.display())),
        }
    }

    /// A client may exit whenever it likes, so only a fatal signal counts.
    fn add_client_exit(&mut self, log: &'t LogFile, report: Report, is_explained: bool) {
        const SIGPIPE: Status = Status::Signal(13);
        let status = Status::parse(report.headline());
        if status.is_fatal_signal() && status != SIGPIPE && !(is_explained && status.is_voluntary()) {
            let quote = report.headline().to_owned();
            let cause = Cause { quote, lines: report.lines, ..Cause::of_exit(status, Vec::new(), &[]) };
            self.add(Sighting { cause, log, line: report.line, ends: vec![report.end], child_signal: None });
        }
    }

    /// Clients also log what servers tell them.
    fn add_child_signal(&mut self, log: &'t LogFile, report: &Report) {
        if log.kind != LogKind::Client
            && let Some(signal) = children::fatal_signal(report.headline())
        {
            let quote = report.lines[0].clone();
            let cause =
                Cause { quote, lines: report.lines.clone(), ..Cause::of_exit(signal, Vec::new(), &[]) };
            self.add(Sighting {
                cause,
                log,
                line: report.line,
                ends: vec![report.end],
                child_signal: Some(signal),
            });
        }
    }

    /// A script may send a server's output to a file, far from the note of its exit.
    fn explain_python_exits(&mut self) {
        for (log, traceback) in std::mem::take(&mut self.listed_tracebacks) {
            if self.silent_python_exits.contains(&log.instance) {
                self.add_report(log, traceback);
            }
        }
    }

    /// Drops the notes about deaths that an exit or the process's own report describes.
    fn drop_explained_notes(&mut self) {
        for position in 0..self.sightings.len() {
            let Sighting { log, child_signal: Some(signal), .. } = self.sightings[position] else { continue };
            let offsets = self.explanations(log, signal);
            let is_near = |offset: Option<u64>, end: u64| {
                offset.is_none_or(|it| it.abs_diff(end) <= NOTE_DISTANCE_BYTES)
            };
            self.sightings[position].ends.retain(|end| !offsets.iter().any(|offset| is_near(*offset, *end)));
        }
    }

    /// The offsets in a log at which its instance has died of this signal in a known way. `None` may be anywhere.
    fn explanations(&self, log: &LogFile, signal: Status) -> Vec<Option<u64>> {
        let exits = self.trial.exits().iter().filter(|it| it.instance == log.instance && it.status == signal);
        let mut offsets = Vec::from_iter(exits.map(|exit| match log.kind {
            LogKind::Output => exit.log_bytes,
            _ => None,
        }));
        let explains = |it: &&Sighting<'_>| match it.cause.class {
            _ if it.child_signal.is_some() || !it.log.is_of(&log.instance) => false,
            "signal" | "sanitizer" => true,
            "assertion" | "panic" | "deadlock" => signal.is_voluntary(),
            _ => false,
        };
        for sighting in self.sightings.iter().filter(explains) {
            let is_same_log = std::ptr::eq(sighting.log, log);
            offsets.extend(sighting.ends.iter().map(|end| is_same_log.then_some(*end)));
        }
        offsets
    }

    fn add_report(&mut self, log: &'t LogFile, report: Report) {
        let Report { line, end, .. } = report;
        if let Some(cause) = Cause::of_report(report, &self.trial.plan.nodes) {
            self.add(Sighting { cause, log, line, ends: vec![end], child_signal: None });
        }
    }

    fn add(&mut self, new: Sighting<'t>) {
        let is_same = |it: &Sighting<'_>| {
            std::ptr::eq(it.log, new.log)
                && it.cause.identity == new.cause.identity
                && it.cause.site == new.cause.site
        };
        match self.sightings.iter().position(is_same) {
            Some(known) if self.sightings[known].ends.len() < PLACES_MAX => {
                self.sightings[known].ends.extend(new.ends)
            }
            None if self.sightings.len() < CAUSES_MAX => self.sightings.push(new),
            None if self.gaps.is_empty() => {
                self.gaps.push(format!("the logs have more than {CAUSES_MAX} different failures"))
            }
            _ => {}
        }
    }

    /// The failures that have caused an exit; at least one.
    fn explain(&mut self, exit: &'t Exit, (source, lines): &(String, Vec<String>)) -> Vec<Failure<'t>> {
        let output = self.output_of(exit);
        let mut failures: Vec<Failure<'t>> = Vec::new();
        for sighting in
            self.sightings.iter_mut().filter(|it| it.can_cause(exit) && it.log.kind == LogKind::Output)
        {
            let epilogue = if sighting.usually_causes(exit) { EPILOGUE_BYTES } else { 0 };
            let is_close = |end: &u64| {
                output.as_ref().is_some_and(|it| it.start < *end && (*end..=end + epilogue).contains(&it.end))
            };
            if sighting.ends.iter().any(is_close) {
                sighting.ends.retain(|end| !is_close(end));
                failures.push(sighting.failure(self.trial, Some(exit)));
            }
        }
        // Nothing says when a line of another file was written, so its reports explain the exits in turn.
        let untimed =
            self.sightings.iter_mut().filter(|it| it.log.kind != LogKind::Output || output.is_none());
        let unclaimed = untimed.filter(|it| it.can_cause(exit) && !it.ends.is_empty());
        if let Some(sighting) = unclaimed.min_by_key(|it| it.ends[0]) {
            sighting.ends.remove(0);
            failures.push(sighting.failure(self.trial, Some(exit)));
        }
        if failures.is_empty() {
            // The exits of nodes keep the signatures that earlier releases gave them.
            let is_worker = self.trial.plan.workers().contains(&exit.instance);
            let uncaught = if is_worker { Cause::of_node_js(lines) } else { None };
            let cause = uncaught
                .unwrap_or_else(|| Cause::of_exit(exit.status, lines.clone(), &self.trial.plan.nodes));
            let source = source.clone();
            failures.push(Failure {
                cause,
                instance: &exit.instance,
                is_client: false,
                source,
                exit: Some(exit),
                child_signal: None,
                when: exit.time..=exit.time,
                count: 1,
                excuse: None,
                former_signature: None,
            });
        }
        failures
    }

    /// Whether the instance was never started again.
    fn is_final(&self, exit: &Exit) -> bool {
        let last = self.trial.exits().iter().rfind(|it| it.instance == exit.instance);
        last.is_some_and(|last| std::ptr::eq(last, exit))
            && self.down.iter().any(|down| down.instance == exit.instance && down.not_ready.is_none())
    }

    /// The part of the instance's output since its previous exit, if that is known.
    fn output_of(&self, exit: &Exit) -> Option<Range<u64>> {
        let earlier = self.trial.exits().iter().take_while(|it| !std::ptr::eq(*it, exit));
        let start = earlier.filter(|it| it.instance == exit.instance).filter_map(|it| it.log_bytes).last();
        let output = self.logs_of(exit, LogKind::Output).next()?;
        let size = || Some(self.trial.folder.join(&output.path).metadata().ok()?.len());
        // The output of a container may arrive after the news of its exit.
        let is_exact = self.trial.plan.cluster.as_ref().is_none_or(|cluster| !cluster.has_containers());
        let end = if self.is_final(exit) { size() } else { exit.log_bytes.filter(|_| is_exact) };
        Some(start.unwrap_or(0)..end?)
    }

    fn logs_of(&self, exit: &Exit, kind: LogKind) -> impl Iterator<Item = &'t LogFile> {
        self.trial.logs.files.iter().filter(move |log| log.instance == exit.instance && log.kind == kind)
    }

    /// What a process logged last, and in which file.
    fn last_lines(&self, exit: &Exit) -> (String, Vec<String>) {
        if self.logs_of(exit, LogKind::Output).next().is_none() {
            return (exit.instance.to_string(), exit.last_lines.clone());
        }
        // At an exit, only the last lines of a container are fetched, so its size then is no position in the whole output.
        let is_in_docker = self.trial.plan.testbed().is_in_docker();
        if is_in_docker && !self.is_final(exit) {
            return (exit.instance.to_string(), exit.last_lines.clone());
        }
        let part = self.output_of(exit).or(exit.log_bytes.map(|end| 0..end));
        let output = self.logs_of(exit, LogKind::Output).zip(part);
        let listed =
            self.logs_of(exit, LogKind::Listed).filter(|_| self.is_final(exit)).map(|log| (log, 0..u64::MAX));
        let read = |(log, part): (&LogFile, _)| {
            let lines = exits::tail(&self.trial.folder.join(&log.path), part).ok()?;
            (!lines.is_empty()).then(|| (log.path.display().to_string(), lines))
        };
        output.chain(listed).find_map(read).unwrap_or_default()
    }
}
