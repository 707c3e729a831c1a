//! The part of each fault's definition that checkers and hosts need, which do not depend on `elenchus-nemeses`.

use Trait::{Abrupt, Audited, Gradual, KeepsData, NeedsDisk, Restarts};

/// A property of a kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trait {
    /// It silences a node at once and without notice, so its effect on a leader shows the failover time.
    Abrupt,
    /// It has its effect while it is being injected, so the operations of that time count.
    Gradual,
    /// Its healing starts the nodes that have exited.
    Restarts,
    /// A campaign that has it expects its nodes to survive a kill with their data.
    KeepsData,
    /// It needs a simulated disk under each node's data directory.
    NeedsDisk,
    /// No campaign that predates the audit has it, so it makes the audit strict.
    Audited,
}

const TRAITS: &[(&str, &[Trait])] = &[
    ("kill", &[Abrupt, Restarts, KeepsData]),
    ("power", &[Abrupt, Restarts, KeepsData, NeedsDisk]),
    ("pause", &[Abrupt]),
    ("partition", &[Abrupt]),
    ("disk", &[Restarts, KeepsData, NeedsDisk]),
    ("damage", &[Restarts]),
    ("resources", &[Restarts]),
    ("crash-point", &[Restarts, KeepsData, NeedsDisk]),
    ("delete-pod", &[Restarts]),
    ("stop", &[Gradual, Restarts, Audited]),
    ("upgrade", &[Gradual, Restarts, Audited]),
    ("threads", &[Audited]),
];

impl Trait {
    /// The names of the faults that have it.
    pub fn faults(self) -> impl Iterator<Item = &'static str> {
        TRAITS.iter().filter(move |(_, traits)| traits.contains(&self)).map(|(name, _)| *name)
    }

    /// Whether the fault of this name has it.
    pub fn is_of(self, fault: &str) -> bool {
        self.faults().any(|name| name == fault)
    }
}

/// Whether the fault of this name kills its nodes as soon as it is injected.
pub fn kills(fault: &str) -> bool {
    Abrupt.is_of(fault) && Restarts.is_of(fault)
}
