//! A map from the indices of a log to what is known about its entries.
//!
//! A long trial has millions of entries, and uses neighbours at about the same time. They share a page, so that a look-up
//! rarely misses the cache, and a growing map moves no entry.

use rustc_hash::FxHashMap;

/// The indices of a page, which only affects speed and memory. A trace with scattered indices takes a page for each.
const PAGE: u64 = 16;

#[derive(Debug)]
pub(super) struct ByIndex<T> {
    pages: FxHashMap<u64, Box<[Option<T>; PAGE as usize]>>,
}

impl<T> Default for ByIndex<T> {
    fn default() -> ByIndex<T> {
        ByIndex { pages: FxHashMap::default() }
    }
}

impl<T> ByIndex<T> {
    /// The place of an index, empty at first.
    #[inline]
    pub fn at(&mut self, index: u64) -> &mut Option<T> {
        let page =
            self.pages.entry(index / PAGE).or_insert_with(|| Box::new([const { None }; PAGE as usize]));
        &mut page[(index % PAGE) as usize]
    }

    /// All that is known, by ascending index.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &T)> {
        let mut numbers: Vec<u64> = self.pages.keys().copied().collect();
        numbers.sort_unstable();
        numbers.into_iter().flat_map(|number| {
            let places = self.pages[&number].iter().zip(0..);
            places.filter_map(move |(known, nth)| Some((number * PAGE + nth, known.as_ref()?)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indices_of_all_pages_come_in_order() {
        let mut map = ByIndex::default();
        for index in [u64::MAX, PAGE, 0, 1_000, PAGE - 1] {
            assert_eq!(map.at(index).replace(!index), None);
        }
        assert_eq!((*map.at(PAGE), *map.at(PAGE + 1)), (Some(!PAGE), None));
        let all: Vec<(u64, u64)> = map.iter().map(|(index, known)| (index, *known)).collect();
        assert_eq!(all, [0, PAGE - 1, PAGE, 1_000, u64::MAX].map(|index| (index, !index)));
    }
}
