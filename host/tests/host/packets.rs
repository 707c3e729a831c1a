//! Packet faults between two test nodes.

use crate::scenarios::{TestTrial, eventually};
use elenchus_core::fault::{FaultId, PacketFault};
use elenchus_core::process::NodeId;
use elenchus_host::local::{Packets, PacketsError, packets};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

impl TestTrial {
    /// Sends a command to `from`, with the address of the other node in it, and returns the answer.
    fn ask_with_peer(&self, from: usize, words: &str) -> String {
        let peer = self.addresses.peer(&self.nodes[from], &self.nodes[1 - from]).to_string();
        self.ask(&self.nodes[from], &words.replace("{peer}", &peer))
    }

    /// The shortest and the longest of 20 round trips. Of fewer, all could by chance be shorter than the mean.
    fn round_trip(&self, from: usize) -> (Duration, Duration) {
        let answer = self.ask_with_peer(from, "echo {peer} 20");
        let times: Vec<u64> = answer.split(' ').map(|word| word.parse().expect(&answer)).collect();
        (Duration::from_micros(times[0]), Duration::from_micros(times[1]))
    }

    /// Sends datagrams from the first node, and returns the numbers of those that the second node receives.
    fn send_datagrams(&self, count: usize) -> Vec<String> {
        assert_eq!(self.ask_with_peer(0, &format!("send {{peer}} {count} 200")), "sent");
        self.received_datagrams()
    }

    /// The numbers of the datagrams that the second node receives, until no more arrive.
    fn received_datagrams(&self) -> Vec<String> {
        let mut received = vec![];
        let mut last = Instant::now();
        while last.elapsed() < QUIET {
            let received_datagrams = self.ask(&self.nodes[1], "received");
            if !received_datagrams.is_empty() {
                received.extend(received_datagrams.split(',').map(str::to_owned));
                last = Instant::now();
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        received
    }

    fn packets(&self) -> &Packets {
        self.packets.as_ref().expect("they are not dropped yet")
    }

    fn inject(&self, node: usize, fault: PacketFault) {
        self.packets().disturb(&self.nodes[node], Some(fault)).unwrap();
    }

    #[track_caller]
    fn clear_fault(&self, node: usize) -> u64 {
        self.packets().disturb(&self.nodes[node], None).unwrap().count
    }
}

/// How long to wait for datagrams that may not arrive.
const QUIET: Duration = Duration::from_millis(600);

fn in_order(count: usize) -> Vec<String> {
    (0..count).map(|number| number.to_string()).collect()
}

/// With a proxy: streams are delayed or slow, but intact and in order.
pub async fn slow_streams(trial: TestTrial) {
    trial.start_all().await;
    trial.reach_each_other();
    trial.inject(1, PacketFault::Delay { ms: 60, jitter_ms: 20 });
    for from in [0, 1] {
        let (least, most) = trial.round_trip(from);
        assert!(least >= Duration::from_millis(40), "{least:?}");
        assert!(most >= Duration::from_millis(60), "jitter: up to {most:?}");
    }
    eventually("the controller is answered at once", || {
        let began = Instant::now();
        assert_eq!(trial.ask(&trial.nodes[1], "ping"), "pong");
        began.elapsed() < Duration::from_millis(40)
    });
    trial.ask_with_peer(0, "push {peer} 1024").parse::<u64>().expect("it arrives");
    // A refused fault leaves the current one in force.
    let refused = trial.packets().disturb(&trial.nodes[1], Some(PacketFault::Loss { percent: 10 }));
    assert_eq!(refused, Err(PacketsError::Streams));
    assert!(trial.round_trip(0).0 >= Duration::from_millis(40));
    assert!(trial.clear_fault(1) >= 20);
    assert_eq!(trial.clear_fault(1), 0);
    eventually("round trips are quick again", || trial.round_trip(0).0 < Duration::from_millis(40));

    // 256 KiB at 2 Mbit/s take a second.
    trial.inject(1, PacketFault::Rate { kbit: 2_000 });
    let took = trial.ask_with_peer(0, "push {peer} 256").parse::<u64>().unwrap();
    assert!(took >= 1_000, "{took} ms");
    assert!(trial.clear_fault(1) > 100);
    assert_eq!(trial.ask(&trial.nodes[1], "pushed"), "2 0");

    // Delayed data is forwarded at once when the fault ends, unless the link is cut.
    trial.send_word(0, 1, "before");
    eventually("the word is received", || trial.has_received(1, "before"));
    trial.inject(1, PacketFault::Delay { ms: 5_000, jitter_ms: 0 });
    let began = Instant::now();
    trial.send_word(0, 1, "late");
    trial.links.cut(FaultId(1), &[trial.link(0, 1)]).unwrap();
    trial.clear_fault(1);
    eventually("it stays held back", || trial.has_received(1, "late") || began.elapsed() > QUIET);
    assert!(!trial.has_received(1, "late"));
    trial.links.mend(FaultId(1)).unwrap();
    eventually("it arrives", || trial.has_received(1, "late"));
    assert!(began.elapsed() < Duration::from_secs(4));
    unknown_node(&trial);
}

/// With a proxy there are only streams, and faults that would break them are refused.
pub async fn refused(trial: TestTrial) {
    let refused = trial.packets().disturb(&trial.nodes[0], Some(PacketFault::Loss { percent: 10 }));
    assert_eq!(refused, Err(PacketsError::Streams));
    assert_eq!(trial.clear_fault(0), 0);
}

pub async fn delayed(trial: TestTrial) {
    trial.start_all().await;
    trial.reach_each_other();
    let (quick, _) = trial.round_trip(0);

    trial.inject(1, PacketFault::Delay { ms: 60, jitter_ms: 20 });
    // Each round trip has one packet to the node with the fault: a request or an answer.
    for from in [0, 1] {
        let (least, most) = trial.round_trip(from);
        assert!(least >= Duration::from_millis(40), "{least:?}");
        assert!(most >= Duration::from_millis(60), "jitter: up to {most:?}");
    }
    // The fault affects neither the controller nor traffic of a node to itself.
    eventually("the controller is answered at once", || {
        let began = Instant::now();
        assert_eq!(trial.ask(&trial.nodes[1], "ping"), "pong");
        began.elapsed() < Duration::from_millis(40)
    });
    let own = trial.addresses.listen(&trial.nodes[1]);
    assert_eq!(trial.ask(&trial.nodes[1], &format!("dial-patiently {own}")), "reached");

    let affected = trial.clear_fault(1);
    assert!(affected >= 20, "{affected}");
    assert_eq!(trial.clear_fault(1), 0);
    eventually("round trips are quick again", || trial.round_trip(0).0 < Duration::from_millis(40));
    println!("a round trip takes {quick:?} without a fault");

    // The order is kept in spite of jitter, and nothing is lost, neither during the fault nor at its end.
    // Before the test, connections must have ended, because their packets would be counted too.
    assert_eq!(trial.received_datagrams(), [] as [String; 0]);
    trial.inject(1, PacketFault::Delay { ms: 100, jitter_ms: 100 });
    assert_eq!(trial.send_datagrams(200), in_order(200));
    assert_eq!(trial.ask_with_peer(0, "send {peer} 50 0"), "sent");
    assert_eq!(trial.clear_fault(1), 250);
    assert_eq!(trial.received_datagrams(), in_order(50));
    unknown_node(&trial);
}

fn unknown_node(trial: &TestTrial) {
    let stranger = NodeId::new("n9");
    let refused = trial.packets().disturb(&stranger, Some(PacketFault::Loss { percent: 1 }));
    assert_eq!(refused, Err(PacketsError::NoSuchNode(stranger)));
}

pub async fn lost_duplicated_and_corrupted(trial: TestTrial) {
    trial.start_all().await;
    trial.reach_each_other();
    assert_eq!(trial.send_datagrams(200), in_order(200), "without a fault");

    trial.inject(1, PacketFault::Loss { percent: 30 });
    let received = trial.send_datagrams(1000);
    assert!((620..780).contains(&received.len()), "{} of 1000", received.len());
    assert_eq!(trial.clear_fault(1), 1000 - received.len() as u64);

    trial.inject(1, PacketFault::Duplicate { percent: 30 });
    let received = trial.send_datagrams(1000);
    assert_eq!(received.iter().collect::<BTreeSet<_>>().len(), 1000, "nothing is lost");
    assert!((1220..1380).contains(&received.len()), "{} of 1000", received.len());
    assert_eq!(trial.clear_fault(1), received.len() as u64 - 1000);

    trial.inject(1, PacketFault::Reorder { percent: 20, ms: 20 });
    let received = trial.send_datagrams(500);
    let place = |number: &String| number.parse::<u32>().unwrap();
    let mut sorted = received.clone();
    sorted.sort_by_key(place);
    assert_eq!(sorted, in_order(500), "nothing is lost");
    let overtaken = received.windows(2).filter(|two| place(&two[0]) > place(&two[1])).count();
    assert!(overtaken > 5, "{overtaken}");
    assert!((50..150).contains(&trial.clear_fault(1)));

    // A fault can follow another one directly; each has its own count.
    trial.inject(1, PacketFault::Loss { percent: 100 });
    assert_eq!(trial.send_datagrams(10), [] as [String; 0]);
    let ended = trial.packets().disturb(&trial.nodes[1], Some(PacketFault::Corrupt { percent: 50 })).unwrap();
    assert_eq!(ended.count, 10);
    let received = trial.send_datagrams(400);
    assert!(!received.contains(&"corrupted".into()), "checksums detect all flipped bits");
    assert!((140..260).contains(&received.len()), "{} of 400", received.len());
    let (affected, lost) = (trial.clear_fault(1), 400 - received.len() as u64);
    match by_netem() {
        // It also flips bits of the frame's own header, some of which have no effect.
        true => assert!((lost..=lost + 40).contains(&affected), "{affected} touched, {lost} lost"),
        false => assert_eq!(affected, lost),
    }
    assert_eq!(trial.send_datagrams(200), in_order(200), "after the fault");
}

/// Whether the kernel injects packet faults with queueing disciplines, and not with a queue.
fn by_netem() -> bool {
    packets::probe().is_ok_and(|how| how.starts_with("netem"))
}

/// Streams are received intact under any packet fault.
pub async fn streams(trial: TestTrial) {
    trial.start_all().await;
    trial.reach_each_other();
    let mut whole = 0;
    // Merged packets of a stream count as one there: more streams are needed for a random fault to take
    // effect.
    let more = if by_netem() { 4 } else { 1 };
    for (fault, times, kib) in [
        (PacketFault::Corrupt { percent: 20 }, more, 256),
        (PacketFault::Duplicate { percent: 30 }, 1, 1024),
        (PacketFault::Reorder { percent: 20, ms: 3 }, 1, 1024),
        (PacketFault::Delay { ms: 5, jitter_ms: 5 }, 1, 1024),
        (PacketFault::Loss { percent: 10 }, more, 256),
    ] {
        trial.inject(1, fault);
        let push = || trial.ask_with_peer(0, &format!("push {{peer}} {kib}"));
        let took: u64 = (0..times).map(|_| push()).map(|said| said.parse::<u64>().expect(&said)).sum();
        let affected = trial.clear_fault(1);
        assert!(affected > 0, "{fault:?}");
        println!("{times} x {kib} KiB with {fault:?} took {took} ms, {affected} packets touched");
        whole += times;
        assert_eq!(trial.ask(&trial.nodes[1], "pushed"), format!("{whole} 0"), "{fault:?}");
    }

    // 256 KiB at 2 Mbit/s take a second; only the first kilobytes may arrive sooner.
    trial.inject(1, PacketFault::Rate { kbit: 2_000 });
    let took = trial.ask_with_peer(0, "push {peer} 256").parse::<u64>().unwrap();
    assert!(trial.clear_fault(1) > 100);
    assert!(took >= 1_000, "{took} ms");
    eventually("streams are quick once nothing limits them", || {
        trial.ask_with_peer(0, "push {peer} 256").parse::<u64>().unwrap() < 900
    });
}

/// A cut link carries neither delayed packets nor duplicates.
pub async fn cut(mut trial: TestTrial) {
    trial.start_all().await;
    trial.reach_each_other();
    let link = [trial.link(0, 1)];
    assert_eq!(trial.received_datagrams(), [] as [String; 0], "connections have ended");
    trial.inject(1, PacketFault::Delay { ms: 2_000, jitter_ms: 0 });
    assert_eq!(trial.ask_with_peer(0, "send {peer} 20 0"), "sent");
    // They are delayed when the link is cut.
    trial.links.cut(FaultId(1), &link).unwrap();
    // Only after their delay does it show that they are not delivered.
    std::thread::sleep(Duration::from_millis(2_000));
    assert_eq!(trial.received_datagrams(), [] as [String; 0]);
    assert_eq!(trial.links.mend(FaultId(1)).unwrap().count, 20);
    assert_eq!(trial.clear_fault(1), 20);

    trial.links.cut(FaultId(2), &link).unwrap();
    trial.inject(1, PacketFault::Duplicate { percent: 100 });
    assert_eq!(trial.send_datagrams(20), [] as [String; 0]);
    assert_eq!(trial.clear_fault(1), 20);
    assert_eq!(trial.links.mend(FaultId(2)).unwrap().count, 40);
    trial.reach_each_other();

    // The queue is no longer served, though its rules exist, or nothing is redirected to `netem`: all packets
    // pass.
    trial.inject(1, PacketFault::Loss { percent: 100 });
    assert!(trial.ask_with_peer(0, "dial {peer}").starts_with("cut"));
    drop(trial.packets.take());
    trial.reach_each_other();
    assert_eq!(trial.send_datagrams(100), in_order(100));
}
