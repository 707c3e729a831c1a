//! The order in which values were enqueued and were at the head, and whether the two are consistent.
//!
//! [`super::fifo`] has the proof.

use crate::models::collection::{END, Interval, Pos, Reason};

/// The constraints on one value: it was enqueued after `add` and before `inside`, was at the head before
/// `first`, and was removed after `last`.
#[derive(Clone, Copy)]
pub struct ValueBounds {
    pub add: Pos,
    pub inside: Pos,
    pub first: Pos,
    pub last: Pos,
}

/// The time during which a value was certainly at the head.
#[derive(Clone, Copy)]
struct Zone {
    from: Pos,
    to: Pos,
    number: u32,
}

/// Consistent spans, sorted by `add`.
pub struct Order {
    pub spans: Vec<ValueBounds>,
    /// For each span, the smallest `first` of it and all later ones.
    earliest: Vec<Pos>,
}

/// Two values (by number) that cannot be ordered.
pub enum Conflict {
    /// Each was at the head after the other one had been.
    TwoHeads(u32, u32),
    /// `ahead` was enqueued first, but was still inside when `behind` was at the head.
    Overtaken { ahead: u32, behind: u32 },
}

impl Order {
    /// The order of these intervals, if each value was removed after `last` of its index.
    pub fn new(intervals: &[Interval], last: impl Fn(usize) -> Pos) -> Result<Order, Conflict> {
        let spans = |(i, interval): (usize, &Interval)| ValueBounds {
            add: interval.add_call,
            inside: interval.inside_from(),
            first: interval.first,
            last: last(i),
        };
        let mut spans: Vec<ValueBounds> = intervals.iter().enumerate().map(spans).collect();
        let zones = zones(&spans)?;
        clip(&mut spans, &zones)?;
        let mut earliest = vec![END; spans.len()];
        let mut least = END;
        for (span, at) in spans.iter().zip(&mut earliest).rev() {
            least = least.min(span.first);
            *at = least;
        }
        let order = Order { spans, earliest };
        let overtaken = (0..order.spans.len()).find(|i| order.spans[*i].last > order.next_head(*i));
        match overtaken.and_then(|i| Some((i, order.next_head_value(i)?))) {
            None => Ok(order),
            Some((i, behind)) => Err(Conflict::Overtaken { ahead: i as u32, behind: behind as u32 }),
        }
    }

    /// The position at which the first of the values that certainly came later was at the head: before it,
    /// this value was removed.
    pub(crate) fn next_head(&self, number: usize) -> Pos {
        self.earliest.get(self.later(number)).copied().unwrap_or(END)
    }

    /// The index of that later value, if there is one.
    pub(crate) fn next_head_value(&self, number: usize) -> Option<usize> {
        let least = self.next_head(number);
        let later = self.later(number);
        self.spans[later..].iter().position(|span| span.first == least).map(|place| later + place)
    }

    /// The index of the first value that certainly came later.
    fn later(&self, number: usize) -> usize {
        let inside = self.spans[number].inside;
        // It is close by, so the steps double before the binary search.
        let (mut low, mut step) = (number + 1, 1);
        while self.spans.get(low + step).is_some_and(|span| span.add <= inside) {
            low += step;
            step *= 2;
        }
        let high = (low + step).min(self.spans.len());
        let low = low.min(high);
        low + self.spans[low..high].partition_point(|span| span.add <= inside)
    }
}

/// The zones of the values that were certainly at the head for some time, sorted.
fn zones(spans: &[ValueBounds]) -> Result<Vec<Zone>, Conflict> {
    let zone = |(span, number): (&ValueBounds, u32)| {
        (span.first < span.last).then_some(Zone { from: span.first, to: span.last, number })
    };
    let mut zones: Vec<Zone> = spans.iter().zip(0..).filter_map(zone).collect();
    zones.sort_unstable_by_key(|zone| zone.from);
    match zones.windows(2).find(|pair| pair[1].from < pair[0].to) {
        Some(pair) => Err(Conflict::TwoHeads(pair[0].number, pair[1].number)),
        None => Ok(zones),
    }
}

/// Moves the positions of other values out of the zones, because only one value can be at the head.
fn clip(spans: &mut [ValueBounds], zones: &[Zone]) -> Result<(), Conflict> {
    if zones.is_empty() {
        return Ok(());
    }
    for (span, number) in spans.iter_mut().zip(0..).filter(|(span, _)| span.first > span.last) {
        if let Some(zone) = around(zones, span.last) {
            if span.first < zone.to {
                return Err(Conflict::TwoHeads(zone.number, number));
            }
            span.last = zone.to;
        }
        if let Some(zone) = around(zones, span.first) {
            span.first = zone.from;
            span.inside = span.inside.min(zone.from);
        }
    }
    Ok(())
}

/// The zone that contains a position.
fn around(zones: &[Zone], at: Pos) -> Option<&Zone> {
    let before = zones.partition_point(|zone| zone.from < at);
    zones[..before].last().filter(|zone| zone.to > at)
}

impl Conflict {
    /// The conflict in terms of operations, if every value was removed only after the `last` of its interval.
    pub fn reason(&self, intervals: &[Interval]) -> Reason {
        let zone = |interval: &Interval| [interval.first_by, interval.last_by];
        match *self {
            Conflict::TwoHeads(one, other) => {
                let values = [one, other].map(|number| zone(&intervals[number as usize]));
                Reason::TwoHeads { values, others: Vec::new() }
            }
            Conflict::Overtaken { ahead, behind } => {
                let (ahead, behind) = (&intervals[ahead as usize], &intervals[behind as usize]);
                // The operations of a value that was at the head at this position, and so moved it.
                let shifts = |at: Pos| {
                    let around = |interval: &&Interval| interval.first < at && at < interval.last;
                    intervals.iter().find(around).map(zone)
                };
                let mut others = Vec::new();
                others.extend(shifts(ahead.last).into_iter().flatten());
                others.extend(shifts(behind.first).into_iter().flatten());
                if let Some(zone) = shifts(ahead.first) {
                    others.extend(zone.into_iter().chain([ahead.first_by]));
                }
                let (ahead, behind) =
                    ([ahead.inside_by(), ahead.last_by], [behind.added_by, behind.first_by]);
                Reason::Overtaken { ahead, behind, others }
            }
        }
    }
}

/// Deadlines of values that were seen and have no certain removal: each must be removed before another value
/// is at the head later.
pub struct HeadDeadlines {
    /// The `last` and the number of each value, sorted.
    by_last: Vec<(Pos, u32)>,
    /// For each index, the two smallest `first` of it and all later ones, with their numbers.
    least: Vec<[(Pos, u32); 2]>,
}

impl HeadDeadlines {
    pub fn new(spans: &[ValueBounds]) -> HeadDeadlines {
        let mut by_last: Vec<(Pos, u32)> = spans.iter().zip(0..).map(|(span, i)| (span.last, i)).collect();
        by_last.sort_unstable();
        let mut two = [(END, u32::MAX); 2];
        let mut least = vec![two; by_last.len()];
        for ((_, number), at) in by_last.iter().zip(&mut least).rev() {
            let own = (spans[*number as usize].first, *number);
            match own {
                own if own < two[0] => two = [own, two[0]],
                own if own < two[1] => two[1] = own,
                _ => {}
            }
            *at = two;
        }
        HeadDeadlines { by_last, least }
    }

    /// The `first` of another value that was certainly at the head, or removed, after this one was at the
    /// head.
    pub fn next_head(&self, spans: &[ValueBounds], number: u32) -> Pos {
        let first = spans[number as usize].first;
        let later = self.by_last.partition_point(|(last, _)| *last <= first);
        let least = self.least.get(later).into_iter().flatten().find(|(_, other)| *other != number);
        least.map_or(END, |(first, _)| *first)
    }
}
