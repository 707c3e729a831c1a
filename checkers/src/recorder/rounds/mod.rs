//! Runs many short rounds of random operations on a new object each, and checks every round.
//!
//! | module | contents |
//! |---|---|
//! | `session` | which round runs next, and the verdict on them all |
//! | `threads`, `tasks` | one round |
//! | `start` | the release of a round's clients at one moment |

mod session;
mod start;
mod tasks;
mod threads;

use super::StepModel;
use elenchus_core::random::Rng;
use session::Session;
use std::fmt::{self, Debug};
use std::hash::{BuildHasher, Hash, RandomState};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

/// A test that races random operations against each other, in many short rounds.
///
/// Each round has a new object and a few clients, which are released together. The first round that is not
/// linearizable is shrunk, and fails the test. So does a panic, or too little overlap to have tested anything.
///
/// ```
/// use elenchus_checkers::{Rounds, StepModel};
/// use std::sync::atomic::{AtomicU64, Ordering};
///
/// let model = StepModel::new(0, |count, amount| std::mem::replace(count, *count + amount));
/// Rounds::new(model, |rng| rng.below(100))
///     .assert_on_threads(AtomicU64::default, |counter, &amount| counter.fetch_add(amount, Ordering::SeqCst));
/// ```
#[must_use = "nothing runs before `assert_on_threads` or `assert_on_tasks`"]
pub struct Rounds<'f, S, O, R, K = ()> {
    model: StepModel<'f, S, O, R, K>,
    draw: Box<dyn FnMut(&mut Rng) -> O + 'f>,
    settings: Settings,
}

#[derive(Debug)]
struct Settings {
    seed: u64,
    budget: Option<Duration>,
    clients_max: usize,
    operations_max: Option<usize>,
}

impl<'f, S, O, R, K> Rounds<'f, S, O, R, K> {
    /// `draw` returns a random operation. Few keys and many distinct values find the most races.
    pub fn new(model: StepModel<'f, S, O, R, K>, draw: impl FnMut(&mut Rng) -> O + 'f) -> Self {
        let seed = RandomState::new().hash_one(()) >> 32;
        let settings = Settings { seed, budget: None, clients_max: 4, operations_max: None };
        Rounds { model, draw: Box::new(draw), settings }
    }

    /// Sets for how long new rounds start. The default is 2 s, or up to 20 s while too few rounds have overlapped.
    pub fn budget(mut self, time: Duration) -> Self {
        self.settings.budget = Some(time);
        self
    }

    /// Draws the same rounds as the run that printed this seed. Their timing still varies.
    pub fn seed(mut self, seed: u64) -> Self {
        self.settings.seed = seed;
        self
    }

    /// Sets the most threads or tasks of a round. The default is 4, and 1 makes the test sequential.
    ///
    /// # Panics
    /// Unless the count is between 1 and 1,000.
    #[track_caller]
    pub fn clients(mut self, count: usize) -> Self {
        assert!((1..=1_000).contains(&count), "a round needs 1 to 1,000 clients, not {count}");
        self.settings.clients_max = count;
        self
    }

    /// Sets the most operations of each client in a round. The default is 16, or fewer if their check is hard.
    ///
    /// # Panics
    /// Unless the count is between 1 and 100,000.
    #[track_caller]
    pub fn operations(mut self, count: usize) -> Self {
        assert!((1..=100_000).contains(&count), "a client needs 1 to 100,000 operations, not {count}");
        self.settings.operations_max = Some(count);
        self
    }
}

impl<S, O, R, K> Rounds<'_, S, O, R, K>
where
    S: Clone + Debug + Eq + Hash + Send + Sync,
    O: Clone + Debug + PartialEq + Send + Sync + 'static,
    R: Clone + Debug + PartialEq + Send + Sync + 'static,
    K: Clone + Debug + Ord + Send + Sync,
{
    /// Runs the rounds on threads. `create` returns an object in the model's initial state, and `perform` executes
    /// an operation on it.
    ///
    /// # Panics
    /// Unless every round is linearizable, and enough of them overlapped. Also if no operation returns for 10 s; the
    /// threads of that round are then left behind.
    #[track_caller]
    pub fn assert_on_threads<T: Send + Sync + 'static>(
        self,
        mut create: impl FnMut() -> T,
        perform: impl Fn(&T, &O) -> R + Send + Sync + 'static,
    ) {
        let perform = Arc::new(perform);
        let mut session = Session::new(self);
        while let Some(round) = session.next_round() {
            let ended = threads::run(&round, create(), &perform);
            session.check(round, ended);
        }
        session.assert("raise `Rounds::budget`, or run the test on a machine with two idle cores");
    }

    /// Runs the rounds on the tasks of any runtime. `spawn` starts a task and returns its handle, as `tokio::spawn`
    /// does. There is no timer here, so a deadlock needs the runtime's timeout around this call.
    ///
    /// # Panics
    /// Unless every round is linearizable, and enough of them overlapped.
    pub async fn assert_on_tasks<T, H, F>(
        self,
        spawn: impl Fn(Pin<Box<dyn Future<Output = ()> + Send>>) -> H,
        mut create: impl AsyncFnMut() -> T,
        perform: impl Fn(Arc<T>, O) -> F + Send + Sync + 'static,
    ) where
        T: Send + Sync + 'static,
        H: Future,
        F: Future<Output = R> + Send + 'static,
    {
        let perform = Arc::new(perform);
        let mut session = Session::new(self);
        while let Some(round) = session.next_round() {
            let ended = tasks::run(&round, &spawn, create().await, &perform).await;
            session.check(round, ended);
        }
        session.assert(
            "operations that never yield overlap only on several threads; use `#[tokio::test(flavor = \
             \"multi_thread\")]` or `assert_on_threads`",
        );
    }
}

impl<S: Debug, O, R, K> Debug for Rounds<'_, S, O, R, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rounds")
            .field("model", &self.model)
            .field("settings", &self.settings)
            .finish_non_exhaustive()
    }
}
