//! The containers that are not nodes: notices when they crash, and restarts companions with their nodes.
//!
//! A companion shares a namespace of a node. The node gets new ones at each start, and the companion would stay in the
//! dead ones.

use super::logs::LAST_LINES;
use super::{Container, text};
use crate::local::{Exit, Status};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use serde_json::Value;
use std::cell::{OnceCell, RefCell};
use std::ops::Range;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

/// The end of a period that has not ended.
const OPEN: u64 = u64::MAX;

/// The container of a service that is not a node.
pub struct ServiceContainer {
    name: NodeId,
    container: Container,
    /// The file for its output.
    output: PathBuf,
    /// Whether even exit code 0 is unexpected.
    must_run: bool,
    /// When its exits are no crashes, in the engine's nanoseconds: during startup, and while its node is down.
    excused: RefCell<Vec<Range<u64>>>,
}

pub(super) struct Services {
    all: Vec<ServiceContainer>,
    /// The ID of a node and the position of its companion. A companion of a companion comes after that.
    companions: OnceCell<Vec<(String, usize)>>,
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos() as u64)
}

impl ServiceContainer {
    /// A service that is starting. `must_run`: even exit code 0 is a crash.
    pub fn new(name: &str, container: Container, output: PathBuf, must_run: bool) -> ServiceContainer {
        let excused = RefCell::new(std::iter::once(0..OPEN).collect());
        ServiceContainer { name: NodeId::new(name), container, output, must_run, excused }
    }

    fn is_excused(&self, time: u64) -> bool {
        self.excused.borrow().iter().any(|period| period.contains(&time))
    }

    fn expect_running(&self) {
        self.excused.borrow_mut().iter_mut().for_each(|period| period.end = period.end.min(now()));
    }
}

impl Services {
    pub fn new(all: Vec<ServiceContainer>) -> Services {
        Services { all, companions: OnceCell::new() }
    }

    /// Ends the startup, and finds the companions of the nodes with these IDs.
    pub async fn take_over(&self, nodes: &[&str]) -> Result<(), Cause> {
        // The position of a service, and the ID of a container whose namespace it shares.
        let mut joined = Vec::new();
        for (position, service) in self.all.iter().enumerate() {
            service.expect_running();
            let about = service.container.inspect().await?;
            let state = &about["State"];
            if state["Running"] != true {
                if state["ExitCode"] != 0 {
                    return Err(format!("{} exited with code {}", service.name, state["ExitCode"]).into());
                }
                continue;
            }
            for key in ["NetworkMode", "PidMode", "IpcMode"] {
                if let Some(name) = text(&about["HostConfig"][key]).strip_prefix("container:") {
                    let owner = service.container.engine.get(&format!("/containers/{name}/json")).await?;
                    joined.push((position, text(&owner["Id"]).to_owned()));
                }
            }
        }
        let mut companions = Vec::new();
        for node in nodes {
            let mut owners = vec![*node];
            while let Some(owner) = owners.pop() {
                for (position, _) in joined.iter().filter(|(_, id)| id == owner) {
                    let companion = (node.to_string(), *position);
                    if !companions.contains(&companion) {
                        companions.push(companion);
                        owners.push(&self.all[*position].container.id);
                    }
                }
            }
        }
        self.companions.get_or_init(|| companions);
        Ok(())
    }

    fn companions_of(&self, node: &Container) -> impl Iterator<Item = &ServiceContainer> {
        let all = self.companions.get().into_iter().flatten();
        all.filter(|(id, _)| *id == node.id).map(|(_, position)| &self.all[*position])
    }

    /// Notes that the companions of a node may exit from now on, because it does.
    pub(crate) fn excuse_companions(&self, node: &Container) {
        self.companions_of(node).for_each(|companion| companion.excused.borrow_mut().push(now()..OPEN));
    }

    /// Kills the companions of a node that is down.
    pub(crate) async fn kill_companions(&self, node: &Container) -> Result<(), Cause> {
        self.excuse_companions(node);
        for companion in self.companions_of(node) {
            companion.container.kill().await?;
        }
        Ok(())
    }

    /// Starts those that were killed, once their node runs.
    pub(crate) async fn start_companions(&self, node: &Container) -> Result<(), Cause> {
        for companion in self.companions_of(node).filter(|companion| companion.is_excused(now())) {
            match companion.container.post("start", &Value::Null).await {
                Ok(_) => companion.expect_running(),
                // The node has exited again, which is reported by itself.
                Err(_) if node.inspect().await?["State"]["Running"] != true => break,
                Err(refusal) => {
                    return Err(format!("cannot start {}: {}", companion.name, refusal.message).into());
                }
            }
        }
        Ok(())
    }

    /// The crash that this `die` event reports, if it is one of a service.
    pub async fn crash(&self, event: &Value, code: i32) -> Option<Exit> {
        let service = self.all.iter().find(|service| event["Actor"]["ID"] == service.container.id)?;
        if code == 0 && !service.must_run
            || service.is_excused(event["timeNano"].as_u64().unwrap_or_else(now))
        {
            return None;
        }
        let _ = service.container.save_output(LAST_LINES, &service.output).await;
        Some(Exit { node: service.name.clone(), pid: 0, status: Status::Exited(code), expected: false })
    }
}
