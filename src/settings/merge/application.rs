//! Adapts a merged document to an application, whose command replaces the campaign's workload.

use super::ChosenVariant;
use crate::settings::application::is_workload_key;
use crate::settings::layers::{self, Table};
use crate::settings::selection::Selection;
use crate::settings::source::Source;
use crate::settings::{Campaign, CampaignError, Faults, dropped_keys, fields};
use elenchus_core::call_fault::Action;
use serde_json::json;

/// The keys that choose random faults. With `schedule`, they are all that ask for faults.
const DRAWING_KEYS: [&str; 3] = ["nemesis", "scenario", "scenarios"];

/// What has become of a campaign that has an application.
pub(super) struct Adapted {
    pub flags: Campaign,
    /// The sentence about the keys of the user's file that were left out.
    pub left_out: Option<String>,
}

impl Source {
    /// Adds the command, the set-up and the workers of the command line. If there is a command, removes what belongs to the workload
    /// of a known system or of the file, with its faults.
    pub(super) fn adapt_to_application(
        &self,
        table: &mut Table,
        variant: &ChosenVariant<'_>,
        selection: &Selection,
        flags: &Campaign,
    ) -> Result<Option<Adapted>, CampaignError> {
        let of_file = self.keys_of_file(variant);
        let has_own_command = fields::APPLICATION_COMMAND.is_set(table);
        self.add_services(table, selection);
        add_flags(table, selection, &self.composed.workers)?;
        if !selection.is_up && !fields::APPLICATION_COMMAND.is_set(table) {
            return Ok(None);
        }
        if !fields::CLUSTER.is_set(table) {
            let subject = if selection.is_up { "`up`" } else { "a command" };
            let system =
                flags.system.as_ref().map(|name| format!("; `{name}` is neither")).unwrap_or_default();
            return Err(CampaignError::Invalid(format!(
                "{subject} needs a known system (see `elenchus list systems`) or a campaign with `[cluster]`{system}"
            )));
        }
        if !fields::CLIENT.is_set(table) {
            // A cluster must describe a client, although an application never opens it.
            fields::CLIENT.put(table, layers::from_json(&json!({ "kind": "exec", "command": ["false"] })));
        }

        let has_workload = !has_own_command && of_file.iter().any(|key| is_workload_key(key));
        let keeps_file = !has_workload && !selection.is_up;
        let of_set = selection.set_keys();
        let is_asked_for = |key: &str| {
            of_set.iter().any(|set| set.split('.').next() == Some(key))
                || keeps_file && of_file.iter().any(|it| it == key)
        };
        let is_of_workload = |key: &str| is_workload_key(key) || key == "schedule" || key == "checker";
        let mut removed = Vec::from_iter(table.keys().map(ToString::to_string));
        removed.retain(|key| is_of_workload(key) && !is_asked_for(key));
        for key in &removed {
            table.remove(key.as_str());
        }

        let mut flags = flags.clone();
        if flags.nemesis.is_none()
            && flags.scenarios.is_empty()
            && !DRAWING_KEYS.into_iter().any(is_asked_for)
        {
            flags.nemesis = Some(Faults::Named(Vec::new()));
            removed.extend(DRAWING_KEYS.map(str::to_owned));
        }
        let has_other_faults =
            fields::SCHEDULE.is_set(table) || flags.nemesis != Some(Faults::Named(Vec::new()));
        if !has_other_faults && variant.name.is_none() {
            self.use_fewest_nodes(table, selection);
        }
        removed.retain(|key| of_file.contains(key) && !selection.is_up);
        let reason = "the command replaces the campaign's workload; ask for faults with --nemesis";
        Ok(Some(Adapted {
            flags,
            left_out: dropped_keys::sentence(removed.iter().map(String::as_str), reason),
        }))
    }

    /// Gives a known system as few nodes as it can have, if the trial's only faults are at calls.
    ///
    /// In any other trial, the command may ask for `elenchus fault kill leader` or `pause n2`. `--nodes` is applied
    /// later, and so remains in the command that repeats the trial.
    fn use_fewest_nodes(&self, table: &mut Table, selection: &Selection) {
        let call_faults = fields::CALL_FAULTS.get(table);
        let has_failover = call_faults.iter().flatten().any(|fault| fault.action == Action::Failover);
        let is_at_calls = selection.is_hunt || call_faults.is_some();
        let may_need_more =
            has_failover || fields::ON_DEMAND.is_set(table) || fields::SINGLE_NODES.is_set(table);
        let position = fields::NODES.value(table).map(|nodes| nodes.span().start);
        let is_of_entry = position.is_some_and(|at| self.file_at(at).is_some() && !self.is_in_file(at));
        if is_at_calls && is_of_entry && !may_need_more {
            let fewest = fields::NODES_MIN.get(table).unwrap_or(1);
            // The key keeps its position, so that `plan` still names the entry as its origin.
            if let Some(nodes) = fields::NODES.value_mut(table) {
                *nodes.get_mut() = layers::from_json(&json!(fewest));
            }
        }
    }

    /// Adds the workers and the variables from a compose file, unless the user has others of those names.
    fn add_services(&self, table: &mut Table, selection: &Selection) {
        for name in &self.composed.workers {
            let key = format!("application.worker.{name}");
            if layers::get(table, &key).is_none() {
                layers::set(table, &key, layers::from_json(&json!({})));
            }
        }
        for (name, service) in &self.composed.urls {
            let key = format!("application.env.{name}");
            let is_in_file =
                layers::get(table, &key).is_some_and(|value| self.is_in_file(value.span().start));
            if !is_in_file && !selection.set_keys().contains(&key) {
                layers::set(table, &key, layers::from_json(&json!({ "service": service })));
            }
        }
    }

    /// The top-level keys of the user's file, with those of its chosen variant.
    fn keys_of_file(&self, variant: &ChosenVariant<'_>) -> Vec<String> {
        let file = if self.entry.is_some() { &self.overlay } else { &self.base };
        let of_variant = variant.keys.iter().filter(|(_, value)| self.is_in_file(value.span().start));
        file.iter().chain(of_variant).map(|(key, _)| key.to_string()).collect()
    }
}

fn add_flags(table: &mut Table, selection: &Selection, services: &[String]) -> Result<(), CampaignError> {
    if !selection.command.is_empty() {
        fields::APPLICATION_COMMAND.set(table, selection.command.clone());
    }
    if selection.is_up {
        fields::APPLICATION_COMMAND.remove(table);
    } else if !selection.workers.is_empty() && !fields::APPLICATION_COMMAND.is_set(table) {
        return Err(CampaignError::Invalid(
            "--worker: a worker needs a command to test it: add `-- COMMAND`".into(),
        ));
    } else if selection.setup.is_some() && !fields::APPLICATION_COMMAND.is_set(table) {
        return Err(CampaignError::Invalid("--setup: it prepares for a command: add `-- COMMAND`".into()));
    }
    if let Some(setup) = &selection.setup {
        fields::APPLICATION_SETUP.set(table, setup.clone());
    }
    let is_taken = |key: &str| {
        let is_service = services.iter().any(|name| key.rsplit('.').next() == Some(name));
        is_service || layers::get(table, &format!("{key}.command")).is_some()
    };
    let keys = (1..).map(|number| {
        if number == 1 {
            "application.worker.worker".into()
        } else {
            format!("application.worker.worker-{number}")
        }
    });
    let free = Vec::from_iter(keys.filter(|key| !is_taken(key)).take(selection.workers.len()));
    for (key, command) in free.iter().zip(&selection.workers) {
        layers::set(table, &format!("{key}.command"), layers::string(command));
    }
    Ok(())
}
