//! A running client program.

use super::{Program, protocol};
use crate::antithesis;
use elenchus_core::outcome::Cause;
use elenchus_host::redirect::Redirects;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

/// Dropping it kills the program.
pub(crate) struct Running {
    pub program: Program,
    pub child: Child,
    pub input: ChildStdin,
    pub output: Lines<BufReader<ChildStdout>>,
    /// Whether the kernel has refused to redirect its connections.
    pub lacks_redirects: bool,
    /// The number of requests that were sent.
    pub sent: u64,
}

impl Running {
    pub fn start(program: &Program, redirects: &Redirects) -> Result<Running, Cause> {
        let Some((file, arguments)) = program.command.split_first() else {
            return Err("the client's command is empty".into());
        };
        let log = match &program.log {
            Some(path) => {
                let opened = std::fs::OpenOptions::new().create(true).append(true).open(path);
                Stdio::from(opened.map_err(|error| format!("{}: {error}", path.display()))?)
            }
            None => Stdio::inherit(),
        };
        let mut command = Command::new(file);
        if let Some(log) = program.log.as_ref().and_then(|log| std::path::absolute(log).ok()) {
            command.env(antithesis::VARIABLE, log.with_file_name(antithesis::fresh_name()));
        }
        command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).kill_on_drop(true);
        // Ctrl-C in a terminal must not end the clients: the trial still waits for their last answers.
        command.process_group(0);

        let runtime = tokio::runtime::Handle::current();
        let (child, lacks_redirects) = redirects.apply(|| {
            let _inside = runtime.enter();
            command.spawn()
        });
        let mut child = child.map_err(|error| format!("{file}: {error}"))?;
        let input = child.stdin.take().expect("it is piped");
        let output = BufReader::new(child.stdout.take().expect("it is piped")).lines();
        Ok(Running { program: program.clone(), child, input, output, lacks_redirects, sent: 0 })
    }

    /// Sends a request, and reads the next line.
    pub async fn exchange(&mut self, request: protocol::Object) -> Result<String, Cause> {
        self.sent += 1;
        if let Err(error) = self.input.write_all(protocol::line(request, self.sent).as_bytes()).await {
            return Err(end_reason(&mut self.child, &self.program, &error.to_string()).await);
        }
        self.next_line().await
    }

    pub async fn next_line(&mut self) -> Result<String, Cause> {
        match self.output.next_line().await {
            Ok(Some(line)) => Ok(line),
            Ok(None) => Err(end_reason(&mut self.child, &self.program, "it closed its output").await),
            Err(error) => Err(format!("cannot read the client's answer: {error}").into()),
        }
    }
}

/// The reason why the client does not answer any more.
pub(super) async fn end_reason(child: &mut Child, program: &Program, seen: &str) -> Cause {
    // A program that closes its output usually ends at the same time.
    match tokio::time::timeout(Duration::from_millis(200), child.wait()).await {
        Ok(Ok(status)) => {
            program.log_exit(status);
            format!("the client exited: {status}").into()
        }
        _ => format!("the client is broken: {seen}").into(),
    }
}

/// Kills a process that has not been reaped, with its group: `go run` and the like start the client as their child.
pub(super) fn kill_group(leader: u32) {
    let _ = killpg(Pid::from_raw(leader as i32), Signal::SIGKILL);
}
