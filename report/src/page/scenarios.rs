//! The table of scenarios, from the figures of the verdict `faults`.

use super::parts::{prose, table};
use elenchus_core::figure;
use elenchus_core::verdict::Verdict;
use maud::{Markup, html};
use serde_json::Value as Json;

/// The most runs that are listed.
const ROWS_MAX: usize = 500;

/// Nothing if the trial had no scenarios.
pub fn render(verdicts: &[Verdict]) -> Markup {
    let faults = verdicts.iter().find(|verdict| verdict.checker == elenchus_checkers::faults::NAME);
    let runs = faults.and_then(|faults| figure::SCENARIOS.of(faults)).unwrap_or_default();
    let left_out = faults.and_then(|faults| figure::SCENARIOS_LEFT_OUT.of(faults));
    let seconds = |time: &Json| time.as_f64().map(|seconds| format!("{seconds:.3} s")).unwrap_or_default();
    let columns = [("scenario", false), ("from", true), ("until", true), ("faults", true), ("result", false)];
    let rows = html! {
        @for run in runs.iter().take(ROWS_MAX) {
            tr {
                th scope="row" class="kind" { (run["name"].as_str().unwrap_or_default()) }
                td.n { (seconds(&run["from_s"])) }
                td.n { (seconds(&run["until_s"])) }
                td.n { (run["faults"].as_array().map_or(0, Vec::len)) }
                td.wide {
                    @if let Some(why) = run["missed"].as_str() { "missed: " (prose(why)) } @else { "all steps hit" }
                }
            }
        }
    };
    html! {
        @if !runs.is_empty() { (table(Some("scenarios"), Some("Scenarios"), &columns, rows)) }
        @if runs.len() > ROWS_MAX { p { "Only the first " (ROWS_MAX) " scenarios are listed." } }
        @for (name, why) in left_out.into_iter().flatten() {
            p { "The scenario " code { (name) } " was left out: " (prose(&why)) "." }
        }
    }
}
