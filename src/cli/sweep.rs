//! Prints what is particular to the hunt of an application: its calls, and the table of their faults.

use crate::check::report::index::call_table::{CallRow, CallTable, Mark};
use crate::check::signature;
use crate::store::results::junit::TestCase;
use crate::store::results::{Ending, Row, Rows, Shard, findings, sweep};
use crate::terminal;
use elenchus_core::call_fault::{Action, CallFault};
use elenchus_core::command_run::COMMAND;
use std::collections::BTreeSet;

/// The most calls without any fault that are named below the table.
const UNTRIED_MAX: usize = 5;
/// The width of the widest mark.
const MARK_WIDTH: usize = 4;
/// How many further calls of a finding are named.
const CALLS_MAX: usize = 4;

pub(super) fn print_recordings(rows: &Rows) {
    if let Some(table) = sweep::table(rows) {
        let faults = sweep::untested(rows, Shard::WHOLE);
        let plural = if table.calls.len() == 1 { "" } else { "s" };
        output!("recorded {} distinct call{plural}, with {faults} required faults", table.calls.len());
    }
}

/// What a sweep with `--changed-since` has shown if it has found nothing.
pub(super) fn meaning_of_pass(revision: &str, rows: &Rows) -> String {
    let revision = terminal::in_line(revision);
    if sweep::cells(rows).is_empty() {
        format!(
            "no fault was tried, because the code behind these tests' calls has not changed since {revision}."
        )
    } else {
        format!("no violation found at the calls of the code that has changed since {revision}.")
    }
}

pub(super) fn print_table(table: &CallTable, rows: &Rows) {
    // A name such as `lose-reply` takes two lines.
    let names = Vec::from_iter(table.faults.iter().map(|name| name.split_once('-').unwrap_or(("", name))));
    let widths =
        Vec::from_iter(names.iter().map(|(first, second)| first.len().max(second.len()).max(MARK_WIDTH)));
    let print = |cells: Vec<&str>, rest: &str| {
        let cells = cells.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$} "));
        output!("{}", (String::from_iter(cells) + " " + rest).trim_end());
    };
    print(names.iter().map(|(first, _)| *first).collect(), "");
    print(names.iter().map(|(_, second)| *second).collect(), "call");
    let was_tried = |row: &&CallRow| row.marks.iter().any(|mark| *mark > Some(Mark::NotTried));
    for CallRow { caller, call, marks } in table.calls.iter().filter(was_tried) {
        let cells = marks.iter().map(|mark| mark.map_or("", Mark::symbol));
        print(cells.collect(), &terminal::in_line(&format!("{caller}: {call}")));
    }
    let untried = Vec::from_iter(table.calls.iter().filter(|row| !was_tried(row)));
    if !untried.is_empty() {
        output!("calls that have had no fault yet: {}", untried.len());
    }
    for CallRow { caller, call, .. } in untried.into_iter().take(UNTRIED_MAX) {
        output!("  {}", terminal::in_line(&format!("{caller}: {call}")));
    }
    let count = |(mark, count): (Mark, usize)| format!("{count} {} ({})", mark.name(), mark.symbol());
    output!();
    terminal::wrapped("", &Vec::from_iter(table.counts().into_iter().map(count)).join(", "));
    table.notes.iter().chain(&findings::accepted(rows)).for_each(|note| terminal::wrapped("", note));
    output!();
}

/// Prints where else the trials of a `group` have failed, besides the one that is `shown`.
pub(super) fn print_details(shown: &Row, group: &[&Row]) {
    if may_be_honest_error(shown) {
        terminal::wrapped(
            "  is it real? ",
            "the fault hit the command's own call. If your code is meant to behave like this after a connection error, \
             let the test allow that, or pass the signature to --accept",
        );
    }
    let mut places = BTreeSet::from_iter(group.iter().filter_map(|row| row.call_faults()));
    places.retain(|other| Some(other) != shown.call_faults().as_ref());
    if !places.is_empty() {
        let more = if places.len() > CALLS_MAX { "; and others" } else { "" };
        terminal::wrapped(
            "  also with: ",
            &(Vec::from_iter(places.into_iter().take(CALLS_MAX)).join("; ") + more),
        );
    }
}

/// Whether an assertion has failed after faults that gave the command a connection error, and the proxy saw nothing worse.
fn may_be_honest_error(row: &Row) -> bool {
    let mut faults = row.sweep.iter().flat_map(|swept| &swept.faults);
    let is_error_of_command =
        |fault: &CallFault| fault.caller == COMMAND && fault.action != Action::DelayReply;
    row.findings().keys().all(|found| signature::is_named(found, "command/assertion"))
        && faults.all(is_error_of_command)
}

/// Reports what a hunt had to test and has not, if anything. It keeps the hunt from being valid. Merged shards
/// have no `advice` on how to go on.
pub(super) fn gap(campaign: &str, rows: &Rows, shard: Shard, advice: Option<&str>) -> Option<TestCase> {
    let is_exhausted = rows.values().any(|row| row.sweep.as_ref().is_some_and(|swept| swept.is_last));
    let why = match (sweep::untested(rows, shard), advice) {
        (_, Some(advice)) if rows.is_empty() => format!("no trial has ended; {advice}"),
        (0, _) => sweep::other_gap(rows)?,
        _ if let unreachable @ 1.. = sweep::unreachable(rows, shard) => format!(
            "only tests that fail without a fault reach the calls of {unreachable} faults; make those tests pass \
             reliably, or use --jobs 1 if they disturb each other"
        ),
        (left, None) => format!("faults at calls that were not tested: {left}"),
        (left, Some(_)) if is_exhausted => {
            format!("{left} faults never reached their calls, which differ from run to run")
        }
        (left, Some(advice)) => format!("faults at calls that were not tested: {left}; {advice}"),
    };
    message!("incomplete: {why}");
    let seed = rows.values().next().map_or(0, |row| row.seed);
    let faults = Some("untested faults".into());
    Some(TestCase { end: Ending::Unknown, faults, ..TestCase::unfinished(campaign, seed, &why) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_an_assertion_after_a_broken_connection_of_the_command_may_be_an_honest_error() {
        let may_be_honest = |action: &str, caller: &str, signature: &str| {
            let fault = json!({ "action": action, "caller": caller, "call": "INSERT" });
            let sweep = serde_json::from_value(json!({ "faults": [fault] })).unwrap();
            may_be_honest_error(&Row { sweep, ..Row::example(Ending::Invalid, &[signature]) })
        };
        assert!(may_be_honest("reset", COMMAND, "command/assertion-00000001"));
        assert!(!may_be_honest("delay-reply", COMMAND, "command/assertion-00000001"));
        assert!(!may_be_honest("reset", "worker", "command/assertion-00000001"));
        assert!(!may_be_honest("reset", COMMAND, "command/duplicate-write-00000001"));
    }
}
