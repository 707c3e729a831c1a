//! Checks the invariants of a consensus protocol from the traces of its nodes, line by line.
//!
//! Pass every line of every node to [`Consensus::observe`]: the lines of one node in their order, those of
//! different nodes in any order. [`Consensus::finish`] returns the violations, each with the two lines that
//! contradict each other. No invariant depends on clocks or on the order of lines of different nodes. **What
//! a trace does not contain is unknown**: a missing field or line is never a violation, and any part of a
//! correct trace is correct.
//!
//! | module | invariant |
//! |---|---|
//! | `election_safety` | a term has at most one leader |
//! | `append_only` | a leader only appends to its log in its term |
//! | `log_matching` | entries with the same index and term are equal, and so are the logs before them |
//! | `leader_completeness` | a committed entry is in the log of every later leader |
//! | `state_machine_safety` | committed entries and states are the same on all nodes |
//! | `one_vote` | a node votes once in a term, also after a restart |
//! | `persistent_state` | after a restart a node has the term, vote and entries that it had confirmed to others |
//! | `durability` | a node acknowledges only durable entries |
//! | `quorums` | leaders are elected and entries committed by majorities, entries in the leader's own term |
//! | `intersection` | quorums intersect, also across changes of membership |
//! | `monotonic` | terms and commit indices do not decrease |
//! | `ballots` | Paxos: a promise never goes back (in Zab too), a ballot has one value, and what is chosen stays |
//! | `broadcast` | Zab: all nodes deliver the same transactions in one order, epoch by epoch |
//! | `quorum_sizes` | Paxos and Zab: the quorums of the two phases are large enough to intersect |
//! | `certificates` | PBFT: a certificate is a quorum, and correct nodes commit the same requests |
//! | `versions` | quorums without a leader: an operation sees the writes before it |
//! | `ranges` | Multi-Raft: a key belongs to one range, and a transaction is in all its ranges or in none |
//!
//! `node_state` is what is known about each node, `log` its log, `by_index` a map for entries, `violation` collects what was found,
//! `docs/reference/trace-format.md` lists the lines that each invariant needs.

mod append_only;
mod ballots;
mod broadcast;
mod by_index;
mod certificates;
mod durability;
mod election_safety;
mod group;
mod intersection;
mod leader_completeness;
mod log;
mod log_matching;
mod monotonic;
mod node_state;
mod one_vote;
mod persistent_state;
mod quorum_sizes;
mod quorums;
mod ranges;
mod state_machine_safety;
mod versions;
mod violation;

use crate::exhibits::count;
use ballots::Ballots;
use broadcast::Broadcast;
use certificates::Certificates;
use elenchus_core::figure;
use elenchus_core::trace::{Line, name};
use elenchus_core::verdict::{Anomaly, Validity, Verdict};
use group::Group;
use node_state::{Location, Registry};
use quorum_sizes::QuorumSizes;
use ranges::Ranges;
use std::collections::BTreeMap;
use versions::Versions;
use violation::Violations;

pub use violation::{CLASSES, Event, Violation};

/// The checker's name in verdicts.
pub const NAME: &str = "consensus";

/// A trace file, as evidence refers to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source(u32);

/// Checks the traces of one cluster. See the module.
#[derive(Debug, Default)]
pub struct Consensus {
    registry: Registry,
    writers: Vec<Writer>,
    groups: BTreeMap<Option<u32>, Group>,
    may_forget: bool,
    violations: Violations,
    ballots: Ballots,
    broadcast: Broadcast,
    quorum_sizes: QuorumSizes,
    certificates: Certificates,
    versions: Versions,
    ranges: Ranges,
}

/// A node as the writer of a trace.
#[derive(Clone, Copy, Debug, Default)]
struct Writer {
    lines: u64,
    has_lied: bool,
}

/// The result of the check.
#[derive(Clone, Debug, PartialEq)]
pub struct Findings {
    /// The violations, the most severe first; of each class only the first few.
    pub violations: Vec<Violation>,
    /// The number of violations of each class.
    pub counts: BTreeMap<&'static str, u64>,
    /// How much was examined.
    pub examined: Examined,
}

/// How much was examined. Where a figure is 0, its invariant was not checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Examined {
    /// Lines of the traces.
    pub lines: u64,
    /// Nodes that wrote lines.
    pub nodes: u64,
    /// Terms that had a leader.
    pub terms: u64,
    /// Leaders whose log was compared with the committed entries.
    pub leaders: u64,
    /// Elections whose votes were counted.
    pub elections: u64,
    /// Advances of a leader's commit index whose acknowledgements were counted.
    pub commits: u64,
    /// Entries that were compared with the same entry of another log or of another time.
    pub entries: u64,
    /// Entries known to be committed.
    pub committed: u64,
    /// States that were compared with another node's.
    pub states: u64,
    /// Votes that were certainly given.
    pub votes: u64,
    /// Acknowledgements that were compared with the durable part of the log.
    pub acknowledgements: u64,
    /// Restarts after which the state was compared with earlier messages.
    pub restarts: u64,
    /// Instances of Paxos for which a value was chosen, deliveries of Zab, and sequence numbers of PBFT.
    pub decisions: u64,
    /// Nodes that lied, and were not checked from then on.
    pub liars: u64,
    /// Quorums of reads and writes that were compared with the write before them.
    pub quorums: u64,
    /// The fewest replicas that a read and the write before it had in common.
    pub common_min: Option<u64>,
    /// Ranges of keys, each with a Raft group.
    pub ranges: u64,
    /// Transactions whose outcomes were compared across ranges.
    pub transactions: u64,
    /// The most commits of other ranges on a node while one range replaced its leader, and that range.
    pub progress_max: Option<(u64, u32)>,
}

impl Consensus {
    /// A check without any lines yet.
    pub fn new() -> Consensus {
        Consensus::default()
    }

    /// Does not report a node that lost data from its disk. For trials that damage disks on purpose.
    #[must_use]
    pub fn with_forgetful_disks(mut self) -> Consensus {
        self.may_forget = true;
        self.ballots.allow_data_loss();
        self
    }

    /// Registers a file name for evidence.
    pub fn source(&mut self, file: &str) -> Source {
        Source(self.registry.file(file))
    }

    /// Checks the next line of a node. Evidence refers to it by its number among the lines of this node.
    pub fn observe(&mut self, line: &Line) {
        self.check_line(line, 0, None);
    }

    /// Checks the next line of a node, which is line `number` (from 1) of a file.
    pub fn observe_at(&mut self, line: &Line, source: Source, number: u64) {
        self.check_line(line, source.0, Some(number));
    }

    fn check_line(&mut self, line: &Line, file: u32, number: Option<u64>) {
        let node = self.registry.intern(&line.node);
        if self.writers.len() <= node {
            self.writers.resize(node + 1, Writer::default());
        }
        let writer = &mut self.writers[node];
        writer.lines += 1;
        writer.has_lied |= line.name == name::LIE;
        // The protocol promises nothing about a liar. The verdict says how many there were.
        if writer.has_lied {
            return;
        }
        let location = Location { node, file, line: number.unwrap_or(writer.lines) };
        // This shortcut only skips checks that the node's previous line has passed with the same state. After a
        // violation it is off, so that repetitions are counted.
        if self.violations.kept.is_empty()
            && line.group.is_none()
            && self.groups.get_mut(&None).is_some_and(|group| {
                group.observe_repetition(line, location, &mut self.registry, &mut self.violations)
            })
        {
            return;
        }
        self.check_invariants(line, location);
    }

    #[inline(never)]
    fn check_invariants(&mut self, line: &Line, location: Location) {
        if let Some(Some(vote)) = &line.vote {
            self.registry.intern(vote);
        }
        if let Some(message) = &line.message {
            self.registry.intern(&message.from);
            self.registry.intern(&message.to);
        }
        let stateless;
        let of_state = if is_about_instance(line) {
            stateless = Line::new(line.name.clone(), line.node.clone());
            &stateless
        } else if precedes_state(line) {
            stateless = Line { term: None, vote: None, commit: None, ..line.clone() };
            &stateless
        } else if line.name == name::APPEND && line.first == Some(0) {
            // Indices start at 1, so the log is unknown from here on. Files with such a line are refused.
            stateless = Line { first: None, ..line.clone() };
            &stateless
        } else {
            line
        };
        let violations = &mut self.violations;
        let group = self.groups.entry(line.group).or_insert_with(|| Group::new(self.may_forget));
        let known = violations.kept.len();
        let mut context = group.observe(of_state, location, &mut self.registry, violations);
        context.line = line;
        if let Some(group) = line.group {
            violations.name_group(group, known);
            self.ranges.observe(group, &context, violations);
        }
        // None of the following invariants reads these names, which most lines have.
        let is_routine = line.name.starts_with("Send")
            || line.name.starts_with("Receive")
            || matches!(&*line.name, name::APPEND | name::PERSIST | name::COMMIT | name::REPLICATE);
        if !is_routine {
            self.ballots.observe(&context, self.broadcast.is_used(), violations);
            self.broadcast.observe(&context, violations);
            self.quorum_sizes.observe(&context);
            self.certificates.observe(&context, violations);
            self.versions.observe(&context, violations);
        }
    }

    /// Whether a violation was found so far. Some are found only by [`Consensus::finish`].
    pub fn is_broken(&self) -> bool {
        !self.violations.kept.is_empty()
    }

    /// The class of the first violation found.
    pub fn first(&self) -> Option<&'static str> {
        self.violations.kept.first().map(|violation| violation.class)
    }

    /// Whether a violation of this class was found so far.
    pub fn has_found(&self, class: &str) -> bool {
        self.violations.counts.contains_key(class)
    }

    /// Runs the checks that need all lines, and returns the result.
    pub fn finish(mut self) -> Findings {
        let writers = || self.writers.iter();
        let mut examined = Examined {
            lines: writers().map(|writer| writer.lines).sum(),
            nodes: writers().filter(|writer| writer.lines > 0).count() as u64,
            liars: writers().filter(|writer| writer.has_lied).count() as u64,
            decisions: (self.ballots.chosen() + self.certificates.committed()) as u64
                + self.broadcast.deliveries(),
            quorums: self.versions.compared,
            common_min: self.versions.common_min,
            ranges: self.groups.keys().flatten().count() as u64,
            transactions: self.ranges.transactions() as u64,
            progress_max: self.ranges.progress_max,
            ..Examined::default()
        };
        for (number, group) in self.groups {
            let known = self.violations.kept.len();
            group.finish(&self.registry, &mut self.violations, &mut examined);
            if let Some(number) = number {
                self.violations.name_group(number, known);
            }
        }
        self.broadcast.finish(&self.registry, &mut self.violations);
        self.quorum_sizes.finish(&self.registry, &mut self.violations);
        self.violations.sort();
        Findings { violations: self.violations.kept, counts: self.violations.counts, examined }
    }
}

impl Findings {
    /// The validity: `unknown` if no node leads in a term on any line, nothing was decided and no states or quorums were compared,
    /// because nothing was examined then.
    pub fn validity(&self) -> Validity {
        let Examined { terms, decisions, states, quorums, .. } = self.examined;
        match (self.violations.is_empty(), terms + decisions + states + quorums) {
            (false, _) => Validity::Invalid,
            (true, 0) => Validity::Unknown,
            (true, _) => Validity::Valid,
        }
    }

    /// The result as a checker's verdict.
    pub fn verdict(&self) -> Verdict {
        let mut verdict = Verdict::new(NAME, self.validity(), self.why() + &self.remarks());
        verdict.class = self.violations.first().map(|violation| violation.class.into());
        verdict.anomalies = self.violations.iter().map(anomaly).collect();
        for (name, figure) in self.examined.figures() {
            verdict = verdict.with_figure(name, figure);
        }
        let Examined { liars, quorums, ranges, transactions, .. } = self.examined;
        let of_some_protocols =
            [("liars", liars), ("quorums", quorums), ("ranges", ranges), ("transactions", transactions)];
        for (name, figure) in of_some_protocols.into_iter().filter(|(_, figure)| *figure > 0) {
            verdict = verdict.with_figure(name, figure);
        }
        for (class, count) in &self.counts {
            verdict = verdict.with_figure(class, *count);
        }
        verdict
    }

    /// What the traces of some protocols show besides.
    fn remarks(&self) -> String {
        let Examined { liars, common_min, ranges, progress_max, .. } = self.examined;
        let mut remarks = Vec::new();
        if liars > 0 {
            remarks.push(format!(
                "; {} lied, and only the other nodes were checked",
                count(liars as usize, "node")
            ));
        }
        if self.violations.is_empty() {
            remarks.extend(common_min.map(|least| {
                match least {
                    0 => {
                        "; some reads shared no replica with the preceding write and could miss it: W + R ≤ \
                    N, or other nodes stood in for replicas"
                            .to_owned()
                    }
                    _ => format!(
                        "; every read shared at least {} with the preceding write",
                        count(least as usize, "replica")
                    ),
                }
            }));
            remarks.extend((ranges > 0).then(|| format!(" in {}", count(ranges as usize, "range"))));
            remarks.extend(progress_max.map(|(commits, range)| {
                format!(
                    "; while range {range} changed its leader, the other ranges made at least {}",
                    count(commits as usize, "commit")
                )
            }));
        }
        remarks.concat()
    }

    fn why(&self) -> String {
        let Examined { lines, nodes, terms, committed, decisions, states, .. } = self.examined;
        match self.violations.first() {
            Some(first) => {
                let all = self.counts.iter().map(|(class, count)| format!("{count} {class}"));
                format!("{} (total: {})", first.sentence, all.collect::<Vec<_>>().join(", "))
            }
            None if lines == 0 => "the traces are empty, so nothing was checked".into(),
            None if self.examined.quorums > 0 => format!(
                "no invariant was violated: {} quorums compared with the preceding write, {lines} trace \
                 lines from {nodes} nodes",
                self.examined.quorums
            ),
            None if decisions > 0 => {
                let leaders = match terms {
                    0 => String::new(),
                    terms => format!("{} with a leader, ", count(terms as usize, "term")),
                };
                format!(
                    "no invariant was violated: {leaders}{decisions} decisions, {lines} trace lines from \
                     {nodes} nodes"
                )
            }
            None if terms == 0 && states > 0 => {
                format!(
                    "no invariant was violated: {states} states compared, {lines} trace lines from \
                     {nodes} nodes"
                )
            }
            None if terms == 0 => {
                format!("no node is leader in any of the {lines} trace lines, so nothing was checked")
            }
            None if committed == 0 => {
                format!(
                    "{} with a leader, {lines} trace lines from {nodes} nodes; the traces contain no \
                     committed entries",
                    count(terms as usize, "term")
                )
            }
            None => format!(
                "no invariant was violated: {} with a leader, {committed} committed entries, {lines} \
                 trace lines from {nodes} nodes",
                count(terms as usize, "term")
            ),
        }
    }
}

impl Examined {
    /// The figures with their names in a verdict.
    pub fn figures(&self) -> [(&'static str, u64); 13] {
        [
            ("lines", self.lines),
            ("nodes", self.nodes),
            (figure::TERMS.name(), self.terms),
            ("leaders", self.leaders),
            ("elections", self.elections),
            ("commits", self.commits),
            ("entries", self.entries),
            ("committed", self.committed),
            ("states", self.states),
            ("votes", self.votes),
            ("acknowledgements", self.acknowledgements),
            ("restarts", self.restarts),
            ("decisions", self.decisions),
        ]
    }
}

/// Whether the node wrote this line before it loaded its term, vote and commit index, so that they are
/// unknown.
///
/// etcd does so for `InitState` and the `ApplyConfChange` after it: both contain term 0, and the index of the
/// latest snapshot as the commit index. Taken literally, that entry would be committed before term 1, and
/// every leader that was elected before the entry existed would lack it. No other line has this form, because
/// nothing is committed in term 0. A node that counts its starts (`boot`) writes what it found on its disk,
/// so that its term 0 is a fact.
fn precedes_state(line: &Line) -> bool {
    line.term == Some(0) && line.commit.is_some_and(|commit| commit > 0) && line.boot.is_none()
}

/// Whether the term of this line is that of a ballot, transaction, certificate or version, and not of the node.
fn is_about_instance(line: &Line) -> bool {
    matches!(
        &*line.name,
        name::PROMISE
            | name::PROPOSE
            | name::ACCEPT
            | name::CHOOSE
            | name::BROADCAST
            | name::DELIVER
            | name::PREPARED
            | name::COMMITTED
            | name::READ_QUORUM
            | name::WRITE_QUORUM
    )
}

fn anomaly(violation: &Violation) -> Anomaly {
    Anomaly {
        class: violation.class.into(),
        key: None,
        sentence: violation.sentence.clone(),
        operations: Vec::new(),
        context: Vec::new(),
    }
}
