//! An nftables table of this trial, in the network namespace in which it was opened: each rule drops and
//! counts packets from one address.

use super::netlink::socket::Socket;
use super::netlink::{self, Rule, Table};
use crate::agent::protocol::ClosedPorts;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Addresses reserved for documentation, which no host has (RFC 5737, RFC 3849).
const UNUSED_V4: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
const UNUSED_V6: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1);

/// The table in the kernel. Dropping this leaves it there.
#[derive(Debug)]
pub struct Filter {
    table: Table,
    socket: Socket,
}

impl Filter {
    /// Creates a table for IPv4 in the current network namespace. Tests everything that a cut needs, so that
    /// an unsupported kernel is noticed now.
    pub fn v4(name: &str) -> io::Result<Filter> {
        Filter::of(Table::v4(name))
    }

    /// The same for IPv6.
    pub fn v6(name: &str) -> io::Result<Filter> {
        Filter::of(Table::v6(name))
    }

    /// The same for any table.
    pub fn of(table: Table) -> io::Result<Filter> {
        let unused = if table.is_v4() { UNUSED_V4.into() } else { UNUSED_V6.into() };
        let mut filter = Filter { table, socket: Socket::filter()? };
        filter.change(vec![filter.table.create(), filter.table.chain()])?;
        let tested = filter.self_test(unused);
        if tested.is_err() {
            // A table that is supported only in part must not stay.
            let _ = filter.remove();
        }
        tested.map(|()| filter)
    }

    /// Adds a rule, reads it back and removes it; it affects no packets.
    fn self_test(&mut self, unused: IpAddr) -> io::Result<()> {
        self.drop_from(&[unused])?;
        let rules = self.rules()?;
        let rule = rules.iter().find(|rule| rule.source == unused);
        let rule = rule.ok_or_else(|| io::Error::from_raw_os_error(libc::EPROTO))?;
        self.change(vec![self.table.delete_rule(rule.handle)])
    }

    /// Exempts the TCP connections with these ports from all later rules.
    pub fn spare(&mut self, ports: &[u16]) -> io::Result<()> {
        self.change(self.table.spare_rules(ports))
    }

    /// Closes ports, all from the same instant on.
    pub fn close(&mut self, closed: &ClosedPorts) -> io::Result<()> {
        self.change(self.table.closing_rules(closed))
    }

    /// Drops packets from these addresses, all from the same instant on.
    pub fn drop_from(&mut self, sources: &[IpAddr]) -> io::Result<()> {
        self.change(sources.iter().map(|source| self.table.drop_rule(*source)).collect())
    }

    /// Rejects packets from these addresses: connections are reset when they are used.
    pub fn reject_from(&mut self, sources: &[IpAddr]) -> io::Result<()> {
        self.change(sources.iter().flat_map(|source| self.table.reset_rules(*source)).collect())
    }

    /// Accepts packets from these addresses again.
    pub fn accept_from(&mut self, sources: &[IpAddr]) -> io::Result<()> {
        let rules = self.rules()?;
        let gone = rules.iter().filter(|rule| sources.contains(&rule.source));
        self.change(gone.map(|rule| self.table.delete_rule(rule.handle)).collect())
    }

    /// How many packets from this address the rules in force have dropped.
    pub fn dropped(&mut self, source: IpAddr) -> io::Result<u64> {
        let rules = self.rules()?;
        Ok(rules.iter().filter(|rule| rule.source == source).map(|rule| rule.packets).sum())
    }

    fn rules(&mut self) -> io::Result<Vec<Rule>> {
        let entries = self.socket.transact(vec![self.table.list_rules()])?;
        Ok(entries.iter().filter_map(|entry| Rule::parse(entry)).collect())
    }

    /// Removes the table. It is no error if it does not exist, or cannot exist.
    pub fn remove(&mut self) -> io::Result<()> {
        match self.change(vec![self.table.delete()]) {
            Err(error)
                if [libc::ENOENT, libc::EOPNOTSUPP, libc::EAFNOSUPPORT]
                    .contains(&error.raw_os_error().unwrap_or(0)) =>
            {
                Ok(())
            }
            other => other,
        }
    }

    fn change(&mut self, changes: Vec<netlink::Message>) -> io::Result<()> {
        if changes.is_empty() {
            return Ok(());
        }
        self.socket.transact(netlink::transaction(changes)).map(|_| ())
    }
}

/// Removes the tables of this name from the current network namespace, if there are any.
pub fn remove(name: &str) -> io::Result<()> {
    for table in [Table::v4(name), Table::v6(name)] {
        Filter { table, socket: Socket::filter()? }.remove()?;
    }
    Ok(())
}

/// Whether the kernel supports nftables; changes nothing.
pub fn probe() -> io::Result<()> {
    // Requests the rules of a table that does not exist: a kernel with nftables answers that there is none.
    match Socket::filter()?.transact(vec![Table::v4("elenchus-probe").list_rules()]) {
        Err(error) if error.raw_os_error() != Some(libc::ENOENT) => Err(error),
        _ => Ok(()),
    }
}
