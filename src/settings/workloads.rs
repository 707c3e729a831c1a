//! The options of workloads as flags and campaign keys. The workloads declare them; see [`elenchus_workloads::WorkloadKind`].

use super::Campaign;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Arg, ArgAction, ArgMatches};
use elenchus_core::registered::Registered;
use elenchus_workloads::{AnyOption, Guarantees, OptionValues, WorkloadInfo, custom};
use serde::Deserialize;
use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, Visitor};
use serde_json::Value;
use std::fmt;
use std::sync::LazyLock;

/// Global, because `Campaign::read`, its flags, and the `Deserialize` of `Campaign` and `TrialSpec` take no registry.
static KNOWN: LazyLock<Registered<WorkloadInfo>> = LazyLock::new(|| {
    let mut builtin = Vec::new();
    elenchus_workloads::builtin(&mut builtin);
    Registered::new(builtin.leak())
});

/// Adds a workload, which replaces an earlier one of its name.
pub(crate) fn install(workload: WorkloadInfo) {
    KNOWN.add(workload, |it| it.name);
}

/// The workload of this name.
pub(crate) fn named(name: &str) -> Option<&'static WorkloadInfo> {
    KNOWN.all().iter().find(|workload| workload.name == name)
}

/// Whether the workload of this name checks an isolation level.
pub(crate) fn checks_levels(name: &str) -> bool {
    named(name).is_some_and(|workload| matches!(workload.guarantees, Guarantees::Levels(_)))
}

/// The option of this name, whichever workloads have it.
pub(crate) fn option(name: &str) -> Option<&'static dyn AnyOption> {
    // A user's workload comes after the built-in ones.
    KNOWN.all().iter().rev().find_map(|workload| workload.option(name))
}

/// Whether `key` is an option that only tunes the load, and only of other workloads than this one.
pub(super) fn tunes_others(key: &str, workload: &str) -> bool {
    let custom = (workload == custom::NAME).then(custom::info);
    let applies = named(workload).copied().or(custom).is_some_and(|info| info.option(key).is_some());
    !applies && option(key).is_some_and(|option| option.spec().is_tuning)
}

/// The options of all workloads, each once.
pub(crate) fn options() -> Vec<&'static dyn AnyOption> {
    let mut options: Vec<&dyn AnyOption> = Vec::new();
    for option in KNOWN.all().iter().flat_map(|workload| workload.options) {
        if options.iter().all(|known| known.spec().name != option.spec().name) {
            options.extend(self::option(option.spec().name));
        }
    }
    options
}

/// The names of all workloads.
pub(super) fn names() -> Vec<&'static str> {
    KNOWN.all().iter().map(|workload| workload.name).collect()
}

/// The workload options that a campaign sets. A flag that is off is left out.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct WorkloadOptions(pub OptionValues);

impl WorkloadOptions {
    fn set(&mut self, option: &dyn AnyOption, value: Value) {
        if option.spec().value_name.is_some() || value == true {
            self.0.insert(option.spec().name.into(), value);
        }
    }

    /// Those that these flags set.
    pub(super) fn of(matches: &ArgMatches) -> WorkloadOptions {
        let mut given = WorkloadOptions::default();
        for option in options() {
            let spec = option.spec();
            let value = match spec.value_name {
                Some(_) => matches.get_one::<Value>(spec.name).cloned(),
                None => Some(matches.get_flag(spec.name).into()),
            };
            value.into_iter().for_each(|value| given.set(option, value));
        }
        given
    }
}

pub(super) fn flags() -> impl Iterator<Item = Arg> {
    options().into_iter().map(flag)
}

fn flag(option: &'static dyn AnyOption) -> Arg {
    let spec = option.spec();
    let arg = Arg::new(spec.name).long(spec.name).help(spec.help);
    let Some(value_name) = spec.value_name else { return arg.action(ArgAction::SetTrue) };
    let default = option.default();
    let default = default.as_str().map_or_else(|| default.to_string(), str::to_owned);
    let default = if spec.help.contains("[default: ") || default.is_empty() {
        String::new()
    } else {
        format!(" [default: {default}]")
    };
    let arg = arg.value_name(value_name).help(format!("{}{default}", spec.help));
    if spec.choices.is_empty() {
        return arg.value_parser(move |text: &str| option.parse(text));
    }
    let choices = spec.choices.iter().map(|(word, help)| PossibleValue::new(word).help(help));
    arg.value_parser(PossibleValuesParser::new(choices).try_map(move |word| option.parse(&word)))
}

/// Reads a campaign file, whose top-level keys are the fields of [`Campaign`] and the options of workloads.
/// `#[serde(flatten)]` would lose the positions of errors and accept unknown keys.
pub(super) struct CampaignVisitor;

impl<'de> Visitor<'de> for CampaignVisitor {
    type Value = Campaign;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a campaign")
    }

    fn visit_map<A: MapAccess<'de>>(self, table: A) -> Result<Campaign, A::Error> {
        let mut fields = Fields { table, options: WorkloadOptions::default() };
        let campaign = Campaign::deserialize(MapAccessDeserializer::new(&mut fields))?;
        Ok(Campaign { workload_options: fields.options, ..campaign })
    }
}

/// A table without the options of workloads, which are collected on the way.
struct Fields<A> {
    table: A,
    options: WorkloadOptions,
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Fields<A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, mut field: K) -> Result<Option<K::Value>, A::Error> {
        loop {
            match self.table.next_key_seed(KeySeed(field))? {
                None => return Ok(None),
                Some(Key::Field(key)) => return Ok(Some(key)),
                Some(Key::Option(option, unused)) => {
                    self.options.set(option, self.table.next_value_seed(ValueSeed(option))?);
                    field = unused;
                }
            }
        }
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, value: V) -> Result<V::Value, A::Error> {
        self.table.next_value_seed(value)
    }
}

enum Key<K, F> {
    Option(&'static dyn AnyOption, K),
    Field(F),
}

struct KeySeed<K>(K);

impl<'de, K: DeserializeSeed<'de>> DeserializeSeed<'de> for KeySeed<K> {
    type Value = Key<K, K::Value>;

    fn deserialize<D: Deserializer<'de>>(self, key: D) -> Result<Self::Value, D::Error> {
        let key = String::deserialize(key)?;
        if let Some(option) = option(&key) {
            return Ok(Key::Option(option, self.0));
        }
        let field = self.0.deserialize(StrDeserializer::<de::value::Error>::new(&key));
        field.map(Key::Field).map_err(|error| de::Error::custom(unknown_key(&key, &error)))
    }
}

/// Suggests a similar key, or else adds the options to the list of fields with which the `error` ends.
fn unknown_key(key: &str, error: &de::value::Error) -> String {
    let options: Vec<&str> = options().iter().map(|option| option.spec().name).collect();
    let message = format!("{error}, `{}`", options.join("`, `"));
    let expected = message.rsplit("expected one of ").next().unwrap_or_default();
    let names = expected.split(", ").map(|name| name.trim_matches('`'));
    match super::similar::closest(key, names) {
        Some(meant) => format!("unknown field `{key}`; did you mean `{meant}`?"),
        None => message,
    }
}

struct ValueSeed(&'static dyn AnyOption);

impl<'de> DeserializeSeed<'de> for ValueSeed {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, value: D) -> Result<Value, D::Error> {
        self.0.read(&Value::deserialize(value)?).map_err(de::Error::custom)
    }
}
