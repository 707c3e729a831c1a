//! The verdict: valid, unknown or invalid, the reason, and the verdict of each checker.

use super::parts::{prose, table};
use super::witness;
use crate::MissingPicture;
use crate::content::Content;
use crate::escape::shorten;
use crate::scale::counted;
use elenchus_checkers::transactions::witness::FIGURE;
use elenchus_core::figure::{Caveat, TRACES};
use elenchus_core::verdict::{Validity, Verdict};
use maud::{Markup, display, html};

/// The banner, the key facts and the remarks.
pub fn render(content: &Content, failures: &[MissingPicture]) -> Markup {
    html! {
        section #verdict aria-label="Verdict" {
            div class={ "banner " (name(content.validity)) } {
                @let headline = content.headline();
                div.answer role="heading" aria-level="2" {
                    (sign(content.validity))
                    span {
                        (word(content.validity))
                        @if has_warnings(content) { ", with warnings" }
                        @if let Some((shown, ..)) = &headline { ": " (shorten(&shown.name(), NAME_CHARS_MAX)) }
                    }
                }
                @if let Some((shown, proof, conclusion)) = &headline {
                    p.sentence #why { (prose(&shorten(&shown.sentence, WORDS_MAX))) }
                    (witness::lines(proof))
                    p.capital { (prose(&shorten(conclusion, WORDS_MAX))) }
                } @else {
                    p #why { (prose(&shorten(&content.why, WORDS_MAX))) }
                }
                @if let Some(url) = content.guarantee.as_ref().filter(|_| content.validity == Validity::Invalid) {
                    p #guarantee { "The system's documented guarantee: " a href=(url) rel="noreferrer" { (url) } }
                }
            }
            dl.facts {
                @for (name, value) in &content.facts {
                    div { dt { (name) } dd { (value) } }
                }
            }
            @if !(content.remarks.is_empty() && failures.is_empty()) {
                ul.remarks #remarks {
                    @for remark in &content.remarks { li { (prose(remark)) } }
                    @for failure in failures { li { (display(failure)) } }
                }
            }
        }
    }
}

fn has_warnings(content: &Content) -> bool {
    let mut caveats = content.verdicts.iter().filter_map(Verdict::caveat);
    content.validity == Validity::Valid && caveats.any(|caveat| caveat != Caveat::Skipped)
}

/// The verdict of each checker.
pub fn checkers(content: &Content) -> Markup {
    // The proof of an anomaly of transactions is above.
    let reason = |verdict: &Verdict| {
        let shown = content
            .anomalies
            .iter()
            .find(|shown| shown.checker == verdict.checker && shown.witness.is_some());
        let parts =
            shown.and_then(|shown| Some((shown.name(), verdict.why.split_once(&shown.anomaly.sentence)?.1)));
        parts.map_or_else(|| verdict.why.clone(), |(name, rest)| name + rest)
    };
    let rows = html! {
        @for verdict in &content.verdicts {
            tr {
                th scope="row" { (verdict.checker) }
                @match verdict.caveat() {
                    Some(caveat) => td.word.unknown { (caveat.word()) },
                    None => td class={ "word " (name(verdict.validity)) } { (name(verdict.validity)) },
                }
                td.wide {
                    (prose(&shorten(&reason(verdict), WORDS_MAX)))
                    @if let Some(class) = &verdict.class {
                        " " span.soft.mono { (class) }
                    }
                    @if !verdict.figures.is_empty() {
                        (figures(verdict))
                    }
                }
            }
        }
    };
    html! {
        @if !content.verdicts.is_empty() {
            section #checks {
                h2 { "Checks" }
                (table(Some("checkers"), None, &[("checker", false), ("verdict", false), ("reason", false)], rows))
            }
        }
    }
}

/// The figures of a verdict, collapsed.
fn figures(verdict: &Verdict) -> Markup {
    let shown = || verdict.figures.iter().filter(|(name, _)| *name != FIGURE && *name != TRACES.name());
    let rows = html! {
        @for (name, figure) in shown() {
            @let text = figure.as_str().map_or_else(|| figure.to_string(), str::to_owned);
            tr {
                th scope="row" class="mono" { (name) }
                td.mono.wide { (shorten(&text, FIGURE_CHARS_MAX)) }
            }
        }
    };
    html! {
        details {
            summary { (counted(shown().count() as u64, "detail")) }
            (table(None, None, &[], rows))
        }
    }
}

const NAME_CHARS_MAX: usize = 80;
const FIGURE_CHARS_MAX: usize = 600;
/// The longest reason; `verdicts.json` has the full text.
const WORDS_MAX: usize = 2_000;

/// The verdict as a word.
pub fn word(validity: Validity) -> &'static str {
    match validity {
        Validity::Valid => "Valid",
        Validity::Unknown => "Unknown",
        Validity::Invalid => "Invalid",
    }
}

/// The verdict in lower case, which is also its CSS class.
pub fn name(validity: Validity) -> &'static str {
    match validity {
        Validity::Valid => "valid",
        Validity::Unknown => "unknown",
        Validity::Invalid => "invalid",
    }
}

/// The verdict as an icon, so that it does not depend on colour alone.
pub fn sign(validity: Validity) -> Markup {
    let strokes = match validity {
        Validity::Valid => "M7 12.5l3.4 3.4L17 9",
        Validity::Unknown => "M9 9.4a3 3 0 1 1 4.4 2.7c-.9.5-1.4 1-1.4 2M12 16.6v1.6",
        Validity::Invalid => "M8 8l8 8M16 8l-8 8",
    };
    html! {
        svg viewBox="0 0 24 24" aria-hidden="true" fill="none" stroke="currentColor" stroke-width="2.2" {
            circle cx="12" cy="12" r="10.8" {}
            path d=(strokes) {}
        }
    }
}
