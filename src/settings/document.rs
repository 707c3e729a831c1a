//! The merged settings of a campaign, and those of one trial as a file and as a command.

use super::key::{Key, word};
use super::{Campaign, workloads};
use elenchus_host::shell::quoted;
use serde_json::{Map, Value};
use std::sync::Arc;

/// All layers of a campaign, merged.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Document {
    pub keys: Map<String, Value>,
    /// The values that the system, the variant and the file give to keys with a flag. Null: see [`Source::merge`].
    ///
    /// [`Source::merge`]: super::source::Source::merge
    pub inherited: Map<String, Value>,
    /// The flags that selected the system, its variant and its nodes.
    pub selected: Vec<(&'static str, String)>,
    /// The application's command, if the command line has it.
    pub command: Vec<String>,
}

/// The document of one trial: its campaign's, with the trial's seed and whatever else was chosen for it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings {
    document: Arc<Document>,
    /// The keys with a flag. Only a plan that was not made from a campaign has none.
    given: Vec<(String, Value)>,
}

/// Plans that are the same are equal, however they were asked for.
impl PartialEq for Settings {
    fn eq(&self, _: &Settings) -> bool {
        true
    }
}

impl Settings {
    pub fn of(campaign: &Campaign, seed: u64) -> Settings {
        let mut given = campaign.given();
        given.retain(|(name, _)| !["test-count", "leave-running", "seed"].contains(&&**name));
        given.push(("seed".into(), seed.into()));
        Settings { document: campaign.document.clone(), given }
    }

    /// The table `[log-events]`. It bears on no verdict, so plans do not have it.
    pub(crate) fn log_events(&self) -> impl Iterator<Item = (&String, &str)> {
        let events = self.document.keys.get("log-events").and_then(Value::as_object);
        events.into_iter().flatten().filter_map(|(name, pattern)| Some((name, pattern.as_str()?)))
    }

    /// The keys that would have their defaults without their flags.
    pub(crate) fn replacing_defaults(&self) -> impl Iterator<Item = &str> {
        let names = self.given.iter().map(|(name, _)| &**name);
        names.filter(|name| *name != "seed" && !self.document.inherited.contains_key(*name))
    }

    /// The command that runs the trial again. It leaves out what the system, the variant or the file says, and the
    /// keys that are `needless`.
    pub fn command(&self, program: &str, file: Option<&str>, needless: &[String]) -> String {
        let inherited = &self.document.inherited;
        let mut words = vec![program.to_owned(), "test".to_owned()];
        words.extend(file.map(quoted));
        words.extend(self.flags(|name, value| {
            name == "seed" || inherited.get(name) != Some(value) && !needless.iter().any(|it| it == name)
        }));
        if inherited.get("test-count").is_some_and(|count| count != 1) {
            words.push("--test-count 1".into());
        }
        if !self.document.command.is_empty() {
            words.push("--".into());
            words.extend(self.document.command.iter().map(|word| quoted(word)));
        }
        words.join(" ")
    }

    /// The flags for which `is_named` holds, each with its value.
    pub fn flags(&self, is_named: impl Fn(&str, &Value) -> bool) -> Vec<String> {
        let selected = self.document.selected.iter().map(|(flag, value)| (&flag[2..], value.clone().into()));
        let given = self.given.iter().map(|(name, value)| (&**name, value.clone()));
        let flag = |(name, value): (&str, Value)| match is_switch(name) {
            true => format!("--{name}"),
            false => format!("--{name} {}", quoted(&word(&value))),
        };
        selected.chain(given).filter(|(name, value)| is_named(name, value)).map(flag).collect()
    }

    /// The keys of a campaign file that needs no system, variant or flag.
    pub fn keys(&self) -> Option<Map<String, Value>> {
        let mut keys = self.document.keys.clone();
        keys.retain(|name, value| {
            value.is_object() || Key::named(name).is_none() && workloads::option(name).is_none()
        });
        for (name, value) in self.given.iter().cloned() {
            match keys.get_mut(&name) {
                Some(Value::Object(tables)) if name == "nemesis" => tables.insert("faults".into(), value),
                _ => keys.insert(name, value),
            };
        }
        (!self.given.is_empty()).then_some(keys)
    }
}

fn is_switch(name: &str) -> bool {
    Key::named(name).is_some_and(|key| !key.arg.get_action().takes_values())
        || workloads::option(name).is_some_and(|option| option.spec().value_name.is_none())
}
