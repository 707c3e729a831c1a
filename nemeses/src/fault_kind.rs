//! Every kind of fault that can be selected.

use crate::Colours;
use crate::kind::Definition;
use crate::target::Reach;
use elenchus_core::fault::{Fault, FaultAction};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// A kind of fault, by the name that the command line and campaign files take.
///
/// Seeds draw the kinds in this order, and plans and reports list them so. A new one is therefore added at the end.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum FaultKind {
    /// Links between nodes are cut.
    Partition,
    /// Processes are killed.
    Kill,
    /// Processes are paused and later resumed.
    Pause,
    /// Clocks are skewed.
    Clock,
    /// Packets are delayed, lost, duplicated, reordered, corrupted or slow.
    Packets,
    /// Power fails, and unsynced writes are lost.
    Power,
    /// Disks are slow, full or failing.
    Disk,
    /// Files are corrupted, truncated or rolled back.
    Damage,
    /// CPU time or memory is limited.
    Resources,
    /// Members are removed and added back.
    Membership,
    /// Nodes lie.
    Byzantine,
    /// The connections of clients fail.
    Connections,
    /// The commands that the campaign defines under this name.
    Command(String),
    /// [Scenarios](crate::scenario), whose steps are faults of the other kinds.
    Scenarios,
    /// Nodes crash at a file operation.
    CrashPoint,
    /// Kubernetes pods are deleted.
    DeletePod,
    /// Nodes are shut down gracefully.
    Stop,
    /// Nodes get a new version.
    Upgrade,
    /// Single threads are held.
    Threads,
}

/// Words that mean something else in a list of faults, in `[nemesis]` or in a history.
const RESERVED: [&str; 8] = ["all", "none", "faults", "command", "leader", "exit", "phase", "probe"];
const NAME_BYTES_MAX: usize = 40;

impl FaultKind {
    /// The kinds that need no definition in a campaign.
    pub fn builtin() -> impl Iterator<Item = FaultKind> {
        use FaultKind::*;
        [
            Partition,
            Kill,
            Pause,
            Clock,
            Packets,
            Power,
            Disk,
            Damage,
            Resources,
            Membership,
            Byzantine,
            Connections,
            CrashPoint,
            DeletePod,
            Stop,
            Upgrade,
            Threads,
        ]
        .into_iter()
    }

    /// The built-in kinds and `scenarios`.
    pub fn selectable() -> impl Iterator<Item = FaultKind> {
        FaultKind::builtin().chain([FaultKind::Scenarios])
    }

    /// Everything that Elenchus knows about this kind.
    pub fn definition(&self) -> &'static Definition {
        match self {
            FaultKind::Partition => &crate::partition::KIND,
            FaultKind::Kill => &crate::kill::KIND,
            FaultKind::Pause => &crate::pause::KIND,
            FaultKind::Clock => &crate::clock::KIND,
            FaultKind::Packets => &crate::packets::KIND,
            FaultKind::Power => &crate::power::KIND,
            FaultKind::Disk => &crate::disk::KIND,
            FaultKind::Damage => &crate::damage::KIND,
            FaultKind::Resources => &crate::resources::KIND,
            FaultKind::Membership => &crate::membership::KIND,
            FaultKind::Byzantine => &crate::byzantine::KIND,
            FaultKind::Connections => &crate::connections::KIND,
            FaultKind::Command(_) => &crate::command::KIND,
            FaultKind::Scenarios => &crate::scenario::KIND,
            FaultKind::CrashPoint => &crate::crash_point::KIND,
            FaultKind::DeletePod => &crate::delete_pod::KIND,
            FaultKind::Stop => &crate::stop::KIND,
            FaultKind::Upgrade => &crate::upgrade::KIND,
            FaultKind::Threads => &crate::threads::KIND,
        }
    }

    /// The kind of this fault.
    pub fn of(fault: &Fault) -> FaultKind {
        match &fault.action {
            FaultAction::Partition { .. } => FaultKind::Partition,
            FaultAction::Kill { .. } => FaultKind::Kill,
            FaultAction::Pause { .. } => FaultKind::Pause,
            FaultAction::Clock { .. } => FaultKind::Clock,
            FaultAction::Packets { .. } => FaultKind::Packets,
            FaultAction::Power { .. } => FaultKind::Power,
            FaultAction::Disk { .. } => FaultKind::Disk,
            FaultAction::Damage { .. } => FaultKind::Damage,
            FaultAction::Resources { .. } => FaultKind::Resources,
            FaultAction::Membership { .. } => FaultKind::Membership,
            FaultAction::Byzantine { .. } => FaultKind::Byzantine,
            FaultAction::Connections { .. } => FaultKind::Connections,
            FaultAction::Command { name, .. } => FaultKind::Command(name.clone()),
            FaultAction::CrashPoint { .. } => FaultKind::CrashPoint,
            FaultAction::DeletePod { .. } => FaultKind::DeletePod,
            FaultAction::Stop { .. } => FaultKind::Stop,
            FaultAction::Upgrade { .. } => FaultKind::Upgrade,
            FaultAction::Threads { .. } => FaultKind::Threads,
        }
    }

    /// Whether it was built in after command faults, so that a campaign may define one of the same name.
    pub fn may_clash_with_command(&self) -> bool {
        *self > FaultKind::Scenarios
    }

    /// The name: that of [`Fault::name`].
    pub fn as_str(&self) -> &str {
        if let FaultKind::Command(name) = self { name } else { self.definition().name }
    }

    /// One line for `elenchus list`.
    pub fn describe(&self) -> &'static str {
        self.definition().description
    }

    /// How many nodes a cluster must have for this fault.
    pub fn nodes_min(&self) -> usize {
        self.definition().nodes_min
    }

    /// The targets that it can be given; a partition has shapes instead.
    pub fn targets(&self) -> &'static [Reach] {
        self.definition().targets
    }

    /// The words that `modes` may list for this kind.
    pub fn modes(&self) -> &'static [&'static str] {
        self.definition().modes
    }

    /// Its colours in the report; `None` for a command, whose colours the report chooses.
    pub fn colours(&self) -> Option<Colours> {
        self.definition().colours
    }
}

impl FromStr for FaultKind {
    type Err = String;

    /// Any other valid name is taken for a command. Only the campaign knows whether it defines that one.
    fn from_str(name: &str) -> Result<FaultKind, String> {
        if let Some(kind) = FaultKind::selectable().find(|kind| kind.as_str() == name) {
            return Ok(kind);
        }
        if RESERVED.contains(&name) {
            return Err(format!("`{name}` is a reserved word and cannot be used as a fault name here"));
        }
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_".contains(c);
        let starts_well = name.starts_with(|c: char| c.is_ascii_lowercase());
        if !starts_well || name.len() > NAME_BYTES_MAX || !name.chars().all(is_plain) {
            let known: Vec<String> = FaultKind::selectable().map(String::from).collect();
            return Err(format!(
                "unknown fault `{}`: expected one of {}, or your own fault's name (a letter, then \
                 lowercase letters, digits, - and _; at most {NAME_BYTES_MAX} characters)",
                name.escape_debug(),
                known.join(", ")
            ));
        }
        Ok(FaultKind::Command(name.to_owned()))
    }
}

impl TryFrom<String> for FaultKind {
    type Error = String;

    fn try_from(name: String) -> Result<FaultKind, String> {
        name.parse()
    }
}

impl From<FaultKind> for String {
    fn from(kind: FaultKind) -> String {
        kind.as_str().to_owned()
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_builtin_or_a_command() {
        assert_eq!("kill".parse(), Ok(FaultKind::Kill));
        assert_eq!("connections".parse(), Ok(FaultKind::Connections));
        assert_eq!("move-leader".parse(), Ok(FaultKind::Command("move-leader".into())));
        for name in ["", "Kill", "all", "leader", "a b", "../x", "-x", &"x".repeat(41)] {
            assert!(name.parse::<FaultKind>().is_err(), "{name}");
        }
    }
}
