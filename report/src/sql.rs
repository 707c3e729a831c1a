//! The SQL statements of the transactions in an anomaly, for trials of a SQL database.

use crate::content::Content;
use crate::folder::Folder;
use elenchus_core::client::Request;
use elenchus_core::event::Kind;
use elenchus_core::history::History;
use elenchus_core::value::Value;
use elenchus_core::verdict::Exhibit;

/// Returns the statements that the `client` of a plan's cluster sends for these requests, or `None`
/// if it is not a SQL client. The caller supplies it, so that this crate needs no database driver.
pub type Script = fn(client: &serde_json::Value, requests: &[Request]) -> Option<Vec<String>>;

/// The most transactions of an anomaly whose statements are shown.
const TRANSACTIONS_MAX: usize = 10;

/// Adds the statements to each anomaly.
pub(crate) fn add(content: &mut Content, folder: &Folder, script: Script) {
    for shown in &mut content.anomalies {
        let exhibits = shown.anomaly.operations.iter().take(TRANSACTIONS_MAX);
        shown.sql = exhibits
            .filter_map(|exhibit| transaction(script, &folder.plan.client, &folder.history, exhibit))
            .collect();
    }
}

/// The statements of a transaction, each with what it returned; `None` if the operation is none.
pub fn transaction(
    script: Script,
    client: &serde_json::Value,
    history: &History,
    exhibit: &Exhibit,
) -> Option<Vec<String>> {
    // The verdicts may be those of a longer history.
    let event = |index: u32| ((index as usize) < history.len()).then(|| history.event(index));
    let steps = event(exhibit.call)?.value.as_items()?;
    let done = exhibit.done.and_then(event);
    let answers = done.filter(|done| done.kind == Kind::Ok).and_then(|done| done.value.as_items());
    let requests: Vec<Request> = steps.iter().map(request).collect::<Option<_>>()?;
    let typed = script(client, &requests)?;
    if typed.is_empty() || typed.len() != steps.len() {
        return None;
    }
    let mut lines = vec![format!("-- process {}", exhibit.process), "BEGIN;".to_owned()];
    for (at, statement) in typed.into_iter().enumerate() {
        let saw = answers.and_then(|answers| answers.get(at)?.as_items()?.get(2));
        let saw = saw.filter(|_| matches!(requests[at], Request::Get { .. }));
        let saw = saw.map_or_else(String::new, |saw| format!(" -- {saw}"));
        lines.push(format!("{statement};{saw}"));
    }
    lines.push("COMMIT;".to_owned());
    Some(lines)
}

/// The request of a step: `["r" 1 nil]`, `["append" 1 2]` or `["w" 1 2]`. Keys are shown without the trial's prefix.
fn request(step: &Value) -> Option<Request> {
    let [f, key, value] = step.as_items()? else { return None };
    let key = key.as_int()?.to_string();
    Some(match f.as_text()? {
        "r" => Request::Get { key },
        "append" => Request::Append { key, text: format!("{value} ") },
        "w" => Request::Put { key, value: value.clone() },
        _ => return None,
    })
}
