//! What a Porcupine model relies on: the outputs of operations that never returned, and several initial states.

use super::{expect, write};
use crate::common::{Store, is_here};
use serde_json::{Value, json};

/// A counter that begins at 0 or 10. `bump` returns the count that it saw, and `look` only does that.
const PYTHON: &str = "import elenchus
def step(count, f, argument, result):
    output = elenchus.partial_result() if result is elenchus.UNKNOWN else result
    if output and output['Saw'] not in (None, count):
        return None
    return count + (argument['Kind'] == 'bump')
elenchus.serve_model(elenchus.AnyOf([0, 10]), step)";

const GO: &str = r#"package main

import "elenchus/clients/go/elenchus"

type Input struct{ Kind string }

type Output struct {
	Saw     *int
	Unknown bool
}

func step(state, input, output any) []any {
	out := output.(Output)
	if out.Saw == nil && !out.Unknown || out.Saw != nil && *out.Saw != state {
		return nil
	}
	if input.(Input).Kind == "bump" {
		return []any{state.(int) + 1}
	}
	return []any{state}
}

func decode(op elenchus.Operation) (any, any, error) {
	var input Input
	output := Output{Unknown: op.Unknown()}
	err := op.Unmarshal(&input, &output)
	return input, output, err
}

func main() {
	elenchus.ServeModel(elenchus.Model{InitAll: func() []any { return []any{0, 10} }, StepAll: step, Decode: decode})
}
"#;

const JAVA: &str = r#"import elenchus.Elenchus;
import java.util.List;
import java.util.Map;

public class Bumps {
  public static void main(String[] arguments) {
    Elenchus.serveModelWithInitialStates(List.of(0L, 10L), (count, f, argument, result) -> {
      Object output = result == Elenchus.UNKNOWN ? Elenchus.partialResult() : result;
      if (output instanceof Map<?, ?> fields && fields.get("Saw") != null && !count.equals(fields.get("Saw"))) {
        return List.of();
      }
      return List.of("bump".equals(((Map<?, ?>) argument).get("Kind")) ? count + 1 : count);
    }, null);
  }
}
"#;

/// Operations that begin one after the other, such as `bump 0`. With `?`, one never returns. `-` saw nothing.
fn history(operations: &str) -> String {
    let operation = |(text, time): (&str, i64)| {
        let (kind, saw) = text.split_once(' ').unwrap();
        let end = if kind.ends_with('?') { i64::MAX } else { 2 * time + 1 };
        let output = json!({"Saw": saw.parse::<i64>().ok(), "Unknown": false});
        let input = json!({"Kind": kind.trim_end_matches('?')});
        json!({"ClientId": time, "Input": input, "Call": 2 * time, "Output": output, "Return": end})
    };
    Value::from_iter(operations.split("; ").zip(0..).map(operation)).to_string()
}

fn model_carries_over(name: &str, source: &str) {
    let store = Store::new(name);
    write(&store, name, source);
    for (operations, code, words) in [
        ("bump 0; bump? 1; look 2", 0, ""),
        ("bump 10; bump? 11; look 11", 0, ""),
        ("bump 0; bump? -; look 2", 0, ""),
        ("bump 5", 1, "impossible-bump-result"),
        // The second update is lost.
        ("bump 0; bump? 0; look 2", 1, "-result"),
        // What the client saw is wrong, even if its update never took effect.
        ("bump 0; bump? 0; look 1", 1, "stale-bump-result"),
        ("bump 0; look 1; look? 7", 1, "impossible-look-result"),
    ] {
        write(&store, "h.json", &history(operations));
        expect(&store, &format!("check h.json --model {name} --timeout 5m"), code, &[words]);
    }
}

#[test]
fn a_python_model_gets_partial_results_and_has_several_initial_states() {
    if is_here("python3") {
        model_carries_over("bumps.py", PYTHON);
    }
}

#[test]
fn a_go_model_gets_partial_results_and_has_several_initial_states() {
    if is_here("go") {
        model_carries_over("bumps.go", GO);
    }
}

#[test]
fn a_java_model_gets_partial_results_and_has_several_initial_states() {
    if is_here("javac") {
        model_carries_over("Bumps.java", JAVA);
    }
}

#[test]
fn a_model_that_only_tests_for_unknown_is_not_misled_by_a_placeholder() {
    if !is_here("python3") {
        return;
    }
    let store = Store::new("placeholder");
    let model = "import elenchus
def step(count, f, argument, result):
    if argument['Kind'] == 'look':
        return count if result['Saw'] == count else None
    return count + 1 if count < 2 and (result is elenchus.UNKNOWN or result['Saw'] == count) else None
elenchus.serve_model(0, step)";
    write(&store, "m.py", model);
    for operations in ["bump 0; bump? 0; look 2", "bump 0; bump 1; bump? 0; look? 0; look 2"] {
        write(&store, "h.json", &history(operations));
        expect(&store, "check h.json --model m.py", 0, &[]);
    }
}

#[test]
fn a_report_keeps_the_partial_results() {
    if !is_here("python3") {
        return;
    }
    let store = Store::new("partial-report");
    write(&store, "m.py", PYTHON);
    write(&store, "h.json", &history("bump 0; look 1; bump? 0"));
    expect(&store, "check h.json --model m.py --report page", 1, &["index.html"]);
    expect(&store, "check page --run-checkers", 1, &["stale-bump-result"]);
}
