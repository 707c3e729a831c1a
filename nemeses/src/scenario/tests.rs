//! Scenarios against a model of three nodes, which replaces a killed leader after 400 ms.

use super::*;
use crate::FaultSchedule;
use crate::schedule::FaultStep;
use elenchus_core::fault::{Cut, FaultAction, FaultId, PacketFault, Proof, Shape, Target};
use elenchus_core::generator::{Context, Event, What};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::{Process, Slot};
use elenchus_core::random::Seed;
use elenchus_core::time::Time;
use elenchus_core::world::Note;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

const FAILOVER_MS: u64 = 400;
const CATCH_UP_MS: u64 = 700;

fn interval(text: &str) -> Interval {
    text.parse().unwrap()
}

fn inject(kind: &str, node: &str, lasts: Option<&str>) -> Step {
    let fault = serde_json::from_value(json!({ kind: { "nodes": { "nodes": [node] } } })).unwrap();
    Step::Inject { one_of: vec![FaultTemplate::new(fault, None)], lasts: lasts.map(interval) }
}

fn wait(event: Awaited) -> Step {
    Step::Wait { event, timeout: Some(interval("2s")) }
}

fn heal(kind: &str, after: Option<&str>) -> Step {
    Step::Heal { kind: Some(kind.into()), after: after.map(interval) }
}

/// Runs a scenario for so long, in steps of 10 ms, and returns what happened as `1200 kill n1`. Pauses fail.
fn play(steps: Vec<Step>, repeat: usize, until_ms: u64) -> Vec<String> {
    play_with(steps, repeat, until_ms, |schedule| schedule)
}

/// The same with further settings. A node answers its client from `CATCH_UP_MS` after its restart.
fn play_with(
    steps: Vec<Step>,
    repeat: usize,
    until_ms: u64,
    configure: fn(FaultSchedule) -> FaultSchedule,
) -> Vec<String> {
    let nodes = NodeId::numbered(3);
    let mut plan = ScenarioPlan::new(Span(Duration::from_secs(1)));
    plan.scenarios.push(Scenario::new("test", steps, repeat));
    let schedule = FaultSchedule::of(Vec::new(), Duration::from_millis(until_ms)).with_scenarios(
        plan,
        &nodes,
        Duration::ZERO,
        Seed(1),
    );
    let (mut lines, mut down) = (Vec::new(), BTreeMap::<FaultId, NodeId>::new());
    let (mut leader, mut election) = (None, 0);
    let mut schedule = configure(schedule.with_client_nodes(nodes.clone()));
    let mut answers_from = [0; 3];
    for ms in (0..=until_ms).step_by(10) {
        let time = Time(ms * 1_000_000);
        if leader.is_none() && ms >= election {
            leader = nodes.iter().find(|node| !down.values().any(|it| it == *node)).cloned();
            let fields = leader.iter().map(|node| ("node", node.to_string())).collect();
            schedule.noted(&Note { f: "leader", fields }, time);
        }
        if leader.is_some() {
            schedule.acknowledged_write(time);
        }
        for (slot, node) in (0..).zip(&nodes) {
            if down.values().any(|it| it == node) {
                answers_from[slot as usize] = ms + CATCH_UP_MS;
            } else if ms >= answers_from[slot as usize] {
                for what in [What::Invoked(()), What::Done((), Outcome::Ok(()))] {
                    schedule.update(&Event { time, slot: Slot(slot), process: Process(slot), what });
                }
            }
        }
        loop {
            let proof = Ok(Proof { nodes: Vec::new(), links: Vec::new(), hit: true, text: String::new() });
            let what: What<(), ()> = match schedule.step(time) {
                FaultStep::Inject(id, fault) => {
                    let node = targets::named(&fault).next().unwrap().clone();
                    let delay = match fault.mode() {
                        Some(PacketFault::Delay { ms, .. }) => format!(" {ms}"),
                        _ => String::new(),
                    };
                    lines.push(format!("{ms} {} {node}{delay}", fault.name()));
                    down.insert(id, node.clone());
                    if fault.name() == "kill" && leader == Some(node) {
                        (leader, election) = (None, ms + FAILOVER_MS);
                    }
                    What::Injected(id, if fault.name() == "pause" { Err("denied".into()) } else { proof })
                }
                FaultStep::Heal(id) => {
                    lines.push(format!("{ms} heal {}", down.remove(&id).unwrap()));
                    What::Healed(id, proof)
                }
                FaultStep::Note(note) => {
                    let fields = note.fields[1..].iter().map(|(_, value)| value.as_str());
                    lines.push(format!("{ms} {}", fields.collect::<Vec<_>>().join(" ")));
                    continue;
                }
                FaultStep::Wait(_) | FaultStep::Done => break,
            };
            schedule.update(&Event { time, slot: Context::NEMESIS, process: Process::NEMESIS, what });
        }
    }
    assert_eq!(schedule.step(Time(until_ms * 1_000_000)), FaultStep::Done);
    assert!(down.is_empty(), "{lines:?}");
    lines
}

#[test]
fn the_new_leader_of_one_round_is_the_leader_of_the_next() {
    let steps = vec![inject("kill", "leader", None), wait(Awaited::NewLeader), heal("kill", None)];
    let lines = play(steps, 2, 1_000);
    assert_eq!(
        lines,
        ["0 begin 1000", "0 kill n1", "400 heal n1", "400 kill n2", "800 heal n2", "800 end 0,1"]
    );
}

#[test]
fn later_scenarios_are_timed_by_the_observed_failover() {
    let steps = vec![inject("kill", "leader", None), wait(Awaited::NewLeader), heal("kill", Some("2x"))];
    let lines = play(steps, 1, 4_000);
    let at = |line: usize| lines[line].split(' ').next().unwrap().parse::<u64>().unwrap();
    assert_eq!(lines[..4], ["0 begin 1000", "0 kill n1", "2000 heal n1", "2000 end 0"]);
    assert!(lines[4].ends_with("begin 400") && lines[5].ends_with("kill n2"), "{lines:?}");
    assert_eq!(at(6) - at(5), 2 * FAILOVER_MS, "{lines:?}");
}

#[test]
fn a_step_waits_for_its_writes() {
    let lines = play(vec![inject("kill", "n3", None), wait(Awaited::Writes(5))], 1, 100);
    assert_eq!(lines, ["0 begin 1000", "0 kill n3", "50 heal n3", "50 end 0"]);
}

#[test]
fn a_step_that_misses_ends_the_scenario_and_heals_its_faults() {
    let rest = || inject("kill", "n2", None);
    let lines = play(vec![inject("kill", "n3", None), wait(Awaited::NewLeader), rest()], 1, 2_100);
    assert_eq!(lines[2..], ["2000 heal n3", "2000 end 0 step 2: no other node became the leader in time"]);
    let lines = play(vec![inject("pause", "n3", Some("1s")), rest()], 1, 100);
    assert_eq!(lines[2..], ["0 heal n3", "0 end 0 step 1: the injection failed: denied"]);
    let lines = play(vec![inject("kill", "n3", Some("1s")), rest()], 2, 500);
    assert_eq!(lines[2..], ["500 end 0 step 1 of round 1: the trial ended", "500 heal n3"]);
}

#[test]
fn placeholders_become_nodes() {
    let targets = Targets::example(&NodeId::numbered(4));
    let bind = |fault| targets.bind(&serde_json::from_value(fault).unwrap());
    let killed = bind(json!({ "kill": { "nodes": { "nodes": ["other-follower", "leader", "n1"] } } }));
    assert_eq!(killed.nodes(), Some(&Target::Nodes(["n1", "n3"].map(NodeId::new).to_vec())));
    let links = json!([{ "from": "follower", "to": OTHERS }, { "from": OTHERS, "to": "follower" }]);
    let isolated = bind(json!({ "partition": { "shape": "halves", "cut": { "links": links } } }));
    let FaultAction::Partition { shape: Shape::One, cut: Cut::Links(links), .. } = isolated.action else {
        panic!()
    };
    let has_n2_once =
        |link: &elenchus_core::fault::Link| (link.from.as_str() == "n2") != (link.to.as_str() == "n2");
    assert!(links.len() == 6 && links.iter().all(has_n2_once), "{links:?}");
}

#[test]
fn intervals_are_times_failovers_or_ranges() {
    for (text, longest_ms) in [("300ms", 300), ("1.5x", 3_000), ("0x..0.02x", 40), ("100ms..1x", 2_000)] {
        assert_eq!(String::from(interval(text)), text);
        assert_eq!(interval(text).longest(Duration::from_secs(2)).as_millis(), longest_ms);
    }
    for text in ["", "2", "x", "-1x", "NaNx", "1e9x", "1x..", "1x..2x..3x"] {
        assert!(text.parse::<Interval>().is_err(), "{text}");
    }
}

#[test]
fn a_growing_delay_is_never_interrupted() {
    let fault = json!({ "packets": { "nodes": { "nodes": ["n2"] }, "trouble": { "delay": { "ms": 1, "jitter_ms": 0 } } } });
    let fault = FaultTemplate::new(serde_json::from_value(fault).unwrap(), Some(interval("1600ms")));
    let one_of = vec![FaultTemplate { ramp: Some(interval("1500ms")), ..fault }];
    let lines = play(vec![Step::Inject { one_of, lasts: Some(interval("1s")) }], 1, 3_000);
    assert_eq!(lines[1..5], ["0 packets n2 100", "100 packets n2 200", "200 heal n2", "200 packets n2 300"]);
    assert_eq!(lines[30..33], ["1500 packets n2 1600", "2500 heal n2", "2500 heal n2"]);
    assert_eq!(lines[33], "2500 end 15");
}

#[test]
fn a_node_has_rejoined_when_it_answers_again() {
    let rejoin =
        |timeout| Step::Wait { event: Awaited::Rejoin(NodeId::new("n3")), timeout: Some(interval(timeout)) };
    let steps = |timeout| vec![inject("kill", "n3", Some("500ms")), rejoin(timeout)];
    assert_eq!(play(steps("1s"), 1, 3_000)[3], "1200 end 0");
    assert_eq!(play(steps("500ms"), 1, 3_000)[3], "1000 end 0 step 2: n3 did not rejoin in time");
    // Answers that go on while it is down come from another node.
    let redirected = |schedule: FaultSchedule| schedule.with_client_nodes(vec![NodeId::new("n3")]);
    assert_eq!(play_with(steps("1s"), 1, 3_000, redirected)[3], "2500 end 0");
}

#[test]
fn writes_are_awaited_for_as_long_as_they_arrive() {
    let many = Step::Wait { event: Awaited::Writes(2_000), timeout: None };
    assert_eq!(play(vec![inject("kill", "n3", None), many], 1, 21_000)[3], "20000 end 0");
}

#[test]
fn after_the_soft_limit_a_scenario_runs_until_it_hits_or_has_missed_three_times() {
    let runs = |kind, lasts| {
        let soft = |schedule: FaultSchedule| schedule.with_soft_limit(Some(Duration::from_millis(100)));
        let lines = play_with(vec![inject(kind, "n3", Some(lasts))], 1, 60_000, soft);
        lines.iter().filter(|line| line.contains("begin")).count()
    };
    assert_eq!(runs("kill", "2s"), 1);
    assert_eq!(runs("pause", "2s"), 3);
    // No operation meets this fault.
    assert_eq!(runs("kill", "0x"), 3);
}

#[test]
fn with_a_soft_limit_faults_wait_for_a_node_that_is_still_joining() {
    let with_absent_node = |schedule: FaultSchedule| {
        schedule.with_soft_limit(Some(Duration::from_secs(1))).with_client_nodes(NodeId::numbered(4))
    };
    assert_eq!(
        play_with(vec![inject("kill", "n3", Some("1s"))], 1, 60_000, with_absent_node)[1],
        "5000 kill n3"
    );
}

#[test]
fn without_a_leader_probe_a_scenario_that_has_missed_gets_another_follower() {
    use super::player::{Cue, Player};
    let mut plan = ScenarioPlan::new(Span(Duration::from_secs(1)));
    plan.scenarios.push(Scenario::new("test", vec![inject("pause", "follower", Some("1s"))], 1));
    let mut player = Player::new(plan, &NodeId::numbered(2), Duration::ZERO, Seed(1));
    let mut followers = Vec::new();
    for second in 0..100 {
        let now = Time::from(Duration::from_secs(second));
        let id = FaultId(second as u32);
        let running = match player.step(now, (Time::ZERO, Duration::from_secs(900).into()), id) {
            Cue::Inject(fault) => {
                followers.extend(targets::named(&fault).cloned());
                player.running().unwrap()
            }
            _ => continue,
        };
        running.injected(id, now, Some(&"denied".into()));
        running.ended(id, true, false);
    }
    assert!(followers.len() > 6 && followers.windows(2).all(|pair| pair[0] != pair[1]), "{followers:?}");
}
