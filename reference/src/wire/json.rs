//! Messages as JSON, with a short path for the usual ones: one command on an integer, and its answer.
//!
//! A simulated operation is encoded and decoded three times. The short path has the same bytes and results as
//! `serde_json`, which takes all other messages and describes all errors.

use super::{Answer, Command, Datum, ToClient, ToNode};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) trait Json: Serialize + DeserializeOwned {
    /// Appends the message; `None` if it is not a usual one.
    fn write(&self, out: &mut Writer) -> Option<()>;

    /// Reads a usual message.
    fn read(from: &mut Reader<'_>) -> Option<Self>;

    fn to_json(&self) -> Vec<u8> {
        let mut out = Writer(Vec::with_capacity(160));
        if self.write(&mut out).is_none() {
            out.0.clear();
            serde_json::to_writer(&mut out.0, self).expect("a message has only text and numbers");
        }
        out.0
    }

    fn from_json(bytes: &[u8]) -> serde_json::Result<Self> {
        let mut from = Reader(bytes);
        Self::read(&mut from).filter(|_| from.0.is_empty()).map_or_else(|| serde_json::from_slice(bytes), Ok)
    }
}

impl Json for Answer {
    fn write(&self, out: &mut Writer) -> Option<()> {
        let Answer::Done { results } = self else { return None };
        let [result] = &results[..] else { return None };
        out.text(r#"{"done":{"results":["#).datum(result.as_ref())?.text("]}}");
        Some(())
    }

    fn read(from: &mut Reader<'_>) -> Option<Answer> {
        let result = from.text(r#"{"done":{"results":["#)?.datum()?;
        from.text("]}}").map(|_| Answer::Done { results: vec![result] })
    }
}

impl Json for ToClient {
    fn write(&self, out: &mut Writer) -> Option<()> {
        self.answer.write(out.text(r#"{"id":"#).number(self.id).text(r#","answer":"#))?;
        out.text("}");
        Some(())
    }

    fn read(from: &mut Reader<'_>) -> Option<ToClient> {
        let id = from.text(r#"{"id":"#)?.number()?;
        let answer = Answer::read(from.text(r#","answer":"#)?)?;
        from.text("}").map(|_| ToClient { id, answer })
    }
}

impl Json for Command {
    fn write(&self, out: &mut Writer) -> Option<()> {
        match self {
            Command::Get { key } => out.text(r#"{"get":"#).key(key)?,
            Command::Put { key, value } => {
                out.text(r#"{"put":"#).key(key)?.text(r#","value":"#).datum(Some(value))?
            }
            Command::Cas { key, from, to } => {
                out.text(r#"{"cas":"#).key(key)?.text(r#","from":"#).datum(from.as_ref())?;
                out.text(r#","to":"#).datum(Some(to))?
            }
            _ => return None,
        };
        out.text("}}");
        Some(())
    }

    fn read(from: &mut Reader<'_>) -> Option<Command> {
        let command = if from.text(r#"{"get":"#).is_some() {
            Command::Get { key: from.key()? }
        } else if from.text(r#"{"put":"#).is_some() {
            Command::Put { key: from.key()?, value: from.text(r#","value":"#)?.datum()?? }
        } else {
            let key = from.text(r#"{"cas":"#)?.key()?;
            Command::Cas {
                key,
                from: from.text(r#","from":"#)?.datum()?,
                to: from.text(r#","to":"#)?.datum()??,
            }
        };
        from.text("}}").map(|_| command)
    }
}

impl Json for ToNode {
    fn write(&self, out: &mut Writer) -> Option<()> {
        let (out, commands) = match self {
            ToNode::Read { id, commands } => (out.text(r#"{"read":{"id":"#).number(*id), commands),
            ToNode::Write { id, session, number, commands } => {
                out.text(r#"{"write":{"id":"#).number(*id).text(r#","session":"#).number(*session);
                (out.text(r#","number":"#).number(*number), commands)
            }
            _ => return None,
        };
        let [command] = &commands[..] else { return None };
        command.write(out.text(r#","commands":["#))?;
        out.text("]}}");
        Some(())
    }

    fn read(from: &mut Reader<'_>) -> Option<ToNode> {
        let commands = |from: &mut Reader<'_>| {
            let command = Command::read(from.text(r#","commands":["#)?)?;
            from.text("]}}").map(|_| vec![command])
        };
        if from.text(r#"{"read":{"id":"#).is_some() {
            return Some(ToNode::Read { id: from.number()?, commands: commands(from)? });
        }
        Some(ToNode::Write {
            id: from.text(r#"{"write":{"id":"#)?.number()?,
            session: from.text(r#","session":"#)?.number()?,
            number: from.text(r#","number":"#)?.number()?,
            commands: commands(from)?,
        })
    }
}

pub(crate) struct Writer(Vec<u8>);

impl Writer {
    #[inline(always)]
    fn text(&mut self, text: &str) -> &mut Writer {
        self.0.extend_from_slice(text.as_bytes());
        self
    }

    fn number(&mut self, number: u64) -> &mut Writer {
        serde_json::to_writer(&mut self.0, &number).expect("a vector takes all bytes");
        self
    }

    fn key(&mut self, key: &str) -> Option<&mut Writer> {
        (!key.as_bytes().iter().any(is_escaped)).then(|| self.text(r#"{"key":""#).text(key).text("\""))
    }

    fn datum(&mut self, datum: Option<&Datum>) -> Option<&mut Writer> {
        match datum {
            None => Some(self.text("null")),
            Some(Datum::Int(number)) => {
                Some(self.text(r#"{"int":"#).number(u64::try_from(*number).ok()?).text("}"))
            }
            Some(Datum::Text(_)) => None,
        }
    }
}

pub(crate) struct Reader<'b>(&'b [u8]);

impl Reader<'_> {
    /// Skips this text, if it is next.
    #[inline(always)]
    fn text(&mut self, text: &str) -> Option<&mut Self> {
        self.0 = self.0.strip_prefix(text.as_bytes())?;
        Some(self)
    }

    /// A number of up to 18 digits, which fits all types of the messages.
    fn number(&mut self) -> Option<u64> {
        let (mut number, mut digits) = (0u64, 0);
        while let Some(digit @ b'0'..=b'9') = self.0.get(digits) {
            (number, digits) = (number.wrapping_mul(10).wrapping_add(u64::from(digit - b'0')), digits + 1);
        }
        let read = self.0.split_off(..digits)?;
        (digits == 1 || (2..=18).contains(&digits) && read[0] != b'0').then_some(number)
    }

    fn key(&mut self) -> Option<String> {
        let length = self.text(r#"{"key":""#)?.0.iter().position(is_escaped)?;
        let key = std::str::from_utf8(self.0.split_off(..length)?).ok()?;
        self.text("\"").map(|_| key.to_owned())
    }

    fn datum(&mut self) -> Option<Option<Datum>> {
        if self.text("null").is_some() {
            return Some(None);
        }
        let number = self.text(r#"{"int":"#)?.number()?;
        self.text("}").map(|_| Some(Datum::Int(number as i64)))
    }
}

fn is_escaped(byte: &u8) -> bool {
    matches!(byte, b'"' | b'\\' | ..b' ')
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares with `serde_json`, also with one byte changed, added or removed. Returns whether the message is usual.
    fn agrees<T: Json + PartialEq + std::fmt::Debug>(message: &T) -> bool {
        let bytes = message.to_json();
        assert_eq!(bytes, serde_json::to_vec(message).unwrap());
        assert_eq!(&T::from_json(&bytes).unwrap(), message);
        for (at, removed) in (0..bytes.len()).flat_map(|at| [(at, 0), (at, 1)]) {
            for added in b"09\"\\}- \n\xff".chunks(1).chain([&[][..]]) {
                let changed = [&bytes[..at], added, &bytes[at + removed..]].concat();
                assert_eq!(T::from_json(&changed).ok(), serde_json::from_slice(&changed).ok());
            }
        }
        T::read(&mut Reader(&bytes)).is_some()
    }

    #[test]
    fn the_short_path_agrees_with_the_library() {
        for (key, number, is_usual) in
            [("é/r1", 0, true), ("", 907, true), ("\"\n", -1, false), ("\\", i64::MAX, false)]
        {
            let (key, value) = (|| key.to_owned(), || Datum::Int(number));
            let answer = Answer::Done { results: vec![Some(value())] };
            assert_eq!(agrees(&ToClient { id: 10, answer }), is_usual);
            assert_eq!(
                agrees(&ToNode::Read { id: 0, commands: vec![Command::Get { key: key() }] }),
                is_usual
            );
            for command in [
                Command::Put { key: key(), value: value() },
                Command::Cas { key: key(), from: None, to: value() },
            ] {
                assert_eq!(
                    agrees(&ToNode::Write { id: 1, session: 22, number: 3, commands: vec![command] }),
                    is_usual
                );
            }
        }
    }
}
