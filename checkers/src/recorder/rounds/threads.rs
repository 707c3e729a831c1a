//! One round on threads.

use super::session::{Ended, Interruption, Round};
use super::start::{Start, jitter};
use crate::compose::panic_message;
use crate::recorder::Recorder;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

/// A round in which no operation begins or returns for so long is stuck.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(10);
/// The longest sleep of threads that share a core. One that wakes up preempts another, perhaps within an operation.
const SLEEP_MAX: Duration = Duration::from_micros(30);

pub(super) fn run<T, O, R>(
    round: &Round<O>,
    object: T,
    perform: &Arc<impl Fn(&T, &O) -> R + Send + Sync + 'static>,
) -> Ended<O, R>
where
    T: Send + Sync + 'static,
    O: Clone + Send + 'static,
    R: Clone + Send + 'static,
{
    let recorder = Recorder::new();
    let shared = Arc::new((object, Start::new(round.clients.len())));
    let is_sequential = round.clients.len() == 1;
    // Nothing is sent: the channel closes when the last thread ends.
    let (running, all_ended) = channel::<()>();
    let mut threads = Vec::new();
    for (ops, mut rng) in round.scripts() {
        let mut client = recorder.client();
        let shared = Arc::clone(&shared);
        let perform = Arc::clone(perform);
        let running = running.clone();
        threads.push(thread::spawn(move || {
            let _running = running;
            let (object, start) = &*shared;
            start.arrive();
            while !start.have_all_arrived() {
                thread::yield_now();
            }
            let shares_core = !start.wait() && !is_sequential;
            for op in ops {
                if shares_core && rng.chance(1, 4) {
                    thread::sleep(rng.duration(Duration::ZERO, SLEEP_MAX));
                }
                jitter(&mut rng);
                client.invoke(op.clone()).ok(perform(object, &op));
            }
        }));
    }
    drop(running);
    let interruption = if is_stuck(&recorder, &all_ended) {
        Some(Interruption::Stuck)
    } else {
        let panics: Vec<_> = threads.into_iter().filter_map(|thread| thread.join().err()).collect();
        panics.first().map(|panic| Interruption::Panic(panic_message(&**panic).to_owned()))
    };
    Ended::of(&recorder, interruption)
}

/// Waits until all threads have ended, or none makes progress.
fn is_stuck<O, R>(recorder: &Recorder<O, R>, all_ended: &Receiver<()>) -> bool {
    const POLLS: u32 = 10;
    let mut events = 0;
    let mut silent_polls = 0;
    while silent_polls < POLLS
        && all_ended.recv_timeout(SILENCE_MAX / POLLS) == Err(RecvTimeoutError::Timeout)
    {
        let before = std::mem::replace(&mut events, recorder.counters.next_index.load(Ordering::SeqCst));
        silent_polls = if events == before { silent_polls + 1 } else { 0 };
    }
    silent_polls == POLLS
}
