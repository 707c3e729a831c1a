//! Draws a report as one HTML file.
//!
//! Style, script and data are embedded; nothing is loaded. Verdict, anomalies, curves and tables are plain
//! HTML and SVG, which need no script. The script draws the latency scatter plots and the interactive
//! timeline from the same data. The templates escape all text, and [`Visible`] shows its invisible
//! characters.
//!
//! | module | part of the page |
//! |---|---|
//! | `cause` | the reasons to doubt a violation, and what experiments have shown of its cause |
//! | `verdict` | the verdict, its reason, and the verdict of each checker |
//! | `anomaly` | the anomalies, as sentences, diagrams and tables |
//! | `witness` | the dependencies and the graph of an anomaly of transactions |
//! | `isolation` | the classes of anomalies, and the isolation levels |
//! | `diagram` | the causes of a shrunk violation |
//! | `logs` | stack traces, and what the nodes logged around the anomaly |
//! | `runs`, `calls` | the runs of an application's command, between the faults; its calls to the cluster |
//! | `exchange` | the sequence diagram of a fault at one call |
//! | `charts` | plots of latency, rates and open operations |
//! | `timeline` | the interactive timeline |
//! | `scenarios` | the scenarios that ran, and those that were left out |
//! | `tables` | faults, cluster events, statistics, and how to run the trial again |
//! | `data` | the operations as data for the script |
//! | `parts` | tables, legends and coordinates |

mod anomaly;
mod calls;
mod cause;
pub(crate) mod charts;
mod data;
mod diagram;
mod exchange;
mod isolation;
mod logs;
pub(crate) mod losses;
pub(crate) mod parts;
mod runs;
mod scenarios;
mod tables;
mod timeline;
pub(crate) mod verdict;
mod witness;

use crate::content::Content;
use crate::escape::Visible;
use crate::{GRAPH, MissingPicture, fault_colours};
use elenchus_checkers::dot;
use maud::{DOCTYPE, Markup, PreEscaped, html};

const POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:";
const STYLE: &str = include_str!("../page.css");
const SCRIPTS: [&str; 6] = [
    include_str!("../base.js"),
    include_str!("../data.js"),
    include_str!("../charts.js"),
    include_str!("../timeline.js"),
    include_str!("../controls.js"),
    include_str!("../start.js"),
];

/// The page. `pictures` are the PNG files beside it, `failures` those that could not be drawn.
pub fn render(content: &Content, pictures: &[String], failures: &[MissingPicture]) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            (head(content))
            body {
                (Visible(header(content)))
                main #main {
                    div #errors role="alert" {}
                    (Visible(cause::render(content)))
                    (Visible(verdict::render(content, failures)))
                    (Visible(losses::render(content)))
                    // This section applies `Visible` itself, because its SQL has line breaks.
                    (anomaly::render(content))
                    (diagram::render(content))
                    (exchange::render(content))
                    (logs::traces(content))
                    (runs::render(content))
                    (calls::render(content))
                    (logs::render(content))
                    (Visible(isolation::render(content)))
                    (Visible(verdict::checkers(content)))
                    (Visible(charts::render(content)))
                    (Visible(timeline::render(content)))
                    (Visible(tables::render(content)))
                }
                (footer(content, pictures))
                output #readout aria-live="off" hidden {}
                (data::render(content))
                script { (PreEscaped(format!("\n\"use strict\";\n(() => {{\n{}}})();\n", SCRIPTS.concat()))) }
            }
        }
        "\n"
    };
    page.into_string()
}

fn head(content: &Content) -> Markup {
    html! {
        head {
            meta charset="utf-8";
            meta name="viewport" content="width=device-width, initial-scale=1";
            meta name="color-scheme" content="light dark";
            meta http-equiv="Content-Security-Policy" content=(POLICY);
            link rel="icon" href="data:,";
            title { (verdict::word(content.validity)) " · " (Visible(&content.name)) }
            style { "\n" (PreEscaped(STYLE)) (PreEscaped(fault_colours::css(content.faults.iter().map(|row| &*row.fault)))) }
        }
    }
}

fn header(content: &Content) -> Markup {
    html! {
        a.skip href="#main" { "Skip to the verdict" }
        header.top {
            h1 { (content.name) }
            span.brand { "Elenchus report" }
        }
        nav.toc aria-label="Sections" {
            @if content.losses().is_some() {
                a href="#losses" { "Missing messages" }
            }
            @if !content.anomalies.is_empty() {
                a href="#anomalies" { "Anomaly" }
            }
            @if !content.exchange.is_empty() {
                a href="#exchange" { "Exchange" }
            }
            @if !content.runs.is_empty() {
                a href="#runs" { "Runs" }
            }
            @if !content.calls.is_empty() {
                a href="#calls" { "Calls" }
            }
            @if content.isolation.is_some() {
                a href="#isolation" { "Isolation" }
            }
            @if !content.excerpts.is_empty() {
                a href="#log-lines" { "Logs" }
            }
            @if !content.verdicts.is_empty() {
                a href="#checks" { "Checks" }
            }
            a href="#plots" { "Plots" }
            a href="#timeline" { "Timeline" }
            a href="#faults" { "Faults" }
            a href="#cluster" { "Cluster" }
            a href="#statistics" { "Statistics" }
            a href="#again" { "Reproduce" }
        }
    }
}

fn footer(content: &Content, pictures: &[String]) -> Markup {
    html! {
        footer {
            p {
                "Generated by Elenchus " (env!("CARGO_PKG_VERSION")) "."
                @if let Some((first, others)) = pictures.split_first() {
                    " The plots are also available as images: "
                    a href=(first) { (first) }
                    @for name in others {
                        ", " a href=(name) { (name) }
                    }
                    "."
                }
                @if dot::render(&content.verdicts).is_some() {
                    " Dependency graph for Graphviz: " a href=(GRAPH) { (GRAPH) } "."
                }
            }
        }
    }
}
