//! Revisions from `mzxid`, and leases from sessions with ephemeral znodes.
//!
//! The zxid in the header of a reply is not documented. Each commit therefore also writes the key that is the prefix
//! itself, and the `mzxid` of that marker is the revision of the store.

use super::connection::Credentials;
use super::options::Reads;
use super::session::failed_write;
use super::wire::{self, ANY_VERSION, Mode};
use super::{ZooKeeperClient, keys};
use crate::lease::existing_keys;
use elenchus_core::coordination::{Change, Commit, Granted, Key, Lease, Op, Reply, Snapshot, key_name};
use elenchus_core::outcome::Outcome;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

/// The sessions of all leases by ID, which keeps their passwords out of the history.
pub(super) type Leases = Rc<RefCell<BTreeMap<String, Credentials>>>;

type Answer<T> = Result<T, Outcome<Reply>>;

fn names(prefix: &str, keys: impl Iterator<Item = Key>) -> Vec<String> {
    keys.map(|key| key_name(prefix, key)).collect()
}

fn snapshot(prefix: &str, names: &[String], found: &keys::Snapshot<'_>) -> Snapshot {
    let entries = names.iter().map(|name| (name, &found[name.as_str()])).filter(|(_, it)| !it.value.is_nil());
    let entries =
        entries.map(|(name, it)| Change::stored(prefix, name, Some(&it.value.to_string()), it.mzxid));
    Snapshot { revision: found[prefix].mzxid, applied: false, entries: entries.collect() }
}

impl ZooKeeperClient {
    pub(super) async fn coordinate(&mut self, prefix: &str, op: Op) -> Outcome<Reply> {
        let result = match &op {
            Op::Commit(commit) => self.commit(prefix, commit).await.map(Reply::Snapshot),
            Op::ReadRange(range) => {
                let names = names(prefix, range.start..range.end);
                self.read(prefix, &names, self.reads)
                    .await
                    .map(|it| Reply::Snapshot(snapshot(prefix, &names, &it)))
            }
            Op::Grant(lease) | Op::Renew(lease) | Op::Revoke(lease) => {
                self.on_lease(prefix, &op, lease).await
            }
            Op::ReadLease(lease) => return existing_keys(self, prefix, &lease.keys).await,
            _ => return Outcome::not_done("the ZooKeeper client does not support this request"),
        };
        result.map_or_else(|failed| failed, Outcome::Ok)
    }

    async fn read<'n>(
        &mut self,
        prefix: &'n str,
        names: &'n [String],
        reads: Reads,
    ) -> Answer<keys::Snapshot<'n>> {
        self.reconnect().await.map_err(Outcome::not_done)?;
        let all = names.iter().map(String::as_str).chain([prefix]).collect();
        keys::read(&self.session, &all, reads)
            .await
            .map_err(|error| Outcome::not_done(format!("read: {error}")))
    }

    /// ZooKeeper compares versions, so the read translates the condition.
    async fn commit(&mut self, prefix: &str, commit: &Commit) -> Answer<Snapshot> {
        let names = names(prefix, commit.writes.iter().map(|(key, _)| *key));
        let reads = if commit.if_revision.is_some() { Reads::Quorum } else { Reads::Plain };
        let mut found = self.read(prefix, &names, reads).await?;
        let now = snapshot(prefix, &names[..1], &found);
        if commit.if_revision.is_some_and(|it| it != now.entries.first().map_or(0, |entry| entry.revision)) {
            return Ok(now);
        }
        for (name, entry) in &mut found {
            let at = names.iter().position(|written| written == name);
            let value = at.and_then(|at| commit.writes[at].1);
            entry.written = Some(value.map_or(keys::ABSENT.into(), |value| value.to_string().into()));
            if at != Some(0) || commit.if_revision.is_none() {
                entry.version = entry.version.map(|_| ANY_VERSION);
            }
        }
        // Only a set is certain to return the metadata in a `multi`. The marker sorts first.
        if found.get_mut(prefix).is_some_and(|marker| marker.version.replace(ANY_VERSION).is_none()) {
            let created = self.session.mkdir(&self.session.path("key", prefix)).await;
            created.map_err(|error| Outcome::not_done(error.to_string()))?;
        }
        let stat = keys::commit(&self.session, &found).await.and_then(|mut reply| reply.stat());
        Ok(Snapshot {
            revision: stat.map_err(|error| failed_write(&error))?.mzxid,
            applied: true,
            entries: Vec::new(),
        })
    }

    /// Connects to the session for this one request. The leader restarts its timeout when a client connects, and
    /// the write that follows shows that it still was the leader. A follower answers a ping by itself.
    async fn on_lease(&self, prefix: &str, op: &Op, lease: &Lease) -> Answer<Reply> {
        let credentials = self.leases.borrow().get(&lease.id).copied().unwrap_or_default();
        let session = self.server.connect(Duration::from_millis(lease.ttl_ms), Some(credentials)).await;
        let session = session.map_err(Outcome::not_done)?;
        let (connection, ttl_ms) = (&session.connection, session.connection.timeout.as_millis() as u64);
        let result = match op {
            Op::Renew(_) => session.barrier().await.map(|()| Reply::Renewed(ttl_ms)),
            Op::Revoke(_) => connection.call(wire::Op::Close).await.map(|_| Reply::Done),
            _ => {
                let id = format!("{:#x}", connection.credentials.0);
                self.leases.borrow_mut().insert(id.clone(), connection.credentials);
                let paths =
                    Vec::from_iter(lease.keys.iter().map(|key| session.path("key", &key_name(prefix, *key))));
                let creates =
                    Vec::from_iter(paths.iter().map(|path| session.create(path, &[], Mode::Ephemeral)));
                session.multi(&creates).await.map(|_| Reply::Granted(Granted { id, ttl_ms }))
            }
        };
        result.map_err(|error| failed_write(&error))
    }
}
