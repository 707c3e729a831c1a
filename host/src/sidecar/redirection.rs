//! Leads the connections of a container to other addresses, from its first one on.
//!
//! A container gets a new network namespace at each start, and its sidecar can start only after it. So its entry point
//! begins with a program that waits until the sidecar has added its rules.

use super::client::LIMIT;
use crate::local::filter;
use crate::local::netlink::socket::Socket;
use crate::local::netlink::{Table, transaction};
use crate::redirect::Redirects;
use std::convert::Infallible;
use std::ffi::OsString;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::{Duration, Instant};

/// The name of the table, and of the abstract socket that exists once the table does.
const NAME: &str = "elenchus-redirects";
const POLL: Duration = Duration::from_millis(5);

/// Adds the rules to this network namespace. The container's program starts when it finds the returned socket.
pub(super) fn install(redirects: &Redirects) -> io::Result<UnixListener> {
    // An earlier sidecar may have been killed.
    filter::remove(NAME)?;
    let table = Table::v4(NAME);
    let rules = redirects.of_ipv4().map(|(wanted, instead)| table.redirect_rule(wanted, instead));
    Socket::filter()?
        .transact(transaction([table.create(), table.redirect_chain()].into_iter().chain(rules)))?;
    UnixListener::bind_addr(&SocketAddr::from_abstract_name(NAME)?)
}

/// Waits for the rules, and executes a container's entry point.
pub fn launch_redirected(entry_point: &[OsString]) -> io::Result<Infallible> {
    let [program, arguments @ ..] = entry_point else {
        return Err(io::Error::other("the container has neither an entry point nor a command"));
    };
    let socket = SocketAddr::from_abstract_name(NAME)?;
    let began = Instant::now();
    while UnixStream::connect_addr(&socket).is_err() {
        if began.elapsed() > LIMIT {
            return Err(io::Error::other(format!(
                "the container's sidecar has not started within {LIMIT:?}"
            )));
        }
        std::thread::sleep(POLL);
    }
    let error = Command::new(program).args(arguments).exec();
    Err(io::Error::other(format!("{}: {error}", program.display())))
}
