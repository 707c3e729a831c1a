//! Which faults the commands of `[cluster.control]` allow.

use crate::plan::Testbed;
use elenchus_core::fault::{ClockFault, CutMode, Fault};
use elenchus_nemeses::FaultKind;
use elenchus_systems::described::description::{ClusterDescription, Control};

/// The modes of `clock` that commands can inject. They are too slow for the others.
pub(super) const CLOCK_MODES: &[&str] = &["bump"];

/// Whether this external cluster has the commands for a kind of fault.
pub(super) fn check_kind(cluster: &ClusterDescription, fault: &FaultKind) -> Result<(), String> {
    Testbed::External.method(fault)?;
    let none = Control::default();
    let control = cluster.control.as_ref().unwrap_or(&none);
    // A checked description has all commands of a fault, or none.
    let (command, keys) = match fault.as_str() {
        "partition" => (&control.cut, "`cut` and `reconnect`"),
        "kill" => (&control.kill, "`kill` and `start`"),
        "pause" => (&control.pause, "`pause` and `resume`"),
        _ => (&control.set_clock, "`set-clock`, `reset-clock` and `read-clock`"),
    };
    match command {
        Some(_) => Ok(()),
        None => {
            Err(format!("an external cluster needs {keys} in [cluster.control] (docs/guides/external.md)"))
        }
    }
}

/// Whether commands can inject this fault of a schedule.
pub(super) fn check_fault(fault: &Fault) -> Result<(), &'static str> {
    match (fault.mode(), fault.mode()) {
        (Some(CutMode::Reset), _) => {
            Err("the `cut` command of an external cluster cannot reset connections: remove `mode`")
        }
        (_, Some(ClockFault::Strobe { .. } | ClockFault::Drift { .. })) => {
            Err("the clock of an external cluster can only jump: use `bump`")
        }
        _ => Ok(()),
    }
}
