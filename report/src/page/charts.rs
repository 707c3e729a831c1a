//! Plots of latencies, rates and open operations over the same time axis, with the faults in force in the
//! background.
//!
//! The curves are SVG that stretches with the page, while lines and labels keep their size, so that the axes
//! are readable on phones and on wide screens. The script draws the latencies of single operations on a
//! canvas in the same frame.

use super::parts::{fault_entries, legend_entry, noscript};
use crate::content::Content;
use crate::escape::shorten;
use crate::fault_colours;
use crate::scale::{Decades, Linear, count, counted, duration, plain};
use crate::series::QUANTILE_NAMES;
use elenchus_core::sorting::OrderBy;
use maud::{Markup, html};

/// All charts.
pub fn render(content: &Content) -> Markup {
    html! {
        section #plots {
            h2 { "Plots" }
            @if content.timed {
                (shades_legend(content))
                p.soft.small.hint {
                    "Hover over a plot to see its values. Click to jump to that time in the timeline below."
                }
                (scatter(content))
                (quantiles(content))
                (rates(content))
                (open(content))
            } @else {
                p.soft { "The history has no timestamps, so there are no plots." }
            }
        }
    }
}

/// The most functions that have a panel of their own; the others share one.
pub const PANELS_MAX: usize = 5;

/// The panels of the latency scatter: their names, and the functions in each.
pub fn panels(content: &Content) -> Vec<(String, Vec<u16>)> {
    let names = &content.operations.functions;
    if names.len() <= PANELS_MAX {
        return names.iter().enumerate().map(|(f, name)| (name.clone(), vec![f as u16])).collect();
    }
    let mut counts: Vec<(usize, usize)> = vec![(0, 0); names.len()];
    counts.iter_mut().enumerate().for_each(|(f, entry)| entry.1 = f);
    for op in content.operations.iter() {
        counts[(op.f as usize).min(names.len() - 1)].0 += 1;
    }
    counts.order_by_key(|&(n, f)| (std::cmp::Reverse(n), f));
    let mut panels: Vec<(String, Vec<u16>)> =
        counts.iter().take(PANELS_MAX - 1).map(|&(_, f)| (names[f].clone(), vec![f as u16])).collect();
    let others: Vec<u16> = counts.iter().skip(PANELS_MAX - 1).map(|&(_, f)| f as u16).collect();
    panels.push((format!("{} others", others.len()), others));
    panels
}

/// The axis of the latency scatter plots.
pub fn latency_axis(content: &Content) -> Decades {
    Decades::holding(content.operations.iter().filter_map(|op| op.took()))
}

/// The outcomes in a legend: the suffix of the CSS class, and the name.
const OUTCOMES: [(&str, &str); 3] = [("ok", "ok"), ("fail", "fail"), ("info", "info (indeterminate)")];

fn shades_legend(content: &Content) -> Markup {
    let kinds = content.fault_kinds();
    html! {
        ul.legend #legend aria-label="Shades" {
            (fault_entries(&kinds))
            @if kinds.is_empty() {
                li { "no faults in this history" }
            }
            (leader_entry(content))
        }
    }
}

/// The legend of the dashed lines that every plot has.
pub(super) fn leader_entry(content: &Content) -> Markup {
    html! {
        @if !content.leaders.is_empty() {
            @let mark = html! { path d="M9 0V12" stroke="currentColor" stroke-dasharray="3 3" {} };
            (legend_entry(mark, "leader observed (node · term)"))
        }
    }
}

fn legend(entries: &[(&str, &str)], mark: fn(&str) -> Markup) -> Markup {
    html! {
        ul.legend { @for (class, name) in entries { (legend_entry(mark(class), name)) } }
    }
}

fn dot(class: &str) -> Markup {
    html! { circle cx="9" cy="6" r="4" class={ "d-" (class) } {} }
}

fn dash(class: &str) -> Markup {
    html! { path d="M0 6H18" stroke-width="2.4" class={ "s-" (class) } {} }
}

fn scatter(content: &Content) -> Markup {
    let (axis, panels) = (latency_axis(content), panels(content));
    let mut entries = OUTCOMES.to_vec();
    if !content.anomalies.is_empty() {
        entries.push(("guilty", "contradicts other operations"));
    }
    let is_low = content.operations.functions.len() > 1;
    let (drawn, total) = (content.drawn.len() as u64, content.operations.count as u64);
    html! {
        figure.chart #latency-raw {
            h3 { "Latency of each operation" }
            (legend(&entries, dot))
            @if panels.is_empty() { p.soft { "There are no operations." } } @else { (strips(content)) }
            @for (panel, (name, functions)) in panels.iter().enumerate() {
                @let is_last = panel + 1 == panels.len();
                @let functions: Vec<String> = functions.iter().map(u16::to_string).collect();
                div.plot.low[is_low] data-plot {
                    (frame(content, panel == 0, decade_grid(axis)))
                    canvas.scatter data-f=(functions.join(" ")) data-low=(axis.low) data-high=(axis.high)
                        role="img" aria-label={ "Latency of " (name) " over time; quantiles follow" } {}
                    (decade_labels(axis, !is_low, is_last))
                    span.panel { (name) }
                    @if is_last { (time_labels(content)) }
                }
                @if is_last { div.ticks {} } @else { div.gap {} }
            }
            figcaption {
                "Time from invocation to completion (log scale), plotted at invocation time. "
                @if drawn < total { "Showing " (count(drawn)) " of " (counted(total, "operation")) "." }
            }
            (noscript("individual operations are", "latency-raw.png"))
        }
    }
}

fn quantiles(content: &Content) -> Markup {
    let series = &content.series;
    let axis = Decades::holding(series.latency.iter().flatten().flatten().copied());
    let entries: Vec<(&str, &str)> = ["q0", "q1", "q2", "q3"].into_iter().zip(QUANTILE_NAMES).collect();
    let curve = |q: usize| {
        line(series.latency.iter().enumerate().map(|(step, quantiles)| {
            quantiles.map(|quantiles| (place(content, series.middle(step)), axis.place(quantiles[q])))
        }))
    };
    let curves = html! {
        (decade_grid(axis))
        @for q in (0..QUANTILE_NAMES.len()).rev() {
            path class={ "s-q" (q) } d=(curve(q)) {}
        }
    };
    html! {
        figure.chart #latency-quantiles {
            h3 { "Latency quantiles of ok operations" }
            (legend(&entries, dash))
            (plot(content, false, curves, decade_labels(axis, true, true)))
            figcaption { "In buckets of " (duration(series.step)) ", by invocation time (log scale)." }
        }
    }
}

fn rates(content: &Content) -> Markup {
    let series = &content.series;
    let most = (0..3).flat_map(|o| series.rate(o)).fold(0.0, f64::max);
    let axis = Linear::holding(most, 1.0, 4);
    let point = |(step, rate)| Some((place(content, series.middle(step)), axis.place(rate)));
    let curves = html! {
        (linear_grid(axis))
        @for (outcome, (class, _)) in OUTCOMES.iter().enumerate() {
            path class={ "s-" (class) } d=(line(series.rate(outcome).enumerate().map(point))) {}
        }
    };
    html! {
        figure.chart #rate {
            h3 { "Operations per second" }
            (legend(&OUTCOMES, dash))
            (plot(content, false, curves, linear_labels(axis)))
            figcaption { "By completion time, in buckets of " (duration(series.step)) "." }
        }
    }
}

fn open(content: &Content) -> Markup {
    let series = &content.series;
    let most = series.open.iter().copied().max().unwrap_or(0);
    let axis = Linear::holding(f64::from(most), 4.0, 4);
    let stair = |(step, &open): (usize, &u32)| {
        format!("V{}H{}", y(axis.place(f64::from(open))), x(place(content, series.bounds(step).1)))
    };
    let stairs: String = series.open.iter().enumerate().map(stair).collect();
    let area = html! {
        (linear_grid(axis))
        path.area d={ "M0 100" (stairs) "V100Z" } {}
    };
    html! {
        figure.chart #open {
            h3 { "Operations in flight" }
            (plot(content, true, area, linear_labels(axis)))
            figcaption { "Maximum per bucket of " (duration(series.step)) "." }
        }
    }
}

/// A plot with one panel, and the labels of its vertical axis.
pub(super) fn plot(content: &Content, is_low: bool, curves: Markup, labels: Markup) -> Markup {
    html! {
        (strips(content))
        div.plot.low[is_low] data-plot { (frame(content, true, curves)) (labels) (time_labels(content)) }
        div.ticks {}
    }
}

/// The frame of a plot, 1000 × 100 units: faults, grid and curves, with the leaders in front.
fn frame(content: &Content, is_first: bool, curves: Markup) -> Markup {
    html! {
        svg viewBox="0 0 1000 100" preserveAspectRatio="none" aria-hidden="true" {
            @for shade in content.in_force() {
                @let (from, until) = (place(content, shade.from), place(content, shade.until));
                rect class={ "band " (fault_colours::class(&shade.fault)) } x=(x(from)) y="0"
                    width=(format!("{:.2}", (1000.0 * until - 1000.0 * from).max(0.6))) height="100" {}
            }
            (curves)
            @for leader in &content.leaders {
                @let at = x(place(content, leader.time));
                line.leader x1=(at) x2=(at) y1="0" y2="100" {}
            }
        }
        @if is_first { (leader_names(content)) }
    }
}

/// A thin strip for each kind of fault above the plot, which shows the kinds where intervals overlap.
fn strips(content: &Content) -> Markup {
    let in_force = content.in_force();
    html! {
        div.strips aria-hidden="true" {
            @for kind in content.fault_kinds().into_iter().take(STRIPS_MAX) {
                div {
                    @for shade in in_force.iter().filter(|shade| shade.fault == kind) {
                        @let (from, until) = (place(content, shade.from), place(content, shade.until));
                        span class=(fault_colours::class(kind))
                            style={ "left:" (percent(from)) ";width:" (percent(until - from)) } {}
                    }
                }
            }
        }
    }
}

/// The most kinds of fault with a strip.
pub const STRIPS_MAX: usize = 5;

/// The names of the leaders, where there is space.
fn leader_names(content: &Content) -> Markup {
    let mut free = (0.0, 0.0);
    let mut names = Vec::new();
    for leader in &content.leaders {
        let x = place(content, leader.time);
        let text = leader.label();
        // A name takes about a twelfth of a plot on a wide screen, and a quarter on a phone.
        if x < free.0 {
            continue;
        }
        let is_second = x < free.1;
        free.0 = x + 0.075;
        if !is_second {
            free.1 = x + 0.25;
        }
        names.push((x, is_second, text));
    }
    html! {
        @for (x, is_second, text) in names {
            span.lead.second[is_second].end[x > 0.82] style={ "left:" (percent(x)) } { (shorten(&text, 18)) }
        }
    }
}

/// A curve through the points, interrupted where there is none.
fn line(points: impl Iterator<Item = Option<(f64, f64)>>) -> String {
    let mut path = String::new();
    let mut is_down = false;
    for point in points {
        match point {
            Some((at, value)) if is_down => path += &format!("L{} {}", x(at), y(value)),
            // A point without neighbours is drawn as a short dash.
            Some((at, value)) => path += &format!("M{} {}h0.8", x(at), y(value)),
            None => {}
        }
        is_down = point.is_some();
    }
    path
}

fn decade_grid(axis: Decades) -> Markup {
    grid(axis.ticks().map(|(nanos, _)| axis.place(nanos)))
}

fn linear_grid(axis: Linear) -> Markup {
    grid(axis.ticks().map(|value| axis.place(value)))
}

fn grid(places: impl Iterator<Item = f64>) -> Markup {
    html! { @for at in places.map(y) { line.grid x1="0" x2="1000" y1=(at) y2=(at) {} } }
}

/// The labels of a logarithmic axis; every other one if a low plot has many. The lowest label is left out if
/// another plot follows below.
fn decade_labels(axis: Decades, is_high: bool, is_last: bool) -> Markup {
    let every = if is_high || axis.high - axis.low <= 5 { 1 } else { 2 };
    let ticks = axis.ticks().step_by(every).skip(usize::from(!is_last));
    labels(ticks.map(|(nanos, text)| (axis.place(nanos), text)))
}

fn linear_labels(axis: Linear) -> Markup {
    labels(axis.ticks().map(|value| (axis.place(value), plain(value))))
}

pub(super) fn labels(labels: impl Iterator<Item = (f64, String)>) -> Markup {
    html! { @for (place, text) in labels { span.y style={ "bottom:" (percent(place)) } { (text) } } }
}

/// The labels of the time axis; every other one is hidden on phones.
fn time_labels(content: &Content) -> Markup {
    let axis = time_axis(content);
    html! {
        @for (i, at) in axis.ticks().enumerate() {
            @let place = axis.place(at);
            span.x.second[i % 2 == 1].end[place > 0.97] style={ "left:" (percent(place)) } {
                (time_label(at, axis.step))
            }
        }
    }
}

/// The coordinate in the frame of a place from 0 (left) to 1.
pub(super) fn x(place: f64) -> String {
    format!("{:.2}", 1000.0 * place)
}

/// The coordinate in the frame of a place from 0 (bottom) to 1.
pub(super) fn y(place: f64) -> String {
    format!("{:.2}", 100.0 - 100.0 * place)
}

fn percent(place: f64) -> String {
    format!("{:.2}%", 100.0 * place)
}

/// The time axis, in seconds.
pub fn time_axis(content: &Content) -> Linear {
    Linear::until(content.end as f64 / 1e9, 10)
}

/// The label of a time on an axis with this step, both in seconds.
pub fn time_label(at: f64, step: f64) -> String {
    if at == 0.0 {
        return "0".to_owned();
    }
    let decimals = (-step.log10() - 1e-9).ceil().clamp(0.0, 9.0) as usize;
    format!("{at:.decimals$} s")
}

pub(super) fn place(content: &Content, nanos: u64) -> f64 {
    time_axis(content).place(nanos as f64 / 1e9)
}
