//! The bundled protocols keep answering under faults for which `progress` excuses any system.

use crate::common::{Store, events};

/// The longest time without a success while a fault of 30 s lasts, in seconds.
fn longest_silence(keys: &str, fault: &str, flags: &str) -> u64 {
    let store = Store::new("liveness");
    let campaign = format!(
        "sim = true\ntime-limit = '34s'\n{keys}\n[[schedule]]\nat = '3s'\nfor = '30s'\nfault = {fault}"
    );
    std::fs::write(store.0.join("c.toml"), campaign).unwrap();
    let (code, said) = store.run(&format!("test c.toml --store . {flags}"));
    assert_eq!(code, Some(0), "{said}");
    let events = events(&store.latest());
    let successes = events.iter().filter(|event| event["type"] == "ok");
    let times = Vec::from_iter([0].into_iter().chain(successes.filter_map(|event| event["time"].as_u64())));
    times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap() / 1_000_000_000
}

#[test]
fn a_quorum_answers_beside_a_node_that_cannot_receive() {
    // One of the three is the leader.
    for (protocol, cut) in [
        ("zab", "n1,n2>n3"),
        ("multi-paxos", "n1,n2>n3"),
        ("multi-paxos", "n1,n3>n2"),
        ("multi-paxos", "n2,n3>n1"),
    ] {
        let fault = format!("{{ partition.cut = '{cut}' }}");
        let silence =
            longest_silence("nodes = 3\nrate = 10", &fault, &format!("--protocol {protocol} --seed 1"));
        assert!(silence < 10, "{protocol}, {cut}: {silence} s");
    }
}

#[test]
fn paxos_decides_on_slow_disks() {
    let fault = "{ disk = { nodes = 'all', mode.slow-sync = '600ms' } }";
    let silence = longest_silence("nodes = 4\nrate = 5\ntimeout = '20s'", fault, "--protocol paxos --seed 1");
    assert!(silence < 10, "{silence} s");
}
