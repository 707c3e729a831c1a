//! Draws how a simulated cluster without faults executes one operation.

use super::causality::{CausalGraph, TrialOutput};
use super::diagram;
use super::narrative::{Subject, narrate};
use super::trials::ScriptedRun;
use crate::plan::TrialSpec;
use crate::plan::script::{Script, ScriptedOperation, ViolationKind};
use crate::registry::Registry;
use elenchus_core::event::Kind;
use elenchus_core::format::jsonl;
use elenchus_core::time::Time;
use elenchus_workloads::properties::Data;

/// When the operation is invoked: the cluster is quiet then.
const AT_NS: u64 = 3_000_000_000;

/// The diagram of an operation, as an SVG file and as text.
pub fn draw(registry: &Registry, plan: &TrialSpec) -> Result<(String, String), String> {
    let (f, value) = match plan.workload_properties().data {
        Data::Decisions => ("cas", serde_json::json!([null, 1])),
        Data::Registers => ("write", 1.into()),
        _ => {
            let other = &plan.workload;
            return Err(format!("only `register` and `decide` operations can be drawn, not `{other}`"));
        }
    };
    // The first operation only opens the client's session.
    let operation = |key: u64, at_ns| ScriptedOperation {
        at_ns,
        slot: 0,
        f: f.into(),
        key: Some(key.into()),
        value: value.clone(),
    };
    let node = plan.nodes[0].clone();
    let script = Script {
        violation: ViolationKind { checker: String::new(), class: String::new() },
        variant: 0,
        slot_nodes: vec![node.clone()],
        until_ns: 2 * AT_NS,
        final_ns: None,
        faults: Vec::new(),
        operations: vec![operation(0, AT_NS / 2), operation(1, AT_NS)],
    };
    let plan = TrialSpec { script: Some(script), concurrency: 1, ..plan.clone() };
    let run = ScriptedRun::complete(registry, &plan)?;
    let recording = jsonl::read(&run.rehearsal.history).map_err(|error| error.to_string())?;
    let output = TrialOutput {
        nodes: &plan.nodes,
        slot_nodes: &[node],
        trace: &run.rehearsal.lines,
        history: &recording.history,
        faults: Vec::new(),
    };
    let graph = CausalGraph::of(&output);
    let of_kind = |kind| {
        let mut events = recording.history.events();
        let event = events
            .find(|event| event.kind == kind && event.time >= Time(AT_NS) && !event.process.is_nemesis())?;
        graph.recorded_at(event.index)
    };
    let (call, done) =
        of_kind(Kind::Invoke).zip(of_kind(Kind::Ok)).ok_or("the operation was not answered")?;
    let subject = Subject {
        proof: vec![call, done],
        contradicting: Vec::new(),
        violation: format!("One {f} on {} nodes running {}", plan.nodes.len(), plan.protocol),
        elections: false,
        since: Time(AT_NS),
    };
    let narrative = narrate(&graph, &output, &subject);
    Ok((diagram::svg(&narrative), diagram::text(&narrative)))
}
