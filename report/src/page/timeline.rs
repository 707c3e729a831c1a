//! The interactive timeline: its frame and its controls. The script draws the content.

use super::parts::{noscript, swatch};
use crate::content::Content;
use crate::scale::{count, counted};
use maud::{Markup, html};

/// The timeline's part of the page.
pub fn render(content: &Content) -> Markup {
    let (drawn, total) = (content.drawn.len() as u64, content.operations.count as u64);
    html! {
        section #timeline {
            h2 { "Timeline" }
            p.soft.small #extent {
                @if drawn < total {
                    "Showing " (count(drawn)) " of " (counted(total, "operation"))
                    ": all counterexamples first, then indeterminate operations, then an even sample of \
                     the rest."
                } @else {
                    "Showing all " (counted(total, "operation")) "."
                }
                " Each lane is a client slot, labelled with its node. Drag to pan; pinch or use the \
                 buttons to zoom. "
                "When the timeline has focus, the mouse wheel zooms, "
                kbd { "←" } " " kbd { "→" } " pan, "
                kbd { "+" } " " kbd { "−" } " zoom, "
                kbd { "0" } " shows everything, "
                kbd { "n" } " " kbd { "p" } " select the next and previous operation."
            }
            (noscript("the timeline is", "timeline.png"))
            (controls(&content.operations.functions))
            div.timeline-box {
                div #explorer {
                    canvas #overview aria-hidden="true" {}
                    canvas #lanes tabindex="0" role="application" aria-label="Timeline of operations"
                        aria-describedby="extent" {}
                }
                div #detail aria-live="polite" {
                    span.soft { "Hover over or tap an operation to see its details." }
                }
            }
        }
    }
}

fn controls(functions: &[String]) -> Markup {
    html! {
        form.controls #filters autocomplete="off" {
            fieldset {
                legend { "zoom" }
                button #zoom-in type="button" aria-label="Zoom in" { "+" }
                button #zoom-out type="button" aria-label="Zoom out" { "−" }
                button #zoom-all type="button" { "all" }
            }
            fieldset #filter-outcome {
                legend { "outcome" }
                @for outcome in ["ok", "fail", "info", "open"] {
                    label {
                        input type="checkbox" value=(outcome) checked;
                        (swatch(&format!("d-{outcome}"))) (outcome)
                    }
                }
            }
            fieldset #filter-f {
                legend { "function" }
                @if functions.len() <= FUNCTIONS_AS_BOXES_MAX {
                    @for (f, name) in functions.iter().enumerate() {
                        label { input type="checkbox" value=(f) checked; (name) }
                    }
                } @else {
                    input #filter-f-text type="text" aria-label="function" placeholder="all";
                }
            }
            label.field {
                span.name { "process" }
                input #filter-process type="text" inputmode="numeric" placeholder="all";
            }
            label.field {
                span.name { "key" }
                input #filter-key type="text" list="keys" placeholder="all";
            }
            datalist #keys {}
            output #shown {}
        }
    }
}

const FUNCTIONS_AS_BOXES_MAX: usize = 12;
