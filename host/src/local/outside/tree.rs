//! Forks the supervisor of an application, and ends it.

use super::Outside;
use super::assistant::{self, Assistant};
use crate::local::handle::SupervisorSocket;
use crate::local::isolation::SetupMethod;
use crate::local::journal::Journal;
use crate::local::namespaces::{self, Identity};
use crate::local::network::Network;
use crate::local::process_tree::{KILL_TIMEOUT, exit_with, fork_with};
use crate::local::spawn::close_other_fds;
use crate::local::supervisor::{Supervisor, child_signals};
use crate::local::warn;
use elenchus_core::process::NodeId;
use nix::mount::{MsFlags, mount};
use nix::sched::CloneFlags;
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{SigSet, SigmaskHow, Signal, sigprocmask};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork, setsid};
use std::io::{self, PipeReader, PipeWriter, pipe};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The supervisor, as the outer process has it. Dropping it ends all processes of the application.
pub(in crate::local) struct Tree {
    supervisor: Pid,
    lifeline: Option<PipeWriter>,
}

impl Tree {
    /// Starts a supervisor for processes with these names. The caller must have a single thread.
    pub fn start(
        names: &[NodeId],
        method: SetupMethod,
        journal: &Arc<Journal>,
    ) -> io::Result<(Tree, Outside)> {
        let (lifeline, lifeline_writer) = pipe()?;
        let (requests, supervisor_end) = UnixStream::pair()?;
        let (questions, assistant_end) = UnixStream::pair()?;
        let identity = (method == SetupMethod::UserNamespace).then(Identity::current);
        let mut flags = CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWNS;
        flags.set(CloneFlags::CLONE_NEWUSER, identity.is_some());
        let ForkResult::Parent { child } = fork_with(flags)? else {
            exit_with(|| {
                let open = [&lifeline as &dyn AsRawFd, &supervisor_end, &assistant_end, journal.file()];
                // SAFETY: this process ends in this closure; nothing above it uses the closed descriptors.
                unsafe { close_other_fds(open.map(AsRawFd::as_raw_fd).to_vec()) };
                let supervised = prepare(identity)
                    .and_then(|()| start_assistant(assistant_end))
                    .and_then(|()| supervise(names, journal, supervisor_end, &lifeline));
                supervised
                    .inspect_err(|error| warn(format_args!("cannot supervise the application: {error}")))
                    .is_err()
                    .into()
            })
        };
        let assistant = Arc::new(Assistant::new(questions));
        let for_sockets = assistant.clone();
        let outside = Outside {
            supervisor: SupervisorSocket::new(requests),
            network: Network::new(move || for_sockets.socket()),
            is_busy: Arc::new(move || assistant.is_busy()),
        };
        Ok((Tree { supervisor: child, lifeline: Some(lifeline_writer) }, outside))
    }
}

impl Drop for Tree {
    fn drop(&mut self) {
        self.lifeline = None;
        // It fails only if the supervisor has ended already.
        let _ = nix::sys::signal::kill(self.supervisor, Signal::SIGKILL);
        // An init ends only after all other processes of its namespace.
        let deadline = Instant::now() + KILL_TIMEOUT;
        while waitpid(self.supervisor, Some(WaitPidFlag::WNOHANG)) == Ok(WaitStatus::StillAlive)
            && Instant::now() < deadline
        {
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}

fn prepare(identity: Option<Identity>) -> io::Result<()> {
    setsid()?;
    set_pdeathsig(Signal::SIGKILL)?;
    sigprocmask(SigmaskHow::SIG_SETMASK, Some(&SigSet::all()), None)?;
    if let Some(identity) = identity {
        namespaces::map_user(identity).map_err(io::Error::other)?;
    }
    // Later mounts of the machine still arrive here, as those of an automounter.
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_SLAVE, None::<&str>)?;
    namespaces::mount_own_proc();
    Ok(())
}

fn start_assistant(socket: UnixStream) -> io::Result<()> {
    // SAFETY: this process has a single thread.
    if let ForkResult::Child = unsafe { fork() }? {
        exit_with(|| assistant::serve(socket).is_err().into());
    }
    Ok(())
}

fn supervise(
    names: &[NodeId],
    journal: &Arc<Journal>,
    socket: UnixStream,
    lifeline: &PipeReader,
) -> io::Result<()> {
    /// The controller is no child of this supervisor, and no child has this pid.
    const NO_CONTROLLER: i32 = 0;
    let processes = names.iter().map(|name| (name.clone(), None)).collect();
    let mut supervisor = Supervisor::new(processes, journal.clone(), true, NO_CONTROLLER, socket)?;
    supervisor.run(lifeline, &child_signals()?).map(drop)
}
