use super::*;
use crate::linearizability::check_operations;
use crate::linearizability::tests::exhaustive::{Sort, compare_all};
use crate::linearizability::tests::tally::assert_counts;
use elenchus_core::budget::Budget;
use elenchus_core::operation::Operation;
use elenchus_core::process::Process;
use elenchus_core::time::Time;
use elenchus_core::verdict::Validity;

const LOCK: &str = include_str!("../../../../examples/lock.toml");

/// The same lock, as JSON.
const LOCK_JSON: &str = r#"{ "name": "lock", "initial": "free", "transition": [
    { "from": "free", "f": "acquire", "to": "held" },
    { "from": "held", "f": "acquire", "refused": true },
    { "from": "held", "f": "release", "to": "free" },
    { "from": "free", "f": "holder?", "answer": "nobody" },
    { "from": "held", "f": "holder?", "answer": "somebody" } ] }"#;

fn lock() -> Table {
    Table::parse(LOCK).expect("the example is a table")
}

fn op(table: &Table, f: &str, argument: Value) -> TableOp {
    table.decode_op(f, None, &argument).expect("the table has this function")
}

fn operation(
    table: &Table,
    call: u32,
    done: u32,
    f: &str,
    outcome: Outcome<Value>,
) -> Operation<TableOp, Value> {
    let (process, called) = (Process(call), Time::ZERO);
    Operation { process, op: op(table, f, Value::Nil), outcome, call, done, called, ended: None }
}

fn done() -> Outcome<Value> {
    Outcome::Ok(Value::Nil)
}

fn refused() -> Outcome<Value> {
    Outcome::Fail(Failure::Refused(None))
}

#[test]
fn two_holders_at_once_are_a_violation() {
    let table = lock();
    let of = |second: Outcome<Value>| {
        [
            operation(&table, 0, 1, "acquire", done()),
            operation(&table, 2, 3, "acquire", second),
            operation(&table, 4, 5, "release", done()),
        ]
    };
    let judged = |second| check_operations(&table, &of(second), &Budget::unlimited()).validity;
    assert_eq!(judged(done()), Validity::Invalid);
    assert_ne!(judged(refused()), Validity::Invalid);
    let never_refused = [operation(&table, 0, 1, "acquire", refused())];
    assert_eq!(check_operations(&table, &never_refused, &Budget::unlimited()).validity, Validity::Invalid);
}

#[test]
fn text_matches_strings_keywords_and_symbols() {
    let table = lock();
    for answer in [Value::str("nobody"), Value::keyword("nobody"), Value::Symbol("nobody".into())] {
        let ask = [operation(&table, 0, 1, "holder?", Outcome::Ok(answer))];
        assert_ne!(check_operations(&table, &ask, &Budget::unlimited()).validity, Validity::Invalid);
    }
    let ask = [operation(&table, 0, 1, "holder?", Outcome::Ok(Value::Int(3)))];
    assert_eq!(check_operations(&table, &ask, &Budget::unlimited()).validity, Validity::Invalid);
}

#[test]
fn json_and_toml_tables_agree_on_all_histories_of_four_operations() {
    let mut tallies = Vec::new();
    for table in [lock(), Table::parse(LOCK_JSON).expect("the JSON is a table")] {
        let sort = |f: &str, outcome| Sort::new(op(&table, f, Value::Nil), outcome);
        let answer = |text| Outcome::Ok(Value::str(text));
        let sorts = [
            sort("acquire", done()),
            sort("acquire", Outcome::info("timeout")),
            sort("acquire", refused()),
            sort("release", done()),
            sort("release", Outcome::info("timeout")),
            sort("holder?", answer("nobody")),
            sort("holder?", answer("somebody")),
        ];
        tallies.push(compare_all(&table, &sorts, 4, 3, |_| true));
    }
    assert_eq!(tallies[0], tallies[1]);
    assert_counts((tallies[0].histories, tallies[0].linearizable), (10909, 2548));
}

/// Rows of every kind: any state, any argument, several possible results, lists, EDN values.
const RICH: &str = r#"
initial = "a"
states = ["a", "b", "c"]
partition = "none"
transition = [
    { from = "*", f = "go", argument = 1, to = "b" },
    { from = "a", f = "go", argument = [1, "*"], to = "c" },
    { from = "b", f = "go", argument = { edn = "nil" }, answer = true, to = "b" },
    { from = "c", f = "toss", answer = "heads", to = "a" },
    { from = "c", f = "toss", answer = "tails" },
    { from = "*", f = "look" },
    { from = "b", f = "toss", refused = true, answer = 2.5 },
]"#;

#[test]
fn hints_hold_in_every_state() {
    for table in [lock(), Table::parse(RICH).expect("a table")] {
        let values = [
            Value::Nil,
            Value::Int(1),
            Value::vector([Value::Int(1), Value::Int(7)]),
            Value::Bool(true),
            Value::str("heads"),
            Value::str("tails"),
            Value::Float(2.5),
        ];
        let states: Vec<State> = (0..table.tables.states.len() as u32).map(State).collect();
        let mut outcomes = vec![refused(), Outcome::info("timeout")];
        outcomes.extend(values.iter().cloned().map(Outcome::Ok));
        outcomes.extend(values.iter().cloned().map(|saw| Outcome::Fail(Failure::Refused(Some(saw)))));
        for (f, argument) in
            table.functions().iter().flat_map(|f| values.iter().map(move |value| (*f, value)))
        {
            let op = op(&table, f, argument.clone());
            for outcome in &outcomes {
                for state in &states {
                    let after: Vec<State> = table.step(state, &op, outcome).into_iter().collect();
                    let changed: Vec<State> = after.iter().copied().filter(|to| to != state).collect();
                    assert!(!table.inert(&op, outcome) || changed.is_empty(), "{op:?} {outcome:?} {state:?}");
                    let source = table.source(&op, outcome);
                    assert!(
                        source.is_none_or(|source| source == *state || after.is_empty()),
                        "{op:?} {outcome:?}"
                    );
                    let target = table.target(&op);
                    assert!(
                        target.is_none_or(|target| changed.iter().all(|to| *to == target)),
                        "{op:?} {outcome:?}"
                    );
                }
            }
        }
    }
}

#[test]
fn a_partition_by_argument_creates_an_object_for_each_argument() {
    let text = r#"
        initial = "out"
        partition = "argument"
        transition = [{ from = "out", f = "add", to = "in" }, { from = "in", f = "has", answer = true }, { from = "out", f = "has", answer = false }]"#;
    let table = Table::parse(text).expect("a table");
    let of = |call, f: &str, argument, outcome| Operation {
        op: op(&table, f, Value::Int(argument)),
        ..operation(&table, call, call + 1, "add", outcome)
    };
    let history = [
        of(0, "add", 1, done()),
        of(2, "has", 1, Outcome::Ok(Value::Bool(true))),
        of(4, "has", 2, Outcome::Ok(Value::Bool(false))),
    ];
    let verdict = check_operations(&table, &history, &Budget::unlimited());
    assert_eq!((verdict.validity, &verdict.figures["keys"]), (Validity::Valid, &2.into()));
    let one = Table::parse(&text.replace("\"argument\"", "\"none\"")).expect("a table");
    assert_eq!(check_operations(&one, &history, &Budget::unlimited()).validity, Validity::Invalid);
}

#[test]
fn the_initial_state_can_be_replaced() {
    let table = lock().starting_as(&Value::keyword("held")).expect("a state");
    let release = [operation(&table, 0, 1, "release", done())];
    assert_ne!(check_operations(&table, &release, &Budget::unlimited()).validity, Validity::Invalid);
    let error = lock().starting_as(&Value::Int(3)).expect_err("no state");
    assert_eq!(error, "lock has no state `3`; its states are free, held");
}

#[test]
fn the_vocabulary_decodes_what_it_encodes() {
    let table = lock();
    for key in [Value::Nil, Value::Int(4)] {
        let op = table.decode_op("acquire", Some(&key), &Value::Int(1)).expect("a function");
        let call = table.encode_op(&op);
        assert_eq!(table.decode_op(call.f, call.key.as_ref(), &call.value), Ok(op.clone()));
        assert_eq!(table.decode_ret(&op, &table.encode_ret(&op, &Value::Int(2))), Ok(Value::Int(2)));
    }
    let error = table.decode_op("steal", None, &Value::Nil).expect_err("no function");
    assert_eq!(error, "lock has no function \"steal\"; its functions are acquire, holder?, release");
}

#[test]
fn errors_name_line_column_and_key() {
    for (text, expected) in [
        ("", "line 1, column 1: a transition table needs the key `initial`"),
        ("initial = \"a\"", "line 1, column 1: a transition table needs the key `transition`"),
        ("initial = 3\ntransition = []", "line 1, column 11: `initial` must be a string"),
        ("initial = \"a\"\ntransition = 3", "line 2, column 14: `transition` must be a list of tables"),
        (
            "initial = \"a\"\ninital = 3",
            "line 2, column 1: a transition table has no key `inital`; its keys are name, initial, \
             states, partition, transition",
        ),
        (
            "initial = \"a\"\npartition = \"all\"\ntransition = []",
            "line 2, column 13: `partition` must be \"key\", \"argument\" or \"none\"",
        ),
        ("initial = \"a\"\n[[transition]]\nfrom = \"a\"", "line 2, column 1: a transition needs the key `f`"),
        (
            "initial = \"a\"\n[[transition]]\nfrom = \"b\"\nf = \"go\"",
            "line 3, column 8: no transition leads to the state `b`: list it in `states` if this is intended",
        ),
        (
            "initial = \"new\"\n[[transition]]\nfrom = \"a\"\nf = \"go\"\nto = \"a\"",
            "line 1, column 11: no transition leaves the initial state `new`: list it in `states` if this is intended",
        ),
        (
            "initial = \"A\"\n[[transition]]\nfrom = \"a\"\nf = \"go\"\nto = \"a\"\n[[transition]]\nfrom = \"*\"\nf = \"look\"",
            "line 1, column 11: no transition leaves the state `A`, which is similar to `a`: list it in `states` if this is intended",
        ),
        (
            "initial = \"free\"\n[[transition]]\nfrom = \"free\"\nf = \"go\"\nto = \"held\"\n[[transition]]\nfrom = \"held\"\nf = \"go\"\nto = \"fere\"",
            "line 9, column 6: no transition leaves the state `fere`, which is similar to `free`: list it in `states` if this is intended",
        ),
        (
            "initial = \"a\"\nstates = [\"a\"]\n[[transition]]\nfrom = \"a\"\nf = \"go\"\nto = \"b\"",
            "line 6, column 6: state `b` is not listed in `states`",
        ),
        (
            "initial = \"a\"\n[[transition]]\nfrom = \"a\"\nf = \"go\"\nto = \"*\"",
            "line 5, column 6: `to` must be a single state; omit it if the state does not change",
        ),
        (
            "initial = \"a\"\n[[transition]]\nfrom = \"a\"\nf = \"go\"\nto = \"a\"\nrefused = true",
            "line 5, column 6: a refused operation cannot change the state: omit `to`",
        ),
        (
            "initial = \"a\"\n[[transition]]\nfrom = \"a\"\nf = \"go\"\nargument = { edn = \"[\" }",
            "line 5, column 14: `edn` is not a valid EDN value: expected `]` to close this `[`, found the \
             end of the input",
        ),
        (
            "{\"initial\": \"a\",\n \"transition\": [{\"from\": \"a\", \"f\": 3}]}",
            "line 2, column 36: `f` must be a string",
        ),
        ("{\"initial\": \"a\",\n \"initial\": 3}", "line 2, column 2: duplicate key `initial`"),
        ("{\"initial\": \"a\",\n \"transition\": [}", "line 2, column 17: expected a value"),
        ("{\"initial\": \"a\" \"b\"", "line 1, column 17: expected `,` or `}`"),
    ] {
        let error = Table::parse(text).expect_err(text);
        assert_eq!(error.to_string(), expected, "{text}");
    }
}

#[test]
fn an_initial_state_without_transitions_can_be_declared() {
    let text = "initial = \"new\"\nstates = [\"new\", \"old\"]\n[[transition]]\nfrom = \"old\"\nf = \"go\"";
    assert!(Table::parse(text).is_ok());
    let from_any = "initial = \"new\"\n[[transition]]\nfrom = \"*\"\nf = \"go\"\nto = \"old\"";
    assert!(Table::parse(from_any).is_ok());
    // Final states and numbered states may have similar names.
    for (first, last) in [("open", "closed"), ("s1", "s2"), ("on", "no")] {
        let row =
            format!("initial = \"{first}\"\n[[transition]]\nfrom = \"{first}\"\nf = \"go\"\nto = \"{last}\"");
        assert!(Table::parse(&row).is_ok(), "{row}");
    }
}

#[test]
fn the_number_of_states_is_limited() {
    let row =
        |from: usize, to: usize| format!("[[transition]]\nfrom = \"{from}\"\nf = \"go\"\nto = \"{to}\"\n");
    let ring = |states: usize| {
        let rows: String = (0..states).map(|from| row(from, (from + 1) % states)).collect();
        Table::parse(&format!("initial = \"0\"\n{rows}"))
    };
    assert_eq!(ring(10_000).expect("as many as there may be").tables.states.len(), 10_000);
    let error = ring(10_001).expect_err("one more").to_string();
    assert_eq!(error, "line 40001, column 6: a table can have at most 10000 states");
}

#[test]
fn the_parser_does_not_panic_on_truncated_tables() {
    for text in [LOCK, LOCK_JSON, RICH] {
        for (end, _) in text.char_indices() {
            let _ = Table::parse(&text[..end]);
            let _ = Table::parse(&format!("{}\u{e9}{}", &text[..end], &text[end..]));
        }
    }
    let deep = format!("{{\"initial\": {}", "[".repeat(100_000));
    assert!(Table::parse(&deep).is_err());
    assert!(Table::parse(&format!("initial = {}", "[".repeat(1_000))).is_err());
}
