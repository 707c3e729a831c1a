//! The distinct calls that an application has made to the cluster.

use super::parts::table;
use crate::content::Content;
use crate::escape::Visible;
use elenchus_core::application_call::UNKNOWN_PROTOCOL;
use maud::{Markup, html};

const COLUMNS: [(&str, bool); 7] = [
    ("caller", false),
    ("call", false),
    ("sent", true),
    ("values", true),
    ("empty", true),
    ("errors", true),
    ("pushed", true),
];

/// Nothing if the trial had no application.
pub fn render(content: &Content) -> Markup {
    let body = html! {
        @for call in &content.calls {
            tr {
                th scope="row" class="kind" { (Visible(&call.parties())) }
                td.wide { code { (Visible(&call.name)) } }
                @for count in [call.requests, call.values, call.empty, call.errors, call.pushes] {
                    td.n { @if count > 0 { (count) } }
                }
            }
        }
    };
    html! {
        @if !content.calls.is_empty() {
            section #calls {
                h2 { "Calls to the cluster" }
                p.soft {
                    "Each row counts the requests with one name, and their replies by kind. A fault can only have tested "
                    "these calls."
                    @if content.calls.iter().any(|call| call.protocol == UNKNOWN_PROTOCOL) {
                        " Some connections use TLS or an unknown protocol, and are shown as exchanges of bytes."
                    }
                }
                (table(None, None, &COLUMNS, body))
            }
        }
    }
}
