//! Pod deletion: the server gets SIGTERM and its grace period, as in a rolling update or a drain. Healing waits for
//! the pod that replaces it.

use crate::kind::{Definition, Injection, Place, Selection};
use crate::node_state::Condition;
use crate::{Colours, target, wording};
use elenchus_core::cluster::FaultPhase;
use elenchus_core::fault::{DELETE_POD, FaultAction};

pub(crate) const KIND: Definition = Definition {
    name: DELETE_POD,
    description: "delete Kubernetes pods gracefully, and wait for their replacements",
    colours: Some(Colours { light: 0xdc2626, dark: 0xdc2626 }),
    selection: Selection::Named,
    draw: |drawer, nodes, reach| {
        FaultAction::DeletePod { nodes: target::draw(&mut drawer.rng, nodes, reach) }.into()
    },
    deposes_leaders: true,
    ends_processes: true,
    injection: Injection::Condition(Condition {
        set: |cluster, node, fault| {
            cluster.delete_pod(node, if fault.is_some() { FaultPhase::Inject } else { FaultPhase::Heal })
        },
        may_end_node: true,
    }),
    injected: |_, effects| format!("{}: deletion requested", wording::nodes(effects)),
    healed: |effect| if effect.hit { "deleted" } else { "was already being deleted" }.into(),
    support: |place| match place {
        Place::Kubernetes => Ok("the API server deletes the pod, and its controller replaces it"),
        _ => Err("it needs the pods of `[cluster.kubernetes]`"),
    },
    ..Definition::USUAL
};
