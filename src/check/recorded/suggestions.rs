//! Suggests the mapping with which a history can be checked. Each is tried first, and none is applied unasked.

use super::input::{self, Input};
use super::{advice, decide, readings, statuses};
use crate::check::job::Job;
use elenchus_core::budget::Budget;
use elenchus_core::format::{encoding, wrapper};
use elenchus_core::verdict::{Validity, Verdict};
use std::io::Read;
use std::path::Path;
use std::time::Duration;

/// How long a suggestion is checked. A model refuses a history before it begins to search.
const TIME_MAX: Duration = Duration::from_secs(1);
/// The functions besides reads that are known to change nothing.
const HARMLESS: [&str; 6] = ["ping", "noop", "heartbeat", "health", "stats", "sync"];

/// A clause with the rules, in addition to the user's, with which a refused file can be read.
pub(super) fn for_refused_file(job: &Job, beginning: &[u8]) -> Option<String> {
    let is_new = |rule: &String| {
        let theirs = rule.split_inclusive('=').next().unwrap_or_default().to_ascii_lowercase();
        let mut given = job.map.iter().flat_map(|list| list.split(','));
        !given.any(|own| own.trim().to_ascii_lowercase().starts_with(&theirs))
    };
    let mut guesses = advice::for_fields(&first_records(job, beginning));
    guesses.iter_mut().for_each(|rules| rules.retain(is_new));
    guesses.retain(|rules| !rules.is_empty());
    if guesses.is_empty() {
        return None;
    }
    Some(match guesses.into_iter().find_map(|rules| completed(job, beginning, rules)) {
        Some(rules) => format!("; it may fit with {}", flag(&rules)),
        None => "; --map can translate its names (see docs/reference/mapping.md)".into(),
    })
}

/// A clause with the rules with which this model, or any, fits a history.
pub(super) fn for_model(job: &Job, input: &Input, model: Option<&str>) -> Option<String> {
    let beginning = input.beginning.as_deref()?;
    let fit = advice::for_functions(input, model);
    let subject = fit.as_ref().map(|fit| fit.model).or(model)?;
    let rules = [advice::for_keys_in_lists(input), fit.map(|fit| fit.rules).unwrap_or_default()].concat();
    if rules.is_empty() {
        return None;
    }
    let rules = completed(job, beginning, rules.clone()).filter(|tried| tried.starts_with(&rules))?;
    let caution = match rules.iter().any(|rule| rule.ends_with("=ignore")) {
        true => ", if what that ignores does not change the object",
        false => "",
    };
    Some(format!("; the model {subject} would fit with {}{caution}", flag(&rules)))
}

/// A clause with the rules that give a history its reads back.
pub(super) fn for_lost_reads(job: &Job, input: &Input) -> Option<String> {
    let rules = completed(job, input.beginning.as_deref()?, Vec::new())?;
    (!rules.is_empty()).then(|| format!("; it may fit with {} as well", flag(&rules)))
}

/// These rules, and those that the history then turns out to need. `None` if it cannot be checked with them.
fn completed(job: &Job, beginning: &[u8], mut rules: Vec<String>) -> Option<Vec<String>> {
    let for_functions = |input: &Input| {
        advice::for_functions(input, job.model.as_deref()).map(|fit| fit.rules).unwrap_or_default()
    };
    let with =
        |rules: &[String]| Job { map: [&job.map[..], rules].concat(), keys: Vec::new(), ..job.clone() };
    let mut input = input::read_again(&with(&rules), beginning)?;
    type Step<'s> = &'s dyn Fn(&Input) -> Vec<String>;
    let steps: [Step<'_>; 3] = [&advice::for_keys_in_lists, &for_functions, &statuses::rules];
    for step in steps {
        let more = step(&input);
        if !more.is_empty() {
            rules.extend(more);
            input = input::read_again(&with(&rules), beginning)?;
        }
    }
    let job = with(&rules);
    let budget = Budget::new(TIME_MAX, job.memory).with_evidence(Duration::ZERO);
    if statuses::lost_reads(&job, &input).is_some() {
        return None;
    }
    let judged = decide::judged(&job, &input, &budget, false).ok()?;
    // The violation may be the effect of an update that was left out.
    if Verdict::merge(&judged.verdicts) == Validity::Invalid {
        rules.retain(|rule| !may_ignore_update(rule));
    }
    Some(rules)
}

fn may_ignore_update(rule: &str) -> bool {
    rule.strip_suffix("=ignore")
        .is_some_and(|f| !statuses::is_read(f) && !HARMLESS.contains(&&*f.to_lowercase()))
}

/// The text of the first events or operations, without an object around them.
fn first_records(job: &Job, beginning: &[u8]) -> String {
    let decoded =
        |bytes: &[u8]| encoding::decode(bytes).map_or_else(|_| bytes.to_vec(), |text| text.to_vec());
    let mut text = decoded(beginning);
    let path = Path::new(&job.path);
    let mut whole = Vec::new();
    if wrapper::may_begin(&text)
        && input::can_be_read_again(path)
        && input::unpacked(path).is_ok_and(|(mut source, _)| source.read_to_end(&mut whole).is_ok())
    {
        text = decoded(&whole);
    }
    _ = wrapper::remove(&mut text);
    let records = text.trim_ascii_start();
    String::from_utf8_lossy(&records[..records.len().min(beginning.len())]).into_owned()
}

fn flag(rules: &[String]) -> String {
    format!("--map {}", readings::quoted(&rules.join(",")))
}
