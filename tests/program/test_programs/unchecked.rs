//! Models that do not check the results of a function.

use super::{expect, sequence, write};
use crate::common::parallel::side_by_side;
use crate::common::{Store, is_here};
use serde_json::{Value, json};

/// A stock of items. It checks `level`, ignores what `supply` returns, and takes any other function for a no-op.
const STOCK: &str = "import elenchus
def step(stock, f, argument, result):
    if f == 'supply':
        return stock + argument
    if f == 'level':
        return stock if result == stock else None
    return stock
elenchus.serve_model(0, step)";

/// Two supplies with these results, a right `level`, and this further operation.
fn project(supplied: &[Value; 2], f: &str, result: &Value) -> Store {
    let store = Store::new("unchecked");
    let history = sequence(&[
        ("supply", json!(3), "ok", supplied[0].clone()),
        ("supply", json!(4), "ok", supplied[1].clone()),
        ("level", Value::Null, "ok", json!(7)),
        (f, Value::Null, "ok", result.clone()),
    ]);
    write(&store, "h.jsonl", &history);
    write(&store, "m.py", STOCK);
    store
}

#[test]
fn a_function_whose_results_are_ignored_is_named() {
    if !is_here("python3") {
        return;
    }
    let acknowledged = [json!("ok"), json!("ok")];
    let cases = [
        (acknowledged.clone(), "total", json!(70), "`total`"),
        (acknowledged.clone(), "is-empty", json!(true), "`is-empty`"),
        (acknowledged.clone(), "get-owner", Value::Null, "`get-owner`"),
        (acknowledged, "summary", json!({"Items": [3, 4], "Err": ""}), "`summary`"),
        ([json!(3), json!(9)], "level", json!(7), "`supply`"),
    ];
    side_by_side(&cases, |(supplied, f, result, name)| {
        expect(
            &project(supplied, f, result),
            "check h.jsonl --model m.py",
            2,
            &[&format!("does not check {name}:")],
        );
    });
}

#[test]
fn results_that_say_nothing_need_no_check() {
    if !is_here("python3") {
        return;
    }
    let cases = [
        [Value::Null, Value::Null],
        [json!("stored"), json!("stored")],
        [json!(true), json!(true)],
        [json!(1), json!(1)],
        [json!(3), json!(4)],
        [json!({"Ok": true, "Amount": 3}), json!({"Ok": true, "Amount": 4})],
        [json!({"Ok": true, "Unknown": false}), json!({"Ok": false, "Unknown": true})],
    ];
    side_by_side(&cases, |supplied| {
        expect(&project(supplied, "flush", &json!("OK")), "check h.jsonl --model m.py", 0, &[]);
    });
    let stamped = project(&[json!(1_700_000_001), json!(1_700_000_002)], "flush", &Value::Null);
    expect(&stamped, "check h.jsonl --model m.py", 2, &["`supply:result=ignore`"]);
    expect(&stamped, "check h.jsonl --model m.py --map supply:result=ignore", 0, &[]);
}

#[test]
fn a_model_may_learn_from_a_result_instead_of_rejecting_it() {
    if !is_here("python3") {
        return;
    }
    let store = Store::new("learning");
    let model = "import elenchus
def step(state, f, argument, result):
    if f == 'register':
        return (result,)
    return (result,) if state in ((), (result,)) else None
elenchus.serve_model((), step)";
    write(&store, "m.py", model);
    let read = |id: i64| ("get", Value::Null, "ok", json!(id));
    for operations in [vec![("register", Value::Null, "ok", json!(81)), read(81)], vec![read(5)]] {
        write(&store, "h.jsonl", &sequence(&operations));
        expect(&store, "check h.jsonl --model m.py", 0, &[]);
    }
}
