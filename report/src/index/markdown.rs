//! The summary of a campaign in GitHub-flavoured Markdown.
//!
//! It has no links, because a CI service shows it apart from the artifacts. Its limits keep it below the
//! 1 MiB that GitHub accepts.

use super::Status;
use super::campaign::{Campaign, Group};
use super::parts::{NAME_CHARS_MAX, WHY_CHARS_MAX, count_of};
use crate::escape::shorten;
use crate::scale::{count, counted};
use elenchus_core::code_span::{self, Part, code};

/// The most groups of each status, and the most rows of a table.
const GROUPS_MAX: usize = 20;
/// The most trials of a group.
const TRIALS_MAX: usize = 3;
const COMMAND_CHARS_MAX: usize = 1_000;
const SENTENCE_CHARS_MAX: usize = 8_000;

/// The summary.
pub fn render(campaign: &Campaign) -> String {
    let name = text(&shorten(&campaign.name, NAME_CHARS_MAX));
    let mut blocks =
        vec![format!("## Elenchus: {name} is {}", campaign.status().name()), prose(&campaign.why())];
    for finding in campaign.findings.iter().take(GROUPS_MAX) {
        let signature = text(&shorten(&finding.signature, NAME_CHARS_MAX));
        blocks.push(format!("### Finding: {signature} ({})", counted(finding.trials as u64, "trial")));
        blocks.extend(finding.paragraphs().iter().map(|paragraph| prose(paragraph)));
    }
    blocks.extend(left_out(campaign.findings.len(), GROUPS_MAX, "more finding"));
    if !campaign.findings.is_empty() {
        blocks.push("### All trials".to_owned());
    }
    if let Some(calls) = &campaign.calls {
        blocks.push(calls.tally());
        blocks.extend(calls.notes.iter().map(|note| prose(note)));
    }
    blocks.extend(table("workload | trials", &campaign.workloads()));
    blocks.extend(table("fault | hit in", &campaign.faults()));
    for status in Status::ENDED {
        let groups = campaign.groups(status);
        for (name, trials) in groups.iter().take(GROUPS_MAX) {
            let trials: Vec<_> = trials.iter().filter(|trial| !trial.why.is_empty()).collect();
            let name = match name.as_str() {
                _ if trials.is_empty() => continue,
                // Each trial of a sweep names its fault, even if it has no warning.
                "" if status == Status::Valid && campaign.calls.is_none() => ", with a warning".to_owned(),
                "" => String::new(),
                name => format!(": {}", text(name)),
            };
            blocks.push(format!("### {}{name} ({})", status.title(), counted(trials.len() as u64, "trial")));
            for trial in trials.iter().take(TRIALS_MAX) {
                let (path, why) = (shorten(&trial.path, NAME_CHARS_MAX), shorten(&trial.why, WHY_CHARS_MAX));
                blocks.push(format!("Trial {}: {}", text(&path), prose(&why)));
                // Unlike a fence, an indented block cannot be closed by its content.
                blocks.push(format!("    {}", shorten(&trial.again, COMMAND_CHARS_MAX)));
            }
            blocks.extend(left_out(trials.len(), TRIALS_MAX, "more trial"));
        }
        blocks.extend(left_out(groups.len(), GROUPS_MAX, "more group"));
    }
    blocks.join("\n\n") + "\n"
}

fn left_out(all: usize, shown: usize, noun: &str) -> Option<String> {
    (all > shown).then(|| format!("Not shown: {}.", counted((all - shown) as u64, noun)))
}

fn table(columns: &str, groups: &[Group<'_>]) -> Vec<String> {
    if groups.is_empty() {
        return Vec::new();
    }
    let statuses = Status::ENDED.map(Status::name).join(" | ");
    let mut lines = vec![format!("| {columns} | {statuses} |"), "|---|--:|--:|--:|--:|--:|".to_owned()];
    for (name, trials) in groups.iter().take(GROUPS_MAX) {
        let counts = Status::ENDED.map(|status| count(count_of(trials.iter().copied(), status)));
        lines.push(format!("| {} | {} | {} |", text(name), count(trials.len() as u64), counts.join(" | ")));
    }
    [lines.join("\n")].into_iter().chain(left_out(groups.len(), GROUPS_MAX, "more row")).collect()
}

/// A sentence on one line; text between backticks stays code.
fn prose(sentence: &str) -> String {
    let written = |part| match part {
        Part::Words(words) => text(words),
        Part::Code(quoted) => code(quoted),
    };
    // A line break would end a code span, and could begin a heading.
    code_span::parts(&shorten(sentence, SENTENCE_CHARS_MAX)).into_iter().map(written).collect()
}

/// Escapes text that does not begin a line, so that it becomes neither markup nor an automatic link.
fn text(raw: &str) -> String {
    let (mut escaped, mut chars) = (String::new(), raw.chars().peekable());
    while let Some(c) = chars.next() {
        let is_in_address = match c {
            ':' => chars.peek().is_some_and(|next| *next != ' '),
            '.' => escaped.ends_with(['w', 'W']),
            _ => false,
        };
        if is_in_address || "\\`*_[]<>&|~#$@".contains(c) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_text_stays_in_its_code_span_and_other_text_is_escaped() {
        let call = code("UPDATE `<b>` SET ?");
        assert_eq!(prose(&format!("*{call} was lost")), "\\*`` UPDATE `<b>` SET ? `` was lost");
        assert_eq!(prose("read `a`[b]`\n\n# c"), "read `a`\\[b\\]\\`  \\# c");
        assert_eq!(prose("at `GET a_*`, twice"), "at `GET a_*`, twice");
    }
}
