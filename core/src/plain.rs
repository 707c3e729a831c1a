//! Converts between [`Value`] and types with a JSON form.
//!
//! Faults and proofs in a history are encoded with serde. As a [`Value`] they can be written in any format of
//! a history. Only values with a plain JSON form can be read back.

use crate::value::Value;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Converts a value to its JSON form, with text as strings and objects as maps with string keys.
///
/// # Panics
/// Never for the types of this crate: they all have a JSON form.
pub fn to_value<T: Serialize>(value: &T) -> Value {
    from_json(serde_json::to_value(value).expect("faults and proofs have a JSON form"))
}

/// The inverse of [`to_value`]. Keywords and symbols count as text, since the history may have been written
/// as EDN.
pub fn from_value<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    serde_json::from_value(to_json(value)?).map_err(|error| error.to_string())
}

/// JSON text as a [`Value`], as [`from_json`] would give it. Unlike `serde_json`, it keeps integers of any size exact.
pub fn parse_json(text: &str) -> Result<Value, String> {
    crate::format::json::read_plain(text)
}

/// A JSON value as a [`Value`].
pub fn from_json(json: serde_json::Value) -> Value {
    match json {
        serde_json::Value::Null => Value::Nil,
        serde_json::Value::Bool(truth) => Value::Bool(truth),
        serde_json::Value::Number(number) => match (number.as_i64(), number.as_f64()) {
            (Some(n), _) => Value::Int(n),
            (None, Some(x)) if number.is_f64() => Value::Float(x),
            _ => Value::BigInt(number.to_string().into()),
        },
        serde_json::Value::String(text) => Value::Str(text.into()),
        serde_json::Value::Array(items) => Value::vector(items.into_iter().map(from_json)),
        serde_json::Value::Object(fields) => {
            let entry = |(key, value): (String, _)| (Value::Str(key.into()), from_json(value));
            Value::Map(fields.into_iter().map(entry).collect())
        }
    }
}

/// A [`Value`] as JSON, if it has a plain form: numbers that JSON can hold, maps with text as keys.
pub fn to_json(value: &Value) -> Result<serde_json::Value, String> {
    Ok(match value {
        Value::Nil => serde_json::Value::Null,
        Value::Bool(truth) => (*truth).into(),
        Value::Int(n) => (*n).into(),
        Value::BigInt(text) => text.parse::<u64>().map_err(|_| format!("{text} is too large"))?.into(),
        Value::Float(x) => {
            serde_json::Number::from_f64(*x).ok_or_else(|| format!("{x} is not a finite number"))?.into()
        }
        Value::Char(c) => c.to_string().into(),
        Value::Str(text) | Value::Keyword(text) | Value::Symbol(text) => text.as_ref().into(),
        Value::List(items) | Value::Vector(items) | Value::Set(items) => {
            serde_json::Value::Array(items.iter().map(to_json).collect::<Result<_, _>>()?)
        }
        Value::Map(fields) => {
            let mut object = serde_json::Map::new();
            for (key, value) in fields {
                let key = key.as_text().ok_or_else(|| format!("key {key} is not a string"))?;
                object.insert(key.to_owned(), to_json(value)?);
            }
            serde_json::Value::Object(object)
        }
        Value::Decimal(_) | Value::Tagged(_) => {
            return Err(format!("{value} cannot be represented as plain JSON"));
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parsed_integers_stay_exact() {
        let text = r##"{"b": [1.5, 18446744073709551615], "#edn": ":x", "a": 1, "a": null}"##;
        assert_eq!(parse_json(text), Ok(from_json(serde_json::from_str(text).expect("JSON"))));
        let wide = "-340282366920938463463374607431768211457";
        assert_eq!(parse_json(wide), Ok(Value::BigInt(wide.into())));
        assert!(parse_json("1 2").is_err());
    }

    #[test]
    fn json_is_converted_to_a_value_and_back() {
        let json = serde_json::json!({"a": [1, -2, 1.5, null, true, "x"], "b": {"c": u64::MAX}});
        assert_eq!(to_json(&from_json(json.clone())), Ok(json));
        assert!(to_json(&Value::Map([(Value::Int(1), Value::Nil)].into())).is_err());
        assert!(to_json(&Value::Float(f64::NAN)).is_err());
    }
}
