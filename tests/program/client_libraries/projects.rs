//! The projects that `init` writes, as they are and as users change them.

use super::{Project, has_toolchain, source};
use crate::common::live::turn;
use crate::common::parallel::all_at_once;
use crate::common::proofs;
use crate::common::verdicts::Verdicts;
use crate::systems::binary;
use std::process::Command;

const SHORT: &str = "test campaign.toml --time-limit 2s --nemesis none";
const CHECK: &str = "client check --campaign campaign.toml";

fn starter_works(language: &str) -> Option<()> {
    if !has_toolchain(language) {
        return None;
    }
    let _turn = turn();
    let project = Project::init(language, "starter");
    project.expect(SHORT, 0)?;
    let stale_reads_are_found = || {
        project.expect(&format!("{SHORT} --variant stale-reads"), 1);
        Verdicts::of(&project.path("store/latest")).expect("linearizability", "invalid");
    };
    let client_passes = || assert!(project.expect(CHECK, 0).unwrap().contains("multiplex"));
    all_at_once(&[&stale_reads_are_found, &client_passes]);
    project.expect(&format!("init {language}"), 254).map(drop)
}

#[test]
fn the_python_starter_works() {
    starter_works("python");
}

#[test]
fn the_go_starter_works() {
    starter_works("go");
}

#[test]
fn the_java_starter_works() {
    starter_works("java");
}

fn python(test: &str) -> Option<Project> {
    has_toolchain("python").then(|| Project::init("python", test))
}

#[test]
fn a_driver_that_uses_the_advertised_address_gets_faults_and_is_checked() {
    let Some(project) = python("advertised") else { return };
    let _turn = turn();
    let connect = "self.stream = socket.create_connection((node.ip, node.port)";
    let discover = "socket.create_connection((node.ip, node.port)).close(); self.stream = socket.create_connection(('10.77.0.1', 7000)";
    project.replace("client.py", connect, discover);
    let fault = "schedule = [{ at = '1s', for = '1s', fault = { connections = { nodes = 'all', mode = { reset = '50%' } } } }]";
    project.replace("campaign.toml", "[cluster]", &format!("{fault}\n[cluster]"));
    let Some(_) = project.expect("test campaign.toml --time-limit 2500ms --nemesis none", 0) else { return };
    let proofs = proofs(&project.path("store/latest"), "connections");
    assert!(proofs.iter().any(|(_, hit)| *hit), "{proofs:?}");

    project.replace("client.py", "raise ConnectionError", "raise elenchus.Failed");
    assert!(project.expect(CHECK, 1).unwrap().contains("answered fail, but the write took effect"));
}

#[test]
fn connections_that_share_their_socket_fail_the_check() {
    let Some(project) = python("shared-socket") else { return };
    let _turn = turn();
    project.replace("client.py", "self.stream =", "StoreClient.stream =");
    let Some(said) = project.expect(CHECK, 1) else { return };
    assert!(said.contains("its own thread and state"), "{said}");
}

#[test]
fn a_survivor_that_mixes_up_replies_fails_the_check() {
    let Some(project) = python("survivor") else { return };
    let _turn = turn();
    project.replace("client.py", ".makefile(\"rwb\")", "; self.survives_info = True");
    project.replace("client.py", "stream.write", "stream.sendall");
    project.replace("client.py", "self.stream.flush()", "");
    project.replace("client.py", "readline()", "recv(1000)");
    let Some(said) = project.expect(CHECK, 1) else { return };
    assert!(said.contains("took the late reply"), "{said}");
}

#[test]
fn a_method_with_the_wrong_signature_is_an_error() {
    for (language, file, right, wrong) in [
        ("python", "client.py", "def delete(self, key: str)", "def delete(self)"),
        ("go", "client.go", ") CAS(", ") Cas("),
        ("java", "src/StoreClient.java", "@Override\n  public boolean cas", "public boolean CAS"),
    ] {
        if has_toolchain(language) {
            let project = Project::init(language, "signature");
            project.replace(file, right, wrong);
            assert!(project.expect("plan campaign.toml", 254).unwrap().contains(" must "));
        }
    }
}

#[test]
fn the_client_answers_the_leader_probe_and_the_audit() {
    let Some(project) = python("questions") else { return };
    let _turn = turn();
    let methods = "def leader(self): return self.name == 'n2'
    def members(self): return ['n1', 'n2']
    def digest(self): return '1 9f2c'
    def close";
    project.replace("client.py", "def close", methods);
    project.replace("client.py", "self.stream =", "self.name = node.name; self.stream =");
    project.replace("client.py", "(node.ip,", "('10.77.0.1',");
    let keys = "nodes = 2\naudit = true\nschedule = [{ at = '1s', for = '300ms', fault = { pause = { nodes = 'primaries' } } }]";
    project.replace("campaign.toml", "nodes = 1", keys);
    let Some(_) = project.expect(SHORT, 0) else { return };
    let verdicts = Verdicts::of(&project.path("store/latest"));
    for (checker, words) in [("replicas", "have the same digest"), ("members", "list the same members")] {
        let verdict = verdicts.expect(checker, "valid");
        assert!(verdict["why"].to_string().contains(words), "{verdict}");
    }
    let proofs = proofs(&project.path("store/latest"), "pause");
    assert!(proofs[0].0.contains("n2"), "{proofs:?}");

    project.replace("client.py", "'1 9f2c'", "'1 ' + self.name");
    project.expect(SHORT, 1);
    let verdicts = Verdicts::of(&project.path("store/latest"));
    let why = verdicts.expect("replicas", "invalid")["why"].to_string();
    assert!(why.contains("different digests"), "{why}");
}

fn driver_works(language: &str, client: &str, system: &str) -> Option<()> {
    if !has_toolchain(language) {
        return None;
    }
    binary(system)?;
    let _turn = turn();
    let directory = format!("examples/drivers/{language}");
    let project = Project::init(&directory, "driver");
    assert!(project.read(&format!("{directory}/{client}")).lines().count() <= 40);
    project.expect(&format!("test {directory}/campaign.toml"), 0)?;
    project.expect(&format!("test {directory}/campaign.toml --variant stale-reads"), 1)?;
    project.expect(&format!("client check --campaign {directory}/campaign.toml"), 0).map(drop)
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_real_drivers_are_valid_unless_their_reads_are_stale() {
    driver_works("python", "client.py", "mongodb");
    driver_works("go", "client.go", "etcd");
    driver_works("java", "src/Znodes.java", "zookeeper");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_the_example_clients_of_all_releases_pass() {
    let _turn = turn();
    for commit in ["baa6c8e", "5cf4355", "cdf05a8", "9c007d9"] {
        let Some(project) = python(commit) else { return };
        let mut unpack = Command::new("sh");
        unpack.args(["-c", "git archive \"$0\" examples | tar -xC \"$1\"", commit]).arg(project.path(""));
        assert!(unpack.current_dir(source("")).status().unwrap().success());
        for example in ["python-client", "bash-client", "redirecting-client"] {
            let campaign = format!("examples/{example}/campaign.toml");
            if project.path(&campaign).exists() {
                project.expect(&format!("client check --campaign {campaign}"), 0);
            }
        }
    }
}
