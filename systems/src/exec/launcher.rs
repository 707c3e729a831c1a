//! Opens a connection in a program that is running, or starts one for it.
//!
//! An interpreter can take seconds to start, and longer if many start at once, as after a partition that broke
//! all connections. The start therefore has a limit of its own, and only a few programs start at a time.

use super::multiplexer::{Connection, Multiplexer, Opening};
use super::process::Running;
use super::{Program, protocol};
use elenchus_core::outcome::Cause;
use elenchus_core::process::{NodeId, Process};
use elenchus_core::unsent::Unsent;
use elenchus_host::redirect::Redirects;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// How many programs start at the same time for each processor. Some only wait for the network.
const STARTS_PER_PROCESSOR: usize = 4;

/// An open connection.
pub(super) enum Link {
    Own(Box<Running>),
    Shared(Connection),
}

/// A program that has received `open`.
enum Started {
    Answered(Box<Running>),
    Greeted(Opening),
}

#[derive(Debug)]
pub(super) struct Launcher {
    /// A permit for each program that may start now.
    starts: Semaphore,
    /// Held while a program starts that may serve the waiting connections too.
    turn: Semaphore,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    redirects: Redirects,
    /// Whether a program was started, and none has greeted.
    is_one_per_connection: bool,
    /// The latest process of each command.
    multiplexers: BTreeMap<Vec<String>, Multiplexer>,
}

impl Launcher {
    pub fn new(redirects: Redirects) -> Arc<Launcher> {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        Arc::new(Launcher {
            starts: Semaphore::new(STARTS_PER_PROCESSOR * processors),
            turn: Semaphore::new(1),
            state: Mutex::new(State { redirects, ..State::default() }),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// After an error, nothing was sent to the system.
    pub async fn open(&self, program: &Program, process: Process, limit: Duration) -> Result<Link, Cause> {
        let mut opening = match self.send_open(program, process, limit).await? {
            Started::Answered(running) => return Ok(Link::Own(running)),
            Started::Greeted(opening) => opening,
        };
        let Ok(answer) = timeout(limit, opening.answer()).await else {
            opening.abandon().await;
            return Err(overdue(program, limit));
        };
        protocol::opened(&answer.map_err(|why| program.with_last_output(&why))?, opening.connection.id)?;
        Ok(Link::Shared(opening.connection))
    }

    async fn send_open(
        &self,
        program: &Program,
        process: Process,
        limit: Duration,
    ) -> Result<Started, Cause> {
        let _turn = self.turn.acquire().await.ok().filter(|_| !self.state().is_one_per_connection);
        let request = protocol::open(&program.node, process);
        if let Some(multiplexer) =
            self.state().multiplexers.get(&program.command).filter(|it| it.is_running())
        {
            return Ok(Started::Greeted(multiplexer.open(request)));
        }
        let _permit = self.starts.acquire().await;
        let started = self.start(program, request, limit).await;

        let mut state = self.state();
        if let Ok(Started::Greeted(opening)) = &started {
            state.multiplexers.insert(program.command.clone(), opening.connection.multiplexer.clone());
        }
        state.is_one_per_connection = state.multiplexers.is_empty();
        started
    }

    async fn start(
        &self,
        program: &Program,
        request: protocol::Object,
        limit: Duration,
    ) -> Result<Started, Cause> {
        loop {
            let redirects = self.state().redirects.clone();
            let mut running = Running::start(program, &redirects)?;
            let first = timeout(limit, running.exchange(request.clone()))
                .await
                .map_err(|_| overdue(program, limit))?;
            let first = first.map_err(|why| program.with_last_output(&why))?;
            if timeout(limit, greets(&mut running, first.clone())).await != Ok(true) {
                protocol::opened(&first, 1)?;
                return Ok(Started::Answered(Box::new(running)));
            }
            if !running.lacks_redirects || redirects.may_drop_privileges {
                return Ok(Started::Greeted(Multiplexer::adopt(running)));
            }
            // Only programs without a greeting were ever promised `sudo`.
            self.state().redirects.may_drop_privileges = true;
        }
    }
}

/// Whether a greeting comes before any answer. A runtime or an import may print something before it.
async fn greets(running: &mut Running, mut line: String) -> bool {
    while protocol::is_stray(&line) {
        running.program.log_line(&line);
        let Ok(next) = running.next_line().await else { return false };
        line = next;
    }
    protocol::Greeting::of(&line).is_some()
}

fn overdue(program: &Program, limit: Duration) -> Cause {
    let why = format!("the client did not answer `open` within {limit:?} (start-timeout)");
    Unsent::Starting.error(NodeId::new(&program.node.name), program.with_last_output(&why.into())).into()
}
