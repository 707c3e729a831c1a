//! Lays out the story of an anomaly as a table.

use crate::escape::shorten;
use crate::transactions::graph::{CHAR_WIDTH, Graph, Ink, Shape};
use elenchus_checkers::story::Story;

const ROW: f64 = 30.0;
const PADDING: f64 = 9.0;
const CELL_CHARS_MAX: usize = 52;
const ROWS_MAX: usize = 24;

pub(crate) fn layout(story: &Story) -> Graph {
    let rows = &story.rows[..story.rows.len().min(ROWS_MAX)];
    let chars = |column: usize| {
        rows.iter().map(|row| row[column].chars().count().min(CELL_CHARS_MAX)).max().unwrap_or(0)
    };
    let left = |column: usize| {
        PADDING + (0..column).map(|before| chars(before) + 4).sum::<usize>() as f64 * CHAR_WIDTH
    };
    let width = left(3);
    let mut shapes = Vec::new();
    for (number, row) in rows.iter().enumerate() {
        let top = number as f64 * ROW;
        let from = (1.0, top + 2.0);
        let until = (width - 1.0, top + ROW - 2.0);
        let ink = if story.marked.contains(&number) { Ink::Marked } else { Ink::Text };
        if ink == Ink::Marked {
            shapes.extend([(ink, Shape::Tint(from, until)), (ink, Shape::Frame(from, until))]);
        } else if number > 0 {
            shapes.push((Ink::Soft, Shape::Tint(from, until)));
        }
        let shape = if number == 0 { Shape::Name } else { Shape::Text };
        let cells = row.iter().enumerate().filter(|(_, text)| !text.is_empty());
        shapes.extend(cells.map(|(column, text)| {
            (ink, shape((left(column), top + ROW / 2.0), shorten(text, CELL_CHARS_MAX)))
        }));
    }
    Graph { width, height: rows.len() as f64 * ROW, shapes }
}
