//! Records the operations of threads or async tasks in a test, and checks them.
//!
//! [`Rounds`] runs the threads or tasks for you. To run them yourself, give each a [`Client`] of one [`Recorder`]. It
//! invokes an operation, performs it, and completes it with the result:
//!
//! ```
//! use std::sync::Barrier;
//! use std::sync::atomic::{AtomicU64, Ordering};
//!
//! let counter = AtomicU64::new(0);
//! let recorder = elenchus_checkers::Recorder::new();
//! let together = Barrier::new(4);
//! std::thread::scope(|scope| {
//!     for _ in 0..4 {
//!         scope.spawn(|| {
//!             let mut client = recorder.client();
//!             for amount in 1..100 {
//!                 let call = client.invoke(amount);
//!                 together.wait();
//!                 call.ok(counter.fetch_add(amount, Ordering::SeqCst));
//!             }
//!         });
//!     }
//! });
//! recorder.assert_linearizable(0, |count, amount| std::mem::replace(count, *count + amount));
//! ```
//!
//! | operation | result | checked by |
//! |---|---|---|
//! | any type | any type | your own model: [`Recorder::assert_linearizable`], [`Recorder::assert_model`] |
//! | `(function, key, argument)` | anything that serializes | a built-in model: [`Recorder::assert_valid_as`] |
//! | the steps of a transaction | what each step read | an isolation level: [`Recorder::assert_isolation`] |
//!
//! A pass is withdrawn if several clients never overlapped, one panicked, an operation is in flight, a live client has
//! recorded nothing, too few operations were answered, or a built-in model would ignore a result.
//!
//! Call and return of an operation get positions from one counter, the first before the object is accessed and the
//! second after it has answered, with full fences. Recorded intervals are therefore never shorter than the real
//! ones: on a processor that reorders memory accesses, a position taken inside the operation could make a correct
//! object look wrong.

mod checks;
mod conflict;
mod rounds;
mod saved;
mod snapshot;
mod step_model;
mod timeline;

pub use elenchus_core::random::Rng;
pub use rounds::Rounds;
pub use saved::saved_verdict;
pub use step_model::StepModel;

use elenchus_core::event::Index;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::process::Process;
use elenchus_core::time::Time;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering, fence};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

type Operations<O, R> = Vec<Operation<O, R>>;

/// The operations of one client. Only a check contends for the lock, so clients never wait for each other.
type Log<O, R> = Arc<Mutex<Operations<O, R>>>;

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The record of operations of the type `O`, with results of the type `R`.
#[derive(Debug)]
pub struct Recorder<O, R> {
    logs: Mutex<Vec<Log<O, R>>>,
    counters: Arc<Counters>,
    allows_sequential: bool,
}

#[derive(Debug)]
struct Counters {
    next_index: AtomicU32,
    next_process: AtomicU32,
    epoch: Instant,
    has_panicked: AtomicBool,
}

/// A client's share of the counters. It notes a panic of the client's thread or task, which drops it.
#[derive(Debug)]
struct Guard(Arc<Counters>);

impl Drop for Guard {
    fn drop(&mut self) {
        self.0.note_panic();
    }
}

impl Counters {
    fn note_panic(&self) {
        if std::thread::panicking() {
            self.has_panicked.store(true, Ordering::SeqCst);
        }
    }

    /// The next position in the log, and the time. The fences keep memory accesses of the thread from moving
    /// across it in either direction.
    fn stamp(&self) -> (Index, Time) {
        fence(Ordering::SeqCst);
        let index = self.next_index.fetch_add(1, Ordering::SeqCst);
        fence(Ordering::SeqCst);
        (index, Time(self.epoch.elapsed().as_nanos() as u64))
    }
}

impl<O, R> Default for Recorder<O, R> {
    fn default() -> Recorder<O, R> {
        Recorder::new()
    }
}

impl<O, R> Recorder<O, R> {
    /// An empty record.
    pub fn new() -> Recorder<O, R> {
        let counters = Counters {
            next_index: 0.into(),
            next_process: 0.into(),
            epoch: Instant::now(),
            has_panicked: false.into(),
        };
        Recorder { logs: Mutex::default(), counters: Arc::new(counters), allows_sequential: false }
    }

    /// Lets a history pass although its clients never overlapped. Use it for a scripted history, or under a scheduler
    /// such as `shuttle` or `loom`, which also tries sequential schedules.
    #[must_use]
    pub fn allow_sequential(self) -> Recorder<O, R> {
        Recorder { allows_sequential: true, ..self }
    }

    /// A client for one thread or task. It does not borrow the recorder, so it can move into a spawned task.
    pub fn client(&self) -> Client<'static, O, R> {
        let log = Log::default();
        let counters = Arc::clone(&self.counters);
        locked(&self.logs).push(Arc::clone(&log));
        let process = Process(counters.next_process.fetch_add(1, Ordering::Relaxed));
        Client { process, counters: Guard(counters), log, recorder: PhantomData }
    }

    /// The operations in the order of their calls. Those that are still in flight are indeterminate.
    pub fn operations(self) -> Vec<Operation<O, R>> {
        let mut operations = self.prefix(std::mem::take);
        self.separate_indeterminate(&mut operations);
        operations
    }

    /// An indeterminate operation may continue forever, and a process has one operation at a time. The client's other
    /// operations remain one session.
    fn separate_indeterminate(&self, operations: &mut [Operation<O, R>]) {
        let open = operations.iter_mut().filter(|operation| operation.outcome.is_info());
        let first = self.counters.next_process.load(Ordering::Relaxed);
        open.zip(first..).for_each(|(operation, process)| operation.process = Process(process));
    }

    /// The history up to now, although clients may continue while their logs are read.
    fn prefix(&self, read: fn(&mut Operations<O, R>) -> Operations<O, R>) -> Operations<O, R> {
        // An event is stamped under its log's lock, so none before this position is missed.
        let end = self.counters.next_index.load(Ordering::SeqCst);
        let mut logs: Vec<_> =
            locked(&self.logs).iter().map(|log| read(&mut locked(log)).into_iter()).collect();
        // Positions are dense, so the logs are merged without comparisons.
        let mut callers = vec![None; end as usize];
        for (client, log) in (0_u32..).zip(&logs) {
            for operation in log.as_slice().iter().take_while(|operation| operation.call < end) {
                callers[operation.call as usize] = Some(client);
            }
        }
        let mut operations = Vec::with_capacity(logs.iter().map(ExactSizeIterator::len).sum());
        operations.extend(callers.into_iter().filter_map(|client| logs[client? as usize].next()));
        for late in operations.iter_mut().filter(|it| it.done >= end && !it.outcome.is_info()) {
            (late.outcome, late.done, late.ended) = (Outcome::info(IN_FLIGHT), Operation::<O, R>::OPEN, None);
        }
        operations
    }
}

const IN_FLIGHT: &str = "it was still in flight";

/// Records the operations of one thread or task, one at a time.
#[derive(Debug)]
pub struct Client<'r, O, R> {
    counters: Guard,
    process: Process,
    log: Log<O, R>,
    /// The type was released with this lifetime.
    recorder: PhantomData<&'r ()>,
}

impl<O, R> Client<'_, O, R> {
    /// Records that an operation begins. Call this before the operation, and complete the handle after it.
    pub fn invoke(&mut self, op: O) -> Pending<'_, O, R> {
        let mut log = locked(&self.log);
        let (call, called) = self.counters.0.stamp();
        let (outcome, done) = (Outcome::info(IN_FLIGHT), Operation::<O, R>::OPEN);
        log.push(Operation { process: self.process, op, outcome, call, done, called, ended: None });
        Pending { counters: &self.counters.0, log: &self.log, outcome: None }
    }
}

impl<O, R: Clone> Client<'_, O, R> {
    /// Performs an operation that always answers, and returns the answer. If it panics, it is indeterminate, and
    /// the panic continues.
    pub fn perform(&mut self, op: O, act: impl FnOnce() -> R) -> R {
        let call = self.invoke(op);
        let answer = act();
        call.ok(answer.clone());
        answer
    }

    /// Performs an operation that may be refused, fail, or end indeterminate.
    pub fn attempt(&mut self, op: O, act: impl FnOnce() -> Outcome<R>) {
        self.invoke(op).end(act());
    }
}

/// An operation in flight. If this handle is dropped, as after a timeout, a cancellation or a panic, the operation
/// is indeterminate: it may take effect at any later time, or never.
#[derive(Debug)]
#[must_use = "an operation that is not completed is indeterminate"]
pub struct Pending<'c, O, R> {
    counters: &'c Counters,
    log: &'c Log<O, R>,
    outcome: Option<Outcome<R>>,
}

impl<O, R> Pending<'_, O, R> {
    /// The operation took effect, and returned this.
    pub fn ok(self, result: R) {
        self.end(Outcome::Ok(result));
    }

    /// The operation definitely had no effect, and never will. After a timeout, drop the handle instead.
    pub fn fail(self) {
        self.end(Outcome::not_done("it failed"));
    }

    fn end(mut self, outcome: Outcome<R>) {
        self.outcome = Some(outcome);
    }
}

impl<K, V, R> Pending<'_, (&str, K, V), R> {
    /// The object refused the operation because of its state, as it does a compare-and-set with another value.
    /// Unlike [`Pending::fail`], this is checked.
    pub fn refused(self) {
        self.end(Outcome::Fail(Failure::Refused(None)));
    }
}

impl<O, R> Drop for Pending<'_, O, R> {
    fn drop(&mut self) {
        self.counters.note_panic();
        let why = if std::thread::panicking() { "it panicked" } else { "its handle was dropped" };
        let outcome = self.outcome.take().unwrap_or_else(|| Outcome::info(why));
        // The log is empty if `Recorder::operations` has taken it.
        if let Some(operation) = locked(self.log).last_mut() {
            let (done, ended) = self.counters.stamp();
            operation.done = if outcome.is_info() { Operation::<O, R>::OPEN } else { done };
            (operation.outcome, operation.ended) = (outcome, Some(ended));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::panic::{AssertUnwindSafe, catch_unwind};

    #[test]
    fn intervals_of_one_client_follow_each_other_and_those_of_two_overlap() {
        let recorder: Recorder<&str, u32> = Recorder::new();
        let mut one = recorder.client();
        let mut other = recorder.client();
        one.perform("outer", || other.perform("inner", || 7));
        assert_eq!(one.perform("later", || 8), 8);
        drop((one, other));
        let operations = recorder.operations();
        let ends: Vec<_> = operations.iter().map(|o| (o.op, o.process.0, o.call, o.done)).collect();
        assert_eq!(ends, [("outer", 0, 0, 3), ("inner", 1, 1, 2), ("later", 0, 4, 5)]);
        assert!(operations.iter().all(|o| o.outcome.is_ok() && o.ended > Some(o.called)));
    }

    #[test]
    fn an_operation_that_panics_is_in_doubt_and_the_panic_continues() {
        let recorder: Recorder<&str, u32> = Recorder::new();
        let mut client = recorder.client();
        let went = catch_unwind(AssertUnwindSafe(|| client.perform("falls", || panic!("on purpose"))));
        assert!(went.is_err());
        client.perform("goes on", || 9);
        drop(client);
        let operations = recorder.operations();
        assert_ne!(operations[0].process, operations[1].process);
        assert!(operations[0].outcome.is_info() && operations[0].done == Operation::<&str, u32>::OPEN);
    }
}
