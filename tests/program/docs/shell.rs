//! A reader's terminal: bash in an empty directory, with the program in `PATH`.

use crate::common::{Store, program, text};
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// Runs `$1` in the directory and with the variables that the previous command left in `$0`.
const SCRIPT: &str = r#". "$0/variables"; cd "$(< "$0/directory")" || exit
eval "$1"; code=$?
export -p > "$0/variables"; pwd > "$0/directory"; exit $code"#;

/// No guide asks its reader to wait for longer.
const TIME_MAX: &str = "15m";

pub(super) struct Ran {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

pub(super) struct Shell(Store);

impl Shell {
    pub fn new() -> Shell {
        let state = Store::new("walkthrough");
        let bin = state.0.join("bin");
        let home = state.0.join("project");
        fs::create_dir(&bin).expect("our own directory");
        fs::create_dir(&home).expect("our own directory");
        symlink(program(), bin.join("elenchus")).expect("our own directory");
        let variables = format!("export PATH='{}':\"$PATH\"", bin.display());
        fs::write(state.0.join("variables"), variables).expect("our own directory");
        fs::write(state.0.join("directory"), home.as_os_str().as_encoded_bytes()).expect("our own directory");
        Shell(state)
    }

    /// The current directory.
    pub fn directory(&self) -> PathBuf {
        fs::read_to_string(self.0.0.join("directory")).expect("it was written").trim_end().into()
    }

    pub fn run(&mut self, command: &str) -> Ran {
        // Files, since a process that the command leaves in the background would keep a pipe open.
        let [stdout, stderr] = ["stdout", "stderr"].map(|name| self.0.0.join(name));
        let status = Command::new("timeout")
            .args([TIME_MAX, "bash", "-c", SCRIPT])
            .arg(&self.0.0)
            .arg(command)
            .stdin(Stdio::null())
            .stdout(File::create(&stdout).expect("our own directory"))
            .stderr(File::create(&stderr).expect("our own directory"))
            .status()
            .expect("bash starts");
        let read = |path| text(&fs::read(path).expect("it was created"));
        Ran { code: status.code(), stdout: read(stdout), stderr: read(stderr) }
    }
}
