//! Everything in a history is used or refused: in every format and for every model, a change to a key, a value or a
//! step changes the decoded operations or the verdict, or causes an error or a warning.

use super::{decide, input};
use crate::check::job::{Job, NilReading};
use elenchus_checkers::guarded_set::vocabulary::GuardedVocabulary;
use elenchus_checkers::models::catalogue::CATALOGUE;
use elenchus_checkers::models::watch::WatchVocabulary;
use elenchus_core::budget::Budget;
use elenchus_core::coordination::Coordination;
use elenchus_core::format::sessions::SessionFormat;
use elenchus_core::format::{Format, edn};
use elenchus_core::random::{Rng, Seed};
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_workloads::maelstrom::Challenge;
use std::path::Path;

/// For each model a valid history in which every value matters: `f argument → result`, one after the other. Without a
/// result, the completion repeats the argument. `$1` is a value of any type, and `!` marks a final operation.
const SAMPLES: &[(&str, &str)] = &[
    ("register", "write $1; read nil → $1"),
    ("cas-register lin-kv", "write $1; cas [$1 $2]; read nil → $2"),
    ("kv", r#"put $1; cas [$1 "a"]; append "b"; get nil → "ab"; delete nil; get nil → nil"#),
    ("fifo-queue bag", "enqueue $1; enqueue $2; dequeue nil → $1; dequeue nil → $2"),
    ("total-queue", "enqueue $1; enqueue $2; dequeue nil → $2; drain nil → [$1]"),
    ("stack", "push $1; peek nil → $1; pop nil → $1"),
    ("priority-queue min-priority-queue", "insert 1; peek nil → 1; poll nil → 1"),
    ("set set-full grow-only-set", "add $1; add $2; read nil → [$1 $2]"),
    ("element-set", "add $1; contains $1 → true; remove $1 → true"),
    ("counter", "add 1; fetch-and-add 2 → 1; read nil → 3"),
    ("append-log", "append $1; append $2; read 1 → $2; poll 0 → [$1 $2]"),
    (
        "multi-register rw-register txn-rw-register",
        r#"txn [["w" $3 $1] ["w" $4 $2]]; txn [["r" $3 _] ["r" $4 _]] → [["r" $3 $1] ["r" $4 $2]]"#,
    ),
    (
        "list-append txn-list-append",
        r#"txn [["append" $3 $1] ["append" $3 $2]]; txn [["r" $3 _]] → [["r" $3 [$1 $2]]]"#,
    ),
    (
        "long-fork",
        r#"txn [["w" $3 $1]]; txn [["r" $3 _] ["r" $4 _]] → [["r" $3 $1] ["r" $4 nil]];
           txn [["r" $3 _] ["r" $4 _]] → [["r" $3 $1] ["r" $4 nil]]"#,
    ),
    ("predicate", r#"txn [["insert" $3 $1]]; txn [["rp" "true" _]] → [["rp" "true" [[$3 $1]]]]"#),
    ("bank", r#"read nil → {0 5, 1 5}; transfer {"from" 0, "to" 1, "amount" 2}; read nil → {0 3, 1 7}"#),
    ("mutex owned-mutex reentrant-mutex", r#"acquire {"lock" $1}; release {"lock" $1}; acquire {"lock" $1}"#),
    ("fenced-mutex reentrant-fenced-mutex", "acquire nil → 5; release nil; acquire nil → 6"),
    ("semaphore", "acquire 2; release 2; acquire 2"),
    ("guarded-set", "acquire nil; add $1; release nil; acquire nil; read nil → [$1]"),
    (
        "fenced-guarded-set",
        r#"acquire nil → 5; add {"element" $1, "token" 5}; release nil; acquire nil → 6; read nil → [$1]"#,
    ),
    (
        "watch",
        r#"write $1 → [$1 1]; watch {"from" 1} → {"from" 1, "next" 2, "end" "complete", "changes" [[1 nil $1]]}"#,
    ),
    ("versioned-kv", "put-versioned [$1 0]; get-versioned nil → [$1 1]"),
    (
        "revisions",
        r#"commit {"writes" [[1 5]], "if_revision" 0} → {"revision" 2, "applied" true};
           read-range {"start" 0, "end" 4} → {"revision" 2, "entries" [[1 5 2]]}"#,
    ),
    (
        "lease",
        r#"grant {"keys" [1], "ttl_ms" 9} → {"id" "a", "ttl_ms" 9}; renew {"keys" [1], "ttl_ms" 9} → 9;
           read-lease {"keys" [1], "ttl_ms" 9} → [1]; read-lease {"keys" [1], "ttl_ms" 9} → []"#,
    ),
    ("echo", r#"echo $1 → {"echo" $1}"#),
    ("unique-ids", "generate nil → $1; generate nil → $2"),
    ("broadcast", "broadcast $1; broadcast $2; !read nil → [$1 $2]"),
    ("g-set", "add $1; add $2; !read nil → [$1 $2]"),
    ("g-counter pn-counter", "add 1; add 2; !read nil → 3"),
    (
        "kafka",
        r#"send [["send" 4 $1] ["send" "k" $2]] → [["send" 4 [0 $1]] ["send" "k" [0 $2]]];
           !poll [["poll"] ["poll"]] → [["poll" {4 [[0 $1]]}] ["poll" {"k" [[0 $2]]}]]"#,
    ),
];

/// Stands for the result of a read step in an invocation, which means nothing. It is written as nil.
fn is_placeholder(value: &Value) -> bool {
    matches!(value, Value::Symbol(name) if &**name == "_")
}

/// The fields of an event besides its process, type and function.
type Fields = Vec<(&'static str, Value)>;

#[derive(Clone, Debug)]
struct Operation {
    f: String,
    events: [Fields; 2],
}

fn operations(sample: &str, rng: &mut Rng) -> Vec<Operation> {
    // As floats, the wide integers would all be equal.
    let prefix = *rng.pick(&["", "3402823669209384634633746074317682114", "\"v"]);
    let fill = |text: String, n| {
        text.replace(&format!("${n}"), &format!("{prefix}{n}{}", if prefix == "\"v" { "\"" } else { "" }))
    };
    let mut clock = (0..).step_by(10_000_000).map(|time| ("time", Value::Int(time)));
    let operation = |line: &str| {
        let (f, values) = line.trim().split_once(' ').expect("a function");
        let (argument, result) = values.split_once('→').unwrap_or((values, values));
        let mark = f.starts_with('!').then_some(("final?", Value::Bool(true)));
        let fields = |text| {
            let time = clock.next().filter(|_| sample.contains("ttl_ms"));
            [("value", edn::read_value(text).expect(text))]
                .into_iter()
                .chain(mark.clone())
                .chain(time)
                .collect()
        };
        Operation { f: f.trim_start_matches('!').into(), events: [argument, result].map(fields) }
    };
    (1..=4).fold(sample.to_owned(), fill).split(';').map(operation).collect()
}

/// A value of the same shape with other contents.
fn other(value: &Value) -> Value {
    match value {
        Value::Int(n) => Value::Int(n + 7),
        Value::BigInt(digits) => Value::BigInt(format!("{}9", &digits[..digits.len() - 1]).into()),
        Value::Str(text) => Value::str(&format!("{text}x")),
        Value::Bool(truth) => Value::Bool(!truth),
        // A step keeps its function.
        Value::Vector(items) if items.len() == 3 => {
            Value::vector([items[0].clone(), other(&items[1]), items[2].clone()])
        }
        Value::Vector(items) => Value::vector(items.iter().map(other)),
        _ => Value::Int(8),
    }
}

/// Every way to change one part of a value, or to add one.
fn changes(value: &Value) -> Vec<Value> {
    fn with<T: Clone>(all: &[T], at: usize, new: T) -> Box<[T]> {
        all[..at].iter().cloned().chain([new]).chain(all.iter().skip(at + 1).cloned()).collect()
    }
    match value {
        Value::Vector(items) => {
            let changed =
                (0..items.len()).flat_map(|at| changes(&items[at]).into_iter().map(move |new| (at, new)));
            let added = items.last().map(|last| (items.len(), other(last)));
            changed.chain(added).map(|(at, new)| Value::Vector(with(items, at, new))).collect()
        }
        Value::Map(pairs) => {
            let changed = pairs.iter().enumerate().flat_map(|(at, (key, value))| {
                let values = changes(value).into_iter().map(|new| (key.clone(), new));
                values.chain([(other(key), value.clone())]).map(move |pair| (at, pair))
            });
            let added = (pairs.len(), (Value::str("more"), Value::Int(1)));
            changed.chain([added]).map(|(at, pair)| Value::Map(with(pairs, at, pair))).collect()
        }
        _ if is_placeholder(value) => Vec::new(),
        _ => vec![other(value)],
    }
}

/// Every change to one operation, and a word that the result must then contain.
fn mutants(operation: &Operation) -> Vec<(Operation, &'static str)> {
    let edited = |events: &[usize], edit: &dyn Fn(&mut Fields)| {
        let mut mutant = operation.clone();
        events.iter().for_each(|at| edit(&mut mutant.events[*at]));
        mutant
    };
    let mut all = Vec::new();
    for events in [&[0, 1][..], &[0], &[1]] {
        all.push((edited(events, &|fields| fields.push(("key", Value::Int(3)))), ""));
        all.push((edited(events, &|fields| fields.push(("shard", Value::Int(3)))), "`shard`"));
    }
    for (at, event) in operation.events.iter().enumerate() {
        let value = &event[0].1;
        all.extend(
            changes(value).into_iter().map(|new| (edited(&[at], &|fields| fields[0].1 = new.clone()), "")),
        );
        all.extend((!value.is_nil()).then(|| (edited(&[at], &|fields| fields[0].0 = "payload"), "")));
    }
    all
}

/// A value as JSON or as EDN, with wide integers as other programs write them.
fn text(value: &Value, is_json: bool) -> String {
    let join = |parts: Vec<String>| parts.join(", ");
    match value {
        _ if value.is_nil() || is_placeholder(value) => if is_json { "null" } else { "nil" }.into(),
        Value::BigInt(digits) => digits.to_string(),
        Value::Vector(items) => format!("[{}]", join(items.iter().map(|item| text(item, is_json)).collect())),
        Value::Map(pairs) => {
            let pair = |(key, value): &(Value, Value)| match is_json {
                true => format!(
                    "\"{}\": {}",
                    key.as_text().map_or(key.to_string(), Into::into),
                    text(value, true)
                ),
                false => format!("{} {}", text(key, false), text(value, false)),
            };
            format!("{{{}}}", join(pairs.iter().map(pair).collect()))
        }
        _ => value.to_string(),
    }
}

/// The file; `None` if the format cannot express these operations.
fn file(operations: &[Operation], format: Format) -> Option<String> {
    let json = |(name, value): &(&str, Value)| format!(", \"{name}\": {}", text(value, true));
    let mut out = String::new();
    for (time, Operation { f, events }) in (0..).step_by(2).zip(operations) {
        if format == Format::PorcupineJson {
            let ([argument, result], end) = (events.each_ref().map(|fields| &fields[0]), time + 1);
            // The versioned store has outputs of its own shape.
            (!f.ends_with("-versioned")).then_some(())?;
            (argument.0 == result.0 && events[0][1..] == events[1][1..]).then_some(())?;
            let (input, extra): (Vec<_>, Vec<_>) =
                events[0].iter().partition(|(name, _)| ["key", "value"].contains(name));
            let [input, extra] =
                [input, extra].map(|fields| fields.into_iter().map(json).collect::<String>());
            let output = text(&result.1, true);
            let output = if output.starts_with('{') { format!("{{\"value\": {output}}}") } else { output };
            out += &format!(
                "{{\"Input\": {{\"f\": \"{f}\"{input}}}, \"Call\": {time}, \"Output\": {output}, \"Return\": {end}{extra}}}\n"
            );
            continue;
        }
        for (kind, fields) in ["invoke", "ok"].into_iter().zip(events) {
            out += &match (format, &fields[..]) {
                (Format::Jsonl, _) => {
                    let fields: String = fields.iter().map(json).collect();
                    format!("{{\"process\": 0, \"type\": \"{kind}\", \"f\": \"{f}\"{fields}}}\n")
                }
                (Format::JepsenLog, [("value", value)]) => {
                    format!("INFO - 0\t:{kind}\t:{f}\t{}\n", text(value, false))
                }
                (Format::JepsenLog, _) => return None,
                _ => {
                    let fields =
                        fields.iter().map(|(name, value)| format!(", :{name} {}", text(value, false)));
                    format!("{{:process 0, :type :{kind}, :f :{f}{}}}\n", fields.collect::<String>())
                }
            };
        }
    }
    Some(out)
}

/// The validity of a file, and all that the user is told about it.
fn check(path: &Path, text: &str, format: &str, model: &str) -> (Option<Validity>, String) {
    std::fs::write(path, text).expect("room for a file");
    let job = Job {
        path: path.into(),
        format: Some(format.into()),
        model: Some(model.into()),
        initial: (model == "semaphore").then(|| "2".into()),
        nil_reads: (model == "kv").then_some(NilReading::Saw),
        ..Job::default()
    };
    let result = input::read(&job).and_then(|input| {
        let judged = decide::judged(&job, &input, &Budget::unlimited(), false)?;
        // Some operations are decoded in full, although a verdict does not show each of their parts.
        let history = &input.recording.history;
        let steps = match model {
            "watch" => format!("{:?}", history.operations(&WatchVocabulary)),
            "revisions" | "lease" => format!("{:?}", history.operations(&Coordination)),
            _ if model.contains("fenced") || model == "guarded-set" => {
                format!("{:?}", history.operations(&GuardedVocabulary))
            }
            _ => format!("{:?}", input.sessions.map(|_| history)),
        };
        Ok((Verdict::merge(&judged.verdicts), format!("{judged:?} {:?} {steps}", input.notes)))
    });
    result.map_or_else(|error| (None, error), |(validity, told)| (Some(validity), told))
}

#[test]
fn every_change_to_a_history_is_noticed() {
    let directory = tempfile::tempdir().expect("a directory");
    let (path, mut rng, mut unnoticed) = (directory.path().join("history"), Seed(1).rng(), Vec::new());
    for model in CATALOGUE.iter().map(|entry| entry.name).chain(Challenge::ALL.map(Challenge::name)) {
        let (_, sample) =
            SAMPLES.iter().find(|(models, _)| models.split(' ').any(|name| name == model)).expect(model);
        for format in Format::ALL {
            let operations = operations(sample, &mut rng);
            let Some(original) = file(&operations, format) else { continue };
            let before = check(&path, &original, format.name(), model);
            if before.0 != Some(Validity::Valid) || before.1.contains("warning") {
                unnoticed.push(format!("{model} does not simply pass:\n{original}{}", before.1));
                continue;
            }
            for (at, operation) in operations.iter().enumerate() {
                // Each change is tried in about a third of the formats.
                for (mutant, word) in mutants(operation).into_iter().filter(|_| rng.chance(1, 3)) {
                    let mut changed = operations.clone();
                    changed[at] = mutant;
                    let Some(text) = file(&changed, format) else { continue };
                    let after = check(&path, &text, format.name(), model);
                    if after == before || !after.1.contains(word) {
                        unnoticed.push(format!(
                            "{model}, {}: {}",
                            format.name(),
                            file(&changed[at..=at], Format::Edn).expect("EDN").replace('\n', " ")
                        ));
                    }
                }
            }
        }
    }
    let plume = "w(1,2,0,0)\nw(3,4,0,0)\nr(1,2,1,1)\nr(3,4,1,1)\nw(3,5,1,1)\nw(1,6,2,-1)\n";
    let dbcop = r#"[[{"events": [["w", 1, 2], {"Write": {"variable": 3, "version": 4}}], "committed": true}],
        [{"events": [["r", 1, 2], {"Read": {"variable": 3, "version": 4}}], "committed": true}]]"#;
    for (format, original) in SessionFormat::ALL.iter().zip([plume, dbcop]) {
        let before = check(&path, original, format.name(), "rw-register");
        assert_eq!(before.0, Some(Validity::Valid), "{}", before.1);
        for (at, _) in original.match_indices(char::is_alphanumeric) {
            let text = format!("{}9{}", &original[..at], &original[at + 1..]);
            unnoticed.extend((check(&path, &text, format.name(), "rw-register") == before).then_some(text));
        }
    }
    assert!(unnoticed.is_empty(), "{}", unnoticed.join("\n"));
}
