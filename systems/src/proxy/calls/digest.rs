//! The hash by which two requests are recognised as the same.

use sha1_smol::Sha1;

/// Its result does not depend on how the bytes are divided among calls of [`Digest::extend`].
#[derive(Clone, Default)]
pub(super) struct Digest(Sha1);

impl Digest {
    pub fn of(bytes: &[u8]) -> u64 {
        Digest(Sha1::from(bytes)).finish()
    }

    pub fn of_all(numbers: &[u64]) -> u64 {
        let mut digest = Digest::default();
        numbers.iter().for_each(|number| digest.number(*number));
        digest.finish()
    }

    pub fn extend(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// Adds the length too, so that `a`, `bc` differs from `ab`, `c`.
    pub fn field(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        self.extend(bytes);
    }

    pub fn number(&mut self, number: u64) {
        self.extend(&number.to_le_bytes());
    }

    /// Adds the digest of the bytes that were too many to keep, if there were any.
    pub fn overflow(&mut self, overflow: Option<u64>) {
        if let Some(overflow) = overflow {
            self.number(overflow);
        }
    }

    pub fn finish(&self) -> u64 {
        let bytes = self.0.digest().bytes();
        u64::from_le_bytes(std::array::from_fn(|at| bytes[at]))
    }
}
