//! The first anomaly: its name, its sentences, the graph of its transactions, and its operations over time.

use super::canvas::{Align, Brush, Entry, Face, Mark, Picture, colour, entry};
use super::graph;
use super::prose::Prose;
use crate::PictureError;
use crate::content::{Content, ShownAnomaly};
use crate::escape::shorten;
use crate::scene::{BAR_HEIGHT, Bar, Scene};
use crate::transactions::TRANSACTIONS_MAX;
use crate::transactions::graph::{Graph, Ink};
use elenchus_checkers::transactions::witness::{Dependency, name};
use elenchus_checkers::without_name;
use plotters::style::RGBColor;

/// The picture; `None` if no anomaly has operations.
pub fn draw(content: &Content) -> Result<Option<Picture>, PictureError> {
    let Some((shown, scene)) =
        content.anomalies.iter().find_map(|shown| shown.scene.as_ref().map(|scene| (shown, scene)))
    else {
        return Ok(None);
    };
    let anomaly = &shown.anomaly;
    let scene = &scene.widened(WIDTH_MIN - 2.0 * MARGIN);
    let width = (scene.width + 2.0 * MARGIN).clamp(WIDTH_MIN, WIDTH_MAX);
    let paragraphs = paragraphs(shown);
    let graph = shown
        .witness
        .as_ref()
        .and_then(|one| Graph::wide(anomaly, one).or_else(|| Graph::tall(anomaly, one)))
        .or_else(|| shown.revisions.clone())
        .or_else(|| shown.story.as_ref().map(crate::story::layout));
    let graph_top = TEXT_TOP + paragraphs.iter().map(|(_, prose)| prose.height() + SPACING).sum::<f64>();
    let top = graph_top + graph.as_ref().map_or(0.0, |graph| graph.height + 28.0) + 26.0;
    let picture = Picture::paint(width as u32, (top + scene.height + 34.0).max(420.0) as u32, |brush| {
        let head = match &anomaly.key {
            Some(key) => format!("{}, key {}", shown.name(), shorten(key, 24)),
            None => shown.name(),
        };
        brush.text((MARGIN, 28.0), &shorten(&head, 70), 20.0, Face::Bold, colour::GUILTY, Align::Start)?;
        let trial = shorten(&content.name, 50);
        brush.text((width - MARGIN, 28.0), &trial, 14.0, Face::Sans, colour::SOFT, Align::End)?;
        let mut y = TEXT_TOP;
        for (edge, prose) in &paragraphs {
            if let Some(edge) = edge {
                let (from, to) = (name(edge.from.transaction), name(edge.to.transaction));
                let (label, ink) = (format!("{from} → {to}  {}", edge.kind.name()), Ink::Edge(edge.kind));
                brush.text((MARGIN, y), &label, 16.0, Face::Bold, graph::colour_of(ink), Align::Start)?;
            }
            prose.draw(brush, (MARGIN + edge.map_or(0.0, |_| INDENT), y))?;
            y += prose.height() + SPACING;
        }
        if let Some(graph) = &graph {
            graph::draw(brush, graph, (MARGIN, graph_top))?;
        }
        legend(brush, scene, top - 22.0)?;
        draw_scene(brush, scene, top)?;
        let note = "Events are in log order from left to right; distances are not to scale.";
        brush.text((MARGIN, top + scene.height + 10.0), note, 13.0, Face::Sans, colour::SOFT, Align::Start)
    })?;
    Ok(Some(picture))
}

/// The sentence, and one more for each dependency.
fn paragraphs(shown: &ShownAnomaly) -> Vec<(Option<&Dependency>, Prose)> {
    const WIDTH: f64 = WIDTH_MIN - 2.0 * MARGIN;
    let mut paragraphs = vec![(None, Prose::new(without_name(&shown.anomaly.class, &shown.sentence), WIDTH))];
    if let Some(witness) = &shown.witness {
        let edges = witness.dependencies.iter().take(TRANSACTIONS_MAX);
        paragraphs
            .extend(edges.map(|edge| (Some(edge), Prose::new(&format!("{}.", edge.reason), WIDTH - INDENT))));
        paragraphs
            .extend(witness.caveat.iter().map(|caveat| (None, Prose::new(&format!("{caveat}."), WIDTH))));
    }
    paragraphs
}

const TEXT_TOP: f64 = 62.0;
const SPACING: f64 = 4.0;
/// The room for the names of a dependency, in front of its sentence.
const INDENT: f64 = 156.0;
const WIDTH_MIN: f64 = 1200.0;
const MARGIN: f64 = 24.0;
const WIDTH_MAX: f64 = 4000.0;

fn legend(brush: &mut Brush<'_>, scene: &Scene, y: f64) -> Result<(), PictureError> {
    let mut entries: Vec<Entry> = Vec::new();
    if scene.bars.iter().any(|bar| bar.guilty) {
        entries.push(entry(Mark::Patch, colour::GUILTY, "contradiction"));
    }
    if scene.bars.iter().any(|bar| bar.evidence && !bar.guilty) {
        entries.push(entry(Mark::Patch, colour::OUTCOMES[0], "proof"));
    }
    if scene.bars.iter().any(|bar| bar.in_doubt) {
        entries.push(entry(Mark::Patch, colour::OUTCOMES[2], "indeterminate"));
    }
    if scene.bars.iter().any(|bar| !bar.evidence) {
        entries.push(entry(Mark::Patch, colour::OUTCOMES[3], "context"));
    }
    for kind in scene.fault_kinds() {
        entries.push(entry(Mark::Patch, colour::of_fault(kind), format!("{kind} fault")));
    }
    super::canvas::legend(brush, y, &entries)
}

fn draw_scene(brush: &mut Brush<'_>, scene: &Scene, top: f64) -> Result<(), PictureError> {
    let at = |x: f64, y: f64| (MARGIN + x, top + y);
    let floor = scene.floor();
    for band in &scene.bands {
        brush.fill(at(band.from, 4.0), at(band.until, floor), colour::of_fault(&band.fault), 0.45)?;
    }
    for tick in &scene.ticks {
        brush.path(&[at(tick.x, 22.0), at(tick.x, floor + 6.0)], colour::GRID, 1.0)?;
        brush.text(at(tick.x, floor + 16.0), &tick.text, 12.0, Face::Mono, colour::SOFT, Align::Start)?;
    }
    for lane in &scene.lanes {
        let middle = lane.y + BAR_HEIGHT / 2.0;
        brush.path(&[at(scene.left, middle), at(scene.width - 8.0, middle)], colour::GRID, 1.0)?;
        brush.text(at(2.0, middle), &lane.name, 12.0, Face::Mono, colour::SOFT, Align::Start)?;
    }
    if let Some(x) = scene.began {
        brush.dashes(at(x, 18.0), at(x, floor + 6.0), colour::GUILTY, 1.5)?;
        let align = if x > scene.width - 90.0 { Align::End } else { Align::Start };
        brush.text(at(x, 10.0), "contradicting call", 12.0, Face::Sans, colour::GUILTY, align)?;
    }
    for bar in &scene.bars {
        let y = scene.lanes.get(bar.lane).map_or(0.0, |lane| lane.y);
        draw_bar(brush, bar, at(bar.from, y), at(bar.until, y + BAR_HEIGHT))?;
    }
    Ok(())
}

fn draw_bar(
    brush: &mut Brush<'_>,
    bar: &Bar,
    from: (f64, f64),
    until: (f64, f64),
) -> Result<(), PictureError> {
    let (edge, width) = match bar {
        Bar { guilty: true, .. } => (colour::GUILTY, 2.5),
        Bar { evidence: false, .. } => (colour::OUTCOMES[3], 1.0),
        Bar { in_doubt: true, .. } => (colour::OUTCOMES[2], 1.5),
        _ => (colour::OUTCOMES[0], 1.5),
    };
    let RGBColor(r, g, b) = edge;
    let pale = |c: u8| (f64::from(c) * 0.16 + 255.0 * 0.84) as u8;
    let fill = RGBColor(pale(r), pale(g), pale(b));
    if bar.in_doubt {
        let (neck, middle) = (until.0 - 12.0, (from.1 + until.1) / 2.0);
        let outline = [from, (neck, from.1), (until.0, middle), (neck, until.1), (from.0, until.1), from];
        brush.polygon(&outline[..5], fill)?;
        for side in outline.windows(2) {
            brush.dashes(side[0], side[1], edge, width)?;
        }
    } else {
        brush.fill(from, until, fill, 1.0)?;
        brush.frame(from, until, edge, width)?;
    }
    let middle = (from.1 + until.1) / 2.0;
    brush.text((from.0 + 7.0, middle), &bar.text, 12.0, Face::Mono, colour::INK, Align::Start)
}
