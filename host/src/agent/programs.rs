//! Running other programs on a host, each with a deadline after which it is killed, with all processes that
//! it started.
//!
//! The agent waits for short ones that change the host (`iptables`, `systemctl`); steps of an installation
//! run in parallel with other requests. All of them are killed when the agent dies: a program that continued
//! would make changes after they were undone.

use super::protocol::{Step, StepOutput};
use crate::bounded::{self, Streams};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;
use nix::unistd::{Pid, getppid};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;

/// The time limit of a short program. `iptables` waits for other processes that change the rules.
const RUN_LIMIT: Duration = Duration::from_secs(8);
/// How much of the end of an output is kept, in bytes.
const OUTPUT_MAX: usize = 16 << 10;

/// Runs a short program. An error contains its command line and its standard error.
pub(super) fn run(program: &str, arguments: &[&str]) -> Result<String, String> {
    let named = |why: &dyn std::fmt::Display| format!("`{program} {}`: {why}", arguments.join(" "));
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    kill_with_parent(&mut command);
    let child = command.process_group(0).spawn().map_err(|e| named(&e))?;
    let mut stdout = Vec::new();
    let mut stderr = Vec::new();
    let streams = Streams { input: &mut io::empty(), outputs: [&mut stdout, &mut stderr] };
    let status = bounded::wait(child, streams, RUN_LIMIT, None).map_err(|e| named(&e))?;
    if status.success() {
        return Ok(text(&stdout));
    }
    Err(named(&format!("{status}: {}", text(&stderr).trim())))
}

/// Runs a step and waits for its end. The variable `token` marks its processes as the trial's.
pub(super) async fn run_step(step: &Step, token: (&str, &str)) -> Result<StepOutput, String> {
    let Some((program, arguments)) = step.argv.split_first() else {
        return Err("the step has no command".into());
    };
    let named =
        |why: &dyn std::fmt::Display| format!("`{}` in {}: {why}", step.argv.join(" "), step.cwd.display());
    let mut command = Command::new(program);
    command.args(arguments).envs(step.env.iter().map(|(name, value)| (name, value)));
    command.env(token.0, token.1).current_dir(&step.cwd);
    kill_with_parent(&mut command);
    let limit = Duration::from_millis(step.limit_ms);
    // Processes that the step leaves running on purpose end with the trial.
    let output = bounded::run(command, limit, OUTPUT_MAX).await.map_err(|e| named(&e))?;
    Ok(StepOutput { code: output.status.code(), stdout: text(&output.stdout), stderr: text(&output.stderr) })
}

fn text(output: &[u8]) -> String {
    String::from_utf8_lossy(output).into_owned()
}

/// Makes a program end when the thread that starts it does, and so at the latest with this process.
fn kill_with_parent(command: &mut Command) {
    let agent = Pid::this();
    // SAFETY: two system calls that allocate nothing.
    unsafe {
        command.pre_exec(move || {
            set_pdeathsig(Signal::SIGKILL)?;
            if getppid() == agent { Ok(()) } else { Err(io::Error::from_raw_os_error(libc::ESRCH)) }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Instant;

    #[test]
    fn the_error_of_a_program_has_its_command_and_its_output() {
        let why = run("sh", &["-c", "echo not found >&2; exit 3"]).unwrap_err();
        assert!(why.contains("exit 3") && why.contains("not found"), "{why}");
        assert!(run("/no/such/program", &[]).unwrap_err().contains("/no/such/program"));
        assert_eq!(run("sh", &["-c", "echo fine"]).unwrap(), "fine\n");
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_step_is_killed_at_its_deadline_with_all_its_processes() {
        let step = |script: &str, limit_ms| Step {
            argv: vec!["sh".into(), "-c".into(), script.into()],
            env: vec![("WORD".into(), "said".into())],
            cwd: "/".into(),
            limit_ms,
        };
        let ran = run_step(&step("echo $WORD $MARK; echo no >&2; exit 4", 20_000), ("MARK", "m")).await;
        assert_eq!(ran, Ok(StepOutput { code: Some(4), stdout: "said m\n".into(), stderr: "no\n".into() }));
        let mark = format!("step-{}", std::process::id());
        let began = Instant::now();
        let why = run_step(&step("sleep 600 & sleep 600", 200), ("MARK", &mark)).await.unwrap_err();
        assert!(why.contains("sleep 600") && why.contains("after 200ms"), "{why}");
        assert!(began.elapsed() < Duration::from_secs(60));
        let marked = format!("MARK={mark}");
        let is_running =
            || crate::local::processes::Process::all().iter().any(|p| p.has_environment(&marked));
        while is_running() {
            assert!(began.elapsed() < Duration::from_secs(60), "the step's children still run");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}
