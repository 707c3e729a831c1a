//! Reads a key that is compared with JSON as text, so that `is = true` means the same as `is = "true"`.

use serde::de::{Deserialize, Deserializer, Error};
use serde_json::Value;

const EXPECTED: &str = "expected a string, a boolean or an integer";

pub(crate) fn optional_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text)),
        value if value.is_boolean() || value.is_i64() => Ok(Some(value.to_string())),
        _ => Err(Error::custom(EXPECTED)),
    }
}
