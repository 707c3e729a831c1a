//! The minimum that a trial must show for a pass to be meaningful. This module alone defines it.
//!
//! A trial whose clients received hardly any answers has no violations either. Such a trial is `unknown`,
//! with the reason:
//!
//! - less than [`OK_SHARE_MIN`] of the requested operations were answered,
//! - or no operation was answered for [`SILENCE_MAX`] while clients waited and no fault was in force,
//! - or no operation was answered after the last fault,
//! - or less than `OBSERVED_SHARE_MIN` of the acknowledged mutations were followed by a successful
//!   observation of their key (counted by the checkers of the workloads).
//!
//! An answer is a success or a refusal: a store that declines a compare-and-set has read its state.

use crate::exhibits::span;
use crate::message_faults;
use crate::trial::{client_events, final_phase, joined};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::{Index, Kind};
use elenchus_core::fault::{Fault, FaultAction};
use elenchus_core::fault_log;
use elenchus_core::figure;
use elenchus_core::history::{EventRef, History, Malformed};
use elenchus_core::time::Time;
use elenchus_core::verdict::{Validity, Verdict};
use std::time::Duration;

/// The least share of the requested operations that must have been answered. It is low, because a slow
/// machine may not reach the requested rate.
pub const OK_SHARE_MIN: f64 = 0.05;
/// The operations per second that even a slow machine should get through.
const RATE_EXPECTED: f64 = 100.0;
/// The longest time without an answer outside faults. A cluster elects a leader within this time, also
/// directly after a fault.
pub const SILENCE_MAX: Duration = Duration::from_secs(10);
/// The least share of the acknowledged mutations that must have been observed.
pub(crate) const OBSERVED_SHARE_MIN: f64 = 0.5;

/// Gives `unknown` if the trial showed too little.
#[derive(Clone, Copy, Debug)]
pub struct Evidence {
    requested: Option<u64>,
    ok_share_min: f64,
    expected_max: u64,
    silence_max: Duration,
}

/// The name of the checker.
pub const NAME: &str = "evidence";

impl Evidence {
    /// A checker for a trial that requested this many operations of its clients; if that is not known, the
    /// number of invoked ones is used.
    pub fn new(requested: Option<u64>) -> Evidence {
        Evidence { requested, expected_max: u64::MAX, ok_share_min: OK_SHARE_MIN, silence_max: SILENCE_MAX }
    }

    /// The same checker for a main phase of this length. Beyond `RATE_EXPECTED`, requested operations then count only
    /// if they were invoked, unless more than the default share is required.
    pub fn with_time_limit(self, time_limit: Duration) -> Evidence {
        Evidence { expected_max: (RATE_EXPECTED * time_limit.as_secs_f64()) as u64, ..self }
    }

    /// Sets other limits.
    pub fn with_limits(self, ok_share_min: f64, silence_max: Duration) -> Evidence {
        Evidence { ok_share_min, silence_max, ..self }
    }
}

impl Checker for Evidence {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let measured = Measurements::of(history);
        let requested = self.requested.unwrap_or(measured.invoked);
        // Clients may have been faster than the requested mean rate.
        let share = measured.answered as f64 / requested.max(1) as f64;
        let (silence, since) = measured.silence;
        let mut missing = Vec::new();
        let expected = measured.invoked.max(self.expected_max).max(1);
        let is_only_slow = self.ok_share_min <= OK_SHARE_MIN
            && measured.answered as f64 >= self.ok_share_min * expected as f64;
        if share < self.ok_share_min && !is_only_slow {
            missing.push(format!(
                "only {} of {requested} requested operations were answered ({:.1}%; at least {:.1}% are \
                 required)",
                measured.answered,
                share * 100.0,
                self.ok_share_min * 100.0
            ));
        }
        if silence > self.silence_max {
            missing.push(format!(
                "no operation was answered for {}, starting at {}, although no fault was active",
                span(silence),
                span(Duration::from_nanos(since.0))
            ));
        }
        if measured.answered_after_faults == Some(0) {
            missing.push("no operation was answered after the last fault".to_owned());
        }
        let verdict = match missing.is_empty() {
            true => {
                let Measurements { answered, refused, .. } = measured;
                let ok = answered - refused;
                let why = format!(
                    "{answered} operations were answered in the main phase ({ok} ok, {refused} refused); \
                     about {requested} were requested"
                );
                Verdict::new(NAME, Validity::Valid, why)
            }
            false => Verdict::new(NAME, Validity::Unknown, missing.join("; ")),
        };
        Ok(verdict
            .with(figure::REQUESTED, requested)
            .with(figure::INVOKED, measured.invoked)
            .with_figure("answered", measured.answered)
            .with_figure("answered_after_faults", measured.answered_after_faults)
            .with_figure("longest_silence_ms", silence.as_millis() as u64))
    }
}

/// The measurements of a history.
#[derive(Debug, Default)]
struct Measurements {
    /// Operations that clients invoked before the final phase.
    invoked: u64,
    /// The number of them that were answered.
    answered: u64,
    /// The number of answers that were refusals.
    refused: u64,
    /// Operations that were answered after the last fault was healed, in the final phase too; `None` without
    /// a fault.
    answered_after_faults: Option<u64>,
    /// The longest time outside faults in which clients waited for an answer and none came, and its start.
    silence: (Duration, Time),
}

/// A command, such as a switchover, has its effect while it runs, and that may take long. So may these other faults.
fn acts_during_injection(fault: &Fault) -> bool {
    matches!(
        fault.action,
        FaultAction::Command { .. }
            | FaultAction::Connections { .. }
            | FaultAction::CrashPoint { .. }
            | FaultAction::DeletePod { .. }
            | FaultAction::Membership { mode: Some(_), .. }
            | FaultAction::Stop { .. }
            | FaultAction::Threads { .. }
            | FaultAction::Upgrade { .. }
    )
}

impl Measurements {
    fn of(history: &History) -> Measurements {
        let spans = fault_log::spans(history);
        let end = history.events().next_back().map_or(Time::ZERO, |event| event.time);
        let in_force = |fault: &fault_log::Span| match (fault.interval(end), fault.inject) {
            ((_, until), Some((_, began))) if fault.target.as_ref().is_none_or(acts_during_injection) => {
                (began, until)
            }
            (interval, _) => interval,
        };
        let faults = joined(spans.iter().map(in_force).chain(message_faults::intervals(history)).collect());
        let last_fault =
            spans.iter().filter_map(|fault| fault.until().or(fault.from())).map(|mark| mark.0).max();
        let main_phase_end = final_phase(history).map(|(index, _)| index);
        let mut measured =
            Measurements { answered_after_faults: last_fault.map(|_| 0), ..Measurements::default() };
        let (mut waiting, mut longest_ns) = (Waiting::default(), 0);
        for event in client_events(history) {
            let in_main_phase = main_phase_end.is_none_or(|end| event.index < end);
            let is_answer = is_answer(&event);
            if in_main_phase {
                measured.invoked += u64::from(event.kind == Kind::Invoke);
                measured.answered += u64::from(is_answer);
                measured.refused += u64::from(is_answer && event.kind != Kind::Ok);
                if let Some(waited) = waiting.observe(&event, is_answer)
                    && waited.1.0.saturating_sub(waited.0.0) > longest_ns
                {
                    measured.add_silence(waited, &faults);
                    longest_ns = measured.silence.0.as_nanos() as u64;
                }
            }
            if let Some(count) = &mut measured.answered_after_faults {
                let after = |index: Index| last_fault.is_some_and(|last| index > last);
                *count += u64::from(is_answer && after(event.index));
            }
        }
        if let Some(waited) = waiting.until(main_phase_end.map_or(end, |index| history.event(index).time)) {
            measured.add_silence(waited, &faults);
        }
        measured
    }

    /// Records a time without an answer, excluding the faults in it.
    fn add_silence(&mut self, (from, until): (Time, Time), faults: &[(Time, Time)]) {
        let mut from = from;
        let first = faults.partition_point(|fault| fault.1 <= from);
        for fault in faults[first..].iter().chain([&(until, until)]) {
            let silent_time = fault.0.min(until).since(from);
            if silent_time > self.silence.0 {
                self.silence = (silent_time, from);
            }
            from = from.max(fault.1);
            if from >= until {
                return;
            }
        }
    }
}

fn is_answer(event: &EventRef<'_>) -> bool {
    event.kind == Kind::Ok || event.is_refusal()
}

/// Since when clients have been waiting for an answer.
#[derive(Debug, Default)]
struct Waiting {
    open: usize,
    since: Option<Time>,
}

impl Waiting {
    /// Processes an event; for an answer, returns the time that clients waited for it.
    fn observe(&mut self, event: &EventRef<'_>, is_answer: bool) -> Option<(Time, Time)> {
        if event.kind == Kind::Invoke {
            self.open += 1;
            self.since.get_or_insert(event.time);
            return None;
        }
        self.open = self.open.saturating_sub(1);
        if !is_answer {
            return None;
        }
        let waited = self.until(event.time);
        self.since = (self.open > 0).then_some(event.time);
        waited
    }

    fn until(&self, end: Time) -> Option<(Time, Time)> {
        self.since.map(|since| (since, end.max(since)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial::testing::{call, history};
    use elenchus_core::event::Event;
    use elenchus_core::fault::{FaultId, Proof, Target};
    use elenchus_core::fault_log::{encode_heal, encode_healed, encode_inject, encode_injected, encode_note};
    use elenchus_core::value::Value;
    use elenchus_core::world::Note;

    /// A kill from one second to another.
    fn kill(from: u64, until: u64) -> [Event; 4] {
        let proof = Ok(Proof { nodes: vec![], links: vec![], hit: true, text: "gone".into() });
        let at = |s: u64| Time(s * 1_000_000_000);
        [
            encode_inject(FaultId(1), &FaultAction::Kill { nodes: Target::Primaries }.into())
                .into_event(at(from)),
            encode_injected(FaultId(1), "kill", &proof).into_event(at(from)),
            encode_heal(FaultId(1), "kill").into_event(at(until)),
            encode_healed(FaultId(1), "kill", &proof).into_event(at(until)),
        ]
    }

    /// One read per second, from one second to another, with this outcome after 100 ms.
    fn reads(from: u64, until: u64, ended: Kind) -> Vec<Event> {
        (from..until).flat_map(|s| call(0, "read", s * 1000, s * 1000 + 100, ended)).collect()
    }

    #[track_caller]
    fn check(requested: Option<u64>, events: Vec<Event>, words: &[&str]) {
        let verdict =
            Evidence::new(requested).check(&history(events), &Budget::unlimited()).expect("a verdict");
        let expected = if words.is_empty() { Validity::Valid } else { Validity::Unknown };
        assert_eq!(verdict.validity, expected, "{}", verdict.why);
        assert!(words.iter().all(|word| verdict.why.contains(word)), "{}", verdict.why);
    }

    #[test]
    fn a_trial_with_hardly_any_answers_is_unknown() {
        check(Some(30), reads(0, 30, Kind::Ok), &[]);
        check(Some(3750), reads(0, 73, Kind::Ok), &["only 73 of 3750 requested operations"]);
        let mostly_lost = [reads(0, 1, Kind::Ok), reads(1, 30, Kind::Info)].concat();
        check(None, mostly_lost, &["only 1 of 30"]);
        check(None, vec![], &["only 0 of 0"]);
    }

    #[test]
    fn only_silence_outside_faults_counts() {
        let silent = |from, until| {
            let failed = reads(from, until, Kind::Info);
            [reads(0, from, Kind::Ok), failed, reads(until, until + 20, Kind::Ok)].concat()
        };
        check(None, silent(5, 29), &["for 24", "no fault was active"]);
        check(None, silent(5, 14), &[]);
        check(None, [silent(5, 29), kill(4, 28).to_vec()].concat(), &[]);
        check(None, [silent(5, 29), kill(6, 12).to_vec()].concat(), &["for 17", "starting at 12"]);
        check(None, [silent(5, 29), kill(15, 20).to_vec()].concat(), &[]);
    }

    #[test]
    fn silence_counts_only_while_clients_wait() {
        check(None, [reads(0, 5, Kind::Ok), reads(60, 65, Kind::Ok)].concat(), &[]);
        // Waiting ends with the beginning of the final phase.
        let phase = Note { f: "phase", fields: vec![("phase", "final".into())] };
        let phase = encode_note(&phase).into_event(Time(20_500_000_000));
        let last = [reads(0, 5, Kind::Ok), reads(5, 20, Kind::Info), vec![phase], reads(21, 22, Kind::Ok)];
        check(None, last.concat(), &["for 15"]);
    }

    #[test]
    fn a_refusal_is_an_answer_and_other_failures_are_not() {
        let failed = |error: Value| {
            let mut events = reads(0, 20, Kind::Fail);
            events
                .iter_mut()
                .filter(|event| event.kind == Kind::Fail)
                .for_each(|event| event.error = Some(error.clone()));
            events
        };
        check(None, failed(Value::vector([Value::str("refused"), Value::Int(3)])), &[]);
        check(None, failed(Value::str("connection refused")), &["only 0 of 20", "for 19"]);
    }

    #[test]
    fn an_operation_must_be_answered_after_the_last_fault() {
        check(None, [reads(0, 9, Kind::Ok), kill(8, 10).to_vec()].concat(), &["after the last fault"]);
        check(None, [reads(0, 12, Kind::Ok), kill(8, 10).to_vec()].concat(), &[]);
    }

    #[test]
    fn a_slow_machine_need_not_approach_a_high_rate() {
        let validity = |answered: u64, invoked: u64, share| {
            let ended = |n| if n < answered { Kind::Ok } else { Kind::Fail };
            let events = (0..invoked).flat_map(|n| call(0, "read", 2 * n, 2 * n + 1, ended(n)));
            let evidence = Evidence::new(Some(20_000))
                .with_limits(share, SILENCE_MAX)
                .with_time_limit(Duration::from_secs(10));
            evidence.check(&history(events), &Budget::unlimited()).expect("a verdict").validity
        };
        assert_eq!(validity(70, 100, OK_SHARE_MIN), Validity::Valid);
        assert_eq!(validity(40, 100, OK_SHARE_MIN), Validity::Unknown);
        assert_eq!(validity(70, 2_000, OK_SHARE_MIN), Validity::Unknown);
        assert_eq!(validity(70, 100, 0.06), Validity::Unknown, "the user has asked for more");
    }
}
