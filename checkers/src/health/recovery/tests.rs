use super::*;
use crate::trial::testing::{call, history};
use Validity::{Invalid, Unknown, Valid};
use elenchus_core::event::{Event, Kind};
use elenchus_core::fault::{Fault, FaultAction, FaultId, Proof, Target};
use elenchus_core::fault_log::{encode_heal, encode_healed, encode_inject, encode_note};
use elenchus_core::note::NoteKind;
use elenchus_core::unsent::Unsent;
use elenchus_core::value::Value;
use elenchus_core::world::{NOT_READY_FIELD, Note};

const MS: u64 = 1_000_000;

fn note(ms: u64, f: &'static str, fields: &[(&'static str, &str)]) -> Vec<Event> {
    let fields = fields.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
    vec![encode_note(&Note { f, fields }).into_event(Time(ms * MS))]
}

fn read(process: u32, from: u64, to: u64, ended: Kind) -> Vec<Event> {
    call(process, "read", from, to, ended).to_vec()
}

/// A kill whose healing begins at 1 s and ends at 1.3 s.
fn kill(is_healed: bool) -> Vec<Event> {
    let proof = Proof { nodes: vec![], links: vec![], hit: true, text: "started again".into() };
    let healed = if is_healed { Ok(proof) } else { Err("it does not start".into()) };
    vec![
        encode_inject(FaultId(1), &FaultAction::Kill { nodes: Target::Primaries }.into())
            .into_event(Time(500 * MS)),
        encode_heal(FaultId(1), "kill").into_event(Time(1_000 * MS)),
        encode_healed(FaultId(1), "kill", &healed).into_event(Time(1_300 * MS)),
    ]
}

/// A final phase that begins at 9 s, in which n1 answers at once.
fn final_reads(second: Vec<Event>) -> Vec<Event> {
    [note(9_000, "phase", &[("phase", "final")]), read(2, 9_001, 9_002, Kind::Ok), second].concat()
}

fn answered() -> Vec<Event> {
    final_reads(read(3, 9_001, 9_003, Kind::Ok))
}

fn refused(node: &str, failed_ns: &str, error: &str) -> Vec<Event> {
    note(39_000, "probe", &[("node", node), ("attempts", "4"), ("failed-ns", failed_ns), ("error", error)])
}

fn checker(required: bool) -> Recovery {
    Recovery::new(NodeId::numbered(2), 2, required)
}

fn check(recovery: Recovery, events: &[Vec<Event>]) -> Verdict {
    recovery.check(&history(events.concat()), &Budget::unlimited()).expect("a verdict")
}

/// The validity without and with required recovery, and the reason.
fn probed(events: &[Vec<Event>]) -> ([Validity; 2], String) {
    let [optional, required] =
        [false, true].map(|required| check(checker(required).with_write_probe(), events));
    ([optional.validity, required.validity], optional.why)
}

#[test]
fn a_key_that_no_node_serves_in_the_end_is_not_a_pass() {
    let of_key = |key: i64, process, at, ended| {
        Vec::from_iter(
            read(process, at, at + 1, ended).into_iter().map(|it| Event { key: Some(key.into()), ..it }),
        )
    };
    let unread = [
        of_key(7, 2, 100, Kind::Ok),
        answered(),
        of_key(6, 2, 9_010, Kind::Ok),
        of_key(7, 2, 9_020, Kind::Fail),
    ];
    let verdict = check(checker(true).with_every_key(), &unread);
    assert!(verdict.validity == Unknown && verdict.why.contains("1 of 2 keys"), "{}", verdict.why);
    assert_eq!(check(checker(true), &unread).validity, Valid, "stored trials keep their verdicts");
    let served = [unread.concat(), of_key(7, 3, 9_030, Kind::Ok)];
    assert_eq!(check(checker(true).with_every_key(), &served).validity, Valid);
}

#[test]
fn every_node_must_answer_in_the_final_phase() {
    let verdict = check(checker(true), &[answered()]);
    let why = "every node answered within 3 ms of the start of the final reads";
    assert_eq!((verdict.validity, verdict.why.as_str()), (Valid, why));
    let before = read(1, 2_000, 2_010, Kind::Ok);
    let late = read(1, 9_020, 39_200, Kind::Ok);
    let failed = read(1, 9_020, 9_030, Kind::Fail);
    for second in [before, late, failed] {
        let events = [kill(true), final_reads(second)];
        let verdict = check(checker(false), &events);
        assert!(verdict.validity == Unknown && verdict.why.ends_with("n2"), "{}", verdict.why);
        let verdict = check(checker(true), &events);
        assert_eq!((verdict.validity, verdict.class.as_deref()), (Invalid, Some("no-recovery")));
    }
}

#[test]
fn a_trial_without_a_final_phase_is_unknown() {
    assert_eq!(check(checker(true), &[read(0, 1, 2, Kind::Ok)]).validity, Unknown);
}

#[test]
fn recovery_time_counts_from_the_start_of_the_last_healing() {
    let restarting = [read(1, 1_100, 1_110, Kind::Ok), read(1, 2_400, 2_410, Kind::Fail)].concat();
    let back = [read(0, 1_310, 1_320, Kind::Ok), read(1, 2_500, 2_600, Kind::Ok)].concat();
    let verdict = check(checker(true), &[kill(true), restarting.clone(), back.clone(), answered()]);
    assert_eq!(verdict.why, "every node answered within 1.60 s of healing");
    assert_eq!(verdict.figures["first_ok_ms"], json!({ "n1": 320, "n2": 1_600 }));
    let relapse = final_reads(read(3, 9_001, 15_000, Kind::Ok));
    let verdict = check(checker(true), &[kill(true), restarting, back, relapse]);
    assert!(verdict.why.starts_with("every node answered within 14.00 s of healing"), "{}", verdict.why);
}

#[test]
fn time_in_which_a_node_was_not_asked_is_pointed_out() {
    let why =
        "every node answered within 8.00 s of healing (possibly sooner: n2 got no new request for 8.00 s)";
    assert_eq!(check(checker(true), &[kill(true), answered()]).why, why);
}

#[test]
fn one_accepted_write_is_enough() {
    let with = |fields: &[(&'static str, &str)]| {
        probed(&[kill(true), answered(), refused("n1", "5", "replica"), note(39_000, "probe", fields)])
    };
    let (validity, why) = with(&[("node", "n2"), ("ok-ns", "9100000000")]);
    assert_eq!(validity, [Valid; 2]);
    assert!(why.ends_with("; a write succeeded on the first attempt"), "{why}");
    let (_, why) = with(&[("node", "n2"), ("ok-ns", "13000000000"), ("failed-ns", "12500000000")]);
    assert!(
        why.ends_with("; a write succeeded 12.00 s after healing (last failed attempt at 11.50 s)"),
        "{why}"
    );
}

#[test]
fn a_cluster_that_only_reads_has_not_recovered() {
    let refusals = [refused("n1", "7", "read-only"), refused("n2", "5", "replica")].concat();
    let (validity, why) = probed(&[kill(true), answered(), refusals.clone()]);
    assert_eq!(validity, [Unknown, Invalid]);
    let expected = "no write succeeded after healing (8 attempted); last error, on n1: read-only; every node";
    assert!(why.starts_with(expected), "{why}");
    assert_eq!(probed(&[kill(false), answered(), refusals.clone()]).0, [Unknown; 2]);
    let three_nodes = Recovery::new(NodeId::numbered(3), 2, true).with_write_probe();
    let verdict = check(three_nodes, &[answered(), refusals]);
    assert!(verdict.validity == Unknown && verdict.why.contains("no client uses n3"), "{}", verdict.why);
}

#[test]
fn a_probe_that_did_not_run_is_neither_a_pass_nor_a_violation() {
    let skipped = note(9_100, "probe", &[("skipped", "the workload only reads")]);
    for probe in [Vec::new(), skipped, note(9_100, "probe", &[("ok-ns", "soon")])] {
        let (validity, why) = probed(&[answered(), probe]);
        assert!(validity == [Unknown; 2] && why.starts_with("writes were not checked"), "{why}");
    }
}

#[test]
fn a_node_is_not_accused_if_the_trial_ends_during_the_final_reads() {
    assert_eq!(probed(&[final_reads(read(1, 9_020, 9_030, Kind::Fail))]).0, [Unknown; 2]);
    assert_eq!(probed(&[final_reads(read(1, 9_020, 40_000, Kind::Fail))]).0, [Unknown, Invalid]);
}

#[test]
fn every_operation_that_worked_must_be_answered_again() {
    let put = |from, ended| call(0, "put", from, from + 1, ended).to_vec();
    let verdict = |before, after| check(checker(true).with_every_operation(), &[before, answered(), after]);
    assert_eq!(verdict(put(100, Kind::Ok), put(9_100, Kind::Ok)).validity, Valid);
    let broken = verdict(put(100, Kind::Ok), put(39_100, Kind::Fail));
    assert!(broken.validity == Invalid && broken.why.starts_with("no `put`"), "{}", broken.why);
    assert_eq!(verdict(put(100, Kind::Ok), put(9_100, Kind::Fail)).validity, Unknown, "it was cut short");
    assert_eq!(verdict(put(100, Kind::Fail), Vec::new()).validity, Valid, "the statistics report it");
}

#[test]
fn a_generator_must_get_answers_to_what_it_sends_after_healing() {
    let put = |from, ended| call(0, "put", from, from + 1, ended).to_vec();
    let verdict = |after| check(checker(true).with_every_tried_operation(), &[put(100, Kind::Ok), after]);
    assert_eq!(verdict(answered()).validity, Valid, "it need not send another `put`");
    assert_eq!(verdict([answered(), put(39_100, Kind::Fail)].concat()).validity, Invalid);
    let silent = verdict(note(9_000, "phase", &[("phase", "final")]));
    assert_eq!(silent.validity, Unknown, "{}", silent.why);
}

#[test]
fn the_time_for_recovery_begins_when_the_nodes_are_ready() {
    for (answered_at, expected) in [(69_000, Valid), (71_000, Invalid)] {
        let ready = note(40_000, NoteKind::NodesReady.name(), &[]);
        let events = [kill(true), final_reads(ready), read(1, 40_001, answered_at, Kind::Ok)];
        assert_eq!(check(checker(true), &events).validity, expected);
    }
}

#[test]
fn a_client_that_has_not_started_proves_nothing_about_a_ready_node() {
    for (unsent, not_ready, expected) in [
        (Unsent::Starting, "", Unknown),
        (Unsent::Starting, "n2", Invalid),
        (Unsent::Unreachable, "", Invalid),
    ] {
        let mut failed = read(1, 9_020, 40_000, Kind::Fail);
        failed[1].error = Some(Value::str(&unsent.error("n2", "no answer")));
        let ready = note(9_010, NoteKind::NodesReady.name(), &[(NOT_READY_FIELD, not_ready)]);
        assert_eq!(check(checker(true), &[kill(true), final_reads(ready), failed]).validity, expected);
    }
}

#[test]
fn writes_that_never_succeeded_need_not_recover() {
    for (ended, expected) in [(Kind::Fail, Unknown), (Kind::Ok, Invalid)] {
        let write = call(0, "write", 1, 2, ended).map(|event| Event { value: Value::Int(1), ..event });
        let delete = call(0, "write", 3, 4, Kind::Ok).map(|event| Event { value: Value::Nil, ..event });
        let events = [write.to_vec(), delete.to_vec(), answered(), refused("n1", "38000000000", "too large")];
        assert_eq!(probed(&events).0, [Unknown, expected]);
    }
}

#[test]
fn a_node_may_stop_after_a_disk_error_until_it_is_restarted() {
    let disk_error = |node: &str| {
        let fault = Fault::from(FaultAction::Disk {
            nodes: Target::Primaries,
            ailment: elenchus_core::fault::DiskFault::Failing,
        });
        let proof =
            Ok(Proof { nodes: vec![NodeId::new(node)], links: vec![], hit: true, text: "EIO".into() });
        let injected = elenchus_core::fault_log::encode_injected(FaultId(1), "disk", &proof);
        let entries = [
            encode_inject(FaultId(1), &fault),
            injected,
            encode_heal(FaultId(1), "disk"),
            encode_healed(FaultId(1), "disk", &proof),
        ];
        Vec::from_iter((1..).zip(entries).map(|(at, entry)| entry.into_event(Time(at * 100 * MS))))
    };
    let validity =
        |events| check(checker(true), &[events, final_reads(read(1, 9_020, 40_000, Kind::Fail))]).validity;
    assert_eq!(validity(disk_error("n2")), Unknown);
    assert_eq!(validity(disk_error("n1")), Invalid, "n2 had no disk error");
    assert_eq!(validity([disk_error("n2"), note(500, "exit", &[("node", "n2")])].concat()), Invalid);
}
