//! The results of a gallery: which bugs were found, after how many trials, and whether clients or invariants
//! showed them.
//!
//! Every bug is tried with the seeds 1, 2, 3, … until it was found often enough. The correct build is tried
//! with all seeds that any bug needed; a violation there is a false alarm or a bug in the bundled cluster
//! itself.

mod page;

pub use page::markdown;

use crate::reproduce::shrink::Size;
use crate::store::results::{Ending, Row, median};
use elenchus_checkers::consensus;
use elenchus_reference::protocols::KnownBug;
use std::fmt::Write as _;

/// The trials of one build.
#[derive(Clone, Debug, PartialEq)]
pub struct BuildResult {
    /// The bug that is switched on; `None`: the correct build.
    pub bug: Option<&'static KnownBug>,
    /// The trials, in the order of their seeds.
    pub rows: Vec<Row>,
    /// The size to which the earliest violation was shrunk.
    pub shrunk: Option<Size>,
}

/// What showed the violations of a build.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Detected {
    /// How many violations the clients' histories showed.
    pub clients: usize,
    /// How many violations the invariants over the nodes' traces showed.
    pub invariants: usize,
    /// How many violations the invariants showed first or alone.
    pub invariants_first: usize,
}

impl BuildResult {
    /// Its name in tables.
    pub fn name(&self) -> &'static str {
        self.bug.map_or("(none)", |bug| bug.name)
    }

    /// The trials in which a violation was found.
    pub fn violations(&self) -> impl Iterator<Item = &Row> {
        self.rows.iter().filter(|row| row.end == Ending::Invalid)
    }

    /// The number of seeds up to the first violation, inclusive.
    pub fn first(&self) -> Option<usize> {
        Some(self.rows.iter().position(|row| row.end == Ending::Invalid)? + 1)
    }

    /// Whether it has a bug that was not found.
    pub(crate) fn is_missed(&self) -> bool {
        self.bug.is_some() && self.first().is_none()
    }

    /// How many trials ended in this way.
    pub fn count(&self, end: Ending) -> usize {
        self.rows.iter().filter(|row| row.end == end).count()
    }

    /// Counts what showed the violations.
    pub fn detected(&self) -> Detected {
        let mut detected = Detected::default();
        for row in self.violations() {
            let first = |traced: bool| {
                let found = row.found.iter().filter(|found| (found.checker == consensus::NAME) == traced);
                found.map(|found| found.first_ns.unwrap_or(u64::MAX)).min()
            };
            let (clients, invariants) = (first(false), first(true));
            detected.clients += usize::from(clients.is_some());
            detected.invariants += usize::from(invariants.is_some());
            let earlier = invariants.is_some_and(|at| clients.is_none_or(|other| at < other));
            detected.invariants_first += usize::from(earlier);
        }
        detected
    }

    /// The classes of the violations, the most frequent first, each with its count.
    pub fn classes(&self) -> Vec<(String, usize)> {
        let mut counts: Vec<(String, usize)> = Vec::new();
        for found in self.violations().flat_map(|row| &row.found) {
            match counts.iter_mut().find(|(class, _)| *class == found.class) {
                Some((_, count)) => *count += 1,
                None => counts.push((found.class.clone(), 1)),
            }
        }
        counts.sort_by(|(a, x), (b, y)| y.cmp(x).then_with(|| a.cmp(b)));
        counts
    }

    /// The median simulated time from the beginning of a trial to its first violation, in nanoseconds.
    pub fn simulated_ns(&self) -> Option<u64> {
        median(self.violations().filter_map(|row| row.first_ns).collect())
    }

    /// The median real time of a trial with a violation, including the check, in milliseconds.
    pub fn wall_ms(&self) -> Option<u64> {
        median(self.violations().map(|row| row.ms).collect())
    }

    fn cells(&self) -> [String; COLUMN_NAMES.len()] {
        let Detected { clients, invariants, invariants_first } = self.detected();
        let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".into());
        let classes = self.classes().into_iter().take(3).map(|(class, count)| format!("{class} {count}"));
        let classes = classes.collect::<Vec<_>>().join(", ");
        [
            self.name().into(),
            self.first().map_or_else(|| format!("not in {}", self.rows.len()), |first| first.to_string()),
            format!("{} of {}", self.violations().count(), self.rows.len()),
            or_dash(self.simulated_ns().map(|ns| format!("{:.1} s", ns as f64 / 1e9))),
            or_dash(self.wall_ms().map(|ms| format!("{:.2} s", ms as f64 / 1e3))),
            clients.to_string(),
            format!("{invariants} ({invariants_first} first)"),
            if classes.is_empty() { "-".into() } else { classes },
            or_dash(self.shrunk.map(|size| size.to_string())),
        ]
    }
}

const COLUMN_NAMES: [&str; 9] = [
    "bug",
    "first seed",
    "found in",
    "time, simulated",
    "time, real",
    "clients",
    "invariants",
    "classes",
    "shrunk to",
];

/// The table for a terminal.
pub fn table(builds: &[BuildResult]) -> String {
    let mut lines = vec![COLUMN_NAMES.map(str::to_owned)];
    lines.extend(builds.iter().map(BuildResult::cells));
    let width = |at: usize| lines.iter().map(|line| line[at].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..COLUMN_NAMES.len()).map(width).collect();
    let mut text = String::new();
    for line in &lines {
        let padded: Vec<String> =
            line.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        let _ = writeln!(text, "{}", padded.join("  ").trim_end());
    }
    text
}

/// A summary in a few sentences.
pub fn summary(builds: &[BuildResult], seeds: u64) -> String {
    let bugs = || builds.iter().filter(|build| build.bug.is_some());
    let found = bugs().filter_map(BuildResult::first);
    let (all, soon) = (found.clone().count(), found.filter(|first| *first <= 100).count());
    let clients_alone =
        bugs().filter(|build| build.first().is_some() && build.detected().invariants == 0).count();
    let before = |build: &&BuildResult| 2 * build.detected().invariants_first > build.violations().count();
    let mut text = format!(
        "{all} of {} bugs were found within {seeds} seeds{}. {clients_alone} {} detected only in the client history, \
         {} mostly by invariants before any client could notice.",
        bugs().count(),
        if seeds > 100 { format!(", {soon} within 100") } else { String::new() },
        if clients_alone == 1 { "was" } else { "were" },
        bugs().filter(before).count(),
    );
    let missed: Vec<&str> = bugs().filter(|build| build.is_missed()).map(BuildResult::name).collect();
    if !missed.is_empty() {
        let _ = write!(text, " Not found: {}.", missed.join(", "));
    }
    if let Some(correct) = builds.iter().find(|build| build.bug.is_none()) {
        let _ = write!(
            text,
            " The correct build ran {} trials: {} invalid, {} unknown, {} broken.",
            correct.rows.len(),
            correct.count(Ending::Invalid),
            correct.count(Ending::Unknown),
            correct.count(Ending::Broken),
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::Coverage;
    use crate::store::results::Found;
    use elenchus_reference::{replica, zab};

    fn row(seed: u64, end: Ending, found: &[(&str, u64)]) -> Row {
        let found: Vec<Found> = found
            .iter()
            .map(|(checker, ns)| Found {
                why: None,
                signature: None,
                family: None,
                checker: (*checker).into(),
                class: format!("{checker}-class"),
                first_ns: Some(*ns),
            })
            .collect();
        Row {
            trial: 0,
            workload: "register".into(),
            nemesis: "kill".into(),
            seed,
            end,
            first_ns: found.iter().filter_map(|found| found.first_ns).min(),
            found,
            why: String::new(),
            operations: 1,
            ok: 1,
            states: 0,
            new_states: 0,
            reached: Coverage::default(),
            parent: None,
            hit: Vec::new(),
            terms: None,
            lacks_progress: false,
            ms: 250,
            again: String::new(),
            ..Row::example(end, &[])
        }
    }

    fn builds() -> [BuildResult; 3] {
        let valid = |seed| row(seed, Ending::Valid, &[]);
        let stale = vec![valid(1), row(2, Ending::Invalid, &[("linearizability", 5_000_000_000)])];
        let vote = vec![
            row(1, Ending::Invalid, &[("consensus", 1_000_000_000), ("linearizability", 2_000_000_000)]),
            row(2, Ending::Invalid, &[("consensus", 3_000_000_000)]),
        ];
        [
            BuildResult {
                bug: replica::PROTOCOL.bug("stale-read"),
                rows: stale,
                shrunk: Some(Size { faults: 1, operations: 3, nodes: 3 }),
            },
            BuildResult { bug: replica::PROTOCOL.bug("forget-vote"), rows: vote, shrunk: None },
            BuildResult { bug: None, rows: vec![valid(1), row(2, Ending::Unknown, &[])], shrunk: None },
        ]
    }

    #[test]
    fn the_table_shows_when_and_by_what_each_bug_was_found() {
        let text = table(&builds());
        let words =
            |at: usize| text.lines().nth(at).unwrap().split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(
            words(1),
            "stale-read 2 1 of 2 5.0 s 0.25 s 1 0 (0 first) linearizability-class 1 1 fault, 3 operations, 3 nodes"
        );
        assert!(words(2).starts_with("forget-vote 1 2 of 2 3.0 s 0.25 s 1 2 (2 first) consensus-class 2"));
        assert_eq!(words(3), "(none) not in 2 0 of 2 - - 0 0 (0 first) - -");
    }

    #[test]
    fn the_summary_counts_bugs_and_trials() {
        let few = summary(&builds(), 50);
        assert!(few.starts_with("2 of 2 bugs were found within 50 seeds. 1 was detected"), "{few}");
        let text = summary(&builds(), 1000);
        assert!(text.starts_with("2 of 2 bugs were found within 1000 seeds, 2 within 100."), "{text}");
        assert!(text.contains("1 was detected only in the client history, 1 mostly by invariants"), "{text}");
        assert!(text.contains("The correct build ran 2 trials: 0 invalid, 1 unknown, 0 broken."), "{text}");
    }

    #[test]
    fn the_page_has_a_row_for_every_bug() {
        let results = [(&replica::PROTOCOL, builds().to_vec()), (&zab::PROTOCOL, Vec::new())];
        let page = markdown(&results, "elenchus gallery", "a laptop");
        for expected in [
            "| [raft](#raft) | 2 of 2 | 2 | 2 | 0 | 1 | 0 |\n| [zab](#zab) | 0 of 0 |",
            "| stale-read | 2 | 1 of 2 | 1 / 3 / 3 |",
            "measured on a laptop",
            "\n| forget-vote |",
            "`consensus-class` (2)",
            "## zab\n",
        ] {
            assert!(page.contains(expected), "{expected}: {page}");
        }
        assert!(!page.contains("(none)"));
        assert!(page.lines().all(|line| line.starts_with('|') || line.chars().count() <= 100), "{page}");
    }
}
