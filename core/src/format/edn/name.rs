//! The names of keywords, symbols and tags in EDN, and the encoding of any key as a name.

use super::read_value;
use crate::value::Value;
use std::borrow::Cow;

/// Whether a byte may be part of a token: not white space, no delimiter, and not a character that Clojure's
/// reader treats as a macro inside tokens.
#[inline]
pub(super) fn is_token(byte: u8) -> bool {
    // A lookup has no branch to mispredict.
    const TABLE: [bool; 256] = {
        let mut table = [false; 256];
        let mut byte = 0;
        while byte < table.len() {
            table[byte] = is_token_byte(byte as u8);
            byte += 1;
        }
        table
    };
    TABLE[usize::from(byte)]
}

const fn is_token_byte(byte: u8) -> bool {
    !matches!(
        byte,
        0..=b' '
            | 0x7f
            | b','
            | b'('
            | b')'
            | b'['
            | b']'
            | b'{'
            | b'}'
            | b'"'
            | b';'
            | b'\\'
            | b'@'
            | b'^'
            | b'`'
            | b'~'
    )
}

/// Whether `:name` reads as the keyword of this name.
pub(super) fn is_keyword(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(is_token)
}

/// Whether `name` reads as the symbol of this name.
pub(super) fn is_symbol(name: &str) -> bool {
    let bytes = name.as_bytes();
    let number = match bytes {
        [b'+' | b'-', rest @ ..] => rest.first().is_some_and(u8::is_ascii_digit),
        _ => bytes.first().is_some_and(u8::is_ascii_digit),
    };
    is_keyword(name)
        && !number
        && !matches!(bytes[0], b':' | b'#' | b'\'')
        && !matches!(name, "nil" | "true" | "false")
}

/// Whether `#name` reads as the tag of this name.
pub(super) fn is_tag(name: &str) -> bool {
    is_symbol(name) && !name.starts_with('_') && !name.starts_with(OWN_TAGS)
}

/// The prefix of the tags for values that EDN cannot express.
pub(super) const OWN_TAGS: &str = "elenchus/";

/// The prefix of a name that contains the EDN of a key: the key is neither a keyword nor a string that is its
/// own name.
const ESCAPE: &str = "#edn ";

/// A map's key as a name: the text of a keyword or a string if that is unambiguous, otherwise its EDN.
/// Keys and names correspond one to one, so that no key from EDN and no name from JSON is lost.
pub(super) fn name_of(key: &Value) -> Cow<'_, str> {
    match key {
        Value::Keyword(name) if is_keyword(name) => Cow::Borrowed(name),
        Value::Str(text) if !is_taken(text) => Cow::Borrowed(text),
        key => Cow::Owned(format!("{ESCAPE}{key}")),
    }
}

/// The key with this name: the inverse of [`name_of`].
pub(super) fn key_of(name: &str) -> Value {
    if is_keyword(name) {
        return Value::keyword(name);
    }
    match unescape(name) {
        Some(Value::Str(text)) if is_taken(&text) => Value::Str(text),
        Some(key) if !matches!(key, Value::Str(_)) => key,
        _ => Value::str(name),
    }
}

/// Whether a string's text is the name of another key, so that the string needs an escape.
fn is_taken(text: &str) -> bool {
    is_keyword(text)
        || match unescape(text) {
            Some(Value::Str(inner)) => is_taken(&inner),
            other => other.is_some(),
        }
}

/// The key that [`name_of`] escapes as exactly this name; keywords are not escaped.
fn unescape(name: &str) -> Option<Value> {
    let text = name.strip_prefix(ESCAPE)?;
    let key = read_value(text).ok()?;
    let plain = matches!(&key, Value::Keyword(name) if is_keyword(name));
    (!plain && key.to_string() == text).then_some(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_keys_are_one_to_one() {
        let keys = [
            Value::keyword("node"),
            Value::keyword("a/b"),
            Value::keyword("a b"),
            Value::str("node"),
            Value::str("two words"),
            Value::str(""),
            Value::str("#edn 1"),
            Value::Int(1),
            Value::Nil,
            Value::vector([Value::Int(1), Value::str("x")]),
        ];
        for (i, key) in keys.iter().enumerate() {
            assert_eq!(&key_of(&name_of(key)), key);
            for other in &keys[i + 1..] {
                assert_ne!(name_of(key), name_of(other));
            }
        }
        for name in [
            "node",
            "",
            "two words",
            "#edn 1",
            "#edn :a",
            "#edn  1",
            "#edn (",
            "#edn \"x y\"",
            "#edn \"x\"",
            "#edn \"#edn :x\"",
        ] {
            assert_eq!(name_of(&key_of(name)), name);
        }
    }

    #[test]
    fn numbers_and_constants_are_not_symbols() {
        for name in ["", "1", "-1", "+1a", "nil", "true", ":a", "#a", "a b", "a,b", "a\"", "'a"] {
            assert!(!is_symbol(name), "{name}");
        }
        for name in ["a", "-", "+", "...", "/", "a/b", "-a", "<=", "ä", "a#", "a:b", "jepsen.history.Op"] {
            assert!(is_symbol(name), "{name}");
        }
    }
}
