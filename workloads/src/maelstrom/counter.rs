//! The checkers of `g-counter` and `pn-counter`.

use crate::recorded::{ANOMALIES_MAX, Op, Recorded, count, verdict};
use elenchus_core::figure;
use elenchus_core::verdict::{Validity, Verdict};

/// The most ranges of acceptable values. Only large indeterminate additions make many.
const RANGES_MAX: usize = 10_000;

/// The additions that did not fail, with their deltas.
fn additions<'r, 'h>(recorded: &'r Recorded<'h>) -> impl Iterator<Item = (&'r Op<'h>, i64)> {
    let additions = recorded.ops.iter().filter(|op| op.call.f == "add" && !op.has_failed());
    additions.filter_map(|op| Some((op, op.call.value.as_int()?)))
}

/// The successful reads, with their values.
fn reads<'r, 'h>(recorded: &'r Recorded<'h>) -> impl Iterator<Item = (&'r Op<'h>, Option<i64>)> {
    recorded.reads().map(|(read, done)| (read, done.value.as_int()))
}

fn shown(value: Option<i64>) -> String {
    value.map_or("no 64-bit integer".into(), |value| value.to_string())
}

/// The closed ranges of `sum` plus any subset of `deltas`; `None` if there are too many.
fn acceptable(sum: i64, deltas: &[i64]) -> Option<Vec<[i64; 2]>> {
    let mut ranges = vec![[sum, sum]];
    for delta in deltas {
        ranges.extend_from_within(..);
        let half = ranges.len() / 2;
        ranges[half..].iter_mut().flatten().for_each(|end| *end = end.saturating_add(*delta));
        ranges.sort_unstable();
        ranges.dedup_by(|next, kept| {
            let touches = next[0] <= kept[1].saturating_add(1);
            kept[1] = if touches { kept[1].max(next[1]) } else { kept[1] };
            touches
        });
        if ranges.len() > RANGES_MAX {
            return None;
        }
    }
    Some(ranges)
}

/// Maelstrom's rule: every final read is the sum of the acknowledged additions and of some indeterminate ones.
pub(super) fn sum(name: &str, recorded: &Recorded<'_>) -> Verdict {
    let (certain, open): (Vec<_>, Vec<_>) = additions(recorded).partition(|(op, _)| op.ok().is_some());
    let sum = certain.iter().fold(0, |sum: i64, (_, delta)| sum.saturating_add(*delta));
    let open: Vec<i64> = open.into_iter().map(|(_, delta)| delta).collect();
    let Some(ranges) = acceptable(sum, &open) else {
        return Verdict::new(name, Validity::Unknown, "the indeterminate additions allow too many sums");
    };
    let finals: Vec<_> = reads(recorded).filter(|(read, _)| read.is_final).collect();
    let is_acceptable = |value: i64| ranges.iter().any(|[low, high]| (*low..=*high).contains(&value));
    let wrong: Vec<_> = finals.iter().filter(|(_, value)| !value.is_some_and(is_acceptable)).collect();
    let mut expected = format!("{sum}, the sum of {}", count(certain.len(), "acknowledged addition"));
    if !open.is_empty() {
        let (low, high) = (ranges[0][0], ranges[ranges.len() - 1][1]);
        expected +=
            &format!(", plus any of {} (between {low} and {high})", count(open.len(), "indeterminate one"));
    }
    let anomalies = wrong.iter().take(ANOMALIES_MAX).map(|(read, value)| {
        let sentence = format!(
            "the final read of {} returned {}; expected {expected}",
            recorded.node(read),
            shown(*value)
        );
        recorded.anomaly("wrong-sum", sentence, &[read])
    });
    let otherwise = match finals.len() {
        0 => Err("no final read succeeded, so nothing was checked".into()),
        _ if !recorded.has_update() => Err("no addition succeeded, so nothing was checked".into()),
        reads => Ok(format!("{} returned {expected}", count(reads, "final read"))),
    };
    let mut verdict = verdict(name, anomalies.collect(), wrong.len(), otherwise);
    if verdict.validity == Validity::Unknown {
        verdict = verdict.with(figure::REASON, figure::Reason::NothingChecked);
    }
    verdict
        .with_figure("final_reads", finals.iter().map(|(_, value)| *value).collect::<Vec<_>>())
        .with_figure("acceptable", serde_json::json!(ranges))
}

/// All final reads agree, and every read is within reach of the additions that were invoked before its end.
pub(super) fn replicas(name: &str, recorded: &Recorded<'_>) -> Verdict {
    // After each addition: its invocation, and the least and the greatest possible value.
    let mut bounds = vec![(0, 0_i64, 0_i64)];
    for (op, delta) in additions(recorded) {
        let (_, low, high) = bounds[bounds.len() - 1];
        bounds.push((op.call.index, low.saturating_add(delta.min(0)), high.saturating_add(delta.max(0))));
    }
    let mut anomalies = Vec::new();
    let finals: Vec<_> = reads(recorded).filter(|(read, _)| read.is_final).collect();
    if let Some([(one, first), (other, second)]) = finals.windows(2).find(|pair| pair[0].1 != pair[1].1) {
        let (nodes, values) = ([one, other].map(|read| recorded.node(read)), [shown(*first), shown(*second)]);
        let sentence = format!(
            "the final read of {} returned {}, and that of {} {}",
            nodes[0], values[0], nodes[1], values[1]
        );
        anomalies.push(recorded.anomaly("no-convergence", sentence, &[one, other]));
    }
    let mut total = anomalies.len();
    for (read, done) in recorded.reads() {
        let (_, low, high) = bounds[bounds.partition_point(|(call, ..)| *call <= done.index) - 1];
        let value = done.value.as_int();
        if value.is_some_and(|value| (low..=high).contains(&value)) {
            continue;
        }
        total += 1;
        if anomalies.len() < ANOMALIES_MAX {
            let (node, value) = (recorded.node(read), shown(value));
            let sentence =
                format!("{node} returned {value}, but the additions so far allow only {low} to {high}");
            anomalies.push(recorded.anomaly("unexpected-value", sentence, &[read]));
        }
    }
    let otherwise = match (finals.len(), &recorded.silent_nodes()[..]) {
        (0, []) => Err("the history ends before the final reads".into()),
        (reads, []) => Ok(format!("{} with the same value", count(reads, "final read"))),
        (_, silent) => Err(format!("no final read succeeded on {}", silent.join(", "))),
    };
    verdict(name, anomalies, total, otherwise)
}
