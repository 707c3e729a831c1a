//! Compares the CPU time of `Recorder::check_model` with that of porcupine-rs, on histories of a map.
//!
//! `cargo run --release --manifest-path benches/library/Cargo.toml`. Both get the same step function, and no hint
//! about reads. A cell has the geometric mean of the ratios, the worst ratio, and the median time of Elenchus.

use elenchus_checkers::{Recorder, StepModel, Validity};
use elenchus_core::outcome::Outcome;
use elenchus_core::random::Seed;
use nix::time::{ClockId, clock_gettime};
use porcupine_rs::{CheckResult, Model, Operation};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

const SEEDS: u64 = 6;
/// The peer is stopped after this time, so that the true ratio is lower than the printed one.
const PEER_TIME_MAX: Duration = Duration::from_secs(3);

type Map = BTreeMap<u64, u64>;
/// A key, and the value if it is a write.
type Op = (u64, Option<u64>);

fn step(map: &mut Map, &(key, write): &Op) -> Option<u64> {
    let Some(value) = write else { return map.get(&key).copied() };
    map.insert(key, value);
    None
}

struct Shape {
    clients: u64,
    operations: u64,
    keys: u64,
    timeout_percent: u64,
}

const SHAPES: [Shape; 5] = [
    Shape { clients: 4, operations: 1_000, keys: 3, timeout_percent: 2 },
    Shape { clients: 4, operations: 1_000, keys: 10, timeout_percent: 4 },
    Shape { clients: 8, operations: 1_000, keys: 10, timeout_percent: 2 },
    Shape { clients: 16, operations: 1_000, keys: 10, timeout_percent: 2 },
    Shape { clients: 8, operations: 10_000, keys: 10, timeout_percent: 2 },
];

/// Lets the scheduler of [`record`] choose another client.
fn pause() -> impl Future<Output = ()> {
    let mut polls = [Poll::Pending, Poll::Ready(())].into_iter();
    std::future::poll_fn(move |_| polls.next().expect("it is not polled after its end"))
}

/// A history of a correct map. Half of the operations that time out take effect.
fn record(shape: &Shape, seed: Seed) -> Recorder<Op, Option<u64>> {
    let recorder = Recorder::new();
    let map = RefCell::new(Map::new());
    let client = async |number: u64| {
        let mut client = recorder.client();
        let mut rng = seed.nth(number).rng();
        for _ in 0..shape.operations / shape.clients {
            let op = (rng.below(shape.keys), rng.chance(1, 2).then(|| rng.next_u64()));
            let call = client.invoke(op);
            pause().await;
            if rng.chance(shape.timeout_percent, 200) {
                continue;
            }
            let result = step(&mut map.borrow_mut(), &op);
            pause().await;
            if !rng.chance(shape.timeout_percent, 200) {
                call.ok(result);
            }
        }
    };
    let mut rng = seed.rng();
    let mut running: Vec<_> = (0..shape.clients).map(|number| Box::pin(client(number))).collect();
    while !running.is_empty() {
        let next = rng.below(running.len() as u64) as usize;
        if running[next].as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready() {
            drop(running.swap_remove(next));
        }
    }
    drop(running);
    recorder
}

#[derive(Clone)]
struct Peer<const HAS_KEYS: bool>;

impl<const HAS_KEYS: bool> Model for Peer<HAS_KEYS> {
    type State = Map;
    /// With the result, unless it timed out.
    type Op = (Op, Option<Option<u64>>);
    type Metadata = ();

    fn partition_operations(history: &[Operation<Self>]) -> Vec<Vec<Operation<Self>>> {
        let mut parts = BTreeMap::<_, Vec<_>>::new();
        for operation in history {
            let ((key, _), _) = operation.op;
            parts.entry(HAS_KEYS.then_some(key)).or_default().push(operation.clone());
        }
        parts.into_values().collect()
    }

    fn init() -> Map {
        Map::new()
    }

    fn step(state: &Map, (op, result): &Self::Op) -> (bool, Map) {
        let mut next = state.clone();
        let expected = step(&mut next, op);
        (result.is_none_or(|result| result == expected), next)
    }
}

/// The least CPU time of up to five runs, in seconds.
fn cpu_time(run: impl Fn()) -> f64 {
    let now = || Duration::from(clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID).expect("a CPU clock"));
    let mut least = Duration::MAX;
    for _ in 0..5 {
        let before = now();
        run();
        least = least.min(now() - before);
        if least > Duration::from_millis(100) {
            break;
        }
    }
    least.as_secs_f64()
}

fn peer_time<const HAS_KEYS: bool>(recorder: Recorder<Op, Option<u64>>) -> f64 {
    let mut history: Vec<Operation<Peer<HAS_KEYS>>> = Vec::new();
    for operation in recorder.operations() {
        let result = if let Outcome::Ok(result) = operation.outcome { Some(result) } else { None };
        history.push(Operation {
            client_id: None,
            call_time: operation.call.into(),
            return_time: operation.done.into(),
            op: (operation.op, result),
            metadata: None,
        });
    }
    cpu_time(|| {
        assert_ne!(porcupine_rs::check_operations_timeout(&history, PEER_TIME_MAX), CheckResult::Illegal)
    })
}

fn cell<const HAS_KEYS: bool>(shape: &Shape) -> String {
    let mut times = Vec::new();
    let mut ratios = Vec::new();
    for seed in 0..SEEDS {
        let recorder = record(shape, Seed(seed));
        let own = cpu_time(|| {
            let model = StepModel::new(Map::new(), step);
            let verdict = match HAS_KEYS {
                true => recorder.check_model(&model.key(|(key, _)| *key)),
                false => recorder.check_model(&model),
            };
            assert_eq!(verdict.validity, Validity::Valid, "{verdict}");
        });
        times.push(own);
        ratios.push(own / peer_time::<HAS_KEYS>(recorder));
    }
    times.sort_by(f64::total_cmp);
    let mean = ratios.iter().product::<f64>().powf(1.0 / SEEDS as f64);
    let worst = ratios.into_iter().fold(0.0, f64::max);
    format!("{mean:.3}, {worst:.3} ({:.1} ms)", 1_000.0 * times[times.len() / 2])
}

fn main() {
    println!(
        "| Clients | Operations | Keys | Timeouts | Without keys | With keys |\n|---|---|---|---|---|---|"
    );
    for shape @ Shape { clients, operations, keys, timeout_percent } in &SHAPES {
        let whole = cell::<false>(shape);
        let keyed = cell::<true>(shape);
        println!("| {clients} | {operations} | {keys} | {timeout_percent}% | {whole} | {keyed} |");
    }
}
