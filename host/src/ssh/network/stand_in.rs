//! The controller's side of a [survey](crate::agent::survey) process.

use super::NodeNeeds;
use crate::agent::survey::{Greeting, Listen, Listening, receive, send};
use crate::shell::quoted;
use crate::ssh::ANSWER_MAX;
use crate::ssh::client::{SshCause, SshError, SshHost};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::sync::Mutex;

/// What listens on a node's ports until [`StandIn::end`].
pub(super) struct StandIn<'a> {
    pub host: &'a SshHost,
    pub needs: &'a NodeNeeds,
    /// The name in its greetings.
    pub name: String,
    pub listening: Listening,
    pub login: Option<Login>,
    stream: Mutex<BufReader<UnixStream>>,
}

/// An SSH connection, as its host sees it.
#[derive(Clone, Copy)]
pub(super) struct Login {
    pub client: IpAddr,
    pub server: SocketAddr,
}

impl Login {
    /// Parses `$SSH_CONNECTION`.
    fn parse(text: &str) -> Option<Login> {
        let [client, _, server, port] = Vec::from_iter(text.split_whitespace())[..] else { return None };
        Some(Login {
            client: client.parse().ok()?,
            server: SocketAddr::new(server.parse().ok()?, port.parse().ok()?),
        })
    }
}

impl<'a> StandIn<'a> {
    pub async fn start(
        host: &'a SshHost,
        needs: &'a NodeNeeds,
        helper: &str,
    ) -> Result<StandIn<'a>, SshError> {
        let command = format!("echo \"$1\"; exec {} agent survey", quoted(helper));
        let mut stream = BufReader::new(host.stream(&command, ANSWER_MAX).await?.socket);
        let name = format!("{:016x}", RandomState::new().hash_one(host.node()));
        let started = async {
            let mut connection = String::new();
            stream.read_line(&mut connection).await?;
            let login = Login::parse(&connection);
            let listen = Listen {
                name: name.clone(),
                ports: needs.ports.numbers.clone(),
                login: login.map(|it| it.server.ip()),
            };
            send(&mut stream, &listen).await?;
            let listening = receive(&mut stream).await?;
            Ok(StandIn { host, needs, name, listening, login, stream: Mutex::new(stream) })
        };
        in_time(host, started).await
    }

    /// Calls these addresses from the host.
    pub async fn call(&self, targets: &[(&str, u16)]) -> Result<Vec<Option<Greeting>>, SshError> {
        let stream = &mut *self.stream.lock().await;
        let called = async {
            send(stream, &targets).await?;
            receive(stream).await
        };
        in_time(self.host, called).await
    }

    /// The time that a message takes to the host and back.
    pub async fn round_trip(&self) -> Result<Duration, SshError> {
        let began = Instant::now();
        self.call(&[]).await.map(|_| began.elapsed())
    }

    /// Returns once the ports are free.
    pub async fn end(self) -> Result<(), SshError> {
        let mut stream = self.stream.into_inner();
        let ended = async {
            stream.shutdown().await?;
            stream.fill_buf().await.map(drop)
        };
        in_time(self.host, ended).await
    }
}

async fn in_time<T>(host: &SshHost, step: impl Future<Output = io::Result<T>>) -> Result<T, SshError> {
    let what = "find its addresses".to_owned();
    match tokio::time::timeout(ANSWER_MAX, step).await {
        Ok(result) => result.map_err(|error| host.error(SshCause::Lost { what, why: error.to_string() })),
        Err(_) => Err(host.error(SshCause::Deadline { what, limit: ANSWER_MAX })),
    }
}
