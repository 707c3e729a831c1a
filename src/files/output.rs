//! Files that a flag names as output. One is replaced only if it is empty, or an earlier output of its kind.
//!
//! In `merge --junit a.jsonl b.jsonl` the user has forgotten the file's name, and `a.jsonl` is an input.

use clap::builder::{PathBufValueParser, TypedValueParser};
use elenchus_secrets::{self as secrets, Syntax};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

/// How far into a file its mark is sought.
const START_BYTES: u64 = 4096;

/// A kind of output.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Output {
    name: &'static str,
    /// What every release has written at the start of such a file, and near the start.
    marks: [&'static str; 2],
    syntax: Syntax,
}

impl Output {
    pub const JUNIT: Output = Output {
        name: "JUnit file",
        marks: ["<?xml", "<testsuite name=\"elenchus\""],
        syntax: Syntax::Markup,
    };
    pub const SUMMARY: Output =
        Output { name: "summary", marks: ["## Elenchus: ", ""], syntax: Syntax::Prose };
    pub const GALLERY: Output =
        Output { name: "gallery", marks: ["# Bug gallery", ""], syntax: Syntax::Prose };
    pub const GRAPH: Output =
        Output { name: "DOT graph", marks: ["digraph anomaly {", ""], syntax: Syntax::Code };
    pub const DIAGRAM: Output =
        Output { name: "diagram", marks: ["<svg", "<defs><marker id=\"tip\""], syntax: Syntax::Markup };
    pub const INDEX: Output = Output {
        name: "campaign index",
        marks: [
            "<!DOCTYPE html>",
            "default-src 'none'; style-src 'unsafe-inline'; script-src 'self'; connect-src",
        ],
        syntax: Syntax::Markup,
    };

    /// The parser of a flag, so that a file is refused before anything runs.
    pub fn parser(self) -> impl TypedValueParser<Value = PathBuf> {
        PathBufValueParser::new().try_map(move |path| self.check(&path).map(|()| path))
    }

    /// An error if the path leads to a file with other content.
    pub fn check(self, path: &Path) -> io::Result<()> {
        if !path.is_file() || self.is_shared(path) {
            return Ok(());
        }
        let mut start = Vec::new();
        File::open(path)?.take(START_BYTES).read_to_end(&mut start)?;
        let (start, [first, near]) = (String::from_utf8_lossy(&start), self.marks);
        if start.trim().is_empty() || start.starts_with(first) && start.contains(near) {
            return Ok(());
        }
        let name = self.name;
        Err(io::Error::other(format!(
            "it exists and is not a {name} that Elenchus wrote; choose another file, or remove it"
        )))
    }

    /// Writes the file without the known secrets. It does so in place, because it may be a link, a pipe or a device.
    pub fn write(self, path: &Path, text: &str) -> io::Result<()> {
        self.check(path)?;
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        let is_shared = self.is_shared(path);
        let file = File::options().write(true).create(true).append(is_shared).truncate(!is_shared).open(path);
        file?.write_all(secrets::hide_as(self.syntax, text).as_bytes())
    }

    /// Whether others write to the file too: a redirected stream, or the summary of a GitHub Actions step.
    fn is_shared(self, path: &Path) -> bool {
        ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc/self/fd"]
            .iter()
            .any(|stream| path.starts_with(stream))
            || self == Output::SUMMARY && std::env::var_os("GITHUB_STEP_SUMMARY").is_some_and(|it| it == path)
    }
}
