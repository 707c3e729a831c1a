//! A campaign's results count only for what was run.

use crate::cluster::Outside;
use crate::common::live::{signal, turn};
use crate::common::{Store, is_here, program_command};
use crate::external;
use nix::sys::signal::Signal;
use std::fs;
use std::process::Stdio;

const CAMPAIGN: &str = "name = 'c'\nsystem = 'memory'\nrate = 200\ntime-limit = '200ms'\nseed = 1\n\
                        [[checker]]\nname = 'mine'\ncommand = ['sh', 'check.sh']";
const VALID: &str = r#"echo '{"verdict":"valid","reason":"fine"}'"#;

/// Writes a campaign whose checker reads its verdict from a second script.
fn write(store: &Store, directory: &str, verdict: &str) {
    let directory = store.0.join(directory);
    fs::create_dir_all(directory.join("lib")).unwrap();
    for (name, text) in
        [("c.toml", CAMPAIGN), ("check.sh", ". \"$PWD/lib/verdict.sh\""), ("lib/verdict.sh", verdict)]
    {
        fs::write(directory.join(name), text).unwrap();
    }
}

#[track_caller]
fn expect(store: &Store, command: &str, code: i32, words: &str) {
    let (exit, said) = store.run(command);
    assert!(exit == Some(code) && said.contains(words), "{command}: {exit:?}\n{said}");
}

#[test]
fn an_edited_campaign_runs_afresh_beside_the_old_results() {
    let (_turn, store) = (turn(), Store::new("resume-edited"));
    let command = "campaign c.toml --count 1";
    write(&store, ".", VALID);
    expect(&store, command, 0, "1 trial, 1 at a time");
    expect(&store, command, 0, "1 already done");
    write(&store, ".", &VALID.replace("valid", "invalid"));
    expect(&store, command, 1, "it differs in verdict.sh");
    expect(&store, "merge store/c/campaign-1.2", 1, "1 of 1");
    write(&store, ".", VALID);
    expect(&store, command, 0, "1 already done");
    fs::write(store.0.join("c.toml"), CAMPAIGN.replace("['sh', ", "['sh', '-e', ")).unwrap();
    expect(&store, command, 0, "campaign-1.3");
}

#[test]
fn shards_of_other_directories_are_merged_and_those_of_other_campaigns_are_not() {
    let (_turn, store) = (turn(), Store::new("resume-shards"));
    for (directory, verdict, shard) in
        [("a", VALID, 1), ("b/deeper", VALID, 2), ("c", &format!("{VALID};"), 2)]
    {
        write(&store, directory, verdict);
        expect(
            &store,
            &format!("campaign {directory}/c.toml --count 2 --shard {shard}/2 --store {directory}/s"),
            0,
            "",
        );
    }
    expect(&store, "merge a/s b/deeper/s", 0, "2 of 2");
    expect(&store, "merge a/s c/s", 254, "it differs in verdict.sh");

    let simulated = "campaign --sim --seed 1 --count 1 --time-limit 1s --rate 20 --nemeses none --nemeses";
    store.run(&format!("{simulated} kill --shard 1/2"));
    store.run(&format!("{simulated} pause --shard 2/2"));
    expect(&store, "merge store", 254, "it differs in the plan");
}

#[test]
fn a_broken_trial_is_retried_and_the_notes_in_it_stay() {
    let (_turn, store) = (turn(), Store::new("resume-broken"));
    let command = "campaign c.toml --count 1 --keep all";
    write(&store, ".", VALID);
    expect(&store, command, 0, "");
    let campaign = store.0.join("store/c/campaign-1");
    let results = fs::read_to_string(campaign.join("results.jsonl")).unwrap();
    fs::write(campaign.join("results.jsonl"), results.replace("\"valid\"", "\"broken\"")).unwrap();
    fs::write(campaign.join("00000-register-1/notes"), "mine").unwrap();
    expect(&store, "merge store", 255, "");
    expect(&store, command, 0, "1 trial, 1 at a time");
    expect(&store, "merge store", 0, "1 of 1");
    assert!(campaign.join("00000-register-1.1/notes").exists());
}

#[test]
fn a_killed_trial_is_healed_first_and_an_external_cluster_is_tested_again() {
    if !is_here("python3") {
        return;
    }
    let (_turn, store, outside) = (turn(), Store::new("resume-killed"), Outside::start());
    let schedule = external::schedule("10m", &[("0s", "9m", "kill = { nodes = 'n1' }")]);
    external::write(&store, outside.1, &schedule, external::CONTROL);
    let command = "campaign campaign.toml --name c --seed 1 --count 1";
    let mut killed = program_command();
    killed.args(command.split(' ')).current_dir(&store.0).stdout(Stdio::null()).stderr(Stdio::null());
    let mut killed = killed.spawn().unwrap();
    external::wait_until("n1 is killed", || external::state(&store) == ["down.n1"]);
    let children = fs::read_to_string(format!("/proc/{0}/task/{0}/children", killed.id())).unwrap();
    signal(killed.id(), Signal::SIGSTOP);
    children.split_whitespace().for_each(|child| signal(child.parse().unwrap(), Signal::SIGKILL));
    killed.kill().and_then(|()| killed.wait()).unwrap();
    let trial = store.0.join("store/c/campaign-1/00000-register-1");
    external::wait_until("the trial has ended", || {
        crate::common::processes_naming(&trial.to_string_lossy()).is_empty()
    });
    assert_eq!(external::state(&store), ["down.n1"]);

    external::write(&store, outside.1, "time-limit = '500ms'\nnemesis = 'none'", external::CONTROL);
    let command = format!("{command} --fail-on invalid");
    expect(&store, &command, 0, "ran: start n1");
    assert_eq!(external::state(&store), [""; 0]);
    expect(&store, &command, 0, "is finished, but the system may have changed");
}

#[test]
fn a_finished_shard_of_your_own_program_runs_again_unless_it_is_resumed() {
    if !is_here("redis-server") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("resume-shard"));
    let campaign = "system = 'redis'\nnemesis = 'none'\ntime-limit = '500ms'\nseed = 1";
    fs::write(store.0.join("c.toml"), campaign).unwrap();
    let command = "campaign c.toml --count 2 --shard 1/2";
    expect(&store, command, 0, "1 at a time");
    expect(&store, &format!("{command} --resume"), 0, "1 already done");
    expect(&store, command, 0, "is finished, but the system may have changed");
}
