//! Sentences that say what a few transactions prove.

use super::Objects;
use super::cycles::{Cycle, Proof};
use super::finding::{Anomaly, Finding, Link, Refutation};
use super::graph::{EITHER, Kind, NEXT, PROCESS, REALTIME, RW, WR, WW};
use super::rows::Statements;
use super::shown::{Shown, UNPLACED};
use super::steps::{End, Step, Transactions, key_name};
use super::witness::{Dependency, Operation, Witness, name};
use elenchus_core::history::History;
use elenchus_core::sorting::OrderBy;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::verdict::{self, Exhibit};

/// Explains anomalies of one history.
pub(super) struct Explainer<'t, 'h> {
    pub history: &'h History,
    pub all: &'t Transactions<'h>,
    pub shown: &'t Shown,
    /// If the history is one of rows.
    pub rows: Option<&'t Statements>,
    pub objects: Objects,
}

/// The longest value that a sentence has whole, in characters.
const VALUE_MAX: usize = 60;
/// How many links of a cycle are explained in its sentence. The witness has all of its transactions.
const LINKS_MAX: usize = 8;
/// How many cases are explained in a sentence. The witness has all.
const CASES_MAX: usize = 4;
/// The most steps that a transaction is shown with in full, if a few of them prove an anomaly.
const STEPS_MAX: usize = 12;

impl Explainer<'_, '_> {
    pub fn class_of_finding(&self, Finding { anomaly, steps }: &Finding) -> String {
        anomaly.class(self.rows.is_some_and(|rows| {
            *anomaly == Anomaly::IncompatibleOrder
                || steps.iter().any(|step| rows.is_omission(self.all, *step))
        }))
    }

    pub fn class_of_cycle(&self, anomaly: Anomaly, cycle: &Cycle) -> String {
        anomaly.class(self.rows.is_some_and(|rows| rows.has_phantom(self, cycle)))
    }

    pub fn class_of_cases(&self, Refutation { anomaly, cases, .. }: &Refutation) -> String {
        cases
            .first()
            .map_or_else(|| anomaly.class(false), |case| self.class_of_cycle(*anomaly, &case.cycle()))
    }

    /// The position of a step among the operations of its transaction.
    pub fn position(&self, step: u32) -> usize {
        match self.rows {
            Some(rows) => rows.origins[step as usize].position as usize,
            None => step as usize - self.all.range(self.all.transaction_of(step)).start,
        }
    }

    /// The positions of a transaction's operations that are part of a finding.
    pub fn marked(&self, number: u32, finding: Option<&Finding>) -> Vec<usize> {
        let steps = finding.into_iter().flat_map(|finding| &finding.steps);
        steps
            .filter(|step| self.all.transaction_of(**step) == number)
            .map(|step| self.position(*step))
            .collect()
    }

    /// The anomaly that a few steps prove.
    pub fn finding(&self, finding: &Finding) -> verdict::Anomaly {
        let steps = &finding.steps;
        let guilty = self.all.transaction_of(steps[0]);
        let (object, key) = self.all.keys[self.all.steps[steps[0] as usize].key as usize];
        let key = object.map_or(key, |object| &self.history.keys()[object as usize]);
        let exhibit = |number: u32| self.exhibit(number, number == guilty, None, Some(finding));
        verdict::Anomaly {
            class: self.class_of_finding(finding),
            key: Some(key.to_string()),
            sentence: self.rows.map_or_else(|| self.sentence(finding), |rows| rows.sentence(self, finding)),
            operations: finding.transactions(self.all).into_iter().map(exhibit).collect(),
            context: vec![],
        }
    }

    /// The anomaly of a cycle. Its transactions are called T1, T2… in the order of the cycle.
    pub fn cycle(&self, anomaly: Anomaly, proof: &Proof, witness: &Witness) -> verdict::Anomaly {
        let numbers: Vec<u32> = proof.cycle.links.iter().map(|(number, _)| *number).collect();
        self.named(self.class_of_cycle(anomaly, &proof.cycle), &numbers, cycle_sentence(witness))
    }

    /// The anomaly of transactions that no order of their writes explains.
    pub fn cases(&self, refutation: &Refutation, witness: &Witness) -> verdict::Anomaly {
        let (count, cases) = (refutation.transactions.len(), &witness.cases);
        let mut sentence = format!("no order of their writes explains what these {count} transactions read");
        for (at, case) in cases.iter().enumerate().take(CASES_MAX) {
            let cycle = clauses(&case.dependencies).join(", and ");
            sentence += &match at {
                0 => format!(": if {}, then {cycle}", case.condition),
                _ if at + 1 < cases.len() => format!("; otherwise, if {}, then {cycle}", case.condition),
                _ => format!("; otherwise, {}, so {cycle}", case.condition),
            };
        }
        if cases.len() > CASES_MAX {
            sentence += &format!("; and so on, in {} cases (the report has all)", cases.len());
        } else if cases.is_empty() && witness.is_cycle() {
            sentence = cycle_sentence(witness);
        }
        self.named(self.class_of_cases(refutation), &refutation.transactions, sentence)
    }

    /// An anomaly whose transactions are called T1, T2… in this order.
    fn named(&self, class: String, numbers: &[u32], sentence: String) -> verdict::Anomaly {
        let exhibit = |(at, number): (usize, &u32)| self.exhibit(*number, true, Some(&name(at)), None);
        let mut operations: Vec<Exhibit> = numbers.iter().enumerate().map(exhibit).collect();
        operations.order_by_key(|exhibit| exhibit.call);
        let object = self.all.all[numbers[0] as usize].object;
        verdict::Anomaly {
            class,
            key: object.map(|object| self.history.keys()[object as usize].to_string()),
            sentence,
            operations,
            context: vec![],
        }
    }

    /// The order of two writes that a case assumes.
    pub fn assumption(&self, link: &Link, [first, second]: [String; 2]) -> String {
        let (write, _) = link.steps.expect("it is between two writes");
        format!("{first} wrote {} before {second}", self.key(write))
    }

    /// The links of a cycle, for a drawing: from, to, and how the two are related.
    pub fn links(&self, cycle: &Cycle) -> Vec<[String; 3]> {
        let count = cycle.links.len();
        let name = |at: usize| format!("T{}", at % count + 1);
        let verb = |kind: Kind| match kind {
            WW | NEXT | EITHER => "is overwritten by",
            WR => "is read by",
            RW => "missed",
            _ => "ended before",
        };
        let link = |(at, (_, kind)): (usize, (u32, Kind))| [name(at), name(at + 1), verb(kind).to_owned()];
        shown_links(cycle).into_iter().enumerate().map(link).collect()
    }

    fn exhibit(&self, number: u32, guilty: bool, name: Option<&str>, finding: Option<&Finding>) -> Exhibit {
        let transaction = &self.all.all[number as usize];
        let statement = |one: &Operation| match one.value.as_str() {
            "" => format!("{} {}", one.f, one.subject()),
            value => format!("{} {}: {value}", one.f, one.subject()),
        };
        let mut steps: Vec<String> = match self.rows {
            Some(rows) => rows.operations(self, number).iter().map(statement).collect(),
            None => self.all.range(number).map(|step| self.describe(step as u32, finding)).collect(),
        };
        // A long transaction would bury the steps that matter.
        if steps.len() > STEPS_MAX && finding.is_some() {
            let marked = self.marked(number, finding);
            (0..steps.len()).filter(|at| !marked.contains(at)).for_each(|at| steps[at] = "…".to_owned());
        }
        steps.dedup_by(|one, other| one == "…" && other == "…");
        let ended = match transaction.end {
            End::Committed => "",
            End::InDoubt => " (indeterminate)",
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
    fn describe(&self, step: u32, finding: Option<&Finding>) -> String {
        let value = self.value(step, finding);
        let step = &self.all.steps[step as usize];
        let (_, key) = self.all.keys[step.key as usize];
        match (step.is_write, self.objects) {
            (true, Objects::Lists) => format!("append {value} to {key}"),
            (true, Objects::Registers) => format!("write {value} to {key}"),
            (false, _) => format!("read {value} from {key}"),
        }
    }

    /// The value of a step. Of a long list it keeps the elements that a finding is about.
    pub fn value(&self, step: u32, finding: Option<&Finding>) -> String {
        let mut focus = Vec::new();
        if let Some(Finding { anomaly, steps }) = finding.filter(|finding| finding.steps.contains(&step)) {
            let list = self.all.list(step);
            let positions = |element| (0..list.len()).filter(move |at| &list[*at] == element).take(2);
            for other in steps.iter().filter(|other| **other != step) {
                match self.all.steps[*other as usize] {
                    Step { is_write: true, value, .. } => focus.extend(positions(value)),
                    _ => {
                        focus.push(list.iter().zip(self.all.list(*other)).take_while(|(a, b)| a == b).count())
                    }
                }
            }
            if *anomaly == Anomaly::GarbageRead {
                focus.extend(positions(self.unwritten(step)));
            }
        }
        shortened(&self.all.value(step), &focus)
    }

    pub fn key(&self, step: u32) -> String {
        key_name(self.history, self.all.keys[self.all.steps[step as usize].key as usize])
    }

    /// What a write does, as a past tense and as a participle.
    fn verbs(&self) -> (&'static str, &'static str) {
        if self.objects == Objects::Lists { ("appended", "appended") } else { ("wrote", "written") }
    }

    /// Each sentence begins with the process that is blamed.
    fn sentence(&self, finding: &Finding) -> String {
        let Finding { anomaly, steps } = finding;
        let value = |at: usize| format!("`{}`", self.value(steps[at], Some(finding)));
        let process = |at: usize| {
            format!("process {}", self.all.all[self.all.transaction_of(steps[at]) as usize].process)
        };
        let (key, (wrote, written)) = (self.key(steps[0]), self.verbs());
        let did = match self.all.steps[steps[0] as usize].is_write {
            true => format!("{} {wrote} {} to {key}", process(0), value(0)),
            false => format!("{} read {} from {key}", process(0), value(0)),
        };
        if *anomaly == Anomaly::GarbageRead {
            return format!(
                "{did}, and no transaction {wrote} `{}`",
                shortened(self.unwritten(steps[0]), &[])
            );
        }
        let (other, its) = (process(1), value(1));
        match anomaly {
            Anomaly::DuplicateElements => {
                format!("{did}, which contains {its} twice; {other} {wrote} it once")
            }
            Anomaly::CyclicVersions => {
                format!(
                    "{did} after it had read a write of {other}, whose {its} in turn depends on {}",
                    value(0)
                )
            }
            Anomaly::IncompatibleOrder if steps.len() == 3 => {
                format!("{did}, although {other} {wrote} {its} before {} in one transaction", value(2))
            }
            Anomaly::IncompatibleOrder => {
                format!("{did} and {other} read {its}: neither is a prefix of the other")
            }
            Anomaly::AbortedRead if self.ended_before(steps[0], steps[1]) => {
                format!(
                    "{did}, although {other} {wrote} {its} only afterwards, in a transaction that aborted"
                )
            }
            Anomaly::AbortedRead => {
                format!("{did}, although {other} had {written} {its} in a transaction that aborted")
            }
            Anomaly::IntermediateRead => {
                format!("{did}, although {other} wrote more to it in the transaction that {wrote} {its}")
            }
            Anomaly::DirtyUpdate => format!(
                "{did} after {its}, which {other} had {written} in a transaction that aborted; {} read both",
                process(2)
            ),
            Anomaly::FutureRead => format!("{did} before it {wrote} {its} in the same transaction"),
            Anomaly::Internal if steps.len() == 3 => format!(
                "{did}, in which {} of {} follows {its}, although the same transaction had {written} {its} before \
                 this read: its own appends must be last",
                value(2),
                process(2)
            ),
            Anomaly::Internal => {
                format!("{did} after it had read {its} in the same transaction: a non-repeatable read")
            }
            Anomaly::MissedOwnWrite => {
                format!("{did}, although it had {written} {its} earlier in the same transaction")
            }
            Anomaly::FracturedRead => {
                format!(
                    "{did} and missed {its}, although it saw another write from the same transaction of \
                     {other}"
                )
            }
            Anomaly::CausalViolation => {
                format!("{did} and missed {its}, although that write by {other} causally precedes the read")
            }
            Anomaly::LostUpdate => {
                format!("{did} and {wrote} {its}, and missed {}, which {} {wrote}", value(2), process(2))
            }
            Anomaly::GarbageRead | Anomaly::Cycle(..) => unreachable!("these have no second step"),
        }
    }

    /// The value of a read, or the first element of its list, that no transaction wrote.
    fn unwritten(&self, read: u32) -> &Value {
        let Step { key, value, .. } = self.all.steps[read as usize];
        let writes = self.all.steps.iter().filter(|step| step.is_write && step.key == key);
        let written: std::collections::HashSet<&Value> = writes.map(|step| step.value).collect();
        let element = self.all.list(read).iter().find(|element| !written.contains(element));
        element.filter(|_| self.objects == Objects::Lists).unwrap_or(value)
    }

    /// The steps of two transactions on one key that best show an edge of this kind.
    pub fn cause(&self, a: u32, b: u32, kind: Kind) -> Option<(u32, u32)> {
        if let Some(rows) = self.rows {
            return rows.cause(self, a, b, kind);
        }
        let (steps, version) = (&self.all.steps, |step: usize| self.shown.versions[step]);
        let has_read = |transaction: u32, other: usize| {
            let Step { key, value, .. } = steps[other];
            let is_same = |step: &Step<'_>| !step.is_write && step.key == key && step.value == value;
            self.all.is_committed(transaction) && self.all.steps_of(transaction).iter().any(is_same)
        };
        let is_register = self.objects == Objects::Registers;
        // Known positions are the best evidence. Where the order is open, a read that precedes a write is next.
        let rank = |one: usize, other: usize| {
            let (first, second) = (version(one), version(other));
            match (kind, steps[one].is_write, steps[other].is_write) {
                (WW, true, true) if first < second => Some(u32::from(second == UNPLACED)),
                (WW, true, true) if is_register && has_read(b, one) => Some(2),
                (EITHER, true, true) if first == UNPLACED && second == UNPLACED => Some(0),
                (WR, true, false) if is_register => (steps[one].value == steps[other].value).then_some(0),
                (WR, true, false) if first < second && second != UNPLACED => Some(second - first),
                (RW | NEXT, false, true) if first <= second && first != UNPLACED => Some(0),
                (RW | NEXT, false, true) if is_register && first == UNPLACED => {
                    let rank = if has_read(b, one) { 1 } else { 2 + u32::from(has_read(a, other)) };
                    (steps[one].value != steps[other].value).then_some(rank)
                }
                _ => None,
            }
        };
        let writes = |key: u32| self.all.steps_of(a).iter().any(|step| step.is_write && step.key == key);
        let pairs = self.all.range(a).flat_map(|one| self.all.range(b).map(move |other| (one, other)));
        let pairs = pairs.filter(|(one, other)| steps[*one].key == steps[*other].key);
        let pairs = pairs.filter(|(one, _)| kind != NEXT || writes(steps[*one].key));
        let best = pairs.filter_map(|(one, other)| Some((rank(one, other)?, one, other))).min();
        best.map(|(_, one, other)| (one as u32, other as u32))
    }

    /// Why a transaction must precede another one. `cause` has the steps that show it.
    pub fn reason(
        &self,
        (a, first): (u32, &str),
        (b, second): (u32, &str),
        kind: Kind,
        cause: Option<(u32, u32)>,
    ) -> String {
        match kind {
            PROCESS => return format!("{first} ended before {second} began in the same process"),
            REALTIME => return self.earlier((a, first), (b, second)),
            _ => {}
        }
        let Some((one, other)) = cause else { return "of what they read and wrote".into() };
        if let Some(rows) = self.rows {
            return rows.reason(self, [first, second], kind, [one, other]);
        }
        let (key, (wrote, written)) = (self.key(one), self.verbs());
        let is_unread = self.objects == Objects::Lists && self.shown.versions[other as usize] == UNPLACED;
        let proof =
            (kind == WW && is_unread).then(|| self.read_between(one, other)).flatten().unwrap_or_default();
        let [one, other] = [one, other].map(|step| format!("`{}`", self.value(step, None)));
        match kind {
            WW => format!("{second} {wrote} {other} to {key} after {first}'s {one}{proof}"),
            WR => format!("{second} read {one} from {key}, which {first} had {written}"),
            RW => format!("{first} read {one} from {key} and missed {other}, which {second} {wrote}"),
            NEXT => format!(
                "{first} updated {key} from {one}, so {second}'s {other} comes later unless an update was \
                 lost"
            ),
            _ => format!("they {wrote} {one} and {other} to {key}, assumed to be in this order"),
        }
    }

    /// A clause with a read that has one append and lacks another, which therefore came later.
    fn read_between(&self, append: u32, later: u32) -> Option<String> {
        let (all, Step { key, value, .. }) = (self.all, self.all.steps[append as usize]);
        let has_seen = |read: &u32| {
            let step = &all.steps[*read as usize];
            !step.is_write
                && step.key == key
                && all.list(*read).contains(value)
                && !all.list(*read).contains(all.steps[later as usize].value)
                && all.is_committed(all.transaction_of(*read))
        };
        let read = (append..all.steps.len() as u32).chain((0..append).rev()).find(has_seen)?;
        let process = all.all[all.transaction_of(read) as usize].process;
        let has_later = |read: u32| {
            let step = &all.steps[read as usize];
            !step.is_write
                && step.key == key
                && all.is_committed(all.transaction_of(read))
                && all.list(read).contains(all.steps[later as usize].value)
        };
        let is_lost = self.ended_before(later, append) && !(0..all.steps.len() as u32).any(has_later);
        let [read, later] = [read, later].map(|step| self.value(step, None));
        let loss =
            if is_lost { ", which was acknowledged and never read, so it seems to be lost" } else { "" };
        Some(format!(" (process {process} read `{read}`, without `{later}`{loss})"))
    }

    /// Whether the transaction of one step had committed before that of another began.
    fn ended_before(&self, step: u32, other: u32) -> bool {
        let [first, second] = [step, other].map(|step| self.all.transaction_of(step));
        self.all.is_timed
            && self.all.is_committed(first)
            && self.all.all[first as usize].done < self.all.all[second as usize].call
    }

    fn earlier(&self, (a, first): (u32, &str), (b, second): (u32, &str)) -> String {
        let [a, b] = [a, b].map(|number| &self.all.all[number as usize]);
        let (ended, began): (Time, Time) = (self.history.time(a.done), self.history.time(b.call));
        match self.history.bears_times() {
            true => {
                format!("{first} ended {} before {second} began", crate::exhibits::span(began.since(ended)))
            }
            false => format!("{first} ended before {second} began"),
        }
    }
}

/// Why each transaction of a cycle precedes the next.
fn clauses(cycle: &[Dependency]) -> Vec<String> {
    let precedes =
        |one: &Dependency| format!("{} precedes {}", name(one.from.transaction), name(one.to.transaction));
    let mut clauses: Vec<String> = cycle
        .iter()
        .take(LINKS_MAX)
        .map(|one| format!("{}, because {}", precedes(one), one.reason))
        .collect();
    clauses.extend(
        cycle.iter().skip(LINKS_MAX).next_back().map(|last| format!("and so on, until {}", precedes(last))),
    );
    clauses
}

fn cycle_sentence(witness: &Witness) -> String {
    let mut clauses = clauses(&witness.dependencies);
    clauses.extend(witness.caveat.clone());
    let clauses = clauses.join("; ");
    match witness.dependencies.len() {
        2 => format!("two transactions would each have to precede the other: {clauses}"),
        count => format!("{count} transactions form a cycle in which each must precede the next: {clauses}"),
    }
}

/// The links of a cycle as they are explained. [`NEXT`] stands for an overwritten write, or else an overwritten read.
/// A cycle without any other overwritten read is named after the second case, so one link shows that.
pub(super) fn shown_links(cycle: &Cycle) -> Vec<(u32, Kind)> {
    let mut links = cycle.links.clone();
    if let Some(link) = links.iter_mut().find(|(_, kind)| *kind == NEXT).filter(|_| !cycle.has(RW)) {
        link.1 = RW;
    }
    links
}

/// A value as text. A long list keeps its ends, and the elements at and beside the positions of `focus`.
pub(super) fn shortened(value: &Value, focus: &[usize]) -> String {
    let text = value.to_string();
    let Some((end, _)) = text.char_indices().nth(VALUE_MAX) else { return text };
    let Some(items) = value.as_items() else { return format!("{}…", &text[..end]) };
    let is_shown =
        |at: usize| at == 0 || at + 3 >= items.len() || focus.iter().any(|near| near.abs_diff(at) <= 1);
    let item = |(at, item)| if is_shown(at) { shortened(item, &[]) } else { "…".to_owned() };
    let mut items: Vec<String> = items.iter().enumerate().map(item).collect();
    items.dedup_by(|one, other| one == "…" && other == "…");
    format!("[{}]", items.join(" "))
}
