//! The packet filter rules that close TCP ports to all but some addresses.

use super::reset::{accept, discard, match_port, match_tcp};
use super::{CHAIN, COMPARE_DATA, Message, REGISTER_1, Table, expression, match_address, match_source};
use crate::agent::protocol::ClosedPorts;
use std::net::IpAddr;

/// The offset of the destination port in the TCP header.
const DESTINATION_PORT: u32 = 2;

impl Table {
    /// The rules for the table's version of IP. What one of them accepts is still subject to other tables.
    pub fn closing_rules(&self, closed: &ClosedPorts) -> Vec<Message> {
        let version = if self.is_v4() { IpAddr::from([0u8; 4]) } else { IpAddr::from([0u8; 16]) };
        let to_port = |m, port| match_port(match_tcp(m, version), DESTINATION_PORT, port);
        let mut rules = vec![self.rule(CHAIN, |m| accept(match_loopback(m)))];
        for source in closed.admitted.iter().filter(|source| source.is_ipv4() == self.is_v4()) {
            rules.push(self.rule(CHAIN, |m| accept(match_source(m, *source))));
        }
        for server in closed.spared.iter().filter(|server| server.is_ipv4() == self.is_v4()) {
            rules.push(
                self.rule(CHAIN, |m| accept(to_port(match_address(m, server.ip(), true), server.port()))),
            );
        }
        rules.extend(closed.ports.iter().map(|port| self.rule(CHAIN, |m| discard(to_port(m, *port)))));
        rules
    }
}

/// Matches only what the host sends to itself, from any of its addresses.
fn match_loopback(message: Message) -> Message {
    const INPUT_INTERFACE: u32 = 4;
    const LOOPBACK_INDEX: u32 = 1;
    const EQUAL: u32 = 0;
    const DATA_VALUE: u16 = 1;
    let message = expression(message, "meta", |m| m.network(1, REGISTER_1).network(2, INPUT_INTERFACE));
    expression(message, "cmp", |m| {
        m.network(1, REGISTER_1)
            .network(2, EQUAL)
            .nested(COMPARE_DATA, |m| m.native(DATA_VALUE, LOOPBACK_INDEX))
    })
}
