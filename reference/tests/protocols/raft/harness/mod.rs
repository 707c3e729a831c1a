//! A cluster in memory: network, disks, clocks and clients, all driven by one seed, and the invariants that
//! must always hold.
//!
//! Time is simulated, so nothing here waits. Every random choice comes from one generator: the same seed
//! gives the same run.

pub mod clients;
pub mod disk;
pub mod invariants;
pub mod reconfiguration;

use std::collections::{BTreeMap, BTreeSet};

use elenchus_core::random::{Rng, Seed};
use elenchus_core::trace::Line;
use elenchus_reference::bug::Bugs;
use elenchus_reference::clock::{Clock, Skew};
use elenchus_reference::protocol::{Connection, Input, Output, Peer, Replica, SyncId, Tick, Timer};
use elenchus_reference::raft::Raft;
use elenchus_reference::raft::entry::EntryId;
use elenchus_reference::raft::membership::Membership;
use elenchus_reference::replica::{Config, RaftReplica, Reads, Trace};
use elenchus_reference::wal;

use clients::Clients;
use disk::Disk;
use invariants::Invariants;
use reconfiguration::Reconfiguration;

/// A millisecond, in nanoseconds.
pub const MS: u64 = 1_000_000;
/// The reading of a correct clock at the beginning. It is large, so that clocks can jump back.
pub const EPOCH: i64 = 1_000_000 * MS as i64;

/// The kinds and rates of faults.
#[derive(Clone, Copy, Debug)]
pub struct FaultRates {
    /// Lost messages per 1000.
    pub lost: u64,
    /// Duplicated messages per 1000.
    pub duplicated: u64,
    /// Very late messages per 1000.
    pub late: u64,
    /// The mean time between two faults.
    pub fault_interval_ms: u64,
    /// The longest delay of a message that is not very late.
    pub latency_ms: u64,
    /// Whether clocks jump.
    pub clock_jumps: bool,
    /// The largest drift of clocks that do not jump, in parts per million.
    pub drift_ppm: u64,
    /// Whether membership and leader are changed on request.
    pub membership_changes: bool,
}

/// A future event.
#[derive(Clone, Debug)]
enum Pending {
    Message { from: Peer, to: Peer, bytes: Vec<u8> },
    Request { to: Peer, incarnation: u64, connection: Connection, bytes: Vec<u8> },
    Reply { client: usize, bytes: Vec<u8> },
    Synced { node: Peer, incarnation: u64, id: SyncId },
    Timer { node: Peer, setting: u64 },
    Client { client: usize },
    Fault,
    Reconfiguration,
    Restart { node: Peer },
    CrashRepeatedly { node: Peer, times: u64 },
    Heal { cut: u64 },
    HealAfterElection { cut: u64, deposed: Peer },
}

impl Pending {
    /// The node that must not be paused for this event.
    fn node(&self) -> Option<Peer> {
        match self {
            Pending::Message { to, .. } | Pending::Request { to, .. } => Some(*to),
            Pending::Synced { node, .. } | Pending::Timer { node, .. } => Some(*node),
            _ => None,
        }
    }
}

struct Node {
    replica: Option<RaftReplica>,
    disk: Disk,
    clock: Clock,
    /// The deadline of its timer, and the number of that setting.
    timer: Option<(Tick, u64)>,
    /// The number of starts; events of earlier processes are dropped.
    incarnation: u64,
    /// The time until which it is paused; its events are postponed.
    paused_until: u64,
}

impl Node {
    /// Whether `entry`, or a snapshot that covers it, would survive a power failure.
    fn holds(&self, entry: EntryId) -> bool {
        if let Some(replica) = &self.replica {
            let (log, durable) = (replica.raft().log(), replica.raft().durable());
            return durable >= entry.index
                && (log.base().index > entry.index || log.term_at(entry.index) == Some(entry.term));
        }
        let Ok(Some(found)) = wal::recover(&self.disk.durable(), Bugs::NONE) else { return false };
        let base = found.snapshot.as_ref().map_or(0, |snapshot| snapshot.last.index.0);
        match entry.index.0.checked_sub(base + 1) {
            Some(offset) => found.entries.get(offset as usize).is_some_and(|held| held.term == entry.term),
            None => true,
        }
    }
}

/// The state of one run.
pub struct World {
    pub now: u64,
    rng: Rng,
    sequence: u64,
    pending: BTreeMap<(u64, u64), Pending>,
    nodes: Vec<Node>,
    /// Blocked links: sender, receiver and number of the partition.
    cut: BTreeSet<(Peer, Peer, u64)>,
    cuts: u64,
    rates: FaultRates,
    faults_enabled: bool,
    pub clients: Clients,
    pub invariants: Invariants,
    pub reconfiguration: Reconfiguration,
    config: Config,
    pub steps: u64,
    /// Whether violations are checked elsewhere and must not panic here.
    pub ignore_violations: bool,
    /// The trace, each line with the time in milliseconds.
    pub trace: Vec<(u64, Line)>,
}

impl World {
    pub fn new(seed: Seed, peers: u16, bugs: Bugs, rates: FaultRates) -> World {
        World::with_trace(Trace::Roles, Reads::ReadIndex, seed, peers, bugs, rates)
    }

    /// Like [`World::new`], with a trace level and a kind of reads.
    pub fn with_trace(
        trace: Trace,
        reads: Reads,
        seed: Seed,
        peers: u16,
        bugs: Bugs,
        rates: FaultRates,
    ) -> World {
        // Vary the length of logs and the number of chunks of a snapshot.
        let mut draw = seed.stream("config").rng();
        let mut one_of = |choices: [u64; 2]| choices[draw.below(2) as usize];
        let config = Config {
            reads,
            snapshot_every: one_of([5, 40]),
            trailing: one_of([0, 10]),
            chunk_bytes: one_of([200, 8_000]) as usize,
            bugs,
            trace,
            ..Config::new(Peer(0), peers, seed)
        };
        let mut clock = Clock::new();
        clock.set(Skew { offset_ns: EPOCH, ..Skew::default() }, 0);
        let node = |_| Node {
            replica: None,
            disk: Disk::default(),
            clock: clock.clone(),
            timer: None,
            incarnation: 0,
            paused_until: 0,
        };
        let mut world = World {
            now: 0,
            rng: seed.stream("world").rng(),
            sequence: 0,
            pending: BTreeMap::new(),
            nodes: (0..peers).map(node).collect(),
            cut: BTreeSet::new(),
            cuts: 0,
            rates,
            faults_enabled: true,
            clients: Clients::new(6, peers, seed),
            invariants: Invariants::default(),
            reconfiguration: Reconfiguration::default(),
            config,
            steps: 0,
            ignore_violations: false,
            trace: Vec::new(),
        };
        (0..peers).for_each(|node| world.start(Peer(node)));
        (0..world.clients.count()).for_each(|client| world.schedule(0, Pending::Client { client }));
        world.schedule(500 * MS, Pending::Fault);
        if rates.membership_changes {
            world.schedule(500 * MS, Pending::Reconfiguration);
        }
        world
    }

    /// Runs for `ms` with faults, then heals everything.
    pub fn run(&mut self, ms: u64) {
        self.run_until(self.now + ms * MS);
        self.faults_enabled = false;
        self.heal();
        for node in self.peers() {
            if self.nodes[usize::from(node.0)].replica.is_none() {
                self.start(node);
            }
        }
    }

    pub fn run_until(&mut self, end: u64) {
        while let Some(entry) = self.pending.first_entry().filter(|entry| entry.key().0 <= end) {
            let ((at, _), pending) = entry.remove_entry();
            self.now = at;
            match pending.node().map(|node| self.nodes[usize::from(node.0)].paused_until) {
                Some(until) if until > at => self.schedule(until - at, pending),
                _ => self.handle(pending),
            }
        }
        self.now = end;
    }

    pub fn peers(&self) -> impl Iterator<Item = Peer> + use<> {
        (0..self.nodes.len() as u16).map(Peer)
    }

    pub fn replica(&self, node: Peer) -> Option<&RaftReplica> {
        self.nodes[usize::from(node.0)].replica.as_ref()
    }

    pub fn leader(&self) -> Option<Peer> {
        let leads = |node: &Peer| self.replica(*node).filter(|replica| replica.raft().is_leader());
        self.peers()
            .filter(|node| leads(node).is_some())
            .max_by_key(|node| leads(node).map(|r| r.raft().term()))
    }

    /// Blocks all links between `side` and the other nodes.
    pub fn partition(&mut self, side: &BTreeSet<Peer>) {
        for from in self.peers() {
            for to in self.peers() {
                if side.contains(&from) != side.contains(&to) {
                    self.cut.insert((from, to, self.cuts));
                }
            }
        }
    }

    pub fn heal(&mut self) {
        self.cut.clear();
        self.nodes.iter_mut().for_each(|node| node.paused_until = 0);
        for node in self.peers() {
            if self.rates.clock_jumps {
                self.set_clock(node, EPOCH);
            } else {
                self.set_rate(node, 0);
            }
        }
    }

    /// Ends a node; with `power`, writes that were not synced are lost.
    pub fn crash(&mut self, node: Peer, power: bool) {
        let state = &mut self.nodes[usize::from(node.0)];
        state.replica = None;
        state.timer = None;
        state.paused_until = 0;
        if power {
            state.disk.lose_power(&mut self.rng);
        }
    }

    pub fn start(&mut self, node: Peer) {
        let state = &mut self.nodes[usize::from(node.0)];
        state.incarnation += 1;
        state.replica = Some(RaftReplica::new(Config { me: node, ..self.config.clone() }));
        let files = state.disk.files();
        self.invariants.restarted(node);
        self.step(node, Input::Restart { files });
    }

    pub fn set_clock(&mut self, node: Peer, offset_ns: i64) {
        self.set_skew(node, Skew { offset_ns, ..Skew::default() });
    }

    /// Changes the rate of a clock without a jump.
    fn set_rate(&mut self, node: Peer, rate_ppm: i64) {
        let offset_ns = self.offset(node);
        self.set_skew(node, Skew { offset_ns, rate_ppm, ..Skew::default() });
    }

    fn offset(&self, node: Peer) -> i64 {
        self.nodes[usize::from(node.0)].clock.offset(self.now)
    }

    fn set_skew(&mut self, node: Peer, skew: Skew) {
        let state = &mut self.nodes[usize::from(node.0)];
        state.clock.set(skew, self.now);
        if state.replica.is_some() {
            // Like other drivers, report a timer after a change of the clock.
            self.step(node, Input::Timer(Timer(0)));
            self.schedule_timer(node);
        }
    }

    fn schedule(&mut self, wait: u64, pending: Pending) {
        self.sequence += 1;
        self.pending.insert((self.now + wait, self.sequence), pending);
    }

    fn handle(&mut self, pending: Pending) {
        match pending {
            Pending::Message { from, to, bytes } => {
                if !self.cut.iter().any(|cut| (cut.0, cut.1) == (from, to)) {
                    self.step(to, Input::Message { from, bytes });
                }
            }
            Pending::Request { to, incarnation, connection, bytes } => {
                if self.nodes[usize::from(to.0)].incarnation == incarnation {
                    self.step(to, Input::Request { connection, bytes });
                }
            }
            Pending::Reply { client, bytes } if client == self.clients.count() => {
                self.reconfiguration.answered(&bytes);
            }
            Pending::Reply { client, bytes } => {
                self.clients.answered(client, &bytes, self.now);
                self.advance_client(client);
            }
            Pending::Synced { node, incarnation, id } => {
                let state = &mut self.nodes[usize::from(node.0)];
                if state.incarnation == incarnation && state.replica.is_some() {
                    state.disk.synced(id);
                    self.step(node, Input::Synced(id));
                }
            }
            Pending::Timer { node, setting } => {
                let state = &mut self.nodes[usize::from(node.0)];
                if let Some((_, set)) = state.timer
                    && set == setting
                {
                    state.timer = None;
                    self.step(node, Input::Timer(Timer(0)));
                }
            }
            Pending::Client { client } => self.advance_client(client),
            Pending::Fault => self.fault(),
            Pending::Reconfiguration => self.reconfiguration(),
            Pending::Restart { node } => {
                if self.replica(node).is_none() {
                    self.start(node);
                }
            }
            Pending::CrashRepeatedly { node, times } => self.crash_repeatedly(node, times),
            Pending::Heal { cut } => self.cut.retain(|link| link.2 != cut),
            Pending::HealAfterElection { cut, deposed } => {
                if self.leader().is_some_and(|leader| leader != deposed) {
                    let wait = self.rng.between(MS, 300 * MS);
                    self.schedule(wait, Pending::Heal { cut });
                } else if self.faults_enabled {
                    self.schedule(10 * MS, pending);
                }
            }
        }
    }

    fn advance_client(&mut self, client: usize) {
        let sending = self.clients.advance(client, self.now);
        if let Some((to, bytes)) = sending.send {
            self.request(client, to, bytes);
        }
        self.schedule(sending.again.max(1), Pending::Client { client });
    }

    fn request(&mut self, client: usize, to: Peer, bytes: Vec<u8>) {
        let incarnation = self.nodes[usize::from(to.0)].incarnation;
        let connection = Connection((client as u64) << 32 | incarnation);
        let wait = self.rng.between(MS / 20, MS);
        self.schedule(wait, Pending::Request { to, incarnation, connection, bytes });
    }

    /// Asks a random node to change the membership or the leader.
    fn reconfiguration(&mut self) {
        if !self.faults_enabled {
            return;
        }
        let wait = self.rng.between(50, 300) * MS;
        self.schedule(wait, Pending::Reconfiguration);
        let to = Peer(self.rng.below(self.nodes.len() as u64) as u16);
        let Some(replica) = self.leader().or(Some(to)).and_then(|node| self.replica(node)) else { return };
        let membership = replica.raft().membership().1.clone();
        let peers = self.nodes.len() as u16;
        let bytes = self.reconfiguration.ask(&membership, peers, &mut self.rng);
        self.request(self.clients.count(), to, bytes);
    }

    fn fault(&mut self) {
        if !self.faults_enabled {
            return;
        }
        if let Some(leader) = self.leader().filter(|_| self.rng.chance(1, 4)) {
            return self.depose(leader);
        }
        let interval = self.rates.fault_interval_ms;
        let wait = self.rng.between(interval / 2, interval * 2) * MS;
        self.schedule(wait, Pending::Fault);
        let node = match self.leader().filter(|_| self.rng.chance(1, 2)) {
            Some(leader) => leader,
            None => Peer(self.rng.below(self.nodes.len() as u64) as u16),
        };
        let duration = self.rng.between(100, 4_000) * MS;
        match self.rng.below(12) {
            0 | 1 => {
                let power = self.rng.chance(1, 2);
                self.crash(node, power);
                self.schedule(duration, Pending::Restart { node });
            }
            2..=4 => {
                let mut side: BTreeSet<Peer> = self.peers().filter(|_| self.rng.chance(1, 2)).collect();
                side.insert(node);
                if self.rng.chance(1, 2) {
                    side = BTreeSet::from([node]);
                }
                self.cuts += 1;
                self.partition(&side);
                self.schedule(duration, Pending::Heal { cut: self.cuts });
            }
            5 => {
                // In one direction only.
                self.cuts += 1;
                for to in self.peers() {
                    self.cut.insert((node, to, self.cuts));
                }
                self.schedule(duration, Pending::Heal { cut: self.cuts });
            }
            6 if !self.rates.clock_jumps => {
                let max = self.rates.drift_ppm;
                let rate = self.rng.between(0, 2 * max) as i64 - max as i64;
                self.set_rate(node, rate);
            }
            6 => {
                let jump = self.rng.below(20_000 * MS) as i64 - 10_000 * MS as i64;
                self.set_clock(node, EPOCH + jump);
            }
            7 | 8 => self.nodes[usize::from(node.0)].paused_until = self.now + duration,
            9 | 10 => {
                // All election timeouts expire at once, while one node crashes repeatedly.
                self.crash_repeatedly(node, 5);
                for other in self.peers().filter(|_| self.rates.clock_jumps).collect::<Vec<_>>() {
                    self.set_clock(other, self.offset(other) + 3_000 * MS as i64);
                }
            }
            _ => {
                // A power failure of all nodes.
                for other in self.peers() {
                    self.crash(other, true);
                    let wait = self.rng.between(MS, 500 * MS);
                    self.schedule(wait, Pending::Restart { node: other });
                }
            }
        }
    }

    /// Cuts the leader off until just after the next election, when its lease may still run and its
    /// uncommitted entries still reach beyond its successor's snapshot. The next fault waits for that election.
    fn depose(&mut self, leader: Peer) {
        self.cuts += 1;
        self.partition(&[leader].into());
        self.schedule(0, Pending::HealAfterElection { cut: self.cuts, deposed: leader });
        self.schedule(2_000 * MS, Pending::Fault);
    }

    /// Crashes and restarts a node `times` times, with short pauses.
    fn crash_repeatedly(&mut self, node: Peer, times: u64) {
        if times == 0 || !self.faults_enabled {
            return;
        }
        let power = self.rng.chance(1, 2);
        self.crash(node, power);
        let (dead, lives) = (self.rng.between(MS / 10, 5 * MS), self.rng.between(4 * MS, 30 * MS));
        self.schedule(dead, Pending::Restart { node });
        self.schedule(dead + lives, Pending::CrashRepeatedly { node, times: times - 1 });
    }

    fn step(&mut self, node: Peer, input: Input) {
        let at = usize::from(node.0);
        let clock = self.nodes[at].clock.read(self.now);
        let Some(replica) = &mut self.nodes[at].replica else { return };
        self.steps += 1;
        let (led, before) = (replica.raft().is_leader(), replica.raft().commit());
        let membership = replica.raft().membership().1.clone();
        let mut out = Vec::new();
        replica.step(clock, input, &mut out);
        for output in out {
            self.execute(node, output);
        }
        if let Some(replica) = self.nodes[at].replica.as_ref().filter(|_| !self.ignore_violations) {
            self.invariants.check(node, replica);
            if replica.raft().is_leader() && !led {
                self.check_votes(node, replica.raft());
            } else if replica.raft().is_leader() && replica.raft().commit() > before {
                self.check_quorum(replica.raft(), &membership);
            }
        }
    }

    /// A leader must have durable votes of a majority. Nodes that do not run or are in a later term may have
    /// voted.
    fn check_votes(&self, leader: Peer, raft: &Raft) {
        let (term, (_, membership)) = (raft.term(), raft.membership());
        let voted = |node: Peer| {
            let Some(replica) = self.replica(node) else { return true };
            let status = replica.raft().status();
            status.term > term || (status.term == term && status.vote == Some(leader))
        };
        assert!(
            membership.is_quorum(voted),
            "Vote Quorum: too few of {membership:?} for {leader:?} in {term:?}"
        );
    }

    /// A committed entry must be durable on a majority of the leader's configuration at that time. (It stays
    /// so, since no later leader lacks it.)
    fn check_quorum(&self, leader: &Raft, membership: &Membership) {
        let last = leader.log().term_at(leader.commit()).map(|term| EntryId { term, index: leader.commit() });
        let last = last.expect("a leader has the entries that it commits");
        let holds = |node: Peer| self.nodes[usize::from(node.0)].holds(last);
        assert!(membership.is_quorum(holds), "Commit Quorum: {last:?} is on too few disks of {membership:?}");
    }

    fn execute(&mut self, node: Peer, output: Output) {
        let state = &mut self.nodes[usize::from(node.0)];
        match output {
            Output::Send { to, bytes } => self.send(node, to, bytes),
            Output::Reply { connection, bytes } => {
                let wait = self.rng.between(MS / 20, MS);
                self.schedule(wait, Pending::Reply { client: (connection.0 >> 32) as usize, bytes });
            }
            Output::SetTimer { timer: Timer(0), at } => {
                self.sequence += 1;
                state.timer = Some((at, self.sequence));
                self.schedule_timer(node);
            }
            Output::Sync { id, file } => {
                state.disk.sync(id, &file);
                let incarnation = state.incarnation;
                let slow = self.rng.chance(1, 20);
                let wait =
                    if slow { self.rng.between(MS, 300 * MS) } else { self.rng.between(MS / 5, 5 * MS) };
                self.schedule(wait, Pending::Synced { node, incarnation, id });
            }
            Output::Trace(line) => self.trace.push((self.now / MS, line)),
            Output::Halt(_) if self.ignore_violations => self.crash(node, false),
            Output::Halt(why) => panic!("node {} halts: {why}", node.0),
            Output::SetTimer { timer, .. } => panic!("unknown {timer:?}"),
            disk => state.disk.execute(disk),
        }
    }

    /// Schedules the node's timer according to its clock.
    fn schedule_timer(&mut self, node: Peer) {
        let state = &self.nodes[usize::from(node.0)];
        if let Some((at, setting)) = state.timer {
            let wait = state.clock.wait(at, self.now);
            self.schedule(wait, Pending::Timer { node, setting });
        }
    }

    fn send(&mut self, from: Peer, to: Peer, bytes: Vec<u8>) {
        let bad = |rate: u64, world: &mut World| world.faults_enabled && world.rng.chance(rate, 1_000);
        if bad(self.rates.lost, self) {
            return;
        }
        let copies = if bad(self.rates.duplicated, self) { 2 } else { 1 };
        for _ in 0..copies {
            let mut wait = self.rng.between(MS / 10, self.rates.latency_ms * MS);
            if bad(self.rates.late, self) {
                wait = self.rng.between(MS, 3_000 * MS);
            }
            self.schedule(wait, Pending::Message { from, to, bytes: bytes.clone() });
        }
    }
}
