//! Waits until instances are ready again after their faults.

use super::{LiveCluster, READY_PAUSE};
use crate::plan::TrialSpec;
use elenchus_core::note::NoteKind;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_systems::described::description::Ready;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, SeekFrom};
use std::path::Path;
use std::time::Duration;

/// How long a host may take to search a node's output.
const REMOTE_SEARCH_LIMIT: Duration = Duration::from_secs(5);

/// The text that an instance prints when it is ready. Its probe also finds that of an earlier start.
pub(super) struct ReadyLine {
    text: String,
    /// The size of the output when the instance last ended.
    since: Cell<u64>,
}

impl ReadyLine {
    pub fn of_instances(plan: &TrialSpec) -> BTreeMap<NodeId, ReadyLine> {
        let line = |instance: NodeId| match plan.cluster.as_ref()?.settings_of(&instance).ready {
            Ready::Log(text) => Some((instance, ReadyLine { text, since: Cell::new(0) })),
            _ => None,
        };
        plan.instances().into_iter().filter_map(line).collect()
    }

    fn is_in(&self, output: &Path) -> io::Result<bool> {
        let mut output = File::open(output)?;
        output.seek(SeekFrom::Start(self.since.get()))?;
        let mut lines = BufReader::new(output).split(b'\n').map_while(Result::ok);
        Ok(lines.any(|line| String::from_utf8_lossy(&line).contains(&self.text)))
    }
}

impl LiveCluster {
    /// Notes that the output so far is that of a process which has ended.
    pub(super) fn outdate_output(&self, instance: &NodeId) {
        if let Some(line) = self.ready_lines.get(instance) {
            line.since.set(self.log(instance).metadata().map_or(0, |output| output.len()));
        }
    }

    /// The same for an instance on an SSH host or in a container, before it starts again.
    pub(super) async fn outdate_remote_output(&self, instance: &NodeId) {
        let Some(line) = self.ready_lines.get(instance) else { return };
        if let Some(containers) = self.machines.containers() {
            // If the engine fails, so does the start.
            let _ = containers.fetch_output(instance).await;
            self.outdate_output(instance);
        } else if self.remote.is_some() {
            line.since.set(self.output_size(instance).await.unwrap_or(0));
        }
    }

    /// Waits until each instance is ready or has ended for good. Returns the nodes that are not ready by then.
    pub(in crate::run) async fn await_restarts(&self, limit: Duration) -> Vec<NodeId> {
        let if_not_ready = async |instance: &NodeId| {
            let becomes_ready = async {
                self.await_settling(instance).await;
                self.becomes_ready(instance).await
            };
            let is_ready = tokio::time::timeout(limit, becomes_ready).await;
            if let Some(why) = self.unfinished_hook(instance).filter(|_| self.died(instance).is_none()) {
                message!("warning: {why}");
                self.notes.add(NoteKind::FailedHook.because(why));
            }
            (is_ready != Ok(true)).then(|| instance.node())
        };
        let nodes = futures_util::future::join_all(self.instances.iter().map(if_not_ready)).await;
        nodes.into_iter().flatten().collect()
    }

    /// Why the instance still waits for `after-restart`, if it does.
    pub(in crate::run) fn unfinished_hook(&self, instance: &NodeId) -> Option<String> {
        self.hooks.as_ref()?.unfinished(instance)
    }

    /// Tries the instance's `ready` probe once.
    pub(in crate::run) async fn probe(&self, instance: &NodeId) -> Result<(), Cause> {
        self.system.ready(instance).await
    }

    /// Whether the instance's current process is ready.
    pub(super) async fn is_ready(&self, instance: &NodeId) -> bool {
        self.has_printed_ready_line(instance).await
            && self.unfinished_hook(instance).is_none()
            && self.probe(instance).await.is_ok()
    }

    /// False if the instance has such a line, and its current process has not printed it.
    async fn has_printed_ready_line(&self, instance: &NodeId) -> bool {
        let Some(line) = self.ready_lines.get(instance) else { return true };
        if let Some(containers) = self.machines.containers()
            && containers.fetch_output(instance).await.is_err()
        {
            return false;
        }
        let output = self.log(instance);
        let Some(system) = &self.remote else { return line.is_in(&output).unwrap_or(true) };
        let (host, directory) = system.machine(instance);
        let first_byte = (line.since.get() + 1).to_string();
        let script = r#"tail -c "+$1" "$2" | grep -q -F -e "$3""#;
        let search =
            ["sh", "-c", script, "sh", &first_byte, &output.to_string_lossy(), &line.text].map(str::to_owned);
        host.run(&search, directory, REMOTE_SEARCH_LIMIT).await.is_ok_and(|ran| ran.is_success)
    }

    /// Waits until the instance is ready, or has ended for good.
    pub(in crate::run) async fn becomes_ready(&self, instance: &NodeId) -> bool {
        let began = std::time::Instant::now();
        while self.died(instance).is_none() || self.is_restarted(instance) {
            if self.is_ready(instance).await {
                return true;
            }
            // Probes compete with a server that is slow to start.
            tokio::time::sleep((began.elapsed() / 5).clamp(READY_PAUSE, 10 * READY_PAUSE)).await;
        }
        false
    }
}
