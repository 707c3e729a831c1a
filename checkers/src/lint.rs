//! Finds mistakes that the clients of a recorded history have probably made.
//!
//! A checker relies on the recorded outcomes. If a client logged a timeout as `fail` and the write took
//! effect later, a correct system seems to have an *aborted read*. Such a history is checked as it is. The
//! lints are shown with the verdict, and before its reason if the evidence contains the operation concerned
//! ([`warning`]). They are not certain, so they never change an answer.
//!
//! | module | contents |
//! |---|---|
//! | `doubt` | errors after which a request may have taken effect |
//! | `types` | numbers that were written and read as text, or the other way round |
//!
//! A log that cannot be a history at all (a completion without an invocation, two open operations in one
//! process, values that do not decode) is [`Malformed`](elenchus_core::history::Malformed) and never gets
//! here.

mod doubt;
mod types;

pub(crate) use doubt::leaves_doubt;
pub use types::{TypeMismatch, key_mismatch, type_mismatch};

use crate::anomaly_names::without_name;
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::{EventRef, History};
use elenchus_core::process::Process;
use elenchus_core::sorting::OrderBy;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Exhibit, Validity, Verdict};
use rustc_hash::FxHashMap;
use std::collections::{HashMap, HashSet};

/// A probable mistake of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mistake {
    /// An operation that may have taken effect was logged as `fail`: its error is a timeout or a lost
    /// connection.
    DoubtAsFail,
    /// A process invoked another operation after one that ended indeterminate, which may still be running.
    WentOnAfterInfo,
    /// The clock ran backwards. The order is the position in the log, so that only figures in seconds are
    /// wrong, unless the log was merged by time.
    TimeRanBackwards,
    /// A value was written twice although each should be new.
    ValueReused,
}

impl Mistake {
    /// Its stable name.
    pub fn name(self) -> &'static str {
        match self {
            Mistake::DoubtAsFail => "doubt-as-fail",
            Mistake::WentOnAfterInfo => "went-on-after-info",
            Mistake::TimeRanBackwards => "time-ran-backwards",
            Mistake::ValueReused => "value-reused",
        }
    }

    /// Whether it can make an answer wrong. Clocks do not determine the order, and reused values only cost time.
    fn affects_answers(self) -> bool {
        matches!(self, Mistake::DoubtAsFail | Mistake::WentOnAfterInfo)
    }
}

/// One probable mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lint {
    /// The kind of mistake.
    pub mistake: Mistake,
    /// The position in the log of the event that shows it.
    pub event: Index,
    /// The process of that event.
    pub process: Process,
    /// The earlier event that it contradicts, if there is one.
    pub earlier: Option<Index>,
}

impl Lint {
    /// Whether one of these events belongs to the mistake.
    fn concerns(&self, history: &History, events: &HashSet<Index>) -> bool {
        let own = [Some(self.event), self.earlier, history.partner(self.event)];
        own.into_iter().flatten().any(|event| events.contains(&event))
    }

    /// A description of the mistake. `history` is the history in which it was found.
    pub fn sentence(&self, history: &History) -> String {
        let Lint { event, process, .. } = *self;
        let f = history.event(event).f;
        let earlier = self.earlier.map(|index| format!("event {index}")).unwrap_or_default();
        match self.mistake {
            Mistake::DoubtAsFail => format!(
                "event {event}: process {process} logged `{f}` as fail because of {}; it may have taken effect, \
                 so it should be info",
                doubtful_error(&history.event(event)).unwrap_or_default()
            ),
            Mistake::WentOnAfterInfo => format!(
                "event {event}: process {process} invokes `{f}` although its operation at {earlier} is \
                 indeterminate and may still be running; use a new process number"
            ),
            Mistake::TimeRanBackwards => {
                format!("event {event} has an earlier time than {earlier}, which precedes it in the log")
            }
            Mistake::ValueReused => {
                format!(
                    "event {event}: `{f}` by process {process} writes a value that {earlier} already wrote"
                )
            }
        }
    }
}

/// What the functions of a history do, by their names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Habits<'a> {
    /// Functions that change nothing: a timeout of these may be logged as `fail`.
    pub observers: &'a [&'a str],
    /// Functions whose every invocation should write a new value: the whole value, or the last item of a pair
    /// (a cas).
    pub unique: &'a [&'a str],
}

/// The usual names of observers; no function has to write new values.
impl Default for Habits<'_> {
    fn default() -> Self {
        Habits { observers: &["read", "r", "get", "contains", "peek", "size", "read-all"], unique: &[] }
    }
}

/// Finds probable mistakes, in the order of the log.
pub fn lint(history: &History, habits: Habits<'_>) -> Vec<Lint> {
    let mut found = doubt_as_fail(history, habits.observers);
    found.extend(went_on_after_info(history));
    found.extend(time_ran_backwards(history));
    if !habits.unique.is_empty() {
        found.extend(values_reused(history, habits.unique));
    }
    found.order_by_key(|lint| (lint.event, lint.mistake));
    found
}

/// A warning to show before an invalid verdict: its evidence contains an operation that a client may have
/// recorded wrongly, or a value that was written as another type. `None` if there is no such thing, or if the
/// verdict is not invalid.
pub fn warning(history: &History, found: &[Lint], verdict: &Verdict) -> Option<String> {
    if verdict.validity != Validity::Invalid {
        return None;
    }
    let events = shown_events(verdict);
    let lint = found.iter().filter(|lint| lint.mistake.affects_answers());
    let lint = lint.clone().find(|lint| lint.concerns(history, &events)).map(|lint| lint.sentence(history));
    let sentence = lint.or_else(|| type_mismatch(history, verdict).map(|mismatch| mismatch.sentence()))?;
    Some(format!("the client may be at fault: {sentence}"))
}

/// Sorts mistakes by how much they matter to the verdicts: first those in the evidence of a violation, then those
/// that can make an answer wrong, each in the order of the log.
pub fn sort_by_relevance(history: &History, found: &mut [Lint], verdicts: &[Verdict]) {
    let invalid = verdicts.iter().filter(|verdict| verdict.validity == Validity::Invalid);
    let events: HashSet<Index> = invalid.flat_map(shown_events).collect();
    found.sort_by_cached_key(|lint| {
        let affects = lint.mistake.affects_answers();
        (!(affects && lint.concerns(history, &events)), !affects, lint.event, lint.mistake)
    });
}

/// The events that the evidence of a verdict shows.
fn shown_events(verdict: &Verdict) -> HashSet<Index> {
    verdict.anomalies.iter().flat_map(|anomaly| &anomaly.operations).flat_map(events_of).collect()
}

/// Puts the warning, if there is one, before the reason of an invalid verdict.
pub(crate) fn with_warning(history: &History, mut verdict: Verdict) -> Verdict {
    if verdict.validity == Validity::Invalid {
        let found = lint(history, Habits::default());
        if let Some(warning) = warning(history, &found, &verdict) {
            let class = verdict.class.as_deref().unwrap_or_default();
            let why = without_name(class, &verdict.why);
            verdict.why = format!("{warning}. As logged, {why}");
        }
    }
    verdict
}

fn events_of(exhibit: &Exhibit) -> impl Iterator<Item = Index> {
    [Some(exhibit.call), exhibit.done].into_iter().flatten()
}

fn doubt_as_fail(history: &History, observers: &[&str]) -> Vec<Lint> {
    let failed = (0..history.len() as Index).filter(|index| history.kind(*index) == Kind::Fail);
    // The value counts only as a text without an error, and the history would keep each one that it unpacks.
    let event = |index| {
        let event = history.event_without_value(index);
        if event.error.is_some() || history.packed_parts(index).is_some() {
            event
        } else {
            history.event(index)
        }
    };
    let failed = failed.map(event).filter(|event| !event.process.is_nemesis());
    let suspect = failed.filter(|event| !observers.contains(&event.f) && doubtful_error(event).is_some());
    let lint = |event: EventRef<'_>| Lint {
        mistake: Mistake::DoubtAsFail,
        event: event.index,
        process: event.process,
        earlier: None,
    };
    suspect.map(lint).collect()
}

/// The error of a completion, if the operation may have taken effect in spite of it.
fn doubtful_error(event: &EventRef<'_>) -> Option<String> {
    let error = event.error.or_else(|| event.value.as_text().map(|_| event.value))?;
    if event.is_refusal() {
        return None;
    }
    let text = error.to_string();
    leaves_doubt(&text).then_some(text)
}

fn went_on_after_info(history: &History) -> Vec<Lint> {
    let mut doubtful: FxHashMap<Process, Index> = FxHashMap::default();
    let mut found = Vec::new();
    for index in 0..history.len() as Index {
        let kind = history.kind(index);
        if kind != Kind::Info && doubtful.is_empty() {
            continue;
        }
        let process = history.process(index);
        match kind {
            _ if process.is_nemesis() => {}
            Kind::Info => {
                doubtful.insert(process, index);
            }
            Kind::Invoke => {
                // One finding for each indeterminate operation is enough.
                let earlier = doubtful.remove(&process);
                let lint = Lint { mistake: Mistake::WentOnAfterInfo, event: index, process, earlier };
                found.extend(earlier.map(|_| lint));
            }
            _ => {}
        }
    }
    found
}

fn time_ran_backwards(history: &History) -> Vec<Lint> {
    let mut before: Option<(Time, Index)> = None;
    let mut found = Vec::new();
    for index in 0..history.len() as Index {
        let time = history.time(index);
        if let Some((_, earlier)) = before.filter(|(latest, _)| time < *latest) {
            let process = history.process(index);
            found.push(Lint {
                mistake: Mistake::TimeRanBackwards,
                event: index,
                process,
                earlier: Some(earlier),
            });
        }
        before = Some((time, index));
    }
    found
}

fn values_reused(history: &History, unique: &[&str]) -> Vec<Lint> {
    let mut first: HashMap<(Option<u32>, &Value), Index> = HashMap::new();
    let must_be_new: Vec<bool> = history.names().iter().map(|name| unique.contains(&name.as_ref())).collect();
    let mut found = Vec::new();
    for event in history.invocations().filter(|event| must_be_new[usize::from(history.name_id(*event))]) {
        let value = match history.value(event).as_items() {
            Some([_, set]) => set,
            _ => history.value(event),
        };
        match first.entry((history.key_id(event), value)) {
            std::collections::hash_map::Entry::Vacant(place) => {
                place.insert(event);
            }
            std::collections::hash_map::Entry::Occupied(place) => found.push(Lint {
                mistake: Mistake::ValueReused,
                event,
                process: history.process(event),
                earlier: Some(*place.get()),
            }),
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linearizability::{Linearizability, Subject};
    use crate::models::register::{Register, RegisterVocabulary};
    use elenchus_core::budget::Budget;
    use elenchus_core::checker::Checker;
    use elenchus_core::event::Event;

    fn event(process: u32, kind: Kind, f: &str, value: Value, error: Option<Value>) -> Event {
        let f = f.into();
        Event { time: Time::ZERO, process: Process(process), kind, f, key: None, value, error, extra: vec![] }
    }

    /// A history of these events, timed by their position.
    fn history(events: &[(u32, Kind, &str, i64, Option<&str>)]) -> History {
        let events = events.iter().enumerate().map(|(i, (process, kind, f, value, error))| {
            let error = error.map(Value::keyword);
            Event { time: Time(i as u64), ..event(*process, *kind, f, Value::Int(*value), error) }
        });
        History::seal(events).expect("the history is well-formed")
    }

    fn names(history: &History, habits: Habits<'_>) -> Vec<(&'static str, Index)> {
        lint(history, habits).iter().map(|lint| (lint.mistake.name(), lint.event)).collect()
    }

    use Kind::{Fail, Info, Invoke, Ok as Done};

    #[test]
    fn a_correct_history_has_no_lints() {
        let sound = history(&[
            (0, Invoke, "write", 1, None),
            (0, Fail, "write", 1, Some("connection refused")),
            (1, Invoke, "read", 0, None),
            (1, Fail, "read", 0, Some("timeout")),
            (1, Invoke, "write", 1, None),
            (1, Info, "write", 1, Some("timeout")),
            (2, Invoke, "read", 0, None),
            (2, Done, "read", 1, None),
        ]);
        assert_eq!(names(&sound, Habits::default()), []);
    }

    #[test]
    fn a_timeout_recorded_as_fail_is_found() {
        let errors =
            ["timed-out", "Deadline Exceeded", "java.net.SocketException: Broken pipe", "ECONNRESET"];
        for error in errors {
            let history = history(&[(0, Invoke, "write", 1, None), (0, Fail, "write", 1, Some(error))]);
            assert_eq!(names(&history, Habits::default()), [("doubt-as-fail", 1)], "{error}");
            let sentence = lint(&history, Habits::default())[0].sentence(&history);
            assert!(sentence.contains(error) && sentence.contains("process 0"), "{sentence}");
        }
    }

    #[test]
    fn a_process_that_continues_after_info_is_found_once() {
        let history = history(&[
            (0, Invoke, "write", 1, None),
            (0, Info, "write", 1, None),
            (0, Invoke, "write", 2, None),
            (0, Done, "write", 2, None),
            (0, Invoke, "write", 3, None),
        ]);
        assert_eq!(names(&history, Habits::default()), [("went-on-after-info", 2)]);
    }

    #[test]
    fn mistakes_in_the_evidence_come_first() {
        let history = history(&[
            (0, Invoke, "write", 1, None),
            (0, Info, "write", 1, None),
            (0, Invoke, "write", 3, None),
            (0, Done, "write", 3, None),
            (2, Invoke, "write", 2, None),
            (2, Fail, "write", 2, Some("timeout")),
            (1, Invoke, "read", 0, None),
            (1, Done, "read", 2, None),
        ]);
        let mut found = lint(&history, Habits::default());
        found.insert(0, Lint { mistake: Mistake::TimeRanBackwards, ..found[0] });
        let checker = Linearizability::new(Register::default(), RegisterVocabulary);
        let verdict = checker.check(&history, &Budget::unlimited()).expect("a verdict");
        let order = |found: &[Lint]| found.iter().map(|lint| lint.mistake.name()).collect::<Vec<_>>();
        sort_by_relevance(&history, &mut found, &[]);
        assert_eq!(order(&found), ["went-on-after-info", "doubt-as-fail", "time-ran-backwards"]);
        sort_by_relevance(&history, &mut found, &[verdict]);
        assert_eq!(order(&found), ["doubt-as-fail", "went-on-after-info", "time-ran-backwards"]);
    }

    #[test]
    fn a_clock_that_runs_backwards_is_found() {
        let times = [5, 7, 6, 6, 8];
        let events = times.iter().enumerate().map(|(i, time)| Event {
            time: Time(*time),
            ..event(i as u32, Invoke, "read", Value::Nil, None)
        });
        let history = History::seal(events).expect("the history is well-formed");
        assert_eq!(names(&history, Habits::default()), [("time-ran-backwards", 2)]);
    }

    #[test]
    fn reused_values_are_found_where_new_ones_are_expected() {
        let pair = |a, b| Value::vector([Value::Int(a), Value::Int(b)]);
        let events = [
            event(0, Invoke, "write", Value::Int(1), None),
            event(1, Invoke, "cas", pair(1, 2), None),
            event(2, Invoke, "cas", pair(2, 1), None),
            event(3, Invoke, "read", Value::Int(1), None),
            Event { key: Some(Value::Int(9)), ..event(4, Invoke, "write", Value::Int(1), None) },
        ];
        let history = History::seal(events).expect("the history is well-formed");
        assert_eq!(names(&history, Habits::default()), []);
        let habits = Habits { unique: &["write", "cas"], ..Habits::default() };
        assert_eq!(names(&history, habits), [("value-reused", 2)]);
    }

    #[test]
    fn a_verdict_has_a_warning_only_if_its_evidence_contains_the_operation() {
        let mut events = vec![
            (0, Invoke, "write", 7, None),
            (0, Fail, "write", 7, Some("timeout")),
            (1, Invoke, "read", 0, None),
            (1, Done, "read", 7, None),
        ];
        let judge = |history: &History| {
            let checker = Linearizability::new(Register::default(), RegisterVocabulary).of(Subject::History);
            checker.check(history, &Budget::unlimited()).expect("it is a register's")
        };
        let concerned = history(&events);
        let found = lint(&concerned, Habits::default());
        assert!(warning(&concerned, &found, &judge(&concerned)).is_some());
        let why = judge(&concerned).why;
        assert!(
            why.starts_with("the client may be at fault: event 1: process 0 logged `write` as fail"),
            "{why}"
        );
        assert!(why.contains("As logged, process 1 read `7`"), "{why}");
        events[3].3 = 8;
        let unrelated = history(&events);
        assert_eq!(warning(&unrelated, &found, &judge(&unrelated)), None);
        assert!(judge(&unrelated).why.starts_with("never written: process 1 read `8`"));
        events.truncate(2);
        let valid = history(&events);
        assert_eq!(warning(&valid, &found, &judge(&valid)), None);
    }

    #[test]
    fn a_malformed_history_is_rejected_before_linting() {
        let refused = |events: Vec<Event>| History::seal(events).expect_err("it is no history").what;
        let call = || event(0, Invoke, "write", Value::Int(1), None);
        let done = || event(0, Done, "write", Value::Int(1), None);
        assert!(refused(vec![done()]).contains("process 0"));
        assert!(refused(vec![call(), call()]).contains("has not completed"));
        assert!(refused(vec![call(), done(), done()]).contains("process 0"));
        let undecodable = History::seal([event(0, Invoke, "cas", Value::Int(1), None)]).expect("it is one");
        let checker = Linearizability::new(Register::default(), RegisterVocabulary);
        let malformed = checker.check(&undecodable, &Budget::unlimited()).expect_err("a cas takes a pair");
        assert!(malformed.index == 0 && malformed.what.contains("[from to]"), "{malformed}");
    }
}
