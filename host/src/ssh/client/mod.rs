//! A client for SSH hosts: commands, files and streams, all with a time limit.
//!
//! libssh2 blocks, so every connection has its own thread, and the rest of the program only awaits results.
//! If a host disappears, refuses, fills up or answers slowly, the result is an error that names it, never a
//! hang. Deliberately absent: forwarding, terminals.
//!
//! | module | contents |
//! |---|---|
//! | [`config`], `pattern` | OpenSSH's client configuration |
//! | [`known_hosts`] | the keys of hosts |
//! | [`access`] | the settings with which one host is reached |
//! | `transport` | chooses between the next two |
//! | `session`, `login`, `channel` | a connection of libssh2 |
//! | [`openssh`] | the `ssh` program |
//! | `login_shell` | keeps the user's shell from changing a command or its output |
//! | `command`, `transfer` | commands and files over a connection |
//! | `bridge` | a channel as a local socket: streams, and jump hosts |
//! | `connection` | a persistent connection, its thread and its queue |
//! | [`host`] | a host, the interface of this module |
//! | [`error`] | errors |

pub mod access;
mod bridge;
mod channel;
mod command;
pub mod config;
mod connection;
pub mod error;
pub mod host;
pub mod known_hosts;
mod login;
mod login_shell;
pub mod openssh;
mod pattern;
mod session;
mod transfer;
mod transport;

pub use access::{Access, AccessError, LocalUser, Settings};
pub use bridge::EndReason;
pub use command::Output;
pub use config::{Config, Trust};
pub use error::{SshCause, SshError};
pub use host::{HostInfo, PlatformError, Purpose, SshHost, Stream};
