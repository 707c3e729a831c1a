//! Writes JSON values as TOML in the style of the example campaigns: short tables inline, long lists one item
//! per line. Null members are left out, since TOML has no null.

use serde_json::{Map, Value};

/// Longer tables get a header, and longer lists several lines.
const INLINE_MAX: usize = 80;

/// The keys of a table, then its long tables. `path` is its dotted name with a final dot; empty at the top.
pub(crate) fn table<'v>(path: &str, entries: impl IntoIterator<Item = (&'v String, &'v Value)>) -> String {
    let (mut keys, mut tables) = (String::new(), String::new());
    for (name, value) in entries {
        let (name, text) = (key(name), inline(value));
        match value {
            Value::Null => {}
            Value::Object(inner) if path.is_empty() || text.len() > INLINE_MAX => {
                let body = table(&format!("{path}{name}."), inner);
                // A table that only has tables needs no header.
                let header =
                    if body.starts_with('\n') { String::new() } else { format!("\n[{path}{name}]\n") };
                tables += &(header + &body);
            }
            Value::Array(items) if text.len() > INLINE_MAX => {
                let lines: Vec<String> = items.iter().map(inline).collect();
                keys += &format!("{name} = [\n    {},\n]\n", lines.join(",\n    "));
            }
            _ => keys += &format!("{name} = {text}\n"),
        }
    }
    keys + &tables
}

/// A value without table headers.
pub(crate) fn inline(value: &Value) -> String {
    match value {
        Value::String(text) => string(text),
        Value::Array(items) => format!("[{}]", items.iter().map(inline).collect::<Vec<_>>().join(", ")),
        Value::Object(members) => inline_table(members),
        _ => value.to_string(),
    }
}

fn inline_table(members: &Map<String, Value>) -> String {
    let members = members.iter().filter(|(_, value)| !value.is_null());
    let members: Vec<String> =
        members.map(|(name, value)| format!("{} = {}", key(name), inline(value))).collect();
    if members.is_empty() { "{}".into() } else { format!("{{ {} }}", members.join(", ")) }
}

/// The dotted key with these parts.
pub(crate) fn dotted(path: &[String]) -> String {
    Vec::from_iter(path.iter().map(|name| key(name))).join(".")
}

fn key(name: &str) -> String {
    let is_bare = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    if is_bare { name.into() } else { quoted(name) }
}

/// Scripts and files keep their lines.
fn string(text: &str) -> String {
    let is_literal = !text.contains("''") && text.chars().all(|c| c == '\n' || !c.is_control());
    if is_literal && text.ends_with('\n') { format!("'''\n{text}'''") } else { quoted(text) }
}

/// TOML has the escapes of JSON, and needs one more.
fn quoted(text: &str) -> String {
    Value::from(text).to_string().replace('\x7f', "\\u007f")
}

/// One comment for each line, whatever characters it has.
pub(crate) fn comments(lines: &[String]) -> String {
    lines.iter().map(|line| ["# ", &line.replace(char::is_control, " "), "\n"].concat()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn every_text_is_read_back_as_it_was() {
        for text in
            ["", "a.b", "\"\\", "\n", "a\n'b'\n", "'''\n", "\r\n", "\t\x7f\x1b é", &"long ".repeat(30)]
        {
            let value =
                json!({ text: text, "t": { text: { text: [text, text] }, "z": [{ text: 0.5 }], "y": {} } });
            let written = comments(&[text.into()]) + &table("", value.as_object().unwrap());
            assert_eq!(toml::from_str::<Value>(&written).expect(&written), value, "{written}");
        }
    }
}
