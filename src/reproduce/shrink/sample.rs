//! A script to be reduced, for tests.

use super::trials::Reproduction;
use crate::plan::script::{Script, ScriptedFault, ScriptedOperation, ViolationKind};
use crate::plan::{CampaignPlan, TrialSpec};
use crate::registry::Registry;
use crate::settings::{Campaign, Faults};
use elenchus_core::fault::{Cut, CutMode, Fault, FaultAction, FaultId, Link, Shape, Target};
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;

/// A millisecond in nanoseconds.
pub const MS: u64 = 1_000_000;

/// Five nodes, two partitions, a kill and a pause, and an operation every 100 ms on one of three keys for 12 s.
pub fn plan(checker: &str) -> TrialSpec {
    let campaign = Campaign { sim: true, seed: Some(5), nemesis: Some(Faults::All), ..Campaign::default() };
    let mut plan = CampaignPlan::of(&Registry::builtin(), &campaign, 0, None).unwrap().trials.remove(0);
    let node = |number: usize| NodeId::new(&format!("n{number}"));
    let cut = |from, to| {
        Fault::from(FaultAction::Partition {
            shape: Shape::OneWay,
            cut: Cut::Links(vec![Link { from: node(from), to: node(to) }]),
            manner: CutMode::Drop,
        })
    };
    let at = |number| Target::Nodes(vec![node(number)]);
    let faults = [
        cut(1, 2),
        Fault::from(FaultAction::Kill { nodes: at(3) }),
        cut(4, 5),
        Fault::from(FaultAction::Pause { nodes: at(1) }),
    ];
    let faults = faults.into_iter().zip(0..).map(|(fault, number)| ScriptedFault {
        id: FaultId(number),
        at_ns: (u64::from(number) * 3_000 + 1_000) * MS,
        heal_ns: Some((u64::from(number) * 3_000 + 3_000) * MS),
        waits_for_leader: false,
        fault,
    });
    let operations = (0..120).map(|number| ScriptedOperation {
        at_ns: u64::from(number) * 100 * MS,
        slot: number % plan.concurrency,
        f: if number % 2 == 0 { "write" } else { "read" }.into(),
        key: Some((number % 3).into()),
        value: if number % 2 == 0 { number.into() } else { serde_json::Value::Null },
    });
    plan.script = Some(Script {
        violation: ViolationKind { checker: checker.into(), class: "some".into() },
        variant: 0,
        slot_nodes: (0..plan.concurrency as usize)
            .map(|slot| plan.nodes[slot % plan.nodes.len()].clone())
            .collect(),
        until_ns: 12_000 * MS,
        final_ns: Some(11_000 * MS),
        faults: faults.collect(),
        operations: operations.collect(),
    });
    plan
}

/// A contradiction of key 2 at 10.5 s, proved by the operations of 10.1 and 10.4 s.
pub fn reproduction(plan: &TrialSpec) -> Reproduction {
    let proof = [101u32, 104].map(|number| (number % plan.concurrency, Time(u64::from(number) * 100 * MS)));
    Reproduction { at: Time(10_500 * MS), calls: proof.to_vec(), key: Some("2".into()) }
}
