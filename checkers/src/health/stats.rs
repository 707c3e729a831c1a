//! The number of operations with each outcome, by function and by node.
//!
//! A function that never succeeded was not tested, so the other checkers say little about it.

use crate::trial::{Placement, Tally, ended, error_text, quoted, working_calls};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::Kind;
use elenchus_core::figure;
use elenchus_core::history::{History, Malformed};
use elenchus_core::process::NodeId;
use elenchus_core::sorting::{CollectMap, OrderBy};
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use rustc_hash::FxHashMap;
use serde_json::{Map, Value as Json, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Counts outcomes; gives `unknown` if a function never succeeded.
#[derive(Clone, Debug)]
pub struct Stats {
    placement: Placement,
}

/// The name of the checker.
pub const NAME: &str = "stats";
/// How many different errors the figures have.
const ERRORS_MAX: usize = 10;

impl Stats {
    /// Counts for a trial on `nodes` with `concurrency` slots; without nodes, by function only.
    pub fn new(nodes: Vec<NodeId>, concurrency: u32) -> Stats {
        Stats { placement: Placement { nodes, concurrency } }
    }
}

impl Checker for Stats {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let mut all = Tally::default();
        let mut by_f: BTreeMap<&str, Tally> = BTreeMap::new();
        let mut by_node: Vec<BTreeMap<&str, Tally>> = vec![BTreeMap::new(); self.placement.nodes.len()];
        // By function, then by node; the last place is for an unknown node.
        let nodes = by_node.len();
        let mut tallies = vec![vec![Tally::default(); nodes + 1]; history.names().len()];
        for call in history.invocations() {
            let node = self.placement.node_of(history.process(call)).unwrap_or(nodes);
            tallies[usize::from(history.name_id(call))][node].add(ended(history, call));
        }
        for (f, tallies) in history.names().iter().zip(&tallies) {
            for (node, tally) in tallies.iter().enumerate().filter(|(_, tally)| tally.all() > 0) {
                all.merge(tally);
                by_f.entry(f).or_default().merge(tally);
                if let Some(of_node) = by_node.get_mut(node) {
                    of_node.insert(f, *tally);
                }
            }
        }
        let main_ok = working_calls(history).filter(|call| ended(history, *call) == Kind::Ok).count();
        let mut verdict = judge(&all, main_ok as u64, &by_f);
        let errors = errors_of(history, |_| true);
        // The errors of other functions do not say why one never succeeded. Nor does a refusal, which is an answer.
        let relevant = match verdict.validity {
            Validity::Unknown => &errors_of(history, |f| by_f.get(f).is_some_and(|tally| tally.ok == 0)),
            _ => &errors,
        };
        let cause = relevant.iter().find(|(error, _)| error != "refused").or(relevant.first());
        match (verdict.validity, cause) {
            (_, None) => {}
            (Validity::Unknown, Some((error, count))) => {
                verdict.why.push_str(&format!("; most common error ({count} times): {}", quoted(error)));
            }
            _ => {
                let most: Vec<String> = errors
                    .iter()
                    .take(2)
                    .map(|(error, count)| format!("{count} × {}", quoted(error)))
                    .collect();
                verdict.why.push_str(&format!("; most common errors: {}", most.join(", ")));
            }
        }
        verdict.figures = all.figures();
        if !errors.is_empty() {
            let most = errors.iter().take(ERRORS_MAX);
            let most: Vec<Json> =
                most.map(|(error, count)| json!({ "error": error, "count": count })).collect();
            verdict = verdict.with_figure("errors", most);
        }
        verdict = verdict.with_figure(figure::BY_F.name(), figures(&by_f));
        if !by_node.is_empty() {
            let nodes = self.placement.nodes.iter().zip(&by_node);
            let by_node: Map<_, _> =
                nodes.map(|(node, by_f)| (node.to_string(), node_figures(by_f))).collect_map();
            verdict = verdict.with_figure("by_node", by_node);
        }
        Ok(verdict)
    }
}

fn judge(all: &Tally, main_ok: u64, by_f: &BTreeMap<&str, Tally>) -> Verdict {
    if all.all() == 0 {
        return Verdict::new(NAME, Validity::Unknown, "no operations were invoked");
    }
    let never: Vec<&str> = by_f.iter().filter(|(_, tally)| tally.ok == 0).map(|(f, _)| *f).collect();
    match never.is_empty() {
        true => {
            // `evidence`, `availability` and `perf` count only the main phase; show their number too.
            let main =
                if main_ok < all.ok { format!(" ({main_ok} in the main phase)") } else { String::new() };
            let why = format!(
                "{} operations: {} ok{main}, {} failed, {} indeterminate",
                all.all(),
                all.ok,
                all.fail,
                all.info
            );
            Verdict::new(NAME, Validity::Valid, why)
        }
        false => {
            Verdict::new(NAME, Validity::Unknown, format!("no {} ever succeeded", never.join(" and no ")))
        }
    }
}

/// The errors of some functions with their numbers, the most common first, then in alphabetical order.
fn errors_of(history: &History, has_function: impl Fn(&str) -> bool) -> Vec<(String, usize)> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    let mut values: FxHashMap<&Value, usize> = FxHashMap::default();
    let completions = history
        .errors()
        .filter(|(at, _)| history.kind(*at) != Kind::Invoke && history.partner(*at).is_some())
        .filter(|(at, _)| has_function(&history.names()[usize::from(history.name_id(*at))]));
    completions.for_each(|(_, error)| *values.entry(error).or_default() += 1);
    for (error, count) in values {
        let error = match error.as_items() {
            Some([only]) => only,
            // Refusals have one cause. Counted by the value that each found, they would hide the other errors.
            Some([word, _found]) if word.as_text() == Some("refused") => word,
            _ => error,
        };
        let mut text = error_text(error);
        // The same holds for the detail of a PostgreSQL error, which names processes and transactions.
        text.truncate(text.find("; DETAIL: ").unwrap_or(text.len()));
        *counts.entry(text).or_default() += count;
    }
    let mut errors: Vec<(String, usize)> = counts.into_iter().collect();
    errors.order_by_key(|(_, count)| Reverse(*count));
    errors
}

fn figures(by_f: &BTreeMap<&str, Tally>) -> Map<String, Json> {
    by_f.iter().map(|(f, tally)| ((*f).to_owned(), tally.figures().into())).collect_map()
}

fn node_figures(by_f: &BTreeMap<&str, Tally>) -> Json {
    let mut all = Tally::default();
    by_f.values().for_each(|tally| all.merge(tally));
    let mut node = all.figures();
    node.insert("by_f".to_owned(), figures(by_f).into());
    node.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial::testing::{call, event, history};
    use elenchus_core::event::Kind;
    use elenchus_core::process::Process;
    use elenchus_core::value::Value;

    fn check(history: &History) -> Verdict {
        let stats = Stats::new(NodeId::numbered(2), 2);
        stats.check(history, &Budget::unlimited()).expect("a verdict")
    }

    #[test]
    fn operations_are_counted_by_function_and_by_node() {
        let events = [
            call(0, "read", 1, 2, Kind::Ok),
            call(1, "read", 3, 4, Kind::Fail),
            call(3, "write", 5, 6, Kind::Ok),
        ];
        let open = event(7, Process(0), Kind::Invoke, "write");
        let nemesis = event(8, Process::NEMESIS, Kind::Info, "kill");
        let verdict = check(&history(events.into_iter().flatten().chain([open, nemesis])));
        assert_eq!(verdict.validity, Validity::Valid);
        let figures = Json::from(verdict.figures);
        assert_eq!(figures["ok"], 2);
        assert_eq!(figures["info"], 1);
        assert_eq!(figures["by_f"]["read"]["fail"], 1);
        assert_eq!(figures["by_node"]["n2"]["by_f"]["write"]["ok"], 1);
        assert_eq!(figures["by_node"]["n1"]["info"], 1);
    }

    #[test]
    fn a_function_that_never_succeeded_is_named() {
        let events = [call(0, "read", 1, 2, Kind::Ok), call(1, "cas", 3, 4, Kind::Info)];
        let verdict = check(&history(events.into_iter().flatten()));
        assert_eq!((verdict.validity, verdict.why.as_str()), (Validity::Unknown, "no cas ever succeeded"));
    }

    #[test]
    fn the_most_common_error_is_named_if_a_function_never_succeeded() {
        let failed = |process: u32, error: &str| {
            let mut events = call(process, "cas", u64::from(process), u64::from(process) + 1, Kind::Fail);
            events[1].error = Some(Value::str(error));
            events
        };
        let events =
            [failed(0, "b"), failed(1, "no JSON: garbage"), failed(2, "no JSON: garbage"), failed(3, "a")];
        let verdict = check(&history(events.into_iter().flatten()));
        assert_eq!(verdict.why, "no cas ever succeeded; most common error (2 times): no JSON: garbage");
        let tied = [failed(0, "b"), failed(1, "a")];
        let verdict = check(&history(tied.into_iter().flatten()));
        assert!(verdict.why.ends_with("most common error (1 times): a"), "{}", verdict.why);
    }

    #[test]
    fn the_error_is_that_of_the_function_that_never_succeeded() {
        let failed = |process: u32, f: &str, error: &str| {
            let mut events = call(process, f, u64::from(process), u64::from(process) + 1, Kind::Fail);
            events[1].error = Some(Value::str(error));
            events
        };
        let events = [
            call(0, "submit", 0, 1, Kind::Ok),
            failed(1, "submit", "reset"),
            failed(2, "submit", "reset"),
            failed(3, "report", "busy"),
        ];
        let verdict = check(&history(events.into_iter().flatten()));
        assert_eq!(verdict.why, "no report ever succeeded; most common error (1 times): busy");
    }

    #[test]
    fn the_most_common_errors_are_counted() {
        let failed = |process: u32, error: &str| {
            let mut events = call(process, "read", u64::from(process), u64::from(process) + 1, Kind::Info);
            events[1].error = Some(Value::str(error));
            events
        };
        let long = "x".repeat(100);
        let events = [
            call(9, "read", 1, 2, Kind::Ok),
            failed(0, "reset"),
            failed(1, &long),
            failed(2, "reset"),
            failed(3, "zero"),
        ];
        let verdict = check(&history(events.into_iter().flatten()));
        let expected = format!(
            "5 operations: 1 ok, 0 failed, 4 indeterminate; most common errors: 2 × reset, 1 × `{long}`"
        );
        assert_eq!((verdict.validity, verdict.why), (Validity::Valid, expected));
        assert_eq!(verdict.figures["errors"][2], json!({ "error": "zero", "count": 1 }));
    }

    #[test]
    fn refusals_are_one_error_whatever_value_they_found() {
        let failed = |process: u32, error: Value| {
            let mut events = call(process, "cas", u64::from(process), u64::from(process) + 1, Kind::Fail);
            events[1].error = Some(error);
            events
        };
        let events = [
            call(9, "cas", 1, 2, Kind::Ok),
            failed(0, Value::vector([Value::str("refused"), Value::Int(1)])),
            failed(1, Value::vector([Value::str("refused"), Value::Int(2)])),
            failed(2, Value::vector([Value::str("refused")])),
            failed(3, Value::str("timeout")),
        ];
        let why = check(&history(events.into_iter().flatten())).why;
        assert!(why.ends_with("most common errors: 3 × refused, 1 × timeout"), "{why}");
    }

    #[test]
    fn an_empty_history_is_unknown() {
        assert_eq!(check(&history([])).validity, Validity::Unknown);
    }
}
