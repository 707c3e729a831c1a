//! Whole trials on two nodes in virtual time, against stores that misbehave after the main phase.

use super::*;
use crate::check::observers;
use crate::plan::CampaignPlan;
use crate::registry::Registry;
use crate::run::any_workload::Untyped;
use crate::run::event_loop::Pages;
use crate::settings::Campaign;
use elenchus_checkers::check_all;
use elenchus_checkers::transactions::{Objects, named};
use elenchus_core::LocalFuture;
use elenchus_core::budget::Budget;
use elenchus_core::client::{Client, Request, Response};
use elenchus_core::fault::{Fault, FaultId};
use elenchus_core::format::jsonl::{self, Header};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::{Process, Slot};
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::verdict::Validity::{self, Invalid, Unknown, Valid};
use elenchus_core::world::Wake;
use elenchus_workloads::{Pattern, TransactionOptions, Transactions};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::task::{Poll, Waker};

/// The length of the main phase, in seconds.
const MAIN: u64 = 10;

/// What a node does with a request.
#[derive(Clone, Copy, PartialEq)]
enum State {
    Healthy,
    ReadOnly,
    /// It returns the initial value for every key.
    Empty,
    /// It takes this many milliseconds.
    Slow(u64),
    /// The user presses Ctrl-C.
    Interrupting,
}

/// One map behind two nodes. It executes one request at a time.
struct Store {
    /// The state of a node, so many seconds after the main phase.
    after_main: fn(u32, u64) -> State,
    workload: Rc<AnyWorkload>,
    node: Node,
    now: Time,
    wakes: VecDeque<Wake<Opaque>>,
}

struct Node {
    state: State,
    map: BTreeMap<String, Value>,
}

impl Node {
    fn apply(&mut self, request: &Request) -> Option<Response> {
        Some(match request {
            Request::Txn(all) => Response::Txn(all.iter().map(|one| self.apply(one)).collect::<Option<_>>()?),
            Request::Get { key } => {
                let held = self.map.get(key).filter(|_| self.state != State::Empty);
                Response::Value(held.cloned().unwrap_or(Value::Nil))
            }
            Request::Put { key, value } if self.state != State::ReadOnly => {
                assert_eq!(self.map.insert(key.clone(), value.clone()), None, "every key is written once");
                Response::Done
            }
            _ => return None,
        })
    }
}

impl Client for Node {
    fn call<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        Box::pin(async { self.apply(request).map_or_else(|| Outcome::not_done("read-only"), Outcome::Ok) })
    }
}

impl World<Opaque, Opaque> for Store {
    fn now(&self) -> Time {
        self.now
    }

    fn invoke(&mut self, slot: Slot, process: Process, op: Opaque) {
        let after = self.now.since(Time::ZERO).as_secs().checked_sub(MAIN);
        let state = after.map_or(State::Healthy, |after| (self.after_main)(slot.0, after));
        self.node.state = state;
        self.now = self.now + Duration::from_millis(if let State::Slow(ms) = state { ms } else { 1 });
        let mut cx = std::task::Context::from_waker(Waker::noop());
        let Poll::Ready(outcome) = self.workload.call(&mut self.node, &op).as_mut().poll(&mut cx) else {
            panic!("the store answers at once")
        };
        let done = Wake::Done(slot, process, outcome);
        self.wakes.push_back(if state == State::Interrupting { Wake::Interrupted } else { done });
    }

    fn abandon(&mut self, _slot: Slot, _process: Process) {
        panic!("no operation times out");
    }

    fn inject(&mut self, _id: FaultId, _fault: Fault) {
        panic!("there are no faults");
    }

    fn heal(&mut self, _id: FaultId) {
        panic!("there are no faults");
    }

    fn wait(&mut self, until: Option<Time>) -> Wake<Opaque> {
        self.wakes.pop_front().unwrap_or_else(|| {
            self.now = self.now.max(until.expect("the event loop ticks"));
            Wake::Timeout
        })
    }
}

/// Runs `write-skew` at read-committed with required recovery. Returns the verdicts of the checkers that are not
/// valid, and the reason of the recovery checker.
fn trial(after_main: fn(u32, u64) -> State) -> (Vec<(String, Validity)>, String) {
    let text = format!(
        "system = 'memory'\nworkload = 'write-skew'\nconsistency = 'read-committed'\nnodes = 2\n\
         concurrency = 2\nrate = 100\ntime-limit = '{MAIN}s'\nrequire-recovery = true"
    );
    let campaign = Campaign::parse(&text).expect("a campaign");
    let plan = CampaignPlan::of(&Registry::builtin(), &campaign, 1, None).expect("a plan").trials.remove(0);
    let options = TransactionOptions {
        pattern: Pattern::WriteSkew,
        objects: Objects::Registers,
        length_max: 4,
        keys: 2,
        writes_max: 1,
        has_blind_writes: false,
        can_append: false,
    };
    let workload = Transactions::new("t", options, named("read-committed").expect("a level"));
    let workload = workload.with_durability(plan.nodes.clone(), 2);
    let workload: Rc<AnyWorkload> = Rc::new(Untyped(workload, Default::default()));
    let node = Node { state: State::Healthy, map: BTreeMap::new() };
    let mut store =
        Store { after_main, workload: workload.clone(), node, now: Time::ZERO, wakes: VecDeque::new() };
    let (pages, mut silent) = (Pages::default(), Silent);
    let log = Log::kept(&pages, &Header::default());
    let mut runner = Runner::new(&*workload, &mut store, &mut silent, log, 2, limits(&plan));
    let main =
        workload.generator(&shape(&plan)).delay(Duration::from_millis(10)).time_limit(plan.time_limit.0);
    drive_to_end(&mut runner, main.boxed(), &*workload, &plan, "t", None).expect("the trial runs");
    let history = jsonl::read(&pages.take()).expect("a history").history;
    let checkers = workload
        .checkers()
        .into_iter()
        .chain(observers::of(&plan, None, &history, &Registry::builtin()))
        .collect();
    let verdicts = check_all(checkers, &history, &Budget::unlimited()).expect("verdicts");
    let recovery = verdicts.iter().find(|verdict| verdict.checker == "recovery").expect("it ran").why.clone();
    let failed = verdicts.into_iter().filter(|verdict| verdict.validity != Valid);
    (failed.map(|verdict| (verdict.checker, verdict.validity)).collect(), recovery)
}

#[test]
fn one_writable_node_is_enough_even_if_it_is_late() {
    let (failed, why) =
        trial(|node, after| if node == 1 && after >= 25 { State::Healthy } else { State::ReadOnly });
    assert!(failed.is_empty() && why.contains("last failed attempt at 24."), "{failed:?}: {why}");
}

#[test]
fn a_cluster_that_stays_read_only_has_not_recovered() {
    let (failed, why) = trial(|_, _| State::ReadOnly);
    assert_eq!(failed, [("recovery".into(), Invalid)]);
    assert!(why.contains("no write succeeded after healing") && why.contains("read-only"), "{why}");
}

#[test]
fn an_interrupted_probe_is_unknown() {
    let (failed, why) = trial(|_, after| if after < 20 { State::ReadOnly } else { State::Interrupting });
    assert_eq!(failed, [("recovery".into(), Unknown)], "{why}");
}

#[test]
fn writes_are_lost_only_if_no_node_returns_them_within_the_wait() {
    assert_eq!(trial(|_, after| if after < 29 { State::Empty } else { State::Healthy }).0, []);
    assert_eq!(trial(|_, _| State::Empty).0, [("durability".into(), Invalid)]);
    let one_is_empty = trial(|node, _| if node == 0 { State::Empty } else { State::Healthy });
    assert_eq!(one_is_empty.0, [("convergence".into(), Invalid)]);
}

#[test]
fn slow_final_reads_get_more_time_but_not_unlimited_time() {
    // There are about 125 reads, of four keys each. The limit is 35 s, and 55 s as long as they succeed.
    assert_eq!(trial(|_, _| State::Slow(4 * 85)).0, []);
    assert_eq!(trial(|_, _| State::Slow(4 * 200)).0, [("durability".into(), Unknown)]);
}
