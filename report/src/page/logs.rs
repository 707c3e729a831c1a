//! What the nodes logged: their stack traces, and the lines around the anomaly.

use crate::content::Content;
use crate::escape::Visible;
use elenchus_core::figure::TRACES;
use maud::{Markup, html};

/// Nothing if there are no excerpts.
pub fn render(content: &Content) -> Markup {
    let seconds = |time: u64| format!("{:.1} s", time as f64 / 1e9);
    html! {
        @if !content.excerpts.is_empty() {
            section #log-lines {
                h2 { "Logs" }
                @for excerpt in &content.excerpts {
                    details {
                        summary {
                            (excerpt.instance) ": "
                            @if let Some(time) = excerpt.around { "around the anomaly at " (seconds(time)) }
                            @else { "the last lines" }
                        }
                        pre {
                            @for (time, line) in &excerpt.lines {
                                @if let Some(time) = time { span.soft { (seconds(*time)) "  " } }
                                (Visible(line)) "\n"
                            }
                        }
                    }
                }
            }
        }
    }
}

/// What was printed about each crash or failed assertion; nothing if there was none.
pub fn traces(content: &Content) -> Markup {
    let traces = Vec::from_iter(content.verdicts.iter().filter_map(|verdict| TRACES.of(verdict)).flatten());
    html! {
        @if !traces.is_empty() {
            section #traces {
                h2 { "Failure output" }
                @for (number, trace) in traces.iter().enumerate() {
                    details open[number == 0] {
                        summary { code { (Visible(&trace.signature)) } " " (Visible(&trace.source)) }
                        pre { @for line in &trace.lines { (Visible(line.replace('\t', "    "))) "\n" } }
                    }
                }
            }
        }
    }
}
