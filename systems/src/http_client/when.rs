//! `ok-when`, `refused-when` and `absent-when`: conditions on the body of an answer.

use super::description::Condition;
use super::not_done::part_of;
use crate::http::Answer;
use serde::{Deserialize, Serialize};

/// The successor of [`Condition`].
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

    /// Whether a [`Condition`] can express it.
    pub fn is_released(&self) -> bool {
        self.at.is_some() && self.contains.is_none()
    }
}

impl From<Condition> for When {
    fn from(Condition { at, is }: Condition) -> When {
        When { at: Some(at), is, contains: None }
    }
}

impl From<When> for Condition {
    fn from(when: When) -> Condition {
        // What is no pointer fails the description's check, instead of meaning something else.
        let at = when.at.clone().filter(|_| when.is_released()).unwrap_or_else(|| "unsupported".into());
        Condition { at, is: when.is }
    }
}
