//! Whether the acknowledged writes of transactions are still there when the trial ends.
//!
//! Most isolation levels let a read return an old state, so a database that loses commits can
//! satisfy them. This checker looks at the final reads instead, at any level. It reports a write
//! only if no node returned it in any final read, and every node was still read
//! [`CONVERGENCE_TIME_MAX`] after healing. [`WriteLog`] decides whether an answer lacks a write or
//! may have replaced it.

mod rows;
mod write_log;

pub use rows::as_registers;
pub use write_log::WriteLog;

use crate::convergence::CONVERGENCE_TIME_MAX;
use crate::exhibits::{count, span};
use crate::transactions::{Answers, Objects, Step, TransactionVocabulary};
use crate::trial::{Placement, final_reads};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::Index;
use elenchus_core::fault_log;
use elenchus_core::history::{History, Malformed};
use elenchus_core::note::NoteKind;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::OrderBy;
use elenchus_core::time::Time;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use std::collections::BTreeMap;
use std::ops::Range;
use write_log::Write;

/// The checker's name in verdicts.
pub const NAME: &str = "durability";
const CLASS: &str = "lost-write";
/// The number of keys that get a witness. The verdict and its counts cover all keys.
const WITNESSES_MAX: usize = 8;

/// Gives `invalid` if an acknowledged write is certainly lost, and `unknown` if a written key was
/// not read on every node, or not for long enough.
#[derive(Clone, Debug)]
pub struct Durability {
    empty: WriteLog,
    placement: Placement,
}

type Reads = BTreeMap<i64, KeyReads>;

/// The successful final reads of one key.
#[derive(Default)]
struct KeyReads {
    /// What they returned; repetitions are left out.
    answers: Vec<Vec<i64>>,
    /// By the index of each node, the call of its last read and the index of that read's answer.
    last: BTreeMap<usize, (Index, usize)>,
}

/// What the final reads show of the keys that have an acknowledged write.
#[derive(Default)]
struct Findings<'w> {
    keys: usize,
    /// The keys that some node with a client never returned.
    unread: usize,
    /// The keys that lack a write, but were not read on every node at the end of the wait.
    undecided: usize,
    /// The keys that certainly lack a write, each with the first such write.
    lost: Vec<(i64, &'w Write)>,
    lost_writes: usize,
}

impl Durability {
    /// A checker for a trial on `nodes` with `concurrency` slots. The empty log describes the
    /// transactions.
    pub fn new(empty: WriteLog, nodes: Vec<NodeId>, concurrency: u32) -> Durability {
        Durability { empty, placement: Placement { nodes, concurrency } }
    }

    fn operation(&self, history: &History, call: Index) -> Result<Operation<Vec<Step>, Answers>, Malformed> {
        match self.empty.has_rows {
            true => rows::operation(history, call),
            false => history.operation(&TransactionVocabulary(self.empty.objects), call),
        }
    }

    /// The writes before the final phase and the reads in one `round` of it; `None` if the time ran out.
    fn collect(
        &self,
        history: &History,
        phase: Index,
        round: Range<Index>,
        budget: &Budget,
    ) -> Result<Option<(WriteLog, Reads)>, Malformed> {
        let (mut writes, mut reads) = (self.empty.clone(), Reads::new());
        for (number, call) in history.invocations().enumerate() {
            if number % 1024 == 0 && budget.is_over() {
                return Ok(None);
            }
            // A bank has other operations beside its write-once keys.
            if history.names()[usize::from(history.name_id(call))].as_ref() != "txn" {
                continue;
            }
            let Operation { op, outcome, done, process, .. } = self.operation(history, call)?;
            if call < phase {
                writes.record(&op, &outcome, call, done);
            } else if let (Outcome::Ok(answers), Some(node)) = (outcome, self.placement.node_of(process))
                && round.contains(&call)
            {
                for (step, answer) in op.iter().zip(answers) {
                    let Step::Read(key) = step else { continue };
                    let of_key = reads.entry(*key).or_default();
                    let known = of_key.answers.iter().position(|known| *known == answer);
                    of_key.last.insert(node, (call, known.unwrap_or(of_key.answers.len())));
                    of_key.answers.extend(known.is_none().then_some(answer));
                }
            }
        }
        Ok(Some((writes, reads)))
    }

    fn findings<'w>(
        &self,
        writes: &'w WriteLog,
        reads: &Reads,
        is_after_wait: impl Fn(Index) -> bool,
    ) -> Findings<'w> {
        let mut found = Findings::default();
        for key in writes.written_keys() {
            found.keys += 1;
            let Some(reads) = reads.get(&key).filter(|reads| reads.last.len() == self.placement.reachable())
            else {
                found.unread += 1;
                continue;
            };
            let answers: Vec<&[i64]> = reads.answers.iter().map(Vec::as_slice).collect();
            let missing = writes.missing(key, &answers);
            let Some(first) = missing.first() else { continue };
            let waited = reads.last.values().filter(|(call, _)| is_after_wait(*call)).count();
            if waited == self.placement.nodes.len() {
                found.lost.push((key, first));
                found.lost_writes += missing.len();
            } else {
                found.undecided += 1;
            }
        }
        found
    }

    /// Why some keys were not checked, if so.
    fn not_checked(&self, found: &Findings<'_>) -> Option<String> {
        let of_all = |keys: usize| format!("{keys} of {}", count(found.keys, "written key"));
        let unread = (found.unread > 0)
            .then(|| format!("not checked (not read on every node): {}", of_all(found.unread)));
        let undecided = (found.undecided > 0).then(|| {
            let why = match self.placement.without_client() {
                Some(nodes) => format!("no client uses {nodes} (raise --concurrency)"),
                None => format!("not every node was read {} s after healing", CONVERGENCE_TIME_MAX.as_secs()),
            };
            format!("acknowledged writes are missing from {}, but {why}", of_all(found.undecided))
        });
        [undecided, unread].into_iter().flatten().reduce(|one, other| format!("{one}; {other}"))
    }

    /// The write, and the last read of its key on each node.
    fn anomaly(
        &self,
        history: &History,
        key: i64,
        write: &Write,
        reads: &KeyReads,
    ) -> Result<Anomaly, Malformed> {
        let value = write.value.expect("an acknowledged write has a value");
        let value = if self.empty.is_delete(value) { "nil".to_owned() } else { value.to_string() };
        let writer = self.operation(history, write.call)?;
        // Pictures cut long texts, so each begins with what matters.
        let text = match (self.empty.objects, write.read.last()) {
            (Objects::Lists, _) => format!("append {value} to {key}"),
            (Objects::Registers, None) => format!("write {value} to {key}"),
            (Objects::Registers, Some(read)) => format!("write {value} to {key} after reading {read}"),
        };
        let (mut operations, mut versions) = (vec![Exhibit::of(&writer, text)], Vec::new());
        for (call, answer) in reads.last.values() {
            let shown = self.shown(&reads.answers[*answer]);
            let text = match self.empty.objects {
                Objects::Lists => format!("read from {key}, without {value}: {shown}"),
                Objects::Registers => format!("read {shown} from {key}"),
            };
            let read = self.operation(history, *call)?;
            operations.push(Exhibit { guilty: true, ..Exhibit::of(&read, text) });
            versions.push(format!("`{shown}`"));
        }
        operations.order_by_key(|exhibit| exhibit.call);
        versions.sort();
        versions.dedup();
        let (wrote, found) = match (self.empty.objects, &versions[..]) {
            (Objects::Lists, _) => ("appended", "a list without it".to_owned()),
            (Objects::Registers, [only]) if only == "`nil`" => ("wrote", format!("the initial value {only}")),
            (Objects::Registers, _) => ("wrote", format!("the older value {}", versions.join(" or "))),
        };
        let sentence = format!(
            "process {} {wrote} `{value}` to key {key} and the commit was acknowledged at {}, but {} s after \
             healing every node still returned {found}",
            writer.process.0,
            span(history.time(writer.done).since(Time::ZERO)),
            CONVERGENCE_TIME_MAX.as_secs(),
        );
        Ok(Anomaly { class: CLASS.into(), key: Some(key.to_string()), sentence, operations, context: vec![] })
    }

    fn shown(&self, answer: &[i64]) -> String {
        let mut values = answer.iter().map(i64::to_string);
        match self.empty.objects {
            Objects::Lists => format!("[{}]", values.collect::<Vec<_>>().join(" ")),
            Objects::Registers => values.next_back().unwrap_or_else(|| "nil".into()),
        }
    }
}

impl Checker for Durability {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        let Some((phase, began)) = final_reads(history) else {
            let why = "the trial ended before its final reads, so durability was not checked";
            return Ok(Verdict::new(NAME, Validity::Unknown, why));
        };
        let reread = fault_log::notes(history).into_iter().find(|note| note.is(NoteKind::Reread));
        let end = reread.as_ref().map_or(Index::MAX, |note| note.index);
        let verdict = self.check_round(history, phase, phase..end, began, budget)?;
        // A write that was still there in the first round may be gone after the final restart.
        match reread.filter(|_| verdict.validity == Validity::Valid) {
            Some(note) => self.check_round(history, phase, end..Index::MAX, note.time, budget),
            None => Ok(verdict),
        }
    }
}

impl Durability {
    /// Checks one `round` of final reads, which `began` at this time.
    fn check_round(
        &self,
        history: &History,
        phase: Index,
        round: Range<Index>,
        began: Time,
        budget: &Budget,
    ) -> Result<Verdict, Malformed> {
        let unknown = |why: &str| Ok(Verdict::new(NAME, Validity::Unknown, why));
        let Some((writes, reads)) = self.collect(history, phase, round, budget)? else {
            return unknown("the time limit was reached (--check-timeout)");
        };
        let mut found =
            self.findings(&writes, &reads, |call| history.time(call) >= began + CONVERGENCE_TIME_MAX);
        if found.keys == 0 {
            return unknown("no write was acknowledged, so durability was not checked");
        }
        found.lost.order_by_key(|(_, write)| write.call);
        let shown = found.lost.iter().take(WITNESSES_MAX);
        let anomalies: Vec<Anomaly> = shown
            .map(|(key, write)| self.anomaly(history, *key, write, &reads[key]))
            .collect::<Result<_, _>>()?;
        let keys = count(found.keys, "written key");
        let (validity, why) = match (anomalies.first(), self.not_checked(&found)) {
            (Some(first), rest) => {
                let rest = rest.map_or_else(String::new, |rest| format!("; {rest}"));
                let lost = found.lost.len();
                (Validity::Invalid, format!("{}; writes were lost on {lost} of {keys}{rest}", first.sentence))
            }
            (None, Some(why)) => (Validity::Unknown, why),
            (None, None) => {
                let nodes = if self.placement.without_client().is_some() { " with a client" } else { "" };
                let limit = match self.empty.objects {
                    Objects::Registers if writes.has_overwrites() => {
                        "; a lost write that was later overwritten would go undetected"
                    }
                    _ => "",
                };
                (Validity::Valid, format!("no lost writes in {keys}, read on every node{nodes}{limit}"))
            }
        };
        let class = (validity == Validity::Invalid).then(|| CLASS.to_owned());
        Ok(Verdict { class, anomalies, ..Verdict::new(NAME, validity, why) }
            .with_figure("keys_written", found.keys)
            .with_figure("keys_not_checked", found.unread + found.undecided)
            .with_figure("keys_lost", found.lost.len())
            .with_figure("writes_lost", found.lost_writes))
    }
}

#[cfg(test)]
mod tests;
