//! Keeps pauses apart from the starts of our own execs.
//!
//! A pause that freezes `runc init` halfway leaves a container that the engine can neither unpause nor remove (compare
//! docker/for-linux issue 891).

use super::engine::{LIMIT, Refusal};
use super::{Container, POLL};
use hyper::Method;
use hyper::body::Incoming;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use tokio::sync::{OwnedRwLockReadGuard, RwLock};

/// By container ID, because probes and faults have their own values for one container.
static GATES: Mutex<BTreeMap<String, Weak<RwLock<()>>>> = Mutex::new(BTreeMap::new());

impl Container {
    /// Starting execs share it, and a pause needs it alone.
    fn gate(&self) -> Arc<RwLock<()>> {
        let mut gates = GATES.lock().unwrap_or_else(PoisonError::into_inner);
        gates.retain(|_, gate| gate.strong_count() > 0);
        let gate = gates.get(&self.id).and_then(Weak::upgrade).unwrap_or_default();
        gates.insert(self.id.clone(), Arc::downgrade(&gate));
        gate
    }

    /// Pauses it, once every exec that is starting has its process.
    pub(super) async fn pause(&self) -> Result<(), Refusal> {
        let _no_exec_starts = self.gate().write_owned().await;
        self.post("pause", &Value::Null).await.map(drop)
    }

    /// Delays pauses until the result is dropped.
    pub(super) async fn delay_pauses(&self) -> OwnedRwLockReadGuard<()> {
        self.gate().read_owned().await
    }

    /// Starts the exec at this path of the API, and returns its output once it has a process.
    pub(super) async fn start_exec(
        &self,
        path: String,
        no_pause: OwnedRwLockReadGuard<()>,
    ) -> Result<Incoming, Refusal> {
        let engine = self.engine.clone();
        let start = async move {
            let _no_pause = no_pause;
            // The engine answers this before it calls runc.
            let started = engine.send(Method::POST, &format!("{path}/start"), b"{}".to_vec(), &[]).await?;
            loop {
                let about = engine.get(&format!("{path}/json")).await?;
                if about["Pid"].as_u64().is_some_and(|pid| pid > 0) || about["ExitCode"].is_number() {
                    return Ok(started.into_body());
                }
                tokio::time::sleep(POLL).await;
            }
        };
        // A probe that times out is dropped, but its exec goes on starting.
        match tokio::spawn(tokio::time::timeout(LIMIT, start)).await {
            Ok(Ok(started)) => started,
            _ => Err(self.engine.failed(format!("a command did not start within {LIMIT:?}"))),
        }
    }
}
