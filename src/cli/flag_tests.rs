//! Every command uses or refuses each flag that it accepts.
//!
//! A command's own flags are private fields, and the compiler rejects one that is never read. It cannot do that for the
//! flags of a campaign, which several commands share.

use super::*;
use crate::plan::store_plan;
use clap::Arg;

/// A flag gets the first of these that it can parse, unless it lists its values. None is a default.
const VALUES: [&str; 14] = [
    "7",
    "7%",
    "7s",
    "7KiB",
    "2,4",
    "pause",
    "proxy",
    "sequential",
    "read-committed",
    "stale-read",
    "progress",
    "posix",
    "127.0.0.1:7",
    "cluster.env.A='b'",
];

/// The commands that pass all of them to the planner, and those that refuse some.
const PLANNING: [&str; 6] = ["test", "up", "campaign", "hunt", "plan", "doctor"];
const REFUSING: [&str; 2] = ["replay", "diagram"];

fn parse<A: Args>(words: &[&str]) -> Option<A> {
    let command = A::augment_args(clap::Command::new("elenchus").no_binary_name(true));
    A::from_arg_matches(&command.try_get_matches_from(words).ok()?).ok()
}

/// The ways to give a flag, of which at least one differs from its default.
fn samples(flag: &Arg) -> Vec<String> {
    let name = format!("--{}", flag.get_long().expect("it is a flag"));
    if !flag.get_action().takes_values() {
        return vec![name];
    }
    let listed = flag.get_possible_values();
    if !listed.is_empty() {
        return listed.iter().map(|value| format!("{name}={}", value.get_name())).collect();
    }
    let mut words = VALUES.iter().map(|value| format!("{name}={value}"));
    vec![
        words
            .find(|word| parse::<PlanArgs>(&[word]).is_some())
            .unwrap_or_else(|| panic!("add a value for {name}")),
    ]
}

#[test]
fn every_flag_of_a_campaign_is_used_or_refused() {
    let registry = Registry::builtin();
    for command in command(&registry).get_subcommands() {
        let has_them = command.get_arguments().any(|flag| flag.get_long() == Some("require-recovery"));
        let name = command.get_name();
        assert_eq!(has_them, PLANNING.contains(&name) || REFUSING.contains(&name), "add {name} to this test");
    }
    let trials = |words: &[&str]| {
        let args: PlanArgs = parse(words)?;
        let mut trials = args.setup(&registry, Reach::ThisMachine).ok()?.plan(1).ok()?.trials;
        trials.iter_mut().for_each(|trial| trial.again.clear());
        Some(trials)
    };
    let plan = |words: &[&str]| serde_json::json!(trials(words));
    let stored = tempfile::tempdir().unwrap();
    store_plan(&trials(&["--sim"]).unwrap()[0], stored.path()).unwrap();
    let stored = stored.path().join("plan.json");
    let described = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/http-store/campaign.toml");
    let bases = ["--sim", "--system=bundled", "--system=memory", described].map(|base| (base, plan(&[base])));
    let shared = PlanArgs::augment_args(clap::Command::new("elenchus"));
    for samples in shared.get_arguments().filter(|flag| !flag.is_positional()).map(samples) {
        let flag = samples[0].as_str();
        for (base, without) in &bases {
            assert!(samples.iter().any(|flag| plan(&[base, flag]) != *without), "{base} ignores {flag}");
        }
        if flag != "--sim" {
            let args = parse(&[stored.to_str().unwrap(), flag]).unwrap();
            assert_eq!(replay::run(&args, &registry), Err(Exit::Usage), "replay ignores {flag}");
        }
        if !diagram::USED.contains(&flag.split('=').next().unwrap()) {
            assert_eq!(
                diagram::run(&parse(&[flag]).unwrap(), &registry),
                Err(Exit::Usage),
                "diagram ignores {flag}"
            );
        }
    }
}
