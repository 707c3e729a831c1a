use super::*;
use crate::sample::seeds;
use crate::transactions::{Level, named};
use crate::trial::testing::{event, history};
use Objects::{Lists, Registers};
use Step::{Read, Write};
use Validity::{Invalid, Unknown, Valid};
use elenchus_core::event::{Event, Kind};
use elenchus_core::fault_log::encode_note;
use elenchus_core::process::Process;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::workload::Vocabulary;
use elenchus_core::world::Note;

const NODES: u32 = 2;
/// When the final phase begins, and when the wait for convergence is over, in milliseconds.
const FINAL: u64 = 100_000;
const WAITED: u64 = FINAL + 30_000;

/// A history under construction. Every transaction has its own process.
#[derive(Clone)]
struct Trial {
    objects: Objects,
    events: Vec<Event>,
}

impl Trial {
    fn new(objects: Objects) -> Trial {
        let note = Note { f: "phase", fields: vec![("phase", "final".into())] };
        Trial { objects, events: vec![encode_note(&note).into_event(Time(FINAL * 1_000_000))] }
    }

    fn on(mut self, node: u32, (from, to): (u64, u64), ended: Kind, steps: &[(Step, &[i64])]) -> Trial {
        let vocabulary = TransactionVocabulary(self.objects);
        let (op, answers) = steps.iter().map(|(step, seen)| (*step, seen.to_vec())).unzip();
        let process = Process(self.events.len() as u32 * NODES + node);
        let called = vocabulary.encode_op(&op).value;
        let value = if ended == Kind::Ok { vocabulary.encode_ret(&op, &answers) } else { called.clone() };
        self.events.push(Event { value: called, ..event(from, process, Kind::Invoke, "txn") });
        self.events.push(Event { value, ..event(to, process, ended, "txn") });
        self
    }

    /// A blind write to key 0.
    fn write(self, during: (u64, u64), ended: Kind, value: i64) -> Trial {
        self.on(0, during, ended, &[(Write(0, value), &[])])
    }

    /// An acknowledged write to key 0, after a read of it.
    fn update(self, during: (u64, u64), read: &[i64], value: i64) -> Trial {
        self.on(1, during, Kind::Ok, &[(Read(0), read), (Write(0, value), &[])])
    }

    fn read(self, node: u32, at: u64, key: i64, seen: &[i64]) -> Trial {
        self.on(node, (at, at + 1), Kind::Ok, &[(Read(key), seen)])
    }

    /// Every node returns this for key 0, before and after the wait.
    fn ends_with(self, seen: &[i64]) -> Trial {
        let reads = (0..NODES).flat_map(|node| [(node, FINAL + 1), (node, WAITED)]);
        reads.fold(self, |trial, (node, at)| trial.read(node, at, 0, seen))
    }

    fn check_with(&self, empty: WriteLog, nodes: usize) -> Verdict {
        let checker = Durability::new(empty, NodeId::numbered(nodes), NODES);
        checker.check(&history(self.events.clone()), &Budget::unlimited()).expect("a verdict")
    }

    fn check(&self, name: &str) -> Verdict {
        self.check_with(WriteLog::new(self.objects, level(name)), NODES as usize)
    }

    /// The verdicts at read-uncommitted, read-committed and serializable.
    fn verdicts(&self) -> [Validity; 3] {
        LEVELS.map(|name| self.check(name).validity)
    }
}

const LEVELS: [&str; 3] = ["read-uncommitted", "read-committed", "serializable"];

fn level(name: &str) -> &'static Level {
    named(name).expect("a level")
}

fn one_write(objects: Objects) -> Trial {
    Trial::new(objects).write((10, 20), Kind::Ok, 7)
}

#[test]
fn a_write_that_no_node_returns_is_lost_at_every_level() {
    for objects in [Lists, Registers] {
        assert_eq!(one_write(objects).ends_with(&[]).verdicts(), [Invalid; 3]);
        assert_eq!(one_write(objects).ends_with(&[7]).verdicts(), [Valid; 3]);
    }
}

#[test]
fn the_witness_is_the_write_and_the_last_read_of_each_node() {
    let verdict = one_write(Registers).update((30, 40), &[7], 8).ends_with(&[7]).check("read-committed");
    let sentence = "process 7 wrote `8` to key 0 and the commit was acknowledged at 40 ms, but 30 s after \
                    healing every node still returned the older value `7`";
    assert_eq!(verdict.why, format!("{sentence}; writes were lost on 1 of 1 written key"));
    let [anomaly] = &verdict.anomalies[..] else { panic!("one key is lost") };
    let shown: Vec<_> = anomaly.operations.iter().map(|op| (op.text.as_str(), op.guilty)).collect();
    let read = ("read 7 from 0", true);
    assert_eq!(shown, [("write 8 to 0 after reading 7", false), read, read]);
    assert_eq!(anomaly.operations[0].process, 7);
    assert!(anomaly.operations[1..].iter().all(|read| read.called == Time(WAITED * 1_000_000)));
}

#[test]
fn writes_that_were_not_acknowledged_may_be_absent() {
    for (objects, ended) in [(Lists, Kind::Info), (Lists, Kind::Fail), (Registers, Kind::Info)] {
        let trial = one_write(objects).write((30, 40), ended, 8);
        assert_eq!(trial.ends_with(&[7]).verdicts(), [Valid; 3]);
    }
    assert_eq!(Trial::new(Lists).write((1, 2), Kind::Info, 7).ends_with(&[]).verdicts(), [Unknown; 3]);
}

#[test]
fn a_version_that_the_writer_had_not_read_may_have_replaced_it() {
    let blind = one_write(Registers).write((30, 40), Kind::Ok, 8);
    let lost_update = one_write(Registers).update((30, 50), &[7], 8).update((40, 60), &[7], 9);
    let late = Trial::new(Registers).write((1, 2), Kind::Info, 7).update((30, 40), &[7], 8);
    for trial in [blind.ends_with(&[7]), lost_update.ends_with(&[8]), late.ends_with(&[7])] {
        assert_eq!(trial.verdicts(), [Valid; 3]);
    }
}

#[test]
fn after_a_dirty_read_the_version_that_was_read_may_be_the_later_one() {
    let trial = Trial::new(Registers).write((10, 50), Kind::Ok, 7).update((20, 40), &[7], 8);
    assert_eq!(trial.ends_with(&[7]).verdicts(), [Valid, Invalid, Invalid]);
}

#[test]
fn a_concurrent_append_may_drop_an_element_where_lost_updates_are_allowed() {
    let with = |during, ended| one_write(Lists).write(during, ended, 8).ends_with(&[8]).verdicts();
    assert_eq!(with((15, 25), Kind::Ok), [Valid, Valid, Invalid]);
    assert_eq!(with((1, 2), Kind::Info), [Valid, Valid, Invalid]);
    assert_eq!(with((1, 2), Kind::Ok), [Invalid; 3]);
    assert_eq!(with((21, 25), Kind::Info), [Invalid; 3]);
    // An append that is missing itself has replaced nothing.
    assert_eq!(one_write(Lists).write((15, 25), Kind::Ok, 8).ends_with(&[]).verdicts(), [Invalid; 3]);
}

#[test]
fn a_client_without_append_also_writes_back_the_lists_that_it_reads() {
    let trial = one_write(Lists).on(1, (15, 25), Kind::Info, &[(Read(0), &[]), (Write(1, 1), &[])]);
    let trial = trial.ends_with(&[]);
    let rewriting = |name| trial.check_with(WriteLog::new(Lists, level(name)).rewriting_read_keys(), 2);
    assert_eq!(LEVELS.map(|name| rewriting(name).validity), [Valid, Valid, Invalid]);
    assert_eq!(trial.verdicts(), [Invalid; 3]);
}

#[test]
fn a_write_that_one_final_read_returns_is_not_lost() {
    for (node, at) in [(0, FINAL + 5), (1, WAITED + 5)] {
        assert_eq!(one_write(Lists).ends_with(&[]).read(node, at, 0, &[7]).verdicts(), [Valid; 3]);
    }
    assert_eq!(one_write(Lists).read(0, 50, 0, &[7]).ends_with(&[]).verdicts(), [Invalid; 3]);
}

#[test]
fn every_node_gets_the_whole_wait() {
    let early = one_write(Registers).read(0, WAITED, 0, &[]).read(1, WAITED - 1, 0, &[]);
    let verdict = early.check("serializable");
    assert!(verdict.validity == Unknown && verdict.why.contains("30 s after healing"), "{}", verdict.why);
    let unreachable = one_write(Lists).ends_with(&[]).check_with(WriteLog::new(Lists, level("SI")), 3);
    assert!(unreachable.validity == Unknown && unreachable.why.contains("no client uses n3"));
}

#[test]
fn a_key_that_was_not_read_on_every_node_is_not_checked() {
    let trial = one_write(Lists).on(0, (30, 40), Kind::Ok, &[(Write(1, 1), &[])]).ends_with(&[7]);
    let failed = trial.read(0, WAITED, 1, &[1]).on(1, (WAITED, WAITED + 1), Kind::Fail, &[(Read(1), &[])]);
    let verdict = failed.check("serializable");
    assert_eq!((verdict.validity, verdict.figures["keys_not_checked"].as_u64()), (Unknown, Some(1)));
}

#[test]
fn without_final_reads_or_time_nothing_is_checked() {
    let mut trial = one_write(Lists).ends_with(&[7]);
    let checker = Durability::new(WriteLog::new(Lists, level("SI")), NodeId::numbered(2), NODES);
    let spent = Budget::unlimited().within(std::time::Duration::ZERO);
    assert_eq!(checker.check(&history(trial.events.clone()), &spent).map(|v| v.validity), Ok(Unknown));
    trial.events.remove(0);
    assert_eq!(trial.verdicts(), [Unknown; 3]);
}

/// Up to five transactions on key 0 against a store that loses no commit, but that lets every
/// transaction read the key at its start and write it at its end. Returns the key's last value.
fn read_committed_store(rng: &mut Rng, objects: Objects) -> (Trial, Vec<i64>) {
    let count = rng.between(1, 5) as usize;
    let mut order: Vec<usize> = (0..count).chain(0..count).collect();
    rng.shuffle(&mut order);
    let (mut trial, mut stored, mut open) = (Trial::new(objects), Vec::new(), BTreeMap::new());
    for (at, number) in (50_000..).step_by(10).zip(order) {
        let Some((began, read)) = open.insert(number, (at, stored.clone())) else { continue };
        let value = number as i64 + 1;
        let ended = *rng.pick(&[Kind::Ok, Kind::Ok, Kind::Ok, Kind::Info, Kind::Fail]);
        if ended == Kind::Ok || (ended == Kind::Info && rng.chance(1, 2)) {
            stored = if objects == Lists { [&read[..], &[value]].concat() } else { vec![value] };
        }
        let steps: [(Step, &[i64]); 2] = [(Read(0), &read), (Write(0, value), &[])];
        // An indeterminate transaction may take effect after its client gave up.
        let done = if ended == Kind::Info { began + 1 } else { at };
        trial = trial.on(0, (began, done), ended, &steps[rng.below(2) as usize..]);
    }
    (trial, stored)
}

/// Adds operations that cannot change the verdict, before, between and after the others.
fn padded(rng: &mut Rng, mut trial: Trial, last: &[i64]) -> Trial {
    let many = if rng.chance(1, 20) { 300 } else { 20 };
    for key in 1..=rng.between(1, many) as i64 {
        let at = *rng.pick(&[0, 49_990, 60_000]) + rng.below(120);
        trial = trial.on(1, (at, at + 3), Kind::Ok, &[(Write(key, 1), &[])]);
        trial = trial.read(0, FINAL + 1, key, &[1]).read(1, FINAL + rng.between(1, 40_000), key, &[1]);
        trial = match rng.below(4) {
            0 => trial.write((at, at + 3), Kind::Fail, 100 + key),
            1 => trial.write((at, at + 3), Kind::Info, 100 + key),
            2 => trial.read(0, at, 0, &[]),
            _ => trial.read(rng.below(2) as u32, FINAL + rng.between(1, 40_000), 0, last),
        };
    }
    trial
}

/// `ELENCHUS_SEEDS=0..10000` selects more seeds.
#[test]
fn known_verdicts_hold_with_and_without_padding() {
    for seed in seeds(60, 300) {
        let mut rng = Seed(seed).stream("durability").rng();
        let objects = *rng.pick(&[Lists, Registers]);
        let (trial, stored) = read_committed_store(&mut rng, objects);
        // One more transaction runs alone, and the store keeps it or loses it.
        let trial = trial.update((55_000, 55_001), &stored, 9);
        let kept = if objects == Lists { [&stored[..], &[9]].concat() } else { vec![9] };
        let is_indeterminate = |event: &Event| event.kind == Kind::Info && !event.process.is_nemesis();
        let is_certain = !trial.events.iter().any(is_indeterminate) || stored.is_empty();
        for (last, expected) in [(kept, Some(Valid)), (stored, is_certain.then_some(Invalid))] {
            let small = trial.clone().ends_with(&last);
            let verdict = small.check("read-committed");
            assert_eq!(
                verdict.validity,
                expected.unwrap_or(verdict.validity),
                "seed {seed}: {}",
                verdict.why
            );
            let large = padded(&mut rng, small, &last).check("read-committed");
            assert_eq!(large.validity, verdict.validity, "seed {seed}: {}", large.why);
            for anomaly in &large.anomalies {
                let writer = format!("process {} ", anomaly.operations[0].process);
                assert!(anomaly.sentence.starts_with(&writer), "seed {seed}: {}", anomaly.sentence);
            }
        }
    }
}
