//! Restricts a generator to some slots. It does not see other slots or their events.

use super::slots::SlotSet;
use super::{Context, Event, Generator, Next};

/// See [`clients`](super::Compose::clients), [`nemesis`](super::Compose::nemesis) and [`on_slots`](super::Compose::on_slots).
#[derive(Clone, Debug)]
pub struct Scope<G> {
    /// `None`: all slots.
    slots: Option<SlotSet>,
    nemesis: bool,
    child: G,
}

/// `child` on the clients' slots, without the nemesis.
pub fn clients<G>(child: G) -> Scope<G> {
    Scope { slots: None, nemesis: false, child }
}

/// `child` for the nemesis alone.
pub fn nemesis<G>(child: G) -> Scope<G> {
    Scope { slots: Some(SlotSet::EMPTY), nemesis: true, child }
}

/// `child` on these slots of clients alone (Jepsen's on-threads).
pub fn on_slots<G>(slots: SlotSet, child: G) -> Scope<G> {
    Scope { slots: Some(slots), nemesis: false, child }
}

impl<O, R, G: Generator<O, R>> Generator<O, R> for Scope<G> {
    fn next(&mut self, cx: &mut Context) -> Next<O> {
        let Scope { slots, nemesis, child } = self;
        cx.restricted(slots.as_ref(), *nemesis, |cx| child.next(cx))
    }

    fn update(&mut self, cx: &mut Context, event: &Event<O, R>) {
        let Scope { slots, nemesis, child } = self;
        let is_visible = match slots {
            _ if event.slot == Context::NEMESIS => *nemesis,
            Some(slots) => slots.contains(event.slot),
            None => true,
        };
        if is_visible {
            cx.restricted(slots.as_ref(), *nemesis, |cx| child.update(cx, event));
        }
    }
}

impl Context {
    fn restricted<T>(
        &mut self,
        slots: Option<&SlotSet>,
        nemesis: bool,
        look: impl FnOnce(&mut Context) -> T,
    ) -> T {
        match slots {
            Some(slots) => self.within(slots, nemesis, look),
            None => {
                let slots = self.slots().clone();
                self.within(&slots, nemesis, look)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generator::testing::*;
    use crate::generator::*;

    use crate::fault::{FaultAction, FaultId, Target};
    use crate::generator::testing::event_recorder;

    fn kill() -> Action<&'static str> {
        Action::Inject(FaultId(0), FaultAction::Kill { nodes: Target::Primaries }.into())
    }

    #[test]
    fn a_generator_stays_on_its_slots() {
        let some: SlotSet = [Slot(1), Slot(3)].into_iter().collect();
        let run = quick(4, repeat("a").limit(50).on_slots(some));
        assert!(run.iter().all(|line| [1, 3].contains(&line.1)));
        assert!([1, 3].iter().all(|&slot| run.iter().any(|line| line.1 == slot)));
    }

    #[test]
    fn clients_and_nemesis_see_only_their_own_events() {
        let ((client, client_events), (breaker, breaker_events)) = (event_recorder(3), event_recorder(0));
        let breaker = any(vec![breaker.boxed(), once(kill()).boxed(), sleep(ns(1)).boxed()]);
        let all = any(vec![client.clients().boxed(), breaker.nemesis().boxed()]);
        ended(1, all, &mut simulate::Quick);
        assert!(!client_events.borrow().is_empty() && client_events.borrow().iter().all(|&s| s == Slot(0)));
        assert!(breaker_events.borrow().is_empty(), "generators that are done receive no events");
    }

    #[test]
    fn the_nemesis_receives_events_of_faults_only() {
        struct Recorder(std::rc::Rc<std::cell::RefCell<Vec<Slot>>>, bool);
        impl Generator<&'static str, ()> for Recorder {
            fn next(&mut self, cx: &mut Context) -> Next<&'static str> {
                assert!(cx.sees_nemesis() && cx.pick().is_none());
                if std::mem::replace(&mut self.1, true) {
                    Next::Wait(None)
                } else {
                    Next::Invoke(Context::NEMESIS, kill())
                }
            }
            fn update(&mut self, _: &mut Context, event: &Event<&'static str, ()>) {
                self.0.borrow_mut().push(event.slot);
            }
        }
        let events = std::rc::Rc::default();
        let all = any(vec![
            repeat("a").limit(3).clients().boxed(),
            Recorder(std::rc::Rc::clone(&events), false).nemesis().boxed(),
        ]);
        simulate::simulate(&mut { all }, &mut simulate::Quick, Context::new(1), 99);
        assert_eq!(*events.borrow(), [Context::NEMESIS; 2]);
    }

    #[test]
    fn nested_scopes_are_intersected() {
        let inner = repeat("a").limit(5).on_slots(SlotSet::first(3));
        let run = quick(5, inner.on_slots([Slot(2), Slot(4)].into_iter().collect()));
        assert!(run.iter().all(|line| line.1 == 2) && run.len() == 5);
    }
}
