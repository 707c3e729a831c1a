//! For trials of a SQL database: the statements that the clients sent in an anomaly, and the link to `repro.sql`.

pub mod log;

use crate::content::Content;
use crate::escape::shorten;
use elenchus_core::event::Kind;
use elenchus_core::format::encoding;
use elenchus_core::history::History;
use elenchus_core::verdict::Exhibit;
use log::{Requests, Sent};
use maud::{Markup, html};
use std::path::Path;

/// The script that reproduces an anomaly, in a trial's directory.
pub const REPRO: &str = "repro.sql";

/// The most operations of an anomaly whose statements are shown.
const OPERATIONS_MAX: usize = 10;
/// The most statements that are shown of one operation.
const STATEMENTS_MAX: usize = 100;
const LINE_CHARS_MAX: usize = 1_000;

/// The SQL of one anomaly.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sql {
    /// The lines of each operation.
    operations: Vec<Vec<String>>,
    /// Only the first anomaly has it.
    repro: Option<Repro>,
}

/// What the header of `repro.sql` says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repro {
    /// The name of the anomaly.
    pub anomaly: String,
    /// `confirmed`, or `not reproduced` or `not checked` with the reason.
    pub status: String,
}

impl Repro {
    /// That of a trial; `None` if it has no script.
    pub fn read(folder: &Path) -> Option<Repro> {
        let text = encoding::decode_text(std::fs::read(folder.join(REPRO)).ok()?).ok()?;
        let field = |name, missing| shorten(header_field(&text, name).unwrap_or(missing), LINE_CHARS_MAX);
        Some(Repro { anomaly: field("Anomaly", "an anomaly"), status: field("Status", NOT_CHECKED) })
    }
}

/// The value in a script's first line of the form `-- Name: value`.
pub fn header_field<'t>(script: &'t str, name: &str) -> Option<&'t str> {
    script.lines().find_map(|line| {
        let (key, value) = line.trim_start().strip_prefix("--")?.split_once(':')?;
        key.trim().eq_ignore_ascii_case(name).then(|| value.trim())
    })
}

/// Adds the SQL to each anomaly of the trial in `folder`.
pub(crate) fn add(content: &mut Content, folder: &Path, history: &History) {
    // The counterexample of `bank` is a single read, which says little without the transfers around it.
    let exhibits = content.anomalies.iter().map(|shown| {
        shown.anomaly.operations.iter().chain(&shown.anomaly.context).take(OPERATIONS_MAX).cloned().collect()
    });
    let exhibits: Vec<Vec<Exhibit>> = exhibits.collect();
    let calls: Vec<_> = exhibits.iter().flatten().map(|exhibit| exhibit.call).collect();
    let (mut sent, mut repro) = (log::requests(folder, history, &calls).into_iter(), Repro::read(folder));
    for (shown, exhibits) in content.anomalies.iter_mut().zip(&exhibits) {
        let operations = exhibits.iter().zip(&mut sent).filter(|(_, sent)| !sent.all.is_empty());
        let operations = operations.map(|(exhibit, sent)| lines(history, exhibit, &sent)).collect();
        shown.sql = Sql { operations, repro: repro.take() };
    }
}

/// The statements of an operation, each with what it returned.
fn lines(history: &History, exhibit: &Exhibit, requests: &Requests) -> Vec<String> {
    let (sent, node) = (requests.all.concat(), requests.node.as_ref().map(|node| format!(" on {node}")));
    let mut lines =
        vec![format!("-- process {}{}: {}", exhibit.process, node.unwrap_or_default(), exhibit.text)];
    for Sent { sql, rows, .. } in sent.iter().take(STATEMENTS_MAX) {
        let shows = rows.as_ref().map(|rows| match &rows[..] {
            [] => " -- no rows".to_owned(),
            rows => format!(" -- '{}'", rows.join(", ").replace('\'', "''")),
        });
        lines.extend(format!("{sql};").lines().map(str::to_owned));
        if let Some((last, shows)) = lines.last_mut().zip(shows) {
            last.push_str(&shows);
        }
    }
    if sent.len() > STATEMENTS_MAX {
        lines.push(format!("-- and {} more", sent.len() - STATEMENTS_MAX));
    }
    let done = history.partner(exhibit.call).map(|done| history.event(done).to_event());
    if let Some(done) = done.filter(|done| done.kind != Kind::Ok) {
        lines.extend(done.error.map(|error| format!("-- {}: {error}", done.kind.name())));
    }
    // This also leaves no invisible characters in a line.
    lines.iter().map(|line| shorten(line, LINE_CHARS_MAX)).collect()
}

/// The link to the script. It belongs to no card, since the script may be for any of the anomalies.
pub(crate) fn script(sql: &Sql) -> Markup {
    html! {
        @if let Some(Repro { anomaly, status }) = &sql.repro {
            p #repro { a href={ "../" (REPRO) } { (REPRO) } ", a script for " (anomaly) ": " b { (status) } }
        }
    }
}

/// The SQL part of an anomaly's card; empty for other systems.
pub(crate) fn render(sql: &Sql) -> Markup {
    html! {
        @if !sql.operations.is_empty() {
            details {
                summary { "SQL statements as sent" }
                @for lines in &sql.operations {
                    pre.wide tabindex="0" { (lines.join("\n")) }
                }
            }
        }
    }
}

/// The status of a script that has not run. It is part of the file's format.
pub const NOT_CHECKED: &str = "not checked";
