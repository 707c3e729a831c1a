//! The matrix of defects: how often each workload catches a broken store at default settings.
//!
//! A new workload adds its rows to [`ROWS`]. A new defect is a line in `defects.tsv` and an arm in `store.rs`.
//! `UPDATE=1` writes the table in `docs/reference/defects.md`.

mod broker;
mod coordination;
mod rows;
#[path = "../../../tests/common/sample.rs"]
mod sample;
mod store;
mod topics;
mod trial;

use elenchus_core::client::Capability;
use elenchus_core::process::NodeId;
use elenchus_core::random::Seed;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_core::workload::{Shape, Workload};
use elenchus_workloads::{KindList, WorkloadInfo, WorkloadKind, WorkloadSetup};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;
use store::Form::{AfterFault, Constant, Rare};
use store::{Defect, Form};

const SEEDS: u64 = 20;
const ADDRESSES: [u32; 2] = [1, 3];

/// A defect, its form, and the workloads that must catch it, each with a flag if it needs one.
const ROWS: &[(&str, Form, &str)] = &[
    ("blind-cas", Constant, "register, decide, counter, bank, revisions"),
    ("blind-cas", Rare, "register, decide"),
    ("blind-cas", AfterFault, "register"),
    ("split-cas", Constant, "register, counter"),
    ("create-overwrites", Constant, "register, decide"),
    ("split-create", Constant, "register, decide, counter"),
    ("cas-creates", Constant, "register"),
    ("stale-condition", Constant, "register, counter"),
    ("refusal-writes", Constant, "register, decide"),
    ("refusal-writes", Rare, "register"),
    (
        "amnesia",
        Constant,
        "register, set, decide, counter, bank, append, wr, long-fork, write-skew, predicate, lock, watch, revisions, lease, queue, log, topics",
    ),
    ("late-sync", Constant, "register, bank, wr, watch, queue, log, topics"),
    ("ack-before-sync", Constant, "register, set, decide, counter, bank, append, wr"),
    ("new-keys-unsynced", Constant, "register, bank"),
    ("dropped-write", Rare, "register, set, counter, append, wr, queue, log, topics"),
    ("dropped-write", AfterFault, "register, set"),
    ("ignored-delete", Constant, "register, predicate, lease"),
    ("resurrection", Constant, "register"),
    ("tombstone-wins", Constant, "register"),
    ("cas-sees-deleted", Constant, "register"),
    ("lagging-reads", Constant, "register, set, counter, append, revisions"),
    ("previous-version", Constant, "revisions"),
    ("previous-version", Rare, "register, counter, bank, append"),
    ("previous-version", AfterFault, "register, wr"),
    ("cached-absence", Constant, "register, decide"),
    ("ack-before-apply", Constant, "register"),
    ("applied-twice", Rare, "set, append, queue --delivery=exactly-once, log, topics"),
    ("replayed-log", Constant, "set, append"),
    ("late-retry", Constant, "register"),
    ("late-retry", Rare, "register"),
    ("failure-writes", Rare, "register, set, append, queue, log"),
    ("skewed-timestamps", Constant, "register"),
    ("reordered-append", Rare, "append, queue --ordered, log"),
    ("long-fork", Constant, "long-fork"),
    ("crossed-answers", Rare, "register, wr, register --value-size"),
    ("colliding-keys", Constant, "register, append"),
    ("split-append", Constant, "set, append"),
    ("no-isolation", Constant, "bank, append, wr, write-skew"),
    ("partial-commit", Constant, "bank, append, revisions"),
    ("partial-commit", Rare, "bank, append"),
    ("no-rollback", Constant, "bank"),
    ("lost-update", Constant, "append, wr"),
    ("write-skew", Constant, "append, wr, write-skew"),
    ("skew-on-new-keys", Constant, "append, wr, write-skew"),
    ("phantom-skew", Constant, "predicate"),
    ("no-gap-locks", Constant, "predicate"),
    ("stale-index", Constant, "predicate"),
    ("lost-index", Constant, "predicate"),
    ("torn-value", Rare, "register --value-size, queue, log"),
    ("double-grant", Constant, "lock"),
    ("token-reset", Constant, "lock --fencing"),
    ("skipped-event", Constant, "watch, revisions"),
    ("skipped-event", AfterFault, "watch, revisions"),
    ("repeated-event", Constant, "watch, revisions"),
    ("unpinned-page", Constant, "revisions"),
    ("unchecked-txn-read", Constant, "revisions"),
    ("silent-compaction", Constant, "revisions"),
    ("compacted-tombstone", Constant, "revisions"),
    ("future-watch", Constant, "revisions"),
    ("split-revision", Constant, "revisions"),
    ("early-progress", Constant, "revisions"),
    ("short-ttl", Constant, "lease"),
    ("ignored-renewal", Constant, "lease"),
    ("revived-lease", Constant, "lease"),
    ("orphaned-key", Constant, "lease"),
    ("unacknowledged-lost", Constant, "queue"),
    ("auto-ack", Constant, "queue"),
    ("forgotten-acks", Constant, "queue --delivery=exactly-once"),
    ("vanished-stream", Constant, "queue, log"),
    ("damaged-replica", Constant, "log"),
    ("forgotten-offsets", Constant, "log, topics"),
    ("late-end", Rare, "topics"),
    ("zombie-producer", Constant, "topics"),
    ("hanging-transaction", Constant, "topics"),
    ("offsets-survive-abort", Constant, "topics"),
];

/// A trial that runs when the list of workloads comes to its own.
struct Job<'j> {
    workload: &'j str,
    shape: Shape,
    defect: Option<Defect>,
    verdicts: Vec<Verdict>,
}

impl KindList for Job<'_> {
    fn add<W: Workload>(&mut self, kind: &'static WorkloadKind<W>) {
        let ((name, flag), info) =
            (self.workload.split_once(" --").unwrap_or((self.workload, "")), kind.info());
        if info.name != name {
            return;
        }
        let nodes: Vec<NodeId> = (1..=self.shape.nodes).map(|n| format!("n{n}").into()).collect();
        let mut setup = WorkloadSetup::default();
        let lacking = [
            Capability::Peek,
            Capability::Lock,
            Capability::Fencing,
            Capability::Watch,
            Capability::ReadWrite,
        ];
        let offered = Vec::from_iter(Capability::LISTABLE.into_iter().filter(|it| !lacking.contains(it)));
        setup.offered = &offered;
        (setup.prefix, setup.nodes, setup.concurrency) = ("p", &nodes, self.shape.concurrency);
        (setup.timeout, setup.durability) = (Duration::from_secs(3), true);
        setup.options =
            info.options.iter().map(|option| (option.spec().name.into(), info.default_of(*option))).collect();
        match flag.split_once('=') {
            _ if flag.is_empty() => {}
            _ if flag == "value-size" => drop(setup.options.insert(flag.into(), json!("256"))),
            Some((flag, value)) => drop(setup.options.insert(flag.into(), json!(value))),
            None => drop(setup.options.insert(flag.into(), json!(true))),
        }
        let drain = info.drain_time.map(|time| time(&setup.options)).unwrap_or_default();
        // Strict serializability would let any stale read stand in for the anomaly that a row is about.
        setup.consistency =
            matches!(name, "long-fork" | "write-skew" | "predicate").then_some("serializable");
        self.verdicts = trial::run(&kind.make(&setup), &self.shape, self.defect, drain);
    }
}

fn verdicts(workload: &str, nodes: u32, seed: u64, defect: Option<Defect>) -> Vec<Verdict> {
    let shape = Shape { seed: Seed(seed), concurrency: 4 * nodes, nodes };
    let mut job = Job { workload, shape, defect, verdicts: Vec::new() };
    elenchus_workloads::builtin(&mut job);
    job.verdicts
}

/// The results for one address and for three, each computed by its own thread.
fn by_addresses<T: Send>(result: impl Fn(u32) -> T + Sync) -> [T; 2] {
    let result = &result;
    std::thread::scope(|scope| {
        ADDRESSES
            .map(|nodes| scope.spawn(move || result(nodes)))
            .map(|thread| thread.join().expect("no panic"))
    })
}

/// The columns of `defects.tsv`.
fn described() -> impl Iterator<Item = [&'static str; 5]> {
    let lines = include_str!("defects.tsv").lines().skip(1);
    lines.map(|line| line.split('\t').collect::<Vec<_>>().try_into().expect("five columns"))
}

fn workloads() -> BTreeSet<&'static str> {
    ROWS.iter().flat_map(|(.., workloads)| workloads.split(", ")).collect()
}

#[test]
fn every_defect_and_every_workload_has_a_row() {
    let (described, tested): (BTreeSet<_>, BTreeSet<_>) =
        (described().map(|[name, ..]| name).collect(), ROWS.iter().map(|(name, ..)| *name).collect());
    assert_eq!(described, tested);
    let mut builtin: Vec<WorkloadInfo> = Vec::new();
    elenchus_workloads::builtin(&mut builtin);
    // Maelstrom's workloads send exactly what Maelstrom sends.
    assert!(builtin.iter().all(|info| info.maelstrom.is_some() || workloads().contains(info.name)));
}

fn is_caught(workload: &str, nodes: u32, seed: u64, defect: Defect) -> bool {
    Verdict::merge(&verdicts(workload, nodes, seed, Some(defect))) == Validity::Invalid
}

/// A sample has one workload for each row, and every workload at least once. Its rows take turns with the addresses.
#[test]
fn every_row_is_caught_within_a_few_seeds() {
    let mut tested = BTreeSet::new();
    for (row, &(name, form, workloads)) in ROWS.iter().enumerate() {
        let seeds = if form == Rare { 5 } else { 2 };
        let addresses = sample::size(&ADDRESSES[row % 2..][..1], &ADDRESSES[..]);
        let workloads: Vec<&str> = workloads.split(", ").collect();
        for (position, &workload) in workloads.iter().enumerate() {
            let is_new = tested.insert(workload);
            if !(is_new || position == row % workloads.len() || sample::is_thorough()) {
                continue;
            }
            for &nodes in addresses {
                let caught = (1..=seeds).any(|seed| is_caught(workload, nodes, seed, Defect { name, form }));
                assert!(caught, "{name}, {form:?}: {workload} × {nodes}");
            }
        }
    }
}

/// Says for the page how often the workloads catch the defect. Those that do too seldom are added to `missed`.
fn measure(defect: Defect, workloads: &str, missed: &mut Vec<String>) -> String {
    let (form, least) = match defect.form {
        Constant => ("", 19),
        Rare => ("rare: ", 15),
        AfterFault => ("after a fault: ", 19),
    };
    let mut cells = Vec::new();
    for workload in workloads.split(", ") {
        let count =
            |nodes| (1..=SEEDS).filter(|seed| is_caught(workload, nodes, *seed, defect)).count() as u64;
        let [one, three] = by_addresses(count);
        let fewest = one.min(three);
        let counts = if fewest < SEEDS { format!(" {one}/{three}") } else { String::new() };
        cells.push(format!("`{workload}`{counts}"));
        if fewest < least {
            missed.push(format!("{}: {form}{workload}{counts}", defect.name));
        }
    }
    format!("{form}{}", cells.join(", "))
}

#[test]
#[ignore = "takes minutes"]
fn full_only_every_row_is_caught_in_enough_of_20_seeds() {
    let mut table = String::from("| defect | caught by | source |\n|---|---|---|\n");
    let mut missed = Vec::new();
    for [name, _, what, source, address] in described() {
        let rows = ROWS.iter().filter(|row| row.0 == name);
        let cells = rows.map(|&(_, form, workloads)| measure(Defect { name, form }, workloads, &mut missed));
        table += &format!("| {what} | {} | [{source}]({address}) |\n", Vec::from_iter(cells).join("; "));
    }
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/defects.md");
    let page = std::fs::read_to_string(path).expect("the page exists");
    let (text, stored) = page.split_at(page.find("| defect |").expect("the page ends with the table"));
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, format!("{text}{table}")).expect("the page is writable");
    } else {
        assert!(
            stored == table,
            "run `UPDATE=1 cargo test --profile thorough --workspace --test defects -- --ignored`; the table is now\n{table}"
        );
    }
    assert!(missed.is_empty(), "{missed:#?}");
}

#[test]
fn the_correct_store_is_always_valid() {
    let seeds = sample::seeds(1, 5);
    let only = std::env::var("ELENCHUS_WORKLOAD").ok();
    for workload in only.as_deref().map_or(workloads(), |name| [name].into()) {
        by_addresses(|nodes| {
            for seed in seeds.start + 1..=seeds.end {
                let verdicts = verdicts(workload, nodes, seed, None);
                let whys: Vec<&str> = verdicts.iter().map(|verdict| verdict.why.as_str()).collect();
                assert_eq!(
                    Verdict::merge(&verdicts),
                    Validity::Valid,
                    "{workload} × {nodes}, seed {seed}: {whys:?}"
                );
            }
        });
    }
}
