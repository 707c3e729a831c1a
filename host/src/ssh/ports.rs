//! Finds servers that already have a node's ports. They would answer its probes, and get its writes and faults.

use super::ANSWER_MAX;
use super::client::{Purpose, SshError, SshHost};
use super::testbed::source_addresses;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// What to do about an occupied port.
pub const OCCUPIED_REMEDY: &str =
    "stop that server, or give the trial other `ports`; to test a running cluster, use --at";

/// Prints the listening TCP sockets, whose state is `0A`. A kernel without IPv6 lacks the second file.
const LIST_LISTENERS: &str =
    "test -r /proc/net/tcp && { grep -hs ' 0A ' /proc/net/tcp /proc/net/tcp6; true; }";
const CONNECT_MAX: Duration = Duration::from_secs(1);

/// The TCP ports of a node.
#[derive(Clone, Debug, Default)]
pub struct Ports {
    /// The address that its peers and clients use.
    pub address: String,
    /// The port numbers.
    pub numbers: BTreeSet<u16>,
    /// Whether it counts as ready only once it answers at `address`. A server that listens elsewhere, as Debian's do on
    /// loopback, can then not be taken for it.
    pub is_probed_at_address: bool,
}

impl Ports {
    /// Says which of them are in use, if any are.
    pub async fn occupied(&self, host: &SshHost) -> Result<Option<String>, SshError> {
        let output = host.run(Purpose::Work, LIST_LISTENERS, ANSWER_MAX).await?;
        host.expect(&output, "list the ports that are in use")?;
        // A trial reports an address that does not resolve.
        let own = source_addresses(&self.address).unwrap_or_default();
        let mut taken = self.conflicts(&output.text(), &own);
        if taken.is_empty() {
            // A port that the firewall forwards, for example to a container, has no listener on the host.
            for ip in own {
                let addresses = self.numbers.iter().map(|port| SocketAddr::new(ip, *port));
                let served = futures_util::future::join_all(addresses.map(if_served)).await;
                taken.extend(served.into_iter().flatten());
            }
        }
        let taken: Vec<String> = taken.iter().map(SocketAddr::to_string).collect();
        let why = format!("a server that the trial did not start already listens on {}", taken.join(", "));
        Ok((!taken.is_empty()).then_some(why))
    }

    fn conflicts(&self, listeners: &str, own: &[IpAddr]) -> BTreeSet<SocketAddr> {
        let is_reached = |ip: IpAddr| ip.is_unspecified() || own.contains(&ip) || !self.is_probed_at_address;
        let listeners = listeners.lines().filter_map(local_address);
        listeners.filter(|at| self.numbers.contains(&at.port()) && is_reached(at.ip())).collect()
    }
}

/// The address, if a server accepts connections there. A port forwarder without one behind it hangs up at once.
async fn if_served(address: SocketAddr) -> Option<SocketAddr> {
    let stream = timeout(CONNECT_MAX, TcpStream::connect(address)).await.ok()?.ok()?;
    let has_hung_up = matches!(timeout(CONNECT_MAX, stream.peek(&mut [0])).await, Ok(Ok(0) | Err(_)));
    (!has_hung_up).then_some(address)
}

/// Parses a line of `/proc/net/tcp`, which prints an address as 32-bit words in the host's byte order. That is also
/// ours, since the host runs this binary.
fn local_address(line: &str) -> Option<SocketAddr> {
    let (words, port) = line.split_whitespace().nth(1)?.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..words.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(words.get(start..start + 8)?, 16).ok()?.to_ne_bytes());
    }
    let ip = match <[u8; 4]>::try_from(bytes) {
        Ok(v4) => IpAddr::from(v4),
        Err(bytes) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical(),
    };
    Some(SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_conflicts_if_a_client_or_probe_could_reach_it() {
        let own = ["10.0.0.1".parse().unwrap()];
        for (listener, is_probed_at_address, expected) in [
            ("00000000:094B", true, Some("0.0.0.0:2379")),
            ("0100000A:094B", true, Some("10.0.0.1:2379")),
            ("00000000000000000000000000000000:094B", true, Some("[::]:2379")),
            ("0000000000000000FFFF00000100000A:094B", true, Some("10.0.0.1:2379")),
            ("0100007F:094B", false, Some("127.0.0.1:2379")),
            ("0100007F:094B", true, None),
            ("00000000:0016", false, None),
            ("welcome:é", false, None),
        ] {
            let ports = Ports { numbers: [2379].into(), is_probed_at_address, ..Ports::default() };
            let found = ports.conflicts(&format!("  0: {listener} 00000000:0000 0A"), &own);
            assert_eq!(found.first().map(SocketAddr::to_string).as_deref(), expected, "{listener}");
        }
    }
}
