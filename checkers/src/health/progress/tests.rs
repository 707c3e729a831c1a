use super::*;
use crate::trial::testing::{call, event, history};
use elenchus_core::event::Event;
use elenchus_core::fault::{
    Cut, CutMode, Fault, FaultAction, FaultId, FileDamage, Lie, Link, PacketFault, Proof, Shape, Target,
};
use elenchus_core::fault_log::{encode_heal, encode_healed, encode_inject, encode_injected, encode_note};
use elenchus_core::note::NoteKind;
use elenchus_core::process::Process;
use elenchus_core::value::Value;
use elenchus_core::world::Note;

const SECOND: u64 = 1_000_000_000;

fn nodes(names: &str) -> Vec<NodeId> {
    names.split_whitespace().map(NodeId::new).collect()
}

fn kill(names: &str) -> Fault {
    FaultAction::Kill { nodes: Target::Nodes(nodes(names)) }.into()
}

fn pause(names: &str) -> Fault {
    FaultAction::Pause { nodes: Target::Nodes(nodes(names)) }.into()
}

fn links(from: &str, to: &str) -> Vec<Link> {
    let from_one = |from: NodeId| nodes(to).into_iter().map(move |to| Link { from: from.clone(), to });
    nodes(from).into_iter().flat_map(from_one).collect()
}

fn cut(links: Vec<Link>) -> Fault {
    FaultAction::Partition { shape: Shape::Halves, cut: Cut::Links(links), manner: CutMode::Drop }.into()
}

fn split(one: &str, other: &str) -> Fault {
    cut([links(one, other), links(other, one)].concat())
}

/// The four events of a fault that is active between two seconds.
fn during(id: u32, fault: &Fault, from: u64, until: u64) -> Vec<Event> {
    let (nodes, links) = match (&fault.action, fault.nodes()) {
        (FaultAction::Partition { cut: Cut::Links(links), .. }, _) => (Vec::new(), links.clone()),
        (_, Some(Target::Nodes(nodes))) => (nodes.clone(), Vec::new()),
        _ => unreachable!("the tests name their targets"),
    };
    let (id, name, proof) =
        (FaultId(id), fault.name(), Ok(Proof { nodes, links, hit: true, text: String::new() }));
    vec![
        encode_inject(id, fault).into_event(Time(from * SECOND)),
        encode_injected(id, name, &proof).into_event(Time(from * SECOND)),
        encode_heal(id, name).into_event(Time(until * SECOND)),
        encode_healed(id, name, &proof).into_event(Time(until * SECOND)),
    ]
}

/// Faults that are active from second 1 to second 59.
fn throughout(faults: &[Fault]) -> Vec<Event> {
    (0..).zip(faults).flat_map(|(id, fault)| during(id, fault, 1, 59)).collect()
}

fn note(second: u64, f: &'static str, fields: &[(&'static str, &str)]) -> Vec<Event> {
    let fields = fields.iter().map(|(key, value)| (*key, (*value).to_owned())).collect();
    vec![encode_note(&Note { f, fields }).into_event(Time(second * SECOND))]
}

/// An operation of 100 ms on the node with this number in each of these seconds.
fn calls(node: u32, f: &str, seconds: impl IntoIterator<Item = u64>, ended: Kind) -> Vec<Event> {
    let one = |second: u64| {
        let from = second * 1_000 + 100 * u64::from(node);
        call(node - 1 + 5 * second as u32, f, from, from + 90, ended)
    };
    seconds.into_iter().flat_map(one).collect()
}

/// n1 answers a write at first, and then none from second 2 to second 58.
fn silent() -> Vec<Event> {
    [calls(1, "write", [0], Kind::Ok), calls(1, "write", 2..58, Kind::Info)].concat()
}

fn tolerating(tolerates: usize) -> Progress {
    Progress::new(NodeId::numbered(5), NodeId::numbered(5), tolerates, Duration::from_secs(10)).required(true)
}

/// The verdict. It is valid if the faults excuse a silence, also where they leave no long period.
fn check(checker: &Progress, parts: &[Vec<Event>]) -> Verdict {
    let verdict = checker.check(&history(parts.concat()), &Budget::unlimited()).expect("a verdict");
    if verdict.why.starts_with("not checked: ") {
        Verdict { validity: Validity::Valid, ..verdict }
    } else {
        verdict
    }
}

fn validity(parts: &[Vec<Event>]) -> Validity {
    check(&tolerating(2), parts).validity
}

#[test]
fn a_stall_names_its_period_its_quorum_and_the_faults() {
    let verdict = check(&tolerating(2), &[silent(), throughout(&[kill("n4"), split("n5", "n1 n2 n3 n4")])]);
    assert_eq!((verdict.validity, verdict.class.as_deref()), (Validity::Invalid, Some("no-progress")));
    assert_eq!(
        verdict.why,
        "a quorum (n1, n2, n3) was up and connected from 2.10 s to 59.00 s, but answered none of 56 writes \
         (bound: 10.00 s); active faults: kill of n4; partition of n1, n2, n3, n4 from n5"
    );
    let seconds = verdict.anomalies[0].operations.iter().map(|write| write.called.0 / SECOND);
    assert_eq!(seconds.collect::<Vec<_>>(), [2, 3, 4, 5, 6, 7, 8, 12, 13, 14]);
}

#[test]
fn tolerated_faults_do_not_excuse_a_stall() {
    for faults in [
        vec![],
        vec![kill("n4 n5")],
        vec![pause("n2"), kill("n3")],
        vec![kill("n4 n5"), pause("n4")],
        vec![kill("n2/db n2/meta n3/db")],
        vec![split("n1 n2 n3", "n4 n5")],
        vec![split("n1 n2 n3", "n4 n5"), kill("n4"), cut(links("n4", "n5"))],
        vec![cut(links("n5", "n1 n2 n3 n4")), cut(links("n1 n2 n3 n4", "n5"))],
    ] {
        assert_eq!(validity(&[silent(), throughout(&faults)]), Validity::Invalid, "{faults:?}");
    }
}

#[test]
fn a_lost_quorum_an_unclean_partition_or_any_other_fault_excuses_it() {
    let n5 = || Target::Nodes(nodes("n5"));
    for faults in [
        vec![kill("n3 n4 n5")],
        vec![kill("n2"), split("n1 n2 n3", "n4 n5")],
        vec![split("n1 n2", "n3 n4 n5")],
        vec![pause("n1")],
        vec![cut(links("n5", "n1 n2 n3 n4"))],
        vec![cut(links("n1 n2 n3 n4", "n5"))],
        vec![split("n1 n2", "n4 n5")],
        vec![split("n4", "n5")],
        vec![FaultAction::Packets { nodes: n5(), trouble: PacketFault::Loss { percent: 1 } }.into()],
        vec![kill("n4"), FaultAction::Membership { nodes: n5(), mode: None }.into()],
    ] {
        assert_eq!(validity(&[silent(), throughout(&faults)]), Validity::Valid, "{faults:?}");
    }
}

#[test]
fn the_quorum_follows_from_the_tolerance() {
    let validity =
        |tolerates, fault| check(&tolerating(tolerates), &[silent(), throughout(&[fault])]).validity;
    assert_eq!(validity(1, kill("n4 n5")), Validity::Valid);
    assert_eq!(validity(1, kill("n5")), Validity::Invalid);
    assert_eq!(validity(0, kill("n5")), Validity::Valid);
    assert_eq!(validity(4, split("n1", "n2 n3 n4 n5")), Validity::Invalid);
}

#[test]
fn reads_errors_and_answers_outside_the_quorum_do_not_hide_a_stall() {
    let faults = throughout(&[split("n1 n2 n3", "n4 n5")]);
    let mut read_only = calls(2, "txn", 2..58, Kind::Ok);
    let step = Value::vector([Value::str("r"), Value::Int(1), Value::Nil]);
    read_only.iter_mut().for_each(|event| event.value = Value::vector([step.clone()]));
    for other in [
        calls(2, "read", 2..58, Kind::Ok),
        read_only,
        calls(2, "cas", 2..58, Kind::Fail),
        calls(4, "write", 2..58, Kind::Ok),
        calls(2, "write", [5, 40], Kind::Ok),
        note(30, "leader", &[("node", "n2")]),
    ] {
        assert_eq!(validity(&[silent(), faults.clone(), other]), Validity::Invalid);
    }
}

#[test]
fn a_transaction_that_writes_counts_as_a_write() {
    let mut writes = calls(1, "txn", 2..58, Kind::Fail);
    let step = |f| Value::vector([Value::str(f), Value::Int(1), Value::Nil]);
    writes.iter_mut().for_each(|event| event.value = Value::vector([step("r"), step("append")]));
    assert_eq!(validity(&[writes]), Validity::Invalid);
}

#[test]
fn a_success_or_a_refused_cas_within_each_bound_is_progress() {
    assert_eq!(validity(&[silent(), calls(2, "write", (9..58).step_by(9), Kind::Ok)]), Validity::Valid);
    let mut refused = calls(2, "cas", (9..58).step_by(9), Kind::Fail);
    for completion in refused.iter_mut().filter(|event| event.kind == Kind::Fail) {
        completion.error = Some(Value::vector([Value::str("refused")]));
    }
    assert_eq!(validity(&[silent(), refused]), Validity::Valid);
}

#[test]
fn a_stall_takes_ten_writes_of_which_three_are_overdue() {
    let failing = |seconds: Vec<u64>| {
        let end = calls(1, "read", [58], Kind::Ok);
        validity(&[calls(1, "write", [0], Kind::Ok), calls(1, "write", seconds, Kind::Fail), end])
    };
    assert_eq!(failing((1..=10).map(|nth| 5 * nth).collect()), Validity::Invalid);
    assert_eq!(failing((1..=9).map(|nth| 5 * nth).collect()), Validity::Unknown);
    assert_eq!(failing((2..=14).collect()), Validity::Invalid);
    assert_eq!(failing((2..=13).collect()), Validity::Unknown, "the clients gave up too early");
    assert_eq!(failing((46..=55).collect()), Validity::Unknown, "the clients began too late");
}

#[test]
fn writes_that_hang_for_the_whole_bound_are_a_stall() {
    let hanging = |until: u64| {
        let writes = (1..=10).map(|nth| event(1_000, Process(5 * nth), Kind::Invoke, "write")).collect();
        validity(&[calls(1, "write", [0], Kind::Ok), writes, calls(2, "read", [until], Kind::Ok)])
    };
    assert_eq!((hanging(10), hanging(11)), (Validity::Valid, Validity::Invalid));
}

#[test]
fn every_change_of_the_faults_restarts_the_bound() {
    let kills =
        (0..4).flat_map(|nth| during(nth, &kill("n5"), 18 * u64::from(nth) + 1, 18 * u64::from(nth) + 10));
    assert_eq!(validity(&[silent(), kills.collect()]), Validity::Valid);
    let messages = (1..7).flat_map(|nth| note(9 * nth, "message-fault", &[]));
    assert_eq!(validity(&[silent(), messages.collect()]), Validity::Valid);
    let lasting = |seconds: u64| note(1, "message-fault", &[("lasts-ns", &(seconds * SECOND).to_string())]);
    assert_eq!(validity(&[silent(), lasting(50)]), Validity::Valid);
    assert_eq!(validity(&[silent(), lasting(30)]), Validity::Invalid);
}

#[test]
fn a_healed_fault_excuses_nothing_unless_its_effects_last() {
    let n5 = || Target::Nodes(nodes("n5"));
    let damage = during(0, &FaultAction::Damage { nodes: n5(), harm: FileDamage::Truncate }.into(), 1, 3);
    assert_eq!(validity(&[silent(), damage.clone()]), Validity::Invalid);
    let verdict = check(&tolerating(2).with_lasting_fault("damage"), &[silent(), damage]);
    assert_eq!(verdict.validity, Validity::Valid);
    let lies = during(1, &FaultAction::Byzantine { nodes: n5(), lie: Lie::Equivocate }.into(), 1, 3);
    assert_eq!(validity(&[silent(), lies.clone(), throughout(&[kill("n4")])]), Validity::Invalid);
    assert_eq!(validity(&[silent(), lies, throughout(&[kill("n3 n4")])]), Validity::Valid);
}

#[test]
fn a_fault_that_failed_or_is_still_changing_excuses_it() {
    let with = |at: usize, change: fn(&mut Event)| {
        let mut fault = during(0, &kill("n5"), 1, if at == 3 { 2 } else { 59 });
        change(&mut fault[at]);
        validity(&[silent(), fault])
    };
    assert_eq!(with(1, |injected| injected.time = Time(55 * SECOND)), Validity::Valid);
    assert_eq!(with(2, |heal| heal.time = Time(5 * SECOND)), Validity::Valid);
    let failed: fn(&mut Event) = |healed| {
        *healed = encode_healed(FaultId(0), "kill", &Err("n5 does not start".into())).into_event(healed.time);
    };
    assert_eq!(with(3, failed), Validity::Valid);
    assert_eq!(with(3, |_| {}), Validity::Invalid);
}

#[test]
fn a_fault_that_is_never_healed_stays_active() {
    let unhealed = |names| validity(&[silent(), during(0, &kill(names), 1, 59)[..2].to_vec()]);
    assert_eq!((unhealed("n4 n5"), unhealed("n3 n4 n5")), (Validity::Invalid, Validity::Valid));
}

#[test]
fn a_partition_that_moves_counts_with_its_new_sides() {
    let moved = |first: Fault, apart| {
        validity(&[silent(), throughout(&[first]), note(4, "turn", &[("fault", "0"), ("apart", apart)])])
    };
    assert_eq!(moved(split("n1 n2 n3", "n4 n5"), "n1, n4"), Validity::Valid);
    assert_eq!(moved(split("n1 n2", "n3 n4 n5"), "n3, n4"), Validity::Invalid);
}

#[test]
fn a_node_that_crashed_is_down_until_it_is_started() {
    let with =
        |more| validity(&[silent(), throughout(&[kill("n4 n5")]), note(2, "exit", &[("node", "n3")]), more]);
    assert_eq!(with(Vec::new()), Validity::Valid);
    assert_eq!(with(note(3, "restart", &[("node", "n3"), ("error", "no program")])), Validity::Valid);
    assert_eq!(with(during(1, &pause("n3"), 3, 4)), Validity::Valid);
    assert_eq!(with(note(3, "restart", &[("node", "n3")])), Validity::Invalid);
    assert_eq!(with(during(1, &kill("n3"), 3, 4)), Validity::Invalid);
}

#[test]
fn clients_are_placed_by_their_slots() {
    let checker = Progress { slot_nodes: nodes("n5 n1 n2 n3 n4"), ..tolerating(2) };
    let validity = |names| check(&checker, &[silent(), throughout(&[kill(names)])]).validity;
    assert_eq!((validity("n5"), validity("n1")), (Validity::Valid, Validity::Invalid));
}

#[test]
fn a_stall_is_a_warning_unless_progress_is_required_and_nothing_else_explains_it() {
    let doubt = || Some("the network is slow".to_owned());
    for (checker, validity, why) in [
        (tolerating(2).required(false), Validity::Valid, "--require-progress"),
        (tolerating(2).required(false).with_doubt(doubt()), Validity::Valid, "the network is slow"),
        (tolerating(2).with_doubt(doubt()), Validity::Unknown, "the network is slow"),
    ] {
        let verdict = check(&checker, &[silent()]);
        assert!(verdict.validity == validity && verdict.why.contains(why), "{verdict:?}");
        assert!(verdict.figures["warnings"][0].as_str().unwrap().starts_with("no progress: a quorum"));
    }
}

#[test]
fn a_history_that_shows_nothing_is_unknown() {
    let no_quorum = [calls(1, "write", 2..58, Kind::Info), throughout(&[kill("n3 n4 n5")])].concat();
    for events in [Vec::new(), calls(1, "read", 0..30, Kind::Ok), no_quorum] {
        assert!(!tolerating(2).applies_to(&history(events.clone())));
        assert_eq!(validity(&[events]), Validity::Unknown);
    }
    assert!(tolerating(2).applies_to(&history(calls(1, "write", 2..58, Kind::Info))));
}

#[test]
fn without_forwarding_a_stall_needs_overdue_writes_on_every_node_of_the_quorum() {
    let with = |on_n3| {
        let on_n2 = calls(2, "write", 2..58, Kind::Fail);
        check(&tolerating(2).without_forwarding(), &[silent(), throughout(&[kill("n4 n5")]), on_n2, on_n3])
    };
    assert_eq!(with(calls(3, "write", [30], Kind::Fail)).validity, Validity::Invalid);
    for on_n3 in [calls(3, "read", 2..58, Kind::Ok), calls(3, "write", [3], Kind::Fail)] {
        let verdict = with(on_n3);
        assert!(verdict.validity == Validity::Unknown && verdict.why.contains("sent to n3"), "{verdict:?}");
    }
}

#[test]
fn a_long_period_without_writes_is_not_reported_as_checked() {
    let history = history([calls(1, "write", [0], Kind::Ok), throughout(&[kill("n5")])].concat());
    for (is_required, validity) in [(true, Validity::Unknown), (false, Validity::Valid)] {
        let verdict = tolerating(2).required(is_required).check(&history, &Budget::unlimited()).unwrap();
        assert!(verdict.why.starts_with("not checked: ") && verdict.validity == validity, "{verdict:?}");
    }
}

/// A node's view of a range, in its first boot.
fn replica(second: u64, node: &str, range: &str, voters: &str, outgoing: &str) -> Vec<Event> {
    let fields =
        [("node", node), ("range", range), ("boot", "1"), ("voters", voters), ("outgoing", outgoing)];
    note(second, NoteKind::Replica.name(), &fields)
}

/// Ranges 1 and 2 on these voters from the start.
fn placed(first: &str, second: &str) -> Vec<Event> {
    let on = |(range, voters): (&str, &str)| -> Vec<Event> {
        voters.split(", ").flat_map(|node| replica(0, node, range, voters, "")).collect()
    };
    [("1", first), ("2", second)].into_iter().flat_map(on).collect()
}

/// Writes to a key, whose number is that of its range.
fn writes(node: u32, key: i64, seconds: impl IntoIterator<Item = u64>, ended: Kind) -> Vec<Event> {
    let keyed = |event| Event { key: Some(Value::Int(key)), ..event };
    calls(node, "write", seconds, ended).into_iter().map(keyed).collect()
}

/// The verdict if n1's writes to range 2 time out, while range 1 answers those of n2.
fn with_range_2_silent(parts: &[Vec<Event>]) -> Verdict {
    let checker = tolerating(1).with_ranges(2, |key| if *key == Value::Int(1) { 1 } else { 2 });
    let load = [writes(1, 2, 2..58, Kind::Info), writes(2, 1, 0..58, Kind::Ok)].concat();
    check(&checker, &[parts.concat(), load])
}

#[test]
fn one_stalled_range_among_working_ones_is_a_stall() {
    for faults in [vec![], vec![kill("n5")], vec![split("n1 n2 n3 n4", "n5")]] {
        let verdict = with_range_2_silent(&[throughout(&faults)]);
        assert_eq!(verdict.validity, Validity::Invalid, "{faults:?}");
        assert!(verdict.why.starts_with("a quorum of range 2 (among n1, n2"), "{verdict:?}");
        assert_eq!(verdict.figures["stalls"][0]["range"], 2);
    }
    let verdict = with_range_2_silent(&[writes(3, 2, 0..58, Kind::Ok)]);
    assert_eq!((verdict.validity, &verdict.figures["answered"]), (Validity::Valid, &json!(116)));
}

#[test]
fn a_stall_of_all_ranges_is_reported_once() {
    let verdict = check(&tolerating(1).with_ranges(2, |_| 2), &[writes(1, 2, 2..58, Kind::Info)]);
    assert!(verdict.anomalies.len() == 1 && verdict.why.starts_with("a quorum (n1"), "{verdict:?}");
}

#[test]
fn with_two_nodes_lost_a_range_must_answer_if_it_keeps_a_quorum() {
    for fault in [kill("n4 n5"), pause("n4 n5"), split("n1 n2 n3", "n4 n5"), split("n1 n2", "n3 n4 n5")] {
        let with =
            |placement| with_range_2_silent(&[placement, throughout(std::slice::from_ref(&fault))]).validity;
        assert_eq!(with(placed("n1, n2, n3", "n1, n2, n5")), Validity::Invalid, "{fault:?}");
        assert_eq!(with(placed("n1, n2, n3", "n1, n4, n5")), Validity::Valid, "{fault:?}");
        assert_eq!(with(Vec::new()), Validity::Valid, "the placement is unknown: {fault:?}");
    }
}

#[test]
fn a_range_has_a_quorum_only_among_replicas_that_agree_on_its_voters() {
    let with = |notes: &[Vec<Event>]| {
        with_range_2_silent(&[
            placed("n1, n2, n3", "n1, n2, n5"),
            notes.concat(),
            throughout(&[kill("n4 n5")]),
        ])
        .validity
    };
    let both =
        |second, voters, outgoing| ["n1", "n2"].map(|node| replica(second, node, "2", voters, outgoing));
    assert_eq!(with(&both(3, "n1, n4, n5", "n1, n2, n5")), Validity::Valid);
    assert_eq!(with(&both(3, "n1, n2, n5", "n1, n4, n5")), Validity::Valid);
    assert_eq!(with(&both(3, "n1, n2, n4", "n1, n2, n5")), Validity::Invalid);
    assert_eq!(with(&both(30, "n1, n4, n5", "n1, n2, n5")), Validity::Invalid, "it stalled before the move");
    assert_eq!(with(&[replica(3, "n2", "2", "n2, n4, n5", "")]), Validity::Valid, "n1's view is stale");
    assert_eq!(
        with(&[note(3, NoteKind::Replica.name(), &[("node", "n2"), ("range", "2")])]),
        Validity::Valid
    );
    let rebooted = [("node", "n2"), ("range", "1"), ("boot", "2"), ("voters", "n1, n2, n3")];
    assert_eq!(
        with(&[note(3, NoteKind::Replica.name(), &rebooted)]),
        Validity::Valid,
        "n2 has lost its replica"
    );
}

#[test]
fn a_range_behind_one_without_a_quorum_must_only_answer_nodes_that_have_a_route() {
    let with = |more: &[Vec<Event>]| {
        let fault = during(0, &kill("n4 n5"), 2, 59);
        with_range_2_silent(&[placed("n1, n4, n5", "n1, n2, n3"), more.concat(), fault]).validity
    };
    assert_eq!(with(&[writes(1, 2, [0], Kind::Ok)]), Validity::Invalid);
    assert_eq!(with(&[]), Validity::Valid);
    assert_eq!(with(&[writes(1, 1, [0], Kind::Ok), writes(3, 2, [0], Kind::Ok)]), Validity::Valid);
    let rebooted = note(1, NoteKind::Replica.name(), &[("node", "n1"), ("range", "1"), ("boot", "2")]);
    assert_eq!(with(&[writes(1, 2, [0], Kind::Ok), rebooted]), Validity::Valid);
}

#[test]
fn keys_that_are_not_split_off_yet_depend_on_the_range_that_holds_them() {
    let with = |voters: &str| {
        let first = voters.split(", ").flat_map(|node| replica(0, node, "1", voters, "")).collect();
        with_range_2_silent(&[first, throughout(&[kill("n4 n5")])]).validity
    };
    assert_eq!((with("n1, n2, n4"), with("n1, n4, n5")), (Validity::Invalid, Validity::Valid));
}
