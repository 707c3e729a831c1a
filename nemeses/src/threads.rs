//! Thread timing: one thread of a node waits at a function entry or after a system call.

use crate::draw::Drawer;
use crate::kind::{Definition, Injection, Place, Selection};
use crate::node_state::Condition;
use crate::target::{self, Reach};
use crate::{Colours, operator, pause, wording};
use elenchus_core::fault::{Fault, FaultAction};
use elenchus_core::process::NodeId;
use elenchus_core::threads::{Action, HOLD_MS_MAX, Holds, LIMIT_MS, THREADS};

/// Rare functions need time to run.
const HOLDING_MS_MIN: u64 = 4_000;

pub(crate) const KIND: Definition = Definition {
    name: THREADS,
    description: "hold one thread at a function entry or after a system call, or freeze its process there",
    promise: Some("the server has several threads"),
    colours: Some(Colours { light: 0x6d28d9, dark: 0xc4b5fd }),
    describe: |fault| Some(describe(holds(fault))),
    selection: Selection::Named,
    keys: &["targets", "roles", "modes", "functions", "max-delay", "max-duration"],
    modes: &["hold", "freeze"],
    check: |fault| match holds(fault).ms() {
        1..=LIMIT_MS => Ok(()),
        _ => Err("a thread can be held for 1ms to 1s".into()),
    },
    draw,
    duration_ms_min: pause::KIND.duration_ms_min,
    needs_ms: |fault| if holds(fault).action() == Action::Hold { HOLDING_MS_MIN } else { 0 },
    disables_nodes: |fault| holds(fault).action() == Action::Freeze,
    deposes_leaders: true,
    injection: Injection::Condition(Condition {
        set: |cluster, node, fault| cluster.hold_threads(node, fault.map(holds)),
        may_end_node: false,
    }),
    injected: |fault, effects| format!("{}: {}", wording::nodes(effects), wording::mode(fault)),
    healed: |effect| wording::affected(effect, "thread"),
    support: |place| match place {
        Place::Simulation => Err("simulated nodes have no threads"),
        Place::Bundled => Ok(HOW),
        _ => operator::support(place, HOW),
    },
    remedy: "permission to use ptrace",
    ..Definition::USUAL
};

const HOW: &str = "ptrace, with breakpoints if the program has symbols";

fn holds(fault: &Fault) -> Holds {
    fault.mode().unwrap_or_default()
}

fn draw(drawer: &mut Drawer<'_>, nodes: &[NodeId], reach: Reach) -> Fault {
    // A freeze matters most to a leader, which is replaced meanwhile.
    let prefers_freeze = reach == Reach::Primaries && drawer.settings.modes.is_empty();
    let action = if prefers_freeze || drawer.mode() == "freeze" { Action::Freeze } else { Action::Hold };
    let holds = Holds {
        action: Some(action),
        functions: drawer.settings.functions.clone(),
        ms: Some(drawer.settings.max_delay_ms().unwrap_or(HOLD_MS_MAX)),
    };
    // Holds leave a node working, so nothing is gained by sparing some.
    let may_reach_all = drawer.settings.targets.as_ref().is_none_or(|targets| targets.contains(&Reach::All));
    let reach = if action == Action::Hold && may_reach_all { Reach::All } else { reach };
    FaultAction::Threads { nodes: target::draw(&mut drawer.rng, nodes, reach), mode: Some(holds) }.into()
}

fn describe(holds: Holds) -> String {
    let place = holds.functions.as_ref().map(|text| format!(" in {text}")).unwrap_or_default();
    match holds.action() {
        Action::Hold => format!("holds of up to {} ms{place}", holds.ms()),
        Action::Freeze => format!("freeze{place}"),
    }
}
