//! Where the values of a merged campaign came from: a line of a file, a flag or a default.

use super::layers;
use super::selection::Selection;
use super::source::Source;
use super::{Impossible, KEYS, Merged, lines, toml_text};
use elenchus_secrets as secrets;
use serde_json::{Map, Value};

impl Source {
    /// The dotted keys with which the file changes a variant whose expectation is the entry's.
    pub fn changed_keys(&self, variant: &str) -> Vec<String> {
        let of_variant = self.variants.get(variant).and_then(|keys| keys.get_ref().as_table());
        let expect = of_variant.map_or(super::fields::EXPECT.value(&self.overlay), |keys| keys.get("expect"));
        let is_in_file = |at: usize| self.file_at(at) == Some(0);
        if self.entry.is_none() || !self.has_file || expect.is_some_and(|it| is_in_file(it.span().start)) {
            return Vec::new();
        }
        let mut changed = Vec::new();
        let leaves = of_variant.into_iter().chain([&self.overlay]).flat_map(layers::leaves);
        for (key, value) in leaves.filter(|(_, value)| is_in_file(value.span().start)) {
            match key == "unset" {
                true => changed.extend(layers::read::<Vec<String>>(value.clone()).unwrap_or_default()),
                false => changed.push(key),
            }
        }
        changed
    }

    /// The message of a planner's error, with its file and line, or its flag.
    pub fn describe(&self, merged: &Merged, impossible: &Impossible) -> String {
        let Impossible { key, what, at } = impossible;
        let at = at.or_else(|| match *key {
            "cluster" => lines::offset(&merged.table, &format!("cluster.{what}")),
            _ => Some(merged.table.get_key_value(*key)?.0.span().start)
                .filter(|at| self.file_at(*at).is_some()),
        });
        match (at, self.name()) {
            // A known system has this table too, but the command and its workers are the user's.
            _ if *key == "application" && at.and_then(|at| self.place_in_file(at)).is_none() => what.clone(),
            (Some(at), _) => self.invalid((at, impossible.to_string())).to_string(),
            // The file calls this table `cluster`.
            (None, Some(file)) if *key == "simulation" => format!("{}: cluster: {what}", file.display()),
            (None, _) if merged.set_keys.iter().any(|set| set.split('.').next() == Some(key)) => {
                format!("--set {impossible}")
            }
            (None, _) => format!("--{impossible}"),
        }
    }

    /// Each setting as `KEY = VALUE`, without secrets, and its origin. `planned` has the values that the planner chose.
    pub fn explain(&self, merged: &Merged, mut planned: Map<String, Value>) -> Vec<(String, String)> {
        let mut hidden = Value::from(layers::to_json(&merged.table));
        secrets::hide_in_settings(&mut hidden);
        let variants =
            self.variants.iter().filter_map(|(name, keys)| Some((name, keys.get_ref().as_table()?)));
        let variants: Vec<_> = variants.map(|(name, keys)| (name, layers::leaves(keys))).collect();
        let of_base = layers::leaves(&self.base);
        let mut rows = Vec::new();
        for (key, value) in layers::leaves(&merged.table) {
            let variant =
                variants.iter().find(|(_, keys)| keys.iter().any(|(_, it)| it.span() == value.span()));
            let variant = variant.map(|(name, _)| format!(", variant {name}")).unwrap_or_default();
            // The values of several systems have lost their positions when they were joined.
            let is_of_members = !self.members.is_empty()
                && of_base.iter().any(|(own_key, own)| *own_key == key && same_value(own, value));
            let flag = || {
                if merged.set_keys.contains(&key) {
                    "--set".into()
                } else if is_of_members {
                    "--system".into()
                } else {
                    Selection::flag_of(&key)
                }
            };
            let origin = self.place(value.span().start).map_or_else(flag, |it| it + &variant);
            let value = find(&hidden, &key).map(toml_text::inline).unwrap_or_default();
            rows.push((format!("{key} = {}", value.replace('\n', "\\n")), origin));
        }
        let binary = merged.campaign.document.selected.iter().filter(|(flag, _)| *flag == "--binary");
        rows.extend(binary.map(|(flag, path)| (format!("{{binary}} = {path:?}"), (*flag).to_owned())));
        let defaults = KEYS.iter().filter_map(|key| {
            let value = planned.remove(&key.name).filter(|it| !it.is_null()).or(key.default.clone())?;
            Some((key.name.clone(), value))
        });
        let mut defaults: Vec<(String, Value)> = defaults.collect();
        defaults.extend(planned.into_iter().filter(|(key, _)| super::workloads::option(key).is_some()));
        // The entry takes the place of `system`.
        defaults.retain(|(key, _)| {
            !merged.table.contains_key(&**key) && (key != "system" || self.entry.is_none())
        });
        rows.sort_by_key(|(setting, _)| setting.split(' ').next().is_some_and(|key| key.contains('.')));
        rows.extend(
            defaults.iter().map(|(key, it)| (format!("{key} = {}", toml_text::inline(it)), "default".into())),
        );
        rows
    }
}

fn same_value(one: &layers::Value, other: &layers::Value) -> bool {
    layers::read::<Value>(one.clone()).ok() == layers::read::<Value>(other.clone()).ok()
}

/// The value of a dotted key, whose parts may contain dots too.
fn find<'v>(table: &'v Value, key: &str) -> Option<&'v Value> {
    table
        .get(key)
        .or_else(|| key.match_indices('.').find_map(|(at, _)| find(table.get(&key[..at])?, &key[at + 1..])))
}
