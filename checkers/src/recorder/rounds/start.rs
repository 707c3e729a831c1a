//! Releases the clients of a round while two of them are on a core.
//!
//! A barrier that sleeps wakes its threads microseconds apart, by which time a short round is over. One that only
//! spins may release threads that share a core. So each client spins on a counter until it sees another one count.

use elenchus_core::random::Rng;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// So many interruptions of its counting show a client that another one runs in parallel.
const INTERRUPTIONS_MIN: u32 = 8;

pub(super) struct Start {
    counter: AtomicUsize,
    is_released: AtomicBool,
    is_parallel: AtomicBool,
}

impl Start {
    pub fn new(clients: usize) -> Start {
        let is_released = (clients == 1).into();
        Start { counter: 0.into(), is_released, is_parallel: false.into() }
    }

    /// Spins until the release, at most for this time. Returns whether two clients were running at that moment.
    pub fn wait(&self, time_max: Duration) -> bool {
        let began = Instant::now();
        let mut interruptions = 0;
        let mut expected = 0;
        while !self.is_released.load(Ordering::SeqCst) && began.elapsed() < time_max {
            let count = self.counter.fetch_add(1, Ordering::SeqCst);
            interruptions += u32::from(count != expected);
            expected = count + 1;
            if interruptions == INTERRUPTIONS_MIN {
                self.is_parallel.store(true, Ordering::SeqCst);
                break;
            }
        }
        self.is_released.store(true, Ordering::SeqCst);
        self.is_parallel.load(Ordering::SeqCst)
    }
}

/// Waits for a random fraction of a short operation, so that clients meet at a different instruction each time.
pub(super) fn jitter(rng: &mut Rng) {
    let spins_max = 1 << rng.below(7);
    for _ in 0..rng.below(spins_max) {
        std::hint::spin_loop();
    }
}
