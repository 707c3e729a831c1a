//! The packet queue of one node: its packet filter passes the packets of other nodes to this process, which
//! decides on each.
//!
//! The queue is at the receiver, where a packet has left its sender: a packet held at the sender would count
//! against the buffer of its socket, and throttle it. Without a fault there are no rules, so nothing is
//! slower; and rules let packets pass that no process serves, so traffic continues if this process dies.
//!
//! A duplicate of a packet is sent from inside the network namespace of the node, over the loopback, with the
//! original source address. Queue rules ignore the loopback, rules of cuts do not: a cut link carries no
//! duplicates either.

use super::treatment::{Action, Treatment};
use super::wire;
use crate::local::isolation::{Refusal, step};
use crate::local::netlink::queue::{self, Queue, QueueRule, Verdict};
use crate::local::netlink::socket::Socket;
use crate::local::netlink::{self, Answer, Answers, Message, Table};
use elenchus_core::fault::PacketFault;
use elenchus_core::random::Rng;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn, sendto, socket,
};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::time::{Duration, Instant};

/// How many packets a queue holds before further ones pass.
const PACKETS_MAX: u32 = 16_384;
/// The part of a packet that most faults need: its header.
const HEADER: u16 = 20;
const ALL: u16 = 0xffff;
/// How many datagrams are read before delayed packets are released.
const READS_MAX: usize = 32;

/// The packet queue of one node.
#[derive(Debug)]
pub(super) struct NodeQueue {
    table: Table,
    number: Queue,
    rules: Socket,
    queue: Socket,
    /// The raw socket that sends duplicates.
    duplicates: OwnedFd,
    rule_kind: QueueRule,
    spared_ports: Vec<u16>,
    started: Instant,
    treatment: Option<Treatment>,
    delayed: BinaryHeap<Reverse<DelayedPacket>>,
    /// How many packets were delayed so far: the order of those that are due at the same moment.
    sequence: u64,
    affected: u64,
    buffer: Vec<u8>,
}

/// A packet that is released at a certain time.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct DelayedPacket {
    until: Duration,
    sequence: u64,
    id: u32,
}

impl NodeQueue {
    /// Opens all that is needed, in the current network namespace, and determines which kind of queue rule
    /// the kernel supports. There is no fault yet. `name` is that of the table, `number` that of the queue:
    /// no other program in the namespace may use them.
    pub fn open(name: &str, number: Queue) -> Result<NodeQueue, Refusal> {
        let table = Table::v4(name);
        let mut rules = step("netlink socket", Socket::filter())?;
        let chain = netlink::transaction([table.create_unless_there(), table.queue_chain()]);
        step("packet filter (nftables)", rules.transact(chain).map(|_| ()))?;
        let rule_kind = find_rule_kind(&mut rules, &table, number)?;
        let mut queue = step("netlink socket", Socket::filter())?;
        step("packet queue (nfnetlink_queue)", queue.request(number.bind(PACKETS_MAX)))?;
        // The larger the buffer, the fewer packets pass unaffected in a burst; any size works.
        let _ = queue.set_receive_buffer(4 << 20);
        let duplicates =
            socket(AddressFamily::Inet, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::Raw);
        Ok(NodeQueue {
            table,
            number,
            rules,
            queue,
            duplicates: step("raw socket", duplicates)?,
            rule_kind,
            spared_ports: Vec::new(),
            started: Instant::now(),
            treatment: None,
            delayed: BinaryHeap::new(),
            sequence: 0,
            affected: 0,
            buffer: vec![0; 1 << 17],
        })
    }

    /// The same queue, which gets no TCP packets with these ports.
    pub(crate) fn sparing(mut self, ports: &[u16]) -> NodeQueue {
        self.spared_ports = ports.into();
        self
    }

    /// The kind of rule that passes packets to this queue.
    pub(crate) fn rule_kind(&self) -> QueueRule {
        self.rule_kind
    }

    /// Injects a fault into packets from these addresses.
    pub fn set_fault(&mut self, fault: PacketFault, rng: Rng, sources: &[Ipv4Addr]) -> Result<(), Refusal> {
        self.treatment = Some(Treatment::new(fault, rng));
        self.affected = 0;
        let copy_length = if Treatment::needs_all(fault) { ALL } else { HEADER };
        let begun = step("packet queue", self.queue.send([self.number.copy(copy_length)])).and_then(|()| {
            let rule = |source: &Ipv4Addr| self.table.queue_rule(*source, self.rule_kind, self.number);
            let rules =
                self.table.queue_spare_rules(&self.spared_ports).into_iter().chain(sources.iter().map(rule));
            step("rules of the packet queue", self.rules.transact(netlink::transaction(rules)).map(|_| ()))
        });
        if begun.is_err() {
            self.treatment = None;
        }
        begun
    }

    /// Replaces a delay by a longer one, if `fault` is that, and returns how many packets the old one affected.
    /// Held packets keep their times: releasing them would leave the node in silence for the whole new delay.
    pub(crate) fn lengthen_delay(&mut self, fault: PacketFault) -> Option<u64> {
        self.treatment.as_mut()?.lengthen(fault).then(|| std::mem::take(&mut self.affected))
    }

    /// Heals the fault, and releases all delayed packets at once. Returns how many packets the fault has
    /// affected; 0 if there was none.
    pub fn clear_fault(&mut self) -> Result<u64, Refusal> {
        if self.treatment.is_none() {
            return Ok(0);
        }
        let clear = netlink::transaction([self.table.clear_queue_rules()]);
        step("rules of the packet queue", self.rules.transact(clear).map(|_| ()))?;
        // Packets in the queue arrived during the fault; all are then released in the order of their times.
        step("packet queue", self.read_packets(self.started.elapsed(), usize::MAX).map(|_| ()))?;
        self.treatment = None;
        step("packet queue", self.release(Duration::MAX))?;
        Ok(std::mem::take(&mut self.affected))
    }

    /// Handles all packets that have arrived and all that are due. Returns when the next delayed packet is
    /// due, and whether there may be more to read.
    pub fn work(&mut self) -> io::Result<(Option<Instant>, bool)> {
        let now = self.started.elapsed();
        let more = self.read_packets(now, READS_MAX)?;
        self.release(self.started.elapsed())?;
        Ok((self.delayed.peek().map(|Reverse(delayed)| self.started + delayed.until), more))
    }

    /// Reads queued packets, and sends the verdict on those that are not delayed.
    fn read_packets(&mut self, now: Duration, reads: usize) -> io::Result<bool> {
        let mut buffer = std::mem::take(&mut self.buffer);
        let mut result = Ok(true);
        for _ in 0..reads {
            match self.queue.receive(&mut buffer) {
                Ok(Some(length)) => {
                    let verdicts: Vec<Message> = Answers(&buffer[..length])
                        .filter_map(|answer| match answer {
                            Answer::Entry(_, entry) => queue::Packet::parse(entry),
                            // A verdict on a packet that no longer exists, for example because its interface
                            // went down.
                            Answer::Done(..) => None,
                        })
                        .filter_map(|packet| self.decide(now, packet))
                        .collect();
                    result = self.queue.send(verdicts).map(|()| true);
                }
                Ok(None) => result = Ok(false),
                Err(error) => result = Err(error),
            }
            if !matches!(result, Ok(true)) {
                break;
            }
        }
        self.buffer = buffer;
        result
    }

    /// The verdict on this packet. `None`: it is delayed.
    fn decide(&mut self, now: Duration, packet: queue::Packet<'_>) -> Option<Message> {
        let (Some(treatment), Some(seen)) = (&mut self.treatment, wire::Packet::new(packet.bytes)) else {
            return Some(self.number.verdict(packet.id, &Verdict::Accept));
        };
        let (verdict, is_affected) = match treatment.decide(now, seen.source(), seen.length()) {
            Action::Pass => (Verdict::Accept, false),
            Action::Drop => (Verdict::Drop, true),
            Action::Delay(until) => {
                self.affected += 1;
                self.sequence += 1;
                self.delayed.push(Reverse(DelayedPacket { until, sequence: self.sequence, id: packet.id }));
                return None;
            }
            Action::Duplicate => (Verdict::Accept, send_duplicate(&self.duplicates, seen)),
            Action::Corrupt => match seen.with_flipped_bit(treatment.rng()) {
                Some(bytes) => (Verdict::Replace(bytes), true),
                None => (Verdict::Accept, false),
            },
        };
        self.affected += u64::from(is_affected);
        Some(self.number.verdict(packet.id, &verdict))
    }

    /// Releases the packets that are due.
    fn release(&mut self, now: Duration) -> io::Result<()> {
        let mut verdicts = vec![];
        while let Some(Reverse(delayed)) = self.delayed.peek()
            && delayed.until <= now
        {
            verdicts.push(self.number.verdict(delayed.id, &Verdict::Accept));
            self.delayed.pop();
        }
        // The length of a datagram is limited.
        verdicts.chunks(VERDICTS_MAX).try_for_each(|some| self.queue.send(some.iter().cloned()))
    }
}

const VERDICTS_MAX: usize = 256;

impl AsFd for NodeQueue {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.queue.as_fd()
    }
}

/// Sends the packet once more to its destination. Returns whether that succeeded.
fn send_duplicate(duplicates: &OwnedFd, packet: wire::Packet<'_>) -> bool {
    let Some(bytes) = packet.whole() else { return false };
    let target = SockaddrIn::from(SocketAddrV4::new(packet.target(), 0));
    sendto(duplicates.as_raw_fd(), bytes, &target, MsgFlags::MSG_DONTWAIT).is_ok()
}

/// The first kind of rule that the kernel accepts. No rule is left behind.
fn find_rule_kind(rules: &mut Socket, table: &Table, number: Queue) -> Result<QueueRule, Refusal> {
    let mut refusal = None;
    for rule_kind in QueueRule::ALL {
        let rule = table.queue_rule(Ipv4Addr::LOCALHOST, rule_kind, number);
        let transaction = netlink::transaction([rule, table.clear_queue_rules()]);
        match rules.transact(transaction) {
            Ok(_) => return Ok(rule_kind),
            Err(error) => {
                let step = format!("rule that queues packets ({})", rule_kind.as_str());
                refusal = Some(Refusal::new(step, &error));
            }
        }
    }
    Err(refusal.expect("there are means to try"))
}
