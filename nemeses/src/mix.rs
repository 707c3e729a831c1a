//! The shares of shapes and targets among drawn faults: a third for the leaders, if they are known, and the
//! others by weight.
//!
//! Shapes and targets come from a shuffle bag: each is in it as often as its weight, and it is filled and
//! shuffled again when it is empty. So a short trial has different ones, and many trials have them in these
//! shares.

use crate::options::NemesisOptions;
use crate::plan::DrawOptions;
use crate::target::Reach;
use crate::{FaultKind, partition};
use elenchus_core::fault::Shape;
use elenchus_core::random::Rng;
use std::collections::BTreeMap;
use std::fmt;

/// What one fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Aim {
    /// A partition of this shape.
    Shape(Shape),
    /// Nodes, chosen in this way.
    Target(Reach),
}

/// One of so many consecutive faults affects the leaders.
pub(crate) const LEADERS_ONE_IN: u64 = 3;

/// The weight of each other shape and target among those of its kind.
pub(crate) const WEIGHTS: [(Aim, usize); 9] = [
    (Aim::Shape(Shape::Halves), 1),
    (Aim::Shape(Shape::One), 1),
    (Aim::Shape(Shape::MajoritiesRing), 1),
    (Aim::Shape(Shape::Bridge), 1),
    (Aim::Shape(Shape::OneWay), 1),
    (Aim::Target(Reach::One), 2),
    (Aim::Target(Reach::Minority), 2),
    (Aim::Target(Reach::Majority), 1),
    (Aim::Target(Reach::All), 1),
];

impl Aim {
    /// Whether it is the present leaders.
    pub fn is_at_leaders(self) -> bool {
        matches!(self, Aim::Shape(Shape::Primaries) | Aim::Target(Reach::Primaries))
    }

    /// How many nodes a majority has to do without.
    pub(crate) fn load(self, nodes: usize) -> usize {
        match self {
            Aim::Shape(Shape::Primaries) => 1,
            Aim::Shape(shape) => partition::load(shape, nodes),
            Aim::Target(reach) => reach.size(nodes),
        }
    }
}

impl fmt::Display for Aim {
    /// The word for it in campaign files.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Aim::Shape(Shape::Halves) => "halves",
            Aim::Shape(Shape::MajoritiesRing) => "majorities-ring",
            Aim::Shape(Shape::Bridge) => "bridge",
            Aim::Shape(Shape::OneWay) => "one-way",
            Aim::Shape(Shape::One) | Aim::Target(Reach::One) => "one",
            Aim::Shape(Shape::Primaries) | Aim::Target(Reach::Primaries) => "primaries",
            Aim::Target(Reach::Minority) => "minority",
            Aim::Target(Reach::Majority) => "majority",
            Aim::Target(Reach::All) => "all",
        })
    }
}

/// The share of each aim among the faults of a kind, where these are allowed and the leaders are known.
pub fn shares(allowed: &[Aim]) -> Vec<(Aim, f64)> {
    let (leaders, others): (Vec<Aim>, Vec<Aim>) = allowed.iter().partition(|aim| aim.is_at_leaders());
    let at_leaders = match (leaders.is_empty(), others.is_empty()) {
        (true, _) => 0.0,
        (false, true) => 1.0,
        (false, false) => 1.0 / LEADERS_ONE_IN as f64,
    };
    let sum: usize = others.iter().map(|aim| weight(*aim)).sum();
    let share = |aim: Aim| match aim.is_at_leaders() {
        true => at_leaders,
        false => (1.0 - at_leaders) * weight(aim) as f64 / sum as f64,
    };
    allowed.iter().map(|&aim| (aim, share(aim))).collect()
}

fn weight(aim: Aim) -> usize {
    WEIGHTS.iter().find(|(known, _)| *known == aim).map_or(0, |(_, weight)| *weight)
}

/// Chooses the shapes and targets of a plan.
#[derive(Clone, Debug)]
pub(crate) struct Mix {
    bags: BTreeMap<FaultKind, ShuffleBag>,
    /// Which faults affect the leaders, among the kinds that can depose one and among the others.
    deposing: OneInN,
    others: OneInN,
}

/// The shapes or targets of a kind.
#[derive(Clone, Debug)]
struct ShuffleBag {
    at_leaders: Option<Aim>,
    /// All others, each as often as its weight.
    others: Vec<Aim>,
    /// Those that are still to be drawn, the next one last.
    left: Vec<Aim>,
    rng: Rng,
}

/// Chooses one of every [`LEADERS_ONE_IN`] faults.
#[derive(Clone, Debug)]
struct OneInN {
    rng: Rng,
    position: u64,
    chosen: u64,
}

impl Mix {
    /// The shapes and targets of these kinds.
    pub fn new(kinds: &[FaultKind], allowed: &NemesisOptions, options: &DrawOptions) -> Mix {
        let seed = options.seed.stream("nemesis").stream("mix");
        let bag = |kind: &FaultKind| {
            let aims = allowed.aims(kind, options.nodes_of(&allowed.of(kind).roles));
            let at_leaders = aims.iter().copied().find(|aim| aim.is_at_leaders() && options.primaries);
            let others = aims.iter().flat_map(|&aim| std::iter::repeat_n(aim, weight(aim))).collect();
            let rng = seed.stream(kind.as_str()).rng();
            (kind.clone(), ShuffleBag { at_leaders, others, left: Vec::new(), rng })
        };
        let one_in_n = |name| OneInN { rng: seed.stream(name).rng(), position: 0, chosen: 0 };
        Mix {
            bags: kinds.iter().map(bag).collect(),
            deposing: one_in_n("deposing"),
            others: one_in_n("others"),
        }
    }

    /// Makes the first partition one that is no bridge, if possible. If the middle node of a bridge leads,
    /// the bridge separates only followers, which exchange no messages, and a short trial has only one
    /// partition.
    pub fn postpone_bridges(&mut self) {
        if let Some(bag) = self.bags.get_mut(&FaultKind::Partition) {
            bag.refill();
            if let [.., second, first] = &mut bag.left[..]
                && *first == Aim::Shape(Shape::Bridge)
            {
                std::mem::swap(first, second);
            }
        }
    }

    /// Whether a fault of this kind has any allowed shape or target.
    pub fn has(&self, kind: &FaultKind) -> bool {
        self.bags.get(kind).is_some_and(|bag| bag.at_leaders.is_some() || !bag.others.is_empty())
    }

    /// The shape or target of the next fault of this kind.
    ///
    /// # Panics
    /// When the kind has none; see [`Mix::has`].
    pub fn next_aim(&mut self, kind: &FaultKind) -> Aim {
        let bag = self.bags.get_mut(kind).expect("only kinds of the mix are drawn");
        match bag.at_leaders {
            Some(leaders) if bag.others.is_empty() => leaders,
            Some(leaders) => {
                let one_in_n =
                    if kind.definition().deposes_leaders { &mut self.deposing } else { &mut self.others };
                if one_in_n.next() { leaders } else { bag.next() }
            }
            None => bag.next(),
        }
    }
}

impl ShuffleBag {
    fn next(&mut self) -> Aim {
        if self.left.is_empty() {
            self.refill();
        }
        self.left.pop().expect("the bag was just filled")
    }

    fn refill(&mut self) {
        self.left.clone_from(&self.others);
        self.rng.shuffle(&mut self.left);
    }
}

impl OneInN {
    /// True once in every [`LEADERS_ONE_IN`] calls, at a random one of them.
    fn next(&mut self) -> bool {
        if self.position == 0 {
            self.chosen = self.rng.below(LEADERS_ONE_IN);
        }
        let is_chosen = self.position == self.chosen;
        self.position = (self.position + 1) % LEADERS_ONE_IN;
        is_chosen
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::KindOptions;

    #[test]
    fn names_are_those_of_the_formats() {
        for aim in WEIGHTS
            .map(|(aim, _)| aim)
            .into_iter()
            .chain([Aim::Shape(Shape::Primaries), Aim::Target(Reach::Primaries)])
        {
            let word = match aim {
                Aim::Shape(shape) => serde_json::to_value(shape),
                Aim::Target(reach) => serde_json::to_value(reach),
            };
            assert_eq!(word.expect("a word"), aim.to_string());
        }
    }

    #[test]
    fn the_leaders_have_a_third_and_the_others_their_weight() {
        let percent = |kind| -> Vec<(String, u64)> {
            let shares = shares(&KindOptions::all(&kind, 5).aims());
            shares.iter().map(|(aim, share)| (aim.to_string(), (share * 100.0).round() as u64)).collect()
        };
        let of = |words: &[(&str, u64)]| -> Vec<(String, u64)> {
            words.iter().map(|(word, share)| ((*word).to_owned(), *share)).collect()
        };
        assert_eq!(
            percent(FaultKind::Partition),
            of(&[
                ("halves", 13),
                ("one", 13),
                ("majorities-ring", 13),
                ("bridge", 13),
                ("primaries", 33),
                ("one-way", 13)
            ])
        );
        assert_eq!(
            percent(FaultKind::Kill),
            of(&[("one", 22), ("minority", 22), ("majority", 11), ("all", 11), ("primaries", 33)])
        );
        assert_eq!(percent(FaultKind::Damage), of(&[("one", 100)]));
    }

    fn kinds() -> [FaultKind; 2] {
        [FaultKind::Partition, FaultKind::Kill]
    }

    fn mix(kinds: &[FaultKind], allowed: &NemesisOptions, primaries: bool) -> Mix {
        let options = DrawOptions { primaries, ..crate::testing::draw_options(3) };
        Mix::new(kinds, allowed, &options)
    }

    #[test]
    fn one_of_three_consecutive_faults_affects_the_leaders() {
        let mut mix = mix(&kinds(), &NemesisOptions::default(), true);
        let mut positions = [0; 3];
        for _ in 0..300 {
            let row = [0, 1, 0].map(|kind| mix.next_aim(&kinds()[kind]).is_at_leaders());
            assert_eq!(row.iter().filter(|at_leaders| **at_leaders).count(), 1);
            positions[row.iter().position(|at_leaders| *at_leaders).expect("one")] += 1;
        }
        assert!(positions.iter().all(|count| (70..130).contains(count)), "{positions:?}");
    }

    #[test]
    fn only_allowed_shapes_and_targets_are_chosen() {
        let options = NemesisOptions::default()
            .with(FaultKind::Kill, KindOptions::Targets(vec![Reach::Primaries]))
            .with(FaultKind::Partition, KindOptions::Shapes(vec![Shape::Bridge]));
        let [partition, kill] = &kinds();
        let mut known = mix(&kinds(), &options, true);
        for _ in 0..20 {
            assert_eq!(known.next_aim(kill), Aim::Target(Reach::Primaries));
            assert_eq!(known.next_aim(partition), Aim::Shape(Shape::Bridge));
        }
        let unknown = mix(&kinds()[1..], &options, false);
        assert!(!unknown.has(kill) && !unknown.has(partition));
    }
}
