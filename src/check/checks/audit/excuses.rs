//! Says whether a program stopped on purpose. That is the safe response to a failed disk or a wrong clock.
//!
//! An accident, such as a nil dereference on the error path, is a bug whatever preceded it.

use super::cause::{self, Cause};
use super::exits::{Exit, SIGABRT, SIGBUS, Status};
use super::failures::Failure;
use super::{Trial, children, dependencies, network, regex};
use crate::check::log_files::LogKind;
use crate::check::outline::Outline;
use crate::files::logs::{Lines, Pattern};
use crate::files::redaction::Redaction;
use crate::plan::{Testbed, TrialSpec};
use elenchus_core::crash_point::{Action, CrashPoint};
use elenchus_core::fault::{DiskFault, FaultAction, Limit, Target};
use elenchus_core::fault_log;
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use regex_automata::meta::Regex;
use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

/// How long after a fault a process may stop because of it, without saying so.
const AFTERMATH: Duration = Duration::from_secs(5);
/// How many of its last lines may have its reason.
const REASON_LINES: usize = 30;
pub(super) const LOST_CONNECTION: &str = "when a connection fails";
pub(super) const LISTED: &str = "as `expected-exits` allows";

static DISK: LazyLock<Regex> = LazyLock::new(|| {
    regex(&[
        r"(?i)no space left|input/output|i/o error|\b(EIO|ENOSPC)\b|disk (is )?full|f(data)?sync|sync failed",
    ])
});
static MEMORY: LazyLock<Regex> =
    LazyLock::new(|| regex(&[r"(?i)out ?of ?memory|MemoryError|bad_alloc|cannot allocate"]));
static CLOCK: LazyLock<Regex> = LazyLock::new(|| {
    regex(&[r"(?i)clock|skew|drift|SystemTimeError|time\w* .*(backward|jump|future|offset)"])
});
static REMOVAL: LazyLock<Regex> =
    LazyLock::new(|| regex(&[r"(?i)(was|been|permanently) removed|removed from|not a member|decommission"]));
/// No fault changes these.
static LOGICAL_CLOCK: LazyLock<Regex> = LazyLock::new(|| regex(&[r"(?i)(vector|lamport|logical)[ _]?clock"]));
/// A node that compares clocks cannot know whose is wrong.
static PEER_CLOCK: LazyLock<Regex> = LazyLock::new(|| regex(&[r"(?i)skew|drift|offset|synchroni"]));

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    DiskError,
    MemoryLimit,
    Clock,
    Removal,
    Damage,
    Command,
    /// A pause, during which the kubelet may ask the server to stop.
    PausedPod,
}

impl Kind {
    fn excuse(self) -> &'static str {
        match self {
            Kind::DiskError => "after an injected disk error",
            Kind::MemoryLimit => "under a memory limit",
            Kind::Clock => "after clock skew",
            Kind::Removal => "after its removal from the cluster",
            Kind::Damage => "after its files were damaged",
            Kind::Command => "during a command fault",
            Kind::PausedPod => "when a pause has failed its liveness probe",
        }
    }

    fn is_named_in(self, text: &str) -> bool {
        match self {
            Kind::DiskError => DISK.is_match(text),
            Kind::MemoryLimit => MEMORY.is_match(text),
            Kind::Clock => CLOCK.is_match(text) && !LOGICAL_CLOCK.is_match(text),
            Kind::Removal => REMOVAL.is_match(text),
            Kind::Damage => true,
            Kind::Command | Kind::PausedPod => false,
        }
    }
}

/// A fault to which a node may respond by stopping.
pub(super) struct Hardship {
    kind: Kind,
    targets: Vec<NodeId>,
    injected: Time,
    /// When its healing began, and ended.
    healing: Time,
    healed: Time,
}

impl Hardship {
    pub fn all(outline: &Outline, plan: &TrialSpec) -> Vec<Hardship> {
        outline.faults.iter().filter_map(|fault| Hardship::of(fault, outline.ended, plan)).collect()
    }

    fn of(span: &fault_log::Span, end: Time, plan: &TrialSpec) -> Option<Hardship> {
        let spec = span.target.as_ref()?;
        let may_have_hit = span.hit() || span.proof_healed.is_none();
        let kind = match &spec.action {
            FaultAction::Disk { ailment: DiskFault::Full | DiskFault::Failing, .. }
            | FaultAction::CrashPoint { mode: CrashPoint { action: Action::Fail, .. }, .. }
                if may_have_hit =>
            {
                Kind::DiskError
            }
            FaultAction::Resources { limit: Limit::Memory { .. }, .. } => Kind::MemoryLimit,
            FaultAction::Clock { .. } => Kind::Clock,
            FaultAction::Membership { .. } => Kind::Removal,
            FaultAction::Damage { .. } => Kind::Damage,
            FaultAction::Pause { .. } if plan.testbed() == Testbed::Kubernetes => Kind::PausedPod,
            FaultAction::Command { name, .. } if plan.command_faults.contains_key(name) => Kind::Command,
            _ => return None,
        };
        // An injection may fail just because its node has stopped.
        let targets = match (&span.proof_injected, spec.nodes()) {
            (Some(proof), _) if !proof.nodes.is_empty() => proof.nodes.clone(),
            (_, Some(Target::Nodes(nodes))) => nodes.clone(),
            _ => plan.nodes.clone(),
        };
        let time = |mark: Option<fault_log::Mark>| mark.map_or(end, |(_, time)| time);
        Some(Hardship {
            kind,
            targets,
            injected: span.inject?.1,
            healing: time(span.heal),
            healed: time(span.healed),
        })
    }

    fn hit(&self, instance: &NodeId) -> bool {
        self.targets.contains(instance) || self.targets.contains(&instance.node())
    }

    /// Whether this text of an instance blames the fault.
    fn is_blamed(&self, instance: &NodeId, text: &str) -> bool {
        (self.hit(instance) || self.kind == Kind::Clock && PEER_CLOCK.is_match(text))
            && self.kind.is_named_in(text)
    }

    fn excuses(&self, exit: &Exit, cause: &Cause) -> bool {
        if exit.time < self.injected {
            return false;
        }
        // A process that starts on a healed disk has no reason to fail.
        let was_exposed = self.hit(&exit.instance) && exit.started < self.healing;
        let is_prompt = was_exposed && exit.time <= self.healed + AFTERMATH;
        let is_blamed = self.is_blamed(&exit.instance, &cause.quote);
        let is_plain = cause.class == "exit";
        match self.kind {
            Kind::Damage => is_blamed,
            Kind::MemoryLimit => is_prompt,
            // That is how an error of a mapped file arrives.
            Kind::DiskError
                if exit.status == Status::Signal(SIGBUS) || cause.quote == "fatal error: fault" =>
            {
                is_prompt
            }
            _ if cause.is_accident => false,
            Kind::DiskError => is_prompt || was_exposed && is_blamed,
            Kind::Removal => is_prompt || is_blamed,
            // Clocks are wrong for much of a trial, so a panic must name them.
            Kind::Clock => is_prompt && is_plain || is_blamed,
            // The server gets its SIGTERM when it resumes, and may end that shutdown with any code.
            Kind::PausedPod => is_prompt && is_plain,
            Kind::Command => {
                self.hit(&exit.instance)
                    && exit.time <= self.healed + AFTERMATH
                    && (exit.status == Status::Code(0) || exit.status.is_from_outside())
            }
        }
    }
}

impl Trial<'_> {
    /// The excuse for a failure at an unknown time, if its text has an error that a fault gave the instance. Words
    /// such as `clock` are not enough here, since assertions use them to state their properties.
    pub(super) fn blamed_fault(&self, instance: &NodeId, text: &str) -> Option<&'static str> {
        let gives_errors =
            |it: &&Hardship| matches!(it.kind, Kind::DiskError | Kind::MemoryLimit | Kind::Damage);
        self.events()
            .hardships
            .iter()
            .filter(gives_errors)
            .find(|it| it.is_blamed(instance, text))
            .map(|it| it.kind.excuse())
    }

    /// Whether a fault has damaged the instance's files on purpose.
    pub(super) fn was_damaged(&self, instance: &NodeId) -> bool {
        self.events().hardships.iter().any(|it| it.kind == Kind::Damage && it.hit(instance))
    }
}

pub(super) struct Excuses<'t> {
    trial: &'t Trial<'t>,
    /// `expected-exits`.
    patterns: Vec<Pattern>,
    /// How many matching lines each instance has logged at unknown times. Each excuses one exit.
    untimed: BTreeMap<NodeId, usize>,
}

impl<'t> Excuses<'t> {
    pub fn new(trial: &'t Trial<'t>) -> Excuses<'t> {
        let texts = trial.plan.audit_table().into_iter().flat_map(|table| &table.expected_exits);
        let redacted = Redaction::read(trial.folder).unwrap_or_default().expected_exits;
        let texts = texts.chain(&redacted);
        Excuses {
            trial,
            patterns: texts.flat_map(|text| Pattern::new(text)).collect(),
            untimed: BTreeMap::new(),
        }
    }

    pub fn of_exit(&mut self, exit: &Exit, cause: &Cause, last_lines: &[String]) -> Option<&'static str> {
        let hardship = self.trial.events().hardships.iter().find(|it| it.excuses(exit, cause));
        let is_graceful = exit.status == Status::Code(0) || exit.status.is_from_outside();
        let excuse = if let Some(hardship) = hardship {
            hardship.kind.excuse()
        } else if dependencies::excuses(self.trial.plan, exit, cause) {
            dependencies::EXCUSE
        } else if let Some(excuse) =
            self.of_worker(&exit.instance, exit.time, cause, exit.status.is_fatal_signal())
        {
            excuse
        } else if exit.during_startup && !cause.is_accident {
            "while the cluster was forming"
        } else if self.trial.plan.testbed().can().shared && is_graceful {
            "when its orchestrator stops it"
        } else if self.is_listed(&cause.quote)
            || self.patterns.iter().any(|it| it.find(&exit.how) == Some(exit.how.len()))
        {
            LISTED
        } else {
            // A line before a panic is not its reason.
            let has_report = !matches!(cause.class, "exit" | "signal");
            (!has_report && !cause.is_accident && self.announced(exit, last_lines)).then_some(LISTED)?
        };
        Some(excuse)
    }

    /// Many workers exit when they lose their database, sometimes much later, and the command shows whether they recover.
    /// One that fails before the command has ever passed may only lack a setting, and the trial is `unknown` anyway.
    fn of_worker(
        &self,
        instance: &NodeId,
        time: Time,
        cause: &Cause,
        is_signal: bool,
    ) -> Option<&'static str> {
        let is_bug = is_signal || cause.is_accident || cause.is_programming_error();
        let timeline = &self.trial.events().timeline;
        let mut crash_loops = self.trial.outline.noted(NoteKind::CrashLoop);
        if !self.trial.plan.workers().contains(instance)
            || crash_loops.any(|note| note.field("node") == Some(instance.as_str()))
        {
            None
        } else if timeline.follows_injection(time) {
            (!is_bug).then_some("of a worker after a fault")
        } else {
            (!timeline.has_command_passed).then_some("of an application that is not set up yet")
        }
    }

    /// The excuse for a failure that a node has survived, or for that of a client.
    pub fn of_report(&self, failure: &Failure<'_>) -> Option<&'static str> {
        let Failure { cause, instance, .. } = failure;
        let timeline = &self.trial.events().timeline;
        if self.is_listed(&cause.quote) {
            return Some(LISTED);
        }
        if let Some(excuse) =
            self.of_worker(instance, *failure.when.end(), cause, failure.child_signal.is_some())
        {
            return Some(excuse);
        }
        if let Some(signal) = failure.child_signal {
            return self.of_child(failure, signal);
        }
        if cause.is_accident {
            return None;
        }
        if network::explains(failure, timeline, self.trial.plan.instances().len() > 1) {
            return Some(LOST_CONNECTION);
        }
        let blamed = cause.errors().find_map(|error| self.trial.blamed_fault(instance, error));
        let is_routine = cause.is_routine && timeline.follows_fault(&failure.when);
        blamed.or(is_routine.then_some("of a task that a fault interrupts"))
    }

    /// A process below the main one may stop on purpose too, but when it started is not known.
    fn of_child(&self, failure: &Failure<'_>, signal: Status) -> Option<&'static str> {
        if children::is_sent_by(self.trial.plan, failure.instance, signal) {
            return Some("when the campaign sends that signal");
        }
        let excuses = |hardship: &&Hardship| {
            let is_reason = match hardship.kind {
                Kind::Damage | Kind::MemoryLimit => true,
                Kind::DiskError => matches!(signal, Status::Signal(SIGABRT | SIGBUS)),
                Kind::Removal => signal == Status::Signal(SIGABRT),
                Kind::Clock | Kind::Command | Kind::PausedPod => false,
            };
            is_reason && hardship.hit(failure.instance) && hardship.injected <= *failure.when.end()
        };
        self.trial.events().hardships.iter().find(excuses).map(|hardship| hardship.kind.excuse())
    }

    fn is_listed(&self, line: &str) -> bool {
        self.patterns.iter().any(|pattern| pattern.find(line).is_some())
    }

    /// Whether the instance has logged one of the listed reasons for this exit.
    fn announced(&mut self, exit: &Exit, last_lines: &[String]) -> bool {
        if self.patterns.is_empty() {
            return false;
        }
        // A later fatal error is the real reason.
        if last_lines
            .iter()
            .rev()
            .take(REASON_LINES)
            .take_while(|line| !cause::is_fatal(line) || self.is_listed(line))
            .any(|line| self.is_listed(line))
        {
            return true;
        }
        let left = self.untimed.get(&exit.instance).copied().unwrap_or_else(|| self.count_untimed(exit));
        self.untimed.insert(exit.instance.clone(), left.saturating_sub(1));
        left > 0
    }

    fn count_untimed(&self, exit: &Exit) -> usize {
        let logs = self.trial.logs.files.iter().filter(|log| log.is_of(&exit.instance));
        let untimed = logs.filter(|log| log.kind == LogKind::Listed || exit.log_bytes.is_none());
        let mut count = 0;
        for mut lines in untimed.flat_map(|log| Lines::open(&self.trial.folder.join(&log.path))) {
            while let Ok(Some(piece)) = lines.next_piece() {
                count += usize::from(self.is_listed(&piece.text));
            }
        }
        count
    }
}
