//! One connection of a client program.

use super::launcher::{Launcher, Link};
use super::{Program, protocol};
use elenchus_core::LocalFuture;
use elenchus_core::client::{Client, Request, Response};
use elenchus_core::outcome::{Cause, Outcome};
use elenchus_core::process::{NodeId, Process};
use elenchus_core::value::Value;
use elenchus_core::workload::Call;
use std::sync::Arc;
use std::time::Duration;

/// After these requests a connection may hold something, and workloads rely on an `info` to release it.
const HOLDING: [&str; 3] = ["lock", "receive", "open-stream"];

/// A connection of a running client program.
pub struct ExecClient {
    launcher: Arc<Launcher>,
    program: Program,
    process: Process,
    link: Link,
    answered_by: Option<NodeId>,
    /// The field `partial` of the last answer, if that was an `info`.
    partial_result: Option<Value>,
    /// Whether the last answer was an `info` with `survives`.
    survives: bool,
    may_hold: bool,
}

impl ExecClient {
    /// Starts the program and sends `open` with its node. After an error the program is not ready, and
    /// nothing was sent to the system.
    pub(super) async fn launch(
        launcher: Arc<Launcher>,
        program: &Program,
        process: Process,
        limit: Duration,
    ) -> Result<ExecClient, Cause> {
        let link = launcher.open(program, process, limit).await?;
        Ok(ExecClient {
            launcher,
            program: program.clone(),
            process,
            link,
            answered_by: None,
            partial_result: None,
            survives: false,
            may_hold: false,
        })
    }

    /// Executes one request.
    pub async fn perform(&mut self, request: &Request) -> Outcome<Response> {
        self.send(protocol::request(request), |line, id| protocol::outcome(line, id, request)).await
    }

    /// Sends a request, and decodes the answer with its id.
    async fn send<R>(
        &mut self,
        request: protocol::Object,
        decode: impl FnOnce(&str, u64) -> Result<Outcome<R>, Cause>,
    ) -> Outcome<R> {
        self.survives = false;
        self.partial_result = None;
        self.may_hold |= HOLDING.iter().any(|op| request["op"] == *op);
        if let Err(why) = self.restart_if_exited().await {
            return Outcome::not_done(why);
        }
        let answer = match &mut self.link {
            Link::Own(running) => running.exchange(request).await.map(|line| (running.sent, line)),
            Link::Shared(connection) => connection.exchange(request).await,
        };
        let outcome = answer.and_then(|(id, line)| {
            self.answered_by = protocol::answered_by(&line, &self.program.node);
            let outcome = decode(&line, id)?;
            if outcome.is_info() {
                self.survives = protocol::survives(&line);
                self.partial_result = protocol::field(&line, "partial");
            }
            Ok(outcome)
        });
        outcome.unwrap_or_else(Outcome::Info)
    }

    /// The next request was not sent yet, so a new process can execute it.
    async fn restart_if_exited(&mut self) -> Result<(), String> {
        let Link::Own(running) = &mut self.link else { return Ok(()) };
        let Ok(Some(status)) = running.child.try_wait() else { return Ok(()) };
        self.program.log_exit(status);
        let link = self.launcher.open(&self.program, self.process, Duration::MAX).await;
        self.link =
            link.map_err(|why| format!("the client exited ({status}) and could not be restarted: {why}"))?;
        Ok(())
    }
}

impl Client for ExecClient {
    fn answered_by(&self) -> Option<NodeId> {
        self.answered_by.clone()
    }

    fn partial_result(&self) -> Option<Value> {
        self.partial_result.clone()
    }

    fn survives_info(&self) -> bool {
        self.survives && !self.may_hold
    }

    fn call<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        Box::pin(self.perform(request))
    }

    fn call_custom<'a>(&'a mut self, call: &'a Call) -> LocalFuture<'a, Outcome<Value>> {
        Box::pin(async move {
            if call.f == "close" && matches!(self.link, Link::Shared(..)) {
                return Outcome::not_done(
                    "`close` is the request that ends a connection; rename this operation",
                );
            }
            match protocol::custom_request(call) {
                Ok(request) => self.send(request, protocol::custom_outcome).await,
                Err(why) => Outcome::not_done(why),
            }
        })
    }
}
