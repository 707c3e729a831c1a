//! Sessions with one server, and what their errors mean.

use super::connection::{Connection, Credentials};
use super::wire::{ANY_VERSION, Error, Mode, Op, Reply, status};
use crate::http_client::percent;
use crate::proxy::Endpoint;
use elenchus_core::outcome::{Cause, Outcome};
use std::time::Duration;

/// Opening a session takes two writes, which a quorum must sync to disk.
pub(super) const CONNECT_MAX: Duration = Duration::from_secs(3);

/// How to open a session with one server.
#[derive(Clone)]
pub(super) struct Server {
    pub endpoint: Endpoint,
    pub root: String,
    /// `user:password`, for the scheme `digest`.
    pub login: Option<String>,
}

/// An open session.
pub(super) struct Session {
    pub connection: Connection,
    root: String,
    has_login: bool,
}

impl Server {
    /// Opens a session that sees every write that was committed before this call.
    ///
    /// ZooKeeper promises sequential consistency per session, but the checkers expect it per process,
    /// which may need several sessions.
    pub(super) async fn open(&self, timeout: Duration) -> Result<Session, Cause> {
        let open = async {
            let session = self.connect(timeout, None).await?;
            let caught_up = match session.barrier().await {
                Err(Error::NoNode) => session.mkdir(&self.root).await,
                other => other,
            };
            caught_up.map_err(|error| format!("{}: {error}", self.root))?;
            Ok(session)
        };
        let opened = tokio::time::timeout(CONNECT_MAX, open).await;
        opened.unwrap_or_else(|_| Err(format!("no session within {CONNECT_MAX:?}").into()))
    }

    /// Connects to a new session, or to the one of a `lease`; see [`Connection::open`].
    pub(super) async fn connect(
        &self,
        timeout: Duration,
        lease: Option<Credentials>,
    ) -> Result<Session, Cause> {
        let proxy = self.endpoint.dial().await?;
        let address = proxy.map_or_else(|| self.endpoint.address.clone(), |proxy| proxy.to_string());
        match Connection::open(address, self.login.clone(), timeout, lease).await {
            Ok(connection) => {
                Ok(Session { connection, root: self.root.clone(), has_login: self.login.is_some() })
            }
            Err(error @ Error::SessionExpired) => Err(error.to_string().into()),
            Err(_) => {
                Err(format!("{} is down, or gives no session (no quorum?)", self.endpoint.address).into())
            }
        }
    }
}

impl Session {
    /// The znode of a key or a lock. All are children of the root, so no write has to create a parent.
    pub(super) fn path(&self, kind: &str, name: &str) -> String {
        format!("{}/{kind}-{}", self.root, percent(name, false))
    }

    /// The request that creates a znode. After a login, only that user can access it.
    pub(super) fn create<'a>(&self, path: &'a str, data: &'a [u8], mode: Mode) -> Op<'a> {
        Op::Create { path, data, private: self.has_login, mode }
    }

    /// Creates a znode and its ancestors, unless they exist.
    pub(super) async fn mkdir(&self, path: &str) -> Result<(), Error> {
        // Ancestors that exist are not touched: this login may have no rights there.
        let mut missing = vec![path];
        while let Some(&path) = missing.last() {
            let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
            match self.connection.call(self.create(path, &[], Mode::Persistent)).await {
                Ok(_) | Err(Error::NodeExists) => _ = missing.pop(),
                Err(Error::NoNode) if !parent.is_empty() => missing.push(parent),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Executes all writes or none. The reply continues with the fields of the first result.
    pub(super) async fn multi(&self, ops: &[Op<'_>]) -> Result<Reply, Error> {
        let mut reply = self.connection.call(Op::Multi(ops)).await?;
        // If one fails, all results are errors, and those before it have the code 0.
        let Some(mut code) = reply.next_result()? else { return Ok(reply) };
        loop {
            status(code)?;
            code = reply.next_result()?.ok_or(Error::Malformed)?;
        }
    }

    /// A write that changes nothing. A quorum commits it like any `multi`, and the server answers once
    /// it has applied all earlier writes. `sync` involves no quorum (ZOOKEEPER-1675).
    pub(super) async fn barrier(&self) -> Result<(), Error> {
        self.multi(&[Op::Check { path: &self.root, version: ANY_VERSION }]).await.map(drop)
    }
}

/// The outcome of a write that ended with an error.
pub(super) fn failed_write<R>(error: &Error) -> Outcome<R> {
    match error {
        // The leader's checks before it proposes a change (`PrepRequestProcessor`).
        Error::NoNode
        | Error::NodeExists
        | Error::BadVersion
        | Error::NoAuth
        | Error::InvalidAcl
        | Error::QuotaExceeded
        // A server that does not pass the request on.
        | Error::NotReadOnly
        | Error::Throttled => Outcome::not_done(error.to_string()),
        // This includes `SessionExpired`, which every open request gets.
        _ => Outcome::info(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_by_the_server_is_definite() {
        let is_indeterminate = |error: Error| failed_write::<()>(&error).is_info();
        let ended = [Error::ConnectionLoss("reset".into()), Error::SessionExpired, Error::Malformed];
        assert!(ended.into_iter().chain([Error::Code(-118), Error::Code(-7)]).all(is_indeterminate));
        assert!(![Error::BadVersion, Error::NoAuth, Error::Throttled].into_iter().any(is_indeterminate));
    }
}
