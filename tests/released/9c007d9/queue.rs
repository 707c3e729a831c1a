//! A queue with a race: it reads a value and removes it in two steps. Four threads use it, and
//! Elenchus finds the bug.
//!
//! In a clone of the repository, run `cargo run --release --example queue`. Elsewhere, make it the `main.rs`
//! of a crate that depends on `elenchus-checkers`; see docs/guides/library.md.
use elenchus_checkers::{Recorder, Validity};
use std::collections::VecDeque;
use std::sync::Mutex;

/// The lock is released between the read and the removal, so two threads may get the same value.
#[derive(Default)]
struct Racy(Mutex<VecDeque<i64>>);

impl Racy {
    fn enqueue(&self, value: i64) {
        self.0.lock().unwrap().push_back(value);
    }

    fn dequeue(&self) -> Option<i64> {
        let first = self.0.lock().unwrap().front().copied();
        std::thread::yield_now();
        self.0.lock().unwrap().pop_front();
        first
    }
}

fn main() {
    let (queue, recorder) = (Racy::default(), Recorder::new());
    std::thread::scope(|scope| {
        for thread in 0..4 {
            let (queue, mut client) = (&queue, recorder.client());
            scope.spawn(move || {
                for value in thread * 1_000..(thread + 1) * 1_000 {
                    let call = client.invoke(("enqueue", (), Some(value)));
                    queue.enqueue(value);
                    call.ok(None);
                    client.invoke(("dequeue", (), None)).ok(queue.dequeue());
                }
            });
        }
    });
    // A test would call `assert_valid_as`.
    let verdict = recorder.check_as("fifo-queue");
    println!("{verdict}");
    assert_eq!(verdict.validity, Validity::Invalid, "the race did not occur this time");
}
