//! The generator of all key-value workloads. It decides when and on which keys an operation runs; a
//! workload's [`Mix`] decides which operation that is.
//!
//! Random operations at a modest rate seldom overlap, and overwrite a lost value before anyone misses
//! it. So the generator adds:
//!
//! - **Races.** Several clients start on the same keys at once, often on new ones, and each continues
//!   as soon as it has its answer.
//! - **Write-once keys**, throughout the trial and in the last milliseconds before each fault.
//! - **Reads after a recovery.** A key is not written again until it has been read.
//! - **Reads right after a write**, which expose replicas that lag only briefly.
//!
//! These run ahead of the rate limiter, which slows the other operations down to make up for them.

mod keys;
#[cfg(test)]
mod tests;

pub(crate) use keys::{Key, KeyRules};

use elenchus_core::generator::{Action, Context, Event, Generator, Next, OptionalRequest, SlotSet, What};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Slot;
use elenchus_core::random::Rng;
use elenchus_core::time::Time;
use elenchus_core::workload::Shape;
use keys::Keys;
use std::collections::VecDeque;
use std::time::Duration;

/// The fewest slots that write, if there are as many.
const WRITERS_MIN: u32 = 3;
/// In a race on several new keys, each is replaced after so many writes, so that some are always absent.
const NEW_KEY_WRITES: u32 = 3;
/// The least time, and the fewest operations, between two write-once keys.
const WRITE_ONCE_EVERY: (Duration, u32) = (Duration::from_millis(250), 8);
/// How many milliseconds before a fault a write-once key is written. How long a store buffers is unknown.
const BEFORE_FAULT_MS: [u64; 4] = [27, 9, 3, 1];
/// How many of the keys in use, and how many of the latest write-once keys, are read after a recovery.
const READ_BACK_MAX: usize = 10;
/// One acknowledged write in so many is read at once.
const FOLLOW_EVERY: u64 = 8;

/// The operations of a workload.
pub(crate) trait Mix {
    type Op;
    type Ret;
    /// What it remembers about a key.
    type State: Default;

    /// An operation on the keys that `draw` offers.
    fn draw(&mut self, draw: &mut Draw<'_, Self::State>) -> Self::Op;

    /// A read of the key.
    fn read(&self, key: i64) -> Self::Op;

    /// The only write to a new key; `None` if the workload has no write-once keys.
    fn write_once(&mut self, key: i64) -> Option<Self::Op>;

    /// The deletion of a write-once key, if the workload deletes.
    fn delete(&self, _key: i64, _served: &[OptionalRequest]) -> Option<Self::Op> {
        None
    }

    /// Sees the outcome of an operation on a key that is still in use.
    fn observe(&self, _state: &mut Self::State, _op: &Self::Op, _outcome: &Outcome<Self::Ret>) {}
}

/// The traffic that suits a workload.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Profile {
    pub keys: KeyRules,
    /// How many keys a race is about.
    pub race_keys: usize,
    /// The most operations that race at once.
    pub race_width_max: u64,
    /// The most operations in a race. Races make up about half of all operations.
    pub race_length_max: u64,
    /// Whether only new keys are worth a race, because no key changes twice.
    pub races_on_new_keys: bool,
    /// Whether some slots only read, as in Jepsen's register tests. A write without an answer blocks
    /// its slot, and a deposed leader would not be asked for a stale value if all its clients were blocked.
    pub has_readers: bool,
}

impl Profile {
    /// For operations on one key each, which is replaced after so many writes.
    pub fn single_key(shape: &Shape, count: u32, writes_max: u32) -> Profile {
        let open_max = Some((2 * shape.nodes).max(2 * WRITERS_MIN));
        let keys = KeyRules { count, writes_max: Some(writes_max), open_max };
        Profile {
            keys,
            race_keys: 1,
            race_width_max: 4,
            race_length_max: 10,
            races_on_new_keys: false,
            has_readers: false,
        }
    }

    /// For transactions. Their anomalies take three or more that interleave, so their races are larger.
    pub fn transactions(count: u32, writes_max: Option<u32>) -> Profile {
        let keys = KeyRules { count, writes_max, open_max: None };
        Profile {
            keys,
            race_keys: 3,
            race_width_max: 8,
            race_length_max: 40,
            races_on_new_keys: false,
            has_readers: false,
        }
    }
}

/// What a [`Mix`] draws an operation from.
pub(crate) struct Draw<'d, S> {
    pub rng: &'d mut Rng,
    /// The optional requests that the clients serve.
    pub served: &'d [OptionalRequest],
    keys: &'d mut Keys<S>,
    /// The ranks that the race is about; empty outside races.
    race: &'d [usize],
    task: Task,
}

impl<S: Default> Draw<'_, S> {
    pub fn is_race(&self) -> bool {
        !self.race.is_empty()
    }

    /// Chooses a key, which [`Draw::key`] then returns.
    pub fn choose(&mut self) -> i64 {
        let rank = if self.is_race() { *self.rng.pick(self.race) } else { self.keys.popular(self.rng) };
        let rank = self.keys.usable(rank, self.rng);
        (self.task.rank, self.task.key) = (Some(rank), self.keys.ranks[rank].id);
        self.task.key
    }

    /// The key that was chosen last.
    pub fn key(&mut self) -> &mut Key<S> {
        &mut self.keys.ranks[self.task.rank.expect("a mix chooses a key first")]
    }

    /// Counts a write to the key that was chosen last, and returns its number, from 1.
    pub fn write(&mut self) -> i64 {
        self.task.written = Some(self.task.key);
        let key = self.key();
        key.writes = key.writes.saturating_add(1);
        key.writes.into()
    }
}

/// Why an operation was generated, and for which key.
#[derive(Clone, Copy, Default)]
struct Task {
    purpose: Purpose,
    key: i64,
    rank: Option<usize>,
    written: Option<i64>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Purpose {
    #[default]
    Ordinary,
    /// Part of the race with this number.
    Race(u64),
    WriteOnce,
    /// A read after so many recoveries.
    ReadBack(u64),
}

#[derive(Default)]
struct Race {
    number: u64,
    ranks: Vec<usize>,
    /// Those of them whose keys it keeps new.
    renewed: Vec<usize>,
    /// How many more of its operations may be open now.
    room: u64,
    left: u64,
}

/// The generator.
pub(crate) struct Traffic<M: Mix> {
    mix: M,
    profile: Profile,
    rng: Rng,
    keys: Keys<M::State>,
    writers: SlotSet,
    /// The open operation of each slot.
    tasks: Vec<Option<Task>>,
    race: Race,
    /// When the last write-once key was due, and how many operations have followed.
    last_write_once: (Time, u32),
    /// The latest write-once keys whose write was acknowledged.
    written_once: VecDeque<i64>,
    recoveries: u64,
    /// The keys to read after the last recovery, each with its rank if it is in use.
    unread: VecDeque<(i64, Option<usize>)>,
    /// Whether the last of those reads succeeded, so that the next need not wait.
    is_reading_back: bool,
    /// A key whose write has just been acknowledged.
    follow: Option<i64>,
}

/// The slots that may write. Every other client of a node only reads, or else its first one, provided that
/// enough writers remain.
pub(crate) fn writers(shape: &Shape, has_readers: bool) -> SlotSet {
    let rows = |writes: fn(u32) -> bool| {
        (0..shape.concurrency).filter(|slot| writes(slot / shape.nodes.max(1))).map(Slot).collect::<SlotSet>()
    };
    let splits = [rows(|row| row % 2 == 1), rows(|row| row > 0)];
    let split = splits.into_iter().find(|writers| has_readers && writers.len() >= WRITERS_MIN);
    split.unwrap_or_else(|| SlotSet::first(shape.concurrency))
}

impl<M: Mix> Traffic<M> {
    /// `stream` names the workload's random stream.
    pub fn new(mix: M, profile: Profile, shape: &Shape, stream: &str) -> Box<Traffic<M>> {
        let mut rng = shape.seed.stream(stream).rng();
        Box::new(Traffic {
            mix,
            profile,
            keys: Keys::new(profile.keys, shape.concurrency, &mut rng),
            rng,
            writers: writers(shape, profile.has_readers),
            tasks: vec![None; shape.concurrency as usize],
            race: Race::default(),
            last_write_once: (Time::ZERO, 0),
            written_once: VecDeque::new(),
            recoveries: 0,
            unread: VecDeque::new(),
            is_reading_back: false,
            follow: None,
        })
    }

    fn free_writer(&self, cx: &mut Context) -> Option<Slot> {
        cx.within(&self.writers, false, |cx| cx.pick())
    }

    /// When the next write before the coming fault is due.
    fn before_fault(&self, cx: &Context) -> Option<Time> {
        let fault = cx.cues.next_fault.filter(|fault| cx.now < *fault)?;
        let times = BEFORE_FAULT_MS.map(|ms| fault - Duration::from_millis(ms));
        times.into_iter().find(|at| *at > self.last_write_once.0)
    }

    fn is_racing(&self) -> bool {
        self.race.left > 0 && self.race.room > 0
    }

    /// When an operation must run regardless of the rate.
    fn urgent(&self, cx: &mut Context) -> Option<Time> {
        let is_reading = self.follow.is_some() || self.is_reading_back && !self.unread.is_empty();
        let write = if self.is_racing() { Some(cx.now) } else { self.before_fault(cx) };
        if is_reading { Some(cx.now) } else { write.filter(|_| self.free_writer(cx).is_some()) }
    }

    /// Lists the keys to read after a recovery.
    fn begin_read_back(&mut self) {
        let (count, are_fixed) = (self.keys.count().min(READ_BACK_MAX), self.keys.are_fixed());
        self.unread.clear();
        for (rank, key) in self.keys.ranks[..count].iter_mut().enumerate() {
            key.is_unread = key.writes > 0 && !are_fixed;
            self.unread.extend(key.is_unread.then_some((key.id, Some(rank))));
        }
        self.unread.extend(self.written_once.iter().rev().map(|key| (*key, None)));
    }

    fn begin_race(&mut self) {
        let Profile { race_keys, race_width_max, race_length_max, races_on_new_keys, .. } = self.profile;
        let is_new = !self.keys.are_fixed() && (races_on_new_keys || self.rng.chance(1, 2));
        // A race does not replace rank 0, so that some key gets old.
        let (count, spared) = (self.keys.count(), usize::from(is_new && !races_on_new_keys));
        let first = self.keys.popular(&mut self.rng).max(spared);
        let keys = self.rng.between(race_keys.min(2) as u64, race_keys as u64) as usize;
        let ranks: Vec<usize> = (first..first + keys.min(count)).map(|rank| rank % count).collect();
        let mut renewed: Vec<usize> =
            ranks.iter().copied().filter(|rank| is_new && *rank >= spared).collect();
        renewed.iter().for_each(|rank| self.keys.replace(*rank, &mut self.rng));
        renewed.retain(|_| race_keys > 1);
        let room = self.rng.between(2, race_width_max);
        let left = self.rng.between(room, race_length_max);
        self.race = Race { number: self.race.number + 1, ranks, renewed, room, left };
    }

    fn write_once(&mut self, cx: &Context) -> Option<(M::Op, Task)> {
        self.last_write_once = (cx.now, 0);
        // A delete must survive a fault as well.
        let deleted = self.written_once.front().copied().filter(|_| self.rng.chance(1, 4));
        if let Some(op) = deleted.and_then(|key| self.mix.delete(key, &cx.cues.served)) {
            let written = self.written_once.pop_front();
            return Some((op, Task { written, ..Task::default() }));
        }
        let key = self.keys.fresh(1).id;
        Some((self.mix.write_once(key)?, Task { purpose: Purpose::WriteOnce, key, ..Task::default() }))
    }

    fn draw(&mut self, cx: &Context, purpose: Purpose, only_reads: bool) -> (M::Op, Task) {
        let race = if purpose == Purpose::Ordinary { &[][..] } else { &self.race.ranks };
        let task = Task { purpose, ..Task::default() };
        let mut draw = Draw { rng: &mut self.rng, served: &cx.cues.served, keys: &mut self.keys, race, task };
        let op = if only_reads { self.mix.read(draw.choose()) } else { self.mix.draw(&mut draw) };
        let task = draw.task;
        task.rank.into_iter().for_each(|rank| self.keys.ranks[rank].open += 1);
        (op, task)
    }

    /// The next operation. `any` is a free slot.
    fn choose(&mut self, cx: &mut Context, any: Slot) -> (Slot, (M::Op, Task)) {
        let writer = self.free_writer(cx);
        let (last, since) = self.last_write_once;
        let is_due = since >= WRITE_ONCE_EVERY.1 && cx.now >= last + WRITE_ONCE_EVERY.0;
        if let Some(writer) =
            writer.filter(|_| is_due || self.before_fault(cx).is_some_and(|at| at <= cx.now))
            && let Some(write) = self.write_once(cx)
        {
            return (writer, write);
        }
        if let Some(key) = self.follow.take() {
            return (any, (self.mix.read(key), Task::default()));
        }
        // While the reads fail, every other operation is still drawn as usual.
        let reads_back = !self.unread.is_empty() && (self.is_reading_back || self.rng.chance(1, 2));
        if let Some((key, rank)) = reads_back.then(|| self.unread.pop_front()).flatten() {
            self.is_reading_back = false;
            let task = Task { purpose: Purpose::ReadBack(self.recoveries), key, rank, written: None };
            return (any, (self.mix.read(key), task));
        }
        if !self.is_racing() && writer.is_some() && self.rng.chance(3, 2 * self.profile.race_length_max) {
            self.begin_race();
        }
        match writer.filter(|_| self.is_racing()) {
            Some(writer) => {
                (self.race.room, self.race.left) = (self.race.room - 1, self.race.left - 1);
                for &rank in &self.race.renewed {
                    let key = &mut self.keys.ranks[rank];
                    key.lifetime = key.lifetime.min(NEW_KEY_WRITES);
                }
                (writer, self.draw(cx, Purpose::Race(self.race.number), false))
            }
            None => (any, self.draw(cx, Purpose::Ordinary, !self.writers.contains(any))),
        }
    }

    fn completed(&mut self, task: Task, op: &M::Op, outcome: &Outcome<M::Ret>) {
        let is_ok = outcome.is_ok();
        if let Some(key) = task.rank.map(|rank| &mut self.keys.ranks[rank]).filter(|key| key.id == task.key) {
            self.mix.observe(&mut key.state, op, outcome);
            match task.purpose {
                Purpose::ReadBack(recoveries) => key.is_unread &= !is_ok || recoveries != self.recoveries,
                _ => key.open -= 1,
            }
        }
        match task.purpose {
            Purpose::Race(number) if number == self.race.number => self.race.room += 1,
            Purpose::WriteOnce if is_ok => {
                self.written_once.push_back(task.key);
                self.written_once.drain(..self.written_once.len().saturating_sub(READ_BACK_MAX));
            }
            Purpose::ReadBack(recoveries) if recoveries == self.recoveries => {
                self.is_reading_back = is_ok;
                if !is_ok {
                    self.unread.push_back((task.key, task.rank));
                }
            }
            _ => {}
        }
        if is_ok && task.written.is_some() && self.rng.chance(1, FOLLOW_EVERY) {
            self.follow = task.written;
        }
    }
}

impl<M: Mix> Generator<M::Op, M::Ret> for Traffic<M> {
    fn next(&mut self, cx: &mut Context) -> Next<M::Op> {
        let Some(any) = cx.pick() else { return Next::Wait(None) };
        if std::mem::replace(&mut self.recoveries, cx.cues.recoveries) != self.recoveries {
            self.begin_read_back();
        }
        self.last_write_once.1 = self.last_write_once.1.saturating_add(1);
        let (slot, (op, task)) = self.choose(cx, any);
        self.tasks[slot.0 as usize] = Some(task);
        Next::Invoke(slot, Action::Client(op))
    }

    fn update(&mut self, cx: &mut Context, event: &Event<M::Op, M::Ret>) {
        if let What::Done(op, outcome) = &event.what
            && let Some(task) = self.tasks.get_mut(event.slot.0 as usize).and_then(Option::take)
        {
            self.completed(task, op, outcome);
        }
        cx.cues.urgent = self.urgent(cx);
    }
}
