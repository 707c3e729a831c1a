//! Counts of the histories that were compared with the oracle.
//!
//! Unless the tests are thorough, a large set of histories is divided into blocks, and one history stands for each
//! block. The number of histories is then still exact, and the other counts are estimates.

use crate::sample;

/// The most histories that stand for a set.
const SAMPLE: u64 = 1_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub histories: u64,
    pub linearizable: u64,
    /// The histories that the model decided without a search.
    pub by_shortcut: u64,
}

impl Tally {
    /// Adds the tally of one history, which stands for a block of this size.
    pub fn add_block(&mut self, one: Tally, size: u64) {
        self.histories += one.histories * size;
        self.linearizable += one.linearizable * size;
        self.by_shortcut += one.by_shortcut * size;
    }
}

impl std::ops::AddAssign for Tally {
    fn add_assign(&mut self, other: Tally) {
        self.add_block(other, 1);
    }
}

fn block_size(histories: u64) -> u64 {
    sample::size(histories.div_ceil(SAMPLE).max(1), 1)
}

/// The sizes of the blocks of so many histories.
pub(crate) fn blocks(histories: u64) -> impl Iterator<Item = u64> {
    let size = block_size(histories);
    (0..histories).step_by(size as usize).map(move |first| size.min(histories - first))
}

/// Rows of counts, each of which begins with its number of histories.
pub(crate) trait Counts {
    fn rows(self) -> Vec<Vec<u64>>;
}

impl Counts for Tally {
    fn rows(self) -> Vec<Vec<u64>> {
        (self.histories, self.linearizable, self.by_shortcut).rows()
    }
}

impl Counts for (u64, u64) {
    fn rows(self) -> Vec<Vec<u64>> {
        vec![vec![self.0, self.1]]
    }
}

impl Counts for (u64, u64, u64) {
    fn rows(self) -> Vec<Vec<u64>> {
        vec![vec![self.0, self.1, self.2]]
    }
}

impl<T: Counts> Counts for Vec<T> {
    fn rows(self) -> Vec<Vec<u64>> {
        self.into_iter().flat_map(Counts::rows).collect()
    }
}

impl<T: Counts, const N: usize> Counts for [T; N] {
    fn rows(self) -> Vec<Vec<u64>> {
        Vec::from(self).rows()
    }
}

/// Checks counts against those of the whole set. If they change, histories were lost or gained.
#[track_caller]
pub(crate) fn assert_counts(found: impl Counts, expected: impl Counts) {
    let found = found.rows();
    let expected = expected.rows();
    let fits = |(found, expected): (&Vec<u64>, &Vec<u64>)| {
        let is_near = |(found, count): (&u64, &u64)| found.abs_diff(*count) <= margin(*count, expected[0]);
        found.len() == expected.len() && found.iter().zip(expected).all(is_near)
    };
    let all_fit = found.len() == expected.len() && found.iter().zip(&expected).all(fits);
    assert!(all_fit, "counted {found:?}, expected {expected:?}");
}

/// Four standard deviations of the estimate of a count. That is zero without sampling, and for none or all of the
/// histories.
fn margin(count: u64, histories: u64) -> u64 {
    let share = count as f64 / histories as f64;
    let variance = histories as f64 * share * (1.0 - share) * (block_size(histories) - 1) as f64;
    (4.0 * variance.sqrt()) as u64
}

#[test]
fn blocks_cover_every_history_once() {
    for histories in [0, 1, SAMPLE, SAMPLE + 1, 123_457] {
        assert_eq!(blocks(histories).sum::<u64>(), histories);
    }
}

#[test]
fn counts_that_are_no_estimate_of_the_expected_ones_are_rejected() {
    let expected = (100_000, 10_000, 100_000);
    assert_counts(expected, expected);
    for wrong in [(100_001, 10_000, 100_000), (100_000, 15_000, 100_000), (100_000, 10_000, 99_900)] {
        assert!(std::panic::catch_unwind(|| assert_counts(wrong, expected)).is_err(), "{wrong:?}");
    }
}
