//! Locks with the gateway's v3lock service. Each has its own lease, which this client keeps alive.
//!
//! A lock is a key with a lease. etcd grants it when no older key of that lock is left, and removes the key
//! when the lease ends. The keep-alive runs in the background, through the client's own node, until the lock
//! is released or the client is dropped; then the lease expires within its time to live.
//!
//! An abandoned lock call may still be executed: its request may be in the buffer of a paused node, or its
//! key in the queue. No client then holds the lock, since none received the grant, but others wait for it.
//! Revoking the lease ends this: the key is removed, and a call that is executed later is refused because its
//! lease is missing. When etcd has confirmed the revocation, the acquire has certainly failed; until then it
//! is indeterminate, and others wait until the lease expires.
//!
//! A grant is returned even if its key no longer exists (etcd 3.4 grants a lock to a client that waited
//! longer than the lease): then it has no token.

use super::codec::encode;
use super::gateway::{CallError, Gateway};
use crate::lease::Lease;
use elenchus_core::client::Response;
use elenchus_core::outcome::Outcome;
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The time limit for the requests after a grant and after an abandoned wait.
const FOLLOW_UP_MAX: Duration = Duration::from_millis(500);

/// The locks that one client holds.
pub(super) struct Locks {
    gateway: Arc<Gateway>,
    held: BTreeMap<String, Held>,
}

/// A lock that is held: its key in base64, and its lease.
struct Held {
    key: String,
    lease: Lease,
}

impl Locks {
    /// No locks; requests go to this gateway.
    pub(super) fn new(gateway: Arc<Gateway>) -> Locks {
        Locks { gateway, held: BTreeMap::new() }
    }

    /// Acquires the lock, and waits at most so long.
    pub(super) async fn lock(&mut self, key: &str, ttl: Duration, wait: Duration) -> Outcome<Response> {
        if self.held.contains_key(key) {
            return Outcome::not_done("this client already holds the lock");
        }
        let began = tokio::time::Instant::now();
        // If a lease was granted without an answer, it has no lock, and expires.
        let lease = match timeout(wait, self.grant(ttl)).await {
            Ok(Ok(lease)) => lease,
            Ok(Err(error)) => return Outcome::not_done(format!("no lease was granted: {error}")),
            Err(_) => return Outcome::not_done(format!("no lease was granted within {wait:?}")),
        };
        let body = json!({ "name": encode(key), "lease": lease.id });
        let call = self.gateway.ask("/v3/lock/lock", &body);
        let why = match timeout(wait.saturating_sub(began.elapsed()), call).await {
            Ok(Ok(body)) => match body["key"].as_str() {
                Some(granted) => return self.granted(key, granted.to_owned(), lease).await,
                None => format!("the gateway answered {body}"),
            },
            Ok(Err(CallError::Unsent(why))) => return Outcome::not_done(why),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("the lock was not granted within {wait:?}"),
        };
        match timeout(FOLLOW_UP_MAX, self.revoke(&lease)).await {
            Ok(Ok(())) => Outcome::not_done(format!("{why}; its lease is revoked")),
            Ok(Err(error)) => Outcome::info(format!("{why}; its lease was not revoked: {error}")),
            Err(_) => Outcome::info(format!("{why}; its lease was not revoked in time")),
        }
    }

    /// Releases the lock. If the request fails, the lock ends with its lease, since the keep-alive has
    /// stopped.
    pub(super) async fn unlock(&mut self, key: &str) -> Outcome<Response> {
        let Some(held) = self.held.remove(key) else {
            return Outcome::not_done("this client does not hold the lock");
        };
        drop(held.lease);
        match self.gateway.ask("/v3/lock/unlock", &json!({ "key": held.key })).await {
            Ok(_) => Outcome::Ok(Response::Done),
            Err(error) => Outcome::info(format!("{error}; the lock is released when its lease expires")),
        }
    }

    async fn granted(&mut self, name: &str, key: String, lease: Lease) -> Outcome<Response> {
        let token = timeout(FOLLOW_UP_MAX, self.token(&key)).await.ok().flatten();
        self.held.insert(name.to_owned(), Held { key, lease });
        Outcome::Ok(Response::Granted(token))
    }

    /// The revision that created the lock's key: it is different for each grant, and larger for a lock that
    /// was requested later.
    async fn token(&self, key: &str) -> Option<i64> {
        let found = self.gateway.ask("/v3/kv/range", &json!({ "key": key })).await.ok()?;
        number(&found["kvs"][0]["create_revision"])
    }

    async fn grant(&self, ttl: Duration) -> Result<Lease, CallError> {
        let seconds = ttl.as_millis().div_ceil(1000).max(1);
        let granted = self.gateway.ask("/v3/lease/grant", &json!({ "TTL": seconds.to_string() })).await?;
        let (id, ttl) = (granted["ID"].as_str(), number(&granted["TTL"]).and_then(|n| u64::try_from(n).ok()));
        let (Some(id), Some(ttl @ 1..)) = (id, ttl) else {
            return Err(CallError::Doubt(format!("the gateway answered {granted}")));
        };
        let (gateway, body) = (self.gateway.clone(), json!({ "ID": id }));
        Ok(Lease::keep_alive(id, Duration::from_secs(ttl), async move || {
            gateway.ask("/v3/lease/keepalive", &body).await.ok().is_none_or(|renewed| is_alive(&renewed))
        }))
    }

    /// Revokes the lease; succeeds if it has already ended.
    async fn revoke(&self, lease: &Lease) -> Result<(), CallError> {
        match self.gateway.ask("/v3/lease/revoke", &json!({ "ID": lease.id })).await {
            Ok(_) => Ok(()),
            Err(CallError::Declined { said, .. }) if said.contains("requested lease not found") => Ok(()),
            Err(error) => Err(error),
        }
    }
}

/// Whether the lease still exists after a renewal: the answer for a missing lease has no time to live.
fn is_alive(renewed: &Json) -> bool {
    number(&renewed["result"]["TTL"]).is_some_and(|ttl| ttl > 0)
}

/// Parses a 64-bit number, which is a string in the gateway's answers.
pub(super) fn number(json: &Json) -> Option<i64> {
    json.as_str()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_lease_has_no_time_to_live() {
        assert!(is_alive(&json!({ "result": { "ID": "7", "TTL": "2" } })));
        for gone in [json!({ "result": { "ID": "7" } }), json!({ "result": { "TTL": "0" } }), json!({})] {
            assert!(!is_alive(&gone), "{gone}");
        }
    }
}
