//! Faults as values: what a schedule contains, the nemesis injects, and the log and the plots show.

use crate::process::NodeId;
#[doc(hidden)]
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The id of a fault in a trial, from its injection to its healing. Faults may overlap; each is healed
/// separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FaultId(pub u32);

/// A fault to inject. Leaders are looked up at the time of the injection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Fault {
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
    },
    /// These nodes lie to the others, until healing.
    Byzantine {
        /// Which nodes.
        nodes: Target,
        /// How they lie.
        lie: Lie,
    },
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

impl Fault {
    /// The name of this kind of fault on the command line, in the log and in the report.
    pub fn name(&self) -> &'static str {
        match self {
            Fault::Partition { .. } => "partition",
            Fault::Kill { .. } => "kill",
            Fault::Pause { .. } => "pause",
            Fault::Clock { .. } => "clock",
            Fault::Packets { .. } => "packets",
            Fault::Power { .. } => "power",
            Fault::Disk { .. } => "disk",
            Fault::Damage { .. } => "damage",
            Fault::Resources { .. } => "resources",
            Fault::Membership { .. } => "membership",
            Fault::Byzantine { .. } => "byzantine",
        }
    }

    /// Whether it affects the leaders at the time of its injection.
    pub fn is_at_leaders(&self) -> bool {
        matches!(self, Fault::Partition { cut: Cut::Primaries { .. }, .. })
            || self.nodes() == Some(&Target::Primaries)
    }

    /// The affected nodes, to be changed; `None` for a partition, which affects links.
    pub fn nodes_mut(&mut self) -> Option<&mut Target> {
        match self {
            Fault::Partition { .. } => None,
            Fault::Kill { nodes }
            | Fault::Pause { nodes }
            | Fault::Clock { nodes, .. }
            | Fault::Packets { nodes, .. }
            | Fault::Power { nodes, .. }
            | Fault::Disk { nodes, .. }
            | Fault::Damage { nodes, .. }
            | Fault::Resources { nodes, .. }
            | Fault::Byzantine { nodes, .. }
            | Fault::Membership { nodes } => Some(nodes),
        }
    }

    /// The affected nodes; `None` for a partition, which affects links.
    pub fn nodes(&self) -> Option<&Target> {
        match self {
            Fault::Partition { .. } => None,
            Fault::Kill { nodes }
            | Fault::Pause { nodes }
            | Fault::Clock { nodes, .. }
            | Fault::Packets { nodes, .. }
            | Fault::Power { nodes, .. }
            | Fault::Disk { nodes, .. }
            | Fault::Damage { nodes, .. }
            | Fault::Resources { nodes, .. }
            | Fault::Byzantine { nodes, .. }
            | Fault::Membership { nodes } => Some(nodes),
        }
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
