//! Lists of integers, such as the reads of a set, in a compact form.
//!
//! An element is stored as its difference from the one before, in LEB128: mostly one byte instead of the 24 of a value.
//! A read that continues an earlier one, or is a prefix of it, shares its bytes.

use crate::value::Value;
use crate::varint;
use rustc_hash::FxHashMap;
use std::sync::OnceLock;

/// Shorter lists are mostly tuples, which models read directly.
const LENGTH_MIN: usize = 4;

#[derive(Clone, Debug, Default)]
pub(super) struct IntegerLists {
    buffers: Vec<Vec<u8>>,
    lists: Vec<List>,
    /// The buffer that each key (0) and each process (1) used last. Replicas may each have their own order.
    latest: FxHashMap<(u8, u32), u32>,
}

#[derive(Clone, Debug)]
struct List {
    buffer: u32,
    bytes: u32,
    value: OnceLock<Box<Value>>,
}

impl IntegerLists {
    pub fn is_empty(&self) -> bool {
        self.lists.is_empty()
    }

    /// Stores a value if it is such a list, and returns its number.
    pub fn push(&mut self, value: &Value, key: u32, process: u32) -> Option<u32> {
        let encoded = match value {
            Value::Vector(items) if items.len() >= LENGTH_MIN => encode(items)?,
            _ => return None,
        };
        let (bytes, owners) = (u32::try_from(encoded.len()).ok()?, [(0, key), (1, process)]);
        let shared = owners.iter().filter_map(|owner| self.latest.get(owner).copied()).find(|buffer| {
            let known = &self.buffers[*buffer as usize];
            known.starts_with(&encoded) || encoded.starts_with(known)
        });
        let buffer = shared.unwrap_or_else(|| {
            self.buffers.push(Vec::new());
            self.buffers.len() as u32 - 1
        });
        let known = &mut self.buffers[buffer as usize];
        known.extend_from_slice(encoded.get(known.len()..).unwrap_or_default());
        self.latest.extend(owners.map(|owner| (owner, buffer)));
        self.lists.push(List { buffer, bytes, value: OnceLock::new() });
        Some(self.lists.len() as u32 - 1)
    }

    /// Where the value of a list is kept once something has borrowed it.
    pub fn cache(&self, number: u32) -> &OnceLock<Box<Value>> {
        &self.lists[number as usize].value
    }

    pub fn unpack(&self, number: u32) -> Value {
        let List { buffer, bytes, .. } = self.lists[number as usize];
        let (mut items, mut last) = (Vec::with_capacity(bytes as usize), 0i64);
        let mut rest = &self.buffers[buffer as usize][..bytes as usize];
        while let Some(difference) = varint::read(&mut rest) {
            last = last.wrapping_add(difference);
            items.push(Value::Int(last));
        }
        Value::Vector(items.into())
    }
}

fn encode(items: &[Value]) -> Option<Vec<u8>> {
    let (mut bytes, mut last) = (Vec::with_capacity(2 * items.len()), 0);
    for item in items {
        let difference = item.as_int()?.wrapping_sub(std::mem::replace(&mut last, item.as_int()?));
        varint::write(&mut bytes, difference);
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Seed;

    #[test]
    fn every_list_comes_back_as_it_was_stored() {
        let (mut rng, mut lists) = (Seed(1).rng(), IntegerLists::default());
        let numbers = [0, -1, 63, 64, 128, 1 << 40, i64::MAX, i64::MIN];
        let (mut items, mut stored) = (Vec::new(), Vec::new());
        for _ in 0..5_000 {
            items.truncate(rng.below(12) as usize);
            items.extend((0..rng.below(4)).map(|_| Value::Int(numbers[rng.below(8) as usize])));
            let value = Value::vector(items.clone());
            stored.extend(lists.push(&value, rng.below(2) as u32, rng.below(3) as u32).zip(Some(value)));
        }
        assert!(stored.len() > 1_000 && stored.iter().all(|(number, value)| lists.unpack(*number) == *value));
        assert_eq!(
            lists.push(&Value::vector([Some(1), Some(2), Some(3), None].map(Value::from)), 0, 0),
            None
        );
    }

    #[test]
    fn the_reads_of_each_replica_share_their_bytes() {
        let mut lists = IntegerLists::default();
        for (length, replica) in (4..=100).flat_map(|length| [(length, 1), (length, 2)]) {
            lists.push(&Value::vector((0..length).map(|n| Value::Int(n ^ replica))), 0, replica as u32);
        }
        assert_eq!(lists.buffers.concat().len(), 200);
    }
}
