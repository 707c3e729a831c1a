//! Waits until all slots are free.

use super::{Context, Event, Generator, Next};

/// See [`synchronize`](super::Compose::synchronize).
#[derive(Clone, Debug)]
pub struct Synchronize<G> {
    open: bool,
    child: G,
}

/// Begins `child` when all visible slots are free. A slot whose operation ended indeterminate is free,
/// with a new process.
pub fn synchronize<G>(child: G) -> Synchronize<G> {
    Synchronize { open: false, child }
}

impl<O, R, G: Generator<O, R>> Generator<O, R> for Synchronize<G> {
    fn next(&mut self, cx: &mut Context) -> Next<O> {
        self.open |= cx.all_free();
        if self.open { self.child.next(cx) } else { Next::Wait(None) }
    }

    fn update(&mut self, cx: &mut Context, event: &Event<O, R>) {
        if self.open {
            self.child.update(cx, event);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::generator::testing::*;
    use crate::generator::*;

    #[test]
    fn a_slot_is_free_after_an_operation_in_doubt() {
        let phased = phases(vec![repeat("a").limit(2).boxed(), repeat("b").limit(2).boxed()]);
        let run = in_doubt(2, phased);
        assert_eq!(whens(&run), [(0, "a"), (0, "a"), (10, "b"), (10, "b")]);
        let mut processes: Vec<_> = run[2..].iter().map(|line| line.1).collect();
        processes.sort_unstable();
        assert_eq!(processes, [2, 3]);
    }

    #[test]
    fn only_visible_slots_must_be_free() {
        let slow = repeat("slow").limit(1).on_slots(SlotSet::one(Slot(0)));
        let gated = repeat("a").limit(2).synchronize().on_slots(SlotSet::one(Slot(1)));
        let run = perfect(2, 100, any(vec![slow.boxed(), gated.boxed()]));
        assert_eq!(run, [(0, 0, "slow"), (0, 1, "a"), (100, 1, "a")]);
    }

    #[test]
    fn slots_must_be_free_only_at_the_beginning() {
        let run = quick(2, repeat("a").limit(4).synchronize());
        assert_eq!(whens(&run), [(0, "a"), (0, "a"), (10, "a"), (10, "a")]);
    }
}
