//! The open operations at one point of the log, and the ways to extend a configuration there.
//!
//! Both search strategies (`breadth_first`, `depth_first`) use this state. There are three kinds of open
//! operations: *inert* ones, which can never change the state and are linearized as soon as the state allows
//! it; *blind* writes, which are possible in every state and lead to one state; and all *others*. Operations
//! indeterminate are possible from their call on, and counted by class.
//!
//! A blind write that no operation observes need not be ordered. When another blind write is linearized, each
//! open blind write may have happened just before it: it is *overwritten*. Such a write may pass its return
//! without a step of its own, or be linearized later where it is observed, at its own return at the latest. A
//! blind write is therefore linearized only in order to be observed, and no other blind write is tried
//! directly after one that has not been observed yet: that case is covered by the overwritten set.

use super::counts::Counts;
use super::erased_model::{EnabledStates, NextStates, OperationKind};
use super::frontier::{Comparison, Configuration};
use super::linearizations::{Linearized, PartialLinearizations};
use super::schedule::{Class, Schedule, Step};
use super::search_result::{DoubtMode, SearchStats};
use super::slot_set::SlotSet;
use super::states::States;
use super::task::{NEVER, Position};
use super::unsound::{UnsoundReduction, is_enabled};
use super::usage::{BudgetUsage, Spent, vec_bytes};

/// The states in which an open operation that is not a blind write is possible, as far as the model says.
#[derive(Clone, Copy)]
enum EnabledIn {
    /// Unknown: the model must be asked.
    Unknown,
    /// Only this state.
    Only(u32),
    /// Every state except this one.
    AllBut(u32),
}

/// A configuration after one more operation.
pub(super) struct Successor<W> {
    pub configuration: Configuration<W>,
    /// The return of that operation.
    pub done: Position,
    /// Whether inert operations were linearized directly after it.
    pub observed: bool,
}

/// Marks an operation that leads to several states.
const SEVERAL: u32 = u32::MAX;
/// Marks an indeterminate operation that leads to no state.
const IMPOSSIBLE: u32 = u32::MAX - 1;
/// Marks the absence of a state or an operation.
const NONE: u32 = u32::MAX;

pub(super) struct SearchState<'s, 'm, 'b, W> {
    pub schedule: &'s Schedule<'s>,
    pub usage: &'m mut BudgetUsage<'b>,
    pub stats: SearchStats,
    pub counts: Counts,
    pub inert: W,
    pub blind: W,
    pub others: W,
    pub linearizations: Option<PartialLinearizations>,
    /// The position of the return that is being processed.
    pub now: Position,
    mode: DoubtMode,
    /// Whether the set of linearized operations determines the state.
    state_is_implied: bool,
    states: States<'s, W>,
    /// The required operation in each slot.
    occupant: Vec<u32>,
    enabled_in: Vec<EnabledIn>,
    /// The state after the blind write in each slot.
    target: Vec<u32>,
    /// The representative of that state when the blind writes were last compared.
    representatives: Vec<u32>,
    /// For each slot, the slots with equivalent operations that return earlier: these are linearized first.
    earlier_twins: Vec<W>,
    /// The position up to which `earlier_twins` is complete for blind writes: after it, more of their states
    /// become equivalent.
    twins_until: Position,
    called_in_doubt: Vec<u32>,
    active: Vec<u32>,
    /// The state after a blind write of each class.
    class_target: Vec<u32>,
    /// Bytes held by the search outside of this struct when they were last counted.
    other_bytes: usize,
    counted_state_bytes: usize,
}

impl<'s, 'm, 'b, W: SlotSet> SearchState<'s, 'm, 'b, W> {
    pub(super) fn new(
        mode: DoubtMode,
        schedule: &'s Schedule<'s>,
        recorded: bool,
        usage: &'m mut BudgetUsage<'b>,
    ) -> Self {
        let (width, classes) = (schedule.width, schedule.classes.len());
        SearchState {
            schedule,
            usage,
            stats: SearchStats::default(),
            counts: Counts::new(classes),
            inert: W::empty(width),
            blind: W::empty(width),
            others: W::empty(width),
            linearizations: recorded.then(PartialLinearizations::new),
            now: 0,
            mode,
            state_is_implied: classes == 0
                && schedule.operations.are_order_free(0..schedule.required.len() as u32),
            states: States::new(schedule),
            occupant: vec![NONE; width],
            enabled_in: vec![EnabledIn::Unknown; width],
            target: vec![NONE; width],
            representatives: vec![NONE; width],
            earlier_twins: vec![W::empty(width); width],
            twins_until: 0,
            called_in_doubt: vec![0; classes],
            active: Vec::new(),
            class_target: vec![NONE; classes],
            other_bytes: 0,
            counted_state_bytes: 0,
        }
    }

    /// The configuration before the first event.
    pub(super) fn initial(&mut self) -> Configuration<W> {
        self.states.table.push_initial();
        let state = self.intern();
        let (linearized, overwritten) = (W::empty(self.schedule.width), W::empty(self.schedule.width));
        Configuration {
            linearized,
            overwritten,
            state,
            counts: Counts::NONE,
            last_step: 0,
            unobserved: false,
            pending_class: 0,
        }
    }

    pub(super) fn comparison(&self) -> Comparison<'_, W> {
        Comparison {
            inert: &self.inert,
            counts: &self.counts,
            ignore_counts: self.mode == DoubtMode::Greedy,
            state_is_implied: self.state_is_implied,
        }
    }

    /// Applies a step of the schedule: a call opens an operation, a return closes it.
    pub(super) fn apply_step(&mut self, step: Step) {
        match step {
            Step::CallInDoubt(class) => self.call_in_doubt(class),
            Step::Call(required) => self.open(required),
            Step::Return(required) => self.close(required),
        }
    }

    /// Undoes the step that was applied last.
    pub(super) fn undo_step(&mut self, step: Step) {
        match step {
            Step::CallInDoubt(class) => {
                self.called_in_doubt[class as usize] -= 1;
                if self.called_in_doubt[class as usize] == 0 {
                    self.active.pop();
                }
            }
            Step::Call(required) => self.close(required),
            Step::Return(required) => self.open(required),
        }
        self.twins_until = 0;
    }

    /// Begins to process the return at this position.
    pub(super) fn begin_return(&mut self, now: Position) {
        self.now = now;
        if now > self.twins_until {
            self.order_blind_writes();
        }
    }

    /// Removes the classes of indeterminate operations that cannot be observed after `now`; returns whether
    /// there were any.
    pub(super) fn drop_expired_classes(&mut self) -> bool {
        let (classes, now) = (&self.schedule.classes, self.now);
        let before = self.active.len();
        self.active.retain(|class| classes[*class as usize].until > now);
        self.active.len() < before
    }

    /// Removes the counts of classes that cannot be observed after `now`.
    pub(super) fn drop_expired_counts(&mut self, configuration: &mut Configuration<W>) {
        let (classes, now) = (&self.schedule.classes, self.now);
        let over = |class: u32| classes[class as usize].until <= now;
        configuration.counts = self.counts.without(configuration.counts, over);
    }

    fn call_in_doubt(&mut self, class: u32) {
        self.called_in_doubt[class as usize] += 1;
        if self.called_in_doubt[class as usize] > 1 {
            return;
        }
        self.active.push(class);
        let Class { task, is_blind, .. } = self.schedule.classes[class as usize];
        if is_blind && self.class_target[class as usize] == NONE {
            self.states.table.write(task);
            self.class_target[class as usize] = self.intern();
        }
    }

    fn open(&mut self, required: u32) {
        let slot = self.schedule.required[required as usize].slot as usize;
        self.occupant[slot] = required;
        let (enabled_states, is_inert) = match self.states.table.open(required) {
            OperationKind::Blind => {
                self.target[slot] = self.intern();
                self.representatives[slot] = self.representative_of_blind(slot);
                let same = |search: &Self, other: usize| {
                    search.representatives[other] == search.representatives[slot]
                };
                self.order_twins(slot, &self.blind.clone(), same);
                return self.blind.insert(slot);
            }
            OperationKind::Inert(enabled_states) => (enabled_states, true),
            OperationKind::Other(enabled_states) => (enabled_states, false),
        };
        self.enabled_in[slot] = match enabled_states {
            EnabledStates::Only => EnabledIn::Only(self.intern()),
            EnabledStates::AllBut => EnabledIn::AllBut(self.intern()),
            EnabledStates::Unknown => EnabledIn::Unknown,
        };
        self.states.slot_called(slot);
        if is_inert {
            self.inert.insert(slot);
            return;
        }
        let same =
            |search: &Self, other: usize| search.states.table.are_equal(required, search.occupant[other]);
        self.order_twins(slot, &self.others.clone(), same);
        self.others.insert(slot);
    }

    /// Finds the open operations that are equivalent to the one in `slot`. Of equivalent operations, the one
    /// that returns first is linearized first.
    fn order_twins(&mut self, slot: usize, open: &W, same: impl Fn(&Self, usize) -> bool) {
        let done = |slot: usize| self.schedule.required[self.occupant[slot] as usize].done;
        let mut earlier_twins = W::empty(self.schedule.width);
        let own = done(slot);
        let twins: Vec<(usize, bool)> =
            open.slots().filter(|other| same(self, *other)).map(|other| (other, done(other) < own)).collect();
        for (other, goes_first) in twins {
            match goes_first {
                true => earlier_twins.insert(other),
                false => self.earlier_twins[other].insert(slot),
            }
        }
        self.earlier_twins[slot] = earlier_twins;
    }

    fn close(&mut self, required: u32) {
        let slot = self.schedule.required[required as usize].slot as usize;
        if self.inert.contains(slot) {
            return self.inert.remove(slot);
        }
        let set = if self.blind.contains(slot) { &mut self.blind } else { &mut self.others };
        set.remove(slot);
        set.slots().for_each(|other| self.earlier_twins[other].remove(slot));
    }

    /// The representative of the state after the blind write in this slot.
    fn representative_of_blind(&mut self, slot: usize) -> u32 {
        let representative = self.states.representative(self.target[slot], self.now);
        let lifetime = self.states.lifetime(representative);
        for until in [lifetime.observed_until, lifetime.distinguished_until]
            .into_iter()
            .filter(|until| *until >= self.now)
        {
            self.twins_until = self.twins_until.min(until);
        }
        representative
    }

    /// Finds the open blind writes that are equivalent now.
    fn order_blind_writes(&mut self) {
        self.twins_until = NEVER;
        let mut writes: Vec<(u32, Position, usize)> = Vec::new();
        for slot in self.blind.clone().slots() {
            self.representatives[slot] = self.representative_of_blind(slot);
            let done = self.schedule.required[self.occupant[slot] as usize].done;
            writes.push((self.representatives[slot], done, slot));
        }
        writes.sort_unstable();
        let mut earlier_twins = W::empty(self.schedule.width);
        for (i, &(state, _, slot)) in writes.iter().enumerate() {
            if i > 0 && writes[i - 1].0 != state {
                earlier_twins = W::empty(self.schedule.width);
            }
            self.earlier_twins[slot] = earlier_twins.clone();
            earlier_twins.insert(slot);
        }
    }

    /// Whether an operation could still observe the blind write in this slot at its return, which is now.
    pub(super) fn may_be_observed(&self, slot: usize) -> bool {
        let lifetime = self.states.lifetime(self.target[slot]);
        match is_enabled(UnsoundReduction::UnreadStaysHidden) {
            true => lifetime.distinguished_until > self.now,
            false => {
                lifetime.observed_until > self.now && !is_enabled(UnsoundReduction::OverwrittenStaysHidden)
            }
        }
    }

    /// Linearizes every open inert operation that is possible in the state; returns whether there was one.
    pub(super) fn linearize_inert(&mut self, configuration: &mut Configuration<W>) -> Result<bool, Spent> {
        configuration.state = self.states.representative(configuration.state, self.now);
        let state = configuration.state;
        self.states.forget_outdated(state);
        if is_enabled(UnsoundReduction::EagerRepeatedWrites) {
            let there = |slot: &usize| self.states.representative(self.target[*slot], self.now) == state;
            self.blind.slots().filter(there).for_each(|slot| configuration.linearized.insert(slot));
        }
        let open = self.inert.clone().without(&configuration.linearized);
        if open.is_empty() {
            return Ok(false);
        }
        if !open.is_subset(self.states.tried(state).0) {
            let untried = open.clone().without(self.states.tried(state).0);
            for slot in untried.slots() {
                self.try_operation(state, slot)?;
            }
        }
        let possible = open.and(self.states.tried(state).1);
        if possible.is_empty() {
            return Ok(false);
        }
        if let Some(linearizations) = &mut self.linearizations {
            for slot in possible.slots() {
                linearizations
                    .record(&mut configuration.last_step, Linearized::Required(self.occupant[slot]));
            }
        }
        configuration.linearized = configuration.linearized.clone().or(&possible);
        Ok(true)
    }

    /// Whether the operation in a slot is possible in a state.
    fn enabled_in(&mut self, state: u32, slot: usize) -> Result<bool, Spent> {
        let (tried, possible) = self.states.tried(state);
        if tried.contains(slot) {
            return Ok(possible.contains(slot));
        }
        self.try_operation(state, slot)
    }

    fn try_operation(&mut self, state: u32, slot: usize) -> Result<bool, Spent> {
        let required = self.occupant[slot];
        let possible = match self.enabled_in[slot] {
            EnabledIn::Only(other) if other != state => false,
            EnabledIn::AllBut(other) => other != state,
            _ => {
                self.usage.count_step()?;
                if self.inert.contains(slot) {
                    self.states.table.can_follow(state, required)
                } else {
                    let to = match self.states.table.follow(state, required) {
                        NextStates::Impossible => None,
                        NextStates::One => Some(self.intern()),
                        NextStates::Several => Some(SEVERAL),
                    };
                    to.inspect(|to| self.states.cache_transition(state, required, *to)).is_some()
                }
            }
        };
        self.states.set_possible(state, slot, possible);
        Ok(possible)
    }

    /// Adds to `into` every configuration that one more operation makes of `from`. Where the state is
    /// determined by the linearized set, configurations that `is_known` accepts are left out before the model
    /// is asked.
    pub(super) fn extend(
        &mut self,
        from: &Configuration<W>,
        into: &mut Vec<Successor<W>>,
        mut is_known: impl FnMut(&Configuration<W>, &Comparison<'_, W>) -> bool,
    ) -> Result<(), Spent> {
        self.usage.count_step()?;
        self.extend_by_others(from, into, &mut is_known)?;
        if !from.unobserved {
            self.extend_by_blind(from, into)?;
        }
        self.extend_by_doubtful(from, into)
    }

    fn extend_by_others(
        &mut self,
        from: &Configuration<W>,
        into: &mut Vec<Successor<W>>,
        is_known: &mut impl FnMut(&Configuration<W>, &Comparison<'_, W>) -> bool,
    ) -> Result<(), Spent> {
        let open = self.others.clone().without(&from.linearized);
        for slot in open.slots() {
            let required = self.occupant[slot];
            if !self.earlier_twins[slot].is_subset(&from.linearized) || !self.may_come_next(from, required) {
                continue;
            }
            if self.state_is_implied {
                let mut to = Configuration { unobserved: false, ..from.clone() };
                to.linearized.insert(slot);
                if is_known(&to, &self.comparison()) {
                    continue;
                }
            }
            if !self.enabled_in(from.state, slot)? {
                continue;
            }
            let done = self.schedule.required[required as usize].done;
            let mut to = Configuration { unobserved: false, pending_class: 0, ..from.clone() };
            to.linearized.insert(slot);
            self.record(&mut to, Linearized::Required(required));
            match self.states.cached_transition(from.state, required) {
                Some(state) if state != SEVERAL => {
                    to.state = state;
                    self.push_successor(to, done, into)?;
                }
                _ => {
                    self.usage.count_step()?;
                    self.states.table.apply(from.state, required);
                    self.push_successors(&to, done, into)?;
                }
            }
        }
        Ok(())
    }

    fn extend_by_blind(
        &mut self,
        from: &Configuration<W>,
        into: &mut Vec<Successor<W>>,
    ) -> Result<(), Spent> {
        let open = self.blind.clone().without(&from.linearized);
        for slot in open.slots() {
            if !self.earlier_twins[slot].is_subset(&from.linearized) {
                continue;
            }
            let required = self.occupant[slot];
            let mut to = from.clone();
            to.linearized.insert(slot);
            to.overwritten = open.clone();
            to.overwritten.remove(slot);
            (to.state, to.unobserved) = (self.target[slot], true);
            self.record(&mut to, Linearized::BlindWrite(required));
            self.push_successor(to, self.schedule.required[required as usize].done, into)?;
        }
        Ok(())
    }

    fn extend_by_doubtful(
        &mut self,
        from: &Configuration<W>,
        into: &mut Vec<Successor<W>>,
    ) -> Result<(), Spent> {
        let classes = &self.schedule.classes[..];
        let last = usize::from(from.pending_class).checked_sub(1).map(|class| classes[class].task);
        let counted = self.mode != DoubtMode::Unlimited;
        let (mut next, mut enabled_until) = (0, 0);
        while let Some(&class) = self.active.get(next) {
            next += 1;
            let Class { task, until, .. } = classes[class as usize];
            let target = self.class_target[class as usize];
            if until < self.now
                || target != NONE && from.unobserved
                || counted && self.counts.of(from.counts, class) >= self.called_in_doubt[class as usize]
            {
                continue;
            }
            // As `may_come_next`, but with one dynamic call for a run of classes: a lock has thousands.
            if let Some(last) = last.filter(|_| next > enabled_until) {
                let enabled = self.states.table.first_enabled(last, classes, &self.active[next - 1..]);
                enabled_until = next - 1 + enabled.end;
                if enabled.start > 0 {
                    next += enabled.start - 1;
                    continue;
                }
            }
            let (mut state, mut is_single) = (from.state, true);
            if target == NONE {
                self.usage.count_step()?;
                match self.after_doubtful(from.state, task) {
                    Some(SEVERAL) => is_single = false,
                    Some(after) if self.is_useful(from.state, after) => state = after,
                    _ => continue,
                }
            }
            let mut to = Configuration { state, unobserved: true, pending_class: 0, ..from.clone() };
            if target != NONE {
                to.state = self.states.representative(target, self.now);
                to.overwritten = self.blind.clone().without(&from.linearized);
                if to.state == from.state && to.overwritten == from.overwritten {
                    continue;
                }
            } else {
                // 0 allows every next operation, so a class that does not fit only loses the pruning.
                to.pending_class = u16::try_from(class + 1).unwrap_or(0);
            }
            if counted {
                to.counts = self.counts.with_one_more(from.counts, class);
            }
            self.record(&mut to, Linearized::InDoubt(class));
            if is_single {
                self.push_successor(to, NEVER, into)?;
                continue;
            }
            self.states.table.apply(from.state, task);
            while let Some(state) = self.states.intern() {
                if self.is_useful(from.state, state) {
                    self.push_successor(Configuration { state, ..to.clone() }, NEVER, into)?;
                }
            }
        }
        Ok(())
    }

    /// The state after an indeterminate operation, or [`SEVERAL`].
    fn after_doubtful(&mut self, state: u32, task: u32) -> Option<u32> {
        let after = self.states.cached_transition(state, task).unwrap_or_else(|| {
            let after = match self.states.table.follow(state, task) {
                NextStates::Impossible => IMPOSSIBLE,
                NextStates::One => self.intern(),
                NextStates::Several => SEVERAL,
            };
            self.states.cache_transition(state, task, after);
            after
        });
        (after != IMPOSSIBLE).then_some(after)
    }

    /// An indeterminate operation that changes nothing, or leads to an unobservable state, is better left
    /// out.
    fn is_useful(&mut self, before: u32, after: u32) -> bool {
        self.states.lifetime(after).observed_until >= self.now
            && self.states.representative(after, self.now) != before
    }

    /// Whether this operation may come next: after an indeterminate operation that was not observed yet, only
    /// those that it may enable.
    fn may_come_next(&self, from: &Configuration<W>, next: u32) -> bool {
        from.pending_class == 0 || {
            let last = &self.schedule.classes[usize::from(from.pending_class) - 1];
            self.states.table.may_enable(last.task, next)
        }
    }

    /// Adds the configuration once for each state that the model has produced.
    fn push_successors(
        &mut self,
        to: &Configuration<W>,
        done: Position,
        into: &mut Vec<Successor<W>>,
    ) -> Result<(), Spent> {
        while let Some(state) = self.states.intern() {
            self.push_successor(Configuration { state, ..to.clone() }, done, into)?;
        }
        Ok(())
    }

    fn push_successor(
        &mut self,
        mut configuration: Configuration<W>,
        done: Position,
        into: &mut Vec<Successor<W>>,
    ) -> Result<(), Spent> {
        let observed = self.linearize_inert(&mut configuration)?;
        if observed {
            (configuration.unobserved, configuration.pending_class) = (false, 0);
        }
        into.push(Successor { configuration, done, observed });
        if self.states.bytes() > self.counted_state_bytes + UNCOUNTED_BYTES_MAX {
            self.count_bytes(self.other_bytes)
        } else {
            Ok(())
        }
    }

    pub(super) fn record(&mut self, configuration: &mut Configuration<W>, what: Linearized) {
        if let Some(linearizations) = &mut self.linearizations {
            linearizations.record(&mut configuration.last_step, what);
        }
    }

    /// The required operation in this slot.
    pub(super) fn operation_in(&self, slot: usize) -> u32 {
        self.occupant[slot]
    }

    /// The number of the state that the model has just produced.
    fn intern(&mut self) -> u32 {
        self.states.intern().expect("the model has produced a state")
    }

    /// The number of known states.
    pub(super) fn state_count(&self) -> usize {
        self.states.len()
    }

    /// Removes all states that neither these configurations nor open operations refer to.
    pub(super) fn retain_states(&mut self, frontier: &mut [Configuration<W>]) {
        let of_frontier = frontier.iter_mut().map(|configuration| &mut configuration.state);
        let blind = &self.blind;
        let targets = self.target.iter_mut().chain(&mut self.representatives).enumerate();
        let width = self.schedule.width;
        let targets = targets.filter(|(slot, _)| blind.contains(*slot % width));
        let of_classes = self.class_target.iter_mut().filter(|target| **target != NONE);
        let bound = self.inert.clone().or(&self.others);
        let of_follows =
            self.enabled_in.iter_mut().enumerate().filter_map(|(slot, enabled_in)| match enabled_in {
                EnabledIn::Only(state) | EnabledIn::AllBut(state) if bound.contains(slot) => Some(state),
                _ => None,
            });
        let held = of_frontier.chain(targets.map(|(_, target)| target)).chain(of_classes).chain(of_follows);
        self.states.retain(held);
    }

    /// Bytes held by this struct.
    pub(super) fn bytes(&self) -> usize {
        let linearizations = self.linearizations.as_ref().map_or(0, PartialLinearizations::bytes);
        let width = self.schedule.width * (W::heap_bytes(self.schedule.width) + size_of::<W>() + 24);
        let classes =
            vec_bytes(&self.called_in_doubt) + vec_bytes(&self.class_target) + vec_bytes(&self.active);
        self.states.bytes() + self.counts.bytes() + linearizations + width + classes
    }

    /// Reports the memory held: by this struct, and `other_bytes` it.
    pub(super) fn count_bytes(&mut self, other_bytes: usize) -> Result<(), Spent> {
        (self.other_bytes, self.counted_state_bytes) = (other_bytes, self.states.bytes());
        self.usage.set_bytes(other_bytes + self.bytes())
    }
}

/// The memory is counted again after the states have grown by this many bytes.
const UNCOUNTED_BYTES_MAX: usize = 1 << 18;
