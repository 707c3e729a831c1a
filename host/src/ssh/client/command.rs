//! Running one command on a host: its output, its exit status and its time limit.
//!
//! The limit also holds on the host: the command runs under `timeout`, if that is installed, so that nothing
//! of it is left after the deadline. Output beyond a maximum is counted and discarded.

use super::error::{AttemptError, Deadline, SshCause};
use super::login_shell::{self, AfterMarker};
use super::transport::Transport;
use crate::bounded::Streams;
use crate::shell::quoted;
use std::io::{self, Read, Write};
use std::time::Duration;

/// How much of each stream is kept.
const OUTPUT_MAX: usize = 1 << 20;

/// The result of a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Output {
    /// Its exit code, unless a signal ended it.
    pub code: Option<i32>,
    /// The signal that ended it: `KILL`, `TERM`…
    pub signal: Option<String>,
    /// Its standard output, up to 1 MiB.
    pub stdout: Vec<u8>,
    /// Its standard error, up to 1 MiB.
    pub stderr: Vec<u8>,
    /// How many further bytes it printed on both.
    pub dropped: u64,
}

impl Output {
    /// Whether the exit code is 0.
    pub fn is_success(&self) -> bool {
        self.code == Some(0)
    }

    /// Standard output as text, without surrounding white space.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.stdout).trim().to_owned()
    }

    /// How it ended, for messages.
    pub fn status(&self) -> String {
        match (&self.code, &self.signal) {
            (_, Some(signal)) => format!("killed by signal {signal}"),
            (Some(code), None) => format!("exited with code {code}"),
            (None, None) => "ended without an exit status".into(),
        }
    }

    /// How it ended, with the last line of standard error, for messages.
    pub fn status_with_error(&self) -> String {
        let status = self.status();
        let stderr = String::from_utf8_lossy(&self.stderr);
        match stderr.trim().lines().last() {
            Some(last) => format!("{status}: {last}"),
            None => status,
        }
    }
}

/// Wraps a shell command in a time limit; runs it as root if `sudo`.
pub(super) fn with_limit(command: &str, sudo: bool, limit: Duration) -> String {
    let seconds = limit.as_secs() + 1;
    let limited = format!(
        "set -- sh -c {}; if command -v timeout >/dev/null 2>&1; then exec timeout -k 1 {seconds} \"$@\"; fi; \
         exec \"$@\"",
        quoted(command)
    );
    login_shell::line(&limited, sudo)
}

/// A shell command that reads these variables from its standard input first, and that input.
///
/// `sshd` and `sudo` drop most variables, and arguments are visible to all users and are logged by `sudo`.
pub(super) fn with_env(command: &str, env: &[(String, String)]) -> (String, String) {
    if env.is_empty() {
        return (command.to_owned(), String::new());
    }
    let variables: Vec<String> = env.iter().map(|(name, value)| quoted(&format!("{name}={value}"))).collect();
    // Input that is cut short lacks the closing brace, so the command never runs with only some variables.
    let input = format!("export {}; }}", variables.join(" "));
    (format!("eval \"{{ $(cat)\" || exit; {command}"), input)
}

/// Runs a line of [`with_limit`] with this standard input.
pub(super) fn run(
    transport: &Transport,
    line: &str,
    input: &mut dyn Read,
    what: &str,
    deadline: Deadline,
) -> Result<Output, AttemptError> {
    let mut stdout = Capped::default();
    let output = run_into(transport, line, input, &mut stdout, what, deadline)?;
    Ok(Output { stdout: stdout.kept, dropped: output.dropped + stdout.dropped, ..output })
}

/// As [`run`], and writes all standard output to `stdout`.
pub(super) fn run_into(
    transport: &Transport,
    line: &str,
    input: &mut dyn Read,
    stdout: &mut dyn Write,
    what: &str,
    deadline: Deadline,
) -> Result<Output, AttemptError> {
    let mut errors = Capped::default();
    let mut stdout = AfterMarker::new(stdout);
    let mut stderr = AfterMarker::new(&mut errors);
    let ended =
        transport.run(line, Streams { input, outputs: [&mut stdout, &mut stderr] }, what, deadline)?;
    let Some(mut refusal) = stdout.unmarked() else {
        return Ok(Output { stderr: errors.kept, dropped: errors.dropped, ..ended });
    };
    // The command never began. `sudo` gives its reason on one stream, a forced command on the other.
    refusal.extend(stderr.unmarked().unwrap_or_default());
    let output = Output { stderr: refusal, ..ended };
    if output.is_success() {
        let why = format!(
            "the login shell did not run the command ({}); check `ForceCommand` and the shell's start-up files",
            output.status_with_error()
        );
        return Err(AttemptError::Failed(SshCause::Failed(why)));
    }
    Ok(output)
}

/// The beginning of a stream.
#[derive(Default)]
struct Capped {
    kept: Vec<u8>,
    dropped: u64,
}

impl Write for Capped {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let room = bytes.len().min(OUTPUT_MAX - self.kept.len());
        self.kept.extend_from_slice(&bytes[..room]);
        self.dropped += (bytes.len() - room) as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_with_a_time_limit_runs_unchanged() {
        let command = "printf '%s' \"it's\" '$HOME' | tr a b; exit 3";
        let line = with_limit(command, false, Duration::from_secs(5));
        let output = std::process::Command::new("sh").args(["-c", &line]).output().expect("a shell");
        assert_eq!(String::from_utf8_lossy(&output.stdout), format!("{}it's$HOME", login_shell::MARKER));
        assert_eq!(output.status.code(), Some(3));
    }

    #[test]
    fn variables_arrive_through_the_input_or_the_command_does_not_run() {
        let value = "it's \"$(x)\"; }\n\n";
        let (command, input) = with_env("printenv KEY", &[("KEY".into(), value.into())]);
        assert!(!command.contains("$(x)"), "{command}");
        let printed = |input: &str| {
            let mut shell = std::process::Command::new("sh");
            shell.args(["-c", r#"printf %s "$1" | sh -c "$0""#, &command, input]).env("KEY", "other");
            String::from_utf8(shell.output().expect("a shell").stdout).expect("text")
        };
        assert_eq!(printed(&input), format!("{value}\n"));
        assert_eq!([printed(""), printed("export A=1")], ["", ""]);
    }
}
