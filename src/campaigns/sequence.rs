//! Trials that run one after the other in the foreground, as those of `elenchus test` do.

use super::examine::{Examined, Purpose, Trial};
use super::scheduler::{self, Mode, Series, Stop};
use crate::registry::Registry;
use crate::run::sharing::Parallelism;
use std::ops::ControlFlow;

struct Sequence<Trials, Ended> {
    trials: Trials,
    ended: Ended,
    is_over: bool,
}

/// Runs the `trials` until `ended` breaks off. It takes each from the iterator only when that is due.
pub(crate) fn run<P: Purpose>(
    registry: &Registry,
    trials: impl Iterator<Item = Result<(Trial, P), String>>,
    ended: impl FnMut(P, Examined) -> ControlFlow<()>,
) -> Result<(), String> {
    match scheduler::run(registry, &mut Sequence { trials, ended, is_over: false }, Mode::Foreground) {
        Some(Stop::Failed(why)) => Err(why),
        Some(Stop::Interrupted) | None => Ok(()),
    }
}

impl<P, Trials, Ended> Series for Sequence<Trials, Ended>
where
    P: Purpose,
    Trials: Iterator<Item = Result<(Trial, P), String>>,
    Ended: FnMut(P, Examined) -> ControlFlow<()>,
{
    type Purpose = P;

    fn next(&mut self, _: Parallelism) -> Result<Option<(Trial, P)>, String> {
        if self.is_over { Ok(None) } else { self.trials.next().transpose() }
    }

    fn record(&mut self, purpose: P, examined: Examined) -> Result<(), String> {
        self.is_over = (self.ended)(purpose, examined).is_break();
        Ok(())
    }
}
