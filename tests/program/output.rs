//! What the commands print: on a terminal, to a pipe, and for CI.

use crate::common::verdicts::Verdicts;
use crate::common::{Store, elenchus, expect_code, is_here, json, program, refused, text};
use serde_json::Value;
use std::process::Command;

/// A short simulated trial in which nothing can go wrong.
const QUIET: &str = "--sim --nemesis none --nodes 3 --time-limit 2s";

/// A short trial whose reads are served by followers, and therefore stale.
const STALE: &str =
    "--sim --bug follower-read --nemesis none --nodes 3 --time-limit 500ms --rate 200 --seed 1";

/// What the program writes to a terminal of 80 columns. Needs `script` from util-linux.
fn on_terminal(store: &Store, words: &str, env: &[(&str, &str)]) -> String {
    let mut command = Command::new("script");
    command.args(["-qc", &format!("stty cols 80 rows 24; \"$ELENCHUS\" {words}"), "/dev/null"]);
    command.env("ELENCHUS", program()).env("SHELL", "/bin/sh").env("TERM", "xterm");
    command.env_remove("NO_COLOR").env_remove("CLICOLOR").envs(env.iter().copied());
    text(&command.current_dir(&store.0).output().expect("script starts").stdout)
}

const NO_COLOR: &[(&str, &str)] = &[("NO_COLOR", "1")];

#[test]
fn a_terminal_gets_colour_and_a_terse_result_and_a_pipe_gets_everything() {
    let (store, words) = (Store::new("terse"), format!("test {QUIET} --seed 1"));
    let (code, piped) = store.run(&words);
    let checkers: Vec<&str> =
        piped.lines().filter_map(|line| line.strip_prefix("   valid  ")?.split(' ').next()).collect();
    assert_eq!(checkers[..5], ["linearizability", "stats", "evidence", "availability", "perf"]);
    assert!(code == Some(0) && piped.ends_with("Valid: no violation found.\n"), "{piped}");
    assert!(!piped.contains('\x1b'), "{piped}");
    if !is_here("script") {
        return;
    }
    let coloured = on_terminal(&store, &words, &[]);
    assert!(coloured.contains("\x1b[32mvalid\x1b[0m  linearizability"), "{coloured:?}");
    assert!(coloured.contains("4 more") && !coloured.contains("  perf  "), "{coloured}");
    let verbose = on_terminal(&store, &format!("{words} --verbose"), NO_COLOR);
    assert!(verbose.contains("valid  perf  ") && !verbose.contains("\x1b[32m"), "{verbose:?}");
}

#[test]
fn a_reason_is_printed_once_and_wrapped_on_a_terminal() {
    if !is_here("script") {
        return;
    }
    let store = Store::new("reason");
    let said = on_terminal(&store, &format!("test {STALE} --store ."), NO_COLOR);
    let verdicts = Verdicts::of(&store.latest());
    let reason = verdicts.expect("linearizability", "invalid")["anomalies"][0]["sentence"]
        .as_str()
        .expect("an anomaly");
    let unwrapped = said.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(unwrapped.matches(reason).count(), 1, "{said}");
    assert!(!said.contains(reason), "{said}");
}

#[test]
fn a_bug_that_is_not_triggered_is_retried_and_reported() {
    let store = Store::new("untriggered");
    // Without faults the leader never changes, so its reads are never stale.
    let words = format!("test {QUIET} --rate 20 --bug stale-read");
    let (code, said) = store.run(&words);
    assert!(code == Some(0) && said.contains("The bug was not triggered in 5 trials"), "{said}");
    assert_eq!(said.matches("trying another seed").count(), 4, "{said}");
    for fixed in ["--seed 1", "--test-count 1", "--json"] {
        let (_, said) = store.run(&format!("{words} {fixed}"));
        assert!(said.contains("not triggered in this trial") && !said.contains("another seed"), "{said}");
        let advice = said.lines().find_map(|line| line.strip_prefix("  elenchus test")).expect("a command");
        assert!(!advice.contains("--seed"), "{advice}");
        assert_eq!(store.run(&format!("plan {advice}")).0, Some(0), "{advice}");
    }
}

#[test]
fn a_campaign_has_junit_fail_on_and_a_progress_bar() {
    let store = Store::new("campaign-ci");
    let words = format!("campaign {STALE} --count 2 --junit out/junit.xml");
    assert_eq!(store.run(&words).0, Some(1));
    // These runs resume the finished campaign.
    for (fail_on, code) in [("unknown", 1), ("invalid", 1), ("never", 0)] {
        #[expect(clippy::disallowed_methods, reason = "a directory of this test")]
        std::fs::remove_dir_all(store.0.join("out")).expect("it was written");
        let (exit, said) = store.run(&format!("{words} --fail-on {fail_on}"));
        assert!(exit == Some(code) && !said.contains('\x1b'), "{said}");
    }
    let xml = std::fs::read_to_string(store.0.join("out/junit.xml")).expect("it was written");
    assert!(xml.contains("tests=\"2\" failures=\"2\" errors=\"0\""), "{xml}");
    if is_here("script") {
        let shown = on_terminal(&store, &words, NO_COLOR);
        assert!(shown.contains("] 2/2, 2 not valid"), "{shown}");
    }
}

#[test]
fn every_run_ends_with_its_verdict_whatever_the_exit_code() {
    let store = Store::new("last-line");
    let last_line = |words: &str| {
        let output = Command::new(program()).args(words.split(' ')).current_dir(&store.0).output().unwrap();
        text(&output.stdout).lines().last().unwrap_or_default().to_owned()
    };
    for (words, expected) in [
        (format!("test {QUIET} --test-count 2"), "Valid: no violation found in 2 trials."),
        (
            format!("campaign {STALE} --count 1 --fail-on never"),
            "Invalid: a violation was found in 1 of 1 trial.",
        ),
        ("check store/latest".into(), "Invalid: a violation was found."),
        ("replay store/latest".into(), "Invalid: a violation was found."),
        (
            format!("campaign {QUIET} --count 2 --seed 1 --shard 1/2 --store a"),
            "Valid: no violation found in 1 trial.",
        ),
        (
            "merge a".into(),
            "Unknown: no violation found in 1 trial, but not everything was tested; see above.",
        ),
    ] {
        assert_eq!(last_line(&words), expected, "{words}");
    }
}

#[test]
fn a_terminal_wraps_messages_but_never_a_command() {
    if !is_here("script") {
        return;
    }
    let store = Store::new("unbroken");
    let said = on_terminal(&store, "test --system no-such-system", NO_COLOR);
    assert!(said.lines().count() > 1 && said.lines().all(|line| line.len() <= 80), "{said}");
    let said = on_terminal(&store, &format!("test {STALE}"), NO_COLOR);
    let again =
        json(&store.0.join("store/latest/plan.json"))["again"].as_str().expect("a command").to_owned();
    assert!(again.len() > 80 && said.lines().any(|line| line.trim() == again), "{said}");
}

#[test]
fn a_live_campaign_reports_its_isolation_once() {
    let (_turn, store) = (crate::common::live::turn(), Store::new("isolation"));
    let (_, said) = store.run("campaign --count 2 --nodes 1 --nemesis none --time-limit 300ms --rate 50");
    assert_eq!(said.matches("isolation: ").count(), 1, "{said}");
}

#[test]
fn a_campaign_name_may_have_spaces_and_any_letters() {
    let store = Store::new("names");
    let path = store.0.to_str().expect("text");
    let quiet: Vec<&str> = QUIET.split(' ').collect();
    let output = elenchus(&[&["test", "--name", "Prüfung 夜間 हिन्दी", "--store", path], &quiet[..]].concat());
    expect_code(&output, 0);
    let directory = store.latest().display().to_string();
    assert!(directory.contains("/Prufung-YeJian-h"), "{directory}");
    assert_eq!(json(&store.latest().join("plan.json"))["name"], "Prüfung 夜間 हिन्दी");
    for name in ["", " ", "..", "a/b", "a\nb", "a;b"] {
        refused(&["plan", "--name", name], &["not a valid name"]);
    }
}

#[test]
fn check_says_what_it_detected_and_names_a_missing_anomaly() {
    let store = Store::new("detected");
    let history = "{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}\n\
                   {:process 1 :type :invoke :f :read :value nil}\n{:process 1 :type :ok :f :read :value 2}\n";
    std::fs::write(store.0.join("h.edn"), history).expect("our own directory");
    let (_, said) = store.run("check h.edn");
    assert!(said.contains("h.edn: detected: format edn") && said.contains(", model "), "{said}");
    let (_, said) = store.run("check h.edn --format edn --model register");
    assert!(!said.contains("detected"), "{said}");
    std::fs::write(store.0.join("m.tsv"), "file\tverdict\tanomalies\nh.edn\tinvalid\tG9\n").expect("a file");
    let (code, said) = store.run("check --manifest m.tsv");
    assert!(code == Some(255) && said.contains("anomaly `G9` was not found; found: "), "{said}");
    assert!(!said.contains("expected invalid"), "{said}");
}

#[test]
fn the_defaults_in_the_help_are_the_real_ones() {
    let plan = |flags: &[&str]| {
        let output = elenchus(&[&["plan", "--seed", "1"], flags].concat());
        let mut plan: Value = serde_json::from_slice(&output.stdout).ok()?;
        plan["trials"][0]["again"].take();
        Some(plan)
    };
    let help = text(&elenchus(&["help", "plan"]).stdout);
    let default = plan(&[]);
    let words: Vec<&str> = help.split_whitespace().collect();
    let (mut flag, mut compared) = ("", 0);
    for pair in words.windows(2) {
        if pair[0].starts_with("--") && pair[1].starts_with('<') {
            flag = pair[0];
        }
        // The flags of other workloads and systems are rejected, and give no plan.
        if let Some(value) = pair[1].strip_suffix(']').filter(|_| pair[0] == "[default:")
            && let given @ Some(_) = plan(&[flag, value])
        {
            assert_eq!(given, default, "{flag} {value}");
            compared += 1;
        }
    }
    assert!(compared >= 15, "only {compared} defaults were compared");
}
