//! The Lamport diagrams of a shrunk violation, and of the messages between Maelstrom nodes.
//!
//! Each is embedded as an image, so that no script in it can run and it cannot load anything, whatever the file
//! contains.

use crate::content::Content;
use crate::folder::MESSAGES_DIAGRAM;
use crate::secrets::{self, Syntax};
use maud::{Markup, html};

/// The section, if the directory has a diagram.
pub fn render(content: &Content) -> Markup {
    html! {
        @if let Some(svg) = &content.diagram {
            section #story {
                h2 { "Causes of the violation" }
                p.soft {
                    "Time runs downwards. Arrows are messages, and the events in red contradict each other. "
                    "Only the events that led to them are shown."
                }
                div style="overflow-x:auto" {
                    img alt="Lamport diagram; story.txt has the same steps as text"
                        src={ "data:image/svg+xml," (percent(&secrets::hide_as(Syntax::Markup, svg))) };
                }
            }
        }
        @if let Some(svg) = &content.messages {
            section #messages {
                h2 { "Messages" }
                p.soft {
                    "Time runs downwards. The requests and replies of an anomaly are blue, and dropped messages "
                    "are red. " a href={ "../" (MESSAGES_DIAGRAM) } { (MESSAGES_DIAGRAM) }
                    " shows longer bodies under the pointer."
                }
                div style="overflow:auto;max-height:80vh" {
                    img alt="Lamport diagram; messages.tsv has the messages as text"
                        src={ "data:image/svg+xml," (percent(&secrets::hide_as(Syntax::Markup, svg))) };
                }
            }
        }
    }
}

/// Escapes text for a URI.
fn percent(text: &str) -> String {
    let mut out = String::with_capacity(text.len() * 3 / 2);
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_.~ /=:".contains(&byte) {
            out.push(char::from(byte));
        } else {
            out += &format!("%{byte:02X}");
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_diagram_cannot_end_its_attribute() {
        let uri = percent("<svg>\"'&\n#é</svg>");
        assert_eq!(uri, "%3Csvg%3E%22%27%26%0A%23%C3%A9%3C/svg%3E");
    }
}
