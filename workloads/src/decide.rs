//! Keys that are set once: clients propose values for the same key, and read which one was chosen.
//!
//! This is consensus as its definition has it: all answers for a key agree, and a client proposed the value. A
//! proposal is a cas of the absent key, so that histories are those of registers, and the checker is too.

use crate::WorkloadKind;
use crate::final_reads::FinalReads;
use crate::properties::{Data, Properties};
use crate::register::{KEY_STEM, KEYS, Register, Values};
use crate::traffic::{Draw, Mix, Profile, Traffic};
use crate::transactions::KEY_COUNT;
use crate::value_size::{VALUE_SIZE, WithValueSize};
use elenchus_checkers::linearizability::Linearizability;
use elenchus_checkers::models::compiled;
use elenchus_checkers::models::register::{self, RegisterOp, RegisterRet, RegisterVocabulary};
use elenchus_core::LocalFuture;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client};
use elenchus_core::generator::Generator;
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};

pub(crate) static KIND: WorkloadKind<WithValueSize<Decide>> = WorkloadKind::new(
    "decide",
    "propose values for write-once keys and read them; all results must agree",
    |setup| WithValueSize::new(Decide { keys: setup.get(&KEY_COUNT), ..Decide::new(setup.prefix) }, setup),
)
.options(&[&KEY_COUNT, &VALUE_SIZE])
.keys(KEYS)
.properties(Properties::of_keys(Data::Decisions, KEY_STEM));

/// The most proposals for a key before it is replaced.
const PROPOSALS_MAX: u32 = 12;

/// The workload.
pub struct Decide {
    registers: Register,
    keys: u32,
}

impl Decide {
    /// Keys that begin with this prefix.
    pub fn new(prefix: &str) -> Decide {
        Decide { registers: Register::new(prefix, Values::Unique), keys: KEYS }
    }
}

impl Vocabulary for Decide {
    type Op = RegisterOp;
    type Ret = RegisterRet;

    fn encode_op(&self, op: &RegisterOp) -> Call {
        RegisterVocabulary.encode_op(op)
    }
    fn encode_ret(&self, op: &RegisterOp, ret: &RegisterRet) -> Value {
        RegisterVocabulary.encode_ret(op, ret)
    }
    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<RegisterOp, String> {
        RegisterVocabulary.decode_op(f, key, value)
    }
    fn decode_ret(&self, op: &RegisterOp, value: &Value) -> Result<RegisterRet, String> {
        RegisterVocabulary.decode_ret(op, value)
    }
}

impl Workload for Decide {
    fn name(&self) -> &'static str {
        "decide"
    }

    fn needs(&self) -> &'static [Capability] {
        &[Capability::Decide]
    }

    fn call<'a>(
        &'a self,
        client: &'a mut dyn Client,
        op: &'a RegisterOp,
    ) -> LocalFuture<'a, Outcome<RegisterRet>> {
        self.registers.call(client, op)
    }

    fn generator(&self, shape: &Shape) -> Box<dyn Generator<RegisterOp, RegisterRet>> {
        let profile =
            Profile { races_on_new_keys: true, ..Profile::single_key(shape, self.keys, PROPOSALS_MAX) };
        Traffic::new(Proposals(0), profile, shape, "decide")
    }

    fn final_generator(&self, shape: &Shape) -> Box<dyn Generator<RegisterOp, RegisterRet>> {
        Box::new(FinalReads::new(
            shape.nodes,
            [Value::Int(0)],
            |op: &RegisterOp| vec![op.key().clone()],
            |key| RegisterOp::Read { key: key.clone() },
            |one, other| one == other,
        ))
    }

    fn writes(&self) -> Option<Vec<&'static str>> {
        Some(vec!["cas"])
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![compiled::register(Linearizability::new(register::Register::default(), RegisterVocabulary))]
    }
}

/// As many proposals as reads. The number is the last value that was proposed.
struct Proposals(i64);

impl Proposals {
    fn propose(&mut self, key: i64) -> RegisterOp {
        self.0 += 1;
        RegisterOp::Cas { key: Value::Int(key), from: Value::Nil, to: Value::Int(self.0) }
    }
}

impl Mix for Proposals {
    type Op = RegisterOp;
    type Ret = RegisterRet;
    type State = ();

    fn draw(&mut self, draw: &mut Draw<'_, ()>) -> RegisterOp {
        let key = draw.choose();
        if draw.rng.chance(1, if draw.is_race() { 4 } else { 2 }) {
            return self.read(key);
        }
        draw.write();
        self.propose(key)
    }

    fn read(&self, key: i64) -> RegisterOp {
        RegisterOp::Read { key: Value::Int(key) }
    }

    fn write_once(&mut self, key: i64) -> Option<RegisterOp> {
        Some(self.propose(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::budget::Budget;
    use elenchus_core::event::Event;
    use elenchus_core::event::Kind::{Invoke, Ok as Done};
    use elenchus_core::history::History;
    use elenchus_core::process::Process;
    use elenchus_core::time::Time;
    use elenchus_core::verdict::Validity;

    /// One proposal and one read, which sees this.
    fn validity(saw: Value) -> Validity {
        let proposal = Value::vector([Value::Nil, Value::Int(5)]);
        let events = [
            (0, Invoke, "cas", proposal.clone()),
            (0, Done, "cas", proposal),
            (1, Invoke, "read", Value::Nil),
            (1, Done, "read", saw),
        ];
        let event = |(process, kind, f, value): (u32, _, &str, Value)| Event {
            time: Time::ZERO,
            process: Process(process),
            kind,
            f: f.into(),
            key: Some(Value::Int(0)),
            value,
            error: None,
            extra: Vec::new(),
        };
        let history = History::seal(events.map(event)).expect("a history");
        Decide::new("").checkers()[0]
            .check(&history, &Budget::unlimited())
            .expect("it can be judged")
            .validity
    }

    #[test]
    fn all_answers_must_agree_and_a_client_must_have_proposed_the_value() {
        assert_eq!(validity(Value::Int(5)), Validity::Valid);
        assert_eq!(validity(Value::Int(7)), Validity::Invalid);
        assert_eq!(validity(Value::Nil), Validity::Invalid);
    }
}
