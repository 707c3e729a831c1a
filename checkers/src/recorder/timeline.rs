//! A counterexample as text: one line for each operation, with a bar from its call to its return.

use elenchus_core::event::Index;
use elenchus_core::verdict::{Exhibit, Verdict};

/// The bars of few operations are stretched up to this width.
const WIDTH: usize = 36;
/// The most characters of an operation that are shown. The saved history has them all.
const TEXT_MAX: usize = 200;

/// A verdict, with the timeline of its first anomaly.
pub(super) fn with_verdict(verdict: &Verdict) -> String {
    let headline = Verdict::new(&verdict.checker, verdict.validity, &verdict.why);
    match verdict.anomalies.first() {
        Some(anomaly) => format!("{headline}\n{}", draw(&anomaly.operations)),
        None => headline.to_string(),
    }
}

/// Columns are the order of events, not their times. A bar that ends in `>` is indeterminate.
fn draw(operations: &[Exhibit]) -> String {
    let mut events: Vec<Index> =
        operations.iter().flat_map(|it| it.done.into_iter().chain([it.call])).collect();
    events.sort_unstable();
    let scale = (WIDTH / events.len().max(1)).clamp(1, 4);
    let column = |event: Index| scale * events.partition_point(|other| *other < event);
    let width = column(Index::MAX) + 1;
    let line = |Exhibit { process, call, done, text, guilty, .. }: &Exhibit| {
        let start = column(*call);
        let length = column(done.unwrap_or(Index::MAX)).saturating_sub(start + 1);
        let end = if done.is_some() { '|' } else { '>' };
        let bar = format!("{}|{}{end}", " ".repeat(start), "-".repeat(length));
        let mark = if *guilty { '→' } else { ' ' };
        format!("  {mark} process {process:<3} {bar:<width$} {}", printable(text))
    };
    operations.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// Recorded text, which must neither control the terminal nor fill it.
pub(super) fn printable(text: &str) -> String {
    let mut shown = String::new();
    for (count, character) in text.chars().enumerate() {
        match character {
            _ if count == TEXT_MAX => return shown + "…",
            control if control.is_control() => shown.extend(control.escape_debug()),
            other => shown.push(other),
        }
    }
    shown
}
