//! Finds the parts of a text in which a secret can be replaced without breaking the text's syntax.

use super::decode::escape_length;
use super::search::Words;
use serde::de::IgnoredAny;
use std::ops::Range;
use std::path::Path;

/// The keys of JSON whose values programs decide by.
const IDENTIFIERS: [&str; 8] = ["f", "type", "phase", "checker", "validity", "class", "end", "signature"];
/// The keys of JSON whose values come from a server, even if they are only one word.
const RECORDED: [&str; 2] = ["value", "error"];
/// The attributes of markup that nobody reads. An image in `src` is Base64, which may spell anything.
const STRUCTURAL: [&str; 10] =
    ["class", "id", "style", "d", "points", "src", "xmlns", "charset", "encoding", "version"];

/// Finds the secrets in a part of a text.
type Find<'f> = &'f dyn Fn(&str, Words) -> Vec<Range<usize>>;

/// The kind of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// Text for people. Only here is a secret hidden that is also an ordinary word or number.
    Prose,
    /// Text for a program, such as SQL or DOT.
    Code,
    /// One JSON value, or one on each line. Whatever is no JSON counts as prose.
    Json,
    /// HTML, XML or SVG.
    Markup,
}

impl Syntax {
    /// The syntax of a file with this name.
    pub fn of_file(path: &Path) -> Syntax {
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("json" | "jsonl") => Syntax::Json,
            Some("html" | "xml" | "svg") => Syntax::Markup,
            Some("md" | "txt" | "log") => Syntax::Prose,
            _ => Syntax::Code,
        }
    }

    /// The ranges of a text that must be replaced.
    pub(super) fn find(self, text: &str, find: Find<'_>) -> Vec<Range<usize>> {
        let mut search = Search { text, find, ranges: Vec::new() };
        match self {
            Syntax::Prose => return find(text, words_of(text)),
            Syntax::Code => return find(text, Words::Kept),
            // Most texts have no secret, and need not be parsed.
            _ if find(text, Words::Hidden).is_empty() => {}
            Syntax::Json => search.json_lines(),
            Syntax::Markup => search.markup(),
        }
        search.ranges
    }
}

/// A single word is a name, and no prose.
fn words_of(text: &str) -> Words {
    if text.trim().contains(' ') { Words::Hidden } else { Words::Kept }
}

struct Search<'s> {
    text: &'s str,
    find: Find<'s>,
    ranges: Vec<Range<usize>>,
}

impl Search<'_> {
    fn json_lines(&mut self) {
        let is_json = |text: &str| serde_json::from_str::<IgnoredAny>(text).is_ok();
        if is_json(self.text) {
            return self.json(0..self.text.len());
        }
        let mut start = 0;
        for line in self.text.split_inclusive('\n') {
            let range = start..start + line.len();
            start = range.end;
            if is_json(line) { self.json(range) } else { self.part(range, words_of(line), None) }
        }
    }

    /// Searches the strings of valid JSON.
    fn json(&mut self, whole: Range<usize>) {
        let text = self.text;
        let mut key = "";
        let mut at = whole.start;
        while let Some(quote) = text[at..whole.end].find('"') {
            let start = at + quote + 1;
            let mut end = start;
            while end < whole.end && text.as_bytes()[end] != b'"' {
                end += if text.as_bytes()[end] == b'\\' { 2 } else { 1 };
            }
            let Some(string) = text[..whole.end].get(start..end) else { return };
            at = whole.end.min(end + 1);
            let words = if text[at..whole.end].trim_start().starts_with(':') {
                // Some keys are the texts of errors, which are counted.
                key = string;
                words_of(string)
            } else if IDENTIFIERS.contains(&key) && !string.contains(' ') {
                continue;
            } else if RECORDED.contains(&key) {
                Words::Hidden
            } else {
                words_of(string)
            };
            self.part(start..end, words, Some(b'\\'));
        }
    }

    /// Searches the text and the attributes of our own markup, in which every other `<` and `>` is escaped.
    fn markup(&mut self) {
        let text = self.text;
        let next = |from: usize, part: &str| text[from..].find(part).map_or(text.len(), |at| from + at);
        let mut at = 0;
        while at < text.len() {
            let open = next(at, "<");
            self.part(at..open, words_of(&text[at..open]), Some(b'&'));
            let close = next(open, ">");
            let tag = &text[open..close];
            self.attributes(open..close);
            at = text.len().min(close + 1);
            if tag.starts_with("<style") {
                at = next(at, "</style>");
            } else if tag.starts_with("<script") {
                let end = next(at, "</script>");
                if tag.contains("application/json") {
                    self.json(at..end);
                }
                at = end;
            }
        }
    }

    fn attributes(&mut self, tag: Range<usize>) {
        let text = self.text;
        let mut start = tag.start;
        let mut name = "";
        for (nth, piece) in text[tag].split('"').enumerate() {
            if nth % 2 == 0 {
                name = piece.trim_end_matches('=').rsplit(' ').next().unwrap_or_default();
            } else if !STRUCTURAL.contains(&name) {
                self.part(start..start + piece.len(), words_of(piece), Some(b'&'));
            }
            start += piece.len() + 1;
        }
    }

    /// Searches a part in which escapes begin with the byte `escape`. Half of an escape would be a syntax error.
    fn part(&mut self, part: Range<usize>, words: Words, escape: Option<u8>) {
        let text = &self.text[part.clone()];
        let mut found = (self.find)(text, words);
        let mut at = 0;
        while !found.is_empty() && at < text.len() {
            let rest = &text.as_bytes()[at..];
            let length = if Some(rest[0]) == escape { escape_length(rest).unwrap_or(1) } else { 1 };
            let inside = at + 1..at + length;
            for range in &mut found {
                if inside.contains(&range.start) {
                    range.start = at;
                }
                if inside.contains(&range.end) {
                    range.end = inside.end;
                }
            }
            at += length;
        }
        self.ranges.extend(found.into_iter().map(|range| part.start + range.start..part.start + range.end));
    }
}
