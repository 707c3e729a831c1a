//! The table `[about]`, and the keys of `[variant.NAME]` that are not campaign keys.

use super::versions::Versions;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU8;

/// `[about]`: what the system promises, and how its program is found.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default, expecting = "a table `[about]`")]
pub struct About {
    /// One line about the system.
    pub summary: String,
    /// The guarantee, as the vendor documents it.
    pub guarantee: String,
    /// Where it is documented.
    pub source: String,
    /// The versions against which the campaign was run.
    pub tested: Vec<String>,
    /// The candidates for `{binary}`: names in `PATH`, or paths that may contain `*`.
    pub program: Vec<String>,
    /// The command that prints the version.
    pub version: Vec<String>,
    /// Alternative commands that install the system. They are only shown.
    pub install: Vec<String>,
    /// The fewest nodes with which a known system works, if one is not enough.
    nodes_min: Option<NonZeroU8>,
    expect: Option<Expect>,
    trials: Option<NonZeroU8>,
    anomaly: Option<Names>,
    also: Option<Names>,
    known_bug: Option<String>,
    affects: Option<Vec<Versions>>,
    /// The settings that bear on safety, and that the campaign changes from the server's defaults.
    pub overrides: Vec<String>,
    /// In how many of its `runs` a reduced campaign has shown its violation.
    pub(crate) reproduced: Option<u16>,
    pub(crate) runs: Option<u16>,
    /// The signature of that violation.
    pub(crate) finding: Option<String>,
    /// The [`checksum`](super::measured::checksum) of the campaign that these runs had.
    pub(crate) checksum: Option<String>,
    /// Merging has taken it out, unless it is in the wrong place.
    #[serde(deserialize_with = "misplaced")]
    since: (),
}

fn misplaced<'de, D: serde::Deserializer<'de>>(_: D) -> Result<(), D::Error> {
    Err(serde::de::Error::custom(
        "`about.since` cannot be inside a variant or another `since`: move it to the top level",
    ))
}

impl About {
    /// What is expected without a variant.
    pub(crate) fn default_variant(&self) -> Variant {
        let About { guarantee, expect, trials, anomaly, also, known_bug, affects, .. } = self.clone();
        Variant { about: guarantee, expect, trials, anomaly, also, known_bug, affects, overrides: None }
    }

    /// How to get the system.
    pub(crate) fn remedy(&self) -> String {
        match self.install_hints().as_str() {
            "" => "install it".into(),
            hints => hints.into(),
        }
    }

    /// The ways to install the server. Commands are in backticks, which keep them on one line of a terminal.
    pub(crate) fn install_hints(&self) -> String {
        const COMMANDS: [&str; 10] =
            ["apt", "apt-get", "brew", "cargo", "conda", "dnf", "for", "micromamba", "pip", "sudo"];
        let hint = |hint: &String| match hint.split(' ').next() {
            Some(word) if COMMANDS.contains(&word) => format!("run `{hint}`"),
            _ => hint.clone(),
        };
        Vec::from_iter(self.install.iter().map(hint)).join(", or ")
    }
}

/// What a variant is about, and which verdict it should get.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub(crate) struct Variant {
    pub about: String,
    pub expect: Option<Expect>,
    /// A bug of the system, because of which `anomaly` occurs although the vendor promises otherwise.
    pub known_bug: Option<String>,
    /// The versions that have this bug.
    pub affects: Option<Vec<Versions>>,
    /// In place of those of `[about]`.
    pub overrides: Option<Vec<String>>,
    trials: Option<NonZeroU8>,
    anomaly: Option<Names>,
    also: Option<Names>,
}

impl Variant {
    pub const KEYS: [&str; 8] =
        ["about", "expect", "known-bug", "affects", "overrides", "trials", "anomaly", "also"];

    /// The name of the campaign without a variant.
    pub const DEFAULT: &str = "default";

    /// How many trials `--expected` runs at most.
    pub fn trials(&self) -> u8 {
        self.trials.map_or(1, NonZeroU8::get)
    }

    /// The classes of anomalies or the checkers of which one must be found. If empty, any will do.
    pub fn anomalies(&self) -> &[String] {
        self.anomaly.as_ref().map_or(&[], Names::all)
    }

    /// Whether a checker or a class of anomalies of this name may be found.
    pub fn allows(&self, name: &String) -> bool {
        self.names().any(|own| own == name)
    }

    /// Those of `anomaly`, then those of `also`.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.anomaly.iter().chain(&self.also).flat_map(Names::all)
    }
}

/// An expected verdict. `unknown` is none, because it shows nothing about a system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Expect {
    Valid,
    Invalid,
}

impl Expect {
    pub fn word(self) -> &'static str {
        match self {
            Expect::Valid => "valid",
            Expect::Invalid => "invalid",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(untagged, expecting = "expected the name of an anomaly or a checker, or a list of such names")]
enum Names {
    One(String),
    Many(Vec<String>),
}

impl Names {
    fn all(&self) -> &[String] {
        match self {
            Names::One(name) => std::slice::from_ref(name),
            Names::Many(names) => names,
        }
    }
}
