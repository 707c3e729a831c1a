//! The experiments of an investigation as trials, and the series of them that `shrink` runs.

use super::examine::{Examined, Keep, Kept, Neighbours, Purpose, Trial};
use super::scheduler::Series;
use crate::registry::Registry;
use crate::reproduce::shrink::live::{Experiment, Finished, Investigation};
use crate::run::sharing::Parallelism;
use crate::store::results::Ending;
use crate::terminal;
use std::time::Duration;

impl Purpose for Experiment {
    fn checked(&mut self, examined: &Examined) -> Kept {
        match &examined.verdicts {
            _ if examined.is_interrupted => Kept::Nothing,
            Ok(verdicts) if self.is_example(verdicts) => Kept::Report,
            _ if examined.row.end == Ending::Broken => Kept::Everything,
            // Its logs have yet to be read.
            _ => Kept::Files,
        }
    }

    fn comes_in_groups(&self) -> bool {
        true
    }
}

/// The experiment to start now, if so many can run at once. `on_run` gets a line about each that cannot be planned.
pub(super) fn next(
    registry: &Registry,
    investigation: &mut Investigation,
    jobs: usize,
    on_run: &dyn Fn(&str),
) -> Option<(Trial, Experiment)> {
    loop {
        let experiment = investigation.next(jobs)?;
        match experiment.plan(registry) {
            Ok(plan) => {
                return Some((Trial::new(plan, experiment.directory.clone(), Keep::Nothing), experiment));
            }
            Err(why) => investigation
                .record(experiment.finish(Err(why), None, Duration::ZERO))
                .inspect(|line| on_run(line)),
        };
    }
}

/// What an experiment has shown. It shows nothing if it was interrupted, or may have shared a file with another.
pub(super) fn finish(experiment: Experiment, examined: Examined) -> Finished {
    let Examined { row, verdicts, failure, is_interrupted, neighbours, .. } = examined;
    let mut finished = experiment.finish(verdicts, failure, Duration::from_millis(row.ms));
    if is_interrupted || neighbours == Neighbours::Sharing {
        finished.discard();
    }
    finished
}

/// One investigation without a hunt around it.
pub(crate) struct Experiments<'a> {
    pub registry: &'a Registry,
    pub investigation: &'a mut Investigation,
    /// Gets a line about each run.
    pub on_run: &'a dyn Fn(&str),
}

impl Series for Experiments<'_> {
    type Purpose = Experiment;

    fn next(&mut self, parallelism: Parallelism) -> Result<Option<(Trial, Experiment)>, String> {
        self.show(0);
        Ok(next(self.registry, self.investigation, parallelism.jobs(), self.on_run))
    }

    fn record(&mut self, experiment: Experiment, examined: Examined) -> Result<(), String> {
        self.investigation.record(finish(experiment, examined)).inspect(|line| (self.on_run)(line));
        Ok(())
    }

    fn show(&self, _running: usize) {
        let left = self.investigation.time_left().as_secs();
        terminal::set_status_prefix(format!("{}:{:02} left ", left / 60, left % 60));
    }
}
