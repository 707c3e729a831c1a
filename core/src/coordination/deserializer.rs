//! Deserializes straight from a [`Value`]. A copy as JSON would take longer than the check.

use crate::value::Value;
use serde::de::value::{Error, MapAccessDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{DeserializeOwned, Deserializer, Error as _, IntoDeserializer, Visitor};

/// Larger integers are refused, so that arithmetic on revisions cannot overflow.
const INTEGER_MAX: u64 = 1 << 62;

pub(super) fn read<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    T::deserialize(Source(value)).map_err(|error| error.to_string())
}

struct Source<'v>(&'v Value);

fn entry((key, value): &(Value, Value)) -> (Source<'_>, Source<'_>) {
    (Source(key), Source(value))
}

impl IntoDeserializer<'_> for Source<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for Source<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Nil => visitor.visit_unit(),
            Value::Bool(truth) => visitor.visit_bool(*truth),
            Value::Int(n) if n.unsigned_abs() < INTEGER_MAX => visitor.visit_i64(*n),
            Value::Str(text) | Value::Keyword(text) => visitor.visit_str(text),
            Value::Vector(items) | Value::List(items) => {
                SeqDeserializer::new(items.iter().map(Source)).deserialize_any(visitor)
            }
            Value::Map(fields) => MapDeserializer::new(fields.iter().map(entry)).deserialize_any(visitor),
            other => Err(Error::custom(format!("unexpected {other}: numbers must be integers below 2^62"))),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.0.is_nil() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.0 {
            Value::Map(fields) if fields.len() == 1 => {
                visitor.visit_enum(MapAccessDeserializer::new(MapDeserializer::new(fields.iter().map(entry))))
            }
            _ => {
                Err(Error::custom(format!("expected an object with one of the keys {}", variants.join(", "))))
            }
        }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct
        newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}
