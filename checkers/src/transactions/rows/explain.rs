//! The names and sentences of anomalies in a history of rows.

use super::statements::{Statement, Statements, Verb, each_row};
use crate::transactions::cycles::Cycle;
use crate::transactions::explain::{Explainer, shortened};
use crate::transactions::finding::{Anomaly, Finding};
use crate::transactions::graph::{Kind, RW, WR};
use crate::transactions::witness::Operation;
use elenchus_core::rows::Predicate;

/// How many rows of a result are shown.
const ROWS_MAX: usize = 10;

impl Statements {
    /// The steps that cause an edge, preferably those of an item.
    pub fn cause(&self, explainer: &Explainer<'_, '_>, a: u32, b: u32, kind: Kind) -> Option<(u32, u32)> {
        let (all, causes) = (explainer.all, &explainer.shown.causes);
        let own = &causes[causes.partition_point(|it| (it.0 as usize) < all.range(a).start)..];
        let own = own.iter().take_while(|it| (it.0 as usize) < all.range(a).end);
        let own =
            own.filter(|it| it.2 == kind && all.range(b).contains(&(it.1 as usize))).map(|it| (it.0, it.1));
        own.min_by_key(|(from, to)| self.is_omission(all, *from) || self.is_omission(all, *to))
    }

    /// Whether a cycle needs an anti-dependency of a predicate.
    pub fn has_phantom(&self, explainer: &Explainer<'_, '_>, cycle: &Cycle) -> bool {
        let mut links = cycle.links.iter().zip(cycle.links.iter().cycle().skip(1));
        links.any(|(&(from, kind), &(to, _))| {
            self.cause(explainer, from, to, kind)
                .is_some_and(|(read, _)| self.is_omission(explainer.all, read))
        })
    }

    /// The statements of a transaction.
    pub fn operations(&self, explainer: &Explainer<'_, '_>, number: u32) -> Vec<Operation> {
        let mut all = Vec::new();
        let add = |Statement { verb, subject, from, value }| {
            let mut rows = Vec::new();
            let value = match verb {
                Verb::Read | Verb::Select if !explainer.all.is_committed(number) => "?".to_owned(),
                Verb::Select => {
                    each_row(value, |key, value| {
                        rows.push(format!("{} {}", shortened(key, &[]), shortened(value, &[])));
                        Ok(())
                    })?;
                    let more = if rows.len() > ROWS_MAX { ", …" } else { "" };
                    if rows.is_empty() {
                        "no rows".into()
                    } else {
                        format!("{{{}{more}}}", rows[..rows.len().min(ROWS_MAX)].join(", "))
                    }
                }
                Verb::Delete => String::new(),
                _ if from.is_nil() => shortened(value, &[]),
                _ => format!("{} to {}", shortened(from, &[]), shortened(value, &[])),
            };
            let predicate = Predicate::decode(subject).ok().filter(|_| verb == Verb::Select);
            let key = predicate.map_or_else(|| subject.to_string(), |predicate| predicate.to_string());
            let f = format!("{verb:?}").to_lowercase();
            all.push(Operation { position: all.len(), f, key, value, marked: false });
            Ok(())
        };
        Statement::each(explainer.history, explainer.all.all[number as usize].call, add)
            .expect("it was decoded");
        all
    }

    /// What a step did, in the past tense.
    fn did(&self, explainer: &Explainer<'_, '_>, step: u32) -> String {
        let (key, value, predicate) =
            (explainer.key(step), explainer.value(step, None), self.predicate(step));
        let own = &explainer.all.steps[step as usize];
        match (self.origins[step as usize].verb, own.is_write, own.value.is_nil()) {
            (Verb::Select, _, true) => format!("did not find {key} where `{predicate}`"),
            (Verb::Select, _, false) => format!("found {key} as `{value}` where `{predicate}`"),
            (_, false, true) => format!("did not find {key}"),
            (_, false, false) => format!("found {key} as `{value}`"),
            (_, true, true) => format!("deleted {key}"),
            (Verb::Update, true, false) => format!("updated {key} to `{value}`"),
            (_, true, false) => format!("inserted {key} as `{value}`"),
        }
    }

    /// Why the transaction of one step precedes that of another.
    pub fn reason(
        &self,
        explainer: &Explainer<'_, '_>,
        [first, second]: [&str; 2],
        kind: Kind,
        steps: [u32; 2],
    ) -> String {
        let [one, other] = steps.map(|step| self.did(explainer, step));
        match kind {
            RW if self.is_omission(explainer.all, steps[0]) => {
                format!("{first} {one}, but {second} {other}, which matches")
            }
            RW => format!("{first} {one}, before {second} {other}"),
            WR => format!("{first} {one}, and so {second} {other}"),
            _ => format!("{first} {one}, and then {second} {other}"),
        }
    }

    pub fn sentence(&self, explainer: &Explainer<'_, '_>, Finding { anomaly, steps }: &Finding) -> String {
        let all = explainer.all;
        let did = |at: usize| self.did(explainer, steps[at]);
        let who_did = |at: usize| {
            format!("process {} {}", all.all[all.transaction_of(steps[at]) as usize].process, did(at))
        };
        let read = &all.steps[steps[0] as usize];
        let rest = match anomaly {
            Anomaly::GarbageRead
                if self.predicate(steps[0]).matches(all.keys[read.key as usize].1, read.value) =>
            {
                "but no transaction wrote that value".to_owned()
            }
            Anomaly::GarbageRead => "but that row does not match".to_owned(),
            Anomaly::IncompatibleOrder => format!("and the same read also {}", did(1)),
            Anomaly::AbortedRead if read.value.is_nil() => {
                format!("although {}, and every committed version since then matches", who_did(1))
            }
            Anomaly::AbortedRead => format!("but {} in a transaction that aborted", who_did(1)),
            Anomaly::IntermediateRead => {
                format!("but {} and changed it again before it committed", who_did(1))
            }
            Anomaly::FutureRead => format!("before the same transaction {}", did(1)),
            Anomaly::MissedOwnWrite | Anomaly::Internal => format!("after the same transaction {}", did(1)),
            Anomaly::LostUpdate if read.is_write => format!("and {} too", who_did(2)),
            Anomaly::LostUpdate => format!("and {} without seeing that {}", did(1), who_did(2)),
            Anomaly::FracturedRead => {
                format!("although it saw another write of the transaction in which {}", who_did(1))
            }
            _ => format!("although {} in a transaction that causally precedes it", who_did(1)),
        };
        format!("{}, {rest}", who_did(0))
    }
}
