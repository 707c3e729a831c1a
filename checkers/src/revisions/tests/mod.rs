//! Hand-written histories of revisions and leases. `oracle` compares random ones with brute force.

mod oracle;

use super::*;
use crate::leases::Leases;
use crate::synthetic;
use elenchus_core::event::{Event, Kind};
use elenchus_core::fault::{ClockFault, Fault, FaultAction, FaultId, Target};
use elenchus_core::outcome::Outcome;
use elenchus_core::plain::parse_json;
use elenchus_core::process::Process;
use elenchus_core::time::Time;
use elenchus_core::workload::Vocabulary;

/// One operation after the other, 100 ms apart: `F VALUE -> REPLY`, where `?` is indeterminate and `x` has failed.
fn history(lines: &[&str]) -> History {
    let operation = |(at, line): (u32, &&str)| {
        let (f, (value, reply)) =
            line.split_once(' ').map(|(f, rest)| (f, rest.split_once(" -> ").unwrap())).unwrap();
        let json = |text: &str| parse_json(&text.replace('\'', "\"")).unwrap();
        let op = Coordination.decode_op(f, None, &json(value)).unwrap();
        let (outcome, process) = match reply {
            "?" => (Outcome::info("timeout"), Process(1 + at)),
            "x" => (Outcome::not_done("rejected"), Process(0)),
            _ => (Outcome::Ok(Coordination.decode_ret(&op, &json(reply)).unwrap()), Process(0)),
        };
        let called = Time(u64::from(at) * 100_000_000);
        Decoded {
            process,
            op,
            outcome,
            call: 2 * at,
            done: 2 * at + 1,
            called,
            ended: Some(Time(called.0 + 50_000_000)),
        }
    };
    synthetic::history(&Coordination, &Vec::from_iter((0..).zip(lines).map(operation)))
}

fn check(history: &History) -> Verdict {
    Revisions::new(NodeId::numbered(1), 1).check(history, &Budget::unlimited()).unwrap()
}

fn word(verdict: Verdict) -> String {
    verdict.class.unwrap_or_else(|| format!("{:?}", verdict.validity))
}

const WRITES: [&str; 3] = [
    "commit {'writes':[[0,1],[1,1]]} -> {'revision':2,'applied':true}",
    "commit {'writes':[[0,null]]} -> {'revision':3,'applied':true}",
    "commit {'writes':[[1,2]]} -> {'revision':4,'applied':true}",
];
const LIST: &str = "read-range {'start':0,'end':2} -> {'revision':4,'entries':[[1,2,4]]}";

#[test]
fn each_violation_of_the_store_has_its_class() {
    let (empty, maybe) =
        ("read-range {'start':0,'end':2} -> {'revision':5}", "commit {'writes':[[1,null]]} -> ?");
    let third = "read-range {'start':0,'end':2} -> {'revision':5,'entries':[[1,3,5]]}";
    for (more, expected) in [
        (&[LIST][..], "Valid"),
        (&[], "Unknown"),
        (&[LIST, "read-range {'start':0,'end':2,'revision':3} -> x"], "Unknown"),
        (&[maybe, empty], "Valid"),
        (&[empty, maybe], "missing-key"),
        (&[maybe, "read-range {'start':0,'end':2} -> {'revision':4}"], "missing-key"),
        (&[third], "unwritten-value"),
        (&["commit {'writes':[[1,3]]} -> x", third], "rejected-write-applied"),
        (&["read-range {'start':0,'end':1} -> {'revision':3}"], "revision-decreased"),
        (&["read-range {'start':0,'end':2} -> {'revision':4,'entries':[[1,1,2]]}"], "wrong-snapshot"),
        (&["read-range {'start':0,'end':2} -> {'revision':4,'entries':[[1,2,3]]}"], "revision-conflict"),
        (&["read-range {'start':0,'end':1} -> {'revision':4,'entries':[[1,2,4]]}"], "wrong-range"),
        (&["commit {'writes':[[1,3]],'if_revision':2} -> {'revision':5,'applied':true}"], "wrong-condition"),
    ] {
        assert_eq!(word(check(&history(&[&WRITES, more].concat()))), expected, "{more:?}");
    }
}

/// The delete of k1 has only revision 4, so k0 must spend its unconditional delete on revision 3.
#[test]
fn indeterminate_deletes_compete_for_revisions() {
    let lines = [
        "commit {'writes':[[2,null]],'if_revision':1} -> {'revision':0}",
        WRITES[0],
        "commit {'writes':[[0,null]]} -> ?",
        "read-range {'start':2,'end':3} -> {'revision':3}",
        "commit {'writes':[[0,null]],'if_revision':2} -> ?",
        "commit {'writes':[[1,null]]} -> ?",
        "read-range {'start':0,'end':2} -> {'revision':4}",
    ];
    assert_eq!(word(check(&history(&lines))), "Valid");
    let again = [
        "commit {'writes':[[0,2]]} -> {'revision':5,'applied':true}",
        "read-range {'start':0,'end':2} -> {'revision':9}",
    ];
    assert_eq!(word(check(&history(&[&lines[..], &again].concat()))), "missing-key");
}

fn watched(start: i64, messages: &str) -> Verdict {
    let message = |word: &str| match word.parse::<i64>() {
        Ok(revision) => format!(",{{'progress':{revision}}}"),
        Err(_) => format!(",{{'events':{{'watch':0,'changes':[{word}]}}}}"),
    };
    let messages = String::from_iter(messages.split_whitespace().map(message));
    let open = format!("open-stream {{'stream':0,'watches':[{start}],'wait_ms':1}} -> null");
    let poll = "poll-stream {'stream':0,'progress':false,'limit':9,'wait_ms':1} -> [{'created':{'watch':0,'revision':2}}";
    check(&history(&[&WRITES[..], &[LIST, &open, &format!("{poll}{messages}]")]].concat()))
}

#[test]
fn each_violation_of_a_watch_has_its_class() {
    for (start, messages, expected) in [
        (1, "[1,1,2],[0,1,2],[0,null,3] 3 [1,2,4] 9", "Valid"),
        (0, "[0,null,3]", "Valid"),
        (1, "", "Unknown"),
        (1, "[0,1,2],[1,1,2]", "Unknown"),
        (1, "[0,1,2],[1,1,2] [1,2,4]", "missed-event"),
        (0, "[1,2,4]", "missed-first-event"),
        (3, "[1,2,4] [0,null,3]", "reordered-event"),
        (3, "[0,null,3] [0,null,3]", "duplicate-event"),
        (1, "[0,1,2] [1,1,2]", "split-revision"),
        (4, "[0,null,3]", "event-before-start"),
        (4, "4 [1,2,4]", "early-progress"),
        (4, "[1,2,4] 3", "stale-progress"),
        (4, "3 2", "stale-progress"),
    ] {
        assert_eq!(word(watched(start, messages)), expected, "{messages}");
    }
    let early = watched(0, "[0,1,2],[1,1,2]").why;
    assert!(early.contains("from now (created at revision 2) delivered"), "{early}");
    let both = watched(3, "4 [1,2,4]");
    assert_eq!(
        both.why,
        "missed first event: the watch on n1 from revision 3 never delivered the delete of k0 at 3; it went on at 4 \
         and reported no compaction; also: early progress"
    );
    let chart = Chart::of(&both, 0).unwrap();
    assert_eq!(chart.rows[1], (chart.marked.0, vec![vec![], vec![], vec!["k1=2".into()]]));
}

/// A letter for each operation: grant, renew, kill (revoke), or a read of all keys, half or none. Capitals time out.
fn lease(letters: &str) -> History {
    let line = |letter: char| {
        let (f, reply) = match letter.to_ascii_lowercase() {
            'g' => ("grant", "{'id':'a','ttl_ms':300}"),
            'r' => ("renew", "300"),
            'k' => ("revoke", "null"),
            'a' => ("read-lease", "[0,1]"),
            'h' => ("read-lease", "[1]"),
            _ => ("read-lease", "[]"),
        };
        format!("{f} {{'keys':[0,1],'ttl_ms':900}} -> {}", if letter.is_uppercase() { "?" } else { reply })
    };
    let lines = Vec::from_iter(letters.chars().map(line));
    history(&Vec::from_iter(lines.iter().map(String::as_str)))
}

#[test]
fn a_lease_lasts_from_when_its_confirmed_renewal_was_sent() {
    for (letters, expected) in [
        ("graan", "Valid"),
        ("graRn", "Valid"),
        ("gran", "early-expiry"),
        ("gan", "early-expiry"),
        ("granK", "early-expiry"),
        ("grKn", "Unknown"),
        ("Gna", "Unknown"),
        ("graaaaa", "Unknown"),
        ("gaaan", "Unknown"),
        ("graanr", "renewal-after-expiry"),
        ("graana", "keys-outlive-lease"),
        ("gkr", "renewal-after-expiry"),
        ("gka", "keys-outlive-lease"),
        ("grKa", "Unknown"),
        ("graah", "partial-expiry"),
    ] {
        assert_eq!(word(Leases.check(&lease(letters), &Budget::unlimited()).unwrap()), expected, "{letters}");
    }
}

#[test]
fn a_lease_that_outlasts_a_history_without_a_final_phase_is_mentioned() {
    let history = history(&[
        "grant {'keys':[0],'ttl_ms':100} -> {'id':'a','ttl_ms':100}",
        "renew {'keys':[0],'ttl_ms':100} -> 100",
        "read-lease {'keys':[0],'ttl_ms':100} -> [0]",
        "grant {'keys':[1],'ttl_ms':100} -> {'id':'b','ttl_ms':100}",
        "read-lease {'keys':[0],'ttl_ms':100} -> []",
    ]);
    let why = Leases.check(&history, &Budget::unlimited()).unwrap().why;
    assert!(why.ends_with("and 1 expired; 1 had not been seen to end, which is not checked"), "{why}");
}

#[test]
fn a_clock_fault_excuses_only_an_early_expiry() {
    let fault =
        Fault::from(FaultAction::Clock { nodes: Target::Primaries, skew: ClockFault::Bump { delta_ms: 1 } });
    for (letters, expected) in [("gran", "Unknown"), ("grana", "keys-outlive-lease")] {
        let inject = elenchus_core::fault_log::encode_inject(FaultId(1), &fault).into_event(Time::ZERO);
        let history =
            History::seal([inject].into_iter().chain(lease(letters).events().map(|it| it.to_event())));
        assert_eq!(word(Leases.check(&history.unwrap(), &Budget::unlimited()).unwrap()), expected);
    }
}

#[test]
fn watches_from_the_future_that_never_fire_are_no_pass() {
    let open = "open-stream {'stream':0,'watches':[3,4],'wait_ms':1} -> null";
    let poll = "poll-stream {'stream':0,'progress':false,'limit':9,'wait_ms':1} -> [{'created':{'watch':0,'revision':2}},\
                {'created':{'watch':1,'revision':2}},{'events':{'watch':0,'changes':[[0,null,3],[1,2,4]]}}";
    for (more, expected) in
        [("", Validity::Unknown), (",{'events':{'watch':1,'changes':[[1,2,4]]}}", Validity::Valid)]
    {
        let poll = format!("{poll}{more}]");
        let verdict = check(&history(&[&WRITES[..], &[LIST], &[open, &poll].repeat(5)].concat()));
        assert_eq!(verdict.validity, expected, "{}", verdict.why);
    }
}

#[test]
fn a_split_is_told_in_the_words_of_etcd_with_its_compaction_and_both_sides() {
    let served = [
        (0, WRITES[0]),
        (0, "compact 2 -> ?"),
        (0, "commit {'writes':[[1,7]],'read':{'start':0,'end':2,'revision':1}} -> x"),
        (2, "open-stream {'stream':0,'watches':[3],'wait_ms':1} -> null"),
        (
            2,
            "poll-stream {'stream':0,'progress':false,'limit':9,'wait_ms':1} -> \
             [{'created':{'watch':0,'revision':2}},{'events':{'watch':0,'changes':[[1,7,3]]}}]",
        ),
        (1, "read-range {'start':1,'end':2} -> {'revision':3,'entries':[[1,7,3]]}"),
        (0, "commit {'writes':[[0,8]]} -> {'revision':3,'applied':true}"),
    ];
    let on_one_node = history(&served.map(|(_, line)| line));
    let events = on_one_node.events().map(|event| {
        let (node, _) = served[(event.time.0 / 100_000_000) as usize];
        let error = (event.kind == Kind::Fail).then(|| parse_json(r#""rejected""#).unwrap());
        Event { process: Process(3 * event.process.0 + node), error, ..event.to_event() }
    });
    let checker = Revisions::new(NodeId::numbered(3), 3);
    let verdict = checker.check(&History::seal(events).unwrap(), &Budget::unlimited()).unwrap();
    assert!(verdict.why.ends_with("revision 3 on n2, n3 differs from that on n1"), "{}", verdict.why);
    assert_eq!(
        Vec::from_iter(verdict.anomalies[0].operations.iter().map(|operation| &operation.text)),
        [
            "compact at revision 2",
            "Txn(get k0..k2 at revision 1, put k1=7) → rejected",
            "watch event: put k1=7 at revision 3"
        ]
    );
}
