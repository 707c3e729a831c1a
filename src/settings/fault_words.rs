//! A fault of the schedule as `elenchus fault` takes it: `KIND [TARGET] [MODE] [KEY=VALUE]...`, or its whole TOML.

use super::quantity::Span;
use super::{Setting, old_keys, schedule};
use elenchus_core::fault::Fault;
use elenchus_core::process::NodeId;
use serde_json::{Map, Value, json};

/// The keys of a fault. Any other is that of its mode, so that `delay=50ms` stands for `mode.delay=50ms`.
const KEYS: [&str; 6] = ["nodes", "roles", "cut", "shape", "files", "for"];

/// The key that says what a fault of this kind does.
fn mode_key(kind: &str) -> &'static str {
    match kind {
        "clock" => "skew",
        "power" => "loss",
        "resources" => "limit",
        _ => "mode",
    }
}

/// The faults that need a mode, each with examples.
const MODES: [(&str, &str); 8] = [
    ("clock", "bump=-60s"),
    ("connections", "drop-reply=100%, drop-request=100% or reset=20%"),
    ("crash-point", "action=power before=sync"),
    ("damage", "bit-flip, truncate or rollback"),
    ("disk", "full, failing or slow-sync=50ms"),
    ("packets", "delay=50ms or loss=30%"),
    ("power", "unsynced or torn"),
    ("resources", "cpu=20% or memory=64MiB"),
];

/// The fault in a cluster with these nodes and roles, and how long it lasts.
pub(crate) fn read(
    words: &[String],
    nodes: &[NodeId],
    roles: &[&str],
) -> Result<(Fault, Option<Span>), String> {
    let (kind, arguments) = words.split_first().ok_or("name a fault, as in `pause n1`")?;
    let (settings, plain): (Vec<&String>, Vec<&String>) =
        arguments.iter().partition(|word| word.contains('='));
    let (kind, mut body) =
        if kind.trim_start().starts_with('{') { from_toml(kind)? } else { (kind.clone(), Map::new()) };
    match plain[..] {
        [] => {}
        [target] => aim(&kind, target, roles, &mut body),
        [target, mode] => {
            aim(&kind, target, roles, &mut body);
            body.insert(mode_key(&kind).into(), json!(mode));
        }
        [_, _, surplus, ..] => {
            return Err(format!(
                "unexpected `{surplus}`: separate nodes with commas, and write the rest as KEY=VALUE"
            ));
        }
    }
    for setting in settings {
        set(&kind, setting.parse()?, &mut body)?;
    }
    let lasts = body
        .remove("for")
        .map(serde_json::from_value)
        .transpose()
        .map_err(|error| format!("for: {error}"))?;
    if ["nodes", "roles", "cut"].iter().all(|key| !body.contains_key(*key))
        && kind.parse::<elenchus_nemeses::FaultKind>().is_ok()
    {
        return Err(format!("`{kind}` needs a target, such as n1, n1,n2, leader or all"));
    }
    let has_mode = body.keys().any(|key| !KEYS.contains(&key.as_str()));
    if let Some((_, examples)) = MODES.iter().find(|(name, _)| *name == kind && !has_mode) {
        return Err(format!("`{kind}` needs a mode after its target, such as {examples}"));
    }
    let table = toml::Table::try_from(json!({ kind: body })).map_err(|error| error.to_string())?;
    Ok((schedule::read(&table, Some(nodes))?, lasts))
}

fn from_toml(text: &str) -> Result<(String, Map<String, Value>), String> {
    let form = r#"expected one fault, such as '{ kill = { nodes = "n1" } }'"#;
    let document: Value = toml::from_str(&format!("fault = {text}")).map_err(|_| form)?;
    match Vec::from_iter(document["fault"].as_object().into_iter().flatten())[..] {
        [(kind, Value::Object(body))] => Ok((kind.clone(), body.clone())),
        _ => Err(form.into()),
    }
}

fn aim(kind: &str, target: &str, roles: &[&str], body: &mut Map<String, Value>) {
    let is_at_leader = ["leader", "primaries", "leader|*"].contains(&target);
    let (key, value) = match kind {
        "partition" if is_at_leader => ("cut", json!("primaries")),
        "partition" if target.contains(['|', '>']) => ("cut", json!(target)),
        "partition" => ("cut", json!(format!("{target}|*"))),
        _ if is_at_leader => ("nodes", json!("primaries")),
        _ if target == "all" => ("nodes", json!(target)),
        _ if roles.contains(&target) => ("roles", json!(target)),
        _ => ("nodes", target.split(',').map(str::trim).collect()),
    };
    body.insert(key.into(), value);
}

fn set(
    kind: &str,
    Setting { mut path, value }: Setting,
    body: &mut Map<String, Value>,
) -> Result<(), String> {
    let is_mode = path[0] == mode_key(kind) || old_keys::of_mode(kind) == Some(&path[0]);
    if !is_mode && !KEYS.contains(&path[0].as_str()) {
        path.insert(0, mode_key(kind).into());
    }
    let twice = || format!("`{}` is given twice", path.join("."));
    let (last, above) = path.split_last().expect("a setting has a key");
    let mut table = body;
    for key in above {
        table = table.entry(key).or_insert_with(|| json!({})).as_object_mut().ok_or_else(twice)?;
    }
    table.insert(last.clone(), value).map_or(Ok(()), |_| Err(twice()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_text(text: &str) -> Result<(Fault, Option<Span>), String> {
        let words = shlex::split(text).unwrap();
        read(&words, &NodeId::numbered(3), &["db"])
    }

    #[test]
    fn words_mean_what_the_schedule_says() {
        for (words, scheduled) in [
            ("kill leader", r#"{ kill = { nodes = "primaries" } }"#),
            ("pause n1,n3", r#"{ pause = { nodes = ["n1", "n3"] } }"#),
            ("kill db", r#"{ kill = { roles = "db" } }"#),
            ("partition n1", r#"{ partition = { cut = "n1|n2,n3" } }"#),
            ("partition 'n1>*' reset", r#"{ partition = { cut = "n1>n2,n3", mode = "reset" } }"#),
            ("packets all delay=50ms", r#"{ packets = { nodes = "all", mode = { delay = "50ms" } } }"#),
            ("packets n1 loss=30%", r#"{ packets = { nodes = "n1", mode = { loss = "30%" } } }"#),
            ("power n1 loss=torn", r#"{ power = { nodes = "n1", loss = "torn" } }"#),
            ("clock n2 bump=-60s", r#"{ clock = { nodes = "n2", skew = { bump = "-60s" } } }"#),
            (
                "connections n1 delay-request.percent=100 delay-request.time=1s",
                r#"{ connections = { nodes = "n1", mode = { delay-request = { percent = 100, time = "1s" } } } }"#,
            ),
        ] {
            let expected = schedule::read(
                &toml::from_str::<toml::Table>(&format!("a = {scheduled}")).unwrap()["a"]
                    .as_table()
                    .unwrap()
                    .clone(),
                Some(&NodeId::numbered(3)),
            );
            assert_eq!(read_text(words).map(|(fault, _)| fault), expected, "{words}");
            assert_eq!(read_text(&format!("'{scheduled}'")).map(|(fault, _)| fault), expected, "{scheduled}");
            assert!(expected.is_ok(), "{expected:?}");
        }
        assert_eq!(read_text("pause n1 for=2s").unwrap().1, "2s".parse().ok());
    }

    #[test]
    fn a_missing_mode_gets_examples_that_work() {
        for (kind, examples) in MODES {
            assert!(read_text(&format!("{kind} n1")).is_err_and(|why| why.contains(examples)));
            for example in examples.replace(" or ", ", ").split(", ") {
                read_text(&format!("{kind} n1 {example}")).unwrap();
            }
        }
    }

    #[test]
    fn mistakes_are_errors() {
        for words in
            ["", "kill", "kill n1 n2", "kill n1 n2 n3", "disk n1 full mode=failing", "'{'", "pause n1 for=x"]
        {
            assert!(read_text(words).is_err(), "{words}");
        }
    }
}
