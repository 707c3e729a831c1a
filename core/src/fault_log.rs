//! The encoding of faults and notes as events of a history.
//!
//! The event loop writes these events; checkers and the report read them. Both directions are in this module,
//! so that they agree. Such an event has the process of the nemesis and the kind `info`. The event of a fault
//! has its name as `f` and a map as `value`: `{"fault": 3, "phase": "inject", "target": <the fault>}`, later
//! `{"fault": 3, "phase": "injected", "proof": <the proof>}`, and the same with `heal` and `healed`. If the
//! fault could not be injected or healed, the event's `error` is the reason. A note has its kind as `f` and a
//! map of strings without the key `fault` as `value`.
//!
//! Reading is lenient: a phase may be missing (the controller was killed, the last line was cut off), and a
//! proof that cannot be read becomes an error of its span, never a panic and never a proof.

use crate::event::{Event, Index, Kind};
use crate::fault::{Fault, FaultId, Proof};
use crate::fault_traits::Trait;
use crate::history::{EventRef, History};
use crate::marker::Marker;
use crate::outcome::Cause;
use crate::plain::{from_value, to_value};
use crate::process::Process;
use crate::time::Time;
use crate::unsent::Unsent;
use crate::value::Value;
use crate::world::Note;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The part of an event that describes a fault or a note.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry<'f> {
    /// The fault's name or the note's kind.
    pub f: &'f str,
    /// What happened.
    pub value: Value,
    /// Why it failed.
    pub error: Option<Value>,
}

impl Entry<'_> {
    /// The complete event.
    pub fn into_event(self, time: Time) -> Event {
        Event {
            time,
            process: Process::NEMESIS,
            kind: Kind::Info,
            f: Arc::from(self.f),
            key: None,
            value: self.value,
            error: self.error,
            extra: Vec::new(),
        }
    }
}

/// The event before the injection of a fault.
pub fn encode_inject(id: FaultId, fault: &Fault) -> Entry<'_> {
    phase(id, fault.name(), "inject", Some(("target", to_value(fault))), None)
}

/// The event after the injection of the fault `name`, which may have failed.
pub fn encode_injected<'f>(id: FaultId, name: &'f str, result: &Result<Proof, Cause>) -> Entry<'f> {
    ended(id, name, "injected", result)
}

/// The event before the healing of the fault `name`.
pub fn encode_heal(id: FaultId, name: &str) -> Entry<'_> {
    phase(id, name, "heal", None, None)
}

/// The event after the healing of the fault `name`, which may have failed.
pub fn encode_healed<'f>(id: FaultId, name: &'f str, result: &Result<Proof, Cause>) -> Entry<'f> {
    ended(id, name, "healed", result)
}

/// The event of a note.
pub fn encode_note(note: &Note) -> Entry<'static> {
    let fields = note.fields.iter().map(|(key, value)| (Value::str(key), Value::str(value))).collect();
    Entry { f: note.f, value: Value::Map(fields), error: None }
}

fn ended<'f>(
    id: FaultId,
    name: &'f str,
    phase_name: &'static str,
    result: &Result<Proof, Cause>,
) -> Entry<'f> {
    match result {
        Ok(proof) => phase(id, name, phase_name, Some(("proof", to_value(proof))), None),
        Err(cause) => phase(id, name, phase_name, None, Some(Value::str(&cause.0))),
    }
}

fn phase<'f>(
    id: FaultId,
    f: &'f str,
    phase: &'static str,
    detail: Option<(&'static str, Value)>,
    error: Option<Value>,
) -> Entry<'f> {
    let mut fields =
        vec![(Value::str("fault"), Value::Int(i64::from(id.0))), (Value::str("phase"), Value::str(phase))];
    fields.extend(detail.map(|(key, value)| (Value::str(key), value)));
    Entry { f, value: Value::Map(fields.into()), error }
}

/// The position of an event and its time.
pub type Mark = (Index, Time);

/// One fault of a history, from its injection to its healing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Span {
    /// Its id.
    pub id: FaultId,
    /// Its kind: `partition`, `kill`…
    pub fault: String,
    /// The requested fault, if the log has it.
    pub target: Option<Fault>,
    /// When its injection began.
    pub inject: Option<Mark>,
    /// When its injection had succeeded or failed.
    pub injected: Option<Mark>,
    /// When its healing began for the first time.
    pub heal: Option<Mark>,
    /// When its healing had succeeded or failed.
    pub healed: Option<Mark>,
    /// The proof from its injection.
    pub proof_injected: Option<Proof>,
    /// The proof from its healing.
    pub proof_healed: Option<Proof>,
    /// Its errors, in the order of the log.
    pub errors: Vec<String>,
    /// How many client operations were open at some moment while it was in force; 0 if no client sent a request.
    pub operations: u64,
}

impl Span {
    fn new(id: FaultId, fault: &str) -> Span {
        Span {
            id,
            fault: fault.to_owned(),
            target: None,
            inject: None,
            injected: None,
            heal: None,
            healed: None,
            proof_injected: None,
            proof_healed: None,
            errors: Vec::new(),
            operations: 0,
        }
    }

    /// Whether it has this trait. A stored command fault has none, even if a later built-in fault took its name.
    pub fn has_trait(&self, wanted: Trait) -> bool {
        wanted.is_of(&self.fault) && !self.target.as_ref().is_some_and(Fault::is_command)
    }

    /// The beginning of the time in which it was in force: the end of its injection, or, if the log lacks
    /// that, the beginning.
    pub fn from(&self) -> Option<Mark> {
        self.injected.or(self.inject)
    }

    /// The end of the time in which it was in force; `None`: the end of the history.
    pub fn until(&self) -> Option<Mark> {
        self.healed
    }

    /// The interval in which it was in force, for plots; `end` is the end of the history.
    pub fn interval(&self, end: Time) -> (Time, Time) {
        let from = self.from().or(self.heal).or(self.healed).map_or(Time::ZERO, |(_, time)| time);
        (from, self.until().map_or(end, |(_, time)| time).max(from))
    }

    /// The error of its injection, if that failed.
    pub fn injection_error(&self) -> Option<&str> {
        // `add_phase` puts the phase before each error.
        self.errors.iter().find_map(|error| error.strip_prefix("injected: "))
    }

    /// Why it does not fit the program ([`UNFIT`](crate::fault::UNFIT)), if it does not.
    pub fn unfit(&self) -> Option<&str> {
        let refused = self.errors.iter().find(|error| Marker::Unfit.marks(error)).map(String::as_str);
        refused.or_else(|| self.proof_healed.as_ref().map(|proof| &*proof.text).filter(|_| self.was_unfit()))
    }

    /// Whether it was in force on a program that it does not fit, until that was noticed: what the program
    /// did meanwhile proves nothing.
    pub fn was_unfit(&self) -> bool {
        self.proof_healed.as_ref().is_some_and(|proof| Marker::Unfit.marks(&proof.text))
    }

    /// Whether it was injected, and is known to have had an effect.
    pub fn hit(&self) -> bool {
        let has_failed = self.injected.is_some() && self.proof_injected.is_none();
        !has_failed
            && !self.was_unfit()
            && [&self.proof_injected, &self.proof_healed].into_iter().flatten().any(|proof| proof.hit)
    }

    /// Whether it is known to have had an effect, and a client operation was open while it was in force. Only
    /// such a fault has tested the system.
    pub fn hit_while_open(&self) -> bool {
        self.hit() && self.operations > 0
    }

    /// The proof of its effect, or that it had none: the last proof with a hit, otherwise the last one.
    pub fn proof(&self) -> Option<&Proof> {
        let proofs = || [&self.proof_healed, &self.proof_injected].into_iter().flatten();
        proofs().find(|proof| proof.hit).or_else(|| proofs().next())
    }

    /// Whether a request may have been sent. Those during the injection count, since a kill closes all connections.
    fn met_request(&self, history: &History) -> bool {
        let Some(((began, _), (from, _))) = self.inject.or(self.injected).zip(self.from()) else {
            return true;
        };
        let until = self.until().map_or(Index::MAX, |(index, _)| index);
        let mut unseen = self.operations;
        for done in began..history.len() as Index {
            if unseen == 0 {
                break;
            }
            let Some(call) = history.partner(done).filter(|call| *call < done.min(until)) else { continue };
            if Unsent::of(history, call).is_none() {
                return true;
            }
            unseen -= u64::from(done > from);
        }
        unseen > 0
    }

    fn add_phase(&mut self, phase: &str, event: &EventRef<'_>) {
        let mark = Some((event.index, event.time));
        match phase {
            "inject" => {
                self.inject = mark;
                self.target = self.detail(event, "target");
            }
            "injected" => {
                self.injected = mark;
                self.proof_injected = self.detail(event, "proof");
            }
            // Healing may be tried several times.
            "heal" => self.heal = self.heal.or(mark),
            "healed" => {
                self.healed = mark;
                self.proof_healed = self.detail(event, "proof");
            }
            other => self.errors.push(format!("event {}: unknown phase `{other}`", event.index)),
        }
        self.errors.extend(event.error.map(|error| format!("{phase}: {}", text_of(error))));
    }

    fn detail<T: DeserializeOwned>(&mut self, event: &EventRef<'_>, key: &str) -> Option<T> {
        match from_value(field(event.value, key)?) {
            Ok(detail) => Some(detail),
            Err(why) => {
                self.errors.push(format!("event {}: unreadable {key}: {why}", event.index));
                None
            }
        }
    }
}

/// A note of a history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Noted {
    /// Its position in the log.
    pub index: Index,
    /// Its time.
    pub time: Time,
    /// Its kind: `leader`, `exit`…
    pub f: String,
    /// The observation, key by key.
    pub fields: Vec<(String, String)>,
}

impl Noted {
    /// The field with this name.
    pub fn field(&self, name: &str) -> Option<&str> {
        self.fields.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// The same for a field that holds JSON.
    pub(crate) fn json<T: serde::de::DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_str(self.field(name)?).ok()
    }
}

/// The faults of a history, in the order of their injections.
pub fn spans(history: &History) -> Vec<Span> {
    let mut spans: Vec<Span> = Vec::new();
    let mut latest: BTreeMap<FaultId, usize> = BTreeMap::new();
    let mut in_force: Vec<usize> = Vec::new();
    let (mut open, mut next) = (0, 0);
    for event in history.nemesis_events().map(Some).chain([None]) {
        // Between two events of the nemesis, every event invokes or completes an operation.
        let end = event.map_or(history.len(), |event| event.index as usize);
        let invoked = history.count_invocations(next..end) as u64;
        (open, next) = (open + 2 * invoked - (end - next) as u64, end + 1);
        in_force.iter().for_each(|&at| spans[at].operations += invoked);
        let Some(event) = event else { break };
        let Some((id, phase)) = phase_of(&event) else { continue };
        let at = match latest.get(&id) {
            Some(&at) if phase != "inject" => at,
            _ => {
                spans.push(Span::new(id, event.f));
                latest.insert(id, spans.len() - 1);
                spans.len() - 1
            }
        };
        spans[at].add_phase(phase, &event);
        match phase {
            "injected" if spans[at].has_trait(Trait::Gradual) && in_force.contains(&at) => {}
            "inject" | "injected" => {
                spans[at].operations = open;
                in_force.retain(|&other| other != at);
                in_force.push(at);
            }
            "healed" => in_force.retain(|&other| other != at),
            _ => {}
        }
    }
    for span in spans.iter_mut().filter(|span| !span.met_request(history)) {
        span.operations = 0;
    }
    spans
}

/// The notes of a history, in its order.
pub fn notes(history: &History) -> Vec<Noted> {
    let noted = |event: EventRef<'_>| Noted {
        index: event.index,
        time: event.time,
        f: event.f.to_owned(),
        fields: entries(event.value).iter().map(|(key, value)| (text_of(key), text_of(value))).collect(),
    };
    history.nemesis_events().filter(|event| phase_of(event).is_none()).map(noted).collect()
}

/// The fault and the phase of an event of the nemesis; `None`: the event is a note.
fn phase_of<'h>(event: &EventRef<'h>) -> Option<(FaultId, &'h str)> {
    let id = field(event.value, "fault")?.as_int().and_then(|id| u32::try_from(id).ok())?;
    Some((FaultId(id), field(event.value, "phase").and_then(Value::as_text).unwrap_or("")))
}

fn entries(value: &Value) -> &[(Value, Value)] {
    if let Value::Map(entries) = value { entries } else { &[] }
}

fn field<'v>(value: &'v Value, key: &str) -> Option<&'v Value> {
    entries(value).iter().find(|(name, _)| name.as_text() == Some(key)).map(|(_, value)| value)
}

fn text_of(value: &Value) -> String {
    value.as_text().map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::{
        ClockFault, Cut, CutMode, DiskFault, FaultAction, FileDamage, Limit, Link, Loss, PacketFault, Shape,
        Target,
    };
    use crate::process::NodeId;

    fn node(name: &str) -> NodeId {
        NodeId::new(name)
    }

    fn proof(hit: bool) -> Proof {
        let links = vec![Link { from: node("n1"), to: node("n2") }];
        Proof { nodes: vec![node("n1")], links, hit, text: "3 packets held back".into() }
    }

    fn cut() -> Fault {
        let links = vec![Link { from: node("n1"), to: node("n2") }];
        FaultAction::Partition { shape: Shape::OneWay, cut: Cut::Links(links), manner: CutMode::Drop }.into()
    }

    /// Events at 1 ms, 2 ms…
    fn log(entries: Vec<Event>) -> Vec<Event> {
        let at = |(i, event): (usize, Event)| Event { time: Time(1_000_000 * (i as u64 + 1)), ..event };
        entries.into_iter().enumerate().map(at).collect()
    }

    fn sealed(events: &[Event]) -> History {
        History::seal(events.iter().cloned()).expect("a history")
    }

    fn client(process: u32, kind: Kind) -> Event {
        let entry = Entry { f: "read", value: Value::Nil, error: None };
        Event { process: Process(process), kind, ..entry.into_event(Time::ZERO) }
    }

    fn nemesis(entry: Entry) -> Event {
        entry.into_event(Time::ZERO)
    }

    #[test]
    fn a_fault_is_read_back_as_it_was_written() {
        let id = FaultId(3);
        let events = log(vec![
            nemesis(encode_inject(id, &cut())),
            nemesis(encode_injected(id, "partition", &Ok(proof(false)))),
            client(0, Kind::Invoke),
            nemesis(encode_heal(id, "partition")),
            nemesis(encode_healed(id, "partition", &Ok(proof(true)))),
        ]);
        assert_eq!(
            events[0].value,
            to_value(&serde_json::json!({"fault": 3, "phase": "inject", "target":
                {"partition": {"shape": "one-way", "cut": {"links": [{"from": "n1", "to": "n2"}]}}}}))
        );
        let spans = spans(&sealed(&events));
        let [span] = spans.as_slice() else { panic!("one fault, not {spans:?}") };
        assert_eq!((span.id, span.fault.as_str(), &span.target), (id, "partition", &Some(cut())));
        assert_eq!((span.inject, span.injected), (Some((0, Time(1_000_000))), Some((1, Time(2_000_000)))));
        assert_eq!((span.heal, span.healed), (Some((3, Time(4_000_000))), Some((4, Time(5_000_000)))));
        assert_eq!((&span.proof_injected, &span.proof_healed), (&Some(proof(false)), &Some(proof(true))));
        assert!(span.hit() && span.hit_while_open() && span.errors.is_empty());
        assert_eq!(span.proof(), Some(&proof(true)));
        assert_eq!(span.interval(Time(9_000_000)), (Time(2_000_000), Time(5_000_000)));
    }

    #[test]
    fn every_fault_is_read_back_from_the_log() {
        let faults = [
            cut(),
            FaultAction::Partition {
                shape: Shape::Primaries,
                cut: Cut::Primaries { companions: vec![node("n4")] },
                manner: CutMode::Reset,
            }
            .into(),
            FaultAction::Kill { nodes: Target::Primaries }.into(),
            FaultAction::Pause { nodes: Target::Nodes(vec![node("n1"), node("n5")]) }.into(),
            FaultAction::Clock { nodes: Target::Primaries, skew: ClockFault::Bump { delta_ms: -60_000 } }
                .into(),
            FaultAction::Clock {
                nodes: Target::Primaries,
                skew: ClockFault::Strobe { delta_ms: 5, period_ms: 7 },
            }
            .into(),
            FaultAction::Clock { nodes: Target::Primaries, skew: ClockFault::Drift { rate_ppm: 500_000 } }
                .into(),
            FaultAction::Packets {
                nodes: Target::Primaries,
                trouble: PacketFault::Delay { ms: 50, jitter_ms: 7 },
            }
            .into(),
            FaultAction::Packets {
                nodes: Target::Primaries,
                trouble: PacketFault::Reorder { percent: 9, ms: 3 },
            }
            .into(),
            FaultAction::Power { nodes: Target::Primaries, loss: Loss::Torn }.into(),
            FaultAction::Disk { nodes: Target::Primaries, ailment: DiskFault::SlowSync { ms: 9 } }.into(),
            FaultAction::Disk { nodes: Target::Primaries, ailment: DiskFault::Full }.into(),
            FaultAction::Damage { nodes: Target::Primaries, harm: FileDamage::BitFlip }.into(),
            FaultAction::Resources { nodes: Target::Primaries, limit: Limit::Memory { mib: 64 } }.into(),
            FaultAction::Membership { nodes: Target::Primaries, mode: None }.into(),
        ];
        for fault in faults {
            let entry = encode_inject(FaultId(0), &fault);
            assert_eq!(from_value(field(&entry.value, "target").expect("a target")), Ok(fault));
        }
    }

    #[test]
    fn a_fault_that_does_not_fit_the_program_has_no_hit() {
        let clock = Fault::from(FaultAction::Clock {
            nodes: Target::Primaries,
            skew: ClockFault::Bump { delta_ms: 5 },
        });
        let span = |injected: &Result<Proof, Cause>, healed: &str| {
            let healed = Ok(Proof { text: healed.into(), ..proof(true) });
            let events = log(vec![
                client(0, Kind::Invoke),
                nemesis(encode_inject(FaultId(1), &clock)),
                nemesis(encode_injected(FaultId(1), "clock", injected)),
                nemesis(encode_healed(FaultId(1), "clock", &healed)),
            ]);
            spans(&sealed(&events)).remove(0)
        };
        let why = format!("n1: {}: process 7 waits", Marker::Unfit);
        let fits = span(&Ok(proof(true)), "correct again");
        assert!(fits.hit_while_open() && fits.unfit().is_none());
        let late = span(&Ok(proof(true)), &why);
        assert!(!late.hit() && late.was_unfit() && late.unfit() == Some(&*why));
        let refused = span(&Err(why.into()), "correct again");
        assert!(!refused.was_unfit() && refused.unfit().is_some_and(|why| why.contains("process 7")));
    }

    #[test]
    fn a_failed_injection_is_an_error_and_no_hit() {
        let events = log(vec![
            client(0, Kind::Invoke),
            nemesis(encode_inject(FaultId(1), &FaultAction::Kill { nodes: Target::Primaries }.into())),
            nemesis(encode_injected(FaultId(1), "kill", &Err("no leader".into()))),
            nemesis(encode_healed(FaultId(1), "kill", &Err("n1 does not start".into()))),
        ]);
        let spans = spans(&sealed(&events));
        assert_eq!(spans[0].errors, ["injected: no leader", "healed: n1 does not start"]);
        assert!(!spans[0].hit() && !spans[0].hit_while_open());
    }

    #[test]
    fn a_fault_during_which_no_operation_was_open_has_tested_nothing() {
        let has_tested = |events: Vec<Event>| spans(&sealed(&log(events)))[0].hit_while_open();
        let injected = || nemesis(encode_injected(FaultId(0), "kill", &Ok(proof(true))));
        let healed = || nemesis(encode_healed(FaultId(0), "kill", &Ok(proof(true))));
        let (call, done) = (|| client(0, Kind::Invoke), || client(0, Kind::Ok));
        assert!(!has_tested(vec![call(), done(), injected(), healed(), call(), done()]));
        assert!(!has_tested(vec![
            call(),
            nemesis(encode_inject(FaultId(0), &cut())),
            done(),
            injected(),
            healed()
        ]));
        assert!(has_tested(vec![call(), injected(), healed(), done()]), "open throughout");
        assert!(has_tested(vec![call(), injected(), done(), healed()]), "open at the start");
        assert!(has_tested(vec![injected(), call(), done(), healed()]), "invoked meanwhile");
        assert!(has_tested(vec![injected(), call()]), "never healed");
        assert!(
            !has_tested(vec![call(), client(0, Kind::Info), injected(), healed()]),
            "ended in doubt before"
        );
    }

    #[test]
    fn overlapping_faults_have_separate_spans() {
        let events = log(vec![
            nemesis(encode_inject(FaultId(0), &cut())),
            nemesis(encode_inject(FaultId(1), &FaultAction::Kill { nodes: Target::Primaries }.into())),
            nemesis(encode_injected(FaultId(1), "kill", &Ok(proof(true)))),
            nemesis(encode_injected(FaultId(0), "partition", &Ok(proof(false)))),
            nemesis(encode_healed(FaultId(0), "partition", &Ok(proof(false)))),
        ]);
        let spans = spans(&sealed(&events));
        assert_eq!(
            spans.iter().map(|s| (s.id.0, s.hit(), s.until().is_some())).collect::<Vec<_>>(),
            [(0, false, true), (1, true, false)]
        );
        assert_eq!(spans[1].interval(Time(77_000_000)), (Time(3_000_000), Time(77_000_000)));
    }

    #[test]
    fn notes_are_not_read_as_faults() {
        let note = Note { f: "leader", fields: vec![("node", "n3".into()), ("term", "7".into())] };
        let events = log(vec![nemesis(encode_note(&note)), nemesis(encode_inject(FaultId(0), &cut()))]);
        let [noted] = notes(&sealed(&events)).try_into().expect("one note");
        assert_eq!(
            (noted.f.as_str(), noted.field("node"), noted.field("term")),
            ("leader", Some("n3"), Some("7"))
        );
        assert_eq!(noted.field("role"), None);
        assert_eq!(spans(&sealed(&events)).len(), 1);
    }

    #[test]
    fn an_unreadable_proof_is_an_error() {
        let bad = |json| Entry { f: "kill", value: to_value(&json), error: None };
        let events = log(vec![
            nemesis(bad(serde_json::json!({"fault": 0, "phase": "injected", "proof": {"hit": true}}))),
            nemesis(bad(serde_json::json!({"fault": 0, "phase": "exploded"}))),
            nemesis(bad(serde_json::json!({"fault": -1, "phase": "inject"}))),
            nemesis(bad(serde_json::json!(["jepsen", "says", "anything"]))),
        ]);
        let spans = spans(&sealed(&events));
        assert_eq!(spans.len(), 1);
        assert!(!spans[0].hit());
        assert_eq!(spans[0].errors.len(), 2, "{:?}", spans[0].errors);
        assert_eq!(notes(&sealed(&events)).len(), 2);
    }

    #[test]
    fn keywords_are_read_as_text_because_a_history_may_have_been_edn() {
        let keyword = |name: &str| Value::keyword(name);
        let target = Value::Map(
            [(keyword("kill"), Value::Map([(keyword("nodes"), keyword("primaries"))].into()))].into(),
        );
        assert_eq!(from_value(&target), Ok(Fault::from(FaultAction::Kill { nodes: Target::Primaries })));
    }

    #[test]
    fn every_format_keeps_faults_and_notes() {
        use crate::format::{Format, edn, jsonl, read};
        let note = Note { f: "leader", fields: vec![("node", "n3".into())] };
        let history = sealed(&log(vec![
            nemesis(encode_note(&note)),
            nemesis(encode_inject(FaultId(7), &cut())),
            client(0, Kind::Invoke),
            nemesis(encode_injected(FaultId(7), "partition", &Err("late".into()))),
            nemesis(encode_heal(FaultId(7), "partition")),
            nemesis(encode_healed(FaultId(7), "partition", &Ok(proof(true)))),
        ]));
        let (mut json, mut edn) = (Vec::new(), Vec::new());
        jsonl::write_header(&mut json, &jsonl::Header::default());
        history.events().for_each(|event| jsonl::write_event(&mut json, &event));
        edn::write_history(&mut edn, &history);
        for (bytes, format) in [(json, Format::Jsonl), (edn, Format::Edn)] {
            let again = read(&bytes, Some(format)).expect("what was written").history;
            assert_eq!((spans(&again), notes(&again)), (spans(&history), notes(&history)), "{format:?}");
            assert_eq!(spans(&again)[0].proof(), Some(&proof(true)));
            assert!(!spans(&again)[0].hit(), "its injection failed");
        }
    }
}
