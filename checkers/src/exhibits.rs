//! Selects and formats what is shown as evidence.

use elenchus_core::event::Index;
use elenchus_core::operation::Operation;
use elenchus_core::sorting::OrderBy;
use std::time::Duration;

/// The `count` operations nearest to `centre` in the log, in the order of their calls.
pub(crate) fn nearest<'h, O, R>(
    operations: &[&'h Operation<O, R>],
    centre: &Operation<O, R>,
    count: usize,
) -> Vec<&'h Operation<O, R>> {
    let intervals: Vec<_> = operations.iter().map(|operation| (operation.call, operation.done)).collect();
    nearest_intervals(&intervals, (centre.call, centre.done), count)
        .into_iter()
        .map(|at| operations[at])
        .collect()
}

/// A text without its middle, if it has more than `chars_max` characters.
pub(crate) fn without_middle(text: &str, chars_max: usize) -> String {
    let count = text.chars().count();
    if count <= chars_max {
        return text.into();
    }
    let half = chars_max / 2;
    text.chars().take(half).chain(['…']).chain(text.chars().skip(count - half)).collect()
}

/// As [`nearest`], for calls and returns, as indices. It is compiled once for all models.
pub(crate) fn nearest_intervals(
    intervals: &[(Index, Index)],
    centre: (Index, Index),
    count: usize,
) -> Vec<usize> {
    let distance = |(call, done): &(Index, Index)| {
        let (before, after) = (centre.0.saturating_sub(*done), call.saturating_sub(centre.1));
        // Of the operations that overlap it, those called last are the most relevant.
        u64::from(before.max(after)) << 32 | u64::from(centre.0.abs_diff(*call))
    };
    let mut near = match count < intervals.len() {
        true => smallest(&intervals.iter().map(distance).collect::<Vec<_>>(), count),
        false => (0..intervals.len()).collect(),
    };
    near.order_by_key(|at| intervals[*at].0);
    near
}

/// The indices of the `count` smallest numbers, of which there are more.
fn smallest(numbers: &[u64], count: usize) -> Vec<usize> {
    let mut places: Vec<usize> = (0..numbers.len()).collect();
    places.select_nth_unstable_by_key(count, |at| numbers[*at]);
    places.truncate(count);
    places
}

/// `1 key`, `2 keys`.
pub(crate) fn count(n: usize, noun: &str) -> String {
    if n == 1 { format!("1 {noun}") } else { format!("{n} {noun}s") }
}

/// A readable duration: `1.20 s`, `34 ms`, `120 µs`.
pub(crate) fn span(duration: Duration) -> String {
    match duration.as_nanos() {
        1..1_000 => format!("{} ns", duration.as_nanos()),
        0..1_000_000 => format!("{} µs", duration.as_micros()),
        1_000_000..1_000_000_000 => format!("{} ms", duration.as_millis()),
        _ => format!("{:.2} s", duration.as_secs_f64()),
    }
}
