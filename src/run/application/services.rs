//! The workers of an application that are containers of a compose file.

use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::docker::{Container, DockerMachines, text};
use elenchus_systems::described::gateway::Gateway;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

const POLL: Duration = Duration::from_millis(20);
const CONNECT_LIMIT: Duration = Duration::from_secs(2);
/// A service without a health check or a port has started when it has made no new kind of call for this long…
const QUIET_TIME: Duration = Duration::from_millis(500);
/// …or else after this time.
const STARTUP_TIME_MAX: Duration = Duration::from_secs(10);

/// What a compose file adds to an application.
#[derive(Default)]
pub(in crate::run) struct Services {
    /// `None` if there are no such workers.
    pub machines: Option<Rc<DockerMachines>>,
    /// Those that others depend on come first.
    pub workers: Vec<ServiceWorker>,
    /// The address at which clients reach a node, with a further one that it has.
    pub aliases: Vec<(Ipv4Addr, Ipv4Addr)>,
    /// The URLs of the variables that come from a service. Their host is the address of a node.
    pub urls: BTreeMap<String, String>,
}

pub(in crate::run) struct ServiceWorker {
    pub name: NodeId,
    pub container: Container,
    /// Where it listens, if the file names a port.
    pub address: Option<SocketAddrV4>,
    /// The address at which it reaches this machine.
    pub gateway: Ipv4Addr,
    /// Its own address on each of its networks.
    pub sources: Vec<Ipv4Addr>,
}

/// Decides whether such a worker is ready.
pub(super) struct Readiness {
    worker: NodeId,
    container: Container,
    address: Option<SocketAddrV4>,
    gateway: Rc<Gateway>,
    /// When it last started, and how many requests it had sent by then.
    start: Cell<(Instant, u64)>,
}

impl Readiness {
    pub fn new(worker: &ServiceWorker, gateway: Rc<Gateway>) -> Readiness {
        Readiness {
            worker: worker.name.clone(),
            container: worker.container.clone(),
            address: worker.address,
            gateway,
            start: Cell::new((Instant::now(), 0)),
        }
    }

    pub fn note_start(&self) {
        self.start.set((Instant::now(), self.gateway.requests()));
    }

    pub async fn probe(&self) -> Result<(), Cause> {
        let state = &self.container.inspect().await?["State"];
        if state["Running"] != true {
            return Err("its container is not running".into());
        }
        match (text(&state["Health"]["Status"]), self.address) {
            ("healthy", _) => {}
            ("starting" | "unhealthy", _) => return Err("its health check has not passed".into()),
            (_, Some(address)) => {
                let connected = timeout(CONNECT_LIMIT, TcpStream::connect(address)).await;
                connected
                    .ok()
                    .and_then(Result::ok)
                    .ok_or_else(|| format!("it accepts no connections at {address}"))?;
            }
            (_, None) => self.await_startup_calls().await,
        }
        Ok(())
    }

    async fn await_startup_calls(&self) {
        let (started, earlier_requests) = self.start.get();
        let distinct_calls = || self.gateway.calls(self.worker.as_str()).len();
        while started.elapsed() < STARTUP_TIME_MAX {
            if self.gateway.requests() == earlier_requests {
                sleep(POLL).await;
                continue;
            }
            let before = distinct_calls();
            sleep(QUIET_TIME).await;
            if distinct_calls() == before {
                break;
            }
        }
    }
}
