//! One round on threads.

use super::session::{Ended, Interruption, Round};
use super::start::{Start, jitter};
use crate::compose::panic_message;
use crate::recorder::{Recorder, locked};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, Barrier, LazyLock, Mutex};
use std::thread;
use std::time::Duration;

/// A round in which no operation begins or returns for so long is stuck.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(10);
/// The longest sleep of threads that share a core. One that wakes up preempts another, perhaps within an operation.
const SLEEP_MAX: Duration = Duration::from_micros(30);

/// How long threads spin for each other. On a busy machine, it takes a few time slices until two are running.
const WAIT_MAX: Duration = Duration::from_millis(20);
/// The same with one core, where it only lets them all wake up.
const SHARED_WAIT: Duration = Duration::from_micros(200);
/// A busy kernel puts a few new threads on one core, but spreads so many more. The first to run take the scripts.
const SPARES: usize = 8;

static HAS_CORES: LazyLock<bool> =
    LazyLock::new(|| thread::available_parallelism().is_ok_and(|cores| cores.get() > 1));

struct Shared<T, S> {
    object: T,
    scripts: Vec<Mutex<S>>,
    next_script: AtomicUsize,
    all_started: Barrier,
    start: Start,
}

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
    let count = round.clients.len() + if round.needs_spares && *HAS_CORES { SPARES } else { 0 };
    let scripts: Vec<_> = round.scripts().map(|script| Mutex::new((script, recorder.client()))).collect();
    let shared = Arc::new(Shared {
        object,
        scripts,
        next_script: AtomicUsize::new(0),
        all_started: Barrier::new(count),
        start: Start::new(count),
    });
    let is_sequential = round.clients.len() == 1;
    // Nothing is sent: the channel closes when the last thread ends.
    let (running, all_ended) = channel::<()>();
    let mut threads = Vec::new();
    for _ in 0..count {
        let shared = Arc::clone(&shared);
        let perform = Arc::clone(perform);
        let running = running.clone();
        threads.push(thread::spawn(move || {
            let _running = running;
            let Shared { object, scripts, next_script, all_started, start } = &*shared;
            all_started.wait();
            let shares_core = !start.wait(if *HAS_CORES { WAIT_MAX } else { SHARED_WAIT }) && !is_sequential;
            let Some(script) = scripts.get(next_script.fetch_add(1, Ordering::SeqCst)) else { return };
            let ((ops, rng), client) = &mut *locked(script);
            for op in ops {
                if shares_core && rng.chance(1, 4) {
                    thread::sleep(rng.duration(Duration::ZERO, SLEEP_MAX));
                }
                jitter(rng);
                client.invoke(op.clone()).ok(perform(object, op));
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
