//! Writes the declared keys into `docs/reference/campaign.md`.

use super::key::Key;
use super::keys::KEYS;
use super::workloads;
use crate::files::generated;
use clap::ArgAction;
use elenchus_workloads::{AnyOption, WorkloadInfo};

/// The type of a key whose flag has a value of this name.
fn type_of(value_name: &str) -> &'static str {
    match value_name {
        "BOOL" => "boolean",
        "DURATION" => "duration",
        "BYTES" => "size",
        "PERCENT" => "percentage",
        "FILE" => "path",
        "HZ" => "number",
        "N" | "PORT" | "SEED" | "DEPTH" => "integer",
        "BOOL|posix" => "boolean or `posix`",
        "N|NAMES" => "integer or list",
        "N|Nn" | "NODES" => "integer or string",
        "READ,WRITE" => "two integers",
        "WORKLOAD" => "string or table",
        "FAULTS" => "string, list or table",
        _ => "string",
    }
}

fn row(key: &Key) -> String {
    let words = key.arg.get_possible_values();
    let words: Vec<String> = words.iter().map(|word| format!("`{}`", word.get_name())).collect();
    let value = key.arg.get_value_names().map_or("BOOL", |names| names[0].as_str());
    let (kind, empty) = match (key.arg.get_action(), value) {
        (ArgAction::SetTrue, _) | (_, "BOOL") => ("boolean".into(), "`false`"),
        (_, "SYSTEM") => ("string or list".into(), "none"),
        (ArgAction::Append, _) => ("list".into(), "`[]`"),
        _ if !words.is_empty() => (words.join(", "), "none"),
        _ => (type_of(value).to_owned(), "none"),
    };
    let default = key.default.as_ref().map(|value| format!("`{value}`"));
    let default = default.as_deref().or(key.derived).unwrap_or(empty);
    let see = key.see.map(|page| format!(" ([more]({page}))")).unwrap_or_default();
    format!("| `{}` | {kind} | {default} | {}{see} |\n", key.name, key.summary)
}

/// The row of a workload's option.
fn option_row(option: &dyn AnyOption, workloads: &[WorkloadInfo]) -> String {
    let spec = option.spec();
    let kind = match spec.choices {
        [] => type_of(spec.value_name.unwrap_or("BOOL")).to_owned(),
        choices => Vec::from_iter(choices.iter().map(|(word, _)| format!("`{word}`"))).join(", "),
    };
    let default = if workloads.iter().any(|workload| workload.default_of(option) != option.default()) {
        format!("{}, or [by workload](workloads.md)", option.default())
    } else if option.default() == "" || option.default().is_null() {
        "none".to_owned()
    } else {
        format!("`{}`", option.default())
    };
    let meaning = spec.help.split(" [default: ").next().unwrap_or_default().replace('*', "\\*");
    format!("| `{}` | {kind} | {default} | {meaning} |\n", spec.name)
}

#[test]
fn the_page_is_what_the_keys_declare() {
    let mut tables = String::new();
    for keys in KEYS.chunk_by(|one, next| one.group == next.group) {
        tables +=
            &format!("\n**{}**\n\n| key | type | default | meaning |\n|---|---|---|---|\n", keys[0].group);
        tables.extend(keys.iter().map(row));
    }
    let mut builtin = Vec::new();
    elenchus_workloads::builtin(&mut builtin);
    tables += "\n**Workload options**\n\n| key | type | default | meaning |\n|---|---|---|---|\n";
    let is_builtin = |option: &&dyn AnyOption| {
        builtin.iter().any(|it: &WorkloadInfo| it.option(option.spec().name).is_some())
    };
    tables.extend(
        workloads::options().into_iter().filter(is_builtin).map(|option| option_row(option, &builtin)),
    );
    generated::part("docs/reference/campaign.md", "src/settings/keys.rs", &tables);
}
