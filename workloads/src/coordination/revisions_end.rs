//! The final phase of `revisions`: one more write, which every node must show in a list and in its lasting watch.

use super::observed::{LASTING, Observed};
use super::{RETRY_PAUSE, free_slot};
use elenchus_core::coordination::{Commit, Op, Reply, Revision};
use elenchus_core::generator::{Action, Context, Event, Generator, Next, What};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Slot;
use elenchus_core::time::Time;
use std::collections::BTreeMap;

pub(super) struct End {
    seen: Observed,
    writes: u64,
    written: Option<Revision>,
    /// The revision at which each node was listed after that write.
    listed: BTreeMap<u32, Revision>,
    retry: BTreeMap<Slot, Time>,
}

impl End {
    pub fn new(seen: Observed) -> End {
        End { seen, writes: 0, written: None, listed: BTreeMap::new(), retry: BTreeMap::new() }
    }

    /// What remains to be done on a node.
    fn step(&self, node: u32, written: Revision) -> Option<(Slot, Op)> {
        let (seen, slot) = (&self.seen, Slot(node));
        let Some(listed) = self.listed.get(&node) else {
            return Some((Slot(seen.workers.start + node), Op::ReadRange(seen.patterns.all_keys)));
        };
        // A node that has diverged may never get that far.
        let goal = written.min(*listed);
        match seen.resume.get(&slot).copied() {
            next if !seen.patterns.watches || next > Some(goal) => None,
            // A watch from "now" without an event may have been created after the write.
            Some(1..) if seen.open.contains(&(slot, LASTING)) => Some((slot, seen.poll(LASTING, false))),
            next => Some((slot, seen.open_stream(LASTING, vec![next.filter(|it| *it > 0).unwrap_or(goal)]))),
        }
    }
}

impl Generator<Op, Reply> for End {
    fn next(&mut self, cx: &mut Context) -> Next<Op> {
        let steps = match (self.written, free_slot(cx, self.seen.workers.clone(), self.writes)) {
            (Some(written), _) => {
                Vec::from_iter((0..self.seen.nodes).filter_map(|node| self.step(node, written)))
            }
            (None, Some(slot)) if cx.all_free() => {
                let writes = vec![(0, Some(self.seen.last_value + 1))];
                vec![(slot, Op::Commit(Commit { writes, ..Commit::default() }))]
            }
            _ => return Next::Wait(None),
        };
        if steps.is_empty() {
            return Next::Done;
        }
        let is_ready = |slot: &Slot| cx.is_free(*slot) && self.retry.get(slot).is_none_or(|at| *at <= cx.now);
        let Some((slot, op)) = steps.into_iter().find(|(slot, _)| is_ready(slot)) else {
            return Next::Wait(Some(cx.now + RETRY_PAUSE));
        };
        self.writes += u64::from(self.written.is_none());
        self.retry.insert(slot, cx.now + RETRY_PAUSE);
        Next::Invoke(slot, Action::Client(op))
    }

    fn update(&mut self, _cx: &mut Context, event: &Event<Op, Reply>) {
        self.seen.update(event);
        self.seen.pages.clear();
        match &event.what {
            _ if self.writes == 0 => {}
            What::Done(Op::Commit(_), Outcome::Ok(Reply::Snapshot(reply))) => {
                self.written = Some(reply.revision)
            }
            What::Done(_, Outcome::Ok(Reply::Snapshot(reply))) => {
                self.listed.insert(event.slot.0 - self.seen.workers.start, reply.revision);
            }
            _ => {}
        }
    }
}
