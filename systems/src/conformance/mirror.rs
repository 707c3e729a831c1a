//! Leads a client through the relay even if it connects to the addresses that its servers advertise.
//!
//! The relay listens on a loopback twin of each address, and replaces the one by the other in all traffic. They are
//! equally long, so that the length fields of any protocol stay correct.

use std::net::Ipv4Addr;

/// A loopback network for each length that the first three parts of an address usually have.
const TWINS: [&str; 5] = ["127.7.0.", "127.7.10.", "127.7.100.", "127.17.100.", "127.117.100."];

#[derive(Clone, Debug)]
pub(super) struct Mirror {
    /// The common beginning of the addresses, such as `10.77.0.`.
    network: String,
    twin: &'static str,
    addresses: Vec<String>,
}

impl Mirror {
    /// The mirror of those addresses that are in the network of `ip`, if that has a twin.
    pub fn of(ip: &str, mut addresses: Vec<String>) -> Option<Mirror> {
        let [a, b, c, _] = ip.parse::<Ipv4Addr>().ok()?.octets();
        let network = format!("{a}.{b}.{c}.");
        let twin = TWINS.into_iter().find(|twin| twin.len() == network.len())?;
        addresses.retain(|address| address.starts_with(&network));
        addresses.sort();
        addresses.dedup();
        Some(Mirror { network, twin, addresses })
    }

    /// Each twin, with its real address.
    pub fn routes(&self) -> impl Iterator<Item = (String, &String)> {
        self.addresses.iter().map(|address| (address.replacen(&self.network, self.twin, 1), address))
    }

    pub fn rewrite_reply(&self, bytes: &mut [u8]) {
        replace(bytes, &self.network, self.twin);
    }

    pub fn rewrite_request(&self, bytes: &mut [u8]) {
        replace(bytes, self.twin, &self.network);
    }
}

fn replace(bytes: &mut [u8], from: &str, to: &str) {
    for at in 0..bytes.len() {
        if bytes[at..].starts_with(from.as_bytes()) {
            bytes[at..at + to.len()].copy_from_slice(to.as_bytes());
        }
    }
}
