//! Decides which processes of a node get its stop signal, and when.
//!
//! Docker signals only the main process, so a server below a script may never hear of the stop. systemd signals all
//! processes, which disturbs a server that orders the shutdown of its workers, and one whose script translates the
//! signal. Here the signal goes down the tree until it reaches a process that deals with it.
//!
//! Processes that start later are part of the shutdown and get no signal, unless a script starts its server again.
//! What such a loop leaves behind gets the signal after half the grace period.

use super::descendants::{self, Descendant};
use super::processes::{self, FIRST_PID, Identity, Process};
use super::protocol::{Status, StopRequest};
use elenchus_core::cluster::ProcessCounts;
use nix::sys::signal::Signal;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::Instant;

const SHELLS: [&str; 7] = ["sh", "ash", "bash", "dash", "busybox", "ksh", "zsh"];
/// `su` and `runuser` answer the signal by killing their child 2 s later, and `unshare` may block it.
const LAUNCHERS: [&str; 3] = ["su", "runuser", "unshare"];

/// What a process means for the shutdown.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// It gets the signal, and is responsible for its children.
    Server,
    /// A program that has no handler, or a script that only idles. It gets the signal, and so do its children.
    Unprepared,
    /// A script with a `trap`. It gets the signal, and its background jobs are left to it.
    TrappingScript,
    /// A script that would die of the signal. Its children get it instead, so that it can finish its work.
    Wrapper,
    /// The `tee` in `server | tee log`. The server needs it until the end, and then it ends by itself.
    PipeReader,
}

/// A process that ran when the stop was requested.
struct Member {
    process: Descendant,
    parent: i32,
    name: String,
    command: Vec<u8>,
    role: Role,
    is_script: bool,
    is_foreground: bool,
}

/// A graceful stop in progress.
pub(crate) struct GracefulStop {
    /// Finds the node's processes.
    find: fn() -> Vec<Descendant>,
    signal: Signal,
    has_command: bool,
    /// From then on, the signal also goes to the processes that were left to their pipe, or by a restart loop.
    half_time: Instant,
    main: Option<Identity>,
    members: Vec<Member>,
    signalled: BTreeSet<Identity>,
    /// The processes whose failure to end is a hang, unlike that of a helper or of a script's last steps.
    servers: Vec<Identity>,
    /// Whether a script has been ended because it started its server again.
    has_ended_loop: bool,
    /// How the node has ended so far.
    status: Option<Status>,
}

impl GracefulStop {
    /// Looks at the node's processes, before any of them reacts. `main` is the pid of its main process.
    pub fn new(request: &StopRequest, main: i32) -> Result<GracefulStop, String> {
        GracefulStop::among(descendants::find_all, request, main)
    }

    /// The same for the container whose PID namespace this process shares.
    pub fn of_container(request: &StopRequest) -> Result<GracefulStop, String> {
        GracefulStop::among(descendants::find_in_container, request, FIRST_PID)
    }

    fn among(
        find: fn() -> Vec<Descendant>,
        request: &StopRequest,
        main: i32,
    ) -> Result<GracefulStop, String> {
        let name = &request.signal;
        let signal: Signal = name.parse().map_err(|_| format!("unknown signal `{name}`"))?;
        let members = Member::all(find(), signal);
        let mut stop = GracefulStop {
            find,
            signal,
            has_command: request.has_command,
            half_time: Instant::now() + request.grace / 2,
            main: members.iter().find(|it| it.process.pid == main).map(|it| it.process.seen),
            members,
            signalled: BTreeSet::new(),
            servers: Vec::new(),
            has_ended_loop: false,
            status: None,
        };
        stop.servers = stop.find_servers();
        Ok(stop)
    }

    /// Sends the signals that are due.
    pub fn advance(&mut self) {
        let running = (self.find)();
        self.notice_idle_scripts(&running);
        let is_late = Instant::now() >= self.half_time;
        let main = self.members.iter().find(|it| Some(it.process.seen) == self.main);
        let main = main.filter(|main| running.iter().any(|it| it.seen == main.process.seen));
        let mut due = Vec::new();
        match main {
            Some(_) if self.has_command => {}
            Some(main) if matches!(main.role, Role::Server | Role::TrappingScript) => {
                self.collect_due(main, is_late, &mut due);
            }
            // Daemons and orphans have nobody else to stop them.
            _ => {
                let roots = running.iter().filter(|it| it.is_child).filter_map(|it| self.member(it.seen));
                roots.for_each(|root| self.collect_due(root, is_late, &mut due));
            }
        }
        due.into_iter().for_each(|process| self.signal_once(process));
        self.end_restart_loops(&running);
        // Until then, they may be the script's last steps, such as saving data in the background.
        if self.has_ended_loop && is_late {
            self.end_new_orphans(&running);
        }
    }

    /// Whether the main process is a server that leaves the signal to its default action. The kernel drops such a
    /// signal to the first process of a container.
    pub fn main_has_no_handler(&self) -> bool {
        let is_unprepared = |main: Identity| self.servers.contains(&main) && !handles(main.pid, self.signal);
        !self.has_command && self.main.is_some_and(is_unprepared)
    }

    /// Notes the end of a child of the subreaper.
    pub fn reaped(&mut self, pid: i32, status: Status) {
        let Some(member) = self.members.iter().find(|it| it.process.pid == pid) else { return };
        let identity = member.process.seen;
        if Some(identity) != self.main && !self.servers.contains(&identity) {
            return;
        }
        // The crash of a server counts for more than the orderly end of the script above it.
        let number = self.signal as i32;
        let orderly = [Status::Exited(0), Status::Killed(number), Status::Exited(128 + number)];
        if self.status.is_none_or(|earlier| orderly.contains(&earlier)) {
            self.status = Some(status);
        }
    }

    /// How the node has ended, if its main process or a server has.
    pub fn status(&self) -> Option<Status> {
        self.status
    }

    /// The servers that have not ended yet.
    pub fn running_servers(&self) -> ProcessCounts {
        let mut counts = ProcessCounts::new();
        let running = (self.find)().into_iter().filter(|it| self.servers.contains(&it.seen));
        for server in running.filter_map(|it| self.member(it.seen)) {
            *counts.entry(server.name.clone()).or_default() += 1;
        }
        counts
    }

    fn member(&self, identity: Identity) -> Option<&Member> {
        self.members.iter().find(|member| member.process.seen == identity)
    }

    fn children<'s>(&'s self, parent: &'s Member) -> impl Iterator<Item = &'s Member> {
        self.members.iter().filter(|member| member.parent == parent.process.seen.pid)
    }

    fn find_servers(&self) -> Vec<Identity> {
        let mut open = match self.main.and_then(|main| self.member(main)) {
            Some(main) if main.role == Role::Server => vec![main],
            _ => self.members.iter().filter(|it| it.process.is_child).collect(),
        };
        let mut servers = Vec::new();
        while let Some(member) = open.pop() {
            if !member.is_script && !member.is_sleep() && member.role != Role::PipeReader {
                servers.push(member.process.seen);
            }
            if member.role != Role::Server {
                open.extend(self.children(member));
            }
        }
        // Then the script itself is the server.
        if servers.is_empty() {
            servers.extend(self.main);
        }
        servers
    }

    /// Finds the scripts that only idle, but were between two sleeps when the stop was requested. The sleep of one whose
    /// programs all still run cannot be a step that follows their end.
    fn notice_idle_scripts(&mut self, running: &[Descendant]) {
        let is_running = |member: &&Member| running.iter().any(|it| it.seen == member.process.seen);
        for index in 0..self.members.len() {
            let script = &self.members[index];
            if script.role != Role::Wrapper || !has_foreground_sleep(script.process.seen.pid, running) {
                continue;
            }
            let programs =
                Vec::from_iter(self.children(script).filter(|it| !it.is_fork_of(script) && !it.is_sleep()));
            let is_in_background = |program: &&Member| !program.is_foreground && is_running(program);
            if !programs.is_empty() && programs.iter().all(is_in_background) {
                self.members[index].role = Role::Unprepared;
            }
        }
    }

    fn collect_due(&self, member: &Member, is_late: bool, due: &mut Vec<Descendant>) {
        if member.role == Role::PipeReader && !is_late {
            return;
        }
        if member.role != Role::Wrapper {
            due.push(member.process);
        }
        for child in self.children(member) {
            let is_due = match member.role {
                Role::Server => false,
                // A shell puts its trap off until its foreground command has ended. It may have passed the signal on
                // to a background job, and many servers take a second one as the order to quit at once.
                Role::TrappingScript => child.is_foreground,
                Role::Unprepared | Role::Wrapper | Role::PipeReader => true,
            };
            if is_due {
                self.collect_due(child, is_late, due);
            }
        }
    }

    fn signal_once(&mut self, process: Descendant) {
        if self.signalled.insert(process.seen) {
            process.signal(self.signal);
        }
    }

    /// Ends the scripts that start a server again, which would otherwise look like a hang.
    fn end_restart_loops(&mut self, running: &[Descendant]) {
        let has_ended = |server: &&Identity| running.iter().all(|it| it.seen != **server);
        let ended = self.servers.iter().filter(has_ended).filter_map(|server| self.member(*server));
        let commands = Vec::from_iter(ended.filter(|it| !it.is_script).map(|it| it.command.clone()));
        for process in running {
            let is_new = self.member(process.seen).is_none() && !self.signalled.contains(&process.seen);
            if !is_new || !commands.contains(&command_line(process.seen.pid)) {
                continue;
            }
            // A server's fork has its command line too, but no script above it once the server has ended.
            let scripts = scripts_above(process, running);
            if scripts.is_empty() {
                continue;
            }
            for script in scripts.into_iter().rev() {
                let survives = handles(script.seen.pid, self.signal) || ignores(script.seen.pid, self.signal);
                script.signal(if survives { Signal::SIGKILL } else { self.signal });
            }
            self.signal_once(*process);
            self.has_ended_loop = true;
        }
    }

    /// Ends what a restart loop has left behind. A server that is signalled while it starts has no handler yet, so it
    /// does not stop the helpers that it has already started.
    fn end_new_orphans(&mut self, running: &[Descendant]) {
        for process in running.iter().filter(|it| it.is_child) {
            if self.member(process.seen).is_none() {
                self.signal_once(*process);
            }
        }
    }
}

impl Member {
    fn all(found: Vec<Descendant>, signal: Signal) -> Vec<Member> {
        let mut members = Vec::from_iter(found.into_iter().filter_map(|process| Member::of(process, signal)));
        // A script that waits for no server has no work after it, and nothing else would end it.
        for index in 0..members.len() {
            let pid = members[index].process.seen.pid;
            let children = Vec::from_iter(members.iter().filter(|it| it.parent == pid));
            let is_idle = children.is_empty() || children.iter().any(|it| it.is_sleep() && it.is_foreground);
            if members[index].role == Role::Wrapper && is_idle {
                members[index].role = Role::Unprepared;
            }
        }
        members
    }

    fn of(process: Descendant, signal: Signal) -> Option<Member> {
        let pid = process.seen.pid;
        let own = Process::find(pid)?;
        let name = process.name()?;
        let is_script = is_script(&process);
        let role = match (is_script, handles(pid, signal)) {
            _ if LAUNCHERS.contains(&name.as_str()) => Role::Wrapper,
            (true, true) => Role::TrappingScript,
            (false, true) => Role::Server,
            _ if reads_pipe(pid) => Role::PipeReader,
            (true, false) => Role::Wrapper,
            (false, false) => Role::Unprepared,
        };
        let is_foreground = is_foreground(&own);
        Some(Member {
            process,
            parent: own.parent,
            name,
            command: command_line(pid),
            role,
            is_script,
            is_foreground,
        })
    }

    /// Whether it is a copy of this script that has not started a program of its own yet.
    fn is_fork_of(&self, script: &Member) -> bool {
        self.command == script.command && self.role == Role::Unprepared
    }

    fn is_sleep(&self) -> bool {
        self.name == "sleep"
    }
}

fn has_foreground_sleep(script: i32, running: &[Descendant]) -> bool {
    let sleeps = running.iter().filter(|process| process.name().is_some_and(|name| name == "sleep"));
    let mut sleeps = sleeps.filter_map(|sleep| Process::find(sleep.seen.pid));
    sleeps.any(|sleep| sleep.parent == script && is_foreground(&sleep))
}

/// The unbroken line of scripts above a process, its parent first.
fn scripts_above(process: &Descendant, running: &[Descendant]) -> Vec<Descendant> {
    let parent = |child: &Descendant| {
        let parent = Process::find(child.seen.pid)?.parent;
        running.iter().find(|it| it.seen.pid == parent).copied()
    };
    std::iter::successors(parent(process), parent).take_while(is_script).collect()
}

fn is_script(process: &Descendant) -> bool {
    let name = process.name().unwrap_or_default();
    let program = fs::read_link(format!("/proc/{}/exe", process.seen.pid)).unwrap_or_default();
    let is_shell = SHELLS.iter().any(|shell| program.ends_with(shell));
    // BusyBox is also `sleep`.
    is_shell && name != "sleep" || LAUNCHERS.contains(&name.as_str())
}

fn command_line(pid: i32) -> Vec<u8> {
    fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default()
}

/// Whether it has a handler, or blocks the signal in order to read it.
fn handles(pid: i32, signal: Signal) -> bool {
    ["SigCgt", "SigBlk"].iter().any(|set| processes::has_signal(pid, set, signal))
}

fn ignores(pid: i32, signal: Signal) -> bool {
    processes::has_signal(pid, "SigIgn", signal)
}

fn reads_pipe(pid: i32) -> bool {
    fs::read_link(format!("/proc/{pid}/fd/0")).is_ok_and(|file| file.to_string_lossy().starts_with("pipe:"))
}

/// Whether it has none of the marks that POSIX gives a background job: its own process group, or else ignored
/// interrupts and a fresh, read-only `/dev/null` as its input. The input that a node starts with is writable.
fn is_foreground(process: &Process) -> bool {
    let pid = process.identity.pid;
    let input = fs::symlink_metadata(format!("/proc/{pid}/fd/0"));
    input.is_ok_and(|link| link.permissions().mode() & 0o200 != 0)
        && Process::find(process.parent).is_some_and(|parent| parent.group == process.group)
        && !ignores(pid, Signal::SIGINT)
        && !ignores(pid, Signal::SIGQUIT)
}
