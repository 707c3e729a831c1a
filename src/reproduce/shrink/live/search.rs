//! Decides which candidates are tried, and how often.
//!
//! The search depends only on the outcomes of its runs, so it resumes by being given them again. It is repeated after each
//! run, and lists all that it can use next, so that they can run side by side. Where a candidate has had too few runs, the
//! search assumes that the others will end alike, and goes on to list those of its later steps.

use super::candidate::Candidate;
use super::original::Original;
use elenchus_core::process::NodeId;
use elenchus_nemeses::TimedFault;
use std::cmp::Ordering;

/// For each run of a candidate so far, whether it has reproduced the violation.
pub(super) type Outcomes<'a> = dyn Fn(&Candidate) -> Vec<bool> + 'a;

/// How far the search goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Goal {
    /// The faults and the settings that the violation needs.
    Cause,
    /// Also the shortest times.
    Shortest,
}

/// A candidate is accepted if it has this many reproductions before this many misses.
type Rule = (usize, usize);
const ONCE: Rule = (1, 2);
const AT_ONCE: Rule = (1, 1);
const MOSTLY: Rule = (3, 2);
/// It accepts 89% of the candidates that reproduce in 9 of 10 runs, and 11% of those with 5 of 10.
const RELIABLY: Rule = (5, 2);
/// For a shorter trial, which is not worth a lower rate.
const ALWAYS: Rule = (4, 1);
/// So many runs without each setting of [`Found::needed`] have not shown the violation.
pub(super) const MISSES_WITHOUT_SETTING: usize = ONCE.1;

const NO_FAULTS_MS: u64 = 10_000;
/// The time without faults that the first candidates leave for an election or a restart.
const IDLE_MS: u64 = 3_000;
/// Faults and the periods between them are not shortened below this.
const SHORTEST_MS: u64 = 1_000;

/// How many faults are tried alone, and how many at most are left out one by one.
const SINGLES_MAX: usize = 3;
const PARTS_MAX: usize = 6;
/// That is every pair of four kinds.
const PAIRS_MAX: usize = 6;

/// The state of the search, and its result.
pub(super) struct Found {
    /// The last accepted candidate, or else the original.
    pub best: Candidate,
    /// The settings without which the violation did not occur.
    pub needed: Vec<String>,
    pub has_reproduced: bool,
    pub is_complete: bool,
    /// The runs that it waits for, the most useful first. Each has its position among those of its candidate.
    pub wanted: Vec<(Candidate, usize)>,
}

/// Searches until nothing smaller is accepted, or an outcome is missing. A candidate can drop the `settings`.
pub(super) fn search(original: &Original, settings: &[String], goal: Goal, outcomes: &Outcomes<'_>) -> Found {
    reduce((&original.whole, original.seen_ms), &original.plan.nodes, settings, goal, outcomes)
}

fn reduce(
    (whole, seen_ms): (&Candidate, u64),
    nodes: &[NodeId],
    settings: &[String],
    goal: Goal,
    outcomes: &Outcomes<'_>,
) -> Found {
    let found = Found {
        best: whole.clone(),
        needed: Vec::new(),
        has_reproduced: false,
        is_complete: false,
        wanted: Vec::new(),
    };
    let mut search = Search { found, nodes, outcomes };
    let has_ended = search.all_passes(whole, seen_ms, settings, goal).is_some();
    let is_complete = has_ended && search.found.wanted.is_empty();
    Found { is_complete, ..search.found }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Decision {
    /// It is accepted, or most of its runs so far have reproduced the violation.
    Yes,
    No,
    ProbablyNo,
    Open,
}

/// Each of its steps returns `None` if it has to wait for runs.
struct Search<'r, 'a> {
    found: Found,
    nodes: &'r [NodeId],
    outcomes: &'r Outcomes<'a>,
}

impl Search<'_, '_> {
    fn all_passes(&mut self, whole: &Candidate, seen_ms: u64, settings: &[String], goal: Goal) -> Option<()> {
        if !whole.call_faults.is_empty() {
            return self.reduce_call_faults(whole, settings);
        }
        // Most violations are reliable once their faults are there, so the first pass trusts single runs. If its
        // result was luck, the second pass is stricter. It reuses the runs of the first.
        for rule in [ONCE, MOSTLY] {
            if !self.find_faults(whole, seen_ms, rule)? {
                break;
            }
            self.soften_faults()?;
            if self.is_reliable(whole.limit_ms)? {
                self.drop_settings(settings)?;
                if goal == Goal::Shortest {
                    self.shorten_idle_periods()?;
                    self.shorten_faults()?;
                }
                break;
            }
        }
        Some(())
    }

    /// Tries no faults, each alone, and all. They have no times to shorten.
    fn reduce_call_faults(&mut self, whole: &Candidate, settings: &[String]) -> Option<()> {
        let alone = whole.call_faults.chunks(1).map(|one| whole.at_calls(one));
        let mut candidates =
            Vec::from_iter([whole.at_calls(&[])].into_iter().chain(alone).chain([whole.clone()]));
        candidates.dedup();
        let is_accepted = self.accepts_first(&candidates, ONCE)? < candidates.len();
        if is_accepted && self.accepts(self.found.best.clone(), RELIABLY)? {
            self.drop_settings(settings)?;
        }
        Some(())
    }

    /// Whether the best candidate is reliable, if necessary at half its speed: a fault that lasts about as long
    /// as a timeout of the system triggers it only sometimes.
    fn is_reliable(&mut self, limit_ms: u64) -> Option<bool> {
        let (best, slower) = (self.found.best.clone(), self.found.best.slowed());
        Some(
            self.accepts(best, RELIABLY)?
                || (slower.limit_ms <= limit_ms && self.accepts(slower, RELIABLY)?),
        )
    }

    /// Returns whether any candidate was accepted.
    fn find_faults(&mut self, whole: &Candidate, seen_ms: u64, rule: Rule) -> Option<bool> {
        for starts in [pure_starts(whole, seen_ms), mixed_starts(whole, seen_ms)] {
            let candidates = Vec::from_iter(starts.iter().map(|(start, idle_ms)| start.compacted(*idle_ms)));
            if let Some((start, idle_ms)) = starts.get(self.accepts_first(&candidates, rule)?) {
                return self.remove_faults(start.clone(), *idle_ms, rule).map(|()| true);
            }
        }
        Some(false)
    }

    fn remove_faults(&mut self, mut start: Candidate, idle_ms: u64, rule: Rule) -> Option<()> {
        loop {
            let mut smaller = Vec::from_iter(subsets(&start.faults).iter().map(|fewer| start.with(fewer)));
            // The first candidate had no faults, and was at least as long.
            smaller.retain(|it| !it.faults.is_empty() || it.compacted(idle_ms).limit_ms > NO_FAULTS_MS);
            let candidates = Vec::from_iter(smaller.iter().map(|it| it.compacted(idle_ms)));
            let Some(accepted) = smaller.get(self.accepts_first(&candidates, rule)?) else { return Some(()) };
            start = accepted.clone();
        }
    }

    /// Tries plain restarts instead of upgrades and faults of the disk. They are seldom enough, so they get a single run
    /// at first, and the search does not wait for that.
    fn soften_faults(&mut self) -> Option<()> {
        let Some(milder) = self.found.best.milder(self.nodes) else { return Some(()) };
        if self.decide(&milder, AT_ONCE) == Decision::Yes {
            self.accepts(milder, RELIABLY)?;
        }
        Some(())
    }

    /// Tries to do without each setting, and then without all that were not needed.
    fn drop_settings(&mut self, settings: &[String]) -> Option<()> {
        let best = self.found.best.clone();
        let earlier = self.found.wanted.len();
        let alone = Vec::from_iter(settings.chunks(1).map(|one| self.decide(&best.without(one), ONCE)));
        self.found.wanted[earlier..].sort_by_key(|(_, nth)| *nth);
        let mut unneeded = Vec::new();
        for (name, decision) in settings.iter().zip(alone) {
            match decision {
                Decision::Open => return None,
                Decision::Yes => unneeded.push(name.clone()),
                Decision::No => self.found.needed.push(name.clone()),
                Decision::ProbablyNo => {}
            }
        }
        // The last ones lower the load, which is the likeliest to lower the rate too.
        while !unneeded.is_empty() && !self.accepts(best.without(&unneeded), ALWAYS)? {
            unneeded.pop();
        }
        Some(())
    }

    fn shorten_idle_periods(&mut self) -> Option<()> {
        loop {
            let best = &self.found.best;
            let shorter = best.compacted((best.idle_ms_max() / 2).max(SHORTEST_MS));
            // A small gain is not worth the runs.
            if shorter.limit_ms + SHORTEST_MS > best.limit_ms || !self.accepts(shorter, ALWAYS)? {
                return Some(());
            }
        }
    }

    fn shorten_faults(&mut self) -> Option<()> {
        let idle_ms = self.found.best.idle_ms_max();
        for index in 0..self.found.best.faults.len() {
            loop {
                let mut faults = self.found.best.faults.clone();
                faults[index].lasts_ms /= 2;
                let shorter = self.found.best.with(&faults).compacted(idle_ms);
                if faults[index].lasts_ms < SHORTEST_MS || !self.accepts(shorter, ALWAYS)? {
                    break;
                }
            }
        }
        Some(())
    }

    fn accepts(&mut self, candidate: Candidate, rule: Rule) -> Option<bool> {
        self.accepts_first(&[candidate], rule).map(|position| position == 0)
    }

    /// Makes the first candidate that the rule accepts the best one. Returns its position, or else their number. While
    /// it waits for earlier ones, a later one is the best so far.
    fn accepts_first(&mut self, candidates: &[Candidate], rule: Rule) -> Option<usize> {
        let earlier = self.found.wanted.len();
        let mut is_open = false;
        let position = candidates.iter().position(|candidate| {
            let decision = self.decide(candidate, rule);
            is_open |= decision == Decision::Open;
            decision == Decision::Yes
        });
        // Each candidate has its first run before any has its second.
        self.found.wanted[earlier..].sort_by_key(|(_, nth)| *nth);
        if let Some(position) = position {
            self.found.best = candidates[position].clone();
            self.found.has_reproduced = true;
        }
        if is_open { position } else { position.or(Some(candidates.len())) }
    }

    /// Whether the rule accepts a candidate. If it cannot tell yet, the runs that may decide are wanted.
    fn decide(&mut self, candidate: &Candidate, (hits_min, misses_max): Rule) -> Decision {
        let mut hits = 0;
        let mut misses = 0;
        for is_hit in (self.outcomes)(candidate) {
            *(if is_hit { &mut hits } else { &mut misses }) += 1;
            if hits == hits_min || misses == misses_max {
                return if is_hit { Decision::Yes } else { Decision::No };
            }
        }
        let runs = (hits + misses..).take((hits_min - hits).max(misses_max - misses));
        self.found.wanted.extend(runs.map(|nth| (candidate.clone(), nth)));
        match hits.cmp(&misses) {
            Ordering::Greater => Decision::Yes,
            Ordering::Equal => Decision::Open,
            Ordering::Less => Decision::ProbablyNo,
        }
    }
}

/// A candidate to start from, with the length that its idle periods are cut to.
type Start = (Candidate, u64);

/// The faults before the anomaly, nearest first; at least one, if there is any.
fn earlier(whole: &Candidate, seen_ms: u64) -> &[TimedFault] {
    let count = whole.faults.iter().filter(|fault| fault.at_ms <= seen_ms).count();
    &whole.faults[..count.max(1).min(whole.faults.len())]
}

/// No faults; the fault of each kind that is nearest to the anomaly; and all faults of each kind.
fn pure_starts(whole: &Candidate, seen_ms: u64) -> Vec<Start> {
    let earlier = earlier(whole, seen_ms);
    let of_kind =
        |kind: &String| Vec::from_iter(earlier.iter().filter(|it| it.fault.name() == kind).cloned());
    let kinds = Vec::from_iter(whole.with(earlier).kinds().iter().map(of_kind));
    let nearest = kinds.iter().map(|faults| &faults[..1]);
    let all = kinds.iter().filter(|faults| faults.len() > 1).map(Vec::as_slice);
    let with_faults = nearest.chain(all).map(|faults| (whole.with(faults), IDLE_MS));
    [(whole.with(&[]), NO_FAULTS_MS)].into_iter().chain(with_faults).collect()
}

/// The nearest faults of each pair of kinds, the nearest pairs first. A bug that needs two faults often needs the first
/// only to prepare a node, as a restart does, so many others may lie between them.
fn pairs_of_kinds(whole: &Candidate, seen_ms: u64) -> Vec<Start> {
    let earlier = earlier(whole, seen_ms);
    let kinds = whole.with(earlier).kinds();
    let nearest =
        Vec::from_iter(kinds.iter().filter_map(|kind| earlier.iter().find(|it| it.fault.name() == kind)));
    let positions = (1..nearest.len()).flat_map(|far| (0..far).map(move |near| [near, far]));
    let start = |pair: [usize; 2]| (whole.with(&pair.map(|at| nearest[at].clone())), IDLE_MS);
    positions.take(PAIRS_MAX).map(start).collect()
}

/// The pairs of kinds; the 2, 4, 8… faults that are nearest to the anomaly; the trial up to the anomaly; and the whole trial.
fn mixed_starts(whole: &Candidate, seen_ms: u64) -> Vec<Start> {
    let earlier = earlier(whole, seen_ms);
    let counts =
        (1..).map(|power| 1 << power).take_while(|count| *count < earlier.len()).chain([earlier.len()]);
    let mut starts = pairs_of_kinds(whole, seen_ms);
    starts.extend(counts.filter(|count| *count > 1).map(|count| (whole.with(&earlier[..count]), IDLE_MS)));
    starts.extend([
        (whole.until((seen_ms + IDLE_MS).next_multiple_of(1_000)), u64::MAX),
        (whole.clone(), u64::MAX),
    ]);
    starts
}

/// Fewer faults, the fewest first: the nearest ones alone, each half, and all but one part, beginning with the farthest.
fn subsets(faults: &[TimedFault]) -> Vec<Vec<TimedFault>> {
    let count = faults.len();
    if count == 0 {
        return Vec::new();
    }
    let singles = faults.chunks(1).take(SINGLES_MAX);
    let halves = faults.chunks(count.div_ceil(2));
    let part = count.div_ceil(PARTS_MAX);
    let without = |from: usize| [&faults[..from], &faults[(from + part).min(count)..]].concat();
    let all = singles.chain(halves).map(<[_]>::to_vec).chain((0..count).step_by(part).rev().map(without));
    all.filter(|fewer| fewer.len() < count).collect()
}

#[cfg(test)]
mod tests {
    use super::super::candidate::tests::candidate;
    use super::*;
    use elenchus_core::fault::{Fault, FaultAction, Target};

    /// Nearest to the anomaly at 41 s first.
    fn whole() -> Candidate {
        candidate(60, &[("a", 38, 8), ("b", 33, 4), ("c", 28, 4), ("d", 20, 4), ("e", 5, 4), ("f", 50, 4)])
    }

    fn lasts(candidate: &Candidate, name: &str) -> u64 {
        candidate.faults.iter().find(|it| it.fault.name() == name).map_or(0, |it| it.lasts_ms)
    }

    type Shows<'s> = &'s mut dyn FnMut(&Candidate, usize) -> bool;

    /// Searches with so many runs at once, until it is complete or has had `rounds_max` rounds. Returns how many it had.
    fn searched(settings: &[String], limits: (usize, usize), shows: Shows<'_>) -> (Found, usize) {
        searched_in(&whole(), settings, limits, shows)
    }

    fn searched_in(
        whole: &Candidate,
        settings: &[String],
        (jobs, rounds_max): (usize, usize),
        shows: Shows<'_>,
    ) -> (Found, usize) {
        let mut runs: Vec<(Candidate, bool)> = Vec::new();
        for round in 0.. {
            let outcomes = |candidate: &Candidate| {
                runs.iter().filter(|run| run.0 == *candidate).map(|run| run.1).collect()
            };
            let found = reduce((whole, 41_000), &NodeId::numbered(3), settings, Goal::Shortest, &outcomes);
            if found.is_complete || round == rounds_max {
                return (found, round);
            }
            for (candidate, nth) in found.wanted.into_iter().take(jobs) {
                if runs.iter().filter(|run| run.0 == candidate).count() == nth {
                    let is_hit = shows(&candidate, nth);
                    runs.push((candidate, is_hit));
                }
            }
        }
        unreachable!()
    }

    /// The result, which must not depend on the number of jobs.
    fn reduced(mut shows: impl FnMut(&Candidate, usize) -> bool) -> Found {
        let (alone, _) = searched(&[], (1, 1_000), &mut shows);
        let (parallel, _) = searched(&[], (8, 1_000), &mut shows);
        assert_eq!(alone.best, parallel.best);
        alone
    }

    #[test]
    fn each_kind_is_tried_alone_and_more_jobs_need_fewer_rounds() {
        let mut shows = |it: &Candidate, _| lasts(it, "e") > 0;
        let (found, rounds) = searched(&[], (8, 1_000), &mut shows);
        assert_eq!(found.best.kinds(), ["e"]);
        assert!(rounds * 3 < searched(&[], (1, 1_000), &mut shows).1, "{rounds}");
    }

    #[test]
    fn two_faults_are_found_without_removing_those_between_them_one_by_one() {
        let between = Vec::from_iter((0..10).map(|number| ("noise", 33 - 2 * number, 1)));
        let whole = candidate(60, &[&[("last", 38, 1)], &between[..], &[("first", 5, 1)]].concat());
        let mut most_faults = 0;
        let mut shows = |it: &Candidate, _| {
            let is_hit = lasts(it, "first") > 0 && lasts(it, "last") > 0;
            most_faults = most_faults.max(if is_hit { it.faults.len() } else { 0 });
            is_hit
        };
        let (found, _) = searched_in(&whole, &[], (1, 1_000), &mut shows);
        assert_eq!(found.best.kinds(), ["last", "first"]);
        assert_eq!(most_faults, 2);
    }

    #[test]
    fn an_upgrade_is_the_cause_only_if_a_plain_restart_is_not_enough() {
        let nodes = Target::Nodes(NodeId::numbered(1));
        let upgrade = Fault::from(FaultAction::Upgrade {
            nodes,
            mode: Some(elenchus_core::fault::UpgradeMode::Rolling),
        });
        let whole = Candidate::new(60_000, [TimedFault::new(38_000, 2_000, upgrade)]);
        let kinds = |shows_after_stop: fn(usize) -> bool| {
            let mut shows = |it: &Candidate, nth| {
                lasts(it, "upgrade") > 0 || lasts(it, "stop") > 0 && shows_after_stop(nth)
            };
            [1, 8].map(|jobs| searched_in(&whole, &[], (jobs, 1_000), &mut shows).0.best.kinds().concat())
        };
        assert_eq!(kinds(|_| true), ["stop"; 2]);
        assert_eq!(kinds(|_| false), ["upgrade"; 2]);
        assert_eq!(kinds(|nth| nth == 0), ["upgrade"; 2], "the stop was lucky");
    }

    #[test]
    fn only_the_needed_settings_stay() {
        let settings = ["option", "disk", "clients"].map(str::to_owned);
        let has = |it: &Candidate, name: &str| it.dropped.iter().all(|dropped| dropped != name);
        // With fewer clients, it occurs only in every other run.
        let mut shows =
            |it: &Candidate, nth: usize| has(it, "option") && (has(it, "clients") || nth.is_multiple_of(2));
        let (found, _) = searched(&settings, (4, 1_000), &mut shows);
        assert_eq!(found.needed, ["option"]);
        assert_eq!(found.best.dropped, ["disk"]);
    }

    #[test]
    fn only_the_needed_faults_stay_and_only_as_long_as_needed() {
        let found = reduced(|it, _| lasts(it, "a") >= 3_000 && lasts(it, "d") > 0);
        assert_eq!(found.best, candidate(8, &[("a", 3, 4), ("d", 1, 1)]));
        assert!(found.has_reproduced && found.is_complete);
    }

    #[test]
    fn only_the_needed_call_faults_stay() {
        use elenchus_core::call_fault::{Action, CallFault};
        let faults =
            [Action::Restart, Action::LoseReply].map(|action| CallFault::at(action, "command", "INCR n"));
        let whole = Candidate::new(0, []).at_calls(&faults);
        let settings = ["the other tests".to_owned()];
        for needed in [&faults[1..], &faults[..]] {
            let mut shows = |it: &Candidate, _| needed.iter().all(|fault| it.call_faults.contains(fault));
            let (found, _) = searched_in(&whole, &settings, (4, 1_000), &mut shows);
            assert_eq!(found.best, whole.at_calls(needed).without(&settings));
            assert_eq!(found.best.controls().len(), needed.len());
        }
    }

    #[test]
    fn no_faults_are_tried_first() {
        let (found, _) = searched(&[], (1, 1_000), &mut |it, _| {
            assert!(it.faults.is_empty());
            true
        });
        assert_eq!(found.best, candidate(5, &[]));
    }

    #[test]
    fn a_violation_that_needs_time_keeps_it() {
        let found = reduced(|it, _| it.faults.iter().any(|it| it.fault.name() == "b" && it.at_ms > 30_000));
        assert_eq!(found.best, candidate(44, &[("b", 33, 1)]));
    }

    #[test]
    fn a_lucky_run_does_not_replace_a_reliable_candidate() {
        let found = reduced(|it, nth| nth == 0 || lasts(it, "b") == 4_000);
        assert_eq!(found.best, candidate(6, &[("b", 1, 4)]));
    }

    #[test]
    fn a_fault_that_is_barely_long_enough_is_lengthened() {
        let found = reduced(|it, nth| lasts(it, "b") > 4_000 || (lasts(it, "b") == 4_000 && nth % 2 == 0));
        assert_eq!(found.best, candidate(10, &[("b", 1, 8)]));
    }

    #[test]
    fn a_rare_violation_gives_the_smallest_candidate_that_showed_it() {
        let found = reduced(|it, nth| nth == 1 && lasts(it, "b") > 0);
        assert!(found.has_reproduced && found.best.faults.len() == 1, "{:?}", found.best);
        let never = reduced(|_, _| false);
        assert!(!never.has_reproduced && never.is_complete && never.best == whole());
    }

    #[test]
    fn an_unfinished_search_has_a_result_that_shows_the_violation() {
        for rounds in 0..20 {
            let (found, _) =
                searched(&[], (1, rounds), &mut |it, _| lasts(it, "a") > 0 && lasts(it, "d") > 0);
            assert!(
                !found.is_complete && lasts(&found.best, "a") > 0 && lasts(&found.best, "d") > 0,
                "{rounds}"
            );
        }
    }
}
