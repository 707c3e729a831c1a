//! The client kind `shelf`, which this program adds, in campaigns.

#[path = "../../../../tests/common/ports.rs"]
mod ports;

use std::process::{Child, Command};
use tempfile::TempDir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_rust-system");
/// A program without the client kind.
const OTHER_PROGRAM: &str = env!("CARGO_BIN_EXE_without-shelf");

/// A node on loopback, whose directory has its `log` and a `campaign.toml` that describes it.
struct Server {
    process: Child,
    directory: TempDir,
}

impl Server {
    fn start() -> Server {
        let address = ports::listener().local_addr().expect("bound").to_string();
        let directory = campaign(&format!(
            "external = true\naddresses = {{ n1 = '{address}' }}\nready = {{ tcp = '{{ip}}:{{port.client}}' }}\n\
             client = {{ kind = 'shelf', namespace = 'mine/' }}"
        ));
        let mut node = Command::new(PROGRAM);
        let process = node.args(["shelf-node", &address, "-", "log"]).current_dir(&directory).spawn();
        Server { process: process.expect("the node starts"), directory }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A directory with a `campaign.toml` that has these keys in `[cluster]`.
fn campaign(cluster: &str) -> TempDir {
    let directory = TempDir::new().expect("a temporary directory");
    let text = format!("time-limit = '2s'\nrate = 50\ntimeout = '10s'\n[cluster]\n{cluster}\n");
    std::fs::write(directory.path().join("campaign.toml"), text).expect("a file");
    directory
}

/// Runs a program in a directory, and expects this exit code and this text in its output.
#[track_caller]
fn expect(program: &str, directory: &TempDir, arguments: &str, code: i32, text: &str) {
    let output = Command::new(program).args(arguments.split(' ')).current_dir(directory).output();
    let output = output.expect("the program starts");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.code() == Some(code) && said.contains(text), "{}: {said}", output.status);
}

#[test]
fn every_command_knows_the_kind_and_another_program_refuses_its_trial() {
    let server = Server::start();
    let directory = &server.directory;
    expect(PROGRAM, directory, "test campaign.toml --seed 1", 0, "linearizab");
    let log = std::fs::read_to_string(directory.path().join("log")).expect("the node's log");
    assert!(!log.is_empty() && log.lines().all(|line| line.starts_with("[\"mine/")), "{log}");

    expect(PROGRAM, directory, "check store/latest", 0, "linearizab");
    expect(PROGRAM, directory, "report store/latest", 0, "index.html");
    expect(PROGRAM, directory, "client check --campaign campaign.toml --timeout 30s", 0, "append");
    expect(PROGRAM, directory, "doctor -v campaign.toml", 0, "all templates are valid");
    expect(PROGRAM, directory, "list", 0, "JSON lines over TCP");

    let refusal = "client kind `shelf` was added by another program";
    expect(OTHER_PROGRAM, directory, "check store/latest", 254, refusal);
    expect(OTHER_PROGRAM, directory, "plan campaign.toml", 254, "unknown variant `shelf`");
    // A report shows the stored verdicts, for which the kind is not needed.
    expect(OTHER_PROGRAM, directory, "report store/latest", 0, "index.html");
}

#[test]
fn mistakes_in_its_keys_are_refused_like_those_of_built_in_kinds() {
    for (client, error) in [
        ("{ kind = 'shelve' }", "`shelf`"),
        ("'shelf'", "or { kind = \"shelf\", namespace = \"NAME/\" }"),
        ("{ kind = 'shelf' }", "missing field `namespace`"),
        ("{ kind = 'shelf', namespace = 'a/', space = 1 }", "unknown field `space`"),
        ("{ kind = 'shelf', namespace = 1 }", "line 6"),
        ("{ kind = 'shelf', namespace = 'a' }", "client.namespace: must end with `/`"),
        ("{ kind = 'shelf', namespace = 'a/' }", "client.address: `{port.client}`: no such port"),
    ] {
        let directory = campaign(&format!("command = ['node']\nclient = {client}"));
        expect(PROGRAM, &directory, "plan campaign.toml", 254, error);
    }
}
