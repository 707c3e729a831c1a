//! An SSH host: commands, files and streams over persistent connections.

use super::access::Access;
use super::bridge::EndReason;
use super::command::{self, Output};
use super::connection::ConnectionHandle;
use super::error::{AttemptError, SshCause, SshError};
use super::login_shell;
use super::transfer::Transfer;
use super::transport::Transport;
use elenchus_core::process::NodeId;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::UnixStream;

/// The use of a connection. A fault or a slow command that blocks one connection does not delay healing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Setting up nodes, injecting faults, collecting logs.
    Work,
    /// Healing.
    Heal,
}

/// A host that is reached over SSH. Clones share its connections.
#[derive(Clone)]
pub struct SshHost {
    access: Arc<Access>,
    work: ConnectionHandle,
    heal: ConnectionHandle,
    sudo: bool,
}

/// An open stream to a command on a host. Dropping it closes the command's input and the connection.
#[derive(Debug)]
pub struct Stream {
    /// The command's standard output and standard input.
    pub socket: UnixStream,
    /// Why the stream ended, once it has.
    pub ended: EndReason,
}

/// A host's description of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostInfo {
    /// Its kernel: `Linux`.
    pub system: String,
    /// Its architecture: `x86_64`, `aarch64`…
    pub architecture: String,
    /// The user's number there.
    pub uid: u32,
    /// Its host name.
    pub name: String,
}

impl SshHost {
    /// A host without open connections. With `sudo`, commands that need root are run by `sudo -n`.
    pub fn new(access: Access, sudo: bool) -> std::io::Result<SshHost> {
        let access = Arc::new(access);
        let connection =
            |purpose: &str| ConnectionHandle::new(access.clone(), &format!("{} {purpose}", access.node));
        Ok(SshHost { work: connection("work")?, heal: connection("heal")?, access, sudo })
    }

    /// The node on the host.
    pub fn node(&self) -> &NodeId {
        &self.access.node
    }

    pub(in crate::ssh) fn access(&self) -> &Access {
        &self.access
    }

    fn connection(&self, purpose: Purpose) -> &ConnectionHandle {
        match purpose {
            Purpose::Work => &self.work,
            Purpose::Heal => &self.heal,
        }
    }

    /// Opens both connections.
    pub async fn connect(&self, limit: Duration) -> Result<(), SshError> {
        let open = |connection: &ConnectionHandle| {
            let connection = connection.clone();
            async move { connection.run("log in", limit, |_, _| Ok(())).await }
        };
        let (work, heal) = tokio::join!(open(&self.work), open(&self.heal));
        work.and(heal)
    }

    /// Runs a shell command as the SSH user.
    pub async fn run(&self, purpose: Purpose, command: &str, limit: Duration) -> Result<Output, SshError> {
        self.shell(purpose, command, &[], false, limit).await
    }

    /// Runs a shell command as root if the host was created with `sudo`, otherwise as the SSH user.
    pub async fn run_as_root(
        &self,
        purpose: Purpose,
        command: &str,
        limit: Duration,
    ) -> Result<Output, SshError> {
        self.shell(purpose, command, &[], self.sudo, limit).await
    }

    /// As [`SshHost::run_as_root`], with environment variables that appear in the arguments of no process.
    pub(crate) async fn run_as_root_with_env(
        &self,
        command: &str,
        env: &[(String, String)],
        limit: Duration,
    ) -> Result<Output, SshError> {
        self.shell(Purpose::Work, command, env, self.sudo, limit).await
    }

    async fn shell(
        &self,
        purpose: Purpose,
        command: &str,
        env: &[(String, String)],
        sudo: bool,
        limit: Duration,
    ) -> Result<Output, SshError> {
        let what = abbreviated(command);
        log::debug!("{}: running a command, for at most {limit:?}", self.node());
        let (command, input) = command::with_env(command, env);
        let (line, name) = (command::with_limit(&command, sudo, limit), what.clone());
        self.connection(purpose)
            .run(&what, limit, move |connection, deadline| {
                command::run(connection, &line, &mut input.as_bytes(), &name, deadline)
            })
            .await
    }

    /// Sends a file or a directory with its modes. Each file is written atomically.
    pub async fn upload(&self, from: &Path, to: &Path, limit: Duration) -> Result<(), SshError> {
        let (from, to) = (from.to_owned(), to.to_owned());
        let what = format!("upload {}", to.display());
        self.transfer(&what, limit, move |transfer| transfer.send(&from, &to)).await
    }

    /// Writes a file atomically.
    pub async fn write(&self, to: &Path, bytes: Vec<u8>, mode: u32, limit: Duration) -> Result<(), SshError> {
        let to = to.to_owned();
        let what = format!("write {}", to.display());
        self.transfer(&what, limit, move |transfer| {
            transfer.replace(&mut &bytes[..], bytes.len() as u64, &to, mode)
        })
        .await
    }

    /// Fetches a file or a directory.
    pub async fn download(&self, from: &Path, to: &Path, limit: Duration) -> Result<(), SshError> {
        let (from, to) = (from.to_owned(), to.to_owned());
        let what = format!("download {}", from.display());
        self.transfer(&what, limit, move |transfer| transfer.fetch(&from, &to)).await
    }

    /// Whether the `ssh` program has logged in, so that all commands and streams share one connection.
    pub async fn uses_program(&self, limit: Duration) -> Result<bool, SshError> {
        self.work.run("log in", limit, |transport, _| Ok(matches!(transport, Transport::Program(_)))).await
    }

    async fn transfer(
        &self,
        what: &str,
        limit: Duration,
        act: impl Fn(Transfer<'_>) -> Result<(), AttemptError> + Send + 'static,
    ) -> Result<(), SshError> {
        log::debug!("{}: {what}", self.node());
        self.work.run(what, limit, move |transport, deadline| act(Transfer { transport, deadline })).await
    }

    /// Starts a command on a new connection (as root if the host was created with `sudo`) and returns a
    /// stream to its standard input and output. The command's `$1` is `$SSH_CONNECTION`.
    pub async fn stream(&self, command: &str, limit: Duration) -> Result<Stream, SshError> {
        let what = abbreviated(command);
        let line = login_shell::line(command, self.sudo);
        let (name, asked) = (format!("{} stream", self.access.node), what.clone());
        let own = ConnectionHandle::new(self.access.clone(), &name).map_err(|e| self.failed(&e))?;
        let (socket, ended) = own
            .run_with_own(&what, limit, move |transport, deadline| transport.stream(&line, &asked, deadline))
            .await?;
        let socket = socket.set_nonblocking(true).and_then(|()| UnixStream::from_std(socket));
        let mut socket = socket.map_err(|e| self.failed(&e))?;
        match tokio::time::timeout(limit, login_shell::skip_to_marker(&mut socket)).await {
            Ok(Ok(())) => Ok(Stream { socket, ended }),
            Ok(Err(error)) => {
                Err(self.error(SshCause::Lost { what, why: ended.why().unwrap_or(error.to_string()) }))
            }
            Err(_) => Err(self.error(SshCause::Deadline { what, limit })),
        }
    }

    /// Asks the host for its kernel, architecture, user number and name.
    pub async fn info(&self, limit: Duration) -> Result<HostInfo, SshError> {
        let output = self.run(Purpose::Work, "uname -s && uname -m && id -u && uname -n", limit).await?;
        let text = output.text();
        let lines: Vec<&str> = text.lines().collect();
        match (output.is_success(), &lines[..]) {
            (true, [system, architecture, uid, name]) if uid.parse::<u32>().is_ok() => Ok(HostInfo {
                system: (*system).into(),
                architecture: (*architecture).into(),
                uid: uid.parse().unwrap_or(u32::MAX),
                name: (*name).into(),
            }),
            _ => Err(self.error(SshCause::Failed(format!(
                "unexpected output from `uname` and `id`: {}",
                output.status_with_error()
            )))),
        }
    }

    /// An error unless the exit code is 0. `what` names the action, for the message.
    pub fn expect(&self, output: &Output, what: &str) -> Result<(), SshError> {
        match output.is_success() {
            true => Ok(()),
            false => {
                Err(self.error(SshCause::Failed(format!("cannot {what}: {}", output.status_with_error()))))
            }
        }
    }

    fn failed(&self, error: &std::io::Error) -> SshError {
        self.error(SshCause::Failed(error.to_string()))
    }

    /// The SSH destination: `user@host:port`.
    pub fn destination(&self) -> String {
        let Access { user, host, port, .. } = &*self.access;
        format!("{user}@{host}:{port}")
    }

    /// An error of this host.
    pub fn error(&self, cause: SshCause) -> SshError {
        SshError { node: self.access.node.clone(), destination: self.destination(), cause }
    }
}

/// Why this program cannot run on a host.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlatformError {
    /// The host runs another operating system.
    #[error("the host runs {0}, but Elenchus needs Linux")]
    System(String),
    /// The host has another CPU architecture.
    #[error(
        "the host is {host}, but this binary is {local}, and it copies itself to the hosts: install Elenchus \
         on a machine that is {host}, such as the bastion or one of the hosts, and run it there"
    )]
    Architecture {
        /// The architecture of the host.
        host: String,
        /// The architecture of this program.
        local: &'static str,
    },
}

impl HostInfo {
    /// Checks that this program can run on the host.
    pub fn check_platform(&self) -> Result<(), PlatformError> {
        let local_arch = std::env::consts::ARCH;
        let host_arch = match self.architecture.as_str() {
            "arm64" => "aarch64",
            "amd64" => "x86_64",
            other => other,
        };
        if self.system != "Linux" {
            return Err(PlatformError::System(self.system.clone()));
        }
        if host_arch != local_arch {
            return Err(PlatformError::Architecture { host: host_arch.into(), local: local_arch });
        }
        Ok(())
    }
}

/// The beginning of a command, for messages.
fn abbreviated(command: &str) -> String {
    let line = command.lines().next().unwrap_or_default();
    match line.char_indices().nth(60) {
        Some((end, _)) => format!("`{}…`", &line[..end]),
        None => format!("`{line}`"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_architecture_or_system_is_refused_with_the_reason() {
        let info = |system: &str, architecture: &str| HostInfo {
            system: system.into(),
            architecture: architecture.into(),
            uid: 0,
            name: "n1".into(),
        };
        assert_eq!(info("Linux", std::env::consts::ARCH).check_platform(), Ok(()));
        assert!(
            info("Linux", "riscv64").check_platform().expect_err("another").to_string().contains("riscv64")
        );
        assert!(
            info("FreeBSD", std::env::consts::ARCH)
                .check_platform()
                .expect_err("another")
                .to_string()
                .contains("FreeBSD")
        );
    }
}
