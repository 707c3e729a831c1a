//! Says which scenarios ran, and whether all their steps hit.

use elenchus_core::fault_log::{self, Noted, Span};
use elenchus_core::history::History;
use elenchus_core::marker::Marker;
use elenchus_core::note::NoteKind;
use elenchus_core::sorting::CollectMap;
use elenchus_nemeses::scenario::ScenarioPlan;
use serde::Serialize;
use std::collections::BTreeMap;

/// One run of a scenario, as the figure `scenarios` has it.
#[derive(Serialize)]
pub(super) struct Run {
    name: String,
    from_s: f64,
    until_s: Option<f64>,
    faults: Vec<u32>,
    /// Why not all of its steps hit.
    missed: Option<String>,
}

/// Why these runs do not do what the plan asked for, if they do not. With `must_hit`, at least one must hit.
pub(super) fn shortfall(plan: &ScenarioPlan, runs: &[Run], must_hit: bool) -> Option<String> {
    let has_hit = |name: &str| runs.iter().any(|run| run.name == name && run.missed.is_none());
    let mut lacking: Vec<&str> = plan.required.iter().map(String::as_str).collect();
    lacking.retain(|name| !has_hit(name));
    let why = match &lacking[..] {
        [] if !must_hit || runs.iter().any(|run| run.missed.is_none()) => return None,
        [] => "scenarios were requested, but none ran with all its steps".to_owned(),
        names => format!("requested, but never ran with all steps: {}", names.join(", ")),
    };
    let never_began = |name: &&str| runs.iter().all(|run| run.name != *name);
    let was_cut_off = |run: &Run| run.missed.as_ref().is_some_and(|why| Marker::TrialEnded.marks(why));
    let needs_time = lacking.iter().any(never_began) || runs.last().is_none_or(was_cut_off);
    Some(if needs_time { format!("{why} (try a longer --time-limit)") } else { why })
}

/// Each scenario once, in the order of their first runs.
pub(super) fn summary(runs: &[Run]) -> String {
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

pub(super) fn runs(history: &History) -> Vec<Run> {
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
