//! The formats of other isolation checkers: sessions of transactions on registers, without times.

mod dbcop;
mod plume;

use super::text::{ParseError, ReadError};
use super::{Recording, encoding};

/// A format that records the order within each session, and none between sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SessionFormat {
    /// The text of Plume, PolySI and AWDIT: `w(key,value,session,transaction)`.
    Plume,
    /// The JSON of dbcop.
    Dbcop,
}

impl SessionFormat {
    /// All formats.
    pub const ALL: &[SessionFormat] = &[SessionFormat::Plume, SessionFormat::Dbcop];

    /// Its name: `plume` or `dbcop`.
    pub fn name(self) -> &'static str {
        match self {
            SessionFormat::Plume => "plume",
            SessionFormat::Dbcop => "dbcop",
        }
    }

    /// The format with this name.
    pub fn named(name: &str) -> Option<SessionFormat> {
        SessionFormat::ALL.iter().copied().find(|format| format.name() == name)
    }

    /// The format of a file that begins with these bytes, if it is one of these.
    pub fn detect(beginning: &[u8]) -> Option<SessionFormat> {
        let text = encoding::decode(beginning).ok()?;
        let plume = plume::detect(&text).then_some(SessionFormat::Plume);
        plume.or_else(|| dbcop::detect(&text).then_some(SessionFormat::Dbcop))
    }

    /// Reads a history. A truncated file is an error, because other sessions may have read what is missing.
    pub fn read(self, bytes: &[u8]) -> Result<Recording, ReadError> {
        let text = encoding::decode(bytes)?;
        let mut complaints = Vec::new();
        let history = match self {
            SessionFormat::Plume => plume::read(&text, &mut complaints),
            SessionFormat::Dbcop => dbcop::read(&text),
        };
        let history = history.map_err(|error: Box<ParseError>| ReadError::at(&text, error.at, error.what))?;
        Ok(Recording { header: None, history, torn: None, complaints })
    }
}
