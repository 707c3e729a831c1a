//! The operations and the model of a custom workload, in the form in which `client check` tries them.

use crate::plan::TrialSpec;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::Event;
use elenchus_core::figure;
use elenchus_core::history::History;
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Slot;
use elenchus_core::random::Seed;
use elenchus_core::value::Value;
use elenchus_core::verdict::Validity;
use elenchus_core::workload::{Call, Shape, Workload};
use elenchus_systems::conformance::{Calls, CustomWorkload, Fit};
use elenchus_workloads::custom::{Custom, CustomSpec, OperationSpec, Operations};
use elenchus_workloads::{AnyOption, FINAL_WAIT, WorkloadSetup};
use std::num::NonZeroU16;
use std::time::Duration;

/// The limits for checking one history, which has a few hundred operations.
const CHECK_TIME: Duration = Duration::from_secs(5);
const CHECK_MEMORY: usize = 256 << 20;
/// How many calls of a final operation are skipped, so that its `unique` values differ from all others.
const FINAL_SKIP: usize = 10_000;

/// The custom workload of a plan, if it has one.
pub(super) fn workload(plan: &TrialSpec) -> Option<CustomWorkload> {
    let spec = plan.custom_workload.as_ref()?;
    let mut setup = WorkloadSetup::default();
    setup.consistency = plan.consistency.chosen();
    setup.options = plan.options();
    // Few keys, so that operations see each other's effects, but enough to show that they are kept apart.
    let keys = spec.keys.min(NonZeroU16::MIN.saturating_add(1));
    let only = |operations: &[OperationSpec]| {
        let operations = operations.iter().map(|it| OperationSpec { weight: None, ..it.clone() }).collect();
        let spec = CustomSpec { keys, operations, finals: Vec::new(), ..spec.clone() };
        Custom::new(&spec, &setup, false)
    };
    let final_call = |(at, operation)| {
        let mut calls = calls(&only(std::slice::from_ref(operation)));
        std::iter::repeat_with(|| calls.draw()).nth(FINAL_SKIP * (at + 1))?.ok()
    };
    let workload = only(&spec.operations).with_generator(plan.generator_program());
    let mut checkers = workload.checkers();
    plan.allow_model_program(&mut checkers);
    let waits = setup.options.contains_key(FINAL_WAIT.spec().name);
    Some(CustomWorkload {
        operations: spec.operations.iter().map(|operation| operation.f.name()).collect(),
        calls: Box::new(calls(&workload)),
        finals: spec.finals.iter().enumerate().filter_map(final_call).collect(),
        final_wait: if waits { setup.get(&FINAL_WAIT).0 } else { Duration::ZERO },
        model: spec.model.is_some().then(|| Box::new(move |events| fit(&checkers, events)) as _),
    })
}

/// The seed is fixed, so that a check can be repeated.
fn calls(workload: &Custom) -> OneClient {
    OneClient(workload.operations(&Shape { seed: Seed(0), concurrency: 1, nodes: 1 }))
}

/// The operations of a workload with a single slot.
struct OneClient(Operations);

impl Calls for OneClient {
    fn draw(&mut self) -> Result<Call, String> {
        self.0.draw(Slot(0))
    }

    fn complete(&mut self, call: &Call, outcome: &Outcome<Value>) {
        self.0.complete(Slot(0), call, outcome);
    }
}

fn fit(checkers: &[Box<dyn Checker>], events: Vec<Event>) -> Fit {
    let history = History::seal(events).expect("each invocation is followed by its completion");
    let mut fit = Fit::Yes;
    for checker in checkers {
        match checker.check(&history, &Budget::new(CHECK_TIME, CHECK_MEMORY)) {
            Ok(verdict) if verdict.validity == Validity::Valid => {}
            Ok(verdict) if verdict.validity == Validity::Invalid => return Fit::No(verdict.why),
            // A trial reports this as `unknown`, but it is the client's mistake.
            Ok(verdict) if figure::REASON.of(&verdict) == Some(figure::Reason::UnfitResponse) => {
                return Fit::No(verdict.why);
            }
            Ok(verdict) => fit = Fit::Undecided(verdict.why),
            Err(malformed) => return Fit::No(malformed.to_string()),
        }
    }
    fit
}
