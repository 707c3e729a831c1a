//! A page of Hermitage (<https://github.com/ept/hermitage>): Markdown with a setup, and scripts that each follow a claim.

use super::runner::{Sent, Status, mismatch};
use super::script::Script;
use elenchus_systems::sql::description::Protocol;

pub(crate) struct Case {
    /// The paragraph before the script.
    pub claim: String,
    pub script: Result<Script, String>,
}

/// The code blocks that have sessions. Their lines keep the numbers that they have in the page.
pub(crate) fn cases(page: &str, protocol: Protocol) -> Vec<Case> {
    let (mut cases, mut setup, mut before) = (Vec::new(), String::new(), 0);
    let parts: Vec<&str> = page.split("```").collect();
    let lines = |text: &str| text.matches('\n').count();
    for pair in parts.chunks(2) {
        let [prose, block] = pair else { break };
        let (code, first) = (&block[block.find('\n').unwrap_or(block.len())..], before + lines(prose));
        before = first + lines(block);
        let lower = code.to_ascii_lowercase();
        let has_session = |comment: &str| matches!(comment.trim_start().as_bytes(), [b't', b'0'..=b'9', ..]);
        if lower.split("--").skip(1).any(has_session) {
            let own = if lower.contains("create table") { "" } else { &setup };
            let text = format!("{own}{}{code}", "\n".repeat(first - lines(own)));
            let claim = prose
                .trim()
                .rsplit("\n\n")
                .next()
                .unwrap_or_default()
                .trim_end_matches(':')
                .replace('\n', " ");
            cases.push(Case { claim, script: Script::parse(&text, protocol) });
        } else if lower.contains("create table") {
            setup = "\n".repeat(first) + code;
        }
    }
    cases
}

/// The first way in which a run is not what the claim and the comments say.
pub(crate) fn difference(claim: &str, script: &Script, run: &[Sent], status: &Status) -> Option<String> {
    let expects_abort = script.steps.iter().any(|step| step.comment.to_ascii_lowercase().contains("error"));
    let abort = match run.iter().find_map(|sent| Some((script.steps[sent.step].line, sent.error.as_ref()?))) {
        Some((line, error)) if !expects_abort => Some(format!("line {line} fails with {error}")),
        None if expects_abort => Some("no transaction is aborted".to_owned()),
        _ => None,
    };
    let unblocked = run.iter().filter(|sent| !sent.is_blocked).map(|sent| &script.steps[sent.step]);
    let mut unblocked = unblocked.filter(|step| step.comment.contains("BLOCKS"));
    let is_prevented = claim.contains("not prevent") && !status.is_confirmed();
    abort
        .or_else(|| mismatch(script, run))
        .or_else(|| unblocked.next().map(|step| format!("line {} does not block", step.line)))
        .or_else(|| is_prevented.then(|| "a serial order gives the same results".to_owned()))
}
