//! The status of each isolation level, and the diagram of the levels.
//!
//! A level holds only if the verdict says that it was checked. Not being ruled out is not enough.

use elenchus_checkers::transactions::{LEVELS, Level, named};
use elenchus_core::figure::{self, Figure, LevelStatus};
use elenchus_core::verdict::{Validity, Verdict};

/// What a history shows about a level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// It has an anomaly that the level forbids.
    Violated,
    /// It was checked, and has no such anomaly.
    Holds,
    /// The check did not run, or reached a limit.
    NotChecked,
}

/// The levels of a verdict.
#[derive(Clone, Debug, PartialEq)]
pub struct Levels {
    /// The levels that the history was supposed to satisfy.
    pub requested: Vec<&'static Level>,
    /// Whether the verdict has the status of each level. Those of release 5cf4355 do not.
    pub is_recorded: bool,
    violated: Vec<&'static Level>,
    holding: Vec<&'static Level>,
}

impl Levels {
    /// Reads the verdict of the isolation checker.
    pub fn of(verdict: &Verdict) -> Levels {
        let listed = |names: Figure<Vec<String>>| -> Vec<&'static Level> {
            names.of(verdict).unwrap_or_default().iter().filter_map(|name| named(name)).collect()
        };
        let statuses = figure::LEVELS.of(verdict).unwrap_or_default();
        let is_recorded = !statuses.is_empty();
        let requested =
            if is_recorded { listed(figure::REQUESTED_LEVELS) } else { requested_in(&verdict.why) };
        let ruled_out = listed(figure::RULED_OUT);
        let held = statuses
            .iter()
            .filter(|(_, status)| **status == LevelStatus::Holds)
            .filter_map(|(name, _)| named(name));
        let holds = |level: &&Level| match is_recorded {
            // An older verdict lacks the newer levels.
            true => statuses
                .get(level.name)
                .map_or(held.clone().any(|one| one.implies(level)), |status| *status == LevelStatus::Holds),
            // The release's figure `possible` also has levels that it did not check.
            false => verdict.validity == Validity::Valid && requested.iter().any(|one| one.implies(level)),
        };
        let mut holding: Vec<&Level> = LEVELS.iter().filter(holds).collect();
        // Something other than these levels made the verdict unknown, such as an incomplete history.
        let is_withheld = verdict.validity == Validity::Unknown && verdict.anomalies.is_empty();
        if is_withheld && requested.iter().all(|level| holding.contains(level)) {
            holding.clear();
        }
        let violated = LEVELS.iter().filter(|level| ruled_out.iter().any(|out| level.implies(out))).collect();
        Levels { requested, is_recorded, violated, holding }
    }

    /// The status of a level.
    pub fn status(&self, level: &Level) -> Status {
        match (self.violated.contains(&level), self.holding.contains(&level)) {
            (true, _) => Status::Violated,
            (false, true) => Status::Holds,
            (false, false) => Status::NotChecked,
        }
    }
}

impl Status {
    /// The status in words.
    pub fn words(self) -> &'static str {
        match self {
            Status::Violated => "violated",
            Status::Holds => "holds",
            Status::NotChecked => "not checked",
        }
    }
}

/// The requested levels in the reason of an old verdict: `serializable: no anomaly…`, or `…; so the history is
/// not serializable (…`. Without `--consistency`, the reason ends with that flag.
fn requested_in(why: &str) -> Vec<&'static Level> {
    let names = match why.rsplit_once("; so the history is not ") {
        Some((_, rest)) if rest.contains("--consistency") => None,
        Some((_, rest)) => rest.split(" (").next(),
        None => why.split(": ").next(),
    };
    names.unwrap_or_default().split([' ', ',']).filter_map(named).collect()
}

/// The diagram. Stronger levels are above, and those that add process or real-time order are on the right.
#[rustfmt::skip]
const GRID: [[&str; 4]; 7] = [
    ["repeatable-read",  "serializable",       "strong-session-serializable",       "strict-serializable"],
    ["consistent-view",  "snapshot-isolation", "strong-session-snapshot-isolation", "strong-snapshot-isolation"],
    ["",                 "prefix",             "strong-session-prefix",             ""],
    ["",                 "read-atomic",        "causal",                            ""],
    ["",                 "monotonic-atomic-view", "",                               ""],
    ["cursor-stability", "read-committed",     "strong-session-read-committed",     "strong-read-committed"],
    ["",                 "read-uncommitted",   "strong-session-read-uncommitted",   "strong-read-uncommitted"],
];

/// A level in the diagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cell {
    /// The level.
    pub level: &'static Level,
    /// Its row, from the top.
    pub row: usize,
    /// Its column, from the left.
    pub column: usize,
}

/// All levels, row by row.
pub fn cells() -> Vec<Cell> {
    let places = (0..GRID.len()).flat_map(|row| (0..GRID[row].len()).map(move |column| (row, column)));
    places.filter_map(|(row, column)| Some(Cell { level: named(GRID[row][column])?, row, column })).collect()
}

/// The arrows of the diagram: from a level to a neighbour that it implies. One branches off the arrow below its
/// level.
pub fn arrows() -> Vec<(Cell, Cell)> {
    let cells = cells();
    let mut arrows = Vec::new();
    for (at, one) in cells.iter().enumerate() {
        let right = cells[at + 1..].iter().find(|other| other.row == one.row);
        let below = cells[at + 1..].iter().find(|other| other.column == one.column);
        let pairs = right.into_iter().chain(below).flat_map(|other| [(*one, *other), (*other, *one)]);
        arrows.extend(pairs.filter(|(from, to)| from.level.implies(to.level)));
    }
    let cell = |name: &str| cells.iter().copied().find(|cell| cell.level.name == name);
    arrows.extend(cell("consistent-view").zip(cell("monotonic-atomic-view")));
    arrows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_arrows_show_exactly_which_level_implies_which() {
        let arrows = arrows();
        assert_eq!(cells().len(), LEVELS.len());
        for level in LEVELS {
            let mut reached = vec![level];
            while let Some((_, to)) =
                arrows.iter().find(|(from, to)| reached.contains(&from.level) && !reached.contains(&to.level))
            {
                reached.push(to.level);
            }
            for other in LEVELS {
                assert_eq!(reached.contains(&other), level.implies(other), "{} {}", level.name, other.name);
            }
        }
    }
}
