//! Nodes that ended by themselves.
//!
//! A store can crash and keep every guarantee that clients observe. The users of the trial still want to know
//! it, with what the node wrote last and the faults that were in force on it.

use crate::exhibits::span;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::fault::Target;
use elenchus_core::fault_log::{self, Noted, Span};
use elenchus_core::figure;
use elenchus_core::history::{History, Malformed};
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use elenchus_core::verdict::{Anomaly, Validity, Verdict};
use serde_json::{Value as Json, json};

/// Reports nodes that ended by themselves: as a violation, or only in words and figures.
#[derive(Clone, Copy, Debug)]
pub struct Crashes {
    is_violation: bool,
}

/// The name of the checker.
pub const NAME: &str = "crashes";
/// The number of crashes that the sentence describes; the figures have all.
const DESCRIBED_MAX: usize = 3;

impl Crashes {
    /// A checker for which a crash is a violation or not.
    pub fn new(is_violation: bool) -> Crashes {
        Crashes { is_violation }
    }

    /// Whether a node ended by itself in this history.
    pub fn has_any(history: &History) -> bool {
        fault_log::notes(history).iter().any(is_crash)
    }
}

fn is_crash(note: &Noted) -> bool {
    note.is(NoteKind::Exit)
}

impl Checker for Crashes {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let spans = fault_log::spans(history);
        let notes = fault_log::notes(history);
        let exits = notes.iter().enumerate().filter(|(_, note)| is_crash(note));
        let crashes: Vec<Crash<'_>> =
            exits.map(|(at, note)| Crash::new(note, &notes[at + 1..], &spans)).collect();
        if crashes.is_empty() {
            return Ok(Verdict::new(NAME, Validity::Valid, "no node exited unexpectedly"));
        }
        let mut sentences: Vec<String> = crashes.iter().take(DESCRIBED_MAX).map(Crash::sentence).collect();
        if crashes.len() > DESCRIBED_MAX {
            sentences.push(format!("{} more exits followed", crashes.len() - DESCRIBED_MAX));
        }
        let why = sentences.join("; ");
        let validity = if self.is_violation { Validity::Invalid } else { Validity::Valid };
        let mut verdict = Verdict::new(NAME, validity, why.clone());
        if self.is_violation {
            let class = "node-crashed".to_owned();
            verdict.class = Some(class.clone());
            verdict.anomalies = vec![Anomaly {
                class,
                key: None,
                sentence: why,
                operations: Vec::new(),
                context: Vec::new(),
            }];
        }
        Ok(verdict.with(figure::CRASHES, crashes.iter().map(Crash::figure).collect::<Vec<_>>()))
    }
}

struct Crash<'h> {
    node: &'h str,
    time: Time,
    status: &'h str,
    /// The last lines of its output.
    last: Option<&'h str>,
    /// The kinds of the faults that were in force on it.
    faults: Vec<&'h str>,
    /// Whether it ended before the first operation.
    during_startup: bool,
    /// Whether `restart = "on-exit"` started it again.
    restarted: bool,
}

impl<'h> Crash<'h> {
    fn new(note: &'h Noted, later: &[Noted], spans: &'h [Span]) -> Crash<'h> {
        let node = note.field("node").unwrap_or("a node");
        let in_force = |span: &&Span| {
            let began = span.inject.or(span.injected).is_some_and(|(at, _)| at < note.index);
            began && span.until().is_none_or(|(at, _)| at > note.index) && affects(span, &NodeId::new(node))
        };
        let mut faults: Vec<&str> = spans.iter().filter(in_force).map(|span| span.fault.as_str()).collect();
        faults.sort_unstable();
        faults.dedup();
        let status = note.field("status").unwrap_or("for an unknown reason");
        let of_node = later.iter().filter(|other| other.field("node") == Some(node));
        let mut until_next_exit = of_node.take_while(|other| !is_crash(other));
        let restarted =
            until_next_exit.any(|other| other.is(NoteKind::Restart) && other.field("error").is_none());
        let during_startup = note.field("during") == Some("startup");
        Crash { node, time: note.time, status, last: note.field("last"), faults, during_startup, restarted }
    }

    fn sentence(&self) -> String {
        let during = match self.faults.as_slice() {
            [] => "no fault was active on it".to_owned(),
            faults => format!("`{}` was active on it", faults.join("`, `")),
        };
        let last = self.last.and_then(|last| last.lines().next_back());
        let last = last.map_or_else(String::new, |line| format!("; its last output line was `{line}`"));
        let when = match self.during_startup {
            true => "during startup".to_owned(),
            false => format!("after {}", span(self.time.since(Time::ZERO))),
        };
        let restarted = if self.restarted { " and was restarted" } else { "" };
        format!("{} exited unexpectedly {when} ({}){restarted}; {during}{last}", self.node, self.status)
    }

    fn figure(&self) -> Json {
        json!({
            "node": self.node,
            "at_ns": self.time.0,
            "status": self.status,
            "last": self.last.map(|last| last.lines().collect::<Vec<_>>()),
            "faults": self.faults,
            "during_startup": self.during_startup,
            "restarted": self.restarted,
        })
    }
}

/// Whether the fault has affected the instance or its whole node, according to its proofs or, before
/// there is one, its targets.
fn affects(span: &Span, instance: &NodeId) -> bool {
    let names = |nodes: &[NodeId]| nodes.contains(instance) || nodes.contains(&instance.node());
    let proofs = [&span.proof_injected, &span.proof_healed];
    match proofs.into_iter().flatten().next() {
        Some(_) => proofs.into_iter().flatten().any(|proof| names(&proof.nodes)),
        None => span.target.as_ref().is_some_and(|fault| {
            let has_role =
                fault.roles.is_empty() || fault.roles.iter().any(|role| Some(&**role) == instance.role());
            has_role && matches!(fault.nodes(), Some(Target::Nodes(nodes)) if names(nodes))
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial::testing::{call, history};
    use elenchus_core::event::{Event, Kind};
    use elenchus_core::fault::{Fault, FaultAction, FaultId, Proof};
    use elenchus_core::world::Note;

    fn exit(ms: u64, node: &str, last: &str) -> Event {
        let fields = vec![("node", node.into()), ("status", "exit code 3".into()), ("last", last.into())];
        fault_log::encode_note(&Note { f: "exit", fields }).into_event(Time(ms * 1_000_000))
    }

    fn pause(ms: u64, node: &str) -> [Event; 2] {
        let nodes = vec![NodeId::new(node)];
        let fault = Fault::from(FaultAction::Pause { nodes: Target::Nodes(nodes.clone()) });
        let proof = Proof { nodes, links: vec![], hit: true, text: "paused".into() };
        let at = |ms: u64, entry: fault_log::Entry| entry.into_event(Time(ms * 1_000_000));
        [
            at(ms, fault_log::encode_inject(FaultId(0), &fault)),
            at(ms + 1, fault_log::encode_injected(FaultId(0), "pause", &Ok(proof))),
        ]
    }

    fn check(is_violation: bool, events: impl IntoIterator<Item = Event>) -> Verdict {
        let events = call(0, "read", 1, 2, Kind::Ok).into_iter().chain(events);
        Crashes::new(is_violation).check(&history(events), &Budget::unlimited()).expect("a verdict")
    }

    #[test]
    fn a_crash_is_described_with_its_fault_and_the_last_output() {
        let events = pause(10, "n2").into_iter().chain([exit(1_500, "n2", "opening\nno space left")]);
        let verdict = check(false, events);
        let why = "n2 exited unexpectedly after 1.50 s (exit code 3); `pause` was active on it; its last \
            output line was `no space left`";
        assert_eq!((verdict.validity, verdict.why.as_str()), (Validity::Valid, why));
        let crash = &verdict.figures["crashes"][0];
        assert_eq!(crash["last"], json!(["opening", "no space left"]));
        assert_eq!((&crash["at_ns"], &crash["faults"]), (&json!(1_500_000_000), &json!(["pause"])));
    }

    #[test]
    fn a_fault_on_another_node_is_not_named() {
        let verdict = check(false, pause(10, "n1").into_iter().chain([exit(20, "n2", "")]));
        assert!(verdict.why.ends_with("no fault was active on it"), "{}", verdict.why);
    }

    #[test]
    fn a_fault_on_a_node_affects_its_roles_but_one_on_another_role_does_not() {
        for (target, is_named) in [("n2", true), ("n2/pd", true), ("n2/kv", false), ("n1/pd", false)] {
            let verdict = check(false, pause(10, target).into_iter().chain([exit(20, "n2/pd", "")]));
            assert_eq!(verdict.why.contains("`pause` was active"), is_named, "{target}: {}", verdict.why);
        }
    }

    #[test]
    fn a_crash_is_a_violation_on_request() {
        let verdict = check(true, [exit(20, "n3", "panic")]);
        assert_eq!((verdict.validity, verdict.class.as_deref()), (Validity::Invalid, Some("node-crashed")));
        assert_eq!(check(true, []).validity, Validity::Valid);
    }
}
