//! Compares `docs/reference/campaign.md` with the parser and the planner.
//!
//! The parser lists the keys of a table when it rejects an unknown one. A default on the page is
//! checked if its cell is a TOML value in backticks.

use crate::common::{elenchus, text};
use elenchus::plan::CampaignPlan;
use elenchus::registry::Registry;
use elenchus::settings::Campaign;
use elenchus_nemeses::FaultKind;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// It is read at run time, so that an edit does not recompile the tests.
static PAGE: std::sync::LazyLock<String> = std::sync::LazyLock::new(|| {
    std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/campaign.md"))
        .expect("a page")
});
const TOP: &str = "Top level";
const CLIENT: &str = "[cluster.client]";
const VARIANT: &str = "[variant.NAME]";

/// Defaults that are applied when the trial runs. Plans leave them out, so only their form is checked.
const NOT_IN_PLANS: &[(&str, &str)] = &[
    ("[cluster]", "start-timeout"),
    ("[cluster]", "restart"),
    ("[cluster]", "private-tmp"),
    ("[cluster]", "stop-signal"),
    ("[cluster.leader]", "timeout"),
    ("[cluster.audit]", "timeout"),
    ("[cluster.ssh]", "known-hosts"),
    ("[cluster.ssh]", "folder"),
    ("[cluster.control]", "timeout"),
    ("[cluster.kubernetes]", "lease"),
    ("[[workload.operation]]", "weight"),
];

type Keys = BTreeSet<String>;

/// The keys and their defaults under each heading.
fn documented() -> BTreeMap<String, BTreeMap<String, Option<&'static str>>> {
    let mut tables = BTreeMap::<_, BTreeMap<_, _>>::new();
    let (mut heading, mut has_keys) = (String::new(), false);
    for line in PAGE.lines() {
        has_keys = line.starts_with("| key |") || (has_keys && line.starts_with('|'));
        if line.starts_with("##") {
            heading = line.trim_start_matches(['#', ' ']).replace('`', "");
        } else if has_keys && line.starts_with("| `") {
            let cells: Vec<&str> = line.split(" | ").collect();
            let default = cells.get(2).and_then(|cell| cell.strip_prefix('`')?.strip_suffix('`'));
            tables.entry(heading.clone()).or_default().extend(quoted(cells[0]).map(|key| (key, default)));
        }
    }
    tables
}

fn quoted(text: &str) -> impl Iterator<Item = String> {
    text.split('`').skip(1).step_by(2).map(str::to_owned)
}

/// Campaigns that end inside the table of this heading. Those of a table with defaults can be planned.
fn campaigns(heading: &str) -> Vec<String> {
    let server = "[cluster]\ncommand = ['db']\nports = { client = 1 }\n";
    let etcd = format!("{server}client.kind = 'etcd'\n");
    let client = |kind: &str| format!("{server}[cluster.client]\nkind = '{kind}'\n");
    let exec = client("exec") + "command = ['client']\n";
    let http = client("http")
        + "put = { method = 'PUT', path = '/{key}/{value}' }\n\
           cas = { method = 'PUT', path = '/{key}/{from}/{to}', refused = [409] }\n";
    let get = "[cluster.client.get]\nmethod = 'GET'\npath = '/{key}'\n";
    let read = "[[workload.operation]]\nf = 'read'\n";
    let leader = "[cluster.leader]\nhttp = 'http://{ip}'\nleader = '/a'\nis = 'a'\n";
    let for_each_fault = |table: &str| {
        FaultKind::builtin().map(|kind| table.replace("KIND", kind.as_str())).collect::<Vec<_>>()
    };
    let one = match heading {
        TOP => {
            let memory =
                ["register", "lock", "wr"].map(|name| format!("system = 'memory'\nworkload = '{name}'\n"));
            let broadcast = "workload = 'broadcast'\ncluster.command = ['db']\n\
                             cluster.client = { kind = 'exec', command = ['client'] }\n";
            let queue =
                broadcast.replace("broadcast", "queue").replace("] }", "], capabilities = ['queue'] }");
            return [String::new(), broadcast.into(), queue].into_iter().chain(memory).collect();
        }
        "[nemesis.KIND]" => return for_each_fault("[nemesis.KIND]\n"),
        "[schedule.fault.KIND]" => {
            let tables = for_each_fault("[[schedule]]\nat = '1s'\n[schedule.fault.KIND]\n");
            return tables
                .iter()
                .map(|table| table.replace("partition]", "partition]\ncut = 'a|b'"))
                .collect();
        }
        "Conditions on a response" => {
            let table = |key| format!("{http}{get}[cluster.client.get.{key}]\n");
            return vec![table("ok-when"), table("not-done-when")];
        }
        "kind = \"postgres\" and \"mysql\"" => return vec![client("postgres"), client("mysql")],
        "kind = \"etcd\"" | "kind = \"consul\"" | "kind = \"zookeeper\"" => {
            client(heading.split('"').nth(1).unwrap())
        }
        "kind = \"s3\"" => client("s3") + "bucket = 'a'\n",
        "kind = \"exec\"" => exec,
        "kind = \"http\"" => format!("{http}get = {{ method = 'GET', path = '/{{key}}' }}\n"),
        CLIENT => client("redis"),
        "[cluster.client.OPERATION]" => http + get,
        "[nemesis.NAME]" => format!("{etcd}{leader}[nemesis.own]\ninject = 'true'\n"),
        "[[checker]]" => "[[checker]]\nname = 'own'\ncommand = ['sh']\n".into(),
        "[cluster]" => etcd,
        "[cluster.audit]" | "[cluster.upgrade]" => format!("{etcd}{heading}\n"),
        "[cluster.leader]" => etcd + leader,
        "[cluster.role.NAME]" => "[cluster]\nclient.kind = 'etcd'\n\
            role.db = { command = ['db'], ports = { client = 1 }, clients = true }\n\
            [cluster.role.other]\ncommand = ['other']\n"
            .into(),
        "[cluster.ssh]" => etcd + "hosts = ['a', 'b']\n[cluster.ssh]\n",
        "[cluster.control]" => {
            "[cluster]\nexternal = true\naddresses.n1 = '127.0.0.1:1'\nclient.kind = 'etcd'\n\
            [cluster.control]\nkill = 'true'\nstart = 'true'\n"
                .into()
        }
        "[cluster.kubernetes]" | "[cluster.kubernetes.pods]" => {
            let pods = if heading.ends_with("pods]") { "[cluster.kubernetes.pods]\n" } else { "pods." };
            format!(
                "[cluster]\nports.client = 1\nclient.kind = 'etcd'\n[cluster.kubernetes]\ncontext = 'a'\n\
                 namespace = 'a'\nsidecar-image = 'a'\nselected = ['a']\n{pods}selector = 'a'\n"
            )
        }
        "[workload]" | "[[workload.operation]]" => {
            let workload = format!("{exec}[[checker]]\nname = 'own'\ncommand = ['true']\n");
            if heading == "[workload]" { format!("{workload}{read}[workload]\n") } else { workload + read }
        }
        "Distributions" => "[simulation.conditions.latency]\n".into(),
        "[simulation.conditions.priorities]" => format!("sim = true\n{heading}\ndepth = 3\n"),
        "[simulation]" | "[simulation.conditions]" => format!("sim = true\n{heading}\n"),
        _ => format!("{heading}\n"),
    };
    vec![one]
}

fn read(campaign: &str) -> Result<Campaign, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("{campaign}\n# not empty")).unwrap();
    Campaign::read(file.path()).map(|(campaign, _)| campaign).map_err(|error| error.to_string())
}

/// The keys that the parser expects in place of `xx`, if it rejects `xx` as this kind of name.
fn expected(campaign: &str, unknown: &str) -> Option<Keys> {
    let error = read(campaign).err()?;
    let (_, keys) = error.split_once(&format!("unknown {unknown} `xx`"))?;
    Some(quoted(keys).collect())
}

/// The keys that the parser accepts in the table of this heading.
fn accepted(heading: &str) -> Keys {
    let listed = |campaign: &String| {
        let campaign = format!("{campaign}xx = 1");
        let keys = expected(&campaign, "field").or_else(|| expected(&campaign, "variant"));
        keys.unwrap_or_else(|| panic!("{heading}: no list of keys in {:?}", read(&campaign).err()))
    };
    let mut keys: Keys = campaigns(heading).iter().flat_map(listed).collect();
    // Some keys are taken out before the table is parsed, and some are not for users.
    let (unlisted, internal): (&[&str], &[&str]) = match heading {
        TOP => (&["variant", "unset"], &[]),
        CLIENT => (&["kind"], &[]),
        "[schedule.fault.KIND]" => (&["roles", "files"], &[]),
        "[cluster]" => (&[], &["campaign"]),
        "[cluster.kubernetes]" => (&[], &["selected"]),
        "[cluster.ready]" => (&[], &["started"]),
        _ => (&[], &[]),
    };
    keys.extend(unlisted.iter().map(ToString::to_string));
    keys.retain(|key| !internal.contains(&key.as_str()));
    keys
}

#[test]
fn each_table_has_exactly_the_keys_that_the_parser_accepts() {
    for (heading, rows) in documented().into_iter().filter(|(heading, _)| heading != VARIANT) {
        let (rows, mut keys) = (rows.into_keys().collect::<Keys>(), accepted(&heading));
        if heading.starts_with("kind = ") {
            keys = &keys - &accepted(CLIENT);
        }
        let (missing, stale) = (&keys - &rows, &rows - &keys);
        assert!(
            keys == rows,
            "{heading} lacks rows for {missing:?}, and has rows for unknown keys {stale:?}"
        );
    }
}

#[test]
fn the_keys_of_a_variant_are_accepted() {
    for key in documented()[VARIANT].keys() {
        let error = read(&format!("[variant.a]\n{key} = 1")).err().unwrap_or_default();
        assert!(!error.contains("unknown field"), "{error}");
    }
}

#[test]
fn every_nested_table_and_client_kind_is_documented() {
    let tables = documented();
    let all: Vec<Keys> = tables.keys().map(|heading| accepted(heading)).collect();
    for (heading, rows) in &tables {
        let campaign = campaigns(heading).remove(0);
        for key in rows.keys() {
            for value in ["{ xx = 1 }", "[{ xx = 1 }]", "{ a = { xx = 1 } }"] {
                let Some(keys) = expected(&format!("{campaign}{key} = {value}"), "field") else { continue };
                let keys = &keys - &Keys::from(["campaign".into(), "selected".into()]);
                assert!(all.iter().any(|table| keys.is_subset(table)), "{heading}: `{key}` has {keys:?}");
            }
        }
    }
    let row = PAGE.lines().find(|line| line.starts_with("| `kind` | string | required")).unwrap();
    assert_eq!(Some(quoted(row).skip(1).collect()), expected("cluster.client.kind = 'xx'", "variant"));
}

fn plan(campaign: &str) -> Result<Value, String> {
    let plan = CampaignPlan::of(&Registry::builtin(), &read(campaign)?, 1, None);
    let mut plan = plan.map_err(|error| error.to_string())?;
    // This command repeats the keys that were set.
    plan.trials.iter_mut().for_each(|trial| trial.again.clear());
    Ok(serde_json::to_value(plan).unwrap())
}

#[test]
fn setting_a_key_to_its_documented_default_does_not_change_the_plan() {
    let mut wrong = Vec::new();
    for (heading, rows) in documented() {
        for (key, default) in rows.iter().filter_map(|(key, default)| Some((key, (*default)?))) {
            let with_key = |campaign: &String| plan(&format!("{campaign}{key} = {default}"));
            let campaigns = campaigns(&heading);
            // Some keys only apply to some systems or workloads.
            let Some(campaign) = campaigns.iter().find(|campaign| with_key(campaign).is_ok()) else {
                wrong.push(format!("{heading} {key} = {default}: {:?}", with_key(&campaigns[0])));
                continue;
            };
            let is_unchanged = with_key(campaign) == plan(campaign);
            if is_unchanged == NOT_IN_PLANS.contains(&(heading.as_str(), key.as_str())) {
                wrong.push(format!("{heading} {key} = {default}: plan unchanged: {is_unchanged}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn the_flags_that_are_not_keys_are_listed() {
    let help = text(&elenchus(&["test", "--help"]).stdout);
    let flag = |line: &str| {
        let option = line
            .strip_prefix("      --")
            .or_else(|| line.strip_prefix("  -")?.get(1..)?.strip_prefix(", --"));
        Some(option?.split([' ', '.']).next()?.to_owned()).filter(|name| name != "help")
    };
    let flags: Keys = help.lines().filter_map(flag).collect();
    let rows = PAGE.lines().filter(|line| line.starts_with("| `--"));
    let listed = rows.flat_map(|row| quoted(row.split(" | ").next().unwrap()));
    assert_eq!(&flags - &accepted(TOP), listed.map(|flag| flag[2..].to_owned()).collect());
}

#[test]
fn any_key_can_be_set_on_the_command_line() {
    let store = crate::common::Store::new("set");
    let explained = |flags: &str| {
        let (code, said) = store.run(&format!("plan --explain {flags}"));
        assert_eq!(code, Some(0), "{said}");
        Vec::from_iter(said.split_whitespace().filter(|word| *word != "#")).join(" ")
    };
    for (flags, line) in [
        ("--set rate=5", "rate = 5 --set"),
        ("--set rate=5 --rate 7", "rate = 7.0 --rate"),
        ("--system etcd --set cluster.start-timeout=61s", r#"cluster.start-timeout = "61s" --set"#),
        ("--system kafka --variant acks-1 --set time-limit=20s", r#"time-limit = "20s" --set"#),
        ("--system kafka --set nemesis.kill.targets=['one']", r#"nemesis.faults = ["partition", "kill""#),
        ("--system kafka --set nemesis=['...','stop']", r#""pause", "stop"] --set"#),
        (
            "--system etcd --at 127.0.0.1:1 --set cluster.client.serializable=true",
            "serializable = true --set",
        ),
    ] {
        let said = explained(flags);
        assert!(said.contains(line), "{flags}: {said}");
    }
    for (words, part) in [
        ("plan --system etcd --set cluster.client.password={hunter2", "'cluster.client.password=…'"),
        ("plan --set rat=5", "--set: unknown field `rat`; did you mean `rate`?"),
        ("plan --set velocity=5", "expected one of `system`"),
        ("plan --system etcd --set cluster.start-timeout=true", "start-timeout"),
        ("plan --system etcd --at 127.0.0.1:1 --set cluster.env.A=b", "already running"),
        ("test --system etcd --expected --set workload=set", "do not apply"),
    ] {
        let (code, said) = store.run(words);
        assert!(code == Some(254) && said.contains(part), "{words}: {said}");
    }
}

#[test]
fn the_table_of_membership_changes_applies_if_all_faults_include_them() {
    let store = crate::common::Store::new("all-faults");
    for (flags, is_applied) in
        [("etcd --nemesis all", true), ("etcd --nemesis kill", false), ("zookeeper --nemesis all", false)]
    {
        let (code, plan) = store.run(&format!("plan --system {flags}"));
        assert_eq!((code, plan.contains("\"members\":")), (Some(0), is_applied), "{flags}: {plan}");
    }
}
