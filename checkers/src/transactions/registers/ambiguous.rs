//! Chooses a write for each read of a repeated value, or proves that no choice satisfies a level.
//!
//! Each read starts with its likeliest source. If the history then violates the level, the choices in the
//! counterexample become a clause, and a SAT solver revises one of them. A value may have thousands of writes, so a
//! read gets another candidate only when the clauses cannot be satisfied without one.

use super::accesses::Accesses;
use super::solver::{is_satisfiable, sat};
use super::sources::{self, Repeats};
use super::verify::Schedule;
use super::work::Work;
use crate::transactions::cycles::Exhausted;
use crate::transactions::levels::Level;
use crate::transactions::steps::Transactions;
use batsat::{Lit, SolverInterface, lbool};
use std::collections::BTreeMap;

/// The source of each read and the schedule if the level needs one, or else the transactions that show a violation.
type Solution = Result<(Vec<u32>, Option<Schedule>), Vec<u32>>;

/// A read that was part of a counterexample. It takes its first candidate that is not rejected.
#[derive(Default)]
struct Choice {
    /// The candidates so far, each with the literal that rejects it.
    candidates: Vec<(u32, Lit)>,
    /// The assumption that it needs no others, if there are any.
    suffices: Option<Lit>,
}

struct Search<'s, 'h> {
    all: &'s Transactions<'h>,
    repeats: &'s Repeats,
    owners: Vec<u32>,
    /// When each transaction probably started and committed.
    times: Vec<[u32; 2]>,
    /// [`Repeats::groups`] in the order of those commits.
    groups: Vec<Vec<u32>>,
    /// Those commits for each key, in ascending order.
    commits: Vec<Vec<u32>>,
    sources: Vec<u32>,
    /// By position in [`Repeats::reads`].
    choices: BTreeMap<usize, Choice>,
    /// For each counterexample the assumption that enables its clause, and its transactions.
    conflicts: Vec<(Lit, Vec<u32>)>,
    sat: batsat::Solver<&'s Work>,
}

/// `schedule` satisfies the level without the ambiguous reads.
pub(super) fn solve(
    all: &Transactions<'_>,
    repeats: &Repeats,
    level: &Level,
    schedule: Option<Schedule>,
    work: &Work,
) -> Result<Solution, Exhausted> {
    // The keys with few candidates come first: their reads make the schedule a better guide for the others.
    let (mut schedule, mut solved) = (schedule, 0);
    for part in (1..).map(|power| repeats.up_to(all, 1 << power)) {
        if schedule.is_none() || part.reads.len() == repeats.reads.len() {
            break;
        }
        if std::mem::replace(&mut solved, part.reads.len()) < part.reads.len() {
            match search(all, &part, level, schedule, work)? {
                Ok((_, better)) => schedule = better,
                violation => return Ok(violation),
            }
        }
    }
    search(all, repeats, level, schedule, work)
}

fn search(
    all: &Transactions<'_>,
    repeats: &Repeats,
    level: &Level,
    schedule: Option<Schedule>,
    work: &Work,
) -> Result<Solution, Exhausted> {
    let mut search = Search {
        all,
        repeats,
        owners: sources::owners(all),
        times: times(all, schedule),
        groups: Vec::new(),
        commits: vec![Vec::new(); all.keys.len()],
        sources: repeats.sources.clone(),
        choices: BTreeMap::new(),
        conflicts: Vec::new(),
        sat: sat(work),
    };
    let mut groups = repeats.groups.clone();
    groups.iter_mut().for_each(|group| group.sort_by_key(|write| search.commit(*write)));
    search.groups = groups;
    for (step, own) in
        all.steps.iter().zip(&search.owners).filter(|(step, own)| step.is_write && all.is_committed(**own))
    {
        search.commits[step.key as usize].push(search.times[*own as usize][1]);
    }
    search.commits.iter_mut().for_each(|commits| commits.sort_unstable());
    for (number, (read, _)) in repeats.reads.iter().enumerate() {
        search.sources[*read as usize] = search.candidate(number, 0).expect("it has two");
    }
    loop {
        work.spend(4 * all.steps.len())?;
        let (accesses, shown) = Accesses::of(all, &search.owners, search.sources.clone());
        let excluded = shown.findings.0.values().flatten().filter(|it| level.excludes(it.anomaly));
        let mut cores = Vec::from_iter(excluded.map(|finding| search.with_writers(&finding.steps)));
        if cores.is_empty() {
            match super::solve(&accesses, level, work)? {
                Ok(schedule) => return Ok(Ok((search.sources, schedule))),
                Err(core) => cores.push(core),
            }
        }
        cores.into_iter().for_each(|core| search.forbid(core));
        if !search.revise()? {
            let needed = search.conflicts.iter().filter(|it| search.sat.unsat_core_contains_var(it.0.var()));
            return Ok(Err(sorted(needed.flat_map(|(_, core)| core).copied().collect())));
        }
    }
}

fn times(all: &Transactions<'_>, schedule: Option<Schedule>) -> Vec<[u32; 2]> {
    let Some(schedule) = schedule else {
        return super::guess::ranks(&all.all).into_iter().map(|rank| [rank; 2]).collect();
    };
    // An indeterminate transaction that only ambiguous reads saw is not part of it.
    let or_previous = |last: &mut [u32; 2], own: Option<[u32; 2]>| {
        *last = own.unwrap_or(*last);
        Some(*last)
    };
    schedule.into_iter().scan([0; 2], or_previous).collect()
}

fn sorted(mut transactions: Vec<u32>) -> Vec<u32> {
    transactions.sort_unstable();
    transactions.dedup();
    transactions
}

impl Search<'_, '_> {
    fn commit(&self, write: u32) -> Option<u32> {
        self.owners.get(write as usize).map(|own| self.times[*own as usize][1])
    }

    /// When the next write of its key probably committed.
    fn overwritten(&self, write: u32, key: u32) -> u32 {
        let commits = &self.commits[key as usize];
        *commits.get(commits.partition_point(|other| Some(*other) <= self.commit(write))).unwrap_or(&u32::MAX)
    }

    /// The writes whose values were current nearest to the read come first.
    fn candidate(&self, number: usize, rank: usize) -> Option<u32> {
        let (read, group) = self.repeats.reads[number];
        let (group, reader, key) =
            (&self.groups[group], self.owners[read as usize], self.all.steps[read as usize].key);
        let start = self.times[reader as usize][0];
        let (earlier, later) =
            group.split_at(group.partition_point(|write| self.commit(*write) < Some(start)));
        let earlier =
            earlier.iter().rev().map(|write| (start.saturating_sub(self.overwritten(*write, key)), *write));
        let later = later.iter().map(|write| (self.commit(*write).unwrap_or(start) - start, *write));
        let mut near = Vec::from_iter(earlier.take(rank + 2).chain(later.take(rank + 2)));
        near.retain(|(_, write)| self.owners.get(*write as usize) != Some(&reader));
        near.sort_by_key(|(distance, _)| *distance);
        near.get(rank).map(|(_, write)| *write)
    }

    /// The transactions of these steps, and those that they read from.
    fn with_writers(&self, steps: &[u32]) -> Vec<u32> {
        let steps = steps.iter().flat_map(|step| [*step, self.sources[*step as usize]]);
        sorted(steps.filter_map(|step| self.owners.get(step as usize).copied()).collect())
    }

    fn literal(&mut self) -> Lit {
        Lit::new(self.sat.new_var_default(), true)
    }

    /// Gives a read its next candidate.
    fn widen(&mut self, number: usize) {
        let mut choice = self.choices.remove(&number).unwrap_or_default();
        let rank = choice.candidates.len();
        choice.candidates.push((self.candidate(number, rank).expect("it has more"), self.literal()));
        choice.suffices = self.candidate(number, rank + 1).map(|_| self.literal());
        let literals = choice.candidates.iter().map(|(_, rejects)| *rejects).chain(choice.suffices);
        self.sat.add_clause_reuse(&mut literals.map(|literal| !literal).collect());
        self.choices.insert(number, choice);
    }

    /// Adds a clause against the present choices among these transactions.
    fn forbid(&mut self, core: Vec<u32>) {
        let (enables, reads) = (self.literal(), &self.repeats.reads);
        let mut clause = vec![!enables];
        for own in core.iter().map(|own| self.all.range(*own)) {
            let first = reads.partition_point(|(read, _)| (*read as usize) < own.start);
            for (number, (read, _)) in
                (first..).zip(&reads[first..]).take_while(|(_, it)| (it.0 as usize) < own.end)
            {
                let source = self.sources[*read as usize];
                if self.owners.get(source as usize).is_none_or(|writer| core.binary_search(writer).is_ok()) {
                    if !self.choices.contains_key(&number) {
                        self.widen(number);
                    }
                    clause.extend(
                        self.choices[&number].candidates.iter().find(|it| it.0 == source).map(|it| it.1),
                    );
                }
            }
        }
        self.sat.add_clause_reuse(&mut clause);
        self.conflicts.push((enables, core));
    }

    /// Changes the sources so that they satisfy the clauses. The result is false if that is impossible.
    fn revise(&mut self) -> Result<bool, Exhausted> {
        loop {
            let bounds = self.choices.values().filter_map(|choice| choice.suffices);
            if is_satisfiable(
                &mut self.sat,
                &Vec::from_iter(self.conflicts.iter().map(|it| it.0).chain(bounds)),
            )? {
                break;
            }
            let is_blamed = |literal: Lit| self.sat.unsat_core_contains_var(literal.var());
            let narrow = self.choices.iter().filter(|(_, choice)| choice.suffices.is_some_and(is_blamed));
            let narrow = Vec::from_iter(narrow.map(|(number, _)| *number));
            if narrow.is_empty() {
                return Ok(false);
            }
            narrow.into_iter().for_each(|number| self.widen(number));
        }
        for (number, choice) in &self.choices {
            let left =
                choice.candidates.iter().find(|(_, rejects)| self.sat.value_lit(*rejects) != lbool::TRUE);
            self.sources[self.repeats.reads[*number].0 as usize] = left.expect("a clause keeps one").0;
        }
        Ok(true)
    }
}
