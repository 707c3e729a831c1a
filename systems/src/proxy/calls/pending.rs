//! The requests of a connection that have no reply yet, and its prepared statements.

use super::{Decoded, Kind, Shape, Undecodable};
use std::collections::{HashMap, VecDeque};
use std::hash::Hash;

/// A longer pipeline is not decoded.
const PENDING_MAX: usize = 16 << 10;
const PREPARED_MAX: usize = 1 << 10;

/// Each request has a name, and what else its protocol needs to find the end of its reply.
pub(super) struct Pending<T> {
    requests: VecDeque<(String, T)>,
    /// The name and the shape of the last reply.
    last: Option<(String, Shape)>,
}

impl<T> Default for Pending<T> {
    fn default() -> Self {
        Pending { requests: VecDeque::new(), last: None }
    }
}

impl<T> Pending<T> {
    pub fn request(&mut self, name: String, detail: T) -> Decoded {
        self.expect(name.clone(), detail)?;
        Ok(Some((Kind::Request, name)))
    }

    /// The same for a statement of SQL. Transactions are told apart by what precedes their `COMMIT`.
    pub fn statement(&mut self, name: String, detail: T) -> Decoded {
        let previous = match (self.requests.back(), &self.last) {
            _ if !name.trim_end_matches(';').eq_ignore_ascii_case("commit") => None,
            (Some((previous, _)), _) => Some(previous.clone()),
            (None, last) => last.as_ref().map(|(previous, shape)| format!("{previous} ({})", shape.name())),
        };
        // A name must not grow with each further `COMMIT`.
        let previous = previous.filter(|previous| !previous.starts_with("COMMIT"));
        self.request(previous.map_or(name, |previous| format!("COMMIT after {previous}")), detail)
    }

    /// Awaits a reply without reporting a request.
    pub fn expect(&mut self, name: String, detail: T) -> Result<(), Undecodable> {
        self.requests.push_back((name, detail));
        if self.requests.len() > PENDING_MAX { Err(Undecodable) } else { Ok(()) }
    }

    pub fn first(&self) -> Option<&T> {
        self.requests.front().map(|(_, detail)| detail)
    }

    pub fn reply(&mut self, shape: Shape) -> Option<(Kind, String)> {
        let (name, _) = self.requests.pop_front()?;
        self.last = Some((name.clone(), shape));
        Some((Kind::Reply(shape), name))
    }
}

/// The names of prepared statements, by their ids.
pub(super) struct Prepared<Id>(HashMap<Id, String>);

impl<Id> Default for Prepared<Id> {
    fn default() -> Self {
        Prepared(HashMap::new())
    }
}

impl<Id: Eq + Hash> Prepared<Id> {
    pub fn add(&mut self, id: Id, name: String) {
        if self.0.len() >= PREPARED_MAX {
            self.0.clear();
        }
        self.0.insert(id, name);
    }

    pub fn name(&self, id: &Id) -> String {
        self.0.get(id).map_or("a prepared statement", String::as_str).to_owned()
    }
}
