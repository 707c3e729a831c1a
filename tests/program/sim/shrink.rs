//! Shrinks known bugs, and compares the results with minimal scripts made by hand.

use super::Folder;
use crate::common::live::{alone, turn};
use crate::common::sample::size;
use crate::common::verdicts::Verdicts;
use elenchus::check::verdicts;
use elenchus::plan::TrialSpec;
use elenchus::plan::script::{Script, ViolationKind};
use elenchus::registry::Registry;
use elenchus::reproduce::shrink::ScriptedRun;
use std::path::PathBuf;

/// A bug, a seed that shows it, and the size of the smallest known script.
struct Minimum {
    bug: &'static str,
    seed: u64,
    faults: usize,
    operations: usize,
    nodes: usize,
}

fn found(folder: &Folder, bug: &str, seed: u64) -> PathBuf {
    let words = format!("test --sim --bug {bug} --nemesis all --time-limit 30s --rate 100 --seed {seed}");
    let (code, said) = folder.run(&words);
    assert_eq!(code, Some(1), "{bug} is not found by {words}: {said}");
    folder.0.join("store/latest").canonicalize().unwrap()
}

/// Checks that the result has at most twice the minimal size, that `replay` shows the violation, and that it
/// needs the bug.
fn is_shrunk(minimum: &Minimum) {
    let Minimum { bug, seed, faults, operations, nodes } = *minimum;
    let folder = Folder::new(&format!("shrink-{bug}"));
    let trial = found(&folder, bug, seed);
    let (code, said) = folder.run(&format!("shrink {} --time 300s", trial.display()));
    assert_eq!(code, Some(0), "{bug}: {said}");
    let path = trial.join("shrunk/shrunk.json");
    let plan: TrialSpec = elenchus::store::read_json(&path).unwrap();
    let script = plan.script.as_ref().unwrap();
    let size = script.size(plan.nodes.len());
    let least = faults + operations + nodes;
    assert!(size <= 2 * least, "{bug}: {size} is more than twice {least}: {said}");
    let (code, said) = folder.run(&format!("replay {}", path.display()));
    assert_eq!(code, Some(1), "{bug}: {said}");
    let (code, said) = folder.run(&format!("replay {}", trial.join("shrunk").display()));
    assert!(code == Some(1) && said.contains("identical"), "{bug}: {said}");
    let fixed = folder.0.join("fixed.json");
    let text = without_bugs(plan.clone());
    std::fs::write(&fixed, text).unwrap();
    let (code, said) = folder.run(&format!("replay {}", fixed.display()));
    // Without the bug a client may get no answer, which is `unknown` and not valid.
    let is_gone = code == Some(0) || (code == Some(2) && operations > 0);
    assert!(is_gone, "{bug}, fixed: {said}");
    let story = std::fs::read_to_string(trial.join("shrunk/story.txt")).unwrap();
    assert!(story.contains("<-- contradicts"), "{bug}: {story}");
    let page = std::fs::read_to_string(trial.join("shrunk/report/index.html")).unwrap();
    assert!(page.contains("Causes of the violation"), "{bug}");
}

#[test]
fn a_script_repeats_its_trial() {
    let folder = Folder::new("script");
    // In the third trial operators wait for answers, and some faults are not injected in time.
    let trials = [
        ("--workload register --rate 50 --time-limit 20s --seed 4", 0),
        ("--workload bank --rate 50 --time-limit 20s --seed 4", 0),
        ("--bug vote-twice --priorities 3 --time-limit 20s --seed 3", 0),
        ("--bug forget-term --vary --time-limit 20s --seed 5", 1),
        // A node is killed in the middle of a step, which has more trace lines in a script.
        (
            "--bug membership-before-commit --vary --workload set --nodes 4 --rate 150 --time-limit 60s --seed 67",
            0,
        ),
    ];
    for (flags, expected) in trials.iter().take(size(3, trials.len())).step_by(size(2, 1)) {
        let (code, said) = folder.run(&format!("test --sim --nemesis all {flags}"));
        assert_eq!(code, Some(*expected), "{said}");
        let trial = folder.0.join("store/latest").canonicalize().unwrap();
        let mut plan = verdicts::plan(&trial).unwrap();
        let history = std::fs::read(trial.join("history.jsonl")).unwrap();
        let recording = elenchus_core::format::jsonl::read(&history).unwrap();
        let violation = ViolationKind { checker: "linearizability".into(), class: "none".into() };
        plan.script = Some(Script::recorded(&plan, &recording.history, violation).unwrap());
        let again = ScriptedRun::complete(&Registry::builtin(), &plan).unwrap().rehearsal.history;
        // Events of the nemesis differ: faults that failed, and targets that were chosen late.
        let clients = |bytes: &[u8]| -> Vec<String> {
            let text = String::from_utf8_lossy(bytes).into_owned();
            let is_client = |line: &&str| line.contains("\"type\"") && !line.contains("\"nemesis\"");
            let without_index = |line: &str| line.split_once(',').map(|(_, rest)| rest.to_owned());
            text.lines().filter(is_client).filter_map(without_index).collect()
        };
        let (then, now) = (clients(&history), clients(&again));
        assert!(then.len() > 1_000, "{} events", then.len());
        let differs = then.iter().zip(&now).position(|(then, now)| then != now);
        assert_eq!(differs.map(|at| (&then[at], &now[at])), None);
        assert_eq!(then.len(), now.len());
    }
}

#[test]
fn the_result_of_shrinking_depends_on_the_bug() {
    // An element that is added twice is in the set twice, even without the bug.
    let folder = Folder::new("own-fault");
    let flags = "--vary --workload set --rate 150 --time-limit 20s --nemesis all --bug session-expires-early --seed 1";
    let (code, said) = folder.run(&format!("test --sim {flags}"));
    assert_eq!(code, Some(1), "{said}");
    let (code, said) = folder.run(size("shrink store/latest --runs 30", "shrink store/latest --time 20s"));
    assert_eq!(code, Some(0), "{said}");
    let shrunk = folder.0.join("store/latest/shrunk/shrunk.json");
    let plan: TrialSpec = elenchus::store::read_json(&shrunk).unwrap();
    let text = without_bugs(plan);
    std::fs::write(folder.0.join("mended.json"), text).unwrap();
    let (code, said) = folder.run("replay mended.json");
    assert!(code == Some(0) || code == Some(2), "{said}");
}

#[test]
fn shrinking_ends_at_its_time_limit() {
    let folder = Folder::new("overdue");
    let (code, said) =
        folder.run("test --sim --bug follower-read --workload register --time-limit 3s --rate 100 --seed 1");
    assert_eq!(code, Some(1), "{said}");
    let (code, said) = folder.run("shrink store/latest --time 1ms");
    assert!(code == Some(255) && said.contains("use a longer --budget"), "{code:?} {said}");
}

#[test]
fn files_that_are_no_script_and_valid_trials_are_refused() {
    let folder = Folder::new("no-script");
    for (text, what) in [("{", "EOF"), ("{}", "missing field"), ("[]", "invalid")] {
        std::fs::write(folder.0.join("bad.json"), text).unwrap();
        let (code, said) = folder.run("replay bad.json");
        assert!(code == Some(254) && said.contains("bad.json") && said.contains(what), "{said}");
    }
    let (code, said) = folder.run("test --sim --time-limit 2s --seed 1");
    assert_eq!(code, Some(0), "{said}");
    let (code, said) = folder.run("shrink store/latest");
    assert!(code == Some(254) && said.contains("nothing to shrink"), "{said}");
    let (code, said) = folder.run("shrink store/latest/history.jsonl");
    assert!(code == Some(254) && said.contains("history.jsonl"), "{said}");
    let plan = folder.0.join("store/latest/plan.json");
    let (code, said) = folder.run(&format!("replay {}", plan.display()));
    assert!(code == Some(0) && said.contains("identical"), "a plan is replayed as its folder is: {said}");
}

/// The smallest known scripts, each with its explanation. The seed is the first one that shows the bug.
const MINIMA: [Minimum; 10] = [
    // The leader counts itself as enough for its own first entry.
    Minimum { bug: "commit-minority", seed: 1, faults: 0, operations: 0, nodes: 3 },
    // A node that has voted is killed and restarted.
    Minimum { bug: "forget-vote", seed: 1, faults: 1, operations: 0, nodes: 3 },
    // A write, and a read from a follower that does not have it yet.
    Minimum { bug: "follower-read", seed: 1, faults: 0, operations: 2, nodes: 3 },
    // The leader is cut off; then a write to the others and a read from the old leader.
    Minimum { bug: "stale-read", seed: 4, faults: 1, operations: 2, nodes: 3 },
    // A write that is acknowledged too early, and a read before it is applied.
    Minimum { bug: "ack-before-commit", seed: 1, faults: 0, operations: 2, nodes: 3 },
    // A follower acknowledges the leader's first entry.
    Minimum { bug: "ack-before-sync", seed: 1, faults: 0, operations: 0, nodes: 3 },
    // A write, and two operations that change its value.
    Minimum { bug: "cas-decided-at-propose", seed: 2, faults: 0, operations: 3, nodes: 3 },
    // A write to a leader that is cut off before it can answer anything but that it is no longer leader, and
    // a read.
    Minimum { bug: "doubt-as-failure", seed: 6, faults: 1, operations: 2, nodes: 3 },
    // Two nodes become candidates at the same time.
    Minimum { bug: "vote-twice", seed: 6, faults: 0, operations: 0, nodes: 3 },
    // A leader that is cut off appends a write; it returns when the log of the next leader is longer.
    Minimum { bug: "append-skips-prev-check", seed: 1, faults: 1, operations: 1, nodes: 3 },
];

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_three_bugs_shrink_to_at_most_twice_the_minimum() {
    let _turn = turn();
    MINIMA[..3].iter().for_each(is_shrunk);
}

/// `cargo test --test program -- --ignored seven`: several minutes.
#[test]
#[ignore = "takes minutes"]
fn seven_more_bugs_shrink_to_at_most_twice_the_minimum() {
    // The longest case needs all cores to get far enough within its time limit.
    let _turn = alone();
    MINIMA[3..].iter().for_each(is_shrunk);
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_missing_recovery_is_shrunk_to_a_script_that_needs_the_bug() {
    let (_turn, folder) = (turn(), Folder::new("no-recovery"));
    // Lost messages leave a gap just before the leader crashes.
    let loss = "{ at = '1s', for = '1200ms', fault.packets = { nodes = 'all', mode.loss = '40%' } }";
    let kill = "{ at = '2s', for = '2s', fault.kill.nodes = 'primaries' }";
    std::fs::write(folder.0.join("c.toml"), format!("schedule = [{loss}, {kill}]")).unwrap();
    let trial =
        "--protocol multi-paxos --bug leave-gaps -w bank --nodes 4 --rate 300 --time-limit 6s --seed 3";
    let checks = "--require-recovery --require-progress";
    let (code, said) = folder.run(&format!("test c.toml --sim --nemesis none {checks} {trial}"));
    assert_eq!(code, Some(1), "{said}");
    Verdicts::of(&folder.0.join("store/latest")).expect("recovery", "invalid");
    let (code, said) = folder.run("shrink store/latest --runs 10 --out small");
    assert_eq!(code, Some(0), "{said}");
    assert_eq!(folder.run("replay small/shrunk.json").0, Some(1));
    let script = std::fs::read_to_string(folder.0.join("small/shrunk.json")).unwrap();
    std::fs::write(folder.0.join("mended.json"), script.replace("\"leave-gaps\"", "")).unwrap();
    assert_eq!(folder.run("replay mended.json").0, Some(0));
}

/// The text of the same plan for a correct cluster.
fn without_bugs(mut plan: TrialSpec) -> String {
    plan.bugs.clear();
    serde_json::to_string(&plan).unwrap()
}
