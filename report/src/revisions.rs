//! Lays out a chart of revisions as a grid: a column for each revision, and a row for each node and watch.

use crate::escape::shorten;
use crate::transactions::graph::{CHAR_WIDTH, Graph, Ink, Shape};
use elenchus_checkers::revisions::Chart;

const LINE: f64 = 18.0;
const PADDING: f64 = 7.0;
const NAME_CHARS_MAX: usize = 36;
const CELL_CHARS: usize = 13;
const LINES_MAX: usize = 6;
const ROWS_MAX: usize = 16;
const COLUMNS_MAX: usize = 7;

pub(crate) fn layout(chart: &Chart) -> Graph {
    let rows = || chart.rows.iter().take(ROWS_MAX);
    let chars =
        rows().map(|(name, _)| name.chars().count().min(NAME_CHARS_MAX)).fold("revision".len(), usize::max);
    let left = |column: usize| (chars + 2 + column * (CELL_CHARS + 2)) as f64 * CHAR_WIDTH;
    let middle = |top: f64, line: usize| top + PADDING + (line as f64 + 0.5) * LINE;
    let columns = || chart.revisions.iter().take(COLUMNS_MAX).enumerate();
    let mut shapes = vec![(Ink::Soft, Shape::Text((0.0, middle(0.0, 0)), "revision".into()))];
    shapes.extend(
        columns()
            .map(|(at, it)| (Ink::Text, Shape::Name((left(at) + PADDING, middle(0.0, 0)), it.to_string()))),
    );
    let mut top = LINE + 2.0 * PADDING;
    for (name, cells) in rows() {
        let bottom =
            top + 2.0 * PADDING + LINE * cells.iter().map(Vec::len).fold(1, usize::max).min(LINES_MAX) as f64;
        let is_involved = *name == chart.marked.0 || chart.sides[0].contains(name);
        let ink = |is_marked| if is_marked && is_involved { Ink::Marked } else { Ink::Text };
        shapes.push((ink(true), Shape::Text((0.0, middle(top, 0)), shorten(name, NAME_CHARS_MAX))));
        for ((at, revision), lines) in columns().zip(cells) {
            let (ink, from, until) =
                (ink(*revision == chart.marked.1), (left(at), top + 2.0), (left(at + 1) - 4.0, bottom - 2.0));
            if ink == Ink::Marked {
                shapes.extend([(ink, Shape::Tint(from, until)), (ink, Shape::Frame(from, until))]);
            } else if !lines.is_empty() {
                shapes.push((Ink::Soft, Shape::Tint(from, until)));
            }
            for (line, text) in lines.iter().take(LINES_MAX).enumerate() {
                shapes.push((
                    ink,
                    Shape::Text((from.0 + PADDING, middle(top, line)), shorten(text, CELL_CHARS)),
                ));
            }
        }
        top = bottom;
    }
    Graph { width: left(columns().count()), height: top, shapes }
}
