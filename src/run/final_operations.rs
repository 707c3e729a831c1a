//! Sends a workload's last operations within their time limit.

use super::any_workload::{AnyWorkload, Opaque};
use super::event_loop::{End, EventLoopError, Runner, stored_error};
use crate::plan::TrialSpec;
use elenchus_checkers::durability;
use elenchus_core::generator::{Boxed, Compose, Context, Event, Generator, Next, What};
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::process::Slot;
use elenchus_core::time::Time;
use elenchus_core::workload::Shape;
use std::time::Duration;

/// One round of final operations.
pub(super) struct FinalOperations {
    generator: Boxed<Opaque, Opaque>,
    limit: Duration,
    overtime: Duration,
    /// The first operation that does not succeed after this time ends the round.
    deadline: Time,
    has_given_up: bool,
    /// Whether the workload got to its end in time.
    pub is_finished: bool,
    /// The last operation that failed after the deadline, with its error.
    pub last_failure: Option<(Slot, String)>,
}

impl FinalOperations {
    pub fn new(workload: &AnyWorkload, plan: &TrialSpec, shape: &Shape) -> FinalOperations {
        FinalOperations {
            generator: workload.final_generator(shape),
            limit: plan.final_limit.0,
            overtime: overtime(workload, plan),
            deadline: Time::MAX,
            has_given_up: false,
            is_finished: false,
            last_failure: None,
        }
    }

    /// Sees an event of the main phase.
    pub fn observe(&mut self, cx: &mut Context, event: &Event<Opaque, Opaque>) {
        self.generator.update(cx, event);
    }

    pub fn run(&mut self, runner: &mut Runner<'_, AnyWorkload>) -> Result<End, EventLoopError> {
        self.deadline = runner.now() + self.limit;
        let longest = self.limit.saturating_add(self.overtime);
        runner.run(&mut Running(self).time_limit(longest))
    }
}

struct Running<'f>(&'f mut FinalOperations);

impl Generator<Opaque, Opaque> for Running<'_> {
    fn next(&mut self, cx: &mut Context) -> Next<Opaque> {
        if self.0.has_given_up {
            return Next::Done;
        }
        let next = self.0.generator.next(cx);
        self.0.is_finished = matches!(next, Next::Done);
        next
    }

    fn update(&mut self, cx: &mut Context, event: &Event<Opaque, Opaque>) {
        if let What::Done(_, outcome) = &event.what
            && !outcome.is_ok()
            && event.time >= self.0.deadline
        {
            self.0.has_given_up = true;
            if let Outcome::Fail(Failure::NotDone(cause)) | Outcome::Info(cause) = outcome {
                self.0.last_failure = Some((event.slot, stored_error(cause).into_owned()));
            }
        }
        self.0.generator.update(cx, event);
    }
}

/// How long the final reads may continue after their limit, as long as they succeed. These workloads read
/// every written key from every node, and a long trial writes more keys than can be read within a fixed time.
fn overtime(workload: &AnyWorkload, plan: &TrialSpec) -> Duration {
    let checks_durability = workload.checkers().iter().any(|checker| checker.name() == durability::NAME);
    let retires_keys = plan.workload_properties().reads_all_it_wrote;
    let rounds = if checks_durability || retires_keys { plan.client_nodes().len() as u32 } else { 0 };
    plan.time_limit.0.saturating_mul(rounds)
}
