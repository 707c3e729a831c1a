//! Holds single threads of unmodified programs with ptrace(2), at a function entry or after a system call.
//!
//! A fault works in rounds. Each chooses one process of the node, traces it from a new thread, and leaves it as it was.
//!
//! | module | contents |
//! |---|---|
//! | `symbols`, `go` | the functions of an executable; those of a stripped Go program |
//! | `process` | which process is traced, and whether breakpoints are safe in it |
//! | `breakpoints` | sets and removes them |
//! | `kernel` | waits for a traced thread, and reads why it stopped |
//! | `tracer` | follows threads, forks and signals, and detaches |
//! | `holds`, `freeze` | the two modes: where to hold, and for how long |

mod breakpoints;
mod freeze;
mod go;
mod holds;
mod kernel;
mod process;
mod symbols;
#[cfg(test)]
mod tests;
mod tracer;

use super::processes::{Identity, Process};
use elenchus_core::process::NodeId;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::threads::{Action, Holds};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use tracer::Tracer;

/// The pause between two rounds, and between two looks at a flag.
const TICK: Duration = Duration::from_millis(10);
/// How long an injection waits for a freeze, and a healing for the tracer. One that waits for a paused or blocked
/// thread has removed its breakpoints, and ends by itself.
const PATIENCE: Duration = Duration::from_secs(2);
/// How many places a proof names, and how many characters of each.
const PLACES_MAX: usize = 20;
const NAME_CHARS_MAX: usize = 160;

/// Traces a child. Returns how threads are held here, or why they cannot be.
pub fn probe() -> Result<String, String> {
    let child = Command::new("cat").stdin(Stdio::piped()).stdout(Stdio::null()).spawn();
    let mut child = child.map_err(|error| format!("cannot start a test process: {error}"))?;
    let traced = super::vdso::Tracee::new(child.id() as i32, Instant::now() + PATIENCE).map(drop);
    let _ = child.kill();
    let _ = child.wait();
    traced.map(|()| "with ptrace".into()).map_err(|error| error.to_string())
}

/// The faults of all nodes.
#[derive(Default)]
pub struct Threads {
    ancestors: RefCell<BTreeMap<NodeId, Ancestor>>,
    active: RefCell<BTreeMap<NodeId, Active>>,
    programs: Arc<symbols::Cache>,
}

/// The process above those of a node, which changes with each start.
type Ancestor = Arc<Mutex<Option<Identity>>>;

struct Active {
    fault: Arc<Fault>,
    rounds: JoinHandle<()>,
}

impl Drop for Active {
    fn drop(&mut self) {
        self.fault.is_healed.store(true, Ordering::Relaxed);
    }
}

impl Threads {
    /// Notes below which process the node runs now.
    pub fn follow(&self, node: &NodeId, ancestor: Option<Identity>) {
        *lock(&self.ancestor(node)) = ancestor;
    }

    /// Ends the node's freeze early, if it has one.
    pub(crate) fn thaw(&self, node: &NodeId) {
        if let Some(active) = self.active.borrow().get(node)
            && active.fault.holds.action() == Action::Freeze
        {
            active.fault.is_healed.store(true, Ordering::Relaxed);
        }
    }

    fn ancestor(&self, node: &NodeId) -> Ancestor {
        self.ancestors.borrow_mut().entry(node.clone()).or_default().clone()
    }

    /// Ends the node's fault, and begins the next if one is given. Returns how often the former held a thread, and where.
    pub async fn set(&self, node: &NodeId, holds: Option<Holds>) -> Result<(u64, String), String> {
        let previous = self.active.borrow_mut().remove(node);
        let mut proof = (0, String::new());
        if let Some(previous) = previous {
            previous.fault.is_healed.store(true, Ordering::Relaxed);
            wait_until(|| previous.rounds.is_finished()).await;
            proof = previous.fault.proof();
        }
        if let Some(holds) = holds {
            self.begin(node, holds).await?;
        }
        Ok(proof)
    }

    async fn begin(&self, node: &NodeId, holds: Holds) -> Result<(), String> {
        if !Process::has_own_proc() {
            return Err("/proc belongs to another PID namespace, so processes cannot be traced".into());
        }
        let fault = Arc::new(Fault {
            holds,
            ancestor: self.ancestor(node),
            programs: self.programs.clone(),
            is_healed: AtomicBool::new(false),
            places: Mutex::default(),
            obstacle: Mutex::default(),
        });
        let shared = fault.clone();
        let rounds = thread::Builder::new().name("threads".into()).spawn(move || shared.run());
        let rounds = rounds.map_err(|error| format!("cannot start a thread: {error}"))?;
        self.active.borrow_mut().insert(node.clone(), Active { fault: fault.clone(), rounds });
        wait_until(|| fault.holds.action() == Action::Hold || fault.has_frozen()).await;
        Ok(())
    }
}

async fn wait_until(condition: impl Fn() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !condition() && Instant::now() < deadline {
        tokio::time::sleep(TICK).await;
    }
}

/// One fault on one node.
struct Fault {
    holds: Holds,
    ancestor: Ancestor,
    programs: Arc<symbols::Cache>,
    is_healed: AtomicBool,
    /// The holds at each place.
    places: Mutex<BTreeMap<String, Tally>>,
    /// Why the last round that failed did so.
    obstacle: Mutex<Option<String>>,
}

#[derive(Clone, Copy, Default)]
struct Tally {
    count: u64,
    longest: Duration,
}

impl Fault {
    fn run(&self) {
        let mut rng = Seed(RandomState::new().hash_one(0)).rng();
        while !self.is_healed.load(Ordering::Relaxed) && !self.has_frozen() {
            // A main thread that has exited cannot be detached, except by the end of its tracer.
            let round = thread::scope(|scope| scope.spawn(|| self.round(&mut rng)).join());
            if let Ok(Err(why)) = round {
                *lock(&self.obstacle) = Some(why);
                thread::sleep(10 * TICK);
            }
            thread::sleep(TICK);
        }
    }

    fn round(&self, rng: &mut Rng) -> Result<(), String> {
        let ancestor = lock(&self.ancestor).ok_or("it was not running")?;
        let pid = process::choose(ancestor, rng).ok_or("it was not running")?;
        let filter = self.holds.functions.as_deref();
        let breakpoints = breakpoints::Breakpoints::find(pid, &self.programs, filter);
        if let (Err(why), Some(_)) = (&breakpoints, filter) {
            return Err(why.clone());
        }
        let is_in_round = |claimed: &i32| *claimed == pid || tracer::is_traced_here(*claimed);
        let must_end = || self.is_healed.load(Ordering::Relaxed) || lock(&CLAIMED).iter().any(is_in_round);
        let Some(mut tracer) = Tracer::attach(pid, &must_end)? else { return Ok(()) };
        if !process::may_share_memory(pid, ancestor) {
            tracer.breakpoints = breakpoints.unwrap_or_default();
        }
        match self.holds.action() {
            Action::Hold => holds::run(&mut tracer, self, rng),
            Action::Freeze => freeze::run(&mut tracer, self, rng),
        }
        Ok(())
    }

    fn has_frozen(&self) -> bool {
        self.holds.action() == Action::Freeze && !lock(&self.places).is_empty()
    }

    fn record(&self, place: &str, length: Duration) {
        let place = place.chars().filter(|c| !c.is_control()).take(NAME_CHARS_MAX).collect();
        let mut places = lock(&self.places);
        let tally = places.entry(place).or_default();
        tally.count += 1;
        tally.longest = tally.longest.max(length);
    }

    /// The longest holds come first, since they are the likeliest to matter.
    fn proof(&self) -> (u64, String) {
        let mut places = Vec::from_iter(lock(&self.places).clone());
        places.sort_by_key(|(_, tally)| std::cmp::Reverse(tally.longest));
        let count = places.iter().map(|(_, tally)| tally.count).sum();
        let describe =
            |(place, tally): &(String, Tally)| format!("{place} ({} ms)", tally.longest.as_millis());
        let list = Vec::from_iter(places.iter().take(PLACES_MAX).map(describe)).join(", ");
        let text = match (count, self.holds.action()) {
            (0, _) => format!(
                "no thread was held: {}",
                lock(&self.obstacle).as_deref().unwrap_or("none reached a chosen point")
            ),
            (_, Action::Freeze) => format!("frozen; the last thread to resume was {list}"),
            (1, Action::Hold) => format!("1 hold, {list}"),
            (_, Action::Hold) => format!("{count} holds, the longest {list}"),
        };
        (count, text)
    }
}

static CLAIMED: Mutex<Vec<i32>> = Mutex::new(Vec::new());

/// A thread has only one tracer, so no round runs on a process while a clock fault has this.
#[derive(Debug)]
pub(super) struct Claim(i32);

impl Claim {
    pub fn new(pid: i32) -> Claim {
        lock(&CLAIMED).push(pid);
        Claim(pid)
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        lock(&CLAIMED).retain(|pid| *pid != self.0);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
