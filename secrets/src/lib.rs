//! Keeps passwords and tokens out of everything that people read or share.
//!
//! A process has one set of [`known`] secrets. It begins with the environment, and grows with the command line and
//! with each plan that is made or read, so a child process arrives at the same set. The terminal and the writers of
//! files pass all text through [`hide_as`]; no other code needs to remember secrets.
//!
//! | module | what it does |
//! |---|---|
//! | `recognise` | finds secrets by the words around them |
//! | `sources` | collects their values from settings, variables and files |
//! | `search` | finds a known value in a text, however it is encoded or cut |
//! | `fragments` | finds the parts of one that a test runner prints |
//! | `withheld` | keeps the secrets of the command line out of plans, and puts them back |
//! | `decode` | undoes the escapes of a text |
//! | `syntax` | finds the parts of JSON and markup that can be replaced |

mod decode;
mod fragments;
mod recognise;
mod search;
mod sources;
mod syntax;
#[cfg(test)]
mod tests;
mod withheld;

pub use syntax::Syntax;
pub use withheld::{
    Missing, learn_command_line, name_withheld, restore, restored, withheld_variables, withhold,
};

use elenchus_core::sorting::OrderBy;
use elenchus_core::verdict::Verdict;
use fragments::Fragments;
use search::{Needle, Words};
use serde_json::Value;
use sources::Found;
use std::borrow::Cow;
use std::ops::Range;
use std::sync::{Arc, LazyLock, PoisonError, RwLock};

/// What replaces a secret.
pub const MARK: &str = "[redacted]";

static KNOWN: LazyLock<RwLock<Arc<Secrets>>> =
    LazyLock::new(|| RwLock::new(Arc::new(Secrets::of(sources::inherited()))));

/// The secrets that this process has learned so far.
pub fn known() -> Arc<Secrets> {
    KNOWN.read().unwrap_or_else(PoisonError::into_inner).clone()
}

/// Hides the secrets in these settings from now on, and those in the variables and files that they name.
pub fn learn(settings: &Value) {
    add_known(sources::in_settings(settings));
}

fn learn_value(secret: &str) {
    let mut found = Found::default();
    found.add(secret);
    add_known(found);
}

fn add_known(found: Found) {
    let mut known = KNOWN.write().unwrap_or_else(PoisonError::into_inner);
    if !known.found.includes(&found) {
        *known = Arc::new(Secrets::of(known.found.union(found)));
    }
}

/// Prose without the known secrets.
pub fn hide(text: &str) -> Cow<'_, str> {
    hide_as(Syntax::Prose, text)
}

/// A text without the known secrets, whose syntax stays whole.
pub fn hide_as(syntax: Syntax, text: &str) -> Cow<'_, str> {
    known().hide(syntax, text)
}

/// A command or a line of a log, also without whatever its own words show to be a secret.
pub fn hide_in_command(command: &str) -> String {
    hide(&hide_recognised(command)).into_owned()
}

/// The text without what its own words show to be secrets. Known ones stay.
pub fn hide_recognised(text: &str) -> String {
    replaced(text, &recognise::find_in_setting(text))
}

/// Hides the secrets in settings. Their places show them, so this includes those that are too short to be known.
pub fn hide_in_settings(settings: &mut Value) {
    recognise::replace("", settings, &mut mark_for);
    known().hide_in_value(settings);
}

/// Hides the known secrets in what a verdict quotes, before it is shortened, wrapped or drawn.
pub fn hide_in_verdict(verdict: &mut Verdict) {
    let known = known();
    known.hide_in_place(&mut verdict.why);
    verdict.figures.values_mut().for_each(|figure| known.hide_in_value(figure));
    for anomaly in &mut verdict.anomalies {
        known.hide_in_place(&mut anomaly.sentence);
        for exhibit in anomaly.operations.iter_mut().chain(&mut anomaly.context) {
            known.hide_in_place(&mut exhibit.text);
        }
    }
}

/// What replaces a secret of this many bytes in a file whose offsets must stay the same. It is shown as [`MARK`].
pub fn mask(length: usize) -> String {
    match length.checked_sub(MARK.len()) {
        Some(more) => format!("[redacted{}]", "*".repeat(more)),
        None if length < 2 => "*".repeat(length),
        None => format!("[{}]", "*".repeat(length - 2)),
    }
}

/// Whether a text has lost a secret, to a [`MARK`] or to [`withhold`].
pub fn has_mark(text: &str) -> bool {
    text.contains(MARK) || withheld::placeholders(text).next().is_some()
}

/// Whether that is all of the text.
fn is_mark(text: &str) -> bool {
    text == MARK || withheld::placeholders(text).next() == Some(0..text.len())
}

/// Where a text has a [`mask`].
fn find_masks(text: &str) -> impl Iterator<Item = Range<usize>> {
    memchr::memmem::find_iter(text.as_bytes(), "*]").filter_map(|last_star| {
        let before = text[..=last_star].trim_end_matches('*');
        let start = before.strip_suffix("[redacted").or(before.strip_suffix('['))?.len();
        let range = start..last_star + 2;
        (range.len() >= search::CHARS_MIN && text[range.clone()] == mask(range.len())).then_some(range)
    })
}

/// A set of secrets. If it is empty, it still hides the passwords in URLs and the credentials in HTTP headers.
#[derive(Clone, Debug, Default)]
pub struct Secrets {
    found: Found,
    needles: Vec<Needle>,
    fragments: Vec<Fragments>,
    /// Those that other text may contain by chance.
    weak: Vec<String>,
}

impl Secrets {
    fn of(found: Found) -> Secrets {
        let (strong, weak): (Vec<&String>, _) =
            found.secrets.iter().partition(|secret| search::is_unmistakable(&found, secret));
        let fragments = strong.into_iter().filter_map(|secret| Fragments::of(secret)).collect();
        let weak = weak.into_iter().cloned().collect();
        Secrets { needles: search::needles(&found), fragments, weak, found }
    }

    /// These secrets and those of some settings.
    pub fn with(&self, settings: &Value) -> Secrets {
        Secrets::of(self.found.union(sources::in_settings(settings)))
    }

    /// Whether no value is known.
    pub fn is_empty(&self) -> bool {
        self.found.secrets.is_empty()
    }

    fn is_unmistakable(&self, secret: &str) -> bool {
        search::is_unmistakable(&self.found, secret)
    }

    /// Whether this value is a secret that [`Secrets::find_unmistakable`] does not find.
    pub fn is_ordinary(&self, value: &str) -> bool {
        self.find_unmistakable(value.as_bytes()).is_empty() && self.hide_everywhere(value) != value
    }

    /// The secrets that can be removed from any bytes without changing their meaning, in order. They do not overlap.
    pub fn find_unmistakable(&self, bytes: &[u8]) -> Vec<Range<usize>> {
        merged(self.find_known(bytes, Words::Kept))
    }

    /// The same for a log, in which the passwords of URLs and the credentials of HTTP headers need not be known.
    pub fn find_in_log(&self, bytes: &[u8]) -> Vec<Range<usize>> {
        let mut ranges = self.find_known(bytes, Words::Kept);
        ranges.extend(find_in_text(bytes, recognise::find_anywhere));
        merged(ranges)
    }

    fn find_known(&self, bytes: &[u8], words: Words) -> Vec<Range<usize>> {
        let mut ranges = search::find(&self.needles, bytes, words);
        ranges.extend(self.fragments.iter().flat_map(|fragments| fragments.find(bytes)));
        for secret in
            self.weak.iter().filter(|secret| memchr::memmem::find(bytes, secret.as_bytes()).is_some())
        {
            ranges.extend(find_in_text(bytes, |text| recognise::find_named(text, secret)));
        }
        ranges
    }

    /// A text without secrets, whose syntax stays whole.
    pub fn hide<'t>(&self, syntax: Syntax, text: &'t str) -> Cow<'t, str> {
        let ranges = syntax.find(text, &|part, words| self.find(part, words));
        if ranges.is_empty() { text.into() } else { replaced(text, &ranges).into() }
    }

    /// A text without secrets, even if it is only one word and that word is an ordinary one.
    pub fn hide_everywhere(&self, text: &str) -> String {
        replaced(text, &self.find(text, Words::Hidden))
    }

    fn find(&self, text: &str, words: Words) -> Vec<Range<usize>> {
        let mut ranges = self.find_known(text.as_bytes(), words);
        ranges.extend(recognise::find_anywhere(text));
        ranges.extend(find_masks(text));
        ranges.retain(|range| text.get(range.clone()).is_some_and(|found| !is_mark(found)));
        merged(ranges)
    }

    fn hide_in_place(&self, text: &mut String) {
        if let Cow::Owned(hidden) = self.hide(Syntax::Prose, text) {
            *text = hidden;
        }
    }

    fn hide_in_value(&self, value: &mut Value) {
        match value {
            Value::String(text) => self.hide_in_place(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.hide_in_value(item)),
            Value::Object(entries) => entries.values_mut().for_each(|item| self.hide_in_value(item)),
            _ => {}
        }
    }
}

/// Removes the known secrets from a history that is yet to be checked.
///
/// Different texts get different marks: `[redacted]`, `[redacted 2]` and so on. Two values are therefore equal
/// afterwards exactly if they were before, which is all that a checker asks.
pub struct HistoryFilter {
    secrets: Arc<Secrets>,
    seen: Vec<String>,
}

impl HistoryFilter {
    /// `None` if no secret is known.
    pub fn new(secrets: Arc<Secrets>) -> Option<HistoryFilter> {
        (!secrets.is_empty()).then(|| HistoryFilter { secrets, seen: Vec::new() })
    }

    /// Removes the secrets from whole lines of JSON.
    pub fn apply(&mut self, lines: &mut Vec<u8>) {
        let Ok(text) = str::from_utf8(lines) else { return };
        let ranges = Syntax::Json.find(text, &|part, _| self.secrets.find_unmistakable(part.as_bytes()));
        if !ranges.is_empty() {
            *lines = replaced_by(text, &ranges, |secret| self.mark(secret)).into_bytes();
        }
    }

    fn mark(&mut self, secret: &str) -> String {
        let position = self.seen.iter().position(|seen| seen == secret).unwrap_or_else(|| {
            self.seen.push(secret.into());
            self.seen.len() - 1
        });
        if position == 0 { MARK.into() } else { format!("[redacted {}]", position + 1) }
    }
}

/// Searches the parts of some bytes that are UTF-8.
fn find_in_text(bytes: &[u8], find: impl Fn(&str) -> Vec<Range<usize>>) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    let mut start = 0;
    for chunk in bytes.utf8_chunks() {
        ranges.extend(find(chunk.valid()).into_iter().map(|range| start + range.start..start + range.end));
        start += chunk.valid().len() + chunk.invalid().len();
    }
    ranges
}

/// The ranges in order, with those that overlap joined.
fn merged(mut ranges: Vec<Range<usize>>) -> Vec<Range<usize>> {
    ranges.order_by_key(|range| range.start);
    ranges.dedup_by(|next, last| {
        let overlaps = next.start < last.end;
        if overlaps {
            last.end = last.end.max(next.end);
        }
        overlaps
    });
    ranges
}

/// The text with a mark for each run of overlapping ranges.
fn replaced(text: &str, ranges: &[Range<usize>]) -> String {
    replaced_by(text, ranges, mark_for)
}

/// A secret that was withheld keeps the name of its variable.
fn mark_for(secret: &str) -> String {
    if is_mark(secret) { secret.into() } else { MARK.into() }
}

fn replaced_by(text: &str, ranges: &[Range<usize>], mut mark: impl FnMut(&str) -> String) -> String {
    let mut hidden = String::with_capacity(text.len());
    let mut end = 0;
    for range in merged(ranges.to_vec()) {
        hidden += &text[end..range.start];
        end = range.end;
        hidden += &mark(&text[range]);
    }
    hidden + &text[end..]
}
