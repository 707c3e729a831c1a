//! Replaces `{binary}` and `{bindir}`, and works out what an upgrade to another program changes.

use crate::settings::layers::{self, Table};

use crate::settings::{Campaign, CampaignError};
use elenchus_nemeses::upgrade;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::Path;
use toml::de::DeValue;

/// A program that has not been found is planned as its first candidate. Paths are relative to `directory`.
pub(super) fn fill(campaign: &mut Table, found: Option<&str>, directory: &Path) {
    default_version(campaign);
    let first =
        layers::get(campaign, "about.program").and_then(|list| list.get_ref().get(0)?.get_ref().as_str());
    let Some(binary) = first.map(|first| found.unwrap_or(first).to_owned()) else { return };
    add_replacements(campaign, directory);
    let fill = |text: &str| with_binary(text, &binary);
    for key in ["cluster", "requires", "nemesis"] {
        campaign.get_mut(key).into_iter().for_each(|value| layers::map_strings(value, &fill));
    }
    let version = layers::table_mut(campaign, "about").and_then(|about| about.get_mut("version"));
    version.into_iter().for_each(|value| layers::map_strings(value, &fill));
}

fn with_binary(text: &str, binary: &str) -> String {
    let text = layers::fill(text, "{binary}", binary);
    match binary.rsplit_once('/') {
        Some((directory, _)) => layers::fill(&text, "{bindir}", directory),
        None => layers::fill(&layers::fill(&text, "{bindir}/", ""), "{bindir}", "."),
    }
}

fn default_version(campaign: &mut Table) {
    const KEY: &str = "cluster.upgrade.version";
    let is_missing =
        layers::get(campaign, "cluster.upgrade").is_some() && layers::get(campaign, KEY).is_none();
    if let Some(command) = layers::get(campaign, "about.version").filter(|_| is_missing).cloned() {
        layers::set(campaign, KEY, command.into_inner());
    }
}

/// Pairs each text that mentions the program with the same text for the new one.
fn add_replacements(campaign: &mut Table, directory: &Path) {
    const BINARY: &str = "cluster.upgrade.binary";
    const REPLACE: &str = "cluster.upgrade.replace";
    let Some(new) = layers::text(campaign, BINARY) else { return };
    let new = directory.join(new.replace("{campaign}", &directory.to_string_lossy())).display().to_string();
    let mut texts = BTreeSet::new();
    collect_strings(&Value::from(layers::to_json(campaign))["cluster"], &mut texts);
    let pairs =
        texts.iter().map(|text| [text.clone(), with_binary(text, &new)]).filter(|[old, new]| old != new);
    let pairs = pairs.map(|pair| layers::unplaced(layers::from_json(&json!(pair))));
    let all = match layers::get(campaign, REPLACE).map(|own| own.get_ref()) {
        None => pairs.collect(),
        Some(DeValue::Array(own)) => own.iter().cloned().chain(pairs).collect(),
        // It is refused when the campaign is read.
        Some(_) => return,
    };
    layers::set(campaign, REPLACE, DeValue::Array(all));
    layers::set(campaign, BINARY, layers::string(new));
}

fn collect_strings(value: &Value, found: &mut BTreeSet<String>) {
    match value {
        Value::String(text) => drop(found.insert(text.clone())),
        Value::Array(items) => items.iter().for_each(|item| collect_strings(item, found)),
        Value::Object(members) => members.values().for_each(|member| collect_strings(member, found)),
        _ => {}
    }
}

/// Adds the fault for `--upgrade-to`, unless the schedule has it.
pub(super) fn select_upgrade(campaign: &mut Campaign) -> Result<(), CampaignError> {
    if campaign.schedule.iter().any(|written| written.name() == Some(upgrade::NAME)) {
        return Ok(());
    }
    let unlisted = "--upgrade-to: also choose the other faults with --nemesis, which may be `none`";
    let others = campaign.nemesis.as_ref().ok_or(CampaignError::Invalid(unlisted.into()))?;
    campaign.nemesis = Some(others.with(upgrade::kind()));
    Ok(())
}
