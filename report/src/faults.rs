//! The faults and the cluster's events as text, for tables and plots.

use crate::escape::shorten;
use crate::folder::Folder;
use crate::scene::FaultInterval;
use elenchus_core::fault::Fault;
use elenchus_core::fault_log::{self, Noted, Span};
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use elenchus_core::world::NOT_READY_FIELD;

/// A fault, as a row of a table.
#[derive(Clone, Debug, PartialEq)]
pub struct FaultRow {
    /// The kind: `partition`, `kill`…
    pub fault: String,
    /// The nodes or links, and the parameters.
    pub target: String,
    /// When it was injected, in nanoseconds.
    pub from: u64,
    /// When it was healed, in nanoseconds; the end of the trial if it was not.
    pub until: u64,
    /// Whether the log has its healing.
    pub healed: bool,
    /// Whether it had an effect while an operation was open. Other faults tested nothing.
    pub hit: bool,
    /// How many operations were open at any time while it was in force.
    pub operations: u64,
    /// The proof of its effect, or why there was none.
    pub proof: String,
}

impl FaultRow {
    /// The row of a fault, in a history that ends at `end`.
    pub fn of(span: &Span, end: Time) -> FaultRow {
        let fault = span.target.as_ref();
        let (injected, until) = span.interval(end);
        // A shutdown, an upgrade or the kill before damage disturbs the cluster long before the injection has ended.
        let has_steps = span.fault == "damage" || fault.is_some_and(elenchus_nemeses::Definition::has_steps);
        let first_step = span.inject.filter(|_| has_steps);
        let from = first_step.map_or(injected, |(_, time)| time);
        let affected = span.proof().map(|proof| proof.nodes.as_slice()).unwrap_or_default();
        let mut target = fault.map_or_else(String::new, elenchus_nemeses::describe);
        if fault.is_some_and(Fault::is_at_leaders) && !affected.is_empty() {
            target += &format!(": {}", Vec::from_iter(affected.iter().map(NodeId::as_str)).join(", "));
        }
        let mut proof: Vec<String> = span.proof_injected.iter().map(|proof| proof.text.clone()).collect();
        proof.extend(span.errors.iter().cloned());
        proof.extend(span.proof_healed.iter().map(|proof| format!("healed: {}", proof.text)));
        FaultRow {
            fault: span.fault.clone(),
            target,
            from: from.0,
            until: until.0,
            healed: span.healed.is_some(),
            hit: span.hit_while_open(),
            operations: span.operations,
            proof: if proof.is_empty() { "no effect was recorded".into() } else { proof.join("; ") },
        }
    }

    /// The interval in which the fault was in force; none if it was never injected.
    pub fn interval(&self) -> Option<FaultInterval> {
        let shade = FaultInterval { fault: self.fault.clone(), from: self.from, until: self.until };
        (self.until > self.from).then_some(shade)
    }
}

/// The faults of a trial.
pub fn rows(folder: &Folder) -> Vec<FaultRow> {
    let history = &folder.history;
    let end = history.latest_time();
    let row = |span: &Span| FaultRow::of(span, end);
    fault_log::spans(history).iter().map(row).collect()
}

/// A leader that was observed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    /// When it was observed, in nanoseconds.
    pub time: u64,
    /// The node.
    pub node: String,
    /// The term, as the node reported it.
    pub term: String,
}

impl Leader {
    /// Its node, with the term if there is one.
    pub(crate) fn label(&self) -> String {
        if self.term.is_empty() { self.node.clone() } else { format!("{} · {}", self.node, self.term) }
    }
}

/// An event of the cluster or of the trial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterEvent {
    /// When it was logged, in nanoseconds.
    pub time: u64,
    /// The kind: `leader`, `exit`, `phase`…
    pub kind: String,
    /// A description.
    pub text: String,
}

impl ClusterEvent {
    /// Whether it is a note of this kind.
    pub fn is(&self, kind: NoteKind) -> bool {
        self.kind == kind.name()
    }
}

/// The leaders in the order of observation, without repetitions.
pub fn leaders(notes: &[Noted]) -> Vec<Leader> {
    let mut leaders: Vec<Leader> = Vec::new();
    for note in notes.iter().filter(|note| note.is(NoteKind::Leader)) {
        let of = |name| note.field(name).unwrap_or("").to_owned();
        let leader = Leader { time: note.time.0, node: of("node"), term: term(note).unwrap_or("").into() };
        let known = leaders.last().is_some_and(|last| last.node == leader.node && last.term == leader.term);
        if !known && !leader.node.is_empty() {
            leaders.push(leader);
        }
    }
    leaders
}

/// The term of a leader. Probes without a term report 0.
fn term(note: &Noted) -> Option<&str> {
    note.field("term").filter(|term| *term != "0")
}

/// The events of the cluster.
pub(crate) fn cluster_events(notes: &[Noted]) -> Vec<ClusterEvent> {
    let event = |note: &Noted| ClusterEvent { time: note.time.0, kind: note.f.clone(), text: words(note) };
    // The proofs of the faults say which crash points hit, and runs have their own section.
    let is_shown = |note: &&Noted| {
        ![NoteKind::CrashPoints, NoteKind::Run, NoteKind::Call].into_iter().any(|kind| note.is(kind))
    };
    notes.iter().filter(is_shown).map(event).collect()
}

fn words(note: &Noted) -> String {
    let field = |name| note.field(name);
    let Some(kind) = note.kind() else { return fields(note) };
    match (kind, field("node"), term(note), field("phase")) {
        (NoteKind::Leader, Some(node), Some(term), _) => format!("{node} is leader in term {term}"),
        (NoteKind::Leader, Some(node), None, _) => format!("{node} is leader"),
        (NoteKind::NodesReady, ..) => match field(NOT_READY_FIELD) {
            Some(nodes) => format!("the nodes are ready, except {}", nodes.replace(' ', ", ")),
            None => "the nodes are ready".into(),
        },
        (NoteKind::FinalRestart, Some(node), ..) => format!("the audit restarts {node}"),
        (NoteKind::Requested, ..) if note.field("refused").is_some() => {
            "`elenchus fault` refuses a request".into()
        }
        (NoteKind::CrashLoop, Some(node), ..) => format!("{node} keeps exiting after healing"),
        (NoteKind::Requested, ..) => "the next fault is requested with `elenchus fault`".into(),
        (NoteKind::Reread, ..) => "the restarted nodes are read again".into(),
        (NoteKind::Violation, ..) => "the checker reported a violation".into(),
        (NoteKind::Phase, _, _, Some(phase)) => format!("the {phase} phase begins"),
        (NoteKind::Probe, Some(node), _, _) => match (field("error"), field("ok-ns")) {
            (Some(error), None) => format!("{node} did not accept a write: {}", shorten(error, 200)),
            _ => format!("{node} accepted a write"),
        },
        (NoteKind::Exit, Some(node), _, _) => {
            let when = field("during").map_or_else(String::new, |phase| format!(" during {phase}"));
            format!("{node} exited unexpectedly{when}: {}", field("status").unwrap_or("reason unknown"))
        }
        (NoteKind::Restart, Some(node), _, _) => match field("error") {
            Some(error) => format!("{node} could not be restarted: {}", shorten(error, 200)),
            None => format!("{node} was restarted"),
        },
        (NoteKind::Replica, Some(node), _, _) => {
            let range = field("range").unwrap_or_default();
            match (field("voters"), field("outgoing").filter(|old| !old.is_empty())) {
                (Some(new), Some(old)) => format!("{node} sees range {range} moving from {old} to {new}"),
                (Some(voters), None) => format!("{node} sees range {range} on {voters}"),
                (None, _) => format!("{node} has an empty replica of range {range}"),
            }
        }
        (NoteKind::Scenario, ..) => {
            let name = field("name").unwrap_or_default();
            match (field("failover-ms"), field("assumed-failover-ms")) {
                (Some(ms), _) => format!("{name} begins; the observed failover time is {ms} ms"),
                (_, Some(ms)) => format!("{name} begins; the assumed failover time is {ms} ms"),
                _ => format!("{name} ends"),
            }
        }
        (NoteKind::Log, Some(node), _, _) => format!("{node} logged: {}", field("line").unwrap_or_default()),
        (NoteKind::StrictDisk, Some(node), ..) => {
            format!(
                "{node} lost {}; {}",
                field("lost").unwrap_or_default(),
                field("ext4").unwrap_or_default()
            )
        }
        (NoteKind::Version, Some(node), ..) => {
            format!("{node} runs {}", field("version").unwrap_or_default())
        }
        (NoteKind::ShutdownHang, Some(node), ..) => {
            format!("{node} did not shut down in time, and is killed")
        }
        (NoteKind::LeftOut, ..) => {
            format!("`{}` failed, and is left out", field("request").unwrap_or_default())
        }
        (NoteKind::MessageFault, ..) => field("what").unwrap_or_default().to_owned(),
        (NoteKind::ClockNotSet, Some(node), _, _) => {
            format!(
                "{node} is running without its clock fault: {}",
                shorten(field("error").unwrap_or(""), 200)
            )
        }
        _ => fields(note),
    }
}

fn fields(note: &Noted) -> String {
    note.fields.iter().map(|(key, value)| format!("{key} {value}")).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    fn note(f: &str, fields: &[(&str, &str)]) -> Noted {
        let fields = fields.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        Noted { index: 0, time: Time(5), f: f.into(), fields }
    }

    #[test]
    fn a_leader_that_is_observed_again_is_not_repeated() {
        let n1 = note("leader", &[("node", "n1"), ("term", "2")]);
        let n2 = note("leader", &[("node", "n2"), ("term", "3")]);
        let seen = leaders(&[n1.clone(), n1, note("exit", &[("node", "n1")]), n2]);
        assert_eq!(seen.iter().map(|l| l.node.as_str()).collect::<Vec<_>>(), ["n1", "n2"]);
    }

    #[test]
    fn notes_are_described() {
        let text = |n| cluster_events(&[n])[0].text.clone();
        assert_eq!(text(note("leader", &[("node", "n2"), ("term", "7")])), "n2 is leader in term 7");
        assert_eq!(text(note("phase", &[("phase", "final")])), "the final phase begins");
        assert_eq!(text(note("exit", &[("node", "n2"), ("status", "9")])), "n2 exited unexpectedly: 9");
    }
}
