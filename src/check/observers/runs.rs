//! What the runs of one trial show when they are compared with each other.

use elenchus_core::code_span::code;
use elenchus_core::command_run::{COMMAND, CommandRun, Phase};

/// How a run that has passed falls short of the others, as a predicate. Tests often skip themselves if the server is
/// missing.
pub(super) fn shortfall<'r>(
    run: &CommandRun,
    all: impl IntoIterator<Item = &'r CommandRun>,
) -> Option<String> {
    let passed = all.into_iter().filter(|other| other.failure.is_none());
    let most = passed.map(|other| other.tests.ran).max().unwrap_or(0);
    match (run.tests.ran, run.tests.skipped) {
        _ if run.failure.is_some() => None,
        _ if let Some(name) = run.tests.missing.first() => Some(format!(
            "did not run the selected test {} (the report lists the names of the tests)",
            code(name)
        )),
        (0, 1) => Some("skipped its only test".into()),
        (0, skipped @ 2..) => Some(format!("skipped all its {skipped} tests")),
        (ran, _) if ran < most => Some(format!("ran only {ran} of its {most} tests")),
        _ => None,
    }
}

/// Whether a write of this call has taken effect more often in a run than in those without faults, once it is known to
/// have run twice. An application may well send the same write several times on purpose.
pub(super) fn is_surplus<'r>(
    call: &str,
    run: &CommandRun,
    all: impl IntoIterator<Item = &'r CommandRun>,
) -> bool {
    let without_faults = all.into_iter().filter(|other| other.phase != Phase::Faults);
    let usual = without_faults.flat_map(|other| &other.repetitions).filter(|it| it.call == call);
    let Some(usual) = usual.max_by_key(|it| it.times) else { return true };
    // How often a heartbeat or a poll repeats its write depends on how long a run takes. A retry adds exactly one.
    let mut own = run.repetitions.iter().filter(|it| it.call == call && it.has_lost_reply);
    own.any(|own| own.caller == COMMAND && own.times == usual.times + 1)
}
