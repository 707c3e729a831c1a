//! How the shapes and targets of old plans are drawn: with a single kind of fault, nearly always the leaders.
//!
//! Old plans do not list their faults, so their trials can be repeated only if this never changes.

use crate::mix::Aim;
use crate::target::Reach;
use crate::{FaultKind, partition};
use elenchus_core::fault::Shape;
use elenchus_core::random::Rng;

/// Draws the shapes and targets of an old plan.
#[derive(Debug, Default)]
pub(crate) struct Legacy {
    rounds: u64,
}

impl Legacy {
    /// The shapes and targets of a round that are known before it: two of the kinds that can depose a leader
    /// affect the leaders, and one in later rounds.
    pub fn round(&mut self, kinds: &[FaultKind], primaries: bool, when: &mut Rng) -> Vec<Option<Aim>> {
        let mut deposing: Vec<&FaultKind> =
            kinds.iter().filter(|kind| kind.definition().deposes_leaders).collect();
        when.shuffle(&mut deposing);
        deposing.truncate(if self.rounds == 0 { 2 } else { 1 });
        self.rounds += 1;
        let aim = |kind: &FaultKind| {
            let aim = if *kind == FaultKind::Partition {
                Aim::Shape(Shape::Primaries)
            } else {
                Aim::Target(Reach::Primaries)
            };
            (primaries && deposing.contains(&kind)).then_some(aim)
        };
        kinds.iter().map(aim).collect()
    }

    /// The shape or target of a fault that is injected now. `room`: how many more nodes a majority can do
    /// without.
    pub fn aim(&self, rng: &mut Rng, kind: &FaultKind, nodes: usize, room: usize, primaries: bool) -> Aim {
        if *kind == FaultKind::Partition {
            return Aim::Shape(shape(rng, nodes, room, primaries, self.rounds == 1));
        }
        let has_one_target = *kind == FaultKind::Membership || *kind == FaultKind::Damage;
        Aim::Target(if has_one_target { Reach::One } else { reach(rng, primaries) })
    }
}

fn reach(rng: &mut Rng, primaries: bool) -> Reach {
    let all = [
        (3, Reach::One),
        (3, Reach::Minority),
        (1, Reach::Majority),
        (1, Reach::All),
        (if primaries { 4 } else { 0 }, Reach::Primaries),
    ];
    weighted(rng, &all)
}

/// A shape for which there is room, if one exists; no bridge in the first round.
fn shape(rng: &mut Rng, nodes: usize, room: usize, primaries: bool, is_first: bool) -> Shape {
    let weight = |shape: Shape| match shape {
        Shape::Bridge if is_first => 0,
        Shape::Bridge => 4,
        Shape::Primaries if primaries => 3,
        Shape::Primaries => 0,
        Shape::One => 1,
        _ => 2,
    };
    let load = |shape| if shape == Shape::Primaries { 1 } else { partition::load(shape, nodes) };
    let all: Vec<(u64, Shape)> =
        partition::shapes(nodes).iter().map(|&shape| (weight(shape), shape)).collect();
    let fitting: Vec<(u64, Shape)> = all.iter().copied().filter(|(_, shape)| load(*shape) <= room).collect();
    let has_some = fitting.iter().any(|(weight, _)| *weight > 0);
    weighted(rng, if has_some { &fitting } else { &all })
}

fn weighted<T: Copy>(rng: &mut Rng, choices: &[(u64, T)]) -> T {
    let mut drawn = rng.below(choices.iter().map(|(weight, _)| weight).sum());
    for (weight, choice) in choices {
        match drawn.checked_sub(*weight) {
            Some(rest) => drawn = rest,
            None => return *choice,
        }
    }
    unreachable!("the draw is below the sum of the weights")
}
