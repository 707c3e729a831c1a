//! The [lock recipe](https://zookeeper.apache.org/doc/current/recipes.html#sc_recipes_Locks): each
//! contender creates an ephemeral sequential znode, and holds the lock once its znode is the first.
//!
//! Each acquire has its own session, whose timeout is the lease.

use super::session::{Server, Session, failed_write};
use super::wire::{Error, Mode, Op};
use elenchus_core::client::Response;
use elenchus_core::outcome::{Cause, Outcome};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// The time limit for leaving the queue after the wait has ended.
const WITHDRAW_MAX: Duration = Duration::from_secs(1);

/// The locks that one client holds.
#[derive(Default)]
pub(super) struct Locks {
    held: BTreeMap<String, Contender>,
}

/// A znode in the queue of a lock.
struct Contender {
    session: Session,
    queue: String,
    name: String,
}

impl Locks {
    pub(super) async fn lock(
        &mut self,
        server: &Server,
        key: &str,
        ttl: Duration,
        wait: Duration,
    ) -> Outcome<Response> {
        if self.held.contains_key(key) {
            return Outcome::not_done("this client already holds the lock");
        }
        let (deadline, too_late) =
            (Instant::now() + wait, format!("the lock was not granted within {wait:?}"));
        let (session, queue) = match timeout_at(deadline, open_queue(server, key, ttl)).await {
            Ok(Ok(opened)) => opened,
            Ok(Err(why)) => return Outcome::not_done(why),
            Err(_) => return Outcome::not_done(too_late),
        };
        let prefix = format!("{queue}/n");
        let create = async {
            let mut reply =
                session.connection.call(session.create(&prefix, &[], Mode::EphemeralSequential)).await?;
            let name = reply.text()?.rsplit('/').next().unwrap_or_default().to_owned();
            Ok((name, reply.stat()?))
        };
        let (name, stat) = match timeout_at(deadline, create).await {
            Ok(Ok(created)) => created,
            Ok(Err(error)) => return failed_write(&error),
            Err(_) => return Outcome::info(too_late),
        };
        let contender = Contender { session, queue, name };
        let why = match timeout_at(deadline, contender.wait_until_first()).await {
            Ok(Ok(())) => {
                self.held.insert(key.to_owned(), contender);
                // The queue is in the order of creation, so these zxids grow with each grant.
                return Outcome::Ok(Response::Granted(Some(stat.czxid)));
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => too_late,
        };
        match timeout(WITHDRAW_MAX, contender.leave()).await {
            Ok(Ok(())) => Outcome::not_done(format!("{why}; its znode is deleted")),
            _ => Outcome::info(format!("{why}; its znode is deleted when its session expires")),
        }
    }

    pub(super) async fn unlock(&mut self, key: &str) -> Outcome<Response> {
        let Some(holder) = self.held.remove(key) else {
            return Outcome::not_done("this client does not hold the lock");
        };
        match holder.leave().await {
            Ok(()) => Outcome::Ok(Response::Done),
            Err(error) => Outcome::info(format!("{error}; the lock is released when its session expires")),
        }
    }
}

/// Opens the session of an acquire, and returns it with the parent of the lock's contenders.
async fn open_queue(server: &Server, key: &str, ttl: Duration) -> Result<(Session, String), Cause> {
    let session = server.open(ttl).await?;
    let granted = session.connection.timeout;
    if granted.as_millis() < ttl.as_millis() {
        let advice = "lower `lease-ttl`, or raise the server's `maxSessionTimeout`";
        return Err(format!("the server limits sessions to {granted:?}, not {ttl:?}: {advice}").into());
    }
    let queue = session.path("lock", key);
    session.mkdir(&queue).await.map_err(|error| format!("{queue}: {error}"))?;
    Ok((session, queue))
}

impl Contender {
    /// The place in the queue outlasts a connection, so a read that was lost with one is repeated on the next.
    async fn wait_until_first(&self) -> Result<(), Error> {
        loop {
            match self.watch_predecessor().await {
                Ok(true) => self.session.connection.changed().await,
                Ok(false) => return Ok(()),
                Err(Error::NoNode | Error::ConnectionLoss(_)) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns whether there is one. Plain reads suffice: the session has seen its own znode created, and so all
    /// earlier ones.
    async fn watch_predecessor(&self) -> Result<bool, Error> {
        let connection = &self.session.connection;
        let mut reply = match connection.call(Op::Children { path: &self.queue }).await {
            Err(Error::NoNode) => return Err(Error::SessionExpired),
            other => other?,
        };
        let names = (0..reply.int()?).map(|_| reply.text()).collect::<Result<Vec<_>, _>>()?;
        if !names.contains(&self.name) {
            return Err(Error::SessionExpired);
        }
        let Some(ahead) = names.iter().filter(|name| **name < self.name).max() else { return Ok(false) };
        connection.call(Op::Get { path: &format!("{}/{ahead}", self.queue), watch: true }).await?;
        Ok(true)
    }

    async fn leave(&self) -> Result<(), Error> {
        let path = &format!("{}/{}", self.queue, self.name);
        self.session.connection.call(Op::Delete { path }).await.map(drop)
    }
}
