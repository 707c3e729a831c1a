//! `elenchus list`: lists everything that the command line and campaign files can name.

use super::{Ended, faults, usage};
use crate::cli::exit::Exit;
use crate::plan::support::{COLUMNS, Column};
use crate::preflight::setup::status::{self, Status};
use crate::registry::{Registry, SystemEntry};
use crate::settings::scenario::BUILTIN;
use crate::terminal;
use clap::Args;
use elenchus_checkers::consistency::CONDITIONS;
use elenchus_checkers::models::catalogue::CATALOGUE;
use elenchus_checkers::transactions::{self, LEVELS};
use elenchus_core::sorting::CollectMap;
use elenchus_nemeses::FaultKind;
use elenchus_reference::bug::BugDescription;
use elenchus_reference::protocols::{Protocol, RAFT};
use elenchus_systems::catalogue::ENTRIES;
use elenchus_systems::described::client;

/// Arguments of `list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// systems, clients, workloads, faults, scenarios, models, conditions, protocols, bugs, all, or one name
    ///
    /// The default is an overview on a terminal, and `all` otherwise.
    #[arg(conflicts_with = "faults")]
    topic: Option<String>,
    /// Print JSON
    #[arg(long, conflicts_with = "faults")]
    json: bool,
    /// Show how each fault is injected, and where it is supported
    #[arg(long)]
    faults: bool,
    /// Print docs/reference/faults.md (with --faults)
    #[arg(long, requires = "faults")]
    markdown: bool,
}

/// Runs `list`.
pub fn run(args: &ListArgs, registry: &Registry) -> Ended {
    if args.markdown {
        terminal::bytes(faults::markdown().as_bytes());
        return Ok(Exit::Valid);
    }
    if args.faults {
        testbeds().into_iter().for_each(print);
        return Ok(Exit::Valid);
    }
    // Scripts read the whole list from a pipe.
    if args.topic.is_none() && !args.json && terminal::width().is_some() {
        overview(registry);
        return Ok(Exit::Valid);
    }
    let word = args.topic.as_deref().unwrap_or(ALL);
    let word = transactions::named(word).map_or(word, |level| level.name);
    let topic = TOPICS.iter().find(|(topic, _)| *topic == word || topic.strip_suffix('s') == Some(word));
    let is_whole = |title: &str| word == ALL || topic.is_some_and(|(_, titles)| titles.contains(&title));
    let is_wanted = |title: &str, name: &str| is_whole(title) || (topic.is_none() && name == word);
    let mut sections = sections(registry);
    sections.iter_mut().for_each(|(title, rows)| rows.retain(|(name, _)| is_wanted(title, name)));
    sections.retain(|(title, rows)| is_whole(title) || !rows.is_empty());
    // Finding out what is installed starts programs.
    let has_known = ENTRIES.iter().any(|entry| is_wanted(KNOWN, entry.name));
    let mut known = if has_known { status::all(registry) } else { Vec::new() };
    known.retain(|status| is_wanted(KNOWN, status.name));
    if sections.is_empty() && known.is_empty() {
        let topics = TOPICS.map(|(topic, _)| topic).join(", ");
        return Err(usage(format!("nothing is named `{word}`; the topics are {topics} and {ALL}")));
    }
    if args.json {
        let row = |(name, about): Row| serde_json::json!({"name": name, "about": about});
        let section = |(title, rows): Section| (title.to_owned(), rows.into_iter().map(row).collect());
        let mut json: serde_json::Map<String, serde_json::Value> =
            sections.into_iter().map(section).collect_map();
        json.extend(has_known.then(|| (KNOWN.into(), serde_json::json!(known))));
        output!("{}", serde_json::Value::Object(json));
        return Ok(Exit::Valid);
    }
    if let Some((_, rows)) = sections.iter_mut().find(|(title, _)| *title == BUGS && !is_whole(title)) {
        *rows = registry.protocols().flat_map(|protocol| described_bug(protocol, word)).collect();
    }
    let named = known.iter().find(|status| status.name == word);
    let variants = named.map(|status| ("variants", described_variants(status)));
    let known = (!known.is_empty()).then(|| (KNOWN, known.iter().flat_map(known_system).collect()));
    known.into_iter().chain(variants).chain(sections).for_each(print);
    Ok(Exit::Valid)
}

type Row = (String, String);
type Section = (&'static str, Vec<Row>);

const ALL: &str = "all";
const BUGS: &str = "bugs";
const KNOWN: &str = "known systems";
const LEVELS_KEY: &str = "levels of isolation";

/// Each topic with the titles of its sections.
const TOPICS: [(&str, &[&str]); 9] = [
    ("systems", &[KNOWN, "systems"]),
    ("clients", &["clients"]),
    ("workloads", &["workloads"]),
    ("faults", &["faults"]),
    ("scenarios", &["scenarios"]),
    ("models", &["models"]),
    ("conditions", &["conditions", LEVELS_KEY]),
    ("protocols", &["protocols", "protocol options"]),
    (BUGS, &[BUGS]),
];

fn print((title, rows): Section) {
    // The title is also a JSON key, which cannot change.
    output!("{}", if title == LEVELS_KEY { "isolation levels" } else { title });
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    for (name, about) in rows {
        terminal::wrapped(&format!("  {name:width$}  "), &about);
    }
    output!();
}

/// The topics with their first names, on one screen.
fn overview(registry: &Registry) {
    const SHOWN_MAX: usize = 7;
    let mut sections = sections(registry);
    sections.insert(0, (KNOWN, ENTRIES.iter().map(|entry| (entry.name.to_owned(), String::new())).collect()));
    for (topic, titles) in TOPICS {
        let rows = sections.iter().filter(|(title, _)| *title == titles[0]).flat_map(|(_, rows)| rows);
        let levels = sections.iter().filter(|(title, _)| *title == LEVELS_KEY && titles.contains(title));
        let names: Vec<&str> =
            rows.chain(levels.flat_map(|(_, rows)| rows)).map(|(name, _)| &**name).collect();
        let shown = if topic == "systems" { names.len() } else { names.len().min(SHOWN_MAX) };
        let more =
            if shown < names.len() { format!(" and {} more", names.len() - shown) } else { String::new() };
        terminal::wrapped(&format!("{topic:12}"), &(names[..shown].join(", ") + &more));
    }
    let program = registry.program_name();
    output!("\nFor details, run `{program} list TOPIC`, `{program} list NAME` or `{program} list {ALL}`.");
}

/// The protocol's bug with this name, with all that is known of it.
fn described_bug(protocol: &'static Protocol, name: &str) -> Vec<Row> {
    let Some(bug) = protocol.bugs.iter().find(|bug| bug.name == name) else { return Vec::new() };
    let BugDescription { change, breaks, source, fault, checker } = bug.description;
    [
        (name, change),
        ("protocol", protocol.name),
        ("breaks", breaks),
        ("trigger", fault),
        ("detected by", checker),
        ("source", source),
    ]
    .into_iter()
    .filter(|(_, text)| !text.is_empty())
    .map(|(label, text)| (label.to_owned(), text.to_owned()))
    .collect()
}

/// A known system: its name and summary, then its state on this machine and its variants.
fn known_system(status: &Status) -> Vec<Row> {
    let state = status.missing.as_ref().map_or_else(
        || if status.external { status.found() } else { format!("installed: {}", status.found()) },
        |missing| format!("not installed: {missing}"),
    );
    let variants: Vec<&str> = status.variants.iter().map(|variant| variant.name.as_str()).collect();
    let variants = (!variants.is_empty()).then(|| format!("variants: {}", variants.join(", ")));
    let details = [state].into_iter().chain(variants).map(|line| (String::new(), format!("  {line}")));
    [(status.name.to_owned(), format!("{}; {}", status.about, status.tested()))]
        .into_iter()
        .chain(details)
        .collect()
}

/// What each variant of a known system tests, the default first.
fn described_variants(status: &Status) -> Vec<Row> {
    let mut rows = vec![("default".to_owned(), status.guarantee.clone())];
    for variant in &status.variants {
        let expected = variant.expect.map(|verdict| format!(" (expected: {verdict})"));
        rows.push((variant.name.clone(), format!("{}{}", variant.about, expected.unwrap_or_default())));
    }
    rows
}

/// For each testbed, how each fault is injected, or why it is not possible.
fn testbeds() -> Vec<Section> {
    let row = |fault: FaultKind, column: &Column| match column.method(&fault) {
        Ok(how) => (fault.to_string(), how.to_owned()),
        Err(why) => (fault.to_string(), format!("no: {why}")),
    };
    let rows = |column| FaultKind::builtin().map(|fault| row(fault, column)).collect();
    COLUMNS.iter().map(|column| (column.title, rows(column))).collect()
}

/// A system, with the capabilities of its clients if they are known.
fn system(entry: &SystemEntry) -> Row {
    let offers: Vec<&str> = entry.offers.iter().map(|offered| offered.name()).collect();
    let about = match &offers[..] {
        [] => entry.about.to_owned(),
        offers => format!("{}; clients offer {}", entry.about, offers.join(", ")),
    };
    (entry.name.to_owned(), about)
}

fn bugs(protocol: &'static Protocol) -> impl Iterator<Item = Row> {
    let of = if protocol.name == RAFT { String::new() } else { format!("{}: ", protocol.name) };
    protocol.bugs.iter().map(move |bug| (bug.name.to_owned(), format!("{of}{}", bug.description.change)))
}

fn options(protocol: &'static Protocol) -> impl Iterator<Item = Row> {
    protocol.options.iter().map(|(name, about)| ((*name).to_owned(), format!("{}: {about}", protocol.name)))
}

fn sections(registry: &Registry) -> Vec<Section> {
    let row = |name: &str, about: &str| (name.to_owned(), about.to_owned());
    let brokers = elenchus_workloads::broker_files::MODELS
        .map(|name| row(name, "the operations of the workload with this name"));
    vec![
        ("systems", registry.systems().iter().map(system).collect()),
        ("clients", client::kinds().iter().map(|kind| row(kind.name, kind.about)).collect()),
        ("workloads", registry.workloads().iter().map(|w| row(w.name, w.about)).collect()),
        ("faults", FaultKind::selectable().map(|f| row(f.as_str(), f.describe())).collect()),
        ("scenarios", BUILTIN.all().map(|(name, table)| row(name, &table.about)).collect()),
        ("models", CATALOGUE.iter().map(|entry| row(entry.name, entry.about)).chain(brokers).collect()),
        ("conditions", CONDITIONS.iter().map(|c| row(c.name, c.about)).collect()),
        (LEVELS_KEY, LEVELS.iter().map(|level| row(level.name, &level.aliases.join(", "))).collect()),
        ("protocols", registry.protocols().map(|protocol| row(protocol.name, protocol.about)).collect()),
        ("protocol options", registry.protocols().flat_map(options).collect()),
        (BUGS, registry.protocols().flat_map(bugs).collect()),
    ]
}
