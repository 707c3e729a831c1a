//! The layout of an anomaly's graph: a box for each transaction, with a row for each operation, and an arrow for
//! each dependency, between the operations that cause it.
//!
//! A layout is a list of shapes in pixels, so that the SVG of the page and the PNG show the same. Two or three
//! transactions stand side by side where there is room. Otherwise they are stacked, and the arrows run beside them.

use super::TRANSACTIONS_MAX;
use crate::escape::shorten;
use crate::scale::counted;
use elenchus_checkers::transactions::witness::{
    self, Dependency, DependencyKind, Endpoint, Operation, Witness,
};
use elenchus_core::verdict::Anomaly;

/// A position, from the upper left corner.
pub type Point = (f64, f64);

/// A layout.
#[derive(Clone, Debug, PartialEq)]
pub struct Graph {
    /// Its width.
    pub width: f64,
    /// Its height.
    pub height: f64,
    /// What to draw, from back to front.
    pub shapes: Vec<(Ink, Shape)>,
}

/// The meaning of a colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ink {
    /// Text.
    Text,
    /// Frames, and operations that the proof does not need.
    Soft,
    /// A part of the proof without an arrow.
    Marked,
    /// A dependency.
    Edge(DependencyKind),
}

/// A part of the drawing.
#[derive(Clone, Debug, PartialEq)]
pub enum Shape {
    /// A rectangle between two corners, in a pale shade.
    Tint(Point, Point),
    /// The border of a rectangle.
    Frame(Point, Point),
    /// The label of an arrow: a rectangle with a border, which hides what is behind it.
    Tag(Point, Point),
    /// A line through points.
    Line(Vec<Point>),
    /// The same, dashed.
    Dashes(Vec<Point>),
    /// The head of an arrow.
    Head([Point; 3]),
    /// The start of an arrow.
    Dot(Point),
    /// Text that begins at a point, and is vertically centred on it.
    Text(Point, String),
    /// The same in bold.
    Name(Point, String),
}

/// The width of a character, in DejaVu Sans Mono at 13 pixels.
pub(crate) const CHAR_WIDTH: f64 = 7.85;
const PADDING: f64 = 10.0;
const ROW: f64 = 28.0;
/// What each further line adds to a row.
const LINE: f64 = 18.0;
const MARGIN: f64 = 4.0;
/// The distance between a box and an arrow that passes it.
const LANE: f64 = 24.0;
const STACK_GAP: f64 = 48.0;
const WIDE_MAX: f64 = 1150.0;
/// The widths at which keys and values wrap, in characters.
const KEY_COLUMNS_MAX: usize = 22;
const VALUE_COLUMNS_MAX: usize = 24;
const LINES_MAX: usize = 4;
const LABEL_CHARS_MAX: usize = 24;

impl Graph {
    /// The transactions side by side; `None` if that takes too much room.
    pub fn wide(anomaly: &Anomaly, witness: &Witness) -> Option<Graph> {
        let (count, edges) = (witness.transactions.len(), &witness.dependencies);
        if !(2..=3).contains(&count) {
            return None;
        }
        let columns = Columns::of(witness);
        let is_long = |edge: &Dependency| edge.from.transaction.abs_diff(edge.to.transaction) > 1;
        let (margin, below) =
            if edges.iter().any(is_long) { (MARGIN + LANE, LANE + ROW / 2.0) } else { (MARGIN, 0.0) };
        let shares_gap = |one: &Dependency, other: &Dependency| {
            one != other
                && [one.to, one.from].map(|end| end.transaction)
                    == [other.from, other.to].map(|end| end.transaction)
        };
        let is_shared = edges.iter().any(|one| edges.iter().any(|other| shares_gap(one, other)));
        let gap = if is_shared { 2.2 * columns.label + 60.0 } else { columns.label + 64.0 };
        let width = 2.0 * margin + count as f64 * (columns.width + gap) - gap;
        let mut graph = Graph { width, height: 0.0, shapes: Vec::new() };
        let left = |at: usize| margin + at as f64 * (columns.width + gap);
        let nodes: Vec<Node> =
            (0..count).map(|at| graph.node(anomaly, witness, at, &columns, (left(at), MARGIN))).collect();
        let bottom = nodes.iter().map(|node| node.bottom).fold(0.0, f64::max);
        let ends = |edge: &Dependency| {
            let (from, to) = heights(&nodes, edge, if is_shared { edges } else { &[] });
            let starts_right = (edge.from.transaction < edge.to.transaction) != is_long(edge);
            let side = |end: Endpoint, is_right: bool| {
                left(end.transaction) + if is_right { columns.width } else { 0.0 }
            };
            ((side(edge.from, starts_right), from), (side(edge.to, !starts_right), to))
        };
        let route = |edge: &Dependency| {
            let (from, to) = ends(edge);
            if is_long(edge) {
                let (out, floor) = (LANE.copysign(from.0 - to.0), bottom + LANE);
                let (start, end) = (from.0 + out, to.0 - out);
                let corners = [from, (start, from.1), (start, floor), (end, floor), (end, to.1), to];
                return (rounded(&corners), (width / 2.0, floor));
            }
            // The label goes where the arrow stays clear of the one that comes back.
            let back = edges.iter().find(|other| shares_gap(edge, other)).map(ends);
            let clearance = |share: f64| {
                let Some((start, end)) = back else { return ROW };
                let distance = |share| (curve(from, to, share).1 - curve(start, end, 1.0 - share).1).abs();
                [share - 0.12, share, share + 0.12].map(distance).into_iter().fold(ROW, f64::min)
            };
            let better = |best, share| if clearance(share) > clearance(best) + 1.0 { share } else { best };
            let share = [0.25, 0.75].into_iter().fold(0.5, better);
            let points =
                (0..=CURVE_STEPS).map(|step| curve(from, to, f64::from(step) / f64::from(CURVE_STEPS)));
            (points.collect(), curve(from, to, share))
        };
        graph.arrows(edges, route);
        graph.height = bottom + below + MARGIN;
        (width <= WIDE_MAX).then_some(graph)
    }

    /// The transactions one below the other; `None` if there are too many.
    pub fn tall(anomaly: &Anomaly, witness: &Witness) -> Option<Graph> {
        let count = witness.transactions.len();
        if count > TRANSACTIONS_MAX {
            return None;
        }
        let mut columns = Columns::of(witness);
        // Two labels share the gap between two boxes.
        columns.width = columns.width.max(2.0 * (columns.label - LANE) + PADDING);
        let lane = if witness.dependencies.is_empty() { 0.0 } else { LANE };
        let (left, right) = (MARGIN + lane, MARGIN + lane + columns.width);
        // Arrows that follow each other take turns in two lanes.
        let outer = if count > 2 { lane / 2.0 } else { 0.0 };
        let mut graph = Graph { width: right + lane + outer + MARGIN, height: 0.0, shapes: Vec::new() };
        let mut nodes: Vec<Node> = Vec::new();
        for at in 0..count {
            let top = nodes.last().map_or(MARGIN, |above| above.bottom + STACK_GAP);
            nodes.push(graph.node(anomaly, witness, at, &columns, (left, top)));
        }
        graph.arrows(&witness.dependencies, |edge| {
            let ((from, to), (first, second)) =
                (heights(&nodes, edge, &witness.dependencies), (edge.from.transaction, edge.to.transaction));
            let inwards = label_width(edge) / 2.0 - MARGIN / 2.0;
            let (side, x, label) = if first < second {
                let x = right + LANE + outer * (first % 2) as f64;
                (right, x, (x - inwards, nodes[first].bottom + STACK_GAP / 2.0))
            } else {
                (left, left - LANE, (left - LANE + inwards, nodes[first - 1].bottom + STACK_GAP / 2.0))
            };
            (rounded(&[(side, from), (x, from), (x, to), (side, to)]), label)
        });
        graph.height = nodes.last()?.bottom + MARGIN;
        Some(graph)
    }

    /// Adds the box of a transaction.
    fn node(
        &mut self,
        anomaly: &Anomaly,
        witness: &Witness,
        at: usize,
        columns: &Columns,
        (left, top): Point,
    ) -> Node {
        let (transaction, right) = (&witness.transactions[at], left + columns.width);
        let place = |column: usize, top: f64| (left + PADDING + column as f64 * CHAR_WIDTH, top + ROW / 2.0);
        let process = format!("process {}", anomaly.operations[transaction.exhibit].process);
        self.shapes.extend([
            (Ink::Soft, Shape::Tint((left, top), (right, top + ROW))),
            (Ink::Text, Shape::Name(place(0, top), witness::name(at))),
            (Ink::Text, Shape::Text(place(4, top), process)),
        ]);
        let (mut y, mut rows) = (top + ROW, Vec::new());
        for row in transaction.rows() {
            let Some(operation) = row.operation else {
                let omitted = format!("… {}", counted(row.count as u64, "operation"));
                self.shapes.push((Ink::Soft, Shape::Text(place(0, y), omitted)));
                y += ROW;
                continue;
            };
            let cells = cells(operation);
            let height = ROW + LINE * (cells.iter().map(Vec::len).fold(1, usize::max) - 1) as f64;
            if operation.marked {
                let is_here =
                    |end: Endpoint| (end.transaction, end.operation) == (at, Some(operation.position));
                let edge = witness.dependencies.iter().find(|edge| is_here(edge.from) || is_here(edge.to));
                let ink = edge.map_or(Ink::Marked, |edge| Ink::Edge(edge.kind));
                self.shapes.push((ink, Shape::Tint((left, y + 1.0), (right, y + height - 1.0))));
            }
            let ink = if operation.marked { Ink::Text } else { Ink::Soft };
            for (lines, column) in cells.into_iter().zip(columns.starts) {
                let text = |(line, text)| (ink, Shape::Text(place(column, y + LINE * line as f64), text));
                self.shapes.extend(lines.into_iter().enumerate().map(text));
            }
            rows.push((operation.position, y + height / 2.0));
            y += height;
        }
        let ink = if transaction.outcome == "committed" { Ink::Soft } else { Ink::Marked };
        self.shapes.extend([
            (ink, Shape::Text(place(0, y), shorten(&transaction.outcome, 16))),
            (Ink::Soft, Shape::Frame((left, top), (right, y + ROW))),
        ]);
        Node { top, bottom: y + ROW, rows }
    }

    /// Adds an arrow for each dependency. `route` returns its points and the centre of its label.
    fn arrows(&mut self, edges: &[Dependency], route: impl Fn(&Dependency) -> (Vec<Point>, Point)) {
        const HEAD: f64 = 10.0;
        let mut labels = Vec::new();
        for edge in edges {
            let (ink, (mut points, (x, y))) = (Ink::Edge(edge.kind), route(edge));
            let [start, .., before, tip] = points[..] else { continue };
            // Every arrow arrives horizontally.
            let neck = (tip.0 - HEAD.copysign(tip.0 - before.0), tip.1);
            while points.last().is_some_and(|point| (point.0 - tip.0).abs() <= HEAD) {
                points.pop();
            }
            points.push(neck);
            let is_time = matches!(edge.kind, DependencyKind::Process | DependencyKind::Realtime);
            self.shapes.extend([
                (ink, if is_time { Shape::Dashes(points) } else { Shape::Line(points) }),
                (ink, Shape::Dot(start)),
                (ink, Shape::Head([tip, (neck.0, neck.1 - 5.0), (neck.0, neck.1 + 5.0)])),
            ]);
            let half = label_width(edge) / 2.0;
            labels.push((ink, Shape::Tag((x - half, y - 10.0), (x + half, y + 10.0))));
            labels.push((ink, Shape::Text((x - half + LABEL_PADDING, y), label(edge))));
        }
        self.shapes.extend(labels);
    }
}

/// The box of a transaction.
struct Node {
    top: f64,
    bottom: f64,
    /// The position of each operation in its transaction, and the middle of its row.
    rows: Vec<(usize, f64)>,
}

/// The heights at which an arrow starts and ends. One of time leads from the outcome to the heading. It keeps its
/// distance from the `neighbours` that meet it at an operation.
fn heights(nodes: &[Node], edge: &Dependency, neighbours: &[Dependency]) -> (f64, f64) {
    let row = |end: Endpoint, aside: f64| {
        let is_shared = neighbours.iter().any(|other| other != edge && [other.from, other.to].contains(&end));
        let mut rows = nodes[end.transaction].rows.iter();
        let (_, y) = rows.find(|(position, _)| Some(*position) == end.operation)?;
        Some(if is_shared { y + aside } else { *y })
    };
    let from = row(edge.from, 6.0).unwrap_or(nodes[edge.from.transaction].bottom - ROW / 2.0);
    (from, row(edge.to, -6.0).unwrap_or(nodes[edge.to.transaction].top + ROW / 2.0))
}

/// The measures that all boxes share.
struct Columns {
    /// Where the function, the key and the value begin, in characters.
    starts: [usize; 3],
    /// The width of a box.
    width: f64,
    /// The width of the widest label.
    label: f64,
}

impl Columns {
    fn of(witness: &Witness) -> Columns {
        /// Enough for the heading, and for the number of operations that are left out.
        const COLUMNS_MIN: usize = 22;
        let mut widths = [0; 3];
        for operation in witness.transactions.iter().flat_map(|one| &one.operations) {
            for (width, lines) in widths.iter_mut().zip(cells(operation)) {
                *width = lines.iter().map(|line| columns(line)).fold(*width, usize::max);
            }
        }
        let starts = [0, widths[0] + 2, widths[0] + widths[1] + 4];
        Columns {
            starts,
            width: (starts[2] + widths[2]).max(COLUMNS_MIN) as f64 * CHAR_WIDTH + 2.0 * PADDING,
            label: witness.dependencies.iter().map(label_width).fold(0.0, f64::max),
        }
    }
}

/// The lines of an operation's function, key and value.
fn cells(operation: &Operation) -> [Vec<String>; 3] {
    let key = operation.subject();
    [vec![shorten(&operation.f, 6)], wrap(&key, KEY_COLUMNS_MAX), wrap(&operation.value, VALUE_COLUMNS_MAX)]
}

/// Breaks text into lines, at spaces where possible.
fn wrap(text: &str, columns_max: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for character in shorten(text, LINES_MAX * columns_max).chars() {
        let line = lines.last_mut().expect("there is always a line");
        line.push(character);
        if columns(line) > columns_max {
            let space = line.rfind(' ').map(|at| at + 1).filter(|at| *at > line.len() / 2);
            let rest = line.split_off(space.unwrap_or(line.len() - character.len_utf8()));
            lines.push(rest);
        }
    }
    lines.iter().map(|line| line.trim_end().to_owned()).collect()
}

/// The width of text in characters. Those of East Asian scripts and emoji take two.
fn columns(text: &str) -> usize {
    text.chars().map(|character| if character >= '\u{2e80}' && character != '\u{fffd}' { 2 } else { 1 }).sum()
}

const LABEL_PADDING: f64 = 6.0;

fn label(edge: &Dependency) -> String {
    shorten(&edge.label(), LABEL_CHARS_MAX)
}

fn label_width(edge: &Dependency) -> f64 {
    columns(&label(edge)) as f64 * CHAR_WIDTH + 2.0 * LABEL_PADDING
}

const CURVE_STEPS: u32 = 40;

/// The point at a share of the way on a curve that is level at both ends.
fn curve(from: Point, to: Point, share: f64) -> Point {
    let bend = ((share - 0.1) / 0.8).clamp(0.0, 1.0);
    (from.0 + (to.0 - from.0) * share, from.1 + (to.1 - from.1) * bend * bend * (3.0 - 2.0 * bend))
}

/// A line through these points, with round corners.
fn rounded(corners: &[Point]) -> Vec<Point> {
    const RADIUS: f64 = 10.0;
    let mix = |a: Point, b: Point, share: f64| (a.0 + (b.0 - a.0) * share, a.1 + (b.1 - a.1) * share);
    let towards = |a: Point, b: Point| mix(a, b, RADIUS / (b.0 - a.0).hypot(b.1 - a.1).max(2.0 * RADIUS));
    let arcs = corners.windows(3).flat_map(|three| {
        let (before, corner, after) = (towards(three[1], three[0]), three[1], towards(three[1], three[2]));
        [0.0, 0.25, 0.5, 0.75, 1.0]
            .map(|share| mix(mix(before, corner, share), mix(corner, after, share), share))
    });
    corners.first().copied().into_iter().chain(arcs).chain(corners.last().copied()).collect()
}

#[cfg(test)]
mod tests {
    use super::wrap;

    #[test]
    fn long_values_wrap_and_keep_their_text() {
        assert_eq!(wrap("[10 20 30 40]", 8), ["[10 20", "30 40]"]);
        assert_eq!(wrap("abcdefghij", 4), ["abcd", "efgh", "ij"]);
        assert_eq!(wrap("日本語です", 4), ["日本", "語で", "す"]);
    }
}
