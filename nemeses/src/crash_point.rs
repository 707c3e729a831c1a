//! Crash points: a node is killed, loses power, stalls or gets an error at one of its file operations. Healing
//! starts it again.

use crate::draw::Drawer;
use crate::kind::{Definition, Injection, Place, Selection};
use crate::node_state::Condition;
use crate::target::{self, Reach};
use crate::{Colours, FaultKind, disk, wording};
use elenchus_core::crash_point::{Action, CRASH_POINT, CrashPoint, PointName};
use elenchus_core::fault::{Fault, FaultAction};
use elenchus_core::process::NodeId;

pub(crate) const KIND: Definition = Definition {
    name: CRASH_POINT,
    description: "crash, stall or fail a node just before or after a file operation",
    colours: Some(Colours { light: 0x9d174d, dark: 0xf9a8d4 }),
    describe: |fault| fault.mode().map(describe),
    selection: Selection::Named,
    keys: &["targets", "roles", "modes", "files", "prefer", "max-duration"],
    modes: &["kill", "power", "reorder", "stall", "fail"],
    check,
    draw,
    bound: |_, fault, lasts_ms| {
        if let Some(point) = fault.mode_mut::<CrashPoint>() {
            point.within_ms = Some(lasts_ms / 4 * 3);
        }
    },
    // It spends most of its time waiting for a rare point.
    can_be_short: false,
    ends_processes: true,
    promise: Some("a node recovers from a crash at any file operation"),
    injection: Injection::Condition(Condition {
        set: |cluster, node, fault| {
            let files = fault.and_then(|fault| fault.files.clone());
            cluster.arm_crash_point(node, fault.and_then(Fault::mode), files)
        },
        may_end_node: true,
    }),
    injected: |fault, effects| format!("{}: armed: {}", wording::nodes(effects), wording::mode(fault)),
    healed: |effect| if effect.hit { "reached" } else { "made no matching file operation" }.into(),
    support: |place| match place {
        Place::Simulation => Err("simulated nodes have no files"),
        _ => (disk::KIND.support)(place),
    },
    without_namespaces: disk::KIND.without_namespaces,
    remedy: disk::KIND.remedy,
    ..Definition::USUAL
};

fn check(fault: &Fault) -> Result<(), String> {
    let FaultAction::CrashPoint { mode, .. } = &fault.action else { return Ok(()) };
    match mode {
        CrashPoint { action: Action::Fail, after: Some(_), .. } => {
            Err("a call can only fail `before` its operation".into())
        }
        CrashPoint { prefer, .. } => check_names(prefer).map_err(|why| format!("mode: prefer: {why}")),
    }
}

/// Refuses what cannot be the name of a point.
pub fn check_names(points: &[String]) -> Result<(), String> {
    match points.iter().find(|name| PointName::parse(name).is_none()) {
        Some(name) => Err(format!(
            "`{name}` is not a crash point: expected `before` or `after`, an operation and a path, as in \"after rename snap/*.db\""
        )),
        None => Ok(()),
    }
}

/// Whether it waits for certain points. Many are passed only while a node recovers from the fault before.
pub(crate) fn is_aimed(fault: &Fault) -> bool {
    fault.mode().is_some_and(|point: CrashPoint| !point.prefer.is_empty())
}

fn draw(drawer: &mut Drawer<'_>, nodes: &[NodeId], reach: Reach) -> Fault {
    // Many systems that survive any crash promise nothing about I/O errors.
    let may_fail = !drawer.settings.modes.is_empty() || drawer.options.faults.contains(&FaultKind::Disk);
    let mode = std::iter::repeat_with(|| drawer.mode()).find(|mode| may_fail || *mode != "fail");
    let action = mode.and_then(Action::named).expect("each mode is an action");
    let point = CrashPoint { prefer: drawer.settings.prefer.clone(), ..CrashPoint::anywhere(action) };
    FaultAction::CrashPoint { nodes: target::draw(&mut drawer.rng, nodes, reach), mode: point }.into()
}

fn describe(point: CrashPoint) -> String {
    let action = match point.action {
        Action::Kill => "kill",
        Action::Power => "power loss",
        Action::Reorder => "power loss that keeps some unsynced pages",
        Action::Stall => "stall",
        Action::Fail => "EIO",
    };
    match (point.before, point.after) {
        (None, None) => format!("{action} at a file operation"),
        (Some(before), None) => format!("{action} before {before}"),
        (None, Some(after)) => format!("{action} after {after}"),
        (Some(before), Some(after)) => format!("{action} before {before} or after {after}"),
    }
}
