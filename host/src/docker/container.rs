//! One container of an engine.

use super::engine::{LIMIT, Refusal, encoded};
use super::{Engine, entries, stream, text};
use crate::logs::KEPT_MAX;
use elenchus_core::outcome::Cause;
use hyper::Method;
use serde_json::Value;
use std::fs::File;
use std::io::{Read, Write};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

/// The pause between two questions whether a container that was killed has ended.
const END_POLL: Duration = Duration::from_millis(10);

/// A container, which runs commands as a [`Host`](elenchus_core::host::Host).
#[derive(Clone, Debug)]
pub struct Container {
    /// The engine that has it.
    pub engine: Engine,
    /// Its full ID, or its name if it may be replaced by another container.
    pub id: String,
}

/// Whether a container has processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Running,
    Paused,
    /// Its restart policy is about to start it.
    Restarting,
    Down,
}

impl Container {
    /// The start of its ID, as `docker ps` shows it, or its name.
    pub(super) fn short_id(&self) -> &str {
        if is_engine_id(&self.id) { &self.id[..12] } else { &self.id }
    }

    /// The same container, and any that later takes its name.
    pub async fn by_name(&self) -> Result<Container, Refusal> {
        let name = text(&self.inspect().await?["Name"]).trim_start_matches('/').to_owned();
        Ok(Container { engine: self.engine.clone(), id: name })
    }

    /// Whether an event of the engine is about it.
    pub(super) fn is_subject_of(&self, event: &Value) -> bool {
        event["Actor"]["ID"] == self.id || event["Actor"]["Attributes"]["name"] == self.id
    }

    pub(super) async fn get(&self, path: &str) -> Result<Value, Refusal> {
        self.engine.get(&format!("/containers/{}/{path}", self.id)).await
    }

    pub(super) async fn post(&self, path: &str, body: &Value) -> Result<Value, Refusal> {
        self.engine.post(&format!("/containers/{}/{path}", self.id), body).await
    }

    /// What `docker inspect` shows.
    pub async fn inspect(&self) -> Result<Value, Refusal> {
        self.get("json").await
    }

    pub(super) async fn state(&self) -> Result<State, Refusal> {
        Ok(match text(&self.inspect().await?["State"]["Status"]) {
            "running" => State::Running,
            "paused" => State::Paused,
            "restarting" => State::Restarting,
            _ => State::Down,
        })
    }

    /// Its addresses on all networks, while it runs.
    pub(super) async fn addresses(&self) -> Result<Vec<IpAddr>, Refusal> {
        let about = self.inspect().await?;
        let endpoints = entries(&about["NetworkSettings"]["Networks"]);
        let texts =
            endpoints.flat_map(|(_, endpoint)| [&endpoint["IPAddress"], &endpoint["GlobalIPv6Address"]]);
        Ok(texts.filter_map(|address| text(address).parse().ok()).collect())
    }

    /// Kills it and waits for its end. `false`: it was not running.
    pub(super) async fn kill(&self) -> Result<bool, Refusal> {
        match self.post("kill", &Value::Null).await {
            Ok(_) => self.post("wait", &Value::Null).await.map(|_| true),
            Err(refusal) if self.was_not_running(&refusal).await => Ok(false),
            Err(refusal) => Err(refusal),
        }
    }

    /// Whether a request was refused because the container is down or paused. Podman has no status code for that.
    pub(super) async fn was_not_running(&self, refusal: &Refusal) -> bool {
        refusal.status == 409
            || self.engine.is_podman && self.state().await.is_ok_and(|state| state == State::Down)
    }

    /// Waits until the engine has noticed its end. It must have been killed.
    pub(super) async fn await_end(&self) -> Result<(), Refusal> {
        let ended = async {
            loop {
                match self.state().await? {
                    State::Down | State::Restarting => return Ok(()),
                    // With cgroup v1, a frozen process ends only when it is resumed.
                    State::Paused => drop(self.post("unpause", &Value::Null).await),
                    State::Running => {}
                }
                tokio::time::sleep(END_POLL).await;
            }
        };
        self.engine.limited("a kill", ended).await?
    }

    /// The path in the API of one of its files.
    pub(super) fn archive(&self, path: &str) -> String {
        format!("/containers/{}/archive?path={}", self.id, encoded(path))
    }

    /// The content of one of its files, if it has that.
    pub(super) async fn read(&self, path: &str) -> Result<Option<Vec<u8>>, Cause> {
        let mut body = match self.engine.send(Method::GET, &self.archive(path), Vec::new(), &[]).await {
            Err(refusal) if refusal.status == 404 => return Ok(None),
            response => response?.into_body(),
        };
        let mut archive = Vec::new();
        while let Some(bytes) = self.engine.limited(path, stream::next_bytes(&mut body)).await?? {
            archive.extend_from_slice(&bytes);
            if archive.len() as u64 > KEPT_MAX {
                return Err(too_large().into());
            }
        }
        let mut content = Vec::new();
        if let Some(file) = tar::Archive::new(&archive[..]).entries()?.next() {
            file?.read_to_end(&mut content)?;
        }
        Ok(Some(content))
    }

    /// Creates a directory in one of its volumes that every user may write to.
    pub async fn add_open_directory(&self, volume: &str, name: &str) -> Result<(), Cause> {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(tar::EntryType::Directory);
        header.set_size(0);
        header.set_mode(0o777);
        let mut archive = tar::Builder::new(Vec::new());
        archive.append_data(&mut header, name, std::io::empty())?;
        Ok(self
            .engine
            .send(Method::PUT, &self.archive(volume), archive.into_inner()?, &[])
            .await
            .map(drop)?)
    }

    /// Writes its output since its first start; `tail` is a number of lines, or `all`.
    pub async fn copy_output(&self, tail: &str, mut to: impl Write) -> Result<(), Cause> {
        let has_terminal = self.inspect().await?["Config"]["Tty"] == true;
        let path = format!("/containers/{}/logs?stdout=1&stderr=1&tail={tail}", self.id);
        let body = self.engine.send(Method::GET, &path, Vec::new(), &[]).await?.into_body();
        let mut left = KEPT_MAX;
        let copied = stream::read_frames(body, has_terminal, |_, bytes| {
            left = left.checked_sub(bytes.len() as u64).ok_or_else(too_large)?;
            Ok(to.write_all(bytes)?)
        });
        tokio::time::timeout(LIMIT, copied).await.map_err(|_| format!("it did not end within {LIMIT:?}"))?
    }

    /// As [`Container::copy_output`], into a new file.
    pub async fn save_output(&self, tail: &str, path: &Path) -> Result<(), Cause> {
        path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        self.copy_output(tail, File::create(path)?).await
    }
}

/// Whether the engine has chosen this name, for a container or an anonymous volume.
pub(super) fn is_engine_id(name: &str) -> bool {
    name.len() == 64 && name.chars().all(|c| c.is_ascii_hexdigit())
}

fn too_large() -> String {
    format!("larger than the limit of {} MiB", KEPT_MAX >> 20)
}
