//! The workloads of Maelstrom (`docs/guides/maelstrom.md`).
//!
//! Operations are recorded as Maelstrom records them, so that the same checkers read its histories. Each
//! workload has a checker with Maelstrom's rules, and stricter ones; [`is_stricter`] tells their findings apart.
//!
//! | module | contents |
//! |---|---|
//! | `requests` | the requests of each operation, and the replies that they expect |
//! | `generators` | the operations of all workloads but `kafka` |
//! | `rule` | a check as a checker of histories |
//! | `replies` | the checkers of malformed replies, echoes and unique ids |
//! | `set`, `counter`, `lin_kv` | the checkers of these workloads |
//! | `kafka` | the generator and the checkers of logs |

mod counter;
mod generators;
mod kafka;
mod lin_kv;
mod replies;
mod requests;
pub(crate) mod rule;
mod set;
#[cfg(test)]
mod tests;

pub use crate::recorded::{Placement, final_phase};

use crate::recorded::Recorded;
use crate::transactions::{ANY_LEVEL, KEY_COUNT, MAX_TXN_LENGTH, MAX_WRITES_PER_KEY};
use crate::{AnyOption, FINAL_WAIT, KindList, WorkloadKind, WorkloadSetup};
use elenchus_checkers::recovery::RECOVERY_TIME_MAX;
use elenchus_checkers::transactions::{self, Anomaly, CycleKind, Isolation, Level, Objects};
use elenchus_core::LocalFuture;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client};
use elenchus_core::figure;
use elenchus_core::generator::{Boxed, Compose, each_slot, repeat, sequence, sleep};
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};
use generators::KeyPool;
use rule::Rule;
use std::time::Duration;

/// One of the workloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // `Challenge::about` describes them.
#[non_exhaustive]
pub enum Challenge {
    Echo,
    UniqueIds,
    Broadcast,
    GSet,
    GCounter,
    PnCounter,
    LinKv,
    Kafka,
    ListAppend,
    RwRegister,
}

use Challenge::*;

impl Challenge {
    /// All workloads.
    pub const ALL: [Challenge; 10] =
        [Echo, UniqueIds, Broadcast, GSet, GCounter, PnCounter, LinKv, Kafka, ListAppend, RwRegister];

    /// Its name, as `--workload` takes it.
    pub const fn name(self) -> &'static str {
        match self {
            Echo => "echo",
            UniqueIds => "unique-ids",
            Broadcast => "broadcast",
            GSet => "g-set",
            GCounter => "g-counter",
            PnCounter => "pn-counter",
            LinKv => "lin-kv",
            Kafka => "kafka",
            ListAppend => "txn-list-append",
            RwRegister => "txn-rw-register",
        }
    }

    const fn about(self) -> &'static str {
        match self {
            Echo => "Maelstrom: every request is answered with its own text",
            UniqueIds => "Maelstrom: generated ids are unique",
            Broadcast => "Maelstrom: a value sent to one node eventually reaches all nodes",
            GSet => "Maelstrom: an eventually consistent, grow-only set",
            GCounter => "Maelstrom: an eventually consistent, grow-only counter",
            PnCounter => "Maelstrom: an eventually consistent counter that can also decrease",
            LinKv => "Maelstrom: a linearizable key-value store",
            Kafka => "Maelstrom: append-only logs, which consumers poll by offset",
            ListAppend => "Maelstrom: transactions that append to and read lists",
            RwRegister => "Maelstrom: transactions that read and write registers",
        }
    }

    /// The workload of this name.
    pub fn named(name: &str) -> Option<Challenge> {
        Challenge::ALL.into_iter().find(|challenge| challenge.name() == name)
    }

    /// The functions of its operations. Only Maelstrom records `crash`, and only Elenchus `seek`.
    pub fn functions(self) -> &'static [&'static str] {
        match self {
            Echo => &["echo"],
            UniqueIds => &["generate"],
            Broadcast => &["broadcast", "read"],
            GSet | GCounter | PnCounter => &["add", "read"],
            LinKv => &["read", "write", "cas"],
            Kafka => &["send", "poll", "assign", "seek", "crash"],
            ListAppend | RwRegister => &["txn"],
        }
    }

    /// The checkers of its histories. `level` applies to transactions.
    pub fn checkers(self, placement: &Placement, level: Option<&'static Level>) -> Vec<Box<dyn Checker>> {
        let rule = |name, check: fn(&str, &Recorded<'_>) -> Verdict| -> Box<dyn Checker> {
            Box::new(Rule { name, challenge: self, check, placement: placement.clone() })
        };
        let isolation = |objects| -> Box<dyn Checker> {
            let level = level.or(transactions::named("strict-serializable"));
            Box::new(Isolation::new(objects, level.into_iter().collect()).of_trial())
        };
        let mut checkers = match self {
            Echo => vec![rule("echo", replies::echoes)],
            UniqueIds => vec![rule("unique-ids", replies::unique_ids)],
            Broadcast | GSet => vec![rule("set", set::stability), rule(REPLICAS, set::replicas)],
            GCounter | PnCounter => vec![rule(COUNTER, counter::sum), rule(REPLICAS, counter::replicas)],
            LinKv => lin_kv::checkers(),
            Kafka => vec![
                rule("kafka", kafka::logs),
                rule(FINAL_POLLS, kafka::completeness),
                rule(CONSUMERS, kafka::consumers),
            ],
            ListAppend => vec![isolation(Objects::Lists)],
            RwRegister => vec![isolation(Objects::Registers)],
        };
        checkers.push(rule(REPLIES, replies::well_formed));
        checkers
    }

    /// Whether its transactions cannot fail Maelstrom's check by this anomaly.
    fn overlooks(self, anomaly: Anomaly) -> bool {
        match anomaly {
            // Elle knows an order of register versions only from reads that precede a write.
            Anomaly::GarbageRead | Anomaly::CyclicVersions | Anomaly::Cycle(CycleKind::Writes, _) => {
                self == RwRegister
            }
            _ => false,
        }
    }
}

const COUNTER: &str = "counter";
const REPLICAS: &str = "replicas";
/// The checker of whether replies have the documented form.
pub const REPLIES: &str = "replies";
const CONSUMERS: &str = "consumers";
const FINAL_POLLS: &str = "final-polls";
const REFUSALS: &str = "refusals";

/// The figure with remarks for the author of a Maelstrom node, which change no verdict.
pub const NOTES: &str = "notes";

/// How long Maelstrom's final polls may take.
const POLLING_MAX: Duration = Duration::from_secs(10);

/// Whether a workload's verdict that is not valid goes beyond what Maelstrom checks.
pub fn is_stricter(challenge: Challenge, level: Option<&Level>, verdict: &Verdict) -> bool {
    if verdict.checker != elenchus_checkers::transactions::NAME {
        return [REPLICAS, REPLIES, CONSUMERS, FINAL_POLLS, REFUSALS].contains(&verdict.checker.as_str())
            || verdict.checker == COUNTER && is_vacuous(verdict);
    }
    let Some(level) = level else { return false };
    // Without its figures, the checker has crashed or was stopped.
    let Some(counts) = figure::ANOMALIES.of(verdict) else { return false };
    let mut found = counts.keys().filter_map(|name| Anomaly::named(name));
    let is_reported = |anomaly| match anomaly {
        // Elle calls both `internal`.
        Anomaly::MissedOwnWrite | Anomaly::FutureRead => level.excludes(Anomaly::Internal),
        Anomaly::Cycle(CycleKind::Single | CycleKind::Nonadjacent, _) if level.is_prefix() => true,
        _ => level.excludes(anomaly) && !challenge.overlooks(anomaly),
    };
    match verdict.validity {
        Validity::Invalid => !found.any(is_reported),
        _ => challenge == RwRegister || is_vacuous(verdict),
    }
}

fn is_vacuous(verdict: &Verdict) -> bool {
    figure::REASON.of(verdict) == Some(figure::Reason::NothingChecked)
}

static CONVERGING: &[&dyn AnyOption] = &[&FINAL_WAIT];
static LOGS: &[&dyn AnyOption] = &[&FINAL_WAIT, &MAX_WRITES_PER_KEY, &KEY_COUNT];
static TRANSACTIONS: &[&dyn AnyOption] = &[&MAX_TXN_LENGTH, &MAX_WRITES_PER_KEY, &KEY_COUNT];

macro_rules! kind {
    ($challenge:expr) => {
        WorkloadKind::new($challenge.name(), $challenge.about(), |setup| Maelstrom::new($challenge, setup))
            .of_maelstrom($challenge)
    };
}

static KINDS: [WorkloadKind<Maelstrom>; 10] = [
    kind!(Echo),
    kind!(UniqueIds),
    kind!(Broadcast).options(CONVERGING),
    kind!(GSet).options(CONVERGING),
    kind!(GCounter).options(CONVERGING),
    kind!(PnCounter).options(CONVERGING),
    kind!(LinKv),
    kind!(Kafka).options(LOGS),
    kind!(ListAppend).options(TRANSACTIONS).checks(ANY_LEVEL),
    kind!(RwRegister).options(TRANSACTIONS).checks(ANY_LEVEL),
];

pub(crate) fn add_all(list: &mut impl KindList) {
    KINDS.iter().for_each(|kind| list.add(kind));
}

/// A workload with its options.
struct Maelstrom {
    challenge: Challenge,
    placement: Placement,
    level: Option<&'static Level>,
    keys: KeyPool,
    txn_length_max: u32,
    final_wait: Duration,
}

impl Maelstrom {
    fn new(challenge: Challenge, setup: &WorkloadSetup<'_>) -> Maelstrom {
        let mut placement = Placement::new(setup.nodes.to_vec(), setup.concurrency);
        placement.has_maelstrom_nodes = setup.has_maelstrom_nodes;
        Maelstrom {
            challenge,
            placement,
            level: setup.consistency.and_then(transactions::named),
            keys: KeyPool::new(setup.get(&KEY_COUNT), setup.get(&MAX_WRITES_PER_KEY)),
            txn_length_max: setup.get(&MAX_TXN_LENGTH),
            final_wait: setup.get(&FINAL_WAIT).0,
        }
    }
}

/// An operation without a key.
fn call(f: &'static str, value: Value) -> Call {
    Call { f, key: None, value }
}

/// The value of a map's entry, whose key is a string or a keyword.
pub(crate) fn field<'v>(map: &'v Value, name: &str) -> Option<&'v Value> {
    entries(map).find(|(key, _)| *key == name).map(|(_, value)| value)
}

/// The entries of a map whose keys are text.
fn entries(map: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let pairs = if let Value::Map(pairs) = map { &pairs[..] } else { &[] };
    pairs.iter().filter_map(|(key, value)| Some((key.as_text()?, value)))
}

/// A map whose keys are strings.
pub(crate) fn map<'k>(entries: impl IntoIterator<Item = (&'k str, Value)>) -> Value {
    Value::Map(entries.into_iter().map(|(key, value)| (Value::str(key), value)).collect())
}

impl Vocabulary for Maelstrom {
    type Op = Call;
    type Ret = Value;

    fn encode_op(&self, op: &Call) -> Call {
        op.clone()
    }

    fn encode_ret(&self, _op: &Call, ret: &Value) -> Value {
        ret.clone()
    }

    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<Call, String> {
        let known = self.challenge.functions().iter().copied().find(|known| *known == f);
        let f = known.ok_or_else(|| format!("the workload has no operation `{f}`"))?;
        Ok(Call { f, key: key.cloned(), value: value.clone() })
    }

    fn decode_ret(&self, _op: &Call, value: &Value) -> Result<Value, String> {
        Ok(value.clone())
    }
}

impl Workload for Maelstrom {
    fn name(&self) -> &'static str {
        self.challenge.name()
    }

    fn needs(&self) -> &'static [Capability] {
        &[]
    }

    fn call<'a>(&'a self, client: &'a mut dyn Client, op: &'a Call) -> LocalFuture<'a, Outcome<Value>> {
        Box::pin(requests::perform(self.challenge, client, op))
    }

    fn generator(&self, shape: &Shape) -> Boxed<Call, Value> {
        let (rng, keys) = (shape.seed.stream(self.name()).rng(), self.keys.clone());
        match self.challenge {
            Echo => generators::echoes(rng),
            UniqueIds => Box::new(repeat(call("generate", Value::Nil))),
            Broadcast => generators::elements(rng, "broadcast"),
            GSet => generators::elements(rng, "add"),
            GCounter => generators::deltas(rng, 0),
            PnCounter => generators::deltas(rng, -5),
            LinKv => Box::new(generators::Registers::new(rng, shape)),
            Kafka => Box::new(kafka::Traffic::new(rng, keys, shape)),
            ListAppend => generators::transactions(rng, keys, "append", self.txn_length_max),
            RwRegister => generators::transactions(rng, keys, "w", self.txn_length_max),
        }
    }

    fn final_generator(&self, shape: &Shape) -> Boxed<Call, Value> {
        match self.challenge {
            Broadcast | GSet | GCounter | PnCounter => {
                let reads = each_slot(|_| repeat(call("read", Value::Nil)).once());
                Box::new(sequence(vec![Box::new(sleep(self.final_wait)), Box::new(reads)]))
            }
            Kafka => {
                // A real broker gets as long to recover as any other system.
                let limit = if self.placement.has_maelstrom_nodes { POLLING_MAX } else { RECOVERY_TIME_MAX };
                Box::new(kafka::FinalPolls::new(self.final_wait, limit, shape))
            }
            Echo | UniqueIds | LinKv | ListAppend | RwRegister => Box::new(sequence(Vec::new())),
        }
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        self.challenge.checkers(&self.placement, self.level)
    }
}
