//! Runs commands through the `ssh` program.
//!
//! All commands for a host, and all connections through a jump host, share one `ControlMaster` until this process
//! ends. So a hardware key is touched once for each trial, and a bastion that limits new connections sees few.

use super::process::{self, detached};
use crate::bounded::Streams;
use crate::shell::quoted;
use crate::ssh::client::bridge::STDERR_MAX;
use crate::ssh::client::error::{AttemptError, Deadline, local_error};
use crate::ssh::client::{Access, EndReason, Output, SshCause};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, Once, PoisonError};
use std::time::Duration;

/// Turns off what a configuration may have for interactive use, as `scp` does, and notices a silent host.
const OPTIONS: [&str; 10] = [
    "-T",
    "-x",
    "-oClearAllForwardings=yes",
    "-oControlPersist=no",
    "-oLogLevel=ERROR",
    "-oNumberOfPasswordPrompts=1",
    "-oPermitLocalCommand=no",
    "-oRemoteCommand=none",
    "-oServerAliveCountMax=3",
    "-oServerAliveInterval=5",
];
/// Runs `ssh` until it or the standard input ends, so also after a `kill -9` of this process. `$0` is its directory.
const SUPERVISOR: &str = r#"
trap 'trap "" TERM; rm -f -- "$0/socket" "$0/askpass"; rmdir -- "$0"; kill -s KILL 0' EXIT TERM
exec 3<&0
{ read -r _ <&3; kill 0; } &
ssh "$@" &
wait $!
"#;
/// The exit code of `ssh` for its own errors. A command may have it too.
const OWN_ERROR: i32 = 255;
const POLL: Duration = Duration::from_millis(10);

/// The latest login to a host. It is locked during the next one.
type Slot = Arc<Mutex<Option<Arc<Master>>>>;

/// A login of the `ssh` program.
pub(in crate::ssh::client) struct Master {
    arguments: Vec<String>,
    socket: PathBuf,
    /// `None` if the user has logged in.
    supervisor: Option<Child>,
    /// See [`Master::of_jump_host`].
    first_command: Once,
}

impl Master {
    /// The current login to this host, or a new one.
    pub fn shared(access: &Access, deadline: Deadline) -> Result<Arc<Master>, SshCause> {
        let slot = slot(access);
        let mut latest = slot.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(master) = latest.as_ref().filter(|master| master.is_alive()) {
            return Ok(master.clone());
        }
        let master = Master::of_user(access).map_or_else(|| Master::log_in(access, deadline), Ok)?;
        Ok(latest.insert(Arc::new(master)).clone())
    }

    /// The same for a jump host. `sshd` delays small packets (Nagle's algorithm) until a connection has run a command.
    pub fn of_jump_host(access: &Access, deadline: Deadline) -> Result<Arc<Master>, SshCause> {
        let master = Master::shared(access, deadline)?;
        master.first_command.call_once(|| {
            let streams = Streams { input: &mut io::empty(), outputs: [&mut io::sink(), &mut io::sink()] };
            // Many bastions allow none.
            let _ = process::run(master.command("exit"), streams, deadline.at_most(Duration::from_secs(1)));
        });
        Ok(master)
    }

    /// Whether this process has logged in to the host in this way.
    pub fn has_worked(access: &Access) -> bool {
        slot(access).lock().unwrap_or_else(PoisonError::into_inner).is_some()
    }

    /// The user's own login, which may have needed a second factor.
    fn of_user(access: &Access) -> Option<Master> {
        let socket = access.openssh.as_ref()?.control_path.clone()?;
        Some(Master { arguments: arguments(access), socket, supervisor: None, first_command: Once::new() })
            .filter(Master::is_alive)
    }

    fn log_in(access: &Access, deadline: Deadline) -> Result<Master, SshCause> {
        // `-J` would log in again, and without the campaign's settings.
        let jump = access.jump.as_ref().map(|jump| Master::of_jump_host(jump, deadline)).transpose()?;
        let arguments = jump.iter().map(|jump| jump.proxy_option()).chain(arguments(access)).collect();
        let started = Master::start(access, arguments);
        let (mut master, errors) =
            started.map_err(|error| SshCause::Failed(format!("cannot start `ssh`: {error}")))?;
        // The socket appears after the login.
        while !master.is_alive() {
            if master.supervisor.as_mut().is_none_or(|child| !matches!(child.try_wait(), Ok(None))) {
                return Err(refusal(&io::read_to_string(errors).unwrap_or_default()));
            }
            if deadline.is_over() {
                return Err(SshCause::Unreachable("`ssh` did not log in in time".into()));
            }
            std::thread::sleep(POLL);
        }
        Ok(master)
    }

    /// Also returns the file with its standard error.
    fn start(access: &Access, arguments: Vec<String>) -> io::Result<(Master, File)> {
        // `$TMPDIR` may be too long for the address of a socket.
        let directory = PathBuf::from(format!("/tmp/elenchus-ssh-{:016x}", RandomState::new().hash_one(0)));
        fs::DirBuilder::new().mode(0o700).create(&directory)?;
        let socket = directory.join("socket");
        let log = directory.join("errors");
        // Without a terminal, `ssh` would try an empty password.
        let no_password = access.password.is_none().then_some("-oPasswordAuthentication=no");
        let mut command = detached("sh");
        command
            .args(["-c", SUPERVISOR])
            .arg(&directory)
            .args(OPTIONS)
            .args(no_password)
            .args(["-N", "-M", "-S"])
            .arg(&socket)
            .args(&arguments);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(File::create(&log)?);
        let errors = File::open(&log)?;
        fs::remove_file(&log)?;
        answer_prompts(&mut command, access, &directory.join("askpass"))?;
        Ok((
            Master { arguments, socket, supervisor: Some(command.spawn()?), first_command: Once::new() },
            errors,
        ))
    }

    pub fn is_alive(&self) -> bool {
        // It begins with a greeting, unless it is about to exit.
        let greet = |mut socket: UnixStream| {
            socket.set_read_timeout(Some(Duration::from_secs(5)))?;
            socket.read(&mut [0; 64])
        };
        matches!(UnixStream::connect(&self.socket).and_then(greet), Ok(1..))
    }

    /// A call of `ssh` that uses this login.
    fn client(&self, options: &[&str]) -> Command {
        let mut command = detached("ssh");
        command.args(OPTIONS).args(["-oBatchMode=yes", "-oControlMaster=no", "-S"]).arg(&self.socket);
        command.args(options).args(&self.arguments);
        command
    }

    fn command(&self, line: &str) -> Command {
        let mut command = self.client(&[]);
        command.arg(line);
        command
    }

    /// The option with which another host is reached through this one.
    fn proxy_option(&self) -> String {
        let words = Vec::from_iter(self.client(&[]).get_args().map(|word| quoted(&word.to_string_lossy())));
        format!("-oProxyCommand=ssh -W '[%h]:%p' {}", words.join(" ").replace('%', "%%"))
    }

    /// Connects to a host behind this one.
    pub fn tunnel(&self, to: &Access) -> io::Result<UnixStream> {
        Ok(spawn(self.client(&["-W", &format!("[{}]:{}", to.host, to.port)]))?.0)
    }

    /// Runs a line in the login shell, and returns how it ended.
    pub fn run(
        &self,
        line: &str,
        streams: Streams<'_>,
        what: &str,
        deadline: Deadline,
    ) -> Result<Output, AttemptError> {
        let why = "`ssh` has lost its connection".to_owned();
        if !self.is_alive() {
            return Err(AttemptError::NotStarted(SshCause::Unreachable(why)));
        }
        match process::run(self.command(line), streams, deadline).map(|status| status.code()) {
            Ok(Some(OWN_ERROR)) if !self.is_alive() => {
                Err(AttemptError::ConnectionLost(SshCause::Lost { what: what.into(), why }))
            }
            Ok(code) => Ok(Output { code, ..Output::default() }),
            Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                Err(AttemptError::Failed(deadline.exceeded(what)))
            }
            Err(error) => Err(local_error(what, &error)),
        }
    }

    /// Starts a line in the login shell, and returns its standard input and output.
    pub fn stream(&self, line: &str) -> io::Result<(UnixStream, EndReason)> {
        spawn(self.command(line))
    }
}

/// Starts `ssh`, and returns its standard input and output.
fn spawn(mut command: Command) -> io::Result<(UnixStream, EndReason)> {
    let (own, other) = UnixStream::pair()?;
    let other = OwnedFd::from(other);
    let child = command.stdin(other.try_clone()?).stdout(other).stderr(Stdio::piped()).spawn()?;
    let ended = EndReason::default();
    let reason = ended.clone();
    std::thread::Builder::new().name("ssh stream".into()).spawn(move || {
        let mut stderr = child.wait_with_output().map(|output| output.stderr).unwrap_or_default();
        stderr.truncate(STDERR_MAX);
        reason.set("`ssh` has exited", &stderr);
    })?;
    Ok((own, ended))
}

impl Drop for Master {
    fn drop(&mut self) {
        // Waiting closes its standard input, which ends it.
        let _ = self.supervisor.as_mut().map(Child::wait);
    }
}

fn slot(access: &Access) -> Slot {
    static SLOTS: Mutex<BTreeMap<Vec<String>, Slot>> = Mutex::new(BTreeMap::new());
    SLOTS
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .entry(access.hops().flat_map(arguments).collect())
        .or_default()
        .clone()
}

/// The options and the destination.
fn arguments(access: &Access) -> Vec<String> {
    let Some(openssh) = &access.openssh else { return Vec::new() };
    openssh.options.iter().cloned().chain(["--".into(), openssh.alias.clone()]).collect()
}

/// Lets `ssh` take the campaign's passphrase and password from their variables.
fn answer_prompts(command: &mut Command, access: &Access, script: &Path) -> io::Result<()> {
    let secrets = [("Enter?passphrase*", &access.passphrase), ("*assword:*", &access.password)];
    let cases = secrets.iter().filter_map(|(prompt, variable)| {
        Some(format!("{prompt}) printenv {};;", quoted(variable.as_ref()?)))
    });
    let cases = String::from_iter(cases);
    if !cases.is_empty() {
        fs::write(script, format!("#!/bin/sh\ncase $1 in {cases} *) false;; esac\n"))?;
        fs::set_permissions(script, fs::Permissions::from_mode(0o700))?;
        command.env("SSH_ASKPASS", script).env("SSH_ASKPASS_REQUIRE", "force");
    }
    Ok(())
}

/// Why `ssh` did not log in. Its exit code is always the same, and it does not translate its messages.
fn refusal(stderr: &str) -> SshCause {
    let lines = Vec::from_iter(stderr.lines().map(str::trim).filter(|line| !line.is_empty()));
    let why = format!("`ssh` failed: {}", lines[lines.len().saturating_sub(4)..].join(" "));
    if stderr.contains("Host key verification failed") {
        SshCause::NotTrusted(format!("{why} Log in once with `ssh`, and verify the key"))
    } else if stderr.contains("Password authentication is disabled") {
        // `ssh` itself sends no password to such a host, nor answers its prompts.
        SshCause::NotTrusted(format!(
            "its host key has CHANGED. The connection may be intercepted, so the password was not sent; if the \
             host was reinstalled, remove its old key with `ssh-keygen -R`. {why}"
        ))
    } else if stderr.contains("Permission denied (") || stderr.contains("authentication failures") {
        SshCause::LoginFailed(format!(
            "{why} If it has to prompt you, use `ssh-add`, or keep a `ControlMaster` open"
        ))
    } else {
        SshCause::Unreachable(why)
    }
}
