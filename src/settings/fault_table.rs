//! One table `[nemesis.KIND]`: the settings of a kind of fault, and the commands of a fault that it defines.

use super::CommandFault;
use elenchus_core::fault::FAULT_TIMEOUT;
use elenchus_core::quantity::Span;
use elenchus_core::threads::LIMIT_MS;
use elenchus_nemeses::clock::DELTA_MS_MIN;
use elenchus_nemeses::{FaultKind, FaultSettings};
use serde::Deserialize;
use serde::de::value::SeqAccessDeserializer;
use serde::de::{self, DeserializeSeed, Deserializer, IntoDeserializer, MapAccess, SeqAccess, Visitor};
use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;
use toml::Spanned;

/// What `[nemesis.KIND]` says.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FaultTable {
    /// What may be drawn.
    pub settings: FaultSettings,
    /// The commands, if the table defines a fault.
    pub command: Option<CommandFault>,
    /// Whether neither `faults`, the schedule nor a scenario of the file uses it, so that only `--nemesis` can.
    pub is_unused: bool,
    /// Where the value of each key is in the file, in bytes.
    places: BTreeMap<&'static str, usize>,
}

impl FaultTable {
    /// Where the value of this key is in the file, in bytes.
    pub(crate) fn place(&self, key: &str) -> Option<usize> {
        self.places.get(key).copied()
    }

    fn value<'de, T: Deserialize<'de>, A: MapAccess<'de>>(
        &mut self,
        key: &'static str,
        map: &mut A,
    ) -> Result<T, A::Error> {
        let value: Spanned<T> = map.next_value()?;
        self.places.insert(key, value.span().start);
        Ok(value.into_inner())
    }

    fn words<'de, T: Deserialize<'de>, A: MapAccess<'de>>(
        &mut self,
        key: &'static str,
        map: &mut A,
    ) -> Result<Vec<T>, A::Error> {
        self.value(key, map).map(|Words(words)| words)
    }
}

/// Reads the table of this kind.
pub(super) struct TableOf<'k>(pub &'k FaultKind);

impl<'de> DeserializeSeed<'de> for TableOf<'_> {
    type Value = FaultTable;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<FaultTable, D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for TableOf<'_> {
    type Value = FaultTable;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`faults`, or a table such as [nemesis.kill]")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<FaultTable, A::Error> {
        let (mut table, map) = (FaultTable::default(), &mut map);
        let (mut inject, mut heal, mut proof) = (None, None, None);
        let (mut restart, mut timeout, mut env) = (false, Span(FAULT_TIMEOUT), BTreeMap::new());
        while let Some(key) = map.next_key_seed(KeyOf(self.0))? {
            match key {
                "shapes" => table.settings.shapes = Some(table.words(key, map)?),
                "targets" => table.settings.targets = Some(table.words(key, map)?),
                "roles" => table.settings.roles = table.words(key, map)?,
                "modes" => table.settings.modes = table.words(key, map)?,
                "functions" => table.settings.functions = Some(table.value(key, map)?),
                "prefer" => table.settings.prefer = table.words(key, map)?,
                "files" => table.settings.files = Some(table.value(key, map)?),
                "max-duration" => {
                    table.settings.max_duration = Some(table.value::<Within<1, DAY>, _>(key, map)?.0)
                }
                "max-delay" if *self.0 == FaultKind::Threads => {
                    table.settings.max_delay = Some(table.value::<Within<1, LIMIT_MS>, _>(key, map)?.0)
                }
                "max-delay" => {
                    table.settings.max_delay = Some(table.value::<Within<1, MINUTE>, _>(key, map)?.0)
                }
                "max-skew" => {
                    table.settings.max_skew = Some(table.value::<Within<SKEW_MIN, DAY>, _>(key, map)?.0)
                }
                "inject" => inject = Some(table.value(key, map)?),
                "heal" => heal = Some(table.value(key, map)?),
                "proof" => proof = Some(table.value(key, map)?),
                "restart" => restart = table.value(key, map)?,
                "timeout" => timeout = table.value::<Within<100, HOUR>, _>(key, map)?.0,
                _ => env = table.value(key, map)?,
            }
        }
        table.command = inject.map(|inject| CommandFault { inject, heal, proof, restart, timeout, env });
        match (self.0, &table.command) {
            (FaultKind::Command(_), None) => Err(de::Error::custom(undefined(self.0))),
            _ => Ok(table),
        }
    }
}

/// The error for a table that is neither built in nor a command: most likely a misspelled name.
fn undefined(kind: &FaultKind) -> String {
    let known: Vec<String> = FaultKind::builtin().map(String::from).collect();
    format!(
        "unknown fault `{kind}`: expected one of {}, or `faults`; a custom fault needs an `inject` command",
        known.join(", ")
    )
}

/// Reads a key of this kind's table.
struct KeyOf<'k>(&'k FaultKind);

impl<'de> DeserializeSeed<'de> for KeyOf<'_> {
    type Value = &'static str;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<&'static str, D::Error> {
        let (key, known) = (String::deserialize(deserializer)?, self.0.definition().keys);
        known.iter().copied().find(|known| *known == key).ok_or_else(|| {
            let error: D::Error = de::Error::unknown_field(&key, known);
            match self.0 {
                FaultKind::Command(name) => de::Error::custom(format!(
                    "`{name}` is not a built-in fault, so this table defines a command fault: {}",
                    error.to_string().trim_end()
                )),
                _ if key == "inject" => de::Error::custom(format!(
                    "`{}` is a built-in fault: rename yours, or use [cluster.control] for an external cluster",
                    self.0
                )),
                _ => error,
            }
        })
    }
}

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
const SKEW_MIN: u64 = DELTA_MS_MIN as u64;

/// A duration from `MIN` to `MAX` milliseconds.
struct Within<const MIN: u64, const MAX: u64>(Span);

impl<'de, const MIN: u64, const MAX: u64> Deserialize<'de> for Within<MIN, MAX> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let span = match toml::Value::deserialize(deserializer)? {
            toml::Value::String(text) => text.parse::<Span>().map_err(de::Error::custom)?,
            _ => {
                return Err(de::Error::custom(
                    "expected a duration with a unit, such as \"700ms\" or \"5s\"",
                ));
            }
        };
        let [min, max] = [MIN, MAX].map(|ms| Span(Duration::from_millis(ms)));
        match (min..=max).contains(&span) {
            true => Ok(Within(span)),
            false => Err(de::Error::custom(format!("{span} is out of range: use {min} to {max}"))),
        }
    }
}

/// A list of words, or one word.
struct Words<T>(Vec<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Words<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Words<T>, D::Error> {
        deserializer.deserialize_any(WordsVisitor(PhantomData))
    }
}

struct WordsVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for WordsVisitor<T> {
    type Value = Words<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string or a list of strings")
    }

    fn visit_str<E: de::Error>(self, word: &str) -> Result<Words<T>, E> {
        T::deserialize(word.into_deserializer()).map(|word| Words(vec![word]))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, words: A) -> Result<Words<T>, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(words)).map(Words)
    }
}
