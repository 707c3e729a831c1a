//! The old names of campaign keys, which remain as aliases.
//!
//! A file gets the new names before it is merged with others, so a variant or an `unset` may spell a
//! key differently from the campaign that it changes.

use super::fields;
use super::layers::{self, Table};
use toml::Spanned;

/// The tables that can hold the settings of a simulation.
const SIMULATIONS: [&str; 2] = ["simulation", "cluster"];

/// The renamed keys of a simulation, outermost first: the path of their table, old name, new name.
const RENAMED: [(&[&str], &str, &str); 2] =
    [(&[], "weather", "conditions"), (&["conditions", "priorities"], "letters", "messages")];

/// The old name of `mode` in a scheduled fault. Plans and histories still use it.
pub(crate) fn of_mode(fault: &str) -> Option<&'static str> {
    match fault {
        "partition" => Some("manner"),
        "packets" => Some("trouble"),
        "disk" => Some("ailment"),
        "damage" => Some("harm"),
        "byzantine" => Some("lie"),
        _ => None,
    }
}

/// The error for a table that has both names of a key.
pub(super) fn both(old: &str, new: &str) -> String {
    format!("`{old}` is the old name of `{new}`, and both are set: keep only `{new}`")
}

/// Gives the keys of a campaign and of its variants their new names. An error has its position.
pub(super) fn rename(campaign: &mut Table) -> Result<(), (usize, String)> {
    for simulation in SIMULATIONS {
        for (path, old, new) in RENAMED {
            let mut path = std::iter::once(&simulation).chain(path);
            let Some(table) = path.try_fold(&mut *campaign, |table, key| layers::table_mut(table, key))
            else {
                continue;
            };
            let Some((key, value)) = table.remove_entry(old) else { continue };
            if table.insert(Spanned::new(key.span(), new.into()), value).is_some() {
                return Err((key.span().start, both(old, new)));
            }
        }
    }
    if let Some(unset) = fields::UNSET.value_mut(campaign) {
        layers::map_strings(unset, &rename_path);
    }
    fields::VARIANT.tables_mut(campaign).try_for_each(rename)
}

fn rename_path(dotted: &str) -> String {
    let mut keys: Vec<&str> = dotted.split('.').collect();
    for (path, old, new) in RENAMED {
        let at = path.len() + 1;
        if keys.get(at) == Some(&old) && SIMULATIONS.contains(&keys[0]) && keys[1..at] == *path {
            keys[at] = new;
        }
    }
    keys.join(".")
}

/// The text of an error, without the old names in its list of expected keys.
pub(super) fn hide(error: &toml::de::Error) -> String {
    RENAMED.iter().fold(error.to_string(), |text, (_, old, _)| text.replace(&format!(", `{old}`"), ""))
}
