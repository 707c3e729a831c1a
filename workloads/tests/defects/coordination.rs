//! The store of `--system memory` with revisions and leases. A defect changes its requests or its replies.

use elenchus_core::coordination::{Message, Op, Reply, Revision};
use elenchus_core::outcome::Outcome;
use elenchus_core::random::Seed;
use elenchus_core::time::Time;
use elenchus_systems::memory::coordination::Store;

pub struct Coordinator {
    store: Store,
    head: Revision,
    compacted: Revision,
}

impl Coordinator {
    pub fn new(seed: Seed) -> Coordinator {
        Coordinator { store: Store::new(seed), head: 0, compacted: 0 }
    }

    pub fn crash(&mut self, defect: &str) {
        if defect == "amnesia" {
            *self = Coordinator::new(Seed(0));
        }
    }

    pub fn execute(&mut self, defect: &str, now: Time, client: u64, mut op: Op) -> Outcome<Reply> {
        match (defect, &mut op) {
            ("blind-cas", Op::Commit(commit)) => commit.if_revision = None,
            ("partial-commit", Op::Commit(commit)) => commit.writes.truncate(1),
            ("previous-version" | "lagging-reads", Op::ReadRange(range)) => {
                _ = range.revision.get_or_insert(self.head - 1)
            }
            ("unpinned-page", Op::ReadRange(range)) if range.limit.is_some() && range.start > 0 => {
                range.revision = None
            }
            ("unchecked-txn-read", Op::Commit(commit))
                if commit.read.and_then(|read| read.revision).is_some_and(|at| at < self.compacted) =>
            {
                commit.read = None;
                _ = self.store.apply(now, client, &op);
                return Outcome::not_done("compacted");
            }
            ("silent-compaction", Op::OpenStream(open)) => {
                open.watches.iter_mut().filter(|it| **it > 0).for_each(|it| *it = self.compacted.max(*it));
            }
            ("future-watch", Op::OpenStream(open)) => {
                open.watches.iter_mut().for_each(|it| *it = (self.head + 1).min(*it))
            }
            ("short-ttl", Op::Grant(lease) | Op::Renew(lease)) => lease.ttl_ms -= 500,
            ("ignored-renewal", Op::Renew(lease)) => return Outcome::Ok(Reply::Renewed(lease.ttl_ms)),
            ("revived-lease", Op::Renew(lease)) => {
                _ = self.store.apply(now, client, &Op::Grant(lease.clone()))
            }
            ("ignored-delete", Op::Revoke(_)) => return Outcome::Ok(Reply::Done),
            _ => {}
        }
        self.store.execute(now, client, &op).map(|reply| self.reply(defect, &op, reply))
    }

    fn reply(&mut self, defect: &str, op: &Op, mut reply: Reply) -> Reply {
        match (defect, op, &mut reply) {
            ("lagging-reads", Op::ReadRange(_), Reply::Snapshot(snapshot)) => {
                snapshot.revision = self.head - 1
            }
            (.., Reply::Snapshot(snapshot)) => self.head = snapshot.revision,
            (_, Op::Compact(revision), _) => self.compacted = *revision,
            (.., Reply::Messages(all)) => {
                *all = all.drain(..).flat_map(|it| self.message(defect, it)).collect()
            }
            ("short-ttl", _, Reply::Granted(granted)) => granted.ttl_ms += 500,
            ("short-ttl", _, Reply::Renewed(ttl_ms)) => *ttl_ms += 500,
            ("orphaned-key", Op::ReadLease(lease), Reply::Keys(keys)) if keys.is_empty() => {
                keys.push(lease.keys[0])
            }
            _ => {}
        }
        reply
    }

    fn message(&self, defect: &str, mut message: Message) -> Vec<Message> {
        match (defect, &mut message) {
            ("skipped-event", Message::Events { .. }) => return Vec::new(),
            ("repeated-event", Message::Events { .. }) => return vec![message; 2],
            ("split-revision", Message::Events { watch, changes }) => {
                return changes
                    .iter()
                    .map(|it| Message::Events { watch: *watch, changes: vec![*it] })
                    .collect();
            }
            ("compacted-tombstone", Message::Events { changes, .. }) => {
                changes.retain(|it| it.value.is_some() || it.revision != self.compacted);
            }
            ("early-progress", Message::Progress(revision)) => *revision = self.head,
            _ => {}
        }
        vec![message]
    }
}
