//! What is known about each node at a line of its trace, shared by all invariants.
//!
//! An `InitState` line marks a start of the node. Volatile state is reset there. What the file of a node does
//! not contain is unknown, and never a violation.

use crate::consensus::log::Log;
use elenchus_core::trace::{Config, Line, Node, Role, name};
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

/// A node, numbered in the order of first mention.
pub(super) type NodeId = usize;

/// The location of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Location {
    pub node: NodeId,
    /// The number of the file plus one; 0 if the file is not known.
    pub file: u32,
    /// The line in the file, or without a file among the lines of the node; from 1.
    pub line: u64,
}

/// The members of the cluster in force: voters, and the outgoing voters of a joint configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Membership {
    pub voters: Vec<NodeId>,
    pub outgoing: Vec<NodeId>,
}

impl Membership {
    /// Whether the nodes that agree are a majority of each set of voters.
    pub fn has_quorum(&self, agrees: impl Fn(NodeId) -> bool) -> bool {
        [&self.voters, &self.outgoing].into_iter().all(|voters| {
            let yes = voters.iter().filter(|voter| agrees(**voter)).count();
            voters.is_empty() || yes > voters.len() / 2
        })
    }
}

/// What is known about a node.
#[derive(Debug, Default)]
pub(super) struct NodeState {
    /// The number of its starts in the trace.
    pub starts: u64,
    /// Whether it counts its starts (`boot`). In the trace of such a node, state that a `Send` line confirms
    /// is durable before that line.
    pub counts_starts: bool,
    /// Whether the trace contains anything that it received since its start.
    pub logs_receives: bool,
    /// Whether the trace contains anything that became durable since its start.
    pub logs_persists: bool,
    pub role: Option<Role>,
    pub term: Option<u64>,
    pub commit: Option<u64>,
    pub log: Option<Log>,
    /// The index up to which its log is known to be durable since its start.
    pub durable: Option<u64>,
    pub config: Option<Rc<Membership>>,
    /// The last index of its log when the configuration came into force: the entry of the configuration is
    /// not after it.
    pub config_bound: Option<u64>,
    /// The vote and the last index in its last line, if that line has the whole state and does not replace the log.
    stated: Option<(Option<Node>, u64)>,
}

/// The state of the node before a line.
#[derive(Clone, Debug)]
pub(super) struct Before {
    pub term: Option<u64>,
    pub commit: Option<u64>,
    /// The previous configuration, if the line changes it.
    pub config: Option<Rc<Membership>>,
}

/// A line with the state of its node before and after it.
pub(super) struct LineContext<'a> {
    pub line: &'a Line,
    pub location: Location,
    pub node: NodeId,
    pub before: Before,
    pub now: &'a NodeState,
    pub registry: &'a Registry,
}

impl LineContext<'_> {
    /// The term in which the node leads at this line, if it does.
    pub fn leading_term(&self) -> Option<u64> {
        self.line.term.filter(|_| self.now.role == Some(Role::Leader))
    }

    /// Whether a step of the node begins here: the lines before it belong to earlier steps.
    pub(crate) fn begins_step(&self) -> bool {
        let name = &*self.line.name;
        name.starts_with("Receive") || name == name::PERSIST || name == name::INIT_STATE
    }

    /// Sender, receiver, term and index of a positive answer to entries, if this line is about one.
    pub(crate) fn acknowledgement(&self, name: &str) -> Option<(&Node, &Node, u64, u64)> {
        let message = self.line.message.as_deref().filter(|_| self.line.name == name)?;
        let entries = message.kind.as_deref().is_none_or(|kind| kind == "MsgAppResp");
        let positive = message.reject == Some(false) && entries;
        positive.then_some((&message.from, &message.to, message.term?, message.index?))
    }

    /// Sender, receiver and term of a granted vote, if this line is about one.
    pub(crate) fn granted_vote(&self, name: &str) -> Option<(&Node, &Node, u64)> {
        let message = self.line.message.as_deref().filter(|_| self.line.name == name)?;
        let vote = message.kind.as_deref().is_none_or(|kind| kind == "MsgVoteResp");
        (message.reject == Some(false) && vote).then_some((&message.from, &message.to, message.term?))
    }
}

impl NodeState {
    /// The state as the next line finds it.
    pub fn as_before(&self) -> Before {
        Before { term: self.term, commit: self.commit, config: None }
    }

    /// Whether a line about entries or heartbeats says the same of the node as its last line.
    pub fn is_repeated_by(&self, line: &Line) -> bool {
        let is_known = match &*line.name {
            name::SEND_APPEND_ENTRIES_REQUEST | name::SEND_APPEND_ENTRIES_RESPONSE => true,
            name::RECEIVE_APPEND_ENTRIES_REQUEST | name::RECEIVE_APPEND_ENTRIES_RESPONSE => {
                self.logs_receives
            }
            _ => false,
        };
        is_known
            && (line.role, line.term, line.commit) == (self.role, self.term, self.commit)
            && line.config.is_none()
            && self
                .stated
                .as_ref()
                .is_some_and(|(vote, last)| line.vote.as_ref() == Some(vote) && line.log == Some(*last))
    }

    /// Updates the state with a line; returns the state before it.
    pub fn update(&mut self, line: &Line, registry: &mut Registry) -> Before {
        if line.name == name::INIT_STATE {
            let starts = self.starts + 1;
            *self = NodeState { starts, counts_starts: line.boot.is_some(), ..NodeState::default() };
        }
        let mut before = self.as_before();
        self.role = line.role.or(match &*line.name {
            name::BECOME_LEADER => Some(Role::Leader),
            name::BECOME_CANDIDATE => Some(Role::Candidate),
            name::BECOME_PRE_CANDIDATE => Some(Role::PreCandidate),
            name::BECOME_FOLLOWER | name::INIT_STATE => Some(Role::Follower),
            _ => None,
        });
        self.term = line.term.or(self.term);
        self.commit = line.commit.or(self.commit);
        self.logs_receives |= line.name.starts_with("Receive");
        let is_whole = line.term.and(line.commit).is_some()
            && !matches!(&*line.name, name::INIT_STATE | name::INSTALL_SNAPSHOT);
        self.stated = line.vote.clone().zip(line.log).filter(|_| is_whole);
        self.update_log(line);
        if let Some(config) = &line.config {
            let membership = registry.membership(config);
            let differs = self.config.as_deref() != Some(&membership);
            if differs {
                before.config = self.config.replace(Rc::new(membership));
            }
            // An equal configuration that is applied again also counts as a new one: others may have been in
            // force between the two.
            if differs || matches!(&*line.name, name::APPLY_CONF_CHANGE | name::CHANGE_CONF) {
                self.config_bound = line.index.or(line.log);
            }
        }
        before
    }

    /// Updates the log and its durable part with a line.
    fn update_log(&mut self, line: &Line) {
        match &*line.name {
            name::INIT_STATE => {
                self.log = line.base.map(|base| {
                    let mut log = Log::after(base);
                    log.replace(base.index.saturating_add(1), &line.entries);
                    log
                });
                self.durable = line.log.filter(|_| self.counts_starts);
            }
            name::APPEND => match line.first {
                Some(first) => {
                    let log = self.log.get_or_insert_with(|| Log::unknown_before(first));
                    log.replace(first, &line.entries);
                    self.durable = self.durable.map(|durable| durable.min(first.saturating_sub(1)));
                }
                None => self.log = None,
            },
            name::INSTALL_SNAPSHOT => {
                self.log = line.base.map(Log::after);
                // Entries that were durable and are now covered may still be acknowledged by messages that
                // wait for the disk.
                let covered = line.base.map(|base| base.index.saturating_sub(1));
                self.durable = self.durable.and(covered);
            }
            name::PERSIST => {
                self.logs_persists = true;
                self.durable = self.durable.map(|durable| durable.max(line.index.unwrap_or(0)));
            }
            _ => {}
        }
        // If the trace lacks changes of the log, the log is unknown.
        if self.log.as_ref().zip(line.log).is_some_and(|(log, last)| log.last() != last) {
            let is_complete = matches!(&*line.name, name::INSTALL_SNAPSHOT | name::INIT_STATE);
            self.log = self.log.take().filter(|_| is_complete);
        }
    }
}

/// The numbers of nodes and files.
#[derive(Debug, Default)]
pub(super) struct Registry {
    numbers: HashMap<Node, NodeId>,
    /// The same for nodes with small numbers, which most clusters use.
    small: Vec<Option<NodeId>>,
    nodes: Vec<Node>,
    files: Vec<String>,
    by_file: BTreeMap<String, u32>,
}

impl Registry {
    /// The number of a node; a new one if it was not mentioned before.
    #[inline]
    pub(crate) fn intern(&mut self, node: &Node) -> NodeId {
        let known = self.lookup(node);
        if known == NodeId::MAX { self.add(node) } else { known }
    }

    #[cold]
    fn add(&mut self, node: &Node) -> NodeId {
        let number = self.nodes.len();
        self.nodes.push(node.clone());
        match small(node) {
            Some(place) => {
                self.small.resize(self.small.len().max(place + 1), None);
                self.small[place] = Some(number);
            }
            None => {
                self.numbers.insert(node.clone(), number);
            }
        }
        number
    }

    /// The number of a node that was mentioned before; otherwise `NodeId::MAX`.
    #[inline]
    pub fn lookup(&self, node: &Node) -> NodeId {
        let number = match small(node) {
            Some(place) => self.small.get(place).copied().flatten(),
            None => self.lookup_by_hash(node),
        };
        number.unwrap_or(NodeId::MAX)
    }

    #[inline(never)]
    fn lookup_by_hash(&self, node: &Node) -> Option<NodeId> {
        self.numbers.get(node).copied()
    }

    /// The node with this number.
    pub fn node(&self, number: NodeId) -> Node {
        self.nodes[number].clone()
    }

    /// The value for a file in a [`Location`].
    pub fn file(&mut self, name: &str) -> u32 {
        if let Some(mark) = self.by_file.get(name) {
            return *mark;
        }
        self.files.push(name.to_owned());
        let mark = self.files.len() as u32;
        self.by_file.insert(name.to_owned(), mark);
        mark
    }

    /// `line 12 of n1.jsonl`.
    pub fn describe(&self, location: Location) -> String {
        match location.file.checked_sub(1) {
            Some(file) => format!("line {} of {}", location.line, self.files[file as usize]),
            None => format!("line {} of node {}", location.line, self.nodes[location.node]),
        }
    }

    /// The name of the file that contains a line, if it is known.
    pub(crate) fn file_of(&self, location: Location) -> Option<&str> {
        location.file.checked_sub(1).map(|file| &*self.files[file as usize])
    }

    /// `node 1`.
    pub fn name(&self, number: NodeId) -> String {
        format!("node {}", self.nodes[number])
    }

    /// `node 1 (line 12 of n1.jsonl)`.
    pub(crate) fn cite(&self, location: Location) -> String {
        format!("{} ({})", self.name(location.node), self.describe(location))
    }

    /// `1, 3`.
    pub fn names(&self, numbers: &[NodeId]) -> String {
        let mut names: Vec<&Node> = numbers.iter().map(|number| &self.nodes[*number]).collect();
        names.sort();
        names.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    }

    fn membership(&mut self, config: &Config) -> Membership {
        let mut numbers = |nodes: &[Node]| nodes.iter().map(|node| self.intern(node)).collect::<Vec<_>>();
        Membership { voters: numbers(&config.voters), outgoing: numbers(&config.outgoing) }
    }
}

/// The index of a node with a small number. The bound only chooses between two maps.
fn small(node: &Node) -> Option<usize> {
    match node {
        Node::Number(number) if *number < 64 => usize::try_from(*number).ok(),
        _ => None,
    }
}
