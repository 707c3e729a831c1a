//! `ok-when`, `refused-when` and `absent-when`: conditions on the body of an answer.

use super::not_done::part_of;
use crate::http::Answer;
use serde::{Deserialize, Serialize};

/// A condition on an answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table such as { at = \"/ok\", is = true }")]
pub(crate) struct When {
    /// A pointer (RFC 6901) into a JSON body; without it, the whole body is tested as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    #[serde(default, deserialize_with = "crate::scalar::optional_text")]
    is: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    contains: Option<String>,
}

impl When {
    /// Refuses a condition that any answer would meet.
    pub fn check(&self) -> Result<(), String> {
        match (&self.at, &self.is, &self.contains) {
            (None, None, None) => Err("needs `at`, `is` or `contains`".into()),
            (_, Some(_), Some(_)) => Err("takes either `is` or `contains`".into()),
            (_, _, Some(part)) if part.trim().is_empty() => Err("`contains` must not be empty".into()),
            _ => Ok(()),
        }
    }

    pub fn holds(&self, answer: &Answer) -> bool {
        let Some(found) = part_of(answer, self.at.as_deref()) else { return false };
        self.is.as_ref().is_none_or(|is| *is == found)
            && self.contains.as_ref().is_none_or(|part| found.contains(part))
    }
}
