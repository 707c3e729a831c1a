//! Crash points: the moments just before and after each call that changes a file.
//!
//! A point is a side, an operation and a path without its numbers, so that all segments of a log share theirs.
//! The disk counts how often the node passes each. While a fault is armed, one call is chosen and held.

use super::pattern::FilePattern;
use elenchus_core::crash_point::{Action, CrashPoint, FileOperation, PointName};
use elenchus_core::random::Seed;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// Random file names would give endless points. Beyond this number, new files share the path `**`.
const POINTS_MAX: usize = 1_000;
/// A point is rare if the most common one is passed this many times as often.
const RARE: u64 = 8;
const FAULTS_BEFORE_RARE_SUBSTITUTE: u64 = 3;

/// Whether the operation is about to happen, or has just happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Before,
    After,
}

/// The crash points of one disk.
#[derive(Debug, Default)]
pub struct Points {
    state: Mutex<State>,
    released: Condvar,
}

#[derive(Debug, Default)]
struct State {
    known: BTreeMap<String, Counts>,
    /// The points that were learnt since the last fault ended.
    new: Vec<String>,
    passes_max: u64,
    /// How many faults were armed, and whether any has hit.
    faults: u64,
    has_hit: bool,
    is_node_down: bool,
    armed: Option<Armed>,
    /// How often held calls were released, and whether their node was being killed then.
    releases: u64,
    is_killed: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    passes: u64,
    is_tried: bool,
}

#[derive(Debug)]
struct Armed {
    fault: CrashPoint,
    files: Option<FilePattern>,
    seed: Seed,
    since: Instant,
    reached: oneshot::Sender<String>,
}

impl Points {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for one matching call. The receiver gets its point, and must then kill the node or disarm.
    pub fn arm(
        &self,
        fault: CrashPoint,
        files: Option<FilePattern>,
        seed: Seed,
    ) -> oneshot::Receiver<String> {
        let (reached, receiver) = oneshot::channel();
        let mut state = self.state();
        state.faults += 1;
        state.armed = Some(Armed { fault, files, seed, since: Instant::now(), reached });
        receiver
    }

    /// Chooses no further call. Returns the points that are new since the last time.
    pub fn disarm(&self) -> Vec<String> {
        let mut state = self.state();
        state.armed = None;
        std::mem::take(&mut state.new)
    }

    /// Lets a held call return. That of a node which `is_killed` has no further effect.
    pub fn release(&self, is_killed: bool) {
        let mut state = self.state();
        (state.releases, state.is_killed) = (state.releases + 1, is_killed);
        self.released.notify_all();
    }

    /// While a node is down, only the campaign's own commands change its files, such as one that prepares a new member.
    /// Those have no points: the server is not to blame for what they leave half done.
    pub(crate) fn set_node_down(&self, is_down: bool) {
        self.state().is_node_down = is_down;
    }

    /// Forgets the points so far: those of the installation never occur again.
    pub(super) fn forget(&self) {
        *self.state() = State::default();
    }

    /// The node passes a point. This blocks while the call is held, so the caller must hold no lock.
    pub(super) fn pass(&self, side: Side, operation: FileOperation, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        let Some(action) = state.pass(side, operation, path) else { return Ok(()) };
        let releases = state.releases;
        let is_held = |state: &mut State| action != Action::Fail && state.releases == releases;
        let state = self.released.wait_while(state, is_held).unwrap_or_else(PoisonError::into_inner);
        match action {
            Action::Fail => Err(io::Error::from_raw_os_error(libc::EIO)),
            // That is no error of the disk, which would drop dirty pages.
            _ if state.is_killed => Err(io::ErrorKind::Interrupted.into()),
            _ => Ok(()),
        }
    }
}

impl State {
    /// Counts the call, and returns what happens to it if it is chosen.
    fn pass(&mut self, side: Side, operation: FileOperation, path: &Path) -> Option<Action> {
        if self.is_node_down {
            return None;
        }
        let word = if side == Side::Before { "before" } else { "after" };
        let mut point = format!("{word} {operation} {}", without_numbers(&path.to_string_lossy()));
        if self.known.len() >= POINTS_MAX && !self.known.contains_key(&point) {
            point = format!("{word} {operation} **");
        }
        let counts = self.known.entry(point.clone()).or_default();
        self.new.extend((counts.passes == 0).then(|| point.clone()));
        counts.passes += 1;
        self.passes_max = self.passes_max.max(counts.passes);
        let is_rare = counts.passes * RARE <= self.passes_max;
        // A node takes another than the preferred points only for its first hit, without which nothing is tested. A rare one
        // is the last resort, because a preferred one may follow it at once.
        let may_substitute = !self.has_hit && (!is_rare || self.faults >= FAULTS_BEFORE_RARE_SUBSTITUTE);
        let armed = self.armed.take_if(|armed| {
            armed.matches(side, operation, path)
                && (armed.fault.prefer.is_empty() || armed.prefers(&point) || may_substitute)
                && armed.since.elapsed() >= armed.patience(&point, is_rare, counts.is_tried)
        })?;
        counts.is_tried = true;
        self.has_hit = true;
        armed.reached.send(point).ok().map(|()| armed.fault.action)
    }
}

impl Armed {
    fn matches(&self, side: Side, operation: FileOperation, path: &Path) -> bool {
        let CrashPoint { action, before, after, .. } = self.fault;
        let is_selected = match side {
            Side::Before => before == Some(operation) || before.or(after).is_none(),
            // A call that reports an error must have had no effect.
            Side::After => after == Some(operation) || before.or(after).is_none() && action != Action::Fail,
        };
        is_selected && self.files.as_ref().is_none_or(|files| files.matches(path))
    }

    fn prefers(&self, point: &str) -> bool {
        let name = PointName::parse(point);
        self.fault.prefer.iter().any(|preferred| PointName::parse(preferred) == name)
    }

    /// How long this point is passed over in the hope of a better one.
    fn patience(&self, point: &str, is_rare: bool, is_tried: bool) -> Duration {
        let mut rng = self.seed.stream(point).rng();
        // Rare points come in sequences, such as the steps of a snapshot. If all were taken at once, the later
        // ones would never get their turn.
        let odds = 2 << self.seed.rng().below(4);
        let is_preferred = self.prefers(point);
        let percent = match (is_tried, is_rare) {
            // Nodes that are armed together should not all take the same one.
            (_, true) if is_preferred && rng.chance(1, self.fault.prefer.len().min(2) as u64) => 0,
            _ if is_preferred => rng.between(40, 60),
            (true, _) => rng.between(90, 100),
            (false, true) if self.fault.prefer.is_empty() && rng.chance(1, odds) => 0,
            (false, _) => rng.between(60, 90),
        };
        Duration::from_millis(self.fault.within_ms.unwrap_or(0).saturating_mul(percent) / 100)
    }
}

/// The path with `*` in place of each decimal or hexadecimal number.
pub(super) fn without_numbers(path: &str) -> String {
    let is_digit = |c: char| c.is_ascii_digit();
    let is_separator = |c: char| !c.is_ascii_alphanumeric();
    let mut pattern = String::new();
    for piece in path.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        match word.find(is_digit) {
            None => pattern += word,
            Some(_) if word.chars().all(|c| c.is_ascii_hexdigit()) => pattern += "*",
            Some(first) => pattern.extend([&word[..first], "*"]),
        }
        pattern.extend(piece[word.len()..].chars().map(|c| if c.is_control() { '?' } else { c }));
    }
    pattern
}

#[cfg(test)]
mod tests {
    use super::*;
    use FileOperation::{Create, Rename, Sync, Write};

    const ANY: CrashPoint = CrashPoint::anywhere(Action::Fail);

    #[test]
    fn files_that_differ_in_numbers_share_their_points() {
        let paths =
            ["wal/000a-01ff.wal", "db", "version-2/log.10000000c", "pg_wal/xlogtemp.71", "tmp12ab/é\n"];
        assert_eq!(
            paths.map(without_numbers),
            ["wal/*-*.wal", "db", "version-*/log.*", "pg_wal/xlogtemp.*", "tmp*/é?"]
        );
    }

    #[test]
    fn only_the_first_matching_call_is_affected() {
        let points = Points::default();
        let mut reached =
            points.arm(CrashPoint { before: Some(Sync), ..ANY }, FilePattern::new("*.wal").ok(), Seed(0));
        let calls = [(Write, "1.wal"), (Sync, "db"), (Sync, "1.wal"), (Sync, "2.wal")];
        let failed =
            calls.map(|(operation, path)| points.pass(Side::Before, operation, path.as_ref()).is_err());
        assert_eq!(failed, [false, false, true, false]);
        assert_eq!(reached.try_recv().unwrap(), "before sync *.wal");
        assert_eq!(points.disarm(), ["before write *.wal", "before sync db", "before sync *.wal"]);
    }

    #[test]
    fn each_rare_point_is_tried_once_before_any_common_one() {
        let (points, mut tried) = (Points::default(), Vec::new());
        for seed in 0..100 {
            let mut reached = points.arm(CrashPoint { within_ms: Some(3_600_000), ..ANY }, None, Seed(seed));
            for operation in [Write; 20].into_iter().chain([Create, Sync, Rename]) {
                let _ = points.pass(Side::Before, operation, "f".as_ref());
            }
            tried.extend(reached.try_recv());
        }
        tried.sort();
        assert_eq!(tried, ["before create f", "before rename f", "before sync f"]);
    }

    #[test]
    fn a_preferred_point_goes_before_earlier_rare_ones() {
        for seed in 0..20 {
            let points = Points::default();
            let prefer = vec!["kv: before rename f".into()];
            let mut reached =
                points.arm(CrashPoint { within_ms: Some(3_600_000), prefer, ..ANY }, None, Seed(seed));
            for operation in [Write; 20].into_iter().chain([Create, Sync, Rename]) {
                let _ = points.pass(Side::Before, operation, "f".as_ref());
            }
            assert_eq!(reached.try_recv().unwrap(), "before rename f");
        }
    }

    #[test]
    fn the_calls_of_a_command_are_no_points_while_the_node_is_down() {
        let points = Points::default();
        let mut reached = points.arm(ANY, None, Seed(0));
        points.set_node_down(true);
        assert!(points.pass(Side::Before, Create, "myid".as_ref()).is_ok());
        points.set_node_down(false);
        assert!(points.pass(Side::Before, Write, "log".as_ref()).is_err());
        assert_eq!(reached.try_recv().unwrap(), "before write log");
        assert_eq!(points.disarm(), ["before write log"]);
    }

    #[test]
    fn a_held_call_continues_unless_its_node_is_killed() {
        for is_killed in [false, true] {
            let points = Points::default();
            let reached = points.arm(CrashPoint { action: Action::Stall, ..ANY }, None, Seed(0));
            std::thread::scope(|scope| {
                let call = scope.spawn(|| points.pass(Side::Before, Write, "f".as_ref()));
                reached.blocking_recv().unwrap();
                points.release(is_killed);
                assert_eq!(call.join().unwrap().is_err(), is_killed);
            });
        }
    }
}
