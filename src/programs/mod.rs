//! Runs the user's test programs: models, generators and live checks (`docs/reference/test-programs.md`).
//!
//! | module | what it does |
//! |---|---|
//! | `language` | knows the command for a file in each language, and brings the library along |
//! | `sources` | finds the files that a stored trial needs, and restores them |
//! | `cache` | keeps libraries, classes and restored files in a private directory |
//! | `process` | exchanges lines with a running program |
//! | `describe` | asks a program which parts it has |

pub(crate) mod cache;
mod describe;
mod language;
mod process;
mod sources;

pub(crate) use describe::{Parts, parts};
pub(crate) use language::{check_path, command, is_program_path, set_libraries};
pub(crate) use sources::copy;

use elenchus_core::program::{Connection, Part, StoredProgram, TestProgram};
use process::Process;
use std::path::{Path, PathBuf};

/// The environment variable that selects a part.
pub(crate) const PART_VARIABLE: &str = "ELENCHUS_PART";

/// A test program on this machine.
pub(crate) struct Program {
    name: String,
    /// An error is reported when the program is needed.
    path: Result<PathBuf, String>,
}

impl Program {
    pub fn at(path: &Path) -> Program {
        let absolute = std::path::absolute(path).map_err(|error| format!("cannot be found: {error}"));
        Program { name: name_of(path), path: absolute }
    }

    /// The program of a plan: its original files if they are unchanged, or else the plan's copy.
    pub fn stored(stored: &StoredProgram) -> Program {
        Program { name: name_of(&stored.path()), path: sources::restore(stored) }
    }
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or(path.as_os_str()).to_string_lossy().into_owned()
}

impl TestProgram for Program {
    fn name(&self) -> &str {
        &self.name
    }

    fn start(&self, part: Part) -> Result<Box<dyn Connection>, String> {
        let mut process = Process::start(self.path.as_ref()?, part.name())?;
        process.await_greeting(part)?;
        Ok(Box::new(process))
    }
}
