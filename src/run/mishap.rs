//! Trouble of the testbed, which the history records so that the system is not blamed for it.

use elenchus_core::world::Note;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mishap {
    /// This machine has too little disk space or memory left.
    Shortage,
    /// An agent's lease has expired, so it has killed its nodes.
    LostHost,
    /// The clients' relay to a host broke, so they could not reach its node for a while.
    LostRelay,
    /// That relay held up their requests for a few seconds.
    StalledRelay,
    /// A command of `after-restart` never succeeded, so its node may not have rejoined.
    FailedHook,
}

impl Mishap {
    fn name(self) -> &'static str {
        match self {
            Mishap::Shortage => "shortage",
            Mishap::LostHost => "lost-host",
            Mishap::LostRelay => "lost-relay",
            Mishap::StalledRelay => "stalled-relay",
            Mishap::FailedHook => "failed-after-restart",
        }
    }

    pub fn note(self, why: String) -> Note {
        Note { f: self.name(), fields: vec![("why", why)] }
    }

    /// The mishap that a note of this kind records.
    pub fn of_note(f: &str) -> Option<Mishap> {
        [Mishap::Shortage, Mishap::LostHost, Mishap::LostRelay, Mishap::StalledRelay, Mishap::FailedHook]
            .into_iter()
            .find(|mishap| mishap.name() == f)
    }
}
