//! Talks to the sidecar of a server's processes, which ends with the server's container.

use super::connection::open;
use super::machines::Cluster;
use super::member::Member;
use super::{POLL, REPORT_LIMIT, until, within};
use crate::sidecar::client::exchange;
use crate::sidecar::{Command, Effect, Request, target_socket};
use elenchus_core::outcome::Cause;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::DuplexStream;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

/// The time limit of a request, including the start of the sidecar.
const LIMIT: Duration = Duration::from_secs(120);

#[derive(Default)]
pub(super) struct Processes {
    /// The stream, with the ID of the container that it is for.
    stream: Mutex<Option<(String, DuplexStream)>>,
    /// What the sidecar must run if the lease expires, by description.
    pub undo: RefCell<BTreeMap<String, Command>>,
}

impl Processes {
    pub(crate) fn undo_request(&self) -> Request {
        Request::Undo(self.undo.borrow().values().cloned().collect())
    }
}

impl Cluster {
    /// Starts a sidecar for each new container of the server, so that faults need not wait for one.
    pub async fn attend(self: Rc<Self>, member: Rc<Member>) {
        let mut last = None;
        loop {
            last = Some(until(|| member.running().filter(|id| Some(id) != last.as_ref())).await);
            // An error is noted.
            let _ = self.ask(&member, member.processes.undo_request()).await;
        }
    }

    /// Sends a request. `None`: the server is down. The future must not be dropped, which would heal all its faults.
    pub async fn ask(&self, member: &Member, request: Request) -> Result<Option<Effect>, Cause> {
        let mut kept = member.processes.stream.lock().await;
        let Some(id) = member.running() else { return Ok(None) };
        let is_down = || member.running().as_ref() != Some(&id);
        let is_kill = matches!(request, Request::Kill);
        let asked = async {
            let stream = match kept.take().filter(|(of, _)| *of == id) {
                Some((_, stream)) => Ok(stream),
                None => tokio::select! {
                    stream = self.connect_to_processes(member, &id) => stream,
                    () = until(|| is_down().then_some(())) => Err("the container has ended".into()),
                },
            };
            let mut stream = stream?;
            let reply: crate::sidecar::Reply =
                exchange(&mut stream, request, |received, line, _| line.append(received)).await?;
            // The reply to a kill precedes it, and so comes before the kubelet's report.
            if is_kill && reply.as_ref().is_ok_and(|effect| !effect.processes.is_empty()) {
                member.ended_by_fault.borrow_mut().insert(id.clone());
            }
            *kept = Some((id.clone(), stream));
            Ok(reply)
        };
        let asked = timeout(LIMIT, asked).await;
        let why = match asked.unwrap_or_else(|_| Err(Cause::from(format!("no answer within {LIMIT:?}")))) {
            Ok(Ok(effect)) => return Ok(Some(effect)),
            Ok(Err(why)) => return Err(format!("{}: {why}", member.node.instance).into()),
            Err(why) => format!("the sidecar of the processes of {}: {why}", member.node.instance),
        };
        if within(REPORT_LIMIT, is_down).await {
            return Ok(None);
        }
        self.note_failure(why.clone());
        Err(why.into())
    }

    async fn connect_to_processes(&self, member: &Member, id: &str) -> Result<DuplexStream, Cause> {
        let (sidecars, of) = (&self.settings.sidecars, &member.node.container);
        // The ID begins with the runtime's name, which its cgroup lacks.
        let id = id.rsplit('/').next().unwrap_or(id);
        let wanted = sidecars.of_processes(&member.pod.borrow(), &of.container, id);
        let (socket, mut deadline) = (format!("@{}", target_socket(id)), None);
        loop {
            // The container of an earlier trial may have just ended, and a new one may not listen yet.
            sidecars.ensure(&of.kubectl, &member.pod, &wanted).await?;
            let tunnel = until(|| self.relay.tunnel(&member.node.instance.node())).await;
            let deadline = *deadline.get_or_insert(Instant::now() + REPORT_LIMIT * 3);
            match open(Some(tunnel), &socket).await {
                Err(_) if Instant::now() < deadline => sleep(POLL).await,
                opened => return Ok(opened?),
            }
        }
    }
}
