//! Revisions from `ModifyIndex`, and leases from sessions.
//!
//! A delete returns no index, and `X-Consul-Index` may go backwards. Each commit therefore also writes the key that
//! is the prefix itself, and the `ModifyIndex` of that marker is the revision of the store.

use super::ConsulClient;
use super::api::{CallError, Entry};
use super::kv::ReadMode;
use super::locks::new_session;
use crate::lease::existing_keys;
use crate::stored_text::{decode, encode};
use elenchus_core::coordination::{Change, Commit, Granted, Lease, Op, Range, Reply, Snapshot, key_name};
use elenchus_core::outcome::Outcome;
use serde_json::{Value as Json, json};

/// The catalog node that owns the sessions. Those of a server would end when Autopilot deregisters it after a fault.
const NODE: &str = "elenchus-leases";

impl ConsulClient {
    pub(super) async fn coordinate(&mut self, prefix: &str, op: Op) -> Outcome<Reply> {
        let result = match &op {
            Op::Commit(commit) => self.commit(prefix, commit).await.map(Reply::Snapshot),
            Op::ReadRange(range) => self.range(prefix, range, self.reads).await.map(Reply::Snapshot),
            Op::Grant(lease) => self.grant(prefix, lease).await.map(Reply::Granted),
            Op::Renew(lease) => self.session("renew", lease).await.map(|()| Reply::Renewed(lease.ttl_ms)),
            Op::Revoke(lease) => self.session("destroy", lease).await.map(|()| Reply::Done),
            Op::ReadLease(lease) => return existing_keys(self, prefix, &lease.keys).await,
            _ => return Outcome::not_done("the Consul client does not support this request"),
        };
        result.map_or_else(CallError::outcome, Outcome::Ok)
    }

    async fn range(&mut self, prefix: &str, range: &Range, mode: ReadMode) -> Result<Snapshot, CallError> {
        // Keys that the token may not read are left out silently. A check is denied instead.
        let guard = json!({ "Verb": "check-not-exists", "Key": format!("{prefix}/never-written") });
        let found =
            self.agent.txn(mode.query(), vec![json!({ "Verb": "get-tree", "Key": prefix }), guard]).await;
        let found = found.map_err(|error| CallError::NotDone(format!("the read failed: {error}")))?;
        let change = |entry: &Entry| {
            let text = entry.value.as_deref().and_then(decode).unwrap_or_default();
            Change::stored(prefix, &entry.key, Some(&text), entry.modify_index)
        };
        let entries =
            found.iter().map(change).filter(|it| (range.start..range.end).contains(&it.key)).collect();
        Ok(Snapshot { revision: marker(prefix, &found).unwrap_or(0), applied: false, entries })
    }

    async fn commit(&mut self, prefix: &str, commit: &Commit) -> Result<Snapshot, CallError> {
        let check = commit.if_revision.map(|index| {
            let verb = if index == 0 { "check-not-exists" } else { "check-index" };
            json!({ "Verb": verb, "Key": key_name(prefix, commit.key()), "Index": index })
        });
        let writes = commit.writes.iter().map(|&(key, value)| match value {
            Some(value) => {
                json!({ "Verb": "set", "Key": key_name(prefix, key), "Value": encode(value.to_string()) })
            }
            None => json!({ "Verb": "delete", "Key": key_name(prefix, key) }),
        });
        // Setting a key to the value that it has would not change its index.
        let mark = ["delete", "set"].map(|verb| json!({ "Verb": verb, "Key": prefix }));
        match self.agent.txn("", check.into_iter().chain(writes).chain(mark).collect()).await {
            // The error does not say what was found, so only a read can justify a refusal.
            Err(error @ CallError::RolledBack(_)) => {
                let now = self.range(prefix, &Range::of(commit.key()), ReadMode::Consistent).await?;
                let found = now.entries.first().map_or(0, |entry| entry.revision);
                if commit.if_revision.is_some_and(|expected| expected != found) {
                    Ok(now)
                } else {
                    Err(error)
                }
            }
            written => match marker(prefix, &written?) {
                Some(revision) => Ok(Snapshot { revision, applied: true, entries: Vec::new() }),
                None => Err(CallError::Indeterminate("the answer has no index".into())),
            },
        }
    }

    async fn grant(&mut self, prefix: &str, lease: &Lease) -> Result<Granted, CallError> {
        let node = json!({ "Node": NODE, "Address": "127.0.0.1", "SkipNodeUpdate": true });
        let registered = self.agent.call::<Json>("PUT", "/v1/catalog/register", node.to_string()).await;
        registered
            .map_err(|error| CallError::NotDone(format!("cannot register the node {NODE}: {error}")))?;
        let id = new_session(&mut self.agent, lease.ttl_ms.into(), "delete", Some(NODE))
            .await
            .map_err(CallError::NotDone)?;
        let locks = lease
            .keys
            .iter()
            .map(|key| json!({ "Verb": "lock", "Key": key_name(prefix, *key), "Session": id }));
        self.agent.txn("", locks.collect()).await?;
        Ok(Granted { id, ttl_ms: lease.ttl_ms })
    }

    async fn session(&mut self, verb: &str, lease: &Lease) -> Result<(), CallError> {
        match self.agent.call::<Json>("PUT", &format!("/v1/session/{verb}/{}", lease.id), String::new()).await
        {
            Ok(answer) if answer == true || answer[0]["ID"] == *lease.id => Ok(()),
            Ok(answer) => Err(CallError::Indeterminate(format!("the agent answered {answer}"))),
            Err(CallError::NotFound(_)) => Err(CallError::NotDone("the session has ended".into())),
            Err(error) => Err(error),
        }
    }
}

fn marker(prefix: &str, entries: &[Entry]) -> Option<i64> {
    entries.iter().find(|entry| entry.key == prefix).map(|entry| entry.modify_index)
}
