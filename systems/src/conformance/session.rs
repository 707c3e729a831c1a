//! A running client program under test: sends and receives lines with a timeout, and records them.

use super::client::{Answer, AnyRequest, TestClient, Transcript};
use super::{DELAY_MAX, Line, Violation, violation};
use crate::exec::process::Running;
use crate::exec::{Program, protocol};
use elenchus_core::LocalFuture;
use elenchus_core::client::Request;
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Process;
use elenchus_host::redirect::Redirects;
use serde_json::{Map, Value as Json};
use std::time::{Duration, Instant};
use tokio::io::{AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};

/// One run of the program.
pub(super) struct Session {
    program: Program,
    /// Its redirects, if the kernel has refused them.
    refused: Option<Redirects>,
    /// The connection that requests are for, if the program has greeted.
    pub connection: Option<u64>,
    /// The requests whose answers are ignored.
    pub abandoned: Vec<u64>,
    child: Child,
    input: Option<ChildStdin>,
    output: Lines<BufReader<ChildStdout>>,
    timeout: Duration,
    start_timeout: Duration,
    lines: Transcript,
    /// The number of the last request.
    pub last: u64,
    /// How long the last answer took.
    pub took: Duration,
}

/// What the program printed.
#[derive(Debug)]
pub(super) enum Output {
    /// A line.
    Line(String),
    /// Nothing until the timeout.
    Silence,
    /// The end of its output, with the exit status if the program ended.
    End(String),
}

impl Session {
    pub(super) fn start(
        program: &Program,
        redirects: Redirects,
        (timeout, start_timeout): (Duration, Duration),
        lines: Transcript,
    ) -> Result<Session, elenchus_core::outcome::Cause> {
        let Running { program, child, input, output, lacks_redirects, .. } =
            Running::start(program, &redirects)?;
        Ok(Session {
            program,
            refused: lacks_redirects.then_some(redirects),
            connection: None,
            abandoned: Vec::new(),
            child,
            input: Some(input),
            output,
            timeout,
            start_timeout,
            lines,
            last: 0,
            took: Duration::ZERO,
        })
    }

    /// Sends `open` with the node, and checks that the program accepts it.
    pub(super) async fn open(&mut self) -> Result<(), Violation> {
        let remedy = "answer the first line, `open`, with {\"id\":1,\"ok\":null} once the node is connected";
        match self.try_open().await.map_err(unopened)? {
            Ok(()) => Ok(()),
            Err(why) => violation(why, remedy),
        }
    }

    /// As [`Session::open`]; the inner error is the program's refusal.
    pub(super) async fn try_open(&mut self) -> Result<Result<(), String>, Violation> {
        let timeout = std::mem::replace(&mut self.timeout, self.start_timeout);
        let line = self.answer_to_open().await;
        self.timeout = timeout;
        Ok(protocol::opened(&line?, 1).map_err(|why| why.to_string()))
    }

    /// Treats a greeting as a trial does.
    async fn answer_to_open(&mut self) -> Result<String, Violation> {
        loop {
            let first = self.exchange(protocol::open(&self.program.node, Process(0))).await?;
            if tokio::time::timeout(self.timeout, self.greets(first.clone())).await != Ok(true) {
                return Ok(first);
            }
            let Some(mut redirects) = self.refused.take().filter(|it| !it.may_drop_privileges) else {
                self.connection = Some(self.last);
                return self.answer().await;
            };
            redirects.may_drop_privileges = true;
            let again = Session::start(
                &self.program,
                redirects,
                (self.timeout, self.start_timeout),
                self.lines.clone(),
            );
            *self = again
                .or_else(|why| violation(why.to_string(), "check that the program can be started twice"))?;
        }
    }

    async fn greets(&mut self, mut line: String) -> bool {
        while protocol::is_stray(&line) {
            let Output::Line(next) = self.read_line().await else { return false };
            line = next;
        }
        protocol::Greeting::of(&line).is_some()
    }

    /// A request for the current connection, without its newline.
    pub(super) fn line(&self, mut message: Map<String, Json>, id: u64) -> String {
        message.extend(self.connection.map(|connection| ("connection".to_owned(), connection.into())));
        protocol::line(message, id).trim_end().to_owned()
    }

    /// The next line, except those that a trial would ignore.
    async fn next_line(&mut self) -> std::io::Result<Option<String>> {
        while let Some(line) = self.output.next_line().await? {
            let is_awaited = |header: protocol::Header| {
                Some(header.connection) == self.connection && !self.abandoned.contains(&header.id)
            };
            if self.connection.is_none() || protocol::Header::of(&line).is_some_and(is_awaited) {
                return Ok(Some(line));
            }
            self.lines.borrow_mut().extend((!line.is_empty()).then_some(Line::Received(line)));
        }
        Ok(None)
    }

    /// Sends a request and reads the line that answers it.
    async fn send(&mut self, request: &AnyRequest) -> Result<String, Violation> {
        let timeout = self.timeout;
        self.timeout += request.extra_time();
        let line = self.exchange(request.encode()).await;
        self.timeout = timeout;
        line
    }

    /// Reads a line as the answer to the last request.
    pub(super) fn read(&self, line: &str, request: &AnyRequest) -> Answer {
        let remedy = "answer with the request's `id` and exactly one of `ok`, `refused`, `fail` and `info`, as \
             described in docs/reference/client-protocol.md";
        let has_key =
            |key: &&str| serde_json::from_str::<Json>(line).is_ok_and(|answer| answer.get(key).is_some());
        let keys = ["ok", "refused", "fail", "info"].iter().filter(|key| has_key(key)).count();
        if keys > 1 {
            return violation("an answer has more than one outcome key", remedy);
        }
        request.decode(line, self.last).or_else(|why| violation(why.to_string(), remedy))
    }

    /// Sends a message with the next id, and reads one line.
    pub(super) async fn exchange(&mut self, message: Map<String, Json>) -> Result<String, Violation> {
        self.last += 1;
        self.send_line(&self.line(message, self.last)).await;
        self.answer().await
    }

    async fn answer(&mut self) -> Result<String, Violation> {
        match self.read_line().await {
            Output::Line(line) => Ok(line),
            Output::Silence if self.connection.is_some() => violation(
                format!("no answer within {:?}", self.timeout),
                "answer every request promptly, with its `id` and `connection`",
            ),
            Output::Silence => violation(
                format!("no answer within {:?}", self.timeout),
                "answer every line promptly, and flush the output after each answer",
            ),
            Output::End(how) => violation(
                how,
                "read requests until end of input, and report errors as answers instead of exiting",
            ),
        }
    }

    /// Sends lines unchanged. An error is ignored: it shows in the missing answer.
    pub(super) async fn send_line(&mut self, text: &str) {
        self.lines.borrow_mut().extend(text.lines().map(|line| Line::Sent(line.to_owned())));
        if let Some(input) = &mut self.input {
            let _ = input.write_all(format!("{text}\n").as_bytes()).await;
            let _ = input.flush().await;
        }
    }

    /// How long the program and this thread have waited for a processor although they could run; zero if the
    /// kernel does not say.
    fn processor_delay(&self) -> Duration {
        let delay = |task: String| -> Option<u64> {
            let times = std::fs::read_to_string(format!("/proc/{task}/schedstat")).ok()?;
            times.split_whitespace().nth(1)?.parse().ok()
        };
        let program = self.child.id().and_then(|id| delay(id.to_string()));
        Duration::from_nanos(program.unwrap_or(0) + delay("thread-self".into()).unwrap_or(0))
    }

    /// The next line.
    pub(super) async fn read_line(&mut self) -> Output {
        self.read_line_within(self.timeout).await
    }

    /// The next line, if it comes in this time. Time in which the program waited for a processor does not count:
    /// on a busy machine, a correct program may need several times as long.
    pub(super) async fn read_line_within(&mut self, limit: Duration) -> Output {
        let (began, delayed) = (Instant::now(), self.processor_delay());
        let mut left = limit;
        let line = loop {
            let line = tokio::time::timeout(left, self.next_line()).await;
            self.took = began.elapsed().saturating_sub(self.processor_delay().saturating_sub(delayed));
            left = limit.saturating_sub(self.took);
            if line.is_ok() || left < Duration::from_millis(1) {
                break line;
            }
        };
        match line {
            Err(_) => Output::Silence,
            Ok(Ok(Some(line))) => {
                self.lines.borrow_mut().push(Line::Received(line.clone()));
                Output::Line(line)
            }
            Ok(Ok(None)) => match tokio::time::timeout(DELAY_MAX, self.child.wait()).await {
                Ok(Ok(status)) => Output::End(format!("the program exited: {status}")),
                _ => Output::End("the program closed its output".into()),
            },
            Ok(Err(error)) => Output::End(format!("its output is not text: {error}")),
        }
    }

    /// Closes its input and waits for its end. Returns its exit status, or `None` if it does not end.
    pub(super) async fn end(&mut self, limit: Duration) -> Option<std::process::ExitStatus> {
        self.input = None;
        tokio::time::timeout(limit, self.child.wait()).await.ok()?.ok()
    }
}

/// The violation of a program that ends or does not answer before `open` is answered.
fn unopened(bad: Violation) -> Violation {
    let remedy = "the program must answer the first line, `open`: see its standard error";
    Violation { what: format!("{}, before `open` was answered", bad.what), remedy }
}

impl TestClient for Session {
    fn ask<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Answer> {
        Box::pin(async move {
            let request = AnyRequest::Standard(request.clone());
            let line = self.send(&request).await?;
            self.read(&line, &request)
        })
    }

    fn attempt<'a>(&'a mut self, request: &'a AnyRequest) -> LocalFuture<'a, Answer> {
        Box::pin(async move {
            match self.send(request).await {
                Ok(line) => self.read(&line, request),
                Err(bad) => Ok(Outcome::info(bad.what)),
            }
        })
    }

    fn took(&self) -> Duration {
        self.took
    }
}
