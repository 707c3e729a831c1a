//! How much a simulated disk may lose: the values of the key `strict-disk`.

use serde::de::{self, Deserializer, Visitor};
use serde::{Deserialize, Serialize, Serializer};
use std::fmt;
use std::str::FromStr;

const POSIX: &str = "posix";
const EXPECTED: &str = "true, false or \"posix\"";

/// How much a simulated disk may lose.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strictness {
    /// `false`: it forgives what ext4 usually does.
    #[default]
    Lenient,
    /// `true`: it loses what ext4, XFS or Btrfs can lose.
    Linux,
    /// `"posix"`: a name is durable only after a sync of its directory.
    Posix,
}

impl Strictness {
    /// Whether it is the usual disk.
    pub fn is_lenient(&self) -> bool {
        *self == Strictness::Lenient
    }
}

impl From<bool> for Strictness {
    fn from(is_strict: bool) -> Strictness {
        if is_strict { Strictness::Linux } else { Strictness::Lenient }
    }
}

impl FromStr for Strictness {
    type Err = String;

    fn from_str(text: &str) -> Result<Strictness, String> {
        if text == POSIX {
            return Ok(Strictness::Posix);
        }
        text.parse::<bool>().map(Strictness::from).map_err(|_| format!("expected {EXPECTED}"))
    }
}

impl Serialize for Strictness {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Strictness::Lenient => serializer.serialize_bool(false),
            Strictness::Linux => serializer.serialize_bool(true),
            Strictness::Posix => serializer.serialize_str(POSIX),
        }
    }
}

impl<'de> Deserialize<'de> for Strictness {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Strictness, D::Error> {
        deserializer.deserialize_any(StrictnessVisitor)
    }
}

struct StrictnessVisitor;

impl Visitor<'_> for StrictnessVisitor {
    type Value = Strictness;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(EXPECTED)
    }

    fn visit_bool<E: de::Error>(self, is_strict: bool) -> Result<Strictness, E> {
        Ok(is_strict.into())
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Strictness, E> {
        text.parse().map_err(E::custom)
    }
}
