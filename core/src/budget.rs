//! The time and memory that a checker may use before it must answer `unknown`.

use std::time::{Duration, Instant};

/// A deadline in real time and a limit on memory, tested by checkers between steps.
#[derive(Clone, Debug)]
pub struct Budget {
    deadline: Option<Instant>,
    /// Bytes that a checker's own data may use, all threads together.
    pub memory_max: usize,
    /// How many threads a checker may use.
    pub threads_max: usize,
    /// How long a checker may work on the evidence for an answer that it has. Zero: only the answer is
    /// needed.
    pub evidence_max: Duration,
    needs_every_class: bool,
}

/// Enough for the evidence on histories of usual length.
const EVIDENCE_MAX: Duration = Duration::from_secs(3);

impl Budget {
    /// A budget of `time` from now and `memory_max` bytes, on as many threads as the machine has cores.
    pub fn new(time: Duration, memory_max: usize) -> Budget {
        let threads_max = std::thread::available_parallelism().map_or(1, |n| n.get());
        let deadline = Instant::now().checked_add(time);
        Budget { deadline, memory_max, threads_max, ..Budget::unlimited() }
    }

    /// A budget without deadline and limit, on one thread: for tests on small histories.
    pub fn unlimited() -> Budget {
        Budget {
            deadline: None,
            memory_max: usize::MAX,
            threads_max: 1,
            evidence_max: EVIDENCE_MAX,
            needs_every_class: false,
        }
    }

    /// The time left until the deadline, if there is one; zero once it has passed.
    pub fn remaining(&self) -> Option<Duration> {
        self.deadline.map(|at| at.saturating_duration_since(Instant::now()))
    }

    /// The same budget with at most `time` from now.
    pub fn within(mut self, time: Duration) -> Budget {
        let sooner = Instant::now().checked_add(time);
        self.deadline = [self.deadline, sooner].into_iter().flatten().min();
        self
    }

    /// The same budget on at most `threads` threads.
    pub fn with_threads(mut self, threads: usize) -> Budget {
        self.threads_max = threads.max(1);
        self
    }

    /// The same budget with at most `time` for evidence.
    pub fn with_evidence(mut self, time: Duration) -> Budget {
        self.evidence_max = time;
        self
    }

    /// The same budget for a check that must show an anomaly of every class, even if finding those takes longer. Some
    /// classes are accepted, so the first few anomalies do not decide the result.
    pub fn with_every_class(mut self) -> Budget {
        self.needs_every_class = true;
        self
    }

    /// See [`Budget::with_every_class`].
    pub fn needs_every_class(&self) -> bool {
        self.needs_every_class
    }

    /// Whether the deadline has passed.
    pub fn is_over(&self) -> bool {
        self.deadline.is_some_and(|at| Instant::now() >= at)
    }
}
