//! The packet filter rules that cut a link by resetting its connections, and those that spare some ports.
//!
//! A cut has two rules. TCP resets pass, since otherwise they would be lost when the link is cut both ways;
//! all other packets are rejected and counted. The kernel answers a packet of a connection with a reset that
//! appears to come from the receiver, and drops all others.

use super::{
    ACK, APPEND, CHAIN, COMPARE_DATA, COUNTER_PACKETS, CREATE, Message, NEW_RULE, REGISTER_1, RULE_CHAIN,
    RULE_EXPRESSIONS, RULE_TABLE, Table, expression, match_source,
};
use std::net::IpAddr;

const NETWORK_HEADER: u32 = 1;
const TRANSPORT_HEADER: u32 = 2;
const DATA_VALUE: u16 = 1;

impl Table {
    /// Rules that reject and count packets from `source`, an address of the IP version of the table.
    pub fn reset_rules(&self, source: IpAddr) -> [Message; 2] {
        const TCP_RESET: u32 = 1;
        [
            self.rule(CHAIN, |m| accept(match_resets(match_source(m, source), source))),
            self.rule(CHAIN, |m| {
                let m = match_source(m, source);
                let m =
                    expression(m, "counter", |m| m.attribute(1, &[0; 8]).attribute(COUNTER_PACKETS, &[0; 8]));
                expression(m, "reject", |m| m.network(1, TCP_RESET))
            }),
        ]
    }

    /// Rules that let TCP packets to and from these ports bypass the later rules of cuts.
    pub fn spare_rules(&self, ports: &[u16]) -> Vec<Message> {
        self.spare_rules_in(CHAIN, ports)
    }

    pub(super) fn spare_rules_in(&self, chain: &str, ports: &[u16]) -> Vec<Message> {
        const SOURCE_AND_DESTINATION: [u32; 2] = [0, 2];
        let version = if self.is_v4() { IpAddr::from([0u8; 4]) } else { IpAddr::from([0u8; 16]) };
        let rule =
            |port, offset| self.rule(chain, |m| accept(match_port(match_tcp(m, version), offset, port)));
        ports.iter().flat_map(|port| SOURCE_AND_DESTINATION.map(|offset| rule(*port, offset))).collect()
    }

    pub(super) fn rule(&self, chain: &str, fill: impl FnOnce(Message) -> Message) -> Message {
        self.filter(NEW_RULE, ACK | CREATE | APPEND)
            .text(RULE_TABLE, &self.name)
            .text(RULE_CHAIN, chain)
            .nested(RULE_EXPRESSIONS, fill)
    }
}

/// Matches only TCP, in the IP version of this address, for the expressions that follow.
pub(super) fn match_tcp(message: Message, address: IpAddr) -> Message {
    // The next-header field of IPv6; packets with extension headers do not match.
    let protocol_offset = if address.is_ipv4() { 9 } else { 6 };
    const TCP: u8 = 6;
    const EQUAL: u32 = 0;
    compare(load_byte(message, NETWORK_HEADER, protocol_offset), EQUAL, TCP)
}

/// Matches only TCP resets for the expressions that follow.
fn match_resets(message: Message, source: IpAddr) -> Message {
    const FLAGS_OFFSET: u32 = 13;
    const RESET: u8 = 4;
    const NOT_EQUAL: u32 = 1;
    let message = match_tcp(message, source);
    let message = expression(load_byte(message, TRANSPORT_HEADER, FLAGS_OFFSET), "bitwise", |m| {
        m.network(1, REGISTER_1)
            .network(2, REGISTER_1)
            .network(3, 1)
            .nested(4, |m| m.attribute(DATA_VALUE, &[RESET]))
            .nested(5, |m| m.attribute(DATA_VALUE, &[0]))
    });
    compare(message, NOT_EQUAL, 0)
}

/// Matches the port at this offset of the TCP header.
pub(super) fn match_port(message: Message, offset: u32, port: u16) -> Message {
    const EQUAL: u32 = 0;
    let message = expression(message, "payload", |m| {
        m.network(1, REGISTER_1).network(2, TRANSPORT_HEADER).network(3, offset).network(4, 2)
    });
    expression(message, "cmp", |m| {
        m.network(1, REGISTER_1)
            .network(2, EQUAL)
            .nested(COMPARE_DATA, |m| m.attribute(DATA_VALUE, &port.to_be_bytes()))
    })
}

/// Loads a byte of the packet.
fn load_byte(message: Message, header: u32, offset: u32) -> Message {
    expression(message, "payload", |m| {
        m.network(1, REGISTER_1).network(2, header).network(3, offset).network(4, 1)
    })
}

/// Compares the byte that was loaded.
pub(super) fn compare(message: Message, how: u32, with: u8) -> Message {
    expression(message, "cmp", |m| {
        m.network(1, REGISTER_1).network(2, how).nested(COMPARE_DATA, |m| m.attribute(DATA_VALUE, &[with]))
    })
}

pub(super) fn accept(message: Message) -> Message {
    const ACCEPT: u32 = 1;
    verdict(message, ACCEPT)
}

pub(super) fn discard(message: Message) -> Message {
    const DROP: u32 = 0;
    verdict(message, DROP)
}

fn verdict(message: Message, code: u32) -> Message {
    const VERDICT_REGISTER: u32 = 0;
    const DATA_VERDICT: u16 = 2;
    expression(message, "immediate", |m| {
        m.network(1, VERDICT_REGISTER).nested(2, |m| m.nested(DATA_VERDICT, |m| m.network(1, code)))
    })
}

#[cfg(all(test, target_endian = "little"))]
mod tests {
    use super::*;
    use crate::local::netlink::{RULE_HANDLE, Rule};

    #[test]
    fn both_rules_are_parsed_with_their_source() {
        let v4: IpAddr = [10, 77, 0, 3].into();
        let v6: IpAddr = "fd00::3".parse().unwrap();
        let (four, six) = (Table::v4("elenchus"), Table::v6("elenchus"));
        let rules = four.reset_rules(v4).map(|rule| (v4, rule)).into_iter();
        for (source, rule) in rules.chain(six.reset_rules(v6).map(|rule| (v6, rule))) {
            let sent = rule.attribute(RULE_HANDLE, &17u64.to_be_bytes()).into_bytes(1);
            assert_eq!(Rule::parse(&sent), Some(Rule { handle: 17, source, packets: 0 }));
            for end in 0..sent.len() {
                assert_eq!(Rule::parse(&sent[..end]), None, "cut at {end}");
            }
        }
    }
}
