//! Runs a checker program with limits on its time and output, and ends its whole process group.

use crate::plan::CheckerProgram;
use crate::programs::{self, PART_VARIABLE};
use crate::settings::quantity::Span;
use elenchus_core::program::Part;
use elenchus_host::bounded::{self, Buffer, Streams};
use elenchus_host::process_group::ProcessGroup;
use elenchus_host::redirect::Redirects;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::AtomicBool;

const OUTPUT_MAX: usize = 1 << 20;
/// How many bytes are kept of the error output.
const ERRORS_MAX: usize = 2000;

/// A program that is about to run.
pub(super) struct Launch<'l> {
    pub command: Command,
    pub timeout: Span,
    /// What it reads from its standard input.
    pub input: Option<String>,
    pub redirects: Redirects,
    /// Another thread sets this to end the program.
    pub is_cancelled: &'l AtomicBool,
}

/// What a program left.
pub(crate) struct Ran {
    /// Its standard output if it exited with 0, or else what went wrong.
    pub output: Result<Vec<u8>, String>,
    /// The end of its standard error.
    pub errors: String,
}

/// The command of any checker program, with `trial` as its last argument.
pub(super) fn command(program: &CheckerProgram, trial: &Path) -> Result<Command, String> {
    let mut command = match program.test_program() {
        Some(path) => programs::command(path).map_err(|how| format!("{} {how}", path.display()))?,
        None => {
            let (file, arguments) = program.command.split_first().ok_or("its command is empty")?;
            let mut command = Command::new(file);
            command.args(arguments).current_dir(&program.directory);
            command
        }
    };
    // One file may be both the client and the checker.
    command.arg(trial).env(PART_VARIABLE, Part::Check.name());
    Ok(command)
}

/// Runs a program that reads only the directory of a trial that has ended.
pub(crate) fn run_on_files(program: &CheckerProgram, trial: &Path) -> Result<Ran, String> {
    Ok(run(Launch {
        command: command(program, trial)?,
        timeout: program.timeout,
        input: None,
        redirects: Redirects::default(),
        is_cancelled: &AtomicBool::new(false),
    }))
}

pub(super) fn run(mut launch: Launch<'_>) -> Ran {
    let mut errors = Buffer::tail(ERRORS_MAX);
    let output = match start(&mut launch) {
        Err(error) => {
            let directory = launch.command.get_current_dir().unwrap_or(Path::new("."));
            Err(format!("it cannot be started in {}: {error}", directory.display()))
        }
        // The group is killed when it is dropped.
        Ok((_group, child)) => collect(&launch, child, &mut errors),
    };
    // The ellipsis lets a secret be recognised whose beginning is cut off.
    let cut = if errors.bytes.len() == ERRORS_MAX { "…" } else { "" };
    let errors = match errors.into_text().trim() {
        "" => String::new(),
        text => format!("{cut}{text}"),
    };
    Ran { output, errors }
}

fn start(launch: &mut Launch<'_>) -> io::Result<(ProcessGroup, Child)> {
    let Launch { command, input, redirects, .. } = launch;
    let group = ProcessGroup::new()?;
    let stdin = if input.is_some() { Stdio::piped() } else { Stdio::null() };
    command.stdin(stdin).stdout(Stdio::piped()).stderr(Stdio::piped());
    let (child, _) = redirects.apply(|| group.spawn(command));
    let file = command.get_program().display();
    Ok((group, child.map_err(|error| io::Error::other(format!("{file}: {error}")))?))
}

fn collect(launch: &Launch<'_>, child: Child, errors: &mut Buffer) -> Result<Vec<u8>, String> {
    let mut input = launch.input.as_deref().unwrap_or_default().as_bytes();
    let mut output = Buffer::head(OUTPUT_MAX);
    let streams = Streams { input: &mut input, outputs: [&mut output, errors] };
    match bounded::wait(child, streams, launch.timeout.0, Some(launch.is_cancelled)) {
        Ok(status) if status.success() => Ok(output.bytes.into()),
        Ok(status) => Err(format!("it failed ({status})")),
        Err(error) => Err(match error.kind() {
            ErrorKind::TimedOut => format!("it did not exit within its `timeout` of {}", launch.timeout),
            ErrorKind::WriteZero => "it printed more than 1 MiB".into(),
            ErrorKind::Interrupted => "it was interrupted".into(),
            _ => format!("cannot wait for it: {error}"),
        }),
    }
}
