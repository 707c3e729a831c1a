//! The threads on which trials run. Each keeps its own checker process from one trial to the next.

use super::Deadline;
use crate::campaigns::examine::{Examined, Examiner, Purpose, Trial};
use crate::registry::Registry;
use crate::run::sharing::Watch;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::{self, Scope};
use std::time::Duration;

pub(super) struct Job<P> {
    pub id: usize,
    pub trial: Trial,
    pub purpose: P,
    pub watch: Watch,
}

pub(super) struct Done<P> {
    pub id: usize,
    pub examined: Examined,
    pub purpose: P,
    pub watch: Watch,
}

pub(super) struct Jobs<'a, P> {
    queue: Sender<Job<P>>,
    workers: Workers<'a, P>,
}

enum Workers<'a, P> {
    /// The caller takes each job from the queue when it waits for it.
    Caller(Receiver<Job<P>>, &'a Registry),
    Threads(Receiver<thread::Result<Done<P>>>),
}

impl<P: Purpose> Job<P> {
    fn run(self, examiner: &mut Examiner<'_>) -> Done<P> {
        let Job { id, trial, mut purpose, mut watch } = self;
        let examined = examiner.examine(trial, &mut purpose, &mut watch);
        Done { id, examined, purpose, watch }
    }
}

impl<'a, P: Purpose + 'a> Jobs<'a, P> {
    pub fn on_this_thread(registry: &'a Registry) -> Jobs<'a, P> {
        let (queue, queued) = channel();
        Jobs { queue, workers: Workers::Caller(queued, registry) }
    }

    /// The threads end when this is dropped.
    pub fn on_threads(
        scope: &'a Scope<'a, '_>,
        count: usize,
        registry: &'a Registry,
        deadline: Option<Deadline>,
    ) -> Jobs<'a, P> {
        let (queue, queued) = channel::<Job<P>>();
        let (done, ended) = channel();
        let queued = Arc::new(Mutex::new(queued));
        for _ in 0..count {
            let queued = queued.clone();
            let done = done.clone();
            scope.spawn(move || {
                let mut examiner = Examiner::new(registry, deadline);
                while let Some(job) = queued.lock().ok().and_then(|queued| queued.recv().ok()) {
                    // The scheduler would wait for ever for a thread that has panicked.
                    let _ = done.send(catch_unwind(AssertUnwindSafe(|| job.run(&mut examiner))));
                }
            });
        }
        Jobs { queue, workers: Workers::Threads(ended) }
    }

    pub fn start(&self, job: Job<P>) {
        self.queue.send(job).expect("the workers outlive the queue");
    }

    /// The next job that ends. Threads get only this much time for that.
    pub fn wait(&self, time: Duration) -> Option<Done<P>> {
        match &self.workers {
            Workers::Caller(queued, registry) => {
                Some(queued.try_recv().ok()?.run(&mut Examiner::new(registry, None)))
            }
            Workers::Threads(ended) => {
                Some(ended.recv_timeout(time).ok()?.unwrap_or_else(|panic| resume_unwind(panic)))
            }
        }
    }
}
