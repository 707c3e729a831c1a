//! An anomaly as a table in the system's own words: a figure of a verdict, which the report draws.

use elenchus_core::verdict::Verdict;
use serde::{Deserialize, Serialize};

/// The figure that has a story, or null, for each anomaly.
const FIGURE: &str = "stories";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Story {
    pub caption: String,
    /// The first row has the headings.
    pub rows: Vec<[String; 3]>,
    /// The rows that show the violation.
    pub marked: Vec<usize>,
}

impl Story {
    pub fn new(caption: String, headings: [&str; 3]) -> Story {
        Story { caption, rows: vec![headings.map(String::from)], marked: Vec::new() }
    }

    pub fn add(&mut self, row: [&str; 3], is_marked: bool) {
        self.marked.extend(is_marked.then_some(self.rows.len()));
        self.rows.push(row.map(String::from));
    }

    /// The story of one anomaly of a verdict, if it has one.
    pub fn of(verdict: &Verdict, anomaly: usize) -> Option<Story> {
        Story::deserialize(verdict.figures.get(FIGURE)?.get(anomaly)?).ok()
    }

    /// Adds those of all its anomalies to a verdict.
    pub fn add_all(stories: &[Option<Story>], verdict: Verdict) -> Verdict {
        if stories.iter().all(Option::is_none) {
            verdict
        } else {
            verdict.with_figure(FIGURE, serde_json::json!(stories))
        }
    }
}
