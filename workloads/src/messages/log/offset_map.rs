//! A map from the offsets of a log.
//!
//! Offsets are dense, and most lookups are near the one before. Compared with a B-tree of offsets, pages of neighbouring
//! ones take half the memory, and mostly need no search.

use std::cell::Cell;
use std::collections::BTreeMap;

/// The number of offsets that a page covers.
const PAGE: i64 = u64::BITS as i64;

pub(crate) struct OffsetMap<T> {
    pages: Vec<Page<T>>,
    /// The position in `pages` for the first offset that a page covers.
    places: BTreeMap<i64, usize>,
    /// The position of the page that was used last.
    latest: Cell<usize>,
}

struct Page<T> {
    start: i64,
    /// A bit for each offset that has an item.
    present: u64,
    /// In the order of their offsets.
    items: Vec<T>,
}

impl<T> Page<T> {
    fn bit(&self, offset: i64) -> u64 {
        1 << (offset - self.start)
    }

    /// The number of items before this offset.
    fn rank(&self, offset: i64) -> usize {
        (self.present & (self.bit(offset) - 1)).count_ones() as usize
    }

    /// The first entry at or after an offset of this page.
    fn first_from(&self, offset: i64) -> Option<(i64, &T)> {
        let item = self.items.get(self.rank(offset))?;
        let distance = (self.present >> (offset - self.start)).trailing_zeros();
        Some((offset + i64::from(distance), item))
    }
}

fn page_start(offset: i64) -> i64 {
    offset - offset.rem_euclid(PAGE)
}

impl<T> Default for OffsetMap<T> {
    fn default() -> Self {
        OffsetMap { pages: Vec::new(), places: BTreeMap::new(), latest: Cell::new(0) }
    }
}

impl<T> OffsetMap<T> {
    pub fn len(&self) -> usize {
        self.pages.iter().map(|page| page.items.len()).sum()
    }

    /// The item at this offset, which is `new` if there was none.
    #[inline]
    pub fn get_or_insert(&mut self, offset: i64, new: T) -> &T {
        let place = self.find_page(offset).unwrap_or_else(|| self.add_page(offset));
        let page = &mut self.pages[place];
        let rank = page.rank(offset);
        if page.present & page.bit(offset) == 0 {
            page.present |= page.bit(offset);
            page.items.insert(rank, new);
        }
        &page.items[rank]
    }

    /// The first entry at or after this offset.
    pub fn first_from(&self, offset: i64) -> Option<(i64, &T)> {
        let in_same_page = self.find_page(offset).and_then(|place| self.pages[place].first_from(offset));
        in_same_page.or_else(|| {
            let (start, place) = self.places.range(page_start(offset).checked_add(PAGE)?..).next()?;
            self.pages[*place].first_from(*start)
        })
    }

    /// The entries in the order of their offsets.
    pub fn iter(&self) -> impl Iterator<Item = (i64, &T)> {
        self.places.values().map(|place| &self.pages[*place]).flat_map(|page| {
            let covered = page.start..=page.start + (PAGE - 1);
            covered.filter(|offset| page.present & page.bit(*offset) != 0).zip(&page.items)
        })
    }

    #[inline]
    fn find_page(&self, offset: i64) -> Option<usize> {
        let start = page_start(offset);
        if self.pages.get(self.latest.get()).is_none_or(|page| page.start != start) {
            self.latest.set(*self.places.get(&start)?);
        }
        Some(self.latest.get())
    }

    fn add_page(&mut self, offset: i64) -> usize {
        let start = page_start(offset);
        let place = self.pages.len();
        self.pages.push(Page { start, present: 0, items: Vec::new() });
        self.places.insert(start, place);
        place
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::random::Seed;

    #[test]
    fn it_agrees_with_a_b_tree() {
        let mut rng = Seed(1).rng();
        let mut draw = || {
            let start = [i64::MIN, -100, 1 << 40, i64::MAX - 299][rng.below(4) as usize];
            start + rng.below(300) as i64
        };
        let mut map = OffsetMap::default();
        let mut expected = BTreeMap::new();
        for item in 0..3_000 {
            let from = draw();
            let first = expected.range(from..).next().map(|(offset, item)| (*offset, item));
            assert_eq!(map.first_from(from), first);

            let offset = draw();
            assert_eq!(map.get_or_insert(offset, item), expected.entry(offset).or_insert(item));
        }
        assert_eq!(map.len(), expected.len());
        assert!(map.iter().eq(expected.iter().map(|(offset, item)| (*offset, item))));
    }
}
