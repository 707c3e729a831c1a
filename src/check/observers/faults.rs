//! Adds to the verdict `faults` which scenarios ran, and whether all their steps hit.

use super::timing::{Stopwatch, TIMING};
use elenchus_checkers::Faults;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::fault_log::{self, Noted, Span};
use elenchus_core::figure;
use elenchus_core::history::{History, Malformed};
use elenchus_core::note::NoteKind;
use elenchus_core::sorting::CollectMap;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_nemeses::scenario::ScenarioPlan;
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;

/// The checker `faults` of a trial that may have scenarios.
pub(in crate::check) struct WithScenarios {
    pub faults: Faults,
    pub plan: Option<ScenarioPlan>,
    /// Whether the verdict is `unknown` if no scenario hit.
    pub must_hit: bool,
    pub stopwatch: Option<Stopwatch>,
}

/// One run of a scenario, as the figure `scenarios` has it.
#[derive(Serialize)]
struct Run {
    name: String,
    from_s: f64,
    until_s: Option<f64>,
    faults: Vec<u32>,
    /// Why not all of its steps hit.
    missed: Option<String>,
}

impl Checker for WithScenarios {
    fn name(&self) -> &str {
        self.faults.name()
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        let mut verdict = super::crash_points::add_coverage(self.faults.check(history, budget)?, history);
        if let Some(stopwatch) = &self.stopwatch {
            verdict = verdict.with_figure(TIMING.name(), json!(stopwatch.measure(history)));
        }
        let Some(plan) = &self.plan else { return Ok(verdict) };
        let runs = runs(history);
        let has_hit = |name: &str| runs.iter().any(|run| run.name == name && run.missed.is_none());
        let mut lacking: Vec<&str> = plan.required.iter().map(String::as_str).collect();
        lacking.retain(|name| !has_hit(name));
        let unknown = match &lacking[..] {
            [] if !self.must_hit || runs.iter().any(|run| run.missed.is_none()) => None,
            [] => Some("scenarios were requested, but none ran with all its steps".to_owned()),
            names => Some(format!("requested, but never ran with all steps: {}", names.join(", "))),
        };
        let needs_time = lacking.iter().any(|name| runs.iter().all(|run| run.name != *name))
            || runs.last().is_none_or(|run| {
                run.missed.as_ref().is_some_and(|why| why.ends_with(elenchus_nemeses::scenario::TRIAL_ENDED))
            });
        let mut parts = Vec::new();
        if let Some(why) = unknown {
            verdict.validity = verdict.validity.max(Validity::Unknown);
            parts.push(why + if needs_time { " (try a longer --time-limit)" } else { "" });
        }
        parts.extend((figure::INJECTED.of(&verdict) != Some(0)).then_some(verdict.why.clone()));
        parts.extend((!runs.is_empty()).then(|| format!("scenarios: {}", summary(&runs))));
        let left_out: Vec<&str> = plan.left_out.iter().map(|(name, _)| name.as_str()).collect();
        parts.extend(
            (!left_out.is_empty()).then(|| format!("unsupported scenarios: {}", left_out.join(", "))),
        );
        if !parts.is_empty() {
            verdict.why = parts.join("; ");
        }
        let left_out: BTreeMap<_, _> = plan.left_out.iter().cloned().collect_map();
        Ok(verdict
            .with_figure(figure::SCENARIOS.name(), json!(runs))
            .with_figure("scenarios_left_out", json!(left_out)))
    }
}

/// Each scenario once, in the order of their first runs.
fn summary(runs: &[Run]) -> String {
    let mut parts = Vec::new();
    for (at, Run { name, .. }) in runs.iter().enumerate() {
        if runs[..at].iter().any(|run| run.name == *name) {
            continue;
        }
        let same: Vec<&Run> = runs.iter().filter(|run| run.name == *name).collect();
        let hit = same.iter().filter(|run| run.missed.is_none()).count();
        parts.push(match (&same[0].missed, same.len()) {
            (Some(why), _) if hit == 0 => format!("{name} (missed: {why})"),
            (_, 1) => format!("{name} (all steps hit)"),
            (_, count) => format!("{name} (all steps hit in {hit} of {count} runs)"),
        });
    }
    parts.join(", ")
}

fn runs(history: &History) -> Vec<Run> {
    let spans: BTreeMap<u32, Span> =
        fault_log::spans(history).into_iter().map(|it| (it.id.0, it)).collect_map();
    let mut runs: Vec<Run> = Vec::new();
    for note in fault_log::notes(history).iter().filter(|note| note.is(NoteKind::Scenario)) {
        match (note.field("event"), runs.last_mut()) {
            (Some("begin"), _) => runs.push(Run {
                name: note.field("name").unwrap_or_default().to_owned(),
                from_s: note.time.as_secs_f64(),
                until_s: None,
                faults: Vec::new(),
                missed: Some("the trial was interrupted".into()),
            }),
            (Some("end"), Some(run)) => run.end(note, &spans),
            _ => {}
        }
    }
    runs
}

impl Run {
    fn end(&mut self, note: &Noted, spans: &BTreeMap<u32, Span>) {
        self.until_s = Some(note.time.as_secs_f64());
        self.faults = note.field("faults").unwrap_or_default().split(',').flat_map(str::parse).collect();
        let without_effect = self.faults.iter().find_map(|id| match spans.get(id) {
            Some(span) if span.hit_while_open() => None,
            Some(span) => Some(format!("fault {id} ({}) did not hit", span.fault)),
            None => Some(format!("fault {id} is not in the history")),
        });
        self.missed = note.field("missed").map(str::to_owned).or(without_effect);
    }
}
