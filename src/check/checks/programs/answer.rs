//! Reads the JSON object that a checker program prints.

use crate::plan::{NAME_RULE, is_name};
use elenchus_core::event::Index;
use elenchus_core::verdict::Validity;
use serde::Deserialize;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Answer {
    pub verdict: Validity,
    pub reason: String,
    pub class: Option<String>,
    /// The `index` of an event of each operation.
    pub operations: Option<Vec<Index>>,
    pub violations: Option<Vec<Violation>>,
    /// What the program could not finish checking.
    pub unchecked: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `class` and `reason`")]
pub(super) struct Violation {
    pub class: String,
    pub reason: String,
    pub operations: Option<Vec<Index>>,
}

impl Answer {
    pub fn parse(output: &[u8]) -> Result<Answer, String> {
        // serde would also take a list for a struct.
        if !output.trim_ascii_start().starts_with(b"{") {
            return Err("expected exactly one JSON object".into());
        }
        let answer: Answer = serde_json::from_slice(output).map_err(|error| error.to_string())?;
        check_words(&answer.reason, answer.class.as_deref())?;
        for (number, violation) in (1..).zip(answer.violations.iter().flatten()) {
            if answer.verdict != Validity::Invalid {
                return Err("with `violations`, `verdict` must be `invalid`".into());
            }
            check_words(&violation.reason, Some(&violation.class))
                .map_err(|why| format!("violation {number}: {why}"))?;
        }
        Ok(answer)
    }
}

fn check_words(reason: &str, class: Option<&str>) -> Result<(), String> {
    if reason.trim().is_empty() {
        return Err("`reason` is empty".into());
    }
    if !class.is_none_or(is_name) {
        return Err(format!("`class` must consist of {NAME_RULE}"));
    }
    Ok(())
}
