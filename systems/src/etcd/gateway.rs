//! Calls to the JSON gateway of one node, with the token of a login if there is one.
//!
//! A token ends with its lifetime, with a change of users or roles, and often with a restart of the
//! node. The call that finds this out is not repeated: it returns its error, and the next one logs
//! in first.

use crate::http::duplex::Duplex;
use crate::http::{Answer, Connection, JSON, Lines, Message, RequestError};
use crate::proxy::Endpoint;
use elenchus_core::outcome::Cause;
use serde_json::{Value as Json, json};
use std::fmt;
use std::panic::AssertUnwindSafe;
use tokio::sync::Mutex;

/// The errors of a token that is no longer accepted. The last two are one error in two versions.
const STALE_TOKEN: [&str; 3] =
    ["invalid auth token", "revision of auth store is old", "revision in header is old"];

/// Why a call to the gateway did not succeed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CallError {
    /// Nothing was sent.
    #[error("{0}")]
    Unsent(String),
    /// It is unknown whether etcd executed the call.
    #[error("{0}")]
    Doubt(String),
    /// It answered with an error.
    #[error("status {status}: {said}")]
    Declined { status: u16, said: String },
}

impl From<RequestError> for CallError {
    fn from(error: RequestError) -> CallError {
        match error {
            RequestError::Unsent(why) => CallError::Unsent(why),
            RequestError::Doubt(why) => CallError::Doubt(why),
        }
    }
}

/// A user of etcd.
#[derive(Clone)]
pub(super) struct Login {
    pub user: String,
    pub password: String,
}

/// The gateway of a node. Its clients share one token, because a login costs the server a bcrypt
/// hash and a Raft entry.
pub(super) struct Gateway {
    endpoint: Endpoint,
    login: Option<Login>,
    /// Locked during a login. The wrapper keeps the released `EtcdConnector` unwind safe.
    token: AssertUnwindSafe<Mutex<Option<String>>>,
}

impl Gateway {
    pub fn new(endpoint: Endpoint, login: Option<Login>) -> Gateway {
        Gateway { endpoint, login, token: AssertUnwindSafe(Mutex::default()) }
    }

    pub(crate) fn has_login(&self) -> bool {
        self.login.is_some()
    }

    pub async fn connect(&self) -> Result<Connection, CallError> {
        let opened = Connection::to(&self.endpoint).await;
        opened.map_err(|error| CallError::Unsent(format!("no connection: {error}")))
    }

    /// A new connection, and a login if there is no token.
    pub async fn open(&self) -> Result<Connection, Cause> {
        let mut connection = Connection::to(&self.endpoint).await?;
        self.token(&mut connection).await.map_err(|error| error.to_string())?;
        Ok(connection)
    }

    /// Makes a call over a new connection.
    pub async fn ask(&self, path: &str, body: &Json) -> Result<Json, CallError> {
        self.post(&mut self.connect().await?, path, body).await
    }

    pub async fn post(
        &self,
        connection: &mut Connection,
        path: &str,
        body: &Json,
    ) -> Result<Json, CallError> {
        let token = self.token(connection).await?;
        let answer = decode(connection.send(message(path, &headers(token.as_deref()), body)).await?);
        if let Err(CallError::Declined { said, .. }) = &answer
            && STALE_TOKEN.iter().any(|stale| said.contains(stale))
        {
            self.forget(token);
        }
        answer
    }

    /// Starts a call whose answer is a stream. Returns also the token that it used.
    pub async fn listen(
        &self,
        connection: &mut Connection,
        path: &str,
        body: &Json,
    ) -> Result<(Lines, Option<String>), CallError> {
        let token = self.token(connection).await?;
        let lines = connection.listen(message(path, &headers(token.as_deref()), body)).await?;
        Ok((lines, token))
    }

    /// The same over its own connection, on which further requests can follow.
    pub async fn stream(&self, path: &str, first: String) -> Result<(Duplex, Option<String>), CallError> {
        let token = if self.has_login() { self.token(&mut self.connect().await?).await? } else { None };
        let opened = Duplex::open(&self.endpoint, path, &headers(token.as_deref()), first).await;
        Ok((opened.map_err(|error| CallError::Doubt(error.to_string()))?, token))
    }

    /// Discards a token that was refused, unless another client has replaced it or is doing so.
    pub fn forget(&self, refused: Option<String>) {
        if let Ok(mut token) = self.token.try_lock()
            && *token == refused
        {
            *token = None;
        }
    }

    /// The token for the next call. Whatever happens to a login, that call has not been sent.
    async fn token(&self, connection: &mut Connection) -> Result<Option<String>, CallError> {
        let Some(Login { user, password }) = &self.login else { return Ok(None) };
        let mut token = self.token.lock().await;
        if token.is_none() {
            let failed = |why: String| CallError::Unsent(format!("login as `{user}` failed: {why}"));
            let body = json!({ "name": user, "password": password }).to_string();
            let answer = connection.post("/v3/auth/authenticate", body).await;
            let answer = answer.map_err(CallError::from).and_then(decode);
            let answer = answer.map_err(|error| failed(error.to_string()))?;
            let new = answer["token"].as_str().ok_or_else(|| failed("the answer has no token".into()))?;
            *token = Some(new.to_owned());
        }
        Ok(token.clone())
    }
}

/// Shows neither the password nor the token.
impl fmt::Debug for Gateway {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.endpoint.fmt(f)
    }
}

fn headers(token: Option<&str>) -> Vec<(&str, &str)> {
    [JSON].into_iter().chain(token.map(|token| ("authorization", token))).collect()
}

fn message<'a>(path: &'a str, headers: &'a [(&'a str, &'a str)], body: &Json) -> Message<'a> {
    Message { method: "POST", path, headers, body: body.to_string() }
}

fn decode(Answer { status, body, .. }: Answer) -> Result<Json, CallError> {
    let Ok(body) = serde_json::from_slice::<Json>(&body) else {
        let text = String::from_utf8_lossy(&body);
        return Err(CallError::Doubt(format!(
            "status {status}, and the answer is not JSON: {}",
            text.trim()
        )));
    };
    if status == 200 {
        return Ok(body);
    }
    // The error of a streaming call, such as a keep-alive, is nested.
    let said =
        [&body["error"], &body["message"], &body["error"]["message"]].into_iter().find_map(Json::as_str);
    Err(CallError::Declined { status, said: said.unwrap_or("no reason given").into() })
}
