//! Elements that several sections of the page use: tables, legends, colour samples, coordinates.

use crate::fault_colours;
use elenchus_core::code_span::{self, Part};
use maud::{Markup, html};

/// A column of a table: its name, and whether it has numbers.
pub type Column = (&'static str, bool);

/// A table that scrolls if it is wider than the page.
pub fn table(id: Option<&str>, caption: Option<&str>, columns: &[Column], rows: Markup) -> Markup {
    html! {
        div.scroll {
            table id=[id] {
                @if let Some(caption) = caption {
                    caption { (caption) }
                }
                @if !columns.is_empty() {
                    thead {
                        tr {
                            @for (name, is_number) in columns {
                                th scope="col" class=[is_number.then_some("n")] { (name) }
                            }
                        }
                    }
                }
                tbody { (rows) }
            }
        }
    }
}

/// A sentence; text between backticks becomes code.
pub fn prose(text: &str) -> Markup {
    html! {
        @for part in code_span::parts(text) {
            @match part {
                Part::Words(words) => (words),
                Part::Code(quoted) => code { (quoted) },
            }
        }
    }
}

/// A small square in the colour of a CSS class.
pub fn swatch(class: &str) -> Markup {
    html! {
        svg width="10" height="10" aria-hidden="true" {
            rect width="10" height="10" rx="2" class=(class) {}
        }
    }
}

/// An entry of a legend: a mark of 18 by 12 pixels and a name.
pub fn legend_entry(mark: Markup, name: &str) -> Markup {
    html! {
        li { svg viewBox="0 0 18 12" aria-hidden="true" { (mark) } (name) }
    }
}

/// Legend entries for the faults in force.
pub fn fault_entries(kinds: &[&str]) -> Markup {
    html! {
        @for kind in kinds {
            @let mark = html! { rect width="18" height="12" class=(fault_colours::class(kind)) {} };
            (legend_entry(mark, &format!("{kind} fault")))
        }
    }
}

/// The notice for browsers without scripts, which points to the picture of the same thing.
pub fn noscript(missing: &str, picture: &str) -> Markup {
    html! {
        noscript {
            p.noscript {
                "Without JavaScript, " (missing) " not drawn here; see "
                a href=(picture) { (picture) } " in the same directory."
            }
        }
    }
}

/// A coordinate in pixels, to a tenth.
pub fn px(at: f64) -> String {
    format!("{at:.1}")
}

#[cfg(test)]
mod tests {
    use super::prose;

    #[test]
    fn text_between_backticks_becomes_code() {
        assert_eq!(prose("saw `write <1>` here").into_string(), "saw <code>write &lt;1&gt;</code> here");
        assert_eq!(prose("one ` alone").into_string(), "one ` alone");
    }
}
