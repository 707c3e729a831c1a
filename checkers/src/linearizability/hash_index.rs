//! A hash index from values that are stored elsewhere to their numbers.
//!
//! The indexed values (states, counts, configurations) are in vectors of their owners: numbers are dense,
//! iteration is in insertion order, and no value is stored twice. The index can be cleared in constant time,
//! which the search does at every return. The hash is fixed, so that two runs behave the same.

/// The result of a lookup.
pub(super) enum Lookup {
    /// The value has this number.
    Known(u32),
    /// The value is not present; [`HashIndex::fill`] can add it at this slot.
    Vacant(usize),
}

#[derive(Clone, Copy, Default)]
struct Slot {
    epoch: u32,
    hash: u32,
    id: u32,
}

/// Open addressing with linear probing, at most half full.
pub(super) struct HashIndex {
    slots: Vec<Slot>,
    epoch: u32,
    len: usize,
}

impl HashIndex {
    pub(super) fn new() -> HashIndex {
        HashIndex { slots: vec![Slot::default(); 16], epoch: 1, len: 0 }
    }

    /// Looks up a value by its hash; `same` compares it with the value of a number.
    pub(super) fn find(&mut self, hash: u64, same: impl Fn(u32) -> bool) -> Lookup {
        if self.len * 2 >= self.slots.len() {
            self.grow();
        }
        self.place(hash, same)
    }

    /// The number of a value, if it is present.
    pub(super) fn get(&self, hash: u64, same: impl Fn(u32) -> bool) -> Option<u32> {
        match self.place(hash, same) {
            Lookup::Known(id) => Some(id),
            Lookup::Vacant(_) => None,
        }
    }

    fn place(&self, hash: u64, same: impl Fn(u32) -> bool) -> Lookup {
        let short = shorten(hash);
        let mask = self.slots.len() - 1;
        let mut at = short as usize & mask;
        loop {
            let slot = self.slots[at];
            if slot.epoch != self.epoch {
                return Lookup::Vacant(at);
            }
            if slot.hash == short && same(slot.id) {
                return Lookup::Known(slot.id);
            }
            at = (at + 1) & mask;
        }
    }

    /// Stores a number in the vacant slot that [`HashIndex::find`] just returned for this hash.
    pub(super) fn fill(&mut self, at: usize, hash: u64, id: u32) {
        self.slots[at] = Slot { epoch: self.epoch, hash: shorten(hash), id };
        self.len += 1;
    }

    pub(super) fn clear(&mut self) {
        self.len = 0;
        match self.epoch.checked_add(1) {
            Some(next) => self.epoch = next,
            None => *self = HashIndex::new(),
        }
    }

    /// Bytes held, including the next reallocation if that is close.
    pub(super) fn bytes(&self) -> usize {
        let growth = if self.len * 16 >= self.slots.len() * 7 { 3 } else { 1 };
        self.slots.len() * size_of::<Slot>() * growth
    }

    fn grow(&mut self) {
        let larger = vec![Slot::default(); self.slots.len() * 2];
        let mask = larger.len() - 1;
        for slot in std::mem::replace(&mut self.slots, larger) {
            if slot.epoch != self.epoch {
                continue;
            }
            let mut at = slot.hash as usize & mask;
            while self.slots[at].epoch == self.epoch {
                at = (at + 1) & mask;
            }
            self.slots[at] = slot;
        }
    }
}

/// The bits of a hash that choose a slot. They are mixed once more, because the low bits of FxHash
/// ignore the highest bits of a word, and two sets of slots may differ only there.
#[inline]
fn shorten(hash: u64) -> u32 {
    (hash.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustc_hash::FxBuildHasher;
    use std::hash::BuildHasher;

    fn number(index: &mut HashIndex, values: &mut Vec<u64>, value: u64) -> u32 {
        let hash = FxBuildHasher.hash_one(value);
        match index.find(hash, |id| values[id as usize] == value) {
            Lookup::Known(id) => id,
            Lookup::Vacant(at) => {
                let id = values.len() as u32;
                values.push(value);
                index.fill(at, hash, id);
                id
            }
        }
    }

    #[test]
    fn things_keep_their_numbers_while_the_index_grows() {
        let (mut index, mut values) = (HashIndex::new(), Vec::new());
        for round in 0..2 {
            for value in 0..10_000u64 {
                assert_eq!(u64::from(number(&mut index, &mut values, value * 3)), value, "round {round}");
            }
        }
        index.clear();
        values.clear();
        assert_eq!(number(&mut index, &mut values, 9), 0);
    }
}
