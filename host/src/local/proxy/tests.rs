//! Links that stall, reset and delay, between two sockets of this process.

use super::*;
use crate::local::links::Links;
use elenchus_core::fault::{FaultId, Link, PacketFault};
use nix::sys::socket::{Shutdown, shutdown};
use std::io::{Read, Write};
use std::net::TcpStream as Stream;
use std::os::fd::AsRawFd;

struct Pair {
    links: Links,
    listener: TcpListener,
    addresses: Addresses,
    nodes: Vec<NodeId>,
    gates: Vec<Arc<Gate>>,
}

impl Pair {
    fn new() -> Pair {
        let nodes = NodeId::numbered(2);
        // A fork of another test can keep the listener open with which a port was probed.
        let bound = (0..10).find_map(|_| {
            let ports = Ports::take(&nodes, None).unwrap();
            let addresses = ports.addresses().unwrap();
            let listener = TcpListener::bind(addresses.listen(&nodes[1])).ok()?;
            Some((ports, addresses, listener))
        });
        let (ports, addresses, listener) = bound.expect("a free port");
        let proxy = ports.serve().unwrap();
        let gates = proxy.gates.values().cloned().collect();
        Pair { links: Links::new(&nodes, Box::new(proxy)), listener, addresses, nodes, gates }
    }

    /// Waits until traffic has reached a closed gate. Before that, silence says nothing about the cut.
    fn wait_until_held_back(&self) {
        let began = std::time::Instant::now();
        while self.gates.iter().all(|gate| gate.held_back.load(Relaxed) == 0) {
            assert!(began.elapsed() < Duration::from_secs(20), "nothing is held back");
            thread::sleep(Duration::from_millis(2));
        }
    }

    /// Whether a new connection is ended. The reset may arrive before `connect` returns.
    fn is_refused(&self) -> bool {
        match Stream::connect(self.addresses.peer(&self.nodes[0], &self.nodes[1])) {
            Ok(mut stream) => {
                stream.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
                has_ended(&mut stream)
            }
            Err(error) => error.kind() == io::ErrorKind::ConnectionReset,
        }
    }

    fn dial(&self) -> Stream {
        let stream = Stream::connect(self.addresses.peer(&self.nodes[0], &self.nodes[1])).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
        stream
    }

    fn accept(&self) -> Stream {
        let stream = self.listener.accept().unwrap().0;
        stream.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
        stream
    }

    fn link(&self, from: usize, to: usize) -> Link {
        Link { from: self.nodes[from].clone(), to: self.nodes[to].clone() }
    }
}

fn silent(stream: &mut Stream) -> bool {
    stream.set_read_timeout(Some(Duration::from_millis(50))).unwrap();
    let nothing = stream.read(&mut [0]).is_err_and(|e| e.kind() == io::ErrorKind::WouldBlock);
    stream.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    nothing
}

fn hear(stream: &mut Stream, expect: &[u8]) {
    let mut got = vec![0; expect.len()];
    stream.read_exact(&mut got).unwrap();
    assert_eq!(got, expect);
}

#[test]
fn a_cut_stalls_one_direction_until_it_is_mended() {
    let pair = Pair::new();
    let mut client = pair.dial();
    let mut listener = pair.accept();
    client.write_all(b"one").unwrap();
    hear(&mut listener, b"one");

    pair.links.cut(FaultId(1), &[pair.link(0, 1)]).unwrap();
    client.write_all(b"two").unwrap();
    listener.write_all(b"back").unwrap();
    hear(&mut client, b"back");
    pair.wait_until_held_back();
    assert!(silent(&mut listener));

    assert!(pair.links.mend(FaultId(1)).unwrap().count > 0);
    hear(&mut listener, b"two");
}

#[test]
fn answers_stall_when_their_own_link_is_cut() {
    let pair = Pair::new();
    let mut client = pair.dial();
    let mut listener = pair.accept();
    pair.links.cut(FaultId(1), &[pair.link(1, 0)]).unwrap();
    client.write_all(b"there").unwrap();
    hear(&mut listener, b"there");
    listener.write_all(b"back").unwrap();
    assert!(silent(&mut client));
    pair.links.mend(FaultId(1)).unwrap();
    hear(&mut client, b"back");
}

#[test]
fn a_new_connection_waits_until_both_ways_are_open() {
    for (from, to) in [(0, 1), (1, 0)] {
        let pair = Pair::new();
        pair.links.cut(FaultId(1), &[pair.link(from, to)]).unwrap();
        let mut client = pair.dial();
        client.write_all(b"knock").unwrap();
        pair.listener.set_nonblocking(true).unwrap();
        pair.wait_until_held_back();
        thread::sleep(Duration::from_millis(50));
        assert!(pair.listener.accept().is_err());
        pair.listener.set_nonblocking(false).unwrap();
        assert!(pair.links.mend(FaultId(1)).unwrap().count > 0);
        hear(&mut pair.accept(), b"knock");
    }
}

fn has_ended(stream: &mut Stream) -> bool {
    stream.read(&mut [0]).map_or_else(|error| error.kind() != io::ErrorKind::WouldBlock, |got| got == 0)
}

#[test]
fn a_reset_link_ends_idle_connections_and_new_ones() {
    for (from, to) in [(0, 1), (1, 0)] {
        let pair = Pair::new();
        let (mut client, mut listener) = (pair.dial(), pair.accept());
        pair.links.reset(FaultId(1), &[pair.link(from, to)]).unwrap();
        assert!(has_ended(&mut client) && has_ended(&mut listener));
        assert!(pair.is_refused());
        assert!(pair.links.mend(FaultId(1)).unwrap().count >= 2);
        let mut again = pair.dial();
        again.write_all(b"again").unwrap();
        hear(&mut pair.accept(), b"again");
    }
}

#[test]
fn the_end_of_a_stream_is_delayed_by_a_cut() {
    let pair = Pair::new();
    let client = pair.dial();
    let mut listener = pair.accept();
    pair.links.cut(FaultId(1), &[pair.link(0, 1)]).unwrap();
    drop(client);
    assert!(silent(&mut listener));
    pair.links.mend(FaultId(1)).unwrap();
    assert_eq!(listener.read(&mut [0]).unwrap(), 0);
}

#[test]
fn a_stalled_link_buffers_a_bounded_amount() {
    let pair = Pair::new();
    let mut client = pair.dial();
    let mut listener = pair.accept();
    pair.links.cut(FaultId(1), &[pair.link(0, 1)]).unwrap();
    client.set_write_timeout(Some(Duration::from_millis(100))).unwrap();
    let (chunk, mut sent) = (vec![7; 1 << 16], 0);
    while let Ok(length) = client.write(&chunk) {
        sent += length;
        assert!(sent < 64 << 20, "a stalled link accepted 64 MiB");
    }
    pair.links.mend(FaultId(1)).unwrap();
    let mut received = vec![0; sent];
    listener.read_exact(&mut received).unwrap();
    assert!(received.iter().all(|byte| *byte == 7));
}

#[test]
fn a_node_that_does_not_listen_ends_the_connection() {
    let pair = Pair::new();
    // A listener that is only dropped stays open in a fork of another test.
    shutdown(pair.listener.as_raw_fd(), Shutdown::Both).unwrap();
    assert!(pair.is_refused());
}

#[test]
fn a_new_delay_does_not_release_the_first_piece_that_it_delays() {
    let pair = Pair::new();
    let mut client = pair.dial();
    let mut listener = pair.accept();
    // The cut makes the proxy find the piece before it notices the fault.
    pair.links.cut(FaultId(1), &[pair.link(0, 1)]).unwrap();
    client.write_all(b"late").unwrap();
    pair.wait_until_held_back();
    let gates = [(DirectedLink { from: 0, to: 1 }, pair.gates[0].clone())];
    let mut faults = StreamFaults::new(&pair.nodes, gates.into());
    faults.set_fault(&pair.nodes[1], Some(PacketFault::Delay { ms: 600_000, jitter_ms: 0 })).unwrap();
    pair.links.mend(FaultId(1)).unwrap();
    assert!(silent(&mut listener));
    faults.set_fault(&pair.nodes[1], None).unwrap();
    hear(&mut listener, b"late");
}
