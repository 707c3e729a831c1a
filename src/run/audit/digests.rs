//! Compares replicas by `cluster.audit.digest`, which prints a position and a digest.

use super::digest_line::{Doubt, LINE_CHARS_MAX, State};
use super::record::Step;
use super::replicas::{Patience, by_value};
use super::{Auditor, Runner, Stop, list};
use elenchus_checkers::convergence::CONVERGENCE_TIME_MAX;
use elenchus_core::client::Capability;
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use elenchus_systems::described::command::one_line;

use std::collections::BTreeSet;
use std::time::Duration;

/// What the command prints before a reason, if this machine lacks what it needs.
const SKIP: &str = "skip:";
/// How long digests must differ at one position. A command seldom reads both atomically.
const CONFIRMATION: Duration = Duration::from_secs(5);

impl Auditor<'_> {
    /// `None` if nothing reports digests, or there is only one replica.
    pub(super) fn compare_digests(&self, runner: &mut Runner<'_>) -> Result<Option<Step>, Stop> {
        let instances = self.plan.audited_instances();
        let command = self.plan.audit_table().and_then(|table| table.digest.as_ref());
        let source = self.source(command, Capability::Digest);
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

/// What the replicas have printed so far.
struct Digests<'n> {
    instances: &'n [NodeId],
    /// Every state of each. Heartbeats may advance the replicas, so that no two are ever seen at the same position.
    seen: Vec<BTreeSet<State>>,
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
            seen.insert(state.clone());
        }
        if let Some(conflict) = self.conflict() {
            let is_confirmed = now.since(*self.conflict_since.get_or_insert(now)) >= CONFIRMATION;
            return is_confirmed.then_some(Step::Diverged(conflict));
        }
        self.conflict_since = None;
        match self.agreement() {
            Some(Ok(())) => {
                return Some(Step::Passed(format!("{} have the same digest", list(self.instances))));
            }
            Some(Err(doubt)) => return self.patience.is_over(now).then(|| self.undecided(doubt)),
            None => {}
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

    /// Whether a digest that every replica has printed shows that they hold the same data; `None` if there is none.
    fn agreement(&self) -> Option<Result<(), Doubt>> {
        let mut agreement = None;
        for digest in BTreeSet::from_iter(self.seen[0].iter().map(|state| &state.digest)) {
            let with_digest =
                |seen| Vec::from_iter(BTreeSet::iter(seen).filter(|it: &&State| it.digest == *digest));
            let sightings = Vec::from_iter(self.seen.iter().map(with_digest));
            if sightings.iter().any(Vec::is_empty) {
                continue;
            }
            match State::compare(&sightings) {
                Ok(()) => return Some(Ok(())),
                doubt => agreement = Some(doubt),
            }
        }
        agreement
    }

    fn undecided(&self, doubt: Doubt) -> Step {
        let lines = Vec::from_iter(self.last.iter().map(State::to_string));
        let lines = by_value(self.instances.iter().zip(lines.iter().map(String::as_str)));
        Step::Undecided(format!(
            "the replicas were not compared, because {doubt} ({lines}); make `cluster.audit.digest` print the \
             position and then a hash, as in `17 9f2c41d0`"
        ))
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

    /// The result for two replicas, each of which prints its line at each second.
    fn compare_both(first: impl Fn(u64) -> String, second: impl Fn(u64) -> String) -> Step {
        let instances = NodeId::numbered(2);
        let mut digests = Digests::new(&instances, Time::ZERO);
        let round = |at| digests.add(&[Ok(first(at)), Ok(second(at))], Time::from(Duration::from_secs(at)));
        (0..200).find_map(round).expect("the wait is limited")
    }

    fn compare_lines(first: &str, second: &str) -> Step {
        compare_both(|_| first.into(), |_| second.into())
    }

    const HASH: &str = "6f1ed002ab5595859014ebf0951522d9";
    const OTHER_HASH: &str = "0cc175b9c0f1b6a831c399e269772661";

    #[test]
    fn the_file_name_that_sha256sum_prints_is_not_the_digest() {
        for names in [["-", "-"], ["*-", "*-"], ["kv.db", "kv.db"], ["/n1/data/kv.db", "/n2/data/kv.db"]] {
            let first = format!("7 {HASH}  {}", names[0]);
            let with = |hash| compare_lines(&first, &format!("7 {hash}  {}", names[1]));
            assert!(matches!(with(HASH), Step::Passed(_)), "{names:?}");
            assert!(matches!(with(OTHER_HASH), Step::Diverged(_)), "{names:?}");
        }
    }

    #[test]
    fn a_last_word_that_may_not_be_the_hash_never_passes() {
        for (case, first, second) in [
            ("cksum prints the size last", "7 3015617425 4096", "7 1219131554 4096"),
            ("the position comes last", "3015617425 7", "1219131554 7"),
            ("a long position comes last", "9f2c41d0 0000a7f3", "77c1b2e9 0000a7f3"),
            ("only the last of two hashes is the same", "7 9f2c41d0 aa01bb02", "7 77c1b2e9 aa01bb02"),
            ("an error page", "403 Forbidden", "403 Forbidden"),
            ("a missing field", "7 undefined", "7 undefined"),
            (
                "the hash of a failed request",
                "7 d41d8cd98f00b204e9800998ecf8427e  -",
                "7 d41d8cd98f00b204e9800998ecf8427e  -",
            ),
            (
                "the hash of an empty variable",
                "7 68b329da9893e34099c7d8ad5cb9c940",
                "7 68b329da9893e34099c7d8ad5cb9c940",
            ),
            ("cksum with a path", "7 3015617425 4096 /n1/kv.db", "7 1219131554 4096 /n2/kv.db"),
            ("cksum of a failed request", "7 4294967295 0", "7 4294967295 0"),
        ] {
            assert!(matches!(compare_lines(first, second), Step::Undecided(_)), "{case}");
        }
        let advancing = |crc: u64| move |at| format!("{at} {crc} 4096");
        assert!(matches!(compare_both(advancing(3015617425), advancing(1219131554)), Step::Undecided(_)));
    }

    #[test]
    fn equal_hashes_pass_although_the_positions_never_meet() {
        assert!(matches!(compare_lines("7 9f2c41d0", "9 9f2c41d0"), Step::Passed(_)));
        let with_paths = compare_lines("7 3015617425 4096 /n1/kv.db", "7 3015617425 4096 /n2/kv.db");
        assert!(matches!(with_paths, Step::Passed(_)));
        let heartbeats = |start: u64| move |at| format!("3 {} 3015617425", start + 10 * at);
        assert!(matches!(compare_both(heartbeats(1), heartbeats(2)), Step::Passed(_)));
    }
}
