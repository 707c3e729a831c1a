//! No output has a secret, however it was given and whoever repeats it.
#![cfg(target_os = "linux")]

use crate::causes;
use crate::common::verdicts::Verdicts;
use crate::common::{Store, detached, is_here, live, program_command, text};
use flate2::read::GzDecoder;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const CAMPAIGN: &str = r#"name = "db"
nodes = 1
concurrency = 2
rate = 60
time-limit = "500ms"
nemesis = "none"
audit = true
require-recovery = false
# The first matches only a line that still has its secret, and the second only one that no longer has it.
log-pattern = [{ pattern = 'server says Zq\w+' }, { pattern = 'redacted' }]

[[checker]]
name = "own"
command = ["python3", "leak.py", "checker"]

[cluster]
command = ["python3", "{campaign}/leak.py", "server", "{ip}", "{port.client}", "--password", "ZqFlag_7",
    "--password-file", "{campaign}/login", "--token-env", "BY_FLAG"]
ports = { client = 7000 }
ready = { tcp = "{ip}:{port.client}" }
env.DB_PASSWORD = { env = "BY_NAME" }
env.LOGIN = { env = "BY_OTHER_NAME" }
env.PORT = { env = "PORT" }
env.API_TOKEN = "ZqWritten_7"
env.REPLICA_PASSWORD = "postgres"
env.UPSTREAM = "db://me:ZqUrl%2F7@db"
env.HEADER = "Authorization: Bearer ZqHeader_7"
files."a.conf" = "requirepass ZqFiles_7"
files."b.conf" = { file = "copied.conf" }
upload."c.conf" = "uploaded.conf"

[cluster.client]
kind = "exec"
command = ["python3", "{campaign}/leak.py", "client"]
capabilities = ["read-write"]
password = { env = "OF_CLIENT" }
"#;

const VARIABLES: [(&str, &str); 6] = [
    ("BY_NAME", r#"ZqName /+"ü<'&\7"#),
    ("BY_OTHER_NAME", "ZqOther_7"),
    ("BY_FLAG", "ZqByFlag~~~???7"),
    ("OF_CLIENT", "ZqClient_7"),
    ("INHERITED_TOKEN", "ZqInherited_7"),
    ("PORT", "65432"),
];
const FILES: [(&str, &str); 3] = [
    ("login", "ZqLogin_7\n"),
    ("copied.conf", "password: ZqCopy_7\n"),
    ("uploaded.conf", "secret = ZqUpload_7\n"),
];
const FLAGS: [&str; 4] = [
    "--set",
    r#"cluster.command=["...","--secret","ZqList 7"]"#,
    "--set",
    "cluster.env.SET_PASSWORD='ZqSet_7'",
];
/// The secrets that the variables do not have.
const OTHERS: &str =
    "ZqFlag_7,ZqWritten_7,ZqUrl/7,ZqHeader_7,ZqFiles_7,ZqLogin_7,ZqCopy_7,ZqUpload_7,ZqList 7,ZqSet_7";
/// The files of a trial that may have secrets: what it was given, and what the nodes have stored.
const UNREDACTED: [&str; 3] = ["plan.json", "campaign.toml", "data"];

/// Runs the program, with or without the variables. Returns its exit code and its output.
fn run(store: &Store, words: &str, flags: &[&str], has_variables: bool) -> (Option<i32>, String) {
    let mut command = program_command();
    command.args(words.split(' ')).args(flags).current_dir(&store.0).env("ELENCHUS_LOG", "trace");
    command.env("PYTHONPATH", Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/python"));
    command.env("PYTHONDONTWRITEBYTECODE", "1");
    if has_variables {
        command.envs(VARIABLES);
    }
    let output = command.output().unwrap();
    (output.status.code(), text(&output.stdout) + &text(&output.stderr))
}

fn files_below(path: &Path) -> Vec<PathBuf> {
    if path.is_symlink()
        || UNREDACTED.iter().any(|name| path.ends_with(name)) && !path.ends_with("campaign/campaign.toml")
    {
        return Vec::new();
    }
    match path.read_dir() {
        Ok(entries) => entries.flat_map(|entry| files_below(&entry.unwrap().path())).collect(),
        Err(_) => vec![path.into()],
    }
}

/// The name and the result of each checker, with the signatures of its findings.
fn results(trial: &Path) -> Vec<String> {
    let result = |it: &Value| format!("{} {} {}", it["checker"], it["validity"], it["figures"]["signatures"]);
    Verdicts::of(trial).all().iter().map(result).collect()
}

#[test]
fn no_output_has_a_planted_secret() {
    if !is_here("python3") {
        return;
    }
    let _turn = live::turn();
    let store = Store::new("planted");
    let secrets = VARIABLES.iter().map(|(_, value)| *value).filter(|value| value.starts_with("Zq"));
    let secrets = Vec::from_iter(secrets.chain(OTHERS.split(',')));
    let inputs =
        [("db.toml", CAMPAIGN), ("leak.py", include_str!("secrets.py")), ("planted", &secrets.join("\n"))];
    for (name, text) in inputs.into_iter().chain(FILES) {
        fs::write(store.0.join(name), text).unwrap();
    }
    let traces = Command::new("python3").args(["leak.py", "traces"]).current_dir(&store.0).output().unwrap();
    let traces = text(&traces.stdout);
    assert!(traces.lines().count() > 3 * secrets.len(), "{traces}");
    let expect_clean = |place: &str, text: &str| {
        for trace in traces.lines() {
            assert_eq!(text.lines().find(|line| line.contains(trace)), None, "{place} has {trace}");
        }
    };
    let step = |words: &str, flags: &[&str], has_variables: bool, code: i32| {
        let (ended, said) = run(&store, words, flags, has_variables);
        assert_eq!(ended, Some(code), "{words}: {said}");
        expect_clean(words, &said);
        said
    };
    let expect_clean_files = || {
        for path in files_below(&store.0.join("store")) {
            let text = String::from_utf8_lossy(&fs::read(&path).unwrap()).into_owned();
            expect_clean(&path.to_string_lossy(), &text);
            if path.extension().is_some_and(|it| it == "json" || it == "jsonl") {
                let mut values = serde_json::Deserializer::from_str(&text).into_iter::<Value>();
                assert!(values.all(|value| value.is_ok()), "{}", path.display());
            }
        }
    };

    step("plan db.toml", &FLAGS, true, 0);
    let said =
        step("test db.toml --seed 1 --junit store/out/a.xml --summary store/out/a.md", &FLAGS, true, 1);
    for part in ["server says [redacted]", "checker says [redacted]", "postgres listens on 65432"] {
        assert!(said.contains(part), "{part}: {said}");
    }
    let trial = store.0.join("store/latest").canonicalize().unwrap();
    let first = results(&trial);
    for finding in [r#""crashes" "invalid""#, r#""linearizability" "invalid""#, r#""log-patterns" "invalid""#]
    {
        assert!(first.iter().any(|result| result.starts_with(finding)), "{finding}: {first:#?}");
    }
    assert!(!said.contains("which matches `redacted`"), "{said}");
    let history = fs::read_to_string(trial.join("history.jsonl")).unwrap();
    assert!(history.contains("client says [redacted"), "{history}");
    let campaign =
        "campaign db.toml --seed 1 --count 1 --json --junit store/out/b.xml --summary store/out/b.md";
    step(campaign, &FLAGS, true, 1);
    let results_file =
        files_below(&store.0.join("store")).into_iter().find(|it| it.ends_with("results.jsonl"));
    let results_file = results_file.unwrap();
    step(&format!("{campaign} --resume"), &FLAGS, true, 1);
    assert!(!store.0.join("store/db/campaign-1.2").exists(), "the campaign resumes");
    expect_clean_files();
    let plan = fs::read_to_string(trial.join("plan.json")).unwrap();
    assert!(!plan.contains("ZqList") && !plan.contains("ZqSet"), "{plan}");

    // Later commands know neither the variables nor the files.
    FILES.iter().for_each(|(name, _)| fs::write(store.0.join(name), "").unwrap());
    let trial_name = trial.to_str().unwrap();
    fs::write(store.0.join("planted"), "").unwrap();
    step("check --run-checkers --json", &[trial_name], false, 1);
    assert_eq!(results(&trial), first);
    step(
        "merge --junit store/out/c.xml --summary store/out/c.md",
        &[results_file.to_str().unwrap()],
        false,
        1,
    );
    step("report --bundle -o db.tgz", &[trial_name], false, 0);
    let archive = GzDecoder::new(fs::File::open(store.0.join("db.tgz")).unwrap());
    tar::Archive::new(archive).unpack(store.0.join("store/out")).unwrap();
    assert!(store.0.join("store/out/db-1/logs/n1/output.log").exists());
    expect_clean_files();
}

#[test]
fn an_exit_stays_expected_when_its_message_loses_a_secret() {
    if !is_here("python3") {
        return;
    }
    let _turn = live::turn();
    let store = Store::new("expected-secret");
    let exits_once = r#"env.DB_PASSWORD = { env = "OF_CLIENT" }
command = ["sh", "-c", '''
if [ -e {data}/killed ] && [ ! -e {data}/failed ]; then
    touch {data}/failed; echo "FATAL: no login as $DB_PASSWORD yet"; exit 1
fi
touch {data}/killed; exec "$@"''', "sh", "#;
    let campaign = detached("kill.nodes = 'n1'", "keep").replacen("command = [", exits_once, 1);
    let campaign = campaign.replace(r#""10s""#, r#""3s""#).replace(r#""4s""#, r#""500ms""#);
    fs::write(store.0.join("db.toml"), campaign).unwrap();
    let (_, said) =
        run(&store, "test db.toml --set", &[r"cluster.audit.expected-exits=['login as \w+ yet']"], true);
    assert!(said.contains("as `expected-exits` allows") && !said.contains("ZqClient"), "{said}");
}

#[test]
fn a_syntax_error_does_not_quote_a_secret() {
    let store = Store::new("secret-syntax");
    fs::write(store.0.join("db.toml"), "[cluster]\nenv.DB_PASSWORD = 'ZqWritten_7' oops\n").unwrap();
    let (_, said) = store.run("plan db.toml");
    assert!(said.contains("DB_PASSWORD = '[redacted]' oops"), "{said}");
}

#[test]
fn a_bundle_needs_the_variable_of_a_password_that_the_logs_keep() {
    if !is_here("python3") {
        return;
    }
    let _turn = live::turn();
    let store = Store::new("weak-secret");
    let logs = r#"env.DB_PASSWORD = { env = "WEAK" }
command = ["sh", "-c", 'echo "login with $DB_PASSWORD"; exec "$@"', "sh", "#;
    let campaign = detached("kill.nodes = 'n1'", "keep").replacen("command = [", logs, 1);
    let campaign = campaign.replace(r#""10s""#, r#""1s""#).replace(r#""4s""#, r#""200ms""#);
    fs::write(store.0.join("db.toml"), format!("log-pattern = [{{ pattern = 'login' }}]\n{campaign}"))
        .unwrap();
    let output =
        program_command().args(["test", "db.toml"]).current_dir(&store.0).env("WEAK", "sesame").output();
    let said = text(&output.unwrap().stdout);
    assert!(said.contains("login with [redacted]") && !said.contains("sesame"), "{said}");
    let (code, said) = store.run("report --bundle store/latest");
    assert!(code == Some(254) && said.contains("set WEAK as it was in the trial"), "{said}");
}

#[test]
fn heal_asks_for_the_secret_of_an_undo_command_and_then_runs_it() {
    let schedule = "schedule = [{ at = '200ms', for = '50s', fault.mine.nodes = 'n1' }]";
    let fault = "[fault.mine]\ninject = 'touch {campaign}/injected'\nheal = 'true'";
    let Some(store) = causes::project(&format!("{schedule}\n{}\n{fault}", causes::CAMPAIGN)) else { return };
    let _turn = live::turn();
    let heal = "fault.mine.heal=echo --password ZqUndo_7 > {campaign}/healed";
    let mut program = program_command();
    program.args(["test", "c.toml", "--time-limit", "60s", "--set", heal]).current_dir(&store.0);
    let mut killed = program.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let deadline = Instant::now() + Duration::from_secs(45);
    while !store.0.join("injected").exists() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(50));
    }
    killed.kill().unwrap();
    killed.wait().unwrap();
    assert!(!fs::read_to_string(store.0.join("store/latest/undo.jsonl")).unwrap().contains("ZqUndo"));

    // The trial's processes take a moment to end.
    while !store.run("heal").1.contains("set the variable ELENCHUS_SECRET_1") {
        assert!(Instant::now() < deadline, "{}", store.run("heal").1);
    }
    let healed =
        program_command().arg("heal").current_dir(&store.0).env("ELENCHUS_SECRET_1", "ZqUndo_7").status();
    assert!(healed.unwrap().success());
    assert_eq!(fs::read_to_string(store.0.join("healed")).unwrap(), "--password ZqUndo_7\n");
}
