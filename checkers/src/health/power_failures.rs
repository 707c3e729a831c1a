//! Names acknowledged writes that a power failure lost.
//!
//! The checkers of a model see operations only: an old value after an acknowledged write is a stale read or a
//! lost write to them. The faults of the trial tell more.

use crate::anomaly_names::without_name;
use crate::exhibits::span as readable;
use elenchus_core::event::Kind;
use elenchus_core::fault_log::{self, Span};
use elenchus_core::history::{EventRef, History};
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use std::collections::BTreeSet;

const POWER: &str = "power";
/// The classes of which a missing write is a part, each with whether the class alone proves that it was lost.
const CLASSES: [(&str, bool); 8] = [
    ("lost", true),
    ("lost-write", true),
    ("reappeared", true),
    ("stale-read", false),
    ("lost-prefix", true),
    ("lost-middle", true),
    ("lost-tail", true),
    ("lost-log", true),
];

/// Changes the sentences of violations in which an acknowledged write is missing after a power failure. The
/// failure is named as the cause only if no other fault was in force between the acknowledgement and the
/// answer that lacks the write; otherwise the sentence only says when the power failed. Classes do not change:
/// scripts and results compare them.
///
/// It is not known which role holds the data, so a
/// stale read counts as a lost write only if a majority of every role lost power.
pub fn describe_instances(history: &History, instances: &[NodeId], verdicts: &mut [Verdict]) {
    let is_majority = |affected: &BTreeSet<&str>| {
        instances.iter().all(|one| {
            let peers = || instances.iter().filter(|other| other.role() == one.role());
            2 * peers().filter(|peer| affected.contains(peer.as_str())).count() > peers().count()
        })
    };
    describe_with(history, &is_majority, verdicts);
}

/// Whether these instances are a majority of the replicas.
type IsMajority<'f> = &'f dyn Fn(&BTreeSet<&str>) -> bool;

fn describe_with(history: &History, is_majority: IsMajority<'_>, verdicts: &mut [Verdict]) {
    let is_violation = |verdict: &&mut Verdict| verdict.validity == Validity::Invalid;
    let mut violations = verdicts.iter_mut().filter(is_violation).peekable();
    if violations.peek().is_none() {
        return;
    }
    let spans: Vec<Span> = fault_log::spans(history).into_iter().filter(Span::hit).collect();
    if !spans.iter().any(|span| span.fault == POWER) {
        return;
    }
    for verdict in violations {
        for anomaly in &mut verdict.anomalies {
            let Some(sentence) = sentence(history, is_majority, &spans, anomaly) else { continue };
            if let Some(rest) = verdict.why.strip_prefix(&anomaly.sentence) {
                verdict.why = format!("{sentence}{rest}");
            }
            anomaly.sentence = sentence;
        }
    }
}

fn sentence(
    history: &History,
    is_majority: IsMajority<'_>,
    spans: &[Span],
    anomaly: &Anomaly,
) -> Option<String> {
    let (_, is_lost) = *CLASSES.iter().find(|(class, _)| *class == anomaly.class)?;
    let guilty = anomaly.operations.iter().find(|exhibit| exhibit.guilty)?;
    let guilty_done = guilty.done?;
    let write = last_write_before(history, guilty, anomaly)?;
    let acknowledged = write.done?;
    let between = |span: &&Span| {
        span.inject.or(span.injected).is_some_and(|(at, _)| at < guilty_done)
            && span.until().is_none_or(|(at, _)| at > acknowledged)
    };
    let (failures, others): (Vec<&Span>, Vec<&Span>) =
        spans.iter().filter(between).partition(|span| span.fault == POWER);
    let began = |span: &&&Span| span.inject.or(span.injected).is_some_and(|(at, _)| at > acknowledged);
    let failure = failures.iter().find(began)?;
    let affected: BTreeSet<&str> = failures
        .iter()
        .flat_map(|span| span.proof_injected.iter().chain(&span.proof_healed))
        .flat_map(|proof| proof.nodes.iter().map(|node| node.as_str()))
        .collect();
    let at = failure.inject.or(failure.injected).map_or(Time::ZERO, |(_, time)| time);
    let names = affected.iter().copied().collect::<Vec<_>>().join(", ");
    let fact = format!("{names} lost power in between, at {}", readable(at.since(Time::ZERO)));
    let is_lost = is_lost || (is_majority(&affected) && !was_seen_after(history, write, at));
    Some(match is_lost && others.is_empty() {
        true => {
            let rest = without_name(&anomaly.class, &anomaly.sentence);
            format!("write lost to a power failure: {rest}; {fact}")
        }
        false => format!("{}; {fact}", anomaly.sentence),
    })
}

/// The last acknowledged write that the evidence shows before the guilty operation.
fn last_write_before<'a>(history: &History, guilty: &Exhibit, anomaly: &'a Anomaly) -> Option<&'a Exhibit> {
    let shown = anomaly.operations.iter().chain(&anomaly.context).filter(|exhibit| !exhibit.guilty);
    let is_write = |exhibit: &&Exhibit| {
        let done = exhibit.done.filter(|done| *done < guilty.call);
        done.is_some_and(|done| history.event(done).kind == Kind::Ok && written(history, exhibit).is_some())
    };
    shown.filter(is_write).max_by_key(|exhibit| exhibit.done)
}

/// The value that an operation writes, if it writes one.
fn written<'h>(history: &'h History, exhibit: &Exhibit) -> Option<&'h Value> {
    let event = history.event(exhibit.call);
    match (event.f, event.value) {
        ("write" | "put" | "add" | "append-message" | "publish", value) => Some(value),
        ("cas", Value::Vector(pair)) => pair.get(1),
        _ => None,
    }
}

/// Whether an operation that was invoked after `time` observed the value of this write.
fn was_seen_after(history: &History, write: &Exhibit, time: Time) -> bool {
    let Some(value) = written(history, write) else { return true };
    let key = history.event(write.call).key;
    let observes = |event: &EventRef<'_>| match (event.f, &*history.uncached_value(event.index)) {
        ("read" | "get", read) => read == value,
        ("cas", Value::Vector(pair)) => pair.first() == Some(value),
        _ => false,
    };
    crate::trial::client_events(history)
        .any(|event| event.time > time && event.kind == Kind::Ok && event.key == key && observes(&event))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Linearizability;
    use crate::models::register::{Register, RegisterVocabulary};
    use crate::trial::testing::{call, history};
    use elenchus_core::budget::Budget;
    use elenchus_core::checker::Checker;
    use elenchus_core::event::Event;
    use elenchus_core::fault::{Fault, FaultAction, FaultId, Loss, Proof, Target};

    /// An operation with its argument and its answer, from `at` to 5 ms later.
    fn operation(process: u32, at: u64, f: &str, argument: Value, answer: Value) -> [Event; 2] {
        let [mut invoked, mut done] = call(process, f, at, at + 5, Kind::Ok);
        (invoked.value, done.value) = (argument, answer);
        [invoked, done]
    }

    fn write(at: u64, value: i64) -> [Event; 2] {
        operation(0, at, "write", Value::Int(value), Value::Int(value))
    }

    fn read(at: u64, value: i64) -> [Event; 2] {
        operation(1, at, "read", Value::Nil, Value::Int(value))
    }

    /// A fault on these nodes from `at` to 10 ms later.
    fn fault(id: u32, at: u64, nodes: &[&str], fault: impl Fn(Target) -> Fault) -> Vec<Event> {
        let nodes: Vec<NodeId> = nodes.iter().map(|node| NodeId::new(node)).collect();
        let fault = fault(Target::Nodes(nodes.clone()));
        let proof = || Ok(Proof { nodes: nodes.clone(), links: vec![], hit: true, text: "off".into() });
        let entries = [
            fault_log::encode_inject(FaultId(id), &fault),
            fault_log::encode_injected(FaultId(id), fault.name(), &proof()),
            fault_log::encode_heal(FaultId(id), fault.name()),
            fault_log::encode_healed(FaultId(id), fault.name(), &proof()),
        ];
        let times = [at, at + 1, at + 9, at + 10].map(|ms| Time(ms * 1_000_000));
        entries.into_iter().zip(times).map(|(entry, time)| entry.into_event(time)).collect()
    }

    fn power(at: u64, nodes: &[&str]) -> Vec<Event> {
        fault(0, at, nodes, |nodes| FaultAction::Power { nodes, loss: Loss::Unsynced }.into())
    }

    fn described(events: Vec<Event>) -> Verdict {
        let history = history(events);
        let checker = Linearizability::new(Register::default(), RegisterVocabulary);
        let mut verdicts = [checker.check(&history, &Budget::unlimited()).expect("a verdict")];
        describe_instances(&history, &NodeId::numbered(3), &mut verdicts);
        let [verdict] = verdicts;
        assert_eq!(verdict.validity, Validity::Invalid);
        verdict
    }

    /// 1 and 2 are written, and 1 is read again, with the faults and answers in between.
    fn old_value(between: &[Vec<Event>]) -> Verdict {
        let events = [write(0, 1), read(10, 1), write(20, 2), read(100, 1)].into_iter().flatten();
        described(events.chain(between.iter().flatten().cloned()).collect())
    }

    #[test]
    fn a_write_that_is_missing_after_a_power_failure_is_lost() {
        let verdict = old_value(&[power(50, &["n1", "n2"])]);
        assert!(
            verdict.why.starts_with("write lost to a power failure: process 1 read `1`"),
            "{}",
            verdict.why
        );
        assert!(verdict.why.contains("n1, n2 lost power in between, at 50 ms"), "{}", verdict.why);
        assert!(verdict.why.starts_with(&verdict.anomalies[0].sentence), "{verdict:?}");
        assert_eq!(verdict.class.as_deref(), Some("stale-read"), "scripts compare the class");
    }

    #[test]
    fn a_power_failure_is_no_cause_if_there_is_another() {
        let pause = fault(1, 60, &["n3"], |nodes| FaultAction::Pause { nodes }.into());
        // The second write is seen after the failure, a minority lost its power, or a node was paused.
        let seen = vec![power(50, &["n1", "n2"]), read(80, 2).to_vec()];
        for between in [seen, vec![power(50, &["n1"])], vec![power(50, &["n1", "n2"]), pause]] {
            let why = old_value(&between).why;
            assert!(why.starts_with("stale read") && why.contains("lost power in between"), "{why}");
        }
    }

    #[test]
    fn with_roles_a_majority_of_each_must_lose_power() {
        let instances = ["n1/kv", "n1/sql", "n2/sql"];
        for (affected, is_lost) in [(&instances[..], true), (&instances[1..], false)] {
            let events = [write(0, 1), read(10, 1), write(20, 2), read(100, 1)].into_iter().flatten();
            let history = history(events.chain(power(50, affected)));
            let checker = Linearizability::new(Register::default(), RegisterVocabulary);
            let mut verdicts = [checker.check(&history, &Budget::unlimited()).expect("a verdict")];
            describe_instances(&history, &instances.map(NodeId::new), &mut verdicts);
            assert_eq!(verdicts[0].why.starts_with("write lost"), is_lost, "{}", verdicts[0].why);
        }
    }

    #[test]
    fn a_power_failure_at_another_time_is_not_named() {
        for at in [5, 200] {
            let why = old_value(&[power(at, &["n1", "n2", "n3"])]).why;
            assert!(why.starts_with("stale read") && !why.contains("power"), "{why}");
        }
    }
}
