//! A deterministic simulator of a cluster: nodes, network, disks, clocks and clients in one thread of virtual
//! time.
//!
//! The nodes run the same code as in a live trial; only their IO differs. Time jumps from event to event, so
//! idle time costs nothing. There are no threads, no real time and no iteration over hash maps, and all
//! numbers are integers: the same seed gives the same run, byte for byte.
//!
//! | module | contents |
//! |---|---|
//! | `random_streams` | a named stream of random numbers for each choice |
//! | `latency` | distributions of delays |
//! | `network` | delay, loss and duplication of messages between nodes; cut links |
//! | `priorities` | random priorities of links, in the manner of PCT |
//! | `message_faults`, `steps` | faults that are aimed at one step of a protocol |
//! | `disk` | which writes survive a power failure |
//! | `machine` | a node's process, disk and clock, and the point at which it is killed |
//! | `client` | connections and retries of clients |
//! | `simulation` | the settings of a simulation, from a file or drawn from a seed |
//!
//! Deliberately absent: workloads, schedules of faults, histories. The caller provides them.

mod client;
mod disk;
mod event;
mod faults;
mod latency;
mod machine;
mod message_faults;
mod network;
mod priorities;
mod random_streams;
mod simulation;
mod steps;

pub use client::ClientId;
pub use latency::Latency;
pub use message_faults::{InjectedMessageFault, MessageFault, MessageFaultRates, MessageFaults};
pub use network::NetworkConditions;
pub use priorities::Priorities;
pub use simulation::{Kind, Simulation};

use crate::protocol::{Connection, Input, Output, Peer, Replica, Status, SyncId, Tick};
use crate::replica::STATE_EVERY;
use crate::session::{Call, CallResult, RetryPolicy};
use client::{Action, Client, ClientLink};
use elenchus_core::fault::FaultId;
use elenchus_core::random::Seed;
use elenchus_core::trace::{Line, name};
use event::{Event, Queue};
use machine::{KillPoint, Machine, Process};
use message_faults::Injector;
use network::{Arrivals, Message, Network};
use random_streams::RandomStreams;
use std::collections::{BTreeMap, VecDeque};
use std::mem::take;

/// The reading of a correct clock when the simulation begins, in nanoseconds. It is large, so that clocks can
/// jump back.
const EPOCH: u64 = 1_000_000_000_000_000_000;

/// Creates the replica of a node, for each start of the node.
pub type MakeReplica = Box<dyn Fn(Peer) -> Box<dyn Replica>>;

/// An event that the caller of [`Simulator::advance`] may have to react to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notification {
    /// A client's operation has ended: see [`Simulator::take_result`].
    CallEnded(ClientId),
    /// A wake-up that [`Simulator::wake_at`] asked for is due.
    Wakeup(u64),
    /// A node was elected leader.
    LeaderElected {
        /// The node.
        node: Peer,
        /// The term that it leads.
        term: u64,
    },
    /// The sides of a partition were drawn again.
    Redrawn {
        /// The fault that cuts the links.
        fault: FaultId,
        /// The nodes on the new leader's side.
        side: Vec<Peer>,
    },
    /// A node has ended by itself.
    Exited {
        /// The node.
        node: Peer,
        /// The node's last error message.
        why: String,
    },
    /// A node was killed.
    Killed(Peer),
    /// A request of [`Simulator::ask`] has ended.
    Answered {
        /// The number of the request.
        request: u64,
        /// The node's answer; `None` if the node ended first.
        answer: Option<Vec<u8>>,
    },
}

/// The constant clock drift of a node, in parts per million.
fn drift(random: RandomStreams, node: u16, max: u64) -> i64 {
    match max {
        0 => 0,
        max => random.drift(node).between(0, 2 * max) as i64 - max as i64,
    }
}

/// See the module's documentation.
pub struct Simulator {
    now: u64,
    queue: Queue,
    random: RandomStreams,
    conditions: NetworkConditions,
    retry_policy: RetryPolicy,
    network: Network,
    machines: Vec<Machine>,
    clients: Vec<Client>,
    /// Requests of [`Simulator::ask`]: the node and the caller's request number.
    requests: BTreeMap<Connection, (Peer, u64)>,
    make: MakeReplica,
    connections: u64,
    notifications: VecDeque<Notification>,
    /// The outputs since the trace was read. A line is large, and is read where the replica wrote it.
    outputs: Vec<Output>,
    /// The node of each line that was written, and the place of the line in `outputs`.
    trace_lines: Vec<(Peer, usize)>,
    /// The outputs of a step while lines of earlier steps are unread.
    spare_outputs: Vec<Output>,
    steps: u64,
    injector: Option<Box<Injector>>,
    /// The receiver and the sender of the old message that is being delivered.
    answering: Option<(Peer, Peer)>,
    /// How late timers fire, in nanoseconds.
    timer_lag: u64,
}

impl Simulator {
    /// A simulation of `nodes` nodes, none of which is started.
    pub fn new(seed: Seed, nodes: u16, conditions: NetworkConditions, make: MakeReplica) -> Simulator {
        let random = RandomStreams::new(seed);
        Simulator {
            now: 0,
            queue: Queue::default(),
            random,
            conditions,
            retry_policy: RetryPolicy::default(),
            network: Network::new(random, conditions, nodes),
            machines: (0..nodes)
                .map(|node| Machine::new(drift(random, node, conditions.drift_ppm)))
                .collect(),
            clients: Vec::new(),
            requests: BTreeMap::new(),
            make,
            connections: 0,
            notifications: VecDeque::new(),
            trace_lines: Vec::new(),
            outputs: Vec::new(),
            spare_outputs: Vec::new(),
            steps: 0,
            injector: None,
            answering: None,
            timer_lag: 0,
        }
    }

    /// Sets the retry policy of clients that are opened later.
    #[must_use]
    pub fn with_retry_policy(self, retry_policy: RetryPolicy) -> Simulator {
        Simulator { retry_policy, ..self }
    }

    /// The true time, in nanoseconds since the simulation began.
    pub fn now(&self) -> u64 {
        self.now
    }

    /// The number of inputs that all nodes have processed.
    pub fn steps(&self) -> u64 {
        self.steps
    }

    /// All nodes.
    pub fn peers(&self) -> impl Iterator<Item = Peer> + use<> {
        (0..self.machines.len() as u16).map(Peer)
    }

    /// Processes the next event if it is due by `until`; otherwise sets the time to `until` and returns
    /// false.
    pub fn advance(&mut self, until: u64) -> bool {
        match self.queue.pop(until) {
            Some((at, event)) => {
                self.now = self.now.max(at);
                self.handle(event);
                true
            }
            None => {
                self.now = self.now.max(until);
                false
            }
        }
    }

    /// Processes events until there is a notification, the time is `until`, or `goes_on` says no. `read` gets each trace
    /// line with its time. Returns what the last [`Simulator::advance`] did.
    pub fn run(
        &mut self,
        until: u64,
        goes_on: &dyn Fn() -> bool,
        read: &mut dyn FnMut(u64, Peer, &Line),
    ) -> bool {
        loop {
            let happened = self.has_notifications() || self.advance(until);
            let now = self.now;
            self.read_trace(|node, line| read(now, node, line));
            if self.has_notifications() || now >= until || !goes_on() {
                return happened;
            }
        }
    }

    /// Whether [`Simulator::next_notification`] or [`Simulator::take_message_faults`] would return anything.
    pub fn has_notifications(&self) -> bool {
        !self.notifications.is_empty() || self.injector.as_ref().is_some_and(|it| !it.injected.is_empty())
    }

    /// The oldest notification that was not taken yet.
    pub fn next_notification(&mut self) -> Option<Notification> {
        self.notifications.pop_front()
    }

    /// Reads the trace lines of all nodes since the last call, in the order in which they were written.
    pub fn read_trace(&mut self, mut read: impl FnMut(Peer, &Line)) {
        for (node, place) in &self.trace_lines {
            if let Output::Trace(line) = &self.outputs[*place] {
                read(*node, line);
            }
        }
        self.trace_lines.clear();
        self.outputs.clear();
    }

    /// Requests [`Notification::Wakeup`] at this time.
    pub fn wake_at(&mut self, at: u64, wakeup: u64) {
        self.queue.push(at.max(self.now), Event::Wakeup(wakeup));
    }

    /// The status of a node; `None` if the node does not run or is paused.
    pub fn status(&self, node: Peer) -> Option<Status> {
        let process = self.machine(node).process.as_ref().filter(|process| !process.paused)?;
        Some(process.replica.status())
    }

    /// The nodes that run, are not paused, and lead by their own account.
    pub fn leaders(&self) -> Vec<Peer> {
        let leads = |process: &Process| !process.paused && process.leading_term.is_some();
        self.peers().filter(|node| self.machine(*node).process.as_ref().is_some_and(leads)).collect()
    }

    fn machine(&self, node: Peer) -> &Machine {
        &self.machines[usize::from(node.0)]
    }

    fn machine_mut(&mut self, node: Peer) -> &mut Machine {
        &mut self.machines[usize::from(node.0)]
    }

    // ---- clients ----------------------------------------------------------------------------------------

    /// Opens a client that is connected to `node`, or returns why it cannot connect.
    pub fn open(&mut self, node: Peer) -> Result<ClientId, &'static str> {
        let id = ClientId(self.clients.len() as u32);
        let connection = self.connect(node, id).ok_or("connection refused")?;
        self.clients.push(Client::new(id, node, connection, self.retry_policy));
        Ok(id)
    }

    /// Begins an operation, which ends at the deadline at the latest.
    pub fn begin(&mut self, client: ClientId, call: Call, deadline: u64) {
        let (now, link) = (self.now, self.client_link());
        let actions = self.client(client).begin(now, call, deadline, link);
        self.perform(client, actions);
    }

    /// Takes the result of the client's operation, if it has ended.
    pub fn take_result(&mut self, client: ClientId) -> Option<CallResult> {
        self.client(client).take_result()
    }

    /// Closes the client's connection. The client is not used again.
    pub fn close(&mut self, client: ClientId) {
        let (now, link) = (self.now, self.client_link());
        let target = self.client(client);
        target.closed = true;
        let (at, node) = (target.arrival(now, link), target.node);
        if let Some(connection) = target.connection() {
            self.queue.push(at, Event::Closed { at: node, connection });
        }
    }

    /// Sends a single request to a node, outside of any session; [`Notification::Answered`] returns the
    /// answer. A paused node answers when it is resumed. Returns false if the node does not run.
    pub fn ask(&mut self, node: Peer, request: u64, bytes: Vec<u8>) -> bool {
        if !self.machine(node).is_running() {
            return false;
        }
        self.connections += 1;
        let connection = Connection(self.connections);
        self.requests.insert(connection, (node, request));
        self.deliver(node, Input::Request { connection, bytes });
        true
    }

    /// Drops a request: its answer is not reported.
    pub fn forget_request(&mut self, request: u64) {
        self.requests.retain(|_, (_, known)| *known != request);
    }

    fn client(&mut self, id: ClientId) -> &mut Client {
        &mut self.clients[id.0 as usize]
    }

    fn client_link(&self) -> ClientLink {
        ClientLink { random: self.random, latency: self.conditions.client_latency }
    }

    /// Opens a connection if the node runs. A paused node accepts connections too, as the kernel does for a
    /// stopped process.
    fn connect(&mut self, node: Peer, client: ClientId) -> Option<Connection> {
        let connection = Connection(self.connections + 1);
        self.machine_mut(node).process.as_mut()?.clients.insert(connection, client);
        self.connections += 1;
        Some(connection)
    }

    fn perform(&mut self, client: ClientId, actions: Vec<Action>) {
        let (node, attempt) = (self.client(client).node, self.client(client).attempt);
        for action in actions {
            match action {
                Action::Connect { at } => self.queue.push(at, Event::Connect { client, attempt }),
                Action::Close { at, connection } => {
                    self.queue.push(at, Event::Closed { at: node, connection })
                }
                Action::Send { at, connection, bytes } => {
                    self.queue.push(at, Event::Request { to: node, connection, bytes });
                }
                Action::Wake { at } => self.queue.push(at, Event::Wake { client }),
            }
        }
        if self.client(client).has_result() {
            self.notifications.push_back(Notification::CallEnded(client));
        }
    }

    // ---- events -----------------------------------------------------------------------------------------

    fn handle(&mut self, event: Event) {
        match event {
            Event::Message(message) if self.network.blocks(&message) => {}
            Event::Message(Message { from, to, bytes }) | Event::Answer(Message { from, to, bytes }) => {
                self.deliver(to, Input::Message { from, bytes })
            }
            Event::Late(message) => self.deliver_late(message),
            Event::Restart { node, incarnation } => self.restart(node, incarnation),
            Event::Redraw(fault) => self.redraw(fault),
            Event::Request { to, connection, bytes } => {
                let is_connected = |process: &Process| process.clients.contains_key(&connection);
                if self.machine(to).process.as_ref().is_some_and(is_connected) {
                    self.deliver(to, Input::Request { connection, bytes });
                }
            }
            Event::Closed { at, connection } => {
                let process = self.machine_mut(at).process.as_mut();
                if process.is_some_and(|process| process.clients.remove(&connection).is_some()) {
                    self.deliver(at, Input::Closed { connection });
                }
            }
            Event::Connect { client, attempt } => self.accept_connection(client, attempt),
            Event::Synced { node, incarnation, id } => self.synced(node, incarnation, id),
            Event::Timer { node, incarnation } => self.timer_fired(node, incarnation),
            Event::KillOverdue { node, kill } => {
                if self.machine(node).planned_kill.is_some() && self.machine(node).kills == kill {
                    self.kill_now(node);
                }
            }
            Event::Wakeup(wakeup) => self.notifications.push_back(Notification::Wakeup(wakeup)),
            to_client => self.deliver_to_client(to_client),
        }
    }

    fn accept_connection(&mut self, client: ClientId, attempt: u64) {
        let node = self.client(client).node;
        if self.client(client).attempt != attempt {
            return;
        }
        let connection = self.connect(node, client);
        let (now, link) = (self.now, self.client_link());
        let at = self.client(client).arrival(now, link);
        self.queue.push(
            at,
            match connection {
                Some(connection) => Event::Connected { client, attempt, connection },
                None => Event::Disconnected { client, connection: None, attempt },
            },
        );
    }

    fn deliver_to_client(&mut self, event: Event) {
        let (now, link) = (self.now, self.client_link());
        let (id, actions) = match event {
            Event::Connected { client, attempt, connection } => {
                let target = self.client(client);
                if target.attempt != attempt || target.closed {
                    let node = target.node;
                    return self.queue.push(now, Event::Closed { at: node, connection });
                }
                (client, target.connected(now, connection, link))
            }
            Event::Disconnected { client, connection: None, attempt } => {
                let target = self.client(client);
                let is_current = target.attempt == attempt && target.connection().is_none();
                (
                    client,
                    if is_current {
                        target.disconnected(now, "connection refused", link)
                    } else {
                        Vec::new()
                    },
                )
            }
            Event::Disconnected { client, connection: Some(connection), .. } => {
                let target = self.client(client);
                let why = "the node closed the connection";
                (
                    client,
                    if target.is_on(connection) { target.disconnected(now, why, link) } else { Vec::new() },
                )
            }
            Event::Reply { client, connection, bytes } => {
                let target = self.client(client);
                (
                    client,
                    if target.is_on(connection) { target.received(now, &bytes, link) } else { Vec::new() },
                )
            }
            Event::Wake { client } => (client, self.client(client).wake(now, link)),
            other => unreachable!("{other:?} is not an event of a client"),
        };
        if !self.client(id).closed {
            self.perform(id, actions);
        }
    }

    fn synced(&mut self, node: Peer, incarnation: u64, id: SyncId) {
        let machine = self.machine_mut(node);
        if machine.incarnation != incarnation || !machine.is_running() {
            return;
        }
        machine.disk.synced(id);
        self.deliver(node, Input::Synced(id));
        let planned_kill = self.machine(node).planned_kill;
        if planned_kill.is_some_and(|kill| kill.point == KillPoint::AfterSyncReported) {
            self.kill_now(node);
        }
    }

    fn timer_fired(&mut self, node: Peer, incarnation: u64) {
        let now = self.now;
        let machine = self.machine_mut(node);
        let Some(process) = machine.process.as_mut().filter(|_| machine.incarnation == incarnation) else {
            return;
        };
        if process.timer_at.is_none_or(|at| at > now) {
            return; // The timer was set again.
        }
        process.timer_at = None;
        self.run_due_timers(node);
    }

    /// Fires the next timer that is due by the node's clock, or schedules the wake-up for the earliest one.
    fn run_due_timers(&mut self, node: Peer) {
        let tick = self.tick(node);
        let process = self.machine_mut(node).process.as_mut();
        let Some(process) = process.filter(|process| !process.paused) else { return };
        match process.timers.take_due(tick) {
            Some(timer) => self.deliver(node, Input::Timer(timer)),
            None => self.schedule_timer(node),
        }
    }

    fn schedule_timer(&mut self, node: Peer) {
        let (now, lag) = (self.now, self.timer_lag);
        let machine = self.machine_mut(node);
        let (clock, incarnation) = (&machine.clock, machine.incarnation);
        let Some(process) = machine.process.as_mut() else { return };
        let Some(at) = process.timers.earliest() else { return };
        let wait = clock.wait(at, EPOCH + now);
        if wait == u64::MAX {
            return; // A stopped clock: the timers are checked again when the clock is set.
        }
        let at = now.saturating_add(wait).saturating_add(lag);
        if process.timer_at.is_none_or(|set| at < set || set < now) {
            process.timer_at = Some(at);
            self.queue.push(at, Event::Timer { node, incarnation });
        }
    }

    fn tick(&self, node: Peer) -> Tick {
        self.machine(node).clock.read(EPOCH + self.now)
    }

    /// Passes an input to a node; a paused node processes it when it is resumed.
    fn deliver(&mut self, node: Peer, input: Input) {
        let tick = self.tick(node);
        let Some(process) = self.machines[usize::from(node.0)].process.as_mut() else { return };
        if process.paused {
            return process.inbox.push_back(input);
        }
        let first = self.trace_lines.last().map_or(0, |(_, place)| place + 1);
        self.outputs.truncate(first);
        if first == 0 {
            process.replica.step(tick, input, &mut self.outputs);
        } else {
            process.replica.step(tick, input, &mut self.spare_outputs);
            self.outputs.append(&mut self.spare_outputs);
        }
        self.steps += 1;
        let mut left = self.machine_mut(node).outputs_before_kill();
        for place in first..self.outputs.len() {
            if let Some(left) = left.as_mut().filter(|_| !is_optional(&self.outputs[place])) {
                match left.checked_sub(1) {
                    Some(fewer) => *left = fewer,
                    None => self.kill_now(node),
                }
            }
            if !self.machine(node).is_running() {
                break;
            }
            self.execute(node, place);
        }
        self.observe_role(node);
        self.run_due_timers(node);
    }

    fn observe_role(&mut self, node: Peer) {
        let Some(process) = self.machine_mut(node).process.as_mut() else { return };
        let leading_term = process.replica.leading_term();
        if process.leading_term != leading_term {
            process.leading_term = leading_term;
            if let Some(term) = leading_term {
                self.notifications.push_back(Notification::LeaderElected { node, term });
                for (fault, delay) in self.network.leader_elected(node) {
                    match delay {
                        0 => self.redraw(fault),
                        ns => self.queue.push(self.now + ns, Event::Redraw(fault)),
                    }
                }
            }
        }
    }

    fn redraw(&mut self, fault: FaultId) {
        if let Some((released, side)) = self.network.redraw(fault) {
            released.into_iter().for_each(|message| self.send(message));
            self.notifications.push_back(Notification::Redrawn { fault, side });
        }
    }

    /// Carries out the output at this place, and takes its contents.
    fn execute(&mut self, node: Peer, place: usize) {
        let machine = &mut self.machines[usize::from(node.0)];
        match &mut self.outputs[place] {
            Output::Trace(_) => {
                self.trace_lines.push((node, place));
                self.after_line(node, place);
            }
            Output::Send { to, bytes } => {
                let message = Message { from: node, to: *to, bytes: take(bytes) };
                self.send_new(message);
            }
            Output::Reply { connection, bytes } => {
                let (connection, bytes) = (*connection, take(bytes));
                self.reply(node, connection, bytes);
            }
            Output::SetTimer { timer, at } => {
                if let Some(process) = &mut machine.process {
                    process.timers.set(*timer, *at);
                }
            }
            Output::Halt(why) => {
                let why = take(why);
                self.exit(node, why);
            }
            Output::Sync { id, file } => {
                let (id, file) = (*id, take(file));
                self.sync(node, id, file);
            }
            Output::Rename { from, to } => machine.disk.rename(from, take(to)),
            Output::Remove { file } => machine.disk.remove(file),
            Output::Write { file, offset, bytes } => match machine.io_error() {
                Some(why) => {
                    let why = format!("cannot write {file}: {why}");
                    self.exit(node, why);
                }
                None => machine.disk.write(take(file), *offset, take(bytes)),
            },
            Output::Truncate { file, length } => machine.disk.truncate(take(file), *length),
        }
    }

    fn send(&mut self, message: Message) {
        if usize::from(message.to.0) >= self.machines.len() {
            return;
        }
        let arrivals = self.network.send(self.now, &message);
        self.schedule_arrivals(message, arrivals);
    }

    fn schedule_arrivals(&mut self, message: Message, arrivals: Arrivals) {
        let mut arrivals = arrivals.peekable();
        while let Some(at) = arrivals.next() {
            if arrivals.peek().is_none() {
                return self.queue.push(at, Event::Message(message));
            }
            self.queue.push(at, Event::Message(message.clone()));
        }
    }

    fn reply(&mut self, node: Peer, connection: Connection, bytes: Vec<u8>) {
        if let Some((_, request)) = self.requests.remove(&connection) {
            return self.notifications.push_back(Notification::Answered { request, answer: Some(bytes) });
        }
        let process = self.machine(node).process.as_ref();
        let Some(&client) = process.and_then(|process| process.clients.get(&connection)) else { return };
        let (now, link) = (self.now, self.client_link());
        let at = self.client(client).arrival(now, link);
        self.queue.push(at, Event::Reply { client, connection, bytes });
    }

    fn sync(&mut self, node: Peer, id: SyncId, file: String) {
        let kill_point = self.machine(node).planned_kill.map(|kill| kill.point);
        if kill_point == Some(KillPoint::BeforeSync) {
            return self.kill_now(node);
        }
        if let Some(why) = self.machine_mut(node).io_error() {
            return self.exit(node, format!("cannot sync {file}: {why}"));
        }
        let (now, latency, random) = (self.now, self.conditions.sync, self.random);
        let machine = self.machine_mut(node);
        machine.syncs += 1;
        let takes = latency.draw(&mut random.sync(node.0, machine.syncs)) + machine.extra_sync_time();
        let at = machine.sync(now, takes, id, file);
        let incarnation = machine.incarnation;
        self.queue.push(at, Event::Synced { node, incarnation, id });
        if kill_point == Some(KillPoint::AfterSync) {
            self.kill_now(node);
        }
    }
}

/// Whether the output is a trace line that depends on how detailed the trace is. Such lines are not counted
/// when a node is to be killed after a number of outputs, so that a replay with a more detailed trace kills
/// it at the same point.
fn is_optional(output: &Output) -> bool {
    match output {
        Output::Trace(line) => line.name == name::STATE && line.index.is_some_and(|at| at % STATE_EVERY != 0),
        _ => false,
    }
}

#[cfg(test)]
mod tests;
