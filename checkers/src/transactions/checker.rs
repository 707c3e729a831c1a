//! The checker of isolation levels, and its verdict.

use super::cycles::Order;
use super::examined::{self, EDGES_MAX, Effort, Examined};
use super::examples::Examples;
use super::explain::Explainer;
use super::finding::Anomaly;
use super::levels::{LEVELS, Level, named};
use super::rows::{self, Statements};
use super::steps::{APPEND, End, Transactions, WRITE, key_name};
use super::witness;
use super::{lists, registers};
use crate::anomaly_names::anomaly_name;
use crate::exhibits::count;
use crate::models::initial_values::InitialValues;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::figure::{self, LevelStatus};
use elenchus_core::history::{History, Malformed};
use elenchus_core::sorting::CollectMap;
use elenchus_core::value::Value;
use elenchus_core::verdict::{self, Validity, Verdict};
use serde_json::json;
use std::collections::BTreeMap;

/// What transactions read and write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Objects {
    /// Lists, to which they append.
    Lists,
    /// Registers.
    Registers,
}

/// Checks whether transactions were as isolated as these levels promise.
#[derive(Clone, Debug)]
pub struct Isolation {
    objects: Objects,
    /// Whether the registers are rows, which predicates read.
    has_rows: bool,
    levels: Vec<&'static Level>,
    /// Whether the levels are promised. Otherwise an anomaly that some level allows accuses no system.
    is_promised: bool,
    /// Whether the history is that of a trial, which must show something.
    is_trial: bool,
    /// The initial value of all registers, or a map with that of each.
    initial: Value,
    /// `EDGES_MAX`, except in tests of that limit.
    pub(super) edges_max: usize,
    /// `SURVEYED_STEPS_MAX`, except in trials, whose reports show all levels, and in tests.
    pub(super) surveyed_steps_max: usize,
}

/// The name of the checker.
pub const NAME: &str = "isolation";

impl Isolation {
    /// A checker for transactions on these objects, under these levels.
    pub fn new(objects: Objects, levels: Vec<&'static Level>) -> Isolation {
        Isolation {
            objects,
            levels,
            has_rows: false,
            is_promised: true,
            is_trial: false,
            initial: Value::Nil,
            edges_max: EDGES_MAX,
            surveyed_steps_max: registers::SURVEYED_STEPS_MAX,
        }
    }

    /// A checker for transactions whose level is not known. Anomalies that no level allows are violations; others make the
    /// verdict `unknown`, with the levels that are possible.
    pub fn unnamed(objects: Objects) -> Isolation {
        let strongest = named("strict-serializable").expect("it is a level");
        Isolation { is_promised: false, ..Isolation::new(objects, vec![strongest]) }
    }

    /// The same for the history of a trial, which is `unknown` if no transaction read what another one wrote.
    pub fn of_trial(self) -> Isolation {
        Isolation { is_trial: true, surveyed_steps_max: usize::MAX, ..self }
    }

    /// The same for rows that are inserted, updated, deleted and read by predicates.
    pub fn of_rows(self) -> Isolation {
        Isolation { objects: Objects::Registers, has_rows: true, ..self }
    }

    /// The same for registers that start with a value: one for all keys, or a map from keys to their values, in which
    /// a missing key means nil. Lists must start empty. An error says what was expected.
    pub fn starting_as(self, initial: Option<&Value>) -> Result<Isolation, String> {
        let initial = initial.cloned().unwrap_or(Value::Nil);
        if self.has_rows && !initial.is_nil() {
            return Err("rows start absent; begin the history with an `init` operation that has them".into());
        }
        let is_empty = |list: &Value| list.is_nil() || list.as_items().is_some_and(<[Value]>::is_empty);
        let are_empty = match &initial {
            Value::Map(pairs) => pairs.iter().all(|(_, list)| is_empty(list)),
            list => is_empty(list),
        };
        if self.objects == Objects::Lists && !are_empty {
            return Err(format!(
                "lists must start empty, not as {initial}; begin the history with a transaction that \
                 appends the initial elements"
            ));
        }
        Ok(Isolation { initial, ..self })
    }

    fn examine(
        &self,
        history: &History,
        all: &Transactions<'_>,
        rows: Option<&Statements>,
        budget: &Budget,
    ) -> Examined {
        let Isolation { edges_max, surveyed_steps_max, .. } = *self;
        let effort = Effort { levels: &self.levels, budget, edges_max, surveyed_steps_max };
        if let Some(statements) = rows {
            return rows::examine(all, statements, &effort);
        }
        match self.objects {
            Objects::Lists => {
                let mut examined = examined::examine(all, lists::examine(all), &effort);
                if examined.shown.has_read_retry {
                    examined.excuse_dirty_reads();
                }
                examined
            }
            Objects::Registers => {
                let given = (!self.initial.is_nil()).then(|| InitialValues::of_steps(&self.initial, history));
                let initial = given.map(|values| values.by_key).unwrap_or_default();
                registers::examine(all, &initial, &effort)
            }
        }
    }

    /// The result for a history with an anomaly that a requested level excludes.
    fn violation(
        &self,
        all: &Transactions<'_>,
        examined: &Examined,
        anomaly: &verdict::Anomaly,
    ) -> (Validity, String) {
        let (out, possible) = (examined.weakest_ruled_out(), examined.strongest_holding());
        let broken = self.levels.iter().filter(|level| examined.is_ruled_out(level));
        let broken = broken.map(|level| level.name).collect::<Vec<_>>().join(" and not ");
        let is_any_left = LEVELS.iter().any(|level| !examined.is_ruled_out(level));
        let survey = survey(&names(out), &names(possible.clone()), is_any_left);
        let mut why = format!("{}; so the history is not {broken}{survey}", anomaly.sentence);
        // In SQL this name means another level in some databases.
        if broken == "repeatable-read" && possible.contains(&"strong-snapshot-isolation") {
            why.push_str("; PostgreSQL's REPEATABLE READ is `snapshot-isolation`");
        }
        let allows_lost_updates = |level: &&Level| level.is_internal && !level.keeps_updates;
        if anomaly.class == Anomaly::IncompatibleOrder.name() && self.levels.iter().all(allows_lost_updates) {
            why.push_str("; if the system merges concurrent appends by design, test it with registers");
        }
        let may_be_initial =
            self.objects == Objects::Registers && !self.has_rows && !self.is_trial && self.initial.is_nil();
        // The formats without times define the initial value.
        if may_be_initial && all.is_timed && anomaly.class == Anomaly::GarbageRead.name() {
            why.push_str("; if the registers start with a value, pass it with --initial");
        }
        if self.is_promised || !is_any_left {
            return (Validity::Invalid, why);
        }
        let name = anomaly_name(&anomaly.class);
        (
            Validity::Unknown,
            format!("{name}: {why}; specify the guaranteed isolation level with --consistency"),
        )
    }

    /// Whether the transactions could have shown an anomaly.
    fn is_checked(&self, all: &Transactions<'_>, examined: &Examined) -> bool {
        vacuous(all).is_none() && (examined.has_read || !self.is_trial)
    }

    fn statuses(&self, all: &Transactions<'_>, examined: &Examined) -> BTreeMap<String, LevelStatus> {
        let is_checked = self.is_checked(all, examined);
        let status =
            |level: &Level| match (examined.is_ruled_out(level), is_checked && examined.is_holding(level)) {
                (true, _) => LevelStatus::Violated,
                (false, true) => LevelStatus::Holds,
                (false, false) => LevelStatus::NotChecked,
            };
        LEVELS.iter().map(|level| (level.name.to_owned(), status(level))).collect_map()
    }

    /// The result for a history without such an anomaly. `counts` says how much was examined.
    fn no_violation(&self, examined: &Examined, counts: &str) -> (Validity, String) {
        if let Some(level) = self.levels.iter().find(|level| !examined.holds.contains(level)) {
            let why =
                format!("{counts}: {} is undecided, because {}", level.name, examined.why_undecided(level));
            return (Validity::Unknown, why);
        }
        let (unread, sought) = match self.has_rows {
            true => ("no predicate read returned another transaction's write", "forbidden item or predicate"),
            false => ("no transaction read another's write", "item-level"),
        };
        if self.is_trial && !examined.has_read {
            let why = format!("{counts}: {unread}, so nothing was checked");
            return (Validity::Unknown, why);
        }
        let beyond = match examined.weakest_ruled_out() {
            out if out.is_empty() => String::new(),
            out => format!("; ruled out: {} and all stronger levels", out.join(", ")),
        };
        let names = self.levels.iter().map(|level| level.name).collect::<Vec<_>>().join(", ");
        let read = if examined.has_read { String::new() } else { format!(", but {unread}") };
        let mut graphs = examined.graphs(&[]).into_iter();
        let interleaved = match graphs
            .any(|(_, it)| it.shown.findings.0.contains_key(&Anomaly::MissedOwnWrite))
        {
            true => {
                "; warning: a transaction did not read its own write, so concurrent writes may have interleaved \
                 (P0), which only read-committed and stronger levels report"
            }
            false => "",
        };
        (Validity::Valid, format!("{names}: no {sought} anomalies in {counts}{read}{beyond}{interleaved}"))
    }
}

fn names(levels: Vec<&str>) -> Vec<String> {
    levels.into_iter().map(str::to_owned).collect()
}

/// The part of a violation's reason that says which levels are ruled out, and which are not.
fn survey(ruled_out: &[String], possible: &[String], is_any_left: bool) -> String {
    let still = match (possible.is_empty(), is_any_left) {
        (false, _) => format!("still possible: {}", possible.join(", ")),
        (true, false) => "no level is still possible".to_owned(),
        (true, true) => "the others are undecided".to_owned(),
    };
    format!(" (ruled out: {} and all stronger levels; {still})", ruled_out.join(", "))
}

/// That part of a stored verdict's reason, from its figures.
pub fn survey_in(verdict: &Verdict) -> Option<String> {
    // The verdicts of the first releases lack this figure.
    let statuses = figure::LEVELS.of(verdict).unwrap_or_default();
    let is_any_left = statuses.values().any(|status| *status != LevelStatus::Violated);
    Some(survey(&figure::RULED_OUT.of(verdict)?, &figure::POSSIBLE.of(verdict)?, is_any_left))
}

/// Why the transactions cannot show an anomaly at all, if so.
fn vacuous(all: &Transactions<'_>) -> Option<&'static str> {
    let mut committed = (0..all.all.len() as u32).filter(|number| all.is_committed(*number)).peekable();
    if all.all.is_empty() {
        Some("the history has no transactions")
    } else if committed.peek().is_none() {
        Some("no transaction succeeded, so nothing was checked")
    } else if committed.flat_map(|number| all.steps_of(number)).all(|step| step.is_write) {
        Some("no successful transaction read a key, so nothing was checked")
    } else {
        None
    }
}

/// The number of transactions that did not fail, and of their keys.
fn examined_counts(all: &Transactions<'_>) -> (usize, usize) {
    let examined = (0..).zip(&all.all).filter(|(_, one)| one.end != End::Aborted).map(|(number, _)| number);
    let mut is_used = vec![false; all.keys.len()];
    examined
        .clone()
        .flat_map(|number| all.steps_of(number))
        .for_each(|step| is_used[step.key as usize] = true);
    (examined.count(), is_used.into_iter().filter(|is_used| *is_used).count())
}

impl Checker for Isolation {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        if !self.is_promised && history.is_untimed() && self.levels[0].order == Order::RealTime {
            let levels = vec![named("strong-session-serializable").expect("it is a level")];
            return Isolation { levels, ..self.clone() }.check(history, budget);
        }
        let write = if self.objects == Objects::Lists { APPEND } else { WRITE };
        let (all, rows) = match self.has_rows {
            true => Statements::of(history).map(|(all, statements)| (all, Some(statements)))?,
            false => (Transactions::of(history, write)?, None),
        };
        let (transactions, keys) = examined_counts(&all);
        let examined = self.examine(history, &all, rows.as_ref(), budget);
        let mut examples = Examples::default();
        for (violated, graph) in examined.graphs(&self.levels) {
            let explainer = Explainer {
                history,
                all: &all,
                shown: &graph.shown,
                rows: rows.as_ref(),
                objects: self.objects,
            };
            examples.add(&explainer, graph, &violated);
        }
        let Examples { anomalies, witnesses, cycles, class_counts, cycle_counts } = examples;
        let counts = [count(transactions, "transaction"), count(keys, "key")].join(" on ");
        let (mut validity, mut why) = match (anomalies.first(), vacuous(&all)) {
            (Some(anomaly), _) => self.violation(&all, &examined, anomaly),
            (None, Some(why)) => (Validity::Unknown, why.to_owned()),
            (None, None) => self.no_violation(&examined, &counts),
        };
        if let Some(step) = examined.shown.repeated.first() {
            let step = &all.steps[*step as usize];
            let repeated = format!(
                "{} could not be checked, because an appended value repeats an earlier write (such as {} to {}); \
                 every append needs a unique value",
                count(examined.shown.repeated.len(), "key"),
                step.value,
                key_name(history, all.keys[step.key as usize])
            );
            // What was not examined is not valid.
            why = match validity {
                Validity::Valid => repeated,
                _ => format!("{why}; {repeated}"),
            };
            validity = validity.max(Validity::Unknown);
        }
        let requested = self.levels.iter().filter(|_| self.is_promised).map(|level| level.name);
        let possible = if vacuous(&all).is_some() { Vec::new() } else { examined.strongest_holding() };
        let mut verdict = Verdict::new(NAME, validity, why)
            .with(figure::CYCLES, cycles.into())
            .with_figure("transactions", transactions)
            .with_figure("keys", keys)
            .with(figure::ANOMALIES, class_counts)
            .with(figure::CYCLE_COUNTS, cycle_counts)
            .with(figure::RULED_OUT, names(examined.weakest_ruled_out()))
            .with(figure::POSSIBLE, names(possible))
            .with(figure::REQUESTED_LEVELS, names(requested.collect()))
            .with(figure::LEVELS, self.statuses(&all, &examined))
            .with_figure(witness::FIGURE, json!(witnesses));
        if validity == Validity::Unknown
            && anomalies.is_empty()
            && !all.all.is_empty()
            && !self.is_checked(&all, &examined)
        {
            verdict = verdict.with(figure::REASON, figure::Reason::NothingChecked);
        }
        verdict.figures.extend(self.has_rows.then(|| ("predicates".into(), true.into())));
        verdict.class = anomalies.first().map(|anomaly| anomaly.class.clone());
        verdict.anomalies = anomalies;
        Ok(verdict)
    }
}
