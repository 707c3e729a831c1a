//! The classes of anomalies with their counts, and the diagram of the isolation levels.

use super::parts::{prose, table};
use crate::content::Content;
use crate::escape::shorten;
use crate::scale::count;
use crate::transactions::classes::Class;
use crate::transactions::levels::{Cell, Levels, Status, arrows, cells};
use crate::transactions::vendors::VENDOR_LEVELS;
use elenchus_checkers::anomaly_name;
use elenchus_checkers::transactions::named;
use maud::{Markup, html};

const NOTE_CHARS_MAX: usize = 600;

/// The section, if isolation levels were checked.
pub fn render(content: &Content) -> Markup {
    let Some(isolation) = &content.isolation else { return html! {} };
    html! {
        section #isolation {
            h2 { "Isolation" }
            @if !isolation.classes.is_empty() {
                (classes(&isolation.classes, content))
            }
            h3 { "Levels" }
            @for note in &isolation.notes {
                p.note { (prose(&shorten(note, NOTE_CHARS_MAX))) }
            }
            (diagram(&isolation.levels))
            (vendors(&isolation.levels))
        }
    }
}

fn classes(classes: &[Class], content: &Content) -> Markup {
    let columns = [("anomaly", false), ("found", true), ("rules out", false), ("meaning", false)];
    let rows = html! {
        @for class in classes {
            @let name = shorten(&anomaly_name(&class.name), 80);
            tr {
                th scope="row" {
                    @match content.anomalies.iter().position(|shown| shown.anomaly.class == class.name) {
                        Some(number) => a href={ "#anomaly-" (number) } { (name) },
                        None => (name),
                    }
                    @if class.is_allowed { " " span.soft { "(allowed)" } }
                }
                td.n { (count(class.count)) }
                td { (class.rules_out.join(", ")) }
                td.wide { (class.meaning) }
            }
        }
    };
    html! {
        (table(Some("classes"), None, &columns, rows))
        p.soft.small {
            "Links lead to the simplest example. The history may have more anomalies: only the shortest cycles \
             of a class are counted, and a severe class can hide milder ones."
        }
    }
}

/// A grid in which the levels take the odd rows and columns, and the arrows those between them.
fn diagram(levels: &Levels) -> Markup {
    let area = |one: Cell, other: Cell| {
        let span = |a: usize, b: usize| {
            if a == b { (2 * a + 1, 2 * a + 2) } else { (2 * a.min(b) + 2, 2 * a.max(b) + 1) }
        };
        let ((top, bottom), (left, right)) = (span(one.row, other.row), span(one.column, other.column));
        format!("grid-area:{top}/{left}/{bottom}/{right}")
    };
    let arrow = |from: Cell, to: Cell| match (from.row < to.row, from.column < to.column) {
        (true, true) => {
            ("right branch", format!("grid-area:{}/{}/span 1/span 2", 2 * to.row + 1, 2 * from.column + 1))
        }
        (true, false) => ("down", area(from, to)),
        (false, true) => ("right", area(from, to)),
        (false, false) => ("left", area(from, to)),
    };
    html! {
        figure #levels {
            div.levels role="list" aria-label="Isolation levels" {
                @for cell in cells() {
                    @let (level, status) = (cell.level, levels.status(cell.level));
                    @let is_requested = levels.requested.contains(&level);
                    div class={ "level " (class(status)) @if is_requested { " requested" } } role="listitem"
                        data-level=(level.name) style=(area(cell, cell))
                    {
                        span { (level.name) } " "
                        small { (self::status(status)) @if is_requested { ", requested" } }
                    }
                }
                @for (from, to) in arrows() {
                    @let (direction, place) = arrow(from, to);
                    span class={ "arrow " (direction) } style=(place) aria-hidden="true" {}
                }
            }
            figcaption {
                "An arrow points from a level to a weaker one that it implies. A level holds if this history \
                 has no anomaly that it forbids. Only the predicate workload tests for phantoms, which repeatable-read allows."
                @if !levels.is_recorded {
                    " An earlier version stored this verdict without the levels that it checked. Run "
                    code { "elenchus check" } " on the trial to check them."
                }
            }
        }
    }
}

fn vendors(levels: &Levels) -> Markup {
    let columns = [("database", false), ("its name", false), ("provides", false), ("difference", false)];
    let rows = html! {
        @for vendor in VENDOR_LEVELS {
            tr {
                th scope="row" { (vendor.products.join(", ")) }
                td { (vendor.name) }
                td {
                    (vendor.level)
                    @if let Some(found) = named(vendor.level).map(|level| levels.status(level)) {
                        " " small class=(class(found)) { (status(found)) }
                    }
                }
                td.wide { (prose(vendor.difference)) }
            }
        }
    };
    html! {
        details #vendors {
            summary { "SQL levels that have another name in the literature" }
            (table(None, None, &columns, rows))
        }
    }
}

/// A status with a sign, so that it does not depend on colour alone.
fn status(status: Status) -> Markup {
    let sign = match status {
        Status::Violated => "✗",
        Status::Holds => "✓",
        Status::NotChecked => "?",
    };
    html! { span aria-hidden="true" { (sign) "\u{a0}" } (status.words()) }
}

fn class(status: Status) -> &'static str {
    match status {
        Status::Violated => "violated",
        Status::Holds => "holds",
        Status::NotChecked => "unchecked",
    }
}
