//! A client's requests to one node.

use super::{Answer, Connection, Message, RequestError};
use crate::proxy::Endpoint;

use std::io;

/// A connection that is replaced if the server has closed it between two requests.
#[derive(Debug)]
pub(crate) struct Session {
    endpoint: Endpoint,
    connection: Connection,
}

impl Session {
    pub async fn open(endpoint: &Endpoint) -> io::Result<Session> {
        Ok(Session { endpoint: endpoint.clone(), connection: Connection::to(endpoint).await? })
    }

    /// Sends this `Host` header instead of the endpoint's address.
    pub(crate) fn with_host(mut self, host: &str) -> Session {
        self.connection.address = host.into();
        self
    }

    /// Sends a message once, and reads the whole answer.
    pub async fn send(&mut self, message: Message<'_>) -> Result<Answer, RequestError> {
        // This request was not sent yet, so it can use a new connection.
        if self.connection.is_closed() {
            let opened = Connection::to(&self.endpoint).await;
            let mut opened =
                opened.map_err(|error| RequestError::Unsent(format!("no connection: {error}")))?;
            opened.address.clone_from(&self.connection.address);
            self.connection = opened;
        }
        self.connection.send(message).await
    }
}

/// The text of an answer for a message, without secrets that the server may have repeated.
pub(crate) fn describe(status: u16, text: &str, secrets: &[String]) -> String {
    let secrets = secrets.iter().filter(|secret| !secret.is_empty());
    let text = secrets.fold(text.to_owned(), |text, secret| text.replace(secret.as_str(), "(secret)"));
    match text.trim() {
        "" => format!("status {status}"),
        text => format!("status {status}: {text}"),
    }
}
