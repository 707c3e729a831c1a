//! The samples are the output of real programs; `tests/failures/record` writes them.

mod reports;

use super::*;
use crate::check::signature;
use crate::files::{self, CollectedLogs, file};
use crate::plan::CampaignPlan;
use crate::registry::Registry;
use crate::settings::Campaign;
use elenchus_checkers::crashes::Crashes;
use elenchus_core::checker::Checker;
use elenchus_core::figure::Caveat;
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

const POD: &str = "cluster.kubernetes = { context = 'c', namespace = 'n', sidecar-image = 's', \
                   pods.selector = 'app=db', selected = ['n1'] }";

fn sample(name: &str) -> String {
    let kept = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/failures/samples");
    fs::read_to_string(std::env::var_os("ELENCHUS_SAMPLES").map_or(kept, PathBuf::from).join(name))
        .expect(name)
}

/// A trial of one node, in which one thing happens each second.
#[derive(Default)]
struct Story {
    keys: &'static str,
    is_pod: bool,
    output: String,
    files: Vec<(&'static str, String)>,
    events: Vec<(String, Value)>,
    started: usize,
    /// The lines of `log-sizes.jsonl`.
    sizes: String,
}

impl Story {
    fn logs(mut self, text: &str) -> Story {
        self.output += text;
        self.sizes += &format!("{}\n", json!([self.events.len() * 1_000_000_000, "n1", self.output.len()]));
        self
    }

    /// Lets two seconds pass.
    fn runs(mut self) -> Story {
        self.events.extend(vec![("leader".into(), json!({ "node": "n1" })); 2]);
        self
    }

    fn shuts_down(self, code: &str) -> Story {
        let mut story = self.exits(code);
        story.events.last_mut().unwrap().1["during"] = json!("shutdown");
        story
    }

    fn with_file(mut self, name: &'static str, text: String) -> Story {
        self.files.push((name, text));
        self
    }

    fn exits(mut self, code: &str) -> Story {
        let uptime_ms = (self.events.len() - self.started) * 1000;
        let note = json!({
            "node": "n1",
            "status": format!("exited with code {code}"),
            "log-bytes": self.output.len().to_string(),
            "uptime-ms": uptime_ms.to_string(),
        });
        self.events.push(("exit".into(), note));
        self.restarts()
    }

    fn restarts(self) -> Story {
        Story { started: self.events.len(), ..self }
    }

    /// Prints a sample, and exits as its program did.
    fn fails(self, name: &str) -> Story {
        let text = sample(&format!("{name}.txt"));
        let (output, code) = text.trim_end().rsplit_once('\n').unwrap();
        let story = self.logs(output).logs("\n");
        if code == "0" { story } else { story.exits(code) }
    }

    /// Injects a fault, and heals it.
    fn suffers(mut self, name: &str, mut fault: Value) -> Story {
        fault["nodes"] = json!({ "nodes": ["n1"] });
        let proof = json!({ "nodes": ["n1"], "hit": true, "text": "" });
        for phase in ["inject", "injected", "heal", "healed"] {
            self.events.push((
                name.into(),
                json!({ "fault": 1, "phase": phase, "target": { name: fault }, "proof": proof }),
            ));
        }
        self
    }

    fn verdict(self, checker: &str) -> Verdict {
        let testbed = if self.is_pod { POD } else { "nodes = 1\ncluster.command = ['true']" };
        let campaign = format!(
            "{testbed}\nnemesis = 'none'\naudit = true\ncluster.ports.client = 1\n\
             cluster.client.kind = 'etcd'\n{}",
            self.keys
        );
        let plan =
            CampaignPlan::of(&Registry::builtin(), &Campaign::parse(&campaign).unwrap(), 1, None).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let folder = directory.path();
        fs::create_dir_all(folder.join("logs/n1")).unwrap();
        for (name, text) in self.files.into_iter().chain([("output.log", self.output)]) {
            fs::write(folder.join("logs/n1").join(name), text).unwrap();
        }
        fs::write(folder.join(elenchus_report::log_lines::LOG_SIZES), self.sizes).unwrap();
        CollectedLogs::write(folder, Vec::new());
        let line = |(index, (f, value)): (u64, (String, Value))| {
            json!({ "index": index, "time": index * 1_000_000_000, "process": "nemesis", "type": "info", "f": f, "value": value }).to_string() + "\n"
        };
        let events = self.events.into_iter().chain([("phase".into(), json!({ "phase": "final" }))]);
        fs::write(folder.join(file::HISTORY), String::from_iter((0..).zip(events).map(line))).unwrap();
        let history = files::read_history(&folder.join(file::HISTORY)).unwrap().history;
        let exits = Crashes::new(false).check(&history, &Budget::new(Duration::MAX, usize::MAX)).unwrap();
        let earlier = Vec::from_iter(Crashes::has_any(&history).then_some(exits));
        let outline = Outline::of(&history, &plan.trials[0]);
        let trial = RecordedTrial::read(folder, &plan.trials[0], Some(outline), Duration::MAX).unwrap();
        let verdicts = crate::check::conclude::with_node_failures(&trial, earlier);
        verdicts.into_iter().find(|verdict| verdict.checker == checker).unwrap()
    }

    fn signatures(self) -> Vec<String> {
        signature::of(&self.verdict("crashes"))
    }
}

fn node() -> Story {
    Story::default()
}

fn full_disk() -> Story {
    node().suffers("disk", json!({ "ailment": "full" }))
}

/// Campaigns accept findings by these short signatures, so they must never change.
#[test]
fn each_failure_has_one_signature_in_every_run_and_quotes_its_cause() {
    let mut wrong = Vec::new();
    for row in include_str!("../../../../../tests/failures/signatures.tsv").lines() {
        let [name, expected, quote] = Vec::from_iter(row.split('\t'))[..] else { panic!("{row}") };
        let verdict =
            node().fails(&format!("{name}.1")).logs("ready\n").fails(&format!("{name}.2")).verdict("crashes");
        let found = Vec::from_iter(signature::of(&verdict).iter().map(|it| signature::short(it).to_owned()))
            .join(" ");
        if found != expected || !verdict.why.contains(quote) || !verdict.why.contains("2 times") {
            wrong.push(format!("{name}\t{found}\t{}", verdict.why));
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn a_log_line_in_json_is_quoted_with_its_root_cause() {
    let error = format!("bad peers {}: member count is unequal", "{ID:7}".repeat(80));
    let line =
        json!({ "level": "fatal", "caller": "etcd.go:157", "msg": "discovery failed", "error": error });
    let why = node().logs(&format!("{line}\n")).exits("1").verdict("crashes").why;
    assert!(
        why.contains("`discovery failed: bad peers") && why.contains("…: member count is unequal`"),
        "{why}"
    );
}

#[test]
fn a_log_line_inside_the_last_traceback_does_not_change_its_signature() {
    let whole = sample("python-main.1.txt").replace("\n1\n", "\n");
    let interrupted = whole.replace("    apply()\n", "    apply()\n07:28:04,198 ERROR: no peers\n");
    assert_ne!(interrupted, whole);
    assert_eq!(node().logs(&interrupted).exits("1").signatures(), node().fails("python-main.2").signatures());
}

#[test]
fn an_exit_soon_after_a_restart_has_the_age_of_its_process() {
    let why = |story: Story| story.fails("go-index.1").verdict("crashes").why;
    assert!(why(full_disk().restarts()).contains("its process was 0.0 s old"));
    assert!(!why(full_disk()).contains(" s old"));
}

#[test]
fn an_abort_is_not_explained_by_the_last_line_of_a_crash_handler() {
    let limits = "Max open files 1024\n".repeat(60);
    let output = format!("[ERROR] mariadbd got signal 6 ;\n{limits}Kernel version: Linux\n");
    let why = node().logs(&output).exits("134").verdict("crashes").why;
    assert!(why.contains("got signal 6") && !why.contains("Kernel"), "{why}");
}

#[test]
fn every_header_has_a_hint() {
    let hint = regex(&[formats::HINTS]);
    for format in formats::FORMATS {
        assert!(hint.is_match(format.header), "{}", format.header);
    }
}

#[test]
fn logged_values_and_caught_exceptions_are_no_failures() {
    let escaped = json!({ "value": sample("go-panic.1.txt") + &sample("rust-panic.1.txt") + &sample("c-assert.1.txt") });
    let values = "put k = panic: boom\npanic: a stored line\nWARNING: DATA RACE\nfatal error: none\n";
    let story =
        node().logs(values).logs(&format!("{escaped}\n")).fails("python-caught.1").fails("java-caught.1");
    let verdict = story.verdict("crashes");
    assert_eq!((verdict.validity, verdict.caveat()), (Validity::Valid, None), "{}", verdict.why);
    assert_eq!(node().logs(values).fails("go-index.1").signatures(), node().fails("go-index.2").signatures());
}

#[test]
fn an_earlier_report_does_not_hide_the_cause_of_an_exit() {
    assert_eq!(node().fails("rust-thread.1").fails("c-segv.1").signatures().len(), 2);
    assert_eq!(node().fails("rust-thread.1").fails("c-exit.1").signatures().len(), 2);
    assert_eq!(
        node().fails("python-caught.1").fails("c-exit.1").signatures(),
        node().fails("c-exit.1").signatures()
    );
    assert_eq!(node().fails("go-panic.1").fails("c-exit.1").signatures().len(), 2);
    assert_eq!(
        node().fails("python-caught.1").fails("c-segv.1").signatures(),
        node().fails("c-segv.1").signatures()
    );
}

#[test]
fn a_disk_error_excuses_a_deliberate_stop_and_nothing_else() {
    for deliberate in ["go-panic.1", "c-exit.1", "c-assert.1"] {
        assert_eq!(
            full_disk().fails(deliberate).verdict("crashes").caveat(),
            Some(Caveat::Warning),
            "{deliberate}"
        );
        assert_eq!(
            full_disk().restarts().fails(deliberate).signatures().len(),
            1,
            "{deliberate} on a healed disk"
        );
    }
    for accident in ["go-index.1", "c-segv.1", "go-race.1"] {
        assert_eq!(full_disk().fails(accident).signatures().len(), 1, "{accident}");
    }
    assert_eq!(node().suffers("pause", json!({})).fails("c-exit.1").signatures().len(), 1);
}

#[test]
fn removal_and_a_memory_limit_excuse_an_exit() {
    let removed = node().suffers("membership", json!({})).exits("0");
    let limited = node().suffers("resources", json!({ "limit": { "memory": { "mib": 8 } } })).exits("137");
    for story in [removed, limited] {
        assert_eq!(story.verdict("crashes").caveat(), Some(Caveat::Warning));
    }
    assert_eq!(node().exits("137").verdict("crashes").validity, Validity::Unknown);
}

#[test]
fn clock_skew_excuses_a_panic_only_if_it_names_the_clock() {
    let skewed = || node().suffers("clock", json!({ "skew": { "bump": { "delta_ms": 900 } } }));
    let blaming = sample("go-panic.1.txt").replace("no entry", "the clock is off by");
    assert_eq!(skewed().logs(&blaming).exits("2").verdict("crashes").caveat(), Some(Caveat::Warning));
    assert_eq!(skewed().fails("go-panic.1").signatures().len(), 1);
    assert_eq!(skewed().logs(&blaming.replace("clock", "vector clock")).exits("2").signatures().len(), 1);
    let property = sample("sdk-go.jsonl").replace("fails", "one leader despite clock skew");
    assert_eq!(
        signature::of(&skewed().with_file("antithesis-1.jsonl", property).verdict("assertions")).len(),
        2
    );
    assert_eq!(node().logs(&blaming).exits("2").signatures().len(), 1);
}

#[test]
fn a_liveness_probe_may_restart_a_paused_pod() {
    let pod = || Story { is_pod: true, ..node() };
    let paused = |story: Story| story.suffers("pause", json!({}));
    for code in ["0", "1", "137", "143"] {
        assert_eq!(paused(pod()).exits(code).verdict("crashes").caveat(), Some(Caveat::Warning), "{code}");
    }
    let crashes = [pod().exits("1"), paused(pod()).fails("go-panic.1"), paused(node()).exits("1")];
    assert_eq!(crashes.map(|story| story.signatures().len()), [1, 1, 1]);
}

#[test]
fn a_listed_reason_excuses_only_its_own_exit() {
    let listing = || Story { keys: "cluster.audit.expected-exits = ['lost the lease', 'code 13']", ..node() };
    let announced = || listing().logs("lost the lease\nbye\n");
    assert_eq!(announced().exits("1").signatures().len(), 0);
    assert_eq!(announced().exits("1").fails("c-exit.1").signatures().len(), 1);
    assert_eq!(announced().fails("go-panic.1").signatures().len(), 1);
    assert_eq!(announced().logs("FATAL bad checksum\n").exits("1").signatures().len(), 1);
    assert_eq!(["13", "139"].map(|code| listing().exits(code).signatures().len()), [0, 1]);
    let in_file = || listing().with_file("server.log", "lost the lease\n".into()).exits("1");
    assert_eq!(in_file().signatures().len(), 0);
    assert_eq!(in_file().exits("1").signatures().len(), 1);
}

#[test]
fn an_explicit_on_crash_decides_every_exit() {
    assert_eq!(Story { keys: "on-crash = 'fail'", ..full_disk() }.fails("c-exit.1").signatures().len(), 1);
    let reporting = || Story { keys: "on-crash = 'report'", ..node() };
    assert_eq!(reporting().fails("go-index.1").verdict("crashes").caveat(), Some(Caveat::Warning));
    assert_eq!(reporting().fails("rust-thread.1").signatures().len(), 1);
}

#[test]
fn a_client_may_die_of_a_broken_connection_but_not_of_its_own_bug() {
    let client = |text: String, status| {
        node().with_file("client.log", format!("{text}{}{status}\n", elenchus_systems::exec::EXIT_LINE))
    };
    let traceback = sample("python-main.1.txt");
    assert!(
        client(traceback.clone(), "exit status: 1").signatures()[0].starts_with("crashes/client-exception-")
    );
    assert!(
        client(String::new(), "signal: 11 (SIGSEGV)").signatures()[0].starts_with("crashes/client-signal-")
    );
    assert_eq!(
        client(traceback.replace("KeyError", "ConnectionResetError"), "exit status: 1").signatures().len(),
        0
    );
}

#[test]
fn a_backend_of_postgres_that_aborts_is_one_finding() {
    let line = |text| format!("2027-01-01 00:00:00.000 UTC [17] {text}\n");
    let aborted = line("LOG:  server process (PID 18) was terminated by signal 6: Aborted");
    let panicked = line("PANIC:  could not fdatasync file \"1\": Input/output error") + &aborted;
    assert_eq!(node().logs(&aborted).signatures().len(), 1);
    assert_eq!(node().logs(&panicked).signatures().len(), 1);
    assert_eq!(full_disk().logs(&panicked).signatures().len(), 0);
}

#[test]
fn a_log_that_cannot_be_read_does_not_pass() {
    assert_eq!(node().with_file("old.log.bz2", "BZh9".into()).verdict("crashes").validity, Validity::Unknown);
}

#[test]
fn the_sdks_report_failures_and_events() {
    for sdk in ["go", "rust", "python"] {
        let verdict =
            node().with_file("antithesis-1.jsonl", sample(&format!("sdk-{sdk}.jsonl"))).verdict("assertions");
        let expected = [("always", "fails"), ("unreachable", "is reached")];
        assert_eq!(
            signature::of(&verdict),
            expected.map(|(class, message)| signature::new("assertions", class, message)),
            "{sdk}"
        );
        assert_eq!(json!(EVENTS.of(&verdict)), json!({ "happens": true, "never happens": false }), "{sdk}");
    }
}

#[test]
fn assertions_pass_only_if_some_were_evaluated_and_all_were_read() {
    let output = sample("sdk-go.jsonl");
    let line = |part| output.lines().find(|line| line.contains(part)).unwrap();
    let of = |text: String| node().with_file("antithesis-1.jsonl", text).verdict("assertions");
    assert_eq!(node().verdict("assertions").caveat(), Some(Caveat::Skipped));
    assert_eq!(of(line("antithesis_sdk").into()).caveat(), Some(Caveat::Skipped));
    let holds = line("holds");
    let killed = of(format!("{holds}\n{holds:.50}"));
    assert_eq!((killed.validity, killed.caveat()), (Validity::Valid, None));
    assert_eq!(of(format!("{holds:.50}\n{holds}")).validity, Validity::Unknown);
}

#[test]
fn an_assertion_about_an_injected_error_is_excused() {
    let output = sample("sdk-go.jsonl").replace("is reached", "I/O error");
    let count = |story: Story| {
        signature::of(&story.with_file("antithesis-1.jsonl", output.clone()).verdict("assertions")).len()
    };
    assert_eq!([count(node()), count(full_disk())], [2, 1]);
}
