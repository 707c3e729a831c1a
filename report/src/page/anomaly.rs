//! The anomalies: a sentence, a diagram of the operations that prove each, and the same as a table.

use super::parts::{fault_entries, prose, px, table};
use super::witness;
use crate::content::{Content, ShownAnomaly};
use crate::escape::{Visible, shorten};
use crate::fault_colours;
use crate::scale::{counted, counted_as, duration, seconds};
use crate::scene::{BAR_HEIGHT, Bar, Scene, have_times};
use elenchus_core::figure::ModelState;
use elenchus_core::verdict::Exhibit;
use maud::{Markup, html};

/// All anomalies that are shown.
pub fn render(content: &Content) -> Markup {
    let Some((first, others)) = content.anomalies.split_first() else { return html! {} };
    html! {
        section #anomalies {
            h2 { @if others.is_empty() { "Anomaly" } @else { "Anomalies" } }
            (crate::sql::script(&first.sql))
            (card(0, first, content))
            @if !others.is_empty() {
                details #anomalies-more {
                    summary { (counted_as(others.len() as u64, "more anomaly", "more anomalies")) }
                    @for (number, shown) in (1..).zip(others) {
                        (card(number, shown, content))
                    }
                }
            }
            @if content.anomalies_left_out > 0 {
                p.soft {
                    "Another " (counted_as(content.anomalies_left_out as u64, "anomaly", "anomalies"))
                    " are listed in " code { "verdicts.json" } "."
                }
            }
        }
    }
}

fn card(number: usize, shown: &ShownAnomaly, content: &Content) -> Markup {
    let context = &shown.anomaly.context;
    html! {
        article.card id={ "anomaly-" (number) } {
            (Visible(proof(number, shown, content)))
            @if !shown.model_states.is_empty() { (Visible(model_states(&shown.model_states))) }
            (crate::sql::render(&shown.sql))
            @if !context.is_empty() {
                details {
                    summary { (counted(context.len() as u64, "operation")) " for context" }
                    (Visible(exhibits(shown, context, "Related operations")))
                }
            }
        }
    }
}

/// The last states of a model program, each with the update that led to it.
fn model_states(states: &[ModelState]) -> Markup {
    let rows = html! {
        @for (at, state) in states.iter().enumerate() {
            tr {
                td.n { (state.updates) }
                td.mono { (shorten(state.after.as_deref().unwrap_or("the initial state"), TEXT_CHARS_MAX)) }
                td.mono.wide {
                    (shorten(&state.state, SENTENCE_CHARS_MAX))
                    @if state.allows_result { " " b { "(the last state that allows the result)" } }
                    @if at + 1 == states.len() { " " b { "(the state at the contradiction)" } }
                }
            }
        }
    };
    let columns = [("update", true), ("operation", false), ("state after it", false)];
    table(None, Some("States of the model in the longest valid order"), &columns, rows)
}

/// Whether the first word is the name of a node, such as `n1`, which must keep its case.
fn begins_with_name(sentence: &str) -> bool {
    sentence.chars().take_while(|c| *c != ' ').any(|c| c.is_ascii_digit() || c == '/')
}

/// The sentence of an anomaly, and the operations that prove it.
fn proof(number: usize, shown: &ShownAnomaly, content: &Content) -> Markup {
    let anomaly = &shown.anomaly;
    html! {
        // The banner has the sentences of the first one.
        @if number > 0 || content.headline().is_none() {
            @if shown.witness.is_some() {
                h3.capital { (shorten(&shown.name(), TEXT_CHARS_MAX)) }
            }
            p.sentence.verbatim[begins_with_name(&shown.sentence)] { (prose(&shorten(&shown.sentence, SENTENCE_CHARS_MAX))) }
            @if let Some(proof) = &shown.witness { (witness::lines(proof)) }
        }
        p.soft.small {
            code { (anomaly.class) } " found by " (shown.checker)
            @if let Some(key) = &anomaly.key {
                ", key " code { (key) }
            }
        }
        @if let Some(proof) = &shown.witness { (witness::graph(anomaly, proof)) }
        @if let Some(story) = &shown.story {
            figure.graph {
                div.scroll tabindex="0" role="group" aria-label="Calls of the anomaly" {
                    (witness::svg("tall", "The calls and their results", &crate::story::layout(story)))
                }
                figcaption { (shorten(&story.caption, TEXT_CHARS_MAX)) }
            }
        }
        @if let Some(grid) = &shown.revisions {
            figure.graph {
                div.scroll tabindex="0" role="group" aria-label="Revisions of the anomaly" {
                    (witness::svg("tall", "Revisions by node and watch", grid))
                }
                figcaption { "What each node and each watch reported for a revision. Red cells show the violation." }
            }
        }
        @if let Some(scene) = &shown.scene {
            (figure(number, scene))
            @let table = exhibits(shown, &anomaly.operations, "Counterexample");
            @if shown.witness.is_some() {
                details { summary { "Transactions as a table" } (table) }
            } @else {
                (table)
            }
        }
    }
}

fn figure(number: usize, scene: &Scene) -> Markup {
    html! {
        figure.scene {
            div.scroll tabindex="0" role="group" aria-label="Timeline of the anomaly" { (svg(number, scene)) }
            figcaption {
                @if number == 0 {
                    "Each lane is a process, and each bar is an operation from invocation to completion. "
                    @if scene.bars.iter().any(|bar| bar.in_doubt) {
                        "A dashed bar with an arrow is an indeterminate operation: it may take effect at any "
                        "later time. "
                    }
                    "Events are in log order from left to right; distances are not to scale."
                    @if scene.began.is_some() {
                        " Operations that end to the left of the dashed red line completed before the "
                        "contradicting operation began."
                    }
                }
                @if scene.omitted > 0 {
                    " " (counted(scene.omitted as u64, "operation")) " not shown."
                }
            }
            @if !scene.bands.is_empty() {
                ul.legend aria-label="Active faults" { (fault_entries(&scene.fault_kinds())) }
            }
            p.controls {
                button.show-anomaly type="button" data-anomaly=(number) { "Show in the timeline below" }
            }
        }
    }
}

fn svg(number: usize, scene: &Scene) -> Markup {
    let (width, height) = (format!("{:.0}", scene.width), format!("{:.0}", scene.height));
    html! {
        svg id={ "scene-" (number) } width=(width) height=(height) viewBox={ "0 0 " (width) " " (height) }
            style={ "min-width:" (px(scene.width * SCALE_MIN)) "px" }
            role="img" aria-labelledby={ "scene-title-" (number) }
        {
            title id={ "scene-title-" (number) } {
                (counted(scene.bars.len() as u64, "operation")) " by "
                (counted_as(scene.lanes.len() as u64, "process", "processes")) "; the table below lists them"
            }
            (backdrop(scene))
            @for bar in &scene.bars {
                (draw_bar(scene, bar))
            }
        }
    }
}

/// Everything behind the bars: faults, times, lanes, and the call of the contradicting operation.
fn backdrop(scene: &Scene) -> Markup {
    let floor = scene.floor();
    html! {
        @for band in &scene.bands {
            rect class={ "band " (fault_colours::class(&band.fault)) } x=(px(band.from)) y="4"
                width=(px(band.until - band.from)) height=(px(floor - 4.0))
            {
                title { (band.fault) " fault" }
            }
        }
        @for tick in &scene.ticks {
            (upright("stem", tick.x, 22.0, floor + 6.0))
            text.tick x=(px(tick.x)) y=(px(floor + 20.0)) { (tick.text) }
        }
        @for lane in &scene.lanes {
            @let middle = lane.y + BAR_HEIGHT / 2.0;
            line.lane-line x1=(px(scene.left)) x2=(px(scene.width - 8.0)) y1=(px(middle)) y2=(px(middle)) {}
            text.lane-name x="4" y=(px(middle + 4.0)) { (lane.name) }
        }
        @if let Some(x) = scene.began {
            @let anchor = if x > scene.width - 90.0 { "end" } else { "start" };
            (upright("began", x, 18.0, floor + 6.0))
            text.began-name x=(px(x)) y="14" text-anchor=(anchor) { "contradicting call" }
        }
    }
}

fn upright(class: &str, x: f64, top: f64, bottom: f64) -> Markup {
    html! { line class=(class) x1=(px(x)) x2=(px(x)) y1=(px(top)) y2=(px(bottom)) {} }
}

fn draw_bar(scene: &Scene, bar: &Bar) -> Markup {
    let y = scene.lanes.get(bar.lane).map_or(0.0, |lane| lane.y);
    let (from, until, middle) = (bar.from, bar.until, y + BAR_HEIGHT / 2.0);
    html! {
        g.bar.doubt[bar.in_doubt].context[!bar.evidence].guilty[bar.guilty] {
            title { (bar.title) }
            @if bar.in_doubt {
                @let (neck, bottom) = (until - 12.0, y + BAR_HEIGHT);
                path d=(format!(
                    "M{from:.1} {y:.1}H{neck:.1}L{until:.1} {middle:.1}L{neck:.1} {bottom:.1}H{from:.1}Z"
                )) {}
            } @else {
                rect x=(px(from)) y=(px(y)) width=(px(until - from)) height=(px(BAR_HEIGHT)) rx="4" {}
            }
            text x=(px(from + 7.0)) y=(px(middle + 4.0)) { (bar.text) }
        }
    }
}

/// The operations as a table, for readers who do not see the diagram.
fn exhibits(shown: &ShownAnomaly, exhibits: &[Exhibit], caption: &str) -> Markup {
    let columns =
        [("process", false), ("operation", false), ("called", true), ("duration", true), ("events", true)];
    let timed = have_times(exhibits);
    let rows = html! { @for exhibit in exhibits.iter().take(EXHIBITS_MAX) { (exhibit_row(exhibit, shown.nodes.get(&exhibit.call), timed)) } };
    html! {
        (table(None, Some(caption), &columns, rows))
        @if exhibits.len() > EXHIBITS_MAX {
            p.soft { "Showing the first " (EXHIBITS_MAX) " of " (exhibits.len()) "." }
        }
    }
}

fn exhibit_row(exhibit: &Exhibit, node: Option<&String>, timed: bool) -> Markup {
    let took = match (exhibit.done, exhibit.ended) {
        (Some(_), Some(ended)) => duration(ended.0.saturating_sub(exhibit.called.0)),
        (Some(_), None) => "–".to_owned(),
        (None, _) => "indeterminate".to_owned(),
    };
    html! {
        tr class=[exhibit.guilty.then_some("guilty")] {
            th scope="row" { (exhibit.process) @if let Some(node) = node { " on " (shorten(node, NODE_CHARS_MAX)) } }
            td.mono.wide {
                (shorten(&exhibit.text, TEXT_CHARS_MAX))
                @if exhibit.guilty { " " b { "(contradiction)" } }
            }
            td.n { @if timed { (seconds(exhibit.called.0)) } @else { "–" } }
            td.n { (took) }
            td.n { (exhibit.call) " –" @if let Some(done) = exhibit.done { " " (done) } }
        }
    }
}

/// A diagram shrinks this far before it scrolls, since its last operation matters most.
const SCALE_MIN: f64 = 0.7;
const NODE_CHARS_MAX: usize = 40;
const EXHIBITS_MAX: usize = 100;
const TEXT_CHARS_MAX: usize = 400;
const SENTENCE_CHARS_MAX: usize = 2_000;
