//! What a reply says about the server's data, and the writes that wait for their transaction's end.

/// Further writes of one transaction are not reported.
const WRITES_MAX: usize = 16 << 10;
/// The oldest savepoint is forgotten for each further one.
const SAVEPOINTS_MAX: usize = 1 << 10;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Effect {
    #[default]
    None,
    /// It may have changed data, but the protocol does not say so.
    Unknown,
    /// It changed data in a transaction that is still open.
    Uncommitted,
    /// With this reply, these writes have taken effect. Never empty.
    Committed(Vec<Write>),
}

impl Effect {
    pub(super) fn of(committed: Vec<Write>) -> Effect {
        if committed.is_empty() { Effect::None } else { Effect::Committed(committed) }
    }
}

/// One statement or command that has changed data.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Write {
    /// The name of the call that contained it.
    pub call: String,
    /// Of its text and parameters. For a pop, also of its reply.
    pub digest: u64,
    /// Whether a repetition may leave the same data, as with `SET`, or with a script that may only poll.
    pub is_idempotent: bool,
}

/// The open transaction of an SQL connection. A statement outside any is a transaction by itself.
#[derive(Default)]
pub(super) struct Transaction {
    writes: Vec<Write>,
    /// The digest of each savepoint's name, and how many writes precede it.
    savepoints: Vec<(u64, usize)>,
    /// What has happened since the last reply.
    committed: Vec<Write>,
    has_written: bool,
    /// See [`Decoder::holds_job`](super::Decoder::holds_job).
    pub holds_job: bool,
}

impl Transaction {
    /// Returns its position among the writes of the transaction.
    pub fn add(&mut self, write: Write) -> usize {
        let position = self.writes.len();
        self.has_written = true;
        if position + self.committed.len() < WRITES_MAX {
            self.writes.push(write);
        }
        position
    }

    pub fn has_writes(&self) -> bool {
        !self.writes.is_empty()
    }

    pub fn set_savepoint(&mut self, name: u64) {
        if self.savepoints.len() >= SAVEPOINTS_MAX {
            self.savepoints.remove(0);
        }
        self.savepoints.push((name, self.writes.len()));
    }

    pub fn release(&mut self, name: u64) {
        if let Some(at) = self.find(name) {
            self.savepoints.truncate(at);
        }
    }

    /// The savepoint itself remains. If it is unknown, no write is certain to remain.
    pub fn roll_back_to(&mut self, name: u64) {
        let Some(at) = self.find(name) else { return self.roll_back() };
        self.writes.truncate(self.savepoints[at].1);
        self.savepoints.truncate(at + 1);
    }

    pub fn roll_back(&mut self) {
        self.end();
    }

    pub fn commit(&mut self) {
        let writes = self.end();
        self.committed.extend(writes);
    }

    /// Ends it, and leaves the reporting of its writes to the caller.
    pub fn end(&mut self) -> Vec<Write> {
        self.savepoints.clear();
        self.has_written = false;
        self.holds_job = false;
        std::mem::take(&mut self.writes)
    }

    /// The effect of the reply that has just ended.
    pub fn take_effect(&mut self) -> Effect {
        let has_written = std::mem::take(&mut self.has_written);
        if has_written && self.committed.is_empty() {
            return Effect::Uncommitted;
        }
        Effect::of(std::mem::take(&mut self.committed))
    }

    /// A name may be used again, and then means the newer savepoint.
    fn find(&self, name: u64) -> Option<usize> {
        self.savepoints.iter().rposition(|(other, _)| *other == name)
    }
}
