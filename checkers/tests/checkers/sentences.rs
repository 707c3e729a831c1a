//! The sentence of an anomaly agrees with its witness and with the history, on random invalid histories.
//!
//! Sentences are read as a user reads them. Where it does not change the verdict, each operation has its own
//! process, so that `process 3` identifies one operation.

use crate::common::models::{self, Property};
use crate::common::{Kind, history, oracle, seeds};
use crate::sample::size;
use elenchus_checkers::linearizability::{Insight, check_operations};
use elenchus_checkers::models::catalogue::{self, Choices};
use elenchus_checkers::models::register::{NilReads, Register, RegisterOp, RegisterRet};
use elenchus_checkers::{check_all, consistency, without_name};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::format;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Process;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::value::Value;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};

/// Classes whose sentences do not begin with the operation that they blame: several operations contradict each
/// other, or the sentence begins with the evidence.
const BLAMED_LATER: [&str; 19] = [
    "not-sequential",
    "double-dequeue",
    "double-take",
    "two-heads",
    "reappeared",
    "out-of-order",
    "offset-assigned-twice",
    "entry-changed",
    "token-repeated",
    "token-went-backwards",
    "double-hold",
    "acquired-twice",
    "too-many-permits",
    "lost",
    "stale",
    "non-monotonic-read",
    "own-write-unseen",
    "writes-out-of-order",
    "write-before-read",
];

/// A process in a sentence, with the text around it.
struct Mention<'s> {
    process: u32,
    /// The operation in `` `read 3` by process 1 ``.
    quoted: Option<&'s str>,
    before: &'s str,
    after: &'s str,
}

fn number_at(text: &str) -> Option<(u32, &str)> {
    let (digits, rest) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    Some((digits.parse().ok()?, rest))
}

fn mentions(sentence: &str) -> Vec<Mention<'_>> {
    let mention = |(at, word): (usize, &str)| {
        let (process, after) = number_at(&sentence[at + word.len()..])?;
        Some(match sentence[..at].strip_suffix("` by ").and_then(|text| text.rsplit_once('`')) {
            Some((before, quoted)) => Mention { process, quoted: Some(quoted), before, after },
            None => Mention { process, quoted: None, before: &sentence[..at], after },
        })
    };
    sentence.match_indices("process ").filter_map(mention).collect()
}

impl Mention<'_> {
    fn fits(&self, exhibit: &Exhibit) -> bool {
        exhibit.process == self.process && self.quoted.is_none_or(|text| exhibit.text.starts_with(text))
    }
}

fn precedes(first: &Exhibit, second: &Exhibit) -> bool {
    first.done.is_some_and(|done| done < second.call)
}

/// What is wrong with an anomaly, if anything.
fn examine(anomaly: &Anomaly) -> Result<(), &'static str> {
    let require = |holds: bool, what| if holds { Ok(()) } else { Err(what) };
    let (sentence, witness) = (without_name(&anomaly.class, &anomaly.sentence), &anomaly.operations);
    require(sentence != anomaly.sentence, "it does not begin with the name of its class")?;
    require(without_name(&anomaly.class, sentence) == sentence, "it has its name twice")?;
    let marked: Vec<&Exhibit> = witness.iter().filter(|exhibit| exhibit.guilty).collect();
    let [marked] = marked[..] else { return Err("not exactly one operation is marked") };
    let mentions = mentions(sentence);
    let find = |mention: &Mention<'_>| witness.iter().find(|exhibit| mention.fits(exhibit));
    let named: Option<Vec<&Exhibit>> = mentions.iter().map(find).collect();
    let named = named.ok_or("it names an operation that is not in the witness")?;
    let spans: Vec<u32> = (sentence.split([' ', '(']).filter_map(number_at))
        .filter_map(|(call, rest)| rest.starts_with('–').then_some(call))
        .collect();
    let is_shown = |call: &u32| witness.iter().any(|exhibit| exhibit.call == *call);
    require(spans.iter().all(is_shown), "it names an interval that is not in the witness")?;
    let subjects = if BLAMED_LATER.contains(&anomaly.class.as_str()) { mentions.len() } else { 1 };
    let is_blamed = mentions.iter().take(subjects).any(|mention| mention.fits(marked));
    require(is_blamed || spans.contains(&marked.call), "the marked operation is not the one that it blames")?;
    if let Some((count, _)) = sentence.split_once("these ").and_then(|(_, rest)| number_at(rest)) {
        require(count as usize == witness.len(), "it miscounts the witness")?;
    }
    // After a read that is blamed, the sentence goes on with the operation that it contradicts.
    let marked = if sentence.starts_with("removing `") { named[named.len().min(2) - 1] } else { marked };
    for (at, (mention, exhibit)) in mentions.iter().zip(&named).enumerate() {
        let follows = |words: &[&str]| words.iter().any(|words| mention.after.starts_with(words));
        let is_true = if mention.before.ends_with("returned before ") {
            precedes(named[at - 1], exhibit)
        } else if follows(&[" began only", " began to"]) || mention.before.ends_with(" before ") {
            precedes(marked, exhibit) || !follows(&[" began"])
        } else if mention.before.ends_with("after ")
            && follows(&[" was acknowledged", " returned", " had seen"])
        {
            precedes(exhibit, marked)
        } else {
            // A failed operation explains nothing that ended before it began.
            !(exhibit.text.ends_with(" failed") && precedes(marked, exhibit))
        };
        require(is_true, "it is wrong about the order of operations")?;
    }
    Ok(())
}

/// Examines the anomalies of a verdict, and returns whether there are any.
#[track_caller]
fn examine_all(verdict: &Verdict, history: &dyn std::fmt::Debug) -> bool {
    for anomaly in &verdict.anomalies {
        examine(anomaly).unwrap_or_else(|wrong| panic!("{wrong}: {anomaly:#?} of {history:#?}"));
    }
    assert_eq!(verdict.class.as_ref(), verdict.anomalies.first().map(|anomaly| &anomaly.class));
    verdict.validity == Validity::Invalid
}

fn with_own_processes<O, R>(mut operations: Vec<Operation<O, R>>) -> Vec<Operation<O, R>> {
    operations.iter_mut().zip(0..).for_each(|(operation, process)| operation.process = Process(process));
    operations
}

struct Sentences;

impl Property for Sentences {
    type Output = ();

    fn check<M: Insight>(&self, model: &M, kinds: &[Kind<M>]) {
        let mut invalid = 0;
        for seed in seeds(0..size(100, 600)) {
            let mut operations = with_own_processes(history(model, kinds, seed));
            let verdict = check_operations(model, &operations, &Budget::unlimited());
            if !examine_all(&verdict, &operations) {
                continue;
            }
            invalid += 1;
            // Operations that fail after the end change neither the name of the anomaly nor its truth.
            for ((op, _), at) in kinds.iter().zip(50..) {
                let (outcome, process) = (Outcome::not_done("refused connection"), Process(at));
                let (op, call, done) = (op.clone(), 2 * at, 2 * at + 1);
                operations.push(Operation { process, op, outcome, call, done, ..operations[0].clone() });
            }
            let padded = check_operations(model, &operations, &Budget::unlimited());
            examine_all(&padded, &operations);
            assert_eq!(padded.class, verdict.class, "{} or {}: {operations:#?}", padded.why, verdict.why);
        }
        assert!(invalid > 0, "no history is invalid");
    }
}

macro_rules! groups {
    ($($group:ident: $test:ident,)*) => {
        $(#[test]
        fn $test() {
            models::$group(&Sentences);
        })*
    };
}

groups! {
    registers: sentences_about_registers_fit_their_witness,
    transactions: sentences_about_multi_registers_fit_their_witness,
    texts: sentences_about_texts_fit_their_witness,
    queues: sentences_about_queues_fit_their_witness,
    bags: sentences_about_bags_fit_their_witness,
    stacks: sentences_about_stacks_fit_their_witness,
    priority_queues: sentences_about_priority_queues_fit_their_witness,
    sets: sentences_about_linearizable_sets_fit_their_witness,
    counters: sentences_about_counters_fit_their_witness,
    locks: sentences_about_locks_fit_their_witness,
    logs: sentences_about_logs_fit_their_witness,
}

#[test]
fn a_register_can_have_held_exactly_the_values_that_are_listed() {
    let values = [Value::Nil, Value::Int(1), Value::Int(2)];
    let cas =
        |from: &Value, to: &Value| RegisterOp::Cas { key: Value::Nil, from: from.clone(), to: to.clone() };
    let write = |n| RegisterOp::Write { key: Value::Nil, value: Value::Int(n) };
    let changes = [write(1), write(2), cas(&values[1], &values[2]), cas(&values[2], &values[1])];
    let mut kinds: Vec<Kind<Register>> = changes.map(|op| (op, vec![RegisterRet::Done])).to_vec();
    kinds.push((RegisterOp::Read { key: Value::Nil }, values.clone().map(RegisterRet::Saw).to_vec()));
    let (model, mut listings) = (Register { initial: Value::Nil, nil_reads: NilReads::SawNothing }, 0);
    for seed in seeds(0..2_000) {
        let operations = history(&model, &kinds, seed);
        let verdict = check_operations(&model, &operations, &Budget::unlimited());
        // Where another read is blamed, the list is not about the marked operation.
        let listed =
            verdict.why.split_once("could only have held").filter(|_| !verdict.why.contains("removing `"));
        let Some((_, listed)) = listed else { continue };
        listings += 1;
        let marked =
            verdict.anomalies[0].operations.iter().find(|shown| shown.guilty).expect("one is marked");
        let end = marked.done.expect("it returned");
        for value in &values {
            let is_listed = listed.contains(&format!("`{value}`"));
            let succeeded_from_it =
                marked.text.starts_with(&format!("cas {value} ")) && verdict.why.contains("succeeded");
            assert!(!(is_listed && succeeded_from_it), "{}", verdict.why);
            let mut probed: Vec<_> = operations.iter().filter(|o| o.call < end).cloned().collect();
            for operation in &mut probed {
                if operation.call == marked.call {
                    (operation.op, operation.outcome) = (cas(value, value), Outcome::Ok(RegisterRet::Done));
                } else if operation.done > end {
                    operation.done = Operation::<RegisterOp, RegisterRet>::OPEN;
                }
            }
            assert_eq!(is_listed, oracle(&model, &probed), "{value} in {}: {operations:#?}", verdict.why);
        }
    }
    assert!(listings > 0, "no sentence lists values");
}

/// Draws the function, the argument and the answer of the operation with this number.
type Draw = fn(&mut Rng, u64) -> (&'static str, String, String);

/// A random history in EDN. With `sessions`, three processes run all operations.
fn recorded(seed: u32, draw: Draw, sessions: bool) -> String {
    let mut rng = Seed(u64::from(seed)).rng();
    let (mut text, mut open, mut count) = (String::new(), [None, None, None], 0);
    for _ in 0..rng.between(4, 18) {
        let slot = rng.below(3) as usize;
        let event = |process, kind, f, value: &str| {
            format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n")
        };
        text += &open[slot].take().unwrap_or_else(|| {
            count += 1;
            let (f, argument, answer) = draw(&mut rng, count);
            let process = if sessions { slot as u64 } else { count };
            open[slot] = Some(match rng.below(8) {
                0 => event(process, "fail", f, &argument),
                1 if !sessions => event(process, "info", f, &argument),
                _ => event(process, "ok", f, &answer),
            });
            event(process, "invoke", f, &argument)
        });
    }
    text
}

#[track_caller]
fn examine_recorded(make: impl Fn() -> Vec<Box<dyn Checker>>, draw: Draw, sessions: bool) {
    let mut invalid = 0;
    for seed in seeds(0..size(100, 600)) {
        let text = recorded(seed, draw, sessions);
        let history = format::read(text.as_bytes(), None).expect("it is EDN").history;
        let verdicts = check_all(make(), &history, &Budget::unlimited()).expect("it decodes");
        let lines: Vec<&str> = text.lines().collect();
        invalid += verdicts.iter().filter(|verdict| examine_all(verdict, &lines)).count();
    }
    assert!(invalid > 0, "no history is invalid");
}

fn model(name: &'static str) -> impl Fn() -> Vec<Box<dyn Checker>> {
    move || {
        catalogue::named(name).expect("it is known").checkers(&Choices::default()).expect("it has defaults")
    }
}

/// An operation whose answer repeats its argument.
fn change(f: &'static str, argument: impl ToString) -> (&'static str, String, String) {
    (f, argument.to_string(), argument.to_string())
}

/// A list of up to three small numbers.
fn some_numbers(rng: &mut Rng) -> String {
    Value::vector((0..rng.below(4)).map(|_| Value::Int(rng.between(1, 3) as i64))).to_string()
}

#[test]
fn sentences_about_weaker_conditions_fit_their_witness() {
    let draw: Draw = |rng, number| match rng.below(5) {
        0 | 1 => change("write", number),
        2 => change("cas", format!("[{} {number}]", rng.between(1, 4))),
        _ => (
            "read",
            "nil".into(),
            Some(rng.below(5)).filter(|n| *n > 0).map_or("nil".into(), |n| n.to_string()),
        ),
    };
    for condition in consistency::CONDITIONS {
        examine_recorded(
            || vec![(condition.checker)(&Choices::default()).expect("it has defaults")],
            draw,
            true,
        );
    }
}

#[test]
fn sentences_about_banks_fit_their_witness() {
    let draw: Draw = |rng, _| match rng.below(8) {
        0..3 => change("transfer", "{:from 1 :to 2 :amount 6}"),
        3 => ("read", "nil".into(), ["{1 10}", "{1 5 2 5 3 0}", "{1 -1 2 11}"][rng.below(3) as usize].into()),
        _ => ("read", "nil".into(), format!("{{1 5 2 {}}}", 5 + rng.below(5) / 4)),
    };
    examine_recorded(model("bank"), draw, false);
}

#[test]
fn sentences_about_sets_fit_their_witness() {
    let draw: Draw = |rng, _| match rng.below(2) {
        0 => change("add", rng.between(1, 3)),
        _ => ("read", "nil".into(), some_numbers(rng)),
    };
    examine_recorded(model("set"), draw, false);
}

#[test]
fn sentences_about_drained_queues_fit_their_witness() {
    let draw: Draw = |rng, _| match rng.below(4) {
        0 | 1 => change("enqueue", rng.between(1, 3)),
        2 => ("dequeue", "nil".into(), rng.between(1, 3).to_string()),
        _ => ("drain", "nil".into(), some_numbers(rng)),
    };
    examine_recorded(model("total-queue"), draw, false);
}

/// Here the holds are numbered, as they are in files.
#[test]
fn sentences_about_recorded_locks_fit_their_witness() {
    let draw: Draw = |rng, _| match rng.below(2) {
        0 => ("acquire", "nil".into(), rng.between(1, 6).to_string()),
        _ => change("release", "nil"),
    };
    for name in ["mutex", "owned-mutex", "reentrant-mutex", "fenced-mutex", "reentrant-fenced-mutex"] {
        examine_recorded(model(name), draw, true);
    }
}

/// The anomaly of a register history such as `0>write:1 0<ok:1`: process 0 invokes a write, which then returns.
fn anomaly_of(events: &str) -> Anomaly {
    let mut functions = std::collections::BTreeMap::new();
    let line = |event: &str| {
        let (process, rest) = event.split_at(1);
        let (word, value) = rest[1..].split_once(':').unwrap_or((&rest[1..], "nil"));
        if rest.starts_with('>') {
            functions.insert(process.to_owned(), word.to_owned());
        }
        let kind = if rest.starts_with('>') { "invoke" } else { word };
        format!("{{:process {process} :type :{kind} :f :{} :value {value}}}\n", functions[process])
    };
    let text: String = events.split_whitespace().map(line).collect();
    let history = format::read(text.as_bytes(), None).expect("it is EDN").history;
    check_all(model("cas-register")(), &history, &Budget::unlimited()).expect("it decodes")[0].anomalies[0]
        .clone()
}

#[test]
fn a_value_is_newer_only_if_real_time_proves_it() {
    let reads = "2>read 2<ok:8 3>read 3<ok:7";
    let proven = anomaly_of(&format!("0>write:7 0<ok:7 1>write:8 {reads}"));
    assert!(proven.sentence.contains("the newer value `8`"), "{proven:#?}");
    let concurrent = anomaly_of(&format!("1>write:8 0>write:7 4>read 4<ok:8 0<ok:7 {reads}"));
    assert!(
        !concurrent.sentence.contains("newer")
            && concurrent
                .operations
                .iter()
                .any(|shown| shown.text == "write 8" || shown.text.starts_with("write 8 ")),
        "{concurrent:#?}"
    );
}

#[test]
fn the_writer_of_every_value_is_shown() {
    let chain =
        "0>write:1 0<ok:1 0>cas:[1,2] 0<ok:[1,2] 0>cas:[2,3] 0<ok:[2,3] 0>write:4 0<ok:4 1>read 1<ok:3";
    let shown: Vec<String> = anomaly_of(chain).operations.into_iter().map(|shown| shown.text).collect();
    assert_eq!(shown, ["write 1", "cas 1 → 2", "cas 2 → 3", "write 4", "read 3"]);
}

#[test]
fn the_read_whose_removal_repairs_the_history_is_blamed() {
    let blamed = |reads: &[u32]| {
        let reads: String = (2..)
            .zip(reads)
            .map(|(process, value)| format!(" {process}>read {process}<ok:{value}"))
            .collect();
        let anomaly = anomaly_of(&format!("0>write:5 1>write:6{reads}"));
        anomaly.operations.iter().find(|shown| shown.guilty).expect("one is marked").process
    };
    assert_eq!(blamed(&[5, 5, 6, 5, 5]), 4);
    assert_eq!(blamed(&[5, 5, 6, 6, 5]), 6);
}
