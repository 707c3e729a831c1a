//! Which tests reach each call of one process, and which of them a fault there should run.

use super::test_events::TestEvents;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// How many tests are known for each place, and how many of them are chosen.
const KNOWN_MAX: usize = 200;
const CHOSEN_MAX: usize = 3;
/// Durations are compared only in rough multiples of this, so that many calls choose the same early test.
const DURATION_STEP_MS: u128 = 400;

/// The positions of an occurrence among the calls of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub call: usize,
    pub sender: usize,
    pub first: usize,
}

#[derive(Default)]
pub(super) struct Reach {
    /// The tests are numbered in the order in which they were first seen.
    numbers: HashMap<String, u32>,
    tests: BTreeMap<Place, BTreeSet<u32>>,
}

impl Reach {
    pub fn add(&mut self, place: Place, test: String) {
        let tests = self.tests.entry(place).or_default();
        if tests.len() < KNOWN_MAX {
            let next = self.numbers.len() as u32;
            tests.insert(*self.numbers.entry(test).or_insert(next));
        }
    }

    /// For each place, the cheapest tests that have passed. For a worker, those come first that keep it busiest: a test
    /// that merely ran during its heartbeat would not notice a stall.
    pub fn best_tests(&self, events: &TestEvents) -> Vec<(Place, Vec<String>)> {
        let mut places_of = vec![0_usize; self.numbers.len()];
        if events.is_of_worker() {
            self.tests.values().flatten().for_each(|test| places_of[*test as usize] += 1);
        }
        let mut ranked = HashMap::new();
        for (name, &number) in &self.numbers {
            let Some(duration) = events.duration_of(name) else { continue };
            let cost = (duration.as_millis() / DURATION_STEP_MS).checked_ilog2();
            ranked.insert(number, (Reverse(places_of[number as usize]), cost, number, name));
        }
        let best_of = |(place, tests): (&Place, &BTreeSet<u32>)| {
            let sorted = BTreeSet::from_iter(tests.iter().filter_map(|test| ranked.get(test)));
            (*place, sorted.into_iter().take(CHOSEN_MAX).map(|(.., name)| (*name).clone()).collect())
        };
        self.tests.iter().map(best_of).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn a_failed_test_is_never_chosen_and_a_worker_prefers_the_test_that_keeps_it_busiest() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let command = TestEvents::create(file.path()).unwrap();
        for (test, outcome) in [("broken", "failed"), ("idle", "passed"), ("job", "passed")] {
            let own = format!(r#""pid":1,"test":"{test}""#);
            writeln!(file.as_file(), r#"{{"event":"phase",{own},"phase":"call"}}"#).unwrap();
            writeln!(file.as_file(), r#"{{"event":"end",{own},"outcome":"{outcome}"}}"#).unwrap();
        }
        let mut reach = Reach::default();
        for (call, test) in [(0, "broken"), (0, "idle"), (0, "job"), (1, "job")] {
            reach.add(Place { call, sender: 0, first: 0 }, test.into());
        }
        assert_eq!(reach.best_tests(&command)[0].1, ["idle", "job"]);
        assert_eq!(reach.best_tests(&TestEvents::default().beside(&command))[0].1, ["job", "idle"]);
    }
}
