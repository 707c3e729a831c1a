//! A workload with its own option: list-append transactions with many steps.
//!
//! It reuses a built-in `Workload`; your own type works in the same way.

use elenchus::registry::{Guarantees, WorkloadKind, WorkloadOption, WorkloadSetup};
use elenchus_checkers::transactions::{self, Objects};
use elenchus_core::client::Capability;
use elenchus_workloads::{Pattern, TransactionOptions, Transactions};

/// `--workload batch`
pub static BATCH: WorkloadKind<Transactions> =
    WorkloadKind::new("batch", "long list-append transactions", make)
        .options(&[&STEPS])
        .checks(Guarantees::Levels(|_| Ok(())));

/// `--batch-steps 30`, or `batch-steps = 30` in a campaign file
static STEPS: WorkloadOption<u32> = WorkloadOption::new("batch-steps", "N", 20, "The most steps of a batch")
    .checked(|steps| if *steps == 0 { Err("a batch needs a step") } else { Ok(()) });

fn make(setup: &WorkloadSetup<'_>) -> Transactions {
    let options = TransactionOptions {
        pattern: Pattern::Random,
        objects: Objects::Lists,
        length_max: setup.get(&STEPS),
        keys: 100,
        writes_max: 64,
        has_blind_writes: false,
        can_append: setup.offered.contains(&Capability::Append),
    };
    let level = transactions::named(setup.consistency.unwrap_or("strict-serializable"));
    Transactions::new(setup.prefix, options, level.expect("the planner accepts only levels"))
}
