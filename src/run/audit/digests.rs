//! Compares replicas by `cluster.audit.digest`, which prints a position and a digest.

use super::record::Step;
use super::replicas::{Patience, by_value};
use super::{Auditor, Runner, Stop, list};
use elenchus_checkers::convergence::CONVERGENCE_TIME_MAX;
use elenchus_core::client::Extension;
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use elenchus_systems::described::command::one_line;

use std::collections::BTreeSet;
use std::time::Duration;

/// What the command prints before a reason, if this machine lacks what it needs.
const SKIP: &str = "skip:";
/// How long digests must differ at one position. A command seldom reads both atomically.
const CONFIRMATION: Duration = Duration::from_secs(5);
const LINE_CHARS_MAX: usize = 300;

impl Auditor<'_> {
    /// `None` if nothing reports digests, or there is only one replica.
    pub(super) fn compare_digests(&self, runner: &mut Runner<'_>) -> Result<Option<Step>, Stop> {
        let instances = self.plan.audited_instances();
        let command = self.plan.audit_table().and_then(|table| table.digest.as_ref());
        let source = self.source(command, Extension::Digest);
        let (Some(source), Some(system), 2..) = (source, &self.servers.described, instances.len()) else {
            return Ok(None);
        };
        let mut digests = Digests::new(&instances, runner.now());
        loop {
            let outputs = self.ask_each(runner, system, source)?;
            if let Some(step) = digests.add(&outputs, runner.now()) {
                return Ok(Some(step));
            }
            digests.patience.pause(runner)?;
        }
    }
}

#[derive(Clone, PartialEq)]
struct State {
    position: String,
    digest: String,
}

impl State {
    fn parse(output: &str) -> Result<State, String> {
        let line = output.trim();
        let words = Vec::from_iter(line.split_whitespace());
        // Error pages and missing fields look the same on all nodes, and would pass.
        let is_position = |word: &&str| word.contains(|c: char| c.is_ascii_digit());
        match &words[..] {
            [position @ .., digest]
                if !position.is_empty()
                    && position.iter().all(is_position)
                    && !["null", "None"].contains(digest)
                    && !line.contains('\n')
                    && line.len() <= LINE_CHARS_MAX =>
            {
                Ok(State { position: position.join(" "), digest: (*digest).into() })
            }
            _ => Err(format!(
                "expected one line such as `17 9f2c`, found `{}`",
                one_line(line, LINE_CHARS_MAX)
            )),
        }
    }
}

/// What the replicas have printed so far.
struct Digests<'n> {
    instances: &'n [NodeId],
    /// Every digest of each. Heartbeats may advance the replicas, so that no two are ever seen at the same moment.
    seen: Vec<BTreeSet<String>>,
    last: Vec<State>,
    conflict_since: Option<Time>,
    patience: Patience,
}

impl<'n> Digests<'n> {
    fn new(instances: &'n [NodeId], now: Time) -> Digests<'n> {
        let seen = vec![BTreeSet::new(); instances.len()];
        Digests { instances, seen, last: Vec::new(), conflict_since: None, patience: Patience::new(now) }
    }

    /// Takes one output of each instance, and returns the result if that settles it.
    fn add(&mut self, outputs: &[Result<String, String>], now: Time) -> Option<Step> {
        let reasons: Option<Vec<&str>> =
            outputs.iter().map(|output| output.as_ref().ok()?.strip_prefix(SKIP)).collect();
        if let Some([why, ..]) = reasons.as_deref() {
            return Some(Step::Skipped(one_line(why, LINE_CHARS_MAX)));
        }
        let states = self.instances.iter().zip(outputs).map(|(instance, output)| {
            let state = output.clone().and_then(|output| State::parse(&output));
            state.map_err(|why| format!("`cluster.audit.digest` failed on {instance}: {why}"))
        });
        let states: Vec<State> = match states.collect() {
            Ok(states) => states,
            Err(why) => return self.patience.is_over(now).then_some(Step::Undecided(why)),
        };
        if states != self.last {
            self.patience.saw_change(now);
            self.last = states;
        }
        for (seen, state) in self.seen.iter_mut().zip(&self.last) {
            seen.insert(state.digest.clone());
        }
        if let Some(conflict) = self.conflict() {
            let is_confirmed = now.since(*self.conflict_since.get_or_insert(now)) >= CONFIRMATION;
            return is_confirmed.then_some(Step::Diverged(conflict));
        }
        self.conflict_since = None;
        if self.seen[0].iter().any(|digest| self.seen.iter().all(|seen| seen.contains(digest))) {
            return Some(Step::Passed(format!("{} have the same digest", list(self.instances))));
        }
        let positions = by_value(self.states().map(|(instance, state)| (instance, &*state.position)));
        if self.patience.has_settled(now) {
            return Some(Step::Stalled(format!(
                "the replicas stayed at different positions for {CONVERGENCE_TIME_MAX:?} ({positions})"
            )));
        }
        self.patience
            .is_over(now)
            .then(|| Step::Undecided(format!("the replicas never reached one position ({positions})")))
    }

    fn states(&self) -> impl Iterator<Item = (&NodeId, &State)> {
        self.instances.iter().zip(&self.last)
    }

    /// Describes different digests at one position.
    fn conflict(&self) -> Option<String> {
        let differ =
            |one: &State, other: &State| one.position == other.position && one.digest != other.digest;
        let State { position, .. } =
            self.last.iter().find(|one| self.last.iter().any(|other| differ(one, other)))?;
        let there = self.states().filter(|(_, state)| state.position == *position);
        let digests = by_value(there.map(|(instance, state)| (instance, &*state.digest)));
        Some(format!("the replicas have different digests at position {position} ({digests})"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result for two replicas: the first is at position 100, and the second prints this, each second.
    fn compare(second: impl Fn(u64) -> String) -> Step {
        let instances = NodeId::numbered(2);
        let mut digests = Digests::new(&instances, Time::ZERO);
        let round =
            |at| digests.add(&[Ok("100 d100\n".into()), Ok(second(at))], Time::from(Duration::from_secs(at)));
        (0..200).find_map(round).expect("the wait is limited")
    }

    #[test]
    fn a_lagging_replica_is_not_a_diverged_one() {
        assert!(matches!(compare(|at| format!("{at} d{at}")), Step::Passed(_)));
        assert!(matches!(compare(|at| format!("{0} d{0}", at / 10)), Step::Undecided(_)));
        assert!(matches!(compare(|_| "7 d7".into()), Step::Stalled(_)));
    }

    #[test]
    fn only_a_lasting_difference_at_one_position_is_a_divergence() {
        let why = "the replicas have different digests at position 100 (n1: `d100`; n2: `other`)";
        assert_eq!(compare(|at| format!("{} other", at.min(100))), Step::Diverged(why.into()));
        assert!(matches!(compare(|at| format!("100 d{}", 98 + at)), Step::Passed(_)));
    }

    #[test]
    fn output_without_a_position_and_a_digest_never_passes() {
        for output in
            ["", "d100", "null null", "100 null", "404 page not found", "skip: a witness", "1 a\n100 d100"]
        {
            assert!(matches!(compare(|_| output.into()), Step::Undecided(_)), "{output}");
        }
    }
}
