//! Reads the types of Kafka's protocol. A *flexible* version has shorter lengths, and tagged fields after each structure.

pub(super) struct Reader<'r> {
    rest: &'r [u8],
    pub version: u16,
    pub is_flexible: bool,
}

impl<'r> Reader<'r> {
    pub fn new(bytes: &'r [u8]) -> Reader<'r> {
        Reader { rest: bytes, version: 0, is_flexible: false }
    }

    pub fn take(&mut self, count: usize) -> Option<&'r [u8]> {
        self.rest.split_off(..count)
    }

    /// Skips a field that the messages have from this version on.
    pub fn skip_since(&mut self, version: u16, count: usize) -> Option<()> {
        self.take(if self.version >= version { count } else { 0 }).map(drop)
    }

    /// An unsigned number of so many bytes.
    pub fn number(&mut self, bytes: usize) -> Option<usize> {
        Some(self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | usize::from(*byte)))
    }

    /// A null is empty.
    pub fn text(&mut self) -> Option<&'r [u8]> {
        let length = self.length(2)?;
        self.take(length)
    }

    /// The length of an array.
    pub fn count(&mut self) -> Option<usize> {
        self.length(4)
    }

    /// As many bytes of a batch of records as were kept.
    pub fn records(&mut self) -> Option<&'r [u8]> {
        let length = self.count()?;
        self.take(length.min(self.rest.len()))
    }

    pub fn skip_array(&mut self, mut skip_item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        (0..self.count()?).try_for_each(|_| skip_item(self))
    }

    pub fn skip_tags(&mut self) -> Option<()> {
        let count = if self.is_flexible { self.varint()? } else { 0 };
        for _ in 0..count {
            self.varint()?;
            let length = self.varint()?;
            self.take(length)?;
        }
        Some(())
    }

    /// A null has the length 0.
    fn length(&mut self, classic_bytes: usize) -> Option<usize> {
        if self.is_flexible {
            return Some(self.varint()?.saturating_sub(1));
        }
        let is_null = *self.rest.first()? >= 0x80;
        let length = self.number(classic_bytes)?;
        Some(if is_null { 0 } else { length })
    }

    fn varint(&mut self) -> Option<usize> {
        const BYTES_MAX: usize = 5;
        let last = self.rest.iter().take(BYTES_MAX).position(|byte| *byte < 0x80)?;
        Some(self.take(last + 1)?.iter().rfold(0, |number, byte| number << 7 | usize::from(byte & 0x7f)))
    }
}
