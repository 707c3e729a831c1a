//! The protocols of the bundled cluster other than Raft: valid under all faults, and their known bugs are found.

use crate::common::live::turn;
use crate::common::sample::size;
use crate::common::verdicts::Verdicts;
use crate::common::{Store, elenchus, expect_code};

const PROTOCOLS: [&str; 6] = ["paxos", "multi-paxos", "zab", "pbft", "quorum", "multi-raft"];

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_real_nodes_of_each_protocol_keep_their_promises() {
    let _turn = turn();
    for protocol in PROTOCOLS {
        let folder = Store::new(protocol);
        let (code, said) =
            folder.run(&format!("test --protocol {protocol} --rate 200 --time-limit 8s --seed 3"));
        assert_eq!(code, Some(0), "{protocol}: {said}");
    }
}

#[test]
fn simulated_nodes_of_each_protocol_are_valid_under_all_faults() {
    let trials = size("--count 1 --rate 30", "--count 12");
    for protocol in PROTOCOLS {
        let folder = Store::new(protocol);
        let words = format!("--sim --nemesis all --time-limit 20s {trials} --seed 100");
        let (code, said) = folder.run(&format!("campaign --protocol {protocol} {words}"));
        assert_eq!(code, Some(0), "{protocol}: {said}");
    }
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_known_bugs_of_each_protocol_are_found() {
    let _turn = turn();
    for (protocol, bugs) in [
        ("paxos", "forget-promise,prefer-own-value,count-ballots-together"),
        ("multi-paxos", "disjoint-quorums"),
        ("zab", "skip-discovery,ack-unstored-history"),
        ("pbft", "execute-after-2f-commits,view-change-without-certificates,digest-not-compared"),
        ("quorum", "ignore-newest-version,version-from-clock"),
        ("multi-raft", "keep-split-keys,forget-decision"),
    ] {
        let folder = Store::new(protocol);
        let words = "--seeds 40 --finds 1 --correct 5 --shrink 0s --time-limit 30s";
        let (code, said) = folder.run(&format!("gallery --protocol {protocol} --bugs {bugs} {words}"));
        assert_eq!(code, Some(0), "{protocol}: {said}");
    }
}

#[test]
fn a_seed_repeats_a_trial_of_each_protocol_byte_for_byte() {
    let load = size("--time-limit 6s --nemesis-interval 1s --rate 20", "--time-limit 10s");
    for protocol in PROTOCOLS {
        let (code, said) =
            Store::new(protocol).run(&format!("replay --protocol {protocol} --nemesis all {load} --seed 8"));
        assert!(said.contains("identical") && code == Some(0), "{protocol}: {said}");
    }
}

#[test]
fn local_reads_of_zab_are_sequential_and_not_linearizable() {
    let folder = Store::new("local-reads");
    let sequential =
        "test --protocol zab --sim --consistency sequential --time-limit 3s --nemesis none --seed 1";
    let (code, said) = folder.run(sequential);
    assert_eq!(code, Some(0), "{said}");
    let history = folder.0.join("store/latest/history.jsonl");
    let output = elenchus(&["check", history.to_str().expect("text"), "--model", "cas-register", "--json"]);
    expect_code(&output, 1);
    Verdicts::printed(&output.stdout).expect_anomaly("linearizability", "stale-read");
}

#[test]
fn half_of_the_nodes_is_no_majority() {
    let folder = Store::new("split-brain");
    let campaign = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/split-brain/campaign.toml");
    let (code, said) = folder.run(&format!("test {campaign}"));
    assert_eq!(code, Some(1), "{said}");
    Verdicts::of(&folder.0.join("store/latest")).expect_anomaly("consensus", "two-values-chosen");
    let report =
        std::fs::read_to_string(folder.0.join("store/latest/report/index.html")).expect("the report");
    for shown in
        ["led ballot", "the quorum {1, 2}", "the quorum {3, 4}", "no node in common", "lost: element"]
    {
        assert!(report.contains(shown), "{shown}");
    }
    let text = std::fs::read_to_string(campaign).expect("the campaign").replace("bug = ", "# bug = ");
    std::fs::write(folder.0.join("correct.toml"), text).expect("a file");
    let (code, said) = folder.run("test correct.toml");
    assert_eq!(code, Some(0), "{said}");
}

#[test]
fn what_a_protocol_does_not_offer_is_refused() {
    let folder = Store::new("refused");
    for (words, why) in [
        ("--protocol raft --quorums 3,3", "multi-paxos"),
        ("--protocol multi-paxos --quorums 3,2", "must exceed 5"),
        ("--protocol paxos --workload bank", "needs a client that supports"),
        ("--protocol zab --nemesis membership --sim", "does not support membership changes"),
        ("--protocol zab --bug stale-read", "is a bug of `raft`"),
        ("--protocol pbft --nodes 3", "use 4 or more"),
        ("--nemesis byzantine", "--protocol pbft"),
        ("--protocol quorum --quorums 4,1 --protocol-options replicas=3", "the 3 replicas"),
        ("--protocol quorum --protocol-options sloppy", "add `replicas=N`"),
        ("--protocol quorum --protocol-options replicas=0", "from `replicas=1`"),
        ("--protocol-options sloppy", "its options: none"),
        ("--protocol ping", "one of raft, paxos"),
        ("--system memory --protocol zab", "only the bundled cluster"),
    ] {
        let (code, said) = folder.run(&format!("test {words}"));
        assert!(code == Some(254) && said.contains(why), "{words}: {said}");
    }
}

#[test]
fn a_diagram_shows_the_messages_of_one_operation() {
    let folder = Store::new("diagram");
    let (code, said) = folder.run("diagram --protocol paxos -o paxos.svg");
    assert!(
        code == Some(0) && said.contains("receives Promise") && said.contains("receives Accepted"),
        "{said}"
    );
    assert!(std::fs::read_to_string(folder.0.join("paxos.svg")).expect("the diagram").contains("<svg"));
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_the_examples_of_the_protocols_show_what_they_say() {
    let folder = Store::new("examples");
    for (example, expected, shown) in [
        ("pbft/one-liar.toml", 0, ["1 node lied", "7 of 7 faults hit"]),
        (
            "pbft/two-liars.toml",
            1,
            ["committed different requests", "2 nodes lied, but a cluster of 4 tolerates 1"],
        ),
        ("quorum/write-back.toml", 0, ["are linearizable", "shared at least 1 replica"]),
        ("quorum/no-write-back.toml", 1, ["had already read the newer value", "shared at least 1 replica"]),
        ("quorum/no-write-back.toml --consistency regular", 0, ["valid  regular", "a concurrent write"]),
        ("quorum/small-quorums.toml", 1, ["INVALID  linearizability", "have no replica in common"]),
        ("quorum/last-write-wins.toml", 1, ["INVALID  linearizability", "acknowledged but lost"]),
        ("quorum/sloppy.toml", 1, ["INVALID  linearizability", "in the main phase (100.0%)"]),
        ("multi-raft/leader-dies.toml", 0, ["between successes was 59 ms", "the other ranges made"]),
    ] {
        let (code, said) = folder.run(&format!("test {}/examples/{example}", env!("CARGO_MANIFEST_DIR")));
        assert!(code == Some(expected) && shown.iter().all(|text| said.contains(text)), "{example}: {said}");
    }
}

#[test]
fn the_report_names_the_protocol_and_too_many_liars() {
    let folder = Store::new("two-liars");
    let (code, said) =
        folder.run(concat!("test ", env!("CARGO_MANIFEST_DIR"), "/examples/pbft/two-liars.toml"));
    assert_eq!(code, Some(1), "{said}");
    let page =
        || std::fs::read_to_string(folder.0.join("store/latest/report/index.html")).expect("the report");
    let of_judge = page();
    for shown in [">protocol<", ">pbft<", "beyond the system's assumptions: 2 nodes lied"] {
        assert!(of_judge.contains(shown), "{shown}");
    }
    folder.run("report store/latest");
    assert!(page() == of_judge, "the judging process and `elenchus report` build the same page");
}

#[test]
fn a_real_node_lies() {
    let _turn = turn();
    let (code, said) =
        Store::new("liar").run("test --protocol pbft --nemesis byzantine --rate 50 --time-limit 6s --seed 1");
    assert!(code == Some(0) && said.contains("1 node lied"), "{said}");
}
