//! The Lamport diagram of a shrunk violation.
//!
//! It is embedded as an image, so that no script in it can run and it cannot load anything, whatever the file
//! contains.

use super::put;
use crate::content::Content;

/// The section, if the folder has a diagram.
pub fn render(out: &mut String, content: &Content) {
    let Some(svg) = &content.diagram else { return };
    put!(
        out,
        "<section id=\"story\">\n<h2>Causes of the violation</h2>\n<p class=\"soft\">Time runs downwards. Arrows are messages, and the \
         events in red contradict each other. Only their causes are shown.</p>\n\
         <div style=\"overflow-x:auto\"><img alt=\"Lamport diagram; story.txt has the same steps as text\" \
         src=\"data:image/svg+xml,{}\"></div>\n</section>\n",
        percent(svg)
    );
}

/// Escapes text for a URI.
fn percent(text: &str) -> String {
    let mut out = String::with_capacity(text.len() * 3 / 2);
    for byte in text.bytes() {
        match byte {
            b'A'..=b'Z'
            | b'a'..=b'z'
            | b'0'..=b'9'
            | b'-'
            | b'_'
            | b'.'
            | b'~'
            | b' '
            | b'/'
            | b'='
            | b':' => {
                out.push(char::from(byte));
            }
            _ => put!(&mut out, "%{byte:02X}"),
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
