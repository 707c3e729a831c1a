//! How fast the system answered until the final phase: quantiles of latency, and rates, by function.

use crate::trial::working_calls;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::Kind;
use elenchus_core::history::{History, Malformed};
use elenchus_core::sorting::CollectMap;
use elenchus_core::time::Time;
use elenchus_core::verdict::{Validity, Verdict};
use serde_json::{Map, Value as Json, json};
use std::collections::BTreeMap;

/// Latency and rate of the operations that succeeded.
#[derive(Clone, Copy, Debug, Default)]
pub struct Perf;

/// The name of the checker.
pub const NAME: &str = "perf";
const QUANTILES: [(&str, f64); 4] = [("0.5", 0.5), ("0.95", 0.95), ("0.99", 0.99), ("1", 1.0)];

impl Perf {
    /// A checker without settings.
    pub fn new() -> Perf {
        Perf
    }
}

impl Checker for Perf {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let mut by_f: Vec<Vec<u64>> = vec![Vec::new(); history.names().len()];
        let (mut first, mut last, mut completed) = (None, Time::ZERO, 0);
        for call in working_calls(history) {
            let from = history.time(call);
            first.get_or_insert(from);
            let Some(done) = history.partner(call) else { continue };
            last = last.max(history.time(done));
            completed += 1;
            if history.kind(done) == Kind::Ok {
                by_f[usize::from(history.name_id(call))].push(history.time(done).0.saturating_sub(from.0));
            }
        }
        let mut all = by_f.concat();
        if completed == 0 {
            return Ok(Verdict::new(NAME, Validity::Unknown, "no operations completed"));
        }
        let seconds = last.since(first.unwrap_or(Time::ZERO)).as_secs_f64();
        let total = figures(&mut all, seconds);
        let why = format!(
            "{} operations succeeded in the main phase, {:.0} per second",
            all.len(),
            rate(all.len(), seconds)
        );
        let by_f: BTreeMap<_, _> =
            history.names().iter().zip(by_f).filter(|(_, all)| !all.is_empty()).collect_map();
        let by_f: Map<_, _> = by_f
            .into_iter()
            .map(|(f, mut latencies)| (f.to_string(), figures(&mut latencies, seconds)))
            .collect_map();
        Ok(Verdict::new(NAME, Validity::Valid, why)
            .with_figure("seconds", seconds)
            .with_figure("all", total)
            .with_figure("by_f", by_f))
    }
}

/// Quantiles by nearest rank, in microseconds, and the rate over the whole trial.
fn figures(latencies: &mut [u64], seconds: f64) -> Json {
    let found = quantiles(latencies, QUANTILES.map(|(_, q)| q));
    let named = |(nth, (name, _)): (usize, &(&str, f64))| {
        ((*name).to_owned(), json!(found.map(|ns| ns[nth] / 1_000)))
    };
    let quantiles: Map<_, _> = QUANTILES.iter().enumerate().map(named).collect_map();
    json!({ "ok": latencies.len(), "ok_per_s": rate(latencies.len(), seconds), "latency_us": quantiles })
}

/// Four ascending quantiles by nearest rank, in linear time; `None` without values. The order of the values changes.
pub fn quantiles(values: &mut [u64], shares: [f64; 4]) -> Option<[u64; 4]> {
    let (count, mut below) = (values.len(), 0);
    let quantile = |share: f64| {
        let at = ((count as f64 * share).ceil() as usize).clamp(1, count) - 1;
        let from = std::mem::replace(&mut below, at);
        *values[from..].select_nth_unstable(at - from).1
    };
    (count > 0).then(|| shares.map(quantile))
}

fn rate(count: usize, seconds: f64) -> f64 {
    if seconds > 0.0 { count as f64 / seconds } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial::testing::{call, history};

    #[test]
    fn quantiles_are_latencies_that_occurred() {
        let calls = (0..100).map(|i| call(0, "read", 1000 * i, 1000 * i + i + 1, Kind::Ok));
        let slow = call(1, "write", 0, 99_900, Kind::Fail);
        let history = history(calls.flatten().chain(slow));
        let verdict = Perf::new().check(&history, &Budget::unlimited()).expect("a verdict");
        assert_eq!(verdict.validity, Validity::Valid);
        let figures = Json::from(verdict.figures);
        let read = &figures["by_f"]["read"];
        assert_eq!(read["ok"], 100);
        let latency = |q: &str| read["latency_us"][q].as_u64();
        let expected = [("0.5", 50_000), ("0.95", 95_000), ("0.99", 99_000), ("1", 100_000)];
        assert!(expected.iter().all(|(q, us)| latency(q) == Some(*us)), "{read}");
        assert!(figures["by_f"].get("write").is_none());
        assert!((figures["all"]["ok_per_s"].as_f64().expect("a rate") - 1.0).abs() < 0.01);
    }

    #[test]
    fn a_history_without_completions_is_unknown() {
        let open = call(0, "read", 1, 2, Kind::Ok).into_iter().take(1);
        let verdict = Perf::new().check(&history(open), &Budget::unlimited()).expect("a verdict");
        assert_eq!(verdict.validity, Validity::Unknown);
    }
}
