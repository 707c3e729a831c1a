//! The proof of an anomaly of transactions: one line for each dependency, and the graph.

use super::parts::{prose, px};
use crate::escape::shorten;
use crate::scale::{counted, counted_as};
use crate::transactions::TRANSACTIONS_MAX;
use crate::transactions::graph::{Graph, Ink, Point, Shape};
use elenchus_checkers::transactions::witness::{Dependency, DependencyKind, Witness, name};
use elenchus_core::verdict::Anomaly;
use maud::{Markup, html};
use std::collections::BTreeSet;

const REASON_CHARS_MAX: usize = 400;
/// How far a graph shrinks to fit the page before it scrolls.
const SCALE_MIN: f64 = 0.72;
/// How many cases are listed.
const CASES_MAX: usize = 8;

/// The dependencies as a list, or as one list for each case.
pub(super) fn lines(witness: &Witness) -> Markup {
    let cases = &witness.cases;
    html! {
        @for (at, case) in cases.iter().enumerate().take(CASES_MAX) {
            p {
                (if at == 0 { "If " } else if at + 1 < cases.len() { "Otherwise, if " } else { "Otherwise, " })
                (prose(&shorten(&case.condition, REASON_CHARS_MAX)))
                (if at == 0 { " (the case that is drawn):" } else { ":" })
            }
            (list(&case.dependencies))
        }
        @if cases.len() > CASES_MAX {
            p.soft { "All " (cases.len()) " cases are in " code { "verdicts.json" } "." }
        }
        @if cases.is_empty() {
            (list(&witness.dependencies))
            @if let Some(caveat) = &witness.caveat {
                p.capital { (shorten(caveat, REASON_CHARS_MAX)) "." }
            }
        }
    }
}

fn list(all: &[Dependency]) -> Markup {
    html! {
        @if !all.is_empty() {
            ul.dependencies aria-label="Dependencies" {
                @for edge in all.iter().take(TRANSACTIONS_MAX) {
                    li {
                        span.pair { (name(edge.from.transaction)) " → " (name(edge.to.transaction)) } " "
                        span class={ "kind " (class(Ink::Edge(edge.kind))) } { (edge.kind.name()) } " "
                        span.reason { (prose(&shorten(&edge.reason, REASON_CHARS_MAX))) "." }
                    }
                }
            }
        }
        @if all.len() > TRANSACTIONS_MAX {
            p.soft {
                "Another " (counted_as((all.len() - TRANSACTIONS_MAX) as u64, "dependency", "dependencies"))
                ", which " code { "anomaly.dot" } " shows, lead back to T1."
            }
        }
    }
}

/// The graph. Of its two layouts, the style sheet shows the one that fits the window.
pub(super) fn graph(anomaly: &Anomaly, witness: &Witness) -> Markup {
    let Some(tall) = Graph::tall(anomaly, witness) else { return html! {} };
    let kinds: BTreeSet<DependencyKind> = witness.dependencies.iter().map(|edge| edge.kind).collect();
    let label = format!(
        "{} with {}; the list of dependencies and the table of transactions have the same as text",
        counted(witness.transactions.len() as u64, "transaction"),
        counted_as(witness.dependencies.len() as u64, "dependency", "dependencies")
    );
    html! {
        figure.graph {
            div.scroll tabindex="0" role="group" aria-label="Graph of the anomaly" {
                @if let Some(wide) = Graph::wide(anomaly, witness) { (svg("wide", &label, &wide)) }
                (svg("tall", &label, &tall))
            }
            figcaption {
                @if kinds.is_empty() {
                    "Each box is a transaction, with its operations in order."
                } @else {
                    "An arrow points to the transaction that must take effect later."
                }
                @for kind in kinds {
                    " " b class=(class(Ink::Edge(kind))) { (kind.name()) } ": " (meaning(kind))
                }
            }
        }
    }
}

fn meaning(kind: DependencyKind) -> &'static str {
    match kind {
        DependencyKind::Ww => "from a write to a later write.",
        DependencyKind::Wr => "from a write to a read that saw it.",
        DependencyKind::Rw => "from a read to a write that it missed.",
        DependencyKind::Process => "to a later transaction of the same process.",
        _ => "from a commit to a transaction that began after it.",
    }
}

pub(super) fn svg(layout: &str, label: &str, graph: &Graph) -> Markup {
    let (width, height) = (format!("{:.0}", graph.width), format!("{:.0}", graph.height));
    html! {
        svg class=(layout) width=(width) height=(height) viewBox={ "0 0 " (width) " " (height) }
            style={ "min-width:" (px(graph.width * SCALE_MIN)) "px" } role="img" aria-label=(label)
        {
            @for (ink, one) in &graph.shapes { (shape(class(*ink), one)) }
        }
    }
}

fn shape(ink: &str, shape: &Shape) -> Markup {
    let list = |points: &[Point]| points.iter().map(|(x, y)| format!("{x:.1},{y:.1} ")).collect::<String>();
    let rect = |class: &str, from: &Point, until: &Point| {
        html! {
            rect class={ (class) " " (ink) } x=(px(from.0)) y=(px(from.1))
                width=(px(until.0 - from.0)) height=(px(until.1 - from.1)) {}
        }
    };
    html! {
        @match shape {
            Shape::Tint(from, until) => (rect("tint", from, until)),
            Shape::Frame(from, until) => (rect("frame", from, until)),
            Shape::Tag(from, until) => (rect("tag", from, until)),
            Shape::Line(points) => polyline class=(ink) points=(list(points)) {},
            Shape::Dashes(points) => polyline class=(ink) points=(list(points)) stroke-dasharray="6 4" {},
            Shape::Head(points) => polygon class=(ink) points=(list(points)) {},
            Shape::Dot((x, y)) => circle class=(ink) cx=(px(*x)) cy=(px(*y)) r="3.5" {},
            Shape::Text((x, y), text) => text class=(ink) x=(px(*x)) y=(px(y + 4.5)) { (text) },
            Shape::Name((x, y), text) => text class=(ink) x=(px(*x)) y=(px(y + 4.5)) font-weight="700" { (text) },
        }
    }
}

fn class(ink: Ink) -> &'static str {
    match ink {
        Ink::Text => "ink",
        Ink::Marked | Ink::Edge(DependencyKind::Rw) => "rw",
        Ink::Edge(DependencyKind::Ww) => "ww",
        Ink::Edge(DependencyKind::Wr) => "wr",
        Ink::Soft | Ink::Edge(_) => "soft",
    }
}
