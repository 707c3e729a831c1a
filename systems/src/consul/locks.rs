//! Locks: keys that are acquired with a session. Each acquisition has its own session.
//!
//! Consul has no queue of waiters, so a client polls while the lock is held. An attempt without an
//! answer may still be executed. Destroying the session settles it: that releases the lock, and a
//! later attempt is rolled back because its session is missing.

use super::api::{Agent, CallError};
use crate::lease::{LEASE_TOO_SHORT, Lease};
use elenchus_core::client::Response;
use elenchus_core::outcome::Outcome;
use serde::de::IgnoredAny;
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// The pause between two attempts to acquire a lock that is held.
const POLL_PAUSE: Duration = Duration::from_millis(100);
/// How long the last attempt, and then the destruction of the session, may take after the wait.
const FOLLOW_UP_MAX: Duration = Duration::from_millis(500);

/// The sessions of the locks that one client holds.
#[derive(Default)]
pub(super) struct Locks(BTreeMap<String, Lease>);

impl Locks {
    pub async fn lock(
        &mut self,
        agent: &mut Agent,
        key: &str,
        ttl: Duration,
        wait: Duration,
    ) -> Outcome<Response> {
        if self.0.contains_key(key) {
            return Outcome::not_done("this client already holds the lock");
        }
        let deadline = Instant::now() + wait;
        // A session that was created without an answer has no lock, and expires.
        let session = match timeout_at(deadline, create_session(agent, ttl)).await {
            Ok(Ok(session)) => session,
            Ok(Err(why)) => return Outcome::not_done(format!("no session was created: {why}")),
            Err(_) => return Outcome::not_done(format!("no session was created within {wait:?}")),
        };
        let acquired = timeout_at(deadline + FOLLOW_UP_MAX, acquire(agent, key, &session, deadline)).await;
        let late = |_| Err(CallError::Indeterminate(format!("no answer within {wait:?}")));
        let error = match acquired.unwrap_or_else(late) {
            Ok(token) => {
                self.0.insert(key.to_owned(), session);
                return Outcome::Ok(Response::Granted(Some(token)));
            }
            Err(error) => error,
        };
        match timeout(FOLLOW_UP_MAX, destroy_session(agent, session)).await {
            Ok(Ok(())) => Outcome::not_done(format!("{error}; the session is destroyed")),
            _ => error.outcome(),
        }
    }

    pub async fn unlock(&mut self, agent: &mut Agent, key: &str) -> Outcome<Response> {
        let Some(session) = self.0.remove(key) else {
            return Outcome::not_done("this client does not hold the lock");
        };
        match destroy_session(agent, session).await {
            Ok(()) => Outcome::Ok(Response::Done),
            Err(error) => Outcome::info(format!("{error}; the lock is released when its session expires")),
        }
    }
}

/// Returns the fencing token: the Raft index at which the lock was acquired.
async fn acquire(agent: &mut Agent, key: &str, session: &Lease, deadline: Instant) -> Result<i64, CallError> {
    loop {
        // Unlike `?acquire`, a transaction returns the index.
        match agent.txn("", vec![json!({ "Verb": "lock", "Key": key, "Session": session.id })]).await {
            Ok(entries) => {
                let index = entries.first().map(|entry| entry.modify_index);
                return index.ok_or_else(|| CallError::Indeterminate("the answer has no index".into()));
            }
            Err(CallError::RolledBack(why)) if is_taken(&why) && Instant::now() + POLL_PAUSE < deadline => {
                sleep(POLL_PAUSE).await;
            }
            Err(error) => return Err(error),
        }
    }
}

fn is_taken(why: &str) -> bool {
    why.contains("lock is already held") || why.contains("lock delay")
}

/// Returns the ID of a new session. `behavior` says what its end does to its keys.
/// The session belongs to `node`, or else to the agent's node.
pub(super) async fn new_session(
    agent: &mut Agent,
    ttl_ms: u128,
    behavior: &str,
    node: Option<&str>,
) -> Result<String, String> {
    let mut settings = json!({
        "TTL": format!("{ttl_ms}ms"),
        "Behavior": behavior,
        // By default a lock is unavailable for 15 s after its session has ended.
        "LockDelay": "1ms",
        // By default a session also ends when gossip suspects its node.
        "Checks": [],
        "NodeChecks": [],
    });
    node.into_iter().for_each(|node| settings["Node"] = node.into());
    let created: Json =
        agent.call("PUT", "/v1/session/create", settings.to_string()).await.map_err(explain)?;
    Ok(created["ID"].as_str().ok_or("the answer has no ID")?.into())
}

async fn create_session(agent: &mut Agent, ttl: Duration) -> Result<Lease, String> {
    // Consul invalidates a session after twice its TTL.
    let id = &new_session(agent, ttl.as_millis().div_ceil(2), "release", None).await?;
    let (mut agent, path) = (agent.unconnected(), format!("/v1/session/renew/{id}"));
    Ok(Lease::keep_alive(id, ttl, async move || {
        !matches!(agent.call::<IgnoredAny>("PUT", &path, String::new()).await, Err(CallError::NotFound(_)))
    }))
}

fn explain(error: CallError) -> String {
    let why = error.to_string();
    match why.contains("Invalid Session TTL") {
        true => format!("{why}; {LEASE_TOO_SHORT} twice the servers' `session_ttl_min`"),
        false => why,
    }
}

/// Stops renewing the session and destroys it; succeeds if it has already ended.
async fn destroy_session(agent: &mut Agent, session: Lease) -> Result<(), CallError> {
    let path = format!("/v1/session/destroy/{}", session.id);
    drop(session);
    match agent.call("PUT", &path, String::new()).await? {
        true => Ok(()),
        false => Err(CallError::Indeterminate("the session was not destroyed".into())),
    }
}
