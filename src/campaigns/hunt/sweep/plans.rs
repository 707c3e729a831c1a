//! The plans of a sweep's trials. Each is a set of flags, so that it has a command that runs it again.

use super::Changes;
use super::order::Attempt;
use crate::check::observers::call_faults::{Scope, Swept};
use crate::plan::TrialSpec;
use crate::preflight::setup::Setup;
use crate::settings::quantity::Span;
use crate::settings::selection::Selection;
use crate::settings::{Campaign, Faults, Setting};
use crate::store::results::{Rows, scopes, sweep};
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
    /// Only the calls that these lead to get faults.
    pub(super) changes: Option<Changes>,
}

impl<'a> Plans<'a> {
    /// It is an error if the campaign cannot be swept.
    pub fn new(
        setup: &'a Setup<'a>,
        (flags, selection): (&'a Campaign, &'a Selection),
        base: TrialSpec,
        changes: Option<Changes>,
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
        let plans = Plans { setup, flags, selection, base, changes };
        plans.recording(0).map(|_| plans)
    }

    pub(super) fn recording(&self, trial: usize) -> Result<TrialSpec, String> {
        self.plan(trial, vec![("call-faults", json!([])), ("repeatable", json!(false))])
    }

    /// `rows` have the recordings.
    pub(super) fn rehearsal(&self, trial: usize, scope: &Scope, rows: &Rows) -> Result<TrialSpec, String> {
        let mut keys = self.keys_of(scope, rows);
        keys.push(("call-faults", json!([])));
        self.plan(trial, keys)
    }

    /// `rows` have the rehearsal of its scope.
    pub(super) fn with_faults(
        &self,
        trial: usize,
        Attempt { faults, scope, .. }: &Attempt,
        patience: Option<Duration>,
        rows: &Rows,
    ) -> Result<TrialSpec, String> {
        let is_repeatable =
            scopes::rehearsals(rows).get(&**scope).is_some_and(|it| it.is_some_and(Swept::is_repeatable));
        let mut keys = vec![("call-faults", json!(faults)), ("repeatable", json!(is_repeatable))];
        keys.extend(self.keys_of(scope, rows));
        // A command that passes only once has no run without faults to compare with.
        let tests_ran = usual_runs(rows, scope).iter().map(|swept| swept.tests_ran).min().unwrap_or(0);
        if !is_repeatable && tests_ran > 0 {
            keys.push(("tests-min", json!(tests_ran)));
        }
        // Without the key, a trial leaves it to the user to tell late work from lost work. A sweep does that itself.
        let has_workers = self.base.application.as_ref().is_some_and(|it| !it.worker.is_empty());
        let patience = patience.or(has_workers.then_some(Duration::ZERO));
        keys.extend(patience.map(|patience| ("patience", json!(Span(patience)))));
        self.plan(trial, keys)
    }

    fn keys_of(&self, scope: &Scope, rows: &Rows) -> Vec<(&'static str, Value)> {
        let mut keys = Vec::new();
        keys.extend((!scope.is_whole()).then(|| ("tests", json!(scope.tests))));
        keys.extend(scope.keeps_rollback.then_some(("real-commits", json!(false))));
        if self.base.application.as_ref().is_some_and(|application| application.timeout.is_none()) {
            let seconds = TIMEOUT_MARGIN_S + TIMEOUT_FACTOR * usual_time(rows, scope).as_secs();
            keys.push(("timeout", json!(Span(Duration::from_secs(seconds)))));
        }
        keys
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

/// The runs of a scope without faults. Until it has been rehearsed, those of the whole suite stand in for them.
pub(super) fn usual_runs<'r>(rows: &'r Rows, scope: &Scope) -> Vec<&'r Swept> {
    match scopes::rehearsals(rows).get(scope) {
        Some(Some(rehearsal)) if !scope.is_whole() => vec![rehearsal],
        _ => sweep::recordings(rows).into_iter().map(|(swept, _)| swept).collect(),
    }
}

/// The longest of those.
pub(super) fn usual_time(rows: &Rows, scope: &Scope) -> Duration {
    Duration::from_millis(usual_runs(rows, scope).iter().map(|swept| swept.run_ms).max().unwrap_or(0))
}
