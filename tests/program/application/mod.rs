//! A command as the workload, its workers, and the commands `up` and `fault`.

mod calls;
mod connections;
mod django;
mod evidence;
mod faults;
mod files;
mod findings;
mod fixtures;
mod lifetime;
mod output;
mod refusals;
mod runners;
mod runs;
mod secrets;
mod servers;
mod setup;
mod suites;
mod sweeps;

use crate::common::live::{User, command, turn};
use crate::common::verdicts::Verdicts;
use crate::common::{Store, is_here, skip, text};
use std::path::PathBuf;
use std::process::Command;

const CAMPAIGN: &str = r#"
nodes = 1

[cluster]
command = ["python3", "{campaign}/jobs.py", "server", "{ip}"]
ports = { client = 7000 }
ready = { tcp = "{ip}:{port.client}" }

[cluster.audit]

[application.env]
JOBS_URL = "{ip}:{port.client}"
JOBS_SOCKET = false
"#;

/// The shell command for one request.
const ASK: &str = "python3 jobs.py ask";

/// A user's project with `jobs.py` and a campaign. The store is beside it.
struct Project {
    store: Store,
    user: User,
}

/// The exit code and the output of the program.
struct Ended {
    code: Option<i32>,
    said: String,
}

impl Project {
    /// `None` if this machine cannot run its nodes.
    fn new(user: User) -> Option<Project> {
        if !is_here("python3") || !has_namespaces() {
            return None;
        }
        let project = Project { store: Store::new("application"), user };
        std::fs::create_dir(project.directory()).expect("our own directory");
        project.write("jobs.py", include_str!("jobs.py"));
        project.write("campaign.toml", CAMPAIGN);
        Some(project)
    }

    fn directory(&self) -> PathBuf {
        self.store.0.join("project")
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.directory().join(name), text).expect("our own directory");
    }

    /// The program in the project's directory. `words` are split as by a shell.
    fn command(&self, words: &str) -> Command {
        let mut words = shlex::split(words).expect("balanced quotes");
        words.insert(1, format!("--store={}", self.store.0.display()));
        let mut program = command(self.user, &Vec::from_iter(words.iter().map(String::as_str)));
        program.current_dir(self.directory());
        program
    }

    fn run(&self, words: &str) -> Ended {
        Ended::of(&mut self.command(words))
    }

    /// Runs a trial whose command is a shell script.
    fn test(&self, flags: &str, script: &str) -> Ended {
        Ended::of(self.command(&format!("test campaign.toml {flags} -- sh -c")).arg(script))
    }

    fn verdicts(&self) -> Verdicts {
        Verdicts::of(&self.store.latest())
    }
}

impl Ended {
    fn of(program: &mut Command) -> Ended {
        let _turn = turn();
        let output = program.output().expect("the program starts");
        Ended { code: output.status.code(), said: text(&output.stdout) + &text(&output.stderr) }
    }

    #[track_caller]
    fn expect(&self, code: i32, parts: &[&str]) {
        assert_eq!(self.code, Some(code), "{}", self.said);
        for part in parts {
            assert!(self.said.contains(part), "`{part}` is missing in:\n{}", self.said);
        }
    }
}

fn has_namespaces() -> bool {
    let unshare = Command::new("unshare").args(["-Urnpf", "true"]).output();
    let has_them = unshare.is_ok_and(|output| output.status.success());
    if !has_them {
        skip("namespaces", "the kernel grants no namespaces");
    }
    has_them
}
