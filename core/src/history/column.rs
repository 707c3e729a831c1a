//! One field of all events, in half the memory of a vector.
//!
//! Neighbouring events have similar times, processes, keys, values and partners. So a block of them stores each number
//! as its distance from the lowest, if all of these fit in half the bits. A growing column also moves no block.

/// The numbers in a block. At 200 operations per second, their times are within the four seconds that 32 bits cover.
const BLOCK: usize = 512;

/// An unsigned integer.
pub(super) trait Number: Copy + Ord {
    /// One with half the bits.
    type Half: Copy + Eq;
    const ZERO: Self;
    const MAX: Self;
    const HALF_MAX: Self::Half;

    /// The distance from `base`, if it is at least 0 and below [`Number::HALF_MAX`].
    fn distance(self, base: Self) -> Option<Self::Half>;

    fn plus(self, distance: Self::Half) -> Self;
}

macro_rules! number {
    ($whole:ty, $half:ty) => {
        impl Number for $whole {
            type Half = $half;
            const ZERO: $whole = 0;
            const MAX: $whole = <$whole>::MAX;
            const HALF_MAX: $half = <$half>::MAX;

            #[inline(always)]
            fn distance(self, base: $whole) -> Option<$half> {
                let distance = self.wrapping_sub(base);
                (distance < <$whole>::from(<$half>::MAX)).then_some(distance as $half)
            }

            #[inline(always)]
            fn plus(self, distance: $half) -> $whole {
                self.wrapping_add(<$whole>::from(distance))
            }
        }
    };
}

number!(u32, u16);
number!(u64, u32);

#[derive(Clone)]
pub(super) struct Column<N: Number> {
    blocks: Vec<Block<N>>,
    /// The numbers after the last full block.
    tail: Vec<N>,
    /// A number that stands for "none", and fits in any block.
    absent: N,
}

#[derive(Clone)]
enum Block<N: Number> {
    /// [`Number::HALF_MAX`] stands for the column's `absent`.
    Narrow {
        base: N,
        distances: Box<[N::Half; BLOCK]>,
    },
    Wide(Box<[N; BLOCK]>),
}

impl<N: Number> Block<N> {
    fn of(numbers: &[N; BLOCK], absent: N) -> Block<N> {
        // Without branches, these loops are vectorised.
        let or = |other: N| numbers.iter().map(move |number| if *number == absent { other } else { *number });
        let base = or(N::MAX).fold(N::MAX, N::min);
        let highest = or(N::ZERO).fold(base, N::max);
        if highest.distance(base).is_none() {
            return Block::Wide(Box::new(*numbers));
        }
        let mut distances = Box::new([N::HALF_MAX; BLOCK]);
        for (distance, number) in distances.iter_mut().zip(numbers) {
            *distance = number.distance(base).unwrap_or(N::HALF_MAX);
        }
        Block::Narrow { base, distances }
    }

    #[inline(always)]
    fn get(&self, at: usize, absent: N) -> N {
        match self {
            Block::Narrow { base, distances } => {
                let distance = distances[at];
                std::hint::select_unpredictable(distance == N::HALF_MAX, absent, base.plus(distance))
            }
            Block::Wide(numbers) => numbers[at],
        }
    }

    #[inline(never)]
    fn set(&mut self, at: usize, number: N, absent: N) {
        if let Block::Narrow { base, distances } = self
            && let Some(distance) = number.distance(*base)
        {
            distances[at] = distance;
            return;
        }
        if let Block::Narrow { .. } = self {
            *self = Block::Wide(Box::new(std::array::from_fn(|other| self.get(other, absent))));
        }
        if let Block::Wide(numbers) = self {
            numbers[at] = number;
        }
    }
}

impl<N: Number> Column<N> {
    pub fn new(absent: N) -> Column<N> {
        Column { blocks: Vec::new(), tail: Vec::new(), absent }
    }

    /// # Panics
    /// When there is no number at this position. This also applies to [`Column::set`].
    #[inline(always)]
    pub fn get(&self, index: u32) -> N {
        let index = index as usize;
        match self.blocks.get(index / BLOCK) {
            Some(block) => block.get(index % BLOCK, self.absent),
            None => self.tail[index - self.blocks.len() * BLOCK],
        }
    }

    #[inline(always)]
    pub fn set(&mut self, index: u32, number: N) {
        let index = index as usize;
        match index.checked_sub(self.blocks.len() * BLOCK) {
            Some(at) => self.tail[at] = number,
            None => self.blocks[index / BLOCK].set(index % BLOCK, number, self.absent),
        }
    }

    #[inline(always)]
    pub fn push(&mut self, number: N) {
        self.tail.push(number);
        if self.tail.len() == BLOCK {
            self.end_block();
        }
    }

    #[inline(never)]
    fn end_block(&mut self) {
        let numbers = self.tail.first_chunk().expect("the block is full");
        self.blocks.push(Block::of(numbers, self.absent));
        self.tail.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Seed;

    #[test]
    fn a_column_agrees_with_a_vector() {
        let mut rng = Seed(1).rng();
        for absent in [0, u32::MAX] {
            for (base, span) in [(0, 1), (0, 9), (7, 65_535), (7, 65_537), (u32::MAX - 9, 10), (0, 1 << 32)] {
                let mut column = Column::new(absent);
                let mut expected = Vec::new();
                for _ in 0..5 * BLOCK + 3 {
                    let number = [absent, base, base + (span - 1) as u32, base + rng.below(span) as u32];
                    let number = number[rng.below(4) as usize];
                    column.push(number);
                    expected.push(number);
                }
                for number in [base, base + 1, absent, base ^ (1 << 20), base.wrapping_sub(1)] {
                    assert!((0..).zip(&expected).all(|(index, number)| column.get(index) == *number));
                    let index = rng.below(expected.len() as u64) as u32;
                    column.set(index, number);
                    expected[index as usize] = number;
                }
                assert!((0..).zip(&expected).all(|(index, number)| column.get(index) == *number));
            }
        }
    }

    #[test]
    fn a_block_is_narrow_if_its_numbers_are_close() {
        let is_narrow = |step: u64| {
            let times = std::array::from_fn(|at| if at == 3 { 0 } else { (1 << 60) + at as u64 * step });
            matches!(Block::of(&times, 0), Block::Narrow { .. })
        };
        assert!(is_narrow(2_500_000));
        assert!(!is_narrow(25_000_000));
    }
}
