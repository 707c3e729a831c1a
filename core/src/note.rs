//! The kinds of note: what a trial observes and records in its history, beside operations and faults.
//!
//! [`Note`] and [`Noted`] have their kind as text. Whoever writes or selects a note names its kind
//! here, so that a search for one variant finds both.

use crate::fault_log::Noted;
use crate::world::Note;

/// Declares each kind with its name in histories, which is part of their format.
macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal,)*) => {
        /// What a note is about. Each variant lists its fields.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum NoteKind {
            $($(#[$doc])* $kind,)*
        }

        impl NoteKind {
            /// The `f` of its events.
            pub const fn name(self) -> &'static str {
                match self {
                    $(NoteKind::$kind => $name,)*
                }
            }

            /// `None` for the nemesis events of other tools, and for the notes of a later version.
            pub fn named(name: &str) -> Option<NoteKind> {
                match name {
                    $($name => Some(NoteKind::$kind),)*
                    _ => None,
                }
            }
        }
    };
}

kinds! {
    // The course of the trial.
    /// The final phase begins: `phase` is `final`.
    Phase = "phase",
    /// Recovery is counted from here. `except` lists the nodes that were not waited for any longer.
    NodesReady = "nodes-ready",
    /// The write to `node` after healing, with `ok-ns` or `error`; or why it was `skipped`.
    Probe = "probe",
    /// The workload does without a `request`, because trying it gave an `error`.
    LeftOut = "left-out",
    /// The checker has found a violation while the trial ran: `why`.
    Violation = "violation",
    /// The audit is about to start `node` again. With `revived`, that is only because the node had stopped.
    FinalRestart = "final-restart",
    /// The final reads are repeated on the restarted nodes.
    Reread = "reread",
    /// A run of the application's command has ended. `command_run` has its fields.
    Run = "run-ended",
    /// `elenchus fault` has asked for the `fault` with this id, or for one that was `refused` for this reason.
    Requested = "requested",
    /// The application has made calls of one name. `application_call` has the fields.
    Call = "application-call",
    /// A fault has hit one of its calls. `what` says which, as a clause.
    CallFault = "call-fault",
    /// What became of those faults, as `json`. `call_fault` has its type.
    CallFaultLog = "call-fault-log",
    /// The worker `node` has kept exiting after all faults were healed.
    CrashLoop = "crash-loop",
    /// The application has reached a server outside the trial, at this `address`.
    Destination = "destination",
    /// The application has connected to this `address`, and reached the trial's server instead.
    Redirected = "redirected",
    /// A connection of the application was stopped, for the reason `why`.
    StoppedConnection = "stopped-connection",
    /// A worker has printed more than its log keeps, as `why` says.
    CutOutput = "cut-output",

    // The nodes.
    /// `node` leads, in `term` if that is known.
    Leader = "leader",
    /// `node` has ended by itself with a `status`, possibly `during` startup or shutdown. `last` has its last lines.
    /// An instance that starts before it may have been `unavailable`, in the way that `outage` says.
    Exit = "exit",
    /// `node` was started again after an exit, or that failed with an `error`.
    Restart = "restart",
    /// `node` was killed after `waited-ms`, because it did not shut down. There is an `excuse` unless a ready server
    /// outlasted its grace period while all others ran.
    ShutdownHang = "shutdown-hang",
    /// `node` runs a `version`. Its `release` is `old`, `new`, or `stale` if it should run the new binary and does not.
    Version = "version",
    /// `node` has logged a `line` that matches the `pattern` for which a scenario waits.
    Log = "log",
    /// `node` has started a replica of a `range` (with `boot`), or changed its `voters` and `outgoing` voters.
    Replica = "replica",

    // Details of faults.
    /// The `event` `begin` or `end` of the scenario `name`.
    Scenario = "scenario",
    /// The crash points that `node` has `learnt`, one per line, and the one that it `reached`, with the `action` there.
    CrashPoints = "crash-points",
    /// What the strict disk of `node` has `lost`, and whether `ext4` could lose that too.
    StrictDisk = "strict-disk",
    /// `node` runs without its clock fault, because of an `error`.
    ClockNotSet = "clock-not-set",
    /// The simulator has interfered with a message: `what`, `lasts-ns`, and a `spec` to repeat it.
    MessageFault = "message-fault",
    /// The simulated partition `fault` has moved, and now keeps other nodes `apart`.
    Turn = "turn",

    // Trouble of the testbed, for which the system is not to blame. Each says `why`.
    /// This machine has too little disk space or memory left.
    Shortage = "shortage",
    /// An agent's lease has expired, so it has killed its nodes.
    LostHost = "lost-host",
    /// The clients' relay to a host broke, so they could not reach its node for a while.
    LostRelay = "lost-relay",
    /// That relay held up their requests for a few seconds.
    StalledRelay = "stalled-relay",
    /// A command of `after-restart` never succeeded, so its node may not have rejoined.
    FailedHook = "failed-after-restart",
}

impl NoteKind {
    /// A note of this kind.
    pub fn with(self, fields: Vec<(&'static str, String)>) -> Note {
        Note { f: self.name(), fields }
    }

    /// A note of this kind whose only field is `why`.
    pub fn because(self, why: String) -> Note {
        self.with(vec![("why", why)])
    }
}

impl Note {
    /// Its kind, if this version knows it.
    pub fn kind(&self) -> Option<NoteKind> {
        NoteKind::named(self.f)
    }

    /// Whether it is of this kind.
    pub fn is(&self, kind: NoteKind) -> bool {
        self.f == kind.name()
    }
}

impl Noted {
    /// Its kind, if this version knows it.
    pub fn kind(&self) -> Option<NoteKind> {
        NoteKind::named(&self.f)
    }

    /// Whether it is of this kind.
    pub fn is(&self, kind: NoteKind) -> bool {
        self.f == kind.name()
    }

    /// Whether the final phase begins here.
    pub fn begins_final_phase(&self) -> bool {
        self.is(NoteKind::Phase) && self.field("phase") == Some("final")
    }
}
