//! Each meaning is compared with a brute-force search over a specification that shares no code with the rewriting.

use super::*;
use crate::linearizability::tests::oracle::is_linearizable;
use crate::models::catalogue::named;
use crate::synthetic::{self, Simulation};
use Validity::{Invalid, Unknown, Valid};
use elenchus_core::format::{self, edn};
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Vocabulary};

fn check(model: &str, rules: &[&str], history: &History) -> Verdict {
    let entry = named(model).expect("it is known");
    let choices = Choices::default();
    let mapping = Mapping::parse(rules).expect("they are rules");
    let plain = (entry.checker)(&choices).expect("it needs no initial value");
    let checkers = entry.checkers_around(plain, &choices, &mapping).expect("the rules fit");
    checkers[0].check(history, &Budget::unlimited()).expect("it decodes")
}

/// Operations one after the other, each as `f argument → result`.
fn sequential(operations: &str) -> History {
    let lines = |operation: &str| {
        let (f, values) = operation.trim().split_once(' ').expect("a function");
        let (argument, result) = values.split_once('→').unwrap_or((values, values));
        let end = if result.contains(":type") { result.into() } else { format!(":type :ok :value {result}") };
        format!("{{:process 0 :type :invoke :f :{f} :value {argument}}} {{:process 0 :f :{f} {end}}}\n")
    };
    let text: String = operations.replace('\'', "\"").split(';').map(lines).collect();
    format::read(text.as_bytes(), None).expect("it is EDN").history
}

#[track_caller]
fn expect(cases: &[(&str, &str, Validity, &str)]) {
    for (model, operations, validity, words) in cases {
        let verdict = check(model, &[], &sequential(operations));
        assert!(
            verdict.validity == *validity && verdict.why.contains(words),
            "{model}: {operations}: {verdict}"
        );
    }
}

#[test]
fn counts_are_checked_whether_they_are_old_or_new() {
    expect(&[
        ("counter", "inc nil → 1; inc nil → 2; dec nil → 1", Valid, "inc:result=new,dec:result=new"),
        ("counter", "add 2 → 0; add 3 → 2; read nil → 5", Valid, "add:result=previous"),
        ("counter", "inc nil → 1; inc nil → 2; inc nil → 2; inc nil → 3", Invalid, "handed out twice"),
        ("counter", "increment nil → 1; increment nil → 1", Invalid, "the other likely readings fail too"),
        ("counter", "add 3 → 3; add 3 → 6; add 3 → 6", Invalid, "add:result=new"),
        ("counter", "add 3 → 1; add 4 → 1; read nil → 7", Unknown, "valid with --map add:result=ignore"),
        ("counter", "inc nil → 101; inc nil → 102; inc nil → 102", Unknown, "inc:result=ignore"),
        ("counter", "add 5 → 1; add 3 → 2; add 4 → 3; read nil → 12", Unknown, "add:result=ignore"),
        ("counter", "inc nil → 2; inc nil → 3; inc nil → 4; read nil → 3", Unknown, "inc:result=ignore"),
        ("counter", "add 5 → 1; add 3 → 0; read nil → 5", Unknown, "add:0=failed"),
        ("counter", "add 5 → 5; add 3 → 9", Invalid, ""),
        ("counter", "inc nil → 1; inc nil → 3", Invalid, ""),
        ("counter", "add 1 → 1700000021; add 1 → 1700000950; read nil → 2", Valid, "were not checked"),
    ]);
}

#[test]
fn previous_values_are_checked() {
    expect(&[
        ("register", "write 5 → nil; write 6 → 5; write 7 → 6", Valid, "write:result=previous"),
        ("register", "write 5 → nil; write 6 → 5; write 7 → 5", Invalid, "write:result=previous"),
        ("register", "write 5 → nil; write 6 → 5; write 7 → nil", Invalid, ""),
        ("register", "write 5 → 1; write 6 → 1; read nil → 6", Valid, "were not checked"),
        ("register", "write 5 → 17; write 6 → 19; read nil → 6", Valid, "were not checked"),
        ("cas-register", "write 5; cas [4 6] → 5; cas [5 6] → 5; read nil → 6", Valid, "cas:result=previous"),
        ("cas-register", "write 6; cas [4 6] → 6; cas [6 7] → 7; cas [6 8] → 7", Unknown, "found it there"),
        ("cas-register", "write 1; cas [5 3] → 0; read nil → 1", Valid, "cas:0=refused"),
        ("cas-register", "cas [4 6] → nil; write 5; cas [5 6] → 5", Unknown, "cas:nil=refused"),
        ("cas-register", "write 4; cas [4 6] → nil; cas [5 7] → 6", Valid, "cas:result=previous"),
        ("cas-register", "write 1; cas [0 0] → 1", Unknown, "cas:result=previous"),
        ("cas-register", "write 1; cas [1 2] → 1; cas [1 3] → 1", Invalid, ""),
        ("cas-register", "write 5; write 4; cas [5 6] → 5; read nil → 6", Invalid, ""),
        (
            "kv",
            "put 'a' → nil; append 'b' → 'a'; delete nil → 'ab'; get nil → nil",
            Valid,
            "delete:result=previous",
        ),
        ("kv", "append 'a' → ''; append 'b' → 'a'; append 'c' → 'a'", Invalid, ""),
        ("kv", "append 'a' → 'a'; append 'b' → 'ab'; append 'c' → 'abc'", Valid, "append:result=new"),
        ("kv", "append 'a' → 'a'; append 'b' → 'ab'; append 'c' → 'ac'", Invalid, ""),
    ]);
}

#[test]
fn sizes_are_checked_but_identifiers_raise_no_alarm() {
    expect(&[
        (
            "fifo-queue",
            "enqueue 7 → 1; enqueue 8 → 2; dequeue nil → 7; enqueue 9 → 2",
            Valid,
            "enqueue:result=size",
        ),
        ("stack", "push 7 → 0; push 8 → 1; pop nil → 8; push 9 → 1; push 6 → 2", Valid, "push:result=offset"),
        ("stack", "push 7 → 1; push 8 → 2; push 9 → 2", Invalid, "push 9 → size 2"),
        ("priority-queue", "insert 7 → 1; insert 7 → 2; insert 9 → 2", Invalid, ""),
        ("bag", "put 7 → 1; put 8 → 2; take nil → 7; take nil → 8; put 9 → 3", Unknown, "put:result=ignore"),
        ("bag", "put 7 → 9001; put 8 → 9002; take nil → 7", Valid, "were not checked"),
        ("append-log", "append 'a' → 0; append 'b' → 1; read 1 → 'b'", Valid, "append:result=offset"),
        ("append-log", "append 'a' → 1; append 'b' → 2; append 'c' → 2", Invalid, ""),
        ("kv", "append 'ab' → 2; append 'c' → 3", Valid, "append:result=size"),
        ("kv", "append 'ab' → 2; append 'c' → 2", Unknown, "invalid with --map append:result=size"),
    ]);
}

#[test]
fn the_sizes_of_a_long_history_are_checked_as_a_counter() {
    let start: String = (0..40).map(|n| format!("enqueue {} → 1; dequeue nil → {0}; ", n + 10)).collect();
    let ending = |size: u8| {
        format!("{start}dequeue nil → nil; enqueue 7 → 1; peek nil → 7; enqueue 8 → 2; enqueue 9 → {size}")
    };
    expect(&[
        ("fifo-queue", &ending(3), Valid, "an order of their own"),
        ("fifo-queue", &ending(2), Invalid, "counter of the items"),
    ]);
}

#[test]
fn the_flags_and_lengths_of_a_long_history_are_checked_apart() {
    let round = |n| {
        format!("put 'a{n}'; append 'xy' → 5; get nil → 'a{n}xy'; delete nil → true; delete nil → false; ")
    };
    let start: String = (10..22).map(round).collect();
    let rules = ["append:result=size,delete:result=changed"];
    for (last, validity, words) in [
        ("append 'x' → 1; delete nil → true", Valid, "an order of their own"),
        ("append 'x' → 2; delete nil → true", Invalid, "counter of the bytes"),
        ("append 'x' → 1; delete nil → false", Invalid, "whether the key exists"),
        ("get nil → nil; delete nil → true", Invalid, "whether the key exists"),
    ] {
        let verdict = check("kv", &rules, &sequential(&format!("{start}{last}")));
        assert!(verdict.validity == validity && verdict.why.contains(words), "{last}: {verdict}");
    }
}

#[test]
fn flags_are_checked() {
    expect(&[
        ("kv", "put 1; delete nil → true; delete nil → false", Valid, "delete:result=changed"),
        ("kv", "put 1; delete nil → 1; delete nil → 1; delete nil → 0", Invalid, "delete → existed"),
        ("element-set", "add 5 → 1; add 5 → 0; remove 5 → 1", Valid, "add:result=changed"),
        ("element-set", "add 5 → 1; add 5 → 1; add 5 → 0", Invalid, ""),
        ("set", "add 5 → true; add 5 → false; read nil → [5]", Valid, "add:result=changed"),
        ("set", "add 5 → true; add 6 → false; read nil → [5]", Unknown, "valid with --map add:false=failed"),
        (
            "fifo-queue",
            "enqueue 7 → 1; dequeue nil → 7; enqueue 8 → 0; dequeue nil → nil",
            Unknown,
            "enqueue:0=failed",
        ),
        ("register", "write 5 → 1; write 6 → 0; read nil → 5", Valid, "write:0=failed"),
        (
            "register",
            "write 5; write 6 → false; read nil → 5; write 7; read nil → 5",
            Invalid,
            "write:false=failed",
        ),
        ("set", "add 5 → true; add 6 → false; read nil → [6]", Invalid, ""),
        (
            "fifo-queue",
            "enqueue 1 → true; enqueue 2 → false; dequeue nil → 1; dequeue nil → nil",
            Valid,
            "failed",
        ),
        (
            "cas-register",
            "write 5; cas [4 6] → false; cas [5 6] → true; read nil → 6",
            Valid,
            "cas:false=refused",
        ),
        ("cas-register", "write 5; cas [4 6] → 0; cas [5 6] → 1; read nil → 6", Valid, "cas:0=refused"),
        ("cas-register", "write 5; cas [5 6] → false; read nil → 5", Unknown, "cas:false=failed"),
        ("mutex", "acquire nil → 1; acquire nil → 0; release nil", Valid, "acquire:0=refused"),
    ]);
}

#[test]
fn tokens_are_checked_in_every_lock() {
    for model in ["mutex", "owned-mutex", "reentrant-mutex"] {
        expect(&[
            (model, "acquire nil → {:fence 6}; release nil; acquire nil → {:fence 8}", Valid, "result=token"),
            (model, "acquire nil → {:fence 8}; release nil; acquire nil → {:fence 6}", Invalid, "received 6"),
            (model, "acquire nil → {:token 8}; release nil; acquire nil → {:token 8}", Invalid, "token"),
            (model, "acquire nil → {:fence 0}; release nil; acquire nil → {:fence 0}", Valid, "not checked"),
            (model, "acquire nil → 8; release nil; acquire nil → 6", Unknown, "acquire:result=token"),
        ]);
    }
    let guarded = |second: u8| {
        format!(
            "acquire nil → {{:fence 8}}; add 1; release nil; acquire nil → {{:fence {second}}}; read nil → [1]"
        )
    };
    expect(&[
        ("guarded-set", &guarded(9), Valid, "result=token"),
        ("guarded-set", &guarded(6), Invalid, "token"),
    ]);
}

#[test]
fn a_refused_update_had_no_effect() {
    let refused = "→ :type :fail :error ['refused']";
    for (model, operations) in [
        ("register", "write 1; write 2 REFUSED; read nil → 1"),
        ("kv", "put 'a'; put 'b' REFUSED; append 'c' REFUSED; delete nil REFUSED; get nil → 'a'"),
        ("counter", "add 1; add 2 REFUSED; read nil → 1"),
        ("fifo-queue", "enqueue 1; enqueue 2 REFUSED; dequeue nil → 1; dequeue nil → nil"),
        ("bag", "put 1; put 2 REFUSED; take nil → 1; take nil → nil"),
        ("stack", "push 1; push 2 REFUSED; pop nil → 1"),
        ("priority-queue", "insert 1; insert 2 REFUSED; poll nil → 1"),
        ("append-log", "append 1; append 2 REFUSED; read nil → [1]"),
    ] {
        expect(&[(model, &operations.replace("REFUSED", refused), Valid, "")]);
    }
    expect(&[("register", "write 1; write 2 → :type :fail :error ['refused' 3]", Invalid, "")]);
}

/// A small object whose operations all return something.
struct Specification {
    model: &'static str,
    rules: &'static str,
    /// Each function, and whether it takes an argument.
    functions: &'static [(&'static str, bool)],
    /// Applies an operation to the contents, and returns its result as EDN.
    apply: fn(&mut Vec<i64>, &str, i64) -> String,
}

fn edn_of(item: Option<&i64>) -> String {
    item.map_or("nil".into(), i64::to_string)
}

const SPECIFICATIONS: [Specification; 6] = [
    Specification {
        model: "counter",
        rules: "add:result=previous,dec:result=new",
        functions: &[("add", true), ("dec", false), ("read", false)],
        apply: |state, f, n| {
            let before: i64 = state.iter().sum();
            *state = vec![
                before + [("add", n), ("dec", -1)].iter().find(|(own, _)| *own == f).map_or(0, |it| it.1),
            ];
            if f == "add" { before } else { state[0] }.to_string()
        },
    },
    Specification {
        model: "kv",
        rules: "put:result=previous,delete:result=changed",
        functions: &[("put", true), ("delete", false), ("get", false)],
        apply: |state, f, n| match f {
            "put" => edn_of(std::mem::replace(state, vec![n]).first()),
            "delete" => state.pop().is_some().to_string(),
            _ => edn_of(state.first()),
        },
    },
    Specification {
        model: "fifo-queue",
        rules: "enqueue:result=size",
        functions: &[("enqueue", true), ("dequeue", false)],
        apply: |state, f, n| match f {
            "enqueue" => {
                state.push(n);
                state.len().to_string()
            }
            _ => edn_of((!state.is_empty()).then(|| state.remove(0)).as_ref()),
        },
    },
    Specification {
        model: "stack",
        rules: "push:result=offset",
        functions: &[("push", true), ("pop", false)],
        apply: |state, f, n| match f {
            "push" => {
                state.push(n);
                (state.len() - 1).to_string()
            }
            _ => edn_of(state.pop().as_ref()),
        },
    },
    Specification {
        model: "priority-queue",
        rules: "insert:result=size",
        functions: &[("insert", true), ("poll", false)],
        apply: |state, f, n| match f {
            "insert" => {
                state.insert(state.partition_point(|other| *other < n), n);
                state.len().to_string()
            }
            _ => edn_of(state.pop().as_ref()),
        },
    },
    Specification {
        model: "append-log",
        rules: "append:result=size",
        functions: &[("append", true), ("read", false)],
        apply: |state, f, n| match f {
            "append" => {
                state.push(n);
                state.len().to_string()
            }
            _ => format!("{state:?}"),
        },
    },
];

impl Specification {
    fn answer(&self, state: &mut Vec<i64>, op: &Call) -> Value {
        edn::read_value(&(self.apply)(state, op.f, op.value.as_int().unwrap_or(0))).expect("it is EDN")
    }
}

impl Model for &'static Specification {
    type Op = Call;
    type Ret = Value;
    type Key = ();
    type State = Vec<i64>;

    fn init(&self, _key: &()) -> Vec<i64> {
        Vec::new()
    }

    fn step(
        &self,
        state: &Vec<i64>,
        op: &Call,
        outcome: &Outcome<Value>,
    ) -> impl IntoIterator<Item = Vec<i64>> {
        let mut next = state.clone();
        let answer = self.answer(&mut next, op);
        (outcome.is_info() || *outcome == Outcome::Ok(answer)).then_some(next)
    }

    fn key(&self, _op: &Call) {}

    fn describe(&self, op: &Call, _outcome: &Outcome<Value>) -> String {
        op.f.into()
    }
}

/// Writes operations as they are.
struct Verbatim;

impl Vocabulary for Verbatim {
    type Op = Call;
    type Ret = Value;

    fn encode_op(&self, op: &Call) -> Call {
        op.clone()
    }

    fn encode_ret(&self, _op: &Call, ret: &Value) -> Value {
        ret.clone()
    }

    fn decode_op(&self, _f: &str, _key: Option<&Value>, _value: &Value) -> Result<Call, String> {
        Err("these histories are only written".into())
    }

    fn decode_ret(&self, _op: &Call, value: &Value) -> Result<Value, String> {
        Ok(value.clone())
    }
}

/// A history of two to eight operations, of which one may have the result of another with its function.
fn random_history(specification: &'static Specification, rng: &mut Rng) -> Vec<Operation<Call, Value>> {
    let simulation = Simulation {
        operations: rng.between(2, 8) as usize,
        clients: rng.between(1, 3) as usize,
        doubt_permille: rng.below(3) * 100,
        seed: rng.next_u64(),
    };
    let choose = |rng: &mut Rng, _, _: &Vec<i64>| {
        let (f, has_argument) = *rng.pick(specification.functions);
        Call { f, key: None, value: has_argument.then(|| rng.between(1, 3) as i64).into() }
    };
    let answer = |state: &Vec<i64>, op: &Call| Outcome::Ok(specification.answer(&mut state.clone(), op));
    let mut operations = simulation.run(&specification, Vec::new(), choose, answer);
    let changed = rng.below(operations.len() as u64) as usize;
    let is_alike =
        |other: &&Operation<Call, Value>| other.op.f == operations[changed].op.f && other.outcome.is_ok();
    let results: Vec<_> = operations.iter().filter(is_alike).map(|other| other.outcome.clone()).collect();
    if operations[changed].outcome.is_ok() {
        operations[changed].outcome = rng.pick(&results).clone();
    }
    operations
}

#[test]
fn every_meaning_agrees_with_brute_force() {
    let mut rng = Seed(98).rng();
    for specification in &SPECIFICATIONS {
        let Specification { model, rules, .. } = specification;
        let mut refuted = 0;
        for _ in 0..400 {
            let operations = random_history(specification, &mut rng);
            let is_correct = is_linearizable(&specification, &operations);
            let history = synthetic::history(&Verbatim, &operations);
            let stated = check(model, &[rules], &history);
            assert_eq!(stated.validity == Invalid, !is_correct, "{model}: {stated}\n{operations:#?}");
            let detected = check(model, &[], &history);
            assert!(detected.validity != Invalid || !is_correct, "{model}: {detected}\n{operations:#?}");
            refuted += usize::from(!is_correct);
        }
        assert!((30..300).contains(&refuted), "{model}: {refuted}");
    }
}
