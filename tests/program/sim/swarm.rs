//! Swarm testing and message faults.

use super::Folder;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn plan(path: &Path) -> Value {
    serde_json::from_str(&read(path)).unwrap()
}

#[test]
fn a_series_starts_small_and_each_trial_has_its_own_faults() {
    let folder = Folder::new("swarm");
    let (code, said) =
        folder.run("campaign --sim --swarm --nemesis all --rate 10 --seed 2 --count 11 --keep all");
    assert_eq!(code, Some(0), "{said}");
    let campaign = folder.0.join("store/register/campaign-2");
    let trials = std::fs::read_dir(&campaign).unwrap().map(|entry| entry.unwrap().path());
    let trials: BTreeSet<_> = trials.filter(|path| path.is_dir()).collect();
    let plans: Vec<Value> = trials.iter().map(|trial| plan(&trial.join("plan.json"))).collect();
    let nodes: Vec<usize> = plans.iter().map(|plan| plan["nodes"].as_array().unwrap().len()).collect();
    assert_eq!(nodes, [3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5]);
    assert!(plans.iter().all(|plan| plan["rate"] == 10.0), "a flag applies to every trial");
    let subsets: BTreeSet<String> = plans.iter().map(|plan| plan["nemesis"].to_string()).collect();
    assert!(subsets.len() > 5, "{subsets:?}");
    let histories: String = trials.iter().map(|trial| read(&trial.join("history.jsonl"))).collect();
    for effect in ["is dropped", "arrives late", "arrives again", "loses power", "isolated for"] {
        assert!(histories.contains(effect), "no message fault says `{effect}`");
    }

    let last = trials.last().unwrap();
    let (code, said) = folder.run(&format!("replay {}", last.display()));
    assert!(code == Some(0) && said.contains("identical"), "{said}");
    folder.run(plans[10]["again"].as_str().unwrap().trim_start_matches("elenchus "));
    assert_eq!(read(&folder.0.join("store/latest/history.jsonl")), read(&last.join("history.jsonl")));
}

#[test]
fn a_late_message_is_in_the_story_of_a_broken_promise() {
    let folder = Folder::new("swarm-story");
    let trial =
        "--protocol zab --bug zab-ignores-promise --workload bank --nodes 3 --rate 100 --time-limit 10s";
    let (code, said) = folder
        .run(&format!("test --sim --vary --swarm --nemesis all,scenarios {trial} --seed 556706042649344"));
    assert_eq!(code, Some(1), "{said}");
    let (code, said) = folder.run("shrink store/latest --runs 300 --jobs 1 --time 600s --out small");
    assert_eq!(code, Some(0), "{said}");
    let story = read(&folder.0.join("small/story.txt"));
    assert!(story.contains("the Propose that") && story.contains("contradicts"), "{story}");
    assert_eq!(folder.run("replay small/shrunk.json").0, Some(1));
}
