//! Settles which command faults a merged document defines.

use crate::settings::fields::{self, FAULT_LIBRARY, FAULT_LIST, NEMESIS, SCENARIO, SCHEDULE};
use crate::settings::layers::{self, Table, Value};
use crate::settings::vary::Vary;
use crate::settings::{Campaign, Faults};
use elenchus_nemeses::FaultKind;
use serde_json::json;
use toml::Spanned;
use toml::de::DeValue;

/// Turns each `[fault.NAME]` that is used into a `[nemesis.NAME]`, and drops the others. Its `cluster` goes into the
/// campaign's. Returns whether the file's list of faults had to grow by one that only the flags select.
pub(super) fn define_used(table: &mut Table, flags: &Campaign) -> bool {
    let Some(library) = FAULT_LIBRARY.table_mut(table).map(std::mem::take) else { return false };
    FAULT_LIBRARY.remove(table);
    // A mistake in the list is reported when the campaign is read.
    let Some(mut faults) = listed(table) else { return false };
    let written = table.clone();
    let mut has_grown = false;
    for (key, mut definition) in library {
        let name = &**key.get_ref();
        let is_named = |faults: &Faults| faults.named().iter().any(|kind| kind.as_str() == name);
        let is_drawn = flags.nemesis.iter().chain([&faults]).any(is_named);
        let has_all = !matches!(flags.nemesis.as_ref().unwrap_or(&faults), Faults::Named(_));
        // `all` includes membership changes if the cluster describes them even without this table.
        let is_implied =
            has_all && name == FaultKind::Membership.as_str() && fields::MEMBERSHIP.table(&written).is_some();
        let mut uses = [NEMESIS, SCHEDULE, SCENARIO].into_iter().filter_map(|field| field.value(&written));
        let is_used = is_drawn
            || is_implied
            || is_on_demand(&written, name)
            || uses.any(|value| has_table(value, name));
        if !is_used || has_command(NEMESIS.table(&written), name) {
            continue;
        }
        // Any other value of `cluster` stays, and is refused when the campaign is read.
        if let Some(own) = layers::as_table(&mut definition)
            && fields::CLUSTER.table(own).is_some()
        {
            let mut below = Table::from_iter(own.remove_entry(fields::CLUSTER.key()));
            layers::merge(&mut below, std::mem::take(table));
            *table = below;
        }
        // Unlike a command, a built-in fault may have a table only if it is listed.
        match FaultKind::builtin().find(|kind| kind.as_str() == name) {
            Some(_) if !is_drawn => continue,
            Some(kind) if !is_named(&faults) => {
                faults = faults.with(kind);
                has_grown = true;
            }
            _ => {}
        }
        let mut tables = Table::from_iter([(key, definition)]);
        layers::merge(&mut tables, NEMESIS.table_mut(table).map(std::mem::take).unwrap_or_default());
        NEMESIS.put(table, DeValue::Table(tables));
        if has_grown || !FAULT_LIST.is_set(table) {
            FAULT_LIST.put(table, layers::string(faults.to_string()));
        }
    }
    has_grown
}

fn is_on_demand(table: &Table, name: &str) -> bool {
    let lists = |value: &Value| {
        value.get_ref().as_str().is_some_and(|text| text.split(',').any(|it| it.trim() == name))
    };
    fields::ON_DEMAND.value(table).is_some_and(|value| match value.get_ref() {
        DeValue::Array(names) => names.iter().any(lists),
        _ => lists(value),
    })
}

/// The faults that a document lists.
fn listed(table: &Table) -> Option<Faults> {
    let list = match (FAULT_LIST.value(table), NEMESIS.value(table)) {
        (Some(list), _) => layers::read(list.clone()).ok()?,
        (None, Some(nemesis)) => match nemesis.get_ref() {
            DeValue::Table(tables) => tables.keys().map(ToString::to_string).collect(),
            _ => layers::read(nemesis.clone()).ok()?,
        },
        (None, None) if SCENARIO.is_set(table) => json!(FaultKind::Scenarios.as_str()),
        (None, None) => json!("none"),
    };
    serde_json::from_value(list).ok()
}

/// Whether there is a table of this name anywhere within a value, as in `fault = { compact = { … } }`.
fn has_table(value: &Value, name: &str) -> bool {
    match value.get_ref() {
        DeValue::Array(items) => items.iter().any(|item| has_table(item, name)),
        DeValue::Table(table) => {
            table.get(name).is_some_and(|own| own.get_ref().is_table())
                || table.values().any(|inner| has_table(inner, name))
        }
        _ => false,
    }
}

/// Whether these tables of faults define a command fault of this name.
fn has_command(definitions: Option<&Table>, name: &str) -> bool {
    let own = definitions.and_then(|all| all.get(name)?.get_ref().as_table());
    own.is_some_and(|own| fields::fault::INJECT.is_set(own))
}

/// Renames a command fault to `own-NAME` if a fault of its name was built in later, so that its campaign still runs.
/// Returns the flags with the same change.
pub(super) fn rename_clashing(table: &mut Table, flags: &Campaign, vary: &mut Vary) -> Campaign {
    let mut flags = flags.clone();
    let built_in_later = FaultKind::builtin().filter(FaultKind::may_clash_with_command);
    for name in built_in_later.map(String::from) {
        if !has_command(NEMESIS.table(table), &name) && !has_command(FAULT_LIBRARY.table(table), &name) {
            continue;
        }
        let word = |word: &str| if word.trim() == name { format!("own-{name}") } else { word.into() };
        let list = |text: &str| Vec::from_iter(text.split(',').map(word)).join(",");
        let rename_in = |value: Option<&mut Value>, has_definitions| {
            value.map(|value| rename(value.get_mut(), &list, has_definitions))
        };
        rename_in(NEMESIS.value_mut(table), true);
        rename_in(FAULT_LIBRARY.value_mut(table), true);
        rename_in(SCHEDULE.value_mut(table), false);
        rename_in(SCENARIO.value_mut(table), false);
        let varied = vary.listed.iter_mut().filter(|varied| varied.key() == NEMESIS.key());
        for value in varied.flat_map(|varied| &mut varied.values).filter(|value| **value == name) {
            *value = word(&name).into();
        }
        flags.nemesis = flags.nemesis.map(|faults| list(&faults.to_string()).parse().unwrap_or(faults));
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
