//! Small histories with a known verdict: random ones that the oracle decides, and written ones.

use super::script::{self, Processes, TICK};
use crate::common::{self, Kind};
use elenchus_checkers::synthetic;
use elenchus_core::event::{self, Event, Index};
use elenchus_core::history::History;
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::random::Seed;
use elenchus_core::time::Time;
use elenchus_core::verdict::Validity;
use elenchus_core::workload::Vocabulary;

pub struct Small {
    pub history: History,
    pub expected: Validity,
    /// The calls of completed operations that change nothing, so that other processes can repeat them.
    pub reads: Vec<Index>,
    /// Whether the verdict only asks for some order of the operations. Then a longer interval or a failed
    /// copy of an operation is harmless too.
    pub is_linearizability: bool,
}

/// Makes a small history from a seed and the number of rounds of padding that precede it.
pub type Source = Box<dyn Fn(u32, i64, &mut Processes) -> Small>;

/// Random histories of a model, which `model` creates in its state after that many rounds. `kinds` is a
/// script whose answers are alternatives: `read -> 1|2; write 1`.
pub fn random<M, V>(model: fn(i64) -> M, vocabulary: V, kinds: &'static str) -> Source
where
    M: Model<Op = V::Op, Ret = V::Ret> + 'static,
    V: Vocabulary,
{
    Box::new(move |seed, rounds, processes| {
        let kind = |text: &str| -> Kind<M> {
            let (f, key, argument, answers) = script::parts(text);
            let op = vocabulary.decode_op(f, key.as_ref(), &argument).expect("an operation");
            let answers = answers.map_or(vec![argument], |all| all.split('|').map(script::value).collect());
            let rets = answers.iter().map(|answer| vocabulary.decode_ok(&op, answer).expect("an answer"));
            (op.clone(), rets.collect())
        };
        let kinds: Vec<_> = script::expand(kinds, rounds).split("; ").map(kind).collect();
        let model = model(rounds);
        let mut operations = common::history(&model, &kinds, seed);
        for operation in &mut operations {
            operation.called = Time(u64::from(operation.call) * TICK);
            operation.ended = Some(Time(u64::from(operation.done) * TICK));
            if operation.done == Operation::<M::Op, M::Ret>::OPEN {
                operation.outcome = Outcome::info("no completion");
                operation.process = processes.after(operation.process);
            }
        }
        // The oracle gets the operations as they were recorded, which can say less than the generated ones.
        let history = synthetic::history(&vocabulary, &operations);
        let mut operations = history.operations(&vocabulary).expect("recorded operations");
        operations.iter_mut().for_each(|operation| explain_refused_write(&vocabulary, operation));
        let expected = if common::oracle(&model, &operations) { Validity::Valid } else { Validity::Invalid };
        let reads = operations.iter().filter(|o| !o.outcome.is_info() && model.inert(&o.op, &o.outcome));
        Small { reads: reads.map(|o| o.call).collect(), history, expected, is_linearizability: true }
    })
}

/// No state makes a register or a key refuse a write. In a recorded history, that is at most a read.
fn explain_refused_write<V: Vocabulary>(vocabulary: &V, operation: &mut Operation<V::Op, V::Ret>) {
    let call = vocabulary.encode_op(&operation.op);
    let decode = |f, argument| vocabulary.decode_op(f, call.key.as_ref(), &script::value(argument));
    let is_write = matches!(call.f, "write" | "put" | "append" | "delete") && decode("cas", "[1 2]").is_ok();
    match &operation.outcome {
        Outcome::Fail(Failure::Refused(None)) if is_write => operation.outcome = Outcome::not_done("refused"),
        Outcome::Fail(Failure::Refused(Some(saw))) if is_write => {
            let saw = vocabulary.encode_ret(&operation.op, saw);
            operation.op = decode("read", "nil").or_else(|_| decode("get", "nil")).expect("a read");
            operation.outcome = Outcome::Ok(vocabulary.decode_ok(&operation.op, &saw).expect("a value"));
        }
        _ => {}
    }
}

/// One of these scripts. Each comes with the names of the checkers that must find it invalid, or with `*`
/// for all of them, or with `?` if it must stay `unknown`.
pub fn written(checker: &'static str, scripts: &'static [(&str, &str)]) -> Source {
    Box::new(move |seed, rounds, processes| {
        let (violated, script) = Seed(u64::from(seed)).rng().pick(scripts);
        let is_invalid = violated.split_whitespace().any(|name| name == "*" || name == checker);
        let expected = match *violated {
            "?" => Validity::Unknown,
            _ if is_invalid => Validity::Invalid,
            _ => Validity::Valid,
        };
        let events = script::events(script, rounds, processes);
        let is_read = |event: &Event| event.kind == event::Kind::Ok && matches!(&*event.f, "read" | "watch");
        let reads =
            (0..).zip(&events).filter(|(_, event)| is_read(event)).map(|(done, _)| done - 1).collect();
        let history = History::seal(events).expect("a history");
        Small { history, expected, reads, is_linearizability: false }
    })
}
