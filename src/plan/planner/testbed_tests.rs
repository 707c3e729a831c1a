//! No testbed drops a key silently. `testbeds.txt` says what becomes of each key on each of them.

use crate::plan::support;
use crate::plan::{CampaignPlan, Testbed};
use crate::registry::Registry;
use crate::settings::Campaign;
use crate::settings::KEYS;
use crate::settings::selection::Selection;
use crate::settings::source::Source;
use clap::Parser;
use elenchus_nemeses::FaultKind;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// It is read at run time, so that an edit does not recompile the tests.
static TABLE: LazyLock<String> = LazyLock::new(|| {
    std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/src/plan/planner/testbeds.txt")).unwrap()
});

/// Begins a setting that removes one of the column.
const WITHOUT: &str = "no ";

const CLIENT: &str = "cluster.client.kind = 'etcd'";
const LOCAL: &str = "cluster.client.kind = 'etcd'; cluster.command = ['db']; cluster.ports.client = 1";

/// A column of the table: a campaign, and the flags that move it to another testbed.
pub(super) struct Column {
    pub name: &'static str,
    settings: &'static [&'static str],
    flags: &'static str,
}

/// `maelstrom test` takes no campaign, so its testbed has no column.
pub(super) fn columns(testbed: Testbed) -> Vec<Column> {
    let column = |name, settings, flags| Column { name, settings, flags };
    match testbed {
        Testbed::Maelstrom => Vec::new(),
        Testbed::Memory => vec![column("memory", &["system = 'memory'"], "")],
        Testbed::Simulation => vec![column("sim", &["sim = true"], "")],
        Testbed::Bundled => vec![column("bundled", &["name = 'bundled'"], "")],
        Testbed::Local => vec![column("local", &[LOCAL], "")],
        Testbed::Hosts => vec![
            column("hosts", &[LOCAL, "cluster.hosts = ['a.invalid', 'b.invalid', 'c.invalid']"], ""),
            column("--hosts", &[LOCAL], "--hosts a.invalid,b.invalid,c.invalid"),
        ],
        Testbed::Images => vec![
            column("image", &[LOCAL, "cluster.image = 'db'"], ""),
            column("--image", &[LOCAL], "--image db"),
        ],
        Testbed::Compose => vec![
            column(
                "compose",
                &[
                    CLIENT,
                    "cluster.ports.client = 1; cluster.compose = { file = 'compose.yaml', nodes = ['n1', 'n2', 'n3'] }",
                ],
                "",
            ),
            column(
                "--compose",
                &[LOCAL],
                "--compose compose.yaml --set cluster.compose.nodes=['n1','n2','n3']",
            ),
        ],
        Testbed::Kubernetes => vec![column(
            "pods",
            &[
                CLIENT,
                "cluster.ports.client = 1; cluster.kubernetes.pods.selector = 'app=db'",
                "cluster.kubernetes.context = 'test'; cluster.kubernetes.namespace = 'test'",
                "cluster.kubernetes.sidecar-image = 'sidecar'; cluster.kubernetes.selected = ['n1', 'n2', 'n3']",
            ],
            "",
        )],
        Testbed::External => vec![
            column(
                "external",
                &[CLIENT, "cluster.external = true; cluster.addresses.n1 = '127.0.0.1:1'"],
                "",
            ),
            column("--at", &[LOCAL, "nemesis = 'none'"], "--at 127.0.0.1:1"),
        ],
    }
}

pub(super) const TESTBEDS: [Testbed; 9] = [
    Testbed::Memory,
    Testbed::Simulation,
    Testbed::Bundled,
    Testbed::Local,
    Testbed::Hosts,
    Testbed::Images,
    Testbed::Compose,
    Testbed::Kubernetes,
    Testbed::External,
];

#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    selection: Selection,
}

fn key_of(setting: &str) -> &str {
    setting
        .strip_prefix(WITHOUT)
        .unwrap_or_else(|| setting.split_once(" = ").expect("a setting has a value").0)
}

/// The plan of a column with these settings added, without what only says how it was asked for.
pub(super) fn plan(column: &Column, added: &[&str]) -> Result<Value, String> {
    let own = column.settings.iter().flat_map(|settings| settings.split("; "));
    let kept = own.filter(|own| added.iter().all(|setting| key_of(setting) != key_of(own)));
    let written = added.iter().copied().filter(|setting| !setting.starts_with(WITHOUT));
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("campaign.toml");
    std::fs::write(&file, Vec::from_iter(kept.chain(written)).join("\n")).unwrap();
    std::fs::write(directory.path().join("compose.yaml"), "services: {}").unwrap();

    let flags =
        column.flags.replace("compose.yaml", &directory.path().join("compose.yaml").to_string_lossy());
    let Flags { selection } = Flags::parse_from(["test"].into_iter().chain(flags.split_whitespace()));
    let source = Source::read(Some(&file), None, &|_| false).map_err(|error| error.to_string())?;
    let merged = source.merge(&selection, &Campaign::default(), None).map_err(|error| error.to_string())?;
    let planned = CampaignPlan::of(&Registry::builtin(), &merged.campaign, 1, None);
    let mut trials = planned.map_err(|why| source.describe(&merged, &why))?.trials;
    trials.iter_mut().for_each(|trial| trial.again.clear());
    let mut plans = json!(trials);
    plans[0]["log-events"] = json!(Vec::from_iter(trials[0].settings.log_events()));
    let text = plans.to_string().replace(&*directory.path().to_string_lossy(), "");
    Ok(serde_json::from_str(&text).unwrap())
}

/// What becomes of the first of these settings. The others are what it needs.
fn outcome(column: &Column, settings: &[&str]) -> &'static str {
    let with = match plan(column, settings) {
        Ok(plan) => plan,
        Err(why) => {
            // A misspelt sample would be refused everywhere.
            let is_misspelt = why.contains("unknown field") || why.contains("unknown variant");
            assert!(!is_misspelt, "{} on {}: {why}", settings[0], column.name);
            return "refused";
        }
    };
    let without = plan(column, &settings[1..]).unwrap_or_default();
    let [not_run, dropped] = ["not-run", "dropped"].map(|field| &with[0]["server"][field]);
    let key = key_of(settings[0]);
    let is_named = |name: &str| {
        key == name || key.starts_with(&format!("{name}.")) || name.starts_with(&format!("{key}."))
    };
    if dropped.to_string().split('`').skip(1).step_by(2).any(is_named)
        || *not_run != without[0]["server"]["not-run"]
    {
        "listed"
    } else if with != without {
        "used"
    } else {
        "implied"
    }
}

/// The outcomes and the settings of each row.
fn rows() -> impl Iterator<Item = (Vec<&'static str>, Vec<&'static str>)> {
    let rows = TABLE.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once("| "));
    rows.map(|(outcomes, settings)| (outcomes.split_whitespace().collect(), settings.split("; ").collect()))
}

#[test]
fn every_key_is_used_refused_or_listed_on_every_testbed() {
    let mut all = Vec::new();
    for testbed in TESTBEDS {
        for column in columns(testbed) {
            plan(&column, &[]).unwrap_or_else(|why| panic!("{}: {why}", column.name));
            all.push(column);
        }
    }
    let mut wrong = String::new();
    for (expected, settings) in rows() {
        let found = Vec::from_iter(all.iter().map(|column| outcome(column, &settings)));
        let agrees = |(expected, found): (&&str, &&str)| expected == found || *expected == "machine";
        if found.len() != expected.len() || !expected.iter().zip(&found).all(agrees) {
            let cells = String::from_iter(found.iter().map(|outcome| format!("{outcome:8}")));
            wrong += &format!("{cells}| {}\n", settings.join("; "));
        }
    }
    assert!(wrong.is_empty(), "these rows differ from testbeds.txt:\n{wrong}");
}

/// The keys that the parser offers when it rejects an unknown one in this table.
fn offered(table: &str) -> Vec<String> {
    let column = Column { name: "local", settings: &[LOCAL], flags: "" };
    let why = plan(&column, &[&format!("{table}zzzzzzzz = 1")]).unwrap_err();
    let (_, offered) = why.split_once("expected one of").unwrap_or_else(|| panic!("{why}"));
    offered.split('`').skip(1).step_by(2).map(|key| format!("{table}{key}")).collect()
}

#[test]
fn the_table_has_every_key() {
    let sampled = BTreeSet::from_iter(rows().map(|(_, settings)| key_of(settings[0])));
    let is_sampled = |key: &String| {
        sampled.iter().any(|it| it == key || it.strip_prefix(key).is_some_and(|it| it.starts_with('.')))
    };
    let flagged = KEYS.iter().map(|key| key.name.to_string());
    let mut keys =
        Vec::from_iter(flagged.chain(["", "cluster.", "cluster.audit."].into_iter().flat_map(offered)));
    // Elenchus sets `cluster.campaign` itself.
    keys.retain(|key| !is_sampled(key) && key != "cluster.campaign");
    assert!(keys.is_empty(), "add a row to testbeds.txt for each of {keys:?}");
}

/// The settings without which a testbed that has this fault would refuse it.
fn needs_of(fault: &str, testbed: Testbed) -> Vec<&'static str> {
    let needs = match (fault, testbed) {
        ("byzantine", _) => "protocol = 'pbft'",
        (_, Testbed::Simulation | Testbed::Bundled) => return Vec::new(),
        ("upgrade", Testbed::Images | Testbed::Compose | Testbed::Kubernetes) => {
            "cluster.upgrade.image = 'newer'"
        }
        ("upgrade", _) => "cluster.upgrade = { replace = [['db', 'newer']], version = 'true' }",
        ("membership", _) => "cluster.membership = { remove = 'true', add = 'true' }",
        (_, Testbed::External) => EXTERNAL_CONTROL,
        _ => return Vec::new(),
    };
    needs.split("; ").collect()
}

const EXTERNAL_CONTROL: &str = "cluster.addresses.n2 = '127.0.0.1:2'; cluster.addresses.n3 = '127.0.0.1:3'; \
    cluster.control = { kill = 'true', start = 'true', pause = 'true', resume = 'true', cut = 'true {to}', \
    reconnect = 'true {to}', set-clock = 'true {offset}', reset-clock = 'true', read-clock = 'true', \
    proof = { kill = 'true', pause = 'true', cut = 'true {to}' } }";

#[test]
fn the_manual_has_exactly_the_faults_that_are_not_refused() {
    let mut wrong = String::new();
    for row in support::COLUMNS {
        let column = &columns(row.testbed)[0];
        for fault in FaultKind::builtin().filter(|fault| *fault != FaultKind::Scenarios) {
            let named = format!("nemesis = '{fault}'");
            let agrees = match row.method(&fault) {
                Ok(_) if row.testbed.probe(&fault).is_err() => Ok(()),
                Ok(_) => {
                    plan(column, &[&[&*named][..], &needs_of(fault.as_str(), row.testbed)].concat()).map(drop)
                }
                Err(_) => plan(column, &[&named]).map_or(Ok(()), |_| Err("it is not refused".into())),
            };
            wrong.extend(agrees.err().map(|why| format!("{fault} on {}: {why}\n", row.title)));
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn the_manual_has_exactly_the_features_that_are_not_refused() {
    for feature in support::FEATURES {
        // The other rows are about flags, or about what a server does by itself.
        let key = feature.name.split('`').nth(1).unwrap_or_default();
        let is_sample = |settings: &Vec<&str>| {
            let sampled = key_of(settings[0]);
            sampled == key || sampled.rsplit('.').next() == Some(key)
        };
        let Some((_, settings)) = rows().find(|(_, settings)| is_sample(settings)) else {
            assert!(["", "--jobs"].contains(&key), "testbeds.txt has no row for {key}");
            continue;
        };
        for row in support::COLUMNS {
            let is_used = outcome(&columns(row.testbed)[0], &settings) == "used";
            assert_eq!(is_used, (feature.is_on)(row.testbed), "{key} on {}", row.title);
        }
    }
}
