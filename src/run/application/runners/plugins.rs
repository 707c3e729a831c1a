//! Writes the plugins to a trial's directory, and makes the application's processes load them.

use super::super::environment::Environment;
use super::super::workspace;
use super::{go, jvm};
use crate::settings::application::{Application, Variable, WorkerCommand};
use elenchus_core::command_run::COMMAND;
use elenchus_systems::proxy::TestEvents;
use std::path::{Path, PathBuf};
use std::{fs, io};

macro_rules! embedded {
    ($($path:literal),* $(,)?) => { &[$(($path, include_str!(concat!("plugins/", $path)))),*] };
}

const FILES: &[(&str, &str)] = embedded![
    "go/causes.go",
    "go/events.go",
    "go/failures.go",
    "go/fmt.go",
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
    "node/http-statuses.cjs",
    "node/jest.cjs",
    "node/node-test.cjs",
    "node/preload.cjs",
    "node/socket-errors.cjs",
    "node/sockets.cjs",
    "node/tests.cjs",
    "node/timer-errors.cjs",
    "node/vitest.cjs",
    "python/_elenchus_bytecode.py",
    "python/_elenchus_databases.py",
    "python/_elenchus_django.py",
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
const SELECTION_VARIABLE: &str = "ELENCHUS_TEST_SELECTION";
const REAL_COMMITS: &str = "ELENCHUS_REAL_COMMITS";
/// The variables that apply to the command's tests, and not to any that its set-up runs.
pub(in crate::run) const SELECTION_VARIABLES: [&str; 2] = [SELECTION_VARIABLE, REAL_COMMITS];
/// With this variable, the plugin ends a runner before its first test.
pub(in crate::run) const ONLY_PREPARE: &str = "ELENCHUS_ONLY_PREPARE";
const NODE_OPTIONS: &str = "NODE_OPTIONS";
const NODE_PERMISSION_FLAGS: [&str; 2] = ["--permission", "--experimental-permission"];
const NODE_PERMISSION_NOTE: &str = "note: with --permission, Node.js cannot load Elenchus's plugin, so errors are judged by their \
                                    text, calls have no test or line, and application.tests selects nothing; remove that \
                                    flag to get these back";

/// The plugins of one trial.
pub(in crate::run) struct Plugins {
    directory: PathBuf,
    /// That of the hunt. It has the plugins too, so that Python compiles them only once.
    cache: Option<PathBuf>,
    project: PathBuf,
    setup_flag: PathBuf,
    has_selection: bool,
    has_real_commits: bool,
    has_workers: bool,
    /// Under its permission model, Node.js would die of a plugin that it may not read.
    has_node_permissions: bool,
    /// `None` unless the application may run Go.
    go_flags: Option<String>,
    /// `None` unless it may run Java, and the plugin could be built.
    java_options: Option<String>,
}

impl Plugins {
    pub fn install(application: &Application, trial: &Path, cache: Option<PathBuf>) -> io::Result<Plugins> {
        let directory = workspace::plugins(trial);
        write_plugins(&directory)?;
        fs::write(directory.join(SELECTION), application.tests.join("\n") + "\n")?;
        let runs_go = mentions(application, &["go", "gotestsum", "make"])
            || is_in_project_with(application, &["go.mod"]);
        let go_flags =
            runs_go.then(|| go::flags(&directory, &application.directory).unwrap_or(go::NO_CACHE.into()));
        let runs_java = mentions(application, &["java", "mvn", "mvnw", "gradle", "gradlew"])
            || is_in_project_with(application, &["pom.xml", "build.gradle", "build.gradle.kts"]);
        let java_options = runs_java.then(|| jvm::options(&directory)).flatten();
        let has_node_permissions = has_node_permissions(application);
        if has_node_permissions {
            message!("{NODE_PERMISSION_NOTE}");
        }
        Ok(Plugins {
            directory,
            cache,
            project: workspace::project(application)?,
            setup_flag: workspace::setup_flag(trial),
            has_selection: !application.tests.is_empty(),
            has_real_commits: !application.tests.is_empty() && application.real_commits != Some(false),
            has_workers: !application.worker.is_empty(),
            has_node_permissions,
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
        let mut set = |name: &str, value: String| environment.general.insert(name.into(), value);
        set("ELENCHUS_TEST_EVENTS", text(&self.events_file(caller)));
        set("ELENCHUS_PROJECT", text(&self.project));
        if caller == COMMAND {
            set("ELENCHUS_SETUP_FLAG", text(&self.setup_flag));
        }
        if self.has_selection {
            set(SELECTION_VARIABLE, text(&self.directory.join(SELECTION)));
        }
        if self.has_real_commits {
            set(REAL_COMMITS, "1".into());
        }
        if self.has_workers {
            set("ELENCHUS_HAS_WORKERS", "1".into());
        }
        if let Some(cache) = &self.cache {
            set("ELENCHUS_BYTECODE", text(&cache.join("bytecode")));
        }
        let python = self.cache.as_ref().unwrap_or(&self.directory).join("python");
        environment.prepend("PYTHONPATH", &text(&python), ":");
        let preload = serde_json::json!(text(&self.directory.join("node/preload.cjs")));
        if !self.has_node_permissions {
            environment.prepend(NODE_OPTIONS, &format!("--require {preload}"), " ");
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

pub(in crate::run) fn write_plugins(directory: &Path) -> io::Result<()> {
    for (name, text) in FILES {
        let path = directory.join(name);
        fs::create_dir_all(path.parent().unwrap_or(directory))?;
        fs::write(path, text)?;
    }
    Ok(())
}

/// Whether the set-up, the command or a worker names one of these programs.
pub(in crate::run) fn mentions(application: &Application, programs: &[&str]) -> bool {
    let lines = command_lines(application);
    lines.split_whitespace().any(|word| programs.contains(&word.rsplit('/').next().unwrap_or(word)))
}

/// Whether the command runs beside one of these files. It may then be a script that hides the name of the build tool.
fn is_in_project_with(application: &Application, files: &[&str]) -> bool {
    !application.command.is_empty() && files.iter().any(|file| application.directory.join(file).is_file())
}

/// Whether the command, a worker or `NODE_OPTIONS` turns on the permission model of Node.js.
fn has_node_permissions(application: &Application) -> bool {
    let options = match application.env.get(NODE_OPTIONS) {
        Some(Variable::Text(declared)) => declared.clone(),
        Some(_) => String::new(),
        None => std::env::var(NODE_OPTIONS).unwrap_or_default(),
    };
    let text = format!("{options} {}", command_lines(application));
    // A shell command may extend the variable, as in `NODE_OPTIONS="--permission $NODE_OPTIONS"`.
    let mut words = text.split(|c: char| c.is_whitespace() || "=\"'".contains(c));
    words.any(|word| NODE_PERMISSION_FLAGS.contains(&word))
}

/// Those of the set-up, the command and all workers, in one text.
fn command_lines(application: &Application) -> String {
    let of_workers =
        application.worker.values().flat_map(|worker| &worker.command).flat_map(WorkerCommand::words);
    Vec::from_iter(application.setup.iter().chain(&application.command).cloned().chain(of_workers)).join(" ")
}
