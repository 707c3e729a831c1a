//! The event loop of a trial: it asks the generator for operations and the schedule for faults, records all events, and
//! passes them to the world.
//!
//! Its rules are those of Jepsen (`jepsen.generator.interpreter`). The verdict depends on each of them:
//! - Completions are handled before new operations are requested. Otherwise operations would look more concurrent than
//!   they are.
//! - An invocation is in the file before the world may act on it, and a completion only after it was received. Recorded
//!   intervals can therefore only be too long, which never makes a correct history invalid.
//! - After an operation in doubt the slot continues with a new process number.
//! - Every operation and every fault has a deadline. After it the operation is in doubt, and a late answer is dropped.
//! - The trial ends when the history cannot be written.
//!
//! The loop knows nothing of clusters, sockets or tasks: those belong to the [`World`].

mod alarm;
mod log;
mod requests;
mod retries;

pub(super) use alarm::Alarm;
pub(super) use log::stored_error;
pub use log::{Log, Pages};
pub(super) use requests::FaultRequests;
pub(super) use retries::ReadRetries;

use elenchus_core::access::Access;
use elenchus_core::fault::{Fault, FaultId, Proof};
use elenchus_core::fault_log;
use elenchus_core::generator::{Action, Context, Event, Generator, Next, OptionalRequest, What};
use elenchus_core::note::NoteKind;
use elenchus_core::outcome::{Cause, Outcome};
use elenchus_core::process::{Process, Slot};
use elenchus_core::random::Seed;
use elenchus_core::time::Time;
use elenchus_core::workload::Vocabulary;
use elenchus_core::world::{Note, Wake, World};
use elenchus_nemeses::schedule::{FaultSchedule, FaultStep};
use requests::FaultRequest;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::oneshot::error::TryRecvError;

/// The deadlines of the event loop.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How long an operation may take before it is in doubt.
    pub operation: Duration,
    /// How long injecting or healing a fault may take.
    pub fault: Duration,
}

/// How a phase ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The generator is done and all operations have ended.
    Completed,
    /// The user interrupted the trial; operations may still be open.
    Interrupted,
}

/// An error of the trial, not of the system. The history so far is valid.
#[derive(Debug, thiserror::Error)]
pub enum EventLoopError {
    /// The log could not be written.
    #[error("cannot write the history: {0}")]
    Log(std::io::Error),
    /// The generator asked to wait while nothing could ever happen.
    #[error("the generator is stuck: no operation is open, no fault is pending, and it set no wake-up time")]
    Stalled,
    /// The generator used a slot that was not free.
    #[error("the generator invoked an operation in slot {0}, which was busy")]
    Busy(u32),
}

/// Sees every event that is recorded, for the terminal.
pub trait Observer<O, R> {
    /// An event was recorded.
    fn saw(&mut self, event: &Event<O, R>);
    /// The injection of a fault begins.
    fn injects(&mut self, _id: FaultId, _name: &str) {}
    /// The generator has a message for the user.
    fn told(&mut self, _text: &str) {}
    /// Called at least twice a second.
    fn tick(&mut self, _now: Time) {}
}

/// An observer that does nothing.
pub struct Silent;

impl<O, R> Observer<O, R> for Silent {
    fn saw(&mut self, _event: &Event<O, R>) {}
}

/// The event loop. Between two phases it keeps which slots are busy and which faults are in force.
pub struct Runner<'t, V: Vocabulary + ?Sized> {
    vocabulary: &'t V,
    world: &'t mut dyn World<V::Op, V::Ret>,
    observer: &'t mut dyn Observer<V::Op, V::Ret>,
    log: Log,
    limits: Limits,
    cx: Context,
    open: Vec<Option<Open<V::Op>>>,
    deadlines: BTreeSet<(Time, Slot)>,
    /// The faults of the current phase, until it has none left.
    schedule: Option<FaultSchedule>,
    /// Only in the first phase.
    alarm: Option<Alarm<'t>>,
    retries: Option<ReadRetries>,
    requests: Option<Rc<FaultRequests>>,
    /// The functions that the workload declares as writes.
    writes: Option<Vec<String>>,
    faults: BTreeMap<FaultId, Pending>,
    names: BTreeMap<FaultId, String>,
    unhealed: BTreeSet<FaultId>,
    batch: Vec<Order<V::Op>>,
    /// Whether operations are recorded and shown to the observer.
    records: bool,
    /// Whether the user interrupted the trial while faults were healed. The next phase then ends at once.
    is_interrupted: bool,
    /// Why the trial cannot go on, if a host is lost. That interrupts it like Ctrl-C.
    pub(super) lost_host: Option<String>,
}

/// An operation that has not ended.
struct Open<O> {
    process: Process,
    op: O,
    /// `None` if it is not recorded.
    access: Option<Access>,
    invoked: Time,
    deadline: Time,
}

/// The state of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pending {
    Injecting(Time),
    InForce,
    Healing(Time),
}

/// An action of the world, which is executed after the history is written.
enum Order<O> {
    Invoke(Slot, Process, O),
    Inject(FaultId, Fault),
    Heal(FaultId),
}

/// How often the observer is called at least.
const TICK: Duration = Duration::from_millis(500);
/// How often healing all faults is tried. For example, a cluster without a majority cannot add a member again.
const HEALINGS_MAX: u32 = 3;

impl<'t, V: Vocabulary + ?Sized> Runner<'t, V> {
    /// A runner with all slots free.
    pub fn new(
        vocabulary: &'t V,
        world: &'t mut dyn World<V::Op, V::Ret>,
        observer: &'t mut dyn Observer<V::Op, V::Ret>,
        log: Log,
        concurrency: u32,
        limits: Limits,
    ) -> Self {
        Runner {
            vocabulary,
            world,
            observer,
            log,
            limits,
            cx: Context::new(concurrency),
            open: (0..concurrency).map(|_| None).collect(),
            deadlines: BTreeSet::new(),
            schedule: None,
            alarm: None,
            retries: None,
            requests: None,
            writes: None,
            faults: BTreeMap::new(),
            names: BTreeMap::new(),
            unhealed: BTreeSet::new(),
            batch: Vec::new(),

            records: true,
            is_interrupted: false,
            lost_host: None,
        }
    }

    /// The same runner, its slots chosen by this seed.
    pub fn seeded(mut self, seed: Seed) -> Self {
        self.cx = self.cx.seeded(seed);
        self
    }

    /// The same runner, which follows this schedule beside the generator of its first phase.
    pub(crate) fn with_faults(mut self, schedule: FaultSchedule) -> Self {
        self.schedule = Some(schedule);
        self
    }

    /// The same runner, whose clients keep fresh reads waiting at paused and isolated nodes.
    pub(super) fn with_read_retries(self, retries: Option<ReadRetries>) -> Self {
        Runner { retries, ..self }
    }

    /// The same runner, which announces a violation in its first phase, and may end that early.
    pub(super) fn with_alarm(self, alarm: Alarm<'t>) -> Self {
        Runner { alarm: Some(alarm), ..self }
    }

    /// The same runner, which knows the functions that the workload declares as writes.
    pub(super) fn with_writes(self, writes: Option<Vec<String>>) -> Self {
        Runner { writes, ..self }
    }

    /// The same runner, which also injects and heals faults on request.
    pub(super) fn with_requests(self, requests: Rc<FaultRequests>) -> Self {
        Runner { requests: Some(requests), ..self }
    }

    /// Makes the next phase the one with the schedule and the alarm.
    pub(super) fn follow(&mut self, schedule: FaultSchedule, alarm: Alarm<'t>) {
        self.schedule = Some(schedule);
        self.alarm = Some(alarm);
    }

    /// Lets the generators use an optional request.
    pub(super) fn allow(&mut self, request: OptionalRequest) {
        self.cx.cues.served.push(request);
    }

    /// Runs until `generator` and the schedule are done.
    pub fn run(&mut self, generator: &mut dyn Generator<V::Op, V::Ret>) -> Result<End, EventLoopError> {
        let end = self.turns(generator);
        self.schedule.take_if(|_| self.records);
        self.alarm.take_if(|_| self.records);
        // A failed write must not be repeated: a part of it may be in the file.
        if !matches!(end, Err(EventLoopError::Log(_))) {
            self.log.flush().map_err(EventLoopError::Log)?;
        }
        end
    }

    /// Runs operations that are not part of the history. After one that did not succeed, its slot gets a new
    /// connection: the old one may be tied to a server that has lost its role. The schedule does not begin,
    /// but hears of leaders.
    pub(super) fn run_unrecorded(
        &mut self,
        generator: &mut dyn Generator<V::Op, V::Ret>,
    ) -> Result<End, EventLoopError> {
        self.records = false;
        let end = self.run(generator);
        self.records = true;
        end
    }

    /// The time of the trial.
    pub(super) fn now(&self) -> Time {
        self.world.now()
    }

    fn turns(&mut self, generator: &mut dyn Generator<V::Op, V::Ret>) -> Result<End, EventLoopError> {
        if self.is_interrupted {
            return Ok(End::Interrupted);
        }
        loop {
            // Completions first: an operation that has ended must not look concurrent with the next ones.
            while let Some(wake) = self.poll() {
                if self.handle(wake, generator)? {
                    return Ok(End::Interrupted);
                }
            }
            self.expire(generator);
            self.serve_requests(generator);
            let asked = if self.ends_early()? {
                (None, None)
            } else {
                (self.ask_schedule(generator), self.ask(generator)?)
            };
            let asked = match asked {
                (Some(Some(fault)), Some(Some(operation))) => Some(Some(fault.min(operation))),
                (Some(fault), Some(operation)) => Some(fault.or(operation)),
                (fault, operation) => fault.or(operation),
            };
            self.log.end_turn().map_err(EventLoopError::Log)?;
            self.act();
            let idle = self.open.iter().all(Option::is_none) && !self.is_fault_changing();
            match asked {
                None if idle => return Ok(End::Completed),
                Some(None) if idle => return Err(EventLoopError::Stalled),
                _ => {}
            }
            let now = self.world.now();
            self.log.look(now).map_err(EventLoopError::Log)?;
            self.observer.tick(now);
            let wake = self.world.wait(Some(self.next_wake(asked.flatten())));
            if self.handle(wake, generator)? {
                return Ok(End::Interrupted);
            }
        }
    }

    fn serve_requests(&mut self, generator: &mut dyn Generator<V::Op, V::Ret>) {
        let Some(requests) = self.requests.clone() else { return };
        let free_id =
            |names: &BTreeMap<FaultId, _>| FaultId(names.keys().next_back().map_or(0, |last| last.0 + 1));
        while let Some((request, id)) = requests.take(free_id(&self.names)) {
            let now = self.world.now();
            match request {
                FaultRequest::Inject(fault) => {
                    let note = NoteKind::Requested.with(vec![("fault", id.0.to_string())]);
                    self.log.entry(now, &fault_log::encode_note(&note));
                    self.inject(id, fault, now, generator);
                }
                FaultRequest::Heal(id) => self.heal(id, now, generator),
            }
        }
        if let Some(schedule) = &mut self.schedule {
            schedule.skip_ids_below(free_id(&self.names));
        }
    }

    fn ends_early(&mut self) -> Result<bool, EventLoopError> {
        if self.schedule.as_ref().is_some_and(|schedule| schedule.has_ended_early() && self.faults.is_empty())
        {
            return Ok(true);
        }
        let Some(alarm) = self.alarm.as_mut().filter(|_| self.records) else { return Ok(false) };
        alarm.poll(self.world.now(), &mut self.log).map_err(EventLoopError::Log)
    }

    /// Heals all faults that are in force, and waits until each is healed or has timed out. What could not be healed is tried
    /// again, because the state of the cluster may have prevented it.
    pub fn heal_all(&mut self) -> Result<(), EventLoopError> {
        for _ in 0..HEALINGS_MAX {
            if self.has_no_faults() {
                break;
            }
            self.heal_once()?;
        }
        Ok(())
    }

    fn heal_once(&mut self) -> Result<(), EventLoopError> {
        let now = self.world.now();
        let moving = |id: &FaultId| matches!(self.faults.get(id), Some(Pending::Healing(_)));
        let ids: BTreeSet<FaultId> = self.faults.keys().chain(&self.unhealed).copied().collect();
        for id in ids.into_iter().filter(|id| !moving(id)).collect::<Vec<_>>() {
            self.start_healing(id, now);
        }
        self.log.flush().map_err(EventLoopError::Log)?;
        self.act();
        while self.is_fault_changing() {
            let until = self.next_wake(None);
            let wake = self.world.wait(Some(until));
            self.is_interrupted |= self.handle(wake, &mut Nothing)?;
            self.expire(&mut Nothing);
            self.log.flush().map_err(EventLoopError::Log)?;
            self.act();
        }
        Ok(())
    }

    /// Waits until the healed nodes are ready and their clients are open, for as long as their first start could take.
    pub(super) fn await_readiness(&mut self) -> Result<(), EventLoopError> {
        let mut is_waiting = self.world.await_readiness();
        while is_waiting && !self.is_interrupted {
            let now = self.world.now();
            self.observer.tick(now);
            let wake = self.world.wait(Some(now + TICK));
            is_waiting = !matches!(&wake, Wake::Noted(note) if note.is(NoteKind::NodesReady));
            self.is_interrupted |= self.handle(wake, &mut Nothing)?;
        }
        self.log.flush().map_err(EventLoopError::Log)
    }

    /// Waits until the clients that replace those of failed operations are open.
    pub(super) fn reopen_clients(&mut self) -> Result<End, EventLoopError> {
        let slots = (0..self.cx.concurrency()).map(Slot);
        let processes = Vec::from_iter(slots.map(|slot| self.cx.process(slot)));
        let Some(reopening) = self.world.reopen_clients(&processes) else { return Ok(End::Completed) };
        let reopened = self.await_task(reopening)?;
        Ok(reopened.map_or(End::Interrupted, |()| End::Completed))
    }

    /// Runs a task in a live world, and records what happens meanwhile. `None`: the trial was interrupted.
    pub(super) fn await_task<T: 'static>(
        &mut self,
        task: impl Future<Output = T> + 'static,
    ) -> Result<Option<T>, EventLoopError> {
        let (mut sender, mut receiver) = tokio::sync::oneshot::channel();
        self.world.spawn(Box::pin(async move {
            tokio::select! {
                biased;
                () = sender.closed() => {}
                result = task => drop(sender.send(result)),
            }
        }));
        let mut result = Err(TryRecvError::Empty);
        while !self.is_interrupted && matches!(result, Err(TryRecvError::Empty)) {
            let now = self.world.now();
            self.observer.tick(now);
            if self.requests.is_some() {
                self.expire(&mut Nothing);
                self.serve_requests(&mut Nothing);
                self.log.flush().map_err(EventLoopError::Log)?;
                self.act();
            }
            match self.world.wait(Some(now + TICK)) {
                // The end of the task arrives like this, after the notes of everything that it has seen.
                Wake::Timeout => result = receiver.try_recv(),
                wake => self.is_interrupted |= self.handle(wake, &mut Nothing)?,
            }
        }
        self.log.flush().map_err(EventLoopError::Log)?;
        Ok(result.ok())
    }

    /// Records a note, such as the beginning of the final phase.
    pub fn note(&mut self, note: &Note) -> Result<(), EventLoopError> {
        self.log.entry(self.world.now(), &fault_log::encode_note(note));
        self.log.flush().map_err(EventLoopError::Log)
    }

    /// Tells the user about a long step, and flushes the history, which that step may read.
    pub(super) fn announce(&mut self, step: &str) -> Result<(), EventLoopError> {
        ::log::info!("{step}");
        self.observer.told(step);
        self.log.flush().map_err(EventLoopError::Log)
    }

    /// Whether all faults are healed.
    pub(crate) fn has_no_faults(&self) -> bool {
        self.faults.is_empty() && self.unhealed.is_empty()
    }

    fn poll(&mut self) -> Option<Wake<V::Ret>> {
        if self.open.iter().all(Option::is_none) && self.faults.is_empty() {
            return None;
        }
        match self.world.wait(Some(Time::ZERO)) {
            Wake::Timeout => None,
            wake => Some(wake),
        }
    }

    /// As [`Runner::ask`], for the schedule.
    fn ask_schedule(&mut self, generator: &mut dyn Generator<V::Op, V::Ret>) -> Option<Option<Time>> {
        loop {
            let schedule = self.schedule.as_mut().filter(|_| self.records)?;
            let now = self.world.now();
            match schedule.step(now) {
                FaultStep::Inject(id, fault) => self.inject(id, fault, now, generator),
                FaultStep::Heal(id) => self.heal(id, now, generator),
                FaultStep::Note(note) => self.log.entry(now, &fault_log::encode_note(&note)),
                FaultStep::Wait(until) => {
                    self.cx.cues.next_fault = schedule.next_injection();
                    return Some(until);
                }
                // It stays, to end the operations in the next turn.
                _ if schedule.has_ended_early() => return Some(Some(now)),
                _ => self.schedule = None,
            }
        }
    }

    /// Asks the generator until it waits (`Some(until)`) or is done (`None`).
    fn ask(
        &mut self,
        generator: &mut dyn Generator<V::Op, V::Ret>,
    ) -> Result<Option<Option<Time>>, EventLoopError> {
        loop {
            let now = self.world.now();
            self.cx.now = now;
            match generator.next(&mut self.cx) {
                Next::Done => return Ok(None),
                Next::Wait(until) => return Ok(Some(until)),
                Next::Invoke(slot, Action::Client(op)) => self.invoke(slot, op, now, generator)?,
                Next::Invoke(_, Action::Inject(id, fault)) => self.inject(id, fault, now, generator),
                Next::Invoke(_, Action::Heal(id)) => self.heal(id, now, generator),
            }
        }
    }

    fn invoke(
        &mut self,
        slot: Slot,
        op: V::Op,
        now: Time,
        generator: &mut dyn Generator<V::Op, V::Ret>,
    ) -> Result<(), EventLoopError> {
        let place = self.open.get_mut(slot.0 as usize).ok_or(EventLoopError::Busy(slot.0))?;
        if place.is_some() {
            return Err(EventLoopError::Busy(slot.0));
        }
        let process = self.cx.process(slot);
        let deadline = now + self.limits.operation;
        let call = self.records.then(|| self.vocabulary.encode_op(&op));
        let access = call.as_ref().map(|call| Access::of(call.f, &call.value, self.writes.as_deref()));
        *place = Some(Open { process, op: op.clone(), access, invoked: now, deadline });
        self.deadlines.insert((deadline, slot));
        self.cx.occupy(slot);
        if let Some(call) = &call {
            self.log.invocation(now, process, call);
        }
        self.batch.push(Order::Invoke(slot, process, op.clone()));
        self.show(slot, process, What::Invoked(op), now, generator);
        Ok(())
    }

    fn inject(&mut self, id: FaultId, fault: Fault, now: Time, generator: &mut dyn Generator<V::Op, V::Ret>) {
        self.log.entry(now, &fault_log::encode_inject(id, &fault));
        self.names.insert(id, fault.name().to_owned());
        self.faults.insert(id, Pending::Injecting(now + self.limits.fault));
        self.observer.injects(id, fault.name());
        self.show(Context::NEMESIS, Process::NEMESIS, What::Inject(id, fault.clone()), now, generator);
        self.batch.push(Order::Inject(id, fault));
    }

    fn heal(&mut self, id: FaultId, now: Time, generator: &mut dyn Generator<V::Op, V::Ret>) {
        self.start_healing(id, now);
        self.show(Context::NEMESIS, Process::NEMESIS, What::Heal(id), now, generator);
    }

    fn start_healing(&mut self, id: FaultId, now: Time) {
        let Some(name) = self.names.get(&id) else { return };
        self.log.entry(now, &fault_log::encode_heal(id, name));
        self.faults.insert(id, Pending::Healing(now + self.limits.fault));
        self.retries.iter_mut().for_each(|retries| retries.heals(id));
        self.batch.push(Order::Heal(id));
    }

    /// Executes the actions that are recorded now.
    fn act(&mut self) {
        for order in self.batch.drain(..) {
            match order {
                Order::Invoke(slot, process, op) => self.world.invoke(slot, process, op),
                Order::Inject(id, fault) => self.world.inject(id, fault),
                Order::Heal(id) => self.world.heal(id),
            }
        }
    }

    /// Handles an event of the world. `true` if the user interrupted the trial.
    fn handle(
        &mut self,
        wake: Wake<V::Ret>,
        generator: &mut dyn Generator<V::Op, V::Ret>,
    ) -> Result<bool, EventLoopError> {
        let now = self.world.now();
        match wake {
            Wake::Timeout => {}
            Wake::Interrupted => return Ok(true),
            Wake::Noted(note) if note.is(NoteKind::LostHost) => {
                self.log.entry(now, &fault_log::encode_note(&note));
                self.lost_host = note.fields.into_iter().next().map(|(_, why)| why);
                return Ok(true);
            }
            Wake::Noted(note) => {
                self.cx.cues.recoveries +=
                    u64::from(matches!(note.kind(), Some(NoteKind::Leader | NoteKind::Restart)));
                if self
                    .schedule
                    .as_mut()
                    .map_or(!note.is(NoteKind::Log), |schedule| schedule.noted(&note, now))
                {
                    self.log.entry(now, &fault_log::encode_note(&note));
                }
            }
            Wake::Done(slot, process, outcome) => self.complete(slot, process, outcome, now, generator),
            Wake::Injected(id, proof) => self.injected(id, proof, now, generator),
            Wake::Healed(id, proof) => self.healed(id, proof, now, generator),
        }
        Ok(false)
    }

    fn complete(
        &mut self,
        slot: Slot,
        process: Process,
        outcome: Outcome<V::Ret>,
        now: Time,
        generator: &mut dyn Generator<V::Op, V::Ret>,
    ) {
        let place = &mut self.open[slot.0 as usize];
        if !matches!(place, Some(open) if open.process == process) {
            return; // The operation has timed out before, and is recorded as in doubt.
        }
        let Open { op, access, deadline, .. } = place.take().expect("it was just found open");
        self.deadlines.remove(&(deadline, slot));
        let may_have_written = outcome.is_ok() && matches!(access, Some(Access::Write | Access::Unknown));
        if let Some(schedule) = self.schedule.as_mut().filter(|_| may_have_written) {
            schedule.acknowledged_write(now);
        }
        if self.records {
            let answered_by = self.world.answered_by(slot);
            let details = log::Details { answered_by, partial_result: self.world.partial_result(slot) };
            self.log.completion(now, process, self.vocabulary, &op, &outcome, details);
        }
        self.cx.release(slot, if self.records { outcome.is_info() } else { !outcome.is_ok() });
        self.show(slot, process, What::Done(op, outcome), now, generator);
    }

    fn injected(
        &mut self,
        id: FaultId,
        proof: Result<Proof, Cause>,
        now: Time,
        generator: &mut dyn Generator<V::Op, V::Ret>,
    ) {
        if !matches!(self.faults.get(&id), Some(Pending::Injecting(_))) {
            return; // It has timed out, which is recorded already.
        }
        self.faults.insert(id, Pending::InForce);
        if let (Some(retries), Ok(proof)) = (&mut self.retries, &proof) {
            retries.injected(id, &self.names[&id], proof);
        }
        self.log.entry(now, &fault_log::encode_injected(id, &self.names[&id], &proof));
        self.requests.iter().for_each(|requests| requests.answer(id, &proof));
        self.show(Context::NEMESIS, Process::NEMESIS, What::Injected(id, proof), now, generator);
    }

    fn healed(
        &mut self,
        id: FaultId,
        proof: Result<Proof, Cause>,
        now: Time,
        generator: &mut dyn Generator<V::Op, V::Ret>,
    ) {
        if self.faults.remove(&id).is_none() {
            return; // It has timed out, which is recorded already.
        }
        self.cx.cues.recoveries += 1;
        // The schedule may try again to heal it.
        if proof.is_err() {
            self.unhealed.insert(id);
        } else {
            self.unhealed.remove(&id);
        }
        self.log.entry(now, &fault_log::encode_healed(id, &self.names[&id], &proof));
        self.requests.iter().for_each(|requests| requests.answer(id, &proof));
        self.show(Context::NEMESIS, Process::NEMESIS, What::Healed(id, proof), now, generator);
    }

    /// Ends operations and faults that have timed out.
    fn expire(&mut self, generator: &mut dyn Generator<V::Op, V::Ret>) {
        let now = self.world.now();
        while let Some(&(at, slot)) = self.deadlines.first()
            && at <= now
        {
            let process = self.cx.process(slot);
            self.world.abandon(slot, process);
            let late = Outcome::info(format!("timeout after {:?}", self.limits.operation));
            self.complete(slot, process, late, now, generator);
        }
        for (_, slot) in self.read_retries().filter(|(at, _)| *at <= now).collect::<Vec<_>>() {
            let process = self.cx.process(slot);
            self.world.abandon(slot, process);
            let given_up = Outcome::info("given up early: the node is paused or isolated");
            self.complete(slot, process, given_up, now, generator);
        }
        let overdue: Vec<(FaultId, Pending)> = self
            .faults
            .iter()
            .filter(|(_, p)| matches!(p, Pending::Injecting(at) | Pending::Healing(at) if *at <= now))
            .map(|(id, p)| (*id, *p))
            .collect();
        for (id, pending) in overdue {
            let late = Err(Cause::from(format!("timed out after {:?}", self.limits.fault)));
            match pending {
                Pending::Injecting(_) => self.injected(id, late, now, generator),
                _ => self.healed(id, late, now, generator),
            }
        }
    }

    /// The reads that wait at a paused or isolated node, each with the time at which it is given up.
    fn read_retries(&self) -> impl Iterator<Item = (Time, Slot)> {
        self.retries.iter().flat_map(move |retries| {
            retries.slots().filter_map(move |slot| {
                let open = self.open.get(slot.0 as usize)?.as_ref()?;
                (open.access == Some(Access::Read)).then(|| (open.invoked + retries.after, slot))
            })
        })
    }

    fn is_fault_changing(&self) -> bool {
        self.faults.values().any(|p| !matches!(p, Pending::InForce))
    }

    /// When the loop continues even if nothing happens.
    fn next_wake(&self, asked: Option<Time>) -> Time {
        let operation = self.deadlines.first().map(|d| d.0);
        let fault = self.faults.values().filter_map(|p| match p {
            Pending::Injecting(at) | Pending::Healing(at) => Some(*at),
            Pending::InForce => None,
        });
        let tick = self.world.now() + TICK;
        fault.chain(operation).chain(self.read_retries().map(|(at, _)| at)).chain(asked).fold(tick, Time::min)
    }

    fn show(
        &mut self,
        slot: Slot,
        process: Process,
        what: What<V::Op, V::Ret>,
        now: Time,
        generator: &mut dyn Generator<V::Op, V::Ret>,
    ) {
        let event = Event { time: now, slot, process, what };
        self.cx.now = now;
        if self.records {
            self.observer.saw(&event);
        }
        if let Some(schedule) = &mut self.schedule {
            schedule.update(&event);
        }
        generator.update(&mut self.cx, &event);
    }
}

/// A generator without operations, used while faults are healed.
struct Nothing;

impl<O, R> Generator<O, R> for Nothing {
    fn next(&mut self, _cx: &mut Context) -> Next<O> {
        Next::Done
    }
}

#[cfg(test)]
mod tests;
