//! Netlink messages for packet queues: the rules that fill one, the queue itself, the verdicts.
//!
//! Two kinds of rule pass a packet to user space: the `queue` statement of nftables, and the target `NFQUEUE`
//! of xtables, which nftables accepts too; a kernel may have been built with only one of them. Layouts follow
//! `linux/netfilter/nfnetlink_queue.h`, `nf_tables_compat.h` and `xt_NFQUEUE.h`.

use super::{
    ACK, APPEND, Attributes, CHAIN_HOOK, CHAIN_NAME, CHAIN_POLICY, CHAIN_TABLE, CHAIN_TYPE, CREATE,
    DELETE_RULE, HEADER, HOOK_NUMBER, HOOK_PRIORITY, Message, NEW_CHAIN, NEW_RULE, REGISTER_1, RULE_CHAIN,
    RULE_EXPRESSIONS, RULE_TABLE, TABLE_NAME, Table, expression, family, match_source,
};
use std::net::Ipv4Addr;

const QUEUE_SUBSYSTEM: u16 = 3;
const PACKET: u16 = 0;
const VERDICT: u16 = 1;
const CONFIG: u16 = 2;
const PAYLOAD: u16 = 10;
const CHAIN: &str = "packets";

/// The kind of rule that passes packets to the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueRule {
    /// The `queue` statement of nftables.
    Nft,
    /// The target `NFQUEUE` of xtables.
    Xtables,
}

impl QueueRule {
    /// Both, in the order in which they are tried.
    pub const ALL: [QueueRule; 2] = [QueueRule::Nft, QueueRule::Xtables];

    /// Its name in messages.
    pub fn as_str(self) -> &'static str {
        match self {
            QueueRule::Nft => "nft queue",
            QueueRule::Xtables => "xtables NFQUEUE",
        }
    }
}

// ---- rules --------------------------------------------------------------------------------------------

impl Table {
    /// Creates it, unless it exists.
    pub fn create_unless_there(&self) -> Message {
        self.filter(super::NEW_TABLE, ACK | CREATE).text(TABLE_NAME, &self.name)
    }

    /// The chain of the queue rules. It sees packets before the chain of cuts does, so that a packet that was
    /// delayed while its link was cut is dropped there.
    pub fn queue_chain(&self) -> Message {
        const LOCAL_IN: u32 = 1;
        const BEFORE_CUTS: i32 = -1;
        const ACCEPT: u32 = 1;
        self.filter(NEW_CHAIN, ACK | CREATE)
            .text(CHAIN_TABLE, &self.name)
            .text(CHAIN_NAME, CHAIN)
            .nested(CHAIN_HOOK, |m| {
                m.network(HOOK_NUMBER, LOCAL_IN).attribute(HOOK_PRIORITY, &BEFORE_CUTS.to_be_bytes())
            })
            .network(CHAIN_POLICY, ACCEPT)
            .text(CHAIN_TYPE, "filter")
    }

    /// A rule that passes packets from `source` to the queue, except those received on the loopback. While no
    /// process serves the queue, all packets pass.
    pub fn queue_rule(&self, source: Ipv4Addr, rule_kind: QueueRule, queue: Queue) -> Message {
        const BYPASS: u16 = 1;
        let rule = self.filter(NEW_RULE, ACK | CREATE | APPEND);
        rule.text(RULE_TABLE, &self.name).text(RULE_CHAIN, CHAIN).nested(RULE_EXPRESSIONS, |m| {
            let m = match_source(not_by_loopback(m), source.into());
            match rule_kind {
                QueueRule::Nft => expression(m, "queue", |m| {
                    m.attribute(1, &queue.0.to_be_bytes())
                        .attribute(2, &1u16.to_be_bytes())
                        .attribute(3, &BYPASS.to_be_bytes())
                }),
                QueueRule::Xtables => expression(m, "target", |m| {
                    // `xt_NFQ_info_v3`: the first queue, how many, flags; filled up to 8 bytes.
                    let info: Vec<u8> =
                        [queue.0, 1, BYPASS, 0].iter().flat_map(|word| word.to_ne_bytes()).collect();
                    m.text(1, "NFQUEUE").network(2, 3).attribute(3, &info)
                }),
            }
        })
    }

    /// Rules that let TCP packets to and from these ports bypass the later queue rules.
    pub fn queue_spare_rules(&self, ports: &[u16]) -> Vec<Message> {
        self.spare_rules_in(CHAIN, ports)
    }

    /// Removes all queue rules. The chain stays: when the kernel unhooks a chain, it drops all packets that
    /// wait in the queues of its namespace.
    pub fn clear_queue_rules(&self) -> Message {
        self.filter(DELETE_RULE, ACK).text(RULE_TABLE, &self.name).text(RULE_CHAIN, CHAIN)
    }
}

fn not_by_loopback(message: Message) -> Message {
    const INTERFACE_IN: u32 = 4;
    const NOT_EQUAL: u32 = 1;
    const DATA_VALUE: u16 = 1;
    /// The loopback is interface 1 in every network namespace.
    const LOOPBACK: u32 = 1;
    let message = expression(message, "meta", |m| m.network(1, REGISTER_1).network(2, INTERFACE_IN));
    expression(message, "cmp", |m| {
        m.network(1, REGISTER_1)
            .network(2, NOT_EQUAL)
            .nested(super::COMPARE_DATA, |m| m.attribute(DATA_VALUE, &LOOPBACK.to_ne_bytes()))
    })
}

// ---- the queue ----------------------------------------------------------------------------------------

/// The number of a queue; each program that queues packets in a network namespace has its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Queue(pub u16);

impl Queue {
    fn message(self, kind: u16, flags: u16) -> Message {
        Message::new(QUEUE_SUBSYSTEM << 8 | kind, flags).body(&family(0, self.0))
    }

    /// Creates the queue, served by the socket that sends this. It holds up to `packets`; when it is full,
    /// further packets pass.
    pub fn bind(self, packets: u32) -> Message {
        const COMMAND: u16 = 1;
        const BIND: u8 = 1;
        const LENGTH_MAX: u16 = 3;
        const MASK: u16 = 4;
        const FLAGS: u16 = 5;
        const FAIL_OPEN: u32 = 1;
        self.message(CONFIG, ACK)
            .attribute(COMMAND, &[BIND, 0, 0, 0])
            .network(LENGTH_MAX, packets)
            .network(MASK, FAIL_OPEN)
            .network(FLAGS, FAIL_OPEN)
    }

    /// The number of bytes of each packet that are copied to user space, at most; answered only if refused.
    /// Before it copies a packet, the kernel fills in checksums that were left to the hardware, and splits
    /// segments that it had merged.
    pub fn copy(self, bytes: u16) -> Message {
        const PARAMETERS: u16 = 2;
        const COPY_PACKET: u8 = 2;
        let [a, b, c, d] = u32::from(bytes).to_be_bytes();
        self.message(CONFIG, 0).attribute(PARAMETERS, &[a, b, c, d, COPY_PACKET])
    }

    /// The verdict on packet `id`; answered only if there is no such packet.
    pub fn verdict(self, id: u32, verdict: &Verdict) -> Message {
        const HEAD: u16 = 2;
        const DROP: u32 = 0;
        const ACCEPT: u32 = 1;
        let code = if *verdict == Verdict::Drop { DROP } else { ACCEPT };
        let mut head = code.to_be_bytes().to_vec();
        head.extend(id.to_be_bytes());
        let message = self.message(VERDICT, 0).attribute(HEAD, &head);
        match verdict {
            Verdict::Replace(bytes) => message.attribute(PAYLOAD, bytes),
            Verdict::Accept | Verdict::Drop => message,
        }
    }
}

/// The verdict on a queued packet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It passes.
    Accept,
    /// It is dropped.
    Drop,
    /// It passes with these bytes instead; the kernel verifies its checksum as for a received packet.
    Replace(Vec<u8>),
}

/// A packet that waits in the queue for its verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Packet<'a> {
    /// The id that the kernel gave it.
    pub id: u32,
    /// Its bytes from the IP header on, as far as they were copied.
    pub bytes: &'a [u8],
}

impl<'a> Packet<'a> {
    /// Reads one message from the kernel, header included. `None` if it is no packet.
    pub fn parse(message: &'a [u8]) -> Option<Packet<'a>> {
        const HEAD: u16 = 1;
        let kind = u16::from_ne_bytes(message.get(4..6)?.try_into().ok()?);
        if kind != QUEUE_SUBSYSTEM << 8 | PACKET {
            return None;
        }
        let (mut id, mut bytes): (_, &[u8]) = (None, &[]);
        for (kind, payload) in Attributes(message.get(HEADER + 4..)?) {
            match kind {
                HEAD => id = Some(u32::from_be_bytes(payload.get(..4)?.try_into().ok()?)),
                PAYLOAD => bytes = payload,
                _ => {}
            }
        }
        Some(Packet { id: id?, bytes })
    }
}

#[cfg(all(test, target_endian = "little"))]
mod tests {
    use super::*;
    use crate::local::netlink::tests::check;
    use crate::local::netlink::{Answer, Answers};

    fn table() -> Table {
        Table::v4("elenchus")
    }

    #[test]
    fn the_queue_chain_comes_before_the_chain_of_cuts() {
        check(
            table().queue_chain(),
            "58000000 030a0504 07000000 00000000 02000000
             0d000100 656c656e 63687573 00000000  0c000300 7061636b 65747300
             14000480 08000100 00000001 08000200 ffffffff
             08000500 00000001  0b000700 66696c74 65720000",
        );
    }

    #[test]
    fn a_queue_rule_matches_interface_and_source() {
        let before = "060a050c 07000000 00000000 02000000
             0d000100 656c656e 63687573 00000000  0c000200 7061636b 65747300";
        let compares = "24000180 09000100 6d657461 00000000
                 14000280 08000100 00000001 08000200 00000004
               2c000180 08000100 636d7000
                 20000280 08000100 00000001 08000200 00000001 0c000380 08000100 01000000
               34000180 0c000100 7061796c 6f616400
                 24000280 08000100 00000001 08000200 00000001 08000300 0000000c 08000400 00000004
               2c000180 08000100 636d7000
                 20000280 08000100 00000001 08000200 00000000 0c000380 08000100 0a4d0003";
        let source = Ipv4Addr::new(10, 77, 0, 3);
        let statement = "2c000180 0a000100 71756575 65000000
                 1c000280 06000100 00000000 06000200 00010000 06000300 00010000";
        check(
            table().queue_rule(source, QueueRule::Nft, Queue(0)),
            &format!("10010000 {before} e0000480 {compares} {statement}"),
        );
        let target = "34000180 0b000100 74617267 65740000
                 24000280 0c000100 4e465155 45554500 08000200 00000003 0c000300 00000100 01000000";
        check(
            table().queue_rule(source, QueueRule::Xtables, Queue(0)),
            &format!("18010000 {before} e8000480 {compares} {target}"),
        );
    }

    #[test]
    fn a_queue_fails_open_and_copies_a_limited_length() {
        check(
            Queue(0).bind(1024),
            "34000000 02030500 07000000 00000000 00000000
             08000100 01000000  08000300 00000400  08000400 00000001  08000500 00000001",
        );
        check(
            Queue(0).copy(0xffff),
            "20000000 02030100 07000000 00000000 00000000  09000200 0000ffff 02000000",
        );
    }

    #[test]
    fn a_verdict_has_the_packet_id_and_may_replace_the_packet() {
        let head = "01030100 07000000 00000000 00000000";
        check(Queue(0).verdict(5, &Verdict::Accept), &format!("20000000 {head} 0c000200 00000001 00000005"));
        check(Queue(0).verdict(5, &Verdict::Drop), &format!("20000000 {head} 0c000200 00000000 00000005"));
        check(
            Queue(0).verdict(5, &Verdict::Replace(vec![1, 2, 3])),
            &format!("28000000 {head} 0c000200 00000001 00000005 07000a00 01020300"),
        );
    }

    fn packet() -> Vec<u8> {
        Message::new(QUEUE_SUBSYSTEM << 8 | PACKET, 0)
            .body(&family(2, 0))
            .attribute(1, &[0, 0, 0, 9, 8, 0, 1, 0])
            .attribute(PAYLOAD, &[0x45, 1, 2, 3, 4])
            .into_bytes(0)
    }

    #[test]
    fn a_packet_is_parsed_among_other_answers() {
        let mut datagram = packet();
        datagram.resize(datagram.len().next_multiple_of(4), 0);
        datagram.extend(Message::new(2, 0).body(&(-2i32).to_ne_bytes()).body(&[0; 16]).into_bytes(4));
        let answers: Vec<_> = Answers(&datagram).collect();
        let Answer::Entry(0, entry) = answers[0] else { panic!("{answers:?}") };
        assert_eq!(Packet::parse(entry), Some(Packet { id: 9, bytes: &[0x45, 1, 2, 3, 4] }));
        assert_eq!(answers[1], Answer::Done(4, Err(2)));
    }

    #[test]
    fn corrupted_messages_cause_no_panic() {
        let whole = packet();
        for end in 0..whole.len() - 12 {
            assert_eq!(Packet::parse(&whole[..end]), None, "cut at {end}");
        }
        for place in 0..whole.len() {
            for value in [0, 1, 0x7f, 0xff] {
                let mut bytes = whole.clone();
                bytes[place] = value;
                let _ = Packet::parse(&bytes);
            }
        }
        assert_eq!(
            Packet::parse(
                &Message::new(crate::local::netlink::SUBSYSTEM << 8, 0).body(&[0; 40]).into_bytes(1)
            ),
            None
        );
    }
}
