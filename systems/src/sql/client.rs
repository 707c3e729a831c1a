//! Runs the requests of one client as transactions, and decides their outcomes.

use super::requests::{Answer, Failed, Forms, Requests};
use super::route::Router;
use super::rows;
use super::session::{Scope, Session};
use elenchus_core::LocalFuture;
use elenchus_core::client::{Client, Interactive, Request, Response};
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::rows::{Answers, Step, serve};
use elenchus_core::value::Value;
use elenchus_core::workload::Call;
use std::rc::Rc;

pub(super) struct SqlClient<S> {
    pub router: Router<S>,
    pub forms: Rc<Forms>,
    pub reads: usize,
}

impl<S: Session> Client for SqlClient<S> {
    fn call<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        Box::pin(async move {
            if let Err(why) = self.connect(only_reads(request)).await {
                return Outcome::not_done(why);
            }
            match request {
                Request::Txn(requests) if requests.len() == 1 && self.forms.autocommits(&requests[0]) => {
                    self.statement(&requests[0]).await.map(|response| Response::Txn(vec![response]))
                }
                Request::Txn(requests) => self.transaction(requests).await,
                Request::Put { .. } | Request::Append { .. } if self.forms.writes_alone() => {
                    self.statement(request).await
                }
                // These take several statements. That of a refusal reads the value that it reports.
                Request::Cas { .. } | Request::Put { .. } | Request::Append { .. } => {
                    self.transaction(std::slice::from_ref(request)).await.map(|response| match response {
                        Response::Txn(_) => Response::Done,
                        saw => saw,
                    })
                }
                request => self.statement(request).await,
            }
        })
    }

    fn call_custom<'a>(&'a mut self, call: &'a Call) -> LocalFuture<'a, Outcome<Value>> {
        Box::pin(serve(call, async |prefix, steps| {
            self.on_rows(prefix, steps).await.unwrap_or_else(Outcome::not_done)
        }))
    }

    fn interactive(&mut self) -> Option<&mut dyn Interactive> {
        Some(self)
    }
}

impl<S: Session> Interactive for SqlClient<S> {
    fn begin(&mut self) -> LocalFuture<'_, Result<(), Cause>> {
        Box::pin(async move {
            self.connect(false).await?;
            self.session().begin().await.map_err(|error| error.text.into())
        })
    }

    fn execute<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Result<Response, Cause>> {
        Box::pin(async move {
            match self.step(request, true).await? {
                Answer::Done(response) => Ok(response),
                Answer::Refused(_) => {
                    self.router.roll_back().await;
                    Err("the key has a different value".into())
                }
            }
        })
    }

    fn commit(&mut self) -> LocalFuture<'_, Outcome<()>> {
        Box::pin(self.end(false))
    }

    fn roll_back(&mut self) -> LocalFuture<'_, ()> {
        Box::pin(self.router.roll_back())
    }
}

impl<S: Session> SqlClient<S> {
    /// Chooses the connection of the next transaction. Nothing was sent yet.
    async fn connect(&mut self, only_reads: bool) -> Result<(), Cause> {
        self.router.choose(only_reads).await.map_err(|why| format!("no connection: {why}").into())
    }

    fn session(&mut self) -> &mut S {
        &mut self.router.link().session
    }

    fn requests(&mut self, scope: Scope, may_lock: bool) -> Requests<'_, S> {
        Requests { link: self.router.link(), scope, forms: &self.forms, may_lock, reads: &mut self.reads }
    }

    /// Executes a transaction on rows, or creates their table if it has no steps. After an error nothing was done.
    async fn on_rows(&mut self, prefix: &str, steps: &[Step]) -> Result<Outcome<Answers>, Cause> {
        let only_reads = !steps.is_empty() && steps.iter().all(|step| step.predicate().is_some());
        self.connect(only_reads).await?;
        if steps.is_empty() {
            let created = self.session().create(rows::create_table(S::PROTOCOL, rows::TABLE, true)).await;
            return created.map(|()| Outcome::Ok(Vec::new())).map_err(|error| error.text.into());
        }
        self.session().begin().await.map_err(|error| error.text)?;
        let mut answers = Vec::new();
        for step in steps {
            match rows::execute(self.session(), prefix, step).await {
                Ok(Some(rows)) => answers.push(rows),
                other => {
                    self.router.roll_back().await;
                    return other
                        .map(|_| Outcome::Fail(Failure::Refused(None)))
                        .map_err(|error| error.text.into());
                }
            }
        }
        Ok(self.end(only_reads).await.map(|()| answers))
    }

    /// Executes one statement, which is a transaction of its own.
    async fn statement(&mut self, request: &Request) -> Outcome<Response> {
        match self.requests(Scope::Alone, false).execute(request).await {
            Ok(Answer::Done(response)) => Outcome::Ok(response),
            Ok(Answer::Refused(saw)) => Outcome::Fail(Failure::Refused(saw.map(Response::Value))),
            Err(Failed::Database(error)) if !only_reads(request) && !error.is_certain => {
                Outcome::info(error.text)
            }
            Err(failed) => Outcome::not_done(failed.text()),
        }
    }

    /// Executes the requests as one transaction.
    async fn transaction(&mut self, requests: &[Request]) -> Outcome<Response> {
        if let Err(error) = self.session().begin().await {
            return Outcome::not_done(error.text);
        }
        let writes = !requests.iter().all(only_reads);
        let mut responses = Vec::with_capacity(requests.len());
        for request in requests {
            match self.step(request, writes).await {
                Ok(Answer::Done(response)) => responses.push(response),
                Ok(Answer::Refused(saw)) => {
                    let refused = Outcome::Fail(Failure::Refused(saw.map(Response::Value)));
                    // Where nothing else was done, the refusal is a read that the database has to vouch for.
                    if requests.len() == 1 {
                        return match self.end(true).await {
                            Outcome::Ok(()) => refused,
                            Outcome::Fail(Failure::NotDone(why)) | Outcome::Info(why) => {
                                Outcome::not_done(why)
                            }
                            Outcome::Fail(Failure::Refused(_)) => refused,
                        };
                    }
                    self.router.roll_back().await;
                    return refused;
                }
                Err(why) => return Outcome::not_done(why),
            }
        }
        self.end(!writes).await.map(|()| Response::Txn(responses))
    }

    /// Executes a request of a transaction. After an error the transaction has ended: without a COMMIT the server
    /// never commits, also if the connection was lost.
    async fn step(&mut self, request: &Request, may_lock: bool) -> Result<Answer, Cause> {
        match self.requests(Scope::Transaction, may_lock).execute(request).await {
            Ok(answer) => Ok(answer),
            Err(failed) => {
                // Some errors take back one statement only, and the transaction is still open.
                self.router.roll_back().await;
                Err(failed.text())
            }
        }
    }

    /// Commits a transaction.
    async fn end(&mut self, has_only_read: bool) -> Outcome<()> {
        let Err(error) = self.session().commit().await else { return Outcome::Ok(()) };
        self.router.roll_back().await;
        if has_only_read || error.is_certain {
            Outcome::not_done(error.text)
        } else {
            Outcome::info(error.text)
        }
    }
}

fn only_reads(request: &Request) -> bool {
    match request {
        Request::Txn(requests) => requests.iter().all(only_reads),
        request => matches!(request, Request::Get { .. }),
    }
}
