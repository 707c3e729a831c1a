//! The requests of a connection that have no reply yet, and its prepared statements.

use super::{Found, Kind, Shape, Undecodable};
use std::collections::{HashMap, VecDeque};
use std::hash::Hash;

/// A longer pipeline is not decoded.
pub(super) const PENDING_MAX: usize = 128 << 10;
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
    pub fn request(&mut self, name: String, awaited: T) -> Result<Found, Undecodable> {
        self.expect(name.clone(), awaited)?;
        Ok(Found::new(Kind::Request, name))
    }

    /// The same for a statement of SQL. Transactions are told apart by what precedes their `COMMIT`.
    pub fn statement(&mut self, name: String, awaited: T) -> Result<Found, Undecodable> {
        let previous = match (self.requests.back(), &self.last) {
            _ if !name.trim_end_matches(';').eq_ignore_ascii_case("commit") => None,
            (Some((previous, _)), _) => Some(previous.clone()),
            (None, last) => last.as_ref().map(|(previous, shape)| format!("{previous} ({})", shape.name())),
        };
        // A name must not grow with each further `COMMIT`.
        let previous = previous.filter(|previous| !previous.starts_with("COMMIT"));
        self.request(previous.map_or(name, |previous| format!("COMMIT after {previous}")), awaited)
    }

    /// Awaits a reply without reporting a request.
    pub fn expect(&mut self, name: String, awaited: T) -> Result<(), Undecodable> {
        self.requests.push_back((name, awaited));
        if self.requests.len() > PENDING_MAX { Err(Undecodable) } else { Ok(()) }
    }

    pub fn first(&self) -> Option<&T> {
        self.requests.front().map(|(_, awaited)| awaited)
    }

    pub fn first_mut(&mut self) -> Option<&mut T> {
        self.requests.front_mut().map(|(_, awaited)| awaited)
    }

    pub fn last_mut(&mut self) -> Option<&mut T> {
        self.requests.back_mut().map(|(_, awaited)| awaited)
    }

    pub fn reply(&mut self, shape: Shape) -> Option<(Found, T)> {
        let (name, awaited) = self.requests.pop_front()?;
        self.last = Some((name.clone(), shape));
        Some((Found::new(Kind::Reply(shape), name), awaited))
    }
}

/// The same for a protocol in which a reply has the id of its request.
pub(super) struct Unanswered<T>(HashMap<usize, T>);

impl<T> Default for Unanswered<T> {
    fn default() -> Self {
        Unanswered(HashMap::new())
    }
}

impl<T> Unanswered<T> {
    pub fn add(&mut self, id: usize, request: T) -> Result<(), Undecodable> {
        self.0.insert(id, request);
        if self.0.len() > PENDING_MAX { Err(Undecodable) } else { Ok(()) }
    }

    pub fn get_mut(&mut self, id: usize) -> Option<&mut T> {
        self.0.get_mut(&id)
    }

    pub fn remove(&mut self, id: usize) -> Option<T> {
        self.0.remove(&id)
    }
}

/// Prepared statements, by their ids.
pub(super) struct Prepared<Id, T>(HashMap<Id, T>);

impl<Id, T> Default for Prepared<Id, T> {
    fn default() -> Self {
        Prepared(HashMap::new())
    }
}

impl<Id: Eq + Hash, T> Prepared<Id, T> {
    pub fn add(&mut self, id: Id, statement: T) {
        if self.0.len() >= PREPARED_MAX {
            self.0.clear();
        }
        self.0.insert(id, statement);
    }

    pub fn remove(&mut self, id: &Id) -> Option<T> {
        self.0.remove(id)
    }

    pub fn get(&self, id: &Id) -> Option<&T> {
        self.0.get(id)
    }
}
