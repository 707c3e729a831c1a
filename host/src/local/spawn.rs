//! Starts the process of a node: in its own network namespace, session, process group and cgroups,
//! without inherited descriptors.

use super::interception::Filter;
use super::journal::{Journal, Role, VARIABLE};
use super::processes::Process;
use super::protocol::Spawn;
use super::resources::groups::Groups;
use nix::sched::{CloneFlags, setns};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{SigSet, SigmaskHow, Signal, sigprocmask};
use nix::unistd::{Gid, Pid, Uid, User, getgrouplist, getppid, setgid, setgroups, setsid, setuid};
use std::ffi::CString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, PipeWriter};
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

/// The environment in which the process of a node starts.
#[derive(Clone, Copy)]
pub(super) struct SpawnContext<'a> {
    /// Its network namespace, if it has one of its own.
    pub network: Option<&'a OwnedFd>,
    /// The trial's journal.
    pub journal: &'a Arc<Journal>,
    /// Whether pids of this namespace are valid outside of it, so that the process must be entered in the
    /// journal.
    pub is_seen_outside: bool,
}

/// Starts the process and returns its pid. After an error there is no process. With a private `/tmp` the
/// caller enters it too, so it must be a subreaper, which serves a single start.
pub(super) fn spawn(
    spawn: &Spawn,
    context: SpawnContext<'_>,
    groups: &Groups,
    filter: Option<Filter>,
    output: Option<PipeWriter>,
) -> io::Result<i32> {
    let Some((program, arguments)) = spawn.argv.split_first() else {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "the command is empty"));
    };
    let mut command = Command::new(program);
    if let Some(tmp) = &spawn.tmp {
        tmp.enter(&mut command)?;
    }
    for name in &spawn.unset {
        command.env_remove(name);
    }
    command.args(arguments).envs(spawn.env.iter().map(|(name, value)| (name, value)));
    command.env(VARIABLE, context.journal.token());
    // A shell gives its background jobs a read-only input, by which a graceful stop tells them from the others.
    let input = OpenOptions::new().read(true).write(true).open("/dev/null")?;
    command.stdin(input);
    match output {
        Some(pipe) => command.stdout(pipe.try_clone()?).stderr(pipe),
        None => command.stdout(open_for_append(&spawn.stdout)?).stderr(open_for_append(&spawn.stderr)?),
    };
    if let Some(folder) = &spawn.cwd {
        command.current_dir(folder);
    }
    let account = spawn.user.as_deref().map(Account::find).transpose()?;
    if let Some(account) = &account {
        let variables = [("HOME", &account.home), ("USER", &account.name), ("LOGNAME", &account.name)];
        let is_given = |name: &str| spawn.env.iter().any(|(given, _)| given == name);
        command.envs(variables.into_iter().filter(|(name, _)| !is_given(name)));
    }
    let network = context.network.map(|fd| fd.as_raw_fd());
    let journal = context.is_seen_outside.then(|| context.journal.clone());
    let (groups, parent) = (groups.clone(), Pid::this());
    // SAFETY: this process has a single thread, so the child may use everything that its parent could, memory
    // and files included; the descriptors named here stay open in this process across the fork.
    unsafe {
        command.pre_exec(move || {
            let network = network.map(|fd| BorrowedFd::borrow_raw(fd));
            groups.enter();
            // Before the change of user, since it needs privileges.
            filter.as_ref().map_or(Ok(()), Filter::install)?;
            prepare_child(network, journal.as_deref(), account.as_ref(), parent)
        });
    }
    let child =
        command.spawn().map_err(|error| io::Error::new(error.kind(), format!("{program}: {error}")))?;
    Ok(child.id() as i32)
}

/// A user of this machine.
struct Account {
    name: String,
    user: Uid,
    group: Gid,
    groups: Vec<Gid>,
    home: String,
}

impl Account {
    fn find(name: &str) -> io::Result<Account> {
        let user = User::from_name(name)?;
        let user = user.ok_or_else(|| io::Error::other(format!("this machine has no user {name}")))?;
        let groups = getgrouplist(&CString::new(name)?, user.gid)?;
        let home = user.dir.to_string_lossy().into_owned();
        Ok(Account { name: name.into(), user: user.uid, group: user.gid, groups, home })
    }

    /// Switches to this user, irrevocably.
    fn switch_user(&self) -> io::Result<()> {
        if Uid::effective() == self.user {
            return Ok(());
        }
        setgroups(&self.groups)?;
        setgid(self.group)?;
        setuid(self.user)?;
        Ok(())
    }
}

pub(super) fn open_for_append(path: &Path) -> io::Result<File> {
    let open = || OpenOptions::new().create(true).append(true).open(path);
    let file = match open() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| open())
        }
        other => other,
    };
    file.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}

/// Prepares the child between fork and exec.
fn prepare_child(
    network: Option<BorrowedFd<'_>>,
    journal: Option<&Journal>,
    account: Option<&Account>,
    parent: Pid,
) -> io::Result<()> {
    setsid()?;
    if let Some(network) = network {
        setns(network, CloneFlags::CLONE_NEWNET)?;
    }
    if let Some(account) = account {
        account.switch_user()?;
    }
    // After the change of user, which resets it in the kernel.
    set_pdeathsig(Signal::SIGKILL)?;
    if getppid() != parent {
        // The parent died before the kernel was asked to kill this process with it.
        return Err(io::Error::other("its parent process has exited"));
    }
    if let Some(journal) = journal {
        let stat = fs::read_to_string("/proc/self/stat")?;
        let own = Process::parse(&stat).ok_or_else(|| io::Error::other("cannot parse /proc/self/stat"))?;
        journal.enter(Role::Node, own.identity)?;
    }
    reset_signals();
    sigprocmask(SigmaskHow::SIG_SETMASK, Some(&SigSet::empty()), None)?;
    Ok(())
}

/// Closes all descriptors except the standard streams and these.
///
/// # Safety
/// Nothing in this process may use the closed descriptors any more, or drop their owners.
pub(super) unsafe fn close_other_fds(mut open: Vec<RawFd>) {
    open.sort_unstable();
    let mut first = 3;
    for kept in open.into_iter().chain([RawFd::MAX]) {
        // SAFETY: the caller guarantees it. The kernel refuses numbers that are not open.
        unsafe {
            if first < kept && libc::syscall(libc::SYS_close_range, first, kept - 1, 0) != 0 {
                for fd in first..kept.min(4096) {
                    libc::close(fd);
                }
            }
        }
        first = first.max(kept.saturating_add(1));
    }
}

/// Resets all signals to their default actions: a program inherits ignored signals.
fn reset_signals() {
    for number in 1..=64 {
        // SAFETY: SIG_DFL runs no code of this process; the kernel refuses the signals that cannot be
        // changed.
        unsafe { libc::signal(number, libc::SIG_DFL) };
    }
}
