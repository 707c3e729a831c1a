//! Prints the summary of a campaign or a hunt, also for `merge`.

use super::{cause, sweep};
use crate::plan::SETTINGS;
use crate::store::results::causes::{self, Finding};
use crate::store::results::{self, Ending, Row, Rows, findings};
use crate::terminal;
use elenchus_core::sorting::OrderBy;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The most trials that are listed below the table.
const LISTED_MAX: usize = 20;

/// Prints the table, then the notable trials, worst first. If a trial's reason `was_printed`, only
/// the names of its checkers are repeated.
pub(super) fn print(rows: &Rows, was_printed: impl Fn(&Row) -> bool) {
    output!("{}", results::table(rows.values(), terminal::width()));
    print_reached(rows);
    let mut bad: Vec<&Row> = rows.values().filter(|row| is_notable(row)).collect();
    bad.order_by_key(|row| (Reverse(row.end), row.trial));
    for row in bad.iter().take(LISTED_MAX) {
        let checkers: Vec<&str> = row.found.iter().map(|found| found.checker.as_str()).collect();
        let short = format!("{} (see above)", checkers.join(", "));
        print_row(row, if was_printed(row) && !checkers.is_empty() { &short } else { &row.why });
        if row.end == Ending::Invalid {
            terminal::wrapped("  signature: ", &Vec::from_iter(row.findings().into_keys()).join(", "));
        }
        output!("  {}", row.again);
    }
    if bad.len() > LISTED_MAX {
        output!("and {} more trials that are not valid or have a warning", bad.len() - LISTED_MAX);
    }
}

/// Prints one trial of each finding. Their directories may be in any of the `shards`.
pub(super) fn print_hunt(rows: &Rows, shards: &[PathBuf]) {
    let calls = results::sweep::table(rows);
    match &calls {
        Some(calls) => sweep::print_table(calls, rows),
        None => print_reached(rows),
    }
    let directory = |row: &Row| shards.iter().map(|shard| shard.join(row.directory())).find(|it| it.is_dir());
    // The table has the warnings of a sweep.
    for row in rows
        .values()
        .filter(|row| row.end == Ending::Valid && is_notable(row) && calls.is_none())
        .take(LISTED_MAX)
    {
        print_row(row, &row.why);
    }
    let explanations = causes::read(rows, shards);
    let confirmed = findings::grouped(rows, Ending::Invalid);
    let void = rows.values().filter(|row| row.is_void()).count();
    let not_reached = rows.values().filter(|row| row.is_void() && row.has_missed_call()).count();
    // The findings come last, so that they stay on the screen.
    for end in [Ending::Unknown, Ending::Broken, Ending::Invalid] {
        for finding in causes::grouped(rows, end, &explanations) {
            let is_confirmed_by_another =
                end == Ending::Unknown && confirmed.contains_key(&finding.signatures[0]);
            if calls.is_none() || !is_confirmed_by_another {
                let doubtful = finding.trials_with_other_faults(rows, &explanations);
                print_finding(&finding, &doubtful, rows.len() - void, directory);
            }
        }
    }
    let [valid, invalid, unknown, broken] = [Ending::Valid, Ending::Invalid, Ending::Unknown, Ending::Broken]
        .map(|end| rows.values().filter(|row| row.end == end).count());
    let findings = causes::grouped(rows, Ending::Invalid, &explanations).len();
    let unknown = unknown - void;
    let not_reached =
        if not_reached > 0 { format!(", {not_reached} did not reach their call") } else { String::new() };
    output!(
        "findings: {findings}; trials: {valid} valid, {invalid} invalid, {unknown} unknown, {broken} broken{not_reached}"
    );
}

/// Prints a finding by one of its trials. The `doubtful` ones may show a second bug. `directory` is that of a trial, if it
/// was kept.
fn print_finding(
    finding: &Finding<'_>,
    doubtful: &[&Row],
    all_trials: usize,
    directory: impl Fn(&Row) -> Option<PathBuf>,
) {
    let Finding { signatures, trials, explanation } = finding;
    let has_recurred = |row: &Row| row.sweep.as_ref().is_some_and(|swept| swept.has_recurred);
    let is_explained = |row: &Row| explanation.is_some_and(|explanation| explanation.trial == row.trial);
    let has_heading = |row: &Row| row.findings().contains_key(&signatures[0]);
    let best = trials.iter().min_by_key(|row| {
        (!is_explained(row), !has_heading(row), directory(row).is_none(), !has_recurred(row))
    });
    let row = best.expect("a finding has a trial");
    terminal::verdict(
        row.end,
        ["", &signatures[0], " "],
        &format!("in {} of {all_trials} trials", trials.len()),
    );
    explanation.inspect(|explanation| cause::print(&explanation.cause, "  "));
    let reasons = row.findings();
    terminal::wrapped(
        "  ",
        signatures.iter().find_map(|signature| reasons.get(signature)).unwrap_or(&&*row.why),
    );
    if signatures.len() > 1 {
        terminal::wrapped("  also seen as: ", &signatures[1..].join(", "));
    }
    print_other_faults(doubtful);
    if row.end == Ending::Invalid
        && let Some(other) = finding.companion()
    {
        terminal::wrapped(
            "  note: ",
            &format!("it occurred only together with {other}, so the two may be one bug"),
        );
    }
    let directory = directory(row);
    if row.sweep.is_some() {
        sweep::print_details(row, trials);
    } else if let Some(trial) = &directory {
        output!("  campaign: {}", trial.join(SETTINGS).display());
    }
    match directory {
        Some(trial) if row.end == Ending::Invalid => {
            cause::print_commands(row.again.split(' ').next().unwrap_or_default(), &trial, *explanation);
        }
        Some(trial) if row.sweep.is_some() => cause::print_report(&trial),
        _ => {}
    }
    output!("  {}\n", row.again);
}

/// Warns that these `trials` of a finding lacked the fault of its cause, and says which faults they had.
fn print_other_faults(trials: &[&Row]) {
    if trials.is_empty() {
        return;
    }
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for kind in trials.iter().flat_map(|row| row.fault_kinds()) {
        *counts.entry(kind).or_default() += 1;
    }
    let kinds = Vec::from_iter(counts.iter().map(|(kind, count)| format!("`{kind}` in {count}")));
    let kinds = if kinds.is_empty() { "none".into() } else { kinds.join(", ") };
    let note = format!(
        "{} of these trials had other faults ({kinds}), and may show a second bug; hunt again after the fix",
        trials.len()
    );
    terminal::wrapped("  note: ", &note);
}

/// Prints which faults and scenarios hit, and which log events occurred.
fn print_reached(rows: &Rows) {
    let lines = Vec::from_iter(results::hits(rows.values()).into_iter().chain(findings::reached(rows)));
    lines.iter().for_each(|line| terminal::wrapped("", line));
    if !lines.is_empty() {
        output!();
    }
}

/// Whether a trial is not valid, or has a warning.
pub(super) fn is_notable(row: &Row) -> bool {
    row.end != Ending::Valid || !row.why.is_empty()
}

/// Prints the verdict and the seed of a trial, with a reason.
pub(super) fn print_row(row: &Row, reason: &str) {
    let (style, word) = if row.has_caveat {
        (Ending::Unknown, "Warning".into())
    } else {
        (row.end, format!("{:?}", row.end))
    };
    terminal::verdict(style, ["", &word, " "], &format!("seed {}: {reason}", row.seed));
}
