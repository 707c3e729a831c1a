//! CPU and memory limits of a container. The engine keeps them when the container restarts.

use super::engine::Refusal;
use super::{Container, POLL};
use elenchus_core::fault::Limit;
use elenchus_core::outcome::Cause;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// The period of the CPU quota.
const PERIOD_US: u64 = 100_000;
/// How long the engine may take to notice that a container has ended.
const EXIT_NOTICE_WAIT: Duration = Duration::from_secs(5);

/// A limit that is in force.
pub(super) struct Restriction {
    limit: Limit,
    /// The settings that the compose file has asked for.
    original: Value,
    /// The kernel's counters when they were last read.
    counters: Counters,
    /// How often the limit was reached until then.
    pub reached: u64,
}

/// They begin at 0 with each start.
#[derive(Clone, Copy)]
struct Counters {
    reached: u64,
    /// The pages that were scanned to free memory. Under cgroup v2, `reached` counts only failures to do so.
    scanned: u64,
}

impl Counters {
    async fn read(container: &Container, limit: Limit) -> Result<Counters, Refusal> {
        Ok(Counters::of(&container.get("stats?stream=0&one-shot=1").await?, limit))
    }

    fn of(stats: &Value, limit: Limit) -> Counters {
        let [reached, scanned] = match limit {
            Limit::Cpu { .. } => [&stats["cpu_stats"]["throttling_data"]["throttled_periods"], &Value::Null],
            Limit::Memory { .. } => {
                [&stats["memory_stats"]["failcnt"], &stats["memory_stats"]["stats"]["pgscan"]]
            }
        }
        .map(|counter| counter.as_u64().unwrap_or(0));
        Counters { reached, scanned }
    }

    /// How often the limit was reached at least since the earlier reading.
    fn reached_since(self, earlier: Counters) -> u64 {
        let growth = |now: u64, before: u64| now.checked_sub(before).unwrap_or(now);
        growth(self.reached, earlier.reached).max(growth(self.scanned, earlier.scanned).min(1))
    }
}

impl Restriction {
    /// A limit that is not imposed yet.
    pub async fn new(container: &Container, limit: Limit) -> Result<Restriction, Cause> {
        let original = container.inspect().await?["HostConfig"].take();
        Ok(Restriction { limit, original, counters: Counters::read(container, limit).await?, reached: 0 })
    }

    pub(crate) async fn impose(&self, container: &Container) -> Result<(), Refusal> {
        let settings = match self.limit {
            // The engine has two ways to limit CPU time, and a container cannot change to the other.
            Limit::Cpu { percent } if self.own("NanoCpus").is_some() => {
                json!({ "NanoCpus": u64::from(percent) * 10_000_000 })
            }
            Limit::Cpu { percent } => {
                json!({ "CpuPeriod": PERIOD_US, "CpuQuota": PERIOD_US * u64::from(percent) / 100 })
            }
            Limit::Memory { mib } => json!({ "Memory": mib << 20, "MemorySwap": mib << 20 }),
        };
        update(container, &settings).await
    }

    /// Restores the settings of the compose file.
    pub async fn lift(&self, container: &Container) -> Result<(), Cause> {
        let settings = match (self.limit, self.own("NanoCpus")) {
            (Limit::Cpu { .. }, Some(own)) => json!({ "NanoCpus": own }),
            (Limit::Cpu { .. }, None) => {
                json!({ "CpuPeriod": self.own("CpuPeriod"), "CpuQuota": self.own("CpuQuota").unwrap_or(-1) })
            }
            (Limit::Memory { .. }, _) => {
                // The engine cannot remove a memory limit.
                let all = container.engine.get("/info").await?["MemTotal"].as_i64();
                let with_swap = self.own("MemorySwap").or(all.map(|all| 2 * all));
                json!({ "Memory": self.own("Memory").or(all), "MemorySwap": with_swap })
            }
        };
        Ok(update(container, &settings).await?)
    }

    /// Adds how often the limit was reached since the last call. The count is lost when the container ends.
    pub async fn count(&mut self, container: &Container) -> Result<(), Cause> {
        let now = Counters::read(container, self.limit).await?;
        self.reached += now.reached_since(self.counters);
        self.counters = now;
        Ok(())
    }

    pub(crate) fn is_of_memory(&self) -> bool {
        matches!(self.limit, Limit::Memory { .. })
    }

    fn own(&self, key: &str) -> Option<i64> {
        self.original[key].as_i64().filter(|value| *value > 0)
    }
}

async fn update(container: &Container, settings: &Value) -> Result<(), Refusal> {
    let deadline = Instant::now() + EXIT_NOTICE_WAIT;
    loop {
        match container.post("update", settings).await {
            // The container has ended, and the engine has yet to notice.
            Err(refusal) if refusal.message.contains("stopped container") && Instant::now() < deadline => {}
            updated => return updated.map(drop),
        }
        tokio::time::sleep(POLL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_memory_limit_that_only_forces_reclaim_is_reached() {
        let read = |failures: u64, pages: u64| {
            let stats = json!({ "memory_stats": { "failcnt": failures, "stats": { "pgscan": pages } } });
            Counters::of(&stats, Limit::Memory { mib: 8 })
        };
        let reached = [read(1, 50), read(1, 900), read(4, 900)].map(|now| now.reached_since(read(1, 50)));
        assert_eq!(reached, [0, 1, 3]);
    }
}
