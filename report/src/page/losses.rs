//! The messages that are missing from a queue or a log: when they were sent, and their ranges by node.

use super::charts::{labels, leader_entry, place, plot, x, y};
use super::parts::{fault_entries, legend_entry};
use crate::content::Content;
use crate::escape::shorten;
use crate::scale::count;
use elenchus_checkers::losses::{By, Losses};
use maud::{Markup, html};

/// The ranges that the table lists for each node.
const RANGES_MAX: usize = 20;
/// The bars of the other messages are lower, so that colour is not the only difference.
pub(crate) const SURVIVED_HEIGHT: f64 = 0.35;

pub(crate) fn title(losses: &Losses) -> &'static str {
    match losses.by {
        By::Partition => "Missing messages, by partition and time of sending",
        By::Reader => "Messages that each node lacks, by the time they were sent",
        By::Publisher => "Lost messages, by the node and the time of their publishing",
    }
}

/// The middle of a node's lane, from 0 (bottom) to 1, and half of the height of its bars.
pub(crate) fn lane(losses: &Losses, row: usize) -> (f64, f64) {
    let rows = losses.rows.len() as f64;
    (1.0 - (row as f64 + 0.5) / rows, 0.22 / rows)
}

pub fn render(content: &Content) -> Markup {
    let Some(losses) = content.losses() else { return html! {} };
    let lanes = || losses.rows.iter().enumerate().map(|(at, row)| (lane(&losses, at), row));
    let bars = html! {
        @for ((middle, half), row) in lanes() {
            line.grid x1="0" x2="1000" y1=(y(middle)) y2=(y(middle)) {}
            @for (periods, half, class) in [(&row.survived, half * SURVIVED_HEIGHT, "d-ok"), (&row.periods, half, "d-guilty")] {
                @for (from, until) in periods {
                    @let (from, until) = (place(content, from.0), place(content, until.0));
                    rect class=(class) x=(x(from)) y=(y(middle + half)) width=(x((until - from).max(0.002)))
                        height=(format!("{:.2}", 200.0 * half)) {}
                }
            }
        }
    };
    let names = labels(lanes().map(|((middle, _), row)| (middle, shorten(&row.node, 8))));
    html! {
        section #losses {
            h2 { "Missing messages" }
            figure.chart {
                h3 { (title(&losses)) }
                ul.legend {
                    (legend_entry(html! { rect.d-guilty width="18" height="12" {} }, "missing"))
                    (legend_entry(html! { rect.d-ok y="4" width="18" height="4" {} }, "not missing"))
                    (fault_entries(&content.fault_kinds()))
                    (leader_entry(content))
                }
                (plot(content, false, bars, names))
            }
            div.scroll tabindex="0" role="group" aria-label="Missing messages" {
                table {
                    thead { tr { th { @if losses.by == By::Partition { "partition" } @else { "node" } } th.n { "missing" } th.n { "of" } th { "messages" } } }
                    tbody {
                        @for row in &losses.rows {
                            tr {
                                th { (row.node) }
                                td.n { (count(row.missing as u64)) }
                                td.n { (count(row.expected as u64)) }
                                td { (row.listed(RANGES_MAX)) }
                            }
                        }
                    }
                }
            }
        }
    }
}
