//! Makes text from a trial readable on the page.
//!
//! Values, names, reasons and plans may contain anything. The templates escape markup; this module
//! deals with the rest. Control characters and those that reverse the reading direction are shown by
//! number, so that the page shows what is in the log.

use crate::secrets;
use maud::Render;
use std::fmt::Write;

/// Renders markup or text on one line, with its invisible characters as numbers: `\u{202e}`.
///
/// Templates emit no such characters themselves, so one wrapper covers all the text inside it.
pub struct Visible<T>(pub T);

impl<T: Render> Render for Visible<T> {
    fn render_to(&self, out: &mut String) {
        for c in self.0.render().into_string().chars() {
            match c {
                '\n' | '\t' => out.push(' '),
                c if is_unseen(c) => out.extend(c.escape_unicode()),
                c => out.push(c),
            }
        }
    }
}

/// Whether a character is a control character, or changes the order of its neighbours on the screen.
fn is_unseen(c: char) -> bool {
    let reorders = matches!(c, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    c.is_control() || reorders || c == '\u{feff}'
}

/// Text without secrets and control characters, cut to `chars_max` characters with an ellipsis.
pub fn shorten(text: &str, chars_max: usize) -> String {
    let text = secrets::hide(text);
    let mut short = String::with_capacity(text.len().min(chars_max * 4));
    for (i, c) in text.chars().enumerate() {
        if i + 1 == chars_max && text.chars().nth(i + 1).is_some() {
            short.push('…');
            break;
        }
        short.push(match c {
            '\n' | '\t' | '\r' => ' ',
            c if is_unseen(c) => '\u{fffd}',
            c => c,
        });
    }
    short
}

/// Escapes JSON for a `<script>` element, so that it can neither end the element nor open a comment.
pub(crate) fn json_for_script(json: &str) -> String {
    let mut out = String::with_capacity(json.len() + json.len() / 64);
    for c in json.chars() {
        match c {
            // All of these are in the basic multilingual plane, where one escape is one character.
            c if is_unseen(c) || matches!(c, '<' | '>' | '&' | '\u{2028}' | '\u{2029}') => {
                write!(out, "\\u{:04x}", u32::from(c)).expect("writing to a string cannot fail");
            }
            c => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_is_escaped() {
        let hostile = "</script><img src=x onerror='a(\"b\")'>&";
        let escaped = Visible(hostile).render().into_string();
        assert!(!escaped.contains(['<', '>', '"']), "{escaped}");
        assert_eq!(escaped, "&lt;/script&gt;&lt;img src=x onerror='a(&quot;b&quot;)'&gt;&amp;");
    }

    #[test]
    fn invisible_characters_are_shown_by_number() {
        let markup = maud::html! { p title="\u{feff}\r" { "a\u{202e}b\u{0}c\nd\te" } };
        let shown = Visible(markup).render().into_string();
        assert_eq!(shown, r#"<p title="\u{feff}\u{d}">a\u{202e}b\u{0}c d e</p>"#);
    }

    #[test]
    fn json_cannot_end_its_script_element() {
        let json = serde_json::to_string("</script><!--\u{2028}").expect("text is JSON");
        let safe = json_for_script(&json);
        assert!(!safe.contains('<') && !safe.contains('>') && !safe.contains('\u{2028}'));
        let back: String = serde_json::from_str(&safe).expect("still JSON");
        assert_eq!(back, "</script><!--\u{2028}");
    }

    #[test]
    fn long_text_is_cut_with_an_ellipsis() {
        assert_eq!(shorten("abc", 3), "abc");
        assert_eq!(shorten("abcd", 3), "ab…");
        assert_eq!(shorten("a\nb\u{7}", 9), "a b\u{fffd}");
    }
}
