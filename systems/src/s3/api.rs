//! Signed requests to a bucket, and what their errors mean.

use super::signature::Credentials;
use crate::http::session::{Session, describe};
use crate::http::{Answer, Message, RequestError};
use crate::http_client::percent;
use crate::proxy::Endpoint;
use elenchus_core::outcome::{Cause, Outcome};
use std::rc::Rc;
use std::time::SystemTime;

/// The errors with which a store rejects a request before it changes anything. A status alone proves
/// nothing, because it may come from a proxy; neither does `SlowDown` or any other 5xx error.
const REJECTIONS: &[(u16, &str)] = &[
    (301, "PermanentRedirect"),
    (307, "TemporaryRedirect"),
    (400, "AuthorizationHeaderMalformed"),
    (400, "ExpiredToken"),
    (400, "InvalidToken"),
    (403, "AccessDenied"),
    (403, "InvalidAccessKeyId"),
    (403, "RequestTimeTooSkewed"),
    (403, "SignatureDoesNotMatch"),
    (404, "NoSuchBucket"),
    (409, "ConditionalRequestConflict"),
    (501, "NotImplemented"),
];

/// What the clients of all nodes share.
pub(super) struct Bucket {
    pub name: String,
    /// Without them, requests are anonymous.
    pub credentials: Option<Credentials>,
    /// The end of an address that the `Host` header leaves out.
    pub default_port: &'static str,
}

/// Why a request did not succeed.
#[derive(Debug)]
pub(super) enum Error {
    /// The bucket exists, but the object does not.
    NoSuchKey(Cause),
    PreconditionFailed(Cause),
    NotDone(Cause),
    Indeterminate(Cause),
}

impl Error {
    /// The outcome of a write that had no condition to fail.
    pub fn outcome<R>(self) -> Outcome<R> {
        match self {
            Error::NotDone(why) => Outcome::not_done(why),
            other => Outcome::Info(other.into()),
        }
    }
}

impl From<Error> for Cause {
    fn from(error: Error) -> Cause {
        let (Error::NoSuchKey(why)
        | Error::PreconditionFailed(why)
        | Error::NotDone(why)
        | Error::Indeterminate(why)) = error;
        why
    }
}

/// A connection to the bucket through one node.
pub(super) struct Api {
    session: Session,
    host: String,
    bucket: Rc<Bucket>,
}

impl Api {
    pub async fn open(endpoint: &Endpoint, bucket: Rc<Bucket>) -> Result<Api, Cause> {
        // Some proxies remove a default port from the header, which would break the signature.
        let host = endpoint.address.strip_suffix(bucket.default_port).unwrap_or(&endpoint.address).to_owned();
        Ok(Api { session: Session::open(endpoint).await?.with_host(&host), host, bucket })
    }

    /// Sends a request for one object.
    pub async fn object(
        &mut self,
        method: &str,
        key: &str,
        headers: &[(&str, &str)],
        body: String,
    ) -> Result<Answer, Error> {
        // Without a key, the request would be for the bucket itself, and a server may resolve `..`.
        if key.split('/').any(|part| matches!(part, "" | "." | "..")) {
            return Err(Error::NotDone(format!("`{key}` is not a safe name for an object").into()));
        }
        let path = format!("/{}/{}", self.bucket.name, percent(key, true));
        self.send(Message { method, path: &path, headers, body }).await
    }

    /// Sends a GET for the bucket. The parameters must be sorted by name.
    pub async fn query(&mut self, parameters: &[(&str, &str)]) -> Result<Answer, Error> {
        let pairs = parameters.iter().map(|(name, value)| format!("{name}={}", percent(value, false)));
        let path = format!("/{}?{}", self.bucket.name, Vec::from_iter(pairs).join("&"));
        self.send(Message { method: "GET", path: &path, headers: &[], body: String::new() }).await
    }

    async fn send(&mut self, message: Message<'_>) -> Result<Answer, Error> {
        let credentials = self.bucket.credentials.as_ref();
        let added =
            credentials.map(|it| it.sign(&self.host, &message, SystemTime::now())).unwrap_or_default();
        let added = added.iter().map(|(name, value)| (*name, value.as_str()));
        let headers = Vec::from_iter(message.headers.iter().copied().chain(added));
        let success = if message.method == "DELETE" { &[200, 204][..] } else { &[200] };
        // A store may send its status early, and report in the body that the write failed after all.
        let is_write = message.method != "GET";
        let has_failed = |reply: &Answer| is_write && reply.body.windows(7).any(|text| text == b"<Error>");
        let reply = match self.session.send(Message { headers: &headers, ..message }).await {
            Ok(reply) if success.contains(&reply.status) && !has_failed(&reply) => return Ok(reply),
            Ok(reply) => reply,
            Err(RequestError::Unsent(why)) => return Err(Error::NotDone(why.into())),
            Err(RequestError::Doubt(why)) => return Err(Error::Indeterminate(why.into())),
        };
        let status = reply.status;
        let body = String::from_utf8_lossy(&reply.body);
        let field = |name| elements(&body, name).next().unwrap_or_default();
        let code = field("Code");
        // The other fields repeat the request, with its credentials.
        let text = match code {
            "" => body.to_string(),
            code => format!("{code} {} {}", field("Message"), field("Endpoint")),
        };
        let why = describe(status, &text, &credentials.map(Credentials::secrets).unwrap_or_default()).into();
        Err(match (status, code) {
            (404, "NoSuchKey") => Error::NoSuchKey(why),
            (412, "PreconditionFailed") => Error::PreconditionFailed(why),
            error if REJECTIONS.contains(&error) => Error::NotDone(why),
            _ => Error::Indeterminate(why),
        })
    }
}

/// The text of each element with this name, still escaped. The elements that S3 returns have no attributes.
pub(super) fn elements<'x>(xml: &'x str, name: &str) -> impl Iterator<Item = &'x str> + use<'x> {
    let (start, end) = (format!("<{name}>"), format!("</{name}>"));
    let mut rest = xml;
    std::iter::from_fn(move || {
        let text;
        (text, rest) = rest.split_once(&start)?.1.split_once(&end)?;
        Some(text)
    })
}
