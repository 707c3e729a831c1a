//! The steps of transactions on rows.
//!
//! A key of the traffic is a group of rows with its own ranges of keys and values, so results stay short. Each write
//! names the value that it replaces, and no two writes that may commit name the same one. That gives the checker the
//! order of every row's versions.

use crate::traffic::{Draw, Mix};
use elenchus_core::outcome::Outcome;
use elenchus_core::random::Rng;
use elenchus_core::rows::{Answers, Predicate, Step};

pub(super) const ROWS: i64 = 10;
const VALUES: i64 = 100;
/// It has no factor in common with `VALUES`, so its multiples visit each value once.
const STRIDE: i64 = 37;

pub(super) struct Groups {
    pub length_max: u32,
}

/// The writes to a row that have not failed.
#[derive(Default)]
pub(super) struct Row {
    /// `None` is a delete, after which the row is left alone.
    versions: Vec<Option<i64>>,
    acknowledged: usize,
}

impl Groups {
    /// After so many writes, a group is replaced at the latest.
    pub const WRITES_MAX: u32 = 24;
}

pub(super) fn all_values(group: i64) -> Predicate {
    Predicate { values: Some((group * VALUES, group * VALUES + VALUES - 1)), ..Predicate::default() }
}

pub(super) fn all_rows(group: i64) -> Predicate {
    Predicate { keys: Some((group * ROWS, group * ROWS + ROWS - 1)), ..Predicate::default() }
}

fn predicate(group: i64, rng: &mut Rng) -> Predicate {
    let mut range = |size: i64| {
        let width = rng.between(size as u64 / 4, size as u64) as i64;
        let low = group * size + rng.between(0, (size - width) as u64) as i64;
        Some((low, low + width - 1))
    };
    let (keys, values, divisor) = (range(ROWS), range(VALUES), rng.between(2, 3));
    match rng.below(4) {
        0 => Predicate { keys, ..Predicate::default() },
        1 => Predicate { modulo: Some((divisor as i64, rng.below(divisor) as i64)), ..all_rows(group) },
        _ => Predicate { values, ..Predicate::default() },
    }
}

/// An insert, update or delete after these steps, if a row is ready for one.
fn change(group: i64, steps: &[Step], draw: &mut Draw<'_, [Row; ROWS as usize]>) -> Option<Step> {
    let number = Some(draw.write()).filter(|number| *number <= VALUES)?;
    let (first, inserts, deletes) =
        (draw.rng.below(ROWS as u64) as i64, draw.rng.chance(1, 3), draw.rng.chance(1, 4));
    // Building on a write that is still open often fails, but only that makes a write overtake its own snapshot.
    let speculates = draw.rng.chance(1, 4);
    let rows = &mut draw.key().state;
    let ready = (first..first + ROWS).map(|at| group * ROWS + at % ROWS).filter(|key| {
        let row = &rows[(key % ROWS) as usize];
        let is_own = steps.iter().any(|step| matches!(step, Step::Change { key: own, .. } if own == key));
        row.versions.last() != Some(&None) && (row.acknowledged == row.versions.len() || is_own || speculates)
    });
    let key = ready.min_by_key(|key| rows[(key % ROWS) as usize].versions.is_empty() != inserts)?;
    let versions = &mut rows[(key % ROWS) as usize].versions;
    let from = versions.last().copied().flatten();
    let to = (from.is_none() || !deletes).then_some(group * VALUES + (group + number * STRIDE) % VALUES);
    versions.push(to);
    Some(Step::Change { key, from, to })
}

impl Mix for Groups {
    type Op = Vec<Step>;
    type Ret = Answers;
    type State = [Row; ROWS as usize];

    fn draw(&mut self, draw: &mut Draw<'_, Self::State>) -> Vec<Step> {
        let (group, longest, mut steps) = (draw.choose(), u64::from(self.length_max), Vec::new());
        let shortest = if draw.is_race() { longest.min(2) } else { 1 };
        for _ in 0..draw.rng.between(shortest, longest) {
            let step = match draw.rng.below(10) {
                0 => Some(Step::Read(group * ROWS + draw.rng.below(ROWS as u64) as i64)),
                1..5 => change(group, &steps, draw),
                _ => None,
            };
            steps.push(step.unwrap_or_else(|| Step::Select(predicate(group, draw.rng))));
        }
        steps
    }

    fn read(&self, group: i64) -> Vec<Step> {
        vec![Step::Select(all_rows(group))]
    }

    fn write_once(&mut self, group: i64) -> Option<Vec<Step>> {
        Some(vec![Step::Change { key: group * ROWS, from: None, to: Some(group * VALUES) }])
    }

    fn observe(&self, rows: &mut Self::State, steps: &Vec<Step>, outcome: &Outcome<Answers>) {
        for step in steps {
            let Step::Change { key, from, to } = *step else { continue };
            let Row { versions, acknowledged } = &mut rows[(key % ROWS) as usize];
            let at = from.map_or(Some(0), |_| versions.iter().position(|it| *it == from).map(|at| at + 1));
            match (at.filter(|at| versions.get(*at) == Some(&to)), outcome) {
                (Some(at), Outcome::Ok(_)) => *acknowledged = (at + 1).max(*acknowledged),
                (Some(at), Outcome::Fail(_)) => versions.truncate(at),
                _ => {}
            }
        }
    }
}
