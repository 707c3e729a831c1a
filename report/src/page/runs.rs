//! The runs of an application's command, their output and the faults, in the order of time.

use super::parts::{prose, table};
use crate::content::Content;
use crate::escape::Visible;
use crate::faults::FaultRow;
use crate::scale::{duration, seconds};
use elenchus_core::command_run::{CommandRun, Phase};
use elenchus_core::time::Time;
use maud::{Markup, html};

/// The most rows that are listed, half of them from the end.
const ROWS_MAX: usize = 400;

enum Row<'r> {
    /// Consecutive runs that ended in the same way.
    Runs(Vec<&'r CommandRun>),
    Injected(&'r FaultRow),
    Healed(&'r FaultRow),
}

/// Nothing if the trial had no command.
pub fn render(content: &Content) -> Markup {
    let rows = rows(&content.runs, &content.faults);
    let left_out = ROWS_MAX / 2..rows.len().saturating_sub(ROWS_MAX / 2);
    let body = html! {
        @for (position, (time, row)) in rows.iter().enumerate() {
            @if !left_out.contains(&position) {
                tr { td.n { (seconds(*time)) } (cells(row)) }
            } @else if position == left_out.start {
                tr { td {} td colspan="2" { (left_out.len()) " rows are left out." } }
            }
        }
    };
    let tests = content.runs.first().map_or(&[][..], |(run, _)| &run.tests.names);
    html! {
        @if !content.runs.is_empty() {
            section #runs {
                h2 { "Runs of the command" }
                (table(None, None, &[("from", true), ("event", false), ("result", false)], body))
                @if !tests.is_empty() {
                    details {
                        summary { "The tests of the first run (" (tests.len()) ")" }
                        pre { @for name in tests { (Visible(name)) "\n" } }
                    }
                }
                p.soft { "The whole output is in " a href="../logs/command/output.log" { "logs/command/output.log" } "." }
            }
        }
    }
}

fn rows<'r>(runs: &'r [(CommandRun, Time)], faults: &'r [FaultRow]) -> Vec<(u64, Row<'r>)> {
    let began = |(run, ended): &(CommandRun, Time)| ended.0.saturating_sub(run.took.as_nanos() as u64);
    let mut events = Vec::from_iter(runs.iter().map(|run| (began(run), Row::Runs(vec![&run.0]))));
    for fault in faults {
        events.push((fault.from, Row::Injected(fault)));
        events.extend(fault.healed.then_some((fault.until, Row::Healed(fault))));
    }
    events.sort_by_key(|(time, _)| *time);

    let mut rows: Vec<(u64, Row<'r>)> = Vec::new();
    for (time, event) in events {
        match (rows.last_mut(), event) {
            (Some((_, Row::Runs(earlier))), Row::Runs(next)) if are_alike(earlier[0], next[0]) => {
                earlier.extend(next)
            }
            (_, event) => rows.push((time, event)),
        }
    }
    rows
}

fn are_alike(one: &CommandRun, other: &CommandRun) -> bool {
    one.phase == Phase::Faults && other.phase == Phase::Faults && one.summary() == other.summary()
}

fn cells(row: &Row<'_>) -> Markup {
    match row {
        Row::Injected(fault) => html! {
            th scope="row" class="kind" { (Visible(&fault.fault)) " begins" }
            td.wide { (Visible(&fault.target)) }
        },
        Row::Healed(fault) => html! {
            th scope="row" class="kind" { (Visible(&fault.fault)) " is healed" }
            td.wide { @if !fault.hit { "no hit: " } (Visible(prose(&fault.proof))) }
        },
        Row::Runs(runs) => run_cells(runs[0], runs[runs.len() - 1].number),
    }
}

/// The cells of the runs from `first` to the one with the number `last`.
fn run_cells(first: &CommandRun, last: u64) -> Markup {
    let phase = match first.phase {
        Phase::Before => "",
        Phase::Faults => ", with faults",
        Phase::Healed => ", after healing",
        Phase::NewWorkers => ", with restarted workers",
        Phase::Control => ", with the server merely out of reach",
    };
    let is_decisive = first.failure.is_some() && first.phase != Phase::Faults;
    html! {
        th scope="row" class="kind" { @if last > first.number { "runs " (first.number) " to " (last) } @else { "run " (first.number) } (phase) }
        td.wide {
            details open[is_decisive] {
                summary {
                    @match first.summary() { Some(failure) => strong { (Visible(failure)) }, None => "passed" }
                    span.soft { " after " (duration(first.took.as_nanos() as u64)) }
                }
                pre { @for line in first.last_lines.lines() { (Visible(line)) "\n" } }
            }
        }
    }
}
