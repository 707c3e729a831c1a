//! The content of a report as plain data. Everything is decided here; other modules only draw it.
//!
//! A report never checks. Its validity is the worst verdict in `verdicts.json`, and problems with plots or
//! tables do not change it.

use crate::faults::{self, ClusterEvent, FaultRow, Leader, cluster_events, leaders};
use crate::folder::Folder;
use crate::operations::{Op, Operations, Role, node_of, text_of};
use crate::scale::{count, counted, duration};
use crate::scene::distinct;
use crate::scene::{FaultInterval, Scene};
use crate::series::Series;
use crate::statistics::{Row, rows};
use crate::transactions::{Isolation, TRANSACTIONS_MAX, summary};
use elenchus_checkers::anomaly_name;
use elenchus_checkers::losses::Losses;
use elenchus_checkers::revisions::Chart;
use elenchus_checkers::story::Story;
use elenchus_checkers::transactions::witness::{self, Witness};
use elenchus_core::application_call::ApplicationCall;
use elenchus_core::call_fault::{CallFaultLog, Step};
use elenchus_core::command_run::CommandRun;
use elenchus_core::event::Index;
use elenchus_core::fault_log;
use elenchus_core::figure::{MODEL_STATES, ModelState};

use elenchus_core::figure;
use elenchus_core::figure::Caveat;
use elenchus_core::sorting::{CollectMap, OrderBy};
use elenchus_core::store::sql_sessions;

use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use std::collections::{BTreeMap, BTreeSet};

/// The content of a report.
#[derive(Clone, Debug, PartialEq)]
pub struct Content {
    /// The trial's name.
    pub name: String,
    /// Key facts: workload, seed, nodes, length.
    pub facts: Vec<(String, String)>,
    /// The worst verdict.
    pub validity: Validity,
    /// The reason, in a sentence.
    pub why: String,
    /// The web page that documents the system's guarantee.
    pub guarantee: Option<String>,
    /// What experiments have shown about the violation.
    pub cause: Option<crate::cause::Cause>,
    /// The verdict of each checker.
    pub verdicts: Vec<Verdict>,
    /// Limits of this report that the reader must know.
    pub remarks: Vec<String>,
    /// The anomalies that are shown.
    pub anomalies: Vec<ShownAnomaly>,
    /// How many more anomalies the verdicts have.
    pub anomalies_left_out: usize,
    /// The classes of anomalies and the levels, if isolation was checked.
    pub isolation: Option<Isolation>,
    /// The time of the last event, in nanoseconds.
    pub end: u64,
    /// Whether the history has times. Otherwise the time of an event is its position, and durations mean
    /// nothing.
    pub timed: bool,
    /// All operations of the clients.
    pub operations: Operations,
    /// The operations that are drawn individually.
    pub drawn: Vec<Op>,
    /// Their arguments and results, in the same order.
    pub texts: Vec<String>,
    /// Time series.
    pub series: Series,
    /// Statistics: all operations, per function, per node.
    pub statistics: Vec<(&'static str, Vec<Row>)>,
    /// The faults, in the order of their injections.
    pub faults: Vec<FaultRow>,
    /// The runs of an application's command, each with the time of its end.
    pub runs: Vec<(CommandRun, elenchus_core::time::Time)>,
    /// The leaders that were observed.
    pub leaders: Vec<Leader>,
    /// Other events of the cluster.
    pub events: Vec<ClusterEvent>,
    /// The instances whose output the page links to.
    pub logs: Vec<String>,
    /// What they logged around the anomaly; [`build`](crate::build) adds it.
    pub excerpts: Vec<crate::log_lines::Excerpt>,
    /// The diagram of a shrunk violation (SVG).
    pub diagram: Option<String>,
    /// The diagram of the messages between Maelstrom nodes (SVG).
    pub messages: Option<String>,
    /// The distinct calls of that application.
    pub calls: Vec<ApplicationCall>,
    /// Its messages around the faults at its calls.
    pub exchange: Vec<Step>,
    /// The command line that runs the trial again.
    pub again: Option<String>,
    /// The trial's plan, key by key.
    pub plan: Vec<(String, String)>,
    /// The settings that were really used, key by key.
    pub trial: Vec<(String, String)>,
    /// The number of client slots, which maps processes to slots and nodes.
    pub concurrency: Option<u32>,
    /// The nodes that the client slots use, in turn.
    pub nodes: Vec<String>,
}

/// An anomaly with its diagram.
#[derive(Clone, Debug, PartialEq)]
pub struct ShownAnomaly {
    /// The checker that found it.
    pub checker: String,
    /// The anomaly.
    pub anomaly: Anomaly,
    /// What happened. It is short if there is a witness, which has the details.
    pub sentence: String,
    /// Its transactions and their dependencies, if it is an anomaly of transactions.
    pub witness: Option<Witness>,
    /// The same in the system's own words, if its checker tells that.
    pub story: Option<Story>,
    /// The revisions around it, if the store has any.
    pub revisions: Option<crate::transactions::graph::Graph>,
    /// The states that lead up to it, if the model is a program.
    pub model_states: Vec<ModelState>,
    /// The nodes of its operations by their calls, where they are known.
    pub nodes: BTreeMap<Index, String>,
    /// Its diagram, if it has operations.
    pub scene: Option<Scene>,
    /// The statements of its transactions, if they are those of a SQL database;
    /// [`build`](crate::build) adds them.
    pub sql: crate::sql::Sql,
}

impl ShownAnomaly {
    /// Its name: `write skew (G2-item)`.
    pub fn name(&self) -> String {
        anomaly_name(&self.anomaly.class)
    }
}

fn model_states(verdict: &Verdict, anomaly: &Anomaly) -> Vec<ModelState> {
    let blamed = anomaly.operations.iter().find(|operation| operation.guilty);
    blamed.and_then(|blamed| MODEL_STATES.of(verdict)?.remove(&blamed.call)).unwrap_or_default()
}

/// The most operations that are drawn individually.
pub(crate) const DRAWN_MAX: usize = 200_000;
/// The most anomalies that are shown, unless a checker program has listed further classes.
const ANOMALIES_MAX: usize = 8;
/// The longest text of an operation.
const TEXT_CHARS_MAX: usize = 80;
/// With more operations than this, texts are shorter, so that the page can still be loaded.
const TEXTS_LONG_MAX: usize = 50_000;
const TEXT_CHARS_MANY: usize = 32;

impl Content {
    /// Creates the content from a trial's directory.
    pub fn of(folder: &Folder) -> Content {
        let header = &folder.header;
        let history = &folder.history;
        let end = history.latest_time().0;
        let timed = history.is_empty() || history.bears_times();
        let mut operations = Operations::of(history.clone(), header.concurrency);
        let (anomalies, anomalies_left_out) = collect_anomalies(&folder.verdicts);
        mark_roles(&mut operations, &anomalies);

        let notes = fault_log::notes(history);
        let faults = faults::rows(folder);
        let in_force: Vec<FaultInterval> = faults.iter().filter_map(FaultRow::interval).collect();
        let nodes = folder.slot_nodes();
        let shown = |(verdict, at): (&Verdict, usize)| {
            let (anomaly, witness) = (&verdict.anomalies[at], Witness::of(verdict, at));
            let node = |exhibit: &Exhibit| {
                let node =
                    verdict.node_of(exhibit).or_else(|| node_of(exhibit.process, header.concurrency, &nodes));
                Some((exhibit.call, node?.to_owned()))
            };
            let exhibits = || anomaly.operations.iter().chain(&anomaly.context);
            let nodes: BTreeMap<Index, String> = exhibits().filter_map(node).collect_map();
            // A lane has one name, although a recorded process may change its node.
            let node = |process| {
                let own = exhibits().filter(|exhibit| exhibit.process == process);
                let own: BTreeSet<&str> =
                    own.filter_map(|exhibit| Some(nodes.get(&exhibit.call)?.as_str())).collect();
                (!own.is_empty()).then(|| Vec::from_iter(own).join(", "))
            };
            let scene = (!anomaly.operations.is_empty())
                .then(|| Scene::of(&with_names(anomaly, witness.as_ref()), &in_force, node));
            ShownAnomaly {
                checker: verdict.checker.clone(),
                anomaly: anomaly.clone(),
                sentence: witness
                    .as_ref()
                    .map_or_else(|| anomaly.sentence.clone(), |one| summary::sentence(anomaly, one)),
                scene,
                story: Story::of(verdict, at),
                revisions: Chart::of(verdict, at).as_ref().map(crate::revisions::layout),
                model_states: model_states(verdict, anomaly),
                nodes,
                witness,
                sql: Default::default(),
            }
        };

        let drawn = operations.choose(DRAWN_MAX);
        let chars_max = if drawn.len() > TEXTS_LONG_MAX { TEXT_CHARS_MANY } else { TEXT_CHARS_MAX };
        let texts = drawn.iter().map(|op| text_of(history, op, chars_max)).collect();
        let node_of_operation = |process| node_of(process, header.concurrency, &nodes);
        let statistics = statistics(&operations, &header.nodes, node_of_operation, timed);
        Content {
            name: header.name.clone().unwrap_or_else(|| "recorded history".to_owned()),
            facts: facts(folder, &operations, timed.then_some(end)),
            validity: folder.validity,
            why: why(folder.validity, &folder.verdicts, folder.plan.entry("bugs")),
            guarantee: folder.guarantee.clone(),
            cause: folder.cause.clone(),
            verdicts: folder.verdicts.clone(),
            remarks: remarks(folder, &operations, drawn.len(), timed),
            anomalies: anomalies.into_iter().map(shown).collect(),
            anomalies_left_out,
            isolation: Isolation::of(&folder.verdicts),
            end,
            timed,
            series: Series::of(|| operations.iter(), end),
            statistics,
            operations,
            drawn,
            texts,
            faults,
            runs: CommandRun::all(history),
            calls: ApplicationCall::all(history),
            exchange: CallFaultLog::of(history).unwrap_or_default().exchange,
            leaders: leaders(&notes),
            events: cluster_events(&notes),
            logs: folder.logs.clone(),
            excerpts: Vec::new(),
            diagram: folder.diagram.clone(),
            messages: folder.messages.clone(),
            again: folder.plan.again.clone(),
            plan: folder.plan.entries.clone(),
            trial: folder.trial.entries.clone(),
            concurrency: header.concurrency,
            nodes,
        }
    }

    /// The anomaly of transactions that the verdict is about, with the rest of the reason. The banner shows it.
    pub fn headline(&self) -> Option<(&ShownAnomaly, &Witness, String)> {
        let first = self.anomalies.first()?;
        let why = self.why.strip_prefix(&first.checker)?;
        Some((first, first.witness.as_ref()?, summary::conclusion(why, &first.anomaly, &self.verdicts)?))
    }

    /// The messages that are missing from a queue or a log, if there are times to plot them by.
    pub(crate) fn losses(&self) -> Option<Losses> {
        self.verdicts.iter().find_map(Losses::of).filter(|_| self.timed)
    }

    /// The intervals in which faults were in force.
    pub fn in_force(&self) -> Vec<FaultInterval> {
        self.faults.iter().filter_map(FaultRow::interval).collect()
    }

    /// The kinds of fault, in the order of their first injection.
    pub fn fault_kinds(&self) -> Vec<&str> {
        distinct(self.faults.iter().map(|row| row.fault.as_str()))
    }

    /// The name of a lane in the timelines.
    pub fn lane_name(&self, lane: u32) -> String {
        match (self.concurrency, node_of(lane, self.concurrency, &self.nodes)) {
            (Some(_), Some(node)) => format!("{lane} → {node}"),
            _ => lane.to_string(),
        }
    }
}

/// The positions of the anomalies that are shown, those of the worst verdicts first, and the number of the others.
fn collect_anomalies(verdicts: &[Verdict]) -> (Vec<(&Verdict, usize)>, usize) {
    let mut by_weight: Vec<&Verdict> = verdicts.iter().collect();
    by_weight.order_by_key(|verdict| std::cmp::Reverse(verdict.validity));
    let all =
        || by_weight.iter().flat_map(|verdict| (0..verdict.anomalies.len()).map(move |at| (*verdict, at)));
    let is_shown =
        |rank: usize, (verdict, at): (&Verdict, usize)| rank < ANOMALIES_MAX || verdict.leads_class(at);
    let shown: Vec<_> =
        all().enumerate().filter(|(rank, it)| is_shown(*rank, *it)).map(|(_, it)| it).collect();
    let untold = all().count() - shown.len();
    (shown, untold)
}

/// The anomaly with the names of its transactions instead of their operations, which the graph shows.
fn with_names(anomaly: &Anomaly, witness: Option<&Witness>) -> Anomaly {
    let mut named = anomaly.clone();
    let transactions =
        witness.map(|witness| &witness.transactions).filter(|all| all.len() <= TRANSACTIONS_MAX);
    for (at, transaction) in transactions.into_iter().flatten().enumerate() {
        named.operations[transaction.exhibit].text = format!("{} {}", witness::name(at), transaction.outcome);
    }
    named
}

fn mark_roles(operations: &mut Operations, anomalies: &[(&Verdict, usize)]) {
    for exhibit in anomalies.iter().flat_map(|(verdict, at)| &verdict.anomalies[*at].operations) {
        operations.raise_role(exhibit.call, if exhibit.guilty { Role::Guilty } else { Role::Evidence });
    }
}

/// The reason of the worst verdict.
fn why(validity: Validity, verdicts: &[Verdict], enabled_bugs: Option<String>) -> String {
    let worst: Vec<&Verdict> = verdicts.iter().filter(|v| v.validity == validity).collect();
    match (validity, worst.as_slice()) {
        (_, []) if verdicts.is_empty() => "No checker ran.".to_owned(),
        (Validity::Valid, all) => {
            let notable =
                all.iter().filter(|verdict| verdict.caveat().is_some_and(|it| it != Caveat::Skipped));
            let crashes = String::from_iter(notable.map(|verdict| format!(" However, {}.", verdict.why)));
            let passed = all.iter().filter(|verdict| verdict.caveat().is_none());
            let checkers = counted(passed.count() as u64, "checker");
            let missed = enabled_bugs.map(|bugs| format!(" Bugs enabled but not detected: {bugs}."));
            let missed = missed.unwrap_or_default();
            format!("{checkers} checked this history and found no violation.{crashes}{missed}")
        }
        (_, [first, ..]) => {
            let crashes =
                verdicts.iter().find(|v| figure::CRASHES.of(v).is_some() && v.checker != first.checker);
            let crashes =
                crashes.map_or_else(String::new, |verdict| format!(". In addition, {}", verdict.why));
            let is_about_faults = first.checker == elenchus_checkers::faults::NAME;
            let beyond = if is_about_faults { None } else { beyond_assumptions(verdicts) };
            let beyond = beyond.map_or_else(String::new, |what| {
                format!(". The trial went beyond the system's assumptions: {what}")
            });
            format!("{}: {}{crashes}{beyond}", first.checker, first.why)
        }
        (_, []) => "No checker gave a reason; see below for how the trial ended.".to_owned(),
    }
}

/// The faults that the system is not made to survive. A reader who misses them would take it for broken.
fn beyond_assumptions(verdicts: &[Verdict]) -> Option<String> {
    let faults = verdicts.iter().find(|verdict| verdict.checker == elenchus_checkers::faults::NAME)?;
    if let Some(kinds) = figure::BEYOND_ASSUMPTIONS.of(faults) {
        return Some(kinds.join(", "));
    }
    // Up to version 0.2.0, only the reason had them.
    Some(faults.why.rsplit_once("; beyond its assumptions: ")?.1.to_owned())
}

fn facts(folder: &Folder, operations: &Operations, length: Option<u64>) -> Vec<(String, String)> {
    let header = &folder.header;
    let mut facts: Vec<(String, String)> = Vec::new();
    let mut fact = |name: &str, value: Option<String>| {
        facts.extend(value.filter(|value| !value.is_empty()).map(|value| (name.to_owned(), value)));
    };
    fact("server", folder.trial.entry("server_version"));
    fact("overrides", folder.trial.entry("overrides"));
    fact("workload", header.workload.clone());
    fact("protocol", folder.plan.entry("protocol"));
    let sessions = folder.verdicts.iter().find_map(sql_sessions::summary);
    fact("SQL sessions", sessions);
    fact("faults", folder.plan.entry("nemesis"));
    fact("enabled bugs", folder.plan.entry("bugs"));
    let mut roles: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (node, role) in header.instances.iter().filter_map(|instance| instance.split_once('/')) {
        roles.entry(role).or_default().push(node);
    }
    for (role, nodes) in &roles {
        fact(&format!("role {role}"), Some(nodes.join(", ")));
    }
    fact(if roles.is_empty() { "nodes" } else { "nodes with clients" }, Some(header.nodes.join(", ")));
    fact("concurrency", header.concurrency.map(|n| count(u64::from(n))));
    fact("operations", Some(count(operations.count as u64)));
    fact("length", length.map(duration));
    fact("seed", header.seed.clone());
    fact("network isolation", folder.trial.entry("isolation"));
    // Simulated time begins in 1970, which tells a reader nothing.
    let began = folder.trial.entry("began").or_else(|| header.began.clone());
    fact("began", began.filter(|began| !began.starts_with("1970-01-01")));
    facts
}

fn remarks(folder: &Folder, operations: &Operations, drawn: usize, timed: bool) -> Vec<String> {
    let mut remarks = folder.remarks.clone();
    match folder.trial.entry("end").as_deref() {
        None | Some("completed") => {}
        Some(how) => {
            let why = folder.trial.entry("why").map(|why| format!(": {why}")).unwrap_or_default();
            remarks.push(format!("The trial did not complete: it was {how}{why}."));
        }
    }
    let warnings =
        folder.verdicts.iter().filter_map(|verdict| verdict.figures.get(figure::WARNINGS.name())?.as_array());
    let warnings = warnings.flatten().filter_map(|warning| warning.as_str());
    remarks.extend(warnings.map(|warning| format!("Warning: {warning}.")));
    remarks.extend(folder.trial.entry("not_run").map(|what| format!("Not run: {what}.")));
    if folder.trial.entry("wiped").as_deref() == Some("false") {
        remarks.push(
            "The cluster was not wiped before the trial, so it may contain data from earlier trials. This \
             trial used its own key prefix."
                .to_owned(),
        );
    }
    if operations.count == 0 {
        remarks.push("The history has no client operations, so there is nothing to plot.".to_owned());
    } else if !timed {
        remarks.push(
            "The history has no timestamps, so latencies and rates are not available. Times on this page \
             are log positions: one nanosecond per event."
                .to_owned(),
        );
    }
    if drawn < operations.count {
        remarks.push(format!(
            "The plots and the timeline show {} of {} operations: all counterexamples first, then \
             indeterminate operations, then an even sample of the rest. Curves and tables include all \
             operations.",
            count(drawn as u64),
            count(operations.count as u64)
        ));
    }
    remarks
}

fn statistics<'n>(
    operations: &Operations,
    nodes: &[String],
    node_of: impl Fn(u32) -> Option<&'n str>,
    timed: bool,
) -> Vec<(&'static str, Vec<Row>)> {
    let total = rows(operations.iter(), &["operations".to_owned()], |_| Some(0));
    let by_function = rows(operations.iter(), &operations.functions, |op| Some(op.f as usize));
    let mut statistics = vec![("all", total), ("function", by_function)];
    if node_of(0).is_some() {
        let number = |name: &str| nodes.iter().position(|node| node == name);
        // With nodes, the lane of an operation is its slot.
        let of_lanes: Vec<_> =
            (0..operations.lanes.min(1 << 16)).map(|lane| node_of(lane).and_then(number)).collect();
        let node = |lane: u32| {
            of_lanes.get(lane as usize).copied().unwrap_or_else(|| node_of(lane).and_then(number))
        };
        statistics.push(("node", rows(operations.iter(), nodes, |op| node(op.lane))));
    }
    if !timed {
        statistics.iter_mut().flat_map(|(_, rows)| rows).for_each(|row| row.latency = None);
    }
    statistics
}
