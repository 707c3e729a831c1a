//! A Lamport diagram of a few messages, as SVG. Each send and each receipt has a row, and time runs downwards.

use crate::run::testbed::maelstrom::record::{DELIVERED, LoggedMessage, beginning};
use elenchus_core::sorting::OrderBy;
use maud::html;

const ROW: usize = 17;
const TOP: usize = 64;
const LEFT: usize = 110;
const TEXT_WIDTH: usize = 760;
const BODY_MAX: usize = 90;
/// All clients share one lane.
const CLIENTS: &str = "clients";

pub(super) struct Shown {
    pub message: LoggedMessage<String>,
    /// Whether it belongs to an operation of the anomaly.
    pub is_evidence: bool,
}

pub(super) fn is_client(name: &str) -> bool {
    name.strip_prefix('c').is_some_and(|number| number.parse::<u64>().is_ok())
}

fn lane(name: &str) -> &str {
    if is_client(name) { CLIENTS } else { name }
}

pub(super) fn render(title: &str, shown: &[Shown]) -> String {
    let messages = || shown.iter().map(|one| &one.message);
    let mut lanes: Vec<&str> =
        messages().flat_map(|message| [lane(&message.from), lane(&message.to)]).collect();
    lanes.order_by_key(|name| (*name != CLIENTS, name.len(), *name));
    lanes.dedup();
    let gap = if lanes.len() > 12 { 32 } else { 52 };
    let mut rows: Vec<_> = messages().flat_map(|one| [(one.sent, one.id), (one.ended, one.id)]).collect();
    rows.sort_unstable();
    rows.dedup();
    let x = |name: &str| LEFT + gap * lanes.iter().position(|other| *other == lane(name)).unwrap_or(0);
    let y = |event| TOP + ROW * rows.partition_point(|row| *row < event);
    let (text_x, height) = (LEFT + gap * lanes.len(), TOP + ROW * rows.len());
    let colours = [("plain", "#555"), ("evidence", "#0b57d0"), ("dropped", "#c5221f")];
    let svg = html! {
        svg xmlns="http://www.w3.org/2000/svg" width=(text_x + TEXT_WIDTH) height=(height)
            font-family="monospace" font-size="11" {
            rect width="100%" height="100%" fill="white" {}
            @for (name, colour) in colours {
                marker id=(name) viewBox="0 0 8 8" refX="8" refY="4" markerWidth="7" markerHeight="7" orient="auto" {
                    path d="M0 0 8 4 0 8z" fill=(colour) {}
                }
            }
            text x="8" y="18" font-size="12" { (title) }
            @for name in &lanes {
                text x=(x(name)) y=(TOP - 22) text-anchor="middle" font-weight="bold" { (name) }
                line x1=(x(name)) x2=(x(name)) y1=(TOP - 14) y2=(height) stroke="#ccc" {}
            }
            @for Shown { message, is_evidence } in shown {
                @let is_dropped = message.fate != DELIVERED;
                @let (marker, colour) = colours[if is_dropped { 2 } else { usize::from(*is_evidence) }];
                @let (x1, y1) = (x(&message.from), y((message.sent, message.id)));
                @let (x2, y2) = (x(&message.to), y((message.ended, message.id)));
                @let body = message.body.replace(|c: char| c.is_control() || c >= '\u{fffe}', " ");
                g fill=(colour) font-weight=[is_evidence.then_some("bold")] {
                    title { (body) }
                    text x="8" y=(y1 + 4) { (message.sent) }
                    circle cx=(x1) cy=(y1) r="2" {}
                    line x1=(x1) y1=(y1) x2=(x2) y2=(y2) stroke=(colour)
                        stroke-dasharray=[is_dropped.then_some("4 3")]
                        marker-end=[(!is_dropped).then(|| format!("url(#{marker})"))] {}
                    @if is_dropped {
                        text x=(x2) y=(y2 + 5) text-anchor="middle" font-size="16" { "×" }
                    }
                    text x=(text_x) y=(y1 + 4) {
                        (message.from) " → " (message.to) " "
                        @if is_dropped { "(dropped: " (message.fate) ") " }
                        (beginning(&body, BODY_MAX))
                        @if body.len() > BODY_MAX { "…" }
                    }
                }
            }
        }
    };
    svg.into_string()
}
