//! Time series of a trial: latency quantiles, rates and open operations.

use crate::operations::{Op, Outcome};
use crate::scale::round_up;
use elenchus_checkers::perf::quantiles;

/// The values in equal steps of time.
#[derive(Clone, Debug, PartialEq)]
pub struct Series {
    /// The length of a step in nanoseconds. The last step is longer and ends with the trial, because the rate
    /// of a very short step would mean nothing.
    pub step: u64,
    /// The end of the last step.
    pub end: u64,
    /// Operations that ended in each step, by outcome: ok, fail, info.
    pub ended: Vec<[u64; 3]>,
    /// Latency in nanoseconds of the operations that were invoked in each step and completed with ok: the
    /// quantiles of [`QUANTILES`]. `None` if there was no such operation.
    pub latency: Vec<Option<[u64; 4]>>,
    /// The largest number of operations open at the same time in each step.
    pub open: Vec<u32>,
}

/// The quantiles; the last one is the maximum.
pub const QUANTILES: [f64; 4] = [0.5, 0.95, 0.99, 1.0];
/// Their names.
pub const QUANTILE_NAMES: [&str; 4] = ["median", "95 %", "99 %", "slowest"];

/// The most steps of a trial: more could not be distinguished on a screen.
const STEPS_MAX: f64 = 120.0;

impl Series {
    /// The series of the operations that each call of `operations` returns, in a trial that ended at `end` nanoseconds.
    pub fn of<I: Iterator<Item = Op>>(operations: impl Fn() -> I, end: u64) -> Series {
        let step = (round_up(end as f64 / STEPS_MAX) as u64).max(1_000);
        let steps = (end / step).max(1) as usize;
        let mut series = Series {
            step,
            end,
            ended: vec![[0; 3]; steps],
            latency: vec![None; steps],
            open: vec![0; steps],
        };
        let at = |time: u64| ((time / step) as usize).min(steps - 1);
        let mut took: Vec<Vec<u64>> = vec![Vec::new(); steps];
        for op in operations() {
            let Some(ended) = op.ended() else { continue };
            if op.outcome != Outcome::Open {
                series.ended[at(ended)][op.outcome as usize] += 1;
            }
            if op.outcome == Outcome::Ok {
                took[at(op.called)].push(ended.saturating_sub(op.called));
            }
        }
        for (latency, mut took) in series.latency.iter_mut().zip(took) {
            *latency = quantiles(&mut took, QUANTILES);
        }
        let mut ends = Vec::from_iter(operations().filter_map(|op| op.ended()));
        ends.sort_unstable();
        // Calls are in order already, unless a clock ran backwards.
        let calls = || operations().map(|op| op.called);
        if calls().is_sorted() {
            series.count_open(calls(), ends, at);
        } else {
            let mut sorted = Vec::from_iter(calls());
            sorted.sort_unstable();
            series.count_open(sorted.into_iter(), ends, at);
        }
        series
    }

    /// Takes the times of the calls and of the completions, each in ascending order.
    fn count_open(&mut self, calls: impl Iterator<Item = u64>, ends: Vec<u64>, at: impl Fn(u64) -> usize) {
        let mut calls = calls.peekable();
        let mut ends = ends.into_iter().peekable();
        let mut now = 0i32;
        let mut step = 0;
        loop {
            // At the same time, completions come before calls, so that no slot is counted twice.
            let end = ends.next_if(|end| calls.peek().is_none_or(|call| end <= call));
            let Some(time) = end.or_else(|| calls.next()) else { break };
            while step < at(time) {
                step += 1;
                self.open[step] = now.max(0) as u32;
            }
            now += if end.is_some() { -1 } else { 1 };
            self.open[step] = self.open[step].max(now.max(0) as u32);
        }
        for rest in self.open.iter_mut().skip(step + 1) {
            *rest = now.max(0) as u32;
        }
    }

    /// Operations per second in each step, for one outcome: 0 ok, 1 fail, 2 info.
    pub fn rate(&self, outcome: usize) -> impl Iterator<Item = f64> {
        let seconds = move |step| {
            let (from, until) = self.bounds(step);
            (until - from) as f64 / 1e9
        };
        self.ended.iter().enumerate().map(move |(step, counts)| counts[outcome] as f64 / seconds(step))
    }

    /// The beginning and the end of a step, in nanoseconds.
    pub fn bounds(&self, step: usize) -> (u64, u64) {
        let from = step as u64 * self.step;
        let until = if step + 1 == self.ended.len() { self.end } else { from + self.step };
        (from, until.max(from + 1))
    }

    /// The middle of a step, in nanoseconds.
    pub fn middle(&self, step: usize) -> u64 {
        let (from, until) = self.bounds(step);
        from + (until - from) / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operations::Role;

    fn op(called: u64, ended: Option<u64>, outcome: Outcome) -> Op {
        Op {
            call: 0,
            called,
            until: ended.unwrap_or(0),
            process: 0,
            lane: 0,
            f: 0,
            key: None,
            outcome,
            role: Role::None,
        }
    }

    #[test]
    fn a_quantile_is_one_of_the_values() {
        let values: Vec<u64> = (1..=100).collect();
        assert_eq!(quantiles(&mut values.clone(), QUANTILES), Some([50, 95, 99, 100]));
        assert_eq!(quantiles(&mut [7], QUANTILES), Some([7; 4]));
        assert_eq!(quantiles(&mut [], QUANTILES), None);
    }

    #[test]
    fn operations_count_in_the_step_in_which_they_end() {
        let s = 1_000_000_000;
        let operations = [
            op(0, Some(s / 2), Outcome::Ok),
            op(s / 2, Some(3 * s), Outcome::Ok),
            op(s, Some(2 * s), Outcome::Info),
            op(4 * s, None, Outcome::Open),
        ];
        let series = Series::of(|| operations.iter().copied(), 240 * s);
        assert_eq!(series.step, 2 * s);
        assert_eq!(&series.ended[..3], &[[1, 0, 0], [1, 0, 1], [0, 0, 0]]);
        assert_eq!(series.latency[0], Some([s / 2, 5 * s / 2, 5 * s / 2, 5 * s / 2]));
        assert_eq!(series.latency[1], None);
        // At most two in the first step; one operation stays open to the end.
        assert_eq!(&series.open[..4], &[2, 2, 1, 1]);
        assert_eq!(series.open.last(), Some(&1));
        assert_eq!(series.rate(0).next(), Some(0.5));
    }

    #[test]
    fn an_empty_trial_has_one_empty_step() {
        let series = Series::of(std::iter::empty, 0);
        assert_eq!((series.ended.len(), series.open[0], series.latency[0]), (1, 0, None));
        assert_eq!(series.rate(0).collect::<Vec<_>>(), [0.0]);
    }

    #[test]
    fn the_last_step_ends_with_the_trial() {
        let ms = 1_000_000;
        let operations: Vec<Op> = (0..1_250).map(|i| op(i * ms, Some(i * ms), Outcome::Ok)).collect();
        let series = Series::of(|| operations.iter().copied(), 1_250 * ms);
        assert_eq!(series.step, 20 * ms);
        assert_eq!((series.ended.len(), series.bounds(61)), (62, (1_220 * ms, 1_250 * ms)));
        assert!(series.rate(0).all(|rate| (rate - 1_000.0).abs() < 1e-6));
    }
}
