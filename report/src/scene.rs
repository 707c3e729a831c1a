//! The layout of an anomaly's diagram: one lane for each process, one bar for each operation.
//!
//! The order in the log proves an anomaly, so that the diagram shows the order exactly and distances only
//! roughly. The ends of operations are placed from left to right in the order of the log. Each bar is wide
//! enough for its text, and gaps grow with the logarithm of the time between two events. The page says so.
//! The SVG of the page and the PNG use the same layout, in pixels.

use crate::escape::shorten;
use crate::scale::{duration, seconds};
use elenchus_core::event::Index;
use elenchus_core::sorting::OrderBy;
use elenchus_core::verdict::{Anomaly, Exhibit};
use std::collections::BTreeSet;

/// The layout, in pixels from the upper left corner.
#[derive(Clone, Debug, PartialEq)]
pub struct Scene {
    /// Width of the whole picture.
    pub width: f64,
    /// Height of the whole picture.
    pub height: f64,
    /// The left end of the lanes, after their names.
    pub left: f64,
    /// The rows.
    pub lanes: Vec<Lane>,
    /// The operations.
    pub bars: Vec<Bar>,
    /// The faults in force, drawn behind everything else.
    pub bands: Vec<Band>,
    /// The labels of the time axis.
    pub ticks: Vec<Tick>,
    /// The call of the operation that contradicts the others: operations that end left of it had completed
    /// before.
    pub began: Option<f64>,
    /// How many operations of the anomaly were left out, because there were too many.
    pub omitted: usize,
}

/// The row of a process.
#[derive(Clone, Debug, PartialEq)]
pub struct Lane {
    /// The process.
    pub process: u32,
    /// The name in front of the row.
    pub name: String,
    /// The upper edge of its bars.
    pub y: f64,
}

/// The bar of an operation.
#[derive(Clone, Debug, PartialEq)]
pub struct Bar {
    /// Its lane.
    pub lane: usize,
    /// The position of its call.
    pub from: f64,
    /// The position of its end; the end of the diagram if it is indeterminate.
    pub until: f64,
    /// Whether it may still take effect.
    pub in_doubt: bool,
    /// The operation and its result, shortened.
    pub text: String,
    /// The same in full, with times.
    pub title: String,
    /// Whether it is part of the proof.
    pub evidence: bool,
    /// Whether no order of the operations explains its answer.
    pub guilty: bool,
}

/// The interval in which a fault was in force.
#[derive(Clone, Debug, PartialEq)]
pub struct Band {
    /// Its kind.
    pub fault: String,
    /// Its left end.
    pub from: f64,
    /// Its right end.
    pub until: f64,
}

/// A label of the time axis.
#[derive(Clone, Debug, PartialEq)]
pub struct Tick {
    /// Its position.
    pub x: f64,
    /// The time in seconds of the trial, or the position in the log.
    pub text: String,
}

/// The interval in which a fault was in force, in nanoseconds of the trial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultInterval {
    /// Its kind.
    pub fault: String,
    /// Its beginning.
    pub from: u64,
    /// Its end.
    pub until: u64,
}

/// The distance between two lanes, in pixels.
pub const LANE_PITCH: f64 = 40.0;
/// Height of a bar.
pub const BAR_HEIGHT: f64 = 26.0;
/// The width of one character in a bar (7.2 pixels in DejaVu Sans Mono with 12 pixels).
pub const CHAR_WIDTH: f64 = 7.25;
const TOP: f64 = 26.0;
const BOTTOM: f64 = 40.0;
const BAR_PADDING: f64 = 7.0;
const TEXT_CHARS_MAX: usize = 30;
/// The operations of a short proof share this many characters, so that their texts are seldom cut.
const PROOF_CHARS_MAX: usize = 300;
const TITLE_CHARS_MAX: usize = 200;
const OPERATIONS_MAX: usize = 40;
/// How far bars of indeterminate operations continue after the last end.
const TAIL: f64 = 56.0;

impl Scene {
    /// Lays out the diagram of an anomaly. `node_of` returns the node of a process, if it is known.
    pub fn of(
        anomaly: &Anomaly,
        in_force: &[FaultInterval],
        node_of: impl Fn(u32) -> Option<String>,
    ) -> Scene {
        let (shown, omitted) = pick(anomaly);
        let timed = have_times(shown.iter().map(|shown| shown.exhibit));
        let lanes = lanes(&shown, node_of);
        let widest = lanes.iter().map(|lane| lane.name.chars().count()).max().unwrap_or(0);
        let left = widest as f64 * CHAR_WIDTH + 22.0;
        let ends = place(&shown, &lanes, left);
        let right = ends.last().map_or(left, |end| end.x) + TAIL;
        let at = |index: Index| ends.iter().find(|end| end.index == index).map(|end| end.x);
        let bars: Vec<Bar> = shown.iter().map(|shown| bar(shown, &lanes, &at, right, timed)).collect();
        Scene {
            width: right + 12.0,
            height: TOP + lanes.len() as f64 * LANE_PITCH + BOTTOM,
            left,
            bands: bands(in_force, &ends, left, right),
            ticks: if timed { ticks(&ends) } else { places(&ends) },
            // The transactions of a cycle contradict each other, so that none of their calls is special.
            began: only(bars.iter().filter(|bar| bar.guilty)).map(|bar| bar.from),
            lanes,
            bars,
            omitted,
        }
    }

    /// The same layout with at least this width: everything right of the names is stretched.
    pub(crate) fn widened(&self, width: f64) -> Scene {
        let factor = ((width - self.left) / (self.width - self.left).max(1.0)).clamp(1.0, 2.5);
        let mut scene = self.clone();
        let stretch = |x: &mut f64| *x = self.left + (*x - self.left) * factor;
        stretch(&mut scene.width);
        scene.began.iter_mut().for_each(stretch);
        scene.bars.iter_mut().flat_map(|bar| [&mut bar.from, &mut bar.until]).for_each(stretch);
        scene.bands.iter_mut().flat_map(|band| [&mut band.from, &mut band.until]).for_each(stretch);
        scene.ticks.iter_mut().for_each(|tick| stretch(&mut tick.x));
        scene
    }

    /// The lower edge of the lanes.
    pub fn floor(&self) -> f64 {
        self.height - BOTTOM
    }

    /// The kinds of the active faults, in the order of their first bands.
    pub fn fault_kinds(&self) -> Vec<&str> {
        distinct(self.bands.iter().map(|band| band.fault.as_str()))
    }
}

/// Whether these operations have times: without times, no completed operation has an end time.
pub fn have_times<'a>(exhibits: impl IntoIterator<Item = &'a Exhibit>) -> bool {
    let mut over = exhibits.into_iter().filter(|exhibit| exhibit.done.is_some()).peekable();
    over.peek().is_none() || over.any(|exhibit| exhibit.ended.is_some())
}

/// An operation in the diagram.
struct Shown<'a> {
    exhibit: &'a Exhibit,
    evidence: bool,
    /// The text of its bar.
    text: String,
}

/// The operations in the diagram in the order of their calls, and the number of those left out. The
/// contradicting operation has priority, then the other operations of the proof, then the context.
fn pick(anomaly: &Anomaly) -> (Vec<Shown<'_>>, usize) {
    let share = (PROOF_CHARS_MAX / anomaly.operations.len().max(3)).max(TEXT_CHARS_MAX);
    let proof = anomaly.operations.iter().map(|exhibit| Shown {
        exhibit,
        evidence: true,
        text: shorten(&exhibit.text, share),
    });
    let context = anomaly.context.iter().map(|exhibit| Shown {
        exhibit,
        evidence: false,
        text: shorten(&exhibit.text, TEXT_CHARS_MAX),
    });
    let mut all: Vec<Shown<'_>> = proof.chain(context).collect();
    all.order_by_key(|shown| (shown.exhibit.call, !shown.evidence));
    all.dedup_by_key(|shown| shown.exhibit.call);
    let omitted = all.len().saturating_sub(OPERATIONS_MAX);
    all.order_by_key(|shown| (!shown.exhibit.guilty, !shown.evidence));
    all.truncate(OPERATIONS_MAX);
    all.order_by_key(|shown| shown.exhibit.call);
    (all, omitted)
}

fn lanes(shown: &[Shown<'_>], node_of: impl Fn(u32) -> Option<String>) -> Vec<Lane> {
    let mut lanes: Vec<Lane> = Vec::new();
    for Shown { exhibit, .. } in shown {
        if lanes.iter().all(|lane| lane.process != exhibit.process) {
            let name = match node_of(exhibit.process) {
                Some(node) => format!("process {} → {}", exhibit.process, shorten(&node, 16)),
                None => format!("process {}", exhibit.process),
            };
            let y = TOP + lanes.len() as f64 * LANE_PITCH + (LANE_PITCH - BAR_HEIGHT) / 2.0;
            lanes.push(Lane { process: exhibit.process, name, y });
        }
    }
    lanes
}

/// The call or the completion of an operation, with its position.
struct End {
    index: Index,
    time: u64,
    x: f64,
}

/// Places all calls and completions from left to right, in the order of the log.
fn place(shown: &[Shown<'_>], lanes: &[Lane], left: f64) -> Vec<End> {
    struct Raw<'a> {
        index: Index,
        time: u64,
        of: &'a Shown<'a>,
        is_call: bool,
    }
    let mut raw: Vec<Raw<'_>> = Vec::new();
    for of in shown {
        raw.push(Raw { index: of.exhibit.call, time: of.exhibit.called.0, of, is_call: true });
        if let Some(done) = of.exhibit.done {
            let time = of.exhibit.ended.map_or(of.exhibit.called.0, |t| t.0);
            raw.push(Raw { index: done, time, of, is_call: false });
        }
    }
    raw.order_by_key(|end| end.index);
    // For each lane, the smallest x for its next end, so that texts do not overlap.
    let mut free: Vec<f64> = vec![left + 14.0; lanes.len()];
    let mut ends: Vec<End> = Vec::new();
    for end in &raw {
        let lane = lanes.iter().position(|lane| lane.process == end.of.exhibit.process).unwrap_or(0);
        let spaced = ends.last().map_or(left + 14.0, |last| last.x + gap(end.time.saturating_sub(last.time)));
        let x = spaced.max(free[lane]);
        free[lane] = x + if end.is_call { text_width(&end.of.text) } else { 10.0 };
        ends.push(End { index: end.index, time: end.time, x });
    }
    // Indeterminate operations have no end that would leave space for their text.
    if let Some(last) = ends.last_mut() {
        let widest = free.iter().copied().fold(0.0, f64::max);
        last.x = last.x.max(widest - TAIL);
    }
    ends
}

/// The distance in pixels between two ends with this much time between them; it is never zero, and has a
/// limit.
fn gap(nanos: u64) -> f64 {
    let decades = (nanos as f64 / 10_000.0 + 1.0).log10();
    (12.0 + 11.0 * decades).min(84.0)
}

fn text_width(text: &str) -> f64 {
    text.chars().count() as f64 * CHAR_WIDTH + 2.0 * BAR_PADDING
}

fn bar(
    shown: &Shown<'_>,
    lanes: &[Lane],
    at: &impl Fn(Index) -> Option<f64>,
    right: f64,
    timed: bool,
) -> Bar {
    let exhibit = shown.exhibit;
    let from = at(exhibit.call).unwrap_or(right);
    let until = exhibit.done.and_then(at);
    let ended = match (exhibit.done, exhibit.ended) {
        (Some(_), Some(ended)) => {
            format!(
                "ended {}, after {}",
                seconds(ended.0),
                duration(ended.0.saturating_sub(exhibit.called.0))
            )
        }
        (Some(done), None) => format!("ended at event {done}"),
        (None, _) => "indeterminate: it may take effect at any later time, or never".to_owned(),
    };
    let called = if timed { seconds(exhibit.called.0) } else { format!("at event {}", exhibit.call) };
    Bar {
        lane: lanes.iter().position(|lane| lane.process == exhibit.process).unwrap_or(0),
        from,
        until: until.unwrap_or(right).max(from + 2.0),
        in_doubt: until.is_none(),
        text: shown.text.clone(),
        title: format!(
            "process {}: {}; called {called}, {ended}",
            exhibit.process,
            shorten(&exhibit.text, TITLE_CHARS_MAX)
        ),
        evidence: shown.evidence,
        guilty: exhibit.guilty,
    }
}

/// Converts times into positions, by interpolation between the ends around them.
fn bands(in_force: &[FaultInterval], ends: &[End], left: f64, right: f64) -> Vec<Band> {
    let (Some(first), Some(last)) = (ends.first(), ends.last()) else { return Vec::new() };
    let x_of = |time: u64| {
        if time <= first.time {
            return if time == first.time { first.x } else { left };
        }
        let after = ends.partition_point(|end| end.time < time);
        let Some(next) = ends.get(after) else { return if time > last.time { right } else { last.x } };
        let before = &ends[after - 1];
        let share = (time - before.time) as f64 / (next.time - before.time).max(1) as f64;
        before.x + share * (next.x - before.x)
    };
    in_force
        .iter()
        .filter(|fault| fault.from <= last.time && fault.until >= first.time)
        .map(|fault| Band { fault: fault.fault.clone(), from: x_of(fault.from), until: x_of(fault.until) })
        .filter(|band| band.until > band.from)
        .collect()
}

/// Labels with positions in the log, for histories without times, wherever there is space.
fn places(ends: &[End]) -> Vec<Tick> {
    spaced(ends, |end| format!("event {}", end.index), str::len)
}

/// A tick at each end that leaves room for the text before it, which takes `chars` characters.
fn spaced(ends: &[End], text: impl Fn(&End) -> String, chars: impl Fn(&str) -> usize) -> Vec<Tick> {
    let (mut ticks, mut free) = (Vec::new(), f64::MIN);
    for end in ends {
        if end.x >= free {
            let text = text(end);
            free = end.x + chars(&text) as f64 * CHAR_WIDTH + 10.0;
            ticks.push(Tick { x: end.x, text });
        }
    }
    ticks
}

/// Labels with times wherever there is space, with enough decimals to distinguish the ends.
fn ticks(ends: &[End]) -> Vec<Tick> {
    let closest = ends.windows(2).map(|pair| pair[1].time.abs_diff(pair[0].time)).filter(|&d| d > 0).min();
    let times = || ends.iter().map(|end| end.time);
    let span = times().max().unwrap_or(0) - times().min().unwrap_or(0);
    let decimals = match closest {
        Some(_) if span < 1_000_000 => 6,
        Some(..1_000_000) => 4,
        _ => 3,
    };
    spaced(ends, |end| format!("{:.decimals$} s", end.time as f64 / 1e9), |_| decimals + 6)
}

/// The only item of an iterator that has one.
fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}

/// Each name once, in the order of their first occurrences.
pub(crate) fn distinct<'n>(names: impl Iterator<Item = &'n str>) -> Vec<&'n str> {
    let mut seen = BTreeSet::new();
    names.filter(|name| seen.insert(*name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::time::Time;

    fn exhibit(process: u32, text: &str, call: Index, done: Option<Index>, guilty: bool) -> Exhibit {
        let time = |index: Index| Time(u64::from(index) * 1_000_000);
        Exhibit { call, done, process, text: text.into(), called: time(call), ended: done.map(time), guilty }
    }

    fn anomaly(operations: Vec<Exhibit>) -> Anomaly {
        Anomaly { class: "stale-read".into(), key: None, sentence: "…".into(), operations, context: vec![] }
    }

    fn stale() -> Anomaly {
        anomaly(vec![
            exhibit(0, "write 1", 0, Some(2), false),
            exhibit(1, "write 2", 3, None, false),
            exhibit(2, "read 2", 4, Some(6), false),
            exhibit(0, "read 1, long after the other one", 8, Some(9), true),
        ])
    }

    #[test]
    fn ends_are_placed_in_the_order_of_the_log() {
        let scene = Scene::of(&stale(), &[], |_| None);
        let x = |i: usize| (scene.bars[i].from, scene.bars[i].until);
        assert!(x(0).1 < x(1).0 && x(1).0 < x(2).0 && x(2).1 < x(3).0);
        assert_eq!(scene.began, Some(x(3).0));
        assert_eq!(scene.lanes.iter().map(|lane| lane.process).collect::<Vec<_>>(), [0, 1, 2]);
    }

    #[test]
    fn every_bar_is_wide_enough_for_its_text() {
        let scene = Scene::of(&stale(), &[], |_| Some("n1".into()));
        for bar in &scene.bars {
            let text = bar.text.chars().count() as f64 * CHAR_WIDTH;
            assert!(bar.until - bar.from >= text, "{bar:?}");
            assert!(bar.until <= scene.width && bar.from >= scene.left);
        }
    }

    #[test]
    fn the_bar_of_an_operation_in_doubt_reaches_the_end() {
        let scene = Scene::of(&stale(), &[], |_| None);
        assert!(scene.bars[1].in_doubt);
        assert!(scene.bars.iter().all(|bar| bar.until <= scene.bars[1].until));
    }

    #[test]
    fn a_fault_is_shaded_where_it_was_in_force() {
        let ms = 1_000_000;
        let fault = |from: u64, until: u64| FaultInterval {
            fault: "kill".into(),
            from: from * ms,
            until: until * ms,
        };
        let scene = Scene::of(&stale(), &[fault(2, 4), fault(0, 1_000), fault(500, 600)], |_| None);
        assert_eq!(scene.bands.len(), 2, "faults after the last operation are not shown");
        assert_eq!((scene.bands[0].from, scene.bands[0].until), (scene.bars[0].until, scene.bars[2].from));
        assert!(scene.bands[1].until >= scene.bars[3].until);
    }

    #[test]
    fn a_long_proof_keeps_the_contradicting_operation() {
        let mut operations: Vec<Exhibit> =
            (0..200).map(|i| exhibit(i, "write", 2 * i, Some(2 * i + 1), false)).collect();
        operations.push(exhibit(7, "read", 1_000, Some(1_001), true));
        let scene = Scene::of(&anomaly(operations), &[], |_| None);
        assert_eq!((scene.bars.len(), scene.omitted), (OPERATIONS_MAX, 201 - OPERATIONS_MAX));
        assert!(scene.bars.iter().any(|bar| bar.guilty));
    }

    #[test]
    fn without_times_only_positions_are_shown() {
        let mut timeless = stale();
        timeless.operations.iter_mut().for_each(|exhibit| exhibit.ended = None);
        let scene = Scene::of(&timeless, &[], |_| None);
        assert!(scene.ticks.iter().all(|tick| tick.text.starts_with("event ")), "{:?}", scene.ticks);
        assert_eq!(scene.bars[0].title, "process 0: write 1; called at event 0, ended at event 2");
        assert_eq!(scene.bars.iter().filter(|bar| bar.in_doubt).count(), 1);
    }

    #[test]
    fn an_anomaly_without_operations_has_an_empty_diagram() {
        let scene = Scene::of(&anomaly(vec![]), &[], |_| None);
        assert!(scene.bars.is_empty() && scene.width > 0.0);
    }
}
