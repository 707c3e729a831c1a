//! Says in the verdict `recovery` that a node did not answer because it had exited, and what it logged.

use crate::files::file;
use crate::files::logs::{Escapes, Lines, Pattern};
use elenchus_checkers::recovery;
use elenchus_core::figure;
use elenchus_core::process::NodeId;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_report::secrets::Secrets;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::path::Path;

/// The figure with the node and its log lines.
pub(crate) const FIGURE: &str = "node_down";
/// The last line seldom has the cause: it follows a stack trace of up to about so many lines.
const TAIL_LINES: usize = 80;
const ERROR: &str = r"^\S.*(?i:error|fatal|exception|assert|panic)|^(?i:error|fatal|exception|assert|panic)";
const QUOTED_MAX: usize = 3;
const CHARS_MAX: usize = 400;

pub(super) fn describe(folder: &Path, verdicts: &mut [Verdict]) -> Option<()> {
    let crashes = verdicts.iter().find_map(|verdict| figure::CRASHES.of(verdict))?;
    let recovery =
        verdicts.iter_mut().find(|it| it.checker == recovery::NAME && it.validity != Validity::Valid)?;
    let answers = figure::FIRST_OK_MS.of(recovery)?;
    let (node, status) = crashes.iter().rev().find_map(|crash| {
        let node = NodeId::new(crash["node"].as_str()?);
        (answers.get(node.node().as_str())? == &Value::Null).then_some((node, crash["status"].as_str()?))
    })?;
    let lines = errors(&folder.join(file::LOGS).join(node.as_str()).join("output.log")).unwrap_or_default();
    let secrets = Secrets::of_trial(folder);
    let lines = Vec::from_iter(lines.iter().map(|line| secrets.hide(line)));
    recovery.why += &format!("; {node} had exited ({status})");
    if !lines.is_empty() {
        recovery.why += &format!(" after logging `{}`", lines.join("`, `"));
    }
    recovery.figures.insert(FIGURE.into(), json!({ "node": node, "log": lines }));
    Some(())
}

/// The last lines of a log that report an error.
fn errors(log: &Path) -> Option<Vec<String>> {
    let (mut lines, mut tail) = (Lines::open(log).ok()?, VecDeque::new());
    while let Some(piece) = lines.next_piece().ok()? {
        tail.push_back(piece.text.chars().take(CHARS_MAX).collect::<String>());
        tail.drain(..tail.len().saturating_sub(TAIL_LINES));
    }
    let error = Pattern::new(ERROR).ok()?;
    // Backticks delimit quoted text in a sentence.
    let shown = tail.iter().map(|line| Escapes::default().strip(line).trim_end().replace('`', "'"));
    let mut errors: Vec<String> = shown.filter(|line| error.find(line).is_some()).collect();
    Some(errors.split_off(errors.len().saturating_sub(QUOTED_MAX)))
}
