//! The live view of a running trial: its rates, the faults in force, and the latest events.
//!
//! The server renders it, and [`SCRIPT`] replaces it once per second.

use super::parts::{self, NAME_CHARS_MAX, WHY_CHARS_MAX};
use crate::escape::{Visible, shorten};
use crate::fault_colours;
use crate::faults::{FaultRow, cluster_events, leaders};
use crate::page::parts::{legend_entry, table};
use crate::scale::{Linear, count, plain};
use elenchus_core::fault_log;
use elenchus_core::history::History;
use elenchus_core::note::NoteKind;
use elenchus_core::time::Time;
use maud::{Markup, html};
use std::collections::BTreeMap;

/// The script that updates the view.
pub const SCRIPT: &str = include_str!("live.js");
/// The address from which the page loads [`SCRIPT`].
pub const SCRIPT_PATH: &str = "/live.js";
/// The seconds that the chart shows.
pub const WINDOW: u64 = 60;

/// The seconds over which the current rates are averaged.
const AVERAGED: u64 = 3;
const EVENTS_MAX: usize = 5;
const OUTCOMES: [&str; 3] = ["ok", "fail", "info"];
const SECOND: u64 = 1_000_000_000;

/// What the history of a running trial says so far.
#[derive(Clone, Debug, Default)]
pub struct Live {
    /// The time on the trial's clock, in nanoseconds.
    pub now: u64,
    /// The number of invocations.
    pub invoked: u64,
    /// The number of completions: ok, fail and info.
    pub completed: [u64; 3],
    /// The same for each recent second.
    pub seconds: BTreeMap<u64, [u64; 3]>,
    /// The events of the nemesis; `None` if they cannot be read.
    pub nemesis: Option<History>,
    /// Whether the history has more than what was read.
    pub is_behind: bool,
}

/// The content of the live view, for [`SCRIPT`].
pub fn render(live: &Live) -> String {
    html! { (Visible(section(live))) }.into_string()
}

pub(super) fn section(live: &Live) -> Markup {
    if live.now == 0 {
        return html! { p { "The cluster is starting; " code { "setup.log" } " shows its progress." } };
    }
    let notes = live.nemesis.as_ref().map(fault_log::notes).unwrap_or_default();
    let faults = live.nemesis.as_ref().map(|history| {
        // A fault that could not be injected is not in force.
        let spans = fault_log::spans(history).into_iter().filter(|span| span.proof_injected.is_some());
        let row = |span: fault_log::Span| FaultRow::of(&span, Time(live.now));
        spans.map(row).collect::<Vec<_>>()
    });
    // The current second is incomplete.
    let second = live.now / SECOND;
    let recent = second.saturating_sub(AVERAGED)..second;
    // Rounded up, so that 0 means none.
    let rate = |outcome: usize| {
        let completed: u64 = live.seconds.range(recent.clone()).map(|(_, counts)| counts[outcome]).sum();
        count(completed.div_ceil((recent.end - recent.start).max(1)))
    };
    let events = html! {
        @for event in cluster_events(&notes).iter().rev().take(EVENTS_MAX) {
            tr { td.n { (event.time / SECOND) " s" } td.path { (shorten(&event.text, WHY_CHARS_MAX)) } }
        }
    };
    html! {
        @if let Some(why) = notes.iter().find(|note| note.is(NoteKind::Violation)).and_then(|note| note.field("why")) {
            p #violation { span.word.invalid { "Violation found" } " " (shorten(why, WHY_CHARS_MAX)) }
        }
        @if live.is_behind { p.word.unknown { "Still reading the history; this is not yet its end." } }
        dl.facts.figures {
            div { dt { "elapsed" } dd { (count(second)) " s" } }
            @for (outcome, name) in OUTCOMES.iter().enumerate() {
                div { dt { (name) " per second" } dd id={ "rate-" (name) } { (rate(outcome)) } }
            }
            div { dt { "in flight" } dd { (count(live.invoked.saturating_sub(live.completed.iter().sum()))) } }
            div { dt { "operations" } dd #operations { (count(live.invoked)) } }
            @if let Some(leader) = leaders(&notes).last() { div { dt { "last leader" } dd { (shorten(&leader.node, NAME_CHARS_MAX)) } } }
        }
        (chart(live, faults.as_deref().unwrap_or_default()))
        div.columns {
            div #in-force { h3 { "Faults in force" } (in_force(faults.as_deref())) }
            @if !notes.is_empty() { div #events { h3 { "Latest events" } (table(None, None, &[], events)) } }
        }
    }
}

fn in_force(faults: Option<&[FaultRow]>) -> Markup {
    let Some(faults) = faults else { return html! { p { "The faults in the history cannot be read." } } };
    let rows = html! {
        @for fault in faults.iter().filter(|fault| !fault.healed) {
            tr {
                th scope="row" { (parts::fault(&fault.fault)) }
                td.path { (shorten(&fault.target, WHY_CHARS_MAX)) }
                td.n { "since " (fault.from / SECOND) " s" }
            }
        }
    };
    html! {
        @if faults.iter().all(|fault| fault.healed) { p.soft { "None." } } @else { (table(None, None, &[], rows)) }
    }
}

/// Stacked bars of the completions in each second, and below them a lane for each kind of fault.
fn chart(live: &Live, faults: &[FaultRow]) -> Markup {
    let second = live.now / SECOND;
    let (first, width) = (second.saturating_sub(WINDOW), (second + 1).next_multiple_of(20).min(WINDOW));
    let seconds = || live.seconds.range(first..second);
    let most = seconds().map(|(_, counts)| counts.iter().sum::<u64>()).max().unwrap_or(0);
    let axis = Linear::holding(most as f64, 4.0, 4);
    let x = |nanos: u64| ((nanos as f64 / 1e9 - first as f64) / width as f64).clamp(0.0, 1.0);
    let percent = |share: f64| format!("{:.2}%", 100.0 * share);
    let mut lanes: BTreeMap<&str, Vec<&FaultRow>> = BTreeMap::new();
    for fault in faults.iter().filter(|fault| x(fault.until) > 0.0) {
        lanes.entry(&fault.fault).or_default().push(fault);
    }
    let swatch = |outcome: &str| html! { rect width="18" height="12" class={ "d-" (outcome) } {} };
    html! {
        figure.chart {
            h3 { "Operations per second" }
            ul.legend { @for name in OUTCOMES { (legend_entry(swatch(name), name)) } }
            div.plot {
                svg viewBox={ "0 0 " (width) " " (axis.max) } preserveAspectRatio="none" aria-hidden="true" {
                    @for tick in axis.ticks() { line.grid x2=(width) y1=(tick) y2=(tick) {} }
                    @for (at, counts) in seconds() {
                        @for (outcome, name) in OUTCOMES.iter().enumerate() {
                            rect class={ "d-" (name) } x=((at - first) as f64 + 0.1) width="0.8"
                                y=(axis.max - counts[..=outcome].iter().sum::<u64>() as f64)
                                height=(counts[outcome]) {}
                        }
                    }
                }
                @for tick in axis.ticks() { span.y style={ "bottom:" (percent(axis.place(tick))) } { (plain(tick)) } }
                @for tick in (0..=4).map(|quarter| quarter * width / 4) {
                    span.x.end[tick == width] style={ "left:" (percent(tick as f64 / width as f64)) } {
                        (first + tick) " s"
                    }
                }
            }
            div.ticks {}
            div.strips aria-hidden="true" {
                @for (kind, faults) in &lanes {
                    div {
                        @for (from, until) in faults.iter().map(|fault| (x(fault.from), x(fault.until))) {
                            span class=(fault_colours::class(kind))
                                style={ "left:" (percent(from)) ";width:" (percent(until - from)) } {}
                        }
                    }
                }
            }
            ul.legend { @for kind in lanes.keys() { li { (parts::fault(kind)) } } }
        }
    }
}
