//! Which messages of a queue or a log are missing, by node: a figure of a verdict, which the report plots.

use elenchus_core::time::Time;
use elenchus_core::verdict::Verdict;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

const FIGURE: &str = "losses";
/// The most ranges that a row lists.
const RANGES_MAX: usize = 100;
/// Periods are joined if less than one part in so many of the trial lies between them.
const RESOLUTION: u32 = 1000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Losses {
    pub by: By,
    pub rows: Vec<Row>,
}

/// What the node of a row is to its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum By {
    /// Its final reads lack them.
    Reader,
    /// They were published through it.
    Publisher,
    /// It is not a node, but their partition.
    Partition,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Row {
    pub node: String,
    /// How many messages it should have.
    pub expected: usize,
    pub missing: usize,
    /// The first ranges of missing messages.
    pub ranges: Vec<Range>,
    /// How many ranges there are.
    pub range_count: usize,
    /// When the missing messages were sent, all of them.
    pub periods: Vec<(Time, Time)>,
    /// When the others were sent.
    #[serde(default)]
    pub survived: Vec<(Time, Time)>,
}

/// Successive messages, leaving aside those that need not exist.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Range {
    pub first: String,
    pub last: String,
}

impl Losses {
    pub fn of(verdict: &Verdict) -> Option<Losses> {
        Losses::deserialize(verdict.figures.get(FIGURE)?).ok()
    }

    /// Adds them to a verdict, if anything is missing.
    pub fn add_to(&self, verdict: Verdict) -> Verdict {
        let figure = serde_json::to_value(self).ok().filter(|_| self.rows.iter().any(|row| row.missing > 0));
        figure.into_iter().fold(verdict, |verdict, figure| verdict.with_figure(FIGURE, figure))
    }
}

impl Row {
    /// The row of these messages, each with the time at which it was sent and whether it is missing.
    pub fn of<M: fmt::Display>(node: String, messages: impl Iterator<Item = (M, Time, bool)>) -> Row {
        let (mut expected, mut times, mut end) = (0, Vec::new(), Time::ZERO);
        let (mut runs, mut is_in_run) = (Vec::<(M, Option<M>)>::new(), false);
        let mut others = Vec::new();
        for (message, sent, is_missing) in messages {
            (expected, end) = (expected + 1, end.max(sent));
            times.extend(is_missing.then_some(sent));
            others.extend((!is_missing).then_some(sent));
            match runs.last_mut().filter(|_| is_in_run) {
                _ if !is_missing => {}
                Some((_, last)) => *last = Some(message),
                None => runs.push((message, None)),
            }
            is_in_run = is_missing;
        }

        let gap: Duration = end.since(Time::ZERO) / RESOLUTION;

        let range = |(first, last): &(M, Option<M>)| Range {
            first: first.to_string(),
            last: last.as_ref().unwrap_or(first).to_string(),
        };
        let ranges = runs.iter().take(RANGES_MAX).map(range).collect();
        Row {
            node,
            expected,
            missing: times.len(),
            ranges,
            range_count: runs.len(),
            periods: periods(times, gap),
            survived: periods(others, gap),
        }
    }

    /// `3–17, 20 and 5 more ranges`
    pub fn listed(&self, most: usize) -> String {
        let range = |Range { first, last }: &Range| {
            if first == last { first.clone() } else { format!("{first}–{last}") }
        };
        let shown: Vec<String> = self.ranges.iter().take(most).map(range).collect();
        match self.range_count.saturating_sub(shown.len()) {
            0 => shown.join(", "),
            more => format!("{} and {}", shown.join(", "), crate::exhibits::count(more, "more range")),
        }
    }
}

/// Joins the times that are at most `gap` apart.
fn periods(mut times: Vec<Time>, gap: Duration) -> Vec<(Time, Time)> {
    times.sort_unstable();
    let runs = times.chunk_by(|one, next| next.since(*one) <= gap);
    runs.map(|run| (run[0], run[run.len() - 1])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_capped_and_periods_cover_every_loss() {
        let row = |all: u64, is_missing: fn(u64) -> bool| {
            Row::of("n1".into(), (1..=all).map(|n| (n, Time(n * 1000), is_missing(n))))
        };
        let few = row(9, |n| [1, 2, 3, 5, 9].contains(&n));
        assert_eq!(
            (few.missing, few.listed(3), few.listed(1)),
            (5, "1–3, 5, 9".into(), "1–3 and 2 more ranges".into())
        );
        let many = row(100_000, |n| n % 2 == 0);
        assert_eq!((many.range_count, many.ranges.len()), (50_000, RANGES_MAX));
        assert_eq!(many.periods, [(Time(2000), Time(100_000_000))]);
        assert_eq!(many.survived, [(Time(1000), Time(99_999_000))]);
    }
}
