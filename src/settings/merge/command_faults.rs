//! Settles which command faults a merged document defines.

use crate::settings::layers::{self, Table};
use crate::settings::vary::Vary;
use crate::settings::{Campaign, Faults};
use elenchus_nemeses::FaultKind;
use serde_json::{Value, json};
use toml::Spanned;
use toml::de::DeValue;

/// The keys whose tables define command faults.
const DEFINITIONS: [&str; 2] = ["nemesis", "fault"];
/// The keys whose values name faults.
const USES: [&str; 3] = ["nemesis", "schedule", "scenario"];

/// Turns each `[fault.NAME]` that is used into a `[nemesis.NAME]`, and drops the others. Its `cluster` goes into the
/// campaign's. Returns whether the file's list of faults had to grow by one that only the flags select.
pub(super) fn define_used(table: &mut Table, flags: &Campaign) -> bool {
    let Some(library) = layers::table_mut(table, "fault").map(std::mem::take) else { return false };
    table.remove("fault");
    let keys = Value::from(layers::to_json(table));
    let listed = match &keys["nemesis"] {
        Value::Object(tables) => {
            tables.get("faults").cloned().unwrap_or_else(|| json!(Vec::from_iter(tables.keys())))
        }
        Value::Null => json!(if keys["scenario"].is_null() { "none" } else { "scenarios" }),
        list => list.clone(),
    };
    // A mistake in the list is reported when the campaign is read.
    let Ok(mut faults) = serde_json::from_value::<Faults>(listed) else { return false };
    let uses = json!(USES.map(|key| &keys[key])).to_string();
    let mut has_grown = false;
    for (name, mut definition) in library {
        let is_named = |faults: &Faults| faults.named().iter().any(|kind| kind.as_str() == name.get_ref());
        let is_drawn = flags.nemesis.iter().chain([&faults]).any(is_named);
        let has_all = !matches!(flags.nemesis.as_ref().unwrap_or(&faults), Faults::Named(_));
        // `all` includes membership changes if the cluster describes them even without this table.
        let is_implied =
            has_all && name.get_ref() == "membership" && keys["cluster"]["membership"].is_object();
        let is_used = is_drawn || is_implied || uses.contains(&format!("\"{name}\":{{"));
        if !is_used || !keys["nemesis"][&**name.get_ref()]["inject"].is_null() {
            continue;
        }
        if let Some(cluster) = layers::as_table(&mut definition).and_then(|own| own.remove_entry("cluster")) {
            let mut below = Table::from_iter([cluster]);
            layers::merge(&mut below, std::mem::take(table));
            *table = below;
        }
        // Unlike a command, a built-in fault may have a table only if it is listed.
        match FaultKind::builtin().find(|kind| kind.as_str() == name.get_ref()) {
            Some(_) if !is_drawn => continue,
            Some(kind) if !is_named(&faults) => {
                faults = faults.with(kind);
                has_grown = true;
            }
            _ => {}
        }
        let mut tables = Table::from_iter([(name, definition)]);
        layers::merge(
            &mut tables,
            layers::table_mut(table, "nemesis").map(std::mem::take).unwrap_or_default(),
        );
        if has_grown || !tables.contains_key("faults") {
            layers::set(&mut tables, "faults", layers::string(faults.to_string()));
        }
        layers::set(table, "nemesis", DeValue::Table(tables));
    }
    has_grown
}

/// Renames a command fault to `own-NAME` if a fault of its name was built in later, so that its campaign still runs.
/// Returns the flags with the same change.
pub(super) fn rename_clashing(table: &mut Table, flags: &Campaign, vary: &mut Vary) -> Campaign {
    let mut flags = flags.clone();
    for name in FaultKind::builtin().filter(|kind| matches!(kind, FaultKind::Other { .. })).map(String::from)
    {
        if DEFINITIONS.iter().any(|key| layers::get(table, &format!("{key}.{name}.inject")).is_some()) {
            let word = |word: &str| if word.trim() == name { format!("own-{name}") } else { word.into() };
            let list = |text: &str| Vec::from_iter(text.split(',').map(word)).join(",");
            for key in USES.into_iter().chain(["fault"]) {
                table
                    .get_mut(key)
                    .into_iter()
                    .for_each(|value| rename(value.get_mut(), &list, DEFINITIONS.contains(&key)));
            }
            for varied in vary.listed.iter_mut().filter(|varied| varied.key() == "nemesis") {
                varied
                    .values
                    .iter_mut()
                    .filter(|value| **value == name)
                    .for_each(|value| *value = word(&name).into());
            }
            flags.nemesis = flags.nemesis.map(|faults| list(&faults.to_string()).parse().unwrap_or(faults));
        }
    }
    flags
}

/// The tables that define faults are left as they are, because they hold commands.
fn rename(value: &mut DeValue<'static>, new: &dyn Fn(&str) -> String, has_definitions: bool) {
    match value {
        DeValue::String(text) => *text = new(text).into(),
        DeValue::Array(items) => items.iter_mut().for_each(|item| rename(item.get_mut(), new, false)),
        DeValue::Table(table) => {
            for (key, mut inner) in std::mem::take(table) {
                if !(has_definitions && inner.get_ref().is_table()) {
                    rename(inner.get_mut(), new, false);
                }
                table.insert(Spanned::new(key.span(), new(key.get_ref()).into()), inner);
            }
        }
        _ => {}
    }
}
