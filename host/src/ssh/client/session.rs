//! Opening one authenticated connection to a host, if necessary through jump hosts.
//!
//! These functions block, and run in the thread of the connection. Every step ends at the deadline, except
//! queries of the local resolver and the user's SSH agent, which have no time limit; callers therefore have a
//! timeout of their own.

use super::access::Access;
use super::bridge;
use super::config::Trust;
use super::error::{Deadline, SshCause, is_fatal};
use super::known_hosts::{self, KeyStatus, KnownHosts};
use super::openssh::Master;
use nix::sys::socket::{Shutdown, setsockopt, shutdown, sockopt};
use ssh2::{MethodType, Session};
use std::fs;
use std::io::Write;
use std::net::{TcpStream, ToSocketAddrs};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// The time limit for connecting to one address, if the deadline is later.
const CONNECT_MAX: Duration = Duration::from_secs(5);
/// How long sent data may remain unacknowledged.
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(15);
/// Types of host keys in order of preference.
const KEY_TYPES: [&str; 5] =
    ["ssh-ed25519", "ecdsa-sha2-nistp256", "ecdsa-sha2-nistp384", "ecdsa-sha2-nistp521", "ssh-rsa"];

/// An authenticated connection.
pub(super) struct Connection {
    pub session: Session,
    /// A TCP socket, or the local end of a tunnel through a jump host.
    socket: OwnedFd,
}

impl Connection {
    /// The socket to poll for the host's next packet.
    pub fn socket(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }

    /// Closes the connection, which also ends reads and writes that block.
    pub fn shut_down(&self) {
        // An error means that it is closed already.
        let _ = shutdown(self.socket.as_raw_fd(), Shutdown::Both);
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.shut_down();
    }
}

/// Opens a connection.
pub(super) fn open(access: &Access, deadline: Deadline) -> Result<Connection, SshCause> {
    log::debug!("{}: connecting to {}, port {}", access.node, access.host, access.port);
    let mut session = Session::new().map_err(|e| SshCause::Failed(e.to_string()))?;
    let socket: OwnedFd = match &access.jump {
        None => connect(access, deadline)?.into(),
        Some(jump) => tunnel(access, jump, deadline)?.into(),
    };
    session.set_tcp_stream(socket.try_clone().map_err(|e| SshCause::Unreachable(e.to_string()))?);
    let known = read_known_hosts(access);
    set_key_preference(&session, &known.key_types(&access.host, access.port));
    session.set_timeout(deadline.left_ms());
    session
        .handshake()
        .map_err(|e| SshCause::Unreachable(format!("the SSH handshake failed: {}", e.message())))?;
    let key = check_host_key(&session, access, &known)?;
    session.set_timeout(deadline.left_ms());
    match key {
        KeyStatus::Changed(place) if access.password.is_some() => log_in_by_key(&session, access, &place)?,
        _ => super::login::log_in(&session, access)?,
    }
    log::debug!("{}: logged in", access.node);
    Ok(Connection { session, socket })
}

/// Logs in to a host whose key is not the one in `place`. An impostor could keep a password, but gains nothing from a
/// signature.
fn log_in_by_key(session: &Session, access: &Access, place: &str) -> Result<(), SshCause> {
    let without_password = Access { password: None, ..access.clone() };
    super::login::log_in(session, &without_password).map_err(|cause| match cause {
        SshCause::LoginFailed(why) => SshCause::NotTrusted(format!(
            "its host key has CHANGED: it is not the one in {place}. The connection may be intercepted, so the \
             password was not sent; if the host was reinstalled, remove that line. Without the password, {why}"
        )),
        other => other,
    })
}

fn connect(access: &Access, deadline: Deadline) -> Result<TcpStream, SshCause> {
    let unreachable = |why: String| SshCause::Unreachable(why);
    let addresses = (access.host.as_str(), access.port)
        .to_socket_addrs()
        .map_err(|e| unreachable(format!("cannot resolve the host name: {e}")))?;
    let mut why = "the host name resolves to no address".to_owned();
    for address in addresses {
        let left = deadline.left().min(CONNECT_MAX).max(Duration::from_millis(1));
        match TcpStream::connect_timeout(&address, left) {
            Ok(socket) => {
                enable_keep_alive(&socket).map_err(|e| unreachable(e.to_string()))?;
                return Ok(socket);
            }
            Err(error) => why = format!("{address}: {error}"),
        }
    }
    Err(unreachable(why))
}

/// Lets the kernel detect a host that no longer answers.
fn enable_keep_alive(socket: &TcpStream) -> std::io::Result<()> {
    socket.set_nodelay(true)?;
    setsockopt(socket, sockopt::KeepAlive, &true)?;
    #[cfg(target_os = "linux")]
    {
        setsockopt(socket, sockopt::TcpKeepIdle, &5)?;
        setsockopt(socket, sockopt::TcpKeepInterval, &5)?;
        setsockopt(socket, sockopt::TcpUserTimeout, &(UNACKNOWLEDGED_MAX.as_millis() as u32))?;
    }
    Ok(())
}

/// Connects to the host through its jump host, if possible over the one login of the `ssh` program there.
fn tunnel(access: &Access, jump: &Access, deadline: Deadline) -> Result<UnixStream, SshCause> {
    let through = |why: String| format!("through {}@{}:{}: {why}", jump.user, jump.host, jump.port);
    match jump.openssh.as_ref().map(|_| Master::of_jump_host(jump, deadline)) {
        Some(Ok(master)) => {
            return master.tunnel(access).map_err(|e| SshCause::Unreachable(through(e.to_string())));
        }
        Some(Err(SshCause::Unreachable(why))) => return Err(SshCause::Unreachable(through(why))),
        // libssh2 also takes a key file that others may read.
        _ => {}
    }
    let outer = open(jump, deadline).map_err(|cause| match cause {
        SshCause::NotTrusted(why) => SshCause::NotTrusted(through(why)),
        SshCause::LoginFailed(why) => SshCause::LoginFailed(through(why)),
        SshCause::Unreachable(why) => SshCause::Unreachable(through(why)),
        other => SshCause::Unreachable(through(other.to_string())),
    })?;
    outer.session.set_timeout(deadline.left_ms());
    let channel = outer.session.channel_direct_tcpip(&access.host, access.port, None).map_err(|e| {
        SshCause::Unreachable(through(format!("it cannot connect to the host: {}", e.message())))
    })?;
    let (local_end, _) = bridge::start(outer, channel, &access.host)
        .map_err(|e| SshCause::Unreachable(through(e.to_string())))?;
    Ok(local_end)
}

fn read_known_hosts(access: &Access) -> KnownHosts {
    let mut known = KnownHosts::default();
    for file in &access.known_hosts {
        // A missing file contains no keys.
        let text = fs::read(file).unwrap_or_default();
        known.read(&String::from_utf8_lossy(&text), &file.to_string_lossy());
    }
    known
}

/// Requests the types of the known keys first: the host may also have keys that are not in `known_hosts`.
fn set_key_preference(session: &Session, types: &[String]) {
    let (mut first, last): (Vec<&str>, Vec<&str>) =
        KEY_TYPES.iter().partition(|key_type| types.iter().any(|known| known == *key_type));
    first.extend(last);
    let methods = first
        .iter()
        .map(|key_type| if *key_type == "ssh-rsa" { "rsa-sha2-512,rsa-sha2-256,ssh-rsa" } else { key_type });
    // libssh2 ignores types that it does not support. If it supports none of them, its own order is used.
    let _ = session.method_pref(MethodType::HostKey, &methods.collect::<Vec<_>>().join(","));
}

/// Checks the host key, which the host has proved to own. Returns its status if the settings accept it.
fn check_host_key(session: &Session, access: &Access, known: &KnownHosts) -> Result<KeyStatus, SshCause> {
    let Some((key, _)) = session.host_key() else {
        return Err(SshCause::NotTrusted("it sent no host key".into()));
    };
    let refuse = |why: String| Err(SshCause::NotTrusted(why));
    match (known.check(&access.host, access.port, key), access.trust) {
        (KeyStatus::Revoked(place), _) => refuse(format!("its host key is REVOKED in {place}")),
        (status @ KeyStatus::Known, _) | (status, Trust::Off) => Ok(status),
        (KeyStatus::Changed(place), _) => refuse(format!(
            "its host key has CHANGED: it is not the one in {place}. The connection may be intercepted; if \
             the host was reinstalled, remove that line"
        )),
        (KeyStatus::Unknown, Trust::AcceptNew) => store_host_key(access, key).map(|()| KeyStatus::Known),
        (KeyStatus::Unknown, Trust::Check) => refuse(format!(
            "its host key is unknown: it is not in {}. Log in once with `ssh`, or set known-hosts = \
             \"accept-new\"",
            access.known_hosts.iter().map(|file| file.display().to_string()).collect::<Vec<_>>().join(", ")
        )),
    }
}

/// Stores a new host key, so that a later change is detected.
fn store_host_key(access: &Access, key: &[u8]) -> Result<(), SshCause> {
    let line = known_hosts::entry_line(&access.host, access.port, key)
        .ok_or_else(|| SshCause::NotTrusted("cannot read its host key".into()))?;
    let Some(file) = access.known_hosts.first() else { return Ok(()) };
    let append = || {
        let folder = file.parent().unwrap_or(Path::new("/"));
        fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        // One write, because several hosts may be added at the same time.
        fs::OpenOptions::new().create(true).append(true).mode(0o600).open(file)?.write_all(line.as_bytes())
    };
    append().map_err(|e| {
        SshCause::NotTrusted(format!("cannot write its new host key to {}: {e}", file.display()))
    })
}

/// The cause if an error during the login means that the connection is lost.
pub(super) fn lost_connection(error: &ssh2::Error) -> Option<SshCause> {
    is_fatal(error)
        .then(|| SshCause::Unreachable(format!("the connection broke while logging in: {}", error.message())))
}
