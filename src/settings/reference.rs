//! Writes the declared keys into `docs/reference/campaign.md`.

use super::key::Key;
use super::keys::KEYS;
use clap::ArgAction;
use std::path::Path;

const BEGIN: &str = "<!-- generated from src/settings/keys.rs -->\n";
const END: &str = "<!-- end of the generated part -->";

fn row(key: &Key) -> String {
    let words = key.arg.get_possible_values();
    let words: Vec<String> = words.iter().map(|word| format!("`{}`", word.get_name())).collect();
    let value = key.arg.get_value_names().map_or("BOOL", |names| names[0].as_str());
    let (kind, empty) = match (key.arg.get_action(), value) {
        (ArgAction::SetTrue, _) | (_, "BOOL") => ("boolean".into(), "`false`"),
        (ArgAction::Append, _) => ("list".into(), "`[]`"),
        _ if !words.is_empty() => (words.join(", "), "none"),
        _ => {
            let kind = match value {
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
            };
            (kind.to_owned(), "none")
        }
    };
    let default = key.default.as_ref().map(|value| format!("`{value}`"));
    let default = default.as_deref().or(key.derived).unwrap_or(empty);
    let see = key.see.map(|page| format!(" ([more]({page}))")).unwrap_or_default();
    format!("| `{}` | {kind} | {default} | {}{see} |\n", key.name, key.summary)
}

#[test]
fn the_page_is_what_the_keys_declare() {
    let mut tables = String::new();
    for keys in KEYS.chunk_by(|one, next| one.group == next.group) {
        tables +=
            &format!("\n**{}**\n\n| key | type | default | meaning |\n|---|---|---|---|\n", keys[0].group);
        tables.extend(keys.iter().map(row));
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/reference/campaign.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let (before, after) = (page.split_once(BEGIN).unwrap().0, page.split_once(END).unwrap().1);
    let wanted = format!("{before}{BEGIN}{tables}\n{END}{after}");
    if std::env::var_os("UPDATE").is_some() {
        return std::fs::write(&path, wanted).unwrap();
    }
    assert!(
        page == wanted,
        "{} is out of date: UPDATE=1 cargo test --lib the_page_is writes it",
        path.display()
    );
}
