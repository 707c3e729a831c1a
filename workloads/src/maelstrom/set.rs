//! The checkers of `broadcast` and `g-set`.
//!
//! An element is *known* from its acknowledgement, or from the first reply that has it. As in Maelstrom, the
//! read that was invoked last decides whether it is *stable* or *lost*, whichever node answered it. Its *stable
//! latency* is the time from when it was known to the invocation of the last read that lacks it.

use crate::recorded::{ANOMALIES_MAX, Completion, Op, Recorded, count, distinct, json, verdict};
use elenchus_core::figure;
use elenchus_core::plain::to_json;
use elenchus_core::sorting::{CollectMap, OrderBy};
use elenchus_core::value::Value;
use elenchus_core::verdict::{Anomaly, Verdict};
use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::{Map, Value as Json};
use std::collections::{BTreeMap, BTreeSet};

struct Element<'r, 'h> {
    add: &'r Op<'h>,
    /// The first completion that shows it.
    known: Option<&'r Completion<'h>>,
    /// The last successful read that lacks it.
    absent: Option<&'r Op<'h>>,
    /// Whether the last successful read has it.
    is_stable: bool,
}

impl Element<'_, '_> {
    fn value(&self) -> &Value {
        self.add.call.value
    }

    fn is_known_before(&self, read: &Op<'_>) -> bool {
        self.known.is_some_and(|known| known.index < read.call.index)
    }

    fn is_lost(&self) -> bool {
        !self.is_stable && self.absent.is_some_and(|read| self.is_known_before(read))
    }

    fn latency_ms(&self) -> u64 {
        let both = self.absent.zip(self.known);
        both.map_or(0, |(read, known)| read.call.time.since(known.time).as_millis() as u64)
    }
}

fn elements<'r, 'h>(recorded: &'r Recorded<'h>) -> Vec<Element<'r, 'h>> {
    let (mut elements, mut positions) = (Vec::<Element<'_, '_>>::new(), FxHashMap::default());
    for add in recorded.ops.iter().filter(|op| op.call.f != "read") {
        let element = Element { add, known: add.ok(), absent: None, is_stable: false };
        // A recorded history may add an element again.
        let at = *positions.entry(add.call.value).or_insert(elements.len());
        match elements.get_mut(at) {
            None => elements.push(element),
            Some(earlier) if earlier.known.is_none() && !add.has_failed() => *earlier = element,
            Some(_) => {}
        }
    }
    // The elements that all reads so far have, and the latest of those reads that has each element.
    let (mut everywhere, mut seen_in): (Vec<usize>, _) =
        ((0..elements.len()).collect(), vec![usize::MAX; elements.len()]);
    for (nth, (read, done)) in recorded.reads().rev().enumerate() {
        for at in recorded.contents(done).iter().filter_map(|value| positions.get(value).copied()) {
            let element = &mut elements[at];
            seen_in[at] = nth;
            element.is_stable |= nth == 0;
            if element.known.is_none_or(|known| done.index < known.index) {
                element.known = Some(done);
            }
        }
        for at in everywhere.extract_if(.., |at| seen_in[*at] != nth) {
            elements[at].absent = Some(read);
        }
    }
    elements
}

/// Says which nodes lack an element in their last read.
fn lost(recorded: &Recorded<'_>, element: &Element<'_, '_>, class: &str, read: &Op<'_>) -> Anomaly {
    let later = recorded.reads().filter(|(read, _)| element.is_known_before(read));
    let last: BTreeMap<String, _> =
        later.map(|(read, done)| (recorded.node(read), (read, done))).collect_map();
    let nodes = |has: bool| {
        let nodes =
            last.iter().filter(|(_, (_, done))| recorded.contents(done).contains(element.value()) == has);
        distinct(nodes.map(|(node, _)| node.clone()))
    };
    let (having, lacking) = (nodes(true), nodes(false));
    let how = if element.add.ok().is_some() { "acknowledged" } else { "was sent" };
    let (node, value, time) = (recorded.node(element.add), json(element.value()), element.add.call.time);
    let mut sentence = format!(
        "{node} {how} {value} at {time}, but it is missing from the last read of {}",
        lacking.join(", ")
    );
    sentence += &match &having[..] {
        [] => "; no node has it".to_owned(),
        [one] => format!("; only {one} has it"),
        _ => format!("; {} have it", having.join(", ")),
    };
    recorded.anomaly(class, sentence, &[element.add, read])
}

fn listed<'e>(elements: impl IntoIterator<Item = &'e Value>) -> Vec<Json> {
    elements.into_iter().filter_map(|value| to_json(value).ok()).collect()
}

/// Maelstrom's rule: the last read has every element that was known before it.
pub(super) fn stability(name: &str, recorded: &Recorded<'_>) -> Verdict {
    let elements = elements(recorded);
    let (stable, others): (Vec<_>, Vec<_>) = elements.iter().partition(|element| element.is_stable);
    let (missing, never_read): (Vec<_>, Vec<_>) = others.into_iter().partition(|element| element.is_lost());
    let mut stale: Vec<_> = stable.iter().copied().filter(|element| element.latency_ms() > 0).collect();
    let mut latencies: Vec<u64> = stable.iter().map(|element| element.latency_ms()).collect();
    latencies.sort_unstable();
    let quantile = |q: f64| latencies[((q * latencies.len() as f64) as usize).min(latencies.len() - 1)];
    let otherwise = match stable.len() {
        _ if !recorded.has_final_phase() => Err("the history ends before the final reads".into()),
        0 => Err("the last read has no element, so nothing was checked".into()),
        all => Ok(format!(
            "the last read has all {}; stable latency: median {} ms, maximum {} ms",
            count(all, "value"),
            quantile(0.5),
            quantile(1.0)
        )),
    };
    // Until the final reads, a missing element may still be on its way.
    let shown = missing.iter().filter(|_| recorded.has_final_phase()).take(ANOMALIES_MAX);
    let anomalies = shown.filter_map(|element| Some(lost(recorded, element, "lost-value", element.absent?)));
    let mut verdict = verdict(name, anomalies.collect(), missing.len(), otherwise)
        .with_figure("attempt_count", elements.len())
        .with_figure("stable_count", stable.len())
        .with_figure("duplicated_count", 0)
        .with_figure("duplicated", Map::new());
    for (figure, elements) in [("lost", &missing), ("never_read", &never_read), ("stale", &stale)] {
        verdict = verdict
            .with_figure(figure, listed(elements.iter().map(|element| element.value())))
            .with_figure(&format!("{figure}_count"), elements.len());
    }
    if !latencies.is_empty() {
        let quantiles = [0.0, 0.5, 0.95, 0.99, 1.0].map(|q| (q.to_string(), quantile(q).into()));
        verdict = verdict.with(figure::STABLE_LATENCIES, Map::from_iter(quantiles));
    }
    stale.order_by_key(|element| std::cmp::Reverse(element.latency_ms()));
    let worst = stale.iter().take(ANOMALIES_MAX).map(|element| {
        serde_json::json!({ "element": to_json(element.value()).ok(), "stable_latency": element.latency_ms() })
    });
    let verdict = verdict.with_figure("worst_stale", worst.collect::<Vec<_>>());
    with_element(verdict, missing.first().map(|element| element.value()))
}

fn with_element(verdict: Verdict, element: Option<&Value>) -> Verdict {
    match element.and_then(|element| to_json(element).ok()) {
        Some(element) => verdict.with(figure::ELEMENT, element),
        None => verdict,
    }
}

/// The final read of every node has every known element, and no read has one that was never added.
pub(super) fn replicas(name: &str, recorded: &Recorded<'_>) -> Verdict {
    let elements = elements(recorded);
    let finals = || recorded.reads().filter(|(read, _)| read.is_final);
    let mut missing = BTreeMap::new();
    for (read, done) in finals() {
        let contents: BTreeSet<Value> = recorded.contents(done).into_iter().collect();
        let is_missing = |element: &Element<'_, '_>| {
            element.known.is_some_and(|known| known.index < read.call.index)
                && !contents.contains(element.value())
        };
        missing
            .extend(elements.iter().enumerate().filter(|(_, one)| is_missing(one)).map(|(at, _)| (at, read)));
    }
    let possible = elements.iter().filter(|element| !element.add.has_failed());
    let possible: FxHashSet<&Value> = possible.map(Element::value).collect();
    let mut invented = BTreeMap::new();
    for (read, done) in recorded.reads().rev() {
        invented.extend(
            recorded
                .contents(done)
                .into_iter()
                .filter(|value| !possible.contains(value))
                .map(|value| (value, read)),
        );
    }
    let unconverged = missing.iter().map(|(at, read)| lost(recorded, &elements[*at], "no-convergence", read));
    let unexpected = invented.iter().map(|(value, read)| {
        let sentence = format!("{} returned `{}`, which no client added", recorded.node(read), json(value));
        recorded.anomaly("unexpected-value", sentence, &[read])
    });
    let otherwise = match (finals().count(), &recorded.silent_nodes()[..]) {
        (0, []) => Err("the history ends before the final reads".into()),
        _ if !recorded.has_update() => Err("no value was acknowledged, so nothing was checked".into()),
        (reads, []) => Ok(format!("{} with every acknowledged value", count(reads, "final read"))),
        (_, silent) => Err(format!("no final read succeeded on {}", silent.join(", "))),
    };
    let anomalies = unconverged.take(ANOMALIES_MAX).chain(unexpected.take(ANOMALIES_MAX)).collect();
    let verdict = verdict(name, anomalies, missing.len() + invented.len(), otherwise);
    with_element(verdict, missing.keys().next().map(|at| elements[*at].value()))
}
