//! The phrases that faults share in their proofs and in the report.

use crate::kind::Definition;
use crate::node_state::{Effect, Effects};
use crate::target::names;
use elenchus_core::fault::{Fault, Link, Target};
use elenchus_core::process::NodeId;
use std::collections::BTreeSet;

/// The roles, targets and mode of a fault: `pd: n1, n2, 20 % lost`.
pub fn describe(fault: &Fault) -> String {
    let target = fault.nodes().map(|target| match target {
        Target::Nodes(nodes) => names(nodes),
        Target::Primaries => "the leaders".to_owned(),
    });
    let mut text =
        Vec::from_iter(target.into_iter().chain((Definition::of(fault).describe)(fault))).join(", ");
    if let Some(files) = &fault.files {
        text = format!("{text} ({files})");
    }
    if fault.roles.is_empty() { text } else { format!("{}: {text}", fault.roles.join(", ")) }
}

/// The proof of a condition that was just set: `n1, n2: 20 % lost; affected packets are counted when…`.
pub(crate) fn counted_later(effects: &Effects, fault: &Fault, thing: &str) -> String {
    format!("{}: {}; affected {thing}s are counted when the fault heals", nodes(effects), mode(fault))
}

/// The affected nodes.
pub(crate) fn nodes(effects: &Effects) -> String {
    names(effects.iter().map(|(node, _)| node))
}

/// The mode of a fault, as in the report.
pub(crate) fn mode(fault: &Fault) -> String {
    (Definition::of(fault).describe)(fault).unwrap_or_default()
}

/// The effect on each node: `n1: resumed; n2: still paused by another fault`.
pub(crate) fn each(effects: &Effects, text: impl Fn(&Effect) -> String) -> String {
    Vec::from_iter(effects.iter().map(|(node, effect)| format!("{node}: {}", text(effect)))).join("; ")
}

/// How many things a condition has affected: `3 packets were affected`.
pub(crate) fn affected(effect: &Effect, thing: &str) -> String {
    match effect.count {
        0 => format!("no {thing} was affected"),
        1 => format!("1 {thing} was affected"),
        count => format!("{} {thing}s were affected", thousands(count)),
    }
}

/// Links as `n1, n2 ⇎ n3` if they separate two sides completely; otherwise one by one, as `n1 ⇎ n2` if both
/// directions are cut, and as `n1 ↛ n2` if only one is.
pub(crate) fn links(links: &[Link]) -> String {
    if let Some((side, rest)) = two_sides(links) {
        return format!("{} ⇎ {}", names(side), names(rest));
    }
    let mut parts = Vec::new();
    for link in links {
        let back = links.iter().any(|other| other.from == link.to && other.to == link.from);
        match (back, link.from < link.to) {
            (true, true) => parts.push(format!("{} ⇎ {}", link.from, link.to)),
            (true, false) => {}
            (false, _) => parts.push(format!("{} ↛ {}", link.from, link.to)),
        }
    }
    parts.join(", ")
}

/// The two sides that the links separate completely in both directions, if there are such sides.
fn two_sides(links: &[Link]) -> Option<(BTreeSet<&NodeId>, BTreeSet<&NodeId>)> {
    let first = links.first()?;
    let side: BTreeSet<&NodeId> = links.iter().filter(|l| l.to == first.to).map(|l| &l.from).collect();
    let rest: BTreeSet<&NodeId> = links.iter().filter(|l| l.from == first.from).map(|l| &l.to).collect();
    let cut: BTreeSet<(&NodeId, &NodeId)> = links.iter().map(|l| (&l.from, &l.to)).collect();
    let both = side.iter().flat_map(|a| rest.iter().flat_map(move |b| [(*a, *b), (*b, *a)]));
    let wanted: BTreeSet<(&NodeId, &NodeId)> = both.collect();
    (cut == wanted && side.iter().all(|node| !rest.contains(node))).then_some((side, rest))
}

/// `1204` as `1,204`.
pub(crate) fn thousands(n: u64) -> String {
    let digits = n.to_string();
    let mut text = String::with_capacity(digits.len() * 4 / 3);
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_cut_in_both_directions_are_listed_once() {
        let link = |from, to| Link { from: NodeId::new(from), to: NodeId::new(to) };
        let cut = [link("n1", "n2"), link("n2", "n1"), link("n3", "n1")];
        assert_eq!(links(&cut), "n1 ⇎ n2, n3 ↛ n1");
        let pairs = [("n1", "n3"), ("n3", "n1"), ("n2", "n3"), ("n3", "n2")];
        let halves: Vec<Link> = pairs.into_iter().map(|(a, b)| link(a, b)).collect();
        assert_eq!(links(&halves), "n1, n2 ⇎ n3");
        assert_eq!(links(&halves[..3]), "n1 ⇎ n3, n2 ↛ n3");
        assert_eq!(links(&[]), "");
    }

    #[test]
    fn digits_are_grouped_by_thousands() {
        let grouped = [0, 7, 999, 1000, 1204, 123_456, 1_000_000].map(thousands);
        assert_eq!(grouped, ["0", "7", "999", "1,000", "1,204", "123,456", "1,000,000"]);
    }
}
