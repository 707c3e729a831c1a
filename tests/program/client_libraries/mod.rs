//! The libraries in `clients/`, and the part of the protocol that they use.

mod multiplexing;
mod own_tests;
mod projects;
mod transcripts;

use crate::common::{Store, is_here, program_command, skip, text};
use std::path::{Path, PathBuf};

fn source(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn has_toolchain(language: &str) -> bool {
    is_here(match language {
        "python" => "python3",
        "java" => "javac",
        other => other,
    })
}

/// A directory in which a user works.
struct Project(Store);

impl Project {
    fn init(template: &str, test: &str) -> Project {
        let project = Project(Store::new(&format!("{}-{test}", template.replace('/', "-"))));
        project.expect(&format!("init {template}"), 0);
        project
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.0.join(name)
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap()
    }

    fn replace(&self, name: &str, from: &str, to: &str) {
        let old = self.read(name);
        assert!(old.contains(from), "{name} lacks {from}");
        std::fs::write(self.path(name), old.replacen(from, to, 1)).unwrap();
    }

    /// Runs Elenchus there, and returns its output; `None` if the kernel allows no namespaces.
    #[track_caller]
    fn expect(&self, words: &str, code: i32) -> Option<String> {
        let mut command = program_command();
        command
            .args(words.split(' '))
            .current_dir(self.path(""))
            .env("CLASSPATH", crate::common::needs::ZOOKEEPER_JAR);
        let output = command.output().unwrap();
        let said = text(&output.stdout) + &text(&output.stderr);
        if said.contains("no isolation") {
            skip("namespaces", "the kernel grants no namespaces");
            return None;
        }
        assert_eq!(output.status.code(), Some(code), "{words}: {said}");
        Some(said)
    }
}
