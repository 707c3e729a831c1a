//! Reads the fields of a BSON document (<https://bsonspec.org/spec.html>).
//!
//! Only the beginning of a long message is kept, so a document may be cut off anywhere. A library would reject it.

const LENGTH_BYTES: usize = 4;

/// The fields that remain.
#[derive(Clone, Copy, Default)]
pub(super) struct Document<'d>(&'d [u8]);

#[derive(Clone, Copy)]
pub(super) struct Field<'d> {
    pub name: &'d [u8],
    pub value: &'d [u8],
    tag: u8,
}

/// The little-endian number in the first four bytes.
pub(super) fn length(bytes: &[u8]) -> Option<usize> {
    Some(u32::from_le_bytes(*bytes.first_chunk()?) as usize)
}

/// What begins with its own length, as far as it is there, and what follows it.
pub(super) fn split_sized(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (sized, rest) = bytes.split_at(length(bytes)?.min(bytes.len()));
    Some((sized.get(LENGTH_BYTES..)?, rest))
}

impl<'d> Document<'d> {
    /// The document at the start of these bytes, and what follows it.
    pub fn split(bytes: &'d [u8]) -> Option<(Document<'d>, &'d [u8])> {
        split_sized(bytes).map(|(fields, rest)| (Document(fields), rest))
    }

    pub fn get(mut self, name: &str) -> Option<Field<'d>> {
        self.find(|field| field.name == name.as_bytes())
    }

    /// Whether it has this field, with a number other than zero.
    pub fn counts(self, name: &str) -> bool {
        self.get(name).is_some_and(|field| !field.is_zero())
    }

    /// The document or array in this field; empty if there is none.
    pub fn inner(self, name: &str) -> Document<'d> {
        let field = self.get(name).filter(|field| matches!(field.tag, 0x03 | 0x04));
        field.and_then(|field| Document::split(field.value)).unwrap_or_default().0
    }

    pub fn is_empty(mut self) -> bool {
        self.next().is_none()
    }
}

impl<'d> Iterator for Document<'d> {
    type Item = Field<'d>;

    fn next(&mut self) -> Option<Field<'d>> {
        let (&tag, rest) = self.0.split_first()?;
        let (name, rest) = split_text(rest)?;
        let (value, rest) = rest.split_at(value_length(tag, rest)?.min(rest.len()));
        self.0 = rest;
        Some(Field { name, value, tag })
    }
}

impl<'d> Field<'d> {
    pub fn text(self) -> Option<&'d [u8]> {
        if self.tag != 0x02 {
            return None;
        }
        split_text(self.value.get(LENGTH_BYTES..)?).map(|(text, _)| text)
    }

    /// This holds for zero in every type of number, for `false` and for null.
    pub fn is_zero(self) -> bool {
        self.value.iter().all(|byte| *byte == 0)
    }
}

/// The text up to a zero byte, and what follows that.
fn split_text(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = bytes.iter().position(|byte| *byte == 0)?;
    Some((&bytes[..end], &bytes[end + 1..]))
}

fn value_length(tag: u8, value: &[u8]) -> Option<usize> {
    match tag {
        // Undefined, null, and the largest and smallest key.
        0x06 | 0x0a | 0x7f | 0xff => Some(0),
        // A boolean.
        0x08 => Some(1),
        // Numbers and times.
        0x10 => Some(4),
        0x01 | 0x09 | 0x11 | 0x12 => Some(8),
        0x13 => Some(16),
        // An object id.
        0x07 => Some(12),
        // Texts.
        0x02 | 0x0d | 0x0e => length(value)?.checked_add(LENGTH_BYTES),
        // Binary data, after its subtype.
        0x05 => length(value)?.checked_add(LENGTH_BYTES + 1),
        // A document, an array, and code with its scope.
        0x03 | 0x04 | 0x0f => length(value),
        // A regular expression and its options.
        0x0b => Some(value.len() - split_text(split_text(value)?.1)?.1.len()),
        _ => None,
    }
}
