//! When a line was logged, and whether anything had disturbed the cluster by then.

use crate::check::log_files::{LogFile, LogFiles, LogKind};
use crate::check::outline::Outline;
use elenchus_core::command_run::CommandRun;
use elenchus_core::note::NoteKind;
use elenchus_core::time::Time;
use std::ops::RangeInclusive;
use std::time::Duration;

/// How long the effects of the start may last, and how early clients may close their connections before the end.
const MARGIN: Duration = Duration::from_millis(500);

/// The earliest and the latest time at which something may have happened.
pub(super) type When = RangeInclusive<Time>;

pub(super) struct Timeline {
    /// The first fault, exit or final restart. A connection that it broke may be found at any later time.
    first_fault: Option<Time>,
    first_injection: Option<Time>,
    /// Whether a run of an application's command has passed.
    pub has_command_passed: bool,
    /// From the cluster's start to the first fault, the first failed request or the final phase.
    quiet: Option<When>,
    /// The sizes of the local instances' outputs, in the order of their times.
    sizes: Vec<(u64, String, u64)>,
}

impl Timeline {
    pub fn of(outline: &Outline, logs: &LogFiles) -> Timeline {
        let first = |kind| outline.noted(kind).next().map(|note| note.time);
        let first_span = outline.spans().find_map(|span| Some(span.inject?.1));
        let injected = first_span.into_iter().chain(first(NoteKind::CallFault)).min();
        let first_fault =
            [injected, first(NoteKind::Exit), first(NoteKind::FinalRestart)].into_iter().flatten().min();
        let end = first(NoteKind::Phase).unwrap_or(outline.ended);
        let disturbed = [first_fault, outline.first_error].into_iter().flatten().fold(end, Time::min);
        let quiet_until = Time(disturbed.0.saturating_sub(MARGIN.as_nanos() as u64));
        Timeline {
            first_fault,
            first_injection: injected,
            has_command_passed: outline
                .noted(NoteKind::Run)
                .filter_map(CommandRun::of)
                .any(|run| run.failure.is_none()),
            quiet: outline.began.map(|began| began + MARGIN..=quiet_until),
            sizes: logs.sizes.clone(),
        }
    }

    /// When the lines were logged that end at these ascending offsets.
    pub fn when(&self, log: &LogFile, ends: &[u64]) -> When {
        let time_of = |end: &u64| {
            let mut own = self.sizes.iter().filter(|(_, instance, _)| instance == log.instance.as_str());
            own.find(|(_, _, size)| size >= end).map(|(time, ..)| Time(*time))
        };
        if log.kind != LogKind::Output {
            return Time::ZERO..=Time::MAX;
        }
        ends.first().and_then(time_of).unwrap_or(Time::ZERO)
            ..=ends.last().and_then(time_of).unwrap_or(Time::MAX)
    }

    pub fn follows_fault(&self, when: &When) -> bool {
        self.first_fault.is_some_and(|fault| fault <= *when.end())
    }

    /// Unlike [`Timeline::follows_fault`], this does not count exits.
    pub fn follows_injection(&self, time: Time) -> bool {
        self.first_injection.is_some_and(|injection| injection <= time)
    }

    /// Whether neither we nor our clients can have ended a connection at that time.
    pub fn is_quiet(&self, when: &When) -> bool {
        self.quiet.as_ref().is_some_and(|quiet| quiet.contains(when.start()) && quiet.contains(when.end()))
    }
}
