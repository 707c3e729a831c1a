//! Faults as values: what a schedule contains, the nemesis injects, and the log and the plots show.

mod json;

use crate::crash_point::{CRASH_POINT, CrashPoint};
use crate::process::NodeId;
use crate::threads::{Holds, THREADS};
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::time::Duration;

/// The id of a fault in a trial, from its injection to its healing. Faults may overlap; each is healed
/// separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FaultId(pub u32);

/// A fault to inject. In JSON it is one name with its parameters:
/// `{"kill": {"nodes": "primaries", "roles": ["pd"]}}`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// What happens.
    pub action: FaultAction,
    /// The roles that it affects, and whose leaders `primaries` means. Empty: every role.
    pub roles: Vec<String>,
    /// For `damage` and `crash-point`: a glob pattern for the affected files, relative to the data directory.
    pub files: Option<String>,
}

/// What a fault does. Leaders are looked up at the time of the injection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum FaultAction {
    /// Some directed links between nodes carry nothing.
    Partition {
        /// The shape that was drawn, for people.
        shape: Shape,
        /// Which links are cut.
        cut: Cut,
        /// What happens to the traffic on them.
        #[serde(default, skip_serializing_if = "CutMode::is_drop")]
        manner: CutMode,
    },
    /// The processes of these nodes are killed (SIGKILL); healing starts them again.
    Kill {
        /// Which nodes.
        nodes: Target,
    },
    /// The processes of these nodes are stopped (SIGSTOP); healing resumes them.
    Pause {
        /// Which nodes.
        nodes: Target,
    },
    /// The clocks of these nodes are wrong; healing corrects them.
    Clock {
        /// Which nodes.
        nodes: Target,
        /// How they are wrong.
        skew: ClockFault,
    },
    /// The packets that other nodes send to these are delayed, lost or changed, until healing.
    Packets {
        /// Which nodes.
        nodes: Target,
        /// What happens to the packets.
        trouble: PacketFault,
    },
    /// These nodes lose power: their processes are killed, and data that was not synced is lost; healing
    /// starts them again.
    Power {
        /// Which nodes.
        nodes: Target,
        /// What is lost.
        loss: Loss,
    },
    /// The disks of these nodes have a fault while the nodes run; healing ends it, and starts nodes that
    /// ended because of it.
    Disk {
        /// Which nodes.
        nodes: Target,
        /// Which fault.
        ailment: DiskFault,
    },
    /// The processes of these nodes are killed and their files are damaged, synced or not; healing starts
    /// them again. No system promises to survive this on a majority.
    Damage {
        /// Which nodes.
        nodes: Target,
        /// What is done to the files.
        harm: FileDamage,
    },
    /// The resources of these nodes are limited; healing removes the limit, and starts nodes that ended
    /// because of it.
    Resources {
        /// Which nodes.
        nodes: Target,
        /// The limit.
        limit: Limit,
    },
    /// These nodes are removed from the cluster, with its own commands; healing adds them again, as new
    /// members.
    Membership {
        /// Which nodes.
        nodes: Target,
        /// With a mode they are removed one at a time; without one, all at once.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        mode: Option<MembershipMode>,
    },
    /// These nodes lie to the others, until healing.
    Byzantine {
        /// Which nodes.
        nodes: Target,
        /// How they lie.
        lie: Lie,
    },
    /// The connections between the clients and these nodes fail.
    Connections {
        /// How they fail.
        mode: ConnectionFault,
        /// Which nodes.
        nodes: Target,
    },
    /// The commands of `[nemesis.NAME]` run for each of these nodes.
    Command {
        /// The name of the fault.
        name: String,
        /// Which nodes.
        nodes: Target,
    },
    /// These nodes crash, stall or get an error at a file operation; healing starts them again.
    CrashPoint {
        /// Which nodes.
        nodes: Target,
        /// What happens, and where.
        mode: CrashPoint,
    },
    /// The pods of these nodes are deleted gracefully; healing waits for their replacements.
    DeletePod {
        /// Which nodes.
        nodes: Target,
    },
    /// These nodes are asked to shut down; healing starts them again.
    Stop {
        /// Which nodes, in the order of a rolling restart.
        nodes: Target,
        /// `None` means the default.
        mode: Option<StopMode>,
    },
    /// These nodes get the new version; healing upgrades the others, or takes these back.
    Upgrade {
        /// Which nodes.
        nodes: Target,
        /// `None` means the default.
        mode: Option<UpgradeMode>,
    },
    /// Single threads of these nodes are held.
    Threads {
        /// Which nodes.
        nodes: Target,
        /// `None` means the default.
        mode: Option<Holds>,
    },
}

/// How members are removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MembershipMode {
    /// The node runs when it is removed.
    Rejoin,
    /// The node is dead when it is removed.
    Replace,
    /// Several are removed.
    Resize,
}

/// How nodes are stopped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StopMode {
    /// All together.
    #[default]
    AtOnce,
    /// Each when the previous one is ready again.
    Rolling,
}

/// How nodes are upgraded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum UpgradeMode {
    /// One at a time.
    #[default]
    Rolling,
    /// All together.
    AtOnce,
    /// One at a time, and then back to the old version.
    Rollback,
}

/// How a client's connection fails. A *request* is what the client sends in one piece, and its
/// *reply* is what the node sends next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ConnectionFault {
    /// The request never reaches the node.
    DropRequest {
        /// The share of requests, in percent.
        percent: u8,
    },
    /// The request reaches the node late, even if the client has given up by then.
    DelayRequest {
        /// The delay in milliseconds.
        ms: u64,
        /// The share of requests, in percent.
        percent: u8,
    },
    /// The request reaches the node, and the client never gets the reply.
    DropReply {
        /// The share of requests, in percent.
        percent: u8,
    },
    /// The connection is reset, before or after the request is delivered.
    Reset {
        /// The share of requests, in percent.
        percent: u8,
    },
}

impl ConnectionFault {
    /// The share of requests that it affects, in percent.
    pub fn percent(self) -> u8 {
        match self {
            ConnectionFault::DropRequest { percent }
            | ConnectionFault::DelayRequest { percent, .. }
            | ConnectionFault::DropReply { percent }
            | ConnectionFault::Reset { percent } => percent,
        }
    }
}

/// How a Byzantine node departs from its protocol. It cannot forge the signatures of other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Lie {
    /// It tells different nodes different requests for one sequence number. All liars tell a node the same.
    Equivocate,
    /// Its votes have wrong digests, and its answers wrong values.
    WrongDigest,
    /// It sends old messages again.
    Replay,
    /// It sends nothing to half of the nodes.
    Silence,
    /// It sends its messages late.
    Delay,
    /// It alters the certificates that it passes on.
    CorruptCertificate,
    /// It changes the view or the sequence number of single messages by one.
    Mutate,
}

impl Lie {
    /// All lies.
    pub const ALL: [Lie; 7] = [
        Lie::Equivocate,
        Lie::WrongDigest,
        Lie::Replay,
        Lie::Silence,
        Lie::Delay,
        Lie::CorruptCertificate,
        Lie::Mutate,
    ];
}

/// How many of so many nodes may lie: the largest `f` with `3f + 1 <= nodes`.
pub fn liars_max(nodes: usize) -> usize {
    nodes.saturating_sub(1) / 3
}

/// The shape of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// Two halves that cannot communicate.
    Halves,
    /// One node, isolated from the others.
    One,
    /// Every node can communicate with a majority, and no two with the same one.
    MajoritiesRing,
    /// Two halves, and one node that is connected to both.
    Bridge,
    /// The leaders with a few other nodes, so that they are a minority, separated from the rest.
    Primaries,
    /// Links cut in one direction only.
    OneWay,
}

/// The links that a partition cuts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Cut {
    /// Exactly these.
    Links(Vec<Link>),
    /// All links, in both directions, between the present leaders and the rest. The companions that are not
    /// leaders are added to the leaders' side, in this order, as long as it stays a minority.
    Primaries {
        /// Nodes that may be added to the leaders' side.
        companions: Vec<NodeId>,
    },
}

/// What happens to the traffic on a link that is cut.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CutMode {
    /// It is dropped: the sender waits.
    #[default]
    Drop,
    /// It is refused: connections are reset when they are used, and new ones cannot be opened.
    Reset,
}

impl CutMode {
    fn is_drop(&self) -> bool {
        *self == CutMode::Drop
    }
}

/// A directed link: what `from` sends to `to`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Link {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
}

/// The nodes that a fault affects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// Exactly these.
    Nodes(Vec<NodeId>),
    /// The leaders at the time of the injection.
    Primaries,
}

/// How a clock is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ClockFault {
    /// It jumps by this much, once.
    Bump {
        /// Milliseconds; a negative jump goes back.
        delta_ms: i64,
    },
    /// It jumps back and forth.
    Strobe {
        /// Milliseconds between the two times that it shows alternately.
        delta_ms: i64,
        /// Milliseconds from one jump to the next.
        period_ms: u64,
    },
    /// It runs too fast or too slow.
    Drift {
        /// Parts per million: 500,000 is 1.5 times the right speed, -500,000 is half of it.
        rate_ppm: i64,
    },
}

/// A fault of the packets that a node is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum PacketFault {
    /// All are delayed.
    Delay {
        /// By so many milliseconds.
        ms: u64,
        /// The delay varies by up to so many milliseconds.
        #[serde(default)]
        jitter_ms: u64,
    },
    /// Some are lost.
    Loss {
        /// Their share in percent.
        percent: u8,
    },
    /// Some arrive twice.
    Duplicate {
        /// Their share in percent.
        percent: u8,
    },
    /// Some arrive after packets that were sent later.
    Reorder {
        /// Their share in percent.
        percent: u8,
        /// By how many milliseconds they are delayed.
        ms: u64,
    },
    /// A bit of some is flipped, which checksums detect.
    Corrupt {
        /// Their share in percent.
        percent: u8,
    },
    /// Their total bandwidth is limited.
    Rate {
        /// Kilobits a second.
        kbit: u64,
    },
}

/// Which data a disk loses when the power fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Loss {
    /// Everything that was not synced.
    Unsynced,
    /// The same, but the beginning of the last write that was not synced is kept.
    Torn,
}

/// A fault of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum DiskFault {
    /// Each sync takes longer.
    SlowSync {
        /// By so many milliseconds.
        ms: u64,
    },
    /// It is full (ENOSPC).
    Full,
    /// It cannot write or sync (EIO).
    Failing,
}

/// What is done to the files of a stopped node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileDamage {
    /// One bit of one file is flipped.
    BitFlip,
    /// One file is truncated.
    Truncate,
    /// All files get the contents that they had at the beginning of the trial, or at the last rollback.
    Rollback,
}

/// A limit on the resources of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Limit {
    /// A share of one processor.
    Cpu {
        /// In percent.
        percent: u8,
    },
    /// Memory. The kernel kills a process that needs more.
    Memory {
        /// Mebibytes.
        mib: u64,
    },
}

/// The name of [`FaultAction::Connections`].
pub const CONNECTIONS: &str = "connections";
/// The name of [`FaultAction::DeletePod`].
pub const DELETE_POD: &str = "delete-pod";

impl From<FaultAction> for Fault {
    fn from(action: FaultAction) -> Fault {
        Fault { action, roles: Vec::new(), files: None }
    }
}

impl Fault {
    /// The command fault of this name.
    pub fn command(name: &str, nodes: Target) -> Fault {
        FaultAction::Command { name: name.to_owned(), nodes }.into()
    }

    /// Its name on the command line, in the history and in the report.
    pub fn name(&self) -> &str {
        match &self.action {
            FaultAction::Partition { .. } => "partition",
            FaultAction::Kill { .. } => "kill",
            FaultAction::Pause { .. } => "pause",
            FaultAction::Clock { .. } => "clock",
            FaultAction::Packets { .. } => "packets",
            FaultAction::Power { .. } => "power",
            FaultAction::Disk { .. } => "disk",
            FaultAction::Damage { .. } => "damage",
            FaultAction::Resources { .. } => "resources",
            FaultAction::Membership { .. } => "membership",
            FaultAction::Byzantine { .. } => "byzantine",
            FaultAction::Connections { .. } => CONNECTIONS,
            FaultAction::Command { name, .. } => name,
            FaultAction::CrashPoint { .. } => CRASH_POINT,
            FaultAction::DeletePod { .. } => DELETE_POD,
            FaultAction::Stop { .. } => "stop",
            FaultAction::Upgrade { .. } => "upgrade",
            FaultAction::Threads { .. } => THREADS,
        }
    }

    /// Whether a campaign defines it, by commands.
    pub fn is_command(&self) -> bool {
        matches!(self.action, FaultAction::Command { .. })
    }

    /// Whether it affects the leaders at the time of its injection.
    pub fn is_at_leaders(&self) -> bool {
        matches!(self.partition(), Some((_, Cut::Primaries { .. })))
            || self.nodes() == Some(&Target::Primaries)
    }

    /// The affected nodes; `None` for a partition, which affects links.
    pub fn nodes(&self) -> Option<&Target> {
        match &self.action {
            FaultAction::Partition { .. } => None,
            FaultAction::Kill { nodes }
            | FaultAction::Pause { nodes }
            | FaultAction::Clock { nodes, .. }
            | FaultAction::Packets { nodes, .. }
            | FaultAction::Power { nodes, .. }
            | FaultAction::Disk { nodes, .. }
            | FaultAction::Damage { nodes, .. }
            | FaultAction::Resources { nodes, .. }
            | FaultAction::Membership { nodes, .. }
            | FaultAction::Byzantine { nodes, .. }
            | FaultAction::Connections { nodes, .. }
            | FaultAction::Command { nodes, .. }
            | FaultAction::CrashPoint { nodes, .. }
            | FaultAction::DeletePod { nodes }
            | FaultAction::Stop { nodes, .. }
            | FaultAction::Upgrade { nodes, .. }
            | FaultAction::Threads { nodes, .. } => Some(nodes),
        }
    }

    /// As [`Fault::nodes`], for changing them.
    pub fn nodes_mut(&mut self) -> Option<&mut Target> {
        match &mut self.action {
            FaultAction::Partition { .. } => None,
            FaultAction::Kill { nodes }
            | FaultAction::Pause { nodes }
            | FaultAction::Clock { nodes, .. }
            | FaultAction::Packets { nodes, .. }
            | FaultAction::Power { nodes, .. }
            | FaultAction::Disk { nodes, .. }
            | FaultAction::Damage { nodes, .. }
            | FaultAction::Resources { nodes, .. }
            | FaultAction::Membership { nodes, .. }
            | FaultAction::Byzantine { nodes, .. }
            | FaultAction::Connections { nodes, .. }
            | FaultAction::Command { nodes, .. }
            | FaultAction::CrashPoint { nodes, .. }
            | FaultAction::DeletePod { nodes }
            | FaultAction::Stop { nodes, .. }
            | FaultAction::Upgrade { nodes, .. }
            | FaultAction::Threads { nodes, .. } => Some(nodes),
        }
    }

    /// The shape and the links of a partition.
    pub fn partition(&self) -> Option<(Shape, &Cut)> {
        let FaultAction::Partition { shape, cut, .. } = &self.action else { return None };
        Some((*shape, cut))
    }

    /// As [`Fault::partition`], for changing them.
    pub fn partition_mut(&mut self) -> Option<(&mut Shape, &mut Cut)> {
        let FaultAction::Partition { shape, cut, .. } = &mut self.action else { return None };
        Some((shape, cut))
    }

    /// What it does to its nodes or links, if that is a `T`: the `PacketFault` of `packets`, for example.
    pub fn mode<T: Clone + 'static>(&self) -> Option<T> {
        self.clone().mode_mut().cloned()
    }

    /// As [`Fault::mode`], for changing it.
    pub fn mode_mut<T: 'static>(&mut self) -> Option<&mut T> {
        let mode: &mut dyn Any = match &mut self.action {
            FaultAction::Partition { manner, .. } => manner,
            FaultAction::Clock { skew, .. } => skew,
            FaultAction::Packets { trouble, .. } => trouble,
            FaultAction::Power { loss, .. } => loss,
            FaultAction::Disk { ailment, .. } => ailment,
            FaultAction::Damage { harm, .. } => harm,
            FaultAction::Resources { limit, .. } => limit,
            FaultAction::Membership { mode, .. } => mode.as_mut()?,
            FaultAction::Byzantine { lie, .. } => lie,
            FaultAction::Connections { mode, .. } => mode,
            FaultAction::CrashPoint { mode, .. } => mode,
            FaultAction::Stop { mode, .. } => mode.as_mut()?,
            FaultAction::Upgrade { mode, .. } => mode.as_mut()?,
            FaultAction::Threads { mode, .. } => mode.as_mut()?,
            FaultAction::Kill { .. }
            | FaultAction::Pause { .. }
            | FaultAction::Command { .. }
            | FaultAction::DeletePod { .. } => return None,
        };
        mode.downcast_mut()
    }
}

/// What shows whether a fault had an effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Proof {
    /// The affected nodes.
    pub nodes: Vec<NodeId>,
    /// The links that were cut, if any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<Link>,
    /// Whether the fault is known to have had an effect: packets were dropped, a process ended, a node read a
    /// wrong clock. For a partition this is known only when it heals.
    pub hit: bool,
    /// A short description of the effect: `traffic blocked 1,204 times`, `n3: clock read 8.2 s ahead`.
    pub text: String,
}

/// A part of the error of a clock fault whose effect on the program differs from that of a wrong clock on any
/// machine, so that nothing follows from what the program did meanwhile. Errors reach the log as text, also
/// from other hosts, so they are recognised by this text.
pub const UNFIT: &str = crate::marker::Marker::Unfit.phrase();

/// The time limit for injecting or healing a fault.
pub const FAULT_TIMEOUT: Duration = Duration::from_secs(10);
