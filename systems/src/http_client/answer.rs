//! The meaning of an answer, by the description: done, refused or not done. After any other answer the
//! outcome is indeterminate.

use super::description::Operation;
use super::when::When;
use crate::http::Answer;
use crate::http::session::describe;
use crate::stored_text::decode;
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::value::Value;
use serde_json::Value as Json;

/// The meaning of an answer.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Meaning {
    Done,
    /// Refused, with the value that was found, if the answer contains it.
    Refused(Option<Value>),
    NotDone(Cause),
    Absent,
    Doubt(Cause),
}

impl Meaning {
    /// The outcome of a request whose response has no value.
    pub(super) fn outcome<R>(self, done: impl FnOnce() -> R, saw: impl Fn(Value) -> R) -> Outcome<R> {
        match self {
            Meaning::Done => Outcome::Ok(done()),
            Meaning::Refused(value) => Outcome::Fail(Failure::Refused(value.map(saw))),
            Meaning::NotDone(why) => Outcome::not_done(why),
            Meaning::Absent => Outcome::info("the answer means that the key is absent"),
            Meaning::Doubt(why) => Outcome::Info(why),
        }
    }
}

/// The meaning of this answer. Messages do not contain `secrets`.
pub(super) fn meaning(exchange: &Operation, answer: &Answer, secrets: &[String]) -> Meaning {
    let status = answer.status;
    let has = |list: &[u16]| list.contains(&status);
    let holds = |condition: &Option<When>| condition.as_ref().map(|condition| condition.holds(answer));
    let seen = || exchange.value.as_ref().and_then(|_| value(exchange, answer));
    // First, because a store may use the status of a success or a refusal for such an error.
    if has(&exchange.not_done) || exchange.not_done_when.iter().any(|pattern| pattern.matches(answer)) {
        return Meaning::NotDone(said(answer, secrets).into());
    }
    if has(&exchange.refused) {
        return Meaning::Refused(seen());
    }
    if has(&exchange.absent) {
        return Meaning::Absent;
    }
    if has(&exchange.ok) && holds(&exchange.absent_when) == Some(true) {
        return Meaning::Absent;
    }
    match (has(&exchange.ok), holds(&exchange.refused_when), holds(&exchange.ok_when)) {
        (true, Some(true), _) => Meaning::Refused(seen()),
        (true, _, None | Some(true)) => Meaning::Done,
        _ => Meaning::Doubt(said(answer, secrets).into()),
    }
}

/// The value in an answer; `None` if it has none or it is invalid.
pub(super) fn value(exchange: &Operation, answer: &Answer) -> Option<Value> {
    let text = match &exchange.value {
        None => std::str::from_utf8(&answer.body).ok()?.to_owned(),
        Some(pointer) => match json(answer)?.pointer(pointer)? {
            Json::Null => return Some(Value::Nil),
            Json::String(text) => text.clone(),
            Json::Number(number) => return number.as_i64().map(Value::Int),
            _ => return None,
        },
    };
    let text = match exchange.base64 {
        true => decode(text.trim())?,
        false => text,
    };
    // The store contains text: an integer is recognised by its form.
    Some(text.trim().parse().map_or_else(|_| Value::str(&text), Value::Int))
}

/// The version in the answer to a get.
pub(super) fn version(get: &Operation, answer: &Answer) -> Option<String> {
    match get.version_header() {
        Some(name) => answer.header(name).map(str::to_owned),
        None => text_at(answer, get.version.as_ref()?),
    }
}

/// The text at this pointer.
pub(super) fn text_at(answer: &Answer, pointer: &str) -> Option<String> {
    json(answer)?.pointer(pointer).map(plain)
}

/// A description of the answer, without secrets that the server may have repeated.
pub(super) fn said(answer: &Answer, secrets: &[String]) -> String {
    describe(answer.status, &String::from_utf8_lossy(&answer.body), secrets)
}

fn json(answer: &Answer) -> Option<Json> {
    serde_json::from_slice(&answer.body).ok()
}

/// A JSON value as text; a string without quotes.
fn plain(value: &Json) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exchange(rest: &str) -> Operation {
        toml::from_str(&format!("method = \"GET\"\npath = \"/{{key}}\"\n{rest}")).expect("well written")
    }

    fn answer(status: u16, body: &str) -> Answer {
        Answer { status, headers: Default::default(), body: body.to_owned().into() }
    }

    #[test]
    fn after_an_unknown_status_the_outcome_is_in_doubt() {
        let cas = exchange("refused = [409]\nnot-done = [429]\nvalue = \"/now\"");
        let means = |status, body: &str| meaning(&cas, &answer(status, body), &[]);
        assert_eq!(means(200, ""), Meaning::Done);
        assert_eq!(means(409, "{\"now\": 3}"), Meaning::Refused(Some(Value::Int(3))));
        assert_eq!(means(409, "garbage"), Meaning::Refused(None));
        assert!(matches!(means(429, "busy"), Meaning::NotDone(_)));
        for status in [201, 301, 302, 307, 400, 404, 500, 503] {
            assert!(matches!(means(status, ""), Meaning::Doubt(_)), "{status}");
        }
    }

    #[test]
    fn a_refusal_may_be_recognised_by_the_body() {
        let cas =
            exchange("ok-when = { at = \"\", is = \"true\" }\nrefused-when = { at = \"\", is = \"false\" }");
        assert_eq!(meaning(&cas, &answer(200, "true"), &[]), Meaning::Done);
        assert_eq!(meaning(&cas, &answer(200, "false"), &[]), Meaning::Refused(None));
        assert!(matches!(meaning(&cas, &answer(200, "<html>"), &[]), Meaning::Doubt(_)));
        let there = exchange("refused-when = { at = \"/seen\" }");
        assert_eq!(meaning(&there, &answer(200, "{\"seen\": null}"), &[]), Meaning::Refused(None));
    }

    #[test]
    fn a_failure_may_be_recognised_by_the_body() {
        let patterns = "[{ contains = 'no leader' }, { is = 'busy' }, { at = '/error/code', is = '7' }]";
        let cas = exchange(&format!("refused = [409]\nnot-done-when = {patterns}"));
        let means = |status, body: &str| meaning(&cas, &answer(status, body), &[]);
        for (status, body) in [(500, "rpc: no leader"), (409, "busy\n"), (200, r#"{"error": {"code": 7}}"#)] {
            assert!(matches!(means(status, body), Meaning::NotDone(_)), "{body}");
        }
        for body in ["", "leadership lost", "busy committing", r#"{"error": {"code": 77}}"#, "7"] {
            assert!(matches!(means(500, body), Meaning::Doubt(_)), "{body}");
        }
        assert_eq!(means(200, r#"{"error": null}"#), Meaning::Done);
        assert_eq!(means(409, ""), Meaning::Refused(None));
    }

    #[test]
    fn an_absent_key_may_be_recognised_by_the_body() {
        let get = exchange("absent-when = { at = \"/found\", is = \"false\" }\nvalue = \"/value\"");
        assert_eq!(meaning(&get, &answer(200, "{\"found\": false}"), &[]), Meaning::Absent);
        assert_eq!(meaning(&get, &answer(200, "{\"found\": true, \"value\": 1}"), &[]), Meaning::Done);
        assert!(matches!(meaning(&get, &answer(500, "{\"found\": false}"), &[]), Meaning::Doubt(_)));
    }

    #[test]
    fn values_are_read_as_described() {
        let read = |rest: &str, body: &str| value(&exchange(rest), &answer(200, body));
        assert_eq!(read("", "42\n"), Some(Value::Int(42)));
        assert_eq!(read("", "1 2 "), Some(Value::str("1 2 ")));
        assert_eq!(
            read("value = \"/0/Value\"\nbase64 = true", "[{\"Value\": \"NDI=\"}]"),
            Some(Value::Int(42))
        );
        assert_eq!(read("value = \"/v\"", "{\"v\": null}"), Some(Value::Nil));
        for body in ["", "[]", "{\"v\": 1.5}", "{\"v\": [1]}", "\u{0}"] {
            assert_eq!(read("value = \"/v\"", body), None, "{body}");
        }
        assert_eq!(read("base64 = true", "!"), None);
    }

    #[test]
    fn a_condition_takes_a_boolean_or_a_part_of_the_body() {
        let cas = exchange("ok-when = { at = '/ok', is = true }\nrefused-when.contains = 'mismatch'");
        let means = |body: &str| meaning(&cas, &answer(200, body), &[]);
        assert_eq!(means(r#"{"ok": true}"#), Meaning::Done);
        assert_eq!(means("value mismatch at 7"), Meaning::Refused(None));
        assert!(matches!(means(r#"{"ok": false}"#), Meaning::Doubt(_)));
        for vague in ["{}", "{ contains = '' }"] {
            assert!(exchange(&format!("ok-when = {vague}")).ok_when.unwrap().check().is_err());
        }
    }
}
