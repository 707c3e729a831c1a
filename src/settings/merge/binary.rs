//! Replaces `{binary}` and `{bindir}`, and works out what an upgrade to another program changes.

use crate::settings::layers::{self, Table};
use crate::settings::{Campaign, CampaignError, fields};
use elenchus_nemeses::FaultKind;
use elenchus_nemeses::upgrade;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::Path;
use toml::de::DeValue;

/// A program that has not been found is planned as its first candidate. Paths are relative to `directory`.
pub(super) fn fill(campaign: &mut Table, found: Option<&str>, directory: &Path) {
    default_version(campaign);
    let candidates = fields::PROGRAMS.get(campaign).unwrap_or_default();
    let Some(first) = candidates.first() else { return };
    add_replacements(campaign, directory);
    let binary = found.unwrap_or(first);
    let fill = |text: &str| match &candidates[..] {
        // Stored settings and reduced campaigns have the path itself.
        [old] if old.starts_with('/') && old != binary => {
            with_binary(&moved(text, [old, binary], directory), binary)
        }
        _ => with_binary(text, binary),
    };
    let fill_in = |value: Option<&mut layers::Value>| value.map(|value| layers::map_strings(value, &fill));
    fill_in(fields::CLUSTER.value_mut(campaign));
    fill_in(fields::REQUIRES.value_mut(campaign));
    fill_in(fields::NEMESIS.value_mut(campaign));
    fill_in(fields::VERSION_COMMAND.value_mut(campaign));
}

fn with_binary(text: &str, binary: &str) -> String {
    let text = layers::fill(text, "{binary}", binary);
    match binary.rsplit_once('/') {
        Some((directory, _)) => layers::fill(&text, "{bindir}", directory),
        None => layers::fill(&layers::fill(&text, "{bindir}/", ""), "{bindir}", "."),
    }
}

/// Replaces the path of the `old` program, and of each file beside it that the `new` one has beside it too. Its directory
/// as a whole is replaced unless it is that of the `campaign`.
fn moved(text: &str, [old, new]: [&str; 2], campaign: &Path) -> String {
    let is_of_name = |c: char| c.is_alphanumeric() || "._+-".contains(c);
    let Some(((old_directory, old_name), (new_directory, _))) =
        old.rsplit_once('/').zip(new.rsplit_once('/'))
    else {
        return text.into();
    };
    let mut parts = text.split(old_directory);
    let mut result = parts.next().unwrap_or_default().to_owned();
    for rest in parts {
        let is_inside_path = result.ends_with(is_of_name) || rest.starts_with(is_of_name);
        let name =
            rest.strip_prefix('/').map(|path| path.split(|c| !is_of_name(c)).next().unwrap_or_default());
        result += &match name {
            _ if is_inside_path => format!("{old_directory}{rest}"),
            Some(name) if name == old_name => format!("{new}{}", &rest[1 + name.len()..]),
            Some(name) if Path::new(new_directory).join(name).exists() => format!("{new_directory}{rest}"),
            None if Path::new(old_directory) != campaign => format!("{new_directory}{rest}"),
            _ => format!("{old_directory}{rest}"),
        };
    }
    result
}

/// A new image may have its program elsewhere, and its own name tells the two versions apart.
fn default_version(campaign: &mut Table) {
    if fields::UPGRADE.is_set(campaign)
        && !fields::UPGRADE_IMAGE.is_set(campaign)
        && !fields::UPGRADE_VERSION.is_set(campaign)
        && let Some(command) = fields::VERSION_COMMAND.value(campaign).cloned()
    {
        fields::UPGRADE_VERSION.put(campaign, command.into_inner());
    }
}

/// Pairs each text that mentions the program with the same text for the new one.
fn add_replacements(campaign: &mut Table, directory: &Path) {
    let Some(new) = fields::UPGRADE_BINARY.get(campaign) else { return };
    let new = directory.join(new.replace("{campaign}", &directory.to_string_lossy())).display().to_string();
    let mut texts = BTreeSet::new();
    collect_strings(&Value::from(layers::to_json(campaign))[fields::CLUSTER.key()], &mut texts);
    let pairs =
        texts.iter().map(|text| [text.clone(), with_binary(text, &new)]).filter(|[old, new]| old != new);
    let pairs = pairs.map(|pair| layers::unplaced(layers::from_json(&json!(pair))));
    let all = match fields::UPGRADE_REPLACE.value(campaign).map(|own| own.get_ref()) {
        None => pairs.collect(),
        Some(DeValue::Array(own)) => own.iter().cloned().chain(pairs).collect(),
        // It is refused when the campaign is read.
        Some(_) => return,
    };
    fields::UPGRADE_REPLACE.put(campaign, DeValue::Array(all));
    fields::UPGRADE_BINARY.set(campaign, new);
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
    campaign.nemesis = Some(others.with(FaultKind::Upgrade));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_program_takes_the_place_of_the_old_one_and_of_the_files_beside_both() {
        let release = tempfile::tempdir().unwrap();
        std::fs::write(release.path().join("init"), "").unwrap();
        let new = release.path().join("db2").display().to_string();
        for (text, campaign, expected) in [
            ("exec /opt/db --config=/opt/db.conf", "/srv", "exec NEW/db2 --config=/opt/db.conf"),
            (
                "/opt/init; /opt/client.py /optional /var/opt/db",
                "/srv",
                "NEW/init; /opt/client.py /optional /var/opt/db",
            ),
            ("bin_dir: /opt", "/srv", "bin_dir: NEW"),
            ("cd /opt", "/opt", "cd /opt"),
        ] {
            let expected = expected.replace("NEW", &release.path().to_string_lossy());
            assert_eq!(moved(text, ["/opt/db", &new], Path::new(campaign)), expected);
        }
    }
}
