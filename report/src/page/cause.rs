//! What opens the report of a violation: the reasons to doubt it, and its cause if that was investigated.

use super::parts::{prose, table};
use crate::cause::client_doubts;
use crate::content::Content;
use elenchus_core::verdict::Validity;
use maud::{Markup, html};

/// Nothing if there is neither.
pub fn render(content: &Content) -> Markup {
    let cause = content.cause.as_ref();
    let doubts = cause.map_or_else(|| client_doubts(&content.verdicts), |cause| cause.doubts.clone());
    html! {
        @if content.validity == Validity::Invalid && (cause.is_some() || !doubts.is_empty()) {
            section #cause aria-label="Cause" {
                @for doubt in &doubts {
                    div.banner.unknown { p.capital { (prose(doubt)) } }
                }
                @if let Some(cause) = cause {
                    article.card {
                        h3 { (prose(&cause.headline)) }
                        @for sentence in &cause.sentences { p { (prose(sentence)) } }
                        @if !cause.timeline.is_empty() { (timeline(&cause.timeline)) }
                    }
                }
            }
        }
    }
}

fn timeline(events: &[(String, String)]) -> Markup {
    let rows = html! {
        @for (time, event) in events {
            tr { td.n { (time) } td.wide { (event) } }
        }
    };
    table(None, None, &[("time", true), ("in a run of the reduced campaign", false)], rows)
}
