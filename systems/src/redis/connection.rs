//! One connection to a server. It is not opened again when it breaks, and has no timeouts of its own.

use crate::proxy::Endpoint;
use elenchus_core::outcome::Cause;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Cmd, RedisConnectionInfo, ServerError, Value as Reply};
use std::time::Instant;
use tokio::task::JoinHandle;

pub(super) struct Login {
    /// `None` for the default user, whose password is that of `requirepass`.
    pub user: Option<String>,
    pub password: String,
}

pub(super) struct Connection {
    commands: MultiplexedConnection,
    driver: JoinHandle<()>,
    /// From when on no new request may use it.
    pub expires: Option<Instant>,
}

impl Connection {
    /// Connects and logs in; `None` if the server is a replica.
    pub(crate) async fn to_primary(
        endpoint: &Endpoint,
        login: Option<&Login>,
    ) -> Result<Option<Connection>, Cause> {
        let settings = RedisConnectionInfo::default().set_skip_set_lib_name();
        let config = AsyncConnectionConfig::new().set_response_timeout(None);
        let opened = MultiplexedConnection::new_with_config(&settings, endpoint.connect().await?, config);
        let (commands, driver) = opened.await.map_err(|error| error.to_string())?;
        let mut connection = Connection { commands, driver: tokio::task::spawn_local(driver), expires: None };
        let mut hello = hello();
        if let Some(Login { user, password }) = login {
            hello.arg("AUTH").arg(user.as_deref().unwrap_or("default")).arg(password);
        }
        let reply = connection
            .commands
            .send_packed_command(&hello)
            .await
            .map_err(|error| format!("{error}; if the server expects TLS, set `tls`"))?;
        if let Reply::ServerError(error) = &reply {
            return Err(match error.code() {
                "NOAUTH" => "the server requires authentication: set `password`".into(),
                // Its text repeats the arguments, and so the password.
                "ERR" if describe(error).contains("unknown command") => {
                    "the server does not support HELLO: version 6 or later is required".into()
                }
                _ => describe(error).into(),
            });
        }
        match field(&reply, "mode") {
            Some(b"standalone") => Ok(is_primary(&reply).then_some(connection)),
            Some(b"sentinel") => Err("this is a sentinel: use the addresses of the servers".into()),
            _ => Err("the server is not in standalone mode: Redis Cluster is not supported".into()),
        }
    }

    pub fn is_usable(&self) -> bool {
        !self.driver.is_finished() && self.expires.is_none_or(|expires| Instant::now() < expires)
    }

    /// Sends a command. An error of the server is an error too.
    pub async fn send(&mut self, command: &Cmd) -> Result<Reply, Cause> {
        match self.commands.send_packed_command(command).await.map_err(|error| error.to_string())? {
            Reply::ServerError(error) => Err(describe(&error).into()),
            reply => Ok(reply),
        }
    }

    /// Sends a command, and returns its reply and whether the server was still a primary after it.
    /// `REPLICAOF` and `FAILOVER` leave the connections of clients open.
    pub(crate) async fn send_with_role(&mut self, command: Cmd) -> Result<(Reply, bool), Cause> {
        let mut both = redis::pipe();
        both.add_command(command).add_command(hello());
        let replies = self.commands.send_packed_commands(&both, 0, 2).await;
        match <[Reply; 2]>::try_from(replies.map_err(|error| error.to_string())?) {
            Ok([reply, hello]) => Ok((reply, is_primary(&hello))),
            Err(replies) => Err(format!("{} replies to two commands", replies.len()).into()),
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

/// Unlike `ROLE` and `INFO`, it is allowed to every user.
fn hello() -> Cmd {
    let mut hello = redis::cmd("HELLO");
    hello.arg(2);
    hello
}

fn is_primary(hello: &Reply) -> bool {
    field(hello, "role") == Some(b"master")
}

fn field<'r>(hello: &'r Reply, name: &str) -> Option<&'r [u8]> {
    hello.as_sequence()?.chunks(2).find_map(|pair| match pair {
        [Reply::BulkString(key), Reply::BulkString(value)] if key == name.as_bytes() => Some(&value[..]),
        _ => None,
    })
}

/// An error as the server sent it.
pub(super) fn describe(error: &ServerError) -> String {
    format!("{} {}", error.code(), error.details().unwrap_or_default())
}
