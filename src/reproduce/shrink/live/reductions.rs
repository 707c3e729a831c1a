//! The settings of a trial that its violation may not need.

use crate::files::{self, file};
use crate::plan::TrialSpec;
use crate::settings::application::Application;
use crate::settings::{Setting, toml_text};
use elenchus_core::command_run::CommandRun;
use elenchus_core::test_report::Source;
use elenchus_host::local::disk::undone::STRICT_DISK;
use serde_json::{Value, json};
use std::path::Path;

pub(super) const STRICT_DISK_NAME: &str = "the strict disk";
pub(super) const FINAL_RESTART_NAME: &str = "the audit's final restart";

/// A plainer value for one key of a campaign.
#[derive(Clone, Debug)]
pub(super) struct Reduction {
    /// What the trial has, as a sentence names it.
    pub name: String,
    path: Vec<String>,
    /// Null removes the key.
    value: Value,
}

impl Reduction {
    /// Those for the trial with this plan and directory, whose campaign has these keys. Some may not be possible.
    pub fn all((plan, directory): (&TrialSpec, &Path), keys: &[(String, Value)]) -> Vec<Reduction> {
        let value = |key: &str| keys.iter().find(|(own, _)| own == key).map(|(_, value)| value);
        let mut all = Vec::from_iter(set_by_flags(plan).filter_map(|set| of_server(&set, value("cluster")?)));
        let mut add =
            |name: String, key: &str, value| all.push(Reduction { name, path: vec![key.into()], value });
        if !plan.strict_disk.is_lenient() && plan.needs_disks() {
            add(STRICT_DISK_NAME.into(), STRICT_DISK, Value::Null);
        }
        if plan.audit.as_ref().is_some_and(|audit| !audit.restart.is_empty()) {
            add(FINAL_RESTART_NAME.into(), "final-restart", json!(["none"]));
        }
        if value("value-size").is_some() {
            add("large values".into(), "value-size", Value::Null);
        }
        let clients = plan.nodes.len().max(2);
        if plan.concurrency as usize > clients {
            add(format!("more than {clients} clients"), "concurrency", json!(clients));
        }
        if value("key-count").and_then(Value::as_u64) > Some(1) {
            add("more than one key at a time".into(), "key-count", json!(1));
        }
        if let Some(application) = &plan.application
            && let Some(test) = one_failed_test(directory)
        {
            let alone = Application { tests: vec![test], tests_min: None, ..application.clone() };
            add("the other tests".into(), "application", json!(alone));
        }
        all
    }

    pub fn apply(&self, keys: &mut Vec<(String, Value)>) {
        let Some((top, rest)) = self.path.split_first() else { return };
        if keys.iter().all(|(key, _)| key != top) {
            keys.push((top.clone(), Value::Null));
        }
        for (_, value) in keys.iter_mut().filter(|(key, _)| key == top) {
            *rest.iter().fold(value, |table, key| &mut table[key]) = self.value.clone();
        }
    }
}

/// The first of several tests that has failed in a trial, if its runner can select it.
fn one_failed_test(directory: &Path) -> Option<String> {
    let history = files::read_history(&directory.join(file::HISTORY)).ok()?.history;
    let runs = CommandRun::all(&history);
    if runs.iter().all(|(run, _)| run.tests.ran < 2) {
        return None;
    }
    let mut failures = runs.into_iter().flat_map(|(run, _)| run.tests.failures);
    failures.find(|failure| failure.source == Source::Runner)?.test
}

/// The values of `--set`, which is also how a hunt gives a trial its server settings.
fn set_by_flags(plan: &TrialSpec) -> impl Iterator<Item = Setting> {
    let words = shlex::split(&plan.again).unwrap_or_default();
    let values = words.windows(2).filter(|pair| pair[0] == "--set").filter_map(|pair| pair[1].parse().ok());
    Vec::from_iter(values).into_iter()
}

/// Removes a variable, or the arguments that were added to a command.
fn of_server(set: &Setting, cluster: &Value) -> Option<Reduction> {
    let path = set.path.strip_prefix(&["cluster".to_owned()])?;
    let current = path.iter().try_fold(cluster, |table, key| table.get(key))?;
    let (name, value) = match (path, set.added_words()) {
        ([.., table, _], _) if table == "env" => (toml_text::dotted(&set.path), Value::Null),
        (_, Some(added)) => {
            let words = Vec::from_iter(added.iter().filter_map(Value::as_str));
            (words.join(" "), json!(current.as_array()?.strip_suffix(added)?))
        }
        _ => return None,
    };
    Some(Reduction { name: format!("`{name}`"), path: set.path.clone(), value })
}
