//! Reads the YAML that `compose config` prints. Compose v1 cannot print JSON.
//!
//! The versions of Compose differ in which numbers and booleans they quote, and in whether they print an empty list or
//! leave its key out. So every scalar but null becomes a string, and an empty list or map becomes null.

use serde_json::{Map, Value};
use std::collections::BTreeMap;
use yaml_rust2::parser::{Event, Parser};
use yaml_rust2::scanner::{ScanError, TScalarStyle};

/// The first document of a text; null if it has none.
pub(super) fn parse(text: &str) -> Result<Value, ScanError> {
    let mut reader = Reader { parser: Parser::new_from_str(text), anchors: BTreeMap::new() };
    Ok(reader.next_value()?.unwrap_or_default())
}

struct Reader<'t> {
    parser: Parser<std::str::Chars<'t>>,
    /// Compose v1 prints a value that several services share only once.
    anchors: BTreeMap<usize, Value>,
}

/// The parser's number for a value without an anchor.
const NO_ANCHOR: usize = 0;

impl Reader<'_> {
    /// `None` at the end of the enclosing list, map or document.
    fn next_value(&mut self) -> Result<Option<Value>, ScanError> {
        let (event, _) = self.parser.next_token()?;
        let (value, anchor) = match event {
            Event::Nothing | Event::StreamStart | Event::DocumentStart => return self.next_value(),
            Event::SequenceEnd | Event::MappingEnd | Event::DocumentEnd | Event::StreamEnd => {
                return Ok(None);
            }
            Event::Alias(anchor) => (self.anchors.get(&anchor).cloned().unwrap_or_default(), NO_ANCHOR),
            Event::Scalar(text, style, anchor, _) => (scalar(text, style), anchor),
            Event::SequenceStart(anchor, _) => (self.list()?, anchor),
            Event::MappingStart(anchor, _) => (self.map()?, anchor),
        };
        if anchor != NO_ANCHOR {
            self.anchors.insert(anchor, value.clone());
        }
        Ok(Some(value))
    }

    fn list(&mut self) -> Result<Value, ScanError> {
        let mut items = Vec::new();
        while let Some(item) = self.next_value()? {
            items.push(item);
        }
        Ok(if items.is_empty() { Value::Null } else { items.into() })
    }

    fn map(&mut self) -> Result<Value, ScanError> {
        let mut entries = Map::new();
        while let Some(key) = self.next_value()? {
            let key = key.as_str().map_or_else(|| key.to_string(), str::to_owned);
            entries.insert(key, self.next_value()?.unwrap_or_default());
        }
        Ok(if entries.is_empty() { Value::Null } else { entries.into() })
    }
}

fn scalar(text: String, style: TScalarStyle) -> Value {
    let is_null = style == TScalarStyle::Plain && ["", "~", "null"].contains(&text.as_str());
    if is_null { Value::Null } else { text.into() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn both_versions_of_compose_give_the_same_values() {
        let v1 = "ports:\n- published: 3\n  target: 4\ninit: true\nlabels: {}\nuser: null\n";
        let v2 = "ports:\n  - published: \"3\"\n    target: 4\ninit: \"true\"\nlabels:\nuser:\n";
        let ports = json!([{ "published": "3", "target": "4" }]);
        let expected = json!({ "ports": ports, "init": "true", "labels": null, "user": null });
        assert_eq!([parse(v1).unwrap(), parse(v2).unwrap()], [expected.clone(), expected]);
        assert_eq!(parse("").unwrap(), Value::Null);
    }

    #[test]
    fn a_script_keeps_its_indentation_and_blank_lines() {
        let parsed = parse("command: |\n  if true; then\n    image: x\n\n  fi\n").unwrap();
        assert_eq!(parsed, json!({ "command": "if true; then\n  image: x\n\nfi\n" }));
    }

    #[test]
    fn an_alias_has_the_value_of_its_anchor() {
        let parsed = parse("a: &id001\n- x\nb: *id001\n").unwrap();
        assert_eq!(parsed, json!({ "a": ["x"], "b": ["x"] }));
    }

    #[test]
    fn other_text_is_an_error_with_its_line() {
        let error = parse("services:\n  db: \"open\n").unwrap_err();
        assert!(error.to_string().contains("line 2"), "{error}");
    }
}
