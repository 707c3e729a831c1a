//! Compares the checker with brute force, which executes the transactions in every order and knows no dependencies.

use crate::sample::{seeds, size};
use crate::transactions::{Isolation, Objects, Order, named};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::{Event, Kind};
use elenchus_core::format;
use elenchus_core::history::History;
use elenchus_core::process::Process;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::rows::{Answers, Predicate, RowVocabulary, Step};
use elenchus_core::time::Time;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_core::workload::Vocabulary;

const ROWS: usize = 3;
type State = [Option<i64>; ROWS];

#[derive(Clone, Debug)]
struct Txn {
    steps: Vec<Step>,
    answers: Answers,
    end: Kind,
    process: u32,
    times: [u64; 2],
}

/// Transactions that read any mix of the states that the writes pass through.
fn random(rng: &mut Rng, loses_requests: bool) -> Vec<Txn> {
    let (mut all, mut states, mut value) = (Vec::<Txn>::new(), vec![State::default()], 0);
    let mut is_deleted = [false; ROWS];
    for number in 0..rng.between(3, 6) {
        let (mut state, mut steps) = (states[states.len() - 1], Vec::new());
        for _ in 0..rng.between(1, 3) {
            let row = rng.below(ROWS as u64) as usize;
            let (key, from) = (row as i64, state[row]);
            value += rng.between(1, 2) as i64;
            steps.push(match rng.below(9) {
                0 => Step::Read(key),
                1..5 if !is_deleted[row] => {
                    is_deleted[row] = from.is_some() && rng.chance(1, 3);
                    state[row] = (!is_deleted[row]).then_some(value);
                    Step::Change { key, from, to: state[row] }
                }
                n => Step::Select(Predicate {
                    keys: Some((0, 9)),
                    values: None,
                    modulo: (n < 8).then_some((2, n as i64 % 2)),
                }),
            });
        }
        let end = [Kind::Fail, Kind::Info].get(rng.below(12) as usize).copied().unwrap_or(Kind::Ok);
        // The next write of a row may then claim the same version as a timeout.
        let is_lost = loses_requests && end == Kind::Info && rng.chance(1, 2);
        states.extend((end != Kind::Fail).then(|| if is_lost { states[states.len() - 1] } else { state }));
        let times = [number * 1000, (number + rng.below(4)) * 1000 + 500 + number];
        let is_free = |process: &u32| {
            all.iter().all(|it| it.process != *process || it.end != Kind::Info && it.times[1] < times[0])
        };
        let process = (0..).find(is_free).unwrap();
        all.push(Txn { steps, answers: Vec::new(), end, process, times });
    }
    let mut position = 0;
    for txn in &mut all {
        let snapshot = if rng.chance(1, 2) { position } else { rng.below(position as u64 + 1) as usize };
        let mut own = [None; ROWS];
        for step in &txn.steps {
            let mut rows = Vec::new();
            for (row, own) in own.iter_mut().enumerate() {
                let seen = own.unwrap_or(if rng.chance(1, 8) {
                    rng.pick(&states)[row]
                } else {
                    states[snapshot][row]
                });
                match *step {
                    Step::Change { key, to, .. } if key == row as i64 => *own = Some(to),
                    _ => rows.extend(result(step, row, seen).map(|value| (row as i64, value))),
                }
            }
            txn.answers.push(rows);
        }
        position += usize::from(txn.end != Kind::Fail);
    }
    all
}

fn result(step: &Step, row: usize, value: Option<i64>) -> Option<i64> {
    value
        .filter(|value| step.predicate().is_some_and(|it| it.matches(&(row as i64).into(), &(*value).into())))
}

fn state<'t>(transactions: impl Iterator<Item = &'t Txn>) -> State {
    let mut state = State::default();
    for step in transactions.flat_map(|txn| &txn.steps) {
        if let Step::Change { key, to, .. } = *step {
            state[key as usize] = to;
        }
    }
    state
}

/// Whether each row that a step found is in one of `items`, and each that it omitted does not match in one of `others`.
fn fits(txn: &Txn, latest: State, items: &[State], others: &[State]) -> bool {
    let mut is_own = [false; ROWS];
    txn.steps.iter().zip(&txn.answers).all(|(step, rows)| match *step {
        Step::Change { key, from, .. } => {
            let row = key as usize;
            std::mem::replace(&mut is_own[row], true)
                || latest[row] == from && items.iter().any(|it| it[row] == from)
        }
        _ => (0..ROWS).filter(|row| txn.end == Kind::Ok && !is_own[*row]).all(|row| {
            let found = rows.iter().find(|(key, _)| *key == row as i64).map(|(_, value)| *value);
            let states = if found.is_some() || step.key().is_some() { items } else { others };
            states.iter().any(|state| result(step, row, state[row]) == found)
        }),
    })
}

/// Whether the commits so far can be continued. Each comes with the set of the earlier ones that it saw.
fn holds(all: &[Txn], level: &str, commits: &mut Vec<(usize, u32)>) -> bool {
    let open: Vec<usize> = (0..all.len())
        .filter(|at| all[*at].end != Kind::Fail && commits.iter().all(|it| it.0 != *at))
        .collect();
    let (count, order) = (commits.len(), named(level).unwrap().order);
    let before = commits.clone();
    let members = |set: u32| (0..count).filter(move |at| set >> at & 1 == 1).map(|at| before[at]);
    let view = |set: u32| state(members(set).map(|(own, _)| &all[own]));
    let prefixes: Vec<u32> = (0..=count).map(|length| (1 << length) - 1).collect();
    let past: Vec<State> = prefixes.iter().map(|set| view(*set)).collect();
    let sets = match level {
        "consistent-view" => {
            (0..1 << count).filter(|set| members(*set).all(|(_, seen)| seen & !set == 0)).collect()
        }
        _ if level.ends_with("snapshot-isolation") => prefixes,
        _ => vec![prefixes[count]],
    };
    open.iter().all(|at| all[*at].end == Kind::Info)
        || open.iter().flat_map(|own| sets.iter().map(move |set| (*own, *set))).any(|(own, set)| {
            let (txn, snapshot) = (&all[own], [view(set)]);
            let mut earlier = (0..all.len()).filter(|other| {
                let is_ordered =
                    order == Order::RealTime || order == Order::Process && all[*other].process == txn.process;
                is_ordered && all[*other].end == Kind::Ok && all[*other].times[1] < txn.times[0]
            });
            let (items, others) = match level {
                "read-committed" => (&past[..], &past[..]),
                "repeatable-read" => (&snapshot[..], &past[..]),
                _ => (&snapshot[..], &snapshot[..]),
            };
            commits.truncate(count);
            commits.push((own, set));
            earlier.all(|other| members(set).any(|it| it.0 == other))
                && fits(txn, past[count], items, others)
                && holds(all, level, commits)
        })
}

/// A process whose rows come and go, so that the checker has many choices that do not matter.
fn padding() -> impl Iterator<Item = Txn> {
    (0..300).map(|number| {
        let (key, from, to) =
            (10 + number / 3, (number % 3 == 1).then_some(1), (number % 3 == 0).then_some(1));
        let select = Step::Select(Predicate { keys: Some((key - 1, key + 1)), ..Predicate::default() });
        let step = if from == to { select } else { Step::Change { key, from, to } };
        let time = number as u64 * 20 + 10;
        Txn { steps: vec![step], answers: vec![vec![]], end: Kind::Ok, process: 99, times: [time, time + 1] }
    })
}

fn history(all: impl Iterator<Item = Txn>) -> History {
    let mut events = Vec::new();
    for txn in all {
        for (time, kind) in txn.times.into_iter().zip([Kind::Invoke, txn.end]) {
            let (time, process, value) =
                (Time(time), Process(txn.process), RowVocabulary.encode_ret(&txn.steps, &txn.answers));
            events.push(Event {
                time,
                process,
                kind,
                f: "txn".into(),
                key: None,
                value,
                error: None,
                extra: vec![],
            });
        }
    }
    events.sort_by_key(|event| event.time);
    History::seal(events).unwrap()
}

fn check(history: &History, level: &str) -> Verdict {
    let checker = Isolation::new(Objects::Registers, vec![named(level).unwrap()]).of_rows();
    checker.check(history, &Budget::unlimited()).unwrap()
}

#[test]
fn verdicts_are_those_of_brute_force_small_and_padded() {
    let levels = [
        "read-committed",
        "repeatable-read",
        "consistent-view",
        "snapshot-isolation",
        "strong-session-snapshot-isolation",
        "strong-snapshot-isolation",
        "serializable",
        "strong-session-serializable",
        "strict-serializable",
    ];
    let (mut violations, mut by_cases) = ([0; 9], 0);
    let seeds = seeds(300, 3_000);
    let mut undecided = 0;
    for (seed, loses_requests) in seeds.clone().flat_map(|seed| [(seed, false), (seed, true)]) {
        let all = random(&mut Seed(seed).rng(), loses_requests);
        let history = history(all.iter().cloned().chain(padding().filter(|_| seed % 50 == 0)));
        let asked = levels[seed as usize % levels.len()];
        let verdict = check(&history, asked);
        if verdict.why.contains("nothing was checked") {
            continue;
        }
        by_cases += usize::from(verdict.why.contains("every other case"));
        for (level, violations) in levels.iter().zip(&mut violations) {
            let holds = holds(&all, level, &mut Vec::new());
            *violations += usize::from(!holds);
            let (status, validity) =
                if holds { ("holds", Validity::Valid) } else { ("violated", Validity::Invalid) };
            let found = &verdict.figures["levels"][level];
            if loses_requests && found == "not-checked" && all.iter().any(|txn| txn.end == Kind::Info) {
                undecided += 1;
                continue;
            }
            let is_right = found == status && (*level != asked || verdict.validity == validity);
            assert!(is_right, "seed {seed}: {level} {status}, but {}\n{all:?}", verdict.why);
        }
    }
    // Only rivals that both timed out, and inserts of a row that is also deleted, may leave a level open.
    assert!(undecided < seeds.count() * levels.len() / 100, "{undecided}");
    assert!(
        violations.iter().all(|count| *count > size(10, 100)) && by_cases > size(1, 10),
        "{violations:?} {by_cases}"
    );
}

/// Transactions in Elle's notation, one after the other. A map is the `init`, and `!` marks an abort.
fn recorded(text: &str) -> History {
    let lines = text.split(" | ").zip(0..).flat_map(|(txn, process)| {
        let (end, txn) = txn.strip_prefix('!').map_or(("ok", txn), |txn| ("fail", txn));
        let rest =
            if txn.starts_with('{') { format!(":init :value {txn}") } else { format!(":txn :value [{txn}]") };
        ["invoke", end].map(|kind| format!("{{:process {process} :type :{kind} :f {rest}}}\n"))
    });
    format::read(lines.collect::<String>().as_bytes(), None).unwrap().history
}

#[test]
fn each_anomaly_has_its_name_and_a_level_that_allows_it() {
    for (text, class, allowed) in [
        ("[:rp [:= 3] {}] [:rp [:mod 3 0] {:a 3}] | [:insert :a 3]", "PMP", "repeatable-read"),
        ("[:rp [:= 3] {}] [:r :b 4] | [:insert :a 3] [:insert :b 4]", "G-single", "repeatable-read"),
        ("[:rp :true {}] [:insert :a 1] | [:rp :true {}] [:insert :b 2]", "G2", "repeatable-read"),
        ("{:a 0 :b 0} | [:rp [:= 1] {}] [:w :a 1] | [:rp [:= 1] {}] [:w :b 1]", "G2", "snapshot-isolation"),
        (
            "{:a 0 :b 1} | [:rp [:= 1] {:b 1}] [:delete :a] | [:r :a 0] [:delete :b]",
            "G2-item",
            "snapshot-isolation",
        ),
        ("{:a 0 :b 1} | [:rp [:= 1] {}] [:delete :a] | [:r :a nil] [:delete :b]", "G1c", "read-uncommitted"),
        ("{:a 0} | ![:delete :a] | [:rp :true {}]", "predicate-read-miss", "read-uncommitted"),
        ("![:insert 7 1] | [:rp :true {\"7\" 1}]", "G1a", "read-uncommitted"),
        ("[:insert :a 1] [:w :a 2] | [:rp :true {:a 1}]", "G1b", "read-uncommitted"),
        ("[:insert :a 1] [:rp :true {}]", "missed-own-write", "read-uncommitted"),
        ("[:insert :a 1] | [:rp :true [[:a 1] [:a 1]]]", "duplicate-row", "read-uncommitted"),
        ("{:a 0} | [:r :a 0] [:w :a 1] | [:r :a 0] [:w :a 2]", "lost-update", "read-committed"),
        ("[:insert :a 1] | [:insert :a 2] | [:r :a 2]", "lost-update", "read-committed"),
        ("{:a 1} | [:insert :a 2] | [:rp :true {:a 2}]", "lost-update", "read-committed"),
        ("[:insert :a 1] [:insert :a 2] | [:r :a 2]", "missed-own-write", "read-uncommitted"),
        ("[:insert :a 1] | [:rp [:= 2] {:a 1}]", "garbage-read", ""),
    ] {
        let verdict = check(&recorded(text), "serializable");
        assert_eq!(verdict.class.as_deref(), Some(class), "{text}: {}", verdict.why);
        assert!(allowed.is_empty() || check(&recorded(text), allowed).validity == Validity::Valid, "{text}");
    }
}

#[test]
fn an_unknown_order_of_writes_proves_no_violation() {
    let validity = |reads: &str| {
        check(&recorded(&format!("[:w :a 1] | [:w :a 2] [:w :b 2] | {reads}")), "serializable").validity
    };
    assert_eq!(validity("[:rp :true {:a 2 :b 2}]"), Validity::Valid);
    assert_eq!(validity("[:rp :true {:a 1 :b 2}]"), Validity::Unknown);
}

#[test]
fn reads_order_writes_and_so_does_time_where_it_counts() {
    let linked = recorded("[:update :a [2 3]] | [:update :a [1 2]] | [:insert :a 1] | [:rp :true {:a 3}]");
    assert_eq!(check(&linked, "serializable").validity, Validity::Valid);
    let stale =
        check(&recorded("[:w :a 1] | [:w :a 2] [:w :b 2] | [:rp :true {:a 1 :b 2}]"), "strict-serializable");
    assert_eq!(stale.validity, Validity::Invalid);
    assert_ne!(stale.figures["levels"]["serializable"], "violated");
}

#[test]
fn an_integer_key_may_be_quoted_but_a_value_may_not() {
    let checker = Isolation::new(Objects::Registers, vec![named("serializable").unwrap()]).of_rows();
    assert!(checker.check(&recorded(r#"{1 "5"} | [:rp [:= 5] {1 "5"}]"#), &Budget::unlimited()).is_err());
    let history = recorded("{\"1\" 5} | [:rp [:keys 0 1] [[1 5]]]");
    assert_eq!(check(&history, "serializable").validity, Validity::Valid);
}

#[test]
fn monotonic_atomic_view_forbids_only_a_miss_in_a_later_statement() {
    for (reads, validity) in [
        ("[:r :a 1] [:r :b 0]", Validity::Invalid),
        ("[:r :a 1] [:rp [:= 1] {:a 1}]", Validity::Invalid),
        ("[:r :b 0] [:r :a 1]", Validity::Valid),
        ("[:rp :true {:a 1 :b 0}]", Validity::Valid),
    ] {
        let history = recorded(&format!("{{:a 0 :b 0}} | [:w :a 1] [:w :b 1] | {reads}"));
        assert_eq!(check(&history, "monotonic-atomic-view").validity, validity, "{reads}");
        assert_eq!(check(&history, "read-atomic").validity, Validity::Invalid, "{reads}");
    }
}
