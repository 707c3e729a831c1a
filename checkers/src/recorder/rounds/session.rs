//! Draws rounds until one fails or the budget is spent, shrinks a failing one, and reports the result.

use super::Rounds;
use super::threads::SILENCE_MAX;
use crate::exhibits::count;
use crate::recorder::snapshot::has_overlap;
use crate::recorder::timeline::printable;
use crate::recorder::{Recorder, checks};
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::verdict::{Validity, Verdict};
use std::fmt::Debug;
use std::hash::Hash;
use std::time::{Duration, Instant};

const BUDGET: Duration = Duration::from_secs(2);
/// The default for the most operations of each client.
const OPERATIONS_MAX: usize = 16;
/// The check of a queue is exponential in its length, and an undecided round fails the test. So rounds start at this
/// size, grow by one operation after so many easy checks, and are halved after a hard one.
const SIZE_MIN: usize = 12;
const EASY_ROUNDS_PER_OPERATION: usize = 8;
/// So many rounds run whatever the budget is, and a pass needs as many in which operations overlapped.
const ROUNDS_MIN: usize = 10;
/// The default budget is extended until there are so many, up to the two limits below. On a busy machine, only one in a
/// hundred such rounds shows a race of a few instructions.
const OVERLAPPED_WANTED: usize = 1_000;
/// The same once a check was hard, since the time would then go into checks instead of races.
const OVERLAPPED_WANTED_IF_HARD: usize = 100;
const EXTENDED_BUDGET: Duration = Duration::from_secs(20);
const EXTENDED_ROUNDS_MAX: usize = 4_000;
/// How long smaller rounds are tried after a failure.
const SHRINKING_TIME: Duration = Duration::from_secs(1);
/// The most operations of one client that a failure lists.
const LISTED_MAX: usize = 16;

pub(super) struct Round<O> {
    /// The operations of each client.
    pub clients: Vec<Vec<O>>,
    /// Whether most rounds so far did not overlap.
    pub needs_spares: bool,
    /// The source of their delays.
    timing: Seed,
}

impl<O: Clone> Round<O> {
    pub fn scripts(&self) -> impl Iterator<Item = (Vec<O>, Rng)> {
        self.clients.iter().cloned().zip((0..).map(|client| self.timing.nth(client).rng()))
    }

    fn size(&self) -> usize {
        self.clients.iter().map(Vec::len).sum()
    }

    /// The round without some operations. It must have at least two.
    fn smaller(&self, rng: &mut Rng) -> Round<O> {
        let mut clients = self.clients.clone();
        let removed_max = rng.between(1, self.size() as u64 - 1);
        for _ in 0..rng.between(1, removed_max) {
            let client = rng.below(clients.len() as u64) as usize;
            let ops = &mut clients[client];
            ops.remove(rng.below(ops.len() as u64) as usize);
            clients.retain(|ops| !ops.is_empty());
        }
        Round { clients, needs_spares: self.needs_spares, timing: Seed(rng.next_u64()) }
    }
}

/// Why a round did not run to its end.
pub(super) enum Interruption {
    Panic(String),
    Stuck,
}

pub(super) struct Ended<O, R> {
    operations: Vec<Operation<O, R>>,
    interruption: Option<Interruption>,
}

impl<O: Clone + Debug, R: Clone> Ended<O, R> {
    /// Why the round cannot be checked, if so.
    fn gap(&self, round: &Round<O>) -> Option<String> {
        let open = self.operations.iter().filter(|it| it.outcome.is_info());
        let open: Vec<String> = open.map(|it| format!("`{:?}` by process {}", it.op, it.process)).collect();
        match &self.interruption {
            Some(Interruption::Panic(message)) => Some(format!("{} panicked: {message}", open.join(" and "))),
            Some(Interruption::Stuck) => Some(format!(
                "{} did not return within {SILENCE_MAX:?}, as in a deadlock",
                open.join(" and ")
            )),
            None if open.is_empty() && self.operations.len() == round.size() => None,
            None => Some("a task did not finish; `spawn` must return a handle that waits for it".into()),
        }
    }
}

impl<O: Clone, R: Clone> Ended<O, R> {
    pub fn of(recorder: &Recorder<O, R>, interruption: Option<Interruption>) -> Self {
        Ended { operations: recorder.snapshot(true).operations, interruption }
    }
}

struct Failure<O, R> {
    round: Round<O>,
    operations: Vec<Operation<O, R>>,
    verdict: Verdict,
    /// Until when smaller rounds are tried.
    deadline: Instant,
}

pub(super) struct Session<'f, S, O, R, K> {
    test: Rounds<'f, S, O, R, K>,
    rng: Rng,
    began: Instant,
    /// The number of rounds up to the first failure.
    rounds: usize,
    overlapped: usize,
    overlapped_wanted: usize,
    /// The most operations of all clients together, unless the test sets their number.
    size_max: usize,
    /// The first two results that differ.
    results: Vec<R>,
    failure: Option<Failure<O, R>>,
}

impl<'f, S, O, R, K> Session<'f, S, O, R, K>
where
    S: Clone + Debug + Eq + Hash + Send + Sync,
    O: Clone + Debug + PartialEq + Sync,
    R: Clone + Debug + PartialEq + Sync,
    K: Clone + Debug + Ord + Send + Sync,
{
    pub fn new(test: Rounds<'f, S, O, R, K>) -> Self {
        let rng = Seed(test.settings.seed).rng();
        Session {
            test,
            rng,
            began: Instant::now(),
            rounds: 0,
            overlapped: 0,
            overlapped_wanted: OVERLAPPED_WANTED,
            size_max: SIZE_MIN,
            results: Vec::new(),
            failure: None,
        }
    }

    pub fn next_round(&mut self) -> Option<Round<O>> {
        let Some(Failure { round, verdict, deadline, .. }) = &self.failure else {
            return self.has_time().then(|| self.draw());
        };
        let can_shrink =
            verdict.validity == Validity::Invalid && round.size() > 1 && Instant::now() < *deadline;
        can_shrink.then(|| round.smaller(&mut self.rng))
    }

    fn is_concurrent(&self) -> bool {
        self.test.settings.clients_max > 1
    }

    fn has_time(&self) -> bool {
        let needs_more = self.is_concurrent()
            && self.overlapped < self.overlapped_wanted
            && self.rounds < EXTENDED_ROUNDS_MAX;
        let default = if needs_more { EXTENDED_BUDGET } else { BUDGET };
        self.rounds < ROUNDS_MIN || self.began.elapsed() < self.test.settings.budget.unwrap_or(default)
    }

    fn draw(&mut self) -> Round<O> {
        let Rounds { draw, settings, .. } = &mut self.test;
        let clients_max = settings.clients_max as u64;
        let clients = self.rng.between(clients_max.min(2), clients_max);
        let length = self.rng.between(1, settings.operations_max.unwrap_or(OPERATIONS_MAX) as u64);
        let mut clients: Vec<Vec<O>> =
            (0..clients).map(|_| (0..length).map(|_| draw(&mut self.rng)).collect()).collect();
        // Cutting them afterwards keeps the later rounds of a seed the same.
        let length_max = settings.operations_max.unwrap_or(self.size_max.div_ceil(clients.len()));
        clients.iter_mut().for_each(|ops| ops.truncate(length_max));
        self.rounds += 1;
        let needs_spares = self.is_concurrent() && self.overlapped < self.rounds / 2;
        Round { clients, needs_spares, timing: Seed(self.rng.next_u64()) }
    }

    pub fn check(&mut self, round: Round<O>, ended: Ended<O, R>) {
        let (verdict, was_hard) = match ended.gap(&round) {
            Some(why) => (unknown(why), false),
            None => self.test.model.decide(&ended.operations),
        };
        if was_hard {
            self.overlapped_wanted = OVERLAPPED_WANTED_IF_HARD;
            self.size_max = SIZE_MIN.max(round.size() / 2);
        } else if self.rounds.is_multiple_of(EASY_ROUNDS_PER_OPERATION) {
            self.size_max += 1;
        }
        let operations = ended.operations;
        let deadline = match (&self.failure, verdict.validity) {
            (None, Validity::Valid) => return self.note_pass(operations),
            (None, _) => Instant::now() + SHRINKING_TIME,
            (Some(larger), Validity::Invalid) => larger.deadline,
            (Some(_), _) => return,
        };
        self.failure = Some(Failure { round, operations, verdict, deadline });
    }

    fn note_pass(&mut self, operations: Vec<Operation<O, R>>) {
        self.overlapped += usize::from(has_overlap(&operations));
        for operation in operations {
            if let Outcome::Ok(result) = operation.outcome
                && self.results.len() < 2
                && !self.results.contains(&result)
            {
                self.results.push(result);
            }
        }
    }

    /// Why passing all rounds says too little, if so.
    fn gap(&self, overlap_advice: &str) -> Option<String> {
        if self.is_concurrent() && self.overlapped < ROUNDS_MIN {
            return Some(format!(
                "operations overlapped in {} of {}, and a pass needs {ROUNDS_MIN}; {overlap_advice}",
                self.overlapped,
                count(self.rounds, "round")
            ));
        }
        let [only] = &self.results[..] else { return None };
        Some(format!(
            "every operation returned `{only:?}`, so nothing was checked; draw operations that change the state, and \
             return what they find"
        ))
    }

    #[track_caller]
    pub fn assert(self, overlap_advice: &str) {
        let seed = self.test.settings.seed;
        let Some(Failure { round, operations, mut verdict, .. }) = self.failure else {
            if let Some(why) = self.gap(overlap_advice) {
                checks::fail(&unknown(why), "", None, None, None);
            }
            // The test harness shows this only on request.
            return println!(
                "valid: {} of seed {seed}, {} with overlap",
                count(self.rounds, "round"),
                self.overlapped
            );
        };
        let mut details = format!("\nround {} failed; `.seed({seed})` draws the same rounds. ", self.rounds);
        details += "The smallest failing round:";
        for (process, ops) in round.clients.iter().enumerate() {
            let mut listed: Vec<String> =
                ops.iter().take(LISTED_MAX).map(|op| printable(&format!("{op:?}"))).collect();
            listed.extend((ops.len() > LISTED_MAX).then(|| "…".to_owned()));
            details += &format!("\n    process {process}: {}", listed.join(", "));
        }
        if verdict.validity == Validity::Invalid {
            verdict = self.test.model.check(&operations);
        }
        checks::fail(&verdict, &details, Some(&checks::as_text(&operations)), None, None);
    }
}

fn unknown(why: String) -> Verdict {
    Verdict::new("rounds", Validity::Unknown, why)
}
