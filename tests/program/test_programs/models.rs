//! `elenchus check --model PROGRAM`, with right and wrong models.

use super::{expect, sequence, write};
use crate::common::parallel::side_by_side;
use crate::common::{Store, is_here};
use serde_json::{Value, json};
use std::os::unix::fs::PermissionsExt;

const CHECK: &str = "check h.jsonl --model m.py";
/// The body of a correct step function for a counter.
const COUNTER: &str = "after = state + (argument or 0)
    return after if result in (after, elenchus.UNKNOWN) else None";

fn model(initial: &str, body: &str) -> String {
    format!(
        "import os, random, time, elenchus\nseen = []\nprint('starting')\ndef step(state, f, argument, result):\n    \
         {body}\nelenchus.serve_model({initial}, step)\n"
    )
}

/// Two additions, of which the second has this outcome, and a read.
fn additions(kind: &str, read: i64) -> String {
    sequence(&[
        ("add", json!(1), "ok", json!(1)),
        ("add", json!(2), kind, json!(3)),
        ("read", json!(null), "ok", json!(read)),
    ])
}

fn project(name: &str, model: &str, history: &str) -> Store {
    let store = Store::new(name);
    write(&store, "m.py", model);
    write(&store, "h.jsonl", history);
    store
}

#[test]
fn a_step_function_needs_only_python_and_shows_its_states() {
    if !is_here("python3") {
        return;
    }
    let store = project("step-function", &model("0", COUNTER), &additions("info", 3));
    // The library of an older project does not get in the way.
    write(&store, "elenchus.py", "raise SystemExit('too old')");
    expect(&store, CHECK, 0, &["all 3 operations"]);
    write(&store, "h.jsonl", &additions("info", 1));
    expect(&store, CHECK, 0, &[]);
    write(&store, "h.jsonl", &additions("ok", 1));
    expect(
        &store,
        &format!("{CHECK} --report out"),
        1,
        &["`read → 1`", "before `add 2 → 3`", "the state is `3`"],
    );
    let page = std::fs::read_to_string(store.0.join("out/report/index.html")).unwrap();
    assert!(page.contains("States of the model") && page.contains("the last state that allows the result"));
    assert!(!store.0.join("__pycache__").exists());

    // A report directory and a manifest may come from anybody.
    write(&store, "list.tsv", "file\tmodel\nh.jsonl\tm.py\n");
    for words in ["check out", "check --manifest list.tsv"] {
        expect(&store, words, 254, &["--run-checkers"]);
        expect(&store, &format!("{words} --run-checkers"), 1, &[]);
    }
    expect(&store, &format!("{CHECK} --initial 5"), 254, &["its own initial state"]);
    expect(&store, "check h.jsonl --model gone.py", 254, &["gone.py cannot be read"]);
    expect(&store, "check h.jsonl --model seats", 254, &["docs/guides/own-operations.md"]);
}

#[test]
fn a_faulty_model_gives_unknown_with_the_operation() {
    if !is_here("python3") {
        return;
    }
    let on_second = |action: &str| model("0", &format!("if argument == 2: {action}\n    {COUNTER}"));
    let second = "`add 2 → 3`";
    let cases = [
        (on_second("return {}[argument]"), vec![second, "in the state `1`", "KeyError: 2", "m.py\", line 5"]),
        (on_second("time.sleep(600)"), vec![second, "within 5 s", "m.py\", line 5"]),
        (on_second("os._exit(3)"), vec![second, "exit status: 3"]),
        (on_second("raise SystemExit"), vec![second, "SystemExit"]),
        (on_second("return False"), vec![second, "returned False"]),
        (on_second("return (s for s in [1])"), vec![second, "cannot contain a generator"]),
        (model("[]", "state.append(f)\n    return state"), vec!["`add 1 → 1`", "has changed its state"]),
        (model("0", "return random.random()"), vec!["two different answers"]),
        (
            model("0", "seen.append(f)\n    return state if len(seen) < 4 else None"),
            vec!["two different answers"],
        ),
        (model("0", "return result == 1, state + 1000"), vec!["returned (True, 1000)"]),
        (model("0", "return state"), vec!["accepts every result"]),
        (model("None", COUNTER), vec!["must not be None"]),
        ("import elenchus\n".into(), vec!["without serving a model", "serve_model"]),
        ("def step(:\n".into(), vec!["SyntaxError"]),
    ];
    side_by_side(&cases, |(model, parts)| {
        expect(&project("faulty-model", model, &additions("ok", 3)), CHECK, 2, parts);
    });
}

#[test]
fn a_model_that_overlooks_an_outcome_accuses_nobody() {
    if !is_here("python3") {
        return;
    }
    let only_results = "after = state + (argument or 0)\n    return after if result == after else None";
    let without_effect = format!("if result is elenchus.UNKNOWN: return state\n    {COUNTER}");
    for body in [only_results, &without_effect] {
        let store = project("overlooked", &model("0", body), &additions("info", 3));
        expect(&store, CHECK, 2, &["not the same operation with an unknown result"]);
    }
    let blind = "return state + argument if f == 'add' else state if result == state else None";
    let store = project("refusal", &model("0", blind), &additions("refused", 1));
    expect(&store, CHECK, 2, &["a refused operation has no effect"]);
}

#[test]
fn an_indeterminate_read_is_left_out_unless_it_changes_the_state() {
    if !is_here("python3") {
        return;
    }
    let history = |f: &str| {
        let nil = Value::Null;
        sequence(&[
            ("add", json!(1), "ok", json!(1)),
            (f, nil.clone(), "info", nil.clone()),
            ("read", nil, "ok", json!(0)),
        ])
    };
    let body = format!("if f == 'list': len(result)\n    if f == 'get-and-clear': return 0\n    {COUNTER}");
    expect(&project("left-out", &model("0", &body), &history("list")), CHECK, 1, &[]);
    expect(&project("needed", &model("0", &body), &history("get-and-clear")), CHECK, 0, &[]);
}

#[test]
fn a_model_may_rely_on_each_operation_taking_effect_only_once() {
    if !is_here("python3") {
        return;
    }
    let body = "if f == 'size': return state if result == len(state) else None
    assert argument not in state
    return state | {argument}";
    let mut operations = Vec::from_iter((0..11).map(|member| ("add", json!(member), "info", Value::Null)));
    operations.push(("size", Value::Null, "ok", json!(12)));
    expect(&project("once", &model("frozenset()", body), &sequence(&operations)), CHECK, 1, &["`size → 12`"]);
}

#[test]
fn states_that_python_calls_equal_stay_apart() {
    if !is_here("python3") {
        return;
    }
    let body = "return (argument,) if f == 'write' else state if repr(result) == repr(state[0]) else None";
    let pairs = [(json!(1), json!(true)), (json!(1), json!(1.0)), (json!({"a": 0}), json!({"a": false}))];
    for (old, new) in pairs {
        for (read, code) in [(&new, 0), (&old, 1)] {
            let write = |value: &Value| ("write", value.clone(), "ok", value.clone());
            let history = sequence(&[write(&old), write(&new), ("read", Value::Null, "ok", read.clone())]);
            expect(&project("equal-states", &model("(None,)", body), &history), CHECK, code, &[]);
        }
    }
}

#[test]
fn a_history_without_results_is_unknown() {
    if !is_here("python3") {
        return;
    }
    for (kind, words) in [("info", "nothing was checked"), ("ok", "exported fields")] {
        let history = sequence(&[("add", json!(1), kind, json!({}))]);
        expect(&project("no-results", &model("0", COUNTER), &history), CHECK, 2, &[words]);
    }
}

#[test]
fn a_step_may_return_several_states() {
    if !is_here("python3") {
        return;
    }
    let body = "return elenchus.AnyOf([state, state + argument]) if f == 'add' else state if result == state else None";
    for (read, code) in [(0, 0), (2, 0), (3, 0), (4, 1)] {
        let store = project("any-of", &model("0", body), &additions("ok", read));
        expect(&store, &format!("{CHECK} --map add:result=ignore"), code, &[]);
    }
}

#[test]
fn a_porcupine_history_reaches_the_model_whole_and_is_split_by_its_key_function() {
    if !is_here("python3") {
        return;
    }
    let model = "import elenchus
def step(state, f, argument, result):
    after = state + argument['Cents']
    return after if f == '7' and result == {'Balance': after} else None
elenchus.serve_model(0, step, key=lambda f, argument: argument['Account'])";
    let history = |last: i64| {
        let deposits = [("a", 5), ("b", 5), ("a", last)].into_iter().zip(0..).map(|((account, balance), time)| {
            let input = json!({"Op": 7, "Account": account, "Cents": 5});
            json!({"Input": input, "Output": {"Balance": balance}, "Call": 2 * time, "Return": 2 * time + 1})
        });
        Value::from_iter(deposits).to_string()
    };
    expect(&project("porcupine", model, &history(10)), CHECK, 0, &["on 2 keys"]);
    expect(&project("porcupine", model, &history(15)), CHECK, 1, &["of key \"a\""]);
}

#[test]
fn operations_with_and_without_keys_need_a_key_function() {
    if !is_here("python3") {
        return;
    }
    let history = additions("ok", 3).replace("\"f\":\"add\"", "\"f\":\"add\",\"key\":1");
    expect(&project("keyless", &model("0", COUNTER), &history), CHECK, 2, &["needs a key function"]);
}

#[test]
fn any_program_can_speak_the_protocol() {
    let store = project("protocol", "", &additions("ok", 3));
    let greets = r#"#!/bin/sh
echo '{"serves":"model"}'
while read -r request; do case $request in *step*) echo "$STEPS" ;; *) echo '{"ok":null}' ;; esac; done"#;
    let cases = [
        (r#"{"ok":[null"#, 2, "invalid response"),
        (r#"{"ok":[]}"#, 2, "gave 0 answers"),
        (r#"{"ok":["next"]}"#, 2, "the number of a state"),
        (r#"{"error":"no such account","at":0}"#, 2, "no such account"),
    ];
    for (steps, code, words) in cases {
        write(&store, "model", &greets.replace("\"$STEPS\"", &format!("'{steps}'")));
        std::fs::set_permissions(store.0.join("model"), std::fs::Permissions::from_mode(0o755)).unwrap();
        expect(&store, "check h.jsonl --model ./model", code, &[words]);
    }
    write(&store, "model", &greets.replace("\"$STEPS\"", r#"'{"ok":[null]}'"#));
    expect(&store, "check h.jsonl --model ./model --verdict-only", 1, &["`add 1 → 1`"]);
}

/// A model in a directory that has nothing else.
fn lone_file_works(name: &str, source: &str) -> Store {
    let store = project(name, "", &additions("info", 3));
    write(&store, name, source);
    let words = format!("check h.jsonl --model {name}");
    expect(&store, &words, 0, &[]);
    write(&store, "h.jsonl", &additions("ok", 1));
    expect(&store, &words, 1, &["the state is `3`"]);
    store
}

#[test]
fn a_go_model_needs_only_go() {
    let source = r#"package main

import "elenchus/clients/go/elenchus"

func step(count int, op elenchus.Operation) (bool, int) {
	amount, _ := op.Value.(int)
	return op.Allows(count + amount), count + amount
}

func main() { elenchus.ServeModel(elenchus.NewModel(0, step)) }
"#;
    if is_here("go") {
        let store = lone_file_works("counter.go", source);
        write(&store, "go.mod", "module example.com/own\n\ngo 1.18\n");
        expect(&store, "check h.jsonl --model .", 1, &["the state is `3`"]);
    }
}

#[test]
fn a_java_model_needs_only_a_jdk() {
    let source = r#"import elenchus.Elenchus;

public class Counter {
  public static void main(String[] arguments) {
    Elenchus.serveModel(0L, (count, f, argument, result) -> {
      long next = f.equals("add") ? count + (Long) argument : count;
      return Elenchus.matches(result, next) ? next : null;
    });
  }
}
"#;
    if is_here("javac") {
        lone_file_works("Counter.java", source);
    }
}
