//! Forks the supervisor of an application, and ends it.

use super::admission::Admission;
use super::assistant::{self, Assistant};
use super::{Outside, OutsideRequest, View, view};
use crate::local::handle::SupervisorSocket;
use crate::local::isolation::SetupMethod;
use crate::local::journal::Journal;
use crate::local::namespaces::{self, Identity};
use crate::local::network::Network;
use crate::local::process_tree::{KILL_TIMEOUT, exit_with, fork_with};
use crate::local::spawn::close_other_fds;
use crate::local::supervisor::{Supervisor, child_signals};
use crate::local::warn;
use crate::peers::Peers;
use crate::redirect::guard::Events;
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
    /// Starts a supervisor for these processes. The caller must have a single thread.
    pub fn start(
        request: &OutsideRequest,
        method: SetupMethod,
        journal: &Arc<Journal>,
    ) -> io::Result<(Tree, Outside)> {
        let (lifeline, lifeline_writer) = pipe()?;
        let (requests, supervisor_end) = UnixStream::pair()?;
        let (questions, assistant_end) = UnixStream::pair()?;
        let identity = (method == SetupMethod::UserNamespace).then(Identity::current);
        let mut flags = CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWNS;
        flags.set(CloneFlags::CLONE_NEWUSER, identity.is_some());
        flags.set(CloneFlags::CLONE_NEWIPC, request.view.is_some());
        let ForkResult::Parent { child } = fork_with(flags)? else {
            exit_with(|| {
                let open = [&lifeline as &dyn AsRawFd, &supervisor_end, &assistant_end, journal.file()];
                // SAFETY: this process ends in this closure; nothing above it uses the closed descriptors.
                unsafe { close_other_fds(open.map(AsRawFd::as_raw_fd).to_vec()) };
                let prepared = prepare(identity, request.view.as_ref());
                if assistant::report(&assistant_end, &prepared).is_err() || prepared.is_err() {
                    return 1;
                }
                let supervised = start_assistant(assistant_end)
                    .and_then(|()| supervise(&request.names, journal, supervisor_end, &lifeline));
                supervised
                    .inspect_err(|error| warn(format_args!("cannot supervise the application: {error}")))
                    .is_err()
                    .into()
            })
        };
        let tree = Tree { supervisor: child, lifeline: Some(lifeline_writer) };
        drop(assistant_end);
        let assistant = Arc::new(Assistant::new(questions));
        let files = assistant.files()?;
        let for_sockets = assistant.clone();
        let network = Network::new(move || for_sockets.socket());
        let outside = Outside {
            supervisor: SupervisorSocket::new(requests),
            network: for_own_user(network, Events::open(&request.events)?),
            is_busy: Arc::new(move || assistant.is_busy()),
            files,
        };
        Ok((tree, outside))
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

/// It must be called outside the trial's namespaces, in which other users have no names.
fn for_own_user(network: Network, events: Events) -> Network {
    match Peers::open() {
        Ok(peers) => {
            let admission = Admission::new(peers, events);
            network.admitting(move |local, remote| admission.admits(local, remote))
        }
        Err(error) => {
            warn(format_args!(
                "any user of this machine can reach the trial's servers, because the kernel does not say who owns a \
                 connection ({error}); load its module tcp_diag"
            ));
            network
        }
    }
}

/// Returns the directories of the view that could not be copied.
fn prepare(identity: Option<Identity>, view: Option<&View>) -> io::Result<Vec<String>> {
    setsid()?;
    set_pdeathsig(Signal::SIGKILL)?;
    sigprocmask(SigmaskHow::SIG_SETMASK, Some(&SigSet::all()), None)?;
    if let Some(identity) = identity {
        namespaces::map_user(identity).map_err(|refusal| io::Error::from_raw_os_error(refusal.errno))?;
    }
    // Later mounts of the machine still arrive here, as those of an automounter.
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_SLAVE, None::<&str>)?;
    namespaces::mount_own_proc();
    view.map_or(Ok(Vec::new()), view::enter)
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
