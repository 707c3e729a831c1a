//! The colours of the faults in force, which the page, its script and the pictures share.

use elenchus_nemeses::{Colours, FaultName};

/// The colours of kinds that other programs recorded.
const OTHER: Colours = Colours { light: 0xd3c5e6, dark: 0x6a5a85 };

fn named(kind: &str) -> Option<FaultName> {
    FaultName::ALL.into_iter().find(|fault| fault.as_str() == kind)
}

/// The colour of a kind of fault in the light scheme, as `0xRRGGBB`.
pub fn light(kind: &str) -> u32 {
    named(kind).map_or(OTHER, FaultName::colours).light
}

/// The CSS class with the colour of a kind of fault.
pub fn class(kind: &str) -> String {
    format!("fault-{}", named(kind).map_or("other", FaultName::as_str))
}

/// The style sheet: for each kind a variable, which follows the colour scheme, and a class.
pub fn css() -> String {
    let kinds =
        || FaultName::ALL.iter().map(|fault| (fault.as_str(), fault.colours())).chain([("other", OTHER)]);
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
        for (position, fault) in FaultName::ALL.into_iter().enumerate() {
            for other in &FaultName::ALL[..position] {
                let (a, b) = (fault.colours(), other.colours());
                assert!(distance(a.light, b.light) > 40.0, "{fault} and {other}, light");
                assert!(distance(a.dark, b.dark) > 40.0, "{fault} and {other}, dark");
            }
        }
    }
}
