//! A lease (in Consul: a session) that is renewed in the background, and the keys of a lease.

use elenchus_core::client::{Client, Request, Response};
use elenchus_core::coordination::{Key, Reply, key_name};
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};

/// Part of the error of a client whose servers refuse so short a lease. That is no fault of the client.
pub(crate) const LEASE_TOO_SHORT: &str = "`lease-ttl` must be at least";

/// A lease that is kept alive until it is dropped.
pub(crate) struct Lease {
    pub id: String,
    keeper: JoinHandle<()>,
}

impl Lease {
    /// Calls `renew` three times per `ttl`, until it returns `false` because the lease has ended.
    /// A renewal that takes too long is abandoned for the next one.
    pub fn keep_alive(id: &str, ttl: Duration, mut renew: impl AsyncFnMut() -> bool + 'static) -> Lease {
        let every = (ttl / 3).max(Duration::from_millis(1));
        let keeper = tokio::task::spawn_local(async move {
            let mut ticks = interval_at(Instant::now() + every, every);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                ticks.tick().await;
                if timeout(every, renew()).await == Ok(false) {
                    return;
                }
            }
        });
        Lease { id: id.to_owned(), keeper }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.keeper.abort();
    }
}

/// Serves `read-lease` by a transaction of gets.
pub(crate) async fn existing_keys(client: &mut dyn Client, prefix: &str, keys: &[Key]) -> Outcome<Reply> {
    let gets = keys.iter().map(|key| Request::Get { key: key_name(prefix, *key) });
    client.call(&Request::Txn(gets.collect())).await.map(|response| {
        let Response::Txn(values) = response else { unreachable!("built-in clients answer in kind") };
        let found = keys.iter().zip(values).filter(|(_, value)| *value != Response::Value(Value::Nil));
        Reply::Keys(found.map(|(key, _)| *key).collect())
    })
}
