//! Connection faults: a proxy in front of a node or one of its roles drops or delays requests, drops replies, or
//! resets connections. Affected requests are counted when the fault heals.

use crate::draw::Drawer;
use crate::kind::{Definition, Injection, Place, Selection, check_percent};
use crate::node_state::Condition;
use crate::target::{self, Reach};
use crate::{Colours, wording};
use elenchus_core::fault::{CONNECTIONS, ConnectionFault, Fault, FaultAction};
use elenchus_core::process::NodeId;

pub(crate) const KIND: Definition = Definition {
    name: CONNECTIONS,
    description: "drop or delay client requests, drop replies, or reset client connections",
    colours: Some(Colours { light: 0x1d4ed8, dark: 0x2449f0 }),
    describe: |fault| fault.mode().map(describe),
    selection: Selection::Named,
    keys: &["targets", "modes", "max-delay", "max-duration"],
    modes: &["drop-request", "delay-request", "drop-reply", "reset"],
    check: |fault| fault.mode().map(ConnectionFault::percent).map_or(Ok(()), check_percent),
    draw,
    duration_ms_min: 1_000,
    disables_nodes: |_| false,
    injection: Injection::Condition(Condition {
        set: |cluster, node, fault| cluster.disrupt_connections(node, fault.and_then(Fault::mode)),
        may_end_node: false,
    }),
    injected: |fault, effects| format!("to {}", wording::counted_later(effects, fault, "request")),
    healed: |effect| wording::affected(effect, "request"),
    support: |place| match place {
        Place::Simulation | Place::Maelstrom | Place::Undescribed => {
            Err("the client proxy needs a described cluster or the live bundled cluster")
        }
        _ => Ok("a proxy between the clients and each node"),
    },
    is_on_machines: false,
    ..Definition::USUAL
};

const DELAY_MS_MAX: u64 = 1_000;

fn draw(drawer: &mut Drawer<'_>, nodes: &[NodeId], reach: Reach) -> Fault {
    let (mode, rng) = (drawer.mode(), &mut drawer.rng);
    let percent = rng.between(10, 40) as u8;
    let mode = match mode {
        "drop-request" => ConnectionFault::DropRequest { percent },
        "delay-request" => {
            let most = drawer.settings.max_delay_ms().unwrap_or(DELAY_MS_MAX);
            // Longer delays are rarer, or a client that needs many round trips would finish nothing.
            let percent = (u64::from(percent) * DELAY_MS_MAX).div_ceil(most.max(DELAY_MS_MAX)) as u8;
            ConnectionFault::DelayRequest { percent, ms: rng.between(most.div_ceil(10), most) }
        }
        "drop-reply" => ConnectionFault::DropReply { percent },
        _ => ConnectionFault::Reset { percent },
    };
    FaultAction::Connections { nodes: target::draw(rng, nodes, reach), mode }.into()
}

/// What happens to the requests, for people.
pub fn describe(fault: ConnectionFault) -> String {
    let what = match fault {
        ConnectionFault::DropRequest { .. } => "are dropped".to_owned(),
        ConnectionFault::DelayRequest { ms, .. } => format!("are delayed by {ms} ms"),
        ConnectionFault::DropReply { .. } => "lose their reply".to_owned(),
        ConnectionFault::Reset { .. } => "have their connection reset".to_owned(),
    };
    format!("{} % of requests {what}", fault.percent())
}
