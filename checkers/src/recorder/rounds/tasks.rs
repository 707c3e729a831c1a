//! One round on the tasks of any runtime.

use super::session::{Ended, Interruption, Round};
use super::start::{Start, jitter};
use crate::compose::panic_message;
use crate::recorder::Recorder;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;

/// How often a task yields while it waits for the others. A runtime may start a task only when it is awaited.
const YIELDS_MAX: usize = 200;
/// How long it then blocks its worker, which may be the only one.
const WAIT_MAX: Duration = Duration::from_micros(200);

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

pub(super) async fn run<T, O, R, H, F>(
    round: &Round<O>,
    spawn: impl Fn(Task) -> H,
    object: T,
    perform: &Arc<impl Fn(Arc<T>, O) -> F + Send + Sync + 'static>,
) -> Ended<O, R>
where
    T: Send + Sync + 'static,
    O: Clone + Send + 'static,
    R: Clone + Send + 'static,
    H: Future,
    F: Future<Output = R> + Send + 'static,
{
    let recorder = Recorder::new();
    let object = Arc::new(object);
    let start = Arc::new(Start::new(round.clients.len()));
    let missing = Arc::new(AtomicUsize::new(round.clients.len()));
    let first_panic = Arc::new(OnceLock::new());
    let mut handles = Vec::new();
    for (ops, mut rng) in round.scripts() {
        let mut client = recorder.client();
        let object = Arc::clone(&object);
        let start = Arc::clone(&start);
        let missing = Arc::clone(&missing);
        let perform = Arc::clone(perform);
        let task = Box::pin(async move {
            missing.fetch_sub(1, Ordering::SeqCst);
            for _ in (0..YIELDS_MAX).take_while(|_| missing.load(Ordering::SeqCst) > 0) {
                yield_now().await;
            }
            start.wait(WAIT_MAX);
            for op in ops {
                // On one thread, only this varies the order in which tasks are polled.
                while rng.chance(1, 4) {
                    yield_now().await;
                }
                jitter(&mut rng);
                let call = client.invoke(op.clone());
                call.ok(perform(Arc::clone(&object), op).await);
            }
        });
        handles.push(spawn(catching_panics(task, Arc::clone(&first_panic))));
    }
    for handle in handles {
        handle.await;
    }
    Ended::of(&recorder, first_panic.get().cloned().map(Interruption::Panic))
}

/// Runtimes differ in what they do with a panic, so none gets to see it.
fn catching_panics(mut task: Task, first_panic: Arc<OnceLock<String>>) -> Task {
    Box::pin(poll_fn(move |context| {
        catch_unwind(AssertUnwindSafe(|| task.as_mut().poll(context))).unwrap_or_else(|panic| {
            first_panic.get_or_init(|| panic_message(&*panic).to_owned());
            Poll::Ready(())
        })
    }))
}

fn yield_now() -> impl Future<Output = ()> {
    let mut has_yielded = false;
    poll_fn(move |context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
}
