//! The process tree of a trial, from its first fork to the end of its last process.
//!
//! ```text
//! outer (the user's command) → supervisor (init or subreaper) → controller (clients, nemeses)
//!                                                             ↘ a subreaper for each node → the node
//! ```
//!
//! A process ends when the one above it ends: the supervisor reads end-of-file on a pipe that the outer
//! process holds, and with namespaces the kernel kills it too; the controller is killed by the kernel, and
//! each node by its subreaper, when the supervisor dies. Each process cleans up when the one below it ends.
//! Another child of the outer process waits for the end of all these, and removes the cgroups. So `kill -9` of
//! any single process leaves nothing.
//!
//! All processes are forked while there is a single thread, before the body of the controller may start
//! threads; a later fork could copy a lock that another thread holds.

use super::interrupts::Interrupts;
use super::isolation::{Isolation, Refusal, SetupMethod, describe};
use super::journal::{Journal, Role};
use super::mounts::{self, Passage};
use super::namespaces::{Identity, NODES_MAX};
use super::outside::Outside;
use super::outside::tree::Tree;
use super::processes::{self, Process};
use super::protocol::{Decoder, Report, Status, encode};
use super::resources::sweeper::Sweeper;
use super::setup::{Prepared, prepare};
use super::supervisor::{StopReason, Supervisor, child_signals};
use super::testbed::LocalTestbed;
use super::{HostError, TestbedRequest, TrialExit, resources};
use elenchus_core::process::NodeId;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sched::CloneFlags;
use nix::sys::prctl;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, SigmaskHow, Signal, sigaction, sigprocmask};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork, getppid, setpgid, setsid};
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, PipeReader, PipeWriter, Read, Write, pipe};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// How long to wait for killed processes to end.
pub(super) const KILL_TIMEOUT: Duration = Duration::from_secs(5);
/// The exit code of a controller that failed before its body returned one.
pub(super) const EXIT_BROKEN: i32 = 255;

/// Runs `body` in the controller of a new trial, with a testbed in which nodes can be started and cut off
/// from each other. Returns when the controller has ended and nothing of the trial is left.
///
/// `folder` belongs to the trial; the journal is written there. SIGINT, SIGTERM and SIGHUP to this process
/// reach the body as `Interrupts`; the third signal ends everything.
pub fn run_trial(
    request: TestbedRequest<'_>,
    folder: &Path,
    body: impl FnOnce(LocalTestbed) -> i32,
) -> Result<TrialExit, HostError> {
    check(request.nodes)?;
    let journal = Journal::create(folder).map_err(HostError::io("the journal"))?;
    if request.limits_resources {
        // A limit that needs them reports the error.
        let _ = resources::controllers::enable(journal.token());
    }
    let signals = Signals::take().map_err(HostError::io("signals"))?;
    let _sweeper = Sweeper::start(journal.token()).map_err(HostError::io("fork"))?;
    let journal = Arc::new(journal);
    let mut outer = Outer { request, folder, journal, signals, body: Some(body), interrupts: 0 };
    let mut refused = vec![];
    for method in SetupMethod::all(request.isolation) {
        let isolation = method.isolation(&refused);
        match outer.attempt(*method, isolation)? {
            Ok(ended) => {
                if ended.left.is_empty() {
                    resources::sweep(outer.journal.token()).map_err(HostError::io("cgroups"))?;
                    outer.journal.done().map_err(HostError::io("the journal"))?;
                }
                return Ok(ended);
            }
            Err(refusal) => refused.push((*method, refusal)),
        }
    }
    resources::sweep(outer.journal.token()).map_err(HostError::io("cgroups"))?;
    outer.journal.done().map_err(HostError::io("the journal"))?;
    Err(HostError::Refused(describe(&refused)))
}

fn check(nodes: &[NodeId]) -> Result<(), HostError> {
    let names: BTreeSet<&NodeId> = nodes.iter().collect();
    if names.len() < nodes.len() {
        return Err(HostError::Nodes("two nodes have the same name".into()));
    }
    if nodes.is_empty() || nodes.len() > NODES_MAX {
        return Err(HostError::Nodes(format!("{} nodes: expected 1 to {NODES_MAX}", nodes.len())));
    }
    check_single_thread()
}

pub(super) fn check_single_thread() -> Result<(), HostError> {
    let threads = fs::read_dir("/proc/self/task").map_err(HostError::io("/proc"))?.count();
    if threads == 1 { Ok(()) } else { Err(HostError::Threads(threads)) }
}

/// Signals that the outer process reads from a descriptor, as long as this exists.
struct Signals {
    fd: SignalFd,
    before: SigSet,
    child: SigAction,
}

impl Signals {
    fn take() -> io::Result<Signals> {
        // A process that ignores SIGCHLD cannot read the exit status of its children.
        let default = SigAction::new(SigHandler::SigDfl, SaFlags::empty(), SigSet::empty());
        // SAFETY: the default action runs no code of this process.
        let child = unsafe { sigaction(Signal::SIGCHLD, &default) }?;
        let mut handled = SigSet::empty();
        for signal in [Signal::SIGCHLD, Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP] {
            // With `nohup` the trial continues when the terminal is closed.
            if signal != Signal::SIGHUP || !is_ignored(signal) {
                handled.add(signal);
            }
        }
        let mut before = SigSet::empty();
        sigprocmask(SigmaskHow::SIG_BLOCK, Some(&handled), Some(&mut before))?;
        let fd = SignalFd::with_flags(&handled, SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK)?;
        Ok(Signals { fd, before, child })
    }

    /// Restores this signal mask, in a process that handles signals in the usual way.
    fn release(mask: &SigSet) {
        let _ = sigprocmask(SigmaskHow::SIG_SETMASK, Some(mask), None);
    }
}

impl Drop for Signals {
    fn drop(&mut self) {
        // SAFETY: it is the previous action.
        let _ = unsafe { sigaction(Signal::SIGCHLD, &self.child) };
        Signals::release(&self.before);
    }
}

fn is_ignored(signal: Signal) -> bool {
    let mut now = std::mem::MaybeUninit::<libc::sigaction>::zeroed();
    // SAFETY: without a new action the kernel only writes the current one to where the pointer shows; all
    // zeroes is a valid one.
    unsafe {
        libc::sigaction(signal as i32, std::ptr::null(), now.as_mut_ptr());
        now.assume_init().sa_sigaction == libc::SIG_IGN
    }
}

// ---- the outer process --------------------------------------------------------------------------------

struct Outer<'a, F> {
    request: TestbedRequest<'a>,
    folder: &'a Path,
    journal: Arc<Journal>,
    signals: Signals,
    body: Option<F>,
    /// How many signals the user has sent.
    interrupts: usize,
}

impl<F: FnOnce(LocalTestbed) -> i32> Outer<'_, F> {
    fn start_outside(&self, method: SetupMethod) -> io::Result<Option<(Tree, Outside)>> {
        self.request.outside.map(|request| Tree::start(request, method, &self.journal)).transpose()
    }

    /// Runs the trial with one set-up method. The inner error is the refusal of the kernel; then nothing is
    /// left of the attempt.
    fn attempt(
        &mut self,
        method: SetupMethod,
        isolation: Isolation,
    ) -> Result<Result<TrialExit, Refusal>, HostError> {
        let _ = (io::stdout().flush(), io::stderr().flush());
        // It ends with this attempt.
        let (_application, outside) = match self.start_outside(method) {
            Ok(started) => started.unzip(),
            Err(error) => return Ok(Err(Refusal::new("namespaces for the application", &error))),
        };
        let (lifeline, mut lifeline_writer) = pipe().map_err(HostError::io("a pipe"))?;
        let (reports, report) = pipe().map_err(HostError::io("a pipe"))?;
        let (interrupts, interrupt) = pipe().map_err(HostError::io("a pipe"))?;
        let other_children = processes::children(std::process::id() as i32);
        let was_subreaper = prctl::get_child_subreaper().unwrap_or(false);
        if method == SetupMethod::Proxy {
            prctl::set_child_subreaper(true).map_err(HostError::io("subreaper"))?;
        }
        let identity = Identity::current();
        let supervisor = match fork_into(method) {
            Ok(ForkResult::Parent { child }) => child,
            Err(errno) => return Ok(Err(Refusal { step: method.fork_step().into(), errno: errno as i32 })),
            Ok(ForkResult::Child) => {
                drop((lifeline_writer, reports, interrupt));
                let setup = TrialSetup {
                    method,
                    isolation,
                    nodes: self.request.nodes,
                    port_base: self.request.port_base,
                    folder: self.folder,
                    passage: if self.request.has_other_users { Passage::All } else { Passage::Own },
                    identity,
                    journal: self.journal.clone(),
                    mask: self.signals.before,
                };
                let body = self.body.take().expect("only one attempt comes to its controller");
                let body = |testbed| body(LocalTestbed { outside, ..testbed });
                let pipes = SupervisorPipes { lifeline, report, interrupts };
                exit_with(|| supervise(setup, pipes, body))
            }
        };
        drop((lifeline, report, interrupts));
        let journaled = self.journal.enter_pid(Role::Supervisor, supervisor.as_raw());
        // Without this byte the supervisor ends at once.
        let started = journaled.and_then(|()| lifeline_writer.write_all(b"!"));
        let mut handle = TrialHandle {
            supervisor,
            lifeline_writer: Some(lifeline_writer),
            interrupt,
            reports,
            decoder: Decoder::default(),
        };
        if started.is_err() {
            handle.lifeline_writer = None;
        }
        let result = handle.wait(&mut self.interrupts, &self.signals.fd);
        let left = if method == SetupMethod::Proxy {
            processes::kill_descendants(&other_children, KILL_TIMEOUT)
        } else {
            vec![]
        };
        prctl::set_child_subreaper(was_subreaper).map_err(HostError::io("subreaper"))?;
        started.map_err(HostError::io("the journal"))?;
        Ok(match result.map_err(HostError::io("the supervisor"))? {
            Outcome::Refused(refusal) => Err(refusal),
            Outcome::Ended { controller, left: also } => {
                let left = left.iter().map(|identity| identity.pid).chain(also).collect();
                Ok(TrialExit { controller, left, interrupts: self.interrupts })
            }
        })
    }
}

/// What the outer process keeps of a running trial.
struct TrialHandle {
    supervisor: Pid,
    /// The lifeline: the trial ends when it is dropped.
    lifeline_writer: Option<PipeWriter>,
    interrupt: PipeWriter,
    reports: PipeReader,
    decoder: Decoder,
}

/// How the trial ended, as the outer process knows it.
enum Outcome {
    Refused(Refusal),
    Ended { controller: Option<Status>, left: Vec<i32> },
}

impl TrialHandle {
    /// Forwards signals until the supervisor has ended.
    fn wait(&mut self, interrupts: &mut usize, signals: &SignalFd) -> io::Result<Outcome> {
        loop {
            let mut fds = [PollFd::new(signals.as_fd(), PollFlags::POLLIN)];
            match poll(&mut fds, PollTimeout::NONE) {
                Ok(_) | Err(nix::errno::Errno::EINTR) => {}
                Err(error) => return Err(error.into()),
            }
            while let Some(signal) = signals.read_signal()? {
                if signal.ssi_signo != Signal::SIGCHLD as u32 {
                    *interrupts += 1;
                    self.forward(*interrupts);
                }
            }
            match waitpid(self.supervisor, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::StillAlive) => {}
                Ok(_) => return self.outcome(),
                Err(error) => return Err(error.into()),
            }
        }
    }

    fn forward(&mut self, interrupts: usize) {
        if interrupts < 3 {
            // If the controller has ended, the signal is not needed.
            let _ = self.interrupt.write_all(b"!");
        } else {
            self.lifeline_writer = None;
        }
    }

    /// The last report of the supervisor. It has ended, so all reports are in the pipe; its controller may
    /// keep the pipe open a little longer, which must not block this process.
    fn outcome(&mut self) -> io::Result<Outcome> {
        fcntl(&self.reports, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        let mut bytes = vec![];
        match self.reports.read_to_end(&mut bytes) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            result => drop(result?),
        }
        let mut outcome = Outcome::Ended { controller: None, left: vec![] };
        for report in self.decoder.push::<Report>(&bytes).map_err(io::Error::other)? {
            outcome = match report {
                Report::Ready => outcome,
                Report::Refused(refusal) => Outcome::Refused(refusal),
                Report::Ended { controller, left } => Outcome::Ended { controller: Some(controller), left },
            };
        }
        Ok(outcome)
    }
}

// ---- forks --------------------------------------------------------------------------------------------

impl SetupMethod {
    /// The new namespaces of the supervisor.
    fn clone_flags(self) -> CloneFlags {
        let common = CloneFlags::CLONE_NEWNET
            | CloneFlags::CLONE_NEWPID
            | CloneFlags::CLONE_NEWNS
            | CloneFlags::CLONE_NEWIPC;
        match self {
            SetupMethod::Namespaces => common,
            SetupMethod::UserNamespace => common | CloneFlags::CLONE_NEWUSER,
            SetupMethod::Proxy => CloneFlags::empty(),
        }
    }

    /// The name of the first step.
    pub(super) fn fork_step(self) -> &'static str {
        match self {
            SetupMethod::Namespaces => "clone(NEWNET|NEWPID|NEWNS)",
            SetupMethod::UserNamespace => "clone(NEWUSER|NEWNET|NEWPID|NEWNS)",
            SetupMethod::Proxy => "fork",
        }
    }
}

/// Forks; the child is the first process of its new namespaces, if there are any.
pub(super) fn fork_into(method: SetupMethod) -> nix::Result<ForkResult> {
    fork_with(method.clone_flags())
}

/// Forks into these new namespaces.
pub(super) fn fork_with(flags: CloneFlags) -> nix::Result<ForkResult> {
    if flags.is_empty() {
        // SAFETY: this process has a single thread, which `check` has verified.
        return unsafe { fork() };
    }
    let flags = flags.bits() | Signal::SIGCHLD as i32;
    // SAFETY: without CLONE_VM and without a stack this is a fork: the child continues on a copy of the
    // stack. This process has a single thread, so no lock is held that the child would wait for.
    match unsafe { libc::syscall(libc::SYS_clone, i64::from(flags), 0, 0, 0, 0) } {
        -1 => Err(nix::errno::Errno::last()),
        0 => Ok(ForkResult::Child),
        child => Ok(ForkResult::Parent { child: Pid::from_raw(child as i32) }),
    }
}

/// Ends the process with the code that `act` returns, even after a panic: the stack frames below belong to
/// the parent.
pub(super) fn exit_with(act: impl FnOnce() -> i32) -> ! {
    let code = catch_unwind(AssertUnwindSafe(act)).unwrap_or(EXIT_BROKEN);
    let _ = (io::stdout().flush(), io::stderr().flush());
    // SAFETY: it does not return. The exit handlers of the parent must not run here.
    unsafe { libc::_exit(code) }
}

// ---- the supervisor and the controller ----------------------------------------------------------------

struct TrialSetup<'a> {
    method: SetupMethod,
    isolation: Isolation,
    nodes: &'a [NodeId],
    port_base: Option<u16>,
    folder: &'a Path,
    passage: Passage,
    identity: Identity,
    journal: Arc<Journal>,
    /// The signals that were blocked before the trial.
    mask: SigSet,
}

struct SupervisorPipes {
    lifeline: PipeReader,
    report: PipeWriter,
    interrupts: PipeReader,
}

/// The main function of the supervisor. Returns its exit code.
fn supervise(setup: TrialSetup<'_>, pipes: SupervisorPipes, body: impl FnOnce(LocalTestbed) -> i32) -> i32 {
    let SupervisorPipes { mut lifeline, mut report, interrupts } = pipes;
    // Only the outer process reads the report; if it has ended, the error does not matter.
    let mut report_to_outer = |message: &Report| drop(report.write_all(&encode(message)));
    match prepare_supervisor(&setup, &mut lifeline) {
        Err(refusal) => report_to_outer(&Report::Refused(refusal)),
        Ok(None) => {}
        Ok(Some(prepared_supervisor)) => {
            report_to_outer(&Report::Ready);
            if let Err(refusal) =
                run(&setup, prepared_supervisor, &lifeline, interrupts, body, &mut report_to_outer)
            {
                report_to_outer(&Report::Refused(refusal));
            }
        }
    }
    0
}

/// What the supervisor has set up before it forks the controller.
struct PreparedSupervisor {
    prepared: Prepared,
    children: SignalFd,
    /// The `/proc` that shows the pids of the outer process.
    proc: OwnedFd,
}

/// Sets up the testbed. `None`: the outer process has ended.
fn prepare_supervisor(
    setup: &TrialSetup<'_>,
    lifeline: &mut PipeReader,
) -> Result<Option<PreparedSupervisor>, Refusal> {
    let step = |name: &'static str| move |error: nix::Error| Refusal::new(name, &error.into());
    // Leaves the session of the terminal: its signals are for the outer process, which forwards them.
    setsid().map_err(step("setsid"))?;
    if setup.method == SetupMethod::Proxy {
        prctl::set_child_subreaper(true).map_err(step("subreaper"))?;
    } else {
        prctl::set_pdeathsig(Signal::SIGKILL).map_err(step("parent-death signal"))?;
    }
    if !matches!(lifeline.read(&mut [0]), Ok(1)) {
        return Ok(None);
    }
    sigprocmask(SigmaskHow::SIG_SETMASK, Some(&SigSet::all()), None).map_err(step("signals"))?;
    let children = child_signals().map_err(step("signals"))?;
    set_close_on_exec();
    let proc = fs::File::open("/proc").map_err(|error| Refusal::new("/proc", &error))?;
    let prepared = prepare(setup.method, setup.nodes, setup.port_base, setup.identity)?;
    if setup.method != SetupMethod::Proxy {
        mounts::own_shared_memory().map_err(|error| Refusal::new("a private /dev/shm", &error))?;
    }
    // Only root can start a node as another user.
    if setup.method == SetupMethod::Namespaces {
        let opened = mounts::open_way_to(setup.folder, setup.passage);
        opened.map_err(|error| Refusal::new("mounts above the trial's directory", &error))?;
    }
    Ok(Some(PreparedSupervisor { prepared, children, proc: proc.into() }))
}

/// Marks all inherited descriptors as close-on-exec: a node must not keep the other end of a terminal or pipe
/// open.
pub(super) fn set_close_on_exec() {
    let first = 3;
    // SAFETY: it changes only flags of descriptors, and no program of this trial needs to inherit one.
    let marked = unsafe {
        libc::syscall(libc::SYS_close_range, first, u32::MAX, libc::CLOSE_RANGE_CLOEXEC as libc::c_uint)
    };
    if marked != 0 {
        for fd in first..4096 {
            // SAFETY: as above; the kernel refuses numbers that are not open.
            unsafe { libc::fcntl(fd, libc::F_SETFD, libc::FD_CLOEXEC) };
        }
    }
}

/// Forks the controller and supervises the nodes until the end.
fn run(
    setup: &TrialSetup<'_>,
    prepared_supervisor: PreparedSupervisor,
    lifeline: &PipeReader,
    interrupts: PipeReader,
    body: impl FnOnce(LocalTestbed) -> i32,
    report_to_outer: &mut impl FnMut(&Report),
) -> Result<(), Refusal> {
    let (parent_end, child_end) =
        UnixStream::pair().map_err(|error| Refusal::new("a socket pair", &error))?;
    let parent = Pid::this();
    // SAFETY: this process has a single thread.
    let controller = match unsafe { fork() } {
        Ok(ForkResult::Parent { child }) => child,
        Err(errno) => return Err(Refusal { step: "fork of the controller".into(), errno: errno as i32 }),
        Ok(ForkResult::Child) => {
            drop(parent_end);
            exit_with(|| control(setup, prepared_supervisor, parent, child_end, interrupts, body))
        }
    };
    drop((child_end, interrupts));
    // The controller owns the values of the body now; dropping them here could remove its files.
    std::mem::forget(body);
    let is_init = setup.method != SetupMethod::Proxy;
    let networks =
        setup.nodes.iter().cloned().zip(prepared_supervisor.prepared.into_networks(setup.nodes.len()));
    let journal = setup.journal.clone();
    let over = Supervisor::new(networks.collect(), journal, is_init, controller.as_raw(), parent_end)
        .and_then(|mut supervisor| supervisor.run(lifeline, &prepared_supervisor.children));
    let left = if is_init { vec![] } else { processes::kill_descendants(&BTreeSet::new(), KILL_TIMEOUT) };
    if let Ok(StopReason::Controller(status)) = over {
        let left = left.iter().map(|identity| identity.pid).collect();
        report_to_outer(&Report::Ended { controller: status, left });
    }
    Ok(())
}

/// The main function of the controller. Returns its exit code.
fn control(
    setup: &TrialSetup<'_>,
    prepared_supervisor: PreparedSupervisor,
    parent: Pid,
    socket: UnixStream,
    interrupts: PipeReader,
    body: impl FnOnce(LocalTestbed) -> i32,
) -> i32 {
    let in_own_group = setpgid(Pid::from_raw(0), Pid::from_raw(0));
    let bound = in_own_group.and_then(|()| prctl::set_pdeathsig(Signal::SIGKILL));
    if bound.is_err() || getppid() != parent {
        return EXIT_BROKEN;
    }
    let testbed = enter_controller(&setup.journal, &prepared_supervisor.proc).and_then(|()| {
        let isolation = setup.isolation.clone();
        let token = setup.journal.token().to_owned();
        let interrupts = Interrupts::new(interrupts.into());
        prepared_supervisor.prepared.into_testbed(setup.nodes, isolation, token, socket, interrupts)
    });
    drop((prepared_supervisor.children, prepared_supervisor.proc));
    Signals::release(&setup.mask);
    match testbed {
        Ok(testbed) => body(testbed),
        Err(error) => {
            super::warn(format_args!("cannot start the trial: {error}"));
            EXIT_BROKEN
        }
    }
}

/// Enters the controller in the journal with the pid that the outer process sees.
fn enter_controller(journal: &Journal, proc: &OwnedFd) -> io::Result<()> {
    let path = format!("/proc/self/fd/{}/self/stat", proc.as_raw_fd());
    let stat = fs::read_to_string(path)?;
    let own = Process::parse(&stat).ok_or_else(|| io::Error::other("cannot parse /proc/self/stat"))?;
    journal.enter(Role::Controller, own.identity)
}
