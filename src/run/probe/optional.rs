//! Tries the requests that released workloads never sent, before a trial uses them.
//!
//! A client that was written for a release may fail such a request, exit or never answer. Each is
//! therefore tried on a spare key, outside the history. The event loop replaces a client that did not
//! succeed. Neither the next request nor the main phase begins before the new one is open.

use super::super::any_workload::{AnyWorkload, Opaque};
use super::super::event_loop::{End, EventLoopError, Runner, stored_error};
use elenchus_core::client::{Request, Response};
use elenchus_core::generator::{Action, Context, Event, Generator, Next, OptionalRequest, What};
use elenchus_core::note::NoteKind;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::process::Slot;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use std::time::Duration;

/// How long a put is tried again, in case the cluster is still electing its first leader.
const PATIENCE: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(50);

/// Allows each request that the client serves, and records a note for each other one. Nothing is
/// known about a cluster that accepts no put, so all are left out then.
pub(in crate::run) fn try_optional(
    runner: &mut Runner<'_, AnyWorkload>,
    requests: &[OptionalRequest],
    prefix: &str,
) -> Result<End, EventLoopError> {
    let mut until = runner.now() + PATIENCE;
    for (number, &request) in requests.iter().enumerate() {
        let key = format!("{prefix}/spare-{number}");
        let put = Request::Put { key: key.clone(), value: Value::Int(1) };
        let requests = match request {
            // A client may take a delete for a put, and be unable to read what it then stored.
            OptionalRequest::Delete => vec![put, Request::Delete { key: key.clone() }, Request::Get { key }],
            OptionalRequest::CasOfAbsentKey => {
                vec![put, Request::Cas { key: key + "-absent", from: Value::Int(1), to: Value::Int(2) }]
            }
        };
        let mut attempt = Attempt { requests, done: 0, slot: Slot(0), due: Time::ZERO, until, error: None };
        if runner.run_unrecorded(&mut attempt)? == End::Interrupted {
            return Ok(End::Interrupted);
        }
        match attempt.error {
            None => runner.allow(request),
            Some(error) => {
                let fields = vec![("request", request.name().into()), ("error", error)];
                runner.note(&NoteKind::LeftOut.with(fields))?;
            }
        }
        let reopening_began = runner.now();
        if runner.reopen_clients()? == End::Interrupted {
            return Ok(End::Interrupted);
        }
        until = until + runner.now().since(reopening_began);
    }
    Ok(End::Completed)
}

/// Sends requests one after the other. The first is a put, which finds a node that accepts writes.
struct Attempt {
    requests: Vec<Request>,
    /// How many have succeeded.
    done: usize,
    slot: Slot,
    due: Time,
    until: Time,
    error: Option<String>,
}

impl Generator<Opaque, Opaque> for Attempt {
    fn next(&mut self, cx: &mut Context) -> Next<Opaque> {
        match self.requests.get(self.done).filter(|_| self.error.is_none()) {
            None => Next::Done,
            Some(_) if !cx.all_free() => Next::Wait(None),
            Some(_) if cx.now < self.due => Next::Wait(Some(self.due)),
            Some(request) => Next::Invoke(self.slot, Action::Client(Opaque::probe(request.clone()))),
        }
    }

    fn update(&mut self, cx: &mut Context, event: &Event<Opaque, Opaque>) {
        let What::Done(_, outcome) = &event.what else { return };
        let is_cas = matches!(self.requests[self.done], Request::Cas { .. });
        let is_absent = |saw: &Opaque| saw.get() == Some(&Response::Value(Value::Nil));
        let error = match outcome {
            // A cas that succeeds here is a bug, which the trial is about to find.
            Outcome::Ok(_) => return self.done += 1,
            Outcome::Fail(Failure::Refused(saw)) if is_cas && saw.iter().all(is_absent) => {
                return self.done += 1;
            }
            Outcome::Fail(Failure::Refused(_)) if is_cas => "it reported a value for the absent key".into(),
            Outcome::Fail(Failure::Refused(_)) => "it was refused".into(),
            Outcome::Fail(Failure::NotDone(cause)) | Outcome::Info(cause) => stored_error(cause).into_owned(),
        };
        match self.done {
            0 if event.time < self.until => {
                (self.slot, self.due) = (Slot((self.slot.0 + 1) % cx.concurrency()), event.time + PAUSE);
            }
            0 => self.error = Some(format!("the put before it failed: {error}")),
            _ => self.error = Some(error),
        }
    }
}
