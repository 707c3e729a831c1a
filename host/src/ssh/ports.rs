//! Finds servers that already have a node's ports. They would answer its probes, and get its writes and faults.

use super::ANSWER_MAX;
use super::client::{Purpose, SshError, SshHost};
use super::network::{Network, Route, resolved};
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::io;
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
    /// The port numbers.
    pub numbers: BTreeSet<u16>,
    /// Those of them that the node is known to listen on.
    pub declared: BTreeSet<u16>,
    /// Those of them that clients and probes connect to.
    pub dialled: BTreeSet<u16>,
    /// Whether it counts as ready only once it answers at its address. A server that listens elsewhere, as Debian's do on
    /// loopback, can then not be taken for it.
    pub is_probed_at_address: bool,
}

impl Ports {
    /// Says which of them are in use, if any are.
    pub async fn occupied(
        &self,
        host: &SshHost,
        route: &Route,
        network: &Network,
    ) -> Result<Option<String>, SshError> {
        let own = [resolved(&route.address), vec![route.bind]].concat();
        let mut taken = self.conflicts(&listeners(host).await?, &own);
        if taken.is_empty() {
            // A port that the firewall forwards, for example to a container, has no listener on the host.
            let served = join_all(self.numbers.iter().map(|port| if_forwarded(*port, route, network))).await;
            taken.extend(served.into_iter().flatten());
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

async fn listeners(host: &SshHost) -> Result<String, SshError> {
    let output = host.run(Purpose::Work, LIST_LISTENERS, ANSWER_MAX).await?;
    host.expect(&output, "list the ports that are in use")?;
    Ok(output.text().to_string())
}

/// The servers on the host that have one of these ports.
pub(super) async fn servers_on(
    host: &SshHost,
    ports: &BTreeSet<u16>,
) -> Result<BTreeSet<SocketAddr>, SshError> {
    let listeners = listeners(host).await?;
    Ok(listeners.lines().filter_map(local_address).filter(|server| ports.contains(&server.port())).collect())
}

/// The node's address with this port, if a server answers there on any way that leads to the host.
async fn if_forwarded(port: u16, route: &Route, network: &Network) -> Option<SocketAddr> {
    let address = format!("{}:{port}", route.address);
    let relay = network.relay();
    let mut answers = (route.is_direct || relay.is_none()) && is_served(TcpStream::connect(&address)).await;
    if let Some(relay) = relay {
        answers |= is_served(relay.connect(&route.node, &address)).await;
    }
    answers.then_some(SocketAddr::new(route.bind, port))
}

/// Whether a server accepts the connection. A port forwarder without one behind it hangs up at once.
async fn is_served(connect: impl Future<Output = io::Result<TcpStream>>) -> bool {
    let Ok(Ok(stream)) = timeout(CONNECT_MAX, connect).await else { return false };
    !matches!(timeout(CONNECT_MAX, stream.peek(&mut [0])).await, Ok(Ok(0) | Err(_)))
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
