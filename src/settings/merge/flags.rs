//! Adds the flags of the top-level keys and of the client to a merged document, and reads the campaign.

use super::binary;
use crate::settings::containers::orchestrated;
use crate::settings::layers::{self, Table};
use crate::settings::selection::Selection;
use crate::settings::source::Source;
use crate::settings::{Campaign, CampaignError, fields, running};
use elenchus_nemeses::FaultKind;
use serde_json::{Map, Value};

impl Source {
    /// The campaign, and the values that it has without a flag.
    pub(super) fn read_with_flags(
        &self,
        table: &mut Table,
        selection: &Selection,
        flags: &Campaign,
    ) -> Result<(Campaign, Map<String, Value>), CampaignError> {
        // A mistake in a file is reported even if a flag replaces it.
        let of_files = self.read_files(table, selection)?;
        let below = with_client_flags(table, selection)?.unwrap_or(of_files);
        let mut inherited = self.add_flags(table, selection, &below, flags)?;
        if self.names_entry {
            inherited
                .extend(self.entry.iter().map(|entry| (fields::SYSTEM.to_string(), entry.name().into())));
        }

        // The tables of faults belong to the file's own list, and stay in force whichever faults a flag selects.
        let mut rest = table.clone();
        fields::NEMESIS.remove(&mut rest);
        let mut campaign = Campaign {
            nemesis: flags.nemesis.clone().or(below.nemesis),
            nemesis_options: below.nemesis_options,
            ..Campaign::from_table(rest).map_err(|error| self.unparsed(error))?
        };
        if selection.upgrade_to.is_some() {
            binary::select_upgrade(&mut campaign)?;
        }
        Ok((campaign, inherited))
    }

    fn read_files(&self, table: &Table, selection: &Selection) -> Result<Campaign, CampaignError> {
        Campaign::from_table(table.clone()).map_err(|error| {
            if error.span() != Some(layers::NOWHERE) || selection.set.is_empty() {
                return self.unparsed(error);
            }
            // Without a text to quote, its second line names the key.
            CampaignError::Invalid(format!("--set: {}", error.to_string().trim_end().replace('\n', ", ")))
        })
    }

    /// Adds the flags to the table, which says `below`. Returns the values that need no flag. Null marks a key whose
    /// flag is needed whatever its value, because it has removed something.
    fn add_flags(
        &self,
        table: &mut Table,
        selection: &Selection,
        below: &Campaign,
        flags: &Campaign,
    ) -> Result<Map<String, Value>, CampaignError> {
        let before: Vec<String> = table.keys().map(ToString::to_string).collect();
        let mut layer = Table::new();
        for (key, value) in flags.given() {
            layers::insert(&mut layer, &key, layers::from_json(&value));
        }
        // Another workload drops a file's guarantee that it cannot check. One from the command line must be refused.
        if selection.set_keys().iter().any(|key| key == fields::CONSISTENCY.key())
            && !fields::CONSISTENCY.is_set(&layer)
            && let Some(asked) = fields::CONSISTENCY.get(table)
        {
            fields::CONSISTENCY.set(&mut layer, asked);
        }
        // The entry has become the campaign's `[cluster]`.
        if self.entry.is_some() {
            fields::SYSTEM.remove(&mut layer);
        }
        // These flags must not replace the tables that they refer to.
        let is_custom = flags.workload.as_deref() == Some(elenchus_workloads::custom::NAME);
        if is_custom && fields::WORKLOAD.table(table).is_some() {
            fields::WORKLOAD.remove(&mut layer);
        }
        if fields::NEMESIS.table(table).is_some()
            && let Some(list) = fields::NEMESIS.remove(&mut layer)
        {
            fields::FAULT_LIST.put(&mut layer, list.into_inner());
        }
        // `--nemesis` without `scenarios` switches off those of the file.
        if flags.nemesis.as_ref().is_some_and(|faults| !faults.named().contains(&FaultKind::Scenarios)) {
            fields::SCENARIOS.remove(table);
            fields::SCENARIO.remove(table);
        }
        layers::apply(table, layer, &Table::new()).map_err(|error| self.invalid(error))?;
        let mut inherited = Map::from_iter(below.given());
        if below.custom_workload.is_some() || before.iter().any(|key| !table.contains_key(&**key)) {
            let given = flags.given().into_iter().map(|(key, _)| key);
            let can_remove = |key: &String| key == fields::WORKLOAD.key() || key == fields::NEMESIS.key();
            inherited.extend(given.filter(can_remove).map(|key| (key, Value::Null)));
        }
        Ok(inherited)
    }
}

/// Adds the flags of the client, and reads the campaign again; `None` if there are none.
fn with_client_flags(table: &mut Table, selection: &Selection) -> Result<Option<Campaign>, CampaignError> {
    let Some((flag, ..)) = selection.client().next() else { return Ok(None) };
    if !running::is_external(table) && !orchestrated::is_orchestrated(table) {
        let what =
            "only applies to a cluster that is already running, or to a compose file: add --at or --compose";
        return Err(CampaignError::Invalid(format!("{flag}: {what}")));
    }
    selection.set_client(table);
    Campaign::from_table(table.clone()).map(Some).map_err(|error| {
        CampaignError::Invalid(format!(
            "the system's client does not support these flags: {}",
            error.message()
        ))
    })
}
