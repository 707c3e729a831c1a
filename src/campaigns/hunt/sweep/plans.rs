//! The plans of a sweep's trials. Each is a set of flags, so that it has a command that runs it again.

use crate::plan::TrialSpec;
use crate::preflight::setup::Setup;
use crate::settings::quantity::Span;
use crate::settings::selection::Selection;
use crate::settings::{Campaign, Faults, Setting};
use crate::store::results::{Rows, sweep};
use elenchus_core::call_fault::{Action, CallFault};
use elenchus_core::random::Seed;
use serde_json::{Value, json};
use std::time::Duration;

/// A run hangs if it takes this much longer than a multiple of its recordings. Retry timers often wait for a minute.
const TIMEOUT_MARGIN_S: u64 = 120;
const TIMEOUT_FACTOR: u64 = 3;

pub(crate) struct Plans<'a> {
    setup: &'a Setup<'a>,
    flags: &'a Campaign,
    selection: &'a Selection,
    /// The trial that `test` would run.
    pub base: TrialSpec,
}

impl<'a> Plans<'a> {
    /// It is an error if the campaign cannot be swept.
    pub fn new(
        setup: &'a Setup<'a>,
        (flags, selection): (&'a Campaign, &'a Selection),
        base: TrialSpec,
    ) -> Result<Plans<'a>, String> {
        if flags.nemesis.is_some() || !flags.scenarios.is_empty() || !base.schedule.is_empty() {
            return Err("the hunt of a command injects one fault at each of its calls, and no others: remove --nemesis, \
                        --scenarios and `schedule`, or use them with `elenchus test`"
                .into());
        }
        if base.application.as_ref().is_some_and(|application| application.call_faults.is_some()) {
            return Err(
                "application.call-faults: a hunt chooses them itself; to repeat one, use `elenchus test`"
                    .into(),
            );
        }
        let plans = Plans { setup, flags, selection, base };
        plans.recording(0).map(|_| plans)
    }

    pub(super) fn recording(&self, trial: usize) -> Result<TrialSpec, String> {
        self.plan(trial, vec![("call-faults", json!([]))])
    }

    /// `rows` have the recordings.
    pub(super) fn with_faults(
        &self,
        trial: usize,
        faults: &[CallFault],
        patience: Option<Duration>,
        rows: &Rows,
    ) -> Result<TrialSpec, String> {
        let mut keys =
            vec![("call-faults", json!(faults)), ("repeatable", json!(sweep::is_repeatable(rows)))];
        if self.base.application.as_ref().is_some_and(|application| application.timeout.is_none()) {
            let seconds = TIMEOUT_MARGIN_S + TIMEOUT_FACTOR * recorded_run(rows).as_secs();
            keys.push(("timeout", json!(Span(Duration::from_secs(seconds)))));
        }
        // Without the key, a test that fails after an outage is never a violation. A sweep tells late from lost itself.
        let has_outage = faults.iter().any(|fault| fault.action == Action::Outage);
        let has_workers = self.base.application.as_ref().is_some_and(|it| !it.worker.is_empty());
        let patience = patience.or((has_outage && has_workers).then_some(Duration::ZERO));
        keys.extend(patience.map(|patience| ("patience", json!(Span(patience)))));
        self.plan(trial, keys)
    }

    /// `keys` are those of `[application]`.
    fn plan(&self, trial: usize, keys: Vec<(&str, Value)>) -> Result<TrialSpec, String> {
        let mut selection = self.selection.clone();
        let setting =
            |(key, value): (&str, Value)| Setting { path: vec!["application".into(), key.into()], value };
        selection.set.extend(keys.into_iter().map(setting));
        let Seed(seed) = self.base.seed.nth(trial as u64);
        let nemesis = self.base.has_faults().then(|| Faults::Named(Vec::new()));
        let flags = Campaign { seed: Some(seed >> 32), nemesis, ..self.flags.clone() };
        let mut plan = self.setup.replan(&flags, &selection)?;
        if let Some((server, base)) = plan.server.as_mut().zip(self.base.server.as_ref()) {
            server.version.clone_from(&base.version);
        }
        Ok(plan)
    }
}

/// The longest first run of the command in a recording.
pub(super) fn recorded_run(rows: &Rows) -> Duration {
    Duration::from_millis(sweep::recordings(rows).iter().map(|(swept, _)| swept.run_ms).max().unwrap_or(0))
}
