//! A persistent SSH connection: a thread that owns it, and a queue of jobs for the thread.
//!
//! libssh2 blocks, and a session does one thing at a time. The thread connects when it must, tries again with
//! growing pauses until the deadline, and checks idle connections. Callers have a timeout of their own, so
//! that a blocked thread never blocks them.

use super::access::Access;
use super::error::{AttemptError, Deadline, SshCause, SshError};
use super::transport::Transport;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// The time after which an idle connection is checked.
const IDLE: Duration = Duration::from_secs(10);
/// The time limit for the check of an idle connection.
const CHECK_MAX: Duration = Duration::from_secs(5);
/// The pause after the first failed attempt to connect; doubled each time…
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// …up to this.
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// The time limit for opening one connection, if the deadline is later.
const OPEN_MAX: Duration = Duration::from_secs(10);
/// How long a caller waits for the thread after the deadline: the thread's error says more than a timeout.
const GRACE: Duration = Duration::from_secs(3);

type Job = Box<dyn FnOnce(&mut ConnectionThread) + Send>;

/// Sends jobs to the thread of a connection. Clones share the connection.
#[derive(Clone)]
pub(super) struct ConnectionHandle {
    access: Arc<Access>,
    jobs: Sender<Job>,
}

impl ConnectionHandle {
    /// Starts the thread; it connects when the first job needs it. `name` is the name of the thread.
    pub fn new(access: Arc<Access>, name: &str) -> std::io::Result<ConnectionHandle> {
        let (jobs, queue) = channel();
        let thread = ConnectionThread { access: access.clone(), connection: None, pause: PAUSE_MIN };
        std::thread::Builder::new().name(format!("ssh {name}")).spawn(move || thread.serve(&queue))?;
        Ok(ConnectionHandle { access, jobs })
    }

    /// Runs `act` on the connection; `what` names the job in messages. After [`AttemptError::NotStarted`] it
    /// is called again on another connection.
    pub async fn run<T: Send + 'static>(
        &self,
        what: &str,
        limit: Duration,
        act: impl FnMut(&Transport, Deadline) -> Result<T, AttemptError> + Send + 'static,
    ) -> Result<T, SshError> {
        let (name, deadline) = (what.to_owned(), Deadline::after(limit));
        self.queue(what, limit, move |thread| thread.run(&name, deadline, act)).await
    }

    /// As [`ConnectionHandle::run`], but `act` takes the connection over.
    pub async fn run_with_own<T: Send + 'static>(
        &self,
        what: &str,
        limit: Duration,
        act: impl FnOnce(Transport, Deadline) -> Result<T, AttemptError> + Send + 'static,
    ) -> Result<T, SshError> {
        let (name, deadline) = (what.to_owned(), Deadline::after(limit));
        let job = move |thread: &mut ConnectionThread| match act(
            thread.take_connection(&name, deadline)?,
            deadline,
        ) {
            Ok(done) => Ok(done),
            Err(
                AttemptError::NotStarted(cause)
                | AttemptError::ConnectionLost(cause)
                | AttemptError::Failed(cause),
            ) => Err(cause),
        };
        self.queue(what, limit, job).await
    }

    async fn queue<T: Send + 'static>(
        &self,
        what: &str,
        limit: Duration,
        act: impl FnOnce(&mut ConnectionThread) -> Result<T, SshCause> + Send + 'static,
    ) -> Result<T, SshError> {
        let (answer, answered) = oneshot::channel();
        let job: Job = Box::new(move |thread| {
            // If the caller has given up, the job is not started.
            if !answer.is_closed() {
                let _ = answer.send(act(thread));
            }
        });
        let thread_ended =
            || self.error(SshCause::Failed(format!("the SSH connection thread exited ({what})")));
        self.jobs.send(job).map_err(|_| thread_ended())?;
        match tokio::time::timeout(limit + GRACE, answered).await {
            Ok(Ok(result)) => result.map_err(|cause| self.error(cause)),
            Ok(Err(_)) => Err(thread_ended()),
            Err(_) => Err(self.error(SshCause::Deadline { what: what.to_owned(), limit })),
        }
    }

    fn error(&self, cause: SshCause) -> SshError {
        let Access { node, user, host, port, .. } = &*self.access;
        SshError { node: node.clone(), destination: format!("{user}@{host}:{port}"), cause }
    }
}

/// The state of the thread.
struct ConnectionThread {
    access: Arc<Access>,
    connection: Option<Transport>,
    pause: Duration,
}

impl ConnectionThread {
    fn serve(mut self, jobs: &Receiver<Job>) {
        loop {
            match jobs.recv_timeout(IDLE) {
                Ok(job) => job(&mut self),
                Err(RecvTimeoutError::Timeout) => self.check(),
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    fn run<T>(
        &mut self,
        what: &str,
        deadline: Deadline,
        mut act: impl FnMut(&Transport, Deadline) -> Result<T, AttemptError>,
    ) -> Result<T, SshCause> {
        loop {
            let connection = self.connection(what, deadline)?;
            match act(connection, deadline) {
                Ok(done) => return Ok(done),
                Err(AttemptError::Failed(cause)) => return Err(cause),
                Err(AttemptError::ConnectionLost(cause)) => {
                    self.connection = None;
                    return Err(cause);
                }
                Err(AttemptError::NotStarted(cause)) => {
                    self.connection = None;
                    if deadline.is_over() {
                        return Err(cause);
                    }
                }
            }
        }
    }

    /// Hands the connection over to the caller.
    fn take_connection(&mut self, what: &str, deadline: Deadline) -> Result<Transport, SshCause> {
        self.connection(what, deadline)?;
        Ok(self.connection.take().expect("it was just opened"))
    }

    /// The connection, opened if necessary.
    fn connection(&mut self, what: &str, deadline: Deadline) -> Result<&Transport, SshCause> {
        let began = Instant::now();
        while self.connection.is_none() {
            if deadline.is_over() {
                return Err(deadline.exceeded(what));
            }
            match Transport::open(&self.access, deadline.at_most(OPEN_MAX)) {
                Ok(connection) => {
                    self.connection = Some(connection);
                    self.pause = PAUSE_MIN;
                }
                Err(cause) if !cause.is_transient() => return Err(cause),
                Err(_) if deadline.left() > self.pause => {
                    std::thread::sleep(self.pause);
                    self.pause = (self.pause * 2).min(PAUSE_MAX);
                }
                Err(SshCause::Unreachable(why)) => {
                    return Err(SshCause::Unreachable(format!("{why} (for {:.1?})", began.elapsed())));
                }
                Err(cause) => return Err(cause),
            }
        }
        Ok(self.connection.as_ref().expect("it was just opened"))
    }

    /// Checks the idle connection. A broken one is dropped, and opened again when needed.
    fn check(&mut self) {
        self.connection.take_if(|connection| !connection.is_alive(Deadline::after(CHECK_MAX)));
    }
}
