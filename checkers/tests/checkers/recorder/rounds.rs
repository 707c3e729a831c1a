//! The driver, on correct and broken counters.

use super::failure;
use elenchus_checkers::{Rounds, StepModel};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

fn rounds() -> Rounds<'static, u64, u64, u64> {
    let model = StepModel::new(0, |count, amount| std::mem::replace(count, *count + amount));
    Rounds::new(model, |rng| rng.between(1, 1_000))
}

fn on_one_thread<F>(rounds: Rounds<'_, u64, u64, u64>, add: fn(Arc<AtomicU64>, u64) -> F)
where
    F: Future<Output = u64> + Send + 'static,
{
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(rounds.assert_on_tasks(tokio::spawn, async || AtomicU64::new(0), add));
}

#[test]
fn a_correct_counter_passes_on_threads_and_on_tasks() {
    rounds().assert_on_threads(AtomicU64::default, |counter, &amount| counter.fetch_add(amount, SeqCst));
    on_one_thread(rounds(), |counter, amount| async move {
        tokio::task::yield_now().await;
        counter.fetch_add(amount, SeqCst)
    });
}

#[test]
fn a_race_across_an_await_is_shrunk_and_its_seed_repeats_it() {
    let found = || {
        let message = failure(|| {
            on_one_thread(rounds().seed(7), |counter, amount| async move {
                let before = counter.load(SeqCst);
                tokio::task::yield_now().await;
                counter.store(before + amount, SeqCst);
                before
            })
        });
        message.split_once("\nto draw").expect("a command").0.to_owned()
    };
    let message = found();
    let (_, smallest) = message.split_once("The smallest failing round:\n").expect("a round");
    assert!(message.starts_with("invalid: ") && message.contains("`.seed(7)`"), "{message}");
    assert!(smallest.lines().count() == 2 && !smallest.contains(','), "{message}");
    assert_eq!(found(), message);
}

#[test]
fn tasks_that_never_overlap_pass_only_as_one_client() {
    let short = || rounds().seed(1).budget(Duration::from_millis(200));
    let add = |counter: Arc<AtomicU64>, amount| async move { counter.fetch_add(amount, SeqCst) };
    let message = failure(|| on_one_thread(short(), add));
    assert!(message.starts_with("unknown: operations overlapped in 0 of"), "{message}");
    on_one_thread(short().clients(1), add);
}

#[test]
fn panics_deadlocks_and_constant_results_fail_the_test() {
    let message = failure(|| rounds().assert_on_threads(|| (), |(), _| panic!("on purpose")));
    assert!(message.contains("panicked: on purpose"), "{message}");
    let message = failure(|| on_one_thread(rounds(), |_, _| async { panic!("on purpose") }));
    assert!(message.contains("panicked: on purpose"), "{message}");
    let message = failure(|| {
        rounds().assert_on_threads(
            || (),
            |(), _| loop {
                std::thread::park()
            },
        )
    });
    assert!(message.contains("as in a deadlock"), "{message}");
    let constant = Rounds::new(StepModel::new((), |(), ()| ()), |_| ()).clients(1).budget(Duration::ZERO);
    let message = failure(|| constant.assert_on_threads(|| (), |(), ()| ()));
    assert!(message.contains("every operation returned `()`"), "{message}");
}

#[tokio::test]
async fn a_correct_queue_behind_delays_gets_rounds_that_can_be_decided() {
    fn step(queue: &mut VecDeque<u64>, value: &u64) -> Option<u64> {
        if value.is_multiple_of(3) {
            return queue.pop_front();
        }
        queue.push_back(*value);
        None
    }
    let perform = |queue: Arc<Mutex<VecDeque<u64>>>, value: u64| async move {
        let mut result = None;
        for moment in 0..4 {
            tokio::task::yield_now().await;
            if moment == value % 4 {
                result = step(&mut queue.lock().unwrap(), &value);
            }
        }
        result
    };
    let rounds = Rounds::new(StepModel::new(VecDeque::new(), step), |rng| rng.below(1_000)).seed(1);
    rounds.assert_on_tasks(tokio::spawn, async || Mutex::default(), perform).await;
}
