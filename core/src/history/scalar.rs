//! The values that own no memory. Most keys and values are such, and the builder handles them without a [`Value`].

use super::NONE;
use crate::value::Value;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Scalar {
    Nil,
    False,
    True,
    Int(i64),
}

impl Scalar {
    #[inline(always)]
    pub fn of(value: &Value) -> Option<Scalar> {
        match value {
            Value::Nil => Some(Scalar::Nil),
            Value::Bool(false) => Some(Scalar::False),
            Value::Bool(true) => Some(Scalar::True),
            Value::Int(number) => Some(Scalar::Int(*number)),
            _ => None,
        }
    }

    #[inline(always)]
    pub fn value(self) -> Value {
        match self {
            Scalar::Nil => Value::Nil,
            Scalar::False => Value::Bool(false),
            Scalar::True => Value::Bool(true),
            Scalar::Int(number) => Value::Int(number),
        }
    }
}

/// The positions of recent scalars in a list. A read mostly returns a value that was just written.
#[derive(Default)]
pub(super) struct RecentScalars {
    /// Those of nil, false and true.
    constants: [Option<u32>; 3],
    /// Integers by their low bits, each with its position or [`NONE`].
    integers: Vec<(i64, u32)>,
}

impl RecentScalars {
    const SIZE: usize = 1 << 10;

    /// The position of a scalar after so many events: a recent one, or what `otherwise` returns.
    #[inline(always)]
    pub fn position(&mut self, scalar: Scalar, events: usize, otherwise: impl FnOnce() -> u32) -> u32 {
        // A short history is not worth the table.
        if events < Self::SIZE {
            return otherwise();
        }
        let number = match scalar {
            Scalar::Int(number) => number,
            Scalar::Nil => return *self.constants[0].get_or_insert_with(otherwise),
            Scalar::False => return *self.constants[1].get_or_insert_with(otherwise),
            Scalar::True => return *self.constants[2].get_or_insert_with(otherwise),
        };
        if self.integers.is_empty() {
            self.integers = vec![(0, NONE); Self::SIZE];
        }
        let (known, position) = &mut self.integers[number as usize % Self::SIZE];
        if *known != number || *position == NONE {
            *known = number;
            *position = otherwise();
        }
        *position
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_scalar_has_its_own_position_until_another_takes_its_slot() {
        let mut recent = RecentScalars::default();
        let scalars = [Scalar::Nil, Scalar::False, Scalar::True, Scalar::Int(0), Scalar::Int(-1)];
        for (scalar, position) in scalars.into_iter().zip(0..) {
            assert_eq!(Scalar::of(&scalar.value()), Some(scalar));
            assert_eq!(recent.position(scalar, 5_000, || position), position);
            assert_eq!(recent.position(scalar, 5_000, || 99), position);
        }
        assert_eq!(recent.position(Scalar::Int(1_024), 5_000, || 7), 7);
        assert_eq!(recent.position(Scalar::Int(0), 5_000, || 8), 8);
    }
}
