//! The checker of levels of isolation, and its verdict.

use super::cycles::{self, Cycle, CycleKind, Order};
use super::explain::Explainer;
use super::finding::Anomaly;
use super::graph::{Graph, WR};
use super::levels::{Excluded, LEVELS, Level, named};
use super::lists::{self, Shown};
use super::registers::{self, Registers};
use super::steps::{APPEND, Transactions, WRITE};
use super::{orders, serial, time, visibility};
use crate::anomaly_names::anomaly_name;
use crate::exhibits::count;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::history::{History, Malformed};
use elenchus_core::small::{OrderByKey, SmallSet, json_object};
use elenchus_core::verdict::{Validity, Verdict};
use serde_json::json;
use std::collections::BTreeSet;

/// What transactions read and write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Objects {
    /// Lists, to which they append.
    Lists,
    /// Registers.
    Registers,
}

/// Judges whether transactions were as isolated as these levels promise.
#[derive(Clone, Debug)]
pub struct Isolation {
    objects: Objects,
    levels: Vec<&'static Level>,
    /// Whether the levels are promised. Otherwise an anomaly that some level allows accuses no system.
    is_promised: bool,
    /// Whether the history is that of a trial, which must show something.
    is_trial: bool,
}

const NAME: &str = "isolation";
/// How many anomalies are explained.
const ANOMALIES_MAX: usize = 8;

/// What a history shows about the isolation of its transactions.
pub(super) struct Examined {
    /// The anomalies that were found.
    pub anomalies: BTreeSet<Anomaly>,
    /// For which orders it is not known whether there is a cycle with one overwritten read.
    pub open: Vec<Order>,
    pub shown: Shown,
    cycles: Vec<(Anomaly, Cycle)>,
    /// Whether a transaction read what another one wrote.
    has_read: bool,
    /// The transactions that lie on cycles, in ascending order.
    tangled: Vec<u32>,
}

/// The order between transactions that these edges prove, with that of time.
fn graph(all: &Transactions<'_>, shown: &Shown) -> Graph {
    let mut edges = shown.edges.clone();
    let nodes = time::connect(all, &mut edges);
    Graph::new(all.all.len() as u32, nodes, &edges)
}

/// Finds the anomalies of a history, from what its lists or registers show.
pub(super) fn examine(all: &Transactions<'_>, mut shown: Shown) -> Examined {
    let mut edges = std::mem::take(&mut shown.edges);
    let has_read = edges.iter().any(|edge| edge.kind == WR);
    let nodes = time::connect(all, &mut edges);
    let graph = Graph::new(all.all.len() as u32, nodes, &edges);
    let tangles = cycles::tangles(&graph, &shown.unordered);
    let mut tangled: Vec<u32> = tangles.iter().flat_map(cycles::Tangle::transactions).copied().collect();
    tangled.sort_unstable();
    let (mut found, mut open): (Vec<(Anomaly, Cycle)>, Vec<Order>) = (Vec::new(), Vec::new());
    if !tangles.is_empty() {
        let mut known: Option<CycleKind> = None;
        for order in [Order::None, Order::Process, Order::RealTime] {
            let worst = cycles::worst(&tangles, order, known);
            if worst.is_single_open {
                open.push(order);
            }
            if let Some((kind, cycle)) = worst.cycle {
                known = Some(kind);
                found.push((Anomaly::Cycle(kind, order), cycle));
            }
            let has_any =
                found.iter().any(|(anomaly, _)| matches!(anomaly, Anomaly::Cycle(CycleKind::Any, _)));
            if known.is_some() && !has_any {
                let adjacent = cycles::adjacent(&tangles, order);
                found.extend(adjacent.map(|cycle| (Anomaly::Cycle(CycleKind::Any, order), cycle)));
            }
        }
        visibility::check(all, &mut shown, &edges);
    }
    let counted = shown.findings.counts.keys().copied();
    let anomalies = counted.chain(found.iter().map(|(anomaly, _)| *anomaly)).collect();
    Examined { anomalies, open, shown, cycles: found, has_read, tangled }
}

impl Isolation {
    /// A checker for transactions on these objects, under these levels.
    pub fn new(objects: Objects, levels: Vec<&'static Level>) -> Isolation {
        Isolation { objects, levels, is_promised: true, is_trial: false }
    }

    /// A checker for transactions whose level is not known. Anomalies that no level allows are violations; others make the
    /// verdict `unknown`, with the levels that are possible.
    pub fn unnamed(objects: Objects) -> Isolation {
        let strongest = named("strict-serializable").expect("it is a level");
        Isolation { objects, levels: vec![strongest], is_promised: false, is_trial: false }
    }

    /// The same for the history of a trial, which is `unknown` if no transaction read what another one wrote.
    pub fn of_trial(self) -> Isolation {
        Isolation { is_trial: true, ..self }
    }

    /// Examines a history. The second result is the number of transactions whose order could not be decided.
    fn examine(&self, all: &Transactions<'_>) -> (Examined, usize) {
        if self.objects == Objects::Lists {
            return (examine(all, lists::examine(all)), 0);
        }
        let Registers { shown, open } = registers::examine(all);
        if open.is_empty() {
            return (examine(all, shown), 0);
        }
        let proven = examine(all, shown.clone());
        if proven.anomalies.iter().any(|anomaly| self.excludes(*anomaly)) {
            return (proven, 0);
        }
        // An order of the open versions without a violation is enough. One that follows a serial execution suits all
        // levels, one that respects the known edges at least the weak ones.
        let order = self.levels.iter().map(|level| level.order).max().unwrap_or(Order::None);
        let strongest = self.levels.iter().map(|level| level.cycles).max().unwrap_or(Excluded::Any);
        let graph = graph(all, &shown);
        let serial = || serial::places(&graph, cycles::allowed(Excluded::Any, order), &open);
        let timely = || {
            let mut likely = shown.clone();
            open.iter().for_each(|key| likely.edges.extend(key.likely(all)));
            let graph = self::graph(all, &likely);
            serial::places(&graph, cycles::allowed(Excluded::Any, Order::RealTime), &open)
        };
        let known = || Some(cycles::topological_order(&graph, cycles::allowed(strongest, order)));
        let mut tangled = Vec::new();
        for places in [&timely as &dyn Fn() -> Option<Vec<u32>>, &serial, &known] {
            let Some(places) = places() else { continue };
            let mut settled = shown.clone();
            open.iter().for_each(|key| key.settle_by(&places, all, &mut settled));
            let settled = examine(all, settled);
            if !settled.anomalies.iter().any(|anomaly| self.excludes(*anomaly)) {
                return (proven, 0);
            }
            tangled = settled.tangled;
        }
        let mut proven = proven;
        let mut edges = shown.edges;
        time::connect(all, &mut edges);
        for level in &self.levels {
            if let Some((anomaly, cycle)) = orders::contradiction(&graph, &edges, level, &open, &tangled)
                && level.excludes(anomaly)
            {
                proven.anomalies.insert(anomaly);
                proven.cycles.push((anomaly, cycle));
                return (proven, 0);
            }
        }
        (proven, tangled.len())
    }

    fn names(&self) -> String {
        self.levels.iter().map(|level| level.name).collect::<Vec<_>>().join(", ")
    }

    fn excludes(&self, anomaly: Anomaly) -> bool {
        self.levels.iter().any(|level| level.excludes(anomaly))
    }
}

impl Examined {
    fn is_ruled_out(&self, level: &Level) -> bool {
        self.anomalies.iter().any(|anomaly| level.excludes(*anomaly))
    }

    /// The weakest levels that the history rules out, and the strongest that it does not.
    fn boundary(&self) -> (Vec<&'static str>, Vec<&'static str>) {
        let (out, left): (Vec<&Level>, Vec<&Level>) =
            LEVELS.iter().partition(|level| self.is_ruled_out(level));
        let name = |level: &&Level| level.name;
        let weaker =
            |level: &&&Level| !out.iter().any(|other| other.name != level.name && level.implies(other));
        let stronger =
            |level: &&&Level| !left.iter().any(|other| other.name != level.name && other.implies(level));
        (out.iter().filter(weaker).map(name).collect(), left.iter().filter(stronger).map(name).collect())
    }
}

impl Checker for Isolation {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let write = if self.objects == Objects::Lists { APPEND } else { WRITE };
        let all = Transactions::of(history, write)?;
        if all.all.is_empty() {
            return Ok(Verdict::new(NAME, Validity::Unknown, "the history has no transaction"));
        }
        let (examined, undecided) = self.examine(&all);
        let (wrote, written) =
            if self.objects == Objects::Lists { ("appended", "appended") } else { ("wrote", "written") };
        let explainer = Explainer { history, all: &all, versions: &examined.shown.versions, wrote, written };
        let (out, left) = examined.boundary();
        let mut anomalies: Vec<(Anomaly, elenchus_core::verdict::Anomaly)> = Vec::new();
        let excluded = |anomaly: Anomaly| self.excludes(anomaly);
        for (anomaly, cycle) in examined.cycles.iter().filter(|(anomaly, _)| excluded(*anomaly)) {
            anomalies.push((*anomaly, explainer.cycle(*anomaly, cycle)));
        }
        for finding in examined.shown.findings.first.iter().filter(|finding| excluded(finding.anomaly)) {
            anomalies.push((finding.anomaly, explainer.finding(finding)));
        }
        // One of each kind comes first, the worst kind before the others.
        let mut seen = SmallSet::new();
        anomalies.order_by_key(|(anomaly, _)| *anomaly);
        let (first, more): (Vec<_>, Vec<_>) =
            anomalies.into_iter().partition(|(anomaly, _)| seen.insert(*anomaly));
        let anomalies: Vec<_> =
            first.into_iter().chain(more).map(|(_, shown)| shown).take(ANOMALIES_MAX).collect();

        let counts = [count(all.all.len(), "transaction"), count(all.keys.len(), "key")].join(" on ");
        let asked_open = examined.open.iter().any(|order| {
            self.levels.iter().any(|level| level.order >= *order && level.cycles >= Excluded::Single)
        });
        let (validity, mut why) = match anomalies.first() {
            Some(anomaly) => {
                let possible = if left.is_empty() { "no level".to_owned() } else { left.join(", ") };
                let broken = self.levels.iter().filter(|level| examined.is_ruled_out(level));
                let broken = broken.map(|level| level.name).collect::<Vec<_>>().join(" and not ");
                let mut limits = format!(
                    "so the history is not {broken} (ruled out: {} and all stronger levels; still possible: {possible})",
                    out.join(", ")
                );
                // In SQL this name means another level in some databases.
                if broken == "repeatable-read" && left.contains(&"strong-snapshot-isolation") {
                    limits.push_str("; the REPEATABLE READ of PostgreSQL is `snapshot-isolation`");
                }
                match self.is_promised || left.is_empty() {
                    true => (Validity::Invalid, format!("{}; {limits}", anomaly.sentence)),
                    false => {
                        let name = anomaly_name(&anomaly.class);
                        let advice = "name the promised level with --consistency";
                        (Validity::Unknown, format!("{name}: {}; {limits}; {advice}", anomaly.sentence))
                    }
                }
            }
            None if undecided > 0 => {
                let why = format!(
                    "{counts}: no order of the versions was found that fits {}, nor a proof that there is none ({undecided} transactions \
                     depend on each other)",
                    self.names()
                );
                (Validity::Unknown, why)
            }
            None if asked_open => {
                let why = format!("{counts}: the search for cycles with one overwritten read was given up");
                (Validity::Unknown, why)
            }
            None if self.is_trial && !examined.has_read => {
                let why = format!("{counts}: none read what another one wrote, so that nothing was examined");
                (Validity::Unknown, why)
            }
            None => {
                let beyond = if out.is_empty() {
                    String::new()
                } else {
                    format!("; stronger levels are ruled out, from {} on", out.join(" and "))
                };
                let read = if examined.has_read { "" } else { ", but none read what another one wrote" };
                (
                    Validity::Valid,
                    format!("{}: no anomaly between the items of {counts}{read}{beyond}", self.names()),
                )
            }
        };
        let mut validity = validity;
        if let Some(step) = examined.shown.repeated.first() {
            // What was not examined is not valid.
            if validity == Validity::Valid {
                validity = Validity::Unknown;
            }
            let step = &all.steps[*step as usize];
            let repeated = format!(
                "{} could not be examined, because a value was written twice to it (such as {} to {}); each write needs its \
                 own value",
                count(examined.shown.repeated.len(), "key"),
                step.value,
                all.keys[step.key as usize]
            );
            why = match anomalies.is_empty() {
                false => format!("{why}; {repeated}"),
                true if examined.shown.repeated.len() == all.keys.len() => repeated,
                true => format!("{repeated}; {why}"),
            };
        }
        let counted = json_object(examined.anomalies.iter().map(|anomaly| {
            (anomaly.name().to_owned(), json!(examined.shown.findings.counts.get(anomaly).unwrap_or(&1)))
        }));
        let cycles = examined.cycles.iter().filter(|(anomaly, _)| self.excludes(*anomaly));
        let cycles: Vec<_> = cycles
            .map(|(anomaly, cycle)| json!({ "class": anomaly.name(), "links": explainer.links(cycle) }))
            .collect();
        let mut verdict = Verdict::new(NAME, validity, why)
            .with_figure("cycles", cycles)
            .with_figure("transactions", all.all.len())
            .with_figure("keys", all.keys.len())
            .with_figure("anomalies", counted)
            .with_figure("ruled_out", out)
            .with_figure("possible", left);
        verdict.class = anomalies.first().map(|anomaly| anomaly.class.clone());
        verdict.anomalies = anomalies;
        Ok(verdict)
    }
}
