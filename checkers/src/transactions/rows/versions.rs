//! The versions of each row, and the dependencies that its reads prove.
//!
//! The order of versions is certain if each writer had read the version before its own, as a conditional write does,
//! or if it is the only one that a row's life allows. Any other row is *unordered*, and is taken in the order of its
//! invocations. That can show that a level holds, but not that it is violated.

use super::statements::{Statements, Verb};
use crate::transactions::finding::{Anomaly, Finding};
use crate::transactions::graph::{Edge, RW, WR, WW};
use crate::transactions::levels::Level;
use crate::transactions::shown::{Cause, Shown, UNPLACED};
use crate::transactions::steps::{ByKey, End, NIL, Transactions};
use elenchus_core::value::Value;
use rustc_hash::{FxHashMap, FxHashSet};

/// A read did not return a row, which matched from one write until another.
#[derive(Clone, Copy)]
pub(super) struct Choice {
    pub read: u32,
    pub entry: u32,
    pub exit: u32,
}

/// Where the read is, relative to that period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Before,
    After,
}

impl Side {
    pub fn opposite(self) -> Side {
        if self == Side::Before { Side::After } else { Side::Before }
    }
}

impl Choice {
    pub fn cause(self, side: Side) -> Cause {
        if side == Side::Before { (self.read, self.entry, RW) } else { (self.exit, self.read, WR) }
    }
}

/// The reads whose anti-dependencies count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reads {
    All,
    Items,
    Phantoms,
}

impl Reads {
    pub fn under(level: &Level) -> Reads {
        if level.allows_phantoms() { Reads::Items } else { Reads::All }
    }

    pub fn include(self, is_phantom: bool) -> bool {
        self == Reads::All || is_phantom == (self == Reads::Phantoms)
    }
}

pub(super) struct Versions<'v, 'h> {
    all: &'v Transactions<'h>,
    statements: &'v Statements,
    /// For each write, the number of versions before it.
    positions: Vec<u32>,
    /// The dependencies that need no choice, each with whether it holds in any order of its row's versions.
    pub causes: Vec<(Cause, bool)>,
    /// The same for anomalies.
    findings: Vec<(Finding, bool)>,
    pub choices: Vec<Choice>,
    is_ordered: Vec<bool>,
    /// A row that is unordered, if there is one.
    pub unordered: Option<u32>,
    /// Whether only real time orders some row, so that the anomalies say nothing about levels that ignore it.
    pub needs_time: bool,
    /// Whether a predicate read returned another transaction's write.
    pub has_selected: bool,
    is_aborted: Vec<bool>,
}

/// What is known about the row that is being examined.
#[derive(Default)]
struct Row<'h> {
    /// The last write of each transaction that may have committed.
    chain: Vec<u32>,
    /// The write of each value, preferably one of the chain.
    writes: FxHashMap<&'h Value, u32>,
    has_repeats: bool,
    is_ordered: bool,
    /// For each value, the first committed write that was based on it.
    updates: FxHashMap<&'h Value, u32>,
}

impl<'v, 'h> Versions<'v, 'h> {
    /// With `trusts_time`, writes that do not overlap are in a certain order too.
    pub fn of(
        all: &'v Transactions<'h>,
        statements: &'v Statements,
        is_aborted: Vec<bool>,
        trusts_time: bool,
    ) -> Versions<'v, 'h> {
        let by_key = ByKey::of(all);
        let mut versions = Versions {
            all,
            statements,
            positions: vec![UNPLACED; all.steps.len()],
            causes: Vec::with_capacity(all.steps.len() * 2),
            findings: Vec::new(),
            choices: Vec::new(),
            is_ordered: Vec::new(),
            unordered: None,
            needs_time: false,
            has_selected: false,
            is_aborted,
        };
        let mut row = Row::default();
        for key in 0..all.keys.len() as u32 {
            let transactions = || by_key.steps[by_key.range(key)].chunk_by(|one, other| one.1 == other.1);
            if !versions.order(&mut row, transactions(), false)
                && !versions.order(&mut row, versions.by_reads(transactions()), false)
            {
                versions.needs_time |= versions.order(&mut row, transactions(), trusts_time);
            }
            versions.is_ordered.push(row.is_ordered);
            versions.unordered = versions.unordered.or((!row.is_ordered).then_some(key));
            versions.causes.extend(row.chain.windows(2).map(|pair| ((pair[0], pair[1], WW), row.is_ordered)));
            transactions().for_each(|steps| versions.add_reads(&mut row, steps));
        }
        versions
    }

    pub fn owner(&self, step: u32) -> u32 {
        self.statements.origins[step as usize].transaction
    }

    pub fn edge(&self, (from, to, kind): Cause) -> Edge {
        Edge { from: self.owner(from), to: self.owner(to), kind }
    }

    pub fn is_omission(&self, step: u32) -> bool {
        self.statements.is_omission(self.all, step)
    }

    fn value(&self, step: u32) -> &'h Value {
        self.all.steps[step as usize].value
    }

    fn verb(&self, step: u32) -> Verb {
        self.statements.origins[step as usize].verb
    }

    /// Whether a read would return the value of another step.
    fn matches(&self, read: u32, other: u32) -> bool {
        let (_, key) = self.all.keys[self.all.steps[read as usize].key as usize];
        self.statements.predicate(read).matches(key, self.value(other))
    }

    fn has_ended_before(&self, one: u32, other: u32) -> bool {
        let [one, other] = [one, other].map(|step| &self.all.all[self.owner(step) as usize]);
        one.done < other.call
    }

    fn writes<'s>(&self, steps: &'s [(u32, u32)]) -> impl DoubleEndedIterator<Item = u32> + use<'s, 'v, 'h> {
        let all = self.all;
        steps.iter().map(|(step, _)| *step).filter(move |step| all.steps[*step as usize].is_write)
    }

    /// The transactions on a row, each after the writer of what it read.
    fn by_reads<'s>(
        &self,
        transactions: impl DoubleEndedIterator<Item = &'s [(u32, u32)]>,
    ) -> Vec<&'s [(u32, u32)]> {
        let mut readers = FxHashMap::<&Value, Vec<_>>::default();
        for steps in transactions.rev() {
            let reads = steps.iter().take_while(|(step, _)| !self.all.steps[*step as usize].is_write);
            let read = reads.map(|(step, _)| self.value(*step)).filter(|value| !value.is_nil()).last();
            readers.entry(read.unwrap_or(NIL)).or_default().push(steps);
        }
        let (mut order, mut open) = (Vec::new(), readers.remove(NIL).unwrap_or_default());
        while let Some(steps) = open.pop() {
            order.push(steps);
            open.extend(self.writes(steps).filter_map(|write| readers.remove(self.value(write))).flatten());
        }
        order.extend(readers.into_values().flatten());
        order
    }

    /// Takes the versions of a row in this order. The result is whether it is certain.
    fn order<'s>(
        &mut self,
        row: &mut Row<'h>,
        transactions: impl IntoIterator<Item = &'s [(u32, u32)]>,
        trusts_time: bool,
    ) -> bool {
        row.chain.clear();
        row.writes.clear();
        row.updates.clear();
        (row.has_repeats, row.is_ordered) = (false, true);
        transactions.into_iter().for_each(|steps| self.add_version(row, steps, trusts_time));
        row.is_ordered
    }

    /// Adds the writes among the steps of one transaction.
    fn add_version(&mut self, row: &mut Row<'h>, steps: &[(u32, u32)], trusts_time: bool) {
        let Some((first, last)) = self.writes(steps).next().zip(self.writes(steps).next_back()) else {
            return;
        };
        if !self.is_aborted[steps[0].1 as usize] {
            if let Some(&before) = row.chain.last() {
                let mut reads = steps.iter().take_while(|(step, _)| *step < first);
                let has_read = reads
                    .any(|(read, _)| !self.value(*read).is_nil() && self.value(*read) == self.value(before));
                let is_later = trusts_time || self.verb(before).max(Verb::Insert) < self.verb(first);
                row.is_ordered &= has_read || is_later && self.has_ended_before(before, first);
            }
            self.writes(steps).for_each(|write| self.positions[write as usize] = row.chain.len() as u32);
            row.chain.push(last);
        }
        for write in self.writes(steps) {
            let is_version =
                |write: u32| row.chain.get(self.positions[write as usize] as usize) == Some(&write);
            let known = row.writes.entry(self.value(write)).or_insert(write);
            if *known != write && is_version(write) {
                row.has_repeats |= is_version(*known) && !self.value(write).is_nil();
                *known = write;
            }
        }
        row.is_ordered &= !row.has_repeats;
    }

    fn report(&mut self, anomaly: Anomaly, steps: &[u32], is_certain: bool) {
        self.findings.push((Finding { anomaly, steps: steps.to_vec() }, is_certain));
    }

    /// Adds what the reads among the steps of one transaction show.
    fn add_reads(&mut self, row: &mut Row<'h>, steps: &[(u32, u32)]) {
        let own = steps[0].1;
        if self.is_aborted[own as usize] {
            return;
        }
        let update = self.writes(steps).next();
        let external =
            &steps[..steps.partition_point(|(step, _)| update.is_none_or(|update| *step < update))];
        let returned = external.iter().map(|(step, _)| *step).find(|step| !self.value(*step).is_nil());
        let (mut written, mut previous) = (None, None);
        for &(step, _) in steps {
            if self.all.steps[step as usize].is_write {
                if self.verb(step) == Verb::Insert {
                    self.check_insert(row, step, written);
                }
                written = Some(step);
                continue;
            }
            let (value, origins) = (self.value(step), &self.statements.origins);
            let is_same_statement =
                |other: &u32| origins[*other as usize].position == origins[step as usize].position;
            let differs = |other: &u32| {
                if value.is_nil() { self.matches(step, *other) } else { value != self.value(*other) }
            };
            let (source, other) = (row.writes.get(value).copied(), written.or(returned).filter(differs));
            if !value.is_nil() && (source.is_none() || !self.matches(step, step)) {
                self.report(Anomaly::GarbageRead, &[step], true);
                continue;
            }
            match (previous.replace(step).filter(is_same_statement), other) {
                (Some(twin), _) => self.report(Anomaly::IncompatibleOrder, &[step, twin], true),
                (_, Some(write)) if written.is_some() => {
                    self.report(Anomaly::MissedOwnWrite, &[step, write], true)
                }
                (_, Some(other)) => {
                    let mut steps = vec![step.max(other), step.min(other)];
                    let seen =
                        if value.is_nil() { row.writes.get(self.value(other)).copied() } else { source };
                    steps.extend(seen);
                    self.report(Anomaly::Internal, &steps, true);
                }
                _ => {}
            }
            match source.filter(|_| !value.is_nil()) {
                _ if written.is_some() => {}
                Some(write) => self.add_returned(row, step, write, update),
                None => self.add_absent(row, step, update),
            }
        }
        // An insert finds no row. Unless the row is ever deleted, that is one particular version.
        let base = update.filter(|write| self.verb(*write) <= Verb::Insert);
        let base = external.iter().map(|(step, _)| *step).find(|step| !self.is_omission(*step)).or(base);
        if let Some((base, update)) = base.zip(update).filter(|_| !row.is_ordered && !row.has_repeats) {
            let value = if base == update { NIL } else { self.value(base) };
            if self.all.is_committed(own) && !(value.is_nil() && row.writes.contains_key(value)) {
                let first = *row.updates.entry(value).or_insert(update);
                if first != update {
                    self.report(Anomaly::LostUpdate, &[base, update, first], true);
                }
            }
        }
    }

    /// An insert must not replace a row. `own` is the last write of its transaction before it.
    fn check_insert(&mut self, row: &Row<'h>, insert: u32, own: Option<u32>) {
        let other = row.chain[..self.positions[insert as usize] as usize].last().copied();
        match own.or(other).filter(|it| !self.value(*it).is_nil() && self.all.is_committed(self.owner(*it))) {
            Some(write) if own.is_some() => self.report(Anomaly::MissedOwnWrite, &[insert, write], true),
            Some(write) => self.report(Anomaly::LostUpdate, &[insert, insert, write], row.is_ordered),
            None => {}
        }
    }

    /// A read returned the value of `write`. `update` is the reader's own later write.
    fn add_returned(&mut self, row: &Row<'h>, read: u32, mut write: u32, update: Option<u32>) {
        if row.has_repeats {
            let is_source = |other: &&u32| {
                self.value(**other) == self.value(read)
                    && self.owner(**other) != self.owner(read)
                    && !self.has_ended_before(read, **other)
            };
            write = row.chain.iter().rfind(is_source).copied().unwrap_or(write);
        }
        let position = self.positions[write as usize] as usize;
        let anomaly = match row.chain.get(position) {
            _ if self.owner(write) == self.owner(read) => Anomaly::FutureRead,
            None => Anomaly::AbortedRead,
            Some(last) if *last != write => Anomaly::IntermediateRead,
            Some(_) => {
                self.has_selected |= self.verb(read) == Verb::Select;
                self.causes.push(((write, read, WR), !row.has_repeats));
                return row
                    .chain
                    .get(position + 1)
                    .into_iter()
                    .for_each(|next| self.add_missed(row, read, *next, update));
            }
        };
        self.report(anomaly, &[read, write], !row.has_repeats);
    }

    fn add_missed(&mut self, row: &Row<'h>, read: u32, write: u32, update: Option<u32>) {
        if self.owner(write) != self.owner(read) {
            self.causes.push(((read, write, RW), row.is_ordered));
            let is_later = |update: &u32| self.positions[write as usize] < self.positions[*update as usize];
            if let Some(update) = update.filter(|update| is_later(update) && !self.is_omission(read)) {
                self.report(Anomaly::LostUpdate, &[read, update, write], row.is_ordered);
            }
        }
    }

    /// A read did not return the row, so it is outside each period in which the row matched.
    fn add_absent(&mut self, row: &Row<'h>, read: u32, update: Option<u32>) {
        let visible = update.map_or(row.chain.len(), |write| self.positions[write as usize] as usize);
        let mut versions = row.chain[..visible].iter().copied();
        while let Some(entry) = versions.find(|write| self.matches(read, *write)) {
            // As in Elle, `init` is trusted to be visible everywhere.
            let is_initial = self.verb(entry) == Verb::Init && self.has_ended_before(entry, read);
            match versions.find(|write| !self.matches(read, *write)) {
                Some(exit) if is_initial => self.causes.push(((exit, read, WR), row.is_ordered)),
                Some(exit) => self.choices.push(Choice { read, entry, exit }),
                None if is_initial && self.is_omission(read) => {
                    self.report(Anomaly::AbortedRead, &[read, entry], row.is_ordered);
                }
                None => self.add_missed(row, read, entry, update),
            }
        }
    }

    /// What the history shows with these choices. With `is_guess`, the unordered rows count too.
    pub fn shown(&self, sides: &[Option<Side>], reads: Reads, is_guess: bool) -> Shown {
        let is_ordered = |choice: &Choice| self.is_ordered[self.all.steps[choice.read as usize].key as usize];
        let chosen = self
            .choices
            .iter()
            .zip(sides)
            .filter_map(|(it, side)| Some((it.cause((*side)?), is_ordered(it))));
        let causes =
            self.causes.iter().copied().chain(chosen).filter(|(_, is_certain)| is_guess || *is_certain);
        let mut shown = Shown { versions: self.positions.clone(), ..Shown::of(self.all) };
        shown.causes.reserve(self.causes.len() + sides.len());
        shown.causes.extend(causes.map(|(cause, _)| cause));
        self.commit_observed(&mut shown);
        if reads != Reads::All {
            let ends = |&(from, to, _): &Cause| (self.owner(from), self.owner(to));
            let items = shown.causes.iter().filter(|it| reads == Reads::Phantoms && !self.is_omission(it.0));
            let items: FxHashSet<(u32, u32)> = items.map(ends).collect();
            shown.causes.retain(|it| {
                it.2 != RW || reads.include(self.is_omission(it.0)) && !items.contains(&ends(it))
            });
        }
        shown.edges.extend(shown.causes.iter().map(|cause| self.edge(*cause)));
        for &(read, write, _) in shown.causes.iter().filter(|(.., kind)| *kind == RW) {
            shown.versions[read as usize] = shown.versions[read as usize].min(self.positions[write as usize]);
        }
        for (Finding { anomaly, steps }, is_certain) in &self.findings {
            let is_phantom =
                *anomaly == Anomaly::Internal && steps.iter().any(|step| self.is_omission(*step));
            if (is_guess || *is_certain)
                && reads.include(is_phantom)
                && shown.has_happened[self.owner(steps[0]) as usize]
            {
                shown.findings.add(*anomaly, steps.clone());
            }
        }
        shown
    }

    /// Commits the indeterminate transactions that committed ones depend on, and forgets the others.
    fn commit_observed(&self, shown: &mut Shown) {
        if self.all.all.iter().all(|one| one.end != End::InDoubt) {
            return;
        }
        let Shown { causes, has_happened, .. } = shown;
        let needed = causes.iter().map(|cause| self.edge(*cause));
        let needed = needed.filter(|edge| edge.kind != RW && !has_happened[edge.from as usize]);
        let mut needed: Vec<(u32, u32)> = needed.map(|edge| (edge.to, edge.from)).collect();
        needed.sort_unstable();
        let mut open: Vec<u32> =
            needed.iter().filter(|(to, _)| has_happened[*to as usize]).map(|it| it.1).collect();
        while let Some(own) = open.pop() {
            if !std::mem::replace(&mut has_happened[own as usize], true) {
                let more = &needed[needed.partition_point(|(to, _)| *to < own)..];
                open.extend(more.iter().take_while(|(to, _)| *to == own).map(|it| it.1));
            }
        }
        causes
            .retain(|&(from, to, _)| [from, to].iter().all(|step| has_happened[self.owner(*step) as usize]));
    }
}
