//! The cycle of an anomaly of transactions, as a graph: an arrow leads to the transaction that must come later.

use super::put;
use crate::escape::{esc, shorten};
use elenchus_core::verdict::Verdict;
use serde_json::Value;
use std::f64::consts::TAU;

/// A link of a cycle: from, to, and why.
type Link = (String, String, String);

/// Larger cycles are described in the sentence only.
const LINKS_MAX: usize = 12;
const RADIUS: f64 = 20.0;
const NAME_CHARS_MAX: usize = 20;

/// The links of the cycle that a verdict has for a class of anomalies.
pub(super) fn links(verdicts: &[Verdict], checker: &str, class: &str) -> Vec<Link> {
    let verdict = verdicts.iter().find(|verdict| verdict.checker == checker);
    let cycles = verdict.and_then(|verdict| verdict.figures.get("cycles")).and_then(Value::as_array);
    let cycle = cycles.into_iter().flatten().find(|cycle| cycle["class"] == class);
    let word = |value: &Value| value.as_str().map(|word| shorten(word, NAME_CHARS_MAX));
    let link = |link: &Value| Some((word(&link[0])?, word(&link[1])?, word(&link[2])?));
    let links = cycle.and_then(|cycle| cycle["links"].as_array());
    links.into_iter().flatten().map(link).collect::<Option<_>>().unwrap_or_default()
}

/// Draws a cycle.
pub(super) fn render(out: &mut String, number: usize, links: &[Link]) {
    let count = links.len();
    if !(2..=LINKS_MAX).contains(&count) {
        return;
    }
    let radius = if count == 2 { 95.0 } else { 60.0 + 22.0 * count as f64 };
    let (width, height) = (2.0 * radius + 260.0, 2.0 * radius + 70.0);
    let centre = (width / 2.0, height / 2.0);
    let place = |at: usize| {
        // Two transactions stand beside each other.
        let turn = TAU * (at as f64 / count as f64 - if count == 2 { 0.5 } else { 0.25 });
        (centre.0 + radius * turn.cos(), centre.1 + radius * turn.sin())
    };
    put!(
        out,
        "<figure class=\"scene\">\n<div class=\"scroll\"><svg class=\"cycle\" width=\"{width:.0}\" height=\"{height:.0}\" \
         viewBox=\"0 0 {width:.0} {height:.0}\" role=\"img\" aria-labelledby=\"cycle-title-{number}\">\n\
         <title id=\"cycle-title-{number}\">{count} transactions, each of which must precede the next</title>\n\
         <defs><marker id=\"arrow-{number}\" viewBox=\"0 0 8 8\" refX=\"7\" refY=\"4\" markerWidth=\"8\" markerHeight=\"8\" \
         orient=\"auto-start-reverse\"><path d=\"M0 0L8 4L0 8z\"/></marker></defs>\n"
    );
    for (at, (_, _, why)) in links.iter().enumerate() {
        let (from, to) = (place(at), place((at + 1) % count));
        let (dx, dy) = (to.0 - from.0, to.1 - from.1);
        let length = dx.hypot(dy).max(1.0);
        let (ux, uy) = (dx / length, dy / length);
        // Each arrow bends outwards, so that two between the same transactions stay apart.
        let bend = if count == 2 { 46.0 } else { 14.0 };
        let middle = ((from.0 + to.0) / 2.0 + uy * bend, (from.1 + to.1) / 2.0 - ux * bend);
        let start = (from.0 + ux * RADIUS, from.1 + uy * RADIUS);
        let end = (to.0 - ux * (RADIUS + 3.0), to.1 - uy * (RADIUS + 3.0));
        put!(
            out,
            "<path class=\"link\" d=\"M{:.1} {:.1}Q{:.1} {:.1} {:.1} {:.1}\" marker-end=\"url(#arrow-{number})\"/>\
             <text x=\"{:.1}\" y=\"{:.1}\" text-anchor=\"middle\">{}</text>\n",
            start.0,
            start.1,
            middle.0 + uy * bend,
            middle.1 - ux * bend,
            end.0,
            end.1,
            middle.0 + uy * 12.0,
            middle.1 - ux * 12.0 + 4.0,
            esc(why)
        );
    }
    for (at, (name, _, _)) in links.iter().enumerate() {
        let (x, y) = place(at);
        put!(
            out,
            "<circle cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"{RADIUS}\"/><text class=\"name\" x=\"{x:.1}\" y=\"{:.1}\" \
             text-anchor=\"middle\">{}</text>\n",
            y + 4.5,
            esc(name)
        );
    }
    put!(
        out,
        "</svg></div>\n<figcaption>Each arrow leads to a transaction that must take effect later. No order suits all of \
         them.</figcaption>\n</figure>\n"
    );
}
