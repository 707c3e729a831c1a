//! Gives each unexplained absence its own indeterminate delete, and that a revision of its own.
//!
//! This is the scheduling of unit jobs with release times, for which earliest deadline first is optimal. The
//! absences of one key do not overlap, so they take its unconditional deletes in the order of their calls. A
//! conditional delete fits only one absence. The only choice is therefore whether to spend an unconditional delete
//! that was invoked earlier, and those choices are searched.

use super::log::{Entry, Log};
use super::snapshots::Absence;
use super::watches::Watch;
use super::{Operation, Stop, Violation, words};
use crate::trial::joined;
use elenchus_core::budget::Budget;
use elenchus_core::coordination::{Key, Revision};
use rustc_hash::{FxHashMap, FxHashSet};

const ATTEMPTS_MAX: usize = 10_000;

/// The revision and the delete of each absence.
type Schedule<'h> = Vec<(Revision, &'h Operation)>;

struct Problem<'p, 'h> {
    log: &'p Log<'h>,
    absences: &'p [Absence<'h>],
    /// By key and condition.
    deletes: FxHashMap<(Key, Option<Revision>), Vec<&'h Operation>>,
    /// The closed intervals of revisions in which a watch would have seen a delete.
    watched: Vec<(Revision, Revision)>,
}

/// Adds the deletes to the log: where no watch has missed them, if that is possible.
pub(super) fn place<'h>(
    log: &mut Log<'h>,
    absences: &[Absence<'h>],
    watches: &[Watch<'h>],
    budget: &Budget,
) -> Result<(), Stop<'h>> {
    let mut problem = Problem { log, absences, deletes: FxHashMap::default(), watched: Vec::new() };
    for write in log.unplaced() {
        if let Some(delete) = log.commit(write).filter(|commit| commit.is_delete()) {
            problem.deletes.entry((delete.key(), delete.if_revision)).or_default().push(write);
        }
    }
    let ends: [fn(&Watch<'_>) -> Revision; 3] =
        [|it| it.delivered.max(it.promised), |it| it.delivered, |_| 0];
    let mut failed = 0;
    for end in ends {
        let watched = watches.iter().map(|watch| (watch.start, end(watch)));
        problem.watched = joined(watched.filter(|(start, end)| start <= end).collect());
        let limit = || {
            let cause =
                if budget.is_over() { "the time limit was reached" } else { "too many choices remain" };
            Stop::Unknown(format!("{cause} in ordering the indeterminate deletes; shorten the history"))
        };
        match problem.search(budget).ok_or_else(limit)? {
            Err(absence) => failed = absence,
            Ok(schedule) => {
                for ((revision, delete), absence) in schedule.into_iter().zip(absences) {
                    log.entries.insert(revision, Entry::of(delete, absence.witness));
                    log.placed.insert(delete.call, revision);
                }
                return Ok(());
            }
        }
    }
    Err(log.unless_guessed(absences[failed].key, unexplained(log, &absences[failed])))
}

impl<'h> Problem<'_, 'h> {
    /// A schedule, or the position of an absence that has none. `None` at a limit.
    fn search(&self, budget: &Budget) -> Option<Result<Schedule<'h>, usize>> {
        if let Err(absence) = self.attempt(&mut || None) {
            return Some(Err(absence));
        }
        let mut choices = Vec::new();
        for _ in 0..ATTEMPTS_MAX {
            let mut given = std::mem::take(&mut choices).into_iter();
            let result = self.attempt(&mut || {
                choices.push(given.next().unwrap_or(false));
                choices.last().copied()
            });
            let (Err(_), Some(last)) = (&result, choices.iter().rposition(|spends| !spends)) else {
                return Some(result);
            };
            choices.splice(last.., [true]);
            if budget.is_over() {
                break;
            }
        }
        None
    }

    /// `spends` makes each choice. With `None`, the unconditional delete is used but stays available, so that a
    /// failure rules out all choices.
    fn attempt(&self, spends: &mut dyn FnMut() -> Option<bool>) -> Result<Schedule<'h>, usize> {
        let (mut spent, mut taken) = (FxHashMap::<Key, usize>::default(), FxHashSet::default());
        let mut place = |absence: &Absence<'h>| {
            let spent = spent.entry(absence.key).or_default();
            let candidate = |condition, nth: usize| {
                let delete = *self.deletes.get(&(absence.key, condition))?.get(nth)?;
                let after = self.log.floor(delete).map_or(0, |(floor, _)| floor).max(absence.after);
                (after < absence.by).then_some((after, delete))
            };
            let conditional = absence.version.and_then(|version| candidate(Some(version), 0));
            let ((after, delete), is_spent) = match (conditional, candidate(None, *spent)) {
                (Some(own), Some(any)) if any.0 < own.0 => match spends() {
                    Some(false) => (own, false),
                    choice => (any, choice.is_some()),
                },
                (Some(own), _) => (own, false),
                (None, any) => (any?, true),
            };
            *spent += usize::from(is_spent);
            let revision =
                if absence.is_reported { absence.by } else { self.first_free(after, absence.by, &taken)? };
            taken.insert(revision);
            Some((revision, delete))
        };
        self.absences.iter().enumerate().map(|(at, absence)| place(absence).ok_or(at)).collect()
    }

    fn first_free(
        &self,
        mut revision: Revision,
        by: Revision,
        taken: &FxHashSet<Revision>,
    ) -> Option<Revision> {
        while revision < by {
            revision += 1;
            match self.watched.get(self.watched.partition_point(|(_, end)| *end < revision)) {
                Some(&(start, end)) if start <= revision => revision = end,
                _ if self.log.entries.contains_key(&revision) || taken.contains(&revision) => {}
                _ => return Some(revision),
            }
        }
        None
    }
}

fn unexplained<'h>(log: &Log<'h>, absence: &Absence<'h>) -> Violation<'h> {
    let (Absence { key, by, witness, .. }, who) = (absence, log.checker.who(absence.witness));
    let Some(version) = absence.version.filter(|_| !absence.is_reported) else {
        let sentence =
            format!("{who} reported a delete of k{key} at revision {by}, which no request explains");
        return Violation::new("unwritten-value", witness, *by, sentence);
    };
    let put = &log.entries[&version];
    let sentence = format!(
        "{who} treated k{key} as absent at revision {by}, but no delete can have removed {} of revision {version}",
        words::writes(&put.writes())
    );
    Violation::new("missing-key", witness, version, sentence).given(put.proof()).given(absence.present)
}
