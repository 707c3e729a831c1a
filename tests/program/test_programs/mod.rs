//! Models, generators and live checks that are the user's programs.

mod live_checks;
mod models;
mod porcupine;
mod trials;
mod twins;
mod unchecked;

use crate::common::Store;
use serde_json::{Value, json};

fn write(store: &Store, name: &str, text: &str) {
    std::fs::write(store.0.join(name), text).expect("room for a file");
}

/// Operations that run one after the other. Each has a function, an argument, the type of its completion and a result.
fn sequence(operations: &[(&str, Value, &str, Value)]) -> String {
    let events = operations.iter().zip(0..).map(|((f, argument, kind, result), process)| {
        let invocation = json!({"process": process, "type": "invoke", "f": f, "value": argument});
        let completion = match *kind {
            "refused" => json!({"process": process, "type": "fail", "f": f, "error": ["refused", result]}),
            kind => json!({"process": process, "type": kind, "f": f, "value": result}),
        };
        format!("{invocation}\n{completion}\n")
    });
    events.collect()
}

/// Runs Elenchus, and expects an exit code and some words.
#[track_caller]
fn expect(store: &Store, words: &str, code: i32, parts: &[&str]) -> String {
    let (status, said) = store.run(words);
    assert_eq!(status, Some(code), "{words}: {said}");
    for part in parts {
        assert!(said.contains(part), "`{part}` is missing in: {said}");
    }
    said
}
