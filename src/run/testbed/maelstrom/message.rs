//! Takes the line of a message apart. Bodies and values stay text, so that every number keeps its digits.

use serde::Deserialize;
use serde::de::IgnoredAny;
use std::borrow::Cow;

/// A message that a node has printed.
#[derive(Debug, PartialEq)]
pub(super) struct Envelope<'l> {
    pub src: Cow<'l, str>,
    pub dest: Cow<'l, str>,
    pub body: &'l str,
}

/// Why a line is no message.
#[derive(Debug, PartialEq)]
pub(super) enum Mistake {
    NoObject,
    Missing(&'static str),
    Additional(String),
}

/// A JSON string, borrowed unless it has escapes.
#[derive(Deserialize)]
struct Text<'t>(#[serde(borrow)] Cow<'t, str>);

/// Removes one JSON value from the beginning of `rest`, and returns it with its text.
fn take<'t, T: Deserialize<'t>>(rest: &mut &'t str) -> Option<(T, &'t str)> {
    let text = rest.trim_ascii_start();
    let mut values = serde_json::Deserializer::from_str(text).into_iter();
    let value = values.next()?.ok()?;
    let (taken, after) = text.split_at(values.byte_offset());
    *rest = after.trim_ascii_start();
    Some((value, taken))
}

/// Passes each key of a JSON object to `visit`, with the text of its value. `None` if `text` is anything else.
fn scan<'t>(text: &'t str, mut visit: impl FnMut(Cow<'t, str>, &'t str)) -> Option<()> {
    let mut rest = text.trim_ascii().strip_prefix('{')?.trim_ascii_start();
    if rest == "}" {
        return Some(());
    }
    loop {
        let (Text(key), _) = take(&mut rest)?;
        rest = rest.strip_prefix(':')?;
        visit(key, take::<IgnoredAny>(&mut rest)?.1);
        if rest == "}" {
            return Some(());
        }
        rest = rest.strip_prefix(',')?;
    }
}

/// The text of the values of these keys in a JSON object.
pub(super) fn fields<'t, const N: usize>(object: &'t str, keys: [&str; N]) -> [Option<&'t str>; N] {
    let mut values = [None; N];
    scan(object, |key, value| {
        keys.iter().position(|wanted| *wanted == key).into_iter().for_each(|at| values[at] = Some(value));
    });
    values
}

/// The content of a JSON string.
pub(super) fn string(json: &str) -> Option<Cow<'_, str>> {
    serde_json::from_str(json).ok().map(|Text(text)| text)
}

/// The `type` of a body.
pub(super) fn type_of(body: &str) -> Option<Cow<'_, str>> {
    fields(body, ["type"])[0].and_then(string)
}

pub(super) fn parse(line: &str) -> Result<Envelope<'_>, Mistake> {
    let (mut src, mut dest, mut body, mut additional) = (None, None, None, None);
    let scanned = scan(line, |key, value| match &*key {
        "src" => src = string(value),
        "dest" => dest = string(value),
        "body" => body = Some(value),
        "id" => {}
        _ => additional = Some(key.into_owned()),
    });
    scanned.ok_or(Mistake::NoObject)?;
    let envelope = Envelope {
        src: src.ok_or(Mistake::Missing("src"))?,
        dest: dest.ok_or(Mistake::Missing("dest"))?,
        body: body.ok_or(Mistake::Missing("body"))?,
    };
    additional.map_or(Ok(envelope), |key| Err(Mistake::Additional(key)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_is_kept_as_it_was_written() {
        let body = r#"{"x": 123456789012345678901234567890, "y": [1.0, "}\""]}"#;
        let line = format!(" {{ \"body\" : {body} , \"id\":7,\"dest\":\"n\\u0031\", \"src\": \"n0\" }}\r");
        assert_eq!(parse(&line), Ok(Envelope { src: "n0".into(), dest: "n1".into(), body }));
        assert_eq!(fields(body, ["z", "x"]), [None, Some("123456789012345678901234567890")]);
    }

    #[test]
    fn other_lines_are_refused() {
        let good = r#"{"src":"a","dest":"b","body":{}}"#;
        for line in (0..good.len()).map(|end| good[..end].to_owned()).chain([good.repeat(2), "[1]".into()]) {
            assert_eq!(parse(&line), Err(Mistake::NoObject), "{line}");
        }
        assert_eq!(parse(r#"{"src":null,"dest":"b","body":{}}"#), Err(Mistake::Missing("src")));
        assert_eq!(parse(&good.replace("{}", "{},\"x\":1")), Err(Mistake::Additional("x".into())));
    }
}
