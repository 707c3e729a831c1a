//! The colours of the faults in force, which the page, its script and the pictures share.

use elenchus_core::random::Seed;
use elenchus_nemeses::{Colours, FaultKind};
use std::collections::BTreeSet;

/// The colours of kinds whose names cannot be part of a CSS class.
const OTHER: Colours = Colours { light: 0xd3c5e6, dark: 0x6a5a85 };

/// The colours of command faults. The name selects one, so that a fault looks the same in every trial.
const COMMANDS: [Colours; 8] = [
    Colours { light: 0x8c564b, dark: 0xb07d62 },
    Colours { light: 0x5fbf6a, dark: 0x7fdc9a },
    Colours { light: 0xc23b8f, dark: 0xd957c0 },
    Colours { light: 0x5b3f9e, dark: 0x9a7be8 },
    Colours { light: 0x7a8a1e, dark: 0xc3d14e },
    Colours { light: 0x1f5f7a, dark: 0x7fb8d9 },
    Colours { light: 0x0b6b3a, dark: 0x1e8a5a },
    Colours { light: 0x4d4d4d, dark: 0xd0d0d0 },
];

fn colours(kind: &FaultKind) -> Colours {
    kind.colours().unwrap_or_else(|| *Seed(0).stream(kind.as_str()).rng().pick(&COMMANDS))
}

/// The colour of a kind of fault in the light scheme, as `0xRRGGBB`.
pub fn light(kind: &str) -> u32 {
    kind.parse().map_or(OTHER, |kind| colours(&kind)).light
}

/// The CSS class with the colour of a kind of fault.
pub fn class(kind: &str) -> String {
    format!("fault-{}", if kind.parse::<FaultKind>().is_ok() { kind } else { "other" })
}

/// The style sheet for the built-in kinds and these: for each a variable, which follows the colour scheme, and
/// a class.
pub(crate) fn css<'k>(recorded: impl Iterator<Item = &'k str>) -> String {
    // A name that parses has only letters, digits, `-` and `_`.
    let known: BTreeSet<FaultKind> = FaultKind::builtin().chain(recorded.flat_map(str::parse)).collect();
    let kinds = || known.iter().map(|kind| (kind.as_str(), colours(kind))).chain([("other", OTHER)]);
    let variable = |kind: &str, colour: u32| format!(" --fault-{kind}: #{colour:06x};");
    let mut css = String::from(":root {");
    kinds().for_each(|(kind, colours)| css += &variable(kind, colours.light));
    css.push_str(" }\n@media (prefers-color-scheme: dark) { :root {");
    kinds().for_each(|(kind, colours)| css += &variable(kind, colours.dark));
    css.push_str(" } }\n");
    for (kind, _) in kinds() {
        let colour = format!("var(--fault-{kind})");
        css += &format!(".fault-{kind} {{ fill: {colour}; background: {colour}; }}\n");
    }
    css
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The distance in the RGB cube, in which black and white are 441 apart.
    fn distance(a: u32, b: u32) -> f64 {
        let squares =
            a.to_be_bytes().into_iter().zip(b.to_be_bytes()).map(|(a, b)| f64::from(a.abs_diff(b)).powi(2));
        squares.sum::<f64>().sqrt()
    }

    #[test]
    fn every_kind_of_fault_has_a_distinguishable_colour_in_both_schemes() {
        let kinds: Vec<FaultKind> = FaultKind::builtin().collect();
        for (position, fault) in kinds.iter().enumerate() {
            for other in &kinds[..position] {
                let (a, b) = (colours(fault), colours(other));
                assert!(distance(a.light, b.light) > 40.0, "{fault} and {other}, light");
                assert!(distance(a.dark, b.dark) > 40.0, "{fault} and {other}, dark");
            }
        }
    }
}
