//! Shared by the end-to-end tests: a temporary store, the program, and the files of a trial.

#![allow(dead_code)] // Each test binary uses a part of this.

pub mod kubernetes;
pub mod live;
pub mod needs;
pub mod parallel;
pub mod ports;
pub mod sample;
pub mod steps;
pub mod verdicts;

use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

#[allow(unused_imports)]
pub use needs::{in_path, is_here, required, skip};

/// A temporary store, which is removed at the end of the test unless the test fails.
pub struct Store(pub PathBuf);

impl Store {
    /// Creates a store that every user may write to, so that a test can run the program without privileges.
    pub fn new(name: &str) -> Store {
        let directory = tempfile::TempDir::with_prefix(format!("elenchus-test-{name}-"));
        let path = directory.expect("a temporary directory").keep();
        use std::os::unix::fs::PermissionsExt;
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o777)).expect("our own folder");
        Store(path)
    }

    /// Runs the program in this folder with arguments separated by spaces. Returns its exit code and its
    /// output.
    pub fn run(&self, words: &str) -> (Option<i32>, String) {
        let mut command = program_command();
        let output = command.args(words.split_whitespace()).current_dir(&self.0).output();
        let output = output.expect("the program starts");
        (output.status.code(), text(&output.stdout) + &text(&output.stderr))
    }

    /// The folder of the latest trial.
    pub fn latest(&self) -> PathBuf {
        self.0.join("latest").canonicalize().expect("a finished trial")
    }

    /// The folder of the current or latest trial, if there is one.
    pub fn current(&self) -> Option<PathBuf> {
        self.0.join("current").canonicalize().ok()
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the store is kept: {}", self.0.display());
        } else {
            #[expect(clippy::disallowed_methods, reason = "a directory of this test")]
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }
}

/// The program under test.
pub fn program() -> &'static str {
    env!("CARGO_BIN_EXE_elenchus")
}

/// The command that runs it.
pub fn program_command() -> Command {
    let mut command = Command::new(program());
    command.envs(needs::DIRECT_PATH.iter().map(|path| ("PATH", path)));
    command
}

/// Runs the program to its end.
pub fn elenchus(arguments: &[&str]) -> Output {
    program_command().args(arguments).output().expect("the program starts")
}

/// Checks the exit code; a failure shows the program's output.
#[track_caller]
pub fn expect_code(output: &Output, code: i32) {
    assert_eq!(output.status.code(), Some(code), "{}{}", text(&output.stdout), text(&output.stderr));
}

/// A port for a server that the test starts.
pub fn free_port() -> u16 {
    ports::listener().local_addr().expect("bound").port()
}

/// The line with which an unoptimised program begins.
pub const UNOPTIMISED: &str = "note: this build is unoptimised; for a fast one, use `cargo run --release`\n";

/// Output as text. It is the same in every profile, because [`UNOPTIMISED`] is left out.
pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes.strip_prefix(UNOPTIMISED.as_bytes()).unwrap_or(bytes)).into_owned()
}

/// Reads a JSON file.
#[track_caller]
pub fn json(path: &Path) -> Value {
    let bytes = std::fs::read(path).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    serde_json::from_slice(&bytes).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}

/// The events of a trial, in order.
pub fn events(folder: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(folder.join("history.jsonl")).expect("a history");
    text.lines().skip(1).map(|line| serde_json::from_str(line).expect("a line of JSON")).collect()
}

/// Processes, other than zombies, whose command line contains `marker`.
pub fn processes_naming(marker: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir("/proc").expect("/proc").flatten() {
        let path = entry.path();
        if entry.file_name().to_str().is_none_or(|name| name.parse::<u32>().is_err()) {
            continue;
        }
        let stat = std::fs::read_to_string(path.join("stat")).unwrap_or_default();
        let is_zombie = stat.rsplit(") ").next().is_some_and(|rest| rest.starts_with('Z'));
        let command = text(&std::fs::read(path.join("cmdline")).unwrap_or_default()).replace('\0', " ");
        if !is_zombie && command.contains(marker) {
            found.push(format!("{}: {command}", entry.file_name().to_string_lossy()));
        }
    }
    found
}

/// A campaign with this fault and one node, whose worker has a session of its own (`detached.py`). With
/// `forget` the store loses all data when the worker is killed.
pub fn detached(fault: &str, option: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    let (store, client) =
        (folder.join("tests/common/detached.py"), folder.join("examples/python-client/client.py"));
    format!(
        r#"workload = "register"
nodes = 1
rate = 100
concurrency = 4
time-limit = "10s"
[[schedule]]
at = "4s"
for = "200ms"
fault = {{ {fault} }}
[cluster]
command = ["python3", "{{dir}}/store.py", "{{ip}}", "{{port.client}}", "{{data}}/log", "{option}"]
ports = {{ client = 7000 }}
ready = {{ tcp = "{{ip}}:{{port.client}}" }}
client = {{ kind = "exec", command = ["python3", "{client}"] }}
[cluster.files]
"store.py" = {{ file = "{store}" }}
"#,
        store = store.display(),
        client = client.display()
    )
}

/// The same campaign without its schedule.
pub fn unscheduled_detached(option: &str) -> String {
    let campaign = detached("", option);
    let (keys, rest) = campaign.split_once("[[schedule]]").expect("it has one");
    format!("{keys}{}", &rest[rest.find("[cluster]").expect("it has one")..])
}

/// The proofs of all faults of this kind, and whether each shows a hit.
pub fn proofs(folder: &Path, kind: &str) -> Vec<(String, bool)> {
    let proof = |event: Value| {
        let proof = &event["value"]["proof"];
        Some((proof["text"].as_str()?.to_owned(), proof["hit"] == true))
    };
    events(folder).into_iter().filter(|event| event["f"] == kind).filter_map(proof).collect()
}

/// Checks that the command is refused before it starts anything, and that the message has all of these words.
#[track_caller]
pub fn refused(arguments: &[&str], words: &[&str]) {
    let output = elenchus(arguments);
    expect_code(&output, 254);
    let said = text(&output.stderr);
    for word in words {
        assert!(said.contains(word), "`{word}` is missing in: {said}");
    }
}
