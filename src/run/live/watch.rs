//! Observes the cluster: its leaders, and nodes that end by themselves.

use super::cluster::LiveCluster;
use crate::run::log_lines::AwaitedLines;
use elenchus_core::fault::FaultId;
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::world::Note;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant};

/// Records a note in the history.
pub type RecordNote = Box<dyn Fn(Note)>;

/// How often each node is asked whether it leads, and the size of its log is read.
const INTERVAL: Duration = Duration::from_millis(100);
/// A slow leader probe, such as a script, pauses for so many times its own duration, up to a limit.
const PROBE_PAUSES: u32 = 20;
const PROBE_INTERVAL_MAX: Duration = Duration::from_millis(500);
/// A trial with a known failover time skips so many probes in a row while no fault affects a leader. At the low rates of
/// a hunt, they would be a third of the servers' work.
const SKIPPED_PROBES: usize = 4;
/// How often logs are read while scenarios may wait for a line.
const LOG_INTERVAL: Duration = Duration::from_millis(10);
/// The most bytes of a log that are read at a time. Longer lines are searched in pieces.
const LOG_PIECE: usize = 1 << 20;

/// Asks an instance regularly whether it leads. Each has its own task, or a paused one would delay the news of
/// its successor.
pub async fn leadership(cluster: Rc<LiveCluster>, instance: NodeId) {
    let mut fitted = PROBE_INTERVAL_MAX;
    loop {
        let began = Instant::now();
        if cluster.observe_leadership(&instance).await {
            fitted = (began.elapsed() * PROBE_PAUSES).clamp(INTERVAL, fitted);
        }
        let own = cluster.probe_intervals.get(&instance).copied();
        let skipped = if own.is_none() && cluster.knows_failover { SKIPPED_PROBES } else { 0 };
        for _ in 0..=skipped {
            tokio::time::sleep(own.unwrap_or(fitted)).await;
            if cluster.seen.expects_election() {
                break;
            }
        }
    }
}

/// Reports trouble with the relay, and the first host that is lost.
pub async fn hosts(cluster: Rc<LiveCluster>, record: RecordNote) {
    let relay = cluster.machines.relay_trouble().into_iter();
    let mut unreported = Vec::from_iter(
        relay.flat_map(|it| [(NoteKind::StalledRelay, &it.stall), (NoteKind::LostRelay, &it.outage)]),
    );
    loop {
        unreported.retain(|(kind, why)| {
            let Some(why) = why.get() else { return true };
            message!("warning: {why}");
            record(kind.because(why.clone()));
            false
        });
        match cluster.machines.lost() {
            Some(why) => return record(NoteKind::LostHost.because(why)),
            None => tokio::time::sleep(INTERVAL).await,
        }
    }
}

/// Follows the output of an instance from now on, and reports the lines that scenarios wait for.
pub async fn log(awaited: Rc<AwaitedLines>, instance: NodeId, path: PathBuf, record: RecordNote) {
    // Without the file, the steps that wait for it time out, which the verdict reports.
    let Ok(mut file) = File::open(path) else { return };
    let _ = file.seek(SeekFrom::End(0));
    let mut unread = Vec::new();
    while (&mut file).take(LOG_PIECE as u64).read_to_end(&mut unread).is_ok() {
        let lines = unread.iter().rposition(|byte| *byte == b'\n').map(|last| last + 1);
        let end = lines.unwrap_or(if unread.len() < LOG_PIECE { 0 } else { unread.len() });
        for line in unread[..end].split_inclusive(|byte| *byte == b'\n') {
            awaited.notes(&instance, line).into_iter().for_each(&record);
        }
        unread.drain(..end);
        tokio::time::sleep(LOG_INTERVAL).await;
    }
}

/// Records the sizes of the instances' output in `file` as it grows, with the time since `began`.
pub async fn log_sizes(logs: Vec<(PathBuf, NodeId)>, file: PathBuf, began: Instant) -> io::Result<()> {
    let mut file = File::create(file)?;
    let mut logs = Vec::from_iter(logs.into_iter().map(|(path, instance)| (instance, path, 0)));
    loop {
        for (instance, path, known) in &mut logs {
            let size = path.metadata().map_or(0, |data| data.len());
            if std::mem::replace(known, size) != size {
                let line = serde_json::json!([began.elapsed().as_nanos() as u64, instance, size]);
                file.write_all(format!("{line}\n").as_bytes())?;
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Records every new leader, once for each term. All answers count, also those to the nemesis: otherwise a leader that is
/// killed at once would not be recorded.
#[derive(Default)]
pub struct Leaders {
    terms: RefCell<BTreeMap<NodeId, u64>>,
    /// The active faults that have affected a leader since the last election.
    threats: RefCell<BTreeSet<FaultId>>,
    record: RefCell<Option<RecordNote>>,
}

impl Leaders {
    /// Records leaders from now on, beginning with the current one.
    pub fn start_recording(&self, record: RecordNote) {
        // Its next answer may come too late, if the probe is slow and the first fault is early.
        for (node, term) in self.terms.borrow().iter() {
            record(leader_note(node, *term));
        }
        *self.record.borrow_mut() = Some(record);
    }

    /// Notes a fault that has affected these instances.
    pub fn injected(&self, id: FaultId, affected: &[NodeId]) {
        let is_affected = |leader: &NodeId| affected.iter().any(|it| it.node() == leader.node());
        if self.terms.borrow().keys().any(is_affected) {
            self.threats.borrow_mut().insert(id);
        }
    }

    pub fn healed(&self, id: FaultId) {
        self.threats.borrow_mut().remove(&id);
    }

    fn expects_election(&self) -> bool {
        self.terms.borrow().is_empty() || !self.threats.borrow().is_empty()
    }

    /// Handles the answer of a node that is not the leader. Some systems report no terms, so that only this
    /// shows when it is elected again.
    pub fn record_follower(&self, node: &NodeId) {
        self.terms.borrow_mut().remove(node);
    }

    /// Handles the answer of a node that is the leader.
    pub fn record_leader(&self, node: &NodeId, term: u64) {
        let is_new = self.terms.borrow_mut().insert(node.clone(), term) != Some(term);
        if is_new {
            self.threats.borrow_mut().clear();
        }
        if let Some(record) = self.record.borrow().as_ref().filter(|_| is_new) {
            record(leader_note(node, term));
        }
    }
}

fn leader_note(node: &NodeId, term: u64) -> Note {
    NoteKind::Leader.with(vec![("node", node.to_string()), ("term", term.to_string())])
}

/// Records notes; those from before the history begins are kept until it does.
#[derive(Default)]
pub struct Notes {
    record: RefCell<Option<RecordNote>>,
    early: RefCell<Vec<Note>>,
}

impl Notes {
    /// Records the notes so far, and all later ones.
    pub fn start_recording(&self, record: RecordNote) {
        self.early.take().into_iter().for_each(&record);
        *self.record.borrow_mut() = Some(record);
    }

    /// Whether the history has begun.
    pub fn is_recording(&self) -> bool {
        self.record.borrow().is_some()
    }

    /// The instances that have an `exit` among the notes that are kept: how many, and the last status.
    pub fn early_exits(&self) -> Vec<(String, usize, String)> {
        let mut exits: BTreeMap<String, (usize, String)> = BTreeMap::new();
        for note in self.early.borrow().iter().filter(|note| note.is(NoteKind::Exit)) {
            if let [("node", instance), ("status", status), ..] = &note.fields[..] {
                let (count, last) = exits.entry(instance.clone()).or_default();
                (*count, *last) = (*count + 1, status.clone());
            }
        }
        exits.into_iter().map(|(instance, (count, status))| (instance, count, status)).collect()
    }

    /// Records a note now, or when the history begins.
    pub fn add(&self, mut note: Note) {
        match &*self.record.borrow() {
            Some(record) => record(note),
            None => {
                note.fields.push(("during", "startup".into()));
                self.early.borrow_mut().push(note);
            }
        }
    }
}

/// The fields of an `exit` note with the size of the output and the age of the process.
pub(crate) const LOG_BYTES_FIELD: &str = "log-bytes";
pub(crate) const UPTIME_FIELD: &str = "uptime-ms";

/// The note about an instance that ended by itself.
pub fn exit_note(
    instance: &NodeId,
    status: String,
    log: &Path,
    size: Option<u64>,
    uptime: Option<Duration>,
) -> Note {
    let mut fields =
        vec![("node", instance.to_string()), ("status", status), ("log", log.display().to_string())];
    fields.extend(last_lines(log).map(|last| ("last", last)));
    fields.extend(size.map(|size| (LOG_BYTES_FIELD, size.to_string())));
    fields.extend(uptime.map(|uptime| (UPTIME_FIELD, uptime.as_millis().to_string())));
    NoteKind::Exit.with(fields)
}

/// The number of lines that are kept of the output of a node that ended.
const LINES_MAX: usize = 5;
/// The number of bytes at the end of the output that are searched for them.
const TAIL_BYTES: i64 = 2_048;

/// The last lines of a file; `None` if it has none here, as on another host.
pub fn last_lines(path: &Path) -> Option<String> {
    let mut file = File::open(path).ok()?;
    let length = file.metadata().ok()?.len();
    if length > TAIL_BYTES as u64 {
        file.seek(SeekFrom::End(-TAIL_BYTES)).ok()?;
    }
    let mut bytes = Vec::new();
    file.take(TAIL_BYTES as u64).read_to_end(&mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<&str> = text.lines().map(str::trim_end).filter(|line| !line.is_empty()).collect();
    let last = &lines[lines.len().saturating_sub(LINES_MAX)..];
    (!last.is_empty()).then(|| last.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_found_during_the_start_is_recorded_at_once() {
        let leaders = Leaders::default();
        let node = NodeId::new("n2");
        leaders.record_leader(&node, 7);
        let notes = Rc::new(RefCell::new(Vec::new()));
        let recorded = notes.clone();
        leaders.start_recording(Box::new(move |note: Note| recorded.borrow_mut().push(note.fields)));
        assert_eq!(*notes.borrow(), [leader_note(&node, 7).fields]);
        leaders.record_leader(&node, 7);
        assert_eq!(notes.borrow().len(), 1);
    }
}
