//! Chooses a write for each read of a repeated value, or proves that no choice satisfies a level.
//!
//! Each read starts with its likeliest source. If the history then violates the level, the choices in the
//! counterexample become a clause, and a SAT solver revises one of them. A value may have thousands of writes, so a
//! read gets another candidate only when the clauses cannot be satisfied without one.

use super::accesses::{Accesses, INITIAL};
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
    sources: Vec<u32>,
    /// By position in [`Repeats::reads`].
    choices: BTreeMap<usize, Choice>,
    /// For each counterexample the assumption that enables its clause, and its transactions.
    conflicts: Vec<(Lit, Vec<u32>)>,
    sat: batsat::Solver<&'s Work>,
}

pub(super) fn solve(
    all: &Transactions<'_>,
    repeats: &Repeats,
    level: &Level,
    work: &Work,
) -> Result<Solution, Exhausted> {
    let mut search = Search {
        all,
        repeats,
        owners: sources::owners(all),
        sources: repeats.sources.clone(),
        choices: BTreeMap::new(),
        conflicts: Vec::new(),
        sat: sat(work),
    };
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

fn sorted(mut transactions: Vec<u32>) -> Vec<u32> {
    transactions.sort_unstable();
    transactions.dedup();
    transactions
}

impl Search<'_, '_> {
    /// The nearest writes come first, in turn an earlier and a later one.
    fn candidate(&self, number: usize, rank: usize) -> Option<u32> {
        let (read, group) = self.repeats.reads[number];
        let (group, own) = (&self.repeats.groups[group], self.all.range(self.owners[read as usize]));
        let split =
            |step: usize| group.partition_point(|write| *write == INITIAL || (*write as usize) < step);
        let (mut earlier, mut later) =
            (group[..split(own.start)].iter().rev(), group[split(own.end)..].iter());
        (0..=rank).flat_map(|_| [earlier.next(), later.next()]).flatten().nth(rank).copied()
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
