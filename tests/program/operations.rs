//! The faults `stop`, `upgrade`, `membership` and `threads`, with the service of `examples/go-service`.
#![cfg(target_os = "linux")]

use crate::audit::go_service;
use crate::causes::{CAMPAIGN, expect, project};
use crate::common::Store;
use crate::common::live::turn;
use crate::common::parallel::{all_at_once, side_by_side};
use crate::common::verdicts::Verdicts;
use std::fs;
use std::sync::atomic::{AtomicU32, Ordering};

const EXAMPLE: &str = include_str!("../../examples/go-service/campaign.toml");

/// One scheduled fault on the example.
struct Case<'s> {
    store: &'s Store,
    campaign: String,
    seconds: u32,
}

fn case<'s>(store: &'s Store, fault: &str, seconds: u32) -> Case<'s> {
    let campaign = format!("schedule = [{{ at = '1s', for = '{seconds}s', fault.{fault} }}]\n{EXAMPLE}");
    Case { store, campaign, seconds }
}

impl Case<'_> {
    fn edit(mut self, old: &str, new: &str) -> Self {
        assert!(self.campaign.contains(old), "{old}");
        self.campaign = self.campaign.replacen(old, new, 1);
        self
    }

    /// Expects that the trial and this checker have the validity of `code`, and that the checker's reason or its proofs
    /// have these words.
    #[track_caller]
    fn expect(&self, flags: &str, code: i32, checker: &str, words: &[&str]) {
        self.checked_trial(flags, code, checker, words);
    }

    /// The same, which returns the trial's directory.
    #[track_caller]
    fn checked_trial(&self, flags: &str, code: i32, checker: &str, words: &[&str]) -> std::path::PathBuf {
        let _turn = turn();
        // The cases of a test run at once, beside the same program.
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let name = format!("case-{}", NEXT.fetch_add(1, Ordering::Relaxed));
        fs::write(self.store.0.join(format!("{name}.toml")), &self.campaign).unwrap();
        let limit = self.seconds + 3;
        let command = format!("test {name}.toml --store {name} --nemesis none --time-limit {limit}s {flags}");
        let (ended, said) = self.store.run(command.trim());
        assert_eq!(ended, Some(code), "{said}");
        let trial = self.store.0.join(name).join("latest");
        let verdicts = Verdicts::of(&trial);
        let validity = ["valid", "invalid", "unknown"][code as usize];
        let verdict = verdicts.expect(checker, validity).to_string();
        assert!(words.iter().all(|word| verdict.contains(word)), "{verdict}");
        trial
    }
}

#[test]
#[ignore = "builds a Go program: the gate runs it"]
fn gate_only_a_shutdown_must_neither_crash_nor_hang() {
    let Some(store) = go_service(&[]) else { return };
    let is_clean = || {
        case(&store, "stop = { nodes = 'all', mode = 'rolling' }", 1)
            .edit("command = [", "command = ['sh', '-c', '\"$@\" | cat', 'sh',")
            .expect("", 0, "faults", &["n3: exited with code 0"])
    };
    let crashes = || {
        case(&store, "stop = { nodes = ['n2', 'n3'], mode = 'rolling' }", 1)
            .edit("command = [", "command = ['bash', '-c', 'trap : EXIT; \"$@\"', 'bash',")
            .expect("--variant early-close", 1, "crashes", &["while it was shutting down"])
    };
    let stuck = "--variant stuck-shutdown";
    let hangs = || {
        let rolling = case(&store, "stop = { nodes = ['n2', 'n3'], mode = 'rolling' }", 1);
        let trial = rolling.checked_trial(stuck, 1, "shutdown", &[r#""class":"hang""#]);
        let (healed, _) = &crate::common::proofs(&trial, "stop")[1];
        assert!(healed.ends_with("n2: hung, so the rolling restart ends here"), "{healed}");
    };
    let is_excused = || {
        case(&store, "stop.nodes = ['n2', 'n3']", 2).expect(stuck, 0, "shutdown", &["no violation because"])
    };
    all_at_once(&[&is_clean, &crashes, &hangs, &is_excused]);
}

#[test]
#[ignore = "builds a Go program: the gate runs it"]
fn gate_only_an_upgrade_must_keep_the_data_and_change_the_version() {
    let Some(store) = go_service(&[]) else { return };
    let upgrade = || case(&store, "upgrade.nodes = 'n2'", 1);
    let is_finalized = || {
        let finalizing = upgrade().edit("rollback = true", "finalize = 'touch {campaign}/finalized'");
        finalizing.expect("", 0, "upgrade", &["n1, n2, n3 went from `release 1` to `release 2`"]);
        assert!(store.0.join("finalized").exists());
    };
    let loses_data = || upgrade().expect("--variant old-entries --audit false", 1, "linearizability", &[]);
    let keeps_its_version = || {
        upgrade().edit("--release=2", "--release=01").expect(
            "",
            2,
            "upgrade",
            &["before and after its upgrade"],
        )
    };
    let rollback = case(&store, "upgrade = { nodes = 'n2', mode = 'rollback' }", 1);
    let rolls_back = || rollback.expect("", 0, "upgrade", &["`release 2`, and back"]);
    all_at_once(&[&is_finalized, &loses_data, &keeps_its_version, &rolls_back]);
}

#[test]
#[ignore = "builds a Go program: the gate runs it"]
fn gate_only_member_lists_must_agree() {
    let Some(store) = go_service(&[]) else { return };
    let resize = case(&store, "membership = { nodes = ['n2', 'n3'], mode = 'resize' }", 1);
    let agree = || resize.expect("", 0, "members", &["the same members"]);
    let replace = case(&store, "membership = { nodes = 'n2', mode = 'replace' }", 1);
    let differ =
        || replace.expect("--variant ghost-member", 1, "members", &["according to n2, n3, but not n1"]);
    all_at_once(&[&agree, &differ]);
}

#[test]
#[cfg(target_arch = "x86_64")]
#[ignore = "builds a Go program: the gate runs it"]
fn gate_only_holds_open_a_narrow_race_in_a_stripped_go_program() {
    let Some(store) = go_service(&["-ldflags=-s", "-buildmode=pie"]) else { return };
    let is_correct =
        || case(&store, "threads.nodes = 'all'", 4).expect("", 0, "faults", &["at main.", "(2)"]);
    let until_found = case(&store, "threads.nodes = 'all'", 120);
    let has_a_race = || until_found.expect("--variant unlocked-swap --fail-fast", 1, "linearizability", &[]);
    let misspelt = case(&store, "threads = { nodes = 'n1', mode.functions = 'typo' }", 2);
    let never_hits = || misspelt.expect("", 2, "faults", &["no function has `typo`"]);
    all_at_once(&[&is_correct, &has_a_race, &never_hits]);
}

#[test]
#[ignore = "builds a Go program: the gate runs it"]
fn gate_only_a_node_must_run_the_new_binary() {
    let Some(store) = go_service(&[]) else { return };
    fs::copy(store.0.join("go-service"), store.0.join("new")).unwrap();
    let upgrade =
        || case(&store, "upgrade.nodes = 'n2'", 1).edit("[about]", "[about]\nprogram = ['./go-service']");
    let runs_the_old = || upgrade().expect("--upgrade-to new", 2, "upgrade", &["still ran the old binary"]);
    let runs_the_new = || {
        upgrade().edit("{campaign}/go-service", "{binary}").expect(
            "--upgrade-to new",
            0,
            "upgrade",
            &["to `release 2`"],
        )
    };
    all_at_once(&[&runs_the_old, &runs_the_new]);
}

#[test]
fn impossible_operations_are_refused() {
    let store = Store::new("operations");
    let upgrade = || case(&store, "upgrade = { nodes = 'n2', mode = 'rollback' }", 1);
    for (case, words) in [
        (upgrade().edit("rollback = true", ""), "needs `rollback = true`"),
        (upgrade().edit("[[\"--release=1", "[[\"release=1"), "no node would change"),
        (upgrade().edit("=2\"]]", "=2\"], ['typo', 'x']]"), "is `typo`"),
        (upgrade().edit("version =", "# version ="), "prints a node's version"),
        (upgrade().edit("[cluster]", "[cluster]\nstop-signal = 'KILL'"), "one of SIGTERM"),
        (case(&store, "stop = { nodes = 'n1', mode = 'roll' }", 1), "`at-once` or `rolling`"),
        (case(&store, "threads = { nodes = 'n1', mode.time = '2s' }", 1), "1ms to 1s"),
    ] {
        fs::write(store.0.join("c.toml"), case.campaign).unwrap();
        let (code, said) = store.run("plan c.toml");
        assert!(code == Some(254) && said.contains(words), "{said}");
    }
}

#[test]
fn an_upgrade_hits_only_if_the_server_changes() {
    // The version of each program has its path, and the scripts differ only in the file beside them.
    let script = "#!/bin/sh\n[ \"$1\" = -V ] && exec echo \"$0\" \"$(cat \"$(dirname \"$0\")/number\")\"\nexec \"$@\"\n";
    let cases = [
        ("env", "1", 2, "the same binary"),
        ("script", "1", 2, "the same version"),
        ("script", "2", 0, "went from"),
    ];
    side_by_side(cases, |(kind, number, code, words)| {
        let version = if kind == "env" { "'date', '+%N'" } else { "'-V'" };
        let campaign = CAMPAIGN.replace("command = [", "command = ['{binary}', ");
        let schedule = "schedule = [{ at = '500ms', for = '200ms', fault.upgrade.nodes = 'n1' }]";
        let about = format!("[about]\nprogram = ['server']\nversion = ['{{binary}}', {version}]");
        let Some(store) = project(&format!("{schedule}\n{campaign}\n{about}")) else { return };
        for (release, number) in [("old", "1"), ("new", number)] {
            let directory = store.0.join(release);
            fs::create_dir(&directory).expect("our own directory");
            fs::write(directory.join("number"), number).expect("our own directory");
            fs::write(directory.join("script"), script).expect("our own directory");
            // Another thread may fork while this one has a program open for writing, so a child writes them.
            let install = "cp \"$(command -v env)\" env && install -m 755 script server && rm script && mv server script";
            let installed =
                std::process::Command::new("sh").args(["-c", install]).current_dir(&directory).status();
            assert!(installed.expect("sh starts").success());
        }
        expect(
            &store,
            &format!("test c.toml --time-limit 4s --binary old/{kind} --upgrade-to new/{kind}"),
            code,
            &[words],
        );
        let proofs = crate::common::proofs(&store.0.join("store/latest"), "upgrade");
        assert_eq!(proofs.iter().any(|(_, hit)| *hit), code == 0, "{proofs:?}");
    });
}
