//! A client of the Docker Engine API, with one connection for each request.

use super::context::selected_context;
use super::{items, selected_host, text};
use crate::platform::is_in_container;
use elenchus_core::outcome::Cause;
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::net::UdpSocket;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};

/// The minor versions of the API, from the oldest that has all requests to the newest that is asked for.
const VERSIONS: (u32, u32) = (40, 44);
/// The time limit of an answer.
pub(super) const LIMIT: Duration = Duration::from_secs(if cfg!(test) { 3 } else { 120 });
/// The same for the first request.
const CONNECT_LIMIT: Duration = Duration::from_secs(10);

/// What to do if containers cannot be reached.
const NEEDS_LOCAL_ENGINE: &str = "clients connect to the containers' own addresses, so use an engine on this \
    machine, or run Elenchus in a container of that engine, with its socket and `--network host`";

/// An engine that has answered.
#[derive(Clone, Debug)]
pub struct Engine {
    /// Its address, as in `DOCKER_HOST`.
    pub host: String,
    /// Its release.
    pub release: String,
    /// Whether it is Podman, which offers Docker's API.
    pub is_podman: bool,
    /// Whether it runs without root, so that this machine has no route to its containers. Only [`Engine::selected`] asks.
    pub is_rootless: bool,
    /// The start of each path, with the negotiated version.
    pub prefix: String,
    /// The newest minor version that it has.
    newest: u32,
}

/// A request that has failed.
#[derive(Debug)]
pub struct Refusal {
    /// The HTTP status, or 0 without an answer.
    pub status: u16,
    /// The reason, for the user.
    pub message: String,
}

impl From<Refusal> for Cause {
    fn from(refusal: Refusal) -> Cause {
        refusal.message.into()
    }
}

impl Engine {
    /// Connects to the engine that the `docker` command would use.
    pub async fn selected() -> Result<Engine, Cause> {
        let engine = Engine::connect(selected_host()?).await?;
        let info = engine.get("/info").await?;
        let has_option = items(&info["SecurityOptions"]).any(|option| text(option).contains("rootless"));
        Ok(Engine { is_rootless: has_option || info["Rootless"] == true, ..engine })
    }

    /// Asks the engine at this address for its versions, and chooses one.
    pub async fn connect(host: String) -> Result<Engine, Cause> {
        let unversioned = Engine {
            host,
            release: String::new(),
            is_podman: false,
            is_rootless: false,
            prefix: String::new(),
            newest: 0,
        };
        let about = tokio::time::timeout(CONNECT_LIMIT, unversioned.get("/version")).await;
        let about =
            about.map_err(|_| unversioned.failed(format!("no answer within {CONNECT_LIMIT:?}")))??;
        let version = negotiate(text(&about["MinAPIVersion"]), text(&about["ApiVersion"]));
        let too_old =
            || unversioned.failed(format!("it lacks API 1.{}: install Docker 19.03 or later", VERSIONS.0));
        let prefix = format!("/v1.{}", version.ok_or_else(too_old)?);
        let newest = minor(text(&about["ApiVersion"])).unwrap_or_default();
        let is_podman = items(&about["Components"]).any(|part| part["Name"] == "Podman Engine");
        Ok(Engine { release: text(&about["Version"]).into(), is_podman, prefix, newest, ..unversioned })
    }

    /// Its name and release, as in `Podman 4.3.1`.
    pub fn product(&self) -> String {
        format!("{} {}", if self.is_podman { "Podman" } else { "Docker" }, self.release)
    }

    /// The same engine, asked for its newest version if that is at least this one.
    pub(super) fn preferring(&self, version: u32) -> Engine {
        let prefix = if self.newest < version { self.prefix.clone() } else { format!("/v1.{}", self.newest) };
        Engine { prefix, ..self.clone() }
    }

    /// Refuses an engine whose containers are out of reach. Their addresses may belong to other hosts here.
    pub async fn check_local(&self) -> Result<(), Cause> {
        let info = self.get("/info").await?;
        let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        let is_remote = match self.host.strip_prefix("tcp://") {
            Some(address) => {
                let stream = self.limited("/info", TcpStream::connect(address)).await??;
                UdpSocket::bind((stream.peer_addr()?.ip(), 0)).is_err()
            }
            None => false,
        };
        if is_remote || text(&info["KernelVersion"]) != kernel.trim() {
            let why = "runs on another machine, or in a virtual machine like that of Docker Desktop";
            return Err(format!("the Docker engine at {} {why}; {NEEDS_LOCAL_ENGINE}", self.host).into());
        }
        Ok(())
    }

    /// Whether it can pause and limit a container. Without root, that takes cgroup v2.
    pub async fn has_cgroups(&self) -> Result<bool, Cause> {
        Ok(!self.is_rootless || self.get("/info").await?["CgroupVersion"] != "1")
    }

    /// The JSON at this path of the API.
    pub async fn get(&self, path: &str) -> Result<Value, Refusal> {
        self.call(Method::GET, path, &Value::Null).await
    }

    /// `null` stands for no body.
    pub(super) async fn post(&self, path: &str, body: &Value) -> Result<Value, Refusal> {
        self.call(Method::POST, path, body).await
    }

    /// It is no error if the object does not exist.
    pub(super) async fn delete(&self, path: &str) -> Result<(), Refusal> {
        match self.call(Method::DELETE, path, &Value::Null).await {
            Err(refusal) if refusal.status != 404 => Err(refusal),
            _ => Ok(()),
        }
    }

    async fn call(&self, method: Method, path: &str, body: &Value) -> Result<Value, Refusal> {
        let body = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
        let answer = async { self.json(self.send(method, path, body, &[]).await?).await };
        self.limited(path, answer).await?
    }

    /// Waits for a step of a request to this path, for at most the time limit.
    pub(super) async fn limited<T>(&self, path: &str, step: impl Future<Output = T>) -> Result<T, Refusal> {
        let done = tokio::time::timeout(LIMIT, step).await;
        done.map_err(|_| self.failed(format!("no answer to {path} within {LIMIT:?}")))
    }

    async fn json(&self, response: Response<Incoming>) -> Result<Value, Refusal> {
        let body = response.into_body().collect().await.map_err(|error| self.failed(error))?.to_bytes();
        Ok(serde_json::from_slice(&body).unwrap_or_default())
    }

    /// Sends a request with additional headers, and returns a successful answer before its body has arrived.
    pub(super) async fn send(
        &self,
        method: Method,
        path: &str,
        body: Vec<u8>,
        headers: &[(&str, &str)],
    ) -> Result<Response<Incoming>, Refusal> {
        let mut request = Request::builder().method(method).uri(format!("{}{path}", self.prefix));
        for (name, value) in [("host", "docker"), ("content-type", "application/json")].iter().chain(headers)
        {
            request = request.header(*name, *value);
        }
        let request = request.body(Full::new(Bytes::from(body))).map_err(|error| self.failed(error))?;
        let stream = self.limited(path, self.open()).await?.map_err(|error| self.unreachable(&error))?;
        let response = async {
            let (mut sender, connection) =
                hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
            tokio::spawn(connection.with_upgrades());
            sender.send_request(request).await
        };
        let response = self.limited(path, response).await?.map_err(|error| self.failed(error))?;
        let status = response.status().as_u16();
        if status < 400 {
            return Ok(response);
        }
        let message = match self.limited(path, self.json(response)).await??["message"].as_str() {
            Some(message) => format!("the Docker engine says: {message}"),
            None => self.failed(format!("it answered {path} with status {status}")).message,
        };
        Err(Refusal { status, message })
    }

    async fn open(&self) -> io::Result<Box<dyn Connection>> {
        let has_tls = std::env::var_os("DOCKER_TLS_VERIFY").is_some_and(|value| !value.is_empty());
        match self.host.split_once("://") {
            Some(("unix", path)) => Ok(Box::new(UnixStream::connect(path).await?)),
            Some(("tcp", address)) if !has_tls => Ok(Box::new(TcpStream::connect(address).await?)),
            _ => Err(io::Error::new(ErrorKind::Unsupported, "the address is not supported")),
        }
    }

    fn unreachable(&self, error: &io::Error) -> Refusal {
        if let Some(context) = selected_context()
            && error.kind() == ErrorKind::NotFound
        {
            let remedy = "start its engine, or choose another with `docker context use`";
            return self
                .failed(format!("{error}; it is that of the Docker context `{context}`, so {remedy}"));
        }
        let remedy = match error.kind() {
            ErrorKind::PermissionDenied if is_in_container() => {
                "add `--group-add` with the group of that socket to `docker run`"
            }
            ErrorKind::NotFound if is_in_container() => {
                "start Docker, or add `-v /var/run/docker.sock:/var/run/docker.sock` to `docker run`"
            }
            ErrorKind::PermissionDenied => "run as root, or as a member of the group `docker`",
            ErrorKind::Unsupported => {
                "choose another Docker context, or set DOCKER_HOST to unix://PATH, or to tcp://HOST:PORT without TLS"
            }
            _ => "start Docker, or set DOCKER_HOST to its socket or to that of Podman",
        };
        self.failed(format!("{error}; {remedy}"))
    }

    pub(super) fn failed(&self, why: impl Display) -> Refusal {
        Refusal { status: 0, message: format!("cannot use the Docker engine at {}: {why}", self.host) }
    }
}

trait Connection: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Connection for T {}

/// The parameter of a query that selects objects.
pub(super) fn filters(filters: &Value) -> String {
    format!("filters={}", encoded(&filters.to_string()))
}

/// The value of a parameter of a query.
pub(super) fn encoded(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

fn minor(version: &str) -> Option<u32> {
    version.strip_prefix("1.")?.parse().ok()
}

/// The minor version to ask for. An engine that has dropped all known ones gets its oldest.
fn negotiate(oldest: &str, newest: &str) -> Option<u32> {
    let version = minor(newest)?.min(VERSIONS.1).max(minor(oldest).unwrap_or(0));
    (version >= VERSIONS.0).then_some(version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_one_that_the_engine_accepts() {
        assert_eq!(negotiate("1.12", "1.41"), Some(41));
        assert_eq!(negotiate("1.44", "1.52"), Some(44));
        assert_eq!(negotiate("1.50", "1.60"), Some(50));
        assert_eq!(negotiate("1.12", "1.39"), None);
        assert_eq!(negotiate("", ""), None);
    }
}
