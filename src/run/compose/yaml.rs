//! Reads the YAML that `compose config` prints: block style, one key or item on each line.
//!
//! Compose v1 cannot print JSON. This is no parser for the files that people write. All scalars are strings, and
//! one that spans lines loses its indentation and its blank lines.

use serde_json::{Map, Value};

/// Lines that are not blank, with their indentation; the next one is the last.
type Lines<'t> = Vec<(usize, &'t str)>;

pub(super) fn parse(text: &str) -> Value {
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    block(&mut lines.map(|line| (line.len() - line.trim_start().len(), line.trim())).rev().collect())
}

/// The list, map or scalar that begins with the next line.
fn block(lines: &mut Lines<'_>) -> Value {
    let Some(&(indent, first)) = lines.last() else { return Value::Null };
    if first.starts_with("- ") {
        let mut items = Vec::new();
        while let Some((_, item)) = lines.pop_if(|(at, line)| *at == indent && line.starts_with("- ")) {
            let item = &item[2..];
            if item.starts_with("- ") || entry(item).is_some() {
                lines.push((indent + 2, item));
                items.push(block(lines));
            } else {
                items.push(scalar(item, lines, indent));
            }
            skip_deeper(lines, indent);
        }
        return items.into();
    }
    if entry(first).is_none() {
        lines.pop();
        return scalar(first, lines, indent);
    }
    let mut map = Map::new();
    while let Some((key, rest)) =
        lines.last().filter(|(at, _)| *at == indent).and_then(|(_, line)| entry(line))
    {
        lines.pop();
        let is_nested = |&(at, line): &(usize, &str)| at > indent || at == indent && line.starts_with("- ");
        let is_block = (rest.is_empty() || rest.starts_with('&')) && lines.last().is_some_and(is_nested);
        map.insert(unquoted(key).into(), if is_block { block(lines) } else { scalar(rest, lines, indent) });
        skip_deeper(lines, indent);
    }
    map.into()
}

fn skip_deeper(lines: &mut Lines<'_>, indent: usize) {
    while lines.pop_if(|(at, _)| *at > indent).is_some() {}
}

/// The key of a line, and the rest.
fn entry(line: &str) -> Option<(&str, &str)> {
    let (key, rest) = line.split_once(": ").or_else(|| Some((line.strip_suffix(':')?, "")))?;
    let is_inside_quotes = key.starts_with(['"', '\'']) && unquoted(key) == key;
    (!is_inside_quotes && !line.starts_with("- ")).then_some((key, rest))
}

/// The scalar that begins with `first`, and continues on the lines that are deeper than `indent`.
fn scalar(first: &str, lines: &mut Lines<'_>, indent: usize) -> Value {
    let rest = std::iter::from_fn(|| lines.pop_if(|(at, _)| *at > indent)).map(|(_, line)| line);
    if first.starts_with('|') {
        return Vec::from_iter(rest).join("\n").into();
    }
    let is_escaped = first.starts_with('"');
    let join = |text: String, line: &str| match text.strip_suffix('\\').filter(|_| is_escaped) {
        Some(text) => [text, line].concat(),
        None => [&text, line].join(" "),
    };
    let text = rest.fold(first.to_owned(), join);
    match &*text {
        "" | "null" | "{}" | "[]" => Value::Null,
        // JSON has the usual escapes, except that of a space.
        _ if is_escaped => {
            serde_json::from_str(&text.replace("\\ ", " ")).unwrap_or_else(|_| unquoted(&text).into())
        }
        _ if text.starts_with('\'') => unquoted(&text).replace("''", "'").into(),
        _ => text.into(),
    }
}

fn unquoted(text: &str) -> &str {
    ['"', '\''].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn lists_of_both_versions_are_read_and_long_scalars_hide_no_keys() {
        let text = "a:\n  command: x\n    image: y\n  ports:\n  - 1:2/tcp\n  - published: \"3\"\n    target: 4\n  \
                    test:\n    - 'b: c'\n    - |-\n      d: e\n  'on': {}\nz: 1\n";
        let ports = json!(["1:2/tcp", { "published": "3", "target": "4" }]);
        let a = json!({ "command": "x image: y", "ports": ports, "test": ["b: c", "d: e"], "on": null });
        assert_eq!(parse(text), json!({ "a": a, "z": "1" }));
        assert_eq!(parse(""), Value::Null);
        assert_eq!(
            parse("a: \"b\\n\\\n  \\ c: \\\"d\\\"\"\ne: 'f ''g''\n  h'"),
            json!({ "a": "b\n c: \"d\"", "e": "f 'g' h" })
        );
    }
}
