//! `ELENCHUS_LOG`.

use crate::cluster::Outside;
use crate::common::{Store, expect_code, is_here, program_command, text};
use crate::external::{schedule, write};
use std::process::Output;

fn run(store: &Store, level: &str, words: &str) -> Output {
    let mut command = program_command();
    command.args(words.split(' ')).current_dir(&store.0);
    command.env("ELENCHUS_LOG", level).env("PASSWORD", "swordfish-1").output().expect("the program starts")
}

#[test]
fn the_log_has_the_steps_of_a_trial_but_not_its_secrets() {
    if !is_here("python3") {
        return;
    }
    let store = Store::new("logging");
    let outside = Outside::start();
    let control = "[cluster.control]\nenv = { TOKEN = { env = 'PASSWORD' } }\n\
        pause = 'echo $TOKEN swordfish-2 >&2; exit 7'\nresume = 'echo $TOKEN'\nproof.pause = 'false'";
    write(&store, outside.1, &schedule("1s", &[("0s", "100ms", "pause = { nodes = 'n2' }")]), control);
    let output = run(&store, "trace", "test campaign.toml --seed 7 --json");
    expect_code(&output, 2);
    serde_json::from_slice::<serde_json::Value>(&output.stdout).expect("standard output has only the result");
    let log = text(&output.stderr);
    for step in
        ["[seed 7]", "connecting to n1", "injecting pause", "not injected", "healing all", "faults: Unknown"]
    {
        assert!(log.contains(step), "`{step}` is missing in: {log}");
    }
    assert!(!log.contains("swordfish"), "{log}");
}

#[test]
fn the_level_selects_the_records_and_an_unknown_one_is_refused() {
    let store = Store::new("log-levels");
    let levels = |level| {
        let log = text(&run(&store, level, "test --system memory --rate 100 --time-limit 200ms").stderr);
        Vec::from_iter(["INFO", "DEBUG", "TRACE"].into_iter().filter(|name| log.contains(name)))
    };
    assert_eq!(levels("debug"), ["INFO", "DEBUG"]);
    assert!(levels("").is_empty());
    let refused = run(&store, "yes", "list");
    expect_code(&refused, 254);
    assert!(text(&refused.stderr).contains("ELENCHUS_LOG is `yes`; expected"));
}
