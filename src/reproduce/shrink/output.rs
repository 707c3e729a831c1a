//! Writes the result of shrinking: the folder of a trial, with its script, a narrative and a diagram.

use super::causality::{CausalEvent, CausalGraph, EventKind, TrialOutput};
use super::diagram;
use super::narrative::{Narrative, Subject, narrate};
use super::trials::ScriptedRun;
use crate::check::report;
use crate::check::verdicts::Verdicts;
use crate::files::{self, file};
use crate::plan::script::Script;
use crate::plan::{TrialSpec, message_faults};
use crate::registry::Registry;
use crate::run::TestbedChoice;
use crate::store::remove::{self, Part};
use elenchus_core::fault::{Cut, Fault, FaultAction, Target};
use elenchus_core::fault_log;
use elenchus_core::format::jsonl;
use elenchus_core::history::History;
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use elenchus_core::trace::name;
use elenchus_core::value::Value;
use std::fs;
use std::path::Path;

/// An error unless [`write()`] may use this directory: it is new or empty, or has only an earlier result.
pub fn check_output(folder: &Path) -> Result<(), String> {
    let real = folder.canonicalize().unwrap_or_else(|_| folder.into());
    let why = match remove::check(&real, Part::Whole) {
        Ok(()) if files::is_trial(&real) && !real.join(file::SHRUNK_PLAN).is_file() => "it is a trial".into(),
        Ok(()) => return Ok(()),
        Err(why) => why.to_string(),
    };
    Err(format!("cannot write to {}: {why}; choose a new or empty directory with --out", folder.display()))
}

/// Runs a script and writes its trial into `folder`, in place of an earlier result. Returns the verdicts.
pub fn write(registry: &Registry, plan: &TrialSpec, folder: &Path) -> Result<Verdicts, String> {
    let at = |error: std::io::Error| format!("{}: {error}", folder.display());
    check_output(folder)?;
    let folder = &folder.canonicalize().unwrap_or_else(|_| folder.into());
    remove::remove(folder, Part::Contents).map_err(|why| format!("{}: {why}", folder.display()))?;
    fs::create_dir_all(folder).map_err(at)?;
    files::write_verbatim_json(&folder.join(file::PLAN), plan).map_err(at)?;
    files::write_verbatim_json(&folder.join(file::SHRUNK_PLAN), plan).map_err(at)?;
    let trial =
        registry.workload_of(plan, "").ok_or_else(|| format!("unknown workload `{}`", plan.workload))?;
    let testbed = TestbedChoice::Simulated { traced: true };
    trial.run_trial(plan, "", testbed, folder).map_err(|failed| failed.to_string())?;
    let run = ScriptedRun::complete(registry, plan)?;
    let verdicts = Verdicts::of(run.verdicts.clone());
    files::write_json(&folder.join(file::VERDICTS), &verdicts).map_err(at)?;
    if let Some(narrative) = narrative(plan, &run)? {
        files::write_whole(&folder.join(file::NARRATIVE), diagram::text(&narrative).as_bytes())
            .map_err(at)?;
        files::write_whole(&folder.join(file::DIAGRAM), diagram::svg(&narrative).as_bytes()).map_err(at)?;
    }
    report::build(folder).map_err(|error| error.to_string())?;
    Ok(verdicts)
}

/// The narrative of the violation that the script must show, if it shows it.
fn narrative(plan: &TrialSpec, run: &ScriptedRun) -> Result<Option<Narrative>, String> {
    let Some(script) = &plan.script else { return Ok(None) };
    let rehearsal = &run.rehearsal;
    let recording = jsonl::read(&rehearsal.history).map_err(|error| error.to_string())?;
    let output = TrialOutput {
        nodes: &plan.nodes,
        slot_nodes: &script.slot_nodes,
        trace: &rehearsal.lines,
        history: &recording.history,
        faults: fault_events(&recording.history),
    };
    let graph = CausalGraph::of(&output);
    let subject = subject(script, run, &graph);
    Ok(subject.map(|subject| narrate(&graph, &output, &subject)))
}

/// Classes of violations that elections alone can cause.
const ELECTION_CLASSES: [&str; 5] =
    ["two-leaders", "voted-twice", "forgot-term", "forgot-vote", "elected-without-quorum"];

/// The events that prove the violation, and the checker's sentence.
fn subject(script: &Script, run: &ScriptedRun, graph: &CausalGraph<'_>) -> Option<Subject> {
    let class = &script.violation.class;
    let violations = &run.rehearsal.findings.violations;
    if script.violation.checker == elenchus_checkers::consensus::NAME {
        let violation = violations.iter().find(|violation| violation.class == class)?;
        let proof: Vec<usize> = violation.events.iter().filter_map(|at| graph.traced_at(at)).collect();
        let elections = ELECTION_CLASSES.contains(&violation.class);
        return Some(Subject {
            contradicting: proof.clone(),
            proof,
            violation: violation.sentence.clone(),
            elections,
            since: Time::ZERO,
        });
    }
    let verdict = run.verdicts.iter().find(|verdict| verdict.checker == script.violation.checker)?;
    let anomaly = verdict.anomalies.iter().find(|anomaly| anomaly.class == *class)?;
    if script.tests_recovery() {
        // No event proves that answers are missing. The narrative leads up to the end of the script.
        let is_in_script = |event: &CausalEvent<'_>| event.at.0 <= script.until_ns;
        let elected = |event: &CausalEvent<'_>| matches!(event.kind, EventKind::Traced(line) if line.name == name::BECOME_LEADER);
        let last = [graph.events.iter().rposition(is_in_script), graph.events.iter().rposition(elected)];
        return Some(Subject {
            proof: last.into_iter().flatten().collect(),
            contradicting: Vec::new(),
            violation: anomaly.sentence.clone(),
            elections: false,
            since: Time::ZERO,
        });
    }
    // Unanswered writes contradict nothing.
    let is_stall = verdict.checker == elenchus_checkers::progress::NAME;
    let event = |index| graph.recorded_at(index);
    let ends = anomaly.operations.iter().flat_map(|exhibit| [Some(exhibit.call), exhibit.done]);
    let last = anomaly.operations.iter().map(|exhibit| exhibit.done.unwrap_or(exhibit.call));
    Some(Subject {
        proof: ends.flatten().filter_map(event).collect(),
        contradicting: last.filter(|_| !is_stall).filter_map(event).collect(),
        violation: anomaly.sentence.clone(),
        elections: false,
        since: Time::ZERO,
    })
}

/// The injections and healings of faults: when, on which node, and a sentence.
fn fault_events(history: &History) -> Vec<(Time, NodeId, String)> {
    let mut events = Vec::new();
    for span in fault_log::spans(history) {
        let Some(fault) = &span.target else { continue };
        for (node, injected, healed) in sentences(fault) {
            events.extend(span.injected.map(|(_, at)| (at, node.clone(), injected)));
            events.extend(span.healed.map(|(_, at)| (at, node, healed)));
        }
    }
    events.extend(history.events().filter(|event| event.f == NoteKind::Turn.name()).filter_map(|event| {
        let (_, apart) = event.extra.iter().find(|(key, _)| &**key == "apart")?;
        let Value::Str(apart) = apart else { return None };
        let first = NodeId::new(apart.split(", ").next()?);
        let sentence =
            format!("The partition follows the new leader: {apart} can no longer reach the other nodes.");
        Some((event.time, first, sentence))
    }));
    // A message fault follows the step that triggers it, and an old message arrives a nanosecond after that step.
    let message_faults = message_faults::recorded(history).unwrap_or_default().into_iter();
    events.extend(message_faults.map(|(at, fault, text)| (Time(at.0 + 1), fault.node().clone(), text)));
    events
}

/// For each node that a fault affects, a sentence for its injection and one for its healing.
fn sentences(fault: &Fault) -> Vec<(NodeId, String, String)> {
    if let FaultAction::Partition { cut: Cut::Links(links), .. } = &fault.action {
        let mut senders: Vec<&NodeId> = links.iter().map(|link| &link.from).collect();
        senders.sort();
        senders.dedup();
        let unreached = |from: &NodeId| {
            let to = links.iter().filter(|link| link.from == *from).map(|link| link.to.to_string());
            to.collect::<Vec<_>>().join(", ")
        };
        let link = |from: &NodeId| {
            let to = unreached(from);
            (from.clone(), format!("{from} cannot reach {to}."), format!("{from} can reach {to} again."))
        };
        return senders.into_iter().map(link).collect();
    }
    let Some(Target::Nodes(nodes)) = fault.nodes() else { return Vec::new() };
    let (injected, healed) = match &fault.action {
        FaultAction::Kill { .. } => ("is killed", "is restarted"),
        FaultAction::Pause { .. } => ("is paused", "continues"),
        FaultAction::Clock { .. } => ("has its clock skewed", "has a correct clock again"),
        FaultAction::Packets { .. } => ("has an unreliable network", "has a reliable network again"),
        FaultAction::Power { .. } => ("loses power and all unsynced data", "is restarted"),
        FaultAction::Disk { .. } => ("has a faulty disk", "has a working disk again"),
        FaultAction::Damage { .. } => ("is killed, and its files are damaged", "is restarted"),
        FaultAction::Resources { .. } => ("runs short of resources", "has enough resources again"),
        FaultAction::Membership { .. } => ("is removed from the cluster", "rejoins the cluster"),
        FaultAction::Byzantine { lie, .. } => {
            (elenchus_nemeses::byzantine::describe(*lie), "follows the protocol again")
        }
        FaultAction::Partition { .. } => ("is cut off", "is reachable again"),
        // Simulated trials have no other faults.
        _ => return Vec::new(),
    };
    let node = |node: &NodeId| (node.clone(), format!("{node} {injected}."), format!("{node} {healed}."));
    nodes.iter().map(node).collect()
}
