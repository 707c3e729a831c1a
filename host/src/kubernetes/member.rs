//! Follows the pod of one node across restarts of its container, and across its own replacements.

use super::connection::Network;
use super::processes::Processes;
use super::restarts::Restarts;
use super::{DNS_DELAY, Pod, PodContainer, REPORT_LIMIT, logs, within};
use crate::docker::text;
use crate::local::{Exit, Status};
use crate::sidecar::faults;
use elenchus_core::process::NodeId;
use serde_json::Value;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// The exit code of a container that has got SIGKILL.
const KILLED: i32 = 137;

/// The pod of a node.
pub struct NodePod {
    /// The name of the node, with its role if it has one.
    pub instance: NodeId,
    /// The label selector that the pod must match.
    pub selector: String,
    /// The container of the server.
    pub container: PodContainer,
    /// The file for its output. That of the pod's other containers goes beside it.
    pub output: PathBuf,
}

pub(super) struct Member {
    pub node: NodePod,
    pub faults: Rc<faults::Node<Network>>,
    pub processes: Processes,
    /// As the watch has last reported it.
    pub pod: RefCell<Pod>,
    /// The IDs of the containers that a fault has killed, and the UIDs of the pods that one has deleted.
    pub ended_by_fault: RefCell<BTreeSet<String>>,
    pub restarts: Restarts,
    /// The IDs of the containers that the kubelet stops because their image has changed.
    pub replaced: RefCell<BTreeSet<String>>,
    /// The record of each pod that had this name.
    pub records: RefCell<Vec<Value>>,
    /// Why some output is missing.
    pub log_errors: RefCell<Vec<String>>,
    /// While the server is awaited: when that is given up.
    pub awaited: Cell<Option<Instant>>,
    /// When Kubernetes was last done with a restart that healing does not wait for in full.
    settled: Cell<Option<Instant>>,
    /// The containers whose exit is accounted for, and those whose output is.
    exited: RefCell<BTreeSet<String>>,
    logged: RefCell<BTreeSet<String>>,
}

impl Member {
    pub fn new(node: NodePod, faults: Rc<faults::Node<Network>>, pod: Pod, since: &str) -> Rc<Member> {
        let member = Rc::new(Member {
            restarts: Restarts::new(text(&pod.container(&node.container.container)["image"])),
            node,
            faults,
            processes: Processes::default(),
            pod: RefCell::default(),
            ended_by_fault: RefCell::default(),
            replaced: RefCell::default(),
            records: RefCell::default(),
            log_errors: RefCell::default(),
            awaited: Cell::default(),
            settled: Cell::default(),
            exited: RefCell::default(),
            logged: RefCell::default(),
        });
        // What has ended so far is no part of the trial.
        for container in pod.containers() {
            let ended = exits(pod.status(text(&container["name"]))).map(|(id, _)| id.to_owned());
            member.logged.borrow_mut().extend(ended);
        }
        member.observe(pod, since);
        member
    }

    /// The ID of the server's container, unless that is down or on its way there.
    pub fn running(&self) -> Option<String> {
        let (pod, ended) = (self.pod.borrow(), self.ended_by_fault.borrow());
        let id = pod.running(&self.node.container.container)?;
        (pod.is_alive() && !ended.contains(id) && !ended.contains(pod.uid())).then(|| id.to_owned())
    }

    /// Whether a fault has killed the server, and the kubelet has not restarted it.
    pub(crate) fn awaits_restart(&self) -> bool {
        let pod = self.pod.borrow();
        let id = text(&pod.status(&self.node.container.container)["containerID"]);
        self.ended_by_fault.borrow().contains(id)
    }

    /// Whether the server has waited for the kubelet or for DNS in this last stretch of time.
    pub(crate) fn was_delayed(&self, stretch: Duration) -> bool {
        self.running().is_none() || self.settled.get().is_some_and(|at| at + stretch > Instant::now())
    }

    /// Why the server does not run.
    pub fn describe(&self) -> String {
        self.pod.borrow().describe(&self.node.container.container)
    }

    /// Takes in a new state of the pod. Returns the exits of the server that no kill or deletion has caused.
    pub fn observe(self: &Rc<Self>, pod: Pod, since: &str) -> Vec<Exit> {
        let (server, before) = (&self.node.container.container, self.pod.replace(pod.clone()));
        let vanished = before.running(server).filter(|_| before.uid() != pod.uid()).map(|id| (id, -1));
        let ends = vanished.map(|end| (before.uid(), end)).into_iter();
        let mut crashes = Vec::new();
        for (uid, (id, code)) in ends.chain(exits(pod.status(server)).map(|end| (pod.uid(), end))) {
            let by_fault = self.ended_by_fault.borrow();
            let is_expected = by_fault.contains(uid) || by_fault.contains(id) && matches!(code, KILLED | -1);
            if self.exited.borrow_mut().insert(id.to_owned()) && !is_expected {
                let node = self.node.instance.clone();
                let expected = self.replaced.borrow().contains(id);
                crashes.push(Exit { node, pid: 0, status: Status::Exited(code), expected });
            }
        }
        if pod.running(server).is_some_and(|id| before.running(server) != Some(id)) {
            let earlier = &pod.status(server)["lastState"]["terminated"]["containerID"];
            let is_replacement = self.records.borrow().first().is_some_and(|first| first["uid"] != pod.uid());
            match earlier.as_str() {
                None if is_replacement => self.settled.set(Some(Instant::now() + DNS_DELAY)),
                Some(id) if !before.uid().is_empty() && !self.ended_by_fault.borrow().contains(id) => {
                    self.settled.set(self.settled.get().max(Some(Instant::now())));
                }
                _ => {}
            }
        }
        for name in pod.containers().map(|container| text(&container["name"])) {
            let status = pod.status(name);
            let (earlier, current) =
                (&status["lastState"]["terminated"]["containerID"], &status["containerID"]);
            for id in [earlier, current].into_iter().filter_map(Value::as_str) {
                if self.logged.borrow_mut().insert(id.to_owned()) {
                    let (name, id, since) = (name.to_owned(), id.to_owned(), since.to_owned());
                    let is_previous = *current != *id;
                    tokio::task::spawn_local(self.clone().save_output(name, id, since, is_previous));
                }
            }
        }
        // The statuses of a deleted pod lose their details.
        if pod.is_alive() {
            let mut records = self.records.borrow_mut();
            records.retain(|record| record["uid"] != pod.uid());
            records.push(pod.record());
        }
        crashes
    }

    async fn save_output(self: Rc<Self>, container: String, id: String, since: String, is_previous: bool) {
        let path = match container == self.node.container.container {
            true => self.node.output.clone(),
            false => self.node.output.with_file_name(format!("container-{container}.log")),
        };
        let of = PodContainer { container, ..self.node.container.clone() };
        let has_ended =
            || !self.pod.borrow().is_alive() || self.pod.borrow().running(&of.container) != Some(&id);
        let why = match logs::follow(&of, &since, is_previous, &path).await {
            Err(why) => why,
            Ok(()) if within(REPORT_LIMIT * 4, has_ended).await => return,
            Ok(()) => "`kubectl logs` ended before the container".into(),
        };
        let line = format!("{}: cannot save the output of {}: {why}", self.node.instance, of.container);
        self.log_errors.borrow_mut().push(line);
    }
}

/// The ended containers that a status names, each with its exit code.
fn exits(status: &Value) -> impl Iterator<Item = (&str, i32)> {
    ["lastState", "state"].into_iter().filter_map(|key| {
        let ended = &status[key]["terminated"];
        Some((ended["containerID"].as_str()?, ended["exitCode"].as_i64()? as i32))
    })
}
