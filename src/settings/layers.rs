//! Edits parsed TOML before it becomes a campaign. Values keep their positions, for later errors.
//!
//! The functions that take a dotted key are for keys that users type. Our own code goes through `fields`.

use super::setting::INHERITED;
use super::{Consistency, fields, workloads};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;
use std::ops::Range;
use toml::Spanned;
use toml::de::{DeTable, DeValue, ValueDeserializer};

pub(crate) type Table = DeTable<'static>;
pub(super) type Value = Spanned<DeValue<'static>>;

/// The position of values that no file contains.
pub(super) const NOWHERE: Range<usize> = usize::MAX..usize::MAX;

/// Merges a variant, a user's file or flags into the campaign below it. `written` is that campaign as its
/// text has it: a key that something else has removed since may be unset again.
pub(super) fn apply(base: &mut Table, mut layer: Table, written: &Table) -> Result<(), (usize, String)> {
    if let Some(keys) = fields::UNSET.remove(&mut layer) {
        unset(base, keys, written)?;
    }
    forget_workload(base, &layer);
    // The clients' tables are alternatives, whose keys cannot be mixed.
    let client = fields::CLIENT_KIND.get(&layer);
    if client.is_some() && client != fields::CLIENT_KIND.get(base) {
        fields::CLIENT.remove(base);
    }
    merge(base, layer);
    Ok(())
}

fn unset(base: &mut Table, keys: Value, written: &Table) -> Result<(), (usize, String)> {
    let at = keys.span().start;
    let keys: Vec<String> = read(keys).map_err(|_| (at, "unset: expected a list of keys".to_owned()))?;
    for key in keys {
        if remove(base, &key).is_none() && remove(&mut written.clone(), &key).is_none() {
            return Err((at, format!("unset: the campaign has no key `{key}`")));
        }
    }
    Ok(())
}

/// If the layer chooses a workload, removes what belongs to the old one and need not fit it.
fn forget_workload(base: &mut Table, layer: &Table) {
    let workload = match fields::WORKLOAD.value(layer).map(Spanned::get_ref) {
        Some(DeValue::String(name)) => name,
        Some(DeValue::Table(_)) if fields::WORKLOAD.table(base).is_none() => elenchus_workloads::custom::NAME,
        _ => return,
    };
    // A custom workload can check what the built-in one with its model can.
    let like = match fields::MODEL.get(layer).as_deref() {
        Some("list-append" | "rw-register" | "predicate") => "append",
        Some("register" | "cas-register") => "register",
        Some("set" | "set-full") => "set",
        _ => workload,
    };
    let consistency = fields::CONSISTENCY.get(base).and_then(|name| name.parse::<Consistency>().ok());
    if consistency.is_some_and(|consistency| !consistency.fits(like)) {
        fields::CONSISTENCY.remove(base);
    }
    retain(base, |key| !workloads::tunes_others(key, workload));
}

/// Merges tables into tables, and extends a list by one that begins with `"..."`. Other values replace, and so do the
/// tables of `ready` and `hosts`.
pub(super) fn merge(base: &mut Table, layer: Table) {
    for (key, value) in layer {
        let is_whole = ["ready", "hosts"].contains(&&**key.get_ref());
        let old = base.remove(&**key.get_ref()).filter(|_| !is_whole).map(Spanned::into_inner);
        // An error about a merged table points at the layer, which is the likelier cause.
        let span = value.span();
        let merged = match (old, value.into_inner()) {
            (Some(DeValue::Table(mut old)), DeValue::Table(new)) => {
                merge(&mut old, new);
                DeValue::Table(old)
            }
            (Some(DeValue::Array(old)), DeValue::Array(new))
                if new.first().and_then(|it| it.get_ref().as_str()) == Some(INHERITED) =>
            {
                DeValue::Array(old.into_iter().chain(new.into_iter().skip(1)).collect())
            }
            (_, new) => new,
        };
        base.insert(key, Spanned::new(span, merged));
    }
}

/// Deserializes a value.
pub(super) fn read<T: DeserializeOwned>(value: Value) -> Result<T, toml::de::Error> {
    T::deserialize(ValueDeserializer::from(value))
}

/// The keys of a table as JSON, without their positions.
pub(super) fn to_json(table: &DeTable<'_>) -> serde_json::Map<String, Json> {
    Deserialize::deserialize(toml::Deserializer::from(Spanned::new(0..0, table.clone()))).unwrap_or_default()
}

/// The value of a flag.
pub(super) fn from_json(value: &Json) -> DeValue<'static> {
    match value {
        Json::String(text) => string(text),
        Json::Array(items) => DeValue::Array(items.iter().map(|item| unplaced(from_json(item))).collect()),
        Json::Object(members) => {
            let key = |name: &String| Spanned::new(NOWHERE, name.clone().into());
            DeValue::Table(
                members.iter().map(|(name, value)| (key(name), unplaced(from_json(value)))).collect(),
            )
        }
        // Only the parser makes numbers, and they borrow their text.
        _ => DeValue::parse(value.to_string().leak()).expect("TOML has the numbers of JSON").into_inner(),
    }
}

/// A table that no file contains.
pub(super) fn table_of(key: &str, value: DeValue<'static>) -> DeValue<'static> {
    DeValue::Table(Table::from_iter([(Spanned::new(NOWHERE, key.to_owned().into()), unplaced(value))]))
}

/// Puts a value under this name into a table. Unlike a dotted key, the name may contain dots.
pub(super) fn insert(table: &mut Table, name: &str, value: DeValue<'static>) {
    table.remove(name);
    table.insert(Spanned::new(NOWHERE, name.to_owned().into()), unplaced(value));
}

/// The values that are not tables with keys of their own, each with the keys that lead to it.
pub(super) fn paths(table: &Table) -> Vec<(Vec<String>, &Value)> {
    let mut all = Vec::new();
    for (key, value) in table {
        let inner = value.get_ref().as_table().filter(|inner| !inner.is_empty());
        for (rest, leaf) in inner.map_or_else(|| vec![(Vec::new(), value)], paths) {
            all.push(([vec![key.to_string()], rest].concat(), leaf));
        }
    }
    all
}

/// The same values, each with its dotted key.
pub(super) fn leaves(table: &Table) -> Vec<(String, &Value)> {
    paths(table).into_iter().map(|(path, value)| (path.join("."), value)).collect()
}

/// The value of a dotted key.
pub(super) fn get<'t>(table: &'t Table, path: &str) -> Option<&'t Value> {
    match path.split_once('.') {
        Some((key, rest)) => get(table.get(key)?.get_ref().as_table()?, rest),
        None => table.get(path),
    }
}

/// The table of this key.
pub(super) fn table_mut<'t>(table: &'t mut Table, key: &str) -> Option<&'t mut Table> {
    as_table(table.get_mut(key)?)
}

pub(super) fn as_table(value: &mut Value) -> Option<&mut Table> {
    match value.get_mut() {
        DeValue::Table(table) => Some(table),
        _ => None,
    }
}

/// Removes a dotted key. Its last part may contain dots, as the names of files do.
pub(super) fn remove(table: &mut Table, path: &str) -> Option<Value> {
    table.remove(path).or_else(|| {
        let (key, rest) = path.split_once('.')?;
        remove(table_mut(table, key)?, rest)
    })
}

/// Keeps only these keys.
pub(super) fn retain(table: &mut Table, keep: impl Fn(&str) -> bool) {
    *table = std::mem::take(table).into_iter().filter(|(key, _)| keep(key.get_ref())).collect();
}

/// Sets a dotted key, and creates the tables above it.
pub(super) fn set(table: &mut Table, path: &str, value: DeValue<'static>) {
    let Some((name, rest)) = path.split_once('.') else { return insert(table, path, value) };
    let key = Spanned::new(NOWHERE, name.to_owned().into());
    let inner = table.entry(key).or_insert_with(|| unplaced(DeValue::Table(Table::new())));
    // Any other value is refused when the campaign is read.
    if let Some(inner) = as_table(inner) {
        set(inner, rest, value);
    }
}

pub(super) fn unplaced(value: DeValue<'static>) -> Value {
    Spanned::new(NOWHERE, value)
}

pub(super) fn string(text: impl Into<String>) -> DeValue<'static> {
    DeValue::String(text.into().into())
}

/// Changes every string in a value.
pub(super) fn map_strings(value: &mut Value, change: &dyn Fn(&str) -> String) {
    match value.get_mut() {
        DeValue::String(text) => *text = change(text).into(),
        DeValue::Array(items) => items.iter_mut().for_each(|item| map_strings(item, change)),
        DeValue::Table(table) => table.iter_mut().for_each(|(_, value)| map_strings(value, change)),
        _ => {}
    }
}

/// Replaces a placeholder, but not a shell variable of the same name.
pub(super) fn fill(text: &str, placeholder: &str, value: &str) -> String {
    let variable = format!("${placeholder}");
    text.split(&variable).map(|part| part.replace(placeholder, value)).collect::<Vec<_>>().join(&variable)
}

/// Makes a campaign independent of its directory, so that a file elsewhere can be merged into it.
pub(super) fn anchor(campaign: &mut Table, directory: &str) {
    for (_, value) in campaign.iter_mut() {
        map_strings(value, &|text| fill(text, "{campaign}", directory));
    }
    anchor_files(campaign, directory);
}

/// Makes the paths of `upload` and `{ file = … }` absolute, in roles and variants too.
fn anchor_files(table: &mut Table, directory: &str) {
    let absolute = |path: &str| std::path::Path::new(directory).join(path).to_string_lossy().into_owned();
    for (key, value) in table.iter_mut() {
        match &**key.get_ref() {
            "upload" | "file" => map_strings(value, &absolute),
            "env" | "schedule" | "scenario" => {}
            _ => as_table(value).into_iter().for_each(|inner| anchor_files(inner, directory)),
        }
    }
}
