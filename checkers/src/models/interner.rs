//! Gives values consecutive numbers in the order of their first appearance, so that data about them fits into
//! a vector.
//!
//! Most histories number their values from zero. These integers are found by index, all other values by a
//! hash.

use elenchus_core::value::Value;
use rustc_hash::FxHashMap;
use std::collections::HashMap;

/// The ids of values.
pub(super) struct Interner<'h> {
    /// For each small integer: its id, or [`NONE`].
    dense: Vec<u32>,
    /// The maximum length of `dense`. It is proportional to the number of values, to bound the memory.
    dense_max: usize,
    sparse: FxHashMap<&'h Value, u32>,
    /// The same for [`Interner::id_of_copy`].
    copies: FxHashMap<Value, u32>,
    count: u32,
}

/// No id.
const NONE: u32 = u32::MAX;

impl<'h> Interner<'h> {
    /// Creates an empty interner for about `capacity` values.
    pub(super) fn with_capacity(capacity: usize) -> Interner<'h> {
        let dense_max = capacity.saturating_mul(4).saturating_add(64);
        Interner {
            dense: Vec::new(),
            dense_max,
            sparse: HashMap::default(),
            copies: HashMap::default(),
            count: 0,
        }
    }

    /// The id of a value; a new value gets the next one.
    pub(super) fn id(&mut self, value: &'h Value) -> u32 {
        self.id_by(value, |interner| interner.sparse.entry(value).or_insert(NONE))
    }

    /// As [`Interner::id`], for values that do not live as long. An interner uses one of the two methods.
    pub(super) fn id_of_copy(&mut self, value: &Value) -> u32 {
        self.id_by(value, |interner| interner.copies.entry(value.clone()).or_insert(NONE))
    }

    fn id_by(&mut self, value: &Value, sparse: impl FnOnce(&mut Self) -> &mut u32) -> u32 {
        let next = self.count;
        let known = match self.index(value) {
            Some(at) => {
                if at >= self.dense.len() {
                    let length = (at + 1).max(self.dense.len() * 2).min(self.dense_max);
                    self.dense.resize(length, NONE);
                }
                &mut self.dense[at]
            }
            None => sparse(self),
        };
        if *known != NONE {
            return *known;
        }
        *known = next;
        self.count += 1;
        next
    }

    /// The id of a value, if it has one.
    pub(super) fn get(&self, value: &Value) -> Option<u32> {
        let known = match self.index(value) {
            Some(at) => self.dense.get(at),
            None => self.sparse.get(value).or_else(|| self.copies.get(value)),
        };
        known.copied().filter(|id| *id != NONE)
    }

    /// The index of a small integer in `dense`.
    fn index(&self, value: &Value) -> Option<usize> {
        let at = usize::try_from(value.as_int()?).ok()?;
        (at < self.dense_max).then_some(at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_value_gets_one_id_in_the_order_of_appearance() {
        let integers = [5, 0, 70, 1 << 20, i64::MAX, -5, i64::MIN].map(Value::Int);
        let others = [Value::Nil, Value::str("5"), Value::Float(5.0), Value::vector([Value::Int(5)])];
        let values: Vec<Value> = integers.into_iter().chain(others).collect();
        for capacity in [0, 4, 1_000] {
            let mut interner = Interner::with_capacity(capacity);
            for round in 0..2 {
                for (i, value) in values.iter().enumerate() {
                    assert_eq!(interner.id(value), i as u32, "round {round}");
                }
            }
            assert_eq!((interner.get(&Value::Nil), interner.get(&Value::Int(70))), (Some(7), Some(2)));
            assert_eq!((interner.get(&Value::Int(4)), interner.get(&Value::Int(-4))), (None, None));
        }
    }
}
