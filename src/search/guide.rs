//! Plans the next trial of a guided campaign: new schedules and mutated ones alternate.
//!
//! A trial is planned from the results of those that came at least [`LAG`] before it, in their order.
//! Therefore the plans do not depend on how many trials run at once, up to that number, nor on which ends
//! first.

use super::corpus::Corpus;
use super::mutation::mutate;
use super::reached::{Gain, Known};
use crate::plan::TrialSpec;
use elenchus_core::random::Seed;
use std::collections::VecDeque;

/// How many of the previous trials are ignored when a trial is planned.
pub const LAG: usize = 4;

/// The planner.
#[derive(Debug)]
pub struct Guide {
    fresh: Vec<TrialSpec>,
    seed: Seed,
    corpus: Corpus,
    known: Known,
    next: usize,
    /// Plans whose results have not been used yet.
    open: VecDeque<TrialSpec>,
    /// The results of those plans, as far as there are any.
    gains: VecDeque<Gain>,
}

/// A planned trial.
#[derive(Clone, Debug, PartialEq)]
pub struct Planned {
    /// Its place in the campaign.
    pub trial: usize,
    /// What is to be done.
    pub plan: TrialSpec,
    /// The trial whose schedule was mutated, if the schedule is not new.
    pub parent: Option<usize>,
}

impl Guide {
    /// `fresh` are the trials that the campaign would run without guidance.
    pub fn new(fresh: Vec<TrialSpec>, seed: Seed) -> Guide {
        Guide {
            fresh,
            seed: seed.stream("search"),
            corpus: Corpus::default(),
            known: Known::default(),
            next: 0,
            open: VecDeque::new(),
            gains: VecDeque::new(),
        }
    }

    /// Whether the results that the next plan needs are available.
    pub fn is_ready(&self) -> bool {
        self.open.len() < LAG + self.gains.len()
    }

    /// Plans the next trial, if there is one.
    ///
    /// # Panics
    /// If it is not [ready](Guide::is_ready).
    pub fn plan(&mut self) -> Option<Planned> {
        let (trial, fresh) = (self.next, self.fresh.get(self.next)?.clone());
        while self.open.len() >= LAG {
            self.use_next_result();
        }
        let mut rng = self.seed.nth(trial as u64).rng();
        // Even trials always get a new schedule, odd ones only if there is none to mutate.
        let parent = if trial % 2 == 1 { self.corpus.choose(&fresh, &mut rng).cloned() } else { None };
        let (plan, parent) = match parent {
            None => (fresh, None),
            Some(parent) => {
                let other = self.corpus.choose(&fresh, &mut rng).cloned().unwrap_or_else(|| parent.clone());
                (mutate(&parent, &other, &fresh, &mut rng), Some(parent.trial))
            }
        };
        self.open.push_back(plan.clone());
        self.next += 1;
        Some(Planned { trial, plan, parent })
    }

    /// Adds the result of a trial; results are added in the order of the trials.
    pub fn take(&mut self, gain: Gain) {
        self.gains.push_back(gain);
    }

    fn use_next_result(&mut self) {
        let gain = self.gains.pop_front().expect("the caller has checked that the result is available");
        let plan = self.open.pop_front().expect("every result has a plan");
        let expected = self.known.expected();
        self.known.add_recorded(&gain);
        self.corpus.offer(plan.with_drawn(), &gain, expected);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::{Campaign, Faults};
    use crate::plan::CampaignPlan;
    use crate::registry::Registry;
    use crate::search::Coverage;

    fn fresh(count: u32) -> Vec<TrialSpec> {
        let campaign = Campaign {
            sim: true,
            seed: Some(5),
            test_count: Some(count),
            nemesis: Some(Faults::All),
            ..Campaign::default()
        };
        CampaignPlan::of(&Registry::builtin(), &campaign, 0, None).unwrap().trials
    }

    /// Coverage that depends on the plan.
    fn reach(plan: &TrialSpec) -> Coverage {
        let text = serde_json::to_string(plan).unwrap();
        let mut rng = Seed(0).stream(&text).rng();
        let states = (0..500).filter(|n| rng.chance(1, n + 1)).collect();
        Coverage { states, turns: vec![rng.below(20_000)] }
    }

    /// Plans a campaign that runs so many trials at once.
    fn campaign(count: u32, jobs: usize) -> Vec<Planned> {
        let mut guide = Guide::new(fresh(count), Seed(5));
        let (mut known, mut all, mut open) = (Known::default(), Vec::new(), VecDeque::new());
        loop {
            while open.len() < jobs && guide.is_ready() {
                let Some(planned) = guide.plan() else { break };
                open.push_back(planned.clone());
                all.push(planned);
            }
            let Some(planned): Option<Planned> = open.pop_front() else { return all };
            guide.take(known.take(planned.trial, &reach(&planned.plan)));
        }
    }

    #[test]
    fn the_plans_do_not_depend_on_how_many_trials_run_at_once() {
        let alone = campaign(60, 1);
        assert_eq!(alone.len(), 60);
        assert_eq!(alone, campaign(60, 1));
        assert_eq!(alone, campaign(60, 3));
        assert_eq!(alone, campaign(60, 100));
    }

    #[test]
    fn half_of_the_schedules_are_new_and_the_others_are_mutated() {
        let (trials, fresh) = (campaign(60, 2), fresh(60));
        let (mut changed, mut of_parents_seed) = (0, 0);
        for planned in &trials {
            let Some(parent) = planned.parent else {
                assert_eq!(planned.plan, fresh[planned.trial]);
                continue;
            };
            assert!(parent + LAG <= planned.trial);
            assert_ne!(planned.plan.drawn, None, "its faults are written out");
            changed += 1;
            of_parents_seed += usize::from(planned.plan.seed == trials[parent].plan.seed);
        }
        assert!((20..=30).contains(&changed), "{changed}");
        assert!((3..changed - 3).contains(&of_parents_seed), "{of_parents_seed} of {changed}");
    }

    #[test]
    fn mutated_schedules_keep_to_the_time_limit_and_the_kinds_of_faults() {
        for planned in campaign(200, 1) {
            let limit = planned.plan.time_limit.0.as_millis() as u64;
            let faults = planned.plan.drawn.unwrap_or_default();
            assert!(faults.len() <= 50 && faults.is_sorted_by_key(|scheduled| scheduled.at_ms));
            for scheduled in faults {
                assert!(
                    scheduled.lasts_ms > 0 && scheduled.at_ms + scheduled.lasts_ms <= limit,
                    "{scheduled:?}"
                );
                let kind = planned.plan.nemesis.iter().find(|kind| kind.as_str() == scheduled.fault.name());
                assert!(kind.is_some(), "{scheduled:?}");
            }
        }
    }

    #[test]
    fn planning_resumes_from_recorded_results() {
        let all = campaign(40, 1);
        let (mut guide, mut known) = (Guide::new(fresh(40), Seed(5)), Known::default());
        for planned in &all[..23] {
            assert!(guide.is_ready());
            assert_eq!(guide.plan().as_ref(), Some(planned));
            guide.take(known.take(planned.trial, &reach(&planned.plan)));
        }
        assert_eq!(guide.plan().as_ref(), Some(&all[23]));
    }
}
