//! Draws a report as one HTML file.
//!
//! Style, script and data are embedded; nothing is loaded. Verdict, anomalies, curves and tables are plain
//! HTML and SVG, which need no script. The script draws the latency scatter plots and the interactive
//! timeline from the same data. All recorded text passes through [`crate::escape`].
//!
//! | module | part of the page |
//! |---|---|
//! | `verdict` | the verdict, its reason, and the verdict of each checker |
//! | `anomaly` | the anomalies, as sentences, diagrams and tables |
//! | `diagram` | the causes of a shrunk violation |
//! | `charts` | plots of latency, rates and open operations |
//! | `timeline` | the interactive timeline |
//! | `tables` | faults, cluster events, statistics, and how to run the trial again |
//! | `data` | the operations as data for the script |
//! | `parts` | tables and legends |

mod anomaly;
pub mod charts;
mod cycle;
mod data;
mod diagram;
mod parts;
mod tables;
mod timeline;
mod verdict;

use crate::content::Content;
use crate::escape::esc;
use crate::fault_colours;

/// Writes into a string, which cannot fail.
macro_rules! put {
    ($out:expr, $($arg:tt)*) => {
        std::fmt::Write::write_fmt($out, format_args!($($arg)*)).expect("writing to a string cannot fail")
    };
}
pub(crate) use put;

const STYLE: &str = include_str!("../page.css");
const SCRIPTS: [&str; 6] = [
    include_str!("../base.js"),
    include_str!("../data.js"),
    include_str!("../charts.js"),
    include_str!("../timeline.js"),
    include_str!("../controls.js"),
    include_str!("../start.js"),
];

/// The page. `pictures` are the PNG files beside it, `failures` the pictures that could not be drawn, with
/// the reasons.
pub fn render(content: &Content, pictures: &[String], failures: &[String]) -> String {
    let mut out = String::with_capacity(256 * 1024);
    head(&mut out, content);
    put!(&mut out, "<main id=\"main\">\n<div id=\"errors\" role=\"alert\"></div>\n");
    verdict::render(&mut out, content, failures);
    anomaly::render(&mut out, content);
    diagram::render(&mut out, content);
    charts::render(&mut out, content);
    timeline::render(&mut out, content);
    tables::render(&mut out, content);
    put!(&mut out, "</main>\n");
    foot(&mut out, pictures);
    put!(&mut out, "<output id=\"readout\" aria-live=\"off\" hidden></output>\n");
    data::render(&mut out, content);
    put!(
        &mut out,
        "<script>\n\"use strict\";\n(() => {{\n{}}})();\n</script>\n</body>\n</html>\n",
        SCRIPTS.concat()
    );
    out
}

fn head(out: &mut String, content: &Content) {
    put!(
        out,
        "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta name=\"color-scheme\" content=\"light dark\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'; \
         script-src 'unsafe-inline'; img-src data:\">\n\
         <link rel=\"icon\" href=\"data:,\">\n<title>{} · {}</title>\n<style>\n{STYLE}{}</style>\n</head>\n<body>\n",
        verdict::word(content.validity),
        esc(&content.name),
        fault_colours::css()
    );
    put!(
        out,
        "<a class=\"skip\" href=\"#main\">Skip to the verdict</a>\n<header class=\"top\">\n<h1>{}</h1>\
         <span class=\"brand\">Elenchus report</span>\n</header>\n<nav class=\"toc\" aria-label=\"Sections\">\n",
        esc(&content.name)
    );
    let sections = [
        ("anomalies", "Anomaly", !content.anomalies.is_empty()),
        ("plots", "Plots", true),
        ("timeline", "Timeline", true),
        ("faults", "Faults", true),
        ("cluster", "Cluster", true),
        ("statistics", "Statistics", true),
        ("again", "Run it again", true),
    ];
    for (id, name, _) in sections.into_iter().filter(|(_, _, there)| *there) {
        put!(out, "<a href=\"#{id}\">{name}</a>\n");
    }
    put!(out, "</nav>\n");
}

fn foot(out: &mut String, pictures: &[String]) {
    put!(out, "<footer>\n<p>Written by Elenchus {}.", env!("CARGO_PKG_VERSION"));
    if !pictures.is_empty() {
        let links: Vec<String> =
            pictures.iter().map(|name| format!("<a href=\"{0}\">{0}</a>", esc(name))).collect();
        put!(out, " The plots are also available as pictures: {}.", links.join(", "));
    }
    put!(out, "</p>\n</footer>\n");
}
