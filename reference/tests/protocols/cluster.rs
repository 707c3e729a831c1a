//! A cluster in which the test decides the fate of every message, timer and sync.

use crate::Setup;
use elenchus_checkers::consensus::{Consensus, Findings};
use elenchus_core::trace::name;
use elenchus_reference::protocol::{Connection, Input, Output, Peer, Replica, Status, SyncId, Tick};
use elenchus_reference::timers::Timers;
use elenchus_reference::wire::{Answer, Command, Datum, ToClient, ToNode};
use std::collections::BTreeMap;

type Files = BTreeMap<String, Vec<u8>>;

/// A message between two nodes.
#[derive(Clone)]
pub struct Message {
    pub from: usize,
    pub to: usize,
    /// Its `type` in the trace.
    pub kind: String,
    bytes: Vec<u8>,
}

impl Message {
    pub fn involves(&self, node: usize) -> bool {
        self.from == node || self.to == node
    }
}

/// A node, with its disk and the session of its client.
pub struct Member {
    /// While this is set, none of its timers fires.
    pub holds_timers: bool,
    /// While this is set, none of its syncs completes.
    pub holds_syncs: bool,
    pub session: Option<u64>,
    replica: Box<dyn Replica>,
    timers: Timers,
    syncs: Vec<SyncId>,
    written: Files,
    durable: Files,
}

pub struct Cluster {
    pub members: Vec<Member>,
    /// The messages that arrive in the next millisecond, if the network lets them.
    pub in_flight: Vec<Message>,
    /// The messages that it did not let through. A test may send them on later.
    pub held: Vec<Message>,
    pub answers: BTreeMap<u64, Answer>,
    setup: Setup,
    now_ms: u64,
    requests: u64,
    checker: Consensus,
}

impl Cluster {
    /// A cluster whose nodes have started, but have received nothing.
    pub fn new(setup: Setup) -> Cluster {
        let member = |me| Member {
            holds_timers: false,
            holds_syncs: false,
            session: None,
            replica: setup.replica(Peer(me)),
            timers: Timers::default(),
            syncs: Vec::new(),
            written: Files::new(),
            durable: Files::new(),
        };
        let mut cluster = Cluster {
            members: (0..setup.nodes).map(member).collect(),
            in_flight: Vec::new(),
            held: Vec::new(),
            answers: BTreeMap::new(),
            setup,
            now_ms: 0,
            requests: 0,
            checker: Consensus::new(),
        };
        cluster.nodes().for_each(|node| cluster.restart(node));
        cluster
    }

    /// A cluster with a leader, which is returned, and with a session on each node.
    pub fn running(setup: Setup) -> (Cluster, usize) {
        let mut cluster = Cluster::new(setup);
        cluster.run(4_000, |_| true);
        cluster.nodes().for_each(|node| cluster.register(node));
        cluster.run(50, |_| true);
        let leader = cluster.nodes().find(|node| cluster.leads(*node)).expect("a leader");
        (cluster, leader)
    }

    pub fn nodes(&self) -> std::ops::Range<usize> {
        0..self.members.len()
    }

    /// All nodes but one.
    pub fn others<const N: usize>(&self, node: usize) -> [usize; N] {
        let others: Vec<usize> = self.nodes().filter(|other| *other != node).collect();
        others.try_into().expect("the cluster has N + 1 nodes")
    }

    pub fn status(&self, node: usize) -> Status {
        self.members[node].replica.status()
    }

    pub fn leads(&self, node: usize) -> bool {
        self.status(node).role == "leader"
    }

    /// The node loses power, and starts again with what was synced.
    pub fn restart(&mut self, node: usize) {
        let member = &mut self.members[node];
        member.replica = self.setup.replica(Peer(node as u16));
        (member.timers, member.syncs) = Default::default();
        member.written = member.durable.clone();
        let files = member.durable.clone().into_iter().collect();
        self.step(node, Input::Restart { files });
        self.complete_syncs(node);
    }

    /// Lets time pass. Messages arrive if `passes` says so, and are held otherwise.
    pub fn run(&mut self, ms: u64, mut passes: impl FnMut(&Message) -> bool) {
        for _ in 0..ms {
            self.now_ms += 1;
            for message in std::mem::take(&mut self.in_flight) {
                if passes(&message) {
                    let from = Peer(message.from as u16);
                    self.step(message.to, Input::Message { from, bytes: message.bytes });
                } else {
                    self.held.push(message);
                }
            }
            for node in self.nodes() {
                let (now, member) = (self.now(), &mut self.members[node]);
                if !member.holds_timers
                    && let Some(timer) = member.timers.take_due(now)
                {
                    self.step(node, Input::Timer(timer));
                }
                self.complete_syncs(node);
            }
        }
    }

    /// As [`Cluster::run`], until `find` returns something.
    #[track_caller]
    pub fn run_until<T>(
        &mut self,
        passes: impl Fn(&Message) -> bool,
        find: impl Fn(&Cluster) -> Option<T>,
    ) -> T {
        for _ in 0..20_000 {
            if let Some(found) = find(self) {
                return found;
            }
            self.run(1, &passes);
        }
        panic!("the script is stuck");
    }

    /// The first held message of this kind.
    pub fn first_held(&self, kind: &str) -> Option<Message> {
        self.held.iter().find(|message| message.kind == kind).cloned()
    }

    pub fn register(&mut self, node: usize) {
        self.request(node, |id| ToNode::Register { id });
    }

    /// Sends a write in the session of the node, and returns the number of the request.
    pub fn write(&mut self, node: usize, command: Command) -> u64 {
        let session = self.members[node].session.expect("the node has a session");
        self.request(node, |id| ToNode::Write { id, session, number: id, commands: vec![command] })
    }

    pub fn put(&mut self, node: usize, key: &str, value: i64) -> u64 {
        self.write(node, Command::Put { key: key.into(), value: Datum::Int(value) })
    }

    pub fn is_done(&self, request: u64) -> bool {
        matches!(self.answers.get(&request), Some(Answer::Done { .. }))
    }

    /// Heals the network, and returns the different values that linearizable reads of all nodes see.
    pub fn final_values(&mut self, key: &str) -> Vec<Option<Datum>> {
        self.run(10_000, |_| true);
        let mut values = Vec::new();
        for node in self.nodes() {
            let commands = vec![Command::Get { key: key.into() }];
            let read = self.request(node, |id| ToNode::Read { id, commands });
            match self.run_until(|_| true, |cluster| cluster.answers.get(&read).cloned()) {
                Answer::Done { results } => values.extend(results),
                other => panic!("node {node} answered {other:?}"),
            }
        }
        values.sort();
        values.dedup();
        values
    }

    /// What the invariants say about the traces of all nodes.
    pub fn findings(self) -> Findings {
        self.checker.finish()
    }

    fn now(&self) -> Tick {
        Tick(self.now_ms * 1_000_000)
    }

    fn request(&mut self, node: usize, request: impl FnOnce(u64) -> ToNode) -> u64 {
        self.requests += 1;
        let bytes = serde_json::to_vec(&request(self.requests)).expect("plain data");
        self.step(node, Input::Request { connection: Connection(1), bytes });
        self.requests
    }

    fn complete_syncs(&mut self, node: usize) {
        while let member = &mut self.members[node]
            && !member.holds_syncs
            && let Some(id) = member.syncs.pop()
        {
            member.durable = member.written.clone();
            self.step(node, Input::Synced(id));
        }
    }

    fn step(&mut self, node: usize, input: Input) {
        let (now, mut outputs, mut kind) = (self.now(), Vec::new(), String::new());
        let member = &mut self.members[node];
        member.replica.step(now, input, &mut outputs);
        for output in outputs {
            match output {
                Output::Trace(line) => {
                    self.checker.observe(&line);
                    if line.name == name::SEND_MESSAGE {
                        kind = line.message.and_then(|message| message.kind).unwrap_or_default().into();
                    }
                }
                Output::Send { to, bytes } => {
                    let kind = std::mem::take(&mut kind);
                    self.in_flight.push(Message { from: node, to: to.0.into(), kind, bytes });
                }
                Output::Reply { bytes, .. } => {
                    let ToClient { id, answer } = serde_json::from_slice(&bytes).expect("an answer");
                    match answer {
                        Answer::Session { session } => member.session = Some(session),
                        Answer::NoSession => member.session = None,
                        answer => drop(self.answers.insert(id, answer)),
                    }
                }
                Output::SetTimer { timer, at } => member.timers.set(timer, at),
                Output::Sync { id, .. } => member.syncs.push(id),
                Output::Write { file, offset, bytes } => {
                    let file = member.written.entry(file).or_default();
                    file.truncate(offset as usize);
                    file.extend(bytes);
                }
                Output::Truncate { file, length } => {
                    member.written.entry(file).or_default().truncate(length as usize);
                }
                Output::Rename { from, to } => {
                    let bytes = member.written.remove(&from).expect("it was written");
                    member.written.insert(to, bytes);
                    member.durable = member.written.clone();
                }
                Output::Remove { file } => drop(member.written.remove(&file)),
                Output::Halt(why) => panic!("node {node} halted with seed {}: {why}", self.setup.seed),
            }
        }
    }
}
