//! Reads the statements that the clients of a SQL database recorded.

use elenchus_core::event::Index;
use elenchus_core::history::History;
use serde::Deserialize;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

/// The file in a trial's directory.
pub const FILE: &str = "sql.jsonl";

/// A statement that a client sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sent {
    /// When, in nanoseconds of the history.
    pub time: u64,
    /// The text, with its parameters in place. Several statements if they were one message.
    pub sql: String,
    /// The values that it returned, if it is a `SELECT` that was answered.
    pub rows: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct Line {
    process: u32,
    time: u64,
    sql: Option<String>,
    rows: Option<Vec<String>>,
    node: Option<String>,
    #[serde(default)]
    continues: bool,
}

/// What a client sent for one operation.
#[derive(Clone, Debug, Default)]
pub struct Requests {
    /// The server, if the client chose it.
    pub node: Option<String>,
    /// The statements of each request. The beginning and the end of a transaction count as requests.
    pub all: Vec<Vec<Sent>>,
}

/// The statements of the operations with these invocations. An operation has none if the log is missing or ends
/// before it; damaged lines are skipped.
pub fn read(folder: &Path, history: &History, calls: &[Index]) -> Vec<Vec<Sent>> {
    requests(folder, history, calls).into_iter().map(|requests| requests.all.concat()).collect()
}

/// The same, grouped by request.
pub fn requests(folder: &Path, history: &History, calls: &[Index]) -> Vec<Requests> {
    let mut all = vec![Requests::default(); calls.len()];
    let Ok(file) = File::open(folder.join(FILE)) else { return all };
    // The verdicts may be those of a longer history.
    let span = |&call: &Index| {
        ((call as usize) < history.len()).then(|| {
            let end = history.partner(call).map_or(u64::MAX, |done| history.time(done).0);
            (history.process(call).0, history.time(call).0..=end)
        })
    };
    let spans: Vec<_> = calls.iter().map(span).collect();
    let end = spans.iter().flatten().map(|(_, times)| *times.end()).max().unwrap_or(0);
    let lines = BufReader::new(file).split(b'\n').map_while(Result::ok);
    let lines = lines.filter_map(|line| serde_json::from_slice::<Line>(&line).ok());
    for line in lines.take_while(|line| line.time <= end) {
        for (span, sent) in spans.iter().zip(&mut all) {
            if !span.as_ref().is_some_and(|(own, times)| *own == line.process && times.contains(&line.time)) {
                continue;
            }
            if let Some(sql) = &line.sql {
                let mut request = sent.all.pop_if(|_| line.continues).unwrap_or_default();
                request.push(Sent { time: line.time, sql: sql.clone(), rows: None });
                sent.all.push(request);
                sent.node.clone_from(&line.node);
            } else if let Some(last) = sent.all.iter_mut().flatten().next_back() {
                last.rows.clone_from(&line.rows);
            }
        }
    }
    all
}
