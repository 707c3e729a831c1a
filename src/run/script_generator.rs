//! A script as a generator: each fault at its time, each operation at its time or as soon as its slot is free.

use crate::plan::script::Script;
use elenchus_core::fault::{Fault, FaultId};
use elenchus_core::generator::{Action, Context, Event, Generator, Next, What};
use elenchus_core::process::Slot;
use elenchus_core::sorting::OrderBy;
use elenchus_core::time::Time;
use elenchus_core::workload::Vocabulary;
use elenchus_nemeses::schedule::{RETRY, TRIES_MAX};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// One phase of a script. It ends no sooner than the phase in the script.
#[derive(Clone, Debug)]
pub struct ScriptGenerator<O> {
    left: VecDeque<(Time, Act<O>)>,
    until: Time,
    /// The faults whose injection has ended, with success or not.
    injected: BTreeSet<FaultId>,
    /// How often healing was tried, for each fault that is being healed.
    healing: BTreeMap<FaultId, u32>,
}

#[derive(Clone, Debug)]
enum Act<O> {
    Ask(Slot, O),
    Inject(FaultId, Fault),
    Heal(FaultId),
}

impl<O: Clone> ScriptGenerator<O> {
    /// The main phase, and the last operations if the script has any.
    pub fn phases<V: Vocabulary<Op = O> + ?Sized>(
        script: &Script,
        vocabulary: &V,
    ) -> Result<(ScriptGenerator<O>, Option<ScriptGenerator<O>>), String> {
        let final_phase = script.final_ns.map_or(Time::MAX, Time);
        let (mut first, mut last) = (Vec::new(), Vec::new());
        for fault in &script.faults {
            first.push((Time(fault.at_ns), Act::Inject(fault.id, fault.fault.clone())));
            let heal = fault.heal_ns.map(Time).filter(|at| *at <= final_phase);
            first.extend(heal.map(|at| (at, Act::Heal(fault.id))));
        }
        for (number, step) in script.operations.iter().enumerate() {
            let op = vocabulary.decode_op(&step.f, step.key().as_ref(), &step.value());
            let op = op.map_err(|what| format!("script: operation {number}: {what}"))?;
            let at = Time(step.at_ns);
            let part = if at < final_phase { &mut first } else { &mut last };
            part.push((at, Act::Ask(Slot(step.slot), op)));
        }
        let until = Time(script.until_ns);
        let has_final = !last.is_empty();
        let first = ScriptGenerator::new(first, if has_final { Time::ZERO } else { until });
        Ok((first, has_final.then(|| ScriptGenerator::new(last, until))))
    }

    fn new(mut acts: Vec<(Time, Act<O>)>, until: Time) -> ScriptGenerator<O> {
        // The sort is stable: actions at the same time keep the order of the script.
        acts.order_by_key(|(at, _)| *at);
        ScriptGenerator { left: acts.into(), until, injected: BTreeSet::new(), healing: BTreeMap::new() }
    }

    /// Tries again to heal a fault that could not be healed, as a drawn schedule does.
    fn healed(&mut self, id: FaultId, now: Time, ok: bool) {
        if ok || self.healing.get(&id).is_none_or(|tries| *tries >= TRIES_MAX) {
            self.healing.remove(&id);
            return;
        }
        let again = now + RETRY;
        let place = self.left.partition_point(|(at, _)| *at <= again);
        self.left.insert(place, (again, Act::Heal(id)));
    }

    /// The first action that is due and possible. Operations of one slot keep their order, and a fault is healed only after
    /// its injection has ended.
    fn ready(&self, cx: &Context) -> Option<usize> {
        let mut busy = BTreeSet::new();
        let due = self.left.iter().take_while(|(at, _)| *at <= cx.now);
        due.enumerate().find_map(|(place, (_, act))| {
            let can = match act {
                Act::Ask(slot, _) => !busy.contains(slot) && (cx.is_free(*slot) || !busy.insert(*slot)),
                Act::Inject(..) => true,
                Act::Heal(id) => self.injected.contains(id),
            };
            can.then_some(place)
        })
    }
}

impl<O: Clone, R> Generator<O, R> for ScriptGenerator<O> {
    fn next(&mut self, cx: &mut Context) -> Next<O> {
        if let Some((_, act)) = self.ready(cx).and_then(|place| self.left.remove(place)) {
            return match act {
                Act::Ask(slot, op) => Next::Invoke(slot, Action::Client(op)),
                Act::Inject(id, fault) => Next::Invoke(Context::NEMESIS, Action::Inject(id, fault)),
                Act::Heal(id) => {
                    *self.healing.entry(id).or_insert(0) += 1;
                    Next::Invoke(Context::NEMESIS, Action::Heal(id))
                }
            };
        }
        match self.left.iter().map(|(at, _)| *at).find(|at| *at > cx.now) {
            Some(at) => Next::Wait(Some(at)),
            None if !self.left.is_empty() || !self.healing.is_empty() => Next::Wait(None),
            None if cx.now < self.until => Next::Wait(Some(self.until)),
            None => Next::Done,
        }
    }

    fn update(&mut self, cx: &mut Context, event: &Event<O, R>) {
        match &event.what {
            What::Injected(id, _) => drop(self.injected.insert(*id)),
            What::Healed(id, healed) => self.healed(*id, cx.now, healed.is_ok()),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::fault::{FaultAction, Target};
    use elenchus_core::generator::simulate::{End, Perfect, simulate};
    use elenchus_core::process::{NodeId, Process};
    use std::time::Duration;

    const MS: u64 = 1_000_000;

    fn run(acts: Vec<(Time, Act<&'static str>)>, until_ms: u64) -> Vec<String> {
        let mut actor = ScriptGenerator::new(acts, Time(until_ms * MS));
        let run = simulate::<&'static str, ()>(
            &mut actor,
            &mut Perfect(Duration::from_millis(5)),
            Context::new(2),
            100,
        );
        assert_eq!(run.end, End::Done);
        let line = |event: &Event<&str, ()>| {
            let what = match &event.what {
                What::Invoked(op) => format!("{op} in {}", event.slot.0),
                What::Inject(..) => "inject".into(),
                What::Heal(_) => "heal".into(),
                _ => return None,
            };
            Some(format!("{} {what}", event.time.0 / MS))
        };
        let mut lines: Vec<String> = run.events.iter().filter_map(line).collect();
        lines.push(format!("{} end", run.ended.0 / MS));
        lines
    }

    #[test]
    fn actions_happen_at_their_time_and_operations_wait_for_their_slot() {
        let ask = |at: u64, slot, op| (Time(at * MS), Act::Ask(Slot(slot), op));
        let lines = run(vec![ask(20, 1, "d"), ask(10, 0, "a"), ask(12, 0, "b"), ask(12, 1, "c")], 0);
        assert_eq!(lines, ["10 a in 0", "12 c in 1", "15 b in 0", "20 d in 1", "20 end"]);
    }

    #[test]
    fn healing_is_tried_again_a_limited_number_of_times() {
        let kill = Fault::from(FaultAction::Kill { nodes: Target::Nodes(NodeId::numbered(1)) });
        let acts = vec![(Time::ZERO, Act::Inject(FaultId(1), kill)), (Time(MS), Act::Heal(FaultId(1)))];
        let mut actor: ScriptGenerator<&str> = ScriptGenerator::new(acts, Time::ZERO);
        let mut cx = Context::new(1);
        let mut heals = Vec::new();
        let (time, slot, process) = (Time::ZERO, Context::NEMESIS, Process::NEMESIS);
        let event_of = |what| Event::<&str, ()> { time, slot, process, what };
        for at in 0..4_000 {
            cx.now = Time(at * MS);
            match Generator::<&str, ()>::next(&mut actor, &mut cx) {
                Next::Invoke(_, Action::Inject(id, _)) => {
                    let injected = What::Injected(id, Err("not done".into()));
                    actor.update(&mut cx, &event_of(injected));
                }
                Next::Invoke(_, Action::Heal(id)) => {
                    heals.push(at);
                    let is_waiting =
                        matches!(Generator::<&str, ()>::next(&mut actor, &mut cx), Next::Wait(None));
                    assert!(is_waiting, "it waits for the result of the last healing");
                    actor.update(&mut cx, &event_of(What::Healed(id, Err("not done".into()))));
                }
                Next::Done => break,
                _ => {}
            }
        }
        assert_eq!(heals, [1, 501, 1_001, 1_501]);
    }

    #[test]
    fn a_fault_is_healed_after_its_injection_and_the_phase_lasts_as_long_as_the_script() {
        let fault = Fault::from(FaultAction::Kill { nodes: Target::Nodes(vec![NodeId::new("n1")]) });
        let acts = vec![(Time(MS), Act::Inject(FaultId(0), fault)), (Time(MS), Act::Heal(FaultId(0)))];
        let lines = run(acts, 90);
        assert!(lines[0] == "1 inject" && lines[1].ends_with("heal") && lines[2] == "90 end", "{lines:?}");
    }
}
