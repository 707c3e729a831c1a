//! The last operations of a trial: reads of every object on every node, until each has succeeded.
//!
//! The slots of a node share a list. A read without an answer is added to the end of the list again, so a
//! node that does not answer is tried until the trial's time limit.
//!
//! If nodes answer differently, replicas may only be late: the objects in question are read on every node
//! again, until all answers agree or [`CONVERGENCE_TIME_MAX`] is over. The same goes for objects that lack an
//! acknowledged write on every node, if the workload has an [`Audit`].

use crate::WorkloadOption;
use elenchus_checkers::convergence::CONVERGENCE_TIME_MAX;
use elenchus_core::generator::{Action, Context, Event, Generator, Next, What};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Slot;
use elenchus_core::quantity::Span;
use elenchus_core::sorting::CollectMap;
use elenchus_core::time::Time;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

/// How long the nodes have to converge.
pub static FINAL_WAIT: WorkloadOption<Span> = WorkloadOption::new(
    "final-wait",
    "DURATION",
    Span(Duration::from_secs(10)),
    "broadcast, g-set, g-counter, pn-counter, kafka, custom: time between healing and the final reads",
)
.tuning();

/// The pause after a node did not answer.
const PAUSE: Duration = Duration::from_millis(100);
/// The pause before objects are read again because the answers of the nodes differ.
const REPEAT_PAUSE: Duration = Duration::from_secs(1);
/// The number of objects that are read again while nothing changes. Checkers report only objects that were
/// read at the end of the wait, and the last round has all that lack a write.
const REPEATED_MAX: usize = 16;
/// Fewer objects take little time, and reads of one object give smaller counterexamples.
const BATCHED_FROM: usize = 100;

/// How several objects are read in one operation.
pub(crate) struct Batches<O, R, K> {
    pub size: usize,
    pub read: fn(&[K]) -> O,
    /// What a read of each object alone would have returned.
    pub split: fn(&R) -> Vec<R>,
}

/// Follows the writes of a trial, to tell which objects lack one.
pub(crate) trait Audit<O, R, K> {
    /// Sees every event before the final reads.
    fn observe(&mut self, event: &Event<O, R>);
    /// Whether an acknowledged write to the object is missing from all of these answers.
    fn lacks_write(&self, object: &K, answers: &[&R]) -> bool;
}

/// Reads every object that any operation has used, on every node.
pub(crate) struct FinalReads<O, R, K> {
    nodes: u32,
    used: fn(&O) -> Vec<K>,
    read: Box<dyn Fn(&K) -> O>,
    /// Whether two answers are those of equal replicas.
    agree: fn(&R, &R) -> bool,
    objects: BTreeMap<K, ()>,
    lists: Option<Vec<List<K>>>,
    /// The open reads.
    open: BTreeMap<Slot, Vec<K>>,
    batches: Option<Batches<O, R, K>>,
    /// The last answer of each node that answered, for the objects that may be read again.
    answers: BTreeMap<K, BTreeMap<u32, Rc<R>>>,
    /// When the first reads began, and when the current ones did.
    began: Option<(Time, Time)>,
    audit: Option<Box<dyn Audit<O, R, K>>>,
    /// How many objects lacked a write after the previous round.
    lacking: usize,
}

/// The objects that are still to be read on one node.
struct List<K> {
    left: VecDeque<K>,
    /// How many at its front have not been tried. The others are read alone, so that one that fails holds up no other,
    /// and because the checker `convergence` compares only such reads.
    untried: usize,
    not_before: Time,
}

impl<O, R, K: Ord + Clone> FinalReads<O, R, K> {
    /// `used` returns the objects of an operation, and `read` makes a read of one. The objects in `always`
    /// are read even if no operation has used them.
    pub(crate) fn new(
        nodes: u32,
        always: impl IntoIterator<Item = K>,
        used: fn(&O) -> Vec<K>,
        read: impl Fn(&K) -> O + 'static,
        agree: fn(&R, &R) -> bool,
    ) -> Self {
        let objects = always.into_iter().map(|k| (k, ())).collect_map();
        let (open, answers) = (BTreeMap::new(), BTreeMap::new());
        let (read, lists, began, audit) = (Box::new(read), None, None, None);
        FinalReads {
            nodes,
            used,
            read,
            agree,
            objects,
            lists,
            open,
            answers,
            began,
            audit,
            lacking: 0,
            batches: None,
        }
    }

    /// The same reads, which also wait for writes that every node lacks.
    pub(crate) fn with_audit(self, audit: impl Audit<O, R, K> + 'static) -> Self {
        FinalReads { audit: Some(Box::new(audit)), ..self }
    }

    /// The same reads, which first try many objects in batches.
    pub(crate) fn in_batches(self, batches: Batches<O, R, K>) -> Self {
        FinalReads { batches: Some(batches), ..self }
    }

    /// One list for each node that has a slot: other nodes cannot be read.
    fn lists(&mut self, slots: u32) -> &mut Vec<List<K>> {
        let (nodes, objects) = (self.nodes.min(slots), &self.objects);
        self.lists.get_or_insert_with(|| {
            (0..nodes)
                .map(|_| List {
                    left: objects.keys().cloned().collect(),
                    untried: objects.len(),
                    not_before: Time::ZERO,
                })
                .collect()
        })
    }
}

impl<O, R: Clone, K: Ord + Clone> FinalReads<O, R, K> {
    /// Records an answer, and forgets an object that the first round has settled.
    fn keep(&mut self, object: K, node: u32, answer: &R, slots: u32) {
        let answers = self.answers.entry(object.clone()).or_default();
        // A slow node leaves many objects unsettled. Only an audit can tell answers that agree apart.
        let same = answers.values().find(|other| self.audit.is_none() && (self.agree)(answer, other));
        answers.insert(node, same.cloned().unwrap_or_else(|| Rc::new(answer.clone())));
        if answers.len() == self.nodes.min(slots) as usize
            && self.began.is_some_and(|(first, last)| first == last)
            && answers.values().all(|other| (self.agree)(answer, other))
            && !self.audit.as_ref().is_some_and(|audit| {
                audit.lacks_write(&object, &Vec::from_iter(answers.values().map(Rc::as_ref)))
            })
        {
            self.answers.remove(&object);
        }
    }

    /// The objects for which the nodes gave different answers.
    fn disputed(&self) -> Vec<K> {
        let differ = |answers: &BTreeMap<u32, Rc<R>>| {
            let mut answers = answers.values();
            answers.next().is_some_and(|first| answers.any(|other| !(self.agree)(first, other)))
        };
        let disputed = self.answers.iter().filter(|(_, answers)| differ(answers));
        disputed.map(|(object, _)| object.clone()).take(REPEATED_MAX).collect()
    }

    /// The objects that lack a write on every node and are read again: all of them in the last round
    /// and while writes are still appearing, otherwise a sample.
    fn suspects(&mut self, is_last_round: bool) -> Vec<K> {
        let Some(audit) = &self.audit else { return Vec::new() };
        let lacks_write = |(object, answers): &(&K, &BTreeMap<u32, Rc<R>>)| {
            audit.lacks_write(object, &answers.values().map(Rc::as_ref).collect::<Vec<_>>())
        };
        let mut suspects: Vec<K> = self.answers.iter().filter(lacks_write).map(|(k, _)| k.clone()).collect();
        let before = std::mem::replace(&mut self.lacking, suspects.len());
        if !is_last_round && suspects.len() >= before {
            suspects.truncate(REPEATED_MAX);
        }
        suspects
    }

    /// Lists the objects in question again, unless there are none or the time is over. Returns whether it did.
    fn repeat(&mut self, now: Time, slots: u32) -> bool {
        let Some((first, last)) = self.began else { return false };
        if last.since(first) >= CONVERGENCE_TIME_MAX {
            return false;
        }
        let mut again = self.suspects((now + REPEAT_PAUSE).since(first) >= CONVERGENCE_TIME_MAX);
        again.extend(self.disputed());
        again.sort();
        again.dedup();
        if again.is_empty() {
            return false;
        }
        for list in self.lists(slots) {
            list.left = again.iter().cloned().collect();
            list.not_before = now + REPEAT_PAUSE;
        }
        self.began = Some((first, now + REPEAT_PAUSE));
        true
    }
}

impl<O, R: Clone, K: Ord + Clone> Generator<O, R> for FinalReads<O, R, K> {
    fn next(&mut self, cx: &mut Context) -> Next<O> {
        self.began.get_or_insert((cx.now, cx.now));
        let (now, nodes, slots) = (cx.now, self.nodes, cx.concurrency());
        let mut wait: Option<Time> = None;
        let batches = self.batches.as_ref().filter(|_| self.objects.len() >= BATCHED_FROM);
        let batch_size = batches.map_or(1, |batches| batches.size);
        for i in 0..slots {
            let slot = Slot(i);
            let list = &mut self.lists(slots)[(i % nodes) as usize];
            if list.left.is_empty() || !cx.is_free(slot) {
                continue;
            }
            if list.not_before > now {
                let at = list.not_before;
                wait = Some(wait.map_or(at, |w| w.min(at)));
                continue;
            }
            let count = batch_size.min(list.untried).max(1);
            list.untried = list.untried.saturating_sub(count);
            let objects = Vec::from_iter(list.left.drain(..count));
            let op = match &self.batches {
                Some(batches) if count > 1 => (batches.read)(&objects),
                _ => (self.read)(&objects[0]),
            };
            self.open.insert(slot, objects);
            return Next::Invoke(slot, Action::Client(op));
        }
        let is_over = self.open.is_empty() && self.lists(slots).iter().all(|list| list.left.is_empty());
        match is_over {
            true if self.repeat(now, slots) => Next::Wait(Some(now + REPEAT_PAUSE)),
            true => Next::Done,
            false => Next::Wait(wait),
        }
    }

    fn update(&mut self, cx: &mut Context, event: &Event<O, R>) {
        if let Some(audit) = self.audit.as_mut().filter(|_| self.lists.is_none()) {
            audit.observe(event);
        }
        match &event.what {
            What::Invoked(op) if self.lists.is_none() => {
                self.objects.extend((self.used)(op).into_iter().map(|object| (object, ())));
            }
            What::Done(_, outcome) => {
                let Some(mut objects) = self.open.remove(&event.slot) else { return };
                let node = event.slot.0 % self.nodes;
                if let Outcome::Ok(answer) = outcome {
                    match self.batches.as_ref().filter(|_| objects.len() > 1) {
                        Some(batches) => {
                            for (object, answer) in objects.into_iter().zip((batches.split)(answer)) {
                                self.keep(object, node, &answer, cx.concurrency());
                            }
                        }
                        None => self.keep(objects.remove(0), node, answer, cx.concurrency()),
                    }
                } else {
                    let list = &mut self.lists(cx.concurrency())[node as usize];
                    list.left.extend(objects);
                    list.not_before = event.time + PAUSE;
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::process::Process;

    /// Answers every read, except the first one on the node `silent`. Returns the successful reads with their
    /// nodes.
    fn read_all(nodes: u32, slots: u32, silent: Option<u32>) -> Vec<(u32, u32)> {
        let mut reads: FinalReads<u32, (), u32> =
            FinalReads::new(nodes, [7, 8], |op| vec![*op], |object| *object, |(), ()| true);
        let mut cx = Context::new(slots);
        let mut asked = Vec::new();
        let mut silent = silent;
        for _ in 0..1000 {
            match Generator::<u32, ()>::next(&mut reads, &mut cx) {
                Next::Done => return asked,
                Next::Wait(until) => cx.now = until.expect("nothing is open"),
                Next::Invoke(slot, Action::Client(op)) => {
                    let node = slot.0 % nodes;
                    let outcome = if silent.take_if(|silent| *silent == node).is_some() {
                        Outcome::info("no answer")
                    } else {
                        asked.push((node, op));
                        Outcome::Ok(())
                    };
                    let what = What::Done(op, outcome);
                    let event = Event { time: cx.now, slot, process: Process(slot.0), what };
                    reads.update(&mut cx, &event);
                }
                Next::Invoke(..) => panic!("only client operations are expected"),
            }
        }
        panic!("it never ends");
    }

    #[test]
    fn every_object_is_read_on_every_node() {
        let mut asked = read_all(3, 6, None);
        asked.sort_unstable();
        assert_eq!(asked, [(0, 7), (0, 8), (1, 7), (1, 8), (2, 7), (2, 8)]);
    }

    #[test]
    fn a_read_without_an_answer_is_repeated() {
        assert_eq!(read_all(3, 6, Some(1)).len(), 6);
    }

    /// The number of reads on two nodes, the second of which lags until this time.
    fn reads_until(late_until: Duration) -> usize {
        let mut reads: FinalReads<u32, u32, u32> =
            FinalReads::new(2, [7], |op| vec![*op], |object| *object, |a, b| a == b);
        let (mut cx, mut count) = (Context::new(2), 0);
        loop {
            match reads.next(&mut cx) {
                Next::Done => return count,
                Next::Wait(until) => cx.now = until.expect("nothing is open"),
                Next::Invoke(slot, Action::Client(op)) => {
                    count += 1;
                    let is_late = slot.0 == 1 && cx.now.since(Time::ZERO) < late_until;
                    let what = What::Done(op, Outcome::Ok(u32::from(is_late)));
                    let event = Event { time: cx.now, slot, process: Process(slot.0), what };
                    reads.update(&mut cx, &event);
                }
                Next::Invoke(..) => panic!("only client operations are expected"),
            }
        }
    }

    #[test]
    fn objects_are_read_until_the_nodes_agree_or_the_time_is_over() {
        assert_eq!(reads_until(Duration::ZERO), 2);
        assert_eq!(reads_until(Duration::from_secs(3)), 8);
        assert_eq!(reads_until(Duration::from_secs(300)), 62);
    }

    /// An answer says whether the object's write is there.
    struct Written;

    impl Audit<u32, bool, u32> for Written {
        fn observe(&mut self, _event: &Event<u32, bool>) {}
        fn lacks_write(&self, _object: &u32, answers: &[&bool]) -> bool {
            answers.iter().all(|is_there| !**is_there)
        }
    }

    /// When each of 100 objects is last read, in seconds, if all writes appear at this second.
    fn last_reads(appear: u64) -> Vec<u64> {
        let mut reads =
            FinalReads::new(1, 0..100, |op| vec![*op], |object| *object, |a, b| a == b).with_audit(Written);
        let (mut cx, mut last) = (Context::new(1), vec![0; 100]);
        loop {
            match reads.next(&mut cx) {
                Next::Done => return last,
                Next::Wait(until) => cx.now = until.expect("nothing is open"),
                Next::Invoke(slot, Action::Client(op)) => {
                    let second = cx.now.since(Time::ZERO).as_secs();
                    last[op as usize] = second;
                    let what = What::Done(op, Outcome::Ok(second >= appear));
                    let event = Event { time: cx.now, slot, process: Process(slot.0), what };
                    reads.update(&mut cx, &event);
                }
                Next::Invoke(..) => panic!("only client operations are expected"),
            }
        }
    }

    #[test]
    fn all_objects_that_lack_a_write_are_read_until_it_appears_or_the_time_is_over() {
        assert_eq!(last_reads(0), [0; 100]);
        assert!(last_reads(5).iter().all(|second| (5..=6).contains(second)));
        assert_eq!(last_reads(300), [30; 100]);
    }

    #[test]
    fn nodes_without_a_slot_are_left_out() {
        assert_eq!(read_all(5, 1, None), [(0, 7), (0, 8)]);
    }

    #[test]
    fn objects_of_a_batch_that_fails_or_differs_are_read_again_alone() {
        let batches = Batches {
            size: 4,
            read: <[u32]>::to_vec,
            split: |answers: &Vec<bool>| answers.iter().map(|it| vec![*it]).collect(),
        };
        let mut reads =
            FinalReads::new(2, 0..100, Vec::clone, |object| vec![*object], Vec::eq).in_batches(batches);
        let mut cx = Context::new(2);
        let mut sent = Vec::new();
        loop {
            match reads.next(&mut cx) {
                Next::Wait(until) => cx.now = until.expect("nothing is open"),
                Next::Invoke(slot, Action::Client(op)) => {
                    sent.extend((slot.0 == 0).then(|| op.clone()));
                    let outcome = match op == [0, 1, 2, 3] {
                        true => Outcome::not_done("too large"),
                        false => Outcome::Ok(op.iter().map(|object| *object == 50 && slot.0 == 1).collect()),
                    };
                    let event =
                        Event { time: cx.now, slot, process: Process(slot.0), what: What::Done(op, outcome) };
                    reads.update(&mut cx, &event);
                }
                _ => break,
            }
        }
        sent.dedup();
        assert_eq!(sent[..25].concat(), Vec::from_iter(0..100));
        assert_eq!(sent[25..], [[0], [1], [2], [3], [50]]);
        assert!(cx.now.since(Time::ZERO) >= CONVERGENCE_TIME_MAX);
    }
}
