//! Turns the output of a checker program into a verdict.

use super::printable;
use crate::check::job::Exhibits;
use crate::check::process::watchdog::Watchdog;
use crate::plan::{NAME_RULE, is_name};
use crate::terminal::shortened;
use elenchus_core::event::Index;
use elenchus_core::verdict::{Anomaly, Validity, Verdict};
use serde::Deserialize;

/// The longest reason that is kept whole, in characters.
const REASON_MAX: usize = 4000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Answer {
    verdict: Validity,
    reason: String,
    class: Option<String>,
    /// The `index` of an event of each operation.
    operations: Option<Vec<Index>>,
}

/// The verdict in the output of the program `name`, or what is wrong with the output.
pub(super) fn verdict(name: &str, output: &[u8], watchdog: &mut Watchdog) -> Result<Verdict, String> {
    let answer = parse(output).map_err(|why| {
        let output = String::from_utf8_lossy(output);
        format!("its output is not a verdict ({}): {}", shortened(&why), shortened(output.trim()))
    })?;
    let mut reason: String = answer.reason.chars().take(REASON_MAX).collect();
    if reason.len() < answer.reason.len() {
        reason.push('…');
    }
    let mut why = printable(&reason);
    let events = answer.operations.unwrap_or_default();
    // If the child process has reached a limit, the verdict counts without its operations.
    let shown = if events.is_empty() { None } else { watchdog.exhibits(events) };
    let Exhibits { first: operations, total } = shown.transpose()?.unwrap_or_default();
    if answer.verdict != Validity::Invalid {
        return Ok(Verdict::new(name, answer.verdict, why));
    }
    if total > operations.len() {
        why += &format!(" (showing the first {} of {total} operations)", operations.len());
    }
    let class = answer.class.unwrap_or_else(|| name.into());
    let anomaly =
        Anomaly { class: class.clone(), key: None, sentence: why.clone(), operations, context: Vec::new() };
    Ok(Verdict { class: Some(class), anomalies: vec![anomaly], ..Verdict::new(name, Validity::Invalid, why) })
}

fn parse(output: &[u8]) -> Result<Answer, String> {
    // serde would also take a list for a struct.
    if !output.trim_ascii_start().starts_with(b"{") {
        return Err("expected exactly one JSON object".into());
    }
    let answer: Answer = serde_json::from_slice(output).map_err(|error| error.to_string())?;
    if answer.reason.trim().is_empty() {
        return Err("`reason` is empty".into());
    }
    if !answer.class.as_deref().is_none_or(is_name) {
        return Err(format!("`class` must consist of {NAME_RULE}"));
    }
    Ok(answer)
}
