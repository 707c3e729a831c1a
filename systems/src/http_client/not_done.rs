//! `not-done-when`: answers whose body says that the request was not executed.

use super::answer::text_at;
use crate::http::Answer;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value as Json;

/// A test of an answer's body.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table such as { contains = \"no leader\" }")]
pub(crate) struct BodyPattern {
    /// A pointer (RFC 6901) into a JSON body; without it, the whole body is tested as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "crate::scalar::optional_text")]
    is: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    contains: Option<String>,
}

impl BodyPattern {
    /// Refuses a pattern that would match any error: a write that took effect could then count as failed.
    pub fn check(&self) -> Result<(), String> {
        match (&self.is, &self.contains) {
            (Some(text), None) | (None, Some(text)) if !text.trim().is_empty() => Ok(()),
            _ => Err("needs either `is` or `contains`, with the text of the error".into()),
        }
    }

    pub fn matches(&self, answer: &Answer) -> bool {
        let Some(found) = part_of(answer, self.at.as_deref()) else { return false };
        self.is.as_ref() == Some(&found) || self.contains.as_ref().is_some_and(|part| found.contains(part))
    }
}

/// The text at a pointer into the body, or else the whole body.
pub(super) fn part_of(answer: &Answer, pointer: Option<&str>) -> Option<String> {
    match pointer {
        Some(pointer) => text_at(answer, pointer),
        None => Some(String::from_utf8_lossy(&answer.body).trim().to_owned()),
    }
}

/// Reads one pattern or a list. An untagged enum would not say which key is wrong.
pub(super) fn one_or_more<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<BodyPattern>, D::Error> {
    let patterns = match Json::deserialize(deserializer)? {
        Json::Array(patterns) => patterns,
        one => vec![one],
    };
    let parsed = patterns.into_iter().map(serde_json::from_value).collect::<Result<_, _>>();
    parsed.map_err(|error| Error::custom(format!("not-done-when: {error}")))
}
