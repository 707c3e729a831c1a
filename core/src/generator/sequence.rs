//! Generators one after the other.

use super::compose::Boxed;

use super::{Context, Event, Generator, Next};
use std::collections::VecDeque;

/// See [`sequence`] .
pub struct Sequence<O, R> {
    members: VecDeque<Boxed<O, R>>,
}

/// These generators, one after the other. The next begins as soon as one is done; operations of the previous
/// one may still be open.
pub fn sequence<O, R>(members: Vec<Boxed<O, R>>) -> Sequence<O, R> {
    Sequence { members: members.into() }
}

impl<O, R> Generator<O, R> for Sequence<O, R> {
    fn next(&mut self, cx: &mut Context) -> Next<O> {
        while let Some(member) = self.members.front_mut() {
            match member.next(cx) {
                Next::Done => drop(self.members.pop_front()),
                next => return next,
            }
        }
        Next::Done
    }

    /// Only the current member receives events.
    fn update(&mut self, cx: &mut Context, event: &Event<O, R>) {
        if let Some(member) = self.members.front_mut() {
            member.update(cx, event);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generator::testing::*;
    use crate::generator::*;

    #[test]
    fn a_sequence_does_not_wait_for_open_operations() {
        let both = sequence(vec![repeat("a").limit(1).boxed(), repeat("b").limit(1).boxed()]);
        assert_eq!(whens(&quick(2, both)), [(0, "a"), (0, "b")]);
    }

    #[test]
    fn a_phase_waits_for_open_operations() {
        let both = phases(vec![repeat("a").limit(1).boxed(), repeat("b").limit(1).boxed()]);
        assert_eq!(whens(&quick(2, both)), [(0, "a"), (10, "b")]);
        let then = repeat("a").limit(3).then(repeat("b").limit(1));
        assert_eq!(whens(&quick(2, then)), [(0, "a"), (0, "a"), (10, "a"), (20, "b")]);
    }

    #[test]
    fn an_empty_sequence_is_done_at_once() {
        assert_eq!(quick(1, sequence::<&str, ()>(vec![])), []);
        assert_eq!(
            quick(1, phases(vec![repeat("a").limit(0).boxed(), repeat("b").limit(1).boxed()])),
            [(0, 0, "b")]
        );
    }
}
