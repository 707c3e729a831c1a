//! Writes the plugins to a trial's directory, and makes the application's processes load them.

use super::super::environment::Environment;
use super::{go, jvm};
use crate::settings::application::{Application, WorkerCommand};
use elenchus_systems::proxy::TestEvents;
use std::path::{Path, PathBuf};
use std::{fs, io};

macro_rules! embedded {
    ($($path:literal),* $(,)?) => { &[$(($path, include_str!(concat!("plugins/", $path)))),*] };
}

const FILES: &[(&str, &str)] = embedded![
    "go/events.go",
    "go/failures.go",
    "go/net.go",
    "go/testing.go",
    "java/Agent.java",
    "java/Events.java",
    "java/Failures.java",
    "java/Frames.java",
    "java/Hooks.java",
    "java/Json.java",
    "java/Node.java",
    "java/Sends.java",
    "java/Tests.java",
    "java/Transformer.java",
    "node/crashes.cjs",
    "node/events.cjs",
    "node/failures.cjs",
    "node/frames.cjs",
    "node/jest.cjs",
    "node/node-test.cjs",
    "node/preload.cjs",
    "node/socket-errors.cjs",
    "node/sockets.cjs",
    "node/tests.cjs",
    "node/vitest.cjs",
    "python/_elenchus_errors.py",
    "python/_elenchus_events.py",
    "python/_elenchus_native.py",
    "python/_elenchus_pytest.py",
    "python/_elenchus_sockets.py",
    "python/_elenchus_start.py",
    "python/_elenchus_unittest.py",
    "python/sitecustomize.py",
];
const SELECTION: &str = "selection.txt";

/// The plugins of one trial.
pub(in crate::run) struct Plugins {
    directory: PathBuf,
    project: PathBuf,
    has_selection: bool,
    /// Under its permission model, Node.js would die of a plugin that it may not read.
    has_node_permissions: bool,
    /// `None` unless the application may run Go.
    go_flags: Option<String>,
    /// `None` unless it may run Java, and the plugin could be built.
    java_options: Option<String>,
}

impl Plugins {
    pub fn install(application: &Application, directory: PathBuf, project: PathBuf) -> io::Result<Plugins> {
        for (name, text) in FILES {
            let path = directory.join(name);
            fs::create_dir_all(path.parent().unwrap_or(&directory))?;
            fs::write(path, text)?;
        }
        fs::write(directory.join(SELECTION), application.tests.join("\n") + "\n")?;
        let runs_go = mentions(application, &["go", "gotestsum", "make"]);
        let go_flags =
            runs_go.then(|| go::flags(&directory, &application.directory).unwrap_or(go::NO_CACHE.into()));
        let runs_java = mentions(application, &["java", "mvn", "mvnw", "gradle", "gradlew"]);
        let java_options = runs_java.then(|| jvm::options(&directory)).flatten();
        Ok(Plugins {
            directory,
            project,
            has_selection: !application.tests.is_empty(),
            has_node_permissions: mentions(application, &["--permission", "--experimental-permission"]),
            go_flags,
            java_options,
        })
    }

    /// The events of the command or of a worker. Each has its own, so that a worker's crash fails no test.
    pub fn events(&self, caller: &str) -> io::Result<TestEvents> {
        TestEvents::create(&self.events_file(caller))
    }

    /// Adds the variables by which this process loads them.
    pub fn load(&self, caller: &str, environment: &mut Environment) {
        let text = |path: &Path| path.to_string_lossy().into_owned();
        environment.general.insert("ELENCHUS_TEST_EVENTS".into(), text(&self.events_file(caller)));
        environment.general.insert("ELENCHUS_PROJECT".into(), text(&self.project));
        if self.has_selection {
            environment
                .general
                .insert("ELENCHUS_TEST_SELECTION".into(), text(&self.directory.join(SELECTION)));
        }
        environment.prepend("PYTHONPATH", &text(&self.directory.join("python")), ":");
        let preload = serde_json::json!(text(&self.directory.join("node/preload.cjs")));
        if !self.has_node_permissions {
            environment.prepend("NODE_OPTIONS", &format!("--require {preload}"), " ");
        }
        if let Some(flags) = &self.go_flags {
            environment.prepend("GOFLAGS", flags, " ");
        }
        if let Some(options) = &self.java_options {
            environment.prepend("JAVA_TOOL_OPTIONS", options, " ");
        }
    }

    fn events_file(&self, caller: &str) -> PathBuf {
        self.directory.join(format!("{caller}.jsonl"))
    }
}

/// Whether the command or a worker names one of these programs or flags.
fn mentions(application: &Application, programs: &[&str]) -> bool {
    let of_workers =
        application.worker.values().flat_map(|worker| &worker.command).flat_map(WorkerCommand::words);
    let line = Vec::from_iter(application.command.iter().cloned().chain(of_workers)).join(" ");
    line.split_whitespace().any(|word| programs.contains(&word.rsplit('/').next().unwrap_or(word)))
}
