//! Makes the choices of a [polygraph](super::polygraph), or proves that none fit. The problem is NP-complete.
//!
//! 1. Pruning makes the choices whose opposite would close a cycle, as in Cobra and PolySI.
//! 2. The nodes are kept in a topological order, which begins as that of the log. Only segments that overlap in it need
//!    a choice, so most pairs are never looked at.
//! 3. If a choice closes a cycle either way, each cycle becomes a clause. A SAT solver revises the choices in the
//!    clauses, which may close other cycles. This goes on until no segments overlap or the clauses are unsatisfiable.

use super::accesses::Accesses;
use super::dag::{Dag, Link, Reachability};
use super::guess::Strategy;
use super::polygraph::{Cause, Polygraph, Segment};
use super::verify::Schedule;
use super::work::Work;
use crate::transactions::cycles::Exhausted;
use crate::transactions::levels::{Excluded, Level};
use crate::transactions::steps::End;
use batsat::{Callbacks, Lit, SolverInterface, SolverOpts, lbool};
use rustc_hash::{FxHashMap, FxHashSet};

// Pruning only saves work, so its limits cannot change the result.

/// How far pruning looks back, in blocks of 64 nodes.
const WORDS_MAX: usize = 32;
/// With how many earlier segments of its key a segment is compared.
const NEAR: usize = 64;
/// How often pruning is repeated with the edges that it added.
const PRUNINGS_MAX: usize = 16;

/// The work of one decision of the SAT solver.
const DECISION_WORK: usize = 16;
/// The work of the first attempt with each strategy, for each access. Most histories need less.
const FIRST_ATTEMPT_WORK: usize = 600;

/// A schedule that satisfies a level, or else transactions that violate it by themselves.
pub(super) type Solution = Result<Schedule, Vec<u32>>;

/// Tries the strategies in turn, each time with more work.
pub(super) fn solve(accesses: &Accesses, level: &Level, work: &Work) -> Result<Solution, Exhausted> {
    let (mut strategies, mut limit) =
        (Strategy::under(level.order), FIRST_ATTEMPT_WORK * accesses.size().max(1 << 12));
    if cfg!(test) {
        // The histories that brute force can decide never need a second attempt.
        let first = accesses.size() % strategies.len();
        strategies.rotate_left(first);
    }
    while strategies.len() > 1 {
        for strategy in std::mem::take(&mut strategies) {
            work.spend(0)?;
            match work.share(limit, |work| attempt(accesses, level, strategy, work)) {
                Ok(Err(_)) if strategy == Strategy::WritersInOrder => {}
                Ok(solution) => return Ok(solution),
                Err(Exhausted) => strategies.push(strategy),
            }
        }
        limit = limit.saturating_mul(4);
    }
    attempt(accesses, level, Strategy::Nearest, work)
}

fn attempt(
    accesses: &Accesses,
    level: &Level,
    strategy: Strategy,
    work: &Work,
) -> Result<Solution, Exhausted> {
    work.spend(16 * accesses.size())?;
    let mut graph = match Polygraph::of(accesses, level, strategy) {
        Ok(graph) => graph,
        Err(lost_update) => return Ok(Err(lost_update)),
    };
    let edges = std::mem::take(&mut graph.edges);
    let dag = match Dag::new(&graph.ranks, &edges, work) {
        Ok(dag) => dag,
        Err(cycle) => return Ok(Err(cycle.iter().flat_map(|link| support(&graph, *link)).collect())),
    };
    drop(edges);
    let mut solver = Solver {
        sorted: (0..graph.segments.len() as u32).collect(),
        graph,
        dag,
        strategy,
        work,
        choices: Vec::new(),
        numbers: FxHashMap::default(),
        variables: Vec::new(),
        clauses: Vec::new(),
        sat: sat(work),
    };
    if !solver.run(level)? {
        return Ok(Err(solver.core().unwrap_or_else(|Exhausted| (0..accesses.count()).collect())));
    }
    let times = |own: u32| {
        let has_happened = accesses.transactions[own as usize].end != End::Aborted;
        has_happened.then(|| [own, own + solver.graph.commits].map(|node| solver.dag.position[node as usize]))
    };
    Ok(Ok((0..accesses.count()).map(times).collect()))
}

impl Callbacks for &Work {
    fn stop(&self) -> bool {
        self.spend(DECISION_WORK).is_err()
    }
}

pub(super) fn sat(work: &Work) -> batsat::Solver<&Work> {
    batsat::Solver::new(SolverOpts { min_learnts_lim: 10_000, ..SolverOpts::default() }, work)
}

/// The order of two segments of a key.
#[derive(Clone, Copy)]
struct Choice {
    segments: [u32; 2],
    /// Whether pruning made it: then the opposite closes a cycle with the earlier choices.
    is_forced: bool,
    /// Whether its edges are in the graph. Otherwise a clause forbids the present choices.
    is_inserted: bool,
    /// The literal that stands for this order, once it is part of a clause.
    literal: Option<Lit>,
}

/// Choices that cannot all hold, and the cycle that shows it.
struct Clause {
    literals: Vec<Lit>,
    cycle: Vec<Link<Cause>>,
}

struct Solver<'s> {
    graph: Polygraph<'s>,
    dag: Dag<Cause>,
    strategy: Strategy,
    work: &'s Work,
    /// The segments, those of each key in the order of their commits when they were last sorted.
    sorted: Vec<u32>,
    choices: Vec<Choice>,
    /// The choice for two segments, the lower number first.
    numbers: FxHashMap<[u32; 2], u32>,
    /// The choice of each variable.
    variables: Vec<u32>,
    clauses: Vec<Clause>,
    sat: batsat::Solver<&'s Work>,
}

impl Solver<'_> {
    /// Whether the choices can be made. If so, the order of the nodes shows how.
    fn run(&mut self, level: &Level) -> Result<bool, Exhausted> {
        let nodes = self.dag.order.len();
        // Its table may take an eighth of the memory.
        let words = (self.work.budget.memory_max / 64 / nodes.max(1)).min(WORDS_MAX).min(nodes.div_ceil(64));
        for _ in 0..PRUNINGS_MAX {
            if words == 0 || !self.clauses.is_empty() || self.overlaps().is_empty() || !self.prune(words)? {
                break;
            }
        }
        if self.strategy == Strategy::Logged && self.clauses.is_empty() {
            self.graph.logged_neighbours().into_iter().try_for_each(|pair| self.choose(pair))?;
        }
        let mut satisfied = 0;
        loop {
            if satisfied < self.clauses.len() {
                satisfied = self.clauses.len();
                if !self.revise()? {
                    return Ok(false);
                }
            }
            let overlaps = self.overlaps();
            overlaps.iter().try_for_each(|pair| self.separate(*pair))?;
            if overlaps.is_empty() && satisfied == self.clauses.len() {
                if level.cycles == Excluded::Single {
                    self.forbid_read_skew()?;
                }
                if satisfied == self.clauses.len() {
                    return Ok(true);
                }
            }
            self.work.spend(0)?;
        }
    }

    fn segment(&self, number: u32) -> Segment {
        self.graph.segments[number as usize]
    }

    fn edges(&self, [first, second]: [u32; 2]) -> impl Iterator<Item = (u32, u32)> + Clone + use<> {
        self.segment(first).edges(self.segment(second))
    }

    /// How far the edges of an order lead backwards. It holds already if this is negative.
    fn distance(&self, pair: [u32; 2]) -> i64 {
        let position = |node: u32| i64::from(self.dag.position[node as usize]);
        self.edges(pair).map(|(from, to)| position(from) - position(to)).max().unwrap_or(0)
    }

    /// Sorts the segments, and returns the neighbours that overlap, the earliest first.
    fn overlaps(&mut self) -> Vec<[u32; 2]> {
        self.work.add(2 * self.sorted.len());
        let commit =
            |segment: &u32| self.dag.position[self.graph.segments[*segment as usize].commit as usize];
        let mut overlaps = Vec::new();
        for key in self.graph.blind.iter().filter(|key| key.len() > 1) {
            let key = key.start as usize..key.end as usize;
            self.sorted[key.clone()].sort_by_key(commit);
            let pairs = self.sorted[key].windows(2).map(|pair| [pair[0], pair[1]]);
            overlaps.extend(pairs.filter(|pair| self.distance(*pair) >= 0));
        }
        overlaps.sort_by_key(|[_, second]| commit(second));
        overlaps
    }

    /// Makes the choices that the graph forces. The result is whether they grew by more than 1%: otherwise another
    /// round would cost more than it saves.
    fn prune(&mut self, words: usize) -> Result<bool, Exhausted> {
        let reach = Reachability::of(&self.dag, words, self.work);
        let position = |node: u32| reach.position[node as usize];
        let is_implied = |one: Segment, other: Segment| {
            one.edges(other).all(|(from, to)| reach.leads(from, to) != Some(false))
        };
        let (known, mut forced) = (self.choices.len(), Vec::<u32>::new());
        for key in self.graph.blind.clone() {
            for at in key.clone() {
                let second = self.sorted[at as usize];
                let later = self.segment(second);
                let end = later.read.or(later.unseen).map_or(0, position).max(position(later.end));
                let starts_earlier =
                    |other: &u32| position(self.segment(self.sorted[*other as usize]).start) <= end;
                let last =
                    (at + 1..key.end).take(NEAR * NEAR).take_while(starts_earlier).last().unwrap_or(at);
                let others = at.saturating_sub(NEAR as u32).max(key.start)..last + 1;
                self.work.spend(others.len())?;
                forced.clear();
                for other in others.rev().filter(|other| *other != at) {
                    let first = self.sorted[other as usize];
                    let earlier = self.segment(first);
                    if later.conditions(earlier).any(|(from, to)| reach.leads(to, from) == Some(true))
                        && !is_implied(earlier, later)
                        && !forced.iter().any(|between| {
                            is_implied(earlier, self.segment(*between))
                                && self.distance([first, *between]) < 0
                        })
                        && self
                            .choice([first, second])
                            .is_none_or(|choice| self.choices[choice as usize].segments[0] != first)
                    {
                        forced.push(first);
                        let choice = self.add_choice([first, second], true);
                        if !self.insert(choice) {
                            return Ok(false);
                        }
                    }
                }
            }
        }
        Ok(self.choices.len() > known + known / 100)
    }

    fn choice(&self, [one, other]: [u32; 2]) -> Option<u32> {
        self.numbers.get(&[one.min(other), one.max(other)]).copied()
    }

    fn add_choice(&mut self, segments @ [one, other]: [u32; 2], is_forced: bool) -> u32 {
        let number = self.choices.len() as u32;
        self.numbers.insert([one.min(other), one.max(other)], number);
        self.choices.push(Choice { segments, is_forced, is_inserted: false, literal: None });
        number
    }

    /// Chooses an order for two segments if they still overlap.
    fn separate(&mut self, pair @ [one, other]: [u32; 2]) -> Result<(), Exhausted> {
        let (distance, mut pair) =
            [pair, [other, one]].map(|pair| (self.distance(pair), pair)).into_iter().min().expect("two");
        if self.strategy == Strategy::Logged && self.graph.rank(pair[0]) > self.graph.rank(pair[1]) {
            pair.reverse();
        }
        if distance >= 0 { self.choose(pair) } else { self.work.spend(1) }
    }

    /// Puts two segments into this order if possible, unless they have one.
    fn choose(&mut self, pair: [u32; 2]) -> Result<(), Exhausted> {
        if self.choice(pair).is_none() {
            let choice = self.add_choice(pair, false);
            if self.try_insert(choice).is_err() {
                self.flip(choice);
                if !self.insert(choice) {
                    self.flip(choice);
                    self.insert(choice);
                }
            }
        }
        self.work.spend(1)
    }

    /// Adds the edges of a choice, or none of them. The error is one that closes a cycle with those before it.
    fn try_insert(&mut self, choice: u32) -> Result<(), (u32, u32)> {
        let mut edges = self.edges(self.choices[choice as usize].segments);
        match edges.find(|(from, to)| !self.dag.insert(*from, *to, Cause::Choice(choice), self.work)) {
            Some(edge) => Err(edge),
            None => {
                self.choices[choice as usize].is_inserted = true;
                Ok(())
            }
        }
    }

    /// Adds the edges of a choice, or else a clause against the cycle that they close.
    fn insert(&mut self, choice: u32) -> bool {
        let Err((from, to)) = self.try_insert(choice) else { return true };
        let mut cycle = self.path(to, from).expect("the edge closes a cycle");
        cycle.push((to, Cause::Choice(choice)));
        self.remove(choice);
        self.forbid(cycle);
        false
    }

    fn remove(&mut self, choice: u32) {
        let edges = self.edges(self.choices[choice as usize].segments);
        edges.for_each(|(from, to)| self.dag.remove(from, to, Cause::Choice(choice)));
        self.choices[choice as usize].is_inserted = false;
    }

    /// Takes a choice out of the graph, and reverses it.
    fn flip(&mut self, choice: u32) {
        self.remove(choice);
        let choice = &mut self.choices[choice as usize];
        choice.segments.reverse();
        choice.literal = choice.literal.map(|literal| !literal);
    }

    /// The path with the fewest choices that may still change, which gives the strongest clause.
    fn path(&mut self, from: u32, to: u32) -> Option<Vec<Link<Cause>>> {
        let cost = |cause: Cause| {
            let Cause::Choice(choice) = cause else { return Some(1) };
            let Choice { is_forced, literal, .. } = self.choices[choice as usize];
            let is_final =
                is_forced || literal.is_some_and(|literal| self.sat.value_lvl_0(literal) == lbool::TRUE);
            Some(if is_final { 1 << 4 } else { 1 << 24 })
        };
        self.dag.path(from, to, cost, self.work)
    }

    fn forbid(&mut self, cycle: Vec<Link<Cause>>) {
        let mut literals = Vec::new();
        for (_, cause) in &cycle {
            if let Cause::Choice(number) = *cause
                && let Choice { is_forced: false, literal, .. } = &mut self.choices[number as usize]
            {
                // The solver tries the negative literal first, and later the value that a variable last had.
                literals.push(!*literal.get_or_insert_with(|| {
                    self.variables.push(number);
                    Lit::new(self.sat.new_var_default(), false)
                }));
            }
        }
        self.sat.add_clause_reuse(&mut literals.clone());
        self.clauses.push(Clause { literals, cycle });
    }

    /// For each variable the literal that follows the first guess. Those of near segments come last, because swapping
    /// them disturbs the fewest others.
    fn logged_orders(&self) -> Vec<Lit> {
        let order = |choice: &u32| {
            let Choice { segments, literal, .. } = self.choices[*choice as usize];
            let [one, other] = segments.map(|segment| self.graph.rank(segment));
            literal.map(|literal| (one.abs_diff(other), if one < other { literal } else { !literal }))
        };
        let mut orders = Vec::from_iter(self.variables.iter().filter_map(order));
        orders.sort_by_key(|(distance, _)| *distance);
        orders.into_iter().rev().map(|(_, literal)| literal).collect()
    }

    /// Changes the choices so that they satisfy the clauses so far. The result is false if that is impossible.
    fn revise(&mut self) -> Result<bool, Exhausted> {
        let mut wishes = if self.strategy == Strategy::Logged { self.logged_orders() } else { Vec::new() };
        while !is_satisfiable(&mut self.sat, &wishes)? {
            let Some(weakest) = wishes.iter().rposition(|wish| self.sat.unsat_core_contains_var(wish.var()))
            else {
                return Ok(false);
            };
            wishes.remove(weakest);
            self.work.spend(wishes.len())?;
        }
        let variables = self.variables.clone();
        for &choice in &variables {
            if self.choices[choice as usize]
                .literal
                .is_some_and(|own| self.sat.value_lit(own) == lbool::FALSE)
            {
                self.flip(choice);
            }
        }
        for choice in variables {
            if !self.choices[choice as usize].is_inserted {
                self.insert(choice);
            }
            self.work.spend(1)?;
        }
        Ok(true)
    }

    /// Adds a clause for each cycle with one overwritten read, if the segments have their present order. Consistent view
    /// allows cycles with several, so these reads are no edges.
    fn forbid_read_skew(&mut self) -> Result<(), Exhausted> {
        let accesses = self.graph.accesses;
        // Each version with the next one, and why it is next.
        let mut overwritten: Vec<(u32, u32, Cause)> = Vec::new();
        for (key, blind) in (0..).zip(self.graph.blind.clone()) {
            let initial = accesses.writes.len() as u32 + key;
            let mut last = self.graph.chain(initial).last().unwrap_or(initial);
            let mut cause = if last == initial { Cause::Read } else { Cause::Initial(blind.end) };
            for at in blind.start as usize..blind.end as usize {
                let first = self.segment(self.sorted[at]).first;
                overwritten.push((last, first, cause));
                last = self.graph.chain(first).last().unwrap_or(first);
                if at + 1 < blind.end as usize {
                    let pair = [self.sorted[at], self.sorted[at + 1]];
                    let choice = self.choice(pair).unwrap_or_else(|| self.add_choice(pair, false));
                    if !self.choices[choice as usize].is_inserted {
                        self.insert(choice);
                    }
                    cause = Cause::Choice(choice);
                }
            }
        }
        for slot in 0..(accesses.writes.len() + accesses.keys) as u32 {
            let cause = accesses.writer(slot).map_or(Cause::Read, Cause::Writer);
            overwritten.extend(self.graph.update(slot).map(|update| (slot, update, cause)));
        }
        for (slot, next, cause) in overwritten {
            let writer = accesses.writes[next as usize].transaction;
            for reader in self.graph.readers.of(slot).to_vec() {
                if let Some(mut cycle) =
                    self.dag.is_before(writer, reader).then(|| self.path(writer, reader)).flatten()
                {
                    cycle.push((writer, cause));
                    self.forbid(cycle);
                }
                self.work.spend(1)?;
            }
        }
        Ok(())
    }

    /// The transactions that the unsatisfiable clauses rest on.
    fn core(&mut self) -> Result<Vec<u32>, Exhausted> {
        let mut links: Vec<Link<Cause>> =
            self.needed_clauses()?.into_iter().flat_map(|at| self.clauses[at].cycle.clone()).collect();
        let (mut core, mut seen) = (Vec::new(), FxHashSet::default());
        while let Some(link) = links.pop() {
            core.extend(support(&self.graph, link));
            let (_, Cause::Choice(number)) = link else { continue };
            let Choice { segments: [first, second], is_forced, .. } = self.choices[number as usize];
            if !seen.insert(number) {
                continue;
            }
            core.extend([first, second].into_iter().flat_map(|segment| self.graph.writers(segment)));
            let cost = |cause: Cause| match cause {
                Cause::Choice(other) => (other < number).then_some(1 << 4),
                _ => Some(1),
            };
            if is_forced {
                let mut opposite = self.segment(second).conditions(self.segment(first));
                let path = opposite.find_map(|(from, to)| self.dag.path(to, from, cost, self.work));
                links.extend(path.expect("the opposite closes a cycle"));
            }
            self.work.spend(1)?;
        }
        Ok(core)
    }

    /// Some clauses that are unsatisfiable by themselves.
    fn needed_clauses(&self) -> Result<Vec<usize>, Exhausted> {
        let mut sat = sat(self.work);
        let mut selectors = Vec::new();
        for (at, clause) in self.clauses.iter().enumerate() {
            selectors.push(Lit::new(sat.var_of_int((self.variables.len() + at) as u32), true));
            sat.add_clause_reuse(&mut [&clause.literals[..], &[!selectors[at]]].concat());
        }
        is_satisfiable(&mut sat, &selectors)?;
        Ok((0..selectors.len()).filter(|at| sat.unsat_core_contains_var(selectors[*at].var())).collect())
    }
}

pub(super) fn is_satisfiable(
    sat: &mut batsat::Solver<&Work>,
    assumptions: &[Lit],
) -> Result<bool, Exhausted> {
    let result = sat.solve_limited(assumptions);
    if result == lbool::UNDEF { Err(Exhausted) } else { Ok(result == lbool::TRUE) }
}

/// The transactions that an edge needs, apart from those of a choice and from the one that it leaves.
fn support(graph: &Polygraph<'_>, (to, cause): Link<Cause>) -> Vec<u32> {
    let mut needed = match cause {
        Cause::Writer(writer) => vec![writer],
        Cause::Initial(segment) => graph.writers(segment).collect(),
        Cause::Read | Cause::Time | Cause::Choice(_) => Vec::new(),
    };
    needed.extend(graph.transaction(to));
    needed
}
