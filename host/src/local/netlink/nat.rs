//! The packet filter rules that lead this host's TCP connections to other addresses.

use super::reset::{match_port, match_tcp};
use super::{
    ACK, CHAIN_HOOK, CHAIN_NAME, CHAIN_TABLE, CHAIN_TYPE, CREATE, EXCLUSIVE, HOOK_NUMBER, HOOK_PRIORITY,
    IPV4, Message, NEW_CHAIN, REGISTER_1, Table, expression, match_address,
};
use std::net::{IpAddr, SocketAddrV4};

const CHAIN: &str = "redirect";
const REGISTER_2: u32 = 2;

impl Table {
    /// The chain that sees the first packet of each connection that this host opens.
    pub fn redirect_chain(&self) -> Message {
        const LOCAL_OUT: u32 = 3;
        // Before iptables' own chain, which has -100.
        const PRIORITY: i32 = -101;
        self.filter(NEW_CHAIN, ACK | CREATE | EXCLUSIVE)
            .text(CHAIN_TABLE, &self.name)
            .text(CHAIN_NAME, CHAIN)
            .nested(CHAIN_HOOK, |m| m.network(HOOK_NUMBER, LOCAL_OUT).network(HOOK_PRIORITY, PRIORITY as u32))
            .text(CHAIN_TYPE, "nat")
    }

    /// A rule of that chain, in a table for IPv4.
    pub fn redirect_rule(&self, wanted: SocketAddrV4, instead: SocketAddrV4) -> Message {
        const DESTINATION_PORT_OFFSET: u32 = 2;
        let address = IpAddr::V4(*wanted.ip());
        self.rule(CHAIN, |m| {
            let m = match_tcp(match_address(m, address, true), address);
            let m = match_port(m, DESTINATION_PORT_OFFSET, wanted.port());
            let m = load(m, REGISTER_1, &instead.ip().octets());
            translate_destination(load(m, REGISTER_2, &instead.port().to_be_bytes()))
        })
    }
}

fn load(message: Message, register: u32, value: &[u8]) -> Message {
    const DATA_VALUE: u16 = 1;
    expression(message, "immediate", |m| m.network(1, register).nested(2, |m| m.attribute(DATA_VALUE, value)))
}

/// To the address in the first register, and the port in the second.
fn translate_destination(message: Message) -> Message {
    const TYPE: u16 = 1;
    const FAMILY: u16 = 2;
    const ADDRESS_REGISTER: u16 = 3;
    const PORT_REGISTER: u16 = 5;
    const DESTINATION: u32 = 1;
    expression(message, "nat", |m| {
        m.network(TYPE, DESTINATION)
            .network(FAMILY, IPV4.into())
            .network(ADDRESS_REGISTER, REGISTER_1)
            .network(PORT_REGISTER, REGISTER_2)
    })
}
