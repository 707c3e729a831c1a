//! The search for a witness: from all operations of a refuted key to the few that are needed.
//!
//! Where the model names operations that contradict each other, superfluous ones among them are released one
//! by one. Otherwise, in any fixed order of the operations, the shortest prefix that refutes together with
//! the members found so far ends with another member (the idea of Junker's QuickXplain, 2004). The next member
//! is mostly near the end of what is left, so the steps towards it begin with one operation and double.
//!
//! An operation that is needed in a set is needed in every subset that still refutes. Each member is therefore
//! tested exactly at most once.

use super::super::task::{NEVER, Position};
use super::refuted_key::{Interval, Limits, Question, RefutedKey};
use elenchus_core::event::Index;
use elenchus_core::random::Seed;

/// Sets of up to this size are reduced by releasing one operation after the other.
const FEW: usize = 12;

/// If the operations nearest to the failure do not refute, the witness may be too large to find.
const NEAR: usize = 256;
/// The number of random sets that are tried before a witness is called too large.
const SAMPLES: u64 = 4;

pub(super) struct WitnessSearch<'a> {
    pub refuted_key: &'a dyn RefutedKey,
    /// The number of operations of the key.
    pub count: usize,
    pub limits: Limits<'a>,
}

/// An operation without which the others may not refute.
#[derive(Clone, Copy)]
struct Member {
    at: usize,
    /// Whether it is certain that the others do not refute.
    is_needed: bool,
}

impl Member {
    fn untested(at: usize) -> Member {
        Member { at, is_needed: false }
    }
}

/// What is known about the length of the shortest prefix that refutes.
struct PrefixLength {
    /// It has at least this length, as far as that was decided.
    low: usize,
    /// The prefix of this length refutes.
    high: usize,
    /// Whether it is certain that the prefix just below `low` does not refute.
    is_certain: bool,
}

impl PrefixLength {
    /// Notes the answer for one length. An undecided prefix counts as not refuting, so that the result always
    /// refutes.
    fn narrow(&mut self, length: usize, refutes: Option<bool>) {
        match refutes {
            Some(true) => self.high = length,
            _ => (self.low, self.is_certain) = (length + 1, refutes == Some(false)),
        }
    }
}

impl WitnessSearch<'_> {
    /// Whether there is time to read all operations once more.
    fn has_time(&self) -> bool {
        !self.limits.budget.is_over() && self.limits.estimate.has_time(self.count)
    }

    /// For each operation, whether it is one of these.
    fn marks(&self, some: impl IntoIterator<Item = usize>) -> Vec<bool> {
        let mut held = vec![false; self.count];
        some.into_iter().for_each(|at| held[at] = true);
        held
    }

    /// Whether these operations alone refute; `None` if that was not decided.
    fn refutes(&self, held: &[bool], asked: Question) -> Option<bool> {
        if self.has_time() { self.refuted_key.refutes(held, asked, &self.limits) } else { None }
    }

    /// A set that refutes, and whether it is minimal.
    pub(super) fn witness(&self, failed: usize) -> (Vec<usize>, bool) {
        let end = Position::from(self.refuted_key.interval(failed).done) + 1;
        for candidates in self.contradictions(failed) {
            match self.refutes(&self.marks(candidates.iter().copied()), Question::Exact) {
                Some(true) => return self.release_superfluous(candidates, end),
                None if !self.has_time() => return (candidates, false),
                _ => {}
            }
        }
        if !self.has_time() {
            return ((0..self.count).collect(), false);
        }
        let likeliest_first = self.likeliest_first(failed);
        self.minimise(likeliest_first, end)
    }

    /// The contradictions that the model names: in the log up to the failure, and in all of it.
    fn contradictions(&self, failed: usize) -> impl Iterator<Item = Vec<usize>> {
        let failed = Position::from(self.refuted_key.interval(failed).done) + 1;
        let ends = [Some(failed), None].into_iter().filter(|_| self.has_time());
        let found = ends.map(move |end| self.refuted_key.contradiction(end, &self.limits));
        // An operation that certainly did not happen is no task, but may belong to the contradiction.
        found.filter(|ids| !ids.is_empty()).flat_map(|ids| {
            let some: Vec<usize> = ids.into_iter().map(|id| id as usize).collect();
            let not_done = (0..self.count).filter(|at| self.refuted_key.interval(*at).is_not_done);
            let more: Vec<usize> = some.iter().copied().chain(not_done).collect();
            if more.len() > some.len() { vec![some, more] } else { vec![some] }
        })
    }

    /// Releases the superfluous operations of a set that refutes.
    fn release_superfluous(&self, set: Vec<usize>, end: Position) -> (Vec<usize>, bool) {
        if set.len() > FEW {
            return self.minimise(set, end);
        }
        self.release_one_by_one(set.into_iter().map(Member::untested).collect())
    }

    /// Tests the members that may be superfluous, the last one first.
    fn release_one_by_one(&self, mut set: Vec<Member>) -> (Vec<usize>, bool) {
        let (mut at, mut minimal) = (set.len(), true);
        while at > 0 {
            at -= 1;
            if set[at].is_needed {
                continue;
            }
            let one = set.remove(at);
            match self.refutes(&self.marks(set.iter().map(|member| member.at)), Question::Exact) {
                Some(true) => {}
                decided => {
                    minimal &= decided.is_some();
                    set.insert(at, one);
                }
            }
        }
        (set.into_iter().map(|member| member.at).collect(), minimal)
    }

    /// A subset of `rest` that still refutes, and whether it is minimal. All of `rest` together is known to
    /// refute, mostly in the log up to `end`.
    fn minimise(&self, rest: Vec<usize>, end: Position) -> (Vec<usize>, bool) {
        // In a short log, a smaller witness may fail later.
        let end = if rest.len() > NEAR { end } else { NEVER };
        let questions = [Question::QuicklyUpTo(end), Question::UpTo(end)];
        let all = self.marks(rest.iter().copied());
        let first = questions.into_iter().find(|asked| self.refutes(&all, *asked) == Some(true));
        match self.members(rest, first.unwrap_or(Question::Exact)) {
            Ok(members) => self.release_one_by_one(members),
            Err(set) => (set, false),
        }
    }

    /// The members of a subset of `rest` that still refutes; a set that is not minimal if the time ran out or
    /// the witness is too large.
    fn members(&self, mut rest: Vec<usize>, asked: Question) -> Result<Vec<Member>, Vec<usize>> {
        let mut members: Vec<Member> = Vec::new();
        if rest.len() > NEAR
            && self.refutes(&self.marks(rest[..NEAR].iter().copied()), asked) != Some(true)
            && self.has_many_members(&rest, asked)
        {
            return Err(rest);
        }
        loop {
            let (length, is_needed) = self.shortest_prefix(&members, &rest, asked);
            if !self.has_time() {
                return Err(members.iter().map(|member| member.at).chain(rest.drain(..length)).collect());
            }
            if length == 0 {
                return Ok(members);
            }
            members.push(Member { at: rest[length - 1], is_needed });
            rest.truncate(length - 1);
        }
    }

    /// Whether a witness in `rest` probably has dozens of members: no sample that lacks an eighth of the
    /// operations refutes. Where values repeat, each operation that could have produced a value belongs to the
    /// witness, and to find them all would take many times as long as the verdict.
    fn has_many_members(&self, rest: &[usize], asked: Question) -> bool {
        (0..SAMPLES).all(|sample| {
            let mut rng = Seed(sample).rng();
            let held = self.marks(rest.iter().copied().filter(|_| rng.below(8) != 0));
            self.refutes(&held, asked) != Some(true)
        })
    }

    /// The shortest prefix of `rest` that refutes together with `members`, and whether it is certain that the
    /// next shorter one does not. All of `rest` is known to refute.
    fn shortest_prefix(&self, members: &[Member], rest: &[usize], asked: Question) -> (usize, bool) {
        let mut range = PrefixLength { low: 0, high: rest.len(), is_certain: false };
        let test = |range: &mut PrefixLength, length: usize| {
            let of_rest = rest[..length].iter().copied();
            let held = self.marks(members.iter().map(|member| member.at).chain(of_rest));
            range.narrow(length, self.refutes(&held, asked));
        };
        let mut step = 1;
        if members.is_empty() {
            // The first member is mostly near the failure. Without any held operation, nothing refutes.
            range.narrow(0, Some(false));
            while step < range.high && range.high == rest.len() {
                test(&mut range, step);
                step *= 2;
            }
        } else {
            while range.low == 0 && range.high > 0 {
                let length = range.high - step.min(range.high);
                test(&mut range, length);
                step *= 2;
            }
        }
        while range.low < range.high {
            let middle = range.low.midpoint(range.high);
            test(&mut range, middle);
        }
        (range.high, range.is_certain)
    }

    /// All operations, the most likely members of the witness first: the one that failed; those that the
    /// model suspects; those that ended before it, the latest first, and those that can change the state
    /// before inert ones; then all others. Where there is a choice, the witness consists of the first ones.
    fn likeliest_first(&self, failed: usize) -> Vec<usize> {
        let end = self.refuted_key.interval(failed).done;
        let mut suspected = vec![false; self.count];
        self.refuted_key.suspects(failed).into_iter().for_each(|at| suspected[at] = true);
        let mut order: Vec<usize> = (0..self.count).collect();
        order.sort_by_cached_key(|at| {
            let Interval { call, done, is_inert, .. } = self.refuted_key.interval(*at);
            let later = done > end;
            let distance = if later { call } else { end - done };
            let last = [*at != failed, !suspected[*at], later, is_inert];
            last.iter().fold(0, |key, last| key << 1 | u64::from(*last)) << 32 | u64::from(distance)
        });
        order
    }

    /// The member at whose return no order of the witness is left.
    pub(super) fn guilty(&self, witness: &[usize]) -> Option<usize> {
        if !self.has_time() {
            return None;
        }
        self.refuted_key.guilty(&self.marks(witness.iter().copied()), &self.limits).map(|id| id as usize)
    }

    /// The longest linearization of the operations called before `end`, the return that failed.
    pub(super) fn partial(&self, end: Index) -> Vec<usize> {
        if !self.has_time() {
            return Vec::new();
        }
        let called = (0..self.count).take_while(|at| self.refuted_key.interval(*at).call < end).count();
        self.refuted_key.partial(called, end, &self.limits).into_iter().map(|id| id as usize).collect()
    }
}
