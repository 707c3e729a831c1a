//! Sentences that say what a few transactions prove.

use super::cycles::Cycle;
use super::finding::{Anomaly, Finding};
use super::graph::{EITHER, Kind, NEXT, PROCESS, REALTIME, RW, WR, WW};
use super::steps::{End, Transactions};
use elenchus_core::history::History;
use elenchus_core::small::OrderByKey;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::verdict::{self, Exhibit};

/// Explains anomalies of one history.
pub(super) struct Explainer<'t, 'h> {
    pub history: &'h History,
    pub all: &'t Transactions<'h>,
    /// The versions of steps, as in [`super::lists::Shown`].
    pub versions: &'t [u32],
    /// What a write does: `appended` or `wrote`.
    pub wrote: &'static str,
    /// The same as a participle: `appended` or `written`.
    pub written: &'static str,
}

/// The longest value that a sentence has whole, in characters.
const VALUE_MAX: usize = 60;
/// How many links of a cycle are explained in its sentence.
const LINKS_MAX: usize = 8;

impl Explainer<'_, '_> {
    /// The anomaly that a few steps prove.
    pub fn finding(&self, finding: &Finding) -> verdict::Anomaly {
        let Finding { anomaly, steps } = finding;
        let mut transactions: Vec<u32> = steps.iter().map(|step| self.all.transaction_of(*step)).collect();
        let guilty = *transactions.last().expect("each finding has a step");
        transactions.sort_unstable();
        transactions.dedup();
        let key = self.all.keys[self.all.steps[steps[0] as usize].key as usize];
        verdict::Anomaly {
            class: anomaly.name().into(),
            key: Some(key.to_string()),
            sentence: self.sentence(*anomaly, steps),
            operations: transactions
                .iter()
                .map(|number| self.exhibit(*number, *number == guilty, None))
                .collect(),
            context: vec![],
        }
    }

    /// The anomaly of a cycle. Its transactions are called T1, T2… in the order of the cycle.
    pub fn cycle(&self, anomaly: Anomaly, cycle: &Cycle) -> verdict::Anomaly {
        let count = cycle.links.len();
        let name = |at: usize| format!("T{}", at % count + 1);
        let link = |(at, (from, kind)): (usize, &(u32, Kind))| {
            let to = cycle.links[(at + 1) % count].0;
            let (first, second) = (name(at), name(at + 1));
            format!(
                "{first} precedes {second}, because {}",
                self.reason((*from, &first), (to, &second), *kind)
            )
        };
        let mut links: Vec<String> = cycle.links.iter().enumerate().take(LINKS_MAX).map(link).collect();
        if count > LINKS_MAX {
            links.push(format!("and so on, until T{count} precedes T1"));
        }
        let mut operations: Vec<Exhibit> = (0..)
            .zip(&cycle.links)
            .map(|(at, (number, _))| self.exhibit(*number, true, Some(&name(at))))
            .collect();
        operations.order_by_key(|exhibit| exhibit.call);
        verdict::Anomaly {
            class: anomaly.name().into(),
            key: None,
            sentence: match count {
                2 => format!("two transactions would each have to precede the other: {}", links.join("; ")),
                _ => format!(
                    "{count} transactions would each have to precede the next, and the last one the first: {}",
                    links.join("; ")
                ),
            },
            operations,
            context: vec![],
        }
    }

    /// The links of a cycle, for a drawing: from, to, and what the second transaction did.
    pub fn links(&self, cycle: &Cycle) -> Vec<[String; 3]> {
        let count = cycle.links.len();
        let name = |at: usize| format!("T{}", at % count + 1);
        let verb = |kind: Kind| match kind {
            WW => "overwrites",
            WR => "is read by",
            RW | NEXT | EITHER => "missed",
            _ => "ended before",
        };
        let link = |(at, (_, kind)): (usize, &(u32, Kind))| [name(at), name(at + 1), verb(*kind).to_owned()];
        cycle.links.iter().enumerate().map(link).collect()
    }

    fn exhibit(&self, number: u32, guilty: bool, name: Option<&str>) -> Exhibit {
        let transaction = &self.all.all[number as usize];
        let steps: Vec<String> = self.all.range(number).map(|step| self.describe(step)).collect();
        let ended = match transaction.end {
            End::Committed => "",
            End::InDoubt => " (in doubt)",
            End::Aborted => " (aborted)",
        };
        let name = name.map_or_else(String::new, |name| format!("{name}: "));
        let done = self.history.partner(transaction.call).filter(|_| transaction.end != End::InDoubt);
        let time = |index| self.history.time(index);
        Exhibit {
            call: transaction.call,
            done,
            process: transaction.process,
            text: format!("{name}{}{ended}", steps.join(", ")),
            called: time(transaction.call),
            ended: done.map(time).filter(|_| self.history.bears_times()),
            guilty,
        }
    }

    /// `append 5 to x`, `read [1 5] from x`
    fn describe(&self, step: usize) -> String {
        let step = &self.all.steps[step];
        let (key, value) = (self.all.keys[step.key as usize], shortened(step.value));
        match (step.is_write, self.wrote) {
            (true, "appended") => format!("append {value} to {key}"),
            (true, _) => format!("write {value} to {key}"),
            (false, _) => format!("read {value} from {key}"),
        }
    }

    fn sentence(&self, anomaly: Anomaly, steps: &[u32]) -> String {
        let step = |at: usize| &self.all.steps[steps[at] as usize];
        let value = |at: usize| format!("`{}`", shortened(step(at).value));
        let process = |at: usize| {
            format!("process {}", self.all.all[self.all.transaction_of(steps[at]) as usize].process)
        };
        let key = format!("key {}", self.all.keys[step(0).key as usize]);
        let (wrote, written) = (self.wrote, self.written);
        match anomaly {
            Anomaly::GarbageRead => {
                format!(
                    "{} read {} from {key}, and no transaction {wrote} `{}`",
                    process(0),
                    value(0),
                    self.unknown(steps[0])
                )
            }
            Anomaly::DuplicateElements => {
                format!("{} read {} from {key}, which has an element twice", process(0), value(0))
            }
            Anomaly::CyclicVersions => {
                format!(
                    "{} {wrote} {} to {key} after {} was read there, which depends on it",
                    process(0),
                    value(0),
                    value(1)
                )
            }
            Anomaly::IncompatibleOrder if step(0).is_write => format!(
                "{} {wrote} {} and then {} to {key}, and they were read in another order",
                process(0),
                value(0),
                value(1)
            ),
            Anomaly::IncompatibleOrder => format!(
                "{} read {} from {key} and {} read {}: neither is a beginning of the other",
                process(0),
                value(0),
                process(1),
                value(1)
            ),
            Anomaly::AbortedRead => format!(
                "{} read {} from {key}, although {} had {written} {} in a transaction that aborted",
                process(1),
                value(1),
                process(0),
                value(0)
            ),
            Anomaly::IntermediateRead => format!(
                "{} read {} from {key}, although {} wrote more to it in the transaction that {wrote} {}",
                process(1),
                value(1),
                process(0),
                value(0)
            ),
            Anomaly::DirtyUpdate => format!(
                "{} {wrote} {} to {key} after {}, which {} had {written} in a transaction that aborted",
                process(1),
                value(1),
                value(0),
                process(0)
            ),
            Anomaly::FutureRead => {
                format!(
                    "{} read {} from {key} before it {wrote} {} in the same transaction",
                    process(1),
                    value(1),
                    value(0)
                )
            }
            Anomaly::Internal => {
                let (one, other) = (value(0), value(1));
                format!("{} read {one} and then {other} from {key} in one transaction", process(1))
            }
            Anomaly::MissedOwnWrite => format!(
                "{} read {} from {key}, although it had {written} {} earlier in the same transaction",
                process(1),
                value(1),
                value(0)
            ),
            Anomaly::FracturedRead => format!(
                "{} saw a part of a transaction of {}: it read {key} as {}, without {}",
                process(1),
                process(0),
                value(1),
                value(0)
            ),
            Anomaly::CausalViolation => format!(
                "{} read {} from {key}, without {}, although what it had done or seen followed that write of {}",
                process(1),
                value(1),
                value(0),
                process(0)
            ),
            Anomaly::LostUpdate => format!(
                "{} read {} from {key} and {wrote} {}, and missed {}, which {} {wrote}",
                process(0),
                value(0),
                value(1),
                value(2),
                process(2)
            ),
            Anomaly::Cycle(..) => unreachable!("a cycle has links"),
        }
    }

    /// The first element of a read that no transaction wrote.
    fn unknown(&self, read: u32) -> String {
        let read = &self.all.steps[read as usize];
        let written: std::collections::HashSet<&Value> = self
            .all
            .steps
            .iter()
            .filter(|step| step.is_write && step.key == read.key)
            .map(|step| step.value)
            .collect();
        let elements = read.value.as_items().unwrap_or(std::slice::from_ref(read.value));
        elements.iter().find(|element| !written.contains(element)).map_or_else(String::new, shortened)
    }

    /// Why a transaction must precede another one.
    fn reason(&self, (a, first): (u32, &str), (b, second): (u32, &str), kind: Kind) -> String {
        let pairs = |of: fn(bool, bool) -> bool| {
            let inside = self.all.range(b);
            self.all.range(a).flat_map(move |one| inside.clone().map(move |other| (one, other))).filter(
                move |(one, other)| {
                    let (one, other) = (&self.all.steps[*one], &self.all.steps[*other]);
                    one.key == other.key && of(one.is_write, other.is_write)
                },
            )
        };
        let version = |step: usize| self.versions[step];
        let value = |step: usize| format!("`{}`", shortened(self.all.steps[step].value));
        let key = |step: usize| format!("key {}", self.all.keys[self.all.steps[step].key as usize]);
        let (wrote, written) = (self.wrote, self.written);
        let found = match kind {
            WW => {
                let pair = pairs(|a, b| a && b).find(|(one, other)| version(*one) < version(*other));
                let pair = pair.or_else(|| pairs(|a, b| a && b).next());
                pair.map(|(one, other)| {
                    let (old, new) = (value(one), value(other));
                    format!("{second} {wrote} {new} to {} after {old} of {first}", key(one))
                })
            }
            WR => {
                let is_same =
                    |one: usize, other: usize| self.all.steps[one].value == self.all.steps[other].value;
                let pair = pairs(|a, b| a && !b).find(|(one, other)| is_same(*one, *other));
                let seen = || pairs(|a, b| a && !b).rfind(|(one, other)| version(*one) < version(*other));
                let pair = pair.or_else(seen);
                pair.map(|(one, _)| {
                    format!("{second} read {} from {}, which {first} had {written}", value(one), key(one))
                })
            }
            RW | NEXT => {
                let pair = pairs(|a, b| !a && b).find(|(one, other)| version(*one) <= version(*other));
                let pair = pair.or_else(|| pairs(|a, b| !a && b).next());
                pair.map(|(one, other)| {
                    let (seen, missed) = (value(one), value(other));
                    format!(
                        "{first} read {seen} from {} and missed {missed}, which {second} {wrote}",
                        key(one)
                    )
                })
            }
            EITHER => pairs(|a, b| a && b).next().map(|(one, other)| {
                let (one, other, key) = (value(one), value(other), key(one));
                let order = "in an order that no read shows (the other order leads to a cycle, too)";
                format!("they {wrote} {one} and {other} to {key} {order}")
            }),
            PROCESS => Some(format!("{first} ended before {second} began in the same process")),
            REALTIME => Some(self.earlier((a, first), (b, second))),
            _ => None,
        };
        found.unwrap_or_else(|| "of what they read and wrote".into())
    }

    fn earlier(&self, (a, first): (u32, &str), (b, second): (u32, &str)) -> String {
        let [a, b] = [a, b].map(|number| &self.all.all[number as usize]);
        let (ended, began): (Time, Time) = (self.history.time(a.done), self.history.time(b.call));
        match self.history.bears_times() {
            true => format!(
                "{first} had ended {} before {second} began",
                crate::exhibits::span(began.since(ended))
            ),
            false => format!("{first} had ended before {second} began"),
        }
    }
}

fn shortened(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(VALUE_MAX) {
        None => text,
        // The end of a list is what differs.
        Some((end, _)) if value.as_items().is_some() => {
            let tail: String =
                text.chars().rev().take(VALUE_MAX / 2).collect::<Vec<_>>().into_iter().rev().collect();
            format!("{}… …{tail}", &text[..end / 2])
        }
        Some((end, _)) => format!("{}…", &text[..end]),
    }
}
